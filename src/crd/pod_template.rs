//! `ZkEnsemble.spec.podTemplate`: the user's additions to members' pods.
//!
//! The fields are those of Kubernetes without their long descriptions, which `kubectl explain pod.spec` shows. They do
//! not include the command, ports and probes of the server's container, the operator's volumes, or anything that could
//! make the server unsafe.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, CSIVolumeSource, ConfigMapVolumeSource, Container, EmptyDirVolumeSource, EnvVar, HostAlias,
    LocalObjectReference, PodDNSConfig, PodSecurityContext, ProjectedVolumeSource, SecretVolumeSource,
    SecurityContext, Toleration, TopologySpreadConstraint, VolumeMount,
};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::own_secrets;
use super::quantity::AMOUNT;

/// Prefixes of labels and annotations that are reserved for the operator.
const OWN_PREFIXES: [&str; 2] = ["app.kubernetes.io/", "zkensemble.dev/"];
/// Names of containers and volumes that are reserved for the operator.
const OWN_NAMES: [&str; 8] =
    ["acts", "auth", "config", "data", "log", "tls-client", "tls-quorum", "zookeeper"];
/// Environment variables from which zk-server takes settings. Such settings would bypass the rules for `spec.config`.
const SETTINGS: [&str; 3] = ["JVMFLAGS", "SERVER_JVMFLAGS", "ZK_JAVA_PROPS"];
const KEY_MESSAGE: &str = "keys of app.kubernetes.io/ and zkensemble.dev/ belong to the operator";
const NAME_MESSAGE: &str =
    "acts, auth, config, data, log, tls-client, tls-quorum and zookeeper are names of the operator's";
const ENV_MESSAGE: &str =
    "JVMFLAGS, SERVER_JVMFLAGS and ZK_JAVA_PROPS would change settings; spec.config is for those";
const ROOT_MESSAGE: &str = "user 0 is root, whom runAsNonRoot refuses: set runAsNonRoot to false too";
const MOUNT_MESSAGE: &str = "containers may mount the volumes of spec.podTemplate only";
const PATH_MESSAGE: &str = "a mount needs an absolute path without . and .., outside of /etc/zookeeper*, /var/lib/zookeeper* and the \
    directories of the system";
/// Reserved paths in the server's container: paths that begin like this belong to the operator.
const OWN_PATHS: [&str; 2] = ["etc/zookeeper", "var/lib/zookeeper"];
/// The directories above them. A mount there would hide them.
const ABOVE: [&str; 4] = ["etc", "usr", "var", "var/lib"];
/// Directories with the server's program, its libraries and what the kernel provides.
const SYSTEM: [&str; 9] = ["bin", "dev", "lib", "lib64", "proc", "sys", "usr/bin", "usr/lib", "usr/lib64"];
/// Longest path of a mount.
const MAX_PATH: usize = 1024;

