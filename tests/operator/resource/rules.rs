//! The rules of the CRD of `ZkEnsemble`, as local mode evaluates them: what they refuse, and how a refusal reads.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use zk_controller::local::validate;
use zk_crd::strict::ReadError;
use zk_crd::{ZkEnsemble, generate, strict};

fn named(name: &str, spec: Value) -> ZkEnsemble {
    let value = json!({
        "apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "metadata": { "name": name }, "spec": spec
    });
    serde_json::from_value(value).expect("the case has the right types")
}

fn with(spec: Value) -> ZkEnsemble {
    named("zoo", spec)
}

fn pod(template: Value) -> ZkEnsemble {
    with(json!({ "podTemplate": template }))
}

/// Checks that each resource is valid or not, as its case says.
fn check(cases: &[(ZkEnsemble, bool)]) {
    for (ensemble, valid) in cases {
        let found = validate(ensemble, None);
        assert_eq!(found.is_empty(), *valid, "{:?}: {found:?} in {:?}", ensemble.name(), ensemble.spec);
    }
}

/// The same for changes from the first resource to the second.
fn check_changes(cases: &[(ZkEnsemble, ZkEnsemble, bool)]) {
    for (old, new, valid) in cases {
        let found = validate(new, Some(old));
        assert_eq!(found.is_empty(), *valid, "{found:?} from {:?} to {:?}", old.spec, new.spec);
    }
}

/// Fault: local mode printed only a pattern, or an error of the evaluator, and stopped at the first of two mistakes.
#[test]
fn each_mistake_gets_one_message_in_words() {
    let spec = json!({ "replicas": 2, "storage": { "size": "10GB" }, "config": { "tickTime": "2s" } });
    let found = validate(&with(spec), None);

    let mut fields: Vec<&str> = found.iter().map(|violation| violation.field.as_str()).collect();
    fields.sort_unstable();
    assert_eq!(fields, ["spec.config", "spec.replicas", "spec.storage.size"], "{found:?}");
    assert!(
        found.iter().all(|it| !it.message.contains("pattern") && !it.message.contains("evaluation")),
        "{found:?}"
    );
}

#[test]
fn inherited_metadata_needs_valid_keys_that_are_not_the_operators() {
    let (name, prefix) = ("n".repeat(63), "p".repeat(253));
    let long = [format!("{prefix}/{name}"), format!("{name}n"), format!("p{prefix}/n")];
    let valid = ["team", "example.com/Cost_centre.1", "app.kubernetes.io/part-of", &long[0]];
    let invalid = ["", "a team", "-a", "a/b/c", "/a", "a/", "Example.com/a", "a..b/c", &long[1], &long[2]];
    let own = ["app.kubernetes.io/component", "app.kubernetes.io/instance", "zkensemble.dev/uid"];
    for field in ["labels", "annotations"] {
        for key in valid.iter().chain(&invalid).chain(&own) {
            check(&[(with(json!({ "inheritedMetadata": { field: { *key: "a" } } })), valid.contains(key))]);
        }
    }
}

#[test]
fn further_logins_are_refused_where_another_setting_defeats_them() {
    let case = |also: &str, required: bool, mut spec: Value, valid: bool| {
        spec["auth"] = json!({ "secretName": "a", "required": required, "alsoAccept": [also] });
        (with(spec), valid)
    };
    let tls = |asked: &str| json!({ "tls": { "client": { "secretName": "b", "clientAuth": asked } } });
    check(&[
        case("ZkNode", true, json!({}), true),
        case("ZkNode", false, json!({}), false),
        case("ZkNode", true, json!({ "config": { "DigestAuthenticationProvider.enabled": "false" } }), false),
        case("ZkNode", true, json!({ "config": { "enforce.auth.schemes": "digest" } }), false),
        case("Certificate", true, tls("Want"), true),
        case("Certificate", true, tls("None"), false),
        case("Certificate", true, json!({}), false),
        case("Certificate", true, json!({ "tls": { "client": { "secretName": "b" } } }), true),
        case("Certificate", true, json!({ "tls": { "client": {} } }), false),
        (with(json!({ "auth": { "required": true } })), true),
        (with(json!({ "auth": {} })), false),
        (with(json!({ "auth": { "required": true }, "config": { "enforce.auth.schemes": "ip" } })), false),
    ]);
}

