//! Names of everything in a data directory (upstream `Util`, `SnapStream`, `FileTxnSnapLog`), and which of them are ours.
//!
//! Upstream ignores names that do not start with `log.` or `snapshot.`; our markers and temporary files keep to that,
//! so that a Java server can take a directory over at any time.

use std::path::{Path, PathBuf};

use zk_jute::Zxid;

use crate::compression::Compression;
use crate::config::StoreConfig;
use crate::disk::Disk;

pub(crate) const ACCEPTED_EPOCH: &str = "acceptedEpoch";
pub(crate) const CURRENT_EPOCH: &str = "currentEpoch";
/// Commit point of a snapshot installation; holds the snapshot's zxid in hexadecimal.
pub(crate) const INSTALLING: &str = "installing";
/// Written at an orderly stop; holds the last logged zxid in hexadecimal.
pub(crate) const CLEAN: &str = "clean";
/// Written at an orderly stop; holds the last zxid that is known to be committed, in hexadecimal. It is there twice, so
/// that damage shows. A stored marker may have it only once.
pub(crate) const COMMITTED: &str = "committed";
/// Holds the first zxid ever logged here, which proves that a log starting with it needs no snapshot.
pub(crate) const ORIGIN: &str = "origin";
/// Beside the snapshots; holds `dataLogDir`.
pub(crate) const LOGS_ELSEWHERE: &str = "logs-elsewhere";
/// Beside the logs. A history may have no log, so their absence alone proves nothing.
pub(crate) const LOGS_HERE: &str = "logs-here";
/// The hard state, beside the logs; see [`crate::record::hard_state`].
pub(crate) const HARD_STATE: &str = "promises";
/// Its second copy, beside the snapshots.
pub(crate) const HARD_STATE_COPY: &str = "promises-copy";
/// The identities of the snapshots and logs; see [`crate::record::identities`].
pub(crate) const IDENTITIES: &str = "identities";
/// The table of epochs, the match zxids and the fingerprints of snapshots; see [`crate::record::lineage`].
pub(crate) const LINEAGE: &str = "lineage";
/// The `lineage` as it was when the record of the history last changed.
pub(crate) const LINEAGE_COPY: &str = "lineage-copy";
/// The `lineage` of a snapshot that is being installed.
pub(crate) const STAGED_LINEAGE: &str = "lineage.staged";
/// Takes the place of the bit "copy" in the record, which `forceSync=no` does not have.
pub(crate) const COPIED: &str = "copied";
/// Describes the old data in its directory; see [`crate::retained::manifest`].
pub(crate) const MANIFEST: &str = "manifest";
/// Beginning of the name of a directory with a log that was damaged.
pub(crate) const DAMAGED: &str = "damaged-";
/// Space that is reserved for the small files above.
pub(crate) const RESERVE: &str = ".reserve";
/// Upstream's marker that an empty directory may be trusted.
pub(crate) const INITIALIZE: &str = "initialize";
/// An operator's fence: the member takes part in nothing. Holds the reason.
pub(crate) const FENCED: &str = "fenced";
/// Upstream's file with the member's id.
pub(crate) const MY_ID: &str = "myid";
/// The marker file of a member that begins again; see [`crate::retained::quarantine`].
pub(crate) const RESYNC: &str = "resync";
/// Beginning of the name of a directory with quarantined data.
pub(crate) const QUARANTINE: &str = "quarantine-";
/// Beginning of the name of a directory with a history that a leader never had; see [`crate::retained::keep`].
pub(crate) const KEPT: &str = "kept-";
/// Beginning of the name of a directory with the data before a restore; see [`crate::retained::replaced`].
pub(crate) const REPLACED: &str = "replaced-";
/// Holds the id of the last restore for which the member has given up its data.
pub(crate) const RESTORE_ID: &str = "restore-id";
/// A directory of old data until it is complete.
pub(crate) const KEEPING: &str = ".keeping";
/// Beginning of the name of a directory with transactions that were cut from the log.
pub(crate) const CUT: &str = "cut-";
/// End of the name of a quarantine inside `version-2` while files move into it, or out of it.
pub(crate) const MOVING: &str = ".moving";
/// The file that is about to replace one which the server may not write.
pub(crate) const REPLACING: &str = ".replacing";
const TMP: &str = ".tmp";
pub(crate) const RECEIVED: &str = ".snapshot.received.";
const INSTALL_TMP: &str = ".snapshot.installing";
const INSTALL_LOG_TMP: &str = ".log.installing";
const REPAIR_TMP: &str = ".log.refilling";

