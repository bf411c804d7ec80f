//! Tests members with wrong data or damaged files: which ones resync, and which ones never do.

use zk_crd::{ConditionType, FENCE, LEAD, Phase, RECOVER, RESYNC, RequestState, ResyncPolicy};
use zk_plan::{Ensemble, MemberId, ResyncPhase, Revision};

use crate::fake::{Fake, Quality, State, Store, ensemble};
use crate::planned::Plan;

fn told(planned: &Plan, kind: ConditionType) -> (&str, &str, &str) {
    let condition = planned.status.condition(kind).expect("every condition is computed");
    (&condition.status, &condition.reason, &condition.message)
}

fn consistent(fake: &Fake) -> bool {
    fake.members.values().all(|member| member.store.data == 0)
}

#[test]
fn a_follower_that_differs_is_fenced_and_copies_the_leaders_data() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(3).store.data = 1;
    let planned = fake.pass();
    assert_eq!(told(&planned, ConditionType::MembersConsistent).1, "MembersDivergent");
    assert_eq!(fake.admin_actions(), Vec::<&str>::new(), "once is not enough");
    let planned = fake.run(60);
    assert_eq!(fake.admin_actions(), ["fence zoo-3", "resync zoo-3"]);
    assert!(consistent(&fake) && fake.done(), "{}", fake.picture());
    assert!(
        planned.status.is_true(ConditionType::MembersConsistent)
            && planned.status.is_true(ConditionType::Ready)
    );
}

#[test]
fn where_more_than_a_quorum_remains_the_vote_goes_first_and_comes_back_last() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.member(3).store.data = 1;
    fake.run(100);
    assert_eq!(
        fake.admin_actions(),
        ["make zoo-3 an observer", "fence zoo-3", "resync zoo-3", "make zoo-3 a voter"]
    );
    assert!(consistent(&fake) && fake.done(), "{}", fake.picture());
}

#[test]
fn a_leader_that_differs_hands_over_first() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(1).store.data = 1;
    fake.run(100);
    assert!(
        fake.admin_actions()[0].starts_with("hand over from zoo-1 to zoo-"),
        "{:?}",
        fake.admin_actions()
    );
    assert_eq!(fake.admin_actions()[1..], ["fence zoo-1", "resync zoo-1"]);
    assert!(consistent(&fake) && fake.done(), "{}", fake.picture());
}

#[test]
fn no_member_gives_its_data_up_while_another_member_is_down() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.crash(MemberId(4), 10_000);
    fake.member(4).restarts = 9;
    fake.member(3).store.data = 1;
    let planned = fake.run(60);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    let (status, reason, message) = told(&planned, ConditionType::MembersConsistent);
    assert_eq!((status, reason), ("False", "MembersDivergent"));
    assert!(
        message.contains("zoo-3 must wait to take over the leader's data: zoo-4 takes no full part"),
        "{message}"
    );
    fake.member(4).state = State::Looking;
    fake.run(100);
    assert!(consistent(&fake), "{}", fake.picture());
}

/// Fault: the follower was dealt with first, and copied the wrong data that the leader held, again and again.
#[test]
fn no_member_copies_from_a_leader_that_differs_itself() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.member(1).store.data = 1;
    fake.member(2).store.data = 2;
    fake.run(200);
    assert!(
        fake.admin_actions()[0].starts_with("hand over from zoo-1 to zoo-"),
        "{:?}",
        fake.admin_actions()
    );
    assert_eq!(fake.admin_actions().iter().filter(|action| action.starts_with("resync zoo-")).count(), 2);
    assert!(consistent(&fake) && fake.done(), "{}", fake.picture());
}

/// Fault: a wrong member copied a leader whose data no majority had confirmed.
#[test]
fn a_fenced_member_copies_the_leader_only_after_a_majority_has_confirmed_its_data() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.zxid += 10_000;
    fake.member(3).store.data = 1;
    fake.run_until(|fake| fake.admin_actions() == ["fence zoo-3"]);
    // Member 2 now shares no digest with the leader.
    fake.member(2).lag = 400;
    let planned = fake.run(10);
    assert_eq!(fake.admin_actions(), ["fence zoo-3"]);
    assert!(
        planned.summary.contains("no majority was seen to hold the leader's data"),
        "{}",
        planned.summary
    );
    fake.run_until(|fake| consistent(fake) && fake.done());
}

