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
use crate::store::Store;

/// The least number of snapshots to keep (upstream's). Only [`Store::begin_purge_for_snapshot`] and [`Store::purge_for_install`] keep fewer.
pub const MIN_RETAIN: usize = 3;
/// With two snapshots, one may still turn out damaged.
const FEWEST_ON_A_FULL_VOLUME: usize = 2;
/// Reading so much takes about as long as an fsync.
const QUICK_BYTES: u64 = 1 << 20;

/// Snapshots that must be read before anything is removed. See [`Store::begin_purge`].
#[derive(Debug)]
pub struct PurgeCheck<D: Disk> {
    disk: D,
    max_record: usize,
    retain: usize,
    begun: Moment,
    /// Newest first. Empty if the purge has nothing to remove.
    candidates: Vec<Named>,
}

/// Snapshots that are verified, for [`Store::finish_purge`].
#[derive(Debug)]
#[must_use = "a purge removes nothing before it is finished"]
pub struct PurgePlan {
    begun: Moment,
    /// To be kept, newest first, with their lengths in bytes. Empty if there are too few.
    kept: Vec<(Named, u64)>,
    corrupt: Vec<PathBuf>,
}

/// The counters of a store's snapshots, which tell what has happened since.
#[derive(Debug, Clone, Copy, Default)]
struct Moment {
    generation: u64,
    accepted: u64,
}

/// The files of a member at one time.
struct Listing {
    /// Newest first.
    snapshots: Vec<Named>,
    logs: Vec<Named>,
}

/// A file that a purge may remove.
struct Unneeded {
    /// The newest snapshot that can need the file has this zxid.
    until: i64,
    path: PathBuf,
    is_log: bool,
}

impl Listing {
    fn read<D: Disk>(disk: &D, layout: &Layout) -> Result<Self, StoreError> {
        Ok(Self { snapshots: files::list_snapshots(disk, layout)?, logs: files::list_logs(disk, layout)? })
    }

    /// The files to remove, in this order, if the snapshots `kept` stay. Those are sorted newest first.
    fn unneeded_beside(&self, kept: &[Named]) -> Vec<Unneeded> {
        let (Some(newest), Some(oldest)) = (kept.first(), kept.last()) else { return Vec::new() };

        // A damaged snapshot that is newer than every good one stays: it proves that there was a history up to it.
        let goes = |snapshot: &&Named| snapshot.zxid < newest.zxid && !kept.contains(snapshot);
        let old_snapshots = self.snapshots.iter().rev().filter(goes).map(|snapshot| Unneeded {
            until: snapshot.zxid.0,
            path: snapshot.path.clone(),
            is_log: false,
        });

        let with_next = chain::unneeded_after(&self.logs, oldest.zxid).iter().zip(self.logs.iter().skip(1));
        let old_logs = with_next.map(|(log, next)| Unneeded {
            until: next.zxid.0.saturating_sub(1),
            path: log.path.clone(),
            is_log: true,
        });
        old_snapshots.chain(old_logs).collect()
    }

    /// The files that a purge removes if all `candidates` turn out good.
    fn unneeded_at_best(&self, candidates: &[Named], retain: usize) -> Vec<Unneeded> {
        self.unneeded_beside(candidates.get(..retain).unwrap_or_default())
    }
}

impl<D: Disk> PurgeCheck<D> {
    /// True if [`Self::verify`] has little to read while the snapshots are intact, so that the storage thread may call it.
    pub fn is_quick(&self) -> bool {
        let kept = self.candidates.iter().take(self.retain);
        kept.map(|named| length(&self.disk, &named.path).unwrap_or(0)).sum::<u64>() <= QUICK_BYTES
    }

