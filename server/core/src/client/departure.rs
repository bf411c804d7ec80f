//! Whether a proxy can move the session of a connection, and how far its departure is.

use bytes::Bytes;
use zk_jute::Zxid;

use super::CloseReason;
use crate::time::Instant;

#[derive(Debug)]
enum DepartureStage {
    /// Until then it waits for the answers to its writes.
    Waiting(Instant),
    /// The member answers no more.
    Unserved,
    /// The watches at a zxid. The events up to there precede the session handoff.
    Listed(Zxid, Bytes),
}

/// The connection of a proxy on its way to its session handoff. It takes no more requests, and sends none to
/// the core.
#[derive(Debug)]
struct Departure {
    /// For the log, if there is no handoff.
    reason: CloseReason,
    stage: DepartureStage,
    /// The core has said that no open write of this connection will happen.
    is_released: bool,
}

#[derive(Debug, Default)]
pub(super) struct Mobility {
    /// [`crate::Shared::interruptions`] at the handshake. `None` unless the client is a proxy.
    interruptions_at_handshake: Option<u64>,
    departure: Option<Box<Departure>>,
}

impl Mobility {
    pub(super) const fn of_proxy(interruptions: u64) -> Self {
        Self { interruptions_at_handshake: Some(interruptions), departure: None }
    }

    pub(super) const fn is_movable(&self) -> bool {
        self.interruptions_at_handshake.is_some()
    }

    /// True if the watches cannot have missed an event since the handshake.
    pub(super) fn is_uninterrupted(&self, interruptions: u64) -> bool {
        self.interruptions_at_handshake == Some(interruptions)
    }

    /// Begins the departure, unless it has begun.
    pub(super) fn depart(&mut self, reason: CloseReason, until: Instant) {
        let stage = DepartureStage::Waiting(until);
        self.departure.get_or_insert_with(|| Box::new(Departure { reason, stage, is_released: false }));
    }

    pub(super) fn end_wait(&mut self) {
        if let Some(Departure { stage: stage @ DepartureStage::Waiting(_), .. }) =
            self.departure.as_deref_mut()
        {
            *stage = DepartureStage::Unserved;
        }
    }

    pub(super) fn release(&mut self) {
        if let Some(departure) = &mut self.departure {
            departure.is_released = true;
        }
    }

    /// Keeps the watches for the handoff. Without them there is none: the departure ends, and this returns
    /// its reason.
    pub(super) fn keep_watches_or_cancel(&mut self, watches: Option<(Zxid, Bytes)>) -> Option<CloseReason> {
        let Some((zxid, watches)) = watches else { return Some(self.departure.take()?.reason) };
        self.departure.as_mut()?.stage = DepartureStage::Listed(zxid, watches);
        None
    }

    pub(super) const fn is_departing(&self) -> bool {
        self.departure.is_some()
    }

    pub(super) fn waits_until(&self) -> Option<Instant> {
        if let DepartureStage::Waiting(until) = self.departure.as_ref()?.stage { Some(until) } else { None }
    }

    /// True if the connection answers no more reads. The proxy repeats them.
    pub(super) fn has_stopped_answering(&self) -> bool {
        self.is_departing() && self.waits_until().is_none()
    }

    pub(super) fn is_released(&self) -> bool {
        self.departure.as_ref().is_some_and(|departure| departure.is_released)
    }

    pub(super) fn listed_watches(&self) -> Option<(Zxid, &Bytes)> {
        let DepartureStage::Listed(zxid, watches) = &self.departure.as_ref()?.stage else { return None };
        Some((*zxid, watches))
    }
}
