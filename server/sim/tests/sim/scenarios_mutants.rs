//! The scenarios can fail: each named wrong behaviour of the core breaks the scenarios of the fault that it was taken from, by an
//! assertion or an oracle and not merely by another transcript.
//!
//! `cargo test -p zk-sim --features mutants --test sim scenarios_mutants`

use std::path::Path;

use zk_core::mutants::{self, activate};
use zk_sim::scenario::{Played, Scenario};

/// Mutant, scenario, and what its failure must name: an oracle, or the step of the script.
const PAIRS: &[(&str, &str, &str)] = &[
    ("ack_before_sync", "blackout_loses_nothing_answered", "DurableBeforeAck"),
    ("ack_before_sync", "zk4541_unsynced_proposal_at_shutdown", "DurableBeforeAck"),
    ("ack_before_sync", "zk4882_failed_append_and_commit", "DurableBeforeAck"),
    ("newleader_ack_early", "zk3023_newleader_waits_for_the_log", "ACK of NEWLEADER"),
    ("newleader_ack_early", "zk3911_ack_of_unwritten_diff", "ACK of NEWLEADER"),
    ("newleader_ack_early", "zk4646_crash_after_ack_of_newleader", "ACK of NEWLEADER"),
    ("newleader_ack_early", "zk4685_ack_order_in_synchronization", "ACK of NEWLEADER"),
    ("newleader_ack_early", "zk4394_commit_before_uptodate", "ACK of NEWLEADER"),
    ("current_epoch_first", "zk4643_power_cut_between_log_and_epoch", "expect-epochs 3"),
    ("current_epoch_first", "zk4785_every_step_between_diff_and_ack", "expect-epochs 1"),
    ("current_epoch_first", "zk2354_log_ahead_of_current_epoch", "expect-"),
    ("current_epoch_first", "zk3911_ack_of_unwritten_diff", "elect 2"),
    ("epoch_memory_first", "zk4781_full_disk_at_accepted_epoch", "LEADERINFO"),
    ("epoch_memory_first", "zk1291_leader_crash_at_accepted_epoch", "LEADERINFO"),
    ("epoch_memory_first", "zk2307_power_cuts_while_epochs_are_written", "LEADERINFO"),
    ("unusable_data_is_silent", "empty_members_know_of_a_fenced_voter", "await 2"),
    ("leaving_voter_never_covers", "voter_that_leaves_repairs_the_others", "settle"),
    ("commit_unlogged", "zk4882_failed_append_and_commit", "AppliedIsLogged"),
    ("commit_unlogged", "zk4541_unsynced_proposal_at_shutdown", "AppliedIsLogged"),
    ("commit_unlogged", "zk4712_late_write_of_the_old_role", "AppliedIsLogged"),
    ("commit_unlogged", "commit_needs_a_quorum", "AppliedIsLogged"),
    ("apply_tail_at_load", "zk1549_uncommitted_tail_in_snapshot", "CommittedOnQuorum"),
    ("apply_tail_at_load", "zk1549_leader_with_tail_sends_snap", "CommittedOnQuorum"),
    ("apply_tail_at_load", "snap_and_its_tail_are_one_step", "CommittedOnQuorum"),
    ("logs_backlog_at_once", "backlog_of_a_long_synchronization", "VolumeHasRoom"),
    ("extensions_to_any_leader", "keeper_write_meets_a_plain_leader", "AnnouncedIsServed"),
    ("replay_is_committed", "long_log_is_cut_below_its_end", "CommittedOnQuorum"),
    ("tentative_snapshot_to_all", "long_log_of_a_leader_and_learners_far_behind", "CommittedSnapshot"),
    ("keep_memory_after_failed_sync", "zk5094_interrupted_snap", "DurableBeforeAck"),
    ("observer_master_skips", "zk5088_observer_master_uncommitted_proposal", "StreamWithoutGap"),
    ("placeholder_range", "zk2846_hole_below_a_snapshot", "settle"),
    ("placeholder_range", "zk3526_empty_window_is_no_range", "settle"),
    ("placeholder_range", "zk4352_new_learner_of_an_empty_window", "settle"),
    ("empty_voter_votes", "empty_member_never_votes", "NoEmptyVoter"),
    ("resyncing_votes", "resync_interrupted_at_each_step", "NoEmptyVoter"),
    ("epoch_after_snapshot", "wiped_member_takes_the_epoch_with_the_data", "elect 1"),
    ("divergence_not_admitted", "wrong_digests_stop_no_quorum", "1 was synchronized by SNAP"),
    ("wrong_tree_leads", "one_acl_against_another_waits", "NoNeedlessCopy"),
    ("fingerprint_ignored", "changed_snapshot_of_a_leader_never_leads", "expect-no-leader"),
    ("snapshot_trusted", "wrong_snapshot_never_leads", "TreeEquality"),
    (
        "short_copy_requires_its_own_epoch",
        "short_copy_requires_the_epoch_of_the_highest_position",
        "LeaderCompleteness",
    ),
    ("empty_members_outvote", "empty_members_wait_beside_unusable_data", "line 16"),
    ("empty_members_vote_at_once", "empty_members_wait_for_a_distant_voter", "line 1"),
    ("snap_bounds_nothing", "leader_fails_during_the_snap_of_an_emptied_member", "expect-leader 1"),
    ("snap_bounds_nothing", "leader_fails_during_the_snap_of_a_member_without_a_vote", "expect-leader 1"),
    ("fenced_member_needs_a_leader", "fenced_member_resyncs_without_a_leader", "restart 2"),
    ("leader_gives_voters_sync_limit", "late_voter_needs_a_new_election", "expect-leader 2"),
    ("any_connected_voter_counts", "voter_had_accepted_the_epoch_before", "expect-leader 4"),
    ("changed_snapshot_sent", "changed_snapshot_that_the_next_write_repairs", "TreeEquality"),
    ("cut_log_returns", "stale_log_brings_back_a_write_cut_before_the_epoch", "Durability"),
    ("snap_frees_the_vote", "interrupted_snap_elects_no_lagging_follower", "LeaderCompleteness"),
    ("late_election_skips_the_final_wait", "returning_voters_do_not_split_the_election", "expect-never 3"),
    ("leader_waits_for_lost_voters", "elected_member_gives_up_when_its_voter_leaves", "expect-leader 2"),
    (
        "intact_member_forgets_its_position",
        "leader_fails_during_the_resync_of_an_intact_member",
        "expect-leader 1",
    ),
    (
        "damaged_members_vote_for_any",
        "resync_of_an_intact_member_elects_no_lagging_follower",
        "LeaderCompleteness",
    ),
    ("absent_voter_ignored", "emptied_member_waits_for_the_third", "line 14"),
    ("absent_observer_ignored", "emptied_voters_wait_for_an_absent_observer", "line 15"),
    ("histories_have_no_names", "emptied_member_ignores_an_earlier_ensemble", "line 29"),
    ("empty_members_vote_at_once", "new_ensemble_waits_for_all_voters", "expect-no-leader"),
    ("unknown_counts_as_contained", "unproven_history_is_kept", "1 has no copy of it"),
    ("yield_to_the_previous_leader", "misled_member_enters_a_new_epoch", "Durability"),
    ("yield_outlives_its_cause", "misled_member_counts_once_it_serves", "2 act refused"),
    ("probe_outlives_its_role", "interrupted_resync_proves_its_data_anew", "expect-never 1 serving"),
    ("forced_vote_takes_the_next_epoch", "returning_member_undoes_no_write_after_trust", "3 lacks /since"),
    ("late_voters_epoch_forgotten", "late_voter_with_skipped_epochs_costs_one_election", "3 is looking"),
    ("newer_member_keeps_its_vote", "newer_member_yields_to_a_serving_quorum", "3 lacks /since"),
    ("frozen_winner_gets_init_limit", "winner_freezes_after_its_vote", "expect-leader 2"),
    ("lost_record_counts_as_none", "lost_hard_state_gives_no_vote", "was promised"),
    ("only_copy_discarded", "resyncs_keep_an_outvoted_tree", "no copy"),
    ("loser_does_not_wait", "wrong_member_of_a_pair_waits_for_its_resync", "expect-role 1"),
    ("repaired_snapshot_sent", "wrong_snapshot_that_the_log_repairs", "TreeEquality"),
    ("copy_voids_record", "copied_directory_keeps_its_acknowledged_position", "was promised"),
    ("suspect_history_sent", "wrong_snapshot_never_leads", "TreeEquality"),
    ("outvoted_member_serves", "diverged_follower_stays_out", "expect-role 1"),
    ("mismatch_only_counted", "diverged_follower_stays_out", "expect-connections 1"),
    ("first_reported_tree_decides", "two_equal_trees_beat_the_leader", "NoNeedlessCopy"),
    ("first_reported_tree_decides", "one_acl_against_another_waits", "NoNeedlessCopy"),
    ("logs_not_repaired", "damaged_members_repair_each_others_logs", "settle"),
    ("repairs_below_its_last_acked", "log_repair_waits_for_the_positions_of_all", "Durability"),
    ("last_acked_not_raised", "lost_ends_of_logs_require_the_highest_position", "LeaderCompleteness"),
    ("any_epoch_may_follow", "log_repair_takes_no_foreign_end_of_an_epoch", "settle"),
    ("fence_forgotten", "fence_keeps_a_member_out", "StandsAside"),
    ("reconfig_by_old_quorum", "reconfig_one_three_one", "CommittedOnQuorum"),
    ("activate_before_commit", "reconfig_known_to_some", "CommittedOnQuorum"),
    ("new_voters_insist", "reconfig_known_to_some", "settle: leaders []"),
    ("commit_without_quorum", "commit_needs_a_quorum", "CommittedOnQuorum"),
    ("commit_without_quorum", "zk2845_retained_database", "CommittedOnQuorum"),
    ("forward_gap", "zk4925_hole_in_the_committed_log", "create a /p"),
    ("forward_gap", "zk4646_crash_after_ack_of_newleader", "MessageLegality"),
    ("large_snapshots_time_out", "large_snapshot_outlasts_initlimit", "expect-sync 1 SNAP"),
    ("torn_writes_have_no_holes", "torn_write_with_a_hole", "settle"),
    ("recovery_trusts_cache", "failed_fsync_then_power_cut", "OwnDataIsReadable"),
    ("hard_state_ignored", "damaged_member_votes_only_for_all_that_it_acknowledged", "was promised"),
    (
        "damaged_members_vote_for_any",
        "damaged_member_votes_only_for_all_that_it_acknowledged",
        "LeaderCompleteness",
    ),
    ("damaged_members_do_not_vote", "damaged_member_votes_only_for_all_that_it_acknowledged", "elect 3"),
    ("epoch_file_trusted", "flipped_bit_in_the_current_epoch", "EpochEntered"),
    ("epoch_ends_ignored", "log_loses_the_end_of_an_epoch", "DigestPredicted"),
    ("sync_without_quorum", "replaced_leader_answers_no_sync", "SyncIsFresh"),
    ("sync_trusts_any_follower", "minority_answers_no_sync", "SyncIsFresh"),
    ("expired_before_commit", "cut_off_leader_expires_nothing", "ExpiredIsTrue"),
    ("answers_without_lease", "cut_off_follower_stops_answering", "AnsweredSessionLives"),
    ("pauses_count", "all_members_stand_still", "expect-never"),
    ("deaf_leader_stands", "deaf_leader_is_not_elected_again", "expect-leader 2"),
    ("slow_disk_serves", "slow_disk_sends_clients_away", "expect-outcome a lost"),
    ("repeats_in_same_epoch", "parked_write_in_the_same_epoch", "OnceOnly"),
    ("resumptions_not_logged", "parked_connection_of_a_moved_session", "ConnectionOrder"),
    ("parked_sessions_revalidated", "parked_session_moves_under_the_next_leader", "ConnectionOrder"),
    ("parks_across_snap", "parking_ends_at_a_snapshot", "OnceOnly"),
    ("answers_while_parked", "handover_closes_no_connection", "SilentInHold"),
    ("drain_drops_answers", "drain_answers_forwarded_writes", "expect-outcome a open"),
    ("farewell_with_open_writes", "proxy_closes_when_a_write_is_in_doubt", "OnceOnly"),
    ("moves_without_events", "proxy_moves_a_session_with_its_watches", "WatchesFirst"),
    ("recent_changes_with_gap", "proxy_passes_a_member_that_lacks_its_events", "WatchesFirst"),
    ("copy_counts_as_independent", "a_copy_is_no_independent_replica", "this member has diverged"),
    ("cut_log_returns", "stale_log_brings_back_a_cut_write", "Durability"),
    ("earlier_snapshot_ignored", "wrong_snapshot_after_an_idle_time", "await 1 digest mismatch"),
    ("closing_session_forgotten", "close_in_chunks_outlives_its_leader", "ClosingIsFinal"),
    ("partial_packet_is_silence", "large_packet_on_a_narrow_link", "1 left"),
    ("leases_wait_behind_data", "leases_beside_a_backlog", "follows: resumes"),
    ("lease_overtakes_expiry", "expiry_overtakes_a_backlog", "expect-connections"),
    ("required_candidate_gives_way", "recovering_voters_elect_the_log_that_they_require", "leaders []"),
    (
        "damaged_member_hears_only_the_proposal",
        "damaged_member_hears_of_the_log_that_it_requires",
        "leaders []",
    ),
    ("suspect_candidate_covers", "damaged_member_keeps_its_files_beside_a_suspect_candidate", "leaders []"),
    ("half_of_the_voters_wait", "half_of_the_voters_outweigh_a_required_position", "waited in vain"),
    ("recovering_voter_forgets_its_commits", "half_of_the_voters_cannot_deny_a_commit", "4 elected 1"),
    ("damaged_member_forgets_its_commits", "half_of_the_voters_cannot_deny_a_commit", "4 is looking"),
    ("empty_member_denies_a_commit", "emptied_member_cannot_deny_a_commit_under_java", "4 elected 1"),
    ("fold_drops_transactions", "commits_behind_a_snapshot_are_folded", "DurableBeforeAck"),
    ("votes_bound_no_position", "vote_of_a_java_member_bounds_its_position", "it did not happen"),
    ("silent_voter_has_acked_nothing", "vote_of_a_java_member_bounds_its_position", "Durability"),
    ("joins_before_it_reads_back", "follower_of_java_reads_its_backlog_back", "1 lacks /b"),
    ("first_record_goes_back", "logs_are_restored_with_their_hard_state", "Durability"),
    ("mirror_counts_as_exact", "log_and_hard_state_are_damaged_together", "Durability"),
    ("long_request_outlives_its_link", "long_request_ends_with_its_link", "OnceOnly"),
    ("slow_quorum_is_dropped", "slow_quorum_keeps_its_leader", "3 link fault"),
    ("lineage_after_snapshot", "snapshot_leaves_the_ends_of_earlier_epochs", "expect-epoch-end"),
    ("expiry_lost", "zk4837_expiry_in_a_partition", "TreeEquality"),
    ("expiry_lost", "zk5010_stale_ephemeral_after_diff", "TreeEquality"),
    ("expiry_lost", "zk4306_session_with_more_ephemerals_than_a_txn_holds", "TreeEquality"),
];

