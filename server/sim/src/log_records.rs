//! Where the records of a log are. The simulator reads the format by itself, so that it does not depend on the reader under test.

use std::ops::Range;

use zk_jute::Zxid;

const HEADER: usize = 16;
/// The checksum and the length.
const PREFIX: usize = 12;

/// The zxid and the bytes of each record of an undamaged log.
pub(crate) fn records(log: &[u8]) -> impl Iterator<Item = (Zxid, Range<usize>)> {
    let record_at = |at: usize| {
        let len = u32::from_be_bytes(*log.get(at + 8..)?.first_chunk()?) as usize;
        let zxid = Zxid(i64::from_be_bytes(*log.get(at + PREFIX + 12..)?.first_chunk()?));
        let end = at + PREFIX + len + 1;
        (len > 0 && log.get(end - 1) == Some(&b'B')).then_some((zxid, at..end))
    };
    std::iter::successors(record_at(HEADER), move |(_, bytes)| record_at(bytes.end))
}
