//! A transaction that changes too many nodes for one step.
//!
//! A job applies it to a copy of the tree on another thread. Clients read the old tree meanwhile, and one short step replaces
//! that tree, so the transaction stays atomic.

use zk_jute::Zxid;

use crate::job::{AppliedCopy, JobId};

/// The job for the oldest transaction that is not applied. Each other change of the tree sets it back to `None`.
#[derive(Debug, Default)]
pub(crate) enum LongTxn {
    #[default]
    None,
    Running(JobId),
    Done(Box<AppliedCopy>),
}

impl LongTxn {
    pub(crate) const fn is_running(&self) -> bool {
        matches!(self, Self::Running(_))
    }

    /// Keeps the result of a job, unless the member no longer waits for it.
    pub(crate) fn worked(&mut self, job: JobId, copy: Box<AppliedCopy>) {
        if matches!(self, Self::Running(running) if *running == job) {
            *self = Self::Done(copy);
        }
    }

    pub(super) fn has(&self, zxid: Zxid) -> bool {
        matches!(self, Self::Done(copy) if copy.tree.last_processed() == zxid)
    }

    /// The transaction `zxid` is applied now. Returns its result if a job has one.
    pub(super) fn take(&mut self, zxid: Zxid) -> Option<Box<AppliedCopy>> {
        match (self.has(zxid), std::mem::take(self)) {
            (true, Self::Done(copy)) => Some(copy),
            _ => None,
        }
    }
}
