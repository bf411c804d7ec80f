//! Computes the conditions of the ensemble, each with a reason and a message. They follow from facts, and end with
//! their cause. Only the transition times and a loss of writes come from the last status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{ConditionType, PAUSE, Phase, Problem, Reason, ResyncPolicy, ZkEnsembleStatus};

use super::availability::{Verdict, available, reachable, unreachable, unready};
use super::{kinds, last_copy, memory, problems, settings, spread};
use crate::concerns::agenda::Decision;
use crate::concerns::rollout_state::Rollout;
use crate::concerns::scene::Scene;
use crate::concerns::turn::{Concern, Turn};
use crate::concerns::{bootstrap, deleted_claims, reload, scaling, storage, storage_class};
use crate::observation::consistency::Consistency;
use crate::observation::facts::in_resync;
use crate::observation::history::{NO_LEADER_GRACE_SECONDS, Trouble};
use crate::observation::loss::Loss;
use crate::observation::view::{Seat, Standing, View};
use crate::step::Step;

/// Sets all conditions as they are after `decision`.
pub(crate) fn set_conditions(scene: &Scene<'_>, decision: &Decision, status: &mut ZkEnsembleStatus) {
    let verdicts = match scene.observed.hibernates(scene.ensemble) {
        true => hibernating(scene, decision, &status.problems),
        false => awake(scene, decision, &status.problems),
    };
    let paused = scene.ensemble.reconciliation_paused();
    let reason = if paused { Reason::PausedByAnnotation } else { Reason::NotPaused };
    let pause = (ConditionType::ReconciliationPaused, Some(paused), reason, String::new());
    for (kind, holds, reason, message) in verdicts.into_iter().chain([pause]) {
        status.set(kind, (holds, reason, &message), scene.ensemble.status.as_ref(), Time(scene.now));
    }
}

/// An ensemble whose members have stopped is as its spec asks. The conditions about members are absent.
fn hibernating(scene: &Scene<'_>, decision: &Decision, problems: &[Problem]) -> Vec<Verdict> {
    let has_stopped =
        scene.view.all().all(|seat| matches!(seat.standing, Standing::Missing | Standing::Lost));
    let (reason, text) = match has_stopped {
        true => (Reason::Hibernated, "all members have stopped: to start them, set spec.hibernate to false"),
        false => (Reason::Hibernating, decision.waits(Concern::Hibernation).unwrap_or("the members stop")),
    };
    let verdict = |kind, holds| (kind, Some(holds), reason, text.to_owned());
    let mut verdicts = vec![
        verdict(ConditionType::Ready, has_stopped),
        verdict(ConditionType::Available, false),
        verdict(ConditionType::Progressing, !has_stopped),
        degraded_by(quote(problems, &[Reason::WritesLost])),
    ];
    verdicts.extend(last_copy::verdict(scene));
    verdicts
}

fn awake(scene: &Scene<'_>, decision: &Decision, problems: &[Problem]) -> Vec<Verdict> {
    let view = scene.view;

    let scale = scale(scene, decision);
    let verdicts: Vec<Verdict> = vec![
        ready(scene, decision, problems, &scale),
        available(scene),
        progressing(scene.rollout),
        degraded(scene, problems),
        synced(view),
        reachable(view),
        consistent(scene, decision),
        storage(scene, problems),
        of_all(ConditionType::MemoryHealthy, view, memory::trouble(scene), ""),
        epoch_files(scene, decision),
        scale,
    ];
    let unrestored = bootstrap::nothing_restored(scene.ensemble, view, scene.observed);
    let unrestored =
        unrestored.map(|text| (ConditionType::Restored, Some(false), Reason::OldDataFound, text));
    let refused =
        refused(scene).map(|(reason, text)| (ConditionType::PodsAdmitted, Some(false), reason, text));
    let optional = [
        unrestored,
        spread::verdict(scene),
        refused,
        settings::conflicts(&scene.ensemble.spec),
        settings::keeper_flags(view),
    ]
    .into_iter()
    .flatten();
    verdicts.into_iter().chain(optional).collect()
}

