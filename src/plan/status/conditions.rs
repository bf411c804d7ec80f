//! Computes the conditions of the ensemble from the [`Diagnosis`], which has all that is wrong, and from the [`Decision`], which
//! says what the operator does or waits for. Each reconcile computes them anew, so a condition is healthy again as soon as its
//! cause is gone. Some causes are remembered: a loss of writes until a user acknowledges it, a kill for lack of memory for an
//! hour, and a missed last copy for the backup during a hibernation.
//!
//! Most conditions report one check. `Ready` and `Degraded` are summaries: each names the first of several causes.
//!
//! A condition that gets no verdict here is absent, unless `migration_status.rs` or `draft.rs` gives it one.
//!
//! # Terms
//!
//! - Each condition and each reason is documented at [`ConditionType`] and [`Reason`].
//! - A [`Fault`] is a reason with a message. It may also say what its remedy waits for, such as a quorum for a resync.

use zk_crd::{ConditionType, PAUSE, Phase, Reason};

use super::diagnosis::Diagnosis;
use super::finding::{Fault, Verdict, Verdicts};
use super::{availability, kinds, last_copy, memory, problems, spread};
use crate::observation::history::NO_LEADER_GRACE_SECONDS;
use crate::observation::loss::Loss;
use crate::observation::view::{EnsembleView, MemberHealth};
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::outcome::{ReconcileOutcome, SubReconciler};
use crate::reconcilers::priority::Decision;
use crate::reconcilers::rollout_state::Rollout;
use crate::reconcilers::{bootstrap, deleted_pvcs, reload, scaling, storage_class};
use crate::step::Step;

/// The conditions that the planner can set, in their order in the status. It sets `BackupHealthy` only during a hibernation.
const ORDER: [ConditionType; 19] = [
    ConditionType::Ready,
    ConditionType::Available,
    ConditionType::Progressing,
    ConditionType::Degraded,
    ConditionType::QuorumSynced,
    ConditionType::MembersReachable,
    ConditionType::MembersConsistent,
    ConditionType::StorageHealthy,
    ConditionType::MemoryHealthy,
    ConditionType::LatencyHealthy,
    ConditionType::EpochFilesHealthy,
    ConditionType::ScaleAllowed,
    ConditionType::Restored,
    ConditionType::VotersSpread,
    ConditionType::PodsAdmitted,
    ConditionType::SettingsEffective,
    ConditionType::KeeperFlags,
    ConditionType::BackupHealthy,
    ConditionType::ReconciliationPaused,
];

/// The conditions of `ORDER` as they are after `decision`.
pub(super) fn verdicts(
    context: &ReconcileContext<'_>,
    decision: &Decision,
    diagnosis: &Diagnosis,
) -> Verdicts {
    let hibernates = context.observed.hibernates(context.ensemble);
    let mut verdicts = Verdicts::default();
    for condition in ORDER {
        let verdict = if hibernates {
            while_hibernating(condition, context, decision, diagnosis)
        } else {
            while_awake(condition, context, decision, diagnosis)
        };
        if let Some(verdict) = verdict {
            verdicts.set(condition, verdict);
        }
    }
    verdicts
}

/// `Stalled` sums up the other conditions, with the adapter's findings in them. It is true if only a person can let the work go
/// on.
pub(super) fn stalled(verdicts: &Verdicts) -> Verdict {
    let causes = [
        (ConditionType::Progressing, Reason::NameTaken),
        (ConditionType::PodsAdmitted, Reason::PodRefused),
        (ConditionType::Progressing, Reason::RolloutStalled),
        (ConditionType::ScaleAllowed, Reason::InvalidSize),
    ];
    for (condition, reason) in causes {
        if let Some(cause) = verdicts.because(condition, reason) {
            return Verdict::new(true, reason, &cause.message);
        }
    }
    Verdict::new(false, Reason::AsExpected, "")
}

