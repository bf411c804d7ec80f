//! Admin actions: what an operator may ask of a running member, and the results. [`crate::peer`] carries them out.
//!
//! An action that must survive the process first writes a [`Marker`] to disk. The member treats a marker in the same way
//! whether it has just written it or finds it at a start. So after a crash at any moment, an action is either carried out
//! or not begun.

use std::sync::Arc;

use zk_jute::damage::{LogPosition, TrustedHistory};
use zk_jute::epochs::Lineage;
use zk_jute::records::Id;
use zk_jute::{Epoch, ServerId, Zxid};

use crate::config::{Membership, reconfig};
use crate::tree::DataTree;

/// Why a member of an ensemble refuses [`AdminAction::Restore`], and what to do instead.
pub const NOT_IN_ENSEMBLE: &str = "an ensemble is restored by its files: stop all members, give each the snapshot as version-2/snapshot.0 and nothing \
                                   else there, and start them";

/// Why a member refuses [`AdminAction::Restore`] to its `caller`, and what to do instead.
pub const NOT_REPLACEABLE: &str = "Not authorized: a restore would replace nodes on which this identity lacks a permission. Authenticate as the \
                                   super user, or set admin.restore.enabled=true, with which the ACL of / alone decides";

/// Number of one admin action. The adapter assigns it and never reuses it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ActionId(pub u64);

/// One admin action.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AdminAction {
    /// Take part in nothing, from now on and across restarts, until [`Self::Unfence`]: no votes, no acknowledgements, no
    /// clients.
    Fence { reason: Arc<str> },
    /// Take part again.
    Unfence,
    /// Let the data of this member count as it is. If its files lack writes, the member gives those up, and votes. If it is
    /// suspected of divergence, its tree counts until the member has served a write, or its process ends.
    Trust,
    /// Let this member vote with its empty history, as upstream's file `initialize` does. A new ensemble begins so.
    /// Every voter must answer that it has no history either, except those in `without`: the operator knows that they have
    /// never had a disk. With `assume_new`, a person says so of each voter that stays silent.
    Initialize { without: Vec<ServerId>, assume_new: bool },
    /// The same after a majority has lost its data, if a person has decided that the copy of this voter counts. No other
    /// voter may have more than that copy, and voters that are gone need not answer. A member whose data cannot be used, or
    /// that is in a resync, first drops the log position that it requires of candidates: it answers [`ActionResult::GaveUp`],
    /// and a second request lets it vote.
    InitializeBeside(ServerId),
    /// Let a member with a new disk vote for each candidate whose log reaches this position. The operator has seen that the
    /// member acknowledged nothing later on its old disk.
    BoundVote(LogPosition),
    /// Quarantine all data and begin again from a leader's snapshot. Only if the others are a quorum without this
    /// member.
    Resync { reason: Arc<str> },
    /// Move all data to a kept history, and begin empty. Only if the others are a quorum that serves in an epoch before
    /// `own_epoch`, which is that of this member's history when it requested this.
    Yield { own_epoch: Epoch },
    /// Hand the leadership over to `successor`, or to the best follower, and stay in the ensemble.
    Resign { successor: Option<ServerId> },
    /// Make this snapshot the whole history of a standalone server or a new member (upstream's admin command `restore`).
    /// Its sessions end, unless `keep_sessions`. With `caller`, the ACLs of all nodes must allow it to these identities.
    Restore { tree_snapshot: UploadedSnapshot, keep_sessions: bool, caller: Option<Vec<Id>> },
    /// Write a snapshot now (upstream's admin command `snapshot` without streaming).
    Snapshot,
    /// Begin a snapshot, and do not wait for its end.
    BeginSnapshot,
    /// Ask the leader to hand over to this member.
    Lead,
    /// Change the members, as a client's `reconfig` does. Only the leader can.
    Reconfig(MembersChange),
}

