//! Everything that can happen to a [`crate::Peer`].

use std::sync::{Arc, Weak};

use bytes::Bytes;
pub use zk_jute::damage::LogPosition;
use zk_jute::damage::{Damage, RepairOffer, RepairProgress};
use zk_jute::damage::{HistoryState, QuarantinedData, TrustedHistory};
use zk_jute::election::Notification;
use zk_jute::epochs::Lineage;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::records::Id;
use zk_jute::txn::LoggedTxn;
use zk_jute::{Epoch, ServerId, SessionId, Zxid};

use crate::admin_actions::{ActionId, AdminAction};
use crate::config::MemoryBudget;
use crate::ids::IoId;
pub use crate::ids::{ConnId, LinkId};
use crate::job::JobResult;
use crate::replay::Replayed;
pub use crate::space::DiskHeadroom;
use crate::space::DiskSpace;
use crate::tree::{CarriedRead, DataTree};

/// One event. Inputs of one source arrive in their order.
#[derive(Debug)]
pub enum Input {
    /// The disk finished: every operation up to and including `io` of this stream (completion is cumulative), or, with
    /// an error, `io` failed and so did everything after it until the next [`crate::effect::PersistOp::Load`].
    Persisted { io: IoId, result: Result<Persisted, DiskError> },
    /// A periodic snapshot (outside the ordered stream) ended.
    SnapshotDone { zxid: Zxid, result: Result<(), DiskError> },
    /// The result of an [`crate::Effect::Work`].
    Worked(JobResult),
    /// A client connection asks for something.
    Client { conn: ConnId, command: ClientCommand },
    /// A notification from another member's election port.
    Vote { from: ServerId, notification: Notification },
    /// That member has closed its election connection, or an attempt to open one has failed. It is a hint, which only shortens waits.
    Unreachable(ServerId),
    /// Something happened on a link.
    Link { link: LinkId, event: LinkEvent },
    /// Nothing but time: sent when [`crate::Peer::next_deadline`] has come.
    Tick,
    /// Stop gracefully: resign if leading, refuse new sessions, drain the log, write the clean marker, halt with
    /// [`crate::effect::HaltReason::Drained`].
    Drain,
    /// An admin action. The answer is [`crate::Effect::ActionDone`], unless the process ends before.
    Action { id: ActionId, action: AdminAction },
    /// The volumes were measured.
    Space(Box<DiskSpace>),
    /// The bytes of the process in memory, without the pages of files.
    Resident(usize),
    /// The memory limit of the process has changed.
    Resized(Box<MemoryBudget>),
}

/// The result of a disk operation.
#[derive(Debug)]
pub enum Persisted {
    Done,
    /// Answer to [`crate::effect::PersistOp::Load`].
    Loaded(Box<LoadedData>),
    /// Answer to [`crate::effect::PersistOp::RepairLog`].
    RepairLog(RepairProgress),
    /// Answer to [`crate::admin_actions::Marker::Trust`], or why the store has refused it.
    Trusted(Box<Result<TrustedHistory, String>>),
}

/// What is on disk, as far as the protocol needs it.
#[derive(Debug)]
pub struct LoadedData {
    /// The newest intact snapshot or an empty tree, and the transactions of `replayed`.
    pub tree: DataTree,
    /// The older part of a long log. It is not known whether it is committed (invariant 20).
    pub replayed: Replayed,
    /// The rest of the log, without gaps. It is not known whether it is committed. Bound: the setting of the store or
    /// the `unapplied` of the load, and at least the last transaction.
    pub tail: Vec<LoggedTxn>,
    /// zxid of the last of `tail`, else of the snapshot.
    pub last_logged: Zxid,
    /// What was known to be committed at the last orderly stop.
    pub committed: Zxid,
    /// `acceptedEpoch` and `currentEpoch` as on disk; absent in a new directory. The store has already repaired
    /// accepted < current (ZOOKEEPER-4781) and missing files as far as the log allows it.
    pub accepted: Epoch,
    pub current: Epoch,
    pub history: HistoryState,
    /// What a person has allowed for this history, unless the member has entered an epoch since.
    pub consent: Option<zk_jute::damage::Consent>,
    /// Zero unless a resync is under way.
    pub quarantined: QuarantinedData,
    pub lineage: Lineage,
    /// A log repair may have copied records of other members into the logs, and the member has logged nothing since.
    pub is_repaired: bool,
    /// See [`crate::admin_actions::Marker::Copy`].
    pub is_copy: bool,
    /// An operator's fence, and why it is there: the member takes part in nothing.
    pub fence: Option<Arc<str>>,
    /// The data is quarantined, and what replaces it is not proven yet: the quarantine's name, and since when
    /// (milliseconds since 1970).
    pub resync: Option<(Arc<str>, i64)>,
}

