//! One reconcile of one ensemble.
//!
//! The planner (`zk-plan`) decides what happens to the members. This module does the I/O around it, in this order:
//!
//! 1. It observes: it reads the ensemble's objects, and asks each member for its role, zxid and health, the server status
//!    (`observe`). The objects usually come from a *cache* that watches fill.
//! 2. It asks the planner for a [`Plan`]: the objects as they should be, the new status, and the steps. A step is a single
//!    change, such as the restart of one member.
//! 3. It applies the objects (`objects`), and then carries out the steps (`action`).
//! 4. It chooses and runs the agents.
//! 5. It publishes the status (`publish`), and chooses the time of the next reconcile (`requeue`).
//!
//! No plan outlives its reconcile, so the operator may end at any moment. A step never rests on the cache alone: when one is
//! due, the operator reads the objects from the API server and plans again. If an object or a step then fails, the
//! operator still tries to publish the status, which names the *refusal*: the reason why the plan was not carried out.
//! The *record* is a ConfigMap with the ensemble's membership, and with the fact that it has begun.

use std::time::{Duration, Instant};

use tracing::{debug, info};
use zk_crd::{ZkEnsemble, ZkEnsembleStatus};
use zk_plan::status::events::{AnnouncedEvents, EventNotice};
use zk_plan::status::{AdapterFindings, AgentFinding, Refusal};
use zk_plan::template::objects::{DATA_CLAIM, DesiredState, LOG_CLAIM, MembershipRecord};
use zk_plan::{History, MemberId, NodeCapacity, Plan, ServerStatus, Step, Timestamp, plan, upgrade};

use super::admission::Admission;
use super::agents::{Agents, Deployed};
use super::apply::LastApplied;
use super::context::{StepContext, StepOutcome};
use super::culprits::Inquiries;
use super::events::{Event, log_problems};
use super::lost_pods::Searches;
use super::observation::ClusterObservation;
use super::orphans::Reviews;
use super::peer_addresses::SentPeerAddresses;
use super::publish::Published;
use super::pvcs::RefusedExpansions;
use super::requeue::{STEADY, requeue_delay, writes_await_promotion};
use super::storage_classes::ClassSearch;
use super::unwatched::UnwatchedObjects;
use super::{Cluster, Error, templates};
use crate::retries::Retries;

/// What the operator keeps of one ensemble between reconciles. It contains no decisions.
#[derive(Debug, Default)]
pub struct ReconcileMemory {
    /// Since when each member has been in its state. The planner measures its waits by that.
    history: History,
    /// The status of the last reconcile. It may be newer than the one in the API server, because the operator does not write
    /// every status.
    status: Option<ZkEnsembleStatus>,
    published: Option<Published>,
    applied: LastApplied,
    /// What this process has deployed for the agents.
    deployed: Deployed,
    refused_expansions: RefusedExpansions,
    /// The last result of each step, for its backoff.
    retries: Retries,
    /// The results of the dry runs of pods.
    admission: Admission,
    /// What the nodes offer to the members, and when that was computed.
    capacity: Option<(NodeCapacity, Instant)>,
    /// The last search for missing storage classes.
    class_search: Option<ClassSearch>,
    announced: AnnouncedEvents,
    peer_addresses: SentPeerAddresses,
    /// Tasks that wait for the old pod of a replaced member to answer again, and then keep it from taking part.
    searches: Searches,
    /// The task that looks for chroots without a `ZkNode`.
    chroot_reviews: Reviews,
    inquiries: Inquiries,
    /// The last read of the kinds that have no watch, such as Secrets.
    unwatched: Option<UnwatchedObjects>,
    /// The last reconcile wanted to delete an object that it knew only from the cache. The next one reads the objects from
    /// the API server.
    needs_fresh_read: bool,
}

