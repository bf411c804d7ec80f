//! What follows from the space on the volumes: when it is low, when old files go, and how long a log may grow.
//!
//! A purge keeps `retain` snapshots and all logs after the oldest. So the log between two snapshots gets a share of the
//! free space. The share shrinks as the volume fills, until each snapshot frees as much as the next log takes.

/// The default limit for low space: a tenth of the volume, and at most 2 GiB.
const LOW_SHARE: u64 = 10;
const LOW_MOST: u64 = 2 << 30;
/// The default limit for critical space: a fortieth of the volume, and at most 256 MiB.
const CRITICAL_SHARE: u64 = 40;
const CRITICAL_MOST: u64 = 256 << 20;
/// A purge begins this much before the space is low: a fifth of the volume, and at most 2 GiB.
const LEAD_SHARE: u64 = 5;
const LEAD_MOST: u64 = 2 << 30;
/// The shortest log between two snapshots, so that a volume with other files causes no snapshot for each write: a
/// quarter of a snapshot, and a 256th of the volume up to 16 MiB.
const SNAPSHOT_PER_LOG: u64 = 4;
const SHORTEST_SHARE: u64 = 256;
const SHORTEST_MOST: u64 = 16 << 20;
/// A snapshot leaves this part of the critical space to the log, or its own size if that is less.
const LEFT_TO_LOG: u64 = 8;
/// Snapshots after which a start needs no earlier file. The first one closes the log, and that log may end after it.
const REPAIRS: u64 = 4;

/// The free space on the disk that holds the data, as the configuration judges it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub enum DiskHeadroom {
    #[default]
    Enough,
    /// Little: an administrator should look at the disk.
    Low,
    /// Hardly any: requests that add data are refused.
    Critical,
}

/// A file system, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Volume {
    pub total: u64,
    pub free: u64,
}

impl Volume {
    /// A file system that does not report its size.
    pub const UNKNOWN: Self = Self { total: u64::MAX, free: u64::MAX };

    /// The free space below which the headroom counts as low, with the settings [`DiskSpace::low`] and [`DiskSpace::critical`].
    pub fn low(self, low: Option<u64>, critical: Option<u64>) -> u64 {
        low.unwrap_or((self.total / LOW_SHARE).min(LOW_MOST)).max(self.critical(critical))
    }

    fn critical(self, critical: Option<u64>) -> u64 {
        critical.unwrap_or((self.total / CRITICAL_SHARE).min(CRITICAL_MOST))
    }
}

/// One measurement, with the settings that judge it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskSpace {
    /// The volumes of `dataLogDir` and `dataDir`.
    pub logs: Volume,
    pub snapshots: Volume,
    /// Bytes of the member's files.
    pub log_bytes: u64,
    pub snapshot_bytes: u64,
    pub newest_snapshot_bytes: u64,
    pub snapshot_count: u64,
    /// `disk.lowBytes` and `disk.criticalBytes`; `None` for the default. If both are 0, no file goes for lack of space.
    pub low: Option<u64>,
    pub critical: Option<u64>,
    /// `autopurge.snapRetainCount`.
    pub retain: u64,
    /// For how many periods of the scrub a file that a start needs has been damaged. Each allows one repair.
    pub damaged_periods: u64,
}

/// What the space allows a tree of a given size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct DiskBudget {
    /// Bytes of transactions after which a snapshot is due.
    pub log: u64,
    /// The snapshots fit that must be written before a purge can remove one.
    pub fits: bool,
    /// The snapshots that replace all retained files, if one is damaged, or if space is low and they are larger than they must be.
    pub renewals: u64,
}

impl DiskBudget {
    /// Before the first measurement.
    pub(crate) const UNKNOWN: Self = Self { log: u64::MAX, fits: false, renewals: 0 };
}

