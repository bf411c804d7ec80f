//! Stops all members while `spec.hibernate` is true: once the backup agent has saved the last writes, the observers, then the
//! followers, and then the leader.
//!
//! The platform, such as a StatefulSet, removes the voters from the highest id down. So the leader is asked to hand over to the
//! voter with the lowest id before the others stop. Then no leader stops while other voters still run and would hold an election.
//! If that voter is not ready or the leader does not hand over, they stop anyway.

use super::context::ReconcileContext;
use super::handover::{Handover, hand_over};
use super::outcome::ReconcileOutcome;
use crate::observation::view::{MemberHealth, MemberView};
use crate::template::objects::{AwakeMembers, Component};

/// The outcome of the hibernation. Its only step is a handover, because the platform stops the members: see [`awake`].
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    progress(context).outcome
}

/// The members that may still run.
pub(crate) fn awake(context: &ReconcileContext<'_>) -> AwakeMembers {
    progress(context).awake
}

/// How far the hibernation is.
struct Progress {
    awake: AwakeMembers,
    outcome: ReconcileOutcome,
}

impl Progress {
    fn waits(awake: AwakeMembers, what: &str) -> Self {
        Self { awake, outcome: ReconcileOutcome::InProgress(what.to_owned()) }
    }
}

fn progress(context: &ReconcileContext<'_>) -> Progress {
    // Even with `spec.hibernate`, the members run until the ensemble has had its first start, and has replaced deleted PVCs,
    // whose data would end with the pods. A voter with a new volume also gets up to five minutes to copy the leader's data.
    if !context.observed.hibernates(context.ensemble) {
        return Progress { awake: AwakeMembers::All, outcome: ReconcileOutcome::Idle };
    }

    // `observed` is the pod. A `Lost` member has lost its node or its volume, and its pod may never be seen to stop.
    let running: Vec<&MemberView<'_>> = context
        .view
        .all()
        .filter(|member| member.observed.is_some() && member.health != MemberHealth::Lost)
        .collect();
    if running.is_empty() {
        return Progress { awake: AwakeMembers::None, outcome: ReconcileOutcome::Idle };
    }

    // The controller removes the agent once the backup has the last writes, or after 90 s without that (`status/last_copy.rs`).
    // An agent on a lost node, or one whose pod is overdue to be gone, does not count as running. While the annotation
    // for a pause is set, the controller removes no agent, so this wait lasts.
    if context.observed.agent_runs {
        return Progress::waits(AwakeMembers::All, "the backup agent makes its last copy");
    }
    if running.iter().any(|member| Component::of(member.id) == Component::Observer) {
        return Progress::waits(AwakeMembers::Voters, "the observers stop");
    }

    let first = Component::Voter.first_id(context.ensemble.spec.id_offset());
    if running.iter().all(|member| member.id == first) {
        return Progress::waits(AwakeMembers::None, "the last member stops");
    }

    // `successor` accepts a settled, healthy follower with room on its disk. So it finds none once `first` leads.
    if let Some(leader) = context.view.leader()
        && context.successor(|member| member.id == first).is_some()
    {
        match hand_over(
            context.ensemble,
            leader.my_id,
            first,
            "it stops last for the hibernation",
            context.now,
        ) {
            Handover::Ask(step) => return Progress { awake: AwakeMembers::Voters, outcome: step.into() },
            Handover::Asked => {
                return Progress::waits(AwakeMembers::Voters, "the leader hands over to the first voter");
            }
            Handover::Ineffective => {}
        }
    }
    Progress::waits(AwakeMembers::First, "the followers stop")
}
