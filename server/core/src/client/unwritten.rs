//! What a connection has begun to send, and what did not fit into its output. Nothing else is sent before it.

use std::sync::Arc;

use zk_jute::Zxid;
use zk_jute::request::WatcherEvent;

use crate::backlog::{Backlog, Charge};
use crate::time::Instant;
use crate::tree::{Answer, DataTree, Pieces};
use crate::watch::Burst;

/// Time between two counts of what a slow client makes this server hold.
const COUNT_EVERY_MS: u64 = 250;

/// The reply to a read or a ping, before its header is written.
#[derive(Debug)]
pub(super) struct Reply {
    pub since: Instant,
    pub xid: i32,
    pub op: i32,
    /// The events up to here go first.
    pub zxid: Zxid,
    /// `setWatches` only. These go next.
    pub missed: std::vec::IntoIter<WatcherEvent>,
    /// The path for the statistics of reads.
    pub path: Option<Arc<str>>,
    pub result: Result<Answer, i32>,
}

/// The parts go out in the order of the fields.
#[derive(Debug)]
pub(super) struct Unwritten {
    pub burst: Option<(Zxid, Box<Burst>)>,
    pub reply: Option<Box<Reply>>,
    pub body: Option<Pieces>,
    /// When the connection has to look at the backlog again.
    pub look_at: Option<Instant>,
    charge: Charge,
}

impl Unwritten {
    pub(super) fn on(backlog: &Arc<Backlog>) -> Self {
        Self { burst: None, reply: None, body: None, look_at: None, charge: Charge::on(backlog) }
    }

    pub(super) const fn is_some(&self) -> bool {
        self.burst.is_some() || self.reply.is_some() || self.body.is_some()
    }

    pub(super) fn clear(&mut self) {
        (self.burst, self.reply, self.body, self.look_at) = (None, None, None, None);
        self.charge.set(0);
    }

    /// Something waits. If it still does a little later, it is counted.
    pub(super) fn count_later(&mut self, now: Instant) {
        self.look_at.get_or_insert(now.plus_ms(COUNT_EVERY_MS));
    }

    /// Counts the nodes that the answer holds and `tree` has given up since.
    pub(super) fn count(&mut self, tree: &DataTree, now: Instant) {
        let waiting = self.reply.as_ref().and_then(|reply| match &reply.result {
            Ok(Answer::InPieces(pieces)) => Some(pieces),
            Ok(Answer::Whole(_)) | Err(_) => None,
        });
        if let Some(pieces) = waiting.or(self.body.as_ref()) {
            self.charge.set(pieces.bytes_beside(tree));
            self.count_later(now);
        }
    }
}
