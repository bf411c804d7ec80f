//! Chooses the time until the next reconcile of an ensemble.
//!
//! A change of a Kubernetes object starts a reconcile at once. No watch reports what happens inside the members, such as an
//! election or the end of a sync, so the operator also polls. It polls often while a user waits for the result, and seldom
//! while the ensemble is in its wanted state.

use std::time::Duration;

use zk_crd::{ConditionExt as _, ConditionType, ZkEnsemble, ZkEnsembleStatus};
use zk_plan::{Phase, Timestamp};

/// The delay while writes wait for a promotion, or after an agent has ended a request.
pub(super) const AT_ONCE: Duration = Duration::from_millis(100);
/// The delay after a step, or while a step waits for something that takes only a moment.
const SOON: Duration = Duration::from_secs(1);
/// The delay while the ensemble is not in its wanted state.
const CHANGING: Duration = Duration::from_secs(2);
/// The delay for an ensemble in its wanted state. The operator sees a change that only members know of after this time.
pub(super) const STEADY: Duration = Duration::from_secs(10);
/// The longest delay for an ensemble that cannot begin.
const BOOTSTRAP_DELAY_MAX: Duration = Duration::from_secs(60);

/// In a promotion, writes count as waiting for this long after the ensemble became unavailable. A promotion that takes longer waits
/// for the user, so the fastest polls end.
const PROMOTION_SECONDS: i64 = 60;

/// Returns the time until the next reconcile. `ensemble` has the previous status, and `status` is the new one. `is_acting` says
/// whether there was a step, or an object has to wait.
pub(super) fn requeue_delay(
    ensemble: &ZkEnsemble,
    status: &ZkEnsembleStatus,
    is_acting: bool,
    now: Timestamp,
) -> Duration {
    if writes_await_promotion(ensemble, status, now) || agent_has_ended_request(ensemble, status) {
        return AT_ONCE;
    }
    if status.migration.is_some() && ensemble.wants_promotion() {
        return SOON / 2;
    }

    // No watch shows the progress of a restore or a migration.
    let is_bootstrapping = status.rollout.phase == Phase::Bootstrapping;
    if is_bootstrapping && ensemble.spec.bootstrap.is_some() {
        return CHANGING;
    }

    if is_acting {
        return SOON;
    }
    if is_bootstrapping {
        return bootstrap_delay(ensemble, now);
    }

    // `holds` is `None` while the condition is `Unknown`.
    let is_backup_starting =
        status.condition(ConditionType::BackupHealthy).is_some_and(|condition| condition.holds().is_none());
    let is_healthy = status.is_true(ConditionType::Ready) && !status.is_true(ConditionType::Degraded);
    if is_healthy && !is_backup_starting { STEADY } else { CHANGING }
}

/// Whether clients wait for a promotion: the user has asked for one, and the ensemble has just become unavailable.
pub(super) fn writes_await_promotion(
    ensemble: &ZkEnsemble,
    status: &ZkEnsembleStatus,
    now: Timestamp,
) -> bool {
    let Some(available) = status.condition(ConditionType::Available) else { return false };
    if available.holds() != Some(false) {
        return false;
    }

    let outage_seconds = now.duration_since(available.last_transition_time.0).as_secs();
    outage_seconds < PROMOTION_SECONDS && status.migration.is_some() && ensemble.wants_promotion()
}

/// Whether the backup agent has ended a request. Its report comes after the plan, so only the next plan shows that.
fn agent_has_ended_request(ensemble: &ZkEnsemble, status: &ZkEnsembleStatus) -> bool {
    let Some(before) = ensemble.status.as_ref().and_then(|before| before.backup.as_ref()) else {
        return false;
    };
    let Some(after) = &status.backup else { return false };
    before.request != after.request || before.drill != after.drill
}

/// Returns the delay for an ensemble that has not begun. The longer the ensemble has existed, the longer the delay. A change
/// of its objects still starts a reconcile at once.
fn bootstrap_delay(ensemble: &ZkEnsemble, now: Timestamp) -> Duration {
    let created = ensemble.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0);
    let age = Duration::try_from(now.duration_since(created)).unwrap_or_default();
    (age / 10).clamp(SOON, BOOTSTRAP_DELAY_MAX)
}
