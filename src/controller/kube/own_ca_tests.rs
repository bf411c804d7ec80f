//! The Secrets of the operator's CA, against the fake API server.

use serde_json::{Value, json};

use super::ReconcileMemory;
use super::fake::FakeApi;

const SECRET: &str = "/api/v1/namespaces/n/secrets/zoo.tls-acts";
const COPY: &str = "/api/v1/namespaces/n/secrets/zoo.tls-copy-acts";
const PUBLISHED: &str = "/api/v1/namespaces/n/configmaps/zoo.ca";

fn contents(api: &FakeApi) -> [Value; 2] {
    [SECRET, COPY].map(|path| api.get(path)["data"].clone())
}

#[tokio::test]
async fn a_deleted_or_edited_secret_comes_back_with_the_same_keys() {
    let (api, mut memory) = (FakeApi::start(), ReconcileMemory::default());
    let zoo = api.ensemble("zoo", "");
    for _ in 0..2 {
        api.cluster.reconcile(&zoo, &mut memory).await.expect("a reconcile");
    }
    let first = contents(&api);
    assert!(first[0]["tls.key"].is_string() && first[1]["ca.json"].is_string());

    // Each of these reconciles is the first of a new process.
    for path in [SECRET, COPY] {
        api.delete(path);
        api.reconcile(&zoo).await.expect("a reconcile");
        assert_eq!(contents(&api), first, "{path}");
    }
    let mut edited = api.get(SECRET);
    edited["data"] = json!({ "ca.json": "e30=", "tls.crt": "" });
    api.put(SECRET, edited);
    api.reconcile(&zoo).await.expect("a reconcile");
    assert_eq!(contents(&api), first);

    api.delete(SECRET);
    api.delete(COPY);
    api.cluster.reconcile(&zoo, &mut memory).await.expect("a reconcile");
    assert_eq!(contents(&api), first);
}

#[tokio::test]
async fn the_ca_is_published_only_while_clients_get_its_certificate() {
    let api = FakeApi::start();
    api.reconcile(&api.ensemble("zoo", "")).await.expect("a reconcile");
    let status =
        api.reconcile(&api.ensemble("zoo", "tls: { client: {} }")).await.expect("a reconcile").status;
    let authority = status.ca_certificate.expect("a CA");
    assert!(authority.starts_with("-----BEGIN CERTIFICATE-----") && !authority.contains("KEY"));
    assert_eq!(api.get(PUBLISHED)["data"], json!({ "ca.crt": authority }));

    let status = api.reconcile(&api.ensemble("zoo", "")).await.expect("a reconcile").status;
    assert_eq!((status.ca_certificate, api.has(PUBLISHED)), (None, false));
}

#[tokio::test]
async fn an_ensemble_that_needs_no_ca_gets_none() {
    for spec in ["tls: { quorum: { enabled: false } }", "tls: { quorum: { secretName: theirs } }"] {
        let api = FakeApi::start();
        api.reconcile(&api.ensemble("zoo", spec)).await.expect("a reconcile");
        assert!(!api.has(SECRET) && !api.has(COPY), "{spec}");
    }
}

#[tokio::test]
async fn the_copy_outlives_the_resource_exactly_if_the_data_does() {
    let api = FakeApi::start();
    for (policy, is_owned) in [("Retain", false), ("Delete", true), ("Retain", false)] {
        api.reconcile(&api.ensemble("zoo", &format!("storage: {{ reclaimPolicy: {policy} }}")))
            .await
            .expect("a reconcile");
        assert_eq!(
            [SECRET, COPY].map(|path| api.get(path)["metadata"]["ownerReferences"].is_array()),
            [true, is_owned]
        );
    }
}

#[tokio::test]
async fn a_lost_ca_that_clients_know_is_reported() {
    let api = FakeApi::start();
    let mut zoo = api.ensemble("zoo", "tls: { client: {} }");
    for _ in 0..2 {
        zoo.status = Some(api.reconcile(&zoo).await.expect("a reconcile").status);
    }
    assert!(!api.event_reasons().contains(&"CaLost".to_owned()));

    api.delete(SECRET);
    api.delete(COPY);
    api.reconcile(&zoo).await.expect("a reconcile");
    assert!(api.event_reasons().contains(&"CaLost".to_owned()));
}

#[tokio::test]
async fn a_tls_secret_of_a_user_without_its_files_is_named() {
    let api = FakeApi::start();
    let secret = json!({ "metadata": { "name": "theirs" }, "data": { "cert.pem": "" } });
    api.put("/api/v1/namespaces/n/secrets/theirs", secret);
    let zoo = api.ensemble("zoo", "tls: { client: { secretName: theirs } }");
    api.reconcile(&zoo).await.expect("a reconcile");

    let status = json!(api.reconcile(&zoo).await.expect("a reconcile").status).to_string();
    assert!(status.contains("Secret theirs is invalid (it has no key tls.crt)"), "{status}");
}

/// Fault: after a renewal with the wrong key, the status stayed ready although no member could have started.
#[tokio::test]
async fn a_key_that_does_not_fit_its_certificate_is_named_in_the_next_reconcile() {
    let (api, mut memory) = (FakeApi::start(), ReconcileMemory::default());
    let mut issued = Vec::new();
    for name in ["a", "b"] {
        api.reconcile(&api.ensemble(name, "")).await.expect("a reconcile");
        issued.push(api.get(&SECRET.replace("zoo", name))["data"].clone());
    }
    let zoo = api.ensemble("zoo", "tls: { client: { secretName: theirs } }");

    for (owner_of_key, is_named) in [(0, false), (0, false), (1, true), (0, false)] {
        let mut files = issued[0].clone();
        files["tls.key"] = issued[owner_of_key]["tls.key"].clone();
        api.put(
            "/api/v1/namespaces/n/secrets/theirs",
            json!({ "metadata": { "name": "theirs" }, "data": files }),
        );

        let status =
            json!(api.cluster.reconcile(&zoo, &mut memory).await.expect("a reconcile").status).to_string();
        assert_eq!(status.contains("is not for the key in tls.key"), is_named, "{status}");
    }
}