impl DiskSpace {
    /// The state of the worse volume. A state improves only when the free space is a quarter above its limit, so that
    /// it does not change with every write.
    pub fn headroom(&self, before: DiskHeadroom) -> DiskHeadroom {
        let within = |limit: fn(&Self, Volume) -> u64, headroom: DiskHeadroom| {
            [self.logs, self.snapshots].into_iter().any(|volume| {
                let limit = limit(self, volume);
                volume.free < if before >= headroom { limit.saturating_add(limit / 4) } else { limit }
            })
        };
        if within(Self::critical_of, DiskHeadroom::Critical) {
            DiskHeadroom::Critical
        } else if within(Self::low_of, DiskHeadroom::Low) {
            DiskHeadroom::Low
        } else {
            DiskHeadroom::Enough
        }
    }

    /// True if old files must go now, whatever `autopurge.purgeInterval` says.
    pub fn wants_purge(&self) -> bool {
        self.purge_thresholds().iter().any(|(volume, threshold)| volume.free < *threshold)
    }

    /// True if an installation that writes so many bytes leaves the critical space free, or if no file goes for lack of space.
    pub fn has_headroom_to_install(&self, snapshot: u64, log: u64) -> bool {
        let beside = if self.is_one_volume() { log } else { 0 };
        [(self.logs, log), (self.snapshots, snapshot.saturating_add(beside))].into_iter().all(
            |(volume, bytes)| {
                self.low_of(volume) == 0 || volume.free >= bytes.saturating_add(self.critical_of(volume))
            },
        )
    }

    /// The bytes that giving up the oldest snapshot must free on its volume, if the next one would not leave the critical space free.
    /// 0 if it would, or if no file goes for lack of space. `tree` is [`Shared::snapshot_bytes`](crate::Shared::snapshot_bytes).
    pub fn bytes_in_way_of_snapshots(&self, tree: Option<u64>) -> u64 {
        // The tree may have shrunk since the newest snapshot, and its estimate ignores compression.
        let next = self.newest_snapshot_bytes.min(tree.unwrap_or(u64::MAX));
        let lacking = |snapshots: u64| {
            let needed = next.saturating_mul(snapshots).saturating_add(self.critical_of(self.snapshots));
            needed.saturating_sub(self.snapshots.free)
        };

        // Without the oldest snapshot, the next purge needs two new ones.
        if self.low_of(self.snapshots) == 0 || lacking(1) == 0 { 0 } else { lacking(2) }
    }

    /// True if a history that has its first snapshot, of `snapshot` bytes, has space for those that follow before a purge.
    pub fn has_headroom_for_history(&self, snapshot: u64) -> bool {
        let newest_snapshot_bytes = self.retain.saturating_mul(snapshot);
        !Self { newest_snapshot_bytes, ..*self }.wants_purge()
    }

    /// True if a purge that began at `before` has freed enough: half of each volume that was short. The other old files
    /// stay for backups and for users who turned the periodic purge off.
    pub fn relieves(&self, before: &Self) -> bool {
        // With a loop over both volumes, builds in two folders differed here. A release must be reproducible.
        let is_relieved = |(now, threshold): (Volume, u64), then: Volume| {
            then.free >= threshold || now.free >= threshold.max(now.total / 2)
        };
        let [logs, snapshots] = self.purge_thresholds();
        is_relieved(logs, before.logs) && is_relieved(snapshots, before.snapshots)
    }

    /// True if writes may soon have to wait for a snapshot.
    pub fn is_tight(&self) -> bool {
        self.logs.free < LOW_MOST || self.wants_purge()
    }

    /// Bytes of data that writes may still put into the log. Half of the critical space stays for deletes and sessions.
    /// A large `disk.criticalBytes` does not raise that part.
    pub(crate) fn for_data(&self) -> u64 {
        let critical =
            self.critical_of(self.logs).min(Self { critical: None, ..*self }.critical_of(self.logs));
        self.logs.free.saturating_sub(critical / 2)
    }

