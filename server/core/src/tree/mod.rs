//! The database (upstream `DataTree`, `ZKDatabase`): every znode, the sessions, and the digest that proves them equal
//! across members.
//!
//! All of it is copy-on-write, so a clone takes constant time and is a point-in-time snapshot: the snapshot
//! file is written from it while writes go on, and only pages that change meanwhile are copied. Only
//! committed transactions ever reach the shared tree (invariant 6), and each one is checked against the
//! digest its leader predicted (invariant 13).
//!
//! It imports neither the protocol nor the client connections.

mod access;
mod acl_table;
mod answer;
mod apply;
mod batch;
mod carried_read;
mod change;
mod closing;
mod counters;
mod digest;
mod ephemeral;
mod fingerprint;
mod footprint;
mod intact;
mod keeper_read;
mod lineage;
mod listing;
mod meta;
mod node;
mod nodes;
mod plain_read;
mod quota;
mod quota_roots;
mod read;
mod read_context;
mod read_cost;
mod scrub;
mod set_watches;
mod share_table;
mod shares;
mod tree_snapshot;
mod walk;

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use imbl::shared_ptr::DefaultSharedPtr;
use imbl::{GenericOrdMap, GenericOrdSet};
use zk_jute::consts::perms;
use zk_jute::records::{Acl, Stat, StatPersisted};
use zk_jute::{SessionId, Zxid};

use acl_table::{AclId, AclTable};
use digest::AwaitedDigest;
use node::Place;
use nodes::Nodes;

use crate::znode::path::ROOT;

pub use answer::{AnswerChunks, ReadAnswer};
pub use apply::{AppliedTxn, SessionChange};
pub use batch::NodeBatch;
pub use carried_read::CarriedRead;
pub(crate) use carried_read::FinishedRead;
pub use closing::{CLOSING_TIMEOUT, SPLIT_CXID, first_of_chunk};
pub use digest::{
    DIGEST_LOG_INTERVAL, DIGEST_LOG_LIMIT, DIGEST_VERSION, DigestLog, DigestMismatch, node_digest,
};
pub(crate) use digest::{content_checksum, digest_with};
pub use ephemeral::{
    CONTAINER_OWNER, EphemeralType, MAX_EXTENDED_SERVER_ID, MAX_OLD_TTL_SERVER_ID, MAX_TTL_MS,
    understand_old_ttls,
};
pub(crate) use footprint::node_footprint;
pub use intact::DAMAGED_MEMORY;
pub(crate) use intact::require_owner;
pub use keeper_read::process_keeper_read;
pub use lineage::TreeOutline;
pub(crate) use meta::client_stat;
pub use node::Node;
pub(crate) use plain_read::PlainRead;
pub use quota::{QuotaError, StatsTrack, check_quota_node};
pub(crate) use quota_roots::QuotaRoots;
pub use read::process_read;
pub(crate) use read::{counted_path, decode};
pub use read_context::{ReadContext, ReadReply};
pub(crate) use read_cost::ReadCost;
pub(crate) use share_table::ShareTable;
pub use share_table::{AccountLimits, SHARES_NODE, TenantShare, Usage};
pub use tree_snapshot::TreeBuilder;
pub use zk_jute::epochs::Fingerprint;

/// Where the configuration is published (upstream `ZooDefs.CONFIG_NODE`).
pub const CONFIG_NODE: &str = "/zookeeper/config";
/// Root of quota limits and statistics (upstream `Quotas.quotaZookeeper`).
pub const QUOTA_NODE: &str = "/zookeeper/quota";
/// Has a record for each chroot that an operator manages. Upstream has no such node.
pub const CHROOTS_NODE: &str = "/zookeeper/chroots";
const ZOOKEEPER_NODE: &str = "/zookeeper";

type OrdMap<K, V> = GenericOrdMap<K, V, DefaultSharedPtr>;
type PathSet = GenericOrdSet<Arc<str>, DefaultSharedPtr>;

/// How many nodes with a time to live the transactions have created and deleted since the tree was loaded from a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct TtlCounts {
    pub created: u64,
    pub deleted: u64,
}

