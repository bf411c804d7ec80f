//! Counts the requests of a connection for the limits of its application, and for a user who watches the
//! load.

use zk_jute::OpCode;

use super::limits::Arrival;
use super::meter::{Meter, Metered, first_path};
use super::{ClientConn, CloseReason};
use crate::time::Now;

/// A connection takes a request at least this many times a timeout. So its session lives, and its client
/// hears from the server before it gives up.
const REQUESTS_PER_TIMEOUT: u64 = 4;

impl ClientConn {
    /// `bytes` is the length of the whole request.
    #[inline]
    pub(super) fn count_request(&mut self, op: i32, body: &[u8], bytes: usize) {
        let is_counted = self.flow.has_limiter() || self.meter.is_some();
        if !is_counted || op == OpCode::Ping as i32 {
            return;
        }
        self.flow.count(bytes);
        if let Some(meter) = &mut self.meter {
            meter.count(op, body, bytes);
        }
    }

    /// Charges the application for what the connection has used, which may begin a wait.
    pub(super) fn pay(&mut self, now: Now) {
        self.flow.pay(self.output.total(), now.mono, self.longest_wait_ms());
    }

    /// For how long the connection may leave requests in its socket.
    pub(super) fn longest_wait_ms(&self) -> u64 {
        self.session.timeout_span_ms() / REQUESTS_PER_TIMEOUT
    }

    /// Finds the application of the connection. If the client `has_logged_in` just now, and that application
    /// has all its sessions, the session ends.
    pub(super) fn join_application(&mut self, has_logged_in: bool) {
        let applications = &self.config.limits.applications;
        let version = applications.version();
        let application = self.guest.find(applications, self.identity.ids(), has_logged_in);
        let application = if self.ending.is_welcome() { application } else { None };

        if application.is_some() || self.flow.has_limiter() {
            let accounts = application.iter().flat_map(|application| &application.accounts);
            let limits = accounts.map(|account| {
                (&account.name, account.limits().watches.and_then(|most| usize::try_from(most).ok()))
            });
            self.shared.watches.lock().set_accounts(self.conn, limits);
        }

        let arrival = if self.session.claimed().is_none() { Arrival::New } else { Arrival::Resumed };
        let name = application.as_ref().map(|application| application.path.clone()).unwrap_or_default();
        if !self.flow.join_application(
            (application, version),
            has_logged_in.then_some(arrival),
            self.output.total(),
        ) {
            self.refuse(CloseReason::TooManySessions(name.to_string()), None);
        }
    }

    /// Makes a [guest](super::guest::ApplicationMembership) count for the application whose chroot this request
    /// names. False if that ends the session.
    pub(super) fn count_guest_in_chroot(&mut self, op: i32, body: &[u8]) -> bool {
        if !self.guest.is_listed() {
            return true;
        }
        let path = OpCode::from_i32(op).and_then(|op| first_path(op, body)).unwrap_or_default();
        if let Some(since_login) =
            self.guest.visit(&self.config.limits.applications, self.identity.ids(), path)
        {
            self.join_application(since_login);
        }
        self.ending.is_welcome()
    }

    /// Begins or ends to count for [`Self::take_metered`].
    pub fn set_metered(&mut self, metered: bool) {
        if metered != self.meter.is_some() {
            self.meter =
                metered.then(|| Box::new(Meter::new(self.output.total(), self.liveness.last_heard().0)));
        }
    }

    /// What the connection did since the last call, if anything.
    pub fn take_metered(&mut self) -> Option<Metered> {
        self.meter.as_mut()?.take(self.output.total())
    }
}
