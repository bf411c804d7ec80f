//! [`FlowControl`] owns each reason for which the requests of one connection wait.
//!
//! Each reason is a [`Delay`]. Its [rule](Delay::rule) says whether the socket is still read, whether pings
//! are answered, and whether the session is renewed.

mod credit;
mod delay;
mod limiter;
mod look_ahead;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use zk_jute::OpCode;

use self::credit::Credit;
pub(super) use self::delay::{Delay, SocketReading};
use self::limiter::ApplicationLimiter;
use self::look_ahead::LookAhead;
use super::ClientConfig;
use super::fifo::{Fifo, WriteGate};
use super::limits::{Application, Arrival, LimitShare};
use super::stats::ConnStats;
use crate::config::Timing;
use crate::pool::Pool;
use crate::time::Instant;

/// Requests that a connection takes at once while the server is overloaded.
const ROUND: usize = 32;
/// A read that waits for memory tries again after this time.
const RETRY_MS: u64 = 20;
/// The pause after each write that a full disk has refused. The log has each refusal, so a client that
/// retries at once would fill the rest of the disk in seconds.
const BACK_OFF_MS: u64 = 10;

/// A wait for the lease, or of a parked connection for the next leader.
#[derive(Clone, Copy, Debug)]
struct LeaseWait {
    since: Instant,
    /// When the connection noticed the end of its lease. After a pause of the process that is later than the
    /// end itself.
    ended: Option<Instant>,
    /// The core wakes no connection for a renewal. The intervals grow, so that thousands of waits cost
    /// little.
    poll_at: Instant,
}

#[derive(Debug)]
pub(super) struct FlowControl {
    lease: Option<LeaseWait>,
    pub(super) credit: Credit,
    /// When a read that waits for memory tries again.
    retry_at: Option<Instant>,
    overloaded: bool,
    /// Requests taken since all were answered.
    taken_in_round: usize,
    share: LimitShare,
    limiter: Option<Box<ApplicationLimiter>>,
    /// The version of the table from which `limiter` is.
    applications_version: u64,
    backs_off_until: Option<Instant>,
    catches_up_for_login: bool,
    ahead: Option<LookAhead>,
}

impl FlowControl {
    pub(super) fn new(config: &ClientConfig, requests: &Arc<Pool>) -> Self {
        Self {
            lease: None,
            credit: Credit::new(config.request_allowance, requests),
            retry_at: None,
            overloaded: false,
            taken_in_round: 0,
            share: LimitShare::of(config.limits.clone()),
            limiter: None,
            applications_version: 0,
            backs_off_until: None,
            catches_up_for_login: false,
            ahead: None,
        }
    }

    /// The reasons for which a request waits now.
    #[inline]
    pub(super) fn delays(&self, fifo: &Fifo) -> impl Iterator<Item = Delay> {
        Delay::ALL.into_iter().filter(move |delay| match delay {
            Delay::Lease => self.lease.is_some() && !fifo.is_empty(),
            Delay::RequestMemory => self.credit.waits(),
            Delay::AnswerMemory => self.retry_at.is_some(),
            Delay::Overload => self.overloaded && self.taken_in_round >= ROUND && !fifo.is_empty(),
            Delay::Place => self.share.waits(),
            Delay::RateLimit => self.limiter.as_ref().is_some_and(|limiter| limiter.waits_until.is_some()),
            Delay::BackOff => self.backs_off_until.is_some(),
            Delay::Login => self.catches_up_for_login,
        })
    }

    #[inline]
    pub(super) fn reading(&self, fifo: &Fifo) -> SocketReading {
        self.delays(fifo).fold(SocketReading::Requests, |reading, delay| reading.max(delay.rule().reading))
    }

    pub(super) fn answers_pings(&self, fifo: &Fifo) -> bool {
        self.delays(fifo).all(|delay| delay.rule().answers_pings)
    }

    pub(super) fn renews_session(&self, fifo: &Fifo) -> bool {
        self.delays(fifo).any(|delay| delay.rule().renews_session)
    }

