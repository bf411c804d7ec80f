//! The largest subtrees.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use zk_core::tree::DataTree;
use zk_member_api::Zxid;
use zk_member_api::insight::{Reply, Size, SizesAsked, SubtreeSizes, Unanswered};

use crate::progress::JobProgress;

const LIMIT_MAX: usize = 1000;
/// A longer path is cut in the answer.
const PATH_MAX: usize = 1024;

/// A subtree whose walk is under way. Its path is a start of the last visited one.
struct OpenSubtree {
    path_len: usize,
    size: Size,
}

struct SizeTally<'a> {
    asked: &'a SizesAsked,
    last: String,
    open: Vec<OpenSubtree>,
    largest: BinaryHeap<Reverse<(u64, Reverse<Size>)>>,
    /// The subtrees that had more than half of all that was counted at their end, with their parents after them.
    bulks: Vec<Size>,
    total: u64,
}

impl SizeTally<'_> {
    /// Ends the open subtrees whose paths have more than `path_len` bytes.
    fn close_beyond(&mut self, path_len: usize) {
        while let Some(OpenSubtree { path_len, size }) = self.open.pop_if(|open| open.path_len > path_len) {
            if let Some(OpenSubtree { size: parent, .. }) = self.open.last_mut() {
                parent.nodes += size.nodes;
                parent.data_bytes += size.data_bytes;
                parent.memory_bytes += size.memory_bytes;
            }
            let (weight, order, limit) =
                (size.by(self.asked.order), self.asked.order, self.asked.limit.clamp(1, LIMIT_MAX));
            let path = &self.last[..self.last.floor_char_boundary(path_len.min(PATH_MAX))];
            let named = || Size { path: path.to_owned(), ..size };
            if weight > self.total / 2 && self.bulks.last().is_none_or(|below| below.by(order) < weight) {
                self.bulks.retain(|earlier| earlier.by(order) > self.total / 2);
                self.bulks.extend((self.bulks.len() < LIMIT_MAX).then(named));
            }
            // A parent wins over a child of the same size.
            let has_place = self.largest.len() < limit
                || self.largest.peek().is_some_and(|Reverse((least, _))| {
                    weight > *least || weight == *least && size.children > 0
                });
            if has_place && self.asked.depth.is_none_or(|depth| self.open.len() <= depth) {
                self.largest.push(Reverse((weight, Reverse(named()))));
                if self.largest.len() > limit {
                    self.largest.pop();
                }
            }
        }
    }
}

/// If the walk has to stop, the answer has what it has counted so far.
///
/// # Errors
/// There is no such node.
pub fn sizes(tree: &DataTree, asked: &SizesAsked, progress: &mut JobProgress<'_>) -> Reply<SubtreeSizes> {
    tree.node(&asked.path).ok_or_else(|| Unanswered::Refused(format!("{} does not exist", asked.path)))?;
    let (last, open, largest, bulks) = (String::new(), Vec::new(), BinaryHeap::new(), Vec::new());
    let mut tally = SizeTally { asked, last, open, largest, bulks, total: 0 };
    tree.walk(&asked.path, |path, node| {
        tally.close_beyond(path.rfind('/').unwrap_or(0).max(1));
        let size = Size {
            path: String::new(),
            nodes: 1,
            children: node.num_children() as u64,
            data_bytes: node.data_len() as u64,
            memory_bytes: tree.footprint_of(path, node) as u64,
        };
        tally.total += size.by(asked.order);
        tally.open.push(OpenSubtree { path_len: path.len(), size });
        path.clone_into(&mut tally.last);
        progress.step("znodes")
    });
    tally.close_beyond(0);
    Ok(SubtreeSizes {
        zxid: Zxid(tree.last_processed().0),
        subtrees: tally
            .largest
            .into_sorted_vec()
            .into_iter()
            .map(|Reverse((_, Reverse(size)))| size)
            .collect(),
        bulk: tally.bulks.into_iter().find(|bulk| bulk.by(asked.order) > tally.total / 2),
        incomplete: progress.stopped().cloned(),
    })
}
