//! The questions and answers about znodes, now and in the past. Times are by the clock of the leader, in milliseconds
//! since 1970.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::{Deserialize, Serialize};

use super::clients::HexSessionId;
use crate::zxid::Zxid;

/// The data of a node. It is written in base64.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Data(pub Vec<u8>);

impl TryFrom<String> for Data {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        BASE64.decode(text).map(Self)
    }
}

impl From<Data> for String {
    fn from(data: Data) -> Self {
        BASE64.encode(data.0)
    }
}

/// Asks for the largest subtrees.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SizesAsked {
    pub path: String,
    /// Levels below `path` whose subtrees are candidates.
    pub depth: Option<usize>,
    pub limit: usize,
    pub order: SizeOrder,
}

/// What makes a subtree large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SizeOrder {
    Memory,
    Nodes,
    Data,
}

/// A node with all below it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Size {
    pub path: String,
    pub nodes: u64,
    pub children: u64,
    pub data_bytes: u64,
    /// As the guard for memory counts them.
    pub memory_bytes: u64,
}

impl Size {
    #[must_use]
    pub const fn by(&self, order: SizeOrder) -> u64 {
        match order {
            SizeOrder::Memory => self.memory_bytes,
            SizeOrder::Nodes => self.nodes,
            SizeOrder::Data => self.data_bytes,
        }
    }
}

/// The largest subtrees, largest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SubtreeSizes {
    pub zxid: Zxid,
    pub subtrees: Vec<Size>,
    /// The deepest subtree with more than half of it all, at any depth.
    pub bulk: Option<Size>,
    /// Why the walk ended early.
    pub incomplete: Option<String>,
}

/// The chroot, or the top node without its chroots, that takes the most memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargestSubtree {
    pub path: String,
    /// `NAMESPACE/NAME`.
    pub zk_node: Option<String>,
}

/// An ephemeral node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockNode {
    /// The parent of a sequential node, or else the node itself.
    pub lock: String,
    pub name: String,
    pub holds: bool,
    pub session: HexSessionId,
    pub created_ms: i64,
}

/// The ephemeral nodes below a path, by lock and in the order in which they get it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Locks {
    pub nodes: Vec<LockNode>,
    pub left_out: u64,
}

/// A transaction, with its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    pub zxid: Zxid,
    pub time_ms: i64,
}

/// Asks for the last changes of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangesAsked {
    pub path: String,
    pub recursive: bool,
    pub limit: usize,
    /// Bytes of the newest logs to read.
    pub bytes: u64,
}

/// What a change did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChangeKind {
    Create,
    Set,
    SetAcl,
    Delete,
    /// An ephemeral node went with its session.
    SessionEnd,
}

/// One change of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    #[serde(flatten)]
    pub at: Point,
    pub kind: ChangeKind,
    pub path: String,
    /// Of the data or the ACL, after the change.
    pub version: Option<i32>,
    pub bytes: Option<u64>,
    /// None for the server itself.
    pub session: Option<HexSessionId>,
}

/// Deletes in a row within a subtree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    /// The last zxid before them.
    pub before: Zxid,
    pub nodes: u64,
    /// The time and the session of the first one.
    pub time_ms: i64,
    pub session: HexSessionId,
}

/// The last changes, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Changes {
    pub changes: Vec<Change>,
    /// Earlier changes that were read and are beyond the limit.
    pub left_out: u64,
    /// The first and the last transaction that were read.
    pub range: Option<(Point, Point)>,
    /// Older logs were not read.
    pub has_older: bool,
    /// Places at which transactions are missing.
    pub gaps: Vec<String>,
    /// The deletes of the session that last deleted the node itself.
    pub deletion: Option<Deletion>,
    /// The most deletes of one session, or of several with no create in between.
    pub largest: Option<Deletion>,
}

/// A state of the tree: after the last transaction that is not later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum At {
    Zxid(Zxid),
    Time(i64),
}

