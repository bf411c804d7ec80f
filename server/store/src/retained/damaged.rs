//! Copies a damaged log to `damaged-ZXID` before the member cuts or replaces it. Another member may still need its intact
//! records, to repair its own log.

use std::path::{Path, PathBuf};

use zk_jute::Zxid;

use super::manifest::{self, RetainedManifest};
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::{Window, copy_file};
use crate::names::{DAMAGED, Layout};

/// Copies the damaged log that begins with `first`, in place of an earlier copy. `successor` is the file that will have the
/// log's name afterwards. The manifest of the copy records its identity, so that [`damaged_copy`] can recognize it.
pub(crate) fn keep_damaged<D: Disk>(
    disk: &D,
    layout: &Layout,
    first: Zxid,
    successor: &Path,
) -> Result<PathBuf, StoreError> {
    let name = format!("{DAMAGED}{:x}", first.0);
    let manifest =
        RetainedManifest::new(&name, "a corrupt log; the history has its transactions", Zxid::ZERO);
    manifest::remove(disk, &layout.log_root.join(&name))?;
    manifest::create(disk, &layout.log_root, &name, |dir| {
        copy_file(
            disk,
            Window::open_lenient(disk, &layout.log(first))?,
            &dir.join(format!("log.{:x}", first.0)),
        )?;
        RetainedManifest { only_copy: false, replaced_by: disk.identity(successor), ..manifest }
            .write(disk, dir)
    })
}

/// Returns the damaged log that the present one with this `first` zxid has replaced.
pub(crate) fn damaged_copy<D: Disk>(disk: &D, layout: &Layout, first: Zxid) -> Option<PathBuf> {
    let dir = layout.log_root.join(format!("{DAMAGED}{:x}", first.0));
    // After a restore, a log of that name can be of another history.
    let is_of_present_log = RetainedManifest::read(disk, &dir)
        .is_some_and(|manifest| manifest.replaced_by == disk.identity(&layout.log(first)));
    let copy = if is_of_present_log {
        dir.join(format!("log.{:x}", first.0))
    } else {
        // Stored data can have the copy beside the logs, as `damaged.ZXID`.
        layout.log_dir.join(format!("damaged.{:x}", first.0))
    };
    disk.exists(&copy).ok()?.then_some(copy)
}
