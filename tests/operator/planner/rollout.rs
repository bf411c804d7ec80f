//! Tests the rolling restart: its order, its gate, and when it stalls and continues.

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;
use k8s_openapi::jiff::SignedDuration;
use zk_crd::{APPROVE, ConditionType, PAUSE, Phase, RESTARTED_AT, ZkEnsemble};
use zk_plan::status::summary::{self, Severity};
use zk_plan::{Ensemble, MemberId, NO_LEADER_GRACE_SECONDS, Revision, Step};

use crate::fake::{Fake, Quality, State, TICK, ensemble};
use crate::planned::{Plan, plan};

fn reason(planned: &Plan, kind: ConditionType) -> String {
    planned.status.condition(kind).expect("every condition is computed").reason.clone()
}

#[test]
fn an_unchanged_ensemble_is_left_alone() {
    let mut fake = Fake::settled(ensemble(3, 1));
    let planned = fake.run(50);
    assert_eq!(fake.log, Vec::<String>::new());
    assert_eq!(planned.status.rollout.phase, Phase::Complete);
    assert!(planned.status.is_true(ConditionType::Ready));
    assert_eq!((planned.status.replicas, planned.status.ready_replicas, planned.status.synced), (3, 4, 3));
    assert_eq!(planned.status.leader.as_deref(), Some("zoo-1"));
}

#[test]
fn a_new_template_reaches_observers_then_followers_and_the_leader_last() {
    let mut fake = Fake::settled(ensemble(5, 2));
    fake.edit(2000, Quality::Good);
    fake.run(200);
    assert!(fake.done());
    let order = fake.restarted();
    assert_eq!(order.len(), 7, "each member is restarted once: {order:?}");
    assert_eq!(order[..2], [101, 102]);
    assert_eq!(order[6], 1, "the leader at the time goes last");
}

/// Fault: the status page showed each member in red while it restarted.
#[test]
fn nothing_is_shown_as_bad_during_a_normal_rollout() {
    let mut fake = Fake::settled(ensemble(3, 1));
    fake.edit(2000, Quality::Good);
    let mut was_away = false;
    for _ in 0..200 {
        fake.tick();
        let status = fake.pass().status;
        was_away |= status.members.iter().any(|member| member.role.is_empty());
        let members = status.members.iter().map(|member| summary::of_member(member, &status, fake.now));
        let lines = summary::lines(&status, "kubectl", fake.now).into_iter().map(|(severity, _)| severity);
        let mut all = members.chain(lines).chain([summary::of(&fake.ensemble, fake.now).0]);
        assert!(all.all(|severity| severity != Severity::Bad), "{status:#?}");
    }
    assert!(was_away && fake.done());
}

#[test]
fn the_most_lagged_follower_goes_first() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.edit(2000, Quality::Good);
    fake.member(4).lag = 50;
    fake.member(3).lag = 30;
    fake.pass();
    assert_eq!(fake.restarted(), [4]);
}

#[test]
fn a_leader_that_changes_in_the_middle_only_changes_who_is_last() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2000, Quality::Good);
    fake.run(3);
    assert_eq!(fake.restarted(), [2]);
    fake.lead(MemberId(3));
    fake.run(100);
    assert_eq!(fake.restarted(), [2, 1, 3]);
}

#[test]
fn the_next_member_waits_until_the_last_one_has_settled() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().rollout.settle_seconds = 60;
    fake.edit(2000, Quality::Good);
    // Drain, boot and join take about ten ticks; the settle time takes thirty more.
    let planned = fake.run(25);
    assert_eq!(fake.restarted(), [2]);
    assert!(planned.summary.contains("it is settling"), "{}", planned.summary);
    fake.run(30);
    assert_eq!(fake.restarted(), [2, 3]);
}

#[test]
fn a_restarted_operator_waits_to_see_a_quorum_twice_before_it_acts() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2000, Quality::Good);
    fake.history = zk_plan::History::default();
    let planned = fake.pass();
    assert!(planned.steps.is_empty(), "{:?}", planned.steps);
    fake.run(8);
    assert_eq!(fake.restarted(), [2]);
}

