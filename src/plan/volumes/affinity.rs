//! Decides whether a volume is lost: no existing node matches the node affinity of its PersistentVolume.
//!
//! The node for which a volume was created proves nothing. A zonal disk outlives that node, and a volume that an
//! administrator created names none.

use k8s_openapi::api::core::v1::{NodeSelector, NodeSelectorRequirement, NodeSelectorTerm};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// What `affinity` needs, in words, if none of `nodes` has it. A cluster has nodes, so an empty list proves nothing.
#[must_use]
pub fn unmet(affinity: &NodeSelector, nodes: &[ObjectMeta]) -> Option<String> {
    let terms = &affinity.node_selector_terms;
    let fits = |node| terms.iter().any(|term| matches(term, node));
    if terms.is_empty() || nodes.is_empty() || nodes.iter().any(fits) {
        return None;
    }
    let term = |term: &NodeSelectorTerm| {
        let all = term.match_expressions.iter().chain(&term.match_fields).flatten();
        all.map(in_words).collect::<Vec<_>>().join(" and ")
    };
    Some(terms.iter().map(term).collect::<Vec<_>>().join(", or "))
}

/// An empty term and an unknown field match, because uncertainty must not cost a volume.
fn matches(term: &NodeSelectorTerm, node: &ObjectMeta) -> bool {
    let label =
        |rule: &NodeSelectorRequirement| holds(rule, node.labels.as_ref().and_then(|all| all.get(&rule.key)));
    let field =
        |rule: &NodeSelectorRequirement| rule.key != "metadata.name" || holds(rule, node.name.as_ref());
    term.match_expressions.iter().flatten().all(label) && term.match_fields.iter().flatten().all(field)
}

/// An unknown operator holds, for the same reason.
fn holds(rule: &NodeSelectorRequirement, value: Option<&String>) -> bool {
    let values = rule.values.as_deref().unwrap_or_default();
    let number = |text: Option<&String>| text?.parse::<i64>().ok();
    let numbers = number(value).zip(number(values.first()));
    match rule.operator.as_str() {
        "In" => value.is_some_and(|value| values.contains(value)),
        "NotIn" => value.is_none_or(|value| !values.contains(value)),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers.is_some_and(|(value, bound)| value > bound),
        "Lt" => numbers.is_some_and(|(value, bound)| value < bound),
        _ => true,
    }
}

fn in_words(rule: &NodeSelectorRequirement) -> String {
    match (rule.operator.as_str(), rule.values.as_deref().unwrap_or_default()) {
        ("In", [value]) => format!("{}={value}", rule.key),
        (operator, []) => format!("{} {operator}", rule.key),
        (operator, values) => format!("{} {operator} ({})", rule.key, values.join(", ")),
    }
}

/// Whether `required` names single nodes, as for a local disk, and not a zone or a region. Drivers have their own labels for that.
#[must_use]
pub fn names_a_node(required: &NodeSelector) -> bool {
    required.node_selector_terms.iter().all(|term| {
        let mut keys =
            term.match_expressions.iter().chain(&term.match_fields).flatten().map(|rule| rule.key.as_str());
        keys.any(|key| {
            ["hostname", "node", "nodeid", "nodename", "metadata.name"]
                .contains(&key.rsplit('/').next().unwrap_or(key))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_is_lost_only_if_no_node_matches_any_term() {
        let nodes: Vec<ObjectMeta> = zk_crd::strict::sample(
            "[{ name: a, labels: { zone: x, rack: '3' } }, { name: b, labels: { zone: y } }]",
        )
        .expect("nodes");
        let rule =
            |key, operator, values| format!("{{ key: {key}, operator: {operator}, values: [{values}] }}");
        let labels = |rules: &[String]| format!("{{ matchExpressions: [{}] }}", rules.join(", "));
        let one = |key, operator, values| labels(&[rule(key, operator, values)]);
        let field = |key, name| format!("{{ matchFields: [{}] }}", rule(key, "In", name));
        for (terms, expected) in [
            (one("zone", "In", "z, y"), None),
            (one("zone", "In", "z"), Some("zone=z")),
            (one("rack", "NotIn", "'3'"), None),
            (one("zone", "NotIn", "x, y"), Some("zone NotIn (x, y)")),
            (one("gpu", "Exists", ""), Some("gpu Exists")),
            (one("rack", "DoesNotExist", ""), None),
            (one("rack", "Gt", "'2'"), None),
            (one("rack", "Lt", "'3'"), Some("rack Lt (3)")),
            (one("zone", "Near", "z"), None),
            (labels(&[rule("zone", "In", "y"), rule("rack", "Exists", "")]), Some("zone=y and rack Exists")),
            (format!("{}, {}", one("zone", "In", "z"), field("metadata.name", "b")), None),
            (field("metadata.name", "c"), Some("metadata.name=c")),
            (field("spec.other", "c"), None),
            (String::new(), None),
        ] {
            let affinity =
                zk_crd::strict::sample(&format!("nodeSelectorTerms: [{terms}]")).expect("an affinity");
            assert_eq!(unmet(&affinity, &nodes).as_deref(), expected, "{terms}");
            assert_eq!(unmet(&affinity, &[]), None, "no node is known");
        }
    }
}