/// The result of a reconcile, for metrics, and the time until the next one.
#[derive(Debug)]
pub struct ReconcileResult {
    /// The status, whether or not it was published.
    pub status: ZkEnsembleStatus,
    /// The server status that each member reported.
    pub server_status: Vec<(MemberId, Option<ServerStatus>)>,
    /// Kinds of the steps that were carried out.
    pub steps: Vec<&'static str>,
    /// Time until the next reconcile, unless something changes before.
    pub again: Duration,
    /// Whether the ensemble is in its wanted state, and no client has written since the last reconcile.
    pub idle: bool,
    /// Why a step, an object or the status was refused. The other fields are valid all the same, because the alerts need them.
    pub failure: Option<Error>,
}

/// The reason of the event about a permission that the operator's role lacks.
const PERMISSION_MISSING: &str = "PermissionMissing";

impl Cluster {
    /// Observes `ensemble`, carries out the plan, and publishes the status.
    ///
    /// # Errors
    /// The ensemble cannot be observed, or the API server does not answer the dry run of a pod.
    pub async fn reconcile(
        &self,
        ensemble: &ZkEnsemble,
        memory: &mut ReconcileMemory,
    ) -> Result<ReconcileResult, Error> {
        // The futures of a reconcile hold several resources and statuses, which would fill the stack of a debug build.
        let result = Box::pin(self.observe_and_act(ensemble, memory)).await;

        // Without an observation there is no new status. The old one can still name a cause that a user must end.
        let cause = match &result {
            Ok(_) => None,
            Err(error @ Error::Adoption { .. }) => Some((error.reason(), error.to_string())),
            Err(_) => self.missing_permission(ensemble).map(|why| (PERMISSION_MISSING, why)),
        };
        if let Some((reason, why)) = cause
            && let Err(error) = self.publish_refusal(ensemble, reason, why, &mut memory.published).await
        {
            debug!(ensemble = ensemble.name(), %error, "the status cannot name why the reconcile failed");
        }
        result
    }

    async fn observe_and_act(
        &self,
        ensemble: &ZkEnsemble,
        memory: &mut ReconcileMemory,
    ) -> Result<ReconcileResult, Error> {
        // From here on, `ensemble.status` is the previous status, and `status` is the new one.
        let now = Timestamp::now();
        let mut ensemble = self.with_last_status(ensemble, memory, now).await?;
        // `kubectl rollout restart` marks a StatefulSet. The planner learns of that through the status.
        let sets = self.cache.sets(&namespaced_name(&ensemble));
        templates::record_restart(&mut ensemble, &sets, now);

        let (observation, mut plan) = Box::pin(self.decide(&ensemble, memory, now)).await?;
        plan.memory.lost_pods = memory.searches.update(self, &ensemble, &plan.memory.lost_pods, &observation);

        let mut steps = Vec::new();
        let outcome = self.act(&ensemble, &plan, &observation, memory, &mut steps).await;
        let refusal = self.refusal(&ensemble, &outcome).await;

        let desired = desired_state(&plan, &observation);
        let mut agents = Agents::new(self, &ensemble, &desired, &observation.agents, &mut memory.deployed);
        // A new agent could not read servers that are too old, so during a hold the present one goes on.
        agents.is_frozen = ensemble.reconciliation_paused() || plan.is_on_hold;
        let agent = run_agent(&mut agents, &observation, &mut plan).await;
        agents.remove_others().await;

        let orphaned_chroots = memory.chroot_reviews.update(self, &ensemble, &observation.observed);
        let culprits = memory.inquiries.update(self, &ensemble, &observation.observed);
        let findings = AdapterFindings { refusal, agent, orphaned_chroots, culprits };
        let status = plan.status(&findings, ensemble.status.as_ref());
        debug!(
            namespace = ensemble.metadata.namespace,
            ensemble = ensemble.name(),
            summary = plan.summary,
            waits = status.refusal,
            "reconcile"
        );

        log_problems(&ensemble, memory.status.as_ref(), &status);
        let notices = memory.announced.news(&status, Timestamp::now());
        for EventNotice { warning, reason, note, .. } in notices {
            self.tell(&ensemble, Event { warning, reason: &reason, note: &note, pod: None }).await;
        }

        memory.status = Some(status.clone());
        let published = self.publish(&ensemble, &status, &mut memory.published).await;

        let failure = outcome.err().or(published.err());
        let is_acting = findings.refusal.is_some() || !plan.steps.is_empty();
        let again = requeue_delay(&ensemble, &status, is_acting, now);
        let is_zxid_unchanged = ensemble.status.as_ref().is_some_and(|before| before.zxid == status.zxid);
        let idle = again == STEADY && is_zxid_unchanged;
        let server_status =
            observation.observed.members.into_iter().map(|(id, member)| (id, member.server_status)).collect();
        Ok(ReconcileResult { status, server_status, steps, again, idle, failure })
    }

