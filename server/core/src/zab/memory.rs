//! What the tree and the watches take of the memory budget, and what that leaves to the buffers and to new data.
//!
//! The *headroom* of a member is the largest tree that it can hold, in counted bytes. Watches can borrow from it. The *spare*
//! memory is a share of what the tree does not use yet, and lets buffers exceed their own budgets.
//!
//! Each voter must hold the whole tree. So a learner tells its leader its headroom, and the smallest of a voter limits the data
//! of the ensemble. A leader tells how many bytes of requests it takes from a learner.
//!
//! A snapshot shares its nodes with the tree, so each change while it is written keeps one more *old node* in
//! memory. Two [ages](crate::config::TreeAge) of the tree bound those.

use std::collections::BTreeMap;

use zk_jute::ServerId;
use zk_jute::quorum::QuorumPacket;

use super::additions::{HEADROOM, HEADROOM_WITHOUT_WATCHES, REQUESTS};
use crate::backlog::Backlog;
use crate::config::{MemoryBudget, QuorumVerifier, TreeAge};
use crate::mutants::{mutant, mutate};
use crate::tree::DataTree;
use crate::watch::WatchManager;

/// More does not help a learner or a client that is this far behind.
const LAG_MAX: usize = 256 << 20;
const BACKLOG_MAX: usize = 512 << 20;
/// Transactions in flight take a tenth of the headroom. With less than this, a small member would be slow.
const IN_FLIGHT_LEAST: usize = 4 << 20;
/// What the change of one node copies, at most about: its page, and its share of the branches.
const COPIED_BYTES: usize = 4096;
/// A parsed transaction takes up to so many times its bytes in the log.
const PARSED: usize = 6;

/// The headroom that another voter has reported.
#[derive(Clone, Copy, Debug)]
struct ReportedHeadroom {
    with_watches: usize,
    without_watches: usize,
}

/// The bytes of the process and of the tree at one time.
#[derive(Clone, Copy, Debug, Default)]
struct Measurement {
    resident: usize,
    tree: usize,
}

#[derive(Debug)]
pub(crate) struct MemoryUse {
    budget: MemoryBudget,
    /// The tree at the last count.
    tree: TreeAge,
    /// The most counted bytes that the tree of this member may have.
    headroom: usize,
    /// The headroom of the other voters, also of those that are down. Bound: the voters.
    reported: BTreeMap<ServerId, ReportedHeadroom>,
    /// Bytes of unanswered requests that the leader takes from this member.
    forwarded_max: usize,
    /// The least of `reported`.
    smallest: usize,
    /// The tree when the last snapshot began.
    at_snapshot: TreeAge,
    measured: Measurement,
    /// The size of the tree at which its growth took the process near its limit.
    ceiling: usize,
}

impl MemoryUse {
    pub(crate) fn new(budget: MemoryBudget) -> Self {
        Self {
            budget,
            tree: TreeAge::default(),
            headroom: budget.data,
            reported: BTreeMap::new(),
            forwarded_max: usize::MAX,
            smallest: usize::MAX,
            at_snapshot: TreeAge::default(),
            measured: Measurement::default(),
            ceiling: usize::MAX,
        }
    }

    /// Counts again, and sets the limits of the watches and of the backlog.
    pub(crate) fn count(&mut self, tree: &DataTree, watches: &mut WatchManager, backlog: &Backlog) {
        self.count_age(tree.age(), watches.footprint());
        watches.set_limit(self.budget.watches_beside(self.tree.footprint));
        backlog.set_limit((self.budget.backlog + self.spare()).min(BACKLOG_MAX));
    }

    fn count_age(&mut self, tree: TreeAge, watches: usize) {
        self.tree = tree;
        self.headroom = self.budget.data_beside(watches).min(self.ceiling);
    }

    /// The process has `resident` bytes. Small nodes that outlive their neighbours keep the allocator's pages, which the
    /// count does not see. So near the limit, the tree may grow only into memory that the process already has.
    pub(crate) fn measured(&mut self, resident: usize) {
        let before = self.measured;
        self.measured = Measurement { resident, tree: self.tree.footprint };

        if resident < self.budget.resident_max() {
            self.ceiling = usize::MAX;
        } else if resident > before.resident && self.tree.footprint > before.tree {
            self.ceiling = self.ceiling.min(self.tree.footprint);
        }
    }

    pub(crate) const fn resize(&mut self, budget: MemoryBudget) {
        self.budget = budget;
        self.ceiling = usize::MAX;
    }

    /// True if the data is about to fill the headroom, and `watches` bytes are more than watches could borrow at present.
    /// The member then closes the connection with the most watches, so that the data gets that memory back.
    pub(crate) const fn needs_headroom_of(&self, watches: usize) -> bool {
        let allowed = self.budget.watches_beside(self.tree.footprint);
        watches > allowed + allowed / 8
            && self.headroom.saturating_sub(self.tree.footprint) < self.budget.data / 8
    }

