//! Which paths and which credentials a `ZkNode` may use.

use std::collections::BTreeMap;

use serde_json::{from_value, json};
use zk_crd::{ZkEnsemble, ZkNode};
use zk_plan::Timestamp;
use zk_plan::chroot::{
    CREDENTIALS_LABEL, allowing, check_path, check_secret, holding_claimant, rival_namespaces, status,
};
use zk_plan::orphans::{Evidence, Treatment};

fn node() -> ZkNode {
    let spec = json!({ "ensemble": "zoo", "path": "/app" });
    from_value(json!({ "metadata": { "name": "app" }, "spec": spec })).expect("a resource")
}

fn tenant(namespace: &str, path: &str, created: u32) -> ZkNode {
    let metadata = json!({ "name": "app", "namespace": namespace, "creationTimestamp": format!("2026-01-0{created}T00:00:00Z") });
    let spec = json!({ "ensemble": "zoo", "ensembleNamespace": "infra", "path": path });
    from_value(json!({ "metadata": metadata, "spec": spec })).expect("a resource")
}

fn shared(tenants: &[(&str, &str)]) -> ZkEnsemble {
    let tenants: Vec<_> =
        tenants.iter().map(|(namespace, path)| json!({ "namespace": namespace, "path": path })).collect();
    from_value(json!({ "metadata": { "name": "zoo", "namespace": "infra" }, "spec": { "tenants": tenants } }))
        .expect("an ensemble")
}

#[test]
fn another_namespace_gets_only_the_paths_that_the_ensemble_allows() {
    let zoo = shared(&[("a", "/team"), ("all", "/")]);
    for (namespace, path, allowed) in [
        ("a", "/team", true),
        ("a", "/team/app", true),
        ("a", "/teams", false),
        ("b", "/team", false),
        ("all", "/any", true),
        ("infra", "/any", true),
    ] {
        assert_eq!(
            allowing(&tenant(namespace, path, 1), Some(zoo.clone())).is_ok(),
            allowed,
            "{namespace} {path}"
        );
    }
    let node = tenant("a", "/team", 1);
    assert_eq!(
        allowing(&node, Some(shared(&[]))).expect_err("the default"),
        allowing(&node, None).expect_err("none")
    );
}

#[test]
fn paths_of_different_namespaces_do_not_overlap_and_a_stranger_blocks_none() {
    let zoo = shared(&[("a", "/"), ("b", "/team"), ("c", "/other")]);
    let (first, second, stranger) =
        (tenant("a", "/team", 2), tenant("b", "/team/app", 3), tenant("x", "/team", 1));
    let all = [&first, &second, &stranger];
    assert_eq!(check_path(&first, &zoo, &all), Ok(()));
    assert!(check_path(&second, &zoo, &all).is_err_and(|why| why.contains("/team of ZkNode app in a")));
    assert!(rival_namespaces(&second, &zoo).into_iter().eq(["a", "infra"]));
}

/// Fault: the author of a resource could read a hash of the password in any Secret of the namespace.
#[test]
fn a_resource_uses_only_a_secret_that_is_marked_or_that_it_used_before() {
    let may_use = |node: &ZkNode, name| check_secret(node, name, &BTreeMap::new()).is_ok();
    let edit = |node: &mut ZkNode, name: &str, generation| {
        (node.spec.secret_name, node.metadata.generation) = (Some(name.to_owned()), Some(generation));
        node.status = Some(status(node, &Err("no leader".to_owned()), Timestamp::UNIX_EPOCH));
    };
    let mut new = node();
    edit(&mut new, "database", 1);
    assert!(!may_use(&new, "database") && may_use(&new, "app-zookeeper"));
    assert!(
        check_secret(&new, "database", &[(CREDENTIALS_LABEL.to_owned(), "true".to_owned())].into()).is_ok()
    );
    // As an earlier operator left it.
    let mut old = new.clone();
    let status = old.status.as_mut().expect("a status");
    (status.unlabelled_secret, status.connection_string) = (None, Some("zoo:2181/app".to_owned()));
    assert!(!may_use(&old, "database"), "it was not ready");
    old.status.as_mut().expect("a status").conditions[0].status = "True".to_owned();
    let mut edited_at_once = old.clone();
    edit(&mut old, "database", 1);
    edit(&mut old, "other", 2);
    edit(&mut edited_at_once, "other", 2);
    assert!(may_use(&old, "database") && !may_use(&old, "other") && !may_use(&edited_at_once, "other"));
}

