//! Computes the status of an ensemble, and the events and texts that follow from it. Each reconcile computes the status anew from
//! the observed state. The few fields that come from the last status are the planner's memory, and `zk_crd` documents them as
//! *hints*. The *adapter*, which calls the planner, adds some fields and publishes the status.
//!
//! What is wrong with an ensemble goes this way:
//!
//! ```text
//! checks, problems, member_problems --> diagnosis --+--> conditions --------+--> events
//!                                                   +--> status.problems ---+--> summary --> text, the status page
//! ```
//!
//! [`kinds`] has one row for each reason of a problem: its condition, its urgency and its grace period. A problem that
//! only an adapter can find enters through [`adapter`].

pub mod adapter;
mod availability;
pub mod backup_health;
mod checks;
mod conditions;
mod diagnosis;
mod elections;
pub mod events;
mod finding;
pub mod kinds;
pub mod last_copy;
pub(crate) mod lost_writes;
mod member_problems;
mod members;
mod memory;
mod migration_status;
mod missed;
mod next_command;
mod problems;
mod repairs;
mod requests;
mod settings;
mod spread;
pub mod summary;
pub mod text;
pub mod wording;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{ConfigurationStatus, Phase, RolloutStatus, Word, ZkEnsembleStatus};

use self::conditions::set_conditions;
use self::diagnosis::Diagnosis;
use self::wording::percent;
use crate::connection;
use crate::membership::Membership;
use crate::observation::observed::UpgradeDelay;
use crate::observation::view::{EnsembleView, MemberHealth, MemberView};
use crate::observation::{stage_progress, upgrade};
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::outcome::SubReconciler;
use crate::reconcilers::priority::Decision;
use crate::reconcilers::{bootstrap, handover, recovery, reload, storage, storage_class, vote_bound};
use crate::step::Step;
use crate::template::objects::{Component, selector_text};
use crate::template::release::Release;
use crate::template::secrets::client_tls;

/// The status after `decision`. `steps` are those of the decision and of maintenance.
pub(crate) fn status(
    context: &ReconcileContext<'_>,
    decision: &Decision,
    steps: &[Step],
) -> ZkEnsembleStatus {
    let ReconcileContext { ensemble, observed, now, .. } = *context;
    let before = ensemble.status.as_ref();
    let old = before.cloned().unwrap_or_default();

    let mut status = figures_and_hints(context, decision, steps, &old);
    lost_writes::remember(context, &old, &mut status);
    status.last_requests = requests::remember(context, &status.requests);
    status.next_command = next_command::choose(context, &status);

    let diagnosis = Diagnosis::new(context, decision, status.lost_writes.as_ref());
    status.problems = diagnosis.problems();
    set_conditions(context, decision, &diagnosis, &mut status);
    // In a migration, the members have yet to take over from a running ensemble, and the status says how far that is.
    if observed.migrates(ensemble) {
        migration_status::describe(context, &mut status);
    }

    // `Stalled` follows from the other conditions. `complete` sorts the problems, and gives each its urgency and its start.
    status.set_stalled(before, Time(now));
    kinds::complete(&mut status, before, now);
    status
}

