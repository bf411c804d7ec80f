//! Work that is atomic and too long for one step. The adapter runs it on another thread than the core, on copies of what it
//! needs.
//!
//! A job changes nothing that the core has. So the core can ignore its result, and do the same work itself at any time.

use std::sync::Arc;

use zk_jute::Zxid;
use zk_jute::txn::LoggedTxn;

use crate::pipeline::{Prep, ProposedRequest};
use crate::session::SessionTracker;
use crate::time::Now;
use crate::tree::{AppliedTxn, DataTree};
use crate::watch::Changes;

/// The jobs of one process have different numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct JobId(pub u64);

/// A *job*: work that is atomic and too long for one step, so the adapter runs it on another thread.
pub struct Job(pub(crate) Box<JobTask>);

pub(crate) enum JobTask {
    Prepare(JobId, Box<Preparation>),
    Apply(JobId, Box<DataTree>, Arc<LoggedTxn>),
    Free(Box<dyn Send>),
}

/// The arguments of [`Prep::prepare`].
pub(crate) struct Preparation {
    pub prep: Prep,
    pub tree: DataTree,
    pub sessions: SessionTracker,
    pub now: Now,
    pub zxid: Zxid,
    pub request: ProposedRequest,
}

/// For [`crate::Input::Worked`].
pub struct JobResult(pub(crate) JobId, pub(crate) JobProduct);

pub(crate) enum JobProduct {
    Prepared(Box<PreparedTxn>),
    Applied(Box<AppliedCopy>),
}

/// A transaction, and the state of the preparation with it.
pub(crate) struct PreparedTxn {
    pub prep: Prep,
    pub txn: LoggedTxn,
}

/// The tree after a transaction. The watches have not heard of `changes` yet.
#[derive(Debug)]
pub(crate) struct AppliedCopy {
    pub tree: DataTree,
    pub applied: AppliedTxn,
    pub changes: Changes,
}

impl Job {
    /// Drops a `value` of many allocations.
    pub(crate) fn freeing(value: impl Send + 'static) -> Self {
        Self(Box::new(JobTask::Free(Box::new(value))))
    }

    /// Does the work, and calls `working` for each node. `None` if the core needs no result.
    pub fn run(self, working: &mut dyn FnMut()) -> Option<JobResult> {
        match *self.0 {
            JobTask::Prepare(id, preparation) => {
                let Preparation { mut prep, tree, mut sessions, now, zxid, request } = *preparation;
                let txn = prep.prepare_with(&tree, &mut sessions, (now, zxid), &request, working);
                Some(JobResult(id, JobProduct::Prepared(Box::new(PreparedTxn { prep, txn }))))
            }
            JobTask::Apply(id, mut tree, txn) => {
                let mut changes = Changes::default();
                let applied = tree.apply_with(&txn, &mut changes, working);
                Some(JobResult(
                    id,
                    JobProduct::Applied(Box::new(AppliedCopy { tree: *tree, applied, changes })),
                ))
            }
            JobTask::Free(value) => {
                drop(value);
                None
            }
        }
    }
}

impl std::fmt::Debug for Job {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &*self.0 {
            JobTask::Prepare(id, preparation) => write!(f, "{id:?} prepares {}", preparation.zxid),
            JobTask::Apply(id, _, txn) => write!(f, "{id:?} applies {}", txn.zxid()),
            JobTask::Free(_) => write!(f, "frees memory"),
        }
    }
}

impl std::fmt::Debug for JobResult {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
