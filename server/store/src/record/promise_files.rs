//! The two files with the [`Promises`] of a member.
//!
//! Both are overwritten in place, one after the other, so a crash leaves at least one intact. After each fsync of the log,
//! only the first gets the new zxid, without an fsync of its own. It is beside the logs, so that a snapshot of their volume
//! never has it ahead of them. Once a second, [`sync_promises`] repeats the first copy behind the second. That *echo* counts
//! only if the first copy is damaged or has gone back.

use std::path::{Path, PathBuf};
use std::{cmp, io};

use zk_jute::Zxid;

use crate::config::StoreConfig;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::names::{LINEAGE, Layout, PROMISES, PROMISES_COPY};
use crate::record::promises::{LEN, Promises, Stage};
use crate::{files, mutants};

pub(crate) fn paths(layout: &Layout) -> [PathBuf; 2] {
    [layout.log_dir.join(PROMISES), layout.snap_dir.join(PROMISES_COPY)]
}

/// The later of the two copies.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub(crate) promises: Promises,
    pub(crate) path: PathBuf,
    /// It is the first copy, which follows each fsync of the log.
    pub(crate) is_first: bool,
    /// A tool has copied it here, or it is from a later moment than the volume of the logs.
    pub(crate) is_copied: bool,
    /// The other copy, if it is damaged or missing.
    pub(crate) lost: Option<PathBuf>,
}

pub(super) fn read_copy<D: Disk>(disk: &D, path: &Path) -> Option<(Promises, i64)> {
    Promises::decode(&files::read_small_bytes(disk, path).ok()??)
}

fn read_echo<D: Disk>(disk: &D, second: &Path) -> Option<Promises> {
    Some(Promises::decode(files::read_small_bytes(disk, second).ok()??.get(LEN..)?)?.0)
}

/// Generations begin again on an emptied disk, so a record from before that can have a higher one.
fn is_from_before_a_wipe(first: &Promises, second: &Promises) -> bool {
    let has_less = first.current == second.current && !first.cut && first.durable < second.durable;
    first.accepted < second.accepted
        || first.accepted == second.accepted && first.generation > second.generation && has_less
}

fn find_copy<D: Disk>(disk: &D, path: &Path, is_first: bool) -> Option<Found> {
    let (promises, file) = read_copy(disk, path)?;
    let is_copied = disk.identity(path).is_some_and(|identity| identity != file);
    Some(Found { promises, path: path.to_owned(), is_first, is_copied, lost: None })
}

/// The first copy from before `dataLogDir` was set. Users move only the `log.*` files, as they do for a Java server.
///
/// Each start begins a new generation. So this copy has the generation of the `second` only until the first start with the
/// new directory, and is exact until then.
fn find_left_behind<D: Disk>(disk: &D, layout: &Layout, second: &Found) -> Option<Found> {
    let left_behind = find_copy(disk, &layout.in_snap_dir(PROMISES), true)?;
    (left_behind.promises.generation == second.promises.generation).then_some(left_behind)
}

/// A copy that cannot be read counts as absent.
pub(crate) fn read<D: Disk>(disk: &D, layout: &Layout) -> Option<Found> {
    let [first_path, second_path] = paths(layout);
    let first = find_copy(disk, &first_path, true);
    let second = find_copy(disk, &second_path, false);
    let Some(second) = second else {
        // A power cut can tear the first copy and the head of the second together.
        let echo = || {
            let (promises, path) = (read_echo(disk, &second_path)?, second_path.clone());
            Some(Found { promises, path, is_first: false, is_copied: false, lost: Some(first_path) })
        };
        return first.map(|first| Found { lost: Some(second_path.clone()), ..first }).or_else(echo);
    };
    let first = first.or_else(|| find_left_behind(disk, layout, &second));
    // An echo of an earlier generation may have a zxid that the member has taken back.
    let second =
        match read_echo(disk, &second_path).filter(|echo| echo.generation == second.promises.generation) {
            Some(echo) if first.is_none() || !mutants::is_active("first_record_goes_back") => {
                Found { promises: echo, ..second }
            }
            _ => second,
        };
    let Some(first) = first else { return Some(Found { lost: Some(first_path), ..second }) };
    Some(match first.promises.generation.cmp(&second.promises.generation) {
        cmp::Ordering::Less => second,
        _ if is_from_before_a_wipe(&first.promises, &second.promises) => Found { is_copied: true, ..second },
        // Snapshots of two volumes look like that too, if they are from different moments.
        cmp::Ordering::Equal if first.promises.durable < second.promises.durable => {
            Found { promises: second.promises, is_copied: true, ..first }
        }
        _ => first,
    })
}

