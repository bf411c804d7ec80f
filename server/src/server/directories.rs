//! The data and log directories of a server: creates them, locks them against other servers, and detects whether both
//! are the same.

use std::fs::File;
use std::os::fd::IntoRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use rustix::fs::{Access, AtFlags, CWD, FlockOperation, accessat};
use rustix::io::Errno;
use tracing::warn;
use zk_core::config::OnUnusable;
use zk_store::FileDisk;
use zk_store::check::{MISPLACED, misplaced_copy};
use zk_store::permissions::{StillOpen, close_data};

use crate::config::{Config, StorageConfig};
use crate::disk::owner;
use crate::disk::store_config::store_config;
use crate::flock::flock_within;

/// How long the server waits for a lock: `drain` holds it for an instant, and a server that was killed may need a
/// moment to end.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// Creates the directories if the configuration allows it. Locks them for as long as the process lives, because two
/// servers on one directory would destroy its data. Blocks as long as the file systems do.
///
/// # Errors
/// A directory cannot be created or opened, or another server uses it.
pub(super) fn prepare(config: &mut StorageConfig) -> anyhow::Result<()> {
    let data = open(&config.data_dir, config.create_dirs)?;
    let log = open(&config.data_log_dir, config.create_dirs)?;
    if let Some(file) = misplaced_copy(&FileDisk, &store_config(config)) {
        warn!(?file, "{MISPLACED}");
    }
    let same = identity(&data, &config.data_dir)? == identity(&log, &config.data_log_dir)?;
    lock(data, &config.data_dir)?;
    if same {
        // The two paths may differ, for example by a symbolic link. Code that compares paths must see one path.
        config.data_log_dir.clone_from(&config.data_dir);
        return Ok(());
    }
    lock(log, &config.data_log_dir)
}

/// Carries out `data.restoreId`. Returns whether it has moved data. The directories must be locked.
///
/// # Errors
/// A file cannot be moved or written.
pub(super) fn make_room_for_restore(config: &StorageConfig, keeps_my_id: bool) -> anyhow::Result<bool> {
    let Some(id) = &config.restore_id else { return Ok(false) };
    let retained = zk_store::make_room_for_restore(&FileDisk, &store_config(config), id, keeps_my_id);
    let retained = retained.context("cannot make room for the restore of data.restoreId")?;
    if let Some(name) = &retained {
        warn!(name, "a restore replaces the data, which is retained until you discard it");
    }
    Ok(retained.is_some())
}

/// Takes the permissions of other users from the data that exists. A failure does not stop the start, because the files
/// may belong to another user or be on a read-only mount, and the member can serve them.
pub(super) fn close_to_others(config: &StorageConfig) {
    for StillOpen { path, error } in close_data(&store_config(config)) {
        warn!(?path, %error, remedy = "run `chmod o-rwx` on it as its owner", "other users of this host can read data");
    }
}

/// Checks that this process may write to the directories. A member that waits with unusable data reports a fault of
/// `version-2` on its admin port instead.
///
/// # Errors
/// The path, its owner and its mode.
pub(super) fn check_writable(config: &Config) -> anyhow::Result<()> {
    let StorageConfig { data_dir, data_log_dir, .. } = &config.storage;
    let inner = [data_dir, data_log_dir].map(|dir| dir.join("version-2"));
    if let Some(link) = inner.iter().find(|dir| dir.is_symlink() && !dir.exists()) {
        bail!("{} is a link to a directory that is absent: mount its volume", link.display());
    }

    for dir in
        [data_dir].into_iter().chain(inner.iter().filter(|_| config.peer.on_unusable != OnUnusable::Wait))
    {
        if accessat(CWD, dir, Access::WRITE_OK, AtFlags::EACCESS) == Err(Errno::ACCESS) {
            bail!("cannot write to {}{}: change its owner with chown -R", dir.display(), owner(dir));
        }
    }
    Ok(())
}

fn open(dir: &Path, create: bool) -> anyhow::Result<File> {
    if create {
        std::fs::create_dir_all(dir)
            .with_context(|| format!("cannot create {}{}", dir.display(), owner(dir)))?;
    }
    File::open(dir).with_context(|| format!("cannot open {}{}", dir.display(), owner(dir)))
}

/// Device and inode: equal for all paths of one directory.
fn identity(dir: &File, path: &Path) -> anyhow::Result<(u64, u64)> {
    let stat = dir.metadata().with_context(|| format!("cannot look at {}", path.display()))?;
    Ok((stat.dev(), stat.ino()))
}

fn lock(dir: File, path: &Path) -> anyhow::Result<()> {
    match flock_within(&dir, FlockOperation::NonBlockingLockExclusive, LOCK_TIMEOUT) {
        Ok(()) => {}
        Err(Errno::WOULDBLOCK) => bail!(
            "{} is used by another server, which locks it: stop that one first. A Kubernetes Deployment does so with `strategy: {{type: Recreate}}`",
            path.display()
        ),
        Err(error) => bail!("cannot lock {}: {error}: use a file system that supports flock", path.display()),
    }
    // Never closed: a free lock must mean that the process has ended with all its threads.
    let _ = dir.into_raw_fd();
    Ok(())
}
