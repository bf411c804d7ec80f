//! The rules of the fake cluster, and the adapter's dry runs.

use std::time::Duration;

use zk_plan::{AdmissionRefusal, MemberId, Observed, Revision, Step};

use super::Fake;
use crate::planned::Plan;

impl Fake {
    /// Why the cluster creates no pod from this template. `beside`: the pod that it replaces still exists.
    pub(super) fn refuses(&self, revision: &Revision, beside: bool) -> Option<&'static str> {
        let over_quota = !beside && self.over_quota.contains(revision);
        let forbidden =
            self.forbidden.contains(revision).then_some("maximum memory usage per Container is 300Mi");
        forbidden.or(over_quota.then_some("exceeded quota: team")).filter(|_| !self.local)
    }

    /// Gives the planner the refusals that are recent.
    pub(super) fn tell_refusals(&mut self, observed: &mut Observed) {
        self.known_refusals.retain(|_, (_, until)| self.now < *until);
        let known =
            self.known_refusals.iter().map(|(revision, (refusal, _))| (revision.clone(), refusal.clone()));
        observed.refusals = known.collect();
    }

    /// Tries the pods on which the plan depends. Returns whether there is a new refusal.
    pub(super) fn try_pods(&mut self, planned: &Plan, observed: &mut Observed) -> bool {
        let wanted = planned.objects.members.iter().map(|member| member.id);
        let absent =
            wanted.filter(|id| !self.members.contains_key(id)).map(|id| (id, &planned.template, false));
        let stops =
            planned.steps.iter().filter(|step| matches!(step, Step::Restart { .. } | Step::Move { .. }));
        let trials =
            absent.chain(stops.filter_map(Step::member).map(|id| (id, &planned.objects.revision, true)));
        for (id, revision, beside) in trials.collect::<Vec<_>>() {
            if !self.known_refusals.contains_key(revision) && self.learn_refusal(id, revision, beside, 10) {
                self.tell_refusals(observed);
                return true;
            }
        }
        false
    }

    /// Remembers for `seconds` that the cluster refuses this pod, if it does.
    pub(super) fn learn_refusal(
        &mut self,
        member: MemberId,
        revision: &Revision,
        beside: bool,
        seconds: u64,
    ) -> bool {
        let Some(message) = self.refuses(revision, beside) else { return false };
        let until = self.now + Duration::from_secs(seconds);
        self.known_refusals
            .insert(revision.clone(), (AdmissionRefusal { member, message: message.to_owned() }, until));
        true
    }
}
