//! `enforceChroots`: the paths that a client with the password of a chroot may use.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::keeper::KeeperRequest;
use zk_jute::request::{Request, next_part};
use zk_jute::{ErrorCode, OpCode, Reader, keeper};

use crate::tree::{CONFIG_NODE, decode};
use crate::znode::path::is_under;

/// Client libraries read these, whatever their chroot is. They describe the server.
const PUBLIC: [&str; 5] = [
    CONFIG_NODE,
    keeper::FEATURE_FLAGS,
    keeper::API_VERSION,
    keeper::MAX_REQUEST_SIZE,
    keeper::AVAILABILITY_ZONE,
];
/// The modes of a create that add digits to its name.
const SEQUENTIAL: [i32; 3] = [2, 3, 6];

/// The roots of the subtrees. Without a list, the client may use all paths.
#[derive(Clone, Debug, Default)]
pub(super) struct Chroots(pub Option<Arc<[String]>>);

impl Chroots {
    fn any(&self, test: impl Fn(&str) -> bool) -> bool {
        self.0.as_ref().is_none_or(|roots| roots.iter().any(|root| test(root)))
    }

    #[inline]
    pub(super) fn contains(&self, path: &str) -> bool {
        self.any(|root| path == root || is_under(path, root))
    }

    /// A library that creates a path begins at the top, and expects to hear that the parents exist.
    fn leads_to(&self, path: &str) -> bool {
        self.contains(path) || self.any(|root| is_under(root, path))
    }

    /// Whether the client may know that this node exists, and when it changes.
    pub(super) fn shows(&self, path: &str) -> bool {
        self.leads_to(path) || PUBLIC.contains(&path)
    }

    /// # Errors
    /// The number of the first part that is refused, and its error.
    pub(super) fn check(&self, op: OpCode, body: &Bytes) -> Result<(), (usize, ErrorCode)> {
        if self.0.is_none() {
            return Ok(());
        }

        let check = |(index, part): (usize, Result<Request, ErrorCode>)| match part {
            Ok(part) if self.allows(&part) => Ok(()),
            other => Err((index, other.err().unwrap_or(ErrorCode::NoAuth))),
        };

        if !matches!(op, OpCode::Multi | OpCode::KeeperMulti | OpCode::MultiRead | OpCode::KeeperMultiRead) {
            return check((0, decode(op, body.clone())));
        }
        let mut parts = Reader::new(body.clone());
        let next = || next_part(op, &mut parts).map_err(|_| ErrorCode::MarshallingError).transpose();
        std::iter::from_fn(next).enumerate().try_for_each(check)
    }

    /// It names each request, so that a new one needs a decision.
    fn allows(&self, request: &Request) -> bool {
        match request {
            // With its digits, the name of a root is that of a neighbour.
            Request::Create(create) if SEQUENTIAL.contains(&create.flags) => {
                self.any(|root| is_under(&create.path, root))
            }
            Request::Create(create) => self.leads_to(&create.path),
            Request::Exists { path, .. } => self.shows(path),
            Request::GetData { path, .. } => self.contains(path) || PUBLIC.contains(&&**path),
            Request::Delete { path, .. }
            | Request::SetData { path, .. }
            | Request::GetAcl { path }
            | Request::SetAcl { path, .. }
            | Request::GetChildren { path, .. }
            | Request::GetChildren2 { path, .. }
            | Request::Check { path, .. }
            | Request::DeleteContainer { path }
            | Request::GetAllChildrenNumber { path }
            | Request::AddWatch { path, .. }
            | Request::Keeper(
                KeeperRequest::List { path, .. }
                | KeeperRequest::ListRecursive { path, .. }
                | KeeperRequest::CheckNotExists { path, .. }
                | KeeperRequest::CheckStat { path, .. }
                | KeeperRequest::TryRemove { path, .. }
                | KeeperRequest::RemoveRecursive { path, .. },
            ) => self.contains(path),
            Request::Multi(_)
            | Request::MultiRead(_)
            | Request::Reconfig { .. }
            | Request::CreateSession { .. } => false,
            // These concern only the own session.
            Request::SetWatches { .. }
            | Request::SetWatches2 { .. }
            | Request::CheckWatches { .. }
            | Request::RemoveWatches { .. }
            | Request::GetEphemerals { .. }
            | Request::Sync { .. }
            | Request::Auth { .. }
            | Request::Sasl { .. }
            | Request::Ping
            | Request::WhoAmI
            | Request::CloseSession => true,
        }
    }

    /// A client ignores the error of a `setWatches`, so a refusal would cost it the watches in its chroot
    /// too.
    pub(super) fn drop_foreign_watches(&self, request: &mut Request) {
        let (node_watches, other_watches) = match request {
            Request::SetWatches { data, exist, child, .. } => ([data, exist], vec![child]),
            Request::SetWatches2 { data, exist, child, persistent, persistent_recursive, .. } => {
                ([data, exist], vec![child, persistent, persistent_recursive])
            }
            _ => return,
        };

        for paths in node_watches {
            paths.retain(|path| self.shows(path));
        }
        for paths in other_watches {
            paths.retain(|path| self.contains(path));
        }
    }
}
