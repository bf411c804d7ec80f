//! Length-prefixed packets from a byte stream (upstream `NIOServerCnxn.readLength`, `FourLetterCommands`).

use bytes::{Buf as _, Bytes, BytesMut};
use zk_jute::keeper::Xids;

use super::CloseReason;

/// Bytes of the length before a packet.
const LENGTH: usize = 4;
/// A packet of this size takes its buffer along.
const OWN_BUFFER: usize = 64 << 10;

/// Words that a fresh connection may send instead of a packet. The last five are those of ClickHouse Keeper.
pub const FOUR_LETTER_WORDS: [&str; 23] = [
    "conf", "cons", "crst", "dirs", "dump", "envi", "gtmk", "hash", "isro", "mntr", "ruok", "srst", "srvr",
    "stat", "stmk", "wchc", "wchp", "wchs", "apiv", "csnp", "ftfl", "lgif", "rqld",
];

/// The four-letter word that a connection begins with, if it is one. As a length it would exceed 1.6 GB.
pub fn is_four_letter_word(first: &[u8; 4]) -> Option<&'static str> {
    FOUR_LETTER_WORDS.into_iter().find(|word| word.as_bytes() == first)
}

/// Takes the next packet out of `input`, without its length; `None` if it is not complete yet. The reader of
/// the socket allocates memory as bytes come: thousands of clients that announce a megabyte and send nothing
/// must not use a megabyte each. The packet has `uncounted` bytes more than its length says.
pub(super) fn take_frame(
    input: &mut BytesMut,
    limit: usize,
    uncounted: usize,
) -> Result<Option<Bytes>, CloseReason> {
    let Some(length) = input.first_chunk::<LENGTH>() else { return Ok(None) };
    let length = i32::from_be_bytes(*length);
    let Some(len) = usize::try_from(length).ok().filter(|len| *len <= limit) else {
        return Err(CloseReason::BadLength { len: length, limit });
    };

    let len = len + uncounted;
    if input.len() < LENGTH + len {
        return Ok(None);
    }

    input.advance(LENGTH);
    let frame = input.split_to(len).freeze();
    if len >= OWN_BUFFER && input.len() < OWN_BUFFER {
        // The rest would hold the large buffer for as long as the connection is idle.
        *input = BytesMut::from(&input[..]);
    }
    Ok(Some(frame))
}

/// The length of the first packet in `input`, if it is within `limit`, and how many of its bytes are there.
pub(super) fn announced_len(input: &[u8], limit: usize) -> Option<(usize, usize)> {
    let (length, arrived) = input.split_first_chunk::<LENGTH>()?;
    usize::try_from(i32::from_be_bytes(*length))
        .ok()
        .filter(|len| *len <= limit)
        .map(|len| (len, arrived.len()))
}

/// The first request of an input, while it is still there.
#[derive(Clone, Copy)]
pub(super) struct PeekedRequest<'a> {
    /// Without the length itself.
    pub len: usize,
    pub xid: i64,
    pub op: i32,
    pub body: &'a [u8],
}

impl<'a> PeekedRequest<'a> {
    /// Moves `input` behind the request. `None` if that is incomplete, longer than `limit`, or too short for
    /// a header.
    pub(super) fn next(input: &mut &'a [u8], xids: Xids, limit: usize) -> Option<Self> {
        let (len, _) = announced_len(input, limit)?;
        let (frame, later) = input[LENGTH..].split_at_checked(len)?;
        let (mut xid, rest) = frame.split_at_checked(4 + xids.extra())?;
        let (op, body) = rest.split_first_chunk()?;
        *input = later;
        Some(Self { len, xid: xids.get(&mut xid), op: i32::from_be_bytes(*op), body })
    }
}
