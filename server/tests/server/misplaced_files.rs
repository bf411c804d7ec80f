//! Intact files in the wrong place, or without the files that belong to them. The refusal names the remedy, and the
//! remedy works.

use std::fs;
use std::path::{Path, PathBuf};

use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::{Member, eventually, server};

fn files(dir: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.join("version-2")).expect("a data directory").flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
        .map(|e| e.path())
        .collect()
}

fn configure(member: &Member, line: &str) {
    let text = fs::read_to_string(&member.config).expect("configuration");
    fs::write(&member.config, format!("{text}{line}\n")).expect("configuration");
}

fn refusal(member: &mut Member, names: &str) {
    member.forget_log();
    member.spawn(&[]);
    assert_eq!(member.wait().code(), Some(3));
    let log = member.log();
    let last = log.lines().rfind(|line| line.contains("ERROR")).expect("an error");
    assert!(last.contains(names), "{log}");
    assert!(!log.contains("is corrupt at byte") && !last.contains("move version-2 away"), "{log}");
}

fn has_the_node(member: &mut Member) -> bool {
    member.start().children("/").expect("children").contains(&"kept".to_owned())
}

/// A stopped server with one node, and its `dataLogDir`.
fn with_log_volume(dir: &Path, stop: fn(&mut Member)) -> (Member, PathBuf) {
    let logs = dir.join("logs");
    let mut member = Member::new(dir, &format!("dataLogDir={}", logs.display()));
    member.start().create("/kept", b"").expect("create");
    stop(&mut member);
    (member, logs)
}

/// Fault: `check` found no problem, and the server started empty without a warning.
#[test]
fn a_copy_one_level_from_its_place_is_named() {
    for place in ["", "version-2/backup"] {
        let dir = tempfile::tempdir().expect("directory");
        let mut member = Member::new(dir.path(), "");
        member.start().create("/kept", b"").expect("create");
        assert_eq!(member.terminate(), Some(0));
        let (data, backup) = (member.data(), dir.path().join("backup"));
        let (version_2, wrong) = (data.join("version-2"), data.join(place));
        fs::rename(&version_2, &backup).expect("rename");
        fs::create_dir_all(&wrong).expect("directory");
        for file in fs::read_dir(&backup).expect("the copy").flatten() {
            fs::copy(file.path(), wrong.join(file.file_name())).expect("copy");
        }
        member.spawn(&[]);
        eventually("it serves", || member.role() == "standalone");
        assert_eq!(member.terminate(), Some(0));
        let check = server(&["check", data.to_str().expect("path")]).output().expect("check");
        for told in [member.log(), String::from_utf8_lossy(&check.stdout).into_owned()] {
            assert!(
                told.contains("replace version-2")
                    && told.contains(wrong.join("log.").to_str().expect("path")),
                "{told}"
            );
        }
        fs::remove_dir_all(&version_2).expect("remove");
        fs::rename(&backup, &version_2).expect("rename");
        member.forget_log();
        assert!(has_the_node(&mut member) && !member.log().contains("replace version-2"));
    }
}

/// Fault: after a kill the server started without its writes, and after a stop it called the data corrupt.
#[test]
fn a_new_log_volume_is_noticed_after_a_kill_and_after_a_stop() {
    for stop in [Member::kill, |member: &mut Member| assert_eq!(member.terminate(), Some(0))] {
        let dir = tempfile::tempdir().expect("directory");
        let (mut member, logs) = with_log_volume(dir.path(), stop);
        let unmounted = dir.path().join("unmounted");
        fs::rename(&logs, &unmounted).expect("rename");
        // The first attempt creates the directory, which must not satisfy the second.
        for _ in 0..2 {
            refusal(&mut member, "Set dataLogDir");
        }
        let check = server(&["check", member.data().to_str().expect("path")]).output().expect("check");
        assert!(String::from_utf8_lossy(&check.stdout).contains("--log-dir") && !check.status.success());
        fs::remove_dir_all(&logs).expect("remove");
        fs::rename(&unmounted, &logs).expect("rename");
        assert!(has_the_node(&mut member));
    }
}

#[test]
fn a_removed_marker_file_does_not_give_up_the_logs_of_a_killed_server() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut member, logs) = with_log_volume(dir.path(), Member::kill);
    fs::remove_dir_all(logs).expect("remove");
    refusal(&mut member, "`zk-server trust`");
    fs::remove_file(member.data().join("version-2/logs-elsewhere")).expect("remove");
    refusal(&mut member, "`zk-server trust`");
    member.trust();
    assert!(!has_the_node(&mut member));
}

