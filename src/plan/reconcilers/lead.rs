//! Makes a voter the leader, because a user asked for it. The request ends as soon as the operator sees that voter lead, so it
//! never works against a later handover.
//!
//! If the members have no leader because their data differs, the request also says whose data counts. `Step::Trust` lets the
//! data of a suspected member count, although no other member has confirmed it.

use zk_crd::{LEAD, RequestKind, RequestState};
use zk_member_api::MemberData;

use super::context::ReconcileContext;
use super::gate;
use super::handover::{Handover, hand_over};
use super::outcome::ReconcileOutcome;
use super::requests::{self, TimedRequest};
use crate::observation::view::MemberView;
use crate::step::Step;

/// What a member waits for, in messages.
const WHAT: &str = "to lead";

/// Asks the leader to hand over to the member that an open request names. That member must be fit to lead (`successor`): with a
/// full disk, for example, it would refuse new data.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    let Some(Ok(request)) = requests::timed(context.ensemble, LEAD, context.now) else {
        return ReconcileOutcome::Idle;
    };
    if progress(context, &request).is_some() {
        return ReconcileOutcome::Idle;
    }

    let id = request.member;
    let Some(leader) = context.view.leader().map(|leader| leader.my_id) else {
        return choose_data(context, &request);
    };
    if context.successor(|member| member.id == id).is_none() {
        let why = "it must be synced and settled, have free disk space, and not differ from the majority";
        return context.wait(id, WHAT, why);
    }

    match hand_over(context.ensemble, leader, id, "a user asked for it", context.now) {
        Handover::Ask(step) => step.into(),
        Handover::Asked => {
            ReconcileOutcome::InProgress(format!("{} hands over to {}", context.pod(leader), context.pod(id)))
        }
        Handover::Ineffective => {
            let why =
                format!("{} did not hand over although it was asked several times", context.pod(leader));
            context.wait(id, WHAT, &why)
        }
    }
}

/// Without a leader, lets the data of the requested member count if it is suspected of divergence. Once `trusted` is set, the
/// step is done, and the request only waits for a leader.
fn choose_data(context: &ReconcileContext<'_>, request: &TimedRequest) -> ReconcileOutcome {
    let id = request.member;
    let status = context.view.member(id).and_then(MemberView::server_status);
    let is_suspected = status.is_some_and(|status| status.data() == MemberData::Suspected && !status.trusted);
    if !is_suspected {
        return context.closed(id, WHAT, &gate::GateClosed::NoLeader);
    }

    if !is_made_in_outage(context, request) {
        let why = "its data is in doubt, and the request is older than the outage: to let its data count, ask again";
        return context.wait(id, WHAT, why);
    }
    Step::Trust { member: id, reason: "a user asked it to lead".to_owned() }.into()
}

/// A user who asked while the ensemble served did not mean to choose its data.
fn is_made_in_outage(context: &ReconcileContext<'_>, request: &TimedRequest) -> bool {
    context.ensemble.memory.reported.unavailable_since.is_some_and(|since| since <= request.time)
}

/// The state of a request for the status. None while it is open: it has not ended, is not refused, and its member does not lead.
pub(crate) fn progress(
    context: &ReconcileContext<'_>,
    request: &TimedRequest,
) -> Option<(RequestState, String)> {
    // The status records that a request is done or refused, and that is final.
    if let Some(ended) = context.ended(RequestKind::Lead, &request.value) {
        return Some(ended);
    }
    if context.view.leader().is_some_and(|leader| leader.my_id == request.member) {
        return Some((RequestState::Done, String::new()));
    }

    let why = refusal(context, request)?;
    Some(context.refuse("lead", &why))
}

/// Why the operator never carries out the request.
fn refusal(context: &ReconcileContext<'_>, request: &TimedRequest) -> Option<String> {
    // A request expires after an hour, and its time must not lie far in the future.
    if let Some(why) = request.untimely(context.now) {
        return Some(why);
    }

    let id = request.member;
    let Some(member) = context.view.voters().find(|member| member.id == id) else {
        return Some(format!("there is no voter {id}"));
    };

    // Without a leader, the request chooses data, and the node does not matter for that.
    context.view.leader()?;
    // `fault` says why members may soon have to leave the node. The operator moves the lead away from such a node.
    let node_fault = member.node()?.fault?;
    Some(format!("the node of {} {node_fault}, so it would hand over again", context.pod(id)))
}
