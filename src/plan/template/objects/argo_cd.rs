//! Keeps Argo CD from deleting objects of an ensemble.
//!
//! If it tracks by label, Argo CD takes each object without an owner for a part of the application that `app.kubernetes.io/instance`
//! names, and prunes it unless it is in Git. The PVCs and the copy of the CA may have no owner for good. Pods and ControllerRevisions
//! have none while the operator creates their StatefulSet again.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

pub const KEPT_BY_ARGO: [(&str, &str); 2] = [
    ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
    ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
];

/// Those of [`KEPT_BY_ARGO`] that an object lacks. A value that a user has set stays.
#[must_use]
pub fn lacking_for_argo(object: &ObjectMeta) -> BTreeMap<&'static str, &'static str> {
    let has = |key| object.annotations.as_ref().is_some_and(|all| all.contains_key(key));
    KEPT_BY_ARGO.into_iter().filter(|(key, _)| !has(*key)).collect()
}

/// Adds those annotations to a manifest or a pod template.
pub(super) fn keep_from_argo(object: &mut Value) {
    for (key, value) in KEPT_BY_ARGO {
        let entry = &mut object["metadata"]["annotations"][key];
        if entry.is_null() {
            *entry = value.into();
        }
    }
}
