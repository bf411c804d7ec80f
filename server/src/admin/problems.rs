//! What a member knows of its own faults. With these series, alerts need no operator.

use zk_member_api::FaultKind;

use super::context::{Admin, Picture};
use super::member::member_facts;

/// As [`Admin::picture_with_disk`], and counts a wrong epoch file as damage. The next election repairs it without a trace.
pub(super) async fn examine(admin: &Admin) -> Picture {
    let faulty_epoch = |picture: &Picture| {
        let facts = member_facts(admin, &picture.facts);
        let is_faulty = facts.problems().contains(&("EpochFileUnhealthy", true));
        (is_faulty && facts.synced && facts.leader_id.is_some() && !picture.stale)
            .then_some(facts.current_epoch)
    };
    let picture = admin.picture_with_disk().await;
    // An election between the facts and the files looks the same, but not twice in one epoch.
    if let Some(epoch) = faulty_epoch(&picture)
        && faulty_epoch(&admin.picture_with_disk().await) == Some(epoch)
    {
        admin.storage.count_epoch_fault(epoch);
    }
    picture
}

/// The name of each series, and its samples with their labels.
pub(super) fn gauges(admin: &Admin, picture: &Picture) -> [(&'static str, Vec<(String, i64)>); 3] {
    let mut facts = member_facts(admin, &picture.facts);
    facts.synced &= !picture.stale;
    let member = format!("member=\"{}\"", facts.my_id);
    let problems =
        facts.problems().map(|(reason, holds)| (format!("{member},reason=\"{reason}\""), holds.into()));
    let time = |kind| vec![(member.clone(), admin.storage.faults.seconds(kind))];
    [
        ("member_problem", problems.into()),
        ("last_diverged_timestamp_seconds", time(FaultKind::Diverged)),
        ("last_memory_damage_timestamp_seconds", time(FaultKind::DamagedMemory)),
    ]
}