#[test]
fn two_that_differ_are_dealt_with_one_after_the_other() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.member(2).store.data = 1;
    fake.member(3).store.data = 2;
    fake.run(200);
    assert!(consistent(&fake) && fake.done(), "{}", fake.picture());
    let (first, second) = (
        fake.admin_actions().iter().position(|action| *action == "make zoo-2 a voter"),
        fake.admin_actions().iter().position(|action| *action == "fence zoo-3"),
    );
    assert!(first < second, "{:?}", fake.admin_actions());
}

#[test]
fn without_a_majority_no_member_gives_anything_up_and_a_person_is_told_what_to_do() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).store.data = 1;
    fake.member(3).store.data = 2;
    let planned = fake.run(60);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    let (status, reason, message) = told(&planned, ConditionType::MembersConsistent);
    assert_eq!((status, reason), ("False", "NoMajority"));
    assert!(
        message.contains("a person must decide whose data is right") && message.contains(RESYNC),
        "{message}"
    );
}

#[test]
fn a_manual_policy_waits_for_the_annotation_and_gives_the_command() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.member(3).store.data = 1;
    let planned = fake.run(60);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    let (_, _, message) = told(&planned, ConditionType::MembersConsistent);
    assert!(message.contains("`kubectl zk resync zoo zoo-3`"), "{message}");
    fake.annotate(RESYNC, "3@2027-01-15T09:00:00Z");
    fake.run(60);
    assert!(consistent(&fake), "{}", fake.picture());
}

#[test]
fn a_request_is_met_once_whatever_the_operator_forgets() {
    for voters in [3, 5] {
        let mut fake = Fake::settled(ensemble(voters, 0));
        fake.annotate(RESYNC, "2@2027-01-15T09:00:00Z");
        fake.run(5);
        fake.history = Default::default();
        let planned = fake.run(100);
        let resyncs = fake.admin_actions().iter().filter(|action| **action == "resync zoo-2").count();
        assert_eq!(resyncs, 1, "{:?}", fake.admin_actions());
        assert_eq!(planned.status.requests[0].state, RequestState::Done);
        assert!(fake.done(), "{}", fake.picture());
        fake.annotate(RESYNC, "2@2027-01-15T10:00:00Z");
        fake.run(100);
        assert_eq!(fake.admin_actions().iter().filter(|action| **action == "resync zoo-2").count(), 2);
    }
}

/// Asks for a resync of member 2. The operator misses the time after each of its first reconciles in turn, or dies between the
/// steps of that reconcile and its write of the status.
fn resyncs_once(story: fn() -> Fake, check: fn(&mut Fake)) {
    for (passes, refusals, dies) in
        (0..6).flat_map(|passes| [(passes, 0, false), (passes, 2, false), (passes, 0, true)])
    {
        let mut fake = story();
        fake.refusals = refusals;
        fake.annotate(RESYNC, &format!("2@{}", fake.now));
        for _ in 0..passes {
            fake.pass();
            fake.tick();
        }
        let written = (fake.ensemble.status.clone(), fake.finished.clone());
        fake.pass();
        if dies {
            (fake.ensemble.status, fake.finished) = written;
            fake.history = Default::default();
        }
        (0..15).for_each(|_| fake.tick());
        let planned = fake.run(30);
        let requests = planned.status.requests;
        assert!(requests.iter().all(|row| row.state == RequestState::Done), "{passes}: {requests:?}");
        check(&mut fake);
        fake.member(3).state = State::Looking;
        fake.run(60);
        let resyncs = fake.admin_actions().iter().filter(|action| **action == "resync zoo-2").count();
        assert!(resyncs == 1 && fake.done(), "{passes}: {:?}\n{}", fake.admin_actions(), fake.picture());
    }
}

#[test]
fn a_request_for_a_member_that_serves_is_met_once() {
    resyncs_once(|| Fake::settled(ensemble(3, 0)), |fake| assert_eq!(fake.synced(), 3));
}

/// Fault: the resync ended between two reconciles. The operator then ran it again, which deleted the old data.
#[test]
fn a_request_is_met_once_without_a_leader() {
    let story = || {
        let mut fake = Fake::settled(ensemble(3, 0));
        fake.spec().resync.policy = ResyncPolicy::Manual;
        fake.crash(MemberId(3), 10_000);
        fake.damage_with_record(MemberId(2), 0);
        fake.run(10);
        fake
    };
    resyncs_once(story, |fake| assert_eq!(fake.synced(), 2));
}