/// As for a Deployment, Ready becomes true only when the last member runs the current template.
fn ready(scene: &Scene<'_>, decision: &Decision, problems: &[Problem], scale: &Verdict) -> Verdict {
    let view = scene.view;
    let (_, serves, why, text) = available(scene);
    let outdated = view.ids(|seat| seat.outdated);
    let (reason, text) = if serves != Some(true) {
        (why, text)
    } else if let Some(text) = deleted_claims::describe(scene) {
        and((Reason::ClaimDeleted, text), decision.waits(Concern::DeletedClaims).map(str::to_owned))
    } else if let Some(found) = away(scene, problems) {
        found
    } else if let Some(text) = unready(view) {
        (Reason::MemberNotReady, text)
    } else if !outdated.is_empty() {
        (
            Reason::MembersOutdated,
            format!(
                "{} yet to be brought to revision {}",
                view.names.with(outdated, "has", "have"),
                view.target
            ),
        )
    } else if scene.observed.membership.is_none() {
        // Only after that does the planner compare the members with the resource.
        (Reason::Bootstrapping, "the operator records the first members".to_owned())
    } else if scaling::due(scene) {
        (scale.2, scale.3.clone())
    } else if let Some(text) = reload::pending(scene.ensemble, view) {
        (Reason::SettingsPending, text)
    } else if let ids @ [_, ..] =
        &storage_class::outdated(scene).iter().map(|seat| seat.id).collect::<Vec<_>>()[..]
    {
        let text = view.names.with(ids, "has", "have") + " yet to get volumes of the new storage class";
        and((Reason::VolumesOutdated, text), decision.waits(Concern::StorageClass).map(str::to_owned))
    } else {
        (Reason::AsExpected, "every member takes part and runs the current template".to_owned())
    };
    (ConditionType::Ready, Some(reason == Reason::AsExpected), reason, text)
}

/// Why members take no part. A lost node comes first, because the user has to act on it.
fn away(scene: &Scene<'_>, problems: &[Problem]) -> Option<(Reason, String)> {
    let ids = scene.view.ids(|seat| seat.standing != Standing::Joined);
    let down = || {
        (!ids.is_empty())
            .then(|| (Reason::MemberDown, scene.view.names.with(&ids, "takes", "take") + " no part"))
    };
    let lost = scene.view.lost(scene.ensemble).map(|text| (Reason::NodeLost, text));
    let absent = scene.view.seats.iter().any(|seat| seat.standing == Standing::Missing);
    lost.or_else(|| refused(scene).filter(|_| absent))
        .or_else(|| unreachable(scene.view).map(|text| (Reason::MembersUnreachable, text)))
        .or_else(|| quote(problems, &[Reason::HandshakeFailed]))
        .or_else(down)
}

/// The first of `reasons` that problems have, with their words.
fn quote(problems: &[Problem], reasons: &[Reason]) -> Option<(Reason, String)> {
    reasons.iter().find_map(|reason| {
        let same = problems.iter().filter(|problem| problem.reason == reason.to_string());
        let text = same.map(ToString::to_string).reduce(|all, next| format!("{all} {next}"))?;
        Some((*reason, text.trim_end_matches('.').to_owned()))
    })
}

/// The refusal of the present template, or else that of an earlier one.
fn refused(scene: &Scene<'_>) -> Option<(Reason, String)> {
    let refusals = &scene.observed.refusals;
    let refusal = refusals.get(&scene.view.target).or(refusals.values().next())?;
    Some((Reason::PodRefused, refusal.describe(&scene.view.names)))
}

fn progressing(rollout: &Rollout) -> Verdict {
    let (holds, reason) = match rollout.phase {
        Phase::Bootstrapping => (true, Reason::Bootstrapping),
        Phase::Progressing => (true, Reason::RollingOut),
        Phase::Waiting => (true, Reason::GateClosed),
        Phase::Complete => (false, Reason::RolloutComplete),
        Phase::Paused => (false, Reason::RolloutPaused),
        Phase::Stalled => (false, Reason::RolloutStalled),
        Phase::AwaitingApproval => (false, Reason::ApprovalNeeded),
        Phase::Hibernating => (false, Reason::Hibernating),
    };
    (ConditionType::Progressing, Some(holds), reason, rollout.message.clone())
}