/// The database of one member. `clone` is O(1) and gives an in-memory snapshot that never changes.
#[derive(Clone)]
pub struct DataTree {
    nodes: Nodes,
    /// Shared so that a tree is small to move; cloning the table itself is O(1) too.
    acls: Arc<AclTable>,
    /// Open sessions and their timeouts, milliseconds.
    sessions: OrdMap<SessionId, i32>,
    /// [`Fingerprint::rest`].
    other_sum: u64,
    /// Ephemeral nodes by owner; no empty sets.
    ephemerals: OrdMap<SessionId, PathSet>,
    containers: PathSet,
    ttls: PathSet,
    ttl_counts: TtlCounts,
    /// Some may no longer exist.
    high_counters: PathSet,
    quotas: QuotaRoots,
    shares: share_table::Shares,
    digest_log: Arc<DigestLog>,
    last_processed: Zxid,
    /// Set while the tree was loaded from a fuzzy snapshot (written by an upstream server under writes) that the log has
    /// not proven yet.
    awaited_digest: Option<AwaitedDigest>,
    contradiction: Option<DigestMismatch>,
    /// Nodes whose ACL the snapshot did not contain; closed to all until a replayed transaction names it again.
    repaired_acls: u64,
}

impl Default for DataTree {
    /// Upstream's initial tree: the same four nodes, so that an empty database has the same digest.
    fn default() -> Self {
        let mut tree = Self::bare();
        let stat = StatPersisted::default();
        for path in [ROOT, ZOOKEEPER_NODE, QUOTA_NODE] {
            tree.insert_initial(path, AclId::OPEN, &stat);
        }
        tree.add_config_node();
        tree
    }
}

impl fmt::Debug for DataTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DataTree")
            .field("last_processed", &self.last_processed)
            .field("digest", &self.digest())
            .field("nodes", &self.nodes.sums().nodes)
            .field("sessions", &self.sessions.len())
            .finish_non_exhaustive()
    }
}

impl DataTree {
    /// Upstream's initial tree; nothing processed yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// zxid of the last transaction applied (or what [`Self::advance_to`] made it).
    pub const fn last_processed(&self) -> Zxid {
        self.last_processed
    }

    /// The tree digest, version [`DIGEST_VERSION`]. Equal trees have equal digests on every member, upstream's included.
    pub const fn digest(&self) -> i64 {
        self.nodes.sums().digest as i64
    }

    /// Digests at the last round zxids.
    pub fn digest_log(&self) -> &DigestLog {
        &self.digest_log
    }

    /// The zxid at which a snapshot written by an upstream server under writes becomes consistent; `None` almost always.
    pub fn fuzzy_until(&self) -> Option<Zxid> {
        self.awaited_digest.map(|awaited| awaited.at)
    }

    /// What is still unproven of the snapshot that this tree was loaded from; `None` almost always.
    pub fn unproven(&self) -> Option<String> {
        let awaited = self.awaited_digest?;
        Some(format!(
            "{awaited}, and the log ends at {} without a digest that confirms it",
            self.last_processed
        ))
    }

    /// Number of nodes as upstream reports it (`zk_znode_count`): the root counts twice.
    pub fn node_count(&self) -> usize {
        self.nodes.sums().nodes + 1
    }

    /// Bytes of paths and data as upstream reports it (`zk_approximate_data_size`).
    pub fn approximate_data_size(&self) -> u64 {
        (self.nodes.sums().size + self.node(ROOT).map_or(0, |root| root.data_len())) as u64
    }

    /// An estimate of a snapshot, without compression. An ACL takes more in memory than there.
    pub fn snapshot_bytes(&self) -> u64 {
        /// The bytes of a node beside its path and data, and those of a session.
        const STORED_NODE: usize = 80;
        const STORED_SESSION: usize = 12;

        let fixed = self.node_count() * STORED_NODE + self.sessions.len() * STORED_SESSION;
        self.approximate_data_size() + (fixed + self.acls.footprint()) as u64
    }

    /// Bytes of memory that the nodes, their ACLs and the sessions take.
    pub fn footprint(&self) -> usize {
        self.nodes.sums().footprint + self.acls.footprint() + self.footprint_of_sessions()
    }

    /// The part of [`Self::footprint`] that [`crate::config::MemoryBudget::sessions`] bounds. The guard bounds the rest.
    pub fn footprint_of_sessions(&self) -> usize {
        self.sessions.len() * footprint::SESSION
    }

    /// The part of [`Self::footprint`] that is due to `node`. The nodes with the same ACL share its bytes.
    pub fn footprint_of(&self, path: &str, node: Node<'_>) -> usize {
        node.footprint(path) + self.acls.share_of(node.meta().acl)
    }

    /// What a node with this ACL would add to the table of ACLs.
    pub(crate) fn footprint_of_new(&self, acl: &[Acl]) -> usize {
        if self.acls.contains(acl) { 0 } else { footprint::acl_footprint(acl) }
    }

