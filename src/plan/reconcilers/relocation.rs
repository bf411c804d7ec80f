//! Moves a healthy member to a new volume: on another node because a user asked for it, in a new storage class, or in place of
//! a deleted PVC.
//!
//! The member gives up a good copy of the data. It starts empty, and copies the leader's. So it passes the gates: all members
//! have joined, the ensemble can do without this one, and it can spare its data.

use zk_crd::{MOVE, Phase, RequestKind, RequestState};

use super::context::ReconcileContext;
use super::gate::{self, GateClosed, only_voter};
use super::handover::hand_over_first;
use super::kept_history::{blocking_history, kept_history};
use super::nodes::node_fault;
use super::outcome::ReconcileOutcome;
use super::requests::{self, TimedRequest};
use super::storage;
use crate::membership::MemberId;
use crate::observation::server_status::discard_command;
use crate::observation::view::{MemberHealth, MemberView};
use crate::step::Step;

/// What a member waits for, in messages.
const WHAT: &str = "to be moved";

/// Moves the member that an open request names.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    let Some(Ok(request)) = requests::timed(context.ensemble, MOVE, context.now) else {
        return ReconcileOutcome::Idle;
    };
    if progress(context, &request).is_some() {
        return ReconcileOutcome::Idle;
    }

    // `progress` knows the new volume by its being no older than the request. One that is created before the request's time would
    // count as the old one, and the operator would move the member again.
    if request.time > context.now {
        return context.wait(request.member, WHAT, &format!("it is not {} yet", request.time));
    }
    begin(context, request.member, RelocationPurpose::Node)
}

/// Why a member gets a new volume.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RelocationPurpose {
    /// A user wants it on another node.
    Node,
    /// The storage class has changed.
    Class,
    /// Its PVC is deleted.
    Rescue,
}

/// Moves the next of `members`: observers, then followers, and the leader last. But a member with a nearly full disk comes before
/// all, because that disk closes the gate for the others.
pub(super) fn move_next(
    context: &ReconcileContext<'_>,
    members: Vec<&MemberView<'_>>,
    purpose: RelocationPurpose,
) -> ReconcileOutcome {
    let next = members
        .into_iter()
        .min_by_key(|member| (!member.is_short_of_disk(), member.leads(), member.voter, member.id));
    match next {
        Some(member) => begin(context, member.id, purpose),
        None => ReconcileOutcome::Idle,
    }
}

/// The next step of a move, if the ensemble can do without the member and its data.
fn begin(context: &ReconcileContext<'_>, id: MemberId, purpose: RelocationPurpose) -> ReconcileOutcome {
    let member = context.view.member(id);
    let Some((member, pod)) = member.zip(member.and_then(|member| member.observed)) else {
        return context.wait(id, WHAT, "its pod is being created");
    };

    if let Some(why) = obstacle(context, member) {
        return context.wait(id, WHAT, &why);
    }
    if let Err(closed) = may_move(context, member) {
        return context.closed(id, WHAT, &closed);
    }

    // A spare node has no voter of this ensemble. Without one, a voter could only return to its node or share another's.
    let lacks_spare_node = context.observed.capacity.is_some_and(|capacity| capacity.spare_nodes == 0);
    if purpose == RelocationPurpose::Node && member.voter && lacks_spare_node {
        return context.wait(id, WHAT, "each node that can run it has a voter, so add a node");
    }
    if storage::outgrows_new_volume(context, member) {
        return context.wait(id, WHAT, "its data does not fit into a new volume, so raise spec.storage.size");
    }

    if member.leads() {
        // The successor must be on a healthy node: from a failing one, the lead would come straight back. If the node of the
        // leader fails too, any successor will do.
        return hand_over_first(context, id, WHAT, |other| {
            node_fault(context, other).is_none() || node_fault(context, id).is_some()
        });
    }

    let mut reason = match purpose {
        RelocationPurpose::Node => "a user asked for it",
        RelocationPurpose::Class => "the storage class has changed",
        RelocationPurpose::Rescue => "its PVC is deleted",
    }
    .to_owned();
    if let Some(history) = kept_history(member) {
        reason += &format!("; {history} ends with that PVC, because a quorum needs volumes that last");
    }
    Step::Move { member: id, uid: pod.uid.clone(), reason }.into()
}

