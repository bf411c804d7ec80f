use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;

use axum::Router;
use axum::extract::Query;
use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};

use super::*;

const SECRET: &str = "hunter2-hunter2";

fn sidecar() -> Value {
    json!({
        "name": "side", "image": "i",
        "command": ["sh", "-c", format!("curl -u me:{SECRET}")],
        "args": [format!("--password={SECRET}"), "--key", SECRET, format!("-p{SECRET}"), format!("--token {SECRET}")],
        "env": [{ "name": "PASSWORD", "value": SECRET }, { "name": "HOST", "valueFrom": {} }],
        "lifecycle": { "preStop": { "exec": { "command": ["leave", SECRET] } } },
        "livenessProbe": { "httpGet": { "port": 1, "path": format!("/live?t={SECRET}"), "httpHeaders": [{ "name": "A", "value": SECRET }] } },
    })
}

fn ensemble() -> Value {
    let annotations = json!({ "example.com/check": SECRET, "zkensemble.dev/fence": "[2]" });
    let volume =
        json!({ "name": "vault", "csi": { "driver": "d", "volumeAttributes": { "token": SECRET } } });
    json!({
        "metadata": { "name": "zoo", "annotations": annotations, "managedFields": [{ "manager": SECRET }] },
        "spec": {
            "image": "example.com/zk-server:1",
            "config": { "DigestAuthenticationProvider.superDigest": format!("super:{SECRET}") },
            "podTemplate": { "sidecars": [sidecar()], "initContainers": [sidecar()], "volumes": [volume] },
            "backup": { "destinationPath": format!("https://a.blob.core.windows.net/c?sig={SECRET}") },
        },
    })
}

/// The objects of the ensemble, and those of a Helm release with the same name.
fn objects(kind: &str) -> Vec<Value> {
    let object = |name: &str, manager: &str, mut rest: Value| {
        rest["metadata"] =
            json!({ "name": name, "namespace": "n", "labels": { INSTANCE: "zoo", MANAGED_BY: manager } });
        rest
    };
    let event = |kind: &str, name: &str, message: &str| json!({ "metadata": {}, "involvedObject": { "kind": kind, "name": name }, "message": message });
    let server = json!({ "name": CONTAINER, "image": "i", "command": ["zk-server", "start"] });
    let restarted = json!({ "name": "side", "restartCount": 2, "ready": true, "image": "i", "imageID": "i" });
    let pod = json!({ "spec": { "containers": [server, sidecar()] }, "status": { "containerStatuses": [restarted] } });
    let settings = format!("tickTime=2000\nDigestAuthenticationProvider.superDigest=super:{SECRET}\n");
    match kind {
        "statefulsets" => vec![object("zoo", OPERATOR, json!({})), object("zoo-broker", "Helm", json!({}))],
        "configmaps" => vec![
            object("zoo-1", OPERATOR, json!({ "data": { "zoo.cfg": settings } })),
            object("zoo.origin", OPERATOR, json!({ "data": { "origin.json": ensemble().to_string() } })),
            object("zoo-broker", "Helm", json!({ "data": { "password": "neighbour" } })),
        ],
        "pods" => vec![
            object("zoo-0", OPERATOR, pod.clone()),
            object("zoo-broker-0", "Helm", pod),
            json!({ "metadata": { "name": "op", "namespace": "ops", "labels": { "app.kubernetes.io/name": OPERATOR } } }),
        ],
        "events" => vec![
            event("ZkEnsemble", "zoo", "of the resource"),
            event("Pod", "zoo-2", &format!("hook [leave {SECRET}] of a deleted pod")),
            event("Pod", "zoo-broker-0", "neighbour"),
            event("Pod", "zoo-client", "neighbour"),
            event("ZkEnsemble", "zoo-two", "neighbour"),
            event("Deployment", "zoo", "neighbour"),
        ],
        _ => Vec::new(),
    }
}

