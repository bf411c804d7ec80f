//! Keeps the count of the memory up to date, and accepts only the inputs that fit into it.
//!
//! An input that the member does not accept waits outside the core, in its socket or queue. That is how a slow disk or a full
//! memory slows down clients and other members.

use zk_jute::ServerId;
use zk_jute::quorum::QuorumPacket;

use super::MemberState;
use crate::config::MemoryBudget;
use crate::intake::AcceptedInputs;

impl MemberState {
    /// Counts the tree and the watches. Watches come and go without a transaction, so each ping counts again.
    pub(crate) fn count_memory(&mut self) {
        let tree = self.shared.tree.read();
        self.memory.count(&tree, &mut self.shared.watches.lock(), &self.shared.backlog);
    }

    /// Takes in the resident size of the process. Near its limit that stops the tree from growing, because the count does not see
    /// the pages that the allocator keeps.
    pub(crate) fn resident_measured(&mut self, bytes: usize) {
        self.memory.measured(bytes);
        self.count_memory();
    }

    pub(crate) fn resize(&mut self, budget: MemoryBudget) {
        self.config.memory = budget;
        *self.shared.memory.write() = budget;
        self.journal.resize_window(budget.window);
        self.memory.resize(budget);
        self.count_memory();
    }

    /// Reads a learner's capacity for data from its FOLLOWERINFO or PING. Each voter must hold the whole tree, so the smallest
    /// capacity limits the data of the ensemble.
    pub(crate) fn heard_of_memory(&mut self, from: ServerId, packet: &QuorumPacket) {
        self.memory.heard(from, packet, &self.quorum);
    }

    /// A learner without a link has no clients, so its capacity is that without watches. A voter still limits the data by its
    /// memory, but its disk is part of no quorum.
    pub(crate) fn lost_learner(&mut self, learner: ServerId) {
        self.memory.lost(learner, &self.quorum);
        self.set_space_of(learner, None);
    }

    /// True if the tree may change. Each change makes a snapshot that is being written keep one more old node in memory.
    /// `is_snapshot_full` says that those nodes have used up their budget.
    fn has_headroom_for_changes(&self) -> bool {
        !(self.snapshots.is_in_flight() && self.memory.is_snapshot_full())
    }

    /// True if more may wait for the disk. The settings limit the number and the size in the log, and the memory budget the
    /// weight.
    pub(crate) fn has_headroom_for_appends(&self) -> bool {
        self.journal.unlogged_count() < self.config.intake.unlogged
            && self.journal.unlogged_bytes() < self.config.intake.unlogged_bytes
            && self.journal.unlogged_weight() < self.memory.unlogged_max()
    }

    /// Returns the inputs that a member accepts while it serves. `is_primary` says that it leads or is standalone.
    pub(crate) fn accepted_inputs(&self, is_primary: bool) -> AcceptedInputs {
        let limits = &self.config.intake;
        let may_log = self.has_headroom_for_appends();
        let may_change_tree = self.has_headroom_for_changes();
        // Unanswered writes must not pile up faster than snapshots free log space.
        let may_take_request =
            self.clients.outstanding() < limits.requests && self.has_headroom_for_requests();

        // A primary turns requests into transactions, so each limit holds requests back, including those that learners forward.
        // Its links wait only for the disk, because their acknowledgements complete work and so free memory.
        if is_primary {
            let may_propose = self.journal.unapplied_bytes() < limits.unapplied_bytes
                && self.journal.unapplied_weight() < self.memory.proposed_max();
            return AcceptedInputs {
                requests: may_take_request && may_log && may_change_tree && may_propose,
                links: may_log,
            };
        }

        // A learner only forwards requests, and stops once the open ones exceed the bytes that its leader takes
        // (`forwarded_max`). Its transactions come from the link, so that is what waits for the disk and the
        // tree. Transactions that are ready to be applied come before more packets.
        let may_forward = self.clients.outstanding_bytes() <= self.memory.forwarded_max();
        AcceptedInputs {
            requests: may_take_request && may_forward,
            links: may_log && may_change_tree && !self.journal.is_behind(),
        }
    }
}
