//! The Deployment of an *agent*: a pod beside the members that runs the operator's image for one job. It makes backups, restores
//! one, or *adopts* the data on the volumes of an earlier ZooKeeper.
//!
//! The agent gets its whole task as JSON in an environment variable, and the values of Secrets as files. So a change of the task
//! changes the pod's template, and Kubernetes replaces the pod.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{EnvVar, Pod};
use serde_json::{Value, json};
use zk_crd::{StoreSpec, ZkEnsembleSpec};

use super::pod::{
    REVISION, SECRET_MODE, container_security_context, merge, revision_of_pod, security_context,
};
use super::{Component, DesiredState, Manifest, generated_secrets, labels};
use crate::agent::{
    AgentJob, AgentTask, LOG_VOLUME, NAMESPACE_VARIABLE, ORIGIN, PORT, SECRETS, TASK_VARIABLE, VOLUME,
};
use crate::layout::TOKEN_KEY;
use crate::template::fnv::Fnv;
use crate::template::secrets::{AUTHORITY, CERTIFICATE, quorum_authority_secret, quorum_secret};
use crate::template::transition::{TransitionLevel, TransitionStage};

/// Label of an agent's pod with the name of its Deployment.
pub const AGENT: &str = "zkensemble.dev/agent";
/// The directory below which the agent's volumes are mounted.
const ROOT: &str = "/var/lib/zk-agent";

/// The Deployment that runs `job` with the operator's `image`.
#[must_use]
pub fn agent(desired_state: &DesiredState<'_>, image: &str, job: &AgentJob) -> Manifest {
    let ensemble = desired_state.ensemble;
    let name = job.name(ensemble.name());
    let spec = pod_spec(desired_state, image, job);

    let mut labels = json!(ensemble.spec.backup_agent.labels);
    merge(&mut labels, labels::common(ensemble.name()));
    // The Services must not take the pod for a member.
    labels[labels::NAME] = "zkensemble-agent".into();
    labels[AGENT] = name.as_str().into();

    // `runs_agent` compares this hash, to tell the present pod from that of an earlier task.
    let mut annotations = json!(ensemble.spec.backup_agent.annotations);
    let mut revision = Fnv::default();
    revision.value(&json!([spec, annotations]));
    annotations[REVISION] = revision.text().into();

    let body = json!({ "spec": {
        "replicas": 1,
        "revisionHistoryLimit": 0,
        "strategy": { "type": "Recreate" },
        "selector": { "matchLabels": { AGENT: name } },
        "template": { "metadata": { "labels": labels, "annotations": annotations }, "spec": spec },
    }});
    desired_state.manifest::<Deployment>(&name, body)
}

/// Whether `pod` runs the present template of `deployment`.
#[must_use]
pub fn runs_agent(pod: &Pod, deployment: &Manifest) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let has_ended = matches!(phase, Some("Failed" | "Succeeded"));
    if has_ended || pod.metadata.deletion_timestamp.is_some() {
        return false;
    }

    let wanted = &deployment.body["spec"]["template"]["metadata"]["annotations"][REVISION];
    revision_of_pod(pod).is_some_and(|revision| wanted == revision.as_str())
}

/// The files with which the agent recognises the members on their admin ports. Empty if it uses plain text.
fn tls_files(desired_state: &DesiredState<'_>) -> Vec<Value> {
    // While the first rollout with TLS is under way, some members still lack it. From the next level on, every member has it.
    let (ensemble, stage) = (desired_state.ensemble, TransitionStage::of(&desired_state.revision));
    if stage.tls < TransitionLevel::Preferred {
        return Vec::new();
    }

    let certificate =
        quorum_secret(ensemble, stage).map(|secret| secret_file(&secret, CERTIFICATE, CERTIFICATE));
    let authority =
        quorum_authority_secret(ensemble, stage).map(|secret| secret_file(&secret, AUTHORITY, AUTHORITY));
    certificate.into_iter().chain(authority).collect()
}

fn task(desired_state: &DesiredState<'_>, job: &AgentJob) -> AgentTask {
    let ensemble = desired_state.ensemble;

    // The id says whether a member is meant to vote. Its present role must not count: a member loses its vote for a while when its
    // data is replaced by the leader's, and that must not restart the agent.
    let voters: BTreeSet<_> = desired_state
        .members
        .ids()
        .filter(|id| Component::of(*id) == Component::Voter && !desired_state.unprovisioned.contains(id))
        .collect();
    let addresses = voters.into_iter().map(|id| desired_state.layout.address(ensemble.name(), id));

    AgentTask {
        ensemble: ensemble.name().to_owned(),
        namespace: ensemble.metadata.namespace.clone(),
        uid: ensemble.metadata.uid.clone().unwrap_or_default(),
        members: addresses.map(|address| (address.host, address.admin_port)).collect(),
        tls: !tls_files(desired_state).is_empty(),
        root: ROOT.into(),
        job: job.clone(),
    }
}

