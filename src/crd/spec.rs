//! `ZkEnsemble.spec`: what the user asks for, with the CEL rules that the API server enforces.

// The schema derive repeats each struct inside a function body, where `pub` has no effect.
#![allow(unreachable_pub)]

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::jiff::SignedDuration;
use kube::{CustomResource, KubeSchema};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::backup::{AgentSpec, BackupSpec};
use super::bootstrap::{BootstrapSpec, OldEnsembleSpec, RecoverySpec};
use super::metadata::InheritedMetadata;
use super::pod_template::{PodTemplate, described};
use super::protection::{AuthSpec, TlsSpec, also_accept_rule, implied_login_rule};
use super::quantity;
use super::service::ServiceSpec;
use super::status::ZkEnsembleStatus;
use super::surroundings::{DisruptionBudgetSpec, MetricsSpec, NetworkPolicySpec, Tenant};
use super::{config_keys, config_refusals};

/// The maximum number of voters. Every write waits for a majority of them, so more voters would only make writes
/// slower.
pub const MAX_VOTERS: i32 = 7;
/// The maximum number of observers.
pub const MAX_OBSERVERS: i32 = 16;
/// The maximum number of entries in `spec.config`. There are fewer allowed keys.
const MAX_CONFIG: usize = 128;
/// Longest configuration value in characters.
const MAX_CONFIG_VALUE: usize = 512;

/// The names of members, Services and labels are longer than that of the resource, and must not exceed 63 characters.
const NAME_MESSAGE: &str =
    "must be a DNS label of at most 40 characters that starts with a letter; members are named after it";
pub const ODD_MESSAGE: &str =
    "must be odd: an even number of voters tolerates no more failures than one voter fewer";
const IMAGE_MESSAGE: &str = "must not be empty or contain spaces";
const SIZE_MESSAGE: &str = "must be a size such as 10Gi, and more than zero";
const MAX_MESSAGE: &str = "must not be smaller than spec.storage.size";
const LOG_MESSAGE: &str = "cannot be added or removed: logs would be left behind";
const CLASS_MESSAGE: &str =
    "cannot change with one voter, because no other member has its data: first set spec.replicas to 3";
const DOMAIN_MESSAGE: &str = "is immutable: members know each other by names in it";

const DATA_CLASS_MOVES: &str = "self.spec.replicas > 1 || \
    (has(self.spec.storage.storageClassName) ? self.spec.storage.storageClassName : '') == \
    (has(oldSelf.spec.storage.storageClassName) ? oldSelf.spec.storage.storageClassName : '')";
const LOG_CLASS_MOVES: &str = "self.spec.replicas > 1 || !has(self.spec.storage.log) || !has(oldSelf.spec.storage.log) || \
    (has(self.spec.storage.log.storageClassName) ? self.spec.storage.log.storageClassName : '') == \
    (has(oldSelf.spec.storage.log.storageClassName) ? oldSelf.spec.storage.log.storageClassName : '')";
const SOME_SIZE: &str = "quantity(self).isGreaterThan(quantity('0'))";

const SAME_ORIGIN: &str = "(has(self.spec.bootstrap) && has(self.spec.bootstrap.ensemble)) == \
    (has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.ensemble))";
const SAME_REPLACED: &str = "!has(self.spec.bootstrap) || !has(self.spec.bootstrap.backup) || !has(self.spec.bootstrap.backup.replaces) || \
    has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.backup) && has(oldSelf.spec.bootstrap.backup.replaces) && \
    self.spec.bootstrap.backup.replaces == oldSelf.spec.bootstrap.backup.replaces";
const OTHER_CLAIMS: &str = "!has(self.spec.bootstrap) || !has(self.spec.bootstrap.volumes) || \
    self.spec.bootstrap.volumes.name != self.metadata.name";

