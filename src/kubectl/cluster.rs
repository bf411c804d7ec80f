//! Connects to the API server, and explains its refusals.

use anyhow::{Context as _, anyhow};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::api::{Api, EvictParams, ListParams, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config, Resource};
use serde_json::json;
use zk_crd::ZkEnsemble;

use super::appliers;
use super::cli::Scope;
use super::edits::AnnotationEdit;

/// The field manager of this program's changes. Flux removes the fields of each manager whose name begins with `kubectl`.
pub(super) const MANAGER: &str = "zk-plugin";

/// One namespace of one cluster.
pub(super) struct Cluster {
    pub(super) client: Client,
    namespace: String,
}

impl Cluster {
    /// Reads the kubeconfig. It does not connect yet.
    ///
    /// # Errors
    /// There is no usable kubeconfig, or it does not have the context.
    pub(super) async fn connect(scope: &Scope) -> anyhow::Result<Self> {
        let options = KubeConfigOptions { context: scope.context.clone(), ..KubeConfigOptions::default() };
        let mut config = match (&scope.kubeconfig, &scope.context) {
            (Some(file), _) => Config::from_custom_kubeconfig(Kubeconfig::read_from(file)?, &options).await?,
            (None, Some(_)) => Config::from_kubeconfig(&options).await?,
            (None, None) => {
                Config::infer().await.context("no cluster is configured: set $KUBECONFIG or --kubeconfig")?
            }
        };
        // The library would repeat an eviction that a budget refuses, for minutes and without a message.
        config.default_retry = false;
        let namespace = scope.namespace.clone().unwrap_or_else(|| config.default_namespace.clone());
        Ok(Self { client: Client::try_from(config)?, namespace })
    }

    /// The namespace `n` of an API server that answers as `router` does.
    #[cfg(test)]
    pub(super) fn of(router: axum::Router) -> Self {
        Self { client: Client::new(router, "n"), namespace: "n".to_owned() }
    }

    pub(super) fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The API for objects in the namespace.
    pub(super) fn api<K>(&self) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The ensemble called `name`.
    ///
    /// # Errors
    /// There is no such ensemble. The error lists those that exist.
    pub(super) async fn get(&self, name: &str) -> anyhow::Result<ZkEnsemble> {
        if let Some(ensemble) = self.api::<ZkEnsemble>().get_opt(name).await.map_err(explained)? {
            return Ok(ensemble);
        }
        // A user who may not read ConfigMaps gets the usual message.
        if let Ok(Some(_)) = self.api::<ConfigMap>().get_opt(&saved_restore(name)).await {
            anyhow::bail!(
                "a restore of {name} in place was interrupted: go on with `kubectl zk restore {name} -n {}`",
                self.namespace
            );
        }

        let others: Vec<String> =
            self.list(false).await?.iter().map(|other| other.name().to_owned()).collect();
        let others = match others.is_empty() {
            true => "which has none: name another namespace with -n".to_owned(),
            false => format!("but {}", others.join(", ")),
        };
        Err(anyhow!("there is no ensemble {name} in namespace {}, {others}", self.namespace))
    }

    /// The ensembles in the namespace, or in all namespaces.
    pub(super) async fn list(&self, everywhere: bool) -> anyhow::Result<Vec<ZkEnsemble>> {
        let found = self.ensembles(everywhere).list(&ListParams::default()).await;
        Ok(found.map_err(explained)?.items)
    }

    /// The API for ensembles in the namespace, or in all namespaces.
    pub(super) fn ensembles(&self, everywhere: bool) -> Api<ZkEnsemble> {
        if everywhere { Api::all(self.client.clone()) } else { self.api() }
    }

    /// Writes an annotation. Returns none if the resource has changed since the edit was computed.
    pub(super) async fn annotate(
        &self,
        ensemble: &ZkEnsemble,
        edit: &AnnotationEdit,
    ) -> anyhow::Result<Option<ZkEnsemble>> {
        let patch = json!({ "metadata": {
            "resourceVersion": ensemble.metadata.resource_version,
            "annotations": { edit.annotation: edit.value },
        }});
        match self.patch(ensemble.name(), &patch).await {
            Ok(changed) => Ok(Some(changed)),
            Err(kube::Error::Api(status)) if status.is_conflict() => Ok(None),
            Err(error) => Err(explained(error)),
        }
    }

