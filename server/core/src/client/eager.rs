//! Refuses writes that the ACL forbids without asking the leader (upstream
//! `ZooKeeperServer.authWriteRequest`).

use bytes::Bytes;
use zk_jute::consts::perms;
use zk_jute::records::Id;
use zk_jute::request::Request;
use zk_jute::{ErrorCode, OpCode};

use crate::Shared;
use crate::config::Rules;
use crate::pipeline::auth::fixup_acl;
use crate::tree::decode;
use crate::znode::{check_acl, path};

/// Whether a write may go on, as far as this member's tree knows.
///
/// # Errors
/// [`ErrorCode::NoAuth`] or [`ErrorCode::InvalidAcl`]. The leader reports all other errors.
pub(super) fn check(
    shared: &Shared,
    rules: &Rules,
    ids: &[Id],
    op: OpCode,
    body: &Bytes,
) -> Result<(), ErrorCode> {
    let request = match op {
        OpCode::Create | OpCode::Create2 | OpCode::Delete | OpCode::SetData | OpCode::SetAcl => {
            decode(op, body.clone())
        }
        _ => return Ok(()),
    };

    let (path, perm) = match &request {
        Ok(Request::Create(create)) => {
            fixup_acl(ids, create.acl.as_deref(), rules)?;
            (path::parent(&create.path), perms::CREATE)
        }
        Ok(Request::Delete { path, .. }) => (path::parent(path), perms::DELETE),
        Ok(Request::SetData { path, .. }) => (Some(&**path), perms::WRITE),
        Ok(Request::SetAcl { path, acl, .. }) => {
            fixup_acl(ids, acl.as_deref(), rules)?;
            (Some(&**path), perms::ADMIN)
        }
        _ => return Ok(()),
    };

    let tree = shared.tree.read();
    let node = path.and_then(|path| tree.node(path));
    node.map_or(Ok(()), |node| check_acl(tree.acl(node), perm, ids, rules))
}