/// The fields that depend on no other field of the new status.
fn figures_and_hints(
    context: &ReconcileContext<'_>,
    decision: &Decision,
    steps: &[Step],
    old: &ZkEnsembleStatus,
) -> ZkEnsembleStatus {
    let ReconcileContext { ensemble, observed, view, found, now, .. } = *context;
    let leader = view.leader();
    // `first_members` is set only during a first start that found all members empty, and only then is anything restored.
    let restores = ensemble.spec.restores() && observed.first_members.is_some();
    let servers = view.members.iter().filter_map(MemberView::server_status);
    let unprovisioned_voters = bootstrap::unprovisioned_voters(ensemble, view, observed, now);

    ZkEnsembleStatus {
        observed_generation: ensemble.metadata.generation,
        last_repair: repairs::last(context, old.last_repair.clone()),
        replicas: count(view, |member| member.voter && member.health != MemberHealth::Missing),
        ready_replicas: count(view, |member| member.serves()),
        synced: count(view, |member| member.voter && member.health == MemberHealth::Joined),
        selector: selector_text(ensemble.name(), Some(Component::Voter)),
        connection_string: Some(connection_string(context)),
        leader: leader.map(|leader| context.pod(leader.my_id)),
        version: versions(view),
        epoch: leader.map(|leader| leader.current_epoch),
        zxid: leader.map(|leader| leader.zxid_committed.to_string()),
        divergent: i32::try_from(found.wrong().len()).unwrap_or(i32::MAX),
        disk: servers.filter_map(|server| server.disk_used_percent()).max().map(percent),
        memory: view.members.iter().filter_map(memory::used).max().map(percent),
        volumes: storage::sizes(observed),
        storage_classes: storage_class::remember(context),
        activity: activity(context, decision).map(|reconciler| reconciler.to_string()),
        configuration: observed.membership.is_some().then(|| configuration(&view.membership)),
        rollout: rollout_status(context, &old.rollout),
        // The hints, in order: the leader that was asked to hand over; the Secret of TLS between members, which they need while
        // that is being removed; the voters that a recovery of a lost majority let vote without data; those whose lost volumes
        // it gave up; those that a new ensemble begins without; and the most that each starting voter can have acknowledged.
        handover: handover::remember(ensemble, leader.map(|leader| leader.my_id), steps, now),
        quorum_secret: stage_progress::remember(ensemble, observed, |revision| view.knows(revision)),
        begun_empty: recovery::remember(context, steps),
        given_up: recovery::given_up(context),
        unprovisioned_voters: unprovisioned_voters.into_iter().map(|id| id.0).collect(),
        vote_bounds: vote_bound::remember(context),
        restore_skipped: bootstrap::restore_skipped(ensemble, view, observed),
        requests: requests::status(context, decision),
        elections: elections::status(context, &old.elections),
        members: view.all().map(|member| members::row(context, member, steps, old)).collect(),

        // The adapter sets or updates these.
        renewed_at: None,
        refusal: None,
        lost_pods: old.lost_pods.clone(),
        backup: if ensemble.spec.backup.is_some() { old.backup.clone() } else { None },
        restore: old.restore.clone().or_else(|| restores.then(Default::default)),

        // Only a stored status has this.
        awaited_zxid: None,

        // `status` fills in the rest.
        last_commit: None,
        lost_writes: None,
        last_requests: BTreeMap::new(),
        next_command: None,
        problems: Vec::new(),
        conditions: Vec::new(),
        migration: None,
    }
}

fn count(view: &EnsembleView<'_>, is_counted: impl Fn(&MemberView<'_>) -> bool) -> i32 {
    let count = view.members.iter().filter(|member| is_counted(member)).count();
    i32::try_from(count).unwrap_or(i32::MAX)
}

/// The connection string for clients. It follows the spec, so that it does not change while a member is repaired. A migration has
/// no observers yet.
fn connection_string(context: &ReconcileContext<'_>) -> String {
    let ReconcileContext { ensemble, observed, .. } = *context;
    let mut members = Membership::wanted(&ensemble.spec);
    if observed.migrates(ensemble) {
        members.observers.clear();
    }

    let secure = client_tls(ensemble).is_some_and(|tls| !tls.plaintext);
    let hosts = connection::ClientHosts::choose(ensemble, observed, members.ids().collect());
    hosts.connection_string(ensemble, &observed.layout, secure)
}

/// The sub-reconciler that acts. If none does, the first one that waits, or else the rollout if it is unfinished. None while a
/// user has paused the reconciliation.
fn activity(context: &ReconcileContext<'_>, decision: &Decision) -> Option<SubReconciler> {
    if context.ensemble.reconciliation_paused() {
        return None;
    }

    let waiting = decision.waiting.first().map(|(reconciler, _)| *reconciler);
    let rolling = match context.rollout.phase {
        Phase::Complete | Phase::Hibernating => None,
        Phase::Bootstrapping => Some(SubReconciler::Bootstrap),
        _ => Some(SubReconciler::Rollout),
    };
    decision.reconciler.or(waiting).or(rolling)
}

