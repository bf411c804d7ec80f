//! A server joins an ensemble whose leader never had its history.

use std::fs;
use std::path::{Path, PathBuf};

use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::{Member, eventually, server};

fn write(member: &Member, prefix: &str, count: usize) {
    let mut client = member.client();
    (0..count).for_each(|number| client.create(&format!("/{prefix}{number}"), b"x").expect("create"));
}

fn count(member: &Member, prefix: &str) -> usize {
    let mut client = member.client();
    client.sync("/").expect("sync");
    client.children("/").expect("children").iter().filter(|name| name.starts_with(prefix)).count()
}

fn named(dir: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
        .map(|entry| entry.path())
        .collect()
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("directory");
    for file in named(from, "") {
        fs::copy(&file, to.join(file.file_name().expect("name"))).expect("copy");
    }
}

/// The number of nodes that a standalone server finds in the one copy that `member` keeps.
fn kept_nodes(member: &Member, prefix: &str) -> usize {
    let dir = tempfile::tempdir().expect("directory");
    let mut reader = Member::new(dir.path(), "");
    assert_eq!(named(&member.data(), "kept-").len(), 1, "one copy");
    for kept in [member.data(), member.dir.join("logs")].iter().flat_map(|root| named(root, "kept-")) {
        copy(&kept, &reader.data().join("version-2"));
    }
    // With this file, a server that had other voters would need `trust` to run standalone.
    let _ = fs::remove_file(reader.data().join("version-2/lineage"));
    reader.spawn(&[]);
    count(&reader, prefix)
}

/// Starts a member that is empty or restored, and lets it vote without the absent member.
fn overrule(member: &mut Member) {
    if member.data().join("version-2").exists() {
        member.trust();
        member.spawn(&[]);
    } else {
        member.spawn_initialized();
    }
}

/// Members 2 and 3 begin without member 1, and write `new` nodes. Then member 1 joins, and must serve their data.
fn join_late(ensemble: &mut Ensemble, new: usize) {
    ensemble.members[1..].iter_mut().for_each(overrule);
    eventually("two members serve", || ensemble.members[1..].iter().all(is_synced));
    write(&ensemble.members[1], "new", new);
    ensemble.members[0].spawn(&[]);
    assert_eq!(count(&ensemble.members[0], "new"), new);
}

/// Member 1 has the data of a standalone server with 100 nodes, and is down.
fn grown(dir: &Path, extra: &str) -> Ensemble {
    let mut old = Member::new(&dir.join("1"), extra);
    old.spawn(&[]);
    write(&old, "old", 100);
    old.terminate();
    if extra.contains("snapCount") {
        // A start writes a snapshot of everything.
        old.spawn(&[]);
        eventually("the snapshot", || dir.join("1/data/version-2/snapshot.65").exists());
        old.kill();
    }
    let ensemble = Ensemble::below(dir, 3);
    let config = &ensemble.members[0].config;
    fs::write(config, fs::read_to_string(config).expect("configuration") + extra).expect("configuration");
    ensemble
}

/// Fault: the leader's snapshot replaced all files of the standalone server.
#[test]
#[ignore = "slow"]
fn a_standalone_server_that_joins_an_ensemble_keeps_its_history() {
    for (new, extra, removed) in
        [(0, "", "snapshot."), (150, "snapCount=40", "log."), (3, "dataLogDir=", "none")]
    {
        let dir = tempfile::tempdir().expect("directory");
        let extra = extra.replace("Dir=", &format!("Dir={}", dir.path().join("1/logs").display()));
        let mut ensemble = grown(dir.path(), &extra);
        for file in named(&ensemble.members[0].data().join("version-2"), removed) {
            fs::remove_file(file).expect("remove");
        }
        join_late(&mut ensemble, new);
        let member = &ensemble.members[0];
        assert_eq!((count(member, "old"), kept_nodes(member, "old")), (0, 100), "{extra}");
        assert!(member.log().contains("the leader may never have had the data of this member"));
    }
}

