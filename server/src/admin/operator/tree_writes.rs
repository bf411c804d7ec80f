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
    tree.node(path).filter(|node| tree.acl(*node)[..] != *acl).map(|_| set_acl(path, acl.to_vec(), -1))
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
pub(super) fn subtree(tree: &DataTree, root: &str) -> Vec<String> {
    // The last path, and the lengths of it and of its ancestors.
    let (mut last, mut open, mut found) = (String::new(), Vec::new(), Vec::new());
    let complete = tree.walk(root, |path, _| {
        let parent_len = parent(path).map_or(0, str::len);
        while let Some(len) = open.pop_if(|len| *len > parent_len && found.len() < BATCH) {
            found.push(last[..len].to_owned());
        }
        path.clone_into(&mut last);
        open.push(path.len());
        found.len() < BATCH
    });
    if complete {
        found.extend(open.into_iter().rev().take(BATCH - found.len()).map(|len| last[..len].to_owned()));
    }
    found
}