/// [`treatment_in`] an ensemble with these tenants and the uid `this`.
fn treatment(
    held_in: Option<&str>,
    change: impl FnOnce(&mut Evidence<'_>),
    tenants: &[(&str, &str)],
) -> Treatment {
    let mut ensemble = shared(tenants);
    ensemble.metadata.uid = Some("this".to_owned());
    treatment_in(&ensemble, held_in, change)
}

/// The treatment of the record of `a/app`, which got `/team` in the ensemble `held_in` under the installation `first`.
fn treatment_in(
    ensemble: &ZkEnsemble,
    held_in: Option<&str>,
    change: impl FnOnce(&mut Evidence<'_>),
) -> Treatment {
    let holder = held_in
        .map(|uid| json!({ "name": "a/app", "uid": "1", "ensemble_uid": uid, "installation": "first" }));
    let record = json!({ "path": "/team", "claimant": "a/app", "holder": holder, "passwords": "valid" });

    let nodes = [("a".to_owned(), Vec::new())].into();
    let mut evidence = Evidence { ensemble, installation: "first", nodes, is_crd_deleted: false };
    change(&mut evidence);
    evidence.treatment(&from_value(record).expect("a record"))
}

fn with_node(evidence: &mut Evidence<'_>) {
    let mut node = tenant("a", "/team", 1);
    node.status = from_value(json!({ "connectionString": "zoo:2181/team" })).expect("a status");
    evidence.nodes.insert("a".to_owned(), vec![node]);
}

/// Fault: a password outlived its ZkNode, its tenant entry and its namespace.
#[test]
fn a_password_ends_when_a_user_ends_the_access() {
    let team = [("a", "/team")];
    assert_eq!(treatment(Some("this"), with_node, &team), Treatment::Managed);
    assert_eq!(treatment(Some("this"), |_| {}, &team), Treatment::Revoke);
    assert_eq!(treatment(Some("this"), with_node, &[("a", "/team/narrow")]), Treatment::Revoke);
    assert_eq!(treatment(Some("this"), |evidence| evidence.nodes.clear(), &[]), Treatment::Revoke);
    assert_eq!(treatment(None, with_node, &[]), Treatment::Revoke, "a stored record without a holder");
}

/// Fault: a restore in place brought back the passwords that had ended since the backup.
#[test]
fn a_restore_in_place_ends_a_password_again() {
    let restored = |tenants: &[(&str, &str)]| {
        let mut ensemble = shared(tenants);
        let backup = json!({ "source": { "destinationPath": "s3://backups" }, "replaces": "before" });
        ensemble.spec.bootstrap = from_value(json!({ "backup": backup })).expect("a restore");
        ensemble
    };
    let (with_tenant, without_tenant) = (restored(&[("a", "/team")]), restored(&[]));
    let unwatched = |evidence: &mut Evidence<'_>| evidence.nodes.clear();

    assert_eq!(treatment_in(&with_tenant, Some("before"), with_node), Treatment::Managed);
    assert_eq!(treatment_in(&with_tenant, Some("before"), |_| {}), Treatment::Revoke);
    assert_eq!(treatment_in(&without_tenant, Some("before"), unwatched), Treatment::Revoke);
    assert_eq!(treatment_in(&with_tenant, Some("before"), unwatched), Treatment::Report);

    assert!(holding_claimant(&node(), &with_tenant, "first").is_restored_in_place);
    assert!(!holding_claimant(&node(), &shared(&[]), "first").is_restored_in_place);
}

#[test]
fn a_password_stays_if_its_resource_is_absent_for_another_reason() {
    let team = [("a", "/team")];
    assert_eq!(treatment(Some("backup"), |_| {}, &team), Treatment::Report);
    assert_eq!(treatment(Some("backup"), |_| {}, &[]), Treatment::Report);
    assert_eq!(treatment(None, |_| {}, &team), Treatment::Report);
    assert_eq!(treatment(Some("this"), |evidence| evidence.nodes.clear(), &team), Treatment::Report);
    assert_eq!(
        treatment(Some("this"), |evidence| evidence.installation = "second", &team),
        Treatment::Report
    );
    assert_eq!(treatment(Some("this"), |evidence| evidence.is_crd_deleted = true, &team), Treatment::Release);
}
