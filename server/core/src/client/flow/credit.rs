//! The memory for the requests of one connection.
//!
//! Each connection has a small allowance. For more, it gets credit from a pool that all connections share. It
//! asks for a whole request at once, so connections never wait for each other with half a request each.
//! Credit serves once and then goes back, so a pipeline queues like any other client.

use std::sync::Arc;
use std::task::Waker;

use crate::pool::{Pool, PoolReservation, SHARE_LEAST};
use crate::time::Instant;

#[derive(Debug)]
pub(in crate::client) struct Credit {
    allowance: usize,
    reservation: PoolReservation,
    /// The unused part of `reservation`. A connection takes more than one small request needs, so that a
    /// pipeline seldom asks.
    unused: usize,
    next: IncomingRequest,
}

/// The request that is being received.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum IncomingRequest {
    /// Only a part of the allowance has come.
    Small,
    Waiting,
    Admitted(usize),
}

impl Credit {
    pub(super) fn new(allowance: usize, pool: &Arc<Pool>) -> Self {
        Self { allowance, reservation: PoolReservation::on(pool), unused: 0, next: IncomingRequest::Small }
    }

    /// Whether a request of `len` bytes may be received to its end, in addition to `held` bytes of earlier
    /// requests. A length alone takes no credit: `arrived` bytes of the request are here.
    pub(in crate::client) fn admits(
        &mut self,
        (len, arrived): (usize, usize),
        held: usize,
        now: Instant,
        waker: &Waker,
    ) -> bool {
        if self.admitted() > 0 || arrived < len.min(self.allowance) {
            return true;
        }

        let needed = if held + len <= self.allowance { 0 } else { len };
        if needed > self.unused {
            (self.unused, self.next) = (0, IncomingRequest::Waiting);
            self.give_back(held);
            if !self.reservation.take(len.max(SHARE_LEAST), now, waker) {
                return false;
            }
            self.unused = len.max(SHARE_LEAST);
        }
        self.reservation.withdraw();
        (self.unused, self.next) = (self.unused - needed, IncomingRequest::Admitted(len));
        true
    }

    /// The admitted request is complete.
    pub(super) const fn received(&mut self) {
        self.next = IncomingRequest::Small;
    }

    /// The length of the request that is admitted and not complete, or 0.
    pub(in crate::client) const fn admitted(&self) -> usize {
        if let IncomingRequest::Admitted(len) = self.next { len } else { 0 }
    }

    pub(in crate::client) fn waits(&self) -> bool {
        self.next == IncomingRequest::Waiting
    }

    /// The connection cannot take the request now in any case.
    pub(in crate::client) fn stop_waiting(&mut self) {
        if self.waits() {
            self.next = IncomingRequest::Small;
            self.reservation.withdraw();
        }
    }

    /// Gives up the credit that `held` bytes of requests do not need.
    pub(super) fn give_back(&mut self, held: usize) {
        let needed = (held + self.admitted()).saturating_sub(self.allowance);
        self.unused = if needed == 0 { 0 } else { self.unused };
        self.reservation.shrink_to(needed + self.unused);
    }

    pub(in crate::client) fn is_missed(&self, now: Instant) -> bool {
        self.reservation.is_missed(now)
    }

    pub(super) fn close(&mut self) {
        self.next = IncomingRequest::Small;
        self.reservation.clear();
    }
}
