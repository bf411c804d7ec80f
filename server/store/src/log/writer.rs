//! Writing the log (upstream `FileTxnLog`, `FilePadding`): records gather in memory and go to disk in one write.
//!
//! A log's header and its name are durable before its first record is: a crash can lose records that were never
//! synced, never the file that holds synced ones. Space is reserved ahead, and zeros are written ahead of short
//! appends, so that most syncs change no metadata.

use std::path::Path;
use std::sync::Arc;

use zk_jute::Zxid;

use crate::config::{MAX_UNSYNCED, StoreConfig};
use crate::disk::{Disk, DiskFile, is_no_space};
use crate::error::StoreError;
use crate::files;
use crate::log::padding::{self, BLOCK};
use crate::log::reader::{HEADER, encode_record, record_len};
use crate::log::tail::LogTail;
use crate::names::Layout;

/// Gathered bytes that are written without waiting for a sync: 1 MiB.
const FLUSH_AT: usize = 1 << 20;
/// Space is reserved once less than this is left (upstream: 4 KiB).
const MARGIN: u64 = 4096;
/// A log that reserves no space counts as extended after this many bytes at most.
const UNRESERVED_STEP: u64 = 64 << 20;
/// The first write into a reserved block changes metadata, and its sync commits the journal of the file system. So a write of at most
/// [`SHORT_WRITE`] bytes prepares this much behind it. Longer writes would gain little, and double the bytes for the disk.
/// Direct I/O gains nothing beyond this on ext4 and XFS.
const PREPARED_AHEAD: u64 = 256 << 10;
const SHORT_WRITE: usize = 32 << 10;

/// Appends to the newest log.
pub(crate) struct LogWriter<D: Disk> {
    disk: D,
    layout: Layout,
    prealloc: u64,
    force_sync: bool,
    open: Option<OpenLog<D::File>>,
    /// Encoded records that are not written yet: at most [`FLUSH_AT`] and one record.
    pending: Vec<u8>,
    /// Bytes appended since the last sync: at most [`MAX_UNSYNCED`] or one record.
    unsynced: u64,
    since_roll: u64,
    extended: bool,
    /// A log that was deleted while it was open, and is written again.
    rewritten: Option<Arc<Path>>,
}

struct OpenLog<F> {
    file: F,
    path: Arc<Path>,
    /// Where the next byte goes.
    position: u64,
    /// Where the last extension ends.
    reach: u64,
    /// Where the prepared space ends.
    prepared: u64,
    /// False without `preAllocSize`, and once reserving failed, which is only slower.
    reserves: bool,
}

impl<D: Disk> LogWriter<D> {
    pub(crate) fn new(disk: D, layout: Layout, cfg: &StoreConfig) -> Self {
        Self {
            disk,
            layout,
            prealloc: cfg.prealloc_bytes,
            force_sync: cfg.force_sync,
            open: None,
            pending: Vec::new(),
            unsynced: 0,
            since_roll: 0,
            extended: false,
            rewritten: None,
        }
    }

    /// Forgets the open log and what was not written.
    pub(crate) fn reset(&mut self) {
        self.open = None;
        self.pending.clear();
        self.unsynced = 0;
        self.since_roll = 0;
    }

    pub(crate) const fn bytes_since_roll(&self) -> u64 {
        self.since_roll
    }

    pub(crate) const fn take_extended(&mut self) -> bool {
        std::mem::replace(&mut self.extended, false)
    }

    pub(crate) const fn take_rewritten(&mut self) -> Option<Arc<Path>> {
        self.rewritten.take()
    }

    /// True if a record would go into a new file.
    pub(crate) const fn is_closed(&self) -> bool {
        self.open.is_none()
    }

    /// Returns where the record goes.
    pub(crate) fn append(&mut self, zxid: Zxid, body: &[u8]) -> Result<Option<LogTail>, StoreError> {
        if self.open.is_none() {
            self.open = Some(self.create(zxid)?);
            self.extended = true;
        }
        let len = record_len(body);
        if self.unsynced > 0 && self.unsynced + len > MAX_UNSYNCED {
            self.sync()?;
        }
        let tail = self.open.as_ref().map(|log| {
            let offset = log.position + self.pending.len() as u64;
            LogTail { file: Arc::clone(&log.path), offset, zxid }
        });
        encode_record(body, &mut self.pending);
        self.unsynced += len;
        self.since_roll += len;
        if self.pending.len() >= FLUSH_AT {
            self.flush()?;
        }
        Ok(tail)
    }

    /// Makes everything appended durable.
    pub(crate) fn sync(&mut self) -> Result<(), StoreError> {
        self.flush()?;
        if let Some(log) = &mut self.open
            && self.unsynced > 0
            && self.force_sync
        {
            log.file.sync().map_err(StoreError::sync(&log.path))?;
        }
        self.unsynced = 0;
        self.rewrite_if_deleted()
    }

