//! Finds the storage classes that the spec names and the cluster does not have.
//!
//! To change a member's class, the operator deletes its PVC and lets it resync onto a new one. With a mistyped class, the new PVC
//! would never bind, and a healthy volume would be gone. So the operator checks the class first. For a new ensemble, the
//! check tells the user why its PVCs do not bind.

use std::collections::BTreeSet;
use std::time::Instant;

use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::Api;
use zk_crd::ZkEnsemble;

use super::Cluster;
use super::observation::ClusterObservation;
use super::pvcs::class;
use super::volume_list::VALID;

/// The result of the last search.
#[derive(Debug)]
pub(super) struct ClassSearch {
    wanted: BTreeSet<String>,
    missing: BTreeSet<String>,
    at: Instant,
}

impl Cluster {
    /// The classes of the spec that the cluster does not have. A class that a bound PVC of the ensemble uses needs no check.
    ///
    /// A class counts as present if the operator cannot read it. Otherwise an operator with only a Role could never change one.
    pub(super) async fn missing_classes(
        &self,
        ensemble: &ZkEnsemble,
        observation: &ClusterObservation,
        last: &mut Option<ClassSearch>,
    ) -> BTreeSet<String> {
        let storage = &ensemble.spec.storage;
        let log_class = storage.log.as_ref().and_then(|log| log.storage_class_name.as_ref());
        let in_use: BTreeSet<&str> = observation
            .pvcs
            .iter()
            .filter(|pvc| pvc.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some()))
            .filter_map(class)
            .collect();
        // The empty name asks for a volume without a class.
        let wanted: BTreeSet<String> = storage
            .storage_class_name
            .iter()
            .chain(log_class)
            .filter(|name| !name.is_empty() && !in_use.contains(name.as_str()))
            .cloned()
            .collect();

        if let Some(last) = last.as_ref().filter(|last| last.wanted == wanted && last.at.elapsed() < VALID) {
            return last.missing.clone();
        }

        let mut missing = BTreeSet::new();
        for name in &wanted {
            if self.lacks_class(name).await {
                missing.insert(name.clone());
            }
        }
        *last = Some(ClassSearch { wanted, missing: missing.clone(), at: Instant::now() });
        missing
    }

    async fn lacks_class(&self, name: &str) -> bool {
        let object = Api::<StorageClass>::all(self.client.clone()).get_metadata_opt(name).await;
        if !matches!(object, Ok(None)) {
            return false;
        }

        // Volumes that an administrator has created can name a class that has no object.
        let volumes = self.volumes.list(&self.client).await;
        volumes.is_ok_and(|volumes| volumes.iter().all(|volume| volume.class != name))
    }
}
