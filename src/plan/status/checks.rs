//! The checks of an ensemble. Each belongs to one condition, and returns the worst fault that makes it false.
//!
//! A check does not name its condition: the row of the fault's reason in `kinds.rs` does. No two checks here share a condition,
//! so each check chooses among its own faults. If two faults did map to one condition, it would show only the first in the list
//! that `run` returns.
//!
//! Each reason is documented at [`Reason`]. `decision.waits(..)` is the text with which a repair waits in this reconcile, if it
//! does.

use zk_crd::{Phase, Reason, ResyncPolicy};

use super::finding::Fault;
use super::member_problems::migrated_volumes;
use super::{availability, latency, memory, settings, spread};
use crate::observation::consistency::Consistency;
use crate::observation::history::MemberFault;
use crate::observation::view::EnsembleView;
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::outcome::SubReconciler;
use crate::reconcilers::priority::Decision;
use crate::reconcilers::{bootstrap, scaling, storage};

/// Runs all checks. `full_disks` is what `problems.rs` has found about disks that are full or nearly so.
pub(super) fn run(
    context: &ReconcileContext<'_>,
    decision: &Decision,
    full_disks: Option<Fault>,
) -> Vec<Fault> {
    let faults = [
        // `MembersReachable`: a member does not answer the operator, although its server is reported as ready.
        availability::unreachable(context.view),
        consistency(context, decision),
        volumes(context, full_disks),
        // `MemoryHealthy`: the leader refuses writes that add data, or a member was recently killed for lack of memory.
        memory::fault(context),
        latency::fault(context),
        files(context, decision),
        skipped_restore(context),
        // `VotersSpread`: the loss of one node would end the quorum, or that of one zone if there are at least three.
        spread::fault(context),
        refused_pod(context),
        invalid_size(context),
        stalled_rollout(context),
        // `SettingsEffective`: a key of `spec.config` has no effect, such as `ssl.crl` without `spec.tls.client`.
        settings::conflicts(&context.ensemble.spec),
        // `KeeperFlags`: a member says why it does not announce the feature flags of ClickHouse Keeper.
        settings::keeper_flags(context.view),
    ];
    faults.into_iter().flatten().collect()
}

/// Whether members have different data.
fn consistency(context: &ReconcileContext<'_>, decision: &Decision) -> Option<Fault> {
    let ReconcileContext { view, consistency, .. } = *context;
    if let Some(message) = consistency.describe(&view.names) {
        let mut wait = decision.waits(SubReconciler::Divergence);
        // A member to which the other members have shown that its data is wrong reports that data as unusable. So
        // `SubReconciler::Files` starts its resync.
        if wait.is_none() && !consistency.wrong().is_empty() {
            wait = decision.waits(SubReconciler::Files);
        }
        return Some(Fault::new(worst_inconsistency(consistency), message).with_wait(wait));
    }

    // A member whose resync is under way counts as different until it has the leader's data.
    let member = view.all().find(|member| member.in_resync())?;
    Some(Fault::new(Reason::Resyncing, format!("{member} takes over the leader's data")))
}

/// From the worst: members differ and no majority agrees; a member differs from the majority; a member suspects its own data; a
/// difference was seen, and it is open who is right.
fn worst_inconsistency(consistency: &Consistency) -> Reason {
    if consistency.undecided.is_some() {
        Reason::NoMajority
    } else if !consistency.wrong().is_empty() {
        Reason::MembersDivergent
    } else if !consistency.in_doubt.is_empty() {
        Reason::DataInDoubt
    } else {
        Reason::MismatchSeen
    }
}

