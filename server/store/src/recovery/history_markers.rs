//! Reads and renews three marker files that say where the history begins and ends. With `forceSync=no` there
//! is no hard state, and these are all that a start has. The same holds for a directory that was stored
//! before commit ad0239a. The store writes them with or without a hard state.
//!
//! - `clean` has the last zxid of an orderly stop. With `forceSync=no`, it also takes the zxid that a history must reach after
//!   `check_nothing_lost` has refused it. A start does not take a history that ends earlier for intact.
//! - `committed` has the last zxid that the member knew to be committed at that stop.
//! - `origin` has the first zxid of a history that began without a snapshot. A start accepts a log that begins with it, and asks
//!   for no snapshot.

use std::path::PathBuf;

use zk_jute::Zxid;

use super::judge::DataFault;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::{self, MarkerContent};
use crate::names::{self, CLEAN, COMMITTED};
use crate::repair::Repair;
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Refuses a history that ends before a transaction that this process has made durable. With it, the member could
    /// help to elect a leader that lacks acknowledged writes.
    pub(crate) fn check_nothing_lost(&mut self, last_logged: Zxid) -> Result<(), StoreError> {
        let durable = self.end.durable();
        if last_logged >= durable {
            return Ok(());
        }

        // The next process must refuse the history too, and the hard state on disk may lag, as after the loss of its first copy.
        // `clean` would not do beside a hard state: one that is ahead of it is a sign of a restore. If the write fails, this
        // process refuses anyway.
        let _ = if self.record.hard_state().is_some() {
            self.update_hard_state(|hard_state| hard_state.durable = hard_state.durable.max(durable))
        } else {
            self.write_reserved(&self.layout.in_snap_dir(CLEAN), &format!("{:x}", durable.0))
        };
        Err(StoreError::incomplete(&self.layout.log_dir, DataFault::Short(last_logged, durable).to_string()))
    }

    /// Returns the zxid in `clean`. A file that has none counts as absent, and is reported in `repairs`.
    pub(crate) fn read_clean_marker(
        &mut self,
        repairs: &mut Vec<Repair>,
    ) -> Result<Option<Zxid>, StoreError> {
        Ok(match self.history_markers.read_clean(&self.disk, &self.layout)? {
            MarkerContent::Absent => None,
            MarkerContent::At(zxid) => Some(zxid),
            MarkerContent::Unreadable { path, content } => {
                repairs.push(Repair::MarkerIgnored { file: path, content });
                None
            }
        })
    }

    /// Writes the marker files `committed` and `origin` again if they have changed or are gone. Returns those files. `clean` is
    /// not among them, because the store removes it as soon as the history goes on.
    ///
    /// # Errors
    /// As [`Store::write_accepted_epoch`].
    pub fn renew_damaged_markers(&mut self) -> Result<Vec<PathBuf>, StoreError> {
        // A store that has not loaded its files, or has failed a write since, changes nothing.
        if self.health.ready().is_err() {
            return Ok(Vec::new());
        }

        let mut renewed = Vec::new();
        for (name, text) in self.history_markers.expected() {
            let path = self.layout.in_snap_dir(name);
            if files::read_small(&self.disk, &path).ok().flatten().as_ref() != Some(&text) {
                self.write_marker(&path, &text)?;
                renewed.push(path);
            }
        }
        Ok(renewed)
    }

    /// Returns the last zxid that is known to be committed: the later of the hard state's and that in the marker file `committed`.
    pub(crate) fn read_committed(&self, last_logged: Zxid) -> Result<Zxid, StoreError> {
        let text = files::read_small(&self.disk, &self.layout.in_snap_dir(COMMITTED))?.unwrap_or_default();
        let text = text.trim();
        // The file has the zxid once, or twice so that damage shows. A zxid beyond the end of the log belongs to files that a
        // user has replaced.
        let (first, second) = text.split_once(' ').unwrap_or((text, text));
        let in_marker = names::parse_hex(first).filter(|zxid| first == second && *zxid <= last_logged);

        // The hard state too can be ahead of the log, if the files were restored. No zxid beyond the log counts as committed.
        let in_hard_state = self.record.hard_state().map(|hard_state| hard_state.committed.min(last_logged));
        Ok(in_marker.max(in_hard_state).unwrap_or_default())
    }
}
