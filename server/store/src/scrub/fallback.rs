//! Watches the files that a start falls back on if it finds the newest snapshot damaged: the older snapshots, and their logs.
//!
//! Only a comparison with an earlier list shows that one is gone or cut short. The files alone do not, because a Java server
//! leaves unfinished files too, and users remove old ones before a start.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::disk::{Disk, DiskFile};
use crate::files;
use crate::log::chain::needed_after;
use crate::names::Named;
use crate::purge::MIN_RETAIN;
use crate::scrub::self_check::ExpectedFiles;

/// The snapshots that each purge keeps, and the closed logs from the oldest of them on.
#[derive(Clone, Debug, Default)]
pub struct Fallback {
    /// The generation of the store, and how often lack of space has cut its retention.
    era: (u64, u64),
    snapshots: Vec<Named>,
    logs: Vec<Named>,
    lengths: BTreeMap<PathBuf, u64>,
}

impl Fallback {
    /// Returns the present list, and a text for each file of this list that is gone or shorter although no purge removes it.
    /// A finding counts only if the store has the same generation afterwards, which a second call with new `expected_files` shows.
    pub fn compare<D: Disk>(&self, disk: &D, expected_files: &ExpectedFiles) -> (Self, Vec<String>) {
        let snapshots = files::list_snapshots(disk, &expected_files.layout);
        let logs = files::list_logs(disk, &expected_files.layout);
        let (Ok(snapshots), Ok(logs)) = (snapshots, logs) else {
            return (self.clone(), Vec::new());
        };

        // A cut, an installation and a recovery remove and shorten files, and so does a purge on a full volume.
        let era = (expected_files.generation, expected_files.retention_cuts);
        let earlier = if self.era == era { self } else { &Self::default() };
        let snapshots = union(snapshots, &earlier.snapshots);
        let logs = union(logs, &earlier.logs);

        let kept_snapshots = &snapshots[snapshots.len().saturating_sub(MIN_RETAIN)..];
        let Some(oldest) = kept_snapshots.first() else { return (Self::default(), Vec::new()) };
        let logs = needed_after(&logs, oldest.zxid);
        let closed_logs = &logs[..logs.len().saturating_sub(1)];

        let mut lengths = BTreeMap::new();
        let mut findings = Vec::new();
        for named in kept_snapshots.iter().chain(closed_logs) {
            let length = disk.open(&named.path, false).and_then(|mut file| file.size());
            if let Some(before) = earlier.lengths.get(&named.path) {
                findings.extend(describe_loss(&named.path, *before, &length));
            }
            if let Ok(length) = length {
                lengths.insert(named.path.clone(), length);
            }
        }

        let snapshots = measured(kept_snapshots, &lengths);
        let logs = measured(closed_logs, &lengths);
        (Self { era, snapshots, logs, lengths }, findings)
    }
}

/// Returns a text if the file at `path`, which had `before` bytes, is shorter or missing.
fn describe_loss(path: &Path, before: u64, length: &io::Result<u64>) -> Option<String> {
    let file = path.display();
    match length {
        Ok(now) if *now < before => Some(format!("{file} had {before} bytes, and has {now}")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Some(format!("{file} is missing")),
        Ok(_) | Err(_) => None,
    }
}

/// Returns those of `all` that have a length.
fn measured(all: &[Named], lengths: &BTreeMap<PathBuf, u64>) -> Vec<Named> {
    all.iter().filter(|named| lengths.contains_key(&named.path)).cloned().collect()
}

/// Returns the files of both lists, oldest first.
fn union(mut listed: Vec<Named>, earlier: &[Named]) -> Vec<Named> {
    listed.extend_from_slice(earlier);
    listed.sort_by(|one, other| (one.zxid, &one.path).cmp(&(other.zxid, &other.path)));
    listed.dedup();
    listed
}
