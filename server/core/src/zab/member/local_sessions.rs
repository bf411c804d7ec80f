//! Sessions that only their own member knows (upstream `LocalSessionTracker`, `UpgradeableSessionTracker`,
//! `QuorumZooKeeperServer.checkUpgradeSession`).
//!
//! No transaction opens or closes them, so they cost the ensemble nothing. They cannot move to another member, and end
//! when their member closes all connections. With its first ephemeral node, a local session becomes a session of the ensemble,
//! with the same id, unless `localSessionsUpgradingEnabled` is off.

use zk_jute::OpCode;
use zk_jute::request::Response;

use super::Ctx;
use crate::effect::Observation;
use crate::input::{ClientCommand, ClientRequest, ConnId};
use crate::session::{LocalSessions, SessionTracker, SessionUpgrade};
use crate::zab::clients::PendingSession;

impl Ctx<'_> {
    /// A role begins to serve. The local sessions of connections that have stayed open since the last role go on.
    pub(super) fn begin_local_sessions(&mut self) {
        // A standalone server has no local sessions, because it has no other members to relieve.
        let config = &self.member.config;
        let is_enabled = config.rules.local_sessions && config.membership.is_some();
        if !is_enabled || self.member.local.is_some() {
            return;
        }

        let tracker = SessionTracker::new(config.my_id, config.tick_ms, self.now);
        self.member.local = Some(LocalSessions::new(tracker, config.rules.local_sessions_upgrading));
    }

    /// Creates, resumes, renews and closes local sessions. If they are enabled, each new session is local. Returns all other
    /// commands for the role, including the writes of a local session.
    pub(crate) fn local_client(&mut self, conn: ConnId, command: ClientCommand) -> Option<ClientCommand> {
        let Some(local) = &mut self.member.local else { return Some(command) };

        // `touch` renews a local session, and returns false for any other.
        match command {
            ClientCommand::CreateSession { timeout_ms } => {
                let tag = self.member.shared.session_tag();
                let session = {
                    let tree = self.member.shared.tree.read();
                    // The closure keeps the tracker from reusing the id of a session of the ensemble.
                    local.tracker.create(timeout_ms, self.now, tag, |id| tree.session_timeout(id).is_some())
                };
                self.member.clients.attach(
                    session,
                    PendingSession { conn, timeout_ms, since: self.now.mono },
                    self.out,
                );
                None
            }
            ClientCommand::Reattach { session, timeout_ms }
                if local.tracker.touch(session, timeout_ms, self.now) =>
            {
                self.member.clients.attach(
                    session,
                    PendingSession { conn, timeout_ms, since: self.now.mono },
                    self.out,
                );
                None
            }
            ClientCommand::Touch { session, timeout_ms }
                if local.tracker.touch(session, timeout_ms, self.now) =>
            {
                None
            }
            ClientCommand::Request(request)
                if request.op == OpCode::CloseSession as i32
                    && local.tracker.contains(request.session)
                    && self.member.clients.owns(conn, request.session) =>
            {
                local.tracker.remove(request.session);
                // The close has no transaction to wait for, but its answer must not overtake those of the session's earlier
                // requests.
                let applied = self.member.journal.applied();
                self.member.clients.in_turn(conn, request, Response::Empty, Some(applied));
                self.member.clients.answer_in_turn(applied, self.out);
                None
            }
            ClientCommand::Reattach { .. }
            | ClientCommand::Touch { .. }
            | ClientCommand::Request(_)
            | ClientCommand::Movable
            | ClientCommand::Disconnected => Some(command),
        }
    }

    /// Whether the request makes its session one of the ensemble, which it does if the session is local and it creates an
    /// ephemeral node. If upgrades are turned off, such a request is forbidden. An upgraded session is no longer local after this
    /// call.
    pub(crate) fn upgrade_for(&mut self, request: &ClientRequest) -> SessionUpgrade {
        self.member.local.as_mut().map_or(SessionUpgrade::NotNeeded, |local| local.upgrade_for(request))
    }

    /// Ends local sessions that have expired.
    pub(crate) fn expire_local_sessions(&mut self) {
        let Some(local) = &mut self.member.local else { return };
        for session in local.tracker.expired(self.now) {
            local.tracker.remove(session);
            self.member.clients.session_ended(session, self.out);
            self.out.emit(crate::Effect::Observe(Observation::SessionExpired { session, ephemerals: 0 }));
        }
    }
}