#[test]
fn a_template_that_crashes_stops_at_the_first_member_and_a_corrected_one_goes_on() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2001, Quality::Crashes);
    let planned = fake.run(100);
    assert_eq!(fake.restarted(), [2], "no second member gets a template that failed");
    assert_eq!(planned.status.rollout.phase, Phase::Stalled);
    assert_eq!(reason(&planned, ConditionType::Progressing), "RolloutStalled");
    assert!(planned.status.is_true(ConditionType::Available), "the others serve on");
    fake.edit(2002, Quality::Good);
    let planned = fake.run(200);
    assert!(fake.done(), "{}", planned.summary);
    assert_eq!(fake.restarted(), [2, 2, 3, 1]);
}

#[test]
fn a_template_that_never_answers_stalls_after_the_deadline_and_going_back_repairs_the_member() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().rollout.progress_deadline_seconds = 120;
    let before = fake.spec().config.clone();
    fake.edit(2001, Quality::Hangs);
    let planned = fake.run(40);
    assert_eq!(planned.status.rollout.phase, Phase::Waiting);
    let planned = fake.run(60);
    assert_eq!(planned.status.rollout.phase, Phase::Stalled);
    fake.spec().config = before;
    fake.run(60);
    assert!(fake.done());
    assert_eq!(fake.restarted(), [2, 2]);
}

/// Fault: each attempt at an eviction that a disruption budget refused counted as progress, so no alert fired.
#[test]
fn a_restart_that_the_platform_refuses_stalls_after_the_deadline_and_is_still_tried() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().rollout.progress_deadline_seconds = 120;
    fake.edit(2000, Quality::Good);
    let mut refused = |seconds: i64| {
        fake.now += SignedDuration::from_secs(seconds);
        let observed = fake.observe();
        let planned = plan(&fake.ensemble, &observed, fake.now);
        fake.ensemble.status = Some(planned.status.clone());
        assert!(matches!(planned.steps[..], [Step::Restart { .. }]), "{}", planned.summary);
        planned.status.rollout.phase.to_string()
    };
    assert_eq!(
        [0, 60, 59, 3, 2].map(&mut refused),
        ["Progressing", "Progressing", "Progressing", "Stalled", "Stalled"]
    );
    fake.run(200);
    assert!(fake.done(), "{:#?}", fake.log);
}

#[test]
fn an_ensemble_bootstrapped_from_a_broken_template_recovers_with_a_corrected_one() {
    for quality in [Quality::Crashes, Quality::Hangs, Quality::Loner] {
        let mut fake = Fake::new(ensemble(3, 1));
        fake.edit(2001, quality);
        let planned = fake.run(30);
        assert!(!planned.status.is_true(ConditionType::Available));
        fake.edit(2002, Quality::Good);
        let planned = fake.run(300);
        assert!(fake.done(), "{quality:?}: {}\n{:#?}", planned.summary, fake.log);
    }
}

#[test]
fn without_a_leader_no_live_member_is_touched_until_the_grace_is_over() {
    let mut fake = Fake::new(ensemble(3, 0));
    // Only in local mode has an ensemble begun before its first election.
    fake.local = true;
    fake.edit(2001, Quality::Loner);
    fake.run(10);
    fake.edit(2002, Quality::Good);
    let ticks = usize::try_from(NO_LEADER_GRACE_SECONDS / TICK).expect("few ticks");
    let planned = fake.run(ticks - 15);
    assert_eq!(fake.restarted(), Vec::<u64>::new());
    assert!(planned.summary.contains("no member that answers leads"), "{}", planned.summary);
    fake.run(10);
    assert_eq!(fake.restarted().len(), 1, "then one goes first: {:?}", fake.log);
}

#[test]
fn members_the_operator_cannot_reach_are_not_taken_for_dead() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2000, Quality::Good);
    for member in fake.members.values_mut() {
        member.unreachable = 1000;
    }
    let planned = fake.run(200);
    assert_eq!(fake.log, Vec::<String>::new(), "blind is not allowed to act");
    assert_eq!(reason(&planned, ConditionType::Available), "MembersUnreachable");
}

#[test]
fn a_follower_is_not_restarted_while_another_one_is_down() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.crash(MemberId(3), 1000);
    // It comes back at the old revision only: as if the platform could not start it.
    fake.member(3).state = State::Booting(1000);
    fake.edit(2000, Quality::Good);
    fake.pass();
    // The silent one is brought to the new template; no other member is touched while it is away.
    assert_eq!(fake.restarted(), [3]);
    let planned = fake.run(2);
    assert_eq!(fake.restarted(), [3]);
    assert!(planned.summary.contains("must wait: zoo-3"), "{}", planned.summary);
}

