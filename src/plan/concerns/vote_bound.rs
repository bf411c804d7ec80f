//! Keeps the vote of a member that gets a new volume, so that the ensemble survives one more failure meanwhile.
//!
//! A member without data has no vote, because it does not know what it has acknowledged. If A and B committed 1/6 while C
//! lagged, an emptied A must not elect C. But the operator can know an upper limit. When the new pod of A exists, all earlier
//! processes of A have ended. If a quorum of the other voters then follows a leader, A has acknowledged nothing beyond the end
//! of that leader's log.
//!
//! The status records that end, because the operator's own node may be the one that fails. If the ensemble then loses its
//! leader, the operator gives the bound to A, which votes for each candidate that has this much.
//!
//! A bound holds for one process. A process that has no data and has begun no resync has never had any, so it has
//! acknowledged nothing itself. An earlier process in the same pod may have.

use zk_crd::VoteBound;
use zk_member_api::Promised;

use super::scene::Scene;
use super::turn::Turn;
use crate::observation::facts::MemberFacts;
use crate::observation::view::{Leadership, Seat};
use crate::step::Step;

/// Gives each empty voter its bound, if the ensemble has no leader.
pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    if !matches!(scene.view.leadership, Leadership::None) {
        return Turn::Idle;
    }

    let steps: Vec<Step> = scene
        .view
        .seats
        .iter()
        .filter_map(|seat| Some(Step::BoundVote { member: seat.id, bound: unsent(scene, seat)? }))
        .collect();
    if steps.is_empty() { Turn::Idle } else { Turn::Act(steps) }
}

/// The recorded bound of an empty voter, unless the member already has one that is as low.
pub(crate) fn unsent(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<Promised> {
    let facts = seat.facts()?;
    let knows_bounds = facts.zxid_appended.is_some();
    if !knows_bounds || !has_new_volume(facts) || facts.fenced {
        return None;
    }

    let recorded = recorded(scene, seat)?;
    let bound = Promised { epoch: recorded.epoch, zxid: recorded.zxid.parse().ok()? };
    facts.promised.is_none_or(|known| known > bound).then_some(bound)
}

/// The bounds for the next status.
pub(crate) fn remember(scene: &Scene<'_>) -> Vec<VoteBound> {
    let mut bounds = Vec::new();
    for seat in &scene.view.seats {
        let has_data =
            scene.view.counted(seat.id) || seat.facts().is_some_and(|facts| !has_new_volume(facts));
        if !seat.voter || has_data || seat.stops() || may_run_twice(scene, seat) {
            continue;
        }

        // The first bound stays, because it is the lowest, and so the most candidates meet it.
        bounds.extend(recorded(scene, seat).cloned().or_else(|| leaders_log_end(scene, seat)));
    }
    bounds
}

/// Whether all earlier pods of the member have ended. The status records a bound only then.
pub(super) fn has_outlived_earlier_pods(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    recorded(scene, seat).is_some()
}

fn has_new_volume(facts: &MemberFacts) -> bool {
    facts.no_history && facts.resync.is_none() && facts.data_error.is_none()
}

/// The bound in the last status, if it is for the present process of the member.
fn recorded<'a>(scene: &Scene<'a>, seat: &Seat<'_>) -> Option<&'a VoteBound> {
    let pod = seat.observed?;
    let bounds = &scene.ensemble.status.as_ref()?.vote_bounds;
    bounds
        .iter()
        .find(|bound| bound.member == seat.id.0 && bound.uid == pod.uid && bound.restarts == pod.restarts)
}

fn leaders_log_end(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<VoteBound> {
    // A leader that only says so may have been replaced with the help of this member.
    let is_confirmed = scene.view.synced_voters().len() >= scene.view.membership.quorum();
    if !is_confirmed {
        return None;
    }

    let leader = scene.view.leader()?;
    let pod = seat.observed?;
    Some(VoteBound {
        member: seat.id.0,
        uid: pod.uid.clone(),
        restarts: pod.restarts,
        epoch: leader.current_epoch,
        // A follower can acknowledge a transaction before the leader's own disk has it.
        zxid: leader.zxid_appended?.to_string(),
    })
}

/// Whether an earlier pod of the member is on a node that does not answer. That pod may still acknowledge transactions.
pub(super) fn may_run_twice(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    let mut lost_pods = scene.ensemble.status.iter().flat_map(|status| &status.lost_pods);
    lost_pods.any(|pod| pod.member == seat.id.0 && !scene.observed.nodes_off.contains(&pod.node))
}
