//! Checks that the disk still holds what a running member relies on.
//!
//! The storage thread lists what should be there, which costs it nothing. Other threads check it. [`ExpectedFiles::faults`]
//! reads the epochs and a few kilobytes of the log and the newest snapshot. [`ExpectedFiles::scrub`] reads all that a start would.

use std::path::{Path, PathBuf};

use zk_jute::{Epoch, Zxid};

use crate::compression::Compression;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log::chain::{self, TornTail, VisitedTxn};
use crate::log::dump::{LogFileEnd, dump_log};
use crate::log::reader::{LogReader, NextRecord, OpenedLog};
use crate::log::tail::LogTail;
use crate::names::{ACCEPTED_EPOCH, CURRENT_EPOCH, Layout, parse_snapshot, snapshot_zxid};
use crate::purge::MIN_RETAIN;
use crate::record::epoch_file::{EpochFile, read_epoch};
use crate::recovery::judge::{LoadedHistory, NewestLogEnd};
use crate::snapshot::reader::{NullSink, load_within};
use crate::store::Store;

/// What every section of a snapshot ends with: the string "/".
const SEAL: [u8; 5] = [0, 0, 0, 1, b'/'];

/// What should be on disk. A check is valid only if the list is the same before and after it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExpectedFiles {
    pub(crate) layout: Layout,
    pub(crate) generation: u64,
    pub(crate) retention_cuts: u64,
    durable: Zxid,
    /// See [`crate::record::hard_state::HardState::epoch_ends`].
    epoch_ends: Vec<Zxid>,
    accepted: Epoch,
    current: Epoch,
    tail: Option<LogTail>,
    snapshot: Option<PathBuf>,
    max_record: usize,
}

impl<D: Disk> Store<D> {
    /// What this member relies on now; `None` if the directory must be read first.
    pub fn expected_files(&self) -> Option<ExpectedFiles> {
        self.health.ready().ok()?;
        Some(ExpectedFiles {
            layout: self.layout.clone(),
            generation: self.snapshots.generation(),
            retention_cuts: self.snapshots.retention_cuts(),
            durable: self.end.durable(),
            epoch_ends: self.record.epoch_ends().to_vec(),
            accepted: self.epochs.accepted(),
            current: self.epochs.current(),
            tail: self.end.durable_tail(),
            snapshot: self.snapshots.newest_verified(),
            max_record: self.cfg.max_record,
        })
    }
}

impl ExpectedFiles {
    /// True if a start would begin with the same snapshot and history. Damage that a scrub has found then still matters.
    pub fn starts_like(&self, other: &Self) -> bool {
        (self.generation, &self.snapshot) == (other.generation, &other.snapshot)
    }

    /// Reads the newest snapshot, and the logs from there to the last durable transaction. Returns the first damage.
    /// A purge or an append during the read can look like damage, so only a finding that repeats counts.
    pub fn scrub<D: Disk>(&self, disk: &D) -> Option<String> {
        self.read_all(disk).err().map(|error| error.to_string())
    }

    /// Reads the older snapshots that each purge keeps, and their logs. A start needs them if it finds the newest snapshot
    /// damaged. Returns what is damaged. [`crate::Fallback`] finds a file that is missing or ends early.
    pub fn scrub_older<D: Disk>(&self, disk: &D) -> Vec<String> {
        let Some(newest) = self.snapshot.as_deref().and_then(snapshot_zxid) else { return Vec::new() };

        let mut snapshots = files::list_snapshots(disk, &self.layout).unwrap_or_default();
        snapshots.retain(|snapshot| snapshot.zxid < newest);
        snapshots.truncate(MIN_RETAIN - 1);

        // These logs lead from the oldest of those snapshots to the logs that `scrub` reads.
        let logs = files::list_logs(disk, &self.layout).unwrap_or_default();
        let logs = chain::needed_after(&logs, snapshots.last().map_or(newest, |oldest| oldest.zxid));
        let logs = chain::unneeded_after(logs, newest);

        // A snapshot that ends early may be one that a Java server never finished.
        snapshots.retain(|named| check_seal(disk, &named.path).is_ok());

        let mut errors = Vec::new();
        for snapshot in &snapshots {
            errors.extend(load_within(disk, &snapshot.path, self.max_record, &mut NullSink).err());
        }
        for log in logs {
            errors.extend(Self::read_closed(disk, &log.path).err());
        }
        errors.retain(|error| {
            matches!(error, StoreError::Corrupt { .. } | StoreError::Io { action: "read", .. })
        });
        errors.iter().map(ToString::to_string).collect()
    }

    /// Reads a log that gets no more appends. An unfinished record at its end is no damage.
    fn read_closed<D: Disk>(disk: &D, log: &Path) -> Result<(), StoreError> {
        match dump_log(disk, log, &mut |_, _| {})? {
            LogFileEnd::Damaged { offset, what, cut_short: false, .. } => {
                Err(StoreError::corrupt(log, offset, what))
            }
            LogFileEnd::Damaged { .. } | LogFileEnd::Clean { .. } | LogFileEnd::Headless => Ok(()),
        }
    }

