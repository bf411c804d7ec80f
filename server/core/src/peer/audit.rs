//! Tells the audit trail of requests and of the changes of the role.

use super::{CtxParts, Peer};
use crate::input::{ClientCommand, ClientRequest, ConnId};

impl Peer {
    /// Remembers a request that the role is about to take.
    pub(super) fn audit_command(&mut self, conn: ConnId, command: &ClientCommand) {
        if let ClientCommand::Request(ClientRequest { session, xid, op, body, auth, .. }) = command
            && self.base.trail.is_some()
            && self.serves() == Some(true)
            && self.base.clients.owns(conn, *session)
        {
            self.base.audit_request(*session, *xid, *op, body, auth);
        }
    }

    /// Runs after each input.
    pub(super) fn audit_role(&mut self, parts: &mut CtxParts<'_>) {
        if self.base.trail.is_none() {
            return;
        }
        let (serves, patience_ms) = (self.serves(), self.base.ticks_ms(self.base.config.sync_limit));
        match &mut self.base.trail {
            Some(trail) if serves == Some(true) => trail.serve(parts.now.mono, patience_ms, parts.out),
            Some(trail) => trail.pause(parts.out),
            None => {}
        }
    }
}
