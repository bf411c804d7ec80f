//! The credentials of a `ZkNode` while the servers are too old to change a password.

use serde_json::{from_value, json};
use zk_crd::ZkNode;
use zk_plan::Timestamp;
use zk_plan::chroot::{Applied, check_secret_for_old_server, fingerprint, status};

/// A pass with this token, version of the Secret and credentials. Returns whether it applies them.
fn pass(node: &mut ZkNode, token: &str, version: &str, owner: &str) -> bool {
    let fingerprint = fingerprint(node, token, owner);
    let result = check_secret_for_old_server(node, Some(version), &fingerprint).map(|()| Applied {
        connection: "zoo:2181/app".to_owned(),
        secret_version: Some(version.to_owned()),
        fingerprint,
        state: None,
    });
    node.status = Some(status(node, &result, Timestamp::UNIX_EPOCH));
    result.is_ok()
}

fn node() -> ZkNode {
    let spec = json!({ "ensemble": "zoo", "path": "/app" });
    from_value(json!({ "metadata": { "name": "app" }, "spec": spec })).expect("a resource")
}

/// Fault: each edit of the Secret blocked the resource, and reverting it did not help.
#[test]
fn only_other_credentials_wait_for_newer_servers() {
    let mut node = node();
    assert!(pass(&mut node, "token", "1", "app:first"));
    assert!(pass(&mut node, "token", "2", "app:first"), "a new label");
    assert!(!pass(&mut node, "token", "3", "app:second"));
    assert!(!pass(&mut node, "token", "4", "renamed:first"));
    assert!(pass(&mut node, "token", "5", "app:first"), "the user reverted the change");
    assert!(pass(&mut node, "another", "5", "app:first"), "a new token");
    assert!(pass(&mut node, "another", "6", "app:first"));
}

#[test]
fn the_fingerprint_depends_on_the_token_and_shows_no_secret() {
    let [one, other] = ["token", "another"].map(|token| fingerprint(&node(), token, "app:first"));
    assert!(one != other && !one.contains("token") && !one.contains("first"), "{one}");
}
