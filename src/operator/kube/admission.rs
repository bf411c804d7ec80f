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
use zk_plan::admission::{creations, fits_without};
use zk_plan::template::objects::{Blueprint, Component, Kind};
use zk_plan::{MemberId, PendingRestarts, Plan, Refusal, Revision, Step};

use super::seen::Seen;
use super::{Cluster, Error};

/// How long a pod may be absent before the operator tries it. A quota counts a deleted pod for a moment.
const ABSENT: Duration = Duration::from_secs(5);
/// How long a refusal counts before the next dry run.
const VALID: Duration = Duration::from_secs(10);
/// The same if a member was stopped for the template. Its dry run had passed, so the next one may pass in vain too.
const VALID_AFTER_STOP: Duration = Duration::from_secs(300);

/// The recent refusals, each with its end, and since when pods have been absent.
#[derive(Debug, Default)]
pub(super) struct Admission {
    refusals: BTreeMap<Revision, (Refusal, Instant)>,
    absent: BTreeMap<MemberId, Instant>,
}

/// A pod to try.
struct Trial {
    member: MemberId,
    revision: Revision,
    valid: Duration,
}

impl Admission {
    /// Drops the refusals that are too old, and gives the others to the planner.
    pub(super) fn tell(&mut self, seen: &mut Seen) {
        self.refusals.retain(|_, (_, until)| seen.at < *until);
        let refusals =
            self.refusals.iter().map(|(revision, (refusal, _))| (revision.clone(), refusal.clone()));
        seen.observed.refusals = refusals.collect();
        // A member that was stopped, and whose successor is refused, is missing. So it gets the last template that worked.
        for refusal in self.refusals.values().map(|(refusal, _)| refusal) {
            if !seen.pods.contains_key(&refusal.member) {
                seen.observed.members.remove(&refusal.member);
            }
        }
    }

    fn trials(&mut self, plan: &Plan, seen: &Seen) -> Vec<Trial> {
        let wanted = plan.objects.members.iter().map(|member| member.id);
        let absent =
            wanted.filter(|id| !seen.pods.contains_key(id) && seen.sets.contains_key(&Component::of(*id)));
        self.absent = absent.map(|id| (id, self.absent.get(&id).copied().unwrap_or(seen.at))).collect();
        let overdue = self.absent.iter().filter(|(_, since)| since.elapsed() >= ABSENT);
        let overdue = overdue.map(|(id, _)| match seen.observed.members.contains_key(id) {
            true => Trial { member: *id, revision: plan.objects.revision.clone(), valid: VALID_AFTER_STOP },
            false => Trial { member: *id, revision: plan.template.clone(), valid: VALID },
        });
        // Only a pass that has read the objects anew carries out steps.
        let stopped = plan
            .steps
            .iter()
            .filter(|step| seen.fresh && matches!(step, Step::Restart { .. } | Step::Move { .. }));
        let stopped = stopped.filter_map(Step::member).map(|member| Trial {
            member,
            revision: plan.objects.revision.clone(),
            valid: VALID,
        });
        overdue.chain(stopped).filter(|trial| !self.refusals.contains_key(&trial.revision)).collect()
    }
}

impl Cluster {
    /// Tries the pods on which `plan` depends. Returns whether there is a new refusal, which needs another plan.
    ///
    /// # Errors
    /// The API server gave no verdict.
    pub(super) async fn try_pods(
        &self,
        blueprint: &Blueprint<'_>,
        plan: &Plan,
        seen: &Seen,
        admission: &mut Admission,
    ) -> Result<bool, Error> {
        if blueprint.ensemble.annotation(SKIP_DRY_RUN) == Some("true") {
            admission.refusals.clear();
            return Ok(false);
        }
        for trial in admission.trials(plan, seen) {
            if let Some(message) = self.try_member(blueprint, seen, &trial).await? {
                let refusal = Refusal { member: trial.member, message };
                admission.refusals.insert(trial.revision, (refusal, Instant::now() + trial.valid));
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Why the API server would refuse a claim or the pod of the member.
    async fn try_member(
        &self,
        blueprint: &Blueprint<'_>,
        seen: &Seen,
        trial: &Trial,
    ) -> Result<Option<String>, Error> {
        let component = Component::of(trial.member);
        let Some(uid) = seen.sets.get(&component).and_then(|set| set.uid()) else { return Ok(None) };
        let set =
            self.set_at(blueprint, seen, component, &trial.revision, &PendingRestarts::default()).await?;
        let name = blueprint.layout.address(blueprint.ensemble.name(), trial.member).name;
        let (claims, pod) = creations(&set.body, &uid, &name);
        let is_new =
            |claim: &Value| !seen.claims.iter().any(|known| claim["metadata"]["name"] == known.name_any());
        let claims =
            claims.into_iter().filter(is_new).map(|claim| (Kind::of::<PersistentVolumeClaim>(), claim));
        for (kind, object) in claims.chain([(Kind::of::<Pod>(), pod)]) {
            let object: DynamicObject = serde_json::from_value(object).map_err(Error::Object)?;
            let params = PostParams { dry_run: true, ..PostParams::default() };
            match self.applier(blueprint.ensemble).api(kind).create(&params, &object).await {
                Ok(_) => {}
                Err(kube::Error::Api(status)) if says_nothing(&status) => {}
                Err(kube::Error::Api(status)) if is_refusal(&status) => {
                    let fits =
                        seen.pods.get(&trial.member).is_some_and(|old| fits_without(&status.message, old));
                    return Ok((!fits).then(|| status.message.clone()));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }
}

/// Admission comes before the check of the name. The role of an earlier release lacks the verb, and a webhook may refuse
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
