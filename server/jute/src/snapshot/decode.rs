//! Reading a database part by part from chunks of any size (upstream `SerializeUtils.deserializeSnapshot`), so that
//! a file and a SNAP stream are read by the same code and neither is in memory as a whole.

use std::borrow::Cow;

use bytes::Bytes;

use super::encode::END_PATH;
use super::{SnapshotHead, SnapshotNode};
use crate::codec::{DecodeError, Reader, Walk, decode_java_utf8, incomplete_as_none};
use crate::ids::SessionId;
use crate::records::{Acl, StatPersisted};

/// Longest single record (a node, or one entry of the ACL map) unless the caller says otherwise: 64 MiB. Far above
/// `jute.maxbuffer`, because what was allowed to be written must be readable, yet bounded against garbage.
pub const MAX_RECORD_LEN: usize = 64 << 20;

/// The bytes of the stream after which a part of the head is handed over. The ACLs of a tree can be most of its memory, so a reader
/// that only checks a file must not collect them.
const HEAD_PART_BYTES: usize = 256 << 10;

/// One part of a serialized database, in stream order: the head in one part or more, then nodes, then the end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SnapshotChunk<'a> {
    Head(SnapshotHead),
    Node(SnapshotNode<'a>),
    End,
}

/// Which record comes next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DecodeStage {
    SessionCount,
    Sessions { left: usize },
    AclCount,
    Acls { left: usize },
    Nodes,
    Done,
}

/// A pull decoder: push a chunk, take parts until `None`, push the next.
///
/// Used this way it holds at most one incomplete record (bounded by the limit) plus one chunk, and one part of the head.
#[derive(Debug)]
pub struct SnapshotDecoder {
    received: Vec<u8>,
    /// Bytes of `received` that are decoded.
    at: usize,
    /// Bytes of the stream before `received`.
    dropped: usize,
    /// Where in the stream the current record starts, for the offsets of errors.
    record_start: usize,
    stage: DecodeStage,
    head: SnapshotHead,
    /// Where in the stream `head` starts.
    head_start: usize,
    limit: usize,
}

impl Default for SnapshotDecoder {
    fn default() -> Self {
        Self::new()
    }
}

impl SnapshotDecoder {
    /// A decoder with a limit of [`MAX_RECORD_LEN`].
    pub fn new() -> Self {
        Self::with_limit(MAX_RECORD_LEN)
    }

    /// A decoder that refuses single records longer than `limit` bytes.
    pub fn with_limit(limit: usize) -> Self {
        Self {
            received: Vec::new(),
            at: 0,
            dropped: 0,
            record_start: 0,
            stage: DecodeStage::SessionCount,
            head: SnapshotHead::default(),
            head_start: 0,
            limit,
        }
    }

    /// Adds the next bytes of the stream.
    pub fn push(&mut self, chunk: &[u8]) {
        self.received.drain(..self.at);
        self.dropped += std::mem::take(&mut self.at);
        self.received.extend_from_slice(chunk);
    }

