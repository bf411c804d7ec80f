//! The resync: a member replaces its data with a copy of the leader's, because its data is damaged or differs from the
//! majority's, or because a user asked for it.
//!
//! While there is a leader, a member begins a resync only while no other is in one, and the ensemble can spare its data
//! ([`gate::may_discard_data`]). Each of these steps takes a reconcile of its own:
//!
//! 1. If the member leads, it hands over.
//! 2. If its data is usable, and more than a quorum remains without it, it gives up its vote and becomes an observer. Scaling
//!    gives the vote back later.
//! 3. The operator fences it.
//! 4. The server *quarantines* its data, which is to move it into a directory of its own. That also ends the fence. Then it
//!    copies the leader's data.
//!
//! `begin` takes the first three steps, and `under_way` the last one after the fence. The planner does not store which step comes
//! next, but derives that from the member's status. To make that possible, the operator gives each fence a reason that says what
//! the fence is for and when it was set. An operator that restarts in the middle reads that reason back. If the member reports a
//! resync, the time shows whether that resync began after the fence, or is an earlier one.
//!
//! Four kinds of member go straight to the last step. A member that a user has fenced begins a resync only on request. Without a
//! leader, damaged voters resync until a quorum can vote again: see `keeps_its_vote`. The other two pass no gate: a `newcomer`,
//! and a member whose last resync has failed, which tries again.
//!
//! # Terms
//!
//! - A *position* is an epoch and a zxid. `promised` in a member's status is the last position that it acknowledged before it
//!   lost the use of its data. A zxid such as 1/5 is transaction 5 of epoch 1.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use zk_crd::{RequestKind, RequestState, ResyncPolicy};
use zk_member_api::{LogPosition, MemberData, ResyncPhase, ResyncReport};

use super::context::ReconcileContext;
use super::gate::{self, GateClosed, only_voter};
use super::handover::hand_over_first;
use super::outcome::ReconcileOutcome;
use super::reconfigure::set_role;
use super::requests::{self, TimedRequest};
use super::vote_bound;
use crate::membership::{MemberId, Membership};
use crate::observation::fence::Fence;
use crate::observation::history::MemberFault;
use crate::observation::server_status::{ServerStatus, has_faulty_files, has_leader};
use crate::observation::view::{Leadership, MemberHealth, MemberView};
use crate::step::Step;

/// Milliseconds after the start of a failed resync until it is retried.
const RETRY_MS: u64 = 60_000;
/// What a member waits for, in messages.
const WHAT: &str = "to take over the leader's data";
/// The reason of a resync without a leader.
const VOTE_IS_NEEDED: &str = "no leader can be elected without its vote";

// Which member resyncs next?

/// Begins the resync of the member that a user named, or else of a member whose data differs.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    let for_divergent = resync_divergent(context);
    let Some(id) = requested(context) else { return for_divergent };
    let for_request = begin(context, id);

    // A request that cannot be carried out does not hold up the repair of another member.
    if matches!(for_request, ReconcileOutcome::Blocked(_)) && for_divergent.is_action() {
        return for_divergent;
    }
    for_request
}

/// Begins the resync of a member whose data has differed from the majority's for some time.
fn resync_divergent(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    if let Some(zxid) = context.consistency.undecided {
        return ReconcileOutcome::Blocked(format!(
            "members differ at {zxid} and no majority agrees, so the operator resyncs no member by itself"
        ));
    }

    // The leader comes first, because the others would copy its data.
    let divergent = context.consistency.divergent.iter().copied();
    // A fault is confirmed when it has lasted for `spec.rollout.settleSeconds`, in at least two reconciles.
    let next = divergent.filter(|id| context.confirmed(*id, MemberFault::Divergent)).min_by_key(|id| {
        let leads = context.view.member(*id).is_some_and(MemberView::leads);
        (!leads, *id)
    });
    match next {
        Some(id) => automatic(context, id),
        None => ReconcileOutcome::Idle,
    }
}

/// Begins a resync of `id` that no user asked for, if the policy allows that and it is clear whose data is right.
pub(crate) fn automatic(context: &ReconcileContext<'_>, id: MemberId) -> ReconcileOutcome {
    if context.ensemble.spec.resync.policy == ResyncPolicy::Manual {
        return ReconcileOutcome::Blocked(format!(
            "{} needs the leader's data, and spec.resync.policy is Manual: to start the resync, run `{}`",
            context.pod(id),
            context.command("resync", id)
        ));
    }
    if context.consistency.undecided.is_some() {
        return context.closed(id, WHAT, &GateClosed::Undecided);
    }
    if context.consistency.unconfirmed.is_some() {
        return context.closed(id, WHAT, &GateClosed::Unconfirmed);
    }

    begin(context, id)
}

