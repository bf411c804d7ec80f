//! Finds the existing PersistentVolumes to which the unbound PVCs of a new ensemble may bind.
//!
//! Kubernetes prefers such a volume to a new one. With local disks, it binds only when the pod gets a node, which may be days
//! later. The volume may have the data of an earlier ensemble, so the planner does not begin without that member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use zk_crd::ZkEnsemble;
use zk_plan::{FreeVolume, MemberId};

use super::Cluster;
use super::observation::ClusterObservation;
use super::pvcs::{class, member_of_pvc};

/// How long a result is cached. A search lists all PersistentVolumes, which is too costly for each reconcile.
const VALID: Duration = Duration::from_secs(10);

/// The result of the last search.
#[derive(Debug)]
pub(super) struct VolumeSearch {
    unbound: BTreeSet<String>,
    found: BTreeMap<MemberId, FreeVolume>,
    at: Instant,
}

impl Cluster {
    pub(super) async fn free_volumes(
        &self,
        ensemble: &ZkEnsemble,
        observation: &ClusterObservation,
        last: &mut Option<VolumeSearch>,
    ) -> BTreeMap<MemberId, FreeVolume> {
        let is_unbound = |pvc: &&PersistentVolumeClaim| {
            pvc.status.as_ref().and_then(|status| status.capacity.as_ref()).is_none()
        };
        let claims: Vec<&PersistentVolumeClaim> = observation.pvcs.iter().filter(is_unbound).collect();
        if claims.is_empty() || observation.observed.membership.is_some() {
            return BTreeMap::new();
        }

        let unbound: BTreeSet<String> = claims.iter().map(|pvc| pvc.name_any()).collect();
        if let Some(last) = last.as_ref().filter(|last| last.unbound == unbound && last.at.elapsed() < VALID)
        {
            return last.found.clone();
        }

        let volumes = Api::<PersistentVolume>::all(self.client.clone()).list(&ListParams::default()).await;
        let free_volume = |pvc: &PersistentVolumeClaim| match &volumes {
            Ok(volumes) => {
                let volume = volumes.iter().find(|volume| may_bind(volume, pvc))?;
                Some(FreeVolume::Named(volume.name_any()))
            }
            Err(_) => Some(FreeVolume::Unknown),
        };
        let found: BTreeMap<MemberId, FreeVolume> = claims
            .into_iter()
            .filter_map(|pvc| {
                Some((member_of_pvc(ensemble.numbering(), &pvc.name_any())?, free_volume(pvc)?))
            })
            .collect();

        *last = Some(VolumeSearch { unbound, found: found.clone(), at: Instant::now() });
        found
    }
}

/// Whether the volume is reserved for the PVC, or is of its class and reserved for none.
fn may_bind(volume: &PersistentVolume, pvc: &PersistentVolumeClaim) -> bool {
    let Some(spec) = &volume.spec else { return false };
    let Some(claim) = &spec.claim_ref else {
        return spec.storage_class_name.as_deref().unwrap_or_default() == class(pvc).unwrap_or_default();
    };

    // A released volume still names its deleted PVC, and binds to no new one with that name.
    let is_same_object = claim.uid.is_none() || claim.uid == pvc.metadata.uid;
    claim.namespace == pvc.metadata.namespace && claim.name == pvc.metadata.name && is_same_object
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_pvc_binds_to_a_free_volume_of_its_class_or_to_one_that_is_reserved_for_it() {
        let metadata = json!({ "namespace": "n", "name": "data-zoo-0", "uid": "new" });
        let pvc =
            from_value(json!({ "metadata": metadata, "spec": { "storageClassName": "local" } })).unwrap();

        for (spec, binds) in [
            (json!({ "storageClassName": "local" }), true),
            (json!({ "storageClassName": "other" }), false),
            (json!({}), false),
            (json!({ "claimRef": { "namespace": "n", "name": "data-zoo-0" } }), true),
            (json!({ "claimRef": metadata }), true),
            (json!({ "claimRef": { "namespace": "n", "name": "data-zoo-0", "uid": "old" } }), false),
            (
                json!({ "storageClassName": "local", "claimRef": { "namespace": "m", "name": "data-zoo-0" } }),
                false,
            ),
        ] {
            assert_eq!(may_bind(&from_value(json!({ "spec": spec })).unwrap(), &pvc), binds, "{spec}");
        }
    }
}
