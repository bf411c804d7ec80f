//! Which client connection waits for which transaction.
//!
//! Each session has one queue of requests, and its client gets the answers in that order.
//!
//! - A write waits for its transaction. As in upstream's `CommitProcessor`, a transaction answers the first request in the
//!   queue of its session, and only if the xid is the same. So a request of an earlier connection never gets the answer to a
//!   later one.
//! - A `sync` has no transaction. It is answered in turn: after every write before it and before any behind
//!   it, and when this member has applied what the leader had committed. The close of a local session has no
//!   transaction either, and waits like a `sync` that the leader has answered.
//! - A handshake waits outside the queues, until its session is created or resumed.

mod parking;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use zk_jute::request::{MultiResult, Request, Response};
use zk_jute::txn::{LoggedTxn, Txn};
use zk_jute::{Epoch, ErrorCode, OpCode, Reader, SessionId, Zxid};

use crate::effect::{ClientMessage, Effect, Sink};
use crate::input::{ClientCommand, ClientRequest, ConnId};
use crate::mutants::{mutant, mutate};
use crate::pipeline::keeper_answer;
use crate::time::Instant;
use crate::tree::{AppliedTxn, CarriedRead, SPLIT_CXID};

/// The xid of the transaction without effect that a leader logs when a client resumes its session.
pub(crate) const RESUMED_CXID: i32 = i32::MIN + 1;

/// What a request waits for.
#[derive(Debug)]
enum AwaitedResult {
    /// Its own transaction.
    Txn,
    /// Its own transaction, which fails because a local session may not have ephemeral nodes.
    Refusal,
    /// That it is the first in its queue, and that everything up to `after` is applied here. `after` is `None` until
    /// the leader has answered.
    Turn { response: Response, after: Option<Zxid> },
}

/// A request that waits.
#[derive(Debug)]
struct WaitingRequest {
    conn: ConnId,
    /// A member sends it again if the next leader lacks it.
    request: ClientRequest,
    awaited: AwaitedResult,
}

impl WaitingRequest {
    const fn awaits_txn(&self) -> bool {
        matches!(self.awaited, AwaitedResult::Txn | AwaitedResult::Refusal)
    }

    /// The size of the request if it is a write that will be logged, and otherwise 0.
    fn bytes(&self) -> usize {
        if matches!(self.awaited, AwaitedResult::Txn) { self.request.body.len() } else { 0 }
    }
}

/// A session that waits for its creation or re-attachment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingSession {
    pub conn: ConnId,
    pub timeout_ms: i32,
    pub since: Instant,
}

/// A handshake that resumes a session.
#[derive(Debug)]
struct Resumption {
    pending: PendingSession,
    /// The transaction that logs the resumption, once the leader has named it.
    logged_at: Option<Zxid>,
}

/// The state of a member that keeps its connections open between two leaders.
#[derive(Debug)]
pub(crate) struct ParkedConnections {
    /// When all connections close if no role serves by then.
    pub until: Instant,
    /// When waiting handshakes are ended and proxies get their session handoffs; `None` after that.
    pub long_at: Option<Instant>,
    /// The lost leader is back, and the history has answered each write that it will ever propose.
    pub is_settled: bool,
    /// The epoch of the lost leader.
    pub epoch: Epoch,
    /// The data of `/zookeeper/config`, which can change without a watch event.
    pub configuration: Option<Bytes>,
}

/// Connections of this member and what they wait for. Bound: `ClientConfig::outstanding_max` requests for each connection
/// (`maxCnxns`). Those of a closed connection come on top, until their answers are due or their session ends.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// The connection that may act for each session.
    attached: BTreeMap<SessionId, ConnId>,
    /// The session of each connection, with its timeout.
    sessions: BTreeMap<ConnId, (SessionId, i32)>,
    /// The unanswered requests of each session, oldest first.
    waiting: BTreeMap<SessionId, VecDeque<WaitingRequest>>,
    /// The sessions that have an [`AwaitedResult::Turn`] in their queue, and how many.
    in_turn: BTreeMap<SessionId, usize>,
    creating: BTreeMap<SessionId, PendingSession>,
    reattaching: BTreeMap<SessionId, Resumption>,
    /// The connections of proxies, which can move their session to another member after a session handoff.
    pub movable: BTreeSet<ConnId>,
    /// Set while the connections are parked.
    pub parked: Option<ParkedConnections>,
    /// Commands that wait for a role that takes them, in their order. The limits of the connections bound them.
    pub deferred: VecDeque<(ConnId, ClientCommand)>,
    outstanding: u64,
    outstanding_bytes: usize,
    /// While this is false, no request in `waiting` carries reads. That saves a lookup for each transaction.
    has_reads: bool,
}

