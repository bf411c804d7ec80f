//! What the administrator, or an accident, does to the files of a stopped member.

use crate::disk::{LOG_DIR, SimDisk, Times};
use crate::prng::Prng;
use crate::storage::{INITIALIZE, store_config};
use crate::world::World;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Change {
    Nothing,
    /// Copies `version-2` to a new directory, file by file.
    Move,
    /// `rm -r version-2`, and `cp` of the whole backup.
    RestoreAll,
    /// `rm log.* snapshot.*`, and `cp` of those of the backup.
    RestoreHistory,
    /// The same with `mv`, which keeps old times.
    RestoreByMove,
    /// `cp` of the whole backup over the files.
    RestoreOver,
    /// `rm -r version-2`.
    Empty,
    /// `zkServer-initialize.sh --force`, which also leaves the file `initialize`.
    Initialize,
    /// `rm log.* snapshot.*`.
    RemoveHistory,
    RemoveLastLog,
    MoveWithoutLastLog,
    /// The newest log and both records lose their content.
    ZeroLogAndRecords,
    FlipBit,
    /// The volumes are restored from a volume snapshot.
    RollBack,
    /// The volume of the logs is not mounted. It returns later.
    Unmount,
}

#[derive(Default)]
pub(super) struct Backup(Vec<(String, Vec<u8>, Times)>);

impl Backup {
    /// All files of one moment.
    pub(super) fn of_volume(disk: &SimDisk) -> Self {
        let mut backup = Self::default();
        data_files(disk).iter().for_each(|path| _ = backup.add(disk, path));
        backup
    }

    /// What a download gives: the newest snapshot, and nothing else.
    pub(super) fn of_newest_snapshot(disk: &SimDisk) -> Self {
        let snapshots = data_files(disk).into_iter().filter(|path| path.contains("/snapshot."));
        let mut backup = Self::default();
        if let Some(newest) = snapshots.max_by_key(|path| (path.len(), path.clone())) {
            backup.add(disk, &newest);
        }
        backup
    }

    /// Mounts the volume of the logs that this backup has. That hides what the member has written there meanwhile.
    pub(super) fn mount_logs(&self, disk: &SimDisk) {
        Change::Unmount.apply(disk, self, &mut Prng::new(0, "mount"));
        for file in self.0.iter().filter(|(path, ..)| path.starts_with(LOG_DIR)) {
            Change::RollBack.put(disk, file);
        }
    }

    /// Returns false if the file is gone.
    pub(super) fn add(&mut self, disk: &SimDisk, path: &str) -> bool {
        disk.read(path)
            .zip(disk.times(path))
            .map(|(bytes, times)| self.0.push((path.to_owned(), bytes, times)))
            .is_some()
    }
}

fn data_files(disk: &SimDisk) -> Vec<String> {
    disk.paths().into_iter().filter(|path| path.contains("/version-2/") && !path.contains("/.")).collect()
}

fn is_history(path: &str) -> bool {
    path.contains("/log.") || path.contains("/snapshot.")
}

/// Half of the tools sort by name.
pub(super) fn in_any_order(disk: &SimDisk, prng: &mut Prng) -> Vec<String> {
    let mut paths = data_files(disk);
    if prng.chance(500) {
        paths.sort_by_cached_key(|_| prng.below(1_000));
    }
    paths
}

/// `rm zoo.cfg.dynamic.*`, after which the list in `zoo.cfg` counts.
pub(super) fn remove_stored_members(disk: &SimDisk) {
    disk.write_back();
    disk.paths().iter().filter(|path| path.contains("zoo.cfg")).for_each(|path| disk.delete(path));
}

/// What `zk-server check` prints as the last zxid.
pub(super) fn last_zxid(world: &World, id: i64) -> Option<i64> {
    let report = zk_store::check::check_dir(&world.node(id).disk, &store_config(&world.options)).ok()?;
    i64::from_str_radix(report.last_zxid?.trim_start_matches("0x"), 16).ok()
}

impl Change {
    /// The member still has all its files, though perhaps on a volume that is absent.
    pub(super) const fn loses_nothing(self) -> bool {
        matches!(self, Self::Nothing | Self::Move | Self::Unmount)
    }

    pub(super) fn apply(self, disk: &SimDisk, backup: &Backup, prng: &mut Prng) {
        disk.write_back();
        let paths = data_files(disk);
        let last_log =
            paths.iter().filter(|path| path.contains("/log.")).max_by_key(|path| (path.len(), *path));
        let is_last_log = |path: &str| last_log.is_some_and(|last| last == path);
        let remove = |is_wanted: &dyn Fn(&str) -> bool| {
            paths.iter().filter(|path| is_wanted(path)).for_each(|path| disk.delete(path))
        };
        match self {
            Self::Nothing => {}
            Self::Empty => remove(&|_| true),
            Self::Initialize => {
                remove(&|_| true);
                disk.place(INITIALIZE, b"");
            }
            Self::Unmount => remove(&|path| path.starts_with(LOG_DIR)),
            Self::RemoveHistory => remove(&is_history),
            Self::RemoveLastLog => remove(&is_last_log),
            Self::Move | Self::MoveWithoutLastLog => {
                for path in in_any_order(disk, prng) {
                    let bytes = disk.read(&path).filter(|_| self == Self::Move || !is_last_log(&path));
                    disk.delete(&path);
                    bytes.into_iter().for_each(|bytes| disk.place(&path, &bytes));
                }
            }
            Self::ZeroLogAndRecords => {
                paths
                    .iter()
                    .filter(|path| is_last_log(path) || path.contains("/promises"))
                    .for_each(|path| disk.overwrite(path, b""));
            }
            Self::FlipBit => {
                let Some(path) = last_log.filter(|_| prng.chance(500)).or_else(|| prng.pick(&paths)) else {
                    return;
                };
                let mut bytes = disk.read(path).unwrap_or_default();
                let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
                bytes
                    .iter_mut()
                    .skip(prng.below(used as u64 + 1) as usize)
                    .take(1)
                    .for_each(|byte| *byte ^= 1);
                disk.overwrite(path, &bytes);
            }
            Self::RestoreAll
            | Self::RestoreHistory
            | Self::RestoreByMove
            | Self::RestoreOver
            | Self::RollBack => {
                let is_wanted = |path: &str| {
                    is_history(path) || !matches!(self, Self::RestoreHistory | Self::RestoreByMove)
                };
                remove(&|path| is_wanted(path) && self != Self::RestoreOver);
                backup.0.iter().filter(|(path, ..)| is_wanted(path)).for_each(|file| self.put(disk, file));
            }
        }
    }

    fn put(self, disk: &SimDisk, (path, bytes, saved): &(String, Vec<u8>, Times)) {
        let overwritten = disk.times(path);
        disk.delete(path);
        disk.place(path, bytes);
        let new = disk.times(path).unwrap_or_default();
        let times = match self {
            Self::RollBack => *saved,
            Self::RestoreByMove => Times::default(),
            _ => overwritten.unwrap_or(new),
        };
        disk.set_times(path, times);
    }
}
