//! Applies all objects of one ensemble, and deletes those that are no longer wanted.
//!
//! A *component* is the voters or the observers, and has one StatefulSet. Each revision has a ConfigMap with its settings. A
//! StatefulSet does not always hold the newest template: it holds the one that a pod should get if it is created now. The planner
//! chooses it ([`HeldTemplate`]), so that a new template reaches one member at a time.
//!
//! The order is Secrets and Certificates, then the settings and the other shared objects, then the StatefulSets, and then the
//! members' own Services. Deletions affect only objects that the resource owns. They come last, except that of a StatefulSet whose
//! claim templates have to change, and that of a Service which becomes a load balancer.
//!
//! The planner (`zk-plan`) decides what the ensemble needs, from an observation of its objects and members. The objects in it
//! come from the cache of the watches, or from the API server if the observation is fresh.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use tracing::{debug, warn};
use zk_crd::ZkEnsemble;
use zk_plan::template::objects::{
    Component, DesiredState, Manifest, ObjectKind, POD_MONITOR, administrator_secret, client_ca_name,
    origin_name, put_settings, revision_of_config, session_secret, stateful_set, stateful_set_name,
    token_secret,
};
use zk_plan::{Ensemble, HeldTemplate, PendingRestarts, Plan, Revision, TransitionStage};

use super::apply::{Applier, missing};
use super::context::StepContext;
use super::events::Event;
use super::observation::ClusterObservation;
use super::reconcile::desired_state;
use super::{Cluster, Error, templates};

/// Kinds of which the resource can turn objects off.
const OPTIONAL: [ObjectKind; 3] =
    [ObjectKind::of::<PodDisruptionBudget>(), ObjectKind::of::<NetworkPolicy>(), ObjectKind::of::<Service>()];

/// The annotation of a StatefulSet while the API server refuses its pods. After refusals, Kubernetes waits for up to 17 minutes
/// before it tries again, unless the set changes. The removal of the annotation is such a change.
const REFUSED: &str = "zkensemble.dev/refused";

impl Cluster {
    /// Returns the StatefulSet with the template of `revision`. If that is an earlier one which the set's history no longer
    /// has, the set keeps its template. `pending` are the members that were stopped for a restart and have no new pod yet.
    pub(super) async fn set_at(
        &self,
        desired: &DesiredState<'_>,
        observation: &ClusterObservation,
        component: Component,
        revision: &Revision,
        pending: &PendingRestarts,
    ) -> Result<Manifest, Error> {
        let ensemble = desired.ensemble;
        if self.renders(ensemble, revision) {
            let desired = DesiredState { revision: revision.clone(), ..desired.clone() };
            return Ok(stateful_set(&desired, component, None, pending));
        }

        // Any other template has to come from the existing set or its history.
        let Some(set) = observation.sets.get(&component) else {
            return Ok(stateful_set(desired, component, None, pending));
        };
        let found = self.template_of(ensemble.name(), component, set, revision).await?;
        if found.is_none() {
            warn!(
                namespace = ensemble.metadata.namespace, ensemble = ensemble.name(),
                %revision,
                "no template of this revision is left: lost members get the one held now"
            );
        }
        Ok(stateful_set(desired, component, found.or_else(|| templates::present(set)), pending))
    }

    /// Whether this operator renders the template of `revision` from the present resource. An earlier operator may have
    /// rendered another template for the same resource, and that template has its own revision.
    fn renders(&self, ensemble: &Ensemble, revision: &Revision) -> bool {
        *revision == Revision::by(&self.release, ensemble, TransitionStage::of(revision))
    }

    /// Returns the [`Applier`] for the objects of `ensemble`.
    pub(super) fn applier(&self, ensemble: &ZkEnsemble) -> Applier {
        Applier {
            client: self.client.clone(),
            namespace: ensemble.metadata.namespace.clone().unwrap_or_default(),
            ensemble: ensemble.name().to_owned(),
            owner: ensemble.metadata.uid.clone().unwrap_or_default(),
            begun: ensemble.has_begun(),
            names: self.names.clone(),
        }
    }
}

