//! Tests requests by annotation: fences, and the recovery from one copy after a majority lost its data.

use zk_crd::{FENCE, RECOVER, RESYNC, RequestState, ResyncPolicy};
use zk_plan::MemberId;

use crate::fake::{Fake, ensemble};
use crate::planned::Plan;
use crate::progress::repair_by_status;

/// The state of the only request.
fn answer(planned: &Plan) -> (RequestState, &str) {
    let [request] = planned.status.requests.as_slice() else { panic!("{:?}", planned.status.requests) };
    (request.state, &request.message)
}

#[test]
fn members_are_fenced_while_the_annotation_lists_them() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(FENCE, "[1]");
    let planned = fake.run(10);
    assert!(
        fake.admin_actions()[0].starts_with("hand over from zoo-1 to zoo-"),
        "{:?}",
        fake.admin_actions()
    );
    assert_eq!(fake.admin_actions()[1..], ["fence zoo-1"]);
    assert_eq!(answer(&planned), (RequestState::Done, ""));
    fake.annotate(FENCE, "[]");
    fake.run(20);
    assert_eq!(fake.admin_actions()[2..], ["unfence zoo-1"]);
    assert!(fake.done(), "{}", fake.picture());
}

#[test]
fn a_fence_that_would_cost_the_quorum_waits_and_says_so() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(FENCE, "[2, 3]");
    let planned = fake.run(30);
    assert_eq!(fake.admin_actions(), ["fence zoo-2"]);
    let (state, message) = answer(&planned);
    assert_eq!(state, RequestState::Waiting);
    assert!(message.contains("zoo-3 must wait to be fenced: without zoo-3 only 1 voters"), "{message}");
    fake.annotate(FENCE, "two");
    let planned = fake.run(3);
    assert_eq!((answer(&planned).0, fake.admin_actions().len()), (RequestState::Refused, 1));
}

/// Fault: the status named no command while a request for a resync waited for the end of a fence.
#[test]
fn a_resync_that_waits_for_a_fence_gets_the_advice_to_end_it() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(FENCE, "[2, 3]");
    fake.run(5);
    fake.annotate(RESYNC, &format!("3@{}", fake.now));
    assert_eq!(repair_by_status(&mut fake), ["kubectl zk unfence zoo"]);
}

/// Fault: the status named no command for a fenced member with wrong data that held up the resync of another.
#[test]
fn a_wrong_member_whose_fence_holds_up_another_resync_has_a_command() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(FENCE, "[2]");
    fake.run(5);
    fake.outvote(MemberId(2));
    fake.annotate(RESYNC, &format!("3@{}", fake.now));
    assert_eq!(repair_by_status(&mut fake), ["kubectl zk unfence zoo"]);
}

/// Fault: the status named a resync for a member that was about to be fenced, and the next command replaced that request.
#[test]
fn the_status_names_no_resync_for_a_member_that_waits_for_its_fence() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.annotate(FENCE, "[2, 3]");
    fake.member(3).faults = vec!["log.100000001: no end".to_owned()];
    for command in ["kubectl zk unfence zoo", "kubectl zk resync zoo zoo-3"] {
        fake.run(20);
        assert_eq!(fake.next_command().as_deref(), Some(command));
        fake.obey(command);
    }
    fake.run_until(|fake| fake.done() && fake.members[&MemberId(3)].faults.is_empty());
}

/// Three members, two of which have lost their volumes.
fn lost_majority() -> Fake {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(1).store.data = 7;
    [2, 3].into_iter().for_each(|id| fake.wipe(MemberId(id)));
    fake
}

fn recover(fake: &mut Fake, survivor: u64, hours: u64) {
    let expiry = fake.now.checked_add(std::time::Duration::from_secs(hours * 3600)).expect("a time");
    fake.annotate(RECOVER, &format!("{survivor}@{expiry}"));
}

#[test]
fn a_lost_majority_is_given_back_from_the_copy_that_a_person_named() {
    let mut fake = lost_majority();
    fake.run(100);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new(), "there was no request");
    recover(&mut fake, 1, 1);
    let planned = fake.run(60);
    assert_eq!(
        fake.admin_actions().len(),
        1,
        "one empty member and the copy are a quorum: {:?}",
        fake.admin_actions()
    );
    assert!(fake.admin_actions()[0].ends_with("begin empty beside zoo-1"), "{:?}", fake.admin_actions());
    assert_eq!(answer(&planned).0, RequestState::Done);
    assert!(fake.done() && fake.members.values().all(|member| member.store.data == 7), "{}", fake.picture());
}

