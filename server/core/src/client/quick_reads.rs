//! Answers plain reads straight from the input, while nothing else of the connection is under way.

use bytes::{Buf as _, BytesMut};
use zk_jute::Zxid;

use super::ClientConn;
use super::conn::Phase;
use super::limits::Guest;
use crate::shared::Service;
use crate::time::Now;
use crate::tree::PlainRead;

/// Reads under one lock of the tree.
const AT_ONCE: usize = 32;
/// Bytes of the length, a 32-bit xid and the operation.
const HEAD: usize = 12;

/// The first packet of the input.
struct First<'a> {
    len: usize,
    xid: i64,
    op: i32,
    read: PlainRead<'a>,
}

impl ClientConn {
    /// False if the next packet has to take the usual way.
    pub(super) fn read_quickly(&mut self, now: Now, input: &mut BytesMut) -> bool {
        let is_idle = self.phase == Phase::Established && !self.flow.lacks_lease() && self.fifo.is_empty();
        if !is_idle
            || self.first_read(input).is_none()
            || !self.is_admitted()
            || matches!(self.guest, Guest::Listed { .. })
        {
            return false;
        }
        let shared = self.shared.clone();
        let tree = shared.tree.read();
        let zxid = tree.last_processed();
        // The core pushes under the write lock. So with an empty inbox, no event has to precede these replies.
        if zxid == Zxid::ZERO || shared.service() == Service::Nothing || !self.inbox.is_empty() {
            return false;
        }
        let reads: Vec<First<'_>> = self.reads(input).take(self.flow.at_once().min(AT_ONCE)).collect();
        let mut taken = 0;
        for (&First { len, xid, op, read }, node) in
            reads.iter().zip(tree.nodes_at(reads.iter().map(|first| first.read.path)))
        {
            let found = PlainRead::check(node, &tree, &self.ids, &self.config.rules);
            if self.output_full() || found.is_ok_and(|node| read.is_large(node)) {
                break;
            }
            let xid = self.xids.open(xid);
            match found {
                Ok(node) => {
                    let bytes =
                        self.reply(now, now.mono, (xid, op), zxid.0, (0, 0), |w| read.encode(node, w));
                    self.stats.read(read.path, bytes);
                }
                Err(code) => _ = self.reply(now, now.mono, (xid, op), zxid.0, (code as i32, 0), |_| {}),
            }
            self.count_request(op, &input[taken..][HEAD + self.xids.width.extra()..4 + len], len);
            taken += 4 + len;
            self.packet_received(now);
            self.touch(now);
        }
        input.advance(taken);
        taken > 0
    }

    /// The plain reads at the start of `input`.
    fn reads<'a>(&self, mut input: &'a [u8]) -> impl Iterator<Item = First<'a>> {
        std::iter::from_fn(move || self.first_read(input).inspect(|first| input = &input[4 + first.len..]))
    }

    fn first_read<'a>(&self, input: &'a [u8]) -> Option<First<'a>> {
        let (len, rest) = input.split_first_chunk()?;
        let len = u32::from_be_bytes(*len) as usize;
        let is_small = len <= self.config.rules.max_buffer.min(self.config.request_allowance);
        let frame = rest.get(..len).filter(|_| is_small && self.flow.large_bytes(len) == 0)?;
        let (mut xid, rest) = frame.split_at_checked(4 + self.xids.width.extra())?;
        let (op, body) = rest.split_first_chunk()?;
        let (xid, op) = (self.xids.width.get(&mut xid), i32::from_be_bytes(*op));
        Some(First { len, xid, op, read: PlainRead::parse(op, body)? })
    }
}
