//! Tests that the status claims only what members reported, and that a user can wait for its conditions.

use zk_crd::{ConditionType, Reason};
use zk_plan::{Digest, ServerStatus, Zxid};

use crate::fake::{Fake, Quality, State, TICK, ensemble};
use crate::planned::Plan;

/// Status and reason of a condition.
fn status_and_reason(planned: &Plan, kind: ConditionType) -> (&str, &str) {
    let condition = planned.status.condition(kind).expect("every condition is computed");
    (&condition.status, &condition.reason)
}

fn message(planned: &Plan, kind: ConditionType) -> &str {
    &planned.status.condition(kind).expect("every condition is computed").message
}

fn states(planned: &Plan) -> Vec<String> {
    planned.status.members.iter().map(|member| member.state.to_string()).collect()
}

/// Fault: members that saw a mismatch were named divergent although the leader was the wrong one, so that every member
/// was a candidate to lose its data.
#[test]
fn when_the_leader_is_the_wrong_one_it_alone_is_named() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(1).store.data = 1;
    fake.member(2).see_mismatches(4);
    fake.member(3).see_mismatches(4);
    let planned = fake.pass();
    assert_eq!(planned.status.divergent, 1);
    assert_eq!(states(&planned), ["divergent", "saw a digest mismatch", "saw a digest mismatch"]);
    assert_eq!(status_and_reason(&planned, ConditionType::MembersConsistent), ("False", "MembersDivergent"));
    let text = message(&planned, ConditionType::MembersConsistent);
    assert!(text.contains("zoo-1 has wrong data"), "{text}");
    assert!(text.contains("zoo-2 and zoo-3 have computed other digests"), "{text}");
    assert!(text.contains("That ends when the data agrees with a majority's"), "{text}");
}

/// Fault: a mismatch seen made its reporter divergent.
#[test]
fn a_mismatch_seen_names_no_member_divergent() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).see_mismatches(1);
    let planned = fake.pass();
    assert_eq!(planned.status.divergent, 0);
    assert_eq!(status_and_reason(&planned, ConditionType::MembersConsistent), ("False", "MismatchSeen"));
    assert_eq!(status_and_reason(&planned, ConditionType::Degraded), ("True", "MismatchSeen"));
}

#[test]
fn a_majority_of_those_that_answer_is_no_majority_of_the_voters() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.member(3).store.data = 1;
    fake.member(4).unreachable = 9;
    fake.member(5).unreachable = 9;
    let planned = fake.pass();
    assert_eq!(planned.status.divergent, 0);
    assert_eq!(status_and_reason(&planned, ConditionType::MembersConsistent), ("False", "NoMajority"));
    assert!(!states(&planned).iter().any(|state| state == "divergent"));
    // Observers' digests are compared, and lend no vote.
    let mut fake = Fake::settled(ensemble(3, 2));
    fake.member(3).unreachable = 9;
    fake.member(2).store.data = 1;
    let planned = fake.pass();
    assert_eq!(planned.status.divergent, 0);
    assert_eq!(status_and_reason(&planned, ConditionType::MembersConsistent), ("False", "NoMajority"));
}

fn says(server_status: &mut ServerStatus, digests: [(i64, &str); 2]) {
    let digest =
        |(zxid, digest): (i64, &str)| Digest { zxid: Zxid(zxid), digest: digest.to_owned(), version: 2 };
    server_status.digests = digests.map(digest).into();
}

/// Majorities that contradict each other: members 1 and 2 against 3 at one zxid, 2 and 3 against 1 at another.
#[test]
fn majorities_that_contradict_each_other_name_no_member() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(1).lie = Some(|server_status| says(server_status, [(128, "a"), (256, "x")]));
    fake.member(2).lie = Some(|server_status| says(server_status, [(128, "a"), (256, "b")]));
    fake.member(3).lie = Some(|server_status| says(server_status, [(128, "x"), (256, "b")]));
    let planned = fake.pass();
    assert_eq!(planned.status.divergent, 0);
    assert_eq!(status_and_reason(&planned, ConditionType::MembersConsistent), ("False", "NoMajority"));
}

