//! Tests that a reconcile neither deletes an object without a proof nor gives it to the garbage collector.

use kube::runtime::reflector::store::Writer;
use kube::runtime::watcher::Event;
use serde_json::{Value, json};
use zk_crd::{PAUSE, ZkEnsemble};
use zk_plan::template::objects::{AGENT, DesiredState};
use zk_plan::{Ensemble, History, Layout, MemberId, Membership, Revision, Timestamp};

use super::agents::{Agents, Deployed};
use super::apply::LastApplied;
use super::fake::FakeApi;

const RESOURCE: &str = "/apis/zkensemble.dev/v1alpha1/namespaces/n/zkensembles/zoo";
const PVCS: &str = "persistentvolumeclaims";
const HOST: &str = "kubernetes.io/hostname";
const DELETE: &str = "storage: { reclaimPolicy: Delete }";

fn path(plural: &str, name: &str) -> String {
    format!("/api/v1/namespaces/n/{plural}/{name}")
}

/// Stores an object with the labels of the ensemble `zoo`, and without an owner.
fn labelled(api: &FakeApi, plural: &str, name: &str, mut object: Value) {
    let metadata = &mut object["metadata"];
    (metadata["name"], metadata["namespace"], metadata["uid"]) = (name.into(), "n".into(), name.into());
    metadata["labels"]["app.kubernetes.io/name"] = "zkensemble".into();
    metadata["labels"]["app.kubernetes.io/instance"] = "zoo".into();
    api.put(&path(plural, name), object);
}

/// The ensemble with the default policy. The operator takes no steps for it.
fn paused(api: &FakeApi) -> ZkEnsemble {
    let mut zoo = api.ensemble("zoo", "");
    zoo.metadata.annotations = Some([(PAUSE.to_owned(), "true".to_owned())].into());
    zoo
}

async fn reconcile(api: &FakeApi, zoo: &ZkEnsemble) {
    api.reconcile(zoo).await.expect("a reconcile");
}

fn owners(api: &FakeApi, pvc: &str) -> Vec<Value> {
    let owners = api.get(&path(PVCS, pvc))["metadata"]["ownerReferences"].take();
    owners.as_array().into_iter().flatten().map(|owner| owner["uid"].clone()).collect()
}

/// Fault: the operator deleted every ConfigMap with the labels of an old revision, also a user's copy.
#[tokio::test]
async fn objects_of_other_owners_stay_although_they_have_the_labels() {
    let api = FakeApi::start();
    let settings = json!({ "metadata": { "labels": { "zkensemble.dev/revision": "old" } } });
    labelled(&api, "configmaps", "copy", settings);
    labelled(&api, "services", "extra", json!({}));
    reconcile(&api, &api.ensemble("zoo", "")).await;
    assert!(api.has(&path("configmaps", "copy")) && api.has(&path("services", "extra")));
}

/// Fault: without its ConfigMap, a migrated ensemble followed the old ensemble again.
#[tokio::test]
async fn the_status_renews_a_deleted_record_if_a_pvc_is_left() {
    for has_pvc in [true, false] {
        let api = FakeApi::start();
        let mut zoo = api.ensemble("zoo", "");
        let configuration = json!({ "version": "0x100000007", "voters": [1, 2, 3], "observers": [] });
        let status =
            json!({ "observedGeneration": 1, "configuration": configuration, "members": [{ "id": 1 }] });
        zoo.status = serde_json::from_value(status).expect("a status");
        if has_pvc {
            labelled(&api, PVCS, "data-zoo-0", json!({}));
        }
        reconcile(&api, &zoo).await;
        let members = api.get(&path("configmaps", "zoo-members"))["data"]["zoo.cfg.dynamic"].to_string();
        assert_eq!(members.contains("version=100000007"), has_pvc, "{members}");
    }
}

#[tokio::test]
async fn a_deployment_of_another_owner_stays_although_its_pod_looks_like_an_agent() {
    let (api, other) = (FakeApi::start(), "/apis/apps/v1/namespaces/n/deployments/other");
    api.put(other, json!({ "metadata": { "name": "other" } }));
    let zoo = api.ensemble("zoo", "");
    let desired_state = DesiredState {
        ensemble: &Ensemble::from(&zoo),
        revision: Revision::default(),
        server_image: zk_plan::ServerImage::default(),
        layout: Layout::Cluster { namespace: "n".to_owned(), domain: "d".to_owned() },
        members: Membership::default(),
        unprovisioned: Vec::new(),
        record: None,
        hints: None,
        secure: false,
        assigned_ids: false,
        avoided_node: None,
        has_unready_voter: false,
        serving_unready: Vec::new(),
        access: zk_plan::Access::default(),
        client_ca: None,
    };
    let pod = serde_json::from_value(json!({ "metadata": { "labels": { AGENT: "other" } } })).expect("a pod");
    Agents::new(&api.cluster, &zoo, &desired_state, &[pod], &mut Deployed::default()).remove_others().await;
    assert!(api.has(other));
}

