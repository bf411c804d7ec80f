//! Reads a `ZkEnsemble` from YAML strictly: an unknown field is an error.
//!
//! The API server does the same with strict field validation. The serde types do not, because an operator must be able
//! to read resources with fields of a newer CRD.

use std::sync::LazyLock;

use serde_json::Value;

use super::spec::ZkEnsemble;

/// A test compares the file with [`crate::generate::fields`].
static FIELDS: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("fields.json")).expect("the file is generated"));

/// One error in a resource.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {message}")]
pub struct Violation {
    /// Path of the field, for example `spec.replicas`.
    pub field: String,
    /// What is wrong with the field.
    pub message: String,
}

/// Why a text is not a valid `ZkEnsemble`.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The text is not YAML, or does not contain exactly one document.
    #[error("not a YAML document: {}", .0.render_with_formatter(&serde_yaml::UserMessageFormatter))]
    Yaml(serde_yaml::Error),
    /// The text describes another kind of resource.
    #[error("apiVersion and kind must be zkensemble.dev/v1alpha1 and ZkEnsemble, are {0}")]
    OtherKind(String),
    /// Some values are not valid.
    #[error("{}", list(.0))]
    Invalid(Vec<Violation>),
}

/// Reads one resource, and checks the names and types of its fields, but not the rules of the CRD. It ignores `status`, as the
/// API server does. `kubectl get -o yaml` writes a status, and the operator must not treat it as its own findings.
///
/// # Errors
/// All errors of the resource, each with the path of its field.
pub fn read(text: &str) -> Result<ZkEnsemble, ReadError> {
    // The YAML parser refuses a duplicate key. The JSON types would keep the last value.
    let mut value = document(text).map_err(ReadError::Yaml)?;
    let kind = format!("{} and {}", value["apiVersion"], value["kind"]);
    if kind != r#""zkensemble.dev/v1alpha1" and "ZkEnsemble""# {
        return Err(ReadError::OtherKind(kind));
    }
    if let Some(fields) = value.as_object_mut() {
        fields.remove("status");
    }
    // `annotations:` without any entry is null. The API server accepts that, too.
    if let Some(fields) = value["metadata"].as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    let mut found = Vec::new();
    walk(&FIELDS, &value, "", &mut found);
    if !found.is_empty() {
        return Err(ReadError::Invalid(found));
    }
    serde_path_to_error::deserialize(value)
        .map_err(|error| ReadError::Invalid(vec![at(&error.path().to_string(), &error.inner().to_string())]))
}

/// Reads any type from YAML and checks nothing else. Tests use it for their samples: serde compiles the YAML parser again for
/// each type that it reads directly, and that takes longer than the tests.
///
/// # Errors
/// The text is not YAML, or does not fit the type.
pub fn sample<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, serde_json::Error> {
    serde_json::from_value(document(text).map_err(serde::de::Error::custom)?)
}

fn document(text: &str) -> Result<Value, serde_yaml::Error> {
    serde_yaml::from_str_with_options(text, core_schema())
}

/// Words and numbers have the types of YAML 1.2: `on` is a text, and so is `0755`.
fn core_schema() -> serde_yaml::Options {
    serde_yaml::options! {
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        allow_numeric_underscores: false,
        // The message has the line already.
        with_snippet: false,
    }
}

fn list(violations: &[Violation]) -> String {
    violations.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n  ")
}

fn at(field: &str, message: &str) -> Violation {
    Violation { field: field.to_owned(), message: message.to_owned() }
}

/// Compares `value` with its schema, as deep as the schema goes. The schema is not recursive, so the depth is limited.
fn walk(schema: &Value, value: &Value, path: &str, found: &mut Vec<Violation>) {
    let child = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    if let Some(message) = wrong_type(schema, value).or_else(|| wrong_value(schema, value)) {
        found.push(at(path, &message));
        return;
    }
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                let known = schema["properties"].get(name);
                match known.or_else(|| schema.get("additionalProperties")) {
                    Some(schema) => walk(schema, value, &child(name), found),
                    None if schema.get("properties").is_some() => {
                        found.push(at(&child(name), "unknown field"))
                    }
                    None => {}
                }
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                walk(&schema["items"], item, &format!("{path}[{index}]"), found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn wrong_type(schema: &Value, value: &Value) -> Option<String> {
    let right = match (schema["type"].as_str()?, value) {
        ("object", Value::Object(_)) | ("array", Value::Array(_)) => true,
        ("string", Value::String(_)) | ("boolean", Value::Bool(_)) | ("number", Value::Number(_)) => true,
        ("integer", Value::Number(number)) => number.is_i64(),
        (_, Value::Null) if schema["nullable"] == true => true,
        (_, Value::Null) => return Some("has no value: write one, or leave the field out".to_owned()),
        ("string", Value::Bool(_) | Value::Number(_)) => {
            return Some(format!("must be a string; write it in quotes: \"{value}\""));
        }
        _ => false,
    };
    (!right).then(|| format!("must be of type {}", schema["type"].as_str().unwrap_or("object")))
}

/// The message for a value that has the right type and does not fit into the field.
fn wrong_value(schema: &Value, value: &Value) -> Option<String> {
    if let (Some(allowed), Value::String(_)) = (schema["enum"].as_array(), value)
        && !allowed.contains(value)
    {
        let allowed: Vec<&str> = allowed.iter().filter_map(Value::as_str).collect();
        return Some(format!("must be {}, is {value}", allowed.join(" or ")));
    }
    let number = value.as_i64().filter(|_| schema["format"] == "int32")?;
    let bound = |key: &str, otherwise: i32| {
        schema[key].as_f64().map_or_else(|| otherwise.to_string(), |bound| format!("{bound}"))
    };
    i32::try_from(number).is_err().then(|| {
        format!("must be from {} to {}, is {number}", bound("minimum", i32::MIN), bound("maximum", i32::MAX))
    })
}
