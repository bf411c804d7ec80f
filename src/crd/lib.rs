//! The `ZkEnsemble` custom resource: what a user asks for (`spec`) and what the operator found (`status`).
//!
//! No code here connects to a cluster, or evaluates a rule. The limits and the CEL rules go into the CRD, with which the API
//! server and local mode check a resource. The operator never writes to `spec`.

// The unit tests reuse the generic code that the library has compiled.
#[cfg(test)]
extern crate zk_crd as _;

mod annotations;
mod backup;
mod bootstrap;
mod conditions;
mod config_keys;
mod config_refusals;
mod config_values;
mod data_status;
pub mod generate;
mod metadata;
mod node;
mod own_secrets;
mod pod_template;
mod protection;
mod quantity;
mod service;
mod sizes;
mod spec;
mod status;
pub mod strict;
mod surroundings;
mod words;

pub use annotations::{
    ACKNOWLEDGE, APPROVE, ASSUME_NEW_VOLUMES, BACKUP, DRILL, FENCE, KUBECTL_RESTARTED_AT, LEAD, MOVE, PAUSE,
    PROMOTE, RECOVER, REPLACE, REPLACE_CA, RESTARTED_AT, RESYNC, SKIP_DRY_RUN,
};
pub use backup::{AgentSpec, BackupSpec, Encryption, SecretKey, StoreSpec};
pub use bootstrap::{BootstrapSpec, OldEnsembleSpec, OldVolumesSpec, Preset, RecoverySource, RecoverySpec};
pub use conditions::{ConditionExt, ConditionType, Reason};
pub use config_keys::{ConfigKey, config_keys};
pub use config_values::ValueKind;
pub use data_status::{BackupStatus, MigrationStatus, OrphanedChroot, RestoreStatus, TreeStatus};
pub use metadata::InheritedMetadata;
pub use node::{LimitsSpec, NodeReclaimPolicy, ZkNode, ZkNodeSpec, ZkNodeStatus};
pub use own_secrets::ACTS_SUFFIX;
pub use pod_template::{PodTemplate, PodVolume};
pub use protection::{AuthSpec, ClientAuth, ClientTlsSpec, IssuerRef, Login, QuorumTlsSpec, TlsSpec};
pub use quantity::{Quantity, canonical, in_words, shortest, thousandths};
pub use service::{
    ExternalAccess, ExternalTrafficPolicy, IpFamilies, IpFamily, IpFamilyPolicy, MEMBER_ID,
    MemberServiceSpec, MemberServiceType, ServiceSpec, ServiceType, TrafficDistribution,
};
pub use sizes::Sizes;
pub use spec::{
    AutoExpandSpec, LogStorageSpec, MAX_OBSERVERS, MAX_VOTERS, ODD_MESSAGE, ReclaimPolicy, ResyncPolicy,
    ResyncSpec, RolloutSpec, StorageSpec, ZkEnsemble, ZkEnsembleSpec,
};
pub use status::{
    ConfigurationStatus, ElectionStatus, FileSystemStatus, HandoverStatus, LastCommit, LastRepair, LostPod,
    LostWrites, MemberStatus, NetworkPolicyStatus, NextCommand, Problem, RESTORING, RequestState,
    RequestStatus, RolloutStatus, StorageClassesStatus, VolumesStatus, VoteBound, ZkEnsembleStatus,
};
pub use surroundings::{
    DisruptionBudgetSpec, MetricsSpec, NetworkPolicyMode, NetworkPolicySpec, Tenant, TenantQuota,
};
pub use words::{MemberState, Phase, RequestKind, Word};

/// Prefix of a `spec.image` that names a zk-server binary on this machine. Only for local mode.
pub const LOCAL_IMAGE: &str = "local:";

impl ZkEnsemble {
    /// The value of the annotation `key`, if it is set.
    #[must_use]
    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(key).map(String::as_str)
    }

    /// The resource's name. Empty only for an object that was never validated.
    #[must_use]
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// The start of a command of the plugin in a message. Without the namespace, a pasted command could act on another
    /// ensemble of the same name.
    #[must_use]
    pub fn plugin(&self) -> String {
        self.in_namespace("kubectl zk")
    }

    /// The same for `program`, such as `kubectl`.
    #[must_use]
    pub fn in_namespace(&self, program: &str) -> String {
        let namespace = self.metadata.namespace.as_ref();
        namespace.map_or_else(|| program.to_owned(), |namespace| format!("{program} -n {namespace}"))
    }

    /// The name and the offset of the ids, which together say which member runs in a pod.
    #[must_use]
    pub fn numbering(&self) -> (&str, u64) {
        (self.name(), self.spec.id_offset())
    }

    /// After a restore in place: the uid of the resource that this one has replaced.
    #[must_use]
    pub fn replaced_uid(&self) -> Option<&str> {
        self.spec.recovery()?.replaces.as_deref()
    }

    /// Whether the last status shows that a quorum has had data.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.configuration.is_some())
    }

    /// Whether a user asked the members to take over from the old ensemble.
    #[must_use]
    pub fn wants_promotion(&self) -> bool {
        self.annotation(PROMOTE) == Some("true")
            || self.spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.promote)
    }

    /// Whether a user stopped all steps of the operator for this ensemble.
    #[must_use]
    pub fn reconciliation_paused(&self) -> bool {
        self.annotation(PAUSE) == Some("true")
    }
}
