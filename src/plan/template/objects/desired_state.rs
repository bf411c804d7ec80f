//! The input from which the Kubernetes objects of an ensemble are rendered ([`DesiredState`]), and the form of each result
//! ([`Manifest`]). This file also adds what all objects share: their name, their owner and their labels.

use k8s_openapi::{NamespaceResourceScope, Resource};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zk_crd::{ZkEnsemble, ZkEnsembleStatus};

use super::labels;
use crate::layout::Layout;
use crate::membership::{MemberId, Membership};
use crate::planner_memory::Ensemble;
use crate::revision::Revision;
use crate::template::access::Access;
use crate::template::server_image::ServerImage;

/// Directory of a pod's `zoo.cfg`.
pub(crate) const CONFIG_DIR: &str = "/etc/zookeeper";

/// The input for the objects of one ensemble.
#[derive(Clone, Debug)]
pub struct DesiredState<'a> {
    /// The resource that owns the objects.
    pub ensemble: &'a Ensemble,
    /// The revision that members should run: the hash of all that they start with.
    pub revision: Revision,
    /// The image of zk-server, unless the resource names one.
    pub server_image: ServerImage,
    /// The hosts and ports of the members.
    pub layout: Layout,
    /// The members that should have a pod.
    pub members: Membership,
    /// The voters that a restore from a backup does not wait for, because they have never had a volume.
    pub unprovisioned: Vec<MemberId>,
    /// The membership as it was recorded, if it was.
    pub record: Option<MembershipRecord>,
    /// The [hints](crate::PlannerMemory::hints) to save for a later resource of this name.
    pub hints: Option<ZkEnsembleStatus>,
    /// Whether a member that runs, or that may be started from an earlier template, has a port for TLS with clients.
    pub secure: bool,
    /// Whether the cluster assigns the user ids of pods and refuses pods that set their own.
    pub assigned_ids: bool,
    /// The node that a member is moving away from.
    pub avoided_node: Option<String>,
    /// Whether the server of a voter is ready and its pod is not, as with a failing sidecar.
    pub has_unready_voter: bool,
    /// The members that serve clients although their pods are not ready.
    pub serving_unready: Vec<MemberId>,
    /// Who may connect to the members.
    pub access: Access,
    /// The operator's CA, if clients need it.
    pub client_ca: Option<String>,
}

/// A kind of object, with the names that API paths and manifests use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectKind {
    /// The API group. Empty for the core group.
    pub group: &'static str,
    /// Version within the group.
    pub version: &'static str,
    /// The kind, for example `StatefulSet`.
    pub kind: &'static str,
    /// The plural, for example `statefulsets`.
    pub plural: &'static str,
}

/// One object as it should be, for server-side apply.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// Its kind.
    pub kind: ObjectKind,
    /// Its name.
    pub name: String,
    /// The whole object.
    pub body: Value,
}

/// The membership as the operator keeps it in a ConfigMap. The operator writes it before it asks the first member to begin
/// without data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipRecord {
    /// The members.
    pub members: Membership,
    /// Whether a quorum has had a history. From then on, the operator asks no member to begin without data.
    pub begun: bool,
}

impl ObjectKind {
    /// The kind of `K`.
    #[must_use]
    pub const fn of<K: Resource>() -> Self {
        Self { group: K::GROUP, version: K::VERSION, kind: K::KIND, plural: K::URL_PATH_SEGMENT }
    }

    /// The group and version, for example `apps/v1`.
    #[must_use]
    pub fn api_version(&self) -> String {
        if self.group.is_empty() {
            self.version.to_owned()
        } else {
            format!("{}/{}", self.group, self.version)
        }
    }
}

impl DesiredState<'_> {
    /// The headless Service that gives each member its name.
    pub(crate) fn headless(&self) -> String {
        format!("{}-headless", self.ensemble.name())
    }

    /// As [`Self::manifest_of`], for a kind of Kubernetes itself.
    pub(super) fn manifest<K: Resource<Scope = NamespaceResourceScope>>(
        &self,
        name: &str,
        body: Value,
    ) -> Manifest {
        self.manifest_of(ObjectKind::of::<K>(), name, body)
    }

    /// An object that the resource owns: see [`Manifest::owned_by`].
    pub(super) fn manifest_of(&self, kind: ObjectKind, name: &str, body: Value) -> Manifest {
        Manifest::owned_by(self.ensemble, kind, name, body)
    }
}

impl Manifest {
    /// An object called `name` that `ensemble` owns. `body` has its content, and may have labels and annotations.
    pub(super) fn owned_by(ensemble: &ZkEnsemble, kind: ObjectKind, name: &str, mut body: Value) -> Self {
        let owner = &ensemble.metadata;
        body["apiVersion"] = kind.api_version().into();
        body["kind"] = kind.kind.into();
        body["metadata"]["name"] = name.into();
        body["metadata"]["namespace"] = json!(owner.namespace);
        body["metadata"]["ownerReferences"] = json!([{
            "apiVersion": "zkensemble.dev/v1alpha1",
            "kind": "ZkEnsemble",
            "name": owner.name,
            "uid": owner.uid,
            "controller": true,
            "blockOwnerDeletion": true,
        }]);

        // The operator's labels override those of `body`, and both override the inherited ones.
        let common = labels::common(ensemble.name());
        match body["metadata"]["labels"].as_object_mut() {
            Some(labels) => labels.extend(common),
            None => body["metadata"]["labels"] = common.into(),
        }
        inherit(ensemble, &mut body);
        Self { kind, name: name.to_owned(), body }
    }
}

/// Adds those labels and annotations of `spec.inheritedMetadata` that `object` does not have.
pub(super) fn inherit(ensemble: &ZkEnsemble, object: &mut Value) {
    let inherited = &ensemble.spec.inherited_metadata;
    for (field, entries) in [("labels", &inherited.labels), ("annotations", &inherited.annotations)] {
        for (key, value) in entries {
            let entry = &mut object["metadata"][field][key];
            if entry.is_null() {
                *entry = value.as_str().into();
            }
        }
    }
}
