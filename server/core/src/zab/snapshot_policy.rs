//! Decides when a member writes a snapshot. There are four reasons:
//!
//! - The log has grown by a number of transactions or bytes (upstream `SyncRequestProcessor.shouldSnapshot`). Only these
//!   *periodic* snapshots wait for the pause after the last snapshot.
//! - The log exceeds its budget on the disk, and a purge can remove it only after a snapshot.
//! - The budget asks for *renewals*: snapshots that replace retained files which are damaged, or larger than they must be.
//! - A start has found transactions that only the log has. The caller asks `is_lacking` for this reason, and `is_due` for the
//!   others.
//!
//! The *budget* follows from the free disk space. `budget.log` is the number of bytes of transactions after which a snapshot is
//! due. `budget.fits` says that the disk has room for the snapshots that must be written before a purge can remove one.

use crate::space::DiskBudget;
use crate::time::Instant;

/// The pause after a snapshot, as a multiple of the time that it took. So periodic snapshots use at most a quarter of the disk's
/// time and of one core, however fast transactions come. The log that is replayed at a start grows by as much.
const PAUSES: u64 = 3;

/// The limit of bytes if the user has set no limit, so that few large transactions cause a snapshot too. A start replays so many
/// in about a second.
const LOG_BYTES: u64 = 256 << 20;

/// How much was written to the log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogWritten {
    pub txns: u64,
    pub bytes: u64,
}

/// When the next periodic snapshot is due.
#[derive(Debug)]
pub(crate) struct SnapshotPolicy {
    seed: u64,
    /// `snapCount` and `snapSizeLimitInKb`.
    configured: LogWritten,
    /// What was applied since the last snapshot began.
    written: LogWritten,
    /// The limit for the next snapshot, which is a random part of `configured`.
    limit: LogWritten,
    /// If the user has set no limit: the log must also reach so many thousandths of the last snapshot.
    share: Option<u64>,
    /// The size of the newest snapshot on the disk.
    last_bytes: u64,
    /// When the snapshot began that is being written.
    in_flight: Option<Instant>,
    /// The end of the pause after the last snapshot.
    not_before: Instant,
    /// True if the log that was found at the start holds transactions that no snapshot has.
    lacking: bool,
    budget: DiskBudget,
    /// Snapshots since the budget began to ask for renewals. The count ends them even if they free nothing.
    renewed: u64,
    /// Bytes of the transactions that the snapshot in flight adds to the one before it.
    covering: u64,
}

impl SnapshotPolicy {
    /// A periodic snapshot is due after at most `configured`, once the last one and its pause are over. `by_cost` is true if the
    /// user has set neither limit: the snapshot then also waits until the log is large enough to be worth it. Each member has its
    /// own `seed`.
    pub(crate) fn new(seed: u64, mut configured: LogWritten, by_cost: bool) -> Self {
        if by_cost {
            configured.bytes = LOG_BYTES;
        }

        let mut policy = Self {
            seed,
            configured,
            written: LogWritten::default(),
            limit: LogWritten::default(),
            share: by_cost.then_some(0),
            last_bytes: 0,
            in_flight: None,
            not_before: Instant::default(),
            lacking: false,
            budget: DiskBudget::UNKNOWN,
            renewed: 0,
            covering: 0,
        };
        policy.rearm();
        policy
    }

    /// Begins to count towards the next snapshot, with new random limits.
    fn rearm(&mut self) {
        let random = self.next_random();
        self.written = LogWritten::default();
        // The log must reach between a quarter and a half of the size of the last snapshot.
        self.share = self.share.map(|_| jittered(500, random));
        self.limit = LogWritten {
            txns: jittered(self.configured.txns, random),
            bytes: jittered(self.configured.bytes, random),
        };
    }

