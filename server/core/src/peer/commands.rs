//! Hands the commands of clients to the role, or defers them while no role can take them.
//!
//! One step takes only a limited amount of deferred work.

use super::{CtxParts, Peer, RoleState};
use crate::input::{ClientCommand, ConnId};
use crate::mutants::mutant;
use crate::zab::member::RoleEnd;
use crate::zab::primary::Primary;

/// The shortest part of a `multi` has about so many bytes. A step may change about `step_nodes` nodes, and this estimates from
/// the size of a request how many it changes at most.
const SHORTEST_PART: usize = 32;

impl Peer {
    pub(super) fn client(&mut self, parts: &mut CtxParts<'_>, conn: ConnId, command: ClientCommand) {
        let waits = self.defers() || !self.member.clients.deferred.is_empty();
        match command {
            // The client is a proxy that can move its session to another member. That only needs recording, so it never waits.
            ClientCommand::Movable => _ = self.member.clients.movable.insert(conn),
            // The end of the parking renews all sessions.
            ClientCommand::Touch { .. } if self.member.clients.parked.is_some() => {}
            // A touch needs no order, and its session could expire while it waited.
            ClientCommand::Touch { .. } => self.take_command(parts, conn, command),
            // A command also waits behind earlier deferred ones, to keep their order.
            _ if waits => self.member.clients.deferred.push_back((conn, command)),
            _ => self.take_command(parts, conn, command),
        }
    }

    /// Runs after each input. Hands deferred commands to a role with room for them, as far as one step may.
    pub(super) fn take_deferred(&mut self, parts: &mut CtxParts<'_>) {
        // This closes the parked connections that have waited too long.
        parts.ctx(&mut self.member).watch_parking();
        let mut left = self.member.config.rules.step_nodes;
        while left > 0
            && self.has_deferred_due()
            && let Some((conn, command)) = self.member.clients.deferred.pop_front()
        {
            let bytes = if let ClientCommand::Request(request) = &command { request.body.len() } else { 0 };
            left = left.saturating_sub(1 + bytes / SHORTEST_PART);
            self.take_command(parts, conn, command);
        }
    }

    /// True if the role can take the oldest deferred command. Each needs room among the open requests, except a touch. Only the
    /// end of a parking puts touches into this queue, to renew the sessions.
    pub(super) fn has_deferred_due(&self) -> bool {
        self.member.clients.deferred.front().is_some_and(|(_, next)| {
            !self.defers() && (matches!(next, ClientCommand::Touch { .. }) || self.accepted_inputs().requests)
        })
    }

    /// True while another thread prepares a very large request. A further request would force the core to do that work itself, so
    /// it must wait. A leader that resigns waits for no such request.
    pub fn has_long_request(&self) -> bool {
        // The primary turns requests into transactions. Only an established leader and a standalone server have one.
        self.primary().is_some_and(Primary::has_long_request)
            && !matches!(&self.role, RoleState::Leading(leader) if leader.is_resigning())
    }

    /// True while connections are parked between two leaders, and while a role finishes its open requests before it ends: a
    /// serving member that was asked to stop (`drain`), or a leader that hands over to another member.
    fn defers(&self) -> bool {
        self.member.clients.parked.is_some()
            || self.drain.is_some() && self.serves() == Some(true)
            || matches!(&self.role, RoleState::Leading(leader) if leader.is_resigning())
    }

    fn take_command(&mut self, parts: &mut CtxParts<'_>, conn: ConnId, command: ClientCommand) {
        if mutant!("backlog_ends_role")
            && matches!(self.role, RoleState::Leading(_))
            && self.member.clients.outstanding() + 1 >= self.member.config.intake.requests
        {
            return self.conclude(parts, Err(RoleEnd::because("too much is under way")));
        }
        self.audit_command(conn, &command);
        let mut ctx = parts.ctx(&mut self.member);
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
