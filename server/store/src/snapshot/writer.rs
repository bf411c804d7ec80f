//! Writing a snapshot file (upstream `FileSnap`, `SnapStream`).
//!
//! Format: header `ZKSN`, int version 2, long -1; the database as [`zk_jute::snapshot`] encodes it; a seal (long Adler-32
//! of everything so far, string "/"); then, each with a seal of its own, the digest and the last processed zxid.
//! The file is streamed in chunks, fsynced under a temporary name, and only then renamed: a file that is called a
//! snapshot is a complete one.

use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use zk_jute::snapshot::{SnapshotTail, begin_head, encode_acl, encode_end, encode_node};
use zk_jute::tree_snapshot::SnapshotSource;
use zk_jute::{Writer, Zxid};

use crate::compression::{Compression, Encoder};
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::names::Layout;

/// Bytes gathered before they are written: 256 KiB, plus one record.
const CHUNK: usize = 256 << 10;
/// Bytes after which a snapshot is synced while it is written. A log beside it on the same file system waits in its
/// fsyncs for what is dirty, and must never wait for a whole snapshot.
const SYNC_EVERY: u64 = 1 << 20;

/// The file header: magic, version 2, dbid -1.
pub(crate) const HEADER: [u8; 16] = *b"ZKSN\0\0\0\x02\xff\xff\xff\xff\xff\xff\xff\xff";

/// Writes periodic snapshots beside the storage thread. See [`crate::Store::begin_snapshot`].
#[derive(Clone, Debug)]
pub struct SnapshotWriter<D: Disk> {
    pub(crate) disk: D,
    pub(crate) layout: Layout,
    pub(crate) generation: u64,
    pub(crate) format: Format,
}

/// What a snapshot file may be beside its content.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Format {
    pub(crate) compression: Compression,
    /// It ends with the last processed zxid.
    pub(crate) last_processed: bool,
}

/// A complete and durable snapshot that waits for its name. See [`crate::Store::publish_snapshot`].
#[derive(Debug)]
#[must_use = "a snapshot counts only once it is published"]
pub struct PendingSnapshot {
    pub(crate) tmp: PathBuf,
    pub(crate) zxid: Zxid,
    pub(crate) generation: u64,
    pub(crate) compression: Compression,
    /// Length of the file in bytes.
    pub bytes: u64,
}

impl PendingSnapshot {
    /// The state it holds.
    pub const fn zxid(&self) -> Zxid {
        self.zxid
    }
}

impl<D: Disk> SnapshotWriter<D> {
    /// Writes and fsyncs the state of `source`, which is that at `zxid`, under a temporary name.
    ///
    /// # Errors
    /// [`StoreError::NoSpace`] and [`StoreError::Io`] concern this snapshot only; what was written is removed.
    pub fn write(&self, source: &dyn SnapshotSource, zxid: Zxid) -> Result<PendingSnapshot, StoreError> {
        let tmp = self.layout.snapshot_tmp(zxid, self.generation);
        match write_file(&self.disk, &tmp, source, zxid, self.format) {
            Ok(bytes) => {
                let (generation, compression) = (self.generation, self.format.compression);
                Ok(PendingSnapshot { tmp, zxid, generation, compression, bytes })
            }
            Err(error) => {
                // Best effort: recovery removes it as well.
                let _ = self.disk.remove(&tmp);
                Err(error)
            }
        }
    }
}

/// Writes and fsyncs a snapshot file and returns its length. The name is not durable yet.
pub(crate) fn write_file<D: Disk>(
    disk: &D,
    path: &Path,
    source: &dyn SnapshotSource,
    zxid: Zxid,
    format: Format,
) -> Result<u64, StoreError> {
    let file = disk.create(path).map_err(StoreError::io(path, "create"))?;
    write_to(file, path, source, zxid, format)
}

/// Hands the bytes of a snapshot file to `write`, chunk by chunk, and returns how many there were. Nothing is on disk.
///
/// # Errors
/// Whatever `write` returns.
pub fn stream_snapshot(
    source: &dyn SnapshotSource,
    zxid: Zxid,
    write: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> Result<u64, StoreError> {
    write_to(
        Pipe(write),
        Path::new("snapshot"),
        source,
        zxid,
        Format { compression: Compression::None, last_processed: true },
    )
}

/// A file that is written from its start to its end and never read.
struct Pipe<'a>(&'a mut dyn FnMut(&[u8]) -> io::Result<()>);

