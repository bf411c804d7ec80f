//! Calls the planner as an adapter does that has no findings of its own.

use std::ops::{Deref, DerefMut};

use zk_crd::{ZkEnsemble, ZkEnsembleStatus};
use zk_plan::status::AdapterFindings;
use zk_plan::{Ensemble, Observed, Step, Timestamp};

/// A plan with the status that the adapter would publish.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    plan: zk_plan::Plan,
    pub(crate) status: ZkEnsembleStatus,
}

pub(crate) fn plan(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let plan = zk_plan::plan(&Ensemble::from(ensemble), observed, now);
    Plan { status: plan.status(&AdapterFindings::default(), ensemble.status.as_ref()), plan }
}

impl Plan {
    pub(crate) fn with_steps(mut self, steps: Vec<Step>) -> Self {
        self.plan.steps = steps;
        self
    }
}

impl Deref for Plan {
    type Target = zk_plan::Plan;

    fn deref(&self) -> &zk_plan::Plan {
        &self.plan
    }
}

impl DerefMut for Plan {
    fn deref_mut(&mut self) -> &mut zk_plan::Plan {
        &mut self.plan
    }
}
