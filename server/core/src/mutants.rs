//! Named wrong behaviours, which show that the simulator finds them. Add one for an oracle or an exception, and not for each fix.
//!
//! Without the cargo feature `mutants` every `mutant!` is the constant `false`. The code is the same with and without it, so
//! the tests and lints of one build cover both.

/// Every mutant, with the fault that it repeats.
pub const ALL: &[(&str, &str)] = &[
    ("ack_before_sync", "a follower acknowledges a proposal that is only buffered (ZOOKEEPER-3911, 4646)"),
    (
        "newleader_ack_early",
        "a learner acknowledges NEWLEADER before the synced transactions are durable (4646, 3023)",
    ),
    ("current_epoch_first", "currentEpoch is written before the synced transactions (ZOOKEEPER-4643, 4785)"),
    (
        "epoch_memory_first",
        "the new epoch is offered although its file could not be written (ZOOKEEPER-4781, 1291)",
    ),
    ("commit_unlogged", "a COMMIT is applied although the own append is not durable (ZOOKEEPER-4882)"),
    (
        "apply_tail_at_load",
        "logged but uncommitted transactions enter the tree and its snapshots (ZOOKEEPER-1549)",
    ),
    ("data_grows_until_the_disk_is_full", "a member admits more data than its next snapshots have room for"),
    ("read_error_is_damage", "a purge removes an intact snapshot after one failed read"),
    ("equal_volumes_are_one", "a purge counts the logs of another volume as room for a snapshot"),
    ("purge_trusts_unread_snapshots", "a purge keeps a corrupt snapshot in place of an intact one"),
    ("purge_forgets_corruption", "an idle member reads a corrupt snapshot without end"),
    (
        "snapshot_goes_for_nothing",
        "a purge gives up a retained snapshot, and the next one still does not fit",
    ),
    ("purge_reckons_with_the_last_snapshot", "a purge makes room for the data as it was"),
    (
        "log_takes_the_room_of_a_snapshot",
        "appends fill the volume while a snapshot is written or a purge reads",
    ),
    ("logs_backlog_at_once", "a learner logs all writes of a long synchronization before its first snapshot"),
    ("announces_beside_plain_voters", "a member announces Keeper's extensions although a voter lacks them"),
    ("extensions_to_any_leader", "a follower sends a write in Keeper's dialect to a leader that lacks it"),
    ("removal_ignores_outstanding", "a recursive removal misses nodes that are proposed and not applied"),
    ("multi_read_without_watches", "a multiRead in Keeper's dialect sets no watches"),
    ("dialect_stays_behind", "a session that a proxy moves loses Keeper's dialect"),
    ("reads_see_later_write", "a read between two writes of its session is answered after the second"),
    (
        "carried_read_of_present_tree",
        "a list or a multiRead between two writes sees the tree at the time of its answer",
    ),
    ("carried_watch_is_lost", "a read between two writes is answered, and its watch is gone"),
    ("replay_is_committed", "the older part of a long log counts as committed at a start (invariant 20)"),
    (
        "tentative_snapshot_to_all",
        "a leader sends a tentative tree to learners that complete no quorum (invariant 20)",
    ),
    ("keep_memory_after_failed_sync", "a broken synchronization keeps its memory (ZOOKEEPER-5094, 2845)"),
    (
        "observer_master_skips",
        "the first proposal behind a synchronization is not forwarded to observers (ZOOKEEPER-5088)",
    ),
    ("placeholder_range", "a sync range is computed from an empty committed log (ZOOKEEPER-3526, 4352)"),
    ("empty_voter_votes", "a wiped member votes as if it had history (invariant 9)"),
    ("resyncing_votes", "a member that has quarantined its data votes before it has a leader's"),
    ("epoch_after_snapshot", "a crash can leave a wiped member with a leader's data and without its epoch"),
    ("guard_of_leader_only", "a leader lets the data grow beyond the memory of a smaller voter"),
    ("guard_ignores_outstanding", "writes in flight together take the data beyond its limit"),
    (
        "divergence_not_admitted",
        "healthy followers replace their data with that of a leader that has diverged",
    ),
    (
        "wrong_tree_leads",
        "a member leads without a comparison of the trees, although its own log contradicts it",
    ),
    ("fingerprint_ignored", "a member does not compare its snapshot with the tree that it wrote"),
    ("snapshot_trusted", "a member does not compare its snapshot with the digest in its log"),
    (
        "suspect_history_sent",
        "a leader suspected of divergence copies its tree to a member that lags, and counts it as an independent replica",
    ),
    ("outvoted_member_serves", "a member serves although its tree differs from that of the others"),
    ("mismatch_only_counted", "a member serves on after a digest has not fit its tree"),
    ("first_reported_tree_decides", "a leader replaces the data of the first member that differs from it"),
    (
        "copy_voids_record",
        "a member takes a copied directory as it is, although its log has lost acknowledged writes",
    ),
    (
        "lost_record_counts_as_none",
        "a member with both copies of its hard state damaged votes as if it had never had one",
    ),
    ("empty_members_outvote", "an empty member votes whatever the others have"),
    ("empty_members_vote_at_once", "empty members elect a leader before a voter with data has answered"),
    (
        "snap_bounds_nothing",
        "an emptied member waits for a lost leader, although its SNAP has named the end of its log",
    ),
    ("snap_frees_the_vote", "after the beginning of a SNAP, an emptied member votes for any candidate"),
    (
        "late_election_skips_the_final_wait",
        "members that have long been without a leader do not wait for voters that are starting",
    ),
    (
        "leader_waits_for_lost_voters",
        "an elected member waits for its timeout, although its voters have left it",
    ),
    ("intact_member_forgets_its_position", "a member without damage has no vote during its resync"),
    ("unusable_data_is_silent", "a member does not tell empty members of data that it cannot use"),
    (
        "absent_voter_ignored",
        "a member that was restored to an older state does not wait for an absent voter",
    ),
    ("copy_counts_as_intact", "a member votes with a copy of its directory, which may be an old backup"),
    ("absent_volume_is_damage", "a member takes the logs of a volume that is not mounted for lost"),
    (
        "old_log_beats_written_list",
        "an old reconfig in the log replaces the members that a person has written",
    ),
    ("old_logs_pass", "a member takes a log volume from before its last resync for its own"),
    ("last_zxid_covers_quarantine", "a quarantine counts as spare because the leader has its highest zxid"),
    ("unknown_counts_as_contained", "a member deletes a history of which the leader's epochs say nothing"),
    (
        "forced_vote_takes_the_next_epoch",
        "after `trust`, a member that returns with a later epoch undoes new writes",
    ),
    (
        "probe_outlives_its_role",
        "a follower serves early because of an earlier role's resync, and repeats a write",
    ),
    ("histories_have_no_names", "the highest zxid wins, even if it is of another history"),
    ("empty_quorum_beats_data", "a quorum that has seen only health checks replaces the data of a member"),
    (
        "quorum_undoes_a_decision",
        "voters that a person has left out return as a quorum, and undo the writes since",
    ),
    ("new_host_counts_as_intact", "hosts that have run alone vote as if they had always been members"),
    ("files_of_java_win_by_their_epoch", "the files of another ensemble's Java server replace the data"),
    ("restart_forgets_rivals", "a restart ends the wait for a member with another history"),
    ("both_halves_keep_the_name", "two halves of the former voters serve under different lists"),
    ("leader_seeks_no_rival", "a leader goes on serving beside a voter that serves a later branch"),
    ("follower_seeks_no_rival", "a voter that only a follower lists goes on alone beside the ensemble"),
    ("written_list_forgets_former_voters", "a quorum of a shorter list serves beside one of the former list"),
    (
        "list_gives_up_running_voters",
        "a list gives up the writes of voters that it leaves out, although they run",
    ),
    (
        "new_voters_wait_for_a_new_quorum",
        "new voters wait for an absent one, although intact ones have each commit",
    ),
    ("trusted_voter_hides_the_wait", "after `trust` on one member, the next names no command and refuses it"),
    ("observer_with_more_ignored", "voters that have lost their data go on beside an observer that has it"),
    (
        "absent_observer_ignored",
        "voters that have lost their data go on without an observer that may have it",
    ),
    ("yield_to_the_previous_leader", "a member that has just entered an epoch sets its intact data aside"),
    ("yield_outlives_its_cause", "a member that serves still tells others that it will give up its data"),
    ("late_voters_epoch_forgotten", "leaders step down again and again for a slow voter that skips epochs"),
    (
        "newer_member_keeps_its_vote",
        "a member that is newer than its leader waits, and wins the next election",
    ),
    (
        "frozen_winner_gets_init_limit",
        "learners wait initLimit for a leader that has frozen after its election",
    ),
    (
        "match_zxid_ignored",
        "a member votes although its log ends before the match zxid that another one reports for it",
    ),
    ("only_copy_discarded", "a resync deletes an earlier quarantine, whatever it has"),
    (
        "short_copy_requires_its_own_epoch",
        "a member with a short copy of the data requires the zxid of the highest acknowledged position, and not its epoch",
    ),
    ("loser_does_not_wait", "a member that must wait for a resync replaces its wrong tree by itself"),
    (
        "repaired_snapshot_sent",
        "a leader sends a wrong snapshot, because the end of its log makes its tree right",
    ),
    ("hard_state_ignored", "a member takes a damaged or missing end of its log for a torn write"),
    (
        "epoch_ends_ignored",
        "a member does not notice that a log has lost the end of an epoch (ZOOKEEPER-4541)",
    ),
    ("epoch_file_trusted", "a member votes with the epoch that a flipped bit has put into currentEpoch"),
    (
        "damaged_members_vote_for_any",
        "a damaged member helps to elect a leader that lacks what it acknowledged",
    ),
    ("damaged_members_do_not_vote", "one intact member cannot repair a damaged majority"),
    ("foreign_key_is_merged", "a new host with the secret of another ensemble makes all sessions guessable"),
    ("fence_forgotten", "a fenced member takes part again after a restart"),
    ("commit_without_quorum", "a proposal is committed one acknowledgement short of a quorum"),
    ("forward_gap", "one proposal is left out of a learner's stream (ZOOKEEPER-4925)"),
    (
        "reconfig_by_old_quorum",
        "a reconfiguration and what follows it are committed by a quorum of the old members only",
    ),
    ("activate_before_commit", "a configuration is in force as soon as it is proposed"),
    (
        "new_voters_insist",
        "voters of a proposed configuration stand for election against the old ones at once",
    ),
    (
        "recovery_trusts_cache",
        "a start after a failed fsync relies on pages that never reached the disk, and does not write them anew",
    ),
    (
        "torn_writes_have_no_holes",
        "a start refuses a log of which a later sector was written and an earlier one was not",
    ),
    (
        "logged_history_unproven",
        "a leader sends a DIFF from its logs although the learner's last transaction is not in them (ZOOKEEPER-2846)",
    ),
    (
        "large_snapshots_time_out",
        "a leader gives up while a large snapshot still moves to the follower that it needs",
    ),
    ("logs_not_repaired", "members that are damaged at different places wait for a person"),
    (
        "last_acked_not_raised",
        "a member requires of candidates only what its damaged files show, although it may have acknowledged more",
    ),
    (
        "repairs_below_its_last_acked",
        "a member repairs its log and votes, although it may have acknowledged more",
    ),
    (
        "any_epoch_may_follow",
        "a log repair takes the first transaction of an epoch for the next one without a proof",
    ),
    ("epoch_not_entered", "a standalone server logs transactions of an epoch that it has not written down"),
    (
        "fenced_member_needs_a_leader",
        "a fenced member begins no resync without a leader, so it gets no vote back",
    ),
    (
        "waits_for_each_voter",
        "an emptied member waits for an absent voter, although intact ones have each commit",
    ),
    (
        "leader_gives_voters_sync_limit",
        "an elected member waits syncLimit for a voter that needs a new election to join",
    ),
    (
        "any_connected_voter_counts",
        "an elected member waits initLimit for connected voters that cannot help it",
    ),
    (
        "changed_snapshot_sent",
        "a leader sends a snapshot that lacks its recorded fingerprint, if its log repairs the tree",
    ),
    ("backlog_ends_role", "a leader that clients give too much to do gives up instead of holding them back"),
    ("persistent_watch_once", "a persistent watch is gone after its first event"),
    ("sync_without_quorum", "a leader that was replaced answers a sync"),
    ("sync_trusts_any_follower", "a leader answers the sync of a follower with which it is no quorum"),
    ("expired_before_commit", "a leader says that a session has expired, and that is never committed"),
    ("answers_without_lease", "a member that is cut off answers a session that has expired"),
    ("pauses_count", "sessions expire because their server did not run"),
    ("deaf_leader_stands", "a leader that hears nothing is elected again"),
    ("slow_disk_serves", "a member keeps its clients although its disk is far behind the others"),
    (
        "repeats_in_same_epoch",
        "a member sends a write of a parked connection again to the leader that may still commit the first copy",
    ),
    ("resumptions_not_logged", "a parked connection writes for a session that has moved"),
    (
        "parked_sessions_revalidated",
        "a member asks the next leader for its parked sessions, and takes them from newer connections",
    ),
    ("parks_across_snap", "a connection outlives a snapshot, which brings no answers and no watch events"),
    ("answers_while_parked", "a member without a leader answers pings and reads"),
    ("stop_names_only_commits", "a member that stops names less than it has acknowledged"),
    ("drain_drops_answers", "a member stops before it has answered the writes that it forwarded"),
    ("farewell_with_open_writes", "a proxy repeats a write that its member has already forwarded"),
    ("moves_without_events", "a session that moves misses the events between its two members"),
    (
        "recent_changes_with_gap",
        "a member takes the watches of a session although it lacks some of their events",
    ),
    (
        "copy_counts_as_independent",
        "a member that got an unproven snapshot outvotes the right member after its next start",
    ),
    ("cut_log_returns", "a start takes a stale log with a transaction that a leader has dropped"),
    ("earlier_snapshot_ignored", "a start trusts a snapshot although the one before it has another tree"),
    (
        "closing_session_forgotten",
        "a new leader serves a session that has lost a part of its ephemeral nodes",
    ),
    ("partial_packet_is_silence", "a follower takes a large packet on a narrow link for silence"),
    ("leases_wait_behind_data", "a learner has no heartbeat link"),
    ("lease_overtakes_expiry", "a heartbeat link renews a lease and does not announce an expiry"),
    (
        "required_candidate_gives_way",
        "the only candidate that recovering voters support votes for a longer log",
    ),
    (
        "damaged_member_hears_only_the_proposal",
        "a candidate that has what a damaged member requires tells it only of a longer log",
    ),
    (
        "suspect_candidate_covers",
        "a damaged member quarantines its files for a candidate that is suspected of divergence",
    ),
    (
        "first_record_goes_back",
        "a start believes a log and a hard state that were restored to an older state together",
    ),
    (
        "mirror_counts_as_exact",
        "a killed member without the first copy of its hard state cuts damage off as a torn write",
    ),
    ("long_request_outlives_its_link", "a leader proposes a long request after its learner has repeated it"),
    ("slow_quorum_is_dropped", "a leader drops all followers when its links need longer than syncLimit"),
    ("half_of_the_voters_wait", "a damaged member insists on a write that half of the voters never had"),
    (
        "recovering_voter_forgets_its_commits",
        "a recovering voter supports a candidate that lacks what it knew to be committed",
    ),
    ("damaged_member_forgets_its_commits", "a damaged member quarantines the last copy of a commit"),
    ("empty_member_denies_a_commit", "an emptied member counts as proof that a write was never committed"),
    ("fold_drops_transactions", "a learner frees the commits behind a snapshot and does not apply them"),
    ("unheard_voter_lacks_extensions", "a restart while a voter is down takes the flags of Keeper away"),
    ("configuration_releases_backlog", "a reconfiguration writes all appends that wait for space"),
    ("end_of_role_releases_backlog", "the end of a role writes all appends that wait for space"),
    (
        "votes_bound_no_position",
        "a member that does not know its last acknowledged zxid waits for the answer of a Java server",
    ),
    (
        "silent_voter_has_acked_nothing",
        "a member that does not know its last acknowledged zxid takes a Java server for empty",
    ),
    ("joins_before_it_reads_back", "a learner serves before it has applied the history that it has evicted"),
    ("leaving_voter_never_covers", "a member never resyncs for a candidate that a logged proposal removes"),
    ("lineage_after_snapshot", "the epochs before a snapshot are recorded only with the next heartbeat"),
    ("java_password_stays_right", "Java's password resumes a session that has got a secret one"),
    ("secret_ends_with_its_use", "a member refuses secret passwords once it gives out Java's again"),
    ("expiry_lost", "an expired session's ephemerals survive on followers (ZOOKEEPER-5010, 4837)"),
];

/// Switches one mutant on for this thread, or all off.
///
/// # Panics
/// If no mutant has that name, or the build has no mutants.
pub fn activate(name: Option<&str>) {
    assert!(cfg!(feature = "mutants") || name.is_none(), "a mutant needs a build with --features mutants");
    let find = |name| ALL.iter().find(|(known, _)| *known == name).expect("a mutant of mutants::ALL");
    zk_mutants::activate(name.map(|name| find(name).0));
}

/// True if `name` is switched on.
#[inline]
pub fn is_active(name: &str) -> bool {
    cfg!(feature = "mutants") && zk_mutants::is_active(name)
}

pub(crate) const fn is_known(name: &str) -> bool {
    let mut at = 0;
    while at < ALL.len() && !ALL[at].0.eq_ignore_ascii_case(name) {
        at += 1;
    }
    at < ALL.len()
}

/// True if the named mutant is switched on; a constant `false` without the feature.
macro_rules! mutant {
    ($name:literal) => {{
        const _: () = assert!(crate::mutants::is_known($name), "mutants::ALL lacks this mutant");
        crate::mutants::is_active($name)
    }};
}
pub(crate) use mutant;
pub(crate) use zk_mutants::mutate;