/// Fault: the operator withdrew each large PVC that waited for its volume, also one that was to get a snapshot's data.
#[tokio::test]
async fn a_pending_pvc_that_a_user_made_stays() {
    let api = FakeApi::start();
    let cases = [
        ("backups", "storageClassName", json!("slow")),
        ("data-zoo-0", "dataSource", json!({ "kind": "VolumeSnapshot", "name": "old" })),
        ("data-zoo-1", "selector", json!({ "matchLabels": { "disk": "old" } })),
    ];
    for (name, field, value) in &cases {
        let spec = json!({ "resources": { "requests": { "storage": "1Ti" } }, *field: value });
        labelled(&api, PVCS, name, json!({ "spec": spec, "status": { "phase": "Pending" } }));
    }
    reconcile(&api, &api.ensemble("zoo", "")).await;
    assert_eq!(cases.map(|(name, ..)| api.has(&path(PVCS, name))), [true; 3]);
}

/// Fault: the StatefulSet owned the PVCs, so its deletion deleted all data.
#[tokio::test]
async fn the_pvcs_follow_the_policy_of_the_resource_even_while_it_is_paused() {
    let api = FakeApi::start();
    labelled(&api, PVCS, "data-zoo-0", json!({}));
    reconcile(&api, &api.ensemble("zoo", DELETE)).await;
    let set = api.get("/apis/apps/v1/namespaces/n/statefulsets/zoo");
    let policy = json!({ "whenDeleted": "Retain", "whenScaled": "Retain" });
    assert_eq!(set["spec"]["persistentVolumeClaimRetentionPolicy"], policy);
    assert_eq!(owners(&api, "data-zoo-0"), ["uid-of-zoo"]);
    reconcile(&api, &paused(&api)).await;
    assert_eq!(owners(&api, "data-zoo-0"), [""; 0]);
}

/// After `kubectl delete --cascade=orphan`, an owner that a late reconcile adds would cost the PVC.
#[tokio::test]
async fn an_outdated_resource_takes_no_pvc() {
    for (field, value) in [
        (
            "/metadata",
            json!({ "name": "zoo", "uid": "uid-of-zoo", "deletionTimestamp": "2026-01-01T00:00:00Z" }),
        ),
        ("/metadata/uid", json!("another")),
        ("/spec/storage/reclaimPolicy", json!("Retain")),
    ] {
        let api = FakeApi::start();
        labelled(&api, PVCS, "data-zoo-0", json!({}));
        let (outdated, mut present) = (api.ensemble("zoo", DELETE), api.get(RESOURCE));
        *present.pointer_mut(field).expect(field) = value;
        api.put(RESOURCE, present);
        reconcile(&api, &outdated).await;
        assert_eq!(owners(&api, "data-zoo-0"), [""; 0], "{field}");
    }
}

/// Fault: a volume counted as lost when the node in its PVC's annotation was gone, although other nodes could use it.
#[tokio::test]
async fn a_volume_is_lost_only_by_the_affinity_of_its_persistent_volume() {
    let api = FakeApi::start();
    api.put("/api/v1/nodes/one", json!({ "metadata": { "name": "one", "labels": { "zone": "a" } } }));
    for (number, zone) in [(0, Some("a")), (1, Some("b")), (2, None)] {
        let message = "1 node(s) didn't match PersistentVolume's node affinity";
        let conditions = json!([{ "type": "PodScheduled", "status": "False", "message": message }]);
        labelled(&api, "pods", &format!("zoo-{number}"), json!({ "status": { "conditions": conditions } }));
        let metadata = json!({ "annotations": { "volume.kubernetes.io/selected-node": "gone" } });
        let pvc = json!({ "metadata": metadata, "spec": { "volumeName": format!("pv-{number}") } });
        labelled(&api, PVCS, &format!("data-zoo-{number}"), pvc);
        let Some(zone) = zone else { continue };
        let terms = json!([{ "matchExpressions": [{ "key": "zone", "operator": "In", "values": [zone] }] }]);
        let volume = json!({ "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": terms } } } });
        api.put(&format!("/api/v1/persistentvolumes/pv-{number}"), volume);
    }
    let result = api.reconcile(&paused(&api)).await.expect("a reconcile");
    let expected = [
        "no node takes it",
        "its volume is lost: no node has zone=b",
        "the operator cannot tell whether its volume is lost",
    ];
    for (member, expected) in result.status.members.iter().zip(expected) {
        assert!(member.state.to_string().starts_with(expected), "{}", member.state);
    }
}

