//! [`ClientConn`]: the state of one connection and the loop that drives it.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::BytesMut;
use zk_jute::SessionId;
use zk_jute::keeper::Xids;
use zk_jute::records::Id;
use zk_jute::request::ConnectRequest;

use super::credit::Credit;
use super::fifo::Fifo;
use super::frame::{announced, take_frame};
use super::limits::LimitShare;
use super::meter::Meter;
use super::output::Output;
use super::seat::Seat;
use super::stats::{ConnStats, Latencies, Tally};
use super::unwritten::Unwritten;
use super::xids::OpenXids;
use super::{ClientConfig, CloseReason, ConnInfo, Inbox};
use crate::Shared;
use crate::input::{ClientCommand, ConnId};
use crate::pipeline::auth::ip_id;
use crate::sasl::SaslServer;
use crate::time::{Instant, Now};
use crate::watch::remove_conn;

/// Requests that a connection takes at once while the server is overloaded.
const ROUND: usize = 32;

/// While a client waits for the server, its session is renewed this many times a timeout.
const KEEP_ALIVES_PER_TIMEOUT: u64 = 4;

/// Where a connection stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// Nothing but the connect request is accepted.
    Handshake,
    /// The core is asked for the session. `read_only` is the byte that old clients do not send, `asked` when a new session
    /// was wanted.
    Connecting {
        read_only: Option<bool>,
        asked: Option<Instant>,
    },
    Established,
}

/// A wait for the lease, or for the end of a hold.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    pub since: Instant,
    /// When the connection noticed the end of its lease. After a pause of the process that is later than the end itself.
    pub ended: Option<Instant>,
    /// The core wakes no connection for a renewal. The intervals grow, so that thousands of waits cost little.
    pub look_at: Instant,
}

/// A paused connection has all that its client has sent; see [`super::look_ahead`].
#[derive(Clone, Copy, Debug)]
pub(super) struct LookAhead {
    /// Whole requests at the start of the input have so many bytes, and none of them is a ping.
    pub searched: usize,
    /// When the look began, or when bytes last came.
    pub heard: Instant,
}

/// Whether the session can move to another member; see [`super::moving`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mobility {
    Fixed,
    /// The client is a proxy.
    Movable,
    /// The member has stopped serving, and the inbox may have a farewell.
    Leaving,
}

/// Requests of one connection that are not answered, and their bytes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Outstanding {
    pub requests: usize,
    pub bytes: usize,
}

/// One client connection.
///
/// The owner of the socket calls [`Self::drive`] whenever bytes came, the inbox was filled or output was sent, then carries
/// out [`Self::drain_commands`] and writes [`Self::output`]; [`Self::on_tick`] at [`Self::next_deadline`]. Once
/// [`Self::closing`] gives a reason it sends what is left of the output and closes the socket.
#[derive(Debug)]
pub struct ClientConn {
    pub(super) conn: ConnId,
    pub(super) peer_ip: IpAddr,
    pub(super) config: Arc<ClientConfig>,
    pub(super) shared: Arc<Shared>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) phase: Phase,
    /// Set while requests wait; see [`super::lease`].
    pub(super) wait: Option<Wait>,
    /// A handshake that waits for the lease.
    pub(super) connect_request: Option<Box<ConnectRequest>>,
    /// 0 before the session is known.
    pub(super) session: SessionId,
    pub(super) timeout_ms: i32,
    /// The address first, then what `auth` packets proved.
    pub(super) ids: Arc<[Id]>,
    /// The client may log in with this.
    pub(super) sasl: Option<SaslServer>,
    pub(super) fifo: Fifo,
    pub(super) share: LimitShare,
    credit: Credit,
    pub(super) output: Output,
    pub(super) unwritten: Unwritten,
    pub(super) commands: Vec<ClientCommand>,
    /// The server has so many outstanding requests that this connection takes no more than a round at a time.
    overloaded: bool,
    /// Requests taken since all were answered.
    round: usize,
    /// The last request is in: failed authentication, `closeSession`, an unknown request.
    pub(super) input_ended: bool,
    closing: Option<CloseReason>,
    /// The server had no leader when the session began, and serves only reads.
    pub(super) read_only: bool,
    pub(super) mobility: Mobility,
    /// The client has been told of the extensions of ClickHouse Keeper.
    pub(super) speaks_keeper: bool,
    pub(super) xids: OpenXids,
    /// The core was told of this connection and must be told of its end.
    pub(super) core_knows: bool,
    /// Highest zxid in a reply so far. A reply never shows less: a client that reconnects asks for what came after the last
    /// one it saw.
    pub(super) last_zxid: i64,
    pub(super) last_touch: Instant,
    pub(super) last_heard: Instant,
    pub(super) stats: ConnStats,
    /// The session that the client asked to resume, or 0.
    pub(super) claimed: SessionId,
    pub(super) seat: Option<Box<Seat>>,
    /// After refused writes, the connection takes no request before this time.
    pub(super) backs_off_until: Option<Instant>,
    pub(super) ahead: Option<LookAhead>,
    /// The version of the table from which `seat` is.
    pub(super) tenants_version: u64,
    pub(super) meter: Option<Box<Meter>>,
}