    /// Returns the changed resource, and the change.
    pub(super) async fn change(
        &self,
        name: &str,
        edit: impl Fn(&ZkEnsemble) -> anyhow::Result<AnnotationEdit>,
    ) -> anyhow::Result<(ZkEnsemble, AnnotationEdit)> {
        // Another client may write at the same time. Each attempt starts from the present resource.
        for _ in 0..5 {
            let ensemble = self.get(name).await?;
            let edit = edit(&ensemble).with_context(|| format!("nothing was asked of {name}"))?;
            if let Some(changed) = self.annotate(&ensemble, &edit).await? {
                appliers::warn(&appliers::of_annotation(&ensemble, &edit)?.unwrap_or_default());
                return Ok((changed, edit));
            }
        }
        anyhow::bail!("{name} is being changed by others all the time")
    }

    pub(super) async fn patch(&self, name: &str, patch: &serde_json::Value) -> kube::Result<ZkEnsemble> {
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        self.api::<ZkEnsemble>().patch(name, &params, &Patch::Merge(patch)).await
    }

    /// Evicts a pod, if the ensemble's disruption budget allows it.
    pub(super) async fn evict(&self, pod: &str) -> anyhow::Result<()> {
        match self.api::<Pod>().evict(pod, &EvictParams::default()).await {
            Ok(_) => Ok(()),
            // The API server's code for a refusal by a disruption budget.
            Err(kube::Error::Api(status)) if status.code == 429 => {
                Err(anyhow!("{pod} cannot be spared now: {}", status.message))
            }
            Err(error) => Err(explained(error)),
        }
    }
}

/// The ConfigMap in which a restore in place keeps the new resource, until it has created that.
pub(super) fn saved_restore(ensemble: &str) -> String {
    format!("{ensemble}.restore")
}

/// Adds advice to an error of the API server.
pub(super) fn explained(error: kube::Error) -> anyhow::Error {
    let kube::Error::Api(status) = error else {
        return anyhow::Error::new(error).context("the cluster cannot be reached");
    };

    // The library's own text repeats the message twice, and adds a dump of the whole answer.
    let answer = anyhow!("{}", status.message);
    let hint = match status.code {
        401 => "the cluster does not accept your credentials: authenticate again",
        // Admission policies and quotas deny with the same code. Only the authorizer names the user.
        403 if status.message.contains("forbidden: User ") => {
            "you lack an RBAC permission: the role `edit` of the namespace has the permissions for ensembles"
        }
        404 => {
            "the cluster does not know ZkEnsemble: install the operator's chart, or apply crds/zkensembles.yaml"
        }
        // The message of a failed validation already names the field and the rule.
        422 => return answer,
        _ => "the API server refused",
    };
    answer.context(hint)
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;

    use super::Cluster;

    #[tokio::test]
    async fn a_cluster_without_the_crd_gives_advice_and_the_plain_answer() {
        let not_found = || async { (StatusCode::NOT_FOUND, "404 page not found\n") };
        let cluster = Cluster::of(axum::Router::new().fallback(not_found));

        let error = cluster.list(false).await.expect_err("the cluster has no such kind");

        assert_eq!(
            format!("{error:#}"),
            "the cluster does not know ZkEnsemble: install the operator's chart, or apply crds/zkensembles.yaml: 404 page not found"
        );
    }

    /// Fault: the denial of an admission policy was blamed on RBAC.
    #[test]
    fn only_the_authorizers_refusal_is_a_missing_permission() {
        let advice = |message: &str| {
            let status =
                serde_json::from_value(serde_json::json!({ "code": 403, "message": message })).unwrap();
            super::explained(kube::Error::Api(status)).to_string()
        };

        assert!(advice(r#"pods is forbidden: User "ann" cannot list resource "pods""#).contains("RBAC"));
        assert_eq!(
            advice("pods is forbidden: ValidatingAdmissionPolicy 'freeze' denied request"),
            "the API server refused"
        );
    }
}