/// Fault: a request that was done gave up writes again at the next loss, without a user.
#[test]
fn a_recovery_happens_once() {
    let mut fake = lost_majority();
    recover(&mut fake, 1, 1);
    fake.run(160);
    assert!(fake.done(), "{}", fake.picture());
    let before = fake.admin_actions().len();
    [2, 3].into_iter().for_each(|id| fake.wipe(MemberId(id)));
    let planned = fake.run(160);
    assert_eq!(
        (fake.admin_actions().len(), answer(&planned).0),
        (before, RequestState::Done),
        "{:?}",
        fake.admin_actions()
    );
}

/// Fault: a member that refused to begin empty counted as one that had begun, and the recovery waited for ever.
#[test]
fn a_recovery_goes_on_after_a_member_has_refused_its_step() {
    let mut fake = lost_majority();
    fake.run(100);
    fake.refusals = 2;
    recover(&mut fake, 1, 1);
    fake.run(60);
    assert_eq!(fake.admin_actions(), ["let zoo-2 begin empty beside zoo-1"]);
    assert!(fake.done(), "{}", fake.picture());
}

#[test]
fn what_would_lose_data_or_was_forgotten_is_refused_in_words() {
    for (survivor, hours, says) in [
        (1, 0, "it expired at"),
        (1, 48, "name a time within 24 hours"),
        (2, 1, "zoo-2 has no data either"),
        (9, 1, "member 9 is no voter"),
    ] {
        let mut fake = lost_majority();
        fake.run(60);
        recover(&mut fake, survivor, hours);
        let planned = fake.run(10);
        assert!(answer(&planned).1.contains(says), "{survivor}@{hours}: {:?}", answer(&planned));
        assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    }
}

/// Fault of others: the copy that was named was the shorter one of two, and the longer one copied it.
#[test]
fn the_longest_copy_has_to_be_the_one_that_is_named() {
    let mut fake = Fake::settled(ensemble(5, 0));
    [3, 4, 5].into_iter().for_each(|id| fake.wipe(MemberId(id)));
    fake.run(60);
    for id in [2, 1] {
        fake.member(2).lag = 1000;
        recover(&mut fake, id, 1);
        let planned = fake.run(1);
        let refused = answer(&planned).1.contains("zoo-1 has newer data than zoo-2");
        assert_eq!(refused, id == 2, "{:?}", answer(&planned));
    }
    fake.run(150);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: a voter that was fenced for its resync left the ensemble without a leader and without a command. An older server
/// has no vote during its resync, so it needs a recovery.
#[test]
fn a_voter_that_is_fenced_for_its_resync_gets_its_vote_back() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(3).store.data = 1;
    fake.run_until(|fake| fake.admin_actions() == ["fence zoo-3"]);
    fake.wipe(MemberId(2));
    assert_eq!(repair_by_status(&mut fake), [""; 0]);
}

/// Fault: while the operator was down, a damaged member stayed out until a user acted.
#[test]
fn members_may_repair_themselves_unless_the_policy_is_manual_or_the_ensemble_is_paused() {
    let holds: [fn(&mut Fake); 2] = [
        |fake| fake.spec().resync.policy = ResyncPolicy::Manual,
        |fake| fake.annotate(zk_crd::PAUSE, "true"),
    ];
    for hold in holds {
        let mut fake = Fake::settled(ensemble(3, 0));
        assert!(fake.members.values().all(|member| member.store.heals_alone));
        hold(&mut fake);
        fake.pass();
        assert!(fake.members.values().all(|member| !member.store.heals_alone));
    }
}

/// Fault: the fence came in the middle of the resync, which then never ended.
#[test]
fn a_fence_waits_for_a_resync_that_the_member_has_begun_itself() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.damage(MemberId(2));
    while !fake.member(2).store.no_history {
        fake.tick();
    }

    fake.annotate(FENCE, "[2]");
    fake.run(10);
    let store = &fake.member(2).store;
    assert!(store.fenced.is_some() && store.has_data(), "{store:?}");
}

/// Fault: such a request waited for ever, and kept the leader on its failing node.
#[test]
fn a_request_for_a_member_that_does_not_exist_is_refused_and_pins_no_leader() {
    for (annotation, remedy) in [(RESYNC, "resync zoo --cancel`"), (FENCE, "unfence zoo 4`")] {
        let mut fake = Fake::settled(ensemble(3, 0));
        let value = if annotation == FENCE { "[4]".to_owned() } else { format!("4@{}", fake.now) };
        fake.annotate(annotation, &value);
        let leader = fake.leader.expect("a leader");
        fake.member(leader.0).node_problem = Some("is cordoned");

        let planned = fake.run(30);

        let (state, message) = answer(&planned);
        assert_eq!(state, RequestState::Refused);
        assert!(message.starts_with("there is no member 4") && message.ends_with(remedy), "{message}");
        assert_ne!(fake.leader, Some(leader));
    }
}
