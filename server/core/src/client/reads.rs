//! Decides when and where the next read of a connection runs.
//!
//! A read is weighed first, and runs only when there is memory for its answer and work left in the time
//! slice. A long one goes to another thread as [`LongWork`], so that it holds up no other connection.

use std::sync::Weak;

use parking_lot::Mutex;
use zk_jute::{ErrorCode, OpCode, Zxid};

use super::fifo::QueuedRead;
use super::long_work::{LongRead, LongWork, ReadCaller};
use super::unwritten::UnwrittenReply;
use super::{ClientConn, CloseReason};
use crate::shared::Service;
use crate::time::{Instant, Now};
use crate::tree::{ReadAnswer, ReadCost, ReadReply};

/// The longest body that a packet can have.
const BODY_MAX: usize = i32::MAX as usize - 20;

impl ClientConn {
    /// Work for a thread that serves no sockets. The owner of the socket must ask after each call that drives
    /// or closes.
    pub fn take_long_work(&mut self) -> Option<Box<LongWork>> {
        self.long_reads.take_work()
    }

    /// Runs time slices and does the long work, until the connection waits. For a thread that serves no other
    /// connection.
    pub fn drive_alone(&mut self, now: Now, input: &mut bytes::BytesMut) {
        self.drive(now, input);
        while self.take_long_work().map(|work| work.run()).is_some() || self.has_more() {
            self.drive(now, input);
        }
    }

    pub(super) fn queue_long_work(&mut self, read: Weak<Mutex<LongRead>>) {
        let (shared, config, waker) = (self.shared.clone(), self.config.clone(), self.waker.clone());
        self.long_reads.queue(LongWork { shared, config, caller: self.caller(), read, waker });
    }

    pub(super) fn caller(&self) -> ReadCaller {
        let is_proxy = self.mobility.is_movable();
        ReadCaller {
            conn: self.conn,
            session: self.session.id(),
            chroots: self.identity.chroots().clone(),
            is_proxy,
        }
    }

    /// True if the next request cannot be answered now. Otherwise a read has the memory for its answer.
    pub(super) fn next_step_waits(&mut self, now: Now) -> bool {
        if self.long_reads.is_away() {
            return self.long_reads.is_running();
        }
        if self.withholds_reads() {
            return true;
        }
        let Some(read @ QueuedRead { op, body: Ok(body), .. }) = self.fifo.next_read() else { return false };
        if self.has_more() || self.flow.waits_for_answer_memory() {
            return true;
        }

        let (rules, backlog) = (&self.config.rules, &self.shared.backlog);
        let weigh = || match &read.carried {
            Some(carried) => carried.cost(&self.shared, rules),
            None => {
                let request = (self.session.id(), *op, &body[..]);
                Some(ReadCost::of(
                    &self.shared.tree.read(),
                    &self.shared,
                    rules,
                    request,
                    rules.atomic_nodes(),
                ))
            }
        };
        let Some(cost) = self.long_reads.take_cost().or_else(weigh) else { return false };
        let is_long = cost.work > rules.atomic_nodes();

        // While the backlog is full, only a small answer may be built.
        let fits = !backlog.is_full() || cost.own.max(cost.shared) <= backlog.answers.share();
        if !fits || cost.own == 0 {
            self.unwritten.reserved.withdraw();
        }
        let has_memory =
            fits && (cost.own == 0 || self.unwritten.reserved.take(cost.own, now.mono, &self.waker));
        if !has_memory {
            self.flow.wait_for_answer_memory(now.mono);
            if is_long {
                self.long_reads.keep_cost(cost);
            }
            return true;
        }

        self.time_slice.spend(cost.work);
        if is_long {
            let read = self.long_reads.send(read.clone());
            self.queue_long_work(read);
        }
        is_long
    }

    /// Answers the next read: from the nodes below `/keeper`, with the result of its long work, or else from
    /// the tree.
    pub(super) fn read(&mut self, now: Now, since: Instant, read: QueuedRead) {
        let (xid, op) = (read.xid, read.op);
        let finished = self.long_reads.take_result();
        let (ReadReply { zxid, mut result, events }, mut path) =
            finished.unwrap_or_else(|| self.caller().read(&self.shared, &self.config, &read));
        if let Some(response) = self.read_keeper_node(&read) {
            (result, path) = (Ok(ReadAnswer::Whole(response)), None);
        }

        // The member may have released its tree since the request came.
        if zxid == Zxid::ZERO && self.shared.service() == Service::Nothing {
            return self.close(CloseReason::NotServing);
        }

        let result = match result {
            // Clients ignore the error of this request, and would wait for their events for ever.
            Err(ErrorCode::SystemError) if matches!(op, OpCode::SetWatches | OpCode::SetWatches2) => {
                return self.close(CloseReason::NoHeadroomForWatches);
            }
            Ok(ReadAnswer::InChunks(chunks)) if chunks.encoded_len() > BODY_MAX => {
                Err(ErrorCode::MarshallingError)
            }
            other => other,
        };

        let (missed, result) = (events.into_iter(), result.map_err(|code| code as i32));
        self.write_reply(now, UnwrittenReply { since, xid, op: op as i32, zxid, missed, path, result });
        if !self.unwritten.is_some() {
            self.unwritten.clear();
        }
    }
}
