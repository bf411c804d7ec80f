//! The rolling restart: which member restarts next, and whether it may stop now.
//!
//! The planner remembers no plan, so a change of leader in the middle of a rollout only changes which member is last.
//!
//! # Steps
//!
//! Each reconcile takes the first of these steps that applies:
//!
//! 1. It creates the members that are missing.
//! 2. It replaces the outdated members whose processes have ended. Like missing members, they are down already, so they need no
//!    quorum of the others.
//! 3. It restarts one outdated member that runs: the first by [`RestartRank`], if the gate is open. **The leader restarts last**,
//!    after it was asked to hand over. With no leader for long, the gate would never open, so a member that takes no part
//!    restarts without it ([`RolloutPlanner::restart_in_outage`]).
//!
//! Step 2 also applies when it can only wait, for example for a member that is stopping or has yet to start with the target.
//! Step 3 is then not reached. While an outdated member is dead, step 3 gets its turn only if the target is not
//! [proven](EnsembleView::proven), there are [orphans](EnsembleView::is_orphan) that are not `Lost`, and none of them is dead.
//!
//! With `spec.rollout.supervised`, step 3 stops before the leader, in the phase `AwaitingApproval`. It goes on when a user sets
//! the annotation `zkensemble.dev/approve-rollout` to the target revision.
//!
//! No step is taken under the pause annotation, or while `spec.hibernate` stops all members. The first start of an ensemble
//! has steps of its own. Steps 2 and 3 also wait while `spec.rollout.paused` is set, while a Secret that members need is
//! unusable or not yet trusted, and while the target does not work ([`TargetFault`]). Finally, [`decide`] drops any restart that would delete data
//! that no quorum of the others has, and reports a wait that is overdue.
//!
//! If the target makes members refuse an old kind of session password, step 3 first waits for the longest session timeout. By
//! then each client has connected again and got a new password, or its session has expired (`sessions::wait`).
//!
//! The gate ([`gate::may_restart_in_place`]) says whether a member that runs may stop. In short, it needs one leader, no other
//! member that stops, is fenced or resyncs, no known difference in the data, and a settled quorum of the other voters. Each
//! member that already runs the target must have settled and serve, unless it is `Lost`. A voter that the leader counts also
//! waits while another joined voter has a full or nearly full disk, unless it is short of disk space itself and the restart grows
//! its volume.
//!
//! The quorum is a majority of all voters, including the one that would stop. A single voter is exempt: it restarts, and the
//! ensemble is unavailable meanwhile. With two voters the quorum is two, so the gate opens for neither of them.
//!
//! # A new template goes to one member first
//!
//! A target that is not [proven](EnsembleView::proven) goes to one member only: step 1 uses an earlier revision, step 2 picks one
//! member, and in step 3 the gate waits for that member. There are two exceptions. Missing members all get the target if no
//! earlier revision is usable ([`RolloutPlanner::fallback`]). And in an outage no member can serve, so further members get the
//! target as soon as those that have it answer.
//!
//! Steps 2 and 3 give a member the target with [`Step::Restart`]. Step 1 does not undo that, because a restarted member never
//! counts as missing: it is `Terminating` until its next pod exists, and the StatefulSet holds the target for that long
//! (`held_template.rs`).
//! An [orphan](EnsembleView::is_orphan) serves no client anyway, so it tries the next template before any member that works.
//!
//! # Terms
//!
//! - No leader *for long* means that for 60 s no member has led or followed, as far as the operator can tell.
//! - In step 3, an *outage* is no leader for long. Step 2 also counts it as one if no member leads and the dead members keep
//!   running out of memory, because their short elections would restart those 60 s.

use std::cmp::Reverse;

use k8s_openapi::jiff::Timestamp;
use zk_crd::{APPROVE, PAUSE, Phase, Reason};
use zk_member_api::Role;

use super::bootstrap::Bootstrap;
use super::gate::{self, GateClosed};
use super::handover::{Handover, hand_over};
use super::outcome::SubReconciler;
use super::rollout_state::Rollout;
use super::{migration, sessions};
use crate::membership::MemberId;
use crate::observation::observed::{Observed, Process};
use crate::observation::view::{EnsembleView, Leadership, MemberHealth, MemberView};
use crate::planner_memory::Ensemble;
use crate::revision::Revision;
use crate::step::Step;
use crate::template::transition::TransitionStage;

