//! What a leader does for its own clients, and for sessions that resume at any member.

use zk_jute::quorum::PacketType;
use zk_jute::{OpCode, SessionId, Zxid};

use super::Leader;
use super::barriers::Answer;
use crate::effect::ClientMessage;
use crate::input::{ClientCommand, ConnId, LinkId};
use crate::session::encode_revalidate_reply;
use crate::zab::base::{Ctx, RoleResult};
use crate::zab::clients::{Clients, PendingSession};
use crate::zab::packets::with_data;
use crate::zab::primary::sync_path;

impl Leader {
    /// A client connected to this member.
    pub(crate) fn client(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, command: ClientCommand) -> RoleResult {
        let disconnected = matches!(command, ClientCommand::Disconnected);
        let closed = self.is_resigning() && !disconnected;
        if let ClientCommand::Request(request) = &command {
            self.prepare_reconfig(ctx, request.op, &request.body);
        }
        let Some(primary) = self.primary.as_mut().filter(|_| !closed) else {
            Clients::tell(conn, ClientMessage::Close, ctx.out);
            return Ok(());
        };
        match ctx.local_client(conn, command) {
            None => {}
            Some(ClientCommand::Reattach { session, timeout_ms }) => {
                if primary.revalidate(session, timeout_ms, ctx.base.my_id(), ctx) {
                    ctx.base.clients.attach(session, PendingSession { conn, timeout_ms }, ctx.out);
                } else {
                    self.answer_when_confirmed(ctx, Answer::ExpiredHere(conn));
                }
            }
            Some(ClientCommand::Request(sync))
                if sync.op == OpCode::Sync as i32 && ctx.base.clients.owns(conn, sync.session) =>
            {
                ctx.base.clients.syncing(sync.session, conn, sync.xid, sync_path(&sync.body), None);
                self.answer_when_confirmed(ctx, Answer::SyncHere(sync.session));
            }
            Some(command) => {
                let txns = primary.client(ctx, conn, command)?;
                self.propose(ctx, &txns);
            }
        }
        Ok(())
    }

    /// A client wants to resume its session at the learner of `link`.
    pub(super) fn resume_at(&mut self, ctx: &mut Ctx<'_>, link: LinkId, session: SessionId, timeout_ms: i32) {
        let (Some(handler), Some(primary)) = (self.handlers.get(&link), &mut self.primary) else { return };
        if primary.revalidate(session, timeout_ms, handler.sid, ctx) {
            let reply = encode_revalidate_reply(session, true);
            handler.send(with_data(PacketType::Revalidate, Zxid(-1), reply), ctx.out);
        } else {
            self.answer_when_confirmed(ctx, Answer::ExpiredAt(link, session));
        }
    }
}
