//! The output of `kubectl zk status` in typical incidents, as golden files. `UPDATE_GOLDEN=1` writes them.

use std::path::Path;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::ResyncPolicy;
use zk_member_api::DataState;
use zk_plan::status::text::text;
use zk_plan::{Layout, MemberId, Process, Role};

use crate::disk::with_volumes;
use crate::fake::{Fake, Quality, State, ensemble, report_problem};
use crate::progress::{all_differ, disks_fill, two_nodes_are_lost, two_volumes_are_damaged};

type Scenario = fn(&mut Fake);

const INCIDENTS: [(&str, Scenario); 11] = [
    ("a-repair-waits", |fake| {
        fake.spec().replicas = 5;
        fake.run(60);
        fake.hang(MemberId(2), 1000);
        fake.member(5).store.data = 1;
    }),
    ("manual-repair", |fake| {
        fake.spec().resync.policy = ResyncPolicy::Manual;
        fake.outvote(MemberId(3));
    }),
    ("all-disks-fill", disks_fill),
    ("disks-grow-in-new-pods", |fake| {
        disks_fill(fake);
        fake.spec().storage.size = "40Gi".to_owned();
    }),
    ("two-damaged-volumes", two_volumes_are_damaged),
    ("copied-files-wait", |fake| {
        // A process that has ended twice is not expected back.
        (0..2).for_each(|_| fake.crash(MemberId(3), 1000));
        [1, 2].into_iter().for_each(|id| fake.copy_files(MemberId(id)));
    }),
    ("two-lost-nodes", two_nodes_are_lost),
    ("one-lost-node", |fake| fake.lose_node(MemberId(2))),
    ("all-members-differ", all_differ),
    ("a-rollout-stalls", |fake| drop(fake.edit(2001, Quality::Crashes))),
    ("the-operator-is-gone", |_| {}),
];

#[test]
fn the_status_of_each_incident_is_as_it_was_read() {
    for (name, scenario) in INCIDENTS {
        let mut fake = with_volumes(None);
        fake.ensemble.metadata.namespace = Some("prod".to_owned());
        scenario(&mut fake);
        // The pod of member 1 is zoo-0 there.
        fake.misreading = Some(|observed| {
            observed.layout =
                Layout::Cluster { namespace: "prod".to_owned(), domain: "cluster.local".to_owned() };
        });
        fake.ensemble.status.as_mut().expect("a status").problems.clear();
        fake.run(50);
        fake.ensemble.status.as_mut().expect("a status").renewed_at = Some(Time(fake.now));
        let later = Duration::from_secs(if name == "the-operator-is-gone" { 720 } else { 0 });
        // A revision changes with each template of the operator.
        let mut shown = text(&fake.ensemble, &[], fake.now + later);
        for member in fake.members.values() {
            shown = shown.replace(
                member.revision.hash_text(),
                if member.revision == fake.target { "0123456789" } else { "abcdefabcd" },
            );
        }
        let file = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join(format!("tests/operator/planner/incidents/{name}.txt"));
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(&file, &shown).expect("a golden file");
        }
        assert_eq!(shown, std::fs::read_to_string(file).expect("a golden file"), "{name}");
    }
}

/// Fault: the status blamed the storage class, and advised a `replace` that needs a leader.
#[test]
fn a_voter_that_the_spread_keeps_from_a_quorum_has_a_command() {
    let mut fake = with_volumes(None);
    let spread = r#"[{"maxSkew":1,"topologyKey":"zone","whenUnsatisfiable":"DoNotSchedule"}]"#;
    fake.spec().pod_template.topology_spread_constraints = serde_json::from_str(spread).expect("constraints");
    fake.run(100);
    two_nodes_are_lost(&mut fake);
    fake.run(50);
    fake.misreading = Some(|observed| {
        let (id, _) = observed.volume_limits.cut_off.pop_first().expect("a lost node");
        let detail =
            "0/1 nodes are available: 1 node(s) didn't match pod topology spread constraints".to_owned();
        let member = observed.members.get_mut(&id).expect("a member");
        (member.process, member.node) = (Process::Failed { detail }, None);
        let volume = observed.volumes.get_mut(&id).expect("a volume");
        (volume.capacity, volume.class) = (0, Some("fast".to_owned()));
    });
    fake.run(1);
    let shown = text(&fake.ensemble, &[], fake.now);
    assert!(
        shown.contains(r#""topologySpreadConstraints":null"#) && !shown.contains("class exists"),
        "{shown}"
    );
}

/// Faults: the status showed the member's advice in place of the damage, and did not name the member that it waits for.
#[test]
fn a_damaged_member_names_its_file_and_the_member_that_has_its_writes() {
    let mut fake = with_volumes(None);
    two_volumes_are_damaged(&mut fake);
    fake.misreading = Some(|observed| {
        let mut damaged = observed.members.values_mut().filter(|member| {
            member.server_status.as_ref().is_some_and(|server_status| server_status.data_error.is_some())
        });
        damaged
            .next()
            .into_iter()
            .for_each(|member| (member.server_status, member.server_ready) = (None, false));
        for server_status in damaged.filter_map(|member| member.server_status.as_mut()) {
            report_problem(server_status, DataState::Damaged, "log.1 is damaged");
        }
    });
    fake.run(50);
    let shown = text(&fake.ensemble, &[], fake.now);
    assert!(shown.contains("Cause: log.1 is damaged.") && shown.contains("Bring back"), "{shown}");
    let status = serde_json::to_string(&fake.ensemble.status).expect("a status");
    assert!(!status.contains("change no file"), "{status}");
}

#[test]
fn a_damaged_member_of_the_last_release_is_repaired_without_its_text() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).lie = Some(|server_status| server_status.data_problem = None);
    (fake.member(2).store.unusable, fake.member(2).state) = (true, State::Looking);

    let status = serde_json::to_string(&fake.pass().status).expect("a status");
    assert!(status.contains("see the member's log") && !status.contains("change no file"), "{status}");

    fake.run(120);
    assert!(fake.done() && !fake.member(2).store.unusable, "{}", fake.picture());
}

#[test]
fn intact_files_that_wait_for_no_member_are_neither_damaged_nor_divergent() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).lie = Some(|server_status| {
        (server_status.role, server_status.synced, server_status.leader_id) = (Role::Unusable, false, None);
        server_status.digests.iter_mut().for_each(|digest| digest.digest = "0x1".to_owned());
        report_problem(server_status, DataState::Unverified, "its history is another one. Choose one");
    });

    let status = fake.wait(400).status;

    assert_eq!(fake.log, [""; 0]);
    let shown = text(&fake.ensemble, &[], fake.now);
    assert!(shown.contains("zoo-2 does not vote, although its files are intact"), "{shown}");
    assert!(shown.contains("Cause: its history is another one. Choose one."), "{shown}");
    assert_eq!(Vec::from_iter(status.problems.iter().map(|one| one.reason.to_string())), ["VotersNotSynced"]);
}
