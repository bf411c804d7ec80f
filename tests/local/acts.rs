//! `zk-operator local` asks members for acts: resync, fence and initialize.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::support::client::{Client, Writer, check_history};
use crate::support::{Local, THREE, base_port};
use k8s_openapi::jiff::Timestamp;

const LONG: Duration = Duration::from_secs(180);
/// The file's only annotation, which tests put others beside.
const ANNOTATIONS: &str = "  annotations:\n";

/// Takes the write that names `path` out of the logs in `version_2`, and what its epoch holds after it, as if they had never
/// been written. All else keeps its checksums.
///
/// The write need not be the last one: a leader that stops first gives its successor one transaction more.
fn forget(version_2: &Path, path: &str) {
    let mut logs = files(version_2, "log.");
    let (at, record) = logs
        .iter()
        .enumerate()
        .find_map(|(at, (_, log))| Some((at, record_with(&std::fs::read(log).expect("the log"), path)?)))
        .expect("a log with the write");
    let (first, log) = &logs[at];
    let (first, epoch) = (*first, first >> 32);
    let file = File::options().write(true).open(log).expect("the log may be written");
    let length = file.metadata().expect("its size").len();
    file.set_len(record as u64).and_then(|()| file.set_len(length)).expect("the rest is zeros");
    // Another log of that epoch would show the gap.
    for (_, later) in logs.drain(at + 1..).filter(|(zxid, _)| zxid >> 32 == epoch) {
        std::fs::remove_file(later).expect("it is gone");
    }
    // A later start may have put the write into a snapshot.
    for (_, snapshot) in files(version_2, "snapshot.").into_iter().filter(|(zxid, _)| *zxid >= first) {
        std::fs::remove_file(snapshot).expect("it is gone");
    }
}

/// The files of a kind, each with the zxid that it is named for, in their order.
fn files(version_2: &Path, prefix: &str) -> Vec<(u64, PathBuf)> {
    let entries = std::fs::read_dir(version_2).expect("its data").flatten();
    let mut files: Vec<(u64, PathBuf)> = entries
        .filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            Some((u64::from_str_radix(name.strip_prefix(prefix)?, 16).ok()?, entry.path()))
        })
        .collect();
    files.sort();
    files
}

/// Where the record that contains `text` begins.
fn record_with(log: &[u8], text: &str) -> Option<usize> {
    const HEADER: usize = 16;
    let mut at = HEADER;
    // A record: its checksum, its length, itself, and an end mark. Behind the last one is nothing but zeros.
    loop {
        let length = u32::from_be_bytes(log.get(at + 8..at + 12)?.try_into().ok()?);
        let end = at + 12 + usize::try_from(length).ok()? + 1;
        if length == 0 {
            return None;
        }
        if log.get(at..end)?.windows(text.len()).any(|window| window == text.as_bytes()) {
            return Some(at);
        }
        at = end;
    }
}

#[test]
fn a_member_that_lacks_a_write_copies_the_leaders_data_while_clients_write() {
    mends_a_lost_write(2);
}

/// Fault: the member with the highest number won the election, and the two sound members took its snapshot.
#[test]
fn a_leader_that_lacks_a_write_does_not_give_its_data_to_the_others() {
    mends_a_lost_write(3);
}

/// The quarantines and the kept histories in `data`.
fn set_aside(data: &Path) -> usize {
    let names = std::fs::read_dir(data).expect("its data").flatten().map(|entry| entry.file_name());
    names
        .filter(|name| ["quarantine", "kept-"].iter().any(|kind| name.to_string_lossy().starts_with(kind)))
        .count()
}

