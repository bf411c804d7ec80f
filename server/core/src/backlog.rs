//! Counts the memory of the answers and events that wait for all clients of a member.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::pool::Pool;

/// Charges are multiples of this, so that a connection with little to send writes no shared counter.
const STEP: usize = 16 << 10;

/// The sum of all `BacklogCharge`s, and its limit.
#[derive(Debug)]
pub struct Backlog {
    bytes: AtomicUsize,
    /// Charges that are not 0.
    holders: AtomicUsize,
    limit: AtomicUsize,
    /// For answers that do not share their bytes with the tree.
    pub(crate) answers: Arc<Pool>,
}

impl Default for Backlog {
    /// Without a limit.
    fn default() -> Self {
        Self {
            bytes: AtomicUsize::new(0),
            holders: AtomicUsize::new(0),
            limit: AtomicUsize::new(usize::MAX),
            answers: Arc::default(),
        }
    }
}

impl Backlog {
    pub(crate) fn set_limit(&self, limit: usize) {
        // Every connection reads this line of the cache, and most calls change nothing.
        if self.limit.load(Relaxed) / STEP != limit / STEP {
            self.limit.store(limit, Relaxed);
            self.answers.set_limit(limit / 2);
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// True if connections may use memory for the sake of speed. That alone does not make the backlog [tight](Self::is_tight).
    pub(crate) fn is_ample(&self) -> bool {
        self.bytes() <= self.limit.load(Relaxed) / 4
    }

    /// True if connections must keep their buffers small.
    pub(crate) fn is_tight(&self) -> bool {
        self.bytes() > self.limit.load(Relaxed) / 2
    }

    /// True if large answers must wait.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes() > self.limit.load(Relaxed)
    }

    /// True if a client must be disconnected whose answer holds `bytes`.
    /// Slow clients go before the backlog is full, so that the others keep room.
    pub(crate) fn evicts(&self, bytes: usize, is_slow: bool) -> bool {
        bytes >= 2 * STEP && (self.is_far_beyond() || is_slow && self.is_tight())
    }

    /// True if a client that is `bytes` behind must be disconnected. Those that are furthest behind go first.
    pub(crate) fn excludes(&self, bytes: usize) -> bool {
        let is_above_average = || bytes >= self.bytes() / self.holders.load(Relaxed).max(1);
        bytes >= 2 * STEP && (self.is_far_beyond() || self.is_full() && is_above_average())
    }

    fn is_far_beyond(&self) -> bool {
        self.bytes() / 2 > self.limit.load(Relaxed)
    }
}

/// A part of the backlog. It ends when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct BacklogCharge {
    backlog: Arc<Backlog>,
    bytes: usize,
}

impl BacklogCharge {
    pub(crate) fn on(backlog: &Arc<Backlog>) -> Self {
        Self { backlog: Arc::clone(backlog), bytes: 0 }
    }

    pub(crate) fn backlog(&self) -> &Backlog {
        &self.backlog
    }

    /// Counts the whole steps of `bytes`.
    pub(crate) fn set(&mut self, bytes: usize) {
        self.set_exactly(bytes / STEP * STEP);
    }

    pub(crate) fn set_exactly(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes == before {
            return;
        }
        // The counters wrap, so a difference below 0 subtracts.
        self.backlog.bytes.fetch_add(bytes.wrapping_sub(before), Relaxed);
        self.backlog.holders.fetch_add(usize::from(bytes > 0).wrapping_sub(usize::from(before > 0)), Relaxed);
    }
}

impl Drop for BacklogCharge {
    fn drop(&mut self) {
        self.set_exactly(0);
    }
}
