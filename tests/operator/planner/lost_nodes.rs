//! Scenarios about nodes that members may have to leave, and about those that are lost: their pods stay Terminating, and
//! nothing that is safe without them waits.

use std::time::Duration;

use zk_crd::{ConditionType, Phase, RECOVER};
use zk_plan::volumes::lost_pods::{remember, replaced_at};
use zk_plan::{Ensemble, MemberId, Revision};

use crate::fake::{Fake, Quality, ensemble};
use crate::planned::Plan;

fn reason(planned: &Plan, kind: ConditionType) -> (&str, &str) {
    let condition = planned.status.condition(kind).expect("every condition is computed");
    (&condition.reason, &condition.message)
}

/// Fault: the rollout stood still with 4 of 5 members healthy, and nothing named the node.
#[test]
fn a_rollout_goes_on_without_the_member_of_a_lost_node() {
    let mut fake = Fake::settled(ensemble(5, 1));
    fake.edit(2000, Quality::Good);
    fake.run(3);
    fake.lose_node(MemberId(4));
    let planned = fake.run(200);
    assert_eq!(fake.restarted(), [101, 2, 3, 5, 1]);
    let remedy = "zoo-4 was on node node-4, which does not answer: bring the node back, or turn it off and run \
                  `kubectl taint node node-4 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`";
    assert_eq!(reason(&planned, ConditionType::Ready), ("NodeLost", remedy));
    assert_eq!(reason(&planned, ConditionType::Degraded), ("NodeLost", remedy));
    assert_eq!(planned.status.members[3].state.to_string(), "node node-4 is lost");
    // Its pod goes with the node object, and the member comes back elsewhere.
    fake.delete(MemberId(4));
    fake.run(50);
    assert!(fake.done(), "{:#?}", fake.log);
}

/// Fault: one member had a bad template, and another member's node was lost. The operator gave the corrected template to no member.
#[test]
fn a_mended_template_reaches_the_members_that_are_left() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2001, Quality::Crashes);
    fake.run(30);
    assert_eq!(fake.restarted(), [2]);
    fake.lose_node(MemberId(3));
    fake.run(30);
    assert_eq!(fake.synced(), 0);
    fake.edit(2002, Quality::Good);
    fake.run(100);
    assert_eq!(fake.synced(), 2, "{:#?}", fake.log);
}

/// Fault: `progressDeadlineSeconds` held for a member that fails, and for no other reason to wait.
#[test]
fn a_rollout_that_waits_for_a_lost_node_is_stalled_after_its_deadline() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.lose_node(MemberId(3));
    fake.spec().rollout.progress_deadline_seconds = 120;
    fake.edit(2000, Quality::Good);
    let planned = fake.run(40);
    assert_eq!(planned.status.rollout.phase, Phase::Waiting, "{}", planned.summary);
    let planned = fake.run(40);
    assert_eq!(planned.status.rollout.phase, Phase::Stalled, "{}", planned.summary);
    assert!(planned.summary.contains("without zoo-2 only 1 voters are synced"), "{}", planned.summary);
    assert_eq!(fake.restarted(), Vec::<u64>::new());
    fake.delete(MemberId(3));
    fake.run(100);
    assert!(fake.done(), "it goes on by itself: {:#?}", fake.log);
}

/// Fault: recovery was refused for as long as the pods of two lost nodes existed.
#[test]
fn a_lost_majority_is_recovered_while_pods_of_lost_nodes_are_left() {
    let mut fake = Fake::settled(ensemble(5, 0));
    for id in [3, 4, 5] {
        fake.lose_node(MemberId(id));
    }
    fake.wipe(MemberId(2));
    fake.run(60);
    let expiry = fake.now.checked_add(Duration::from_secs(3600)).expect("a time");
    fake.annotate(RECOVER, &format!("1@{expiry}"));
    let planned = fake.run(1);
    let request = &planned.status.requests[0];
    assert!(request.message.contains("kubectl taint node node-3"), "{request:?}");
    // Two nodes are deleted; their members are created on new volumes.
    for id in [3, 4] {
        fake.delete(MemberId(id));
        fake.shelf.remove(&MemberId(id));
    }
    fake.run(60);
    assert_eq!(fake.synced(), 4, "{:#?}", fake.log);
    assert_eq!(fake.members[&MemberId(1)].revision, Revision::of(&Ensemble::from(&fake.ensemble)));
}

/// Fault: the status and `recover` waited for the toleration of 300 s, the grace period, and a minute without a leader.
#[test]
fn a_node_that_does_not_answer_counts_at_once_for_the_status_and_for_requests() {
    for (lost, verb, ticks) in [(&[2][..], "replace", 10), (&[1, 2], "recover", 22)] {
        let mut fake = crate::disk::with_volumes(None);
        (fake.disks.are_local, fake.toleration) = (true, 150);
        lost.iter().for_each(|id| fake.lose_node(MemberId(*id)));
        let problems = fake.pass().status.problems;
        assert!(problems.iter().any(|it| it.message.contains("on node node-2")), "{problems:?}");
        let command = fake.next_command().expect("a command");
        assert!(command.contains(verb), "{command}");
        fake.obey(&command);
        fake.run(ticks);
        assert_eq!(fake.synced(), 3, "{}", fake.picture());
    }
}

