//! Tests what upstream does not have on the admin port and the metrics port, with real members.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use crate::common::client::{admin, http_get, raw_exchange, word};
use crate::common::process::{LIMIT, Member, eventually, free_port};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use serde_json::Value;

fn member(extra: &str) -> (tempfile::TempDir, Member) {
    let dir = tempfile::tempdir().expect("directory");
    let member = Member::new(dir.path(), extra);
    (dir, member)
}

fn status_and_body(port: u16, method: &str, path: &str) -> (String, String) {
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
    );
    let answer = String::from_utf8(raw_exchange(port, request.as_bytes()).expect("answer")).expect("text");
    let (head, body) = answer.split_once("\r\n\r\n").expect("HTTP");
    (head.lines().next().unwrap_or_default().to_owned(), body.to_owned())
}

/// Fault: 64 silent connections blocked the port, so probes failed and Kubernetes restarted all members.
#[test]
fn a_probe_is_answered_whatever_number_of_silent_connections_is_open() {
    let (_dir, mut member) = member("");
    member.start();
    let silent: Vec<TcpStream> =
        (0..300).map(|_| TcpStream::connect(("127.0.0.1", member.admin_port)).expect("connect")).collect();
    let began = std::time::Instant::now();
    assert_eq!(status_and_body(member.admin_port, "GET", "/ready").0, "HTTP/1.1 200 OK");
    assert!(began.elapsed() < LIMIT / 6, "{:?}", began.elapsed());
    drop(silent);
}

#[test]
fn member_tells_every_field_with_the_epochs_and_the_disk_read_anew() {
    let (_dir, mut member) = member("");
    let mut client = member.start();
    client.create("/a", b"x").expect("create");
    let server_status = member.server_status().expect("status");
    let fields = "absences accepted_epoch accepted_epoch_disk boot_id clean_marker client_port command config config_version connections \
                  current_epoch current_epoch_disk data_error digest_mismatches digests disk_free_bytes disk_full disk_reserve disk_slow disk_stale \
                  disk_state disk_total_bytes diverged doubt draining epoch_files_error epochs error fence_reason fenced following heals_alone inodes_free last_fault latency \
                  leader_id memory my_id no_history observers outstanding promised read_only reload resync role secret_session_passwords self_check sessions set_aside \
                  sync_queue_depth synced synced_observers synced_voters synchronization trusted uptime_ms version voters zone zxid_appended \
                  zxid_applied zxid_committed zxid_logged";
    let found: Vec<&str> = server_status.as_object().expect("object").keys().map(String::as_str).collect();
    assert_eq!(found, fields.split_whitespace().collect::<Vec<_>>());
    assert_eq!(
        (&server_status["command"], &server_status["error"], &server_status["role"]),
        (&"member".into(), &Value::Null, &"standalone".into())
    );
    assert_eq!(server_status["client_port"], member.client_port);
    assert_eq!(
        (&server_status["zxid_logged"], &server_status["zxid_applied"]),
        (&"0x2".into(), &"0x2".into())
    );
    let newest = server_status["digests"].as_array().and_then(|digests| digests.last()).expect("a digest");
    assert_eq!((&newest["zxid"], &newest["version"]), (&"0x2".into(), &2.into()));
    assert!(server_status["disk_total_bytes"].as_u64() >= server_status["disk_free_bytes"].as_u64());

    std::fs::write(member.data().join("version-2/currentEpoch"), "no number").expect("write");
    std::fs::write(member.data().join("version-2/acceptedEpoch"), "7").expect("write");
    let server_status = member.server_status().expect("status");
    assert_eq!(
        (&server_status["accepted_epoch_disk"], &server_status["current_epoch_disk"]),
        (&7.into(), &Value::Null)
    );
    assert!(
        server_status["epoch_files_error"].as_str().is_some_and(|error| error.contains("currentEpoch")),
        "{server_status:#}"
    );
}

#[test]
fn commands_are_listed_and_what_cannot_be_done_is_refused_in_words() {
    let (_dir, mut member) = member("");
    let _client = member.start();
    let (status, page) = status_and_body(member.admin_port, "GET", "/commands");
    assert_eq!(status, "HTTP/1.1 200 OK");
    for name in ["configuration", "member", "restore", "shed_connections", "snapshot", "zabstate"] {
        assert!(
            page.contains(&format!("<a href=\"/commands/{name}\">{name}</a>\n<br/>\n")),
            "{name}: {page}"
        );
    }
    for (method, path) in [("GET", "/commands/snapshot?streaming=true"), ("POST", "/commands/restore")] {
        let (status, body) = status_and_body(member.admin_port, method, path);
        assert_eq!(status, "HTTP/1.1 401 Unauthorized");
        assert!(body.contains("Auth info is missing"), "{body}");
    }
    let unknown = admin(member.admin_port, "/commands/nosuch").expect("answer");
    assert_eq!(unknown, serde_json::json!({ "command": "nosuch", "error": "Unknown command: nosuch" }));
    let set = admin(member.admin_port, "/commands/stmk?traceMask=5").expect("answer");
    assert_eq!((&set["command"], &set["tracemask"]), (&"set_trace_mask".into(), &5.into()));
    assert_eq!(word(member.client_port, "gtmk"), "5");
}

