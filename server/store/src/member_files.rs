//! The files of dynamic configurations (upstream `QuorumPeerConfig.writeDynamicConfig`, `editStaticConfig`).
//!
//! `zoo.cfg.dynamic.VERSION` holds a committed configuration, `zoo.cfg.dynamic.next` one that is proposed, and `zoo.cfg`
//! points to the committed one: replacing it is the moment of the change. If that fails, as with a mounted `zoo.cfg`, the files go
//! to the data directory, and the highest version among them counts. Only the attempt tells, so a start looks in both places.
//!
//! `zoo.cfg.dynamic.written` in the data directory has the members that `zoo.cfg` listed at the last start. With it, a start can tell
//! a list that a person has changed from one that a reconfiguration has left behind.
//!
//! Texts are the caller's; this knows names and the order of steps.

use std::path::{Path, PathBuf};

use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::names::{suffixed, tmp_of};

/// Longest configuration that is read, bytes: 255 members with long names and several addresses take a tenth of it.
const MAX_TEXT: u64 = 1 << 20;

/// Comments around a committed configuration, in files that commit ad0239a has stored.
const FIRST_LINE: &str = "# This file is complete only with the line \"# end\".\n";
const LAST_LINE: &str = "# end";

/// Refuses a file that has the first of those comments, and has lost its end.
///
/// # Errors
/// What is wrong, and the remedy.
pub fn check_members_file(text: &str) -> Result<(), String> {
    if text.starts_with(FIRST_LINE.trim_end()) && !text.lines().any(|line| line.trim() == LAST_LINE) {
        return Err(format!(
            "the line {LAST_LINE:?} is missing, so members may be missing too. Copy the file from another member"
        ));
    }
    Ok(())
}

/// `zoo.cfg.members-copy` has the last text of a file of members, after a line with its name and checksum. A file that is cut
/// after a line would describe a smaller ensemble, with a quorum of its own.
fn copy_of(file: &Path) -> PathBuf {
    file.with_extension("").with_extension("members-copy")
}

fn copy_head(file: &Path, text: &str) -> String {
    format!("# {} {:08x}\n", file.file_name().unwrap_or_default().display(), crc32fast::hash(text.as_bytes()))
}

fn read_copy<D: Disk>(disk: &D, file: &Path) -> Option<String> {
    let copy = String::from_utf8(read_bytes(disk, &copy_of(file)).ok()??).ok()?;
    let (_, text) = copy.split_once('\n')?;
    copy.starts_with(&copy_head(file, text)).then(|| text.to_owned())
}

/// The last text of a file of members, if the file is missing, unreadable, cut short, partly zeroed or no text any more. Any other
/// change may be an edit.
pub fn text_before_damage<D: Disk>(disk: &D, file: &Path) -> Option<String> {
    let (text, now) = (read_copy(disk, file)?, read_bytes(disk, file).ok().flatten().unwrap_or_default());
    let is_left =
        now.len() <= text.len() && now.iter().zip(text.bytes()).all(|(now, was)| *now == was || *now == 0);
    let is_noise = now.len() == text.len() && str::from_utf8(&now).is_err();
    (is_left && settings(&String::from_utf8_lossy(&now)) != settings(&text) || is_noise).then_some(text)
}

/// The lines that count, whatever their order and spacing.
fn settings(text: &str) -> std::collections::BTreeSet<String> {
    let lines = text.lines().map(|line| line.split_whitespace().collect::<String>());
    lines.filter(|line| !line.is_empty() && !line.starts_with(['#', '!'])).collect()
}

/// What has become of a file of members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MembersFile {
    Unchanged,
    /// It was damaged, and is written again from its copy.
    Restored,
    /// It lacks its last lines, by a cut or by an edit. It stays as it is, and this copy counts until a user removes that.
    Shortened(PathBuf),
    /// A user may have edited or removed it.
    Changed,
}

fn read_bytes<D: Disk>(disk: &D, path: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    if !files::exists(disk, path)? {
        return Ok(None);
    }
    let mut file = disk.open(path, false).map_err(StoreError::io(path, "open"))?;
    let size = file.size().map_err(StoreError::io(path, "measure"))?.min(MAX_TEXT);
    let mut text = vec![0; usize::try_from(size).unwrap_or(usize::MAX)];
    let len = file.read_at(0, &mut text).map_err(StoreError::io(path, "read"))?;
    text.truncate(len);
    Ok(Some(text))
}