impl Clients {
    pub(crate) fn creating(&mut self, session: SessionId, pending: PendingSession) {
        self.creating.insert(session, pending);
    }

    /// The leader is asked whether a client may resume its session. Earlier connections of the session are closed now,
    /// because the leader could not tell their writes from those of the new one.
    pub(crate) fn reattaching(&mut self, session: SessionId, pending: PendingSession, out: &mut dyn Sink) {
        let keeps_connection = mutant!("parked_sessions_revalidated") && self.owns(pending.conn, session);
        if !keeps_connection {
            self.moved_away(session, out);
        }

        if let Some(older) = self.reattaching.insert(session, Resumption { pending, logged_at: None }) {
            Self::tell(older.pending.conn, ClientMessage::Close, out);
        }
    }

    /// The sessions that wait for their creation or resumption.
    pub(crate) fn handshakes(&self) -> impl Iterator<Item = (SessionId, PendingSession)> {
        let resuming = self.reattaching.iter().map(|(session, resumption)| (session, &resumption.pending));
        self.creating.iter().chain(resuming).map(|(session, pending)| (*session, *pending))
    }

    /// The leader has answered whether the session is valid.
    pub(crate) fn reattached(&mut self, session: SessionId, valid: bool, out: &mut dyn Sink) {
        let Some(Resumption { pending, .. }) = self.reattaching.remove(&session) else { return };
        if valid {
            self.attach(session, pending, out);
        } else {
            Self::tell(pending.conn, ClientMessage::SessionInvalid, out);
        }
    }

    /// The session is valid, and its connection is established when `zxid` is applied here.
    pub(crate) fn reattach_at(&mut self, session: SessionId, zxid: Zxid) {
        if let Some(resumption) = self.reattaching.get_mut(&session) {
            resumption.logged_at = Some(zxid);
        }
    }

    /// Binds a session to its connection; an older connection of the session is closed, as upstream does.
    pub(crate) fn attach(&mut self, session: SessionId, pending: PendingSession, out: &mut dyn Sink) {
        if let Some(older) = self.attached.insert(session, pending.conn)
            && older != pending.conn
        {
            self.sessions.remove(&older);
            Self::tell(older, ClientMessage::Close, out);
        }
        self.sessions.insert(pending.conn, (session, pending.timeout_ms));
        Self::tell(pending.conn, ClientMessage::Established { session, timeout_ms: pending.timeout_ms }, out);
    }

    /// True if `conn` may act for `session`.
    pub(crate) fn owns(&self, conn: ConnId, session: SessionId) -> bool {
        self.attached.get(&session) == Some(&conn)
    }

    /// Remembers that a connection waits for the transaction of this request.
    pub(crate) fn waiting(&mut self, conn: ConnId, request: ClientRequest) {
        self.push(WaitingRequest { conn, request, awaited: AwaitedResult::Txn });
    }

    /// The same for a request that will fail: see [`AwaitedResult::Refusal`].
    pub(crate) fn waiting_for_refusal(&mut self, conn: ConnId, request: ClientRequest) {
        self.push(WaitingRequest { conn, request, awaited: AwaitedResult::Refusal });
    }

    /// Remembers that a connection waits for a sync, and for `after` to be applied, if that is known already.
    pub(crate) fn syncing(&mut self, conn: ConnId, request: ClientRequest, after: Option<Zxid>) {
        let path = match Request::decode(OpCode::Sync, &mut Reader::new(request.body.clone())) {
            Ok(Request::Sync { path }) => path,
            _ => Arc::from(""),
        };
        self.in_turn(conn, request, Response::Path(path), after);
    }

