//! Handles each request of an established session (upstream `ZooKeeperServer.processPacket`,
//! `submitRequestNow`).
//!
//! Each answer goes through the [`Fifo`](super::fifo::Fifo), also an error that is found here, so it keeps
//! its place in the order. Only a ping may overtake, and only if the oldest request is already late.

use bytes::Bytes;
use zk_jute::proxy::RESUME_WATCHES;
use zk_jute::records::Id;
use zk_jute::request::{MultiHeader, Request, RequestHeader, next_part};
use zk_jute::{ErrorCode, OpCode, Reader, Writer};

use super::fifo::{FifoStep, QueuedRead, ReadyReply, ReceivedRequest};
use super::{ClientConn, CloseReason, eager};
use crate::input::{ClientCommand, ClientRequest};
use crate::pipeline::auth::{AuthRefusal, authenticate, authenticate_by_key};
use crate::shared::Service;
use crate::time::Now;
use crate::tree::decode;

/// Bodies below this are copied out of the buffer they came in, which is no smaller: a slice of it would hold
/// all of it for as long as the request waits or its transaction is in memory.
const COPIED_BELOW: usize = 64 << 10;
/// The work of a login, and the bytes of a write that are as much work as a visited node.
const LOGIN_WORK: usize = 256;
const BYTES_AS_WORK: usize = 256;
/// zxid of what belongs to no transaction.
pub(super) const NO_ZXID: i64 = -1;

/// What to do with an operation code.
enum RequestKind {
    Write(OpCode),
    CloseSession,
    Read(OpCode),
    Ping,
    Auth,
    Sasl,
    ResumeWatches,
    /// Unknown, or not for clients.
    Unimplemented,
    /// The server's own way to remove a container that is empty. A client that could send it would need no
    /// permission (upstream since 3.9.6).
    Internal,
}

impl RequestKind {
    /// Upstream lets clients send `createSession` too, although no client does. It would change the owner of
    /// sessions.
    const fn of(op: OpCode) -> Self {
        match op {
            OpCode::Create
            | OpCode::Create2
            | OpCode::CreateContainer
            | OpCode::CreateTtl
            | OpCode::Delete
            | OpCode::SetData
            | OpCode::SetAcl
            | OpCode::Sync
            | OpCode::Multi
            | OpCode::Reconfig
            | OpCode::KeeperMulti
            | OpCode::CreateIfNotExists
            | OpCode::CheckNotExists
            | OpCode::CheckStat
            | OpCode::TryRemove
            | OpCode::RemoveRecursive => Self::Write(op),
            OpCode::CloseSession => Self::CloseSession,
            OpCode::Exists
            | OpCode::GetData
            | OpCode::GetAcl
            | OpCode::GetChildren
            | OpCode::GetChildren2
            | OpCode::MultiRead
            | OpCode::CheckWatches
            | OpCode::RemoveWatches
            | OpCode::SetWatches
            | OpCode::SetWatches2
            | OpCode::GetEphemerals
            | OpCode::GetAllChildrenNumber
            | OpCode::AddWatch
            | OpCode::WhoAmI
            | OpCode::KeeperMultiRead
            | OpCode::FilteredList
            | OpCode::ListWithData
            | OpCode::ListRecursive => Self::Read(op),
            OpCode::DeleteContainer => Self::Internal,
            OpCode::Ping => Self::Ping,
            OpCode::Auth => Self::Auth,
            OpCode::Sasl => Self::Sasl,
            OpCode::Notification | OpCode::Check | OpCode::CreateSession | OpCode::Error => {
                Self::Unimplemented
            }
        }
    }
}

pub(super) const fn is_write(op: OpCode) -> bool {
    matches!(RequestKind::of(op), RequestKind::Write(_))
}

