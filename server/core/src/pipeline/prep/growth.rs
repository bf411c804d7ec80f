//! What the outstanding transactions add to the memory, to each quota, and to the share of each tenant. Without it, a client
//! that does not wait for its answers would pass these limits.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::FixedState;

use crate::tree::{QuotaRoots, ShareTable, Usage};

/// What one change adds. Each figure is negative if the change frees something.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct Growth {
    /// Counted bytes of memory.
    pub memory: isize,
    /// As quotas count.
    pub nodes: i64,
    pub bytes: i64,
}

/// The sums of outstanding changes.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingGrowth {
    memory: isize,
    /// Empty unless quotas are enforced.
    roots: QuotaRoots,
    /// Nodes and bytes. Bound: `roots`.
    by_quota: HashMap<Arc<str>, (i64, i64), FixedState>,
    shares: Arc<ShareTable>,
    by_slot: Vec<Usage>,
}

impl PendingGrowth {
    /// Counts a change at `path`. With a `sign` of -1, takes it out again.
    pub(super) fn count(&mut self, path: &str, growth: Growth, sign: i8) {
        self.memory += growth.memory * isize::from(sign);
        if let Some(root) = self.roots.of(path) {
            let (nodes, bytes) = self.by_quota.entry(root.clone()).or_default();
            *nodes += growth.nodes * i64::from(sign);
            *bytes += growth.bytes * i64::from(sign);
        }
        for slot in self.shares.slots_of(path) {
            self.by_slot[slot] +=
                Usage { nodes: growth.nodes * i64::from(sign), bytes: growth.bytes * i64::from(sign) };
        }
    }

    /// If the quotas or the shares have changed, counts all outstanding `changes` again.
    pub(super) fn follow<'a>(
        &mut self,
        roots: Option<&QuotaRoots>,
        shares: &Arc<ShareTable>,
        changes: impl Iterator<Item = (&'a str, Growth)>,
    ) {
        if roots.is_some_and(|roots| !self.roots.is_same(roots)) || !Arc::ptr_eq(&self.shares, shares) {
            let (roots, by_slot) =
                (roots.cloned().unwrap_or_default(), vec![Usage::default(); shares.slot_count()]);
            *self = Self { roots, shares: shares.clone(), by_slot, ..Self::default() };
            changes.for_each(|(path, growth)| self.count(path, growth, 1));
        }
    }

    pub(super) const fn memory(&self) -> isize {
        self.memory
    }

    /// By the slots of the [`ShareTable`].
    pub(super) fn in_shares(&self) -> &[Usage] {
        &self.by_slot
    }

    /// Nodes and bytes for the quota that covers `path`.
    pub(super) fn in_quota_of(&self, path: &str) -> (i64, i64) {
        self.roots.of(path).and_then(|root| self.by_quota.get(root)).copied().unwrap_or_default()
    }
}