#[test]
fn tls_needs_a_side_and_one_issuer_for_each_secret() {
    let tls = |tls| with(json!({ "tls": tls }));
    check(&[
        (tls(json!({ "client": { "secretName": "a" }, "quorum": { "secretName": "a.b" } })), true),
        (tls(json!({ "client": { "secretName": "a", "clientAuth": "None", "plaintext": false } })), true),
        (tls(json!({})), false),
        (tls(json!({ "client": {}, "quorum": {} })), true),
        (tls(json!({ "quorum": { "enabled": false } })), true),
        (tls(json!({ "client": { "clientAuth": "None", "dnsNames": ["b"], "ipAddresses": ["::1"] } })), true),
        (tls(json!({ "client": { "clientAuth": "Need" } })), false),
        (tls(json!({ "client": { "issuerRef": { "name": "x" } } })), false),
        (tls(json!({ "quorum": { "issuerRef": { "name": "x" } } })), false),
    ]);
    let issued =
        |secret: &str, issuer: &str| json!({ "secretName": secret, "issuerRef": { "name": issuer } });
    let spelled =
        json!({ "secretName": "a", "issuerRef": { "name": "x", "kind": "Issuer" }, "dnsNames": ["b"] });
    check(&[
        (tls(json!({ "client": spelled, "quorum": issued("a", "x") })), true),
        (tls(json!({ "client": issued("a", "x"), "quorum": issued("b", "y") })), true),
        (tls(json!({ "client": issued("a", "x"), "quorum": { "secretName": "a" } })), true),
        (tls(json!({ "client": issued("a", "x"), "quorum": issued("a", "y") })), false),
        (tls(json!({ "client": { "secretName": "a", "dnsNames": [] } })), true),
        (tls(json!({ "client": { "secretName": "a", "dnsNames": ["b"] } })), false),
        (tls(json!({ "client": { "secretName": "a", "ipAddresses": ["::1"] } })), false),
    ]);
}

#[test]
fn an_ensemble_has_one_origin_and_keeps_its_ids() {
    let from = |bootstrap| with(json!({ "bootstrap": bootstrap }));
    let old = |first: i32| from(json!({ "ensemble": { "servers": ["server.1=a:1:2"], "firstId": first } }));
    let volumes = |name: &str| from(json!({ "volumes": { "preset": "Bitnami", "name": name } }));
    let (source, file) = (json!({ "destinationPath": "s3://b" }), from(json!({ "file": true })));
    for (new, before, valid) in [
        (old(81), Some(old(81)), true),
        (old(61), Some(old(81)), false),
        (old(5), None, false),
        (old(81), Some(with(json!({}))), false),
        (with(json!({})), Some(old(81)), false),
        (with(json!({})), Some(file), true),
        (volumes("old"), None, true),
        (volumes("zoo"), None, false),
        (from(json!({})), None, false),
        (from(json!({ "file": true, "promote": true })), None, false),
        (from(json!({ "file": true, "backup": { "source": source } })), None, false),
        (from(json!({ "backup": { "source": source, "time": "t", "zxid": "0x1" } })), None, false),
    ] {
        assert_eq!(validate(&new, before.as_ref()).is_empty(), valid, "{:?}", new.spec.bootstrap);
    }
}

