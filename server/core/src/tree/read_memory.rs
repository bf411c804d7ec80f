//! The memory that a read takes beside the tree, known before the read is decoded.

use bytes::Bytes;
use zk_jute::request::Request;
use zk_jute::{OpCode, Reader, SessionId};

use super::answer::Entry;
use super::footprint::acl_footprint;
use super::keeper_read::WATCHES_MAX;
use super::read::MULTI_READ_MAX;
use crate::Shared;
use crate::config::Rules;

/// A read that takes less is bounded by the output of its connection.
const SMALL: usize = 64 << 10;
/// Bytes of the shortest part of a `multiRead`.
const PART_LEAST: usize = 14;
/// Paths of a session from which the length of its others is estimated.
const SAMPLE: usize = 4096;

/// The bytes to reserve while the read is carried out and its answer is sent, or 0. A vector that grows takes up to twice its length.
pub(crate) fn memory_for_read(
    shared: &Shared,
    rules: &Rules,
    session: SessionId,
    op: OpCode,
    body: &Bytes,
) -> usize {
    let (parts, paths_max) = (body.len() / PART_LEAST, 2 * rules.max_buffer.max(MULTI_READ_MAX));
    let bytes = match op {
        OpCode::MultiRead => 3 * body.len() + parts * (2 * size_of::<Request>() + size_of::<Entry>()),
        OpCode::KeeperMultiRead => {
            // Other bytes can look like the code too, which only reserves too much.
            let has_list = body.windows(4).any(|bytes| bytes == (OpCode::ListRecursive as i32).to_be_bytes());
            body.len() + parts.min(WATCHES_MAX) * 2 * size_of::<Request>() + usize::from(has_list) * paths_max
        }
        OpCode::ListRecursive => {
            let tree = shared.tree.read();
            paths_max.min(2 * (tree.approximate_data_size() as usize + 4 * tree.node_count()))
        }
        // The shortest path takes 5 bytes, and becomes a string and an event.
        OpCode::SetWatches | OpCode::SetWatches2 => 24 * body.len(),
        OpCode::GetEphemerals => {
            let tree = shared.tree.read();
            let sample: usize = tree.ephemerals_of(session).take(SAMPLE).map(|path| 20 + path.len()).sum();
            2 * sample * tree.ephemerals_count_of(session).div_ceil(SAMPLE)
        }
        OpCode::GetAcl => {
            let (path, tree) = (Reader::new(body.clone()).string_required("path"), shared.tree.read());
            path.ok().and_then(|path| tree.node(&path)).map_or(0, |node| 2 * acl_footprint(tree.acl(node)))
        }
        _ => 0,
    };
    if bytes < SMALL { 0 } else { bytes }
}
