//! Marker files that an operator sets on a member. They are beside `myid`, outside of the data, so they outlive it.

use std::path::{Path, PathBuf};

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::{FENCED, shortened};
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Fences the member durably: it takes part in nothing. An existing fence gets the new reason.
    ///
    /// # Errors
    /// As [`Store::write_accepted_epoch`].
    pub fn fence(&mut self, reason: &str) -> Result<(), StoreError> {
        self.health.ready_for_markers()?;
        let path = self.fence_path();
        self.write_marker(&path, shortened(reason))
    }

    /// Removes the fence durably, if there is one.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn unfence(&mut self) -> Result<(), StoreError> {
        self.health.ready_for_markers()?;
        let removed = files::remove_durably(&self.disk, &self.fence_path());
        self.fail_on_error(removed).map(drop)
    }

    /// Makes the next recovery accept an empty directory as an empty database (the file `initialize` of upstream).
    ///
    /// # Errors
    /// As [`Store::write_accepted_epoch`].
    pub fn initialize(&mut self) -> Result<(), StoreError> {
        self.health.ready()?;
        self.write_marker(&self.layout.initialize(), "")?;
        self.beginning.initialize_written();
        Ok(())
    }

    /// The reason of the fence, if there is one. An operator may also create the file by hand, without a reason.
    pub(crate) fn read_fence(&self) -> Result<Option<String>, StoreError> {
        let content = files::read_small(&self.disk, &self.fence_path())?;
        Ok(content.map(|reason| reason.trim().to_owned()))
    }

    fn fence_path(&self) -> PathBuf {
        self.layout.data_root.join(FENCED)
    }

    /// Removes these files beside the snapshots, durably.
    pub(crate) fn remove_markers(&self, names: &[&str]) -> Result<(), StoreError> {
        names
            .iter()
            .try_for_each(|name| files::remove_durably(&self.disk, &self.layout.in_snap_dir(name)).map(drop))
    }

    /// Replaces a file beside the snapshots with what `write` puts at the path that it gets. A member must go on when its disk is full,
    /// and must not keep an outdated file, so it removes the file then.
    pub(crate) fn replace_or_drop(
        &self,
        name: &str,
        write: impl FnOnce(&Path) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        match files::replace(&self.disk, &self.layout.in_snap_dir(name), write) {
            Err(StoreError::NoSpace { .. }) => self.remove_markers(&[name]),
            replaced => replaced,
        }
    }

    pub(crate) fn write_marker(&mut self, path: &Path, content: &str) -> Result<(), StoreError> {
        let written = self.write_reserved(path, content);
        self.fail_unless_full(written)
    }
}
