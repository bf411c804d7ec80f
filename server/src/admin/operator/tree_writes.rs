//! Single writes, and walks over the tree, for the requests about chroots. No I/O.

use std::iter::successors;

use bytes::Bytes;
use zk_core::tree::DataTree;
use zk_core::znode::path::parent;
use zk_jute::OpCode;
use zk_jute::records::Acl;
use zk_jute::request::{CreateRequest, Request};

use super::session::Write;

/// Nodes that one request deletes, or gives another ACL.
pub(super) const BATCH: usize = 10_000;

/// Creates `path` with `acl`, and its missing parents with `parents`.
pub(super) fn create_with_parents(tree: &DataTree, path: &str, acl: &[Acl], parents: &[Acl]) -> Vec<Write> {
    let missing = successors(Some(path), |path| parent(path)).take_while(|path| tree.node(path).is_none());
    let acl = |node| if node == path { acl.to_vec() } else { parents.to_vec() };
    let mut writes: Vec<Write> = missing.map(|node| create(node, Some(Bytes::new()), acl(node))).collect();
    writes.reverse();
    writes
}

pub(super) fn set_acl_if_other(tree: &DataTree, path: &str, acl: &[Acl]) -> Option<Write> {
    tree.node(path).filter(|node| tree.acl(node)[..] != *acl).map(|_| set_acl(path, acl.to_vec(), -1))
}

pub(super) fn set_acl(path: &str, acl: Vec<Acl>, version: i32) -> Write {
    (OpCode::SetAcl, Request::SetAcl { path: path.into(), acl: Some(acl), version })
}

pub(super) fn create(path: &str, data: Option<Bytes>, acl: Vec<Acl>) -> Write {
    let op = OpCode::Create;
    (op, Request::Create(CreateRequest { op, path: path.into(), data, acl: Some(acl), flags: 0, ttl: 0 }))
}

pub(super) fn delete(path: &str) -> Write {
    (OpCode::Delete, Request::Delete { path: path.into(), version: -1 })
}

/// The first [`BATCH`] nodes from `root` down, children before their parents.
pub(super) fn subtree<'a>(tree: &'a DataTree, root: &'a str) -> Vec<&'a str> {
    let open = |path: &'a str| tree.node(path).map(|node| (path, node.child_paths()));
    let (mut stack, mut found) = (Vec::from_iter(open(root)), Vec::new());
    while let Some((path, children)) = stack.last_mut().filter(|_| found.len() < BATCH) {
        match children.next() {
            Some(child) => stack.extend(open(child)),
            None => {
                found.push(*path);
                stack.pop();
            }
        }
    }
    found
}