impl ClientConn {
    /// A connection that was just accepted.
    pub fn new(
        conn: ConnId,
        peer_ip: IpAddr,
        config: Arc<ClientConfig>,
        shared: Arc<Shared>,
        now: Now,
    ) -> Self {
        Self {
            conn,
            peer_ip,
            share: LimitShare::of(config.limits.clone()),
            credit: Credit::new(config.request_allowance),
            output: Output::new(config.output_max, &shared.backlog),
            unwritten: Unwritten::on(&shared.backlog),
            inbox: Arc::new(Inbox::on(&shared.backlog)),
            config,
            shared,
            phase: Phase::Handshake,
            wait: None,
            connect_request: None,
            session: SessionId(0),
            timeout_ms: 0,
            ids: Arc::from([ip_id(peer_ip)]),
            sasl: None,
            fifo: Fifo::default(),
            commands: Vec::new(),
            overloaded: false,
            round: 0,
            input_ended: false,
            closing: None,
            read_only: false,
            mobility: Mobility::Fixed,
            speaks_keeper: false,
            xids: OpenXids::default(),
            core_knows: false,
            last_zxid: 0,
            last_touch: now.mono,
            last_heard: now.mono,
            stats: ConnStats::new(now),
            claimed: SessionId(0),
            seat: None,
            backs_off_until: None,
            ahead: None,
            tenants_version: 0,
            meter: None,
        }
    }

    /// Where the core's messages for this connection go. See [`Inbox::push`] for when.
    pub fn inbox(&self) -> Arc<Inbox> {
        self.inbox.clone()
    }

    /// Handles messages and `input` as far as the limits allow. The rest stays in `input`.
    pub fn drive(&mut self, now: Now, input: &mut BytesMut) {
        self.output.begin_round(self.config.output_max);
        self.check_dialect();
        self.check_lease(now);
        self.connect_if_due(now);
        self.backs_off_until.take_if(|until| *until <= now.mono);
        if self.tenants_version != self.config.limits.tenants.version() {
            self.take_seat(false);
        }
        let before = input.len();
        loop {
            self.write_on(now);
            self.advance(now);
            self.take_messages(now);
            self.pay(now);
            if !self.has_room_for_input() || !self.admits(input) {
                break;
            }
            if self.read_quickly(now, input) {
                continue;
            }
            let uncounted =
                if self.phase == Phase::Handshake { Xids::of_handshake(input).uncounted() } else { 0 };
            match take_frame(input, self.packet_max(), uncounted) {
                Ok(None) => break,
                Ok(Some(frame)) => {
                    self.packet_received(now);
                    match self.phase {
                        Phase::Handshake => self.on_connect_request(now, frame),
                        Phase::Established => self.on_request(now, frame),
                        Phase::Connecting { .. } => unreachable!("no input is wanted while connecting"),
                    }
                }
                Err(CloseReason::BadLength { len, limit }) if self.speaks_keeper => {
                    self.close(CloseReason::BeyondMaxRequestSize { len, limit });
                }
                Err(reason) => self.close(reason),
            }
        }
        self.look_ahead(now, input, before - input.len());
        if self.mobility == Mobility::Leaving && !self.output_full() {
            self.close(CloseReason::NotServing);
        }
        self.output.end_round();
        self.release_limits(now);
    }

    pub(super) fn packet_received(&mut self, now: Now) {
        self.credit.received();
        self.stats.received();
        self.last_heard = now.mono;
        self.round = if self.fifo.is_empty() { 1 } else { self.round + 1 };
    }

    /// False if the next request has to wait for credit.
    fn admits(&mut self, input: &[u8]) -> bool {
        let Some((len, arrived)) = announced(input, self.packet_max()) else { return true };
        let admitted = self.credit.admits(len, arrived, self.fifo.bytes());
        // A client without a session must not take the memory of those that have one.
        if !admitted && self.phase == Phase::Handshake {
            self.close(CloseReason::LongConnectRequest(len));
        }
        admitted
    }

    /// Bytes of the budget for all requests that this connection needs before it reads on, or 0.
    pub fn credit_wanted(&self) -> usize {
        if self.closing.is_none() { self.credit.wanted() } else { 0 }
    }

