//! Lists and deletes all forms of old data. These functions may run on any thread, and beside a server.

use std::path::{Path, PathBuf};

use super::quarantine::read_resync;
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::{COVERED, CUT, DAMAGED, KEPT, Layout, QUARANTINE, is_leftover};

/// One file, or the directories of one name in `dataDir` and `dataLogDir`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Aside {
    pub name: String,
    pub reason: &'static str,
    /// It may be the only copy of a write, so only a person deletes it.
    pub only_copy: bool,
    pub paths: Vec<PathBuf>,
}

/// The reason of `name`, and whether it may be an only copy. `inside` has the names in its directories.
fn classify(name: &str, inside: &[String]) -> Option<(&'static str, bool)> {
    let has = |prefix| inside.iter().any(|file| file.starts_with(prefix) && !file.ends_with(".tmp"));
    Some(match [KEPT, QUARANTINE, CUT, DAMAGED].into_iter().find(|prefix| name.starts_with(prefix)) {
        _ if is_leftover(name) => return None,
        Some(KEPT) => ("a history that the ensemble went on without", true),
        Some(QUARANTINE) if has(CUT) => {
            ("the data before a resync, with transactions that a leader lacked", true)
        }
        Some(QUARANTINE) if has(COVERED) => {
            ("the data before a resync; the leader had all its transactions", false)
        }
        Some(QUARANTINE) => {
            ("the data before a resync; no leader has proven that it has all its transactions", true)
        }
        Some(CUT) => ("the end of a log that a leader lacked", true),
        Some(_) => ("a damaged log; the history has its transactions", false),
        None if name.ends_with(".damaged") => ("a log before repair-log", true),
        None if name.contains(".of-server-") => ("a configuration of another member", false),
        None => return None,
    })
}

/// All old data, by name.
///
/// # Errors
/// [`StoreError::Io`] if a directory cannot be listed.
pub fn list_aside<D: Disk>(disk: &D, cfg: &StoreConfig) -> Result<Vec<Aside>, StoreError> {
    let Layout { data_root, log_root, log_dir, .. } = Layout::new(cfg);
    let mut found = std::collections::BTreeMap::<String, Vec<PathBuf>>::new();
    for dir in std::collections::BTreeSet::from([data_root, log_root, log_dir]) {
        let names = if files::exists(disk, &dir)? { files::list(disk, &dir)? } else { Vec::new() };
        for name in names.into_iter().filter(|name| classify(name, &[]).is_some()) {
            found.entry(name.clone()).or_default().push(dir.join(name));
        }
    }
    let describe = |(name, paths): (String, Vec<PathBuf>)| {
        let inside: Result<Vec<_>, _> = paths.iter().map(|path| disk.list(path)).collect();
        let (reason, only_copy) = classify(&name, &inside.unwrap_or_default().concat())?;
        Some(Aside { name, reason, only_copy, paths })
    };
    Ok(found.into_iter().filter_map(describe).collect())
}

/// Deletes the old data with this name or path.
///
/// # Errors
/// [`StoreError::Config`] if there is none, or its resync is under way; else [`StoreError::Io`].
pub fn discard<D: Disk>(disk: &D, cfg: &StoreConfig, name: &str) -> Result<(), StoreError> {
    let is_meant = |aside: &Aside| !name.is_empty() && aside.paths.iter().any(|path| path.ends_with(name));
    let Some(aside) = list_aside(disk, cfg)?.into_iter().find(is_meant) else {
        return Err(StoreError::Config {
            what: format!("there is no {name:?}; `zk-server aside` lists the names"),
        });
    };
    let name = aside.name;
    if read_resync(disk, &Layout::new(cfg))?.is_some_and(|resync| resync.quarantine == name) {
        let what = format!("{name} is what this member had before the resync that is under way");
        return Err(StoreError::Config { what });
    }
    for path in &aside.paths {
        if name.starts_with(KEPT) || name.starts_with(QUARANTINE) {
            // In this order, `covered` outlasts the data.
            files::list(disk, path)?
                .iter()
                .rev()
                .try_for_each(|file| files::remove(disk, &path.join(file)))?;
            disk.remove_dir(path).map_err(StoreError::io(path, "remove"))?;
        } else {
            files::remove(disk, path)?;
        }
        files::sync_dir(disk, path.parent().unwrap_or(Path::new("")))?;
    }
    Ok(())
}

/// Deletes the quarantines before the newest that can be no only copy, and returns their names.
///
/// # Errors
/// As [`discard`].
pub fn discard_older_quarantines<D: Disk>(disk: &D, cfg: &StoreConfig) -> Result<Vec<String>, StoreError> {
    let older =
        list_aside(disk, cfg)?.into_iter().filter(|aside| aside.name.starts_with(QUARANTINE)).rev().skip(1);
    let spare = older.filter(|aside| !aside.only_copy || crate::mutants::is_active("only_copy_discarded"));
    spare.map(|aside| discard(disk, cfg, &aside.name).map(|()| aside.name)).collect()
}
