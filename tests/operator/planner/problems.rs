//! Each problem is listed once, whether the planner or an adapter finds it, and the summary has one line for it.

use zk_crd::{ConditionType, PAUSE, Reason, ZkEnsembleStatus};
use zk_plan::status::{AdapterFindings, Refusal, summary};

use crate::fake::{Fake, Quality, ensemble};

fn refused(refusal: Refusal) -> AdapterFindings {
    AdapterFindings { refusal: Some(refusal), ..AdapterFindings::default() }
}

fn reasons(status: &ZkEnsembleStatus) -> Vec<&str> {
    status.problems.iter().map(|problem| problem.reason.as_str()).collect()
}

/// How many lines of the summary have `text`.
fn mentions(fake: &Fake, status: &ZkEnsembleStatus, text: &str) -> usize {
    summary::lines(status, "kubectl", fake.now).iter().filter(|(_, line)| line.contains(text)).count()
}

fn with_refused_template() -> Fake {
    let mut fake = Fake::settled(ensemble(3, 0));
    let new = fake.edit(2001, Quality::Good);
    fake.forbidden.insert(new);
    fake
}

/// Fault: a cause that only a condition had was in no problem, and so in no log.
#[test]
fn a_stalled_rollout_is_one_problem_that_has_what_the_adapter_adds() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2001, Quality::Crashes);
    let status = fake.run(100).status(&refused(Refusal::Other("the budget refuses".to_owned())), None);

    let stalls: Vec<_> =
        status.problems.iter().filter(|problem| problem.because(Reason::RolloutStalled)).collect();
    let progressing = status.condition(ConditionType::Progressing).expect("a condition");
    assert_eq!(stalls.len(), 1, "{:?}", status.problems);
    assert_eq!(stalls[0].message, progressing.message);
    assert_eq!(mentions(&fake, &status, "; the budget refuses"), 1);
}

#[test]
fn a_rollout_that_stalls_on_a_refused_pod_is_no_second_problem() {
    let status = with_refused_template().run(20).status;
    assert!(status.has_reason(ConditionType::Progressing, Reason::RolloutStalled));
    assert_eq!(reasons(&status), ["PodRefused"]);
}

#[test]
fn an_invalid_size_is_one_problem_and_one_line() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().replicas = 4;
    let status = fake.run(2).status;
    assert_eq!(reasons(&status), ["InvalidSize"]);
    assert_eq!(mentions(&fake, &status, "spec.replicas is 4"), 1);
}

#[test]
fn a_problem_of_an_adapter_sets_its_condition_and_keeps_its_start() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let mut starts = Vec::new();
    for _ in 0..2 {
        let before = fake.ensemble.status.clone();
        let taken = Refusal::NameTaken { message: "the name is taken".to_owned(), has_begun: true };
        let status = fake.run(5).status(&refused(taken), before.as_ref());

        assert!(status.is_false(ConditionType::Ready) && status.problems[0].urgent);
        assert_eq!(reasons(&status), ["NameTaken"]);
        starts.push(status.problems[0].since.clone());
        fake.ensemble.status = Some(status);
    }
    assert_eq!(starts[0], starts[1]);
    assert!(fake.pass().status.problems.is_empty(), "it ends when the adapter no longer reports it");
}

#[test]
fn a_status_without_the_link_to_its_problem_only_repeats_a_line() {
    let mut fake = with_refused_template();
    let mut status = fake.run(20).status;
    assert_eq!(mentions(&fake, &status, "per Container"), 1);
    status.rollout.blocked_by = None;
    assert_eq!(mentions(&fake, &status, "per Container"), 2);
}

#[test]
fn a_refusal_has_one_line_whatever_the_rollout_does() {
    let mut rolling = Fake::settled(ensemble(3, 0));
    rolling.edit(2001, Quality::Good);

    for mut fake in [Fake::settled(ensemble(3, 0)), rolling, with_refused_template()] {
        let planned = fake.run(3);
        let over_quota = planned.status(&refused(Refusal::Other("no quota".to_owned())), None);
        assert_eq!(mentions(&fake, &over_quota, "no quota"), 1, "{over_quota:?}");

        // A missing permission stays out of `Progressing`.
        let forbidden =
            planned.status(&refused(Refusal::MissingPermission("no permission".to_owned())), None);
        assert_eq!(mentions(&fake, &forbidden, "Refused: no permission"), 1);
    }
}

#[test]
fn a_pause_that_stops_scaling_has_one_line() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(PAUSE, "true");
    fake.spec().replicas = 5;
    let status = fake.run(2).status;
    assert!(status.has_reason(ConditionType::ScaleAllowed, Reason::PausedByAnnotation));
    assert_eq!(mentions(&fake, &status, "takes no steps"), 1);
}
