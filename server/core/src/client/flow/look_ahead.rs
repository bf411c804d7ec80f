//! Finds the pings in the input of a connection that takes no requests at present, as under a rate limit.
//!
//! kazoo drops a connection whose ping has no answer. So the connection reads on, up to
//! [`LookAhead::input_max`], and answers pings out of order. The other requests keep their order.

use bytes::{Buf as _, Bytes, BytesMut};
use zk_jute::OpCode;

use crate::time::Instant;

/// The bytes of input up to which one connection reads on.
const INPUT_MIN: usize = 16 << 10;
const INPUT_MAX: usize = 1 << 20;
/// The sessions of an application share these bytes, within the two bounds above.
const INPUT_OF_AN_APPLICATION: usize = 4 << 20;

#[derive(Clone, Copy, Debug)]
pub(super) struct LookAhead {
    /// The length of the whole requests at the start of the input that no search looks at again.
    pub searched: usize,
    /// When the look-ahead began, or when bytes last came. Only those show that the client still runs,
    /// whereas the requests that wait may be old.
    pub heard: Instant,
}

impl LookAhead {
    /// The bytes of input up to which a connection reads on. `application_sessions` is `None` without an application.
    pub(super) fn input_max(application_sessions: Option<u64>) -> usize {
        let share =
            |sessions: u64| INPUT_OF_AN_APPLICATION / usize::try_from(sessions).unwrap_or(usize::MAX).max(1);
        application_sessions.map_or(INPUT_MIN, |sessions| share(sessions).clamp(INPUT_MIN, INPUT_MAX))
    }

    /// Takes up to `pings_max` pings out of `input`. Further ones stay, and are answered in their turn.
    /// `ping_len` depends on the width of the connection's xids.
    pub(super) fn take_pings(
        &mut self,
        input: &mut BytesMut,
        ping_len: usize,
        pings_max: usize,
    ) -> Vec<Bytes> {
        // Each packet that stays moves to the front, so that the pings leave no gaps.
        let (mut pings, mut at) = (Vec::new(), self.searched);
        while let Some(frame) = whole_frame(&input[at..]) {
            let end = at + 4 + frame.len();
            let is_ping = frame.len() == ping_len && frame.ends_with(&(OpCode::Ping as i32).to_be_bytes());
            if is_ping && pings.len() < pings_max {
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
