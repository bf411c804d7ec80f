//! The manifest of a directory of retained data. The files there have the names that they had in `version-2`.
//!
//! With `dataLogDir`, a retained history has two directories of one name, and the one in `dataDir` has the
//! manifest. Names begin with `kept-` or `quarantine-` because 0.4.0 finds the directories by that, but the
//! manifest decides whether one may be the only copy of a write. Only a person deletes an only copy. A
//! directory without a manifest counts as one, so a failure to write the manifest loses no data. The
//! exception is `damaged-*`, the copy of a log that a repair has replaced, whose transactions the member's
//! history has.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use zk_jute::Zxid;

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::names::{KEEPING, MANIFEST, parse_hex};

/// The *manifest*: the file in a directory of retained data that says what the directory has.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct RetainedManifest {
    /// The name of the directory. If a user renames it to `version-2`, the manifest stays inside, and may later end up in a
    /// directory with other data. So it counts only under this name.
    pub(crate) name: String,
    pub(crate) reason: String,
    /// False only if another history provably has all its writes.
    pub(crate) only_copy: bool,
    /// The transactions are those after this zxid, up to `last`. Each is 0 if it is not known.
    pub(crate) after: Hex,
    pub(crate) last: Hex,
    /// The [`Disk::identity`] of the log that has replaced a damaged one.
    /// After a restore, a log of the same name can be of another history, and this tells the two apart.
    pub(crate) replaced_by: Option<i64>,
}

/// A zxid as logs and commands print it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Hex(pub(crate) Zxid);

impl From<Hex> for String {
    fn from(Hex(zxid): Hex) -> Self {
        zxid.to_string()
    }
}

impl TryFrom<String> for Hex {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.strip_prefix("0x").and_then(parse_hex).map(Self).ok_or("not a zxid")
    }
}

impl RetainedManifest {
    pub(crate) fn new(name: &str, reason: &str, last: Zxid) -> Self {
        Self {
            name: name.to_owned(),
            reason: reason.to_owned(),
            only_copy: true,
            after: Hex(Zxid::ZERO),
            last: Hex(last),
            replaced_by: None,
        }
    }

    /// Returns `None` if the manifest is missing, unreadable or damaged, or was written for a directory of another name.
    pub(crate) fn read<D: Disk>(disk: &D, dir: &Path) -> Option<Self> {
        let text = files::read_small(disk, &dir.join(MANIFEST)).ok()??;
        let manifest: Self = serde_json::from_str(&text).ok()?;
        dir.ends_with(&manifest.name).then_some(manifest)
    }

    /// Writes the manifest into `dir`. Only a failed fsync is an error, because a directory without a manifest is safe.
    pub(crate) fn write<D: Disk>(&self, disk: &D, dir: &Path) -> Result<(), StoreError> {
        let text = serde_json::to_string(self).expect("a manifest is plain JSON");
        match files::write_small(disk, &dir.join(MANIFEST), &text) {
            failed @ Err(StoreError::SyncFailed { .. }) => failed,
            _ => Ok(()),
        }
    }
}

/// Makes the directory `name` in `root`, unless it exists. It gets that name only when all that `fill` has written is durable.
pub(crate) fn create<D: Disk>(
    disk: &D,
    root: &Path,
    name: &str,
    fill: impl FnOnce(&Path) -> Result<(), StoreError>,
) -> Result<PathBuf, StoreError> {
    // Each directory is filled under this one temporary name.
    let partial = root.join(KEEPING);
    let dir = root.join(name);
    if !files::exists(disk, &dir)? {
        // An earlier process may have renamed `partial` without an fsync. A power cut must not undo that after the name is
        // reused.
        files::sync_dir(disk, root)?;
        disk.create_dir_all(&partial).map_err(StoreError::io(&partial, "create"))?;
        if let Err(error) = empty(disk, &partial).and_then(|()| fill(&partial)) {
            // Best effort: a full disk gets its space back, and the next attempt empties the directory too.
            let _ = empty(disk, &partial);
            return Err(error);
        }
        files::sync_dir(disk, &partial)?;
        files::rename(disk, &partial, &dir)?;
    }

    files::sync_dir(disk, root)?;
    Ok(dir)
}

/// Removes a directory of files if it exists, durably. The manifest goes last: without it, what a crash leaves would count as an
/// only copy, and stay.
pub(crate) fn remove<D: Disk>(disk: &D, dir: &Path) -> Result<(), StoreError> {
    if files::exists(disk, dir)? {
        empty(disk, dir)?;
        files::sync_dir(disk, dir)?;
        disk.remove_dir(dir).map_err(StoreError::io(dir, "remove"))?;
    }
    files::sync_dir(disk, dir.parent().unwrap_or(Path::new("")))
}

/// Removes the files in `dir`, the manifest last.
fn empty<D: Disk>(disk: &D, dir: &Path) -> Result<(), StoreError> {
    let mut names = files::list(disk, dir)?;
    names.sort_by_key(|name| name == MANIFEST);
    names.iter().try_for_each(|name| files::remove(disk, &dir.join(name)))
}