/// The wanted state of a ZooKeeper ensemble.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "zkensemble.dev",
    version = "v1alpha1",
    kind = "ZkEnsemble",
    plural = "zkensembles",
    singular = "zkensemble",
    shortname = "zke",
    category = "zookeeper",
    namespaced,
    doc = "A ZkEnsemble describes one ZooKeeper ensemble. The operator runs its servers, which are called members, as pods.",
    status = "ZkEnsembleStatus",
    derive = "PartialEq",
    validation = Rule::new("size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message(NAME_MESSAGE),
    validation = Rule::new(DATA_CLASS_MOVES).message(CLASS_MESSAGE).field_path(".spec.storage.storageClassName"),
    validation = Rule::new(LOG_CLASS_MOVES).message(CLASS_MESSAGE).field_path(".spec.storage.log.storageClassName"),
    validation = Rule::new(SAME_ORIGIN).field_path(".spec.bootstrap.ensemble")
        .message("cannot be added or removed: it decides the ids of the members"),
    validation = Rule::new(SAME_REPLACED).field_path(".spec.bootstrap.backup.replaces")
        .message("cannot be added or changed: members would give up their data. Use `kubectl zk restore`"),
    validation = Rule::new(OTHER_CLAIMS).field_path(".spec.bootstrap.volumes.name")
        .message("must differ from the name of this ensemble, whose members would write to the old PVCs: rename the ensemble"),
    validation = also_accept_rule(0),
    validation = also_accept_rule(1),
    validation = also_accept_rule(2),
    validation = also_accept_rule(3),
    validation = implied_login_rule(),
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Replicas", type_ = "integer", json_path = ".status.replicas"),
    printcolumn(name = "Synced", type_ = "integer", json_path = ".status.synced"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Epoch", type_ = "integer", json_path = ".status.epoch", priority = "1"),
    printcolumn(name = "Zxid", type_ = "string", json_path = ".status.zxid", priority = "1"),
    printcolumn(name = "Divergent", type_ = "integer", json_path = ".status.divergent", priority = "1"),
    printcolumn(name = "Disk", type_ = "string", json_path = ".status.disk", priority = "1"),
    printcolumn(name = "Rollout", type_ = "string", json_path = ".status.rollout.phase", priority = "1"),
    printcolumn(name = "Activity", type_ = "string", json_path = ".status.activity", priority = "1"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ZkEnsembleSpec {
    /// Number of voters, which are the members that elect the leader and commit writes. It must be odd. Three voters tolerate the
    /// failure of one, and five that of two.
    #[serde(default = "three")]
    #[schemars(range(min = 1, max = 7))]
    #[x_kube(validation = Rule::new("self % 2 == 1").message(ODD_MESSAGE))]
    pub replicas: i32,

    /// Number of observers. An observer is a member that serves clients, but does not vote.
    #[serde(default)]
    #[schemars(range(min = 0, max = 16))]
    pub observers: i32,

    /// Set it to true to stop all members. Their PVCs, Services and names stay. `zk-operator local` ignores it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hibernate: bool,

    /// Container image of zk-server. It overrides `version`. With `zk-operator local`, `local:PATH` names a binary on your machine,
    /// relative to the manifest, and any other image means the binary from the command line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^[^ \\t\\n]+$')").message(IMAGE_MESSAGE))]
    pub image: Option<String>,

    /// Version of zk-server, which is the tag in the operator's repository of server images (the chart's `serverImage`). The
    /// default is the tag of `serverImage`, or else the operator's own version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[0-9A-Za-z_][0-9A-Za-z_.-]{0,127}$"))]
    pub version: Option<String>,

    /// CPU and memory of each member. By default a member requests 100m CPU and 128Mi memory, and has no limits. The server holds
    /// all data in memory, so request more for a large ensemble. An empty value, `{}`, requests nothing, but the kubelet evicts
    /// pods without requests first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "described::<Option<ResourceRequirements>>")]
    pub resources: Option<ResourceRequirements>,

    /// The PVC of each member: its size, its storage class, and whether it outlives the ensemble.
    #[serde(default)]
    pub storage: StorageSpec,

    /// Where a new ensemble gets its first data: from a running ensemble, old PVCs, a backup or a file. Without this field, the
    /// ensemble begins empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapSpec>,

    /// Turns on backups: scheduled snapshots and a continuous copy of the transaction log, in an object store or on a PVC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSpec>,

    /// Settings of the backup agents, which are the pods that write, verify and restore backups.
    #[serde(default, skip_serializing_if = "is_default")]
    pub backup_agent: AgentSpec,

    /// Labels and annotations for all Kubernetes objects of the ensemble except pods. For pods, use `podTemplate` and
    /// `backupAgent`. PVCs and Secrets get them only when they are created. A change restarts nothing. `zk-operator local` ignores
    /// it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub inherited_metadata: InheritedMetadata,

    /// Additions to the members' pods, such as tolerations or sidecars. After a change, the operator restarts the members one by
    /// one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pod_template: PodTemplate,

    /// The Services through which clients reach the ensemble.
    #[serde(default)]
    pub service: ServiceSpec,

    /// The PodDisruptionBudget, which protects the quorum while nodes are drained.
    #[serde(default)]
    pub pod_disruption_budget: DisruptionBudgetSpec,

    /// The NetworkPolicy that limits who may connect to the members.
    #[serde(default)]
    pub network_policy: NetworkPolicySpec,

    /// The PodMonitor through which Prometheus finds the members. It needs the Prometheus operator.
    #[serde(default)]
    pub metrics: MetricsSpec,

    /// TLS for clients and between members. The operator issues the certificates, unless you name Secrets with `tls.crt`, `tls.key` and
    /// `ca.crt`, as cert-manager writes them. Members reload changed certificates without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsSpec>,

    /// SASL authentication of clients, and whether the members require authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<AuthSpec>,

    /// Deprecated, because the members generate their own secret for the passwords of sessions. Whether they use a secret from the
    /// operator in its place. A change takes three rolling restarts, and ends no session.
    #[serde(default, skip_serializing_if = "is_default")]
    pub secret_session_passwords: bool,

    /// The other namespaces whose ZkNodes may use this ensemble. A ZkNode gives one application a chroot with its own credentials.
    /// If you remove an entry, the passwords of its ZkNodes stop working, and their data stays.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub tenants: Vec<Tenant>,

    // The description is in `config_schema`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "config_schema")]
    pub config: BTreeMap<String, String>,

    /// How the operator restarts members after a change.
    #[serde(default)]
    pub rollout: RolloutSpec,

    /// What the operator does about a member whose data differs from that of the majority. In a resync, the member replaces its
    /// data with a snapshot from the leader.
    #[serde(default)]
    pub resync: ResyncSpec,

    /// How long a member's volume may be lost before the operator gives the member a new one, for example `30m` or `1h30m`. A
    /// volume is lost while no node matches the node affinity of its PersistentVolume. The operator needs RBAC permissions to read
    /// nodes and PersistentVolumes, and a quorum of the other members must have all data. Without this field, the member waits
    /// until you run `kubectl zk replace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = 32), regex(pattern = r"^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$"))]
    pub replace_lost_members_after: Option<String>,

    /// DNS domain of the Kubernetes cluster. It is immutable, because members find each other by names in it. `zk-operator local`
    /// ignores it.
    #[serde(default = "cluster_local")]
    #[schemars(
        length(max = 253),
        regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$")
    )]
    #[x_kube(validation = Rule::new("self == oldSelf").message(DOMAIN_MESSAGE))]
    pub cluster_domain: String,
}

/// The volume of each member. Local mode has no volumes and ignores it.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!has(self.autoExpand) || quantity(self.autoExpand.max).compareTo(quantity(self.size)) >= 0")
        .message(MAX_MESSAGE).field_path(".autoExpand.max"),
    validation = Rule::new("has(self.log) == has(oldSelf.log)").message(LOG_MESSAGE).field_path(".log")
)]
pub struct StorageSpec {
    /// Least size of each member's data volume. If you raise it, the volumes grow. If you lower it, they keep their size, and only new
    /// volumes are smaller.
    #[serde(default = "ten_gi")]
    #[schemars(schema_with = "volume_size")]
    pub size: String,

