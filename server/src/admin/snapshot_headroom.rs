//! The memory for a snapshot on its way out or in over the admin port. Writes do not wait for such a snapshot, so it
//! fails when memory has no headroom for it.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::mpsc::Sender;
use tokio::time::timeout;
use zk_core::Shared;
use zk_core::config::MemoryBudget;
use zk_core::tree::{DataTree, TreeBuilder};
use zk_jute::snapshot::{SnapshotHead, SnapshotNode};
use zk_jute::tree_snapshot::SnapshotSink;

use super::context::Admin;
use crate::disk::loader::ParallelLoader;

/// Time between two checks of the memory while the caller does not read.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct SnapshotHeadroom {
    shared: Arc<Shared>,
    budget: MemoryBudget,
    runtime: Handle,
}

impl SnapshotHeadroom {
    pub(super) fn of(admin: &Admin) -> Self {
        Self { shared: admin.shared.clone(), budget: *admin.shared.memory.read(), runtime: Handle::current() }
    }

    /// Sends a chunk of `tree_snapshot`, unless it holds too many nodes that the tree has given up. Blocks.
    pub(super) fn send(
        &self,
        tree_snapshot: &DataTree,
        sender: &Sender<Bytes>,
        chunk: Bytes,
    ) -> io::Result<()> {
        loop {
            let present = self.shared.tree.read().age();
            if !self.budget.has_headroom_for(tree_snapshot.age(), present) {
                return Err(io::Error::other(
                    "too many znodes changed meanwhile, and there is not enough free memory for their old versions: read faster, or give this server more memory",
                ));
            }
            if let Ok(reserved) =
                self.runtime.block_on(async { timeout(POLL_INTERVAL, sender.reserve()).await })
            {
                return reserved.map(|place| place.send(chunk)).map_err(|_| ErrorKind::BrokenPipe.into());
            }
        }
    }

    /// Blocks.
    pub(super) fn builder(&self) -> BoundedBuilder {
        BoundedBuilder {
            builder: ParallelLoader::new(),
            most: self.budget.beside(self.shared.tree.read().footprint()),
        }
    }
}

/// Builds a tree of at most `most` counted bytes.
pub(super) struct BoundedBuilder {
    builder: ParallelLoader,
    most: usize,
}

impl BoundedBuilder {
    /// # Errors
    /// The tree was too large, or a node was wrong.
    pub(super) fn finish(self) -> Result<TreeBuilder, String> {
        let builder = self.builder.finish()?;
        check_size(builder.footprint(), self.most).map(|()| builder)
    }

    fn check(&self) -> Result<(), String> {
        check_size(self.builder.footprint(), self.most)
    }
}

fn check_size(bytes: usize, most: usize) -> Result<(), String> {
    if bytes <= most {
        return Ok(());
    }
    Err(format!(
        "the snapshot needs more than the {} MiB of memory that are free for it: give this server more memory",
        most >> 20
    ))
}

impl SnapshotSink for BoundedBuilder {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        self.builder.head(head).and_then(|()| self.check())
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        self.builder.node(node).and_then(|()| self.check())
    }
}
