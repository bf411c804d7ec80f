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
    let joined = view.seats.iter().filter(|seat| seat.standing == Standing::Joined);
    let unready: Vec<(u64, &str)> = joined.filter_map(|seat| Some((seat.id.0, seat.unready()?))).collect();
    let ids: Vec<u64> = unready.iter().map(|(id, _)| *id).collect();
    let (_, why) = unready.first()?;
    Some(format!(
        "members {ids:?} take part, and Kubernetes sends them no clients: {why}; if this stays, read the events of their pods, and \
         check spec.podTemplate"
    ))
}

/// The members that the operator cannot reach, and what to check.
pub(super) fn unreachable(view: &View<'_>) -> Option<String> {
    let ids: Vec<u64> = view.unreachable().map(|seat| seat.id.0).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "members {ids:?} do not answer the operator, and may still serve clients: check their nodes, and that network \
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
            let ids: Vec<u64> = ids.iter().map(|id| id.0).collect();
            (Some(false), Reason::ManyLeaders, format!("members {ids:?} each say they lead"))
        }
        Leadership::Foreign(id) => (
            Some(false),
            Reason::ForeignLeader,
            format!("member {id} leads other voters than this ensemble's"),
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
    (ConditionType::Available, holds, reason, text)
}

fn without_leader(scene: &Scene<'_>) -> (Option<bool>, Reason, String) {
    let view = scene.view;
    let follows =
        |seat: &&Seat<'_>| seat.facts().is_some_and(|facts| facts.synced && facts.leader_id.is_some());
    let voters = view.seats.iter().filter(follows).chain(view.unreachable()).filter(|seat| seat.voter);
    match (unreachable(view), recovery::advice(scene)) {
        (Some(text), _) if voters.count() >= view.membership.quorum() => {
            (None, Reason::MembersUnreachable, text)
        }
        (_, Some(advice)) => (Some(false), Reason::NoLeader, format!("no member leads, because {advice}")),
        _ if view.seats.iter().all(|seat| seat.facts().is_none()) => {
            (Some(false), Reason::NoFacts, "no member answers".to_owned())
        }
        _ => (Some(false), Reason::NoLeader, "no member that answers leads".to_owned()),
    }
}
