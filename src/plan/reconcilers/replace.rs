//! Gives a member a new volume, because its old one was lost with its node or cannot be used.
//!
//! The member starts on the new volume without data and copies the leader's. That is safe only while a quorum of the other
//! members has all data, and while the old instance cannot come back. Kubernetes ensures the second condition: the API server has
//! no pod of the member that may still run, and a kubelet that comes back ends pods that the API server does not have. If the
//! volume is on a node that does not answer, the old pod may still run. Then the operator acts only because a user has given that
//! volume up.
//!
//! A user's request, an annotation, is about the failure that the user saw. So it expires, and a refusal is final: neither may
//! delete the volume at a later failure.

use zk_crd::{REPLACE, RequestKind, RequestState};
use zk_member_api::MemberData;

use super::context::ReconcileContext;
use super::gate::only_voter;
use super::outcome::ReconcileOutcome;
use super::{gate, recovery, requests};
use crate::membership::MemberId;
use crate::observation::observed::Process;
use crate::observation::view::{MemberHealth, MemberView};
use crate::step::Step;

/// What a member waits for, in messages.
const WHAT: &str = "for a new volume";

/// Gives a new volume to the member that a user named, or to a member whose volume has been lost for long.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    let on_request = on_request(context);
    if on_request.is_action() {
        return on_request;
    }

    // A request that cannot be fulfilled does not block other members.
    match overdue(context) {
        ReconcileOutcome::Idle => on_request,
        outcome => outcome,
    }
}

fn on_request(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    let Some(Ok(request)) = requests::timed(context.ensemble, REPLACE, context.now) else {
        return ReconcileOutcome::Idle;
    };
    if progress(context, &request).is_some() {
        return ReconcileOutcome::Idle;
    }

    // The new volume would be older than the request too, so the operator would replace it again.
    if request.time > context.now {
        let pod = context.pod(request.member);
        return ReconcileOutcome::Blocked(format!("{pod} must wait {WHAT} until {}", request.time));
    }
    begin(context, request.member, "a user asked for it")
}

/// Gives a new volume to a member whose volume was given up in a recovery, or has been lost for longer than the resource allows.
/// Only a `Stranded` pod counts as lost here, because it cannot be running.
fn overdue(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    // `given_up` has the voters whose volumes were lost when a user asked for a recovery. They wait until that has brought a
    // leader, whose data they can copy.
    if context.view.leader().is_some()
        && let Some(id) = recovery::given_up(context).first()
    {
        return begin(context, *id, "a recovery gave up its volume");
    }

    let Some(limit) = context.ensemble.spec.replace_after_seconds() else { return ReconcileOutcome::Idle };
    for member in context.view.all() {
        let lost_seconds = context.observed.history.volume_lost_seconds(member.id, context.now);
        if lost_seconds.is_some_and(|seconds| seconds >= limit) {
            return begin(context, member.id, "no node can use its volume");
        }
    }
    ReconcileOutcome::Idle
}

/// The state of a request. None while it is valid and the member has no new volume yet.
pub(crate) fn progress(
    context: &ReconcileContext<'_>,
    request: &requests::TimedRequest,
) -> Option<(RequestState, String)> {
    if let Some(ended) = context.ended(RequestKind::Replace, &request.value) {
        return Some(ended);
    }

    let id = request.member;
    let has_new_volume =
        context.observed.volumes.get(&id).is_some_and(|volume| volume.created_at >= request.time);
    if !has_new_volume {
        let why = refusal(context, request)?;
        return Some(context.refuse("replace", &why));
    }

    let pod = context.pod(id);
    if context.view.member_or_non_member(id).is_some_and(MemberView::lacks_volume) {
        return Some((RequestState::Refused, format!("the new volume of {pod} is lost too: ask again")));
    }
    if context.view.member(id).is_some_and(|member| member.health == MemberHealth::Joined) {
        return Some((RequestState::Done, String::new()));
    }
    Some((RequestState::UnderWay, format!("{pod} has yet to join with its new volume")))
}