#[test]
fn no_edit_makes_members_give_up_their_data_for_a_restore() {
    let restoring = |replaces: Value| {
        with(
            json!({ "bootstrap": { "backup": { "source": { "destinationPath": "s3://b" }, "replaces": replaces } } }),
        )
    };
    check(&[(restoring(json!("a-1")), true), (restoring(json!("../a")), false)]);
    check_changes(&[
        (with(json!({})), restoring(json!("a")), false),
        (restoring(Value::Null), restoring(json!("a")), false),
        (restoring(json!("a")), restoring(json!("b")), false),
        (restoring(json!("a")), restoring(json!("a")), true),
        (restoring(json!("a")), with(json!({})), true),
    ]);
}

/// Fault: a sidecar could read the token with which members take orders.
#[test]
fn no_pod_may_use_a_secret_of_the_operators() {
    let container = |more: Value| {
        let mut container = json!({ "name": "a" });
        container.as_object_mut().expect("an object").extend(more.as_object().expect("fields").clone());
        json!({ "sidecars": [container] })
    };
    let env = |secret: &str| json!([{ "name": "A", "valueFrom": { "secretKeyRef": { "name": secret, "key": "token" } } }]);
    let references = |secret: &str| {
        vec![
            pod(json!({ "env": env(secret) })),
            pod(container(json!({ "env": env(secret) }))),
            pod(container(
                json!({ "envFrom": [{ "configMapRef": { "name": "a" } }, { "secretRef": { "name": secret } }] }),
            )),
            pod(json!({ "volumes": [{ "name": "v", "secret": { "secretName": secret } }] })),
            pod(
                json!({ "volumes": [{ "name": "v", "projected": { "sources": [{ "secret": { "name": secret } }] } }] }),
            ),
            pod(
                json!({ "volumes": [{ "name": "v", "csi": { "driver": "d", "nodePublishSecretRef": { "name": secret } } }] }),
            ),
            pod(json!({ "initContainers": [{ "name": "a", "env": env(secret) }] })),
            pod(json!({ "imagePullSecrets": [{ "name": secret }] })),
            with(json!({ "auth": { "secretName": secret } })),
            with(json!({ "tls": { "client": { "secretName": secret } } })),
            with(json!({ "tls": { "quorum": { "secretName": secret } } })),
        ]
    };
    for (secret, valid) in [("zoo-acts", false), ("other-acts", false), ("acts", true), ("zoo-acts-2", true)]
    {
        check(&references(secret).into_iter().map(|ensemble| (ensemble, valid)).collect::<Vec<_>>());
    }
    let text =
        refusal("{ podTemplate: { sidecars: [{ name: a, envFrom: [{ secretRef: { name: zoo-acts } }] }] } }");
    assert!(text.starts_with("spec.podTemplate.sidecars[0].envFrom[0].secretRef.name: "), "{text}");
    assert!(text.contains("the operator's tokens"), "{text}");
}

/// A mount must hide nothing that the server needs, however its path is written.
#[test]
fn the_server_mounts_volumes_of_the_template_outside_of_its_own_directories() {
    let mount = |name: &str, path: &str| {
        pod(
            json!({ "volumes": [{ "name": "v", "emptyDir": {} }], "volumeMounts": [{ "name": name, "mountPath": path }] }),
        )
    };
    let mut cases = vec![
        (mount("v", "/certs"), true),
        (mount("acts", "/certs"), false),
        (mount("data", "/certs"), false),
    ];
    let free = [
        "/certs/",
        "/etc/ssl/certs",
        "/etc/krb5.conf",
        "/usr/share/a",
        "/var/log",
        "/library",
        "/a/.b/c..d",
        "/var/lib/zoo",
    ];
    let taken = [
        "",
        "/",
        "//",
        "certs",
        "./certs",
        "/a/../etc",
        "/a/.",
        "/..",
        "/a//b",
        "/a:b",
        "/etc",
        "/etc/",
        "/usr",
        "/var",
        "/var/lib",
        "/etc/zookeeper",
        "/etc/zookeeper/zoo.cfg",
        "/etc/zookeeper-acts",
        "/var/lib/zookeeper",
        "/var/lib/zookeeper-log/a",
        "/usr/bin",
        "/usr/bin/zk-server",
        "/lib",
        "/lib64/a",
        "/proc/1",
        "/dev",
    ];
    cases.extend(free.map(|path| (mount("v", path), true)));
    cases.extend(taken.map(|path| (mount("v", path), false)));
    check(&cases);
}

