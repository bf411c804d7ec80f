//! Discovery: the leader and a quorum agree on a new epoch (upstream `Leader.getEpochToPropose`, `waitForEpochAck`).
//!
//! 1. A quorum sends FOLLOWERINFO with the epochs that it has accepted. The leader chooses a higher one, and writes it as its
//!    accepted epoch.
//! 2. When that is durable, the leader sends it in LEADERINFO.
//! 3. A quorum answers with ACKEPOCH. The leader writes the epoch as its current one.
//! 4. When that is durable, synchronization begins.
//!
//! The agreement is all or nothing (invariant 8). No LEADERINFO leaves before step 2, so a failed write ends the role before
//! another member has read the epoch (ZOOKEEPER-4781, 1291).
//!
//! An ACKEPOCH has one of these ranks (`EpochAgreement`), and counts wherever a lower one does: `Nothing`, as from a learner that
//! had accepted the epoch before; `Epoch`, if the learner grants the epoch to no other leader; `EpochAndEmptyHistory`, if it also
//! reports an empty history; and `EpochAndHistory`, if it grants the epoch, has a history, and the leader has all that it has
//! acknowledged.

use bytes::Bytes;
use zk_jute::ServerId;
use zk_jute::quorum::{LEARNER_PROTOCOL_VERSION, PacketType};

use super::{Leader, LeaderPhase};
use crate::effect::PersistOp;
use crate::input::LinkId;
use crate::mutants::mutant;
use crate::zab::additions::LOGS_RESUMPTIONS;
use crate::zab::learner_handler::{EpochAgreement, HandlerState, LearnerHandler, secret_reports};
use crate::zab::member::{Ctx, RoleEnd, RoleResult};
use crate::zab::packets::with_data;

impl Leader {
    /// Chooses the new epoch once a quorum has sent FOLLOWERINFO: one more than the highest that any of them has accepted.
    pub(super) fn choose_epoch(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        if self.phase != LeaderPhase::Discovery || !self.has_connected_quorum(ctx) {
            return Ok(());
        }

        let learners_highest = self.introduced().map(|handler| handler.accepted_epoch).max();
        let own = ctx.member.epochs().accepted.max(ctx.member.data_state.epoch_floor());
        let highest = learners_highest.unwrap_or_default().max(own);
        let Some(next) = highest.next() else {
            return Err(RoleEnd::because(format!("no epoch is left after {highest}")));
        };

        self.epoch = next;
        self.phase = LeaderPhase::AcceptingEpoch;
        self.phase_deadline = Self::after_init_limit(ctx);
        ctx.member.io.submit(PersistOp::WriteAcceptedEpoch(self.epoch), ctx.out);

        if mutant!("epoch_memory_first") {
            self.epoch_accepted(ctx);
        }
        Ok(())
    }

    /// Sends the accepted epoch, which has become durable, to the learners that wait for it.
    pub(super) fn epoch_accepted(&mut self, ctx: &mut Ctx<'_>) {
        self.phase = LeaderPhase::Agreeing;
        for link in self.links_in(HandlerState::Introduced) {
            self.send_leader_info(ctx, link);
        }
    }

    /// The caller must wait until the accepted epoch is durable (step 2).
    pub(super) fn send_leader_info(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        // This learner may end the use of the generated secret.
        ctx.review_secret(secret_reports(self.handlers.values()));

        let zxid = self.new_leader_zxid();
        let Some(handler) = self.handlers.get_mut(&link) else { return };
        handler.state = HandlerState::Informed;

        // LEADERINFO says whether all voters have the extensions of ClickHouse Keeper. This learner's FOLLOWERINFO may have
        // changed that.
        ctx.member.publish_extensions();
        let version = Bytes::copy_from_slice(&LEARNER_PROTOCOL_VERSION.to_be_bytes());
        let info = ctx.member.telling_extensions(with_data(PacketType::LeaderInfo, zxid, version));
        let info = ctx.member.telling_secret(info, handler.secret.as_ref());
        // With `holdConnections`, this leader logs each session that connects again. Only then may a learner keep its clients'
        // connections open while the leader changes.
        let info = LOGS_RESUMPTIONS.add_if(info, ctx.member.config.hold_connections);
        handler.send(info, ctx.out);
    }

    /// Begins to enter the epoch once enough voters have sent ACKEPOCH.
    pub(super) fn agree(&mut self, ctx: &mut Ctx<'_>) {
        if self.phase != LeaderPhase::Agreeing || !self.is_agreed(ctx, |handler| handler.agreement) {
            return;
        }

        self.phase = LeaderPhase::EnteringEpoch;
        self.phase_deadline = Self::after_init_limit(ctx);
        // A configuration that still has version 0 may get one now, to be newer than those of joining members (ZOOKEEPER-1783).
        self.give_first_version(ctx);
        let is_decided =
            ctx.member.data_state.has_decision() || self.introduced().any(|handler| handler.has_decision);
        ctx.lead_history(is_decided);
        ctx.member.io.submit(PersistOp::WriteCurrentEpoch(self.epoch), ctx.out);
    }

    /// True if the leader may enter the epoch, given the answer of each learner.
    pub(super) fn is_agreed(
        &self,
        ctx: &Ctx<'_>,
        answer_of: impl Fn(&LearnerHandler) -> EpochAgreement,
    ) -> bool {
        let own_answer = if ctx.member.has_empty_history() {
            EpochAgreement::EpochAndEmptyHistory
        } else {
            EpochAgreement::EpochAndHistory
        };
        let learners = self.handlers.values().map(|handler| (handler.sid, answer_of(handler)));
        let answers: Vec<_> = learners.chain([(ctx.member.my_id(), own_answer)]).collect();
        let quorum = ctx.member.quorum();

        // No other leader can get this epoch.
        let owns_epoch = quorum.is_quorum(with_at_least(&answers, EpochAgreement::Epoch));

        // This leader has each commit if it has all that a quorum has acknowledged. Of four voters, two are enough too, because
        // each commit has reached one of them. But an empty history does not count for that half: it can hide a lost disk. An
        // empty history is that of a member which has never logged or synchronized. It counts in a whole quorum, because a new
        // ensemble has no others.
        let has_each_commit = quorum.is_quorum(with_at_least(&answers, EpochAgreement::EpochAndEmptyHistory))
            || quorum.meets_every_quorum(with_at_least(&answers, EpochAgreement::EpochAndHistory));

        owns_epoch && has_each_commit
    }

    /// Begins the synchronization, because the current epoch has become durable.
    pub(super) fn epoch_entered(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        self.phase = LeaderPhase::Synchronization;
        // A new leader compares its tree with those that its learners report. This starts the time limit for their reports.
        self.comparison.begin(ctx);
        self.synchronize_waiting(ctx);

        // A single voter is a quorum already.
        self.establish(ctx)
    }
}

/// The members whose answer says at least as much as `least`.
fn with_at_least(
    answers: &[(ServerId, EpochAgreement)],
    least: EpochAgreement,
) -> impl Iterator<Item = ServerId> {
    answers.iter().filter(move |(_, answer)| *answer >= least).map(|(sid, _)| *sid)
}
