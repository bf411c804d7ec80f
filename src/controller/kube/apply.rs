//! Creates and changes single objects by server-side apply, and skips objects that are as they should be.
//!
//! The operator does not compare the contents of an object, because Kubernetes may write a value in another form, such as `1`
//! for `1000m`. It remembers a hash of the manifest that it applied, and the version that the object had afterwards. It applies
//! the object again only if the hash differs (the wanted state has changed), or the version does (another client edited it).
//! So an idle ensemble causes no writes, except that a new process applies each object once.
//!
//! Before the operator applies an object that the ensemble does not own yet, it checks that no foreign object has that name.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions,
};
use kube::{Client, Resource as _};
use serde::de::DeserializeOwned;
use zk_plan::CertificateFault;
use zk_plan::template::objects::{BalancerStep, MANAGER, Manifest, ObjectKind};

use super::Error;
use super::name_locks::NameLocks;

/// The kind and the name of an object.
type ObjectKey = (ObjectKind, String);

/// The version of an object. It changes with every edit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectVersion(String);

impl ObjectVersion {
    /// Takes the generation, if the kind has one. It counts only edits of the spec, so a change of the status does not make
    /// the operator apply the object again.
    pub(super) fn of(metadata: &ObjectMeta) -> Self {
        match metadata.generation {
            Some(generation) => Self(generation.to_string()),
            None => Self(metadata.resource_version.clone().unwrap_or_default()),
        }
    }
}

/// The versions of the existing objects that one ensemble owns.
pub(super) type ObjectVersions = BTreeMap<ObjectKey, ObjectVersion>;

/// What this process has last applied for one ensemble.
#[derive(Debug, Default)]
pub(super) struct LastApplied {
    objects: BTreeMap<ObjectKey, AppliedObject>,
    /// Whether an event has said that the cluster has no PodMonitors.
    pub(super) no_monitors: bool,
    /// Whether an event has said that a member's own Service is refused.
    pub(super) lacks_member_service: bool,
    /// Why Certificates could not be applied in the last reconcile.
    pub(super) certificate_faults: BTreeMap<String, CertificateFault>,
}

#[derive(Debug)]
struct AppliedObject {
    manifest_hash: u64,
    /// The version of the object right after the apply.
    version: ObjectVersion,
}

impl LastApplied {
    /// Whether there may be an object of `kind`: one was applied, or this process has not applied anything yet.
    pub(super) fn may_have(&self, kind: ObjectKind) -> bool {
        self.objects.is_empty() || self.objects.keys().any(|(other, _)| *other == kind)
    }

    /// Returns the version of the object right after it was last applied.
    pub(super) fn version(&self, kind: ObjectKind, name: &str) -> Option<&ObjectVersion> {
        self.objects.get(&(kind, name.to_owned())).map(|object| &object.version)
    }

    /// Forgets an object that was removed.
    pub(super) fn forget(&mut self, kind: ObjectKind, name: &str) {
        self.objects.remove(&(kind, name.to_owned()));
    }
}

/// Applies the objects of one ensemble.
pub(super) struct Applier {
    pub(super) client: Client,
    pub(super) namespace: String,
    /// Name of the resource.
    pub(super) ensemble: String,
    /// UID of the resource whose objects these are.
    pub(super) owner: String,
    /// Whether the ensemble has data.
    pub(super) begun: bool,
    pub(super) names: Arc<NameLocks>,
}

