//! How a leader that serves finds out that a quorum still follows it.
//!
//! The leader sends rounds of PINGs. A round that a quorum has answered releases the answers that wait for
//! such a proof (`barriers.rs`), and renews the leases: a member answers a session only for as long as that
//! cannot have expired (invariant 22). A leader that has lost its quorum ends its role.
//!
//! The leader is *hurried* while its PINGs allow the followers to replace it after `silence_ms`, well before `syncLimit`.
//!
//! There are two clocks. Time limits use `ctx.now.mono`, which stops while the process is paused, so that a pause ends no role.
//! Leases use `real_now()`, because the other members go on during a pause.

use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{ServerId, Zxid};

use super::Leader;
use super::rounds::OpenRound;
use crate::recovery::tree_comparison::TreeReport;
use crate::zab::additions::{PROVEN, add_match_zxids};
use crate::zab::heartbeat::of_round;
use crate::zab::learner_handler::HandlerState;
use crate::zab::member::{Ctx, RoleEnd, RoleResult};
use crate::zab::packets::bare;

impl Leader {
    /// Begins a round. A single voter confirms it at once.
    pub(super) fn ping(&mut self, ctx: &mut Ctx<'_>) {
        self.send_round(ctx);
        self.confirm_rounds(ctx);
    }

    fn send_round(&mut self, ctx: &mut Ctx<'_>) {
        self.rounds.begin(OpenRound { sent_at: ctx.now.mono, sent_at_real: ctx.member.clock.real_now() });
        // Updates what clients are told about the ClickHouse Keeper extensions, which depends on whether all voters have them.
        ctx.member.publish_extensions();
        let mut ping = self.ping_of_last_round(ctx);

        // One PING in each tick also carries the leader's tree and the commit that each voter has logged.
        if self.rounds.next_report <= ctx.now.mono {
            self.rounds.next_report = ctx.now.mono.plus_ms(ctx.member.config.tick_ms);
            // Learners compare the fingerprint of the tree with their own. PROVEN says that a quorum has this tree or a user has
            // declared it right, so that a learner's copy of it counts as evidence in later comparisons.
            ping = TreeReport::add_some(ping, ctx.member.confirmed_report());
            ping = PROVEN.add_if(ping, self.comparison.is_proven());

            let match_zxids = self.match_zxids(ctx);
            ping = add_match_zxids(ping, &match_zxids);
            ctx.member.record_match_zxids(match_zxids);
        }

        for handler in self.handlers.values_mut().filter(|handler| handler.state == HandlerState::Serving) {
            handler.ping(ctx, ping.clone());
        }
    }

    /// The last commit that each synced follower, and this member, has logged. No leader cuts a commit, so a member that later
    /// has less has lost data.
    fn match_zxids(&self, ctx: &Ctx<'_>) -> Vec<(ServerId, Zxid)> {
        let journal = &ctx.member.journal;
        let committed = journal.committed();

        let followers = self.synced_followers().map(|handler| (handler.sid, handler.acked.min(committed)));
        let own = (ctx.member.my_id(), journal.durable().min(committed));
        followers.chain([own]).collect()
    }

    fn ping_of_last_round(&self, ctx: &Ctx<'_>) -> QuorumPacket {
        // `offering` adds how many bytes of requests the leader takes from a learner.
        let ping = ctx.member.memory.offering(bare(PacketType::Ping, ctx.member.journal.appended()));
        let silence_ms = self.rounds.hurried.then_some(ctx.member.config.timing.silence_ms);
        of_round(ping, self.rounds.last_sent(), silence_ms)
    }

    /// Acts on the rounds that a quorum has answered, and begins another if an answer waits for it.
    pub(super) fn confirm_rounds(&mut self, ctx: &mut Ctx<'_>) {
        // This loops because a single voter confirms the new round at once.
        loop {
            while self.is_oldest_round_answered(ctx)
                && let Some(round) = self.rounds.confirm_oldest()
            {
                // The quorum followed this leader when the round was sent, so the leases start then.
                ctx.member.shared.confirm(round.sent_at_real);
            }
            // A later proposal that a quorum has logged is a proof too, and there is none to offer here.
            self.release_barriers(ctx, Zxid::ZERO);

            // The answers that wait share the next round, which begins only when the open ones are confirmed.
            let is_round_wanted = !self.barriers.is_empty() && self.rounds.is_next_wanted();
            if !is_round_wanted || self.rounds.has_open() {
                return;
            }
            self.send_round(ctx);
        }
    }

