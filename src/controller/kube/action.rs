//! Carries out the steps of a plan. A step is a single change, such as the restart of one member. The planner (`zk-plan`) has
//! decided from an observation of the objects and the members that each step is safe.
//!
//! There are three ways to carry out a step:
//!
//! - A request to the API server restarts a member, records the membership, or changes a volume.
//! - An *admin action*, which is a request to the member's admin server, does what only the member can do, such as to resign.
//! - Nothing is left to do for the start or the removal of a pod. The objects were applied before, so the StatefulSet does it.
//!
//! A step ends as `Done`, as `Later` if it is *refused* (by a member, by a disruption budget, or for a stale observation), or as
//! `Soon` if it only has to wait a moment. The planner asks for a step in each reconcile until it sees the effect. So a refused
//! step, except `Resign`, is retried after a growing pause. An event reports a result once while it stays the same, and a lasting
//! refusal once more as a warning. `Soon` has no event, and each restart has its own.

use std::time::Instant;

use hyper::StatusCode;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use tracing::{debug, warn};
use zk_plan::status::wording::sentence;
use zk_plan::template::objects::{
    Component, DesiredState, MembershipRecord, grace_seconds, selector_text, stateful_set_name,
};
use zk_plan::{MemberId, Names, POD_ADMIN_PORT, Plan, Step};
use zk_probe::{AdminAction, ProbeError};

use super::context::{StepContext, StepOutcome};
use super::events::Event;
use super::evict::{StopOutcome, delete, evict};
use super::observation::ClusterObservation;
use super::reconcile::desired_state;
use super::{Error, templates};

/// A step that is refused this often in a row gets a warning. Fewer refusals are usual: a disruption budget, for example,
/// learns of a ready pod with a delay.
const REFUSALS_BEFORE_WARNING: u32 = 4;

