//! Measures how far this member's disk is behind a quorum of the other members' disks.
//!
//! A member applies only what it has logged itself (invariant 6), so with a slow disk its clients wait although the ensemble
//! goes on. The lag is the time for which a commit has waited for this disk, less an allowance. If it reaches a limit, the disk
//! counts as slow, and `peer/slow_disk.rs` makes a leader hand over, and a follower send its clients away.

use zk_jute::Zxid;

use crate::config::Timing;
use crate::time::Instant;
use crate::zab::journal::Journal;

/// A transaction that is committed and not logged here.
#[derive(Clone, Copy, Debug)]
struct UnloggedCommit {
    zxid: Zxid,
    since: Instant,
    /// How long the other members took for it.
    commit_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct DiskLag {
    behind: Option<UnloggedCommit>,
    /// Set while the disk counts as slow: the last sign of that.
    slow_at: Option<Instant>,
}

impl DiskLag {
    pub(crate) const fn is_slow(&self) -> bool {
        self.slow_at.is_some()
    }

    /// The member has no leader, so this time does not show that a slow disk has recovered.
    pub(crate) fn suspend(&mut self, now: Instant) {
        self.behind = None;
        if self.is_slow() {
            self.slow_at = Some(now);
        }
    }

    /// Returns the lag in milliseconds. The member calls it after each input while it serves. While appends are `held` back until
    /// a snapshot has freed disk space, the lag says nothing about the disk.
    pub(crate) fn measure(&mut self, journal: &Journal, held: bool, timing: Timing, now: Instant) -> u64 {
        // One commit is watched until the disk has it, and then the newest one.
        let committed = journal.committed();
        let durable = journal.durable();
        if committed <= durable || held {
            self.behind = None;
        } else if self.behind.is_none_or(|watched| watched.zxid <= durable) {
            // The disk got the append at `handed_over_at`, at about the same time as the other members' disks.
            let commit_ms = journal.handed_over_at(committed).map_or(0, |at| now.ms_since(at));
            self.behind = Some(UnloggedCommit { zxid: committed, since: now, commit_ms });
        }

        // A transaction that misses one fsync waits for the next. So equal disks differ by up to the time of a commit, and the
        // lag counts only what exceeds twice that time.
        let lag_ms = self
            .behind
            .map_or(0, |watched| now.ms_since(watched.since).saturating_sub(2 * watched.commit_ms));

        // A disk near the limit must not send its clients away again and again, so a slow disk has a lower limit.
        // A disk stays slow until it has kept below its limit for `recovery_ms`, which is four times
        // `silence_ms`.
        let limit_ms = if self.is_slow() { timing.silence_ms / 2 } else { timing.silence_ms };
        if self.behind.is_some() && lag_ms >= limit_ms {
            self.slow_at = Some(now);
        }
        if self.slow_at.is_some_and(|at| now.ms_since(at) >= timing.recovery_ms()) {
            self.slow_at = None;
        }
        lag_ms
    }
}
