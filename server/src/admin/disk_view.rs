//! The state of the disk for reports. It is read on a thread of its own, so a disk that hangs blocks one thread and
//! no answer. Answers then show the last state, and say that it is old.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use zk_jute::Zxid;
use zk_member_api::RetainedDataStatus;
use zk_store::{FileDisk, RetainedData, RetainedKind, epoch_in, first_log_and_last_snapshot, list_retained};

use crate::config::StorageConfig;
use crate::disk::status::{FileSystemUsage, StorageStatus};
use crate::disk::store_config::store_config;

/// How long a report waits for the disk before it shows the last state. With this limit, an answer comes within the
/// time that the operator gives a member.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
const KEPT_SHOWN: usize = 32;
/// What answers add when [`DiskSample::stale`] is true.
pub(super) const STALE: &str = "the disk did not answer in time: the values about it are old";

/// What the file systems and the small files of the data directory say.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskSample {
    /// The disk did not answer within a second, so this may be of any age.
    pub stale: bool,
    pub usage: FileSystemUsage,
    pub epochs: EpochFiles,
    /// zxid of the last clean stop, if nothing was written since.
    pub clean_marker: Option<String>,
    /// Reserved space exists, for epoch files and marker files on a full disk.
    pub reserve: bool,
    /// Bytes of the files in the two directories.
    pub snap_dir_size: u64,
    pub log_dir_size: u64,
    /// Bytes of the retained data. Without `dataLogDir`, all is in the first.
    pub retained_in_data_dir: u64,
    pub retained_in_log_dir: u64,
    pub first_log: Zxid,
    pub last_snapshot: Zxid,
    /// Possible only copies come first.
    pub set_aside: Vec<RetainedDataStatus>,
}

/// The two epoch files.
#[derive(Clone, Debug, Default)]
pub(super) struct EpochFiles {
    /// `None` if there is no such file, or it cannot be read.
    pub accepted: Option<u32>,
    pub current: Option<u32>,
    pub error: Option<String>,
}

/// The last state that was read, and the lock of the thread that reads the next.
#[derive(Debug, Default)]
pub struct DiskView {
    last: Mutex<Option<(Instant, DiskSample)>>,
    /// Held while the disk is read, so that a disk that hangs blocks only one thread.
    reading: Arc<tokio::sync::Mutex<()>>,
}

impl DiskView {
    /// Reads the disk. Waits a second at most.
    pub(super) async fn look(self: &Arc<Self>, read: impl FnOnce() -> DiskSample + Send + 'static) {
        let view = self.clone();
        let looked = async {
            let guard = view.reading.clone().lock_owned().await;
            let poll = move || {
                let sample = read();
                *view.last.lock() = Some((Instant::now(), sample));
                drop(guard);
            };
            // The task ends early only with the process.
            drop(spawn_blocking(poll).await);
        };
        // If the read takes too long, the age of the last state shows it.
        drop(timeout(POLL_TIMEOUT, looked).await);
    }

    /// The last state that was read.
    pub(super) fn last(&self) -> DiskSample {
        match &*self.last.lock() {
            Some((at, sample)) => DiskSample { stale: at.elapsed() >= POLL_TIMEOUT, ..sample.clone() },
            None => DiskSample { stale: true, ..DiskSample::default() },
        }
    }
}

