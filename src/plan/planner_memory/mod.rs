//! What the planner remembers from one reconcile to the next, and cannot observe again.
//!
//! The planner gets a [`PlannerMemory`] with the resource, and returns the next one in its [`Plan`](crate::Plan). It never reads
//! a status. `stored.rs` converts the memory to and from the fields of the status, in which it outlasts the operator.
//!
//! [`History`](crate::History) is the other memory: it has only durations, lives in the process, and may be lost at any time.

mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use k8s_openapi::jiff::Timestamp;
use zk_crd::{
    BackupStatus, ElectionStatus, FileSystemStatus, HandoverStatus, LastCommit, LastRepair, LostPod,
    LostWrites, NetworkPolicyStatus, Phase, Problem, RequestStatus, RestoreStatus, StorageClassesStatus,
    VoteBound, ZkEnsemble,
};
use zk_member_api::Zxid;

use crate::membership::{MemberId, Membership};
use crate::revision::Revision;

/// The resource as the planner gets it: without a status, and with the memory that the status had.
#[derive(Clone, Debug)]
pub struct Ensemble {
    resource: Box<ZkEnsemble>,
    pub memory: PlannerMemory,
}

impl Ensemble {
    /// Whether the memory shows that the ensemble has begun.
    pub(crate) fn has_begun(&self) -> bool {
        self.memory.configuration.is_some()
    }
}

impl Deref for Ensemble {
    type Target = ZkEnsemble;

    fn deref(&self) -> &ZkEnsemble {
        &self.resource
    }
}

/// All that a reconcile leaves for the next one. The default is the memory of a new resource.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PlannerMemory {
    /// The committed configuration. It takes the place of the adapter's record if a user has deleted that.
    pub configuration: Option<Membership>,
    pub rollout: RolloutMemory,
    pub members: BTreeMap<MemberId, MemberMemory>,
    /// The leader that was asked to hand over, and how often.
    pub handover: Option<HandoverStatus>,
    /// The Secret for TLS between members. They may still need it while the spec no longer names it.
    pub quorum_secret: Option<String>,
    /// The storage classes that the spec named. Only a change of them gives members new volumes.
    pub storage_classes: Option<StorageClassesStatus>,
    /// What decides about the default NetworkPolicy. None before the first reconcile.
    pub network_policy: Option<NetworkPolicyStatus>,

    /// The voters that a recovery has let vote without data, since there last was a leader.
    pub begun_empty: BTreeSet<MemberId>,
    /// The voters whose lost volumes a recovery has given up.
    pub given_up: BTreeSet<MemberId>,
    /// The most that each starting voter can have acknowledged.
    pub vote_bounds: Vec<VoteBound>,
    /// Pods on nodes that did not answer. The adapter adds to them.
    pub lost_pods: Vec<LostPod>,
    /// The last transaction that the operator saw committed.
    pub last_commit: Option<LastCommit>,
    /// A loss that no user has acknowledged yet.
    pub lost_writes: Option<LostWrites>,

    /// The state of each request whose annotation is set.
    pub requests: Vec<RequestStatus>,
    /// The last value of each annotation that the operator has acted on.
    pub last_requests: BTreeMap<String, String>,

    /// What the backup agent has reported. The adapter renews it.
    pub backup: Option<BackupStatus>,
    /// Set once a restore has found all members empty. The adapter fills it in.
    pub restore: Option<RestoreStatus>,
    /// Whether the old data that a restore has found keeps the ensemble from being ready. None until it has found some.
    pub restore_skipped: Option<bool>,
    /// In a migration, the last transaction that an old server has reported.
    pub source_zxid: Option<Zxid>,

    /// Members forget these two when they restart.
    pub last_repair: Option<LastRepair>,
    pub elections: Vec<ElectionStatus>,

    /// Empty in a plan, because the adapter's findings have a part in it.
    pub reported: Reported,
}

/// The progress of the rollout to `revision`, and the templates that are known to work.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RolloutMemory {
    /// None before the first reconcile.
    pub phase: Option<Phase>,
    /// The target.
    pub revision: Revision,
    /// How many members run the target, of how many. A change of this text is progress.
    pub updated: String,
    pub started_at: Option<Timestamp>,
    pub progressed_at: Option<Timestamp>,
    pub completed_at: Option<Timestamp>,
    pub last_step: Option<String>,

    /// The last revision with which all members served.
    pub completed: Option<Revision>,
    /// The [release](crate::Release) of `completed`, so that a new operator can keep that template.
    pub completed_release: Option<String>,
    /// The base of `completed`, if its members can reload settings: see `reconcilers/reload.rs`.
    pub completed_base: Option<String>,
    /// The revisions in use with which some member has joined.
    pub joined: BTreeSet<Revision>,
    /// When `kubectl rollout restart` last ran. It is a part of the revision.
    pub restarted_at: Option<Timestamp>,
}

/// What a member that does not answer cannot tell, and what it never knew.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct MemberMemory {
    /// The last reading of how full its disk is.
    pub disk_percent: Option<u64>,
    /// The sizes to which that reading refers.
    pub file_system: Option<FileSystemStatus>,
    /// When it last had wrong data.
    pub diverged_at: Option<Timestamp>,
}

/// What the user was last told, as far as a decision depends on it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reported {
    /// Since when no client has been served. A hibernation counts too.
    pub unavailable_since: Option<Timestamp>,
    /// The problems, each with its start.
    pub problems: Vec<Problem>,
    pub last_copy: LastCopy,
}

/// Whether the backups may lack writes that a hibernation has to wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LastCopy {
    /// There are no backups, or the store has the last writes.
    #[default]
    NotNeeded,
    /// The store may lack writes.
    Open,
    /// The operator has given up waiting for them.
    Missed,
}

impl PlannerMemory {
    pub(crate) fn member(&self, id: MemberId) -> MemberMemory {
        self.members.get(&id).copied().unwrap_or_default()
    }

    /// The part that a later resource of the same name needs. It changes seldom. The last commit is left out, because restored
    /// volumes may be older on purpose, and so is the progress of a rollout.
    fn lasting(&self) -> Self {
        let rollout = RolloutMemory {
            phase: None,
            updated: String::new(),
            progressed_at: None,
            last_step: None,
            ..self.rollout.clone()
        };
        let sizes = |member: &MemberMemory| MemberMemory {
            file_system: member.file_system,
            ..MemberMemory::default()
        };

        Self {
            rollout,
            members: self.members.iter().map(|(id, member)| (*id, sizes(member))).collect(),
            lost_writes: self.lost_writes.clone(),
            storage_classes: self.storage_classes.clone(),
            network_policy: self.network_policy,
            quorum_secret: self.quorum_secret.clone(),
            begun_empty: self.begun_empty.clone(),
            last_requests: self.last_requests.clone(),
            restore: self.restore.clone(),
            ..Self::default()
        }
    }
}
