//! What the operator asks of an agent, and what the agent reports. Both run the same image.
//!
//! An agent is a pod of its own that backs up or restores the data of one ensemble. So the memory for a replay, the credentials,
//! the cloud identity and the volumes belong to that ensemble's namespace, and backups go on while the operator is down.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use zk_crd::{BackupSpec, BackupStatus, RecoverySpec, TreeStatus, ZkEnsemble};

/// The environment variable with the [`AgentTask`] in JSON.
pub const TASK_VARIABLE: &str = "ZK_AGENT_TASK";
/// The environment variable with the namespace in which the agent runs.
pub const NAMESPACE_VARIABLE: &str = "ZK_AGENT_NAMESPACE";
/// The port of `/report`.
pub const PORT: u16 = 8080;
/// Directories below [`AgentTask::root`]: the values of Secrets, a volume, and a second volume with logs.
pub const SECRETS: &str = "secrets";
pub const VOLUME: &str = "volume";
pub const LOG_VOLUME: &str = "log-volume";
/// The file beside the values of Secrets that has the [record](crate::restore::Origin::record) for the backups.
pub const ORIGIN: &str = "origin.json";

/// All that an agent knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AgentTask {
    /// The name of the ensemble.
    pub ensemble: String,
    /// The namespace of the ensemble. Only an agent in that namespace may work on the task.
    pub namespace: Option<String>,
    /// The uid of the resource. It is part of the path of the backups, so that a new ensemble of the same name gets its own
    /// folder.
    pub uid: String,
    /// Host and admin port of each voter. A restore leaves out those that have never had a volume.
    pub members: Vec<(String, u16)>,
    /// Whether the admin ports have TLS.
    pub tls: bool,
    /// The directory below which the agent finds its Secrets and volumes.
    pub root: PathBuf,
    pub job: AgentJob,
}

/// What an agent does.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AgentJob {
    /// Write and verify backups. A new `request` causes a snapshot, and a new `drill` a replay of each backup. Both are values of
    /// annotations that a user sets. A *replay* builds the tree from a backup's snapshot and logs, as a restore would.
    Backup { spec: BackupSpec, request: Option<String>, drill: Option<String> },
    /// Give the first voter the data of a backup.
    Restore(RecoverySpec),
    /// Read the volume of an old member, one of a stopped ZooKeeper that this ensemble replaces. With `install`, give it to the
    /// first voter. The operator first has all volumes read, and then installs the one with the newest data.
    Adopt { volume: OldVolume, install: bool },
}

/// The data of one old member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldVolume {
    /// The ordinal of its pod, with which the names of its PVCs end.
    pub number: i32,
    pub claim: String,
    /// The PVC with its transaction logs, if they are not on `claim`.
    pub log_claim: Option<String>,
    /// Relative to [`AgentTask::root`].
    pub data_dir: String,
    pub log_dir: String,
    /// The user that owns the files.
    pub owner: i64,
}

/// The answer to `/report`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AgentReport {
    /// Why the last attempt failed, with the field and the remedy.
    pub problem: Option<String>,
    /// Whether that problem is that the agent reaches no member, or not the leader. None without a problem.
    pub is_unreachable: Option<bool>,
    pub backup: Option<BackupStatus>,
    /// Whether the agent knows what can be restored. Until then, `backup` is incomplete.
    #[serde(default)]
    pub settled: bool,
    /// Seconds since the backup last had all transactions. An age, because the clocks of two machines differ.
    pub copy_age_seconds: Option<u64>,
    /// The tree to restore.
    pub tree: Option<TreeStatus>,
    /// `currentEpoch` of an old member. With the zxid of `tree`, it shows which old member would win an election, and so has the
    /// newest data.
    pub epoch: u32,
}

/// The name of the Deployment that writes the backups of an ensemble.
#[must_use]
pub fn backup_deployment(ensemble: &str) -> String {
    format!("{ensemble}-backup")
}

/// The request that an annotation makes of the agent. Its value only tells one request from the next, and only the first 64
/// characters count.
#[must_use]
pub fn request(ensemble: &ZkEnsemble, annotation: &str) -> Option<String> {
    ensemble.annotation(annotation).map(|value| value.chars().take(64).collect())
}

impl AgentJob {
    /// The name of its Deployment.
    #[must_use]
    pub fn name(&self, ensemble: &str) -> String {
        match self {
            Self::Backup { .. } => backup_deployment(ensemble),
            Self::Restore(_) => format!("{ensemble}-restore"),
            Self::Adopt { volume, .. } => format!("{ensemble}-restore-{}", volume.number),
        }
    }
}
