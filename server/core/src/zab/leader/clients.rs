//! What a leader does for its own clients, and for sessions that resume at any member.
//!
//! [`Primary`](crate::zab::primary::Primary) turns writes into transactions, and the leader proposes them. A `sync` and a
//! resumption need the other members, so the leader handles those itself.
//!
//! A long request gets its zxid when its job ends, so whatever must follow it first calls
//! [`Leader::submit_long_now`].
//!
//! While the leader [resigns](Leader::is_resigning), it proposes no more requests, because its successor has
//! to catch up with its log.

use zk_jute::quorum::PacketType;
use zk_jute::{OpCode, SessionId, Zxid};

use super::Leader;
use super::rounds::DeferredAnswer;
use crate::effect::ClientMessage;
use crate::input::{ClientCommand, ConnId, LinkId};
use crate::job::{JobId, PreparedTxn};
use crate::mutants::{mutant, mutate};
use crate::session::encode_revalidate_reply;
use crate::zab::clients::{Clients, PendingSession};
use crate::zab::member::{Ctx, RoleEnd, RoleResult};
use crate::zab::packets::with_data;

impl Leader {
    /// Takes in a command of a client that is connected to this member. During a handover, only touches come here.
    pub(crate) fn client(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, command: ClientCommand) -> RoleResult {
        // Requests and resumptions are ordered: they must follow all earlier writes.
        if command.is_ordered() {
            self.submit_long_now(ctx)?;
        }
        // A reconfiguration is checked against the connected members first, because its transaction carries the result.
        if let ClientCommand::Request(request) = &command {
            self.prepare_reconfig(ctx, request.op, &request.body);
        }

        // The leader has no primary, and serves nobody, until a quorum has its history.
        let Some(primary) = &mut self.primary else {
            Clients::tell(conn, ClientMessage::Close, ctx.out);
            return Ok(());
        };
        // The handshakes, touches and close of a local session need no transaction, and end here.
        let Some(command) = ctx.local_client(conn, command) else { return Ok(()) };

        match command {
            ClientCommand::Reattach { session, timeout_ms } => {
                self.resume_here(ctx, conn, session, timeout_ms)?
            }
            // A leader that is cut off must not answer a `sync`, or its client would read stale data. So the answer waits until a
            // quorum has confirmed the leader, and `None` leaves its zxid open until then.
            ClientCommand::Request(sync)
                if sync.op == OpCode::Sync as i32 && ctx.member.clients.owns(conn, sync.session) =>
            {
                let answer = DeferredAnswer::SyncHere(sync.session);
                ctx.member.clients.syncing(conn, sync, None);
                self.answer_when_confirmed(ctx, answer);
            }
            command => {
                let txns = primary.client(ctx, conn, command)?;
                self.propose(ctx, &txns);
            }
        }
        Ok(())
    }

    /// Proposes the long request that a job has prepared. A leader that resigns drops the result.
    pub(crate) fn prepared(&mut self, ctx: &mut Ctx<'_>, job: JobId, made: PreparedTxn) -> RoleResult {
        if self.is_resigning() {
            return Ok(());
        }
        let Some(primary) = &mut self.primary else { return Ok(()) };

        let txns = primary.prepared(ctx, job, made);
        self.propose(ctx, &txns);

        // The server's own requests, such as expiries, have waited for the job, and come before the next long request.
        self.submit_due(ctx)
    }

    /// Proposes the long request, if there is one, without waiting for its job. Call it before anything that must follow all
    /// requests so far. It does nothing once the leader resigns, so `resign` calls it first.
    pub(super) fn submit_long_now(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        if self.is_resigning() {
            return Ok(());
        }

        if let Some(primary) = &mut self.primary
            && primary.has_long_request()
        {
            let txns = primary.submit_long_now(ctx)?;
            self.propose(ctx, &txns);
        }
        Ok(())
    }

    /// Resumes a session for a client of this member, or says that it has expired.
    fn resume_here(
        &mut self,
        ctx: &mut Ctx<'_>,
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
    ) -> RoleResult {
        let Some(primary) = &mut self.primary else { return Ok(()) };
        let is_open = primary.revalidate(session, timeout_ms, ctx.member.my_id(), ctx);

        // Either answer can outlast this role, and the next one must then know of the handshake.
        let pending = PendingSession { conn, timeout_ms, since: ctx.now.mono };
        ctx.member.clients.reattaching(session, pending, ctx.out);
        if !is_open {
            // The answer waits until the close is committed, because the client then expects that its ephemeral nodes are gone.
            self.answer_expired(ctx, session, DeferredAnswer::ExpiredHere(session));
            return Ok(());
        }

        match self.log_resumption(ctx, session)? {
            Some(zxid) => ctx.member.clients.reattach_at(session, zxid),
            None => {
                let is_valid = true;
                ctx.member.clients.reattached(session, is_valid, ctx.out);
            }
        }
        Ok(())
    }

    /// Resumes a session for a client of the learner of `link`, or says that it has expired.
    pub(super) fn resume_at(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        session: SessionId,
        timeout_ms: i32,
    ) -> RoleResult {
        // The learner has to ask the next leader.
        if self.is_resigning() {
            return Ok(());
        }

        self.submit_long_now(ctx)?;
        let (Some(learner), Some(primary)) = (self.handlers.get(&link), &mut self.primary) else {
            return Ok(());
        };
        if !primary.revalidate(session, timeout_ms, learner.sid, ctx) {
            self.answer_expired(ctx, session, DeferredAnswer::ExpiredAt(link, session));
            return Ok(());
        }

        // A logged resumption is answered after its commit, and the answer names its zxid. Otherwise the learner hears at once
        // that the session is valid.
        if self.log_resumption(ctx, session)?.is_some() {
            self.answer_when_confirmed(ctx, DeferredAnswer::ResumedAt(link, session));
        } else {
            let reply = encode_revalidate_reply(session, true);
            self.send_to(ctx, link, with_data(PacketType::Revalidate, Zxid(-1), reply));
        }
        Ok(())
    }

    /// Proposes the record of a resumption if members may park connections, and returns its zxid.
    ///
    /// Each member that applies the record closes older connections of the session. So a parked connection repeats no write
    /// after its session has moved (invariant 23).
    fn log_resumption(&mut self, ctx: &mut Ctx<'_>, session: SessionId) -> Result<Option<Zxid>, RoleEnd> {
        let is_needed = ctx.member.config.hold_connections;
        mutate!(mutant!("resumptions_not_logged") => is_needed = false);
        if !is_needed {
            return Ok(None);
        }
        let Some(primary) = &mut self.primary else { return Ok(None) };

        let txn = primary.log_resumption(ctx, session)?;
        self.propose(ctx, std::slice::from_ref(&txn));
        Ok(Some(txn.header.zxid))
    }
}
