//! The members' nodes: finds nodes that members may soon have to leave, pods that cannot stop because their node is
//! lost, and volumes that no node can use.
//!
//! A working kubelet kills a pod that has not stopped by its deadline, and removes it at once. Without its node, a pod
//! stays in the state Terminating until the node is back or deleted. So the planner does not wait for such a pod.

use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Node, NodeSelector, PersistentVolume, Pod};
use kube::api::ListParams;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store, reflector};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, ResourceExt};
use tracing::warn;
use zk_crd::ZkEnsemble;
use zk_plan::template::objects::{Component, INSTANCE};
use zk_plan::volumes::affinity;
use zk_plan::{Process, Room, Timestamp, placement};

use super::claims::claims_of;
use super::pods::{unplaced, waits_for_volume};
use super::seen::Seen;
use super::{Cluster, api_message};
use crate::watches::Watches;

/// Seconds after its deadline within which a pod should be gone.
const OVERDUE: i64 = 30;
/// The same if the operator may not read nodes. No working kubelet takes so long.
const LONG_OVERDUE: i64 = 300;

/// Karpenter, its versions before 1.0, and the Cluster Autoscaler mark a node with these before they drain it. They do not cordon it.
const AUTOSCALER_TAINTS: [&str; 3] =
    ["karpenter.sh/disrupted", "karpenter.sh/disruption", "ToBeDeletedByClusterAutoscaler"];

/// How long [`Room`] is used before it is computed again. A large cluster has thousands of nodes.
const ROOM_VALID: Duration = Duration::from_secs(30);

/// Watches the cluster's nodes without end. It keeps only the fields that the operator uses.
pub async fn watch_nodes(client: Client, nodes: Writer<Node>, watches: Arc<Watches>) {
    watches.expect_if_allowed::<Node>();
    let changes = watcher(Api::<Node>::all(client), watcher::Config::default()).default_backoff();
    let small = changes.modify(|node| {
        (node.metadata.managed_fields, node.metadata.annotations) = (None, None);
        if let Some(status) = &mut node.status {
            (status.images, status.addresses, status.capacity, status.allocatable) = (None, None, None, None);
        }
    });
    let mut told = false;
    reflector(nodes, small)
        .for_each(|change| {
            if let Err(error) = change
                && !std::mem::replace(&mut told, true)
            {
                warn!(%error, "nodes cannot be watched, so leaders do not leave them before they are drained");
            }
            ready(())
        })
        .await;
}

/// Whether the node has the condition `kind` with this status.
fn says(node: &Node, kind: &str, status: &str) -> bool {
    let conditions = node.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.into_iter().flatten().any(|found| found.type_ == kind && found.status == status)
}

/// Why members may soon have to leave the node. None if they need not.
fn trouble(node: &Node) -> Option<&'static str> {
    const SIGNS: [(&str, &str, &str); 4] = [
        ("MemoryPressure", "True", "is short of memory"),
        ("DiskPressure", "True", "is short of disk space"),
        ("PIDPressure", "True", "is short of process ids"),
        ("Ready", "False", "is not ready"),
    ];
    let sign = SIGNS.into_iter().find(|(kind, status, _)| says(node, kind, status)).map(|(.., words)| words);
    let cordoned = node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true);
    let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    let is_removed = taints.any(|taint| AUTOSCALER_TAINTS.contains(&taint.key.as_str()));
    sign.or(cordoned.then_some("is cordoned")).or(is_removed.then_some("is being removed"))
}

/// The name, the zone and the trouble of the pod's node.
pub(super) fn node_of(pod: &Pod, nodes: &Store<Node>) -> Option<zk_plan::Node> {
    let name = pod.spec.as_ref()?.node_name.clone()?;
    let node = nodes.get(&ObjectRef::new(&name));
    let zone = node.as_deref().and_then(placement::zone).map(str::to_owned);
    Some(zk_plan::Node { name, zone, trouble: node.as_deref().and_then(trouble) })
}

/// Seconds since the pod's deadline for stopping. Negative before the deadline. None if the pod is not stopping.
fn overdue(pod: &Pod, now: Timestamp) -> Option<i64> {
    let deadline = pod.metadata.deletion_timestamp.as_ref()?;
    Some(now.duration_since(deadline.0).as_secs())
}

/// Whether the node reports that it can run pods.
fn is_ready(node: &Node) -> bool {
    says(node, "Ready", "True")
}

/// Whether the pod's node is known and not ready. The states of its containers are then the last ones that the kubelet sent.
pub(super) fn is_down(pod: &Pod, nodes: &Store<Node>) -> bool {
    let name = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
    name.and_then(|name| nodes.get(&ObjectRef::new(name))).is_some_and(|node| !is_ready(&node))
}

/// The node of a volume that is on the disk of one node. A disk of a zone outlives its nodes.
fn only_node<'a>(required: &NodeSelector, nodes: &'a [Arc<Node>]) -> Option<&'a Node> {
    let fits = |node: &&Arc<Node>| affinity::unmet(required, std::slice::from_ref(&node.metadata)).is_none();
    let mut fitting = nodes.iter().filter(fits);
    fitting.next().filter(|_| affinity::names_a_node(required) && fitting.next().is_none()).map(Arc::as_ref)
}

