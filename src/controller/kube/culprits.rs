//! Asks members for the [`Culprits`] of a full memory or of a flood. That runs beside the reconciles, so it delays no repair.

use std::time::{Duration, Instant};

use futures::FutureExt as _;
use kube::ResourceExt as _;
use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;
use tracing::warn;
use zk_crd::ZkEnsemble;
use zk_member_api::insight::{Load, Question};
use zk_plan::status::Culprits;
use zk_plan::{Observed, ServerStatus};

use super::Cluster;

/// The shortest time between two inquiries. The leader walks over all its znodes for one.
const PAUSE: Duration = Duration::from_secs(30);
const LOAD_MS: u64 = 3000;

/// The inquiries of one ensemble.
#[derive(Debug, Default)]
pub(super) struct Inquiries {
    running: Option<JoinHandle<Culprits>>,
    began: Option<Instant>,
    latest: Culprits,
}

impl Inquiries {
    /// Returns the latest result, and begins an inquiry if one is due.
    pub(super) fn update(
        &mut self,
        cluster: &Cluster,
        ensemble: &ZkEnsemble,
        observed: &Observed,
    ) -> Culprits {
        let pods_with = |has_it: fn(&ServerStatus) -> bool| -> Vec<String> {
            let members = observed
                .members
                .iter()
                .filter(|(_, member)| member.server_status.as_ref().is_some_and(has_it));
            members.map(|(id, _)| observed.layout.address(ensemble.name(), *id).name).collect()
        };
        let full = pods_with(|status| status.leads() && status.memory.full).pop();
        let flooded = pods_with(|status| status.latency.is_flooded);

        if let Some(ended) = self.running.take_if(|task| task.is_finished()) {
            self.latest = ended.now_or_never().and_then(Result::ok).unwrap_or_default();
        }
        if full.is_none() {
            self.latest.largest_subtree = None;
        }
        if flooded.is_empty() {
            self.latest.flooding_clients.clear();
        }

        let is_due = self.running.is_none() && self.began.is_none_or(|began| began.elapsed() >= PAUSE);
        if is_due && (full.is_some() || !flooded.is_empty()) {
            self.began = Some(Instant::now());
            self.running = Some(tokio::spawn(inquire(cluster.clone(), ensemble.clone(), full, flooded)));
        }
        self.latest.clone()
    }
}

async fn inquire(
    cluster: Cluster,
    ensemble: ZkEnsemble,
    full: Option<String>,
    flooded: Vec<String>,
) -> Culprits {
    let mut culprits = Culprits::default();
    if let Some(leader) = full {
        culprits.largest_subtree =
            ask(&cluster, &ensemble, &leader, &Question::LargestSubtree).await.flatten();
    }
    for pod in flooded {
        let load: Option<Load> = ask(&cluster, &ensemble, &pod, &Question::Load { millis: LOAD_MS }).await;
        culprits.flooding_clients.extend(load.as_ref().and_then(Load::flooding_client).cloned());
    }
    culprits
}

/// None if the member gives no answer. The status then has the problem without its culprit.
async fn ask<T: DeserializeOwned>(
    cluster: &Cluster,
    ensemble: &ZkEnsemble,
    pod: &str,
    question: &Question,
) -> Option<T> {
    let answer = async {
        let Some(port) = cluster.admin_port(ensemble, pod).await? else { return Ok(None) };
        anyhow::Ok(port.insight(question).await?.ok())
    };
    answer.await.unwrap_or_else(|error| {
        let error = format!("{error:#}");
        warn!(
            namespace = ensemble.namespace(),
            ensemble = ensemble.name(),
            pod,
            error,
            "cannot ask who causes a problem"
        );
        None
    })
}
