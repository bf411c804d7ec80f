//! Tests of the Kubernetes objects that the planner renders.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zk_crd::strict;
use zk_member_api::Zxid;

use super::*;
use crate::membership::MemberId;
use crate::revision::Revision;
use crate::template::transition::{TransitionLevel, TransitionStage};

/// A spec that asks for every object and sets every field.
const EVERYTHING: &str = "observers: 1, resources: { limits: { memory: 1Gi } }, metrics: { podMonitor: true }, \
    storage: { storageClassName: fast, log: { size: 1Gi, storageClassName: faster } }, \
    networkPolicy: { enabled: true, clients: [{ podSelector: {} }] }, \
    service: { type: LoadBalancer, trafficDistribution: PreferClose, labels: { a: b }, annotations: { a: b }, loadBalancerClass: c, \
      loadBalancerSourceRanges: [10.0.0.0/8], externalTrafficPolicy: Local, ipFamilyPolicy: RequireDualStack, ipFamilies: [IPv6, IPv4], \
      perMember: { type: LoadBalancer, labels: { a: b }, annotations: { a: b }, loadBalancerClass: c, \
        loadBalancerSourceRanges: [10.0.0.0/8], externalTrafficPolicy: Local } }, \
    tls: { client: { secretName: c }, quorum: { secretName: q } }, auth: { secretName: a }, \
    podTemplate: { labels: { a: b }, annotations: { c: d }, nodeSelector: { e: f }, tolerations: [{ operator: Exists }], \
      affinity: { nodeAffinity: {} }, priorityClassName: high, imagePullSecrets: [{ name: s }], env: [{ name: A, value: b }], \
      topologySpreadConstraints: [{ maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway }], \
      sidecars: [{ name: side, image: i }], volumes: [{ name: v, emptyDir: {} }, \
        { name: w, projected: { sources: [{ secret: { name: s } }] } }, { name: x, csi: { driver: d, volumeAttributes: { a: b } } }], \
      volumeMounts: [{ name: w, mountPath: /certs }], initContainers: [{ name: first, image: i }], \
      schedulerName: s, runtimeClassName: r, serviceAccountName: a, dnsPolicy: ClusterFirst, dnsConfig: { searches: [a] }, \
      hostAliases: [{ ip: 10.0.0.1, hostnames: [a] }], \
      securityContext: { fsGroup: 2000, sysctls: [{ name: a, value: b }] } }";

fn ensemble(spec: &str) -> Ensemble {
    let text = format!(
        "apiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nmetadata: {{ name: zoo, namespace: n, uid: u-1 }}\nspec: {{ {spec} }}"
    );
    Ensemble::from(&strict::read(&text).expect("a valid ensemble"))
}

fn desired_state(ensemble: &Ensemble) -> DesiredState<'_> {
    DesiredState {
        ensemble,
        revision: Revision::of(ensemble),
        server_image: ServerImage::default(),
        layout: Layout::Cluster { namespace: "n".to_owned(), domain: ensemble.spec.cluster_domain.clone() },
        members: Membership::wanted(&ensemble.spec),
        unprovisioned: Vec::new(),
        record: None,
        hints: None,
        secure: false,
        assigned_ids: false,
        avoided_node: None,
        has_unready_voter: false,
        serving_unready: Vec::new(),
        access: Access::decide(ensemble, Default::default(), &crate::Policies::default()),
        client_ca: None,
    }
}

fn everything(desired_state: &DesiredState<'_>) -> Vec<Manifest> {
    let pending = PendingRestarts([(MemberId(2), "u-2".to_owned())].into());
    let sets = Component::ALL.map(|component| stateful_set(desired_state, component, None, &pending));
    let secret = token_secret(desired_state, "t");
    let services = desired_state.member_services();
    desired_state.manifests().into_iter().chain(services).chain(sets).chain([secret]).collect()
}