#[test]
fn a_service_takes_what_kubernetes_takes() {
    let service = |service| with(json!({ "service": service }));
    let member = |mut member: Value| {
        member["type"] = member.get("type").cloned().unwrap_or_else(|| "LoadBalancer".into());
        with(json!({ "service": { "perMember": member } }))
    };
    let range = |range| service(json!({ "type": "LoadBalancer", "loadBalancerSourceRanges": [range] }));
    let class = |class| service(json!({ "type": "LoadBalancer", "loadBalancerClass": class }));
    let families = |policy, families| {
        service(json!({ "type": "ClusterIP", "ipFamilyPolicy": policy, "ipFamilies": families }))
    };
    check(&[
        (range("203.0.113.0/24"), true),
        (range("203.0.113.7/32"), true),
        (range("0.0.0.0/0"), true),
        (range("2001:DB8::/64"), true),
        (range("203.0.113.7"), false),
        (range("203.0.113.7/24"), false),
        (range("203.0.113.0/33"), false),
        (range("203.0.113.0/024"), false),
        (range("::ffff:203.0.113.0/120"), false),
        (range("office"), false),
        (service(json!({ "loadBalancerSourceRanges": ["203.0.113.0/24"] })), false),
        (service(json!({ "type": "NodePort", "loadBalancerSourceRanges": ["203.0.113.0/24"] })), false),
        // Helm templates write an empty list like this.
        (service(json!({ "loadBalancerSourceRanges": [], "ipFamilies": [] })), true),
        (class("internal"), true),
        (class("service.k8s.aws/nlb"), true),
        (class(""), false),
        (class("a b"), false),
        (class("a/b/c"), false),
        (service(json!({ "type": "NodePort", "loadBalancerClass": "internal" })), false),
        (service(json!({ "type": "NodePort", "externalTrafficPolicy": "Local" })), true),
        (service(json!({ "externalTrafficPolicy": "Cluster" })), false),
        (service(json!({ "ipFamilyPolicy": "PreferDualStack" })), true),
        (service(json!({ "ipFamilies": ["IPv6"] })), true),
        (service(json!({ "ipFamilies": ["IPv4", "IPv6"] })), false),
        (families("SingleStack", json!(["IPv4"])), true),
        (families("SingleStack", json!(["IPv4", "IPv6"])), false),
        (families("PreferDualStack", json!(["IPv6", "IPv4"])), true),
        (families("RequireDualStack", json!(["IPv4", "IPv4"])), false),
        (families("PreferDualStack", json!(["IPv4"])), false),
        (service(json!({ "labels": { "team": "a", "app.kubernetes.io/part-of": "shop" } })), true),
        (service(json!({ "labels": { "app.kubernetes.io/instance": "a" } })), false),
        (member(json!({ "loadBalancerClass": "internal", "externalTrafficPolicy": "Local" })), true),
        (member(json!({ "type": "NodePort", "externalTrafficPolicy": "Local" })), true),
        (member(json!({ "type": "NodePort", "loadBalancerClass": "internal" })), false),
        (member(json!({ "type": "NodePort", "loadBalancerSourceRanges": ["203.0.113.0/24"] })), false),
        (member(json!({ "loadBalancerSourceRanges": ["203.0.113.7/24"] })), false),
        (member(json!({ "labels": { "app.kubernetes.io/name": "a" } })), false),
        (member(json!({ "annotations": { "host": "zoo-{memberId}.example.com" } })), true),
        (member(json!({ "annotations": { "settings": "{\"a\": {}, \"{id}\": 1}" } })), false),
        (member(json!({ "annotations": { "settings": "{\"id\": {}}" } })), true),
        (member(json!({ "annotations": { "host": "{memberId}.{memberID}.example.com" } })), false),
    ]);
}

