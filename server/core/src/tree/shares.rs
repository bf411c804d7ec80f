//! Counts how much of its quota each tenant uses, and judges a write by that.

use std::sync::Arc;

use zk_jute::ErrorCode;

use super::share_table::{SHARES_NODE, ShareTable, Shares, TenantShare, Usage};
use super::{CHROOTS_NODE, DataTree, EphemeralType, Node};

fn sum(slots: &[usize], by_slot: &[Usage]) -> Usage {
    let mut total = Usage::default();
    slots.iter().for_each(|slot| total += by_slot[*slot]);
    total
}

impl DataTree {
    /// The directory of the records of chroots, if it has been closed since its creation: then only super users have created its
    /// children. Under a Java leader, any client could create that directory.
    pub fn chroots_directory(&self) -> Option<Node<'_>> {
        let directory = self.node(CHROOTS_NODE)?;
        let is_closed =
            matches!(&self.acl(directory)[..], [entry] if entry.perms == 0 && &*entry.id.scheme == "world");
        let is_persistent = matches!(directory.ephemeral_type(), EphemeralType::Void);
        (is_closed && is_persistent && directory.stat().aversion == 0).then_some(directory)
    }

    /// Each share, with what its tenant uses. That is counted only for a share with a quota.
    pub fn shares(&self) -> impl Iterator<Item = (&TenantShare, Usage)> {
        self.shares.table.shares.iter().map(|(share, slots)| (share, sum(slots, &self.shares.used)))
    }

    pub(crate) const fn share_table(&self) -> &Arc<ShareTable> {
        &self.shares.table
    }

    /// `QuotaExceeded` if `change` at `path` would take a tenant beyond its quota. `pending` has what outstanding transactions
    /// add to each slot. A tenant that is beyond its quota can still free data.
    pub(crate) fn check_shares(&self, path: &str, change: Usage, pending: &[Usage]) -> Result<(), ErrorCode> {
        let Shares { table, used } = &self.shares;
        let exceeds = |most: Option<u64>, total: i64, added: i64| {
            added > 0 && most.is_some_and(|most| i128::from(total + added) > i128::from(most))
        };

        for place in table.slots_of(path).flat_map(|slot| &table.shares_of_slot[slot]) {
            let (share, slots) = &table.shares[*place];
            let mut total = sum(slots, used);
            total += sum(slots, pending);
            if exceeds(share.nodes_max, total.nodes, change.nodes)
                || exceeds(share.bytes_max, total.bytes, change.bytes)
            {
                return Err(ErrorCode::QuotaExceeded);
            }
        }
        Ok(())
    }

    /// Takes in a change that the node at `path` has had.
    pub(super) fn count_for_shares(&mut self, path: &str, change: Usage) {
        if path == SHARES_NODE {
            return self.load_shares();
        }
        let Shares { table, used } = &mut self.shares;
        for slot in table.slots_of(path) {
            Arc::make_mut(used)[slot] += change;
        }
    }

    /// Reads [`SHARES_NODE`]. It walks only the chroots that it has not counted before, so a new `ZkNode` of a large tenant delays
    /// no write.
    pub(super) fn load_shares(&mut self) {
        let stored = self.chroots_directory().and_then(|_| self.node(SHARES_NODE)?.data());
        let table =
            ShareTable::of(stored.and_then(|data| serde_json::from_slice(data).ok()).unwrap_or_default());

        let mut used = vec![Usage::default(); table.slot_count()];
        for (chroot, slot) in &table.slots {
            if let Some(earlier) = self.shares.table.slots.get(chroot) {
                used[*slot] = self.shares.used[*earlier];
                continue;
            }
            self.walk(chroot, |_, node| {
                used[*slot] += Usage { nodes: 1, bytes: node.data_len() as i64 };
                true
            });
        }
        self.shares = Shares { table: Arc::new(table), used: Arc::new(used) };
    }
}