/// Reads the body as a `K`. Fields that `K` does not know are lost.
fn known<K: Serialize + DeserializeOwned>(body: &Value) -> Value {
    let typed: K = serde_json::from_value(body.clone()).unwrap_or_else(|error| panic!("{error}: {body:#}"));
    serde_json::to_value(typed).expect("JSON")
}

#[test]
fn all_objects_and_new_pvcs_inherit_metadata_and_no_template_changes() {
    let inherited = "inheritedMetadata: { labels: { a: all, team: t }, annotations: { a: all, cost: c } }";
    let (plain, with) = (ensemble(EVERYTHING), ensemble(&format!("{EVERYTHING}, {inherited}")));
    assert_eq!(Revision::of(&plain), Revision::of(&with));
    let inherits = |before: &Value, after: &Value| {
        for (field, key, value) in [("labels", "team", "t"), ("annotations", "cost", "c")] {
            let (own, all) = (&before["metadata"][field], &after["metadata"][field]);
            assert!(all[key] == value && all["a"].is_string(), "{after}");
            assert!(own.as_object().into_iter().flatten().all(|(key, value)| all[key] == *value), "{after}");
        }
    };
    for (before, after) in everything(&desired_state(&plain)).iter().zip(everything(&desired_state(&with))) {
        inherits(&before.body, &after.body);
        let (before, after) = (&before.body["spec"], &after.body["spec"]);
        assert_eq!((&before["template"], &before["selector"]), (&after["template"], &after["selector"]));
        for (at, claim) in before["volumeClaimTemplates"].as_array().into_iter().flatten().enumerate() {
            inherits(claim, &after["volumeClaimTemplates"][at]);
        }
    }
}

#[test]
fn every_field_of_every_object_is_one_its_kind_knows() {
    let ensemble = ensemble(EVERYTHING);
    for manifest in everything(&desired_state(&ensemble)) {
        let known = match manifest.kind.kind {
            "ConfigMap" => known::<ConfigMap>(&manifest.body),
            "NetworkPolicy" => known::<NetworkPolicy>(&manifest.body),
            // The type belongs to the Prometheus operator and is not in this crate.
            "PodMonitor" => manifest.body.clone(),
            "PodDisruptionBudget" => known::<PodDisruptionBudget>(&manifest.body),
            "Secret" => known::<Secret>(&manifest.body),
            "Service" => known::<Service>(&manifest.body),
            "ServiceAccount" => known::<ServiceAccount>(&manifest.body),
            "StatefulSet" => known::<StatefulSet>(&manifest.body),
            other => panic!("{other} is checked against nothing"),
        };
        assert_eq!(known, manifest.body, "{} {}", manifest.kind.kind, manifest.name);
        let owner = &manifest.body["metadata"]["ownerReferences"][0];
        assert_eq!((&owner["uid"], &owner["controller"]), (&json!("u-1"), &json!(true)), "{}", manifest.name);
    }
}

/// Guards against selectors that select nothing, or that use labels that change.
#[test]
fn selectors_match_the_pods_they_mean_and_rest_on_labels_that_never_change() {
    let ensemble = ensemble("observers: 1");
    let all = everything(&desired_state(&ensemble));
    let pods: Vec<&Value> = all
        .iter()
        .filter(|m| m.kind.kind == "StatefulSet")
        .map(|set| &set.body["spec"]["template"]["metadata"]["labels"])
        .collect();
    let mut met = 0;
    // A member's own Service selects by the label that Kubernetes gives its pod, and has a test of its own.
    for manifest in all.iter().filter(|manifest| !manifest.name.starts_with("zoo-member-")) {
        let selector = &manifest.body["spec"]["selector"];
        let selector = selector.get("matchLabels").unwrap_or(selector);
        let Some(wanted) = selector.as_object() else { continue };
        let matched: Vec<bool> =
            pods.iter().map(|labels| wanted.iter().all(|(key, value)| labels[key] == *value)).collect();
        let expected = match (manifest.kind.kind, manifest.name.as_str()) {
            ("Service", _) => [true, true],
            (_, "zoo-observer") => [false, true],
            _ => [true, false],
        };
        assert_eq!(matched, expected, "{} {}", manifest.kind.kind, manifest.name);
        let constant = ["app.kubernetes.io/name", INSTANCE, "app.kubernetes.io/component"];
        assert!(wanted.keys().all(|key| constant.contains(&key.as_str())), "{selector}");
        met += 1;
    }
    assert_eq!(met, 5, "two sets, two Services and a budget select");
}