/// Where one member keeps its configurations.
#[derive(Clone, Debug)]
pub struct MemberFiles<D> {
    disk: D,
    /// What the names of the others begin with.
    main_file: PathBuf,
    /// `main_file` is `zoo.cfg` itself and gets the pointer.
    points: bool,
    /// What the names begin with in the data directory, where the files go if `zoo.cfg` cannot be replaced.
    fallback: Option<PathBuf>,
    /// Its permissions are those of each file that is written.
    zoo_cfg: PathBuf,
}

impl<D: Disk> MemberFiles<D> {
    /// Beside `zoo.cfg`, as upstream.
    pub fn beside(disk: D, zoo_cfg: &Path) -> Self {
        Self {
            disk,
            main_file: zoo_cfg.to_owned(),
            points: true,
            fallback: None,
            zoo_cfg: zoo_cfg.to_owned(),
        }
    }

    /// Beside `zoo.cfg` if that file can be replaced, and otherwise in `data_dir`, which is another directory.
    pub fn beside_or_in_data_dir(disk: D, zoo_cfg: &Path, data_dir: &Path) -> Self {
        let fallback = Self::in_data_dir(disk.clone(), zoo_cfg, data_dir).main_file;
        Self { fallback: Some(fallback), ..Self::beside(disk, zoo_cfg) }
    }

    /// In `data_dir`, under the same names.
    pub fn in_data_dir(disk: D, zoo_cfg: &Path, data_dir: &Path) -> Self {
        let name = zoo_cfg.file_name().unwrap_or("zoo.cfg".as_ref());
        Self { main_file: data_dir.join(name), points: false, ..Self::beside(disk, zoo_cfg) }
    }

    /// Only the files beside `zoo.cfg`, if there can be any.
    pub fn without_data_dir(&self) -> Option<Self> {
        self.points.then(|| Self { fallback: None, ..self.clone() })
    }

    fn fallback(&self) -> Option<Self> {
        let main_file = self.fallback.clone()?;
        Some(Self { main_file, points: false, fallback: None, ..self.clone() })
    }

    /// The file of a committed configuration.
    pub fn path_of(&self, version: i64) -> PathBuf {
        self.locate(|files| files.own_path_of(version))
    }

    /// Where the file is that `path_in` names. One in the data directory counts first, because it is from a failed attempt to write
    /// the other.
    fn locate(&self, path_in: impl Fn(&Self) -> PathBuf) -> PathBuf {
        let in_data_dir = self.fallback().map(|fallback| path_in(&fallback));
        in_data_dir.filter(|path| self.disk.exists(path).unwrap_or(false)).unwrap_or_else(|| path_in(self))
    }

    fn own_path_of(&self, version: i64) -> PathBuf {
        suffixed(&self.main_file, &format!(".dynamic.{version:x}"))
    }

    /// The file of the proposed configuration.
    pub fn path_of_seen(&self) -> PathBuf {
        self.locate(Self::next)
    }

    fn next(&self) -> PathBuf {
        suffixed(&self.main_file, ".dynamic.next")
    }

    /// Records a proposed configuration, durably; `None` forgets it.
    ///
    /// # Errors
    /// As the store's own: see [`StoreError`].
    pub fn write_seen(&self, text: Option<&str>) -> Result<(), StoreError> {
        let Some(fallback) = self.fallback() else { return self.write_own_seen(text) };

        // The proposal stays with the committed configuration, because the folder of a mounted `zoo.cfg` may not outlive a container.
        let is_beside =
            text.is_some() && fallback.versions()?.is_empty() && succeeded(self.write_own_seen(text))?;
        if is_beside {
            return fallback.write_own_seen(None);
        }
        fallback.write_own_seen(text)?;
        succeeded(self.write_own_seen(None)).map(drop)
    }

    fn write_own_seen(&self, text: Option<&str>) -> Result<(), StoreError> {
        match text {
            Some(text) => self.write(&self.next(), text),
            None => files::remove_durably(&self.disk, &self.next()).map(drop),
        }
    }

    /// The proposed configuration.
    ///
    /// # Errors
    /// The file is there and cannot be read.
    pub fn seen(&self) -> Result<Option<String>, StoreError> {
        match self.fallback() {
            // The folder of `zoo.cfg` may be closed to the server, which has then written nothing there.
            Some(fallback) => Ok(fallback.seen()?.or_else(|| self.read(&self.next()).ok().flatten())),
            None => self.read(&self.next()),
        }
    }

