//! Fences members on request. The annotation `zkensemble.dev/fence` lists the members to fence. A member that is no longer listed
//! takes part again.
//!
//! A user who fences several members does so on purpose, so other fenced members are no reason to refuse. The loss of
//! the quorum is.

use super::context::ReconcileContext;
use super::handover::hand_over_first;
use super::outcome::ReconcileOutcome;
use super::{gate, requests, resync};
use crate::membership::MemberId;
use crate::observation::fence::Fence;
use crate::step::Step;

/// Returns at most one step. Fences that are no longer requested go first, and then the requested ones are added.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    let requested = match requests::fence(context.ensemble) {
        Ok(requested) => requested,
        Err(why) => return ReconcileOutcome::Blocked(why),
    };

    for member in context.view.all() {
        if member.fence == Some(Fence::Requested) && !requested.contains(&member.id) {
            let reason = "the annotation no longer lists it".to_owned();
            return Step::Unfence { member: member.id, reason }.into();
        }
    }

    ReconcileOutcome::first_action(requested.into_iter().map(|id| fence(context, id)))
}

fn fence(context: &ReconcileContext<'_>, id: MemberId) -> ReconcileOutcome {
    const WHAT: &str = "to be fenced";
    // A server can be fenced even if it is not in the ensemble's configuration.
    let Some(member) = context.view.member_or_non_member(id) else {
        return ReconcileOutcome::Blocked(format!("there is no member {id} to be fenced"));
    };
    if member.server_status().is_none() {
        return context.wait(id, WHAT, "it does not answer");
    }
    if member.fence.is_some() {
        return ReconcileOutcome::Idle;
    }

    // A fence in the middle of a resync would leave the member without data. It may have begun the resync by itself.
    if resync::runs_on_request(context, id) || member.is_resyncing() {
        return ReconcileOutcome::InProgress(format!(
            "{} must wait {WHAT}: it takes over the leader's data",
            context.pod(id)
        ));
    }
    // The gate is closed, and the fence must wait, unless there is one leader and the other healthy voters are a quorum.
    if member.voter
        && let Err(closed) = gate::quorum_remains(context, id, context.view.membership.quorum())
    {
        return context.closed(id, WHAT, &closed);
    }

    // A leader hands over first, and is fenced in a later reconcile. Any healthy voter with free disk space may succeed it.
    if member.leads() {
        return hand_over_first(context, id, WHAT, |_| true);
    }
    Step::Fence { member: id, reason: Fence::Requested.reason() }.into()
}
