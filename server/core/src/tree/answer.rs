//! The body of a reply to a read.
//!
//! A large body is encoded chunk by chunk, as the client takes it. Meanwhile it holds the nodes as the read found them,
//! and shares them with the tree. So a thousand clients that list one directory need no thousand copies of its names.

use std::collections::VecDeque;
use std::sync::Arc;

use zk_jute::records::Stat;
use zk_jute::request::{MultiHeader, Response};
use zk_jute::{ErrorCode, OpCode, Writer};

use super::DataTree;
use super::listing::{Column, Listing};
use super::node::KeptNode;

/// Data up to this size is copied into the reply at once.
pub(super) const SMALL_DATA: usize = 4 << 10;
/// Bytes of a length or a count, and of the header of an entry in a multi.
const INT: usize = 4;
const HEADER: usize = 9;

/// What a read has found.
#[derive(Debug)]
pub enum ReadAnswer {
    Whole(Response),
    InChunks(AnswerChunks),
}

/// The answer for one path.
#[derive(Debug)]
pub(super) enum AnswerEntry {
    Data {
        path: Arc<str>,
        node: KeptNode,
    },
    Children {
        path: Arc<str>,
        node: KeptNode,
        with_stat: bool,
    },
    Error(ErrorCode),
    Stat(Stat),
    Listing(Listing),
    /// The encoded answer to a recursive list.
    Paths(Vec<u8>),
    /// An error in the dialect of ClickHouse Keeper: it has the type of its operation, and no body.
    Failed(OpCode, ErrorCode),
}

/// Entries that are made only when the encoder reaches them.
pub(super) trait LazyEntries: std::fmt::Debug + Send {
    fn next(&mut self) -> Option<AnswerEntry>;

    /// See [`AnswerChunks::bytes_beside`].
    fn bytes_beside(&self, tree: &DataTree) -> usize;
}

/// The part of a body that is not encoded yet.
#[derive(Debug)]
pub struct AnswerChunks {
    entries: VecDeque<AnswerEntry>,
    later: Option<Box<dyn LazyEntries>>,
    /// The entries have headers, and an end marker follows them.
    multi: bool,
    /// How much of the first entry is encoded.
    done: EncodedAnswer,
    len: usize,
}

#[derive(Debug)]
enum EncodedAnswer {
    Nothing,
    Bytes(usize),
    UpTo(String),
    InColumn(Column, String),
}

impl AnswerEntry {
    /// Bytes of data or names, and all encoded bytes.
    pub(super) fn sizes(&self) -> (usize, usize) {
        match self {
            Self::Data { node, .. } => {
                let len = node.node().data_len();
                (len, INT + len + Stat::ENCODED_LEN)
            }
            Self::Children { node, with_stat, .. } => {
                let node = node.node();
                let names = node.names_len();
                let stat = if *with_stat { Stat::ENCODED_LEN } else { 0 };
                (names, INT + node.num_children() * INT + names + stat)
            }
            Self::Error(_) => (0, INT),
            Self::Stat(_) => (0, Stat::ENCODED_LEN),
            Self::Listing(listing) => (listing.encoded_len(), listing.encoded_len()),
            Self::Paths(bytes) => (bytes.len(), bytes.len()),
            Self::Failed(..) => (0, 0),
        }
    }

    const fn header(&self) -> MultiHeader {
        let (op, err) = match self {
            Self::Data { .. } => (OpCode::GetData, 0),
            Self::Children { with_stat: false, .. } => (OpCode::GetChildren, 0),
            Self::Children { with_stat: true, .. } => (OpCode::GetChildren2, 0),
            Self::Stat(_) => (OpCode::Exists, 0),
            Self::Listing(listing) => (listing.op(), 0),
            Self::Paths(_) => (OpCode::ListRecursive, 0),
            Self::Failed(op, code) => (*op, *code as i32),
            Self::Error(code) => (OpCode::Error, *code as i32),
        };
        MultiHeader { op: op as i32, done: false, err }
    }

