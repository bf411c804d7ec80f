//! Asks the API server with dry runs whether it would create the pods of members.
//!
//! The operator tries the successor of a pod before it stops that pod. It also tries a pod that does not appear, to learn
//! the cause.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;
use kube::api::{DynamicObject, PostParams};
use kube::core::Status;
use serde_json::Value;
use zk_crd::SKIP_DRY_RUN;
use zk_plan::admission::{Replaced, creations, fits_without};
use zk_plan::template::objects::{Component, DesiredState, ObjectKind};
use zk_plan::{AdmissionRefusal, MemberId, PendingRestarts, Phase, Plan, Revision, Step};
use zk_probe::backoff::Backoff;

use super::observation::ClusterObservation;
use super::{Cluster, Error};

/// How long a pod may be absent before the operator tries it. A quota counts a deleted pod for a moment.
const ABSENT: Duration = Duration::from_secs(5);
/// How long a refusal counts before the next dry run.
const VALID: Duration = Duration::from_secs(10);
/// The same if a member was stopped for the template. Its dry run had passed, so it proves little if the next one passes too.
const AFTER_STOP: Backoff =
    Backoff { first: Duration::from_secs(300), longest: Duration::from_secs(4 * 3600) };
/// How long a passed dry run counts. A slow webhook can make the observation of its own reconcile too old for a step.
const PASSED: Duration = Duration::from_secs(20);

/// The recent refusals, each with its end, and since when pods have been absent.
#[derive(Debug, Default)]
pub(super) struct Admission {
    refusals: BTreeMap<Revision, (AdmissionRefusal, Instant)>,
    absent: BTreeMap<MemberId, Instant>,
    /// The last trial that passed before a step, and when.
    passed: Option<(DryRunPod, Instant)>,
    /// The last revision for which members were stopped without effect, and how often.
    stopped_without_effect: (Revision, u32),
}

/// A pod to try.
#[derive(Debug, PartialEq, Eq)]
struct DryRunPod {
    member: MemberId,
    revision: Revision,
    occasion: Occasion,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Occasion {
    /// The pod does not appear.
    Absent,
    /// It does not appear after the operator has stopped the one before it.
    Stopped,
    /// The operator is about to stop the member.
    Restart,
    /// It is about to delete the member's PVCs too.
    Move,
}

impl Occasion {
    const fn precedes_step(self) -> bool {
        matches!(self, Self::Restart | Self::Move)
    }
}

impl Admission {
    /// Drops the refusals that are too old, and gives the others to the planner.
    pub(super) fn tell(&mut self, observation: &mut ClusterObservation) {
        self.refusals.retain(|_, (_, until)| observation.at < *until);
        let refusals =
            self.refusals.iter().map(|(revision, (refusal, _))| (revision.clone(), refusal.clone()));
        observation.observed.refusals = refusals.collect();
        // A member that was stopped, and whose successor is refused, is missing. So it gets the last template that worked.
        for refusal in self.refusals.values().map(|(refusal, _)| refusal) {
            if !observation.pods.contains_key(&refusal.member) {
                observation.observed.members.remove(&refusal.member);
            }
        }
    }

    fn trials(&mut self, plan: &Plan, observation: &ClusterObservation) -> Vec<DryRunPod> {
        let wanted = plan
            .objects
            .members
            .iter()
            .map(|member| member.id)
            .filter(|_| plan.memory.rollout.phase != Some(Phase::Hibernating));
        let absent = wanted.filter(|id| {
            !observation.pods.contains_key(id) && observation.sets.contains_key(&Component::of(*id))
        });
        self.absent =
            absent.map(|id| (id, self.absent.get(&id).copied().unwrap_or(observation.at))).collect();
        let overdue = self.absent.iter().filter(|(_, since)| since.elapsed() >= ABSENT);
        let trial = |member, revision: &Revision, occasion| DryRunPod {
            member,
            revision: revision.clone(),
            occasion,
        };
        let overdue = overdue.map(|(id, _)| match observation.observed.members.contains_key(id) {
            true => trial(*id, &plan.objects.revision, Occasion::Stopped),
            false => trial(*id, &plan.template, Occasion::Absent),
        });
        // Only a reconcile that has read the objects anew carries out steps.
        let steps = plan.steps.iter().filter(|_| observation.fresh).filter_map(|step| match step {
            Step::Restart { member, .. } => Some(trial(*member, &plan.objects.revision, Occasion::Restart)),
            Step::Move { member, .. } => Some(trial(*member, &plan.objects.revision, Occasion::Move)),
            _ => None,
        });
        let passed = self.passed.as_ref().filter(|(_, at)| at.elapsed() < PASSED).map(|(trial, _)| trial);
        let open = |trial: &DryRunPod| !self.refusals.contains_key(&trial.revision) && Some(trial) != passed;
        overdue.chain(steps).filter(open).collect()
    }

