//! Tests unproven templates, with which no member has joined yet: only one member gets such a template, whatever happens to
//! the others.

use zk_crd::{ConditionType, Phase};
use zk_plan::{Ensemble, MemberId, ResyncPhase, Revision};

use crate::fake::{Fake, Quality, State, ensemble};

/// An ensemble in which member 2 runs a new template, answers, and never joins.
fn tried(voters: i32) -> (Fake, Revision) {
    let mut fake = Fake::settled(ensemble(voters, 0));
    let before = Revision::of(&Ensemble::from(&fake.ensemble));
    fake.edit(2001, Quality::Loner);
    fake.run(10);
    assert_eq!((fake.restarted(), fake.members[&MemberId(2)].state), (vec![2], State::Looking));
    (fake, before)
}

/// Fault: a member that answered counted as proof of the template, so the next one to crash was given it too, and the
/// quorum that its mere return would have brought back was lost for good.
#[test]
fn a_member_that_crashes_while_another_one_has_yet_to_join_comes_back_as_it_was() {
    // The pause before the platform restarts it: short, and longer than the grace without a leader.
    for pause in [3, 60] {
        let (mut fake, before) = tried(3);
        fake.crash(MemberId(3), pause);
        let planned = fake.run(100);
        assert_eq!(fake.restarted(), [2], "{}", planned.summary);
        assert_eq!(fake.members[&MemberId(3)].revision, before);
        assert_eq!(fake.synced(), 2, "members 1 and 3 serve: {}", planned.summary);
    }
}

/// Fault: as above, with a leader all along and a member that does not repair its data by itself.
#[test]
fn while_a_leader_serves_a_template_is_proven_by_joining_only() {
    let (mut fake, _) = tried(5);
    fake.crash(MemberId(3), 1000);
    fake.member(3).restarts = 9;
    let planned = fake.run(50);
    assert_eq!(fake.restarted(), [2]);
    assert!(planned.summary.contains("zoo-2 has yet to show that it joins"), "{}", planned.summary);
    // Member 2 is what the first attempt left behind: the second one starts there, although 3 is dead.
    fake.edit(2002, Quality::Good);
    fake.pass();
    assert_eq!(fake.restarted(), [2, 2]);
    fake.run(200);
    assert!(fake.done(), "{:#?}", fake.log);
    assert_eq!(fake.restarted()[..3], [2, 2, 3]);
}

/// Fault: a leader and followers that only we cannot reach counted as no leader, with which answering is proof enough.
#[test]
fn a_leader_that_may_be_there_unseen_is_not_taken_for_none() {
    let (mut fake, _) = tried(5);
    fake.crash(MemberId(3), 1000);
    fake.member(3).restarts = 9;
    for id in [1, 4, 5] {
        fake.member(id).unreachable = 1000;
    }
    let planned = fake.run(100);
    assert_eq!(fake.restarted(), [2]);
    assert!(planned.summary.contains("no member that answers leads"), "{}", planned.summary);
}

/// Fault: a stopping member, which comes back at the template, did not count as one that is tried.
#[test]
fn a_member_that_crashes_while_another_one_stops_is_not_tried_too() {
    for voters in [3, 5] {
        let mut fake = Fake::settled(ensemble(voters, 0));
        fake.edit(2001, Quality::Loner);
        fake.pass();
        assert!(matches!(fake.members[&MemberId(2)].state, State::Terminating(_)));
        fake.crash(MemberId(3), 4);
        fake.member(3).restarts = 9;
        fake.run(60);
        assert_eq!(fake.restarted(), [2]);
    }
}

/// Fault: a member was given another template the moment its process ended, before anyone could start it again.
#[test]
fn a_process_that_ended_once_is_left_to_its_keeper_and_one_that_keeps_ending_is_not() {
    for (restarts, expected) in [(0, vec![3]), (1, vec![]), (2, vec![3])] {
        let mut fake = Fake::settled(ensemble(3, 0));
        fake.edit(2000, Quality::Good);
        fake.crash(MemberId(3), 1000);
        fake.member(3).restarts = restarts;
        let planned = fake.pass();
        assert_eq!(fake.restarted(), expected, "after {restarts} restarts: {}", planned.summary);
    }
}