/// A file whose name carries a zxid.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Named {
    pub(crate) zxid: Zxid,
    pub(crate) path: PathBuf,
    pub(crate) compression: Compression,
}

/// Where the files of one member are.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Layout {
    /// `dataDir/version-2`.
    pub(crate) snap_dir: PathBuf,
    /// `dataLogDir/version-2`.
    pub(crate) log_dir: PathBuf,
    /// `dataDir`.
    pub(crate) data_root: PathBuf,
    /// `dataLogDir`.
    pub(crate) log_root: PathBuf,
}

impl Layout {
    pub(crate) fn new(cfg: &StoreConfig) -> Self {
        const VERSION_DIR: &str = "version-2";
        Self {
            snap_dir: cfg.data_dir.join(VERSION_DIR),
            log_dir: cfg.log_dir.join(VERSION_DIR),
            data_root: cfg.data_dir.clone(),
            log_root: cfg.log_dir.clone(),
        }
    }

    pub(crate) fn split(&self) -> bool {
        self.snap_dir != self.log_dir
    }

    /// The directories with data: one, or two if the logs have their own.
    pub(crate) fn data_dirs(&self) -> Vec<PathBuf> {
        let logs = self.split().then(|| self.log_dir.clone());
        [self.snap_dir.clone()].into_iter().chain(logs).collect()
    }

    /// Where the same files are in a quarantine.
    pub(crate) fn in_quarantine<D: Disk>(&self, disk: &D, name: &str) -> Self {
        let snap_dir = retained_root(disk, &self.snap_dir, name).join(name);
        let log_dir = retained_root(disk, &self.log_dir, name).join(name);
        Self { snap_dir, log_dir, ..self.clone() }
    }

    pub(crate) fn in_snap_dir(&self, name: &str) -> PathBuf {
        self.snap_dir.join(name)
    }

    pub(crate) fn initialize(&self) -> PathBuf {
        self.log_root.join(INITIALIZE)
    }

    pub(crate) fn log(&self, first: Zxid) -> PathBuf {
        self.log_dir.join(format!("log.{:x}", first.0))
    }

    pub(crate) fn snapshot(&self, zxid: Zxid) -> PathBuf {
        self.periodic_snapshot(zxid, Compression::None)
    }

    /// The name of a periodic snapshot; those of a leader are never compressed.
    pub(crate) fn periodic_snapshot(&self, zxid: Zxid, compression: Compression) -> PathBuf {
        self.snap_dir.join(compression.file_name(zxid))
    }

    /// Where a periodic snapshot grows. The generation keeps writers of a left role out of each other's files.
    pub(crate) fn snapshot_tmp(&self, zxid: Zxid, generation: u64) -> PathBuf {
        self.snap_dir.join(format!(".snapshot.{:x}.{generation}{TMP}", zxid.0))
    }

    /// A leader's snapshot that has arrived completely.
    pub(crate) fn received(&self, transfer: u64, zxid: Zxid) -> PathBuf {
        self.snap_dir.join(format!("{RECEIVED}{transfer}.{:x}{TMP}", zxid.0))
    }

    /// Where a snapshot that is to replace all history grows.
    pub(crate) fn install_tmp(&self) -> PathBuf {
        self.snap_dir.join(INSTALL_TMP)
    }

    /// Where the log grows that belongs to such a snapshot.
    pub(crate) fn install_log_tmp(&self) -> PathBuf {
        self.log_dir.join(INSTALL_LOG_TMP)
    }

    /// Where the log grows that replaces a damaged one.
    pub(crate) fn repair_tmp(&self) -> PathBuf {
        self.log_dir.join(REPAIR_TMP)
    }
}

/// `path` with `suffix` at the end of its file name.
pub(crate) fn suffixed(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// The directory in which the history of `dir`, a `version-2`, is retained under `name`. As a rule that is its parent. But the parent
/// of a link or a mount point is on another disk, which may be too small, so the history stays inside.
pub(crate) fn retained_root<'a, D: Disk>(disk: &D, dir: &'a Path, name: &str) -> &'a Path {
    let parent = dir.parent().unwrap_or(Path::new(""));
    // The directory may be older than the link or the mount.
    let stays_inside = disk.is_anchored(dir) && !disk.exists(&parent.join(name)).unwrap_or(false);
    if stays_inside { dir } else { parent }
}

