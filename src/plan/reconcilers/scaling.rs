//! Scaling: changes the membership by one member at a time, through dynamic reconfiguration.
//!
//! New members start and join as observers. Those that are to vote get their vote when they have caught up. The second voter of
//! an ensemble joins in another way: see `add_second_voter`. A member leaves the configuration before it is stopped. Members that
//! take no part leave first, then observers, then voters from the highest id, and the leader last, after it has handed over. An
//! even number of voters survives no more failures than one voter fewer. So the step from an odd to an even number waits until
//! the members that stay have settled, a new vote also until the next one is ready, and the step to the next odd number follows
//! at once.
//!
//! Only one new member starts at a time, because each copies all data. The next one starts when that member has joined. The
//! exception is the member after a second voter: it starts as soon as that one answers.

use std::collections::BTreeSet;

use zk_crd::{MAX_VOTERS, ODD_MESSAGE, Phase};
use zk_member_api::MemberData;

use super::context::ReconcileContext;
use super::gate::{self, GateClosed};
use super::handover::hand_to;
use super::outcome::ReconcileOutcome;
use super::reconfigure::{reconfigure, set_role};
use super::rollout::revision_for_missing;
use super::{deleted_pvcs, resync};
use crate::membership::{MemberId, Membership};
use crate::observation::observed::Process;
use crate::observation::server_status::ServerStatus;
use crate::observation::view::{MemberHealth, MemberView};
use crate::step::{MembershipChange, Step};

/// What a new member waits for, in messages.
const TO_JOIN: &str = "to join";

/// Why an ensemble cannot have the size that the resource asks for. The API server refuses such a size, but an older
/// resource definition may accept it.
pub(crate) fn invalid(context: &ReconcileContext<'_>) -> Option<String> {
    let replicas = context.ensemble.spec.replicas;
    if replicas % 2 == 0 {
        return Some(format!("spec.replicas is {replicas} and {ODD_MESSAGE}"));
    }
    (!(1..=MAX_VOTERS).contains(&replicas)).then(|| format!("spec.replicas must be from 1 to {MAX_VOTERS}"))
}

/// Whether the members differ from those that the resource asks for. Never before the ensemble's first start, which records the
/// first `observed.membership`.
pub(crate) fn due(context: &ReconcileContext<'_>) -> bool {
    let wanted = Membership::wanted(&context.ensemble.spec);
    context.observed.membership.is_some()
        && (!wanted.agrees_with(&context.view.membership)
            || context.view.non_members.iter().any(|non_member| !wanted.contains(non_member.id)))
}

/// Whether a voter is to be removed. Only then may scaling ask the leader to hand over.
pub(crate) fn removes_voter(context: &ReconcileContext<'_>) -> bool {
    let wanted = Membership::wanted(&context.ensemble.spec);
    context.view.membership.voters.iter().any(|id| !wanted.contains(*id))
}

/// The next step of scaling while the number of voters is even. That step has a higher priority than the rollout.
pub(crate) fn half_done(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    if has_odd_voters(context) { ReconcileOutcome::Idle } else { decide(context) }
}

fn has_odd_voters(context: &ReconcileContext<'_>) -> bool {
    context.view.membership.voters.len() % 2 == 1
}

/// The next step towards the members that the resource asks for.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    if !due(context) {
        return ReconcileOutcome::Idle;
    }
    if let Some(why) = invalid(context) {
        return ReconcileOutcome::Blocked(why);
    }

    // Scaling gives way to other work only while the number of voters is odd.
    let wanted = Membership::wanted(&context.ensemble.spec);
    if has_odd_voters(context) {
        // New members then start from the new template, and need no restart of their own.
        if rollout_comes_first(context, &wanted) {
            let target = &context.view.target;
            return ReconcileOutcome::Blocked(format!("every member is first brought to revision {target}"));
        }
        // Kubernetes keeps a deleted PVC only while its pod exists, so the copy of the data on it ends with the next restart.
        if removes_voter(context) && !deleted_pvcs::members(context).is_empty() {
            return ReconcileOutcome::Blocked("the members with deleted PVCs first get new ones".to_owned());
        }
    }

    let Some(leader) = context.view.leader() else {
        return ReconcileOutcome::Blocked(
            "the members cannot be changed: no member that answers leads".to_owned(),
        );
    };
    let scaling = Scaling { context, leader, wanted };

    // The configuration comes first. A removed member does no harm while it waits to be stopped.
    let change = scaling.change_configuration();
    if change.is_action() {
        return change;
    }
    match scaling.stop_removed_member() {
        ReconcileOutcome::Idle => change,
        removal => removal,
    }
}

