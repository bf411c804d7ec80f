//! A learner's side of the heartbeat: it reports its sessions, gets its leases, and notices a silent leader.
//!
//! A *report* is a PING of the learner, with the sessions that it has heard from. Unless it is a Java server,
//! the leader *confirms* the time of a report in a later PING. That starts the leases of those sessions
//! (invariant 22). A Java leader confirms nothing, so any sign of life from it must do.
//!
//! There are two clocks. Time limits use `ctx.now.mono`, which stops while the process is paused, so that a pause ends no role.
//! Leases use `real_now()`, because the other members go on during a pause.

use zk_jute::SessionId;
use zk_jute::quorum::{PacketType, QuorumPacket};

use super::{Learner, LearnerStage};
use crate::input::LinkEvent;
use crate::role::EndCause;
use crate::session::encode_ping;
use crate::shared::Extensions;
use crate::time::Instant;
use crate::zab::additions::{FITS_UNTIL, ROUND, WANTS_TO_LEAD, read_match_zxids};
use crate::zab::heartbeat::Heartbeat;
use crate::zab::learner_handler::secret_reports;
use crate::zab::member::{Ctx, RoleEnd, RoleResult};
use crate::zab::packets::with_data;

impl Learner {
    /// Lets this member report from UPTODATE on. A learner reads no PING until it has applied the history, but a leader that
    /// invites a heartbeat link takes its reports before that.
    pub(super) fn expect_heartbeats(&mut self) {
        // `require_contact` reports unasked only while `heartbeat` is set, so an empty one stands in until the first PING.
        self.contact.heartbeat = self.heartbeat_link.is_invited().then(Heartbeat::default);
    }

    /// Handles a PING of the leader, and answers it.
    pub(super) fn pinged(&mut self, ctx: &mut Ctx<'_>, ping: &QuorumPacket) {
        // Besides the lease, the PING may say how many bytes of requests the leader takes, whether all voters have the ClickHouse
        // Keeper extensions, which commit each voter has logged, and the fingerprint of the leader's tree.
        ctx.member.memory.heard_offer(ping);
        ctx.member.follow_extensions(ping);
        ctx.follow_secret(ping);
        ctx.member.record_match_zxids(read_match_zxids(ping));
        self.comparison.pinged(ctx, ping);

        self.contact.heartbeat = Heartbeat::read(ping);
        self.contact.lacks_leases = false;
        let now = ctx.member.clock.real_now();
        match self.contact.heartbeat {
            Some(heartbeat) => {
                if let Some(confirmed) = heartbeat.confirmed {
                    // The leader returns a time of this member's own clock, so a true one is never in the future.
                    ctx.member.shared.confirm(confirmed.min(now));
                }
            }
            None => self.confirm_without_leases(ctx),
        }

        self.report(ctx);
    }

    /// A Java leader grants no leases. Its UPTODATE and each PING count as a confirmation until the next PING is due.
    /// It sends one every half tick.
    pub(super) fn confirm_without_leases(&mut self, ctx: &Ctx<'_>) {
        self.contact.lacks_leases = true;
        ctx.member.shared.confirm(ctx.member.clock.real_now().plus_ms(ctx.member.config.tick_ms / 2));
    }

    /// Counts bytes that arrive in the place of a Java leader's late PING as that PING.
    ///
    /// The PING can wait behind data for longer than a session lasts. It proves no more than that data does, and the leader
    /// takes a report at any time.
    pub(super) fn take_data_for_ping(&mut self, ctx: &mut Ctx<'_>) {
        let late_ms = ctx.member.config.tick_ms / 2 + ctx.member.config.timing.heartbeat_ms;
        if self.contact.lacks_leases && ctx.now.mono.ms_since(self.contact.reported) > late_ms {
            self.confirm_without_leases(ctx);
            // The leader may be one that numbers its PINGs after all. The number 0 keeps it from counting this as an answer to
            // one.
            let report = ROUND.add(self.next_report(ctx), 0);
            self.send(ctx, report);
        }
    }

    /// Handles an event of the heartbeat link, which may announce an expiry before its transaction arrives.
    pub(super) fn heartbeat_event(&mut self, ctx: &mut Ctx<'_>, event: LinkEvent) {
        let Some((session, zxid)) = self.heartbeat_link.event(ctx, self.epoch, event) else { return };

        // Observers that this member serves get no new lease until they have been sent this transaction.
        ctx.member.last_expiry = ctx.member.last_expiry.max(zxid);
        ctx.member.clients.expiry_announced(session, ctx.out);
        if let Some(master) = &self.master {
            master.announce_expiry(session, zxid, ctx.out);
        }
    }

    /// The next PING of each link reports the session.
    pub(super) fn touch(&mut self, session: SessionId, timeout_ms: i32) {
        self.sessions.touch(session, timeout_ms);
        self.heartbeat_link.touch(session, timeout_ms);
    }

