//! What members compare of their trees, and whether a tree has the digests in its own log (invariant 13).

use zk_jute::records::Acl;
use zk_jute::txn::LoggedTxn;
use zk_jute::{SessionId, Zxid};

use super::digest::{DIGEST_VERSION, content_checksum};
use super::quota::STAT_NODE;
use super::{CHROOTS_NODE, CONFIG_NODE, DataTree, QUOTA_NODE};

/// Equal trees have equal fingerprints on each member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fingerprint {
    /// Upstream's digest.
    pub digest: i64,
    /// A sum over what that digest leaves out: each ACL times its nodes, the ids of the sessions, the limits of quotas and
    /// the records of chroots.
    pub rest: u64,
}

/// A transaction whose digest the tree did not have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Mismatch {
    pub zxid: Zxid,
    pub expected: i64,
    pub actual: i64,
}

impl DataTree {
    /// `None` while the tree is that of a fuzzy image, which no other member has.
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        if self.awaited_digest.is_some() {
            return None;
        }
        // A member adds the node of the configuration by itself if its snapshot lacks one.
        let own = self.node(CONFIG_NODE).map_or(0, |node| self.acls.checksum(node.meta().acl));
        let mut rest = self.acls.sum().wrapping_sub(own).wrapping_add(self.session_sum);
        for records in [QUOTA_NODE, CHROOTS_NODE] {
            self.walk(records, |path, node| {
                // Each member counts the use of a quota by itself.
                if path != records && path.rsplit('/').next() != Some(STAT_NODE) {
                    rest = rest.wrapping_add(content_checksum(path, node.data()).into());
                }
                true
            });
        }
        Some(Fingerprint { digest: self.digest(), rest })
    }

    /// Set if the last digest in the log does not fit this tree: the first of the mismatches since one did. A digest covers the
    /// whole tree, so a later one that fits ends the contradiction.
    pub const fn contradiction(&self) -> Option<Mismatch> {
        self.contradiction
    }

    /// Compares a tree that was just loaded with the last transaction that changed it. The digest in a snapshot
    /// shows only that the file is intact. The one in the log is that of the leader.
    pub(crate) fn compare_snapshot(&mut self, logged: &LoggedTxn) {
        if self.awaited_digest.is_none() {
            self.note_digest(logged);
        }
    }

    /// Compares the tree with the digest of the last transaction that changed it, if that has one.
    pub(super) fn note_digest(&mut self, logged: &LoggedTxn) -> Option<Mismatch> {
        let expected = logged.digest.filter(|digest| digest.version == DIGEST_VERSION)?.tree_digest;
        let actual = self.digest();
        let mismatch = (expected != actual).then(|| Mismatch { zxid: logged.zxid(), expected, actual });
        self.contradiction = mismatch.and(self.contradiction.or(mismatch));
        mismatch
    }

    pub(super) fn add_session(&mut self, session: SessionId, timeout_ms: i32) {
        if self.sessions.insert(session, timeout_ms).is_none() {
            self.session_sum = self.session_sum.wrapping_add(session_checksum(session));
        }
    }

    pub(super) fn remove_session(&mut self, session: SessionId) {
        if self.sessions.remove(&session).is_some() {
            self.session_sum = self.session_sum.wrapping_sub(session_checksum(session));
        }
    }
}

fn session_checksum(session: SessionId) -> u64 {
    crc32fast::hash(&session.0.to_be_bytes()).into()
}

pub(super) fn acl_checksum(acl: &[Acl]) -> u64 {
    let mut crc = crc32fast::Hasher::new();
    for Acl { perms, id } in acl {
        for part in [&perms.to_be_bytes(), id.scheme.as_bytes(), b":", id.id.as_bytes()] {
            crc.update(part);
        }
    }
    // An empty list differs from the open one, which counts 0.
    u64::from(crc.finalize()) + 1
}