    /// Makes `text` the committed configuration of `version`, durably, and forgets a proposed one if `supersedes` says so
    /// of its text. `edit` makes the new text of `zoo.cfg` from the old one and the path that it must point to.
    ///
    /// A crash leaves the old or the new configuration, and the proposed one until the new one counts.
    ///
    /// # Errors
    /// As [`Self::write_seen`].
    pub fn write_committed(
        &self,
        version: i64,
        text: &str,
        edit: impl FnOnce(&str, &str) -> String,
        supersedes: impl FnOnce(&str) -> bool,
    ) -> Result<(), StoreError> {
        if let Some(fallback) = self.fallback() {
            if !succeeded(self.write_beside(version, text, edit))? {
                self.write(&fallback.own_path_of(version), text)?;
            }
            fallback.remove_older(version)?;
        } else if self.points {
            self.write_beside(version, text, edit)?;
        } else {
            self.write(&self.own_path_of(version), text)?;
            self.remove_older(version)?;
        }

        match self.seen()? {
            Some(seen) if supersedes(&seen) => self.write_seen(None),
            _ => Ok(()),
        }
    }

    /// Writes the file of `version`, and points `zoo.cfg` to it. If `zoo.cfg` stays as it is, the attempt leaves no new file.
    fn write_beside(
        &self,
        version: i64,
        text: &str,
        edit: impl FnOnce(&str, &str) -> String,
    ) -> Result<(), StoreError> {
        let path = self.own_path_of(version);
        let mut new_files = vec![path.clone(), suffixed(&self.main_file, ".bak"), tmp_of(&self.main_file)];
        new_files.retain(|file| matches!(self.disk.exists(file), Ok(false)));

        let written = self.write(&path, text).and_then(|()| self.point_to(&path, edit));
        let old_text = self.read(&self.main_file).ok().flatten();
        if written.is_err() && old_text.is_some_and(|text| !text.contains(&*path.to_string_lossy())) {
            // Best effort: no start reads these files.
            new_files.iter().for_each(|file| _ = self.disk.remove(file));
        }
        written
    }

    fn written_list(&self) -> PathBuf {
        suffixed(self.fallback.as_ref().unwrap_or(&self.main_file), ".dynamic.written")
    }

    /// The members that `zoo.cfg` listed at the last start, if that is known.
    pub fn last_written(&self) -> Option<String> {
        self.read(&self.written_list()).ok().flatten()
    }

    /// Records `text` as the members that `zoo.cfg` lists. Call it after the files that this list replaces are gone.
    ///
    /// # Errors
    /// As [`Self::write_seen`], except for a full disk: a member must start on one.
    pub fn record_written(&self, text: &str) -> Result<(), StoreError> {
        if self.last_written().as_deref() == Some(text) {
            return Ok(());
        }
        // An outdated record would make each start take the list for a new one, so it goes even if the new one does not fit.
        files::remove_durably(&self.disk, &self.written_list())?;
        match self.write(&self.written_list(), text) {
            Err(StoreError::NoSpace { .. }) => Ok(()),
            written => written,
        }
    }

    /// Makes the committed configurations in the data directory count no more. The newest stays as `zoo.cfg.dynamic.replaced`.
    ///
    /// # Errors
    /// As [`Self::write_seen`].
    pub fn set_aside_committed(&self) -> Result<(), StoreError> {
        if self.points {
            return self.fallback().map_or(Ok(()), |fallback| fallback.set_aside_committed());
        }
        let Some(newest) = self.versions()?.into_iter().max() else { return Ok(()) };

        // The newest goes last, so that a crash leaves no older one in force.
        self.remove_older(newest)?;
        let replaced = suffixed(&self.main_file, ".dynamic.replaced");
        files::rename(&self.disk, &self.own_path_of(newest), &replaced)?;
        files::sync_dir(&self.disk, replaced.parent().unwrap_or(Path::new("")))
    }