/// Fault: a server took the snapshots of the copy for the whole history.
#[test]
fn a_kept_history_is_refused_without_its_half_in_the_directory_of_the_logs() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = grown(dir.path(), &format!("dataLogDir={}", dir.path().join("1/logs").display()));
    join_late(&mut ensemble, 3);
    let kept = named(&ensemble.members[0].data(), "kept-").pop().expect("a copy");
    let mut reader = Member::new(&dir.path().join("reader"), "");
    copy(&kept, &reader.data().join("version-2"));
    reader.spawn(&[]);
    eventually("it names the cause", || {
        reader.log().contains("Set dataLogDir to the directory with the log")
    });
}

#[test]
fn no_purge_and_no_resync_removes_a_kept_history() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = grown(dir.path(), "");
    join_late(&mut ensemble, 3);
    let member = &mut ensemble.members[0];
    let config = member.config.to_str().expect("path").to_owned();
    let action = |words: &[&str]| {
        server(words).args(["--config", &config]).output().expect("admin action").status.success()
    };
    for _ in 0..2 {
        let before = named(&member.data(), "quarantine-");
        eventually("the resync begins", || action(&["resync"]));
        eventually("the resync ends", || {
            named(&member.data(), "quarantine-") != before
                && !member.data().join("resync").exists()
                && is_synced(member)
        });
    }
    assert!(action(&["purge"]));
    let kept = named(&member.data(), "kept-").pop().expect("a purge leaves a kept history");
    member.terminate();
    member.start();
    assert_eq!(kept_nodes(member, "old"), 100);
    assert!(member.log().contains("this member keeps a history that it went on without"));

    // Only the command of a person removes it.
    let name = kept.file_name().expect("name").to_str().expect("text");
    let listed = server(&["aside", "--config", &config]).output().expect("list").stdout;
    assert!(String::from_utf8_lossy(&listed).contains(name));
    assert!(!["version-2", "", ".", "/"].iter().any(|other| action(&["discard", other])));
    assert!(action(&["discard", &format!("{name}/")]), "as a shell completes it");
    assert!(!kept.exists() && is_synced(member));
}

/// Both histories are of epoch 1, so the leader answers with TRUNC, or with a DIFF that may be empty.
#[test]
fn a_member_keeps_its_history_when_the_majority_has_begun_again() {
    for new in [1, 5, 30, 60] {
        let dir = tempfile::tempdir().expect("directory");
        let mut ensemble = Ensemble::below(dir.path(), 3);
        ensemble.start();
        write(&ensemble.members[0], "old", 30);
        ensemble.members.iter_mut().for_each(Member::kill);
        for member in &ensemble.members[1..] {
            fs::remove_dir_all(member.data().join("version-2")).expect("wipe");
        }
        join_late(&mut ensemble, new);
        let member = &ensemble.members[0];
        assert_eq!((count(member, "old"), kept_nodes(member, "old")), (0, 30), "{new} new nodes");
    }
}

#[test]
fn a_member_keeps_its_history_when_the_majority_has_gone_back_to_older_files() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.start();
    write(&ensemble.members[0], "shared", 5);
    copy(&ensemble.members[0].data().join("version-2"), &dir.path().join("backup"));
    write(&ensemble.members[0], "old", 30);
    ensemble.members[0].terminate();
    for member in &mut ensemble.members[1..] {
        member.kill();
        fs::remove_dir_all(member.data().join("version-2")).expect("wipe");
        copy(&dir.path().join("backup"), &member.data().join("version-2"));
    }
    join_late(&mut ensemble, 40);
    assert_eq!(kept_nodes(&ensemble.members[0], "old"), 30);
}

/// Fault: ephemeral nodes changed the parent, so the leader's tree looked like a later state, and no copy was made.
#[test]
#[ignore = "slow"]
fn locks_do_not_hide_that_the_majority_has_gone_back_to_older_files() {
    // With the small window, the leader no longer has the end of its older files in memory.
    for settings in ["", "commitLogCount=500\nsnapshotSizeFactor=0"] {
        let dir = tempfile::tempdir().expect("directory");
        let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), settings);
        ensemble.start();
        write(&ensemble.members[0], "shared", 5);
        copy(&ensemble.members[0].data().join("version-2"), &dir.path().join("backup"));
        write(&ensemble.members[0], "old", 20);
        ensemble.members[0].terminate();
        ensemble.members[1..].iter_mut().for_each(Member::kill);
        for member in &mut ensemble.members[1..] {
            fs::remove_dir_all(member.data().join("version-2")).expect("wipe");
            copy(&dir.path().join("backup"), &member.data().join("version-2"));
            overrule(member);
        }
        eventually("two members serve", || ensemble.members[1..].iter().all(is_synced));
        let mut client = ensemble.members[1].client();
        for number in 0..if settings.is_empty() { 25 } else { 600 } {
            client.create_ephemeral(&format!("/lock{number}")).expect("create");
        }
        client.close().expect("close");
        ensemble.members[0].spawn(&[]);
        let member = &ensemble.members[0];
        assert_eq!((count(member, "old"), kept_nodes(member, "old")), (0, 20), "{settings}");
    }
}

