//! `ZkEnsemble.spec.bootstrap`: where the first data of an ensemble comes from.

// The schema derive repeats each struct inside a function body, where `pub` has no effect.
#![allow(unreachable_pub)]

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::backup::StoreSpec;
use super::protection::secret_name;

/// Where the first data comes from. It has no effect on the data of an ensemble that has begun.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("[has(self.ensemble), has(self.volumes), has(self.backup), self.file].exists_one(given, given)")
        .message("needs exactly one of ensemble, volumes, backup and file"),
    validation = Rule::new("!self.promote || has(self.ensemble)").message("needs spec.bootstrap.ensemble").field_path(".promote")
)]
pub struct BootstrapSpec {
    /// Migrates from a running ZooKeeper ensemble. The new members join it as observers, and serve clients, until you promote them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ensemble: Option<OldEnsembleSpec>,
    /// Set it to true to finish a migration. The new members take over from the old `ensemble` as soon as none of its voters runs.
    #[serde(default)]
    pub promote: bool,
    /// Copies the data from the PVCs of a stopped ZooKeeper ensemble in this namespace. The operator takes the newest data, and
    /// does not change the PVCs. They must be called `CLAIM-NAME-0`, `CLAIM-NAME-1` and so on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volumes: Option<OldVolumesSpec>,
    /// Restores a backup that an ensemble with `spec.backup` wrote. Without `time` and `zxid`, the operator restores the latest
    /// state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<RecoverySpec>,
    /// Set it to true to make the new ensemble wait until you load a snapshot file with `kubectl zk restore NAME FILE`.
    #[serde(default)]
    pub file: bool,
}

/// A running ensemble.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct OldEnsembleSpec {
    /// All servers of the old ensemble, as its zoo.cfg lists them: `server.1=HOST:2888:3888;2181`.
    #[schemars(
        length(min = 1, max = 32),
        inner(length(max = 512), regex(pattern = r"^server\.[0-9]+ *= *[-a-zA-Z0-9_.:;\[\]]+$"))
    )]
    pub servers: Vec<String>,
    /// The id of the first new voter: 1, 21, 41, 61 or 81. The old ensemble must not use the new ids.
    #[serde(default = "highest_first_id")]
    #[x_kube(
        validation = Rule::new("self in [1, 21, 41, 61, 81]").message("must be 1, 21, 41, 61 or 81"),
        validation = Rule::new("self == oldSelf").message("is immutable: the ids are on the volumes")
    )]
    pub first_id: i32,
    /// The Secret with `tls.crt`, `tls.key` and `ca.crt` that the old servers accept. Set it if they use TLS between each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<SecretName>,
    /// The Secret whose `jaas.conf` has the sections `QuorumServer` and `QuorumLearner` of the old servers. Set it if they use SASL
    /// between each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<SecretName>,
}

/// A Secret.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SecretName {
    /// The name of a Secret in the namespace of the ensemble.
    #[schemars(schema_with = "secret_name")]
    pub secret_name: String,
}

/// The volume claims of a stopped ensemble in this namespace. They are called `CLAIM-NAME-0`, `CLAIM-NAME-1`, ....
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct OldVolumesSpec {
    /// The chart, operator or image that ran the old ensemble. It gives the defaults for the names of the PVCs and the directories.
    pub preset: Preset,
    /// The name of the old pods without their number, such as `zookeeper` for `zookeeper-0`.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// The first part of the names of the PVCs with `dataDir`, such as `data` for `data-zookeeper-0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_claim: Option<String>,
    /// The directory on the old data volumes that contains `version-2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<String>,
    /// The first part of the names of the PVCs with `dataLogDir`, if the transaction logs have their own volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_claim: Option<String>,
    /// The directory that contains the `version-2` with the transaction logs. It is on the PVCs of `logClaim`, or else on those of
    /// `dataClaim`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_dir: Option<String>,
    /// The numbers of old PVCs to leave out. The remaining PVCs must belong to a majority of the old voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skip: Vec<i32>,
}

/// The known layouts of volumes.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    Bitnami,
    Strimzi,
    Pravega,
    Stackable,
    Official,
    Confluent,
    Hosts,
}

/// A backup, and the point to restore. Without `time` and `zxid`, that is the end of the backup.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.time) || !has(self.zxid)").message("takes time or zxid, not both"))]
pub struct RecoverySpec {
    /// The backup destination to restore from, with its credentials.
    pub source: RecoverySource,
    /// Restores the data as it was at this time. Include the time zone, as in `2027-01-31T12:00:00Z`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub time: Option<String>,
    /// Restores the data up to and including this transaction. Put it in quotes, as in `"0x300000004"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^0x[0-9a-fA-F]{1,16}$"))]
    pub zxid: Option<String>,
    /// `kubectl zk restore` sets this to the UID of the resource that a restore in place replaces. Each member then moves the data on
    /// its PVC into a directory of retained data, once for this value. It cannot be added to a resource that exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = r"^[-0-9A-Za-z]+$"))]
    pub replaces: Option<String>,
}

/// The backups of one ensemble.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RecoverySource {
    #[serde(flatten)]
    pub store: StoreSpec,
    /// The name of the ensemble that wrote the backups. The default is the name of this ensemble.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub server_name: Option<String>,
    /// The UID of the ensemble that wrote the backups. Set it if several ensembles of the same name wrote to this destination.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub uid: Option<String>,
    /// Whether the restore writes nothing into the source, as for a clone. Otherwise it counts itself there, so that the clients of
    /// an earlier restore can connect to this one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
}

fn highest_first_id() -> i32 {
    81
}
