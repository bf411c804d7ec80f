//! Computes the status of an ensemble, and the events and texts that follow from it. Each reconcile computes the status anew from
//! the observed state. `remember.rs` computes the next [`PlannerMemory`], and `draft.rs` builds the status from both.
//!
//! What is wrong with an ensemble goes this way:
//!
//! ```text
//! checks, problems, member_problems --> diagnosis --+--> conditions --------+--> events
//!                                                   +--> status.problems ---+--> summary --> overview, text, the status page
//! ```
//!
//! `kinds.rs` has one row for each reason of a problem: its condition, its urgency and its grace period. A problem that
//! only an adapter can find enters through [`AdapterFindings`].

mod availability;
pub mod backup_health;
mod checks;
mod conditions;
mod diagnosis;
mod draft;
mod elections;
pub mod events;
mod finding;
mod kinds;
pub mod last_copy;
mod latency;
pub(crate) mod lost_writes;
mod member_problems;
mod members;
mod memory;
mod migration_status;
mod missed;
mod next_command;
mod open;
pub mod overview;
mod problems;
mod remember;
mod repairs;
mod requests;
mod settings;
mod spread;
pub mod summary;
pub mod text;
pub mod wording;

use std::collections::BTreeSet;

use zk_crd::{Phase, RolloutStatus, ZkEnsembleStatus};

use self::diagnosis::Diagnosis;
pub use self::draft::{AdapterFindings, AgentFinding, Culprits, Refusal, StatusDraft};
use self::members::count;
pub(crate) use self::remember::remember;
use self::wording::percent;
use crate::connection;
use crate::membership::Membership;
use crate::observation::observed::UpgradeDelay;
use crate::observation::view::{EnsembleView, MemberHealth, MemberView};
use crate::planner_memory::PlannerMemory;
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::outcome::SubReconciler;
use crate::reconcilers::priority::Decision;
use crate::reconcilers::{bootstrap, storage};
use crate::template::access::Access;
use crate::template::objects::{Component, selector_text};
use crate::template::secrets::requires_tls;

/// The planner's part of the status after `decision`. `next` is the memory after it.
pub(crate) fn draft(
    context: &ReconcileContext<'_>,
    decision: &Decision,
    next: &PlannerMemory,
    access: &Access,
) -> StatusDraft {
    let diagnosis = Diagnosis::new(context, decision, next.lost_writes.as_ref());
    let mut figures = figures(context, decision, next);
    figures.open = open::list(context, access);
    figures.close_command = open::close_command(context, access);

    let mut verdicts = conditions::verdicts(context, decision, &diagnosis);
    if context.observed.migrates(context.ensemble) {
        migration_status::describe(context, &mut figures, &mut verdicts);
    }
    StatusDraft { figures, verdicts, findings: diagnosis.findings, now: context.now }
}

/// The fields that only inform the user.
fn figures(context: &ReconcileContext<'_>, decision: &Decision, next: &PlannerMemory) -> ZkEnsembleStatus {
    let ReconcileContext { ensemble, observed, view, consistency, now, .. } = *context;
    let leader = view.leader();
    let servers = view.members.iter().filter_map(MemberView::server_status);
    let unprovisioned_voters = bootstrap::unprovisioned_voters(ensemble, view, observed, now);

    ZkEnsembleStatus {
        observed_generation: ensemble.metadata.generation,
        next_command: next_command::choose(context, next),
        replicas: count(view, |member| member.voter && member.health != MemberHealth::Missing),
        ready_replicas: count(view, |member| member.serves()),
        synced: count(view, |member| member.voter && member.health == MemberHealth::Joined),
        selector: selector_text(ensemble.name(), Some(Component::Voter)),
        connection_string: Some(connection_string(context)),
        ca_certificate: observed.client_ca(ensemble),
        leader: leader.map(|leader| context.pod(leader.my_id)),
        version: versions(view),
        epoch: leader.map(|leader| leader.current_epoch),
        zxid: leader.map(|leader| leader.zxid_committed.to_string()),
        divergent: i32::try_from(consistency.wrong().len()).unwrap_or(i32::MAX),
        disk: servers.filter_map(|server| server.disk_used_percent()).max().map(percent),
        memory: view.members.iter().filter_map(memory::used).max().map(percent),
        volumes: storage::sizes(observed),
        activity: activity(context, decision).map(|reconciler| reconciler.to_string()),
        rollout: rollout_figures(context),
        unprovisioned_voters: unprovisioned_voters.into_iter().map(|id| id.0).collect(),
        members: view.all().map(|member| members::row(context, member)).collect(),
        ..ZkEnsembleStatus::default()
    }
}

/// The connection string for clients. It follows the spec, so that it does not change while a member is repaired. A migration has
/// no observers yet.
fn connection_string(context: &ReconcileContext<'_>) -> String {
    let ReconcileContext { ensemble, observed, .. } = *context;
    let mut members = Membership::wanted(&ensemble.spec);
    if observed.migrates(ensemble) {
        members.observers.clear();
    }

    let hosts = connection::ClientHosts::choose(ensemble, observed, members.ids().collect());
    hosts.connection_string(ensemble, &observed.layout, requires_tls(ensemble))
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

/// The version of the members that answer. While they differ, the first and the last in the order of their texts.
fn versions(view: &EnsembleView<'_>) -> Option<String> {
    let servers = view.members.iter().filter_map(MemberView::server_status);
    let too_old = view.members.iter().filter_map(|member| member.too_old);
    let versions: BTreeSet<&str> = servers.map(|server| server.version.as_str()).chain(too_old).collect();
    let lowest = *versions.first()?;
    let highest = *versions.last()?;
    Some(if lowest == highest { lowest.to_owned() } else { format!("{lowest}-{highest}") })
}

fn rollout_figures(context: &ReconcileContext<'_>) -> RolloutStatus {
    // With `Pinned`, no rollout is waiting: the members get the template of the new operator with their next one.
    let hold = context.observed.upgrade_delay.as_ref().filter(|delay| **delay != UpgradeDelay::Pinned);
    RolloutStatus {
        current: context.rollout.current.map(|id| id.0),
        hold: hold.map(|delay| delay.describe(context.ensemble)),
        blocked_by: context.rollout.blocked_by.map(|reason| reason.to_string()),
        ..RolloutStatus::default()
    }
}
