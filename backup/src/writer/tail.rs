//! The end of the newest backup, and the transactions in memory that wait to be stored after it.
//!
//! ```text
//! snapshot 1/2 | segment 1/3 1/4 | segment 1/5 1/6 | pending 1/7 1/8
//!                                              ^ tail             ^ end
//! ```
//!
//! The pending transactions always continue the tail. If the tail moves to a place that they do not continue, they are dropped.

use std::time::Duration;

use zk_jute::txn::LoggedTxn;
use zk_member_api::Zxid;

use crate::catalog::BackupOrder;
use crate::format::{BackupExtent, FolderName, TxnStamp};
use crate::ports::BackupError;
use crate::time::{STEP_BACK_MAX, Time};

/// Pending transactions are stored when they reach this size.
const SEGMENT_BYTES: usize = 8 << 20;
/// How long a transaction may wait for its commit, for example during an election.
const COMMIT_DELAY_MAX: Duration = Duration::from_secs(60);

/// The end of the newest backup in the store.
#[derive(Clone, Copy, Debug)]
pub(super) struct BackupTail {
    pub(super) name: FolderName,
    /// The first zxid of the last segment that was read or written.
    pub(super) segment: Option<Zxid>,
    /// The last zxid that the backup has.
    pub(super) zxid: Zxid,
    /// Identifies that transaction. None if there is no segment yet, and the members no longer had the last transaction of the
    /// snapshot when it was taken.
    pub(super) stamp: Option<TxnStamp>,
    /// The time of that transaction. In a backup without segments, it is at most the time at which the snapshot was taken.
    pub(super) time: Option<Time>,
    /// The digest of the tree at `zxid`, if it is known.
    pub(super) digest: Option<i64>,
}

impl BackupTail {
    /// Moves to the end of a segment that has `txns`.
    pub(super) fn advance(&mut self, txns: &[LoggedTxn]) {
        let (Some(first), Some(last)) = (txns.first(), txns.last()) else { return };
        let stamp = TxnStamp::of(last);
        *self = Self {
            name: self.name,
            segment: Some(Zxid(first.zxid().0)),
            zxid: stamp.zxid,
            stamp: Some(stamp),
            time: Some(stamp.time),
            digest: last.digest.map(|digest| digest.tree_digest),
        };
    }
}

/// The last transaction that a writer has, stored or pending.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LastKnownTxn {
    pub(super) zxid: Zxid,
    /// None if the writer knows only the zxid.
    pub(super) stamp: Option<TxnStamp>,
}

/// The member to which a writer listens between two copies.
#[derive(Clone, Copy)]
pub(super) struct LogSource {
    pub(super) member: usize,
    /// The member has nothing new up to this zxid. It may be the start of an epoch, and so lie beyond the last transaction.
    pub(super) reached: Zxid,
}

/// The newest backup as a copy found it. With it, the next copy notices what has vanished.
#[derive(Clone, Copy)]
pub(super) struct ScannedHead {
    pub(super) order: BackupOrder,
    pub(super) extent: BackupExtent,
}

/// The members fail to give the log after a zxid. If that lasts for `STALL_MAX`, a new backup begins.
#[derive(Clone, Copy)]
pub(super) struct Stall {
    pub(super) after: Zxid,
    /// By the monotonic clock.
    pub(super) since: Duration,
}

/// What one copy leaves for the next.
#[derive(Default)]
pub(super) struct CopyProgress {
    pub(super) tail: Option<BackupTail>,
    /// Transactions that are proven to follow `tail`, and are not stored yet. The callers of `append` bound them: they check
    /// `is_full` after each answer of a member, and store a full segment before they add more.
    pub(super) pending: Vec<LoggedTxn>,
    pub(super) source: Option<LogSource>,
    pub(super) head: Option<ScannedHead>,
    pub(super) stall: Option<Stall>,
}

impl CopyProgress {
    /// Returns the last pending transaction, or else the last stored one.
    pub(super) fn end(&self) -> Option<LastKnownTxn> {
        if let Some(last) = self.pending.last() {
            let stamp = TxnStamp::of(last);
            return Some(LastKnownTxn { zxid: stamp.zxid, stamp: Some(stamp) });
        }
        self.tail.map(|tail| LastKnownTxn { zxid: tail.zxid, stamp: tail.stamp })
    }

    /// Whether the pending transactions fill a segment.
    pub(super) fn is_full(&self) -> bool {
        self.pending.iter().map(|txn| txn.bytes.len()).sum::<usize>() >= SEGMENT_BYTES
    }

    /// Moves the tail, and keeps only the pending transactions that follow it.
    pub(super) fn move_to(&mut self, tail: BackupTail) {
        // Two backups may end with the same transaction. Without a stamp, only the same backup proves the same end.
        let is_same_end = self
            .tail
            .is_some_and(|old| old.stamp == tail.stamp && (old.stamp.is_some() || old.name == tail.name));
        self.tail = Some(tail);
        if is_same_end {
            return;
        }

        let last_stored = self
            .pending
            .iter()
            .position(|txn| txn.zxid().0 == tail.zxid.0 && Some(TxnStamp::of(txn)) == tail.stamp);
        match last_stored {
            Some(index) => {
                self.pending.drain(..=index);
            }
            None => self.pending.clear(),
        }
    }

    /// Adds transactions to the pending ones. The caller has proven that they continue them. `marked_until` is the latest time in
    /// the backup's end markers.
    ///
    /// # Errors
    /// The time of a transaction shows that the leader's clock was set back. A time would no longer name one state, so that
    /// transaction needs a new backup that does not continue this one. Those before it are added.
    pub(super) fn append(
        &mut self,
        txns: Vec<LoggedTxn>,
        marked_until: Option<Time>,
    ) -> Result<(), BackupError> {
        let mut latest =
            self.pending.last().map(|last| Time(last.header.time)).or(self.tail.and_then(|tail| tail.time));

        for txn in txns {
            let time = Time(txn.header.time);
            // The clocks of two leaders may differ by `STEP_BACK_MAX`, so a smaller step back is normal after an election.
            if let Some(latest) = latest
                && time + STEP_BACK_MAX < latest
            {
                return Err(clock_set_back(latest));
            }

            // A transaction gets its time before its commit, so it may be somewhat older than a marker that precedes it.
            if let Some(marked_until) = marked_until
                && time + COMMIT_DELAY_MAX < marked_until
            {
                return Err(clock_set_back(marked_until));
            }

            latest = latest.max(Some(time));
            self.pending.push(txn);
        }
        Ok(())
    }
}

pub(super) fn clock_set_back(from: Time) -> BackupError {
    BackupError::Broken(format!("the clock of the leader was set back from {from}"))
}
