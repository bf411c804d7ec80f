//! The file operations that the parts of the store share. Each [`StoreError`] from here names its file.
//!
//! - [`write_small`] and [`replace`] put a new file in the place of an old one. A crash leaves one of the
//!   two, and the new one is durable when they return.
//! - [`open_to_change`] is for a file that is changed in place, such as `lineage`. That is not atomic, so the
//!   reader of such a file must recognize a torn write.
//! - [`remove`], [`rename`], [`write_whole`] and [`copy_file`] do not sync the directory. The caller does
//!   that with [`sync_dir`].
//! - [`Window`] reads a file of any size, also one with unreadable sectors.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use zk_jute::Zxid;

use crate::compression::Compression;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::names::{self, Layout, Named};
use crate::zeros;

/// The most bytes that [`read_small_bytes`] reads.
const MAX_SMALL_FILE: usize = 4096;

pub(crate) fn sync_dir<D: Disk>(disk: &D, dir: &Path) -> Result<(), StoreError> {
    disk.sync_dir(dir).map_err(StoreError::sync(dir))
}

pub(crate) fn exists<D: Disk>(disk: &D, path: &Path) -> Result<bool, StoreError> {
    disk.exists(path).map_err(StoreError::io(path, "look up"))
}

/// A file that cannot be measured counts as empty: a purge may have removed it.
pub(crate) fn length_or_zero<D: Disk>(disk: &D, path: &Path) -> u64 {
    disk.open(path, false).and_then(|mut file| file.size()).unwrap_or(0)
}

pub(crate) fn remove<D: Disk>(disk: &D, path: &Path) -> Result<(), StoreError> {
    disk.remove(path).map_err(StoreError::io(path, "remove"))
}

pub(crate) fn rename<D: Disk>(disk: &D, from: &Path, to: &Path) -> Result<(), StoreError> {
    disk.rename(from, to).map_err(StoreError::io(to, "rename to"))
}

/// Removes a file if it is there, durably. Returns whether it was.
pub(crate) fn remove_durably<D: Disk>(disk: &D, path: &Path) -> Result<bool, StoreError> {
    if !exists(disk, path)? {
        return Ok(false);
    }
    remove(disk, path)?;
    sync_dir(disk, path.parent().unwrap_or(Path::new("")))?;
    Ok(true)
}

pub(crate) fn list<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<String>, StoreError> {
    disk.list(dir).map_err(StoreError::io(dir, "list"))
}

/// Logs of a directory, oldest first.
pub(crate) fn list_logs<D: Disk>(disk: &D, layout: &Layout) -> Result<Vec<Named>, StoreError> {
    let names = list(disk, &layout.log_dir)?;
    let mut logs: Vec<Named> = names
        .iter()
        .filter_map(|name| {
            let path = layout.log_dir.join(name);
            Some(Named { zxid: names::parse_log(name)?, path, compression: Compression::None })
        })
        .collect();
    logs.sort_by_key(|log| log.zxid);
    Ok(logs)
}

/// Snapshots of a directory, newest first, good or not.
pub(crate) fn list_snapshots<D: Disk>(disk: &D, layout: &Layout) -> Result<Vec<Named>, StoreError> {
    let names = list(disk, &layout.snap_dir)?;
    let mut snapshots: Vec<Named> = names
        .iter()
        .filter_map(|name| {
            let (zxid, compression) = names::parse_snapshot(name)?;
            Some(Named { zxid, path: layout.snap_dir.join(name), compression })
        })
        .collect();
    snapshots.sort_by_key(|snapshot| (std::cmp::Reverse(snapshot.zxid), snapshot.compression));
    Ok(snapshots)
}

/// As [`read_small_bytes`], as text. Bytes that are not UTF-8 become replacement characters.
pub(crate) fn read_small<D: Disk>(disk: &D, path: &Path) -> Result<Option<String>, StoreError> {
    Ok(read_small_bytes(disk, path)?.map(|content| String::from_utf8_lossy(&content).into_owned()))
}

/// The first [`MAX_SMALL_FILE`] bytes of a file, or `None` if there is no such file. A longer file is no
/// error.
pub(crate) fn read_small_bytes<D: Disk>(disk: &D, path: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    read_start(disk, path, MAX_SMALL_FILE)
}

/// The first `len_max` bytes of a file, or `None` if there is no such file.
pub(crate) fn read_start<D: Disk>(
    disk: &D,
    path: &Path,
    len_max: usize,
) -> Result<Option<Vec<u8>>, StoreError> {
    let mut file = match disk.open(path, false) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(StoreError::io(path, "open"))?,
    };

    let mut content =
        vec![0; file.size().map_err(StoreError::io(path, "measure"))?.min(len_max as u64) as usize];
    let len = file.read_at(0, &mut content).map_err(StoreError::io(path, "read"))?;
    content.truncate(len);
    Ok(Some(content))
}

