//! Observes an ensemble: reads its Kubernetes objects, and asks each member for its role, zxid and health (its server status).
//! The result is the input of the planner, which decides on steps, such as the restart of a member.
//!
//! The objects usually come from the cache, which the watches fill, so they cost no requests. A *fresh* observation reads the
//! members' pods, the StatefulSets, the ConfigMaps and the PVCs from the API server. The operator makes one before it carries out
//! steps, because the decision to stop a member must not rest on outdated objects. Kinds without a watch, such as Secrets, are read
//! then too, and otherwise now and then (`unwatched`).
//!
//! Labels select the objects, but anybody can set labels. So an object other than a pod or a PVC counts as the ensemble's own
//! only if its owner reference names the resource. The list `configs` is not filtered in that way: `versions` says which of its
//! ConfigMaps are the ensemble's own.
//!
//! Agents come from the cache even in a fresh observation, so none is seen until the cache is filled.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use futures::future::join_all;
use futures::try_join;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::{NamespaceResourceScope, Resource};
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};
use serde::de::DeserializeOwned;
use zk_crd::ZkEnsemble;
use zk_plan::template::objects::{
    AGENT, Component, MembershipRecord, ObjectKind, member_of_pod, recorded, selector_text, stateful_set_name,
};
use zk_plan::{
    Ensemble, History, Layout, MemberId, MemberServices, Membership, Network, Observed, PendingRestarts,
    Policies, Process, SecretContents, Timestamp, member_service,
};
use zk_probe::ProbeError;

use super::apply::{LastApplied, ObjectVersion, ObjectVersions, is_owned_by};
use super::cache::Objects;
use super::observation::{ClusterObservation, address};
use super::unwatched::UnwatchedObjects;
use super::{Cluster, Error, nodes, pods};

/// Seconds in which a kubelet usually mounts the Secrets of a pod. If a pod takes longer, the Secrets are read again.
const START_SECONDS: i64 = 5;

/// Lists the objects of one ensemble.
struct Lister<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
    selector: ListParams,
}

impl Lister<'_> {
    async fn list<K>(&self) -> Result<Vec<K>, kube::Error>
    where
        K: Resource<Scope = NamespaceResourceScope>
            + kube::Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + std::fmt::Debug
            + DeserializeOwned,
    {
        let api: Api<K> = Api::namespaced(self.cluster.client.clone(), self.namespace);
        Ok(api.list(&self.selector).await?.items)
    }
}

impl Cluster {
    /// Observes everything that belongs to `ensemble`. With `fresh`, it reads the objects from the API server and not
    /// from the cache.
    pub(super) async fn observe(
        &self,
        ensemble: &ZkEnsemble,
        history: History,
        applied: &LastApplied,
        unwatched: &mut Option<UnwatchedObjects>,
        fresh: bool,
        now: Timestamp,
    ) -> Result<ClusterObservation, Error> {
        let name = ensemble.name();
        let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
        let owner = ensemble.metadata.uid.as_deref().unwrap_or_default();

        // The cache has nothing until all watches have listed their objects.
        let cached = self.cache.objects(&(namespace.to_owned(), name.to_owned()));
        let fresh = fresh || cached.is_none();
        let agents = cached.as_ref().map(agent_pods).unwrap_or_default();
        let objects = self.load_objects(ensemble, cached, fresh).await?;

        let must_read_unwatched = fresh || may_lack_secret(&objects.pods, now);
        // The last result outlasts a failed read, because it may have the only copy of the CA.
        let current =
            match unwatched.take_if(|before| !must_read_unwatched && before.is_current(ensemble, applied)) {
                Some(before) => self.refresh_unwatched(ensemble, before).await,
                None => self.read_unwatched(ensemble, applied, unwatched.as_ref()).await?,
            };
        let unwatched = unwatched.insert(current);

        let mut versions = owned_versions(&objects, owner);
        versions.extend(unwatched.versions(name));

        // Until the ensemble has begun, the record names the members that may start without data. Afterwards it is the membership.
        let planned = Ensemble::from(ensemble);
        let record = membership_record(&planned, &objects, owner)?;
        let mut certificates = unwatched.certificates.wanted.clone();
        certificates.extend(unwatched.own_ca.certificate(ensemble));
        let observed = Observed {
            membership: record.as_ref().filter(|record| record.begun).map(|record| record.members.clone()),
            first_members: record
                .as_ref()
                .filter(|record| !record.begun)
                .map(|record| record.members.clone()),
            history,
            release: self.release.clone(),
            missing_secrets: unwatched.missing_secrets.clone(),
            secrets: SecretContents {
                users_fault: unwatched.users_fault.clone(),
                tls_faults: unwatched.tls_faults.clone(),
                certificates,
                own_ca: unwatched.own_ca.state.clone(),
            },
            network: network(ensemble, &versions, unwatched),
            ..Observed::new(Layout::in_cluster(ensemble))
        };

        let Objects { pods, sets, configs, pvcs, .. } = objects;
        let mut observation = ClusterObservation {
            ensemble: planned,
            observed,
            record,
            pods: member_pods(ensemble, pods),
            agents,
            sets: owned_sets(&sets, name, owner),
            configs,
            pvcs,
            token: unwatched.token.clone(),
            has_session_secret: unwatched.has_session_secret,
            has_administrator: unwatched.has_administrator,
            versions,
            fresh,
            // True on a cluster that assigns the user ids of pods itself and refuses pods that set their own, as OpenShift does.
            assigned_ids: self.assigned_ids().await?,
            at: Instant::now(),
        };
        self.observe_members(ensemble, &mut observation, now).await?;
        Ok(observation)
    }

