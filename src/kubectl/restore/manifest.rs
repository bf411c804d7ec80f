//! Prints the manifest for a restore or a clone, and says what it needs beside it.

use std::collections::BTreeSet;

use anyhow::ensure;
use serde_json::{Value, json};
use zk_crd::{RecoverySpec, ZkEnsemble};
use zk_plan::restore::{Origin, left_out};
use zk_text::Plain;

use crate::cli::{RestoreArgs, Scope};

/// Adds the name of each Secret that a field below `value` refers to.
fn find_secrets<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| find_secrets(item, found)),
        Value::Object(fields) => {
            // The operator or cert-manager creates the Secret of an `issuerRef`.
            if !fields.contains_key("issuerRef") {
                found.extend(value["secretName"].as_str());
            }
            fields.values().for_each(|field| find_secrets(field, found));
        }
        _ => {}
    }
}

/// What the user must know before the manifest is applied.
fn notes(ensemble: &ZkEnsemble) -> Vec<String> {
    let (spec, namespace) =
        (json!(ensemble.spec), ensemble.metadata.namespace.as_deref().unwrap_or_default());
    let store = ensemble.spec.recovery().map(|recovery| &recovery.source.store);
    let credentials = store.map(zk_crd::StoreSpec::secrets).unwrap_or_default();
    let mut secrets: BTreeSet<&str> = credentials.values().map(|key| key.name.as_str()).collect();
    find_secrets(&spec, &mut secrets);

    let mut notes = Vec::new();
    if !secrets.is_empty() {
        notes.push(format!(
            "the namespace {namespace} needs these Secrets: {}",
            Vec::from_iter(secrets).join(", ")
        ));
    }
    if let Some(volume) = store.and_then(|store| store.volume.as_ref()) {
        notes.push(format!("the namespace {namespace} needs the PVC {} with the backups", volume.claim_name));
    }
    let lacking = left_out(&ensemble.spec);
    if !lacking.is_empty() {
        notes.push(format!("backups record no value that may be secret, so fill in: {}", lacking.join(", ")));
    }
    notes
}

/// `source_namespace` is that of the ensemble which wrote the backups. That of `origin` is the default for the new one.
pub(super) fn print(
    scope: &Scope,
    args: &RestoreArgs,
    origin: &Origin,
    source_namespace: &str,
    recovery: RecoverySpec,
) -> anyhow::Result<()> {
    let ensemble = match &args.clone {
        None => origin.restored(recovery),
        Some(target) => {
            let (namespace, name) = target.split_once('/').unwrap_or((&origin.namespace, target));
            let is_name = |text: &str| {
                !text.is_empty() && text.chars().all(|one| matches!(one, 'a'..='z' | '0'..='9' | '-'))
            };
            ensure!(
                is_name(namespace) && is_name(name),
                "--clone: {target:?} is no NAME or NAMESPACE/NAME, of lower-case letters, digits and hyphens"
            );
            // Applied to the source, this manifest would turn its backups off.
            ensure!(
                (namespace, name) != (source_namespace, &origin.name),
                "--clone: {namespace}/{name} is the source itself: name another ensemble"
            );
            origin.cloned(namespace, name, recovery)
        }
    };

    let notes = notes(&ensemble);
    notes.iter().for_each(|note| eprintln!("{}", Plain(note)));
    match scope.output {
        Some(_) => println!("{}", serde_json::to_string_pretty(&ensemble)?),
        None => {
            // A user who redirects stdout to a file does not save stderr. So the manifest repeats the notes as comments.
            notes.iter().for_each(|note| println!("# {}", Plain(note)));
            print!("{}", serde_yaml::to_string(&ensemble)?);
        }
    }
    Ok(())
}
