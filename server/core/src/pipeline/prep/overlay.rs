//! The changes of outstanding transactions (upstream `outstandingChanges` and `ChangeRecord`).
//!
//! The tree never holds an uncommitted transaction (invariant 6), so what a request is checked against is this over that.
//! It is a cache of what applying will do: a record must say exactly what [`DataTree::apply`] will make of the node, or
//! the predicted digest would accuse every member of divergence.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use foldhash::fast::FixedState;
use zk_jute::records::{Acl, StatPersisted};
use zk_jute::{SessionId, Zxid};

use super::growth::{Growth, PendingGrowth};
use crate::config::Rules;
use crate::tree::{DataTree, EphemeralType, content_checksum, digest_with, node_footprint};
use crate::znode::SharedAcl;

/// Changes that the overlay keeps capacity for while nothing is outstanding.
const KEPT_CAPACITY: usize = 16_384;

/// A node as it will be.
#[derive(Clone, Debug)]
pub(super) struct NodeRecord {
    pub stat: StatPersisted,
    pub children: usize,
    pub acl: SharedAcl,
    pub data_len: usize,
    /// See [`content_checksum`].
    content: u32,
    /// Part of the tree digest; 0 if digests are off.
    digest: i64,
}

impl NodeRecord {
    /// A node about to be created.
    pub(super) fn new(path: &str, stat: StatPersisted, acl: &[Acl], data: Option<&[u8]>) -> Self {
        Self { stat, children: 0, acl: SharedAcl::copy(acl), data_len: 0, content: 0, digest: 0 }
            .with_data(path, data)
    }

    pub(super) fn with_data(self, path: &str, data: Option<&[u8]>) -> Self {
        Self { data_len: data.map_or(0, <[u8]>::len), content: content_checksum(path, data), ..self }
    }

    pub(super) fn ephemeral_type(&self) -> EphemeralType {
        EphemeralType::of(self.stat.ephemeral_owner)
    }

    /// What the node counts in memory and in a quota.
    fn size(&self, path: &str) -> Growth {
        let bytes = self.data_len;
        let memory = node_footprint(path, bytes, self.children > 0, self.ephemeral_type());
        Growth { memory: memory.cast_signed(), nodes: 1, bytes: bytes as i64 }
    }

    /// True if [`Self::size`] is the same for both.
    const fn has_size_of(&self, other: &Self) -> bool {
        self.data_len == other.data_len
            && (self.children > 0) == (other.children > 0)
            && self.stat.ephemeral_owner == other.stat.ephemeral_owner
    }

    fn session(&self) -> Option<SessionId> {
        match self.ephemeral_type() {
            EphemeralType::Session(session) => Some(session),
            EphemeralType::Void | EphemeralType::Container | EphemeralType::Ttl(_) => None,
        }
    }
}

/// What a change of the node at `path` adds. None stands for a node that does not exist.
fn growth_between(path: &str, before: Option<&NodeRecord>, after: Option<&NodeRecord>) -> Growth {
    if before.zip(after).is_some_and(|(before, after)| before.has_size_of(after)) {
        return Growth::default();
    }

    let [old, new] = [before, after].map(|node| node.map(|node| node.size(path)).unwrap_or_default());
    Growth { memory: new.memory - old.memory, nodes: new.nodes - old.nodes, bytes: new.bytes - old.bytes }
}

#[derive(Clone, Debug)]
struct ChangedNode {
    /// Of the last change.
    zxid: Zxid,
    /// `None`: deleted.
    record: Option<NodeRecord>,
}

/// What a session gains (true) or loses (false), and with which transaction.
type EphemeralChanges = BTreeMap<Arc<str>, (Zxid, bool)>;

#[derive(Clone, Debug)]
struct OutstandingChange {
    zxid: Zxid,
    path: Arc<str>,
    /// Session whose ephemerals changed with it.
    session: Option<SessionId>,
    growth: Growth,
}

/// What a rollback needs. It stays small for a long transaction, because it has only what earlier ones had changed.
#[derive(Clone, Debug, Default)]
struct Undo {
    /// The changes at the end of the log that go.
    changes: usize,
    slots: Vec<(Arc<str>, ChangedNode)>,
    owned: Vec<(SessionId, Arc<str>, (Zxid, bool))>,
    digest: i64,
    memory: isize,
}

/// Outstanding changes by node and by session, in the order of their transactions.
#[derive(Clone, Debug)]
pub(super) struct Overlay {
    digest_enabled: bool,
    enforce_quota: bool,
    nodes: HashMap<Arc<str>, ChangedNode, FixedState>,
    owned: HashMap<SessionId, EphemeralChanges, FixedState>,
    /// Oldest first; exactly what `committed` has to drop.
    log: VecDeque<OutstandingChange>,
    /// Tree digest after everything outstanding.
    digest: i64,
    undo: Undo,
    pending: PendingGrowth,
}

