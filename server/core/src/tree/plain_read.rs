//! `getData` and `exists` without a watch. They are most of all requests, and need only the tree.

use zk_jute::consts::perms;
use zk_jute::records::Id;
use zk_jute::{ErrorCode, OpCode, Writer, keeper};

use super::answer::SMALL_DATA;
use super::{CONFIG_NODE, DataTree, Node};
use crate::config::Rules;
use crate::znode::{SHORT_ACL, check_acl};

/// It gives the same answer as [`super::process_read`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlainRead<'a> {
    pub path: &'a str,
    with_data: bool,
}

impl<'a> PlainRead<'a> {
    /// `None` for all other requests, and for a record that is unusual in any way.
    pub(crate) fn parse(op: i32, body: &'a [u8]) -> Option<Self> {
        let with_data = op == OpCode::GetData as i32;
        let (len, [path @ .., 0]) = body.split_first_chunk()? else { return None };
        if !with_data && op != OpCode::Exists as i32 || u32::from_be_bytes(*len) as usize != path.len() {
            return None;
        }
        let is_keepers =
            |text: &str| text.strip_prefix(keeper::ROOT).is_some_and(|rest| rest.starts_with('/'));
        let is_usual = |text: &&str| {
            if with_data { *text != CONFIG_NODE && !is_keepers(text) } else { !path.contains(&0) }
        };
        Some(Self { path: std::str::from_utf8(path).ok().filter(is_usual)?, with_data })
    }

    /// Checks the `node` that the tree has at the path.
    ///
    /// # Errors
    /// The error of the reply.
    pub(crate) fn check<'t>(
        node: Option<Node<'t>>,
        tree: &DataTree,
        ids: &[Id],
        rules: &Rules,
    ) -> Result<Node<'t>, ErrorCode> {
        let node = node.ok_or(ErrorCode::NoNode)?;
        check_acl(tree.acl(node), perms::READ, ids, rules)?;
        Ok(node)
    }

    /// False if the answer must be encoded in chunks, or the ACL takes long to check.
    pub(crate) fn is_quick(self, node: Node<'_>, tree: &DataTree) -> bool {
        self.data_len(node) <= SMALL_DATA && (!tree.acls.has_long_list() || tree.acl(node).len() <= SHORT_ACL)
    }

    fn data_len(self, node: Node<'_>) -> usize {
        if self.with_data { node.data_len() } else { 0 }
    }

    pub(crate) fn encode(self, node: Node<'_>, w: &mut Writer<'_>) {
        if self.with_data {
            w.buffer(node.data());
        }
        node.client_stat().encode(w);
    }
}