    /// Goes on after `done` until `w` has `until` bytes. Returns how far it came, or `None` at the end.
    fn encode(&self, done: &EncodedAnswer, w: &mut Writer<'_>, until: usize) -> Option<EncodedAnswer> {
        match self {
            Self::Data { node, .. } => {
                let node = node.node();
                return encode_data((node.data(), &node.client_stat()), done, w, until);
            }
            Self::Children { node, with_stat, .. } => {
                let node = node.node();
                let after = if let EncodedAnswer::UpTo(last) = done {
                    Some(last.as_str())
                } else {
                    w.vector_len(Some(node.num_children()));
                    None
                };
                if let Some(last) = node.entries(after).encode_names(w, until) {
                    return Some(EncodedAnswer::UpTo(last.to_owned()));
                }
                if *with_stat {
                    node.client_stat().encode(w);
                }
            }
            Self::Error(code) => w.i32(*code as i32),
            Self::Stat(stat) => stat.encode(w),
            Self::Listing(listing) => {
                let done = if let EncodedAnswer::InColumn(column, last) = done {
                    Some((*column, &**last))
                } else {
                    None
                };
                return listing
                    .encode(done, w, until)
                    .map(|(column, last)| EncodedAnswer::InColumn(column, last));
            }
            Self::Paths(bytes) => return encode_bytes(bytes, done, w, until),
            Self::Failed(..) => {}
        }
        None
    }
}

fn encode_data(
    (data, stat): (Option<&[u8]>, &Stat),
    done: &EncodedAnswer,
    w: &mut Writer<'_>,
    until: usize,
) -> Option<EncodedAnswer> {
    if matches!(done, EncodedAnswer::Nothing) {
        w.vector_len(data.map(<[u8]>::len));
    }
    let done = encode_bytes(data.unwrap_or_default(), done, w, until);
    if done.is_none() {
        stat.encode(w);
    }
    done
}

fn encode_bytes(
    bytes: &[u8],
    done: &EncodedAnswer,
    w: &mut Writer<'_>,
    until: usize,
) -> Option<EncodedAnswer> {
    let from = if let EncodedAnswer::Bytes(from) = done { *from } else { 0 };
    let to = bytes.len().min(from.saturating_add(until.saturating_sub(w.len())));
    w.raw(&bytes[from..to]);
    (to < bytes.len()).then_some(EncodedAnswer::Bytes(to))
}

impl AnswerChunks {
    pub(super) fn single(entry: AnswerEntry) -> Self {
        Self {
            len: entry.sizes().1,
            entries: VecDeque::from([entry]),
            later: None,
            multi: false,
            done: EncodedAnswer::Nothing,
        }
    }

    /// `count` and `len` are the number and the encoded bytes of all entries, without headers.
    pub(super) fn multi(
        entries: VecDeque<AnswerEntry>,
        (count, len): (usize, usize),
        later: Option<Box<dyn LazyEntries>>,
    ) -> Self {
        Self { len: len + (count + 1) * HEADER, entries, later, multi: true, done: EncodedAnswer::Nothing }
    }

    /// Bytes of the whole body.
    pub const fn encoded_len(&self) -> usize {
        self.len
    }

    /// Appends the next chunk, until `output` has about `until` bytes. Returns true when the body is complete.
    pub fn encode(&mut self, output: &mut Vec<u8>, until: usize) -> bool {
        let w = &mut Writer::new(output);
        while let Some(entry) = self.entries.front() {
            if w.len() >= until {
                return false;
            }
            if self.multi && matches!(self.done, EncodedAnswer::Nothing) {
                entry.header().encode(w);
            }
            self.done = entry.encode(&self.done, w, until).unwrap_or(EncodedAnswer::Nothing);
            if matches!(self.done, EncodedAnswer::Nothing) {
                self.entries.pop_front();
                if self.entries.is_empty() {
                    self.entries.extend(self.later.as_mut().and_then(|later| later.next()));
                }
            }
        }
        if self.multi {
            MultiHeader::END.encode(w);
        }
        true
    }

    /// Bytes that this answer holds and `tree` does not. Answers that hold the same node share its bytes.
    pub fn bytes_beside(&self, tree: &DataTree) -> usize {
        let outdated = |entry: &AnswerEntry| match entry {
            AnswerEntry::Data { path, node } | AnswerEntry::Children { path, node, .. } => {
                path.len() + node.bytes_beside(tree.place(path))
            }
            AnswerEntry::Listing(listing) => listing.bytes_beside(tree),
            AnswerEntry::Paths(bytes) => bytes.capacity(),
            AnswerEntry::Error(_) | AnswerEntry::Stat(_) | AnswerEntry::Failed(..) => 0,
        };
        let later = self.later.as_ref().map_or(0, |later| later.bytes_beside(tree));
        later
            + self.entries.capacity() * size_of::<AnswerEntry>()
            + self.entries.iter().map(outdated).sum::<usize>()
    }
}
