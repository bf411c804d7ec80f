//! The parts of `ZkEnsemble.spec` about objects other than the members. Local mode has no such objects and ignores
//! these fields.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
    /// Whether to create a NetworkPolicy. With it, only members can connect to the quorum and election ports.
    pub enabled: bool,
    /// The pods and networks that may connect as clients. If the list is empty, all may connect.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "terse::<Vec<NetworkPolicyPeer>>")]
    pub clients: Vec<NetworkPolicyPeer>,
    /// Whether the NetworkPolicies also cover the connections that members and backup agents open. Set it if the namespace denies
    /// egress by default. Members may then reach only each other, DNS and the old ensemble of a migration.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub egress: bool,
}

/// Another namespace whose ZkNodes may use the ensemble.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Tenant {
    /// The namespace whose ZkNodes may use this ensemble.
    #[schemars(length(max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub namespace: String,
    /// The ZkNodes of that namespace may have this path, or paths below it. They can take over and delete all data there. `/`
    /// allows every path.
    #[schemars(length(max = 255), regex(pattern = r"^(/|(/[^/, ]+)+)$"))]
    pub path: String,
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