fn configuration(membership: &Membership) -> ConfigurationStatus {
    ConfigurationStatus {
        version: membership.version.to_string(),
        voters: membership.voters.iter().map(|id| id.0).collect(),
        observers: membership.observers.iter().map(|id| id.0).collect(),
    }
}

/// The version of the members that answer. While they differ, the first and the last in the order of their texts.
fn versions(view: &EnsembleView<'_>) -> Option<String> {
    let servers = view.members.iter().filter_map(MemberView::server_status);
    let too_old = view.members.iter().filter_map(|member| member.too_old);
    let versions: BTreeSet<&str> = servers.map(|server| server.version.as_str()).chain(too_old).collect();
    let lowest = *versions.first()?;
    let highest = *versions.last()?;
    Some(if lowest == highest { lowest.to_owned() } else { format!("{lowest}-{highest}") })
}

fn rollout_status(context: &ReconcileContext<'_>, before: &RolloutStatus) -> RolloutStatus {
    let ReconcileContext { ensemble, observed, view, rollout, now, .. } = *context;
    let revision = view.target.to_string();
    let is_complete = rollout.phase == Phase::Complete;

    // The times and the last step of a rollout to another revision do not apply.
    let no_hints = RolloutStatus::default();
    let hints = if before.revision == revision { before } else { &no_hints };

    let updated = count(view, |member| !member.outdated && member.health != MemberHealth::Missing);
    let updated = format!("{updated}/{}", view.members.len());
    // `retries` says that the rollout repeats a restart. That must not reset the time after which it counts as stalled.
    let takes_new_step = !rollout.steps.is_empty() && !rollout.retries(before);
    let has_progressed = takes_new_step || updated != before.updated;
    let progressed_at = if has_progressed { None } else { hints.progressed_at.clone() };

    // A release is the operator's part of a template. The status records it, so that a new operator can keep that template.
    let mut last_completed = view.completed.as_ref();
    let mut release = before.last_completed_release.clone();
    let mut completed_release = None;
    if is_complete {
        last_completed = Some(&view.target);
        release =
            upgrade::release_of(ensemble, observed, &view.target, before.last_completed_release.as_deref());
        completed_release = release.as_deref().map(Release::recorded);
    }

    RolloutStatus {
        phase: Word::Known(rollout.phase),
        revision,
        completed_at: hints.completed_at.clone().or(is_complete.then_some(Time(now))),
        last_completed: last_completed.map(ToString::to_string),
        // The base is a hash of the template without the settings that members reload. While it stays the same, a change of those
        // settings needs no rollout.
        last_completed_base: reload::base(ensemble, view, completed_release.as_ref()),
        last_completed_release: release,
        joined_revisions: view.joined.iter().map(ToString::to_string).collect(),
        updated,
        current: rollout.current.map(|id| id.0),
        started_at: hints.started_at.clone().or(Some(Time(now))),
        progressed_at: progressed_at.or(Some(Time(now))),
        last_step: rollout
            .steps
            .last()
            .map(|step| step.describe(&view.names))
            .or_else(|| hints.last_step.clone()),
        // Why the members wait for the template of a new operator. With `Pinned`, the spec names the image or the version, and no
        // rollout is waiting: the members get the template with their next rollout.
        hold: observed
            .upgrade_delay
            .as_ref()
            .filter(|hold| **hold != UpgradeDelay::Pinned)
            .map(ToString::to_string),
        blocked_by: rollout.blocked_by.map(|reason| reason.to_string()),
        // The adapter maintains these two: whether `Progressing` quotes `status.refusal`, and the last `kubectl rollout restart`.
        refused: false,
        restarted_at: before.restarted_at.clone(),
    }
}
