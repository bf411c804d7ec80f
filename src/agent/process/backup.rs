//! Runs a writer for `spec.backup`, and turns its status into a report.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tracing::{info, warn};
use zk_backup::{Archive, BackupListing, FORMAT, Retention, Schedule, TaskIntervals, Writer, WriterSettings};
use zk_crd::{BackupSpec, BackupStatus};
use zk_plan::agent::{AgentReport, AgentTask, ORIGIN, SECRETS, VOLUME};
use zk_store::permissions::close_to_others;

use super::members::Voters;
use crate::bucket::Bucket;
use crate::clock::SystemClock;
use crate::messages::shortened;
use crate::status::{describe, in_status};
use crate::store::Access;

/// Kubernetes kills the agent 30 s after it has asked it to stop.
const LAST_COPY_LIMIT: Duration = Duration::from_secs(25);
/// Damaged backups whose causes the status shows.
const CAUSES_SHOWN: usize = 5;
const ORIGIN_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Backups {
    pub(super) writer: Writer<Bucket, Voters, SystemClock>,
    /// The copy goes on while the schedule is wrong.
    wrong_schedule: Option<String>,
    pub(super) bucket: Arc<Bucket>,
    pub(super) task: AgentTask,
    /// The record of the origin that the store has, or why it lacks the present one.
    origin: Mutex<Result<Option<Value>, String>>,
}

/// Closes the folder with all backups of this name to other users of the volume. The umask covers only new files.
fn close_earlier_backups(task: &AgentTask, destination_path: &str) {
    let destination = task.root.join(VOLUME).join(destination_path.trim().trim_start_matches('/'));
    let folder = destination.join(&task.ensemble);

    // The backups must go on, also in a folder of another user.
    if let Err(error) = close_to_others(&folder)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        warn!(?folder, %error, "other users of the volume may be able to read the backups");
    }
}

impl Backups {
    pub(super) fn new(
        task: &AgentTask,
        spec: &BackupSpec,
        request: Option<String>,
        drill: Option<String>,
    ) -> Self {
        let schedule = spec.schedule.parse::<Schedule>();
        let settings = WriterSettings {
            schedule: schedule.clone().unwrap_or(Schedule::Never),
            retention: spec.retention().map(|window| Retention {
                window,
                minimum: usize::try_from(spec.minimum_backups).unwrap_or_default().max(1),
                earlier_ensembles: spec.prune_earlier_ensembles,
            }),
            log_bytes_max: spec.max_log_bytes(),
            request,
            drill,
            pace: TaskIntervals::new(Duration::from_secs(spec.archive_seconds.max(1).unsigned_abs().into())),
        };
        let access = Access {
            encryption: spec.encryption(),
            ..Access::of_pod("spec.backup", &spec.store, &task.root)
        };
        if spec.store.volume.is_some() {
            close_earlier_backups(task, &spec.store.destination_path);
        }
        let bucket = Arc::new(Bucket::new(access));
        let archive = Archive::new(bucket.clone(), SystemClock::start(), &task.ensemble, &task.uid);
        Self {
            writer: Writer::new(archive, Voters::new(task.clone()), settings),
            wrong_schedule: schedule.err().map(|why| format!("spec.backup.schedule: {why}")),
            bucket,
            task: task.clone(),
            origin: Mutex::new(Ok(None)),
        }
    }

    /// Keeps the store's record of the origin the same as the file that the operator provides. Does not return.
    pub(super) async fn record_origins(&self) {
        let AgentTask { ensemble, uid, root, .. } = &self.task;
        let archive = Archive::new(self.bucket.clone(), SystemClock::start(), ensemble, uid);
        loop {
            // The kubelet may not have brought the file yet.
            let file = std::fs::read(root.join(SECRETS).join(ORIGIN)).unwrap_or_default();
            if let Ok(origin) = serde_json::from_slice::<Value>(&file)
                && !self.origin.lock().as_ref().is_ok_and(|stored| stored.as_ref() == Some(&origin))
            {
                let recorded = archive.record_origin(&origin).await;
                *self.origin.lock() = recorded.map(|()| Some(origin)).map_err(|fault| fault.to_string());
            }
            tokio::time::sleep(ORIGIN_INTERVAL).await;
        }
    }

    /// None before the writer has read the store.
    pub(super) fn listing(&self) -> Option<BackupListing> {
        let origin = self.origin.lock().clone().unwrap_or_default();
        Some(BackupListing { origin, ..self.writer.listing()? })
    }

    pub(super) fn report(&self) -> AgentReport {
        let status = self.writer.status();
        let time = |time: Option<zk_backup::Time>| time.map(in_status);
        let text = |text: Option<String>| text.as_deref().map(shortened);
        let count = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
        let backup = BackupStatus {
            format: Some(FORMAT.cast_signed()),
            first_recoverability_point: time(status.first),
            last_recoverability_point: time(status.last),
            last_zxid: status.last_zxid.map(|zxid| zxid.to_string()),
            gap: text(status.gap),
            last_archived_time: time(status.archived),
            last_successful_backup: time(status.snapshot),
            next_schedule_time: time(status.next_snapshot),
            request: status.request,
            drill: status.drill,
            last_verification: status.verification.map(|(time, tree)| describe(time, tree)),
            damaged_backups: count(status.damaged.len()),
            damage: status.damaged.iter().take(CAUSES_SHOWN).map(|cause| shortened(cause)).collect(),
            unverified_backups: count(status.unverified),
            retention_error: text(status.retention_error),
            clock_error: status.clock_error,
            ..BackupStatus::default()
        };
        let problem = status
            .problem
            .or_else(|| self.wrong_schedule.clone())
            .or_else(|| self.origin.lock().clone().err());
        AgentReport {
            is_unreachable: problem.is_some().then_some(status.is_unreachable),
            problem: text(problem),
            backup: Some(backup),
            settled: status.settled,
            copy_age_seconds: status.copy_age.map(|age| age.as_secs()),
            ..AgentReport::default()
        }
    }

    /// Makes a last copy.
    pub(super) async fn finish(&self) {
        let copied = tokio::time::timeout(LAST_COPY_LIMIT, self.writer.last_copy()).await;
        let zxid = self.writer.status().last_zxid.map(|zxid| zxid.to_string());
        match copied {
            Ok(Ok(())) => info!(zxid, "last copy done"),
            Ok(Err(error)) => warn!(zxid, %error, "the backup ends with what the agent had received"),
            Err(_) => warn!(zxid, "the last copy did not end in time"),
        }
    }
}