#[test]
fn a_new_resource_is_checked() {
    let cases = [
        (with(json!({})), true),
        (with(json!({ "replicas": 1 })), true),
        (with(json!({ "replicas": 7, "observers": 16 })), true),
        (with(json!({ "replaceLostMembersAfter": "1h30m" })), true),
        (with(json!({ "replicas": 2 })), false),
        (with(json!({ "replicas": 4 })), false),
        (with(json!({ "image": "registry.example/zk-server:1" })), true),
        (with(json!({ "image": "local:./target/zk-server" })), true),
        (with(json!({ "image": "" })), false),
        (with(json!({ "image": "zk server" })), false),
        (with(json!({ "storage": { "size": "1.5Ti" } })), true),
        (with(json!({ "storage": { "size": "0" } })), false),
        (with(json!({ "storage": { "size": "0Gi" } })), false),
        (with(json!({ "storage": { "autoExpand": { "max": "10Gi" } } })), true),
        (with(json!({ "storage": { "autoExpand": { "max": "9Gi" } } })), false),
        (with(json!({ "storage": { "autoExpand": { "max": "1Ti", "step": "0" } } })), false),
        (with(json!({ "storage": { "size": "2Ti", "autoExpand": { "max": "1Ti" } } })), false),
        (with(json!({ "config": { "tickTime": "500", "digest.enabled": "false" } })), true),
        (with(json!({ "config": { "4lw.commands.whitelist": "*" } })), true),
        (with(json!({ "config": { "clientPort": "2181" } })), false),
        (with(json!({ "config": { "server.1": "a:1:2" } })), false),
        (with(json!({ "config": { "forceSync": "no" } })), false),
        (with(json!({ "config": { "tickTime": "soon" } })), false),
        (with(json!({ "config": { "snapCount": "-1" } })), false),
        (with(json!({ "config": { "digest.enabled": "maybe" } })), false),
        (with(json!({ "config": { "leaderServes": "no" } })), false),
        (with(json!({ "storage": { "log": { "size": "1Gi" } } })), true),
        (with(json!({ "storage": { "log": { "size": "0" } } })), false),
        (pod(json!({ "labels": { "team": "a" }, "env": [{ "name": "TZ", "value": "UTC" }] })), true),
        (pod(json!({ "labels": { "app.kubernetes.io/name": "a" } })), false),
        (pod(json!({ "annotations": { "zkensemble.dev/revision": "a" } })), false),
        (pod(json!({ "env": [{ "name": "JVMFLAGS", "value": "-Dzookeeper.forceSync=no" }] })), false),
        (pod(json!({ "securityContext": { "runAsUser": 0 } })), false),
        (pod(json!({ "securityContext": { "runAsUser": 0, "runAsNonRoot": false } })), true),
        (pod(json!({ "securityContext": { "runAsUser": 5 } })), true),
        (pod(json!({ "initContainers": [{ "name": "data" }] })), false),
        (pod(json!({ "sidecars": [{ "name": "exporter" }] })), true),
        (pod(json!({ "sidecars": [{ "name": "zookeeper" }] })), false),
        (
            pod(
                json!({ "sidecars": [{ "name": "a", "volumeMounts": [{ "name": "v", "mountPath": "/v" }] }] }),
            ),
            true,
        ),
        (
            pod(
                json!({ "sidecars": [{ "name": "a", "volumeMounts": [{ "name": "acts", "mountPath": "/v" }] }] }),
            ),
            false,
        ),
        (pod(json!({ "volumes": [{ "name": "v", "emptyDir": {} }] })), true),
        (pod(json!({ "volumes": [{ "name": "data", "emptyDir": {} }] })), false),
        (named("a", json!({})), true),
        (named("zoo-2", json!({})), true),
        (named("2-zoo", json!({})), false),
        (named("Zoo", json!({})), false),
        (named("zoo-", json!({})), false),
        (named(&"z".repeat(40), json!({})), true),
        (named(&"z".repeat(41), json!({})), false),
    ];
    check(&cases);
}

