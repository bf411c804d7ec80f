//! Asks the leader to hand over before it is restarted, removed or made to replace its data, or before its disk is full.
//!
//! A handover is a step of its own, so
//! that the next step affects a member that no longer leads. An election takes a moment, and a server may not hand over. So the
//! status counts the attempts, and the planner waits between them:
//!
//! | seconds | what [`hand_over`] answers while the same member leads |
//! |---|---|
//! | 0, 10, 20 | [`Handover::Ask`], each followed by 10 s of [`Handover::Asked`] |
//! | from 30 | [`Handover::Ineffective`]: the caller may try something else |
//! | 320, 620, ... | [`Handover::Ask`] again |
//!
//! While the number of voters is even, the later attempts are 30 s apart instead of 300 s.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::HandoverStatus;

use super::context::ReconcileContext;
use super::outcome::ReconcileOutcome;
use crate::membership::MemberId;
use crate::planner_memory::Ensemble;
use crate::step::Step;

/// Seconds that one attempt gets to take effect. That is longer than an election takes.
const ATTEMPT_SECONDS: i64 = 10;
/// How many attempts the planner makes in a row before it tries an alternative, if there is one.
const QUICK_ATTEMPTS: i32 = 3;
/// Seconds between two attempts after that.
const BACKOFF_SECONDS: i64 = 300;
/// The backoff while the number of voters is even. Four voters survive no more failures than three, so a change of the
/// number should not pause there for long.
const BACKOFF_SECONDS_IF_EVEN: i64 = 30;

/// The result of [`hand_over`].
pub(crate) enum Handover {
    /// Ask the leader now.
    Ask(Step),
    /// The leader was asked a moment ago.
    Asked,
    /// The leader was asked several times and still leads.
    Ineffective,
}

/// Asks `leader` to hand over to `successor` because of `reason`, unless it was asked too recently.
pub(crate) fn hand_over(
    ensemble: &Ensemble,
    leader: MemberId,
    successor: MemberId,
    reason: &str,
    now: Timestamp,
) -> Handover {
    if let Some(attempts) = attempts_of(ensemble, leader)
        && let Some(last) = &attempts.last
    {
        let waited = now.duration_since(last.0).as_secs();
        if waited < ATTEMPT_SECONDS {
            return Handover::Asked;
        }
        if attempts.times >= QUICK_ATTEMPTS && waited < backoff_seconds(ensemble) {
            return Handover::Ineffective;
        }
    }

    Handover::Ask(Step::Resign { member: leader, successor, reason: reason.to_owned() })
}

/// The attempts in the last status, if they were addressed to `leader`.
fn attempts_of(ensemble: &Ensemble, leader: MemberId) -> Option<&HandoverStatus> {
    ensemble.memory.handover.as_ref().filter(|attempts| attempts.member == leader.0)
}

fn backoff_seconds(ensemble: &Ensemble) -> i64 {
    let configuration = ensemble.memory.configuration.as_ref();
    let has_even_voters = configuration.is_some_and(|configuration| configuration.voters.len() % 2 == 0);
    if has_even_voters { BACKOFF_SECONDS_IF_EVEN } else { BACKOFF_SECONDS }
}

/// The attempts to record in the status after `steps`.
pub(crate) fn remember(
    ensemble: &Ensemble,
    leader: Option<MemberId>,
    steps: &[Step],
    now: Timestamp,
) -> Option<HandoverStatus> {
    // The count ends when another member leads. It outlasts an election, which the same member may win again.
    let earlier = match leader {
        Some(leader) => attempts_of(ensemble, leader),
        None => ensemble.memory.handover.as_ref(),
    };

    let asked = steps.iter().find_map(|step| match step {
        Step::Resign { member, .. } => Some(member.0),
        _ => None,
    });
    let Some(member) = asked else { return earlier.cloned() };

    let times = match earlier {
        Some(earlier) if earlier.member == member => earlier.times.saturating_add(1),
        _ => 1,
    };
    Some(HandoverStatus { member, times, last: Some(Time(now)) })
}

/// Asks the leader `id` to hand over to the best voter that `fits` accepts, before a step that a leader must not get. `what`
/// names that step, as in "to be fenced". The step stays blocked for as long as `id` leads.
///
/// The best voter is the one with the longest log, among those that are healthy and have free disk space.
pub(crate) fn hand_over_first(
    context: &ReconcileContext<'_>,
    id: MemberId,
    what: &str,
    fits: impl Fn(MemberId) -> bool,
) -> ReconcileOutcome {
    hand_to(context, id, what, context.successor(|member| fits(member.id)))
}

/// [`hand_over_first`] with a successor that the caller has chosen.
pub(crate) fn hand_to(
    context: &ReconcileContext<'_>,
    id: MemberId,
    what: &str,
    successor: Option<MemberId>,
) -> ReconcileOutcome {
    let Some(successor) = successor else {
        return context.wait(id, what, "it leads, and no other voter is ready to take over");
    };

    let reason = format!("it leads and is {what}");
    match hand_over(context.ensemble, id, successor, &reason, context.now) {
        Handover::Ask(step) => step.into(),
        Handover::Asked => ReconcileOutcome::InProgress(format!(
            "{} hands over to {}: it is {what}",
            context.pod(id),
            context.pod(successor)
        )),
        Handover::Ineffective => {
            context.wait(id, what, "it leads, and did not hand over although it was asked several times")
        }
    }
}
