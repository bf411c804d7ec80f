//! Gives new claims to members whose claims a user has deleted, one at a time and the leader last.
//!
//! Kubernetes keeps a deleted claim for as long as its pod exists. So the data can be saved until then, and any restart of such a
//! member deletes its copy: see [`super::gate::keeps_data`].

use super::kept_history::{blocking_history, kept_history};
use super::relocation::{self, Purpose};
use super::scene::Scene;
use super::turn::Turn;
use crate::observation::view::Seat;

pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    // Members with a kept history come last. One of them must hold up no other, and its history lasts longer that way.
    let (with_history, others): (Vec<_>, Vec<_>) =
        members(scene).into_iter().partition(|seat| kept_history(seat).is_some());
    let next = if others.is_empty() { with_history } else { others };
    relocation::in_turn(scene, next, Purpose::Rescue)
}

/// The member for which the rescue waits, and its kept history, if no other member can get a new claim meanwhile.
pub(crate) fn blocked_member<'a>(scene: &Scene<'a>) -> Option<(&'a Seat<'a>, String)> {
    let mut first = None;
    for seat in members(scene) {
        let history = blocking_history(scene, seat)?;
        first.get_or_insert((seat, history));
    }
    first
}

/// The members whose data ends with their pods.
pub(crate) fn members<'a>(scene: &Scene<'a>) -> Vec<&'a Seat<'a>> {
    scene.view.seats.iter().filter(|seat| scene.observed.has_deleted_claim(seat.id)).collect()
}

/// Whether the only voter is among them. It needs other voters before it can get a new claim.
pub(crate) fn has_only_voter(scene: &Scene<'_>) -> bool {
    scene.view.membership.voters.len() == 1 && members(scene).iter().any(|seat| seat.voter)
}

/// Whether a user has yet to ask for those.
pub(crate) fn needs_voters(scene: &Scene<'_>) -> bool {
    scene.ensemble.spec.replicas == 1 && has_only_voter(scene)
}

/// A message about them, if there are any.
pub(crate) fn describe(scene: &Scene<'_>) -> Option<String> {
    let members = members(scene);
    let pods = scene.pods(members.iter().map(|seat| seat.id));
    match members.len() {
        0 => None,
        1 => Some(format!("A claim of {pods} is deleted, so its data ends with its pod")),
        _ => Some(format!("Claims of {pods} are deleted, so their data ends with their pods")),
    }
}