    /// SplitMix64: a jitter needs no better generator, and the seed keeps it reproducible.
    fn next_random(&mut self) -> u64 {
        self.seed = self.seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.seed;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A transaction of `bytes` was applied.
    pub(crate) const fn count(&mut self, bytes: usize) {
        self.written.txns += 1;
        self.written.bytes += bytes as u64;
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        if self.is_in_flight() {
            return false;
        }

        // A snapshot that frees disk space does not pause, because writes would wait as long.
        let exceeds_budget = self.budget.fits && self.written.bytes > self.budget.log;
        let is_renewal = self.renews() && self.written.txns > 0;
        if exceeds_budget || is_renewal {
            return true;
        }

        // Small writes beside a large tree would otherwise cause many times their log in snapshots.
        let is_worth_its_cost =
            self.share.is_none_or(|share| self.written.bytes >= self.last_bytes / 1000 * share);
        let has_grown = self.written.txns > self.limit.txns || self.written.bytes > self.limit.bytes;
        has_grown && is_worth_its_cost && self.not_before <= now
    }

    /// The newest snapshot on the disk has so many bytes.
    pub(crate) const fn set_last_bytes(&mut self, bytes: u64) {
        self.last_bytes = bytes;
    }

    pub(crate) const fn set_budget(&mut self, budget: DiskBudget) {
        if budget.renewals == 0 {
            self.renewed = 0;
        }
        self.budget = budget;
    }

    /// True if the disk has space for a snapshot. That may hold even while space is so low that the member refuses new data.
    pub(crate) const fn fits(&self) -> bool {
        self.budget.fits
    }

    const fn renews(&self) -> bool {
        self.budget.fits && self.renewed < self.budget.renewals
    }

    /// True if a renewal would be due with one more transaction. A snapshot of the same zxid would replace no other.
    pub(crate) const fn lacks_transaction(&self) -> bool {
        self.renews() && self.written.txns == 0 && self.in_flight.is_none()
    }

    /// The most bytes of transactions that the log should hold after the newest complete snapshot. One budget makes the next
    /// snapshot due, and the second is for the writes that come while it is written.
    pub(crate) const fn log_max(&self) -> u64 {
        self.budget.log.saturating_mul(2)
    }

    /// True if a log with `unapplied` bytes after the tree is within its budget.
    pub(crate) const fn allows(&self, unapplied: u64) -> bool {
        self.covering + self.written.bytes + unapplied <= self.log_max()
    }

    /// Sets whether a load has found transactions in the log after the newest snapshot.
    pub(crate) const fn lacks(&mut self, lacking: bool) {
        self.lacking = lacking;
    }

    /// True if a snapshot has to be written as soon as this member serves, even after few transactions. Upstream's
    /// servers always leave one at a start, and people copy the newest as their backup, or delete the logs before it to
    /// free space.
    pub(crate) const fn is_lacking(&self) -> bool {
        self.lacking
    }

    /// True while a snapshot is being written.
    pub(crate) const fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    /// A snapshot is being written.
    pub(crate) fn began(&mut self, now: Instant) {
        self.covering = self.written.bytes;
        self.renewed += 1;
        self.rearm();
        self.lacking = false;
        self.in_flight = Some(now);
    }

    /// The snapshot is written, or has failed. After a failure too, the bytes that it was to cover no longer count in `allows`.
    pub(crate) fn ended(&mut self, now: Instant) {
        self.covering = 0;
        if let Some(began) = self.in_flight.take() {
            self.not_before = now.plus_ms(now.ms_since(began).saturating_mul(PAUSES));
        }
    }
}

/// Returns half the `limit` plus a random part of the other half, as upstream, so that the members do not write their snapshots
/// at the same time.
fn jittered(limit: u64, random: u64) -> u64 {
    limit / 2 + random % (limit / 2).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: with a hundred thousand writes a second one snapshot followed the other without a pause.
    #[test]
    fn a_snapshot_is_followed_by_a_pause_of_three_times_its_length() {
        let mut policy = SnapshotPolicy::new(7, LogWritten { txns: 10, bytes: 1 << 30 }, false);
        let at = |ms| Instant::default().plus_ms(ms);
        let fill = |policy: &mut SnapshotPolicy| (0..=10).for_each(|_| policy.count(1));
        fill(&mut policy);
        assert!(policy.is_due(at(100)));
        policy.began(at(100));
        fill(&mut policy);
        assert!(!policy.is_due(at(1_000)), "one at a time");
        policy.ended(at(300));
        assert!(!policy.is_due(at(899)));
        assert!(policy.is_due(at(900)));
    }

    #[test]
    fn the_log_waits_at_twice_its_budget_until_the_snapshot_is_written() {
        let mut policy = SnapshotPolicy::new(7, LogWritten { txns: 1 << 30, bytes: 1 << 30 }, false);
        let now = Instant::default();
        policy.set_budget(DiskBudget { log: 100, fits: true, renewals: 0 });
        policy.count(101);
        assert!(policy.is_due(now));
        policy.began(now);
        assert_eq!([99, 100].map(|unapplied| policy.allows(unapplied)), [true, false]);
        policy.ended(now.plus_ms(1_000));
        assert!(policy.allows(200));
        policy.count(500);
        assert!(policy.is_due(now.plus_ms(1_000)), "without a pause");
        policy.set_budget(DiskBudget { log: 100, fits: false, renewals: 0 });
        assert!(!policy.is_due(now), "it would not fit");
    }

    /// Faults: small writes beside a large tree wrote ten times their log in snapshots, and large multis caused none.
    #[test]
    fn snapshots_follow_their_cost_unless_the_user_has_set_a_limit() {
        const MIB: u64 = 1 << 20;
        for seed in 0..20 {
            let log_mib = |by_cost, snapshot_mib, txn_bytes| {
                let mut policy =
                    SnapshotPolicy::new(seed, LogWritten { txns: 100_000, bytes: 4 << 30 }, by_cost);
                policy.set_last_bytes(snapshot_mib * MIB);
                while !policy.is_due(Instant::default()) {
                    policy.count(txn_bytes);
                }
                policy.written.bytes / MIB
            };
            assert!((99..=200).contains(&log_mib(true, 400, 200)));
            assert!((128..=257).contains(&log_mib(true, 0, 1 << 20)));
            assert!(
                log_mib(true, 1, 200) < 20
                    && log_mib(false, 400, 200) < 20
                    && log_mib(false, 0, 1 << 20) >= 2048
            );
        }
    }

    #[test]
    fn renewals_end_although_they_free_nothing() {
        let mut policy = SnapshotPolicy::new(7, LogWritten { txns: 1 << 30, bytes: 1 << 30 }, false);
        let now = Instant::default();
        for round in 0..5 {
            policy.set_budget(DiskBudget { log: 100, fits: true, renewals: 4 });
            assert_eq!((policy.is_due(now), policy.lacks_transaction()), (false, round < 4));
            policy.count(1);
            assert_eq!(policy.is_due(now), round < 4);
            policy.began(now);
            policy.ended(now);
        }
    }
}
