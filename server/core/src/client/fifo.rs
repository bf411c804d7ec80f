//! The requests of one connection that are not answered yet, in the client's order (upstream
//! `CommitProcessor`, one session's view).
//!
//! A client's requests take effect in the order sent, even when it does not wait for answers. A read
//! therefore waits for the writes before it. A write does not wait for earlier writes, so a pipeline is one
//! batch for the quorum. The [`WriteGate`] can still hold a write back.
//!
//! A write is *sent* when the connection has handed it to this member's [`Peer`](crate::Peer). `sync` and
//! `closeSession` count as writes here. Each other request is *local*: the connection answers it itself.
//!
//! A read must not see a later write. So a write [carries](CarriedRead) the reads that wait before it. If it
//! cannot, it waits for their answers: when memory is short, and when it or the request before them may have
//! no transaction.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::records::Id;
use zk_jute::{ErrorCode, OpCode};

use super::CloseReason;
use crate::input::ClientRequest;
use crate::time::Instant;
use crate::tree::CarriedRead;

/// The carried reads of one connection, and the bytes of their requests. These bound the time that their
/// start takes from the core.
const CARRIED_MAX: CarriedSum = CarriedSum { reads: 256, bytes: 128 << 10 };

#[derive(Clone, Copy, Debug, Default)]
struct CarriedSum {
    reads: usize,
    bytes: usize,
}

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
    /// Set once a later write has carried it.
    pub carried: Option<Arc<CarriedRead>>,
}

