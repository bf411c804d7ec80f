//! `/operator/chroot`: changes of the password, and who may delete a chroot.

use serde_json::{Value, json};
use zk_core::config::DigestAlgorithm;
use zk_core::pipeline::auth::id;
use zk_jute::OpCode;
use zk_jute::consts::perms;
use zk_jute::records::Acl;
use zk_jute::request::{CreateRequest, Request};

use crate::common::client::{Client, create_request, http_post};
use crate::common::process::Member;

const TOKEN: &str = "correct horse";

struct Server {
    member: Member,
    _dir: tempfile::TempDir,
}

impl Server {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("directory");
        let token = dir.path().join("token");
        std::fs::write(&token, TOKEN).expect("token");
        let mut member =
            Member::new(dir.path(), &format!("enforceQuota=true\nadmin.actsTokenFile={}", token.display()));
        member.start();
        Self { member, _dir: dir }
    }

    fn post(&self, request: &Value) -> (u16, Value) {
        http_post(self.member.admin_port, "/operator/chroot", Some(TOKEN), &request.to_string())
            .expect("answer")
    }

    /// Returns the state.
    fn ensure(&self, path: &str, owner: &str, more: Value) -> Value {
        let (status, answer) = self.post(&ensure_request(path, owner, more));
        assert_eq!(status, 200, "{answer}");
        answer["state"].clone()
    }

    /// Returns whether the path is gone.
    fn reclaim(&self, path: &str, claimant: &Value, delete_adopted: bool) -> bool {
        let request =
            json!({ "reclaim": { "path": path, "claimant": claimant, "delete_adopted": delete_adopted } });
        assert!((0..5).any(|_| self.post(&request).1["changes"] == 0), "the deletion ends");
        self.member.client().get(path).is_err_and(|error| error.to_string() == "error -101")
    }

    fn client(&self, credentials: &str) -> Client {
        let mut client = self.member.client();
        client.login(credentials).expect("login");
        client
    }

    fn reads(&self, credentials: &str, path: &str) -> bool {
        self.client(credentials).get(path).is_ok()
    }
}

/// A creation with the creator's ACL.
fn private(path: &str) -> Request {
    let acl = Some(vec![Acl { perms: perms::ALL, id: id("auth", "") }]);
    Request::Create(CreateRequest {
        op: OpCode::Create,
        path: path.into(),
        data: None,
        acl,
        flags: 0,
        ttl: 0,
    })
}

fn create(client: &mut Client, path: &str) {
    client.call(OpCode::Create, &private(path)).expect("create");
}

/// The operator's request for the resource `a/app`. The fields of `more` override the others.
fn ensure_request(path: &str, owner: &str, more: Value) -> Value {
    let identity = DigestAlgorithm::Sha1.id(owner);
    let mut chroot = json!({ "path": path, "identity": identity, "acl": [], "quota": {}, "claimant": { "name": "a/app" } });
    for (key, value) in more.as_object().expect("fields") {
        chroot[key] = value.clone();
    }
    json!({ "ensure": chroot })
}

fn claimed_by(name: &str) -> Value {
    json!({ "claimant": { "name": name } })
}

