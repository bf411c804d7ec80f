//! Replies and events of an established session, in the order that clients rely on (upstream
//! `FinalRequestProcessor`, `CommitProcessor` as far as one session sees it).
//!
//! The reply to a read names the zxid at which it has read the tree. Each event up to that zxid is written
//! before it, and each later one after it. If an event is lost, the connection closes before a reply can show
//! a later zxid.

use std::sync::atomic::Ordering;

use zk_jute::request::{MultiResult, ReplyHeader, Response, WatcherEvent, xid};
use zk_jute::{ErrorCode, OpCode, Writer, Zxid};

use super::fifo::{FifoStep, QueuedRead};
use super::login::LOGIN_XID;
use super::requests::NO_ZXID;
use super::unwritten::UnwrittenReply;
use super::{ClientConn, CloseReason};
use crate::effect::ClientMessage;
use crate::input::ClientCommand;
use crate::time::{Instant, Now};
use crate::tree::ReadAnswer;

impl ClientConn {
    /// Carries out requests in order, until a write is next or the output is full.
    pub(super) fn advance(&mut self, now: Now) {
        loop {
            self.run_local_steps(now);
            // The answer to a write must not overtake a reply that waits for its events.
            if self.closing().is_some()
                || self.unwritten.reply.is_some()
                || self.mobility.is_departing()
                || !self.release_writes(now)
            {
                return;
            }
        }
    }

