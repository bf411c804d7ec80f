//! The admin commands `snapshot` and `restore`, which move a database from one server to another or back.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::Value;
use zk_jute::OpCode;
use zk_jute::consts::perms;
use zk_jute::records::{Acl, Id};
use zk_jute::request::Request;

use crate::common::client::{ANSWER_LIMIT, Client, raw_exchange, word};
use crate::common::ensemble::Ensemble;
use crate::common::process::{Member, server};

/// Settings without a pause between two requests, and with Ann as the super user.
const SETTINGS: &str = "admin.rateLimiterIntervalInMS=0\nDigestAuthenticationProvider.superDigest=ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM=";
const ANN: &str = "digest ann:secret";

struct Answer {
    status: u16,
    head: String,
    body: Vec<u8>,
}

impl Answer {
    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|e| panic!("{e}: {}", self.head))
    }

    fn header(&self, name: &str) -> String {
        let line = self.head.lines().find_map(|line| line.strip_prefix(&format!("{name}: ")));
        line.unwrap_or_else(|| panic!("no {name} in {}", self.head)).to_owned()
    }
}

fn ask(member: &Member, method: &str, command: &str, auth: Option<&str>, body: &[u8]) -> Answer {
    let auth = auth.map_or(String::new(), |auth| format!("Authorization: {auth}\r\n"));
    let mut request = format!(
        "{method} /commands/{command} HTTP/1.1\r\nHost: x\r\n{auth}Content-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    )
    .into_bytes();
    request.extend_from_slice(body);
    let answer = raw_exchange(member.admin_port, &request).expect("an answer");
    let end = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").expect("a head");
    let head = String::from_utf8(answer[..end].to_vec()).expect("text");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    Answer { status, head, body: answer[end + 4..].to_vec() }
}

fn take_snapshot(member: &Member) -> Vec<u8> {
    let answer = ask(member, "GET", "snapshot?streaming=true", Some(ANN), b"");
    assert_eq!(answer.status, 200, "{}", answer.head);
    assert_eq!(answer.header("snapshot_size"), answer.body.len().to_string());
    answer.body
}

fn member(extra: &str) -> (tempfile::TempDir, Member, Client) {
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), extra);
    let client = member.start();
    (dir, member, client)
}

fn exists(client: &mut Client, path: &str) -> bool {
    client.call(OpCode::Exists, &Request::Exists { path: path.into(), watch: false }).is_ok()
}

#[test]
fn a_snapshot_comes_back_with_its_data_and_outlives_a_restart() {
    let (dir, mut member, mut client) = member(SETTINGS);
    // More than one chunk.
    for n in 0..40 {
        client.create(&format!("/n{n}"), &vec![b'x'; 20_000]).expect("create");
    }
    let snapshot = take_snapshot(&member);
    // Fault: a snapshot was counted only some time after the client had all of it.
    assert_eq!(ask(&member, "GET", "monitor", None, b"").json()["cnt_snapshottime"], 1);
    let file = dir.path().join("snapshot.1");
    fs::write(&file, &snapshot).expect("write");
    let dumped = server(&["dump", file.to_str().expect("path")]).output().expect("dump");
    assert!(dumped.status.success(), "{}", String::from_utf8_lossy(&dumped.stdout));

    client.create("/later", b"").expect("create");
    let delete = Request::Delete { path: "/n7".into(), version: -1 };
    client.call(OpCode::Delete, &delete).expect("delete");
    let zxid = |member: &Member| {
        let answer = word(member.client_port, "srvr");
        let digits = answer.lines().find_map(|line| line.strip_prefix("Zxid: 0x")).expect("a zxid");
        i64::from_str_radix(digits, 16).expect("a number")
    };
    let seen = zxid(&member);
    let restored = ask(&member, "POST", "restore", Some(ANN), &snapshot);
    assert_eq!(restored.status, 200, "{}", restored.json());
    // The server serves at once, and clients that have seen the latest write may reconnect.
    assert!(
        zxid(&member) >= seen && restored.json()["last_zxid"].as_i64() >= Some(seen),
        "{}",
        restored.json()
    );
    for _ in 0..2 {
        let mut client = member.client();
        assert!(exists(&mut client, "/n7") && exists(&mut client, "/n39") && !exists(&mut client, "/later"));
        client.create("/again", b"").expect("create");
        let delete = Request::Delete { path: "/again".into(), version: -1 };
        client.call(OpCode::Delete, &delete).expect("delete");
        drop(client);
        assert_eq!(member.terminate(), Some(0));
        member.spawn(&[]);
    }
}

