//! Finds flipped bits in the memory of a tree (invariant 27). The running sums do not show them, because they change only
//! with a write.

use super::digest::content_checksum;
use super::fingerprint::{acl_weight, session_checksum};
use super::intact::require_intact;
use super::{DataTree, Node, ROOT};

impl DataTree {
    /// [`Self::walk`] from the root, which computes each checksum and both sums again.
    ///
    /// # Panics
    /// If the memory is damaged. Only a walk that returns true has shown that the visited nodes are intact.
    pub(super) fn checked_walk(&self, mut visit: impl FnMut(&str, Node<'_>) -> bool) -> bool {
        let mut digest = 0_u64;
        let mut rest = self.sessions.keys().copied().map(session_checksum).fold(0, u64::wrapping_add);
        let is_complete = self.walk(ROOT, |path, node| {
            let meta = node.meta();
            require_intact(
                meta.content == content_checksum(path, node.data()),
                "the name or the data of a znode",
            );
            digest = digest.wrapping_add(meta.digest(path).into());
            rest = rest.wrapping_add(self.record_checksum(path));
            if let acl @ 1.. = self.acls.checksum(meta.acl) {
                rest = rest.wrapping_add(acl.wrapping_mul(acl_weight(path)));
            }
            visit(path, node)
        });
        if is_complete {
            require_intact(digest == self.nodes.sums().digest, "the metadata of a znode");
            require_intact(rest == self.other_sum && self.acls.is_intact(), "an ACL or a session");
        }
        is_complete
    }

    /// A walk does not use the index by which a read finds the node at `path`.
    ///
    /// # Panics
    /// If that index lacks the node.
    pub fn require_indexed(&self, path: &str) {
        require_intact(self.place(path).is_some(), "the index of the znodes");
    }
}
