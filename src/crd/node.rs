//! The `ZkNode` custom resource: the part of an ensemble that belongs to one application.

// The schema derive repeats each struct inside a function body, where `pub` has no effect.
#![allow(unreachable_pub)]
#![expect(clippy::duplicated_attributes, reason = "several columns have the same type")]

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::own_secrets::{OWN_SECRET_MESSAGE, is_own};

/// The chroot of one application.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "zkensemble.dev",
    version = "v1alpha1",
    kind = "ZkNode",
    shortname = "zkn",
    category = "zookeeper",
    namespaced,
    doc = "A ZkNode gives one application its own subtree (chroot) in a ZkEnsemble, with an ACL, credentials and a quota.",
    status = "ZkNodeStatus",
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(name = "Ensemble", type_ = "string", json_path = ".spec.ensemble"),
    printcolumn(name = "Path", type_ = "string", json_path = ".spec.path"),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = "1"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.ensembleNamespace) == has(oldSelf.ensembleNamespace)")
    .field_path(".ensembleNamespace").message("is immutable: create another ZkNode"))]
pub struct ZkNodeSpec {
    /// The name of the ZkEnsemble that holds the chroot. It is immutable.
    #[schemars(length(max = 40), regex(pattern = r"^[a-z][-a-z0-9]*$"))]
    #[x_kube(validation = Rule::new("self == oldSelf").message("is immutable: create another ZkNode"))]
    pub ensemble: String,
    /// The namespace of the ensemble, if it differs from that of the ZkNode. `spec.tenants` of the ensemble must list the ZkNode's
    /// namespace. It is immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    #[x_kube(validation = Rule::new("self == oldSelf").message("is immutable: create another ZkNode"))]
    pub ensemble_namespace: Option<String>,
    /// The path of the chroot, such as `/kafka`. It is immutable. If this znode exists, it keeps its data and gets the ACL.
    #[schemars(length(max = 255))]
    #[x_kube(
        validation = Rule::new("self.matches('^(/[^/, ]+)+$') && !(self + '/').startsWith('/zookeeper/')")
            .message("must be a path such as /kafka, outside of /zookeeper, without spaces, commas or a slash at the end"),
        validation = Rule::new("self == oldSelf").message("is immutable: create another ZkNode")
    )]
    pub path: String,
    /// The Secret with `username` and `password` of the application. The operator creates it if it is missing, and never
    /// changes or deletes it. The default is `NAME-zookeeper`. An existing Secret of another name needs the label
    /// `zkensemble.dev/credentials: "true"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = r"^[a-z0-9][-.a-z0-9]*$"))]
    pub secret_name: Option<String>,
    /// For how many seconds the previous password still works after you change the Secret. The default is 86400, one day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub previous_password_seconds: Option<i32>,
    /// Additional entries for the ACL of the chroot, beside the entry for the application's own credentials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub acl: Vec<AclSpec>,
    /// The quota of the chroot: how many znodes and bytes it may hold. A soft limit refuses nothing, and only shows in
    /// the members' metrics. A hard limit refuses writes, and needs `enforceQuota` in `spec.config` of the ensemble.
    #[serde(default)]
    pub quota: QuotaSpec,
    /// Limits for all connections together that authenticate with the credentials in the Secret. Each member applies the limits on
    /// its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<LimitsSpec>,
    /// What happens to the znodes when you delete the ZkNode. `Retain` keeps them, with their quota. `Delete` deletes them,
    /// if this ZkNode created the path or has `deleteAdopted`. With both, the password stops working.
    #[serde(default)]
    pub reclaim_policy: NodeReclaimPolicy,
    /// With `reclaimPolicy: Delete`, delete the znodes even if this resource did not create the path.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete_adopted: bool,
}