    /// Returns `ensemble` with the status of the last reconcile, because the one in the API server may be older.
    async fn with_last_status(
        &self,
        ensemble: &ZkEnsemble,
        memory: &mut ReconcileMemory,
        now: Timestamp,
    ) -> Result<ZkEnsemble, Error> {
        let mut ensemble = ensemble.clone();
        if let Some(status) = &memory.status {
            ensemble.status = Some(status.clone());
            memory.history.set_new_resource(false);
            return Ok(ensemble);
        }

        // This process has no status of its own yet. One that no operator wrote (`is_unseen`) counts as none. If an earlier process
        // wrote it, that process has also sent the events for it.
        ensemble.status.take_if(|status| status.is_unseen());
        memory.published = Published::read_from(&ensemble);
        if let Some(status) = &ensemble.status {
            drop(memory.announced.news(status, now));
        }

        // Only the resource's own status shows this, because the hints below list members too. A resource that could not be read
        // has conditions, but no members.
        let is_new = ensemble.status.as_ref().is_none_or(|status| status.members.is_empty());
        memory.history.set_new_resource(is_new);

        // An earlier resource of this name may have left hints in the record.
        if !ensemble.has_begun() {
            let inherited = self.applier(&ensemble).inherited_hints().await?;
            ensemble.status = inherited.or(ensemble.status);
        }
        Ok(ensemble)
    }

    /// Returns the plan to carry out, and the observation on which it rests.
    async fn decide(
        &self,
        ensemble: &ZkEnsemble,
        memory: &mut ReconcileMemory,
        now: Timestamp,
    ) -> Result<(ClusterObservation, Plan), Error> {
        // While writes wait for a promotion, most reconciles have a step. To plan from the cache first would only delay it.
        let fresh = std::mem::take(&mut memory.needs_fresh_read)
            || ensemble.status.as_ref().is_some_and(|status| writes_await_promotion(ensemble, status, now));
        let (observation, plan) = self.observe_and_plan(ensemble, memory, fresh, now).await?;

        // The cache may be old, and the decision to stop a member must not rest on outdated objects. `may_act` is false if there is
        // no step, or if each step still waits for its retry.
        if !observation.fresh && memory.retries.may_act(&plan.steps, Instant::now()) {
            return self.observe_and_plan(ensemble, memory, true, now).await;
        }
        Ok((observation, plan))
    }

