//! Takes over the objects of an earlier resource of the same name. They have no owner after a restore by Velero, or after a
//! deletion with `--cascade=orphan`. Their members may still serve.

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use tracing::{info, warn};
use zk_crd::{ZkEnsemble, ZkEnsembleStatus};
use zk_plan::template::objects::{
    MANAGER, ObjectKind, has_labels_of, members_name, saved_hints, was_made_for,
};

use super::Error;
use super::apply::{Applier, controller};
use super::cache::Objects;

fn of<K: k8s_openapi::Resource + kube::Resource>(
    objects: &[K],
) -> impl Iterator<Item = (ObjectKind, &ObjectMeta)> {
    objects.iter().map(|object| (ObjectKind::of::<K>(), object.meta()))
}

impl Applier {
    /// Becomes the owner of the orphans among `objects`. Returns whether there were any.
    ///
    /// # Errors
    /// The API server refused, or an object has changed since it was read.
    pub(super) async fn adopt(&self, ensemble: &ZkEnsemble, objects: &Objects) -> Result<bool, Error> {
        let Objects { sets, configs, services, accounts, budgets, policies, .. } = objects;
        let all = of(configs)
            .chain(of(services))
            .chain(of(accounts))
            .chain(of(budgets))
            .chain(of(policies))
            .chain(of(sets));
        let orphans: Vec<_> = all
            .filter(|(kind, found)| self.is_orphan(found) && was_made_for(ensemble, *kind, found))
            .collect();
        if orphans.is_empty() {
            return Ok(false);
        }
        let Some(owner) = self.live_owner().await? else { return Ok(false) };
        for (kind, found) in orphans {
            let name = found.name.as_deref().unwrap_or_default();
            let owners: Vec<_> = found.owner_references.iter().flatten().chain([&owner]).collect();
            // The patch replaces the whole list, so it applies only to the version that was read.
            let patch = json!({ "metadata": { "resourceVersion": found.resource_version, "ownerReferences": owners } });
            let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
            match self.api(kind).patch(name, &params, &Patch::Merge(patch)).await {
                Ok(_) => {}
                // The next reconcile reads the new version.
                Err(kube::Error::Api(status)) if status.is_conflict() => {
                    return Err(kube::Error::Api(status).into());
                }
                Err(source) => {
                    return Err(Error::Adoption { kind: kind.kind, name: name.to_owned(), source });
                }
            }
            info!(
                namespace = self.namespace,
                ensemble = self.ensemble,
                kind = kind.kind,
                name,
                "object adopted"
            );
        }
        Ok(true)
    }

    /// The hints that an earlier resource of this name has left with its members.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn inherited_hints(&self) -> Result<Option<ZkEnsembleStatus>, Error> {
        let configs: Api<ConfigMap> = Api::namespaced(self.client.clone(), &self.namespace);
        let found = configs.get_opt(&members_name(&self.ensemble)).await?;
        let Some(members) = found.filter(|found| self.may_use(&found.metadata)) else { return Ok(None) };
        Ok(saved_hints(&members).unwrap_or_else(|error| {
            warn!(namespace = self.namespace, ensemble = self.ensemble, %error, "the saved hints cannot be read");
            None
        }))
    }

    fn may_use(&self, found: &ObjectMeta) -> bool {
        controller(found).is_some_and(|owner| owner.uid == self.owner) || self.is_orphan(found)
    }

    /// Whether the object has the labels of this ensemble, and no controller.
    pub(super) fn is_orphan(&self, found: &ObjectMeta) -> bool {
        controller(found).is_none()
            && found.deletion_timestamp.is_none()
            && has_labels_of(&self.ensemble, found)
    }

    /// Whether an object of a kind that the operator does not list belongs to this resource, or to an earlier one of its name.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn is_ours_or_orphan(&self, kind: ObjectKind, name: &str) -> Result<bool, Error> {
        let found = self.api(kind).get_metadata_opt(name).await?.map(|found| found.metadata);
        Ok(found.is_some_and(|found| self.may_use(&found)))
    }

    /// The reference to the resource, unless it is being deleted. The watch may be late, and the garbage collector would
    /// delete an object that it has just orphaned if the object got its owner back.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn live_owner(&self) -> Result<Option<OwnerReference>, Error> {
        let ensembles: Api<ZkEnsemble> = Api::namespaced(self.client.clone(), &self.namespace);
        let present = ensembles.get_opt(&self.ensemble).await?.filter(|present| {
            present.metadata.uid.as_ref() == Some(&self.owner)
                && present.metadata.deletion_timestamp.is_none()
        });
        let owner = present.and_then(|present| kube::Resource::controller_owner_ref(&present, &()));
        Ok(owner.map(|owner| OwnerReference { block_owner_deletion: Some(true), ..owner }))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use zk_plan::template::objects::{INSTANCE, MANAGED_BY};

    use super::super::fake::FakeApi;
    use super::*;

    const RESOURCE: &str = "/apis/zkensemble.dev/v1alpha1/namespaces/n/zkensembles/zoo";

    fn service(api: &FakeApi, name: &str) -> String {
        let path = format!("/api/v1/namespaces/n/services/{name}");
        let labels = json!({ "app.kubernetes.io/name": "zkensemble", INSTANCE: "zoo", MANAGED_BY: MANAGER });
        api.put(&path, json!({ "metadata": { "name": name, "labels": labels } }));
        path
    }

    fn owner(api: &FakeApi, path: &str) -> Value {
        api.get(path)["metadata"]["ownerReferences"][0]["uid"].clone()
    }

    /// Fault: after a restore by Velero, the operator refused its own objects.
    #[tokio::test]
    async fn an_orphan_is_adopted_and_a_copy_of_its_labels_is_not() {
        let api = FakeApi::start();
        let paths =
            ["zoo", "zoo-headless", "zoo-for-my-clients", "zoo-member-1"].map(|name| service(&api, name));
        api.reconcile(&api.ensemble("zoo", "")).await.expect("a reconcile");
        assert_eq!(
            paths.each_ref().map(|path| owner(&api, path)),
            [json!("uid-of-zoo"), json!("uid-of-zoo"), Value::Null, Value::Null]
        );
        assert!(paths.iter().all(|path| api.has(path)));
    }

    #[tokio::test]
    async fn a_resource_that_is_being_deleted_adopts_nothing() {
        let api = FakeApi::start();
        let (path, zoo) = (service(&api, "zoo"), api.ensemble("zoo", ""));
        let mut deleted = api.get(RESOURCE);
        deleted["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        api.put(RESOURCE, deleted);
        api.reconcile(&zoo).await.expect_err("the name is taken");
        assert_eq!(owner(&api, &path), Value::Null);
    }
}