/// Makes the zxid in the record durable. Call it about once a second while the log grows, from any thread: a power cut
/// takes the zxids since the last call, and damage to those transactions then looks like a torn write.
///
/// # Errors
/// The file cannot be opened or synced. The record is then older than it could be, which is safe.
pub fn sync_promises<D: Disk>(disk: &D, cfg: &StoreConfig) -> io::Result<()> {
    let sync = |[first, second]: [PathBuf; 2]| {
        let (mut first, mut record) = (disk.open(&first, true)?, [0; LEN]);
        // The storage thread may write meanwhile, and then it has caused another call.
        let is_whole = first.read_at(0, &mut record).is_ok() && Promises::decode(&record).is_some();
        first.sync()?;
        let mut second = disk.open(&second, true)?;
        if is_whole { second.write_at(LEN as u64, &record).and_then(|()| second.sync()) } else { Ok(()) }
    };
    let layout = Layout::new(cfg);
    match sync(paths(&layout)).and_then(|()| disk.open(&layout.in_snap_dir(LINEAGE), true)?.sync()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        synced => synced,
    }
}

/// The record of a store, and its first copy for the writes after each fsync.
pub(crate) struct PromiseWriter<D: Disk> {
    promises: Option<Promises>,
    /// With the identity of the file.
    first: Option<(D::File, i64)>,
}

impl<D: Disk> PromiseWriter<D> {
    pub(crate) const fn of(promises: Option<Promises>) -> Self {
        Self { promises, first: None }
    }

    /// `None` before a recovery, and with `forceSync=no`, which promises nothing.
    pub(crate) const fn promises(&self) -> Option<&Promises> {
        self.promises.as_ref()
    }

    pub(crate) fn epoch_ends(&self) -> &[Zxid] {
        self.promises.as_ref().map_or(&[], |promises| &promises.epoch_ends)
    }

    /// Changes the record in both files, durably.
    pub(crate) fn write(
        &mut self,
        disk: &D,
        layout: &Layout,
        change: impl FnOnce(&mut Promises),
    ) -> Result<(), StoreError> {
        let Some(mut next) = self.promises.clone() else { return Ok(()) };
        change(&mut next);
        next.generation = next.generation.saturating_add(1);
        next.boot = disk.boot().unwrap_or(0);
        let [first, second] = paths(layout);
        if read_copy(disk, &first).is_some() {
            // Only the first copy has the last zxid, so it must not be torn before the second has it too.
            Self::write_copy(disk, &second, &next, 2)?;
            self.first = Self::write_copy(disk, &first, &next, 1)?;
        } else {
            // A second copy of this boot without the first one would look like damage after a kill.
            self.first = Self::write_copy(disk, &first, &next, 1)?;
            Self::write_copy(disk, &second, &next, 2)?;
        }
        self.promises = Some(next);
        Ok(())
    }

    /// The log is durable up to `zxid`. Call this before the member acknowledges it.
    pub(crate) fn logged(&mut self, layout: &Layout, zxid: Zxid) -> Result<(), StoreError> {
        let Some(promises) = self.promises.as_mut().filter(|promises| promises.durable < zxid) else {
            return Ok(());
        };
        (promises.durable, promises.stage) = (zxid, Stage::Running);
        (promises.refilled, promises.cut) = (false, false);
        self.write_first_copy(layout)
    }

    /// Without an fsync.
    pub(super) fn write_first_copy(&mut self, layout: &Layout) -> Result<(), StoreError> {
        let Self { promises: Some(promises), first: Some((file, identity)) } = self else {
            return Ok(());
        };
        file.write_at(0, &promises.encode(*identity))
            .map_err(|error| StoreError::io(&layout.log_dir.join(PROMISES), "write")(error))
    }

    pub(crate) fn learn_committed(&mut self, zxid: Zxid) {
        if let Some(promises) = &mut self.promises {
            promises.committed = promises.committed.max(zxid);
        }
    }

    /// It goes to the disk with the next write.
    pub(crate) fn end_epoch(&mut self, end: Zxid) {
        self.promises.iter_mut().for_each(|promises| promises.add_epoch_end(end));
    }

    /// Returns `None` if the disk has no room for a copy that does not exist: a member must start on a full disk.
    /// The file has the record so many `times`.
    fn write_copy(
        disk: &D,
        path: &Path,
        promises: &Promises,
        times: usize,
    ) -> Result<Option<(D::File, i64)>, StoreError> {
        let write = |mut file: D::File| {
            let identity = disk.identity(path).unwrap_or(0);
            file.write_at(0, &promises.encode(identity).repeat(times))
                .map_err(StoreError::io(path, "write"))?;
            file.sync().map_err(StoreError::sync(path))?;
            Ok(Some((file, identity)))
        };
        let is_new = !files::exists(disk, path)?;
        let opened = if is_new { disk.create(path) } else { disk.open(path, true) };
        match opened.map_err(StoreError::io(path, "open")).and_then(write) {
            // A file that is cut off, or on a file system that copies on write, needs space too. An older record must not stay.
            Err(StoreError::NoSpace { .. }) => files::remove_durably(disk, path).map(|_| None),
            Ok(written) if is_new => files::sync_dir(disk, path.parent().unwrap_or(path)).map(|()| written),
            other => other,
        }
    }
}
