//! Observes the old ensemble of a migration.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use zk_crd::ZkEnsemble;
use zk_plan::{MemberId, OldEnsemble, OldPodEnding, POD_ADMIN_PORT, old_pods};

use super::apply::controller;
use super::observation::ClusterObservation;
use super::{Cluster, Error};

const LIMIT: Duration = Duration::from_secs(4);

/// What Kubernetes does with the pod of an old voter.
enum OldPodOutcome {
    /// It runs the pod, or will start it. The text says how to stop that.
    Runs(String),
    Ends(OldPodEnding),
    /// The pod is gone for good, or the operator may not look into its namespace.
    Absent,
}

impl Cluster {
    pub(super) async fn old_ensemble(
        &self,
        ensemble: &ZkEnsemble,
        observation: &ClusterObservation,
    ) -> Result<OldEnsemble, Error> {
        let answers = observation
            .observed
            .members
            .iter()
            .filter_map(|(id, member)| Some((*id, member.server_status.as_ref()?)));
        let following: Vec<_> = answers.filter(|(_, server_status)| server_status.following).collect();
        // Members that ask at the same time would count each other as clients.
        let asked: Vec<MemberId> =
            match following.iter().find(|(_, server_status)| server_status.leader_id.is_some()) {
                Some((id, _)) => vec![*id],
                None => following.iter().map(|(id, _)| *id).collect(),
            };
        let ask = |id| async move {
            Some((
                id,
                zk_probe::get(observation.host(id)?, POD_ADMIN_PORT, "/operator/source", LIMIT).await.ok()?,
            ))
        };
        let pods = if ensemble.wants_promotion() && !asked.is_empty() {
            old_pods(ensemble)
        } else {
            BTreeMap::new()
        };
        let (reports, fates) = tokio::join!(
            join_all(asked.into_iter().map(ask)),
            try_join_all(pods.values().map(|(namespace, pod)| self.fate(namespace, pod)))
        );
        let (mut to_stop, mut ending) = (BTreeSet::new(), BTreeMap::new());
        for (id, fate) in pods.keys().zip(fates?) {
            match fate {
                OldPodOutcome::Runs(remedy) => drop(to_stop.insert(remedy)),
                OldPodOutcome::Ends(how) => drop(ending.insert(*id, how)),
                OldPodOutcome::Absent => {}
            }
        }
        Ok(OldEnsemble {
            reports: reports.into_iter().flatten().collect(),
            to_stop: to_stop.into_iter().collect(),
            ending,
        })
    }

    /// Tells a stopped voter from one that has crashed or is out of reach.
    async fn fate(&self, namespace: &str, pod: &str) -> Result<OldPodOutcome, Error> {
        let lookup = async {
            let name = pod.rsplit_once('-').map_or(pod, |(set, _)| set);
            let set: Option<StatefulSet> =
                Api::namespaced(self.client.clone(), namespace).get_opt(name).await?;
            let replicas = set.map(|set| set.spec.and_then(|spec| spec.replicas));
            if replicas.is_some_and(|replicas| replicas != Some(0)) {
                return Ok(OldPodOutcome::Runs(format!(
                    "`kubectl -n {namespace} scale statefulset {name} --replicas=0`"
                )));
            }
            let named = ListParams::default().fields(&format!("metadata.name={pod}"));
            let found = Api::<Pod>::namespaced(self.client.clone(), namespace).list_metadata(&named).await?;
            Ok(match found.items.first().map(|pod| &pod.metadata) {
                None => OldPodOutcome::Absent,
                Some(pod) if pod.deletion_timestamp.is_some() => {
                    OldPodOutcome::Ends(OldPodEnding::Terminating)
                }
                Some(pod)
                    if replicas.is_some() && controller(pod).is_some_and(|owner| owner.name == name) =>
                {
                    OldPodOutcome::Ends(OldPodEnding::Queued)
                }
                Some(_) => OldPodOutcome::Runs(format!("remove pod {namespace}/{pod} for good")),
            })
        };
        match lookup.await {
            Err(kube::Error::Api(status)) if status.code == 403 => Ok(OldPodOutcome::Absent),
            other => Ok(other?),
        }
    }
}