/// Fault: while clients write members are asked at different zxids, and two that shared one by chance, one of them wrong, were
/// taken for an ensemble without a majority until all three shared one.
#[test]
fn a_difference_that_others_have_yet_to_settle_asks_for_no_person() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(1).lie = Some(|server_status| says(server_status, [(128, "a"), (200, "b")]));
    fake.member(2).lie = Some(|server_status| says(server_status, [(128, "a"), (200, "x")]));
    fake.member(3).lie = Some(|server_status| says(server_status, [(128, "a"), (201, "c")]));
    let planned = fake.pass();
    assert_eq!(status_and_reason(&planned, ConditionType::MembersConsistent), ("False", "MismatchSeen"));
    let text = message(&planned, ConditionType::MembersConsistent);
    assert!(
        text.starts_with("members differ at 0xc8, and the others have yet to say who is right"),
        "{text}"
    );
    // The third does not take part: no member is left to say it.
    fake.member(3).unreachable = 9;
    assert_eq!(status_and_reason(&fake.pass(), ConditionType::MembersConsistent), ("False", "NoMajority"));
}

/// A difference between two members that one of them, already found wrong elsewhere, explains is decided.
#[test]
fn a_member_found_wrong_explains_its_other_differences() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(1).lie = Some(|server_status| says(server_status, [(128, "a"), (300, "b")]));
    fake.member(2).lie = Some(|server_status| says(server_status, [(128, "a"), (301, "c")]));
    fake.member(3).lie = Some(|server_status| says(server_status, [(128, "x"), (300, "x")]));
    let planned = fake.pass();
    assert_eq!(planned.status.divergent, 1);
    assert_eq!(states(&planned)[2], "divergent");
}

/// Fault: Ready stayed true over an edit, so a user who waited for it right after one was told at once that all is done.
#[test]
fn ready_is_false_from_the_edit_until_the_last_member_runs_it() {
    let mut fake = Fake::settled(ensemble(3, 0));
    assert_eq!(status_and_reason(&fake.pass(), ConditionType::Ready), ("True", "AsExpected"));
    fake.edit(2000, Quality::Good);
    fake.ensemble.metadata.generation = Some(7);
    // The gate is closed, so every member still takes part.
    fake.history = Default::default();
    let planned = fake.pass();
    assert_eq!((planned.steps.len(), planned.status.synced), (0, 3));
    assert_eq!(status_and_reason(&planned, ConditionType::Ready), ("False", "MembersOutdated"));
    assert_eq!(status_and_reason(&planned, ConditionType::Available), ("True", "QuorumServing"));
    let ready = planned.status.condition(ConditionType::Ready).expect("it is computed");
    assert_eq!(ready.observed_generation, Some(7));
    for _ in 0..100 {
        fake.tick();
        let planned = fake.pass();
        assert!(!planned.status.is_true(ConditionType::Ready) || fake.done(), "{:?}", fake.members);
    }
    assert!(fake.done() && fake.pass().status.is_true(ConditionType::Ready));
}

/// Fault: the status made claims about all members, although some did not answer.
#[test]
fn nothing_is_claimed_for_members_that_do_not_answer() {
    const KINDS: [ConditionType; 4] = [
        ConditionType::MembersConsistent,
        ConditionType::StorageHealthy,
        ConditionType::MemoryHealthy,
        ConditionType::EpochFilesHealthy,
    ];
    for (silent, pods) in [(vec![3], "zoo-3 does"), (vec![1, 2, 3], "zoo-1, zoo-2 and zoo-3 do")] {
        let mut fake = Fake::settled(ensemble(3, 0));
        silent.iter().for_each(|id| fake.member(*id).unreachable = 9);
        let planned = fake.pass();
        for kind in KINDS {
            assert_eq!(status_and_reason(&planned, kind), ("Unknown", "NoFacts"), "{kind}");
            assert_eq!(message(&planned, kind), format!("{pods} not answer"));
        }
    }
    let mut fake = Fake::settled(ensemble(3, 0));
    let planned = fake.pass();
    assert!(KINDS.iter().all(|kind| planned.status.is_true(*kind)));
    // A fault of one member is known, also if others are silent.
    fake.member(3).unreachable = 9;
    fake.member(2).store.disk_low = true;
    fake.member(2).epoch_files_error = Some("currentEpoch: empty".to_owned());
    let planned = fake.pass();
    assert_eq!(status_and_reason(&planned, ConditionType::StorageHealthy), ("False", "DiskPressure"));
    assert_eq!(
        status_and_reason(&planned, ConditionType::EpochFilesHealthy),
        ("False", "EpochFileUnhealthy")
    );
}

