//! The scrub: a thread reads all files that a start needs, slowly and past the page cache. It finds damage while the
//! member still has its tree in memory. The core then writes snapshots until no start needs the damaged file.

use std::fs::File;
use std::io;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::{Advice, fadvise};
use tracing::{error, info};
use zk_store::{Claims, Disk, DiskFile, DiskUsage, FileDisk};

use super::handle::StorageHandle;
use super::status::StorageStatus;

/// Self-checks from one scrub to the next.
const CHECKS_PER_SCRUB: u32 = 30;
/// A fifteenth of the 125 MB/s of a small cloud volume.
const BYTES_PER_SECOND: f64 = (8 << 20) as f64;
/// How often the thread looks for new files while one is damaged.
const REPAIR_POLL: Duration = Duration::from_millis(200);

/// The damage that the last scrub found, and the files that it read.
#[derive(Default)]
pub(super) struct Scrub(Mutex<Option<(String, Claims)>>);

impl Scrub {
    /// True from a finding until a scrub finds nothing.
    pub(super) fn is_damaged(&self) -> bool {
        self.0.lock().is_some()
    }

    /// The finding, unless newer files may have repaired it.
    pub(super) fn fault(&self, now: &Claims) -> Option<String> {
        self.0.lock().as_ref().filter(|(_, read)| read.starts_like(now)).map(|(fault, _)| fault.clone())
    }

    /// Runs for ever. It calls `changed` when [`Self::is_damaged`] has changed.
    pub(super) fn run(
        &self,
        check_interval: Duration,
        storage: &StorageHandle,
        status: &StorageStatus,
        changed: impl Fn(),
    ) {
        let period = check_interval * CHECKS_PER_SCRUB;
        let mut last = Instant::now();
        loop {
            sleep(if self.is_damaged() { REPAIR_POLL } else { period });
            let Some(claims) = storage.claims() else { continue };
            if self.fault(&claims).is_some() && last.elapsed() < period {
                continue;
            }
            let fault = claims.scrub(&SlowDisk);
            last = Instant::now();
            let is_confirmed = || {
                storage.claims().is_some_and(|now| now.starts_like(&claims) && now.scrub(&SlowDisk) == fault)
            };
            if fault.is_some() && !is_confirmed() {
                continue;
            }
            let before = std::mem::replace(&mut *self.0.lock(), fault.clone().map(|fault| (fault, claims)));
            match (before, fault) {
                (None, Some(fault)) => {
                    error!(fault, "scrub: a file is damaged, so this member writes its data again");
                    status.count_scrub_fault();
                }
                (Some(_), None) => info!("scrub: a start needs no damaged file any more"),
                _ => continue,
            }
            changed();
        }
    }
}

/// Reads from the device at [`BYTES_PER_SECOND`], and writes nothing.
#[derive(Clone)]
struct SlowDisk;

struct SlowFile(<FileDisk as Disk>::File);

fn read_only<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for SlowDisk {
    type File = SlowFile;

    fn open(&self, path: &Path, _write: bool) -> io::Result<SlowFile> {
        // If the file system does not take the advice, the scrub reads the cache.
        let _ = fadvise(File::open(path)?, 0, None, Advice::DontNeed);
        FileDisk.open(path, false).map(SlowFile)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        FileDisk.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        FileDisk.exists(path)
    }

    fn usage(&self, dir: &Path) -> io::Result<DiskUsage> {
        FileDisk.usage(dir)
    }

    fn create(&self, _path: &Path) -> io::Result<SlowFile> {
        read_only()
    }

    fn rename(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        read_only()
    }

    fn remove(&self, _path: &Path) -> io::Result<()> {
        read_only()
    }

    fn remove_dir(&self, _dir: &Path) -> io::Result<()> {
        read_only()
    }

    fn create_dir_all(&self, _dir: &Path) -> io::Result<()> {
        read_only()
    }

    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        read_only()
    }
}

impl DiskFile for SlowFile {
    fn read_at(&mut self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read_at(offset, buf)?;
        // The reserved end of a log costs the device nothing.
        if buf[..read].iter().take(1 << 12).any(|byte| *byte != 0) {
            sleep(Duration::from_secs_f64(read as f64 / BYTES_PER_SECOND));
        }
        Ok(read)
    }

    fn size(&mut self) -> io::Result<u64> {
        self.0.size()
    }

    fn write_at(&mut self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        read_only()
    }

    fn set_len(&mut self, _len: u64) -> io::Result<()> {
        read_only()
    }

    fn allocate(&mut self, _offset: u64, _len: u64) -> io::Result<()> {
        read_only()
    }

    fn sync(&mut self) -> io::Result<()> {
        read_only()
    }
}
