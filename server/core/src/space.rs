//! What follows from the space on the volumes: how large the data may grow, when space is low, and how long a log may get.
//!
//! Old files go only after a new snapshot. So a member can free space only while the next snapshot fits beside the last ones, and
//! it refuses growth before that ends. Deletes then always have a way back.
//!
//! A purge keeps all logs after the oldest snapshot. So the log between two snapshots gets a share of the free space. The share
//! shrinks as the volume fills, until each snapshot frees as much as the next log takes.

use crate::mutants::mutant;

/// The default limit for low space: a tenth of the volume, and at most 2 GiB.
const LOW_SHARE: u64 = 10;
const LOW_MOST: u64 = 2 << 30;
/// The default limit for critical space: a fortieth of the volume, and at most 256 MiB.
const CRITICAL_SHARE: u64 = 40;
const CRITICAL_MOST: u64 = 256 << 20;
/// The shortest log between two snapshots, so that a volume with other files causes no snapshot for each write: a
/// quarter of a snapshot, and a 256th of the volume up to 16 MiB.
const SNAPSHOT_PER_LOG: u64 = 4;
const SHORTEST_SHARE: u64 = 256;
const SHORTEST_MOST: u64 = 16 << 20;
/// A snapshot leaves this part of the critical space to the log, or its own size if that is less.
const LEFT_TO_LOG: u64 = 8;
/// A snapshot begins a new log, which at once reserves less than this part of the free space, and a block.
const PADDING_SHARE: u64 = 32;
const PADDING_LEAST: u64 = 4096;
/// Snapshots after which a start needs no earlier file. The first one closes the log, and that log may end after it.
const REPAIRS: u64 = 4;
/// Snapshots and purges can go on while the data fits so often: in one verified snapshot, and in the next. Their logs need about
/// as much as a third one.
const FEWEST_COPIES: u64 = 2;
/// Growth ends so many copies earlier, which is room for a second verified snapshot, and for the writes under way.
const SPARE_COPIES: u64 = 2;
/// If they cannot go on, writes that carry data leave free space of this part of the data: for its deletion, and for a snapshot of
/// the rest.
const WAY_BACK_SHARE: u64 = 4;
/// From so many percent of its limit on, the data makes the headroom low.
const DATA_LOW_PERCENT: u64 = 80;
/// Data that has reached a limit must shrink by this part of it, so that the state does not change with each write.
const DATA_RESUME_SHARE: u64 = 32;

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
    pub is_one_volume: bool,
    /// Bytes of the member's files.
    pub log_bytes: u64,
    pub snapshot_bytes: u64,
    pub newest_snapshot_bytes: u64,
    /// What is there of snapshots that are being written or received.
    pub unfinished_bytes: u64,
    /// See [`Self::unsettled_since`]. The core sets it.
    pub unsettled_bytes: u64,
    pub snapshot_count: u64,
    pub is_compressed: bool,
    /// A purge reads snapshots, and will then remove files.
    pub is_purging: bool,
    /// `disk.lowBytes` and `disk.criticalBytes`; `None` for the default.
    pub low: Option<u64>,
    pub critical: Option<u64>,
    /// `autopurge.snapRetainCount`.
    pub retain: u64,
    /// For how many periods of the scrub a file that a start needs has been damaged. Each allows one repair.
    pub damaged_periods: u64,
}

/// A measurement, and what it means for the data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskReport {
    pub space: DiskSpace,
    /// [`crate::tree::DataTree::snapshot_bytes`], and the headroom that [`DiskSpace::data_max`] leaves it.
    pub data_bytes: u64,
    pub for_data: DiskHeadroom,
    /// By the free space of each volume.
    pub for_logs: DiskHeadroom,
    pub for_snapshots: DiskHeadroom,
}

impl DiskReport {
    pub fn headroom(&self) -> DiskHeadroom {
        self.by_free_space().max(self.for_data)
    }

    pub fn by_free_space(&self) -> DiskHeadroom {
        self.for_logs.max(self.for_snapshots)
    }

    /// True if `dataLogDir` has the least headroom.
    pub fn is_about_logs(&self) -> bool {
        self.for_logs > self.for_snapshots && self.for_logs >= self.for_data
    }