/// Fault: the resync waited for the end of the fence, so the member served its wrong data again first.
#[test]
fn a_member_that_a_user_has_fenced_resyncs_on_request_while_another_is_down() {
    let story = || {
        let mut fake = Fake::settled(ensemble(5, 0));
        fake.crash(MemberId(3), 10_000);
        fake.member(2).store.data = 1;
        fake.annotate(FENCE, "[2]");
        fake.run(30);
        assert_eq!(
            fake.admin_actions(),
            ["fence zoo-2"],
            "only a request replaces the data of a fenced member"
        );
        fake
    };
    resyncs_once(story, |fake| {
        assert!(consistent(fake) && fake.member(2).store.has_data() && fake.member(2).store.fenced.is_some());
        fake.annotate(FENCE, "[]");
    });
}

/// Faults: the status named no command until the node counted as lost, and called its member only "stopping".
#[test]
fn the_command_that_ends_an_outage_does_not_wait_for_a_voter_on_a_silent_node() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.damage_with_record(MemberId(2), 0);
    fake.run(10);
    fake.lose_node(MemberId(3));
    let status = fake.run(5).status;
    assert_eq!(fake.next_command().as_deref(), Some("kubectl zk resync zoo zoo-2"));
    assert_eq!(status.members[2].state.to_string(), "node node-3 is lost");
    assert!(format!("{:?}", status.problems).contains("zoo-3 is on node node-3, which does not answer"));
}

#[test]
fn that_command_does_not_wait_for_a_silent_voter_whose_pod_is_still_ready() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.damage_with_record(MemberId(2), 0);
    fake.run(10);
    fake.hang(MemberId(3), 100);
    fake.misreading = Some(|observed| observed.members.values_mut().for_each(|pod| pod.server_ready = true));
    fake.run(2);
    assert_eq!(fake.next_command().as_deref(), Some("kubectl zk resync zoo zoo-2"));
}

/// Faults: the only advice for a fenced member with wrong data was `unfence`. After its resync, its old mismatch raised an alarm.
#[test]
fn the_status_leads_a_fenced_member_with_wrong_data_through_its_resync() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(FENCE, "[2]");
    fake.run(10);
    fake.outvote(MemberId(2));
    let status = fake.run(30).status;
    assert_eq!(fake.next_command().as_deref(), Some("kubectl zk resync zoo zoo-2"));
    assert!(format!("{:?}", status.problems).contains("waits for you, because it is fenced"));
    fake.member(2).mismatches = 1;
    fake.obey("kubectl zk resync zoo zoo-2");
    for _ in 0..30 {
        let planned = fake.pass();
        assert_ne!(told(&planned, ConditionType::MembersConsistent).1, "MismatchSeen");
        let is_open = planned.status.requests[1].state != RequestState::Done;
        assert!(!is_open || fake.next_command().is_none(), "{:?}", fake.next_command());
        fake.tick();
    }
    fake.member(2).mismatches = 1;
    assert_ne!(told(&fake.run(2), ConditionType::MembersConsistent).0, "False");
    assert_eq!(fake.next_command().as_deref(), Some("kubectl zk unfence zoo"));
}

/// Fault: the operator warned of the old mismatch until the member had agreed with the others at a later write.
#[test]
fn a_mismatch_from_before_a_resync_raises_no_alarm() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.outvote(MemberId(2));
    fake.run(60);
    fake.member(2).mismatches = 1;
    assert_eq!(told(&fake.pass(), ConditionType::MembersConsistent).0, "True");
}

#[test]
fn requests_that_cannot_be_met_say_why() {
    for (request, says) in [("soon", "is not ID@TIME"), ("9@2027-01-15T09:00:00Z", "there is no member 9")] {
        let mut fake = Fake::settled(ensemble(3, 0));
        fake.annotate(RESYNC, request);
        let planned = fake.run(10);
        let found = &planned.status.requests[0];
        assert_eq!((found.state, found.message.contains(says)), (RequestState::Refused, true), "{found:?}");
    }
    let mut fake = Fake::settled(ensemble(1, 0));
    fake.annotate(RESYNC, "1@2027-01-15T09:00:00Z");
    let planned = fake.run(10);
    assert!(planned.status.requests[0].message.contains("the only voter"), "{:?}", planned.status.requests);
}

