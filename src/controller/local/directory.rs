//! The directory with all data of a local ensemble: a directory for each member, the record of the membership, and the
//! status.
//!
//! This module writes the `initialize` markers at the first bootstrap and never again. A member that later loses its
//! data must not vote as if it never had any (invariant 9). The record shows whether there was a bootstrap. Without a
//! record, a history in any member's directory does.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{ErrorKind, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use zk_crd::ZkEnsemble;
use zk_plan::{DesiredMember, Ensemble, Membership, Objects, Reloaded, Zxid};

/// The size in bytes at which a member's log is moved aside. One older part is kept, so a member's logs take at most
/// twice this size. They are on the disk with the data, and must not fill it.
const LOG_BYTES_MAX: u64 = 16 << 20;

/// The directory. It is locked while this value exists.
pub(super) struct Root {
    path: PathBuf,
    /// The token for requests that change a member. Each process has a new one.
    token: String,
    /// The temporary directory, if the user named none. It is removed at exit.
    _temporary: Option<tempfile::TempDir>,
    _lock: File,
}

impl Root {
    /// Opens `wanted`, or a temporary directory.
    pub(super) fn open(wanted: Option<&Path>) -> anyhow::Result<Self> {
        let (path, temporary) = match wanted {
            Some(path) => {
                fs::create_dir_all(path).with_context(|| format!("cannot create {}", path.display()))?;
                // Members get the path in their configuration, so it must not depend on the working directory.
                (fs::canonicalize(path).with_context(|| format!("cannot open {}", path.display()))?, None)
            }
            None => {
                let directory = tempfile::Builder::new().prefix("zkensemble-").tempdir()?;
                (directory.path().to_owned(), Some(directory))
            }
        };
        let lock = File::create(path.join(".lock"))
            .with_context(|| format!("cannot write in {}", path.display()))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path, token: zk_probe::token()?, _temporary: temporary, _lock: lock }),
            Err(TryLockError::WouldBlock) => {
                bail!("{} is in use by another zk-operator local", path.display())
            }
            Err(TryLockError::Error(error)) => Err(error).context(format!("cannot lock {}", path.display())),
        }
    }

    /// The directory's path.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the token to `file`, which members read, and returns it.
    pub(super) fn hand_out_token(&self, file: &Path) -> anyhow::Result<String> {
        let write = || {
            // The file is readable only for this user before it contains the token.
            let mut handle =
                File::options().write(true).create(true).truncate(true).mode(0o600).open(file)?;
            handle.write_all(self.token.as_bytes())
        };
        write().with_context(|| format!("cannot write {}", file.display()))?;
        Ok(self.token.clone())
    }

    /// The membership of `name`: the recorded one, or a newer one from a member's disk. None before the bootstrap. Also
    /// none if the record was lost, and then the bootstrap handles the existing data.
    pub(super) fn membership(&self, name: &str) -> anyhow::Result<Option<Membership>> {
        let Some(recorded) = self.recorded(name)? else { return Ok(None) };
        let newer = self.committed(name)?.filter(|committed| committed.version > recorded.version);
        Ok(Some(newer.unwrap_or(recorded)))
    }

    /// Records the membership, for the time when no member answers.
    pub(super) fn record(&self, name: &str, membership: &Membership) -> anyhow::Result<()> {
        replace(&self.record_path(name), &serde_yaml::to_string(membership)?)
    }

    /// The newest committed configuration on a member's disk. Each member writes it beside its `zoo.cfg`, with the
    /// version in the file name.
    fn committed(&self, name: &str) -> anyhow::Result<Option<Membership>> {
        let mut found = Vec::new();
        for member in self.member_directories(name)? {
            for entry in fs::read_dir(&member).with_context(|| format!("cannot read {}", member.display()))? {
                let path = entry?.path();
                let file = path.file_name().unwrap_or_default().to_string_lossy();
                let version = file.strip_prefix("zoo.cfg.dynamic.");
                if let Some(version) = version.and_then(|hex| i64::from_str_radix(hex, 16).ok()) {
                    found.push((version, fs::metadata(&path)?.len(), path));
                }
            }
        }
        // Of the files of one version, a shorter one may be cut.
        let Some((version, _, path)) = found.into_iter().max() else { return Ok(None) };
        let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        zk_store::check_members_file(&text).map_err(|why| anyhow::anyhow!("{}: {why}", path.display()))?;
        let read = Membership::read(&text, Zxid(version));
        if read.voters.is_empty() {
            bail!("{} names no voter", path.display());
        }
        Ok(Some(read))
    }

    fn recorded(&self, name: &str) -> anyhow::Result<Option<Membership>> {
        let path = self.record_path(name);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error).context(format!("cannot read {}", path.display())),
        };
        let membership =
            serde_yaml::from_str(&text).with_context(|| format!("{} is not a membership", path.display()))?;
        Ok(Some(membership))
    }

    /// Creates every member's directory, and then records the membership. Unless the ensemble has `begun`, each member
    /// gets its marker. After an interruption the planner decides again, because no member can have run by then.
    ///
    /// # Errors
    /// A directory or file cannot be written or synced. Nothing is recorded then.
    pub(super) fn bootstrap(
        &self,
        ensemble: &ZkEnsemble,
        objects: &Objects,
        begun: bool,
    ) -> anyhow::Result<()> {
        let name = ensemble.name();
        for member in &objects.members {
            let marker = self
                .prepare(member, &objects.zoo_cfg(&Ensemble::from(ensemble), member.id))?
                .join("initialize");
            if begun {
                // An interrupted bootstrap may have left a marker, before the user copied the history here.
                remove(&marker)?;
            } else {
                replace(&marker, "")?;
            }
        }
        self.record(name, &objects.membership())
    }

    /// Directories of present and former members of `name` that have a history.
    pub(super) fn histories(&self, name: &str) -> anyhow::Result<BTreeSet<String>> {
        let mut found = BTreeSet::new();
        for directory in self.member_directories(name)? {
            let history = directory.join("data/version-2");
            if history.try_exists().with_context(|| format!("cannot look at {}", history.display()))? {
                found.insert(directory.file_name().unwrap_or_default().to_string_lossy().into_owned());
            }
        }
        Ok(found)
    }

    /// Directories of all present and former members of `name`.
    fn member_directories(&self, name: &str) -> anyhow::Result<Vec<PathBuf>> {
        let at = || format!("cannot look for members in {}", self.path.display());
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.path).with_context(at)? {
            let entry = entry.with_context(at)?;
            let directory = entry.file_name().to_string_lossy().into_owned();
            let id = directory.strip_prefix(name).and_then(|rest| rest.strip_prefix('-'));
            if id.is_some_and(|id| !id.is_empty() && id.bytes().all(|b| b.is_ascii_digit())) {
                found.push(entry.path());
            }
        }
        Ok(found)
    }

    /// Prepares a member's directory for the next start. Returns the data directory.
    ///
    /// # Errors
    /// A directory or file cannot be written or synced.
    pub(super) fn prepare(&self, member: &DesiredMember, zoo_cfg: &str) -> anyhow::Result<PathBuf> {
        let data = PathBuf::from(&member.address.data_dir);
        fs::create_dir_all(&data).with_context(|| format!("cannot create {}", data.display()))?;
        replace(&self.zoo_cfg(member), zoo_cfg)?;
        // The entry of the member's directory is in the root directory.
        sync(&self.path)?;
        Ok(data)
    }

    /// Puts `settings` into a member's configuration. The other lines stay, because the server edits them.
    pub(super) fn put_settings(&self, member: &DesiredMember, settings: &Reloaded) -> anyhow::Result<()> {
        let path = self.zoo_cfg(member);
        let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        settings.put_into(&text).map_or(Ok(()), |text| replace(&path, &text))
    }

    /// Path of a member's configuration.
    pub(super) fn zoo_cfg(&self, member: &DesiredMember) -> PathBuf {
        self.path.join(&member.address.name).join("zoo.cfg")
    }

    /// A member's log, opened for appending.
    pub(super) fn log(&self, name: &str) -> std::io::Result<File> {
        File::options().create(true).append(true).open(self.log_path(name))
    }

    /// Moves a member's log aside when it has reached [`LOG_BYTES_MAX`]. The member keeps the file open for appending.
    /// So its text is copied and the file is emptied. Lines that are written in between are lost.
    ///
    /// # Errors
    /// The log cannot be emptied. If it cannot be copied, for example because the disk is full, it is emptied all the
    /// same, because its size must be limited.
    pub(super) fn trim_log(&self, name: &str) -> std::io::Result<()> {
        let path = self.log_path(name);
        match fs::metadata(&path) {
            Ok(found) if found.len() >= LOG_BYTES_MAX => {}
            Ok(_) => return Ok(()),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        }
        let mut log = File::options().read(true).write(true).open(&path)?;
        let older = path.with_extension("log.1");
        if copy_end(&mut log, &older).is_err() {
            // An incomplete copy only takes up space.
            let _ = fs::remove_file(&older);
        }
        log.set_len(0)
    }

    fn log_path(&self, name: &str) -> PathBuf {
        self.path.join(name).join("server.log")
    }

    /// Writes the status to a file, in the form of `kubectl get -o yaml`. Every start writes it again, so it need not
    /// survive a power failure.
    pub(super) fn publish(&self, name: &str, status: &str) -> anyhow::Result<()> {
        let path = self.path.join(format!("{name}.status.yaml"));
        put(&path, status, false).with_context(|| format!("cannot write {}", path.display()))
    }

    fn record_path(&self, name: &str) -> PathBuf {
        self.path.join(format!("{name}.membership.yaml"))
    }
}

