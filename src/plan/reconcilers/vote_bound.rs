//! Keeps the vote of a member that gets a new volume, so that the ensemble survives one more failure meanwhile.
//!
//! A member without data has no vote, because it does not know what it has acknowledged. If A and B committed 1/6, transaction 6
//! of epoch 1, while C lagged, an emptied A must not elect C. But the operator can know an upper limit, an epoch and a zxid, which is
//! the *bound*. It has two sources:
//!
//! - A member that stops in order says what it has acknowledged. That holds for its next pod, even if the leader has failed by then.
//! - When the new pod of A exists, all earlier processes of A have ended. If a quorum of the other voters then follows a leader, A has
//!   acknowledged nothing beyond the end of that leader's log.
//!
//! The status records the bound, because the operator's own node may be the one that fails. If the ensemble has no leader, the
//! operator gives the bound to A, which then votes for any candidate of the election whose log reaches the bound.
//!
//! A bound holds for one process. A process that has no data and has begun no resync has never had any, so it has acknowledged
//! nothing itself. An earlier process in the same pod may have.

use zk_crd::VoteBound;
use zk_member_api::{LogPosition, MemberData};

use super::context::ReconcileContext;
use super::outcome::ReconcileOutcome;
use crate::observation::server_status::ServerStatus;
use crate::observation::view::{Leadership, MemberView};
use crate::step::Step;

/// Gives each empty voter its bound, if the ensemble has no leader.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    if !matches!(context.view.leadership, Leadership::None) {
        return ReconcileOutcome::Idle;
    }

    let steps: Vec<Step> = context
        .view
        .members
        .iter()
        .filter_map(|member| Some(Step::BoundVote { member: member.id, bound: unsent(context, member)? }))
        .collect();
    if steps.is_empty() { ReconcileOutcome::Idle } else { ReconcileOutcome::Action(steps) }
}

/// The bound of an empty voter, unless the member already has one that is as low (`promised` in its status).
pub(crate) fn unsent(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<LogPosition> {
    let status = member.server_status()?;
    // A fenced member would not vote with a bound either.
    if !has_new_volume(status) || member.fence.is_some() {
        return None;
    }

    let bound = bound(context, member)?;
    let bound = LogPosition { epoch: bound.epoch, zxid: bound.zxid.parse().ok()? };
    status.promised.is_none_or(|known| known > bound).then_some(bound)
}

/// The bounds for the next status.
pub(crate) fn remember(context: &ReconcileContext<'_>) -> Vec<VoteBound> {
    context.view.members.iter().filter_map(|member| bound(context, member)).collect()
}

fn bound(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<VoteBound> {
    // A member that the leader lists as synced (`counted`) has data, even if it does not answer the operator. One that `stops`
    // needs no bound, because that would end with its process.
    let has_data = context.view.counted(member.id)
        || member.server_status().is_some_and(|status| !has_new_volume(status));
    if !member.voter || has_data || member.stops() || may_run_twice(context, member) {
        return None;
    }

    // The first bound stays, because it is the lowest, and so the most candidates meet it.
    recorded(context, member).cloned().or_else(|| new_bound(context, member))
}

/// True if the member has a recorded bound, which proves that all its earlier pods have ended. False proves nothing.
pub(super) fn has_outlived_earlier_pods(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    recorded(context, member).is_some()
}

/// Whether the process has never had data.
fn has_new_volume(status: &ServerStatus) -> bool {
    status.data() == MemberData::Blank && status.resync.is_none()
}

/// The bound in the last status, if it is for the present process of the member.
fn recorded<'a>(context: &ReconcileContext<'a>, member: &MemberView<'_>) -> Option<&'a VoteBound> {
    let pod = member.observed?;
    let bounds = &context.ensemble.memory.vote_bounds;
    bounds
        .iter()
        .find(|bound| bound.member == member.id.0 && bound.uid == pod.uid && bound.restarts == pod.restarts)
}

fn new_bound(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<VoteBound> {
    let pod = member.observed?;
    let acked_before = pod.acked_before.filter(|_| pod.restarts == 0);
    let lowest = acked_before.into_iter().chain(leaders_log_end(context)).min()?;
    Some(VoteBound {
        member: member.id.0,
        uid: pod.uid.clone(),
        restarts: pod.restarts,
        epoch: lowest.epoch,
        zxid: lowest.zxid.to_string(),
    })
}

fn leaders_log_end(context: &ReconcileContext<'_>) -> Option<LogPosition> {
    // A leader that only says so may have been replaced with the help of the emptied member.
    let is_confirmed = context.view.synced_voters().len() >= context.view.membership.quorum();
    if !is_confirmed {
        return None;
    }

    // A follower can acknowledge a transaction before the leader's own disk has it.
    let leader = context.view.leader()?;
    Some(LogPosition { epoch: leader.current_epoch, zxid: leader.zxid_appended })
}

/// Whether an earlier pod of the member is on a node that does not answer. That pod may still acknowledge transactions.
/// It has ended for certain only if a user or the cloud has declared its node to be off (`nodes_off`).
pub(super) fn may_run_twice(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let mut lost_pods = context.ensemble.memory.lost_pods.iter();
    lost_pods.any(|pod| pod.member == member.id.0 && !context.observed.nodes_off.contains(&pod.node))
}
