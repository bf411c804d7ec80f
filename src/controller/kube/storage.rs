//! The members' volumes: grows them when the plan asks for more space, and labels them with their resource.
//!
//! The claim templates of a StatefulSet cannot be changed. So the operator grows the PVCs one by one, and deletes the
//! set without its pods. The next reconcile creates a new set, which takes over the pods. Members do not restart.
//!
//! The API server's answer shows whether a storage class allows its volumes to grow. That also works for an operator of
//! one namespace, which may not read classes.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams, Patch, PatchParams, Preconditions};
use serde_json::{Value, json};
use tracing::info;
use zk_crd::in_words;
use zk_plan::template::objects::{
    CLAIM_METADATA, DATA_CLAIM, LOG_CLAIM, MANAGER, OWNER_UID, STORAGE_CLASSES, claim_metadata,
    lacking_for_argo, storage_classes,
};
use zk_plan::{Disk, MemberId, Timestamp};

use super::Error;
use super::apply::delete_only;
use super::context::{StepContext, StepOutcome};
use super::events::Event;
use super::observation::ClusterObservation;
use super::pvcs::{bytes, class, member_of_pvc, pvcs_of, requested, size, template_of};

/// Why such a volume does not grow.
const RIGID: &str = "its storage class does not allow it";

impl StepContext<'_> {
    /// Does the work on volumes that belongs to no step: labels the PVCs, and grows the volumes for logs. It
    /// passes no gate, because a full disk may be what keeps a gate closed.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn volumes(&mut self, observation: &ClusterObservation) -> Result<(), Error> {
        for pvc in &observation.pvcs {
            let name = pvc.metadata.name.as_deref().unwrap_or_default();
            let owner = self.ensemble.metadata.uid.as_deref().unwrap_or_default();
            if let Some(change) = adoption(pvc, owner) {
                self.patch(name, &change).await?;
            }
            if self.is_ineffective(pvc, observation) {
                self.withdraw(pvc, observation).await?;
            } else if template_of(name) == LOG_CLAIM && !self.refused_expansions.refuses(name) {
                self.log_volume(name, observation).await?;
            }
        }
        Ok(())
    }

    /// Grows a volume for logs, or withdraws a request that was not fulfilled.
    async fn log_volume(&mut self, pvc: &str, observation: &ClusterObservation) -> Result<(), Error> {
        let found = member_of_pvc(self.ensemble.numbering(), pvc)
            .and_then(|id| Some((id, observation.observed.log_volumes.get(&id)?)));
        let Some(((id, volume), size)) = found.zip(self.wanted_size(pvc).and_then(size)) else {
            return Ok(());
        };
        let seconds = observation.observed.history.growing_seconds(id, Disk::Log, Timestamp::now());
        let wanted = volume.request(bytes(size), bytes(size), seconds);
        if wanted == volume.requested {
            return Ok(());
        }
        let grows = self.grow(pvc, wanted).await?;
        let (reason, note) = match grows {
            true => ("VolumeGrowing", format!("Growing volume {pvc} to {}", in_words(wanted))),
            false => ("VolumeNotGrown", format!("Volume {pvc} should grow, and {RIGID}")),
        };
        self.cluster.tell(self.ensemble, Event { warning: !grows, reason, note: &note, pod: None }).await;
        Ok(())
    }

    /// Whether a member's PVC asks for more than the resource does, or for a class that the resource has left, and never got a
    /// volume. Kubernetes does not allow such a PVC to be changed. A PVC that names a source or selects a volume is a user's
    /// way to existing data.
    fn is_ineffective(&self, pvc: &PersistentVolumeClaim, observation: &ClusterObservation) -> bool {
        let pending = pvc.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Pending");
        let blank = pvc.spec.as_ref().is_some_and(|spec| {
            spec.volume_name.is_none()
                && spec.selector.is_none()
                && spec.data_source.is_none()
                && spec.data_source_ref.is_none()
        });
        let name = pvc
            .metadata
            .name
            .as_deref()
            .filter(|name| member_of_pvc(self.ensemble.numbering(), name).is_some());
        let wanted = name.and_then(|name| size(self.wanted_size(name)?));
        // Before there is a set for the new size, a new PVC would have the old size again.
        let more = requested(pvc).zip(wanted).is_some_and(|(requested, wanted)| requested > wanted);
        let classes = self.ensemble.status.as_ref().and_then(|status| status.storage_classes.as_ref());
        // A PVC of the present set has the default class if the resource names none.
        let is_older = |set: &StatefulSet| pvc.metadata.creation_timestamp < set.metadata.creation_timestamp;
        let has_other_class = |name| match self.wanted_class(name) {
            None => {
                class(pvc).is_some()
                    && !observation.sets.is_empty()
                    && observation.sets.values().all(is_older)
            }
            wanted => class(pvc) != wanted,
        };
        let other = classes.is_some_and(|classes| classes.changing) && name.is_some_and(has_other_class);
        pending && blank && (more || other) && !observation.sets.values().any(|set| self.is_outgrown(set))
    }

    /// Deletes a PVC that never got a volume, and its pod. The StatefulSet creates both again.
    async fn withdraw(
        &mut self,
        pvc: &PersistentVolumeClaim,
        observation: &ClusterObservation,
    ) -> Result<(), Error> {
        if !observation.fresh {
            *self.needs_fresh_read = true;
            return Ok(());
        }
        let name = pvc.metadata.name.clone().unwrap_or_default();
        let pvcs: Api<PersistentVolumeClaim> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        // If the PVC got a volume in the meantime, its version has changed, and it is not deleted.
        let only = Preconditions {
            uid: pvc.metadata.uid.clone(),
            resource_version: pvc.metadata.resource_version.clone(),
        };
        match pvcs.delete(&name, &DeleteParams::default().preconditions(only)).await {
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => return Ok(()),
            other => drop(other.map_err(|source| Error::Volume { name: name.clone(), source })?),
        }
        let pod = member_of_pvc(self.ensemble.numbering(), &name).and_then(|id| observation.pods.get(&id));
        if let Some(pod) = pod {
            let pods: Api<Pod> = Api::namespaced(self.cluster.client.clone(), self.namespace());
            let (name, uid) = (pod.metadata.name.as_deref().unwrap_or_default(), pod.metadata.uid.as_deref());
            delete_only(&pods, name, uid, DeleteParams::default()).await?;
        }
        let note = format!("Creating volume {name} again: it never got the size or class that it asked for");
        let event = Event { warning: false, reason: "VolumeWithdrawn", note: &note, pod };
        self.cluster.tell(self.ensemble, event).await;
        Ok(())
    }

    /// Grows a member's data volume.
    ///
    /// # Errors
    /// The API server refused for a reason other than the storage class.
    pub(super) async fn expand(
        &mut self,
        observation: &ClusterObservation,
        member: MemberId,
        bytes: u64,
    ) -> Result<StepOutcome, Error> {
        let pod = observation.observed.layout.address(self.ensemble.name(), member).name;
        let pvc = format!("{DATA_CLAIM}-{pod}");
        match self.grow(&pvc, bytes).await {
            Ok(true) => Ok(StepOutcome::Done),
            Ok(false) => Ok(StepOutcome::Later(format!("volume {pvc} should grow, and {RIGID}"))),
            // Kubernetes before version 1.32 does not accept a lower request.
            Err(Error::Volume { source: kube::Error::Api(status), .. }) if status.is_invalid() => {
                Ok(StepOutcome::Later(format!(
                    "volume {pvc} cannot ask for {}: {}",
                    in_words(bytes),
                    status.message
                )))
            }
            Err(error) => Err(error),
        }
    }

    /// Deletes the PVCs of the pod with this name.
    pub(super) async fn delete_pvcs(&self, pod: &str, observation: &ClusterObservation) -> Result<(), Error> {
        let pvcs: Api<PersistentVolumeClaim> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        // Kubernetes deletes the PVCs after the pod, because it keeps PVCs that are in use.
        let mut own: Vec<_> = pvcs_of(pod, &observation.pvcs).collect();
        // A new PVC for data ends the request. So it goes last, and the next reconcile repeats a deletion that failed.
        own.sort_by_key(|pvc| pvc.metadata.name.as_ref().is_some_and(|name| name.starts_with(DATA_CLAIM)));
        for pvc in own {
            let name = pvc.metadata.name.clone().unwrap_or_default();
            let deleted = delete_only(&pvcs, &name, pvc.metadata.uid.as_deref(), DeleteParams::default());
            deleted.await.map_err(|source| Error::Volume { name, source })?;
        }
        Ok(())
    }

    /// Deletes the volumes and the pod of a member that does not run. The StatefulSet creates them again.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn replace(
        &mut self,
        observation: &ClusterObservation,
        member: MemberId,
        uid: &str,
    ) -> Result<StepOutcome, Error> {
        let Some(pod) = observation.pods.get(&member).and_then(|pod| pod.metadata.name.as_deref()) else {
            return Ok(StepOutcome::Soon);
        };
        self.delete_pvcs(pod, observation).await?;
        let pods: Api<Pod> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        // The kubelet of a lost node does not confirm the end of its pods.
        let is_lost = observation.observed.volume_limits.cut_off.contains_key(&member);
        let how = DeleteParams { grace_period_seconds: is_lost.then_some(0), ..DeleteParams::default() };
        let deleted = delete_only(&pods, pod, Some(uid), how).await?;
        Ok(if deleted { StepOutcome::Done } else { StepOutcome::Soon })
    }

    /// Requests a larger volume. Returns whether the storage class allows it.
    async fn grow(&mut self, pvc: &str, bytes: u64) -> Result<bool, Error> {
        let change = json!({ "spec": { "resources": { "requests": { "storage": in_words(bytes) } } } });
        match self.patch(pvc, &change).await {
            Err(Error::Volume { source: kube::Error::Api(status), .. }) if refused_expansions(&status) => {
                self.refused_expansions.record(pvc);
                Ok(false)
            }
            other => other.map(|()| true),
        }
    }

    pub(super) async fn patch(&self, pvc: &str, change: &Value) -> Result<(), Error> {
        let api: Api<PersistentVolumeClaim> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        let patched = api.patch(pvc, &params, &Patch::Merge(change)).await;
        patched.map(drop).map_err(|source| Error::Volume { name: pvc.to_owned(), source })
    }

    /// The size that a PVC should have. The PVC's name begins with that of its template.
    fn wanted_size(&self, pvc: &str) -> Option<&str> {
        let storage = &self.ensemble.spec.storage;
        if template_of(pvc) == LOG_CLAIM {
            storage.log.as_ref().map(|log| log.size.as_str())
        } else {
            Some(&storage.size)
        }
    }

    fn wanted_class(&self, pvc: &str) -> Option<&str> {
        let storage = &self.ensemble.spec.storage;
        if template_of(pvc) == LOG_CLAIM {
            storage.log.as_ref()?.storage_class_name.as_deref()
        } else {
            storage.storage_class_name.as_deref()
        }
    }

    /// Whether `set` creates volumes with another size, class or metadata than the resource asks for now, or for an earlier
    /// resource.
    pub(super) fn is_outgrown(&self, set: &StatefulSet) -> bool {
        let mut templates = set.spec.iter().flat_map(|spec| spec.volume_claim_templates.iter().flatten());
        // An admission policy may add a class to the templates, so the set records what the resource has named.
        let recorded = |key| set.metadata.annotations.as_ref().and_then(|all| all.get(key));
        let named = recorded(STORAGE_CLASSES);
        named.is_some_and(|named| *named != storage_classes(self.ensemble))
            || recorded(CLAIM_METADATA) != claim_metadata(self.ensemble).as_ref()
            || templates.any(|template| {
                let name = template.metadata.name.as_deref().unwrap_or_default();
                let owner = template.metadata.labels.as_ref().and_then(|labels| labels.get(OWNER_UID));
                requested(template) != self.wanted_size(name).and_then(size)
                    || named.is_none()
                        && self.wanted_class(name).is_some_and(|wanted| class(template) != Some(wanted))
                    || owner.is_some_and(|owner| Some(owner) != self.ensemble.metadata.uid.as_ref())
            })
    }

    /// Deletes `set` without its pods.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn abandon(&self, set: &StatefulSet) -> Result<(), Error> {
        let name = set.metadata.name.as_deref().unwrap_or_default();
        info!(
            namespace = self.namespace(), ensemble = self.ensemble.name(),
            %name,
            "creating the StatefulSet again for other PVC templates; its pods stay"
        );
        let sets: Api<StatefulSet> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        delete_only(&sets, name, set.metadata.uid.as_deref(), DeleteParams::orphan()).await?;
        Ok(())
    }
}