/// Members that run restart in this order, from the one that the ensemble needs least to the leader.
///
/// A member that the leader does not count as synced takes no part, whatever the cause, so it comes before every member that
/// the leader counts. That also limits how many members are down because of the operator if the template changes during a
/// restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RestartOrder {
    /// It does not answer, and the leader does not count it.
    SilentAndNotCounted,
    /// It has not joined, and the leader does not count it.
    NotJoinedAndNotCounted,
    /// It does not answer the operator, but the leader counts it, so it may be part of the quorum.
    Silent,
    /// The leader counts it, but it has not joined, for example because it lags.
    NotJoined,
    Observer,
    Follower,
    /// Its volume ties it to a node that takes no new pod. It could not come back, so the gate refuses its restart. It comes late
    /// so that the others prove the template. Then a user can uncordon the node, or have the member moved to a new volume, which
    /// `relocation.rs` allows during a rollout only with a proven template.
    TiedToNode,
    /// Its restart costs an election. If it came earlier, an outdated member could win that election and cause another.
    Leader,
}

impl RestartOrder {
    fn of(member: &MemberView<'_>, view: &EnsembleView<'_>, observed: &Observed) -> Self {
        if member.leads() {
            return Self::Leader;
        }

        let is_counted = view.counted(member.id);
        let is_tied = observed.volume_limits.tied.contains(&member.id);
        match member.health {
            MemberHealth::Joined if is_tied => Self::TiedToNode,
            MemberHealth::Joined if member.voter => Self::Follower,
            MemberHealth::Joined => Self::Observer,
            MemberHealth::NotJoined if is_counted => Self::NotJoined,
            MemberHealth::NotJoined => Self::NotJoinedAndNotCounted,
            MemberHealth::Silent if is_counted => Self::Silent,
            MemberHealth::Silent
            | MemberHealth::Terminating
            | MemberHealth::Dead
            | MemberHealth::Lost
            | MemberHealth::Missing => Self::SilentAndNotCounted,
        }
    }
}

/// Members that their present template may have broken restart before all others, in this order.
///
/// The template may keep a stuck member from the leader, and its resync closes the gate for the others, except orphans and stuck
/// members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    StuckOrphan,
    StuckWithProvenTarget,
    Orphan,
    /// An unproven template goes to an orphan first.
    StuckWithUnprovenTarget,
    Normal,
}

impl Urgency {
    /// `member` comes from `candidates_in_order`, which leaves out each fenced member and each resync that is not stuck. So
    /// `is_fenced_or_resyncing()` is true here only for a stuck resync.
    fn of(member: &MemberView<'_>, view: &EnsembleView<'_>) -> Self {
        let is_stuck = member.is_fenced_or_resyncing();
        let is_orphan = view.is_orphan(member);
        match (is_stuck, is_orphan) {
            (true, true) => Self::StuckOrphan,
            (true, false) if view.proven() => Self::StuckWithProvenTarget,
            (false, true) => Self::Orphan,
            (true, false) => Self::StuckWithUnprovenTarget,
            (false, false) => Self::Normal,
        }
    }
}

/// The candidate with the lowest rank restarts next. Each field breaks the ties of those above it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RestartRank {
    urgency: Urgency,
    order: RestartOrder,
    /// A member to which the platform sends no clients comes first.
    gets_clients: bool,
    /// The largest lag comes first. An unknown lag counts as the largest.
    lag: Reverse<i64>,
    id: MemberId,
}

/// Decides the next step of the rollout, or what it waits for.
pub(crate) fn decide(
    ensemble: &Ensemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    now: Timestamp,
) -> Rollout {
    let planner = RolloutPlanner { ensemble, view, observed, now };
    let rollout = planner.next_step();
    let rollout = planner.without_data_loss(rollout);
    planner.report_if_overdue(rollout)
}

/// The revision from which a missing or new member is created.
pub(crate) fn revision_for_missing<'a>(
    ensemble: &'a Ensemble,
    view: &'a EnsembleView<'a>,
    observed: &'a Observed,
    now: Timestamp,
) -> &'a Revision {
    let planner = RolloutPlanner { ensemble, view, observed, now };
    planner.fallback().map_or(&view.target, |fallback| fallback.revision)
}

