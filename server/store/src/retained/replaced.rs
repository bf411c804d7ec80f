//! Empties a member for a restore in place. Its files move to `replaced-ID`, which only a person deletes.
//!
//! The member stays configured with the id of that restore, so the marker file `restore-id` records that it has made room. The
//! marker is written last, and each step before it can be repeated, so a crash only makes the next start go on.

use zk_jute::Epoch;

use super::list::{classify, list_retained};
use super::relocate;
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::{CURRENT_EPOCH, Layout, MY_ID, REPLACED, RESTORE_ID};
use crate::record::epoch_file::read_epoch;

/// Leaves the directories as those of a new member, once for each `id`. Returns the name of the retained data, if there was any.
/// With `keeps_my_id`, the file `myid` stays.
///
/// # Errors
/// A file cannot be moved or written. No file is lost.
pub fn make_room_for_restore<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    id: &str,
    keeps_my_id: bool,
) -> Result<Option<String>, StoreError> {
    let layout = Layout::new(cfg);
    let marker = layout.data_root.join(RESTORE_ID);
    if files::read_small(disk, &marker)?.is_some_and(|done| done.trim() == id) {
        return Ok(None);
    }

    let name = format!("{REPLACED}{id}");
    let retained = layout.in_quarantine(disk, &name);
    for (dir, target) in layout.data_dirs().iter().zip(&retained.data_dirs()) {
        relocate::move_out(disk, dir, target)?;
    }

    // The files beside `version-2` are about the old data too, such as its list of members, a fence or a resync.
    let had_data = files::exists(disk, &retained.snap_dir)?;
    if had_data {
        for file in relocate::files_in(disk, &layout.data_root)? {
            let stays = file == RESTORE_ID || file == MY_ID && keeps_my_id || classify(&file).is_some();
            if !stays {
                files::rename(disk, &layout.data_root.join(&file), &retained.snap_dir.join(&file))?;
            }
        }
        files::sync_dir(disk, &retained.snap_dir)?;
        files::sync_dir(disk, &layout.data_root)?;
    }

    files::write_small(disk, &marker, id)?;
    Ok(had_data.then_some(name))
}

/// The highest epoch of the retained data. Clients may have seen its zxids, and refuse a server that is behind them.
pub fn highest_retained_epoch<D: Disk>(disk: &D, cfg: &StoreConfig) -> Epoch {
    // Retained files may be damaged, and an empty member believes no leader with such an epoch.
    const IMPLAUSIBLE: Epoch = Epoch::new(1 << 24);

    let directories = list_retained(disk, cfg).unwrap_or_default().into_iter().flat_map(|data| data.paths);
    let epochs = directories.filter_map(|directory| read_epoch(disk, directory.join(CURRENT_EPOCH)).ok());
    epochs.map(|file| file.or_zero()).filter(|epoch| *epoch < IMPLAUSIBLE).max().unwrap_or_default()
}