/// Whether the admission plugin `PersistentVolumeClaimResize` refused, and not a missing permission.
fn refused_expansions(status: &kube::core::Status) -> bool {
    status.is_forbidden() && status.message.contains("must support resize")
}

/// The patch for a PVC that belonged to an earlier resource of this name, or that Argo CD might delete.
fn adoption(pvc: &PersistentVolumeClaim, owner: &str) -> Option<Value> {
    let label = pvc.metadata.labels.as_ref().and_then(|labels| labels.get(OWNER_UID));
    let lacking = lacking_for_argo(&pvc.metadata);
    let ours = label.map(String::as_str) == Some(owner);
    (!ours || !lacking.is_empty())
        .then(|| json!({ "metadata": { "labels": { OWNER_UID: owner }, "annotations": lacking } }))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use zk_plan::Volume;
    use zk_plan::template::objects::KEPT_BY_ARGO;

    use super::super::fake::FakeApi;
    use super::super::pvcs::RefusedExpansions;
    use super::*;

    fn pvc(name: &str, size: &str, capacity: &str, owner: &str) -> PersistentVolumeClaim {
        let text = json!({
            "metadata": { "name": name, "labels": { OWNER_UID: owner }, "annotations": BTreeMap::from(KEPT_BY_ARGO) },
            "spec": { "resources": { "requests": { "storage": size } } },
            "status": { "capacity": { "storage": capacity } },
        });
        serde_json::from_value(text).expect("a PVC")
    }

    #[test]
    fn a_pvc_is_labelled_anew_only_for_another_resource() {
        assert_eq!(adoption(&pvc("data-zoo-0", "1Gi", "1Gi", "u"), "u"), None);
        let adopted = adoption(&pvc("data-zoo-0", "1Gi", "1Gi", "old"), "u").expect("a patch");
        assert_eq!(adopted, json!({ "metadata": { "labels": { OWNER_UID: "u" }, "annotations": {} } }));
    }

    /// Fault: an Argo CD application with the name of the ensemble deleted the volumes, because they are not in Git.
    #[test]
    fn argo_cd_is_told_once_to_keep_a_pvc() {
        let (compare, sync) = (KEPT_BY_ARGO[0].0, KEPT_BY_ARGO[1].0);
        let mut pvc = pvc("data-zoo-0", "1Gi", "1Gi", "u");
        pvc.metadata.annotations = Some([(sync.to_owned(), "Prune=confirm".to_owned())].into());
        let patch = adoption(&pvc, "u").expect("a patch");
        assert_eq!(
            patch["metadata"]["annotations"],
            json!({ compare: "IgnoreExtraneous" }),
            "the user's annotation stays"
        );
    }

    /// Kubernetes writes quantities in its own form. That must not look like a change.
    #[test]
    fn volumes_are_told_by_member_and_a_class_that_refused_is_remembered() {
        let pvcs = [
            pvc("data-zoo-0", "1Gi", "1024Mi", "u"),
            pvc("data-zoo-observer-1", "2Gi", "1Gi", "u"),
            pvc("log-zoo-0", "1Gi", "1Gi", "u"),
            pvc("data-zoo-two-0", "1Gi", "1Gi", "u"),
        ];
        let mut refused_expansions = RefusedExpansions::default();
        refused_expansions.record("data-zoo-0");
        let gib = 1 << 30;
        let first = Volume { requested: gib, capacity: gib, expandable: Some(false), ..Volume::default() };
        let second = Volume { requested: 2 * gib, capacity: gib, ..Volume::default() };
        let expected = [(MemberId(1), first), (MemberId(102), second)];
        assert_eq!(refused_expansions.volumes(("zoo", 0), DATA_CLAIM, &pvcs), expected.into());
        let log = Volume { requested: gib, capacity: gib, ..Volume::default() };
        assert_eq!(refused_expansions.volumes(("zoo", 0), LOG_CLAIM, &pvcs), [(MemberId(1), log)].into());
    }

    /// Fault: a PVC without a volume cannot be changed, so an ensemble with a typing error in its size never started.
    #[tokio::test]
    async fn a_pvc_that_never_got_a_volume_is_withdrawn_when_it_asks_for_too_much() {
        let api = FakeApi::start();
        let path = |name: &str| format!("/api/v1/namespaces/n/persistentvolumeclaims/{name}");
        let pvc = |name: &str, size: &str, status: Value| {
            let labels =
                json!({ "app.kubernetes.io/name": "zkensemble", "app.kubernetes.io/instance": "zoo" });
            let spec = json!({ "resources": { "requests": { "storage": size } } });
            let metadata = json!({ "name": name, "namespace": "n", "uid": name, "labels": labels });
            api.put(&path(name), json!({ "metadata": metadata, "spec": spec, "status": status }));
        };
        pvc("data-zoo-0", "100000Ti", json!({ "phase": "Pending" }));
        pvc("data-zoo-1", "1Gi", json!({ "phase": "Pending" }));
        pvc("data-zoo-2", "100000Ti", json!({ "phase": "Bound", "capacity": { "storage": "1Gi" } }));
        let zoo = api.ensemble("zoo", "storage: { size: 1Gi }");
        api.reconcile(&zoo).await.expect("a reconcile");
        let there = ["data-zoo-0", "data-zoo-1", "data-zoo-2"].map(|name| api.has(&path(name)));
        assert_eq!(there, [false, true, true]);
    }
}