    /// The volume with the least headroom.
    pub fn volume(&self) -> Volume {
        if self.is_about_logs() { self.space.logs } else { self.space.snapshots }
    }
}

/// What the space allows a tree of a given size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct DiskBudget {
    /// Bytes of transactions after which a snapshot is due.
    pub log: u64,
    /// The snapshots fit that must be written before a purge can remove the present log.
    pub fits: bool,
    /// The snapshots that replace all retained files, if one is damaged, or if space is low and they are larger than they must be.
    pub renewals: u64,
}

impl DiskBudget {
    /// Before the first measurement.
    pub(crate) const UNKNOWN: Self = Self { log: u64::MAX, fits: false, renewals: 0 };
}

impl DiskSpace {
    /// A new member on one volume, with the default settings.
    pub const fn on(volume: Volume) -> Self {
        Self {
            logs: volume,
            snapshots: volume,
            is_one_volume: true,
            log_bytes: 0,
            snapshot_bytes: 0,
            newest_snapshot_bytes: 0,
            unfinished_bytes: 0,
            unsettled_bytes: 0,
            snapshot_count: 0,
            is_compressed: false,
            is_purging: false,
            low: None,
            critical: None,
            retain: 3,
            damaged_periods: 0,
        }
    }

    /// True if both settings are 0. The member then removes no file and refuses no write for lack of space.
    pub fn is_ignored(&self) -> bool {
        self.low_of(self.snapshots) == 0
    }

    /// A state improves only well above its limit, so that it does not change with every write.
    pub fn judge(&self, data_bytes: u64, before: Option<&DiskReport>) -> DiskReport {
        let worst = |is_within: &dyn Fn(DiskHeadroom) -> bool| {
            [DiskHeadroom::Critical, DiskHeadroom::Low]
                .into_iter()
                .find(|headroom| is_within(*headroom))
                .unwrap_or_default()
        };
        let of_volume = |volume: Volume, before: Option<DiskHeadroom>| {
            worst(&|headroom| {
                let limit = if headroom == DiskHeadroom::Critical {
                    self.critical_of(volume)
                } else {
                    self.low_of(volume)
                };
                volume.free < if before >= Some(headroom) { limit.saturating_add(limit / 4) } else { limit }
            })
        };
        let for_data = worst(&|headroom| {
            let limit = if headroom == DiskHeadroom::Critical {
                self.data_max()
            } else {
                self.data_max() / 100 * DATA_LOW_PERCENT
            };
            data_bytes
                > if before.is_some_and(|it| it.for_data >= headroom) {
                    limit - limit / DATA_RESUME_SHARE
                } else {
                    limit
                }
        });

        DiskReport {
            space: *self,
            data_bytes,
            for_data,
            for_logs: of_volume(self.logs, before.map(|it| it.for_logs)),
            for_snapshots: of_volume(self.snapshots, before.map(|it| it.for_snapshots)),
        }
    }

    /// The size beyond which the [data](DiskReport::data_bytes) must not grow.
    pub fn data_max(&self) -> u64 {
        if self.is_ignored() || mutant!("data_grows_until_the_disk_is_full") {
            u64::MAX
        } else {
            self.usable() / self.copies()
        }
    }

    /// The bytes that other files would have to free, so that data of this size leaves enough headroom.
    pub fn missing_for(&self, data_bytes: u64) -> u64 {
        (data_bytes.saturating_mul(self.copies() * 100) / DATA_LOW_PERCENT).saturating_sub(self.usable())
    }

    /// False if other files or an earlier release have left such data too little to replace one snapshot by the next for ever.
    pub fn can_go_on(&self, data_bytes: u64) -> bool {
        self.next_snapshot(data_bytes).saturating_mul(self.copies() - SPARE_COPIES) <= self.usable()
    }

    fn copies(&self) -> u64 {
        FEWEST_COPIES + u64::from(self.is_one_volume) + SPARE_COPIES
    }

    /// The part of the snapshots' volume that other files leave to the history in use.
    pub fn usable(&self) -> u64 {
        self.free_or_own()
            .saturating_add(self.unsettled_bytes)
            .saturating_sub(self.critical_of(self.snapshots))
    }

    fn free_or_own(&self) -> u64 {
        self.snapshots.free.saturating_add(self.own_bytes())
    }

