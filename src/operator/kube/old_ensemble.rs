//! Observes the old ensemble of a migration.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use zk_crd::ZkEnsemble;
use zk_plan::{MemberId, OldEnsemble, POD_ADMIN_PORT, old_pods};

use super::seen::Seen;
use super::{Cluster, Error};

const LIMIT: Duration = Duration::from_secs(4);

impl Cluster {
    pub(super) async fn old_ensemble(
        &self,
        ensemble: &ZkEnsemble,
        seen: &Seen,
    ) -> Result<OldEnsemble, Error> {
        let answers =
            seen.observed.members.iter().filter_map(|(id, member)| Some((*id, member.facts.as_ref()?)));
        let following: Vec<_> = answers.filter(|(_, facts)| facts.following == Some(true)).collect();
        // Members that ask at the same time would count each other as clients.
        let asked: Vec<MemberId> = match following.iter().find(|(_, facts)| facts.leader_id.is_some()) {
            Some((id, _)) => vec![*id],
            None => following.iter().map(|(id, _)| *id).collect(),
        };
        let ask = |id| async move {
            Some((id, zk_probe::get(seen.host(id)?, POD_ADMIN_PORT, "/operator/source", LIMIT).await.ok()?))
        };
        let pods = if ensemble.wants_promotion() && !asked.is_empty() {
            old_pods(ensemble)
        } else {
            BTreeSet::new()
        };
        let (reports, to_stop) = tokio::join!(
            join_all(asked.into_iter().map(ask)),
            try_join_all(pods.into_iter().map(|pod| self.how_to_stop(pod)))
        );
        let to_stop: BTreeSet<String> = to_stop?.into_iter().flatten().collect();
        Ok(OldEnsemble {
            reports: reports.into_iter().flatten().collect(),
            to_stop: to_stop.into_iter().collect(),
        })
    }

    /// None if Kubernetes does not run the pod and will not start it. That tells a stopped voter from one that has crashed or
    /// is out of reach. None too if the operator may not look into its namespace.
    async fn how_to_stop(&self, (namespace, pod): (String, String)) -> Result<Option<String>, Error> {
        let looked = async {
            let name = pod.rsplit_once('-').map_or(pod.as_str(), |(set, _)| set);
            let set: Option<StatefulSet> =
                Api::namespaced(self.client.clone(), &namespace).get_opt(name).await?;
            if set.is_some_and(|set| set.spec.and_then(|spec| spec.replicas) != Some(0)) {
                return Ok(Some(format!("`kubectl -n {namespace} scale statefulset {name} --replicas=0`")));
            }
            let named = ListParams::default().fields(&format!("metadata.name={pod}"));
            let found = Api::<Pod>::namespaced(self.client.clone(), &namespace).list_metadata(&named).await?;
            let runs = found.iter().any(|pod| pod.metadata.deletion_timestamp.is_none());
            Ok(runs.then(|| format!("remove pod {namespace}/{pod} for good")))
        };
        match looked.await {
            Err(kube::Error::Api(status)) if status.code == 403 => Ok(None),
            other => Ok(other?),
        }
    }
}