/// Fault: only the ACL of the chroot changed, so neither password reached all nodes.
#[test]
fn both_passwords_work_until_the_previous_one_expires() {
    let server = Server::new();
    server.ensure("/app", "app:old", json!({}));
    let (mut old, mut new) = (server.client("app:old"), server.client("renamed:new"));
    create(&mut old, "/app/before");
    create(&mut old, "/app/before/deep");
    server.ensure("/app", "renamed:new", json!({}));
    create(&mut old, "/app/by-old");
    create(&mut new, "/app/by-new");
    old.create("/app/open", b"").expect("create");
    create(&mut server.client("app:guess"), "/app/open/by-namesake");
    create(&mut server.client("other:own"), "/app/open/by-other");
    assert!(server.ensure("/app", "renamed:new", json!({}))["previous_until_ms"].is_i64());
    let paths = ["/app", "/app/before", "/app/before/deep", "/app/by-old", "/app/by-new"];
    for path in paths {
        assert!(old.get(path).is_ok() && new.get(path).is_ok() && !server.reads("app:guess", path), "{path}");
    }
    assert!(
        server.ensure("/app", "renamed:new", json!({ "previous_password_seconds": 0 }))["previous_until_ms"]
            .is_null()
    );
    create(&mut old, "/app/open/late");
    // A longer period does not bring the password back.
    server.ensure("/app", "renamed:new", json!({}));
    for path in paths.into_iter().chain(["/app/open/late"]) {
        assert!(old.get(path).is_err() && new.get(path).is_ok(), "{path}");
    }
    assert!(server.reads("other:own", "/app/open/by-other") && new.get("/app/open/by-other").is_err());
}

#[test]
fn a_new_password_reaches_a_large_subtree_in_batches() {
    let server = Server::new();
    server.ensure("/app", "app:old", json!({}));
    let mut old = server.client("app:old");
    for batch in 0..21 {
        let creations = (0..500).map(|number| private(&format!("/app/{batch}-{number}"))).collect();
        old.call(OpCode::Multi, &Request::Multi(creations)).expect("multi");
    }
    let unfinished = || server.ensure("/app", "app:new", json!({}))["unfinished"].clone();
    assert_eq!([unfinished(), unfinished()], [true, false]);
    assert!(server.reads("app:new", "/app/9-99"));
}

/// A server without records left such a tree after a change of the password, and a restore brings it back.
#[test]
fn the_tree_alone_tells_the_earlier_identities() {
    let server = Server::new();
    create(&mut server.client("user:second"), "/app");
    server.client("user:second").create("/app/open", b"").expect("create");
    create(&mut server.client("user:second"), "/app/second");
    create(&mut server.client("app:first"), "/app/open/first");
    server.ensure("/app", "app:third", json!({}));
    assert!(server.reads("app:third", "/app/second") && server.reads("app:third", "/app/open/first"));
    // A client that creates the path first gets no access to the nodes of the application.
    create(&mut server.client("app:third"), "/app/third");
    server.ensure("/app", "app:third", json!({}));
    assert!(server.reads("user:second", "/app/second") && !server.reads("user:second", "/app/third"));
}

/// Fault: a password from before the record locked its nodes after a change of the user name, and never expired.
#[test]
fn a_password_that_no_record_knows_hands_its_nodes_over_and_expires() {
    let server = Server::new();
    for (path, owner) in [("/same", "app:second"), ("/renamed", "renamed:third")] {
        let (first, other) = (format!("{path}/open/first"), format!("{path}/open/other"));
        create(&mut server.client("app:second"), path);
        server.client("app:second").create(&format!("{path}/open"), b"").expect("create");
        create(&mut server.client("app:first"), &first);
        create(&mut server.client("other:own"), &other);
        server.ensure(path, owner, json!({}));
        assert!(server.reads(owner, &first) && server.reads("app:first", &first), "{path}");
        server.ensure(path, owner, json!({ "previous_password_seconds": 0 }));
        assert!(server.reads(owner, &first) && !server.reads("app:first", &first), "{path}");
        assert!(server.reads("other:own", &other) && !server.reads(owner, &other), "{path}");
    }
}

