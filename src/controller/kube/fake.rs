//! An API server for tests. It stores what is written, and answers the requests of reconciles. No controller works on its
//! objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::{Method, StatusCode, Uri};
use axum::response::Json;
use kube::Client;
use kube::runtime::reflector;
use parking_lot::Mutex;
use serde_json::{Value, json};
use zk_crd::ZkEnsemble;

use super::{Cluster, UpgradeSlots};

/// Objects by their paths.
type Objects = Arc<Mutex<BTreeMap<String, Value>>>;

pub(super) struct FakeApi {
    objects: Objects,
    pub(super) cluster: Cluster,
}

impl FakeApi {
    /// The first reconcile of an operator, or why any part of it failed.
    pub(super) async fn reconcile(
        &self,
        ensemble: &ZkEnsemble,
    ) -> Result<super::ReconcileResult, super::Error> {
        let mut result = self.cluster.reconcile(ensemble, &mut super::ReconcileMemory::default()).await?;
        result.failure.take().map_or(Ok(result), Err)
    }

    pub(super) fn start() -> Self {
        let objects = Objects::default();
        let client = Client::new(Router::new().fallback(answer).with_state(objects.clone()), "n");
        let cluster =
            Cluster::new(client, reflector::store().0, Arc::default(), Arc::new(UpgradeSlots::new(1)));
        Self { objects, cluster }
    }

    /// Creates the resource `name` with this spec, which is YAML.
    pub(super) fn ensemble(&self, name: &str, spec: &str) -> ZkEnsemble {
        let text = format!(
            "{{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: {{ name: {name}, namespace: n, uid: uid-of-{name} }}, \
             spec: {{ {spec} }} }}"
        );
        let ensemble: ZkEnsemble = zk_crd::strict::sample(&text).expect("an ensemble");
        self.put(&format!("/apis/zkensemble.dev/v1alpha1/namespaces/n/zkensembles/{name}"), json!(ensemble));
        ensemble
    }

    pub(super) fn put(&self, path: &str, object: Value) {
        self.objects.lock().insert(path.to_owned(), object);
    }

    pub(super) fn delete(&self, path: &str) {
        self.objects.lock().remove(path);
    }

    /// Null if there is no such object.
    pub(super) fn get(&self, path: &str) -> Value {
        self.objects.lock().get(path).cloned().unwrap_or_default()
    }

    pub(super) fn has(&self, path: &str) -> bool {
        self.objects.lock().contains_key(path)
    }

    /// Kinds and names of the objects whose owner is the ensemble `name`.
    pub(super) fn owned(&self, name: &str) -> Vec<String> {
        let all = self.objects.lock();
        let owned = all.iter().filter(|(_, object)| object["metadata"]["ownerReferences"][0]["name"] == name);
        owned.map(|(path, _)| path.rsplitn(3, '/').take(2).collect::<Vec<_>>().join(" ")).collect()
    }

    pub(super) fn event_reasons(&self) -> Vec<String> {
        let all = self.objects.lock();
        let events = all.iter().filter(|(path, _)| path.contains("/events/"));
        events.filter_map(|(_, event)| Some(event["reason"].as_str()?.to_owned())).collect()
    }

    /// A condition in the status that was published for `name`, as its status, reason and message.
    pub(super) fn condition(&self, name: &str, kind: &str) -> [String; 3] {
        let path = format!("/apis/zkensemble.dev/v1alpha1/namespaces/n/zkensembles/{name}");
        let resource = self.objects.lock()[&path].clone();
        let conditions = resource["status"]["conditions"].as_array().expect("conditions").clone();
        let found = conditions.iter().find(|condition| condition["type"] == kind).expect(kind);
        ["status", "reason", "message"].map(|field| found[field].as_str().unwrap_or_default().to_owned())
    }
}

fn failure(code: StatusCode, reason: &str) -> (StatusCode, Json<Value>) {
    let code_number = code.as_u16();
    let body = json!({ "apiVersion": "v1", "kind": "Status", "status": "Failure", "message": reason, "reason": reason, "code": code_number });
    (code, Json(body))
}

fn merge(into: &mut Value, patch: Value) {
    match patch {
        Value::Object(fields) => {
            if !into.is_object() {
                *into = json!({});
            }
            for (name, value) in fields {
                merge(&mut into[name], value);
            }
        }
        other => *into = other,
    }
}

/// Whether an object has all labels of a selector such as `a=b,c=d`.
fn selected(object: &Value, selector: &str) -> bool {
    let mut pairs = selector.split(',').filter_map(|pair| pair.split_once('='));
    pairs.all(|(key, value)| object["metadata"]["labels"][key] == value)
}

async fn answer(
    State(objects): State<Objects>,
    method: Method,
    uri: Uri,
    Query(query): Query<BTreeMap<String, String>>,
    body: Bytes,
) -> (StatusCode, Json<Value>) {
    // Lets other tasks run between two requests, as on a network.
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    let path = uri.path();
    let place = path.split_once("/namespaces/").map_or(
        // Nodes and volumes have no namespace.
        path.strip_prefix("/api/v1/").map_or(0, |rest| rest.split('/').count() + 1),
        |(_, rest)| rest.split('/').count(),
    );
    let mut objects = objects.lock();
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    match (method.as_str(), place) {
        ("GET", _) if path == "/apis" => (StatusCode::OK, Json(json!({ "groups": [] }))),
        ("GET", 3) => match objects.get(path) {
            Some(object) => (StatusCode::OK, Json(object.clone())),
            None => failure(StatusCode::NOT_FOUND, "NotFound"),
        },
        ("GET", _) => {
            let selector = query.get("labelSelector").map_or("", String::as_str);
            let inside = objects.iter().filter(|(other, _)| other.starts_with(&format!("{path}/")));
            let items: Vec<&Value> =
                inside.map(|(_, object)| object).filter(|o| selected(o, selector)).collect();
            (
                StatusCode::OK,
                Json(json!({ "apiVersion": "v1", "kind": "List", "metadata": {}, "items": items })),
            )
        }
        ("POST", 2) => {
            let name = body["metadata"]["name"].as_str().unwrap_or_default();
            let path = format!("{path}/{name}");
            if objects.contains_key(&path) {
                return failure(StatusCode::CONFLICT, "AlreadyExists");
            }
            objects.insert(path, body.clone());
            (StatusCode::CREATED, Json(body))
        }
        ("PATCH", _) => {
            let object = objects.entry(path.trim_end_matches("/status").to_owned()).or_default();
            merge(object, body);
            (StatusCode::OK, Json(object.clone()))
        }
        ("DELETE", 3) => match objects.remove(path) {
            Some(object) => (StatusCode::OK, Json(object)),
            None => failure(StatusCode::NOT_FOUND, "NotFound"),
        },
        _ => failure(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed"),
    }
}
