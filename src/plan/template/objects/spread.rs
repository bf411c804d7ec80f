//! Spreads members over nodes and zones.
//!
//! All terms are preferences: a required one would keep a member from the node that has its volume. They only affect where
//! a new pod goes. So they are no part of the revision, and no member restarts for them.

use serde_json::{Value, json};

use super::{Blueprint, Component, labels};

/// The label of a node with its zone.
pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";
pub(super) const HOST: &str = "kubernetes.io/hostname";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Prefers a place without another member of this kind. `key` is the label of nodes that tells places apart.
pub(super) fn apart(name: &str, component: Component, key: &str) -> Value {
    let selector = json!({ "matchLabels": labels::selector(name, Some(component)) });
    json!({ "weight": 100, "podAffinityTerm": { "topologyKey": key, "labelSelector": selector } })
}

/// Adds the operator's terms to those that `template` has.
pub(super) fn spread(mut template: Value, blueprint: &Blueprint<'_>, component: Component) -> Value {
    let mut prefer = |kind: &str, term: Value| match &mut template["spec"]["affinity"][kind][PREFERRED] {
        Value::Array(terms) if terms.contains(&term) => {}
        Value::Array(terms) => terms.push(term),
        absent => *absent = json!([term]),
    };
    for key in [HOST, ZONE] {
        prefer("podAntiAffinity", apart(blueprint.ensemble.name(), component, key));
    }
    if let Some(node) = &blueprint.avoided_node {
        let other = json!({ "key": "metadata.name", "operator": "NotIn", "values": [node] });
        prefer("nodeAffinity", json!({ "weight": 100, "preference": { "matchFields": [other] } }));
    }
    template
}