/// Fault: a lost member was created from the template the rollout had stalled over, and the quorum went with it.
#[test]
fn a_member_lost_while_the_rollout_is_stalled_starts_from_the_last_completed_template() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let before = Revision::of(&Ensemble::from(&fake.ensemble));
    fake.edit(2001, Quality::Crashes);
    let planned = fake.run(60);
    assert_eq!(planned.status.rollout.phase, Phase::Stalled);
    assert_eq!(planned.status.rollout.last_completed.as_deref(), Some(before.as_str()));
    fake.delete(MemberId(3));
    let planned = fake.pass();
    assert_eq!(planned.status.rollout.phase, Phase::Stalled, "{}", planned.summary);
    fake.run(60);
    assert_eq!(fake.members[&MemberId(3)].revision, before);
    assert_eq!(fake.synced(), 2);
}

/// Fault: as above, before the rollout was known to have stalled.
#[test]
fn a_member_lost_before_anyone_joined_with_the_template_starts_from_the_last_completed_one() {
    let (mut fake, before) = tried(3);
    fake.delete(MemberId(3));
    fake.run(30);
    assert_eq!(fake.members[&MemberId(3)].revision, before);
    assert_eq!(fake.synced(), 2);
}

#[test]
fn a_member_lost_after_one_joined_with_the_template_starts_from_it() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().rollout.settle_seconds = 60;
    let target = fake.edit(2000, Quality::Good);
    fake.run(15);
    assert_eq!((fake.restarted(), fake.members[&MemberId(2)].state), (vec![2], State::Synced));
    fake.delete(MemberId(3));
    fake.pass();
    assert_eq!(fake.members[&MemberId(3)].revision, target);
}

#[test]
fn before_any_rollout_was_complete_a_lost_member_starts_as_those_that_joined() {
    let mut fake = Fake::new(ensemble(5, 0));
    let before = Revision::of(&Ensemble::from(&fake.ensemble));
    // Only in local mode does an ensemble begin without the answers of all voters.
    fake.local = true;
    fake.run(2);
    fake.local = false;
    fake.member(5).state = State::Booting(1000);
    fake.run(10);
    assert!(fake.synced() >= 3);
    assert_eq!(fake.ensemble.status.as_ref().expect("a status").rollout.last_completed, None);
    fake.edit(2001, Quality::Loner);
    fake.delete(MemberId(4));
    // Nor does it take a leader that answers.
    fake.members.values_mut().for_each(|member| member.unreachable = 10);
    fake.pass();
    assert_eq!(fake.members[&MemberId(4)].revision, before);
}

/// Fault: a sidecar whose image could not be pulled reached all members, because each server joined. No pod was ready, so the
/// Service led nowhere, and the status said Ready.
#[test]
fn a_member_that_joins_and_gets_no_clients_is_the_only_one_with_its_template() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2001, Quality::BadSidecar);
    let planned = fake.run(40);
    assert_eq!(fake.restarted(), [2]);
    let why = "zoo-2 was restarted and is not ready yet: container proxy: ImagePullBackOff";
    assert!(planned.summary.contains(why), "{}", planned.summary);
    assert!(planned.status.is_true(ConditionType::Available), "1 and 3 serve");
    assert!(!planned.status.is_true(ConditionType::Ready));
    assert_eq!(planned.status.ready_replicas, 2);
    // Past the deadline the rollout stalls, and a member that is lost meanwhile comes back as it was.
    let planned = fake.run(400);
    assert_eq!((planned.status.rollout.phase == Phase::Stalled, fake.restarted()), (true, vec![2]));
    assert!(planned.summary.contains("ImagePullBackOff"), "{}", planned.summary);
    fake.delete(MemberId(3));
    fake.run(40);
    assert_eq!(fake.synced(), 3);
    assert!(fake.run(0).status.is_true(ConditionType::Available));
    fake.edit(2002, Quality::Good);
    fake.run(200);
    assert!(fake.done(), "{:#?}", fake.log);
}

