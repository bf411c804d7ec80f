//! Brings values of `spec.podTemplate` with the same meaning into the same form.
//!
//! The revision covers this field. For Kubernetes, `64e6` equals `64M`, and a toleration without an operator equals one with
//! `operator: Equal`. Members must not restart after such an edit. So the revision hashes the *normal form*, which has each
//! amount in its shortest notation, and no field that only repeats a default. Pods get the field as the user wrote it.

use serde_json::{Map, Value, json};
use zk_crd::{PodTemplate, shortest};

/// Fields whose keys are chosen by the user. Their values count even if they are empty.
const USER_KEYED: [&str; 5] = ["annotations", "labels", "matchLabels", "nodeSelector", "volumeAttributes"];
/// Fields that contain amounts by name.
const AMOUNTS: [&str; 2] = ["limits", "requests"];
/// Objects that have no effect when they are empty. Other empty objects do: an empty selector selects everything.
const VOID_IF_EMPTY: [&str; 4] = ["containerSecurityContext", "dnsConfig", "resources", "securityContext"];
/// Fields for which the default is not `false`.
const DEFAULT_TRUE: [&str; 2] = ["allowPrivilegeEscalation", "runAsNonRoot"];

/// The normal form of the template.
///
/// A template that repeats no default, and has its amounts in the shortest notation, is its own normal form.
#[must_use]
pub fn normal_form(template: &PodTemplate) -> PodTemplate {
    // Most resources add nothing, and each reconcile computes several revisions.
    if *template == PodTemplate::default() {
        return template.clone();
    }

    let mut value = json!(template);
    normalize("podTemplate", &mut value);
    serde_json::from_value(value).unwrap_or_else(|_| template.clone())
}

