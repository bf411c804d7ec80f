//! Repairs a member whose files are faulty.
//!
//! A member that cannot use its data waits, and a resync replaces that data with the leader's. A member that works has the right
//! state in memory, because it changes its memory only after a write to disk has succeeded, but its next start would read the
//! faulty files. In a new epoch every voter writes both epoch files, `acceptedEpoch` and `currentEpoch`, durably before it takes
//! part. So a change of leader repairs the epoch files of a voter. A resync repairs them if that does not help, and it repairs
//! faulty logs and snapshots. Each resync goes through `resync::automatic`, which only reports the need if `spec.resync.policy`
//! is `Manual`, and waits until a resync is safe.
//!
//! A working member that finds a corrupt log or snapshot first writes new snapshots by itself. The resync is for a fault that lasts.

use super::context::ReconcileContext;
use super::handover::{Handover, hand_over};
use super::outcome::ReconcileOutcome;
use super::{gate, resync};
use crate::membership::MemberId;
use crate::observation::history::MemberFault;
use crate::observation::server_status::ServerStatus;
use crate::observation::view::MemberView;

/// Seconds for which the member's own check must have reported a fault. With the default `selfCheck.intervalMs` of a
/// minute, that is at least two checks. With an interval above this time, one check is enough.
const TWO_CHECKS: i64 = 150;

/// Handles the first member that has had unusable data, faulty epoch files or a failed check of its own files for some time. It
/// leaves out members that are fenced, which were told to take no part, and those that resync already.
/// `confirmed` counts a fault when it has lasted in at least two reconciles, by default for `spec.rollout.settleSeconds`.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    let mut members: Vec<&MemberView<'_>> =
        context.view.members.iter().filter(|member| !member.is_fenced_or_resyncing()).collect();

    // A member whose vote an election needs comes first. An orphan needs a restart before its resync, and that restart waits for
    // the other repairs. So it comes last.
    members.sort_by_key(|member| {
        let vote_is_needed = resync::keeps_its_vote(context, member);
        let needs_other_template = member.unusable() && context.view.is_orphan(member);
        (!vote_is_needed, needs_other_template)
    });

    for member in members {
        if member.unusable() {
            if context.confirmed(member.id, MemberFault::Unusable) {
                return resync::automatic(context, member.id);
            }
            continue;
        }
        if context.confirmed(member.id, MemberFault::EpochFiles) {
            return repair_epoch_files(context, member);
        }
        if context.observed.history.confirmed(member.id, MemberFault::SelfCheck, TWO_CHECKS, context.now) {
            return resync::automatic(context, member.id);
        }
    }
    ReconcileOutcome::Idle
}

/// Starts a new epoch by a handover, or resyncs the member if that cannot help.
fn repair_epoch_files(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> ReconcileOutcome {
    const WHAT: &str = "to write its epoch files again";
    let id = member.id;
    let Some(leader) = context.view.leader() else {
        return context.closed(id, WHAT, &gate::GateClosed::NoLeader);
    };

    // If the leader's epoch has changed since the fault was first seen, a new epoch has been tried and has not helped.
    let fault_epoch = context.observed.history.fault_epoch(id, MemberFault::EpochFiles);
    let has_outlasted_an_epoch = fault_epoch != Some(leader.current_epoch);
    if has_outlasted_an_epoch || !new_epoch_repairs(member, leader) {
        return resync::automatic(context, id);
    }

    // A handover needs all members to have settled. Members with the same fault are excused, because they cannot join before the
    // handover either.
    let has_same_fault = |other| context.view.member(other).is_some_and(|it| new_epoch_repairs(it, leader));
    let must_have_settled = true;
    if let Err(closed) = gate::all_joined(context, has_same_fault, must_have_settled) {
        return context.closed(id, WHAT, &closed);
    }
    // Any healthy follower will do. There may be none, because all followers can have this fault.
    let Some(successor) = context.successor(|_| true).or_else(|| faulty_successor(context, leader)) else {
        return context.wait(id, WHAT, "that needs a new leader, and no other voter is ready to take over");
    };

    let reason = format!("in a new epoch {} writes its epoch files again", context.pod(id));
    match hand_over(context.ensemble, leader.my_id, successor, &reason, context.now) {
        Handover::Ask(step) => step.into(),
        Handover::Asked => {
            ReconcileOutcome::InProgress(format!("{} hands over: {reason}", context.pod(leader.my_id)))
        }
        // The leader was asked several times, and still leads.
        Handover::Ineffective => resync::automatic(context, id),
    }
}

/// Whether `member` is a voter with faulty epoch files that is synced in the leader's epoch. It will then take part in the next
/// epoch too, and write them.
fn new_epoch_repairs(member: &MemberView<'_>, leader: &ServerStatus) -> bool {
    let Some(status) = member.server_status() else { return false };
    let follows = status.synced && status.current_epoch == leader.current_epoch;
    member.voter && follows && status.epoch_fault().is_some()
}

/// A follower that can take over although its own epoch files are faulty.
/// It must have space on its disk, and no data that differs from the majority's, because the others would copy that.
fn faulty_successor(context: &ReconcileContext<'_>, leader: &ServerStatus) -> Option<MemberId> {
    let successor = context.view.voters().find(|member| {
        member.id != leader.my_id
            && new_epoch_repairs(member, leader)
            && !member.is_short_of_disk()
            && !context.consistency.divergent.contains(&member.id)
    })?;
    Some(successor.id)
}
