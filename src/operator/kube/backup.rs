//! Runs the agent of `spec.backup`, and puts its report into the status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use zk_crd::{BACKUP, BackupSpec, BackupStatus, ConditionType, DRILL, ZkEnsembleStatus};
use zk_plain::redact;
use zk_plan::Timestamp;
use zk_plan::agent::{Job, request};
use zk_plan::status::backup_health;

use super::agents::Agents;

impl Agents<'_> {
    pub(super) async fn back_up(&mut self, spec: &BackupSpec, status: &mut ZkEnsembleStatus) {
        let (ensemble, now) = (self.blueprint.ensemble, Timestamp::now());
        let job = Job::Backup {
            spec: spec.clone(),
            request: request(ensemble, BACKUP),
            drill: request(ensemble, DRILL),
        };
        let report = self.run(&job).await;
        let destination = redact::urls(spec.store.destination_path.trim().trim_end_matches('/'));
        let path = format!("{destination}/{}/{}", ensemble.name(), ensemble.uid().unwrap_or_default());
        let before = status.backup.take().filter(|before| before.path == path);
        let before = before.unwrap_or(BackupStatus { path, ..BackupStatus::default() });
        let backup = backup_health::status(spec, before, report.as_ref().ok(), now);
        let (holds, reason, message) =
            backup_health::verdict(report.as_ref().map_err(String::as_str), &backup);
        status.set(
            ConditionType::BackupHealthy,
            (holds, reason, &message),
            ensemble.status.as_ref(),
            Time(now),
        );
        status.backup = Some(backup);
    }
}
