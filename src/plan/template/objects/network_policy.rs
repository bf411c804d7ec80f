//! The NetworkPolicies: which connections members and agents accept and open. `template/access.rs` decides whom they admit.

use std::collections::BTreeSet;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde_json::{Value, json};
use zk_crd::ZkEnsembleSpec;

use super::service::{ELECTION, QUORUM, client_ports};
use super::{AGENT, DesiredState, labels};
use crate::agent;
use crate::layout::POD_ADMIN_PORT;
use crate::planner_memory::Ensemble;
use crate::template::access::AccessLimit;
use crate::template::old_servers;

/// In Istio's ambient mode, all connections between pods of the mesh arrive at this port. Outside of it, nothing listens there.
const MESH_TUNNEL: u16 = 15008;

/// The policy for the members, if the ensemble has one.
pub(super) fn for_members(desired_state: &DesiredState<'_>) -> Option<Value> {
    let members = member_pods(desired_state);

    // Only members may use the quorum and election ports, because a server trusts whatever connects there.
    let peer_ports = [tcp_port(QUORUM.number), tcp_port(ELECTION.number)];
    let from_members = json!({ "ports": peer_ports, "from": [members] });
    // The admin port stays open for kubelets, Prometheus and the operator. Requests on it that change a member need a token.
    let from_anywhere = json!({ "ports": [tcp_port(POD_ADMIN_PORT)] });
    let mut ingress = vec![from_members, from_anywhere];

    match &desired_state.access.limit {
        AccessLimit::Disabled | AccessLimit::LeftTo(_) => return None,
        AccessLimit::Strict(clients) => ingress.extend(from_clients(desired_state, clients.as_deref())),
        // The known ports have rules of their own, because some network plugins ignore the end of a range.
        AccessLimit::QuorumOnly => {
            ingress.extend(from_clients(desired_state, None));
            ingress.push(to_all_but_quorum());
        }
    }
    // The addresses of the old servers are not known here.
    if is_called_by_old_servers(desired_state.ensemble) {
        ingress.push(json!({ "ports": [tcp_port(ELECTION.number)] }));
    }

    let to_members = [QUORUM.number, ELECTION.number, MESH_TUNNEL].map(tcp_port);
    let mut egress = vec![to_dns(), json!({ "ports": to_members, "to": [members] })];
    egress.extend(to_old_ensemble(desired_state));

    Some(policy(desired_state, "members", &members, &ingress, egress))
}

/// The rules for the client ports and for the tunnel of a mesh. Without `clients`, they admit any address.
fn from_clients(desired_state: &DesiredState<'_>, clients: Option<&[NetworkPolicyPeer]>) -> [Value; 2] {
    let ports: Vec<Value> =
        client_ports(desired_state).into_iter().map(|port| tcp_port(port.number)).collect();
    let mut direct = json!({ "ports": ports });
    let mut tunnel = json!({ "ports": [tcp_port(MESH_TUNNEL)] });

    if let Some(clients) = clients {
        direct["from"] = json!(clients);
        let own_pods = [member_pods(desired_state), agent_pods(desired_state)];
        tunnel["from"] = clients.iter().map(|peer| json!(peer)).chain(own_pods).collect();
    }
    [direct, tunnel]
}

/// A policy closes each port that it does not name. This rule keeps those of sidecars and meshes open.
fn to_all_but_quorum() -> Value {
    let ranges =
        [(1, QUORUM.number - 1), (QUORUM.number + 1, ELECTION.number - 1), (ELECTION.number + 1, u16::MAX)];
    let tcp = ranges.map(|(first, last)| json!({ "port": first, "endPort": last, "protocol": "TCP" }));
    let others = ["UDP", "SCTP"].map(|protocol| json!({ "protocol": protocol }));
    json!({ "ports": tcp.into_iter().chain(others).collect::<Vec<_>>() })
}

/// Whether a migration needs the members' election port open. Of two servers, the one with the higher id opens that connection.
pub(crate) fn is_called_by_old_servers(ensemble: &Ensemble) -> bool {
    let Some(old) = ensemble.spec.old_ensemble() else { return false };
    let Ok(servers) = old_servers::parse(old) else { return false };
    !ensemble.has_begun() && servers.members.keys().any(|id| id.0 > i64::from(old.first_id))
}

/// The policy for the agents, if the resource asks for policies, and for a backup or a restore. It closes no port that an agent
/// has, and is for namespaces that deny all other connections.
pub(super) fn for_agents(desired_state: &DesiredState<'_>) -> Option<Value> {
    let spec = &desired_state.ensemble.spec;
    let has_agents = spec.backup.is_some() || spec.restores();
    if !desired_state.access.is_requested || !has_agents {
        return None;
    }

    // The operator reads the report of each agent.
    let ingress = [json!({ "ports": [tcp_port(agent::PORT)] })];

    let ports = [POD_ADMIN_PORT, MESH_TUNNEL].map(tcp_port);
    let to_members = json!({ "ports": ports, "to": [member_pods(desired_state)] });
    let mut egress = vec![to_dns(), to_members];
    if uses_object_store(spec) {
        // The addresses of an object store, its proxy and its identity service are not known here, so all of TCP is allowed.
        egress.push(json!({ "ports": [{ "protocol": "TCP" }] }));
    }

    Some(policy(desired_state, "agents", &agent_pods(desired_state), &ingress, egress))
}

/// Whether backups go to, or a restore comes from, another place than a volume.
fn uses_object_store(spec: &ZkEnsembleSpec) -> bool {
    spec.backup.as_ref().is_some_and(|backup| backup.store.volume.is_none())
        || spec.recovery().is_some_and(|restore| restore.source.store.volume.is_none())
}

/// A policy for `pods`, which are the ensemble's `role`. It limits their egress only if the user chooses that, because the limit also
/// cuts off what the operator does not know, such as sidecars or a Kerberos server.
fn policy(
    desired_state: &DesiredState<'_>,
    role: &str,
    pods: &Value,
    ingress: &[Value],
    egress: Vec<Value>,
) -> Value {
    let mut spec =
        json!({ "podSelector": pods["podSelector"], "policyTypes": ["Ingress"], "ingress": ingress });
    if desired_state.access.is_requested && desired_state.ensemble.spec.network_policy.egress {
        spec["policyTypes"] = json!(["Ingress", "Egress"]);
        spec["egress"] = egress.into();
    }
    json!({ "metadata": { "labels": { labels::POLICY_FOR: role } }, "spec": spec })
}

fn agent_pods(desired_state: &DesiredState<'_>) -> Value {
    json!({ "podSelector": {
        "matchLabels": { labels::INSTANCE: desired_state.ensemble.name() },
        "matchExpressions": [{ "key": AGENT, "operator": "Exists" }],
    }})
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