#[test]
fn a_budget_keeps_the_quorum_and_a_single_voter_has_none() {
    let budget = |replicas: i32| {
        let ensemble = ensemble(&format!("replicas: {replicas}"));
        let all = desired_state(&ensemble).manifests();
        all.iter()
            .find(|m| m.kind.kind == "PodDisruptionBudget")
            .map(|m| m.body["spec"]["minAvailable"].clone())
    };
    assert_eq!([budget(1), budget(3), budget(5)], [None, Some(json!(2)), Some(json!(4))]);
}

/// Fault: a new member without a vote was among the pods that the disruption budget counts, and two of three voters
/// could be evicted.
#[test]
fn a_member_without_a_vote_is_listed_for_its_own_sake_and_counts_for_nothing() {
    let ensemble = ensemble("replicas: 5");
    let members = Membership {
        voters: (1..=3).map(MemberId).collect(),
        observers: [MemberId(4)].into(),
        version: Zxid(0x2_0000_0010),
    };
    let committed = members.without(MemberId(4));
    let found = |members: &Membership| {
        let record = Some(MembershipRecord { members: committed.clone(), begun: true });
        let all = DesiredState { record, members: members.clone(), ..desired_state(&ensemble) }.manifests();
        let of = |kind: &str, name: &str| {
            all.iter().find(|m| m.kind.kind == kind && m.name == name).map(|m| m.body.clone()).expect(kind)
        };
        let lines =
            of("ConfigMap", "zoo-members")["data"]["zoo.cfg.dynamic"].as_str().expect("text").to_owned();
        (of("PodDisruptionBudget", "zoo")["spec"]["minAvailable"].clone(), lines)
    };
    let (budget, lines) = found(&members);
    assert_eq!(budget, json!(3));
    assert!(lines.contains("server.4=") && lines.contains(":observer;"), "{lines}");
    // Members have version 200000010 on disk, in which server 4 is no member. That is the newer one.
    assert!(lines.ends_with("\nversion=20000000f\n"), "{lines}");
    let (budget, lines) = found(&committed);
    assert_eq!(budget, json!(2));
    assert!(!lines.contains("server.4=") && lines.ends_with("\nversion=200000010\n"), "{lines}");
}

#[test]
fn a_change_of_the_template_makes_settings_of_its_own_and_the_members_stay() {
    let (one, two) = (ensemble("replicas: 3"), ensemble("replicas: 3, config: { tickTime: '1000' }"));
    let configs = |ensemble| {
        let all = desired_state(ensemble).manifests();
        all.into_iter()
            .filter(|m| m.kind.kind == "ConfigMap")
            .map(|m| (m.name.clone(), m))
            .collect::<Vec<_>>()
    };
    let (one, two) = (configs(&one), configs(&two));
    assert_ne!(one[0].0, two[0].0);
    assert!(two[0].1.body["data"]["zoo.cfg"].as_str().is_some_and(|text| text.contains("\ntickTime=1000\n")));
    assert_eq!(one[1], two[1]);
    let lines = one[1].1.body["data"]["zoo.cfg.dynamic"].as_str().expect("text");
    assert!(
        lines.starts_with(
            "server.1=zoo-0.zoo-headless.n.svc.cluster.local:2888:3888:participant;0.0.0.0:2181\n"
        ),
        "{lines}"
    );
}

