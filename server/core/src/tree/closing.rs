//! Sessions that end in chunks, because they have too many ephemeral nodes for one step.
//!
//! A session that has lost some of its nodes must never serve a client again. So its first chunk sets its timeout to
//! [`CLOSING_TIMEOUT`]. Snapshots keep that, and each later leader goes on with the close.

use zk_jute::SessionId;
use zk_jute::txn::{LoggedTxn, Txn};

use super::DataTree;
use crate::config::Rules;

/// `cxid` of the multis that precede a `closeSession`. They answer no request.
pub const SPLIT_CXID: i32 = i32::MIN;
/// If a Java server loads a snapshot with such a session, it lets the session expire within a tick.
pub const CLOSING_TIMEOUT: i32 = 0;

/// If `logged` is a chunk of the end of its session: the first node that it deletes.
pub fn first_of_chunk(logged: &LoggedTxn) -> Option<&str> {
    match &logged.txn {
        Txn::Multi(entries) if logged.header.cxid == SPLIT_CXID => match entries.first()? {
            (_, Txn::Delete { path }) => Some(path),
            _ => None,
        },
        _ => None,
    }
}

impl DataTree {
    /// Whether `session` ends in one transaction, so that no client sees a part of its nodes.
    pub(crate) fn closes_at_once(&self, session: SessionId, rules: &Rules) -> bool {
        // Upstream reads a list of twice `max_buffer`, and a path takes at least 8 bytes in a long one.
        let most = rules.close_nodes.unwrap_or(rules.max_buffer.max(1 << 20) / 4);
        let fits = !rules.close_session_txn || self.ephemerals_count_of(session) <= most;
        fits && self.session_timeout(session) != Some(CLOSING_TIMEOUT)
    }

    /// Call it before a multi is applied. The xids of the C client can reach [`SPLIT_CXID`], so the owner counts too.
    pub(super) fn record_chunk(&mut self, logged: &LoggedTxn) {
        let session = SessionId(logged.header.client_id);
        // A wrong tree may lack the node, and become right by this very chunk.
        let is_own = |path| self.node(path).is_none_or(|node| node.stat().ephemeral_owner == session.0);
        if first_of_chunk(logged).is_some_and(is_own) && self.sessions.contains_key(&session) {
            self.sessions.insert(session, CLOSING_TIMEOUT);
        }
    }
}
