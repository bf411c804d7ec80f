//! The template of a member's pod: what the operator needs, and what the user adds in `spec.podTemplate`.
//!
//! A member is ready if it serves clients. The kubelet restarts a member only if its process does not answer at all. A
//! member without a quorum is not ready, and a restart would not help it.
//!
//! Each pod carries its revision. What this file renders counts for that hash, so an edit here makes the next release of the
//! operator restart members.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::{Map, Value, json};
use zk_crd::ZkEnsemble;

use super::config_map::{self, SETTINGS};
use super::service::container_ports;
use super::spread::{HOST, anti_affinity_term};
use super::{CONFIG_DIR, Component, DesiredState, generated_secrets, labels};
use crate::layout::{ACTS_DIR, ADMINISTRATOR_DIR, LOG_VOLUME_DIR, SecretPurpose, pod_secret};
use crate::revision::Revision;
use crate::template::secrets::own_secret_name;
use crate::template::secrets::{self, AUTHORITY, CERTIFICATE, KEY};
use crate::template::transition::TransitionStage;

/// Annotation with the revision of the template from which the pod was made.
pub const REVISION: &str = "zkensemble.dev/revision";
/// Annotation with the Secret whose certificate the admin port shows. Pods whose admin port has no TLS do not have it.
const ADMIN_SECRET: &str = "zkensemble.dev/admin-tls-secret";
/// The volume with the administrator's password.
const ADMINISTRATOR_VOLUME: &str = "operator-administrator";
/// The container of the server.
pub const CONTAINER: &str = "zookeeper";
/// Where the data volume is mounted. The data is in a directory below it, because a new file system has files of its
/// own.
const VOLUME_DIR: &str = "/var/lib/zookeeper";
/// The user and group of the members, unless the cluster assigns others.
const USER: i64 = 1000;
/// Seconds for which a pod refuses connections after its member has stopped. Nodes learn with a delay that the pod has
/// left its Service. Until then they send clients to it, and a client that connects to an address without a pod waits
/// until its own timeout.
const LINGER: &str = "2";
/// Seconds that a stopping pod gets in addition to its drain. It needs them to read its configuration, answer the `preStop` hook,
/// refuse clients and end.
const GRACE_MARGIN: i32 = 15;
/// Seconds for one attempt of a probe. The server waits up to a second for its own answer.
const PROBE_TIMEOUT: u32 = 3;
/// The mode of files from Secrets: the owner and the group may read them.
pub(super) const SECRET_MODE: u32 = 0o440;

/// A probe of the kubelet on the admin port.
struct Probe {
    path: &'static str,
    period_seconds: u32,
    failure_threshold: u32,
    timeout_seconds: u32,
}

/// Allows 30 minutes, because reading a large history may take long. A restart would only make the member read it again.
const STARTUP: Probe =
    Probe { path: "/live", period_seconds: 2, failure_threshold: 900, timeout_seconds: PROBE_TIMEOUT };
const LIVENESS: Probe =
    Probe { path: "/live", period_seconds: 10, failure_threshold: 12, timeout_seconds: PROBE_TIMEOUT };
/// A member with wrong data leaves its Service at the next probe. A member in an election stays ready for `graceSeconds`. The
/// probe has no second attempt, so it gets the time of two.
const READINESS: Probe = Probe {
    path: "/ready?graceSeconds=3",
    period_seconds: 1,
    failure_threshold: 1,
    timeout_seconds: 2 * PROBE_TIMEOUT,
};

impl Probe {
    fn to_json(&self) -> Value {
        json!({
            "httpGet": { "path": self.path, "port": "admin", "scheme": "HTTP" },
            "timeoutSeconds": self.timeout_seconds,
            "periodSeconds": self.period_seconds,
            "failureThreshold": self.failure_threshold,
        })
    }
}

/// A Secret with certificates, users or session passwords, as a volume of the pod.
struct MountedSecret {
    purpose: SecretPurpose,
    name: String,
    /// The pod also starts without it.
    is_optional: bool,
}