#[test]
fn only_who_has_every_right_on_the_root_may_and_not_too_often() {
    let (_dir, member, mut client) = member("");
    let refused = |method, command, auth, status, why: &str| {
        let answer = ask(&member, method, command, auth, b"");
        assert_eq!(answer.status, status, "{}", answer.head);
        assert!(answer.json()["error"].as_str().is_some_and(|e| e.contains(why)), "{}", answer.json());
    };
    refused("GET", "snapshot", None, 401, "Auth info is missing");
    refused("POST", "rest", None, 401, "Auth info is missing");
    refused("GET", "snap", Some("nonsense x"), 401, "Not authenticated");
    // Fault: every caller got all data, because the ACL of a new root node is open to the world.
    refused(
        "GET",
        "snapshot",
        Some(ANN),
        403,
        "the ACL of / must give all permissions to this identity by name",
    );
    refused("POST", "restore", Some(ANN), 403, "Not authorized");
    let user = zk_core::config::DigestAlgorithm::default().id("ann:secret");
    let acl = vec![Acl { perms: 31, id: Id { scheme: "digest".into(), id: user.into() } }];
    let request = Request::SetAcl { path: "/".into(), acl: Some(acl), version: -1 };
    client.call(OpCode::SetAcl, &request).expect("set");
    refused("GET", "snapshot", Some("digest bob:secret"), 403, "Not authorized");
    refused("GET", "snapshot", Some("ip"), 403, "Not authorized");
    refused("GET", "restore", Some(ANN), 405, "POST");
    take_snapshot(&member);
    refused("GET", "snapshot", Some(ANN), 429, "rateLimiterIntervalInMS");
    for _ in 0..2 {
        refused("POST", "restore", Some(ANN), 500, "the request's body");
    }
    assert!(exists(&mut client, "/zookeeper"), "what is no snapshot changes nothing");
}

const BOB: &str = "digest bob:secret";

/// Gives `path` an entry for `world` with these permissions, and one with all permissions for `user`.
fn set_acl(member: &Member, user: &str, path: &str, world: i32) {
    let mut client = member.client();
    client.login(&format!("{user}:secret")).expect("login");
    let own = Acl { perms: perms::ALL, id: Id { scheme: "auth".into(), id: "".into() } };
    let acl = Some(vec![own, Acl { perms: world, ..Acl::open() }]);
    client.call(OpCode::SetAcl, &Request::SetAcl { path: path.into(), acl, version: -1 }).expect("set");
}

/// Fault: any client could add itself to the first ACL of `/`, and then read and replace all nodes.
#[test]
fn the_acl_of_every_node_counts_unless_the_settings_switch_the_command_on() {
    for explicit in ["", "snapshot", "restore"] {
        let setting =
            if explicit.is_empty() { String::new() } else { format!("admin.{explicit}.enabled=true") };
        let (_dir, member, mut client) = member(&format!("{SETTINGS}\n{setting}"));
        set_acl(&member, "bob", "/", perms::ALL);
        client.create("/app", b"").and_then(|()| client.create("/app/key", b"")).expect("create");
        let before = take_snapshot(&member);
        // Without the permission `a`, a client cannot read the hash of Alice's password.
        for (world, reads, replaces) in [
            (perms::ALL, true, true),
            (perms::READ | perms::ADMIN, true, false),
            (perms::ALL & !perms::ADMIN, false, false),
            (perms::ALL & !perms::READ, false, false),
        ] {
            set_acl(&member, "alice", "/app/key", world);
            for (method, command, body, allowed) in
                [("GET", "snapshot", &[][..], reads), ("POST", "restore", &before, replaces)]
            {
                let allowed = allowed || command == explicit;
                // The server refuses before it reads the body, which would reset the connection.
                let answer = ask(&member, method, command, Some(BOB), if allowed { body } else { b"" });
                assert_eq!(answer.status, if allowed { 200 } else { 403 }, "{command}, {world}, {setting}");
                let names_setting =
                    || answer.json()["error"].to_string().contains(&format!("admin.{command}.enabled=true"));
                assert!(allowed || names_setting(), "{}", answer.json());
            }
        }
        assert_eq!(ask(&member, "POST", "restore", Some(ANN), &before).status, 200, "the super user");
    }
}