    fn read_all<D: Disk>(&self, disk: &D) -> Result<(), StoreError> {
        if let Some(snapshot) = &self.snapshot {
            load_within(disk, snapshot, self.max_record, &mut NullSink)?;
        }

        let after = self.snapshot.as_deref().and_then(snapshot_zxid);
        let from = after.unwrap_or(Zxid::ZERO);
        let logs = files::list_logs(disk, &self.layout)?;
        let logs = chain::needed_after(&logs, from);
        let logs = &logs[..logs.partition_point(|log| log.zxid <= self.durable)];

        let mut last = from;
        let mut epoch_ends = Vec::new();
        let walked = chain::walk(disk, logs, self.max_record, after, &mut |file, offset, visited| {
            let VisitedTxn::New(txn) = visited else { return Ok(()) };
            if txn.zxid().epoch() > last.epoch() {
                epoch_ends.push(last);
            }
            last = txn.zxid();
            // Only an error ends a walk, and a slow reader might never reach the end of a busy log.
            if last > self.durable {
                return Err(StoreError::corrupt(file, offset, "not durable yet"));
            }
            Ok(())
        });

        // A snapshot may cover the damaged end of the last log. A start still refuses it once a new epoch follows.
        let has_passed_durable = last > self.durable;
        if !has_passed_durable && let Some(TornTail { file, offset, what, .. }) = walked?.torn {
            return Err(StoreError::Corrupt { file, offset, what });
        }

        let loaded = LoadedHistory { from, last, epoch_ends: &epoch_ends, end: NewestLogEnd::Clean };
        match loaded.shortfall(self.durable, &self.epoch_ends) {
            Some(fault) => Err(StoreError::incomplete(&self.layout.log_dir, fault.to_string())),
            None => Ok(()),
        }
    }

    /// Makes the quick checks of the epoch files, the last durable transaction and the newest snapshot. Returns a text for each
    /// fault, which names its file.
    pub fn faults<D: Disk>(&self, disk: &D) -> Vec<String> {
        let checks = [
            self.check_epoch(disk, ACCEPTED_EPOCH, self.accepted),
            self.check_epoch(disk, CURRENT_EPOCH, self.current),
            self.check_tail(disk),
            self.snapshot.as_ref().map_or(Ok(()), |path| check_seal(disk, path)),
        ];
        checks.into_iter().filter_map(Result::err).collect()
    }

    fn check_epoch<D: Disk>(&self, disk: &D, name: &str, expected: Epoch) -> Result<(), String> {
        let file = self.layout.in_snap_dir(name);
        let found = match read_epoch(disk, file.clone()).map_err(|error| error.to_string())? {
            EpochFile::Holds(epoch) if epoch == expected => return Ok(()),
            // Never written yet.
            EpochFile::Missing if expected == Epoch::ZERO => return Ok(()),
            EpochFile::Holds(epoch) => format!("holds {epoch}"),
            EpochFile::Missing => "is missing".to_owned(),
            EpochFile::Unreadable(content) => format!("holds {content:?}"),
        };
        Err(format!("{} {found}, and it should be {expected}", file.display()))
    }

    fn check_tail<D: Disk>(&self, disk: &D) -> Result<(), String> {
        let Some(LogTail { file, offset, zxid }) = &self.tail else { return Ok(()) };
        let text = |error: StoreError| error.to_string();
        let found = match LogReader::open(disk, file, self.max_record).map_err(text)? {
            OpenedLog::Headless => "the file has no header".to_owned(),
            OpenedLog::Log(mut log) => match log.read_at(*offset).map_err(text)? {
                NextRecord::Txn { txn, .. } if txn.zxid() == *zxid => return Ok(()),
                NextRecord::Txn { txn, .. } => format!("{} is there", txn.zxid()),
                NextRecord::End(end) => format!("there is no record ({end:?})"),
            },
        };
        Err(format!("{} at byte {offset}: {found}, and it should be {zxid}", file.display()))
    }
}

fn read_last_bytes<D: Disk>(disk: &D, path: &Path) -> std::io::Result<[u8; SEAL.len()]> {
    let mut file = disk.open(path, false)?;
    let mut end = [0; SEAL.len()];
    let at = file.size()?.saturating_sub(end.len() as u64);
    file.read_at(at, &mut end)?;
    Ok(end)
}

/// Checks that a snapshot ends with a [`SEAL`]. A compressed one has other bytes there, so it passes.
fn check_seal<D: Disk>(disk: &D, path: &Path) -> Result<(), String> {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    if parse_snapshot(name).is_some_and(|(_, compression)| compression != Compression::None) {
        return Ok(());
    }

    match read_last_bytes(disk, path) {
        Ok(SEAL) => Ok(()),
        Ok(end) => Err(format!("{} ends with {end:?}, not with a seal", path.display())),
        Err(error) => Err(format!("{}: {error}", path.display())),
    }
}
