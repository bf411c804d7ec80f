//! The bytes that a client has sent and that no member has answered.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes, BytesMut};
use zk_jute::OpCode;
use zk_jute::keeper::Xids;
use zk_jute::request::xid;

/// The length, the xid and the operation code.
const HEAD: usize = 12;
/// Bytes of the `auth` packets of one connection.
const LOGINS_MAX: usize = 32 << 10;
/// An empty buffer that held more gives its memory back.
const KEPT_CAPACITY: usize = 16 << 10;
/// The least size of a larger buffer. Only the used part takes memory, and the allocator returns it at once. Of each size
/// in between, the allocator would keep up to 4 MiB.
const LARGE: usize = 1 << 20;

/// One request without an answer. `start` and `end` are offsets in the client's stream.
#[derive(Clone, Copy, Debug)]
struct OpenRequest {
    xid: i64,
    op: i32,
    start: u64,
    end: u64,
    /// A ping that the member has answered before older requests.
    passed: bool,
}

/// Bound: the caller looks at [`Self::bytes`]. Requests of any size pass, because they need not be complete here.
#[derive(Debug, Default)]
pub(super) struct OpenRequests {
    pub xids: Xids,
    /// The stream from the offset `base` on.
    stream: BytesMut,
    base: u64,
    /// The member has the stream up to this offset.
    sent: u64,
    /// The offset of the first request that is not in `open`.
    scanned: u64,
    open: VecDeque<OpenRequest>,
    /// The `auth` packets that a member has accepted.
    logins: Vec<Bytes>,
    /// Why the session cannot move. Nothing is kept for a repetition then.
    fixed: Option<&'static str>,
    /// The client has sent `closeSession`.
    pub closes_session: bool,
    /// The most bytes that `stream` has had since it was allocated.
    peak: usize,
}