    /// Writes to a deleted file succeed, and are lost when the process ends. The open file still has all records.
    fn rewrite_if_deleted(&mut self) -> Result<(), StoreError> {
        let Some(log) = &mut self.open else { return Ok(()) };
        if files::exists(&self.disk, &log.path)? {
            return Ok(());
        }
        let (dir, tmp) = (&self.layout.log_dir, self.layout.install_log_tmp());
        self.disk.create_dir_all(dir).map_err(StoreError::io(dir, "create"))?;
        let copy = log.copy_to(&self.disk, &tmp).inspect_err(|_| {
            // Best effort: recovery removes it as well.
            let _ = self.disk.remove(&tmp);
        })?;
        files::rename(&self.disk, &tmp, &log.path)?;
        files::sync_dir(&self.disk, dir)?;
        (log.file, log.reach, log.prepared) = (copy, log.position, log.position);
        self.rewritten = Some(Arc::clone(&log.path));
        Ok(())
    }

    /// Syncs and closes; the next append begins a new file.
    pub(crate) fn roll(&mut self) -> Result<(), StoreError> {
        self.sync()?;
        self.cut_padding()?;
        self.reset();
        Ok(())
    }

    /// Gives the reserved space back. Everything must be synced.
    pub(crate) fn cut_padding(&mut self) -> Result<(), StoreError> {
        let Some(log) = &mut self.open else { return Ok(()) };
        (log.reach, log.prepared) = (log.position, log.position);
        padding::cut(&mut log.file, &log.path, log.position)
    }

    fn create(&self, first: Zxid) -> Result<OpenLog<D::File>, StoreError> {
        let path: Arc<Path> = self.layout.log(first).into();
        self.create_at(&path).inspect_err(|_| {
            // Best effort: recovery removes a log without records as well.
            let _ = self.disk.remove(&path);
        })
    }

    fn create_at(&self, path: &Arc<Path>) -> Result<OpenLog<D::File>, StoreError> {
        let mut file = self.disk.create(path).map_err(StoreError::io(path, "create"))?;
        file.write_at(0, &HEADER).map_err(StoreError::io(path, "write"))?;
        let (position, reserves) = (HEADER.len() as u64, self.prealloc > 0);
        let mut log = OpenLog { file, path: Arc::clone(path), position, reach: 0, prepared: BLOCK, reserves };
        log.extend(step(&self.disk, &self.layout, self.prealloc))?;
        log.file.sync().map_err(StoreError::sync(path))?;
        files::sync_dir(&self.disk, &self.layout.log_dir)?;
        Ok(log)
    }

    fn flush(&mut self) -> Result<(), StoreError> {
        let Some(log) = &mut self.open else { return Ok(()) };
        if self.pending.is_empty() {
            return Ok(());
        }
        let end = log.position + self.pending.len() as u64;
        if end + MARGIN > log.reach {
            let step = step(&self.disk, &self.layout, self.prealloc);
            log.extend((end + MARGIN - log.reach).next_multiple_of(step))?;
            self.extended = true;
        }
        log.file.write_at(log.position, &self.pending).map_err(StoreError::io(&log.path, "write"))?;
        log.position = end;
        if self.force_sync && self.pending.len() <= SHORT_WRITE {
            log.prepare()?;
        }
        self.pending.clear();
        self.pending.shrink_to(2 * FLUSH_AT);
        Ok(())
    }
}

impl<F: DiskFile> OpenLog<F> {
    fn copy_to<D: Disk<File = F>>(&mut self, disk: &D, to: &Path) -> Result<F, StoreError> {
        let mut copy = disk.create(to).map_err(StoreError::io(to, "create"))?;
        let mut chunk = vec![0; files::WINDOW];
        for at in (0..self.position).step_by(files::WINDOW) {
            let len = (self.position - at).min(files::WINDOW as u64) as usize;
            let read =
                self.file.read_at(at, &mut chunk[..len]).map_err(StoreError::io(&self.path, "read"))?;
            copy.write_at(at, &chunk[..read]).map_err(StoreError::io(to, "write"))?;
        }
        copy.sync().map_err(StoreError::sync(to))?;
        Ok(copy)
    }

    /// A file system that reserves no space may be full here, which is only slower.
    fn prepare(&mut self) -> Result<(), StoreError> {
        if !self.reserves || self.position <= self.prepared {
            return Ok(());
        }
        self.prepared = (self.position + PREPARED_AHEAD).next_multiple_of(BLOCK).min(self.reach);
        match self.file.prepare(self.position, self.prepared - self.position) {
            Err(error) if is_no_space(&error) => Ok(()),
            other => other.map_err(StoreError::io(&self.path, "write")),
        }
    }

    /// A full disk only ends the reserving: what is left of it is still good for records.
    fn extend(&mut self, len: u64) -> Result<(), StoreError> {
        if self.reserves {
            match self.file.allocate(self.reach, len) {
                Err(error) if is_no_space(&error) => self.reserves = false,
                other => other.map_err(StoreError::io(&self.path, "allocate space for"))?,
            }
        }
        self.reach += len;
        Ok(())
    }
}

fn step<D: Disk>(disk: &D, layout: &Layout, prealloc: u64) -> u64 {
    padding::step(disk, &layout.log_dir, if prealloc == 0 { UNRESERVED_STEP } else { prealloc })
}