/// Fault: one reconcile in which the pod was ready let the rollout go on, so a sidecar that kept failing reached all members.
#[test]
fn a_member_that_is_ready_only_for_moments_does_not_settle() {
    let mut fake = Fake::settled(ensemble(3, 0));
    for _ in 0..5 {
        fake.edit(2001, Quality::BadSidecar);
        fake.run(15);
        fake.edit(2001, Quality::Good);
        fake.run(4);
    }
    assert_eq!(fake.restarted(), [2]);
    fake.run(100);
    assert!(fake.done(), "{}", fake.picture());
}

/// A sidecar may break everywhere at once, long after a rollout.
#[test]
fn a_quorum_that_no_client_reaches_is_not_available() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.quality.insert(Revision::of(&Ensemble::from(&fake.ensemble)), Quality::BadSidecar);
    let planned = fake.pass();
    for kind in [ConditionType::Available, ConditionType::Ready] {
        let condition = planned.status.condition(kind).expect("computed");
        assert_eq!((condition.status.as_str(), condition.reason.as_str()), ("False", "MemberNotReady"));
    }
    fake.edit(2000, Quality::Good);
    fake.run(200);
    assert!(fake.done(), "nothing is lost by restarting them: {:#?}", fake.log);
}

/// Fault: a resource that was created again forgot which templates had worked.
#[test]
fn a_resource_that_is_created_again_knows_the_last_completed_template() {
    let (mut fake, before) = tried(3);
    fake.recreate();
    [1, 3].into_iter().for_each(|id| fake.delete(MemberId(id)));
    fake.run(20);
    assert_eq!([1, 3].map(|id| fake.member(id).revision == before), [true; 2], "{}", fake.picture());
    assert_eq!(fake.synced(), 2);
}

/// Fault: a member without a volume counted as the one to correct first, so the only voter restarted before a dead observer.
#[test]
fn a_dead_observer_tries_a_template_although_a_member_without_a_volume_has_an_unproven_one() {
    let mut fake = Fake::settled(ensemble(1, 2));
    fake.strand(MemberId(101));
    fake.run(2);
    fake.member(101).revision = fake.edit(2001, Quality::Loner);
    fake.crash(MemberId(102), 1000);
    fake.member(102).restarts = 9;
    fake.edit(2002, Quality::Good);
    fake.run(40);
    assert_eq!(fake.restarted(), [102, 1], "{}", fake.picture());
}

/// Fault: two members had begun to resync by themselves with a template that finds no leader. Each waited for the other to get
/// the next one.
#[test]
fn two_stuck_resyncs_get_the_new_template_in_turn() {
    let mut fake = Fake::settled(ensemble(3, 2));
    fake.spec().rollout.progress_deadline_seconds = 30;
    let (broken, begun) = (fake.edit(2001, Quality::Loner), fake.now);
    fake.edit(2002, Quality::Good);
    for id in [101, 102] {
        let member = fake.member(id);
        (member.revision, member.state) = (broken.clone(), State::Looking);
        (member.store.no_history, member.store.resync) = (true, Some((ResyncPhase::Syncing, begun)));
    }
    fake.run_until(Fake::done);
}

/// Fault: the member with a broken template waited for a damaged one, that one for a stuck resync, and the resync for the first.
#[test]
fn a_proven_template_goes_to_a_stuck_resync_first() {
    let mut fake = Fake::settled(ensemble(3, 3));
    fake.spec().rollout.progress_deadline_seconds = 30;
    let (old, begun) = (Revision::of(&Ensemble::from(&fake.ensemble)), fake.now);
    let broken = fake.edit(2001, Quality::Loner);
    let target = fake.edit(2002, Quality::Good);
    fake.quality.insert(old.clone(), Quality::Loner);
    fake.member(2).revision = target.clone();
    fake.joined.insert(target.clone());
    for (id, revision) in [(101, broken), (102, target), (103, old)] {
        (fake.member(id).revision, fake.member(id).state) = (revision, State::Looking);
    }
    fake.member(102).store.unusable = true;
    let copies = &mut fake.member(103).store;
    (copies.no_history, copies.resync) = (true, Some((ResyncPhase::Syncing, begun)));
    fake.run_until(|fake| fake.members[&MemberId(103)].state == State::Synced);
}
