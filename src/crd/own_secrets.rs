//! Keeps the operator's own Secrets out of pods.
//!
//! The Secret `NAME-acts` contains the token for requests that change a member. A sidecar that could read it could
//! change every member, also those of another ensemble. The Secrets with the key of the CA and with the administrator's password
//! end in the same way.

use schemars::Schema;
use serde_json::{Value, json};

/// The suffix of the names of these Secrets.
pub const ACTS_SUFFIX: &str = "-acts";
pub(super) const OWN_SECRET_MESSAGE: &str =
    "names a Secret that ends in -acts: those hold the operator's tokens, and no pod may use them";
/// Fields that refer to Secrets of the namespace.
const REFERENCES: [&str; 5] =
    ["imagePullSecrets", "nodePublishSecretRef", "secret", "secretKeyRef", "secretRef"];
/// Fields in these references that contain the name of the Secret.
const NAMES: [&str; 2] = ["name", "secretName"];

/// The rule for the name of a Secret. Its cost must stay constant, or the API server refuses it in a list without a limit.
pub(super) fn rule() -> Value {
    json!({ "rule": format!("!self.endsWith('{ACTS_SUFFIX}')"), "message": OWN_SECRET_MESSAGE })
}

/// Whether this is the name of one of the operator's Secrets.
pub(super) fn is_own(name: &str) -> bool {
    name.ends_with(ACTS_SUFFIX)
}

/// Adds the rule to every reference in the schema.
pub(super) fn guard(schema: &mut Schema) {
    let mut value = std::mem::take(schema).to_value();
    guard_field("", &mut value);
    // The value was a schema before, and the change keeps it one.
    *schema = Schema::try_from(value).unwrap_or_default();
}

/// Adds the rule below `field`.
fn guard_field(field: &str, schema: &mut Value) {
    if let Some(items) = schema.get_mut("items") {
        return guard_field(field, items);
    }
    let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
    for (name, property) in properties {
        if REFERENCES.contains(&field) && NAMES.contains(&name.as_str()) {
            property["x-kubernetes-validations"] = json!([rule()]);
        } else {
            guard_field(name, property);
        }
    }
}
