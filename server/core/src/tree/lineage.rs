//! Whether one tree is a later state of another.
//!
//! Zxids cannot tell that: each ensemble counts from the same start. The metadata of the nodes can, because it has the
//! time of each creation and counts the changes. An [`TreeOutline`] has that metadata in 32 bytes a node. So a member can
//! free its own tree before it receives the leader's.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;
use zk_jute::{SessionId, Zxid};

use super::node::Node;
use super::{DataTree, EphemeralType, ROOT, ZOOKEEPER_NODE};
use crate::znode::path;

/// What a comparison with a later tree needs of a tree.
#[derive(Debug)]
pub struct TreeOutline {
    /// Sorted by `birth`.
    nodes: Vec<NodeTraits>,
    sessions: Vec<SessionId>,
    pub last_processed: Zxid,
    pub digest: i64,
    /// As [`DataTree::has_data`].
    pub has_data: bool,
}

#[derive(Debug)]
struct NodeTraits {
    /// Hashes: of the path with the transaction that created the node, of the one that last set its data, and of its ACL.
    birth: u64,
    data: u32,
    acl: u32,
    version: i32,
    aversion: i32,
    cversion: i32,
    persistent_children: u32,
}

impl DataTree {
    /// True if clients stored something here that outlives their sessions.
    pub fn has_data(&self) -> bool {
        self.node(ROOT).is_some_and(|root| {
            root.mzxid() != 0 || !self.all_of_clients(ROOT, root, |_, child| !is_persistent(child))
        })
    }

    /// True if a client has ever created a znode below the root.
    pub(crate) fn has_had_znodes(&self) -> bool {
        self.node(ROOT).is_some_and(|root| root.stat().pzxid > 0)
    }

    /// The zxid and the time at which a client has created the oldest child of the root.
    pub(crate) fn first_birth(&self) -> Option<(i64, i64)> {
        /// Each vote needs the result, and the root may have millions of children.
        const CHILDREN_MAX: usize = 64;

        let names = self.node(ROOT)?.child_names().take(CHILDREN_MAX);
        let stats = names.filter_map(|name| Some(self.node(&format!("/{name}"))?.stat()));
        stats.map(|stat| (stat.czxid, stat.ctime)).filter(|(czxid, _)| *czxid > 0).min()
    }

    pub fn outline(&self) -> TreeOutline {
        let mut others: BTreeMap<&str, usize> = BTreeMap::new();
        let ephemerals = self.ephemerals().flat_map(|(_, paths)| paths).map(|path| &**path);
        for child in ephemerals.chain(self.node(ZOOKEEPER_NODE).map(|_| ZOOKEEPER_NODE)) {
            *others.entry(path::parent(child).map_or(ROOT, super::key)).or_default() += 1;
        }
        let traits = |path: &str, node: Node<'_>| {
            let (stat, children) = (node.stat(), node.num_children());
            let others = if children > 0 { others.get(path).copied().unwrap_or(0) } else { 0 };
            NodeTraits {
                birth: birth(path, node),
                data: last_set(node),
                acl: self.acl_hash(node),
                version: stat.version,
                aversion: stat.aversion,
                cversion: stat.cversion,
                persistent_children: u32::try_from(children.saturating_sub(others)).unwrap_or(u32::MAX),
            }
        };
        let mut nodes = Vec::with_capacity(self.node_count());
        self.walk(ROOT, |path, node| {
            nodes.extend((!is_local(path)).then(|| traits(path, node)));
            true
        });
        nodes.sort_unstable_by_key(|node| node.birth);
        TreeOutline {
            nodes,
            sessions: self.sessions.keys().copied().collect(),
            last_processed: self.last_processed,
            digest: self.digest(),
            has_data: self.has_data(),
        }
    }

    fn acl_hash(&self, node: Node<'_>) -> u32 {
        FixedState::default().hash_one(self.acls.checksum(node.meta().acl)) as u32
    }

    /// Visits the children that clients created, until `visit` returns false.
    fn all_of_clients(
        &self,
        path: &str,
        node: Node<'_>,
        mut visit: impl FnMut(&str, Node<'_>) -> bool,
    ) -> bool {
        self.all_children(path, node, None, |path, child| path == ZOOKEEPER_NODE || visit(path, child))
    }
}

impl TreeOutline {
    /// True if both trees have the same session or the same node, so that their histories have the same beginning.
    pub fn shares_origin(&self, other: &DataTree) -> bool {
        let same_root = |root: Node<'_>| {
            root.mzxid() != 0 && self.twin(ROOT, root).is_some_and(|own| own.data == last_set(root))
                || !other.all_of_clients(ROOT, root, |path, child| self.twin(path, child).is_none())
        };
        other.node(ROOT).is_some_and(same_root)
            || self.sessions.iter().any(|session| other.session_timeout(*session).is_some())
    }

    /// The path of a node that proves that no transactions lead from this tree to `later`.
    pub fn contradiction(&self, later: &DataTree) -> Option<String> {
        let mut found = None;
        later.walk(ROOT, |path, node| {
            // The parent accounts for a node without a twin.
            let leads_to = |own: &NodeTraits| {
                self.data_leads_to(own, node)
                    && acl_leads_to(own, later, node)
                    && self.children_lead_to(own, later, path, node)
            };
            found = (!self.twin(path, node).is_none_or(leads_to)).then(|| path.to_owned());
            found.is_none()
        });
        found
    }

    fn data_leads_to(&self, own: &NodeTraits, node: Node<'_>) -> bool {
        let theirs = node.stat();
        let changed_later =
            theirs.mzxid > self.last_processed.0 && theirs.version.wrapping_sub(own.version) > 0;
        changed_later || own.data == last_set(node)
    }

    fn children_lead_to(&self, own: &NodeTraits, later: &DataTree, path: &str, node: Node<'_>) -> bool {
        let end = self.last_processed.0;
        let (mut created_later, mut kept) = (0_i64, 0);
        let explained = later.all_of_clients(path, node, |path, child| {
            if !is_persistent(child) {
                return true;
            }
            let (is_kept, is_later) = (self.twin(path, child).is_some(), child.stat().czxid > end);
            kept += u32::from(is_kept);
            created_later += i64::from(is_later);
            is_kept || is_later
        });
        // `cversion` counts the creations of children.
        explained
            && i64::from(node.cversion().wrapping_sub(own.cversion)) >= created_later
            && (node.pzxid() > end || kept >= own.persistent_children)
    }

    /// The node at `path` here, if the same transaction created it and `node`.
    fn twin(&self, path: &str, node: Node<'_>) -> Option<&NodeTraits> {
        let at = self.nodes.binary_search_by_key(&birth(path, node), |own| own.birth).ok()?;
        self.nodes.get(at)
    }
}

fn acl_leads_to(own: &NodeTraits, later: &DataTree, node: Node<'_>) -> bool {
    match node.stat().aversion.wrapping_sub(own.aversion) {
        0 => own.acl == later.acl_hash(node),
        changes => changes > 0,
    }
}

/// Each member has its own values in and below `/zookeeper`.
fn is_local(path: &str) -> bool {
    path.strip_prefix(ZOOKEEPER_NODE).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn is_persistent(node: Node<'_>) -> bool {
    EphemeralType::client_owner(node.stat().ephemeral_owner) == 0
}

fn birth(path: &str, node: Node<'_>) -> u64 {
    FixedState::default().hash_one((path, node.stat().czxid, node.stat().ctime))
}

fn last_set(node: Node<'_>) -> u32 {
    FixedState::default().hash_one((node.mzxid(), node.stat().mtime)) as u32
}