// Steps 1 to 3: take the member out of the ensemble.

/// The next step towards the resync of `id`, if the ensemble can do without the member.
fn begin(context: &ReconcileContext<'_>, id: MemberId) -> ReconcileOutcome {
    let Some(member) = context.view.member(id) else {
        return ReconcileOutcome::Blocked(format!("there is no member {id} {WHAT}"));
    };
    if let Some(why) = only_voter(context, member) {
        return ReconcileOutcome::Blocked(why);
    }
    if member.server_status().is_none() {
        return context.wait(id, WHAT, "it does not answer");
    }

    if member.is_fenced_or_resyncing() {
        return begin_while_fenced(context, member);
    }
    if keeps_its_vote(context, member) {
        return start_copy(context, id, VOTE_IS_NEEDED);
    }

    // With its present template the member may not be able to copy the data.
    if member.unusable() && context.view.is_orphan(member) {
        let why = "no member is known to join with its template, so it gets another template first";
        return context.wait(id, WHAT, why);
    }
    if let Err(closed) = gate::may_discard_data(context, id) {
        return context.closed(id, WHAT, &closed);
    }

    if member.leads() {
        let any_successor = |_| true;
        return hand_over_first(context, id, WHAT, any_successor);
    }
    if let Err(closed) = gate::leader_not_divergent(context) {
        return context.closed(id, WHAT, &closed);
    }

    if gives_up_vote(context, member)
        && let Some(leader) = context.view.leader()
    {
        let reason = "the quorum does not need it while it copies data";
        let is_voter = false;
        return set_role(context, leader, id, is_voter, reason).into();
    }
    Step::Fence { member: id, reason: Fence::Resync { since: context.now }.reason() }.into()
}

/// Whether the member becomes an observer for its resync. It does if the other voters can then still lose one more.
///
/// Of five voters, the other four need three for a quorum, so it does. Of three, the other two need both, so it keeps its vote.
fn gives_up_vote(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    // A member whose data cannot be used takes no part already.
    if !member.voter || member.unusable() {
        return false;
    }

    let healthy_others = context.healthy_voters().into_iter().filter(|other| *other != member.id).count();
    healthy_others > context.view.membership.without(member.id).quorum()
}

