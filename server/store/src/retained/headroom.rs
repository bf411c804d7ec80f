//! Removes files from a quarantine if the member's new history does not fit beside them.
//!
//! The files that may go are called *spare*. If a leader has had all transactions of the quarantine, its
//! manifest says that it is no only copy, and all its snapshots and logs are spare.
//! Otherwise the newest intact snapshot and the logs after it stay, so that the last state can still be loaded.
//!
//! A `kept-*` directory has a history that the ensemble has gone on without. Only a user deletes from it, so it has no spare
//! files.

use std::path::PathBuf;

use super::manifest::RetainedManifest;
use super::quarantine::read_resync;
use crate::config::StoreConfig;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log::chain::unneeded_after;
use crate::names::{Layout, Named, QUARANTINE};
use crate::snapshot::reader::{NullSink, load_within};
use crate::store::Store;

/// A quarantine that may give up files.
#[derive(Debug)]
pub struct SpareFiles {
    files: Layout,
    max_record: usize,
}

impl<D: Disk> Store<D> {
    /// The quarantine of the resync that is under way. `None` unless this member has quarantined its data and has no other yet.
    /// It is also `None` if the marker of the resync cannot be read, or if the data went into a `kept-*` directory, as it does if
    /// a user has chosen the data of another member.
    pub fn spare_files(&self) -> Option<SpareFiles> {
        if self.beginning.has_history() {
            return None;
        }
        let Ok(Some(resync)) = read_resync(&self.disk, &self.layout) else { return None };
        if !resync.quarantine.starts_with(QUARANTINE) {
            return None;
        }
        Some(SpareFiles {
            files: self.layout.in_quarantine(&self.disk, &resync.quarantine),
            max_record: self.cfg.max_record,
        })
    }

    /// Removes `spare` until `has_headroom` says that there is enough free space, and returns what it has removed. `needed` is
    /// the size of a snapshot that is still to be written. It removes nothing if that would not fit even without these files, or
    /// if the free space is unknown. If the space is short, it reads the snapshots, from the newest to the first intact one.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn remove_spare_files(
        &mut self,
        spare: &SpareFiles,
        needed: u64,
        has_headroom: &dyn Fn() -> bool,
    ) -> Result<Vec<PathBuf>, StoreError> {
        self.health.ready()?;
        let removed = spare.remove(&self.disk, needed, has_headroom);
        self.fail_on_error(removed)
    }
}

/// The files that the last state does not need, oldest first: the snapshots that are older than `newest_first[intact]`, the
/// newest intact one, and the logs that a load from it would not read.
/// If no snapshot is intact, all logs and the newest snapshot stay, and the result has only the other snapshots.
fn superseded(logs: &[Named], newest_first: &[Named], intact: Option<usize>) -> Vec<PathBuf> {
    let older_logs = intact.map(|at| unneeded_after(logs, newest_first[at].zxid)).unwrap_or_default();
    let snapshots = newest_first.iter().skip(intact.unwrap_or(0) + 1);
    by_zxid(snapshots.chain(older_logs))
}

fn by_zxid<'a>(files: impl Iterator<Item = &'a Named>) -> Vec<PathBuf> {
    let mut files: Vec<_> = files.collect();
    files.sort_by_key(|file| file.zxid);
    files.into_iter().map(|file| file.path.clone()).collect()
}

impl SpareFiles {
    /// Returns the spare files in the order of their removal. Returns `None` if the files cannot be listed: a user may have
    /// deleted the quarantine.
    ///
    /// `with_damaged` matters only for an only copy: it adds, at the end, the damaged snapshots that are newer than the newest
    /// intact one. In any other quarantine, all snapshots are spare anyway.
    fn oldest_first<D: Disk>(&self, disk: &D, with_damaged: bool) -> Option<Vec<PathBuf>> {
        let logs = files::list_logs(disk, &self.files).ok()?;
        let snapshots = files::list_snapshots(disk, &self.files).ok()?;
        if RetainedManifest::read(disk, &self.files.snap_dir).is_some_and(|manifest| !manifest.only_copy) {
            return Some(by_zxid(snapshots.iter().chain(&logs)));
        }

        // The list begins with the newest snapshot. A load into `NullSink` checks the file, and builds no tree.
        let intact = snapshots
            .iter()
            .position(|snapshot| load_within(disk, &snapshot.path, self.max_record, &mut NullSink).is_ok());
        let mut spare = superseded(&logs, &snapshots, intact);
        if with_damaged && let Some(intact) = intact {
            spare.extend(snapshots[..intact].iter().rev().map(|damaged| damaged.path.clone()));
        }
        Some(spare)
    }

