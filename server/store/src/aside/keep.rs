//! Keeps what a leader never had, before a synchronization removes it.
//!
//! A whole history is copied to `kept-NAME` beside `version-2`. Only a person removes such a directory. It gets its name only
//! when it is complete and durable, and the original does not change before that.
//!
//! Transactions that are not known to be committed go to the file `cut.ZXID` beside the logs. It has the format of a
//! log. It may be the only copy of acknowledged writes, so it goes only when a kept history has it.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use zk_jute::Zxid;

use crate::aside::quarantine::read_resync;
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::{self, Window, copy_file};
use crate::install::write_log;
use crate::names::{
    self, ACCEPTED_EPOCH, COVERED, CURRENT_EPOCH, CUT, KEEPING, KEPT, LOGS_ELSEWHERE, LOGS_HERE, Layout,
    QUARANTINE,
};
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Copies the history, unless a copy called `name` exists. Returns the directories of the copy.
    ///
    /// # Errors
    /// As [`Store::sync`]. The history is unchanged.
    pub fn keep_history(&mut self, name: &str) -> Result<Vec<PathBuf>, StoreError> {
        self.roll()?;
        let kept = self.keep_as(&format!("{KEPT}{name}"));
        // The copy has them now, and they do not belong to the history that comes next.
        let kept = kept.and_then(|kept| self.remove_cuts().map(|()| kept));
        self.fail_on_error(kept)
    }

    pub(crate) fn keep_as(&self, name: &str) -> Result<Vec<PathBuf>, StoreError> {
        self.layout.data_dirs().iter().map(|dir| self.keep_directory(dir, name)).collect()
    }

    /// Notes that a leader has all transactions of the quarantine of the resync that is under way. Without the note, it stays.
    ///
    /// # Errors
    /// Only [`StoreError::SyncFailed`].
    pub fn cover_quarantine(&mut self) -> Result<(), StoreError> {
        let Ok(Some(resync)) = read_resync(&self.disk, &self.layout) else { return Ok(()) };
        match files::write_small(
            &self.disk,
            &self.layout.in_quarantine(&resync.quarantine).in_snap_dir(COVERED),
            "",
        ) {
            failed @ Err(StoreError::SyncFailed { .. }) => self.fail_on_error(failed),
            _ => Ok(()),
        }
    }

    /// Renames the quarantine of the resync that is under way to a kept directory. Returns the new names.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn keep_quarantine(&mut self) -> Result<Vec<PathBuf>, StoreError> {
        self.ready()?;
        let rename = || {
            let Some(resync) = read_resync(&self.disk, &self.layout)? else { return Ok(Vec::new()) };
            let mut kept = Vec::new();
            for dir in self.layout.in_quarantine(&resync.quarantine).data_dirs() {
                let to = dir.with_file_name(resync.quarantine.replacen(QUARANTINE, KEPT, 1));
                if files::exists(&self.disk, &dir)? {
                    files::sync_dir(&self.disk, &dir)?;
                    files::rename(&self.disk, &dir, &to)?;
                    kept.push(to);
                }
                files::sync_dir(&self.disk, dir.parent().unwrap_or(Path::new("")))?;
            }
            Ok(kept)
        };
        let kept = rename();
        self.fail_on_error(kept)
    }

    /// Stores `txns`, the end of the log. Returns the file, if there are any.
    ///
    /// # Errors
    /// As [`Store::sync`]. The history is unchanged.
    pub fn keep_tail(&mut self, txns: &[(Zxid, Bytes)]) -> Result<Option<PathBuf>, StoreError> {
        self.ready()?;
        let Some((first, _)) = txns.first() else { return Ok(None) };
        let path = self.layout.log_dir.join(format!("{CUT}{:x}", first.0));
        let kept = self.write_cut(&path, txns);
        self.fail_on_error(kept).map(|()| Some(path))
    }

    fn write_cut(&self, path: &Path, txns: &[(Zxid, Bytes)]) -> Result<(), StoreError> {
        let tmp = names::tmp_of(path);
        write_log(&self.disk, &tmp, txns)?;
        if !files::exists(&self.disk, path)? || begins_with(&self.disk, &tmp, path)? {
            files::rename(&self.disk, &tmp, path)?;
        } else if begins_with(&self.disk, path, &tmp)? {
            // After a crash in the middle of a cut, the second attempt has fewer transactions than the first.
            files::remove(&self.disk, &tmp)?;
        } else {
            self.set_cut_aside(path)?;
            files::rename(&self.disk, &tmp, path)?;
        }
        files::sync_dir(&self.disk, &self.layout.log_dir)
    }

    /// Zxids repeat after a majority went back to older files. The earlier cut becomes `cut.ZXID.N` then.
    fn set_cut_aside(&self, path: &Path) -> Result<(), StoreError> {
        let mut number = 1;
        while files::exists(&self.disk, &path.with_added_extension(number.to_string()))? {
            number += 1;
        }
        files::rename(&self.disk, path, &path.with_added_extension(number.to_string()))?;
        files::sync_dir(&self.disk, &self.layout.log_dir)
    }

    fn remove_cuts(&self) -> Result<(), StoreError> {
        cuts(&self.disk, &self.cfg)?
            .iter()
            .try_for_each(|cut| files::remove_durably(&self.disk, cut).map(drop))
    }

    fn keep_directory(&self, dir: &Path, name: &str) -> Result<PathBuf, StoreError> {
        let parent = dir.parent().unwrap_or(Path::new(""));
        let (partial, kept) = (parent.join(KEEPING), parent.join(name));
        if !files::exists(&self.disk, &kept)? {
            // An earlier process may have renamed this directory without an fsync. A power cut must not undo that later.
            files::sync_dir(&self.disk, parent)?;
            self.disk.create_dir_all(&partial).map_err(StoreError::io(&partial, "create"))?;
            if let Err(error) = self.empty(&partial).and_then(|()| self.copy_files(dir, &partial)) {
                // Best effort: a full disk gets its space back, and the next attempt empties the directory too.
                let _ = self.empty(&partial);
                return Err(error);
            }
            files::rename(&self.disk, &partial, &kept)?;
        }
        files::sync_dir(&self.disk, parent)?;
        Ok(kept)
    }

    fn empty(&self, dir: &Path) -> Result<(), StoreError> {
        files::list(&self.disk, dir)?.iter().try_for_each(|name| files::remove(&self.disk, &dir.join(name)))
    }

    /// A sector that stays unreadable becomes zeros, so that the member keeps the rest and goes on.
    fn copy_kept(&self, from: &Path, to: &Path) -> Result<(), StoreError> {
        match copy_file(&self.disk, Window::open(&self.disk, from)?, to) {
            Err(error) if self.read_errors.is_lasting(&error) => {
                copy_file(&self.disk, Window::open_lenient(&self.disk, from)?, to)
            }
            copied => copied,
        }
    }

    fn copy_files(&self, from: &Path, to: &Path) -> Result<(), StoreError> {
        let all = files::list(&self.disk, from)?;
        // The history went on without the cuts of earlier epochs.
        let newest = all.iter().filter_map(|name| names::parse_cut(name)).max().map(|first| first.epoch());
        for name in all {
            // With the marks, a start refuses the snapshots of the copy without its logs.
            let is_history = names::is_history(&name)
                || [ACCEPTED_EPOCH, CURRENT_EPOCH, LOGS_ELSEWHERE, LOGS_HERE].contains(&name.as_str());
            let copy = match names::parse_cut(&name) {
                // A TRUNC came before the proof that the leader has another history. The copy gets its end back.
                Some(first) if first > self.last_durable && Some(first.epoch()) == newest => {
                    format!("log.{:x}", first.0)
                }
                None if !is_history => continue,
                Some(_) | None => name.clone(),
            };
            self.copy_kept(&from.join(name), &to.join(copy))?;
        }
        files::sync_dir(&self.disk, to)
    }
}

