//! Tells the pending audit entries of new requests and of changes of the role.
//!
//! An audit entry is *pending* while the result of its request is unknown. `pending_audit` is `None` without an audit log.

use super::{CtxParts, Peer};
use crate::input::{ClientCommand, ClientRequest, ConnId};

impl Peer {
    /// Remembers a request that the role is about to take.
    pub(super) fn audit_command(&mut self, conn: ConnId, command: &ClientCommand) {
        if let ClientCommand::Request(ClientRequest { session, xid, op, body, auth, .. }) = command
            && self.member.pending_audit.is_some()
            && self.serves() == Some(true)
            && self.member.clients.owns(conn, *session)
        {
            self.member.audit_request(*session, *xid, *op, body, auth);
        }
    }

    /// Runs after each input.
    pub(super) fn audit_role(&mut self, parts: &mut CtxParts<'_>) {
        if self.member.pending_audit.is_none() {
            return;
        }
        let (serves, max_wait_ms) = (self.serves(), self.member.ticks_ms(self.member.config.sync_limit));
        match &mut self.member.pending_audit {
            Some(pending_audit) if serves == Some(true) => {
                pending_audit.serve(parts.now.mono, max_wait_ms, parts.out)
            }
            Some(pending_audit) => pending_audit.pause(parts.out),
            None => {}
        }
    }
}
