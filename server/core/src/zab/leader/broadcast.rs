//! Broadcast: a leader with which a quorum has synchronized proposes transactions, and commits them in order when a quorum has
//! logged them.
//!
//! [`Primary`] has made each transaction and appended it to the leader's own log. The leader counts for a quorum like any
//! follower: only with what is durable. So followers can commit a transaction that the leader's disk does not have yet, and the
//! leader applies it later (invariant 6).

use std::sync::Arc;

use zk_jute::quorum::PacketType;
use zk_jute::txn::LoggedTxn;
use zk_jute::{ServerId, Zxid};

use super::{Leader, LeaderPhase};
use crate::mutants::{mutant, mutate};
use crate::tree::CLOSING_TIMEOUT;
use crate::zab::member::{Ctx, RoleResult, expired_by};
use crate::zab::packets::bare;
use crate::zab::primary::Primary;

impl Leader {
    /// Sends new transactions to every follower that has got its history.
    pub(super) fn propose(&mut self, ctx: &mut Ctx<'_>, txns: &[Arc<LoggedTxn>]) {
        for txn in txns {
            self.announce_expiry(ctx, txn);

            for handler in self.handlers.values_mut() {
                if !handler.follower || !handler.is_forwarding() {
                    continue;
                }

                handler.queue_txn(PacketType::Proposal, txn, ctx.out);
                // The timeout for an ACK runs only for a follower that has acknowledged NEWLEADER, and so is through with the
                // history.
                if handler.is_synced() {
                    handler.expect_ack(txn.header.zxid, ctx.now.mono);
                }
            }
        }
    }

    /// If `txn` expires a session, says so on the heartbeat links. Those PINGs overtake the proposals, and
    /// allow a learner to go on answering its sessions. So it must hear of the expiry there too
    /// (invariant 22).
    fn announce_expiry(&self, ctx: &mut Ctx<'_>, txn: &LoggedTxn) {
        let Some(session) = expired_by(txn) else { return };

        // A large session ends in several chunks, and only the first is news. That one leaves the session in
        // the tree with `CLOSING_TIMEOUT` as its timeout.
        let is_announced = ctx.member.shared.tree.read().session_timeout(session) == Some(CLOSING_TIMEOUT);
        if is_announced {
            return;
        }

        for handler in self.handlers.values() {
            handler.announce_expiry(session, txn.zxid(), ctx.out);
        }
    }

    /// Commits, in order, every proposal that a quorum has logged. Then it applies those that are logged here too.
    pub(crate) fn commit(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        if self.phase != LeaderPhase::Broadcast {
            return Ok(());
        }

        while let Some(txn) = ctx.member.journal.next_uncommitted().cloned() {
            let zxid = txn.header.zxid;
            // While a reconfiguration is being put into force, the transactions behind it wait.
            if !self.is_logged_by_quorum(ctx, zxid) || self.reconfig.blocks_commits() {
                break;
            }

            // A reconfiguration is announced only when its file is durable here. `reconfig.rs` then goes on.
            let is_reconfiguration = self.activate(ctx, &txn);
            if is_reconfiguration {
                break;
            }

            // A `sync` is answered after the COMMIT of the writes before it, and before that of the writes behind it.
            self.release_barriers(ctx, zxid);
            ctx.member.journal.commit_to(zxid);
            self.announce_commit(ctx, &txn);
            self.release_barriers(ctx, zxid);
        }

        let applied = ctx.apply_committed();
        if let Some(primary) = &mut self.primary {
            primary.applied(ctx, &applied)?;
        }

        // Only an election begins a new epoch, so the leader resigns in good order while some zxids are left.
        if self.primary.as_ref().is_some_and(Primary::is_nearly_used_up) {
            return self.resign(ctx, None);
        }
        // If the leader is resigning, its handover to a successor waits for these commits, and may take its next step.
        self.hand_over(ctx)
    }

    fn is_logged_by_quorum(&self, ctx: &Ctx<'_>, zxid: Zxid) -> bool {
        let is_logged_here = ctx.member.journal.durable() >= zxid;
        let own_ack = is_logged_here.then_some(ctx.member.my_id());

        let has_quorum = ctx.member.quorum().is_quorum(self.acknowledged_by(zxid).chain(own_ack));
        mutate!(mutant!("commit_without_quorum") && is_logged_here => has_quorum = true);
        has_quorum
    }

    /// The followers that have logged everything up to `zxid`.
    pub(super) fn acknowledged_by(&self, zxid: Zxid) -> impl Iterator<Item = ServerId> + '_ {
        self.synced_followers().filter(move |handler| handler.acked >= zxid).map(|handler| handler.sid)
    }

    /// Sends COMMIT to the followers. Observers have got no proposal, so they get the transaction in INFORM.
    fn announce_commit(&mut self, ctx: &mut Ctx<'_>, txn: &LoggedTxn) {
        for handler in self.handlers.values_mut().filter(|handler| handler.is_forwarding()) {
            if handler.follower {
                handler.send(bare(PacketType::Commit, txn.header.zxid), ctx.out);
            } else {
                handler.queue_txn(PacketType::Inform, txn, ctx.out);
            }
        }
    }

    /// Proposes the server's own requests that are due, such as the expiries of sessions.
    pub(super) fn submit_due(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        let Some(primary) = &mut self.primary else { return Ok(()) };
        // A session may expire only by the time up to which a quorum has reported its sessions (`heard_until`).
        let proposed = primary.submit_due(ctx, self.rounds.heard_until())?;
        self.propose(ctx, &proposed);

        // A leader whose log has no room does not read its links, and must not take that for silence of the learners. It restarts
        // their timeouts here too, because a chunk of a close can fill the log again in the very step that has made room.
        self.excuse_unread_links(ctx);

        // An answer whose session is still closing returns to the list.
        for (session, answer) in std::mem::take(&mut self.after_close) {
            self.answer_expired(ctx, session, answer);
        }
        Ok(())
    }
}