/// The value of `condition`, or None if it is absent.
fn while_awake(
    condition: ConditionType,
    context: &ReconcileContext<'_>,
    decision: &Decision,
    diagnosis: &Diagnosis,
) -> Option<Verdict> {
    let view = context.view;
    let faulty = diagnosis.fault(condition).map(Verdict::faulty);
    match condition {
        ConditionType::Ready => Some(ready(context, decision, diagnosis)),
        ConditionType::Available => Some(diagnosis.available.clone()),
        ConditionType::Progressing => faulty.or_else(|| progressing(context.rollout)),
        ConditionType::Degraded => Some(degraded(degradation(context, diagnosis))),
        ConditionType::QuorumSynced => Some(quorum_synced(view)),
        ConditionType::ScaleAllowed => Some(scale_allowed(context, decision, diagnosis)),
        ConditionType::ReconciliationPaused => Some(paused(context)),

        // These report a check, and differ in what they say if it finds no fault. `EpochFilesHealthy` covers all of a member's
        // files, not only `currentEpoch` and `acceptedEpoch`.
        ConditionType::MembersReachable => faulty.or_else(|| Some(Verdict::healthy(""))),
        ConditionType::MembersConsistent => {
            faulty.or_else(|| Some(healthy_if_all_answer(view, "no difference at any zxid members share")))
        }
        ConditionType::StorageHealthy | ConditionType::MemoryHealthy | ConditionType::EpochFilesHealthy => {
            faulty.or_else(|| Some(healthy_if_all_answer(view, "")))
        }
        // Absent for a single voter, and while no voter has a node.
        ConditionType::VotersSpread => faulty.or_else(|| spread::healthy(context)),
        // These exist only while they are false: writes are slow, a restore found data and was skipped, a pod is refused, a key of
        // `spec.config` has no effect, or a member does not offer the extensions of ClickHouse Keeper.
        ConditionType::LatencyHealthy
        | ConditionType::Restored
        | ConditionType::PodsAdmitted
        | ConditionType::SettingsEffective
        | ConditionType::KeeperFlags => faulty,

        // These depend on the adapter's findings, so `draft.rs` adds them.
        ConditionType::BackupHealthy | ConditionType::ChrootsManaged | ConditionType::Stalled => None,
    }
}

/// The value of `condition` while `spec.hibernate` stops the members. Once they have stopped, the ensemble is as its spec asks,
/// and so it is `Ready`. The conditions about members are absent.
fn while_hibernating(
    condition: ConditionType,
    context: &ReconcileContext<'_>,
    decision: &Decision,
    diagnosis: &Diagnosis,
) -> Option<Verdict> {
    // A `Missing` member has no pod. A `Lost` one has lost its node or its volume, and its pod may never be seen to stop.
    let has_stopped =
        context.view.all().all(|member| matches!(member.health, MemberHealth::Missing | MemberHealth::Lost));
    let (reason, message) = if has_stopped {
        (Reason::Hibernated, "all members have stopped: to start them, set spec.hibernate to false")
    } else {
        (Reason::Hibernating, decision.waits(SubReconciler::Hibernation).unwrap_or("the members stop"))
    };

    match condition {
        ConditionType::Ready => Some(Verdict::new(has_stopped, reason, message)),
        ConditionType::Available => Some(Verdict::new(false, reason, message)),
        ConditionType::Progressing => Some(Verdict::new(!has_stopped, reason, message)),
        // The status itself remembers a loss of writes, so that cause needs no running member.
        ConditionType::Degraded => Some(degraded(diagnosis.summary(&[Reason::WritesLost]))),
        // Whether the backup agent has copied the last writes before the members stop.
        ConditionType::BackupHealthy => {
            diagnosis.fault(condition).map(Verdict::faulty).or_else(|| last_copy::pending(context))
        }
        ConditionType::ReconciliationPaused => Some(paused(context)),
        _ => None,
    }
}

