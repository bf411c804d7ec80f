//! The sums over all nodes of a tree.

use zk_jute::codec::is_ascii;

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
        let java_len = if is_ascii(path.as_bytes()) { path.len() } else { path.encode_utf16().count() };
        Self {
            nodes: 1,
            digest: meta.digest(path).into(),
            size: java_len + data_len,
            footprint: node_footprint(path, data_len, has_children, kind),
        }
    }

    /// As [`Self::replace`], for a node whose size is the same as before.
    pub(super) fn replace_digest(&mut self, old: u32, new: u32) {
        self.digest = self.digest.wrapping_sub(old.into()).wrapping_add(new.into());
    }

    pub(super) fn replace(&mut self, old: Self, new: Self) {
        self.nodes = self.nodes - old.nodes + new.nodes;
        self.digest = self.digest.wrapping_sub(old.digest).wrapping_add(new.digest);
        self.size = self.size - old.size + new.size;
        self.footprint = self.footprint - old.footprint + new.footprint;
    }
}