/// Whether disks are full, or volumes do not grow. The fault has the reason of the first, and the messages of all.
fn volumes(context: &ReconcileContext<'_>, full_disks: Option<Fault>) -> Option<Fault> {
    let mut faults = Vec::from_iter(full_disks);

    // A `stuck` volume cannot be asked to grow. A `late` one was asked and has not grown, or a new ensemble does not get it.
    let stuck = context.pods(storage::stuck(context));
    if !stuck.is_empty() {
        let message =
            format!("the volumes of {stuck} should grow, and their storage class does not allow it");
        faults.push(Fault::new(Reason::ExpansionNotSupported, message));
    }
    if let Some(message) = storage::late(context) {
        faults.push(Fault::new(Reason::VolumeNotGrown, message));
    }

    let messages: Vec<&str> = faults.iter().map(|fault| fault.message.as_str()).collect();
    Some(Fault::new(faults.first()?.reason, messages.join("; ")))
}

/// Whether a member has faulty files, and what their repair waits for.
fn files(context: &ReconcileContext<'_>, decision: &Decision) -> Option<Fault> {
    let view = context.view;
    let fault = unusable_data(view).or_else(|| epoch_files(view)).or_else(|| failed_self_check(view))?;
    if let Some(wait) = decision.waits(SubReconciler::Files) {
        return Some(fault.with_wait(Some(wait)));
    }

    // The repair begins only when the fault has lasted for a while. Until then it reports no wait, so this text explains the
    // delay.
    let is_automatic = context.ensemble.spec.resync.policy == ResyncPolicy::Automatic;
    let is_unconfirmed = view
        .members
        .iter()
        .any(|member| member.unusable() && !context.confirmed(member.id, MemberFault::Unusable));
    if is_automatic && is_unconfirmed {
        let wait = format!("the operator starts a resync if that lasts for {} s", context.settle_seconds());
        return Some(fault.with_wait(Some(&wait)));
    }
    Some(fault)
}

fn unusable_data(view: &EnsembleView<'_>) -> Option<Fault> {
    view.members.iter().find_map(|member| {
        let why = member.why_unusable()?;
        // If no member can use its data, the volumes may be from a migration, which gave the members higher ids than these.
        let remedy = migrated_volumes(view).map(|remedy| format!(". {remedy}")).unwrap_or_default();
        let message = format!("{}: its data cannot be used: {why}{remedy}", view.names.of(member.id));
        Some(Fault::new(Reason::DataUnusable, message))
    })
}

fn epoch_files(view: &EnsembleView<'_>) -> Option<Fault> {
    view.members.iter().find_map(|member| {
        let fault = member.server_status()?.epoch_fault()?;
        Some(Fault::new(Reason::EpochFileUnhealthy, format!("{}: {fault}", view.names.of(member.id))))
    })
}

fn failed_self_check(view: &EnsembleView<'_>) -> Option<Fault> {
    view.members.iter().find_map(|member| {
        let faults = &member.server_status()?.self_check.faults;
        if faults.is_empty() {
            return None;
        }
        let message = format!("{}: {}", view.names.of(member.id), faults.join(", "));
        Some(Fault::new(Reason::SelfCheckFailed, message))
    })
}

/// Whether the spec asks for a restore, and the members already had data.
fn skipped_restore(context: &ReconcileContext<'_>) -> Option<Fault> {
    let message = bootstrap::nothing_restored(context.ensemble, context.view, context.observed)?;
    Some(Fault::new(Reason::OldDataFound, message))
}

/// The API server's refusal of the present template, or else that of an earlier one.
fn refused_pod(context: &ReconcileContext<'_>) -> Option<Fault> {
    let refusals = &context.observed.refusals;
    let refusal = refusals.get(&context.view.target).or(refusals.values().next())?;
    Some(Fault::new(Reason::PodRefused, refusal.describe(&context.view.names)))
}

/// Whether the spec asks for a change to a number of voters that an ensemble cannot have.
fn invalid_size(context: &ReconcileContext<'_>) -> Option<Fault> {
    let why = scaling::invalid(context)?;
    // `due` says that the ensemble has completed its first start, and that its members differ from those of the spec.
    scaling::due(context).then(|| Fault::new(Reason::InvalidSize, why))
}

fn stalled_rollout(context: &ReconcileContext<'_>) -> Option<Fault> {
    let rollout = context.rollout;
    (rollout.phase == Phase::Stalled).then(|| Fault::new(Reason::RolloutStalled, &rollout.message))
}
