//! Reads (upstream `FinalRequestProcessor`): checked, answered and watched under one lock, so that no change can fall
//! between an answer and the watch it promises.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::MutexGuard;
use zk_jute::consts::perms;
use zk_jute::records::{Acl, Id};
use zk_jute::request::{ClientInfo, Request, Response};
use zk_jute::{ErrorCode, OpCode};

use super::answer::{AnswerChunks, AnswerEntry, ReadAnswer, SMALL_DATA};
use super::node::Place;
use super::read_context::{ReadContext, ReadReply, ReadStart};
use super::set_watches::set_watches;
use super::{CONFIG_NODE, DataTree, Node};
use crate::Shared;
use crate::watch::{WatchManager, WatchMode, WatchSet, WatcherType};
use crate::znode::{Permissions, masked_acl};

/// Bytes of data and names that a `multiRead` may bring, unless `jute.maxbuffer` is larger. Clients read packets of 1 MiB
/// unless they are told otherwise.
pub(super) const MULTI_READ_MAX: usize = 16 << 20;

/// The configuration without the part of each line from `;` on. Curator then keeps the connect string that it was given.
fn without_client_addresses(config: Node<'_>) -> Response {
    let lines = config.data().into_iter().flat_map(|text| text.split(|byte| *byte == b'\n'));
    let lines: Vec<&[u8]> = lines.filter_map(|line| line.split(|byte| *byte == b';').next()).collect();
    let (text, mut stat) = (lines.join(&b'\n'), config.client_stat());
    stat.data_length = i32::try_from(text.len()).unwrap_or(stat.data_length);
    Response::Data(Some(text.into()), stat)
}

/// Answers a read. Takes the tree's read lock and, where watches are concerned, the watches after it.
///
/// [`ErrorCode::Unimplemented`] if `request` is no read: those go to the core.
pub fn process_read(shared: &Shared, context: ReadContext<'_>, request: &Request) -> ReadReply {
    if matches!(request, Request::SetWatches { .. } | Request::SetWatches2 { .. }) {
        let permissions = &Permissions::default();
        let is_hidden = |tree: &DataTree, path: &str| {
            matches!(
                Reader { tree, shared, context, permissions }.readable(path, perms::READ),
                Err(ErrorCode::NoAuth)
            )
        };
        return set_watches(shared, context, request, is_hidden);
    }

    let start = start_read(&shared.tree.read(), shared, context, request);
    match start {
        ReadStart::Answered(reply) => reply,
        ReadStart::FromClone(clone) => finish_read(&clone, shared, context, request),
    }
}

pub(super) fn start_read(
    tree: &DataTree,
    shared: &Shared,
    context: ReadContext<'_>,
    request: &Request,
) -> ReadStart {
    match request {
        // These may visit millions of nodes or copy a long ACL, and set no watches.
        Request::GetAllChildrenNumber { .. }
        | Request::GetEphemerals { .. }
        | Request::MultiRead(_)
        | Request::GetAcl { .. } => ReadStart::FromClone(Arc::new(tree.clone())),
        _ => ReadStart::Answered(finish_read(tree, shared, context, request)),
    }
}

pub(super) fn finish_read(
    tree: &DataTree,
    shared: &Shared,
    context: ReadContext<'_>,
    request: &Request,
) -> ReadReply {
    ReadReply::at(
        tree,
        Reader { tree, shared, context, permissions: &Permissions::default() }.answer(request),
    )
}

pub(crate) fn decode(op: OpCode, body: Bytes) -> Result<Request, ErrorCode> {
    Request::decode(op, &mut zk_jute::Reader::new(body)).map_err(|_| ErrorCode::MarshallingError)
}

/// The path for the statistics of reads.
pub(crate) fn counted_path(request: Request) -> Option<Arc<str>> {
    match request {
        Request::GetData { path, .. }
        | Request::Exists { path, .. }
        | Request::GetChildren { path, .. }
        | Request::GetChildren2 { path, .. } => Some(path),
        _ => None,
    }
}

fn in_chunks(entry: AnswerEntry) -> ReadAnswer {
    ReadAnswer::InChunks(AnswerChunks::single(entry))
}

pub(super) struct Reader<'a> {
    pub tree: &'a DataTree,
    pub shared: &'a Shared,
    pub context: ReadContext<'a>,
    pub permissions: &'a Permissions,
}

