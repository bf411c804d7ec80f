//! Finds whose data fills the memory.

use zk_core::tree::DataTree;
use zk_core::znode::path::is_under;
use zk_member_api::insight::LargestSubtree;

use crate::admin::operator::chroot_record::claimants;

/// Attributes each node to the deepest chroot that has it, or else to its top node.
pub(super) fn largest_subtree(tree: &DataTree) -> Option<LargestSubtree> {
    let mut claimants = claimants(tree);
    // The bytes and the paths of the subtrees that the walk is in, and of the largest that it has left.
    let mut open: Vec<(usize, String)> = Vec::new();
    let mut largest = None;

    tree.walk("/", |path, node| {
        while let Some(left) = open.pop_if(|(_, root)| !is_under(path, root)) {
            largest = largest.take().max(Some(left));
        }
        if path != "/" && open.is_empty() || claimants.contains_key(path) {
            open.push((0, path.to_owned()));
        }
        if let Some((bytes, _)) = open.last_mut() {
            *bytes += tree.footprint_of(path, node);
        }
        true
    });

    let (_, path) = open.into_iter().chain(largest).max()?;
    Some(LargestSubtree { zk_node: claimants.remove(&path).flatten(), path })
}
