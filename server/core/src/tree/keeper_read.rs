//! The reads in the dialect of ClickHouse Keeper. They may visit millions of nodes, so they read a clone of the tree.
//!
//! A long `multiRead` is read twice: for the length of its answer, and as the client takes that. Its decoded parts would
//! take up to 25 times its bytes.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::consts::perms;
use zk_jute::keeper::{Filter, KeeperRequest};
use zk_jute::records::Id;
use zk_jute::request::{Request, next_part};
use zk_jute::{ErrorCode, OpCode, Writer};

use super::answer::{AnswerChunks, AnswerEntry, LazyEntries, ReadAnswer};
use super::listing::Listing;
use super::node::Place;
use super::read::{MULTI_READ_MAX, Reader, decode};
use super::read_context::ReadStart;
use super::{DataTree, Node, ReadContext, ReadReply};
use crate::Shared;
use crate::config::Rules;
use crate::mutants::mutant;
use crate::watch::WatchSet;
use crate::znode::Permissions;

/// One request may visit so many children, or as many as the tree has nodes.
const VISITS: usize = 1 << 20;
/// ClickHouse reads all keys of an insert at once, and that has nearly so many rows.
const PARTS_MAX: usize = 1 << 20;
/// Watches of one request. The core waits while they are set.
pub(super) const WATCHES_MAX: usize = 1 << 16;
/// The parts of a `multiRead` that are read only once.
const KEPT_PARTS: usize = 256;

/// Answers a list of Keeper, or a `multiRead` in its dialect.
pub fn process_keeper_read(shared: &Shared, context: ReadContext<'_>, op: OpCode, body: Bytes) -> ReadReply {
    let watched = watched_parts(op, &body);
    let start = start_keeper_read(&shared.tree.read(), shared, context, watched);
    match start {
        ReadStart::Answered(reply) => reply,
        ReadStart::FromClone(clone) => finish_keeper_read(&clone, context, op, body),
    }
}

/// `watched` is the result of [`watched_parts`].
pub(super) fn start_keeper_read(
    tree: &DataTree,
    shared: &Shared,
    context: ReadContext<'_>,
    watched: Result<Vec<Request>, ErrorCode>,
) -> ReadStart {
    let reader = Reader { tree, shared, context, permissions: &Permissions::default() };
    match watched.and_then(|parts| parts.iter().try_for_each(|part| watch(&reader, part))) {
        Ok(()) => ReadStart::FromClone(Arc::new(tree.clone())),
        Err(code) => ReadStart::Answered(ReadReply::at(tree, Err(code))),
    }
}

pub(super) fn finish_keeper_read(
    clone: &Arc<DataTree>,
    context: ReadContext<'_>,
    op: OpCode,
    body: Bytes,
) -> ReadReply {
    let permissions = Permissions::default();
    let mut reader = PartsReader::new(clone, context.ids, context.rules, &permissions);
    let chunks = match op {
        OpCode::KeeperMultiRead => reader.all(body),
        _ => decode(op, body).and_then(|request| reader.one(&request)).map(AnswerChunks::single),
    };
    ReadReply::at(clone, chunks.map(ReadAnswer::InChunks))
}

fn next_read(parts: &mut zk_jute::Reader) -> Result<Option<Request>, ErrorCode> {
    next_part(OpCode::KeeperMultiRead, parts).map_err(|_| ErrorCode::MarshallingError)
}

/// Checks the whole request, and returns the reads that may set a watch.
pub(super) fn watched_parts(op: OpCode, body: &Bytes) -> Result<Vec<Request>, ErrorCode> {
    if op != OpCode::KeeperMultiRead {
        return Ok(vec![decode(op, body.clone())?]);
    }
    let (mut parts, mut watched) = (zk_jute::Reader::new(body.clone()), Vec::new());
    for _ in 0..=PARTS_MAX {
        match next_read(&mut parts)? {
            None => return Ok(watched),
            Some(part) if watch_of(&part).is_none() || mutant!("multi_read_without_watches") => {}
            Some(_) if watched.len() == WATCHES_MAX => break,
            Some(part) => watched.push(part),
        }
    }
    Err(ErrorCode::MarshallingError)
}

const fn watch_of(part: &Request) -> Option<(WatchSet, &Arc<str>)> {
    match part {
        Request::GetData { path, watch: true } | Request::Exists { path, watch: true } => {
            Some((WatchSet::Data, path))
        }
        Request::GetChildren { path, watch: true }
        | Request::GetChildren2 { path, watch: true }
        | Request::Keeper(KeeperRequest::List { path, watch: true, .. }) => Some((WatchSet::Child, path)),
        _ => None,
    }
}

/// Sets the watch of one read, if it asks for one and will find its node.
fn watch(reader: &Reader<'_>, part: &Request) -> Result<(), ErrorCode> {
    let Some((set, path)) = watch_of(part) else { return Ok(()) };
    let is_set = match reader.readable(path, perms::READ) {
        Ok(_) => true,
        Err(code) => code == ErrorCode::NoNode && part.op() == OpCode::Exists,
    };
    reader.watch_if(is_set, set, path)
}

/// The parts of a `multiRead` that are read again.
#[derive(Debug)]
struct LaterParts {
    tree: Arc<DataTree>,
    ids: Vec<Id>,
    rules: Rules,
    permissions: Permissions,
    parts: zk_jute::Reader,
}

impl LazyEntries for LaterParts {
    fn next(&mut self) -> Option<AnswerEntry> {
        let part = next_read(&mut self.parts).ok()??;
        PartsReader::new(&self.tree, &self.ids, &self.rules, &self.permissions).part(&part).ok()
    }

