//! The body of a reply to a read.
//!
//! A large body is encoded piece by piece, as the client takes it. Meanwhile it holds the nodes as the read found them,
//! and shares them with the tree. So a thousand clients that list one directory need no thousand copies of its names.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;

use zk_jute::records::Stat;
use zk_jute::request::{MultiHeader, Response};
use zk_jute::{ErrorCode, OpCode, Writer};

use super::{DataTree, Node};
use crate::znode::path;

/// Data up to this size is copied into the reply at once.
pub(super) const SMALL_DATA: usize = 4 << 10;
/// Bytes of a length or a count, and of the header of an entry in a multi.
const INT: usize = 4;
const HEADER: usize = 9;
/// Bytes of a child in a set, beside its path.
const CHILD: usize = 48;
/// So many paths stand for all deleted children of a node.
const SAMPLED: usize = 256;

/// What a read has found.
#[derive(Debug)]
pub enum Answer {
    Whole(Response),
    InPieces(Pieces),
}

/// The answer for one path.
#[derive(Debug)]
pub(super) enum Entry {
    Data { path: Arc<str>, node: Arc<Node> },
    Children { path: Arc<str>, node: Arc<Node>, with_stat: bool },
    Error(ErrorCode),
}

/// The part of a body that is not encoded yet.
#[derive(Debug)]
pub struct Pieces {
    entries: VecDeque<Entry>,
    /// The entries have headers, and an end mark follows them.
    multi: bool,
    /// How much of the first entry is encoded.
    done: Done,
    len: usize,
}

#[derive(Debug)]
enum Done {
    Nothing,
    Bytes(usize),
    UpTo(Arc<str>),
}

impl Entry {
    /// Bytes of data or names, and all encoded bytes.
    pub(super) fn sizes(&self) -> (usize, usize) {
        match self {
            Self::Data { node, .. } => (node.data_len(), INT + node.data_len() + Stat::ENCODED_LEN),
            Self::Children { node, with_stat, .. } => {
                let names: usize = node.child_names().map(Writer::text_len).sum();
                let stat = if *with_stat { Stat::ENCODED_LEN } else { 0 };
                (names, INT + node.num_children() * INT + names + stat)
            }
            Self::Error(_) => (0, INT),
        }
    }

    const fn header(&self) -> MultiHeader {
        let (op, err) = match self {
            Self::Data { .. } => (OpCode::GetData, 0),
            Self::Children { .. } => (OpCode::GetChildren, 0),
            Self::Error(code) => (OpCode::Error, *code as i32),
        };
        MultiHeader { op: op as i32, done: false, err }
    }

    /// Goes on after `done` until `w` has `until` bytes. Returns how far it came, or `None` at the end.
    fn encode(&self, done: &Done, w: &mut Writer<'_>, until: usize) -> Option<Done> {
        match self {
            Self::Data { node, .. } => {
                let data = node.data().map_or(&[][..], |data| data);
                let from = if let Done::Bytes(from) = done {
                    *from
                } else {
                    w.vector_len(node.data().map(|data| data.len()));
                    0
                };
                let to = data.len().min(from.saturating_add(until.saturating_sub(w.len())));
                w.raw(&data[from..to]);
                if to < data.len() {
                    return Some(Done::Bytes(to));
                }
                node.client_stat().encode(w);
            }
            Self::Children { node, with_stat, .. } => {
                let after = if let Done::UpTo(last) = done {
                    Some(last)
                } else {
                    w.vector_len(Some(node.num_children()));
                    None
                };
                let written = node.try_children_after(after, |child| {
                    w.string(path::name(child));
                    if w.len() < until {
                        ControlFlow::Continue(())
                    } else {
                        ControlFlow::Break(child.clone())
                    }
                });
                if let ControlFlow::Break(last) = written {
                    return Some(Done::UpTo(last));
                }
                if *with_stat {
                    node.client_stat().encode(w);
                }
            }
            Self::Error(code) => w.i32(*code as i32),
        }
        None
    }
}

impl Pieces {
    pub(super) fn single(entry: Entry) -> Self {
        Self { len: entry.sizes().1, entries: VecDeque::from([entry]), multi: false, done: Done::Nothing }
    }

    /// `len`: the encoded bytes of the entries, without headers.
    pub(super) fn multi(entries: VecDeque<Entry>, len: usize) -> Self {
        Self { len: len + (entries.len() + 1) * HEADER, entries, multi: true, done: Done::Nothing }
    }

    /// Bytes of the whole body.
    pub const fn encoded_len(&self) -> usize {
        self.len
    }

    /// Appends the next piece, until `output` has about `until` bytes. Returns true when the body is complete.
    pub fn encode(&mut self, output: &mut Vec<u8>, until: usize) -> bool {
        let w = &mut Writer::new(output);
        while let Some(entry) = self.entries.front() {
            if w.len() >= until {
                return false;
            }
            if self.multi && matches!(self.done, Done::Nothing) {
                entry.header().encode(w);
            }
            self.done = entry.encode(&self.done, w, until).unwrap_or(Done::Nothing);
            if matches!(self.done, Done::Nothing) {
                self.entries.pop_front();
            }
        }
        if self.multi {
            MultiHeader::END.encode(w);
        }
        true
    }

    /// Bytes that this answer holds and `tree` does not. Answers that hold the same node share its bytes.
    pub fn bytes_beside(&self, tree: &DataTree) -> usize {
        let outdated = |entry: &Entry| match entry {
            Entry::Data { path, node } | Entry::Children { path, node, .. } => {
                path.len() + held_beside(node, tree.shared_node(path)) / Arc::strong_count(node)
            }
            Entry::Error(_) => 0,
        };
        self.entries.capacity() * size_of::<Entry>() + self.entries.iter().map(outdated).sum::<usize>()
    }
}

/// An estimate of the bytes that the version `old` of a node does not share with its `current` one.
fn held_beside(old: &Arc<Node>, current: Option<&Arc<Node>>) -> usize {
    let current = current.filter(|current| current.stat().czxid == old.stat().czxid);
    let data = if current.is_some_and(|current| current.mzxid() == old.mzxid()) { 0 } else { old.data_len() };
    let deleted = current.map_or(usize::MAX, |current| {
        let created = current.cversion().wrapping_sub(old.cversion()).cast_unsigned() as usize;
        (old.num_children() + created).saturating_sub(current.num_children())
    });
    let paths = old.child_paths().take(deleted.min(SAMPLED)).map(|path| path.len() + CHILD);
    data + paths.sum::<usize>() * deleted.min(old.num_children()).div_ceil(SAMPLED)
}
