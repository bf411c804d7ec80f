//! Compares the form of the four-letter words, the admin commands and `mntr` of real members with the answers of the
//! Java server in the same situation (`golden/java_admin.json`, which says how it was made).

use std::collections::BTreeSet;
use std::path::Path;

use crate::common::client::{Client, admin, word};
use crate::common::ensemble::is_synced;
use crate::common::process::{Member, eventually, free_port};
use serde_json::Value;
use zk_jute::OpCode;
use zk_jute::request::Request;

/// Writes to a node before the comparison: enough for a digest in the log.
const SETS: usize = 140;
/// Objects whose keys depend on the data.
const MAPS: [&str; 5] = [
    "current_config",
    "path_to_session_ids",
    "session_id_to_watched_paths",
    "session_id_to_ephemeral_paths",
    "expiry_time_to_session_ids",
];

fn golden() -> Value {
    serde_json::from_str(include_str!("../golden/java_admin.json")).expect("golden file")
}

/// The entries of `section` for `role`, then those for every role. The order matters, because `crst` and `srst` reset
/// counters that the first ones show.
fn entries(section: &Value, role: &str) -> Vec<(String, Value)> {
    let of = |role: &str| section[role].as_object().expect(role).clone().into_iter();
    of(role).chain(of("every role")).collect()
}