    /// Storage class of the data volumes. The default is the cluster's default class. If you change the class, the members get new
    /// volumes one at a time, the leader last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class_name: Option<String>,

    /// What happens to the members' PVCs when you delete the ZkEnsemble. `Retain` keeps them, and `Delete` deletes them.
    #[serde(default)]
    pub reclaim_policy: ReclaimPolicy,

    /// A separate volume for the transaction logs, for example on a faster disk. It cannot be added or removed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<LogStorageSpec>,

    /// Makes the operator grow a volume that fills up. The storage class must allow expansion. Without this field, volumes grow
    /// only when you raise `size`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_expand: Option<AutoExpandSpec>,
}

/// The volume of a member's transaction logs.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct LogStorageSpec {
    /// Least size of each member's volume for transaction logs. A change works as for the data volume.
    #[schemars(schema_with = "volume_size")]
    pub size: String,

    /// Storage class of the volumes for transaction logs. The default is the cluster's default class. If you change the class, the
    /// members get new volumes one at a time, the leader last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class_name: Option<String>,
}

/// Automatic growth of a volume that fills up. Each member's volume grows separately, if its storage class allows it.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AutoExpandSpec {
    /// How full a volume must be, in percent, before the operator grows it.
    #[serde(default = "eighty")]
    #[schemars(range(min = 50, max = 95))]
    pub threshold: i32,

    /// How much the operator adds to a volume each time, such as `10Gi`.
    #[serde(default = "ten_gi")]
    #[schemars(length(max = 32), regex(pattern = quantity::PATTERN))]
    #[x_kube(validation = Rule::new(SOME_SIZE).message(SIZE_MESSAGE))]
    pub step: String,

    /// The size up to which a volume grows automatically.
    #[schemars(length(max = 32), regex(pattern = quantity::PATTERN))]
    pub max: String,
}

