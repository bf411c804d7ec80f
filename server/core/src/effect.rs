//! Everything that a [`crate::Peer`] can cause.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::damage::{LogGap, LogPosition, RepairOffer};
use zk_jute::election::Notification;
use zk_jute::quorum::QuorumPacket;
use zk_jute::request::{Response, WatcherEvent};
use zk_jute::tree_snapshot::UnappliedTail;
use zk_jute::{Epoch, ServerId, SessionId, Zxid};

use crate::admin_actions::{ActionId, ActionRefusal, ActionResult, Marker};
use crate::audit::AuditReport;
use crate::config::{Configurations, Membership};
use crate::ids::{ConnId, LinkId};
use crate::job::Job;
pub use crate::role::EndCause;
use crate::role::Role;
use crate::session::secret::Keyring;
use crate::tree::DataTree;
use crate::watch::{Burst, Delivery};

pub use crate::ids::IoId;

/// Where a peer's effects go. The adapter carries them out in the order of the calls. Client messages must be visible
/// to their connection when `emit` returns. The tree's write lock is still held then, so a watch event comes before any
/// reply that saw the new data.
pub trait Sink {
    fn emit(&mut self, effect: Effect);

    /// A step that cannot be cut has done one more part of its work. If the step lasts, the adapter sends the last PING of
    /// each link [again](crate::zab::repeated_ping). A core that hangs does not call this.
    fn working(&mut self) {}
}

impl Sink for Vec<Effect> {
    fn emit(&mut self, effect: Effect) {
        self.push(effect);
    }
}

/// One thing to do.
#[derive(Debug)]
pub enum Effect {
    /// Do `op` after every earlier one, make it durable, then report [`crate::Input::Persisted`].
    Persist {
        io: IoId,
        op: PersistOp,
    },
    /// Write `tree_snapshot` in the background, without stopping the ordered disk operations. Report
    /// [`crate::Input::SnapshotDone`].
    Snapshot {
        tree_snapshot: Box<DataTree>,
    },
    /// Run the job on another thread, and report its result as [`crate::Input::Worked`].
    Work(Job),
    /// Tell a client connection something.
    Client {
        conn: ConnId,
        message: ClientMessage,
    },
    /// Close every client connection (the role ended).
    CloseAllClients,
    /// Send a notification to another member's election port; only the newest per member matters.
    SendVote {
        to: ServerId,
        notification: Notification,
    },
    /// Open a link to `to`, resolving its address anew.
    Connect {
        link: LinkId,
        to: ServerId,
        port: Port,
    },
    Send {
        link: LinkId,
        packet: QuorumPacket,
    },
    /// Stream `tree_snapshot` and its signature after the SNAP packet already sent.
    SendSnapshot {
        link: LinkId,
        tree_snapshot: Box<DataTree>,
    },
    /// Read the transactions after `from` up to `until` back from the logs, for the learner at `link`; no more than `most` bytes.
    /// [`crate::input::LinkEvent::History`] brings them.
    ReadHistory {
        link: LinkId,
        from: Zxid,
        until: Zxid,
        most: usize,
        /// If set, it brings only about so many bytes from the beginning, and not before the link has sent its queue.
        part: Option<usize>,
    },
    /// Read about `most` bytes of `gap` from the logs, for the damaged member at `link` or for this one. [`crate::input::LinkEvent::Offer`]
    /// brings them.
    ReadOffer {
        link: LinkId,
        gap: LogGap,
        most: usize,
    },
    Close {
        link: LinkId,
        reason: String,
    },
    /// The configuration has changed, and with it maybe the addresses of the members, this one's included.
    Members(Configurations),
    /// Store the keyring beside the ordered disk operations, and try again if that fails. Then set
    /// [`crate::session::secret::GeneratedSecret::stored`].
    StoreKeyring(Keyring),
    /// The same, but make the first attempt before any later effect. This is the only copy of a key that is in use, or it
    /// replaces a foreign keyring.
    StoreFirstKeyring(Keyring),
    /// Answers [`crate::Input::Action`].
    ActionDone {
        id: ActionId,
        result: Result<ActionResult, ActionRefusal>,
    },
    /// An event for logs, metrics and the simulator's transcript.
    Observe(Observation),
    /// End the process. No effect follows.
    Halt(HaltReason),
}

/// Which port of a member to dial.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Port {
    Quorum,
    ObserverMaster,
}

