//! The port for clients (upstream `NIOServerCnxnFactory`): what all its connections share. `super::accept`
//! opens them, and `super::session` serves each one.

use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::RwLock;
use tokio::sync::Notify;
use tracing::{debug, info, warn};
use zk_core::Shared;
use zk_core::client::{ClientConfig, CloseReason, RequestThrottle};
use zk_jute::SessionId;

use super::loop_permits::LoopPermits;
use crate::admin::context::Admin;
use crate::admin::thread::AdminThread;
use crate::clock::Clock;
use crate::handle::Handle;
use crate::login::SaslLogin;
use crate::metrics::Metrics;
use crate::net::connections::Connections;
use crate::net::read_ahead::ReadAheadPool;

/// The client port. One for the process.
#[derive(Debug)]
pub struct ClientPort {
    /// The settings for new connections. A reload replaces them.
    pub config: RwLock<Arc<ClientConfig>>,
    pub shared: Arc<Shared>,
    pub driver: Handle,
    pub connections: Arc<Connections>,
    pub metrics: Arc<Metrics>,
    pub admin: Arc<Admin>,
    /// How clients log in with SASL; `None`: they cannot.
    pub login: Option<SaslLogin>,
    /// The thread that answers four-letter words.
    pub admin_thread: AdminThread,
    pub clock: Clock,
    /// Requests in flight at which connections that have any stop reading (`globalOutstandingLimit`, divided
    /// among the other members of a quorum as upstream divides it).
    pub outstanding_limit: usize,
    /// Wakes a connection that waits because `request_throttle_max_requests` are in flight.
    pub request_slot_freed: Notify,
    /// Its blocking threads do the long work. Bound of their queue: two jobs for each connection.
    pub long_work: tokio::runtime::Handle,
    pub permits: LoopPermits,
    pub read_ahead: ReadAheadPool,
}

impl ClientPort {
    /// Wakes a connection that waits for a request slot if one is free.
    pub(super) fn wake_waiting_connection(&self) {
        if self.admin.limits.requests.as_ref().is_some_and(RequestThrottle::has_place_for_another) {
            self.request_slot_freed.notify_one();
        }
    }

    /// Upstream's `shouldThrottle`: true if too many requests are in flight in all. Connections that have
    /// some of them then stop reading.
    pub(super) fn is_overloaded(&self) -> bool {
        self.connections.outstanding() > self.outstanding_limit
    }

    /// Counts and logs the end of a connection.
    pub(super) fn report_end(&self, remote: SocketAddr, session: Option<SessionId>, reason: &CloseReason) {
        self.metrics.connection_ended(reason);

        let is_usual = match reason {
            CloseReason::SessionClosed | CloseReason::Handoff => true,
            // A session that loses its connection may expire next.
            CloseReason::PeerClosed(_) | CloseReason::ByServer => session.is_none(),
            _ => false,
        };

        let session = session.map(tracing::field::display);
        match reason {
            _ if is_usual => debug!(session, %remote, %reason, "client connection closed"),
            CloseReason::BadLength { .. } | CloseReason::NoHeadroomForSessions(_) => {
                warn!(session, %remote, %reason, "client connection closed")
            }
            _ => info!(session, %remote, %reason, "client connection closed"),
        }
    }
}
