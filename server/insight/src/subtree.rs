//! One subtree on its way through a snapshot and the transactions after it. The rest of the tree takes no memory.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use zk_core::tree::{CONFIG_NODE, DataTree, Node, TreeBuilder};
use zk_core::watch::WatchManager;
use zk_core::znode::path::{is_under, parent, top};
use zk_jute::consts::perms;
use zk_jute::records::Acl;
use zk_jute::request::{MultiResult, Response};
use zk_jute::snapshot::{SnapshotHead, SnapshotNode, SnapshotTail};
use zk_jute::tree_snapshot::{SnapshotSink, SnapshotSource as _};
use zk_jute::txn::{LoggedTxn, Txn};
use zk_member_api::Zxid;
use zk_member_api::insight::{
    AclItem, Data, HexSessionId, Lifetime, NodeAt, Page, PastAnswer, PastAsked, PastNode, Point, Reply,
    Unanswered,
};

use crate::changes::operations;
use crate::progress::JobProgress;
use crate::put_back::lifetime;

const PAGE_NODES: usize = 2000;
/// A page ends with the node that reaches so many bytes.
const PAGE_BYTES: usize = 512 << 10;
/// Bytes of a later counter besides its path.
const COUNTER_BYTES: usize = 80;

/// The subtree, and the nodes above it.
fn keeps(asked: &PastAsked, path: &str) -> bool {
    let root = asked.path.as_str();
    let is_below = || if asked.deep { is_under(path, root) } else { parent(path) == Some(root) };
    path.is_empty() || path == root || is_below() || is_under(root, path)
}

fn too_large(most: usize) -> String {
    format!(
        "the subtree and the ACLs of that time need more than the {} MiB of memory that are free for them: name a deeper path, or raise the memory limit",
        most >> 20
    )
}

/// Takes a snapshot.
pub(crate) struct SubtreeLoader<'a, 'r, 'p> {
    asked: &'a PastAsked,
    builder: TreeBuilder,
    /// The counted bytes that the subtree may have.
    most: usize,
    progress: &'r mut JobProgress<'p>,
    /// The latest change in the snapshot. That of a Java server may be later than its name.
    pub(crate) newest: i64,
}

impl<'a, 'r, 'p> SubtreeLoader<'a, 'r, 'p> {
    pub(crate) fn new(asked: &'a PastAsked, most: usize, progress: &'r mut JobProgress<'p>) -> Self {
        Self { asked, builder: TreeBuilder::new(), most, progress, newest: 0 }
    }

    /// # Errors
    /// The reading had to stop for another reason than the snapshot.
    pub(crate) fn check(&self) -> Reply<()> {
        if self.builder.footprint() > self.most {
            return Err(Unanswered::NotHere(too_large(self.most)));
        }
        self.progress.check()
    }

    pub(crate) fn finish(self, zxid: zk_jute::Zxid) -> Result<Subtree<'a>, String> {
        let tree = self.builder.finish(SnapshotTail::default(), zxid)?;
        Ok(Subtree { asked: self.asked, tree, most: self.most, exact_after: self.newest })
    }
}

impl SubtreeLoader<'_, '_, '_> {
    fn step(&mut self) -> Result<(), String> {
        let goes_on = self.progress.step("a snapshot") && self.builder.footprint() <= self.most;
        if goes_on { Ok(()) } else { Err("the reading was stopped".to_owned()) }
    }
}

impl SnapshotSink for SubtreeLoader<'_, '_, '_> {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        self.builder.head(SnapshotHead { sessions: Vec::new(), ..head })?;
        self.step()
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        // That node has the version of the configuration, which may be from another history.
        if node.path != CONFIG_NODE {
            self.newest = self.newest.max(node.stat.mzxid).max(node.stat.pzxid);
        }
        if keeps(self.asked, &node.path) {
            self.builder.node(node)?;
        }
        self.step()
    }
}

/// A subtree at some zxid.
pub struct Subtree<'a> {
    asked: &'a PastAsked,
    tree: DataTree,
    most: usize,
    /// Each later transaction must fit the tree.
    exact_after: i64,
}

