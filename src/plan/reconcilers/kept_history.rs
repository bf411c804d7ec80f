//! Decides which old data may hold up the replacement of a deleted PVC.
//!
//! A member retains old data in directories beside its live data. If its PVC was deleted, its rescue (`deleted_pvcs.rs`) ends
//! all that old data, also a kept history.

use super::context::ReconcileContext;
use crate::observation::view::MemberView;

/// The name of the member's first kept history. It may have acknowledged writes that the ensemble has lost.
///
/// Other old data is the usual trace of an election or a repair, and most members have some after a year. It ends with
/// the deleted PVC in any case, so the rescue does not wait for it.
pub(crate) fn kept_history(member: &MemberView<'_>) -> Option<String> {
    member.server_status()?.kept_histories().next().map(str::to_owned)
}

/// The kept history that a user must discard before the member gets a new PVC.
///
/// Live data comes before old data. So the operator waits for the user only if a quorum would outlast the loss of all pods.
pub(crate) fn blocking_history(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<String> {
    let membership = &context.view.membership;
    let safe_voters = membership.voters.iter().filter(|id| !context.observed.has_deleted_claim(**id)).count();
    if member.voter && safe_voters < membership.quorum() {
        return None;
    }

    kept_history(member)
}