/// Copies the last [`LOG_BYTES_MAX`] bytes of `log` to `older`.
fn copy_end(log: &mut File, older: &Path) -> std::io::Result<()> {
    let length = log.metadata()?.len();
    log.seek(SeekFrom::Start(length.saturating_sub(LOG_BYTES_MAX)))?;
    std::io::copy(log, &mut File::create(older)?)?;
    Ok(())
}

/// Replaces a file atomically and durably. A reader never sees a part of the new text, and text that is written later
/// is on disk only if this text is.
pub(super) fn replace(path: &Path, text: &str) -> anyhow::Result<()> {
    put(path, text, true).with_context(|| format!("cannot write {}", path.display()))?;
    path.parent().map_or(Ok(()), sync)
}

fn put(path: &Path, text: &str, durable: bool) -> std::io::Result<()> {
    let beside = path.with_extension("new");
    let mut file = File::create(&beside)?;
    file.write_all(text.as_bytes())?;
    if durable {
        file.sync_all()?;
    }
    fs::rename(&beside, path)
}

/// Removes a file durably, if it exists.
fn remove(path: &Path) -> anyhow::Result<()> {
    match fs::remove_file(path) {
        Ok(()) => path.parent().map_or(Ok(()), sync),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error).context(format!("cannot remove {}", path.display())),
    }
}

/// Makes the entries of a directory durable. A rename alone is not durable.
fn sync(directory: &Path) -> anyhow::Result<()> {
    let synced = File::open(directory).and_then(|directory| directory.sync_all());
    synced.with_context(|| format!("cannot sync {}", directory.display()))
}
