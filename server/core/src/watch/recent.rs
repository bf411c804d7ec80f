//! The last changes of the tree, from which a session that moves here gets the events that it has missed.

use std::collections::VecDeque;
use std::sync::Arc;

use zk_jute::Zxid;
use zk_jute::records::Acl;

use super::events::EventKind;
use crate::mutants::mutant;

/// One node was created, deleted or set. The ACLs are those of that moment.
#[derive(Debug)]
pub(crate) struct Change {
    pub zxid: Zxid,
    pub kind: EventKind,
    pub path: Arc<str>,
    pub acl: Arc<[Acl]>,
    /// Present if the children of the parent have changed.
    pub parent_acl: Option<Arc<[Acl]>>,
}

impl Change {
    /// The tree may have given up the path and the ACL.
    fn bytes(&self) -> usize {
        let entries = self.acl.iter().chain(self.parent_acl.iter().flat_map(|acl| acl.iter()));
        size_of::<Self>() + self.path.len() + entries.map(|entry| 32 + entry.id.text_len()).sum::<usize>()
    }
}

/// Bound: `limit` bytes.
#[derive(Debug, Default)]
pub(crate) struct RecentChanges {
    changes: VecDeque<Change>,
    /// `changes` has all changes after this.
    after: Zxid,
    bytes: usize,
    limit: usize,
}

impl RecentChanges {
    /// The member has a new tree, which is at `zxid`.
    pub(crate) fn begin(&mut self, zxid: Zxid, limit: usize) {
        *self = Self { after: zxid, limit, ..Self::default() };
    }

    pub(super) const fn keeps_any(&self) -> bool {
        self.limit > 0
    }

    pub(super) fn push(&mut self, change: Change) {
        self.bytes += change.bytes();
        self.changes.push_back(change);
        while self.bytes > self.limit
            && let Some(oldest) = self.changes.pop_front()
        {
            (self.bytes, self.after) = (self.bytes - oldest.bytes(), oldest.zxid);
        }
    }

    /// All changes after `zxid`, or `None` if some of them are no longer here.
    pub(super) fn since(&self, zxid: Zxid) -> Option<impl Iterator<Item = &Change>> {
        let first = self.changes.partition_point(|change| change.zxid <= zxid);
        (self.after <= zxid || mutant!("recent_changes_with_gap")).then(|| self.changes.range(first..))
    }
}
