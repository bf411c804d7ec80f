//! Limits that all client connections of a server share, each off unless it is configured.
//!
//! Each [`ClientConn`](super::ClientConn) has a [`LimitShare`] of them.
//!
//! Connections import this folder, and the server creates what it holds.

mod applications;
mod connections;
mod large;
mod requests;

use std::sync::Arc;

pub use applications::{Account, AccountCounts, ApplicationSpec, Applications};
pub(super) use applications::{Application, Arrival};
pub use connections::{ConnectionRules, ConnectionThrottle, SessionWeights};
pub use large::LargeRequests;
use parking_lot::RwLock;
pub use requests::{RequestRules, RequestThrottle};

/// All of them.
#[derive(Debug, Default)]
pub struct ClientLimits {
    /// `connection_throttle_tokens`. A connection keeps no part of it, so the server may replace it at any
    /// time.
    pub connections: RwLock<Option<Arc<ConnectionThrottle>>>,
    /// `request_throttle_max_requests`.
    pub requests: Option<RequestThrottle>,
    /// `largeRequestThreshold`.
    pub large: Option<LargeRequests>,
    /// `spec.limits` of each `ZkNode`, and the `limits` of each tenant.
    pub applications: Applications,
}

/// What one connection uses of the limits. It is released when this is dropped.
#[derive(Debug)]
pub(super) struct LimitShare {
    limits: Arc<ClientLimits>,
    /// Places of [`RequestThrottle`].
    places: usize,
    /// Bytes of [`LargeRequests`].
    large: usize,
    /// It waits for a place.
    waits: bool,
    /// Times it began to wait since [`Self::take_waits`].
    waits_begun: u64,
}

impl LimitShare {
    pub(super) const fn of(limits: Arc<ClientLimits>) -> Self {
        Self { limits, places: 0, large: 0, waits: false, waits_begun: 0 }
    }

    /// A place for one more request at the core. Without one the connection waits, and has to try again when
    /// [`RequestThrottle::has_place_for_another`] says so.
    pub(super) fn take_place(&mut self) -> bool {
        let Some(throttle) = &self.limits.requests else { return true };

        let mut taken = throttle.take();
        if !taken {
            if !self.waits {
                self.waits = true;
                throttle.begin_to_wait();
                self.waits_begun += 1;
            }
            // A place may have been released between the first try and the registration as waiting.
            taken = throttle.take();
        }

        if taken {
            self.places += 1;
            self.stop_waiting();
        }
        taken
    }

    /// True while a request waits for a place.
    pub(super) const fn waits(&self) -> bool {
        self.waits
    }

    pub(super) const fn take_waits(&mut self) -> u64 {
        std::mem::replace(&mut self.waits_begun, 0)
    }

    pub(super) fn request_rules(&self) -> Option<&RequestRules> {
        self.limits.requests.as_ref().map(RequestThrottle::rules)
    }

    /// Counts a request of `bytes` if it is a large one; false if there is no room for it.
    pub(super) fn take_large(&mut self, bytes: usize) -> bool {
        let Some(large) = self.limits.large.as_ref().filter(|large| large.concerns(bytes)) else {
            return true;
        };
        let taken = large.take(bytes);
        self.large += if taken { bytes } else { 0 };
        taken
    }

    /// Bytes of `frame` that count as those of a large request.
    pub(super) fn large_bytes(&self, frame: usize) -> usize {
        if self.limits.large.as_ref().is_some_and(|large| large.concerns(frame)) { frame } else { 0 }
    }

    /// Releases what answered requests used: `places` and `large` are what the connection still needs.
    pub(super) fn keep(&mut self, places: usize, large: usize) {
        if let Some(throttle) = &self.limits.requests {
            throttle.give_back(self.places.saturating_sub(places));
            self.places = self.places.min(places);
        }
        if let Some(limit) = &self.limits.large {
            limit.give_back(self.large.saturating_sub(large));
            self.large = self.large.min(large);
        }
    }

    /// No request of this connection wants a place now.
    pub(super) fn stop_waiting(&mut self) {
        if std::mem::take(&mut self.waits)
            && let Some(throttle) = &self.limits.requests
        {
            throttle.end_to_wait();
        }
    }
}

impl Drop for LimitShare {
    fn drop(&mut self) {
        self.keep(0, 0);
        self.stop_waiting();
    }
}
