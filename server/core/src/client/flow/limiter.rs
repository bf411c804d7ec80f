//! Holds one connection to the limits of its application.

use std::sync::Arc;

use crate::client::limits::{Application, Arrival};
use crate::time::Instant;

/// The answer to a quick read has about so many bytes at most.
const READ_BYTES: u64 = 4 << 10;

/// It counts as a session of the application until it is dropped.
#[derive(Debug)]
pub(super) struct ApplicationLimiter {
    pub application: Arc<Application>,
    /// Not paid for yet.
    requests: u64,
    bytes: u64,
    /// The output up to here is paid for.
    output: u64,
    /// The connection takes no request before this time.
    pub waits_until: Option<Instant>,
    /// The requests of a millisecond. The connection may take so many before it pays.
    pub at_once: usize,
}

impl ApplicationLimiter {
    /// `None` if the application has all its sessions.
    pub(super) fn take(application: Arc<Application>, arrival: Arrival, output: u64) -> Option<Self> {
        let limits = application.accounts.iter().map(|account| account.limits());
        let rates = limits.flat_map(|limits| {
            [limits.requests_per_second, limits.bytes_per_second.map(|rate| rate / READ_BYTES)]
        });
        let rate = rates.flatten().min();
        let at_once =
            rate.and_then(|rate| usize::try_from(rate / 1000).ok()).map_or(usize::MAX, |count| count.max(1));

        if !application.enter(arrival) {
            return None;
        }
        Some(Self { application, requests: 0, bytes: 0, output, waits_until: None, at_once })
    }

    pub(super) const fn count(&mut self, bytes: usize) {
        self.requests += 1;
        self.bytes += bytes as u64;
    }

    /// Pays for what the connection did since the last call. `output` is its total of bytes. A wait ends
    /// after `longest_ms`, however much is still unpaid.
    pub(super) fn pay(&mut self, output: u64, now: Instant, longest_ms: u64) {
        self.waits_until.take_if(|until| *until <= now);

        let requests = std::mem::take(&mut self.requests);
        let bytes = std::mem::take(&mut self.bytes) + output - std::mem::replace(&mut self.output, output);
        if bytes == 0 {
            return;
        }

        let next = self.application.pay(requests, bytes, now);
        // If events began a wait too, a stream of them could keep the connection from its pings for ever.
        if requests > 0 && next > now {
            self.waits_until = Some(next.min(now.plus_ms(longest_ms)));
        }
    }
}

impl Drop for ApplicationLimiter {
    fn drop(&mut self) {
        self.application.leave();
    }
}
