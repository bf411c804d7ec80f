//! The requests of one connection that are not answered yet, in the client's order (upstream
//! `CommitProcessor`, one session's view).
//!
//! A client's requests take effect in the order sent, even when it does not wait for answers. A read
//! therefore waits for the writes before it, and a write waits for the reads before it: had it been sent on,
//! a read ahead of it might see what it wrote. A write does not wait for earlier writes, so a pipeline of
//! writes is one batch for the quorum. The [`WriteGate`] can still hold such a write back.
//!
//! A write is *sent* when the connection has handed it to this member's [`Peer`](crate::Peer). `sync` and
//! `closeSession` count as writes here. Each other request is *local*: the connection answers it itself.
//!
//! A [`PlainRead`], which is a `getData` or `exists` without a watch, does not stop the pipeline between two
//! writes. The second write *carries* it to the peer, which answers it right before it applies that write.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::records::Id;
use zk_jute::{ErrorCode, OpCode};

use super::CloseReason;
use crate::input::{ClientRequest, EarlierRead};
use crate::time::Instant;
use crate::tree::PlainRead;

/// Bytes of the answers to reads that may be at the peer. A read counts [`CARRIED_LEAST`] more than its data,
/// because its node may grow meanwhile.
const CARRIED_MAX: usize = 32 << 10;
const CARRIED_LEAST: usize = 512;

/// A reply that only waits for the replies before it.
#[derive(Debug)]
pub(super) struct ReadyReply {
    pub xid: i32,
    pub op: i32,
    pub zxid: i64,
    pub err: i32,
    pub body: Bytes,
    /// The connection ends with it.
    pub then_close: Option<CloseReason>,
}

/// A read that waits, or is about to be carried out.
#[derive(Clone, Debug)]
pub(super) struct QueuedRead {
    pub xid: i32,
    pub op: OpCode,
    /// The record as it came: taken apart it may be ten times as large. An error is the answer, in the order
    /// of the requests.
    pub body: Result<Bytes, ErrorCode>,
    /// Identities at the time of the request.
    pub ids: Arc<[Id]>,
}

#[derive(Debug)]
pub(super) enum FifoStep {
    Read(QueuedRead),
    Ping,
    ResumeWatches { xid: i32, body: Bytes },
    Ready(ReadyReply),
}

/// When a request came, and the bytes that it keeps in memory until it is answered.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReceivedRequest {
    pub at: Instant,
    pub bytes: usize,
    /// The part of `bytes` that counts against the member's limit for large requests.
    pub large: usize,
}

/// Whether the member's limit of writes in flight lets a held write go to the peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum WriteGate {
    Send,
    /// Not yet, and neither may those behind it.
    Wait,
    /// Never: it has waited too long.
    Refuse,
}

#[derive(Debug)]
enum FifoItem {
    /// A write, `sync` or `closeSession` at the peer.
    Sent {
        xid: i32,
        op: i32,
        /// What the reads that it carries count.
        carried_bytes: usize,
    },
    /// A read that a later write has carried to the peer.
    Carried(EarlierRead),
    /// A write that waits for the reads before it, or for the [`WriteGate`].
    Held(ClientRequest),
    Local(FifoStep),
}

/// Bound: `outstanding_max` and `outstanding_bytes_max` of [`super::ClientConfig`], which the caller checks
/// before it takes a request. So the last request may exceed them.
#[derive(Debug, Default)]
pub(super) struct Fifo {
    items: VecDeque<(ReceivedRequest, FifoItem)>,
    /// Sums over `items`.
    bytes: usize,
    large: usize,
    /// [`FifoItem::Sent`] in `items`.
    sent: usize,
    /// Reads in `items` that are not carried.
    reads: usize,
    /// [`FifoItem::Held`] in `items`.
    held: usize,
    /// The number of items up to the last [`FifoItem::Sent`]. None of them is held, or a read that waits.
    sent_prefix: usize,
    /// The next write could not go to the peer. The reads before it are not offered again for carrying, and
    /// so are answered here.
    waits_for_answers: bool,
    /// The sum over all [`FifoItem::Sent`].
    carried_bytes: usize,
}

impl Fifo {
    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    /// Bytes of all requests here, those at the peer among them.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The same without the read that is next. One huge read that waits must not fill the queue, or the
    /// connection would read no ping meanwhile.
    pub(super) fn bytes_behind_first(&self) -> usize {
        match self.items.front() {
            Some((received, FifoItem::Local(FifoStep::Read(_)))) => self.bytes - received.bytes,
            _ => self.bytes,
        }
    }

