//! What follows from the nodes of members: they learn their zones, and the leader leaves a failing node while it can.
//!
//! A kubelet that runs out of memory or disk evicts pods without time to drain. A node is cordoned before it is
//! drained.

use zk_crd::Phase;

use super::handover::leader_first;
use super::scene::Scene;
use super::turn::Turn;
use crate::membership::MemberId;
use crate::observation::view::Seat;
use crate::step::Step;

/// Why members may soon have to leave the node of `id`.
pub(super) fn trouble(scene: &Scene<'_>, id: MemberId) -> Option<&'static str> {
    scene.view.seat(id)?.observed?.node.as_ref()?.trouble
}

/// Asks the leader to hand over to a member on a healthy node, if there is one.
pub(crate) fn leader_leaves(scene: &Scene<'_>) -> Turn {
    if !matches!(scene.rollout.phase, Phase::Complete | Phase::Paused) {
        return Turn::Idle;
    }
    let leader = scene.view.leader().map(|leader| leader.my_id);
    let Some((leader, why)) = leader.and_then(|id| Some((id, trouble(scene, id)?))) else {
        return Turn::Idle;
    };
    let stays = |id| trouble(scene, id).is_none();
    if scene.successor(|seat| stays(seat.id)).is_none() {
        return Turn::Idle;
    }
    leader_first(scene, leader, &format!("on a node that {why}"), stays)
}

/// Tells each member the zone of its node. A member forgets it when its process ends.
pub(crate) fn zones(scene: &Scene<'_>) -> Vec<Step> {
    let step = |seat: &Seat<'_>| {
        let (zone, facts) = (seat.observed?.node.as_ref()?.zone.as_ref()?, seat.facts()?);
        let is_due = facts.zone.as_ref()? != zone && !facts.draining;
        is_due.then(|| Step::Zone { member: seat.id, zone: zone.clone() })
    };
    scene.view.all().filter(|_| !scene.ensemble.reconciliation_paused()).filter_map(step).collect()
}
