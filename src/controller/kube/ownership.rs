//! Gives the members' PVCs the owners that the planner decides on.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use zk_crd::{ReclaimPolicy, ZkEnsemble};
use zk_plan::template::objects::{Component, MANAGER};
use zk_plan::volumes::{claim_owners, deletes_claims};

use super::Error;
use super::context::StepContext;
use super::observation::ClusterObservation;
use super::pvcs::member_of_pvc;

impl StepContext<'_> {
    /// Sets the owners of all PVCs. It also runs while the ensemble is paused, because a deletion does not wait.
    ///
    /// # Errors
    /// The API server refused for a PVC. The other PVCs have their owners.
    pub(super) async fn own_pvcs(&self, observation: &ClusterObservation) -> Result<(), Error> {
        let mut result = Ok(());
        for pvc in observation.pvcs.iter().filter(|pvc| pvc.metadata.deletion_timestamp.is_none()) {
            result = result.and(self.own(pvc, observation).await);
        }
        result
    }

    /// Changes only the retention policy of each StatefulSet that would take its PVCs with it. That restarts no member.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn let_pvcs_outlive_sets(&self, observation: &ClusterObservation) -> Result<(), Error> {
        let sets: Api<StatefulSet> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        let patch =
            json!({ "spec": { "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Retain" } } });
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        for set in observation.sets.values().filter(|set| deletes_claims(set)) {
            sets.patch(&set.name_any(), &params, &Patch::Merge(&patch)).await?;
        }
        Ok(())
    }

    async fn own(&self, pvc: &PersistentVolumeClaim, observation: &ClusterObservation) -> Result<(), Error> {
        let name = pvc.name_any();
        let Some(member) = member_of_pvc(self.ensemble.numbering(), &name) else { return Ok(()) };
        let (set, members) =
            (observation.sets.get(&Component::of(member)), observation.observed.membership.as_ref());
        let (owners, before) =
            (claim_owners(self.ensemble, (member, &pvc.metadata), set, members), pvc.owner_references());
        let adds = owners.iter().any(|owner| !before.contains(owner));
        if owners == before || adds && !self.still_deletes().await? {
            return Ok(());
        }
        // The patch replaces the whole list, so it applies only to the version that the reconcile has read.
        let metadata = json!({ "resourceVersion": pvc.metadata.resource_version, "ownerReferences": owners });
        match self.patch(&name, &json!({ "metadata": metadata })).await {
            Err(Error::Volume { source: kube::Error::Api(status), .. })
                if status.is_conflict() || status.is_not_found() =>
            {
                Ok(())
            }
            other => other,
        }
    }

    /// Whether the resource still exists with the policy `Delete`. The watch may be late: after a deletion with
    /// `--cascade=orphan`, the garbage collector would delete a PVC that got the resource as its owner again.
    async fn still_deletes(&self) -> Result<bool, Error> {
        let ensembles: Api<ZkEnsemble> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        Ok(ensembles.get_opt(self.ensemble.name()).await?.is_some_and(|present| {
            present.metadata.uid == self.ensemble.metadata.uid
                && present.metadata.deletion_timestamp.is_none()
                && present.spec.storage.reclaim_policy == ReclaimPolicy::Delete
        }))
    }
}
