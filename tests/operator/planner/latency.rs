//! Tests what the status says about the latency of writes, and about who fills the memory.

use zk_crd::{ConditionType, ZkEnsembleStatus};
use zk_member_api::insight::LargestSubtree;
use zk_member_api::latency::Latency;
use zk_plan::status::{AdapterFindings, Culprits, summary};
use zk_plan::{Ensemble, MemberId};

use crate::fake::{Fake, ensemble};
use crate::planned::plan;

/// The status if member 2 has `figures`, and the others are fast.
fn status_with(fake: &mut Fake, figures: &Latency) -> ZkEnsembleStatus {
    let mut observed = fake.observe();
    for (id, member) in &mut observed.members {
        let own = if *id == MemberId(2) { figures.clone() } else { Latency::default() };
        member.server_status.as_mut().expect("it answers").latency = own;
    }
    plan(&fake.ensemble, &observed, fake.now).status
}

#[test]
fn slow_writes_show_with_their_cause_and_degrade_nothing() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let slow = Latency { write_ms: Some(700), fsync_ms: Some(300), is_slow: true, ..Latency::default() };

    let status = status_with(&mut fake, &slow);

    let condition = status.condition(ConditionType::LatencyHealthy).expect("it is false");
    assert!(condition.message.contains("the disk of zoo-2 is slow"), "{condition:?}");
    assert!(status.is_true(ConditionType::Ready) && !status.is_true(ConditionType::Degraded));
    fake.ensemble.status = Some(status);
    assert_eq!(summary::of(&fake.ensemble, fake.now).1, "serving, slow");

    let status = status_with(&mut fake, &Latency { is_slow: false, ..slow });
    assert!(status.condition(ConditionType::LatencyHealthy).is_none() && status.problems.is_empty());
}

#[test]
fn a_full_memory_names_the_largest_subtree_and_its_tenant() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.limit_memory(256 << 20);
    fake.run(200);
    fake.data_bytes = 128 << 20;
    let largest = LargestSubtree { path: "/team-a/solr".to_owned(), zk_node: Some("team-a/solr".to_owned()) };
    let culprits = Culprits { largest_subtree: Some(largest), ..Culprits::default() };

    let observed = fake.observe();
    let plan = zk_plan::plan(&Ensemble::from(&fake.ensemble), &observed, fake.now);
    let status = plan.status(&AdapterFindings { culprits, ..AdapterFindings::default() }, None);

    let shown: String =
        summary::lines(&status, "kubectl", fake.now).into_iter().map(|(_, line)| line).collect();
    assert!(
        shown.contains("The largest subtree is /team-a/solr, of the ZkNode solr in the namespace team-a."),
        "{shown}"
    );
}
