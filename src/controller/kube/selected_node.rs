//! Reads and removes the scheduler's choice of a node for a PVC that has no volume yet.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;
use serde_json::json;
use zk_plan::{MemberId, SelectedNode};

use super::context::{StepContext, StepOutcome};
use super::nodes::is_ready;
use super::observation::ClusterObservation;
use super::pvcs::pvcs_of;
use super::{Cluster, Error};

/// A provisioner removes this annotation too, if it cannot make the volume on that node. The scheduler then chooses again.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// None if the PVC has a volume.
fn selected_node(pvc: &PersistentVolumeClaim) -> Option<&str> {
    let has_volume = pvc.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some());
    if has_volume { None } else { pvc.annotations().get(SELECTED_NODE).map(String::as_str) }
}

impl Cluster {
    pub(super) fn find_selected_nodes(&self, observation: &mut ClusterObservation) {
        for (id, pod) in &observation.pods {
            let Some(name) = pvcs_of(&pod.name_any(), &observation.pvcs).find_map(selected_node) else {
                continue;
            };
            let is_down = self.nodes.get(&ObjectRef::new(name)).is_some_and(|node| !is_ready(&node));
            let node = SelectedNode { name: name.to_owned(), is_down };
            observation.observed.volume_limits.selected_nodes.insert(*id, node);
        }
    }
}

impl StepContext<'_> {
    /// # Errors
    /// The API server refused.
    pub(super) async fn reschedule(
        &self,
        observation: &ClusterObservation,
        member: MemberId,
        node: &str,
    ) -> Result<StepOutcome, Error> {
        let Some(pod) = observation.pods.get(&member) else { return Ok(StepOutcome::Soon) };
        let pvcs = pvcs_of(&pod.name_any(), &observation.pvcs);
        for pvc in pvcs.filter(|pvc| selected_node(pvc) == Some(node)) {
            // If the PVC got a volume in the meantime, its version has changed.
            let metadata =
                json!({ "resourceVersion": pvc.resource_version(), "annotations": { SELECTED_NODE: null } });
            match self.patch(&pvc.name_any(), &json!({ "metadata": metadata })).await {
                Err(Error::Volume { source: kube::Error::Api(status), .. }) if status.is_conflict() => {
                    return Ok(StepOutcome::Soon);
                }
                other => other?,
            }
        }
        Ok(StepOutcome::Done)
    }
}