    /// Asks the leader to hand over to this member. Returns false if it cannot lead, or the leader would not understand.
    pub(crate) fn ask_to_lead(&mut self, ctx: &mut Ctx<'_>) -> bool {
        // The weight is 0 for a member that does not vote, or whose vote counts for nothing. It cannot be elected.
        let may_lead =
            self.stage == LearnerStage::Broadcast && ctx.member.quorum().weight(ctx.member.my_id()) > 0;
        // A leader that announces no ClickHouse Keeper extensions, such as a Java server, is taken not to know the request.
        if !may_lead || ctx.member.shared.extensions() == Extensions::Absent {
            return false;
        }

        let ping = self.next_report(ctx);
        self.send(ctx, WANTS_TO_LEAD.add_if(ping, true));
        true
    }

    fn report(&mut self, ctx: &mut Ctx<'_>) {
        let ping = self.next_report(ctx);
        self.send(ctx, ping);
    }

    /// Builds a PING with the sessions that were heard from since the last one. The caller must send it.
    fn next_report(&mut self, ctx: &mut Ctx<'_>) -> QuorumPacket {
        let touched = self.sessions.drain();
        let mut ping = with_data(PacketType::Ping, ctx.member.journal.appended(), encode_ping(&touched));

        // The leader limits the data to what each voter's memory holds, and the disks of a quorum. It also learns up to which zxid
        // this member's tree has fit its digests, which is its evidence against a learner with another tree.
        ctx.member.count_memory();
        ping = ctx.member.memory.reporting(ping);
        ping = ctx.member.reporting_space(ping);
        ping = FITS_UNTIL.add_some(ping, self.comparison.fits_until(ctx));
        ping = ctx.reporting_secret(ping, secret_reports(self.observer_handlers()));
        if let Some(heartbeat) = self.contact.heartbeat {
            ping = heartbeat.answer(ping, ctx.member.clock.real_now(), self.sheds_clients);
        }

        self.contact.reported = ctx.now.mono;
        ping
    }

    /// Ends the role if the leader is silent, and reports to it if its PING is late.
    pub(super) fn require_contact(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        let now = ctx.now.mono;
        let heartbeat_ms = ctx.member.config.timing.heartbeat_ms;

        let is_primary = false;
        // While this member does not read its link, it cannot tell whether the leader is silent.
        if !ctx.member.accepted_inputs(is_primary).links {
            self.contact.listening_since = now;
            // For as long as it works its backlog off, syncLimit does not count either.
            let worked_at = if ctx.member.journal.has_applicable() { now } else { ctx.member.last_logged_at };
            self.last_heard = self.last_heard.max(worked_at);
        }

        self.touch_handshakes(ctx);
        let silent_at = self.silence_deadline(ctx)?;

        // The leader's PINGs may wait behind proposals. It must hear of this member and its sessions all the same.
        if self.contact.heartbeat.is_some() && now.ms_since(self.contact.reported) >= 2 * heartbeat_ms {
            self.report(ctx);
        }

        self.contact.next_check = silent_at.min(now.plus_ms(heartbeat_ms));
        Ok(())
    }

    /// Keeps the sessions alive whose handshake waits, perhaps behind data. A client sends no ping during its handshake.
    fn touch_handshakes(&mut self, ctx: &Ctx<'_>) {
        // A client that needs a login may be refused afterwards, so only a long wait counts for it.
        let config = &ctx.member.config;
        let min_wait_ms =
            if config.rules.required_schemes.is_empty() { 0 } else { config.timing.silence_ms / 2 };

        for (session, pending) in ctx.member.clients.handshakes() {
            if ctx.now.mono.ms_since(pending.since) >= min_wait_ms {
                self.touch(session, pending.timeout_ms);
            }
        }
    }

    /// Returns when the leader counts as silent, and ends the role if that time has come.
    fn silence_deadline(&self, ctx: &Ctx<'_>) -> Result<Instant, RoleEnd> {
        let now = ctx.now.mono;
        let sync_limit_at = self.last_heard.plus_ms(ctx.member.ticks_ms(ctx.member.config.sync_limit));
        if sync_limit_at <= now {
            return Err(RoleEnd::of(
                EndCause::LeaderSilent,
                "nothing heard from the leader within syncLimit",
            ));
        }

        // A follower leaves before syncLimit only if the leader's PING allows that.
        let Some(allowed_ms) = self.contact.heartbeat.and_then(|heartbeat| heartbeat.silence_ms) else {
            return Ok(sync_limit_at);
        };
        let silence_ms = allowed_ms.max(ctx.member.config.timing.silence_ms);
        let silent_at = self.last_heard.max(self.contact.listening_since).plus_ms(silence_ms);
        if silent_at <= now {
            let why = format!("nothing heard from the leader within {silence_ms} ms");
            return Err(RoleEnd::of(EndCause::LeaderSilent, why));
        }
        Ok(sync_limit_at.min(silent_at))
    }
}