fn begins_with<D: Disk>(disk: &D, path: &Path, beginning: &Path) -> Result<bool, StoreError> {
    let (mut whole, mut part) = (Window::open(disk, path)?, Window::open(disk, beginning)?);
    for offset in (0..part.size()).step_by(files::WINDOW) {
        let expected = part.get(offset, files::WINDOW)?;
        if offset >= whole.size() || whole.get(offset, expected.len())? != expected {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The files `cut.ZXID`, with transactions that a leader lacked.
///
/// # Errors
/// [`StoreError::Io`] if the directory cannot be listed.
pub fn cuts<D: Disk>(disk: &D, cfg: &StoreConfig) -> Result<Vec<PathBuf>, StoreError> {
    let dir = Layout::new(cfg).log_dir;
    let names = files::list(disk, &dir)?;
    Ok(names.iter().filter(|name| names::parse_cut(name).is_some()).map(|name| dir.join(name)).collect())
}

/// The directories in `dataDir` with histories that a leader never had.
///
/// # Errors
/// [`StoreError::Io`] if the directory cannot be listed.
pub fn kept_histories<D: Disk>(disk: &D, cfg: &StoreConfig) -> Result<Vec<PathBuf>, StoreError> {
    let names = files::list(disk, &cfg.data_dir)?;
    Ok(names.iter().filter(|name| name.starts_with(KEPT)).map(|name| cfg.data_dir.join(name)).collect())
}