/// Whether a rollout is under way that can end without scaling.
fn rollout_comes_first(context: &ReconcileContext<'_>, wanted: &Membership) -> bool {
    let members = &context.view.members;
    let is_rolling = matches!(context.rollout.phase, Phase::Progressing | Phase::Waiting)
        && members.iter().any(|member| member.outdated);

    // The rollout may be waiting for a member that takes no part and is to be removed. Or it may need more voters, because
    // the only one has a deleted PVC, and a restart would delete the only copy of the data.
    let awaits_removal =
        members.iter().any(|member| member.health != MemberHealth::Joined && !wanted.contains(member.id));
    is_rolling && !awaits_removal && !deleted_pvcs::has_only_voter(context)
}

/// The way from the committed configuration to the `wanted` one, in an ensemble that has a leader.
struct Scaling<'a> {
    context: &'a ReconcileContext<'a>,
    leader: &'a ServerStatus,
    wanted: Membership,
}

impl Scaling<'_> {
    fn committed(&self) -> &Membership {
        &self.context.view.membership
    }

    fn non_member(&self, id: MemberId) -> Option<&MemberView<'_>> {
        self.context.view.non_members.iter().find(|non_member| non_member.id == id)
    }

    /// Changes the configuration, or prepares the members that it will have. A vote that can be given now comes before a removal,
    /// because a member that stays may be an observer during a resync.
    fn change_configuration(&self) -> ReconcileOutcome {
        if let Some(second) = self.second_voter() {
            return self.add_second_voter(second);
        }

        let promotion = self.promote();
        if promotion.is_action() {
            return promotion;
        }

        let leaving: Vec<MemberId> = self.committed().ids().filter(|id| !self.wanted.contains(*id)).collect();
        if !leaving.is_empty() {
            return self.leave(&leaving);
        }

        match self.wanted.ids().find(|id| !self.committed().contains(*id)) {
            Some(id) => self.join(id),
            None => promotion,
        }
    }

    /// The first new voter, if the ensemble has only one voter.
    fn second_voter(&self) -> Option<MemberId> {
        if self.committed().voters.len() != 1 {
            return None;
        }
        self.wanted.voters.iter().copied().find(|id| !self.committed().contains(*id))
    }

    /// Turns one voter into two. Both have to follow the leader at that moment, and observers do not count as followers. So
    /// `id` follows the leader without being a member, and gets its vote when the next member is ready too.
    fn add_second_voter(&self, id: MemberId) -> ReconcileOutcome {
        const WHAT: &str = "for its vote";
        let context = self.context;
        let Some(newcomer) = self.non_member(id) else { return self.join(id) };
        let Some(status) = newcomer.server_status() else { return self.join(id) };
        if let Some(next) = self.wanted.ids().find(|other| *other != id && !self.committed().contains(*other))
        {
            return self.join(next);
        }

        // A newcomer whose data cannot be used is told to resync, here and in `join`. The ensemble does not need it yet.
        if let Some(step) = resync::newcomer(newcomer) {
            return step.into();
        }

        // A resync that is stuck at an old revision is no reason to wait: that template may keep it from the leader.
        let rollout = &context.ensemble.spec.rollout;
        let is_stuck = newcomer.outdated && newcomer.stuck(rollout.progress_deadline_seconds.into());
        if newcomer.is_fenced_or_resyncing() && !is_stuck {
            return context.closed(id, WHAT, &GateClosed::FencedOrResyncing(id));
        }

        let has_caught_up = newcomer.lag.is_some_and(|lag| lag <= rollout.max_lag_zxids);
        let follows = status.synced && status.leader_id == Some(self.leader.my_id) && has_caught_up;
        if !follows && let Some(step) = restart_if_outdated(context, newcomer) {
            return step.into();
        }
        // `suspect`: its data differs, is missing or has faulty files, so it is about to resync, and should not vote before that.
        if !follows || status.epoch_files_error.is_some() || resync::suspect(context, newcomer) {
            return self.awaits_catch_up(id);
        }

        // This is a step to an even number of voters.
        let must_have_settled = true;
        if let Err(closed) = self.all_joined_and_consistent(|_| false, must_have_settled) {
            return context.closed(id, WHAT, &closed);
        }
        let voter = true;
        set_role(context, self.leader, id, voter, "it has caught up, and so has the next one").into()
    }

    /// Starts a new member, and makes it an observer when it answers.
    fn join(&self, id: MemberId) -> ReconcileOutcome {
        let context = self.context;
        let Some(newcomer) = self.non_member(id) else { return self.start(id) };
        if let Some(step) = resync::newcomer(newcomer) {
            return step.into();
        }
        if newcomer.server_status().is_none() {
            return self.await_answer(newcomer);
        }

        // An observer changes no quorum.
        let must_have_settled = false;
        if let Err(closed) = self.all_joined_and_consistent(|_| false, must_have_settled) {
            return context.closed(id, TO_JOIN, &closed);
        }
        let voter = false;
        set_role(context, self.leader, id, voter, "it gets the data before it gets a vote").into()
    }

    fn start(&self, id: MemberId) -> ReconcileOutcome {
        let context = self.context;
        let must_have_settled = false;
        if let Err(closed) = self.all_joined_and_consistent(|_| false, must_have_settled) {
            return context.closed(id, TO_JOIN, &closed);
        }
        if let Some(why) = context.observed.certificate_obstacle(context.ensemble, id) {
            return ReconcileOutcome::Blocked(format!(
                "{} waits for its certificate: {why}",
                context.pod(id)
            ));
        }

        // A new member gets the same revision as one whose pod is gone: an earlier one while the rollout is paused or stalled, or
        // its template is unproven. `refusals` has the revisions from which the platform creates no pod at present.
        let revision = revision_for_missing(context.ensemble, context.view, context.observed, context.now);
        if let Some(refusal) = context.observed.refusals.get(revision) {
            return context.closed(id, TO_JOIN, &GateClosed::Refused(refusal.clone()));
        }
        Step::Start { member: id, revision: revision.clone(), reason: "the resource asks for it".to_owned() }
            .into()
    }

    fn await_answer(&self, newcomer: &MemberView<'_>) -> ReconcileOutcome {
        if let Some(step) = restart_if_outdated(self.context, newcomer) {
            return step.into();
        }

        // `Silent` means that it runs and does not answer, which the message says already.
        let cause = if let Some(Process::Failed { detail }) = newcomer.observed.map(|pod| &pod.process) {
            format!(": it does not run: {detail}")
        } else if newcomer.health == MemberHealth::Silent {
            String::new()
        } else {
            newcomer.why_not_joined().map(|cause| format!(": {cause}")).unwrap_or_default()
        };
        ReconcileOutcome::InProgress(format!("{newcomer} was started and has yet to answer{cause}"))
    }

    /// Gives a vote to an observer that should vote. One that is about to resync (`suspect`) gets none before that.
    fn promote(&self) -> ReconcileOutcome {
        let context = self.context;
        let members = context.view.members.iter();
        let (ready, late): (Vec<&MemberView<'_>>, Vec<&MemberView<'_>>) = members
            .filter(|member| !member.voter && self.wanted.voters.contains(&member.id))
            .partition(|member| {
                member.health == MemberHealth::Joined
                    && context.settled(member.id)
                    && !resync::suspect(context, member)
            });

        // From an odd number of voters, two observers must be ready, so that the even number does not last. One is enough if only
        // one vote is missing.
        let is_odd = has_odd_voters(context);
        let missing_voters = self.wanted.voters.difference(&self.committed().voters).count();
        let needed = missing_voters.min(if is_odd { 2 } else { 1 });
        let id = match (ready.first(), late.first()) {
            (None, None) => return ReconcileOutcome::Idle,
            (Some(next), _) if ready.len() >= needed => next.id,
            (_, Some(awaited)) | (Some(awaited), None) => return self.awaits_catch_up(awaited.id),
        };

        if let Err(closed) = self.all_joined_and_consistent(|other| other == id, is_odd) {
            return context.closed(id, "for its vote", &closed);
        }
        let voter = true;
        set_role(context, self.leader, id, voter, "it has caught up").into()
    }

    /// Removes one of `leaving` from the configuration.
    fn leave(&self, leaving: &[MemberId]) -> ReconcileOutcome {
        const WHAT: &str = "to leave";
        let context = self.context;
        let Some(id) = leaving.iter().copied().min_by_key(|id| self.leave_rank(*id)) else {
            return ReconcileOutcome::Idle;
        };

        // A single voter cannot give a vote to an observer: see `add_second_voter`.
        let rest = self.committed().without(id);
        let leaves_one_voter = rest.voters.len() == 1 && self.committed().voters.contains(&id);
        if leaves_one_voter && let Some(observer) = self.wanted.voters.intersection(&rest.observers).next() {
            return self.awaits_catch_up(*observer);
        }

        // All members that stay must have joined, so that the last copy of the data cannot leave.
        let verdict = gate::all_joined(context, |other| leaving.contains(&other), has_odd_voters(context))
            .and_then(|()| gate::quorum_remains(context, id, rest.quorum()))
            .and_then(|()| gate::consistent(context.consistency));
        if let Err(closed) = verdict {
            return context.closed(id, WHAT, &closed);
        }

        if id == self.leader.my_id {
            let stays = |member: &MemberView<'_>| self.wanted.contains(member.id);
            // Of two voters, neither can restart for more space. So a full disk of the other one does not keep the leader.
            let successor =
                if leaves_one_voter { context.any_successor(stays) } else { context.successor(stays) };
            return hand_to(context, id, WHAT, successor);
        }
        let change = MembershipChange::Leave { member: id };
        reconfigure(context, self.leader, change, "the resource asks for fewer members").into()
    }

    /// The member that is needed least leaves first: members that take no part, then observers, then voters from the highest
    /// id, and the leader last.
    fn leave_rank(&self, id: MemberId) -> impl Ord + use<> {
        let leads = id == self.leader.my_id;
        let has_joined =
            self.context.view.member(id).is_some_and(|member| member.health == MemberHealth::Joined);
        let votes = self.committed().voters.contains(&id);
        (leads, has_joined, votes, std::cmp::Reverse(id))
    }

    /// The gate for starting or promoting a member: all members but the `excused` ones have joined, and no difference between the
    /// members' data is known. Only a step to an even number of voters needs `must_have_settled`.
    fn all_joined_and_consistent(
        &self,
        excused: impl Fn(MemberId) -> bool,
        must_have_settled: bool,
    ) -> Result<(), GateClosed> {
        gate::all_joined(self.context, excused, must_have_settled)?;
        gate::consistent(self.context.consistency)
    }

    fn awaits_catch_up(&self, id: MemberId) -> ReconcileOutcome {
        ReconcileOutcome::InProgress(format!(
            "{} has yet to catch up before it may vote",
            self.context.pod(id)
        ))
    }

    /// Stops a server that is no longer a member. The highest id comes first, because platforms that number their members need
    /// that order.
    fn stop_removed_member(&self) -> ReconcileOutcome {
        let non_members = self.context.view.non_members.iter();
        let removed = non_members
            .filter(|server| {
                !self.wanted.contains(server.id) && !higher_id_stays(server.id, self.committed())
            })
            .max_by_key(|server| server.id);
        let Some(removed) = removed else { return ReconcileOutcome::Idle };
        let Some(pod) = removed.observed else { return ReconcileOutcome::Idle };

        // It was asked to stop, but its node or its volume is lost. `lost` tells the user what to do about that.
        if removed.stops()
            && let Some(lost) = removed.lost(self.context.ensemble)
        {
            return ReconcileOutcome::InProgress(lost);
        }
        if removed.health == MemberHealth::Terminating {
            return ReconcileOutcome::InProgress(format!("{removed} is stopping"));
        }

        let reason = "it is no longer a member".to_owned();
        Step::Remove { member: removed.id, uid: pod.uid.clone(), reason }.into()
    }
}