    /// Observes `ensemble`, and computes the plan. With `fresh`, the objects come from the API server and not from the cache.
    async fn observe_and_plan(
        &self,
        ensemble: &ZkEnsemble,
        memory: &mut ReconcileMemory,
        fresh: bool,
        now: Timestamp,
    ) -> Result<(ClusterObservation, Plan), Error> {
        let history = memory.history.clone();
        let mut observation =
            self.observe(ensemble, history, &memory.applied, &mut memory.unwatched, fresh, now).await?;

        let numbering = ensemble.numbering();
        observation.observed.volumes =
            memory.refused_expansions.volumes(numbering, DATA_CLAIM, &observation.pvcs);
        observation.observed.log_volumes =
            memory.refused_expansions.volumes(numbering, LOG_CLAIM, &observation.pvcs);

        // A new version of the operator may bring a new pod template. Only a few ensembles at a time may restart for that.
        let progress = upgrade(&observation.ensemble, &observation.observed);
        // Only a healthy ensemble may begin, and the status of an earlier process does not show that it is healthy at present.
        let was_observed = memory.status.is_some();
        observation.observed.upgrade_delay =
            self.upgrade_slots.delay_for(namespaced_name(ensemble), ensemble, progress, was_observed);

        observation.observed.update_history(&observation.ensemble, now);
        memory.history = observation.observed.history.clone();

        observation.observed.capacity = self.capacity(ensemble, &observation, &mut memory.capacity);
        observation.observed.volume_limits.missing_classes =
            self.missing_classes(ensemble, &observation, &mut memory.class_search).await;
        observation.observed.volume_limits.free_volumes = self.free_volumes(ensemble, &observation).await;

        // A dry run shows whether the API server would accept the pods on which the plan depends. If it refuses one, the
        // planner has to know. The loop ends: each round adds the refusal of another revision, and a plan uses at most two, the
        // wanted one and an earlier one for missing members.
        loop {
            memory.admission.tell(&mut observation);
            let plan = plan(&observation.ensemble, &observation.observed, now);
            let desired = desired_state(&plan, &observation);
            let has_new_refusal = self.try_pods(&desired, &plan, &observation, &mut memory.admission).await?;
            if !has_new_refusal {
                return Ok((observation, plan));
            }
        }
    }

    /// Changes the cluster as `plan` says, and adds the kind of each step that is done to `steps`. Returns why a step has to
    /// wait, if one does.
    async fn act(
        &self,
        ensemble: &ZkEnsemble,
        plan: &Plan,
        observation: &ClusterObservation,
        memory: &mut ReconcileMemory,
        steps: &mut Vec<&'static str>,
    ) -> Result<Option<String>, Error> {
        let ReconcileMemory {
            applied, refused_expansions, retries, needs_fresh_read, peer_addresses, ..
        } = memory;
        let mut context =
            StepContext { cluster: self, ensemble, applied, refused_expansions, retries, needs_fresh_read };

        // The owners of the PVCs decide whether Kubernetes deletes them with the resource. A user can delete a paused ensemble
        // too, so the PVCs get their owners even then.
        let ownership = context.own_pvcs(observation).await;

        let outcome = if ensemble.reconciliation_paused() {
            // No object is applied. The planner knows of the pause too, and leaves out the steps that it forbids.
            context.take_steps(plan, observation, steps).await
        } else if plan.is_on_hold {
            context.let_pvcs_outlive_sets(observation).await.map(|()| None)
        } else {
            // Members without a leader get the addresses of the others, because DNS may still have those of old pods.
            context.send_peer_addresses(observation, peer_addresses).await;
            context.carry_out(plan, observation, steps).await
        };
        ownership.and(outcome)
    }

    /// Why the reconcile could not carry out its plan. A permission that the operator has recently lacked for this namespace
    /// counts even if `outcome` is good.
    async fn refusal(
        &self,
        ensemble: &ZkEnsemble,
        outcome: &Result<Option<String>, Error>,
    ) -> Option<Refusal> {
        if let Err(Error::NameTaken(taken)) = outcome {
            return Some(Refusal::NameTaken { message: taken.to_string(), has_begun: taken.begun });
        }

        if let Some(missing) = self.missing_permission(ensemble) {
            let reported = ensemble.status.as_ref().and_then(|last| last.refusal.as_ref());
            if reported != Some(&missing) {
                self.tell_missing_permission(ensemble, &missing).await;
            }
            return Some(Refusal::MissingPermission(missing));
        }

        match outcome {
            Ok(wait) => wait.clone().map(Refusal::Other),
            Err(error) => Some(Refusal::Other(error.to_string())),
        }
    }

