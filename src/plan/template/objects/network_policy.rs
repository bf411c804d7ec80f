//! The NetworkPolicy: which pods may connect to members.

use serde_json::{Value, json};

use super::service::client_ports;
use super::{Blueprint, labels};

/// Only members may use the quorum and election ports, because a server trusts whatever connects there. The admin port
/// stays open for kubelets, Prometheus and the operator. Requests on it that change a member need a token.
pub(super) fn body(blueprint: &Blueprint<'_>) -> Option<Value> {
    let policy = &blueprint.ensemble.spec.network_policy;
    let members =
        json!({ "podSelector": { "matchLabels": labels::selector(blueprint.ensemble.name(), None) } });
    let port = |name: &str| json!({ "port": name, "protocol": "TCP" });
    let ports: Vec<Value> = client_ports(blueprint).into_iter().map(|(name, _)| port(name)).collect();
    let mut clients = json!({ "ports": ports });
    if !policy.clients.is_empty() {
        clients["from"] = json!(policy.clients);
    }
    policy.enabled.then(|| {
        json!({ "spec": {
            "podSelector": members["podSelector"],
            "policyTypes": ["Ingress"],
            "ingress": [
                { "ports": [port("quorum"), port("election")], "from": [members] },
                { "ports": [port("admin")] },
                clients,
            ],
        }})
    })
}
