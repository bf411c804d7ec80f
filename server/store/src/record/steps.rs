//! The operations of the store that change its hard state.
//!
//! The hard state is in two files, or copies. Zxids, and the flags that a new zxid resets, go into the first
//! copy without an fsync. Other changes go into both, durably. A copy for which the disk has no space is left
//! out. `hard_state_files` has the order of the writes.

use zk_jute::Zxid;

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::COPIED;
use crate::record::hard_state::HardState;
use crate::record::hard_state_files::{HardStateWriter, paths, read_copy};
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Applies `change`, and writes both copies durably. An empty `change` writes what is in memory. Does nothing without a hard
    /// state, as with `forceSync=no`.
    pub(crate) fn update_hard_state(
        &mut self,
        change: impl FnOnce(&mut HardState),
    ) -> Result<(), StoreError> {
        self.record.write(&self.disk, &self.layout, change)
    }

    /// Writes the hard state again if a copy is damaged or missing. Returns true if that has repaired it.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn renew_damaged_hard_state(&mut self) -> Result<bool, StoreError> {
        // A store that has not loaded its files, or has failed a write since, changes nothing. `forceSync=no` has no hard state.
        if self.health.ready().is_err() || self.record.hard_state().is_none() || self.has_both_copies() {
            return Ok(false);
        }

        let written = self.update_hard_state(|_| {});
        // After a failed write, the store takes no further change until it has loaded its files again.
        self.fail_on_error(written)?;
        Ok(self.has_both_copies())
    }

    fn has_both_copies(&self) -> bool {
        paths(&self.layout).iter().all(|path| read_copy(&self.disk, path).is_some())
    }

    /// As [`Store::learn_committed`], for a time without appends: it writes the first copy itself, if `zxid` is newer than the
    /// one in memory.
    ///
    /// # Errors
    /// As [`Store::append`].
    pub fn record_committed(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        self.health.ready()?;
        if self.record.hard_state().is_none_or(|hard_state| hard_state.committed >= zxid) {
            return Ok(());
        }

        self.learn_committed(zxid);
        match self.record.write_first_copy(&self.layout) {
            // A file system that copies on write needs space for it. The earlier zxid is true too.
            Err(StoreError::NoSpace { .. }) => Ok(()),
            written => self.fail_on_error(written),
        }
    }

    /// Stores whether the tree came as a snapshot from a leader whose own tree was not confirmed yet. Such a tree would repeat an
    /// error of that leader, so it is no independent evidence when members compare their trees.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn record_copy(&mut self, is_copy: bool) -> Result<(), StoreError> {
        self.health.ready()?;
        let written = self.write_copy_flag(is_copy);
        self.fail_on_error(written)
    }

    fn write_copy_flag(&mut self, is_copy: bool) -> Result<(), StoreError> {
        self.update_hard_state(|hard_state| hard_state.copy = is_copy)?;
        if !is_copy {
            return self.remove_markers(&[COPIED]);
        }

        // With `forceSync=no` there is no hard state, so a marker file takes its place.
        if !self.cfg.force_sync {
            // On a full disk, `write_reserved` frees the space that the store has reserved for such files.
            self.write_reserved(&self.layout.in_snap_dir(COPIED), "")?;
        }
        Ok(())
    }

    /// All up to `zxid` is committed. The first copy gets that with the next `Store::sync` that has a new transaction. That write
    /// has no fsync, so the zxid survives a kill of the process, but perhaps no power cut. An earlier committed zxid is true too.
    pub fn learn_committed(&mut self, zxid: Zxid) {
        self.record.learn_committed(zxid);
    }

    /// Records that an epoch has ended at `end`, before the first transaction of the next one.
    ///
    /// Any transaction can precede the first of an epoch. If that one begins a new log, the old log could therefore lose its end
    /// without a trace, so the record is durable at once. Within one log such damage is visible anyway, so `end` goes to the
    /// disk with the next zxid.
    pub(crate) fn record_epoch_end(&mut self, end: Zxid) -> Result<(), StoreError> {
        self.record.end_epoch(end);
        // `is_closed`: no log is open, so the next transaction begins a new one.
        if self.log.is_closed() { self.update_hard_state(|_| {}) } else { Ok(()) }
    }

    /// Replaces the hard state, durably. With `forceSync=no` it removes the files, which would fall behind.
    pub(crate) fn begin_hard_state(&mut self, hard_state: HardState) -> Result<(), StoreError> {
        if self.cfg.force_sync {
            self.record = HardStateWriter::of(Some(hard_state));
            return self.update_hard_state(|_| {});
        }

        self.record = HardStateWriter::of(None);
        for path in paths(&self.layout) {
            files::remove_durably(&self.disk, &path)?;
        }
        Ok(())
    }
}