    fn missing_permission(&self, ensemble: &ZkEnsemble) -> Option<String> {
        let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
        self.missing_permissions.describe(namespace, Instant::now())
    }

    async fn tell_missing_permission(&self, ensemble: &ZkEnsemble, note: &str) {
        self.tell(ensemble, Event { warning: true, reason: PERMISSION_MISSING, note, pod: None }).await;
    }
}

/// Runs the one agent that the ensemble needs at present, if any, and renews the plan's memory from its report.
async fn run_agent(
    agents: &mut Agents<'_>,
    observation: &ClusterObservation,
    plan: &mut Plan,
) -> Option<AgentFinding> {
    let spec = &observation.ensemble.spec;
    let memory = &mut plan.memory;

    // The operator first records the empty members, and later that the ensemble has begun. A restore lies in between.
    if !observation.record.as_ref()?.begun {
        let outcome = agents.restore(spec.bootstrap.as_ref()?, memory.restore.get_or_insert_default()).await;
        return Some(outcome.map_or_else(AgentFinding::RestoreWaits, |()| AgentFinding::Restoring));
    }

    // In a hibernation, an agent runs only to add the last transactions to the backup.
    if observation.observed.hibernates(&observation.ensemble) {
        if !plan.draft.awaits_last_copy() {
            return None;
        }
        return agents.copy_last(spec.backup.as_ref()?, &observation.observed, &mut memory.backup).await;
    }

    // The restore has ended, but the status lacks the agent's report on the restored tree. The members have their data, so a
    // failure only leaves the status without that report.
    if let Some(bootstrap) = &spec.bootstrap
        && agents.has_unread_report(bootstrap, memory.restore.as_ref())
    {
        let _ = agents.restore(bootstrap, memory.restore.get_or_insert_default()).await;
        return None;
    }

    Some(agents.back_up(spec.backup.as_ref()?, &mut memory.backup).await)
}

impl StepContext<'_> {
    pub(super) fn namespace(&self) -> &str {
        self.ensemble.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// Applies the objects and carries out the steps. Returns the failure that has prevented the steps, or else the first
    /// failure, or else why a step has to wait.
    async fn carry_out(
        &mut self,
        plan: &Plan,
        observation: &ClusterObservation,
        steps: &mut Vec<&'static str>,
    ) -> Result<Option<String>, Error> {
        // A fault of one volume does not stop the rest of the reconcile.
        let mut failure = self.volumes(observation).await.err();

        // Steps rely on the objects. So no step follows if an object was refused, unless the present members can do without it.
        // They can if it is only a member's own Service, or a foreign object has the name of one for the observers.
        match self.apply_objects(plan, observation).await {
            Ok(refusal) => failure = failure.or(refusal),
            Err(error) if error.spares_members() => failure = failure.or(Some(error)),
            Err(error) => return Err(error),
        }

        let outcome = self.take_steps(plan, observation, steps).await;
        match failure {
            Some(error) => Err(error),
            None => outcome,
        }
    }

    /// Carries out the steps, and adds the kind of each that is done to `steps`. A step that fails does not stop the others.
    /// Returns the first failure, or else the last reason why a step has to wait.
    async fn take_steps(
        &mut self,
        plan: &Plan,
        observation: &ClusterObservation,
        steps: &mut Vec<&'static str>,
    ) -> Result<Option<String>, Error> {
        self.retries.retain(|key| plan.steps.iter().any(|step| step.key() == key));

        // Slow requests may have delayed this reconcile so much that the members are no longer as they were observed.
        if !plan.steps.is_empty()
            && let Some(why) = observation.expired()
        {
            return Ok(Some(why));
        }

        let mut wait_reason = None;
        let mut failure = None;
        for step in &plan.steps {
            match self.step(step, plan, observation).await {
                Ok(StepOutcome::Done) => {
                    self.log_step(step, plan);
                    steps.push(step.kind());
                }
                Ok(StepOutcome::Later(why)) => wait_reason = Some(why),
                // The step has to wait only for a moment, which is worth no message.
                Ok(StepOutcome::Soon) => {}
                Err(error) => failure = failure.or(Some(error)),
            }
        }

        match failure {
            Some(error) => Err(error),
            None => Ok(wait_reason),
        }
    }

    fn log_step(&self, step: &Step, plan: &Plan) {
        // These steps tell a member its zone, and whether it may replace damaged data by itself. Each start of a member needs
        // them, so they are no news.
        if matches!(step, Step::Zone { .. } | Step::AllowSelfRepair { .. }) {
            return;
        }

        info!(
            namespace = self.namespace(),
            ensemble = self.ensemble.name(),
            kind = step.kind(),
            member = step.member().map(|id| id.0),
            step = step.describe(&plan.names),
            "step done"
        );
    }
}