/// An earlier revision that missing members get in place of the target.
#[derive(Clone, Copy)]
struct Fallback<'a> {
    revision: &'a Revision,
    /// Why: the rollout is stalled or paused, or it progresses with an unproven template.
    phase: Phase,
}

/// Why no further member may get the target revision. The phase is then `Stalled`.
struct TargetFault {
    member: MemberId,
    message: String,
    blocked_by: Option<Reason>,
}

impl From<TargetFault> for Rollout {
    fn from(fault: TargetFault) -> Self {
        Self { blocked_by: fault.blocked_by, ..Self::idle(Phase::Stalled, Some(fault.member), fault.message) }
    }
}

/// The input of the rollout's decisions in one reconcile.
struct RolloutPlanner<'a> {
    ensemble: &'a Ensemble,
    view: &'a EnsembleView<'a>,
    observed: &'a Observed,
    now: Timestamp,
}

impl<'a> RolloutPlanner<'a> {
    fn next_step(&self) -> Rollout {
        if self.ensemble.reconciliation_paused() {
            let message = format!("the operator takes no steps while the annotation {PAUSE} is \"true\"");
            return Rollout::idle(Phase::Paused, None, message);
        }
        if self.observed.hibernates(self.ensemble) {
            let message = "no member is started while spec.hibernate is true";
            return Rollout::idle(Phase::Hibernating, None, message);
        }
        if let Some(why) = self.view.hold() {
            return Rollout {
                blocked_by: Some(Reason::ServerTooOld),
                ..Rollout::idle(Phase::Stalled, None, why)
            };
        }
        if self.observed.membership.is_none() {
            return self.bootstrap();
        }

        // Missing members come back even under `spec.rollout.paused` and with a faulty target, which only hold back the new
        // template. The pause annotation above is stronger: it stops the whole operator.
        if let Some(rollout) = self.start_missing() {
            return rollout.owned_by(SubReconciler::DownMembers);
        }
        if !self.has_outdated_members() {
            return self.finish();
        }

        if self.ensemble.spec.rollout.paused {
            let message = "no member is restarted while spec.rollout.paused is true";
            return Rollout::idle(Phase::Paused, None, message);
        }
        if let Some((reason, why)) = self.secrets_obstacle() {
            return Rollout { blocked_by: Some(reason), ..Rollout::waiting(None, why) };
        }
        if let Some(why) = self.observed.trust_obstacle(TransitionStage::of(&self.view.target)) {
            return Rollout::waiting(None, why);
        }
        if let Some(fault) = self.target_fault() {
            return fault.into();
        }

        if let Some(rollout) = self.replace_dead() {
            return rollout.owned_by(SubReconciler::DownMembers);
        }
        if let Some(rollout) = sessions::wait(self.ensemble, self.view, self.observed, self.now) {
            return rollout;
        }
        self.restart_next()
    }

    /// The first start of an ensemble, with its own data or with that of a migration.
    fn bootstrap(&self) -> Rollout {
        let Self { ensemble, view, observed, now } = *self;
        if let Some((reason, why)) = self.secrets_obstacle() {
            return Rollout { blocked_by: Some(reason), ..Rollout::idle(Phase::Bootstrapping, None, why) };
        }

        let next = match ensemble.spec.old_ensemble() {
            Some(old) => migration::decide(ensemble, old, view, observed, now),
            None => Bootstrap { ensemble, view, observed, now }.next(),
        };
        let rollout = match next {
            Ok(steps) => Rollout::action(Phase::Bootstrapping, steps, &view.names),
            Err(why) => {
                let refusal = observed.refusals.get(&view.target);
                let why = refusal.map_or(why, |refusal| refusal.describe(&view.names));
                let blocked_by = refusal.map(|_| Reason::PodRefused);
                Rollout { blocked_by, ..Rollout::idle(Phase::Bootstrapping, None, why) }
            }
        };
        rollout.owned_by(SubReconciler::Bootstrap)
    }

    // Step 1: members that are missing.