/// Fault: a request that had to wait held up the resync of a member that differed.
#[test]
fn a_request_that_waits_holds_up_no_other_resync() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(RESYNC, &format!("9@{}", fake.now));
    fake.member(3).store.data = 1;
    fake.run(30);
    assert_eq!(fake.admin_actions(), ["fence zoo-3", "resync zoo-3"]);
}

/// Fault of others: a member whose epoch file was damaged worked on, and did not come back from its next restart.
#[test]
fn epoch_files_are_written_anew_by_a_change_of_leader() {
    for id in [1, 2] {
        let mut fake = Fake::settled(ensemble(3, 0));
        fake.member(id).epoch_files_error = Some("currentEpoch: empty".to_owned());
        let planned = fake.pass();
        let (status, reason, message) = told(&planned, ConditionType::EpochFilesHealthy);
        assert_eq!((status, reason), ("False", "EpochFileUnhealthy"));
        assert!(message.starts_with(&format!("zoo-{id}: currentEpoch: empty")), "{message}");
        let planned = fake.run(60);
        assert_eq!(fake.admin_actions().len(), 1, "{:?}", fake.admin_actions());
        assert!(fake.admin_actions()[0].starts_with("hand over from zoo-1"), "{:?}", fake.admin_actions());
        assert!(planned.status.is_true(ConditionType::EpochFilesHealthy), "{}", fake.picture());
    }
}

#[test]
fn files_that_a_new_epoch_does_not_repair_are_replaced() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).epoch_files_error = Some("currentEpoch: no permission".to_owned());
    fake.member(2).rotten = true;
    fake.run(150);
    assert_eq!(fake.admin_actions()[1..], ["fence zoo-2", "resync zoo-2"]);
    assert!(fake.done(), "{}", fake.picture());
    // A fault of the log counts only if two self-checks report it.
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).faults = vec!["log.100000001: no end".to_owned()];
    let planned = fake.run(60);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    assert_eq!(told(&planned, ConditionType::EpochFilesHealthy).1, "SelfCheckFailed");
    fake.run(120);
    assert_eq!(
        fake.admin_actions(),
        ["fence zoo-2", "resync zoo-2"],
        "a second resync would delete the old data"
    );
}

/// Fault: each of two such members waited for the other.
#[test]
fn one_change_of_leader_repairs_the_epoch_files_of_several_voters() {
    for ids in [&[2, 3][..], &[1, 2], &[1, 2, 3]] {
        let mut fake = Fake::settled(ensemble(3, 0));
        for id in ids {
            fake.member(*id).epoch_files_error = Some("currentEpoch: empty".to_owned());
        }
        fake.run(60);
        assert!(
            fake.admin_actions().len() == 1 && fake.done(),
            "{ids:?}: {:?}\n{}",
            fake.admin_actions(),
            fake.picture()
        );
    }
}

/// Fault: the command acted on the ensemble of that name in the user's current namespace.
#[test]
fn a_command_in_a_message_names_the_namespace() {
    let mut zoo = ensemble(3, 0);
    (zoo.metadata.namespace, zoo.spec.resync.policy) = (Some("prod".to_owned()), ResyncPolicy::Manual);
    let mut fake = Fake::settled(zoo);
    fake.damage(MemberId(2));
    let planned = fake.run(60);
    let (_, _, message) = told(&planned, ConditionType::EpochFilesHealthy);
    assert!(message.contains("`kubectl zk -n prod resync zoo zoo-2`"), "{message}");
}

/// Fault: a member whose log had a gap ended, was started again, and ended again, for ever: a dead process can be told nothing.
#[test]
fn a_member_whose_data_is_of_no_use_gets_the_leaders() {
    for voters in [3, 5] {
        let mut fake = Fake::settled(ensemble(voters, 0));
        fake.damage(MemberId(2));
        let planned = fake.run(6);
        assert_eq!(fake.admin_actions(), Vec::<&str>::new(), "once is not enough");
        let (status, reason, message) = told(&planned, ConditionType::EpochFilesHealthy);
        assert_eq!((status, reason), ("False", "DataUnusable"));
        assert!(message.starts_with("zoo-2: its data cannot be used: history has a gap"), "{message}");
        assert!(
            planned.status.is_true(ConditionType::Degraded)
                && planned.status.rollout.phase == Phase::Complete
        );
        fake.run(60);
        assert_eq!(fake.admin_actions(), ["fence zoo-2", "resync zoo-2"]);
        assert!(fake.done(), "{}", fake.picture());
    }
}