    /// Remembers that a connection gets `response` once everything before it is answered and `after` is applied.
    pub(crate) fn in_turn(
        &mut self,
        conn: ConnId,
        request: ClientRequest,
        response: Response,
        after: Option<Zxid>,
    ) {
        *self.in_turn.entry(request.session).or_default() += 1;
        self.push(WaitingRequest { conn, request, awaited: AwaitedResult::Turn { response, after } });
    }

    fn push(&mut self, waiting: WaitingRequest) {
        if self.outstanding == 0 {
            self.has_reads = false;
        }
        self.has_reads |= !waiting.request.reads.is_empty();

        self.outstanding += 1;
        self.outstanding_bytes += waiting.bytes();
        self.waiting.entry(waiting.request.session).or_default().push_back(waiting);
    }

    /// The leader has answered the session's oldest open sync, which is complete once `reached` is applied here.
    pub(crate) fn settle_sync(&mut self, session: SessionId, reached: Zxid) {
        let Some(queue) = self.waiting.get_mut(&session) else { return };
        for waiting in queue {
            if let AwaitedResult::Turn { after, .. } = &mut waiting.awaited
                && after.is_none()
            {
                *after = Some(reached);
                return;
            }
        }
    }

    /// Answers every sync that is the first in its queue and waits for nothing after `applied`.
    pub(crate) fn answer_in_turn(&mut self, applied: Zxid, out: &mut dyn Sink) {
        let sessions: Vec<SessionId> = self.in_turn.keys().copied().collect();
        for session in sessions {
            self.answer_session_in_turn(session, applied, out);
        }
    }

    /// Does the same for one session.
    pub(crate) fn answer_session_in_turn(&mut self, session: SessionId, applied: Zxid, out: &mut dyn Sink) {
        let Some(queue) = self.waiting.get_mut(&session) else { return };
        while let Some(WaitingRequest { awaited: AwaitedResult::Turn { after: Some(after), .. }, .. }) =
            queue.front()
        {
            if *after > applied {
                return;
            }
            let Some(WaitingRequest { conn, request, awaited: AwaitedResult::Turn { response, .. } }) =
                queue.pop_front()
            else {
                return;
            };
            self.outstanding -= 1;
            if let Some(left) = self.in_turn.get_mut(&session) {
                *left -= 1;
                if *left == 0 {
                    self.in_turn.remove(&session);
                }
            }
            Self::tell(conn, ClientMessage::Reply { xid: request.xid, zxid: applied, err: 0, response }, out);
        }
        if queue.is_empty() {
            self.waiting.remove(&session);
        }
    }

    /// Takes the reads that the request of `txn` carries, if it has any.
    pub(crate) fn take_reads(&mut self, txn: &LoggedTxn) -> Option<(ConnId, Vec<Weak<CarriedRead>>)> {
        if !self.has_reads {
            return None;
        }
        let head = self.waiting.get_mut(&SessionId(txn.header.client_id))?.front_mut()?;
        let has_reads = head.request.xid == txn.header.cxid && !head.request.reads.is_empty();
        has_reads.then(|| (head.conn, std::mem::take(&mut head.request.reads)))
    }

    /// A transaction was applied: answers the connection that waits for it.
    pub(crate) fn applied(&mut self, txn: &LoggedTxn, applied: AppliedTxn, out: &mut dyn Sink) {
        let session = SessionId(txn.header.client_id);
        if matches!(txn.txn, Txn::CreateSession { .. }) {
            if let Some(pending) = self.creating.remove(&session) {
                self.attach(session, pending, out);
            }
        } else if txn.header.cxid == RESUMED_CXID && matches!(txn.txn, Txn::Error { err: 0 }) {
            // The session has a new connection, here or at another member. The older one must not write behind it.
            self.moved_away(session, out);
            let logged_at = self.reattaching.get(&session).and_then(|resumption| resumption.logged_at);
            if logged_at == Some(txn.header.zxid) {
                self.reattached(session, true, out);
            }
        } else {
            self.answer(session, txn, applied, out);
        }

        // A transaction of any session can complete a sync. If that sync stayed first in its queue, it would hide the request
        // behind it, whose answer would be lost.
        if !self.in_turn.is_empty() {
            self.answer_in_turn(txn.header.zxid, out);
        }
        if txn.header.op == OpCode::CloseSession as i32 {
            self.session_ended(session, out);
        }
    }

