//! The state that belongs to a load (invariant 20).

use zk_jute::tree_snapshot::UnappliedTail;

use crate::replay::Replayed;
use crate::tree::DataTree;

/// Where the tree with the applied transactions is.
#[derive(Debug, Default)]
pub(super) enum TreePlace {
    /// The tree is the one that clients read.
    #[default]
    Shared,
    /// The member has freed it, and reads its disk or receives a snapshot.
    Released,
    /// The tree is here, because it is *tentative*: a load has applied transactions that are not known to be
    /// committed. The shared tree is empty, or that of the snapshot.
    Tentative(Box<DataTree>),
}

/// What remains of the last load, and what the next one has to do.
#[derive(Debug, Default)]
pub(super) struct LoadState {
    pub(super) tree: TreePlace,
    pub(super) replayed: Replayed,
    /// The end of the log that a load must leave out of the tree. It stays set until the member serves.
    pub(super) unapplied: Option<UnappliedTail>,
}
