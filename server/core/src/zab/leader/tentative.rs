//! Decides which learners may get a snapshot of a tree that is not known to be committed (invariant 20).
//!
//! A start applies the log even if it does not know what is committed, so the tree may be tentative. A
//! learner cannot cut a transaction out of a snapshot, so it may install that tree only if the transactions
//! in it are committed, or become so by that step.
//!
//! A learner writes the snapshot, the transactions after it and the epoch in one step. If that learner completes the quorum of
//! NEWLEADER, the same step commits the history. So that learner gets the snapshot, and the others wait. Of three voters, each
//! learner completes the quorum. Of five, none does until another one has taken a DIFF.

use zk_jute::txn::LoggedTxn;

use super::{Leader, LeaderPhase};
use crate::input::LinkId;
use crate::mutants::{mutant, mutate};
use crate::zab::learner_handler::HandlerState;
use crate::zab::member::Ctx;

impl Leader {
    /// True if the learner at `link` needs a snapshot and may not get one yet. `logged` is what the logs had for it.
    pub(super) fn withholds_snapshot(&mut self, ctx: &Ctx<'_>, link: LinkId, logged: &[LoggedTxn]) -> bool {
        // If the applied tree is wrong and the end of the log repairs it, only the tree at that end may be sent. For example, a
        // snapshot lacks `/b`, and the log deletes `/b`. That tree is tentative too until the phase `Broadcast`, which commits
        // the log that the leader was elected with (up to `initial_end`).
        let is_repaired_by_log =
            self.phase != LeaderPhase::Broadcast && ctx.member.repaired_tree(self.initial_end).is_some();
        let is_tentative = ctx.member.is_tentative() || is_repaired_by_log;
        let is_suspected = self.suspected_since().is_some();
        if !is_tentative && !is_suspected {
            return false;
        }

        let Some(learner) = self.handlers.get(&link) else { return false };
        let needs_snapshot = learner.needs_snapshot(ctx, self.initial_end, logged);

        // Until it is established, the leader sends no snapshot if its tree contradicts the digests in its own log. The learner
        // would take over that tree, and could no longer show that it is wrong.
        if needs_snapshot && is_suspected {
            return true;
        }

        let completes_quorum = self.is_synced_quorum_with(ctx, [learner.sid]);
        mutate!(mutant!("tentative_snapshot_to_all") => completes_quorum = true);
        let withholds = needs_snapshot && !completes_quorum;

        // The leader records the voters that wait for a quorum, for the two functions below. An observer never completes a
        // quorum.
        if withholds && ctx.member.quorum().is_voter(learner.sid) {
            self.awaiting_snapshot.insert(learner.sid, learner.last_logged);
        } else {
            self.awaiting_snapshot.remove(&learner.sid);
        }
        withholds
    }

    /// Synchronizes each waiting voter that completes the quorum, after another learner has acknowledged NEWLEADER.
    pub(super) fn offer_snapshot_again(&mut self, ctx: &mut Ctx<'_>) {
        // A learner is `Agreed` from its ACKEPOCH until its synchronization begins.
        for link in self.links_in(HandlerState::Agreed) {
            let Some(learner) = self.handlers.get(&link) else { continue };
            if self.awaiting_snapshot.contains_key(&learner.sid)
                && self.is_synced_quorum_with(ctx, [learner.sid])
            {
                self.synchronize(ctx, link);
            }
        }
    }

    /// Prepares the next attempt of a leader that gives up, if its quorum needs several voters that wait for a snapshot.
    ///
    /// The next load leaves the end of the log out of the tree, so that the leader can send it as a DIFF.
    pub(super) fn reload_for_waiting(&self, ctx: &mut Ctx<'_>) {
        let waiting = &self.awaiting_snapshot;
        if waiting.is_empty() || !self.is_synced_quorum_with(ctx, waiting.keys().copied()) {
            return;
        }

        // The load leaves out what the nearest of these voters lacks, or else all that is not known to be committed. The nearest
        // is the one with the longest log that ends before the tree. Once it has taken its DIFF, the quorum lacks one voter less.
        let committed = ctx.member.known_committed();
        let applied = ctx.member.journal.applied();
        let nearest = waiting.values().copied().filter(|last_logged| *last_logged < applied).max();
        let max_bytes_left_out = usize::MAX;
        ctx.member.reload_after(nearest.unwrap_or(committed).max(committed), max_bytes_left_out);
    }
}
