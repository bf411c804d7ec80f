//! The parts of a serialized database, in file order (upstream `SerializeUtils`, `DataTree.serialize`,
//! `ReferenceCountedACLCache`). The same parts follow a SNAP packet inline, without header and seals.

mod decode;
mod encode;

pub use decode::{MAX_RECORD_LEN, SnapshotChunk, SnapshotDecoder};
pub use encode::{begin_head, encode_acl, encode_end, encode_head, encode_node};

use std::borrow::Cow;
use std::sync::Arc;

use crate::ids::{SessionId, Zxid};
use crate::records::{Acl, StatPersisted};

/// The number of the open ACL, which is not in the list of ACLs.
pub const OPEN_ACL: i64 = -1;

/// One node as a snapshot holds it. The root's path is "" in files.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SnapshotNode<'a> {
    pub path: Cow<'a, str>,
    pub data: Option<Cow<'a, [u8]>>,
    /// Key into the ACL map that precedes the nodes; -1 is the open ACL and is never in the map.
    pub acl: i64,
    pub stat: StatPersisted,
}

impl SnapshotNode<'_> {
    /// A copy that outlives the tree or the stream.
    pub fn into_owned(self) -> SnapshotNode<'static> {
        let (path, data) = (self.path.into_owned().into(), self.data.map(|data| data.into_owned().into()));
        SnapshotNode { path, data, acl: self.acl, stat: self.stat }
    }
}

/// What stands before the nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SnapshotHead {
    /// Session and its timeout in milliseconds.
    pub sessions: Vec<(SessionId, i32)>,
    pub acls: Vec<(i64, Arc<[Acl]>)>,
}

/// What may stand after the nodes' seal; both are optional because older versions wrote neither.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SnapshotTail {
    /// zxid, digest version, digest.
    pub digest: Option<(Zxid, i32, i64)>,
    pub last_processed: Option<Zxid>,
}
