//! Leadership transfer: a leader resigns so that a chosen follower, the *successor*, wins the next election.
//!
//! ZAB has no message that appoints a leader. But all members, Java servers too, order votes by epoch, then zxid, then id.
//! So the leader makes the successor's log the longest: it sends a *no-op*, a transaction that changes nothing, to the
//! successor alone.
//!
//! Suppose that A leads, B is the successor, and the last proposal is 1/5.
//!
//! 1. A takes no new requests ([`Leader::resign`]).
//! 2. A waits until 1/5 is committed, and its own clients have their answers.
//! 3. A waits until B has acknowledged 1/5.
//! 4. A sends the no-op 1/6 to B. A neither logs it nor sends it to C.
//! 5. B acknowledges 1/6, and A ends its role. B's vote with 1/6 beats those of A and C with 1/5.
//!
//! [`Leader::hand_over`] takes steps 2 to 5. B then commits 1/6 with the history that it begins to lead with.
//!
//! If B disconnects or is late, A turns to the best follower, and sends it the same no-op. B and C may then both have 1/6. If no
//! follower keeps up, the best one may be B again.
//!
//! A gives the handover up and ends its role after `syncLimit`, whichever step it has reached. It does so at once if it does not
//! serve yet, and after step 2 if no follower is left that could win. A handover that fails loses no commit, because the election
//! that follows is an ordinary one. The next leader commits 1/6 if it has it. Otherwise 1/6 is truncated, like any proposal of a
//! leader that failed.
//!
//! A leader resigns if it stops, is told to take no part, has a slow or full disk, or has nearly used up the zxids of its epoch.
//! An operator or a person can also ask for it with `zk-server resign`, and may name the successor. And a follower asks to lead
//! if it gets `rqld`, a four-letter word of ClickHouse Keeper.
//!
//! # Followers that do not keep up
//! - A follower is *behind* if a proposal has waited for its ACK for more than half a tick. The leader refuses a `resign` that
//!   names such a follower, and an `rqld` that comes from one.
//! - It is *late* if that wait has reached `silence_ms`. That is usually an eighth of `syncLimit`.
//! - It is *slow* if its PING says that its disk lags behind those of a quorum.

use std::cmp::Reverse;
use std::sync::Arc;

use zk_jute::quorum::PacketType;
use zk_jute::{ServerId, Zxid};

use super::{Handover, Leader, LeaderPhase, SentNoOp};
use crate::input::LinkId;
use crate::role::EndCause;
use crate::zab::learner_handler::LearnerHandler;
use crate::zab::member::{Ctx, RoleEnd, RoleResult};

impl Leader {
    /// Checks that `wanted` can take over. Without `wanted`, it chooses the best follower.
    ///
    /// # Errors
    /// `wanted` is no synced voter or is behind, or there is no synced voter.
    pub(crate) fn successor(&self, ctx: &Ctx<'_>, wanted: Option<ServerId>) -> Result<ServerId, String> {
        let candidates = self.possible_successors(ctx);
        let Some(wanted) = wanted else {
            let best = candidates.first().ok_or("no other voter is synced")?;
            return Ok(best.sid);
        };

        let Some(follower) = candidates.iter().find(|handler| handler.sid == wanted) else {
            if wanted == ctx.member.my_id() {
                return Err(format!("server {wanted} leads already"));
            }
            let synced: Vec<String> = candidates.iter().map(|handler| handler.sid.to_string()).collect();
            return Err(format!("server {wanted} is no synced voter: [{}] are", synced.join(", ")));
        };

        // All new writes would wait until a successor that is behind has caught up.
        let behind = follower.ack_delay_ms(ctx.now.mono);
        let max_behind_ms = (ctx.member.config.tick_ms / 2).max(1);
        if behind > max_behind_ms {
            return Err(format!("server {wanted} is {behind} ms behind"));
        }

        Ok(wanted)
    }

    /// The serving followers that can win an election, the best first. Those with a full disk come last. Those that keep up come
    /// before those that are slow or late. Then the longer log decides, and then the higher id.
    fn possible_successors(&self, ctx: &Ctx<'_>) -> Vec<&LearnerHandler> {
        // No member elects a voter with the weight 0 of a hierarchical quorum. A member without a vote has that weight too.
        let mut candidates: Vec<&LearnerHandler> = self
            .serving()
            .filter(|handler| handler.follower && ctx.member.quorum().weight(handler.sid) > 0)
            .collect();

        candidates.sort_by_key(|handler| {
            let keeps_up = !handler.answers.slow && !is_late(ctx, handler);
            let has_space = !ctx.member.follower_space.of(handler.sid).is_full;
            Reverse((has_space, keeps_up, handler.acked, handler.sid))
        });
        candidates
    }

    /// Begins a handover to `successor`, or to the best follower. A handover that is under way keeps its successor.
    pub(crate) fn resign(&mut self, ctx: &mut Ctx<'_>, successor: Option<ServerId>) -> RoleResult {
        if self.handover.is_none() {
            // Another thread may still be turning a very large request into a transaction. A leader that resigns would drop the
            // result, so it does that work itself now, and proposes the transaction.
            self.submit_long_now(ctx)?;

            let timeout_ms = ctx.member.ticks_ms(ctx.member.config.sync_limit);
            let deadline = ctx.now.mono.plus_ms(timeout_ms);
            self.handover = Some(Handover { deadline, successor, no_op: None });
        }

        self.hand_over(ctx)
    }

