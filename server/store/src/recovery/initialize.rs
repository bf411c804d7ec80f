//! The file `initialize`, which lets a member without data vote as a new one, with an empty history. It works until the member
//! has a history. An empty `snapshot.0` is one already, so a start turns the file into a [consent](super::consent).
//!
//! The Java server reads it in `dataLogDir`, and `zkServer-initialize.sh` writes it into `dataDir`. If these differ, a start
//! moves the file to `dataLogDir`, unless it is stale. The file must not outlive the first history: a member that loses its data
//! later would vote as a new one.

use std::path::PathBuf;

use zk_jute::damage::Consent;
use zk_jute::{Epoch, Zxid};

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::{ACCEPTED_EPOCH, INITIALIZE};
use crate::record::epoch_file::{EpochFile, read_epoch};
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Removes the file from the `dataDir` of a member that may have been in use, if the logs have their own directory.
    ///
    /// The Java server then leaves the file there for good. This step comes before a recovery can refuse the
    /// data, because a user may answer the refusal by deleting the data. The file would then let the
    /// member vote as a new one.
    pub(crate) fn drop_stale_initialize(&self) -> Result<(), StoreError> {
        let Some(path) = self.initialize_in_data_dir()? else { return Ok(()) };

        // The script creates both `version-2` directories with the file. If one has changed much later, or is missing by now, a
        // user may have emptied it. `was_used` would then find no trace of the lost history.
        let has_changed = self.disk.changed_since(&path, &self.layout.snap_dir)
            || self.disk.changed_since(&path, &self.layout.log_dir);
        if has_changed || self.was_used()? {
            files::remove_durably(&self.disk, &path)?;
        }
        Ok(())
    }

    /// Returns the file in `dataDir`, if it exists and belongs into another directory.
    fn initialize_in_data_dir(&self) -> Result<Option<PathBuf>, StoreError> {
        let path = self.layout.data_root.join(INITIALIZE);
        // `split`: the logs have a directory of their own.
        Ok((self.layout.split() && files::exists(&self.disk, &path)?).then_some(path))
    }

    /// True if a snapshot, a log or an accepted epoch exists, readable or not. The epoch 0 does not count: no leader has it.
    fn was_used(&self) -> Result<bool, StoreError> {
        let (disk, layout) = (&self.disk, &self.layout);
        if files::exists(disk, &layout.log_dir)? && !files::list_logs(disk, layout)?.is_empty() {
            return Ok(true);
        }
        if !files::exists(disk, &layout.snap_dir)? {
            return Ok(false);
        }
        let accepted = read_epoch(disk, layout.in_snap_dir(ACCEPTED_EPOCH))?;
        let has_accepted = !matches!(accepted, EpochFile::Missing | EpochFile::Holds(Epoch::ZERO));
        Ok(has_accepted || !files::list_snapshots(disk, layout)?.is_empty())
    }

    /// Moves the file to `dataLogDir`, and removes it if a history exists. `last` is where that history ends. Returns true if the directory is empty and the member
    /// may not vote with an empty history. The file or `db.autocreate` allows such a vote, except during a
    /// resync: the member has then moved its data away to get a leader's snapshot, so only a leader's history
    /// counts.
    pub(crate) fn check_initialize(&mut self, has_resync: bool, last: Zxid) -> Result<bool, StoreError> {
        if let Some(path) = self.initialize_in_data_dir()? {
            // The new file comes first, so that a crash in between does not lose the permission.
            self.write_marker(&self.layout.initialize(), "")?;
            files::remove_durably(&self.disk, &path)?;
        }

        let has_initialize = self.beginning.find_initialize(&self.disk, &self.layout)?;
        let may_begin_empty = (has_initialize || self.cfg.autocreate) && !has_resync;

        // `zk-server trust` leaves the file too, and allows more.
        let position = (self.epochs.current(), last);
        let is_new = has_initialize && !has_resync && position == (Epoch::ZERO, Zxid::ZERO);
        if is_new && self.cfg.asks_voters && self.read_consent(position)?.is_none() {
            self.write_consent(Consent::Initialize, position)?;
        }

        // This removes the file only if a snapshot or a log exists, which is what `has_history` means.
        self.beginning.drop_initialize(&self.disk, &self.layout)?;
        Ok(!self.beginning.has_history() && !may_begin_empty)
    }
}