    /// Reads snapshots, newest first, until enough of them are good. The disk may have damaged them since they
    /// were written.
    ///
    /// # Errors
    /// [`StoreError::Io`] if one cannot be read.
    pub fn verify(self) -> Result<PurgePlan, StoreError> {
        let (mut kept, mut corrupt) = (Vec::new(), Vec::new());
        for named in &self.candidates {
            if kept.len() == self.retain {
                break;
            }
            match self.length_if_good(&named.path) {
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
        Ok(PurgePlan { begun: self.begun, kept, corrupt })
    }

    fn length_if_good(&self, snapshot: &Path) -> Result<u64, StoreError> {
        load_within(&self.disk, snapshot, self.max_record, &mut NullSink)?;
        length(&self.disk, snapshot)
    }
}

impl PurgePlan {
    /// The snapshots that were found corrupt. One that could not be read is not among them, because the next attempt may succeed.
    pub fn corrupt(&self) -> &[PathBuf] {
        &self.corrupt
    }

    /// The files to remove, in this order. `None` if there are too few good snapshots, or one of them has changed.
    fn unneeded<D: Disk>(&self, disk: &D, layout: &Layout) -> Result<Option<Vec<Unneeded>>, StoreError> {
        if self.kept.is_empty() {
            return Ok(None);
        }
        let listing = Listing::read(disk, layout)?;
        for (named, len) in &self.kept {
            if !listing.snapshots.contains(named) || length(disk, &named.path)? != *len {
                return Ok(None);
            }
        }
        let kept: Vec<_> = self.kept.iter().map(|(named, _)| named.clone()).collect();
        Ok(Some(listing.unneeded_beside(&kept)))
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
    let check = PurgeCheck {
        disk: disk.clone(),
        max_record: cfg.max_record,
        retain: retain.max(MIN_RETAIN),
        begun: Moment::default(),
        candidates: files::list_snapshots(disk, &layout)?,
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
        Ok(self.purge_check(&self.listing()?, retain.max(MIN_RETAIN)))
    }

    /// As [`Self::begin_purge`], on a volume where the next snapshots fit only if `bytes` of old files go. `has_logs` says that the logs
    /// are on that volume too.
    ///
    /// Old files go only after a new snapshot, so that would be a deadlock. If it frees enough, this purge therefore gives up the oldest
    /// snapshot before its successor is written. Two verified ones stay.
    ///
    /// # Errors
    /// As [`Self::begin_purge`].
    pub fn begin_purge_for_snapshot(
        &self,
        retain: usize,
        bytes: u64,
        has_logs: bool,
    ) -> Result<PurgeCheck<D>, StoreError> {
        let (listing, retain) = (self.listing()?, retain.max(MIN_RETAIN));
        let candidates = self.purge_candidates(&listing);
        let count = candidates.len();
        // With more snapshots, the usual purge has something to remove.
        if bytes == 0 || count > retain {
            return Ok(self.purge_check(&listing, retain));
        }

        // The corrupt snapshots alone may free enough, and then each good one stays.
        for fewer in (FEWEST_ON_A_FULL_VOLUME..=count).rev().take(2) {
            let unneeded = listing.unneeded_at_best(&candidates, fewer);
            let on_volume = unneeded.iter().filter(|file| has_logs || !file.is_log);
            if on_volume.map(|file| length(&self.disk, &file.path)).sum::<Result<u64, _>>()? >= bytes {
                return Ok(self.purge_check(&listing, fewer));
            }
        }
        Ok(self.purge_check(&listing, retain))
    }

    fn listing(&self) -> Result<Listing, StoreError> {
        self.health.ready()?;
        Listing::read(&self.disk, &self.layout)
    }

    /// The snapshots that may be good, newest first.
    fn purge_candidates(&self, listing: &Listing) -> Vec<Named> {
        let is_bad = |path| self.snapshots.is_rejected(path) || self.snapshots.is_corrupt(path);
        listing.snapshots.iter().filter(|named| !is_bad(&named.path)).cloned().collect()
    }

    fn purge_check(&self, listing: &Listing, retain: usize) -> PurgeCheck<D> {
        let mut candidates = self.purge_candidates(listing);
        // While space is low, a purge is tried every few seconds, so one that can remove nothing must read nothing.
        if listing.unneeded_at_best(&candidates, retain).is_empty() {
            candidates.clear();
        }
        let begun = Moment { generation: self.snapshots.generation(), accepted: self.snapshots.accepted() };
        PurgeCheck { disk: self.disk.clone(), max_record: self.cfg.max_record, retain, begun, candidates }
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
        let check = self.purge_check(&self.listing()?, 1);
        self.finish_purge_until(check.verify()?, enough)
    }

    fn accept_plan(&mut self, plan: PurgePlan) -> Result<Option<Vec<Unneeded>>, StoreError> {
        self.health.ready()?;
        if plan.begun.generation != self.snapshots.generation() {
            return Ok(None);
        }
        // A snapshot that was written meanwhile may have replaced a corrupt one of the same name.
        if plan.begun.accepted == self.snapshots.accepted() {
            plan.corrupt.iter().for_each(|path| self.snapshots.mark_corrupt(path.clone()));
        }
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