    /// Creates all missing members at once. That cannot reduce the number of members that serve.
    fn start_missing(&self) -> Option<Rollout> {
        let missing = self.view.ids(|member| member.health == MemberHealth::Missing);
        let first = *missing.first()?;

        let fallback = self.fallback();
        let revision = fallback.map_or(&self.view.target, |fallback| fallback.revision);
        if let Some(refusal) = self.observed.refusals.get(revision) {
            let message = refusal.describe(&self.view.names);
            return Some(TargetFault { member: first, message, blocked_by: Some(Reason::PodRefused) }.into());
        }

        let phase = fallback.map(|fallback| fallback.phase);
        let reason = match phase {
            Some(Phase::Stalled) => "it needs to be started, and the rollout stalled",
            Some(Phase::Paused) => "it needs to be started, and the rollout is paused",
            Some(_) => "it needs to be started, and no member joined at a later revision yet",
            None => "it needs to be started",
        };
        let steps = missing
            .into_iter()
            .map(|member| Step::Start { member, revision: revision.clone(), reason: reason.to_owned() })
            .collect();
        Some(Rollout::action(phase.unwrap_or(Phase::Progressing), steps, &self.view.names))
    }

    /// The earlier revision for missing members: the last completed one, or else one that a member has joined with.
    ///
    /// The loss of a member should neither continue a rollout that is held back, nor give a second member an unproven template.
    /// But missing members have to come back. So the result is None, and they all get the target, also if no earlier revision is
    /// usable or the platform refuses to create a member from it.
    fn fallback(&self) -> Option<Fallback<'a>> {
        let phase = if self.target_fault().is_some() {
            Phase::Stalled
        } else if self.ensemble.spec.rollout.paused {
            Phase::Paused
        } else if !self.view.proven() {
            Phase::Progressing
        } else {
            return None;
        };
        // A revision is usable if its TLS settings let a member connect to the others.
        let revision = self.view.fallback()?;