/// What happens to the volumes when the resource is deleted.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReclaimPolicy {
    /// Volumes stay.
    #[default]
    Retain,
    /// Volumes are deleted with the resource.
    Delete,
}

/// How the operator restarts members after a change.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RolloutSpec {
    /// Set it to true to stop a rolling restart. The operator then restarts no member, but still starts members that are missing.
    #[serde(default)]
    pub paused: bool,

    /// Whether a rolling restart waits for your approval before it restarts the leader. `kubectl zk approve` gives the approval, by
    /// setting the annotation `zkensemble.dev/approve-rollout` to `status.rollout.revision`.
    #[serde(default)]
    pub supervised: bool,

    /// Seconds for which a restarted member must have been back in the quorum before the next member is restarted.
    #[serde(default = "ten")]
    #[schemars(range(min = 0, max = 3600))]
    pub settle_seconds: i32,

    /// How many transactions a member may be behind the leader and still count as caught up.
    #[serde(default = "thousand")]
    #[schemars(range(min = 0, max = 1_000_000_000))]
    pub max_lag_zxids: i64,

    /// Seconds that a stopping member gets to hand over leadership and close its client connections. Kubernetes kills it 15 s
    /// after this time.
    #[serde(default = "sixty")]
    #[schemars(range(min = 1, max = 86_400))]
    pub drain_seconds: i32,

    /// Seconds that a restarted member may take to rejoin the ensemble. After that, the operator reports that the rollout has
    /// stalled.
    #[serde(default = "six_hundred")]
    #[schemars(range(min = 1, max = 86_400))]
    pub progress_deadline_seconds: i32,
}

/// What the operator does about a member whose data differs from the majority's.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ResyncSpec {
    /// Who starts the resync of a member with divergent data. With `Automatic`, the operator does, as soon as a majority of the
    /// voters agrees on other data. With `Manual`, you run `kubectl zk resync`. The member retains a copy of its previous data.
    #[serde(default)]
    pub policy: ResyncPolicy,
}

/// Who decides that a member replaces its data with the leader's.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ResyncPolicy {
    /// The operator, as soon as a majority of the voters agrees on other data. The member keeps a copy of its old data.
    #[default]
    Automatic,
    /// The user, with the annotation `zkensemble.dev/resync`.
    Manual,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
