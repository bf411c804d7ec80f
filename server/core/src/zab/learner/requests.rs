//! What a learner does for clients and observers that are connected to it (upstream `FollowerRequestProcessor`,
//! `ObserverRequestProcessor`, `LearnerZooKeeperServer`).
//!
//! The learner forwards writes, syncs and handshakes to its leader. [`Clients`] remembers who waits, and answers a write when
//! its transaction is applied here. The leader's SYNC names no request, so the learner matches syncs by their order.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{OpCode, SessionId, Zxid};

use super::{Learner, LearnerStage, SyncOrigin, answer_observers};
use crate::effect::{ClientMessage, Effect};
use crate::input::{ClientCommand, ClientRequest, ConnId, LinkEvent, LinkId};
use crate::mutants::{mutant, mutate};
use crate::session::{SessionUpgrade, encode_revalidate};
use crate::shared::Extensions;
use crate::zab::clients::{Clients, PendingSession};
use crate::zab::member::{Ctx, RoleResult};
use crate::zab::observer_master::{Forward, RevalidatedFor};
use crate::zab::packets::{ForwardedRequest, with_data};

impl Learner {
    /// Handles a command of a client that is connected to this member.
    pub(crate) fn client(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, command: ClientCommand) {
        // The learner is still synchronizing, so the client should try another member.
        if self.stage != LearnerStage::Broadcast {
            ctx.member.clients.disconnected(conn);
            Clients::tell(conn, ClientMessage::Close, ctx.out);
            return;
        }

        // The member itself creates, resumes and renews its local sessions. The leader has no part in those commands.
        let Some(command) = ctx.local_client(conn, command) else { return };
        match command {
            ClientCommand::CreateSession { timeout_ms } => self.create_session(ctx, conn, timeout_ms),
            ClientCommand::Reattach { session, timeout_ms } => {
                self.resume_session(ctx, conn, session, timeout_ms);
            }
            ClientCommand::Request(request) => self.client_request(ctx, conn, request),
            ClientCommand::Touch { session, timeout_ms } => self.touch(session, timeout_ms),
            // The client is a proxy that can move its session. The peer records that, so a role has nothing to do.
            ClientCommand::Movable => {}
            ClientCommand::Disconnected => ctx.member.clients.disconnected(conn),
        }
    }

    /// The learner names the session; the leader creates it by a transaction like any other.
    fn create_session(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, timeout_ms: i32) {
        let session = {
            let tree = ctx.member.shared.tree.read();
            self.sessions.next_id(ctx.member.shared.session_tag(), |id| tree.session_timeout(id).is_some())
        };
        ctx.member.clients.creating(session, PendingSession { conn, timeout_ms, since: ctx.now.mono });
        self.open_session(ctx, session, timeout_ms);
    }

    /// Asks the leader whether a client may resume its session. [`Self::session_revalidated`] handles the answer.
    fn resume_session(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, session: SessionId, timeout_ms: i32) {
        let pending = PendingSession { conn, timeout_ms, since: ctx.now.mono };
        ctx.member.clients.reattaching(session, pending, ctx.out);
        if let Some(master) = &mut self.master {
            master.revalidating_here(session);
        }

        *self.revalidating.entry(session).or_default() += 1;
        let data = encode_revalidate(session, timeout_ms);
        self.send(ctx, with_data(PacketType::Revalidate, Zxid(-1), data));
    }

    /// Asks the leader to create a session of the ensemble.
    fn open_session(&self, ctx: &mut Ctx<'_>, session: SessionId, timeout_ms: i32) {
        let body = Bytes::copy_from_slice(&timeout_ms.to_be_bytes());
        let op = OpCode::CreateSession as i32;
        self.send(ctx, ForwardedRequest { session, cxid: 0, op, body, auth: Arc::default() }.encode());
    }

