//! Takes the values that may be secret out of Kubernetes objects, for a report and for the record in a backup.

use serde_json::Value;
use zk_text::redact::LEFT_OUT;

use crate::template::objects::CONTAINER;

/// The setting with a digest of the superuser's password.
pub const SUPER_DIGEST: &str = "DigestAuthenticationProvider.superDigest";
/// Prefixes of the annotations that keep their values. Others may configure any tool, with its passwords.
const KEPT_ANNOTATIONS: [&str; 4] =
    ["zkensemble.dev/", "pv.kubernetes.io/", "volume.kubernetes.io/", "volume.beta.kubernetes.io/"];

/// Replaces the fields that may be secret, and adds their values to `found`.
pub fn hide_fields(value: &mut Value, found: &mut Vec<String>) {
    if let Value::Array(items) = value {
        items.iter_mut().for_each(|item| hide_fields(item, found));
    }
    let Value::Object(fields) = value else { return };
    fields.remove("managedFields");
    // The operator wrote the command of the server's container.
    let is_server = fields.get("name").is_some_and(|name| name == CONTAINER);
    for (name, value) in fields {
        match (name.as_str(), value) {
            ("args" | "command", Value::Array(words)) if !is_server => {
                words.iter_mut().for_each(|word| hide_argument(word, found));
            }
            ("env" | "httpHeaders", Value::Array(entries)) => {
                let values = entries.iter_mut().filter_map(|entry| entry.get_mut("value"));
                values.for_each(|value| hide_from(0, value, found));
            }
            ("annotations" | "volumeAttributes", Value::Object(entries)) => {
                let is_kept = |key: &str| KEPT_ANNOTATIONS.iter().any(|start| key.starts_with(start));
                let foreign = entries.iter_mut().filter(|(key, _)| !is_kept(key));
                foreign.for_each(|(_, value)| hide_from(0, value, found));
            }
            ("path", path @ Value::String(_)) => {
                if let Some(query_start) = path.as_str().and_then(|path| path.find('?')) {
                    hide_from(query_start + 1, path, found);
                }
            }
            (SUPER_DIGEST, value) => hide_from(0, value, found),
            (_, value) => hide_fields(value, found),
        }
    }
}

/// Keeps the name of a long option, as in `--password=(left out)`. Any other text may be or contain a secret.
fn hide_argument(word: &mut Value, found: &mut Vec<String>) {
    let text = word.as_str().unwrap_or_default();
    let name = text.split_once('=').map_or(text, |(name, _)| name);
    let is_option =
        name.starts_with("--") && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    match (is_option, name.len()) {
        (true, length) if length == text.len() => {}
        (true, length) => hide_from(length + 1, word, found),
        (false, _) => hide_from(0, word, found),
    }
}

/// Replaces the text from the byte `start` on, which is 0 or follows an ASCII character.
fn hide_from(start: usize, value: &mut Value, found: &mut Vec<String>) {
    if let Value::String(text) = value {
        found.push(text.split_off(start));
        text.push_str(LEFT_OUT);
    }
}