    fn remove<D: Disk>(
        &self,
        disk: &D,
        needed: u64,
        has_headroom: &dyn Fn() -> bool,
    ) -> Result<Vec<PathBuf>, StoreError> {
        if has_headroom() {
            return Ok(Vec::new());
        }
        // While the resync is under way, an only copy also keeps the damaged snapshots that are newer than its intact one.
        // `thin_quarantine` removes those afterwards, if the space is still short.
        let with_damaged = false;
        let Some(spare) = self.oldest_first(disk, with_damaged) else { return Ok(Vec::new()) };

        // The leader's snapshot goes to this volume. If it cannot fit anyway, the files would be lost for nothing.
        let usage = disk.usage(&self.files.snap_dir);
        let would_fit = usage.is_ok_and(|usage| usage.free.saturating_add(self.gain(disk, &spare)) >= needed);
        if !would_fit {
            return Ok(Vec::new());
        }
        remove_until(disk, &spare, has_headroom)
    }

    /// The bytes that removing `spare` frees on the volume of the snapshots. It opens the files without write access, for their
    /// size.
    fn gain<D: Disk>(&self, disk: &D, spare: &[PathBuf]) -> u64 {
        let Layout { snap_dir, log_dir, .. } = &self.files;
        let snap_volume = disk.usage(snap_dir).ok().map(|usage| usage.total);
        let log_volume = disk.usage(log_dir).ok().map(|usage| usage.total);
        // Only the sizes tell whether the logs are on the same volume, so volumes of equal size count as one.
        let is_shared = snap_volume == log_volume;

        spare
            .iter()
            .filter(|path| is_shared || path.starts_with(snap_dir))
            .map(|path| disk.open(path, false).and_then(|mut file| file.size()).unwrap_or(0))
            .sum()
    }
}

/// The bytes that the files in use could give up if a resync moved them into a quarantine. The server adds them to the free space
/// when it checks whether a requested resync fits. These files have no manifest, so they count as an only copy.
///
/// It reads snapshots, and may run on any thread.
#[must_use]
pub fn spare_bytes<D: Disk>(disk: &D, cfg: &StoreConfig) -> u64 {
    let spare = SpareFiles { files: Layout::new(cfg), max_record: cfg.max_record };
    // As in `SpareFiles::remove`, whose gain this predicts.
    let with_damaged = false;
    spare.gain(disk, &spare.oldest_first(disk, with_damaged).unwrap_or_default())
}

fn remove_until<D: Disk>(
    disk: &D,
    spare: &[PathBuf],
    has_headroom: &dyn Fn() -> bool,
) -> Result<Vec<PathBuf>, StoreError> {
    let mut removed = Vec::new();
    for path in spare {
        if has_headroom() {
            break;
        }
        // Each removal is synced before the next. Otherwise a power cut could bring back an older log without the one after it.
        // A load can miss such a gap, because the first transaction of an epoch may follow any other.
        if files::remove_durably(disk, path)? {
            removed.push(path.clone());
        }
    }
    Ok(removed)
}

/// Removes the spare files of the quarantine `name`, and then the damaged snapshots that are newer than its newest intact one,
/// until `has_headroom` is true. Returns `None` while the resync of that quarantine is under way. It reads snapshots, and may run
/// on any thread.
///
/// `name` is not checked here. The caller takes it from the list of quarantines, and must never pass a `kept-*` directory.
///
/// # Errors
/// A file cannot be removed.
pub fn thin_quarantine<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    name: &str,
    has_headroom: &dyn Fn() -> bool,
) -> Result<Option<Vec<PathBuf>>, StoreError> {
    let layout = Layout::new(cfg);
    if read_resync(disk, &layout)?.is_some_and(|resync| resync.owns(name)) {
        return Ok(None);
    }
    let spare = SpareFiles { files: layout.in_quarantine(disk, name), max_record: cfg.max_record };
    let with_damaged = true;
    remove_until(disk, &spare.oldest_first(disk, with_damaged).unwrap_or_default(), has_headroom).map(Some)
}
