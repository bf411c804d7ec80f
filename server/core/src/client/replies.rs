//! Replies and events of an established session, in the order that clients rely on (upstream `FinalRequestProcessor`,
//! `CommitProcessor` as far as one session sees it).

use std::sync::atomic::Ordering;

use bytes::Bytes;
use zk_jute::request::{MultiResult, ReplyHeader, Request, Response, WatcherEvent, xid};
use zk_jute::{ErrorCode, OpCode, Writer, Zxid};

use super::departure::Mobility;
use super::fifo::{Read, Step};
use super::frame::decode;
use super::login::LOGIN_XID;
use super::requests::NO_ZXID;
use super::unwritten::Reply;
use super::{ClientConn, CloseReason};
use crate::effect::ClientMessage;
use crate::input::ClientCommand;
use crate::shared::Service;
use crate::time::{Instant, Now};
use crate::tree::{
    Answer, Pieces, PlainRead, ReadContext, ReadReply, has_large_answer, memory_for_read,
    process_keeper_read, process_read,
};

/// A longer `multiRead` in the dialect of ClickHouse Keeper counts as large, and is not decoded for that question.
const SHORT_MULTI_READ: usize = 4 << 10;
/// The longest body that a packet can have.
const BODY_MAX: usize = i32::MAX as usize - 20;

impl ClientConn {
    /// Carries out requests in order, until a write is next or the output is full.
    pub(super) fn advance(&mut self, now: Now) {
        loop {
            self.carry_out(now);
            // The answer to a write must not overtake a reply that waits for its events.
            if self.closing().is_some()
                || self.unwritten.reply.is_some()
                || self.departure.is_some()
                || !self.release(now)
            {
                return;
            }
        }
    }

    fn carry_out(&mut self, now: Now) {
        while !self.output_full()
            && !self.withholds_reads()
            && !self.next_read_waits(now)
            && let Some((since, step)) = self.fifo.pop_local()
        {
            match step {
                Step::Read(read) => {
                    self.read(now, since, read);
                    if !self.unwritten.is_some() {
                        self.unwritten.reserved = None;
                    }
                }
                Step::Ping => self.ping(now, since),
                Step::ResumeWatches { xid, body } => self.resume_watches(now, since, xid, body),
                Step::Ready(ready) => {
                    let body = ready.body;
                    self.reply(now, since, (ready.xid, ready.op), ready.zxid, (ready.err, 0), |w| {
                        w.raw(&body)
                    });
                    if let Some(reason) = ready.then_close {
                        return self.close(reason);
                    }
                }
            }
            if self.closing().is_some() {
                return;
            }
        }
    }

