//! Whether one tree is a later state of another.
//!
//! Zxids cannot tell that: each ensemble counts from the same start. The metadata of the nodes can, because it has the
//! time of each creation and counts the changes.

use super::node::Node;
use super::{DataTree, EphemeralType, ROOT, ZOOKEEPER_NODE};

impl DataTree {
    /// True if clients stored something here that outlives their sessions.
    pub fn has_data(&self) -> bool {
        self.node(ROOT).is_some_and(|root| {
            root.mzxid() != 0 || self.children(root).any(|(_, child)| is_persistent(child))
        })
    }

    /// True if both trees have the same session or the same node, so that their histories have the same beginning.
    pub fn shares_origin(&self, other: &Self) -> bool {
        let same_root = |root: &Node| {
            root.mzxid() != 0 && other.node(ROOT).is_some_and(|twin| same_data(root, twin))
                || self.children(root).any(|(path, child)| other.twin(path, child).is_some())
        };
        self.node(ROOT).is_some_and(same_root)
            || self.sessions().any(|(session, _)| other.session_timeout(session).is_some())
    }

    /// The path of a node that proves that no transactions lead from this tree to `later`.
    pub fn contradiction<'a>(&'a self, later: &Self) -> Option<&'a str> {
        let mut found = None;
        self.walk(ROOT, &mut |path, node| {
            // Each member has its own values below `/zookeeper`. The parent accounts for a node without a twin.
            let local = path
                .strip_prefix(ZOOKEEPER_NODE)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
            let twin = later.twin(path, node).filter(|_| !local);
            if twin.is_some_and(|twin| {
                !self.data_leads_to(node, twin) || !self.children_lead_to(node, later, twin)
            }) {
                found = Some(&**path);
            }
            found.is_none()
        });
        found
    }

    fn data_leads_to(&self, node: &Node, twin: &Node) -> bool {
        let (ours, theirs) = (node.stat(), twin.stat());
        let changed_later =
            theirs.mzxid > self.last_processed.0 && theirs.version.wrapping_sub(ours.version) > 0;
        (changed_later || same_data(node, twin)) && theirs.aversion.wrapping_sub(ours.aversion) >= 0
    }

    fn children_lead_to(&self, node: &Node, later: &Self, twin: &Node) -> bool {
        let end = self.last_processed.0;
        let mut created_later = 0_i64;
        for (path, child) in later.children(twin).filter(|(_, child)| is_persistent(child)) {
            if child.stat().czxid > end {
                created_later += 1;
            } else if self.twin(path, child).is_none() {
                return false;
            }
        }
        let is_missing =
            |(path, child): (&str, &Node)| is_persistent(child) && later.twin(path, child).is_none();
        // `cversion` counts the creations of children.
        i64::from(twin.cversion().wrapping_sub(node.cversion())) >= created_later
            && (twin.pzxid() > end || !self.children(node).any(is_missing))
    }

    /// The node at `path`, if the same transaction created it and `node`.
    fn twin(&self, path: &str, node: &Node) -> Option<&Node> {
        let birth = |node: &Node| (node.stat().czxid, node.stat().ctime);
        self.node(path).filter(|twin| birth(twin) == birth(node))
    }

    /// The children that clients created.
    fn children<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = (&'a str, &'a Node)> {
        let paths = node.child_paths().map(|path| &**path).filter(|path| *path != ZOOKEEPER_NODE);
        paths.filter_map(|path| Some((path, self.node(path)?)))
    }
}

fn is_persistent(node: &Node) -> bool {
    EphemeralType::client_owner(node.stat().ephemeral_owner) == 0
}

fn same_data(node: &Node, twin: &Node) -> bool {
    (node.mzxid(), node.stat().mtime) == (twin.mzxid(), twin.stat().mtime)
}