fn degraded(scene: &Scene<'_>, problems: &[Problem]) -> Verdict {
    let loss = quote(problems, &[Reason::HistoryKept, Reason::WritesLost]);
    let differs = scene.found.trouble(&scene.view.names).map(|text| (inconsistency(scene.found), text));
    let is_stalled = scene.rollout.phase == Phase::Stalled;
    let is_fault =
        |reason| matches!(reason, Reason::PodRefused | Reason::HandshakeFailed) || stays_away(scene);
    // An old mismatch lasts until the next write, and must not hide a loss.
    let cause = differs
        .filter(|(reason, _)| loss.is_none() || *reason != Reason::MismatchSeen)
        .or(loss)
        .or_else(|| quote(problems, &[Reason::ClaimDeleted, Reason::ResyncFailed]))
        .or_else(|| is_stalled.then(|| (Reason::RolloutStalled, scene.rollout.message.clone())))
        .or_else(|| files(scene.view))
        // Running members need the Secret only when they start again, which a failure of any node can cause.
        .or_else(|| scene.observed.any_unusable_secret(scene.ensemble))
        .or_else(|| away(scene, problems).filter(|(reason, _)| is_fault(*reason)))
        .or_else(|| quote(problems, &[Reason::DiskFull]))
        .or_else(|| {
            memory::trouble(scene)
                .filter(|(reason, _)| *reason == Reason::MemoryFull || memory::keeps_out(scene))
        })
        .or_else(|| refused(scene))
        .or_else(|| scene.observed.certificate_fault());
    degraded_by(cause)
}

fn degraded_by(cause: Option<(Reason, String)>) -> Verdict {
    let (reason, text) = cause.unwrap_or((Reason::AsExpected, String::new()));
    (ConditionType::Degraded, Some(reason != Reason::AsExpected), reason, text)
}

/// Whether a rollout, a drain or a reboot no longer explains that members are away.
fn stays_away(scene: &Scene<'_>) -> bool {
    let cannot_return = |seat: &Seat<'_>| {
        seat.standing == Standing::Lost
            || matches!(seat.loss, Some(Loss::Unmounted(_)))
            || seat.facts().is_some_and(|facts| facts.fenced)
    };
    let is_long = |problem: &Problem| match kinds::lasted(problem, scene.now) {
        seconds if problem.reason == Reason::NoLeader.to_string() => seconds >= NO_LEADER_GRACE_SECONDS,
        seconds => kinds::is_absence(problem) && seconds >= kinds::START,
    };
    let mut before = scene.ensemble.status.iter().flat_map(|status| &status.problems);
    scene.view.seats.iter().any(cannot_return) || before.any(is_long)
}

fn synced(view: &View<'_>) -> Verdict {
    let missing = view.ids(|seat| seat.voter && seat.standing != Standing::Joined);
    let (holds, reason, text) = if missing.is_empty() {
        (true, Reason::AsExpected, "every voter is synced with the leader".to_owned())
    } else {
        (
            false,
            Reason::VotersNotSynced,
            view.names.with(missing, "is", "are") + " not synced with the leader",
        )
    };
    (ConditionType::QuorumSynced, Some(holds), reason, text)
}

fn inconsistency(found: &Consistency) -> Reason {
    if found.undecided.is_some() {
        Reason::NoMajority
    } else if !found.wrong().is_empty() {
        Reason::MembersDivergent
    } else if !found.in_doubt.is_empty() {
        Reason::DataInDoubt
    } else {
        Reason::MismatchSeen
    }
}

/// A member whose resync is under way counts as different until it has the leader's data.
fn consistent(scene: &Scene<'_>, decision: &Decision) -> Verdict {
    let trouble = scene.found.trouble(&scene.view.names).map(|text| (inconsistency(scene.found), text));
    let copying = scene.view.all().find(|seat| seat.facts().is_some_and(in_resync));
    let copying = copying.map(|seat| (Reason::Resyncing, format!("{seat} takes over the leader's data")));
    // An outvoted member cannot use its data, so its resync is a repair of files.
    let repair = decision.waits(Concern::Files).filter(|_| !scene.found.wrong().is_empty());
    let waits = decision.waits(Concern::Divergence).or(repair).map(str::to_owned);
    let trouble = trouble.map(|found| and(found, waits)).or(copying);
    of_all(ConditionType::MembersConsistent, scene.view, trouble, "no difference at any zxid members share")
}

/// Adds the reason for waiting.
fn and((reason, text): (Reason, String), waits: Option<String>) -> (Reason, String) {
    (reason, [Some(text), waits].into_iter().flatten().collect::<Vec<_>>().join("; "))
}

