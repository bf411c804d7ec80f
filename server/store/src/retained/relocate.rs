//! Moves the files of a `version-2` into a [quarantine](super::quarantine), and back.
//!
//! As a rule, one rename of the directory does that. An *anchored* directory, which is a link or a mount point, must keep its name.
//! Its quarantine is inside it, and the files move one by one. Meanwhile the quarantine has the name `NAME.moving`. So in both
//! cases, a directory with the name of the quarantine has all the old files, and whatever else is in `version-2` is new.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::manifest;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::{MOVING, RESERVE, suffixed};

/// Moves the files of `dir` to `quarantine`, durably, unless an earlier attempt has done so.
pub(super) fn move_out<D: Disk>(disk: &D, dir: &Path, quarantine: &Path) -> Result<(), StoreError> {
    if !files::exists(disk, quarantine)? && files::exists(disk, dir)? {
        files::sync_dir(disk, dir)?;
        let whole = if is_inside(dir, quarantine) { gather(disk, dir, quarantine)? } else { dir.to_owned() };
        files::rename(disk, &whole, quarantine)?;
    }

    // Required also if another process renamed it, which may have ended at this very step.
    files::sync_dir(disk, quarantine.parent().unwrap_or(Path::new("")))?;
    // Best effort. The file only takes space that the new data may need.
    let _ = disk.remove(&quarantine.join(RESERVE));
    Ok(())
}

/// Moves the files of an anchored `dir` to where they wait for the name `quarantine`, and returns that directory.
fn gather<D: Disk>(disk: &D, dir: &Path, quarantine: &Path) -> Result<PathBuf, StoreError> {
    // On a full disk, the new directory needs the space of the reserve.
    files::remove_durably(disk, &dir.join(RESERVE))?;
    let moving = suffixed(quarantine, MOVING);
    disk.create_dir_all(&moving).map_err(StoreError::io(&moving, "create"))?;
    // An earlier process may have created or renamed it without an fsync.
    files::sync_dir(disk, dir)?;
    move_files(disk, dir, &moving)?;
    Ok(moving)
}

/// True if a move between `quarantine` and its `version-2` was interrupted, so that each has a part of the files.
pub(super) fn is_interrupted<D: Disk>(disk: &D, dir: &Path, quarantine: &Path) -> Result<bool, StoreError> {
    Ok(is_inside(dir, quarantine) && files::exists(disk, &suffixed(quarantine, MOVING))?)
}

/// The names that [`move_back`] would remove from `dir`.
pub(super) fn in_the_way<D: Disk>(
    disk: &D,
    dir: &Path,
    quarantine: &Path,
) -> Result<Vec<String>, StoreError> {
    if is_inside(dir, quarantine) { files_in(disk, dir) } else { files::list(disk, dir) }
}

/// Replaces the files of `dir` by those of `quarantine`, durably. After a crash, [`move_out`] undoes what has been done.
pub(super) fn move_back<D: Disk>(disk: &D, dir: &Path, quarantine: &Path) -> Result<(), StoreError> {
    if !is_inside(dir, quarantine) {
        // This removes the whole directory, not only a manifest.
        manifest::remove(disk, dir)?;
        files::sync_dir(disk, quarantine)?;
        files::rename(disk, quarantine, dir)?;
        return files::sync_dir(disk, dir.parent().unwrap_or(Path::new("")));
    }

    // The new files are gone before the quarantine loses its name. From then on, each file in `dir` counts as an old one.
    for name in files_in(disk, dir)? {
        files::remove(disk, &dir.join(name))?;
    }
    files::sync_dir(disk, dir)?;
    files::sync_dir(disk, quarantine)?;
    let moving = suffixed(quarantine, MOVING);
    files::rename(disk, quarantine, &moving)?;
    files::sync_dir(disk, dir)?;

    move_files(disk, &moving, dir)?;
    manifest::remove(disk, &moving)
}

fn is_inside(dir: &Path, quarantine: &Path) -> bool {
    quarantine.parent() == Some(dir)
}

fn move_files<D: Disk>(disk: &D, from: &Path, to: &Path) -> Result<(), StoreError> {
    for name in files_in(disk, from)? {
        files::rename(disk, &from.join(&name), &to.join(&name))?;
    }
    files::sync_dir(disk, to)?;
    files::sync_dir(disk, from)
}

/// The names in `dir` that are no directories. Directories stay where they are: they are retained data, or belong to the file
/// system, as `lost+found` does.
pub(super) fn files_in<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<String>, StoreError> {
    let mut found = Vec::new();
    for name in files::list(disk, dir)? {
        let path = dir.join(&name);
        let Err(error) = disk.list(&path) else { continue };
        match error.kind() {
            ErrorKind::NotADirectory | ErrorKind::NotFound => found.push(name),
            ErrorKind::PermissionDenied => {}
            _ => return Err(StoreError::io(&path, "list")(error)),
        }
    }
    Ok(found)
}