impl StepContext<'_> {
    /// Carries out one step.
    ///
    /// # Errors
    /// The API server refused. The next reconcile finds the remaining work.
    pub(super) async fn step(
        &mut self,
        step: &Step,
        plan: &Plan,
        observation: &ClusterObservation,
    ) -> Result<StepOutcome, Error> {
        // The planner itself counts how often it asks a leader to resign, so that step has no backoff.
        let backs_off = !matches!(step, Step::Resign { .. });

        // The pause must have ended by the time of the observation. The reconcile reads the objects from the API server only if a
        // step is due by then, so a step that has become due since would rest on cached objects.
        if backs_off && let Some(why) = self.retries.waits(step.key(), observation.at) {
            return Ok(StepOutcome::Later(why.to_owned()));
        }

        let outcome = match step {
            Step::Record { members, begun, .. } => {
                // `begun`: a quorum has had a history. From then on, only a recovery that a user asks for lets a member begin
                // without data.
                let record = Some(MembershipRecord { members: members.clone(), begun: *begun });
                let desired = DesiredState { record, ..desired_state(plan, observation) };
                self.apply(&desired.members_manifest(), observation).await?;
                StepOutcome::Done
            }
            Step::Restart { member, uid, successor, reason } => {
                let outcome = self.restart(plan, observation, *member, uid, *successor, reason).await?;
                // `restart` sends its own event, so only a refusal is left to report.
                if !matches!(outcome, StepOutcome::Later(_)) {
                    return Ok(outcome);
                }
                outcome
            }
            // Both delete the pod and the volumes of a member. `Move` is for a healthy member, whose pod is evicted first.
            Step::Replace { member, uid, .. } => self.replace(observation, *member, uid).await?,
            Step::Move { member, uid, .. } => self.relocate(observation, *member, uid).await?,
            Step::Reschedule { member, node } => self.reschedule(observation, *member, node).await?,
            Step::Expand { member, bytes, .. } => self.expand(observation, *member, *bytes).await?,
            _ => self.delegate(step, observation).await,
        };

        self.report(step, &outcome, observation).await;
        Ok(outcome)
    }

    /// Carries out a step that is the work of a member or of its StatefulSet.
    async fn delegate(&self, step: &Step, observation: &ClusterObservation) -> StepOutcome {
        let Some((member, action)) = zk_probe::action_for(step) else {
            // The StatefulSet creates or removes the pod, because the objects were applied before.
            return StepOutcome::Done;
        };

        match self.send_action(observation, member, &action).await {
            Ok(()) => StepOutcome::Done,
            // The message leaves out the step's reason, which may contain a time. So the same refusal has the same text.
            Err(refusal) => {
                StepOutcome::Later(format!("cannot {}: {refusal}{}", action.name(), remedy(&refusal)))
            }
        }
    }

    /// Records the outcome of `step` for its backoff, and sends an event if the outcome is news. `Soon` leaves no trace.
    async fn report(&mut self, step: &Step, outcome: &StepOutcome, observation: &ClusterObservation) {
        let (reason, note) = match outcome {
            StepOutcome::Done => (event_reason(step), step.describe(&self.names(observation))),
            StepOutcome::Later(why) => ("StepRefused", why.clone()),
            StepOutcome::Soon => return,
        };
        let is_refused = matches!(outcome, StepOutcome::Later(_));
        let has_changed = self.retries.record(step.key(), &note, is_refused, Instant::now());

        // Members of a new ensemble, which has no recorded membership yet, refuse until they find each other. The status says so,
        // and the user need not act.
        if is_refused && matches!(step, Step::Initialize { .. }) && observation.observed.membership.is_none()
        {
            return;
        }

        // An unchanged refusal is reported a second time when it becomes a warning.
        let refusals = self.retries.refusals(step.key());
        if has_changed || refusals == REFUSALS_BEFORE_WARNING {
            let warning = refusals >= REFUSALS_BEFORE_WARNING;
            let pod = step.member().and_then(|id| observation.pods.get(&id));
            let event = Event { warning, reason, note: &sentence(&note), pod };
            self.cluster.tell(self.ensemble, event).await;
        }
    }

    /// Stops the pod of `member` that has this UID. The StatefulSet then creates a new one. With a `successor`, the member is
    /// the leader, and is asked to hand over to that member first.
    async fn restart(
        &self,
        plan: &Plan,
        observation: &ClusterObservation,
        member: MemberId,
        uid: &str,
        successor: Option<MemberId>,
        reason: &str,
    ) -> Result<StepOutcome, Error> {
        // Without a pod there is nothing to stop: the StatefulSet creates the next one anyway.
        let Some(pod) = observation.pods.get(&member) else { return Ok(StepOutcome::Done) };
        if !self.set_has_planned_template(plan, Component::of(member)).await? {
            return Ok(StepOutcome::Soon);
        }
        // The request for the StatefulSet may have been so slow that the observation is too old.
        if let Some(why) = observation.expired() {
            return Ok(StepOutcome::Later(why));
        }

        if successor.is_some() {
            self.resign(observation, member, successor).await;
        }

        let name = pod.metadata.name.as_deref().unwrap_or_default();
        match self.stop_for_restart(plan, observation, member, name, uid).await? {
            StopOutcome::Stopping => {}
            // The new pod may exist already.
            StopOutcome::Gone => return Ok(StepOutcome::Soon),
            StopOutcome::Refused(why) => return Ok(self.must_wait(observation, member, &why)),
        }

        let note = format!(
            "Restarting {} at revision {}: {reason}",
            self.names(observation).of(member),
            plan.objects.revision
        );
        let event = Event { warning: false, reason: "MemberRestarting", note: &note, pod: Some(pod) };
        self.cluster.tell(self.ensemble, event).await;
        Ok(StepOutcome::Done)
    }

    /// Evicts the pod `name`, so that the disruption budget counts both this restart and the drain of a node. In two cases the
    /// budget would block a restart that is needed for a repair. The operator then deletes the pod.
    async fn stop_for_restart(
        &self,
        plan: &Plan,
        observation: &ClusterObservation,
        member: MemberId,
        name: &str,
        uid: &str,
    ) -> Result<StopOutcome, Error> {
        let grace = self.pod_grace_seconds();
        let pods: Api<Pod> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        let desired = desired_state(plan, observation);

        // The first case: a new member is still an observer. The budget protects its pod in the voters' StatefulSet, although it
        // has no vote, and only a restart may repair such a pod. While there is such a member, no budget holds up a restart,
        // whichever pod it stops.
        let has_future_voter =
            desired.members.observers.iter().any(|id| Component::of(*id) == Component::Voter);
        let outcome = evict(&pods, name, uid, grace).await?;
        if has_future_voter && matches!(outcome, StopOutcome::Refused(_)) {
            return Ok(delete(&pods, name, uid, grace).await?);
        }

        // The second case: the ensemble's own budget also refuses while a sidecar fails, or while another of more than three
        // voters has not joined. The planner has seen that a quorum remains, and only a restart may repair that member. Its
        // decision holds only if no other pod was evicted or deleted since. The budget needs all voters but one. With more than
        // three, that is stricter than a quorum, and with three it is the same. `has_unready_voter`: a voter's server is ready
        // and its pod is not, so the budget misses a vote that exists.
        let is_other_voter_down =
            plan.draft.members().iter().any(|row| row.voter && row.id != member.0 && !row.joined);
        let is_budget_too_strict =
            desired.has_unready_voter || (is_other_voter_down && desired.members.voters.len() > 3);
        // The API server names the budget only in its message. But it asks a budget only if no other one selects the pod.
        let is_refused_by_own_budget = matches!(outcome, StopOutcome::Refused(_))
            && observation.has_own_budget(self.ensemble.name(), member);
        if is_budget_too_strict
            && is_refused_by_own_budget
            && self.pods_are_as_observed(&pods, observation).await?
        {
            return Ok(delete(&pods, name, uid, grace).await?);
        }
        Ok(outcome)
    }

    /// Whether no pod of a member was evicted or deleted since the observation.
    async fn pods_are_as_observed(
        &self,
        pods: &Api<Pod>,
        observation: &ClusterObservation,
    ) -> Result<bool, Error> {
        let selector = ListParams::default().labels(&selector_text(self.ensemble.name(), None));
        let present = pods.list(&selector).await?;
        Ok(observation.pods.values().all(|before| present.iter().any(|pod| is_unchanged(before, pod))))
    }

    /// Whether a pod that is deleted now comes back with the template of the plan. The StatefulSet controller must have seen
    /// that template.
    async fn set_has_planned_template(&self, plan: &Plan, component: Component) -> Result<bool, Error> {
        let sets: Api<StatefulSet> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        let set = sets.get(&stateful_set_name(self.ensemble.name(), component)).await?;

        // `held` reads the revision, which is the name of a template, from the annotations of the set's pod template.
        let has_template = templates::held(&set).as_ref() == Some(&plan.objects.revision);
        let observed_generation = set.status.as_ref().and_then(|status| status.observed_generation);
        Ok(has_template && observed_generation >= set.metadata.generation)
    }

    /// Asks the leader to hand over before its pod stops. A leader that shuts down hands over too, but writers then wait longer.
    /// So a refusal does not stop the restart.
    async fn resign(&self, observation: &ClusterObservation, leader: MemberId, successor: Option<MemberId>) {
        let action = AdminAction::Resign { successor: successor.map(i64::from) };
        if let Err(error) = self.send_action(observation, leader, &action).await {
            warn!(namespace = self.namespace(), ensemble = self.ensemble.name(), %error, "the leader drains without having resigned");
        }
    }

    /// Stops a healthy member, and deletes its PVCs, so that it comes back with new volumes.
    async fn relocate(
        &self,
        observation: &ClusterObservation,
        member: MemberId,
        uid: &str,
    ) -> Result<StepOutcome, Error> {
        let Some(name) = observation.pods.get(&member).and_then(|pod| pod.metadata.name.as_deref()) else {
            return Ok(StepOutcome::Soon);
        };
        // A StatefulSet with outdated claim templates is about to be replaced. Only the new one creates PVCs with the new class and
        // size.
        if observation.sets.get(&Component::of(member)).is_none_or(|set| self.is_outgrown(set)) {
            return Ok(StepOutcome::Soon);
        }

        // The disruption budget decides first, because the deletion of the PVCs is final. But where no eviction can succeed,
        // `evict` deletes the pod without asking a budget.
        let pods: Api<Pod> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        match evict(&pods, name, uid, self.pod_grace_seconds()).await? {
            StopOutcome::Stopping => {
                self.delete_pvcs(name, observation).await?;
                Ok(StepOutcome::Done)
            }
            StopOutcome::Gone => Ok(StepOutcome::Soon),
            StopOutcome::Refused(why) => Ok(self.must_wait(observation, member, &why)),
        }
    }

    /// Sends `action` to the admin server of `member`, and waits for the result.
    pub(super) async fn send_action(
        &self,
        observation: &ClusterObservation,
        member: MemberId,
        action: &AdminAction,
    ) -> Result<(), Error> {
        let token = observation.token.as_deref().unwrap_or_default();
        let host = observation.host(member).unwrap_or_default();
        let tls = self.member_tls(observation, member).await?;

        let answer = zk_probe::action(host, POD_ADMIN_PORT, tls.as_ref(), token, action)
            .await
            .map_err(|source| Error::Action { pod: self.names(observation).of(member), source })?;
        debug!(namespace = self.namespace(), ensemble = self.ensemble.name(), member = member.0, action = action.name(), %answer, "admin action done");
        Ok(())
    }

    /// Returns the grace period of the present resource. The pod may have been created with a shorter one.
    fn pod_grace_seconds(&self) -> u32 {
        u32::try_from(grace_seconds(self.ensemble)).unwrap_or_default()
    }

    fn must_wait(&self, observation: &ClusterObservation, member: MemberId, why: &str) -> StepOutcome {
        StepOutcome::Later(format!("{} must wait: {why}", self.names(observation).of(member)))
    }

    fn names(&self, observation: &ClusterObservation) -> Names {
        observation.observed.layout.names(self.ensemble.name())
    }
}

