//! The priority order of the sub-reconcilers.
//!
//! Several may want to act on an ensemble at once. [`RECONCILER_ORDER`] is their order, and no other place defines one. The first
//! that can act does so, and no other acts in that reconcile.
//!
//! A sub-reconciler that has to wait does not block those after it, except `LeadersNode` (see `pins_leader`). Otherwise a member
//! that never comes back would block the new template that could repair it. So the order does not keep two steps from
//! overlapping. The gates in `gate.rs` do: they let a member that takes part stop only when all earlier steps have ended. Only a
//! hibernation and the first start stop such members without them.
//!
//! Maintenance is outside this order. Whichever sub-reconciler acts, the operator grows volumes (`storage`),
//! takes new PVCs off failed nodes (`selected_node`), tells members their zones (`nodes`), and tells them whether they may repair
//! themselves (`resync::permissions`). These steps stop no member and wait for none, and sub-reconcilers may depend on them.

use super::context::ReconcileContext;
use super::outcome::{ReconcileOutcome, SubReconciler};
use super::{
    deleted_pvcs, fencing, hibernation, lead, nodes, recovery, relocation, repair, replace, resync, scaling,
    storage, storage_class, vote_bound,
};
use crate::step::Step;

/// The function that computes a sub-reconciler's outcome.
type ReconcileFn = fn(&ReconcileContext<'_>) -> ReconcileOutcome;

/// All sub-reconcilers, the most urgent first: those that start or stop the ensemble, those that bring back members and the
/// quorum, those that protect or repair data, and then the planned changes.
const RECONCILER_ORDER: [(SubReconciler, ReconcileFn); 20] = [
    // The first start. The rollout's planner has already decided on it, on `DownMembers` and on `Rollout`.
    (SubReconciler::Bootstrap, |context| context.rollout.outcome_for(SubReconciler::Bootstrap)),
    // A user asked to stop all members.
    (SubReconciler::Hibernation, hibernation::decide),
    // Starts members that are down, which cannot reduce the number that serve.
    (SubReconciler::DownMembers, |context| context.rollout.outcome_for(SubReconciler::DownMembers)),
    // Without a leader, lets a voter with a new volume help to elect one, if that is safe.
    (SubReconciler::VoteBound, vote_bound::decide),
    // A majority has lost its data, and a user has chosen the member whose data counts.
    (SubReconciler::Recovery, recovery::decide),
    // A user asked that a member take no part, or take part again.
    (SubReconciler::Fencing, fencing::decide),
    // Continues a resync that has begun. `Divergence` begins new ones.
    (SubReconciler::Resync, resync::under_way),
    // Moves the lead away from a disk that is nearly full.
    (SubReconciler::FullLeader, storage::full_leader),
    // These three give a member the leader's data, a new volume, or repaired files.
    (SubReconciler::Divergence, resync::decide),
    (SubReconciler::Replacement, replace::decide),
    (SubReconciler::Files, repair::decide),
    // An even number of voters survives no more failures than one voter fewer, so scaling does not stop there.
    (SubReconciler::Scaling, scaling::half_done),
    (SubReconciler::Rollout, |context| context.rollout.outcome_for(SubReconciler::Rollout)),
    // Restarts a member whose file system grows only in a new pod.
    (SubReconciler::Volumes, storage::restart),
    // Replaces deleted PVCs, whose data lasts only as long as their pods.
    (SubReconciler::DeletedClaims, deleted_pvcs::decide),
    (SubReconciler::Scaling, scaling::decide),
    // A user asked for another node for a member, another storage class, or another leader.
    (SubReconciler::Move, relocation::decide),
    (SubReconciler::StorageClass, storage_class::decide),
    (SubReconciler::Lead, lead::decide),
    // Moves the lead away from a failing node, which members may soon have to leave.
    (SubReconciler::LeadersNode, nodes::leader_leaves),
];

/// The result of asking the sub-reconcilers in their order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Decision {
    /// The sub-reconciler that acts, if any.
    pub(crate) reconciler: Option<SubReconciler>,
    /// Its steps.
    pub(crate) steps: Vec<Step>,
    /// The sub-reconcilers that were asked and wait, each with the reason.
    pub(crate) waiting: Vec<(SubReconciler, String)>,
}

