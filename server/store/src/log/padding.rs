//! The zeros that a log is extended by. They take real blocks, so a closed log gives them back.
//!
//! A log that ends with its last record is as valid for a Java server: its own truncation leaves such files.

use std::io;
use std::path::Path;

use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log::reader::END_OF_RECORD;
use crate::names::Layout;
use crate::zeros;

/// So much padding stays, because it is not worth an fsync.
const NEGLIGIBLE: u64 = 8 << 10;
/// A log takes this part of the free space at once, if that is less than `preAllocSize`, and one block at least.
const FREE_SHARE: u64 = 64;
pub(crate) const BLOCK: u64 = 4096;
/// Logs whose padding a start cuts, the newest first. It reads their zeros, so the number needs a bound.
const CUT_AT_START: usize = 16;
/// Bytes that are read at once.
const CHUNK: usize = 64 << 10;

/// How far a log in `dir` is extended at once: `most`, or less on a small or full volume.
pub(crate) fn step<D: Disk>(disk: &D, dir: &Path, most: u64) -> u64 {
    let usage = disk.usage(dir).ok().filter(|usage| usage.total > 0);
    usage.map_or(most, |usage| most.min((usage.free / FREE_SHARE).max(BLOCK)))
}

/// Cuts a log whose records end at `end`. If the file system refuses, the zeros stay.
pub(crate) fn cut<F: DiskFile>(file: &mut F, path: &Path, end: u64) -> Result<(), StoreError> {
    if file.size().is_ok_and(|size| size > end + NEGLIGIBLE) && file.set_len(end).is_ok() {
        file.sync().map_err(StoreError::sync(path))?;
    }
    Ok(())
}

/// Cuts the logs of earlier runs. No log may be open.
pub(crate) fn cut_closed<D: Disk>(disk: &D, layout: &Layout) -> Result<(), StoreError> {
    for log in files::list_logs(disk, layout)?.iter().rev().take(CUT_AT_START) {
        // An old log may be read-only or unreadable, and the start does not need it.
        if let Ok(mut file) = disk.open(&log.path, true)
            && let Ok(end) = unpadded_len(&mut file)
        {
            cut(&mut file, &log.path, end)?;
        }
    }
    Ok(())
}

/// The length of a log without its padding. Zeros count as padding only behind the byte that ends a record.
pub(crate) fn unpadded_len<F: DiskFile>(file: &mut F) -> io::Result<u64> {
    let size = file.size()?;
    let mut buffer = vec![0; size.min(CHUNK as u64) as usize];
    let mut end = size;
    while end > 0 {
        let start = end.saturating_sub(CHUNK as u64);
        let read = file.read_at(start, &mut buffer[..(end - start) as usize])?;
        let chunk = &buffer[..read];
        if let Some(last) = zeros::last_nonzero(chunk) {
            return Ok(if chunk[last] == END_OF_RECORD { start + last as u64 + 1 } else { size });
        }
        end = start;
    }
    Ok(size)
}