#[test]
fn a_restore_by_default_replaces_neither_a_node_that_came_during_the_upload_nor_the_configuration() {
    let (_dir, member, mut client) = member(SETTINGS);
    set_acl(&member, "bob", "/", perms::ALL);
    let snapshot = take_snapshot(&member);
    let mut upload = TcpStream::connect(("127.0.0.1", member.admin_port)).expect("connect");
    upload.set_read_timeout(Some(ANSWER_LIMIT)).expect("limit");
    let head = format!(
        "POST /commands/restore HTTP/1.1\r\nHost: x\r\nAuthorization: {BOB}\r\nContent-Length: {}\r\nExpect: 100-continue\r\nConnection: close\r\n\r\n",
        snapshot.len()
    );
    let (mut go_on, mut answer) = ([0; 25], String::new());
    upload.write_all(head.as_bytes()).and_then(|()| upload.read_exact(&mut go_on)).expect("the first answer");
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    client.create("/late", b"").expect("create");
    set_acl(&member, "alice", "/late", perms::READ);
    upload.write_all(&snapshot).and_then(|()| upload.read_to_string(&mut answer)).expect("the answer");
    assert!(answer.starts_with("HTTP/1.1 403") && exists(&mut client, "/late"), "{answer}");

    set_acl(&member, "ann", "/zookeeper/config", perms::ALL);
    let opened = take_snapshot(&member);
    assert_eq!(ask(&member, "POST", "restore", Some(ANN), &snapshot).status, 200);
    assert_eq!(ask(&member, "POST", "restore", Some(BOB), &opened).status, 403);
    assert_eq!(ask(&member, "POST", "restore", Some(BOB), &snapshot).status, 200);
}

#[test]
fn commands_that_are_switched_off_say_so_and_one_that_does_not_stream_leaves_a_file() {
    for (setting, extension) in [("", ""), ("snapshot.compression.method=gz", ".gz")] {
        let (_dir, member, mut client) =
            member(&format!("admin.restore.enabled=false\n{SETTINGS}\n{setting}"));
        assert_eq!(ask(&member, "POST", "restore", Some(ANN), b"").status, 503);
        client.create("/a", b"").expect("create");
        let saved = ask(&member, "GET", "snapshot?streaming=false", Some(ANN), b"");
        assert_eq!((saved.status, &saved.json()["error"]), (200, &Value::Null));
        let zxid = saved.header("last_zxid").replace("0x", "");
        let file = member.data().join("version-2").join(format!("snapshot.{zxid}{extension}"));
        assert_eq!(fs::metadata(file).expect("file").len().to_string(), saved.header("snapshot_size"));
    }
}

/// Fault: clients continued with sessions of the snapshot, and held locks and cached values that no longer existed.
#[test]
fn every_session_ends_with_a_restore() {
    let (_dir, member, mut early) = member(SETTINGS);
    early.create_ephemeral("/lock").expect("create");
    let snapshot = take_snapshot(&member);
    let mut late = member.client();
    late.create_ephemeral("/later").expect("create");
    let restored = ask(&member, "POST", "restore", Some(ANN), &snapshot);
    assert_eq!(restored.status, 200, "{}", restored.json());
    let seen = restored.json()["last_zxid"].as_i64().expect("a zxid");
    for client in [early, late] {
        let resumed = Client::resume(member.client_port, client.session, client.password.clone(), seen);
        assert!(resumed.is_err_and(|error| error.to_string().contains("not known")));
    }
    let mut client = member.client();
    assert!(!exists(&mut client, "/lock") && !exists(&mut client, "/later"));
}

/// The behaviour of upstream, for clients that rely on no later write (`SnapshotAndRestoreCommandTest`).
#[test]
fn sessions_of_the_snapshot_go_on_if_they_are_told_to() {
    let (_dir, member, mut early) = member(&format!("{SETTINGS}\nadmin.restore.sessions=keep"));
    early.create_ephemeral("/lock").expect("create");
    let snapshot = take_snapshot(&member);
    let late = member.client();
    let restored = ask(&member, "POST", "restore", Some(ANN), &snapshot);
    assert_eq!(restored.status, 200, "{}", restored.json());
    let seen = restored.json()["last_zxid"].as_i64().expect("a zxid");
    let resume =
        |client: Client| Client::resume(member.client_port, client.session, client.password.clone(), seen);
    let mut early = resume(early).expect("a session of the snapshot");
    assert!(exists(&mut early, "/lock"));
    assert!(resume(late).is_err_and(|error| error.to_string().contains("not known")));
}

