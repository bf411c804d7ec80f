//! The requests of one connection that are not answered yet, in the client's order (upstream `CommitProcessor`, one
//! session's view).
//!
//! A client's requests take effect in the order sent, even when it does not wait for answers. A read therefore waits for
//! the writes before it, and a write waits for the reads before it: had it been sent on, a read ahead of it might see
//! what it wrote. Writes behind writes go out at once, so a pipeline of writes is one batch for the quorum.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::records::Id;
use zk_jute::{ErrorCode, OpCode};

use super::CloseReason;
use crate::input::ClientRequest;
use crate::time::Instant;

/// A reply that only waits for its turn.
#[derive(Debug)]
pub(super) struct Ready {
    pub xid: i32,
    pub op: i32,
    pub zxid: i64,
    pub err: i32,
    pub body: Bytes,
    /// The connection ends with it.
    pub then_close: Option<CloseReason>,
}

/// A read that waits, or is about to be carried out.
#[derive(Debug)]
pub(super) struct Read {
    pub xid: i32,
    pub op: OpCode,
    /// The record as it came: taken apart it may be ten times as large. An error is the answer, in its turn.
    pub body: Result<Bytes, ErrorCode>,
    /// Identities at the time of the request.
    pub ids: Arc<[Id]>,
}

#[derive(Debug)]
pub(super) enum Step {
    Read(Read),
    Ping,
    ResumeWatches { xid: i32, body: Bytes },
    Ready(Ready),
}

/// When a request came, and the bytes that it keeps in memory until it is answered.
#[derive(Clone, Copy, Debug)]
pub(super) struct Received {
    pub at: Instant,
    pub bytes: usize,
    /// Those that count as a large request's.
    pub large: usize,
}

/// Whether a held write may go to the core.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Gate {
    Send,
    /// Not yet, and neither may those behind it.
    Wait,
    /// Never: it has waited too long.
    Refuse,
}

#[derive(Debug)]
enum Item {
    /// A write, `sync` or `closeSession` at the core.
    Sent {
        xid: i32,
        op: i32,
    },
    /// One that waits for the reads before it, or for a place at the core.
    Held(ClientRequest),
    Local(Step),
}

/// Bound: `outstanding_max` and `outstanding_bytes_max` of [`super::ClientConfig`], kept by the caller, and one request.
#[derive(Debug, Default)]
pub(super) struct Fifo {
    items: VecDeque<(Received, Item)>,
    /// Sums over `items`.
    bytes: usize,
    large: usize,
    /// [`Item::Sent`] in `items`.
    sent: usize,
    /// Reads in `items`.
    reads: usize,
    held: usize,
}

impl Fifo {
    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    /// Bytes of all requests here, those at the core among them.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes of large requests.
    pub(super) const fn large(&self) -> usize {
        self.large
    }

    /// Requests at the core.
    pub(super) const fn sent(&self) -> usize {
        self.sent
    }

    /// When the first of the held writes came.
    pub(super) fn first_held(&self) -> Option<Instant> {
        if self.held == 0 {
            return None;
        }
        self.items.iter().find(|(_, item)| matches!(item, Item::Held(_))).map(|(received, _)| received.at)
    }

    /// True if a write has to wait for others.
    pub(super) const fn holds(&self) -> bool {
        self.reads > 0 || self.held > 0
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// True if every request is answered.
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    fn push(&mut self, received: Received, item: Item) {
        self.bytes += received.bytes;
        self.large += received.large;
        self.sent += usize::from(matches!(item, Item::Sent { .. }));
        self.items.push_back((received, item));
    }

    fn pop_if(&mut self, wanted: impl FnOnce(&Item) -> bool) -> Option<(Instant, Item)> {
        let (received, item) = self.items.pop_front_if(|(_, item)| wanted(item))?;
        self.bytes -= received.bytes;
        self.large -= received.large;
        self.sent -= usize::from(matches!(item, Item::Sent { .. }));
        Some((received.at, item))
    }

    pub(super) fn push_local(&mut self, received: Received, step: Step) {
        self.reads += usize::from(matches!(step, Step::Read(_)));
        self.push(received, Item::Local(step));
    }

    /// Takes a write in; returns it if it may go to the core `at_once`.
    pub(super) fn push_write(
        &mut self,
        received: Received,
        request: ClientRequest,
        at_once: bool,
    ) -> Option<ClientRequest> {
        if !at_once {
            self.held += 1;
            self.push(received, Item::Held(request));
            return None;
        }
        self.push(received, Item::Sent { xid: request.xid, op: request.op });
        Some(request)
    }

    /// True if the next answer is not one of the core.
    pub(super) fn is_local_next(&self) -> bool {
        matches!(self.items.front(), Some((_, Item::Local(_))))
    }

    /// The read whose turn has come.
    pub(super) fn next_read(&self) -> Option<&Read> {
        if let Some((_, Item::Local(Step::Read(read)))) = self.items.front() { Some(read) } else { None }
    }

    /// The next request that is carried out here, if its turn has come.
    pub(super) fn pop_local(&mut self) -> Option<(Instant, Step)> {
        match self.pop_if(|item| matches!(item, Item::Local(_)))? {
            (since, Item::Local(step)) => {
                self.reads -= usize::from(matches!(step, Step::Read(_)));
                Some((since, step))
            }
            (_, Item::Sent { .. } | Item::Held(_)) => unreachable!("only local items are taken"),
        }
    }

    /// The core has answered the request with `xid`: when it came and what it was. `None` if that is not its turn.
    pub(super) fn pop_sent(&mut self, answered: i32) -> Option<(Instant, i32)> {
        match self.pop_if(|item| matches!(item, Item::Sent { xid, .. } if *xid == answered))? {
            (since, Item::Sent { op, .. }) => Some((since, op)),
            (_, Item::Held(_) | Item::Local(_)) => unreachable!("only sent items are taken"),
        }
    }

    /// Calls `send` for every held write that no read precedes any more and that `gate` lets pass, by when it came and its
    /// operation. True if one was refused, which makes it a read that fails.
    pub(super) fn release(
        &mut self,
        mut gate: impl FnMut(Instant, i32) -> Gate,
        mut send: impl FnMut(ClientRequest),
    ) -> bool {
        if self.held == 0 {
            return false;
        }
        for (received, item) in &mut self.items {
            let Item::Held(request) = item else {
                if matches!(item, Item::Local(Step::Read(_))) {
                    return false;
                }
                continue;
            };
            let (xid, op) = (request.xid, request.op);
            match gate(received.at, op) {
                Gate::Wait => return false,
                Gate::Refuse => {
                    let op = OpCode::from_i32(op).expect("only known operations are held");
                    let read = Read { xid, op, body: Err(ErrorCode::ThrottledOp), ids: Arc::from([]) };
                    *item = Item::Local(Step::Read(read));
                    self.held -= 1;
                    self.reads += 1;
                    return true;
                }
                Gate::Send => {
                    let Item::Held(request) = std::mem::replace(item, Item::Sent { xid, op }) else {
                        unreachable!("it was held a moment ago")
                    };
                    self.held -= 1;
                    self.sent += 1;
                    send(request);
                }
            }
        }
        false
    }
}