    fn run_local_steps(&mut self, now: Now) {
        while !self.output_full()
            && !self.next_step_waits(now)
            && let Some((since, step)) = self.fifo.pop_local()
        {
            match step {
                FifoStep::Read(read) => self.read(now, since, read),
                FifoStep::Ping => self.ping(now, since),
                FifoStep::ResumeWatches { xid, body } => self.resume_watches(now, since, xid, body),
                FifoStep::Ready(ready) => {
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

    /// Sends held writes to the core as far as the limits allow. True if one was refused, whose answer may be
    /// next.
    fn release_writes(&mut self, now: Now) -> bool {
        self.flow.give_back(&self.fifo);
        if !self.fifo.has_held_writes() {
            return false;
        }

        let may_carry = !self.output_full() && self.shared.backlog.is_ample();
        let caller = self.caller();
        let Self { fifo, flow, stats, commands, config, .. } = self;
        let carry = may_carry.then_some(|read: &QueuedRead| caller.carried(read, &config.rules));
        let gate = |since, op| flow.gate(op, now.mono.ms_since(since), stats);
        fifo.release(carry, gate, |request| commands.push(ClientCommand::Request(request)))
    }

    /// True if no read and no ping may be answered now.
    pub(super) fn withholds_reads(&self) -> bool {
        self.flow.lacks_lease() || self.mobility.has_stopped_answering()
    }

    /// A ping tells how far this server is, but only if no reply of this connection is due before that point.
    pub(super) fn ping(&mut self, now: Now, since: Instant) {
        let (xid, op) = (xid::PING, OpCode::Ping as i32);
        if !self.fifo.is_empty() {
            self.reply(now, since, (xid, op), self.wire.last_zxid(), (0, 0), |_| {});
            return;
        }

        let zxid = self.shared.tree.read().last_processed();
        let (missed, result) = (Vec::new().into_iter(), Ok(ReadAnswer::Whole(Response::Empty)));
        self.write_reply(now, UnwrittenReply { since, xid, op, zxid, missed, path: None, result });
    }

    /// Goes on with what did not fit into the output.
    pub(super) fn resume_unwritten(&mut self, now: Now) {
        if !self.unwritten.is_some() {
            return;
        }
        self.write_burst();
        if let Some(reply) = self.unwritten.reply.take() {
            self.write_reply(now, *reply);
        } else {
            self.write_body();
        }
        if !self.unwritten.is_some() {
            self.unwritten.clear();
        }
    }

    /// Writes the events up to the zxid of `reply`, and then the reply, as far as the output has room. Later
    /// events wait, because the client watches only once it has this reply.
    pub(super) fn write_reply(&mut self, now: Now, mut reply: UnwrittenReply) {
        loop {
            if self.output_full() {
                self.unwritten.reply = Some(Box::new(reply));
                return;
            }
            if let Some(message) = self.inbox.take_seen(reply.zxid) {
                self.on_message(now, message);
            } else if let Some(event) = reply.missed.next() {
                self.write_event(NO_ZXID, &event);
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

        let UnwrittenReply { since, xid, op, zxid, path, result, .. } = reply;
        let bytes = match result {
            Ok(ReadAnswer::Whole(response)) => {
                self.reply(now, since, (xid, op), zxid.0, (0, 0), |w| response.encode(w))
            }
            Ok(ReadAnswer::InChunks(chunks)) => {
                let bytes = self.reply(now, since, (xid, op), zxid.0, (0, chunks.encoded_len()), |_| {});
                self.unwritten.body = Some(chunks);
                self.write_body();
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

    /// Writes as much of a long answer as the output has room for, and forgets the answer at its end.
    fn write_body(&mut self) {
        let output = &mut self.output;
        self.unwritten.body.take_if(|body| output.fill(|bytes, until| body.encode(bytes, until)));
    }

    fn write_burst(&mut self) {
        let Some((zxid, mut events)) = self.unwritten.burst.take() else { return };
        while !self.output.is_full() {
            let Some(event) = events.next() else { return };
            self.write_event(zxid.0, &event);
        }
        self.unwritten.burst = Some((zxid, events));
    }

    /// Takes messages while the output has room.
    pub(super) fn take_messages(&mut self, now: Now) {
        while self.closing().is_none()
            && !self.output_full()
            && !self.inbox.is_empty()
            && self.mobility.listed_watches().is_none()
            && !self.long_reads.is_away()
            && !self.fifo.has_started_reads()
        {
            // The answer to a write must not overtake a read or a ping that waits for the lease.
            let withholds_replies = self.withholds_reads() && self.fifo.next_needs_lease();
            let is_due = |message: &ClientMessage| {
                !withholds_replies || !matches!(message, ClientMessage::Reply { .. })
            };
            let Some(message) = self.inbox.take_if(is_due) else { break };
            self.on_message(now, message);
            // The requests that waited behind this one are carried out before the next reply is taken.
            self.advance(now);
        }
        self.check_overflow();
    }

    /// Once an event is lost, no reply may follow that shows a zxid beyond it: the client could not ask for
    /// it again.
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
            ClientMessage::ReadsStarted { count, .. } => self.fifo.reads_started(count),
            ClientMessage::Event { .. } | ClientMessage::Burst { .. } if self.ending.refusal().is_some() => {}
            ClientMessage::Event { zxid, event } => self.write_event(zxid.0, &event),
            ClientMessage::Burst { zxid, events } => {
                self.unwritten.burst = Some((zxid, events));
                self.write_burst();
            }
            ClientMessage::Handoff => self.on_handoff(now),
            ClientMessage::Close if self.mobility.is_released() => {}
            ClientMessage::Close => {
                self.close(self.ending.refusal().cloned().unwrap_or(CloseReason::ByServer));
            }
        }
    }

    fn on_reply(&mut self, now: Now, xid: i32, zxid: Zxid, err: i32, response: &Response) {
        let Some((since, op)) = self.fifo.pop_sent(xid) else {
            return self.close(CloseReason::Internal(format!("reply to xid {xid} out of turn")));
        };

        // The server itself may close the session of a refused client, which must not get that answer.
        if op == OpCode::CloseSession as i32
            && let Some(refusal) = self.ending.refusal()
        {
            return self.close(refusal.clone());
        }
        if has_error(ErrorCode::SessionMoved, err, response) {
            // An error of the connection, not of the request: this client is served elsewhere
            // (ZOOKEEPER-710).
            return self.close(CloseReason::SessionMoved);
        }
        if xid == LOGIN_XID && self.flow.end_wait_for_login() {
            return self.check_chroot_login();
        }

        self.reply(now, since, (xid, op), zxid.0, (err, 0), |w| {
            if err == 0 {
                response.encode(w);
            }
        });
        if op == OpCode::CloseSession as i32 {
            self.close(CloseReason::SessionClosed);
        }
    }

    fn write_event(&mut self, zxid: i64, event: &WatcherEvent) {
        let bytes = self.output.put_frame(0, |w| {
            let xid = self.wire.width().begin_header(xid::NOTIFICATION.into(), w);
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
        let zxid = self.wire.zxid_for_reply(zxid, self.ending.refusal().is_some());
        let bytes = self.output.put_frame(more, |w| {
            ReplyHeader { xid: self.wire.begin_reply(xid, w), zxid, err }.encode(w);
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