impl Overlay {
    pub(super) fn new(rules: &Rules) -> Self {
        Self {
            digest_enabled: rules.digest_enabled,
            enforce_quota: rules.enforce_quota,
            nodes: HashMap::default(),
            owned: HashMap::default(),
            log: VecDeque::new(),
            digest: 0,
            undo: Undo::default(),
            pending: PendingGrowth::default(),
        }
    }

    /// Before a request: drops what the tree has caught up with. With nothing outstanding the tree's own digest counts.
    pub(super) fn begin(&mut self, tree: &DataTree) {
        self.committed(tree.last_processed());
        if self.log.is_empty() {
            self.digest = tree.digest();
        }
        let quotas = self.enforce_quota.then(|| tree.quota_roots());
        self.pending.follow(
            quotas,
            tree.share_table(),
            self.log.iter().map(|change| (&*change.path, change.growth)),
        );
    }

    /// The counted bytes of the tree after everything outstanding.
    pub(super) fn footprint(&self, tree: &DataTree) -> usize {
        tree.footprint().saturating_add_signed(self.pending.memory())
    }

    /// The counted bytes that the changes since the last checkpoint add in all.
    pub(super) fn grown(&self) -> usize {
        usize::try_from(self.pending.memory() - self.undo.memory).unwrap_or(0)
    }

    /// The last change takes `bytes` besides its node.
    pub(super) fn add_footprint(&mut self, bytes: usize) {
        if let Some(last) = self.log.back_mut().filter(|_| bytes > 0) {
            last.growth.memory += bytes.cast_signed();
            self.pending.count(&last.path, Growth { memory: bytes.cast_signed(), ..Growth::default() }, 1);
        }
    }

    /// Nodes and bytes that outstanding changes add to the quota that covers `path`.
    pub(super) fn in_quota_of(&self, path: &str) -> (i64, i64) {
        self.pending.in_quota_of(path)
    }

    /// What outstanding changes add to the chroots of tenants.
    pub(super) fn in_shares(&self) -> &[crate::tree::Usage] {
        self.pending.in_shares()
    }

    pub(super) fn len(&self) -> usize {
        self.log.len()
    }

    pub(super) const fn digest(&self) -> i64 {
        self.digest
    }

    pub(super) fn committed(&mut self, zxid: Zxid) {
        while let Some(change) = self.log.pop_front_if(|change| change.zxid <= zxid) {
            if let Some(session) = change.session {
                self.drop_owned(session, &change);
            }
            self.pending.count(&change.path, change.growth, -1);
            if let Entry::Occupied(slot) = self.nodes.entry(change.path)
                && slot.get().zxid == change.zxid
            {
                slot.remove();
            }
        }
        if self.log.is_empty() && self.log.capacity() > 4 * KEPT_CAPACITY {
            self.undo = Undo::default();
            self.log.shrink_to(KEPT_CAPACITY);
            self.nodes.shrink_to(KEPT_CAPACITY);
        }
    }

    /// As [`Self::committed`], if more than `most` changes go and fewer stay. Those move to a new overlay, and the caller frees the old one.
    pub(super) fn shed(&mut self, zxid: Zxid, most: usize) -> Option<Self> {
        let gone = self.log.partition_point(|change| change.zxid <= zxid);
        if gone <= most.max(self.log.len() - gone) {
            return None;
        }
        let (nodes, owned, log, undo, pending) = Default::default();
        let mut old = std::mem::replace(self, Self { nodes, owned, log, undo, pending, ..*self });
        for change in old.log.drain(gone..) {
            self.nodes.extend(old.nodes.remove_entry(&change.path));
            if let Some(session) = change.session
                && let Some(entry) =
                    old.owned.get_mut(&session).and_then(|owned| owned.remove_entry(&change.path))
            {
                self.owned.entry(session).or_default().extend([entry]);
            }
            // `begin` counts the quotas again.
            self.pending.count(&change.path, change.growth, 1);
            self.log.push_back(change);
        }
        Some(old)
    }

    fn drop_owned(&mut self, session: SessionId, change: &OutstandingChange) {
        let Some(owned) = self.owned.get_mut(&session) else { return };
        if owned.get(&change.path).is_some_and(|(zxid, _)| *zxid == change.zxid) {
            owned.remove(&change.path);
        }
        if owned.is_empty() {
            self.owned.remove(&session);
        }
    }

    /// A transaction begins.
    pub(super) fn checkpoint(&mut self) {
        self.undo.slots.clear();
        self.undo.owned.clear();
        (self.undo.changes, self.undo.digest, self.undo.memory) = (0, self.digest, self.pending.memory());
    }

    /// Back to the last checkpoint.
    pub(super) fn rollback(&mut self) {
        for _ in 0..std::mem::take(&mut self.undo.changes) {
            let change = self.log.pop_back().expect("every change to undo must be in the log");
            self.pending.count(&change.path, change.growth, -1);
            if let Some(session) = change.session {
                self.drop_owned(session, &change);
            }
            self.nodes.remove(&change.path);
        }
        self.nodes.extend(self.undo.slots.drain(..));
        for (session, path, earlier) in self.undo.owned.drain(..) {
            self.owned.entry(session).or_default().insert(path, earlier);
        }
        self.digest = self.undo.digest;
    }