    fn refuse(&mut self, trial: DryRunPod, message: String) {
        let mut valid = VALID;
        if trial.occasion == Occasion::Stopped {
            let (revision, count) = &self.stopped_without_effect;
            let before = if *revision == trial.revision { *count } else { 0 };
            valid = AFTER_STOP.pause(before);
            self.stopped_without_effect = (trial.revision.clone(), before.saturating_add(1));
        }
        let refusal = AdmissionRefusal { member: trial.member, message };
        self.refusals.insert(trial.revision, (refusal, Instant::now() + valid));
    }
}

impl Cluster {
    /// Tries the pods on which `plan` depends. Returns whether there is a new refusal, which needs another plan.
    ///
    /// # Errors
    /// The API server did not answer.
    pub(super) async fn try_pods(
        &self,
        desired_state: &DesiredState<'_>,
        plan: &Plan,
        observation: &ClusterObservation,
        admission: &mut Admission,
    ) -> Result<bool, Error> {
        if desired_state.ensemble.annotation(SKIP_DRY_RUN) == Some("true") {
            admission.refusals.clear();
            return Ok(false);
        }
        for trial in admission.trials(plan, observation) {
            if let Some(message) = self.try_member(desired_state, observation, &trial).await? {
                admission.refuse(trial, message);
                return Ok(true);
            }
            if trial.occasion.precedes_step() {
                admission.passed = Some((trial, Instant::now()));
            }
        }
        Ok(false)
    }

    /// Why the API server would refuse a PVC or the pod of the member.
    async fn try_member(
        &self,
        desired_state: &DesiredState<'_>,
        observation: &ClusterObservation,
        trial: &DryRunPod,
    ) -> Result<Option<String>, Error> {
        let component = Component::of(trial.member);
        let Some(uid) = observation.sets.get(&component).and_then(|set| set.uid()) else { return Ok(None) };
        let set = self
            .set_at(desired_state, observation, component, &trial.revision, &PendingRestarts::default())
            .await?;
        let name = desired_state.layout.address(desired_state.ensemble.name(), trial.member).name;
        let (pvcs, pod) = creations(&set.body, &uid, &name);
        let known =
            |pvc: &Value| observation.pvcs.iter().find(|known| pvc["metadata"]["name"] == known.name_any());
        let pvcs = pvcs.into_iter().filter_map(|pvc| {
            let old = known(&pvc).map(Replaced::Claim);
            let created = old.is_none() || trial.occasion == Occasion::Move;
            created.then(|| (ObjectKind::of::<PersistentVolumeClaim>(), pvc, old))
        });
        let pod = (ObjectKind::of::<Pod>(), pod, observation.pods.get(&trial.member).map(Replaced::Pod));
        for (kind, object, old) in pvcs.chain([pod]).collect::<Vec<_>>() {
            let object: DynamicObject = serde_json::from_value(object).map_err(Error::Object)?;
            let params = PostParams { dry_run: true, ..PostParams::default() };
            match self.applier(desired_state.ensemble).api(kind).create(&params, &object).await {
                Ok(_) => {}
                Err(kube::Error::Api(status)) if says_nothing(&status) => {}
                Err(kube::Error::Api(status))
                    if old.is_some_and(|old| fits_without(&status.message, old)) => {}
                // Without a verdict no member stops, and the rest of the reconcile goes on.
                Err(kube::Error::Api(status)) => {
                    let counts = is_refusal(&status) || trial.occasion.precedes_step();
                    return Ok(counts.then(|| status.message.clone()));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }
}

/// Admission comes before the check of the name. A role that the user has written may lack the verb, and a webhook may refuse
/// every dry run.
fn says_nothing(status: &Status) -> bool {
    status.is_already_exists()
        || status.is_forbidden() && status.message.contains("cannot create resource")
        || status.message.contains("does not support dry run")
}

/// A webhook chooses its own code, and one that cannot be reached gives 500.
fn is_refusal(status: &Status) -> bool {
    matches!(status.code, 400 | 403 | 422) || status.message.contains("webhook")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a quota that the dry run could not judge made the operator stop a member every five minutes.
    #[test]
    fn each_stop_without_effect_doubles_the_pause() {
        let mut admission = Admission::default();
        let mut minutes = |revision: &str| {
            let revision = Revision::recorded(revision);
            let trial =
                DryRunPod { member: MemberId(1), revision: revision.clone(), occasion: Occasion::Stopped };
            admission.refuse(trial, String::new());
            (admission.refusals[&revision].1 - Instant::now()).as_secs().div_ceil(60)
        };
        assert_eq!(["a", "a", "a", "b"].map(&mut minutes), [5, 10, 20, 5]);
    }
}
