//! A tree like that of ClickHouse, in which a number names each node.
//!
//! A tree of N nodes has the numbers below N, and a parent has a lower number than its children. So each tree is the
//! beginning of each larger one. A table has `blocks` and the `parts` of two replicas, with 1,000 children each. The `queue`
//! of the first table has a tenth of all nodes. Leaves have names of 24 bytes. As in a real snapshot, 43 % of them have no
//! data, and the others have 82 bytes on average.

use crate::rng::{Rng, scatter};
use std::fmt::{self, Write};

const ROOTS: [&str; 2] = ["/clickhouse", "/clickhouse/tables"];
/// The parents of a table, below its own node.
const PARENTS: [&str; 9] = [
    "",
    "/01",
    BLOCKS,
    REPLICAS,
    "/01/replicas/clickhouse-01-01",
    "/01/replicas/clickhouse-01-02",
    PARTS[0],
    PARTS[1],
    QUEUE,
];
pub(crate) const REPLICAS: &str = "/01/replicas";
pub(crate) const BLOCKS: &str = "/01/blocks";
pub(crate) const PARTS: [&str; 2] =
    ["/01/replicas/clickhouse-01-01/parts", "/01/replicas/clickhouse-01-02/parts"];
pub(crate) const QUEUE: &str = "/01/replicas/clickhouse-01-01/queue";
/// Children of `blocks` and of each `parts`.
pub(crate) const CHILDREN: u64 = 1000;
/// Children that each table adds to the one large parent.
pub(crate) const QUEUED: u64 = 334;
const TABLE_NODES: u64 = PARENTS.len() as u64 + 3 * CHILDREN + QUEUED;
/// The smallest tree that has a whole table.
pub(crate) const NODES_MIN: u64 = ROOTS.len() as u64 + TABLE_NODES;
const DATA_MAX: usize = 162;
/// All data are pieces of one text, so snapshots compress well.
const TEXT_LEN: usize = 4096;

/// The whole tables in a tree of `nodes`.
pub(crate) fn tables(nodes: u64) -> u64 {
    nodes.saturating_sub(ROOTS.len() as u64) / TABLE_NODES
}

/// Lends paths and data without an allocation for each.
pub(crate) struct Shape {
    path: String,
    text: Vec<u8>,
}

impl Shape {
    pub(crate) fn new() -> Self {
        Self { path: String::new(), text: Rng::new(0).letters(TEXT_LEN + DATA_MAX) }
    }

    /// The path and the data of a node.
    pub(crate) fn node(&mut self, number: u64) -> (&str, &[u8]) {
        let Some(rest) = number.checked_sub(ROOTS.len() as u64) else {
            return (ROOTS[number as usize], b"");
        };
        let (table, place) = (rest / TABLE_NODES, rest % TABLE_NODES);
        let Some(leaf) = place.checked_sub(PARENTS.len() as u64) else {
            return (self.parent(table, PARENTS[place as usize]), b"");
        };
        let child = leaf / 3;
        if child >= CHILDREN {
            let entry = table * QUEUED + leaf - 3 * CHILDREN;
            self.leaf(0, QUEUE, format_args!("queue-{entry:018}"), number)
        } else if leaf % 3 == 2 {
            self.leaf(table, BLOCKS, format_args!("2024010_{:016x}", scatter(number)), number)
        } else {
            self.leaf(
                table,
                PARTS[(leaf % 3) as usize],
                format_args!("202401_{child:07}_{child:07}_0"),
                number,
            )
        }
    }

    /// The path of one of the parents of a table.
    pub(crate) fn parent(&mut self, table: u64, parent: &str) -> &str {
        let (high, low) = (scatter(table), scatter(!table));
        self.path.clear();
        let (a, b, c, d, e) = (high >> 32, (high >> 16) as u16, high as u16, low as u16, low >> 16);
        let _infallible = write!(self.path, "{}/{a:08x}-{b:04x}-{c:04x}-{d:04x}-{e:012x}{parent}", ROOTS[1]);
        &self.path
    }

    /// The path of a child of such a parent, and data that depend only on `seed`.
    pub(crate) fn leaf(
        &mut self,
        table: u64,
        parent: &str,
        name: fmt::Arguments<'_>,
        seed: u64,
    ) -> (&str, &[u8]) {
        self.parent(table, parent);
        let _infallible = write!(self.path, "/{name}");
        let dice = scatter(seed) as usize;
        let length = if dice % 100 < 43 { 0 } else { 2 + (dice >> 16) % (DATA_MAX - 1) };
        (&self.path, &self.text[(dice >> 40) % TEXT_LEN..][..length])
    }
}

#[cfg(test)]
mod tests {
    use super::{CHILDREN, NODES_MIN, PARTS, Shape, tables};
    use std::collections::HashMap;

    #[test]
    fn nodes_are_distinct_follow_their_parents_and_have_the_published_sizes() {
        const NODES: u64 = 34_000;
        let mut shape = Shape::new();
        let mut children = HashMap::from([(String::new(), 0)]);
        let (mut names, mut bytes, mut empty) = (0, 0, 0);
        for number in 0..NODES {
            let (path, data) = shape.node(number);
            let (parent, name) = path.rsplit_once('/').unwrap();
            *children.get_mut(parent).expect("the parent comes first") += 1;
            assert!(children.insert(path.to_owned(), 0).is_none(), "{path} comes twice");
            assert!(!parent.ends_with("/parts") || path.len() == 115, "{path}");
            (names, bytes, empty) =
                (names + name.len(), bytes + data.len(), empty + usize::from(data.is_empty()));
        }
        let is_near = |sum: usize, mean: f64| (sum as f64 / NODES as f64 / mean - 1.0).abs() < 0.03;
        assert!(
            is_near(names, 23.7) && is_near(bytes, 46.5) && is_near(empty, 0.43),
            "{names} {bytes} {empty}"
        );
        assert!(is_near(*children.values().max().unwrap() as usize, 0.1));
        assert_eq!(children[shape.parent(tables(NODES) - 1, PARTS[1])], CHILDREN);
        assert_eq!((tables(NODES_MIN - 1), tables(NODES_MIN)), (0, 1));
        assert_eq!(shape.node(5000), Shape::new().node(5000));
    }
}
