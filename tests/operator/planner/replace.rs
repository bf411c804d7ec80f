//! Scenarios about members that get a new volume because their old one is gone with its node.

use std::time::Duration;

use zk_crd::{ConditionType, REPLACE, RequestState};
use zk_plan::{History, MemberId, Volume};

use crate::fake::{Fake, ensemble};
use crate::planned::Plan;
use crate::progress::repair_by_status;

/// Members with volumes on their own nodes.
fn on_local_disks(voters: i32) -> Fake {
    let mut fake = Fake::settled(ensemble(voters, 0));
    let volume = Volume { requested: 10 << 30, capacity: 10 << 30, ..Volume::default() };
    fake.volumes = fake.members.keys().map(|id| (*id, volume.clone())).collect();
    fake
}

fn ask(fake: &mut Fake, id: u64) {
    let request = format!("{id}@{}", fake.now);
    fake.annotate(REPLACE, &request);
}

fn answer(planned: &Plan) -> (RequestState, &str) {
    let [request] = planned.status.requests.as_slice() else { panic!("{:?}", planned.status.requests) };
    (request.state, &request.message)
}

/// Fault: the pod of a member waited for ever for a volume of a deleted node, and no message named the way out.
#[test]
fn a_member_whose_node_was_deleted_gets_a_new_volume_once_a_person_asks() {
    let mut fake = on_local_disks(3);
    fake.strand(MemberId(2));
    let planned = fake.run(400);
    assert_eq!(
        fake.admin_actions(),
        ["start zoo-2 at revision "].map(|action| format!("{action}{}", fake.target))
    );
    let ready = planned.status.condition(ConditionType::Ready).expect("a condition");
    assert_eq!(
        (ready.reason.as_str(), ready.message.as_str()),
        (
            "NodeLost",
            "the volume of zoo-2 needs a node with host=node-2, and the cluster has none: run `kubectl zk replace zoo zoo-2` to give the member a new volume"
        )
    );
    assert_eq!(planned.status.members[1].state.to_string(), "its volume is lost: no node has host=node-2");
    ask(&mut fake, 2);
    let planned = fake.run(2);
    assert_eq!(answer(&planned), (RequestState::UnderWay, "zoo-2 has yet to join with its new volume"));
    let planned = fake.run(50);
    assert_eq!(answer(&planned), (RequestState::Done, ""));
    assert!(fake.done(), "{}", fake.picture());
    // The request stays in the annotation, and was met.
    fake.strand(MemberId(2));
    fake.run(50);
    let replaced = fake.log.iter().filter(|line| line.starts_with("give zoo-2 a new volume")).count();
    assert_eq!(replaced, 1, "{:#?}", fake.log);
}

/// Fault: the status advised `replace`, which waited for a leader for ever.
#[test]
fn the_remedy_for_a_lost_majority_needs_no_leader() {
    for (lost, remedy) in [(&[2, 3][..], "run `kubectl zk recover`"), (&[1, 2, 3], "restore a backup")] {
        let mut fake = on_local_disks(3);
        for id in lost {
            fake.strand(MemberId(*id));
        }
        let told = format!("{:?}", fake.run(100).status.conditions);
        assert!(told.contains(remedy) && !told.contains("kubectl zk replace"), "{told}");
    }
}

#[test]
fn no_request_is_needed_where_the_resource_says_after_what_time() {
    let mut fake = on_local_disks(5);
    fake.spec().replace_lost_members_after = Some("10m".to_owned());
    [2, 3].into_iter().for_each(|id| fake.strand(MemberId(id)));
    fake.run(290);
    assert_eq!(fake.synced(), 3, "it waits for ten minutes: {:#?}", fake.log);
    fake.run(100);
    assert!(fake.done(), "{:#?}", fake.log);
}

#[test]
fn a_volume_is_kept_while_its_data_may_be_needed() {
    let refusal = |voters, id, change: fn(&mut Fake)| {
        let mut fake = on_local_disks(voters);
        change(&mut fake);
        fake.run(60);
        ask(&mut fake, id);
        let planned = fake.run(10);
        assert!(!fake.log.iter().any(|line| line.contains("a new volume")), "{:#?}", fake.log);
        let (state, message) = answer(&planned);
        format!("{state:?}: {message}")
    };
    let lost_two = |fake: &mut Fake| [2, 3].into_iter().for_each(|id| fake.strand(MemberId(id)));
    for (told, says) in [
        (refusal(3, 2, lost_two), "Waiting: zoo-2 must wait for a new volume: no member that answers leads"),
        (
            refusal(1, 1, |fake| fake.strand(MemberId(1))),
            "Refused: zoo-1 is the only voter: no other member has its data",
        ),
        (refusal(3, 2, |_| {}), "to replace only its data, run `kubectl zk resync zoo zoo-2`"),
        (
            refusal(3, 2, |fake| fake.lose_node(MemberId(2))),
            "turn it off and run `kubectl taint node node-2 ",
        ),
        (
            refusal(3, 2, |fake| {
                fake.strand(MemberId(2));
                fake.volumes.clear();
            }),
            "Waiting: zoo-2 has no volume that could be replaced",
        ),
        (refusal(3, 9, |_| {}), "Refused: there is no member 9"),
    ] {
        assert!(told.contains(says), "{told}");
    }
}

