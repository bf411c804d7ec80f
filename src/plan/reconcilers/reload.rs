//! Decides whether a change of settings reaches the members without a rollout.
//!
//! Members can *reload* some settings of `spec.config` while they run, such as `maxClientCnxns`. Each revision has its own
//! `zoo.cfg`.
//!
//! # Terms
//! - The *base* of a revision is the string `REVISION/HASH`, where `HASH` covers the template without the reloadable settings.
//! - The *hint* is the base that the status holds in `status.rollout.lastCompletedBase`. It is that of the last completed
//!   revision, and is there only if the members of that revision can reload.
//!
//! # How the hint avoids a rollout
//!
//! To find the target, `Revision::by` first computes the base of the last completed revision from the present spec. If that
//! equals the hint, at most reloadable settings have changed, and that revision stays the target. Otherwise, or without a hint,
//! the target is the hash of the whole template, including the reloadable settings.
//!
//! Example: all members run R1, and a user changes `maxClientCnxns` from 60 to 100. The target stays R1, the operator writes
//! 100 into the `zoo.cfg` of R1, and the members reload it. If member A refuses that file:
//!
//! 1. In one reconcile, `settings` puts A's value of 60 back into the file of R1, and `base` withdraws the hint.
//! 2. In the next, the target is a new revision R2, whose hash includes the 100. All members are outdated, so `settings`
//!    ignores their reports and returns 100 for the file of R2. The file of R1 stays as it is, and the rollout to R2 begins.

use zk_crd::{ConfigKey, ZkEnsemble};
use zk_member_api::ReloadStatus;

use crate::observation::view::{EnsembleView, MemberView};
use crate::planner_memory::Ensemble;
use crate::template::release::Release;
use crate::template::reloaded::Reloaded;
use crate::template::transition::TransitionStage;
use crate::template::zoo_cfg::reloaded;

/// The member's report, if it reloads each key that the operator expects. During an upgrade, the previous server may lack a key.
fn report<'a>(member: &MemberView<'a>) -> Option<&'a ReloadStatus> {
    let report = &member.server_status()?.reload;
    ConfigKey::reloaded().all(|key| report.settings.contains_key(key)).then_some(report)
}

fn in_force(report: &ReloadStatus) -> Reloaded {
    Reloaded::among(report.settings.iter().map(|(key, value)| (key.as_str(), value.as_str())))
}

/// Whether the member lacks the wanted settings, and refuses its file. `refused_at` is no time: it names the file and line of
/// the first error. A member that refuses its file but already has the wanted settings needs no rollout to get them.
fn refuses(ensemble: &ZkEnsemble, report: &ReloadStatus) -> bool {
    report.refused_at.is_some() && in_force(report) != reloaded(ensemble)
}

/// The reloadable settings for the `zoo.cfg` of the target revision. The hint plays no part here: it has already decided which
/// revision is the target.
///
/// These are the wanted settings, unless a member at the target refuses them. No member could start with a file that one
/// refuses, so the file then goes back to the settings that this member has in force.
pub(crate) fn settings(ensemble: &ZkEnsemble, view: &EnsembleView<'_>) -> Reloaded {
    let mut reports = view.members.iter().filter(|member| !member.outdated).filter_map(report);
    reports.find(|report| refuses(ensemble, report)).map_or_else(|| reloaded(ensemble), in_force)
}

/// The hint for the next status, or `None` for no hint.
///
/// The parameter `completed` is set if this reconcile finds the rollout to the target complete, and is then the release of the
/// target. The hint is for the target in that case, and otherwise for the revision `view.completed` from the previous status.
pub(crate) fn base(
    ensemble: &Ensemble,
    view: &EnsembleView<'_>,
    completed: Option<&Release>,
) -> Option<String> {
    let revision = if completed.is_some() { &view.target } else { view.completed.as_ref()? };
    let members = view.members.iter();
    let answering: Vec<&MemberView<'_>> = members
        .filter(|member| member.revision() == Some(revision) && member.server_status().is_some())
        .collect();

    // One member that cannot reload the settings withdraws the hint. That begins a rollout if the wanted settings are not those
    // from which the revision was hashed.
    if answering.iter().any(|member| report(member).is_none_or(|report| refuses(ensemble, report))) {
        return None;
    }

    // A new hint needs the answers of all members. Until then, the old one stays for its own revision.
    if let Some(release) = completed
        && answering.len() == view.members.len()
    {
        return Some(revision.base(release, ensemble, TransitionStage::of(revision)));
    }
    if view.completed.as_ref() == Some(revision) { hint(ensemble).cloned() } else { None }
}

fn hint(ensemble: &Ensemble) -> Option<&String> {
    ensemble.memory.rollout.completed_base.as_ref()
}

/// A message about the members that have yet to reload the wanted settings.
///
/// A member may have no report, for example because it is down. With the hint, a change of these settings leaves the revision
/// as it is, so only a report could show that the member has them, and it counts as pending. Without the hint, the settings are
/// part of the revision, so a member that lacks them is outdated and is reported as that.
///
/// The message also names the first member that refuses its file, even if that one has the wanted settings. Unlike in
/// `refuses`, this only informs the user and decides nothing.
pub(crate) fn pending(ensemble: &Ensemble, view: &EnsembleView<'_>) -> Option<String> {
    let wanted = reloaded(ensemble);
    let ids = view.ids(|member| match report(member) {
        Some(report) => in_force(report) != wanted,
        None => hint(ensemble).is_some(),
    });
    if ids.is_empty() {
        return None;
    }

    let have = view.names.with(&ids, "has", "have");
    let refusal = view.members.iter().find_map(|member| {
        let place = report(member)?.refused_at.as_ref()?;
        Some(format!("; {member} refuses {place}, and its log says why"))
    });
    Some(format!("{have} yet to reload spec.config{}", refusal.unwrap_or_default()))
}