#[test]
fn a_record_is_read_back_and_one_that_cannot_be_is_an_error() {
    let ensemble = ensemble("observers: 1");
    let record = MembershipRecord { members: Membership::wanted(&ensemble.spec), begun: true };
    let manifest =
        DesiredState { record: Some(record.clone()), ..desired_state(&ensemble) }.members_manifest();
    let mut config: ConfigMap = serde_json::from_value(manifest.body).expect("a ConfigMap");
    assert_eq!(recorded(&config).expect("a record"), Some(record));
    assert_eq!(recorded(&ConfigMap::default()).expect("nothing"), None);
    config.data.get_or_insert_default().insert("record.json".to_owned(), "{".to_owned());
    assert!(recorded(&config).is_err(), "an ensemble with data must never be taken for a new one");
}

/// Guards against ordinals that are sorted as text, and against pods of another ensemble whose name begins in the same
/// way.
#[test]
fn a_pod_is_told_by_its_ordinal_and_its_set() {
    let member = |pod| member_of_pod(("zoo", 0), pod).map(|id| id.0);
    assert_eq!([member("zoo-0"), member("zoo-10"), member("zoo-observer-2")], [Some(1), Some(11), Some(103)]);
    assert_eq!([member("zoo-two-0"), member("zoo-"), member("zoo-+1"), member("other-0")], [None; 4]);
}

/// The user's additions are in the template, and the operator's fields are unchanged.
#[test]
fn pods_have_what_was_added_to_them() {
    let ensemble = ensemble(EVERYTHING);
    let set = stateful_set(&desired_state(&ensemble), Component::Voter, None, &PendingRestarts::default());
    let template = &set.body["spec"]["template"];
    let names = |list: &Value| -> Vec<String> {
        let items = list.as_array().expect("a list").iter();
        items.map(|item| item["name"].as_str().expect("a name").to_owned()).collect()
    };
    assert_eq!(names(&template["spec"]["containers"]), ["zookeeper", "side"]);
    assert_eq!(
        names(&template["spec"]["volumes"]),
        ["config", "acts", "operator-administrator", "tls-client", "tls-quorum", "auth", "v", "w", "x"]
    );
    assert_eq!(names(&template["spec"]["initContainers"]), ["first"]);
    let mounts = template["spec"]["containers"][0]["volumeMounts"].as_array().expect("a list");
    assert_eq!(mounts.last(), Some(&json!({ "name": "w", "mountPath": "/certs" })));
    assert_eq!(template["metadata"]["labels"]["a"], "b");
    assert_eq!(template["spec"]["serviceAccountName"], "a");
    let affinity = &template["spec"]["affinity"];
    let terms = affinity["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"].as_array();
    let keys: Vec<_> =
        terms.into_iter().flatten().map(|term| &term["podAffinityTerm"]["topologyKey"]).collect();
    assert_eq!((&affinity["nodeAffinity"], keys), (&json!({}), vec![&json!(spread::HOST), &json!(ZONE)]));
    let selector = &template["spec"]["topologySpreadConstraints"][0]["labelSelector"]["matchLabels"];
    assert_eq!(selector["app.kubernetes.io/component"], "voter");
    assert_eq!(set.body["spec"]["volumeClaimTemplates"][1]["metadata"]["name"], "log");
}

/// OpenShift refuses pods that set their own user ids.
#[test]
fn users_and_groups_are_the_operators_the_resources_or_the_clusters() {
    let context = |assigned_ids: bool, spec: &str| {
        let ensemble = ensemble(spec);
        let desired_state = DesiredState { assigned_ids, ..desired_state(&ensemble) };
        let set = stateful_set(&desired_state, Component::Observer, None, &PendingRestarts::default());
        set.body["spec"]["template"]["spec"]["securityContext"].clone()
    };
    let ids = |context: &Value| ["runAsUser", "runAsGroup", "fsGroup"].map(|id| context[id].as_i64());
    let own = "podTemplate: { securityContext: { fsGroup: 2000, fsGroupChangePolicy: OnRootMismatch } }";
    assert_eq!(ids(&context(false, "")), [Some(1000); 3]);
    assert_eq!(ids(&context(true, "")), [None; 3]);
    assert_eq!(ids(&context(false, own)), [Some(1000), Some(1000), Some(2000)]);
    assert_eq!(ids(&context(true, own)), [None, None, Some(2000)]);
    let merged = context(true, own);
    assert_eq!(merged["fsGroupChangePolicy"], "OnRootMismatch");
    assert_eq!(merged["runAsNonRoot"], true);
}