impl DiskFile for Pipe<'_> {
    fn write_at(&mut self, _offset: u64, data: &[u8]) -> io::Result<()> {
        (self.0)(data)
    }

    fn read_at(&mut self, _offset: u64, _buf: &mut [u8]) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn size(&mut self) -> io::Result<u64> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn set_len(&mut self, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn allocate(&mut self, _offset: u64, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// There is nothing to keep.
    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_to<F: DiskFile>(
    file: F,
    path: &Path,
    source: &dyn SnapshotSource,
    zxid: Zxid,
    format: Format,
) -> Result<u64, StoreError> {
    let mut tail = source.tail();
    assert!(
        tail.last_processed.is_none_or(|processed| processed == zxid),
        "a snapshot of {zxid} must not claim {:?}",
        tail.last_processed
    );
    tail.last_processed = tail.last_processed.filter(|_| format.last_processed);
    let mut out = SnapshotOutput::new(file, path, format.compression);
    let head = source.head();
    begin_head(&head, &mut out.chunk);
    for entry in head.acls {
        encode_acl(&entry, &mut out.chunk);
        out.flush_at(CHUNK)?;
    }

    let mut failed = None;
    let complete = source.visit_nodes(&mut |node| {
        encode_node(node, &mut out.chunk);
        match out.flush_at(CHUNK) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => {
                failed = Some(error);
                ControlFlow::Break(())
            }
        }
    });
    if let Some(error) = failed {
        return Err(error);
    }
    assert!(complete, "a snapshot source stops early only when it is told to");
    encode_end(&mut out.chunk);
    out.footers(tail)?;
    out.finish()
}

pub(super) struct SnapshotOutput<'a, F> {
    file: F,
    path: &'a Path,
    chunk: Vec<u8>,
    encoder: Encoder,
    offset: u64,
    /// Where the last sync ended.
    synced: u64,
    adler: simd_adler32::Adler32,
}

impl<'a, F: DiskFile> SnapshotOutput<'a, F> {
    pub(super) fn new(file: F, path: &'a Path, compression: Compression) -> Self {
        let (encoder, adler) = (Encoder::new(compression), simd_adler32::Adler32::new());
        Self { file, path, chunk: HEADER.to_vec(), encoder, offset: 0, synced: 0, adler }
    }

    /// Adds bytes of an encoded database. Returns the length of the file so far.
    pub(super) fn add(&mut self, bytes: &[u8]) -> Result<u64, StoreError> {
        self.chunk.extend_from_slice(bytes);
        self.flush_at(CHUNK).map(|()| self.offset)
    }

    /// Writes what was gathered if it is `limit` bytes or more.
    fn flush_at(&mut self, limit: usize) -> Result<(), StoreError> {
        if self.chunk.len() < limit {
            return Ok(());
        }
        self.adler.write(&self.chunk);
        self.encoder.encode(&mut self.chunk).map_err(StoreError::io(self.path, "compress"))?;
        self.write()
    }

    /// Writes the bytes of the file that were gathered.
    fn write(&mut self) -> Result<(), StoreError> {
        self.file.write_at(self.offset, &self.chunk).map_err(StoreError::io(self.path, "write"))?;
        self.offset += self.chunk.len() as u64;
        self.chunk.clear();
        if self.offset - self.synced >= SYNC_EVERY {
            self.sync()?;
        }
        Ok(())
    }

    /// Appends the checksum of everything so far, earlier seals included.
    fn seal(&mut self) -> Result<(), StoreError> {
        self.flush_at(0)?;
        let checksum = i64::from(self.adler.finish());
        let mut w = Writer::new(&mut self.chunk);
        w.i64(checksum);
        w.string("/");
        Ok(())
    }

    pub(super) fn footers(&mut self, tail: SnapshotTail) -> Result<(), StoreError> {
        self.seal()?;
        if let Some(digest) = tail.digest {
            SnapshotTail::encode_digest(digest, &mut Writer::new(&mut self.chunk));
            self.seal()?;
        }
        if let Some(zxid) = tail.last_processed {
            Writer::new(&mut self.chunk).i64(zxid.0);
            self.seal()?;
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.file.sync().map_err(StoreError::sync(self.path))?;
        self.synced = self.offset;
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<u64, StoreError> {
        self.flush_at(0)?;
        let encoder = std::mem::replace(&mut self.encoder, Encoder::Plain);
        self.chunk = encoder.finish().map_err(StoreError::io(self.path, "compress"))?;
        self.write()?;
        self.sync()?;
        Ok(self.offset)
    }
}