/// Fault: members 2 and 3 asked for a snapshot and did not count for an epoch, so no leader was ever established.
#[test]
#[ignore = "slow"]
fn members_that_suspect_a_leader_of_divergence_still_form_a_quorum() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.start();
    write(&ensemble.members[1], "old", 10);
    ensemble.members.iter_mut().for_each(Member::kill);
    for index in [0, 2] {
        fs::remove_dir_all(ensemble.members[index].data().join("version-2")).expect("wipe");
        ensemble.members[index].spawn_initialized();
    }
    write(&ensemble.members[0], "new", 50);
    assert_eq!(count(&ensemble.members[2], "new"), 50);
    for index in [0, 2] {
        ensemble.members[index].kill();
    }

    // A match zxid would tell member 1 that it was restored to an older state, before member 2 can suspect a divergence. The first
    // tick writes the file, so it may be missing.
    let _ = fs::remove_file(ensemble.members[1].data().join("version-2/lineage"));
    // Member 1 has the longer log. It leads member 2, which suspects it of divergence.
    ensemble.members[1].forget_log();
    ensemble.members[..2].iter_mut().for_each(|member| member.spawn(&[]));
    eventually("the suspected divergence", || ensemble.members[1].log().contains("asks for its snapshot"));
    eventually("two members serve", || ensemble.members[..2].iter().all(is_synced));
    assert_eq!((count(&ensemble.members[1], "new"), kept_nodes(&ensemble.members[1], "old")), (50, 10));
}

#[test]
fn a_member_with_a_newer_epoch_keeps_its_history_and_joins_by_itself() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    for _ in 0..2 {
        ensemble.start();
        ensemble.members.iter_mut().for_each(Member::kill);
    }
    ensemble.start();
    write(&ensemble.members[0], "old", 30);
    ensemble.members.iter_mut().for_each(Member::kill);
    for member in &mut ensemble.members[1..] {
        fs::remove_dir_all(member.data().join("version-2")).expect("wipe");
        member.spawn_initialized();
    }
    write(&ensemble.members[1], "first", 3);

    ensemble.members[0].spawn(&[]);
    eventually("it joins", || is_synced(&ensemble.members[0]));
    assert_eq!(count(&ensemble.members[0], "first"), 3);
    assert_eq!(kept_nodes(&ensemble.members[0], "old"), 30);
}

#[test]
fn a_member_that_only_lags_keeps_no_copy() {
    let dir = tempfile::tempdir().expect("directory");
    let settings = "commitLogCount=500\nsnapshotSizeFactor=0";
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), settings);
    ensemble.start();
    let (leader, follower) = (ensemble.leader(), ensemble.others(ensemble.leader())[0]);
    write(&ensemble.members[follower], "shared", 5);
    ensemble.members[follower].terminate();
    write(&ensemble.members[leader], "new", 600);
    ensemble.members[follower].spawn(&[]);
    assert_eq!(count(&ensemble.members[follower], "new"), 600);
    assert!(ensemble.members[leader].log().contains("mode=SNAP"));
    assert_eq!(named(&ensemble.members[follower].data(), "kept-"), [] as [PathBuf; 0]);
}

/// The steps of docs/tasks/hosts.md, with the members in the worst order.
#[test]
fn a_standalone_server_grows_into_an_ensemble_by_copies_of_its_data() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = grown(dir.path(), "");
    for member in &ensemble.members[1..] {
        copy(&ensemble.members[0].data().join("version-2"), &member.data().join("version-2"));
    }
    ensemble.members.iter_mut().rev().for_each(|member| member.spawn(&[]));
    for member in &ensemble.members {
        assert_eq!((count(member, "old"), named(&member.data(), "kept-").len()), (100, 0));
    }
}