#[test]
fn logs_that_a_stop_has_counted_on_are_missed_without_the_marker_file_too() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut member, logs) = with_log_volume(dir.path(), |member| assert_eq!(member.terminate(), Some(0)));
    fs::remove_dir_all(logs).expect("remove");
    fs::remove_file(member.data().join("version-2/logs-elsewhere")).expect("remove");
    refusal(&mut member, "Set dataLogDir");
    assert!(member.trust().contains("the transactions after 0x0 up to 0x"));
    assert!(!has_the_node(&mut member));
}

#[test]
fn logs_have_to_follow_a_new_log_directory() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut member, logs) = (Member::new(dir.path(), ""), dir.path().join("logs"));
    member.start().create("/kept", b"").expect("create");
    member.kill();
    configure(&member, &format!("dataLogDir={}", logs.display()));
    refusal(&mut member, "Move the log.* files");
    for log in files(&member.data(), "log.") {
        fs::rename(&log, logs.join("version-2").join(log.file_name().expect("name"))).expect("move");
    }
    assert!(has_the_node(&mut member));
}

#[test]
fn a_member_without_a_snapshot_or_an_epoch_file_names_the_remedy_in_its_status() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), "data.unusable=wait");
    ensemble.start();
    let member = &mut ensemble.members[0];
    member.client().create("/kept", b"").expect("create");
    member.kill();
    member.forget_hard_state();
    let waits = |member: &mut Member, names: &str| {
        member.spawn(&[]);
        eventually("it waits", || member.role() == "unusable");
        let error = member.server_status().expect("status")["data_error"].to_string();
        assert!(error.contains(names) && !member.log().contains("is corrupt at byte"), "{error}");
        member.kill();
    };
    let (epoch, aside) = (member.data().join("version-2/acceptedEpoch"), dir.path().join("aside"));
    fs::rename(&epoch, &aside).expect("rename");
    waits(member, "Put the file back");
    fs::rename(&aside, &epoch).expect("rename");
    // As ZooKeeper 3.4 leaves a member.
    for file in [files(&member.data(), "snapshot."), files(&member.data(), "origin")].concat() {
        fs::remove_file(file).expect("remove");
    }
    waits(member, "snapshot.trust.empty=true");
    configure(member, "snapshot.trust.empty=true");
    assert!(has_the_node(member));
}

/// Fault: the refusal named `trust`, and that left an empty tree.
#[test]
fn a_restore_that_has_left_the_old_logs_names_them() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut member, logs) = with_log_volume(dir.path(), |member| assert_eq!(member.terminate(), Some(0)));
    let version_2 = member.data().join("version-2");
    member.start();
    let is_new = |file: &PathBuf| file.extension().is_some_and(|zxid| zxid != "0" && zxid != "tmp");
    let newest = || files(&member.data(), "snapshot.").into_iter().find(is_new);
    eventually("a start writes a snapshot", || newest().is_some());
    let snapshot = fs::read(newest().expect("a snapshot")).expect("read");
    assert_eq!(member.terminate(), Some(0));
    fs::remove_dir_all(&version_2).and_then(|()| fs::create_dir(&version_2)).expect("an empty directory");
    fs::write(version_2.join("snapshot.0"), snapshot).expect("write");
    fs::remove_file(logs.join("version-2/log.1")).expect("a purge");

    refusal(&mut member, "was restored beside logs");
    assert!(!server(&["trust", "--config"]).arg(&member.config).output().expect("trust").status.success());
    fs::remove_dir_all(logs.join("version-2")).expect("remove");
    assert!(has_the_node(&mut member));
}

/// Three running members with one node. Each has its logs in the directory `logs` beside its data.
fn ensemble_with_log_volumes(dir: &Path) -> Ensemble {
    let ensemble = Ensemble::below(dir, 3);
    for member in &ensemble.members {
        configure(member, &format!("dataLogDir={}", log_volume(member).display()));
    }
    started_with_the_node(ensemble)
}

fn log_volume(member: &Member) -> PathBuf {
    member.data().with_file_name("logs")
}

fn serves_the_node(member: &Member) -> bool {
    is_synced(member) && member.client().children("/").expect("children").contains(&"kept".to_owned())
}

fn started_with_the_node(mut ensemble: Ensemble) -> Ensemble {
    ensemble.start();
    ensemble.members[0].client().create("/kept", b"").expect("create");
    eventually("all members have the node", || ensemble.members.iter().all(serves_the_node));
    ensemble
}

/// Fault: the member exited at each start, although the others served and had all its writes.
#[test]
fn a_member_that_has_lost_its_log_volume_resyncs_from_the_others() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = ensemble_with_log_volumes(dir.path());

    for stop in [Member::kill, |member: &mut Member| assert_eq!(member.terminate(), Some(0))] {
        let member = &mut ensemble.members[0];
        stop(member);
        fs::remove_dir_all(log_volume(member)).expect("remove");
        member.spawn(&[]);

        eventually("it serves again", || serves_the_node(member));
    }
}

