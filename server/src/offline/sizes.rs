//! The tree of a snapshot, with the size of each subtree.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use zk_core::znode::path::parent;
use zk_jute::records::{Acl, StatPersisted};
use zk_jute::snapshot::{OPEN_ACL, SnapshotHead, SnapshotNode, SnapshotTail};
use zk_jute::tree_snapshot::SnapshotSink;
use zk_store::{FileDisk, StoreError, load_snapshot};

/// One node and what is below it.
#[derive(Clone, Debug)]
pub(super) struct SizedNode {
    pub(super) data: Option<Bytes>,
    /// `None` if the ACL is missing in the snapshot.
    pub(super) acl: Option<Arc<[Acl]>>,
    pub(super) stat: StatPersisted,
    /// Bytes of the data of this node and all nodes below it.
    pub(super) bytes: u64,
    /// Nodes below.
    pub(super) descendants: u64,
    /// Paths, sorted.
    pub(super) children: Vec<Arc<str>>,
}

/// All nodes by path; the root is "/".
#[derive(Debug, Default)]
pub(super) struct SizedTree {
    pub(super) nodes: BTreeMap<Arc<str>, SizedNode>,
    pub(super) tail: SnapshotTail,
    acls: BTreeMap<i64, Arc<[Acl]>>,
}

impl SizedTree {
    /// Reads a whole snapshot into memory.
    ///
    /// # Errors
    /// A file that cannot be read, or is damaged.
    pub(super) fn load(file: &Path) -> Result<Self, StoreError> {
        let mut tree = Self::default();
        tree.tail = load_snapshot(&FileDisk, file, &mut tree)?;
        tree.add_up();
        Ok(tree)
    }

    /// Computes the sizes from the last path to the first, because the nodes below a node come after it.
    fn add_up(&mut self) {
        let paths: Vec<Arc<str>> = self.nodes.keys().cloned().collect();
        for path in paths.iter().rev() {
            let Some(above) = parent(path) else { continue };
            let Some((bytes, descendants)) = self.nodes.get(path).map(|n| (n.bytes, n.descendants)) else {
                continue;
            };
            if let Some(above) = self.nodes.get_mut(above) {
                above.bytes += bytes;
                above.descendants += descendants + 1;
                above.children.push(path.clone());
            }
        }
        for node in self.nodes.values_mut() {
            node.children.reverse();
        }
    }

    /// Nodes at each depth; the root is at 0.
    pub(super) fn counts_by_depth(&self) -> Vec<u64> {
        let mut counts = Vec::new();
        for path in self.nodes.keys() {
            let depth = depth(path);
            if counts.len() <= depth {
                counts.resize(depth + 1, 0);
            }
            counts[depth] += 1;
        }
        counts
    }
}

/// How far below the root a path is.
pub(super) fn depth(path: &str) -> usize {
    if path == "/" { 0 } else { path.matches('/').count() }
}

impl SnapshotSink for SizedTree {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        self.acls.extend(head.acls);
        self.acls.insert(OPEN_ACL, Arc::new([Acl::open()]));
        Ok(())
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        let path: Arc<str> = if node.path.is_empty() { "/".into() } else { node.path.into() };
        if parent(&path).is_some_and(|above| !self.nodes.contains_key(above)) {
            return Err(format!("{path} has no parent"));
        }
        let node = SizedNode {
            bytes: node.data.as_ref().map_or(0, |data| data.len() as u64),
            data: node.data.map(|data| data.into_owned().into()),
            acl: self.acls.get(&node.acl).cloned(),
            stat: node.stat,
            descendants: 0,
            children: Vec::new(),
        };
        self.nodes.insert(path, node);
        Ok(())
    }
}