#[test]
fn a_change_must_strand_no_data() {
    let size = |size: &str| with(json!({ "storage": { "size": size } }));
    let class = |class: &str| with(json!({ "storage": { "storageClassName": class } }));
    let log = |size: &str| with(json!({ "storage": { "log": { "size": size } } }));
    let alone = |data: &str, log: &str| {
        let log = json!({ "size": "1Gi", "storageClassName": log });
        with(json!({ "replicas": 1, "storage": { "storageClassName": data, "log": log } }))
    };
    let cases = [
        (size("10Gi"), size("20Gi"), true),
        // Fault: after `kubectl zk resize`, the API server refused each apply of the size in Git.
        (size("1Ti"), size("999Gi"), true),
        (class("fast"), class("fast"), true),
        (class("fast"), class("slow"), true),
        (class("fast"), with(json!({})), true),
        (alone("fast", "fast"), alone("fast", "fast"), true),
        (alone("fast", "fast"), alone("slow", "fast"), false),
        (alone("fast", "fast"), alone("fast", "slow"), false),
        (log("1Gi"), log("2Gi"), true),
        (log("2Gi"), log("1Gi"), true),
        (log("2Gi"), with(json!({})), false),
        (with(json!({})), log("2Gi"), false),
        (with(json!({ "clusterDomain": "a.b" })), with(json!({ "clusterDomain": "a.b" })), true),
        (with(json!({ "clusterDomain": "a.b" })), with(json!({})), false),
        (with(json!({ "replicas": 3 })), with(json!({ "replicas": 5 })), true),
        (with(json!({ "replicas": 3 })), with(json!({ "replicas": 4 })), false),
        (with(json!({})), with(json!({ "resync": { "policy": "Manual" } })), true),
    ];
    check_changes(&cases);
}

#[test]
fn a_service_keeps_its_family_and_its_class() {
    let families = |families| with(json!({ "service": { "ipFamilies": families } }));
    let balancer = |class| json!({ "type": "LoadBalancer", "loadBalancerClass": class });
    let service = |class| with(json!({ "service": balancer(class) }));
    let member = |class| with(json!({ "service": { "perMember": balancer(class) } }));
    let typed = |kind| with(json!({ "service": { "type": kind } }));
    check_changes(&[
        (families(json!(["IPv4"])), families(json!(["IPv4"])), true),
        (families(json!(["IPv4"])), families(json!(["IPv6"])), false),
        (families(json!(["IPv4"])), with(json!({})), true),
        (service("a"), service("a"), true),
        (service("a"), service("b"), false),
        (service("a"), typed("LoadBalancer"), false),
        (typed("LoadBalancer"), service("a"), false),
        (service("a"), typed("NodePort"), true),
        (typed("NodePort"), service("b"), true),
        (member("a"), member("b"), false),
        (member("a"), with(json!({})), true),
    ]);
}

#[test]
fn ranges_lengths_and_patterns_are_checked() {
    for spec in [
        json!({ "replicas": 9 }),
        json!({ "replicas": -1 }),
        json!({ "observers": 17 }),
        json!({ "rollout": { "settleSeconds": -1 } }),
        json!({ "rollout": { "drainSeconds": 0 } }),
        json!({ "storage": { "size": "ten" } }),
        json!({ "storage": { "autoExpand": { "max": "much" } } }),
        json!({ "storage": { "autoExpand": { "max": "1Ti", "threshold": 20 } } }),
        json!({ "version": "a b" }),
        json!({ "image": "a".repeat(513) }),
        json!({ "tls": { "quorum": { "secretName": "A b" } } }),
        json!({ "auth": { "secretName": "" } }),
        json!({ "clusterDomain": "a..b" }),
        json!({ "service": { "labels": { "team": "a team" } } }),
        json!({ "service": { "labels": { "team": "-a" } } }),
        json!({ "replaceLostMembersAfter": "soon" }),
        json!({ "replaceLostMembersAfter": "30" }),
        json!({ "replaceLostMembersAfter": "10m1h" }),
    ] {
        let ensemble = with(spec.clone());
        assert!(!validate(&ensemble, None).is_empty(), "{spec} is out of range");
    }
}