/// Returns the namespace and the name of `ensemble`.
fn namespaced_name(ensemble: &ZkEnsemble) -> (String, String) {
    (ensemble.metadata.namespace.clone().unwrap_or_default(), ensemble.name().to_owned())
}

/// Collects the input from which the objects of the ensemble are rendered.
pub(super) fn desired_state<'a>(plan: &Plan, observation: &'a ClusterObservation) -> DesiredState<'a> {
    let observed = &observation.observed;
    let record = observation
        .record
        .as_ref()
        .map(|record| MembershipRecord { members: plan.membership.clone(), begun: record.begun });
    // `membership` is None until the ensemble has begun. Until then the status has no hints of its own to save.
    let hints = if observed.membership.is_some() { Some(plan.memory.hints()) } else { None };

    DesiredState {
        ensemble: &observation.ensemble,
        revision: plan.objects.revision.clone(),
        server_image: observed.release.image.clone(),
        layout: observed.layout.clone(),
        members: plan.objects.membership(),
        // Voters that have never had a volume. A restore does not wait for them.
        unprovisioned: plan.draft.unprovisioned_voters(),
        record,
        hints,
        secure: observation.secure(),
        assigned_ids: observation.assigned_ids,
        // The node from which a user has asked to move a member.
        avoided_node: plan.memory.requests.iter().find_map(|request| request.node.clone()),
        has_unready_voter: has_unready_voter(plan, observation),
        serving_unready: observed.serving_unready(),
        access: plan.access.clone(),
        client_ca: observed.client_ca(&observation.ensemble),
    }
}

/// Whether the server of a voter is ready while its pod is not, for example because a sidecar fails. The disruption budget must
/// still protect such a pod. The kubelet's view decides, because the operator may be cut off from a member that votes.
fn has_unready_voter(plan: &Plan, observation: &ClusterObservation) -> bool {
    plan.draft
        .members()
        .iter()
        .filter(|row| row.voter)
        .filter_map(|row| observation.observed.members.get(&MemberId(row.id)))
        .any(|member| member.server_ready && member.unready.is_some())
}

#[cfg(test)]
mod tests {
    use super::super::fake::FakeApi;
    use super::super::requeue::AT_ONCE;
    use super::*;

    #[tokio::test]
    async fn the_status_names_each_member_at_a_port_that_clients_can_use() {
        let closed = "tls: { client: { secretName: c, plaintext: false } }";
        for (tls, port) in [("", 2181), (closed, 2281)] {
            let api = FakeApi::start();
            let zoo = api.ensemble("zoo", &format!("replicas: 1, observers: 1, {tls}"));
            let (_, plan) = api
                .cluster
                .observe_and_plan(&zoo, &mut ReconcileMemory::default(), true, Timestamp::now())
                .await
                .expect("a plan");
            let servers =
                ["0", "observer-0"].map(|pod| format!("zoo-{pod}.zoo-headless.n.svc.cluster.local:{port}"));
            assert_eq!(
                plan.status(&AdapterFindings::default(), None).connection_string,
                Some(servers.join(","))
            );
        }
    }