    /// When a wait ends, or has to be checked. `needs_lease`: the next step waits for the lease.
    pub(super) fn next_deadline(&self, needs_lease: bool) -> Option<Instant> {
        let rate_limit_end = self.limiter.as_ref().and_then(|limiter| limiter.waits_until);
        let lease_poll = if needs_lease { self.lease.map(|wait| wait.poll_at) } else { None };
        [rate_limit_end, lease_poll, self.retry_at, self.backs_off_until].into_iter().flatten().min()
    }

    pub(super) fn begin_round(&mut self, now: Instant) {
        self.backs_off_until.take_if(|until| *until <= now);
        self.retry_at = None;
    }

    /// Gives back what answered requests have used. True if a write has waited for its place for more than
    /// `timeout_ms`, and the settings end the connection for that.
    pub(super) fn end_round(
        &mut self,
        fifo: &Fifo,
        stats: &mut ConnStats,
        now: Instant,
        timeout_ms: u64,
    ) -> bool {
        self.give_back(fifo);
        self.credit.give_back(fifo.bytes());
        stats.had_to_wait(self.share.take_waits());

        let waits_since = if self.share.waits() { fifo.first_held() } else { None };
        let Some(since) = waits_since else {
            self.share.stop_waiting();
            return false;
        };
        self.share.request_rules().is_some_and(|rules| rules.drop_late) && now.ms_since(since) > timeout_ms
    }

    pub(super) fn close(&mut self) {
        self.credit.close();
        self.share.keep(0, 0);
        self.share.stop_waiting();
        self.limiter = None;
    }

    /// True if no read, ping or handshake may be answered.
    pub(super) const fn lacks_lease(&self) -> bool {
        self.lease.is_some()
    }

    pub(super) const fn lease_renewed(&mut self) {
        self.lease = None;
    }

    /// Begins or continues the wait for a lease, which `has_ended` or cannot be used while the connection is
    /// parked.
    pub(super) fn wait_for_lease(&mut self, now: Instant, has_ended: bool, timing: Timing) {
        let since = self.lease.map_or(now, |wait| wait.since);
        let ended = has_ended.then(|| self.lease.and_then(|wait| wait.ended).unwrap_or(now));
        let pause_ms = (1 + now.ms_since(since) / 8).min(timing.heartbeat_ms / 2).max(1);
        self.lease = Some(LeaseWait { since, ended, poll_at: now.plus_ms(pause_ms) });
    }

    /// Once the lease has ended: when the wait for its renewal does.
    pub(super) fn renewal_end(&self, timing: Timing) -> Option<Instant> {
        Some(self.lease?.ended?.plus_ms(timing.renewal_ms()))
    }

    /// A whole packet has left the input, and is not in `fifo` yet.
    pub(super) fn received(&mut self, fifo: &Fifo) {
        self.credit.received();
        self.taken_in_round = if fifo.is_empty() { 1 } else { self.taken_in_round + 1 };
    }

    pub(super) const fn waits_for_answer_memory(&self) -> bool {
        self.retry_at.is_some()
    }

    pub(super) const fn wait_for_answer_memory(&mut self, now: Instant) {
        self.retry_at = Some(now.plus_ms(RETRY_MS));
    }

    pub(super) const fn set_overloaded(&mut self, overloaded: bool) {
        self.overloaded = overloaded;
    }

    /// The bytes of a packet of `len` that count as those of a large request.
    pub(super) fn large_bytes(&self, len: usize) -> usize {
        self.share.large_bytes(len)
    }

    /// False if `largeRequestMaxBytes` has no room for a packet of `len`.
    pub(super) fn take_large(&mut self, len: usize) -> bool {
        self.share.take_large(len)
    }

    pub(super) fn take_place(&mut self) -> bool {
        self.share.take_place()
    }

    pub(super) const fn waits_for_place(&self) -> bool {
        self.share.waits()
    }

    pub(super) fn give_back(&mut self, fifo: &Fifo) {
        self.share.keep(fifo.sent(), fifo.large());
    }