impl<'a> Subtree<'a> {
    /// Copies it out of a whole tree.
    ///
    /// # Errors
    /// It has more than `most` counted bytes, or the work had to stop.
    pub fn of(
        tree: &DataTree,
        asked: &'a PastAsked,
        most: usize,
        progress: &mut JobProgress<'_>,
    ) -> Reply<PastSubtree> {
        let mut loader = SubtreeLoader::new(asked, most, progress);
        if loader.head(tree.head()).is_ok() {
            tree.visit_nodes(&mut |node| {
                loader.node(node.clone()).map_or(ControlFlow::Break(()), ControlFlow::Continue)
            });
        }
        loader.check()?;
        Ok(loader
            .finish(tree.last_processed())
            .map_err(Unanswered::NotHere)?
            .finish(tree.last_processed(), false))
    }

    /// # Errors
    /// The subtree grows too large, or the transaction does not fit it.
    pub(crate) fn apply(&mut self, logged: &LoggedTxn) -> Result<(), String> {
        let concerns = |txn: &Txn| match txn {
            Txn::Create { path, .. }
            | Txn::CreateTtl { path, .. }
            | Txn::CreateContainer { path, .. }
            | Txn::Delete { path }
            | Txn::SetData { path, .. }
            | Txn::SetAcl { path, .. } => keeps(self.asked, path),
            Txn::Check { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Error { .. }
            | Txn::Multi(_) => false,
        };
        let txn = match &logged.txn {
            // The tree knows the ephemeral nodes of each session.
            Txn::CloseSession { .. } => Txn::CloseSession { paths: None },
            _ => Txn::Multi(
                operations(logged)
                    .filter(|(_, txn)| concerns(txn))
                    .map(|(op, txn)| (op, txn.clone()))
                    .collect(),
            ),
        };
        if matches!(&txn, Txn::Multi(parts) if parts.is_empty()) {
            return Ok(());
        }
        let part = LoggedTxn { header: logged.header, txn, digest: None, bytes: Default::default() };
        let applied = self.tree.apply(&part, &mut WatchManager::default());
        let fails =
            |results: &[MultiResult]| results.iter().any(|result| matches!(result, MultiResult::Error(_)));
        if logged.zxid().0 > self.exact_after
            && matches!(&applied.response, Response::Multi(results) if fails(results))
        {
            return Err(format!(
                "transaction {} does not fit the subtree, so a log is missing",
                logged.zxid()
            ));
        }
        if self.tree.footprint() > self.most { Err(too_large(self.most)) } else { Ok(()) }
    }

    pub(crate) fn finish(self, zxid: zk_jute::Zxid, is_present: bool) -> PastSubtree {
        let (root, counters) = (self.asked.path.clone(), BTreeMap::new());
        PastSubtree { root, tree: self.tree, zxid: Zxid(zxid.0), is_present, counters, counter_bytes: 0 }
    }
}

/// A subtree as it was.
#[derive(Debug)]
pub struct PastSubtree {
    root: String,
    tree: DataTree,
    zxid: Zxid,
    is_present: bool,
    /// The highest counters that its directories had later.
    counters: BTreeMap<String, i32>,
    counter_bytes: usize,
}

/// As `getAcl` of `zk-cli` shows it to a client that may not see hashes.
fn acl_text(entry: &Acl) -> String {
    let letters: String =
        perms::LETTERS.iter().filter(|(_, bit)| entry.perms & bit != 0).map(|(letter, _)| letter).collect();
    match &*entry.id.scheme {
        "digest" => format!("digest:{}:x:{letters}", entry.id.id.split(':').next().unwrap_or_default()),
        scheme => format!("{scheme}:{}:{letters}", entry.id.id),
    }
}

impl PastSubtree {
    /// The zxid of a node's data that was written after `time_ms`, if there is such a node.
    pub(crate) fn change_after(&self, time_ms: i64) -> Option<Zxid> {
        let mut found = None;
        self.tree.walk(&self.root, |path, node| {
            let stat = node.client_stat();
            // Each start writes the node of the configuration, without a transaction.
            found = (stat.mtime > time_ms && path != CONFIG_NODE).then_some(Zxid(stat.mzxid));
            found.is_none()
        });
        found
    }

