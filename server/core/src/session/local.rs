//! Sessions that only their member knows (upstream `LocalSessionTracker`, `UpgradeableSessionTracker`).

use zk_jute::request::Request;
use zk_jute::{OpCode, Reader};

use super::tracker::{Expiries, SessionTracker};
use crate::input::ClientRequest;
use crate::time::Instant;

/// The local sessions of one role. Bound: one entry a session that was heard from within its timeout.
#[derive(Debug)]
pub(crate) struct LocalSessions {
    pub tracker: SessionTracker,
    /// `localSessionsUpgradingEnabled`.
    upgrading: bool,
}

/// Whether a local session has to become a session of the ensemble for a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SessionUpgrade {
    /// No: the session can stay as it is, or is none of the local ones.
    NotNeeded,
    /// Yes, with this timeout in milliseconds. The session is no local one any more.
    Needed(i32),
    /// Yes, but `localSessionsUpgradingEnabled` is off, so the request has to fail.
    Forbidden,
}

impl LocalSessions {
    /// No sessions yet. With `upgrading` they may become sessions of the ensemble.
    pub(crate) const fn new(tracker: SessionTracker, upgrading: bool) -> Self {
        Self { tracker, upgrading }
    }

    /// Call this for each request before it is proposed or forwarded.
    pub(crate) fn upgrade_for(&mut self, request: &ClientRequest) -> SessionUpgrade {
        let Some(timeout_ms) = self.tracker.timeout_ms(request.session) else {
            return SessionUpgrade::NotNeeded;
        };
        if !creates_ephemeral(request) {
            return SessionUpgrade::NotNeeded;
        }
        if !self.upgrading {
            return SessionUpgrade::Forbidden;
        }
        self.tracker.remove(request.session);
        SessionUpgrade::Needed(timeout_ms)
    }

    pub(crate) fn count(&self) -> u64 {
        self.tracker.len() as u64
    }

    pub(crate) fn expiries(&self) -> Expiries {
        self.tracker.expiries()
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.tracker.next_deadline()
    }
}

/// True if the request creates an ephemeral node. `createTTL` and `createContainer` never do.
fn creates_ephemeral(request: &ClientRequest) -> bool {
    let is_multi = |op| matches!(op, OpCode::Multi | OpCode::KeeperMulti);
    let Some(op) = OpCode::from_i32(request.op).filter(|op| may_be_ephemeral(*op) || is_multi(*op)) else {
        return false;
    };
    match Request::decode(op, &mut Reader::new(request.body.clone())) {
        Ok(Request::Multi(parts)) => parts.iter().any(is_ephemeral),
        Ok(single) => is_ephemeral(&single),
        // The leader answers a malformed request with an error.
        Err(_) => false,
    }
}

fn is_ephemeral(request: &Request) -> bool {
    matches!(request, Request::Create(create) if may_be_ephemeral(create.op) && matches!(create.flags, 1 | 3))
}

const fn may_be_ephemeral(op: OpCode) -> bool {
    matches!(op, OpCode::Create | OpCode::Create2 | OpCode::CreateIfNotExists)
}