/// Every path of keys in `value`.
fn paths(value: &Value, prefix: &str, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                let key = if MAPS.contains(&prefix) { "*" } else { key };
                let path = if prefix.is_empty() { key.to_owned() } else { format!("{prefix}.{key}") };
                paths(value, &path, found);
                found.insert(path);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| paths(item, &format!("{prefix}[]"), found)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn strings(value: &Value) -> BTreeSet<String> {
    value.as_array().expect("list").iter().map(|item| item.as_str().expect("text").to_owned()).collect()
}

/// The entries that only one of the two has.
fn difference<'a>(found: &'a BTreeSet<String>, wanted: &'a BTreeSet<String>) -> Vec<&'a String> {
    found.symmetric_difference(wanted).collect()
}

/// Replaces the parts of a text that differ from run to run, as in the golden file.
fn shape(text: &str, dir: &Path) -> String {
    let mut out = String::new();
    for line in text.split_inclusive('\n') {
        if let Some((name, _)) = line.split_once(dir.to_str().expect("path")) {
            out.push_str(&format!("{name}<dir>\n"));
        } else if let Some((start, rest)) = line.split_once("lop=") {
            let (_, rest) = rest.split_once(',').expect("more after lop");
            out.push_str(&format!("{}lop=<op>,{}", numbers(start), numbers(rest)));
        } else if line.starts_with("Zookeeper version: 3.10.0-") {
            out.push_str("Zookeeper version: <version>\n");
        } else {
            out.push_str(&numbers(line));
        }
    }
    out
}

fn numbers(text: &str) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some(first) = rest.chars().next() {
        let digits = |text: &str| text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let unsigned = rest.strip_prefix('-').unwrap_or(rest);
        if let Some(hex) = rest.strip_prefix("0x") {
            out.push_str("<hex>");
            rest = hex.trim_start_matches(|c: char| c.is_ascii_hexdigit());
        } else if digits(unsigned) > 0 {
            out.push_str("<n>");
            rest = &unsigned[digits(unsigned)..];
            let fraction = rest.strip_prefix('.').map_or(0, digits);
            rest = if fraction > 0 { &rest[fraction + 1..] } else { rest };
        } else {
            out.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    out
}

/// A session with an ephemeral node, a digest and a watch.
fn busy_client(member: &Member, name: &str) -> Client {
    let mut client = member.client();
    client.create(&format!("/{name}"), b"").expect("create");
    client.create_ephemeral(&format!("/{name}/e")).expect("create");
    for round in 0..SETS {
        client.set(&format!("/{name}"), round.to_string().as_bytes()).expect("set");
    }
    let watch = Request::GetData { path: format!("/{name}").into(), watch: true };
    client.call(OpCode::GetData, &watch).expect("get");
    client
}

fn commands_have_the_fields(member: &Member, role: &str) {
    for (command, wanted) in entries(&golden()["commands"], role) {
        let answer = admin(member.admin_port, &format!("/commands/{command}")).expect("answer");
        let mut found = BTreeSet::new();
        paths(&answer, "", &mut found);
        let wanted = strings(&wanted);
        assert!(found == wanted, "{role}: {command}: {:?} in {answer:#}", difference(&found, &wanted));
    }
}

/// Leaves out series by namespace or member, which the recording does not contain.
fn has_a_key(series: &str) -> bool {
    let of_a_member = |start: &str| start.ends_with(|last: char| last.is_ascii_digit());
    series.ends_with("_per_namespace") || series.strip_suffix("_ack_latency").is_some_and(of_a_member)
}

fn mntr_has_the_series(member: &Member, role: &str) {
    let mut wanted = strings(&golden()["mntr"]["every role"]);
    wanted.extend(strings(&golden()["mntr"][role]));
    let text = word(member.client_port, "mntr");
    let names = || text.lines().map(|line| line.split_once('\t').expect(line).0.to_owned());
    let found: BTreeSet<String> = names().filter(|name| !has_a_key(name)).collect();
    assert!(found == wanted, "{role}: mntr: {:?}", difference(&found, &wanted));
    assert_eq!(
        names().collect::<BTreeSet<_>>().len(),
        text.lines().count(),
        "{role}: a series is listed twice"
    );
    assert!(names().any(|name| name == "zk_cnt_cap1_write_per_namespace"), "{role}");
    let answer = admin(member.admin_port, "/commands/monitor").expect("answer");
    let keys = answer.as_object().expect("object").keys().filter(|key| *key != "command" && *key != "error");
    let keys: BTreeSet<String> =
        keys.map(|key| format!("zk_{key}")).filter(|name| !has_a_key(name)).collect();
    assert!(keys == wanted, "{role}: monitor: {:?}", difference(&keys, &wanted));
}

/// Sorts lines that upstream writes in the order of a hash table.
fn words_have_the_shape(member: &Member, role: &str) {
    for (name, wanted) in entries(&golden()["words"], role) {
        let wanted = wanted.as_str().expect("text");
        let answer = match &*name {
            "envi" => member_environment(member),
            "stmk" => word(member.client_port, "stmk\0\0\0\0\0\0\0\0"),
            _ => word(member.client_port, &name),
        };
        let found = if name == "envi" { answer } else { shape(&answer, &member.dir) };
        let lines = |text: &str| text.split_inclusive('\n').map(str::to_owned).collect::<BTreeSet<_>>();
        if matches!(&*name, "cons" | "stat") {
            assert_eq!(lines(&found), lines(wanted), "{role}: {name}");
        } else {
            assert_eq!(found, wanted, "{role}: {name}");
        }
    }
}

fn member_environment(member: &Member) -> String {
    let line =
        |line: &str| line.split_once('=').map_or_else(|| format!("{line}\n"), |(key, _)| format!("{key}=\n"));
    word(member.client_port, "envi").lines().map(line).collect()
}

/// Only a leader sends proposals; learners receive them.
fn counts_what_its_role_does(member: &Member, role: &str) {
    let monitor = admin(member.admin_port, "/commands/monitor").expect("answer");
    let value = |name: &str| monitor[name].as_i64().unwrap_or_else(|| panic!("{name} in {monitor:#}"));
    let (proposed, received) = (value("proposal_count"), value("learner_proposal_received_count"));
    let (committed, told) = (value("commit_count"), value("learner_commit_received_count"));
    let least = 4 * i64::try_from(SETS).expect("small");
    if role == "leader" {
        assert!(committed >= least && proposed >= committed && received == 0, "{role}: {monitor:#}");
        assert!(value("min_proposal_size") > 0 && value("min_proposal_size") <= value("max_proposal_size"));
        assert_eq!((value("learners"), value("synced_followers"), value("synced_observers")), (3, 2, 1));
    } else {
        assert!(committed == 0 && told >= least && proposed == 0 && received > 0, "{role}: {monitor:#}");
    }
}

#[test]
fn a_standalone_server_answers_in_the_shapes_of_upstream() {
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), "maxClientCnxns=0");
    member.spawn(&[]);
    let _client = busy_client(&member, "cap1");
    words_have_the_shape(&member, "standalone");
    mntr_has_the_series(&member, "standalone");
    commands_have_the_fields(&member, "standalone");
}

