//! A client of the floor. Its replies have the real length, and wait for the writes before them.

use super::quorum::Quorum;
use crate::link::Link;
use crate::wire::{self, op};
use std::collections::VecDeque;

pub(super) const UNIMPLEMENTED: i32 = -6;
const LOGGED: [i32; 5] = [op::CREATE, op::SET_DATA, op::DELETE, op::MULTI, op::CLOSE_SESSION];

pub(super) struct Client {
    pub(super) link: Link,
    has_session: bool,
    /// The client has closed its end, so a short read is not the last one.
    pub(super) leaves: bool,
    /// Replies that wait.
    held: Vec<u8>,
    /// For each open write, its number among those of this member, and the bytes in `held` up to the next one.
    writes: VecDeque<(u64, usize)>,
}

pub(super) struct Answers {
    pub(super) data: Vec<u8>,
    /// The writes and syncs of this member's clients so far.
    pub(super) writes: u64,
}

impl Client {
    pub(super) fn new(link: Link) -> Self {
        Self { link, has_session: false, leaves: false, held: Vec::new(), writes: VecDeque::new() }
    }

    pub(super) fn waits(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Makes a reply for each whole request. A broken request closes the connection.
    pub(super) fn answer_all(&mut self, answers: &mut Answers, quorum: &mut Quorum) {
        let Self { link, has_session, held, writes, .. } = self;
        let mut at = 0;
        while let Some(length) = wire::whole_frame(&link.input[at..]) {
            let request = &link.input[at + 4..][..length];
            at += 4 + length;
            let opens_session = !std::mem::replace(has_session, true);
            let op = wire::int_at(request, 4).unwrap_or(op::NONE);
            let is_logged = opens_session || LOGGED.contains(&op);
            if is_logged {
                quorum.submit(request);
            } else if op == op::SYNC {
                quorum.sync();
            }
            if is_logged || op == op::SYNC {
                answers.writes += 1;
                writes.push_back((answers.writes, 0));
            }

            let before = held.len();
            let out = if writes.is_empty() { &mut link.out } else { &mut *held };
            if opens_session {
                wire::connected(out, 30_000, 1);
            } else if answers.answer(request, out).is_none() {
                link.open = false;
            }
            if let Some((_, bytes)) = writes.back_mut() {
                *bytes += held.len() - before;
            }
        }
        link.input.drain(..at);
        link.open &= link.input.len() <= wire::FRAME_MAX;
    }

    /// Sends the replies that waited for the first `done` writes of this member.
    pub(super) fn send(&mut self, done: u64) {
        let due = std::iter::from_fn(|| self.writes.pop_front_if(|(number, _)| *number <= done));
        let bytes: usize = due.map(|(_, bytes)| bytes).sum();
        self.link.out.extend(self.held.drain(..bytes));
        self.link.flush();
    }
}

impl Answers {
    fn answer(&self, request: &[u8], out: &mut Vec<u8>) -> Option<()> {
        let (xid, op) = (wire::int_at(request, 0)?, wire::int_at(request, 4)?);
        let (error, buffer, has_stat) = match op {
            op::GET_DATA => (0, Some(&self.data[..]), true),
            op::SET_DATA | op::EXISTS => (0, None, true),
            op::CREATE | op::SYNC => (0, Some(wire::buffer_at(request, 8)?), false),
            // The reply has no results.
            op::MULTI => (0, Some(&[][..]), false),
            op::DELETE | op::PING | op::CLOSE_SESSION => (0, None, false),
            _ => (UNIMPLEMENTED, None, false),
        };
        wire::frame(out, |b| {
            wire::put_i32(b, xid);
            wire::put_i64(b, self.writes as i64);
            wire::put_i32(b, error);
            if let Some(buffer) = buffer {
                wire::put_buffer(b, buffer);
            }
            if has_stat {
                b.extend_from_slice(&[0; wire::STAT_LEN]);
            }
        });
        Some(())
    }
}