    /// Returns the objects of `ensemble`, after it has adopted those that an earlier resource of its name has left.
    async fn load_objects(
        &self,
        ensemble: &ZkEnsemble,
        cached: Option<Objects>,
        fresh: bool,
    ) -> Result<Objects, Error> {
        let objects = match cached {
            Some(cached) if !fresh => cached,
            cached => self.list_objects(ensemble, cached).await?,
        };

        // An adoption changes the owners, so `objects` is out of date afterwards. It is a write, so a pause holds it back.
        let has_adopted =
            !ensemble.reconciliation_paused() && self.applier(ensemble).adopt(ensemble, &objects).await?;
        if has_adopted {
            return self.list_objects(ensemble, None).await;
        }
        Ok(objects)
    }

    /// Reads the objects of `ensemble` from the API server.
    async fn list_objects(&self, ensemble: &ZkEnsemble, cached: Option<Objects>) -> Result<Objects, Error> {
        let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
        let selector = ListParams::default().labels(&selector_text(ensemble.name(), None));
        let lister = Lister { cluster: self, namespace, selector };

        // A list is costly: the API server goes through all objects of that kind in the namespace. So only the kinds from
        // which the planner decides are always read anew. For these four, the cached objects will do.
        let (services, accounts, budgets, policies) = match cached {
            Some(cached) => (cached.services, cached.accounts, cached.budgets, cached.policies),
            None => try_join!(lister.list(), lister.list(), lister.list(), lister.list())?,
        };

        let (pods, sets, configs, pvcs) =
            try_join!(lister.list(), lister.list(), lister.list(), lister.list())?;
        Ok(Objects { pods, sets, configs, pvcs, services, accounts, budgets, policies })
    }

    /// Adds the members, their nodes, and the old ensemble that they follow during a migration.
    async fn observe_members(
        &self,
        ensemble: &ZkEnsemble,
        observation: &mut ClusterObservation,
        now: Timestamp,
    ) -> Result<(), Error> {
        poll_members(observation, now).await;

        // The nodes of lost pods that a user or the cloud has declared to be off, so that those pods cannot still run.
        observation.observed.nodes_off = nodes::turned_off(ensemble, &self.nodes);
        for (id, pod) in &observation.pods {
            let Some(member) = observation.observed.members.get_mut(id) else { continue };
            member.node = nodes::node_of(pod, &self.nodes);
            member.acked_before = self.stopped_pods.acked_before(pod);

            // The kubelet of a lost node no longer updates its pods. If a pod was not ready before, for example because of a
            // sidecar, its server may still look ready. `unready` is about the whole pod, and `server_ready` about the server's
            // container alone. From the latter, the planner would conclude that a silent member may still serve clients.
            if member.unready.is_some() && nodes::is_down(pod, &self.nodes) {
                member.server_ready = false;
            }
        }

        // These three add why members are stuck: a pod cannot stop because its node is lost, its node does not start it, or its
        // volumes keep it from the nodes.
        self.find_lost_nodes(observation, now).await;
        self.find_unstarted(observation, now).await;
        self.find_volume_limits(ensemble, observation).await;
        self.find_selected_nodes(observation);

        // A hibernation waits while the agent runs, so that it can make its last copy. A pod that is *overdue* should be gone by
        // now, which shows a lost node also to an operator that may not watch nodes.
        observation.observed.agent_runs = observation
            .agents
            .iter()
            .any(|pod| !nodes::is_down(pod, &self.nodes) && !nodes::is_overdue(pod, now) && !has_ended(pod));
        if observation.observed.migrates(ensemble) {
            observation.observed.old = self.old_ensemble(ensemble, observation).await?;
        }
        Ok(())
    }
}

/// Asks all running members at the same time.
async fn poll_members(observation: &mut ClusterObservation, now: Timestamp) {
    let polls = observation.pods.iter().map(|(id, pod)| async move {
        // The server status is `None` at first, because the pod's state decides whether to ask for one.
        let member = pods::observed(pod, None, now);
        let answer = match (&member.process, address(pod)) {
            (Process::Running, Some(host)) => Some(zk_probe::member(host, zk_plan::POD_ADMIN_PORT).await),
            _ => None,
        };
        (*id, member, answer)
    });

    for (id, mut member, answer) in join_all(polls).await {
        match answer {
            Some(Ok(server_status)) => member.server_status = Some(server_status),
            Some(Err(ProbeError::TooOld { version, .. })) => member.too_old = Some(version),
            // The planner needs to know only that a member does not answer, and not why.
            Some(Err(_)) | None => {}
        }
        observation.observed.members.insert(id, member);
    }

    // In a restart, the old pod may be gone before its successor exists. The planner must still see that member.
    for component in Component::ALL {
        let PendingRestarts(restarts) = observation.pending_restarts(component);
        for (id, uid) in restarts {
            observation.observed.members.entry(id).or_insert_with(|| pods::gone(&uid, now));
        }
    }
}