/// Additions to members' pods. After a change, the operator restarts the members one by one.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = own_secrets::guard)]
pub struct PodTemplate {
    /// Additional labels of the members' pods.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "keyed")]
    pub labels: BTreeMap<String, String>,
    /// Additional annotations of the members' pods.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "keyed")]
    pub annotations: BTreeMap<String, String>,
    /// Labels that a node must have to run a member.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    /// Affinity of the members' pods. The operator adds its own preference for different nodes and zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "terse::<Affinity>")]
    pub affinity: Option<Affinity>,
    /// Taints of nodes that members tolerate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "terse::<Vec<Toleration>>")]
    pub tolerations: Vec<Toleration>,
    /// How members spread over zones and nodes. A constraint without a selector applies to the members of the same kind: voters or
    /// observers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "terse::<Vec<TopologySpreadConstraint>>")]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
    /// PriorityClass of the members' pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
    /// The scheduler that places the members' pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduler_name: Option<String>,
    /// RuntimeClass of the members' pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runtime_class_name: Option<String>,
    /// An existing ServiceAccount for the pods, for example one with a role of a cloud provider. Without this field,
    /// the operator creates a ServiceAccount with the name of the ensemble.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// DNS policy of the members' pods. Members find each other by names in the cluster's DNS, so the policy must resolve those.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns_policy: Option<String>,
    /// Additional DNS settings of the members' pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "terse::<PodDNSConfig>")]
    pub dns_config: Option<PodDNSConfig>,
    /// Additional entries of `/etc/hosts` in the members' pods.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "terse::<Vec<HostAlias>>")]
    pub host_aliases: Vec<HostAlias>,
    /// Secrets for pulling images.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "terse::<Vec<LocalObjectReference>>")]
    pub image_pull_secrets: Vec<LocalObjectReference>,
    /// Users and groups of the pods. Each field replaces the one that the operator sets. `runAsUser`, `runAsGroup` and `fsGroup`
    /// are 1000 unless set here. On OpenShift, which assigns ids to pods, the operator leaves them out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "security_context")]
    pub security_context: Option<PodSecurityContext>,
    /// Security context of the server's container. Each field replaces the one that the operator sets: no privilege
    /// escalation, no capabilities, and a read-only root file system.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "terse::<SecurityContext>")]
    pub container_security_context: Option<SecurityContext>,
    /// Environment variables of the server's container.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "environment")]
    pub env: Vec<EnvVar>,
    /// Where the server's container mounts the volumes of `spec.podTemplate.volumes`, for example for a trust store.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "server_mounts")]
    pub volume_mounts: Vec<VolumeMount>,
    /// Containers that end before the server starts, or run beside it with `restartPolicy: Always`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "containers")]
    pub init_containers: Vec<Container>,
    /// Additional containers in the members' pods. They have no access to the data or to the operator's token.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "containers")]
    pub sidecars: Vec<Container>,
    /// Additional volumes, which the server's container, `initContainers` and `sidecars` can mount.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-validations" = [names_rule()]))]
    pub volumes: Vec<PodVolume>,
}

/// A volume of one of these kinds.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PodVolume {
    /// The name by which `volumeMounts` refer to this volume.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// Files from a ConfigMap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "terse::<ConfigMapVolumeSource>")]
    pub config_map: Option<ConfigMapVolumeSource>,
    /// Files from a Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "terse::<SecretVolumeSource>")]
    pub secret: Option<SecretVolumeSource>,
    /// A directory that is empty at first and is deleted with the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "terse::<EmptyDirVolumeSource>")]
    pub empty_dir: Option<EmptyDirVolumeSource>,
    /// Files from several sources in one directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "terse::<ProjectedVolumeSource>")]
    pub projected: Option<ProjectedVolumeSource>,
    /// A volume that a CSI driver creates for the pod, for example with secrets from a vault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "terse::<CSIVolumeSource>")]
    pub csi: Option<CSIVolumeSource>,
}

/// The schema of a Kubernetes type without its descriptions. With them, the definition would be too large for `kubectl
/// apply`.
pub(super) fn terse<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = generator.subschema_for::<T>().to_value();
    amounts("", &mut schema);
    strip(&mut schema);
    // The value was a schema before, and the change keeps it one.
    Schema::try_from(schema).unwrap_or_default()
}

/// The schema of one of Kubernetes' types with its descriptions.
pub(super) fn described<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = generator.subschema_for::<T>().to_value();
    amounts("", &mut schema);
    Schema::try_from(schema).unwrap_or_default()
}

