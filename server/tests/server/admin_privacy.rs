//! What a member shows to callers without credentials, and what it logs about them.

use zk_core::client::FOUR_LETTER_WORDS;
use zk_core::pipeline::auth::id;
use zk_jute::OpCode;
use zk_jute::consts::perms;
use zk_jute::records::Acl;
use zk_jute::request::Request;

use crate::common::client::{Client, http_get, raw_exchange, word};
use crate::common::process::{Member, eventually};

const TOKEN: &str = "Bearer the-token";

fn start(extra: &str) -> (tempfile::TempDir, Member, Client) {
    let dir = tempfile::tempdir().expect("directory");
    let token = dir.path().join("token");
    std::fs::write(&token, "the-token").expect("token");
    let mut member = Member::new(dir.path(), &format!("admin.actsTokenFile={}\n{extra}", token.display()));
    let mut client = member.start();
    client.login("ann:secret").expect("login");
    (dir, member, client)
}

fn get(member: &Member, path: &str, auth: &str) -> String {
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: x\r\nAuthorization: {auth}\r\nConnection: close\r\n\r\n");
    String::from_utf8_lossy(&raw_exchange(member.admin_port, request.as_bytes()).expect(path)).into_owned()
}

fn protect(client: &mut Client, path: &str) {
    let acl = Some(vec![Acl { perms: perms::ALL, id: id("auth", "") }]);
    client.call(OpCode::SetAcl, &Request::SetAcl { path: path.into(), acl, version: -1 }).expect("set");
}

/// Creates an ephemeral node, and watches it and a missing sibling.
fn plant(client: &mut Client, path: &str) {
    client.create_ephemeral(path).expect("create");
    client.call(OpCode::GetData, &Request::GetData { path: path.into(), watch: true }).expect("watch");
    let missing = Request::Exists { path: format!("{path}-missing").into(), watch: true };
    client.call(OpCode::Exists, &missing).expect_err("it is missing");
}

/// The answers to all commands, all words and `/metrics`, each with its name.
fn reports(member: &Member, auth: &str) -> Vec<(String, String)> {
    let page = http_get(member.admin_port, "/commands").expect("the links");
    let paths = page.split('"').skip(1).step_by(2).chain(["/metrics"]);
    let commands = paths.map(|path| (path.to_owned(), get(member, path, auth)));
    let words = FOUR_LETTER_WORDS.into_iter().filter(|name| *name != "stmk");
    commands.chain(words.map(|name| (name.to_owned(), word(member.client_port, name)))).collect()
}

fn showing<'a>(reports: &'a [(String, String)], text: &str) -> Vec<&'a str> {
    reports.iter().filter(|(_, answer)| answer.contains(text)).map(|(name, _)| name.as_str()).collect()
}

#[test]
fn only_the_token_shows_the_paths_of_protected_nodes() {
    let (_dir, member, mut client) = start("admin.snapshot.enabled=false");
    for path in ["/app", "/app/open", "/shared"] {
        client.create(path, b"").expect("create");
    }
    for path in ["/app/open/hidden-below", "/shared/visible"] {
        plant(&mut client, path);
    }
    client.create_ephemeral("/shared/hidden-itself").expect("create");
    protect(&mut client, "/app");
    protect(&mut client, "/shared/hidden-itself");
    // Any client can give itself all permissions on the root.
    let acl = Some(vec![Acl::open(), Acl { perms: perms::ALL, id: id("auth", "") }]);
    let mut eve = member.client();
    eve.login("eve:secret").expect("login");
    eve.call(OpCode::SetAcl, &Request::SetAcl { path: "/".into(), acl, version: -1 }).expect("set");
    let commands = ["/commands/dump", "/commands/watches", "/commands/watches_by_path"];
    for auth in ["Bearer wrong", "digest eve:secret"] {
        let reports = reports(&member, auth);
        assert_eq!(showing(&reports, "hidden-"), [""; 0], "{auth}");
        assert_eq!(showing(&reports, "/shared/visible"), [&commands[..], &["dump", "wchc", "wchp"]].concat());
    }
    for command in commands {
        assert!(get(&member, command, TOKEN).contains("/app/open/hidden-below"), "{command}");
    }
}

/// Fault: only a member with a token file hid paths.
#[test]
fn without_a_token_file_only_the_super_user_sees_protected_paths() {
    const SUPER_USER: &str = "DigestAuthenticationProvider.superDigest=ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM=";
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), &format!("admin.snapshot.enabled=false\n{SUPER_USER}"));
    let mut client = member.start();
    client.login("bob:secret").expect("login");
    client.create("/hidden-top", b"").expect("create");
    plant(&mut client, "/hidden-top/hidden-below");
    protect(&mut client, "/");

    for auth in ["none", "digest bob:secret"] {
        assert_eq!(showing(&reports(&member, auth), "hidden-"), [""; 0], "{auth}");
    }
    for report in ["/commands/dump", "/commands/watches", "/metrics"] {
        assert!(get(&member, report, "digest ann:secret").contains("hidden-top"), "{report}");
    }
}

#[test]
fn metrics_name_top_nodes_only_while_every_client_can_list_them() {
    for needs_login in [false, true] {
        let (_dir, member, mut client) =
            start(if needs_login { "enforce.auth.enabled=true\nenforce.auth.schemes=digest" } else { "" });
        for (path, data) in [("", ""), ("/zookeeper_limits", "count=9,bytes=-1")] {
            client.create(&format!("/zookeeper/quota/tenant{path}"), data.as_bytes()).expect("quota");
        }
        plant(&mut client, "/tenant");
        if !needs_login {
            protect(&mut client, "/tenant");
            assert!(
                get(&member, "/metrics", "none")
                    .contains("quota_count_limit_per_namespace{key=\"tenant\"} 9")
            );
            protect(&mut client, "/");
        }
        for (name, answer) in reports(&member, "none") {
            assert!(!answer.contains("tenant"), "{name}: {answer}");
        }
        assert!(
            get(&member, "/metrics", TOKEN).contains("quota_count_limit_per_namespace{key=\"tenant\"} 9")
        );
    }
}

#[test]
fn wrong_tokens_and_readers_of_the_log_are_logged_at_a_limited_rate() {
    const REQUESTS: usize = 50;
    let (_dir, mut member, _client) = start("");
    for _ in 0..REQUESTS {
        assert!(get(&member, "/operator/log?after=0x0", "Bearer guess").starts_with("HTTP/1.1 401"));
        assert!(get(&member, "/operator/log?after=0x0", TOKEN).starts_with("HTTP/1.1 200"));
    }
    get(&member, "/operator/position", "Bearer guess");
    eventually("another route has its own line", || member.log().contains("/operator/position"));
    assert_eq!(member.terminate(), Some(0));
    let log = member.log();
    let lines =
        |text| log.lines().filter(|line| line.contains(text) && line.contains("caller=127.0.0.1")).count();
    assert!((1..REQUESTS / 2).contains(&lines("/operator/log")) && !log.contains("guess"));
    assert_eq!(lines("sending transactions"), 1);
}
