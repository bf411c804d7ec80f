//! Turns a measurement of the volumes into the bytes that a purge is to free.

use zk_core::space::{DiskSpace, Volume};
use zk_store::{Disk, DiskUsage, Goal, Shortfall, StoreConfig, footprint};

/// A purge begins this much before the space is low: a fifth of the volume, and at most 2 GiB.
const LEAD_SHARE: u64 = 5;
const LEAD_MOST: u64 = 2 << 30;

/// Measures the volumes and the files of a member. The settings in the result are the defaults.
pub fn measure<D: Disk>(disk: &D, config: &StoreConfig) -> DiskSpace {
    let files = footprint(disk, config);
    let volume = |usage: Option<DiskUsage>| {
        usage.map_or(Volume::UNKNOWN, |it| Volume { total: it.total, free: it.free })
    };
    DiskSpace {
        logs: volume(files.log_volume),
        is_one_volume: files.is_one_volume(),
        log_bytes: files.logs,
        snapshot_bytes: files.snapshots,
        newest_snapshot_bytes: files.newest_snapshot,
        unfinished_bytes: files.unfinished,
        snapshot_count: files.snapshot_count,
        is_compressed: config.compression != zk_store::Compression::None,
        ..DiskSpace::on(volume(files.snapshot_volume))
    }
}

/// Room for the next snapshot of so much data and for the log before it, whatever `autopurge.purgeInterval` says.
pub fn goal_for_data(space: &DiskSpace, data_bytes: u64) -> Goal {
    if space.is_ignored() {
        return no_goal(space);
    }

    let snapshot = space.next_snapshot(data_bytes);
    let coming = snapshot.saturating_sub(space.unfinished_bytes);
    let log = if space.is_one_volume { space.shortest_log(snapshot) } else { 0 };
    let (critical, critical_of_logs) = (space.critical_of(space.snapshots), space.critical_of(space.logs));
    let urgent = up_to(space, (coming + 2 * log).saturating_add(critical), critical_of_logs);

    // A follower whose data has outgrown its volume fills it in any case. It needs the space of its older snapshot to install the
    // leader's, when the data has shrunk.
    let least = (space.least_for(snapshot) + log).saturating_sub(space.unfinished_bytes);
    let vital =
        if space.can_go_on(data_bytes) { up_to(space, least, critical_of_logs / 2) } else { Shortfall::NONE };

    let threshold =
        |volume: Volume| space.low_of(volume).saturating_add((volume.total / LEAD_SHARE).min(LEAD_MOST));
    let short =
        up_to(space, threshold(space.snapshots).saturating_add(coming), threshold(space.logs)).max(urgent);

    // Old files go until half of a short volume is free. The others stay for backups, and for users who turned the periodic purge off.
    let half = |volume: Volume, missing: u64| if missing > 0 { volume.total / 2 } else { 0 };
    let old_files =
        up_to(space, half(space.snapshots, short.snapshots), half(space.logs, short.logs)).max(short);
    let quarantines = short.max(Shortfall { snapshots: space.missing_for(data_bytes), logs: 0 });
    Goal { old_files, quarantines, urgent, vital, ..no_goal(space) }
}

/// Room for the log of a member that has not served yet, and so knows the size of its data only roughly. `has_voters`: a leader
/// could send it a snapshot.
pub(crate) fn goal_for_log(space: &DiskSpace, data_bytes: u64, has_voters: bool) -> Goal {
    let mut goal = goal_for_data(space, data_bytes);
    if !has_voters {
        goal.vital = up_to(space, 0, space.critical_of(space.logs) / 2);
    }
    (goal.urgent.snapshots, goal.vital.snapshots) = (0, 0);
    goal
}

/// Room to write a leader's snapshot and a log of these sizes. Until they are durable, the old files may have the only other copy of
/// a record, so those give up no more than that.
pub(crate) fn goal_for_installation(space: &DiskSpace, snapshot: u64, log: u64) -> Goal {
    if space.is_ignored() {
        return no_goal(space);
    }

    let written = snapshot + if space.is_one_volume { log } else { 0 };
    let urgent = up_to(
        space,
        written.saturating_add(space.critical_of(space.snapshots)),
        log.saturating_add(space.critical_of(space.logs)),
    );
    let vital = up_to(space, if written > 0 { space.least_for(written) } else { 0 }, log);
    Goal { old_files: urgent, quarantines: urgent, urgent, vital, is_installation: true, ..no_goal(space) }
}

fn no_goal(space: &DiskSpace) -> Goal {
    Goal { retain: space.retain as usize, is_one_volume: space.is_one_volume, ..Goal::default() }
}

/// What is missing until the volumes have so many bytes free.
const fn up_to(space: &DiskSpace, for_snapshots: u64, for_logs: u64) -> Shortfall {
    Shortfall {
        snapshots: for_snapshots.saturating_sub(space.snapshots.free),
        logs: for_logs.saturating_sub(space.logs.free),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn space(free: u64, total: u64) -> DiskSpace {
        DiskSpace::on(Volume { total, free })
    }

    #[test]
    fn a_purge_begins_before_the_space_is_low_and_ends_at_half_of_the_volume() {
        let old_files = |free, data| goal_for_data(&space(free, 1000), data).old_files.snapshots;
        assert_eq!([old_files(300, 0), old_files(299, 0), old_files(399, 100)], [0, 201, 101]);
        assert!(goal_for_data(&space(5 << 30, 1 << 40), 0).is_reached(), "a large volume keeps its files");
        assert!(
            goal_for_data(&DiskSpace { low: Some(0), critical: Some(0), ..space(1, 100) }, 50).is_reached()
        );
    }

    #[test]
    fn a_snapshot_that_is_being_written_needs_only_its_rest() {
        let before = DiskSpace { snapshot_bytes: 300, ..space(175, 1000) };
        let during =
            DiskSpace { unfinished_bytes: 80, ..DiskSpace { snapshot_bytes: 300, ..space(95, 1000) } };
        assert_eq!([before, during].map(|space| goal_for_data(&space, 100).urgent), [Shortfall::NONE; 2]);
    }
}
