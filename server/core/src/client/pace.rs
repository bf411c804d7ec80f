//! Whether a client is slow to send a request or to take an answer. A slow client loses its connection if it
//! holds memory that others need, whatever that memory is for.

use crate::time::Instant;

const POLL_INTERVAL_MS: u64 = 50;
/// A client is slow if it moves fewer than `BYTES` in so many polls: 1 Mbit/s. A server without CPU polls
/// less often, and so does not blame the client.
const POLLS: u32 = 20;
const BYTES: usize = 128 << 10;

#[derive(Debug, Default)]
pub(super) struct TransferSpeed {
    poll_at: Option<Instant>,
    polls: u32,
    bytes: usize,
}

impl TransferSpeed {
    /// Call it at the end of a time slice.
    pub(super) fn set_waiting(&mut self, waits_for_client: bool, now: Instant) {
        if waits_for_client {
            self.poll_at.get_or_insert(now.plus_ms(POLL_INTERVAL_MS));
        } else {
            *self = Self::default();
        }
    }

    pub(super) const fn moved(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes >= BYTES {
            (self.polls, self.bytes) = (0, 0);
        }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.poll_at
    }

    /// If a poll is due: whether the client is slow.
    pub(super) fn poll_is_slow(&mut self, now: Instant) -> Option<bool> {
        self.poll_at.take_if(|at| *at <= now)?;
        self.polls = self.polls.saturating_add(1);
        Some(self.polls >= POLLS)
    }
}