/// The request of a kubelet, which reads only the status.
#[test]
fn probes_tell_alive_from_ready() {
    let (_dir, mut alone) = member("");
    let _client = alone.start();
    for path in ["/live", "/ready"] {
        assert_eq!(status_and_body(alone.admin_port, "GET", path).0, "HTTP/1.1 200 OK", "{path}");
    }
    // A member of three without the other two.
    let others = [free_port(), free_port(), free_port(), free_port(), free_port(), free_port()];
    let servers =
        (0..3).map(|n| format!("server.{}=127.0.0.1:{}:{}\n", n + 1, others[2 * n], others[2 * n + 1]));
    let (_dir, mut lonely) = member(&format!("initLimit=5\nsyncLimit=5\n{}", servers.collect::<String>()));
    std::fs::write(lonely.data().join("myid"), "1").expect("write");
    lonely.spawn(&[]);
    let status = |path| {
        TcpStream::connect(("127.0.0.1", lonely.admin_port))
            .is_ok()
            .then(|| status_and_body(lonely.admin_port, "GET", path).0)
    };
    eventually("it answers", || status("/live").is_some());
    assert_eq!(status("/live").as_deref(), Some("HTTP/1.1 200 OK"));
    assert_eq!(status("/ready").as_deref(), Some("HTTP/1.1 503 Service Unavailable"));
}

#[test]
fn a_word_that_is_not_on_the_whitelist_is_refused_and_srvr_never_is() {
    let (_dir, mut member) = member("4lw.commands.whitelist=ruok\nreadonlymode.enabled=true");
    let _client = member.start();
    assert_eq!(word(member.client_port, "ruok"), "imok");
    assert_eq!(
        word(member.client_port, "mntr"),
        "mntr is not executed because it is not in the whitelist.\n"
    );
    // The server must not wait for the eight bytes that otherwise follow.
    assert_eq!(
        word(member.client_port, "stmk"),
        "stmk is not executed because it is not in the whitelist.\n"
    );
    assert!(word(member.client_port, "srvr").contains("\nMode: standalone\n"));
    assert_eq!(word(member.client_port, "isro"), "rw", "read-only mode allows it");
}

/// Parses samples by name with labels. Fails on any malformed line.
fn samples(text: &str) -> BTreeMap<String, f64> {
    let sample = |line: &str| {
        let (name, value) = line.rsplit_once(' ').expect(line);
        (name.to_owned(), value.parse::<f64>().expect(line))
    };
    text.lines().filter(|line| !line.starts_with('#')).map(sample).collect()
}

#[test]
fn metrics_count_under_exact_names_on_the_admin_port_and_on_the_port_of_the_provider() {
    let port = free_port();
    let provider = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
    let extra = format!(
        "metricsProvider.className={provider}\nmetricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort={port}"
    );
    let (_dir, mut member) = member(&extra);
    let mut client = member.start();
    client.create("/a", b"x").expect("create");
    for _ in 0..10 {
        client.set("/a", b"y").expect("set");
        client.get("/a").expect("get");
    }
    client.sync("/a").expect("sync");
    member.client().close().expect("close");
    drop(member.client());
    // A connection that is dropped is counted apart from one that closes its session.
    let counted = || samples(&http_get(port, "/metrics").expect("metrics"))["connection_drop_count"];
    eventually("the connection is dropped", || counted() > 0.0);
    let found = samples(&http_get(port, "/metrics").expect("metrics"));
    let value = |name: &str| *found.get(name).unwrap_or_else(|| panic!("{name} is missing"));
    assert_eq!(
        (value("commit_count"), value("proposal_count"), value("learner_commit_received_count")),
        (0.0, 0.0, 0.0),
        "a standalone server has no leader"
    );
    assert_eq!(
        (value("znode_count"), value("num_alive_connections"), value("global_sessions")),
        (6.0, 1.0, 2.0)
    );
    assert!(value("fsynctime_count") >= 1.0 && value("bytes_received_count") > 100.0);
    // Ten reads, and the sync, which upstream counts as a read. Ten writes to the node, its creation, three new
    // sessions, and the end of one.
    assert_eq!(value("readlatency_count"), 11.0);
    assert_eq!(value("updatelatency_count"), 15.0);
    assert_eq!((value("connection_request_count"), value("connection_drop_count")), (3.0, 1.0));
    assert!(
        found.contains_key("updatelatency{quantile=\"0.99\"}")
            && !found.contains_key("fsynctime{quantile=\"0.99\"}")
    );
    assert!(value("process_resident_memory_bytes") > 1e6);
    let on_admin_port = samples(&http_get(member.admin_port, "/metrics").expect("metrics"));
    assert!(on_admin_port.keys().eq(found.keys()));
}