    /// Returns the voter with the least headroom, or `None` for this member, and how many bytes of it its watches have taken.
    pub(crate) fn tightest(&self) -> (Option<ServerId>, usize) {
        if self.smallest < self.headroom
            && let Some((voter, reported)) =
                self.reported.iter().min_by_key(|(_, reported)| reported.with_watches)
        {
            return (Some(*voter), reported.without_watches.saturating_sub(reported.with_watches));
        }

        let without_watches = self.budget.data.min(self.ceiling);
        (None, without_watches.saturating_sub(self.headroom))
    }

    /// True if the tree has changed so much that the process should be measured again.
    /// Small steps let `measured` stop the growth before the process passes its limit.
    pub(crate) const fn wants_measurement(&self) -> bool {
        self.tree.footprint.abs_diff(self.measured.tree) > self.budget.limit / 128
    }

    /// Adds the headroom of this member to a packet for its leader.
    pub(crate) fn reporting(&self, packet: QuorumPacket) -> QuorumPacket {
        HEADROOM_WITHOUT_WATCHES.add(HEADROOM.add(packet, self.headroom), self.budget.data)
    }

    /// Adds the leader's memory for requests to its PING.
    pub(crate) fn offering(&self, ping: QuorumPacket) -> QuorumPacket {
        REQUESTS.add(ping, self.budget.requests)
    }

    pub(crate) fn heard_offer(&mut self, ping: &QuorumPacket) {
        self.forwarded_max = REQUESTS.read(ping).unwrap_or(usize::MAX);
    }

    pub(crate) const fn forwarded_max(&self) -> usize {
        self.forwarded_max
    }

    /// Reads the headroom of a learner from its FOLLOWERINFO or PING. A learner that reports none does not limit the data.
    pub(crate) fn heard(&mut self, from: ServerId, packet: &QuorumPacket, quorum: &QuorumVerifier) {
        let told = HEADROOM.read(packet).zip(HEADROOM_WITHOUT_WATCHES.read(packet));
        mutate!(mutant!("guard_of_leader_only") => told = None);

        if let Some((with_watches, without_watches)) = told {
            self.reported.insert(from, ReportedHeadroom { with_watches, without_watches });
        } else {
            self.reported.remove(&from);
        }
        self.keep_voters(quorum);
    }

    /// A learner without a link has no clients, and so no watches.
    pub(crate) fn lost(&mut self, learner: ServerId, quorum: &QuorumVerifier) {
        if let Some(reported) = self.reported.get_mut(&learner) {
            reported.with_watches = reported.without_watches;
        }
        self.keep_voters(quorum);
    }

    /// Forgets the headroom of members that do not vote.
    pub(crate) fn keep_voters(&mut self, quorum: &QuorumVerifier) {
        self.reported.retain(|sid, _| quorum.is_voter(*sid));
        self.smallest =
            self.reported.values().map(|reported| reported.with_watches).min().unwrap_or(usize::MAX);
    }

    /// The most data that this member can hold.
    pub(crate) const fn headroom(&self) -> usize {
        self.headroom
    }

    /// The most data that every voter can hold, as far as this member has heard.
    pub(crate) fn headroom_of_all(&self) -> usize {
        self.headroom.min(self.smallest)
    }

    /// The weight of the transactions that a leader may have proposed and not applied. At this limit, it takes no requests.
    pub(crate) fn proposed_max(&self) -> usize {
        (self.headroom_of_all() / 10).max(IN_FLIGHT_LEAST)
    }

    /// The weight of the transactions that may wait for the disk. Weights are those at a leader, and at a learner the same
    /// transactions take only half as much memory. At this limit, a serving member stops reading its links.
    pub(crate) fn unlogged_max(&self) -> usize {
        (self.headroom / 5).max(2 * IN_FLIGHT_LEAST)
    }

    /// What a tree of `footprint` bytes leaves of the headroom.
    pub(crate) const fn headroom_beside(&self, footprint: usize) -> usize {
        self.headroom.saturating_sub(footprint)
    }

    /// Bytes of committed transactions that may wait for a learner. Beyond that, an observer loses its link. For a follower,
    /// writes wait first, and it loses its link at three times as much.
    pub(crate) fn lag_max(&self) -> usize {
        (self.budget.lag + self.spare()).min(LAG_MAX)
    }

    /// Bytes that may be read from the logs for a learner at once.
    pub(crate) fn history_max(&self) -> usize {
        // The learner has to hold them too, so the smallest voter counts. They are parsed in memory, and the result is in log
        // bytes.
        let spare = MemoryBudget::spare(self.headroom_of_all(), self.tree.footprint);
        ((self.budget.lag + spare) / PARSED).min(LAG_MAX)
    }

    pub(crate) const fn snapshot_began(&mut self) {
        self.at_snapshot = self.tree;
    }

    /// True if a snapshot that is still being written holds all the old nodes that it may.
    /// Writes then wait for that snapshot.
    pub(crate) fn is_snapshot_full(&self) -> bool {
        self.at_snapshot.held_beside(self.tree) >= self.budget.tree_snapshot + self.spare()
    }

