//! Holds back the answers that are true only if this member still leads: a `sync`, and that a session has expired
//! (invariant 21).
//!
//! Suppose that A is cut off, and B and C have elected another leader. If A answered a `sync` at once, its client would go on to
//! read stale data. So such an answer waits behind a [`Barrier`]: until all earlier proposals are committed,
//! and until a quorum has answered something that was sent after the question came. That is a round of PINGs,
//! or a later proposal. A follower that forwards a `sync` still follows, so it needs to answer nothing more.
//!
//! A third kind of answer tells a learner that a session is resumed. The leader logs that as a transaction, so the answer waits
//! for its commit, and needs no PINGs.

use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{SessionId, Zxid};

use super::Leader;
use super::rounds::{Barrier, DeferredAnswer};
use crate::input::LinkId;
use crate::mutants::{mutant, mutate};
use crate::session::encode_revalidate_reply;
use crate::zab::member::Ctx;
use crate::zab::packets::{bare, with_data};

/// The round of a barrier that waits for no PINGs. It is confirmed from the start.
const NO_ROUND: usize = 0;

impl Leader {
    /// Says that `session` has expired, but not before its close is complete. A client that hears of the end of its session
    /// expects that its ephemeral nodes are gone.
    pub(super) fn answer_expired(&mut self, ctx: &mut Ctx<'_>, session: SessionId, answer: DeferredAnswer) {
        if self.primary.as_ref().is_some_and(|primary| primary.is_closing(session)) {
            // `submit_due` empties this list, and calls this function again for each entry.
            self.after_close.push((session, answer));
        } else {
            self.answer_when_confirmed(ctx, answer);
        }
    }

    /// Puts `answer` behind a barrier. Without a primary, the leader does not serve, and drops the answer.
    pub(super) fn answer_when_confirmed(&mut self, ctx: &mut Ctx<'_>, answer: DeferredAnswer) {
        let Some(primary) = &self.primary else { return };
        let after = primary.last_proposed(ctx);

        if mutant!("expired_before_commit")
            && matches!(answer, DeferredAnswer::ExpiredHere(_) | DeferredAnswer::ExpiredAt(..))
        {
            return self.send_answer(ctx, answer, after);
        }

        let needs_round = self.needs_round(ctx, answer);
        mutate!(mutant!("sync_without_quorum") && answer.is_sync() => needs_round = false);
        mutate!(mutant!("sync_trusts_any_follower") && matches!(answer, DeferredAnswer::SyncAt(_)) => needs_round = false);
        let round = if needs_round { self.rounds.want_next() } else { NO_ROUND };

        self.barriers.push_back(Barrier { after, round, answer });
        self.confirm_rounds(ctx);
    }

    /// False if `answer` has its proof without PINGs.
    fn needs_round(&self, ctx: &Ctx<'_>, answer: DeferredAnswer) -> bool {
        match answer {
            // The leader has just proposed a transaction that logs the resumed session, and its commit is proof enough.
            DeferredAnswer::ResumedAt(..) => false,
            // Neither this member nor the sender had accepted a later epoch when the client asked. If the two are a quorum, as of
            // three voters, no later leader can have committed a write by then.
            DeferredAnswer::SyncAt(link) => {
                let witnesses = self.self_and_followers(ctx, |handler| handler.link == link);
                !ctx.member.quorum().is_quorum(witnesses)
            }
            DeferredAnswer::SyncHere(_) | DeferredAnswer::ExpiredHere(_) | DeferredAnswer::ExpiredAt(..) => {
                true
            }
        }
    }

    /// Sends the answers whose wait is over.
    ///
    /// Call this before the commit of `logged_by_quorum`, and again after it. A sync is then answered after the writes before
    /// it, and before the writes behind it.
    pub(super) fn release_barriers(&mut self, ctx: &mut Ctx<'_>, logged_by_quorum: Zxid) {
        let committed = ctx.member.journal.committed();
        let confirmed_round = self.rounds.confirmed();

        while let Some(&Barrier { after, round, answer }) = self.barriers.front() {
            // `after` was the last proposal when the question came. So a quorum that has logged a later one has answered since.
            let still_leads = round <= confirmed_round || after < logged_by_quorum;
            if after > committed || !still_leads {
                break;
            }

            self.barriers.pop_front();
            self.send_answer(ctx, answer, after);
        }
    }

    /// Sends `answer`, which has waited for the commit of `after`.
    fn send_answer(&self, ctx: &mut Ctx<'_>, answer: DeferredAnswer, after: Zxid) {
        match answer {
            DeferredAnswer::SyncHere(session) => {
                // The sync is complete when this member has applied `after`. Its own disk may lag, and the answer then waits for
                // it.
                ctx.member.clients.settle_sync(session, after);
                ctx.member.clients.answer_session_in_turn(session, ctx.member.journal.applied(), ctx.out);
            }
            DeferredAnswer::ExpiredHere(session) => {
                let is_valid = false;
                ctx.member.clients.reattached(session, is_valid, ctx.out);
            }
            DeferredAnswer::SyncAt(link) => self.send_to(ctx, link, bare(PacketType::Sync, Zxid::ZERO)),
            DeferredAnswer::ExpiredAt(link, session) => {
                // The zxid of a REVALIDATE names a transaction that the learner must apply first. -1 names none, as upstream.
                let is_valid = false;
                let reply = encode_revalidate_reply(session, is_valid);
                self.send_to(ctx, link, with_data(PacketType::Revalidate, Zxid(-1), reply));
            }
            DeferredAnswer::ResumedAt(link, session) => {
                let is_valid = true;
                let reply = encode_revalidate_reply(session, is_valid);
                self.send_to(ctx, link, with_data(PacketType::Revalidate, after, reply));
            }
        }
    }

    /// Sends `packet` to the learner of `link`, if that is still connected.
    pub(super) fn send_to(&self, ctx: &mut Ctx<'_>, link: LinkId, packet: QuorumPacket) {
        if let Some(handler) = self.handlers.get(&link) {
            handler.send(packet, ctx.out);
        }
    }
}