/// Fault: the kubelet evicted members first, because their pods requested nothing.
#[test]
fn a_member_requests_something_unless_the_resource_says_what() {
    let resources = |spec: &str| {
        let ensemble = ensemble(spec);
        let set =
            stateful_set(&desired_state(&ensemble), Component::Voter, None, &PendingRestarts::default());
        set.body["spec"]["template"]["spec"]["containers"][0]["resources"].clone()
    };
    assert_eq!(resources(""), json!({ "requests": { "cpu": "100m", "memory": "128Mi" } }));
    assert_eq!(resources("resources: {}"), json!({}));
    assert_eq!(resources("resources: { limits: { memory: 1Gi } }"), json!({ "limits": { "memory": "1Gi" } }));
}

/// Guards against an operator that writes without end, or restarts members, because an amount is written in another
/// form.
#[test]
fn an_amount_in_another_form_is_the_same_template() {
    let revision = |cpu: &str| Revision::of(&ensemble(&format!("resources: {{ limits: {{ cpu: {cpu} }} }}")));
    assert_eq!(revision("'1'"), revision("1000m"));
    assert_ne!(revision("'1'"), revision("'2'"));
}

/// Services send clients to ports that members serve, and the NetworkPolicy allows the connections.
#[test]
fn clients_are_sent_to_the_ports_that_speak_as_they_do() {
    let ports = |spec: &str| {
        let ensemble = ensemble(spec);
        let all = desired_state(&ensemble).manifests();
        let of = |kind: &str, pointer: &str| -> Vec<u64> {
            let found = all.iter().find(|m| m.kind.kind == kind && m.name == "zoo").expect(kind);
            let ports = found.body.pointer(pointer).and_then(Value::as_array).expect("ports").iter();
            ports.map(|port| port["port"].as_u64().expect("a number")).collect()
        };
        [of("Service", "/spec/ports"), of("NetworkPolicy", "/spec/ingress/2/ports")]
    };
    assert_eq!(ports("replicas: 3"), [[2181]; 2]);
    assert_eq!(ports("tls: { client: { secretName: a } }"), [[2181, 2281]; 2]);
    // The first port accepts TLS then. Until the members restart, it is the only port.
    let closed = "tls: { client: { secretName: a, plaintext: false } }";
    assert_eq!(ports(closed), [[2181, 2281]; 2]);
    // Members have both ports until they restart, and lose the second one by one.
    let plain = ensemble("");
    let pod = |ensemble: &Ensemble| {
        let set = stateful_set(&desired_state(ensemble), Component::Voter, None, &PendingRestarts::default());
        serde_json::from_value(set.body["spec"]["template"]["spec"].clone()).expect("a PodSpec")
    };
    let secure = has_secure_port(&pod(&ensemble(closed)));
    assert!(secure && !has_secure_port(&pod(&plain)));
    let all = DesiredState { secure, ..desired_state(&plain) }.manifests();
    let service = all.iter().find(|m| m.kind.kind == "Service" && m.name == "zoo").expect("it exists");
    let left = service.body["spec"]["ports"].as_array().expect("ports").iter();
    assert_eq!(
        left.map(|port| port["name"].as_str().expect("a name")).collect::<Vec<_>>(),
        ["client", "secure-client"]
    );
}