/// A check that rests on what each member reports proves nothing while a member does not answer.
fn healthy_if_all_answer(view: &EnsembleView<'_>, message: &str) -> Verdict {
    let silent = view.ids(|member| member.server_status().is_none());
    if silent.is_empty() {
        return Verdict::healthy(message);
    }
    Verdict::unknown(Reason::NoFacts, view.names.with(silent, "does", "do") + " not answer")
}

fn ready(context: &ReconcileContext<'_>, decision: &Decision, diagnosis: &Diagnosis) -> Verdict {
    // One result is no real fault: if the members differ from the spec and scaling has nothing to do about it,
    // `why_not_ready` passes on the reason `AsExpected` of `scale_allowed`. `Ready` is true then.
    let fault = why_not_ready(context, decision, diagnosis);
    let is_otherwise_ready = fault.as_ref().is_none_or(|fault| fault.reason == Reason::AsExpected);

    // Scripts start the clients when `Ready` is true, so a skipped restore keeps it false. The operator reports `OldDataFound` only
    // if there is no other fault, because it takes that reason to mean that all members are healthy.
    let is_skipped =
        bootstrap::restore_skipped(context.ensemble, context.view, context.observed) == Some(true);
    if is_otherwise_ready
        && is_skipped
        && let Some(old_data) = diagnosis.fault(ConditionType::Restored)
    {
        return Verdict::faulty(old_data);
    }

    match fault {
        Some(fault) => Verdict::new(is_otherwise_ready, fault.reason, fault.full_message()),
        None => Verdict::healthy("every member takes part and runs the current template"),
    }
}

/// The first way in which the ensemble differs from its spec.
fn why_not_ready(
    context: &ReconcileContext<'_>,
    decision: &Decision,
    diagnosis: &Diagnosis,
) -> Option<Fault> {
    let view = context.view;
    if let Some(too_old) = diagnosis.summary(&[Reason::ServerTooOld]) {
        return Some(too_old);
    }
    let available = &diagnosis.available;
    if available.holds != Some(true) {
        return Some(Fault::new(available.reason, &available.message));
    }
    if let Some(message) = deleted_pvcs::describe(context) {
        let wait = decision.waits(SubReconciler::DeletedClaims);
        return Some(Fault::new(Reason::ClaimDeleted, message).with_wait(wait));
    }
    if let Some(fault) = absence(context, diagnosis).or_else(|| availability::unready(view)) {
        return Some(fault);
    }

    // As for a Deployment, Ready becomes true only when the last member runs the current template.
    let outdated = view.ids(|member| member.outdated);
    if !outdated.is_empty() {
        let members_have = view.names.with(outdated, "has", "have");
        let message = format!("{members_have} yet to be brought to revision {}", view.target);
        return Some(Fault::new(Reason::MembersOutdated, message));
    }

    // Only with a recorded membership does the planner compare the members with the resource.
    if context.observed.membership.is_none() {
        return Some(Fault::new(Reason::Bootstrapping, "the operator records the first members"));
    }
    // `due`: the members differ from those that the spec asks for.
    if scaling::due(context) {
        let scale = scale_allowed(context, decision, diagnosis);
        return Some(Fault::new(scale.reason, scale.message));
    }
    // Running members have yet to load changed settings that need no restart.
    if let Some(message) = reload::pending(context.ensemble, view) {
        return Some(Fault::new(Reason::SettingsPending, message));
    }

    let of_old_class: Vec<_> = storage_class::outdated(context).iter().map(|member| member.id).collect();
    if !of_old_class.is_empty() {
        let message =
            view.names.with(of_old_class, "has", "have") + " yet to get volumes of the new storage class";
        let wait = decision.waits(SubReconciler::StorageClass);
        return Some(Fault::new(Reason::VolumesOutdated, message).with_wait(wait));
    }
    None
}