/// Restarts a new server that has not joined, if its template has changed. The rollout restarts only members. A non-member
/// has no vote, so no gate applies.
fn restart_if_outdated(context: &ReconcileContext<'_>, newcomer: &MemberView<'_>) -> Option<Step> {
    // The platform would not create the pod again from a template that it refuses. `stops`: it was asked to stop already.
    let is_refused = context.observed.refusals.contains_key(&context.view.target);
    if !newcomer.outdated || newcomer.stops() || is_refused {
        return None;
    }

    let uid = newcomer.observed?.uid.clone();
    let reason = "it has not joined, and its template has changed".to_owned();
    Some(Step::Restart { member: newcomer.id, uid, successor: None, reason })
}

/// Whether a member of the same kind with a higher id stays. `ordinal().1` tells the ids of observers from those of voters. A
/// StatefulSet removes pods only from its end, so `id` cannot go before that member.
fn higher_id_stays(id: MemberId, members: &Membership) -> bool {
    members.ids().any(|other| other > id && other.ordinal().1 == id.ordinal().1)
}

/// Whether a non-member goes without a step, because a user has lowered the size of an ensemble that has not begun. Its pod may
/// have the only place on which a voter could run.
///
/// One that may have data stays, because its answer keeps the others from beginning empty. So do the pods before it in its
/// StatefulSet.
fn is_surplus(context: &ReconcileContext<'_>, id: MemberId) -> bool {
    let observed = context.observed;
    if observed.membership.is_some() {
        return false;
    }

    let has_no_data = |server: &MemberView<'_>| {
        let is_unbound = observed.volumes.contains_key(&server.id)
            && observed.volumes_of(server.id).all(|claim| claim.capacity == 0);
        server.data == MemberData::Blank || server.data == MemberData::Unknown && is_unbound
    };
    let non_members = context.view.non_members.iter();
    non_members
        .filter(|server| server.id >= id && server.id.ordinal().1 == id.ordinal().1)
        .all(|server| server.stops() || has_no_data(server))
}

