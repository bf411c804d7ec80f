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
use crate::names::{COPIED, LINEAGE, Layout, PROMISES, PROMISES_COPY};
use crate::record::promises::{LEN, PromiseWriter, Promises, Stage};
use crate::store::Store;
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

fn read_copy<D: Disk>(disk: &D, path: &Path) -> Option<(Promises, i64)> {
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

/// A copy that cannot be read counts as absent.
pub(crate) fn read<D: Disk>(disk: &D, layout: &Layout) -> Option<Found> {
    let [first_path, second_path] = paths(layout);
    let [first, second] = [(&first_path, true), (&second_path, false)].map(|(path, is_first)| {
        let (promises, file) = read_copy(disk, path)?;
        let is_copied = disk.identity(path).is_some_and(|identity| identity != file);
        Some(Found { promises, path: path.clone(), is_first, is_copied, lost: None })
    });
    let Some(second) = second else {
        // A power cut can tear the first copy and the head of the second together.
        let echo = || {
            let (promises, path) = (read_echo(disk, &second_path)?, second_path.clone());
            Some(Found { promises, path, is_first: false, is_copied: false, lost: Some(first_path) })
        };
        return first.map(|first| Found { lost: Some(second_path.clone()), ..first }).or_else(echo);
    };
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

impl<D: Disk> Store<D> {
    /// Changes the record in both files, durably.
    pub(crate) fn promise(&mut self, change: impl FnOnce(&mut Promises)) -> Result<(), StoreError> {
        let Some(mut next) = self.record.promises.clone() else { return Ok(()) };
        change(&mut next);
        next.generation = next.generation.saturating_add(1);
        next.boot = self.disk.boot().unwrap_or(0);
        let [first, second] = paths(&self.layout);
        if read_copy(&self.disk, &first).is_some() {
            // Only the first copy has the last zxid, so it must not be torn before the second has it too.
            self.write_copy(&second, &next, 2)?;
            self.record.first = self.write_copy(&first, &next, 1)?;
        } else {
            // A second copy of this boot without the first one would look like damage after a kill.
            self.record.first = self.write_copy(&first, &next, 1)?;
            self.write_copy(&second, &next, 2)?;
        }
        self.record.promises = Some(next);
        Ok(())
    }

    /// Writes the record again if a copy is damaged or missing. Returns true if that has repaired it.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn renew_damaged_record(&mut self) -> Result<bool, StoreError> {
        let is_whole =
            |store: &Self| paths(&store.layout).iter().all(|path| read_copy(&store.disk, path).is_some());
        if self.ready().is_err() || self.record.promises.is_none() || is_whole(self) {
            return Ok(false);
        }
        let written = self.promise(|_| {});
        self.fail_on_error(written).map(|()| is_whole(self))
    }

    /// The log is durable up to `zxid`. Call this before the member acknowledges it.
    pub(crate) fn promise_logged(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        let Some(promises) = self.record.promises.as_mut().filter(|promises| promises.durable < zxid) else {
            return Ok(());
        };
        (promises.durable, promises.stage) = (zxid, Stage::Running);
        (promises.refilled, promises.cut) = (false, false);
        self.write_first_copy()
    }

    /// Without an fsync.
    fn write_first_copy(&mut self) -> Result<(), StoreError> {
        let PromiseWriter { promises: Some(promises), first: Some((file, identity)) } = &mut self.record
        else {
            return Ok(());
        };
        file.write_at(0, &promises.encode(*identity))
            .map_err(|error| StoreError::io(&self.layout.log_dir.join(PROMISES), "write")(error))
    }

    /// [`Store::learn_committed`] while no append is under way.
    ///
    /// # Errors
    /// As [`Store::append`].
    pub fn record_committed(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        self.ready()?;
        if self.record.promises.as_ref().is_none_or(|promises| promises.committed >= zxid) {
            return Ok(());
        }
        self.learn_committed(zxid);
        match self.write_first_copy() {
            // A file system that copies on write needs space for it. The earlier zxid is true too.
            Err(StoreError::NoSpace { .. }) => Ok(()),
            written => self.fail_on_error(written),
        }
    }

    /// Stores whether the tree is a copy of one that no quorum of witnesses had confirmed.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn mark_copy(&mut self, is_copy: bool) -> Result<(), StoreError> {
        self.ready()?;
        let written = self.promise(|promises| promises.copy = is_copy).and_then(|()| match is_copy {
            true if self.cfg.force_sync => Ok(()),
            true => self.write_reserved(&self.layout.in_snap_dir(COPIED), ""),
            false => self.remove_marks(&[COPIED]),
        });
        self.fail_on_error(written)
    }

    /// All up to `zxid` is committed. The record gets that with the next [`Store::sync`], so a kill does not take it.
    pub fn learn_committed(&mut self, zxid: Zxid) {
        if let Some(promises) = &mut self.record.promises {
            promises.committed = promises.committed.max(zxid);
        }
    }

    /// The next transaction begins a new epoch. Within a log, damage there is visible anyway, so the end costs no fsync of its
    /// own: it goes to the disk with the next zxid.
    pub(crate) fn promise_epoch_end(&mut self, end: Zxid) -> Result<(), StoreError> {
        self.record.promises.iter_mut().for_each(|promises| promises.add_epoch_end(end));
        if self.log.is_closed() { self.promise(|_| {}) } else { Ok(()) }
    }

    /// Starts a record, or goes on with one. With `forceSync=no` it removes the files, which would fall behind.
    pub(crate) fn begin_promises(&mut self, promises: Promises) -> Result<(), StoreError> {
        if self.cfg.force_sync {
            self.record = PromiseWriter::of(Some(promises));
            return self.promise(|_| {});
        }
        self.record = PromiseWriter::of(None);
        paths(&self.layout).iter().try_for_each(|path| files::remove_durably(&self.disk, path).map(drop))
    }

    /// Returns `None` if the disk has no room for a copy that does not exist: a member must start on a full disk.
    /// The file has the record so many `times`.
    fn write_copy(
        &self,
        path: &Path,
        promises: &Promises,
        times: usize,
    ) -> Result<Option<(D::File, i64)>, StoreError> {
        let write = |mut file: D::File| {
            let identity = self.disk.identity(path).unwrap_or(0);
            file.write_at(0, &promises.encode(identity).repeat(times))
                .map_err(StoreError::io(path, "write"))?;
            file.sync().map_err(StoreError::sync(path))?;
            Ok(Some((file, identity)))
        };
        let is_new = !files::exists(&self.disk, path)?;
        let opened = if is_new { self.disk.create(path) } else { self.disk.open(path, true) };
        match opened.map_err(StoreError::io(path, "open")).and_then(write) {
            // A file that is cut off, or on a file system that copies on write, needs space too. An older record must not stay.
            Err(StoreError::NoSpace { .. }) => files::remove_durably(&self.disk, path).map(|_| None),
            Ok(written) if is_new => {
                files::sync_dir(&self.disk, path.parent().unwrap_or(path)).map(|()| written)
            }
            other => other,
        }
    }
}