    /// Whether a held write may go to the core, which has waited for `waited_ms`.
    pub(super) fn gate(&mut self, op: i32, waited_ms: u64, stats: &mut ConnStats) -> WriteGate {
        if !self.share.take_place() {
            return WriteGate::Wait;
        }
        let Some(rules) = self.share.request_rules() else { return WriteGate::Send };

        let is_sync_of_login = op == OpCode::Sync as i32 && self.catches_up_for_login;
        let is_exempt = op == OpCode::CloseSession as i32 || is_sync_of_login;
        let refused = !is_exempt && rules.op_wait_ms.is_some_and(|limit| waited_ms > limit);
        stats.queued(waited_ms, refused);
        if refused { WriteGate::Refuse } else { WriteGate::Send }
    }

    pub(super) const fn applications_version(&self) -> u64 {
        self.applications_version
    }

    pub(super) const fn has_limiter(&self) -> bool {
        self.limiter.is_some()
    }

    /// Makes the connection one of `application`, from the table of `version`. `login` is set if the client has
    /// just logged in, and `output` is its total of bytes. False if the application has all its sessions.
    pub(super) fn join_application(
        &mut self,
        (application, version): (Option<Arc<Application>>, u64),
        login: Option<Arrival>,
        output: u64,
    ) -> bool {
        self.applications_version = version;
        let before = self.limiter.take().map(|limiter| limiter.application.clone());
        let Some(application) = application else { return true };

        // A further login to the same application is no new session, so the limit of sessions does not apply.
        let stays = before.is_some_and(|before| before.path == application.path);
        let arrival = if stays { Arrival::Present } else { login.unwrap_or(Arrival::Present) };
        self.limiter = ApplicationLimiter::take(application, arrival, output).map(Box::new);

        // Otherwise a login again and again would be free.
        if login.is_some() {
            self.count(1);
        }
        self.has_limiter()
    }

    /// Counts a request of `bytes` for the application.
    pub(super) fn count(&mut self, bytes: usize) {
        if let Some(limiter) = &mut self.limiter {
            limiter.count(bytes);
        }
    }

    /// See [`ApplicationLimiter::pay`].
    pub(super) fn pay(&mut self, output: u64, now: Instant, longest_ms: u64) {
        if let Some(limiter) = &mut self.limiter {
            limiter.pay(output, now, longest_ms);
        }
    }

    /// The requests that the connection may take before it pays.
    pub(super) fn at_once(&self) -> usize {
        self.limiter.as_ref().map_or(usize::MAX, |limiter| limiter.at_once)
    }

    pub(super) const fn wait_for_login(&mut self) {
        self.catches_up_for_login = true;
    }

    /// False if the connection has not waited.
    pub(super) fn end_wait_for_login(&mut self) -> bool {
        std::mem::take(&mut self.catches_up_for_login)
    }

    pub(super) fn back_off(&mut self, now: Instant, longest_ms: u64) {
        let until = self.backs_off_until.unwrap_or(now).plus_ms(BACK_OFF_MS);
        self.backs_off_until = Some(until.min(now.plus_ms(longest_ms)));
    }

    /// Takes up to `most` pings of `ping_len` bytes out of `input`. `taken` bytes have left it since the last
    /// call. With `most` 0, the look-ahead ends.
    pub(super) fn look_ahead(
        &mut self,
        now: Instant,
        (input, taken): (&mut BytesMut, usize),
        ping_len: usize,
        most: usize,
    ) -> Vec<Bytes> {
        let sessions = || self.limiter.as_ref().map(|limiter| limiter.application.sessions());
        if most == 0 || input.len() >= LookAhead::input_max(sessions()) {
            self.ahead = None;
            return Vec::new();
        }

        let ahead = self.ahead.get_or_insert(LookAhead { searched: 0, heard: now });
        ahead.searched = ahead.searched.saturating_sub(taken);
        ahead.take_pings(input, ping_len, most)
    }

    /// Set while the connection looks ahead: when it last got bytes.
    pub(super) fn heard_ahead(&self) -> Option<Instant> {
        self.ahead.map(|ahead| ahead.heard)
    }

    pub(super) fn bytes_came(&mut self, now: Instant) {
        if let Some(ahead) = &mut self.ahead {
            ahead.heard = now;
        }
    }
}
