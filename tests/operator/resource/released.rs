//! A resource that any build has stored is read whole. `tests/samples/README.md` lists the samples.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use zk_controller::local::validate;
use zk_crd::{ZkEnsemble, ZkNode};

/// Asserts that `new` has each value of `old`.
fn assert_keeps(new: &Value, old: &Value, path: &str) {
    match old {
        Value::Object(fields) => {
            fields.iter().for_each(|(key, old)| assert_keeps(&new[key], old, &format!("{path}.{key}")))
        }
        Value::Array(items) => items
            .iter()
            .enumerate()
            .for_each(|(at, old)| assert_keeps(&new[at], old, &format!("{path}[{at}]"))),
        _ => assert_eq!(new, old, "{path}"),
    }
}

#[test]
fn no_field_is_lost() {
    let old: Value = serde_yaml::from_str(include_str!("released.yaml")).expect("YAML");
    let read: ZkEnsemble = serde_json::from_value(old.clone()).expect("an ensemble");
    assert_keeps(&json!(read), &old, "");
}

/// Each object in the samples of clusters, with the commit that has stored it.
fn stored_objects() -> Vec<(String, Value)> {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples/cluster");
    let mut objects = Vec::new();
    for folder in std::fs::read_dir(samples).expect("the samples") {
        let folder = folder.expect("a sample");
        let commit = folder.file_name().display().to_string();
        let lines = std::fs::read_to_string(folder.path().join("objects.jsonl")).expect("its objects");
        objects.extend(lines.lines().map(|line| (commit.clone(), serde_json::from_str(line).expect("JSON"))));
    }
    objects
}

#[test]
fn each_stored_resource_keeps_its_fields_and_stays_valid() {
    let mut kinds = BTreeSet::new();
    for (commit, stored) in stored_objects() {
        let kind = stored["kind"].as_str().expect("a kind");
        let read = match kind {
            "ZkEnsemble" => {
                let ensemble: ZkEnsemble = serde_json::from_value(stored.clone()).expect(&commit);
                assert_eq!(validate(&ensemble, Some(&ensemble)), [], "{commit}");
                json!(ensemble)
            }
            "ZkNode" => json!(serde_json::from_value::<ZkNode>(stored.clone()).expect(&commit)),
            _ => continue,
        };

        for part in ["spec", "status"] {
            assert_keeps(&read[part], &stored[part], &format!("{commit}: {kind}.{part}"));
        }
        kinds.insert(kind.to_owned());
    }
    assert_eq!(kinds.len(), 2, "{kinds:?}");
}