    /// Sends held writes to the core as far as the limits allow. True if one was refused, whose answer may be next.
    fn release(&mut self, now: Now) -> bool {
        let may_pass = !self.output_full() && !self.shared.backlog.is_tight();
        let Self { fifo, flow, stats, commands, shared, .. } = self;
        let mut tree = None;
        let passes = |read: PlainRead<'_>| {
            let tree = tree.get_or_insert_with(|| shared.tree.read());
            let node = tree.node(read.path);
            (may_pass && !node.is_some_and(|node| read.is_large(node)))
                .then(|| node.map_or(0, |node| read.data_len(node)))
        };
        flow.give_back(fifo);
        let gate = |since, op| flow.gate(op, now.mono.ms_since(since), stats);
        fifo.release(passes, gate, |request| commands.push(ClientCommand::Request(request)))
    }

    /// True if no read and no ping may be answered now.
    pub(super) fn withholds_reads(&self) -> bool {
        self.flow.lacks_lease() || self.departure.as_ref().is_some_and(|departure| departure.is_final())
    }

    /// Reserves the memory for the answer to the next read. True if it has to wait, because other answers have taken that.
    fn next_read_waits(&mut self, now: Now) -> bool {
        let Some(Read { op, body: Ok(body), .. }) = self.fifo.next_read() else { return false };
        let is_large = |body: &Bytes| {
            *op == OpCode::KeeperMultiRead && body.len() > SHORT_MULTI_READ
                || decode(*op, body.clone())
                    .is_ok_and(|request| has_large_answer(&self.shared.tree.read(), &request))
        };
        let needed = memory_for_read(&self.shared, &self.config.rules, self.session, *op, body);
        let mut waits = self.shared.backlog.is_full() && (needed > 0 || is_large(body));
        if needed > 0 && !waits {
            self.unwritten.reserved = self.shared.backlog.reserve(needed, now.mono);
            waits = self.unwritten.reserved.is_none();
        }
        if waits {
            self.flow.wait_for_answer_memory(now.mono);
        }
        waits
    }

    fn read(&mut self, now: Now, since: Instant, read: Read) {
        let Read { xid, op, body, ids } = read;
        let request =
            body.clone().and_then(|body| if op.is_keepers() { Ok(None) } else { decode(op, body).map(Some) });
        let made_up = request.iter().flatten().find_map(|request| self.read_keeper_node(request));
        let rules = &self.config.rules;
        // With the addresses, Curator would leave its proxy.
        let sees_client_addresses = rules.announce_client_addresses && self.mobility == Mobility::Fixed;
        let context =
            ReadContext { conn: self.conn, session: self.session, ids: &ids, rules, sees_client_addresses };
        let at_once =
            |result| ReadReply { zxid: self.shared.tree.read().last_processed(), result, events: Vec::new() };
        let ReadReply { zxid, result, events: missed } = match (&request, made_up) {
            (_, Some(response)) => at_once(Ok(Answer::Whole(response))),
            (Ok(Some(request)), None) => process_read(&self.shared, context, request),
            (Ok(None), None) => process_keeper_read(&self.shared, context, op, body.unwrap_or_default()),
            (Err(code), None) => at_once(Err(*code)),
        };
        // The member may have released its tree since the request came.
        if zxid == Zxid::ZERO && self.shared.service() == Service::Nothing {
            return self.close(CloseReason::NotServing);
        }
        let result = match result {
            // Clients ignore the error of this request, and would wait for their events for ever.
            Err(ErrorCode::SystemError) if matches!(op, OpCode::SetWatches | OpCode::SetWatches2) => {
                return self.close(CloseReason::NoRoomForWatches);
            }
            Ok(Answer::InPieces(pieces)) if pieces.encoded_len() > BODY_MAX => {
                Err(ErrorCode::MarshallingError)
            }
            other => other,
        };
        let path = match request.ok().flatten() {
            Some(
                Request::GetData { path, .. }
                | Request::Exists { path, .. }
                | Request::GetChildren { path, .. }
                | Request::GetChildren2 { path, .. },
            ) => Some(path),
            _ => None,
        };
        let (missed, result) = (missed.into_iter(), result.map_err(|code| code as i32));
        self.write_reply(now, Reply { since, xid, op: op as i32, zxid, missed, path, result });
    }

    /// A ping tells how far this server is, but only if no reply of this connection is due before that point.
    pub(super) fn ping(&mut self, now: Now, since: Instant) {
        let (xid, op) = (xid::PING, OpCode::Ping as i32);
        if !self.fifo.is_empty() {
            self.reply(now, since, (xid, op), self.last_zxid, (0, 0), |_| {});
            return;
        }
        let zxid = self.shared.tree.read().last_processed();
        let (missed, result) = (Vec::new().into_iter(), Ok(Answer::Whole(Response::Empty)));
        self.write_reply(now, Reply { since, xid, op, zxid, missed, path: None, result });
    }

    /// Goes on with what did not fit into the output.
    pub(super) fn write_on(&mut self, now: Now) {
        if !self.unwritten.is_some() {
            return;
        }
        self.write_burst();
        if let Some(reply) = self.unwritten.reply.take() {
            self.write_reply(now, *reply);
        } else {
            self.write_body(now);
        }
        if !self.unwritten.is_some() {
            self.unwritten.clear();
        }
    }

    /// Writes the events up to the zxid of `reply`, and then the reply, as far as the output has room. Later events
    /// wait, because the client watches only once it has this reply.
    pub(super) fn write_reply(&mut self, now: Now, mut reply: Reply) {
        loop {
            if self.output_full() {
                self.unwritten.count_later(now.mono);
                self.unwritten.reply = Some(Box::new(reply));
                return;
            }
            if let Some(message) = self.inbox.take_seen(reply.zxid) {
                self.on_message(now, message);
            } else if let Some(event) = reply.missed.next() {
                self.event(NO_ZXID, &event);
            } else {
                break;
            }
            if self.closing().is_some() {
                return;
            }
        }
        self.check_overflow();
        if self.closing().is_some() {
            return;
        }
        let Reply { since, xid, op, zxid, path, result, .. } = reply;
        let bytes = match result {
            Ok(Answer::Whole(response)) => {
                self.reply(now, since, (xid, op), zxid.0, (0, 0), |w| response.encode(w))
            }
            Ok(Answer::InPieces(pieces)) => {
                let bytes = self.reply(now, since, (xid, op), zxid.0, (0, pieces.encoded_len()), |_| {});
                self.unwritten.body = Some(pieces);
                self.write_body(now);
                bytes
            }
            Err(code) => {
                self.reply(now, since, (xid, op), zxid.0, (code, 0), |_| {});
                return;
            }
        };
        if let Some(path) = path {
            self.stats.read(&path, bytes);
        }
    }

    fn write_body(&mut self, now: Now) {
        let output = &mut self.output;
        self.unwritten.body.take_if(|body| output.fill(|bytes, until| body.encode(bytes, until)));
        if self.unwritten.body.is_some() {
            self.unwritten.count_later(now.mono);
        }
    }

    fn write_burst(&mut self) {
        let Some((zxid, mut events)) = self.unwritten.burst.take() else { return };
        while !self.output.is_full() {
            let Some(event) = events.next() else { return };
            self.event(zxid.0, &event);
        }
        self.unwritten.burst = Some((zxid, events));
    }

    /// Takes messages while the output has room.
    pub(super) fn take_messages(&mut self, now: Now) {
        while self.closing().is_none()
            && !self.output_full()
            && !self.inbox.is_empty()
            && !self.has_listed_watches()
        {
            // The answer to a write must not overtake a read or a ping that waits for the lease.
            let blocked = self.withholds_reads() && self.fifo.next_needs_lease();
            let is_due =
                |message: &ClientMessage| !blocked || !matches!(message, ClientMessage::Reply { .. });
            let Some(message) = self.inbox.take_if(is_due) else { break };
            self.on_message(now, message);
            // The requests that waited behind this one are carried out before the next reply is taken.
            self.advance(now);
        }
        self.check_overflow();
    }

    /// Once an event is lost, no reply may follow that shows a zxid beyond it: the client could not ask for it again.
    pub(super) fn check_overflow(&mut self) {
        if self.closing().is_none() && self.inbox.overflowed() {
            self.close(CloseReason::SlowReader);
        }
    }

    pub(super) fn on_message(&mut self, now: Now, message: ClientMessage) {
        match message {
            ClientMessage::Established { session, timeout_ms } => {
                self.on_established(now, session, timeout_ms)
            }
            ClientMessage::SessionInvalid => self.on_session_invalid(),
            ClientMessage::Reply { xid, zxid, err, response } => {
                if self.shared.disk_full.load(Ordering::Relaxed)
                    && has_error(ErrorCode::SystemError, err, &response)
                {
                    self.flow.back_off(now.mono, self.longest_wait_ms());
                }
                self.on_reply(now, xid, zxid, err, &response);
            }
            ClientMessage::Event { zxid, event } => self.event(zxid.0, &event),
            ClientMessage::Burst { zxid, events } => {
                self.unwritten.burst = Some((zxid, events));
                self.write_burst();
            }
            ClientMessage::Farewell => self.on_farewell(now),
            ClientMessage::Close if self.is_released() => {}
            ClientMessage::Close => {
                let refusal = self.refusal.take();
                self.close(refusal.map_or(CloseReason::ByServer, |reason| *reason));
            }
        }
    }

    fn on_reply(&mut self, now: Now, xid: i32, zxid: Zxid, err: i32, response: &Response) {
        let Some((since, op, read)) = self.fifo.pop_sent(xid) else {
            return self.close(CloseReason::Internal(format!("reply to xid {xid} out of turn")));
        };
        if let Some(refusal) = self.refusal.take_if(|_| op == OpCode::CloseSession as i32) {
            return self.close(*refusal);
        }
        if has_error(ErrorCode::SessionMoved, err, response) {
            // An error of the connection, not of the request: this client is served elsewhere (ZOOKEEPER-710).
            return self.close(CloseReason::SessionMoved);
        }
        if xid == LOGIN_XID && self.flow.end_wait_for_login() {
            return self.check_chroot_login();
        }
        self.unwritten.body = Pieces::of_large(response).filter(|_| err == 0);
        let more = self.unwritten.body.as_ref().map_or(0, Pieces::encoded_len);
        let bytes = self.reply(now, since, (xid, op), zxid.0, (err, more), |w| {
            if err == 0 && more == 0 {
                response.encode(w);
            }
        });
        self.write_body(now);
        if let Some(read) = read.as_ref().and_then(|body| PlainRead::parse(op, body)).filter(|_| err == 0) {
            self.stats.read(read.path, bytes);
        }
        if op == OpCode::CloseSession as i32 {
            self.close(CloseReason::SessionClosed);
        }
    }

    fn event(&mut self, zxid: i64, event: &WatcherEvent) {
        let bytes = self.output.put_frame(0, |w| {
            let xid = self.xids.width.begin_header(xid::NOTIFICATION.into(), w);
            ReplyHeader { xid, zxid, err: 0 }.encode(w);
            event.encode(w);
        });
        self.stats.event_sent(bytes);
    }

    /// `more` bytes of the body follow later. Returns how many bytes the whole reply has.
    pub(super) fn reply(
        &mut self,
        now: Now,
        since: Instant,
        (xid, op): (i32, i32),
        zxid: i64,
        (err, more): (i32, usize),
        body: impl FnOnce(&mut Writer<'_>),
    ) -> usize {
        // A zxid of 0 or -1 says nothing and stays.
        let zxid = if zxid > 0 { zxid.max(self.last_zxid) } else { zxid };
        self.last_zxid = self.last_zxid.max(zxid);
        let bytes = self.output.put_frame(more, |w| {
            ReplyHeader { xid: self.xids.begin_reply(xid, w), zxid, err }.encode(w);
            body(w);
        });
        self.stats.reply_sent(op, bytes);
        self.stats.answered(op, xid, zxid, since, now);
        bytes
    }
}

/// True if the request has failed with `code`, as a whole or in one of its parts.
fn has_error(code: ErrorCode, err: i32, response: &Response) -> bool {
    let code = code as i32;
    let in_multi = |results: &[MultiResult]| results.iter().any(|result| *result == MultiResult::Error(code));
    err == code || matches!(response, Response::Multi(results) if in_multi(results))
}
