//! Tests with a cluster that refuses pods.

use zk_crd::{ConditionType, LEAD, Phase, Reason};
use zk_plan::status::summary;
use zk_plan::{Ensemble, MemberId, Revision};

use crate::fake::{Fake, Quality, ensemble};

/// Fault: the operator stopped a member for a pod that a limit range refused, and the next lost pod ended the quorum.
#[test]
fn no_member_stops_for_a_refused_pod_and_a_lost_one_gets_the_old_template() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let old = Revision::of(&Ensemble::from(&fake.ensemble));
    let new = fake.edit(2001, Quality::Good);
    fake.forbidden.insert(new);
    let status = fake.run(20).status;
    assert!(fake.log.is_empty() && status.rollout.phase == Phase::Stalled, "{:?}", fake.log);
    let lines = summary::lines(&status, "kubectl", fake.now);
    assert_eq!(
        lines.iter().filter(|(_, line)| line.contains("per Container is 300Mi")).count(),
        1,
        "{lines:?}"
    );
    fake.delete(MemberId(3));
    fake.run(20);
    assert_eq!((fake.synced(), &fake.members[&MemberId(3)].revision), (3, &old));
    fake.forbidden.clear();
    assert!(fake.run(100).status.condition(ConditionType::PodsAdmitted).is_none() && fake.done());
}

#[test]
fn a_member_whose_successor_is_refused_goes_back_and_is_left_alone_for_minutes() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let new = fake.edit(2001, Quality::Good);
    fake.over_quota.insert(new);
    let status = fake.run(100).status;
    assert_eq!((fake.restarted(), fake.synced()), (vec![2], 3));
    assert!(status.has_reason(ConditionType::PodsAdmitted, Reason::PodRefused));
}

#[test]
fn a_lost_member_gets_the_new_template_if_the_cluster_refuses_the_old_one() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.forbidden.insert(Revision::of(&Ensemble::from(&fake.ensemble)));
    fake.delete(MemberId(3));
    assert!(fake.run(10).status.has_reason(ConditionType::Ready, Reason::PodRefused));
    fake.edit(2001, Quality::Good);
    fake.run(100);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: the operator asked for the start in every reconcile, and so never came to a request for another leader.
#[test]
fn a_new_member_whose_pod_is_refused_waits_and_delays_no_request() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.forbidden.insert(Revision::of(&Ensemble::from(&fake.ensemble)));
    fake.spec().replicas = 5;
    for _ in 0..30 {
        let planned = fake.run(1);
        assert!(planned.status.has_reason(ConditionType::PodsAdmitted, Reason::PodRefused));
        assert!(planned.objects.member(MemberId(4)).is_some(), "the cluster keeps trying the pod");
    }
    let next = MemberId(fake.leader.expect("a leader").0 % 3 + 1);
    fake.annotate(LEAD, &format!("{next}@{}", fake.now));
    fake.run(30);
    assert_eq!(fake.leader, Some(next));
    fake.forbidden.clear();
    fake.run(200);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: each wait of scaling kept the leader on its node, for as long as the quota was full.
#[test]
fn the_leader_leaves_a_failing_node_while_a_new_member_is_refused() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.over_quota.insert(Revision::of(&Ensemble::from(&fake.ensemble)));
    fake.spec().replicas = 5;
    fake.run(30);
    let leader = fake.leader.expect("a leader");
    fake.member(leader.0).node_problem = Some("is cordoned");
    fake.run(30);
    assert!(fake.leader.is_some_and(|next| next != leader), "{}", fake.picture());
}

/// Fault: the set held the paused template, so each member that lost its pod came back with it.
#[test]
fn a_refused_new_member_does_not_continue_a_paused_rollout() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let old = Revision::of(&Ensemble::from(&fake.ensemble));
    fake.spec().rollout.paused = true;
    let new = fake.edit(2001, Quality::Good);
    fake.over_quota.extend([old.clone(), new]);
    fake.spec().replicas = 5;
    for _ in 0..30 {
        assert_eq!(fake.run(1).template, old);
    }
    assert!(fake.run(1).status.has_reason(ConditionType::PodsAdmitted, Reason::PodRefused));
}

#[test]
fn a_refused_new_member_keeps_no_lost_member_from_the_new_template() {
    let mut fake = Fake::settled(ensemble(3, 1));
    fake.forbidden.insert(Revision::of(&Ensemble::from(&fake.ensemble)));
    fake.spec().replicas = 5;
    fake.run(30);
    fake.delete(MemberId(101));
    fake.edit(2001, Quality::Good);
    fake.run(400);
    assert!(fake.done(), "{}", fake.picture());
}
