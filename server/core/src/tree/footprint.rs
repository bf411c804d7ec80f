//! The counted bytes of a tree. Members with equal trees count the same, whatever their allocators hold.

use zk_jute::records::Acl;

use super::ephemeral::EphemeralType;

/// A node, and its places in the map and in the list of its parent. Measured as resident memory.
const NODE: usize = 560;
/// The list of a node that has children.
const CHILDREN: usize = 96;
/// What a leader needs for each ephemeral node while it closes the session, beside two copies of the path.
const CLOSING: usize = 512;
pub(super) const SESSION: usize = 512;
/// The parts of the map and of a list that a change copies while a clone of the tree has them.
pub(super) const COPIED: usize = 1024;
/// A list in the table of ACLs, and each of its entries beside the text.
const ACL: usize = 800;
const ACL_ENTRY: usize = 96;

/// The counted bytes of one node.
pub(crate) const fn node_footprint(
    path: &str,
    data: usize,
    has_children: bool,
    kind: EphemeralType,
) -> usize {
    let own = allocated(path.len()) + allocated(data) + NODE + if has_children { CHILDREN } else { 0 };
    own + if matches!(kind, EphemeralType::Session(_)) { CLOSING + 2 * path.len() } else { 0 }
}

pub(super) fn acl_footprint(acl: &[Acl]) -> usize {
    ACL + acl.iter().map(|entry| ACL_ENTRY + allocated(entry.id.text_len())).sum::<usize>()
}

/// The allocator has four sizes between two powers of two.
const fn allocated(bytes: usize) -> usize {
    let step = if bytes <= 64 { 8 } else { 1 << ((bytes - 1).ilog2() - 2) };
    (bytes + step - 1) & !(step - 1)
}