#[test]
fn members_that_all_lack_their_log_volumes_wait_for_them() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = ensemble_with_log_volumes(dir.path());
    let unmounted = |member: &Member| member.data().with_file_name("unmounted");
    ensemble.members.iter_mut().for_each(Member::kill);

    for member in &mut ensemble.members {
        fs::rename(log_volume(member), unmounted(member)).expect("rename");
        member.spawn(&[]);
    }
    eventually("all refuse", || ensemble.members.iter().all(|member| member.role() == "unusable"));
    std::thread::sleep(std::time::Duration::from_secs(2));
    assert!(!ensemble.members.iter().any(is_synced));

    for member in &mut ensemble.members {
        assert!(member.log().contains("mount the volume"), "{}", member.log());
        member.kill();
        fs::remove_dir_all(log_volume(member)).expect("remove");
        fs::rename(unmounted(member), log_volume(member)).expect("rename");
    }
    ensemble.start();
    eventually("all have the node", || ensemble.members.iter().all(serves_the_node));
}

/// Fault: the hard state stayed behind, so the intact member waited without end for the absent one.
#[test]
fn a_killed_member_whose_logs_were_moved_needs_no_third_voter() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = started_with_the_node(Ensemble::below(dir.path(), 3));
    ensemble.members[..2].iter_mut().for_each(Member::kill);

    let member = &mut ensemble.members[1];
    let logs = log_volume(member).join("version-2");
    configure(member, &format!("dataLogDir={}", log_volume(member).display()));
    fs::create_dir_all(&logs).expect("directory");
    for log in files(&member.data(), "log.") {
        fs::rename(&log, logs.join(log.file_name().expect("name"))).expect("move");
    }
    member.spawn(&[]);

    eventually("the pair serves", || serves_the_node(member));
    assert!(!member.log().contains("hard state is corrupt"), "{}", member.log());
}

/// Fault: the refusal named `trust`, and that left an empty tree beside logs with every transaction.
#[test]
fn trust_replays_logs_that_begin_with_the_first_transaction_of_the_ensemble() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = started_with_the_node(Ensemble::below(dir.path(), 3));
    ensemble.members.iter_mut().for_each(Member::kill);

    for member in &ensemble.members {
        for file in [files(&member.data(), "snapshot."), files(&member.data(), "origin")].concat() {
            fs::remove_file(file).expect("remove");
        }
        let trusted = server(&["trust", "--config"]).arg(&member.config).output().expect("trust");
        assert!(trusted.status.success(), "{trusted:?}");
    }

    ensemble.start();
    eventually("all have the node", || ensemble.members.iter().all(serves_the_node));
}

/// Fault: both followers left to ask for a snapshot, and elected one of themselves. The ensemble lacked all 100 nodes.
#[test]
fn members_with_one_node_do_not_outvote_the_standalone_server_that_they_join() {
    check_growth_from_a_standalone_server(1);
}

/// Fault: the followers logged the DIFF and lost the comparison. One of them then won by its id, and the first member stayed out.
#[test]
fn members_with_an_open_session_do_not_displace_the_standalone_server_that_they_join() {
    check_growth_from_a_standalone_server(0);
}

/// Three standalone servers become an ensemble. The first has 100 nodes, and each other has `own_nodes`.
fn check_growth_from_a_standalone_server(own_nodes: usize) {
    const NODES: usize = 100;
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);

    for (member, nodes) in ensemble.members.iter_mut().zip([NODES, own_nodes, own_nodes]) {
        let as_member = fs::read_to_string(&member.config).expect("configuration");
        let lines: Vec<&str> = as_member.lines().filter(|line| !line.starts_with("server.")).collect();
        fs::write(&member.config, lines.join("\n")).expect("configuration");

        let mut client = member.start();
        for number in 0..nodes {
            client.create(&format!("/n{number}"), b"").expect("create");
        }
        assert_eq!(member.terminate(), Some(0));
        fs::write(&member.config, as_member).expect("configuration");
    }

    ensemble.members[0].spawn(&[]);
    eventually("it looks for a leader", || ensemble.members[0].role() == "looking");
    ensemble.members[1..].iter_mut().for_each(|member| member.spawn(&[]));

    // Three histories have data, so a person must choose.
    if own_nodes > 0 {
        let first = &ensemble.members[0];
        eventually("it names all histories", || first.log().contains("; server 3 has history"));
        first.trust();
    }

    eventually("all members serve", || ensemble.members.iter().all(is_synced));
    for member in &ensemble.members {
        assert_eq!(member.client().children("/").expect("children").len(), 1 + NODES, "{}", member.log());
    }
}
