//! What the status says about the memory of members: how much of it the data takes, whether the leader refuses writes for
//! that, and which members were killed for lack of it.
//!
//! Unlike a full disk, full memory holds up no restart. A restart with a higher limit is the remedy, so it must not wait.

use k8s_openapi::jiff::Timestamp;
use zk_crd::{Reason, ZkEnsemble};

use super::finding::Fault;
use crate::observation::memory_limit::OVERRIDES;
use crate::observation::view::MemberView;
use crate::reconcilers::context::ReconcileContext;

/// Seconds for which the conditions report a kill. The alert `MemberOutOfMemory` lasts as long.
const KILL_SECONDS: i64 = 3600;

/// The size of the member's data, in percent of the size at which the leader refuses more.
pub(crate) fn used(member: &MemberView<'_>) -> Option<u64> {
    let memory = member.server_status()?.memory;
    memory.data_bytes.saturating_mul(100).checked_div(memory.data_max_bytes)
}

/// What is wrong with the memory, and the remedy. A refusal comes first, because it affects clients now.
pub(super) fn fault(context: &ReconcileContext<'_>) -> Option<Fault> {
    match (full(context), killed(context)) {
        (Some(full), Some(killed)) => Some(Fault::new(Reason::MemoryFull, format!("{full}; {killed}"))),
        (Some(full), None) => Some(Fault::new(Reason::MemoryFull, full)),
        (None, Some(killed)) => Some(Fault::new(Reason::OutOfMemory, killed)),
        (None, None) => None,
    }
}

/// The text has no size of the data, so that the operator need not publish it after each write.
fn full(context: &ReconcileContext<'_>) -> Option<String> {
    let memory = context.view.leader()?.memory;
    if !memory.full {
        return None;
    }
    Some(format!(
        "the leader refuses writes that add data, because the members have memory for only {} MiB of it: delete znodes, or raise {}",
        memory.data_max_bytes.div_ceil(1 << 20),
        limit(context.ensemble)
    ))
}

/// Twice the memory limit, which the status suggests to the user in a command that ends the refusal of writes.
///
/// None while a member runs an earlier template (`outdated`), because the new one may have a higher limit already. Also None if
/// `spec.config` has one of the `OVERRIDES`: these keys limit the data in place of the container's limit.
pub(crate) fn doubled_limit(context: &ReconcileContext<'_>) -> Option<u64> {
    let is_overridden = OVERRIDES.iter().any(|key| context.ensemble.spec.config.contains_key(*key));
    let is_rolling_out = context.view.members.iter().any(|member| member.outdated);
    let memory = context.view.leader()?.memory;
    if !memory.full || is_overridden || is_rolling_out {
        return None;
    }
    memory.limit_bytes.checked_mul(2)
}

/// The fields that limit the data.
fn limit(ensemble: &ZkEnsemble) -> String {
    match OVERRIDES.into_iter().find(|key| ensemble.spec.config.contains_key(*key)) {
        Some(key) => format!("{key} in spec.config, and limits.memory in spec.resources to fit"),
        None => "limits.memory in spec.resources".to_owned(),
    }
}

/// Whether a member has not come back from its kill: its process last ended for lack of memory, and the member is not yet both
/// in sync and ready for clients (`serves`). Unlike the report of the kill, this does not end after `KILL_SECONDS`.
pub(crate) fn killed_member_is_away(context: &ReconcileContext<'_>) -> bool {
    context
        .view
        .all()
        .any(|member| !member.serves() && member.observed.is_some_and(|it| it.oom_killed_at.is_some()))
}

fn killed(context: &ReconcileContext<'_>) -> Option<String> {
    let recent = |at: &Timestamp| context.now.duration_since(*at).as_secs() < KILL_SECONDS;
    let kill = |member: &MemberView<'_>| Some((member.id, member.observed?.oom_killed_at.filter(recent)?));
    let (ids, times): (Vec<_>, Vec<Timestamp>) = context.view.all().filter_map(kill).unzip();
    let last = times.into_iter().max()?;
    let pods = context.pods(ids);
    Some(format!(
        "{pods} ran out of memory (OOMKilled), last at {last:.0}: raise the memory in spec.resources"
    ))
}
