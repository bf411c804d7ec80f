//! Finds the existing PersistentVolumes to which the unbound PVCs of a new ensemble may bind.
//!
//! Kubernetes prefers such a volume to a new one. With local disks, it binds only when the pod gets a node, which may be days
//! later. The volume may have the data of an earlier ensemble, so the planner does not begin without that member.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use zk_crd::ZkEnsemble;
use zk_plan::{FreeVolume, MemberId};

use super::Cluster;
use super::observation::ClusterObservation;
use super::pvcs::{class, member_of_pvc};
use super::volume_list::{ListedVolume, Unlisted};

impl Cluster {
    pub(super) async fn free_volumes(
        &self,
        ensemble: &ZkEnsemble,
        observation: &ClusterObservation,
    ) -> BTreeMap<MemberId, FreeVolume> {
        let is_unbound = |pvc: &&PersistentVolumeClaim| {
            pvc.status.as_ref().and_then(|status| status.capacity.as_ref()).is_none()
        };
        let claims: Vec<&PersistentVolumeClaim> = observation.pvcs.iter().filter(is_unbound).collect();
        if claims.is_empty() || observation.observed.membership.is_some() {
            return BTreeMap::new();
        }

        let volumes = self.volumes.list(&self.client).await;
        let free_volume = |pvc: &PersistentVolumeClaim| match &volumes {
            Ok(volumes) => {
                let volume = volumes.iter().find(|volume| may_bind(volume, pvc))?;
                Some(FreeVolume::Named(volume.name.clone()))
            }
            Err(Unlisted::Forbidden) => Some(FreeVolume::Forbidden),
            Err(Unlisted::Failed) => Some(FreeVolume::Unknown),
        };
        claims
            .into_iter()
            .filter_map(|pvc| {
                Some((member_of_pvc(ensemble.numbering(), &pvc.name_any())?, free_volume(pvc)?))
            })
            .collect()
    }
}

/// Whether the volume is reserved for the PVC, or is of its class and reserved for none.
fn may_bind(volume: &ListedVolume, pvc: &PersistentVolumeClaim) -> bool {
    let Some(claim) = &volume.claim else {
        return volume.class == class(pvc).unwrap_or_default();
    };

    // A released volume still names its deleted PVC, and binds to no new one with that name.
    let is_same_object = claim.uid.is_none() || claim.uid == pvc.metadata.uid;
    claim.namespace == pvc.metadata.namespace && claim.name == pvc.metadata.name && is_same_object
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PersistentVolume;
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
            let volume: PersistentVolume = from_value(json!({ "spec": spec })).unwrap();
            assert_eq!(may_bind(&volume.into(), &pvc), binds, "{spec}");
        }
    }
}