/// Why a disk operation failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DiskError {
    /// The append or file write failed before anything was acknowledged: out of space or quota.
    #[error("no space: {0}")]
    NoSpace(String),
    /// Any other failure of a write.
    #[error("I/O error: {0}")]
    Io(String),
    /// fsync failed: what is durable is unknown, and a second fsync could succeed without the lost data. Always ends
    /// the process.
    #[error("fsync failed: {0}")]
    SyncFailed(String),
    /// What is on disk cannot be used (a gap, a checksum, no usable snapshot).
    #[error("unusable data: {0}")]
    Corrupt(Diagnosis),
    /// As [`Self::Corrupt`], from a load of a directory that was in order when this server last used it.
    #[error("unusable data: {0}")]
    Damaged(Diagnosis, Damage),
}

/// Why a member cannot use its data, and what a person can do about it. `Display` joins the two for a log line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Diagnosis {
    pub cause: String,
    pub advice: Option<String>,
    /// The advice is told first, because it warns against what the cause invites: to change the damaged files.
    pub leads_with_advice: bool,
}

impl From<&str> for Diagnosis {
    fn from(cause: &str) -> Self {
        Self { cause: cause.to_owned(), advice: None, leads_with_advice: false }
    }
}

impl std::fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let cause = &self.cause;
        match &self.advice {
            Some(advice) if self.leads_with_advice => write!(f, "{advice}. Cause: {cause}"),
            Some(advice) => write!(f, "{cause}. {advice}"),
            None => f.write_str(cause),
        }
    }
}

/// Events of one link.
#[derive(Debug)]
pub enum LinkEvent {
    /// A learner connected to our quorum port.
    Accepted,
    /// An observer connected to our `observerMasterPort`.
    AcceptedObserver,
    /// The link the core asked for is up.
    Connected,
    Packet(QuorumPacket),
    /// A large PROPOSAL or INFORM; see [`Self::from_leader`].
    Proposal {
        txn: Arc<LoggedTxn>,
        is_committed: bool,
    },
    /// A COMMIT packet for each zxid from `first` to `last`; see [`Self::absorb`].
    Commits {
        first: Zxid,
        last: Zxid,
    },
    /// The snapshot that followed a SNAP packet, decoded and complete with its signature; comes right after that packet.
    Snapshot(Box<DataTree>),
    /// Answers [`crate::Effect::ReadHistory`]; `None` if the logs do not have it.
    History(Option<Vec<LoggedTxn>>),
    /// Answers [`crate::Effect::ReadOffer`].
    Offer(Box<RepairOffer>),
    /// Bytes of a snapshot, of a long queue or of a large packet were sent or received. At most 100 events a second. Time limits for the other side start again, as upstream's socket
    /// timeouts do.
    Progress,
    /// Connecting failed, or the link ended for any reason. The last event of a link.
    Closed {
        reason: String,
    },
}

/// Commands of a client connection to the core. Reads are not among them.
#[derive(Debug)]
pub enum ClientCommand {
    /// A new session; `timeout_ms` is already negotiated.
    CreateSession { timeout_ms: i32 },
    /// Resume `session`; the password has been checked by the connection.
    Reattach { session: SessionId, timeout_ms: i32 },
    /// A write, `sync` or `closeSession` of an established session.
    Request(ClientRequest),
    /// The session was heard from. `timeout_ms` is what this connection negotiated, which need not be what the session was
    /// created with. Sent a few times a timeout.
    Touch { session: SessionId, timeout_ms: i32 },
    /// The client is a proxy, which can move the session to another member after a session handoff.
    Movable,
    /// The connection is gone; the session lives on until it expires.
    Disconnected,
}

impl ClientCommand {
    /// True if it must follow all earlier writes.
    pub(crate) const fn is_ordered(&self) -> bool {
        matches!(self, Self::Request(_) | Self::Reattach { .. })
    }
}

/// One request that needs the core.
#[derive(Clone, Debug)]
pub struct ClientRequest {
    pub session: SessionId,
    /// The client's xid.
    pub xid: i32,
    /// Raw operation code.
    pub op: i32,
    /// The request record as the client sent it; forwarded to the leader unchanged.
    pub body: Bytes,
    /// Identities of the connection.
    pub auth: Arc<[Id]>,
    /// The member starts these right before it applies this write.
    pub reads: Vec<Weak<CarriedRead>>,
}

