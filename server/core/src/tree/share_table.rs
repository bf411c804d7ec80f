//! The [shares of tenants](TenantShare), and the chroots that count for each.
//!
//! ZooKeeper's own quotas cannot do this. They cannot be nested, so a tenant's would exclude that of each `ZkNode`, and they
//! cover a subtree, in which several tenants may have chroots.

use std::collections::BTreeMap;
use std::iter::successors;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::znode::path::parent;

/// Has the list of [`TenantShare`]s, as JSON. No record has this name, because that of a record begins with an escaped `/`.
pub const SHARES_NODE: &str = "/zookeeper/chroots/tenants";

/// The limits on the load of one application or tenant. `None` means no limit.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct AccountLimits {
    pub requests_per_second: Option<u64>,
    pub bytes_per_second: Option<u64>,
    pub watches: Option<u64>,
    pub sessions: Option<u64>,
}

/// What the chroots of one tenant may use together. A *tenant* is a namespace to which the ensemble's owner has granted a path.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TenantShare {
    pub namespace: String,
    pub path: String,
    /// The most znodes, and the most bytes of data in them. They hold without `enforceQuota`.
    pub nodes_max: Option<u64>,
    pub bytes_max: Option<u64>,
    pub limits: AccountLimits,
    /// They include those whose `ZkNode` is deleted. One may lie below another.
    pub chroots: Vec<String>,
}

/// Znodes and the bytes of their data. A change has negative figures if it frees something.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    pub nodes: i64,
    pub bytes: i64,
}

impl std::ops::AddAssign for Usage {
    fn add_assign(&mut self, more: Self) {
        self.nodes += more.nodes;
        self.bytes += more.bytes;
    }
}

/// The shares, and the chroots that count for their quotas. Each such chroot has a *slot*: its place in a list of [`Usage`].
#[derive(Debug, Default)]
pub(crate) struct ShareTable {
    /// Each with the slots that add up to its usage.
    pub(super) shares: Vec<(TenantShare, Vec<usize>)>,
    pub(super) slots: BTreeMap<String, usize>,
    /// For each slot, the shares that have it.
    pub(super) shares_of_slot: Vec<Vec<usize>>,
}

impl ShareTable {
    pub(super) fn of(shares: Vec<TenantShare>) -> Self {
        let mut table = Self::default();
        for (place, share) in shares.into_iter().enumerate() {
            let has_quota = share.nodes_max.is_some() || share.bytes_max.is_some();
            let outermost = share.chroots.iter().filter(|chroot| {
                let mut above = successors(parent(chroot), |path| parent(path));
                has_quota && !above.any(|path| share.chroots.iter().any(|other| other == path))
            });

            let mut slots = Vec::new();
            for chroot in outermost {
                let slot = *table.slots.entry(chroot.clone()).or_insert(table.shares_of_slot.len());
                table.shares_of_slot.resize(table.slots.len(), Vec::new());
                table.shares_of_slot[slot].push(place);
                slots.push(slot);
            }
            table.shares.push((share, slots));
        }
        table
    }

    pub(crate) const fn slot_count(&self) -> usize {
        self.shares_of_slot.len()
    }

    /// The slots of the chroots at or above `path`.
    pub(crate) fn slots_of(&self, path: &str) -> impl Iterator<Item = usize> {
        let start = (!self.slots.is_empty()).then_some(path);
        successors(start, |path| parent(path)).filter_map(|path| self.slots.get(path).copied())
    }
}

/// The part of a tree that follows [`SHARES_NODE`].
#[derive(Clone, Debug, Default)]
pub(super) struct Shares {
    pub(super) table: Arc<ShareTable>,
    /// By slot.
    pub(super) used: Arc<Vec<Usage>>,
}
