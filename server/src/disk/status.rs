//! The state of the disk for reports, which read it without waiting for the disk.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Instant, UNIX_EPOCH};

use parking_lot::Mutex;
use zk_jute::Zxid;
use zk_member_api::FaultKind;
use zk_store::{FileDisk, RetainedKind, StoreConfig, retained_of_kind};

use super::store_config::volume_of;
use crate::config::StorageConfig;
use crate::faults::Faults;

/// Free space below which the disk counts as full: one extension of the log, and the epoch files.
const FULL_BELOW: u64 = 1 << 20;

/// What the storage thread and the disk monitor last found.
#[derive(Debug, Default)]
pub struct StorageStatus {
    /// The last write failed for lack of space.
    pub(super) full: AtomicBool,
    /// The snapshot of a leader did not fit, and the member has not synchronized since.
    pub(super) snapshot_lacks_headroom: AtomicBool,
    /// The last load has found damage.
    pub(super) is_damaged: AtomicBool,
    pub(super) last_snapshot: Mutex<Option<(Zxid, i64)>>,
    pub(super) self_check: Mutex<Option<SelfCheck>>,
    scrub_faults: AtomicU64,
    /// The last epoch in which a wrong epoch file has counted.
    faulty_epoch: AtomicU64,
    pub(crate) faults: Faults,
    last_cut_seconds: AtomicU64,
}

/// Space on a file system.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FileSystemUsage {
    pub total: u64,
    pub free: u64,
    pub inodes_free: u64,
}

impl StorageStatus {
    /// The space on the file system of the data or the log directory, whichever has less left. Zeros if the system
    /// does not tell.
    pub fn usage(config: &StorageConfig) -> FileSystemUsage {
        let of = |dir: &Path| {
            let stat = rustix::fs::statvfs(volume_of(dir)).ok()?;
            Some(FileSystemUsage {
                total: stat.f_blocks.saturating_mul(stat.f_frsize),
                free: stat.f_bavail.saturating_mul(stat.f_frsize),
                inodes_free: stat.f_favail,
            })
        };
        let both = [of(&config.data_dir), of(&config.data_log_dir)];
        both.into_iter().flatten().min_by_key(|usage| usage.free).unwrap_or_default()
    }

    /// True if writes fail, or soon will.
    pub fn is_full(&self, usage: &FileSystemUsage) -> bool {
        [&self.full, &self.snapshot_lacks_headroom].iter().any(|flag| flag.load(Ordering::Relaxed))
            || usage.total > 0 && usage.free < FULL_BELOW
    }

    /// True if the last load has found the files damaged or diverged.
    pub fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    /// The last self-check, if there was one.
    pub fn self_check(&self) -> Option<SelfCheck> {
        self.self_check.lock().clone()
    }

    /// How often the scrub has found damage.
    pub fn scrub_faults(&self) -> u64 {
        self.scrub_faults.load(Ordering::Relaxed)
    }

    pub(crate) fn count_epoch_fault(&self, epoch: i64) {
        if self.faulty_epoch.swap(epoch.unsigned_abs(), Ordering::Relaxed) != epoch.unsigned_abs() {
            tracing::warn!(
                epoch,
                "acceptedEpoch or currentEpoch is corrupt: the next election writes both again"
            );
            self.count_scrub_fault();
        }
    }

    pub(super) fn count_scrub_fault(&self) {
        self.faults.note(FaultKind::DamagedFiles);
        self.scrub_faults.fetch_add(1, Ordering::Relaxed);
    }

    /// When the newest `cut-ZXID` was written, in seconds since 1970. 0 without one.
    pub fn last_cut_seconds(&self) -> u64 {
        self.last_cut_seconds.load(Ordering::Relaxed)
    }

    /// The files have the time, so the alert outlasts a restart.
    pub(crate) fn record_last_cut(&self, config: &StoreConfig) {
        let written = |cut: &PathBuf| cut.metadata().ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok();
        let newest = retained_of_kind(&FileDisk, config, RetainedKind::Cut)
            .iter()
            .flat_map(|cut| &cut.paths)
            .filter_map(written)
            .max();
        self.last_cut_seconds.store(newest.unwrap_or_default().as_secs(), Ordering::Relaxed);
    }

    /// zxid and time (milliseconds since 1970) of the last snapshot this process wrote or loaded.
    pub fn last_snapshot(&self) -> Option<(Zxid, i64)> {
        *self.last_snapshot.lock()
    }
}

/// The result of a self-check.
#[derive(Clone, Debug)]
pub struct SelfCheck {
    pub at: Instant,
    /// One text for each fault found.
    pub faults: Vec<String>,
}
