//! Renders the Kubernetes objects of an ensemble as JSON. No code here connects to a cluster: the controller applies the result.
//!
//! The input is a [`DesiredState`], and each object becomes a [`Manifest`]. Most files render one kind. Their bodies look like
//! manifests, and a test reads each one as the type of its kind, so it finds an unknown field without a cluster. The resource owns
//! every object, and selectors use only labels that never change.
//!
//! The template of a pod and its `zoo.cfg` count for the revision: see `rendered`.

mod agent;
mod argo_cd;
mod certificate;
mod config_map;
mod desired_state;
mod disruption_budget;
mod generated_secrets;
mod labels;
mod load_balancer;
mod network_policy;
mod normal_form;
mod origin;
mod ownerless;
mod pod;
mod pod_monitor;
mod service;
mod spread;
mod stateful_set;

use k8s_openapi::api::core::v1::{Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde_json::{Value, json};

pub use self::agent::{AGENT, agent, runs_agent};
pub use self::argo_cd::{KEPT_BY_ARGO, lacking_for_argo};
pub use self::certificate::CERTIFICATE_KIND;
pub use self::config_map::{
    SETTINGS, client_ca_name, members_name, put_settings, recorded, revision_of_config, saved_hints,
};
pub(crate) use self::desired_state::CONFIG_DIR;
pub use self::desired_state::{DesiredState, Manifest, MembershipRecord, ObjectKind};
pub use self::generated_secrets::{
    administrator_secret, administrator_secret_name, ca_secret, session_secret, token_secret,
    token_secret_name,
};
pub(crate) use self::labels::pod_labels;
pub use self::labels::{
    Component, INSTANCE, MANAGED_BY, MANAGER, OWNER_UID, member_of_pod, selector_text, stateful_set_name,
};
pub use self::load_balancer::BalancerStep;
pub(crate) use self::network_policy::is_called_by_old_servers;
pub use self::normal_form::normal_form;
pub use self::origin::origin_name;
pub use self::ownerless::{has_labels_of, was_made_for};
pub use self::pod::{CONTAINER, REVISION, admin_secret, grace_seconds, revision_of_pod};
pub use self::pod_monitor::POD_MONITOR;
pub use self::service::has_secure_port;
pub(crate) use self::spread::ZONE;
pub use self::stateful_set::{
    AwakeMembers, CLAIM_METADATA, DATA_CLAIM, LOG_CLAIM, PENDING_RESTARTS, PendingRestarts, STORAGE_CLASSES,
    claim_metadata, stateful_set, storage_classes,
};
use super::access::Access;
use super::server_image::ServerImage;
use super::transition::TransitionStage;
use super::zoo_cfg::pod_settings;
use crate::layout::Layout;
pub use crate::layout::TOKEN_KEY;
use crate::membership::Membership;
use crate::planner_memory::Ensemble;
use crate::revision::Revision;

/// The ServiceAccount of the members' pods. Members never connect to the API server, so the account has no token.
fn service_account_body() -> Value {
    json!({ "automountServiceAccountToken": false })
}

#[cfg(test)]
mod tests;

/// What members of `ensemble` start with at `stage`: the pod templates of voters and observers, and `zoo.cfg`.
///
/// [`crate::Release`] hashes this for sample ensembles, to notice that a new operator renders something else. So all that depends on
/// a cluster or on its state has a fixed value here.
pub(crate) fn rendered(ensemble: &Ensemble, stage: TransitionStage) -> ([Value; 2], String) {
    let desired_state = DesiredState {
        ensemble,
        revision: Revision::recorded(&stage.suffix()),
        server_image: ServerImage::default(),
        layout: Layout::Cluster { namespace: String::new(), domain: String::new() },
        members: Membership::default(),
        unprovisioned: Vec::new(),
        record: None,
        hints: None,
        secure: false,
        assigned_ids: false,
        avoided_node: None,
        has_unready_voter: false,
        serving_unready: Vec::new(),
        access: Access::default(),
        client_ca: None,
    };
    let pods = Component::ALL.map(|component| pod::template(&desired_state, component));
    (pods, pod_settings(ensemble, stage, CONFIG_DIR))
}

impl DesiredState<'_> {
    /// The objects that the controller applies together. It handles the others separately:
    ///
    /// - the StatefulSets, because a rollout decides which template they hold,
    /// - the generated Secrets, whose content is random,
    /// - the Certificates and the members' own Services, without which members still serve,
    /// - the Deployments of agents.
    #[must_use]
    pub fn manifests(&self) -> Vec<Manifest> {
        let name = self.ensemble.name();
        let mut manifests = vec![
            self.manifest::<ServiceAccount>(name, service_account_body()),
            self.manifest::<Service>(&self.headless(), service::headless(self)),
            self.manifest::<Service>(name, service::client(self)),
            config_map::template(self),
            config_map::members(self),
        ];

        manifests.extend(config_map::client_ca(self));
        manifests.extend(origin::manifest(self));
        if let Some(body) = disruption_budget::body(self) {
            manifests.push(self.manifest::<PodDisruptionBudget>(name, body));
        }
        if let Some(body) = network_policy::for_members(self) {
            manifests.push(self.manifest::<NetworkPolicy>(name, body));
        }
        if let Some(body) = network_policy::for_agents(self) {
            manifests.push(self.manifest::<NetworkPolicy>(&format!("{name}.agents"), body));
        }
        if let Some(body) = pod_monitor::body(self) {
            manifests.push(self.manifest_of(POD_MONITOR, name, body));
        }
        manifests
    }

    /// A Service for each member. The ensemble also runs without them.
    #[must_use]
    pub fn member_services(&self) -> Vec<Manifest> {
        service::per_member(self)
    }

    /// The ConfigMap with the list of members and the [`MembershipRecord`].
    #[must_use]
    pub fn members_manifest(&self) -> Manifest {
        config_map::members(self)
    }
}