fn storage(scene: &Scene<'_>, problems: &[Problem]) -> Verdict {
    let pressed = quote(problems, &[Reason::DiskFull, Reason::DiskPressure]);
    let stuck = scene.pods(storage::stuck(scene));
    let stuck = (!stuck.is_empty()).then(|| {
        let text = format!("the volumes of {stuck} should grow, and their storage class does not allow it");
        (Reason::ExpansionNotSupported, text)
    });
    let late = storage::late(scene).map(|text| (Reason::VolumeNotGrown, text));
    let found = [pressed, stuck, late].into_iter().flatten();
    let trouble = found.reduce(|first, (_, next)| and(first, Some(next)));
    of_all(ConditionType::StorageHealthy, scene.view, trouble, "")
}

/// The first member whose files are faulty.
fn files(view: &View<'_>) -> Option<(Reason, String)> {
    let remedy = problems::migrated_volumes(view).map(|remedy| format!(". {remedy}")).unwrap_or_default();
    let unusable = view.seats.iter().find_map(|seat| {
        let why = seat.why_unusable()?;
        Some((Reason::DataUnusable, (seat.id, format!("its data cannot be used: {why}{remedy}"))))
    });
    let epochs = view.seats.iter().find_map(|seat| Some((seat.id, seat.facts()?.epoch_trouble()?)));
    let own = view.seats.iter().find_map(|seat| {
        let faults = &seat.facts()?.self_check.as_ref()?.faults;
        (!faults.is_empty()).then(|| (seat.id, faults.join(", ")))
    });
    let found = unusable.or(epochs.map(|found| (Reason::EpochFileUnhealthy, found)));
    let (reason, (id, text)) = found.or(own.map(|found| (Reason::SelfCheckFailed, found)))?;
    Some((reason, format!("{}: {text}", view.names.of(id))))
}

fn epoch_files(scene: &Scene<'_>, decision: &Decision) -> Verdict {
    let is_new = |seat: &Seat<'_>| seat.unusable() && !scene.confirmed(seat.id, Trouble::Unusable);
    let is_automatic = scene.ensemble.spec.resync.policy == ResyncPolicy::Automatic;
    let soon = (is_automatic && scene.view.seats.iter().any(is_new))
        .then(|| format!("the operator starts a resync if that lasts for {} s", scene.settle_seconds()));
    let waits = decision.waits(Concern::Files).map(str::to_owned).or(soon);
    let trouble = files(scene.view).map(|found| and(found, waits));
    of_all(ConditionType::EpochFilesHealthy, scene.view, trouble, "")
}

/// A condition about all members that follows from what each reports. If one has trouble, the condition is false. If
/// one does not answer, the condition is unknown.
fn of_all(kind: ConditionType, view: &View<'_>, trouble: Option<(Reason, String)>, good: &str) -> Verdict {
    let silent = view.ids(|seat| seat.facts().is_none());
    match trouble {
        Some((reason, text)) => (kind, Some(false), reason, text),
        None if !silent.is_empty() => {
            (kind, None, Reason::NoFacts, view.names.with(silent, "does", "do") + " not answer")
        }
        None => (kind, Some(true), Reason::AsExpected, good.to_owned()),
    }
}

/// Whether the members can become those that the resource asks for, and what the operator does about it.
fn scale(scene: &Scene<'_>, decision: &Decision) -> Verdict {
    let (holds, reason, text) = match scaling::decide(scene) {
        Turn::Idle => (true, Reason::AsExpected, String::new()),
        Turn::Wait(why) if scaling::invalid(scene).is_some() => (false, Reason::InvalidSize, why),
        Turn::Wait(why) => (false, Reason::GateClosed, why),
        Turn::Await(what) => (true, Reason::Scaling, what),
        Turn::Act(_) if scene.ensemble.reconciliation_paused() => {
            let message = format!("the operator takes no steps while the annotation {PAUSE} is \"true\"");
            (false, Reason::PausedByAnnotation, message)
        }
        Turn::Act(steps) => match decision.concern {
            Some(first) if first != Concern::Scaling => (
                false,
                Reason::GateClosed,
                format!("the operator first handles {}, and then changes the members", first.subject()),
            ),
            _ => (true, Reason::Scaling, Step::describe_all(&steps, &scene.view.names)),
        },
    };
    (ConditionType::ScaleAllowed, Some(holds), reason, text)
}
