//! The zxids of the transactions that a [journal](super::journal::Journal) has only in its log.

use std::collections::VecDeque;

use zk_jute::Zxid;

/// Runs of consecutive zxids, each with its first and its last, in order. A transaction in memory or an epoch separates two runs,
/// so those bound their number.
#[derive(Debug, Default)]
pub(super) struct Evicted(VecDeque<(Zxid, Zxid)>);

impl Evicted {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn first(&self) -> Option<Zxid> {
        self.0.front().map(|(first, _)| *first)
    }

    /// `zxid` must follow all others.
    pub(super) fn push(&mut self, zxid: Zxid) {
        match self.0.back_mut() {
            Some((_, last)) if last.0 + 1 == zxid.0 => *last = zxid,
            _ => self.0.push_back((zxid, zxid)),
        }
    }

    /// Removes `zxid` if it is the first. Returns whether it was.
    pub(super) fn take_first(&mut self, zxid: Zxid) -> bool {
        let Some((first, last)) = self.0.front_mut().filter(|(first, _)| *first == zxid) else {
            return false;
        };
        if first == last {
            self.0.pop_front();
        } else {
            first.0 += 1;
        }
        true
    }

    /// Those after `after` up to and including `until`, oldest first.
    pub(super) fn between(&self, after: Zxid, until: Zxid) -> impl DoubleEndedIterator<Item = Zxid> {
        let runs = self.0.range(self.0.partition_point(|(_, last)| *last <= after)..);
        runs.flat_map(move |(first, last)| first.0.max(after.0 + 1)..=last.0.min(until.0)).map(Zxid)
    }
}
