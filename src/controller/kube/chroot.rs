//! One reconcile of one `ZkNode`.

use anyhow::{Context as _, anyhow, bail, ensure};
use futures::future::join_all;
use hyper::StatusCode;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Api, ListParams, Patch, PatchParams, PostParams};
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use kube::{Resource as _, ResourceExt as _};
use serde_json::json;
use tracing::{info, warn};
use zk_crd::{NodeReclaimPolicy, ZkEnsemble, ZkNode};
use zk_member_api::{AclEntry, Chroot, ChrootAnswer, ChrootRequest, ChrootState, Claimant, Reclaim};
use zk_plan::chroot::Applied;
use zk_plan::template::objects::{MANAGER, admin_secret, member_of_pod, token_secret_name};
use zk_plan::{Layout, POD_ADMIN_PORT, Timestamp, chroot};
use zk_probe::{AdminPort, ProbeError};

use super::apply::controller;
use super::observation::address;
use super::{Cluster, Error, api_message, unwatched};

/// Only a resource with `reclaimPolicy: Delete` has it.
const FINALIZER: &str = "zkensemble.dev/delete-data";
/// Requests of one reconcile for a deletion or a new password. Each changes thousands of znodes.
pub(super) const REQUESTS_MAX: usize = 20;
/// How long a terminating namespace waits for the deletion of znodes.
const MAX_WAIT_SECONDS: i64 = 120;