/// Bytes of a transaction from which the adapter decodes it. The largest `multi` takes longer than a step of the core may.
const DECODED_AHEAD: usize = 32 << 10;

impl LinkEvent {
    /// The event for a packet of the leader. The core reports a transaction that cannot be decoded, or that has another zxid than its packet.
    pub fn from_leader(packet: QuorumPacket) -> Self {
        let is_committed = packet.kind == PacketType::Inform;
        let is_plain = packet.auth_info.as_ref().is_none_or(Vec::is_empty);
        let has_txn = is_plain && (is_committed || packet.kind == PacketType::Proposal);
        let large = packet.data.as_ref().filter(|data| has_txn && data.len() >= DECODED_AHEAD);
        match large
            .and_then(|data| LoggedTxn::decode(data.clone()).ok())
            .filter(|txn| txn.zxid() == packet.zxid)
        {
            Some(txn) => Self::Proposal { txn: Arc::new(txn), is_committed },
            None => Self::Packet(packet),
        }
    }

    /// Bytes of memory that the event takes beyond those of its packet.
    pub fn decoded_bytes(&self) -> usize {
        if let Self::Proposal { txn, .. } = self { txn.weight() - 2 * txn.bytes.len() } else { 0 }
    }

    /// Makes this event stand for the `next` packet of its link too, if that is possible. So a learner applies a run of
    /// commits at once, and a leader looks for a quorum once for a run of acknowledgements.
    ///
    /// Only the input is merged. The wire keeps each packet, because a Java member expects that.
    pub fn absorb(&mut self, next: &QuorumPacket) -> bool {
        let is_bare = |packet: &QuorumPacket| packet.data.is_none() && packet.zxid.counter() != 0;
        let (kind, first, last) = match self {
            Self::Packet(packet) if is_bare(packet) => (packet.kind, packet.zxid, packet.zxid),
            Self::Commits { first, last } => (PacketType::Commit, *first, *last),
            _ => return false,
        };
        if kind != next.kind || !is_bare(next) || last.next_in_epoch() != Some(next.zxid) {
            return false;
        }
        *self = match kind {
            PacketType::Commit => Self::Commits { first, last: next.zxid },
            PacketType::Ack => Self::Packet(next.clone()),
            _ => return false,
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use zk_jute::txn::{Txn, TxnHeader};

    use super::*;

    #[test]
    fn a_large_transaction_is_decoded_ahead_only_if_it_has_the_zxid_of_its_packet() {
        let header =
            TxnHeader { client_id: 1, cxid: 1, zxid: Zxid(7), time: 0, op: zk_jute::OpCode::SetData as i32 };
        let txn = Txn::SetData { path: "/a".into(), data: Some(vec![0; DECODED_AHEAD].into()), version: 1 };
        let data = Some(LoggedTxn::new(header, txn, None).bytes);
        let inform = |zxid| {
            LinkEvent::from_leader(QuorumPacket {
                kind: PacketType::Inform,
                zxid,
                data: data.clone(),
                auth_info: None,
            })
        };
        assert!(matches!(inform(Zxid(7)), LinkEvent::Proposal { is_committed: true, .. }));
        assert!(matches!(inform(Zxid(8)), LinkEvent::Packet(_)));
    }

    #[test]
    fn only_runs_of_commits_and_of_acknowledgements_become_one_event() {
        use PacketType::{Ack, Commit, Ping};
        let packet = |(kind, zxid)| QuorumPacket { kind, zxid: Zxid(zxid), data: None, auth_info: None };
        let mut event = LinkEvent::Packet(packet((Commit, 1)));
        assert!(event.absorb(&packet((Commit, 2))) && event.absorb(&packet((Commit, 3))));
        assert!(matches!(event, LinkEvent::Commits { first: Zxid(1), last: Zxid(3) }));
        let mut event = LinkEvent::Packet(packet((Ack, 1)));
        assert!(event.absorb(&packet((Ack, 2))));
        assert!(matches!(event, LinkEvent::Packet(QuorumPacket { kind: Ack, zxid: Zxid(2), .. })));
        // The counter 0 acknowledges NEWLEADER or UPTODATE.
        for (first, next) in [
            ((Commit, 1), (Commit, 3)),
            ((Commit, 1), (Ack, 2)),
            ((Ping, 1), (Ping, 2)),
            ((Ack, 0), (Ack, 1)),
        ] {
            assert!(!LinkEvent::Packet(packet(first)).absorb(&packet(next)), "{first:?} {next:?}");
        }
    }
}