/// The platform's opinion decides one thing: whether a silent member may be restarted when no member has led for long.
#[test]
fn silence_without_a_leader_is_an_outage_only_where_the_platform_agrees() {
    for (local, restarts) in [(false, false), (true, true)] {
        let mut fake = Fake::settled(ensemble(3, 0));
        fake.local = local;
        fake.edit(2000, Quality::Good);
        for id in 1..=3 {
            let member = fake.member(id);
            if local {
                // Hung: on one machine nothing else makes a process silent.
                member.state = State::Booting(100);
            } else {
                member.unreachable = 100;
            }
        }
        fake.leader = fake.leader.filter(|_| !local);
        for _ in 0..(2 * zk_plan::NO_LEADER_GRACE_SECONDS / TICK) {
            fake.pass();
            fake.tick();
        }
        assert_eq!(!fake.log.is_empty(), restarts, "local mode: {local}: {:?}", fake.log);
    }
}

/// Lets each member report that it has left a leader.
fn leave(observed: &mut zk_plan::Observed, ms_ago: u64) {
    let absence = serde_json::json!([{
        "epoch": 1, "leader": 1, "cause": "leader_closed", "reason": "", "ms_ago": ms_ago, "handed_over": false,
        "stood_still_ms": 0, "fsync_ms": 0,
    }]);
    for server_status in observed.members.values_mut().filter_map(|member| member.server_status.as_mut()) {
        (server_status.role, server_status.synced, server_status.leader_id) =
            (zk_plan::Role::Looking, false, None);
        server_status.absences = serde_json::from_value(absence.clone()).expect("absences");
    }
}

/// Faults: a gap below a second showed as "not serving". An outage blamed a right member for its old count of mismatches.
#[test]
fn only_a_lasting_election_is_an_outage_and_it_revives_no_mismatch() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).mismatches = 1;
    for (ms_ago, expected) in [(500, &[][..]), (5000, &["NoLeader"])] {
        let mut observed = fake.observe();
        leave(&mut observed, ms_ago);
        let status = crate::planned::plan(&fake.ensemble, &observed, fake.now).status;
        assert_eq!(status.problems.iter().map(|it| &it.reason).collect::<Vec<_>>(), expected);
        assert_eq!(status.is_true(ConditionType::Available), expected.is_empty());
    }
}

/// Risk: a condition names a problem that the list lacks, because its row in `kinds.rs` has another condition or source.
#[test]
fn the_fault_of_a_check_is_one_problem_with_the_message_of_its_condition() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).epoch_files_error = Some("currentEpoch: empty".to_owned());
    let planned = fake.pass();

    let problems = planned.status.problems.iter();
    let listed: Vec<_> = problems.filter(|problem| problem.because(Reason::EpochFileUnhealthy)).collect();
    let [problem] = listed[..] else { panic!("{listed:?}") };
    assert_eq!(problem.message, message(&planned, ConditionType::EpochFilesHealthy));
    assert!(problem.urgent);
    assert_eq!(status_and_reason(&planned, ConditionType::Degraded), ("True", "EpochFileUnhealthy"));
}

/// Fault: each rollout was "degraded".
#[test]
fn a_member_that_is_away_degrades_the_ensemble_after_five_minutes() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2000, Quality::Good);
    assert!((0..100).all(|_| !fake.run(1).status.is_true(ConditionType::Degraded)) && fake.done());
    let since = fake.now;
    fake.hang(zk_plan::MemberId(2), 1000);
    (0..500).find(|_| fake.run(1).status.is_true(ConditionType::Degraded));
    assert!((300..310).contains(&fake.now.duration_since(since).as_secs()));
}
