//! Keeps data from the other users of a host, because logs and snapshots have all znodes, whatever their ACLs say.
//!
//! *Others* are the users who neither own a file nor are in its group. They get no permission. The umask still decides what
//! the group may do, and no permission of the group is ever removed: `fsGroup` of Kubernetes and backup jobs rely on those.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use crate::config::StoreConfig;
use crate::names::{KEEPING, Layout};
use crate::retained::list::is_retained;

/// The bits of a mode that are for others.
const OTHERS: u32 = 0o007;
const READ_BY_OTHERS: u32 = 0o004;
const NEW_FILE: u32 = 0o660;
const NEW_DIRECTORY: u32 = 0o770;
/// A mode without the type of its file.
const PERMISSIONS: u32 = 0o7777;

/// Creates a file that is closed to others, or empties the one that exists.
pub(crate) fn create_file(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(NEW_FILE);

    // Only a file that is certainly new changes its owner. An existing name may be a link to any file of the host.
    match options.clone().create_new(true).open(path) {
        Ok(file) => {
            inherit_owner(&file, path);
            Ok(file)
        }
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            options.create(true).truncate(true).open(path)
        }
        Err(error) => Err(error),
    }
}

/// Creates a directory that is closed to others.
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(NEW_DIRECTORY).create(path)?;

    let no_link = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    if let Ok(directory) = rustix::fs::open(path, no_link, Mode::empty()) {
        inherit_owner(&directory.into(), path);
    }
    Ok(())
}

/// Gives what was just created the owner and the group of its directory, as far as this process may. Otherwise the server
/// could not read what a start as root, or a repair by a user of its group, has left.
fn inherit_owner(created: &File, path: &Path) {
    let (Ok(own), Ok(directory)) = (created.metadata(), fs::metadata(parent_of(path))) else { return };

    // Only root may give a file away, and some file systems have no owners. The file serves this process either way.
    if own.gid() != directory.gid() {
        let _ = fchown(created, None, Some(directory.gid()));
    }
    if own.uid() != directory.uid() {
        let _ = fchown(created, Some(directory.uid()), None);
    }
}

fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Gives `path` the permissions that the group and others have on `model`.
pub(crate) fn share_like(path: &Path, model: &Path) -> io::Result<()> {
    const FOR_OWNER: u32 = 0o600;
    const READ_AND_WRITE: u32 = 0o666;

    let shared = fs::metadata(model)?.mode() & READ_AND_WRITE;
    fs::set_permissions(path, Permissions::from_mode(FOR_OWNER | shared))
}

/// Takes all permissions on a file or a directory from others. It follows a link.
///
/// # Errors
/// `path` is absent, or it is open and belongs to another user or is on a read-only mount.
pub fn close_to_others(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.mode();
    if mode & OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & PERMISSIONS & !OTHERS))
}

/// Data that others can still read.
#[derive(Debug)]
pub struct StillOpen {
    pub path: PathBuf,
    /// Why its mode could not be changed.
    pub error: io::Error,
}

/// Closes the data that a member already has: each `version-2`, and its retained data. A Java server or a restore leaves
/// those open. `dataDir` itself keeps its mode, because other programs may have files there.
///
/// What cannot be read is skipped. The recovery reports that, with the remedy.
#[must_use]
pub fn close_data(cfg: &StoreConfig) -> Vec<StillOpen> {
    let layout = Layout::new(cfg);
    let mut places = layout.data_dirs();

    for root in [&layout.data_root, &layout.log_root] {
        for (path, _) in entries_without_links(root) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let has_data = is_retained(&name) || name == KEEPING;
            if has_data && !places.contains(&path) {
                places.push(path);
            }
        }
    }
    places.into_iter().filter_map(close_with_entries).collect()
}

/// Either a closed directory or closed entries keep others out. This closes both, because files get moved and copied with
/// their modes.
fn close_with_entries(path: PathBuf) -> Option<StillOpen> {
    let place = fs::metadata(&path).ok()?;
    let closed = close_to_others(&path);

    let mut has_readable_data = place.is_file() && place.mode() & READ_BY_OTHERS != 0;
    for (entry, found) in entries_without_links(&path) {
        // The owner of the directory reads such a file only as one of the others, and would be locked out of its own data.
        let is_left_by_root = found.uid() == 0 && place.uid() != 0;
        let stays_open = is_left_by_root || close_to_others(&entry).is_err();
        has_readable_data |= stays_open && found.mode() & READ_BY_OTHERS != 0;
    }

    let error = closed.err()?;
    has_readable_data.then_some(StillOpen { path, error })
}

/// The entries of a directory. A link may lead to something that is not the member's.
fn entries_without_links(directory: &Path) -> Vec<(PathBuf, Metadata)> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if let Ok(found) = entry.metadata()
            && !found.is_symlink()
        {
            entries.push((entry.path(), found));
        }
    }
    entries
}
