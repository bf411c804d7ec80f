//! Stories about `spec.hibernate`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{ConditionType, Reason};
use zk_plan::MemberId;
use zk_plan::status::summary::{self, Mood};

use crate::fake::{Fake, Quality, ensemble};

#[test]
fn members_stop_after_the_last_copy_with_the_leader_last_and_wake_with_their_data() {
    let mut fake = Fake::settled(ensemble(3, 1));
    fake.lead(MemberId(3));
    fake.run(10);
    (fake.spec().hibernate, fake.last_copy, fake.audits) = (true, 5, true);
    let status = fake.run(100).status;
    let order = [
        "stop member 101",
        "hand over from member 3 to member 1",
        "stop member 2",
        "stop member 3",
        "stop member 1",
    ];
    assert_eq!(fake.acts(), order);
    assert!(fake.members.is_empty() && status.is_true(ConditionType::Ready), "{}", fake.picture());
    assert!(status.has_reason(ConditionType::Available, Reason::Hibernated));
    assert_eq!(summary::of(&fake.ensemble, fake.now), (Mood::Good, "hibernated"));
    assert_eq!(summary::concerns(&status, "kubectl", fake.now), []);
    assert!(fake.events.iter().all(|event| !event.warning), "{:?}", fake.events);
    fake.spec().hibernate = false;
    let status = fake.run(30).status;
    assert!(fake.done() && status.lost_writes.is_none() && fake.restarted().is_empty(), "{}", fake.picture());
}

#[test]
fn a_rollout_and_a_lost_node_do_not_keep_members_awake() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.edit(2000, Quality::Good);
    fake.run(2);
    fake.lose_node(MemberId(1));
    fake.spec().hibernate = true;
    assert!(fake.run(40).status.has_reason(ConditionType::Ready, Reason::Hibernated), "{}", fake.picture());
    fake.delete_lost_nodes();
    fake.spec().hibernate = false;
    fake.run(150);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: the agent had never run, and the status said only `hibernated`.
#[test]
fn a_missed_last_copy_stays_in_the_status() {
    for (healthy, expected) in [(true, 0), (false, 1)] {
        let mut fake = Fake::settled(ensemble(3, 0));
        fake.spec().backup = serde_json::from_str(r#"{"destinationPath":"s3://b"}"#).expect("a spec");
        let verdict = (Some(healthy), Reason::AsExpected, "");
        let status = fake.ensemble.status.as_mut().expect("a status");
        status.set(ConditionType::BackupHealthy, verdict, None, Time(fake.now));
        fake.spec().hibernate = true;
        let lines = summary::concerns(&fake.run(30).status, "kubectl", fake.now);
        assert_eq!(lines.iter().filter(|(_, line)| line.contains("only on the volumes")).count(), expected);
    }
}
