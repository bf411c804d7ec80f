//! `ZkEnsemble.spec.service`: the Services for clients. Local mode has no Services and ignores it.
//!
//! The fields have the names and values of a Kubernetes Service, and the operator copies them into its Services. The
//! API server would refuse a wrong value only at that point, where the user does not see it. So the rules here already
//! refuse it in the resource.

// The schema derive repeats each struct inside a function body, where `pub` has no effect.
#![allow(unreachable_pub)]

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// The placeholder for the id of a member in `perMember.annotations`.
pub const MEMBER_ID: &str = "{memberId}";
/// Likely mistakes in the placeholder, in lower case.
const WRONG_PLACEHOLDERS: [&str; 4] = ["id", "memberid", "member-id", "member_id"];
/// Labels by which the operator finds its objects.
const OWN_LABELS: [&str; 3] =
    ["app.kubernetes.io/instance", "app.kubernetes.io/managed-by", "app.kubernetes.io/name"];

const LABEL_MESSAGE: &str = "app.kubernetes.io/instance, app.kubernetes.io/managed-by and app.kubernetes.io/name belong to the operator";
const PLACEHOLDER_MESSAGE: &str = "must write the id of the member as {memberId}";
const CLASS_NAME_MESSAGE: &str = "must be a name such as internal or example.com/internal";
const CLASS_MESSAGE: &str =
    "cannot change while the type is LoadBalancer: set the type to NodePort first, and then back";
const BALANCER_MESSAGE: &str = "may only be used with type LoadBalancer";
const TRAFFIC_MESSAGE: &str = "may only be used with type NodePort or LoadBalancer";
const RANGES_MESSAGE: &str = "must be networks such as 203.0.113.0/24 or 2001:db8::/64, without bits after the prefix; \
    a single address is 203.0.113.7/32";
const FAMILIES_MESSAGE: &str = "must be IPv4 and IPv6 with ipFamilyPolicy PreferDualStack or RequireDualStack, and one of \
    them otherwise";
const FIRST_MESSAGE: &str = "cannot change its first family: a Service keeps its address";

const CLASS_NAME: &str = "self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')";
const CLASS_TYPE: &str = "self.type == 'LoadBalancer' || !has(self.loadBalancerClass)";
const SAME_CLASS: &str = "self.type != 'LoadBalancer' || oldSelf.type != 'LoadBalancer' || has(self.loadBalancerClass) == has(oldSelf.loadBalancerClass) && (!has(self.loadBalancerClass) || self.loadBalancerClass == oldSelf.loadBalancerClass)";
/// Kubernetes 1.31 takes the cost of `==` between networks for unlimited, and refuses the definition.
const RANGES: &str = "self.all(range, isCIDR(range) && cidr(range).masked() in [cidr(range)])";
const RANGES_TYPE: &str = "self.type == 'LoadBalancer' || !has(self.loadBalancerSourceRanges) || size(self.loadBalancerSourceRanges) == 0";
const TRAFFIC_TYPE: &str = "self.type != 'ClusterIP' || !has(self.externalTrafficPolicy)";
/// A list with one family and a policy for two is refused as well. The API server adds the second family, and would
/// treat the next update with the same list as its removal.
const FAMILIES: &str = "!has(self.ipFamilies) || size(self.ipFamilies) == 0 || (has(self.ipFamilyPolicy) && self.ipFamilyPolicy != 'SingleStack' ? size(self.ipFamilies) == 2 && self.ipFamilies[0] != self.ipFamilies[1] : size(self.ipFamilies) == 1)";
const SAME_FIRST: &str = "!has(self.ipFamilies) || !has(oldSelf.ipFamilies) || size(self.ipFamilies) == 0 || size(oldSelf.ipFamilies) == 0 || self.ipFamilies[0] == oldSelf.ipFamilies[0]";

/// The Services for clients.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new(CLASS_TYPE).message(BALANCER_MESSAGE).field_path(".loadBalancerClass"),
    validation = Rule::new(SAME_CLASS).message(CLASS_MESSAGE).field_path(".loadBalancerClass"),
    validation = Rule::new(RANGES_TYPE).message(BALANCER_MESSAGE).field_path(".loadBalancerSourceRanges"),
    validation = Rule::new(TRAFFIC_TYPE).message(TRAFFIC_MESSAGE).field_path(".externalTrafficPolicy"),
    validation = Rule::new(FAMILIES).message(FAMILIES_MESSAGE).field_path(".ipFamilies"),
    validation = Rule::new(SAME_FIRST).message(FIRST_MESSAGE).field_path(".ipFamilies")
)]
pub struct ServiceSpec {
    /// The type of the Service for clients. `ClusterIP` serves clients within the cluster. `NodePort` and `LoadBalancer` also serve
    /// clients outside of it.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// Additional labels of the Service for clients.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the Service for clients, for example with settings for a load balancer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// How clients outside of the cluster connect.
    #[serde(flatten)]
    pub external: ExternalAccess,
    /// The IP families of all Services.
    #[serde(flatten)]
    pub families: IpFamilies,
    /// With `PreferClose`, a client connects to a member in its own zone, if one there is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic_distribution: Option<TrafficDistribution>,
    /// Exposes the Service of each member, so that clients outside of the cluster can list every member in their connection string.
    /// Without this field, these Services have the type `ClusterIP`. The Service of member 1 is NAME-member-1. All members get the
    /// same settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_member: Option<MemberServiceSpec>,
}