/// Fault: a resource was ready with a path that took no children, or that vanished.
#[test]
fn a_new_resource_takes_over_only_a_persistent_node() {
    let server = Server::new();
    let mut client = server.member.client();
    client.create_ephemeral("/ephemeral").expect("create");
    let Request::Create(container) = create_request("/container", b"", 4) else { panic!("a creation") };
    let op = OpCode::CreateContainer;
    client.call(op, &Request::Create(CreateRequest { op, ..container })).expect("create");
    for (path, cause) in [
        ("/ephemeral", "/ephemeral is an ephemeral node"),
        ("/ephemeral/below", "/ephemeral is an ephemeral node"),
        ("/container", "/container is a container node"),
    ] {
        let (status, answer) = server.post(&ensure_request(path, "app:x", claimed_by("a/own")));
        assert!(status == 400 && answer.to_string().contains(cause), "{path}: {status} {answer}");
    }
    server.ensure("/container/below", "app:x", claimed_by("a/below"));
    // A resource that had the container before there were records keeps it.
    server.ensure("/container", "app:x", json!({ "claimant": { "name": "a/own", "set_up_since_ms": 0 } }));
    server.ensure("/container", "app:x", claimed_by("a/own"));
}

/// Fault: the deletion of a mistaken resource erased the data of another application.
#[test]
fn a_resource_deletes_only_a_path_that_it_created() {
    let server = Server::new();
    let (own, other) = (json!({ "name": "a/own" }), json!({ "name": "b/own" }));
    server.member.client().create("/theirs", b"data").expect("create");
    assert_eq!(server.ensure("/theirs", "app:x", claimed_by("a/own"))["adopted"], true);
    assert!(!server.reclaim("/theirs", &own, false) && server.reclaim("/theirs", &own, true));

    assert_eq!(server.ensure("/own", "app:x", claimed_by("a/own"))["created"], true);
    assert!(!server.reclaim("/own", &other, false) && server.reclaim("/own", &own, false));

    server.ensure("/again", "app:x", claimed_by("a/own"));
    let mut client = server.client("app:x");
    client.call(OpCode::Delete, &Request::Delete { path: "/again".into(), version: -1 }).expect("delete");
    create(&mut client, "/again");
    assert!(!server.reclaim("/again", &own, false), "a client created this node");

    server.ensure("/outer", "app:x", claimed_by("a/own"));
    server.ensure("/outer/inner", "app:y", claimed_by("a/inner"));
    assert!(!server.reclaim("/outer", &own, false), "another resource has data in it");
}

#[test]
fn a_path_without_a_record_counts_as_created_only_if_it_is_younger_than_its_resource() {
    let server = Server::new();
    create(&mut server.client("app:x"), "/app");
    let since = |ms: i64| json!({ "name": "a/own", "set_up_since_ms": ms });
    assert!(!server.reclaim("/app", &json!({ "name": "a/own" }), false));
    assert!(!server.reclaim("/app", &since(i64::MAX), false));
    assert!(server.reclaim("/app", &since(0), false));
}

/// Fault: the open ACL of the parent let every client delete an empty chroot.
#[test]
fn no_client_deletes_the_chroot_of_another() {
    let server = Server::new();
    let mut other = server.client("other:y");
    other.create("/old", b"").expect("create");
    for path in ["/apps/new", "/old/below", "/top"] {
        server.ensure(path, "app:x", json!({}));
        let delete = Request::Delete { path: path.into(), version: -1 };
        assert_eq!(other.call(OpCode::Delete, &delete).expect_err(path).to_string(), "error -102");
        other.call(OpCode::Multi, &Request::Multi(vec![delete])).expect("an answer");
        assert!(server.reads("app:x", path), "{path}");
    }
    let record = "/zookeeper/chroots/%2Ftop";
    assert_eq!(other.get(record).expect_err("closed").to_string(), "error -102");
    other.call(OpCode::Delete, &Request::Delete { path: record.into(), version: -1 }).expect_err("closed");
    create(&mut other, "/apps/unmanaged");
    let delete = Request::Delete { path: "/apps/unmanaged".into(), version: -1 };
    server.member.client().call(OpCode::Delete, &delete).expect("the parent decides, as upstream");
}

/// A request of the present operator, with a hard limit of znodes. Returns the state.
fn limit(server: &Server, path: &str, owner: &str, count: Option<i64>) -> Value {
    let quota = count.map_or(json!({}), |count| json!({ "countHardLimit": count }));
    let request = ensure_request(path, owner, json!({ "quota": quota }));
    let answers = (0..5).map(|_| server.post(&request));
    let (status, answer) =
        { answers }.find(|(_, answer)| answer["state"]["unfinished"] != true).expect("an end");
    assert_eq!(status, 200, "{answer}");
    answer["state"].clone()
}