#[test]
fn members_whose_data_is_of_no_use_are_no_reason_to_wait_for_each_other() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.damage(MemberId(2));
    fake.damage(MemberId(3));
    fake.run(100);
    assert_eq!(fake.admin_actions(), ["fence zoo-2", "resync zoo-2", "fence zoo-3", "resync zoo-3"]);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: with a damaged majority, nothing served until a person asked for a recovery.
#[test]
fn one_intact_voter_repairs_all_others() {
    for voters in [3, 5] {
        let mut fake = Fake::settled(ensemble(voters, 0));
        (2..=voters).for_each(|id| fake.damage_with_record(MemberId(id.try_into().expect("an id")), 0));
        fake.run(200);
        assert_eq!(fake.admin_actions().first(), Some(&"resync zoo-2"));
        assert!(fake.done(), "{}", fake.picture());
    }
}

#[test]
fn a_damaged_voter_keeps_its_data_while_no_other_has_its_last_write() {
    for (ahead, first) in [(1, None), (0, Some("resync zoo-3"))] {
        let mut fake = Fake::settled(ensemble(3, 0));
        fake.damage_with_record(MemberId(2), 1);
        fake.damage_with_record(MemberId(3), ahead);
        fake.run(100);
        assert_eq!(fake.admin_actions().first().copied(), first);
        assert_eq!(fake.done(), first.is_some(), "{}", fake.picture());
    }
}

/// Fault: the ensemble stayed down, because the damaged voters had entered an epoch in which nothing was written.
#[test]
fn a_voter_with_the_same_zxid_has_all_that_a_damaged_one_owes() {
    let mut fake = Fake::settled(ensemble(3, 0));
    for id in [2, 3] {
        fake.damage_with_record(MemberId(id), 0);
        fake.member(id).store.promised.as_mut().expect("it has a record").epoch += 1;
    }
    fake.run(100);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: with one member gone for good, another one's damaged data kept it away for good too.
#[test]
fn a_member_without_usable_data_waits_for_no_member_that_is_away() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.crash(MemberId(4), 10_000);
    fake.damage(MemberId(2));
    fake.run(60);
    assert_eq!(fake.admin_actions(), ["fence zoo-2", "resync zoo-2"]);
    assert_eq!(fake.synced(), 4, "{}", fake.picture());
}

#[test]
fn where_no_quorum_has_data_no_member_gives_any_up_until_a_person_asks() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.damage(MemberId(2));
    fake.damage(MemberId(3));
    fake.run(60);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    let expiry = fake.now.checked_add(std::time::Duration::from_secs(3600)).expect("a time");
    fake.annotate(RECOVER, &format!("1@{expiry}"));
    fake.run(60);
    // The first request quarantines the files, and the second gives the vote.
    let begin = "let zoo-2 begin empty beside zoo-1";
    assert_eq!(fake.admin_actions(), [begin, begin]);
    assert!(fake.done(), "zoo-3 repairs itself once there is a leader:\n{}", fake.picture());
}

#[test]
fn a_manual_policy_waits_with_data_of_no_use_too() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.damage(MemberId(2));
    let planned = fake.run(60);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    let (_, _, message) = told(&planned, ConditionType::EpochFilesHealthy);
    assert!(message.contains("`kubectl zk resync zoo zoo-2`"), "{message}");
    fake.annotate(RESYNC, "2@2027-01-15T09:00:00Z");
    fake.run(60);
    assert!(fake.done(), "{}", fake.picture());
}

/// Seed 337: the template of a member that copied data kept it from the leader. The member was to get another template once all
/// others were back, and one of those waited for its turn to copy data.
#[test]
fn two_members_that_need_data_do_not_wait_for_each_other() {
    for proven in [true, false] {
        let mut fake = Fake::settled(ensemble(3, 1));
        let old = Revision::of(&Ensemble::from(&fake.ensemble));
        let mut target = fake.edit(2000, Quality::Good);
        fake.run(200);
        assert!(fake.done(), "{}", fake.picture());
        if !proven {
            target = fake.edit(2001, Quality::Good);
        }
        fake.quality.insert(old.clone(), Quality::Loner);
        let begun = fake.now;
        let copies = fake.member(3);
        (copies.revision, copies.state) = (old, State::Looking);
        copies.store =
            Store { no_history: true, resync: Some((ResyncPhase::Syncing, begun)), ..Store::default() };
        let waits = fake.member(101);
        (waits.revision, waits.store.unusable, waits.state) = (target, true, State::Looking);
        fake.run(600);
        assert!(fake.done(), "{}", fake.picture());
    }
}

