//! How a member divides the memory that it may use.

const MIB: usize = 1 << 20;

/// Bytes for each purpose. Some buffers may also use memory that the data does not need yet: see [`Self::spare`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemoryBudget {
    /// What the process may use.
    pub limit: usize,
    /// The tree, by [`crate::tree::DataTree::footprint`].
    pub data: usize,
    /// Requests of all clients that are not answered.
    pub requests: usize,
    /// Bytes from all clients that have stopped taking their answers.
    pub read_ahead: usize,
    /// Answers and events that wait for all clients.
    pub backlog: usize,
    pub watches: usize,
    /// The sessions, which are a part of `data`. A user needs one to free memory, so a full tree does not refuse them.
    pub sessions: usize,
    /// Applied transactions that stay in memory for a DIFF.
    pub window: usize,
    /// The last changes, for the watches of sessions that move to this member.
    pub recent_changes: usize,
    /// Committed transactions that wait for a learner. All learners share their bytes.
    pub lag: usize,
    /// Packets of the leader that the core has not taken.
    pub received: usize,
    /// Old versions of nodes that a snapshot still has to write.
    pub tree_snapshot: usize,
}

/// The `outdated_bytes` and the `footprint` of a tree at one moment.
///
/// The first is a running count of the bytes that changes have replaced, so two ages bound the old nodes that
/// a snapshot holds.
#[derive(Clone, Copy, Default, Debug)]
pub struct TreeAge {
    pub outdated: usize,
    pub footprint: usize,
}

impl TreeAge {
    /// The most bytes of old nodes that an in-memory snapshot of this age holds in addition to the `present` tree.
    pub fn held_beside(self, present: Self) -> usize {
        present.outdated.abs_diff(self.outdated).min(self.footprint)
    }
}

impl MemoryBudget {
    /// The budget of a process that may use `limit` bytes. The buffers take less than 30 % of it. The program, the
    /// connections and the largest transaction take the 48 MiB.
    pub fn of(limit: usize) -> Self {
        let share = |divisor: usize, most: usize| (limit / divisor).clamp(MIB, most * MIB);
        Self {
            limit,
            data: (limit / 10 * 7).saturating_sub(48 * MIB).max(limit / 4),
            requests: share(32, 100),
            read_ahead: share(32, 256),
            backlog: share(32, 256),
            watches: share(32, 1024),
            sessions: share(16, 1024),
            window: share(64, 64),
            recent_changes: share(128, 4),
            lag: share(32, 64),
            received: share(64, 32),
            tree_snapshot: share(64, 1024),
        }
    }

    /// What is left for the tree while the watches take `watches` bytes.
    pub const fn data_beside(&self, watches: usize) -> usize {
        self.data.saturating_sub(watches.saturating_sub(self.watches / 2))
    }

    /// What the watches may take beside a tree of `data` bytes. They borrow only half of the free memory, so data can still grow.
    pub const fn watches_beside(&self, data: usize) -> usize {
        self.watches + self.data.saturating_sub(data) / 2
    }

    /// True if writes may have to wait for the snapshot of a tree of `data` bytes, because it holds too many old nodes.
    pub const fn may_wait_for_snapshot(&self, data: usize) -> bool {
        data >= self.tree_snapshot + Self::spare(self.data, data)
    }

    /// The resident bytes at which the process is near its limit: 85 % of it, but more than a full tree needs.
    pub fn resident_max(&self) -> usize {
        (self.limit / 20 * 17).max(self.data.saturating_add(40 * MIB))
    }

    /// Counted bytes of an in-memory snapshot that fit next to a tree of `data` bytes.
    pub const fn beside(&self, data: usize) -> usize {
        self.data.saturating_sub(data) + self.limit / 10
    }

    /// True if the old nodes of `tree_snapshot` fit next to the `present` tree.
    pub fn has_headroom_for(&self, tree_snapshot: TreeAge, present: TreeAge) -> bool {
        tree_snapshot.held_beside(present) <= self.beside(present.footprint)
    }

    /// What each of `backlog`, `lag` and `tree_snapshot` may add, if the tree takes `data` bytes of `headroom`.
    pub const fn spare(headroom: usize, data: usize) -> usize {
        headroom.saturating_sub(data) / 3
    }
}

impl Default for MemoryBudget {
    fn default() -> Self {
        Self::of(64 << 30)
    }
}