/// A kubelet that is short of memory evicts without the time to drain.
#[test]
fn a_leader_leaves_a_failing_node_before_it_has_to() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(1).node_problem = Some("is short of memory");
    fake.member(3).node_problem = Some("is cordoned");
    let planned = fake.run(10);
    assert_eq!(fake.leader, Some(MemberId(2)), "{}", planned.summary);
    assert_eq!(fake.admin_actions(), ["hand over from zoo-1 to zoo-2"]);
    assert_eq!(planned.status.members[0].state.to_string(), "in sync, node node-1 is short of memory");
    // If every node fails, no leader is better off.
    fake.member(2).node_problem = Some("is cordoned");
    fake.run(10);
    assert_eq!(fake.leader, Some(MemberId(2)));
}

/// Fault: a rollout stopped a member whose local volume was on a tainted node. Its new pod stayed Pending.
#[test]
fn a_rollout_waits_for_a_member_that_could_not_start_again() {
    let remedies: [fn(&mut Fake); 2] = [
        |fake| fake.member(2).node_problem = None,
        |fake| fake.annotate(zk_crd::MOVE, &format!("2@{}", fake.now)),
    ];
    for remedy in remedies {
        let mut fake = crate::disk::with_volumes(None);
        fake.disks.are_local = true;
        fake.member(2).node_problem = Some("is being removed");
        fake.annotate(zk_crd::RESTARTED_AT, &fake.now.to_string());
        let summary = fake.run(60).summary.clone();
        assert!(
            summary.contains("zoo-2 must wait: its volume is on a node that takes no new pod"),
            "{summary}"
        );
        assert_eq!(fake.synced(), 3);
        remedy(&mut fake);
        let summary = fake.run(150).summary.clone();
        assert!(fake.done(), "{summary}");
    }
}

/// Fault: a member that had moved got a bad template before it had copied the data.
#[test]
fn no_member_moves_before_a_rollout_whose_template_is_unproven() {
    let mut fake = crate::disk::with_volumes(None);
    fake.disks.are_local = true;
    [2, 3].into_iter().for_each(|id| fake.member(id).node_problem = Some("is cordoned"));
    fake.edit(2000, Quality::Loner);
    fake.annotate(zk_crd::MOVE, &format!("2@{}", fake.now));
    fake.run(60);
    assert_eq!((fake.admin_actions(), fake.synced()), (vec![], 3));
}

/// A fence stays on the volume, so it must never reach one that the member still has.
#[test]
fn only_the_old_pod_of_a_member_with_a_new_pvc_is_to_be_fenced() {
    for is_replaced in [false, true] {
        let mut fake = crate::disk::with_volumes(None);
        (fake.disks.are_local, fake.toleration) = (is_replaced, 150);
        fake.lose_node(MemberId(2));
        fake.run(2);
        let observed = fake.observe();
        let lost = remember(&[], &observed, |_| Some("old"), fake.now);
        assert!(matches!(&lost[..], [pod] if pod.member == 2 && replaced_at(pod, &observed).is_none()));
        assert_eq!(remember(&lost, &observed, |_| Some("old"), fake.now), lost);
        fake.obey(&fake.next_command().expect("a command"));
        fake.run(30);
        let observed = fake.observe();
        assert_eq!(replaced_at(&lost[0], &observed).is_some(), is_replaced);
        assert_eq!(remember(&lost, &observed, |_| Some("new"), fake.now).len(), usize::from(is_replaced));
        assert_eq!(remember(&lost, &observed, |_| Some("new"), fake.now + Duration::from_hours(7 * 24)), []);
    }
}

/// Fault: when Kubernetes found the node lost, an event and the log said that the problem had ended.
#[test]
fn a_node_that_is_found_lost_is_no_good_news() {
    let mut fake = crate::disk::with_volumes(None);
    (fake.toleration, fake.member(2).unreachable) = (150, 1000);
    let before = fake.run(2).status.problems;
    fake.events.clear();
    fake.lose_node(MemberId(2));
    let now = fake.run(2).status.problems;
    assert_eq!(fake.events.iter().map(|event| &event.reason).collect::<Vec<_>>(), ["NodeLost"]);
    assert!(zk_plan::status::events::ended(&before, &now).all(|problem| problem.member.is_none()));
    let of_member = zk_plan::status::events::begun(&before, &now).filter(|(new, _)| new.member.is_some());
    assert_eq!(
        of_member.map(|(_, old)| old.is_some()).collect::<Vec<_>>(),
        [true],
        "it does not begin twice"
    );
}

pub(crate) fn two_pods_are_recorded_as_lost(fake: &mut Fake) {
    crate::progress::two_nodes_are_lost(fake);
    fake.run(2);
    let lost = remember(&[], &fake.observe(), |_| Some("old"), fake.now);
    fake.ensemble.status.as_mut().expect("a status").lost_pods = lost;
}

/// The fake fails the scenario if DNS can lead clients to a quorum of pods that may still run.
#[test]
fn a_recovery_waits_for_dns_only_while_a_quorum_of_old_pods_may_run() {
    for (off, waits) in [(&[][..], true), (&[3], true), (&[1], false), (&[1, 2], false)] {
        let mut fake = crate::disk::with_volumes(None);
        two_pods_are_recorded_as_lost(&mut fake);
        fake.disks.nodes_off = off.iter().map(|id| format!("node-{id}")).collect();
        fake.obey("kubectl zk recover zoo zoo-3");
        let began = fake.now;
        fake.run_until(|fake| fake.leader.is_some());
        assert_eq!(fake.now.duration_since(began).as_secs() > 30, waits, "{off:?}");
    }
}
