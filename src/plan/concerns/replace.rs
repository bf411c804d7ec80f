//! Gives a member a new volume, because its old one was lost with its node or cannot be used.
//!
//! The member starts on the new volume without data and copies the leader's. That is safe only while a quorum of the
//! other members has all data, and while the old instance cannot come back. Kubernetes ensures the second condition:
//! the API server has no pod of the member that may still run, and a kubelet that comes back ends pods that the API
//! server does not have.
//!
//! A request is about the failure that the user saw. So it expires, and a refusal is final: neither may delete the
//! volume at a later failure.

use zk_crd::{REPLACE, RequestKind, RequestState};
use zk_member_api::Past;

use super::gate;
use super::scene::Scene;
use super::turn::Turn;
use super::{recovery, requests};
use crate::membership::MemberId;
use crate::observation::observed::Process;
use crate::observation::view::{Seat, Standing};
use crate::step::Step;

/// What a member waits for, in messages.
const WHAT: &str = "for a new volume";

/// Gives a new volume to the member that a user named, or to a member whose volume has been lost for long.
pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    let open = requests::timed(scene.ensemble, REPLACE, scene.now).and_then(Result::ok);
    let asked = match open.filter(|request| progress(scene, request).is_none()) {
        // The new volume would be older than the request too, so the operator would replace it again.
        Some(request) if request.time > scene.now => {
            Err(format!("{} must wait {WHAT} until {}", scene.pod(request.member), request.time))
        }
        Some(request) => begin(scene, request.member, "a user asked for it"),
        None => Ok(Turn::Idle),
    };
    // A request that cannot be fulfilled does not block other members.
    match asked {
        Ok(Turn::Act(steps)) => Turn::Act(steps),
        waits => match (overdue(scene), waits) {
            (Turn::Idle, waits) => waits.unwrap_or_else(Turn::Wait),
            (turn, _) => turn,
        },
    }
}

/// Gives a new volume to a member whose volume has been lost for longer than the resource allows, or was given up in a recovery.
fn overdue(scene: &Scene<'_>) -> Turn {
    if let Some(id) = recovery::given_up(scene).first().filter(|_| scene.view.leader().is_some()) {
        return begin(scene, MemberId(*id), "a recovery gave up its volume").unwrap_or_else(Turn::Wait);
    }
    let Some(limit) = scene.ensemble.spec.replace_after_seconds() else { return Turn::Idle };
    let overdue = |seat: &&Seat<'_>| {
        scene.observed.history.volume_lost_seconds(seat.id, scene.now).is_some_and(|lost| lost >= limit)
    };
    scene.view.all().find(overdue).map_or(Turn::Idle, |seat| {
        begin(scene, seat.id, "no node can use its volume").unwrap_or_else(Turn::Wait)
    })
}

/// The state of a request. None while it is valid and the operator has done nothing for it.
pub(crate) fn progress(scene: &Scene<'_>, request: &requests::Timed) -> Option<(RequestState, String)> {
    if let Some(ended) = scene.ended(RequestKind::Replace, &request.value) {
        return Some(ended);
    }
    let id = request.member;
    if scene.observed.volumes.get(&id).is_none_or(|volume| volume.created_at < request.time) {
        let (zk, name) = (scene.ensemble.plugin(), scene.ensemble.name());
        let why = refusal(scene, request)?;
        let text = format!("{why}; to remove the request, run `{zk} replace {name} --cancel`");
        return Some((RequestState::Refused, text));
    }
    if scene.view.all().any(|seat| seat.id == id && seat.lacks_volume()) {
        return Some((
            RequestState::Refused,
            format!("the new volume of {} is lost too: ask again", scene.pod(id)),
        ));
    }
    Some(match scene.view.seat(id).is_some_and(|seat| seat.standing == Standing::Joined) {
        true => (RequestState::Done, String::new()),
        false => (RequestState::UnderWay, format!("{} has yet to join with its new volume", scene.pod(id))),
    })
}

/// Why the operator never carries out the request.
fn refusal(scene: &Scene<'_>, request: &requests::Timed) -> Option<String> {
    let id = request.member;
    if let Some(why) = request.untimely(scene.now) {
        return Some(why);
    }
    let Some(seat) = scene.view.all().find(|seat| seat.id == id) else {
        return Some(format!("there is no member {id}"));
    };
    let runs = seat.observed.is_some_and(|member| member.process == Process::Running);
    let has_read = seat.facts().is_some_and(|facts| facts.past() != Past::Open) && !seat.unusable();
    if has_read || runs && scene.view.counted(id) {
        return Some(format!(
            "{seat} could use its volume after the request: to replace only its data, run `{}`",
            scene.command("resync", id)
        ));
    }
    only_voter(scene, seat)
}

pub(super) fn only_voter(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<String> {
    let alone = seat.voter && scene.view.membership.voters.len() == 1;
    alone.then(|| format!("{seat} is the only voter: no other member has its data"))
}

/// The step that replaces the volume, or the reason why it has to wait.
fn begin(scene: &Scene<'_>, id: MemberId, reason: &str) -> Result<Turn, String> {
    let seat = scene
        .view
        .all()
        .find(|seat| seat.id == id)
        .ok_or_else(|| format!("there is no member {id} {WHAT}"))?;
    let member = seat.observed.ok_or_else(|| format!("{seat} must wait {WHAT}: its pod is being created"))?;
    if !scene.observed.volumes.contains_key(&id) {
        return Err(format!("{seat} has no volume that could be replaced"));
    }
    only_voter(scene, seat).map_or(Ok(()), Err)?;
    match &member.process {
        // Only a request leads here for a node that does not answer, and the user knows that the node is off.
        _ if seat.lacks_volume() => {}
        _ if seat.loss.is_some() => return Err(seat.lost(scene.ensemble).unwrap_or_default()),
        Process::Failed { .. } | Process::Stranded { .. } => {}
        Process::Terminating | Process::Lost { .. } => {
            return Err(format!("{seat} must wait {WHAT}: it is still stopping"));
        }
        Process::Running if seat.facts().is_some() => {
            return Err(format!(
                "{seat} must wait {WHAT}: it runs; to replace only its data, run `{}`",
                scene.command("resync", id)
            ));
        }
        Process::Running => {
            return Err(format!(
                "{seat} must wait {WHAT}: it runs without an answer, and may still take part"
            ));
        }
    }
    let open = gate::spare_idle(scene, id).and_then(|()| gate::right_leader(scene));
    if let Err(closed) = open {
        return Ok(scene.closed(id, WHAT, &closed));
    }
    // A third voter on a shared node is better than none. It can move later.
    let shares = seat.voter && scene.observed.room.is_some_and(|room| room.spare_nodes == 0);
    let shares = if shares { "no node is free, so it will share one with another voter; " } else { "" };
    Ok(Step::Replace { member: id, uid: member.uid.clone(), reason: format!("{shares}{reason}") }.into())
}
