//! The parts of `ZkEnsemble.status` about backups, a restore, a migration and chroots.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What the backups hold.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupStatus {
    /// Where the backups of this ensemble are.
    pub path: String,
    /// The version of the backup format that the backup agent writes. It is absent for format 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<i64>,
    /// The earliest time of the range that you can restore. You can restore every time from this one to `lastRecoverabilityPoint`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_recoverability_point: Option<Time>,
    /// The latest time that you can restore, by the clock of the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_recoverability_point: Option<Time>,
    /// The last transaction that was copied to the backup destination.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_zxid: Option<String>,
    /// What interrupted the backups right before `firstRecoverabilityPoint`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<String>,
    /// Internal to the operator: whether the backup agent reports `gap`. Otherwise only this status remembers it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gap_from_agent: bool,
    /// When the operator learned of `gap`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_time: Option<Time>,
    /// When the backup last had all transactions of the ensemble.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_archived_time: Option<Time>,
    /// The time of the newest snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_successful_backup: Option<Time>,
    /// When the next snapshot is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_schedule_time: Option<Time>,
    /// The last request of `kubectl zk backup` that was carried out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The last time that the backup agent restored a backup in memory, and got the same digest as the members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verification: Option<TreeStatus>,
    /// The last request of `kubectl zk drill` that was carried out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drill: Option<String>,
    /// Number of backups that are corrupt, or that something other than the retention policy deleted.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub damaged_backups: i32,
    /// What is wrong with the newest five backups that `damagedBackups` counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damage: Vec<String>,
    /// Number of backups from an earlier version of the operator that the backup agent has yet to verify. Until then, the range
    /// that you can restore leaves them out.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unverified_backups: i32,
    /// Why the backup agent cannot delete expired backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_error: Option<String>,
    /// How the clocks of the backup agent and the leader differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_error: Option<String>,
}

const fn is_zero(count: &i32) -> bool {
    *count == 0
}

/// A tree that was built from files.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TreeStatus {
    /// When the backup agent loaded this data.
    pub time: Time,
    /// The last transaction in the data.
    pub zxid: String,
    /// The digest of the data, which is a checksum of all znodes.
    pub digest: String,
    /// Number of znodes in the data.
    pub nodes: i64,
    /// The time of the last write in the data, in RFC 3339 with milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_write_time: Option<String>,
    /// What the backups could not prove about this data. Only a stored status has it, because such a restore is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// The first data of an ensemble. It appears when the members are ready for that data.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreStatus {
    /// The PVC of `spec.bootstrap.volumes` that had the newest data. Internal to the operator: it compares the PVCs only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// A summary of the restored data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tree: Option<TreeStatus>,
}

/// A migration that is under way.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationStatus {
    /// How many transactions the slowest member is behind the old ensemble.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// Number of client connections of the old servers. It is absent if they do not answer the four-letter word `srvr`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_clients: Option<i64>,
    /// The last transaction that an old server reported. Internal to the operator: a promotion needs a member that has this
    /// transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_zxid: Option<String>,
    /// What you or the operator have to do next in the migration.
    pub next_step: String,
}

/// A chroot that the ensemble has a record of, and that no ZkNode manages.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct OrphanedChroot {
    /// The path of the chroot.
    pub path: String,
    /// The last ZkNode of the chroot as `NAMESPACE/NAME`, if the record names it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zk_node: Option<String>,
    /// Whether the password of that ZkNode still works.
    pub password_valid: bool,
}
