//! Gives new PVCs to members whose PVCs a user has deleted, one at a time and usually the leader last. This is the *rescue*: the
//! member starts on a new volume, and copies the leader's data.
//!
//! Kubernetes keeps a deleted PVC for as long as its pod exists. So the data can be saved until then, and any restart of such a
//! member deletes its copy: see [`super::gate::keeps_data`].

use super::context::ReconcileContext;
use super::kept_history::{blocking_history, kept_history};
use super::outcome::ReconcileOutcome;
use super::relocation::{self, RelocationPurpose};
use crate::observation::view::MemberView;

pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    // Members with a kept history come last. Such a member may have to wait until a user discards that history, and must not hold
    // up the others meanwhile. Its history also lasts longer that way.
    let (with_history, others): (Vec<_>, Vec<_>) =
        members(context).into_iter().partition(|member| kept_history(member).is_some());
    let next = if others.is_empty() { with_history } else { others };
    relocation::move_next(context, next, RelocationPurpose::Rescue)
}

/// The member for which the rescue waits, and its kept history, if no other member can get a new PVC meanwhile.
pub(crate) fn blocked_member<'a>(context: &ReconcileContext<'a>) -> Option<(&'a MemberView<'a>, String)> {
    let mut first = None;
    for member in members(context) {
        // A kept history blocks the rescue until a user discards it. But live data comes first: a voter's kept history does not
        // block if the voters whose PVCs are not deleted are no quorum.
        let history = blocking_history(context, member)?;
        first.get_or_insert((member, history));
    }
    first
}

/// The members whose data ends with their pods.
pub(crate) fn members<'a>(context: &ReconcileContext<'a>) -> Vec<&'a MemberView<'a>> {
    context.view.members.iter().filter(|member| context.observed.has_deleted_claim(member.id)).collect()
}

/// Whether the PVC of the only voter is deleted. It needs other voters before it can get a new PVC.
pub(crate) fn has_only_voter(context: &ReconcileContext<'_>) -> bool {
    context.view.membership.voters.len() == 1 && members(context).iter().any(|member| member.voter)
}

/// Whether the only voter's PVC is deleted, and a user has yet to ask for more voters.
pub(crate) fn needs_voters(context: &ReconcileContext<'_>) -> bool {
    context.ensemble.spec.replicas == 1 && has_only_voter(context)
}

/// A message about the members with deleted PVCs, if there are any.
pub(crate) fn describe(context: &ReconcileContext<'_>) -> Option<String> {
    let members = members(context);
    let pods = context.pods(members.iter().map(|member| member.id));
    match members.len() {
        0 => None,
        1 => Some(format!("A PVC of {pods} is deleted, so its data ends with its pod")),
        _ => Some(format!("PVCs of {pods} are deleted, so their data ends with their pods")),
    }
}
