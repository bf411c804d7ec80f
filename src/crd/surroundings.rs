//! The parts of `ZkEnsemble.spec` about objects other than the members. Local mode has no such objects and ignores
//! these fields.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::node::LimitsSpec;
use super::pod_template::terse;

/// The PodDisruptionBudget, which protects the quorum while nodes are drained.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(default)]
pub struct DisruptionBudgetSpec {
    /// Whether the operator creates a PodDisruptionBudget. It never creates one for a single voter, because you could then not
    /// drain that voter's node.
    pub enabled: bool,
}

/// Who may connect to members.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(default)]
pub struct NetworkPolicySpec {
    /// What the NetworkPolicy closes. With `Strict`, only members reach the quorum and election ports, and only `clients` and
    /// tenants reach the client ports. `QuorumOnly` closes only the quorum and election ports, and `Disabled` writes no policy. The
    /// default is `Strict`, and `QuorumOnly` for an ensemble from before that default. Without this field, the operator
    /// writes no policy if another one already selects the members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<NetworkPolicyMode>,
    /// Use `mode` instead, which overrides this field. False means `QuorumOnly`. True means `Strict`, but a list in `clients` then
    /// has to include the tenants, and without a list, an ensemble from before the default `Strict` admits all clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The pods and networks that may connect as clients in the mode `Strict`, beside the namespaces in `spec.tenants`. The default
    /// is the pods of the ensemble's namespace, or any address if `spec.service` exposes the ensemble.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "terse::<Vec<NetworkPolicyPeer>>")]
    pub clients: Vec<NetworkPolicyPeer>,
    /// Whether the NetworkPolicies also cover the connections that members and backup agents open. Set it, together with `mode`, if
    /// the namespace denies egress by default. Members may then reach only each other, DNS and the old ensemble of a migration.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub egress: bool,
}

/// What the NetworkPolicy closes.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkPolicyMode {
    /// All ports but the admin port.
    Strict,
    /// The quorum and election ports.
    QuorumOnly,
    /// Nothing.
    Disabled,
}

/// Another namespace whose ZkNodes may use the ensemble.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Tenant {
    /// The namespace whose ZkNodes may use this ensemble. The NetworkPolicy admits its pods as clients.
    #[schemars(length(max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub namespace: String,
    /// The ZkNodes of that namespace may have this path, or paths below it. They can take over and delete all data there. `/`
    /// allows every path.
    #[schemars(length(max = 255), regex(pattern = r"^(/|(/[^/, ]+)+)$"))]
    pub path: String,
    /// How much data all chroots of this entry may hold together, including those whose ZkNode is deleted. A write beyond that
    /// fails with `QuotaExceeded`. This needs no `enforceQuota`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<TenantQuota>,
    /// Limits for the connections of all ZkNodes of this entry together. Each member applies them on its own. A ZkNode's own limits
    /// can only be stricter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<LimitsSpec>,
}

/// The quota of a tenant. The fields have the names of the hard limits of a ZkNode.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct TenantQuota {
    /// The most znodes in the tenant's chroots, including the chroots themselves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub count_hard_limit: Option<i64>,
    /// The most bytes of data in these znodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub byte_hard_limit: Option<i64>,
}

/// How Prometheus finds the members. This needs the Prometheus operator.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct MetricsSpec {
    /// Whether to create a PodMonitor for the members. It has no effect while the chart's PodMonitor, which covers all ensembles, is enabled.
    pub pod_monitor: bool,
    /// Additional labels of the PodMonitor, by which your Prometheus selects it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

impl Default for DisruptionBudgetSpec {
    fn default() -> Self {
        Self { enabled: true }
    }
}
