//! The messages from the core to one connection.
//!
//! The core pushes while it holds the tree's write lock. So a connection that has read the tree at zxid z
//! finds every message of a transaction up to z already here. That is why a watch event comes before the
//! reply that saw its change. The other half is [`Inbox::take_seen`]: an event after z must wait until that
//! reply is written, because the reply is what tells the client that it watches at all.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use zk_jute::Zxid;

use crate::backlog::{Backlog, BacklogCharge};
use crate::effect::ClientMessage;

/// Length of a queue that was too long: never empty, but nothing can be taken.
const OVERFLOWED: usize = usize::MAX;

/// Messages that an empty queue keeps capacity for.
const KEPT_CAPACITY: usize = 128;

/// A queue of [`ClientMessage`]s from the core to one connection. Bound: the outstanding requests for
/// replies, and the [`Backlog`] for events.
#[derive(Debug, Default)]
pub struct Inbox {
    state: Mutex<InboxState>,
    /// Length of the queue, so that a read finds it empty without taking the lock.
    len: AtomicUsize,
}

#[derive(Debug, Default)]
struct InboxState {
    messages: VecDeque<ClientMessage>,
    /// No more messages are accepted.
    closed: bool,
    /// Bytes of the waiting events: those that `charge` counts, and those of bursts, which count for
    /// themselves.
    own: usize,
    shared: usize,
    charge: BacklogCharge,
}

impl InboxState {
    fn close(&mut self) {
        (self.messages, self.closed) = (VecDeque::new(), true);
        self.charge.set(0);
    }
}

impl Inbox {
    pub(super) fn on(backlog: &Arc<Backlog>) -> Self {
        Self {
            state: Mutex::new(InboxState { charge: BacklogCharge::on(backlog), ..InboxState::default() }),
            len: AtomicUsize::new(0),
        }
    }

    /// Adds a message; true if the connection has to be woken, because it may not know of any. Call it before
    /// the tree's write lock is released.
    pub fn push(&self, message: ClientMessage) -> bool {
        let mut state = self.state.lock();
        if state.closed {
            return false;
        }

        let (own, shared) = bytes_of(&message);
        let has_events = own > 0;
        if has_events {
            if state.charge.backlog().excludes(state.own + state.shared) {
                // The connection ends without another reply. With `setWatches`, the client then learns what
                // it missed.
                state.close();
                self.len.store(OVERFLOWED, Ordering::Release);
                return true;
            }
            let own = state.own + own;
            (state.own, state.shared) = (own, state.shared + shared);
            state.charge.set(own);
        }

        state.messages.push_back(message);
        self.len.store(state.messages.len(), Ordering::Release);
        state.messages.len() == 1
    }

    /// True if nothing waits.
    pub fn is_empty(&self) -> bool {
        self.len.load(Ordering::Acquire) == 0
    }

    /// True once messages were lost because the connection did not take them.
    pub(super) fn overflowed(&self) -> bool {
        self.len.load(Ordering::Acquire) == OVERFLOWED
    }

    /// Takes the next message.
    pub fn take(&self) -> Option<ClientMessage> {
        self.take_if(|_| true)
    }

    /// Takes the next message if its transaction is at or before `zxid`.
    pub(super) fn take_seen(&self, zxid: Zxid) -> Option<ClientMessage> {
        // Nothing can be missed: what was pushed up to `zxid` happened before the read that saw `zxid`.
        if self.is_empty() {
            return None;
        }
        self.take_if(|message| comes_before(message, zxid))
    }

    /// Drops all messages, also those that come later.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.close();
        self.len.store(0, Ordering::Release);
    }

    pub(super) fn take_if(&self, wanted: impl Fn(&ClientMessage) -> bool) -> Option<ClientMessage> {
        let mut state = self.state.lock();
        let message = state.messages.pop_front_if(|message| wanted(message))?;

        let (own, shared) = bytes_of(&message);
        let own = state.own - own;
        (state.own, state.shared) = (own, state.shared - shared);
        state.charge.set(own);

        if state.messages.is_empty() && state.messages.capacity() > 8 * KEPT_CAPACITY {
            state.messages.shrink_to(KEPT_CAPACITY);
        }
        self.len.store(state.messages.len(), Ordering::Release);
        Some(message)
    }
}

/// The bytes of events that only this connection holds, and those that it shares. A queue is up to twice its
/// length.
fn bytes_of(message: &ClientMessage) -> (usize, usize) {
    let (own, shared) = match message {
        ClientMessage::Event { event, .. } => (event.path.len(), 0),
        ClientMessage::Burst { events, .. } => events.bytes(),
        _ => return (0, 0),
    };
    (2 * size_of::<ClientMessage>() + own, shared)
}

/// True if `message` must be taken before the reply to a read that saw `seen`.
fn comes_before(message: &ClientMessage, seen: Zxid) -> bool {
    match message {
        ClientMessage::Reply { zxid, .. }
        | ClientMessage::ReadsStarted { zxid, .. }
        | ClientMessage::Event { zxid, .. }
        | ClientMessage::Burst { zxid, .. } => *zxid <= seen,
        ClientMessage::Established { .. }
        | ClientMessage::SessionInvalid
        | ClientMessage::Handoff
        | ClientMessage::Close => true,
    }
}
