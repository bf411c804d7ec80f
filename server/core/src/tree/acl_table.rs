//! ACL lists, each kept once and counted (upstream `ReferenceCountedACLCache`): a node holds four bytes.
//!
//! The numbers are this member's own; snapshots carry them with their lists, and loading maps the snapshot's numbers to ours,
//! so no number can dangle or be given out twice (ZOOKEEPER-4689, ZOOKEEPER-4846).

use std::sync::Arc;

use foldhash::fast::FixedState;
use imbl::GenericHashMap;
use imbl::shared_ptr::DefaultSharedPtr;
use zk_jute::records::{Acl, Id};

use super::footprint::acl_footprint;
use crate::znode::{OPEN_ACL, SHORT_ACL};

/// Number of an ACL list in [`AclTable`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct AclId(pub(super) u32);

impl AclId {
    /// `world:anyone` with every permission. Never in the table.
    pub(super) const OPEN: Self = Self(u32::MAX);

    /// As snapshots write it: -1 is the open ACL.
    pub(super) const fn to_snapshot(self) -> i64 {
        if self.0 == Self::OPEN.0 { -1 } else { self.0 as i64 }
    }
}

/// One entry for `world:anyone`.
pub(super) fn world(perms: i32) -> Vec<Acl> {
    vec![Acl { perms, id: Id { scheme: "world".into(), id: "anyone".into() } }]
}

type Map<K, V> = GenericHashMap<K, V, FixedState, DefaultSharedPtr>;

#[derive(Clone, Debug)]
struct AclEntry {
    acl: Arc<[Acl]>,
    /// Nodes that use it.
    uses: u64,
    checksum: u64,
    footprint: usize,
}

/// The table. Cloned in O(1).
#[derive(Clone, Debug, Default)]
pub(super) struct AclTable {
    by_id: Map<AclId, AclEntry>,
    by_acl: Map<Arc<[Acl]>, AclId>,
    last: u32,
    /// Lists with more than [`SHORT_ACL`] entries.
    long: usize,
    footprint: usize,
}

impl AclTable {
    /// The number of `acl` with one use more.
    pub(super) fn acquire(&mut self, acl: &[Acl]) -> AclId {
        if *acl == **OPEN_ACL {
            return AclId::OPEN;
        }
        if let Some(id) = self.by_acl.get(acl).copied() {
            self.reuse(id);
            return id;
        }
        let id = self.next_id();
        let footprint = acl_footprint(acl);
        self.footprint += footprint;
        self.long += usize::from(acl.len() > SHORT_ACL);
        let acl: Arc<[Acl]> = acl.into();
        self.by_acl.insert(acl.clone(), id);
        let checksum = acl_checksum(&acl);
        self.by_id.insert(id, AclEntry { acl, uses: 1, checksum, footprint });
        id
    }

    /// One use more of a number already given out.
    pub(super) fn reuse(&mut self, id: AclId) {
        if id != AclId::OPEN {
            self.entry(id).uses += 1;
        }
    }

    /// One use less; the list goes with its last use.
    pub(super) fn release(&mut self, id: AclId) {
        if id == AclId::OPEN {
            return;
        }
        let entry = self.entry(id);
        assert!(entry.uses > 0, "ACL {id:?} released more often than acquired");
        entry.uses -= 1;
        if let Some(acl) = (entry.uses == 0).then(|| entry.acl.clone()) {
            self.footprint -= acl_footprint(&acl);
            self.long -= usize::from(acl.len() > SHORT_ACL);
            self.by_acl.remove(&acl);
            self.by_id.remove(&id);
        }
    }

    /// The list of `id`.
    pub(super) fn get(&self, id: AclId) -> &Arc<[Acl]> {
        if id == AclId::OPEN {
            return &OPEN_ACL;
        }
        let Some(entry) = self.by_id.get(&id) else { panic!("ACL {id:?} is not in the table") };
        &entry.acl
    }

    /// True if a node with `acl` would add no list.
    pub(super) fn contains(&self, acl: &[Acl]) -> bool {
        *acl == **OPEN_ACL || self.by_acl.contains_key(acl)
    }

    pub(super) const fn has_long_list(&self) -> bool {
        self.long > 0
    }

    pub(super) const fn footprint(&self) -> usize {
        self.footprint
    }

    pub(super) fn footprint_of(&self, id: AclId) -> usize {
        if id == AclId::OPEN { 0 } else { self.by_id.get(&id).map_or(0, |entry| entry.footprint) }
    }

    /// The bytes of the list of `id` for each node that has it.
    pub(super) fn share_of(&self, id: AclId) -> usize {
        self.by_id.get(&id).map_or(0, |entry| entry.footprint / entry.uses.max(1) as usize)
    }

    /// 0 for the open list.
    pub(super) fn checksum(&self, id: AclId) -> u64 {
        self.by_id.get(&id).map_or(0, |entry| entry.checksum)
    }

    /// True if each list still has its checksum.
    pub(super) fn is_intact(&self) -> bool {
        self.by_id.values().all(|entry| acl_checksum(&entry.acl) == entry.checksum)
    }

    /// Number of lists kept.
    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Every list, by number.
    pub(super) fn to_snapshot(&self) -> Vec<(i64, Arc<[Acl]>)> {
        let mut acls: Vec<_> =
            self.by_id.iter().map(|(id, entry)| (id.to_snapshot(), entry.acl.clone())).collect();
        acls.sort_unstable_by_key(|(id, _)| *id);
        acls
    }

    fn entry(&mut self, id: AclId) -> &mut AclEntry {
        let Some(entry) = self.by_id.get_mut(&id) else { panic!("ACL {id:?} is not in the table") };
        entry
    }

    /// Numbers are reused only after 2^32 lists, and then only free ones.
    fn next_id(&mut self) -> AclId {
        loop {
            self.last = if self.last >= u32::MAX - 1 { 1 } else { self.last + 1 };
            if !self.by_id.contains_key(&AclId(self.last)) {
                return AclId(self.last);
            }
        }
    }
}

fn acl_checksum(acl: &[Acl]) -> u64 {
    let mut crc = crc32fast::Hasher::new();
    for Acl { perms, id } in acl {
        for part in [&perms.to_be_bytes(), id.scheme.as_bytes(), b":", id.id.as_bytes()] {
            crc.update(part);
        }
    }
    // An empty list differs from the open one, which counts 0.
    u64::from(crc.finalize()) + 1
}
