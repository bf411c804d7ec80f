//! When the client was last heard, and when its session has to be renewed.

use crate::time::Instant;

/// An active session is reported to the core this many times a timeout, so it looks older than it is by an
/// eighth of the timeout at most. A fixed interval would be too long for a short timeout. For example, an
/// interval of 100 ms and two hops of PINGs behind an observer master can use up 300 ms.
const TOUCHES_PER_TIMEOUT: u64 = 8;
/// While a client waits for the server, its session is renewed this many times a timeout.
const KEEP_ALIVES_PER_TIMEOUT: u64 = 4;

#[derive(Debug)]
pub(super) struct Liveness {
    heard: Instant,
    touched: Instant,
}

impl Liveness {
    pub(super) const fn since(now: Instant) -> Self {
        Self { heard: now, touched: now }
    }

    pub(super) const fn hear(&mut self, now: Instant) {
        self.heard = now;
    }

    pub(super) const fn last_heard(&self) -> Instant {
        self.heard
    }

    /// True if the session has to be renewed now.
    pub(super) fn touch(&mut self, now: Instant, timeout_ms: u64) -> bool {
        let is_due = now.ms_since(self.touched) >= timeout_ms / TOUCHES_PER_TIMEOUT;
        if is_due {
            self.touched = now;
        }
        is_due
    }

    /// When the session of a waiting client has to be renewed next.
    pub(super) fn keep_alive_at(&self, timeout_ms: u64) -> Instant {
        self.touched.plus_ms(timeout_ms / KEEP_ALIVES_PER_TIMEOUT)
    }
}