impl OpenRequests {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.make_room(bytes.len());
        self.stream.extend_from_slice(bytes);
        self.peak = self.peak.max(self.stream.len());
        while let Some(mut head) =
            self.stream.get(self.index(self.scanned)..).and_then(|rest| rest.get(..HEAD + self.xids.extra()))
        {
            let (len, xid, op) = (head.get_i32(), self.xids.get(&mut head), head.get_i32());
            self.closes_session |= op == OpCode::CloseSession as i32;
            if op == OpCode::Sasl as i32 {
                self.fix("SASL authentication cannot be repeated");
            }
            let start = self.scanned;
            // The member refuses a packet without a head, and closes the connection.
            let len = usize::try_from(len).ok().filter(|len| 4 + len >= HEAD + self.xids.extra());
            self.scanned = len.map_or(u64::MAX, |len| start + 4 + len as u64);
            if self.fixed.is_none() {
                self.open.push_back(OpenRequest { xid, op, start, end: self.scanned, passed: false });
            }
        }
    }

    /// From now on, the session cannot move.
    pub(super) fn fix(&mut self, why: &'static str) {
        self.fixed.get_or_insert(why);
        (self.open, self.logins) = Default::default();
        self.forget_until(self.sent);
    }

    /// What the member may get next. A request goes out only when its head is known.
    pub(super) fn unsent(&self) -> &[u8] {
        &self.stream[self.index(self.sent)..self.index(self.scanned).min(self.stream.len())]
    }

    pub(super) fn consume(&mut self, sent: usize) {
        self.sent += sent as u64;
        if self.fixed.is_some() {
            self.forget_until(self.sent);
        }
    }

    /// The member has answered the oldest request, or a ping behind requests that wait for a limit.
    pub(super) fn answered(&mut self, answer: i64, err: i32) {
        let is_due =
            |open: &&mut OpenRequest| open.op == OpCode::Ping as i32 && !open.passed && open.end <= self.sent;
        match (answer == i64::from(xid::PING)).then(|| self.open.iter_mut().find(is_due)).flatten() {
            Some(ping) => ping.passed = true,
            None => self.oldest_answered(answer, err),
        }
        while let Some(ping) = self.open.pop_front_if(|open| open.passed) {
            self.forget_until(ping.end);
        }
    }

    fn oldest_answered(&mut self, answer: i64, err: i32) {
        let Some(OpenRequest { xid, op, start, end, .. }) = self.open.pop_front() else {
            return self.fix("a member has answered a request twice");
        };
        if end > self.sent || answer != xid || op == OpCode::Ping as i32 {
            return self.fix("a member has answered out of turn");
        }
        if op == OpCode::Auth as i32 && err == 0 {
            let known: usize = self.logins.iter().map(Bytes::len).sum();
            match self.stream.get(..self.index(end)).filter(|_| start == self.base) {
                Some(login) if self.logins.iter().any(|known| known == login) => {}
                Some(login) if known + login.len() <= LOGINS_MAX => {
                    self.logins.push(Bytes::copy_from_slice(login))
                }
                _ => return self.fix("the auth packets are too large to keep"),
            }
        }
        self.forget_until(end);
    }

    /// True if the client has not sent all of the oldest request.
    pub(super) fn oldest_is_partial(&self) -> bool {
        self.open.front().is_some_and(|oldest| self.index(oldest.end) > self.stream.len())
    }

    /// Frees what the member has of a partial oldest request. It cannot be repeated afterwards.
    pub(super) fn give_up_oldest(&mut self) {
        self.forget_until(self.sent);
    }

    /// The next member gets all open requests.
    ///
    /// # Errors
    /// Why that is not possible.
    pub(super) fn rewind(&mut self) -> Result<(), &'static str> {
        self.fixed.map_or(Ok(()), Err)?;
        if self.open.front().is_some_and(|oldest| oldest.start < self.base) {
            return Err("an open request was too large to keep");
        }
        self.sent = self.base;
        self.open.iter_mut().for_each(|open| open.passed = false);
        Ok(())
    }

    pub(super) fn logins(&self) -> &[Bytes] {
        &self.logins
    }

    /// The memory for open requests.
    pub(super) fn bytes(&self) -> usize {
        self.stream.len() + self.open.len() * size_of::<OpenRequest>()
    }

    fn make_room(&mut self, more: usize) {
        // The bytes move to the front as soon as that is cheap, so that the rest of the buffer stays untouched.
        let _ = self.stream.try_reclaim(self.stream.capacity() - self.stream.len() + 1);
        if self.stream.len() + more > self.stream.capacity() {
            self.reallocate(self.stream.len() + more);
        }
    }

    fn reallocate(&mut self, needed: usize) {
        let size = if needed <= KEPT_CAPACITY { needed.next_power_of_two() } else { LARGE.max(2 * needed) };
        let old = std::mem::replace(&mut self.stream, BytesMut::with_capacity(size));
        self.stream.extend_from_slice(&old);
    }

    fn index(&self, offset: u64) -> usize {
        usize::try_from(offset.saturating_sub(self.base)).unwrap_or(usize::MAX)
    }

    fn forget_until(&mut self, offset: u64) {
        self.stream.advance(self.index(offset));
        self.base = self.base.max(offset);
        if self.peak > KEPT_CAPACITY && self.stream.len() < self.peak / 4 {
            self.peak = self.stream.len();
            self.reallocate(self.peak);
            self.open.shrink_to(128);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_can_move_after_a_ping_has_passed_its_requests() {
        let packet = |xid: i32, op: OpCode| [8, xid, op as i32].map(i32::to_be_bytes).concat();
        let sent = [packet(1, OpCode::WhoAmI), packet(xid::PING, OpCode::Ping), packet(2, OpCode::WhoAmI)];
        let mut requests = OpenRequests::default();
        requests.push(&sent.concat());
        requests.consume(3 * HEAD);
        requests.answered(xid::PING.into(), 0);
        requests.answered(1, 0);
        assert_eq!((requests.rewind(), requests.unsent()), (Ok(()), &sent[2][..]));
    }
}
