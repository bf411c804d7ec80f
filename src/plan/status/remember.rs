//! Computes the memory for the next reconcile. The module that reads a field also decides its next value.

use zk_crd::Phase;

use super::members::count;
use super::{elections, lost_writes, members, repairs, requests};
use crate::observation::view::MemberHealth;
use crate::observation::{old_reports, stage_progress, upgrade};
use crate::planner_memory::{PlannerMemory, Reported, RolloutMemory};
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::priority::Decision;
use crate::reconcilers::{bootstrap, handover, recovery, reload, storage_class, vote_bound};
use crate::step::Step;

/// The memory after `decision`. `steps` are those of the decision and of maintenance.
pub(crate) fn remember(context: &ReconcileContext<'_>, decision: &Decision, steps: &[Step]) -> PlannerMemory {
    let ReconcileContext { ensemble, observed, view, now, .. } = *context;
    let before = &ensemble.memory;
    // `first_members` is set only during a first start that found all members empty, and only then is anything restored.
    let restores = ensemble.spec.restores() && observed.first_members.is_some();
    let requests = requests::status(context, decision);

    let mut next = PlannerMemory {
        configuration: observed.membership.is_some().then(|| view.membership.clone()),
        rollout: rollout(context),
        members: view.all().map(|member| (member.id, members::remember(context, member))).collect(),
        handover: handover::remember(ensemble, view.leader().map(|leader| leader.my_id), steps, now),
        quorum_secret: stage_progress::remember(ensemble, observed, |revision| view.knows(revision)),
        storage_classes: storage_class::remember(context),
        network_policy: Some(observed.network.policies.remember(ensemble, observed.membership.is_some())),
        begun_empty: recovery::remember(context, steps),
        given_up: recovery::given_up(context),
        vote_bounds: vote_bound::remember(context),
        lost_pods: before.lost_pods.clone(),
        last_commit: None,
        lost_writes: None,
        last_requests: requests::remember(context, &requests),
        requests,
        backup: if ensemble.spec.backup.is_some() { before.backup.clone() } else { None },
        restore: before.restore.clone().or_else(|| restores.then(Default::default)),
        restore_skipped: bootstrap::restore_skipped(ensemble, view, observed),
        source_zxid: if observed.migrates(ensemble) {
            old_reports::last_zxid(ensemble, &observed.old)
        } else {
            None
        },
        last_repair: repairs::last(context, before.last_repair.clone()),
        elections: elections::status(context, &before.elections),
        reported: Reported::default(),
    };
    lost_writes::remember(context, &mut next);
    next
}

fn rollout(context: &ReconcileContext<'_>) -> RolloutMemory {
    let ReconcileContext { ensemble, observed, view, rollout, now, .. } = *context;
    let before = &ensemble.memory.rollout;
    let is_complete = rollout.phase == Phase::Complete;

    // The times and the last step of a rollout to another revision do not apply.
    let nothing = RolloutMemory::default();
    let so_far = if before.revision == view.target { before } else { &nothing };

    let updated = count(view, |member| !member.outdated && member.health != MemberHealth::Missing);
    let updated = format!("{updated}/{}", view.members.len());
    let takes_new_step = !rollout.steps.is_empty() && !rollout.retries(before);
    let has_progressed = takes_new_step || updated != before.updated;

    let just_completed =
        if is_complete { upgrade::release_of(ensemble, observed, &view.target) } else { None };
    let (completed, completed_release) = if is_complete {
        (Some(view.target.clone()), just_completed.as_ref().map(ToString::to_string))
    } else {
        (view.completed.clone(), before.completed_release.clone())
    };

    RolloutMemory {
        phase: Some(rollout.phase),
        revision: view.target.clone(),
        updated,
        started_at: so_far.started_at.or(Some(now)),
        progressed_at: if has_progressed { Some(now) } else { so_far.progressed_at.or(Some(now)) },
        completed_at: so_far.completed_at.or(is_complete.then_some(now)),
        last_step: rollout
            .steps
            .last()
            .map(|step| step.describe(&view.names))
            .or_else(|| so_far.last_step.clone()),
        completed,
        completed_base: reload::base(ensemble, view, just_completed.as_ref()),
        completed_release,
        joined: view.joined.clone(),
        restarted_at: before.restarted_at,
    }
}
