//! Decides how a Service becomes a load balancer, so that one which the user asked to be internal does not face the internet.
//!
//! Clouds decide some things only for a new Service. The AWS Load Balancer Controller claims a Service with a webhook that does not
//! run for a change of the type. An unclaimed Service gets a Classic Load Balancer, which is public by default and cannot become
//! internal later. So a Service never becomes a load balancer in place.

use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use serde_json::{Value, json};

use super::{Manifest, ObjectKind};

const LOAD_BALANCER: &str = "LoadBalancer";
/// With the value `internal`, the AWS Load Balancer Controller makes an internal load balancer. AWS's cloud provider ignores it.
const AWS_SCHEME: &str = "service.beta.kubernetes.io/aws-load-balancer-scheme";
/// The same request in the form that both know.
const AWS_INTERNAL: &str = "service.beta.kubernetes.io/aws-load-balancer-internal";
/// With `external` or `nlb-ip`, AWS's cloud provider leaves a Service without a class to the Load Balancer Controller.
const AWS_TYPE: &str = "service.beta.kubernetes.io/aws-load-balancer-type";
/// The annotation that stands for `loadBalancerSourceRanges`.
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// The next step towards a Service of the type `LoadBalancer`.
#[derive(Clone, Debug, PartialEq)]
pub enum BalancerStep {
    /// Apply this manifest.
    Apply(Manifest),
    /// Send this merge patch, after which the cloud removes the present load balancer. The Service keeps its addresses.
    Withdraw(Value),
    /// Wait for the end of these finalizers. They would hold up a deletion, and the addresses would be lost meanwhile.
    Wait(Vec<String>),
    /// Delete the Service, and apply `successor`, which has its addresses. `trial` lacks those, for a dry run before the deletion.
    Replace { trial: Manifest, successor: Manifest },
}

impl BalancerStep {
    /// Whether `manifest` needs a step in place of a plain apply.
    #[must_use]
    pub fn is_needed(manifest: &Manifest) -> bool {
        manifest.kind == ObjectKind::of::<Service>() && manifest.body["spec"]["type"] == LOAD_BALANCER
    }

    /// The step from `live`, the Service as the API server has it now, to `wanted`.
    #[must_use]
    pub fn towards(wanted: &Manifest, live: Option<&Service>) -> Self {
        let Some(live) = live else { return Self::Apply(in_both_forms(wanted)) };
        let spec = live.spec.clone().unwrap_or_default();

        if spec.type_.as_deref() != Some(LOAD_BALANCER) {
            let finalizers = live.metadata.finalizers.clone().unwrap_or_default();
            if !finalizers.is_empty() {
                return Self::Wait(finalizers);
            }
            let trial = in_both_forms(wanted);
            return Self::Replace { successor: with_addresses(&trial, &spec), trial };
        }

        // The Load Balancer Controller follows a change of the scheme by itself. The cloud provider does not.
        let present = json!(live.metadata.annotations);
        let is_claimed = spec.load_balancer_class.is_some()
            || matches!(present[AWS_TYPE].as_str(), Some("external" | "nlb-ip"));
        let becomes_internal =
            asks_for_internal(&wanted.body["metadata"]["annotations"]) && !asks_for_internal(&present);
        let gets_known_form = is_internal(&wanted.body["metadata"]["annotations"]) && !is_internal(&present);
        if !is_claimed && (becomes_internal || gets_known_form) {
            // The API server accepts source ranges only for a load balancer.
            return Self::Withdraw(json!({
                "metadata": { "annotations": { SOURCE_RANGES: null } },
                "spec": { "type": "NodePort", "loadBalancerSourceRanges": null },
            }));
        }

        // A load balancer that exists gets no annotation that the user did not write, because its clients may depend on it as it is.
        Self::Apply(if is_internal(&present) { in_both_forms(wanted) } else { wanted.clone() })
    }
}

/// Whether these annotations ask for an internal load balancer of AWS, in either form.
fn asks_for_internal(annotations: &Value) -> bool {
    annotations[AWS_SCHEME] == "internal" || is_internal(annotations)
}

/// Whether they do so in the form that AWS's cloud provider knows.
fn is_internal(annotations: &Value) -> bool {
    annotations[AWS_INTERNAL].as_str().is_some_and(|value| !["", "false"].contains(&value))
}

