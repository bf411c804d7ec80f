//! Would the sweep notice? An oracle must catch each named wrong behaviour of the core.

use zk_sim::run::quiet_panics;
use zk_sim::sweep::{ADMIN_SEEDS, FILLING_SEEDS, OUTAGE_SEEDS, Sweep};

/// Seeds that are played for a mutant at most, from its own seed on. A change of the core moves the seeds that catch a mutant.
const SEARCH: u64 = 30_000;

/// The seed that caught a mutant last. One that has a scenario is here only if a short search finds it again.
///
/// The test prints a seed that it had to search for.
pub(crate) const CAUGHT_BY: &[(&str, u64)] = &[
    ("ack_before_sync", 0),
    ("newleader_ack_early", 0),
    ("current_epoch_first", 0),
    ("epoch_memory_first", 0),
    ("commit_unlogged", 0),
    ("apply_tail_at_load", 9),
    ("keep_memory_after_failed_sync", 61),
    ("placeholder_range", 20),
    ("empty_voter_votes", 3),
    ("resyncing_votes", 108),
    ("guard_of_leader_only", 145),
    ("guard_ignores_outstanding", 19_233),
    ("outvoted_member_serves", 67),
    ("copy_voids_record", ADMIN_SEEDS + 409),
    ("hard_state_ignored", 12),
    ("logs_not_repaired", 76),
    ("fence_forgotten", 22),
    ("activate_before_commit", 63),
    ("commit_without_quorum", 0),
    ("forward_gap", 0),
    ("logged_history_unproven", 109),
    ("epoch_not_entered", 86),
    ("backlog_ends_role", 38),
    ("persistent_watch_once", 15),
    ("resumptions_not_logged", 151),
    ("parked_sessions_revalidated", 13),
    ("answers_while_parked", 2),
    ("expiry_lost", 1),
    ("java_password_stays_right", 3),
    ("secret_ends_with_its_use", 3),
    ("foreign_key_is_merged", 203),
    ("announces_beside_plain_voters", 45),
    ("removal_ignores_outstanding", 10),
    ("multi_read_without_watches", 10),
    ("dialect_stays_behind", 31),
    ("reads_see_later_write", 7),
    ("carried_read_of_present_tree", 38),
    ("carried_watch_is_lost", 11),
    ("partial_packet_is_silence", 74),
    ("leases_wait_behind_data", 14),
    ("unheard_voter_lacks_extensions", 10),
    ("configuration_releases_backlog", 31_033_129),
    ("end_of_role_releases_backlog", 31_033_129),
    ("slow_quorum_is_dropped", 274),
    ("empty_members_outvote", ADMIN_SEEDS + 187),
    ("absent_voter_ignored", ADMIN_SEEDS + 29),
    ("empty_members_vote_at_once", ADMIN_SEEDS + 31),
    ("copy_counts_as_intact", ADMIN_SEEDS + 240),
    ("absent_volume_is_damage", ADMIN_SEEDS + 3),
    ("old_log_beats_written_list", ADMIN_SEEDS + 46),
    ("old_logs_pass", ADMIN_SEEDS + 12),
    ("last_zxid_covers_quarantine", ADMIN_SEEDS + 3),
    ("match_zxid_ignored", ADMIN_SEEDS + 953),
    ("waits_for_each_voter", OUTAGE_SEEDS + 52),
    ("leader_waits_for_lost_voters", OUTAGE_SEEDS + 19),
    ("leader_gives_voters_sync_limit", OUTAGE_SEEDS + 334),
    ("snap_bounds_nothing", OUTAGE_SEEDS),
    ("snap_frees_the_vote", OUTAGE_SEEDS + 37),
    ("intact_member_forgets_its_position", OUTAGE_SEEDS + 42),
    ("fenced_member_needs_a_leader", OUTAGE_SEEDS + 16),
    ("data_grows_until_the_disk_is_full", FILLING_SEEDS + 2),
    ("read_error_is_damage", FILLING_SEEDS + 5),
    ("equal_volumes_are_one", FILLING_SEEDS + 259),
    ("purge_trusts_unread_snapshots", FILLING_SEEDS + 80),
    ("purge_forgets_corruption", FILLING_SEEDS + 80),
    ("snapshot_goes_for_nothing", FILLING_SEEDS + 22),
    ("purge_reckons_with_the_last_snapshot", FILLING_SEEDS + 21),
    ("log_takes_the_room_of_a_snapshot", FILLING_SEEDS + 361),
    ("stop_names_only_commits", 9),
];

#[test]
fn a_sweep_catches_its_mutants() {
    quiet_panics();
    for &(name, from) in CAUGHT_BY {
        let (_, fault) = zk_core::mutants::ALL.iter().find(|(known, _)| *known == name).expect(name);
        let found = Sweep { from, mutant: Some(name.to_owned()), ..Sweep::of(SEARCH) }.play();
        let Some(first) = found.failed.first() else {
            panic!("{name} ({fault}) survived {SEARCH} seeds from {from} on");
        };
        let violation = first.violation.as_ref().map(ToString::to_string).unwrap_or_default();
        let moved = if first.seed == from { "" } else { " (write this seed into CAUGHT_BY)" };
        println!("{name}: seed {}{moved}: {violation}", first.seed);
    }
}