    /// Gives the connection what [`Self::credit_wanted`] asked for. Call [`Self::drive`] next.
    pub const fn grant_credit(&mut self, bytes: usize) {
        self.credit.grant(bytes);
    }

    /// Takes back the credit that the connection no longer needs.
    pub fn take_spare_credit(&mut self) -> usize {
        self.credit.take_spare(self.fifo.bytes())
    }

    /// The length of the request that may be received to its end, or 0.
    pub const fn admitted_len(&self) -> usize {
        self.credit.admitted()
    }

    /// Releases what answered requests used of the server's limits.
    fn release_limits(&mut self, now: Now) {
        self.share.keep(self.fifo.sent(), self.fifo.large());
        self.stats.had_to_wait(self.share.take_waits());
        let Some(since) = self.fifo.first_held().filter(|_| self.share.waits()) else {
            return self.share.stop_waiting();
        };
        let drops = self.share.request_rules().is_some_and(|rules| rules.drop_late);
        if drops && now.mono.ms_since(since) > self.silence_limit_ms() {
            self.close(CloseReason::Late);
        }
    }

    /// True while a request waits because too many are at the core: [`Self::drive`] is to be called once
    /// [`super::RequestThrottle::has_place_for_another`] says so.
    pub const fn waits_for_place(&self) -> bool {
        self.share.waits()
    }

    /// Sets whether the server is overloaded. Then this connection takes `ROUND` requests and waits for their
    /// answers. Further requests stay in the socket, and so slow the client down.
    pub const fn set_overloaded(&mut self, overloaded: bool) {
        self.overloaded = overloaded;
    }

    /// False while the socket should not be read: the session is not settled, too many requests or replies wait, or the
    /// last request is in.
    pub fn wants_input(&self) -> bool {
        self.has_room_for_input() && self.credit.wanted() == 0
    }

    fn has_room_for_input(&self) -> bool {
        !self.is_paused() && self.can_take_request()
    }

    /// True while requests wait for a limit of their application, or after a refusal.
    pub(super) fn is_paused(&self) -> bool {
        self.backs_off_until.is_some() || self.seat.as_ref().is_some_and(|seat| seat.waits_until.is_some())
    }

    pub(super) fn can_take_request(&self) -> bool {
        self.closing.is_none()
            && !self.input_ended
            && !matches!(self.phase, Phase::Connecting { .. })
            && self.connect_request.is_none()
            && (!self.overloaded || self.round < ROUND || self.fifo.is_empty())
            && self.fifo.len() < self.config.outstanding_max
            && self.fifo.bytes() < self.config.outstanding_bytes_max
            && !self.output_full()
    }

    /// Bytes to send.
    pub fn output(&self) -> &[u8] {
        self.output.unsent()
    }

    /// The first `sent` bytes of [`Self::output`] are sent. Call [`Self::drive`] next: requests may have waited for it.
    ///
    /// # Panics
    /// If `sent` exceeds the output.
    pub fn consume_output(&mut self, sent: usize) {
        self.output.consume(sent, self.unwritten.is_some());
    }

