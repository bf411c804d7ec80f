//! Requests like those of ClickHouse, on a tree that `fill` has made.
//!
//! No request fails on a correct server. A session deletes only nodes that it has created, and a set writes the data that
//! the node already has, so that each get can check the length.

use crate::rng::{Rng, scatter};
use crate::shape::{self, BLOCKS, CHILDREN, PARTS, QUEUE, QUEUED, REPLICAS, Shape};
use crate::wire::{self, Change, Expect, op};
use clap::ValueEnum;
use std::ops::Range;

/// The znodes of one `multiRead`.
const READ_TOGETHER: usize = 5;

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Kind {
    Get,
    GetWatch,
    /// Lists 1,000 children.
    List,
    ListWatch,
    /// Lists two children.
    ShortList,
    /// Lists a tenth of the tree.
    LongList,
    Exists,
    GetAcl,
    MultiRead,
    Sync,
    /// Creates an ephemeral node, or deletes the one that the session has created.
    Lock,
    Set,
    /// Creates a block, which stays.
    Keep,
    /// Creates a part, which the session deletes later.
    Create,
    Delete,
    /// Three to seven creates, sets and deletes.
    Multi,
}

/// Kinds of requests with their weights.
pub(crate) type Mix = &'static [(Kind, u64)];

/// The mix that RaftKeeper's benchmark takes from a production cluster: two reads for each write.
pub(crate) const PACED: Mix =
    &[(Kind::Get, 195), (Kind::List, 99), (Kind::Exists, 6), (Kind::Keep, 36), (Kind::Multi, 114)];
/// What a replica of a `ReplicatedMergeTree` table sends for one inserted part.
pub(crate) const INSERTS: Mix = &[
    // `allocateBlockNumber` looks for the partition, and locks a number. `commitPart` registers the part and the entry of the log.
    (Kind::Exists, 1),
    (Kind::Multi, 2),
    // `pullLogsToQueue` reads the pointer and the version of the log, lists the log and the mutations, reads the new entries, and
    // copies them into the queue.
    (Kind::Get, 2),
    (Kind::ListWatch, 1),
    (Kind::ShortList, 1),
    (Kind::MultiRead, 1),
    (Kind::Multi, 1),
    // The entry leaves the queue.
    (Kind::Delete, 1),
];
const IN_MULTI: Mix = &[(Kind::Create, 2), (Kind::Set, 1), (Kind::Delete, 2)];

pub(crate) struct Workload {
    nodes: u64,
    shape: Shape,
    rng: Rng,
    /// Keeps the names of different runs apart.
    run: u32,
    /// For each session, the numbers of the parts that it has created and not deleted.
    parts: Vec<Range<u64>>,
    blocks: u64,
    /// For each session, whether it holds its lock.
    locks: Vec<bool>,
}

impl Workload {
    /// `nodes` is at least [`shape::NODES_MIN`].
    pub(crate) fn new(nodes: u64, sessions: usize) -> Self {
        let (shape, rng, run) = (Shape::new(), Rng::new(1), std::process::id());
        Self { nodes, shape, rng, run, parts: vec![0..0; sessions], blocks: 0, locks: vec![false; sessions] }
    }