    /// Compares the file of `version` with its copy, and writes it again if it is damaged.
    ///
    /// # Errors
    /// As [`Self::write_seen`].
    pub fn check(&self, version: i64) -> Result<MembersFile, StoreError> {
        let path = self.path_of(version);
        let Some(copy) = read_copy(&self.disk, &path) else { return Ok(MembersFile::Unchanged) };
        // Without that file in the data directory, the members of `zoo.cfg` count again.
        let is_removed = !self.points && !files::exists(&self.disk, &path)?;
        let now = self.read(&path).ok().flatten().map(|text| settings(&text)).unwrap_or_default();
        match text_before_damage(&self.disk, &path).filter(|_| !is_removed) {
            Some(_) if !now.is_empty() && now.is_subset(&settings(&copy)) => {
                Ok(MembersFile::Shortened(copy_of(&path)))
            }
            Some(text) => self.write(&path, &text).map(|()| MembersFile::Restored),
            None if now == settings(&copy) => Ok(MembersFile::Unchanged),
            None => Ok(MembersFile::Changed),
        }
    }

    /// Keeps a copy of the file of `version`, which the server has just read or written. Removes the two comments first.
    ///
    /// # Errors
    /// As [`Self::write_seen`].
    pub fn protect(&self, version: i64) -> Result<(), StoreError> {
        let path = self.path_of(version);
        let Some(mut text) = self.read(&path)? else { return Ok(()) };
        if text_before_damage(&self.disk, &path).is_some() {
            return Ok(());
        }
        if let Some(rest) = text.strip_prefix(FIRST_LINE) {
            text = rest.lines().filter(|line| line.trim() != LAST_LINE).collect::<Vec<_>>().join("\n");
            self.write(&path, &text)?;
        }
        if read_copy(&self.disk, &path).as_ref() == Some(&text) {
            return Ok(());
        }
        self.write(&copy_of(&path), &(copy_head(&path, &text) + &text))
    }

    /// The original of a file that was written by a person is kept (upstream `backupOldConfig`).
    fn point_to(&self, path: &Path, edit: impl FnOnce(&str, &str) -> String) -> Result<(), StoreError> {
        let old = self.read(&self.main_file)?.unwrap_or_default();
        if !old.contains("dynamicConfigFile") {
            self.write(&suffixed(&self.main_file, ".bak"), &old)?;
        }
        self.write(&self.main_file, &edit(&old, &path.to_string_lossy()))
    }

    /// The committed configuration of the highest version in the data directory.
    ///
    /// # Errors
    /// The directory or the file cannot be read.
    pub fn newest(&self) -> Result<Option<(i64, String)>, StoreError> {
        if self.points {
            return self.fallback().map_or(Ok(None), |fallback| fallback.newest());
        }
        let Some(version) = self.versions()?.into_iter().max() else { return Ok(None) };
        let path = self.path_of(version);
        let text =
            text_before_damage(&self.disk, &path).map_or_else(|| self.read(&path), |text| Ok(Some(text)))?;
        Ok(text.map(|text| (version, text)))
    }

    fn versions(&self) -> Result<Vec<i64>, StoreError> {
        let dir = self.main_file.parent().unwrap_or(Path::new(""));
        if !files::exists(&self.disk, dir)? {
            return Ok(Vec::new());
        }
        let prefix = suffixed(&self.main_file, ".dynamic.");
        let prefix = prefix.file_name().unwrap_or_default().to_string_lossy();
        let names = files::list(&self.disk, dir)?;
        let hex = names.iter().filter_map(|name| name.strip_prefix(&*prefix));
        Ok(hex.filter_map(|hex| i64::from_str_radix(hex, 16).ok()).collect())
    }

    fn remove_older(&self, version: i64) -> Result<(), StoreError> {
        for older in self.versions()?.into_iter().filter(|older| *older < version) {
            files::remove_durably(&self.disk, &self.path_of(older))?;
        }
        Ok(())
    }

    /// These files have no znodes, and `zk-server status` reads them. So they are as open or as closed as the user has made `zoo.cfg`.
    fn write(&self, path: &Path, text: &str) -> Result<(), StoreError> {
        files::write_small_like(&self.disk, path, text, Some(&self.zoo_cfg))
    }

    fn read(&self, path: &Path) -> Result<Option<String>, StoreError> {
        Ok(read_bytes(&self.disk, path)?.map(|text| zk_text::file::decode(&text)))
    }
}

/// Whether a write beside `zoo.cfg` has succeeded. Only a failed fsync is an error, because nothing tells then what is durable.
fn succeeded(written: Result<(), StoreError>) -> Result<bool, StoreError> {
    match written {
        Err(error @ StoreError::SyncFailed { .. }) => Err(error),
        other => Ok(other.is_ok()),
    }
}
