//! Writes a whole log under a name that no start reads.

use std::path::{Path, PathBuf};

use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::log::reader::{HEADER, encode_record};

/// Bytes that gather before they are written.
const CHUNK: usize = 1 << 20;

pub(crate) struct LogDraft<F> {
    file: F,
    path: PathBuf,
    offset: u64,
    chunk: Vec<u8>,
}

impl<F: DiskFile> LogDraft<F> {
    pub(crate) fn create<D: Disk<File = F>>(disk: &D, path: &Path) -> Result<Self, StoreError> {
        let file = disk.create(path).map_err(StoreError::io(path, "create"))?;
        Ok(Self { file, path: path.to_owned(), offset: 0, chunk: HEADER.to_vec() })
    }

    pub(crate) fn add(&mut self, body: &[u8]) -> Result<(), StoreError> {
        encode_record(body, &mut self.chunk);
        if self.chunk.len() >= CHUNK { self.write() } else { Ok(()) }
    }

    /// Makes the content durable, but not the name.
    pub(crate) fn finish(mut self) -> Result<(), StoreError> {
        self.write()?;
        self.file.sync().map_err(StoreError::sync(&self.path))
    }

    fn write(&mut self) -> Result<(), StoreError> {
        self.file.write_at(self.offset, &self.chunk).map_err(StoreError::io(&self.path, "write"))?;
        self.offset += self.chunk.len() as u64;
        self.chunk.clear();
        Ok(())
    }
}
