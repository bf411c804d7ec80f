//! Finds the quota that applies to a path.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::znode::path;

/// The paths that have a limit node under `/zookeeper/quota`.
#[derive(Clone, Debug, Default)]
pub(crate) struct QuotaRoots(pub(super) Arc<BTreeSet<Arc<str>>>);

impl QuotaRoots {
    /// The deepest path at or above `path` that has a quota.
    pub(crate) fn of(&self, path: &str) -> Option<&Arc<str>> {
        if self.0.is_empty() {
            return None;
        }
        let mut at = path;
        while at.len() > 1 {
            if let Some(found) = self.0.get(at) {
                return Some(found);
            }
            at = path::parent(at)?;
        }
        None
    }

    /// True if one is an unchanged clone of the other.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}
