//! `ZkEnsemble.spec.inheritedMetadata`: labels and annotations for all objects of an ensemble.

use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::service::labels as service_labels;

/// The operator selects its objects by these.
const OWN_KEYS: [&str; 4] = [
    "app.kubernetes.io/component",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/managed-by",
    "app.kubernetes.io/name",
];
const OWN_PREFIX: &str = "zkensemble.dev/";
const OWN_MESSAGE: &str = "belongs to the operator: remove it";
const KEY_MESSAGE: &str = "is not a valid key: use a name such as team or example.com/team, with at most 63 letters, digits, -, _ \
    and . after the prefix";
/// The form of the key of a label, without the length of the prefix.
const KEY_PATTERN: &str = "^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$";

/// Labels and annotations for the objects of an ensemble.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(default)]
pub struct InheritedMetadata {
    /// Additional labels for the ensemble's objects. The `labels` of a single object, such as those of `spec.service`, take
    /// precedence.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub labels: BTreeMap<String, String>,
    /// Additional annotations for the ensemble's objects. The `annotations` of a single object, such as those of `spec.service`,
    /// take precedence.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "annotations")]
    pub annotations: BTreeMap<String, String>,
}

fn labels(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = service_labels(generator);
    schema.insert("x-kubernetes-validations".to_owned(), rules());
    schema
}

/// Kubernetes allows 256 KiB for all annotations of an object.
fn annotations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 32,
        "additionalProperties": { "type": "string", "maxLength": 4096 },
        "x-kubernetes-validations": rules(),
    })
}

fn rules() -> Value {
    let rule = |holds: String, message: &str| {
        json!({
            "rule": format!("self.all(key, {holds})"),
            "messageExpression": format!("self.map(key, !({holds}), '%s {message}'.format([key]))[0]"),
            // For a key with a line break, which a message must not have.
            "message": format!("a key {message}"),
        })
    };
    json!([
        rule(format!("key.matches('{KEY_PATTERN}') && key.matches('^([^/]{{1,253}}/)?[^/]*$')"), KEY_MESSAGE),
        rule(
            format!("!(key in ['{}']) && !key.startsWith('{OWN_PREFIX}')", OWN_KEYS.join("', '")),
            OWN_MESSAGE
        ),
    ])
}