    /// Takes a later transaction, so that the pages have the highest counter of each directory.
    ///
    /// # Errors
    /// The subtree and the counters have more than `most` counted bytes.
    pub fn record_counters(&mut self, logged: &LoggedTxn, most: usize) -> Result<(), String> {
        for (_, txn) in operations(logged) {
            let (Txn::Create { path, parent_cversion, .. }
            | Txn::CreateTtl { path, parent_cversion, .. }
            | Txn::CreateContainer { path, parent_cversion, .. }) = txn
            else {
                continue;
            };
            let Some(above) = parent(path).filter(|_| is_under(path, &self.root)) else { continue };
            if let Some(counter) = self.counters.get_mut(above) {
                *counter = (*counter).max(*parent_cversion);
            } else if self.tree.node(above).is_some() {
                self.counters.insert(above.to_owned(), *parent_cversion);
                self.counter_bytes += above.len() + COUNTER_BYTES;
            }
        }
        if self.tree.footprint() + self.counter_bytes > most { Err(too_large(most)) } else { Ok(()) }
    }

    #[must_use]
    pub fn past(&self) -> PastAnswer {
        let at = |node: Node<'_>| {
            let stat = node.client_stat();
            NodeAt {
                data: node.data().map(|data| Data(data.to_vec())),
                acl: self.tree.acl(node).iter().map(acl_text).collect(),
                version: stat.version,
                children: node.num_children() as u64,
                created: Point { zxid: Zxid(stat.czxid), time_ms: stat.ctime },
                modified: Point { zxid: Zxid(stat.mzxid), time_ms: stat.mtime },
                session: Some(HexSessionId(stat.ephemeral_owner)).filter(|owner| owner.0 != 0),
            }
        };
        PastAnswer {
            zxid: self.zxid,
            is_present: self.is_present,
            node: self.tree.node(&self.root).map(at),
            nodes: self.tree.descendants(&self.root) as u64 + 1,
            parent_counter: parent(&self.root)
                .and_then(|path| self.tree.node(path))
                .map_or(0, |node| node.cversion()),
        }
    }

    /// The nodes `after` a path of the page before. The nodes of the server itself are left out.
    #[must_use]
    pub fn page(&self, after: Option<&str>) -> Page {
        let (mut page, mut bytes) = (Page::default(), 0);
        let visit = |path: &str, node: Node<'_>| {
            if top(path) == Some("zookeeper") {
                return true;
            }
            let Some(lifetime) = lifetime(node) else {
                page.ephemerals += 1;
                return true;
            };
            let acl = self.tree.acl(node);
            let acl_bytes: usize = acl.iter().map(|entry| size_of::<AclItem>() + entry.id.text_len()).sum();
            bytes += path.len() + node.data_len() + acl_bytes;
            let item = |entry: &Acl| AclItem {
                scheme: entry.id.scheme.to_string(),
                id: entry.id.id.to_string(),
                perms: entry.perms,
            };
            let (data, acl) = (node.data().map(|data| Data(data.to_vec())), acl.iter().map(item).collect());
            page.nodes.push(PastNode {
                path: path.to_owned(),
                data,
                acl,
                lifetime,
                counter: node.cversion().max(self.counters.get(path).copied().unwrap_or(i32::MIN)),
            });
            // The server deletes a container that comes back without a child. So a page goes on until it has one.
            let times = if lifetime != Lifetime::Persistent && node.num_children() > 0 { 2 } else { 1 };
            page.more_after = (bytes >= times * PAGE_BYTES || page.nodes.len() >= times * PAGE_NODES)
                .then(|| path.to_owned());
            page.more_after.is_none()
        };
        match after {
            None => self.tree.walk(&self.root, visit),
            Some(last) => {
                !(last == self.root || is_under(last, &self.root))
                    || self.tree.walk_on(&self.root, last, visit)
            }
        };
        page
    }
}
