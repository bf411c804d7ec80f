//! Publishes the status with as few writes as possible.
//!
//! | the new status                                                                | is written        |
//! |-------------------------------------------------------------------------------|-------------------|
//! | differs only in *volatile* values: zxids, lags, used disk space and memory    | twice a minute    |
//! | differs in anything else                                                      | at once           |
//! | is the same, apart from the members' latencies and connections                | every few minutes |
//!
//! Volatile values change whenever clients write. `without_volatile_values` has the full list, with the times up to which the
//! backup reaches. An unchanged status gets a new `renewedAt`, so that readers can tell whether the operator still runs.

use std::time::{Duration, Instant};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Api, Patch, PatchParams};
use serde_json::{Value, json};
use tracing::warn;
use zk_crd::{ZkEnsemble, ZkEnsembleStatus};
use zk_plan::Timestamp;
use zk_plan::status::summary::RENEW_SECONDS;
use zk_plan::template::objects::MANAGER;

use super::events::Event;
use super::{Cluster, Error};

/// The shortest time until a write that changes only volatile values.
const VOLATILE_INTERVAL: Duration = Duration::from_secs(30);

/// The status that was written last, and when.
#[derive(Debug)]
pub(super) struct Published {
    status: ZkEnsembleStatus,
    /// The monotonic time of the write, for `VOLATILE_INTERVAL`. `renewed` is a time of the wall clock, because other processes
    /// read it.
    at: Instant,
    /// The `renewedAt` of the written status. It is kept apart from `status`, because a newly computed status has none, and the
    /// two are compared.
    renewed: Timestamp,
}

impl Published {
    /// Returns the status that an earlier operator published. It need not be written again. Its `renewedAt` carries over, so that
    /// a restart of the operator does not delay the renewal.
    pub(super) fn read_from(ensemble: &ZkEnsemble) -> Option<Self> {
        let mut status = ensemble.status.clone()?;
        let renewed = status.renewed_at.take().map_or_else(Timestamp::now, |time| time.0);
        Some(Self { status, at: Instant::now(), renewed })
    }
}

impl Cluster {
    /// Writes `status`, if a write is due.
    ///
    /// # Errors
    /// The API server refused. The next reconcile tries again.
    pub(super) async fn publish(
        &self,
        ensemble: &ZkEnsemble,
        status: &ZkEnsembleStatus,
        last: &mut Option<Published>,
    ) -> Result<(), Error> {
        let now = Instant::now();
        let renewed = Timestamp::now();
        let needs_renewal =
            last.as_ref().is_some_and(|last| renewed.duration_since(last.renewed).as_secs() >= RENEW_SECONDS);
        if !needs_renewal && !is_change_due(last.as_ref(), status, now) {
            return Ok(());
        }

        self.write_status(ensemble, Published { status: status.clone(), at: now, renewed }, last).await
    }