const OPERATOR_LOG: &str = r#"T T INFO pass: step done namespace=n ensemble=zoo kind=text
T T WARN pass: neighbour namespace=other ensemble=zoo error="x namespace=n ensemble=zoo y"
T T INFO pass: neighbour namespace=n ensemble=zoo-two
T T INFO pass: neighbour ensemble=zoo
T {"message":"step done","namespace":"n","ensemble":"zoo","kind":"json"}
T {"message":"neighbour namespace=n ensemble=zoo ","namespace":"other","ensemble":"zoo"}
T T WARN watch: neighbour"#;

async fn answer(uri: Uri, Query(query): Query<BTreeMap<String, String>>) -> Result<String, StatusCode> {
    let selector = query.get("labelSelector").map_or("", String::as_str);
    let selected = |object: &Value| {
        let mut pairs = selector.split(',').filter_map(|pair| pair.split_once('='));
        pairs.all(|(key, value)| object["metadata"]["labels"][key] == value)
    };
    Ok(match uri.path().rsplit('/').take(2).collect::<Vec<_>>()[..] {
        ["zoo", "zkensembles"] => ensemble().to_string(),
        ["log", "op"] => OPERATOR_LOG.to_owned(),
        ["log", "zoo-0"] if query["container"] == "side" => format!("logged in with {SECRET}"),
        ["log", "zoo-0"] => "serving".to_owned(),
        ["log", _] => "neighbour".to_owned(),
        [kind, _] => {
            let items: Vec<Value> = objects(kind).into_iter().filter(selected).collect();
            json!({ "metadata": {}, "items": items }).to_string()
        }
        _ => return Err(StatusCode::NOT_FOUND),
    })
}

/// Writes a report over a file that all users may read. Returns its files by their names.
async fn report() -> BTreeMap<String, String> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    file.as_file().set_permissions(std::fs::Permissions::from_mode(0o644)).expect("a mode");
    let cluster = Cluster::of(Router::new().fallback(answer));
    let read = async |pod: &str, port: u16, path: &str| {
        anyhow::ensure!(path != "/metrics", "no answer");
        Ok(format!("{pod}:{port}{path}"))
    };
    let warnings = write(&cluster, read, "zoo", Some(file.path().into()), Timestamp::UNIX_EPOCH).await;
    assert_eq!(warnings.expect("a report"), ["the report lacks metrics.txt of zoo-0: no answer"]);
    assert_eq!(file.as_file().metadata().expect("a file").permissions().mode() & 0o777, 0o600);
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file.as_file()));
    let files = archive.entries().expect("entries").map(|entry| {
        let entry = entry.expect("an entry");
        let name = entry.path().expect("a path").iter().skip(1).collect::<PathBuf>().display().to_string();
        (name, std::io::read_to_string(entry).expect("text"))
    });
    files.collect()
}

/// Faults: the report had the arguments of a sidecar, and the objects, events and logs of other applications.
#[tokio::test]
async fn a_report_has_no_secret_and_nothing_of_others() {
    for (name, text) in report().await {
        let whole = format!("{name}: {text}");
        assert!(["hunter2", "neighbour", "broker"].iter().all(|word| !whole.contains(word)), "{whole}");
    }
}

/// Faults: `spec.image` caused a panic, and a pod with a sidecar had no log.
#[tokio::test]
async fn a_report_has_what_a_diagnosis_needs() {
    let files = report().await;
    for (name, parts) in [
        (
            "ensemble.yaml",
            &["example.com/zk-server:1", "[2]", "PASSWORD", "valueFrom", "--password=(left out)", "--key"][..],
        ),
        ("objects/pods.yaml", &["- start"]),
        ("objects/configmaps.yaml", &["tickTime=2000"]),
        ("events.yaml", &["of the resource", "of a deleted pod"]),
        ("members/zoo-0/member.json", &["zoo-0:8080/commands/member"]),
        ("members/zoo-0/log.txt", &["serving"]),
        ("members/zoo-0/side/log-before.txt", &["logged in with (left out)"]),
        ("operators/op/log.txt", &["kind=text", "json"]),
        ("missing.txt", &["members/zoo-0/metrics.txt: "]),
    ] {
        assert!(parts.iter().all(|part| files[name].contains(part)), "{name}: {}", files[name]);
    }
}