    /// The node at `path` after everything outstanding; "" is the root.
    pub(super) fn get(&self, tree: &DataTree, path: &str) -> Option<NodeRecord> {
        let path = if path.is_empty() { "/" } else { path };
        if let Some(slot) = self.nodes.get(path) {
            return slot.record.clone();
        }
        let node = tree.node(path)?;
        let (stat, content) = (node.stat(), node.content_checksum());
        Some(NodeRecord {
            stat,
            children: node.num_children(),
            acl: SharedAcl::of(tree.acl(node)),
            data_len: node.data_len(),
            content,
            digest: node_digest(self.digest_enabled, path, content, &stat),
        })
    }

    /// The path of each outstanding change. A path may come several times.
    pub(super) fn changed_paths(&self) -> impl Iterator<Item = &Arc<str>> {
        self.log.iter().map(|change| &change.path)
    }

    /// As [`Self::put`], for a node that gains or loses a child; "" is the root.
    pub(super) fn put_parent(&mut self, path: &str, zxid: Zxid, before: &NodeRecord, mut after: NodeRecord) {
        let path = if path.is_empty() { "/" } else { path };

        // The parts of a multi often have one parent. Its first change in this transaction is in the log, and that is
        // enough for a commit or a rollback.
        if self.undo.changes > 0
            && before.has_size_of(&after)
            && let Some(slot) = self.nodes.get_mut(path).filter(|slot| slot.zxid == zxid)
        {
            after.digest = node_digest(self.digest_enabled, path, after.content, &after.stat);
            let new_digest = after.digest;
            slot.record = Some(after);
            return self.move_digest(before.digest, new_digest);
        }

        // Many changes have the same parent, and share its text.
        let key = self.nodes.get_key_value(path).map_or_else(|| path.into(), |(key, _)| key.clone());
        self.put(key, zxid, Some(before), after);
    }

    /// Creates or changes a node. `before` is what [`Self::get`] returned for it.
    pub(super) fn put(
        &mut self,
        path: Arc<str>,
        zxid: Zxid,
        before: Option<&NodeRecord>,
        mut after: NodeRecord,
    ) {
        after.digest = node_digest(self.digest_enabled, &path, after.content, &after.stat);
        let session = if before.is_none() { after.session() } else { None };
        self.move_digest(before.map_or(0, |record| record.digest), after.digest);
        self.record(path, zxid, (before, Some(after)), session.map(|session| (session, true)));
    }

    /// Deletes a node. `before` is what [`Self::get`] returned for it.
    pub(super) fn delete(&mut self, path: Arc<str>, zxid: Zxid, before: &NodeRecord) {
        self.move_digest(before.digest, 0);
        self.record(path, zxid, (Some(before), None), before.session().map(|session| (session, false)));
    }

    /// Paths of the ephemerals of `session` after everything outstanding: all of them, or at least `enough`.
    pub(super) fn ephemerals(
        &self,
        tree: &DataTree,
        session: SessionId,
        enough: usize,
    ) -> BTreeSet<Arc<str>> {
        let changed = self.owned.get(&session);
        let gained = changed.into_iter().flatten().filter(|(_, (_, gained))| *gained).map(|(path, _)| path);
        let kept = tree
            .ephemerals_of(session)
            .filter(|path| changed.is_none_or(|changed| !changed.contains_key(*path)));
        kept.chain(gained).take(enough).cloned().collect()
    }

    fn record(
        &mut self,
        path: Arc<str>,
        zxid: Zxid,
        (before, record): (Option<&NodeRecord>, Option<NodeRecord>),
        owned: Option<(SessionId, bool)>,
    ) {
        let growth = growth_between(&path, before, record.as_ref());
        self.pending.count(&path, growth, 1);
        if let Some(earlier) =
            self.nodes.insert(path.clone(), ChangedNode { zxid, record }).filter(|slot| slot.zxid != zxid)
        {
            self.undo.slots.push((path.clone(), earlier));
        }
        if let Some((session, gained)) = owned
            && let Some(earlier) = self.owned.entry(session).or_default().insert(path.clone(), (zxid, gained))
            && earlier.0 != zxid
        {
            self.undo.owned.push((session, path.clone(), earlier));
        }
        self.undo.changes += 1;
        let session = owned.map(|(session, _)| session);
        self.log.push_back(OutstandingChange { zxid, path, session, growth });
    }

    const fn move_digest(&mut self, before: i64, after: i64) {
        self.digest = self.digest.wrapping_sub(before).wrapping_add(after);
    }
}

fn node_digest(is_enabled: bool, path: &str, content: u32, stat: &StatPersisted) -> i64 {
    if is_enabled { digest_with(path, content, stat).into() } else { 0 }
}