impl Cluster {
    /// Brings `node` to its wanted state, and publishes the result. `all` are all resources. Returns whether it is done.
    ///
    /// # Errors
    /// The API server refused a change of the resource.
    pub async fn reconcile_node(&self, node: &ZkNode, all: &[&ZkNode]) -> Result<bool, Error> {
        let api: Api<ZkNode> = self.beside(node);
        let deletes = node.spec.reclaim_policy == NodeReclaimPolicy::Delete;
        let result = if node.metadata.deletion_timestamp.is_none() {
            set_finalizer(&api, node, deletes).await?;
            self.provide(node, all).await.map_err(message)
        } else if deletes
            && node.owns_path()
            && let Err(why) = self.reclaim(node, all).await.map_err(message)
            && !self.gives_up(node, &why).await
        {
            Err(format!("the data is not deleted yet (to keep it, set reclaimPolicy to Retain): {why}"))
        } else {
            return set_finalizer(&api, node, false).await.map(|()| true);
        };
        if result.is_err() && self.sleeps(node).await {
            return Ok(false);
        }
        let status = chroot::status(node, &result, Timestamp::now());
        if node.status.as_ref() != Some(&status) {
            let mut patch = json!({ "status": status });
            // A merge patch removes a field only if it is null.
            patch["status"]["previousPasswordValidUntil"] = json!(status.previous_password_valid_until);
            patch["status"]["credentialsFingerprint"] = json!(status.credentials_fingerprint);
            api.patch_status(&node.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await?;
        }
        Ok(result.is_ok())
    }

    /// Whether the status of `node` is current, and stays as it is because the ensemble hibernates.
    async fn sleeps(&self, node: &ZkNode) -> bool {
        let is_current =
            node.status.as_ref().is_some_and(|status| status.observed_generation == node.metadata.generation);
        is_current
            && node.metadata.deletion_timestamp.is_none()
            && self
                .ensemble_of(node)
                .await
                .is_ok_and(|found| found.is_some_and(|ensemble| ensemble.spec.hibernate))
    }

    fn beside<K: kube::Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>>(
        &self,
        node: &ZkNode,
    ) -> Api<K> {
        Api::namespaced(self.client.clone(), &node.namespace().unwrap_or_default())
    }

    /// Whether the data has to stay, so that the deletion of the namespace can end.
    async fn gives_up(&self, node: &ZkNode, why: &str) -> bool {
        let since = node
            .metadata
            .deletion_timestamp
            .as_ref()
            .map(|time| Timestamp::now().duration_since(time.0).as_secs());
        let over = since >= Some(MAX_WAIT_SECONDS)
            && self.is_terminating(&node.namespace().unwrap_or_default()).await;
        if over {
            warn!(
                namespace = node.namespace(),
                zknode = node.name_any(),
                path = node.spec.path,
                error = why,
                "the znodes stay"
            );
        }
        over
    }

    async fn ensemble_of(&self, node: &ZkNode) -> Result<Option<ZkEnsemble>, kube::Error> {
        let foreign = node.namespace().as_deref() != Some(node.ensemble_namespace());
        match Api::namespaced(self.client.clone(), node.ensemble_namespace())
            .get_opt(&node.spec.ensemble)
            .await
        {
            // The operator does not watch that namespace, or it was deleted with its Role.
            Err(kube::Error::Api(status)) if status.is_forbidden() && foreign => Ok(None),
            other => other,
        }
    }

    /// Right after a start, `all` may lack the resources of other namespaces. They matter when `node` takes its path, or
    /// deletes it.
    async fn check_path(&self, node: &ZkNode, ensemble: &ZkEnsemble, all: &[&ZkNode]) -> anyhow::Result<()> {
        let decides = !node.owns_path() || node.metadata.deletion_timestamp.is_some();
        let mut others = Vec::new();
        for namespace in chroot::rival_namespaces(node, ensemble).into_iter().filter(|_| decides) {
            match Api::<ZkNode>::namespaced(self.client.clone(), namespace).list(&ListParams::default()).await
            {
                // The operator does not watch that namespace.
                Err(kube::Error::Api(status)) if status.is_forbidden() => {}
                listed => others.extend(listed?.items),
            }
        }
        let all: Vec<&ZkNode> = all.iter().copied().chain(&others).collect();
        chroot::check_path(node, ensemble, &all).map_err(|why| anyhow!(why))
    }

    /// Whether a reconcile would add the finalizer in a terminating namespace.
    pub async fn would_hold_namespace(&self, node: &ZkNode) -> bool {
        node.spec.reclaim_policy == NodeReclaimPolicy::Delete
            && !has_finalizer(node)
            && self.is_terminating(&node.namespace().unwrap_or_default()).await
    }

    /// Lets the resources of a terminating namespace go, while the operator still has its Role there. Then it deletes their
    /// data in the ensembles of other namespaces.
    pub async fn release_nodes(&self, own: &[&ZkNode], all: &[&ZkNode]) {
        let waiting = own.iter().filter(|node| has_finalizer(node));
        let released = waiting.clone().map(async |node| {
            if let Err(error) = set_finalizer(&self.beside(node), node, false).await {
                warn!(namespace = node.namespace(), zknode = node.name_any(), %error, "the finalizer stays");
            }
        });
        join_all(released).await;
        for node in waiting
            .filter(|node| node.owns_path() && node.namespace().as_deref() != Some(node.ensemble_namespace()))
        {
            let mut node = ZkNode::clone(node);
            node.metadata.deletion_timestamp.get_or_insert(Time(Timestamp::now()));
            if node.spec.reclaim_policy == NodeReclaimPolicy::Delete
                && let Err(error) = self.delete_data(&node, all).await
            {
                warn!(namespace = node.namespace(), zknode = node.name_any(), path = node.spec.path, %error, "the znodes stay");
            }
        }
    }

    async fn provide(&self, node: &ZkNode, all: &[&ZkNode]) -> anyhow::Result<Applied> {
        let ensemble = chroot::allowing(node, self.ensemble_of(node).await?).map_err(|why| anyhow!(why))?;
        self.check_path(node, &ensemble, all).await?;
        let name = node.config_map_name();
        let maps: Api<ConfigMap> = self.beside(node);
        let present = maps.get_opt(&name).await?;
        let is_ours =
            |map: &ConfigMap| controller(&map.metadata).map(|owner| &owner.uid) == node.metadata.uid.as_ref();
        let data = chroot::connection(node, &ensemble);
        // A restore by Velero drops the owner.
        let is_orphan = |map: &ConfigMap| {
            controller(&map.metadata).is_none()
                && map.data.as_ref().is_some_and(|old| chroot::is_earlier_connection(node, old))
        };
        ensure!(
            present.as_ref().is_none_or(|map| is_ours(map) || is_orphan(map)),
            "metadata.name: another ConfigMap is called {name}: delete it, or rename the ZkNode"
        );
        let leader = self.leader(&ensemble).await?;
        let (owner, secret_version) = self.credentials(node).await?;
        let claimant = chroot::holding_claimant(node, &ensemble, self.installation().await?);
        let state = self.ensure(&leader, node, wanted(node, claimant, &owner)?).await?;
        let shares = chroot::shares(&ensemble);
        if shares.iter().any(|share| chroot::counts_for(node, share)) {
            leader.set_shares(&shares).await.map_err(|error| {
                anyhow!("the quota and the limits of the tenant are not in force: {error}")
            })?;
        }
        if present.filter(is_ours).and_then(|map| map.data).as_ref() != Some(&data) {
            let metadata = json!({ "name": name, "ownerReferences": [node.controller_owner_ref(&())] });
            let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data });
            maps.patch(&name, &PatchParams::apply(MANAGER).force(), &Patch::Apply(map)).await?;
        }
        let connection = chroot::connection_for_status(node, &ensemble);
        let login_refusal = chroot::login_refusal(node, &ensemble);
        Ok(Applied { connection, secret_version, state, login_refusal })
    }

    /// Brings the chroot to its wanted state.
    async fn ensure(&self, leader: &AdminPort, node: &ZkNode, wanted: Chroot) -> anyhow::Result<ChrootState> {
        let request = ChrootRequest::Ensure(wanted);
        for _ in 0..REQUESTS_MAX {
            let state = send(leader, node, &request).await?.state;
            if state.unfinished {
                continue;
            }
            if let Some((reason, note)) = chroot::warning(node, &state) {
                self.warn(node, reason, note).await;
            }
            return Ok(state);
        }
        bail!("spec.secretName: the operator is still changing the ACLs of the znodes for the new password")
    }

    /// Writes an event. If that fails, the operator continues without it.
    async fn warn(&self, node: &ZkNode, reason: &str, note: String) {
        let (action, note) = (reason.to_owned(), Some(note));
        let event =
            Event { type_: EventType::Warning, reason: action.clone(), note, action, secondary: None };
        let recorder = Recorder::new(self.client.clone(), Reporter::from(MANAGER));
        if let Err(error) = recorder.publish(&event, &node.object_ref(&())).await {
            warn!(zknode = node.name_any(), reason, %error, "cannot write an event");
        }
    }

    /// `USER:PASSWORD`, and the version of the Secret. The Secret has no owner, because the data may stay.
    async fn credentials(&self, node: &ZkNode) -> anyhow::Result<(String, Option<String>)> {
        let (secrets, name): (Api<Secret>, _) =
            (self.beside(node), node.secret_name().map_err(|why| anyhow!(why))?);
        let secret = match secrets.get_opt(&name).await? {
            Some(secret) => {
                chroot::check_secret(node, &name, secret.labels()).map_err(|why| anyhow!(why))?;
                secret
            }
            // A new password would lock out the running application.
            None if node.owns_path() => bail!(
                "spec.secretName: there is no Secret {name} any more: create it with username and password"
            ),
            None => {
                let values = json!({ "username": node.name_any(), "password": zk_probe::token()? });
                let metadata = json!({ "name": name, "labels": { chroot::CREDENTIALS_LABEL: "true" } });
                let new =
                    json!({ "metadata": metadata, "type": "kubernetes.io/basic-auth", "stringData": values });
                secrets.create(&PostParams::default(), &serde_json::from_value(new)?).await?
            }
        };
        let value = |key: &str| {
            let text = secret.data.as_ref().and_then(|data| std::str::from_utf8(&data.get(key)?.0).ok());
            let text = text.filter(|text| !text.is_empty() && !text.contains(['\r', '\n']));
            text.with_context(|| {
                format!("spec.secretName: Secret {name} needs a {key} without a line break: correct it")
            })
        };
        Ok((format!("{}:{}", value("username")?, value("password")?), secret.resource_version()))
    }

    /// Deletes the data of a deleted resource, unless that goes with its CRD: the applications outlive an uninstallation.
    async fn reclaim(&self, node: &ZkNode, all: &[&ZkNode]) -> anyhow::Result<()> {
        if self.is_node_crd_deleted().await? {
            let note = format!("the znodes of {} stay, because the CRD of ZkNode is deleted", node.spec.path);
            self.warn(node, "DataRetained", note).await;
            return Ok(());
        }
        self.delete_data(node, all).await
    }

    async fn delete_data(&self, node: &ZkNode, all: &[&ZkNode]) -> anyhow::Result<()> {
        let ensemble = chroot::allowing(node, self.ensemble_of(node).await?).ok();
        let Some(ensemble) = ensemble.filter(|ensemble| ensemble.metadata.deletion_timestamp.is_none())
        else {
            let note = format!(
                "the znodes of {} stay: the ensemble is gone, or does not allow this ZkNode",
                node.spec.path
            );
            self.warn(node, "DataRetained", note).await;
            return Ok(());
        };
        self.check_path(node, &ensemble, all).await?;
        let leader = self.leader(&ensemble).await?;
        let (path, delete_adopted) = (&node.spec.path, node.spec.delete_adopted);
        let request = ChrootRequest::Reclaim(Reclaim {
            path: path.clone(),
            claimant: chroot::claimant(node),
            delete_adopted,
        });
        for _ in 0..REQUESTS_MAX {
            let answer = send(&leader, node, &request).await?;
            if answer.state.adopted {
                let note = format!("the znodes of {path} stay, because this ZkNode did not create the path");
                self.warn(node, "DataRetained", note).await;
                return Ok(());
            }
            if answer.changes == 0 {
                return Ok(());
            }
        }
        bail!("more znodes are left")
    }

    pub(super) async fn leader(&self, ensemble: &ZkEnsemble) -> anyhow::Result<AdminPort> {
        let (name, namespace) = (ensemble.name(), ensemble.namespace().unwrap_or_default());
        ensure!(
            !ensemble.reconciliation_paused(),
            "ensemble {name} is paused: run `kubectl zk -n {namespace} resume {name}`"
        );
        let waits = || {
            format!("ensemble {name} has no leader of its own: see `kubectl zk -n {namespace} status {name}`")
        };
        let leader =
            ensemble.status.as_ref().and_then(|status| status.leader.as_ref()).with_context(waits)?;
        self.admin_port(ensemble, leader).await?.with_context(waits)
    }

    /// None if the pod has no address.
    pub(super) async fn admin_port(
        &self,
        ensemble: &ZkEnsemble,
        pod_name: &str,
    ) -> anyhow::Result<Option<AdminPort>> {
        let (name, namespace) = (ensemble.name(), ensemble.namespace().unwrap_or_default());
        let mut pods = self.cache.pods(&(namespace.clone(), name.to_owned()));
        // With `--namespace`, the cache has only the namespace of the ZkNode.
        if pods.is_empty() {
            let named = ListParams::default().fields(&format!("metadata.name={pod_name}"));
            pods = Api::namespaced(self.client.clone(), &namespace).list(&named).await?.items;
        }
        let Some(pod) = pods.iter().find(|pod| pod.metadata.name.as_deref() == Some(pod_name)) else {
            return Ok(None);
        };
        let Some((host, id)) = address(pod).zip(member_of_pod(ensemble.numbering(), pod_name)) else {
            return Ok(None);
        };

        let secret = Api::namespaced(self.client.clone(), &namespace).get(&token_secret_name(name)).await?;
        let layout = Layout::Cluster { namespace, domain: ensemble.spec.cluster_domain.clone() };
        let tls = self.member_tls(ensemble, &layout, id, admin_secret(pod)).await?;
        Ok(Some(AdminPort {
            host: host.to_owned(),
            port: POD_ADMIN_PORT,
            tls,
            token: unwatched::token(&secret).unwrap_or_default(),
        }))
    }
}

