//! Serving reads while there is no leader (upstream `ReadOnlyZooKeeperServer`), where `readonlymode.enabled` allows it.
//!
//! Clients that accept read-only mode read what this member had applied when it lost its leader. After a start, its tree may have
//! transactions that are not known to be committed. The clients then read the tree of its snapshot. No leader knows the sessions
//! that are created here. They end when the member stops this service, and the client connects to a server that accepts writes
//! with a new session. A client may also resume a session of the ensemble here, which only a leader can end.

use zk_jute::OpCode;
use zk_jute::request::Response;

use crate::effect::{ClientMessage, Observation};
use crate::input::{ClientCommand, ConnId};
use crate::recovery::data_state::VotingRule;
use crate::session::SessionIds;
use crate::shared::Service;
use crate::time::Instant;
use crate::zab::clients::{Clients, PendingSession};
use crate::zab::member::{Ctx, MemberState};

/// How long a member looks for a leader before it serves reads, milliseconds; a tick if that is longer, as upstream.
const MAX_WAIT_MS: u64 = 2_000;

/// Reads without a leader: `due` is when they begin, `sessions` is set while they are served.
#[derive(Debug, Default)]
pub(super) struct ReadOnlyService {
    due: Option<Instant>,
    sessions: Option<SessionIds>,
}

impl ReadOnlyService {
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.due
    }

    /// A command of a client while there is no leader.
    pub(super) fn client(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, command: ClientCommand) {
        let Some(sessions) = self.sessions.as_mut() else {
            return Clients::tell(conn, ClientMessage::Close, ctx.out);
        };
        match command {
            ClientCommand::CreateSession { timeout_ms } => {
                let session = {
                    let tree = ctx.member.shared.tree.read();
                    sessions.next(ctx.member.shared.session_tag(), |id| tree.session_timeout(id).is_some())
                };
                ctx.member.clients.attach(
                    session,
                    PendingSession { conn, timeout_ms, since: ctx.now.mono },
                    ctx.out,
                );
            }
            // The password was right, and without a leader it is unknown whether the session has expired.
            ClientCommand::Reattach { session, timeout_ms } => {
                ctx.member.clients.attach(
                    session,
                    PendingSession { conn, timeout_ms, since: ctx.now.mono },
                    ctx.out,
                );
            }
            ClientCommand::Request(request) => {
                // The connection answers reads from the tree, so only writes come here. A close is answered without a
                // transaction: a session that was created here needs none, and one of the ensemble stays until a leader expires
                // it.
                if request.op == OpCode::CloseSession as i32 {
                    let zxid = ctx.member.shared.tree.read().last_processed();
                    let reply =
                        ClientMessage::Reply { xid: request.xid, zxid, err: 0, response: Response::Empty };
                    Clients::tell(conn, reply, ctx.out);
                }
                // The connection refuses all other writes itself. If one comes anyway, it only closes the connection.
                Clients::tell(conn, ClientMessage::Close, ctx.out);
            }
            ClientCommand::Touch { .. } | ClientCommand::Movable => {}
            ClientCommand::Disconnected => ctx.member.clients.disconnected(conn),
        }
    }

    /// An election begins. If it finds no leader soon, reads are served.
    pub(super) fn expect(&mut self, member: &MemberState, now: Instant) {
        let waits = self.due.is_some() || self.sessions.is_some();
        // Without history there is nothing to read. A tree that is suspected of divergence may differ from those of the other
        // members at the same zxid, so it must not be read.
        // Under any voting rule but `Own`, the member has no files, or files that may lack acknowledged writes.
        if member.config.rules.read_only_mode
            && !waits
            && member.data_state.voting_rule() == VotingRule::Own
            && member.data_state.suspected_divergence().is_none()
        {
            self.due = Some(now.plus_ms(member.config.tick_ms.max(MAX_WAIT_MS)));
        }
    }

    /// Begins to serve reads if it is time. Call it only while this member looks for a leader.
    pub(super) fn begin_if_due(&mut self, ctx: &mut Ctx<'_>) {
        if self.due.is_none_or(|due| due > ctx.now.mono) {
            return;
        }
        // Connections that were kept open for the next leader close, so that their clients can connect in read-only mode.
        ctx.abandon_parking();
        let sessions = SessionIds::new(ctx.member.my_id(), ctx.now.wall_ms);
        *self = Self { due: None, sessions: Some(sessions) };
        ctx.member.shared.set_service(Service::ReadOnly);
        let text = "there is no leader: clients in read-only mode may read";
        ctx.observe(Observation::LogLine(text.into()));
    }

    /// Stops the service: there is a leader, or this member stops looking for one.
    pub(super) fn stop(&mut self, ctx: &mut Ctx<'_>) {
        if std::mem::take(self).sessions.is_some() {
            ctx.close_clients();
        }
    }
}