fn mends_a_lost_write(id: u8) {
    let base = base_port();
    let ports = [base, base + 1, base + 2];
    let mut local = Local::start(THREE, ports[0], &[]);
    local.wait_for("ready:", LONG);
    Client::serving(ports[0]).must_create("/lost", "by one member");
    local.stop();
    // The next epoch follows whatever its predecessor ended with, so nothing seems to be missing.
    local.again();
    local.wait_for("ready:", LONG);
    Client::serving(ports[0]).must_create("/later", "");
    local.stop();
    let data = local.path(&format!("data/three-members-{id}/data"));
    let version_2 = data.join("version-2");
    forget(&version_2, "/lost");

    local.again();
    local
        .wait_until("a leader", LONG, |local| local.member_joined(1) && local.member_joined((5 - id).into()));
    let writer = Writer::start(ports.into());
    // The operator resyncs the member, unless it asks for a snapshot first because a digest does not fit.
    local.wait_until("the member to give up its data", LONG, |_| set_aside(&data) > 0);
    local.wait_until("the member to be back with the right data", LONG, |local| {
        local.member_joined(id.into()) && local.condition("MembersConsistent") == "True"
    });
    assert!(local.lines_with("resync member ").len() <= 1, "{}", local.report());
    for sound in [1, 5 - id] {
        assert_eq!(
            set_aside(&local.path(&format!("data/three-members-{sound}/data"))),
            0,
            "{}",
            local.report()
        );
    }
    let written = writer.stop();
    check_history(ports[usize::from(id) - 1], &written);
    assert_eq!(Client::serving(ports[usize::from(id) - 1]).get("/lost").0, "by one member");
    local.stop();
}

#[test]
fn a_member_takes_part_in_nothing_while_the_file_says_so() {
    let base = base_port();
    let mut local = Local::start(THREE, base, &[]);
    local.wait_for("ready:", LONG);
    let fence = format!("{ANNOTATIONS}    zkensemble.dev/fence: \"[2]\"\n");
    local.edit(ANNOTATIONS, &fence);
    local.wait_for("fence member 2", LONG);
    local.wait_until("member 2 to be fenced", LONG, |local| local.status().contains("state: fenced"));
    Client::serving(base).must_create("/without", "member 2");
    local.edit(&fence, ANNOTATIONS);
    local.wait_for("unfence member 2", LONG);
    local.wait_until("member 2 to be back", LONG, |local| local.member_joined(2));
    let mut client = Client::serving(base + 1);
    client.sync();
    assert_eq!(client.get("/without").0, "member 2");
    local.stop();
}

/// Two of three members lose their data: they must never elect each other, and the third one's copy is given to them when a
/// person says so.
#[test]
fn a_lost_majority_waits_for_a_person_and_goes_on_from_the_copy_that_is_left() {
    let base = base_port();
    let mut local = Local::start(THREE, base, &[]);
    local.wait_for("ready:", LONG);
    Client::serving(base).must_create("/kept", "by member 1");
    local.stop();
    for id in [2, 3] {
        let data = local.path(&format!("data/three-members-{id}/data/version-2"));
        std::fs::remove_dir_all(data).expect("its data is lost");
    }
    local.again();
    local.wait_until("the loss to be seen", LONG, |local| {
        local.status().matches("state: without data").count() == 2
    });
    let expiry = Timestamp::now().checked_add(Duration::from_secs(3600)).expect("a time");
    local.edit(ANNOTATIONS, &format!("{ANNOTATIONS}    zkensemble.dev/recover: 1@{expiry}\n"));
    local.wait_for("begin empty beside member 1", LONG);
    local.wait_for("ready:", LONG);
    assert_eq!(local.lines_with("begin empty").len(), 1, "one that begins empty is enough");
    for port in [base, base + 1, base + 2] {
        let mut client = Client::serving(port);
        client.sync();
        assert_eq!(client.get("/kept").0, "by member 1");
    }
    local.stop();
}

/// Fault: such a member ended with exit code 3 and was started again for ever, and a dead process can be told nothing.
#[test]
fn a_member_that_cannot_use_its_data_takes_over_the_leaders() {
    let base = base_port();
    let mut local = Local::start(THREE, base, &[]);
    local.wait_for("ready:", LONG);
    Client::connect(base).expect("a member serves").must_create("/kept", "by all");
    let data = local.path("data/three-members-2/data");
    for (file, content, says) in [
        ("version-2/acceptedEpoch", "five", "is not an epoch"),
        // A user took the wrong directory for a backup.
        ("myid", "3\n", "this is the data of server 3"),
    ] {
        local.stop();
        std::fs::write(data.join(file), content).expect("damage");
        local.again();
        local.wait_until("the damage to be told of", LONG, |local| local.status().contains(says));
        local.wait_for("resync member 2", LONG);
        local.wait_until("member 2 to be back", LONG, |local| local.member_joined(2));
        let mut client = Client::connect(base + 1).expect("member 2 serves");
        client.sync();
        assert_eq!(client.get("/kept").0, "by all");
    }
    assert_eq!(std::fs::read_to_string(data.join("myid")).expect("its id").trim(), "2");
    local.stop();
}