impl ServiceSpec {
    /// Whether clients outside of the cluster can connect.
    #[must_use]
    pub fn is_external(&self) -> bool {
        self.type_ != ServiceType::ClusterIP || self.per_member.is_some()
    }
}

/// The Service that each member gets.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new(CLASS_TYPE).message(BALANCER_MESSAGE).field_path(".loadBalancerClass"),
    validation = Rule::new(SAME_CLASS).message(CLASS_MESSAGE).field_path(".loadBalancerClass"),
    validation = Rule::new(RANGES_TYPE).message(BALANCER_MESSAGE).field_path(".loadBalancerSourceRanges")
)]
pub struct MemberServiceSpec {
    /// The type of each member's Service.
    #[serde(rename = "type")]
    pub type_: MemberServiceType,
    /// Additional labels of each member's Service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub labels: BTreeMap<String, String>,
    /// Annotations of each member's Service. In a value, `{memberId}` stands for the id of the member. For example, external-dns
    /// gives each member a host name with `external-dns.alpha.kubernetes.io/hostname: zoo-{memberId}.example.com`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "annotations")]
    pub annotations: BTreeMap<String, String>,
    /// How clients outside of the cluster connect.
    #[serde(flatten)]
    pub external: ExternalAccess,
}

/// The fields of a Kubernetes Service for clients outside of the cluster.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ExternalAccess {
    /// The load balancer implementation, if it is not the cluster's default one. It cannot change while the type is LoadBalancer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 317))]
    #[x_kube(validation = Rule::new(CLASS_NAME).message(CLASS_NAME_MESSAGE))]
    pub load_balancer_class: Option<String>,
    /// Networks from which the load balancer accepts clients, such as 203.0.113.0/24. Without this field, it accepts
    /// all. Some load balancers do not support the field and ignore it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(max = 43)))]
    #[x_kube(validation = Rule::new(RANGES).message(RANGES_MESSAGE))]
    pub load_balancer_source_ranges: Vec<String>,
    /// Where nodes send connections from outside of the cluster. With `Cluster`, they go to members on any node, which may see the
    /// address of a node instead of the client's. With `Local`, they go only to members on the same node, which see the client's
    /// address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<ExternalTrafficPolicy>,
}

/// The fields of a Kubernetes Service for IP families.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct IpFamilies {
    /// Whether Services have one IP family or both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
    /// The IP families of every Service of the ensemble, the preferred one first. Without it, the cluster chooses. The first family
    /// cannot change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 2))]
    pub ip_families: Vec<IpFamily>,
}

/// Which members the Service prefers. With `PreferClose`, a client connects to a member in its own zone, if one there is ready.
/// `PreferSameZone` means the same.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficDistribution {
    /// Those in the client's zone.
    PreferClose,
    /// The name of `PreferClose` since Kubernetes 1.34.
    PreferSameZone,
}

/// How clients reach a Service.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServiceType {
    /// From within the cluster.
    #[default]
    ClusterIP,
    /// Also through a port of every node.
    NodePort,
    /// Also through a load balancer of the platform.
    LoadBalancer,
}

/// How clients reach the Service of one member. Within the cluster, members have host names without it.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberServiceType {
    /// Through a port of every node.
    NodePort,
    /// Through a load balancer of the platform.
    LoadBalancer,
}

/// Where nodes send connections from outside of the cluster. Cluster: to members on any node, and members may see the address of a
/// node instead of the client's. Local: only to members on the same node, and members see the client's address.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExternalTrafficPolicy {
    /// To members on any node.
    Cluster,
    /// To members on the same node.
    Local,
}

/// Whether Services have one IP family or both. It applies to every Service of the ensemble, also to the headless one.
/// Without this field, a new Service is SingleStack, and an existing one stays as it is.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamilyPolicy {
    /// One.
    SingleStack,
    /// Both, if the cluster has both.
    PreferDualStack,
    /// Both. Otherwise the API server refuses the Service.
    RequireDualStack,
}

/// A family of IP addresses.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamily {
    IPv4,
    IPv6,
}

pub(super) fn labels(_: &mut SchemaGenerator) -> Schema {
    let own = OWN_LABELS.map(|label| format!("'{label}'")).join(", ");
    json_schema!({
        "type": "object",
        "maxProperties": 64,
        "additionalProperties": {
            "type": "string", "maxLength": 63, "pattern": "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$",
        },
        "x-kubernetes-validations": [{ "rule": format!("self.all(key, !(key in [{own}]))"), "message": LABEL_MESSAGE }],
    })
}

fn annotations(_: &mut SchemaGenerator) -> Schema {
    let wrong = WRONG_PLACEHOLDERS.join("|");
    let rule =
        format!("self.all(key, !self[key].replace('{MEMBER_ID}', '').matches('(?i)[{{]({wrong})[}}]'))");
    json_schema!({
        "type": "object",
        "maxProperties": 64,
        "additionalProperties": { "type": "string", "maxLength": 4096 },
        "x-kubernetes-validations": [{ "rule": rule, "message": PLACEHOLDER_MESSAGE }],
    })
}
