//! Writes a whole log under a name that no start reads.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use zk_jute::Zxid;

use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::log_reader::{HEADER, encode_record, zxid_of};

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

/// The log that an installation will put behind its snapshot.
pub(crate) struct StagedLog<F> {
    pub(crate) draft: LogDraft<F>,
    pub(crate) first: Zxid,
    pub(crate) last: Zxid,
}

impl<F: DiskFile> StagedLog<F> {
    /// `staged` with `txns` at its end. The first transaction creates the file `path`.
    pub(crate) fn extended<D: Disk<File = F>>(
        mut staged: Option<Self>,
        disk: &D,
        path: &Path,
        txns: &[(Zxid, Bytes)],
    ) -> Result<Option<Self>, StoreError> {
        for (next, body) in txns {
            assert!(
                zxid_of(body) == Some(*next),
                "installation of {next} with a body of {:?}",
                zxid_of(body)
            );
            let (mut draft, first) = match staged {
                Some(Self { draft, first, last }) => {
                    assert!(next.follows(last), "installation with a gap: {next} after {last}");
                    (draft, first)
                }
                None => (LogDraft::create(disk, path)?, *next),
            };
            draft.add(body)?;
            staged = Some(Self { draft, first, last: *next });
        }
        Ok(staged)
    }
}
