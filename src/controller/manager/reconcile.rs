//! The two functions that the controller of the crate `kube` calls: [`reconcile`], and [`retry_later`] after a failure.
//!
//! `Cluster::reconcile` does the work. This module skips ensembles that are being deleted, gives each reconcile a deadline,
//! records its result in the metrics, and says when the next one is due.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kube::core::DeserializeGuard;
use kube::core::error_boundary::InvalidObject;
use kube::runtime::controller::Action;
use kube::{Resource as _, ResourceExt as _};
use tracing::warn;
use zk_crd::{ConditionType, ZkEnsemble};
use zk_probe::backoff::Backoff;

use super::shared::ControllerState;
use crate::kube::{Error, ReconcileMemory, ReconcileResult};
use crate::metrics::{Name, ReconcileSummary};

/// The pauses after failed reconciles.
const RETRY: Backoff = Backoff { first: Duration::from_secs(1), longest: Duration::from_secs(60) };

/// The longest time for one reconcile. The API server may accept a request and never answer it. To cancel a reconcile is safe,
/// because the next one observes and decides again.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(120);

/// The check for a deleted namespace delays the repair of an ensemble that is down by at most this time.
const NAMESPACE_CHECK_LIMIT: Duration = Duration::from_secs(2);

/// An ensemble is *idle* if it is in its wanted state, and no client has written since the last reconcile. Each ensemble adds
/// this much to the pause of idle ones. So the timers of idle ensembles cause at most 20 reconciles a second, until the pause
/// reaches [`IDLE_MAX`].
const IDLE_PER_ENSEMBLE: Duration = Duration::from_millis(50);
const IDLE_MAX: Duration = Duration::from_secs(50);

/// A resource that this version may be unable to read. Such a resource must not stop the watch.
pub(super) type GuardedEnsemble = DeserializeGuard<ZkEnsemble>;

/// Reconciles one ensemble, and returns when to do so again.
pub(super) async fn reconcile(
    object: Arc<GuardedEnsemble>,
    shared: Arc<ControllerState>,
) -> Result<Action, Error> {
    let name = (object.namespace().unwrap_or_default(), object.name_any());

    // An overloaded API server has asked for a pause with `Retry-After`.
    if let Some(pause) = shared.metrics.watches.retry_after() {
        return Ok(Action::requeue(with_jitter(pause)));
    }

    let ensemble = match &object.0 {
        Ok(ensemble) => ensemble,
        Err(invalid) => return report_unreadable(&name, invalid, &shared).await,
    };
    if is_being_deleted(ensemble, &shared).await {
        // Kubernetes deletes the objects that the ensemble owns.
        shared.forget(&name);
        return Ok(Action::await_change());
    }

    // The state lasts from one reconcile to the next. The uid tells a new ensemble from a deleted one of the same name.
    let state = shared.state_of(&name, ensemble.metadata.uid.as_deref().unwrap_or_default());
    let active = shared.metrics.reconcile();
    let outcome = within(RECONCILE_TIMEOUT, async {
        // An *overrun* is a pod that was killed before its member had shut down in order. The watch of pods notes it, and the
        // reconcile sends the event.
        for pod in state.take_unreported_overruns() {
            shared.cluster.tell_overrun(ensemble, &pod).await;
        }
        shared.cluster.reconcile(ensemble, &mut *state.memory.lock().await).await
    })
    .await;
    active.ended(outcome.as_ref().is_ok_and(|result| result.failure.is_none()));

    // An error says that the ensemble could not be observed, or that the deadline has passed, so there is no status. `failure`
    // says that a step or a write was refused afterwards. `again` is the time until the next reconcile.
    let ReconcileResult { status, server_status, steps, mut again, idle, failure } = outcome?;
    if idle {
        again = again.max(idle_pause(shared.metrics.ensemble_count()));
    }
    let delay = with_jitter(again);

    // The alerts need the new status even if a part of the reconcile has failed.
    let ensemble = ZkEnsemble { status: Some(status), ..ensemble.clone() };
    shared.metrics.found(ReconcileSummary { ensemble, server_status, steps, again });
    if let Some(error) = failure {
        return Err(error);
    }

    state.failures.store(0, Ordering::Relaxed);
    Ok(Action::requeue(delay))
}

/// Logs a failed reconcile, and returns when to retry it. The pause grows with each failure in a row.
pub(super) fn retry_later(
    object: Arc<GuardedEnsemble>,
    error: &Error,
    shared: Arc<ControllerState>,
) -> Action {
    let name = (object.namespace().unwrap_or_default(), object.name_any());
    let state = shared.state_of(&name, object.meta().uid.as_deref().unwrap_or_default());

    let earlier_failures = state.failures.fetch_add(1, Ordering::Relaxed);
    let pause = with_jitter(RETRY.pause(earlier_failures));
    warn!(namespace = name.0, ensemble = name.1, reason = error.reason(), retry_in = ?pause, %error, "reconcile failed");
    Action::requeue(pause)
}

