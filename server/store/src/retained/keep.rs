//! Copies a history, or the end of a log, that a leader lacks.
//! The original does not change before the copy is complete and durable.
//!
//! Each copy is a directory beside `version-2`, with a manifest that says what it has:
//!
//! - `kept-*` has a history, which is the snapshots and logs, that the leader never had.
//! - `quarantine-*` has a history that was outvoted. A resync makes quarantines too, in `quarantine.rs`.
//! - A cut, `cut-ZXID`, has the transactions that a TRUNC removes from the log.
//!
//! `keep_history` and `keep_outvoted` first sync and close the log, so that the files have all that was
//! appended. If a copy fails, the store goes out of use, so that nothing removes the original.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use zk_jute::Zxid;

use super::list::{RetainedData, RetainedKind, list_retained, retained_of_kind};
use super::manifest::{self, Hex, RetainedManifest};
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::{self, Window, copy_file};
use crate::install::write_log;
use crate::log::dump::dump_log;
use crate::names::{self, ACCEPTED_EPOCH, CURRENT_EPOCH, CUT, KEPT, LOGS_ELSEWHERE, LOGS_HERE, QUARANTINE};
use crate::store::Store;

/// Returns the cut that continues a history that ends at `end`, and its last zxid. Of several, it takes that of the latest epoch,
/// because the history went on without the others.
fn cut_after(all: &[RetainedData], end: Zxid) -> Option<(&RetainedData, Zxid)> {
    all.iter()
        .filter(|retained| retained.kind == RetainedKind::Cut)
        .filter_map(|cut| {
            let RetainedManifest { after: Hex(after), last: Hex(last), .. } = cut.manifest.as_ref()?;
            (*after == end && *last > end).then_some((cut, *last))
        })
        .max_by_key(|(_, last)| last.epoch())
}

/// Returns true if the file `log` has all of `txns`, in their order.
fn has_all<D: Disk>(disk: &D, log: &Path, txns: &[(Zxid, Bytes)]) -> bool {
    let mut missing = txns.iter().peekable();
    let _ = dump_log(disk, log, &mut |_, txn| _ = missing.next_if(|(_, own)| *own == txn.bytes));
    missing.peek().is_none()
}

impl<D: Disk> Store<D> {
    /// Copies the history, unless the copy `kept-NAME` exists. Returns the directories of the copy.
    ///
    /// # Errors
    /// As [`Store::sync`]. The history is unchanged.
    pub fn keep_history(&mut self, name: &str) -> Result<Vec<PathBuf>, StoreError> {
        self.roll()?;
        let kept = self.keep_as(&format!("{KEPT}{name}"), "a history that the leader never had");
        self.fail_on_error(kept)
    }

    /// As [`Store::keep_history`], but the copy is a quarantine. Its name also has the time, which orders the quarantines.
    ///
    /// # Errors
    /// As [`Store::sync`]. The history is unchanged.
    pub fn keep_outvoted(&mut self, name: &str, now_ms: i64) -> Result<Vec<PathBuf>, StoreError> {
        self.roll()?;

        // A second attempt makes no second copy.
        let suffix = format!("-{name}");
        let quarantines = retained_of_kind(&self.disk, &self.cfg, RetainedKind::Quarantine);
        let name = match quarantines.into_iter().find(|earlier| earlier.name.ends_with(&suffix)) {
            Some(earlier) => Ok(earlier.name),
            None => self.free_name(QUARANTINE, now_ms).map(|time| time + &suffix),
        };
        let kept =
            name.and_then(|name| self.keep_as(&name, "a quorum had another tree from the same transactions"));
        self.fail_on_error(kept)
    }