impl Applier {
    /// Applies `manifest` unless it is known to be up to date. Returns whether it was applied.
    ///
    /// # Errors
    /// The object belongs to another owner, or the API server refused.
    pub(super) async fn apply(
        &self,
        manifest: &Manifest,
        live: &ObjectVersions,
        applied: &mut LastApplied,
    ) -> Result<bool, Error> {
        let key = (manifest.kind, manifest.name.clone());
        let manifest_hash = hash(manifest);
        let live_version = live.get(&key);
        if let Some(last) = applied.objects.get(&key)
            && last.manifest_hash == manifest_hash
            && live_version == Some(&last.version)
        {
            return Ok(false);
        }

        // A forced apply would take over another owner's object. The lock lasts until the object exists, so that two ensembles
        // cannot both find the name free.
        let mut name_lock = None;
        if live_version.is_none() {
            name_lock = Some(self.names.lock(&self.namespace, &manifest.name).await);
            self.check_free(manifest.kind, &manifest.name).await?;
        }

        let mut balancer = None;
        if BalancerStep::is_needed(manifest) {
            balancer = Some(self.prepare_balancer(manifest).await?);
        }
        let body = &balancer.as_ref().unwrap_or(manifest).body;

        // `force` overrides users who edited fields that belong to the operator.
        let params = PatchParams::apply(MANAGER).force().validation_strict();
        let api = self.api(manifest.kind);
        let object = api.patch(&manifest.name, &params, &Patch::Apply(body)).await?;
        drop(name_lock);

        applied
            .objects
            .insert(key, AppliedObject { manifest_hash, version: ObjectVersion::of(object.meta()) });
        Ok(true)
    }

    /// Creates `manifest` unless the ensemble already has it. An existing object keeps its contents.
    ///
    /// # Errors
    /// The object belongs to another owner, or the API server refused.
    pub(super) async fn create(&self, manifest: &Manifest) -> Result<(), Error> {
        let object: DynamicObject = serde_json::from_value(manifest.body.clone()).map_err(Error::Object)?;
        match self.api(manifest.kind).create(&PostParams::default(), &object).await {
            Ok(_) => Ok(()),
            Err(kube::Error::Api(status)) if status.is_already_exists() => {
                self.check_free(manifest.kind, &manifest.name).await
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Reads the version of an object, if it belongs to this ensemble. This is for kinds that the operator does not list.
    ///
    /// # Errors
    /// The API server refused. If it does not know the kind, there is no such object, and that is not an error.
    pub(super) async fn version(&self, kind: ObjectKind, name: &str) -> Result<Option<ObjectVersion>, Error> {
        match self.api(kind).get_metadata_opt(name).await {
            Ok(Some(found)) if is_owned_by(&found.metadata, &self.owner) => {
                Ok(Some(ObjectVersion::of(&found.metadata)))
            }
            Ok(_) => Ok(None),
            Err(error) if missing(&error) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Deletes an object that is no longer wanted. It need not exist.
    ///
    /// # Errors
    /// The API server refused.
    pub(super) async fn remove(&self, kind: ObjectKind, name: &str) -> Result<(), Error> {
        match self.api(kind).delete(name, &DeleteParams::default()).await {
            Ok(_) => Ok(()),
            Err(error) if missing(&error) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn api(&self, kind: ObjectKind) -> Api<DynamicObject> {
        let resource = ApiResource {
            group: kind.group.to_owned(),
            version: kind.version.to_owned(),
            api_version: kind.api_version(),
            kind: kind.kind.to_owned(),
            plural: kind.plural.to_owned(),
        };
        Api::namespaced_with(self.client.clone(), &self.namespace, &resource)
    }
}

/// Deletes the object with this name if it still has the UID `uid`, or in any case without a `uid`. Returns false if it is gone.
pub(super) async fn delete_only<K: Clone + Debug + DeserializeOwned>(
    api: &Api<K>,
    name: &str,
    uid: Option<&str>,
    params: DeleteParams,
) -> Result<bool, kube::Error> {
    let same_uid = Preconditions { uid: uid.map(str::to_owned), resource_version: None };
    match api.delete(name, &params.preconditions(same_uid)).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether the API server has no such object, or does not know its kind.
pub(super) fn missing(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 404)
}

/// Returns the owner reference of the controller of an object.
pub(super) fn controller(metadata: &ObjectMeta) -> Option<&OwnerReference> {
    metadata.owner_references.iter().flatten().find(|owner| owner.controller == Some(true))
}

/// Whether the controller of an object is the resource with this UID.
pub(super) fn is_owned_by(metadata: &ObjectMeta, uid: &str) -> bool {
    controller(metadata).is_some_and(|owner| owner.uid == uid)
}

/// The hash is valid only within one process, because the hasher may change with the standard library.
fn hash(manifest: &Manifest) -> u64 {
    let mut hasher = DefaultHasher::new();
    manifest.body.to_string().hash(&mut hasher);
    hasher.finish()
}