    fn bytes_beside(&self, tree: &DataTree) -> usize {
        self.parts.position() + self.parts.remaining() + tree.held_by(&self.tree)
    }
}

/// Beyond its bounds, the whole request fails with [`ErrorCode::MarshallingError`].
struct PartsReader<'a> {
    tree: &'a Arc<DataTree>,
    ids: &'a [Id],
    rules: &'a Rules,
    permissions: &'a Permissions,
    /// Children that may still be visited.
    visits: usize,
    /// Bytes that recursive lists may still have. All other answers share their nodes with the tree.
    path_bytes: usize,
}

impl<'a> PartsReader<'a> {
    fn new(tree: &'a Arc<DataTree>, ids: &'a [Id], rules: &'a Rules, permissions: &'a Permissions) -> Self {
        let (visits, path_bytes) = (tree.node_count().max(VISITS), rules.max_buffer.max(MULTI_READ_MAX));
        Self { tree, ids, rules, permissions, visits, path_bytes }
    }

    fn all(&mut self, body: Bytes) -> Result<AnswerChunks, ErrorCode> {
        let (mut parts, mut entries) = (zk_jute::Reader::new(body), VecDeque::new());
        let (mut count, mut len, mut after_kept) = (0, 0, None);
        while let Some(part) = next_read(&mut parts)? {
            let entry = self.part(&part)?;
            (count, len) = (count + 1, len + entry.sizes().1);
            if count <= KEPT_PARTS {
                entries.push_back(entry);
                after_kept = (count == KEPT_PARTS).then(|| parts.clone());
            }
        }
        let later = |parts| -> Box<dyn LazyEntries> {
            Box::new(LaterParts {
                tree: self.tree.clone(),
                ids: self.ids.to_vec(),
                rules: self.rules.clone(),
                permissions: Permissions::default(),
                parts,
            })
        };
        Ok(AnswerChunks::multi(entries, (count, len), after_kept.map(later)))
    }

    fn part(&mut self, part: &Request) -> Result<AnswerEntry, ErrorCode> {
        let op = if part.op() == OpCode::FilteredList { OpCode::GetChildren2 } else { part.op() };
        match self.one(part) {
            Err(code) if code != ErrorCode::MarshallingError => Ok(AnswerEntry::Failed(op, code)),
            found => found,
        }
    }

    fn one(&mut self, part: &Request) -> Result<AnswerEntry, ErrorCode> {
        let children = |path: &Arc<str>, with_stat| {
            Ok(AnswerEntry::Children { path: path.clone(), node: self.readable(path)?.keep(), with_stat })
        };
        match part {
            Request::Exists { path, .. } => Ok(AnswerEntry::Stat(self.readable(path)?.node().client_stat())),
            Request::GetData { path, .. } => {
                Ok(AnswerEntry::Data { path: path.clone(), node: self.readable(path)?.keep() })
            }
            Request::GetChildren { path, .. } => children(path, false),
            Request::GetChildren2 { path, .. }
            | Request::Keeper(KeeperRequest::List { path, filter: Filter::All, details: None, .. }) => {
                children(path, true)
            }
            Request::Keeper(KeeperRequest::List { path, filter, details, .. }) => {
                let children = self.readable(path)?.node().num_children();
                self.visits = self.visits.checked_sub(children).ok_or(ErrorCode::MarshallingError)?;
                let listing =
                    Listing::new(self.tree, path, (*filter, *details), |child| self.may_read(child))?;
                Ok(AnswerEntry::Listing(listing))
            }
            Request::Keeper(KeeperRequest::ListRecursive { path, limit }) => {
                self.descendants(path, *limit as usize)
            }
            _ => Err(ErrorCode::MarshallingError),
        }
    }

    /// Leaves out each node that the client may not read, and all below it.
    fn descendants(&mut self, root: &str, limit: usize) -> Result<AnswerEntry, ErrorCode> {
        self.readable(root)?;
        let (mut bytes, mut count, mut visited) = (vec![0; 4], 0, 0);
        let (mut parents, w) = (VecDeque::from([root.to_owned()]), &mut Writer::new(&mut bytes));
        while let Some(parent) = parents.pop_front().filter(|_| count < limit) {
            let node = self.tree.node(&parent).ok_or(ErrorCode::NoNode)?;
            self.tree.all_children(&parent, node, None, |path, child| {
                visited += 1;
                if self.may_read(child) {
                    count += 1;
                    w.string(path);
                    parents.extend((child.num_children() > 0).then(|| path.to_owned()));
                }
                count < limit && w.len() <= self.path_bytes
            });
            if visited > self.visits || w.len() > self.path_bytes {
                return Err(ErrorCode::MarshallingError);
            }
        }
        self.visits -= visited;
        self.path_bytes = self.path_bytes.saturating_sub(bytes.len());
        bytes[..4].copy_from_slice(&(count as u32).to_be_bytes());
        Ok(AnswerEntry::Paths(bytes))
    }

    fn readable(&self, path: &str) -> Result<Place<'a>, ErrorCode> {
        let place = self.tree.place(path).ok_or(ErrorCode::NoNode)?;
        if self.may_read(place.node()) { Ok(place) } else { Err(ErrorCode::NoAuth) }
    }

    fn may_read(&self, node: Node<'_>) -> bool {
        self.permissions.grant(self.tree.acl(node), perms::READ, self.ids, self.rules)
    }
}
