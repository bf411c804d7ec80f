//! Remembers faults that have been repaired. A repair can be over between two reconciles, so the members report their last one.
//!
//! In a *repair*, a member gets rid of wrong or damaged data, for example by copying the leader's. `before` is the value in the
//! last status, which stays when the members no longer report the fault.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::LastRepair;
use zk_member_api::FaultKind;

use crate::observation::server_status::has_faulty_files;
use crate::observation::view::{MemberHealth, MemberView};
use crate::reconcilers::context::ReconcileContext;

/// The time of a fault in the status moves only by at least so many seconds, unless `last` finds another member or cause. Members
/// report the age of a fault, which gives a slightly different time in each reconcile, and each new time would be a write of the
/// status.
const RENEWED_SECONDS: i64 = 60;

fn last_fault(member: &MemberView<'_>, now: Timestamp) -> Option<(FaultKind, Time)> {
    let fault = member.server_status()?.last_fault.as_ref()?;
    let seconds = now.as_second().checked_sub_unsigned(fault.ms_ago / 1000).filter(|seconds| *seconds > 0)?;
    Some((fault.kind, Time(Timestamp::from_second(seconds).ok()?)))
}

fn is_later(new: Timestamp, old: Timestamp) -> bool {
    new.duration_since(old).as_secs() >= RENEWED_SECONDS
}

/// When the member last had wrong data.
pub(super) fn diverged_at(
    context: &ReconcileContext<'_>,
    member: &MemberView<'_>,
    before: Option<Timestamp>,
) -> Option<Timestamp> {
    let latest = if context.consistency.wrong().contains(&member.id) {
        context.now
    } else if let Some((FaultKind::Diverged, time)) = last_fault(member, context.now) {
        time.0
    } else {
        return before;
    };

    if before.is_none_or(|old| is_later(latest, old)) { Some(latest) } else { before }
}

/// The newest fault of a member that is healthy again.
pub(super) fn last(context: &ReconcileContext<'_>, before: Option<LastRepair>) -> Option<LastRepair> {
    let repairs = context.view.members.iter().filter_map(|member| repair_of(member, context.now));
    let Some(new) = repairs.max_by_key(|repair| repair.time.0) else { return before };
    let Some(old) = before else { return Some(new) };

    // The time of one fault varies a little, so the same member and cause are news only after `RENEWED_SECONDS`.
    let is_other_fault = new.member != old.member || new.cause != old.cause;
    let is_news = is_later(new.time.0, old.time.0) || is_other_fault && new.time > old.time;
    Some(if is_news { new } else { old })
}

fn repair_of(member: &MemberView<'_>, now: Timestamp) -> Option<LastRepair> {
    // The repair is over when the member is synced and has caught up, and its own check finds no fault in its present files.
    if member.health != MemberHealth::Joined || member.server_status().is_some_and(has_faulty_files) {
        return None;
    }

    let (kind, time) = last_fault(member, now)?;
    let cause = match kind {
        FaultKind::Diverged => "wrong data",
        FaultKind::DamagedFiles => "corrupt files",
        FaultKind::DamagedMemory => "corrupt memory",
        FaultKind::Unknown => "a fault",
    };
    Some(LastRepair { member: member.to_string(), cause: cause.to_owned(), time })
}
