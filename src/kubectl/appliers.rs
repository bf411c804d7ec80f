//! Warns of a change that the next apply of the user's manifest would undo.
//!
//! An *applier* is a field manager that applies a whole manifest again and again, as Flux, Argo CD, Helm and `kubectl apply` do.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use serde_json::{Value, json};
use zk_crd::ZkEnsemble;

use super::edits::AnnotationEdit;

/// Appliers that send their changes as patches, and not by server-side apply.
const CLIENT_SIDE: [&str; 3] = ["argocd-controller", "helm", "kubectl-client-side-apply"];

fn is_applier(entry: &ManagedFieldsEntry) -> bool {
    let manager = entry.manager.as_deref().unwrap_or_default();
    entry.operation.as_deref() == Some("Apply") || CLIENT_SIDE.contains(&manager)
}

/// The applier that has set the field at `path`, or a field below it.
fn applier<'a>(ensemble: &'a ZkEnsemble, path: &[&str]) -> Option<&'a str> {
    let has_field = |entry: &&ManagedFieldsEntry| {
        let fields = entry.fields_v1.as_ref().map(|fields| &fields.0);
        path.iter().fold(fields, |parent, name| parent?.get(format!("f:{name}"))).is_some()
    };
    let entries = ensemble.metadata.managed_fields.iter().flatten();
    entries.filter(|entry| is_applier(entry)).find(has_field)?.manager.as_deref()
}

/// The lines that tell the user to put `patch` of the spec into the manifest. `before` is the resource without that patch.
///
/// An applier of any part of the spec counts, because a field loses its applier with the first command that changes it.
pub(super) fn of_spec(before: &ZkEnsemble, patch: &Value) -> anyhow::Result<String> {
    let advice = match applier(before, &["spec"]) {
        Some(manager) => {
            format!(
                "The field manager {manager} applies this resource, and can undo the change. Commit this to its manifest:"
            )
        }
        None => "Make the same change in your manifest:".to_owned(),
    };
    Ok(format!("{advice}\n{}", serde_yaml::to_string(patch)?))
}

/// The same for an annotation. None unless the manifest has that annotation.
pub(super) fn of_annotation(before: &ZkEnsemble, edit: &AnnotationEdit) -> anyhow::Result<Option<String>> {
    let key = edit.annotation;
    let Some(manager) = applier(before, &["metadata", "annotations", key]) else { return Ok(None) };

    let warning =
        format!("The field manager {manager} applies the annotation {key}, and can undo the change.");
    Ok(Some(match &edit.value {
        None => format!("{warning} Remove it from the manifest.\n"),
        Some(value) => {
            let patch = json!({ "metadata": { "annotations": { key: value } } });
            format!("{warning} Commit this to the manifest:\n{}", serde_yaml::to_string(&patch)?)
        }
    }))
}

/// Prints one of these texts to standard error, so that it also shows beside JSON.
pub(super) fn warn(text: &str) {
    for line in text.lines() {
        eprintln!("{}", zk_text::Plain(line));
    }
}

#[cfg(test)]
mod tests {
    use zk_crd::{FENCE, PAUSE};

    use super::*;

    fn managed_by(manager: &str, operation: &str) -> ZkEnsemble {
        let fields = json!({ "f:metadata": { "f:annotations": { "f:zkensemble.dev/fence": {} } }, "f:spec": { "f:replicas": {} } });
        let entry = json!({ "manager": manager, "operation": operation, "fieldsV1": fields });
        serde_json::from_value(json!({ "metadata": { "name": "zoo", "managedFields": [entry] }, "spec": {} }))
            .expect("a resource")
    }

    #[test]
    fn a_change_of_the_spec_names_the_applier_and_the_yaml() {
        let patch = json!({ "spec": { "replicas": 5 } });
        for (manager, operation, is_named) in [
            ("kustomize-controller", "Apply", true),
            ("argocd-controller", "Update", true),
            ("kubectl-create", "Update", false),
        ] {
            let text = of_spec(&managed_by(manager, operation), &patch).expect("a text");
            assert_eq!(text.contains(manager), is_named, "{text}");
            assert!(text.ends_with(":\nspec:\n  replicas: 5\n"), "{text}");
        }
    }

    #[test]
    fn only_an_annotation_of_the_manifest_gets_a_warning() {
        let flux = managed_by("kustomize-controller", "Apply");
        let warning = |annotation, value: Option<&str>| {
            let edit = AnnotationEdit { annotation, value: value.map(str::to_owned), told: String::new() };
            of_annotation(&flux, &edit).expect("a text").unwrap_or_default()
        };

        assert!(warning(FENCE, Some("[2]")).ends_with("    zkensemble.dev/fence: \"[2]\"\n"));
        assert!(warning(FENCE, None).ends_with("Remove it from the manifest.\n"));
        assert_eq!(warning(PAUSE, Some("true")), "");
    }
}