    /// Fault: while the operator could not reach voters with failing sidecars, the budget allowed the eviction of all.
    #[tokio::test]
    async fn the_budget_protects_an_unready_voter_that_the_operator_cannot_reach() {
        let (api, now) = (FakeApi::start(), Timestamp::now());
        let zoo = api.ensemble("zoo", "");
        let (mut observation, plan) = api
            .cluster
            .observe_and_plan(&zoo, &mut ReconcileMemory::default(), true, now)
            .await
            .expect("a plan");
        assert!(plan.draft.members().iter().all(|row| !row.joined));
        for server_ready in [false, true] {
            let member = zk_plan::ObservedMember { server_ready, ..super::super::pods::gone("u", now) };
            observation.observed.members.insert(MemberId(1), member);
            assert_eq!(desired_state(&plan, &observation).has_unready_voter, server_ready);
        }
    }

    /// A restart may overrule only the ensemble's own budget.
    #[tokio::test]
    async fn the_own_budget_covers_only_voters_and_only_if_it_exists() {
        for (spec, exists) in
            [("observers: 1", true), ("observers: 1, podDisruptionBudget: { enabled: false }", false)]
        {
            let api = FakeApi::start();
            let zoo = api.ensemble("zoo", spec);
            api.reconcile(&zoo).await.expect("it begins");
            let (observation, plan) = api
                .cluster
                .observe_and_plan(&zoo, &mut ReconcileMemory::default(), true, Timestamp::now())
                .await
                .expect("a plan");

            let observer = *plan.membership.observers.first().expect("an observer");
            assert_eq!(observation.has_own_budget("zoo", MemberId(1)), exists, "{spec}");
            assert!(!observation.has_own_budget("zoo", observer), "{spec}");
        }
    }

    /// Fault: after `kubectl zk drill` had ended, the status said for 10 s that the request waits.
    #[tokio::test]
    async fn one_reconcile_follows_at_once_when_the_agent_has_ended_a_request() {
        let (api, now) = (FakeApi::start(), Timestamp::now());
        let mut zoo = api.ensemble("zoo", "");
        let mut status = api.reconcile(&zoo).await.expect("a reconcile").status;
        status.backup.get_or_insert_default();
        zoo.status = Some(status.clone());
        status.backup.get_or_insert_default().drill = Some("first".to_owned());
        assert_eq!(requeue_delay(&zoo, &status, false, now), AT_ONCE);
        zoo.status = Some(status.clone());
        assert_ne!(requeue_delay(&zoo, &status, false, now), AT_ONCE);
    }

    /// Fault: after slow requests, a reconcile carried out its steps on an observation that was up to two minutes old.
    #[tokio::test]
    async fn no_step_begins_on_an_old_observation() {
        let (api, mut memory) = (FakeApi::start(), ReconcileMemory::default());
        let zoo = api.ensemble("zoo", "");
        for (age, expected) in [(11, Some("the API server is slow")), (0, None)] {
            let (mut observation, mut plan) = api
                .cluster
                .observe_and_plan(&zoo, &mut memory, true, Timestamp::now())
                .await
                .expect("a plan");
            plan.steps =
                vec![Step::Record { members: plan.membership.clone(), begun: false, reason: String::new() }];
            observation.at -= Duration::from_secs(age);
            let ReconcileMemory { applied, refused_expansions, retries, needs_fresh_read, .. } = &mut memory;
            let mut context = StepContext {
                cluster: &api.cluster,
                ensemble: &zoo,
                applied,
                refused_expansions,
                retries,
                needs_fresh_read,
            };
            let waits = context.carry_out(&plan, &observation, &mut Vec::new()).await.expect("a reconcile");
            assert_eq!(waits.as_deref().and_then(|why| why.split(':').next()), expected);
        }
    }
}
