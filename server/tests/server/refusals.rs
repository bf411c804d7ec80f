//! A server that refuses a connection or lacks a part names the cause and the remedy, and serves all that it can.

use std::fs;
use std::net::TcpStream;

use crate::common::client::{Client, admin, raw_exchange, word};
use crate::common::ensemble::Ensemble;
use crate::common::process::{Member, eventually, free_port, server};

const TLS_HELLO: &[u8] = &[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3, 0, 0, 0, 0, 0];

fn member(extra: &str) -> (tempfile::TempDir, Member) {
    let dir = tempfile::tempdir().expect("directory");
    let member = Member::new(dir.path(), extra);
    (dir, member)
}

/// The exit code and all output of a command for `member`.
fn command(member: &Member, name: &str) -> (Option<i32>, String) {
    let output = server(&[name, "--config", member.config.to_str().expect("path")]).output().expect(name);
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Fault: the log took the first four bytes for a length, and blamed `jute.maxbuffer`.
#[test]
fn another_protocol_on_the_client_port_is_named() {
    let (_dir, mut member) = member("");
    member.start();
    for (bytes, named) in [
        (&b"POST /metrics HTTP/1.1\r\n\r\n"[..], "admin.serverPort"),
        (TLS_HELLO, "secureClientPort"),
        (b"PROXY TCP4 192.0.2.1 192.0.2.2 1 2181\r\n", "PROXY protocol"),
        (b"RUOK\n", "no four-letter word"),
    ] {
        assert_eq!(raw_exchange(member.client_port, bytes).expect("closed"), b"");
        let names_it = |line: &str| line.contains("client refused") && line.contains(named);
        eventually(named, || member.log().lines().any(names_it));
    }
    assert!(!member.log().contains("jute.maxbuffer"));
}

#[test]
fn tls_on_a_plain_election_port_is_named() {
    let dir = tempfile::tempdir().expect("directory");
    let member = &mut Ensemble::below(dir.path(), 3).members[0];
    let [_, port] = member.own_ports();
    member.spawn(&[]);
    eventually("it listens", || raw_exchange(port, TLS_HELLO).is_ok());
    eventually("it names the setting", || member.log().contains("set sslQuorum=true"));
}

#[test]
fn an_address_that_the_machine_lacks_is_refused_with_the_setting_that_helps() {
    let mut lines = "initLimit=5\nsyncLimit=5\nelectionPortBindRetry=1\n".to_owned();
    for (id, host) in [(1, "203.0.113.1"), (2, "127.0.0.1"), (3, "127.0.0.1")] {
        lines.push_str(&format!("server.{id}={host}:{}:{}\n", free_port(), free_port()));
    }
    for (extra, remedy) in
        [(&*lines, "quorumListenOnAllIPs=true"), ("clientPortAddress=203.0.113.1", "set clientPortAddress")]
    {
        let (_dir, member) = member(extra);
        fs::write(member.data().join("myid"), "1").expect("myid");
        let (code, text) = command(&member, "start");
        let last = text.lines().last().unwrap_or_default();
        assert!(code == Some(1) && last.contains("203.0.113.1") && last.contains(remedy), "{code:?} {text}");
    }
}

/// Fault: probes got no answer from a server that was only full.
#[test]
fn a_server_at_its_limit_of_connections_answers_probes_and_opens_no_session() {
    for limit in ["maxClientCnxns=1", "maxCnxns=1"] {
        let (_dir, mut member) = member(limit);
        let mut first = member.start();
        let port = member.client_port;
        let _silent: Vec<_> =
            (0..40).map(|_| TcpStream::connect(("127.0.0.1", port)).expect("connect")).collect();
        assert_eq!(word(port, "ruok"), "imok");
        let (code, text) = command(&member, "status");
        assert!(code == Some(0) && text.contains("Mode: standalone"), "{code:?} {text}");
        assert!(Client::connect(port).is_err(), "a session beyond {limit}");
        let rejected =
            || admin(member.admin_port, "/commands/monitor").expect("answer")["connection_rejected"].as_i64();
        eventually("the refusals are counted", || rejected() > Some(16));
        eventually("the log names the limit", || member.log().contains(limit));
        first.ping().expect("the first session stays");
    }
}

/// A directory in the place of the socket stands for a file system that cannot hold one.
#[test]
fn a_server_without_its_control_socket_serves_and_says_what_does_not_work() {
    let (_dir, mut member) = member("");
    let socket = member.data().join("zk-server.sock");
    fs::create_dir(&socket).expect("directory");
    member.start().create("/a", b"").expect("create");
    let (code, text) = command(&member, "drain");
    assert!(code == Some(1) && text.contains("has no control socket") && text.contains("SIGTERM"), "{text}");
    assert_eq!(member.terminate(), Some(0));
    let words = ["WARN", socket.to_str().expect("path"), "drain"];
    assert!(member.log().lines().any(|line| words.iter().all(|word| line.contains(word))));
}

/// Fault: the second start reported the epoch files, which a standalone server does not write, as a repair.
#[test]
fn the_data_of_a_healthy_standalone_server_causes_no_warning() {
    let (_dir, mut member) = member("");
    member.start().create("/a", b"").expect("create");
    assert_eq!(member.terminate(), Some(0));
    let checked = server(&["check", member.data().to_str().expect("path")]).output().expect("check");
    let report = String::from_utf8_lossy(&checked.stdout);
    assert!(checked.status.success() && !report.contains("is missing"), "{report}");
    member.start().get("/a").expect("get");
    assert_eq!(member.terminate(), Some(0));
    assert!(!member.log().contains("repaired"));
}

/// Fault: the line began with "configuration: configuration:".
#[test]
fn a_missing_setting_without_a_file_names_the_flag() {
    let output = server(&["aside", "-DtickTime=500"]).env_clear().output().expect("aside");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("configuration: without --config: dataDir"), "{text}");
}