/// One durable operation.
#[derive(Clone, Debug)]
pub enum PersistOp {
    /// Read the whole data directory again, repairing a torn tail. Also clears a failed stream.
    Load {
        /// What has to stay out of the tree, in addition to the end of the log, which always does.
        unapplied: Option<UnappliedTail>,
        /// Clients in read-only mode may need the tree of the snapshot.
        readers: bool,
    },
    /// Append one transaction to the log. Completes when it is fsynced; the adapter groups neighbours into one fsync.
    Append {
        zxid: Zxid,
        bytes: Bytes,
        /// All up to here is committed. After a kill, that tells a lost write from one that no client saw succeed.
        committed: Zxid,
    },
    WriteAcceptedEpoch(Epoch),
    WriteCurrentEpoch(Epoch),
    /// Store what the next cut or installation removes and the leader lacks.
    Keep(HistoryToKeep),
    /// Drop everything after `zxid` from the log, and every snapshot that ends after it.
    Truncate {
        zxid: Zxid,
    },
    /// Make `tree_snapshot` and the transactions after it the whole history, and `current` the current epoch: all of it durable
    /// at once or nothing, older logs gone, crash-safe at every step. It is one operation because this member may have
    /// helped to commit these transactions: at no moment may it hold less than before, or vote with less.
    InstallSnapshot {
        /// The link on which the snapshot came. The adapter may have written it to a file already.
        link: Option<LinkId>,
        tree_snapshot: Box<DataTree>,
        current: Epoch,
        /// Contiguous from the snapshot's zxid. Bound: the weight of the journal (`zab/learner/tree_snapshot.rs`).
        tail: Vec<(Zxid, Bytes)>,
        /// Replaces the file `lineage` in the same step.
        lineage: Arc<zk_jute::epochs::Lineage>,
    },
    /// After a load that has found damage: complete the logs up to their next gap, with this offer if it fits.
    RepairLog(Option<Box<RepairOffer>>),
    /// Write or remove a [`Marker`].
    Marker(Marker),
    /// Start a new log file with the next append (a snapshot is about to be taken).
    RollLog,
    /// Make this the committed configuration, and forget a proposed one that is no newer.
    WriteMembers(Arc<Membership>),
    /// Store a configuration that is proposed and not committed, or that there is none.
    WriteSeenMembers(Option<Arc<Membership>>),
    /// Record a clean stop: everything up to `zxid` is in the log, and everything up to `committed` is committed.
    WriteCleanMarker {
        zxid: Zxid,
        committed: Zxid,
    },
}

/// What a member has and its leader lacks.
#[derive(Clone, Debug)]
pub enum HistoryToKeep {
    /// All snapshots and logs. They stay until a person deletes them.
    History {
        /// The same history always gets the same name, so a second attempt makes no second copy.
        name: String,
        /// A node or a committed zxid that proves the difference, if this synchronization shows one.
        differs_at: Option<Arc<str>>,
        /// Set if a quorum has another tree from the same transactions: the wall clock. The copy is a quarantine then.
        outvoted_ms: Option<i64>,
    },
    /// The end of the log, which is not known to be committed. It stays until a person deletes it. Bound: the
    /// transactions that are in memory and not applied.
    Tail { after: Zxid, txns: Vec<(Zxid, Bytes)> },
    /// The damaged files that the member has quarantined. They have this commit, so no resync may delete them.
    Quarantine(Zxid),
    /// Those files, which go up to `last`, unless the table of epochs of the leader has all their transactions.
    Review { leaders: zk_jute::epochs::EpochTable, last: zk_jute::epochs::HistoryPoint },
}

/// What a client connection is told, in this order.
#[derive(Clone, Debug)]
pub enum ClientMessage {
    /// The session exists (created or re-attached); `timeout_ms` as granted.
    Established { session: SessionId, timeout_ms: i32 },
    /// The session to resume is not known (any more): answer with zeros and close.
    SessionInvalid,
    /// Answer to the request with this xid.
    Reply { xid: i32, zxid: Zxid, err: i32, response: Response },
    /// The next `count` [carried reads](crate::tree::CarriedRead) have started at `zxid`. Their answers precede all later messages.
    ReadsStarted { zxid: Zxid, count: usize },
    /// A watch fired at `zxid`. The connection puts it before any reply that saw `zxid` and after any that did not.
    Event { zxid: Zxid, event: WatcherEvent },
    /// As [`Self::Event`], for the many events of one transaction.
    Burst { zxid: Zxid, events: Box<Burst> },
    /// The session of a proxy must move. No request without an answer has left this member, and none will.
    Handoff,
    /// Close without an answer (session moved, expired or closed; or the server stops serving).
    Close,
}

