//! A connection answers reads, pings and handshakes only while the leader cannot have expired its session.
//!
//! Otherwise a member that is cut off would tell a client that it still has its locks. When the lease has ended, requests
//! wait briefly for a renewal. Then the connection closes, and the client has time to resume its session elsewhere.
//! While the member holds its connections between two leaders, requests wait too.

use super::conn::{Mobility, Phase, Wait};
use super::{ClientConn, CloseReason};
use crate::mutants::mutant;
use crate::shared::Service;
use crate::time::{Instant, Now};

impl ClientConn {
    /// Begins or ends the wait, or closes the connection.
    pub(super) fn check_lease(&mut self, now: Now) {
        let Some(timing) = self.config.timing.filter(|_| self.mobility != Mobility::Leaving) else { return };
        let (service, before) = (self.shared.service(), self.wait.take());
        let has_ended = self.lease_end().is_some_and(|end| end <= now.mono);
        if service == Service::Nothing && before.is_some() {
            return self.end_service(now);
        }
        if !has_ended
            && (service != Service::Holding || mutant!("answers_in_hold") && self.session().is_some())
        {
            return;
        }
        let since = before.map_or(now.mono, |wait| wait.since);
        let ended = has_ended.then(|| before.and_then(|wait| wait.ended).unwrap_or(now.mono));
        if ended.is_some_and(|at| now.mono.ms_since(at) >= timing.renewal_ms()) {
            return self.close(CloseReason::NoLease(now.mono.ms_since(self.shared.confirmed())));
        }
        let pause_ms = (1 + now.mono.ms_since(since) / 8).min(timing.heartbeat_ms / 2).max(1);
        self.wait = Some(Wait { since, ended, look_at: now.mono.plus_ms(pause_ms) });
    }

    /// When [`Self::check_lease`] is wanted.
    pub(super) fn lease_deadline(&self) -> Option<Instant> {
        let renewal_ms = self.config.timing.filter(|_| self.mobility != Mobility::Leaving)?.renewal_ms();
        let limit = self
            .wait
            .and_then(|wait| wait.ended)
            .map(|at| at.plus_ms(renewal_ms))
            .or_else(|| self.lease_end());
        let look = self.wait.filter(|_| self.fifo.next_needs_lease() || self.connect_request.is_some());
        limit.into_iter().chain(look.map(|wait| wait.look_at)).min()
    }

    /// `None` if the connection needs no lease. In a hold, a handshake needs none: its client relies on nothing yet.
    pub(super) fn lease_end(&self) -> Option<Instant> {
        let timeout_ms = u64::try_from(self.timeout_ms).ok().filter(|ms| *ms > 0)?;
        let needed = match self.shared.service() {
            Service::ReadOnly => false,
            Service::Holding => self.phase == Phase::Established,
            Service::Nothing | Service::Everything => true,
        };
        let timing = self.config.timing.filter(|_| needed && !mutant!("answers_without_lease"))?;
        Some(self.shared.confirmed().plus_ms(timing.lease_ms(timeout_ms)))
    }
}
