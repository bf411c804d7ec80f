//! Builds the tree of a snapshot on all cores. One thread reads the file and adds batches of nodes to the tree, in
//! their order. The others prepare those batches.

use std::collections::VecDeque;
use std::num::NonZero;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use zk_core::replay::Replay;
use zk_core::tree::{NodeBatch, TreeBuilder};
use zk_executor::LoadedHistory;
use zk_jute::snapshot::{SnapshotHead, SnapshotNode};
use zk_jute::tree_snapshot::{SnapshotSink, UnappliedTail};
use zk_store::{FileDisk, Store, StoreError};

use super::applier::Applier;
use crate::huge_pages;

const BATCH_BYTES: usize = 256 << 10;
/// One reader cannot keep more threads busy.
const WORKERS_MAX: usize = 4;

/// Bound: two batches.
struct Worker {
    batches: Sender<NodeBatch>,
    prepared: Receiver<NodeBatch>,
}

/// A sink that reports a wrong node only in [`Self::finish`].
pub(crate) struct ParallelLoader {
    builder: Result<TreeBuilder, String>,
    batch: Option<NodeBatch>,
    /// They start with the first full batch, and end with the loader.
    workers: Option<Vec<Worker>>,
    /// The worker of each batch that is not in the tree yet, oldest first.
    open: VecDeque<usize>,
}

impl Worker {
    fn start() -> Option<Self> {
        let ((batches, given), (done, prepared)) = (channel::<NodeBatch>(), channel());
        let work = move || given.iter().all(|batch| done.send(batch.prepared()).is_ok());
        thread::Builder::new().name("load".to_owned()).spawn(work).ok().map(|_| Self { batches, prepared })
    }
}

impl ParallelLoader {
    /// Blocks while the allocator returns the pages of a freed tree. Other threads would not use them again, and the
    /// allocator would keep them for a second beside the new tree.
    pub(crate) fn new() -> Self {
        mimalloc::collect(true);
        Self { builder: Ok(TreeBuilder::new()), batch: None, workers: None, open: VecDeque::new() }
    }

    /// # Errors
    /// What is wrong with the first wrong node.
    pub(crate) fn finish(mut self) -> Result<TreeBuilder, String> {
        self.collect(0);
        if let Some(last) = self.batch.take() {
            self.add(last.prepared());
        }
        self.builder
    }

    /// The counted bytes of the tree so far. The open batches are not among them.
    pub(crate) fn footprint(&self) -> usize {
        self.builder.as_ref().map_or(0, TreeBuilder::footprint)
    }

    fn hand_out(&mut self, batch: NodeBatch) {
        let workers = self.workers.get_or_insert_with(|| {
            let cores = thread::available_parallelism().map_or(1, NonZero::get);
            (0..cores.min(WORKERS_MAX)).filter_map(|_| Worker::start()).collect()
        });
        let count = workers.len();
        let Some(at) = self.open.back().map_or(0, |last| last + 1).checked_rem(count) else {
            return self.add(batch.prepared());
        };
        workers[at].batches.send(batch).expect("a worker must live as long as its loader");
        self.open.push_back(at);
        self.collect(2 * count - 1);
    }

    /// Adds batches to the tree until only `left` are open.
    fn collect(&mut self, left: usize) {
        while self.open.len() > left
            && let (Some(at), Some(workers)) = (self.open.pop_front(), &self.workers)
        {
            self.add(workers[at].prepared.recv().expect("a worker must return each batch"));
        }
    }

    fn add(&mut self, batch: NodeBatch) {
        if let Ok(builder) = &mut self.builder
            && let Err(why) = builder.add(batch)
        {
            self.builder = Err(why);
        }
        // The driver measures the process too seldom for a load.
        huge_pages::report_size(self.footprint());
    }
}