fn services(desired_state: &DesiredState<'_>) -> BTreeMap<String, Value> {
    let all = everything(desired_state).into_iter().filter(|m| m.kind.kind == "Service");
    all.map(|m| (m.name, m.body)).collect()
}

/// Guards against a Service that leads to another member than its host name says, and against one that loses its
/// address while its member exists.
#[test]
fn each_member_has_a_service_of_its_own_until_it_has_left() {
    let spec = |replicas| {
        ensemble(&format!(
            "replicas: {replicas}, observers: 1, tls: {{ client: {{ secretName: a }} }}, \
             service: {{ perMember: {{ type: NodePort, labels: {{ team: a }}, annotations: {{ host: 'zk{{memberId}}.example.com' }} }} }}"
        ))
    };
    let three = spec(3);
    let all = services(&desired_state(&three));
    let names = ["zoo", "zoo-headless", "zoo-member-1", "zoo-member-101", "zoo-member-2", "zoo-member-3"];
    assert_eq!(all.keys().collect::<Vec<_>>(), names);
    for (name, host, pod) in [
        ("zoo-member-1", "zk1.example.com", "zoo-0"),
        ("zoo-member-3", "zk3.example.com", "zoo-2"),
        ("zoo-member-101", "zk101.example.com", "zoo-observer-0"),
    ] {
        let (metadata, spec) = (&all[name]["metadata"], &all[name]["spec"]);
        assert_eq!(metadata["annotations"]["host"], host);
        assert_eq!(
            (&metadata["labels"]["team"], &metadata["labels"][INSTANCE]),
            (&json!("a"), &json!("zoo"))
        );
        let selector = json!({
            "app.kubernetes.io/name": "zkensemble", INSTANCE: "zoo", "statefulset.kubernetes.io/pod-name": pod,
        });
        assert_eq!(spec["selector"], selector);
        assert_eq!((&spec["type"], &spec["ports"]), (&json!("NodePort"), &all["zoo"]["spec"]["ports"]));
    }
    // Members 2 and 3 are leaving or joining.
    let one = spec(1);
    let leaving = DesiredState { members: Membership::wanted(&three.spec), ..desired_state(&one) };
    assert_eq!(services(&leaving).len(), names.len());
    let coming = DesiredState { members: Membership::wanted(&one.spec), ..desired_state(&three) };
    assert_eq!(services(&coming).len(), names.len());
    assert_eq!(services(&desired_state(&one)).len(), names.len() - 2);
}

/// Guards against members that find each other through IPv4 only, while clients connect through IPv6.
#[test]
fn all_services_have_the_same_ip_families() {
    let families = |spec: &str| {
        let ensemble = ensemble(&format!("service: {{ perMember: {{ type: NodePort }}, {spec} }}"));
        let all = services(&desired_state(&ensemble));
        let mut found: Vec<Value> = all
            .values()
            .map(|body| json!([body["spec"].get("ipFamilyPolicy"), body["spec"].get("ipFamilies")]))
            .collect();
        found.dedup();
        assert_eq!((all.len(), found.len()), (5, 1), "{found:?}");
        found.remove(0)
    };
    assert_eq!(families(""), json!([null, null]));
    assert_eq!(families("ipFamilyPolicy: PreferDualStack"), json!(["PreferDualStack", null]));
    let both = "ipFamilyPolicy: RequireDualStack, ipFamilies: [IPv6, IPv4]";
    assert_eq!(families(both), json!(["RequireDualStack", ["IPv6", "IPv4"]]));
    // A Service that had both families would keep the policy for both, and the API server would refuse the list.
    assert_eq!(families("ipFamilies: [IPv6]"), json!(["SingleStack", ["IPv6"]]));
}

