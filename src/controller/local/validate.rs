//! Checks a `ZkEnsemble` with the generated CRD, because local mode has no API server that does it.
//!
//! The rules stand only in `zk-crd`. Their evaluators are here, so that the plugin does not need them.

use std::sync::LazyLock;

use boon::{Compiler, Draft, ErrorKind, InstanceToken, SchemaIndex, Schemas, ValidationError};
use kube::core::cel::{CompiledSchema, Validator, compile_schema};
use serde_json::{Number, Value, json};
use zk_crd::strict::Violation;
use zk_crd::{ZkEnsemble, generate};

/// The CRD in the forms that its evaluators take.
struct Rules {
    /// The ranges, lengths and patterns of `spec`.
    limits: (Schemas, SchemaIndex),
    cel: CompiledSchema,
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

    Rules { limits: (schemas, spec), cel: compile_schema(&schema) }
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

    // The CEL rules rely on the limits: `quantity(self)` fails on a size that lacks the pattern.
    let (schemas, spec) = &RULES.limits;
    if let Err(error) = schemas.validate(&resource["spec"], *spec) {
        return broken_limits(&error);
    }

    broken_rules(&resource, old.map(|old| json!(old)).as_ref())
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

fn broken_rules(new: &Value, old: Option<&Value>) -> Vec<Violation> {
    let Err(errors) = Validator::new().validate_compiled(&RULES.cel, new, old) else { return Vec::new() };

    let violation = |error: kube::core::cel::ValidationError| {
        // Only the rule for the name belongs to no field.
        let field = if error.field_path.is_empty() { "metadata.name".to_owned() } else { error.field_path };
        Violation { field, message: error.message }
    };
    errors.into_vec().into_iter().map(violation).collect()
}
