//! How an in-memory snapshot of the database moves between the crate that holds it and the crates that store or send it.
//!
//! `core` implements these traits for its tree, `store` and the SNAP stream use them, and neither knows the other.

use std::ops::ControlFlow;

use crate::Zxid;
use crate::snapshot::{SnapshotHead, SnapshotNode, SnapshotTail};
use crate::txn::{LoggedTxn, TxnDigest};

/// A point-in-time database that can be serialized: it never changes while it is read.
pub trait SnapshotSource {
    /// Sessions and ACLs. They are of the same instant as the nodes, so no ACL id can dangle (ZOOKEEPER-4689).
    fn head(&self) -> SnapshotHead;
    /// Calls `visit` for every node, each parent before its children, the root first with path "".
    /// Stops early, and returns false, when `visit` breaks.
    fn visit_nodes(&self, visit: &mut dyn FnMut(&SnapshotNode<'_>) -> ControlFlow<()>) -> bool;
    /// Digest and last processed zxid.
    fn tail(&self) -> SnapshotTail;
}

/// A database under construction.
pub trait SnapshotSink {
    /// Called first, once for each part of the head. An error ends the reading.
    fn head(&mut self, head: SnapshotHead) -> Result<(), String>;
    /// Called for every node in file order. An error text says what is wrong with the node (no parent, unknown ACL).
    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String>;
}

/// A database that has its snapshot and takes the older part of the log after it.
pub trait LogSink {
    type Database;
    /// Called for each transaction that does not stay in memory, in order.
    fn txn(&mut self, txn: LoggedTxn);
    /// Called before [`Self::finish`] if no transaction after the snapshot changes it: the digest that earlier files
    /// have for the same tree.
    fn earlier_digest(&mut self, _zxid: Zxid, _digest: TxnDigest) {}
    /// Called last, with the transactions that stay. An error text says why the snapshot is not what it claims.
    fn finish(self, rest: &[LoggedTxn]) -> Result<Self::Database, String>;
}

/// Transactions that have to stay out of a [`LogSink`]: those after `after`, or the last `bytes` of them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UnappliedTail {
    pub after: Zxid,
    pub bytes: usize,
}
