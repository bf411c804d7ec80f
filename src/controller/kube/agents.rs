//! Runs the agents of an ensemble, and reads their reports. A failure here never fails the reconcile.
//!
//! The operator does not watch Deployments, so an installation without backups needs no right for them. It knows them by
//! their pods.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use tracing::warn;
use zk_crd::ZkEnsemble;
use zk_plan::agent::{AgentJob, AgentReport, PORT};
use zk_plan::template::objects::{AGENT, DesiredState, Manifest, ObjectKind, agent, runs_agent};

use super::apply::{LastApplied, ObjectVersions};
use super::observation::address;
use super::{Cluster, pods};

/// A Deployment without a pod is applied again after this time, because it may have been deleted.
const APPLY_AGAIN: Duration = Duration::from_secs(30);

/// The Deployments that this process has applied, by name.
#[derive(Debug, Default)]
pub(super) struct Deployed(BTreeMap<String, (Manifest, Instant)>);

/// The agents of one ensemble in one reconcile.
pub(super) struct Agents<'a> {
    pub(super) cluster: &'a Cluster,
    /// The resource with its last status.
    resource: &'a ZkEnsemble,
    pub(super) desired_state: &'a DesiredState<'a>,
    /// Whether the agents stay as they are: none is applied or removed.
    pub(super) is_frozen: bool,
    pods: &'a [Pod],
    deployed: &'a mut Deployed,
    wanted: BTreeSet<String>,
}

impl<'a> Agents<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        resource: &'a ZkEnsemble,
        desired_state: &'a DesiredState<'a>,
        pods: &'a [Pod],
        deployed: &'a mut Deployed,
    ) -> Self {
        Self { cluster, resource, desired_state, is_frozen: false, pods, deployed, wanted: BTreeSet::new() }
    }

    /// Runs an agent for `job`, and returns its report.
    ///
    /// # Errors
    /// Why there is no report yet.
    pub(super) async fn run(&mut self, job: &AgentJob) -> Result<AgentReport, String> {
        let (ensemble, manifest) = (self.resource, agent(self.desired_state, &self.cluster.agent_image, job));
        let name = manifest.name.clone();
        self.wanted.insert(name.clone());
        let pod = self.pods.iter().find(|pod| runs_agent(pod, &manifest));
        let before = self.deployed.0.get(&name);
        let current = before.is_some_and(|(applied, at)| {
            *applied == manifest && (pod.is_some() || at.elapsed() < APPLY_AGAIN)
        });
        if !current && !self.is_frozen {
            let applied = self
                .cluster
                .applier(ensemble)
                .apply(&manifest, &ObjectVersions::new(), &mut LastApplied::default())
                .await;
            applied.map_err(|error| format!("Deployment {name}: {error}"))?;
            self.deployed.0.insert(name.clone(), (manifest, Instant::now()));
        }
        let kubectl = ensemble.in_namespace("kubectl");
        let pod = pod.ok_or_else(|| format!("Deployment {name} has no current pod yet: if this stays, see `{kubectl} describe deployment {name}`"))?;
        if let Some(why) = pods::why_not_ready(pod) {
            return Err(format!("pod {}: {why}", pod.name_any()));
        }
        let report =
            zk_probe::get(address(pod).unwrap_or_default(), PORT, "/report", zk_probe::TIMEOUT).await;
        report.map_err(|error| format!("pod {}: {error}", pod.name_any()))
    }

    /// Seconds since the pod of the agent for `job` was created, if there is one.
    pub(super) fn age(&self, job: &AgentJob) -> Option<i64> {
        let manifest = agent(self.desired_state, &self.cluster.agent_image, job);
        let created = self.pods.iter().find(|pod| runs_agent(pod, &manifest))?.creation_timestamp()?;
        Some(zk_plan::Timestamp::now().duration_since(created.0).as_secs())
    }

    /// Deletes the agents that this reconcile did not run.
    pub(super) async fn remove_others(self) {
        let ensemble = self.resource;
        if self.is_frozen {
            return;
        }
        let running = self.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        let known: BTreeSet<String> = running
            .filter_map(|pod| pod.labels().get(AGENT))
            .chain(self.deployed.0.keys())
            .cloned()
            .collect();
        for name in known.difference(&self.wanted) {
            let (applier, kind) = (self.cluster.applier(ensemble), ObjectKind::of::<Deployment>());
            // Any pod can have the label, so the owner of the Deployment decides.
            let removed = match applier.is_ours_or_orphan(kind, name).await {
                Ok(true) => applier.remove(kind, name).await,
                other => other.map(drop),
            };
            match removed {
                Ok(()) => drop(self.deployed.0.remove(name)),
                Err(error) => {
                    warn!(namespace = ensemble.metadata.namespace, ensemble = ensemble.name(), deployment = name, %error, "agent not removed")
                }
            }
        }
    }
}
