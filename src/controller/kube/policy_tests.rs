//! Tests whom the NetworkPolicy admits after whole reconciles, and what the status says about it.

use serde_json::{Value, json};
use zk_crd::{ZkEnsemble, ZkEnsembleStatus};

use super::fake::FakeApi;

const POLICIES: &str = "/apis/networking.k8s.io/v1/namespaces/n/networkpolicies";
const LISTED: &str = "clients: [{ podSelector: { matchLabels: { a: b } } }]";
const TENANT: &str = "tenants: [{ namespace: team, path: /team }]";

fn path(name: &str) -> String {
    format!("{POLICIES}/{name}")
}

/// An ensemble whose stored status has no record of a policy.
fn upgraded(api: &FakeApi, spec: &str) -> ZkEnsemble {
    let mut zoo = api.ensemble("zoo", spec);
    zoo.status =
        serde_json::from_value(json!({ "rollout": { "revision": "0123456789" } })).expect("a status");
    zoo
}

/// Reconciles twice, each time as a new process, so that only the status carries a decision.
async fn settle(api: &FakeApi, zoo: &mut ZkEnsemble) -> ZkEnsembleStatus {
    for _ in 0..2 {
        zoo.status = Some(api.reconcile(zoo).await.expect("a reconcile").status);
    }
    zoo.status.clone().unwrap_or_default()
}

/// The peers that may connect to a TCP port. None stands for any address.
fn admitted(api: &FakeApi, port: u64) -> Option<Vec<Value>> {
    let covers = |entry: &Value| {
        let first = entry["port"].as_u64().unwrap_or_default();
        entry["protocol"] == "TCP" && (first..=entry["endPort"].as_u64().unwrap_or(first)).contains(&port)
    };

    let mut peers = Vec::new();
    for rule in api.get(&path("zoo"))["spec"]["ingress"].as_array()? {
        if rule["ports"].as_array().expect("ports").iter().any(covers) {
            peers.extend(rule["from"].as_array()?.iter().cloned());
        }
    }
    Some(peers)
}

fn members() -> Value {
    let labels = json!({ "app.kubernetes.io/name": "zkensemble", "app.kubernetes.io/instance": "zoo" });
    json!({ "podSelector": { "matchLabels": labels } })
}

/// Fault: any pod reached every port of a default ensemble.
#[tokio::test]
async fn a_new_ensemble_admits_its_namespace_or_its_list_and_its_tenants() {
    let namespace = json!({ "podSelector": {} });
    let listed = json!({ "podSelector": { "matchLabels": { "a": "b" } } });
    let names = json!({ "key": "kubernetes.io/metadata.name", "operator": "In", "values": ["team"] });
    let tenant = json!({ "namespaceSelector": { "matchExpressions": [names] } });

    for (spec, clients) in [
        (String::new(), Some(vec![namespace.clone()])),
        ("networkPolicy: { enabled: true }".to_owned(), Some(vec![namespace.clone()])),
        (TENANT.to_owned(), Some(vec![namespace, tenant.clone()])),
        (format!("{TENANT}, networkPolicy: {{ {LISTED} }}"), Some(vec![listed.clone(), tenant])),
        (format!("{TENANT}, networkPolicy: {{ enabled: true, {LISTED} }}"), Some(vec![listed])),
        ("service: { type: NodePort }".to_owned(), None),
    ] {
        let api = FakeApi::start();
        let status = settle(&api, &mut api.ensemble("zoo", &spec)).await;

        assert_eq!(admitted(&api, 2181), clients, "{spec}");
        assert_eq!([2888, 3888].map(|port| admitted(&api, port)), [(); 2].map(|()| Some(vec![members()])));
        assert_eq!((admitted(&api, 8080), admitted(&api, 9000)), (None, Some(Vec::new())), "{spec}");
        assert!(admitted(&api, 15008).is_none_or(|peers| peers.contains(&members())), "{spec}");

        let is_told = status.open.iter().any(|open| open == "client ports to any address");
        assert_eq!((is_told, status.close_command), (clients.is_none(), None), "{spec}");
    }
}