    const fn own_bytes(&self) -> u64 {
        self.snapshot_bytes + self.unfinished_bytes + if self.is_one_volume { self.log_bytes } else { 0 }
    }

    /// The bytes that the file system counts as used, and will soon count as free. It may free a removed file only with its next
    /// commit, and ext4 counts the blocks of a file twice while it writes them back. They must not pass for another program's.
    pub(crate) fn unsettled_since(&self, before: &Self) -> u64 {
        let removed = before.own_bytes().saturating_sub(self.own_bytes());
        let missing =
            before.free_or_own().saturating_add(before.unsettled_bytes).saturating_sub(self.free_or_own());
        let written = before.unfinished_bytes.max(self.unfinished_bytes);
        missing.min(before.unsettled_bytes + removed + written)
    }

    /// The size of a snapshot of such data. Only the last one shows what compression makes of it.
    pub fn next_snapshot(&self, data_bytes: u64) -> u64 {
        if self.is_compressed { data_bytes.min(self.newest_snapshot_bytes) } else { data_bytes }
    }

    /// The free bytes without which no snapshot of this size begins.
    pub fn least_for(&self, snapshot: u64) -> u64 {
        let left_to_log = (self.critical_of(self.snapshots) / LEFT_TO_LOG).min(snapshot);
        let padding = if self.is_one_volume { snapshot / PADDING_SHARE + PADDING_LEAST } else { 0 };
        snapshot.saturating_add(left_to_log + padding)
    }

    /// The least bytes of transactions after which lack of space makes a snapshot of this size due.
    pub fn shortest_log(&self, snapshot: u64) -> u64 {
        let shortest =
            (snapshot / SNAPSHOT_PER_LOG).max((self.logs.total / SHORTEST_SHARE).min(SHORTEST_MOST));
        if self.is_one_volume {
            shortest
        } else {
            shortest.min(self.logs.total / self.retain.saturating_add(1) / 4)
        }
    }

    /// True if a log can use up the free space between two measurements.
    pub const fn has_little_for_logs(&self) -> bool {
        self.logs.free < LOW_MOST
    }

    /// Bytes of data that writes may still put into the log.
    pub(crate) fn for_data(&self, data_bytes: u64) -> u64 {
        let way_back = if self.can_go_on(data_bytes) { 0 } else { data_bytes / WAY_BACK_SHARE };
        self.logs.free.saturating_sub(self.for_deletes().max(way_back))
    }

    /// Half of the critical space stays for deletes and sessions. A large `disk.criticalBytes` does not raise that part.
    fn for_deletes(&self) -> u64 {
        self.critical_of(self.logs).min(self.logs.critical(None)) / 2
    }

    /// Bytes that the log can take without leaving the next snapshot of such data too little.
    pub(crate) fn beside_snapshot(&self, data_bytes: u64) -> u64 {
        let snapshot = if self.is_one_volume { self.least_for(self.next_snapshot(data_bytes)) } else { 0 };
        let reserved = snapshot.saturating_sub(self.unfinished_bytes).saturating_add(self.for_deletes());
        if self.is_ignored() { u64::MAX } else { self.logs.free.saturating_sub(reserved) }
    }

    pub(crate) fn budget(&self, data_bytes: u64) -> DiskBudget {
        let snapshot = self.next_snapshot(data_bytes);
        let free = self.snapshots.free.saturating_add(self.unfinished_bytes);
        // A start reads the log in which its snapshot ends. So a second snapshot must fit where the older ones were.
        let fits =
            self.least_for(snapshot).saturating_add(snapshot.saturating_sub(self.snapshot_bytes)) <= free;
        let repairs = self.damaged_periods.saturating_mul(REPAIRS);
        if self.is_ignored() {
            return DiskBudget { fits, renewals: repairs, ..DiskBudget::UNKNOWN };
        }

        let (kept, shortest) = (self.retain.saturating_add(1), self.shortest_log(snapshot));
        let missing = kept.saturating_sub(self.snapshot_count).max(1).saturating_mul(snapshot);
        let beside = if self.is_one_volume { missing } else { 0 };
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

    pub fn low_of(&self, volume: Volume) -> u64 {
        volume.low(self.low, self.critical)
    }

    pub fn critical_of(&self, volume: Volume) -> u64 {
        volume.critical(self.critical)
    }
}

#[cfg(test)]
mod tests {
    use super::DiskHeadroom::{Critical, Enough, Low};
    use super::*;