fn refusal(spec: &str) -> String {
    let text = format!(
        "apiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nmetadata: {{ name: zoo }}\nspec: {spec}\n"
    );
    let error = match strict::read(&text) {
        Ok(ensemble) => ReadError::Invalid(validate(&ensemble, None)),
        Err(error) => error,
    };
    error.to_string()
}

/// Fault: `2Gb` was accepted, and no member came.
#[test]
fn an_amount_is_what_kubernetes_can_read() {
    let good = ["2Gi", "500m", "0.5", "1.", ".5", "+1", "1e3", "1E", "1.5E-2", "128974848", "100Ei"];
    let bad = ["2Gb", "2GB", "2 Gi", "", "Gi", ".", "2gi", "2Ki5", "1e", "e3", "1.2.3", "2\u{661}"];
    for amount in good.iter().chain(&bad) {
        check(&[(with(json!({ "resources": { "limits": { "memory": amount } } })), good.contains(amount))]);
    }
}

#[test]
fn a_name_is_needed_and_cannot_change() {
    let nameless = ZkEnsemble { metadata: Default::default(), ..with(json!({})) };
    let refusal = |new, old| ReadError::Invalid(validate(new, old)).to_string();
    assert!(refusal(&nameless, None).starts_with("metadata.name: must be a DNS label"));
    let (new, old) = (named("other", json!({})), with(json!({})));
    assert_eq!(refusal(&new, Some(&old)), "metadata.name: is immutable");
}

#[test]
fn a_refusal_names_the_field_and_says_what_to_write() {
    assert_eq!(refusal("{ replica: 3 }"), "spec.replica: unknown field");
    assert_eq!(refusal("{ rollout: { settle: 3 } }"), "spec.rollout.settle: unknown field");
    assert_eq!(
        refusal("{ config: { tickTime: 500 } }"),
        "spec.config.tickTime: must be a string; write it in quotes: \"500\""
    );
    assert_eq!(refusal("{ replicas: many }"), "spec.replicas: must be of type integer");
    assert_eq!(
        refusal("{ replicas: 4 }"),
        "spec.replicas: must be odd: an even number of voters tolerates no more failures than one voter fewer"
    );
    assert_eq!(
        refusal("{ config: { snapCount: \"0\" } }"),
        "spec.config: snapCount must be a whole number from 2 to 999999999"
    );
    let amount =
        refusal("{ podTemplate: { sidecars: [{ name: a, resources: { requests: { cpu: one } } }] } }");
    assert!(
        amount
            .starts_with("spec.podTemplate.sidecars[0].resources.requests.cpu: 'one' does not match pattern"),
        "{amount}"
    );
    assert_eq!(
        refusal("{ service: { loadBalancerSourceRanges: [203.0.113.0/24] } }"),
        "spec.service.loadBalancerSourceRanges: may only be used with type LoadBalancer"
    );
    assert_eq!(
        refusal("{ service: { perMember: { type: ClusterIP } } }"),
        "spec.service.perMember.type: must be NodePort or LoadBalancer, is \"ClusterIP\""
    );
    assert_eq!(
        refusal("{ replicas: 9, observers: 20 }").lines().map(str::trim).collect::<BTreeSet<_>>(),
        ["spec.observers: must be at most 16, is 20", "spec.replicas: must be at most 7, is 9"].into()
    );
}

#[test]
fn another_resource_is_refused_as_such() {
    let error = strict::read("apiVersion: v1\nkind: ConfigMap\n").expect_err("not an ensemble").to_string();
    assert!(error.contains("\"v1\" and \"ConfigMap\""), "{error}");
}

