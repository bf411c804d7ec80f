//! Scenarios about `spec.hibernate`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{ConditionType, Reason};
use zk_plan::status::summary::{self, Severity};
use zk_plan::status::{AdapterFindings, AgentFinding, last_copy};
use zk_plan::{MemberId, Timestamp, Zxid};

use crate::fake::{Fake, Quality, ensemble};

#[test]
fn members_stop_after_the_last_copy_with_the_leader_last_and_wake_with_their_data() {
    let mut fake = Fake::settled(ensemble(3, 1));
    fake.lead(MemberId(3));
    fake.run(10);
    (fake.spec().hibernate, fake.last_copy, fake.audits) = (true, 5, true);
    let status = fake.run(100).status;
    let order = ["stop zoo-101", "hand over from zoo-3 to zoo-1", "stop zoo-2", "stop zoo-3", "stop zoo-1"];
    assert_eq!(fake.admin_actions(), order);
    assert!(fake.members.is_empty() && status.is_true(ConditionType::Ready), "{}", fake.picture());
    assert!(status.has_reason(ConditionType::Available, Reason::Hibernated));
    assert_eq!(summary::of(&fake.ensemble, fake.now), (Severity::Good, "hibernated"));
    assert_eq!(summary::lines(&status, "kubectl", fake.now), []);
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

/// Faults: the status said only `hibernated` if the agent had never run, or if the store failed during the last copy.
#[test]
fn only_a_confirmed_last_copy_leaves_the_status() {
    // How long the agent runs, whether its report has the last transaction, and the age of its last copy.
    for (passes, has_all, age, is_missed) in
        [(0, false, 5, true), (999, false, 5, true), (9, true, 5, false), (9, false, -2, false)]
    {
        let mut fake = Fake::settled(ensemble(3, 0));
        fake.spec().backup = serde_json::from_str(r#"{"destinationPath":"s3://b"}"#).expect("a spec");
        let status = fake.ensemble.status.as_mut().expect("a status");
        status.set(ConditionType::BackupHealthy, (Some(true), Reason::AsExpected, ""), None, Time(fake.now));
        (fake.spec().hibernate, fake.last_copy) = (true, passes);
        let (mut planned, observed) = (fake.run(1), fake.observe());
        assert_eq!(planned.draft.awaits_last_copy(), passes > 0);
        let before = zk_plan::PlannerMemory::read(&planned.status).reported;
        let logged = observed
            .members
            .values()
            .filter_map(|member| Some(member.server_status.as_ref()?.zxid_logged))
            .max();
        let backup = planned.memory.backup.get_or_insert_default();
        backup.last_zxid = logged.map(|zxid| Zxid(zxid.0 - i64::from(!has_all)).to_string());
        backup.last_archived_time = Timestamp::from_second(fake.now.as_second() - age).ok().map(Time);
        let agent = last_copy::is_confirmed(backup, &before, &observed, fake.now)
            .then_some(AgentFinding::LastCopyConfirmed);
        fake.ensemble.status = Some(
            planned.status(&AdapterFindings { agent, ..AdapterFindings::default() }, Some(&planned.status)),
        );
        let lines = summary::lines(&fake.run(100).status, "kubectl", fake.now);
        assert_eq!(
            lines.iter().any(|(_, line)| line.contains("only on the volumes")),
            is_missed,
            "{passes}: {lines:?}"
        );
    }
}
