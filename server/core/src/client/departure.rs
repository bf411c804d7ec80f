//! The state of a connection whose session a proxy can move.

use bytes::Bytes;
use zk_jute::Zxid;

use super::CloseReason;
use crate::time::Instant;

/// Whether the session can move to another member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mobility {
    Fixed,
    /// The client is a proxy. The number is [`crate::Shared::interruptions`] at the handshake.
    Movable(u64),
}

/// The connection of a proxy on its way to its farewell. It takes no more requests, and sends none to the core.
#[derive(Debug)]
pub(super) struct Departure {
    /// For the log, if there is no farewell.
    pub reason: CloseReason,
    /// Until then it waits for the answers to its writes. `None` if the member answers no more.
    pub until: Option<Instant>,
    /// The core has said that no open write of this connection will happen.
    pub is_released: bool,
    /// The watches at a zxid. The events up to there precede the farewell.
    pub listed: Option<(Zxid, Bytes)>,
}

impl Departure {
    /// True if the connection answers no more reads. The proxy repeats them.
    pub(super) const fn is_final(&self) -> bool {
        self.until.is_none()
    }
}
