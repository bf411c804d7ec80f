//! What a connection has begun to send, and what did not fit into its output. Nothing else is sent before it.

use std::sync::Arc;

use zk_jute::Zxid;
use zk_jute::request::WatcherEvent;

use super::fifo::Fifo;
use crate::Shared;
use crate::backlog::{Backlog, BacklogCharge};
use crate::pool::PoolReservation;
use crate::time::Instant;
use crate::tree::{AnswerChunks, CarriedRead, ReadAnswer};
use crate::watch::Burst;

/// An answer is counted again after this time, or when the tree has given up so many bytes.
const COUNT_EVERY_MS: u64 = 250;
const COUNT_AFTER: usize = 256 << 10;

/// What a carried read counts while its client keeps up: a copy of small data, or one old page.
const CARRIED_BYTES: usize = 8 << 10;

/// The last count of an answer.
#[derive(Clone, Copy, Debug)]
struct AnswerCount {
    at: Instant,
    /// [`crate::tree::DataTree::outdated_bytes`] at that time.
    outdated: usize,
    bytes: usize,
}

/// The reply to a read or a ping, before its header is written.
#[derive(Debug)]
pub(super) struct UnwrittenReply {
    pub since: Instant,
    pub xid: i32,
    pub op: i32,
    /// The events up to here go first.
    pub zxid: Zxid,
    /// `setWatches` only. These go next.
    pub missed: std::vec::IntoIter<WatcherEvent>,
    /// The path for the statistics of reads.
    pub path: Option<Arc<str>>,
    pub result: Result<ReadAnswer, i32>,
}

/// The parts go out in the order of the fields.
#[derive(Debug)]
pub(super) struct Unwritten {
    pub burst: Option<(Zxid, Box<Burst>)>,
    pub reply: Option<Box<UnwrittenReply>>,
    pub body: Option<AnswerChunks>,
    /// For the present answer.
    pub reserved: PoolReservation,
    counted: Option<AnswerCount>,
    charge: BacklogCharge,
    carried: BacklogCharge,
}

impl Unwritten {
    pub(super) fn on(backlog: &Arc<Backlog>) -> Self {
        Self {
            burst: None,
            reply: None,
            body: None,
            reserved: PoolReservation::on(&backlog.answers),
            counted: None,
            charge: BacklogCharge::on(backlog),
            carried: BacklogCharge::on(backlog),
        }
    }

    pub(super) const fn is_some(&self) -> bool {
        self.burst.is_some() || self.reply.is_some() || self.body.is_some()
    }

    pub(super) fn clear(&mut self) {
        (self.burst, self.reply, self.body, self.counted) = (None, None, None, None);
        self.reserved.clear();
        self.charge.set(0);
    }

    pub(super) fn count_carried(&mut self, fifo: &Fifo) {
        self.carried.set(fifo.carried_count() * CARRIED_BYTES);
    }

    /// Counts the nodes that the answer and the carried reads hold and the tree has given up since, and returns their bytes.
    /// Reserved bytes do not count.
    pub(super) fn count(&mut self, shared: &Shared, fifo: &Fifo, now: Instant) -> usize {
        let waiting = self.reply.as_ref().and_then(|reply| match &reply.result {
            Ok(ReadAnswer::InChunks(chunks)) => Some(chunks),
            Ok(ReadAnswer::Whole(_)) | Err(_) => None,
        });
        let chunks = waiting.or(self.body.as_ref());
        if chunks.is_none() && fifo.carried_count() == 0 {
            return 0;
        }

        let outdated = shared.tree.read().outdated_bytes();
        let is_current = |count: &AnswerCount| {
            now.ms_since(count.at) < COUNT_EVERY_MS && outdated.wrapping_sub(count.outdated) < COUNT_AFTER
        };
        let count = self.counted.filter(is_current).unwrap_or_else(|| {
            let tree = shared.tree.read().clone();
            let of_answer = chunks.map_or(0, |chunks| chunks.bytes_beside(&tree));
            AnswerCount {
                at: now,
                outdated,
                bytes: of_answer + CarriedRead::bytes_beside(fifo.carried_reads(), &tree),
            }
        });

        let bytes = self.counted.insert(count).bytes;
        let bytes = bytes - self.reserved.shrink_to(bytes);
        self.charge.set(bytes);
        bytes
    }
}