    const MIB: u64 = 1 << 20;

    fn space(free: u64, total: u64) -> DiskSpace {
        DiskSpace { snapshot_count: 3, ..DiskSpace::on(Volume { total, free }) }
    }

    fn headroom(space: DiskSpace) -> DiskHeadroom {
        space.judge(0, None).headroom()
    }

    #[test]
    fn headroom_is_judged_by_share_or_by_setting_and_not_given_back_at_once() {
        assert_eq!([100, 99, 25, 24].map(|free| headroom(space(free, 1000))), [Enough, Low, Low, Critical]);
        let critical = space(24, 1000).judge(0, None);
        assert_eq!(
            [30, 32].map(|free| space(free, 1000).judge(0, Some(&critical)).headroom()),
            [Critical, Low]
        );
        assert_eq!([space(3 << 30, 1 << 50), DiskSpace::on(Volume::UNKNOWN)].map(headroom), [Enough; 2]);

        let set = |free| DiskSpace { low: Some(500), critical: Some(300), ..space(free, 1000) };
        assert_eq!([400, 299].map(|free| headroom(set(free))), [Low, Critical]);

        let split =
            DiskSpace { snapshots: Volume { total: 20, free: 19 }, is_one_volume: false, ..space(24, 1000) }
                .judge(0, None);
        assert_eq!(
            (split.headroom(), split.volume().free),
            (Critical, 24),
            "the volume with more free bytes is the worse one"
        );
    }

    #[test]
    fn the_data_may_take_a_fifth_of_what_other_files_leave_or_a_quarter_without_logs() {
        let shared =
            DiskSpace { log_bytes: 1000, snapshot_bytes: 2000, unfinished_bytes: 250, ..space(2000, 10_000) };
        assert_eq!(
            [800, 801, 1000, 1001].map(|data| shared.judge(data, None).headroom()),
            [Enough, Low, Low, Critical]
        );
        let critical = shared.judge(1001, None);
        assert_eq!([970, 969].map(|data| shared.judge(data, Some(&critical)).headroom()), [Critical, Low]);
        assert_eq!([800, 1000].map(|data| shared.missing_for(data)), [0, 1250]);

        assert_eq!(DiskSpace { is_one_volume: false, ..shared }.data_max(), 4000 / 4);
        let ignored = DiskSpace { low: Some(0), critical: Some(0), ..shared };
        assert_eq!((ignored.data_max(), ignored.budget(0).log), (u64::MAX, u64::MAX));
    }

    /// Fault: the limit fell for a moment, and a create was refused below it.
    #[test]
    fn own_files_lower_no_limit_while_the_file_system_catches_up() {
        let mut before = DiskSpace { log_bytes: 3000, ..space(2250, 10_000) };
        // The log goes, its space comes in two parts, and then another program takes some.
        for (free, data_max) in [(2250, 1000), (4000, 1000), (5250, 1000), (4750, 900)] {
            let now = space(free, 10_000);
            before = DiskSpace { unsettled_bytes: now.unsettled_since(&before), ..now };
            assert_eq!(before.data_max(), data_max, "{free}");
        }

        let counted_twice = DiskSpace { unfinished_bytes: 500, ..space(3750, 10_000) };
        assert_eq!(counted_twice.unsettled_since(&before), 500);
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
        let snapshots = Volume { total: 1 << 40, free: 1 << 40 };
        let split = DiskSpace { snapshots, is_one_volume: false, ..space(100 * MIB, 100 * MIB) };
        assert!(
            split.budget(1 << 30).log < 13 * MIB,
            "a large tree does not lengthen the log on a small volume"
        );
        assert!(space(1 << 40, 1 << 40).budget(1 << 30).log > 4 << 30, "`snapSizeLimitInKb` comes first");
    }

    #[test]
    fn low_space_asks_for_snapshots_only_if_they_replace_larger_files() {
        let full = DiskSpace { snapshot_bytes: 3 * MIB, ..space(2 * MIB, 100 * MIB) };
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
        assert!(!DiskSpace { snapshot_bytes: 0, ..full }.budget(MIB).fits, "the second one would not fit");
    }
}
