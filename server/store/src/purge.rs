//! Removes files that no recovery needs (upstream `PurgeTxnLog`).
//!
//! A snapshot counts only if its checksums fit, and history must stay buildable from the oldest one kept. With fewer
//! than the wanted number of good snapshots nothing is removed.
//!
//! Verifying snapshots takes long, and only the storage thread removes files. So a purge has three steps: the storage
//! thread begins it, any thread verifies the snapshots, and the storage thread removes files, if the verified
//! snapshots are unchanged.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::config::StoreConfig;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log::chain;
use crate::names::{Layout, Named};
use crate::snapshot::reader::{NullSink, load_within};
use crate::state::Integrity;
use crate::store::Store;

/// The least number of snapshots to keep (upstream's). Only [`Store::begin_purge_for_snapshot`] and [`Store::purge_for_install`] keep fewer.
pub const MIN_RETAIN: usize = 3;
/// Reading so much takes about as long as an fsync.
const QUICK_BYTES: u64 = 1 << 20;

/// Snapshots that may have to be read before anything is removed. See [`Store::begin_purge`].
#[derive(Debug)]
pub struct PurgeCheck<D: Disk> {
    disk: D,
    max_record: usize,
    retain: usize,
    /// So many good snapshots are read, even if this process knows them.
    reads: usize,
    generation: u64,
    /// Newest first.
    candidates: Vec<(Named, Integrity)>,
}

/// Snapshots that are verified, for [`Store::finish_purge`].
#[derive(Debug)]
#[must_use = "a purge removes nothing before it is finished"]
pub struct PurgePlan {
    generation: u64,
    /// To be kept, newest first, with their lengths in bytes. Empty if there are too few.
    kept: Vec<(Named, u64)>,
    /// Found corrupt. A snapshot that could not be read is not among them, because the next attempt may succeed.
    corrupt: Vec<PathBuf>,
}

/// A file that a purge may remove.
struct Unneeded {
    /// The newest snapshot that can need the file has this zxid.
    until: i64,
    path: PathBuf,
}

impl<D: Disk> PurgeCheck<D> {
    /// Makes [`Self::verify`] trust the snapshots that this process last saw intact, once it has read an intact one. That
    /// one is enough for a start.
    #[must_use]
    pub fn in_haste(self) -> Self {
        Self { reads: self.reads.min(1), ..self }
    }

    /// True if [`Self::verify`] has little to read unless it finds new damage, so that the storage thread may call it.
    pub fn is_quick(&self) -> bool {
        let (mut kept, mut bytes) = (0, 0);
        for (named, integrity) in self.worth_reading() {
            if kept == self.retain {
                break;
            }
            if !self.trusts(*integrity, kept) {
                bytes += length(&self.disk, &named.path).unwrap_or(0);
            }
            kept += usize::from(*integrity != Integrity::Corrupt);
        }
        bytes <= QUICK_BYTES
    }

