//! The StatefulSets of the voters and of the observers.
//!
//! Their update strategy is `OnDelete`, because the operator chooses which member restarts when. Kubernetes only replaces pods that
//! are gone, from the template that the set holds at that moment. `held_template.rs` decides which template that is.
//!
//! Their pods start in `Parallel`, because members need each other to become ready.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use serde_json::{Value, json};
use zk_crd::{InheritedMetadata, ZkEnsemble};

use super::argo_cd::keep_from_argo;
use super::desired_state::inherit;
use super::labels::{self, OWNER_UID, stateful_set_name};
use super::spread::spread;
use super::{Component, DesiredState, Manifest, pod};
use crate::membership::MemberId;
use crate::template::fnv::Fnv;

/// Annotation with the [`PendingRestarts`]: the stopped members whose next pods need the template that the set holds now.
pub const PENDING_RESTARTS: &str = "zkensemble.dev/stakes";
/// Annotation with the [`storage_classes`] for which the set was created.
pub const STORAGE_CLASSES: &str = "zkensemble.dev/storage-classes";
/// Annotation with the [`claim_metadata`] for which the set was created.
pub const CLAIM_METADATA: &str = "zkensemble.dev/claim-metadata";
/// Name of the PVC for the volume with the data. The name of the pod follows it.
pub const DATA_CLAIM: &str = "data";
/// Name of the PVC for the separate volume for logs.
pub const LOG_CLAIM: &str = "log";
/// How many old templates Kubernetes keeps. That is enough to find the last completed one after several failed
/// attempts.
const HISTORY: u32 = 20;

/// Members that were stopped for a restart and have no new pod yet, each with the UID of the stopped pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingRestarts(pub BTreeMap<MemberId, String>);

impl PendingRestarts {
    /// Reads what [`std::fmt::Display`] wrote. Ignores entries in any other form, because the operator did not write them.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut restarts = BTreeMap::new();
        for entry in text.split(',') {
            if let Some((id, uid)) = entry.split_once('=')
                && let Ok(id) = id.parse()
            {
                restarts.insert(MemberId(id), uid.to_owned());
            }
        }
        Self(restarts)
    }
}

impl std::fmt::Display for PendingRestarts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let entries: Vec<String> = self.0.iter().map(|(id, uid)| format!("{id}={uid}")).collect();
        f.write_str(&entries.join(","))
    }
}

/// The members that may run while an ensemble goes into hibernation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwakeMembers {
    All,
    Voters,
    /// The first voter.
    First,
    None,
}

impl AwakeMembers {
    /// The most pods that the StatefulSet of `component` may have. None if there is no such limit.
    #[must_use]
    pub fn limit(self, component: Component) -> Option<u64> {
        match (self, component) {
            (Self::All, _) | (Self::Voters, Component::Voter) => None,
            (Self::First, Component::Voter) => Some(1),
            _ => Some(0),
        }
    }
}

/// The StatefulSet with `template`, or with the template that the resource asks for.
#[must_use]
pub fn stateful_set(
    desired_state: &DesiredState<'_>,
    component: Component,
    template: Option<Value>,
    pending: &PendingRestarts,
) -> Manifest {
    let ensemble = desired_state.ensemble;
    let storage = &ensemble.spec.storage;
    // As with `spread`, no member restarts for these annotations.
    let mut template = template.unwrap_or_else(|| pod::template(desired_state, component));
    keep_from_argo(&mut template);

    let data_class = storage.storage_class_name.as_deref();
    let mut pvcs = vec![pvc_template(desired_state, component, DATA_CLAIM, &storage.size, data_class)];
    if let Some(log) = &storage.log {
        let log_class = log.storage_class_name.as_deref();
        pvcs.push(pvc_template(desired_state, component, LOG_CLAIM, &log.size, log_class));
    }

    let mut body = json!({
        "metadata": { "labels": labels::selector(ensemble.name(), Some(component)) },
        "spec": {
            "replicas": component.replicas(&desired_state.members),
            "serviceName": desired_state.headless(),
            "podManagementPolicy": "Parallel",
            "updateStrategy": { "type": "OnDelete" },
            "revisionHistoryLimit": HISTORY,
            // The PVCs must outlive the set. `volumes::claim_owners` applies `storage.reclaimPolicy`.
            "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Retain", "whenScaled": "Retain" },
            "selector": { "matchLabels": labels::selector(ensemble.name(), Some(component)) },
            "template": spread(template, desired_state, component),
            "volumeClaimTemplates": pvcs,
        },
    });

    let annotations = &mut body["metadata"]["annotations"];
    if !pending.0.is_empty() {
        annotations[PENDING_RESTARTS] = pending.to_string().into();
    }
    // Kubernetes allows no change of `volumeClaimTemplates`. These two annotations show whether the set is out of date.
    annotations[STORAGE_CLASSES] = storage_classes(ensemble).into();
    if let Some(hash) = claim_metadata(ensemble) {
        annotations[CLAIM_METADATA] = hash.into();
    }

    // The ControllerRevisions inherit the annotations of their set.
    let mut set = desired_state.manifest::<StatefulSet>(&stateful_set_name(ensemble.name(), component), body);
    keep_from_argo(&mut set.body);
    set
}

/// The classes that the resource names for data and logs, with a comma between them.
#[must_use]
pub fn storage_classes(ensemble: &ZkEnsemble) -> String {
    let storage = &ensemble.spec.storage;
    let data_class = storage.storage_class_name.as_deref();
    let log_class = storage.log.as_ref().and_then(|log| log.storage_class_name.as_deref());
    format!("{},{}", data_class.unwrap_or_default(), log_class.unwrap_or_default())
}

/// A hash of the labels and annotations that new PVCs inherit. None if there are none.
#[must_use]
pub fn claim_metadata(ensemble: &ZkEnsemble) -> Option<String> {
    let inherited = &ensemble.spec.inherited_metadata;
    if *inherited == InheritedMetadata::default() {
        return None;
    }

    let mut hash = Fnv::default();
    hash.field(&json!(inherited).to_string());
    Some(hash.text())
}

/// An entry of `volumeClaimTemplates`.
fn pvc_template(
    desired_state: &DesiredState<'_>,
    component: Component,
    name: &str,
    size: &str,
    class: Option<&str>,
) -> Value {
    let ensemble = desired_state.ensemble;
    let mut labels = labels::common(ensemble.name());
    labels.extend(labels::selector(ensemble.name(), Some(component)));
    labels.insert(OWNER_UID.to_owned(), json!(ensemble.metadata.uid));

    let mut pvc = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": { "name": name, "labels": labels },
        "spec": { "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": size } } },
    });
    if let Some(class) = class {
        pvc["spec"]["storageClassName"] = class.into();
    }
    inherit(desired_state.ensemble, &mut pvc);
    pvc
}