/// `manifest` with the request for an internal load balancer in both forms, for a cluster in which no controller claims it.
fn in_both_forms(manifest: &Manifest) -> Manifest {
    let mut manifest = manifest.clone();
    let annotations = &manifest.body["metadata"]["annotations"];
    if annotations[AWS_SCHEME] == "internal" && annotations[AWS_INTERNAL].is_null() {
        manifest.body["metadata"]["annotations"][AWS_INTERNAL] = "true".into();
    }
    manifest
}

/// `manifest` with the cluster IPs and the node ports of `live`. Some clients resolve a name only once.
fn with_addresses(manifest: &Manifest, live: &ServiceSpec) -> Manifest {
    let mut manifest = manifest.clone();
    let spec = &mut manifest.body["spec"];

    // If the resource names no policy, a Service keeps its IP families.
    if spec["ipFamilyPolicy"].is_null() {
        spec["ipFamilyPolicy"] = json!(live.ip_family_policy);
    }
    let mut addresses = live.cluster_ips.clone().unwrap_or_default();
    if spec["ipFamilyPolicy"] == "SingleStack" {
        addresses.truncate(1);
    }
    spec["clusterIP"] = json!(live.cluster_ip);
    spec["clusterIPs"] = json!(addresses);

    for port in spec["ports"].as_array_mut().into_iter().flatten() {
        let same = live.ports.iter().flatten().find(|old| port["port"] == old.port);
        if let Some(number) = same.and_then(|old| old.node_port) {
            port["nodePort"] = number.into();
        }
    }
    manifest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(annotations: &Value) -> Manifest {
        let spec = json!({ "type": LOAD_BALANCER, "ports": [{ "port": 2181 }, { "port": 2281 }] });
        let body = json!({ "metadata": { "annotations": annotations }, "spec": spec });
        Manifest { kind: ObjectKind::of::<Service>(), name: "zoo".to_owned(), body }
    }

    fn step(annotations: &Value, live: Value) -> BalancerStep {
        BalancerStep::towards(&wanted(annotations), Some(&serde_json::from_value(live).expect("a Service")))
    }

    /// Fault: the type changed in place, so no webhook claimed the Service, and its load balancer was public.
    #[test]
    fn a_service_becomes_a_load_balancer_only_as_a_new_one_with_the_same_addresses() {
        let spec = json!({
            "type": "NodePort", "clusterIP": "10.0.0.7", "clusterIPs": ["10.0.0.7", "fd00::7"],
            "ipFamilyPolicy": "PreferDualStack", "ports": [{ "port": 2181, "nodePort": 30001 }],
        });
        let BalancerStep::Replace { trial, successor } = step(&json!({}), json!({ "spec": spec })) else {
            panic!("it is not replaced");
        };
        assert_eq!(trial, wanted(&json!({})));
        for field in ["clusterIP", "clusterIPs", "ipFamilyPolicy"] {
            assert_eq!(successor.body["spec"][field], spec[field]);
        }
        assert_eq!(successor.body["spec"]["ports"], json!([spec["ports"][0], { "port": 2281 }]));

        let held = json!({ "metadata": { "finalizers": ["cloud"] }, "spec": spec });
        assert_eq!(step(&json!({}), held), BalancerStep::Wait(vec!["cloud".to_owned()]));
    }

    #[test]
    fn a_new_load_balancer_is_internal_for_both_controllers_of_aws_and_stays_so() {
        let (scheme, both) =
            (json!({ AWS_SCHEME: "internal" }), json!({ AWS_SCHEME: "internal", AWS_INTERNAL: "true" }));
        assert_eq!(BalancerStep::towards(&wanted(&scheme), None), BalancerStep::Apply(wanted(&both)));
        assert_eq!(step(&scheme, wanted(&both).body), BalancerStep::Apply(wanted(&both)));
    }

    #[test]
    fn a_classic_load_balancer_goes_only_when_the_user_newly_asks_for_an_internal_one() {
        let (scheme, known) = (json!({ AWS_SCHEME: "internal" }), json!({ AWS_INTERNAL: "true" }));
        for (asked, present) in [(&scheme, &json!({})), (&known, &json!({})), (&known, &scheme)] {
            assert!(matches!(step(asked, wanted(present).body), BalancerStep::Withdraw(_)), "{asked}");
        }

        // An upgrade of the operator cuts off no client.
        assert_eq!(step(&scheme, wanted(&scheme).body), BalancerStep::Apply(wanted(&scheme)));

        let claimed =
            json!({ "spec": { "type": LOAD_BALANCER, "loadBalancerClass": "service.k8s.aws/nlb" } });
        assert_eq!(step(&scheme, claimed), BalancerStep::Apply(wanted(&scheme)));
    }
}
