//! Decides whether clients are served, and which members the operator cannot reach.
//!
//! A member that does not answer the operator may still serve clients. Where the answer depends on such members, `Available` is
//! unknown.
//!
//! A member is *unreachable* if it does not answer the operator although Kubernetes reports its server as ready. A member's
//! `absences` are the last periods in which it had no leader. A member is `unready` if Kubernetes sends it no clients, for
//! example because a sidecar is not ready. The first argument of `Verdict::new` is the value of the condition.

use zk_crd::Reason;

use super::finding::{Fault, Verdict};
use crate::layout::POD_ADMIN_PORT;
use crate::observation::server_status::ServerStatus;
use crate::observation::view::{EnsembleView, Leadership, MemberHealth, MemberView};
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::recovery;

/// For so long after the loss of its leader, a member keeps the connections of its clients open and lets their requests wait. The
/// readiness probe has the same grace period.
const ELECTION_GRACE_MS: u64 = 3000;

/// Whether clients are served: a quorum is synced, and the Service has one of its members as an endpoint. A missing endpoint
/// counts only if a joined member is `unready`, which names the cause. The condition also holds during a short election.
pub(super) fn available(context: &ReconcileContext<'_>) -> Verdict {
    let view = context.view;
    let verdict = match &view.leadership {
        Leadership::One(leader) => with_leader(view, leader),
        Leadership::None => without_leader(context),
        Leadership::Many(ids) => {
            Verdict::new(false, Reason::ManyLeaders, view.names.list(ids) + " each say they lead")
        }
        Leadership::Foreign(id) => {
            let message = view.names.of(*id) + " leads other voters than this ensemble's";
            Verdict::new(false, Reason::ForeignLeader, message)
        }
    };

    // A short election is no outage. It overrides each false or unknown verdict except `MemberNotReady`, where a quorum is
    // synced, and the Service has none of its members as an endpoint.
    if verdict.holds != Some(true) && verdict.reason != Reason::MemberNotReady && is_electing(view) {
        return Verdict::new(true, Reason::QuorumServing, "the leader changes");
    }
    verdict
}

fn with_leader(view: &EnsembleView<'_>, leader: &ServerStatus) -> Verdict {
    let voters = &view.membership.voters;
    let quorum = view.membership.quorum();

    // The leader knows its quorum, whichever members the operator reaches.
    let synced = voters.iter().filter(|id| leader.synced && view.counted(**id)).count();
    let message =
        format!("{synced} of {} voters are synced with the leader; a quorum is {quorum}", voters.len());
    if synced < quorum {
        return Verdict::new(false, Reason::QuorumLost, message);
    }

    let has_endpoint = view
        .members
        .iter()
        .any(|member| view.counted(member.id) && member.observed.is_some() && member.unready().is_none());
    if !has_endpoint && let Some(fault) = unready(view) {
        return Verdict::faulty(&fault);
    }
    Verdict::new(true, Reason::QuorumServing, message)
}

fn without_leader(context: &ReconcileContext<'_>) -> Verdict {
    let view = context.view;

    // The leader may be among the unreachable members, if they and the followers can be a quorum. Half of an even number can be
    // one, after a removal that no member has reported yet.
    let followers = view.members.iter().filter(|member| {
        member.server_status().is_some_and(|server| server.synced && server.leader_id.is_some())
    });
    let possible_quorum = followers.chain(view.unreachable()).filter(|member| member.voter).count();
    if 2 * possible_quorum >= view.membership.voters.len() {
        if let Some(too_old) = &view.too_old
            && view.all().any(|member| member.too_old.is_some())
        {
            return Verdict::unknown(Reason::ServerTooOld, &too_old.message);
        }
        if let Some(fault) = unreachable(view) {
            return Verdict::unknown(fault.reason, fault.message);
        }
    }

    // There is advice if so many voters have lost their data, or wait for absent ones, that the others are no quorum.
    if let Some(advice) = recovery::advice(context) {
        return Verdict::new(false, Reason::NoLeader, format!("no member leads, because {advice}"));
    }
    if view.members.iter().all(|member| member.server_status().is_none()) {
        return Verdict::new(false, Reason::NoFacts, "no member answers");
    }
    Verdict::new(false, Reason::NoLeader, "no member that answers leads")
}

/// Whether a quorum has just lost its leader, and still has its clients.
pub(super) fn is_electing(view: &EnsembleView<'_>) -> bool {
    let keeping_clients = view.ids(|member| {
        let is_synced = member.server_status().is_some_and(|server| server.synced);
        member.voter && member.server_ready() && (is_synced || has_just_lost_leader(member))
    });
    keeping_clients.len() >= view.membership.quorum() && view.members.iter().any(has_just_lost_leader)
}

fn has_just_lost_leader(member: &MemberView<'_>) -> bool {
    let last_absence = member.server_status().and_then(|server| server.absences.last());
    // `leader` is the one that the member lost. It is None for the absence after a start, when the member had no clients to keep.
    // `ms_ago` counts from the start of the absence, which may be over.
    last_absence.is_some_and(|absence| absence.leader.is_some() && absence.ms_ago < ELECTION_GRACE_MS)
}

/// The members that have joined and get no clients, with the cause of the first.
pub(super) fn unready(view: &EnsembleView<'_>) -> Option<Fault> {
    let ids = view.ids(|member| member.health == MemberHealth::Joined && member.unready().is_some());
    let why = view.member(*ids.first()?)?.unready()?;
    let message =
        format!("{} in sync, and not ready for clients yet: {why}", view.names.with(ids, "is", "are"));
    Some(Fault::new(Reason::MemberNotReady, message))
}

/// The members that the operator cannot reach, and what to check.
pub(super) fn unreachable(view: &EnsembleView<'_>) -> Option<Fault> {
    // A server that is too old has answered, so the network is not at fault.
    let silent = view.unreachable().filter(|member| member.too_old.is_none());
    let pods = view.names.list(silent.map(|member| member.id));
    if pods.is_empty() {
        return None;
    }
    let message = format!(
        "the operator cannot reach {pods}, which may still serve clients: check the nodes, and that network \
         policies let the operator reach port {POD_ADMIN_PORT}"
    );
    Some(Fault::new(Reason::MembersUnreachable, message))
}
