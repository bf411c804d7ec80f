//! Reads `acceptedEpoch` and `currentEpoch`.

use std::path::PathBuf;

use zk_jute::Epoch;

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;

/// Each election adds one to the epoch, and a server that accepts one enters it unless that election fails.
const FAILED_ELECTIONS_MAX: u32 = 100;

/// What an epoch file holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum EpochFile {
    Missing,
    Holds(Epoch),
    Unreadable(String),
}

impl EpochFile {
    /// The epoch, or 0 if the file has none. Callers look for evidence of a later epoch, and such a file gives none.
    pub(crate) const fn or_zero(&self) -> Epoch {
        if let Self::Holds(epoch) = self { *epoch } else { Epoch::ZERO }
    }
}

/// The epoch that the file `path` holds, as the next start will read it; `None` if there is no such file.
///
/// # Errors
/// Why it cannot be read, or that it holds no epoch.
pub fn epoch_in<D: Disk>(disk: &D, path: PathBuf) -> Result<Option<Epoch>, StoreError> {
    match read_epoch(disk, path.clone())? {
        EpochFile::Missing => Ok(None),
        EpochFile::Holds(epoch) => Ok(Some(epoch)),
        unreadable @ EpochFile::Unreadable(_) => Err(StoreError::corrupt(&path, 0, describe(&unreadable))),
    }
}

/// Reads an epoch file: a decimal number, of which upstream reads the first line. Upstream writes -1 for a member that
/// has no history and may not vote with an empty one; that is epoch 0 here.
pub(crate) fn read_epoch<D: Disk>(disk: &D, path: PathBuf) -> Result<EpochFile, StoreError> {
    let Some(content) = files::read_small(disk, &path)? else { return Ok(EpochFile::Missing) };
    let line = content.lines().next().unwrap_or_default().trim();
    Ok(match line.parse::<i64>() {
        Ok(-1) => EpochFile::Holds(Epoch::ZERO),
        Ok(value) => Epoch::try_from(value).map_or(EpochFile::Unreadable(content), EpochFile::Holds),
        Err(_) => EpochFile::Unreadable(content),
    })
}

pub(crate) fn describe(file: &EpochFile) -> String {
    match file {
        EpochFile::Missing => "the file is missing".to_owned(),
        EpochFile::Holds(epoch) => format!("the file holds {epoch}"),
        EpochFile::Unreadable(content) => format!("{content:?} is not an epoch"),
    }
}

/// Returns the highest epoch that the member may have promised to a leader. `recorded` is the accepted epoch of its hard state.
///
/// The file `acceptedEpoch` has no checksum, and this server never lets it get ahead of the hard state. Only a Java server does,
/// which has used the directory since. So the file counts only as far as such a server can have got beyond the last epoch of which
/// there is another trace. A higher number is damage. It would move the ensemble to that epoch, or keep the member out.
pub(crate) fn promised_epoch(recorded: Option<Epoch>, epoch_files: &[EpochFile; 2]) -> Epoch {
    let [accepted_in_file, current_in_file] = epoch_files.each_ref().map(EpochFile::or_zero);
    let Some(recorded) = recorded else { return accepted_in_file.max(current_in_file) };

    let reachable = recorded.max(current_in_file).get().saturating_add(FAILED_ELECTIONS_MAX);
    let is_damaged = accepted_in_file.get() > reachable;
    if is_damaged { recorded } else { recorded.max(accepted_in_file) }
}
