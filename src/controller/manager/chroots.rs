//! Decides when to reconcile which `ZkNode`. That resource asks for a znode in an ensemble, as the chroot of an application.
//!
//! A `ZkNode` with `reclaimPolicy: Delete` has a finalizer, so that the operator can delete its znodes before it goes. An operator
//! that has only a Role in each namespace must not let that finalizer block the deletion of the namespace (`guard`).

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{OptionFuture, join};
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};
use kube::core::DeserializeGuard;
use kube::runtime::controller::{Action, Config, Controller};
use kube::runtime::reflector::Store;
use kube::runtime::watcher;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};
use zk_crd::ZkNode;

use super::shared::ControllerState;
use crate::kube::{PAGE_SIZE, has_finalizer};

/// The pause for a resource that is in its wanted state. The operator watches neither the Secrets that a reconcile reads nor
/// znodes, so it notices their changes only after this time.
const STEADY: Duration = Duration::from_secs(10);
/// With many resources, `STEADY` grows to this much for each, so that those in their wanted state cause a bounded rate of
/// requests to the API server. `CHANGING` does not grow.
const PER_RESOURCE: Duration = Duration::from_millis(250);
/// The pause for a resource that is not in its wanted state. `guard` also uses it as the time limit of its check.
const CHANGING: Duration = Duration::from_secs(5);
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(60);
const WORKERS: u16 = 4;

/// How often `guard` checks the namespace. It must be less than the 5 s that Kubernetes waits before it deletes the contents.
const NAMESPACE_CHECK: Duration = Duration::from_secs(2);

/// A resource that this version may be unable to read. Such a resource must not stop the watch.
type GuardedNode = DeserializeGuard<ZkNode>;

/// The cached resources of all watched namespaces. A reconcile needs them all, because their paths may be in the same ensemble.
pub(super) type Stores = Arc<Mutex<Vec<Store<GuardedNode>>>>;

struct Context {
    shared: Arc<ControllerState>,
    /// The resources of this controller alone. `stores` has them too.
    store: Store<GuardedNode>,
    stores: Stores,
    /// Whether this controller watches one namespace, so that its rights may come from a Role there. A ClusterRole outlasts the
    /// namespace, and needs no `guard`.
    in_one_namespace: bool,
}

impl Context {
    fn all(&self) -> Vec<Arc<GuardedNode>> {
        self.stores.lock().iter().flat_map(Store::state).collect()
    }
}

/// Reconciles the resources of `namespace`, or of all namespaces, until `stop`. A reconcile can be cancelled at any
/// moment.
pub(super) async fn run(
    api: Api<GuardedNode>,
    namespace: Option<&str>,
    (shared, stores): (Arc<ControllerState>, Stores),
    mut stop: watch::Receiver<bool>,
) {
    let reconciles = async {
        wait_for_definition(&api).await;
        let controller = Controller::new(api, watcher::Config::default().page_size(PAGE_SIZE));
        stores.lock().push(controller.store());
        let context = Arc::new(Context {
            shared,
            store: controller.store(),
            stores,
            in_one_namespace: namespace.is_some(),
        });
        let reconciles = controller.with_config(Config::default().concurrency(WORKERS)).run(
            reconcile,
            |_, never, _| match *never {},
            context.clone(),
        );
        let guard = OptionFuture::from(namespace.map(|namespace| guard(namespace, &context)));
        join(reconciles.for_each(|_| async {}), guard).await;
    };
    tokio::select! {
        () = reconciles => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

/// Removes the finalizers as soon as `namespace` is being deleted. Kubernetes deletes the operator's Role together with the
/// `ZkNode`s, so the operator could not remove them later. For the same reason, only this check can learn that the passwords
/// of these `ZkNode`s must end in the ensembles of other namespaces.
async fn guard(namespace: &str, context: &Context) {
    let cluster = &context.shared.cluster;
    loop {
        sleep(NAMESPACE_CHECK).await;
        let all = context.store.state();
        let nodes = readable(&all);
        let needs_check =
            nodes.iter().any(|node| has_finalizer(node) || node.ensemble_namespace() != namespace);
        // `release_nodes` first removes the finalizers, while the Role lasts. Only then does it delete the znodes that are in
        // ensembles of other namespaces. No finalizer is left to cause a retry, so after a timeout those znodes stay.
        if needs_check
            && timeout(CHANGING, cluster.is_terminating(namespace)).await == Ok(true)
            && timeout(RECONCILE_TIMEOUT, cluster.release_nodes(&nodes, &readable(&context.all())))
                .await
                .is_err()
        {
            warn!(namespace, "some znodes of the deleted namespace stay");
        }
    }
}

fn readable(all: &[Arc<GuardedNode>]) -> Vec<&ZkNode> {
    all.iter().filter_map(|node| node.0.as_ref().ok()).collect()
}

/// Waits until `ZkNode`s can be listed. It is no error if they cannot, because ensembles need neither that CRD nor the right to
/// read it.
async fn wait_for_definition(api: &Api<GuardedNode>) {
    let mut told = false;
    while !matches!(timeout(RECONCILE_TIMEOUT, api.list(&ListParams::default().limit(1))).await, Ok(Ok(_))) {
        if !std::mem::replace(&mut told, true) {
            info!(
                "ZkNode resources cannot be listed, and have no effect until they can: upgrade the chart, or apply crds/zknodes.yaml"
            );
        }
        sleep(RECONCILE_TIMEOUT).await;
    }
}

/// Reconciles one resource, and returns when to do so again. A failure is logged, and leads to an early retry.
async fn reconcile(object: Arc<GuardedNode>, context: Arc<Context>) -> Result<Action, Infallible> {
    // An overloaded API server has asked for a pause with `Retry-After`.
    if let Some(pause) = context.shared.metrics.watches.retry_after() {
        return Ok(Action::requeue(pause));
    }
    let all = context.all();
    let others = readable(&all);
    // `Ok(true)` says that the resource needs nothing more, and `Ok(false)` that it is not in its wanted state yet.
    let passed = async {
        let node = object.0.as_ref().map_err(|invalid| anyhow::anyhow!("{invalid}"))?;
        let cluster = &context.shared.cluster;
        // In a namespace that is being deleted, a reconcile must not add the finalizer again that `guard` has removed.
        if context.in_one_namespace && timeout(RECONCILE_TIMEOUT, cluster.would_hold_namespace(node)).await? {
            return Ok(true);
        }
        anyhow::Ok(timeout(RECONCILE_TIMEOUT, cluster.reconcile_node(node, &others)).await??)
    };
    let done = passed.await.unwrap_or_else(|error| {
        warn!(namespace = object.namespace(), zknode = object.name_any(), %error, "reconcile failed");
        false
    });
    let shared = PER_RESOURCE.saturating_mul(u32::try_from(all.len()).unwrap_or(u32::MAX));
    Ok(Action::requeue(if done { STEADY.max(shared) } else { CHANGING }))
}
