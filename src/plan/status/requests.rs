//! The state of the requests that users made by annotation.
//!
//! A request can keep members from taking part (`Fence`), give a member the leader's data (`Resync`), a new volume (`Replace`) or
//! another node (`Move`), choose the leader (`Lead`), or go on after the loss of a majority (`Recover`). The module in
//! `reconcilers` that carries it out says how far it is. The backup agent, a pod of its own, carries out `Backup`, and `Drill`, a
//! replay of each backup.

use std::collections::BTreeMap;

use zk_crd::{
    BACKUP, DRILL, KUBECTL_RESTARTED_AT, LEAD, MOVE, PAUSE, RECOVER, REPLACE, RESTARTED_AT, RESYNC,
    RequestKind, RequestState, RequestStatus, Word,
};

use crate::membership::{MemberId, Membership};
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::outcome::SubReconciler;
use crate::reconcilers::priority::Decision;
use crate::reconcilers::requests::{self, TimedRequest};
use crate::reconcilers::{lead, relocation, replace, resync};
use crate::step::Step;
use crate::template::template_hash::restart_request;

/// A state, and why the request is in it.
type RequestProgress = (RequestState, String);

/// One row for each kind of request whose annotation is set.
pub(super) fn status(context: &ReconcileContext<'_>, decision: &Decision) -> Vec<RequestStatus> {
    let kinds = [
        RequestKind::Fence,
        RequestKind::Resync,
        RequestKind::Replace,
        RequestKind::Recover,
        RequestKind::Move,
        RequestKind::Lead,
        RequestKind::Backup,
        RequestKind::Drill,
    ];
    kinds.into_iter().filter_map(|kind| row(context, decision, kind)).collect()
}

fn row(context: &ReconcileContext<'_>, decision: &Decision, kind: RequestKind) -> Option<RequestStatus> {
    let value = context.ensemble.annotation(kind.annotation())?.to_owned();
    let (state, message) = progress(context, decision, kind)?;

    let is_open = matches!(state, RequestState::Waiting | RequestState::UnderWay);
    let node = if kind == RequestKind::Move && is_open { node_to_leave(context) } else { None };
    Some(RequestStatus { name: Word::Known(kind), value, state, message, node })
}

/// The row of an open `Move` records the node that the member leaves, because no pod shows that node once the member has moved.
fn node_to_leave(context: &ReconcileContext<'_>) -> Option<String> {
    let request = requests::timed(context.ensemble, MOVE, context.now)?.ok()?;
    relocation::origin(context, &request)
}

fn progress(
    context: &ReconcileContext<'_>,
    decision: &Decision,
    kind: RequestKind,
) -> Option<RequestProgress> {
    let backup = context.ensemble.memory.backup.as_ref();
    match kind {
        RequestKind::Fence => Some(of_fence(context, decision)),
        RequestKind::Recover => of_recovery(context, decision),
        RequestKind::Resync => of_timed(context, decision, RESYNC, SubReconciler::Divergence, |request| {
            resync::progress(context, &decision.steps, decision.waits(SubReconciler::Divergence), request)
        }),
        RequestKind::Replace => of_timed(context, decision, REPLACE, SubReconciler::Replacement, |request| {
            replace::progress(context, request)
        }),
        RequestKind::Move => of_timed(context, decision, MOVE, SubReconciler::Move, |request| {
            relocation::progress(context, request)
        }),
        RequestKind::Lead => {
            of_timed(context, decision, LEAD, SubReconciler::Lead, |request| lead::progress(context, request))
        }
        RequestKind::Backup => of_agent(context, BACKUP, backup.and_then(|backup| backup.request.as_deref())),
        RequestKind::Drill => of_agent(context, DRILL, backup.and_then(|backup| backup.drill.as_deref())),
    }
}

/// A request with the value ID@TIME in the annotation `key`. It waits for `reconciler` until `progress` has a state for it.
fn of_timed(
    context: &ReconcileContext<'_>,
    decision: &Decision,
    key: &'static str,
    reconciler: SubReconciler,
    progress: impl Fn(&TimedRequest) -> Option<RequestProgress>,
) -> Option<RequestProgress> {
    Some(match requests::timed(context.ensemble, key, context.now)? {
        Err(why) => (RequestState::Refused, why),
        Ok(request) => progress(&request)
            .unwrap_or_else(|| (RequestState::Waiting, why_waits(context, decision, reconciler))),
    })
}

fn of_fence(context: &ReconcileContext<'_>, decision: &Decision) -> RequestProgress {
    let mut open = match requests::fence(context.ensemble) {
        Ok(ids) => ids,
        Err(why) => return (RequestState::Refused, why),
    };
    open.retain(|id| !is_fenced(context, *id));
    let Some(first) = open.first() else { return (RequestState::Done, String::new()) };

    let wanted = Membership::wanted(&context.ensemble.spec);
    if open.iter().any(|id| wanted.contains(*id) || context.view.member_or_non_member(*id).is_some()) {
        return (RequestState::Waiting, why_waits(context, decision, SubReconciler::Fencing));
    }
    let command = format!("{} unfence {} {first}", context.ensemble.plugin(), context.ensemble.name());
    (RequestState::Refused, format!("there is no member {first}; to remove the request, run `{command}`"))
}

