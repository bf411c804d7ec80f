//! A connection answers reads, pings and handshakes only while the leader cannot have expired its session.
//!
//! Otherwise a member that is cut off would tell a client that it still has its locks. When the lease has ended, requests
//! wait briefly for a renewal. Then the connection closes, and the client has time to resume its session elsewhere.

use super::{ClientConn, CloseReason};
use crate::mutants::mutant;
use crate::shared::Service;
use crate::time::{Instant, Now};

/// A wait for the lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    /// When the connection noticed the end. After a pause of the process that is later than the end itself.
    since: Instant,
    /// The core wakes no connection for a renewal. The intervals grow, so that thousands of waits cost little.
    look_at: Instant,
}

impl ClientConn {
    /// Begins or ends the wait, or closes the connection.
    pub(super) fn check_lease(&mut self, now: Now) {
        let Some(timing) = self.config.timing.filter(|_| self.lease_end().is_some_and(|end| end <= now.mono))
        else {
            self.wait = None;
            return;
        };
        let since = self.wait.map_or(now.mono, |wait| wait.since);
        let waited_ms = now.mono.ms_since(since);
        if waited_ms >= timing.renewal_ms() {
            return self.close(CloseReason::NoLease(now.mono.ms_since(self.shared.confirmed())));
        }
        self.wait = Some(Wait { since, look_at: now.mono.plus_ms(1 + waited_ms / 4) });
    }

    /// When [`Self::check_lease`] is wanted.
    pub(super) fn lease_deadline(&self) -> Option<Instant> {
        let Some(wait) = self.wait else { return self.lease_end() };
        let limit = wait.since.plus_ms(self.config.timing?.renewal_ms());
        Some(if self.fifo.is_empty() && self.connect_request.is_none() {
            limit
        } else {
            limit.min(wait.look_at)
        })
    }

    /// `None` if the connection needs no lease, or has not named its timeout yet.
    fn lease_end(&self) -> Option<Instant> {
        let timeout_ms = u64::try_from(self.timeout_ms).ok().filter(|ms| *ms > 0)?;
        let needed = self.shared.service() != Service::ReadOnly && !mutant!("answers_without_lease");
        Some(self.shared.confirmed().plus_ms(self.config.timing.filter(|_| needed)?.lease_ms(timeout_ms)))
    }
}