    /// The next part, or `None` if more bytes are needed (or the end was returned already).
    ///
    /// # Errors
    /// Bytes that are not a database. The decoder is of no use afterwards.
    #[expect(
        clippy::should_implement_trait,
        reason = "a None here asks for more bytes, it does not end anything"
    )]
    pub fn next(&mut self) -> Result<Option<SnapshotChunk<'_>>, DecodeError> {
        if self.stage != DecodeStage::Nodes {
            return self
                .step()
                .map_err(|error| DecodeError { offset: self.record_start + error.offset, ..error });
        }
        let mut record = Walk::new(&self.received[self.at..], self.limit);
        let chunk = incomplete_as_none(node(&mut record))
            .map_err(|error| DecodeError { offset: self.dropped + self.at + error.offset, ..error })?;
        match chunk {
            Some(SnapshotChunk::End) => self.stage = DecodeStage::Done,
            Some(_) => {}
            None => return Ok(None),
        }
        self.at += record.position();
        Ok(chunk)
    }

    /// Bytes after the end, which belong to whatever follows the database; before the end, what is not decoded yet.
    pub fn take_rest(&mut self) -> Vec<u8> {
        let from = std::mem::replace(&mut self.at, self.received.len());
        self.received[from..].to_vec()
    }

    /// Bytes of the stream decoded so far; after the end, the length of the database.
    pub const fn position(&self) -> usize {
        self.dropped + self.at
    }

    /// Decodes the head.
    fn step(&mut self) -> Result<Option<SnapshotChunk<'static>>, DecodeError> {
        loop {
            if self.stage != DecodeStage::Done && self.position() - self.head_start >= HEAD_PART_BYTES {
                return Ok(Some(self.take_head()));
            }

            match self.stage {
                DecodeStage::SessionCount => {
                    let Some(left) = self.take_count("session map")? else { return Ok(None) };
                    self.stage = DecodeStage::Sessions { left };
                }
                DecodeStage::Sessions { left: 0 } => self.stage = DecodeStage::AclCount,
                DecodeStage::Sessions { left } => {
                    let Some(mut r) = self.take_record(|walk| walk.skip(8 + 4))? else { return Ok(None) };
                    self.head.sessions.push((SessionId(r.i64()?), r.i32()?));
                    self.stage = DecodeStage::Sessions { left: left - 1 };
                }
                DecodeStage::AclCount => {
                    let Some(left) = self.take_count("ACL map")? else { return Ok(None) };
                    self.stage = DecodeStage::Acls { left };
                }
                DecodeStage::Acls { left: 0 } => {
                    self.stage = DecodeStage::Nodes;
                    return Ok(Some(self.take_head()));
                }
                DecodeStage::Acls { left } => {
                    let Some((key, list)) = self.take_acl()? else { return Ok(None) };
                    self.head.acls.push((key, list.into()));
                    self.stage = DecodeStage::Acls { left: left - 1 };
                }
                DecodeStage::Nodes | DecodeStage::Done => return Ok(None),
            }
        }
    }

    fn take_head(&mut self) -> SnapshotChunk<'static> {
        self.head_start = self.position();
        SnapshotChunk::Head(std::mem::take(&mut self.head))
    }

    /// Cuts off the record that `walk` steps over, if all of it is there.
    fn take_record(
        &mut self,
        walk: impl FnOnce(&mut Walk<'_>) -> Result<(), DecodeError>,
    ) -> Result<Option<Reader>, DecodeError> {
        self.record_start = self.position();
        let mut record = Walk::new(&self.received[self.at..], self.limit);
        if incomplete_as_none(walk(&mut record))?.is_none() {
            return Ok(None);
        }
        let len = record.position();
        let bytes = Bytes::copy_from_slice(&self.received[self.at..self.at + len]);
        self.at += len;
        Ok(Some(Reader::new(bytes)))
    }

    fn take_count(&mut self, what: &'static str) -> Result<Option<usize>, DecodeError> {
        let Some(mut r) = self.take_record(|walk| walk.skip(4))? else { return Ok(None) };
        let count = r.i32()?;
        match usize::try_from(count) {
            Ok(count) => Ok(Some(count)),
            Err(_) => Err(DecodeError::bad_value(0, what, i64::from(count))),
        }
    }

    fn take_acl(&mut self) -> Result<Option<(i64, Vec<Acl>)>, DecodeError> {
        let record = self.take_record(|walk| {
            walk.skip(8)?;
            for _ in 0..walk.i32()?.max(0) {
                walk.skip(4)?;
                walk.skip_sized()?;
                walk.skip_sized()?;
            }
            Ok(())
        })?;
        let Some(mut r) = record else { return Ok(None) };
        let key = r.i64()?;
        let list = Acl::decode_list(&mut r)?.ok_or(DecodeError::null(8, "list in the ACL map"))?;
        Ok(Some((key, list)))
    }
}

fn node<'a>(record: &mut Walk<'a>) -> Result<SnapshotChunk<'a>, DecodeError> {
    let path = record.sized()?;
    if path == Some(END_PATH.as_bytes()) {
        return Ok(SnapshotChunk::End);
    }
    let data = record.sized()?.map(Cow::from);
    let (acl, stat) = (i64::from_be_bytes(record.array()?), StatPersisted::from_bytes(&record.array()?));
    let path = decode_java_utf8(path.ok_or(DecodeError::null(0, "path of a node"))?);
    Ok(SnapshotChunk::Node(SnapshotNode { path, data, acl, stat }))
}