#[test]
fn a_supervised_rollout_stops_before_the_leader_until_its_revision_is_approved() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().rollout.supervised = true;
    let revision = fake.edit(2000, Quality::Good);
    let planned = fake.run(100);
    assert_eq!(fake.restarted(), [2, 3]);
    assert_eq!(planned.status.rollout.phase, Phase::AwaitingApproval);
    approve(&mut fake, "an older revision");
    fake.run(20);
    assert_eq!(fake.restarted(), [2, 3]);
    approve(&mut fake, revision.as_str());
    fake.run(40);
    assert_eq!(fake.restarted(), [2, 3, 1]);
    assert!(fake.done());
}

fn approve(fake: &mut Fake, revision: &str) {
    fake.annotate(APPROVE, revision);
}

#[test]
fn a_paused_rollout_restarts_no_member_and_starts_who_is_missing_as_it_was() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let before = Revision::of(&Ensemble::from(&fake.ensemble));
    fake.spec().rollout.paused = true;
    fake.edit(2000, Quality::Good);
    fake.delete(MemberId(3));
    let planned = fake.run(40);
    let reason = "it needs to be started, and the rollout is paused";
    assert_eq!(fake.log, [format!("start zoo-3 at revision {before}: {reason}")]);
    assert_eq!(planned.status.rollout.phase, Phase::Paused);
    assert_eq!(fake.synced(), 3);
}

#[test]
fn the_pause_annotation_stops_every_step() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(PAUSE, "true");
    fake.edit(2000, Quality::Good);
    fake.delete(MemberId(3));
    let planned = fake.run(40);
    assert_eq!(fake.log, Vec::<String>::new());
    assert!(planned.status.is_true(ConditionType::ReconciliationPaused));
}

#[test]
fn a_restart_annotation_restarts_every_member_in_turn() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(RESTARTED_AT, "2027-01-01T00:00:00Z");
    fake.run(100);
    assert_eq!(fake.restarted(), [2, 3, 1]);
}

#[test]
fn a_single_member_is_restarted_although_no_member_can_stand_in() {
    let mut fake = Fake::settled(ensemble(1, 0));
    fake.edit(2000, Quality::Good);
    fake.run(40);
    assert_eq!(fake.restarted(), [1]);
    assert!(fake.done());
}

#[test]
fn the_revision_depends_on_what_a_process_is_started_with_and_on_nothing_else() {
    let base = ensemble(3, 0);
    let revision = |change: &dyn Fn(&mut ZkEnsemble)| {
        let mut changed = base.clone();
        change(&mut changed);
        Revision::of(&Ensemble::from(&changed))
    };
    let same = Revision::of(&Ensemble::from(&base));
    assert_eq!(revision(&|e| e.spec.rollout.settle_seconds = 99), same);
    assert_eq!(revision(&|e| e.spec.storage.size = "20Gi".to_owned()), same);
    assert_eq!(revision(&|e| e.spec.replicas = 5), same);
    assert_ne!(revision(&|e| e.spec.image = Some("local:x".to_owned())), same);
    assert_ne!(revision(&|e| e.spec.version = Some("9".to_owned())), same);
    let limited = |e: &mut ZkEnsemble, cpu: &str| {
        let limits = [("cpu".to_owned(), Amount(cpu.to_owned()))].into();
        e.spec.resources = Some(ResourceRequirements { limits: Some(limits), ..Default::default() });
    };
    let one = revision(&|e| limited(e, "1"));
    assert_ne!(one, same);
    assert_eq!(revision(&|e| limited(e, "1000m")), one, "the same amount in another form");
    assert_ne!(
        revision(&|e| e.spec.resources = Some(Default::default())),
        same,
        "the operator's requests are gone"
    );
    assert_ne!(revision(&|e| drop(e.spec.config.insert("tickTime".to_owned(), "900".to_owned()))), same);
    // A key set to its default value is no change.
    assert_eq!(revision(&|e| drop(e.spec.config.insert("tickTime".to_owned(), "2000".to_owned()))), same);
}