    /// Begins a handover to the follower on `link`, which has asked to lead. A refusal gets no answer.
    pub(super) fn yield_to(&mut self, ctx: &mut Ctx<'_>, link: LinkId) -> RoleResult {
        if self.phase != LeaderPhase::Broadcast || self.is_resigning() {
            return Ok(());
        }

        // The new voters of a proposed configuration may still need this leader's data.
        let is_reconfiguring = ctx.member.members().seen.is_some();
        if is_reconfiguring {
            return Ok(());
        }

        let Some(follower) = self.handlers.get(&link) else { return Ok(()) };
        let Ok(successor) = self.successor(ctx, Some(follower.sid)) else { return Ok(()) };
        self.resign(ctx, Some(successor))
    }

    /// Takes the next step of a handover, if one is under way. The leader calls this with each tick and each attempt to commit.
    ///
    /// # Errors
    /// The role ends, which is also how a handover succeeds.
    pub(crate) fn hand_over(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        // A reconfiguration that replaces the leader names the next one itself, and needs no no-op.
        self.leave_after_reconfig(ctx)?;

        let Some(handover) = &self.handover else { return Ok(()) };
        let has_timed_out = handover.deadline <= ctx.now.mono;
        if self.phase != LeaderPhase::Broadcast || has_timed_out {
            return Err(resigned_without_successor());
        }

        // Step 2. The clients of this member get their answers first. Those need this member's disk, so the leader does not
        // wait for them if a slow disk is the reason for the handover.
        let journal = &ctx.member.journal;
        let awaits_commits = journal.next_uncommitted().is_some();
        let awaits_own_disk = journal.has_unapplied() && !ctx.member.disk_lag.is_slow();
        if awaits_commits || awaits_own_disk {
            return Ok(());
        }

        let Some(successor) = self.current_successor(ctx, handover) else {
            return Err(resigned_without_successor());
        };
        let acked = self.handler_of(successor).map_or(Zxid::ZERO, |handler| handler.acked);

        let Some(no_op) = handover.no_op_sent_to(successor) else {
            // Steps 3 and 4.
            let has_caught_up = acked >= journal.appended();
            if has_caught_up {
                self.send_no_op(ctx, successor)?;
            }
            return Ok(());
        };

        // Step 5. A vote names only what is on disk, so the successor cannot win before it has logged the no-op.
        if acked < no_op {
            return Ok(());
        }
        Err(RoleEnd::of(EndCause::HandOver, format!("resigned in favour of server {successor}")))
    }

    /// The chosen successor while it is connected and not late, and otherwise the best follower.
    fn current_successor(&self, ctx: &Ctx<'_>, handover: &Handover) -> Option<ServerId> {
        if let Some(chosen) = handover.successor
            && let Some(follower) = self.handler_of(chosen)
            && !is_late(ctx, follower)
        {
            return Some(chosen);
        }

        self.successor(ctx, None).ok()
    }

    /// Sends the no-op to `successor` only. The leader does not log it, because its own vote must lose.
    fn send_no_op(&mut self, ctx: &mut Ctx<'_>, successor: ServerId) -> RoleResult {
        // The primary turns requests into transactions, and gives the no-op its zxid. Each established leader has one.
        let (Some(handover), Some(primary)) = (&mut self.handover, &self.primary) else { return Ok(()) };

        // A zxid names one transaction, so a second successor gets the same no-op as the first.
        let txn = match &handover.no_op {
            Some(earlier) => Arc::clone(&earlier.txn),
            None => Arc::new(primary.no_op(ctx)?),
        };
        handover.successor = Some(successor);
        handover.no_op = Some(SentNoOp { txn: Arc::clone(&txn), to: successor });

        let Some(link) = self.link_of(successor) else { return Ok(()) };
        let Some(follower) = self.handlers.get_mut(&link) else { return Ok(()) };

        // If the choice has gone from B to C and back, B has the no-op already.
        if follower.last_queued < txn.header.zxid {
            follower.queue_txn(PacketType::Proposal, &txn, ctx.out);
            follower.expect_ack(txn.header.zxid, ctx.now.mono);
        }
        Ok(())
    }

    /// The vote with which this member begins the next election: the successor, and the zxid of the no-op that it was sent.
    /// The successor then wins even if its own vote is late.
    ///
    /// The vote is also returned after a timeout, when the successor may lack the no-op. That loses no commit, because it had
    /// acknowledged all earlier proposals before the no-op was sent. `None` if no no-op was sent, or if the serving followers are
    /// no quorum without this member.
    pub(crate) fn successor_vote(&self, ctx: &Ctx<'_>) -> Option<(ServerId, Zxid)> {
        // This member may be about to stop. If the others are no quorum, its vote would elect a successor that leads without
        // followers until `initLimit`, and serves no reads either.
        let others = self.serving().map(|handler| handler.sid);
        if !ctx.member.quorum().is_quorum(others) {
            return None;
        }

        let no_op = self.handover.as_ref()?.no_op.as_ref()?;
        Some((no_op.to, no_op.txn.header.zxid))
    }

    /// True while the leader takes no new requests: during a handover, and after a reconfiguration that names another leader.
    pub(crate) const fn is_resigning(&self) -> bool {
        self.handover.is_some() || self.reconfig.has_replaced_leader()
    }
}

impl Handover {
    /// The zxid of the no-op, if `follower` is the last one that it was sent to.
    fn no_op_sent_to(&self, follower: ServerId) -> Option<Zxid> {
        let no_op = self.no_op.as_ref()?;
        if no_op.to == follower { Some(no_op.txn.header.zxid) } else { None }
    }
}

/// True if `follower` has left a proposal unacknowledged for too long to be the successor, for which all writes wait.
fn is_late(ctx: &Ctx<'_>, follower: &LearnerHandler) -> bool {
    follower.ack_delay_ms(ctx.now.mono) >= ctx.member.config.timing.silence_ms
}

fn resigned_without_successor() -> RoleEnd {
    RoleEnd::of(EndCause::HandOver, "resigned")
}