/// Reads the directory. Unless it `compares`, it takes the nodes of a snapshot whatever their digest.
pub(crate) fn recover(
    store: &mut Store<FileDisk>,
    compares: bool,
    unapplied: Option<UnappliedTail>,
    readers: bool,
) -> Result<LoadedHistory, StoreError> {
    store.recover_as(unapplied, ParallelLoader::new, |tree_snapshot, mut at| {
        at.iter_mut().filter(|_| !compares).for_each(|(_, footer)| footer.digest = None);
        Replay::new(tree_snapshot.finish()?, at, readers).map(Applier::new)
    })
}

impl SnapshotSink for ParallelLoader {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        self.builder.as_mut().map_or(Ok(()), |builder| builder.head(head))
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        if let Ok(builder) = &self.builder {
            self.batch.get_or_insert_with(|| builder.batch(BATCH_BYTES)).push(node);
        }
        if let Some(full) = self.batch.take_if(|batch| batch.bytes() >= BATCH_BYTES) {
            self.hand_out(full);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher as _;

    use foldhash::fast::FixedState;
    use zk_jute::Zxid;
    use zk_jute::records::{Acl, StatPersisted};
    use zk_jute::snapshot::SnapshotTail;
    use zk_jute::tree_snapshot::SnapshotSource as _;

    use super::*;

    /// Mostly siblings in order. One node in `rare` has each peculiarity.
    fn fill(sink: &mut dyn SnapshotSink, (nodes, rare): (u64, u64), last: &str) -> Result<(), String> {
        let dice = |number: u64, what: u8| FixedState::default().hash_one((number, what));
        let mut parent = String::new();
        sink.head(SnapshotHead {
            sessions: Vec::new(),
            acls: vec![(7, vec![Acl { perms: 1, ..Acl::open() }].into())],
        })?;
        for number in 0..=nodes {
            let is = |what| dice(number, what) % rare == 0;
            let path = match number {
                0 => String::new(),
                _ if number == nodes => last.to_owned(),
                _ => format!("{parent}/{}ä{number:06}", if is(0) { "z" } else { "" }),
            };
            let len = if is(1) { dice(number, 2) % 6000 } else { number % 200 };
            let data = (number % 3 > 0).then(|| vec![number as u8; len as usize].into());
            let acl = if is(3) { 8 } else { [-1, 7][number as usize % 2] };
            let stat = StatPersisted {
                ephemeral_owner: is(4).into(),
                mzxid: number as i64,
                ..StatPersisted::default()
            };
            sink.node(SnapshotNode { path: path.as_str().into(), data, acl, stat })?;
            if is(5) {
                parent = path;
            } else if is(6) || parent.len() > 100 {
                parent.truncate(parent.rfind('/').unwrap_or(0));
            }
        }
        Ok(())
    }

    #[test]
    fn a_snapshot_of_any_shape_gives_the_tree_or_the_error_of_one_thread() {
        let shapes = [(3, 9), (5_000, 3), (20_000, 150), (20_000, 2_000), (60_000, u64::MAX)];
        for (shape, last) in
            shapes.into_iter().flat_map(|shape| ["/last", "/no/parent", ""].map(|last| (shape, last)))
        {
            let (mut loader, mut plain) = (ParallelLoader::new(), TreeBuilder::new());
            fill(&mut loader, shape, last).expect("errors come later");
            let expected = fill(&mut plain, shape, last);
            assert_eq!(expected.is_ok(), last == "/last");
            let built = loader.finish();
            assert_eq!(built.as_ref().err(), expected.as_ref().err());
            let tree =
                |builder: TreeBuilder| builder.finish(SnapshotTail::default(), Zxid(1)).expect("a root");
            let (Ok(built), plain) = (built.map(tree), tree(plain)) else { continue };
            assert_eq!((plain.first_difference(&built), built.first_difference(&plain)), (None, None));
            let sums = [built, plain].map(|tree| {
                let counts = (tree.footprint(), tree.approximate_data_size(), tree.ephemerals_count());
                (tree.digest(), counts, tree.repaired_acls(), tree.head().acls)
            });
            assert_eq!(sums[0], sums[1]);
        }
    }
}
