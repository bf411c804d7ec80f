//! Runs the agent of `spec.backup`, and puts its report into the planner's memory.

use kube::ResourceExt as _;
use zk_crd::{BACKUP, BackupSpec, BackupStatus, DRILL};
use zk_plan::agent::{AgentJob, AgentReport, request};
use zk_plan::status::{AgentFinding, backup_health, last_copy};
use zk_plan::{Observed, Timestamp};
use zk_text::redact;

use super::agents::Agents;

impl Agents<'_> {
    /// Runs the agent until the store has the writes from before the hibernation.
    pub(super) async fn copy_last(
        &mut self,
        spec: &BackupSpec,
        observed: &Observed,
        backup: &mut Option<BackupStatus>,
    ) -> Option<AgentFinding> {
        self.read_report(spec, backup).await.ok()?;
        let before = &self.desired_state.ensemble.memory.reported;
        last_copy::is_confirmed(backup.as_ref()?, before, observed, Timestamp::now())
            .then_some(AgentFinding::LastCopyConfirmed)
    }

    pub(super) async fn back_up(
        &mut self,
        spec: &BackupSpec,
        backup: &mut Option<BackupStatus>,
    ) -> AgentFinding {
        let report = self.read_report(spec, backup).await.map(Box::new);
        AgentFinding::BackingUp { report, age_seconds: self.age(&self.backup_job(spec)).unwrap_or_default() }
    }

    fn backup_job(&self, spec: &BackupSpec) -> AgentJob {
        let ensemble = self.desired_state.ensemble;
        let (request, drill) = (request(ensemble, BACKUP), request(ensemble, DRILL));
        AgentJob::Backup { spec: spec.clone(), request, drill }
    }

    /// Runs the agent, and renews `backup`.
    async fn read_report(
        &mut self,
        spec: &BackupSpec,
        backup: &mut Option<BackupStatus>,
    ) -> Result<AgentReport, String> {
        let ensemble = self.desired_state.ensemble;
        let report = self.run(&self.backup_job(spec)).await;
        let destination = redact::urls(spec.store.destination_path.trim().trim_end_matches('/'));
        let path = format!("{destination}/{}/{}", ensemble.name(), ensemble.uid().unwrap_or_default());
        let before = match backup.take().unwrap_or_default() {
            before if before.path == path => before,
            BackupStatus { request, drill, .. } => {
                BackupStatus { path, request, drill, ..BackupStatus::default() }
            }
        };
        *backup = Some(backup_health::status(spec, before, report.as_ref().ok(), Timestamp::now()));
        report
    }
}