/// Fault: a repair took 13 s, and left no trace for an alert.
#[test]
fn an_outvoted_member_is_named_and_repaired_and_the_status_keeps_the_time() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.outvote(MemberId(3));
    let seen = fake.run(6);
    assert_eq!(
        (told(&seen, ConditionType::MembersConsistent).1, seen.status.divergent),
        ("MembersDivergent", 1)
    );
    let later = fake.run(60);
    assert_eq!(fake.admin_actions(), ["fence zoo-3", "resync zoo-3"]);
    assert_eq!(told(&later, ConditionType::MembersConsistent).0, "True");
    let times: Vec<bool> = later.status.members.iter().map(|row| row.diverged_at.is_some()).collect();
    assert_eq!(times, [false, false, true]);
}

/// Fault: the condition named an outvoted member, and not the command that repairs it.
#[test]
fn a_manual_policy_gives_the_command_for_an_outvoted_member() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.outvote(MemberId(3));
    let planned = fake.run(20);
    let (_, _, message) = told(&planned, ConditionType::MembersConsistent);
    assert!(message.contains("resync zoo zoo-3") && fake.admin_actions().is_empty(), "{message}");
}

#[test]
fn members_suspected_of_divergence_wait_until_a_user_names_the_one_that_leads() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(LEAD, &format!("2@{}", fake.now));
    fake.tick();
    for id in 1..=3 {
        fake.member(id).store.in_doubt = true;
        fake.hang(MemberId(id), 0);
    }
    let planned = fake.run(20);
    let (_, reason, message) = told(&planned, ConditionType::MembersConsistent);
    assert!(reason == "DataInDoubt" && message.contains("confirm their data"), "{reason}: {message}");
    assert_eq!(fake.admin_actions(), [""; 0], "a request from before the outage chooses no data");
    // Fault: this made the operator refuse the only command that ends the outage.
    fake.member(2).node_problem = Some("is cordoned");
    fake.annotate(LEAD, &format!("2@{}", fake.now));
    fake.run(5);
    assert_eq!(fake.admin_actions(), ["trust zoo-2"]);
}

/// Fault: all volumes went back to older copies, and the status said `Ready`.
#[test]
fn a_quorum_that_went_back_degrades_the_ensemble_until_the_user_acknowledges_it() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let committed = fake.run(1).status.zxid.expect("a leader");
    let mut lie = |ids: &[u64], lie| {
        ids.iter().for_each(|id| fake.member(*id).lie = lie);
        fake.run(1).status
    };
    lie(
        &[1, 2, 3],
        Some(|server_status| (server_status.synced, server_status.role) = (false, zk_plan::Role::Looking)),
    );
    let older: Option<fn(&mut zk_plan::ServerStatus)> = Some(|server_status| {
        (server_status.zxid_logged, server_status.zxid_committed) = (zk_plan::Zxid(1), zk_plan::Zxid(1))
    });
    assert_eq!(lie(&[1], older).lost_writes, None, "one member is no quorum");
    assert!(lie(&[2], older).lost_writes.is_some_and(|lost| lost.committed == committed));
    lie(&[1, 2, 3], None);
    let planned = fake.run(3);
    let (status, reason, message) = told(&planned, ConditionType::Degraded);
    assert_eq!((status, reason), ("True", "WritesLost"));
    assert!(message.contains(&format!("had committed {committed}")), "{message}");
    assert_eq!(fake.next_command().as_deref(), Some("kubectl zk acknowledge zoo"));
    let events = zk_plan::status::events::AnnouncedEvents::default().news(&planned.status, fake.now);
    assert!(events.iter().any(|event| event.warning && event.reason == "WritesLost"), "{events:?}");
    fake.annotate(zk_crd::ACKNOWLEDGE, "0x1");
    assert!(fake.run(1).status.is_true(ConditionType::Degraded), "another loss");
    fake.annotate(zk_crd::ACKNOWLEDGE, &committed);
    assert!(!fake.run(1).status.is_true(ConditionType::Degraded));
}