    fn is_oldest_round_answered(&self, ctx: &Ctx<'_>) -> bool {
        if !self.rounds.has_open() {
            return false;
        }

        let oldest = self.rounds.confirmed() + 1;
        let answered = self.self_and_followers(ctx, |handler| handler.answered_round() >= oldest);
        ctx.member.quorum().is_quorum(answered)
    }

    /// Repeats the last PING to learners whose leases are old. After an election or a pause, their clients must not wait for the
    /// next heartbeat.
    pub(super) fn renew_old_leases(&mut self, ctx: &mut Ctx<'_>) {
        if !self.handlers.values().any(|handler| handler.awaits_lease(ctx)) {
            return;
        }

        let ping = self.ping_of_last_round(ctx);
        for handler in self.handlers.values_mut() {
            if handler.awaits_lease(ctx) {
                handler.ping(ctx, ping.clone());
            }
        }
    }

    /// Restarts the timeouts of the learners while this member does not read its links, because their silence then says nothing.
    pub(super) fn excuse_unread_links(&mut self, ctx: &Ctx<'_>) {
        let is_primary = true;
        // A leader that hands over logs nothing more, so it reads its links however far its disk is behind.
        let reads_links = self.is_resigning() || ctx.member.accepted_inputs(is_primary).links;
        if reads_links {
            return;
        }

        self.rounds.listening_since = ctx.now.mono;
        for handler in self.handlers.values_mut() {
            handler.excuse_silence(ctx.now.mono);
        }
    }

    /// Ends the role if the leader has lost its quorum. It runs with each heartbeat.
    pub(super) fn require_contact(&mut self, ctx: &Ctx<'_>) -> RoleResult {
        let now = ctx.now.mono;

        // A leader that has allowed its followers to replace it after `silence_ms` is as quick to leave.
        let silence_ms = ctx.member.config.timing.silence_ms;
        let listening_since = self.rounds.listening_since;
        let recently_heard = self.self_and_followers(ctx, |handler| {
            now.ms_since(handler.last_heard.max(listening_since)) < silence_ms
        });
        // This quick check leaves out a proposed configuration. The check below covers that.
        let hears_quorum = ctx.member.quorum().is_quorum_of_committed(recently_heard);
        if self.rounds.hurried && !hears_quorum {
            return Err(RoleEnd::without_quorum(format!("no quorum answered within {silence_ms} ms")));
        }
        self.rounds.hurried = self.may_hurry(ctx);

        // Each leader checks once in a tick that the followers that it has not dropped are a quorum.
        if now < self.rounds.next_check {
            return Ok(());
        }
        self.rounds.next_check = now.plus_ms(ctx.member.config.tick_ms);

        let synced: Vec<ServerId> = self.self_and_followers(ctx, |_| true).collect();
        // During a reconfiguration, this waits `initLimit` for a quorum of the new members, because they may need this leader's
        // data.
        if !self.reconfig.has_quorum(ctx, &synced) {
            return Err(RoleEnd::without_quorum("not sufficient followers synced"));
        }
        Ok(())
    }

    /// True if the followers may replace this leader after a short silence, and need not wait for `syncLimit`.
    fn may_hurry(&self, ctx: &Ctx<'_>) -> bool {
        let is_reconfiguring = ctx.member.members().seen.is_some();
        if is_reconfiguring {
            return false;
        }

        // A learner without leases answers its clients for `syncLimit`, so no other leader may expire their sessions earlier.
        if !self.serving().all(|handler| handler.answers.has_leases()) {
            return false;
        }

        // Followers that are no quorum without this leader could elect no other.
        let followers = self.serving().filter(|handler| handler.follower).map(|handler| handler.sid);
        ctx.member.quorum().is_quorum(followers)
    }
}