        // Only the refusal of a member of the configuration rules this revision out as the fallback. A new member that scaling adds
        // can wait, and a quota that refuses it may have room for a missing one.
        let refusal = self.observed.refusals.get(revision);
        let is_refused = refusal.is_some_and(|refusal| self.view.member(refusal.member).is_some());
        if is_refused || *revision == self.view.target {
            return None;
        }
        Some(Fallback { revision, phase })
    }

    // Step 2: outdated members whose processes have ended.

    /// Replaces dead members without a gate, so that a corrected template can repair the members that a faulty one stopped.
    /// None, which gives step 3 its turn, if no outdated member is dead, or if an orphan that runs is to try the template first.
    fn replace_dead(&self) -> Option<Rollout> {
        let dead: Vec<&MemberView<'_>> =
            self.members().filter(|member| member.outdated && member.health == MemberHealth::Dead).collect();
        if dead.is_empty() {
            return None;
        }

        // A member that is stopping comes back with the target revision, so it already is the member that tries the template.
        if let Some(stopping) = self.first_with(MemberHealth::Terminating) {
            return Some(Rollout::waiting(Some(stopping.id), "waiting for a member to stop"));
        }
        if let Some(starting) = self.members_at_target().find(|member| !answers(member)) {
            let message = format!("{starting} has yet to show that revision {} starts", self.view.target);
            return Some(Rollout::waiting(Some(starting.id), message));
        }

        if self.view.proven() {
            return Some(self.restart_dead(&dead));
        }
        self.try_template_on_dead(&dead)
    }

    /// Gives an unproven template to one of `dead`. In an outage, once a member has the template, all of `dead` that are due get
    /// it. The caller has checked that each member with the template answers.
    fn try_template_on_dead(&self, dead: &[&MemberView<'_>]) -> Option<Rollout> {
        let first_dead = dead.first().map(|member| member.id);
        let trial_member = self.members_at_target().next();

        // Without a leader no member can join. So in an outage a template counts as working when its member answers.
        let is_outage = self.is_leaderless_for_long() || self.is_starved_of_memory(dead);
        if !is_outage {
            if self.view.leader().is_none() {
                return Some(Rollout::waiting(
                    first_dead,
                    "dead members must wait: no member that answers leads",
                ));
            }
            if let Some(member) = trial_member {
                let message =
                    format!("{member} has yet to show that it joins at revision {}", self.view.target);
                return Some(Rollout::waiting(Some(member.id), message));
            }
        }

        // Orphans come first, even if they run. Step 3 restarts those.
        let (mut chosen, others): (Vec<&MemberView<'_>>, Vec<&MemberView<'_>>) =
            dead.iter().partition(|member| self.view.is_orphan(member));
        if chosen.is_empty() && self.view.has_orphans() {
            return None;
        }

        // A member whose process ended only once (`awaits_restart`) is likely to come back with its present template.
        chosen.extend(others.into_iter().filter(|member| !member.awaits_restart()));
        if chosen.is_empty() {
            let message = "waiting for the platform to restart a member whose process ended once";
            return Some(Rollout::waiting(first_dead, message));
        }

        if trial_member.is_none() {
            chosen.truncate(1);
        }
        Some(self.restart_dead(&chosen))
    }

    fn restart_dead(&self, dead: &[&MemberView<'_>]) -> Rollout {
        let reason = "it does not run, and has an old revision";
        self.progressing(dead.iter().filter_map(|member| restart_step(member, None, reason)))
    }

    /// Whether no member leads, and each of `dead` has ended repeatedly, last for lack of memory. Such members may elect a leader
    /// for a moment after each start. So neither a long time without a leader nor a settled quorum would ever come.
    ///
    /// `view.may_serve()` is true if there may be a leader that the operator cannot reach: a member says that it follows one,
    /// or a voter does not answer although the platform reports it as ready. That is not taken for an outage.
    fn is_starved_of_memory(&self, dead: &[&MemberView<'_>]) -> bool {
        let all_killed = dead.iter().all(|member| {
            member.restarts() > 1 && member.observed.is_some_and(|pod| pod.oom_killed_at.is_some())
        });
        matches!(self.view.leadership, Leadership::None) && !self.view.may_serve() && all_killed
    }

    // Step 3: outdated members that run.

    /// Restarts the next member, if it may stop now. An unproven template needs no check here: the gate stays closed until the
    /// member that has it serves.
    fn restart_next(&self) -> Rollout {
        let candidates = self.candidates_in_order();
        let Some(next) = candidates.first() else {
            return self.wait_for_candidate();
        };

        if let Some(rollout) = self.restart_in_outage(&candidates) {
            return rollout;
        }

        let verdict = gate::may_restart_in_place(self.ensemble, self.view, self.observed, next.id, self.now);
        if let Err(closed) = verdict {
            let awaited = closed.member().unwrap_or(next.id);
            let mut rollout = Rollout::waiting(Some(awaited), self.must_wait(next.id, &closed));
            // `storage.rs` may then restart a member to grow its disk, although the rollout is not complete.
            rollout.waits_for_disk = matches!(closed, GateClosed::DiskPressure(_));
            return rollout;
        }

        if next.leads() {
            return self.restart_leader(next);
        }
        self.restart(next, None)
    }

    /// The outdated members that run, the next to restart first. A member that is fenced or resyncs is left alone, unless its
    /// resync is stuck.
    fn candidates_in_order(&self) -> Vec<&'a MemberView<'a>> {
        let mut candidates: Vec<&MemberView<'_>> = self
            .members()
            .filter(|member| member.outdated && member.health >= MemberHealth::Silent)
            .filter(|member| !member.is_fenced_or_resyncing() || member.stuck(self.deadline_seconds()))
            .collect();

        candidates.sort_by_key(|member| RestartRank {
            urgency: Urgency::of(member, self.view),
            order: RestartOrder::of(member, self.view, self.observed),
            gets_clients: member.unready().is_none(),
            lag: Reverse(member.lag.unwrap_or(i64::MAX)),
            id: member.id,
        });
        candidates
    }

    /// Says what the rollout waits for while members are outdated and none of them can restart.
    fn wait_for_candidate(&self) -> Rollout {
        const STOPPING: &str = "waiting for a member to stop";

        if let Some(member) = self.members().find(|member| member.outdated && member.is_fenced_or_resyncing())
        {
            return Rollout::waiting(
                Some(member.id),
                self.must_wait(member.id, &GateClosed::FencedOrResyncing(member.id)),
            );
        }
        if let Some(stopping) = self.first_with(MemberHealth::Terminating) {
            return Rollout::waiting(Some(stopping.id), STOPPING);
        }
        if let Some(lost) = self.first_with(MemberHealth::Lost) {
            let message = lost.lost(self.ensemble).unwrap_or_else(|| STOPPING.to_owned());
            return Rollout::waiting(Some(lost.id), message);
        }
        Rollout::waiting(None, STOPPING)
    }

    /// Restarts a member without the gate. Without a leader or follower for long, there is no service to protect, and the gate
    /// would never open. So members that take no part get the new template, one at a time, and each only after the last one
    /// answers.
    fn restart_in_outage(&self, candidates: &[&MemberView<'_>]) -> Option<Rollout> {
        if !matches!(self.view.leadership, Leadership::None) || !self.is_leaderless_for_long() {
            return None;
        }

        let is_stopping = self.first_with(MemberHealth::Terminating).is_some();
        let is_starting = self.members_at_target().any(|member| !answers(member));
        if is_stopping || is_starting {
            return None;
        }

        let idle = candidates.iter().find(|member| match member.server_status() {
            // A member with copied files is `Unusable` while it waits for the reports of all voters, also of those that are
            // damaged or stuck in a resync. An old template may be what keeps those reports from it.
            Some(status) => matches!(status.role, Role::Looking | Role::Unusable),
            // The member does not answer, so the platform's report counts, as in `History::leaderless_for_long`.
            None => !member.server_ready(),
        })?;
        let reason = "there has been no leader for long, and it takes no part";
        Some(self.progressing(restart_step(idle, None, reason)))
    }

    /// Asks the leader to hand over. If that works, a later reconcile finds an outdated follower and restarts it as such.
    fn restart_leader(&self, leader: &MemberView<'_>) -> Rollout {
        let target = &self.view.target;
        let is_approved = self.ensemble.annotation(APPROVE) == Some(target.as_str());
        // A supervised rollout waits before the leader until a user approves this very revision.
        if self.ensemble.spec.rollout.supervised && !is_approved {
            let message = format!("to restart the leader, {leader}, set the annotation {APPROVE}={target}");
            return Rollout::idle(Phase::AwaitingApproval, Some(leader.id), message);
        }

        // The gate is open, so only a single voter has no successor.
        let Some(successor) = self.successor_of(leader.id) else {
            return self.restart(leader, None);
        };

        let reason = with_old_revision(LEADER_LAST, leader);
        match hand_over(self.ensemble, leader.id, successor, &reason, self.now) {
            Handover::Ask(step) => self.progressing([step]),
            Handover::Asked => {
                let message = format!("{leader} hands over to {}", self.view.names.of(successor));
                Rollout::waiting(Some(leader.id), message)
            }
            // The leader was asked several times and still leads. It gets another chance to resign while it drains, which is the
            // orderly shutdown before its process ends.
            Handover::Ineffective => self.restart(leader, Some(successor)),
        }
    }

    /// The best of the followers that have joined: one with free disk space, and then the one with the longest log.
    fn successor_of(&self, leader: MemberId) -> Option<MemberId> {
        self.members()
            .filter(|member| member.voter && member.id != leader && member.health == MemberHealth::Joined)
            .max_by_key(|member| member.rank_as_successor())
            .map(|member| member.id)
    }

    fn restart(&self, member: &MemberView<'_>, successor: Option<MemberId>) -> Rollout {
        self.progressing(restart_step(member, successor, &restart_reason(member, successor)))
    }

    // The end of a rollout, and what stalls it.

    /// The state of the rollout when no member is outdated. It is complete once all members have served at the same time.
    fn finish(&self) -> Rollout {
        if let Some(fault) = self.failing_member() {
            return fault.into();
        }

        let target = &self.view.target;
        if !self.was_completed()
            && let Some(member) = self.members().find(|member| !member.serves())
        {
            let state = match member.unready() {
                Some(why) if member.health == MemberHealth::Joined => format!("is not ready: {why}"),
                _ => "has yet to join".to_owned(),
            };
            let message = format!("{member} runs revision {target} and {state}");
            return Rollout::waiting(Some(member.id), member.lost(self.ensemble).unwrap_or(message));
        }

        // A new operator may have a newer template, which this ensemble does not get yet. The message then says why.
        let delay = self.observed.upgrade_delay.as_ref();
        let upgrade_delay =
            delay.map(|delay| format!("; {}", delay.describe(self.ensemble))).unwrap_or_default();
        Rollout::idle(Phase::Complete, None, format!("every member runs revision {target}{upgrade_delay}"))
    }

    /// Why no further member may get the target revision: the data does not fit into its memory limit, a member fails with it,
    /// or the platform refuses it.
    fn target_fault(&self) -> Option<TargetFault> {
        if let Some(too_small) = &self.view.too_small {
            return Some(TargetFault {
                member: too_small.member,
                message: too_small.message.clone(),
                blocked_by: None,
            });
        }
        if let Some(fault) = self.failing_member() {
            return Some(fault);
        }

        let refusal = self.observed.refusals.get(&self.view.target)?;
        let message = refusal.describe(&self.view.names);
        Some(TargetFault { member: refusal.member, message, blocked_by: Some(Reason::PodRefused) })
    }

    /// The first member that fails at the target revision. After a completed rollout, the template is no longer suspected.
    fn failing_member(&self) -> Option<TargetFault> {
        const REMEDY: &str = "if the template is the cause, correct or undo the last change of the spec";

        if !self.has_outdated_members() && self.was_completed() {
            return None;
        }

        self.members().filter(|member| self.may_fail_from_template(member)).find_map(|member| {
            let what = self.failure_of(member)?;
            let message = format!("{member} fails at revision {}: {what}; {REMEDY}", self.view.target);
            Some(TargetFault { member: member.id, message, blocked_by: None })
        })
    }

    /// Whether the member has the target revision and does not serve, and nothing but the template is known to explain that.
    fn may_fail_from_template(&self, member: &MemberView<'_>) -> bool {
        // A member that is fenced or resyncs takes no part on purpose. A template is not the cause of unusable data.
        if member.outdated || member.is_fenced_or_resyncing() || member.unusable() {
            return false;
        }

        match member.health {
            MemberHealth::Dead | MemberHealth::Silent => true,
            // Without a leader no member can join, whatever its template.
            MemberHealth::NotJoined => self.view.leader().is_some(),
            MemberHealth::Joined => member.unready().is_some(),
            MemberHealth::Missing | MemberHealth::Lost | MemberHealth::Terminating => false,
        }
    }

    /// How a member that does not serve has failed. None while it may only need more time.
    fn failure_of(&self, member: &MemberView<'_>) -> Option<String> {
        let pod = member.observed?;
        if let Process::Failed { detail } = &pod.process {
            // The pod waits for the one node that can use its volume (`tied`), so it has not run this template.
            let awaits_node = pod.node.is_none() && self.observed.volume_limits.tied.contains(&member.id);
            return if awaits_node { None } else { Some(detail.clone()) };
        }

        let deadline = self.deadline_seconds();
        let has_slow_disk = member.server_status().is_some_and(|status| status.disk_slow);
        let what = if member.health == MemberHealth::Joined {
            format!("it is not ready: {}", member.unready().unwrap_or_default())
        } else if has_slow_disk {
            // This names the slow disk. Such a member gets the whole deadline, even if its process has ended before.
            member.why_not_joined()?.to_owned()
        } else if pod.restarts > 0 {
            // A crash counts at once, like `Process::Failed` above. The other cases count only after the deadline.
            return Some("its process ended by itself and it has not rejoined since".to_owned());
        } else {
            format!("it did not rejoin within {deadline} s")
        };

        let is_overdue = self.now.duration_since(pod.created_at).as_secs() > deadline;
        is_overdue.then_some(what)
    }

    // Checks of the result.

    /// Removes the restarts that would delete data that no quorum of the others has. Kubernetes keeps a deleted PVC only for as
    /// long as its pod exists, so the restart of such a member deletes its volume. The check also covers dead members, which pass
    /// no gate.
    fn without_data_loss(&self, rollout: Rollout) -> Rollout {
        let Some((id, closed)) = rollout.steps.iter().find_map(|step| self.data_at_risk(step)) else {
            return rollout;
        };

        let mut steps = rollout.steps;
        steps.retain(|step| self.data_at_risk(step).is_none());
        if steps.is_empty() {
            return Rollout::waiting(Some(id), self.must_wait(id, &closed));
        }
        Rollout::action(rollout.phase, steps, &self.view.names).owned_by(rollout.reconciler)
    }

    /// The member whose data `step` would delete, with the reason.
    fn data_at_risk(&self, step: &Step) -> Option<(MemberId, GateClosed)> {
        let Step::Restart { member: id, .. } = step else { return None };
        let closed = gate::keeps_data(self.view, self.observed, self.view.member(*id)?).err()?;
        Some((*id, closed))
    }

    /// Reports a rollout as stalled if members are outdated, and for longer than the deadline it has only been `Waiting` or
    /// repeated a restart. A pause and the wait for a user's approval do not count. Only the phase and the message change, so
    /// unlike after [`Self::target_fault`], the rollout takes its next step as soon as it can.
    fn report_if_overdue(&self, rollout: Rollout) -> Rollout {
        let before = &self.ensemble.memory.rollout;
        let Some(progressed_at) = before.progressed_at else { return rollout };
        if before.revision != self.view.target || !self.has_outdated_members() {
            return rollout;
        }

        let deadline = self.deadline_seconds();
        let is_overdue = self.now.duration_since(progressed_at).as_secs() > deadline;
        // The platform may refuse a restart again and again, so the step alone is no progress.
        let is_waiting = rollout.phase == Phase::Waiting || rollout.retries(before);
        if !is_overdue || !is_waiting {
            return rollout;
        }

        let message = format!("no progress for more than {deadline} s: {}", rollout.message);
        Rollout { phase: Phase::Stalled, message, blocked_by: None, ..rollout }
    }

    // Queries.

    fn members(&self) -> std::slice::Iter<'a, MemberView<'a>> {
        self.view.members.iter()
    }

    /// The members that have the target revision and can show whether it works. One that is `Lost` cannot, so nothing waits for
    /// it.
    fn members_at_target(&self) -> impl Iterator<Item = &'a MemberView<'a>> {
        self.members().filter(|member| !member.outdated && member.health != MemberHealth::Lost)
    }

    fn first_with(&self, health: MemberHealth) -> Option<&'a MemberView<'a>> {
        self.members().find(|member| member.health == health)
    }

    fn has_outdated_members(&self) -> bool {
        self.members().any(|member| member.outdated)
    }

    /// Whether the rollout to the target revision was completed once, according to the last status.
    fn was_completed(&self) -> bool {
        let before = &self.ensemble.memory.rollout;
        before.revision == self.view.target && before.completed_at.is_some()
    }

    fn is_leaderless_for_long(&self) -> bool {
        self.observed.history.leaderless_for_long(self.view, self.now)
    }

    /// Why no member can start with the target: a Secret that it needs is missing, or has no usable certificate.
    fn secrets_obstacle(&self) -> Option<(Reason, String)> {
        self.observed.secrets_obstacle(self.ensemble, TransitionStage::of(&self.view.target))
    }

    fn deadline_seconds(&self) -> i64 {
        i64::from(self.ensemble.spec.rollout.progress_deadline_seconds)
    }

    fn progressing(&self, steps: impl IntoIterator<Item = Step>) -> Rollout {
        Rollout::action(Phase::Progressing, steps.into_iter().collect(), &self.view.names)
    }

    fn must_wait(&self, id: MemberId, closed: &GateClosed) -> String {
        format!("{} must wait: {}", self.view.names.of(id), closed.describe(&self.view.names, id))
    }
}

fn answers(member: &MemberView<'_>) -> bool {
    matches!(member.health, MemberHealth::NotJoined | MemberHealth::Joined)
}

/// The step that restarts the member. None if it does not exist.
fn restart_step(member: &MemberView<'_>, successor: Option<MemberId>, reason: &str) -> Option<Step> {
    let uid = member.observed?.uid.clone();
    Some(Step::Restart { member: member.id, uid, successor, reason: reason.to_owned() })
}

/// How the reason of a step for the leader begins.
const LEADER_LAST: &str = "the leader, last";

/// Tells the user why this member is next.
fn restart_reason(member: &MemberView<'_>, successor: Option<MemberId>) -> String {
    let what = match member.health {
        MemberHealth::Silent => "it does not answer".to_owned(),
        MemberHealth::NotJoined => "it takes no full part".to_owned(),
        MemberHealth::Joined if !member.voter => "an observer".to_owned(),
        MemberHealth::Joined if member.leads() => match successor {
            Some(_) => format!("{LEADER_LAST}; it did not hand over, and a successor is ready"),
            None => "the only voter".to_owned(),
        },
        MemberHealth::Joined => format!("a follower, {} behind", member.lag.unwrap_or_default()),
        MemberHealth::Missing | MemberHealth::Lost | MemberHealth::Dead | MemberHealth::Terminating => {
            "it is down".to_owned()
        }
    };
    with_old_revision(&what, member)
}

fn with_old_revision(what: &str, member: &MemberView<'_>) -> String {
    let revision = member.revision().map(ToString::to_string).unwrap_or_default();
    format!("{what}; it runs the old revision {revision}")
}
