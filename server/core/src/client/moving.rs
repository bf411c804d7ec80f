//! The member's part when a proxy moves a session: the session handoff on the old connection, and the watches
//! of the new one.
//!
//! The old connection sends a handoff only when none of its writes can still happen, and after all events up
//! to the zxid in the handoff. Otherwise it closes as any other connection does. The new connection delivers
//! the events since that zxid, or answers with an error.

use bytes::Bytes;
use zk_jute::proxy::{RESUME_WATCHES, SessionHandoff, Watch};
use zk_jute::request::Response;
use zk_jute::{ErrorCode, Reader, Zxid};

use super::unwritten::UnwrittenReply;
use super::{ClientConn, CloseReason};
use crate::effect::ClientMessage;
use crate::mutants::mutant;
use crate::shared::Extensions;
use crate::time::{Instant, Now};
use crate::tree::ReadAnswer;
use crate::watch::Arriving;

/// Bytes of [`RESUME_WATCHES`] besides the watches: xid, operation and zxid.
const REQUEST_HEAD: usize = 16;
/// Bytes of a watch in that request, besides its path.
const WATCH_LEAST: usize = 6;
/// The kinds of a watch that `exists` or `getData` has set.
const ONCE_FOR_DATA: u8 = 1;

impl ClientConn {
    /// Ends the connection so that its client goes to another member. A proxy gets a session handoff, once no
    /// write of the connection is open. Call [`Self::drive`] next.
    pub fn send_away(&mut self, now: Now, reason: CloseReason) {
        if !self.mobility.is_movable() || !self.session.is_established() || self.ending.refusal().is_some() {
            return self.close(reason);
        }
        self.mobility.depart(reason, now.mono.plus_ms(self.longest_wait_ms()));
        self.ending.end_input();
    }

    /// The member serves no more. If it has released the connection, the inbox says so.
    pub(super) fn end_service(&mut self, now: Now) {
        self.send_away(now, CloseReason::NotServing);
        self.mobility.end_wait();
    }

    pub(super) fn on_handoff(&mut self, now: Now) {
        self.end_service(now);
        self.mobility.release();
    }

    pub(super) fn departure_deadline(&self) -> Option<Instant> {
        // The departure could take no step then.
        if self.output_full() || self.long_reads.is_away() {
            return None;
        }
        self.mobility.waits_until()
    }

    /// Takes the next steps of a departure, as far as the output has room.
    pub(super) fn depart(&mut self, now: Now) {
        if !self.mobility.is_departing()
            || self.closing().is_some()
            || self.output_full()
            || self.long_reads.is_away()
        {
            return;
        }

        // Wait for the open writes, and then list the watches. A write that is still open rules out a
        // handoff, because the proxy could not tell whether it has happened.
        if self.mobility.listed_watches().is_none() {
            let has_open_write = self.fifo.sent() > 0 && !self.mobility.is_released();
            if has_open_write && self.mobility.waits_until().is_some_and(|until| now.mono < until) {
                return;
            }
            let watches = if has_open_write { None } else { self.list_watches() };
            if let Some(reason) = self.mobility.keep_watches_or_cancel(watches) {
                return self.close(reason);
            }
        }

        // The events up to the zxid of the list precede the handoff.
        let Some((zxid, watches)) = self.mobility.listed_watches() else { return };
        let watches = watches.clone();
        while !self.output_full()
            && let Some(message) = self.inbox.take_seen(zxid)
        {
            self.on_message(now, message);
        }

        self.check_overflow();
        if self.closing().is_none() && !self.output_full() {
            self.send_handoff(now, zxid, watches);
        }
    }

    /// `None` if the watches may have missed an event, or if they are too many for one request.
    fn list_watches(&self) -> Option<(Zxid, Bytes)> {
        let most = self.config.rules.max_buffer.saturating_sub(REQUEST_HEAD + self.wire.width().extra());
        let tree = self.shared.tree.read();
        let (zxid, watches) = (tree.last_processed(), self.shared.watches.lock());

        // A persistent watch counts in both tables.
        if !self.mobility.is_uninterrupted(self.shared.interruptions())
            || watches.count_of(self.conn) / 2 > most / WATCH_LEAST
        {
            return None;
        }
        let mut list = watches.list(self.conn);
        drop((watches, tree));

        if self.wire.speaks_keeper() && !mutant!("dialect_stays_behind") {
            list.insert(0, Watch::keeper_dialect());
        }
        Some((zxid, Watch::encode_list(&list, most)?))
    }

    fn send_handoff(&mut self, now: Now, zxid: Zxid, watches: Bytes) {
        // The client learns of a failed move no later than it would learn here that the lease has ended.
        let lease = self.lease_end().zip(self.config.timing);
        let left_ms = lease.map(|(end, timing)| end.plus_ms(timing.renewal_ms()).ms_since(now.mono));
        let lease_ms = left_ms.and_then(|ms| i32::try_from(ms).ok()).unwrap_or(self.session.timeout_ms() / 3);
        self.output.put_frame(0, |w| SessionHandoff { zxid, lease_ms, watches }.encode(self.wire.width(), w));
        self.close(CloseReason::Handoff);
    }

    pub(super) fn resume_watches(&mut self, now: Now, since: Instant, xid: i32, body: Bytes) {
        let mut reader = Reader::new(body);
        let arriving = reader.i64().and_then(|left_at| {
            let mut watches = Watch::decode_list(&mut reader)?;
            if watches.first() == Some(&Watch::keeper_dialect()) {
                self.wire.switch_to_keeper();
                watches.remove(0);
            }

            watches.retain(|Watch { path, kinds }| {
                self.identity.chroots().contains(path)
                    || (*kinds == ONCE_FOR_DATA && self.identity.chroots().shows(path))
            });
            self.time_slice.spend(watches.len());

            let ids = self.identity.ids();
            let arriving = Arriving::new(self.conn, self.session.id(), ids, &self.config.rules, &watches);
            Ok((Zxid(left_at), arriving))
        });

        let tree = self.shared.tree.read();
        let zxid = tree.last_processed();
        let result = match arriving {
            Ok(_) if self.wire.speaks_keeper() && self.shared.extensions() == Extensions::Absent => {
                Err(ErrorCode::Unimplemented)
            }
            // The member may have released its tree since the handshake.
            Ok((left_at, _)) if left_at > zxid => Err(ErrorCode::DataInconsistency),
            // A session gets only events that it could have got. A local session has no beginning in the log.
            Ok((left_at, _))
                if left_at < zxid
                    && (tree.session_timeout(self.session.id()).is_none()
                        || self.shared.watches.lock().recent.began_after(self.session.id(), left_at)) =>
            {
                Err(ErrorCode::NoAuth)
            }
            Ok((left_at, arriving)) => {
                self.shared.watches.lock().take_in(arriving, left_at, |zxid, event| {
                    self.inbox.push(ClientMessage::Event { zxid, event });
                })
            }
            Err(_) => Err(ErrorCode::MarshallingError),
        };
        drop(tree);

        let result = result.map(|()| ReadAnswer::Whole(Response::Empty)).map_err(|code| code as i32);
        let missed = Vec::new().into_iter();
        self.write_reply(
            now,
            UnwrittenReply { since, xid, op: RESUME_WATCHES, zxid, missed, path: None, result },
        );
    }
}
