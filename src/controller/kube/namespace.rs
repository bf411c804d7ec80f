//! Finds out whether a namespace is being deleted.

use k8s_openapi::api::core::v1::Namespace;
use kube::Api;

use super::Cluster;

impl Cluster {
    /// Whether Kubernetes deletes this namespace. False if the operator cannot tell. The reviews of the chroots remember the answer.
    pub async fn is_terminating(&self, namespace: &str) -> bool {
        let Ok(found) = Api::<Namespace>::all(self.client.clone()).get_metadata(namespace).await else {
            return false;
        };

        let is_terminating = found.metadata.deletion_timestamp.is_some();
        let mut deleted = self.deleted_namespaces.lock();
        if is_terminating {
            deleted.insert(namespace.to_owned());
        } else {
            deleted.remove(namespace);
        }
        is_terminating
    }
}
