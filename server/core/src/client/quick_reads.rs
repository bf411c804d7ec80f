//! Answers plain reads straight from the input, while nothing else of the connection is under way.
//!
//! These reads need no copy and no place in the queue, and several share one lock of the tree. The first
//! request that needs more takes the usual way, so the order stays.

use bytes::{Buf as _, BytesMut};
use zk_jute::Zxid;

use super::ClientConn;
use super::frame::PeekedRequest;
use crate::shared::Service;
use crate::time::Now;
use crate::tree::PlainRead;

/// Reads under one lock of the tree.
const AT_ONCE: usize = 32;

impl ClientConn {
    /// False if the next packet has to take the usual way.
    pub(super) fn read_quickly(&mut self, now: Now, input: &mut BytesMut) -> bool {
        let is_idle = self.session.is_established() && !self.flow.lacks_lease() && self.fifo.is_empty();
        let (xids, limit) =
            (self.wire.width(), self.config.rules.max_buffer.min(self.config.request_allowance));
        let mut rest = &input[..];
        let mut reads = std::iter::from_fn(|| {
            let request = PeekedRequest::next(&mut rest, xids, limit)?;
            Some((request, PlainRead::parse(request.op, request.body)?))
        })
        .peekable();
        if !is_idle || reads.peek().is_none() || !self.is_admitted() || self.guest.is_listed() {
            return false;
        }

        let shared = self.shared.clone();
        let tree = shared.tree.read();
        let zxid = tree.last_processed();
        // The core pushes under the write lock. So with an empty inbox, no event has to precede these
        // replies.
        if zxid == Zxid::ZERO || shared.service() == Service::Nothing || !self.inbox.is_empty() {
            return false;
        }

        let (reads, mut taken) = (reads.take(self.flow.at_once().min(AT_ONCE)), 0);
        for ((PeekedRequest { len, xid, op, body }, read), node) in
            tree.with_nodes(reads, |(_, read)| read.path)
        {
            if self.output_full()
                || self.flow.large_bytes(len) > 0
                || node.is_some_and(|node| !read.is_quick(node, &tree))
                || !self.identity.chroots().contains(read.path)
            {
                break;
            }

            let xid = self.wire.open_request(xid);
            self.time_slice.spend(1);
            match PlainRead::check(node, &tree, self.identity.ids(), &self.config.rules) {
                Ok(node) => {
                    let bytes =
                        self.reply(now, now.mono, (xid, op), zxid.0, (0, 0), |w| read.encode(node, w));
                    self.stats.read(read.path, bytes);
                }
                Err(code) => _ = self.reply(now, now.mono, (xid, op), zxid.0, (code as i32, 0), |_| {}),
            }

            self.count_request(op, body, len);
            taken += 4 + len;
            self.packet_received(now);
            self.touch(now);
        }

        input.advance(taken);
        taken > 0
    }
}
