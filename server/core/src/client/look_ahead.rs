//! Reads on while a connection leaves its requests waiting, for a limit or a full disk.
//!
//! The pings of the client wait behind those requests. kazoo drops a connection whose ping has no answer, so pings are
//! answered out of turn. Old requests do not show that the client still runs, so only new bytes count as a sign of life.

use bytes::{Buf as _, Bytes, BytesMut};
use zk_jute::OpCode;

use super::ClientConn;
use super::conn::LookAhead;
use crate::time::Now;

/// Bytes that each connection may read ahead. Those of an application share more.
const LEAST: usize = 16 << 10;
const MOST: usize = 1 << 20;
const OF_AN_APPLICATION: usize = 4 << 20;

impl ClientConn {
    /// True if the socket should be read although [`Self::wants_input`] is false.
    pub const fn looks_ahead(&self) -> bool {
        self.ahead.is_some()
    }

    /// `taken` bytes have left `input` since the last call.
    pub(super) fn look_ahead(&mut self, now: Now, input: &mut BytesMut, taken: usize) {
        if !self.is_paused() || !self.can_take_request() || input.len() >= self.ahead_max() {
            self.ahead = None;
            return;
        }
        let (mut at, heard) =
            self.ahead.map_or((0, now.mono), |ahead| (ahead.searched.saturating_sub(taken), ahead.heard));
        let ping_len = 8 + self.xids.width.extra();
        let (mut pings, mut kept) = (Vec::new(), at);
        while let Some(frame) = whole_frame(&input[at..]) {
            let end = at + 4 + frame.len();
            let is_ping = frame.len() == ping_len && frame.ends_with(&(OpCode::Ping as i32).to_be_bytes());
            if is_ping && self.fifo.len() + pings.len() < self.config.outstanding_max {
                pings.push(Bytes::copy_from_slice(frame));
            } else {
                input.copy_within(at..end, kept);
                kept += end - at;
            }
            at = end;
        }
        input.copy_within(at.., kept);
        input.truncate(input.len() - (at - kept));
        self.ahead = Some(LookAhead { searched: kept, heard });
        for ping in pings {
            if self.closing().is_none() {
                self.packet_received(now);
                self.on_request(now, ping);
            }
        }
        self.advance(now);
    }

    fn ahead_max(&self) -> usize {
        let share =
            |sessions: u64| OF_AN_APPLICATION / usize::try_from(sessions).unwrap_or(usize::MAX).max(1);
        self.seat.as_ref().map_or(LEAST, |seat| share(seat.tenant.counts().sessions).clamp(LEAST, MOST))
    }
}

fn whole_frame(mut input: &[u8]) -> Option<&[u8]> {
    let len = usize::try_from(input.try_get_i32().ok()?).ok()?;
    input.get(..len)
}