    /// Appends a request of a session.
    pub(crate) fn queue(&mut self, kind: Kind, session: usize, out: &mut Vec<u8>, xid: i32) -> Expect {
        let watch = matches!(kind, Kind::GetWatch | Kind::ListWatch);
        match kind {
            Kind::Get | Kind::GetWatch => {
                let (path, data) = self.shape.node(self.rng.below(self.nodes));
                wire::read(out, xid, op::GET_DATA, path, watch);
                return Expect::Data(data.len());
            }
            Kind::List | Kind::ListWatch => {
                let (table, replica) = (self.rng.below(shape::tables(self.nodes)), self.rng.below(2));
                wire::read(
                    out,
                    xid,
                    op::GET_CHILDREN,
                    self.shape.parent(table, PARTS[replica as usize]),
                    watch,
                );
                return Expect::Children(CHILDREN as i32);
            }
            Kind::ShortList => {
                let table = self.rng.below(shape::tables(self.nodes));
                wire::read(out, xid, op::GET_CHILDREN, self.shape.parent(table, REPLICAS), false);
                return Expect::Children(PARTS.len() as i32);
            }
            Kind::LongList => {
                wire::read(out, xid, op::GET_CHILDREN, self.shape.parent(0, QUEUE), false);
                return Expect::Children((shape::tables(self.nodes) * QUEUED) as i32);
            }
            Kind::MultiRead => {
                wire::multi_read(out, xid, |out| {
                    for _ in 0..READ_TOGETHER {
                        wire::get_in_multi(out, self.shape.node(self.rng.below(self.nodes)).0);
                    }
                });
                return Expect::Multi;
            }
            Kind::GetAcl => {
                wire::of_path(out, xid, op::GET_ACL, self.shape.node(self.rng.below(self.nodes)).0)
            }
            Kind::Sync => wire::of_path(out, xid, op::SYNC, "/"),
            Kind::Lock => {
                let path = format!("/zkload-lock-{}-{session}", self.run);
                self.locks[session] ^= true;
                if self.locks[session] {
                    wire::create_ephemeral(out, xid, &path, wire::EPHEMERAL);
                } else {
                    Change::Delete(&path).alone(out, xid);
                }
            }
            Kind::Multi => {
                wire::multi(out, xid, |out| {
                    for _ in 0..3 + self.rng.below(5) {
                        let kind = self.draw(IN_MULTI);
                        self.change(session, kind).in_multi(out);
                    }
                });
                return Expect::Multi;
            }
            Kind::Exists => {
                wire::read(out, xid, op::EXISTS, self.shape.node(self.rng.below(self.nodes)).0, false)
            }
            kind => self.change(session, kind).alone(out, xid),
        }
        Expect::Header
    }

    pub(crate) fn draw(&mut self, mix: Mix) -> Kind {
        let mut dice = self.rng.below(mix.iter().map(|(_, weight)| weight).sum());
        for &(kind, weight) in mix {
            let Some(rest) = dice.checked_sub(weight) else { return kind };
            dice = rest;
        }
        unreachable!("the dice is below the sum of the weights")
    }

    fn change(&mut self, session: usize, kind: Kind) -> Change<'_> {
        let parts = &mut self.parts[session];
        let deleted = if let Kind::Delete = kind { parts.next() } else { None };
        let (parent, number) = match (kind, deleted) {
            (Kind::Set, _) => {
                let (path, data) = self.shape.node(self.rng.below(self.nodes));
                return Change::Set(path, data);
            }
            (Kind::Keep, _) => {
                self.blocks += 1;
                (BLOCKS, self.blocks)
            }
            (_, Some(number)) => (PARTS[session % 2], number),
            // A session without parts creates one instead of a delete.
            (_, None) => {
                parts.end += 1;
                (PARTS[session % 2], parts.end - 1)
            }
        };
        let seed = scatter((session as u64) << 40 | number);
        let name = format_args!("{:07}_{seed:016x}", self.run);
        let (path, data) = self.shape.leaf(seed % shape::tables(self.nodes), parent, name, seed);
        if deleted.is_some() { Change::Delete(path) } else { Change::Create(path, data) }
    }
}

#[cfg(test)]
mod tests {
    use super::{Change, IN_MULTI, Kind, Workload};
    use crate::shape::{NODES_MIN, Shape};
    use std::collections::HashMap;

    #[test]
    fn each_write_can_succeed_whatever_the_order_of_the_sessions() {
        let (mut shape, mut workload) = (Shape::new(), Workload::new(NODES_MIN, 3));
        let mut owners: HashMap<_, _> = (0..NODES_MIN).map(|n| (shape.node(n).0.to_owned(), None)).collect();
        let mut deletes = 0;
        for step in 0..5000 {
            let session = step % 3;
            let kind = if step % 10 == 0 { Kind::Keep } else { workload.draw(IN_MULTI) };
            match workload.change(session, kind) {
                Change::Create(path, _) => {
                    assert_eq!(owners[path.rsplit_once('/').unwrap().0], None);
                    assert_eq!(owners.insert(path.to_owned(), Some(session)), None);
                }
                Change::Set(path, _) => assert_eq!(owners[path], None),
                Change::Delete(path) => {
                    assert_eq!(owners.remove(path), Some(Some(session)));
                    deletes += 1;
                }
            }
        }
        assert!((1600..1900).contains(&deletes), "{deletes}");
    }
}