impl Cluster {
    /// What the nodes offer to the members. `known` has the last result. A step never rests on that.
    pub(super) fn room(
        &self,
        ensemble: &ZkEnsemble,
        seen: &Seen,
        known: &mut Option<(Room, Instant)>,
    ) -> Option<Room> {
        if known.is_none_or(|(_, at)| seen.fresh || at.elapsed() >= ROOM_VALID) {
            let voters = seen.pods.iter().filter(|(id, _)| Component::of(**id) == Component::Voter);
            let taken = voters.filter_map(|(_, pod)| pod.spec.as_ref()?.node_name.as_deref()).collect();
            let nodes = self.nodes.state();
            let room = placement::room(&ensemble.spec.pod_template, nodes.iter().map(Arc::as_ref), &taken);
            *known = (!nodes.is_empty()).then(|| (room, Instant::now()));
        }
        known.map(|(room, _)| room)
    }

    /// Marks the members that cannot stop because their node is lost. It reads a node only if a pod is overdue.
    pub(super) async fn find_lost_nodes(&self, seen: &mut Seen, now: Timestamp) {
        for (id, pod) in &seen.pods {
            let Some(overdue) = overdue(pod, now).filter(|seconds| *seconds >= OVERDUE) else { continue };
            let Some(name) = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()) else { continue };
            let lost = match Api::<Node>::all(self.client.clone()).get_opt(name).await {
                Ok(node) => !node.as_ref().is_some_and(is_ready),
                Err(error) => {
                    warn!(
                        node = name,
                        error = api_message(&error),
                        "cannot read the node of a pod that does not stop"
                    );
                    overdue >= LONG_OVERDUE
                }
            };
            if let Some(member) = seen.observed.members.get_mut(id).filter(|_| lost) {
                member.process = Process::Lost { node: name.to_owned() };
            }
        }
    }

    /// Marks the members that cannot run, because no node can use their volume.
    pub(super) async fn find_stranded(&self, seen: &mut Seen) {
        for (id, pod) in seen.pods.iter().filter(|(_, pod)| unplaced(pod).is_some()) {
            let lost = self.lost_volume(pod, seen).await;
            let Some(member) = seen.observed.members.get_mut(id) else { continue };
            match (lost, &mut member.process) {
                (Ok(Some(needs)), process) => *process = Process::Stranded { needs },
                (Err(error), Process::Failed { detail }) if waits_for_volume(pod) => {
                    let (name, why) =
                        (pod.labels().get(INSTANCE).map_or("NAME", String::as_str), api_message(&error));
                    let namespace = pod.namespace().unwrap_or_default();
                    *detail = format!(
                        "the operator cannot tell whether its volume is lost ({why}): if it is, run `kubectl zk -n {namespace} replace {name} {id}`; {detail}"
                    );
                }
                _ => {}
            }
        }
    }

    /// Marks the members that do not run, and whose volumes only a node that does not answer can use.
    pub(super) async fn find_cut_off(&self, seen: &mut Seen) {
        for (id, pod) in &seen.pods {
            let process = seen.observed.members.get(id).map(|member| &member.process);
            let waits = matches!(process, Some(Process::Failed { .. })) && unplaced(pod).is_some();
            if !waits && !matches!(process, Some(Process::Lost { .. })) {
                continue;
            }
            // `find_stranded` reports a volume that cannot be read.
            let affinities = self.affinities(pod, seen).await.unwrap_or_default();
            for required in affinities.iter().filter(|required| affinity::names_a_node(required)) {
                let mut nodes = self.nodes.state();
                // A step must not rest on the watch, and an operator for some namespaces has none.
                if nodes.is_empty() || seen.fresh {
                    let listed = Api::<Node>::all(self.client.clone()).list(&ListParams::default()).await;
                    nodes = listed.into_iter().flatten().map(Arc::new).collect();
                }
                if let Some(only) = only_node(required, &nodes).filter(|only| says(only, "Ready", "Unknown"))
                {
                    seen.observed.cut_off.insert(*id, only.name_any());
                }
            }
        }
    }

    /// Marks the members that could not start again, because only a tainted node can use their volumes.
    pub(super) async fn find_tied(&self, ensemble: &ZkEnsemble, seen: &mut Seen) {
        let repels = |node: &Node| placement::repels(node, &ensemble.spec.pod_template);
        for (id, pod) in &seen.pods {
            let name = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
            let own = name.and_then(|name| self.nodes.get(&ObjectRef::new(name)));
            let may_be_tied = unplaced(pod).is_some() || own.is_some_and(|node| repels(&node));
            // A node that does not answer has a taint too, and another remedy.
            if !may_be_tied || seen.observed.cut_off.contains_key(id) {
                continue;
            }
            let (affinities, nodes) =
                (self.affinities(pod, seen).await.unwrap_or_default(), self.nodes.state());
            let mut only = affinities.iter().filter_map(|required| only_node(required, &nodes));
            let Some(node) = only.find(|node| repels(node)).map(ResourceExt::name_any) else { continue };
            seen.observed.tied.insert(*id);
            let process = seen.observed.members.get_mut(id).map(|member| &mut member.process);
            if let (Some(Process::Failed { detail }), Some(_)) = (process, unplaced(pod)) {
                *detail = format!(
                    "only node {node} can use its volume, and that node is cordoned or has a taint; {detail}"
                );
            }
        }
    }

    /// The nodes that the volumes of the pod require.
    async fn affinities(&self, pod: &Pod, seen: &Seen) -> Result<Vec<NodeSelector>, kube::Error> {
        let mut all = Vec::new();
        for claim in claims_of(&pod.name_any(), &seen.claims) {
            if let Some(name) = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_deref()) {
                let volume = Api::<PersistentVolume>::all(self.client.clone()).get(name).await?;
                all.extend(volume.spec.and_then(|spec| spec.node_affinity?.required));
            }
        }
        Ok(all)
    }

    /// What a volume of the pod needs, if no node has it.
    async fn lost_volume(&self, pod: &Pod, seen: &Seen) -> Result<Option<String>, kube::Error> {
        for required in self.affinities(pod, seen).await? {
            let mut nodes: Vec<_> = self.nodes.state().iter().map(|node| node.metadata.clone()).collect();
            // The watch may lack a node, and a step must not rest on that.
            if nodes.is_empty() || seen.fresh && affinity::unmet(&required, &nodes).is_some() {
                let listed =
                    Api::<Node>::all(self.client.clone()).list_metadata(&ListParams::default()).await?;
                nodes = listed.items.into_iter().map(|node| node.metadata).collect();
            }
            if let Some(needs) = affinity::unmet(&required, &nodes) {
                return Ok(Some(needs));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_node_that_says_so_is_ready() {
        let node = |status: &str| -> Node {
            let conditions = json!([{ "type": "MemoryPressure", "status": "False" }, { "type": "Ready", "status": status }]);
            serde_json::from_value(json!({ "metadata": {}, "status": { "conditions": conditions } }))
                .expect("a node")
        };
        assert!(is_ready(&node("True")));
        assert!(!is_ready(&node("Unknown")), "the kubelet has not been heard of");
        assert!(!is_ready(&node("False")));
        assert!(!is_ready(&Node::default()));
    }

    #[test]
    fn a_node_that_evicts_or_is_cordoned_is_in_trouble() {
        let node = |spec, kind: &str, status: &str| -> Node {
            let conditions = json!([{ "type": kind, "status": status }]);
            let status = json!({ "conditions": conditions });
            serde_json::from_value(json!({ "metadata": {}, "spec": spec, "status": status })).expect("a node")
        };
        assert_eq!(trouble(&node(json!({}), "Ready", "True")), None);
        assert_eq!(trouble(&node(json!({}), "MemoryPressure", "True")), Some("is short of memory"));
        assert_eq!(trouble(&node(json!({ "unschedulable": true }), "Ready", "True")), Some("is cordoned"));
        let tainted = |key| {
            trouble(&node(json!({ "taints": [{ "key": key, "effect": "NoSchedule" }] }), "Ready", "True"))
        };
        assert_eq!(AUTOSCALER_TAINTS.map(tainted), [Some("is being removed"); 3]);
        assert_eq!(tainted("DeletionCandidateOfClusterAutoscaler"), None);
        // The kubelet does not report, but its pods may still run, and nothing is evicted.
        assert_eq!(trouble(&node(json!({}), "Ready", "Unknown")), None);
    }

    #[test]
    fn only_a_known_node_that_is_not_ready_is_down() {
        let mut nodes = Writer::default();
        for status in ["True", "Unknown"] {
            let conditions = json!([{ "type": "Ready", "status": status }]);
            let node = json!({ "metadata": { "name": status }, "status": { "conditions": conditions } });
            nodes.apply_watcher_event(&watcher::Event::Apply(serde_json::from_value(node).expect("a node")));
        }
        let down = ["True", "Unknown", "unread"].map(|name| {
            let pod = json!({ "metadata": {}, "spec": { "nodeName": name, "containers": [] } });
            is_down(&serde_json::from_value(pod).expect("a pod"), &nodes.as_reader())
        });
        assert_eq!(down, [false, true, false]);
    }

    #[test]
    fn a_pod_is_overdue_from_its_deadline_on() {
        let pod = |metadata| serde_json::from_value::<Pod>(json!({ "metadata": metadata })).expect("a pod");
        let now = "2026-01-01T00:01:00Z".parse().expect("a time");
        assert_eq!(overdue(&pod(json!({ "deletionTimestamp": "2026-01-01T00:00:10Z" })), now), Some(50));
        assert_eq!(
            overdue(&pod(json!({ "deletionTimestamp": "2026-01-01T00:02:00Z" })), now),
            Some(-60),
            "it drains"
        );
        assert_eq!(overdue(&pod(json!({})), now), None);
    }
}