fn three() -> i32 {
    3
}
fn ten() -> i32 {
    10
}
fn eighty() -> i32 {
    80
}
fn sixty() -> i32 {
    60
}
fn six_hundred() -> i32 {
    600
}
fn thousand() -> i64 {
    1000
}
fn cluster_local() -> String {
    "cluster.local".to_owned()
}
fn ten_gi() -> String {
    "10Gi".to_owned()
}

impl Default for StorageSpec {
    fn default() -> Self {
        Self {
            size: ten_gi(),
            storage_class_name: None,
            reclaim_policy: ReclaimPolicy::Retain,
            log: None,
            auto_expand: None,
        }
    }
}

impl Default for RolloutSpec {
    fn default() -> Self {
        Self {
            paused: false,
            supervised: false,
            settle_seconds: ten(),
            max_lag_zxids: thousand(),
            drain_seconds: sixty(),
            progress_deadline_seconds: six_hundred(),
        }
    }
}

/// The number of seconds of a text such as `1h30m`.
fn duration_seconds(text: &str) -> Option<i64> {
    let plain = text.bytes().all(|byte| byte.is_ascii_digit() || b"hms".contains(&byte));
    let duration: SignedDuration = text.parse().ok().filter(|_| plain)?;
    Some(duration.as_secs())
}

impl ZkEnsembleSpec {
    /// The ensemble from which this one migrates, or has migrated.
    #[must_use]
    pub fn old_ensemble(&self) -> Option<&OldEnsembleSpec> {
        self.bootstrap.as_ref()?.ensemble.as_ref()
    }

    /// The backup from which this ensemble is restored.
    #[must_use]
    pub fn recovery(&self) -> Option<&RecoverySpec> {
        self.bootstrap.as_ref()?.backup.as_ref()
    }

    /// Whether the first voter begins with a snapshot: of a backup, of old volumes, or from a file.
    #[must_use]
    pub fn restores(&self) -> bool {
        self.bootstrap.is_some() && self.old_ensemble().is_none()
    }

    /// What is added to the usual ids, so that they differ from those of the old ensemble.
    #[must_use]
    pub fn id_offset(&self) -> u64 {
        self.old_ensemble().map_or(0, |old| old.first_id.unsigned_abs().saturating_sub(1).into())
    }

    /// Seconds after which a member without a node gets a new volume automatically. None means never.
    #[must_use]
    pub fn replace_after_seconds(&self) -> Option<i64> {
        duration_seconds(self.replace_lost_members_after.as_ref()?)
    }

    /// Whether the resource names the image or version of zk-server, so that a new operator does not change it.
    #[must_use]
    pub fn is_pinned(&self) -> bool {
        self.image.is_some() || self.version.is_some()
    }
}

/// Schema for the size of a volume.
fn volume_size(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "maxLength": 32,
        "pattern": quantity::PATTERN,
        "x-kubernetes-validations": [
            { "rule": SOME_SIZE, "message": SIZE_MESSAGE },
        ],
    })
}

/// Schema for `spec.config`: the allowed keys of [`config_keys::config_keys`] as CEL rules.
fn config_schema(_: &mut SchemaGenerator) -> Schema {
    let rules: Vec<Value> = config_keys::rules()
        .into_iter()
        .map(|(rule, message)| json!({ "rule": rule, "message": message }))
        .chain([config_refusals::rule()])
        .collect();
    let description = "Additional zoo.cfg settings, such as `maxClientCnxns: \"200\"`. Every value is a string. Members reload some keys while \
         they run. For the others, the operator restarts the members one by one. The manual lists the allowed keys in \
         docs/reference/settings.md, and the values that the operator sets in docs/reference/operator-defaults.md.";
    json_schema!({
        "description": description,
        "type": "object",
        "maxProperties": MAX_CONFIG,
        "additionalProperties": { "type": "string", "maxLength": MAX_CONFIG_VALUE, "pattern": "^[^\\n\\r]+$" },
        "x-kubernetes-validations": rules,
    })
}
