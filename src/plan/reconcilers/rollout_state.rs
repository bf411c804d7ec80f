//! The result of the rollout's decision: its phase, the steps that it wants to take, and a message for the user.
//!
//! The rollout decides once in each reconcile, before the sub-reconcilers are asked, because several of them depend on its phase.
//! Its steps are only a proposal. They belong to one of three sub-reconcilers, whose order is in `priority.rs`: the first start
//! of the ensemble, the start of members that are down, or the rolling restart proper. If a sub-reconciler with a higher priority
//! acts, the rollout yields to it.

use zk_crd::{Phase, Reason};

use super::outcome::{ReconcileOutcome, SubReconciler};
use crate::layout::Names;
use crate::membership::MemberId;
use crate::planner_memory::RolloutMemory;
use crate::step::Step;

/// The decision about the rollout.
#[derive(Clone, Debug)]
pub struct Rollout {
    /// Where the rollout stands.
    pub phase: Phase,
    /// The steps to take now.
    pub steps: Vec<Step>,
    /// The reason, for the user.
    pub message: String,
    /// The member that the steps are for, or that the rollout waits for.
    pub current: Option<MemberId>,
    /// The sub-reconciler that the steps belong to, which gives them their priority.
    pub(crate) reconciler: SubReconciler,
    /// Whether only a disk that is nearly full holds up the next restart. `storage.rs` may then restart a member to grow its
    /// disk, although the rollout is not complete.
    pub(crate) waits_for_disk: bool,
    /// The problem that holds up the rollout, if `message` only repeats the message of that problem.
    pub(crate) blocked_by: Option<Reason>,
}

impl Rollout {
    /// A rollout that takes no step.
    pub(crate) fn idle(phase: Phase, current: Option<MemberId>, message: impl Into<String>) -> Self {
        Self {
            phase,
            steps: Vec::new(),
            message: message.into(),
            current,
            reconciler: SubReconciler::Rollout,
            waits_for_disk: false,
            blocked_by: None,
        }
    }

    /// A rollout that waits, usually for a member.
    pub(crate) fn waiting(member: Option<MemberId>, message: impl Into<String>) -> Self {
        Self::idle(Phase::Waiting, member, message)
    }

    /// A rollout that proposes `steps`.
    pub(crate) fn action(phase: Phase, steps: Vec<Step>, names: &Names) -> Self {
        let message = Step::describe_all(&steps, names);
        let current = steps.first().and_then(Step::member);
        Self { steps, ..Self::idle(phase, current, message) }
    }

    /// Gives the steps the priority of `reconciler`.
    pub(crate) fn owned_by(self, reconciler: SubReconciler) -> Self {
        Self { reconciler, ..self }
    }

    /// The steps, if they belong to `reconciler`.
    pub(crate) fn outcome_for(&self, reconciler: SubReconciler) -> ReconcileOutcome {
        if self.reconciler == reconciler && !self.steps.is_empty() {
            ReconcileOutcome::Action(self.steps.clone())
        } else {
            ReconcileOutcome::Idle
        }
    }

    /// Whether the rollout restarts a member right after another step or a stall. The platform may refuse a restart again and
    /// again, so such a step is no progress until the member has the new revision.
    ///
    /// `before` is from the last reconcile. A rollout *stalls* if it makes no progress for `progressDeadlineSeconds`,
    /// and retries must not reset that time.
    pub(crate) fn retries(&self, before: &RolloutMemory) -> bool {
        let restarts = matches!(self.steps.first(), Some(Step::Restart { .. }));
        restarts && matches!(before.phase, Some(Phase::Progressing | Phase::Stalled))
    }

    /// Withdraws the steps if `acting` is another sub-reconciler, and tells the user what comes first.
    pub(crate) fn yield_to(&mut self, acting: SubReconciler, names: &Names) {
        if acting == self.reconciler || self.steps.is_empty() {
            return;
        }

        self.steps.clear();
        self.phase = Phase::Waiting;
        let member = names.list(self.current);
        self.message = format!("{member} waits: the operator first handles {}", acting.subject());
    }
}