/// The revision of the template from which the pod was made.
#[must_use]
pub fn revision_of_pod(pod: &Pod) -> Option<Revision> {
    pod.metadata.annotations.as_ref()?.get(REVISION).map(|text| Revision::recorded(text))
}

/// The Secret whose certificate the pod's admin port shows. None if that port has no TLS.
#[must_use]
pub fn admin_secret(pod: &Pod) -> Option<&str> {
    pod.metadata.annotations.as_ref()?.get(ADMIN_SECRET).map(String::as_str)
}

/// Seconds that a pod of this ensemble gets in order to stop.
#[must_use]
pub fn grace_seconds(ensemble: &ZkEnsemble) -> i32 {
    ensemble.spec.rollout.drain_seconds.saturating_add(GRACE_MARGIN)
}

/// The template that the resource asks for, for the pods of voters or of observers.
pub(super) fn template(desired_state: &DesiredState<'_>, component: Component) -> Value {
    let ensemble = desired_state.ensemble;
    let added = &ensemble.spec.pod_template;
    let secrets = mounted_secrets(desired_state);

    // Revisions depend on this term. `spread` adds the operator's other terms, which no member restarts for.
    let default_affinity = json!({ "podAntiAffinity": {
        "preferredDuringSchedulingIgnoredDuringExecution": [anti_affinity_term(ensemble.name(), component, HOST)],
    }});
    let mut spec = json!({
        "serviceAccountName": added.service_account_name.as_deref().unwrap_or(ensemble.name()),
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": grace_seconds(ensemble),
        "securityContext": security_context(desired_state),
        "affinity": added.affinity.as_ref().map_or(default_affinity, |affinity| json!(affinity)),
        "containers": containers(desired_state, component, &secrets),
        "volumes": volumes(desired_state, &secrets),
    });
    add_fields_of_user(&mut spec, ensemble, component);

    json!({ "metadata": metadata(desired_state, component), "spec": spec })
}

/// The user's labels and annotations, overridden by those of the operator.
fn metadata(desired_state: &DesiredState<'_>, component: Component) -> Value {
    let ensemble = desired_state.ensemble;
    let revision = &desired_state.revision;

    let labels = labels::pod_labels(ensemble, component);

    let mut annotations = json!(ensemble.spec.pod_template.annotations);
    annotations[REVISION] = revision.as_str().into();
    annotations["kubectl.kubernetes.io/default-container"] = CONTAINER.into();
    if let Some(secret) = secrets::quorum_secret(ensemble, TransitionStage::of(revision)) {
        annotations[ADMIN_SECRET] = secret.into();
    }

    json!({ "labels": labels, "annotations": annotations })
}

fn mounted_secrets(desired_state: &DesiredState<'_>) -> Vec<MountedSecret> {
    let ensemble = desired_state.ensemble;
    let mut mounted = Vec::new();
    for (purpose, name) in secrets::needed(ensemble, TransitionStage::of(&desired_state.revision)) {
        mounted.push(MountedSecret { purpose, name, is_optional: false });
    }
    // The user may delete these after the migration from another ensemble.
    for (purpose, name) in secrets::for_migration(ensemble) {
        mounted.push(MountedSecret { purpose, name: name.to_owned(), is_optional: true });
    }
    mounted
}