    /// Adds `why` to the last status and sends it as an event, when it keeps the operator from computing a new
    /// status. The status keeps the `renewedAt` of `last`, so that readers see when it is out of date. Without `last`, it gets
    /// the present time.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn publish_refusal(
        &self,
        ensemble: &ZkEnsemble,
        reason: &str,
        why: String,
        last: &mut Option<Published>,
    ) -> Result<(), Error> {
        let (mut status, renewed) = match last {
            Some(last) => (last.status.clone(), last.renewed),
            None => (ensemble.status.clone().unwrap_or_default(), Timestamp::now()),
        };
        if status.refusal.as_ref() == Some(&why) {
            return Ok(());
        }

        self.tell(ensemble, Event { warning: true, reason, note: &why, pod: None }).await;
        status.refusal = Some(why);
        // This flag says that the condition `Progressing` quotes `refusal`, and then readers show only the condition. The old
        // condition does not quote the new text.
        status.rollout.refused = false;
        self.write_status(ensemble, Published { status, at: Instant::now(), renewed }, last).await
    }

    /// Writes `published`. It becomes `last` only if the API server accepts it.
    async fn write_status(
        &self,
        ensemble: &ZkEnsemble,
        published: Published,
        last: &mut Option<Published>,
    ) -> Result<(), Error> {
        let status =
            &ZkEnsembleStatus { renewed_at: Some(Time(published.renewed)), ..published.status.clone() };
        let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
        let api: Api<ZkEnsemble> = Api::namespaced(self.client.clone(), namespace);

        let patch =
            json!({ "apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "status": status });
        // `force` takes over the fields that another field manager has written, such as the conditions of a resource that was
        // unreadable.
        let params = PatchParams::apply(MANAGER).force();
        match api.patch_status(ensemble.name(), &params, &Patch::Apply(&patch)).await {
            Ok(_) => {}
            Err(error) if is_unknown_field(&error) => {
                warn!(
                    namespace,
                    ensemble = ensemble.name(),
                    "the cluster's CRD of ZkEnsemble is older than this operator, and parts of the status are left out: kubectl apply \
                     --server-side -f crds/zkensembles.yaml"
                );

                // The API server refuses an apply with unknown fields as a whole. From a merge, it only drops them.
                let before = last.as_ref().map_or(ensemble.status.as_ref(), |last| Some(&last.status));
                let status = merge_patch(&json!(before), json!(status));
                let params =
                    PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
                api.patch_status(ensemble.name(), &params, &Patch::Merge(&json!({ "status": status })))
                    .await?;
            }
            Err(error) => return Err(error.into()),
        }

        *last = Some(published);
        Ok(())
    }
}

/// Whether `status` differs from the last one in a way that has to be written now.
fn is_change_due(last: Option<&Published>, status: &ZkEnsembleStatus, now: Instant) -> bool {
    let Some(last) = last else { return true };
    if without_load(&last.status) == without_load(status) {
        return false;
    }

    let is_only_volatile = without_volatile_values(&last.status) == without_volatile_values(status);
    !is_only_volatile || now.duration_since(last.at) >= VOLATILE_INTERVAL
}

/// Returns the status without the figures that change even in an idle ensemble.
fn without_load(status: &ZkEnsembleStatus) -> ZkEnsembleStatus {
    let mut status = status.clone();
    for member in &mut status.members {
        (member.write_latency_ms, member.fsync_ms, member.connections) = (None, None, None);
    }
    status
}

/// Returns the status without the values that change when clients write.
fn without_volatile_values(status: &ZkEnsembleStatus) -> ZkEnsembleStatus {
    let mut status =
        ZkEnsembleStatus { zxid: None, last_commit: None, disk: None, memory: None, ..without_load(status) };

    if let Some(backup) = &mut status.backup {
        backup.last_archived_time = None;
        backup.last_recoverability_point = None;
        backup.last_zxid = None;
    }
    if let Some(migration) = &mut status.migration {
        migration.lag = None;
        migration.source_zxid = None;
    }
    for member in &mut status.members {
        member.zxid = None;
        member.lag = None;
        member.disk = None;
        // Some file systems change their size as they fill.
        member.file_system.iter_mut().for_each(|sizes| sizes.bytes = 0);
    }
    status
}

/// Whether the API server refused a field that its definition of the resource does not have.
fn is_unknown_field(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.message.contains("field not declared in schema"))
}

/// Returns the merge patch that turns `before` into `after`. A merge keeps each field that the patch does not name, so the
/// fields that are gone become `null`.
fn merge_patch(before: &Value, mut after: Value) -> Value {
    if let (Some(before), Some(after)) = (before.as_object(), after.as_object_mut()) {
        for (key, old) in before {
            let new = after.entry(key).or_insert(Value::Null);
            *new = merge_patch(old, new.take());
        }
    }
    after
}

#[cfg(test)]
mod tests {
    use zk_crd::{LastCommit, MemberStatus};

    use super::*;

    fn status(zxid: &str, leader: &str) -> ZkEnsembleStatus {
        let member = MemberStatus { zxid: Some(zxid.to_owned()), lag: Some(1), ..MemberStatus::default() };
        ZkEnsembleStatus {
            zxid: Some(zxid.to_owned()),
            last_commit: Some(LastCommit { zxid: zxid.to_owned(), began_ms: None }),
            leader: Some(leader.to_owned()),
            members: vec![member],
            ..ZkEnsembleStatus::default()
        }
    }

    #[test]
    fn a_merge_names_what_is_gone() {
        let before =
            json!({ "leader": "a", "rollout": { "current": 1, "phase": "Waiting" }, "members": [1, 2] });
        let after = json!({ "rollout": { "phase": "Complete" }, "members": [1] });
        let patch =
            json!({ "leader": null, "rollout": { "current": null, "phase": "Complete" }, "members": [1] });
        assert_eq!(merge_patch(&before, after.clone()), patch);
        assert_eq!(merge_patch(&Value::Null, after.clone()), after);
    }

    #[test]
    fn an_equal_status_is_never_written_and_progress_seldom() {
        let at = Instant::now();
        let last = Published { status: status("0x1", "a"), at, renewed: Timestamp::now() };
        let due = |status, after| is_change_due(Some(&last), &status, at + after);
        assert!(!due(status("0x1", "a"), VOLATILE_INTERVAL * 100), "equal");
        assert!(!due(status("0x2", "a"), VOLATILE_INTERVAL / 2), "clients write");
        assert!(due(status("0x2", "a"), VOLATILE_INTERVAL), "they have written for long");
        assert!(due(status("0x2", "b"), Duration::ZERO), "another one leads");

        let mut measured = status("0x1", "a");
        (measured.members[0].fsync_ms, measured.members[0].connections) = (Some(3), Some(7));
        assert!(!due(measured, VOLATILE_INTERVAL * 100), "only the figures of the load differ");
    }
}
