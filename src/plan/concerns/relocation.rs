//! Gives a healthy member a new volume on another node because a user asked for it, in a new storage class, or in place of a deleted claim.
//!
//! The member gives up a good copy of the data. So it passes the gates of both a restart and a resync.

use zk_crd::{MOVE, Phase, RequestKind, RequestState};

use super::handover::leader_first;
use super::kept_history::{blocking_history, kept_history};
use super::nodes::trouble;
use super::replace::only_voter;
use super::requests::{self, Timed};
use super::scene::Scene;
use super::turn::Turn;
use super::{gate, storage};
use crate::membership::MemberId;
use crate::observation::facts::{discard_command, set_aside};
use crate::observation::view::{Seat, Standing};
use crate::step::Step;

/// What a member waits for, in messages.
const WHAT: &str = "to be moved";

pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    let open = requests::timed(scene.ensemble, MOVE, scene.now).and_then(Result::ok);
    let Some(request) = open.filter(|request| progress(scene, request).is_none()) else { return Turn::Idle };
    let id = request.member;
    // The new volume would be older than the request too, so the operator would move the member again.
    if request.time > scene.now {
        return Turn::Wait(format!("{} must wait {WHAT}: it is not {} yet", scene.pod(id), request.time));
    }
    begin(scene, id, Purpose::Node)
}

/// Why a member gets a new volume.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Node,
    Class,
    Rescue,
}

/// Moves the next of `members`. A full disk closes the gate for all other members, so its member comes first.
pub(super) fn in_turn(scene: &Scene<'_>, members: Vec<&Seat<'_>>, purpose: Purpose) -> Turn {
    let order = |seat: &&Seat<'_>| (!seat.is_short_of_disk(), seat.leads(), seat.voter, seat.id);
    members.into_iter().min_by_key(order).map_or(Turn::Idle, |seat| begin(scene, seat.id, purpose))
}

/// The next step of a move, if the ensemble can do without the member and its data.
fn begin(scene: &Scene<'_>, id: MemberId, purpose: Purpose) -> Turn {
    let wait = |why: &str| scene.wait(id, WHAT, why);
    let Some((seat, member)) = scene.view.seat(id).and_then(|seat| Some((seat, seat.observed?))) else {
        return wait("its pod is being created");
    };
    // The rollout waits for a member that is tied to its node. With an unproven template, the empty member might never get its data.
    let goes_first = scene.observed.volume_limits.tied.contains(&id) && scene.view.proven();
    if scene.rollout.phase != Phase::Complete && !goes_first {
        return wait("the rollout comes first");
    }
    if let Some(why) = only_voter(scene, seat) {
        return wait(&why);
    }
    if let Some(class) = scene.observed.volume_limits.missing_classes.first() {
        return wait(&format!(
            "the cluster has no storage class {class}, so correct spec.storage, or create that class"
        ));
    }
    if let Some(command) = discard_first(scene, seat) {
        return wait(&format!(
            "its old data may be the only copy of a write; if you do not need it, run `{command}`"
        ));
    }
    let old_bytes = scene.observed.volumes.get(&id).map_or(0, |volume| volume.capacity);
    let gives_room = seat.is_short_of_disk() && storage::bytes(&scene.ensemble.spec.storage.size) > old_bytes;
    let restart = if gives_room { gate::despite_disks } else { gate::check };
    let open = gate::whole(scene, |_| false, true)
        .and_then(|()| restart(scene.ensemble, scene.view, scene.observed, id, scene.now))
        .and_then(|()| gate::spare_idle(scene, id));
    if let Err(closed) = open {
        return scene.closed(id, WHAT, &closed);
    }
    if purpose == Purpose::Node && seat.voter && scene.observed.room.is_some_and(|room| room.spare_nodes == 0)
    {
        return wait("each node that can run it has a voter, so add a node");
    }
    if storage::outgrows_new_volume(scene, seat) {
        return wait("its data does not fit into a new volume, so raise spec.storage.size");
    }
    if seat.leads() {
        // From a node in trouble, the lead would come straight back.
        return leader_first(scene, id, WHAT, |other| {
            trouble(scene, other).is_none() || trouble(scene, id).is_some()
        });
    }
    let mut reason = match purpose {
        Purpose::Node => "a user asked for it",
        Purpose::Class => "the storage class has changed",
        Purpose::Rescue => "its claim is deleted",
    }
    .to_owned();
    if let Some(history) = kept_history(seat) {
        reason += &format!("; {history} ends with that claim, because a quorum needs volumes that last");
    }
    Step::Move { member: id, uid: member.uid.clone(), reason }.into()
}

/// The command for the first old data of the member that only a person may delete. A request for a move does not cover that.
pub(crate) fn discard_first(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<String> {
    let facts = seat.facts()?;
    let item = if scene.observed.has_deleted_claim(seat.id) {
        blocking_history(scene, seat)?
    } else {
        set_aside(facts).into_iter().find(|item| item.only_copy)?.name
    };
    Some(discard_command(scene.ensemble, &scene.pod(seat.id), facts, &item))
}

/// The state of a request. None while it is valid and the member has its old volume.
pub(crate) fn progress(scene: &Scene<'_>, request: &Timed) -> Option<(RequestState, String)> {
    if let Some(ended) = scene.ended(RequestKind::Move, &request.value) {
        return Some(ended);
    }
    let (id, zk, name) = (request.member, scene.ensemble.plugin(), scene.ensemble.name());
    let refused = |why: String| {
        (RequestState::Refused, format!("{why}; to remove the request, run `{zk} move {name} --cancel`"))
    };
    let Some(seat) = scene.view.seat(id) else { return Some(refused(format!("there is no member {id}"))) };
    let volume = scene.observed.volumes.get(&id);
    if volume.is_none() && seat.standing == Standing::Joined {
        return Some(refused(format!("{seat} has no volume that could be replaced")));
    }
    if volume.is_none_or(|volume| volume.created_at < request.time) {
        return request.untimely(scene.now).or_else(|| only_voter(scene, seat)).map(refused);
    }
    if seat.standing != Standing::Joined {
        return Some((RequestState::UnderWay, format!("{seat} has yet to join with its new volume")));
    }
    Some(match node(seat) {
        Some(node) if Some(&node) == origin(scene, request).as_ref() => refused(format!(
            "{seat} has a new volume, and the scheduler chose node {node} again: cordon it, and ask again"
        )),
        node => {
            (RequestState::Done, node.map(|node| format!("{seat} runs on node {node}")).unwrap_or_default())
        }
    })
}

/// The node that the member has to leave.
pub(crate) fn origin(scene: &Scene<'_>, request: &Timed) -> Option<String> {
    let before = scene.request(RequestKind::Move, &request.value).and_then(|before| before.node.clone());
    let has_old_volume =
        scene.observed.volumes.get(&request.member).is_some_and(|volume| volume.created_at < request.time);
    before.or_else(|| node(scene.view.seat(request.member).filter(|_| has_old_volume)?))
}

fn node(seat: &Seat<'_>) -> Option<String> {
    Some(seat.node()?.name.clone())
}
