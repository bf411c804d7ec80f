//! Finds the pings among requests that stay in the input.
//!
//! kazoo drops a connection whose ping has no answer, so those pings are answered out of order. Old requests
//! do not show that the client still runs, so only new bytes count as a sign of life.

use bytes::{Buf as _, Bytes, BytesMut};
use zk_jute::OpCode;

use crate::time::Instant;

/// Bytes that each connection may read ahead. Those of an application share more.
const LEAST: usize = 16 << 10;
const MOST: usize = 1 << 20;
const OF_AN_APPLICATION: usize = 4 << 20;

#[derive(Clone, Copy, Debug)]
pub(super) struct LookAhead {
    /// Whole requests at the start of the input have so many bytes, and none of them is a ping.
    pub searched: usize,
    /// When the look-ahead began, or when bytes last came.
    pub heard: Instant,
}

impl LookAhead {
    /// The bytes of input for a connection whose application has so many `sessions`.
    pub(super) fn most(sessions: Option<u64>) -> usize {
        let share =
            |sessions: u64| OF_AN_APPLICATION / usize::try_from(sessions).unwrap_or(usize::MAX).max(1);
        sessions.map_or(LEAST, |sessions| share(sessions).clamp(LEAST, MOST))
    }

    /// Takes up to `most` pings of `ping_len` bytes out of `input`.
    pub(super) fn take_pings(&mut self, input: &mut BytesMut, ping_len: usize, most: usize) -> Vec<Bytes> {
        // Each packet that stays moves to the front, so that the pings leave no gaps.
        let (mut pings, mut at) = (Vec::new(), self.searched);
        while let Some(frame) = whole_frame(&input[at..]) {
            let end = at + 4 + frame.len();
            let is_ping = frame.len() == ping_len && frame.ends_with(&(OpCode::Ping as i32).to_be_bytes());
            if is_ping && pings.len() < most {
                pings.push(Bytes::copy_from_slice(frame));
            } else {
                input.copy_within(at..end, self.searched);
                self.searched += end - at;
            }
            at = end;
        }

        input.copy_within(at.., self.searched);
        input.truncate(input.len() - (at - self.searched));
        pings
    }
}

fn whole_frame(mut input: &[u8]) -> Option<&[u8]> {
    let len = usize::try_from(input.try_get_i32().ok()?).ok()?;
    input.get(..len)
}
