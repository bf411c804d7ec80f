//! The conditions `Available` and `MembersReachable`. A member that does not answer the operator may still serve clients.

use zk_crd::{ConditionType, Reason};

use crate::concerns::recovery;
use crate::concerns::scene::Scene;
use crate::layout::POD_ADMIN_PORT;
use crate::observation::view::{Leadership, Seat, Standing, View};

/// A condition, whether it is true (`None` is Unknown), its reason and its message.
pub(super) type Verdict = (ConditionType, Option<bool>, Reason, String);

/// The members that have joined and get no clients, with the reason of the first.
pub(super) fn unready(view: &View<'_>) -> Option<String> {
    let ids = view.ids(|seat| seat.standing == Standing::Joined && seat.unready().is_some());
    let why = view.seat(*ids.first()?)?.unready()?;
    Some(format!("{} in sync, and not ready for clients yet: {why}", view.names.with(ids, "is", "are")))
}

/// Whether a quorum has just lost its leader, and still holds its clients. The readiness probe has the same grace.
pub(super) fn elects(view: &View<'_>) -> bool {
    const GRACE_MS: u64 = 3000;
    let has_just_left = |seat: &Seat<'_>| {
        let last = seat.facts().and_then(|facts| facts.absences.as_ref()?.last());
        last.is_some_and(|last| last.leader.is_some() && last.ms_ago < GRACE_MS)
    };
    let holds = |seat: &Seat<'_>| has_just_left(seat) || seat.facts().is_some_and(|facts| facts.synced);
    view.ids(|seat| seat.voter && seat.server_ready() && holds(seat)).len() >= view.membership.quorum()
        && view.seats.iter().any(has_just_left)
}

/// The members that the operator cannot reach, and what to check.
pub(super) fn unreachable(view: &View<'_>) -> Option<String> {
    let pods = view.names.list(view.unreachable().map(|seat| seat.id));
    (!pods.is_empty()).then(|| {
        format!(
            "the operator cannot reach {pods}, which may still serve clients: check the nodes, and that network \
             policies let the operator reach port {POD_ADMIN_PORT}"
        )
    })
}

pub(super) fn reachable(view: &View<'_>) -> Verdict {
    let (holds, reason, text) = match unreachable(view) {
        Some(text) => (false, Reason::MembersUnreachable, text),
        None => (true, Reason::AsExpected, String::new()),
    };
    (ConditionType::MembersReachable, Some(holds), reason, text)
}

/// Whether clients are served: a quorum is synced, and the Service has one of its members as an endpoint.
pub(super) fn available(scene: &Scene<'_>) -> Verdict {
    let view = scene.view;
    let (holds, reason, text) = match &view.leadership {
        Leadership::None => without_leader(scene),
        Leadership::Many(ids) => {
            (Some(false), Reason::ManyLeaders, view.names.list(ids) + " each say they lead")
        }
        Leadership::Foreign(id) => (
            Some(false),
            Reason::ForeignLeader,
            view.names.of(*id) + " leads other voters than this ensemble's",
        ),
        Leadership::One(leader) => {
            let (voters, quorum) = (&view.membership.voters, view.membership.quorum());
            // The leader knows its quorum, whichever members the operator reaches.
            let synced = voters.iter().filter(|id| leader.synced && view.counted(**id)).count();
            let text = format!(
                "{synced} of {} voters are synced with the leader; a quorum is {quorum}",
                voters.len()
            );
            let gets_clients = |seat: &Seat<'_>| {
                view.counted(seat.id) && seat.observed.is_some() && seat.unready().is_none()
            };
            match unready(view) {
                _ if synced < quorum => (Some(false), Reason::QuorumLost, text),
                Some(why) if !view.seats.iter().any(gets_clients) => {
                    (Some(false), Reason::MemberNotReady, why)
                }
                _ => (Some(true), Reason::QuorumServing, text),
            }
        }
    };
    if holds != Some(true) && reason != Reason::MemberNotReady && elects(view) {
        return (
            ConditionType::Available,
            Some(true),
            Reason::QuorumServing,
            "the leader changes".to_owned(),
        );
    }
    (ConditionType::Available, holds, reason, text)
}

fn without_leader(scene: &Scene<'_>) -> (Option<bool>, Reason, String) {
    let view = scene.view;
    let follows =
        |seat: &&Seat<'_>| seat.facts().is_some_and(|facts| facts.synced && facts.leader_id.is_some());
    let voters = view.seats.iter().filter(follows).chain(view.unreachable()).filter(|seat| seat.voter);
    match (unreachable(view), recovery::advice(scene)) {
        // Half of an even number can be a quorum, after a removal that no member has reported yet.
        (Some(text), _) if 2 * voters.count() >= view.membership.voters.len() => {
            (None, Reason::MembersUnreachable, text)
        }
        (_, Some(advice)) => (Some(false), Reason::NoLeader, format!("no member leads, because {advice}")),
        _ if view.seats.iter().all(|seat| seat.facts().is_none()) => {
            (Some(false), Reason::NoFacts, "no member answers".to_owned())
        }
        _ => (Some(false), Reason::NoLeader, "no member that answers leads".to_owned()),
    }
}
