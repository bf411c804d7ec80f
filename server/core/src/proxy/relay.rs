//! [`Relay`]: the state of one client connection of the proxy.

use std::sync::Arc;

use bytes::{Buf as _, Bytes, BytesMut};
use zk_jute::keeper::Xids;
use zk_jute::proxy::{HANDOFF_XID, SessionHandoff, WATCHES_MAX};
use zk_jute::request::{ConnectRequest, xid};
use zk_jute::{ErrorCode, Reader, SessionId};

use super::handshake::{HandshakeVerdict, ProxiedSession, put_frame};
use super::requests::OpenRequests;
use crate::backlog::{Backlog, BacklogCharge};
use crate::time::Instant;

/// The length and the header of a reply.
const REPLY_HEAD: usize = 20;
/// Bytes of a connect request or response.
const HANDSHAKE_MAX: usize = 1 << 10;
/// Bytes of open requests that a connection may always keep.
const ALLOWANCE: usize = 16 << 10;
/// Bytes of open requests that a connection may keep while the [`ProxyBudget`] has room.
const WINDOW: usize = 2 << 20;
const BUDGET: usize = 3 << 20;
/// Bytes of one read that the relay may have to keep, although the [`ProxyBudget`] has no room.
const SMALL_READ: usize = ALLOWANCE;
/// Bytes of one read while the [`ProxyBudget`] has room. A large value needs few system calls.
const LARGE_READ: usize = 128 << 10;
/// The time for a connect request, and the longest search for a first member.
const OPEN_MS: u64 = 10_000;
/// The longest wait for one member. A member lets a handshake wait 2 s for a leader.
const ATTEMPT_MS: u64 = 3_000;
/// The first wait for a member that is to resume a session. It doubles with each member that stays silent.
const FIRST_ATTEMPT_MS: u64 = 750;
const PAUSE_MAX_MS: u64 = 200;

/// The memory that all connections share for open requests, unsent answers and moving watches.
#[derive(Clone, Debug)]
pub struct ProxyBudget(Arc<Backlog>);

#[cfg(test)]
impl ProxyBudget {
    pub(super) fn bytes(&self) -> usize {
        self.0.bytes()
    }
}

impl Default for ProxyBudget {
    fn default() -> Self {
        let backlog = Backlog::default();
        backlog.set_limit(BUDGET);
        Self(Arc::new(backlog))
    }
}

