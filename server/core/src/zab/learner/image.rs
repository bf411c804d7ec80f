//! A leader's snapshot and the transactions after it, until NEWLEADER says that they are complete.
//!
//! A Java leader sends all that it has proposed during the transfer before NEWLEADER. Its snapshot can have effects of those
//! transactions, so the learner cannot install it earlier. It *stages* them in a file that no start reads, and evicts them from memory.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::txn::LoggedTxn;
use zk_jute::{OpCode, Zxid};

use crate::effect::PersistOp;
use crate::tree::DataTree;
use crate::zab::base::{Base, Ctx};
use crate::zab::own_history::replayed;

#[derive(Debug)]
pub(super) struct IncomingImage {
    image: Box<DataTree>,
    /// The image with the staged transactions applied.
    staged: DataTree,
    /// The transactions after those, with their weight and their bytes.
    rest: Vec<Arc<LoggedTxn>>,
    weight: usize,
    bytes: usize,
    /// The disk has not reported the last staging.
    is_staging: bool,
}

/// The parts of [`PersistOp::InstallSnapshot`], and the tree at their end.
pub(super) struct CompleteImage {
    pub image: Box<DataTree>,
    pub tail: Vec<(Zxid, Bytes)>,
    staged: DataTree,
    rest: Vec<Arc<LoggedTxn>>,
}

impl CompleteImage {
    pub(super) fn tree_at_end(&self) -> DataTree {
        replayed(self.staged.clone(), self.rest.iter())
    }
}

impl IncomingImage {
    pub(super) fn new(image: Box<DataTree>) -> Self {
        Self { staged: (*image).clone(), image, rest: Vec::new(), weight: 0, bytes: 0, is_staging: false }
    }

    pub(super) fn zxid(&self) -> Zxid {
        self.image.last_processed()
    }

    /// Takes the next transaction. The last one is never staged, so the installation names its end.
    pub(super) fn push(&mut self, ctx: &mut Ctx<'_>, txn: Arc<LoggedTxn>, may_stage: bool) {
        if may_stage && self.is_full(ctx.base) && !self.is_staging {
            self.stage(ctx);
        }
        (self.weight, self.bytes) = (self.weight + txn.weight(), self.bytes + txn.bytes.len());
        self.rest.push(Arc::clone(&txn));
        ctx.base.journal.push(txn);
    }

    fn is_full(&self, base: &Base) -> bool {
        self.weight > base.memory.unlogged_max() / 2
            || self.bytes > base.config.intake.unapplied_bytes
            || self.rest.len() >= base.config.rules.step_nodes
    }

    /// A reconfiguration also stays in memory, because its commit needs the text.
    fn stage(&mut self, ctx: &mut Ctx<'_>) {
        let txns = std::mem::take(&mut self.rest);
        (self.weight, self.bytes, self.is_staging) = (0, 0, true);
        self.staged = replayed(std::mem::take(&mut self.staged), txns.iter());
        ctx.base.io.submit(PersistOp::StageLog(bodies(&txns)), ctx.out);
        for txn in txns.iter().filter(|txn| txn.header.op != OpCode::Reconfig as i32) {
            ctx.base.journal.evict(txn.zxid());
        }
    }

    pub(super) const fn staged(&mut self) {
        self.is_staging = false;
    }

    /// True while the learner must not read its link.
    pub(super) fn awaits_disk(&self, base: &Base) -> bool {
        self.is_staging && self.is_full(base)
    }

    pub(super) fn complete(self) -> CompleteImage {
        CompleteImage { image: self.image, tail: bodies(&self.rest), staged: self.staged, rest: self.rest }
    }
}

fn bodies(txns: &[Arc<LoggedTxn>]) -> Vec<(Zxid, Bytes)> {
    txns.iter().map(|txn| (txn.zxid(), txn.bytes.clone())).collect()
}