/// Brings `value`, which is that of a field called `field`, into its normal form. The types of the template bound the recursion.
fn normalize(field: &str, value: &mut Value) {
    match value {
        Value::Object(fields) => normalize_object(field, fields),
        Value::Array(items) => {
            for item in items {
                normalize(field, item);
            }
        }
        Value::String(text) => {
            if matches!(field, "amount" | "divisor" | "sizeLimit") {
                *text = shortest(text);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Brings the object with these `fields`, which is the value of a field called `field`, into its normal form.
fn normalize_object(field: &str, fields: &mut Map<String, Value>) {
    if AMOUNTS.contains(&field) {
        for amount in fields.values_mut() {
            normalize("amount", amount);
        }
        return;
    }

    // The fields of `containerSecurityContext` replace those of the operator, so even a default of Kubernetes has an effect there.
    if field == "containerSecurityContext" || USER_KEYED.contains(&field) {
        return;
    }

    // The inner values come first, because an object may become empty.
    for (name, value) in fields.iter_mut() {
        normalize(name, value);
    }

    let default_policy = default_pull_policy(fields);
    fields.retain(|name, value| !has_no_effect(name, value));
    if fields.get("imagePullPolicy").is_some_and(|policy| *policy == default_policy) {
        fields.remove("imagePullPolicy");
    }
    drop_repeated_requests(fields);
}

/// Whether the field has the same effect as no field.
fn has_no_effect(name: &str, value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value && !DEFAULT_TRUE.contains(&name),
        Value::Number(value) => default_number(name).is_some_and(|default| value.as_i64() == Some(default)),
        Value::String(text) => text.is_empty() || default_text(name) == Some(text.as_str()),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => {
            let is_void_if_empty =
                USER_KEYED.contains(&name) || AMOUNTS.contains(&name) || VOID_IF_EMPTY.contains(&name);
            fields.is_empty() && is_void_if_empty
        }
    }
}

/// The default of Kubernetes for the field.
fn default_number(field: &str) -> Option<i64> {
    Some(match field {
        "hostPort" | "initialDelaySeconds" => 0,
        "minDomains" | "successThreshold" | "timeoutSeconds" => 1,
        "failureThreshold" => 3,
        "periodSeconds" => 10,
        "expirationSeconds" => 3600,
        "defaultMode" => 0o644,
        _ => return None,
    })
}

/// The default of Kubernetes for the field. None of these names has different defaults in different places of a
/// template.
fn default_text(field: &str) -> Option<&'static str> {
    Some(match field {
        "apiVersion" => "v1",
        "divisor" => "0",
        "dnsPolicy" => "ClusterFirst",
        "mountPropagation" => "None",
        "nodeAffinityPolicy" => "Honor",
        "nodeTaintsPolicy" => "Ignore",
        "operator" => "Equal",
        "procMount" => "Default",
        "protocol" => "TCP",
        "recursiveReadOnly" => "Disabled",
        "schedulerName" => "default-scheduler",
        "scheme" => "HTTP",
        "supplementalGroupsPolicy" => "Merge",
        "terminationMessagePath" => "/dev/termination-log",
        "terminationMessagePolicy" => "File",
        _ => return None,
    })
}

/// The default pull policy of a container: `Always` if its image has no digest, and no tag other than `latest`.
fn default_pull_policy(container: &Map<String, Value>) -> &'static str {
    let image = container.get("image").and_then(Value::as_str).unwrap_or_default();
    let name = image.rsplit('/').next().unwrap_or_default();
    let is_pinned = name.contains('@') || name.split_once(':').is_some_and(|(_, tag)| tag != "latest");
    if is_pinned { "IfNotPresent" } else { "Always" }
}

/// Removes requests that equal the limits, because Kubernetes uses the limits by default.
fn drop_repeated_requests(resources: &mut Map<String, Value>) {
    let Some(limits) = resources.get("limits").cloned() else { return };
    if let Some(requests) = resources.get_mut("requests").and_then(Value::as_object_mut) {
        requests.retain(|name, amount| limits.get(name) != Some(amount));
        if requests.is_empty() {
            resources.remove("requests");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn template(text: &str) -> PodTemplate {
        zk_crd::strict::sample(text).unwrap_or_else(|error| panic!("{error}: {text}"))
    }

    /// Fault: each of these edits restarted every member.
    #[test]
    fn one_meaning_has_one_form() {
        for (one, other) in [
            (
                "tolerations: [{ key: a }]",
                "tolerations: [{ key: a, operator: Equal, value: '', effect: '' }]",
            ),
            (
                "volumes: [{ name: v, emptyDir: { sizeLimit: 64M } }]",
                "volumes: [{ name: v, emptyDir: { sizeLimit: 64e6, medium: '' } }]",
            ),
            (
                "volumes: [{ name: v, secret: { secretName: s } }]",
                "volumes: [{ name: v, secret: { secretName: s, defaultMode: 420, optional: false } }]",
            ),
            ("env: [{ name: A }]", "env: [{ name: A, value: '' }]"),
            (
                "sidecars: [{ name: a, image: 'i:1', resources: { limits: { memory: 1Gi } }, ports: [{ containerPort: 1 }] }]",
                "sidecars: [{ name: a, image: 'i:1', imagePullPolicy: IfNotPresent, command: [], securityContext: {}, tty: false, \
                 resources: { limits: { memory: 1024Mi }, requests: { memory: 1048576Ki } }, \
                 ports: [{ containerPort: 1, protocol: TCP, hostPort: 0 }] }]",
            ),
            (
                "sidecars: [{ name: a, image: 'h:5000/i', livenessProbe: { httpGet: { port: 1 } } }]",
                "sidecars: [{ name: a, image: 'h:5000/i', imagePullPolicy: Always, resources: { limits: {} }, livenessProbe: \
                 { httpGet: { port: 1, scheme: HTTP }, periodSeconds: 10, timeoutSeconds: 1, failureThreshold: 3, successThreshold: 1 } }]",
            ),
            ("{}", "{ tolerations: [], labels: {} }"),
        ] {
            assert_eq!(normal_form(&template(one)), normal_form(&template(other)), "{one}\n{other}");
        }
    }

    #[test]
    fn two_meanings_have_two_forms() {
        for (one, other) in [
            ("tolerations: [{ key: a }]", "tolerations: [{ key: a, operator: Exists }]"),
            ("tolerations: [{ key: a }]", "tolerations: [{ key: a, tolerationSeconds: 0 }]"),
            ("{}", "affinity: {}"),
            ("{}", "labels: { a: '' }"),
            ("{}", "nodeSelector: { a: '' }"),
            ("volumes: [{ name: v }]", "volumes: [{ name: v, emptyDir: {} }]"),
            (
                "sidecars: [{ name: a, image: i }]",
                "sidecars: [{ name: a, image: i, imagePullPolicy: IfNotPresent }]",
            ),
            ("sidecars: [{ name: a }]", "sidecars: [{ name: a, securityContext: { runAsNonRoot: false } }]"),
            ("sidecars: [{ name: a }]", "sidecars: [{ name: a, securityContext: { runAsUser: 0 } }]"),
            (
                "sidecars: [{ name: a, resources: { limits: { cpu: '1' } } }]",
                "sidecars: [{ name: a, resources: { limits: { cpu: '1' }, requests: { cpu: 100m } } }]",
            ),
            (
                "affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: a }] } }",
                "affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: a, labelSelector: {} }] } }",
            ),
        ] {
            assert_ne!(normal_form(&template(one)), normal_form(&template(other)), "{one}\n{other}");
        }
    }

    /// A revision is a hash of this form. If the form changed with the operator's version, an upgrade would restart
    /// members.
    #[test]
    fn a_template_without_repetition_is_its_own_form() {
        let text = "{ labels: { a: b }, affinity: {}, tolerations: [{ operator: Exists }], env: [{ name: A, value: b }], \
            sidecars: [{ name: a, image: i, resources: { limits: { memory: 64Mi }, requests: { cpu: 100m } } }], \
            volumes: [{ name: v, configMap: { name: c, items: [{ key: k, path: p }] } }] }";
        let template = template(text);
        assert_eq!(normal_form(&template), template);
    }
}
