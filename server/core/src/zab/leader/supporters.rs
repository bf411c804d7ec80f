//! Ends the role of an elected leader that can no longer gather a quorum of followers.
//!
//! A leader takes no part in elections, even before it is established. Suppose that C is down, B is elected,
//! and the link from A to B breaks. A begins a new election, and needs B's vote. If B
//! waited for its timeout, the ensemble would serve no client for `syncLimit`. So B returns to the election as soon as it sees
//! A's new vote.
//!
//! Other dead ends show in no message. Of five voters, A, B and C elect B, and C fails. D has lost its data, and can get its vote
//! back only in an election. So a leader also gives up if its connected voters have not been enough for a time that is about a
//! tick at first ([`Leader::connect_deadline`]). `initLimit` is the time for a transfer, and may be hours, so it limits only the
//! wait for voters that are at work.

use std::collections::BTreeSet;

use zk_jute::ServerId;
use zk_jute::election::{Notification, PeerState};

use super::{Leader, LeaderPhase};
use crate::election::Round;
use crate::mutants::{mutant, mutate};
use crate::time::Instant;
use crate::zab::learner_handler::{EpochAgreement, HandlerState, LearnerHandler};
use crate::zab::member::{Ctx, RoleEnd, RoleResult};

/// Voters get this long to connect if a tick is shorter, unless `syncLimit` is shorter too or the user has set the time.
const CONNECT_MS_MIN: u64 = 1_000;

impl Leader {
    /// Records whether `voter` still supports this leader.
    pub(crate) fn hear_vote(&mut self, voter: ServerId, notification: &Notification) {
        let round = Round::from_wire(notification.election_epoch);
        let names_another = notification.leader != self.vote.leader;

        let has_turned_away = match notification.state {
            // A vote of an earlier round does not show whom its sender supports now.
            PeerState::Looking if round < self.vote.round => return,
            // A later round is a new election, in which this leader takes no part, even if the vote names it.
            PeerState::Looking => round > self.vote.round || names_another,
            PeerState::Following | PeerState::Leading => names_another,
            PeerState::Observing => return,
        };

        if has_turned_away {
            self.turned_away.insert(voter);
        } else {
            self.turned_away.remove(&voter);
        }
    }

    /// Ends the role if this leader can no longer become established.
    pub(crate) fn require_reachable_quorum(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        // The leader is established already.
        if self.phase == LeaderPhase::Broadcast {
            return Ok(());
        }
        if mutant!("leader_waits_for_lost_voters") {
            return Ok(());
        }

        if self.voters_due_at.is_none() && !self.has_enough_voters(ctx) {
            self.voters_due_at = Some(Self::connect_deadline(ctx));
        }
        let Some(what) = self.loss_of_quorum(ctx) else { return Ok(()) };

        // The voters may have left because they waited for a snapshot that this leader could not send yet.
        // The leader then loads its log again, so that it can send them a DIFF after the next election.
        self.reload_for_waiting(ctx);
        Err(RoleEnd::without_quorum(format!("the voters for a quorum have {what} in {:?}", self.phase)))
    }

    /// When the voters that this leader lacks must have connected.
    pub(super) fn connect_deadline(ctx: &Ctx<'_>) -> Instant {
        let config = &ctx.member.config;
        // The user has set upstream's `leader.maxTimeToWaitForEpoch`.
        if let Some(configured_ms) = config.epoch_wait_ms {
            return ctx.now.mono.plus_ms(configured_ms);
        }

        let sync_ms = ctx.member.ticks_ms(config.sync_limit);
        let first_ms = config.tick_ms.max(CONNECT_MS_MIN).min(sync_ms);
        mutate!(mutant!("leader_gives_voters_sync_limit") => first_ms = sync_ms);
        mutate!(mutant!("leader_waits_for_lost_voters") => first_ms = sync_ms);

        // The voters may only be slow, so the time doubles whenever `require_enough_voters` has ended a role. The limit keeps the
        // shift from overflowing.
        let doublings = ctx.member.attempts_without_quorum.min(16);
        ctx.now.mono.plus_ms(first_ms << doublings)
    }

    /// Ends the role if the time to connect is over, and the connected voters cannot establish this leader.
    pub(super) fn require_enough_voters(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        let is_due = self.voters_due_at.take_if(|at| *at <= ctx.now.mono).is_some();
        if !is_due || self.has_enough_voters(ctx) {
            return Ok(());
        }

        ctx.member.attempts_without_quorum = ctx.member.attempts_without_quorum.saturating_add(1);
        self.reload_for_waiting(ctx);
        let what = if self.has_connected_quorum(ctx) { "can go on" } else { "is connected" };
        Err(RoleEnd::without_quorum(format!("no quorum {what} in {:?}", self.phase)))
    }

    /// True if the connected voters can end the present phase, provided that each completes what it is doing.
    ///
    /// The simulator's scenario `voter_had_accepted_the_epoch_before` shows a quorum that is connected, and
    /// yet is not enough.
    fn has_enough_voters(&self, ctx: &Ctx<'_>) -> bool {
        if mutant!("any_connected_voter_counts") {
            return self.has_connected_quorum(ctx);
        }

        match self.phase {
            // The leader waits for ACKEPOCH. A voter that has not answered yet may give the best answer, `EpochAndHistory`, so it
            // counts as if it had. The answer of a voter that had accepted the epoch before does not count, so only a new epoch
            // helps.
            LeaderPhase::Agreeing => self.is_agreed(ctx, |handler: &LearnerHandler| match handler.state {
                HandlerState::Introduced | HandlerState::Informed => EpochAgreement::EpochAndHistory,
                _ => handler.agreement,
            }),
            LeaderPhase::Synchronization => self.can_synchronize_quorum(ctx),
            _ => self.has_connected_quorum(ctx),
        }
    }

    fn can_synchronize_quorum(&self, ctx: &Ctx<'_>) -> bool {
        let quorum = ctx.member.quorum();
        let (waiting, mut able): (Vec<ServerId>, Vec<ServerId>) = self
            .introduced()
            .map(|handler| handler.sid)
            .partition(|sid| self.awaiting_snapshot.contains_key(sid));
        able.push(ctx.member.my_id());

        // Until a quorum has confirmed this leader's tree, a snapshot of it could overwrite better data. The leader sends one
        // only to a voter that completes the quorum, so at most one of the voters that wait for it counts.
        quorum.is_quorum(able.iter().copied())
            || waiting.into_iter().any(|last| quorum.is_quorum(able.iter().copied().chain([last])))
    }

    /// What has become of the voters, if too few of them are left.
    fn loss_of_quorum(&self, ctx: &Ctx<'_>) -> Option<&'static str> {
        let quorum = ctx.member.quorum();
        // A voter is unreachable if the adapter has reported that it has gone, and no vote has come from it
        // since.
        let connected: BTreeSet<ServerId> = self.introduced().map(|handler| handler.sid).collect();
        let reachable = &quorum.voters() - &ctx.member.unreachable;
        if !quorum.is_quorum(&connected | &reachable) {
            return Some("gone");
        }

        // A voter that looks for a leader joins only one that a quorum confirms. During a reconfiguration, a quorum of
        // either configuration convinces it.
        let supporters = &reachable - &self.turned_away;
        if !quorum.is_quorum_of_any(&connected | &supporters) {
            return Some("turned to another election");
        }

        None
    }
}
