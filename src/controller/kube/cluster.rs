//! The connection to a cluster, and what all reconciles share.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Node;
use kube::Client;
use kube::runtime::events::Recorder;
use kube::runtime::reflector::Store;
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use zk_plan::{Release, ServerImage};

use super::cache::Cache;
use super::name_locks::NameLocks;
use super::stopped_pods::StoppedPods;
use super::upgrade_slots::UpgradeSlots;
use super::volume_list::VolumeCache;
use crate::permissions::MissingPermissions;

/// The namespaces whose deletion this process has seen. An operator with `watchNamespaces` loses its Role with a namespace, and
/// afterwards cannot tell it from one that it no longer watches.
pub type DeletedNamespaces = Arc<Mutex<BTreeSet<String>>>;

/// The connection to one cluster.
#[derive(Clone)]
pub struct Cluster {
    pub(super) client: Client,
    pub(super) recorders: Arc<Mutex<HashMap<String, Recorder>>>,
    pub(super) nodes: Store<Node>,
    pub(super) cache: Arc<Cache>,
    /// Which ensembles may get the template of a new operator.
    pub upgrade_slots: Arc<UpgradeSlots>,
    pub(super) assigned_ids: Arc<OnceCell<bool>>,
    pub(super) names: Arc<NameLocks>,
    pub(super) installation: Arc<OnceCell<String>>,
    pub(super) deleted_namespaces: DeletedNamespaces,
    pub(super) volumes: Arc<VolumeCache>,
    pub(super) stopped_pods: Arc<StoppedPods>,
    /// The image of the agents.
    pub(super) agent_image: String,
    /// The operator's part of the members' templates.
    pub(super) release: Release,
    /// Whether an ensemble that asks for a PodMonitor of its own gets one.
    pub(super) creates_pod_monitors: bool,
    pub(super) missing_permissions: Arc<MissingPermissions>,
}

impl Cluster {
    /// Uses `client` for all requests. `nodes` has the cluster's nodes, and `cache` the objects of ensembles, if they
    /// are watched. `upgrade_slots` decides which ensembles may get the template of a new operator.
    #[must_use]
    pub fn new(
        client: Client,
        nodes: Store<Node>,
        cache: Arc<Cache>,
        upgrade_slots: Arc<UpgradeSlots>,
    ) -> Self {
        Self {
            client,
            recorders: Arc::default(),
            nodes,
            cache,
            upgrade_slots,
            assigned_ids: Arc::default(),
            names: Arc::default(),
            installation: Arc::default(),
            deleted_namespaces: Arc::default(),
            volumes: Arc::default(),
            stopped_pods: Arc::default(),
            agent_image: String::new(),
            release: Release::own().clone(),
            creates_pod_monitors: true,
            missing_permissions: Arc::default(),
        }
    }

    /// Lets the status of the ensembles name the permissions that the client lacks.
    #[must_use]
    pub fn with_missing_permissions(self, missing_permissions: Arc<MissingPermissions>) -> Self {
        Self { missing_permissions, ..self }
    }

    /// Shares what it sees of deleted namespaces with the controllers of other namespaces, whose ensembles they may have used.
    #[must_use]
    pub fn with_deleted_namespaces(self, deleted_namespaces: DeletedNamespaces) -> Self {
        Self { deleted_namespaces, ..self }
    }

    /// Lets new pods get what their members had acknowledged before.
    #[must_use]
    pub fn with_stopped_pods(self, stopped_pods: Arc<StoppedPods>) -> Self {
        Self { stopped_pods, ..self }
    }

    /// With false, no ensemble gets a PodMonitor of its own. Beside that of the chart, it would scrape each member a second time.
    #[must_use]
    pub fn with_pod_monitors(self, creates_pod_monitors: bool) -> Self {
        Self { creates_pod_monitors, ..self }
    }

    /// Sets the image of the agents, and that of members whose resource names none.
    #[must_use]
    pub fn with_images(self, agent_image: String, server_image: ServerImage) -> Self {
        Self { agent_image, release: Release::with(server_image), ..self }
    }
}
