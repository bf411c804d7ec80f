//! The time and the memory that a read takes, known before the read is decoded.

use bytes::Buf as _;
use zk_jute::request::Request;
use zk_jute::{OpCode, SessionId};

use super::DataTree;
use super::answer::AnswerEntry;
use super::footprint::acl_footprint;
use super::keeper_read::WATCHES_MAX;
use super::read::MULTI_READ_MAX;
use crate::Shared;
use crate::config::Rules;

/// A read that takes less is bounded by the output of its connection.
const SMALL: usize = 64 << 10;
/// Bytes of the shortest part of a `multiRead`, and of a usual one.
const PART_LEAST: usize = 14;
const PART_USUAL: usize = 64;
/// Paths of a session from which the length of its others is estimated.
const SAMPLE: usize = 4096;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadCost {
    /// The nodes and the entries of ACLs that it visits.
    pub work: usize,
    /// The bytes to reserve until its answer is sent, or 0. A vector that grows takes up to twice its length.
    pub own: usize,
    /// The data that its answer shares with the tree. It is known only while the backlog is full.
    pub shared: usize,
}

impl ReadCost {
    /// The count of the work ends beyond `most`.
    pub(crate) fn of(
        tree: &DataTree,
        shared: &Shared,
        rules: &Rules,
        (session, op, body): (SessionId, OpCode, &[u8]),
        most: usize,
    ) -> Self {
        let count = body.len() / PART_LEAST;
        let mut cost = Self { work: 1 + body.len() / PART_USUAL, own: 0, shared: 0 };
        cost.own = match op {
            OpCode::MultiRead => {
                3 * body.len() + count * (2 * size_of::<Request>() + size_of::<AnswerEntry>())
            }
            OpCode::KeeperMultiRead => body.len() + count.min(WATCHES_MAX) * 2 * size_of::<Request>(),
            // The shortest path takes 5 bytes, and becomes a string and an event.
            OpCode::SetWatches | OpCode::SetWatches2 => 24 * body.len(),
            OpCode::GetEphemerals => {
                let sample: usize =
                    tree.ephemerals_of(session).take(SAMPLE).map(|path| 20 + path.len()).sum();
                cost.work += tree.ephemerals_count_of(session);
                2 * sample * tree.ephemerals_count_of(session).div_ceil(SAMPLE)
            }
            _ => 0,
        };
        // A lookup of the node of each part would cost as much as the read.
        let looks_at_all = shared.backlog.is_full() || tree.acls.has_long_list();
        let is_plain =
            |op| matches!(op, OpCode::Exists | OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2);
        let mut doubtful = parts(op, body).filter(|(op, _)| looks_at_all || !is_plain(*op));
        while cost.work <= most
            && let Some((op, path)) = doubtful.next()
        {
            cost.add(tree, op, &String::from_utf8_lossy(path), most);
        }
        let all_paths = tree.approximate_data_size() as usize + 4 * tree.node_count();
        if cost.work > most {
            let lists = parts(op, body).filter(|(op, _)| *op == OpCode::ListRecursive).count();
            cost.own += 2 * all_paths.saturating_mul(lists).min(rules.max_buffer.max(MULTI_READ_MAX));
        }
        Self { own: if cost.own < SMALL { 0 } else { cost.own }, ..cost }
    }

    fn add(&mut self, tree: &DataTree, op: OpCode, path: &str, most: usize) {
        let Some(node) = tree.node(path) else { return };
        self.work += tree.acl(node).len();
        match op {
            OpCode::GetData => self.shared += node.data_len(),
            OpCode::GetAcl => self.own += 2 * acl_footprint(tree.acl(node)),
            OpCode::FilteredList | OpCode::ListWithData => self.work += node.num_children(),
            OpCode::GetAllChildrenNumber | OpCode::ListRecursive => {
                tree.walk(path, |path, _| {
                    self.own += if op == OpCode::ListRecursive { 3 * (4 + path.len()) } else { 0 };
                    self.work += 1;
                    self.work <= most
                });
            }
            _ => {}
        }
    }
}

/// The operation and the path of each read in a request, without a copy. It ends where the request is malformed.
fn parts(op: OpCode, mut rest: &[u8]) -> impl Iterator<Item = (OpCode, &[u8])> {
    let (is_multi, mut single) = (matches!(op, OpCode::MultiRead | OpCode::KeeperMultiRead), Some(op));
    std::iter::from_fn(move || {
        let op = if is_multi { OpCode::from_i32(rest.split_off(..9)?.get_i32())? } else { single.take()? };
        let after_path = match op {
            OpCode::FilteredList => 2,
            OpCode::ListWithData | OpCode::ListRecursive => 4,
            _ => 1,
        };
        let len = rest.try_get_u32().ok()? as usize;
        let path = rest.split_off(..len)?;
        rest = rest.get(after_path..).unwrap_or_default();
        Some((op, path))
    })
}