/// A member that a user has fenced needs no further fence, and begins only on request. One that is in a resync already waits.
fn begin_while_fenced(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> ReconcileOutcome {
    if requested(context) != Some(member.id) {
        return context.closed(member.id, WHAT, &GateClosed::FencedOrResyncing(member.id));
    }
    if let Err(closed) = fenced_gate(context, member) {
        return context.closed(member.id, WHAT, &closed);
    }

    start_copy(context, member.id, "a user asked for it")
}

/// Whether a member that a user has fenced may resync. If the user had to end the fence first, the member would serve the data
/// that it was fenced for.
pub(crate) fn fenced_gate(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Result<(), GateClosed> {
    let is_fenced_by_user = member.fence.is_some() && !member.in_resync();
    // An orphan may not be able to copy the data with its present template.
    if !is_fenced_by_user || context.view.is_orphan(member) {
        return Err(GateClosed::FencedOrResyncing(member.id));
    }

    // The member takes no part already, so others may be down. But none may resync, and a majority must have the leader's data.
    gate::may_discard_idle_data(context, member.id)?;
    gate::leader_not_divergent(context)
}

// Step 4: copy the leader's data.

/// Continues the resyncs that have begun. The first step wins, or else the first reason to wait.
pub(crate) fn under_way(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    ReconcileOutcome::first_action(context.view.all().map(|member| continue_resync(context, member)))
}

/// How far the resync of a member is.
enum ResyncState {
    /// No resync has begun, or the last one is over.
    None,
    /// The operator has fenced the member, which still has its data.
    Fenced,
    /// The server quarantines its data, or copies the leader's.
    Copying,
    /// The last attempt failed, and the member has not joined since.
    Failed { began_ms_ago: u64 },
}

impl ResyncState {
    fn of(context: &ReconcileContext<'_>, member: &MemberView<'_>, status: &ServerStatus) -> Self {
        // A resync that began before the fence was set belongs to an earlier fence.
        if let Some(Fence::Resync { since: fenced_at }) = member.fence {
            let has_begun =
                status.resync.as_ref().is_some_and(|resync| began_at(context, resync) >= fenced_at);
            if !has_begun {
                return Self::Fenced;
            }
        }

        let Some(resync) = &status.resync else { return Self::None };
        match resync.phase {
            ResyncPhase::Done => Self::None,
            ResyncPhase::Failed if member.health == MemberHealth::Joined => Self::None,
            ResyncPhase::Failed => Self::Failed { began_ms_ago: resync.decided_ms_ago },
            _ => Self::Copying,
        }
    }
}

fn began_at(context: &ReconcileContext<'_>, resync: &ResyncReport) -> Timestamp {
    context.now.checked_sub(Duration::from_millis(resync.decided_ms_ago)).unwrap_or(context.now)
}

fn continue_resync(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> ReconcileOutcome {
    let Some(status) = member.server_status() else { return ReconcileOutcome::Idle };
    match ResyncState::of(context, member, status) {
        ResyncState::None => ReconcileOutcome::Idle,
        ResyncState::Fenced => copy_after_fence(context, member),
        ResyncState::Copying => {
            ReconcileOutcome::InProgress(format!("{} takes over the leader's data", context.pod(member.id)))
        }
        ResyncState::Failed { began_ms_ago } if began_ms_ago < RETRY_MS => {
            ReconcileOutcome::InProgress(failure(member, status).unwrap_or_default())
        }
        ResyncState::Failed { .. } => {
            Step::Resync { member: member.id, reason: "the last attempt failed".to_owned() }.into()
        }
    }
}

/// Starts the copy of a member that the operator has fenced. The ensemble may have changed since, so there is a second gate.
fn copy_after_fence(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> ReconcileOutcome {
    let id = member.id;
    if keeps_its_vote(context, member) {
        return start_copy(context, id, VOTE_IS_NEEDED);
    }

    let Err(closed) = may_copy_from_leader(context, member) else {
        return start_copy(context, id, "it is fenced for that");
    };

    // A user's request can stand in for the majority, unless the member's data is unusable.
    if closed == GateClosed::Unconfirmed && context.consistency.undecided.is_some() && !member.unusable() {
        let command = context.command("resync", id);
        return context.wait(
            id,
            WHAT,
            &format!("no majority agrees; if the leader is right, run `{command}`"),
        );
    }
    context.closed(id, "to copy the leader's data", &closed)
}

fn may_copy_from_leader(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Result<(), GateClosed> {
    gate::leader_not_divergent(context)?;
    if needs_majority(context, member) {
        gate::leader_confirmed(context)?;
    }
    gate::quorum_remains(context, member.id, context.view.membership.quorum())
}

/// Whether a majority must have the leader's data before the member copies it. A user may choose the leader's data without one,
/// and without digests there is none.
fn needs_majority(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    // This member takes no part, so it proves nothing that no difference shows. A user's request does not lift the rule.
    if member.unusable() {
        return true;
    }

    let is_requested = valid_request(context)
        .is_some_and(|request| request.member == member.id && !has_ended(context, &request));
    let has_digests = context.view.leader().is_some_and(|leader| !leader.digests.is_empty());
    has_digests && !is_requested
}

/// The step that quarantines the member's data and starts the copy.
fn start_copy(context: &ReconcileContext<'_>, id: MemberId, reason: &str) -> ReconcileOutcome {
    // The status records a request one reconcile before this step. Otherwise an operator that dies after the step would repeat
    // it, and a second resync may delete the data that the first has quarantined.
    let is_unrecorded = valid_request(context).is_some_and(|request| !is_recorded(context, &request));
    if requested(context) == Some(id) && is_unrecorded {
        return ReconcileOutcome::InProgress(about_to_start(context, id));
    }

    Step::Resync { member: id, reason: reason.to_owned() }.into()
}

fn about_to_start(context: &ReconcileContext<'_>, id: MemberId) -> String {
    format!("{} is about {WHAT}", context.pod(id))
}

/// Why the resync of the member hangs or has failed. A failure does not count if the member has joined all the same.
pub(crate) fn failure(member: &MemberView<'_>, status: &ServerStatus) -> Option<String> {
    if status.resync_hangs() {
        return Some(format!(
            "{member} gets no data for its resync: check that it reaches a leader, and read its log"
        ));
    }

    let resync = status.resync.as_ref()?;
    if resync.phase != ResyncPhase::Failed || member.health == MemberHealth::Joined {
        return None;
    }
    let error = resync.error.as_deref().unwrap_or("no reason was given");
    Some(format!("{member} could not take over the leader's data, and tries again: {error}"))
}

// Resyncs without a leader.

/// Whether an ensemble without a leader gains a vote from the resync of a voter that is damaged, or fenced for its resync.
///
/// A is damaged and has acknowledged up to 1/5. B is intact and has 1/5, and C is down. B alone is no quorum. In its resync, A
/// votes for a candidate that has all that A acknowledged. So A elects B and copies its data, and no write is lost.
pub(crate) fn keeps_its_vote(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    if !member.voter || !matches!(context.view.leadership, Leadership::None) {
        return false;
    }
    // The leader serves, and only the operator cannot reach it. The member would copy data that no gate has checked.
    if context.view.voters().filter_map(MemberView::server_status).any(has_leader) {
        return false;
    }
    if !member.unusable() && log_end_if_fenced(member).is_none() {
        return false;
    }

    // The votes that exist without this resync: voters with data, and those that resync already and vote by their `promised`.
    let votes_by_promise = |voter: &MemberView<'_>| {
        voter.in_resync() && voter.server_status().is_some_and(|status| status.promised.is_some())
    };
    let votes = context.view.voters().filter(|voter| voter.can_vote() || votes_by_promise(voter)).count();
    votes < context.view.membership.quorum() && is_covered(context, member)
}

/// Whether another voter has all that this one acknowledged before it lost the use of its data.
pub(crate) fn is_covered(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    // A voter with a new volume cannot know what it has acknowledged. `unsent` is an upper limit that the operator has recorded
    // for it, and has yet to tell it.
    let acknowledged = vote_bound::unsent(context, member)
        .or_else(|| member.server_status()?.promised)
        .or_else(|| log_end_if_fenced(member));
    let Some(acknowledged) = acknowledged else { return false };

    let voters = context.view.voters().filter(|other| other.can_vote());
    voters.filter_map(MemberView::server_status).any(|other| {
        // The same zxid ends the same history, whatever the epochs are.
        other.zxid_logged == acknowledged.zxid
            || (other.current_epoch, other.zxid_logged) >= (acknowledged.epoch, acknowledged.zxid)
    })
}

/// The end of the log of an intact member that is fenced for its resync. The member remembers it in that resync.
fn log_end_if_fenced(member: &MemberView<'_>) -> Option<LogPosition> {
    let status = member.server_status()?;
    if !member.is_fenced_for_resync() || !member.data.allows_vote() {
        return None;
    }
    Some(LogPosition { epoch: status.current_epoch, zxid: status.zxid_logged })
}

// A user's request.

/// The member that a user asked to resync, unless that resync has begun or is done.
pub(crate) fn requested(context: &ReconcileContext<'_>) -> Option<MemberId> {
    let request = valid_request(context)?;
    if has_begun(context, &request) || has_ended(context, &request) {
        return None;
    }
    Some(request.member)
}

/// Whether [`decide`] waits for a member that answers. Only such a resync may need a handover of its own.
pub(crate) fn waits_for_running_member(context: &ReconcileContext<'_>) -> bool {
    requested(context)
        .is_none_or(|id| context.view.member(id).is_some_and(|member| member.server_status().is_some()))
        || !context.consistency.divergent.is_empty()
}

/// Whether the resync that a user has asked for is under way on this member, according to the last status.
pub(crate) fn runs_on_request(context: &ReconcileContext<'_>, id: MemberId) -> bool {
    valid_request(context).is_some_and(|request| request.member == id && has_begun(context, &request))
}

/// The state of a request for the next status. None until the member is fenced for it, or its copy is about to start.
///
/// `steps` are those of this reconcile, and `waits` is the text with which [`decide`] waits in it.
pub(crate) fn progress(
    context: &ReconcileContext<'_>,
    steps: &[Step],
    waits: Option<&str>,
    request: &TimedRequest,
) -> Option<(RequestState, String)> {
    if let Some(ended) = context.ended(RequestKind::Resync, &request.value) {
        return Some(ended);
    }

    let id = request.member;
    let has_begun = has_begun(context, request);
    let member = context.view.member_or_non_member(id);
    if member.is_none() && !Membership::wanted(&context.ensemble.spec).contains(id) {
        return Some(context.refuse("resync", &format!("there is no member {id}")));
    }
    if !has_begun && let Some(why) = member.and_then(|member| only_voter(context, member)) {
        return Some(context.refuse("resync", &why));
    }

    let Some((member, status)) = member.zip(member.and_then(MemberView::server_status)) else {
        // A request that has begun keeps that state. Otherwise a missing answer would start the resync again.
        return has_begun.then(|| (RequestState::UnderWay, format!("{} does not answer", context.pod(id))));
    };

    if member.in_resync() {
        let message = format!("{} is fenced, or copies the leader's data", context.pod(id));
        return Some((RequestState::UnderWay, message));
    }
    if has_begun {
        return Some(match failure(member, status) {
            Some(error) => (RequestState::UnderWay, error),
            None => (RequestState::Done, String::new()),
        });
    }

    // This is the record that `start_copy` waits for.
    let message = about_to_start(context, id);
    let starts_now = steps.iter().any(|step| matches!(step, Step::Resync { member, .. } if *member == id));
    if starts_now || waits == Some(message.as_str()) {
        return Some((RequestState::UnderWay, message));
    }
    None
}

fn valid_request(context: &ReconcileContext<'_>) -> Option<TimedRequest> {
    requests::resync(context.ensemble, context.now)?.ok()
}

/// Whether the last status has the request as under way.
fn is_recorded(context: &ReconcileContext<'_>, request: &TimedRequest) -> bool {
    let recorded = context.request(RequestKind::Resync, &request.value);
    recorded.is_some_and(|recorded| recorded.state == RequestState::UnderWay)
}

/// Whether the request is recorded, and the member has taken the step.
fn has_begun(context: &ReconcileContext<'_>, request: &TimedRequest) -> bool {
    is_recorded(context, request) && !context.view.member(request.member).is_some_and(is_untouched)
}

/// A resync removes a fence and data that cannot be used. If the member still has either, it has not taken the step.
fn is_untouched(member: &MemberView<'_>) -> bool {
    let Some(status) = member.server_status() else { return false };
    (member.fence.is_some() || member.unusable()) && !member.in_resync() && failure(member, status).is_none()
}

fn has_ended(context: &ReconcileContext<'_>, request: &TimedRequest) -> bool {
    context.ended(RequestKind::Resync, &request.value).is_some()
}

// What scaling and each reconcile need.

/// Whether the member is about to replace its data. It should not get a vote before that.
pub(crate) fn suspect(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let is_divergent = context.consistency.divergent.contains(&member.id);
    let lacks_good_data = member.in_resync()
        || member.data == MemberData::Blank
        || member.server_status().is_some_and(has_faulty_files);
    // The request for a new server takes effect when it is a member.
    let is_requested = context.view.member(member.id).is_some() && requested(context) == Some(member.id);
    is_divergent || lacks_good_data || is_requested
}

/// Tells a new server to discard data that it cannot use. It is not a member yet, so the ensemble does not need it.
pub(crate) fn newcomer(non_member: &MemberView<'_>) -> Option<Step> {
    let why = non_member.why_unusable()?;
    if non_member.in_resync() {
        return None;
    }

    let reason = format!("it is new here, and its data cannot be used: {why}");
    Some(Step::Resync { member: non_member.id, reason })
}

/// Tells each member in a pod whether it may replace damaged data by itself if no resync comes, because the operator may be
/// away then. This is the only step of a paused ensemble.
pub(crate) fn permissions(context: &ReconcileContext<'_>) -> Vec<Step> {
    if context.observed.membership.is_none() {
        return Vec::new();
    }

    // As in `automatic`, no data may be replaced unasked while no majority agrees on whose is right.
    let alone = context.ensemble.spec.resync.policy == ResyncPolicy::Automatic
        && !context.ensemble.reconciliation_paused()
        && context.consistency.undecided.is_none();

    let mut steps = Vec::new();
    for member in context.view.all() {
        let Some(status) = member.server_status() else { continue };
        // A draining member is about to stop.
        if status.heals_alone != alone && !status.draining && member.node().is_some() {
            steps.push(Step::AllowSelfRepair { member: member.id, alone });
        }
    }
    steps
}