impl StepContext<'_> {
    /// Applies every object. Returns a refusal that does not stop the reconcile, because the members still need the operator:
    /// a foreign object may have the name of one for the observers, or a quota may allow no further load balancer for a
    /// member's Service.
    ///
    /// # Errors
    /// Another object was refused. The objects after it wait for the next reconcile.
    pub(super) async fn apply_objects(
        &mut self,
        plan: &Plan,
        observation: &ClusterObservation,
    ) -> Result<Option<Error>, Error> {
        let desired = desired_state(plan, observation);
        // The operator has not recorded a membership yet, so the ensemble is new.
        if observation.record.is_none() {
            self.check_names(&desired, observation).await?;
        }

        // These Secrets have random contents, so they are created once and never applied.
        if observation.token.is_none() {
            self.applier().create(&token_secret(&desired, &zk_probe::token()?)).await?;
            // The first pods should find their certificate. The next observation reports it if that fails.
            if observation.observed.secrets.own_ca.published.is_none() {
                self.cluster.keep_own_ca(self.ensemble, None, true).await?;
            }
        }
        if self.ensemble.spec.secret_session_passwords && !observation.has_session_secret {
            self.applier().create(&session_secret(&desired, &zk_probe::token()?)).await?;
        }
        if !observation.has_administrator {
            self.applier().create(&administrator_secret(&desired, &zk_probe::token()?)).await?;
        }
        self.certificates(&desired, observation).await;

        let mut manifests = self.shared_manifests(&desired, plan, observation);
        let mut held_revisions = BTreeSet::new();
        for component in Component::ALL {
            let set = observation.sets.get(&component);
            if set.is_none() && component.replicas(&desired.members) == 0 {
                continue;
            }

            // The claim templates of a set cannot be changed. So the operator deletes the set without its pods, and the next
            // reconcile creates another. A deletion must not rest on the cache.
            if let Some(set) = set
                && self.is_outgrown(set)
            {
                if observation.fresh {
                    self.abandon(set).await?;
                } else {
                    *self.needs_fresh_read = true;
                }
                continue;
            }

            let (manifest, revision) = self.set_manifest(&desired, plan, observation, component).await?;
            manifests.push(manifest);
            held_revisions.insert(revision);
        }

        let mut refusal = None;
        for manifest in &manifests {
            let result = if manifest.kind == POD_MONITOR {
                self.apply_monitor(manifest, observation).await
            } else {
                self.apply(manifest, observation).await
            };
            // An ensemble that has not asked for a policy must not stop being managed because the cluster refuses one.
            let is_default_policy =
                manifest.kind == ObjectKind::of::<NetworkPolicy>() && !plan.access.is_requested;
            match result {
                Ok(()) => {}
                Err(error) if error.spares_members() || is_default_policy => refusal = Some(error),
                Err(error) => return Err(error),
            }
        }

        let member_services = desired.member_services();
        let service_refusal = self.apply_member_services(&member_services, observation).await;
        manifests.extend(member_services);

        self.remove_unwanted(&manifests, observation).await?;
        self.prune_settings(plan, observation, held_revisions).await?;
        Ok(refusal.or(service_refusal))
    }

    /// Checks that the ensemble can get every name it needs before it creates the first object. It cannot run with only
    /// some of them.
    async fn check_names(
        &self,
        desired: &DesiredState<'_>,
        observation: &ClusterObservation,
    ) -> Result<(), Error> {
        let mut needed = Vec::new();
        for component in Component::ALL {
            if component.replicas(&desired.members) > 0 {
                needed.push((
                    ObjectKind::of::<StatefulSet>(),
                    stateful_set_name(self.ensemble.name(), component),
                ));
            }
        }
        for manifest in desired.manifests() {
            // The cluster may not have PodMonitors, and members do not need them.
            if manifest.kind != POD_MONITOR {
                needed.push((manifest.kind, manifest.name));
            }
        }
        needed.retain(|key| !observation.versions.contains_key(key));

        let applier = self.applier();
        for (kind, name) in needed {
            applier.check_free(kind, &name).await?;
        }
        Ok(())
    }

    /// Returns [`DesiredState::manifests`] with the settings of the plan.
    fn shared_manifests(
        &self,
        desired: &DesiredState<'_>,
        plan: &Plan,
        observation: &ClusterObservation,
    ) -> Vec<Manifest> {
        // The plan has the settings that servers reload without a restart. If an earlier operator made the ConfigMap of this
        // revision, all other lines in it must stay as they are.
        let is_own_revision = self.cluster.renders(desired.ensemble, &desired.revision);
        let earlier_config = if is_own_revision { None } else { observation.config(&desired.revision) };

        let mut manifests = desired.manifests();
        manifests.retain(|manifest| manifest.kind != POD_MONITOR || self.cluster.creates_pod_monitors);
        for manifest in &mut manifests {
            put_settings(manifest, &plan.settings, earlier_config);
        }
        manifests
    }

    /// Returns the StatefulSet of `component`, and the revision of the template that it should hold.
    async fn set_manifest(
        &self,
        desired: &DesiredState<'_>,
        plan: &Plan,
        observation: &ClusterObservation,
        component: Component,
    ) -> Result<(Manifest, Revision), Error> {
        let HeldTemplate { revision, pending } = HeldTemplate::of(
            component,
            plan,
            &observation.observed,
            &observation.pending_restarts(component),
        );
        let mut manifest = self.cluster.set_at(desired, observation, component, &revision, &pending).await?;

        if !observation.observed.refusals.is_empty() {
            manifest.body["metadata"]["annotations"][REFUSED] = "true".into();
        }

        // In a hibernation, `plan.awake` has the members that may still run. The replicas only go down: a member that has stopped
        // stays so, whatever the planner still waits for.
        if observation.observed.hibernates(desired.ensemble) {
            let present = match observation.sets.get(&component).and_then(|set| set.spec.as_ref()?.replicas) {
                Some(replicas) => u64::from(replicas.unsigned_abs()),
                None => observation.pod_count(component),
            };
            let limit = plan.awake.limit(component).unwrap_or(present);
            manifest.body["spec"]["replicas"] = limit.min(present).into();
        }
        Ok((manifest, revision))
    }

    /// Applies one object, unless it is up to date.
    pub(super) async fn apply(
        &mut self,
        manifest: &Manifest,
        observation: &ClusterObservation,
    ) -> Result<(), Error> {
        let applier = self.applier();
        if applier.apply(manifest, &observation.versions, self.applied).await? {
            debug!(
                namespace = self.namespace(),
                ensemble = self.ensemble.name(),
                kind = manifest.kind.kind,
                name = manifest.name,
                "object applied"
            );
        }
        Ok(())
    }

    /// Applies the PodMonitor. If the cluster has no Prometheus operator, one event says so, and the reconcile continues.
    async fn apply_monitor(
        &mut self,
        manifest: &Manifest,
        observation: &ClusterObservation,
    ) -> Result<(), Error> {
        match self.apply(manifest, observation).await {
            Err(Error::Kube(error)) if missing(&error) => {
                let was_reported = std::mem::replace(&mut self.applied.no_monitors, true);
                if !was_reported {
                    let note = "spec.metrics.podMonitor has no effect: the cluster has no kind PodMonitor";
                    let event = Event { warning: true, reason: "NoPodMonitors", note, pod: None };
                    self.cluster.tell(self.ensemble, event).await;
                }
                Ok(())
            }
            other => other,
        }
    }

    /// Applies the members' own Services. Returns the first refusal only if the resource asks for them with `perMember`.
    /// Otherwise the connection string has the name of the pod instead, and an event says why.
    async fn apply_member_services(
        &mut self,
        services: &[Manifest],
        observation: &ClusterObservation,
    ) -> Option<Error> {
        let is_requested = self.ensemble.spec.service.per_member.is_some();
        let mut refusal = None;
        for service in services {
            // A user may have made a Service of this name with our labels, and has not asked for ours in its place.
            let is_ours = observation.versions.contains_key(&(service.kind, service.name.clone()));
            if !is_requested
                && !is_ours
                && let Err(error) = self.applier().check_unused(service.kind, &service.name).await
            {
                refusal = refusal.or(Some(error));
                continue;
            }

            if let Err(error) = self.apply(service, observation).await {
                refusal = refusal.or(Some(error));
            }
        }
        if is_requested {
            return refusal;
        }

        let was_reported = std::mem::replace(&mut self.applied.lacks_member_service, refusal.is_some());
        if !was_reported && let Some(error) = refusal {
            let note = format!(
                "A member has no Service of its own, so the connection string names its pod, and a restart can cost clients their \
                 sessions: {error}"
            );
            let event = Event { warning: true, reason: "MemberServiceRefused", note: &note, pod: None };
            self.cluster.tell(self.ensemble, event).await;
        }
        None
    }

    /// Deletes the ensemble's optional objects that are not among `manifests`.
    async fn remove_unwanted(
        &mut self,
        manifests: &[Manifest],
        observation: &ClusterObservation,
    ) -> Result<(), Error> {
        let optional_configs = [client_ca_name, origin_name].map(|name| name(self.ensemble.name()));
        for (kind, name) in observation.versions.keys() {
            let is_optional_config =
                *kind == ObjectKind::of::<ConfigMap>() && optional_configs.contains(name);
            let is_optional = OPTIONAL.contains(kind) || *kind == POD_MONITOR || is_optional_config;
            let is_wanted = manifests.iter().any(|manifest| manifest.kind == *kind && manifest.name == *name);
            if is_optional && !is_wanted {
                debug!(namespace = self.namespace(), ensemble = self.ensemble.name(), kind = kind.kind, %name, "removing object");
                self.applier().remove(*kind, name).await?;
                self.applied.forget(*kind, name);
            }
        }
        Ok(())
    }

    /// Deletes the ConfigMaps of revisions that are no longer needed. `needed` begins with those that the sets should hold.
    async fn prune_settings(
        &mut self,
        plan: &Plan,
        observation: &ClusterObservation,
        mut needed: BTreeSet<Revision>,
    ) -> Result<(), Error> {
        // A revision is also needed if the status records that members have worked with it, if the plan uses it, or if a member
        // or a set has it.
        let rollout = &plan.memory.rollout;
        needed.extend(rollout.completed.iter().chain(&rollout.joined).cloned());
        needed.extend([plan.objects.revision.clone(), plan.template.clone()]);
        needed.extend(observation.observed.members.values().map(|member| member.revision.clone()));
        needed.extend(observation.sets.values().filter_map(templates::held));

        let kind = ObjectKind::of::<ConfigMap>();
        for config in &observation.configs {
            // Any ConfigMap can have the labels, so its owner decides.
            let name = config.metadata.name.clone().unwrap_or_default();
            if !observation.versions.contains_key(&(kind, name.clone())) {
                continue;
            }

            let is_obsolete = revision_of_config(config).is_some_and(|revision| !needed.contains(&revision));
            if !is_obsolete {
                continue;
            }

            // A deletion must not rest on the cache.
            if !observation.fresh {
                *self.needs_fresh_read = true;
                return Ok(());
            }
            self.applier().remove(kind, &name).await?;
        }
        Ok(())
    }

    fn applier(&self) -> Applier {
        self.cluster.applier(self.ensemble)
    }
}
