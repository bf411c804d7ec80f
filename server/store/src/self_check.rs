//! Checks that the disk still holds what a running member relies on: its epochs, the end of its log, and its newest
//! snapshot.
//!
//! The storage thread lists what should be there, which costs it nothing. Another thread checks it, and reads only a
//! few kilobytes.

use std::path::PathBuf;

use zk_jute::Epoch;

use crate::compression::Compression;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::log_reader::{LogReader, Next, Opened};
use crate::log_tail::LogTail;
use crate::names::{ACCEPTED_EPOCH, CURRENT_EPOCH, parse_snapshot};
use crate::recovery_epochs::{EpochFile, read_epoch};
use crate::store::Store;

/// What every section of a snapshot ends with: the string "/".
const SEAL: [u8; 5] = [0, 0, 0, 1, b'/'];

/// What should be on disk. A check is valid only if the list is the same before and after it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Claims {
    dir: PathBuf,
    accepted: Epoch,
    current: Epoch,
    tail: Option<LogTail>,
    snapshot: Option<PathBuf>,
    max_record: usize,
}

impl<D: Disk> Store<D> {
    /// What this member relies on now; `None` if the directory must be read first.
    pub fn claims(&self) -> Option<Claims> {
        self.ready().ok()?;
        let zxid = |path: &PathBuf| Some(parse_snapshot(path.file_name()?.to_str()?)?.0);
        Some(Claims {
            dir: self.layout.snap_dir.clone(),
            accepted: self.accepted,
            current: self.current,
            tail: self.tail.clone(),
            snapshot: self.verified.iter().max_by_key(|path| zxid(path)).cloned(),
            max_record: self.cfg.max_record,
        })
    }
}

impl Claims {
    /// All faults, one text each, with its file.
    pub fn faults<D: Disk>(&self, disk: &D) -> Vec<String> {
        let checks = [
            self.epoch(disk, ACCEPTED_EPOCH, self.accepted),
            self.epoch(disk, CURRENT_EPOCH, self.current),
            self.tail(disk),
            self.snapshot(disk),
        ];
        checks.into_iter().filter_map(Result::err).collect()
    }

    fn epoch<D: Disk>(&self, disk: &D, name: &str, expected: Epoch) -> Result<(), String> {
        let file = self.dir.join(name);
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

    fn tail<D: Disk>(&self, disk: &D) -> Result<(), String> {
        let Some(LogTail { file, offset, zxid }) = &self.tail else { return Ok(()) };
        let text = |error: StoreError| error.to_string();
        let found = match LogReader::open(disk, file, self.max_record).map_err(text)? {
            Opened::Headless => "the file has no header".to_owned(),
            Opened::Log(mut log) => match log.read_at(*offset).map_err(text)? {
                Next::Txn { txn, .. } if txn.zxid() == *zxid => return Ok(()),
                Next::Txn { txn, .. } => format!("{} is there", txn.zxid()),
                Next::End(end) => format!("there is no record ({end:?})"),
            },
        };
        Err(format!("{} at byte {offset}: {found}, and it should be {zxid}", file.display()))
    }

    fn snapshot<D: Disk>(&self, disk: &D) -> Result<(), String> {
        let Some(path) = &self.snapshot else { return Ok(()) };
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if parse_snapshot(name).is_some_and(|(_, compression)| compression != Compression::None) {
            return Ok(());
        }
        let read = || {
            let mut file = disk.open(path, false)?;
            let mut end = SEAL.map(|_| 0);
            let at = file.size()?.saturating_sub(end.len() as u64);
            file.read_at(at, &mut end)?;
            Ok::<_, std::io::Error>(end)
        };
        match read() {
            Ok(SEAL) => Ok(()),
            Ok(end) => Err(format!("{} ends with {end:?}, not with a seal", path.display())),
            Err(error) => Err(format!("{}: {error}", path.display())),
        }
    }
}
