//! Fences members on request. The annotation lists the members that must take no part. A member that is no longer
//! listed takes part again.
//!
//! A user who fences several members does so on purpose, so other fenced members are no reason to refuse. The loss of
//! the quorum is.

use super::handover::leader_first;
use super::scene::Scene;
use super::turn::Turn;
use super::{gate, requests, resync};
use crate::membership::MemberId;
use crate::observation::view::Seat;
use crate::step::Step;

/// The reason of such a fence. Operators find the fence by this text, so it must not change.
const REQUESTED: &str = "asked for by the annotation zkensemble.dev/fence";

/// Removes the fences that are no longer requested, then adds the requested ones.
pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    let asked = match requests::fence(scene.ensemble) {
        Ok(asked) => asked,
        Err(why) => return Turn::Wait(why),
    };
    let fenced = |seat: &Seat<'_>| {
        seat.facts().is_some_and(|facts| facts.fenced && facts.fence_reason.as_deref() == Some(REQUESTED))
    };
    if let Some(seat) = scene.view.all().find(|seat| fenced(seat) && !asked.contains(&seat.id)) {
        let reason = "the annotation no longer lists it".to_owned();
        return Step::Unfence { member: seat.id, reason }.into();
    }
    let mut waits = Turn::Idle;
    for id in asked {
        match fence(scene, id) {
            Turn::Idle => {}
            Turn::Act(steps) => return Turn::Act(steps),
            turn if waits == Turn::Idle => waits = turn,
            Turn::Wait(_) | Turn::Await(_) => {}
        }
    }
    waits
}

fn fence(scene: &Scene<'_>, id: MemberId) -> Turn {
    const WHAT: &str = "to be fenced";
    let Some(seat) = scene.view.all().find(|seat| seat.id == id) else {
        return Turn::Wait(format!("there is no member {id} to be fenced"));
    };
    let Some(facts) = seat.facts() else {
        return scene.wait(id, WHAT, "it does not answer");
    };
    if facts.fenced {
        return Turn::Idle;
    }
    // A fence would leave it without data.
    if resync::runs_on_request(scene, id) {
        return Turn::Await(format!("{} must wait {WHAT}: it takes over the leader's data", scene.pod(id)));
    }
    if seat.voter
        && let Err(closed) = gate::quorum_stands(scene, id, scene.view.membership.quorum())
    {
        return scene.closed(id, WHAT, &closed);
    }
    if seat.leads() {
        return leader_first(scene, id, WHAT, |_| true);
    }
    Step::Fence { member: id, reason: REQUESTED.to_owned() }.into()
}
