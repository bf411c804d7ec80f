//! The two files with the [`HardState`] of a member. A start compares its last logged zxid
//! with the logs, to notice a loss.
//!
//! | copy   | file            | beside        | gets each zxid                                            |
//! |--------|-----------------|---------------|-----------------------------------------------------------|
//! | first  | `promises`      | the logs      | after each fsync of the log, without an fsync of its own  |
//! | second | `promises-copy` | the snapshots | about once a second, in a *mirror* behind its own content |
//!
//! The committed zxid and the ends of epochs travel the same way, and so do three fields that a new zxid resets (see
//! [`HardStateWriter::logged`]). Any other change begins a new generation. It overwrites both files in place,
//! one after the other and each with an fsync, so a kill leaves at least one intact. There are two weaker
//! cases. A power cut can tear the unsynced first copy together with the head of the second, and only the
//! mirror is left. And a copy for which the disk has no space is removed, so a full disk can leave none.
//!
//! A zxid gets no fsync of its own because that would double the latency of each write. The first copy is beside the logs, so that
//! a snapshot of their volume never has it ahead of them. [`sync_hard_state`] renews the mirror, which counts only if the first
//! copy is lost or older than the second file.
//!
//! Each copy has the identity of the file to which it was written ([`Disk::identity`]): the file's time of
//! creation, or else its inode. A file that a tool has copied has another one, so a start notices that the
//! hard state may be from another moment than the logs. Each copy also has the boot of the machine
//! ([`Disk::boot`]). If a start finds the same boot, there was no power cut.

use std::io;
use std::path::{Path, PathBuf};

use zk_jute::Zxid;
use zk_mutants::mutate;

use crate::config::StoreConfig;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::names::{HARD_STATE, HARD_STATE_COPY, LINEAGE, Layout};
use crate::record::hard_state::{HardState, HardStateStage, LEN};
use crate::{files, mutants};

/// The first and the second copy.
pub(crate) fn paths(layout: &Layout) -> [PathBuf; 2] {
    [layout.log_dir.join(HARD_STATE), layout.snap_dir.join(HARD_STATE_COPY)]
}

/// The later of the two copies.
#[derive(Clone, Debug)]
pub(crate) struct LatestHardState {
    pub(crate) hard_state: HardState,
    /// It is the first copy, which follows each fsync of the log.
    pub(crate) is_first: bool,
    /// Its file has another identity than the recorded one, so a tool has copied it here. Also set if the first copy is behind the
    /// second in a way that only a restore of the logs' volume explains. For a member that was running, a start then does not take
    /// the zxid as exact, and takes logs that end before it for restored, not for damaged.
    pub(crate) is_copied: bool,
    /// The other copy, if it is damaged or missing.
    pub(crate) lost: Option<PathBuf>,
}

/// Returns the hard state in the file `path`, and the identity of the file that it was written to.
pub(super) fn read_copy<D: Disk>(disk: &D, path: &Path) -> Option<(HardState, i64)> {
    HardState::decode(&files::read_small_bytes(disk, path).ok()??)
}

fn read_mirror<D: Disk>(disk: &D, second: &Path) -> Option<HardState> {
    let bytes = files::read_small_bytes(disk, second).ok()??;
    let (mirror, _) = HardState::decode(bytes.get(LEN..)?)?;
    Some(mirror)
}

/// Generations begin again on an emptied disk, so a first copy from before that can have a higher one than the second. Its lower
/// epoch or zxid gives it away.
///
/// The simulator's scenario `logs_are_restored_to_before_a_wipe` shows such a copy.
fn is_from_before_a_wipe(first: &HardState, second: &HardState) -> bool {
    if first.accepted != second.accepted {
        return first.accepted < second.accepted;
    }

    let has_logged_less = first.current == second.current && !first.cut && first.durable < second.durable;
    first.generation > second.generation && has_logged_less
}

fn find_copy<D: Disk>(disk: &D, path: &Path, is_first: bool) -> Option<LatestHardState> {
    let (hard_state, written_to) = read_copy(disk, path)?;
    let is_copied = disk.identity(path).is_some_and(|identity| identity != written_to);
    Some(LatestHardState { hard_state, is_first, is_copied, lost: None })
}

/// The first copy from before `dataLogDir` was set. Users move only the `log.*` files, as they do for a Java server.
///
/// Each start begins a new generation. So this copy has the generation of the `second` only until the first start with the
/// new directory, and has the last logged zxid until then.
fn find_left_behind<D: Disk>(disk: &D, layout: &Layout, second: &LatestHardState) -> Option<LatestHardState> {
    let is_first = true;
    let left_behind = find_copy(disk, &layout.in_snap_dir(HARD_STATE), is_first)?;
    (left_behind.hard_state.generation == second.hard_state.generation).then_some(left_behind)
}

