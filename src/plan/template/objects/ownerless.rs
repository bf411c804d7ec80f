//! Recognises the objects that an operator made for an ensemble, after they have lost their owner reference.
//!
//! A new resource of the same name *adopts* such objects: it becomes their owner. It must not adopt an object of the user, because
//! the operator deletes what the resource owns and does not ask for.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use zk_crd::{NetworkPolicyMode, ZkEnsemble};

use super::{Component, ObjectKind, config_map, labels};
use crate::membership::{MemberId, Membership};
use crate::revision::Revision;

/// Whether an object has the labels and the name of one that the operator makes for `ensemble`.
///
/// The labels alone do not prove that, because users copy them to objects of their own. A user may also turn off an object of the
/// operator, and make another with the same name. So an optional object counts only if the resource asks for it.
#[must_use]
pub fn was_made_for(ensemble: &ZkEnsemble, kind: ObjectKind, object: &ObjectMeta) -> bool {
    let spec = &ensemble.spec;
    let name = object.name.as_deref().unwrap_or_default();
    let Some(suffix) = name.strip_prefix(ensemble.name()) else { return false };
    if !has_labels_of(ensemble.name(), object) {
        return false;
    }

    if kind == ObjectKind::of::<ConfigMap>() {
        is_config_map_of(ensemble.name(), name, object)
    } else if kind == ObjectKind::of::<StatefulSet>() {
        Component::ALL
            .into_iter()
            .any(|component| name == labels::stateful_set_name(ensemble.name(), component))
    } else if kind == ObjectKind::of::<Service>() {
        matches!(suffix, "" | "-headless") || is_service_of_member(ensemble, suffix, object)
    } else if kind == ObjectKind::of::<NetworkPolicy>() {
        matches!(suffix, "" | ".agents") && is_policy_of_operator(ensemble, object)
    } else if kind == ObjectKind::of::<PodDisruptionBudget>() {
        spec.pod_disruption_budget.enabled && spec.replicas > 1 && suffix.is_empty()
    } else {
        suffix.is_empty()
    }
}

/// Whether a NetworkPolicy with one of the operator's names is the operator's. A default policy counts only with its label, because a
/// user may have given that name to a policy of their own.
fn is_policy_of_operator(ensemble: &ZkEnsemble, object: &ObjectMeta) -> bool {
    let settings = &ensemble.spec.network_policy;
    if settings.mode == Some(NetworkPolicyMode::Disabled) {
        return false;
    }
    settings.enabled == Some(true) || label(object, labels::POLICY_FOR).is_some()
}

/// Whether the ConfigMap called `name` is that with the members, the CA or the origin, or that of the revision in its label.
fn is_config_map_of(ensemble: &str, name: &str, object: &ObjectMeta) -> bool {
    if [config_map::members_name, config_map::client_ca_name, super::origin::origin_name]
        .iter()
        .any(|of| of(ensemble) == name)
    {
        return true;
    }
    let Some(revision) = label(object, config_map::REVISION_LABEL) else { return false };
    name == config_map::template_name(ensemble, &Revision::recorded(revision))
}

/// Whether a Service, which has `suffix` after the name of the ensemble, is that of a member that the resource asks for.
fn is_service_of_member(ensemble: &ZkEnsemble, suffix: &str, object: &ObjectMeta) -> bool {
    let Some(id) = suffix.strip_prefix("-member-") else { return false };
    let Ok(id) = id.parse() else { return false };

    // A stored Service that was made for `perMember` may lack the label. Without either, a user has made it.
    let is_of_operator =
        label(object, labels::MEMBER).is_some() || ensemble.spec.service.per_member.is_some();
    is_of_operator && Membership::wanted(&ensemble.spec).contains(MemberId(id))
}

/// Whether an object has the labels of all objects of `ensemble`.
#[must_use]
pub fn has_labels_of(ensemble: &str, object: &ObjectMeta) -> bool {
    labels::common(ensemble).iter().all(|(key, value)| label(object, key) == value.as_str())
}

fn label<'a>(object: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    object.labels.as_ref()?.get(key).map(String::as_str)
}