/// The volumes of the pod, except those for data and logs, which the StatefulSet adds.
fn volumes(desired_state: &DesiredState<'_>, secrets: &[MountedSecret]) -> Vec<Value> {
    let ensemble = desired_state.ensemble;
    let token_secret = generated_secrets::token_secret_name(ensemble.name());
    let administrator_secret = generated_secrets::administrator_secret_name(ensemble.name());
    let mut volumes = vec![
        config_map::volume(ensemble.name(), &desired_state.revision),
        // The token with which the operator authorises its admin actions.
        json!({ "name": "acts", "secret": { "secretName": token_secret, "defaultMode": SECRET_MODE } }),
        json!({ "name": ADMINISTRATOR_VOLUME, "secret": { "secretName": administrator_secret, "defaultMode": SECRET_MODE } }),
    ];

    for secret in secrets {
        let mut source = json!({ "secretName": secret.name, "defaultMode": SECRET_MODE });
        if secret.is_optional {
            source["optional"] = true.into();
        }
        // This Secret also has the key of the CA, which stays out of the pods.
        if secret.name == own_secret_name(ensemble.name()) {
            source["items"] =
                json!([CERTIFICATE, KEY, AUTHORITY].map(|key| json!({ "key": key, "path": key })));
        }
        volumes.push(json!({ "name": secret.purpose.name(), "secret": source }));
    }

    volumes.extend(ensemble.spec.pod_template.volumes.iter().map(|volume| json!(volume)));
    volumes
}

/// The security context of the members: the operator's defaults, overridden by the fields of the resource.
pub(super) fn security_context(desired_state: &DesiredState<'_>) -> Value {
    let mut context = json!({
        "runAsNonRoot": true,
        // A member that ran as another user left files that only that user may write. With this policy the kubelet
        // makes them writable for the group. That is fast, because a member has few files.
        "fsGroupChangePolicy": "Always",
        "seccompProfile": { "type": "RuntimeDefault" },
    });

    // A cluster that assigns user ids, as OpenShift does, refuses a pod that sets its own.
    if !desired_state.assigned_ids {
        for field in ["runAsUser", "runAsGroup", "fsGroup"] {
            context[field] = USER.into();
        }
    }

    if let Value::Object(fields) = json!(desired_state.ensemble.spec.pod_template.security_context) {
        merge(&mut context, fields);
    }
    context
}

/// Adds the fields of `from` to the object `into`, and replaces those that it has.
pub(super) fn merge(into: &mut Value, from: Map<String, Value>) {
    if let Some(fields) = into.as_object_mut() {
        fields.extend(from);
    }
}

/// Adds those fields of `spec.podTemplate` to the `spec` of a pod for which the operator has no value of its own. Empty fields are
/// left out.
fn add_fields_of_user(spec: &mut Value, ensemble: &ZkEnsemble, component: Component) {
    let added = &ensemble.spec.pod_template;

    // A constraint without a selector gets that of the members of this kind.
    let mut spread_constraints = added.topology_spread_constraints.clone();
    for constraint in &mut spread_constraints {
        if constraint.label_selector.is_none() {
            let labels = labels::selector(ensemble.name(), Some(component));
            let match_labels = serde_json::from_value(labels.into()).ok();
            constraint.label_selector = Some(LabelSelector { match_labels, ..LabelSelector::default() });
        }
    }

    let fields = [
        ("nodeSelector", json!(added.node_selector)),
        ("tolerations", json!(added.tolerations)),
        ("topologySpreadConstraints", json!(spread_constraints)),
        ("priorityClassName", json!(added.priority_class_name)),
        ("schedulerName", json!(added.scheduler_name)),
        ("runtimeClassName", json!(added.runtime_class_name)),
        ("dnsPolicy", json!(added.dns_policy)),
        ("dnsConfig", json!(added.dns_config)),
        ("hostAliases", json!(added.host_aliases)),
        ("initContainers", json!(added.init_containers)),
        ("imagePullSecrets", json!(added.image_pull_secrets)),
    ];
    for (field, value) in fields {
        if !is_empty(&value) {
            spec[field] = value;
        }
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        other => other.is_null(),
    }
}

/// The container of the server, and then the user's sidecars.
fn containers(
    desired_state: &DesiredState<'_>,
    component: Component,
    secrets: &[MountedSecret],
) -> Vec<Value> {
    let sidecars = &desired_state.ensemble.spec.pod_template.sidecars;
    let mut containers = vec![server_container(desired_state, component, secrets)];
    containers.extend(sidecars.iter().map(|sidecar| json!(sidecar)));
    containers
}

