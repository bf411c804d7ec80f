//! What a purge may remove. The oracle compares the files before and after each step, and knows nothing of the plan.
//!
//! | name | demands |
//! |---|---|
//! | `NeededFileStays` | In the history in use and in an only copy, the newest intact snapshot stays with each log that a load reads. |
//! | `ReadErrorIsNoDamage` | No intact snapshot goes while an older intact one stays. |
//! | `RetentionIsKept` | Fewer than three intact snapshots stay only if space was short, and if the removal has ended that. |

use std::collections::BTreeMap;
use std::path::Path;

use zk_store::{Disk as _, MIN_RETAIN};

use super::Violation;
use crate::disk::{LOG_DIR, SimDisk};
use crate::options::Options;
use crate::storage::DATA_DIR;

/// The run puts this into the middle of a snapshot to corrupt it.
pub(crate) const CORRUPTION: &[u8] = b"corrupted";
/// A quarantine without a manifest, which counts as an only copy.
pub(crate) const ONLY_COPY: &str = "quarantine-20200101T000000Z";
const IN_USE: &str = "version-2";

/// The bytes that a member keeps free on a volume, by the manual.
pub(crate) const fn critical_space(total: u64) -> u64 {
    total / 40
}

/// The zxid and the path of each file in `folder` whose name begins with `kind`, oldest first.
pub(crate) fn files_in(disk: &SimDisk, folder: &str, kind: &str) -> Vec<(i64, String)> {
    let start = format!("/{folder}/{kind}.");
    let zxid = |path: &str| i64::from_str_radix(path.split_once(&start)?.1, 16).ok();
    let files: BTreeMap<i64, String> =
        disk.paths().into_iter().filter_map(|path| Some((zxid(&path)?, path))).collect();
    files.into_iter().collect()
}

pub(crate) fn intact_snapshots(disk: &SimDisk, folder: &str) -> Vec<(i64, String)> {
    let is_corrupt = |bytes: Vec<u8>| bytes[bytes.len() / 2..].starts_with(CORRUPTION);
    files_in(disk, folder, "snapshot")
        .into_iter()
        .filter(|(_, path)| !disk.read(path).is_some_and(is_corrupt))
        .collect()
}

struct Folder {
    intact_snapshots: Vec<(i64, String)>,
    logs: Vec<(i64, String)>,
}

pub(crate) struct FilesBefore {
    in_use: Folder,
    only_copy: Folder,
    /// On the volumes of the snapshots and of the logs.
    free: [u64; 2],
}

fn free_bytes(disk: &SimDisk) -> [u64; 2] {
    [DATA_DIR, LOG_DIR].map(|dir| disk.usage(Path::new(dir)).map_or(0, |usage| usage.free))
}

impl FilesBefore {
    pub(crate) fn of(disk: &SimDisk) -> Self {
        let [in_use, only_copy] = [IN_USE, ONLY_COPY].map(|name| Folder {
            intact_snapshots: intact_snapshots(disk, name),
            logs: files_in(disk, name, "log"),
        });
        Self { in_use, only_copy, free: free_bytes(disk) }
    }

    /// A load removes the last log if a failed write has left it without a transaction. The oracle for recovery judges that.
    pub(crate) fn without_last_log(mut self) -> Self {
        self.in_use.logs.pop();
        self
    }

    /// Returns true if a retained snapshot has gone. `data_bytes` is the size of the next snapshot, if the member has served.
    pub(crate) fn judge(
        &self,
        disk: &SimDisk,
        options: &Options,
        data_bytes: Option<u64>,
    ) -> Result<bool, Violation> {
        self.in_use.judge(disk)?;
        self.only_copy.judge(disk)?;

        let before = &self.in_use.intact_snapshots;
        let staying = before.iter().filter(|(_, path)| disk.has(path)).count();
        let (Some(volumes), Some(data_bytes)) = (options.volumes, data_bytes) else { return Ok(false) };
        if staying >= before.len().min(MIN_RETAIN) {
            return Ok(false);
        }

        let ([snapshots_before, logs_before], [snapshots_now, logs_now]) = (self.free, free_bytes(disk));
        let unfinished: usize = disk
            .paths()
            .iter()
            .filter(|path| path.contains("/.snapshot."))
            .filter_map(|path| disk.read(path))
            .map(|bytes| bytes.len())
            .sum();
        let critical_of_logs = critical_space(volumes.logs.unwrap_or(volumes.data));
        let helps_snapshot = snapshots_before < 2 * (data_bytes + critical_space(volumes.data))
            && snapshots_now + unfinished as u64 >= data_bytes;
        let helps_log = logs_before < critical_of_logs && logs_now >= critical_of_logs / 2;
        if helps_snapshot || helps_log {
            return Ok(true);
        }
        let text = format!(
            "keeps {staying} snapshots of {data_bytes} bytes, and has {snapshots_now} free in place of {snapshots_before}"
        );
        Err(Violation::new("RetentionIsKept", text))
    }
}

impl Folder {
    fn judge(&self, disk: &SimDisk) -> Result<(), Violation> {
        let Some((zxid, newest)) = self.intact_snapshots.last() else { return Ok(()) };
        let first_needed = self.logs.iter().rposition(|(first, _)| first <= zxid).unwrap_or(0);
        let mut needed = self.logs[first_needed..].iter().map(|(_, path)| path).chain([newest]);
        if let Some(path) = needed.find(|path| !disk.has(path)) {
            return Err(Violation::new("NeededFileStays", format!("has removed {path}")));
        }

        let mut from_oldest_kept = self.intact_snapshots.iter().skip_while(|(_, path)| !disk.has(path));
        match from_oldest_kept.find(|(_, path)| !disk.has(path)) {
            Some((_, path)) => {
                Err(Violation::new("ReadErrorIsNoDamage", format!("has removed the intact {path}")))
            }
            None => Ok(()),
        }
    }
}
