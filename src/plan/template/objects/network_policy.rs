//! The NetworkPolicies: which connections members and agents accept and open.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use zk_crd::ZkEnsembleSpec;

use super::service::{ELECTION, QUORUM, client_ports};
use super::{AGENT, DesiredState, labels};
use crate::agent;
use crate::layout::POD_ADMIN_PORT;
use crate::template::old_servers;

/// The policy for the members, if the resource asks for policies.
pub(super) fn for_members(desired_state: &DesiredState<'_>) -> Option<Value> {
    let settings = &desired_state.ensemble.spec.network_policy;
    if !settings.enabled {
        return None;
    }
    let members = member_pods(desired_state);

    // Only members may use the quorum and election ports, because a server trusts whatever connects there.
    let peer_ports = [tcp_port(QUORUM.number), tcp_port(ELECTION.number)];
    let from_members = json!({ "ports": peer_ports, "from": [members] });
    // The admin port stays open for kubelets, Prometheus and the operator. Requests on it that change a member need a token.
    let from_anywhere = json!({ "ports": [tcp_port(POD_ADMIN_PORT)] });
    // The client ports are open to all, unless the resource lists the clients.
    let ports: Vec<Value> =
        client_ports(desired_state).into_iter().map(|port| tcp_port(port.number)).collect();
    let mut from_clients = json!({ "ports": ports });
    if !settings.clients.is_empty() {
        from_clients["from"] = json!(settings.clients);
    }
    let ingress = [from_members, from_anywhere, from_clients];

    let mut egress = vec![to_dns(), json!({ "ports": peer_ports, "to": [members] })];
    egress.extend(to_old_ensemble(desired_state));

    Some(policy(desired_state, &members["podSelector"], &ingress, egress))
}

/// The policy for the agents, if the resource asks for policies, and for a backup or a restore.
pub(super) fn for_agents(desired_state: &DesiredState<'_>) -> Option<Value> {
    let spec = &desired_state.ensemble.spec;
    let has_agents = spec.backup.is_some() || spec.restores();
    if !spec.network_policy.enabled || !has_agents {
        return None;
    }
    let agents = json!({
        "matchLabels": { labels::INSTANCE: desired_state.ensemble.name() },
        "matchExpressions": [{ "key": AGENT, "operator": "Exists" }],
    });

    // The operator reads the report of each agent.
    let ingress = [json!({ "ports": [tcp_port(agent::PORT)] })];

    let to_members = json!({ "ports": [tcp_port(POD_ADMIN_PORT)], "to": [member_pods(desired_state)] });
    let mut egress = vec![to_dns(), to_members];
    if uses_object_store(spec) {
        // The addresses of an object store, its proxy and its identity service are not known here, so all of TCP is allowed.
        egress.push(json!({ "ports": [{ "protocol": "TCP" }] }));
    }

    Some(policy(desired_state, &agents, &ingress, egress))
}

/// Whether backups go to, or a restore comes from, another place than a volume.
fn uses_object_store(spec: &ZkEnsembleSpec) -> bool {
    let restore = spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.backup.as_ref());
    spec.backup.as_ref().is_some_and(|backup| backup.store.volume.is_none())
        || restore.is_some_and(|restore| restore.source.store.volume.is_none())
}

/// A policy for `pods`. It limits their egress only if the user chooses that, because the limit also cuts off what the operator
/// does not know, such as sidecars or a Kerberos server.
fn policy(desired_state: &DesiredState<'_>, pods: &Value, ingress: &[Value], egress: Vec<Value>) -> Value {
    let mut spec = json!({ "podSelector": pods, "policyTypes": ["Ingress"], "ingress": ingress });
    if desired_state.ensemble.spec.network_policy.egress {
        spec["policyTypes"] = json!(["Ingress", "Egress"]);
        spec["egress"] = egress.into();
    }
    json!({ "spec": spec })
}

fn member_pods(desired_state: &DesiredState<'_>) -> Value {
    json!({ "podSelector": { "matchLabels": labels::selector(desired_state.ensemble.name(), None) } })
}

/// A port by its number, never by its name. OVN-Kubernetes, the network of OpenShift, opens all ports for a rule with a name, and
/// Cilium can skip such a rule.
fn tcp_port(number: u16) -> Value {
    json!({ "port": number, "protocol": "TCP" })
}

/// Allows DNS to any address, because a node may have its own cache. The DNS pods of OpenShift listen on 5353.
fn to_dns() -> Value {
    json!({ "ports": [
        { "port": 53, "protocol": "UDP" },
        { "port": 53, "protocol": "TCP" },
        { "port": 5353, "protocol": "UDP" },
        { "port": 5353, "protocol": "TCP" },
    ]})
}

/// In a migration from another ensemble, allows the ports of its servers, until the members have taken over.
fn to_old_ensemble(desired_state: &DesiredState<'_>) -> Option<Value> {
    let ensemble = desired_state.ensemble;
    if ensemble.has_begun() {
        return None;
    }
    let servers = old_servers::parse(ensemble.spec.old_ensemble()?).ok()?;

    let mut numbers = BTreeSet::new();
    for member in servers.members.values() {
        let line = &member.line;
        for address in line.quorum.iter().chain(&line.election).chain(&line.client) {
            numbers.insert(address.port);
        }
    }
    let ports: Vec<Value> = numbers.into_iter().map(tcp_port).collect();
    Some(json!({ "ports": ports }))
}