/// Asks each sub-reconciler that may run, in order, until one acts. It asks none during a pause or a hold.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> Decision {
    let mut decision = Decision::default();
    if context.ensemble.reconciliation_paused() || context.view.hold().is_some() {
        return decision;
    }

    for (reconciler, reconcile) in RECONCILER_ORDER {
        if !may_run(context, reconciler, &decision) {
            continue;
        }

        match reconcile(context) {
            ReconcileOutcome::Idle => {}
            ReconcileOutcome::Blocked(why) | ReconcileOutcome::InProgress(why) => {
                // Scaling is asked twice. Its reason is kept once.
                if decision.waits(reconciler).is_none() {
                    decision.waiting.push((reconciler, why));
                }
            }
            ReconcileOutcome::Action(steps) => {
                decision.reconciler = Some(reconciler);
                decision.steps = steps;
                break;
            }
        }
    }
    decision
}

/// Whether `reconciler` is asked at all, given the answers of those before it.
fn may_run(context: &ReconcileContext<'_>, reconciler: SubReconciler, so_far: &Decision) -> bool {
    // The first start records `membership`. Until then, the ensemble has no quorum with data, on which all other sub-reconcilers
    // rely. In a migration, the quorum is still that of the old ensemble.
    if context.observed.membership.is_none() {
        return reconciler == SubReconciler::Bootstrap;
    }
    // The others would start the members that the hibernation stops, or wait for them.
    if context.observed.hibernates(context.ensemble) {
        return reconciler == SubReconciler::Hibernation;
    }
    if reconciler == SubReconciler::LeadersNode {
        return !so_far.waiting.iter().any(|(waiting, _)| pins_leader(context, *waiting));
    }
    true
}

/// Whether the leader stays on a failing node while `waiting` waits.
///
/// A sub-reconciler may wait for the present leader to settle. If the leader moved meanwhile, the two would hand over back and
/// forth without end. But a request of a user or a new member may wait for hours, and a failing node cannot.
fn pins_leader(context: &ReconcileContext<'_>, waiting: SubReconciler) -> bool {
    match waiting {
        SubReconciler::Move
        | SubReconciler::StorageClass
        | SubReconciler::DeletedClaims
        | SubReconciler::Replacement
        | SubReconciler::Fencing
        | SubReconciler::Lead => false,
        SubReconciler::Divergence => resync::waits_for_running_member(context),
        // Scaling asks the leader to hand over only when it removes a voter.
        SubReconciler::Scaling => scaling::removes_voter(context),
        _ => true,
    }
}

impl Decision {
    /// The steps, the state of the rollout and the reasons for waiting, as one text.
    pub(crate) fn summary(&self, context: &ReconcileContext<'_>) -> String {
        let mut parts = Vec::new();

        // The rollout's message describes its own steps.
        let is_rollouts_step = matches!(
            self.reconciler,
            Some(SubReconciler::Bootstrap | SubReconciler::DownMembers | SubReconciler::Rollout)
        );
        if !is_rollouts_step {
            parts.extend(self.steps.iter().map(|step| step.describe(&context.view.names)));
        }

        parts.push(context.rollout.message.clone());
        parts.extend(self.waiting.iter().map(|(_, why)| why.clone()));
        parts.join("; ")
    }

    /// Why `reconciler` waits, if it does.
    pub(crate) fn waits(&self, reconciler: SubReconciler) -> Option<&str> {
        self.waiting.iter().find(|(who, _)| *who == reconciler).map(|(_, why)| why.as_str())
    }
}