/// Reads both copies, and returns the one that counts. A copy that cannot be read counts as absent.
pub(crate) fn read<D: Disk>(disk: &D, layout: &Layout) -> Option<LatestHardState> {
    let [first_path, second_path] = paths(layout);
    // The last argument says whether the file is the first copy.
    let first = find_copy(disk, &first_path, true);
    let second = find_copy(disk, &second_path, false);

    let Some(mut second) = second else {
        if let Some(first) = first {
            return Some(LatestHardState { lost: Some(second_path), ..first });
        }
        // A power cut can tear the first copy and the head of the second together.
        return Some(LatestHardState {
            hard_state: read_mirror(disk, &second_path)?,
            is_first: false,
            is_copied: false,
            lost: Some(first_path),
        });
    };
    let first = first.or_else(|| find_left_behind(disk, layout, &second));

    // A mirror of an earlier generation may have a zxid that the member has truncated since.
    let mirror =
        read_mirror(disk, &second_path).filter(|mirror| mirror.generation == second.hard_state.generation);
    mutate!(first.is_some() && mutants::is_active("first_record_goes_back") => mirror = None);
    if let Some(mirror) = mirror {
        second.hard_state = mirror;
    }

    match first {
        Some(first) => Some(later_copy(first, second)),
        None => Some(LatestHardState { lost: Some(first_path), ..second }),
    }
}

/// Chooses between two intact copies.
fn later_copy(first: LatestHardState, second: LatestHardState) -> LatestHardState {
    // A crash between the two writes of a generation leaves the first copy behind.
    if first.hard_state.generation < second.hard_state.generation {
        return second;
    }
    if is_from_before_a_wipe(&first.hard_state, &second.hard_state) {
        return LatestHardState { is_copied: true, ..second };
    }

    // The mirror says 1/3, and the first copy 1/2: the volume of the logs was restored to an older state. Snapshots of two volumes
    // look like that too, if they are from different moments.
    let is_behind_mirror = first.hard_state.generation == second.hard_state.generation
        && first.hard_state.durable < second.hard_state.durable;
    if is_behind_mirror {
        return LatestHardState { hard_state: second.hard_state, is_copied: true, ..first };
    }
    first
}

/// Makes the zxid in the hard state durable. Call it about once a second while the log grows, from any thread: a power cut takes
/// the zxids since the last call, and damage to those transactions then looks like a torn write.
///
/// It also syncs the file `lineage`, which is written without an fsync too. That file has the tables with which a member
/// recognizes its history, such as the last zxid of each epoch.
///
/// # Errors
/// The file cannot be opened or synced. A power cut may then leave an older hard state, which notices less damage.
pub fn sync_hard_state<D: Disk>(disk: &D, cfg: &StoreConfig) -> io::Result<()> {
    let layout = Layout::new(cfg);
    let synced = sync_and_mirror(disk, &layout)
        .and_then(|()| files::open_to_sync(disk, &layout.in_snap_dir(LINEAGE))?.sync());
    match synced {
        // A member may lack these files, as with `forceSync=no` or on a full disk. The steps after the missing file are skipped.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        synced => synced,
    }
}

/// Syncs the first copy, and repeats it behind the second.
fn sync_and_mirror<D: Disk>(disk: &D, layout: &Layout) -> io::Result<()> {
    let [first_path, second_path] = paths(layout);
    // `true` opens a file for writing.
    let mut first = disk.open(&first_path, true)?;
    let mut bytes = [0; LEN];
    // The storage thread may write during this read, and tear what it returns. Such a write leads to another call of this
    // function, so the mirror can wait.
    let is_intact = first.read_at(0, &mut bytes).is_ok() && HardState::decode(&bytes).is_some();
    first.sync()?;

    let mut second = disk.open(&second_path, true)?;
    if is_intact {
        second.write_at(LEN as u64, &bytes)?;
        second.sync()?;
    }
    Ok(())
}

/// The hard state of a store, and its open first copy for the writes after each fsync.
pub(crate) struct HardStateWriter<D: Disk> {
    hard_state: Option<HardState>,
    /// The open file and its identity. `None` before the first generation of this start, or if the disk had no space for it.
    first: Option<(D::File, i64)>,
}

impl<D: Disk> HardStateWriter<D> {
    pub(crate) const fn of(hard_state: Option<HardState>) -> Self {
        Self { hard_state, first: None }
    }

    /// `None` before a recovery, and with `forceSync=no`, where a power cut may take any acknowledged write.
    pub(crate) const fn hard_state(&self) -> Option<&HardState> {
        self.hard_state.as_ref()
    }

