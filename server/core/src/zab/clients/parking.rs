//! The requests of parked connections. Each write happens once (invariant 23).
//!
//! When the next epoch serves, a write of the last one is in the history or never will be. The synchronization has answered
//! those in the history, which are a prefix of each session's queue. The member sends the rest again, or closes the connection
//! where that is not safe (`repeat_unanswered`). The same holds in the same epoch, once the member has applied all that the
//! leader had proposed when the member came back.

use zk_jute::txn::LoggedTxn;
use zk_jute::{Epoch, OpCode, SessionId, Zxid};

use super::{AwaitedResult, Clients, PendingSession, WaitingRequest};
use crate::effect::{ClientMessage, Sink};
use crate::input::{ClientCommand, ConnId};
use crate::mutants::mutant;

impl Clients {
    /// Handles UPTODATE from a leader of `epoch`, which had `proposed` up to that zxid by then. Returns the zxid that the member
    /// must apply before the parking ends.
    pub(crate) fn settle(&mut self, epoch: Epoch, proposed: Option<Zxid>) -> Zxid {
        let Some(parked) = &mut self.parked else { return Zxid::ZERO };

        // Only the leader of the same epoch can still commit a write that this member has forwarded.
        let proposed = if parked.epoch == epoch { proposed } else { None };
        // The member may send writes again in the same epoch only if the leader has said how much it has
        // proposed. A Java leader does not, so the first copy of a write might still commit.
        parked.is_settled = proposed.is_some();

        // If no request waits for an answer, the member sends none again, and need not wait for the leader's proposals.
        if self.outstanding == 0 || mutant!("repeats_in_same_epoch") {
            return Zxid::ZERO;
        }
        proposed.unwrap_or(Zxid::ZERO)
    }

    /// Closes the connections that wait for their sessions, when the parking has lasted long. Their clients may have turned to
    /// another member, and a late resumption would take the session from the next connection of its client.
    pub(crate) fn end_handshakes(&mut self, out: &mut dyn Sink) {
        let resuming =
            std::mem::take(&mut self.reattaching).into_values().map(|resumption| resumption.pending);
        for pending in std::mem::take(&mut self.creating).into_values().chain(resuming) {
            Self::tell(pending.conn, ClientMessage::Close, out);
        }

        self.deferred.retain(|(conn, command)| {
            let is_handshake =
                matches!(command, ClientCommand::CreateSession { .. } | ClientCommand::Reattach { .. });
            if is_handshake {
                Self::tell(*conn, ClientMessage::Close, out);
            }
            !is_handshake
        });
    }

    /// Answers the syncs that stand before the request of `txn`, which is applied next, after `applied`. The lost leader may have
    /// committed a write and not answered a sync before it. That commit confirms the sync, which would otherwise stay first in the
    /// queue and hide the write.
    pub(crate) fn answer_syncs_before(&mut self, txn: &LoggedTxn, applied: Zxid, out: &mut dyn Sink) {
        if self.parked.is_none() {
            return;
        }
        let session = SessionId(txn.header.client_id);
        let Some(queue) = self.waiting.get_mut(&session) else { return };
        let Some(first_write) = queue.iter().position(WaitingRequest::awaits_txn) else { return };
        if queue[first_write].request.xid != txn.header.cxid {
            return;
        }

        // A sync waits for its `Turn`: until it is first in its queue, and `after` is applied. The leader's answer would
        // set `after`.
        for waiting in queue.range_mut(..first_write) {
            if let AwaitedResult::Turn { after, .. } = &mut waiting.awaited {
                *after = Some(applied);
            }
        }
        self.answer_session_in_turn(session, applied, out);
    }

    /// Puts what the lost leader has not answered before the deferred commands, and returns those requests by session and
    /// xid. `may_repeat` is false for a session if the first copy of a write could still commit, or the session does not exist.
    /// Its connection then closes instead.
    pub(crate) fn repeat_unanswered(
        &mut self,
        may_repeat: impl Fn(SessionId) -> bool,
        out: &mut dyn Sink,
    ) -> Vec<(SessionId, i32)> {
        let mut commands = Vec::new();
        let mut repeated = Vec::new();

        for (session, mut queue) in std::mem::take(&mut self.waiting) {
            // A connection that no longer has the session may not act for it, so its requests are dropped.
            queue.retain(|waiting| self.owns(waiting.conn, session));

            // The next leader may complete a reconfiguration that is not in its log, so a second copy could take effect again.
            // `moved_away` closes the connection.
            let reconfigures = queue.iter().any(|waiting| waiting.request.op == OpCode::Reconfig as i32);
            if !queue.is_empty() && (reconfigures || !may_repeat(session)) {
                self.moved_away(session, out);
                continue;
            }

            for WaitingRequest { conn, request, .. } in queue {
                repeated.push((session, request.xid));
                commands.push((conn, ClientCommand::Request(request)));
            }
        }
        self.in_turn.clear();
        self.outstanding = 0;
        self.outstanding_bytes = 0;

        // Only handshakes ask the new leader for their sessions. If an established connection asked too, it would take
        // its session back from a newer connection that its client has opened to another member.
        for PendingSession { conn, timeout_ms, .. } in std::mem::take(&mut self.creating).into_values() {
            commands.push((conn, ClientCommand::CreateSession { timeout_ms }));
        }
        for (session, resumption) in std::mem::take(&mut self.reattaching) {
            let PendingSession { conn, timeout_ms, .. } = resumption.pending;
            commands.push((conn, ClientCommand::Reattach { session, timeout_ms }));
        }
        if mutant!("parked_sessions_revalidated") {
            let again = |(session, conn): (&SessionId, &ConnId)| {
                (*conn, ClientCommand::Reattach { session: *session, timeout_ms: 4_000 })
            };
            commands.splice(..0, self.attached.iter().map(again));
        }

        for command in commands.into_iter().rev() {
            self.deferred.push_front(command);
        }

        // The leader may not have got the last touches, and the member drops those of parked connections.
        for (conn, &(session, timeout_ms)) in &self.sessions {
            self.deferred.push_front((*conn, ClientCommand::Touch { session, timeout_ms }));
        }
        repeated
    }
}
