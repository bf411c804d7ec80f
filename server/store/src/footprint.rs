//! How much space the logs and snapshots take, and how far they reach.

use std::path::Path;

use zk_jute::Zxid;

use crate::config::StoreConfig;
use crate::disk::{Disk, DiskUsage};
use crate::files;
use crate::mutants::is_active;
use crate::names::{Layout, Named, RECEIVED, is_leftover};

/// Files of each kind that are measured, the newest first. A directory without purges can have very many.
const MEASURED: usize = 64;

/// Lengths in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Footprint {
    pub logs: u64,
    pub snapshots: u64,
    pub newest_snapshot: u64,
    /// The temporary files beside the snapshots.
    pub unfinished: u64,
    pub snapshot_count: u64,
    /// `None` if the file system does not report its size.
    pub log_volume: Option<DiskUsage>,
    pub snapshot_volume: Option<DiskUsage>,
}

impl Footprint {
    /// Quotas divide one device into volumes, which then report sizes of their own.
    pub fn is_one_volume(&self) -> bool {
        let [logs, snapshots] = [self.log_volume, self.snapshot_volume].map(|volume| {
            volume.map(|it| (it.total, if is_active("equal_volumes_are_one") { 0 } else { it.device }))
        });
        logs == snapshots
    }
}

/// Measures the files, on any thread.
pub fn footprint<D: Disk>(disk: &D, cfg: &StoreConfig) -> Footprint {
    let layout = Layout::new(cfg);
    // `version-2` may be a link or a mount point, and is missing before the first start.
    let usage = |dir: &Path, root: &Path| {
        disk.usage(dir).or_else(|_| disk.usage(root)).ok().filter(|usage| usage.total > 0)
    };
    let volumes = || [usage(&layout.log_dir, &layout.log_root), usage(&layout.snap_dir, &layout.data_root)];
    let length = |named: &Named| files::length_or_zero(disk, &named.path);

    let before = volumes();
    let logs = files::list_logs(disk, &layout).unwrap_or_default();
    let snapshots = files::list_snapshots(disk, &layout).unwrap_or_default();
    let (log_bytes, snapshot_bytes) = (
        logs.iter().rev().take(MEASURED).map(length).sum(),
        snapshots.iter().take(MEASURED).map(length).sum(),
    );
    // In this order, a snapshot that gets its name meanwhile does not count twice.
    let temporary = disk
        .list(&layout.snap_dir)
        .unwrap_or_default()
        .into_iter()
        .filter(|name| is_leftover(name) || name.starts_with(RECEIVED));
    let unfinished = temporary.map(|name| files::length_or_zero(disk, &layout.in_snap_dir(&name))).sum();

    // A file that comes or goes meanwhile must count as the member's or as free. Otherwise it would pass for another program's.
    let after = volumes();
    let most_free =
        |volume: usize| [before[volume], after[volume]].into_iter().flatten().max_by_key(|usage| usage.free);
    Footprint {
        logs: log_bytes,
        snapshots: snapshot_bytes,
        newest_snapshot: snapshots.first().map_or(0, length),
        unfinished,
        snapshot_count: snapshots.len() as u64,
        log_volume: most_free(0),
        snapshot_volume: most_free(1),
    }
}

/// The zxids in the names of the oldest log and of the newest snapshot. Zero if there is no such file.
pub fn first_log_and_last_snapshot<D: Disk>(disk: &D, cfg: &StoreConfig) -> (Zxid, Zxid) {
    let layout = Layout::new(cfg);
    let first = |files: Vec<Named>| files.first().map_or(Zxid::ZERO, |named| named.zxid);
    (
        files::list_logs(disk, &layout).map_or(Zxid::ZERO, first),
        files::list_snapshots(disk, &layout).map_or(Zxid::ZERO, first),
    )
}