#[test]
fn the_examples_are_valid_and_the_api_server_would_take_them() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let files = std::fs::read_dir(folder).expect("the examples").map(|entry| entry.expect("an entry").path());
    let resources: Vec<_> = files.filter(|path| path.extension().is_some_and(|end| end == "yaml")).collect();
    assert!(!resources.is_empty());
    for path in resources {
        let text = std::fs::read_to_string(&path).expect("a readable example");
        // Objects of other kinds may follow the ensemble.
        let text = text.split_once("\n---\n").map_or(text.as_str(), |(first, _)| first);
        let ensemble = strict::read(text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        assert_eq!(validate(&ensemble, None), [], "{}", path.display());
    }
}

/// Fault: the last of two keys of one name counted, in silence.
#[test]
fn a_key_that_is_there_twice_is_refused() {
    let twice = refusal("{ replicas: 3, replicas: 5 }");
    assert!(twice.contains("duplicate") && twice.contains("replicas"), "{twice}");
}

/// Fault: what is below `metadata` was not looked at, so that a misspelt `annotations` was dropped, and whatever was wrong
/// with a value was said to be wrong with `spec`.
#[test]
fn metadata_is_read_as_strictly_as_the_rest() {
    let refusal = |metadata: &str| {
        let text = format!(
            "apiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nmetadata: {metadata}\nspec: {{}}\n"
        );
        strict::read(&text).expect_err("the metadata is wrong").to_string()
    };
    assert_eq!(refusal("{ name: zoo, anotations: { a: b } }"), "metadata.anotations: unknown field");
    assert_eq!(
        refusal("{ name: zoo, annotations: { zkensemble.dev/pause: true } }"),
        "metadata.annotations.zkensemble.dev/pause: must be a string; write it in quotes: \"true\""
    );
}

#[test]
fn a_value_of_the_right_type_that_is_no_value_of_its_field_is_named_with_it() {
    let refused = refusal("{ storage: { reclaimPolicy: Foo } }");
    assert!(refused.starts_with("spec.storage.reclaimPolicy: ") && refused.contains("Foo"), "{refused}");
    assert!(refusal("{ replicas: 3000000000 }").starts_with("spec.replicas: "));
}

/// Fault: a status that was saved with the resource counted as current.
#[test]
fn a_status_in_the_file_is_not_read() {
    let text = "apiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nmetadata: { name: zoo, uid: x }\nspec: {}\n\
                status: { observedGeneration: 7 }\n";
    let ensemble = strict::read(text).unwrap_or_else(|error| panic!("what kubectl saved is valid: {error}"));
    assert!(ensemble.status.is_none());
}

#[test]
fn the_api_server_refuses_amounts_that_kubernetes_cannot_read() {
    let schema = generate::schema();
    let spec = &schema["properties"]["spec"]["properties"];
    let sidecar = &spec["podTemplate"]["properties"]["sidecars"]["items"]["properties"];
    for resources in [&spec["resources"], &sidecar["resources"]] {
        let amount = &resources["properties"]["limits"]["additionalProperties"];
        assert!(
            amount["pattern"].as_str().is_some_and(|pattern| pattern.contains("[KMGTPE]i")),
            "{resources}"
        );
    }
    let port = &sidecar["livenessProbe"]["properties"]["httpGet"]["properties"]["port"];
    assert_eq!((&port["x-kubernetes-int-or-string"], &port["pattern"]), (&json!(true), &Value::Null));
}

#[test]
fn adding_sasl_users_locks_out_no_application_with_the_password_of_a_zknode() {
    let auth = |auth| with(json!({ "auth": auth }));
    let before = auth(json!({ "required": true }));
    check_changes(&[
        (before.clone(), auth(json!({ "required": true, "secretName": "a" })), false),
        (
            before.clone(),
            auth(json!({ "required": true, "secretName": "a", "alsoAccept": ["ZkNode"] })),
            true,
        ),
        (before, auth(json!({ "secretName": "a" })), true),
    ]);
}