impl ClientConn {
    pub(super) fn on_request(&mut self, now: Now, frame: Bytes) {
        if self.shared.service() == Service::Nothing {
            return self.end_service(now);
        }

        let mut reader = Reader::new(frame.clone());
        let RequestHeader { xid, op } = match self.wire.read_header(&mut reader) {
            Ok(header) => header,
            Err(error) => return self.close(CloseReason::BadHeader(error)),
        };
        self.touch(now);

        if !self.flow.take_large(frame.len()) {
            return self.close(CloseReason::LargeRequest(frame.len()));
        }
        let received =
            ReceivedRequest { at: now.mono, bytes: frame.len(), large: self.flow.large_bytes(frame.len()) };
        let is_login = [OpCode::Auth as i32, OpCode::Sasl as i32].contains(&op);
        self.time_slice.spend(if is_login { LOGIN_WORK } else { 1 + frame.len() / BYTES_AS_WORK });

        if !self.is_admitted() && !is_login {
            let reply = empty_reply(xid, op, 0, ErrorCode::SessionClosedRequireAuth);
            return self.refuse(self.missing_login(), Some((received, reply)));
        }

        let body = reader.rest();
        let known_op = self.wire.operation(op);
        if !self.count_guest_in_chroot(op, &body) {
            return;
        }
        self.count_request(op, &body, frame.len());

        // Only the dialect of ClickHouse Keeper lets such a packet come this far.
        if frame.len() > self.config.rules.max_buffer && known_op != Some(OpCode::KeeperMultiRead) {
            return self.answer(received, failure_reply(xid, op, body, (0, ErrorCode::BadArguments)));
        }

        let kind = match known_op {
            Some(code) => RequestKind::of(code),
            None if op == RESUME_WATCHES => RequestKind::ResumeWatches,
            None => RequestKind::Unimplemented,
        };
        match kind {
            RequestKind::Write(code) => self.on_write(received, xid, code, body),
            RequestKind::CloseSession => {
                self.ending.end_input();
                self.on_write(received, xid, OpCode::CloseSession, body);
            }
            RequestKind::Read(code) => self.on_read(received, xid, code, Ok(body)),
            RequestKind::Ping if self.ping_overtakes(now) => {
                self.wire.answer_last_first();
                self.ping(now, now.mono);
            }
            RequestKind::Ping => self.fifo.push_local(received, FifoStep::Ping),
            RequestKind::Auth => self.on_auth(received, xid, body),
            RequestKind::Sasl => self.on_sasl(received, xid, body),
            RequestKind::ResumeWatches if self.mobility.is_movable() => {
                self.fifo.push_local(received, FifoStep::ResumeWatches { xid, body });
            }
            // As upstream, close the connection without an answer.
            RequestKind::Internal => self.close(CloseReason::Unimplemented(op)),
            RequestKind::ResumeWatches | RequestKind::Unimplemented => {
                self.ending.end_input();
                let then_close = Some(CloseReason::Unimplemented(op));
                self.answer(
                    received,
                    ReadyReply { then_close, ..empty_reply(xid, op, NO_ZXID, ErrorCode::Unimplemented) },
                );
            }
        }
    }

    /// A client gives up a server that answers nothing for two thirds of its timeout. So a ping does not wait
    /// behind a request that is already late. A standalone server has no lease, which would show that it can
    /// still answer a write.
    fn ping_overtakes(&self, now: Now) -> bool {
        let is_late = |since| now.mono.ms_since(since) >= self.longest_wait_ms() / 2;
        (self.config.timing.is_some() || self.fifo.next_read().is_some())
            && self.fifo.oldest().is_some_and(is_late)
            && self.flow.answers_pings(&self.fifo)
            && !self.output_full()
    }

    /// Sends a request in the name of the client, which must not get the answer.
    pub(super) fn send_own(&mut self, xid: i32, op: OpCode, body: Bytes) {
        self.on_write(ReceivedRequest { at: self.liveness.last_heard(), bytes: 0, large: 0 }, xid, op, body);
    }

    fn on_read(&mut self, received: ReceivedRequest, xid: i32, op: OpCode, body: Result<Bytes, ErrorCode>) {
        // A read that is carried out at once needs no copy.
        let body = if self.fifo.is_empty() { body } else { body.map(copy_if_small) };
        self.fifo.push_local(
            received,
            FifoStep::Read(QueuedRead { xid, op, body, ids: self.identity.ids().clone(), carried: None }),
        );
    }

    /// A write that is refused here is answered as a read that fails: in the order of the requests, with the
    /// zxid this server is at.
    fn on_write(&mut self, mut received: ReceivedRequest, xid: i32, op: OpCode, body: Bytes) {
        // A sync is answered with its path and never prepared, so a malformed one has to be found here.
        if op == OpCode::Sync
            && let Err(code) = decode(OpCode::Sync, body.clone())
        {
            return self.on_read(received, xid, op, Err(code));
        }
        if self.session.is_read_only() && op != OpCode::CloseSession {
            return self.on_read(received, xid, op, Err(ErrorCode::NotReadOnly));
        }
        if let Err(failure) = self.identity.chroots().check(op, &body) {
            return self.answer(received, failure_reply(xid, op as i32, body, failure));
        }
        if self.config.rules.eager_acl_check
            && let Err(code) = eager::check(&self.shared, &self.config.rules, self.identity.ids(), op, &body)
        {
            return self.answer(received, empty_reply(xid, op as i32, 0, code));
        }

        let (session, body, auth) = (self.session.id(), copy_if_small(body), self.identity.ids().clone());
        received.bytes += auth.iter().map(Id::text_len).sum::<usize>();
        let request = ClientRequest { session, xid, op: op as i32, body, auth, reads: Vec::new() };

        let at_once = !self.fifo.holds_writes_back() && self.flow.take_place();
        if let Some(request) = self.fifo.push_write(received, request, at_once) {
            self.commands.push(ClientCommand::Request(request));
        }
    }

