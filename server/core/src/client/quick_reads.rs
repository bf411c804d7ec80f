//! Answers plain reads straight from the input, while nothing else of the connection is under way.

use bytes::{Buf as _, BytesMut};
use zk_jute::Zxid;
use zk_jute::keeper::Xids;

use super::ClientConn;
use super::conn::Phase;
use super::limits::Guest;
use crate::shared::Service;
use crate::time::Now;
use crate::tree::PlainRead;

/// Reads under one lock of the tree.
const AT_ONCE: usize = 32;
/// Bytes of the length, the xid and the operation.
const HEAD: usize = 12;

/// The first packet of the input.
struct First<'a> {
    len: usize,
    xid: i32,
    op: i32,
    read: PlainRead<'a>,
}

impl ClientConn {
    /// False if the next packet has to take the usual way.
    pub(super) fn read_quickly(&mut self, now: Now, input: &mut BytesMut) -> bool {
        let is_idle = self.phase == Phase::Established && !self.flow.lacks_lease() && self.fifo.is_empty();
        if !is_idle
            || self.xids.width == Xids::Wide
            || self.first_read(input).is_none()
            || !self.is_admitted()
            || matches!(self.guest, Guest::Listed { .. })
        {
            return false;
        }
        let (shared, before) = (self.shared.clone(), input.len());
        let tree = shared.tree.read();
        let zxid = tree.last_processed();
        // The core pushes under the write lock. So with an empty inbox, no event has to precede these replies.
        if zxid == Zxid::ZERO || shared.service() == Service::Nothing || !self.inbox.is_empty() {
            return false;
        }
        for _ in 0..self.flow.at_once().min(AT_ONCE) {
            let Some(First { len, xid, op, read }) = self.first_read(input).filter(|_| !self.output_full())
            else {
                break;
            };
            match read.find(&tree, &self.ids, &self.config.rules) {
                Ok(node) if read.is_large(node) => break,
                Ok(node) => {
                    let bytes =
                        self.reply(now, now.mono, (xid, op), zxid.0, (0, 0), |w| read.encode(node, w));
                    self.stats.read(read.path, bytes);
                }
                Err(code) => _ = self.reply(now, now.mono, (xid, op), zxid.0, (code as i32, 0), |_| {}),
            }
            self.count_request(op, &input[HEAD..4 + len], len);
            input.advance(4 + len);
            self.packet_received(now);
            self.touch(now);
        }
        input.len() < before
    }

    fn first_read<'a>(&self, input: &'a [u8]) -> Option<First<'a>> {
        let (len, rest) = input.split_first_chunk()?;
        let len = u32::from_be_bytes(*len) as usize;
        let is_small = len <= self.config.rules.max_buffer.min(self.config.request_allowance);
        let frame = rest.get(..len).filter(|_| is_small && self.flow.large_bytes(len) == 0)?;
        let (xid, rest) = frame.split_first_chunk()?;
        let (op, body) = rest.split_first_chunk()?;
        let (xid, op) = (i32::from_be_bytes(*xid), i32::from_be_bytes(*op));
        Some(First { len, xid, op, read: PlainRead::parse(op, body)? })
    }
}
