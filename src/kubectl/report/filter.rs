//! Decides what a report leaves out of objects and logs.

use serde::Serialize;
use serde_json::Value;
use zk_crd::ZkEnsemble;
use zk_plan::agent::ORIGIN;
use zk_plan::redaction::{SUPER_DIGEST, hide_fields};
use zk_plan::template::objects::SETTINGS;
use zk_text::redact;
use zk_text::redact::LEFT_OUT;

/// A shorter value, such as `true`, occurs in texts by chance.
const KNOWN_MIN: usize = 8;

/// Removes the values that may be secret.
pub(super) struct Filter {
    /// Those of the resource. A sidecar may log them, and an event may quote them. The longest comes first, because it may contain
    /// a shorter one.
    known: Vec<String>,
}

impl Filter {
    pub(super) fn of(ensemble: &ZkEnsemble) -> Self {
        let mut known = Vec::new();
        hide_fields(&mut serde_json::to_value(ensemble).unwrap_or_default(), &mut known);
        known.retain(|value| value.len() >= KNOWN_MIN);
        known.sort_by_key(|value| std::cmp::Reverse(value.len()));
        Self { known }
    }

    pub(super) fn yaml<T: Serialize>(&self, objects: &T) -> String {
        // The objects were JSON before, so they can be written.
        let mut value = serde_json::to_value(objects).unwrap_or_default();
        hide_fields(&mut value, &mut Vec::new());
        self.hide_quotes("", &mut value);
        serde_yaml::to_string(&value).unwrap_or_default()
    }

    /// A text that another program wrote, without the values of the resource.
    pub(super) fn text(&self, text: &str) -> String {
        redact::urls(&self.known.iter().fold(text.to_owned(), |text, known| text.replace(known, LEFT_OUT)))
    }

    /// Removes secrets from within the texts of `value`, which is the field `name`.
    fn hide_quotes(&self, name: &str, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                fields.iter_mut().for_each(|(name, value)| self.hide_quotes(name, value))
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_quotes(name, item)),
            Value::String(text) if name == "message" => *text = self.text(text),
            // The record for backups keeps the annotations of the Service, which may be secret. `ensemble.yaml` has the rest of it.
            Value::String(text) if name == ORIGIN => LEFT_OUT.clone_into(text),
            // The settings are one text, so `hide_fields` does not see the digest in them.
            Value::String(text) if name == SETTINGS => {
                let line = |line: &str| match line.split_once('=') {
                    Some((SUPER_DIGEST, _)) => format!("{SUPER_DIGEST}={LEFT_OUT}\n"),
                    _ => format!("{line}\n"),
                };
                *text = text.lines().map(line).collect();
            }
            Value::String(text) => *text = redact::urls(text),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

/// The lines of an operator's log that are about this ensemble. The others may be about any namespace.
pub(super) fn lines_about(log: &str, namespace: &str, ensemble: &str) -> String {
    let is_about = |line: &&str| {
        // Kubernetes puts the time before each line.
        let record = line.split_once(' ').map_or(*line, |(_, record)| record);
        let json: Option<Value> = serde_json::from_str(record).ok();
        let field = |name: &str| match &json {
            Some(fields) => fields.get(name)?.as_str(),
            // These fields come before any that quotes a text.
            None => record.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('=')),
        };
        (field("namespace"), field("ensemble")) == (Some(namespace), Some(ensemble))
    };
    log.lines().filter(is_about).flat_map(|line| [line, "\n"]).collect()
}