impl QueuedRead {
    fn body_len(&self) -> usize {
        self.body.as_ref().map_or(0, Bytes::len)
    }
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
    },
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
    /// The number of items up to the last [`FifoItem::Sent`]. None of them is held, and each read among them is carried.
    sent_prefix: usize,
    /// The next write could not go to the peer. The reads before it are not offered again for carrying, and
    /// so are answered here.
    waits_for_answers: bool,
    carried: CarriedSum,
    /// The first so many carried reads have started.
    started: usize,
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

    pub(super) const fn has_held_writes(&self) -> bool {
        self.held > 0
    }

    pub(super) const fn carried_count(&self) -> usize {
        self.carried.reads
    }

    /// Oldest first.
    pub(super) fn carried_reads(&self) -> impl Iterator<Item = &CarriedRead> {
        self.local_steps()
            .filter_map(|step| if let FifoStep::Read(read) = step { read.carried.as_deref() } else { None })
    }

    pub(super) const fn reads_started(&mut self, count: usize) {
        self.started += count;
    }

    pub(super) const fn has_started_reads(&self) -> bool {
        self.started > 0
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
        match &item {
            FifoItem::Sent { .. } => self.sent -= 1,
            FifoItem::Local(FifoStep::Read(read)) if read.carried.is_some() => {
                self.started -= 1;
                self.carried.reads -= 1;
                self.carried.bytes -= read.body_len();
            }
            FifoItem::Local(FifoStep::Read(_)) => self.reads -= 1,
            FifoItem::Local(_) | FifoItem::Held(_) => {}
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
        self.push(received, FifoItem::Sent { xid: request.xid, op: request.op });
        Some(request)
    }

    /// True if the next answer is local. No quorum has confirmed such an answer, so it needs the member's lease.
    pub(super) fn next_needs_lease(&self) -> bool {
        matches!(self.items.front(), Some((_, FifoItem::Local(_))))
    }

    /// The requests that are carried out here.
    pub(super) fn local_steps(&self) -> impl Iterator<Item = &FifoStep> {
        self.items
            .iter()
            .filter_map(|(_, item)| if let FifoItem::Local(step) = item { Some(step) } else { None })
    }

    /// The next request in the order, if it is local and the core has no more to do for it.
    fn next_local(&self) -> Option<&FifoStep> {
        match self.items.front()? {
            (_, FifoItem::Local(FifoStep::Read(read))) if read.carried.is_some() && self.started == 0 => None,
            (_, FifoItem::Local(step)) => Some(step),
            (_, FifoItem::Sent { .. } | FifoItem::Held(_)) => None,
        }
    }

    /// The read that can be answered next.
    pub(super) fn next_read(&self) -> Option<&QueuedRead> {
        if let FifoStep::Read(read) = self.next_local()? { Some(read) } else { None }
    }

    /// The next request that is carried out here, if no earlier request is open.
    pub(super) fn pop_local(&mut self) -> Option<(Instant, FifoStep)> {
        self.next_local()?;
        let (since, FifoItem::Local(step)) = self.pop_if(|_| true)? else {
            unreachable!("the first item is local")
        };
        Some((since, step))
    }

    /// The peer has answered the request with `xid`: when it came, and its operation. `None` if that request is not the next one.
    pub(super) fn pop_sent(&mut self, answered: i32) -> Option<(Instant, i32)> {
        let is_answered = |item: &FifoItem| matches!(item, FifoItem::Sent { xid, .. } if *xid == answered);
        let (since, FifoItem::Sent { op, .. }) = self.pop_if(is_answered)? else {
            unreachable!("only sent items are taken")
        };
        Some((since, op))
    }

    /// Calls `send` for the held writes, in their order, until one has to wait. `gate` gets the arrival time
    /// and the operation of each. Without `carry`, a write waits for the reads before it. True if a write was
    /// refused, which makes it a read that fails.
    pub(super) fn release(
        &mut self,
        carry: Option<impl Fn(&QueuedRead) -> CarriedRead>,
        mut gate: impl FnMut(Instant, i32) -> WriteGate,
        mut send: impl FnMut(ClientRequest),
    ) -> bool {
        while self.held > 0 {
            let Some(at) = self.next_write(carry.is_some()) else { break };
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
                    let read = QueuedRead {
                        xid,
                        op,
                        body: Err(ErrorCode::ThrottledOp),
                        ids: Arc::from([]),
                        carried: None,
                    };
                    *item = FifoItem::Local(FifoStep::Read(read));
                    self.held -= 1;
                    self.reads += 1;
                    return true;
                }
                WriteGate::Send => send(self.take_write(at, FifoItem::Sent { xid, op }, carry.as_ref())),
            }
        }
        false
    }

    /// The place of the first held write, unless it has to wait for a read.
    fn next_write(&mut self, may_carry: bool) -> Option<usize> {
        // The application of a transaction starts the reads, and these two requests may have none.
        let has_txn = |op: i32| op != OpCode::Sync as i32 && op != OpCode::CloseSession as i32;
        let last_sent = self.sent_prefix.checked_sub(1).map(|last| &self.items[last].1);
        let follows_write = matches!(last_sent, Some(FifoItem::Sent { op, .. }) if has_txn(*op));
        let may_carry = may_carry && follows_write && !self.waits_for_answers;

        let mut sum = self.carried;
        for (at, (_, item)) in (self.sent_prefix..).zip(self.items.range(self.sent_prefix..)) {
            match item {
                FifoItem::Local(FifoStep::Read(read)) => {
                    sum = CarriedSum { reads: sum.reads + 1, bytes: sum.bytes + read.body_len() };
                    // A client sends these first on a new connection. They take the lock of the tree many times.
                    let resumes_watches = matches!(read.op, OpCode::SetWatches | OpCode::SetWatches2);
                    if !may_carry
                        || resumes_watches
                        || sum.reads > CARRIED_MAX.reads
                        || sum.bytes > CARRIED_MAX.bytes
                    {
                        break;
                    }
                }
                FifoItem::Held(write) if sum.reads == self.carried.reads || has_txn(write.op) => {
                    return Some(at);
                }
                FifoItem::Held(_) => break,
                FifoItem::Local(_) | FifoItem::Sent { .. } => {}
            }
        }
        self.waits_for_answers = true;
        None
    }

    /// Takes out the held write at `at`, which carries the reads before it.
    fn take_write(
        &mut self,
        at: usize,
        sent: FifoItem,
        carry: Option<&impl Fn(&QueuedRead) -> CarriedRead>,
    ) -> ClientRequest {
        let FifoItem::Held(mut request) = std::mem::replace(&mut self.items[at].1, sent) else {
            unreachable!("a write is next")
        };

        for (_, item) in self.items.range_mut(self.sent_prefix..at) {
            if let (FifoItem::Local(FifoStep::Read(read)), Some(carry)) = (item, carry) {
                let carried = Arc::new(carry(read));
                request.reads.push(Arc::downgrade(&carried));
                self.carried.bytes += read.body_len();
                read.carried = Some(carried);
            }
        }

        self.carried.reads += request.reads.len();
        self.reads -= request.reads.len();
        (self.held, self.sent) = (self.held - 1, self.sent + 1);
        (self.sent_prefix, self.waits_for_answers) = (at + 1, false);
        request
    }
}