/// Fault: a member that restored a snapshot, and was absent when the others started without it, could win a later
/// election and remove what they had acknowledged.
#[test]
fn an_ensemble_is_restored_by_its_files_and_by_no_single_member() {
    let (_dir, old, mut client) = member(SETTINGS);
    for n in 0..300 {
        client.create(&format!("/n{n}"), b"data").expect("create");
    }
    let answer = ask(&old, "GET", "snapshot?streaming=true", Some(ANN), b"");
    let (snapshot, zxid) = (&answer.body, answer.header("last_zxid"));
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), SETTINGS);
    ensemble.start();
    ensemble.members[0].client().create("/new", b"").expect("create");
    // The server refuses the request before the announced gigabyte arrives.
    let head = format!(
        "POST /commands/restore HTTP/1.1\r\nHost: x\r\nAuthorization: {ANN}\r\nContent-Length: 1000000000\r\n\r\n"
    );
    let refused = raw_exchange(ensemble.members[0].admin_port, head.as_bytes()).expect("an answer");
    let refused = String::from_utf8_lossy(&refused);
    assert!(refused.starts_with("HTTP/1.1 409 ") && refused.contains("version-2/snapshot"), "{refused}");
    assert!(exists(&mut ensemble.members[1].client(), "/new"));

    // The message must name a way that works.
    for member in &mut ensemble.members {
        assert_eq!(member.terminate(), Some(0));
        let version_2 = member.data().join("version-2");
        fs::remove_dir_all(&version_2).expect("the old data goes");
        fs::create_dir(&version_2).expect("directory");
        let name = format!("snapshot.{}", zxid.trim_start_matches("0x"));
        fs::write(version_2.join(name), snapshot).expect("write");
    }
    ensemble.start();
    for member in &ensemble.members {
        let mut client = member.client();
        assert!(exists(&mut client, "/n299") && !exists(&mut client, "/new"));
    }
}

/// Fault: unless the commands were disabled, a login was enough.
#[test]
fn with_a_token_file_the_commands_work_with_the_token_only() {
    let token = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&token, "the-token\n").expect("token");

    for enabled in ["", "true", "false"] {
        let switches = format!("admin.snapshot.enabled={enabled}\nadmin.restore.enabled={enabled}");
        let (_dir, member, _client) =
            member(&format!("{SETTINGS}\n{switches}\nadmin.actsTokenFile={}", token.path().display()));
        for (auth, status) in
            [(ANN, 403), ("Bearer another", 401), ("Bearer ", 401), ("Bearer the-token", 200)]
        {
            let snapshot = ask(&member, "GET", "snapshot", Some(auth), b"");
            let restore = ask(&member, "POST", "restore", Some(auth), &snapshot.body);
            assert_eq!((snapshot.status, restore.status), (status, status), "{auth}, enabled={enabled}");
        }
    }
}

#[test]
fn a_forwarded_address_counts_only_if_the_configuration_trusts_it() {
    for (trusted, status) in [(true, 200), (false, 403)] {
        let (_dir, member, mut client) =
            member(&format!("IPAuthenticationProvider.usexforwardedfor={trusted}"));
        let acl = vec![Acl { perms: 31, id: Id { scheme: "ip".into(), id: "192.0.2.7".into() } }];
        client
            .call(OpCode::SetAcl, &Request::SetAcl { path: "/".into(), acl: Some(acl), version: -1 })
            .expect("ACL");
        assert_eq!(ask(&member, "GET", "snapshot", Some("ip"), b"").status, 403);
        let forwarded = "ip\r\nX-Forwarded-For: 192.0.2.7, 192.0.2.1";
        assert_eq!(ask(&member, "GET", "snapshot", Some(forwarded), b"").status, status);
    }
}

#[test]
fn a_snapshot_on_its_way_in_or_out_fails_when_memory_has_no_headroom_for_it() {
    let (_dir, member, mut client) = member(&format!("{SETTINGS}\nmemory.limitBytes=100000000"));
    let value = vec![1; 1_000_000];
    (0..22).for_each(|n| client.create(&format!("/{n}"), &value).expect("create"));
    let refused = ask(&member, "POST", "restore", Some(ANN), &take_snapshot(&member)[..15_000_000]);
    assert!(
        refused.json()["error"].as_str().is_some_and(|error| error.contains("more memory")),
        "{}",
        refused.json()
    );
    let mut idle = TcpStream::connect(("127.0.0.1", member.admin_port)).expect("connect");
    write!(idle, "GET /commands/snapshot HTTP/1.1\r\nHost: x\r\nAuthorization: {ANN}\r\n\r\n")
        .expect("request");
    idle.read_exact(&mut [0; 1000]).expect("the snapshot begins");
    (0..22).for_each(|n| client.set(&format!("/{n}"), &value).expect("set"));
    crate::common::process::eventually("the transfer ends", || {
        member.log().contains("not enough free memory for their old versions")
    });
}

#[test]
fn a_restore_has_a_line_in_the_audit_log() {
    let (_dir, member, _client) = member(&format!("{SETTINGS}\naudit.enable=true"));
    assert_eq!(ask(&member, "POST", "restore", Some(ANN), &take_snapshot(&member)).status, 200);
    let is_line = |line: &str| line.contains("ann") && line.contains("operation=restore\tresult=success");
    crate::common::process::eventually("the line is there", || member.log().lines().any(is_line));
}