/// The non-members that should exist: new members from their first step on, and removed members until they are stopped.
pub(crate) fn non_members(context: &ReconcileContext<'_>, steps: &[Step]) -> BTreeSet<MemberId> {
    let wanted = Membership::wanted(&context.ensemble.spec);
    let committed = &context.view.membership;
    let mut ids = BTreeSet::new();

    for server in &context.view.non_members {
        let is_removed_now =
            steps.iter().any(|step| matches!(step, Step::Remove { member, .. } if *member == server.id));
        let is_stopping = server.stops() || is_removed_now || is_surplus(context, server.id);
        if wanted.contains(server.id) || !is_stopping || higher_id_stays(server.id, committed) {
            ids.insert(server.id);
        }
    }

    for step in steps {
        if let Step::Start { member, .. } = step
            && !committed.contains(*member)
        {
            ids.insert(*member);
        }
    }

    ids.extend(refused_newcomer(context, &wanted));
    ids
}

/// The next new member, if it was started and the platform refuses it. The platform, such as Kubernetes with a quota, is asked
/// only about the members that should exist. If the refused member were not among them, its refusal would expire and come back
/// every few seconds.
fn refused_newcomer(context: &ReconcileContext<'_>, wanted: &Membership) -> Option<MemberId> {
    let revision = revision_for_missing(context.ensemble, context.view, context.observed, context.now);
    let refused = context.observed.refusals.get(revision)?.member;
    wanted.ids().find(|id| context.view.all().all(|member| member.id != *id)).filter(|next| *next == refused)
}
