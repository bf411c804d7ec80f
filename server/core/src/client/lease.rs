//! A connection answers reads, pings and handshakes only while the leader cannot have expired its session.
//!
//! Otherwise a member that is cut off would tell a client that it still has its locks. When the lease has
//! ended, requests wait briefly for a renewal. Then the connection closes, and the client has time to resume
//! its session elsewhere. While the member holds its connections between two leaders, requests wait too.

use super::{ClientConn, CloseReason};
use crate::mutants::mutant;
use crate::shared::Service;
use crate::time::{Instant, Now};

impl ClientConn {
    /// Begins or ends the wait, or closes the connection.
    pub(super) fn check_lease(&mut self, now: Now) {
        let service = self.shared.service();
        if service == Service::Nothing && (self.flow.lacks_lease() || self.mobility.is_departing()) {
            return self.end_service(now);
        }

        let Some(timing) = self.config.timing else { return };
        let has_ended = self.lease_end().is_some_and(|end| end <= now.mono);
        let is_parked =
            service == Service::Parking && !(mutant!("answers_while_parked") && self.session().is_some());
        if !has_ended && !is_parked {
            return self.flow.lease_renewed();
        }

        if is_parked && self.session.waits_for_lease() && self.shared.is_parking_long() {
            return self.close(CloseReason::NotServing);
        }

        self.flow.wait_for_lease(now.mono, has_ended, timing);
        if self.flow.renewal_end(timing).is_some_and(|end| end <= now.mono) {
            self.close(CloseReason::NoLease(now.mono.ms_since(self.shared.confirmed())));
        }
    }

    /// When [`Self::check_lease`] is wanted.
    pub(super) fn lease_deadline(&self) -> Option<Instant> {
        if self.mobility.has_stopped_answering() {
            return None;
        }
        let timing = self.config.timing?;
        self.flow.renewal_end(timing).or_else(|| self.lease_end())
    }

    /// `None` if the connection needs no lease. While connections are parked, a handshake needs none: its
    /// client relies on nothing yet.
    pub(super) fn lease_end(&self) -> Option<Instant> {
        // Before the connect request there is no timeout.
        let timeout_ms = self.session.timeout_span_ms();
        if timeout_ms == 0 {
            return None;
        }

        let needs_lease = match self.shared.service() {
            Service::ReadOnly => false,
            Service::Parking => self.session.is_established(),
            Service::Nothing | Service::Everything => true,
        };
        let timing = self.config.timing?;
        if !needs_lease || mutant!("answers_without_lease") {
            return None;
        }
        Some(self.shared.confirmed().plus_ms(timing.lease_ms(timeout_ms)))
    }
}
