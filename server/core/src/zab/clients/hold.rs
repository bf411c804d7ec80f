//! The requests of connections that outlive a change of leader.
//!
//! When the next epoch serves, a write of the last one is in the history or never will be. The synchronization has answered
//! those in the history, which are a prefix of each session's queue. The member sends the rest again.

use zk_jute::txn::LoggedTxn;
use zk_jute::{OpCode, SessionId};

use super::{Awaited, Clients, PendingSession, Waiting};
use crate::effect::Sink;
use crate::input::{ClientCommand, ConnId};
use crate::mutants::mutant;

impl Clients {
    /// The lost leader may have committed a write and not answered a sync before it. That commit confirms the sync.
    pub(super) fn answer_syncs_before(&mut self, session: SessionId, txn: &LoggedTxn, out: &mut dyn Sink) {
        let Some(queue) = self.waiting.get_mut(&session) else { return };
        let write = queue.iter().position(|waiting| !matches!(waiting.awaited, Awaited::Turn { .. }));
        let Some(at) = write.filter(|at| queue[*at].request.xid == txn.header.cxid) else { return };
        for waiting in queue.range_mut(..at) {
            if let Awaited::Turn { after, .. } = &mut waiting.awaited {
                *after = Some(txn.header.zxid);
            }
        }
        self.answer_session_in_turn(session, txn.header.zxid, out);
    }

    /// Puts what the lost leader has not answered before the deferred commands, and returns those requests by session and
    /// xid. If `may_repeat` is false for a session, its connection closes instead.
    pub(crate) fn repeat_unanswered(
        &mut self,
        may_repeat: impl Fn(SessionId) -> bool,
        out: &mut dyn Sink,
    ) -> Vec<(SessionId, i32)> {
        let (mut commands, mut repeated) = (Vec::new(), Vec::new());
        for (session, mut queue) in std::mem::take(&mut self.waiting) {
            queue.retain(|waiting| self.owns(waiting.conn, session));
            // The next leader may complete a reconfiguration that is not in its log.
            let reconfigures = queue.iter().any(|waiting| waiting.request.op == OpCode::Reconfig as i32);
            if !queue.is_empty() && (reconfigures || !may_repeat(session)) {
                self.moved_away(session, out);
                continue;
            }
            for Waiting { conn, request, .. } in queue {
                repeated.push((session, request.xid));
                commands.push((conn, ClientCommand::Request(request)));
            }
        }
        self.in_turn.clear();
        (self.outstanding, self.outstanding_bytes) = (0, 0);
        for PendingSession { conn, timeout_ms } in std::mem::take(&mut self.creating).into_values() {
            commands.push((conn, ClientCommand::CreateSession { timeout_ms }));
        }
        // Only handshakes ask again. An established connection would take its session from a newer one.
        for (session, (PendingSession { conn, timeout_ms }, _)) in std::mem::take(&mut self.reattaching) {
            commands.push((conn, ClientCommand::Reattach { session, timeout_ms }));
        }
        if mutant!("held_sessions_revalidated") {
            let again = |(session, conn): (&SessionId, &ConnId)| {
                (*conn, ClientCommand::Reattach { session: *session, timeout_ms: 4_000 })
            };
            commands.splice(..0, self.attached.iter().map(again));
        }
        commands.into_iter().rev().for_each(|command| self.deferred.push_front(command));
        // The leader may not have got the last touches, and a hold drops them.
        for (conn, &(session, timeout_ms)) in &self.sessions {
            self.deferred.push_front((*conn, ClientCommand::Touch { session, timeout_ms }));
        }
        repeated
    }
}
