//! The types and reasons of an ensemble's conditions.
//!
//! Users see the names of the variants, and `docs/reference/conditions.md` is generated from their doc comments.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};

/// The conditions of an ensemble. `True` is the healthy state for all but `Progressing`, `Degraded`, `Stalled` and
/// `ReconciliationPaused`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConditionType {
    /// `Ready` is true when the ensemble is as its spec asks: it has the right members, each takes part, and each runs the current
    /// pod template.
    Ready,
    /// `Available` is true when a leader serves clients with a synced quorum. It is unknown if that depends on members that the
    /// operator cannot reach.
    Available,
    /// `Progressing` is true while the operator starts or stops the members, or restarts them with the current pod template.
    Progressing,
    /// `Degraded` is true when the ensemble needs your attention, although it may still serve clients. A member that restarts
    /// counts only after 5 minutes.
    Degraded,
    /// `Stalled` is true when the operator cannot reach the state that the spec asks for until you change something. Flux reports
    /// that as a failure.
    Stalled,
    /// `QuorumSynced` is true when every voter is synced with the leader.
    QuorumSynced,
    /// `MembersConsistent` is true when all members have the same data at the same zxid, and none saw a digest (a checksum of all
    /// znodes) that differs from its own. It is unknown while a member does not answer, unless another member shows a difference.
    MembersConsistent,
    /// `StorageHealthy` is true when no member's disk is nearly full. It is unknown while a member does not answer, unless another
    /// member's disk is nearly full.
    StorageHealthy,
    /// `MemoryHealthy` is true when the data fits into the memory of the members, and no member was killed for lack of memory in
    /// the last hour. It is unknown while a member does not answer and the others show no problem.
    MemoryHealthy,
    /// `LatencyHealthy` exists only while it is false: the writes at a member have been slow for a minute. The message names the cause.
    LatencyHealthy,
    /// `EpochFilesHealthy` is true when all members can use their data, and their files `acceptedEpoch` and `currentEpoch` are
    /// readable and match the values in memory. It is unknown while a member does not answer, unless another member has a fault.
    EpochFilesHealthy,
    /// `ScaleAllowed` is true when the ensemble has the members that the spec asks for, or while the operator adds or removes
    /// members. It is false when something blocks that change.
    ScaleAllowed,
    /// `ReconciliationPaused` is true after `kubectl zk pause`, which stops the operator from changing this ensemble.
    ReconciliationPaused,
    /// `BackupHealthy` is true when the backups are current and verified. Only ensembles with `spec.backup` have this condition.
    BackupHealthy,
    /// `Restored` is false if `spec.bootstrap` asks for a restore, but the members' PVCs already had data. `Ready` is then false
    /// too. Otherwise the condition is absent.
    Restored,
    /// `MembersReachable` is true when the operator can reach every member that Kubernetes reports as ready.
    MembersReachable,
    /// `VotersSpread` is true when a quorum would survive the loss of any one node, and of any one zone if there are three or more.
    /// Only ensembles with three or more voters on Kubernetes have this condition.
    VotersSpread,
    /// `PodsAdmitted` is false while the API server refuses a pod or a PVC of a member, for example because of a quota. Otherwise
    /// the condition is absent.
    PodsAdmitted,
    /// `SettingsEffective` is false while a key of `spec.config` has no effect because of another setting. Otherwise the condition
    /// is absent.
    SettingsEffective,
    /// `KeeperFlags` is false while a member should announce the extensions of ClickHouse Keeper to its clients, but announces
    /// none. Otherwise the condition is absent.
    KeeperFlags,
    /// `ChrootsManaged` is false while the password of a chroot works although the operator finds no `ZkNode` for it, as after a
    /// restore. Otherwise the condition is absent.
    ChrootsManaged,
}

