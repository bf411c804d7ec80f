//! What a read takes and returns.

use std::sync::Arc;

use zk_jute::records::Id;
use zk_jute::request::WatcherEvent;
use zk_jute::{ErrorCode, SessionId, Zxid};

use super::DataTree;
use super::answer::ReadAnswer;
use crate::Shared;
use crate::config::Rules;
use crate::ids::ConnId;

/// The client that reads.
#[derive(Clone, Copy, Debug)]
pub struct ReadContext<'a> {
    pub conn: ConnId,
    pub session: SessionId,
    /// Identities of the connection at this moment. A read that sets a watch also makes them the ones that filter its
    /// events; tell [`crate::watch::WatchManager::set_auth`] when they change later.
    pub ids: &'a [Id],
    pub rules: &'a Rules,
    /// False for a client that has to keep its connect string.
    pub sees_client_addresses: bool,
}

/// The answer to a read.
#[derive(Debug)]
pub struct ReadReply {
    /// For the reply's header: what the tree had processed at that moment.
    pub zxid: Zxid,
    pub result: Result<ReadAnswer, ErrorCode>,
    /// `setWatches` only: events that the client missed. They go out before the reply, with zxid -1 in their header.
    pub events: Vec<WatcherEvent>,
}

/// A read has two steps. Its *start* takes a short time, under a lock of the tree, so no change falls between its watches and the
/// state that it sees. What may take long follows without a lock, from a clone of the tree.
#[derive(Debug)]
pub(super) enum ReadStart {
    Answered(ReadReply),
    FromClone(Arc<DataTree>),
}

impl ReadReply {
    pub(super) fn at(tree: &DataTree, result: Result<ReadAnswer, ErrorCode>) -> Self {
        Self { zxid: tree.last_processed(), result, events: Vec::new() }
    }

    pub(crate) fn without_tree(shared: &Shared, result: Result<ReadAnswer, ErrorCode>) -> Self {
        Self::at(&shared.tree.read(), result)
    }
}
