//! Would the sweep notice? An oracle must catch each named wrong behaviour of the core.

use zk_sim::run::quiet_panics;
use zk_sim::sweep::Sweep;

/// Seeds that are played for a mutant at most, from its own seed on. A change of the core moves the seeds that catch a mutant.
const SEARCH: u64 = 30_000;

/// The seed that caught each mutant last, or none if it is too rare for a sweep and only `scenarios_mutants` shows it.
///
/// The test prints a seed that it had to search for. Write it here: the search takes up to some minutes.
const CAUGHT_BY: &[(&str, Option<u64>)] = &[
    ("ack_before_sync", Some(0)),
    ("newleader_ack_early", Some(0)),
    ("current_epoch_first", Some(0)),
    ("epoch_memory_first", Some(0)),
    ("no_drain_before_election", Some(0)),
    ("commit_unlogged", Some(0)),
    ("apply_tail_at_load", Some(9)),
    ("replay_is_committed", Some(92)),
    ("tentative_image_to_all", Some(46)),
    ("keep_memory_after_failed_sync", Some(61)),
    ("observer_master_skips", Some(1699)),
    ("placeholder_range", Some(20)),
    ("empty_voter_votes", Some(3)),
    ("resyncing_votes", Some(50)),
    ("epoch_after_image", None),
    ("logs_backlog_at_once", None),
    ("guard_of_leader_only", Some(145)),
    ("guard_ignores_outstanding", Some(14_257)),
    ("divergence_not_admitted", None),
    ("wrong_tree_leads", Some(1227)),
    ("snapshot_trusted", None),
    ("doubted_history_sent", Some(277)),
    ("outvoted_member_serves", Some(7)),
    ("mismatch_only_counted", None),
    ("first_witness_decides", None),
    ("copy_voids_record", Some(12)),
    ("voter_stays_in_older_epoch", None),
    ("short_copy_owes_its_own_epoch", None),
    ("loser_does_not_wait", None),
    ("healed_image_sent", Some(9887)),
    ("promises_ignored", Some(12)),
    ("epoch_ends_ignored", None),
    ("logs_not_refilled", Some(18)),
    ("refills_below_its_claim", None),
    ("claim_not_raised", None),
    ("any_epoch_may_follow", None),
    ("epoch_file_trusted", Some(1212)),
    ("damaged_members_vote_for_any", Some(131)),
    ("damaged_members_do_not_vote", Some(678)),
    ("fence_forgotten", Some(22)),
    ("reconfig_by_old_quorum", Some(39)),
    ("activate_before_commit", Some(63)),
    ("new_voters_insist", None),
    ("sync_before_configuration", None),
    ("observers_of_old_members", None),
    ("leader_leaves_new_voters", None),
    ("commit_without_quorum", Some(0)),
    ("forward_gap", Some(0)),
    ("recovery_trusts_cache", None),
    ("torn_writes_have_no_holes", None),
    ("logged_history_unproven", Some(109)),
    ("large_images_time_out", None),
    ("synced_voters_give_up", None),
    ("own_disk_counts_as_silence", None),
    ("epoch_not_entered", Some(86)),
    ("backlog_ends_role", Some(24)),
    ("persistent_watch_once", Some(15)),
    ("sync_without_quorum", None),
    ("expired_before_commit", None),
    ("answers_without_lease", None),
    ("pauses_count", Some(458)),
    ("deaf_leader_stands", None),
    ("slow_disk_serves", None),
    ("repeats_in_same_epoch", Some(536)),
    ("resumptions_not_logged", Some(29)),
    ("held_sessions_revalidated", Some(8)),
    ("holds_across_snap", Some(689)),
    ("answers_in_hold", Some(2)),
    ("drain_drops_answers", None),
    ("farewell_with_open_writes", Some(95)),
    ("proxy_moves_without_farewell", Some(7)),
    ("moves_without_events", Some(711)),
    ("recent_changes_with_gap", Some(535)),
    ("expiry_lost", Some(1)),
    ("announces_beside_plain_voters", Some(45)),
    ("extensions_to_any_leader", None),
    ("removal_ignores_outstanding", Some(10)),
    ("multi_read_without_watches", Some(10)),
    ("dialect_stays_behind", Some(31)),
    ("reads_see_later_write", Some(92)),
    ("copy_becomes_witness", None),
    ("vote_keeps_warning", None),
    ("damaged_member_keeps_old_members", None),
    ("cut_log_returns", None),
    ("earlier_snapshot_ignored", None),
    ("closing_session_forgotten", None),
    ("lone_leader_waits", None),
    ("close_in_one_step", Some(54)),
    ("pieces_beside_older_voters", None),
    ("partial_packet_is_silence", Some(54)),
    ("leases_wait_behind_data", Some(14)),
    ("lease_overtakes_expiry", None),
    ("silent_while_applying", None),
    ("handshake_renews_nothing", None),
    ("debtors_candidate_gives_way", None),
    ("damaged_member_hears_only_the_proposal", None),
    ("candidate_in_doubt_covers", None),
    ("half_of_the_voters_wait", None),
    ("debtor_forgets_its_commits", None),
    ("damaged_member_forgets_its_commits", None),
    ("empty_member_denies_a_commit", None),
    ("fold_drops_transactions", None),
    ("unheard_voter_lacks_extensions", Some(10)),
    ("own_backlog_counts_as_silence", Some(31_055_474)),
    ("configuration_releases_backlog", Some(31_033_129)),
    ("end_of_role_releases_backlog", Some(31_033_129)),
    ("votes_bound_no_claim", None),
    ("silent_voter_claims_nothing", None),
    ("evicted_outlive_their_role", None),
    ("joins_before_it_reads_back", None),
    ("first_record_goes_back", None),
    ("echo_counts_as_exact", None),
    ("silent_until_up_to_date", None),
    ("long_work_in_one_step", None),
    ("long_request_outlives_its_link", None),
    ("slow_quorum_is_dropped", Some(14)),
    ("hold_ends_early", None),
    ("old_leader_gets_a_snapshot", None),
    ("new_voters_unknown", None),
    ("inquiry_trusts_answers_to_votes", None),
];

#[test]
fn a_sweep_catches_every_mutant() {
    quiet_panics();
    for (name, fault) in zk_core::mutants::ALL {
        let seed = CAUGHT_BY.iter().find(|(known, _)| known == name).map(|(_, seed)| *seed);
        let Some(from) = seed.unwrap_or_else(|| panic!("CAUGHT_BY lacks {name}")) else { continue };
        let found = Sweep { from, mutant: Some((*name).to_owned()), ..Sweep::of(SEARCH) }.play();
        let Some(first) = found.failed.first() else {
            panic!("{name} ({fault}) survived {SEARCH} seeds from {from} on");
        };
        let violation = first.violation.as_ref().map(ToString::to_string).unwrap_or_default();
        let moved = if first.seed == from { "" } else { " (write this seed into CAUGHT_BY)" };
        println!("{name}: seed {}{moved}: {violation}", first.seed);
    }
}
