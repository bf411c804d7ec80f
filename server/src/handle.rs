//! How other threads and tasks reach the driver: the messages it takes, and the sending side of its queue.

use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use zk_core::Input;
use zk_core::acts::{Act, Done, Refusal};
use zk_core::facts::{Facts, SessionExpiries};
use zk_core::input::{ConnId, LinkEvent, LinkId};
use zk_core::intake::{Lane, Weight};
use zk_core::time::Instant;

use super::mailbox::Mailbox;
use crate::net::link::Link;

/// A message to the driver.
#[derive(Debug)]
pub enum Message {
    Input(Input),
    /// Requests of one client connection, in order, and when they were queued.
    Requests {
        queued: Instant,
        inputs: Vec<Input>,
    },
    /// A client connection was opened. Comes before its first event.
    ClientOpened {
        conn: ConnId,
        mailbox: Arc<Mailbox>,
    },
    /// A learner opened a link. Comes before the first packet of the link.
    LinkOpened {
        id: LinkId,
        link: Arc<Link>,
        event: LinkEvent,
    },
    /// An event of a link. `cost` goes back to the budget of the link.
    Link {
        id: LinkId,
        event: LinkEvent,
        cost: u32,
    },
    /// A link is gone.
    LinkEnded {
        id: LinkId,
        reason: String,
    },
    /// Asks for the facts of the peer.
    Facts(oneshot::Sender<Facts>),
    /// Asks when sessions expire.
    Expiries(SyncSender<SessionExpiries>),
    /// An act that an operator asks for. There is no answer if the peer halts before.
    Act(Act, oneshot::Sender<Result<Done, Refusal>>),
}

impl Message {
    pub(crate) fn weight(&self) -> Option<Weight> {
        match self {
            Self::Input(input) => Weight::of(input),
            Self::Requests { inputs, .. } => {
                inputs.iter().filter_map(Weight::of).reduce(|sum, one| Weight(sum.0, sum.1 + one.1))
            }
            Self::Link { event, .. } => Weight::of_link(event),
            _ => None,
        }
    }

    /// The lane that the message waits in, and how many client commands it holds.
    pub(crate) fn lane(&self) -> (Lane, usize) {
        match self {
            Self::Input(input) => (Lane::of(input), 1),
            Self::Requests { inputs, .. } => (Lane::Requests, inputs.len()),
            Self::ClientOpened { .. } => (Lane::Requests, 0),
            Self::Link { event, .. } => (Lane::of_link(event), 1),
            Self::LinkOpened { .. } | Self::LinkEnded { .. } => (Lane::Links, 0),
            Self::Facts(_) | Self::Expiries(_) | Self::Act(..) => (Lane::First, 0),
        }
    }
}

/// The sending side of the queue of the driver. Each task has a clone. The queue itself has no bound, but everything
/// that fills it has one: connections by `globalOutstandingLimit`, links by their budget, elections by one message a
/// member and round trip.
#[derive(Clone, Debug)]
pub struct Handle {
    sender: UnboundedSender<Message>,
}

impl Handle {
    /// A handle and the queue that the driver reads.
    pub fn new() -> (Self, UnboundedReceiver<Message>) {
        let (sender, receiver) = unbounded_channel();
        (Self { sender }, receiver)
    }

    /// Sends a message to the driver. Does nothing if the driver has ended.
    pub fn send(&self, message: Message) {
        drop(self.sender.send(message));
    }

    /// Sends one input of the core to the driver.
    pub fn input(&self, input: Input) {
        self.send(Message::Input(input));
    }

    /// When sessions expire, or `None` if the driver does not answer within `limit`. Blocks.
    pub fn expiries(&self, limit: Duration) -> Option<SessionExpiries> {
        let (sender, receiver) = sync_channel(1);
        self.send(Message::Expiries(sender));
        receiver.recv_timeout(limit).ok()
    }

    /// The facts of the peer, or `None` if the driver does not answer within `limit`.
    pub async fn facts(&self, limit: Duration) -> Option<Facts> {
        let (sender, receiver) = oneshot::channel();
        self.send(Message::Facts(sender));
        tokio::time::timeout(limit, receiver).await.ok()?.ok()
    }
}