/// Why the proxy closes the connection of its client. The texts are for the log.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RelayEnd {
    #[error("the first packet is no connect request")]
    NoHandshake,
    #[error("the client has closed its session")]
    SessionClosed,
    #[error("no byte has moved for {0} ms")]
    Idle(u64),
    #[error("no member has taken the session in time")]
    NoMember,
    #[error("the connection to the member has ended: {0}")]
    MemberLost(String),
    #[error("the session cannot move: {0}")]
    CannotMove(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Link {
    /// The next attempt begins at this time.
    Paused(Instant),
    Connecting,
    /// The member has yet to answer this many requests of the proxy. `told`: the client has got events from it.
    Restoring {
        open: usize,
        told: bool,
    },
    Relaying,
}

/// The time limits while no member has the session.
#[derive(Clone, Copy, Debug, Default)]
struct MemberSearch {
    until: Instant,
    attempt_ms: u64,
    attempt_max_ms: u64,
    attempt_until: Instant,
    failures: u32,
}

/// One client connection.
///
/// The owner of the sockets passes bytes in and out, and calls [`Self::on_tick`] at [`Self::next_deadline`]. After each call
/// it looks at [`Self::attempt`] and [`Self::end`].
#[derive(Debug)]
pub struct Relay {
    /// `None` until the connect request is complete.
    session: Option<ProxiedSession>,
    link: Link,
    search: MemberSearch,
    attempt: u64,
    failure: Option<String>,
    requests: OpenRequests,
    /// The start of a packet that the relay has to look at. Bound: a session handoff.
    received: BytesMut,
    /// Bytes of the member's present packet that are still to come.
    passing: usize,
    to_client: BytesMut,
    /// Packets of the proxy itself.
    to_member: BytesMut,
    last_moved: Instant,
    /// When the member was first asked something since its last bytes.
    asked: Option<Instant>,
    moves: u64,
    charge: BacklogCharge,
    end: Option<RelayEnd>,
}

impl Relay {
    /// A connection that was just accepted.
    pub fn new(budget: &ProxyBudget, now: Instant) -> Self {
        Self {
            session: None,
            link: Link::Paused(now),
            search: MemberSearch::default(),
            attempt: 0,
            failure: None,
            requests: OpenRequests::default(),
            received: BytesMut::new(),
            passing: 0,
            to_client: BytesMut::new(),
            to_member: BytesMut::new(),
            last_moved: now,
            asked: None,
            moves: 0,
            charge: BacklogCharge::on(&budget.0),
            end: None,
        }
    }

    /// The number of the connection to a member that the relay uses. When it changes, the owner closes the old connection,
    /// and for a new number it dials the next member.
    pub fn attempt(&self) -> Option<u64> {
        (self.end.is_none() && !matches!(self.link, Link::Paused(_))).then_some(self.attempt)
    }

    /// Why the last attempt has failed, once.
    pub const fn take_failure(&mut self) -> Option<String> {
        self.failure.take()
    }

    /// Once this is set, the owner sends the rest of [`Self::for_client`], and closes the connection.
    pub const fn end(&self) -> Option<&RelayEnd> {
        self.end.as_ref()
    }

    /// True if the member has sent nothing for long, although it was asked. A client that leaves now should get another
    /// member next.
    pub fn member_is_silent(&self, now: Instant) -> bool {
        self.asked.is_some_and(|asked| now.ms_since(asked) >= self.timeout_ms() / 8)
    }

    pub fn awaits_handshake(&self) -> bool {
        self.link == Link::Connecting
    }

    /// How often the session has moved.
    pub const fn moves(&self) -> u64 {
        self.moves
    }

    /// 0 until it is known.
    pub fn session(&self) -> SessionId {
        SessionId(self.session.as_ref().map_or(0, |session| session.request.session_id))
    }

    /// The most bytes that the next read from the client may bring.
    pub fn client_read_max(&self) -> usize {
        if self.charge.backlog().is_full() { SMALL_READ } else { LARGE_READ }
    }

    /// The same for the member. A large read pays only if its bytes need no copy.
    pub fn member_read_max(&self) -> usize {
        if self.passable() > SMALL_READ { self.client_read_max() } else { SMALL_READ }
    }

    /// How many of the member's next bytes the owner may send straight to the client. They are the rest of a packet, which the relay
    /// need not look at. The owner reports them with [`Self::passed`], and gives all other bytes to [`Self::member_sent`].
    pub fn passable(&self) -> usize {
        if self.to_client.is_empty() { self.passing } else { 0 }
    }

    /// The client has taken this many of the [passable](Self::passable) bytes.
    pub fn passed(&mut self, now: Instant, bytes: usize) {
        self.passing -= bytes;
        self.asked = None;
        self.moved(now);
    }

    pub fn reads_client(&self) -> bool {
        // Only more bytes bring an answer then.
        self.has_headroom() || self.requests.oldest_is_partial() && self.requests.unsent().is_empty()
    }

    fn has_headroom(&self) -> bool {
        let kept = self.requests.bytes();
        kept < ALLOWANCE || kept < WINDOW && !self.charge.backlog().is_full()
    }

    pub fn reads_member(&self) -> bool {
        self.to_client.is_empty()
    }

    pub fn for_client(&self) -> &[u8] {
        &self.to_client
    }

    pub fn for_member(&self) -> &[u8] {
        if self.link == Link::Relaying { self.requests.unsent() } else { &self.to_member }
    }

    /// The client has taken the first `sent` bytes of [`Self::for_client`].
    pub fn sent_to_client(&mut self, now: Instant, sent: usize) {
        self.to_client.advance(sent);
        release_if_empty(&mut self.to_client);
        self.moved(now);
    }

    /// The member has taken the first `sent` bytes of [`Self::for_member`].
    pub fn sent_to_member(&mut self, now: Instant, sent: usize) {
        self.asked.get_or_insert(now);
        if self.link == Link::Relaying {
            self.requests.consume(sent);
        } else {
            self.to_member.advance(sent);
        }
        self.moved(now);
    }

    pub fn client_sent(&mut self, now: Instant, bytes: &[u8]) {
        if self.session.is_some() {
            self.requests.push(bytes);
            return self.moved(now);
        }
        self.received.extend_from_slice(bytes);
        self.requests.xids = Xids::of_handshake(&self.received);
        match self
            .take_frame(HANDSHAKE_MAX, self.requests.xids.uncounted())
            .map(|frame| frame.map(|frame| ConnectRequest::decode(&mut Reader::new(frame))))
        {
            Ok(None) => {}
            Ok(Some(Ok(request))) => {
                let max_wait_ms = u64::try_from(request.timeout_ms).unwrap_or(0) / 3 * 2;
                self.session = Some(ProxiedSession { request, handoff: None });
                self.requests.push(&self.received);
                self.begin_search(now, max_wait_ms.clamp(1_000, OPEN_MS));
            }
            Ok(Some(Err(_))) | Err(()) => self.close(RelayEnd::NoHandshake),
        }
    }

    /// Bytes came on the connection [`Self::attempt`].
    pub fn member_sent(&mut self, now: Instant, bytes: &[u8]) {
        let attempt = self.attempt();
        self.asked = None;
        self.received.extend_from_slice(bytes);
        while attempt.is_some() && self.attempt() == attempt && !self.received.is_empty() {
            match self.take_packet(now) {
                Ok(true) => {}
                Ok(false) => break,
                Err(()) => self.member_lost(now, "it has sent a malformed packet"),
            }
        }
        release_if_empty(&mut self.received);
        self.moved(now);
    }

    /// The connection [`Self::attempt`] has ended, or could not be opened.
    pub fn member_lost(&mut self, now: Instant, why: &str) {
        match self.link {
            Link::Paused(_) => {}
            Link::Connecting | Link::Restoring { told: false, .. } => {
                self.failure = Some(why.to_owned());
                self.search.failures += 1;
                let pause_ms = ((1 << self.search.failures.min(8)) - 2).min(PAUSE_MAX_MS);
                self.link = Link::Paused(now.plus_ms(pause_ms));
                self.on_tick(now);
            }
            Link::Relaying if self.requests.closes_session => self.close(RelayEnd::SessionClosed),
            Link::Restoring { told: true, .. } | Link::Relaying => {
                self.close(RelayEnd::MemberLost(why.to_owned()))
            }
        }
    }

    pub fn next_deadline(&self) -> Instant {
        match self.link {
            _ if self.session.is_none() => self.last_moved.plus_ms(OPEN_MS),
            Link::Relaying => self.last_moved.plus_ms(self.timeout_ms()),
            Link::Paused(until) => until.min(self.search.until),
            Link::Connecting | Link::Restoring { told: false, .. } => {
                self.search.attempt_until.min(self.search.until)
            }
            Link::Restoring { told: true, .. } => self.search.until,
        }
    }

    pub fn on_tick(&mut self, now: Instant) {
        if now < self.next_deadline() {
            return;
        }
        match (&self.session, self.link) {
            (None, _) | (_, Link::Relaying) => self.close(RelayEnd::Idle(now.ms_since(self.last_moved))),
            _ if self.search.until <= now => self.close(RelayEnd::NoMember),
            (Some(session), Link::Paused(_)) => {
                (self.received, self.to_member, self.asked) = Default::default();
                session.put_request(&mut self.to_member);
                (self.link, self.attempt) = (Link::Connecting, self.attempt + 1);
                self.search.attempt_until = now.plus_ms(self.search.attempt_ms);
            }
            (_, Link::Connecting | Link::Restoring { .. }) => {
                self.search.attempt_ms = (self.search.attempt_ms * 2).min(self.search.attempt_max_ms);
                self.member_lost(now, "no answer in time");
            }
        }
    }

    /// Handles the start of `received`. False if more bytes have to come first.
    fn take_packet(&mut self, now: Instant) -> Result<bool, ()> {
        if self.passing > 0 {
            let len = self.passing.min(self.received.len());
            self.to_client.extend_from_slice(&self.received[..len]);
            self.received.advance(len);
            self.passing -= len;
            return Ok(true);
        }
        if self.link == Link::Connecting {
            return Ok(self
                .take_frame(HANDSHAKE_MAX, 0)?
                .map(|frame| self.on_response(now, frame))
                .is_some());
        }
        let xids = self.requests.xids;
        let head_len = REPLY_HEAD + xids.extra();
        let Some(mut head) = self.received.get(..head_len) else { return Ok(false) };
        let (len, xid, _, err) = (head.get_i32(), xids.get(&mut head), head.get_i64(), head.get_i32());
        let len = usize::try_from(len).ok().filter(|len| 4 + len >= head_len).ok_or(())?;
        let (is_handoff, is_event) = (xid == i64::from(HANDOFF_XID), xid == i64::from(xid::NOTIFICATION));
        match self.link {
            Link::Relaying if is_handoff => {
                let Some(frame) = self.take_frame(head_len + WATCHES_MAX, 0)? else { return Ok(false) };
                self.begin_move(now, SessionHandoff::decode(xids, &mut Reader::new(frame)).map_err(drop)?);
            }
            Link::Relaying => {
                if !is_event {
                    self.requests.answered(xid, err);
                }
                self.passing = 4 + len;
            }
            Link::Restoring { open, .. } if is_event => {
                (self.link, self.passing) = (Link::Restoring { open, told: true }, 4 + len);
            }
            _ if is_handoff => self.member_lost(now, "it stops too"),
            _ if err == ErrorCode::DataInconsistency as i32 => {
                self.member_lost(now, "it lacks the changes that the watches have missed");
            }
            _ if err != 0 => self.member_lost(
                now,
                &format!("it refuses the auth packets, the watches or the dialect (error {err})"),
            ),
            Link::Restoring { open, told } if 4 + len == head_len => {
                self.received.advance(head_len);
                self.await_answers(open - 1, told);
            }
            _ => return Err(()),
        }
        Ok(true)
    }

    /// The first packet of `received`, if it is complete. An error if it is longer than `most`. It has `uncounted` bytes
    /// more than its length says.
    fn take_frame(&mut self, most: usize, uncounted: usize) -> Result<Option<Bytes>, ()> {
        let Some(len) = self.received.first_chunk().map(|len| u32::from_be_bytes(*len) as usize + uncounted)
        else {
            return Ok(None);
        };
        if len > most {
            return Err(());
        }
        Ok((self.received.len() >= 4 + len).then(|| self.received.split_to(4 + len).freeze().slice(4..)))
    }

    fn on_response(&mut self, now: Instant, frame: Bytes) {
        let Some(session) = &mut self.session else { return };
        match session.judge(frame) {
            HandshakeVerdict::Opened { response, movable } => {
                put_frame(&mut self.to_client, |w| response.encode(w));
                self.link = Link::Relaying;
                if response.timeout_ms <= 0 {
                    self.close(RelayEnd::MemberLost("the session has expired".to_owned()));
                } else if !movable {
                    self.requests.fix("its member does not support that");
                }
            }
            HandshakeVerdict::Resumed => {
                let open = session.put_restoration(self.requests.logins(), &mut self.to_member);
                self.await_answers(open, false);
            }
            HandshakeVerdict::TryAnother(why) => self.member_lost(now, why),
            HandshakeVerdict::GiveUp(why) => self.close(RelayEnd::CannotMove(why)),
        }
    }

    /// The client's requests wait until the member has answered all of the proxy, so that a failure leaves none with an
    /// unknown outcome.
    fn await_answers(&mut self, open: usize, told: bool) {
        self.link = if open > 0 { Link::Restoring { open, told } } else { Link::Relaying };
        if let Some(session) = self.session.as_mut().filter(|_| open == 0) {
            (session.handoff, self.to_member, self.moves) = (None, BytesMut::new(), self.moves + 1);
        }
    }

    fn begin_move(&mut self, now: Instant, handoff: SessionHandoff) {
        if let Err(why) = self.requests.rewind() {
            return self.close(RelayEnd::CannotMove(why));
        }
        let lease_ms = u64::try_from(handoff.lease_ms).unwrap_or(0);
        if let Some(session) = &mut self.session {
            session.handoff = Some(handoff);
        }
        self.begin_search(now, lease_ms);
    }

    fn begin_search(&mut self, now: Instant, limit_ms: u64) {
        let attempt_max_ms = (limit_ms / 2).clamp(1, ATTEMPT_MS);
        // A session may be close to its expiry. But each attempt to open a new one may leave a session behind.
        let attempt_ms =
            if self.session().0 == 0 { attempt_max_ms } else { attempt_max_ms.min(FIRST_ATTEMPT_MS) };
        self.search = MemberSearch {
            until: now.plus_ms(limit_ms),
            attempt_ms,
            attempt_max_ms,
            ..MemberSearch::default()
        };
        self.link = Link::Paused(now);
        self.on_tick(now);
    }

    /// Bytes have moved: counts the memory again.
    fn moved(&mut self, now: Instant) {
        self.last_moved = now;
        let handoff = self.session.as_ref().and_then(|session| session.handoff.as_ref());
        let watches =
            handoff.map_or(0, |last| last.watches.len()) + self.received.len() + self.to_member.len();
        self.charge.set(self.requests.bytes() + self.to_client.len() + watches);
        if !self.has_headroom() && self.requests.oldest_is_partial() {
            self.requests.give_up_oldest();
        }
        if self.charge.backlog().evicts(watches, false) {
            self.close(RelayEnd::CannotMove("the proxy has no memory for its watches"));
        }
    }

    fn timeout_ms(&self) -> u64 {
        self.session.as_ref().and_then(|session| u64::try_from(session.request.timeout_ms).ok()).unwrap_or(0)
    }

    fn close(&mut self, end: RelayEnd) {
        self.end.get_or_insert(end);
    }
}

/// Most connections are idle, and an allocation costs little beside a system call.
fn release_if_empty(buffer: &mut BytesMut) {
    if buffer.is_empty() {
        *buffer = BytesMut::new();
    }
}