/// Replaces a small file so that a crash at any point leaves the old or the new content, and returns only
/// when the new one is durable: write beside it, fsync, rename over it, fsync the directory.
pub(crate) fn write_small<D: Disk>(disk: &D, path: &Path, content: &str) -> Result<(), StoreError> {
    write_small_like(disk, path, content, None)
}

/// As [`write_small`]. The users who may read `model` may also read the new file.
pub(crate) fn write_small_like<D: Disk>(
    disk: &D,
    path: &Path,
    content: &str,
    model: Option<&Path>,
) -> Result<(), StoreError> {
    let tmp = names::tmp_of(path);
    let written = write_whole(disk, &tmp, content.as_bytes());
    if let Err(error) = written {
        // Best effort: on a full disk the leftover takes space, and recovery removes it anyway.
        let _ = disk.remove(&tmp);
        return Err(error);
    }

    if let Some(model) = model {
        disk.share_like(&tmp, model);
    }
    rename(disk, &tmp, path)?;
    sync_dir(disk, path.parent().unwrap_or(Path::new("")))
}

/// Writes and fsyncs a whole file; its name is not durable yet.
pub(crate) fn write_whole<D: Disk>(disk: &D, path: &Path, data: &[u8]) -> Result<(), StoreError> {
    let mut file = disk.create(path).map_err(StoreError::io(path, "create"))?;
    file.write_at(0, data).map_err(StoreError::io(path, "write"))?;
    file.sync().map_err(StoreError::sync(path))
}

/// Copies and fsyncs a file. The zeros that end a preallocated log take no space in the copy.
pub(crate) fn copy_file<D: Disk>(disk: &D, mut source: Window<D::File>, to: &Path) -> Result<(), StoreError> {
    let mut copy = disk.create(to).map_err(StoreError::io(to, "create"))?;
    for offset in (0..source.size()).step_by(WINDOW) {
        let chunk = source.get(offset, WINDOW)?;
        if let Some(last) = chunk.iter().rposition(|byte| *byte != 0) {
            copy.write_at(offset, &chunk[..=last]).map_err(StoreError::io(to, "write"))?;
        }
    }
    copy.set_len(source.size()).map_err(StoreError::io(to, "resize"))?;
    copy.sync().map_err(StoreError::sync(to))
}

/// True if an operation has failed for lack of permission. A run as root or a backup tool can leave files
/// with another owner or mode.
pub(crate) fn is_denied<T>(result: &io::Result<T>) -> bool {
    result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}

/// Opens a file to change it in place. If this process may only read it, a copy takes its place first.
pub(crate) fn open_to_change<D: Disk>(disk: &D, path: &Path) -> Result<D::File, StoreError> {
    let for_writing = true;
    let mut opened = disk.open(path, for_writing);
    if is_denied(&opened) {
        replace(disk, path, |copy| copy_file(disk, Window::open(disk, path)?, copy))?;
        opened = disk.open(path, for_writing);
    }
    opened.map_err(StoreError::io(path, "open"))
}

/// Opens a file for an fsync. If this process may not write the file, it opens it for reading, which is
/// enough for that.
pub(crate) fn open_to_sync<D: Disk>(disk: &D, path: &Path) -> io::Result<D::File> {
    let for_writing = true;
    let opened = disk.open(path, for_writing);
    if is_denied(&opened) { disk.open(path, !for_writing) } else { opened }
}

/// Replaces `path` durably by the file that `write` creates and syncs. A crash leaves the old file or the new
/// one.
pub(crate) fn replace<D: Disk, T>(
    disk: &D,
    path: &Path,
    write: impl FnOnce(&Path) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let tmp = path.with_file_name(names::REPLACING);
    let written = write(&tmp).inspect_err(|_| {
        // Best effort: recovery removes it as well.
        let _ = disk.remove(&tmp);
    })?;
    rename(disk, &tmp, path)?;
    sync_dir(disk, path.parent().unwrap_or(Path::new("")))?;
    Ok(written)
}

/// What a marker file says.
pub(crate) enum MarkerContent {
    Absent,
    At(Zxid),
    Unreadable { path: PathBuf, content: String },
}

/// Reads a file that holds a zxid in hexadecimal.
pub(crate) fn read_marker<D: Disk>(disk: &D, path: PathBuf) -> Result<MarkerContent, StoreError> {
    let Some(content) = read_small(disk, &path)? else { return Ok(MarkerContent::Absent) };
    Ok(match names::parse_hex(content.trim()) {
        Some(zxid) => MarkerContent::At(zxid),
        None => MarkerContent::Unreadable { path, content },
    })
}