    /// Copies the files as they are into directories called `name`, and returns those. The caller closes any open log first.
    pub(crate) fn keep_as(&self, name: &str, reason: &str) -> Result<Vec<PathBuf>, StoreError> {
        let (cuts, last) = self.cuts_of_this_history()?;

        let mut kept = Vec::new();
        // With `dataLogDir` there are two directories. That of the logs comes first, so that the manifest, which is beside the
        // snapshots, never describes half a copy.
        for from in self.layout.data_dirs().iter().rev() {
            let root = names::retained_root(&self.disk, from, name);
            let dir = manifest::create(&self.disk, root, name, |to| {
                self.copy_history_files(from, to)?;
                if *from == self.layout.log_dir {
                    for cut in &cuts {
                        self.copy_history_files(cut, to)?;
                    }
                }
                if *from == self.layout.snap_dir {
                    RetainedManifest::new(name, reason, last).write(&self.disk, to)?;
                }
                Ok(())
            })?;
            kept.push(dir);
        }
        Ok(kept)
    }

    /// Copies the snapshots, logs and epoch files from the directory `from` into `to`.
    fn copy_history_files(&self, from: &Path, to: &Path) -> Result<(), StoreError> {
        // The last two record that the logs have a directory of their own. If a user restores the snapshots of the copy
        // without its logs, they make a start refuse.
        let small_files = [ACCEPTED_EPOCH, CURRENT_EPOCH, LOGS_ELSEWHERE, LOGS_HERE];
        for file in files::list(&self.disk, from)? {
            if names::is_history(&file) || small_files.contains(&file.as_str()) {
                self.copy_kept(&from.join(&file), &to.join(&file))?;
            }
        }
        Ok(())
    }

    /// Returns the directories of the cuts that continue this history, and the last zxid with them. A member may truncate its log
    /// before it finds out that the leader has another history, so a copy of its own history needs those cuts too.
    fn cuts_of_this_history(&self) -> Result<(Vec<PathBuf>, Zxid), StoreError> {
        let all = list_retained(&self.disk, &self.cfg)?;

        let mut dirs = Vec::new();
        let mut end = self.end.durable();
        while let Some((cut, last)) = cut_after(&all, end) {
            dirs.extend_from_slice(&cut.paths);
            end = last;
        }
        Ok((dirs, end))
    }

    /// A sector that stays unreadable becomes zeros, so that the member keeps the rest and goes on.
    fn copy_kept(&self, from: &Path, to: &Path) -> Result<(), StoreError> {
        match copy_file(&self.disk, Window::open(&self.disk, from)?, to) {
            // `is_lasting`: this was the last allowed attempt to read the file. An earlier error is returned, as it may pass.
            Err(error) if self.health.is_lasting(&error) => {
                copy_file(&self.disk, Window::open_lenient(&self.disk, from)?, to)
            }
            copied => copied,
        }
    }

    /// Stores `txns`, the end of the log `after` that zxid. Returns the directory, if there are any.
    ///
    /// # Errors
    /// As [`Store::sync`]. The history is unchanged.
    pub fn keep_tail(&mut self, after: Zxid, txns: &[(Zxid, Bytes)]) -> Result<Option<PathBuf>, StoreError> {
        self.health.ready()?;
        let Some(((first, _), (last, _))) = txns.first().zip(txns.last()) else { return Ok(None) };
        let kept = self.write_cut(after, *first, *last, txns);
        self.fail_on_error(kept).map(Some)
    }

    /// Writes `txns`, which go from `first` to `last`, into the directory `cut-FIRST`.
    fn write_cut(
        &self,
        after: Zxid,
        first: Zxid,
        last: Zxid,
        txns: &[(Zxid, Bytes)],
    ) -> Result<PathBuf, StoreError> {
        let Self { disk, layout, .. } = self;
        let log = format!("log.{:x}", first.0);

        // A second attempt makes no second copy. But zxids repeat after a majority was restored to older files, so a directory of
        // that name may have other transactions.
        let mut name = format!("{CUT}{:x}", first.0);
        loop {
            let dir = layout.log_root.join(&name);
            if !files::exists(disk, &dir)? || has_all(disk, &dir.join(&log), txns) {
                break;
            }
            name.push('a');
        }

        let manifest = RetainedManifest::new(&name, "the end of a log that a leader lacked", last);
        manifest::create(disk, &layout.log_root, &name, |dir| {
            write_log(disk, &dir.join(&log), txns)?;
            RetainedManifest { after: Hex(after), ..manifest }.write(disk, dir)
        })
    }
}