fn message(error: anyhow::Error) -> String {
    error.downcast().map_or_else(|error| format!("{error:#}"), |error| api_message(&error))
}

/// `owner` is `USER:PASSWORD`, of which only the hash is sent.
fn wanted(node: &ZkNode, claimant: Claimant, owner: &str) -> anyhow::Result<Chroot> {
    let entries = node.spec.acl.iter().cloned();
    let acl =
        entries.map(|entry| AclEntry { scheme: entry.scheme, id: entry.id, permissions: entry.permissions });
    Ok(Chroot {
        path: node.spec.path.clone(),
        acl: acl.collect(),
        quota: serde_json::from_value(json!(node.spec.quota))?,
        identity: chroot::identity(owner),
        claimant,
        previous_password_seconds: node
            .spec
            .previous_password_seconds
            .map(|seconds| seconds.max(0).unsigned_abs()),
        limits: chroot::limits(node),
    })
}

async fn send(leader: &AdminPort, node: &ZkNode, request: &ChrootRequest) -> anyhow::Result<ChrootAnswer> {
    let answer = match leader.chroot(request).await {
        Ok(answer) => answer,
        Err(ProbeError::Status { status: StatusCode::BAD_REQUEST, detail, .. }) => bail!("spec.{detail}"),
        Err(error) => bail!("{error}"),
    };
    if answer.changes > 0 {
        info!(
            namespace = node.namespace(),
            zknode = node.name_any(),
            changes = answer.changes,
            "znodes changed"
        );
    }
    Ok(answer)
}

/// Whether the deletion of `node` waits for the operator.
pub fn has_finalizer(node: &ZkNode) -> bool {
    node.finalizers().iter().any(|name| name == FINALIZER)
}

async fn set_finalizer(api: &Api<ZkNode>, node: &ZkNode, wanted: bool) -> Result<(), Error> {
    let others = node.finalizers().iter().map(String::as_str).filter(|name| *name != FINALIZER);
    let all: Vec<&str> = others.chain(wanted.then_some(FINALIZER)).collect();
    if all.len() != node.finalizers().len() {
        let patch = json!({ "metadata": { "resourceVersion": node.resource_version(), "finalizers": all } });
        api.patch(&node.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await?;
    }
    Ok(())
}
