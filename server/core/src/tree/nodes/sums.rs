//! The sums over all nodes of a tree.

use crate::tree::ephemeral::EphemeralType;
use crate::tree::footprint::node_footprint;
use crate::tree::meta::Meta;

/// What one node adds to a tree, or all of its nodes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Sums {
    pub nodes: usize,
    /// It wraps.
    pub digest: u64,
    /// Bytes of paths and data as upstream counts them.
    pub size: usize,
    pub footprint: usize,
}

impl Sums {
    pub(super) fn of(path: &str, meta: &Meta, data_len: usize, has_children: bool) -> Self {
        let kind = EphemeralType::of(meta.stat.ephemeral_owner);
        let java_len = if path.is_ascii() { path.len() } else { path.encode_utf16().count() };
        Self {
            nodes: 1,
            digest: meta.digest(path).into(),
            size: java_len + data_len,
            footprint: node_footprint(path, data_len, has_children, kind),
        }
    }

    pub(super) fn replace(&mut self, old: Self, new: Self) {
        self.nodes = self.nodes - old.nodes + new.nodes;
        self.digest = self.digest.wrapping_sub(old.digest).wrapping_add(new.digest);
        self.size = self.size - old.size + new.size;
        self.footprint = self.footprint - old.footprint + new.footprint;
    }
}