#[tokio::test]
async fn an_upgraded_ensemble_keeps_all_clients_until_the_patch_of_its_status() {
    let ignored = format!("{LISTED}, egress: true");
    for policy in ["", "enabled: false", "enabled: true", &ignored, &format!("enabled: false, {ignored}")] {
        let api = FakeApi::start();
        let mut zoo = upgraded(&api, &format!("networkPolicy: {{ {policy} }}"));
        let status = settle(&api, &mut zoo).await;

        assert_eq!((admitted(&api, 2181), admitted(&api, 2888)), (None, Some(vec![members()])), "{policy}");
        assert_eq!(admitted(&api, 9000).is_none(), policy != "enabled: true", "a sidecar with {policy}");
        assert_eq!(api.get(&path("zoo"))["spec"]["policyTypes"], json!(["Ingress"]), "{policy}");

        let command = status.close_command.expect("a command").command;
        let patch: Value = serde_json::from_str(command.split('\'').nth(1).expect("a patch")).expect("JSON");
        zoo.spec.network_policy.mode =
            serde_json::from_value(patch["spec"]["networkPolicy"]["mode"].clone()).expect("a mode");
        let closed = settle(&api, &mut zoo).await;

        assert!(admitted(&api, 2181).is_some() && closed.close_command.is_none(), "{policy}");
        assert_eq!(closed.rollout.revision, status.rollout.revision, "no member restarts");
    }
}

#[tokio::test]
async fn the_default_policy_yields_to_an_earlier_one_that_limits_the_members_or_has_its_name() {
    let others = json!({ "matchLabels": { "app": "other" } });
    let by_pod_label = json!({ "matchExpressions": [{ "key": "team", "operator": "In", "values": ["a"] }] });
    for (name, selector, direction, yields) in [
        ("deny", json!({}), "Ingress", true),
        ("team", by_pod_label, "Ingress", true),
        ("zoo", others.clone(), "Ingress", true),
        ("other", others, "Ingress", false),
        ("outgoing", json!({}), "Egress", false),
    ] {
        let api = FakeApi::start();
        let spec = json!({ "podSelector": selector, "policyTypes": [direction] });
        api.put(&path(name), json!({ "metadata": { "name": name }, "spec": spec }));
        let status = settle(&api, &mut upgraded(&api, "podTemplate: { labels: { team: a } }")).await;

        let has_own = api.owned("zoo").contains(&"zoo networkpolicies".to_owned());
        let is_told = status.open.contains(&format!("what the NetworkPolicy {name} admits"));
        assert_eq!((has_own, is_told), (!yields, yields), "{name}");
    }
}

/// Velero restores the objects without their owners, and the resource without its status.
#[tokio::test]
async fn a_default_policy_without_its_owner_is_adopted() {
    let api = FakeApi::start();
    settle(&api, &mut api.ensemble("zoo", "")).await;
    let mut orphan = api.get(&path("zoo"));
    orphan["metadata"]["ownerReferences"] = json!([]);
    api.put(&path("zoo"), orphan);

    let status = settle(&api, &mut api.ensemble("zoo", "")).await;

    assert!(api.owned("zoo").contains(&"zoo networkpolicies".to_owned()));
    assert!(!status.open.concat().contains("NetworkPolicy"), "{:?}", status.open);
}

#[tokio::test]
async fn a_migration_opens_the_election_port_only_for_an_old_server_with_a_higher_id() {
    for (id, is_open) in [(1, false), (200, true)] {
        let api = FakeApi::start();
        let spec = format!("bootstrap: {{ ensemble: {{ servers: ['server.{id}=old:2888:3888;2181'] }} }}");
        settle(&api, &mut api.ensemble("zoo", &spec)).await;
        assert_eq!((admitted(&api, 3888).is_none(), admitted(&api, 2888).is_none()), (is_open, false));
    }
}

#[tokio::test]
async fn the_status_lists_what_the_spec_leaves_open() {
    let all =
        "all ports to any address, clients without authentication, clients without TLS, members without TLS";
    let closed = "tls: { client: { secretName: c, plaintext: false }, quorum: { secretName: q } }";
    for (spec, open) in
        [("networkPolicy: { mode: Disabled }, tls: { quorum: { enabled: false } }", all), (closed, "")]
    {
        let api = FakeApi::start();
        assert_eq!(settle(&api, &mut api.ensemble("zoo", spec)).await.open.join(", "), open);
    }
}
