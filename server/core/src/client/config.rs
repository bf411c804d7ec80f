//! Settings that all client connections of a server share.

use std::sync::Arc;

use super::ClientLimits;
use crate::config::{Rules, Timing};
use crate::session::SessionPasswords;
use crate::tree::DataTree;

/// Bytes of the requests of one connection that may wait: four of the largest size by default, so that a
/// pipeline of large writes keeps moving.
pub const OUTSTANDING_BYTES_MAX: usize = 4 << 20;

/// Names and defaults are upstream's where it has them.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// `minSessionTimeout` and `maxSessionTimeout`, milliseconds.
    pub min_session_timeout_ms: i32,
    pub max_session_timeout_ms: i32,
    /// `zookeeper.nio.sessionlessCnxnTimeout`: a connection without a session is closed after this,
    /// milliseconds.
    pub sessionless_timeout_ms: u64,
    /// Requests of one connection that may wait; while there are as many, its socket is not read
    /// (`globalOutstandingLimit` is the server's; one connection may use it up).
    pub outstanding_max: usize,
    /// The same in bytes; one request more fits. A request keeps its own bytes, and those of the identities
    /// that a write carries to the leader.
    pub outstanding_bytes_max: usize,
    /// Bytes of waiting requests that need no credit from the pool for requests.
    pub request_allowance: usize,
    /// Bytes of a `multiRead` in the dialect of ClickHouse Keeper, unless `jute.maxbuffer` is more.
    /// ClickHouse puts all reads of a query into one request.
    pub keeper_read_max: usize,
    /// Bytes of replies waiting for the socket at which no further request of the connection is carried out.
    pub output_max: usize,
    /// `None` on a standalone server, whose connections need no lease.
    pub timing: Option<Timing>,
    pub limits: Arc<ClientLimits>,
    pub passwords: SessionPasswords,
    /// The paths of the chroots whose records have this `digest` identity. The adapter knows their format.
    pub chroots_of: fn(&DataTree, &str) -> Vec<String>,
    /// `jute.maxbuffer` is in here, with the switches for reads.
    pub rules: Rules,
}

impl ClientConfig {
    /// Upstream's defaults for a tick of `tick_ms`: sessions live 2 to 20 ticks.
    pub fn new(tick_ms: u64, rules: Rules) -> Self {
        let tick_ms = i32::try_from(tick_ms).unwrap_or(i32::MAX);
        Self {
            min_session_timeout_ms: tick_ms.saturating_mul(2),
            max_session_timeout_ms: tick_ms.saturating_mul(20),
            sessionless_timeout_ms: 10_000,
            outstanding_max: 1000,
            outstanding_bytes_max: OUTSTANDING_BYTES_MAX,
            request_allowance: usize::MAX,
            keeper_read_max: 0,
            output_max: 1 << 20,
            timing: None,
            limits: Arc::default(),
            passwords: SessionPasswords::default(),
            chroots_of: |_, _| Vec::new(),
            rules,
        }
    }

    /// The timeout a client gets for the one it asks for, milliseconds.
    pub(super) fn negotiate(&self, asked_ms: i32) -> i32 {
        asked_ms.max(self.min_session_timeout_ms).min(self.max_session_timeout_ms)
    }
}