/// Why the operator never carries out the request.
fn refusal(context: &ReconcileContext<'_>, request: &requests::TimedRequest) -> Option<String> {
    let id = request.member;
    // A request expires after an hour, and its time must not lie far in the future.
    if let Some(why) = request.untimely(context.now) {
        return Some(why);
    }
    let Some(member) = context.view.member_or_non_member(id) else {
        return Some(format!("there is no member {id}"));
    };

    let has_read_its_data = match member.data {
        MemberData::Blank
        | MemberData::Empty
        | MemberData::Intact
        | MemberData::Suspected
        | MemberData::Unverified => true,
        MemberData::Unknown | MemberData::Loading | MemberData::Damaged | MemberData::Diverged => false,
    };
    let takes_part =
        member.observed.is_some_and(|pod| pod.process == Process::Running) && context.view.counted(id);
    if has_read_its_data || takes_part {
        return Some(format!(
            "{member} could use its volume after the request: to replace only its data, run `{}`",
            context.command("resync", id)
        ));
    }

    only_voter(context, member)
}

/// The step that replaces the volume, or the reason why it has to wait.
fn begin(context: &ReconcileContext<'_>, id: MemberId, reason: &str) -> ReconcileOutcome {
    let Some(member) = context.view.member_or_non_member(id) else {
        return ReconcileOutcome::Blocked(format!("there is no member {id} {WHAT}"));
    };
    let Some(pod) = member.observed else {
        return context.wait(id, WHAT, "its pod is being created");
    };
    if !context.observed.volumes.contains_key(&id) {
        return ReconcileOutcome::Blocked(format!("{member} has no volume that could be replaced"));
    }
    if let Some(why) = only_voter(context, member) {
        return ReconcileOutcome::Blocked(why);
    }

    if let Some(wait) = wait_until_down(context, member, &pod.process) {
        return wait;
    }
    // These checks need a quorum of other voters with the right data, no other member that is replacing its data, and a leader
    // whose data a majority is known to have.
    if let Err(closed) =
        gate::may_discard_idle_data(context, id).and_then(|()| gate::leader_not_divergent(context))
    {
        return context.closed(id, WHAT, &closed);
    }

    // A third voter on a shared node is better than none. It can move later.
    let shares_node =
        member.voter && context.observed.capacity.is_some_and(|capacity| capacity.spare_nodes == 0);
    let warning = if shares_node { "no node is free, so it will share one with another voter; " } else { "" };
    Step::Replace { member: id, uid: pod.uid.clone(), reason: format!("{warning}{reason}") }.into()
}

/// The reason to wait while the member's process may still use its volume. None if it cannot, or if a user vouches for that.
fn wait_until_down(
    context: &ReconcileContext<'_>,
    member: &MemberView<'_>,
    process: &Process,
) -> Option<ReconcileOutcome> {
    // Only a user's request, for a new volume or a recovery, leads here for a node that does not answer, and the user knows that
    // the node is off.
    if member.lacks_volume() {
        return None;
    }
    // Its node is lost, so Kubernetes cannot tell whether the process has stopped. `lost` tells the user what to do.
    if let Some(lost) = member.lost(context.ensemble) {
        return Some(ReconcileOutcome::Blocked(lost));
    }

    // A `Stranded` pod cannot run, because no node matches the affinity of its volume. A `Lost` one was asked to stop on a node
    // that is gone or not ready.
    let why = match process {
        Process::Failed { .. } | Process::Stranded { .. } => return None,
        Process::Terminating | Process::Lost { .. } => "it is still stopping".to_owned(),
        Process::Running if member.server_status().is_some() => {
            format!("it runs; to replace only its data, run `{}`", context.command("resync", member.id))
        }
        Process::Running => "it runs without an answer, and may still take part".to_owned(),
    };
    Some(context.wait(member.id, WHAT, &why))
}
