//! One znode (upstream `DataNode`): the forms in which it is stored, and the view that readers get.

use std::sync::Arc;

use zk_jute::records::{Stat, StatPersisted};

use super::ephemeral::EphemeralType;
use super::footprint::node_footprint;
use super::meta::{Meta, client_stat};
use super::nodes::{Children, Iter, Page, Sums, unpack};

/// The root, or a node with children or much data.
#[derive(Clone, Debug)]
pub(super) struct FullNode {
    pub meta: Meta,
    pub data: Option<Arc<[u8]>>,
    pub children: Children,
    /// Bytes of the names of the children on the wire.
    pub names_len: usize,
    /// What this node adds to the tree.
    pub sums: Sums,
}

impl FullNode {
    pub(super) fn new(meta: Meta, data: Option<&[u8]>, sums: Sums) -> Self {
        let data = data.map(|data| if data.is_empty() { Arc::default() } else { data.into() });
        Self { meta, data, children: Children::default(), names_len: 0, sums }
    }

    pub(super) fn node(&self) -> Node<'_> {
        Node { meta: self.meta, data: self.data.as_deref(), full: Some(self) }
    }
}

/// Where a node is stored.
#[derive(Clone, Copy)]
pub(super) enum Place<'a> {
    Full(&'a Arc<FullNode>),
    /// The page, and the number of the entry.
    Packed(&'a Page, usize),
}

impl<'a> Place<'a> {
    #[inline]
    pub(super) fn node(self) -> Node<'a> {
        match self {
            Self::Full(full) => full.node(),
            Self::Packed(page, at) => Node::packed(page.entry(at).1).expect("the entry must have its node"),
        }
    }

    pub(super) fn keep(self) -> KeptNode {
        match self {
            Self::Full(full) => KeptNode::Full(full.clone()),
            Self::Packed(page, at) => KeptNode::Packed(page.clone(), at),
        }
    }
}

/// A node as it was at one moment. It shares its memory with the tree until that changes.
#[derive(Debug)]
pub(super) enum KeptNode {
    Full(Arc<FullNode>),
    Packed(Page, usize),
}

impl KeptNode {
    pub(super) fn node(&self) -> Node<'_> {
        match self {
            Self::Full(full) => Place::Full(full),
            Self::Packed(page, at) => Place::Packed(page, *at),
        }
        .node()
    }

    /// The bytes that this node does not share with its `current` version. Each holder counts its share.
    pub(super) fn bytes_beside(&self, current: Option<Place<'_>>) -> usize {
        let old = match (self, current) {
            (Self::Packed(old, _), Some(Place::Packed(page, _))) if old.is(page) => return 0,
            (Self::Packed(old, _), _) => return old.footprint() / old.holders(),
            (Self::Full(old), _) => old,
        };
        let current = current.and_then(|current| current.node().full);
        let is_current = |data: &&Arc<[u8]>| {
            current
                .and_then(|current| current.data.as_ref())
                .is_some_and(|current| Arc::ptr_eq(data, current))
        };
        let data = old.data.as_ref().filter(|data| !is_current(data));
        let data = data.map_or(0, |data| data.len() / Arc::strong_count(data));
        (data + old.children.bytes_beside(current.map(|current| &current.children))) / Arc::strong_count(old)
    }
}

/// A view of a node in a tree.
#[derive(Clone, Copy, Debug)]
pub struct Node<'a> {
    meta: Meta,
    data: Option<&'a [u8]>,
    full: Option<&'a FullNode>,
}

impl<'a> Node<'a> {
    /// The node in the value of an entry. `None` if it is a full node.
    #[inline]
    pub(super) fn packed(value: &'a [u8]) -> Option<Self> {
        unpack(value).map(|(meta, data)| Self { meta, data, full: None })
    }

    pub(super) const fn meta(&self) -> &Meta {
        &self.meta
    }

    /// Metadata as it is stored.
    pub const fn stat(&self) -> StatPersisted {
        self.meta.stat
    }

    /// Metadata as clients see it.
    pub fn client_stat(&self) -> Stat {
        client_stat(&self.meta.stat, self.data_len(), self.num_children())
    }

    /// The data; `None` is jute's null, which is not the same as empty.
    pub const fn data(&self) -> Option<&'a [u8]> {
        self.data
    }

    /// Bytes of data, 0 for null.
    pub fn data_len(&self) -> usize {
        self.data.map_or(0, <[u8]>::len)
    }

    /// The bytes that the guard for memory counts for this node, which is at `path`.
    pub fn footprint(&self, path: &str) -> usize {
        node_footprint(path, self.data_len(), self.num_children() > 0, self.ephemeral_type())
    }

    /// See [`super::content_checksum`].
    pub(crate) const fn content_checksum(&self) -> u32 {
        self.meta.content
    }

    /// What `ephemeralOwner` says about this node.
    pub fn ephemeral_type(&self) -> EphemeralType {
        EphemeralType::of(self.meta.stat.ephemeral_owner)
    }

    /// The stored count of child creations; the next sequential child gets it as its suffix.
    pub const fn cversion(&self) -> i32 {
        self.meta.stat.cversion
    }

    /// zxid of the last change of the data.
    pub const fn mzxid(&self) -> i64 {
        self.meta.stat.mzxid
    }

    /// zxid of the last creation or deletion of a child.
    pub const fn pzxid(&self) -> i64 {
        self.meta.stat.pzxid
    }

    /// Number of children.
    pub fn num_children(&self) -> usize {
        self.full.map_or(0, |full| full.children.len())
    }

    /// Names of the children in order.
    pub fn child_names(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.entries(None).map(|(name, _)| name)
    }

    /// The entries of all children, or of those that come `after` a name.
    pub(super) fn entries(&self, after: Option<&str>) -> Iter<'a> {
        self.full.map(|full| full.children.iter(after)).unwrap_or_default()
    }

    /// Bytes of the names of the children on the wire.
    pub(super) fn names_len(&self) -> usize {
        self.full.map_or(0, |full| full.names_len)
    }
}