    /// The budget for a tree whose snapshot takes `snapshot` bytes.
    pub(crate) fn budget(&self, snapshot: u64) -> DiskBudget {
        let kept = self.retain.saturating_add(1);
        let missing = kept.saturating_sub(self.snapshot_count).max(1).saturating_mul(snapshot);
        let left = (self.critical_of(self.snapshots) / LEFT_TO_LOG).min(missing);
        let fits = missing.saturating_add(left) <= self.snapshots.free;
        let repairs = self.damaged_periods.saturating_mul(REPAIRS);
        if self.low_of(self.logs) == 0 {
            return DiskBudget { fits, renewals: repairs, ..DiskBudget::UNKNOWN };
        }
        let shortest =
            (snapshot / SNAPSHOT_PER_LOG).max((self.logs.total / SHORTEST_SHARE).min(SHORTEST_MOST));
        let (shortest, beside) = if self.is_one_volume() {
            (shortest, missing)
        } else {
            (shortest.min(self.logs.total / kept / 4), 0)
        };
        let headroom = self.logs.free.saturating_sub(self.critical_of(self.logs)).saturating_sub(beside);
        // A log can reach twice its budget while a snapshot is written.
        let log = (headroom / kept / 2).max(shortest);

        let renewals = kept.saturating_add(1);
        let is_low = |volume: Volume| volume.free < self.low_of(volume);
        let long_logs = self.log_bytes / renewals / 2 > shortest;
        let large_snapshots = self.snapshot_bytes / kept > snapshot.saturating_add(shortest);
        let gains = is_low(self.logs) && long_logs || is_low(self.snapshots) && large_snapshots;
        DiskBudget { log, fits, renewals: repairs.max(if gains { renewals } else { 0 }) }
    }

    /// Each volume, and the free space below which a purge begins. The next snapshot must fit above the low space.
    fn purge_thresholds(&self) -> [(Volume, u64); 2] {
        [(self.logs, 0), (self.snapshots, self.newest_snapshot_bytes)].map(|(volume, next)| {
            let lead = (volume.total / LEAD_SHARE).min(LEAD_MOST).saturating_add(next);
            let low = self.low_of(volume);
            (volume, if low == 0 { 0 } else { low.saturating_add(lead) })
        })
    }

    /// Volumes of equal size count as one, which is the careful reading.
    pub fn is_one_volume(&self) -> bool {
        self.logs.total == self.snapshots.total
    }

    fn low_of(&self, volume: Volume) -> u64 {
        volume.low(self.low, self.critical)
    }