fn play(name: &str) -> Played {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios").join(format!("{name}.txt"));
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    Scenario::parse(&text).play()
}

#[test]
fn every_mutant_breaks_the_scenarios_of_its_fault() {
    let mut wrong = Vec::new();
    for (mutant, scenario, expected) in PAIRS {
        activate(Some(mutant));
        let failure = play(scenario).failure;
        activate(None);
        match failure {
            Some(failure) if failure.contains(expected) => {}
            Some(failure) => {
                wrong.push(format!("{scenario} with {mutant} fails by {failure}, not {expected}"))
            }
            None => wrong.push(format!("{scenario} with {mutant} holds")),
        }
        let clean = play(scenario).failure;
        wrong.extend(clean.map(|failure| format!("{scenario} without a mutant: {failure}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_mutant_has_a_scenario_a_seed_or_a_story() {
    for (mutant, fault) in mutants::ALL
        .iter()
        .filter(|(name, _)| crate::mutants::CAUGHT_BY.iter().all(|(caught, _)| caught != name))
    {
        let has_story = crate::search::CAUGHT_BY.iter().any(|(caught, ..)| caught == mutant);
        assert!(
            has_story || PAIRS.iter().any(|(paired, ..)| paired == mutant),
            "no scenario for {mutant}: {fault}"
        );
    }
}
