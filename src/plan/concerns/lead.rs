//! Makes a voter the leader, because a user asked for it. The request ends as soon as that voter has led, so it never works
//! against a later handover.
//!
//! If the members have no leader because their data differs, the request also says whose data counts.

use zk_crd::{ConditionExt as _, ConditionType, LEAD, RequestKind, RequestState};

use super::gate;
use super::handover::{Handover, hand_over};
use super::requests::{self, Timed};
use super::scene::Scene;
use super::turn::Turn;
use crate::observation::view::Seat;
use crate::step::Step;

/// What a member waits for, in messages.
const WHAT: &str = "to lead";

pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    let open = requests::timed(scene.ensemble, LEAD, scene.now).and_then(Result::ok);
    let Some(request) = open.filter(|request| progress(scene, request).is_none()) else { return Turn::Idle };
    let id = request.member;
    let wait = |why: &str| scene.wait(id, WHAT, why);
    let Some(leader) = scene.view.leader().map(|leader| leader.my_id) else {
        let facts = scene.view.seat(id).and_then(Seat::facts);
        if facts.is_some_and(|facts| facts.doubt.is_some() && facts.trusted != Some(true)) {
            if !is_made_in_outage(scene, &request) {
                return wait(
                    "its data is in doubt, and the request is older than the outage: to let its data count, ask again",
                );
            }
            return Step::Trust { member: id, reason: "a user asked it to lead".to_owned() }.into();
        }
        return scene.closed(id, WHAT, &gate::Closed::NoLeader);
    };
    if scene.successor(|seat| seat.id == id).is_none() {
        return wait(
            "it must be synced and settled, have room on its disk, and not differ from the majority",
        );
    }
    match hand_over(scene.ensemble, leader, id, "a user asked for it", scene.now) {
        Handover::Ask(step) => step.into(),
        Handover::Asked => Turn::Await(format!("{} hands over to {}", scene.pod(leader), scene.pod(id))),
        Handover::Vain => {
            wait(&format!("{} did not hand over although it was asked several times", scene.pod(leader)))
        }
    }
}

/// A user who asked while the ensemble served did not mean to choose its data.
fn is_made_in_outage(scene: &Scene<'_>, request: &Timed) -> bool {
    let available =
        scene.ensemble.status.as_ref().and_then(|status| status.condition(ConditionType::Available));
    available.is_some_and(|available| {
        available.holds() == Some(false) && available.last_transition_time.0 <= request.time
    })
}

/// The state of a request. None while it is valid and another member leads.
pub(crate) fn progress(scene: &Scene<'_>, request: &Timed) -> Option<(RequestState, String)> {
    if let Some(ended) = scene.ended(RequestKind::Lead, &request.value) {
        return Some(ended);
    }
    let (id, zk, name) = (request.member, scene.ensemble.plugin(), scene.ensemble.name());
    if scene.view.leader().is_some_and(|leader| leader.my_id == id) {
        return Some((RequestState::Done, String::new()));
    }
    let why =
        request.untimely(scene.now).or_else(|| match scene.view.seat(id).filter(|seat| seat.voter) {
            None => Some(format!("there is no voter {id}")),
            // Without a leader, the request chooses data, and the node does not matter for that.
            Some(_) if scene.view.leader().is_none() => None,
            Some(seat) => Some(format!(
                "the node of {} {}, so it would hand over again",
                scene.pod(id),
                seat.node()?.trouble?
            )),
        })?;
    Some((RequestState::Refused, format!("{why}; to remove the request, run `{zk} lead {name} --cancel`")))
}