/// A time that no volume is younger than would replace volumes again and again.
#[test]
fn a_request_of_the_future_is_refused() {
    let mut fake = on_local_disks(3);
    fake.strand(MemberId(2));
    let later = fake.now.checked_add(Duration::from_secs(3600)).expect("a time");
    fake.annotate(REPLACE, &format!("2@{later}"));
    let planned = fake.run(20);
    let (state, message) = answer(&planned);
    assert_eq!(state, RequestState::Refused);
    assert!(message.contains("is in the future"), "{message}");
    fake.wait(1900);
    assert_eq!(fake.synced(), 2, "it stays refused when its time has come");
}

#[test]
fn a_request_from_a_clock_that_is_slightly_ahead_waits_for_its_time() {
    let mut fake = on_local_disks(3);
    fake.strand(MemberId(2));
    let later = fake.now.checked_add(Duration::from_secs(30)).expect("a time");
    fake.annotate(REPLACE, &format!("2@{later}"));
    assert_eq!(answer(&fake.run(5)).0, RequestState::Waiting);
    assert_eq!(answer(&fake.run(60)).0, RequestState::Done);
}

fn replaced(fake: &Fake) -> bool {
    fake.log.iter().any(|line| line.contains("a new volume"))
}

/// Fault: the request waited unseen, and the operator deleted the volume when the pod next failed to start.
#[test]
fn a_request_for_a_healthy_member_is_refused_for_good() {
    for unreachable in [0, 30] {
        let mut fake = on_local_disks(3);
        fake.member(2).unreachable = unreachable;
        ask(&mut fake, 2);
        fake.run(2);
        fake.crash(MemberId(2), 100);
        fake.history = History::default();
        let planned = fake.run(60);
        assert!(!replaced(&fake), "{:#?}", fake.log);
        let (state, message) = answer(&planned);
        assert!(
            state == RequestState::Refused && message.contains("zoo-2 could use its volume"),
            "{message}"
        );
        ask(&mut fake, 2);
        fake.run(5);
        assert!(replaced(&fake), "a new request counts");
    }
}

/// Fault: a request that had to wait took effect at any later time.
#[test]
fn a_request_expires_after_an_hour_unless_it_was_carried_out() {
    let mut fake = on_local_disks(3);
    fake.lose_node(MemberId(2));
    ask(&mut fake, 2);
    assert_eq!(answer(&fake.wait(1790)).0, RequestState::Waiting);
    fake.run(20);
    fake.strand(MemberId(2));
    let planned = fake.run(30);
    assert!(!replaced(&fake), "{:#?}", fake.log);
    let (state, message) = answer(&planned);
    assert!(state == RequestState::Refused && message.starts_with("it expired "), "{message}");
    ask(&mut fake, 2);
    assert_eq!(answer(&fake.wait(1900)), (RequestState::Done, ""));
}

/// Fault: the time counted from the creation of the pod. So a pod that had waited for another reason lost its volume at
/// the moment when its node was away.
#[test]
fn the_time_of_the_resource_counts_from_the_loss_of_the_volume() {
    let mut fake = on_local_disks(3);
    fake.spec().replace_lost_members_after = Some("10m".to_owned());
    fake.crash(MemberId(2), u32::MAX);
    fake.run(400);
    fake.member(2).store.stranded = true;
    fake.run(290);
    assert!(!replaced(&fake), "{:#?}", fake.log);
    fake.run(20);
    assert!(replaced(&fake));
}

/// Fault: a request for a new volume stayed open when that volume was lost too, so the status named no command.
#[test]
fn a_request_ends_if_the_new_volume_is_lost_too() {
    let mut fake = on_local_disks(3);
    fake.strand(MemberId(2));
    fake.run(10);
    ask(&mut fake, 2);
    assert_eq!(answer(&fake.run(2)).0, RequestState::UnderWay);
    fake.strand(MemberId(2));
    let refusal = "the new volume of zoo-2 is lost too: ask again";
    assert_eq!(answer(&fake.run(5)), (RequestState::Refused, refusal));
    assert_eq!(repair_by_status(&mut fake), ["kubectl zk replace zoo zoo-2"]);
}
