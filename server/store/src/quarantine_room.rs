//! Removes files from the quarantine of a damaged member if the leader's history does not fit beside them.
//!
//! An intact member removes all its snapshots and logs for a leader's snapshot. A damaged one keeps them while it has room.

use std::path::PathBuf;

use zk_jute::Zxid;

use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::names::Layout;
use crate::quarantine::read_resync;
use crate::store::Store;

/// The files of a quarantine that may go for a leader's history.
#[derive(Debug)]
pub struct SpareFiles {
    quarantine: Layout,
    oldest_first: Vec<PathBuf>,
}

impl<D: Disk> Store<D> {
    /// The files that may go before the installation of a leader's history that has the zxids `known`. `None` unless this member has set damaged
    /// data aside and has no other yet.
    ///
    /// # Errors
    /// [`StoreError::Io`] if the files cannot be listed.
    pub fn spare_files(&self, known: &[Zxid]) -> Result<Option<SpareFiles>, StoreError> {
        let resync = if self.has_history { None } else { read_resync(&self.disk, &self.layout)? };
        let Some((reach, name)) = resync.and_then(|resync| Some((resync.damaged?, resync.quarantine))) else {
            return Ok(None);
        };
        let quarantine = self.layout.in_quarantine(&name);
        let logs = files::list_logs(&self.disk, &quarantine)?;
        let oldest_first = reach.replaced(known, &logs, &files::list_snapshots(&self.disk, &quarantine)?);
        Ok(Some(SpareFiles { quarantine, oldest_first }))
    }

    /// Removes `spare` until `has_room` is true, and returns what it has removed. It removes nothing if
    /// `needed` bytes would not fit even without these files.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn remove_spare_files(
        &mut self,
        spare: &SpareFiles,
        needed: u64,
        has_room: &dyn Fn() -> bool,
    ) -> Result<Vec<PathBuf>, StoreError> {
        self.ready()?;
        let removed = spare.remove(&self.disk, needed, has_room);
        self.fail_on_error(removed)
    }
}

impl SpareFiles {
    fn remove<D: Disk>(
        &self,
        disk: &D,
        needed: u64,
        has_room: &dyn Fn() -> bool,
    ) -> Result<Vec<PathBuf>, StoreError> {
        let Layout { snap_dir, log_dir, .. } = &self.quarantine;
        let usage = |dir| disk.usage(dir).ok();
        // Volumes of equal size count as one.
        let is_shared = usage(snap_dir).map(|usage| usage.total) == usage(log_dir).map(|usage| usage.total);
        let size = |path: &PathBuf| disk.open(path, false).and_then(|mut file| file.size()).unwrap_or(0);
        let beside_snapshots =
            self.oldest_first.iter().filter(|path| is_shared || path.starts_with(snap_dir));
        let gain: u64 = beside_snapshots.map(size).sum();
        if usage(snap_dir).is_none_or(|usage| usage.free.saturating_add(gain) < needed) {
            return Ok(Vec::new());
        }
        let mut removed = Vec::new();
        for path in self.oldest_first.iter().take_while(|_| !has_room()) {
            // After a power cut, a later file must not be gone before an earlier one: that would hide a gap.
            removed.extend(files::remove_durably(disk, path)?.then(|| path.clone()));
        }
        Ok(removed)
    }
}
