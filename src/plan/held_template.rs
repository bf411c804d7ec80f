//! Decides which template a StatefulSet holds.
//!
//! A StatefulSet recreates a deleted pod at once, from the template that it holds at that moment. A new template must reach only
//! the member that the rollout has chosen. So the operator sets the new template before it stops that member, and goes back to an
//! earlier one (`Plan::template`) once the *successor*, the member's next pod, exists. The set keeps the new template when it is
//! [proven](crate::EnsembleView::proven), unless the rollout is paused or stalled. The members whose successors still need the
//! new template are the pending restarts. They are stored in an annotation of the set, so that a restarted operator continues
//! correctly.

use super::Plan;
use super::step::Step;
use crate::observation::observed::{Observed, Process};
use crate::revision::Revision;
use crate::template::objects::{AwakeMembers, Component, PendingRestarts};

/// What the StatefulSet should hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldTemplate {
    /// Revision of the template.
    pub revision: Revision,
    /// The restarts that need this template.
    pub pending: PendingRestarts,
}

impl HeldTemplate {
    /// The template that the StatefulSet of `component` should hold. `before` are the restarts recorded with the set.
    #[must_use]
    pub fn of(component: Component, plan: &Plan, observed: &Observed, before: &PendingRestarts) -> Self {
        // A member that still runs was not stopped after all. A member with another uid already has its successor.
        let mut pending = before.clone();
        pending.0.retain(|id, uid| {
            let is_wanted = plan.objects.member(*id).is_some() && plan.awake == AwakeMembers::All;
            let pod = observed.members.get(id);
            is_wanted && pod.is_some_and(|pod| pod.process == Process::Terminating && pod.uid == *uid)
        });

        for step in &plan.steps {
            if let Step::Restart { member, uid, .. } = step
                && Component::of(*member) == component
            {
                pending.0.insert(*member, uid.clone());
            }
        }

        let revision = if pending.0.is_empty() { &plan.template } else { &plan.objects.revision };
        Self { revision: revision.clone(), pending }
    }
}
