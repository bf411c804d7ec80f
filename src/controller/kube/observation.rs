//! What one reconcile has observed of an ensemble.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, PodSpec};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use zk_crd::PodTemplate;
use zk_plan::template::objects::{
    Component, MembershipRecord, ObjectKind, PENDING_RESTARTS, has_secure_port, revision_of_config,
};
use zk_plan::{Ensemble, MemberId, Observed, PendingRestarts, Revision, placement};

use super::apply::ObjectVersions;

/// How long the server status of the members may be the basis of a step.
const VALID: Duration = Duration::from_secs(10);

/// Everything that one reconcile has observed.
pub(super) struct ClusterObservation {
    /// The resource as the planner gets it.
    pub(super) ensemble: Ensemble,
    /// The input for the planner.
    pub(super) observed: Observed,
    /// The pods, by member.
    pub(super) pods: BTreeMap<MemberId, Pod>,
    /// The pods of the agents, as the watches know them.
    pub(super) agents: Vec<Pod>,
    /// The StatefulSets that exist.
    pub(super) sets: BTreeMap<Component, StatefulSet>,
    /// Every ConfigMap of the ensemble.
    pub(super) configs: Vec<ConfigMap>,
    /// The members' volumes.
    pub(super) pvcs: Vec<PersistentVolumeClaim>,
    /// The recorded membership. None before it was recorded.
    pub(super) record: Option<MembershipRecord>,
    /// The token for requests that change a member. None before it was created.
    pub(super) token: Option<String>,
    pub(super) has_session_secret: bool,
    pub(super) has_administrator: bool,
    /// The versions of the existing objects that belong to this resource.
    pub(super) versions: ObjectVersions,
    /// Whether the objects were read from the API server in this reconcile, and not taken from the watches.
    pub(super) fresh: bool,
    /// Whether the cluster assigns the user ids of pods.
    pub(super) assigned_ids: bool,
    /// When the members were asked.
    pub(super) at: Instant,
}

impl ClusterObservation {
    /// Why no step may begin any more. None if the observation is recent.
    pub(super) fn expired(&self) -> Option<String> {
        let why = || {
            format!(
                "the API server is slow: steps wait for server statuses that are at most {} s old",
                VALID.as_secs()
            )
        };
        (self.at.elapsed() > VALID).then(why)
    }

    /// The address of the member's admin server. None until its pod has one.
    pub(super) fn host(&self, id: MemberId) -> Option<&str> {
        address(self.pods.get(&id)?)
    }

    /// Whether the disruption budget of `ensemble` exists, and selects the pod of `member`.
    pub(super) fn has_own_budget(&self, ensemble: &str, member: MemberId) -> bool {
        let budget = (ObjectKind::of::<PodDisruptionBudget>(), ensemble.to_owned());
        Component::of(member) == Component::Voter && self.versions.contains_key(&budget)
    }

    /// The ConfigMap with the settings of `revision`. Any ConfigMap can have the labels, so its owner decides.
    pub(super) fn config(&self, revision: &Revision) -> Option<&ConfigMap> {
        self.configs.iter().find(|config| {
            let key = (ObjectKind::of::<ConfigMap>(), config.metadata.name.clone().unwrap_or_default());
            self.versions.contains_key(&key) && revision_of_config(config).as_ref() == Some(revision)
        })
    }

    /// Whether an existing pod, or one that a set may create, has a port for TLS with clients.
    pub(super) fn secure(&self) -> bool {
        self.pod_specs().any(has_secure_port)
    }

    /// Whether one of these pods has a volume of `secret`.
    pub(super) fn mounts(&self, secret: &str) -> bool {
        let volumes = self.pod_specs().flat_map(|pod| pod.volumes.iter().flatten());
        volumes.filter_map(|volume| volume.secret.as_ref()?.secret_name.as_deref()).any(|name| name == secret)
    }

    fn pod_specs(&self) -> impl Iterator<Item = &PodSpec> {
        let pods = self.pods.values().filter_map(|pod| pod.spec.as_ref());
        let held = self.sets.values().filter_map(|set| set.spec.as_ref()?.template.spec.as_ref());
        pods.chain(held)
    }

    /// `template` with what admission has added to the pod of a member.
    pub(super) fn admitted(&self, template: &PodTemplate) -> PodTemplate {
        let both = self.pods.iter().find_map(|(id, pod)| {
            let asked = self.sets.get(&Component::of(*id))?.spec.as_ref()?.template.spec.as_ref()?;
            Some((asked, pod.spec.as_ref()?))
        });
        both.map_or_else(|| template.clone(), |(asked, real)| placement::admitted(template, asked, real))
    }

    /// The replicas with which a new set keeps the pods that exist.
    pub(super) fn pod_count(&self, component: Component) -> u64 {
        let own = self.pods.keys().filter(|id| Component::of(**id) == component);
        own.map(|id| id.ordinal().0 + 1).max().unwrap_or_default()
    }

    /// The restarts for which the set holds its template.
    pub(super) fn pending_restarts(&self, component: Component) -> PendingRestarts {
        let annotations = self.sets.get(&component).and_then(|set| set.metadata.annotations.as_ref());
        annotations
            .and_then(|all| all.get(PENDING_RESTARTS))
            .map(|text| PendingRestarts::parse(text))
            .unwrap_or_default()
    }
}

pub(super) fn address(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.pod_ip.as_deref()
}