/// Members reload the files of a Secret. So a new certificate in the same Secret does not change the template, but
/// another Secret does.
#[test]
fn each_step_to_tls_is_a_template_of_its_own() {
    let ensemble = ensemble("tls: { quorum: { secretName: q } }");
    let mut revisions: Vec<Revision> = TransitionLevel::ALL
        .into_iter()
        .map(|step| Revision::at(&ensemble, TransitionStage::tls(step)))
        .collect();
    assert_eq!(revisions[0], Revision::of(&self::ensemble("tls: { quorum: { enabled: false } }")));
    assert_eq!(revisions[3], Revision::of(&ensemble));
    revisions.dedup();
    assert_eq!(revisions.len(), 4);
    let settings = |step| {
        let desired_state = DesiredState {
            revision: Revision::at(&ensemble, TransitionStage::tls(step)),
            ..desired_state(&ensemble)
        };
        let template = config_map::template(&desired_state);
        template.body["data"]["zoo.cfg"].as_str().expect("text").to_owned()
    };
    assert!(!settings(TransitionLevel::Off).contains("ssl"));
    let (accepts, dials) = (settings(TransitionLevel::Accepted), settings(TransitionLevel::Preferred));
    assert!(accepts.contains("\nsslQuorum=false\nportUnification=true\n"), "{accepts}");
    assert!(dials.contains("\nsslQuorum=true\nportUnification=true\n"), "{dials}");
    assert!(dials.contains("\nssl.quorum.keyStore.location=/etc/zookeeper-tls-quorum/tls.crt\n"), "{dials}");
    assert!(settings(TransitionLevel::Required).contains("\nsslQuorum=true\nportUnification=false\n"));
    // The pod says whose certificate its admin port shows, so that the operator sends its token to no one else.
    for step in TransitionLevel::ALL {
        let desired_state = DesiredState {
            revision: Revision::at(&ensemble, TransitionStage::tls(step)),
            ..desired_state(&ensemble)
        };
        let pod: Pod =
            serde_json::from_value(pod::template(&desired_state, Component::Voter)).expect("a template");
        let secure = settings(step).contains("\nadmin.portUnification=true\n");
        assert_eq!(
            (admin_secret(&pod), secure),
            if step == TransitionLevel::Off { (None, false) } else { (Some("q"), true) }
        );
    }
}

#[test]
fn a_certificate_has_the_names_of_each_use_of_its_secret() {
    let specs = |spec: &str| -> Vec<Value> {
        let ensemble = ensemble(spec);
        desired_state(&ensemble)
            .certificates()
            .into_iter()
            .map(|mut found| found.body["spec"].take())
            .collect()
    };
    assert_eq!(specs("tls: { quorum: { secretName: q } }"), Vec::<Value>::new());
    let apart =
        specs("tls: { client: { secretName: c }, quorum: { secretName: q, issuerRef: { name: ca } } }");
    let [quorum] = &apart[..] else { panic!("{apart:?}") };
    assert_eq!(quorum["dnsNames"], json!(["*.zoo-headless.n.svc.cluster.local"]));
    assert_eq!(quorum["issuerRef"], json!({ "name": "ca", "kind": "Issuer", "group": "cert-manager.io" }));
    let shared = specs(
        "replicas: 1, clusterDomain: d, service: { perMember: { type: NodePort } }, tls: { quorum: { secretName: s }, \
         client: { secretName: s, issuerRef: { name: ca }, dnsNames: [example.com], ipAddresses: [192.0.2.1] } }",
    );
    let [both] = &shared[..] else { panic!("{shared:?}") };
    let names = "*.zoo-headless.n *.zoo-headless.n.svc *.zoo-headless.n.svc.d example.com zoo \
        zoo-headless zoo-headless.n zoo-headless.n.svc zoo-headless.n.svc.d \
        zoo-member-1 zoo-member-1.n zoo-member-1.n.svc zoo-member-1.n.svc.d zoo.n zoo.n.svc zoo.n.svc.d";
    assert_eq!(both["dnsNames"], json!(names.split(' ').collect::<Vec<_>>()));
    assert_eq!(both["ipAddresses"], json!(["192.0.2.1"]));
}
