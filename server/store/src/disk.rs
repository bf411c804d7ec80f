//! The interface between the durable formats and the storage below.
//!
//! Everything this crate writes goes through [`Disk`], so that the real file system ([`crate::file_disk`]), the plain
//! in-memory disk ([`crate::mem_disk`]) and the simulator's faulty disk are interchangeable. The trait is small and
//! synchronous, and it separates what file systems separate: the bytes of a file are durable after
//! [`DiskFile::sync`], its name only after [`Disk::sync_dir`] on the directory. Code that forgets the second
//! loses whole files in a power cut, which is why creation, renaming and removal promise nothing on their
//! own.
//!
//! `tests/store/disk_suite.rs` checks that an implementation behaves as described here.

use std::io;
use std::path::Path;

/// A directory tree that survives the process.
///
/// Clones are handles to the same disk: the snapshot thread writes through one while the log is written through
/// another. Methods take `&self`; an implementation synchronises inside. Errors are plain [`io::Error`]s, except that
/// a full disk must be reported so that [`is_no_space`] recognises it.
pub trait Disk: Clone {
    /// An open file. It stays usable after its name was renamed or removed, as on Unix.
    type File: DiskFile;

    /// Creates an empty file, or empties an existing one; opened for reading and writing.
    /// Neither the name nor the emptying is durable before a sync.
    fn create(&self, path: &Path) -> io::Result<Self::File>;

    /// Opens an existing file; [`io::ErrorKind::NotFound`] when there is none.
    fn open(&self, path: &Path, write: bool) -> io::Result<Self::File>;

    /// Renames a file and replaces an existing `to` in one step: a reader or a crash sees either the old or the new.
    /// A directory may be renamed within its parent, with everything in it, to a name that is free. A file may also move
    /// between an [anchored](Disk::is_anchored) directory and one in it. A crash leaves it in exactly one of the two.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file; [`io::ErrorKind::NotFound`] when there is none.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Removes an empty directory; [`io::ErrorKind::NotFound`] when there is none.
    fn remove_dir(&self, dir: &Path) -> io::Result<()>;

    /// Names (not paths) of everything in a directory, sorted bytewise; [`io::ErrorKind::NotFound`] without it.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Whether a file or directory of this name exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Creates a directory and its missing parents, durably; an existing directory is no error.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;

    /// Makes every creation, renaming and removal done so far in this directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// How full the file system that holds `dir` is.
    fn usage(&self, dir: &Path) -> io::Result<DiskUsage>;

    /// Lets the users read `path` who may read `model`, if the disk knows users. It is for files without data.
    fn share_like(&self, _path: &Path, _model: &Path) {}

    /// Whether `dir` is a symbolic link or a mount point. Such a directory must keep its name: a rename would fail, or a new
    /// directory of that name would be on another disk.
    fn is_anchored(&self, _dir: &Path) -> bool {
        false
    }

    /// Whether the entries of `dir` have changed long after `marker` was written. A missing directory counts as changed
    /// now. False if the disk does not know when files were written.
    fn changed_since(&self, _marker: &Path, _dir: &Path) -> bool {
        false
    }

    /// A number that stays the same for as long as the page cache keeps unsynced writes. `None` if it is not known.
    fn boot(&self) -> Option<i64> {
        None
    }

    /// A number that a file keeps, and that its copy does not get. `None` if it is not known.
    fn identity(&self, _path: &Path) -> Option<i64> {
        None
    }
}

/// An open file of a [`Disk`]. Offsets and lengths are bytes.
pub trait DiskFile {
    /// Writes all of `data` at `offset`, extending the file as needed (a hole reads as zeros). After an error any
    /// prefix may have been written. Durable only after [`DiskFile::sync`].
    fn write_at(&mut self, offset: u64, data: &[u8]) -> io::Result<()>;

    /// Fills `buf` from `offset` and returns how much was there: less than `buf.len()` only at the end of the file.
    fn read_at(&mut self, offset: u64, buf: &mut [u8]) -> io::Result<usize>;

    /// Length of the file in bytes, preallocated space included.
    fn size(&mut self) -> io::Result<u64>;

    /// Cuts the file, or extends it with zeros that reserve no space.
    fn set_len(&mut self, len: u64) -> io::Result<()>;

    /// Reserves `len` bytes at `offset` and extends the file to cover them. What was not written before reads as
    /// zeros, what was written stays. A later write inside the reserved range cannot fail for lack of space.
    fn allocate(&mut self, offset: u64, len: u64) -> io::Result<()>;

    /// Prepares reserved space that holds only zeros, so that a later sync in it changes no metadata. No byte changes.
    fn prepare(&mut self, _offset: u64, _len: u64) -> io::Result<()> {
        Ok(())
    }

    /// Makes the bytes and the length durable (fdatasync). After an error it is unknown what is durable, and a later
    /// success proves nothing about the bytes of the failed call: never retry.
    fn sync(&mut self) -> io::Result<()>;
}

/// Space of a file system, as `statvfs` tells it to an unprivileged process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskUsage {
    /// Bytes in all.
    pub total: u64,
    /// Bytes that can still be written.
    pub free: u64,
    /// Files that can still be created; `u64::MAX` where the file system does not count them.
    pub inodes_free: u64,
    /// The number of the device.
    pub device: u64,
}

/// True for the errors of a full disk or an exhausted quota: the caller may free space and try again.
pub fn is_no_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
