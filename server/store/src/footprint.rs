//! How much space the logs and snapshots take, and how far they reach.

use zk_jute::Zxid;

use crate::config::StoreConfig;
use crate::disk::{Disk, DiskFile};
use crate::files;
use crate::names::{Layout, Named};

/// Files of each kind that are measured, the newest first. A directory without purges can have very many.
const MEASURED: usize = 64;

/// Lengths in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Footprint {
    pub logs: u64,
    pub snapshots: u64,
    pub newest_snapshot: u64,
    pub snapshot_count: u64,
}

/// Measures the files, on any thread. A file that cannot be read counts as empty: a purge may have removed it.
pub fn footprint<D: Disk>(disk: &D, cfg: &StoreConfig) -> Footprint {
    let layout = Layout::new(cfg);
    let length = |named: &Named| disk.open(&named.path, false).and_then(|mut file| file.size()).unwrap_or(0);
    let logs = files::list_logs(disk, &layout).unwrap_or_default();
    let snapshots = files::list_snapshots(disk, &layout).unwrap_or_default();
    Footprint {
        logs: logs.iter().rev().take(MEASURED).map(length).sum(),
        snapshots: snapshots.iter().take(MEASURED).map(length).sum(),
        newest_snapshot: snapshots.first().map_or(0, length),
        snapshot_count: snapshots.len() as u64,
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