    /// Answers the first request of `session`, if `txn` is its transaction.
    fn answer(&mut self, session: SessionId, txn: &LoggedTxn, applied: AppliedTxn, out: &mut dyn Sink) {
        let Some(queue) = self.waiting.get_mut(&session) else { return };
        let Some(head) = queue.pop_front_if(|head| head.request.xid == txn.header.cxid && head.awaits_txn())
        else {
            return;
        };
        self.outstanding -= 1;
        self.outstanding_bytes -= head.bytes();
        if queue.is_empty() {
            self.waiting.remove(&session);
        }

        if applied.err == ErrorCode::SessionMoved as i32 {
            // As upstream, close the connection instead of answering: the client has already connected to another
            // member.
            Self::tell(head.conn, ClientMessage::Close, out);
            return;
        }

        // A failed multi still has a result for each part.
        let response = if applied.err == 0 || matches!(applied.response, Response::Multi(_)) {
            applied.response
        } else {
            Response::Empty
        };
        let (err, response) = match head.awaited {
            AwaitedResult::Refusal => refused(applied.err, response),
            AwaitedResult::Txn | AwaitedResult::Turn { .. } => (applied.err, response),
        };
        // A write in the dialect of ClickHouse Keeper is logged as upstream's multi, and answered in its own form.
        let (err, response) = match (OpCode::from_i32(head.request.op), &txn.txn, response) {
            (Some(op), Txn::Multi(entries), Response::Multi(results)) if op.is_keepers() => {
                keeper_answer(op, &head.request.body, entries, results)
            }
            (.., response) => (err, response),
        };

        let zxid = txn.header.zxid;
        Self::tell(head.conn, ClientMessage::Reply { xid: head.request.xid, zxid, err, response }, out);
    }

    /// The session has ended: its connection is closed, and its requests get no answer.
    pub(crate) fn session_ended(&mut self, session: SessionId, out: &mut dyn Sink) {
        self.moved_away(session, out);

        self.in_turn.remove(&session);
        if let Some(queue) = self.waiting.remove(&session) {
            self.outstanding -= queue.len() as u64;
            self.outstanding_bytes -= queue.iter().map(WaitingRequest::bytes).sum::<usize>();
        }
    }

    /// A `closeSession` with the xid 0, or a session's first chunk, is proposed. Either can be an expiry, so the connection
    /// closes at once, unless the client has asked for the close and waits for the answer.
    pub(crate) fn expiring(&mut self, session: SessionId, xid: i32, out: &mut dyn Sink) {
        // All chunks have this xid and not the client's, so any waiting `closeSession` counts as their request.
        let is_chunk = xid == SPLIT_CXID;
        let mut requests = self.waiting.get(&session).into_iter().flatten().map(|waiting| &waiting.request);
        let has_asked = requests
            .any(|request| request.xid == xid || (is_chunk && request.op == OpCode::CloseSession as i32));
        if !has_asked {
            self.moved_away(session, out);
        }
    }

    /// The expiry of `session` is on its way to this member. An earlier answer that opens the session may be on its way too.
    pub(crate) fn expiry_announced(&mut self, session: SessionId, out: &mut dyn Sink) {
        // The announcement names no xid, so it is treated as a chunk: a client that has asked for the close keeps its connection.
        self.expiring(session, SPLIT_CXID, out);
        let resuming = self.reattaching.remove(&session).map(|resumption| resumption.pending);
        for pending in resuming.into_iter().chain(self.creating.remove(&session)) {
            Self::tell(pending.conn, ClientMessage::Close, out);
        }
    }

    /// Closes the connection of a session that does not go on there. Its requests stay in the queue.
    pub(crate) fn moved_away(&mut self, session: SessionId, out: &mut dyn Sink) {
        if let Some(conn) = self.attached.remove(&session) {
            self.sessions.remove(&conn);
            Self::tell(conn, ClientMessage::Close, out);
        }
    }

