//! Checks a `ZkEnsemble` with the generated CRD, because local mode has no API server that does it.
//!
//! The rules stand only in `zk-crd`. Their evaluators are here, so that the plugin does not need them.

use std::sync::LazyLock;

use boon::{Compiler, Draft, ErrorKind, InstanceToken, SchemaIndex, Schemas, ValidationError};
use kube::core::cel::{self, CompiledSchema, Validator, compile_schema};
use serde_json::{Number, Value, json};
use zk_crd::strict::Violation;
use zk_crd::{ZkEnsemble, generate};

/// The CRD in the forms that its evaluators take.
struct Rules {
    /// The ranges, lengths and patterns of `spec`.
    limits: (Schemas, SchemaIndex),
    cel: CompiledSchema,
    schema: Value,
}

static RULES: LazyLock<Rules> = LazyLock::new(|| {
    const NAME: &str = "urn:zkensemble:spec";
    let schema = generate::schema();

    // The schemas of OpenAPI 3.0, which a CRD has, are based on this draft.
    let mut compiler = Compiler::new();
    compiler.set_default_draft(Draft::V4);
    compiler.add_resource(NAME, schema["properties"]["spec"].clone()).expect("the name is a URL");
    let mut schemas = Schemas::new();
    let spec = compiler.compile(NAME, &mut schemas).expect("the schema is generated");

    Rules { limits: (schemas, spec), cel: compile_schema(&schema), schema }
});

/// Why the API server would refuse to create `new`, or to replace `old` by it. Empty if it would not.
#[must_use]
pub fn validate(new: &ZkEnsemble, old: Option<&ZkEnsemble>) -> Vec<Violation> {
    // For the API server, another name is another resource.
    if old.is_some_and(|old| old.name() != new.name()) {
        return vec![Violation { field: "metadata.name".to_owned(), message: "is immutable".to_owned() }];
    }

    // A changed resource keeps its status, in which rules look up the sizes of the volumes. The rule for names also refuses a missing one.
    let mut resource = ZkEnsemble { status: old.and_then(|old| old.status.clone()), ..new.clone() };
    resource.metadata.name = Some(new.name().to_owned());
    let resource = json!(resource);

    let (schemas, spec) = &RULES.limits;
    let limits = schemas.validate(&resource["spec"], *spec).err();
    let mut violations = limits.as_ref().map(broken_limits).unwrap_or_default();
    let (mut broken, failed) = broken_rules(&resource, old.map(|old| json!(old)).as_ref());

    // A rule can fail on a value that another check refuses, as `quantity(self)` does on `10GB`. Its message then helps only
    // in place of that of a limit.
    let has_other_cause = !violations.is_empty() || !broken.is_empty();
    let is_outside_limit = |rule: &Violation| violations.iter().any(|limit| limit.field == rule.field);
    broken.extend(failed.into_iter().filter(|rule| !has_other_cause || is_outside_limit(rule)));

    // The message of a rule says more than a pattern does.
    violations.retain(|limit| broken.iter().all(|rule| rule.field != limit.field));
    violations.extend(broken);
    violations
}

/// The leaves of a tree of errors. Each names one value.
fn broken_limits(error: &ValidationError<'_, '_>) -> Vec<Violation> {
    if !error.causes.is_empty() {
        return error.causes.iter().flat_map(broken_limits).collect();
    }

    let steps = error.instance_location.tokens.iter().map(|token| match token {
        InstanceToken::Prop(name) => format!(".{name}"),
        InstanceToken::Item(index) => format!("[{index}]"),
    });
    let field = format!("spec{}", steps.collect::<String>());

    // The CRD stores each bound as a fraction, which the library would print as `7.0`.
    let whole = |bound: &Number| bound.as_f64().unwrap_or_default();
    let message = match &error.kind {
        ErrorKind::Minimum { got, want } => format!("must be at least {}, is {got}", whole(want)),
        ErrorKind::Maximum { got, want } => format!("must be at most {}, is {got}", whole(want)),
        other => other.to_string(),
    };
    vec![Violation { field, message }]
}

/// The CEL rules that are false, and those whose evaluation has failed.
fn broken_rules(new: &Value, old: Option<&Value>) -> (Vec<Violation>, Vec<Violation>) {
    let (mut broken, mut failed) = (Vec::new(), Vec::new());
    let errors = Validator::new().validate_compiled(&RULES.cel, new, old).err();
    for error in errors.into_iter().flat_map(|errors| errors.into_vec()) {
        // Only the rule for the name belongs to no field.
        let field = match error.field_path.trim_start_matches('.') {
            "" => "metadata.name",
            path => path,
        };
        let field = field.to_owned();
        if error.kind == cel::ErrorKind::ValidationFailure {
            broken.push(Violation { field, message: error.message });
        } else {
            let message = message_of(&error.rule, &RULES.schema).map_or(error.message, str::to_owned);
            failed.push(Violation { field, message });
        }
    }
    (broken, failed)
}

/// The message of the CEL rule with the text `rule`, wherever it stands in `schema`.
fn message_of<'a>(rule: &str, schema: &'a Value) -> Option<&'a str> {
    match schema {
        Value::Object(_) if schema["rule"] == rule => schema["message"].as_str(),
        Value::Object(fields) => fields.values().find_map(|field| message_of(rule, field)),
        Value::Array(items) => items.iter().find_map(|item| message_of(rule, item)),
        _ => None,
    }
}
