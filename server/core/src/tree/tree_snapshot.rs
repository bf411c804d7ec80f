//! In-memory snapshots: a clone of the tree read out as a snapshot, and a tree built from one (upstream `DataTree.serialize`,
//! `deserialize`).

use std::borrow::Cow;
use std::ops::ControlFlow;
use std::sync::Arc;

use zk_jute::snapshot::{SnapshotHead, SnapshotNode, SnapshotTail};
use zk_jute::tree_snapshot::{SnapshotSink, SnapshotSource};
use zk_jute::txn::LoggedTxn;
use zk_jute::{ErrorCode, Zxid};

use super::acl_table::{AclId, world};
use super::batch::{AclNumbers, NodeBatch};
use super::digest::{AwaitedDigest, DIGEST_VERSION};
use super::{DataTree, EphemeralType, ROOT, key};

impl DataTree {
    /// Accepts the tree as it is, whatever digest its snapshot names, because no log will ever confirm that. A snapshot that
    /// a Java server wrote during writes holds some of the transactions after its zxid. Every member that gets the
    /// snapshot from here holds the same.
    #[must_use]
    pub fn without_proof(mut self) -> Self {
        self.awaited_digest = None;
        self
    }
}

impl SnapshotSource for DataTree {
    fn head(&self) -> SnapshotHead {
        SnapshotHead { sessions: self.sessions().collect(), acls: self.acls.to_snapshot() }
    }

    fn visit_nodes(&self, visit: &mut dyn FnMut(&SnapshotNode<'_>) -> ControlFlow<()>) -> bool {
        self.checked_walk(|path, node| {
            let entry = SnapshotNode {
                path: if path == ROOT { "" } else { path }.into(),
                data: node.data().map(Cow::from),
                acl: node.meta().acl.to_snapshot(),
                stat: node.stat(),
            };
            visit(&entry).is_continue()
        })
    }

    fn tail(&self) -> SnapshotTail {
        // A tree that is still fuzzy says so in its own snapshots too.
        let awaited = self.awaited_digest.map(|awaited| (awaited.at, awaited.digest));
        let (zxid, digest) = awaited.unwrap_or((self.last_processed, self.digest()));
        SnapshotTail {
            digest: Some((zxid, DIGEST_VERSION, digest)),
            last_processed: Some(self.last_processed),
        }
    }
}

/// Builds a tree from a snapshot, node by node.
#[derive(Debug)]
pub struct TreeBuilder {
    tree: DataTree,
    acls: AclNumbers,
    closed: AclId,
}

impl Default for TreeBuilder {
    fn default() -> Self {
        Self::new()
    }
}

impl TreeBuilder {
    /// Expects the snapshot's head, its nodes, then [`Self::finish`].
    pub fn new() -> Self {
        let mut tree = DataTree::bare();
        let closed = Arc::make_mut(&mut tree.acls).acquire(&world(0));
        Self { tree, acls: AclNumbers::default(), closed }
    }

    /// The tree at `zxid`, which is the one of the snapshot's name (a snapshot that upstream wrote under writes holds later
    /// changes too, and its log must be replayed from here). Whether the nodes are what the digest in `tail` says may
    /// depend on that log: see [`DataTree::confirm`]. A digest from before `zxid` says nothing: upstream writes it when an
    /// epoch began since (`DataTree.deserializeZxidDigest`).
    ///
    /// # Errors
    /// No root.
    pub fn finish(mut self, tail: SnapshotTail, zxid: Zxid) -> Result<DataTree, String> {
        if self.tree.node(ROOT).is_none() {
            return Err("the snapshot has no root node".into());
        }
        for id in self.acls.values().copied().chain([self.closed]) {
            Arc::make_mut(&mut self.tree.acls).release(id);
        }
        self.tree.last_processed = zxid;
        self.tree.awaited_digest = match tail.digest {
            Some((at, DIGEST_VERSION, digest)) if at >= zxid && at > Zxid::ZERO => {
                let actual = self.tree.digest();
                match at == zxid {
                    true if actual == digest => None,
                    true => Some(AwaitedDigest { at, digest, found: Some(actual) }),
                    false => Some(AwaitedDigest { at, digest, found: None }),
                }
            }
            _ => None,
        };
        self.tree.load_quotas();
        self.tree.load_shares();
        self.tree.load_records();
        Ok(self.tree)
    }

