//! Lets the scheduler choose again for a new PVC whose node has failed before the volume was made.
//!
//! The scheduler records its choice on the PVC, and its pod then waits for that node for good. Without the record, the same pod goes
//! elsewhere. So it keeps its vote bound, which a deletion of the pod would end.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;
use serde_json::json;

use super::Error;
use super::context::StepContext;
use super::events::Event;
use super::nodes::is_ready;

/// A provisioner removes this annotation too, if it cannot make the volume on that node.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

impl StepContext<'_> {
    /// Does nothing for a PVC that has a volume, or whose node is ready or unknown.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn leave_failed_node(&self, pvc: &PersistentVolumeClaim) -> Result<(), Error> {
        let has_volume = pvc.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some());
        let Some(node) = pvc.annotations().get(SELECTED_NODE).filter(|_| !has_volume) else { return Ok(()) };
        if self.cluster.nodes.get(&ObjectRef::new(node)).is_none_or(|node| is_ready(&node)) {
            return Ok(());
        }

        // If the PVC got a volume in the meantime, its version has changed.
        let metadata =
            json!({ "resourceVersion": pvc.resource_version(), "annotations": { SELECTED_NODE: null } });
        match self.patch(&pvc.name_any(), &json!({ "metadata": metadata })).await {
            Err(Error::Volume { source: kube::Error::Api(status), .. }) if status.is_conflict() => {
                return Ok(());
            }
            other => other?,
        }

        let note = format!("PVC {} gets another node: {node} failed before it had a volume", pvc.name_any());
        let event = Event { warning: false, reason: "VolumeRescheduled", note: &note, pod: None };
        self.cluster.tell(self.ensemble, event).await;
        Ok(())
    }
}
