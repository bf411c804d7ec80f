//! The order in which the operator handles its concerns.
//!
//! Several concerns may want to act on an ensemble at once. [`AGENDA`] is their order, and no other place defines one.
//! The first concern that can act does so, and no other acts in that pass. A concern that has to wait does not block
//! those after it. Otherwise a member that never comes back would block the new template that could repair it. The
//! gates keep apart what must not happen at the same time: every step that stops a live member has to pass them.
//!
//! The operator grows volumes and purges old logs (`storage`) in every pass, whatever the agenda decides, and it tells
//! members their zones (`nodes`). These steps stop no member and wait for none, and other concerns may depend on them.

use super::scene::Scene;
use super::turn::{Concern, Turn};
use super::{
    deleted_claims, fencing, hibernation, lead, nodes, recovery, relocation, repair, replace, resync,
    scaling, storage, storage_class, vote_bound,
};
use crate::step::Step;

/// The function that computes a concern's answer.
type Ask = fn(&Scene<'_>) -> Turn;

/// All concerns, the most urgent first.
const AGENDA: [(Concern, Ask); 20] = [
    (Concern::Bootstrap, |scene| scene.rollout.turn(Concern::Bootstrap)),
    (Concern::Hibernation, hibernation::decide),
    (Concern::LostMembers, |scene| scene.rollout.turn(Concern::LostMembers)),
    (Concern::VoteBound, vote_bound::decide),
    (Concern::Recovery, recovery::decide),
    (Concern::Fencing, fencing::decide),
    (Concern::Resync, resync::under_way),
    (Concern::FullLeader, storage::full_leader),
    (Concern::Divergence, resync::decide),
    (Concern::Replacement, replace::decide),
    (Concern::Files, repair::decide),
    // An even number of voters survives no more failures than one voter fewer, so scaling does not stop there.
    (Concern::Scaling, scaling::half_done),
    (Concern::Rollout, |scene| scene.rollout.turn(Concern::Rollout)),
    (Concern::Volumes, storage::restart),
    (Concern::DeletedClaims, deleted_claims::decide),
    (Concern::Scaling, scaling::decide),
    (Concern::Move, relocation::decide),
    (Concern::StorageClass, storage_class::decide),
    (Concern::Lead, lead::decide),
    (Concern::LeadersNode, nodes::leader_leaves),
];

/// The result of going through the agenda.
#[derive(Clone, Debug, Default)]
pub(crate) struct Decision {
    /// The concern that acts, if any.
    pub(crate) concern: Option<Concern>,
    /// Its steps.
    pub(crate) steps: Vec<Step>,
    /// The concerns that wait, each with the reason.
    pub(crate) waiting: Vec<(Concern, String)>,
}

/// Asks each concern in order, until one acts.
pub(crate) fn decide(scene: &Scene<'_>) -> Decision {
    let mut decision = Decision::default();
    if scene.ensemble.reconciliation_paused() {
        return decision;
    }
    for (concern, ask) in AGENDA {
        // The other concerns rely on a quorum with data. Until a promotion, that is the quorum of the old ensemble.
        if concern != Concern::Bootstrap && scene.observed.membership.is_none() {
            break;
        }
        if concern != Concern::Hibernation && scene.observed.hibernates(scene.ensemble) {
            continue;
        }
        // Another concern may wait for the present leader to settle. If the leader moved meanwhile, the two concerns would hand over
        // back and forth without end. A request of a user or a new member may wait for hours, and a failing node cannot.
        let blocks = |(other, _): &(Concern, String)| match other {
            Concern::Move | Concern::StorageClass | Concern::DeletedClaims | Concern::Lead => false,
            Concern::Scaling => scaling::removes_voter(scene),
            _ => true,
        };
        if concern == Concern::LeadersNode && decision.waiting.iter().any(blocks) {
            continue;
        }
        match ask(scene) {
            Turn::Idle => {}
            // Scaling is asked twice. Its reason is kept once.
            Turn::Wait(why) | Turn::Await(why) if decision.waits(concern).is_none() => {
                decision.waiting.push((concern, why));
            }
            Turn::Wait(_) | Turn::Await(_) => {}
            Turn::Act(steps) => {
                (decision.concern, decision.steps) = (Some(concern), steps);
                break;
            }
        }
    }
    decision
}

impl Decision {
    /// The steps, the state of the rollout and the reasons for waiting, as one text.
    pub(crate) fn summary(&self, scene: &Scene<'_>) -> String {
        let own =
            matches!(self.concern, None | Some(Concern::Bootstrap | Concern::LostMembers | Concern::Rollout));
        let steps = self.steps.iter().filter(|_| !own).map(|step| step.describe(&scene.view.names));
        let waiting = self.waiting.iter().map(|(_, why)| why.clone());
        steps.chain([scene.rollout.message.clone()]).chain(waiting).collect::<Vec<_>>().join("; ")
    }

    /// Why `concern` waits, if it does.
    pub(crate) fn waits(&self, concern: Concern) -> Option<&str> {
        self.waiting.iter().find(|(who, _)| *who == concern).map(|(_, why)| why.as_str())
    }
}