fn server_container(
    desired_state: &DesiredState<'_>,
    component: Component,
    secrets: &[MountedSecret],
) -> Value {
    let ensemble = desired_state.ensemble;
    let config = format!("{CONFIG_DIR}/{SETTINGS}");
    // The server adds the ordinal in its host name to this id.
    let first_id = component.first_id(ensemble.spec.id_offset()).to_string();
    let drain_seconds = ensemble.spec.rollout.drain_seconds.to_string();
    let ports: Vec<Value> = container_ports(ensemble)
        .into_iter()
        .map(|port| json!({ "name": port.name, "containerPort": port.number, "protocol": "TCP" }))
        .collect();

    let mut security_context = container_security_context();
    if let Value::Object(fields) = json!(ensemble.spec.pod_template.container_security_context) {
        merge(&mut security_context, fields);
    }
    let resources = match &ensemble.spec.resources {
        Some(resources) => json!(resources),
        None => json!({ "requests": { "cpu": "100m", "memory": "128Mi" } }),
    };

    json!({
        "name": CONTAINER,
        "image": desired_state.server_image.of(&ensemble.spec),
        "imagePullPolicy": "IfNotPresent",
        "command": ["zk-server", "start", "--config", config, "--id-from-hostname", first_id],
        "ports": ports,
        "startupProbe": STARTUP.to_json(),
        "livenessProbe": LIVENESS.to_json(),
        "readinessProbe": READINESS.to_json(),
        "lifecycle": { "preStop": { "exec": {
            "command": ["zk-server", "drain", "--config", config, "--timeout", drain_seconds, "--linger", LINGER],
        }}},
        "securityContext": security_context,
        "volumeMounts": volume_mounts(ensemble, secrets),
        "resources": resources,
        "env": environment(ensemble),
    })
}

fn volume_mounts(ensemble: &ZkEnsemble, secrets: &[MountedSecret]) -> Vec<Value> {
    let mut mounts = vec![
        json!({ "name": "data", "mountPath": VOLUME_DIR }),
        json!({ "name": "config", "mountPath": CONFIG_DIR, "readOnly": true }),
        json!({ "name": "acts", "mountPath": ACTS_DIR, "readOnly": true }),
        json!({ "name": ADMINISTRATOR_VOLUME, "mountPath": ADMINISTRATOR_DIR, "readOnly": true }),
    ];
    if ensemble.spec.storage.log.is_some() {
        mounts.push(json!({ "name": "log", "mountPath": LOG_VOLUME_DIR }));
    }
    for secret in secrets {
        let directory = pod_secret(secret.purpose);
        mounts.push(json!({ "name": secret.purpose.name(), "mountPath": directory, "readOnly": true }));
    }
    mounts.extend(ensemble.spec.pod_template.volume_mounts.iter().map(|mount| json!(mount)));
    mounts
}

fn environment(ensemble: &ZkEnsemble) -> Vec<Value> {
    let mut variables: Vec<Value> =
        ensemble.spec.pod_template.env.iter().map(|variable| json!(variable)).collect();
    // A member whose volume was restored into another namespace has the host names of the original ensemble on its disk. It knows
    // its own namespace from this variable, and so does not dial them.
    variables.push(json!({
        "name": "ZKENSEMBLE_NAMESPACE",
        "valueFrom": { "fieldRef": { "fieldPath": "metadata.namespace" } },
    }));

    // Where `zkServer.sh` looks for `zoo.cfg`. The API server refuses a name twice.
    if ensemble.spec.pod_template.env.iter().all(|variable| variable.name != "ZOOCFGDIR") {
        variables.push(json!({ "name": "ZOOCFGDIR", "value": CONFIG_DIR }));
    }
    variables
}

/// The operator's security context for a container, of a member or of an agent.
pub(super) fn container_security_context() -> Value {
    json!({ "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] } })
}
