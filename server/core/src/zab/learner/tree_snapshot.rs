//! Keeps the transactions between a leader's snapshot and NEWLEADER within this member's memory.
//!
//! A Java leader sends all that it has proposed during the transfer before NEWLEADER. Its snapshot can have effects of those
//! transactions, so the learner cannot install it earlier, and cannot log them either. It therefore *folds* the committed ones
//! into the snapshot: it applies them to that tree, as if the leader had sent a later one.

use zk_jute::{Epoch, Zxid};

use super::Learner;
use crate::mutants::mutant;
use crate::watch::WatchManager;
use crate::zab::member::{Ctx, RoleEnd, RoleResult};

impl Learner {
    /// Folds committed transactions if they take much memory. The learner calls it after each transaction and each commit.
    pub(super) fn fold_into_snapshot(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        let Some(snapshot) = &mut self.tree_snapshot else { return Ok(()) };
        // The weight that a running member allows for transactions that wait for its disk.
        let max_weight = ctx.member.memory.unlogged_max();
        let journal = &mut ctx.member.journal;

        let is_long = journal.unapplied_weight() > max_weight / 4
            || journal.unapplied_bytes() > ctx.member.config.intake.unapplied_bytes;
        if is_long {
            // One call folds at most `step_nodes` transactions, so that the core
            // stays responsive. No client watches this tree, and `working` lets the PINGs go on meanwhile.
            let until = provably_committed(self.sync_committed, self.epoch);
            for txn in journal.take_from_snapshot_tail(until, ctx.member.config.rules.step_nodes) {
                if !mutant!("fold_drops_transactions") {
                    snapshot.apply(&txn, &mut WatchManager::default());
                }
                ctx.out.working();
            }
        }

        // If the open proposals alone exceed the memory, the learner cannot wait for their commits, which come behind more
        // of them. It may connect again if the leader proposes in its own epoch, because that leader has a quorum without
        // this member. A leader that compares its tree with its learners' is no Java server: it knows this memory, and stays
        // within it.
        let may_leave = journal.appended().epoch() == self.epoch && !self.comparison.leader_compares();
        let parsed_bytes = journal.unapplied_weight() - journal.unapplied_bytes();
        if may_leave
            && parsed_bytes > 2 * max_weight + ctx.member.memory.headroom_beside(snapshot.footprint())
        {
            return Err(RoleEnd::because(
                "the leader's open proposals do not fit into memory beside its snapshot",
            ));
        }
        Ok(())
    }
}

/// Returns up to where a COMMIT from the leader of `epoch` is final. A leader that is not established also
/// sends COMMIT for what a later leader may drop, and no TRUNC can undo a snapshot (ZOOKEEPER-1549). It
/// proposes in its own epoch only once it is established.
fn provably_committed(commit: Zxid, epoch: Epoch) -> Zxid {
    if commit.epoch() == epoch { commit } else { Zxid::ZERO }
}
