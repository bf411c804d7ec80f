//! The Services of an ensemble: one gives each pod a name, one accepts clients for all members, and one for each member gives
//! that member an address that outlives its pod.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{PodSpec, Service};
use serde::Serialize;
use serde_json::{Value, json};
use zk_crd::{IpFamilies, IpFamilyPolicy, MEMBER_ID, ZkEnsemble};

use super::{DesiredState, Manifest, labels};
use crate::layout::{POD_ADMIN_PORT, POD_CLIENT_PORT, POD_SECURE_PORT};
use crate::membership::{MemberId, Membership};
use crate::template::certificates::member_service;
use crate::template::secrets::client_tls;

/// A port of a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Port {
    /// Services, probes and monitors refer to the port by this name.
    pub(super) name: &'static str,
    pub(super) number: u16,
}

const CLIENT: Port = Port { name: "client", number: POD_CLIENT_PORT };
pub(super) const QUORUM: Port = Port { name: "quorum", number: 2888 };
pub(super) const ELECTION: Port = Port { name: "election", number: 3888 };
const ADMIN: Port = Port { name: "admin", number: POD_ADMIN_PORT };
const SECURE_CLIENT: Port = Port { name: "secure-client", number: POD_SECURE_PORT };

/// The ports of a member that starts with what the resource asks for now.
pub(super) fn container_ports(ensemble: &ZkEnsemble) -> Vec<Port> {
    member_ports(client_tls(ensemble).is_some())
}

fn member_ports(has_client_tls: bool) -> Vec<Port> {
    let mut ports = vec![CLIENT, QUORUM, ELECTION, ADMIN];
    if has_client_tls {
        ports.push(SECURE_CLIENT);
    }
    ports
}

/// The ports that any member has or is about to get. Members may not have restarted since the resource changed, so a port stays
/// while a member still has it.
fn ports_in_use(desired_state: &DesiredState<'_>) -> Vec<Port> {
    member_ports(desired_state.secure || client_tls(desired_state.ensemble).is_some())
}

/// The ports for clients. The plain one stays if plain text is disabled, because it then accepts TLS, as soon as its member was
/// restarted.
pub(super) fn client_ports(desired_state: &DesiredState<'_>) -> Vec<Port> {
    ports_in_use(desired_state).into_iter().filter(|port| [CLIENT, SECURE_CLIENT].contains(port)).collect()
}

/// Whether a pod has a port for TLS with clients.
#[must_use]
pub fn has_secure_port(pod: &PodSpec) -> bool {
    let mut ports = pod.containers.iter().flat_map(|container| container.ports.iter().flatten());
    ports.any(|port| port.name.as_deref() == Some(SECURE_CLIENT.name))
}

/// The headless Service. The names of the members must resolve before any member is ready. Otherwise no quorum could
/// form.
pub(super) fn headless(desired_state: &DesiredState<'_>) -> Value {
    let mut spec = json!({
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": labels::selector(desired_state.ensemble.name(), None),
        "ports": service_ports(ports_in_use(desired_state)),
    });
    add_fields(&mut spec, &ip_families(desired_state));
    json!({ "spec": spec })
}

/// The Service for clients. It sends them to every member that serves, observers included. The secure port is looked up
/// by its name in each pod, so it leads only to members that have it.
pub(super) fn client(desired_state: &DesiredState<'_>) -> Value {
    let service = &desired_state.ensemble.spec.service;
    let mut spec = json!({
        "type": service.type_,
        "selector": labels::selector(desired_state.ensemble.name(), None),
        "ports": service_ports(client_ports(desired_state)),
    });
    add_fields(&mut spec, &ip_families(desired_state));
    add_fields(&mut spec, &service.external);
    // The resource also allows the newer name of `PreferClose`, which not all supported versions of Kubernetes know.
    if service.traffic_distribution.is_some() {
        spec["trafficDistribution"] = "PreferClose".into();
    }
    json!({ "metadata": { "labels": service.labels, "annotations": service.annotations }, "spec": spec })
}

/// The members' own Services. Each exists from when the resource asks for the member until the member has left. So the
/// address is known before the member joins. A member that leaves the configuration for some time keeps its address,
/// which a load balancer may not assign again.
pub(super) fn per_member(desired_state: &DesiredState<'_>) -> Vec<Manifest> {
    let wanted = Membership::wanted(&desired_state.ensemble.spec);
    let members: BTreeSet<MemberId> = wanted.ids().chain(desired_state.members.ids()).collect();
    members.into_iter().map(|id| of_member(desired_state, id)).collect()
}

fn of_member(desired_state: &DesiredState<'_>, id: MemberId) -> Manifest {
    let name = desired_state.ensemble.name();
    let mut selector = labels::selector(name, None);
    // The StatefulSet controller labels each pod with its name.
    let pod = desired_state.layout.address(name, id).name;
    selector.insert("statefulset.kubernetes.io/pod-name".to_owned(), pod.into());
    let mut spec = json!({ "type": "ClusterIP", "selector": selector, "ports": service_ports(client_ports(desired_state)) });
    add_fields(&mut spec, &ip_families(desired_state));

    // Not always, because the pod of a lost node would then stay in its Service, and clients would wait there.
    if desired_state.serving_unready.contains(&id) {
        spec["publishNotReadyAddresses"] = true.into();
    }

    let mut metadata = json!({});
    if let Some(external) = &desired_state.ensemble.spec.service.per_member {
        spec["type"] = json!(external.type_);
        add_fields(&mut spec, &external.external);

        // An annotation may have a placeholder for the member's id, to give each member a host name of its own, for example.
        let mut annotations = serde_json::Map::new();
        for (key, value) in &external.annotations {
            annotations.insert(key.clone(), value.replace(MEMBER_ID, &id.to_string()).into());
        }
        metadata = json!({ "labels": external.labels, "annotations": annotations });
    }
    metadata["labels"][labels::MEMBER] = id.to_string().into();

    let body = json!({ "metadata": metadata, "spec": spec });
    desired_state.manifest::<Service>(&member_service(desired_state.ensemble, id), body)
}

/// The IP families of all Services. If the list has one family, the policy is set too. Otherwise the API server keeps
/// the earlier policy, and refuses the list if that policy was for two families.
fn ip_families(desired_state: &DesiredState<'_>) -> IpFamilies {
    let mut families = desired_state.ensemble.spec.service.families.clone();
    if families.ip_families.len() == 1 {
        families.ip_family_policy.get_or_insert(IpFamilyPolicy::SingleStack);
    }
    families
}

/// Adds `fields`, a part of the resource whose fields have the same names as in a Service, to the `spec` of a Service.
fn add_fields(spec: &mut Value, fields: &impl Serialize) {
    if let (Some(spec), Value::Object(fields)) = (spec.as_object_mut(), json!(fields)) {
        spec.extend(fields);
    }
}

fn service_ports(ports: Vec<Port>) -> Vec<Value> {
    ports
        .into_iter()
        .map(|port| json!({ "name": port.name, "port": port.number, "targetPort": port.name, "protocol": "TCP" }))
        .collect()
}