    /// True if the old pages of so many changed `nodes` fit where those of a snapshot do.
    /// Only then may the member apply a large transaction to a copy of the tree.
    pub(crate) fn has_headroom_for_copies(&self, nodes: usize) -> bool {
        (nodes * COPIED_BYTES).min(self.tree.footprint) <= self.budget.tree_snapshot + self.spare()
    }

    /// True if the old nodes of an in-memory snapshot fit, such as one that a learner has yet to take. Writes do not wait for it.
    pub(crate) fn has_headroom_for(&self, tree_snapshot: TreeAge) -> bool {
        self.budget.has_headroom_for(tree_snapshot, self.tree)
    }

    const fn spare(&self) -> usize {
        MemoryBudget::spare(self.headroom, self.tree.footprint)
    }
}

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher as _;

    use foldhash::quality::FixedState;

    use super::*;

    const MIB: usize = 1 << 20;

    /// Fault: deletes of most small nodes, and then large nodes, took a member beyond its limit.
    #[test]
    fn near_the_limit_the_tree_grows_only_into_memory_that_the_process_has() {
        let mut memory = MemoryUse::new(MemoryBudget::of(256 * MIB));
        let mut ceiling_at = |data: usize, resident: usize| {
            memory.tree.footprint = data * MIB;
            memory.measured(resident * MIB);
            Some(memory.ceiling / MIB).filter(|_| memory.ceiling < usize::MAX)
        };
        assert_eq!(ceiling_at(80, 200), None);
        assert_eq!(ceiling_at(80, 220), None, "buffers have grown, and the tree has not");
        assert_eq!(ceiling_at(90, 220), None, "the tree has taken freed memory");
        assert_eq!(ceiling_at(92, 222), Some(92));
        assert_eq!(ceiling_at(40, 222), Some(92), "deletes make room");
        assert_eq!(ceiling_at(42, 224), Some(42));
        assert_eq!(ceiling_at(42, 200), None);
    }

    /// A process with an allocator. A page holds blocks of one size, and returns to the system when it is empty.
    #[derive(Default)]
    struct Heap {
        /// For each size of `SIZES`: the blocks in use on each page.
        pages: [Vec<usize>; 3],
        counted: usize,
    }

    const PAGE: usize = MIB / 2;
    const SIZES: [usize; 3] = [PAGE / 16, PAGE / 4, PAGE];

    impl Heap {
        fn allocate(&mut self, class: usize) {
            let pages = &mut self.pages[class];
            match pages.iter_mut().find(|used| **used < PAGE / SIZES[class]) {
                Some(used) => *used += 1,
                None => pages.push(1),
            }
            self.counted += SIZES[class];
        }

        /// Frees all blocks of a page but `kept()`.
        fn thin_out(&mut self, class: usize, mut kept: impl FnMut() -> usize) {
            for used in &mut self.pages[class] {
                let freed = used.saturating_sub(kept());
                *used -= freed;
                self.counted -= freed * SIZES[class];
            }
            self.pages[class].retain(|used| *used > 0);
        }

        fn resident(&self) -> usize {
            30 * MIB + self.pages.iter().map(Vec::len).sum::<usize>() * PAGE
        }
    }

    /// Fills and thins out the tree at random, and returns the first rule that is broken.
    fn walk(seed: u64, measures: bool) -> Result<(), &'static str> {
        let mut step = 0_u64;
        let mut below = |limit: usize| {
            step += 1;
            FixedState::default().hash_one((seed, step)) as usize % limit
        };
        let budget = MemoryBudget::of((128 + 64 * below(4)) * MIB);
        let (mut memory, mut heap) = (MemoryUse::new(budget), Heap::default());
        let mut fill = |heap: &mut Heap, class: usize| loop {
            let age = TreeAge { outdated: 0, footprint: heap.counted };
            memory.count_age(age, 0);
            if measures && memory.wants_measurement() {
                memory.measured(heap.resident());
                memory.count_age(age, 0);
            }
            if heap.counted + SIZES[class] > memory.headroom() {
                return Ok(());
            }
            heap.allocate(class);
            if heap.resident() > budget.limit {
                return Err("the process passed its limit");
            }
        };
        for _ in 0..12 {
            let class = below(SIZES.len());
            fill(&mut heap, class)?;
            let most = 1 + below(4);
            heap.thin_out(class, || below(most + 1));
        }
        (0..SIZES.len()).for_each(|class| heap.thin_out(class, || 0));
        fill(&mut heap, 2)?;
        if heap.counted + PAGE > budget.data { Ok(()) } else { Err("the room did not come back") }
    }

    #[test]
    fn no_order_of_growth_and_scattered_deletes_passes_the_limit() {
        for seed in 0..200 {
            assert_eq!(walk(seed, true), Ok(()), "seed {seed}");
        }
        assert!((0..200).any(|seed| walk(seed, false).is_err()), "counted bytes alone must fail the oracle");
    }
}