    /// Reads snapshots, newest first, until enough of them are good. The disk may have damaged them since they
    /// were written.
    ///
    /// # Errors
    /// [`StoreError::Io`] if one cannot be read.
    pub fn verify(self) -> Result<PurgePlan, StoreError> {
        let (mut kept, mut corrupt) = (Vec::new(), Vec::new());
        for (named, integrity) in self.worth_reading() {
            if kept.len() == self.retain {
                break;
            }
            match self.length_if_good(&named.path, self.trusts(*integrity, kept.len())) {
                Ok(len) => kept.push((named.clone(), len)),
                Err(StoreError::Corrupt { .. }) => corrupt.push(named.path.clone()),
                Err(StoreError::Io { action: "read", .. }) => {}
                // The storage thread has cut or replaced the history meanwhile.
                Err(StoreError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        if kept.len() < self.retain {
            kept.clear();
        }
        Ok(PurgePlan { generation: self.generation, kept, corrupt })
    }

    /// The candidates, or none if too few can be good for anything to be removed. While space is low, a purge is tried every few
    /// seconds, so one that cannot succeed must read nothing.
    fn worth_reading(&self) -> &[(Named, Integrity)] {
        let maybe_good = self.candidates.iter().filter(|(_, integrity)| *integrity != Integrity::Corrupt);
        if maybe_good.count() < self.retain { &[] } else { &self.candidates }
    }

    /// True if a snapshot counts without being read, after `kept` good ones that are newer. A corrupt one is read again and not
    /// skipped, because a repair may have written a snapshot of the same name while the earlier purge was reading.
    fn trusts(&self, integrity: Integrity, kept: usize) -> bool {
        integrity == Integrity::Intact && kept >= self.reads
    }

    fn length_if_good(&self, snapshot: &Path, is_trusted: bool) -> Result<u64, StoreError> {
        if !is_trusted {
            load_within(&self.disk, snapshot, self.max_record, &mut NullSink)?;
        }
        length(&self.disk, snapshot)
    }
}

impl PurgePlan {
    /// The files to remove, in this order. `None` if there are too few good snapshots, or one of them has changed.
    fn unneeded<D: Disk>(&self, disk: &D, layout: &Layout) -> Result<Option<Vec<Unneeded>>, StoreError> {
        let (Some((newest, _)), Some((oldest, _))) = (self.kept.first(), self.kept.last()) else {
            return Ok(None);
        };
        let snapshots = files::list_snapshots(disk, layout)?;
        for (named, len) in &self.kept {
            if !snapshots.contains(named) || length(disk, &named.path)? != *len {
                return Ok(None);
            }
        }
        // A damaged snapshot that is newer than every good one stays: it proves that there was a history up to it.
        let goes =
            |s: &&Named| s.zxid < newest.zxid && !self.kept.iter().any(|(kept, _)| kept.path == s.path);
        let logs = files::list_logs(disk, layout)?;
        let old_snapshots = snapshots.iter().rev().filter(goes).map(|snapshot| (snapshot.zxid.0, snapshot));
        let old_logs = chain::unneeded_after(&logs, oldest.zxid).iter().zip(logs.iter().skip(1));
        let all = old_snapshots.chain(old_logs.map(|(log, next)| (next.zxid.0.saturating_sub(1), log)));
        Ok(Some(all.map(|(until, named)| Unneeded { until, path: named.path.clone() }).collect()))
    }
}

/// Purges directories from outside, as upstream's `zkCleanup.sh` does. It writes no file. Returns the removed files.
///
/// # Errors
/// A file cannot be read or removed.
pub fn purge_directories<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    retain: usize,
) -> Result<Vec<PathBuf>, StoreError> {
    let layout = Layout::new(cfg);
    let snapshots = files::list_snapshots(disk, &layout)?;
    let candidates = snapshots.into_iter().map(|named| (named, Integrity::Unread)).collect();
    let retain = retain.max(MIN_RETAIN);
    let check = PurgeCheck {
        disk: disk.clone(),
        max_record: cfg.max_record,
        retain,
        reads: retain,
        generation: 0,
        candidates,
    };
    let unneeded = check.verify()?.unneeded(disk, &layout)?.unwrap_or_default();
    let removed: Vec<_> = unneeded.into_iter().map(|file| file.path).collect();
    for path in &removed {
        files::remove_durably(disk, path)?;
    }
    Ok(removed)
}

fn length<D: Disk>(disk: &D, path: &Path) -> Result<u64, StoreError> {
    disk.open(path, false).and_then(|mut file| file.size()).map_err(StoreError::io(path, "measure"))
}

impl<D: Disk> Store<D> {
    /// Begins a purge that keeps the `retain` newest verified snapshots (at least [`MIN_RETAIN`]) and every log needed
    /// from the oldest of them on, and removes what is older.
    ///
    /// # Errors
    /// [`StoreError::OutOfUse`]; [`StoreError::Io`] if the directory cannot be listed.
    pub fn begin_purge(&self, retain: usize) -> Result<PurgeCheck<D>, StoreError> {
        self.health.ready()?;
        let mut candidates = Vec::new();
        for named in files::list_snapshots(&self.disk, &self.layout)? {
            if !self.snapshots.is_rejected(&named.path) {
                let integrity = self.snapshots.integrity(&named.path);
                candidates.push((named, integrity));
            }
        }
        let retain = retain.max(MIN_RETAIN);
        Ok(PurgeCheck {
            disk: self.disk.clone(),
            max_record: self.cfg.max_record,
            retain,
            reads: if candidates.len() > retain { retain } else { 0 },
            generation: self.snapshots.generation(),
            candidates,
        })
    }

    /// As [`Self::begin_purge`], on a volume where the next snapshots fit only if `bytes` of old files go. `has_logs` says that the logs
    /// are on that volume too.
    ///
    /// Old files go only after a new snapshot, so that would be a deadlock. If it frees enough, this purge therefore gives up the oldest
    /// snapshot before its successor is written. Two verified ones stay, so that one may still turn out damaged.
    ///
    /// # Errors
    /// As [`Self::begin_purge`].
    pub fn begin_purge_for_snapshot(
        &self,
        retain: usize,
        bytes: u64,
        has_logs: bool,
    ) -> Result<PurgeCheck<D>, StoreError> {
        let check = self.begin_purge(retain)?;
        let count = check.candidates.len();
        // With more snapshots, the usual purge has something to remove.
        if bytes == 0 || !(MIN_RETAIN..=check.retain).contains(&count) {
            return Ok(check);
        }

        let ((oldest_kept, _), (oldest, _)) = (&check.candidates[count - 2], &check.candidates[count - 1]);
        let logs = files::list_logs(&self.disk, &self.layout)?;
        let older_logs = if has_logs { chain::unneeded_after(&logs, oldest_kept.zxid) } else { &[] };
        let lengths = older_logs.iter().chain([oldest]).map(|file| length(&self.disk, &file.path));
        if lengths.sum::<Result<u64, _>>()? < bytes {
            return Ok(check);
        }
        Ok(PurgeCheck { retain: count - 1, reads: count - 1, ..check })
    }

    /// Removes what `plan` does not need, and returns the removed files: none if history was cut or replaced meanwhile, or
    /// if one of the verified snapshots is not there any more as it was.
    ///
    /// # Errors
    /// [`StoreError::Io`] if a file cannot be removed; the store stays usable, and a later purge goes on.
    pub fn finish_purge(&mut self, plan: PurgePlan) -> Result<Vec<PathBuf>, StoreError> {
        let Some(unneeded) = self.accept_plan(plan)? else { return Ok(Vec::new()) };
        self.remove_until(unneeded, &|| false)
    }

    /// As [`Self::finish_purge`], but stops as soon as `enough` is true. Each remaining snapshot keeps its logs.
    ///
    /// # Errors
    /// As [`Self::finish_purge`].
    pub fn finish_purge_until(
        &mut self,
        plan: PurgePlan,
        enough: &dyn Fn() -> bool,
    ) -> Result<Vec<PathBuf>, StoreError> {
        let Some(mut unneeded) = self.accept_plan(plan)? else { return Ok(Vec::new()) };
        // The sort is stable, so a snapshot goes before the last log that it needs.
        unneeded.sort_by_key(|file| file.until);
        self.remove_until(unneeded, enough)
    }

    /// Makes room for a snapshot that will replace all files. It removes the oldest ones until `enough` is true, and keeps the newest
    /// intact snapshot with all later logs. So the history stays whole if the installation fails.
    ///
    /// # Errors
    /// As [`Self::purge`].
    pub fn purge_for_install(&mut self, enough: &dyn Fn() -> bool) -> Result<Vec<PathBuf>, StoreError> {
        if enough() {
            return Ok(Vec::new());
        }
        let check = PurgeCheck { retain: 1, reads: 1, ..self.begin_purge(MIN_RETAIN)? };
        self.finish_purge_until(check.verify()?, enough)
    }

    fn accept_plan(&mut self, plan: PurgePlan) -> Result<Option<Vec<Unneeded>>, StoreError> {
        self.health.ready()?;
        if plan.generation != self.snapshots.generation() {
            return Ok(None);
        }
        plan.corrupt.iter().for_each(|path| self.snapshots.mark_corrupt(path.clone()));
        let Some(unneeded) = plan.unneeded(&self.disk, &self.layout)? else { return Ok(None) };
        plan.kept.into_iter().for_each(|(named, _)| self.snapshots.accept(named.path));
        Ok(Some(unneeded))
    }

    /// Runs a whole purge, for callers without a second thread.
    ///
    /// # Errors
    /// As [`PurgeCheck::verify`] and [`Store::finish_purge`].
    pub fn purge(&mut self, retain: usize) -> Result<Vec<PathBuf>, StoreError> {
        let plan = self.begin_purge(retain)?.verify()?;
        self.finish_purge(plan)
    }

    /// Removes the oldest file first, each durably before the next, so that the remaining history has no gap.
    fn remove_until(
        &mut self,
        unneeded: Vec<Unneeded>,
        enough: &dyn Fn() -> bool,
    ) -> Result<Vec<PathBuf>, StoreError> {
        let mut removed = Vec::new();
        for Unneeded { path, .. } in unneeded.into_iter().take_while(|_| !enough()) {
            self.snapshots.give_up(&path);
            match files::remove_durably(&self.disk, &path) {
                Err(error @ StoreError::SyncFailed { .. }) => return self.fail_on_error(Err(error)),
                other => other?,
            };
            removed.push(path);
        }
        self.ensure_reserve();
        Ok(removed)
    }
}
