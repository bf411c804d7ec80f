//! How the driver reaches one client connection.

use std::sync::Arc;

use tokio::sync::Notify;
use zk_core::client::Inbox;
use zk_core::effect::ClientMessage;

/// The messages of the driver for one client connection.
#[derive(Debug)]
pub struct Mailbox {
    inbox: Arc<Inbox>,
    notify: Notify,
}

impl Mailbox {
    /// A mailbox around the `inbox` of a connection.
    pub(crate) fn new(inbox: Arc<Inbox>) -> Self {
        Self { inbox, notify: Notify::new() }
    }

    /// Adds a message. The connection sees it at once. If this returns true, the caller must call [`Self::wake`].
    pub fn push(&self, message: ClientMessage) -> bool {
        self.inbox.push(message)
    }

    /// Wakes the connection's task.
    pub fn wake(&self) {
        self.notify.notify_one();
    }

    /// Returns when [`Self::wake`] was called.
    pub async fn woken(&self) {
        self.notify.notified().await;
    }
}

impl std::task::Wake for Mailbox {
    fn wake(self: Arc<Self>) {
        self.notify.notify_one();
    }
}