fn pod_spec(desired_state: &DesiredState<'_>, image: &str, job: &AgentJob) -> Value {
    let ensemble = desired_state.ensemble;
    let of_agent = &ensemble.spec.backup_agent;
    let of_members = &ensemble.spec.pod_template;

    let mut sources = secret_sources(ensemble.name(), tls_files(desired_state), job);
    if matches!(job, AgentJob::Backup { .. }) {
        let items = json!([{ "key": ORIGIN, "path": ORIGIN }]);
        sources.push(json!({ "configMap": { "name": super::origin::origin_name(ensemble.name()), "optional": true, "items": items } }));
    }
    let mut volumes =
        vec![json!({ "name": SECRETS, "projected": { "defaultMode": SECRET_MODE, "sources": sources } })];
    let mut mounts =
        vec![json!({ "name": SECRETS, "mountPath": format!("{ROOT}/{SECRETS}"), "readOnly": true })];

    // Only a backup writes to its volume.
    let read_only = !matches!(job, AgentJob::Backup { .. });
    for (name, pvc) in [VOLUME, LOG_VOLUME].into_iter().zip(pvcs(job)) {
        volumes.push(
            json!({ "name": name, "persistentVolumeClaim": { "claimName": pvc, "readOnly": read_only } }),
        );
        mounts.push(json!({ "name": name, "mountPath": format!("{ROOT}/{name}"), "readOnly": read_only }));
    }

    let service_account =
        of_agent.service_account_name.as_deref().or(of_members.service_account_name.as_deref());
    json!({
        "affinity": of_agent.affinity,
        "priorityClassName": of_agent.priority_class_name,
        "serviceAccountName": service_account.unwrap_or(ensemble.name()),
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": agent_security_context(desired_state, job),
        "imagePullSecrets": of_members.image_pull_secrets,
        "nodeSelector": of_members.node_selector,
        "tolerations": of_members.tolerations,
        "volumes": volumes,
        "containers": [{
            "name": "agent",
            "image": image,
            "imagePullPolicy": "IfNotPresent",
            "command": ["zk-operator", "agent"],
            "env": environment(&task(desired_state, job), &of_agent.env),
            "ports": [{ "name": "report", "containerPort": PORT, "protocol": "TCP" }],
            "resources": resources(&ensemble.spec),
            "securityContext": container_security_context(),
            "volumeMounts": mounts,
        }],
    })
}

/// The operator's variables and the `added` ones of the user, who may override all but the task.
fn environment(task: &AgentTask, added: &[EnvVar]) -> Vec<Value> {
    // Kubernetes would expand `$(NAME)`.
    let escaped_task = json!(task).to_string().replace('$', "$$");
    let mut variables = vec![
        json!({ "name": TASK_VARIABLE, "value": escaped_task }),
        json!({ "name": NAMESPACE_VARIABLE, "valueFrom": { "fieldRef": { "fieldPath": "metadata.namespace" } } }),
        // Otherwise glibc keeps the memory of one data tree for each thread that has built one.
        json!({ "name": "MALLOC_ARENA_MAX", "value": "1" }),
    ];

    for variable in added.iter().filter(|variable| variable.name != TASK_VARIABLE) {
        // The API server takes each name once.
        variables.retain(|earlier| earlier["name"] != variable.name);
        variables.push(json!(variable));
    }
    variables
}

/// The security context of the members, with two changes.
fn agent_security_context(desired_state: &DesiredState<'_>, job: &AgentJob) -> Value {
    let mut context = security_context(desired_state);
    // A volume with backups has many files, so the kubelet should not visit each of them at every start.
    context["fsGroupChangePolicy"] = "OnRootMismatch".into();

    // The agent reads old volumes as their owner, unless the cluster or the resource sets a user.
    let of_resource = desired_state.ensemble.spec.pod_template.security_context.as_ref();
    let has_user = desired_state.assigned_ids || of_resource.is_some_and(|own| own.run_as_user.is_some());
    if !has_user && let AgentJob::Adopt { volume, .. } = job {
        context["runAsUser"] = volume.owner.into();
    }
    context
}

/// By default, the agent requests as much memory as a member, because it builds the same data tree.
fn resources(spec: &ZkEnsembleSpec) -> Value {
    if let Some(resources) = &spec.backup_agent.resources {
        return json!(resources);
    }

    let of_members = spec.resources.as_ref().and_then(|resources| resources.requests.as_ref()?.get("memory"));
    let memory = of_members.map_or("64Mi", |memory| &memory.0);
    json!({ "requests": { "cpu": "10m", "memory": memory } })
}

/// Where the backups of `job` are: on a volume, or in an object store.
fn store(job: &AgentJob) -> Option<&StoreSpec> {
    match job {
        AgentJob::Backup { spec, .. } => Some(&spec.store),
        AgentJob::Restore(spec) => Some(&spec.source.store),
        AgentJob::Adopt { .. } => None,
    }
}

/// The PVCs that `job` mounts. The first has the backups or the old data, and a second one has old logs.
fn pvcs(job: &AgentJob) -> Vec<&String> {
    let mut pvcs = Vec::new();
    if let AgentJob::Adopt { volume, .. } = job {
        pvcs.push(&volume.claim);
        pvcs.extend(&volume.log_claim);
    } else if let Some(store) = store(job)
        && let Some(volume) = &store.volume
    {
        pvcs.push(&volume.claim_name);
    }
    pvcs
}

/// The files from Secrets: the admin token, the certificates for the admin ports, and the credentials of the store.
fn secret_sources(ensemble: &str, tls_files: Vec<Value>, job: &AgentJob) -> Vec<Value> {
    let mut sources =
        vec![secret_file(&generated_secrets::token_secret_name(ensemble), TOKEN_KEY, TOKEN_KEY)];
    sources.extend(tls_files);
    if let Some(store) = store(job) {
        for (field, value) in store.secrets() {
            sources.push(secret_file(&value.name, &value.key, field));
        }
    }
    sources
}

/// The value of `key` in `secret`, as the file `path`. It is optional, so that the agent starts, and can name the field whose
/// Secret is missing.
fn secret_file(secret: &str, key: &str, path: &str) -> Value {
    json!({ "secret": { "name": secret, "optional": true, "items": [{ "key": key, "path": path }] } })
}
