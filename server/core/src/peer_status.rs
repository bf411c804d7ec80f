//! The state that a member reports, for `/commands/member`, four-letter words and the oracles of the simulator.

use std::sync::Arc;

use zk_jute::{Epoch, ServerId, Zxid};

use crate::config::Membership;
use crate::input::{Diagnosis, LogPosition};
pub use crate::recovery::divergence::SuspectedDivergence;
pub use crate::recovery::resync::{Resync, ResyncPhase};
pub use crate::role::Role;
use crate::session::Expiries;
use crate::space::{DiskHeadroom, DiskReport};

/// A learner as its leader or observer master sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LearnerStatus {
    pub sid: ServerId,
    pub voter: bool,
    /// It has connected as a follower. One that the configuration lacks has no vote.
    pub follower: bool,
    /// Has acknowledged NEWLEADER and was sent UPTODATE.
    pub synced: bool,
    /// Last proposal it acknowledged (voters) or was sent (observers).
    pub last_zxid: Zxid,
    /// How long a recent PING took to be answered.
    pub round_trip_ms: Option<u64>,
}

/// When sessions expire unless they are heard from.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SessionExpiries {
    /// Sessions of the ensemble; only the leader knows when they expire.
    pub global: Option<Expiries>,
    /// Of this member's own, if it may have any.
    pub local: Option<Expiries>,
}

/// Why a member that has files takes no part with them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DataProblem {
    /// The files are intact, and the member withholds its vote. The text is that of [`PeerStatus::waits`].
    Unverified(Arc<str>),
    /// The files cannot be loaded.
    Damaged(Diagnosis),
    /// The files are intact, and other members have shown their tree to be wrong.
    Diverged(Diagnosis),
}

impl std::fmt::Display for DataProblem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Unverified(wait) => f.write_str(wait),
            Self::Damaged(diagnosis) | Self::Diverged(diagnosis) => diagnosis.fmt(f),
        }
    }
}

/// The state of one peer at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PeerStatus {
    pub role: Role,
    /// True once the role serves clients (broadcast phase).
    pub serving: bool,
    /// There is no leader, and the member serves reads only.
    pub read_only: bool,
    pub leader: Option<ServerId>,
    /// As in memory, which is as made durable (invariant 3).
    pub accepted_epoch: Epoch,
    pub current_epoch: Epoch,
    /// Given to the log, and perhaps not durable yet. A leader has proposed nothing later.
    pub zxid_appended: Zxid,
    /// Durable in our log.
    pub zxid_logged: Zxid,
    /// Known committed.
    pub zxid_committed: Zxid,
    /// Applied to the tree.
    pub zxid_applied: Zxid,
    /// Disk operations emitted and not yet reported back.
    pub sync_queue_depth: u64,
    /// With the leader (itself included) or an observer master; empty elsewhere.
    pub learners: Vec<LearnerStatus>,
    /// Of the committed configuration.
    pub config_version: i64,
    /// The committed configuration; `None` for a standalone server.
    pub members: Option<Arc<Membership>>,
    pub draining: bool,
    pub digest_mismatches: u64,
    /// Requests taken in and not yet answered.
    pub outstanding: u64,
    /// Sessions known to be alive (leader, standalone) or open in the tree (learners).
    pub sessions: u64,
    /// Sessions that only this member knows.
    pub local_sessions: u64,
    /// It has no history that it may vote with, not even an empty one, so it does not vote.
    pub no_history: bool,
    /// Why its data keeps it from helping to elect a leader, and the command that ends the wait.
    pub waits: Option<Arc<str>>,
    /// It votes, but why other voters do not, and the command that ends their wait.
    pub others_wait: Option<Arc<str>>,
    /// The absent members for which it withholds its vote, because they may have writes that it has lost.
    pub awaited_members: Vec<ServerId>,
    pub epochs: zk_jute::epochs::EpochTable,
    /// An operator's fence, and why it is there.
    pub fence: Option<Arc<str>>,
    /// The last resync of this process, or the one that an earlier process began.
    pub resync: Option<Resync>,
    /// While its data is damaged: the other voters that do not answer. They may have the writes that it lacks.
    pub absent_voters: Vec<ServerId>,
    /// Why its files keep it from taking part.
    pub unusable: Option<DataProblem>,
    /// Why its tree may be wrong, until it has compared it with others.
    pub suspected_divergence: Option<SuspectedDivergence>,
    /// It needs no other voter to lead, so none compares its tree.
    pub decides_alone: bool,
    /// See [`crate::admin_actions::AdminAction::Trust`].
    pub trusted: bool,
    /// The last position that it had acknowledged, if it knows that. Set from the damage of its data until it has a leader's
    /// data.
    pub last_acked: Option<LogPosition>,
    /// The most counted bytes of the tree; at a leader, those of the smallest voter.
    pub data_max: usize,
    /// It orders the writes, and refuses those that add data because memory is full.
    pub memory_full: bool,
    /// It leads, and refuses writes that add data because each quorum needs a follower with a full disk.
    pub quorum_disk_full: bool,
    /// It orders the writes, and refuses those that add data because of its own disk or those of a quorum.
    pub refuses_for_disk: bool,
    /// The last measurement of its volumes.
    pub disk: Option<Box<DiskReport>>,
    /// It takes no clients, and its disk was far behind when it last had a leader.
    pub disk_slow: bool,
}

impl PeerStatus {
    pub fn disk_headroom(&self) -> DiskHeadroom {
        self.disk.as_deref().map(DiskReport::headroom).unwrap_or_default()
    }
}
