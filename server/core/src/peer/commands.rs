//! Hands the commands of clients to the role, or defers them while no role can take them.

use super::{CtxParts, Peer, RoleState};
use crate::input::{ClientCommand, ConnId};
use crate::mutants::mutant;
use crate::zab::base::RoleEnd;

impl Peer {
    pub(super) fn client(&mut self, parts: &mut CtxParts<'_>, conn: ConnId, command: ClientCommand) {
        let waits = self.defers() || !self.base.clients.deferred.is_empty();
        match command {
            // The end of the hold renews all sessions.
            ClientCommand::Touch { .. } if self.base.clients.hold.is_some() => {}
            ClientCommand::Touch { .. } => self.take_command(parts, conn, command),
            _ if waits => self.base.clients.deferred.push_back((conn, command)),
            _ => self.take_command(parts, conn, command),
        }
    }

    /// Runs after each input. Ends a hold that has lasted too long, and hands deferred commands to a role with room for them.
    pub(super) fn take_deferred(&mut self, parts: &mut CtxParts<'_>) {
        if self.base.clients.hold.as_ref().is_some_and(|hold| hold.until <= parts.now.mono) {
            parts.ctx(&mut self.base).close_clients();
        }
        while let Some((_, next)) = self.base.clients.deferred.front()
            && !self.defers()
            && (matches!(next, ClientCommand::Touch { .. }) || self.accepted_inputs().requests)
            && let Some((conn, command)) = self.base.clients.deferred.pop_front()
        {
            self.take_command(parts, conn, command);
        }
    }

    /// True between two leaders, and while a role finishes its open requests before it ends.
    fn defers(&self) -> bool {
        self.base.clients.hold.is_some()
            || self.drain.is_some() && self.serves() == Some(true)
            || matches!(&self.role, RoleState::Leading(leader) if leader.is_resigning())
    }

    fn take_command(&mut self, parts: &mut CtxParts<'_>, conn: ConnId, command: ClientCommand) {
        if mutant!("backlog_ends_role")
            && matches!(self.role, RoleState::Leading(_))
            && self.base.clients.outstanding() + 1 >= self.base.config.intake.requests
        {
            return self.conclude(parts, Err(RoleEnd::because("too much is under way")));
        }
        self.audit_command(conn, &command);
        let mut ctx = parts.ctx(&mut self.base);
        let flow = match &mut self.role {
            RoleState::Leading(leader) => leader.client(&mut ctx, conn, command),
            RoleState::Learning(learner) => {
                learner.client(&mut ctx, conn, command);
                Ok(())
            }
            RoleState::Standalone(standalone) => standalone.client(&mut ctx, conn, command),
            // It closes the connection unless this member serves reads without a leader.
            _ => {
                self.read_only.client(&mut ctx, conn, command);
                Ok(())
            }
        };
        self.conclude(parts, flow);
    }
}