/// One entry of an ACL.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct AclSpec {
    /// The authentication scheme of this ACL entry.
    #[schemars(extend("enum" = ["digest", "ip", "sasl", "world", "x509"]))]
    pub scheme: String,
    /// The identity that gets the permissions, in the form that `setAcl` takes for the scheme.
    #[schemars(length(min = 1, max = 1024))]
    pub id: String,
    /// The permissions, as letters of `cdrwa`: create, delete, read, write and admin.
    #[schemars(regex(pattern = r"^[cdrwa]{1,5}$"))]
    pub permissions: String,
}

/// Limits, with the names that `listquota` prints. A hard limit refuses writes, and needs `enforceQuota`.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct QuotaSpec {
    /// Soft limit for the number of znodes, including the chroot itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub count: Option<i64>,
    /// Soft limit for the data of all znodes in the chroot, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub bytes: Option<i64>,
    /// Hard limit for the number of znodes, including the chroot itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub count_hard_limit: Option<i64>,
    /// Hard limit for the data of all znodes in the chroot, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub byte_hard_limit: Option<i64>,
}

/// What all connections of one application may use at one member.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LimitsSpec {
    /// How many requests the application may send to one member in a second. A multi counts as one. Further requests wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub requests_per_second: Option<i64>,
    /// How many bytes of requests, replies and watch events the application may exchange with one member in a second. Further
    /// requests wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub bytes_per_second: Option<i64>,
    /// How many watches the application may have at one member. A request for another one fails with `QuotaExceeded`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub watches: Option<i64>,
    /// How many sessions of the application may be connected to one member. The member closes the connection of any further
    /// session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub sessions: Option<i64>,
}

/// What happens to the znodes when the resource is deleted.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeReclaimPolicy {
    /// They stay, with their quota.
    #[default]
    Retain,
    /// They are deleted, if this resource created the path or has `deleteAdopted`.
    Delete,
}

/// What the operator found.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct ZkNodeStatus {
    /// Generation of the spec to which this status belongs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The connection string for the application. A ZkNode owns its path only once it has this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_string: Option<String>,
    /// Internal to the operator: the Secret that this ZkNode may use without the label `zkensemble.dev/credentials`, because it did
    /// so with an earlier version of the operator. It is empty if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlabelled_secret: Option<String>,
    /// The `resourceVersion` of the Secret whose password is in force.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_version: Option<String>,
    /// Internal to the operator: a stored status may have this hash of the credentials. The operator removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_fingerprint: Option<String>,
    /// When the previous password stops working. Absent if only the present one works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_password_valid_until: Option<Time>,
    /// `Ready` is true when the path, its credentials, its quota and its limits are in force. Otherwise its reason is
    /// `NotApplied`, `QuotaRefused`, `LoginRefused`, or `PathVanished` if the path was gone and the operator created it
    /// again. `Adopted` is true if the resource took over a path that existed. `ForeignQuota` appears while a path above or
    /// below has a quota. `Stalled` appears if the ensemble refuses a part of the spec, or after 10 minutes of `NotApplied`.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

impl ZkNode {
    /// The namespace of its ensemble.
    #[must_use]
    pub fn ensemble_namespace(&self) -> &str {
        self.spec.ensemble_namespace.as_deref().or(self.metadata.namespace.as_deref()).unwrap_or_default()
    }

    /// The name of its ConfigMap.
    #[must_use]
    pub fn config_map_name(&self) -> String {
        format!("{}-zookeeper", self.metadata.name.as_deref().unwrap_or_default())
    }

    /// The name of its Secret.
    ///
    /// # Errors
    /// The name is one for the operator's tokens.
    pub fn secret_name(&self) -> Result<String, String> {
        let name = self.spec.secret_name.clone().unwrap_or_else(|| self.config_map_name());
        if is_own(&name) { Err(format!("spec.secretName: {OWN_SECRET_MESSAGE}")) } else { Ok(name) }
    }

    /// The condition of this type.
    #[must_use]
    pub fn condition(&self, type_: &str) -> Option<&Condition> {
        self.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == type_)
    }

    /// Whether the operator has ever set up its path.
    #[must_use]
    pub fn owns_path(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.connection_string.is_some())
    }
}