/// The neighbour in which the next content of a small file is prepared.
pub(crate) fn tmp_of(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(TMP);
    PathBuf::from(name)
}

/// True for names that only an interrupted write of ours, or of upstream's epoch files, leaves behind.
pub(crate) fn is_leftover(name: &str) -> bool {
    let small = [
        ACCEPTED_EPOCH,
        CURRENT_EPOCH,
        INSTALLING,
        CLEAN,
        COMMITTED,
        ORIGIN,
        COPIED,
        RESTORE_ID,
        FENCED,
        RESYNC,
        INITIALIZE,
    ];
    match name.strip_suffix(TMP) {
        Some(stem) => {
            small.contains(&stem)
                || stem.starts_with(".snapshot.")
                || stem == RESERVE
                || stem.strip_prefix("cut.").and_then(parse_hex).is_some()
        }
        None => [INSTALL_TMP, INSTALL_LOG_TMP, REPAIR_TMP, REPLACING].contains(&name),
    }
}

/// True for the files from which a start builds the tree.
pub(crate) fn is_history(name: &str) -> bool {
    parse_log(name).is_some() || parse_snapshot(name).is_some() || name == ORIGIN
}

/// The beginning of an operator's reason, as much as a marker file holds.
pub(crate) fn shortened(reason: &str) -> &str {
    const REASON_MAX: usize = 1024;
    &reason[..reason.floor_char_boundary(REASON_MAX)]
}

/// The first zxid of `log.<hex>`.
pub(crate) fn parse_log(name: &str) -> Option<Zxid> {
    parse_hex(name.strip_prefix("log.")?)
}

/// The zxid in the name of the log at `path`.
pub(crate) fn log_name(path: &Path) -> Option<Zxid> {
    parse_log(path.file_name()?.to_str()?)
}

/// Zxid and compression of `snapshot.<hex>[.gz|.snappy]`.
pub(crate) fn parse_snapshot(name: &str) -> Option<(Zxid, Compression)> {
    let rest = name.strip_prefix("snapshot.")?;
    let (hex, compression) = match rest.split_once('.') {
        None => (rest, Compression::None),
        Some((hex, "gz")) => (hex, Compression::Gzip),
        Some((hex, "snappy")) => (hex, Compression::Snappy),
        Some(_) => return None,
    };
    Some((parse_hex(hex)?, compression))
}

pub(crate) fn snapshot_zxid(snapshot: &Path) -> Option<Zxid> {
    Some(parse_snapshot(snapshot.file_name()?.to_str()?)?.0)
}

/// A zxid in hexadecimal without prefix, as names and markers hold it.
pub(crate) fn parse_hex(text: &str) -> Option<Zxid> {
    let zxid = i64::from_str_radix(text, 16).ok()?;
    (zxid >= 0).then_some(Zxid(zxid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_parsed_as_upstream_writes_them_and_others_are_left_alone() {
        assert_eq!(parse_log("log.100000001"), Some(Zxid(0x1_0000_0001)));
        assert_eq!(parse_snapshot("snapshot.0"), Some((Zxid(0), Compression::None)));
        assert_eq!(parse_snapshot("snapshot.a.gz"), Some((Zxid(10), Compression::Gzip)));
        assert_eq!(parse_snapshot("snapshot.a.snappy"), Some((Zxid(10), Compression::Snappy)));
        for foreign in ["log.5.bak", "log.", "log.xyz", "log.ffffffffffffffff", "snapshot.a.b", "myid"] {
            assert_eq!((parse_log(foreign), parse_snapshot(foreign)), (None, None), "{foreign}");
        }
    }

    #[test]
    fn only_our_own_temporary_files_count_as_leftovers() {
        for ours in ["acceptedEpoch.tmp", "currentEpoch.tmp", ".snapshot.5.1.tmp", ".snapshot.installing"] {
            assert!(is_leftover(ours), "{ours}");
        }
        for foreign in ["log.5", "snapshot.5", "notes.tmp", "acceptedEpoch", ".reserve"] {
            assert!(!is_leftover(foreign), "{foreign}");
        }
    }
}
