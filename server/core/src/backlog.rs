//! Counts the memory of the answers and events that wait for all clients of a member.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use crate::time::Instant;

/// Charges are multiples of this, so that a connection with little to send writes no shared counter.
const STEP: usize = 16 << 10;

/// A client that takes nothing for this long has stalled.
const STALL_MS: u64 = 1000;

/// The sum of all `Charge`s, and its limit.
#[derive(Debug)]
pub struct Backlog {
    bytes: AtomicUsize,
    /// Charges that are not 0.
    holders: AtomicUsize,
    limit: AtomicUsize,
    /// The sum of all `Reservation`s. Bound: a quarter of the limit, and one more.
    reserved: AtomicUsize,
    /// Until this `Instant`, an answer counts as waiting for a reservation.
    wanted_until: AtomicU64,
}

impl Default for Backlog {
    /// Without a limit.
    fn default() -> Self {
        Self {
            bytes: AtomicUsize::new(0),
            holders: AtomicUsize::new(0),
            limit: AtomicUsize::new(usize::MAX),
            reserved: AtomicUsize::new(0),
            wanted_until: AtomicU64::new(0),
        }
    }
}

impl Backlog {
    pub(crate) fn set_limit(&self, limit: usize) {
        // Every connection reads this line of the cache, and most calls change nothing.
        if self.limit.load(Relaxed) / STEP != limit / STEP {
            self.limit.store(limit, Relaxed);
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// True if connections must keep their buffers small.
    pub(crate) fn is_tight(&self) -> bool {
        self.bytes() > self.limit.load(Relaxed) / 2
    }

    /// True if large answers must wait.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes() > self.limit.load(Relaxed)
    }

    /// True if a client must be disconnected whose answer holds `bytes`, and which has taken nothing for `silent_ms`.
    /// Stalled clients go before the backlog is full, so that the others keep room.
    pub(crate) fn evicts(&self, bytes: usize, silent_ms: u64) -> bool {
        bytes >= 2 * STEP && (self.is_far_beyond() || silent_ms >= STALL_MS && self.is_tight())
    }

    /// True if a client that is `bytes` behind must be disconnected. Those that are furthest behind go first.
    pub(crate) fn excludes(&self, bytes: usize) -> bool {
        let is_above_average = || bytes >= self.bytes() / self.holders.load(Relaxed).max(1);
        bytes >= 2 * STEP && (self.is_far_beyond() || self.is_full() && is_above_average())
    }

    /// Takes `bytes` for an answer that is yet to be built. `None` if it has to wait.
    pub(crate) fn reserve(self: &Arc<Self>, bytes: usize, now: Instant) -> Option<Reservation> {
        let more = |reserved: usize| (reserved <= self.limit.load(Relaxed) / 4).then_some(reserved + bytes);
        if self.reserved.fetch_update(Relaxed, Relaxed, more).is_err() {
            self.wanted_until.store(now.plus_ms(STALL_MS).0, Relaxed);
            return None;
        }
        Some(Reservation { backlog: Arc::clone(self), bytes })
    }

    /// True if a client must be disconnected that has taken nothing since `heard`, and whose answer has `reserved` memory that
    /// others wait for, or fills an `oversized` buffer.
    pub(crate) fn evicts_built(&self, reserved: bool, oversized: bool, heard: Instant, now: Instant) -> bool {
        now.ms_since(heard) >= STALL_MS
            && (reserved && now.0 < self.wanted_until.load(Relaxed) || oversized && self.is_tight())
    }

    fn is_far_beyond(&self) -> bool {
        self.bytes() / 2 > self.limit.load(Relaxed)
    }
}

/// A part of the backlog. It ends when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct Charge {
    backlog: Arc<Backlog>,
    bytes: usize,
}

impl Charge {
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

impl Drop for Charge {
    fn drop(&mut self) {
        self.set_exactly(0);
    }
}

/// The memory for one answer that does not share its bytes with the tree. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    backlog: Arc<Backlog>,
    bytes: usize,
}

impl Reservation {
    /// Gives back what is beyond `needed`, and returns the rest.
    pub(crate) fn shrink_to(&mut self, needed: usize) -> usize {
        let spare = self.bytes.saturating_sub(needed);
        self.backlog.reserved.fetch_sub(spare, Relaxed);
        self.bytes -= spare;
        self.bytes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