/// Fault: a request about a disk that hung was never answered. After eight of them the port answered no request, not
/// even for metrics.
#[test]
fn a_disk_that_hangs_blocks_no_answer_and_its_last_state_is_marked_as_old() {
    let (_dir, mut member) = member("");
    let mut client = member.start();
    let file = member.data().join("version-2/currentEpoch");
    std::fs::write(&file, "3").expect("write");
    let server_status = member.server_status().expect("status");
    assert_eq!(
        (&server_status["disk_stale"], &server_status["current_epoch_disk"]),
        (&false.into(), &3.into())
    );
    // Opening a pipe for reading blocks until another process opens it for writing.
    let pipe = member.data().join("version-2/clean");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("pipe");
    let (port, questions) = (member.admin_port, ["member", "dirs", "srvr", "stats"]);
    let asked = questions.repeat(4).into_iter().map(|question| {
        std::thread::spawn(move || admin(port, &format!("/commands/{question}")).expect(question))
    });
    let asked: Vec<_> = asked.collect();
    assert!(http_get(port, "/metrics").expect("metrics").contains("znode_count"));
    assert_eq!(word(member.client_port, "ruok"), "imok");
    assert!(word(member.client_port, "conf").contains("the disk did not answer in time"));
    client.create("/a", b"").expect("clients are served");
    for answer in asked {
        let answer = answer.join().expect("an answer");
        if answer["command"] == "member" {
            assert_eq!((&answer["disk_stale"], &answer["error"]), (&true.into(), &Value::Null));
            assert_eq!(answer["current_epoch_disk"], 3, "as it was");
        } else {
            assert!(answer["error"].as_str().is_some_and(|error| error.contains("disk")), "{answer:#}");
        }
    }
    std::fs::write(&pipe, "3").expect("the pipe has a writer now");
    std::fs::remove_file(&pipe).expect("remove");
    std::fs::write(&file, "7").expect("write");
    eventually("the disk is back", || {
        member.server_status().is_some_and(|server_status| server_status["current_epoch_disk"] == 7)
    });
    assert_eq!(member.server_status().expect("status")["disk_stale"], false);
}

/// Fault: any number of connections without a complete request stayed open for ever.
#[test]
fn idle_connections_and_half_requests_make_headroom_for_others() {
    let (_dir, mut member) = member("admin.idleTimeout=200");
    let _client = member.start();
    let open = || TcpStream::connect(("127.0.0.1", member.admin_port)).expect("connect");
    let mut held: Vec<TcpStream> = (0..200).map(|_| open()).collect();
    for half in held.iter_mut().step_by(2) {
        half.write_all(b"GET /commands/ruok HTTP/1.1\r\nHost").expect("write");
    }
    assert!(admin(member.admin_port, "/commands/ruok").is_ok(), "one more is answered");
    for mut stream in held {
        stream.set_read_timeout(Some(LIMIT)).expect("limit");
        // The server may send an error or nothing, and then closes the connection.
        match stream.read_to_end(&mut Vec::new()) {
            Ok(_) => {}
            Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset, "it is closed"),
        }
    }
}

/// Fault: the series that the alerts of upstream on refused writes use were missing.
#[test]
fn writes_that_a_quota_refuses_are_counted_by_namespace() {
    let port = free_port();
    let (_dir, mut member) = member(&format!(
        "enforceQuota=true\nmetricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n\
         metricsProvider.httpPort={port}\n"
    ));
    let mut client = member.start();
    for (path, data) in [
        ("/app", ""),
        ("/zookeeper/quota/app", ""),
        ("/zookeeper/quota/app/zookeeper_limits", "count=-1,bytes=-1=;countHardLimit=2"),
        ("/zookeeper/quota/app/zookeeper_stats", ""),
        ("/app/a", ""),
    ] {
        client.create(path, data.as_bytes()).expect(path);
    }
    for path in ["/app/b", "/app/a/c"] {
        client.create(path, b"").expect_err("beyond the limit");
    }
    let count = || {
        let text = word(member.client_port, "mntr");
        let line = text.lines().find(|line| line.starts_with("zk_app_quota_exceeded_error_per_namespace\t"));
        line.map(|line| line.rsplit('\t').next().unwrap_or_default().to_owned())
    };
    assert_eq!(count().as_deref(), Some("2"));
    let scraped = http_get(port, "/metrics").expect("metrics");
    assert!(scraped.contains("quota_exceeded_error_per_namespace{key=\"app\"} 2\n"), "{scraped}");
}
