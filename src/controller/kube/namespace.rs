//! Finds out whether a namespace is being deleted.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::{ObjectMeta, PostParams};

use super::Cluster;

impl Cluster {
    /// Tries to create a ConfigMap in a dry run. Kubernetes refuses each new object in a namespace that it deletes, also in a dry
    /// run, and names that cause. Any other answer counts as no.
    ///
    /// This needs no right to read the namespace. The chart grants that right too, and `is_terminating` in `orphans.rs` uses it
    /// to answer the same question for a ZkNode.
    pub async fn is_namespace_terminating(&self, namespace: &str) -> bool {
        let metadata = ObjectMeta { generate_name: Some("zk-operator-".to_owned()), ..ObjectMeta::default() };
        let trial = ConfigMap { metadata, ..ConfigMap::default() };
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };

        let answer =
            Api::<ConfigMap>::namespaced(self.client.clone(), namespace).create(&dry_run, &trial).await;
        let Err(kube::Error::Api(status)) = answer else { return false };
        status
            .details
            .iter()
            .flat_map(|details| &details.causes)
            .any(|cause| cause.reason == "NamespaceTerminating")
    }
}