/// What a client's `reconfig` request holds; see [`reconfig::ReconfigRequest`], to which it is the same.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MembersChange {
    pub joining: Option<Arc<str>>,
    pub leaving: Option<Arc<str>>,
    pub new_members: Option<Arc<str>>,
    /// -1 for any.
    pub version: i64,
}

/// A database from an uploaded snapshot. It equals only itself, because the trees are not compared.
#[derive(Clone, Debug)]
pub struct UploadedSnapshot(pub Arc<DataTree>);

impl PartialEq for UploadedSnapshot {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for UploadedSnapshot {}

/// What was done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ActionResult {
    /// The history is that of the snapshot, with this zxid.
    Restored(Zxid),
    /// The snapshot of this zxid is durable.
    Snapshot(Zxid),
    /// The snapshot of this zxid is being written.
    SnapshotBegun(Zxid),
    /// This member leads, or has asked its leader for that.
    AskedToLead,
    Fenced,
    Unfenced,
    Trusted,
    /// The member goes on without other members, and gives these writes up.
    WentOn {
        gives_up: &'static str,
    },
    /// The member goes on with the intact part of its files.
    TrustedFiles(TrustedHistory),
    Initialized,
    VoteBounded,
    /// The member keeps its files, and goes on as with an empty disk.
    GaveUp,
    /// Not needed: the ensemble has this leader, which synchronizes this member.
    LedBy(ServerId),
    /// The marker file is durable. The progress is in [`crate::peer_status::PeerStatus::resync`].
    Resyncing,
    /// Another member was elected.
    Resigned {
        successor: ServerId,
    },
    /// These members are in force at the leader.
    Reconfigured(Arc<Membership>),
}

/// Why nothing was done.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ActionRefusal {
    #[error("the server is stopping")]
    Stopping,
    #[error("another request of an operator is under way")]
    Busy,
    /// The state of the member or of the ensemble does not allow it.
    #[error("{0}")]
    State(String),
    /// The change of the members is not valid.
    #[error("{0}")]
    Members(reconfig::ReconfigRefusal),
    /// The marker file could not be written.
    #[error("{0}")]
    Disk(String),
}

/// A decision that the member records on disk, so that it outlasts the process. Most come from an operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Marker {
    Fence {
        reason: Arc<str>,
    },
    Unfence,
    /// Upstream's file `initialize`: an empty directory is an empty database, once.
    Initialize,
    /// When the disk is read next, the store quarantines all data. `since_ms`: wall clock, milliseconds since 1970.
    Resync {
        since_ms: i64,
        reason: Arc<str>,
        /// With damaged files or a fence: the last position that the member may have acknowledged, if it knows that. It then
        /// votes only for a candidate whose log reaches this position.
        required: Option<LogPosition>,
    },
    /// When the disk is read next, the store retains all data as a kept history, and the member requires no log position of
    /// candidates.
    GiveUp {
        since_ms: i64,
    },
    /// When the disk is read next, its undamaged part counts as an intact history.
    Trust {
        since_ms: i64,
    },
    /// The member sets this one itself: no voter that it has heard has more, so its history counts with this current epoch.
    Confirmed(Epoch),
    /// The member sets this one itself, and does not rely on it.
    Lineage(Arc<Lineage>),
    /// The same with an fsync, because the name or the voters of the history have changed.
    DurableLineage(Arc<Lineage>),
    /// The member sets this one itself: no voter has its history, so it takes its damaged files back from the quarantine for
    /// a log repair.
    TakeBack,
    /// The new data is proven.
    Resynced,
    /// The member sets this one itself: its tree is wrong, so the disk cannot be used until a resync.
    Diverged,
    /// The member sets this one itself: its tree comes from a leader whose own tree was not proven, so it is
    /// no independent replica.
    Copy(bool),
    /// The member sets this one itself: the log is committed up to here. Only a kill is sure to keep it.
    Committed(Zxid),
}
