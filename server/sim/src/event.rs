//! Everything that can be in the event queue.

use bytes::Bytes;
use zk_core::input::{LinkEvent, LinkId};
use zk_core::job::JobResult;
use zk_jute::damage::RepairOffer;
use zk_jute::txn::LoggedTxn;
use zk_store::SnapshotCheck;

use crate::disk::SimDisk;
use crate::net::NetEvent;

/// One thing that happens at a moment.
#[derive(Debug)]
pub enum Event {
    /// A deadline of this process may have come.
    Tick { node: i64, boot: u64 },
    /// Something arrives over the quorum or election network.
    Net(NetEvent),
    /// The storage of this process has finished its batch.
    Storage { node: i64, boot: u64 },
    /// The periodic snapshot of this process is written out.
    Snapshot { node: i64, boot: u64 },
    /// This process measures its volumes.
    Measure { node: i64, boot: u64 },
    /// A purge of this process has read a snapshot.
    Check { node: i64, boot: u64, check: SnapshotCheck<SimDisk> },
    /// This process has read its logs for a learner.
    History { node: i64, boot: u64, link: LinkId, read: LogsRead },
    /// A job of this process has ended.
    Worked { node: i64, boot: u64, result: JobResult },
    /// The member's process starts, unless it runs.
    Boot { node: i64 },
    /// The process resumes after a pause, and gets the inputs that arrived meanwhile.
    Resume { node: i64 },
    /// The core of this process has ended a step that took time.
    Free { node: i64, boot: u64 },
    /// The next random fault.
    Fault,
    /// The next random damage to a file.
    Damage,
    /// An operator changes the members.
    Operator,
    /// The next random admin action on one member.
    Action,
    /// The planned fault that waited for a step of this member.
    Ambush { node: i64 },
    /// A fault ends.
    Repair(Repair),
    /// A client does its next thing.
    Client { client: usize },
    /// A deadline of the proxy of this client may have come.
    Proxy { client: usize },
    /// Bytes of a client reach its server; `None` is the end of the connection.
    ToServer { client: usize, connection: u64, bytes: Option<Bytes> },
    /// Bytes of a server reach a client; `None` is the end of the connection.
    ToClient { client: usize, connection: u64, bytes: Option<Bytes> },
}

/// How a fault ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Repair {
    /// All partitions and stalls.
    Network,
    Dns,
    /// There is free space on this member's disk again.
    FreeDisk(i64),
    /// This member's disk is quick again.
    QuickDisk(i64),
    /// This member may take part again.
    Unfence(i64),
}

/// What a member has read from its logs for another.
#[derive(Debug)]
pub enum LogsRead {
    History(Option<Vec<LoggedTxn>>),
    Offer(RepairOffer),
}

impl From<LogsRead> for LinkEvent {
    fn from(read: LogsRead) -> Self {
        match read {
            LogsRead::History(txns) => Self::History(txns),
            LogsRead::Offer(offer) => Self::Offer(Box::new(offer)),
        }
    }
}
