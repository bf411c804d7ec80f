//! The ACLs below a chroot while the password of its application changes, and afterwards. No I/O.

use zk_core::pipeline::auth::id;
use zk_core::tree::DataTree;
use zk_jute::records::Acl;
use zk_jute::tree_snapshot::SnapshotSource as _;

use super::chroot_record::Record;

/// The identities of one application.
pub(super) struct Identities<'a> {
    pub(super) record: &'a Record,
    /// The entries that the resource lists. The user wants them as they are.
    pub(super) listed: &'a [Acl],
    /// The time is over for the passwords that the record does not know.
    pub(super) namesakes_expired: bool,
}

impl Identities<'_> {
    /// The first `most` nodes below `root` that need another ACL, with their ACL versions.
    pub(super) fn changes(&self, tree: &DataTree, root: &str, most: usize) -> Vec<(String, Vec<Acl>, i32)> {
        let mut found = Vec::new();
        // The operator asks every few seconds, and a tree has far fewer ACLs than nodes.
        if tree.head().acls.iter().all(|(_, acl)| self.rewritten(acl).is_none()) {
            return found;
        }
        tree.walk(root, |path, node| {
            let acl = self.rewritten(tree.acl(node)).filter(|_| path != root && found.len() < most);
            found.extend(acl.map(|acl| (path.to_owned(), acl, node.stat().aversion)));
            found.len() < most
        });
        found
    }

    /// `acl` with the same permissions for each valid identity, and without the expired ones. `None` if it has that.
    pub(super) fn rewritten(&self, acl: &[Acl]) -> Option<Vec<Acl>> {
        let granted = |to: &dyn Fn(&Acl) -> bool| {
            let entries = acl.iter().filter(|entry| &*entry.id.scheme == "digest" && to(entry));
            entries.map(|entry| entry.perms).reduce(|all, more| all | more)
        };
        let perms = granted(&|entry| self.is_of_application(entry))?;
        let mut wanted: Vec<Acl> = acl.iter().filter(|entry| !self.is_expired(entry)).cloned().collect();
        for valid in self.record.logins() {
            if granted(&|entry| &*entry.id.id == valid) != Some(perms) {
                let id = id("digest", valid);
                wanted.retain(|entry| entry.id != id);
                wanted.push(Acl { perms, id });
            }
        }
        (wanted != acl).then_some(wanted)
    }

    fn is_of_application(&self, entry: &Acl) -> bool {
        self.is_recorded(entry) || self.is_namesake(entry)
    }

    fn is_recorded(&self, entry: &Acl) -> bool {
        self.record.identities().any(|id| id == &*entry.id.id)
    }

    /// An unknown identity with the user name of a recorded one: a server without records may have forgotten a password.
    /// Any client can write such an entry, so it only gives permissions to the valid identities and never gets any.
    fn is_namesake(&self, entry: &Acl) -> bool {
        let user = entry.id.id.split(':').next();
        self.record.identities().any(|id| id.split(':').next() == user)
            && !self.is_recorded(entry)
            && !self.is_listed(entry)
    }

    fn is_expired(&self, entry: &Acl) -> bool {
        let mut expired = self.record.previous.iter().filter(|previous| previous.expired);
        let over = expired.any(|previous| previous.id == *entry.id.id)
            || self.namesakes_expired && self.is_namesake(entry);
        &*entry.id.scheme == "digest" && over && !self.is_listed(entry)
    }

    fn is_listed(&self, entry: &Acl) -> bool {
        self.listed.iter().any(|listed| listed.id == entry.id)
    }
}