/// Why members take no part.
fn absence(context: &ReconcileContext<'_>, diagnosis: &Diagnosis) -> Option<Fault> {
    let view = context.view;

    // A lost node comes first, because the user has to act on it.
    if let Some(message) = view.lost(context.ensemble) {
        return Some(Fault::new(Reason::NodeLost, message));
    }

    let lacks_pod = view.members.iter().any(|member| member.health == MemberHealth::Missing);
    if lacks_pod && let Some(refusal) = diagnosis.fault(ConditionType::PodsAdmitted) {
        return Some(refusal.clone());
    }
    if let Some(unreachable) = diagnosis.fault(ConditionType::MembersReachable) {
        return Some(unreachable.clone());
    }
    // The handshake of TLS or SASL between two members fails.
    if let Some(handshake) = diagnosis.summary(&[Reason::HandshakeFailed]) {
        return Some(handshake);
    }

    let away = view.ids(|member| member.health != MemberHealth::Joined);
    if away.is_empty() {
        return None;
    }
    Some(Fault::new(Reason::MemberDown, view.names.with(away, "takes", "take") + " no part"))
}

/// None for a stalled rollout, which a check reports.
fn progressing(rollout: &Rollout) -> Option<Verdict> {
    let (holds, reason) = match rollout.phase {
        Phase::Bootstrapping => (true, Reason::Bootstrapping),
        Phase::Progressing => (true, Reason::RollingOut),
        // The next restart waits until it is safe.
        Phase::Waiting => (true, Reason::GateClosed),
        Phase::Complete => (false, Reason::RolloutComplete),
        Phase::Paused => (false, Reason::RolloutPaused),
        Phase::Stalled => return None,
        Phase::AwaitingApproval => (false, Reason::ApprovalNeeded),
        Phase::Hibernating => (false, Reason::Hibernating),
    };
    Some(Verdict::new(holds, reason, &rollout.message))
}

/// `Degraded` is true if it has a cause. Its message says only what is wrong. The condition of the check, such as
/// `MembersConsistent`, also says what the remedy waits for.
fn degraded(cause: Option<Fault>) -> Verdict {
    match cause {
        Some(fault) => Verdict::new(true, fault.reason, fault.message),
        None => Verdict::new(false, Reason::AsExpected, ""),
    }
}

/// The first cause for which the user should look at the ensemble. Wrong or lost data comes before all other causes.
fn degradation(context: &ReconcileContext<'_>, diagnosis: &Diagnosis) -> Option<Fault> {
    let ReconcileContext { ensemble, observed, .. } = *context;

    // Both mean that acknowledged writes may be lost. With `HistoryKept`, a member has retained data that its leader never had.
    let loss = diagnosis.summary(&[Reason::HistoryKept, Reason::WritesLost]);
    if let Some(difference) = diagnosis.fault(ConditionType::MembersConsistent) {
        // `MismatchSeen` says that a member once computed another digest than its leader. It lasts until the next write, and must
        // not hide a loss. `Resyncing` is a repair under way, and no cause by itself.
        let hides_loss = difference.reason == Reason::MismatchSeen && loss.is_some();
        if difference.reason != Reason::Resyncing && !hides_loss {
            return Some(difference.clone());
        }
    }
    // With `ClaimDeleted`, a member's PVC is deleted, so its data ends with its pod.
    if let Some(fault) = loss.or_else(|| diagnosis.summary(&[Reason::ClaimDeleted, Reason::ResyncFailed])) {
        return Some(fault);
    }
    if let Some(stall) = diagnosis.fault(ConditionType::Progressing) {
        return Some(stall.clone());
    }
    if let Some(files) = diagnosis.fault(ConditionType::EpochFilesHealthy) {
        return Some(files.clone());
    }

    // Running members need the Secret only when they start again, which a failure of any node can cause.
    if let Some(secret) = observed.any_unusable_secret(ensemble).or_else(|| problems::refused_users(context))
    {
        return Some(secret.into());
    }

    // Each rollout takes members away, so an absence counts only if waiting does not end it.
    if let Some(fault) = absence(context, diagnosis)
        && (matches!(fault.reason, Reason::PodRefused | Reason::HandshakeFailed) || stays_away(context))
    {
        return Some(fault);
    }

    if let Some(disk) = diagnosis.summary(&[Reason::DiskFull]) {
        return Some(disk);
    }
    // `MemoryHealthy` reports a kill for an hour. The kill degrades the ensemble only until the member serves again.
    if let Some(fault) = diagnosis.fault(ConditionType::MemoryHealthy)
        && (fault.reason == Reason::MemoryFull || memory::killed_member_is_away(context))
    {
        return Some(fault.clone());
    }
    if let Some(refusal) = diagnosis.fault(ConditionType::PodsAdmitted) {
        return Some(refusal.clone());
    }
    // A Secret does not have the certificate that the spec asks for.
    observed.certificate_fault().map(Fault::from)
}