/// What `setquota` does. Returns whether the server took it.
fn set_quota(client: &mut Client, path: &str, stats: &str) -> bool {
    let folder = format!("/zookeeper/quota{path}");
    folder.match_indices('/').skip(2).for_each(|(end, _)| drop(client.create(&folder[..end], b"")));
    let _ = client.create(&folder, b"");
    let taken =
        client.create(&format!("{folder}/zookeeper_limits"), b"count=-1,bytes=-1=;countHardLimit=1").is_ok();
    let path = format!("{folder}/zookeeper_stats");
    let data = Some(stats.to_owned().into());
    let _ = client.create(&path, b"count=0,bytes=0");
    let _ = client.call(OpCode::SetData, &Request::SetData { path: path.into(), data, version: -1 });
    taken
}

fn removes_quota(client: &mut Client, path: &str) -> bool {
    let path = format!("/zookeeper/quota{path}/zookeeper_limits").into();
    client.call(OpCode::Delete, &Request::Delete { path, version: -1 }).is_ok()
}

/// Fault: a client without a login stopped the writes of an application with a quota inside its chroot or above it.
#[test]
fn no_client_sets_a_quota_on_a_chroot() {
    let server = Server::new();
    let mut other = server.member.client();
    for folder in ["/apps", "/apps/one", "/apps/one/inner"] {
        other.create(&format!("/zookeeper/quota{folder}"), b"").expect("the folders are open at first");
    }
    limit(&server, "/apps/one", "app:x", None);
    limit(&server, "/two", "app:x", None);
    for path in ["/apps", "/apps/one", "/apps/one/inner", "/two", "/two/inner"] {
        assert!(!set_quota(&mut other, path, "count=0,bytes=0"), "{path}");
    }
}

/// Fault: the nodes of an earlier quota stayed open, so `delquota` without a login lifted the limit.
#[test]
fn no_client_lifts_or_blocks_the_quota_of_a_chroot() {
    let server = Server::new();
    let mut other = server.member.client();
    other.create("/app", b"").expect("create");
    assert!(set_quota(&mut other, "/app", "count=-100,bytes=0"));
    other.create_ephemeral("/zookeeper/quota/blocked").expect("create");
    for path in ["/app", "/blocked"] {
        limit(&server, path, "app:x", Some(2));
        assert!(!removes_quota(&mut other, path), "{path}");
        let mut own = server.client("app:x");
        assert_eq!([1, 2].map(|n| own.create(&format!("{path}/{n}"), b"").is_ok()), [true, false], "{path}");
    }
}

/// Fault: a quota below the path kept a leaked password valid.
#[test]
fn a_foreign_quota_is_reported_and_keeps_no_password_from_changing() {
    let server = Server::new();
    let mut other = server.member.client();
    assert!(set_quota(&mut other, "/app/inner", "count=0,bytes=0"));
    assert!(limit(&server, "/odd/zookeeper_limits", "app:x", Some(9))["quota_refusal"].is_string());
    let state = limit(&server, "/app", "app:old", None);
    assert!(state["foreign_quota"] == "/app/inner" && state["quota_refusal"].is_null(), "{state}");
    let state = limit(&server, "/app", "app:new", Some(9));
    assert!(state["quota_refusal"].to_string().contains("/app/inner has a quota"), "{state}");
    assert!(server.reads("app:new", "/app") && removes_quota(&mut other, "/app/inner"));
    let state = limit(&server, "/app", "app:new", Some(9));
    assert!(state["foreign_quota"].is_null() && state["quota_refusal"].is_null(), "{state}");
    assert!(!set_quota(&mut other, "/app/inner", "count=0,bytes=0"));
}
