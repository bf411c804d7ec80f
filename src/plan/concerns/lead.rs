//! Makes a voter the leader, because a user asked for it. The request ends as soon as that voter has led, so it never works
//! against a later handover.

use zk_crd::{LEAD, RequestKind, RequestState};

use super::gate;
use super::handover::{Handover, hand_over};
use super::requests::{self, Timed};
use super::scene::Scene;
use super::turn::Turn;

/// What a member waits for, in messages.
const WHAT: &str = "to lead";

pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    let open = requests::timed(scene.ensemble, LEAD).and_then(Result::ok);
    let Some(request) = open.filter(|request| progress(scene, request).is_none()) else { return Turn::Idle };
    let id = request.member;
    let wait = |why: &str| Turn::Wait(format!("member {id} must wait {WHAT}: {why}"));
    let Some(leader) = scene.view.leader().map(|leader| leader.my_id) else {
        return Turn::closed(id, WHAT, &gate::Closed::NoLeader);
    };
    if scene.successor(|seat| seat.id == id).is_none() {
        return wait(
            "it must be synced and settled, have room on its disk, and not differ from the majority",
        );
    }
    match hand_over(scene.ensemble, leader, id, "a user asked for it", scene.now) {
        Handover::Ask(step) => step.into(),
        Handover::Asked => Turn::Await(format!("member {leader} hands over to member {id}")),
        Handover::Vain => {
            wait(&format!("member {leader} did not hand over although it was asked several times"))
        }
    }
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
            Some(seat) => Some(format!(
                "the node of member {id} {}, so it would hand over again",
                seat.node()?.trouble?
            )),
        })?;
    Some((RequestState::Refused, format!("{why}; to remove the request, run `{zk} lead {name} --cancel`")))
}
