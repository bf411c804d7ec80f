//! Finds whose data fills the memory.

use zk_core::tree::DataTree;
use zk_core::znode::path::is_under;
use zk_member_api::insight::LargestSubtree;

use crate::admin::operator::chroot_record::claimants;

/// Attributes each node to the deepest chroot that has it, or else to its top node.
pub(super) fn largest_subtree(tree: &DataTree) -> Option<LargestSubtree> {
    let mut claimants = claimants(tree);
    let mut sizes: Vec<(usize, String)> = Vec::new();
    // The places in `sizes` of the subtrees that the walk is in.
    let mut open: Vec<usize> = Vec::new();
    tree.walk("/", |path, node| {
        while open.pop_if(|place| !is_under(path, &sizes[*place].1)).is_some() {}
        if path != "/" && open.is_empty() || claimants.contains_key(path) {
            open.push(sizes.len());
            sizes.push((0, path.to_owned()));
        }
        if let Some(place) = open.last() {
            sizes[*place].0 += node.footprint(path);
        }
        true
    });

    let (_, path) = sizes.into_iter().max()?;
    Some(LargestSubtree { zk_node: claimants.remove(&path).flatten(), path })
}
