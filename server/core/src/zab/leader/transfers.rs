//! A new leader whose quorum may wait for a long transfer, and the learners that wait with it.
//!
//! A learner that has acknowledged NEWLEADER gets UPTODATE only when a quorum has done so. It leaves after `initLimit`
//! without a packet, and a Java learner after `syncLimit`. So the leader sends it PINGs for as long as the leader waits
//! itself. Between NEWLEADER and UPTODATE, each learner ignores a PING and begins its time limit again.

use zk_jute::quorum::PacketType;

use super::Leader;
use crate::input::LinkId;
use crate::mutants::mutant;
use crate::zab::member::Ctx;
use crate::zab::packets::bare;

impl Leader {
    /// Extends the time limits while a large snapshot moves to the learner of `link`, because the quorum may need that learner.
    pub(super) fn transfer_progressed(&mut self, ctx: &Ctx<'_>, link: LinkId) {
        let Some(handler) = self.handlers.get_mut(&link) else { return };
        handler.transfer_progressed(ctx.now.mono);

        if !ctx.member.quorum().is_voter(handler.sid) {
            return;
        }
        if mutant!("large_snapshots_time_out") {
            return;
        }

        let allowed_ms = ctx.member.ticks_ms(ctx.member.config.init_limit) + handler.extra_time_ms();
        self.phase_deadline = self.phase_deadline.max(ctx.now.mono.plus_ms(allowed_ms));
        self.next_early_ping.get_or_insert(ctx.now.mono.plus_ms(ctx.member.config.timing.heartbeat_ms));
    }

    /// Keeps the synchronized learners from leaving. The PINGs follow the clock and not the transfer, because nothing
    /// moves while the slow voter writes its snapshot.
    ///
    /// No other learner gets one: a Java learner ends its process if a PING comes in place of DIFF, TRUNC or SNAP.
    pub(super) fn ping_waiting_learners(&mut self, ctx: &mut Ctx<'_>) {
        let is_due = self.next_early_ping.is_some_and(|at| at <= ctx.now.mono);
        if !is_due {
            return;
        }
        self.next_early_ping = Some(ctx.now.mono.plus_ms(ctx.member.config.timing.heartbeat_ms));

        for handler in self.handlers.values().filter(|handler| handler.is_synced()) {
            handler.send(bare(PacketType::Ping, self.initial_end), ctx.out);
        }
    }
}