/// Fault: a rollout stopped a member on a tainted node if the operator could not read its PersistentVolume.
#[tokio::test]
async fn a_member_on_a_tainted_node_is_tied_unless_its_volume_can_leave() {
    let (mut api, mut nodes) = (FakeApi::start(), Writer::default());
    let taints = json!([{ "key": "repair", "effect": "NoSchedule" }]);
    let node = json!({ "metadata": { "name": "one", "labels": { "zone": "a", HOST: "one" } }, "spec": { "taints": taints } });
    api.put("/api/v1/nodes/one", node.clone());
    nodes.apply_watcher_event(&Event::Apply(serde_json::from_value(node).expect("a node")));
    api.cluster.nodes = nodes.as_reader();
    for (number, needs) in [(0, Some((HOST, "one"))), (1, Some(("zone", "a"))), (2, None)] {
        let pod = json!({ "spec": { "nodeName": "one", "containers": [] } });
        labelled(&api, "pods", &format!("zoo-{number}"), pod);
        let pvc = json!({ "spec": { "volumeName": format!("pv-{number}") } });
        labelled(&api, PVCS, &format!("data-zoo-{number}"), pvc);
        let Some((key, value)) = needs else { continue };
        let terms = json!([{ "matchExpressions": [{ "key": key, "operator": "In", "values": [value] }] }]);
        let volume = json!({ "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": terms } } } });
        api.put(&format!("/api/v1/persistentvolumes/pv-{number}"), volume);
    }
    let (zoo, applied) = (paused(&api), LastApplied::default());
    let observation =
        api.cluster.observe(&zoo, History::default(), &applied, &mut None, true, Timestamp::now()).await;
    let observation = observation.expect("an observation");
    assert_eq!(Vec::from_iter(observation.observed.volume_limits.tied), [MemberId(1), MemberId(3)]);
}

/// The way from any version without another operator in between: the user deletes the StatefulSets.
#[tokio::test]
async fn a_set_on_hold_keeps_its_template_and_can_be_deleted_without_its_pvcs() {
    const SET: &str = "/apis/apps/v1/namespaces/n/statefulsets/zoo";
    let api = FakeApi::start();
    reconcile(&api, &api.ensemble("zoo", "")).await;
    let mut stored = api.get(SET);
    stored["metadata"]["uid"] = "set".into();
    stored["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] = "Delete".into();
    stored["spec"]["template"]["spec"]["containers"][0]["image"] = "zk-server:0.1.0".into();
    api.put(SET, stored.clone());
    let owner = json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "zoo", "uid": "set" });
    labelled(&api, PVCS, "data-zoo-0", json!({ "metadata": { "ownerReferences": [owner] } }));

    let on_hold = api.ensemble("zoo", "version: 0.1.0");
    reconcile(&api, &on_hold).await;
    reconcile(&api, &on_hold).await;

    assert_eq!(api.condition("zoo", "Ready")[1], "ServerTooOld");
    assert_eq!(api.get(SET)["spec"]["template"], stored["spec"]["template"]);
    assert_eq!(owners(&api, "data-zoo-0"), [Value::Null; 0], "the deletion of the set leaves the PVC");

    api.delete(SET);
    reconcile(&api, &api.ensemble("zoo", "")).await;

    let image = api.get(SET)["spec"]["template"]["spec"]["containers"][0]["image"].take();
    assert_eq!(image, zk_plan::ServerImage::default().to_string());
    assert!(api.has(&path(PVCS, "data-zoo-0")));
}

/// Fault: with both PodMonitors, Prometheus scraped each member twice.
#[tokio::test]
async fn the_pod_monitor_of_an_ensemble_goes_if_another_one_covers_all_members() {
    const MONITOR: &str = "/apis/monitoring.coreos.com/v1/namespaces/n/podmonitors/zoo";
    let mut api = FakeApi::start();
    let zoo = api.ensemble("zoo", "metrics: { podMonitor: true }");
    reconcile(&api, &zoo).await;
    assert!(api.has(MONITOR));

    api.cluster = api.cluster.clone().with_pod_monitors(false);
    reconcile(&api, &zoo).await;
    assert!(!api.has(MONITOR));
}
