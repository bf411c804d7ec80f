//! Decides which nodes can run a member, by the scheduling fields of `spec.podTemplate`. Free resources do not count.

use std::collections::BTreeSet;
use std::slice::from_ref;

use k8s_openapi::api::core::v1::{Node, Taint, Toleration};
use zk_crd::PodTemplate;

use crate::observation::observed::Room;
use crate::template::objects::ZONE;
use crate::volumes::affinity;

/// The zone of the node, if it has one.
#[must_use]
pub fn zone(node: &Node) -> Option<&str> {
    node.metadata.labels.as_ref()?.get(ZONE).map(String::as_str)
}

/// What `nodes` offer to members with this template. `taken` has the names of the nodes with a voter.
#[must_use]
pub fn room<'a>(
    template: &PodTemplate,
    nodes: impl Iterator<Item = &'a Node>,
    taken: &BTreeSet<&str>,
) -> Room {
    let (mut spare_nodes, mut zones) = (0, BTreeSet::new());
    for node in nodes.filter(|node| accepts(node, template)) {
        spare_nodes += usize::from(!taken.contains(node.metadata.name.as_deref().unwrap_or_default()));
        zones.extend(zone(node));
    }
    Room { spare_nodes, zones: zones.len() }
}

/// Whether the node has a taint that keeps new pods with this template away. Kubernetes taints a node that is cordoned, not ready
/// or under pressure.
#[must_use]
pub fn repels(node: &Node, template: &PodTemplate) -> bool {
    let taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    taints
        .filter(|taint| taint.effect != "PreferNoSchedule")
        .any(|taint| !template.tolerations.iter().any(|toleration| tolerates(toleration, taint)))
}

fn accepts(node: &Node, template: &PodTemplate) -> bool {
    let label = |key| node.metadata.labels.as_ref().and_then(|labels| labels.get(key));
    let of_nodes = template.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
    let required =
        of_nodes.and_then(|affinity| affinity.required_during_scheduling_ignored_during_execution.as_ref());
    template.node_selector.iter().all(|(key, value)| label(key) == Some(value))
        && required.is_none_or(|required| affinity::unmet(required, from_ref(&node.metadata)).is_none())
        && !repels(node, template)
}

fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let fits =
        |own: &Option<String>, other: &str| own.as_deref().is_none_or(|own| own.is_empty() || own == other);
    let same_value =
        toleration.value.as_deref().unwrap_or_default() == taint.value.as_deref().unwrap_or_default();
    fits(&toleration.key, &taint.key)
        && fits(&toleration.effect, &taint.effect)
        && (toleration.operator.as_deref() == Some("Exists") || same_value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_affinity_and_taints_decide_which_nodes_count() {
        let nodes: Vec<Node> = zk_crd::strict::sample(
            "[{ metadata: { name: a, labels: { topology.kubernetes.io/zone: x, pool: zk } } },
              { metadata: { name: b, labels: { topology.kubernetes.io/zone: z } } },
              { metadata: { name: c, labels: { pool: zk } }, spec: { taints: [{ key: for, value: zk, effect: NoSchedule }] } }]",
        )
        .expect("nodes");
        let terms = "nodeSelectorTerms: [{ matchExpressions: [{ key: pool, operator: DoesNotExist }] }]";
        let affinity = format!(
            "affinity: {{ nodeAffinity: {{ requiredDuringSchedulingIgnoredDuringExecution: {{ {terms} }} }} }}"
        );
        for (template, spare_nodes, zones) in [
            ("", 1, 2),
            ("nodeSelector: { pool: zk }", 0, 1),
            ("tolerations: [{ key: for, value: zk }]", 2, 2),
            ("tolerations: [{ key: for, value: kafka }]", 1, 2),
            ("tolerations: [{ operator: Exists }]", 2, 2),
            (&affinity, 1, 1),
        ] {
            let template = zk_crd::strict::sample(&format!("{{ {template} }}")).expect("a template");
            assert_eq!(
                room(&template, nodes.iter(), &["a"].into()),
                Room { spare_nodes, zones },
                "{template:?}"
            );
        }
    }
}