/// The reason of a condition or of a problem.
///
/// The order matters: `status.problems` is sorted by it. Each reason has a row in `src/plan/status/kinds.rs`.
#[derive(Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    // Problems, worst first.
    /// Another Kubernetes object already has a name that the ensemble needs for one of its own.
    NameTaken,
    /// Members run a zk-server that is too old for this operator, or `spec.version` asks for one. The message names the oldest
    /// version that it can manage.
    ServerTooOld,
    /// No member that answers is the leader.
    NoLeader,
    /// A member leads, and fewer than a majority of the voters are synced with it.
    QuorumLost,
    /// Several members report that they lead.
    ManyLeaders,
    /// A member is the leader of other voters than those of this ensemble.
    ForeignLeader,
    /// Members have different data, and no majority of the voters agrees. You must decide which data is right.
    NoMajority,
    /// The PVC of a member was deleted, so the member loses its data when its pod ends.
    ClaimDeleted,
    /// The leader refuses writes that add data, because its disk is full, or that of a follower which it needs for a quorum.
    DiskFull,
    /// The leader refuses writes that add data, because the members have no memory for more.
    MemoryFull,
    /// The ensemble has lost committed writes: its members continued from an earlier state.
    WritesLost,
    /// A member has retained transactions that its leader never had. Acknowledged writes may be lost.
    HistoryKept,
    /// A member has other data than the majority of the voters at the same zxid.
    MembersDivergent,
    /// A member cannot use the data on its volume.
    DataUnusable,
    /// Members serve no clients, because they suspect that their data has diverged and no quorum has confirmed it.
    DataInDoubt,
    /// After a transaction, a member computed another digest (a checksum of all znodes) than the leader sent.
    MismatchSeen,
    /// A member could not replace its data with the leader's.
    ResyncFailed,
    /// The file `acceptedEpoch` or `currentEpoch` of a member cannot be read, or differs from the value in memory.
    EpochFileUnhealthy,
    /// A member's own check found a fault in its files.
    SelfCheckFailed,
    /// The node of a member does not answer, or no node can use or mount its volume.
    NodeLost,
    /// The disk of a member is nearly full.
    DiskPressure,
    /// A member has no leader, and its handshake of TLS or SASL with another member fails.
    HandshakeFailed,
    /// For a minute, the median write at a member has taken 250 ms or more.
    WritesSlow,
    /// A Secret that members need does not exist. Running members go on, and no member can start.
    SecretMissing,
    /// The Secret of `spec.auth` has no valid `jaas.conf`, or a Secret of `spec.tls` lacks a file, the right key or the members' host name. Running members
    /// keep the last good files, and no member can start with that Secret.
    SecretInvalid,
    /// cert-manager has not issued the certificate that `issuerRef` asks for, or its Secret has no `ca.crt`.
    CertificateNotReady,
    /// The API server refuses a pod or a PVC of a member, for example because of a quota or a policy.
    PodRefused,
    /// `spec.replicas` is even, or not from 1 to 7.
    InvalidSize,
    /// The rolling restart has stopped: a member fails with the new pod template, or `spec.rollout.progressDeadlineSeconds` passed
    /// without progress.
    RolloutStalled,
    /// A member is not running, or has not joined the leader.
    MemberDown,
    /// The operator gets no answer from members that may still serve clients.
    MembersUnreachable,
    /// A member is replacing its data with the leader's.
    Resyncing,
    /// Some voters are not synced with the leader.
    VotersNotSynced,
    /// A member has joined the ensemble, but its pod is not ready, so Kubernetes sends it no clients.
    MemberNotReady,
    /// The kernel killed a member for lack of memory in the last hour.
    OutOfMemory,
    /// A volume should grow, and its storage class does not allow it.
    ExpansionNotSupported,
    /// A volume should grow and does not.
    VolumeNotGrown,
    /// `spec.bootstrap` asks for a restore, but the PVCs already had data. The operator left that data in place.
    OldDataFound,
    /// No backup can be restored, because the backups are corrupt.
    BackupDamaged,
    /// The backup agent cannot write or verify a backup.
    BackupFailed,
    /// The backup has been behind the ensemble for more than 5 minutes.
    BackupStale,
    /// The backup agent did not confirm a last copy when the ensemble began to hibernate. The last writes may be only on the volumes.
    LastCopyMissed,
    /// The times of the backups cannot be trusted, because a clock is or was wrong.
    ClockWrong,
    /// The backup agent cannot delete expired backups.
    RetentionFailed,
    /// One node has so many voters that its loss ends the quorum.
    VotersShareNode,
    /// One zone has so many voters that its loss ends the quorum.
    VotersShareZone,
    /// Voters share a node, and no other node can run one.
    TooFewNodes,
    /// The password of a chroot works, and the operator finds no `ZkNode` for it. `status.orphanedChroots` lists such chroots.
    ChrootOrphaned,
    /// A key of `spec.config` has no effect, because another part of the spec defeats it.
    SettingsConflict,
    /// A member announces none of the extensions of ClickHouse Keeper. The message says why.
    FlagsOff,

    // States that are no problem, in alphabetical order.
    /// A supervised rollout waits for `kubectl zk approve` before it restarts the leader.
    ApprovalNeeded,
    /// The condition has its healthy value.
    AsExpected,
    /// The backup agent is starting, or has yet to write and verify a backup.
    BackupPending,
    /// The operator is starting the first members of a new ensemble.
    Bootstrapping,
    /// The next restart or change of members waits until it is safe. The message says for what.
    GateClosed,
    /// `spec.hibernate` is true, and all members have stopped.
    Hibernated,
    /// `spec.hibernate` is true, and the operator is stopping the members.
    Hibernating,
    /// This version of the operator cannot read the resource.
    Invalid,
    /// Some members do not run the current pod template yet.
    MembersOutdated,
    /// A migration is under way: the members are observers of the old ensemble, or are taking over from it.
    Migrating,
    /// Members do not answer the operator, so their state is unknown.
    NoFacts,
    /// The annotation `zkensemble.dev/pause` is not `"true"`.
    NotPaused,
    /// The operator takes no steps, because the annotation `zkensemble.dev/pause` is `"true"`.
    PausedByAnnotation,
    /// A majority of the voters is synced with the leader, and clients are served.
    QuorumServing,
    /// The operator is starting or restarting members.
    RollingOut,
    /// Every member runs the current pod template.
    RolloutComplete,
    /// The operator restarts no member, because `spec.rollout.paused` or the annotation `zkensemble.dev/pause` is set.
    RolloutPaused,
    /// The operator is adding or removing members.
    Scaling,
    /// Some members have not reloaded the settings of `spec.config` yet.
    SettingsPending,
    /// The storage class has changed, and some members still have volumes of another one.
    VolumesOutdated,
}

impl std::fmt::Display for ConditionType {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The name of the variant is the name of the condition.
        write!(f, "{self:?}")
    }
}

impl Reason {
    /// The reason with this name. None if only another version of the operator knows it.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::deserialize(StrDeserializer::<Error>::new(name)).ok()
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
        match self.status.as_str() {
            "True" => Some(true),
            "False" => Some(false),
            _ => None,
        }
    }

    fn because(&self, reason: Reason) -> bool {
        self.reason == reason.to_string()
    }
}