    fn critical_of(&self, volume: Volume) -> u64 {
        volume.critical(self.critical)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn space(free: u64, total: u64) -> DiskSpace {
        let volume = Volume { total, free };
        DiskSpace {
            logs: volume,
            snapshots: volume,
            log_bytes: 0,
            snapshot_bytes: 0,
            newest_snapshot_bytes: 0,
            snapshot_count: 3,
            low: None,
            critical: None,
            retain: 3,
            damaged_periods: 0,
        }
    }

    #[test]
    fn headroom_is_judged_by_share_or_by_setting_and_not_given_back_at_once() {
        for (free, headroom) in [
            (99, DiskHeadroom::Low),
            (100, DiskHeadroom::Enough),
            (24, DiskHeadroom::Critical),
            (25, DiskHeadroom::Low),
        ] {
            assert_eq!(space(free, 1000).headroom(DiskHeadroom::Enough), headroom, "{free} of 1000");
        }
        assert_eq!(
            space(30, 1000).headroom(DiskHeadroom::Critical),
            DiskHeadroom::Critical,
            "just above the limit"
        );
        assert_eq!(space(32, 1000).headroom(DiskHeadroom::Critical), DiskHeadroom::Low);
        assert_eq!(
            space(3 << 30, 1 << 50).headroom(DiskHeadroom::Enough),
            DiskHeadroom::Enough,
            "much is enough on any disk"
        );
        assert_eq!(
            space(u64::MAX, u64::MAX).headroom(DiskHeadroom::Enough),
            DiskHeadroom::Enough,
            "the system does not tell"
        );
        let set = |free| DiskSpace { low: Some(500), critical: Some(300), ..space(free, 1000) };
        assert_eq!(
            [400, 299].map(|free| set(free).headroom(DiskHeadroom::Enough)),
            [DiskHeadroom::Low, DiskHeadroom::Critical]
        );
        let split = DiskSpace { snapshots: Volume { total: 20, free: 19 }, ..space(24, 1000) };
        assert_eq!(
            split.headroom(DiskHeadroom::Enough),
            DiskHeadroom::Critical,
            "the volume with more free bytes is the worse one"
        );
    }

    #[test]
    fn a_purge_begins_before_the_space_is_low_and_ends_at_half_of_the_volume() {
        assert_eq!([29, 31].map(|free| space(free, 100).wants_purge()), [true, false]);
        assert!(DiskSpace { newest_snapshot_bytes: 10, ..space(39, 100) }.wants_purge());
        assert_eq!([49, 50].map(|free| space(free, 100).relieves(&space(29, 100))), [false, true]);
        assert!(!space(5 << 30, 1 << 40).wants_purge(), "a large volume keeps its files");
        let off = DiskSpace { low: Some(0), critical: Some(0), ..space(1, 100) };
        assert!(!off.wants_purge() && off.budget(0).log == u64::MAX);
    }

    #[test]
    fn old_files_are_in_the_way_only_of_a_snapshot_that_does_not_fit() {
        let with_snapshot = |free| DiskSpace { newest_snapshot_bytes: 100, ..space(free, 1000) };
        assert_eq!([125, 120].map(|free| with_snapshot(free).bytes_in_way_of_snapshots(None)), [0, 105]);

        let for_tree = |bytes| with_snapshot(20).bytes_in_way_of_snapshots(Some(bytes));
        assert_eq!([10, 100, 300].map(for_tree), [25, 205, 205]);

        let off = DiskSpace { low: Some(0), critical: Some(0), ..with_snapshot(1) };
        assert_eq!(off.bytes_in_way_of_snapshots(None), 0);
    }

    #[test]
    fn the_retained_logs_and_snapshots_fit_each_volume() {
        for (retain, snapshot) in [(3, 0), (3, 10 * MIB), (20, MIB)] {
            let log =
                DiskSpace { retain, snapshot_count: 0, ..space(100 * MIB, 100 * MIB) }.budget(snapshot).log;
            assert!(
                log > MIB && (retain + 1) * (2 * log + snapshot) < 100 * MIB,
                "{retain} of {snapshot}: {log}"
            );
        }
        let split =
            DiskSpace { snapshots: Volume { total: 1 << 40, free: 1 << 40 }, ..space(100 * MIB, 100 * MIB) };
        assert!(
            split.budget(1 << 30).log < 13 * MIB,
            "a large tree does not lengthen the log on a small volume"
        );
        assert!(!DiskSpace { retain: 500, ..space(100 * MIB, 100 * MIB) }.budget(MIB).fits);
        assert!(space(1 << 40, 1 << 40).budget(1 << 30).log > 4 << 30, "`snapSizeLimitInKb` comes first");
    }

    #[test]
    fn low_space_asks_for_snapshots_only_if_they_replace_larger_files() {
        let full = space(2 * MIB, 100 * MIB);
        assert_eq!(
            DiskSpace { log_bytes: MIB, ..full }.budget(MIB).renewals,
            0,
            "other files fill the volume"
        );
        assert_eq!(DiskSpace { log_bytes: 90 * MIB, ..full }.budget(MIB).renewals, 5);
        assert_eq!(
            DiskSpace { snapshot_bytes: 90 * MIB, ..full }.budget(MIB).renewals,
            5,
            "the tree has shrunk"
        );
        assert_eq!([MIB, 2 * MIB].map(|snapshot| full.budget(snapshot).fits), [true, false]);
    }
}
