//! Admin actions on real members: through the command line and the control socket, and through the admin port
//! with a token.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::common::client::{Client, SESSION_UNKNOWN, http_post};
use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::{IGNORE_SPACE, Member, eventually, server};

const TOKEN: &str = "correct horse";

/// Runs an admin action with the command line. Returns the exit code and the output, from standard output or else from
/// standard error.
fn command(member: &Member, arguments: &[&str]) -> (Option<i32>, String) {
    let config = member.config.to_str().expect("path");
    let output = server(arguments).args(["--config", config]).output().expect("zk-server");
    let text = if output.status.success() { output.stdout } else { output.stderr };
    (output.status.code(), String::from_utf8_lossy(&text).trim().to_owned())
}

/// Sends an admin action over HTTP. Returns the status and the answer.
fn post(member: &Member, action: &str, body: &str) -> (u16, Value) {
    http_post(member.admin_port, &format!("/acts/{action}"), Some(TOKEN), body).expect("answer")
}

/// Creates a file with the token. Returns the setting for it.
fn with_token(dir: &Path) -> String {
    let file = dir.join("token");
    std::fs::write(&file, format!("{TOKEN}\n")).expect("token");
    format!("admin.actsTokenFile={}", file.display())
}

fn standalone(extra: &str) -> (tempfile::TempDir, Member) {
    let dir = tempfile::tempdir().expect("directory");
    let setting = with_token(dir.path());
    let member = Member::new(dir.path(), &format!("{setting}\n{extra}"));
    (dir, member)
}

#[test]
fn admin_actions_over_http_need_the_token_that_the_file_has_now() {
    let (dir, mut member) = standalone("");
    let _client = member.start();
    let ask = |token: Option<&str>, body: &str| {
        http_post(member.admin_port, "/acts/unfence", token, body).expect("answer").0
    };
    assert_eq!(ask(Some(TOKEN), ""), 200);
    for wrong in [None, Some(""), Some("correct horsf"), Some("correct")] {
        assert_eq!(ask(wrong, "{}"), 401, "{wrong:?}");
    }
    std::fs::write(dir.path().join("token"), "another").expect("token");
    assert_eq!(
        (ask(Some(TOKEN), "{}"), ask(Some("another"), "{}")),
        (401, 200),
        "a new token counts at once"
    );
    assert_eq!(ask(Some("another"), "{\"no\":1}"), 400);
    assert_eq!(ask(Some("another"), &" ".repeat(20 << 10)), 413);
    std::fs::write(dir.path().join("token"), " \n").expect("token");
    assert_eq!(ask(Some(""), "{}"), 403, "an empty token is none");
}

/// Fault: the server took a byte order mark for a part of the token, and the commands did not.
#[test]
fn the_server_and_a_command_read_one_token_file_alike() {
    let (dir, mut member) = standalone("");
    let _client = member.start();
    let file = dir.path().join("token");
    let address = format!("127.0.0.1:{}", member.admin_port);
    let ask = |content: &[u8]| {
        std::fs::write(&file, content).expect("token");
        server(&["du", "--members", &address, "--token-file"]).arg(&file).output().expect("du")
    };

    let marked = ask(format!("\u{feff}{TOKEN}\r\n").as_bytes());
    assert!(marked.status.success(), "{marked:?}");

    let garbled = ask(b"f\xfcr");
    assert!(String::from_utf8_lossy(&garbled.stderr).contains("token: line 1 has a byte"), "{garbled:?}");
    assert_eq!(post(&member, "unfence", "{}").0, 403);
}

#[test]
fn without_a_token_file_there_are_no_admin_actions_over_http() {
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), "");
    let _client = member.start();
    let (status, answer) = http_post(member.admin_port, "/acts/drain", Some(TOKEN), "").expect("answer");
    assert_eq!(status, 403);
    assert!(answer["error"].as_str().is_some_and(|text| text.contains("admin.actsTokenFile")), "{answer}");
    assert!(member.is_running());
}