    /// New identities count for everything behind this packet; the reply keeps its place in the order.
    fn on_auth(&mut self, received: ReceivedRequest, xid: i32, body: Bytes) {
        let op = OpCode::Auth as i32;
        let failure = Some((received, empty_reply(xid, op, 0, ErrorCode::AuthFailed)));
        let Ok(Request::Auth { scheme, auth, .. }) = decode(OpCode::Auth, body) else {
            return self.refuse(CloseReason::AuthFailed("malformed packet".into()), failure);
        };

        let proved = match &*scheme {
            "key" if self.config.rules.key => {
                let tree = self.shared.tree.read();
                authenticate_by_key(tree.node("/key").and_then(|node| node.data()), &auth)
            }
            // The certificate has proven the identity already.
            "x509" if self.identity.ids().iter().any(|id| &*id.scheme == "x509") => Ok(Vec::new()),
            _ => authenticate(&scheme, &auth, self.peer_ip, &self.config.rules),
        };
        if &*scheme == "ensemble" {
            self.stats.asked_for_ensemble(&auth, &self.config.rules, proved.is_ok());
        }

        match proved.and_then(|ids| self.add_ids(ids)) {
            // The login itself has led to a refusal, for example by a limit of sessions.
            Ok(()) if !self.ending.is_welcome() => {}
            Ok(()) => {
                if &*scheme == "digest" {
                    self.catch_up_for_login();
                }
                self.answer(received, empty_reply(xid, op, 0, ErrorCode::Ok));
            }
            Err(AuthRefusal::Failed) => {
                self.refuse(CloseReason::AuthFailed(format!("scheme {scheme:?}")), failure)
            }
            Err(AuthRefusal::WrongEnsemble) => {
                self.refuse(CloseReason::WrongEnsemble(String::from_utf8_lossy(&auth).into()), None);
            }
        }
    }

    pub(super) fn add_ids(&mut self, proved: Vec<Id>) -> Result<(), AuthRefusal> {
        let was_admitted = self.is_admitted();
        self.identity.add(proved)?;
        if !was_admitted {
            self.confirm_resumption();
        }

        self.shared.watches.lock().set_auth(self.conn, self.session.id(), self.identity.ids());
        self.check_chroot_login();
        self.join_application(true);
        Ok(())
    }

    /// Queues a reply behind those of the earlier requests.
    pub(super) fn answer(&mut self, received: ReceivedRequest, reply: ReadyReply) {
        self.fifo.push_local(received, FifoStep::Ready(reply));
    }

    /// Renews the session, if that is due.
    pub(super) fn touch(&mut self, now: Now) {
        if self.liveness.touch(now.mono, self.session.timeout_span_ms()) {
            self.renew_session();
        }
    }
}

fn copy_if_small(body: Bytes) -> Bytes {
    if body.len() < COPIED_BELOW { Bytes::copy_from_slice(&body) } else { body }
}

pub(super) fn empty_reply(xid: i32, op: i32, zxid: i64, err: ErrorCode) -> ReadyReply {
    ReadyReply { xid, op, zxid, err: err as i32, body: Bytes::new(), then_close: None }
}

/// The answer to a request whose part `at` fails with `code`. If a `multi` fails as a whole, ClickHouse
/// reports a bug of its own.
fn failure_reply(xid: i32, op: i32, body: Bytes, (at, code): (usize, ErrorCode)) -> ReadyReply {
    let whole = empty_reply(xid, op, 0, code);
    if op != OpCode::Multi as i32 && op != OpCode::KeeperMulti as i32 {
        return whole;
    }

    // As in any `multi` that fails, the parts before `at` report success, and those behind it
    // `RuntimeInconsistency`.
    let (mut parts, mut answer) = (Reader::new(body), Vec::new());
    let mut errors = std::iter::repeat_n(ErrorCode::Ok, at).chain([code]);
    let w = &mut Writer::new(&mut answer);
    loop {
        let err = errors.next().unwrap_or(ErrorCode::RuntimeInconsistency) as i32;
        match next_part(OpCode::KeeperMulti, &mut parts) {
            Ok(Some(_)) => MultiHeader { op: OpCode::Error as i32, done: false, err }.encode(w),
            Ok(None) if !w.is_empty() => break MultiHeader::END.encode(w),
            Ok(None) | Err(_) => return whole,
        }
        w.i32(err);
    }
    ReadyReply { body: answer.into(), err: 0, ..whole }
}