impl ClientMessage {
    pub(crate) fn of_events(zxid: Zxid, delivery: Delivery) -> Self {
        match delivery {
            Delivery::Single(event) => Self::Event { zxid, event },
            Delivery::Burst(events) => Self::Burst { zxid, events },
        }
    }
}

/// How a learner gets the history that it lacks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SyncMode {
    /// Transactions from memory.
    Diff,
    /// Transactions from the logs on disk, then those from memory.
    DiffFromLogs,
    /// The learner first removes transactions that the leader lacks.
    Trunc,
    /// The whole tree.
    Snap,
}

impl std::fmt::Display for SyncMode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Diff => "DIFF",
            Self::DiffFromLogs => "DIFF (from the logs)",
            Self::Trunc => "TRUNC",
            Self::Snap => "SNAP",
        })
    }
}

/// Named events, shared by logs, metrics and the simulator's transcript.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Observation {
    RoleChanged {
        role: Role,
        epoch: Epoch,
        leader: Option<ServerId>,
    },
    ElectionFinished {
        leader: ServerId,
        zxid: Zxid,
    },
    EpochAccepted(Epoch),
    EpochCurrent(Epoch),
    /// A learner is being synchronized.
    Synchronizing {
        peer: ServerId,
        mode: SyncMode,
        from: Zxid,
        to: Zxid,
    },
    /// This member has begun to synchronize over `link`.
    Receiving {
        link: LinkId,
        mode: SyncMode,
        why: &'static str,
    },
    /// This member has applied the history of its leader.
    Received,
    Serving {
        epoch: Epoch,
        zxid: Zxid,
    },
    LeftRole {
        why: String,
        cause: EndCause,
    },
    /// The member has logged the no-op transaction with which the leader of this epoch handed over.
    HandOverLogged(Epoch),
    LinkFault {
        peer: ServerId,
        why: String,
    },
    /// The tree disagrees with the digest its leader predicted: this member may have diverged.
    DigestMismatch {
        zxid: Zxid,
        expected: i64,
        actual: i64,
    },
    /// Other members have shown the data of this member to be wrong.
    Diverged(String),
    DiskFault(String),
    /// A quorum of the other members has had a transaction for this long, and the disk has not logged it.
    SlowDisk {
        lag_ms: u64,
    },
    /// The member takes clients again.
    DiskRecovered,
    SnapshotStarted {
        zxid: Zxid,
    },
    SessionExpired {
        session: SessionId,
        ephemerals: usize,
    },
    /// Only with [`crate::config::Rules::audit`].
    Audited(Box<AuditReport>),
    /// The headroom of this member's disk has changed.
    DiskHeadroom(Box<crate::space::DiskReport>),
    /// The leader has begun or ended to refuse writes that add data, because each quorum needs a follower with a full disk.
    QuorumDiskGuard {
        full: bool,
    },
    /// The guard for memory has begun or ended to refuse writes that add data. The figures are counted bytes.
    MemoryGuard {
        full: bool,
        data: usize,
        data_max: usize,
        /// The voter with the least memory for data, and how much of that its watches have taken.
        tightest: ServerId,
        watches: usize,
    },
    /// A write was refused because of a quota; the first element of its path.
    QuotaExceeded {
        namespace: Arc<str>,
    },
    /// These are the members from now on.
    Configured {
        members: Arc<Membership>,
    },
    Committed {
        zxid: Zxid,
    },
    /// A follower has a proposal on its disk; of every hundredth.
    Acknowledged {
        by: ServerId,
        zxid: Zxid,
    },
    /// For the log only.
    LogLine(Arc<str>),
}

/// Why the process must end, each with its exit code in the server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HaltReason {
    /// A graceful stop is complete, and everything is durable.
    Drained {
        zxid: Zxid,
        resigned: bool,
        /// The member has acknowledged nothing beyond this position. None if its files do not prove that.
        last_acked: Option<LogPosition>,
    },
    /// The disk is in an unknown state (failed fsync).
    DiskFailed(String),
    DiskFull(String),
    CorruptData(String),
    /// The settings do not fit the data.
    Misconfigured(String),
}
