//! A bound for the requests at the core (upstream `RequestThrottler`).
//!
//! `globalOutstandingLimit` stops reading from busy connections but lets each have one request; with very
//! many connections that is no bound. This limit is one: a request beyond it waits at its connection, with
//! all requests behind it.

use std::sync::atomic::{AtomicUsize, Ordering};

/// What becomes of requests that wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RequestRules {
    /// `request_throttle_max_requests`, at least 1.
    pub max: usize,
    /// `throttled_op_wait_time`, milliseconds: one that waited longer is not carried out but answered with
    /// `ThrottledOp`.
    pub op_wait_ms: Option<u64>,
    /// `request_stale_latency_check`: one that waited longer than its session's timeout costs the connection.
    pub drop_late: bool,
}

/// Places at the core.
#[derive(Debug)]
pub struct RequestThrottle {
    rules: RequestRules,
    taken: AtomicUsize,
    /// Connections that wait for a place.
    waiting: AtomicUsize,
}

impl RequestThrottle {
    /// All places are free.
    pub const fn new(rules: RequestRules) -> Self {
        Self { rules, taken: AtomicUsize::new(0), waiting: AtomicUsize::new(0) }
    }

    pub(super) const fn rules(&self) -> &RequestRules {
        &self.rules
    }

    /// True if a place is free and a connection waits for one. The caller then has to wake one such
    /// connection. Call this after every [`super::super::ClientConn::drive`], and after the end of a
    /// connection.
    pub fn has_place_for_another(&self) -> bool {
        self.waiting.load(Ordering::SeqCst) > 0 && self.taken.load(Ordering::SeqCst) < self.rules.max
    }

    pub(super) fn take(&self) -> bool {
        let more = |taken: usize| (taken < self.rules.max).then_some(taken + 1);
        self.taken.fetch_update(Ordering::SeqCst, Ordering::SeqCst, more).is_ok()
    }

    pub(super) fn give_back(&self, places: usize) {
        self.taken.fetch_sub(places, Ordering::SeqCst);
    }

    pub(super) fn begin_to_wait(&self) {
        self.waiting.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn end_to_wait(&self) {
        self.waiting.fetch_sub(1, Ordering::SeqCst);
    }
}