    /// Queues a request for its answer, and forwards it to the leader.
    fn client_request(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, request: ClientRequest) {
        if !ctx.member.clients.owns(conn, request.session) {
            Clients::tell(conn, ClientMessage::Close, ctx.out);
            return;
        }

        // The operation is an extension of ClickHouse Keeper, and the connection has outlived a leader that had those. A Java
        // leader would never answer, so `moved_away` closes the connection.
        let is_unsupported = OpCode::from_i32(request.op).is_some_and(OpCode::is_keepers)
            && ctx.member.shared.extensions() == Extensions::Absent;
        mutate!(mutant!("extensions_to_any_leader") => is_unsupported = false);
        if is_unsupported {
            return ctx.member.clients.moved_away(request.session, ctx.out);
        }

        // A local session needs an upgrade to a session of the ensemble before it can own an ephemeral node.
        let upgrade = ctx.upgrade_for(&request);
        let ClientRequest { session, xid, op, .. } = request;
        let body = request.body.clone();
        let auth = request.auth.clone();
        if op == OpCode::Sync as i32 {
            self.syncs.push_back(SyncOrigin::Client(session));
            // `None`: only the leader's answer shows up to which zxid this member must apply first.
            ctx.member.clients.syncing(conn, request, None);
        } else if upgrade == SessionUpgrade::Forbidden {
            // `localSessionsUpgradingEnabled` is off. The request still goes to the leader, and its failed transaction answers it
            // in the order of its session.
            ctx.member.clients.waiting_for_refusal(conn, request);
        } else {
            ctx.member.clients.waiting(conn, request);
        }

        // A local session becomes one of the ensemble right before the request that needs that.
        if let SessionUpgrade::Needed(timeout_ms) = upgrade {
            self.touch(session, timeout_ms);
            self.open_session(ctx, session, timeout_ms);
        }
        self.send(ctx, ForwardedRequest { session, cxid: xid, op, body, auth }.encode());
    }

    /// The leader has answered whether a client may resume its session: a client of this member, or of an observer.
    pub(super) fn session_revalidated(
        &mut self,
        ctx: &mut Ctx<'_>,
        session: SessionId,
        valid: bool,
        packet: &QuorumPacket,
    ) {
        if let Some(master) = &mut self.master
            && master.revalidated(session, packet, ctx.out) == RevalidatedFor::Observer
        {
            return;
        }

        // Only the answer to the last question is for the connection that waits.
        let unanswered = self.revalidating.remove(&session).unwrap_or(0);
        if unanswered > 1 {
            self.revalidating.insert(session, unanswered - 1);
            return;
        }

        // The zxid of the answer is the transaction that logs the resumption. The connection begins when that is applied.
        if valid && packet.zxid > ctx.member.journal.applied() {
            ctx.member.clients.reattach_at(session, packet.zxid);
        } else {
            ctx.member.clients.reattached(session, valid, ctx.out);
        }
    }

    /// The leader has answered the oldest sync. Every COMMIT before it has already come, but this member may not have
    /// applied them all.
    pub(super) fn sync_settled(&mut self, ctx: &mut Ctx<'_>) {
        let committed = ctx.member.journal.committed();
        let applied = ctx.member.journal.applied();
        match self.syncs.pop_front() {
            Some(SyncOrigin::Client(session)) => {
                ctx.member.clients.settle_sync(session, committed);
                ctx.member.clients.answer_in_turn(applied, ctx.out);
            }
            Some(SyncOrigin::Observer(link)) => {
                self.settled_syncs.push_back((committed, link));
                answer_observers(&mut self.settled_syncs, applied, ctx);
            }
            None => {}
        }
    }

    /// Handles an event of a link from an observer.
    pub(super) fn observer_link(&mut self, ctx: &mut Ctx<'_>, link: LinkId, event: LinkEvent) -> RoleResult {
        // A follower sheds its clients and observers while its disk is slow, so that they go to another
        // member.
        let master = if self.sheds_clients { None } else { self.master.as_mut() };
        let Some(master) = master else {
            if !matches!(event, LinkEvent::Closed { .. }) {
                ctx.out.emit(Effect::Close { link, reason: "not serving observers".into() });
            }
            return Ok(());
        };

        match master.link(ctx, link, event) {
            Some(Forward::Touches(touched)) => {
                for (session, timeout_ms) in touched {
                    self.touch(session, timeout_ms);
                }
            }
            Some(Forward::Sync(packet)) => {
                self.syncs.push_back(SyncOrigin::Observer(link));
                self.send(ctx, packet);
            }
            Some(Forward::Packet(packet)) => self.send(ctx, packet),
            None => {}
        }
        Ok(())
    }
}
