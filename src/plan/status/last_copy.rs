//! The condition `BackupHealthy` of an ensemble that begins to hibernate, which means that all its members stop.
//!
//! The backup agent first makes a *last copy*: it brings the newest transactions to the store of the backups. The condition is
//! unknown while the operator waits for that, absent once the store has the writes, and false if that is not proven in time or
//! the agent does not run.

use k8s_openapi::jiff::Timestamp;
use zk_crd::{BackupStatus, Reason};
use zk_member_api::Zxid;

use super::finding::{Fault, Verdict};
use crate::observation::observed::Observed;
use crate::planner_memory::{LastCopy, Reported};
use crate::reconcilers::context::ReconcileContext;

/// A copy is due every 50 s at the latest, and a failed one is repeated within 20 s.
const LIMIT_SECONDS: i64 = 90;

/// What was last reported. None if the ensemble has no backups, or if the last copy is confirmed.
fn unconfirmed<'a>(context: &ReconcileContext<'a>) -> Option<&'a Reported> {
    context.ensemble.spec.backup.as_ref()?;
    let reported = &context.ensemble.memory.reported;
    (reported.last_copy != LastCopy::NotNeeded).then_some(reported)
}

/// Whether the operator has given up waiting for the last copy.
pub(super) fn fault(context: &ReconcileContext<'_>) -> Option<Fault> {
    let before = unconfirmed(context)?;
    let was_missed = before.last_copy == LastCopy::Missed;
    // The ensemble is unavailable from the start of the hibernation, or of an outage before it.
    let is_late = before
        .unavailable_since
        .is_some_and(|began| context.now.duration_since(began).as_secs() > LIMIT_SECONDS);
    // A miss stays reported until the copy is confirmed. An agent whose pod does not run cannot confirm anything, so
    // the operator does not wait out the limit for it.
    let is_missed = was_missed || is_late || !context.observed.agent_runs;

    let message = "the agent has not confirmed a last copy, so the last writes may be only on the volumes";
    is_missed.then(|| Fault::new(Reason::LastCopyMissed, message))
}

/// The condition if there is no fault.
pub(super) fn pending(context: &ReconcileContext<'_>) -> Option<Verdict> {
    unconfirmed(context).map(|_| Verdict::unknown(Reason::BackupPending, "the agent makes its last copy"))
}

/// Whether the store has all that the answering members have logged, or all writes from before the ensemble became unavailable.
#[must_use]
pub fn is_confirmed(backup: &BackupStatus, before: &Reported, observed: &Observed, now: Timestamp) -> bool {
    let stored = backup.last_zxid.as_ref().and_then(|zxid| zxid.parse::<Zxid>().ok());
    let logged =
        observed.members.values().filter_map(|member| Some(member.server_status.as_ref()?.zxid_logged)).max();

    // `last_archived_time` is when the store last had all transactions. If no member answers, only that time can count.
    let began = before.unavailable_since.unwrap_or(now);
    let is_recent = backup.last_archived_time.as_ref().is_some_and(|archived| archived.0 > began);
    is_recent || logged.is_some() && stored >= logged
}
