//! A bound for the bytes of large requests in flight (upstream `largeRequestThreshold`,
//! `largeRequestMaxBytes`).

use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the bytes of requests above a size. A request beyond the bound closes its connection.
#[derive(Debug)]
pub struct LargeRequests {
    threshold: usize,
    max: usize,
    bytes: AtomicUsize,
}

impl LargeRequests {
    /// Requests of more than `threshold` bytes may be `max` bytes in all.
    pub const fn new(threshold: usize, max: usize) -> Self {
        Self { threshold, max, bytes: AtomicUsize::new(0) }
    }

    pub(super) const fn concerns(&self, bytes: usize) -> bool {
        bytes > self.threshold
    }

    pub(super) fn take(&self, bytes: usize) -> bool {
        let more = |now: usize| now.checked_add(bytes).filter(|sum| *sum <= self.max);
        self.bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, more).is_ok()
    }

    pub(super) fn give_back(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}