#[test]
fn a_fenced_server_serves_no_client_across_restarts_until_it_is_unfenced() {
    let (_dir, mut member) = standalone("");
    let mut client = member.start();
    client.create("/a", b"").expect("create");
    assert_eq!(
        command(&member, &["fence", "--reason", "a bad disk"]),
        (Some(0), r#"{"fenced":true}"#.into())
    );
    assert!(client.create("/b", b"").is_err() && Client::connect(member.client_port).is_err());
    member.kill();
    member.spawn(&[]);
    eventually("it is up", || member.role() == "fenced");
    let server_status = member.server_status().expect("status");
    assert_eq!(
        (&server_status["fenced"], &server_status["fence_reason"]),
        (&true.into(), &"a bad disk".into()),
        "{server_status:#}"
    );
    assert!(Client::connect(member.client_port).is_err(), "fenced across the restart");
    assert_eq!(post(&member, "fence", r#"{"reason":"still bad"}"#), (200, json!({ "fenced": true })));
    assert_eq!(member.server_status().expect("status")["fence_reason"], "still bad");
    assert_eq!(post(&member, "unfence", ""), (200, json!({ "fenced": false })));
    assert_eq!(member.client().children("/").expect("children"), ["a", "zookeeper"]);
    assert!(
        member.log().contains("admin action requested caller=127.0.0.1:"),
        "every admin action leaves a line: {}",
        member.log()
    );
}

#[test]
fn a_fenced_server_drains_like_any_other() {
    let (_dir, mut member) = standalone("");
    let _client = member.start();
    assert_eq!(command(&member, &["fence"]).0, Some(0));
    let (status, report) = post(&member, "drain", "{}");
    assert_eq!((status, &report["drained"]), (200, &true.into()), "{report}");
    assert_eq!(member.wait().code(), Some(0), "{}", member.log());
}

#[test]
fn the_socket_takes_json_lines_and_the_word_drain() {
    let (_dir, mut member) = standalone("");
    let _client = member.start();
    let mut stream = UnixStream::connect(member.data().join("zk-server.sock")).expect("connect");
    let mut answers = BufReader::new(stream.try_clone().expect("clone")).lines();
    let mut ask = |line: &str| {
        // The server may close the connection before it has all of a line that is too long.
        let _ = writeln!(stream, "{line}");
        answers.next().expect("an answer").expect("read")
    };
    assert_eq!(ask(r#"{"act":"unfence"}"#), r#"{"fenced":false}"#);
    assert!(ask(r#"{"act":"explode"}"#).contains("explode"));
    assert!(ask("what").contains("error"));
    assert!(ask(&"x".repeat(20 << 10)).contains("at most"));
    let mut stream = UnixStream::connect(member.data().join("zk-server.sock")).expect("connect");
    stream.write_all(b"drain\n").expect("write");
    let report = BufReader::new(stream).lines().next().expect("an answer").expect("read");
    assert!(report.contains(r#""drained":true"#), "{report}");
    assert_eq!(member.wait().code(), Some(0));
    let (code, text) = command(&member, &["unfence"]);
    assert!(code == Some(1) && text.contains("no answer from a server"), "{code:?} {text}");
}

#[test]
fn a_new_ensemble_begins_when_each_member_is_told_and_a_wiped_one_never_does() {
    let dir = tempfile::tempdir().expect("directory");
    let setting = with_token(dir.path());
    let member_dir = |id: usize| dir.path().join(id.to_string());
    let mut ensemble = Ensemble::new(3, member_dir, &format!("db.autocreate=false\n{setting}"));
    ensemble.members.iter_mut().for_each(|member| member.spawn(&[]));
    for member in &ensemble.members {
        eventually("it knows that it has no history", || {
            member.server_status().is_some_and(|server_status| {
                server_status["role"] == "looking" && server_status["no_history"] == true
            })
        });
    }
    for (index, member) in ensemble.members.iter().enumerate() {
        let (status, answer) = post(member, "initialize", "");
        assert_eq!((status, answer["initialized"].is_boolean()), (200, true), "{index}: {answer}");
    }
    let leader = ensemble.leader();
    ensemble.members[leader].client().create("/a", b"").expect("create");
    let wiped = ensemble.others(leader)[0];
    ensemble.members[wiped].kill();
    std::fs::remove_dir_all(ensemble.members[wiped].data().join("version-2")).expect("wipe");
    ensemble.members[leader].kill();
    ensemble.members[wiped].spawn(&[]);
    eventually("it is up", || ensemble.members[wiped].role() == "looking");
    let (code, text) = command(&ensemble.members[wiped], &["initialize"]);
    assert!(code == Some(1) && text.contains("refused"), "{code:?} {text}");
    assert_eq!(ensemble.members[wiped].server_status().expect("status")["no_history"], true);
    ensemble.members[leader].spawn(&[]);
    eventually("the wiped member is synchronized", || is_synced(&ensemble.members[wiped]));
    assert!(ensemble.members[wiped].client().children("/").expect("children").contains(&"a".to_owned()));
}

#[test]
fn purge_removes_what_is_old_now() {
    let (_dir, mut member) = standalone(&format!("snapCount=10\n{IGNORE_SPACE}"));
    let mut client = member.start();
    let snapshots = |member: &Member| {
        let names = std::fs::read_dir(member.data().join("version-2")).expect("directory");
        names.flatten().filter(|entry| entry.file_name().to_string_lossy().starts_with("snapshot.")).count()
    };
    // A member pauses between two snapshots, so the writes must continue.
    let mut round = 0;
    eventually("there are more snapshots than are kept", || {
        for _ in 0..20 {
            client.create(&format!("/n{round}"), b"").expect("create");
            round += 1;
        }
        snapshots(&member) > 4
    });
    let (code, text) = command(&member, &["purge"]);
    let answer: Value = serde_json::from_str(&text).expect("JSON");
    assert!(code == Some(0) && answer["removed"].as_array().is_some_and(|all| !all.is_empty()), "{text}");
    assert!(snapshots(&member) <= 4, "three are kept, and one may be new");
}

/// The timeout of the writer's session. It is the longest that the members of these tests grant.
const SESSION_TIMEOUT_MS: u16 = 10_000;

/// Creates `PARENT/0`, `PARENT/1` and so on in one session, at any of `ports`, until `stop` is set. Returns the number of
/// acknowledged writes. Fails if the session expires, or if a write takes as long as its timeout.
fn writer(ports: &[u16], parent: &str, stop: &AtomicBool) -> usize {
    let connect = |port: u16, session, password| {
        Client::over(
            TcpStream::connect(("127.0.0.1", port))?,
            SESSION_TIMEOUT_MS.into(),
            session,
            password,
            0,
        )
    };
    let mut client = connect(ports[0], 0, vec![0; 16].into()).expect("a session");
    client.create(parent, b"").expect("create");
    let (mut ports, mut count) = (ports.iter().cycle(), 0);
    // The last write begins after the stop, and so shows that the session has lived until then.
    loop {
        let (last, began, mut repeated) = (stop.load(Ordering::Relaxed), Instant::now(), false);
        loop {
            let written = client.create(&format!("{parent}/{count}"), b"");
            let pause = began.elapsed();
            assert!(pause.as_millis() < u128::from(SESSION_TIMEOUT_MS), "write {count} paused for {pause:?}");
            match written {
                Ok(()) => break,
                // The answer to an earlier try was lost.
                Err(error) if repeated && error.to_string() == "error -110" => break,
                Err(_) => repeated = true,
            }
            match connect(*ports.next().expect("a port"), client.session, client.password.clone()) {
                Ok(resumed) => client = resumed,
                Err(error) => {
                    assert_ne!(error.to_string(), SESSION_UNKNOWN, "the session expired at write {count}");
                    std::thread::sleep(Duration::from_millis(2));
                }
            }
        }
        count += 1;
        if last {
            return count;
        }
    }
}

#[test]
fn a_leader_hands_over_to_whom_it_is_told_while_clients_write() {
    let dir = tempfile::tempdir().expect("directory");
    let setting = with_token(dir.path());
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), &setting);
    ensemble.start();
    let ports: Vec<u16> = ensemble.members.iter().map(|member| member.client_port).collect();
    for (round, successor) in [0, 1, 2, 0].into_iter().enumerate() {
        let leader = ensemble.leader();
        if leader == successor {
            continue;
        }
        eventually("the successor takes part", || is_synced(&ensemble.members[successor]));
        let (stop, parent) = (AtomicBool::new(false), format!("/w{round}"));
        let (answer, count) = std::thread::scope(|scope| {
            let writing = scope.spawn(|| writer(&ports, &parent, &stop));
            let mut reader = ensemble.members[leader].client();
            eventually("the writer writes", || reader.children(&parent).is_ok_and(|names| !names.is_empty()));
            let body = json!({ "successor": successor + 1 }).to_string();
            let answer = post(&ensemble.members[leader], "resign", &body);
            eventually("the successor leads", || ensemble.leader() == successor);
            std::thread::sleep(Duration::from_millis(200));
            stop.store(true, Ordering::Relaxed);
            (answer, writing.join().expect("writer"))
        });
        assert_eq!(answer, (200, json!({ "resigned": true, "successor": successor + 1 })));
        eventually("it stays in the ensemble", || is_synced(&ensemble.members[leader]));
        for member in &ensemble.members {
            let mut reader = member.client();
            reader.sync("/").expect("sync");
            assert_eq!(reader.children(&parent).expect("children").len(), count, "acknowledged writes");
        }
    }
    let (code, text) = command(&ensemble.members[1], &["resign"]);
    assert!(code == Some(1) && text.contains("does not lead"), "{text}");
    let (code, text) = command(&ensemble.members[0], &["resign", "--successor", "7"]);
    assert!(code == Some(1) && text.contains("server 7"), "{text}");
}

/// The phase of the last resync, as the member reports it.
fn phase(member: &Member) -> String {
    let server_status = member.server_status().unwrap_or_default();
    server_status["resync"]["phase"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn a_member_quarantines_its_data_and_takes_the_leaders() {
    let dir = tempfile::tempdir().expect("directory");
    let setting = with_token(dir.path());
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), &setting);
    ensemble.start();
    let leader = ensemble.leader();
    let [one, other] = ensemble.others(leader)[..] else { panic!("two others") };
    let mut client = ensemble.members[leader].client();
    for round in 0..20 {
        client.create(&format!("/n{round}"), b"x").expect("create");
    }
    assert_eq!(post(&ensemble.members[leader], "resync", "{}").0, 409, "it leads");
    let member = &ensemble.members[one];
    let asked = Instant::now();
    assert_eq!(post(member, "resync", r#"{"reason":"a test"}"#), (200, json!({ "resyncing": true })));
    eventually("the new data is proven", || phase(member) == "Done" && is_synced(member));
    let server_status = member.server_status().expect("status");
    // Fault: the operator read a time of day as an age, asked a second time, and took every resync for stuck.
    let age = server_status["resync"]["decided_ms_ago"].as_u64().expect("an age");
    assert!(u128::from(age) <= asked.elapsed().as_millis(), "{server_status:#}");
    let quarantine = server_status["resync"]["quarantine"].as_str().expect("a name").to_owned();
    assert!(member.data().join(&quarantine).join("currentEpoch").exists(), "{server_status:#}");
    let digest = |index: usize| {
        let server_status = ensemble.members[index].server_status().expect("status");
        server_status["digests"].as_array().and_then(|all| all.last().cloned())
    };
    eventually("the digests agree", || digest(one) == digest(leader));
    assert!(member.client().children("/").expect("children").contains(&"n19".to_owned()));

    // A resync continues after its process was killed at any point.
    for _ in 0..3 {
        assert_eq!(command(&ensemble.members[one], &["resync", "--reason", "again"]).0, Some(0));
        ensemble.members[one].kill();
        ensemble.members[one].spawn(&[]);
        eventually("it takes part again", || is_synced(&ensemble.members[one]));
    }
    ensemble.members[other].kill();
    let (code, text) = command(&ensemble.members[one], &["resync"]);
    assert!(code == Some(1) && text.contains("without this member"), "{text}");
    let names = || {
        let entries = std::fs::read_dir(ensemble.members[one].data()).expect("directory").flatten();
        let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
        names.filter(|name| name.starts_with("quarantine-")).collect::<Vec<_>>()
    };
    eventually("one quarantine is kept", || names().len() == 1);
    let (code, text) = command(&ensemble.members[one], &["discard", &names()[0]]);
    assert!(code == Some(0) && names().is_empty(), "{text}");
    let (code, text) = command(&ensemble.members[one], &["discard", "version-2"]);
    assert!(code == Some(1) && text.contains("version-2"), "{text}");
}
