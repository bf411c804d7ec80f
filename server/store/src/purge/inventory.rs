//! Lists the files from which a purge may choose, and reads a snapshot for its verdict.

use std::path::{Path, PathBuf};

use zk_mutants::mutate;

use super::plan::{History, Inventory, Purpose, Verdict};
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::Layout;
use crate::retained::list::{RetainedKind, retained_of_kind};
use crate::retained::quarantine::read_resync;
use crate::snapshot::reader::{NullSink, load_within};

impl Inventory {
    pub(super) fn of<D: Disk>(disk: &D, layout: &Layout, purpose: Purpose) -> Result<Self, StoreError> {
        let mut inventory = Self::default();
        inventory.add(disk, layout, purpose)?;
        Ok(inventory)
    }

    fn add<D: Disk>(&mut self, disk: &D, layout: &Layout, purpose: Purpose) -> Result<(), StoreError> {
        let (snapshots, logs) = (files::list_snapshots(disk, layout)?, files::list_logs(disk, layout)?);
        let lengths = snapshots
            .iter()
            .chain(&logs)
            .map(|file| (file.path.clone(), files::length_or_zero(disk, &file.path)));
        self.lengths.extend(lengths);
        self.histories.push(History { purpose, snapshots, logs });
        Ok(())
    }

    /// Adds the quarantines, oldest first. That of a resync under way is among them only `with_resyncing`.
    pub(super) fn add_quarantines<D: Disk>(&mut self, disk: &D, cfg: &StoreConfig, with_resyncing: bool) {
        let layout = Layout::new(cfg);
        let Ok(resync) = read_resync(disk, &layout) else { return };

        for quarantine in retained_of_kind(disk, cfg, RetainedKind::Quarantine) {
            let is_resyncing = resync.as_ref().is_some_and(|resync| resync.owns(&quarantine.name));
            let purpose =
                if quarantine.only_copy { Purpose::OnlyCopy { is_resyncing } } else { Purpose::Covered };
            if with_resyncing || !is_resyncing {
                // A user may delete a quarantine at any time. One that cannot be listed gives up nothing.
                let _ = self.add(disk, &layout.in_quarantine(disk, &quarantine.name), purpose);
            }
        }
    }
}

/// A snapshot that must be read before a purge goes on. That takes long, and may run on any thread.
#[derive(Clone, Debug)]
pub struct SnapshotCheck<D> {
    pub(super) disk: D,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    pub(super) max_record: usize,
    pub(super) began: Moment,
}

/// The result of a [`SnapshotCheck`], for [`crate::Store::record_verdict`].
#[derive(Debug)]
#[must_use = "the purge waits for it"]
pub struct CheckedSnapshot {
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    pub(super) began: Moment,
    pub(super) result: Result<(), StoreError>,
}

/// The counters of a store's snapshots, which tell what has happened since.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Moment {
    pub generation: u64,
    pub accepted: u64,
}

impl<D: Disk> SnapshotCheck<D> {
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn run(self) -> CheckedSnapshot {
        let result = read(&self.disk, &self.path, self.max_record);
        CheckedSnapshot { path: self.path, bytes: self.bytes, began: self.began, result }
    }
}

impl CheckedSnapshot {
    /// Why the snapshot does not count.
    pub fn error(&self) -> Option<&StoreError> {
        self.result.as_ref().err()
    }
}

pub(super) fn read<D: Disk>(disk: &D, snapshot: &Path, max_record: usize) -> Result<(), StoreError> {
    load_within(disk, snapshot, max_record, &mut NullSink).map(drop)
}

pub(super) fn verdict_of(read: &Result<(), StoreError>) -> Verdict {
    let verdict = match read {
        Ok(()) => Verdict::Intact,
        Err(StoreError::Corrupt { .. }) => Verdict::Corrupt,
        Err(_) => Verdict::Unreadable,
    };
    mutate!(crate::mutants::is_active("read_error_is_damage") && read.is_err() => verdict = Verdict::Corrupt);
    verdict
}