    /// The connection is closed. Its requests stay in the queue, so that the order of the session's queue holds. The code that
    /// owns the sockets drops the answers, because it does not know the connection any more.
    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        if let Some((session, _)) = self.sessions.remove(&conn)
            && self.attached.get(&session) == Some(&conn)
        {
            self.attached.remove(&session);
        }
        self.movable.remove(&conn);
        self.creating.retain(|_, pending| pending.conn != conn);
        self.reattaching.retain(|_, resumption| resumption.pending.conn != conn);
    }

    /// Requests not yet answered.
    pub(crate) const fn outstanding(&self) -> u64 {
        self.outstanding
    }

    /// Bytes of the writes among them, without those that wait for a refusal.
    pub(crate) const fn outstanding_bytes(&self) -> usize {
        self.outstanding_bytes
    }

    /// Sends a session handoff to each connection of a proxy that has no unanswered request here, so that its session can move.
    /// With an open write, the proxy could not tell whether to repeat it (invariant 24).
    pub(crate) fn send_handoff(&mut self, out: &mut dyn Sink) {
        let is_free = |session: &SessionId, conn: &mut ConnId| {
            let has_open_requests = self.waiting.contains_key(session);
            mutate!(mutant!("farewell_with_open_writes") => has_open_requests = false);
            self.movable.contains(conn) && !has_open_requests
        };
        for (_, conn) in self.attached.extract_if(.., is_free) {
            self.sessions.remove(&conn);
            Self::tell(conn, ClientMessage::Handoff, out);
        }
    }

    /// The role ended, and all clients are disconnected.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn tell(conn: ConnId, message: ClientMessage, out: &mut dyn Sink) {
        out.emit(Effect::Client { conn, message });
    }
}

/// The leader does not know a local session and answers `SessionExpired`. The client gets `EphemeralOnLocalSession`
/// instead. (Upstream's `FinalRequestProcessor` does that for single requests, and for a `multi` only at the leader.)
fn refused(err: i32, response: Response) -> (i32, Response) {
    const UNKNOWN: i32 = ErrorCode::SessionExpired as i32;
    const REFUSED: i32 = ErrorCode::EphemeralOnLocalSession as i32;
    let named =
        |result| if result == MultiResult::Error(UNKNOWN) { MultiResult::Error(REFUSED) } else { result };
    let response = match response {
        Response::Multi(results) => Response::Multi(results.into_iter().map(named).collect()),
        other => other,
    };
    (if err == UNKNOWN { REFUSED } else { err }, response)
}

#[cfg(test)]
mod tests {
    use zk_jute::txn::TxnHeader;

    use super::*;

    const CONN: ConnId = ConnId(7);
    const SESSION: SessionId = SessionId(1);

    fn done(clients: &mut Clients, session: SessionId, cxid: i32, zxid: i64, txn: Txn) -> Vec<i32> {
        let op = if matches!(txn, Txn::CreateSession { .. }) { OpCode::CreateSession } else { OpCode::Error };
        let header = TxnHeader { client_id: session.0, cxid, zxid: Zxid(zxid), time: 0, op: op as i32 };
        let applied = AppliedTxn {
            err: 0,
            response: Response::Empty,
            events: crate::watch::Events::default(),
            digest_mismatch: None,
            session: None,
        };
        let mut out = Vec::new();
        clients.applied(&LoggedTxn::new(header, txn, None), applied, &mut out);
        let answered = |effect: Effect| match effect {
            Effect::Client { message: ClientMessage::Reply { xid, .. }, .. } => Some(xid),
            _ => None,
        };
        out.into_iter().filter_map(answered).collect()
    }

    /// Found by seed 636: the sync waited for the creation of another client's session, and stayed first in its queue
    /// after that was applied. The answer of the create behind it was lost.
    #[test]
    fn a_sync_that_waits_for_the_creation_of_a_session_hides_no_request_behind_it() {
        let mut clients = Clients::default();
        let request = |xid| ClientRequest {
            session: SESSION,
            xid,
            op: 0,
            body: "body".into(),
            auth: Arc::default(),
            reads: Vec::new(),
        };
        clients.syncing(CONN, request(1), Some(Zxid(4)));
        clients.waiting(CONN, request(2));
        assert_eq!(done(&mut clients, SessionId(2), 0, 4, Txn::CreateSession { timeout_ms: 1 }), [1]);
        assert_eq!(done(&mut clients, SESSION, 2, 5, Txn::Error { err: 0 }), [2]);
        assert_eq!((clients.outstanding(), clients.outstanding_bytes()), (0, 0));
    }
}