/// Asks for a node as it was.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PastAsked {
    pub path: String,
    pub at: At,
    /// With all below it, which the pages give.
    pub deep: bool,
}

/// One entry of an ACL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclItem {
    pub scheme: String,
    pub id: String,
    pub perms: i32,
}

/// A node as it was, for people. Its ACL has no hash of a password.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeAt {
    pub data: Option<Data>,
    pub acl: Vec<String>,
    pub version: i32,
    pub children: u64,
    pub created: Point,
    pub modified: Point,
    /// The owner of an ephemeral node.
    pub session: Option<HexSessionId>,
}

/// The answer about the past.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PastAnswer {
    pub zxid: Zxid,
    /// No transaction has followed.
    pub is_present: bool,
    /// None if it did not exist.
    pub node: Option<NodeAt>,
    /// The nodes of a deep question.
    pub nodes: u64,
    /// The next number of a sequential sibling.
    pub parent_counter: i32,
}

/// What ends a node that belongs to no session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lifetime {
    Persistent,
    Container,
    Ttl(i64),
}

/// A node to put back.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PastNode {
    pub path: String,
    pub data: Option<Data>,
    pub acl: Vec<AclItem>,
    pub lifetime: Lifetime,
    /// The next number of a sequential child.
    pub counter: i32,
}

/// A part of a subtree, parents first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Page {
    pub nodes: Vec<PastNode>,
    /// Ephemeral nodes are left out.
    pub ephemerals: u64,
    /// The next page begins after this path. None on the last one.
    pub more_after: Option<String>,
}

/// Asks the leader to create the nodes of a page that are missing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PutBackAsked {
    pub root: String,
    /// [`PastAnswer::parent_counter`].
    pub parent_counter: i32,
    pub nodes: Vec<PastNode>,
    /// False to count only.
    pub apply: bool,
}

/// Asks the leader to delete the nodes that a page lacks. A page covers the paths between its two ends.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PruneAsked {
    pub root: String,
    /// [`Page::more_after`] of the page before, and of this one.
    pub after: Option<String>,
    pub until: Option<String>,
    /// The paths of the page.
    pub kept: Vec<String>,
    /// The user knows that `root` is in no chroot.
    pub outside_chroots: bool,
    /// False to count all. True deletes at most [`Self::NODES_MAX`].
    pub apply: bool,
}

impl PruneAsked {
    pub const NODES_MAX: u64 = 10_000;
}

/// What a [`PruneAsked`] has deleted, or would delete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pruned {
    /// The leader's last transaction before that.
    pub zxid: Zxid,
    pub deleted: u64,
    /// Ephemeral nodes, and the nodes above them. They stay, because a lock would otherwise get two holders.
    pub held: u64,
    pub first_deleted: Vec<String>,
}

/// What a page has changed, or would change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutBack {
    pub created: u64,
    pub existing: u64,
    /// The existing nodes that have other data or another ACL now.
    pub different: u64,
    /// Nodes below a node that is ephemeral now.
    pub blocked: u64,
    /// Existing nodes that get their counter back.
    pub counters: u64,
    /// The first paths that are created, and the first that are different.
    pub first_created: Vec<String>,
    pub first_different: Vec<String>,
    /// The existing nodes that get their data or their ACL back, and the first of them.
    #[serde(default)]
    pub overwritten: u64,
    #[serde(default)]
    pub first_overwritten: Vec<String>,
}

impl PutBack {
    /// The paths that each list keeps.
    pub const PATHS: usize = 10;

    pub fn add(&mut self, more: Self) {
        self.created += more.created;
        self.existing += more.existing;
        self.different += more.different;
        self.blocked += more.blocked;
        self.counters += more.counters;
        self.overwritten += more.overwritten;
        for (paths, more) in [
            (&mut self.first_created, more.first_created),
            (&mut self.first_different, more.first_different),
            (&mut self.first_overwritten, more.first_overwritten),
        ] {
            paths.extend(more);
            paths.truncate(Self::PATHS);
        }
    }
}