impl DiskSample {
    /// Asks the file systems, and reads the small files of `config`. Blocks as long as the disk does.
    pub(super) fn read(config: &StorageConfig) -> Self {
        let (snap_dir, log_dir) = (config.data_dir.join("version-2"), config.data_log_dir.join("version-2"));
        let (first_log, last_snapshot) = first_log_and_last_snapshot(&FileDisk, &store_config(config));
        let mut retained = list_retained(&FileDisk, &store_config(config)).unwrap_or_default();
        retained.sort_by_key(|one| (one.kind != RetainedKind::Kept, !one.only_copy));
        let to_api = |one: RetainedData| RetainedDataStatus {
            name: one.name,
            reason: one.reason,
            only_copy: one.only_copy,
        };
        let is_beside_logs =
            |path: &Path| config.data_log_dir != config.data_dir && path.starts_with(&config.data_log_dir);
        let retained_bytes = |beside_logs: bool| -> u64 {
            let paths =
                retained.iter().flat_map(|one| &one.paths).filter(|path| is_beside_logs(path) == beside_logs);
            paths.map(|path| dir_size(path) + path.metadata().map_or(0, |meta| meta.len())).sum()
        };
        Self {
            retained_in_data_dir: retained_bytes(false),
            retained_in_log_dir: retained_bytes(true),
            set_aside: retained.into_iter().map(to_api).take(KEPT_SHOWN).collect(),
            first_log,
            last_snapshot,
            stale: false,
            usage: StorageStatus::usage(config),
            epochs: EpochFiles::read(&snap_dir),
            clean_marker: clean_marker(&snap_dir),
            reserve: snap_dir.join(".reserve").exists(),
            snap_dir_size: dir_size(&snap_dir),
            log_dir_size: dir_size(&log_dir),
        }
    }
}

impl EpochFiles {
    /// Reads the files as the next start will.
    fn read(dir: &Path) -> Self {
        let mut error = None;
        let mut read = |name: &str| match epoch_in(&FileDisk, dir.join(name)) {
            Ok(epoch) => epoch.map(zk_jute::Epoch::get),
            Err(failure) => {
                error = Some(failure.to_string());
                None
            }
        };
        let (accepted, current) = (read("acceptedEpoch"), read("currentEpoch"));
        Self { accepted, current, error }
    }
}

/// The marker holds the zxid in hexadecimal.
fn clean_marker(dir: &Path) -> Option<String> {
    let text = std::fs::read_to_string(dir.join("clean")).ok()?;
    Some(format!("0x{}", text.trim().trim_start_matches("0x")))
}

/// Bytes of all files directly in `dir`.
fn dir_size(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    entries.flatten().filter_map(|entry| entry.metadata().ok()).map(|meta| meta.len()).sum()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc::channel;

    use super::*;

    /// Fault: each request about a disk that hung took a thread. After eight of them the admin port answered no
    /// request, not even for metrics.
    #[tokio::test]
    async fn a_disk_that_hangs_holds_one_thread_and_its_last_word_is_marked_as_old() {
        let view = Arc::new(DiskView::default());
        assert!(view.last().stale);
        let sample = |snap_dir_size| DiskSample { snap_dir_size, ..DiskSample::default() };
        view.look(move || sample(1)).await;
        assert_eq!((view.last().stale, view.last().snap_dir_size), (false, 1));
        let (answers, hangs) = channel::<()>();
        let looks = Arc::new(AtomicUsize::new(0));
        let counted = looks.clone();
        view.look(move || {
            counted.fetch_add(1, Ordering::Relaxed);
            let _ = hangs.recv();
            sample(2)
        })
        .await;
        assert_eq!((view.last().stale, view.last().snap_dir_size), (true, 1));
        let counted = looks.clone();
        view.look(move || {
            counted.fetch_add(1, Ordering::Relaxed);
            sample(3)
        })
        .await;
        assert_eq!((looks.load(Ordering::Relaxed), view.last().snap_dir_size), (1, 1));
        drop(answers);
        view.look(move || sample(4)).await;
        assert_eq!((view.last().stale, view.last().snap_dir_size), (false, 4));
    }
    /// Fault: a directory that a Java server had used without a history was reported as damaged.
    #[test]
    fn epoch_files_are_read_as_a_start_reads_them() {
        let dir = tempfile::tempdir().expect("directory");
        let read = |accepted: &str| {
            std::fs::write(dir.path().join("acceptedEpoch"), accepted).expect("write");
            let files = EpochFiles::read(dir.path());
            (files.accepted, files.current, files.error.is_some())
        };
        assert_eq!(read("7"), (Some(7), None, false));
        assert_eq!(read("-1"), (Some(0), None, false), "as Java writes it for a member without history");
        assert_eq!(read("seven"), (None, None, true));
    }
}
