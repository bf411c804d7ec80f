//! Decides who may connect to the members. `objects/network_policy.rs` renders the result. No member restarts for it.
//!
//! A new ensemble is closed to other namespaces. A policy that the resource does not ask for keeps two promises: it cuts off no
//! client that an ensemble may already have, and it admits no peer that a user's policy denies.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use kube::core::{Selector, SelectorExt as _};
use zk_crd::{NetworkPolicyMode, NetworkPolicyStatus, ZkEnsemble};

use super::objects::{Component, pod_labels};
use crate::planner_memory::Ensemble;

/// The label that Kubernetes gives each namespace, with its name.
const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";

/// Who may connect to the members.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Access {
    pub limit: AccessLimit,
    /// Whether the resource asks for the policy. Otherwise it is the *default policy*.
    pub is_requested: bool,
}

/// What the operator's policy closes.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum AccessLimit {
    /// There is no policy.
    #[default]
    Disabled,
    /// There is no policy, because of the user's policy with this name.
    LeftTo(String),
    /// It closes the quorum and election ports, and no other.
    QuorumOnly,
    /// It opens only the ports of the server. The client ports admit these peers, or with None any address.
    Strict(Option<Vec<NetworkPolicyPeer>>),
}

/// What an adapter saw of the NetworkPolicies in the ensemble's namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policies {
    /// Whether the operator's policy for the members exists.
    pub has_own: bool,
    /// The result of [`Self::find_rival`], while [`Self::may_yield`] holds.
    pub rival: Option<String>,
}

impl Policies {
    /// Whether a rival could keep the operator from writing its policy.
    ///
    /// Once the operator has written it, a user's policy may rely on it and only add a peer. The members would lose their quorum
    /// if they were left with that one alone.
    #[must_use]
    pub fn may_yield(ensemble: &Ensemble) -> bool {
        let spec = &ensemble.spec.network_policy;
        let is_written = ensemble.memory.network_policy.is_some_and(|memory| memory.written);
        spec.mode.is_none() && spec.enabled != Some(true) && !is_written
    }

    /// The name of a *rival*: a user's policy that limits connections to the members, or has the name of the operator's policy.
    /// Policies add up, so a second one could only admit more.
    #[must_use]
    pub fn find_rival(ensemble: &ZkEnsemble, policies: &[NetworkPolicy]) -> Option<String> {
        for policy in policies {
            let name = policy.metadata.name.as_deref().unwrap_or_default();
            // The policy of a deleted resource with this name may still exist for a moment.
            let is_of_operator =
                policy.metadata.owner_references.iter().flatten().any(|owner| owner.kind == "ZkEnsemble");
            if !is_of_operator && (name == ensemble.name() || limits_members(ensemble, policy)) {
                return Some(name.to_owned());
            }
        }
        None
    }

    /// The next memory. An ensemble that has begun without any memory may have clients anywhere.
    pub(crate) fn remember(&self, ensemble: &Ensemble, has_begun: bool) -> NetworkPolicyStatus {
        let first = NetworkPolicyStatus { open_by_default: has_begun, written: false };
        let before = ensemble.memory.network_policy.unwrap_or(first);
        let is_disabled = ensemble.spec.network_policy.mode == Some(NetworkPolicyMode::Disabled);
        NetworkPolicyStatus { written: !is_disabled && (before.written || self.has_own), ..before }
    }
}

/// Whether `policy` limits the incoming connections of a member.
fn limits_members(ensemble: &ZkEnsemble, policy: &NetworkPolicy) -> bool {
    let Some(spec) = &policy.spec else { return false };
    let covers_ingress =
        spec.policy_types.as_ref().is_none_or(|types| types.iter().any(|one| one == "Ingress"));
    let Ok(selector) = Selector::try_from(spec.pod_selector.clone().unwrap_or_default()) else {
        return false;
    };

    let selects = |component: Component| {
        let has_pods = component == Component::Voter || ensemble.spec.observers > 0;
        let labels: BTreeMap<String, String> =
            serde_json::from_value(pod_labels(ensemble, component).into()).unwrap_or_default();
        has_pods && selector.matches(&labels)
    };
    covers_ingress && Component::ALL.into_iter().any(selects)
}

impl Access {
    /// The access to `ensemble`. `memory` is the result of [`Policies::remember`].
    pub(crate) fn decide(ensemble: &ZkEnsemble, memory: NetworkPolicyStatus, policies: &Policies) -> Self {
        let spec = &ensemble.spec.network_policy;
        let requested = |limit| Self { limit, is_requested: true };

        match spec.mode {
            Some(NetworkPolicyMode::Strict) => return requested(strict(ensemble)),
            Some(NetworkPolicyMode::QuorumOnly) => return requested(AccessLimit::QuorumOnly),
            Some(NetworkPolicyMode::Disabled) => return Self::default(),
            None => {}
        }

        // A stored `enabled: true` keeps its meaning: exactly the listed clients, or all.
        if spec.enabled == Some(true) {
            if !spec.clients.is_empty() {
                return requested(AccessLimit::Strict(Some(spec.clients.clone())));
            }
            return requested(if memory.open_by_default {
                AccessLimit::Strict(None)
            } else {
                strict(ensemble)
            });
        }

        // The API server has stored `enabled: false` in resources whose authors never wrote it, and replacing such a resource drops
        // it. In both cases, `clients` and `egress` have had no effect so far.
        let keeps_clients = spec.enabled == Some(false) || memory.open_by_default;
        if !keeps_clients && (!spec.clients.is_empty() || spec.egress) {
            return requested(strict(ensemble));
        }

        if let Some(rival) = &policies.rival
            && !memory.written
        {
            return Self { limit: AccessLimit::LeftTo(rival.clone()), is_requested: false };
        }

        let limit = if keeps_clients { AccessLimit::QuorumOnly } else { strict(ensemble) };
        Self { limit, is_requested: false }
    }
}

/// The limit of the mode `Strict`.
pub(crate) fn strict(ensemble: &ZkEnsemble) -> AccessLimit {
    let spec = &ensemble.spec;
    let mut peers = spec.network_policy.clients.clone();
    if peers.is_empty() {
        // A client from outside arrives with its own address, or that of a node or a load balancer. The operator knows none of them.
        if spec.service.is_external() {
            return AccessLimit::Strict(None);
        }
        peers.push(NetworkPolicyPeer { pod_selector: Some(LabelSelector::default()), ..Default::default() });
    }

    if !spec.tenants.is_empty() {
        let tenants = LabelSelectorRequirement {
            key: NAMESPACE_NAME.to_owned(),
            operator: "In".to_owned(),
            values: Some(spec.tenants.iter().map(|tenant| tenant.namespace.clone()).collect()),
        };
        let selector = LabelSelector { match_expressions: Some(vec![tenants]), match_labels: None };
        peers.push(NetworkPolicyPeer { namespace_selector: Some(selector), ..Default::default() });
    }
    AccessLimit::Strict(Some(peers))
}