/// Whether a rollout, a drain or a reboot no longer explains that members are away. That is so if a member cannot return by
/// itself, because its node or volume is lost, its volume cannot be mounted, or it is fenced. It is also so after 60 s without a
/// leader, or when a member has been away for the five minutes that a start may take (`kinds::START`).
fn stays_away(context: &ReconcileContext<'_>) -> bool {
    let cannot_return = context.view.members.iter().any(|member| {
        member.health == MemberHealth::Lost
            || matches!(member.loss, Some(Loss::Unmounted(_)))
            || member.fence.is_some()
    });

    let mut old_problems = context.ensemble.memory.reported.problems.iter();
    let has_lasted = old_problems.any(|problem| {
        let seconds = kinds::lasted(problem, context.now);
        if problem.because(Reason::NoLeader) {
            return seconds >= NO_LEADER_GRACE_SECONDS;
        }
        kinds::is_absence(problem) && seconds >= kinds::START
    });
    cannot_return || has_lasted
}

fn quorum_synced(view: &EnsembleView<'_>) -> Verdict {
    let unsynced = view.ids(|member| member.voter && member.health != MemberHealth::Joined);
    if unsynced.is_empty() {
        return Verdict::healthy("every voter is synced with the leader");
    }
    let message = view.names.with(unsynced, "is", "are") + " not synced with the leader";
    Verdict::new(false, Reason::VotersNotSynced, message)
}

/// Whether the members can become those that the resource asks for, and what the operator does about it.
fn scale_allowed(context: &ReconcileContext<'_>, decision: &Decision, diagnosis: &Diagnosis) -> Verdict {
    if let Some(invalid) = diagnosis.fault(ConditionType::ScaleAllowed) {
        return Verdict::faulty(invalid);
    }

    let steps = match scaling::decide(context) {
        ReconcileOutcome::Idle => return Verdict::healthy(""),
        // `GateClosed` means that the change waits until it is safe.
        ReconcileOutcome::Blocked(why) => return Verdict::new(false, Reason::GateClosed, why),
        ReconcileOutcome::InProgress(what) => return Verdict::new(true, Reason::Scaling, what),
        ReconcileOutcome::Action(steps) => steps,
    };

    if context.ensemble.reconciliation_paused() {
        let message = format!("the operator takes no steps while the annotation {PAUSE} is \"true\"");
        return Verdict::new(false, Reason::PausedByAnnotation, message);
    }
    // Scaling has steps to take, but the decision of this reconcile has gone to a more urgent task.
    if let Some(first) = decision.reconciler
        && first != SubReconciler::Scaling
    {
        let message = format!("the operator first handles {}, and then changes the members", first.subject());
        return Verdict::new(false, Reason::GateClosed, message);
    }
    Verdict::new(true, Reason::Scaling, Step::describe_all(&steps, &context.view.names))
}

fn paused(context: &ReconcileContext<'_>) -> Verdict {
    let is_paused = context.ensemble.reconciliation_paused();
    let reason = if is_paused { Reason::PausedByAnnotation } else { Reason::NotPaused };
    Verdict::new(is_paused, reason, "")
}
