//! Lists and deletes retained data, also where it is stored as single files such as `cut.*` and `damaged.*`.
//! These functions may run on any thread, and beside a server.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use zk_jute::Zxid;
use zk_mutants::mutate;

use super::manifest::{self, Hex, RetainedManifest};
use super::quarantine::read_resync;
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::{CUT, DAMAGED, KEPT, Layout, QUARANTINE, REPLACED, is_leftover};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RetainedKind {
    /// A history that the ensemble went on without.
    Kept,
    /// The data before a resync, or data that a quorum has outvoted.
    Quarantine,
    /// The end of a log that a leader lacked.
    Cut,
    /// A damaged log, a configuration of another member, or the data before a restore.
    Other,
}

/// *Retained data*: files that a member no longer uses and keeps, as a rule in a directory beside
/// `version-2`. One value stands for the directories of one name in `dataDir` and `dataLogDir`, or for one
/// file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RetainedData {
    pub name: String,
    pub kind: RetainedKind,
    pub reason: String,
    /// It is an *only copy*: it may have a write that no other member has, so only a person may delete it.
    /// `discard` leaves that check to its callers.
    pub only_copy: bool,
    pub paths: Vec<PathBuf>,
    pub(crate) manifest: Option<RetainedManifest>,
}

/// What the name of retained data says about it, without a manifest.
pub(super) struct NameClass {
    kind: RetainedKind,
    reason: &'static str,
    pub(super) only_copy: bool,
}

/// Returns `None` if `name` is not that of retained data.
pub(super) fn classify(name: &str) -> Option<NameClass> {
    // An interrupted write can leave a file whose name looks like retained data, such as `cut.1a.tmp`.
    if is_leftover(name) {
        return None;
    }

    let (kind, reason, only_copy) = if name.starts_with(KEPT) {
        (RetainedKind::Kept, "a history that the ensemble went on without", true)
    } else if name.starts_with(QUARANTINE) {
        (RetainedKind::Quarantine, "the data before a resync", true)
    } else if name.starts_with(REPLACED) {
        (RetainedKind::Other, "the data before a restore in place", true)
    } else if name.starts_with(CUT) || name.starts_with("cut.") {
        (RetainedKind::Cut, "the end of a log that a leader lacked", true)
    } else if name.starts_with(DAMAGED) || name.starts_with("damaged.") {
        // The member keeps such a log only when a snapshot or the repaired log has its transactions.
        (RetainedKind::Other, "a corrupt log", false)
    } else if name.ends_with(".damaged") {
        // A user has run `repair-log --in-place`, and nothing proves that the new log has all that this one had.
        (RetainedKind::Other, "a log before repair-log", true)
    } else if name.contains(".of-server-") {
        (RetainedKind::Other, "a configuration of another member", false)
    } else {
        return None;
    };
    Some(NameClass { kind, reason, only_copy })
}

/// True if a file or a directory of this name is retained data.
#[cfg(unix)]
pub(crate) fn is_retained(name: &str) -> bool {
    classify(name).is_some()
}

/// All retained data, by name.
///
/// # Errors
/// [`StoreError::Io`] if a directory cannot be listed.
pub fn list_retained<D: Disk>(disk: &D, cfg: &StoreConfig) -> Result<Vec<RetainedData>, StoreError> {
    let Layout { data_root, log_root, snap_dir, log_dir } = Layout::new(cfg);
    // A link or a mount point has its retained histories inside. The directories with the manifests come first.
    let anchored = disk.is_anchored(&snap_dir).then_some(snap_dir);
    let mut listed = BTreeSet::new();
    let mut paths_by_name = BTreeMap::<String, Vec<PathBuf>>::new();
    for dir in [data_root].into_iter().chain(anchored).chain([log_root, log_dir]) {
        // Without `dataLogDir`, the two roots are the same directory.
        let is_new = listed.insert(dir.clone());
        if !is_new || !files::exists(disk, &dir)? {
            continue;
        }
        for name in files::list(disk, &dir)? {
            let path = dir.join(&name);
            paths_by_name.entry(name).or_default().push(path);
        }
    }
    Ok(paths_by_name.into_iter().filter_map(|(name, paths)| describe(disk, name, paths)).collect())
}

/// Returns `None` if `name` is not that of retained data. The name gives the kind. A manifest overrules its reason and
/// `only_copy`.
fn describe<D: Disk>(disk: &D, name: String, paths: Vec<PathBuf>) -> Option<RetainedData> {
    let NameClass { kind, reason, only_copy } = classify(&name)?;
    let manifest = RetainedManifest::read(disk, paths.first()?);
    let (reason, only_copy) = match &manifest {
        // A last zxid of 0 means that the end is not known.
        Some(RetainedManifest { reason, only_copy, last: Hex(Zxid::ZERO), .. }) => {
            (reason.clone(), *only_copy)
        }
        Some(own) => (format!("{}; it ends at {}", own.reason, own.last.0), own.only_copy),
        None => (reason.to_owned(), only_copy),
    };
    Some(RetainedData { name, kind, reason, only_copy, paths, manifest })
}

/// The retained data of one kind. Names with a time come oldest first. Empty if a directory cannot be listed.
pub fn retained_of_kind<D: Disk>(disk: &D, cfg: &StoreConfig, kind: RetainedKind) -> Vec<RetainedData> {
    list_retained(disk, cfg).into_iter().flatten().filter(|one| one.kind == kind).collect()
}

/// Deletes the retained data with this name or path.
///
/// # Errors
/// [`StoreError::Config`] if there is none, or its resync is under way; else [`StoreError::Io`].
pub fn discard<D: Disk>(disk: &D, cfg: &StoreConfig, name: &str) -> Result<(), StoreError> {
    let is_meant =
        |retained: &RetainedData| !name.is_empty() && retained.paths.iter().any(|path| path.ends_with(name));
    let Some(RetainedData { name, paths, .. }) = list_retained(disk, cfg)?.into_iter().find(is_meant) else {
        return Err(StoreError::Config {
            what: format!("there is no {name:?}; `zk-server aside` lists the names"),
        });
    };
    if read_resync(disk, &Layout::new(cfg))?.is_some_and(|resync| resync.owns(&name)) {
        let what = format!("{name} is what this member had before the resync that is under way");
        return Err(StoreError::Config { what });
    }

    // The first path has the manifest, so it goes last.
    for path in paths.iter().rev() {
        let is_directory = disk.list(path).is_ok();
        if is_directory {
            manifest::remove(disk, path)?;
        } else {
            files::remove_durably(disk, path)?;
        }
    }
    Ok(())
}

/// Deletes quarantines after a resync, and returns their names. The newest one stays, because a user may still need the data
/// that this resync has replaced. So does each that may be the only copy of a write.
///
/// # Errors
/// As [`discard`].
pub fn discard_older_quarantines<D: Disk>(disk: &D, cfg: &StoreConfig) -> Result<Vec<String>, StoreError> {
    let mut discarded = Vec::new();
    for older in retained_of_kind(disk, cfg, RetainedKind::Quarantine).into_iter().rev().skip(1) {
        let must_stay = older.only_copy;
        mutate!(crate::mutants::is_active("only_copy_discarded") => must_stay = false);
        if must_stay {
            continue;
        }
        discard(disk, cfg, &older.name)?;
        discarded.push(older.name);
    }
    Ok(discarded)
}