    /// Bytes of large requests.
    pub(super) const fn large(&self) -> usize {
        self.large
    }

    /// The number of sent requests, without the reads that they carry.
    pub(super) const fn sent(&self) -> usize {
        self.sent
    }

    /// When the first request came.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.items.front().map(|(received, _)| received.at)
    }

    /// When the first of the held writes came.
    pub(super) fn first_held(&self) -> Option<Instant> {
        if self.held == 0 {
            return None;
        }
        self.items.iter().find(|(_, item)| matches!(item, FifoItem::Held(_))).map(|(received, _)| received.at)
    }

    /// True if a write has to wait for others.
    pub(super) const fn holds_writes_back(&self) -> bool {
        self.reads > 0 || self.held > 0
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// True if every request is answered.
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    fn push(&mut self, received: ReceivedRequest, item: FifoItem) {
        self.bytes += received.bytes;
        self.large += received.large;
        if matches!(item, FifoItem::Sent { .. }) {
            (self.sent, self.sent_prefix, self.waits_for_answers) =
                (self.sent + 1, self.items.len() + 1, false);
        }
        self.items.push_back((received, item));
    }

    fn pop_if(&mut self, wanted: impl FnOnce(&FifoItem) -> bool) -> Option<(Instant, FifoItem)> {
        let (received, item) = self.items.pop_front_if(|(_, item)| wanted(item))?;
        self.sent_prefix = self.sent_prefix.saturating_sub(1);
        self.bytes -= received.bytes;
        self.large -= received.large;
        if let FifoItem::Sent { carried_bytes, .. } = item {
            (self.sent, self.carried_bytes) = (self.sent - 1, self.carried_bytes - carried_bytes);
        }
        Some((received.at, item))
    }

    pub(super) fn push_local(&mut self, received: ReceivedRequest, step: FifoStep) {
        self.reads += usize::from(matches!(step, FifoStep::Read(_)));
        self.push(received, FifoItem::Local(step));
    }

    /// Takes a write in. With `at_once`, it counts as sent, and the caller gets it back to send it. That is
    /// not allowed while [`Self::holds_writes_back`] is true.
    pub(super) fn push_write(
        &mut self,
        received: ReceivedRequest,
        request: ClientRequest,
        at_once: bool,
    ) -> Option<ClientRequest> {
        if !at_once {
            self.held += 1;
            self.push(received, FifoItem::Held(request));
            return None;
        }
        self.push(received, FifoItem::Sent { xid: request.xid, op: request.op, carried_bytes: 0 });
        Some(request)
    }

    /// True if the next answer is local or that of a carried read. No quorum has confirmed such an answer, so
    /// it needs the member's lease.
    pub(super) fn next_needs_lease(&self) -> bool {
        matches!(self.items.front(), Some((_, FifoItem::Local(_) | FifoItem::Carried(_))))
    }

    /// The requests that are carried out here.
    pub(super) fn local_steps(&self) -> impl Iterator<Item = &FifoStep> {
        self.items
            .iter()
            .filter_map(|(_, item)| if let FifoItem::Local(step) = item { Some(step) } else { None })
    }

    /// The read that is next in the order of the requests.
    pub(super) fn next_read(&self) -> Option<&QueuedRead> {
        if let Some((_, FifoItem::Local(FifoStep::Read(read)))) = self.items.front() {
            Some(read)
        } else {
            None
        }
    }

    /// The next request that is carried out here, if no earlier request is open.
    pub(super) fn pop_local(&mut self) -> Option<(Instant, FifoStep)> {
        match self.pop_if(|item| matches!(item, FifoItem::Local(_)))? {
            (since, FifoItem::Local(step)) => {
                self.reads -= usize::from(matches!(step, FifoStep::Read(_)));
                Some((since, step))
            }
            (_, FifoItem::Sent { .. } | FifoItem::Carried(_) | FifoItem::Held(_)) => {
                unreachable!("only local items are taken")
            }
        }
    }

    /// The peer has answered the request with `xid`: when it came, its operation, and its record if it is a
    /// read. `None` if that request is not the next one.
    pub(super) fn pop_sent(&mut self, answered: i32) -> Option<(Instant, i32, Option<Bytes>)> {
        let is_answered = |item: &FifoItem| match item {
            FifoItem::Sent { xid, .. } | FifoItem::Carried(EarlierRead { xid, .. }) => *xid == answered,
            FifoItem::Held(_) | FifoItem::Local(_) => false,
        };
        match self.pop_if(is_answered)? {
            (since, FifoItem::Sent { op, .. }) => Some((since, op, None)),
            (since, FifoItem::Carried(read)) => Some((since, read.op, Some(read.body))),
            (_, FifoItem::Held(_) | FifoItem::Local(_)) => unreachable!("only sent items are taken"),
        }
    }

    /// Calls `send` for the held writes, in their order, until one has to wait. `gate` gets the arrival time
    /// and the operation of each. A read before the write must be answered, or `carry` must accept it, by
    /// returning the bytes of its data. True if a write was refused, which makes it a read that fails.
    pub(super) fn release(
        &mut self,
        mut carry: impl FnMut(PlainRead<'_>) -> Option<usize>,
        mut gate: impl FnMut(Instant, i32) -> WriteGate,
        mut send: impl FnMut(ClientRequest),
    ) -> bool {
        while self.held > 0 {
            let Some((at, carried_bytes)) = self.next_write(&mut carry) else { break };
            let (received, item) = &mut self.items[at];
            let FifoItem::Held(ClientRequest { xid, op, .. }) = *item else {
                unreachable!("a write is next")
            };

            match gate(received.at, op) {
                WriteGate::Wait => {
                    self.waits_for_answers = true;
                    break;
                }
                WriteGate::Refuse => {
                    let op = OpCode::from_i32(op).expect("only known operations are held");
                    let read = QueuedRead { xid, op, body: Err(ErrorCode::ThrottledOp), ids: Arc::from([]) };
                    *item = FifoItem::Local(FifoStep::Read(read));
                    self.held -= 1;
                    self.reads += 1;
                    return true;
                }
                WriteGate::Send => {
                    self.carried_bytes += carried_bytes;
                    send(self.take_write(at, FifoItem::Sent { xid, op, carried_bytes }));
                }
            }
        }
        false
    }

    /// The place of the first held write and what its reads count, unless it has to wait for a read.
    fn next_write(
        &mut self,
        carry: &mut impl FnMut(PlainRead<'_>) -> Option<usize>,
    ) -> Option<(usize, usize)> {
        // A sync has no transaction whose application could trigger the reads.
        let follows_write = self.sent_prefix.checked_sub(1).is_some_and(
            |last| matches!(self.items[last], (_, FifoItem::Sent { op, .. }) if op != OpCode::Sync as i32),
        );

        let (mut ids, mut carried_bytes) = (None, 0);
        for (at, (_, item)) in (self.sent_prefix..).zip(self.items.range(self.sent_prefix..)) {
            match item {
                FifoItem::Local(FifoStep::Read(read)) => {
                    if !follows_write || self.waits_for_answers {
                        break;
                    }
                    let plain =
                        read.body.as_ref().ok().and_then(|body| PlainRead::parse(read.op as i32, body));
                    let Some(bytes) = plain.and_then(&mut *carry) else { break };
                    carried_bytes += CARRIED_LEAST + bytes;
                    if self.carried_bytes + carried_bytes > CARRIED_MAX {
                        break;
                    }
                    ids.get_or_insert(&read.ids);
                }
                FifoItem::Held(write) => {
                    // The core answers carried reads when it applies the write, and with the identities of
                    // the write.
                    let has_txn = ![OpCode::Sync as i32, OpCode::CloseSession as i32].contains(&write.op);
                    if ids.is_some_and(|ids| !has_txn || !Arc::ptr_eq(ids, &write.auth)) {
                        break;
                    }
                    return Some((at, carried_bytes));
                }
                FifoItem::Local(_) | FifoItem::Sent { .. } | FifoItem::Carried(_) => {}
            }
        }
        self.waits_for_answers = true;
        None
    }

    /// Takes out the held write at `at`, with the reads before it.
    fn take_write(&mut self, at: usize, sent: FifoItem) -> ClientRequest {
        let FifoItem::Held(mut request) = std::mem::replace(&mut self.items[at].1, sent) else {
            unreachable!("a write is next")
        };

        request.reads.reserve_exact(at - self.sent_prefix);
        for (_, item) in self.items.range_mut(self.sent_prefix..at) {
            if let FifoItem::Local(FifoStep::Read(QueuedRead { xid, op, body: Ok(body), .. })) = item {
                let read = EarlierRead { xid: *xid, op: *op as i32, body: std::mem::take(body) };
                request.reads.push(read.clone());
                *item = FifoItem::Carried(read);
            }
        }

        self.reads -= request.reads.len();
        (self.held, self.sent) = (self.held - 1, self.sent + 1);
        (self.sent_prefix, self.waits_for_answers) = (at + 1, false);
        request
    }
}