impl Reader<'_> {
    fn answer(&self, request: &Request) -> Result<ReadAnswer, ErrorCode> {
        match request {
            Request::GetData { path, watch } => self.get_data(path, *watch),
            Request::GetChildren { path, watch } => self.children(path, *watch, false).map(in_chunks),
            Request::GetChildren2 { path, watch } => self.children(path, *watch, true).map(in_chunks),
            Request::MultiRead(entries) => self.multi_read(entries).map(ReadAnswer::InChunks),
            _ => self.respond(request).map(ReadAnswer::Whole),
        }
    }

    fn respond(&self, request: &Request) -> Result<Response, ErrorCode> {
        match request {
            Request::Exists { path, watch } => self.exists(path, *watch),
            Request::GetAcl { path } => self.get_acl(path),
            Request::GetAllChildrenNumber { path } => {
                self.readable(path, perms::READ)?;
                Ok(Response::Number(i32::try_from(self.tree.descendants(path)).unwrap_or(i32::MAX)))
            }
            Request::GetEphemerals { prefix } => Ok(Response::Ephemerals(self.ephemerals(prefix))),
            Request::AddWatch { path, mode } => self.add_watch(path, *mode),
            Request::CheckWatches { path, kind } => self.check_watches(path, *kind),
            Request::RemoveWatches { path, kind } => self.remove_watches(path, *kind),
            Request::WhoAmI => Ok(Response::WhoAmI(self.context.ids.iter().map(client_info).collect())),
            Request::Ping => Ok(Response::Empty),
            Request::GetData { .. }
            | Request::SetWatches { .. }
            | Request::SetWatches2 { .. }
            | Request::MultiRead(_)
            | Request::GetChildren { .. }
            | Request::GetChildren2 { .. }
            | Request::Create(_)
            | Request::Delete { .. }
            | Request::SetData { .. }
            | Request::SetAcl { .. }
            | Request::Sync { .. }
            | Request::Check { .. }
            | Request::Multi(_)
            | Request::Reconfig { .. }
            | Request::DeleteContainer { .. }
            | Request::Auth { .. }
            | Request::Sasl { .. }
            | Request::CreateSession { .. }
            | Request::CloseSession
            | Request::Keeper(_) => Err(ErrorCode::Unimplemented),
        }
    }

    /// The node, if the caller has one of the bits of `perm` on it.
    pub(super) fn readable(&self, path: &str, perm: i32) -> Result<(Place<'_>, Node<'_>), ErrorCode> {
        let place = self.tree.place(path).ok_or(ErrorCode::NoNode)?;
        let node = place.node();
        let is_granted =
            self.permissions.grant(self.tree.acl(node), perm, self.context.ids, self.context.rules);
        is_granted.then_some((place, node)).ok_or(ErrorCode::NoAuth)
    }

    /// The watch is set even if the node does not exist.
    fn exists(&self, path: &Arc<str>, watch: bool) -> Result<Response, ErrorCode> {
        if path.contains('\0') {
            return Err(ErrorCode::BadArguments);
        }
        let found = match self.readable(path, perms::READ) {
            Err(ErrorCode::NoNode) => None,
            other => Some(other?.1),
        };
        self.watch_if(watch, WatchSet::Data, path)?;
        found.map(|node| Response::Stat(node.client_stat())).ok_or(ErrorCode::NoNode)
    }

    fn get_data(&self, path: &Arc<str>, watch: bool) -> Result<ReadAnswer, ErrorCode> {
        let (place, node) = self.readable(path, perms::READ)?;
        self.watch_if(watch, WatchSet::Data, path)?;
        Ok(if !self.context.sees_client_addresses && &**path == CONFIG_NODE {
            ReadAnswer::Whole(without_client_addresses(node))
        } else if node.data_len() > SMALL_DATA {
            in_chunks(AnswerEntry::Data { path: path.clone(), node: place.keep() })
        } else {
            ReadAnswer::Whole(Response::Data(node.data().map(Bytes::copy_from_slice), node.client_stat()))
        })
    }

    fn children(&self, path: &Arc<str>, watch: bool, with_stat: bool) -> Result<AnswerEntry, ErrorCode> {
        let node = self.readable(path, perms::READ)?.0.keep();
        self.watch_if(watch, WatchSet::Child, path)?;
        Ok(AnswerEntry::Children { path: path.clone(), node, with_stat })
    }

    fn get_acl(&self, path: &str) -> Result<Response, ErrorCode> {
        let (_, node) = self.readable(path, perms::READ | perms::ADMIN)?;
        let acl: Vec<Acl> = masked_acl(self.tree.acl(node), self.context.ids, self.context.rules);
        Ok(Response::Acl(acl, node.client_stat()))
    }

    /// Own ephemeral nodes whose path starts with `prefix`, as text: "/a" finds "/ab" too.
    fn ephemerals(&self, prefix: &str) -> Vec<Arc<str>> {
        let all = matches!(prefix.trim(), "" | "/");
        let own = self.tree.ephemerals_of(self.context.session);
        own.filter(|path| all || path.starts_with(prefix)).cloned().collect()
    }

    /// Each entry is answered for itself; watch flags in it are ignored, as upstream does. A request of a megabyte can name a
    /// large node 70,000 times: an answer beyond the bound is refused as a whole, where upstream runs out of memory.
    fn multi_read(&self, requests: &[Request]) -> Result<AnswerChunks, ErrorCode> {
        let mut bytes_left = self.context.rules.max_buffer.max(MULTI_READ_MAX);
        let (mut entries, mut len) = (VecDeque::with_capacity(requests.len()), 0);
        for request in requests {
            let found = match request {
                Request::GetData { path, .. } => self
                    .readable(path, perms::READ)
                    .map(|(place, _)| AnswerEntry::Data { path: path.clone(), node: place.keep() }),
                Request::GetChildren { path, .. } => self.children(path, false, false),
                _ => return Err(ErrorCode::MarshallingError),
            };
            let entry = found.unwrap_or_else(AnswerEntry::Error);
            let (payload, encoded) = entry.sizes();
            bytes_left = bytes_left.checked_sub(payload).ok_or(ErrorCode::MarshallingError)?;
            len += encoded;
            entries.push_back(entry);
        }
        Ok(AnswerChunks::multi(entries, (requests.len(), len), None))
    }

    pub(super) fn watch_if(&self, watch: bool, set: WatchSet, path: &Arc<str>) -> Result<(), ErrorCode> {
        if watch {
            let kind = if set == WatchSet::Data { WatcherType::Data } else { WatcherType::Children };
            self.watches(path, kind)?.add(set, path, self.context.conn, WatchMode::Standard);
        }
        Ok(())
    }

    /// The watches, if this connection may add one to them.
    fn watches(&self, path: &str, kind: WatcherType) -> Result<MutexGuard<'_, WatchManager>, ErrorCode> {
        let ReadContext { conn, session, ids, .. } = self.context;
        let mut watches = self.shared.watches.lock();
        watches.admit_one(conn, |watches| watches.contains(path, conn, kind))?;
        watches.record_reader(conn, session, ids);
        Ok(watches)
    }

    fn add_watch(&self, path: &Arc<str>, mode: i32) -> Result<Response, ErrorCode> {
        let (mode, kind) = match mode {
            0 => (WatchMode::Persistent, WatcherType::Persistent),
            1 => (WatchMode::PersistentRecursive, WatcherType::PersistentRecursive),
            _ => return Err(ErrorCode::MarshallingError),
        };
        self.watches(path, kind)?.add_persistent(path, self.context.conn, mode);
        Ok(Response::Error(0))
    }

    fn check_watches(&self, path: &str, kind: i32) -> Result<Response, ErrorCode> {
        let kind = WatcherType::from_i32(kind).ok_or(ErrorCode::MarshallingError)?;
        let found = self.shared.watches.lock().contains(path, self.context.conn, kind);
        if found { Ok(Response::Empty) } else { Err(ErrorCode::NoWatcher) }
    }

    /// The client makes its own "watch removed" event: nothing but the reply is sent.
    fn remove_watches(&self, path: &str, kind: i32) -> Result<Response, ErrorCode> {
        let kind = WatcherType::from_i32(kind).ok_or(ErrorCode::MarshallingError)?;
        let found = self.shared.watches.lock().remove(path, self.context.conn, kind);
        if found { Ok(Response::Empty) } else { Err(ErrorCode::NoWatcher) }
    }
}

/// The user of an identity: without the password hash of `digest`.
fn client_info(id: &Id) -> ClientInfo {
    let user = match &*id.scheme {
        "digest" => id.id.split(':').next().unwrap_or_default().into(),
        _ => id.id.clone(),
    };
    ClientInfo { scheme: id.scheme.clone(), user }
}
