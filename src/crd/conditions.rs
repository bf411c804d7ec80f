//! The types and reasons of an ensemble's conditions.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The conditions of an ensemble. `True` is the healthy state for all but `Progressing`, `Degraded` and
/// `ReconciliationPaused`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConditionType {
    /// The ensemble is in the state that the spec asks for: it has the right members, each takes part, and each runs
    /// the current template.
    Ready,
    /// A leader serves with a synced quorum. Unknown if that depends on members that the operator cannot reach.
    Available,
    /// Members are being updated to the current template.
    Progressing,
    /// The user should look at the ensemble, although it may serve.
    Degraded,
    /// Every voter is synced with the leader.
    QuorumSynced,
    /// No members have different data at the same zxid, and none saw a digest that differs from its own. Unknown while
    /// a member does not answer, unless another member shows a difference.
    MembersConsistent,
    /// No member's disk is nearly full. Unknown while a member does not answer, unless another member's disk is nearly
    /// full.
    StorageHealthy,
    /// The data fits into the memory of the members, and none was killed for lack of memory in the last hour. Unknown while
    /// a member does not answer, unless one of these is false.
    MemoryHealthy,
    /// Members can use their data, and their epoch files are readable and match the values in memory. Unknown while a
    /// member does not answer, unless another member has a fault.
    EpochFilesHealthy,
    /// The members are those that the spec asks for, or the operator is changing them.
    ScaleAllowed,
    /// A user stopped the operator's steps for this ensemble.
    ReconciliationPaused,
    /// The backups are current and verified. Only ensembles with `spec.backup` have it.
    BackupHealthy,
    /// False if `spec.bootstrap` asks for a restore and the members already had data. No other ensemble has it.
    Restored,
    /// The operator reaches every member that the platform reports as ready.
    MembersReachable,
    /// The loss of one node, or of one zone among three or more, leaves a quorum. Only ensembles with several voters on a
    /// cluster have it.
    VotersSpread,
    /// False while the API server refuses a pod or a claim of a member. Otherwise it is absent.
    PodsAdmitted,
}

/// The reason of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    ApprovalNeeded,
    AsExpected,
    BackupDamaged,
    BackupFailed,
    BackupPending,
    BackupStale,
    Bootstrapping,
    CertificateNotReady,
    ClockWrong,
    DataUnusable,
    /// The leader refuses writes that add data, because its disk is full.
    DiskFull,
    DiskPressure,
    EpochFileUnhealthy,
    ExpansionNotSupported,
    ForeignLeader,
    GateClosed,
    /// This version of the operator cannot read the resource.
    Invalid,
    InvalidSize,
    ManyLeaders,
    MemberDown,
    /// A member has joined, and Kubernetes sends it no clients.
    MemberNotReady,
    MembersDivergent,
    MembersOutdated,
    MembersUnreachable,
    /// The leader refuses writes that add data, because the members have no memory for more.
    MemoryFull,
    /// The members observe the old ensemble, or take over from it.
    Migrating,
    MismatchSeen,
    /// Another object has a name that the ensemble needs.
    NameTaken,
    NoFacts,
    NoLeader,
    NoMajority,
    /// A member was asked to stop, and its node does not answer.
    NodeLost,
    NotPaused,
    /// A restore found data on the volumes, and left it there.
    OldDataFound,
    /// A member was killed for lack of memory.
    OutOfMemory,
    PausedByAnnotation,
    PodRefused,
    QuorumLost,
    QuorumServing,
    ResyncFailed,
    Resyncing,
    RetentionFailed,
    RollingOut,
    RolloutComplete,
    RolloutPaused,
    RolloutStalled,
    Scaling,
    SecretMissing,
    SelfCheckFailed,
    /// Voters share a node, and no other node can run one.
    TooFewNodes,
    /// A volume should grow and does not.
    VolumeNotGrown,
    VotersNotSynced,
    VotersShareNode,
    VotersShareZone,
}

impl std::fmt::Display for ConditionType {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The name of the variant is the name of the condition.
        write!(f, "{self:?}")
    }
}

impl std::fmt::Display for Reason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The name of the variant is the name of the reason.
        write!(f, "{self:?}")
    }
}

/// Reads the fields of a condition, which Kubernetes defines as texts.
pub trait ConditionExt {
    /// Whether it has this type.
    fn is(&self, kind: ConditionType) -> bool;
    /// Whether it is `True` or `False`. None is `Unknown`.
    fn holds(&self) -> Option<bool>;
    /// Whether it has this reason.
    fn because(&self, reason: Reason) -> bool;
}

impl ConditionExt for Condition {
    fn is(&self, kind: ConditionType) -> bool {
        self.type_ == kind.to_string()
    }

    fn holds(&self) -> Option<bool> {
        [("True", true), ("False", false)]
            .into_iter()
            .find(|(text, _)| self.status == *text)
            .map(|(_, holds)| holds)
    }

    fn because(&self, reason: Reason) -> bool {
        self.reason == reason.to_string()
    }
}
