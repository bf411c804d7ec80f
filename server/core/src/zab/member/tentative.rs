//! Keeps a tentative tree out of sight until its transactions are known to be committed (invariant 20).
//!
//! The logs of a Java server and of a killed member do not say what is committed. A load applies them anyway, or the member would
//! read them again while its leader waits. The tree stays here, where no client and no snapshot file sees it, until all of it is
//! committed. Only a new leader may send it earlier: see `zab/leader/tentative.rs`. A transaction cannot be taken out of a tree.
//! If the member needs an earlier state, it reads its disk again and applies less.

use zk_jute::tree_snapshot::UnappliedTail;
use zk_jute::{Epoch, Zxid};

use super::load_state::TreePlace;
use super::{Ctx, MemberState};
use crate::config::Membership;
use crate::effect::{Observation, PersistOp};
use crate::mutants::{mutant, mutate};
use crate::replay::Replayed;
use crate::tree::DataTree;

impl MemberState {
    /// True while the applied transactions are not all known to be committed.
    pub(crate) const fn is_tentative(&self) -> bool {
        matches!(self.load.tree, TreePlace::Tentative(_))
    }

    /// The tree with all applied transactions, tentative or not. It is empty after `release_tree`.
    pub(crate) fn applied_tree(&self) -> DataTree {
        match &self.load.tree {
            TreePlace::Tentative(tree) => (**tree).clone(),
            TreePlace::Shared | TreePlace::Released => self.shared.tree.read().clone(),
        }
    }

    /// Frees the tree. The member has none until it reads its disk or installs a snapshot.
    pub(crate) fn release_tree(&mut self) {
        // Whether the applied transactions are committed still decides what a synchronization keeps.
        self.load.tree =
            if self.is_tentative() { TreePlace::Tentative(Box::default()) } else { TreePlace::Released };
        // The tree changes without watch events, so a proxy can no longer move a session elsewhere without missing one.
        self.shared.interrupt_events();

        // Freeing a large tree takes long, so it happens after the lock is given back.
        let old = std::mem::take(&mut *self.shared.tree.write());
        drop(old);
    }

    /// The last configuration that the transactions which the load has applied propose.
    pub(crate) fn replayed_members(&self) -> Option<Membership> {
        self.load.replayed.members.clone()
    }

    /// Has the disk read again before the next role, with the transactions after `after` left out of the tree. Those stay in
    /// memory, so of more than `bytes` only the last `bytes` are left out. Returns false, and does nothing, if that would not
    /// help: the tree has none of them, one is known to be committed, or the last load was asked to leave out as much.
    pub(crate) fn reload_after(&mut self, after: Zxid, bytes: usize) -> bool {
        let is_tried =
            self.load.unapplied.is_some_and(|unapplied| unapplied.after <= after && unapplied.bytes >= bytes);
        let has_tentative_end =
            self.is_tentative() && (self.known_committed()..self.journal.applied()).contains(&after);
        if is_tried || !has_tentative_end {
            return false;
        }

        self.load.unapplied = Some(UnappliedTail { after, bytes });
        // A member with a dirty journal loads before it begins a role.
        self.journal.mark_dirty();
        true
    }

    /// Returns the last of the transactions that a load has applied which is proven to be committed.
    fn proven_committed(&self, replayed: &Replayed) -> Zxid {
        let applied = self.journal.applied();

        // A standalone server commits all that it logs, and only such a server writes in epoch 0.
        let is_standalone = self.config.membership.is_none() || applied.epoch() == Epoch::ZERO;
        // A leader commits the earlier epochs before it proposes anything.
        let has_later_epoch = applied.epoch() < self.journal.appended().epoch();
        let is_all_committed = replayed.count == 0 || is_standalone || has_later_epoch;
        mutate!(mutant!("replay_is_committed") => is_all_committed = true);
        if is_all_committed {
            return applied;
        }

        // Otherwise only the snapshot (`from`), the earlier epochs and what was known to be committed before the load are
        // certain. The table of epochs has the last zxid of each, and its last row is the epoch that is in doubt.
        let previous_epoch_end = replayed.epochs.rows().iter().nth_back(1).map_or(Zxid::ZERO, |row| row.zxid);
        replayed.from.max(previous_epoch_end).max(self.committed_before).min(applied)
    }
}

impl Ctx<'_> {
    /// Frees the tree and the transactions in memory, and asks for the disk to be read. While a snapshot is written, it only
    /// closes connections: the snapshot holds the old tree, and there must not be two. The caller calls it again when the
    /// snapshot ends.
    pub(crate) fn begin_load(&mut self) {
        // This closes the client connections that were kept open for the next leader.
        self.abandon_parking();
        let member = &mut *self.member;
        if member.snapshots.is_in_flight() {
            return;
        }

        member.committed_before = member.known_committed();
        member.journal.replace_history(member.journal.durable(), &Default::default());
        member.release_tree();
        // `release_tree` leaves a tentative tree marked as such for a synchronization. A load decides that anew.
        member.load.tree = TreePlace::Released;

        // Clients in read-only mode must not see a tentative tree, so the load also returns the tree of the snapshot for them. A
        // standalone server has no `membership`, and its tree is never tentative.
        let readers = member.config.rules.read_only_mode && member.config.membership.is_some();
        member.io.submit(PersistOp::Load { unapplied: member.load.unapplied, readers }, self.out);
    }

    /// Takes the tree of a load. The journal has started again at its zxid.
    pub(super) fn take_loaded(&mut self, tree: DataTree, mut replayed: Replayed) {
        let member = &mut *self.member;
        member.journal.replayed(member.proven_committed(&replayed));
        // Until the new tree is committed, the database is the snapshot for read-only clients, or else empty.
        member.adopt_tree(replayed.snapshot.take().unwrap_or_default(), self.now);
        member.load.tree = TreePlace::Tentative(Box::new(tree));
        member.load.replayed = replayed;
        self.share_if_committed();
    }

    /// Makes a tentative tree the database if all its transactions are committed.
    pub(super) fn share_if_committed(&mut self) {
        let member = &mut *self.member;
        if !member.is_tentative() || member.journal.committed() < member.journal.applied() {
            return;
        }

        if let TreePlace::Tentative(tree) = std::mem::take(&mut member.load.tree) {
            member.adopt_tree(*tree, self.now);
        }

        // The load has found these transactions whose logged digest does not fit the tree. They are reported when that tree
        // becomes the database.
        member.digest_mismatches += member.load.replayed.mismatched;
        for (zxid, expected, actual) in std::mem::take(&mut member.load.replayed.mismatches) {
            self.observe(Observation::DigestMismatch { zxid, expected, actual });
        }
    }
}