/// Whether both are the same pod, and its deletion has not begun in between.
fn is_unchanged(before: &Pod, after: &Pod) -> bool {
    before.metadata.uid == after.metadata.uid
        && before.metadata.deletion_timestamp.is_some() == after.metadata.deletion_timestamp.is_some()
}

/// Returns what the user can do about the refusal of a member, after a semicolon.
fn remedy(refusal: &Error) -> &'static str {
    match refusal {
        Error::Action {
            source: ProbeError::Status { status: StatusCode::INSUFFICIENT_STORAGE, .. }, ..
        } => "; raise spec.storage.size",
        _ => "",
    }
}

/// Returns the reason of the event for a step.
fn event_reason(step: &Step) -> &'static str {
    match step {
        Step::Record { begun: false, .. } => "MembersRecorded",
        Step::Record { begun: true, .. } => "Bootstrapped",
        Step::Start { .. } => "MemberStarting",
        Step::Restart { .. } => "MemberRestarting",
        Step::Remove { .. } => "MemberRemoved",
        Step::Resign { .. } => "LeaderResigned",
        Step::Reconfigure { .. } => "MembersChanged",
        Step::Fence { .. } => "MemberFenced",
        Step::Unfence { .. } => "MemberUnfenced",
        Step::Trust { .. } => "MemberTrusted",
        Step::Resync { .. } => "MemberResyncing",
        Step::Initialize { .. } => "MemberInitialized",
        Step::BoundVote { .. } => "MemberMayVote",
        Step::Promote { .. } => "MemberPromoted",
        Step::Replace { .. } => "MemberReplaced",
        Step::Move { .. } => "MemberMoving",
        Step::Reschedule { .. } => "VolumeRescheduled",
        Step::AllowSelfRepair { .. } => "MemberHealingSet",
        Step::Zone { .. } => "MemberZoneSet",
        Step::Expand { .. } => "VolumeGrowing",
    }
}