/// Sets the pattern for amounts in the schema `name` and in those within it. Apart from amounts, only ports may be
/// either a number or a text.
fn amounts(name: &str, schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            if fields.get("x-kubernetes-int-or-string") == Some(&Value::Bool(true)) && name != "port" {
                fields.insert("pattern".to_owned(), AMOUNT.into());
                fields.insert("description".to_owned(), "An amount such as 500m, 2 or 4Gi.".into());
            }
            fields.iter_mut().for_each(|(name, schema)| amounts(name, schema));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| amounts("", item)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn strip(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            // `description` with a text is a description. A property with that name has a schema.
            fields.retain(|name, value| name != "description" || !value.is_string());
            fields.values_mut().for_each(strip);
        }
        Value::Array(items) => items.iter_mut().for_each(strip),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// A CEL list.
fn list(words: &[&str]) -> String {
    let quoted: Vec<String> = words.iter().map(|word| format!("'{word}'")).collect();
    format!("[{}]", quoted.join(", "))
}

fn rule(rule: String, message: &str) -> Value {
    json!({ "rule": rule, "message": message })
}

fn names_rule() -> Value {
    rule(format!("self.all(item, !(item.name in {}))", list(&OWN_NAMES)), NAME_MESSAGE)
}

fn keyed(_: &mut SchemaGenerator) -> Schema {
    let ours = OWN_PREFIXES.map(|prefix| format!("key.startsWith('{prefix}')"));
    json_schema!({
        "type": "object",
        "maxProperties": 64,
        "additionalProperties": { "type": "string" },
        "x-kubernetes-validations": [rule(format!("self.all(key, !({}))", ours.join(" || ")), KEY_MESSAGE)],
    })
}

/// A list of `T` with at most `max` items and these rules.
fn bounded<T: JsonSchema>(generator: &mut SchemaGenerator, max: u32, rules: Vec<Value>) -> Schema {
    let mut schema = terse::<Vec<T>>(generator);
    schema.insert("maxItems".to_owned(), max.into());
    schema.insert("x-kubernetes-validations".to_owned(), rules.into());
    schema
}

fn security_context(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = terse::<PodSecurityContext>(generator);
    let text =
        "!has(self.runAsUser) || self.runAsUser != 0 || (has(self.runAsNonRoot) && !self.runAsNonRoot)";
    schema.insert("x-kubernetes-validations".to_owned(), vec![rule(text.to_owned(), ROOT_MESSAGE)].into());
    schema
}

fn environment(generator: &mut SchemaGenerator) -> Schema {
    let text = format!("self.all(item, !(item.name in {}))", list(&SETTINGS));
    bounded::<EnvVar>(generator, 64, vec![rule(text, ENV_MESSAGE)])
}

/// The schema for mounts in the server's container. A mount must hide nothing that the container needs.
fn server_mounts(generator: &mut SchemaGenerator) -> Schema {
    let (own, above, system) = (OWN_PATHS.join("|"), ABOVE.join("|"), SYSTEM.join("|"));
    let taken = format!("^/({own}|({above})/?$|({system})(/|$))");
    let names = format!("self.all(item, !(item.name in {}))", list(&OWN_NAMES));
    let paths = format!(
        "self.all(item, item.mountPath.matches('^(/[^/:]+)+/?$') && !item.mountPath.matches('/[.][.]?(/|$)') && \
         !item.mountPath.matches('{taken}'))"
    );
    let mut schema =
        bounded::<VolumeMount>(generator, 16, vec![rule(names, MOUNT_MESSAGE), rule(paths, PATH_MESSAGE)]);
    schema.ensure_object()["items"]["properties"]["mountPath"]["maxLength"] = MAX_PATH.into();
    schema
}

fn containers(generator: &mut SchemaGenerator) -> Schema {
    let mounts = format!(
        "self.all(item, !has(item.volumeMounts) || item.volumeMounts.all(mount, !(mount.name in {})))",
        list(&OWN_NAMES)
    );
    let mut schema = bounded::<Container>(generator, 8, vec![names_rule(), rule(mounts, MOUNT_MESSAGE)]);
    // The API server refuses rules whose cost has no limit.
    schema.ensure_object()["items"]["properties"]["volumeMounts"]["maxItems"] = 16.into();
    schema
}
