//! Decides what happens to an *orphaned* chroot: one that the ensemble has a record of, and that no `ZkNode` manages.
//!
//! Its passwords end only if a user has ended the access: by deleting the `ZkNode` or its namespace, or by removing its entry from
//! `spec.tenants`. A `ZkNode` can also be absent after a restore into a new ensemble or an uninstallation, or be out of the operator's sight. The
//! passwords stay then, and the status names the chroot. The [`Holder`] in the record tells these cases apart.
//!
//! No finalizer takes part, so no deletion waits for the operator or for the ensemble.

use std::collections::{BTreeMap, BTreeSet};

use zk_crd::{OrphanedChroot, ZkEnsemble, ZkNode};
use zk_member_api::{ChrootRecord, Holder, PasswordState};

use crate::chroot::{claimant, is_allowed, is_granted};

/// Entries of `status.orphanedChroots`.
const LISTED_MAX: usize = 100;
/// Paths in the message of the problem.
const NAMED_MAX: usize = 3;

/// What the adapter has read after it read the records.
#[derive(Debug)]
pub struct Evidence<'a> {
    pub ensemble: &'a ZkEnsemble,
    /// See [`Holder::installation`].
    pub installation: &'a str,
    /// All `ZkNode`s of each namespace. A namespace that the operator may not read is absent.
    pub nodes: BTreeMap<String, Vec<ZkNode>>,
    /// The CRD of `ZkNode` is gone or is being deleted, which takes all `ZkNode`s with it.
    pub is_crd_deleted: bool,
}

/// What the operator does about one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// A `ZkNode` manages the chroot.
    Managed,
    /// The status lists the chroot, and its passwords stay as they are.
    Report,
    /// The passwords stay, and the record must remember that no user has deleted its `ZkNode`. The CRD may come back without it.
    Release,
    /// The passwords end.
    Revoke,
}

/// The namespaces in which the `ZkNode`s of these records can be.
#[must_use]
pub fn namespaces<'a>(ensemble: &'a ZkEnsemble, records: &'a [ChrootRecord]) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::from_iter(ensemble.metadata.namespace.as_deref());
    for record in records {
        // A new `ZkNode` makes such a record valid again, so its namespace needs no reading before.
        if record.passwords == PasswordState::Revoked {
            continue;
        }
        found.extend(record.claimant.as_deref().map(namespace_of));

        if record.holder.is_none() {
            let tenants = ensemble.spec.tenants.iter().map(|tenant| tenant.namespace.as_str());
            found.extend(tenants.filter(|namespace| is_granted(ensemble, namespace, &record.path)));
        }
    }
    found
}

/// The first part of `NAMESPACE/NAME`.
fn namespace_of(claimant: &str) -> &str {
    claimant.split_once('/').map_or(claimant, |(namespace, _)| namespace)
}

impl Evidence<'_> {
    #[must_use]
    pub fn treatment(&self, record: &ChrootRecord) -> Treatment {
        let mut nodes = self.nodes_of(record);
        if nodes.any(|node| node.metadata.deletion_timestamp.is_none() && is_allowed(node, self.ensemble)) {
            return Treatment::Managed;
        }

        match record.passwords {
            PasswordState::Valid => {}
            PasswordState::Revoking => return Treatment::Revoke,
            PasswordState::Revoked => return Treatment::Report,
        }
        if self.has_lost_tenant(record) {
            return Treatment::Revoke;
        }

        // The record comes from a backup or from an earlier installation, so its `ZkNode` may be about to be applied.
        let is_from_here = |holder: &&Holder| {
            self.was_held_here(holder) && holder.installation.as_deref() == Some(self.installation)
        };
        let Some(holder) = record.holder.as_ref().filter(is_from_here) else { return Treatment::Report };

        if self.is_crd_deleted {
            return Treatment::Release;
        }
        // The operator no longer watches that namespace.
        if !self.nodes.contains_key(namespace_of(&holder.name)) {
            return Treatment::Report;
        }
        Treatment::Revoke
    }

    /// Whether `spec.tenants` has allowed the chroot, and no longer does. That needs no right in the tenant's namespace.
    fn has_lost_tenant(&self, record: &ChrootRecord) -> bool {
        let Some(name) = &record.claimant else { return false };
        let namespace = namespace_of(name);
        let is_own = self.ensemble.metadata.namespace.as_deref() == Some(namespace);
        if is_own || is_granted(self.ensemble, namespace, &record.path) {
            return false;
        }

        // A restored record may name any namespace. It has been allowed here only if the record or the `ZkNode` shows that.
        let was_held_here = record.holder.as_ref().is_some_and(|holder| self.was_held_here(holder));
        was_held_here || self.nodes_of(record).any(|node| node.owns_path() && claimant(node).name == *name)
    }

    /// The `ZkNode`s that ask for the path of `record` in this ensemble.
    fn nodes_of<'a>(&'a self, record: &'a ChrootRecord) -> impl Iterator<Item = &'a ZkNode> {
        self.nodes.values().flatten().filter(move |node| {
            node.spec.path == record.path
                && node.spec.ensemble == self.ensemble.name()
                && self.ensemble.metadata.namespace.as_deref() == Some(node.ensemble_namespace())
        })
    }

    /// Whether the `ZkNode` of `holder` has used this ensemble.
    ///
    /// A restore in place gives the ensemble a new uid, and leaves its `ZkNode`s and tenants as they are. So if one is missing, a user
    /// has ended that access since the backup, and the restore must not bring the password back.
    fn was_held_here(&self, holder: &Holder) -> bool {
        let is_restored_in_place = self.ensemble.replaced_uid().is_some();
        is_restored_in_place || self.ensemble.metadata.uid.as_ref() == Some(&holder.ensemble_uid)
    }
}

/// `status.orphanedChroots`, from the records that are not [`Treatment::Managed`].
#[must_use]
pub fn listed(orphans: Vec<ChrootRecord>) -> Vec<OrphanedChroot> {
    let entry = |record: ChrootRecord| OrphanedChroot {
        password_valid: record.passwords != PasswordState::Revoked,
        path: record.path,
        zk_node: record.claimant,
    };
    let mut entries: Vec<OrphanedChroot> = orphans.into_iter().map(entry).collect();
    entries.sort_by_key(|entry| (!entry.password_valid, entry.path.clone()));
    entries.truncate(LISTED_MAX);
    entries
}

/// The problem of the orphans whose passwords work. The others only have data, as their owner wanted.
pub(crate) fn describe(orphans: &[OrphanedChroot]) -> Option<String> {
    let open: Vec<&str> =
        orphans.iter().filter(|orphan| orphan.password_valid).map(|orphan| orphan.path.as_str()).collect();
    if open.is_empty() {
        return None;
    }

    let named: Vec<&str> = open.iter().copied().take(NAMED_MAX).collect();
    let more = if open.len() > NAMED_MAX { " and further chroots in status.orphanedChroots" } else { "" };
    Some(format!(
        "the operator finds no ZkNode for {}{more}, but the password still works: apply the ZkNode in a namespace that the \
         operator watches. To end the access, delete it afterwards",
        named.join(", ")
    ))
}