/// Why the member must keep its volume, however healthy the others are.
fn obstacle(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<String> {
    // A member is *tied* if its volume is on a node that takes no new pod. The rollout cannot restart it, so it may move during a
    // rollout. But the template must be proven. Otherwise the empty member might never get its data.
    let precedes_rollout = context.observed.volume_limits.tied.contains(&member.id) && context.view.proven();
    if context.rollout.phase != Phase::Complete && !precedes_rollout {
        return Some("the rollout comes first".to_owned());
    }

    if let Some(why) = only_voter(context, member) {
        return Some(why);
    }
    if let Some(class) = context.observed.volume_limits.missing_classes.first() {
        return Some(format!(
            "the cluster has no storage class {class}, so correct spec.storage, or create that class"
        ));
    }

    let command = discard_first(context, member)?;
    Some(format!("its retained data may be the only copy of a write; if you do not need it, run `{command}`"))
}

fn may_move(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Result<(), GateClosed> {
    let ReconcileContext { ensemble, view, observed, now, .. } = *context;
    let excuses_nobody = |_| false;
    let must_have_settled = true;
    gate::all_joined(context, excuses_nobody, must_have_settled)?;

    // A nearly full disk closes the usual gate. That must not block the move that gives this member a larger one.
    let old_bytes = observed.volumes.get(&member.id).map_or(0, |volume| volume.capacity);
    let gains_needed_space =
        member.is_short_of_disk() && storage::bytes(&ensemble.spec.storage.size) > old_bytes;
    if gains_needed_space {
        gate::may_stop_despite_full_disks(ensemble, view, observed, member.id, now)?;
    } else {
        gate::may_stop(ensemble, view, observed, member.id, now)?;
    }

    // No other member may be replacing its data, a majority must have the leader's, and a quorum must remain without this one.
    gate::may_discard_idle_data(context, member.id)
}

/// The command for the first old data of the member that only a person may delete. A request for a move does not cover that.
pub(crate) fn discard_first(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<String> {
    let status = member.server_status()?;
    // A deleted PVC lasts only as long as its pod, and live data comes before old data. So with such a PVC only a kept history
    // blocks, and that of a voter only while the voters whose PVCs are not deleted are a quorum. In any other move, each only
    // copy of a write blocks.
    let item = if context.observed.has_deleted_claim(member.id) {
        blocking_history(context, member)?
    } else {
        status.set_aside.iter().find(|item| item.only_copy)?.name.clone()
    };
    Some(discard_command(context.ensemble, &context.pod(member.id), &item))
}

/// The state of a request. None while it is valid and the member has its old volume.
pub(crate) fn progress(
    context: &ReconcileContext<'_>,
    request: &TimedRequest,
) -> Option<(RequestState, String)> {
    if let Some(ended) = context.ended(RequestKind::Move, &request.value) {
        return Some(ended);
    }

    let id = request.member;
    let Some(member) = context.view.member(id) else {
        return Some(context.refuse("move", &format!("there is no member {id}")));
    };
    let volume = context.observed.volumes.get(&id);
    if volume.is_none() && member.health == MemberHealth::Joined {
        return Some(context.refuse("move", &format!("{member} has no volume that could be replaced")));
    }

    let has_new_volume = volume.is_some_and(|volume| volume.created_at >= request.time);
    if !has_new_volume {
        // A request is untimely if it is an hour old, or dated too far in the future.
        let why = request.untimely(context.now).or_else(|| only_voter(context, member))?;
        return Some(context.refuse("move", &why));
    }
    if member.health != MemberHealth::Joined {
        return Some((RequestState::UnderWay, format!("{member} has yet to join with its new volume")));
    }

    let Some(node) = node_name(member) else { return Some((RequestState::Done, String::new())) };
    if origin(context, request).as_ref() == Some(&node) {
        let why = format!(
            "{member} has a new volume, and the scheduler chose node {node} again: cordon it, and ask again"
        );
        return Some(context.refuse("move", &why));
    }
    Some((RequestState::Done, format!("{member} runs on node {node}")))
}

/// The node that the member has to leave. The status records it while the member has its old volume.
pub(crate) fn origin(context: &ReconcileContext<'_>, request: &TimedRequest) -> Option<String> {
    let recorded = context.request(RequestKind::Move, &request.value).and_then(|row| row.node.clone());
    if recorded.is_some() {
        return recorded;
    }

    let volume = context.observed.volumes.get(&request.member)?;
    if volume.created_at >= request.time {
        return None;
    }
    node_name(context.view.member(request.member)?)
}

fn node_name(member: &MemberView<'_>) -> Option<String> {
    Some(member.node()?.name.clone())
}
