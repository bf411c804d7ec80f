//! A learner's side of its [heartbeat link](crate::zab::heartbeat_link).
//!
//! The buffers of TCP and of the network can hold seconds of data, and a PING on the link for data waits behind them. So the
//! learner opens a second link after UPTODATE. On that link, the learner reports its sessions, and gets early news of expiries
//! and its leases. A failure of that link never ends the role: only the link for
//! data shows that the leader is silent.

use std::collections::BTreeMap;

use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{Epoch, ServerId, SessionId, Zxid};

use crate::effect::{Effect, Port};
use crate::input::{LinkEvent, LinkId};
use crate::session::encode_ping;
use crate::time::Instant;
use crate::zab::additions::{CLOCK, EXPIRED, HEARTBEATS, LEASE_AFTER, ON_HEARTBEAT_LINK};
use crate::zab::heartbeat::Heartbeat;
use crate::zab::member::Ctx;
use crate::zab::packets::{bare, with_data};

#[derive(Debug, Default)]
pub(super) struct HeartbeatConnection {
    /// From UPTODATE: the leader's number for the link for data. `None` if the leader takes no heartbeat link.
    invitation: Option<u64>,
    state: ConnectionState,
    /// When the link has connected, or brought its last PING.
    heard: Instant,
    /// The link has brought a PING.
    has_worked: bool,
    /// The sessions that were heard from since the last PING of the link, or since the last attempt to open one has ended.
    touched: BTreeMap<SessionId, i32>,
    /// Only the link for data has the sessions that were heard from before this time. `None` for the first attempt. The first
    /// PING names it, and the leader counts no answer on this link until the link for data has brought those reports. It could
    /// otherwise expire a session whose report is still on its way.
    complete_since: Option<Instant>,
}

#[derive(Debug)]
enum ConnectionState {
    /// The next attempt begins at this time.
    Closed(Instant),
    Connecting(LinkId),
    Open(LinkId),
}

impl Default for ConnectionState {
    fn default() -> Self {
        Self::Closed(Instant(0))
    }
}

impl HeartbeatConnection {
    pub(super) fn invited_by(up_to_date: &QuorumPacket) -> Self {
        Self { invitation: HEARTBEATS.read(up_to_date), ..Self::default() }
    }

    pub(super) const fn is_invited(&self) -> bool {
        self.invitation.is_some()
    }

    pub(super) const fn link(&self) -> Option<LinkId> {
        match self.state {
            ConnectionState::Closed(_) => None,
            ConnectionState::Connecting(link) | ConnectionState::Open(link) => Some(link),
        }
    }

    /// Opens the link, and replaces one that has become silent although the link for data has brought bytes until `data_heard`.
    pub(super) fn keep_open(&mut self, ctx: &mut Ctx<'_>, to: ServerId, port: Port, data_heard: Instant) {
        // The first PING may wait in a full buffer of the network, so it gets `syncLimit`. Later ones get the shorter
        // `silence_ms`, after which a leader would count as failed.
        let config = &ctx.member.config;
        let max_wait_ms =
            if self.has_worked { config.timing.silence_ms } else { ctx.member.ticks_ms(config.sync_limit) };
        if let ConnectionState::Open(link) = self.state
            && data_heard.ms_since(self.heard) > max_wait_ms
        {
            ctx.out.emit(Effect::Close {
                link,
                reason: format!("no heartbeat within {max_wait_ms} ms, although data arrives"),
            });
            self.closed(ctx);
        }
        if self.invitation.is_some()
            && matches!(self.state, ConnectionState::Closed(due) if due <= ctx.now.mono)
        {
            let link = ctx.member.next_link();
            self.state = ConnectionState::Connecting(link);
            ctx.out.emit(Effect::Connect { link, to, port });
        }
    }

    /// Schedules the next attempt: at once if the link has worked, and otherwise after a tick.
    fn closed(&mut self, ctx: &Ctx<'_>) {
        let pause_ms = if self.has_worked { 0 } else { ctx.member.config.tick_ms };
        self.state = ConnectionState::Closed(ctx.now.mono.plus_ms(pause_ms));
        self.has_worked = false;
        // The link for data reports each session too, so nothing is lost.
        self.touched.clear();
        self.complete_since = Some(ctx.member.clock.real_now());
    }

    pub(super) fn touch(&mut self, session: SessionId, timeout_ms: i32) {
        if self.invitation.is_some() {
            self.touched.insert(session, timeout_ms);
        }
    }

    /// Handles an event of [`Self::link`]. Returns the expiry that it announces.
    pub(super) fn event(
        &mut self,
        ctx: &mut Ctx<'_>,
        epoch: Epoch,
        event: LinkEvent,
    ) -> Option<(SessionId, Zxid)> {
        // Leases use `real_now`, which goes on while this process is paused, as the leader's time does. Time limits use `mono`,
        // which stops, so that a pause closes no link.
        let now = ctx.member.clock.real_now();
        self.heard = ctx.now.mono;

        match (&mut self.state, event) {
            (_, LinkEvent::Closed { .. }) => self.closed(ctx),
            (&mut ConnectionState::Connecting(link), LinkEvent::Connected) => {
                let first = HEARTBEATS.add_some(bare(PacketType::Ping, Zxid::new(epoch, 0)), self.invitation);
                ctx.out.emit(Effect::Send { link, packet: CLOCK.add_some(first, self.complete_since) });
                self.state = ConnectionState::Open(link);
            }
            (ConnectionState::Open(link), LinkEvent::Packet(ping)) => {
                self.has_worked = true;
                if let Some(session) = EXPIRED.read(&ping) {
                    return Some((SessionId(session.cast_signed()), ping.zxid));
                }
                let heartbeat = Heartbeat::read(&ping)?;

                // This link overtakes the proposals. Its lease counts only if this member knows of all earlier expiries, or
                // it could serve a session that has ended (invariant 22). `LEASE_AFTER` is the last expiry before this link,
                // which announces the later ones itself. `appended` is enough, because the append closes the session's
                // connection.
                let has_expiries =
                    LEASE_AFTER.read(&ping).is_some_and(|zxid| zxid <= ctx.member.journal.appended());
                if has_expiries && let Some(confirmed) = heartbeat.confirmed {
                    // The start of the leases must not lie in the future.
                    ctx.member.shared.confirm(confirmed.min(now));
                }

                let touched: Vec<_> = std::mem::take(&mut self.touched).into_iter().collect();
                // The leader takes the state of the disk only from the link for data.
                let reports_slow_disk = false;
                // The `durable` zxid shows the leader that an ACK is on its way, which may wait behind data.
                let answer = heartbeat.answer(
                    with_data(PacketType::Ping, ctx.member.journal.durable(), encode_ping(&touched)),
                    now,
                    reports_slow_disk,
                );
                ctx.out.emit(Effect::Send { link: *link, packet: ON_HEARTBEAT_LINK.add_if(answer, true) });
            }
            _ => {}
        }
        None
    }
}
