//! The member's part when a proxy moves a session: the farewell of the old connection, and the watches of the new one.

use bytes::Bytes;
use zk_jute::proxy::{Farewell, RESUME_WATCHES, Watch};
use zk_jute::request::Response;
use zk_jute::{ErrorCode, Reader, Zxid};

use super::conn::{Mobility, Phase, Wait};
use super::unwritten::Reply;
use super::{ClientConn, CloseReason};
use crate::effect::ClientMessage;
use crate::mutants::mutant;
use crate::shared::Extensions;
use crate::time::{Instant, Now};
use crate::tree::Answer;
use crate::watch::Arriving;

/// Bytes of [`RESUME_WATCHES`] beside the watches: xid, operation and zxid.
const REQUEST_HEAD: usize = 16;

impl ClientConn {
    /// The member serves no more. The connection of a proxy carries out nothing either, but first empties its inbox.
    pub(super) fn end_service(&mut self, now: Now) {
        if self.mobility == Mobility::Fixed || self.phase != Phase::Established {
            return self.close(CloseReason::NotServing);
        }
        (self.mobility, self.input_ended) = (Mobility::Leaving, true);
        self.wait = Some(Wait { since: now.mono, ended: None, look_at: now.mono });
    }

    /// Closes the connection. If its watches are exactly those at `zxid`, the proxy gets them first.
    pub(super) fn say_farewell(&mut self, now: Now, zxid: Zxid) {
        let tree = self.shared.tree.read();
        let is_exact = self.mobility != Mobility::Fixed && tree.last_processed() == zxid;
        let mut list = is_exact.then(|| self.shared.watches.lock().list(self.conn));
        drop(tree);
        if let Some(list) = list.as_mut().filter(|_| self.speaks_keeper && !mutant!("dialect_stays_behind")) {
            list.insert(0, Watch::keeper_dialect());
        }
        let most = self.config.rules.max_buffer.saturating_sub(REQUEST_HEAD + self.xids.width.extra());
        let Some(watches) = list.and_then(|list| Watch::encode_list(&list, most)) else {
            return self.close(CloseReason::NotServing);
        };
        // The client learns of a failed move no later than it would learn here that the lease has ended.
        let lease = self.lease_end().zip(self.config.timing);
        let left_ms = lease.map(|(end, timing)| end.plus_ms(timing.renewal_ms()).ms_since(now.mono));
        let lease_ms = left_ms.and_then(|ms| i32::try_from(ms).ok()).unwrap_or(self.timeout_ms / 3);
        self.output.put_frame(0, |w| Farewell { zxid, lease_ms, watches }.encode(self.xids.width, w));
        self.close(CloseReason::Farewell);
    }

    pub(super) fn resume_watches(&mut self, now: Now, since: Instant, xid: i32, body: Bytes) {
        let mut reader = Reader::new(body);
        let arriving = reader.i64().and_then(|left_at| {
            let list = Watch::decode_list(&mut reader)?;
            let watches = list.strip_prefix(&[Watch::keeper_dialect()]);
            self.speaks_keeper |= watches.is_some();
            let watches = watches.unwrap_or(&list);
            Ok((
                Zxid(left_at),
                Arriving::new(self.conn, self.session, &self.ids, &self.config.rules, watches),
            ))
        });
        let tree = self.shared.tree.read();
        let zxid = tree.last_processed();
        let result = match arriving {
            Ok(_) if self.speaks_keeper && self.shared.extensions() == Extensions::Absent => {
                Err(ErrorCode::Unimplemented)
            }
            // The member may have released its tree since the handshake.
            Ok((left_at, _)) if left_at > zxid => Err(ErrorCode::DataInconsistency),
            Ok((left_at, arriving)) => {
                self.shared.watches.lock().take_in(arriving, left_at, |zxid, event| {
                    self.inbox.push(ClientMessage::Event { zxid, event });
                })
            }
            Err(_) => Err(ErrorCode::MarshallingError),
        };
        drop(tree);
        let result = result.map(|()| Answer::Whole(Response::Empty)).map_err(|code| code as i32);
        let missed = Vec::new().into_iter();
        self.write_reply(now, Reply { since, xid, op: RESUME_WATCHES, zxid, missed, path: None, result });
    }
}