fn of_recovery(context: &ReconcileContext<'_>, decision: &Decision) -> Option<RequestProgress> {
    let ReconcileContext { ensemble, observed, now, .. } = *context;
    let value = ensemble.annotation(RECOVER)?;

    // The request was meant for an earlier resource, and must not give up writes now or in a later outage.
    if observed.history.is_new_resource() {
        return Some((RequestState::Done, requests::OLDER_THAN_RESOURCE.to_owned()));
    }

    // `recover` returns None for a request that is done. Its row stays as it is for as long as the annotation is there.
    let recovered = (RequestState::Done, "a leader was elected".to_owned());
    let Some(request) = requests::recover(ensemble, observed, now) else {
        return Some(context.ended(RequestKind::Recover, value).unwrap_or(recovered));
    };

    if let Err(why) = request {
        return Some((RequestState::Refused, why));
    }
    if context.view.leader().is_some() {
        return Some(recovered);
    }
    Some((RequestState::Waiting, why_waits(context, decision, SubReconciler::Recovery)))
}

/// The last handled value of each request that takes effect once, given the present `rows`, and of the two restart annotations.
///
/// An annotation stays after its request is done. The status keeps these values, so that the request does not take effect again.
pub(super) fn remember(context: &ReconcileContext<'_>, rows: &[RequestStatus]) -> BTreeMap<String, String> {
    const TAKE_EFFECT_ONCE: [RequestKind; 5] = [
        RequestKind::Resync,
        RequestKind::Replace,
        RequestKind::Recover,
        RequestKind::Move,
        RequestKind::Lead,
    ];

    let ensemble = context.ensemble;
    let mut last = ensemble.memory.last_requests.clone();

    for kind in TAKE_EFFECT_ONCE {
        let Some(row) = rows.iter().find(|row| row.name == kind) else { continue };
        let key = kind.annotation();
        let is_handled = match row.state {
            RequestState::Waiting => false,
            RequestState::UnderWay | RequestState::Done => true,
            // A refusal is final, so that the request cannot strike at a later failure. A void request must not displace the
            // last one. A refused `Recover` is never stored, because a stored value of it means that the recovery is done.
            RequestState::Refused => {
                key != RECOVER && matches!(requests::timed(ensemble, key, context.now), Some(Ok(_)))
            }
        };
        if is_handled {
            last.insert(key.to_owned(), row.value.clone());
        }
    }

    // These two ask for a rolling restart, and have no row. The stored value keeps the pods' template the same if a tool removes
    // the annotation or applies an earlier time again, either of which would otherwise restart all members.
    for key in [RESTARTED_AT, KUBECTL_RESTARTED_AT] {
        if let Some(value) = restart_request(ensemble, key) {
            last.insert(key.to_owned(), value.to_owned());
        }
    }
    last
}

/// The message of a `Waiting` request. It may name steps of this reconcile: a step may fail, so to plan it is not to be done.
fn why_waits(context: &ReconcileContext<'_>, decision: &Decision, reconciler: SubReconciler) -> String {
    let ReconcileContext { ensemble, observed, view, .. } = *context;
    if let Some(why) = decision.waits(reconciler) {
        why.to_owned()
    } else if decision.reconciler == Some(reconciler) {
        Step::describe_all(&decision.steps, &view.names)
    } else if ensemble.reconciliation_paused() {
        format!("the annotation {PAUSE} is set: run `{} resume {}`", ensemble.plugin(), ensemble.name())
    } else if observed.hibernates(ensemble) {
        "spec.hibernate is true".to_owned()
    } else if observed.membership.is_none() {
        // The operator has not recorded the members of a new ensemble yet.
        "the operator first checks the members' data: see the condition Progressing".to_owned()
    } else {
        format!("the operator first handles {}", decision.reconciler.unwrap_or(reconciler).subject())
    }
}

/// A request that the backup agent carries out. `done` is the last one that it has reported.
fn of_agent(context: &ReconcileContext<'_>, key: &str, done: Option<&str>) -> Option<RequestProgress> {
    let asked = context.ensemble.annotation(key)?;
    Some(match &context.ensemble.spec.backup {
        None => (RequestState::Refused, format!("add spec.backup, or remove the annotation {key}")),
        Some(_) if done == Some(asked) => (RequestState::Done, String::new()),
        Some(_) => {
            (RequestState::Waiting, "the agent has not finished: see the condition BackupHealthy".to_owned())
        }
    })
}

fn is_fenced(context: &ReconcileContext<'_>, id: MemberId) -> bool {
    context.view.member_or_non_member(id).is_some_and(|member| member.fence.is_some())
}
