//! The bytes that wait for the socket of one connection.

use std::sync::Arc;

use zk_jute::Writer;

use crate::backlog::{Backlog, BacklogCharge};

/// Bytes of the length before a packet.
const LENGTH: usize = 4;
/// What a connection may buffer while the backlog of all is tight.
const SMALL: usize = 4 << 10;
/// The capacity that an empty buffer keeps otherwise.
const KEPT: usize = 64 << 10;

/// Bound: `most`, and one small packet. Its capacity counts in the backlog.
#[derive(Debug)]
pub(super) struct OutputBuffer {
    bytes: Vec<u8>,
    sent: usize,
    /// Where in `bytes` the last packet begins, or 0 if its beginning is gone.
    last_packet: usize,
    most: usize,
    charge: BacklogCharge,
    total: u64,
}

impl OutputBuffer {
    pub(super) fn new(most: usize, backlog: &Arc<Backlog>) -> Self {
        Self {
            bytes: Vec::new(),
            sent: 0,
            last_packet: 0,
            most,
            charge: BacklogCharge::on(backlog),
            total: 0,
        }
    }

    /// The bytes of all packets so far.
    pub(super) const fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn unsent(&self) -> &[u8] {
        &self.bytes[self.sent..]
    }

    pub(super) const fn unsent_before_last_packet(&self) -> usize {
        self.last_packet.saturating_sub(self.sent)
    }

    pub(super) const fn is_full(&self) -> bool {
        self.bytes.len() - self.sent >= self.most
    }

    /// The bytes by which one large packet, such as the answer to a long `multi`, has taken the buffer far
    /// beyond its bound.
    pub(super) const fn excess(&self) -> usize {
        (self.bytes.len() - self.sent).saturating_sub(2 * self.most + KEPT)
    }

    /// Begins a round of answers, with `most` bytes if the backlog has room.
    pub(super) fn begin_round(&mut self, most: usize) {
        self.most = if self.charge.backlog().is_tight() { most.min(SMALL) } else { most };
    }

    pub(super) fn end_round(&mut self) {
        self.charge.set(self.bytes.capacity());
    }

    /// Appends a packet that begins with whatever `encode` writes. `more` bytes of it follow. Returns its
    /// length.
    pub(super) fn put_frame(&mut self, more: usize, encode: impl FnOnce(&mut Writer<'_>)) -> usize {
        let at = self.bytes.len();
        self.last_packet = at;
        self.bytes.extend_from_slice(&[0; LENGTH]);
        encode(&mut Writer::new(&mut self.bytes));

        let len = self.bytes.len() - at - LENGTH + more;
        let length = i32::try_from(len).expect("a reply must be smaller than 2 GiB");
        self.bytes[at..at + LENGTH].copy_from_slice(&length.to_be_bytes());
        self.total += len as u64;

        // A buffer that grows step by step would copy its bytes again and again.
        self.bytes.reserve(more.min(self.most));
        len
    }

    /// Lets `encode` append to the buffer until it has the given length.
    pub(super) fn fill<T>(&mut self, encode: impl FnOnce(&mut Vec<u8>, usize) -> T) -> T {
        encode(&mut self.bytes, self.sent + self.most)
    }

    /// The first `sent` bytes of [`Self::unsent`] are sent. `more`: the buffer is filled again at once.
    pub(super) fn consume(&mut self, sent: usize, more: bool) {
        self.sent += sent;
        assert!(self.sent <= self.bytes.len(), "more bytes sent than there were");
        if self.sent == self.bytes.len() {
            self.bytes.clear();
            (self.sent, self.last_packet) = (0, 0);
            self.bytes.shrink_to(if more { 2 * self.most } else { KEPT.min(2 * self.most) });
            self.end_round();
        } else if self.sent > SMALL.max(self.bytes.len() / 2) {
            // Half of it at the least, or a large answer would be moved again and again.
            self.bytes.drain(..self.sent);
            (self.sent, self.last_packet) = (0, self.unsent_before_last_packet());
        }
    }
}