/// Reports in the status of the resource that this version cannot read it. The reconcile counts as failed, so that metrics and
/// alerts show it and the operator retries it.
async fn report_unreadable(
    name: &Name,
    invalid: &InvalidObject,
    shared: &Arc<ControllerState>,
) -> Result<Action, Error> {
    if invalid.metadata.deletion_timestamp.is_some() {
        shared.forget(name);
        return Ok(Action::await_change());
    }

    // `refuse` changes the status in the API server. So the memory, which has the status that was written last, is out of date.
    let state = shared.state_of(name, invalid.metadata.uid.as_deref().unwrap_or_default());
    *state.memory.lock().await = ReconcileMemory::default();

    let active = shared.metrics.reconcile();
    // `refuse` reads the resource again, and returns None if it is readable or gone by now. That counts as a success, and the
    // watch brings the change. Otherwise it returns a stand-in for the resource, for the metrics.
    let refused = within(RECONCILE_TIMEOUT, shared.cluster.refuse(invalid)).await;
    active.ended(matches!(refused, Ok(None)));
    let Some(ensemble) = refused? else { return Ok(Action::await_change()) };

    shared.metrics.found(ReconcileSummary {
        ensemble,
        server_status: Vec::new(),
        steps: Vec::new(),
        // The metrics count a reconcile as late after this time. It exceeds the longest pause of `retry_later` with its jitter.
        again: RETRY.longest * 2,
    });
    Err(Error::Unreadable)
}

/// Whether the resource is being deleted, or the namespace of an ensemble that is down. A check that times out counts as no.
async fn is_being_deleted(ensemble: &ZkEnsemble, shared: &ControllerState) -> bool {
    if ensemble.metadata.deletion_timestamp.is_some() {
        return true;
    }

    // Kubernetes deletes the other objects of a namespace only when all its pods have ended. Until then, an ensemble in it
    // looks as if it had lost its quorum, and an alert would page. So the operator checks the namespace of an ensemble
    // that is down, unless it has never had a quorum or is stopped on purpose (`hibernate`).
    let is_down = ensemble.status.as_ref().is_some_and(|status| !status.is_true(ConditionType::Available));
    if !is_down || !ensemble.has_begun() || ensemble.spec.hibernate {
        return false;
    }

    let namespace = ensemble.namespace().unwrap_or_default();
    let check = shared.cluster.is_terminating(&namespace);
    tokio::time::timeout(NAMESPACE_CHECK_LIMIT, check).await.unwrap_or(false)
}

/// Returns the shortest pause for an idle ensemble in a fleet of this size. Without writes, members neither diverge nor fill
/// their disks, and a watch reports a member that stops serving. So a large fleet can poll idle ensembles less often.
fn idle_pause(ensembles: usize) -> Duration {
    IDLE_PER_ENSEMBLE.saturating_mul(u32::try_from(ensembles).unwrap_or(u32::MAX)).min(IDLE_MAX)
}

/// Cancels a reconcile after `limit`, so that it cannot occupy its worker forever.
async fn within<T>(limit: Duration, reconcile: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::time::timeout(limit, reconcile).await.unwrap_or(Err(Error::Overdue(limit)))
}

/// Adds up to a tenth to `time`, so that reconciles that started at the same time spread out.
fn with_jitter(time: Duration) -> Duration {
    // The microseconds of the clock stand in for a random number.
    let micros = zk_plan::Timestamp::now().subsec_nanosecond().unsigned_abs() / 1000;
    time + time / 10 * (micros % 100) / 100
}

#[cfg(test)]
mod tests {
    use kube::Client;
    use kube::runtime::reflector;
    use tokio::net::TcpListener;

    use super::*;
    use crate::kube::{Cluster, UpgradeSlots};

    /// Fault: an API server that accepted requests and answered none blocked every worker forever.
    #[tokio::test]
    async fn a_reconcile_ends_although_the_api_server_does_not_answer() {
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", silent.local_addr().expect("an address"));
        let config = kube::Config::new(url.parse().expect("a URL"));
        let (nodes, _) = reflector::store();
        let cluster = Cluster::new(
            Client::try_from(config).expect("a client"),
            nodes,
            Arc::default(),
            Arc::new(UpgradeSlots::new(1)),
        );
        let text = "apiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nmetadata: { name: zoo }\nspec: {}";
        let ensemble = zk_crd::strict::read(text).expect("a valid ensemble");
        let mut memory = ReconcileMemory::default();
        let limit = Duration::from_millis(300);
        let ended = within(limit, cluster.reconcile(&ensemble, &mut memory)).await;
        assert!(matches!(ended, Err(Error::Overdue(_))), "{ended:?}");
        drop(silent);
    }
}