    /// What to pass to the core, in this order.
    pub fn drain_commands(&mut self) -> impl Iterator<Item = ClientCommand> + '_ {
        self.commands.drain(..)
    }

    /// Why the connection must be closed, once it must.
    pub const fn closing(&self) -> Option<&CloseReason> {
        self.closing.as_ref()
    }

    /// Ends the connection: nothing is read, carried out or taken from the inbox any more, and its watches are gone. The
    /// session lives on unless it was closed.
    pub fn close(&mut self, reason: CloseReason) {
        if self.closing.is_some() {
            return;
        }
        self.closing = Some(reason);
        self.inbox.close();
        self.fifo.clear();
        self.unwritten.clear();
        self.share.keep(0, 0);
        self.share.stop_waiting();
        self.seat = None;
        remove_conn(&self.shared.watches, self.conn);
        if self.core_knows {
            self.commands.push(ClientCommand::Disconnected);
        }
    }

    /// The client is alive, although no whole request came: bytes came from it, or it took output that had waited
    /// because its buffers were full. Output that the socket takes at once says nothing about the client.
    pub fn on_progress(&mut self, now: Now) {
        // Without a session only a whole packet counts, or a byte now and then would hold a place for ever.
        if self.phase == Phase::Established && self.closing.is_none() {
            self.last_heard = now.mono;
            self.ahead.iter_mut().for_each(|ahead| ahead.heard = now.mono);
            self.touch(now);
        }
    }

    fn heard(&self) -> Instant {
        self.ahead.map_or(self.last_heard, |ahead| ahead.heard)
    }

    /// When [`Self::on_tick`] is wanted: a connection that is silent for a session timeout is dead, and one without a
    /// session gets less time.
    pub fn next_deadline(&self) -> Option<Instant> {
        let silent = self.heard().plus_ms(self.silence_limit_ms());
        let deadline = if self.client_waits() { silent.min(self.keep_alive_at()) } else { silent };
        let turn = self.seat.as_ref().and_then(|seat| seat.waits_until);
        let others = [self.unwritten.look_at, self.lease_deadline(), turn, self.backs_off_until];
        self.closing.is_none().then(|| others.into_iter().flatten().fold(deadline, Instant::min))
    }

    /// True while the client waits for this server. Nothing may be read from it then, so its silence says nothing.
    fn client_waits(&self) -> bool {
        let waits_for_credit = self.credit.wanted() > 0 && !self.output_full();
        self.phase == Phase::Established && (self.outstanding().requests > 0 || waits_for_credit)
    }

    /// When the session of a waiting client has to be renewed next.
    fn keep_alive_at(&self) -> Instant {
        self.last_touch.plus_ms(self.silence_limit_ms() / KEEP_ALIVES_PER_TIMEOUT)
    }

    /// Closes the connection if it has been silent for too long. Call [`Self::drive`] next.
    pub fn on_tick(&mut self, now: Now) {
        if self.client_waits() && now.mono >= self.keep_alive_at() {
            self.last_heard = now.mono;
            self.touch(now);
        }
        if self.unwritten.look_at.take_if(|look| *look <= now.mono).is_some() {
            let held = self.unwritten.count(&self.shared, now.mono);
            if self.shared.backlog.evicts(held, now.mono.ms_since(self.last_heard)) {
                self.close(CloseReason::HoldsOldNodes);
            }
        }
        let patience = self.silence_limit_ms();
        if self.closing.is_some() || now.mono < self.heard().plus_ms(patience) {
            return;
        }
        self.close(match self.phase {
            Phase::Handshake => CloseReason::HandshakeTimeout(patience),
            Phase::Connecting { .. } | Phase::Established => CloseReason::Idle(patience),
        });
    }

    /// The state of the connection, for four-letter words and the admin server.
    pub fn info(&self) -> ConnInfo {
        self.stats.info(self.conn, self.peer_ip, self.session, self.timeout_ms, self.fifo.len(), self.heard())
    }

    /// The identities that the client has proven. Each change makes a new list.
    pub const fn ids(&self) -> &Arc<[Id]> {
        &self.ids
    }

    /// The session that the connection has, or that it asked to resume.
    pub fn claimed_session(&self) -> Option<SessionId> {
        self.session().or(Some(self.claimed)).filter(|session| session.0 != 0)
    }

    /// Resets the counters that clients see (`crst`).
    pub fn reset_stats(&mut self) {
        self.stats.reset();
    }

    /// What happened since the last call, for the server's counters.
    pub fn take_tally(&mut self) -> Tally {
        self.stats.take_tally()
    }

    /// Calls `each` for every top node below which something was read since the last call, with how many bytes.
    pub fn take_reads(&mut self, each: impl FnMut(&str, Latencies)) {
        self.stats.take_reads(each);
    }

    /// The requests that wait for the server. None while the client does not take its answers: then they wait for the
    /// client, and must not slow down other connections.
    pub fn outstanding(&self) -> Outstanding {
        if self.output_full() {
            Outstanding::default()
        } else {
            Outstanding { requests: self.fifo.len(), bytes: self.fifo.bytes() }
        }
    }

    /// True while the connect request waits. If the client leaves meanwhile, the owner of the socket must notice that:
    /// the resumption would take the session from the client's next connection.
    pub const fn handshake_waits(&self) -> bool {
        self.connect_request.is_some()
    }

    /// This connection's number.
    pub const fn id(&self) -> ConnId {
        self.conn
    }

    /// The session, once it is established.
    pub fn session(&self) -> Option<SessionId> {
        (self.phase == Phase::Established).then_some(self.session)
    }

    /// True while [`Self::output`] holds so much that [`Self::drive`] goes no further: it has to be called again once some
    /// is sent.
    pub fn output_full(&self) -> bool {
        self.output.is_full() || self.unwritten.is_some()
    }

    fn silence_limit_ms(&self) -> u64 {
        match self.phase {
            Phase::Handshake => self.config.sessionless_timeout_ms,
            Phase::Connecting { .. } | Phase::Established => u64::from(self.timeout_ms.max(0).unsigned_abs()),
        }
    }
}