    pub(crate) fn epoch_ends(&self) -> &[Zxid] {
        self.hard_state.as_ref().map_or(&[], |hard_state| &hard_state.epoch_ends)
    }

    /// Changes the hard state in both files, durably, as a new generation. Does nothing if there is no hard state.
    pub(crate) fn write(
        &mut self,
        disk: &D,
        layout: &Layout,
        change: impl FnOnce(&mut HardState),
    ) -> Result<(), StoreError> {
        let Some(mut next) = self.hard_state.clone() else { return Ok(()) };
        change(&mut next);
        next.generation = next.generation.saturating_add(1);
        next.boot = disk.boot().unwrap_or(0);

        // The second file gets the hard state twice: as its own content, and as the mirror.
        let [first, second] = paths(layout);
        if read_copy(disk, &first).is_some() {
            // Only the first copy has the last zxid, so it must not be torn before the second has it too.
            Self::write_copy(disk, &second, &next, 2)?;
            self.first = Self::write_copy(disk, &first, &next, 1)?;
        } else {
            // The first copy is lost, so it comes first. A start accepts that loss after a reboot, because a power cut can cause it.
            // Within one boot it takes it for damage (case 8 in `recovery/judge`). A kill after a write of only the second copy,
            // with the present boot, would look like that.
            self.first = Self::write_copy(disk, &first, &next, 1)?;
            Self::write_copy(disk, &second, &next, 2)?;
        }
        self.hard_state = Some(next);
        Ok(())
    }

    /// Records that the log is durable up to `zxid`. Call this before the member acknowledges it.
    pub(crate) fn logged(&mut self, layout: &Layout, zxid: Zxid) -> Result<(), StoreError> {
        let Some(hard_state) = &mut self.hard_state else { return Ok(()) };
        if zxid <= hard_state.durable {
            return Ok(());
        }

        hard_state.durable = zxid;
        // A member that logs is running, and its log no longer ends where a log repair (`repaired`) or a TRUNC (`cut`) left it.
        // These fields need no new generation: they are in one record with the zxid, so a power cut takes all or none.
        hard_state.stage = HardStateStage::Running;
        hard_state.repaired = false;
        hard_state.cut = false;
        self.write_first_copy(layout)
    }

    /// Overwrites the first copy, without an fsync. Does nothing while `first` is `None`, so no zxid reaches the disk then.
    pub(super) fn write_first_copy(&mut self, layout: &Layout) -> Result<(), StoreError> {
        let Self { hard_state: Some(hard_state), first: Some((file, identity)) } = self else {
            return Ok(());
        };
        file.write_at(0, &hard_state.encode(*identity))
            .map_err(|error| StoreError::io(&layout.log_dir.join(HARD_STATE), "write")(error))
    }

    pub(crate) fn learn_committed(&mut self, zxid: Zxid) {
        if let Some(hard_state) = &mut self.hard_state {
            hard_state.committed = hard_state.committed.max(zxid);
        }
    }

    /// Records the last transaction of an epoch. It goes to the disk with the next write.
    pub(crate) fn end_epoch(&mut self, end: Zxid) {
        if let Some(hard_state) = &mut self.hard_state {
            hard_state.add_epoch_end(end);
        }
    }

    /// Writes `hard_state` so many `times` into the file `path`, durably, and returns the open file with its identity. Returns
    /// `None` if the disk has no space for it: a member must start on a full disk.
    fn write_copy(
        disk: &D,
        path: &Path,
        hard_state: &HardState,
        times: usize,
    ) -> Result<Option<(D::File, i64)>, StoreError> {
        let fill = |opened: io::Result<D::File>, path: &Path| {
            let mut file = opened.map_err(StoreError::io(path, "open"))?;
            let identity = disk.identity(path).unwrap_or(0);
            file.write_at(0, &hard_state.encode(identity).repeat(times))
                .map_err(StoreError::io(path, "write"))?;
            file.sync().map_err(StoreError::sync(path))?;
            Ok((file, identity))
        };

        let is_new = !files::exists(disk, path)?;
        let opened = if is_new { disk.create(path) } else { disk.open(path, true) };
        let written = if !is_new && files::is_denied(&opened) {
            // The new file records its own identity before it gets the name, and keeps that identity. So no crash leaves a hard
            // state that looks copied or lost.
            files::replace(disk, path, |new| fill(disk.create(new), new))
        } else {
            fill(opened, path)
        };

        match written {
            Ok(written) => {
                if is_new {
                    files::sync_dir(disk, path.parent().unwrap_or(path))?;
                }
                Ok(Some(written))
            }
            // Even an existing file needs space if it was truncated, or if the file system copies on write. It must not stay with
            // an older hard state.
            Err(StoreError::NoSpace { .. }) => {
                files::remove_durably(disk, path)?;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