/// Reads a file through a buffer of [`WINDOW`] bytes, so that a small read seldom needs a system call, and a
/// huge file needs little memory. It is fastest if the offsets grow.
pub(crate) struct Window<F> {
    file: F,
    path: PathBuf,
    buf: Vec<u8>,
    /// The offset of `buf` in the file.
    start: u64,
    size: u64,
    /// Sectors that cannot be read count as zeros.
    is_lenient: bool,
    /// A lenient read has failed, and was repeated sector by sector.
    pub(crate) has_unreadable: bool,
    /// The numbers of the sectors that a lenient read has replaced with zeros.
    zeroed: BTreeSet<u64>,
}

/// Bytes that a disk writes as a whole, at least.
pub(crate) const SECTOR: u64 = 512;

/// Bytes read at once. A longer record makes the window grow to its length.
pub(crate) const WINDOW: usize = 1 << 20;

impl<F: DiskFile> Window<F> {
    pub(crate) fn open<D: Disk<File = F>>(disk: &D, path: &Path) -> Result<Self, StoreError> {
        let mut file = disk.open(path, false).map_err(StoreError::io(path, "open"))?;
        let size = file.size().map_err(StoreError::io(path, "measure"))?;
        Ok(Self {
            file,
            path: path.to_owned(),
            buf: Vec::new(),
            start: 0,
            size,
            is_lenient: false,
            has_unreadable: false,
            zeroed: BTreeSet::new(),
        })
    }

    /// Opens a file that may be damaged. A sector that cannot be read counts as zeros.
    pub(crate) fn open_lenient<D: Disk<File = F>>(disk: &D, path: &Path) -> Result<Self, StoreError> {
        Ok(Self { is_lenient: true, ..Self::open(disk, path)? })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Length of the file when it was opened.
    pub(crate) const fn size(&self) -> u64 {
        self.size
    }

    /// The bytes at `offset`: `len` of them, or fewer at the end of the file.
    pub(crate) fn get(&mut self, offset: u64, len: usize) -> Result<&[u8], StoreError> {
        let have = self.start + self.buf.len() as u64;
        let want = (offset + len as u64).min(self.size);
        if offset < self.start || want > have {
            let fill = len.max(WINDOW).min(self.size.saturating_sub(offset) as usize);
            self.buf.resize(fill, 0);
            let read = match self.file.read_at(offset, &mut self.buf) {
                Err(_) if self.is_lenient => Ok(self.read_sectors(offset)),
                read => read,
            };
            // After an error, the buffer has bytes of two places.
            self.buf.truncate(*read.as_ref().unwrap_or(&0));
            self.start = offset;
            read.map_err(StoreError::io(&self.path, "read"))?;
        }

        let from = self.buf.len().min((offset - self.start) as usize);
        let to = self.buf.len().min(from + len);
        Ok(&self.buf[from..to])
    }

    /// Fills the buffer sector by sector, with zeros for what cannot be read. Returns the length of the
    /// buffer.
    fn read_sectors(&mut self, offset: u64) -> usize {
        self.has_unreadable = true;
        let first = (offset.next_multiple_of(SECTOR) - offset).min(self.buf.len() as u64);
        let (head, rest) = self.buf.split_at_mut(first as usize);

        let mut at = offset;
        for sector in [head].into_iter().chain(rest.chunks_mut(SECTOR as usize)) {
            let read = self.file.read_at(at, sector).unwrap_or(0);
            if read < sector.len() {
                self.zeroed.insert(at / SECTOR);
            }
            sector[read..].fill(0);
            at += sector.len() as u64;
        }
        self.buf.len()
    }

    /// True if a read has put zeros in place of any of the `len` bytes at `offset`.
    pub(crate) fn is_unreadable(&self, offset: u64, len: u64) -> bool {
        self.zeroed.range(offset / SECTOR..(offset + len).div_ceil(SECTOR)).next().is_some()
    }

    /// Where the first byte other than zero is, at or after `offset`.
    pub(crate) fn first_nonzero(&mut self, mut offset: u64) -> Result<Option<u64>, StoreError> {
        while offset < self.size {
            // At least one byte, and then all that the window has anyway.
            if self.get(offset, 1)?.is_empty() {
                break;
            }
            let bytes = &self.buf[(offset - self.start) as usize..];
            if let Some(at) = zeros::first_nonzero(bytes) {
                return Ok(Some(offset + at as u64));
            }
            offset += bytes.len() as u64;
        }
        Ok(None)
    }
}