    /// Bytes of all pages and nodes that were changed or deleted while a clone of the tree had them. A clone holds at most the
    /// difference between its own figure and that of the tree.
    pub const fn outdated_bytes(&self) -> usize {
        self.nodes.outdated()
    }

    /// An upper bound of the bytes that an older `clone` holds, and this tree does not. Its owners share them.
    fn held_by(&self, clone: &Arc<Self>) -> usize {
        self.outdated_bytes().wrapping_sub(clone.outdated_bytes()).min(clone.footprint())
            / Arc::strong_count(clone)
    }

    pub fn age(&self) -> crate::config::TreeAge {
        crate::config::TreeAge { outdated: self.outdated_bytes(), footprint: self.footprint() }
    }

    /// Number of different ACL lists in use (upstream `aclCacheSize`); the open ACL is not counted.
    pub fn acl_count(&self) -> usize {
        self.acls.len()
    }

    /// The node at `path`; "" is the root, as upstream has it.
    #[inline]
    pub fn node(&self, path: &str) -> Option<Node<'_>> {
        self.place(path).map(Place::node)
    }

    /// Each of some `items` with the node at its `path`. If the tree is too large for the caches of the processor, that is
    /// faster than [`Self::node`] for each.
    pub(crate) fn with_nodes<'p, T>(
        &self,
        items: impl Iterator<Item = T>,
        path: impl Fn(&T) -> &'p str,
    ) -> impl Iterator<Item = (T, Option<Node<'_>>)> {
        const CACHED_NODES: usize = if cfg!(test) { 0 } else { 100_000 };
        let places = self.nodes.places(items, move |item| key(path(item)), self.node_count() > CACHED_NODES);
        places.map(|(item, place)| (item, place.map(Place::node)))
    }

    #[inline]
    fn place(&self, path: &str) -> Option<Place<'_>> {
        self.nodes.place(key(path))
    }

    /// Metadata of `path` as clients see it.
    pub fn client_stat(&self, path: &str) -> Option<Stat> {
        self.node(path).map(|node| node.client_stat())
    }

    /// The ACL of `node`, which must be of this very tree or of the tree that this one is a clone of.
    #[inline]
    pub fn acl(&self, node: Node<'_>) -> &Arc<[Acl]> {
        self.acls.get(node.meta().acl)
    }

    /// Open sessions with their timeouts in milliseconds, by id.
    pub fn sessions(&self) -> impl ExactSizeIterator<Item = (SessionId, i32)> + '_ {
        self.sessions.iter().map(|(session, timeout)| (*session, *timeout))
    }

    /// Timeout of an open session in milliseconds.
    pub fn session_timeout(&self, session: SessionId) -> Option<i32> {
        self.sessions.get(&session).copied()
    }

    /// Paths of the ephemeral nodes of `session`, in order.
    pub fn ephemerals_of(&self, session: SessionId) -> impl Iterator<Item = &Arc<str>> + '_ {
        self.ephemerals.get(&session).into_iter().flat_map(PathSet::iter)
    }

    pub fn ephemerals_count_of(&self, session: SessionId) -> usize {
        self.ephemerals.get(&session).map_or(0, PathSet::len)
    }

    /// Number of ephemeral nodes.
    pub fn ephemerals_count(&self) -> usize {
        self.ephemerals.values().map(PathSet::len).sum()
    }

    /// Sessions that own ephemeral nodes, with the paths, in order.
    pub fn ephemerals(&self) -> impl Iterator<Item = (SessionId, impl Iterator<Item = &Arc<str>> + '_)> + '_ {
        self.ephemerals.iter().map(|(session, paths)| (*session, paths.iter()))
    }

    /// Ephemeral nodes whose session is not open: what ZOOKEEPER-5010 and ZOOKEEPER-4837 leave behind. Empty in a
    /// healthy tree.
    pub fn orphan_ephemerals(&self) -> impl Iterator<Item = (SessionId, &Arc<str>)> + '_ {
        let orphans = self.ephemerals.iter().filter(|(session, _)| !self.sessions.contains_key(*session));
        orphans.flat_map(|(session, paths)| paths.iter().map(|path| (*session, path)))
    }

    /// Paths of the container nodes, in order.
    pub fn containers(&self) -> impl Iterator<Item = &Arc<str>> + '_ {
        self.containers.iter()
    }

    /// Paths of the nodes with a time to live, in order.
    pub fn ttls(&self) -> impl Iterator<Item = &Arc<str>> + '_ {
        self.ttls.iter()
    }

    pub const fn ttl_counts(&self) -> TtlCounts {
        self.ttl_counts
    }

    /// The paths after `after` of the containers or, with `ttls`, of the nodes with a time to live.
    pub(crate) fn expiring_after(
        &self,
        ttls: bool,
        after: &Arc<str>,
    ) -> impl Iterator<Item = &Arc<str>> + '_ {
        let paths = if ttls { &self.ttls } else { &self.containers };
        paths.range((Bound::Excluded(Arc::clone(after)), Bound::Unbounded))
    }

    /// How many nodes were loaded with an ACL that their snapshot did not contain (ZOOKEEPER-4689). They are closed to all
    /// clients but the superuser.
    pub const fn repaired_acls(&self) -> u64 {
        self.repaired_acls
    }

    /// Number of nodes under `path`, itself excluded. Below "", upstream's other name for the root, "/" counts too, as
    /// upstream has it (`getAllChildrenNumber`).
    pub fn descendants(&self, path: &str) -> usize {
        if key(path) == ROOT {
            return self.nodes.sums().nodes - usize::from(path == ROOT);
        }
        let mut count = 0;
        self.walk(path, |_, _| {
            count += 1;
            true
        });
        count - usize::from(self.node(path).is_some())
    }

    /// Names the first difference to `other` in anything a client can see, or `None`.
    pub fn first_difference(&self, other: &Self) -> Option<String> {
        if !self.sessions().eq(other.sessions()) {
            return Some("the sessions differ".into());
        }
        let (mut seen, mut found) = (0, None);
        self.walk(ROOT, |path, node| {
            seen += 1;
            let same = other.node(path).is_some_and(|twin| {
                node.stat() == twin.stat()
                    && node.data() == twin.data()
                    && self.acl(node) == other.acl(twin)
                    && node.child_names().eq(twin.child_names())
            });
            found = (!same).then(|| format!("{path} differs or is missing in one tree"));
            same
        });
        found.or_else(|| (other.nodes.sums().nodes != seen).then(|| "one tree has nodes out of reach".into()))
    }

    /// An empty map with nothing in it, not even a root.
    fn bare() -> Self {
        Self {
            nodes: Nodes::default(),
            acls: Arc::default(),
            sessions: OrdMap::default(),
            other_sum: 0,
            ephemerals: OrdMap::default(),
            containers: PathSet::default(),
            ttls: PathSet::default(),
            ttl_counts: TtlCounts::default(),
            high_counters: PathSet::default(),
            quotas: QuotaRoots::default(),
            shares: share_table::Shares::default(),
            digest_log: Arc::default(),
            last_processed: Zxid::ZERO,
            awaited_digest: None,
            contradiction: None,
            repaired_acls: 0,
        }
    }

    /// Publishes the configuration as upstream does at start (`ZKDatabase.initConfigInZKDatabase`): not a
    /// transaction, and outside the digest. `version` is the configuration's.
    pub fn init_config(&mut self, text: &[u8], version: i64, wall_ms: i64) {
        if self.node(CONFIG_NODE).is_none() && self.node(ZOOKEEPER_NODE).is_some() {
            self.add_config_node();
        }
        self.nodes.set(CONFIG_NODE, Some(text), |meta| meta.was_set(-1, version, wall_ms));
    }

    /// Readable by all, writable by the superuser only (ZOOKEEPER-2014).
    fn add_config_node(&mut self) {
        let acl = Arc::make_mut(&mut self.acls).acquire(&acl_table::world(perms::READ));
        let stat = StatPersisted { aversion: -1, ..StatPersisted::default() };
        self.insert_initial(CONFIG_NODE, acl, &stat);
    }

    /// A node of the initial tree: the parent's counters stay at 0.
    fn insert_initial(&mut self, path: &str, acl: AclId, stat: &StatPersisted) {
        let inserted = self.nodes.insert(path, (*stat, acl), Some(&[]), |_| {});
        inserted.expect("an initial node must be new and have its parent");
    }
}

/// The path of the record of the chroot `path`.
pub fn chroot_record(path: &str) -> String {
    format!("{CHROOTS_NODE}/{}", path.replace('%', "%25").replace('/', "%2F"))
}

/// The root's other name is the empty path.
const fn key(path: &str) -> &str {
    if path.is_empty() { ROOT } else { path }
}
