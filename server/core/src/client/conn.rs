//! [`ClientConn`]: the state of one connection, and the loop that drives it.
//!
//! [`ClientConn::drive`] never waits for the socket or the core. It takes a request out of the input only
//! while the limits allow that. The others stay there, so a client that sends too much is slowed by TCP. The
//! other files of this folder add the methods for handshakes, requests and replies.

use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::task::Waker;

use bytes::BytesMut;
use zk_jute::SessionId;
use zk_jute::keeper::Xids;
use zk_jute::records::Id;

use super::departure::Mobility;
use super::ending::CloseProgress;
use super::fifo::Fifo;
use super::flow::{FlowControl, SocketReading};
use super::frame::{announced_len, take_frame};
use super::guest::ApplicationMembership;
use super::identity::Identity;
use super::liveness::Liveness;
use super::long_work::LongReads;
use super::meter::Meter;
use super::output::OutputBuffer;
use super::pace::TransferSpeed;
use super::session::ConnectedSession;
use super::stats::{ConnStats, ConnectionCounts, Latencies};
use super::time_slice::TimeSlice;
use super::unwritten::Unwritten;
use super::wire::Wire;
use super::{ClientConfig, CloseReason, ConnInfo, Inbox};
use crate::Shared;
use crate::input::{ClientCommand, ConnId};
use crate::time::{Instant, Now};

/// The longest packet of a client that lacks a required login. A Kerberos ticket of Active Directory has up
/// to 48 kB.
const LOGIN_MAX: usize = 64 << 10;

/// Requests of one connection that are not answered, and their bytes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct OutstandingRequests {
    pub requests: usize,
    pub bytes: usize,
}