#[test]
#[ignore = "slow"]
fn leader_follower_and_observer_answer_in_the_shapes_of_upstream() {
    let dir = tempfile::tempdir().expect("directory");
    // The clients send no pings. On a busy machine, the first one is idle for longer than the default of 10 s.
    let mut text = "initLimit=20\nsyncLimit=10\nmaxClientCnxns=0\nmaxSessionTimeout=30000\n".to_owned();
    for id in 1..=4 {
        let role = if id == 4 { "observer" } else { "participant" };
        text.push_str(&format!("server.{id}=127.0.0.1:{}:{}:{role}\n", free_port(), free_port()));
    }
    let member = |id: usize| {
        let peer_type = if id == 4 { "peerType=observer\n" } else { "" };
        let mut member = Member::new(&dir.path().join(id.to_string()), &format!("{text}{peer_type}"));
        std::fs::write(member.data().join("myid"), id.to_string()).expect("myid");
        member.spawn(&[]);
        member
    };
    let members: Vec<Member> = (1..=4).map(member).collect();
    eventually("every member takes part", || members.iter().all(is_synced));
    let clients =
        members.iter().enumerate().map(|(index, member)| busy_client(member, &format!("cap{index}")));
    let _clients: Vec<Client> = clients.collect();
    for member in &members {
        let role = member.role();
        // First, because one of the words is `srst`.
        counts_what_its_role_does(member, &role);
        words_have_the_shape(member, &role);
        mntr_has_the_series(member, &role);
        commands_have_the_fields(member, &role);
    }
}

#[test]
fn a_member_that_looks_for_a_leader_refuses_as_upstream_does_and_still_tells_its_metrics() {
    let dir = tempfile::tempdir().expect("directory");
    let mut text = "initLimit=20\nsyncLimit=10\n".to_owned();
    for id in 1..=3 {
        text.push_str(&format!("server.{id}=127.0.0.1:{}:{}\n", free_port(), free_port()));
    }
    let mut member = Member::new(dir.path(), &text);
    std::fs::write(member.data().join("myid"), "1").expect("myid");
    member.spawn(&[]);
    // The member reports the series from the start, and counts after it has read its disk.
    let counted = || admin(member.admin_port, "/commands/monitor").ok()?["looking_count"].as_i64();
    eventually("it looks", || member.role() == "looking" && counted() >= Some(1));
    for (name, wanted) in golden()["words"]["looking"].as_object().expect("looking") {
        assert_eq!(&word(member.client_port, name), wanted.as_str().expect("text"), "{name}");
    }
    for (command, wanted) in golden()["commands"]["looking"].as_object().expect("looking") {
        let answer = admin(member.admin_port, &format!("/commands/{command}")).expect("answer");
        let mut found = BTreeSet::new();
        paths(&answer, "", &mut found);
        // These two have more fields than in upstream, which fails and returns none.
        if !matches!(&**command, "environment" | "zabstate") {
            assert_eq!(found, strings(wanted), "{command}: {answer:#}");
        }
    }
    let zabstate = admin(member.admin_port, "/commands/zabstate").expect("answer");
    assert_eq!(zabstate["zabstate"], "election");
    let monitor = admin(member.admin_port, "/commands/monitor").expect("answer");
    assert_eq!((&monitor["server_state"], &monitor["error"]), (&"looking".into(), &Value::Null));
    assert!(
        monitor["looking_count"].as_i64() >= Some(1) && monitor["znode_count"].is_number(),
        "{monitor:#}"
    );
}
