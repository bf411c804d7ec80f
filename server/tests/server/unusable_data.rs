//! Members with unusable data. With `data.unusable=wait` they keep running, report the reason, and copy the data of
//! the leader when an operator asks for it.

use std::path::{Path, PathBuf};

use crate::common::client::http_post;
use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::{Member, eventually};
use serde_json::json;

const TOKEN: &str = "correct horse";

/// Changes a byte in the first transaction of the oldest log, before intact ones.
fn damage_log(version_2: &Path) {
    const IN_THE_FIRST_RECORD: usize = 40;
    let entries = std::fs::read_dir(version_2).expect("its data").flatten().map(|entry| entry.path());
    let is_log =
        |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("log."));
    let log = entries.filter(is_log).min().expect("a log");
    let mut bytes = std::fs::read(&log).expect("the log");
    bytes[IN_THE_FIRST_RECORD] ^= 1;
    std::fs::write(&log, bytes).expect("damage");
}

fn begins_again(member: &Member, says: &str) {
    eventually("it says that it cannot use its data", || member.role() == "unusable");
    let server_status = member.server_status().expect("status");
    assert!(
        server_status["data_error"].as_str().is_some_and(|error| error.contains(says)),
        "{server_status:#}"
    );
    let problem = &server_status["data_problem"];
    let cause = problem["cause"].as_str().expect("a cause");
    assert_eq!(problem["state"], "damaged");
    assert!(cause.contains(says) && !cause.contains("change no file"), "{problem:#}");

    let ask = |action: &str| {
        http_post(member.admin_port, &format!("/acts/{action}"), Some(TOKEN), "{}").expect("answer")
    };
    assert_eq!(ask("initialize").0, 409, "it has data");
    assert_eq!(ask("fence"), (200, json!({ "fenced": true })));
    assert_eq!(ask("resync"), (200, json!({ "resyncing": true })));
    eventually("the leader's data is proven", || {
        let server_status = member.server_status().unwrap_or_default();
        is_synced(member)
            && server_status["resync"]["phase"] == "Done"
            && server_status["data_error"].is_null()
    });
    assert!(member.client().children("/").expect("children").contains(&"n19".to_owned()));
}

/// Fault: such a member exited with code 3 and was restarted again and again.
#[test]
fn a_member_that_cannot_use_its_data_begins_again_from_the_leaders() {
    let dir = tempfile::tempdir().expect("directory");
    std::fs::write(dir.path().join("token"), TOKEN).expect("token");
    let settings = format!("data.unusable=wait\nadmin.actsTokenFile={}", dir.path().join("token").display());
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), &settings);
    ensemble.start();
    let leader = ensemble.leader();
    let mut client = ensemble.members[leader].client();
    for round in 0..20 {
        client.create(&format!("/n{round}"), b"x").expect("create");
    }
    let one = ensemble.others(leader)[0];
    let member = &mut ensemble.members[one];
    let own_id = format!("--id={}", one + 1);

    member.kill();
    damage_log(&member.data().join("version-2"));
    member.spawn(&[&own_id]);
    begins_again(member, "log.");

    member.kill();
    member.forget_hard_state();
    std::fs::write(member.data().join("version-2/acceptedEpoch"), "five").expect("damage");
    member.spawn(&[&own_id]);
    begins_again(member, "acceptedEpoch");

    // The volume of another member, or of another ensemble.
    member.kill();
    std::fs::write(member.data().join("myid"), format!("{}\n", leader + 1)).expect("another one's");
    member.spawn(&[&own_id]);
    begins_again(member, &format!("this is the data of server {}", leader + 1));
    let my_id = std::fs::read_to_string(member.data().join("myid")).expect("its id");
    assert_eq!(my_id.trim(), (one + 1).to_string(), "the directory is its own now");
    member.kill();
    member.spawn(&[&own_id]);
    eventually("it takes part after another start", || is_synced(member));
}

/// Fault: while its operator was down, a damaged member stayed out until a user acted.
#[test]
#[ignore = "slow"]
fn the_permission_to_heal_alone_outlasts_a_restart_and_so_does_its_end() {
    let dir = tempfile::tempdir().expect("directory");
    std::fs::write(dir.path().join("token"), TOKEN).expect("token");
    let settings = format!("data.unusable=wait\nadmin.actsTokenFile={}", dir.path().join("token").display());
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), &settings);
    ensemble.start();
    let leader = ensemble.leader();
    let one = ensemble.others(leader)[0];
    let member = &mut ensemble.members[one];
    for alone in [true, false, false, true] {
        let answer =
            http_post(member.admin_port, "/acts/heal", Some(TOKEN), &json!({ "alone": alone }).to_string());
        assert_eq!(answer.expect("answer"), (200, json!({ "heals_alone": alone })));
        member.kill();
        member.spawn(&[]);
        eventually("it takes part", || is_synced(member));
        assert_eq!(member.server_status().expect("status")["heals_alone"], alone);
    }
    // A start writes a snapshot, which would make an earlier log needless.
    let mut client = member.client();
    for round in 0..20 {
        client.create(&format!("/n{round}"), b"x").expect("create");
    }
    member.kill();
    damage_log(&member.data().join("version-2"));
    member.spawn(&[]);
    eventually("it waits", || member.role() == "unusable");
    std::thread::sleep(std::time::Duration::from_secs(25));
    assert_eq!(member.role(), "unusable", "the operator may act first");
    eventually("it resyncs", || is_synced(member));
}

#[test]
fn a_member_that_waits_with_data_of_no_use_still_stops_and_says_so() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), "data.unusable=wait");
    ensemble.start();
    let member = &mut ensemble.members[0];
    member.kill();
    member.forget_hard_state();
    std::fs::write(member.data().join("version-2/acceptedEpoch"), "five").expect("damage");
    member.spawn(&[]);
    eventually("it waits", || member.role() == "unusable");
    assert_eq!(member.terminate(), Some(3), "{}", member.log());
}

/// Fault: the member reported the fault for up to a minute after the resync, and the operator resynced it again and again.
#[test]
fn a_failed_self_check_is_repeated_after_a_resync() {
    let dir = tempfile::tempdir().expect("directory");
    std::fs::write(dir.path().join("token"), TOKEN).expect("token");
    let settings =
        format!("selfCheck.intervalMs=6000\nadmin.actsTokenFile={}", dir.path().join("token").display());
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), &settings);
    ensemble.start();
    let member = &ensemble.members[ensemble.others(ensemble.leader())[0]];
    let faults =
        || member.server_status().unwrap_or_default()["self_check"]["faults"].as_array().map(Vec::len);
    std::fs::remove_file(member.data().join("version-2/currentEpoch")).expect("damage");
    eventually("the self-check fails", || faults().is_some_and(|count| count > 0));
    http_post(member.admin_port, "/acts/resync", Some(TOKEN), "{}").expect("answer");
    eventually("the self-check passes", || faults() == Some(0));
    let log = member.log();
    let time = |text| {
        let line = log.lines().find(|line| line.contains(text)).expect("it is logged");
        line.split(' ').next().and_then(|time| time.parse::<jiff::Timestamp>().ok()).expect("a time")
    };
    let waited = time("holds all data again").duration_since(time("self-check failed"));
    assert!(waited.as_secs() < 6, "it waited for the next interval:\n{log}");
}