/// One client connection.
///
/// The owner of the socket calls [`Self::drive`] whenever bytes came, the inbox was filled or output was
/// sent, then carries out [`Self::drain_commands`] and writes [`Self::output`]; [`Self::on_tick`] at
/// [`Self::next_deadline`]. Once [`Self::closing`] gives a reason it sends what is left of the output and
/// closes the socket.
#[derive(Debug)]
pub struct ClientConn {
    pub(super) conn: ConnId,
    pub(super) peer_ip: IpAddr,
    pub(super) config: Arc<ClientConfig>,
    pub(super) shared: Arc<Shared>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) session: ConnectedSession,
    pub(super) liveness: Liveness,
    pub(super) mobility: Mobility,
    pub(super) ending: CloseProgress,
    pub(super) wire: Wire,
    pub(super) time_slice: TimeSlice,
    pub(super) flow: FlowControl,
    pub(super) identity: Identity,
    pub(super) guest: ApplicationMembership,
    pub(super) fifo: Fifo,
    pub(super) long_reads: LongReads,
    pub(super) waker: Waker,
    transfer_speed: TransferSpeed,
    /// The bytes that the last time slice has left in the input.
    input_left: usize,
    pub(super) output: OutputBuffer,
    pub(super) unwritten: Unwritten,
    pub(super) commands: Vec<ClientCommand>,
    pub(super) stats: ConnStats,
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
            flow: FlowControl::new(&config, &shared.requests),
            output: OutputBuffer::new(config.output_max, &shared.backlog),
            unwritten: Unwritten::on(&shared.backlog),
            inbox: Arc::new(Inbox::on(&shared.backlog)),
            config,
            shared,
            session: ConnectedSession::default(),
            liveness: Liveness::since(now.mono),
            mobility: Mobility::default(),
            ending: CloseProgress::default(),
            wire: Wire::default(),
            time_slice: TimeSlice::default(),
            identity: Identity::of(peer_ip),
            guest: ApplicationMembership::default(),
            fifo: Fifo::default(),
            long_reads: LongReads::default(),
            waker: Waker::noop().clone(),
            transfer_speed: TransferSpeed::default(),
            input_left: 0,
            commands: Vec::new(),
            stats: ConnStats::new(now),
            meter: None,
        }
    }

    /// Where the core's messages for this connection go. See [`Inbox::push`] for when.
    pub fn inbox(&self) -> Arc<Inbox> {
        self.inbox.clone()
    }

    /// `waker` asks for [`Self::drive`] when memory is free or long work has ended.
    pub fn set_waker(&mut self, waker: Waker) {
        self.waker = waker;
    }

    /// True if the last time slice has used up its work. [`Self::drive`] has to be called again, after other
    /// connections.
    pub const fn has_more(&self) -> bool {
        self.time_slice.is_used_up()
    }

    /// Runs one time slice: handles messages and `input` as far as the limits allow. The rest stays in
    /// `input`.
    pub fn drive(&mut self, now: Now, input: &mut BytesMut) {
        self.time_slice.begin();
        self.transfer_speed.moved(input.len().saturating_sub(self.input_left));
        self.output.begin_round(self.config.output_max);

        // What has changed in the server since the last time slice.
        self.check_dialect();
        self.check_sasl_login();
        self.check_lease(now);
        self.connect_if_due(now);
        self.flow.begin_round(now.mono);
        if self.flow.applications_version() != self.config.limits.applications.version() {
            self.check_chroot_login();
            self.join_application(false);
        }

        // Answers come before new requests, because they free the memory and the places that those need.
        let input_before = input.len();
        loop {
            self.resume_unwritten(now);
            self.advance(now);
            self.take_messages(now);
            self.pay(now);

            if self.has_more() || self.stops_at(input) || !self.takes_requests(now, input) {
                break;
            }
            if self.read_quickly(now, input) {
                continue;
            }

            let uncounted =
                if self.session.is_established() { 0 } else { Xids::of_handshake(input).uncounted() };
            match take_frame(input, self.packet_max(), uncounted) {
                Ok(None) => break,
                Ok(Some(frame)) => {
                    self.packet_received(now);
                    if self.session.is_established() {
                        self.on_request(now, frame);
                    } else {
                        self.on_connect_request(now, frame);
                    }
                }
                Err(CloseReason::BadLength { len, limit }) if self.wire.speaks_keeper() => {
                    self.close(CloseReason::BeyondMaxRequestSize { len, limit });
                }
                Err(reason) => self.close(reason),
            }
        }

        self.look_ahead(now, input, input_before - input.len());
        if !self.time_slice.is_fast_path() {
            self.depart(now);
        }
        self.input_left = input.len();
        self.end_time_slice(now);
    }

    fn end_time_slice(&mut self, now: Now) {
        self.output.end_round();
        self.unwritten.count_carried(&self.fifo);
        if !self.has_more() {
            let waits_for_client = self.output_full() || (self.admitted_len() > 0 && self.wants_input());
            self.transfer_speed.set_waiting(waits_for_client, now.mono);
            if !self.flow.waits_for_answer_memory() {
                self.unwritten.reserved.withdraw();
            }
        }

        let timeout_ms = self.silence_limit_ms();
        if self.flow.end_round(&self.fifo, &mut self.stats, now.mono, timeout_ms) {
            self.close(CloseReason::Late);
        }
    }

    pub(super) fn packet_received(&mut self, now: Now) {
        self.flow.received(&self.fifo);
        self.stats.received();
        self.liveness.hear(now.mono);
    }

    /// False if the next request has to wait.
    fn takes_requests(&mut self, now: Now, input: &[u8]) -> bool {
        // The wait for credit is itself a reason not to read. So a connection that waits asks for credit
        // first, and looks at the other reasons afterwards.
        let waited_for_credit = self.flow.credit.waits();
        if !self.has_headroom_for_request()
            || (!waited_for_credit && self.flow.reading(&self.fifo) != SocketReading::Requests)
        {
            self.flow.credit.stop_waiting();
            return false;
        }

        let Some((len, arrived)) = announced_len(input, self.packet_max()) else { return true };

        // A client without a session or without its login must not take the memory of the others.
        if !self.session.is_established() && len > self.config.request_allowance {
            self.close(CloseReason::LongConnectRequest(len));
            return false;
        }
        if !self.is_admitted() {
            if len > LOGIN_MAX {
                self.refuse(self.missing_login(), None);
            }
            return len <= LOGIN_MAX;
        }

        self.flow.credit.admits((len, arrived), self.fifo.bytes(), now.mono, &self.waker)
            && (!waited_for_credit || self.flow.reading(&self.fifo) == SocketReading::Requests)
    }

    /// Answers the pings behind requests that stay in `input`. `taken` bytes have left it since the last
    /// call.
    fn look_ahead(&mut self, now: Now, input: &mut BytesMut, taken: usize) {
        let takes_only_pings =
            self.flow.reading(&self.fifo) == SocketReading::Pings && self.has_headroom_for_request();
        let most = if takes_only_pings { self.config.outstanding_max - self.fifo.len() } else { 0 };

        // A ping has only an xid and an operation.
        let ping_len = 8 + self.wire.width().extra();
        for ping in self.flow.look_ahead(now.mono, (input, taken), ping_len, most) {
            if self.closing().is_none() {
                self.packet_received(now);
                self.on_request(now, ping);
                self.advance(now);
            }
        }
    }

    /// True if the socket should be read although [`Self::wants_input`] is false.
    pub fn looks_ahead(&self) -> bool {
        self.flow.heard_ahead().is_some()
    }

    /// The length of the request that may be received to its end, or 0.
    pub const fn admitted_len(&self) -> usize {
        self.flow.credit.admitted()
    }

    /// True while a request waits because too many are at the core: [`Self::drive`] is to be called once
    /// [`super::RequestThrottle::has_place_for_another`] says so.
    pub const fn waits_for_place(&self) -> bool {
        self.flow.waits_for_place()
    }

    /// Sets whether the server is overloaded. Then this connection takes a round of requests and waits for
    /// their answers. Further requests stay in the socket, and so slow the client down.
    pub const fn set_overloaded(&mut self, overloaded: bool) {
        self.flow.set_overloaded(overloaded);
    }

    /// False while the socket should not be read: the session is not settled, too many requests or replies
    /// wait, or the last request is in.
    pub fn wants_input(&self) -> bool {
        self.has_headroom_for_request() && self.flow.reading(&self.fifo) == SocketReading::Requests
    }

    fn has_headroom_for_request(&self) -> bool {
        self.ending.takes_requests()
            && self.session.takes_packets()
            && self.fifo.len() < self.config.outstanding_max
            && self.fifo.bytes_behind_first() < self.config.outstanding_bytes_max
            && !self.output_full()
    }

    /// Bytes to send.
    pub fn output(&self) -> &[u8] {
        self.output.unsent()
    }

    /// How many bytes of [`Self::output`] come before its last packet.
    pub const fn output_before_last_packet(&self) -> usize {
        self.output.unsent_before_last_packet()
    }

    /// The first `sent` bytes of [`Self::output`] are sent. Call [`Self::drive`] next: requests may have
    /// waited for it.
    ///
    /// # Panics
    /// If `sent` exceeds the output.
    pub fn consume_output(&mut self, sent: usize) {
        self.output.consume(sent, self.unwritten.is_some());
        self.transfer_speed.moved(sent);
    }

    /// What to pass to the core, in this order.
    pub fn drain_commands(&mut self) -> impl Iterator<Item = ClientCommand> + '_ {
        self.commands.drain(..)
    }

    /// Why the connection must be closed, once it must.
    pub const fn closing(&self) -> Option<&CloseReason> {
        self.ending.closing()
    }

    /// Ends the connection: nothing is read, carried out or taken from the inbox any more. Its watches go at
    /// once, or as long work. The session lives on unless it was closed.
    pub fn close(&mut self, reason: CloseReason) {
        if self.closing().is_some() {
            return;
        }

        self.ending.close(reason);
        self.inbox.close();
        self.fifo.clear();
        self.unwritten.clear();
        self.unwritten.count_carried(&self.fifo);
        self.flow.close();

        // First, because a read that is away may still set watches.
        self.long_reads.forget();
        if !self.shared.watches.lock().remove_some(self.conn) {
            self.queue_long_work(Weak::new());
        }
        if self.session.core_knows() {
            self.commands.push(ClientCommand::Disconnected);
        }
    }

    /// The client is alive, although no whole request came: bytes came from it, or it took output that had
    /// waited because its buffers were full. Output that the socket takes at once says nothing about the
    /// client.
    pub fn on_progress(&mut self, now: Now) {
        // Without a session only a whole packet counts, or a byte now and then would hold a place for ever.
        if self.session.is_established() && self.closing().is_none() {
            self.liveness.hear(now.mono);
            self.flow.bytes_came(now.mono);
            self.touch(now);
        }
    }

    fn last_heard(&self) -> Instant {
        self.flow.heard_ahead().unwrap_or(self.liveness.last_heard())
    }

    /// When [`Self::on_tick`] is wanted: a connection that is silent for a session timeout is dead, and one
    /// without a session gets less time.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.closing().is_some() {
            return None;
        }

        let silence_end = self.last_heard().plus_ms(self.silence_limit_ms());
        let deadline = if self.client_waits() { silence_end.min(self.keep_alive_at()) } else { silence_end };
        let needs_lease = self.fifo.next_needs_lease() || self.session.waits_for_lease();
        let others = [
            self.transfer_speed.deadline(),
            self.lease_deadline(),
            self.flow.next_deadline(needs_lease),
            self.departure_deadline(),
        ];
        Some(others.into_iter().flatten().fold(deadline, Instant::min))
    }

    /// True while the client waits for this server. Nothing may be read from it then, so its silence says
    /// nothing.
    fn client_waits(&self) -> bool {
        let waits = || !self.fifo.is_empty() || self.flow.renews_session(&self.fifo);
        self.session.is_established() && !self.output_full() && waits()
    }

    fn keep_alive_at(&self) -> Instant {
        self.liveness.keep_alive_at(self.session.timeout_span_ms())
    }

    /// Closes the connection if it has been silent for too long. Call [`Self::drive`] next.
    pub fn on_tick(&mut self, now: Now) {
        if self.client_waits() && now.mono >= self.keep_alive_at() {
            self.liveness.hear(now.mono);
            self.touch(now);
        }

        if let Some(is_slow) = self.transfer_speed.poll_is_slow(now.mono) {
            self.close_if_holding_memory(now, is_slow);
        }

        let limit_ms = self.silence_limit_ms();
        if self.closing().is_some() || now.mono < self.last_heard().plus_ms(limit_ms) {
            return;
        }
        let reason =
            if self.session.core_knows() { CloseReason::Idle } else { CloseReason::HandshakeTimeout };
        self.close(reason(limit_ms));
    }

    /// Closes the connection of a slow client if it holds memory that others need.
    fn close_if_holding_memory(&mut self, now: Now, is_slow: bool) {
        let old_node_bytes = self.unwritten.count(&self.shared, &self.fifo, now.mono);
        let held = old_node_bytes + if is_slow { self.output.excess() } else { 0 };
        let others_need_memory =
            || self.flow.credit.is_missed(now.mono) || self.unwritten.reserved.is_missed(now.mono);
        if self.shared.backlog.evicts(held, is_slow) || (is_slow && others_need_memory()) {
            self.output.consume(self.output.unsent().len(), false);
            self.close(CloseReason::HoldsMemory);
        }
    }

    /// The state of the connection, for four-letter words and the admin server.
    pub fn info(&self) -> ConnInfo {
        self.stats.info(
            self.conn,
            self.peer_ip,
            self.session.id(),
            self.session.timeout_ms(),
            self.fifo.len(),
            self.last_heard(),
        )
    }

    /// The identities that the client has proven. Each change makes a new list.
    pub const fn ids(&self) -> &Arc<[Id]> {
        self.identity.ids()
    }

    /// The session that the connection has, or that it asked to resume.
    pub fn claimed_session(&self) -> Option<SessionId> {
        self.session().or(self.session.claimed()).filter(|session| session.0 != 0)
    }

    /// Resets the counters that clients see (`crst`).
    pub fn reset_stats(&mut self) {
        self.stats.reset();
    }

    /// What happened since the last call, for the server's counters.
    pub fn take_tally(&mut self) -> ConnectionCounts {
        self.stats.take_tally()
    }

    /// Calls `each` for every top node below which something was read since the last call, with how many
    /// bytes.
    pub fn take_reads(&mut self, each: impl FnMut(&str, Latencies)) {
        self.stats.take_reads(each);
    }

    /// The requests that wait for the server. None while the client does not take its answers: then they wait
    /// for the client, and must not slow down other connections.
    pub fn outstanding(&self) -> OutstandingRequests {
        if self.output_full() {
            OutstandingRequests::default()
        } else {
            OutstandingRequests { requests: self.fifo.len(), bytes: self.fifo.bytes() }
        }
    }

    /// True while the connect request waits. If the client leaves meanwhile, the owner of the socket must
    /// notice that: the resumption would take the session from the client's next connection.
    pub const fn handshake_waits(&self) -> bool {
        self.session.waits_for_lease()
    }

    /// This connection's number.
    pub const fn id(&self) -> ConnId {
        self.conn
    }

    /// The session, once it is established.
    pub fn session(&self) -> Option<SessionId> {
        self.session.is_established().then_some(self.session.id())
    }

    /// True while [`Self::output`] holds so much that [`Self::drive`] goes no further: it has to be called
    /// again once some is sent.
    pub fn output_full(&self) -> bool {
        self.output.is_full() || self.unwritten.is_some()
    }

    fn silence_limit_ms(&self) -> u64 {
        if self.session.core_knows() {
            self.session.timeout_span_ms()
        } else {
            self.config.sessionless_timeout_ms
        }
    }
}