    /// What a recovery makes of the snapshot that it read, which is that of `at` (`None`: there is none), with the log after it.
    ///
    /// # Errors
    /// As [`Self::finish`] and [`DataTree::confirm`]: an older snapshot must do.
    pub fn restore(self, at: Option<(Zxid, SnapshotTail)>, log: &[LoggedTxn]) -> Result<DataTree, String> {
        let Some((zxid, tail)) = at else { return Ok(DataTree::new()) };
        let tree = self.finish(tail, zxid)?;
        tree.confirm(log)?;
        Ok(tree)
    }

    /// An empty batch with a capacity of about `bytes`. Call this after the head.
    pub fn batch(&self, bytes: usize) -> NodeBatch {
        NodeBatch::new(self.acls.clone(), bytes)
    }

    /// Has the same effect as [`SnapshotSink::node`] for each node of `batch`.
    ///
    /// # Errors
    /// The same.
    pub fn add(&mut self, mut batch: NodeBatch) -> Result<(), String> {
        let mut next = 0;
        for (nodes, run) in std::mem::take(&mut batch.runs) {
            (next..nodes.start).try_for_each(|at| self.node(batch.node(at)))?;
            next = nodes.start;
            if batch.place(next).is_some_and(|(parent, ..)| self.tree.nodes.append(parent, run)) {
                next = nodes.end;
                batch.acls(nodes).for_each(|(path, number)| _ = self.acl(path, number));
            }
        }
        (next..batch.len()).try_for_each(|at| self.node(batch.node(at)))
    }

    /// The counted bytes of the nodes so far.
    pub fn footprint(&self) -> usize {
        self.tree.footprint()
    }

    /// Our number for the snapshot's, with a use by the node `path`.
    fn acl(&mut self, path: &str, number: i64) -> AclId {
        if number == -1 {
            return AclId::OPEN;
        }
        let id = match self.acls.get(&number) {
            Some(id) => *id,
            // A fuzzy snapshot of upstream can name a list that is not in it (ZOOKEEPER-4689). The transaction that set it
            // is replayed next and corrects the node. Until then no client may access the node.
            None => {
                self.tree.repaired_acls += 1;
                self.closed
            }
        };
        Arc::make_mut(&mut self.tree.acls).reuse(id);
        self.tree.record_acl(path, AclId::OPEN, id);
        id
    }
}

impl SnapshotSink for TreeBuilder {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        for (session, timeout_ms) in head.sessions {
            self.tree.add_session(session, timeout_ms);
        }
        for (number, acl) in head.acls {
            // One use by this map until the end, so that a list is not dropped between two nodes that have it.
            let id = Arc::make_mut(&mut self.tree.acls).acquire(&acl);
            if let Some(older) = Arc::make_mut(&mut self.acls).insert(number, id) {
                Arc::make_mut(&mut self.tree.acls).release(older);
            }
        }
        Ok(())
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        let (path, acl) = (key(&node.path), self.acl(&node.path, node.acl));
        // These errors reach `/commands/member`, which needs no login, so they name no path.
        let number = self.tree.nodes.sums().nodes + 1;
        // The counters of the parent come from the snapshot.
        match self.tree.nodes.insert(path, (node.stat, acl), node.data.as_deref(), |_| {}) {
            Ok(_) => {
                self.tree.record_owner(|| path.into(), EphemeralType::of(node.stat.ephemeral_owner));
                self.tree.record_counter(path, node.stat.cversion);
            }
            Err(ErrorCode::NodeExists) => {
                return Err(format!("node number {number} is in the snapshot twice"));
            }
            Err(_) if path.contains('/') => {
                return Err(format!("node number {number} comes before its parent"));
            }
            Err(_) => return Err(format!("node number {number} has no absolute path")),
        }
        Ok(())
    }
}