/// Returns the membership that the operator has recorded in a ConfigMap. If that is gone, the copy in the status counts.
fn membership_record(
    ensemble: &Ensemble,
    objects: &Objects,
    owner: &str,
) -> Result<Option<MembershipRecord>, Error> {
    for config in objects.configs.iter().filter(|config| is_owned_by(&config.metadata, owner)) {
        let record = recorded(config).map_err(|source| Error::Record {
            name: config.metadata.name.clone().unwrap_or_default(),
            source,
        })?;
        if record.is_some() {
            return Ok(record);
        }
    }

    // If there are no PVCs, the status may have been copied from another ensemble, together with the resource.
    if objects.pvcs.is_empty() {
        return Ok(None);
    }
    Ok(ensemble.memory.configuration.clone().map(|members| MembershipRecord { members, begun: true }))
}

/// Returns the versions of the objects that belong to the resource with the UID `owner`.
fn owned_versions(objects: &Objects, owner: &str) -> ObjectVersions {
    let mut versions = ObjectVersions::new();
    add_versions(&mut versions, &objects.sets, owner);
    add_versions(&mut versions, &objects.configs, owner);
    add_versions(&mut versions, &objects.services, owner);
    add_versions(&mut versions, &objects.accounts, owner);
    add_versions(&mut versions, &objects.budgets, owner);
    add_versions(&mut versions, &objects.policies, owner);
    versions
}

fn add_versions<K>(versions: &mut ObjectVersions, objects: &[K], owner: &str)
where
    K: Resource + kube::Resource<DynamicType = ()>,
{
    for metadata in objects.iter().map(kube::Resource::meta) {
        if is_owned_by(metadata, owner) {
            let key = (ObjectKind::of::<K>(), metadata.name.clone().unwrap_or_default());
            versions.insert(key, ObjectVersion::of(metadata));
        }
    }
}

/// Returns the StatefulSets of ensemble `name` that belong to the resource with the UID `owner`.
fn owned_sets(sets: &[StatefulSet], name: &str, owner: &str) -> BTreeMap<Component, StatefulSet> {
    let mut owned = BTreeMap::new();
    for component in Component::ALL {
        let set_name = stateful_set_name(name, component);
        let found = sets
            .iter()
            .find(|set| is_owned_by(&set.metadata, owner) && set.metadata.name.as_deref() == Some(&set_name));
        if let Some(set) = found {
            owned.insert(component, set.clone());
        }
    }
    owned
}

/// Returns what is known of the ensemble's Services and NetworkPolicies.
fn network(ensemble: &ZkEnsemble, versions: &ObjectVersions, unwatched: &UnwatchedObjects) -> Network {
    // Each member can have a Service of its own. `certificate_names` are the hosts in the certificate that clients see.
    let member_services = MemberServices {
        existing: members_with_services(ensemble, versions),
        certificate_names: unwatched.client_certificate_names.shown(Instant::now()),
    };

    let own_policy = (ObjectKind::of::<NetworkPolicy>(), ensemble.name().to_owned());
    let policies =
        Policies { has_own: versions.contains_key(&own_policy), rival: unwatched.rival_policy.clone() };
    Network { member_services, policies }
}

/// Returns the members of the spec whose own Services exist, and belong to `ensemble`.
fn members_with_services(ensemble: &ZkEnsemble, versions: &ObjectVersions) -> BTreeSet<MemberId> {
    Membership::wanted(&ensemble.spec)
        .ids()
        .filter(|id| versions.contains_key(&(ObjectKind::of::<Service>(), member_service(ensemble, *id))))
        .collect()
}

/// Returns the pods whose names are those of members.
fn member_pods(ensemble: &ZkEnsemble, pods: Vec<Pod>) -> BTreeMap<MemberId, Pod> {
    pods.into_iter()
        .filter_map(|pod| {
            let id = member_of_pod(ensemble.numbering(), pod.metadata.name.as_deref()?)?;
            Some((id, pod))
        })
        .collect()
}

fn agent_pods(objects: &Objects) -> Vec<Pod> {
    objects.pods.iter().filter(|pod| pod.labels().contains_key(AGENT)).cloned().collect()
}

/// Whether a Secret may have been deleted. Secrets have no watch, so that shows only as a pod that does not start.
fn may_lack_secret(pods: &[Pod], now: Timestamp) -> bool {
    pods.iter()
        .filter_map(pods::without_sandbox_since)
        .any(|since| now.duration_since(since).as_secs() >= START_SECONDS)
}

fn has_ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}
