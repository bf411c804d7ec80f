//! `zk-operator run`: decides when to reconcile which ensemble. The module `kube` does the work of a reconcile.
//!
//! A watch starts a reconcile at once when an object of an ensemble changes. A timer starts one for the changes that only
//! members know of. After failures, the pause between reconciles grows.
//!
//! The operator watches either the whole cluster or some namespaces. Each of these is a *scope*, with its own watches, cache
//! and workers.
//!
//! Each scope has two controllers: one for `ZkEnsemble`, and one for `ZkNode`, the resource for a chroot in an ensemble.
//!
//! With leader election, several operators may run, and only the holder of a Kubernetes `Lease` acts. The loss of the lease cancels
//! all its reconciles at once. After SIGTERM or SIGINT, the reconciles of ensembles finish first, and those of `ZkNode`s do not.

mod chroots;
mod reconcile;
mod shared;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Once};
use std::time::Duration;

use anyhow::Context as _;
use futures::StreamExt as _;
use futures::future::{join, join_all};
use k8s_openapi::NamespaceResourceScope;
use kube::api::{Api, ListParams};
use kube::runtime::controller::{Config, Controller};
use kube::runtime::reflector::{self, ObjectRef};
use kube::runtime::{PredicateConfig, WatchStreamExt as _, watcher};
use kube::{Client, Resource, ResourceExt as _};
use parking_lot::Mutex;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tracing::{error, info, warn};
use zk_http::listen;
use zk_plan::Ensemble;
use zk_plan::was_upgrading;

use self::reconcile::{GuardedEnsemble, reconcile, retry_later};
use self::shared::ControllerState;
use crate::admin;
use crate::admin::{Access, AdminPortData, StandbyEnsembles};
use crate::args::RunArgs;
use crate::kube::lease::LeaderElector;
use crate::kube::{
    Cache, Cluster, DeletedNamespaces, PAGE_SIZE, StoppedPods, UpgradeSlots, api_message, watch_nodes,
};
use crate::metrics::{Metrics, Name};

/// Changes within this time lead to one reconcile. It is short, because each change starts the time anew, and the restart of a
/// member needs several reconciles.
const DEBOUNCE: Duration = Duration::from_millis(50);
/// The pause between two attempts to reach a cluster that has the resource's definition.
const REACH_PAUSE: Duration = Duration::from_secs(5);
/// The longest time for one of those attempts, in each scope.
const REQUEST_LIMIT: Duration = Duration::from_secs(15);

/// What this process keeps of a scope, whether it holds the lease or not.
struct Scope<'a> {
    /// None for the whole cluster.
    namespace: Option<&'a str>,
    stopped_pods: Arc<StoppedPods>,
}

/// Manages the ensembles of a cluster until a signal asks the operator to stop.
///
/// # Errors
/// No cluster is configured, the admin port cannot be used, or the signal handlers cannot be installed.
pub async fn run(args: RunArgs) -> anyhow::Result<()> {
    let metrics = Arc::<Metrics>::default();
    let client = metrics.watches.client().await;
    let client = client.context("no cluster: neither a service account nor a kubeconfig")?;

    // The admin port answers from the start, also while this process waits for the cluster or for the lease.
    // Such a process has no reconciles to report on, so `standby` lists the ensembles from the API server on demand.
    let access = if args.admin_authentication { Some(Arc::new(Access::new(client.clone()))) } else { None };
    let apis = scopes(&args.namespaces).into_iter().map(|scope| api(&client, scope)).collect();
    let report = AdminPortData { metrics, access, standby: Some(Arc::new(StandbyEnsembles::new(apis))) };
    let listener = listen(&args.admin_address)
        .await
        .with_context(|| format!("--admin-address {} cannot be used", args.admin_address))?;
    tokio::spawn(admin::serve(listener, report.clone()));

    let mut stop = stop_on_signal()?;
    // `watches` tracks for `/ready` whether the cluster answers, and whether each watch that it *expects* is up to date.
    tokio::select! {
        () = wait_for_cluster(&client, &args.namespaces) => report.metrics.watches.reached(),
        _ = stop.wait_for(|stop| *stop) => return Ok(()),
    }

    let mut watched = Vec::new();
    for namespace in scopes(&args.namespaces) {
        let stopped_pods = Arc::<StoppedPods>::default();
        tokio::spawn(stopped_pods.clone().watch(api(&client, namespace)));
        watched.push(Scope { namespace, stopped_pods });
    }

    if args.leader_elect {
        run_with_lease(&client, &args, &watched, &report, stop).await;
    } else {
        report.metrics.leads(true);
        run_controllers(&client, &args, &watched, &report, stop).await;
    }
    Ok(())
}

/// Runs the controllers whenever this process holds the lease, until `stop`.
async fn run_with_lease(
    client: &Client,
    args: &RunArgs,
    scopes: &[Scope<'_>],
    report: &AdminPortData,
    mut stop: watch::Receiver<bool>,
) {
    let namespace = args.lease_namespace.clone().unwrap_or_else(|| client.default_namespace().to_owned());
    let mut elector = LeaderElector::new(client.clone(), &namespace, &args.lease_name, identity());

    while !*stop.borrow() {
        let renewal = tokio::select! {
            renewal = elector.acquire() => renewal,
            _ = stop.wait_for(|stop| *stop) => break,
        };
        report.metrics.leads(true);

        // The end of `keep` cancels all reconciles and watches. Another process may act before this one holds the lease again,
        // so the controllers keep nothing in memory from one term as the holder to the next.
        // `keep` renews the lease, and ends only when it is lost. `biased` polls it first, so that no reconcile goes on after
        // that.
        let still_holds_lease = tokio::select! {
            biased;
            () = elector.keep(renewal) => false,
            () = run_controllers(client, args, scopes, report, stop.clone()) => true,
        };

        report.metrics.leads(false);
        report.metrics.watches.expect_none();
        // After an orderly stop, the release lets another operator take over before the lease expires.
        if still_holds_lease {
            elector.release().await;
        }
    }
}

/// Runs the controllers of `ZkEnsemble` and `ZkNode` in each scope, until `stop`.
async fn run_controllers(
    client: &Client,
    args: &RunArgs,
    scopes: &[Scope<'_>],
    report: &AdminPortData,
    stop: watch::Receiver<bool>,
) {
    info!(
        namespaces = if args.namespaces.is_empty() { "*".to_owned() } else { args.namespaces.join(",") },
        "looking after ensembles"
    );

    let (nodes, node_writer) = reflector::store();
    let node_watch = async {
        // An operator of some namespaces has no permission to read nodes.
        if args.namespaces.is_empty() {
            watch_nodes(client.clone(), node_writer, report.metrics.watches.clone()).await;
        }
        // Only the end of the controllers ends the `select!` below.
        std::future::pending::<()>().await;
    };

    // An *upgrade* restarts the members of an ensemble with the pod template of a new operator. Only a few ensembles may upgrade
    // at a time, each in a *slot*, and all scopes share the slots. They also share the list of `ZkNode`s, because those of
    // different namespaces may have paths in one ensemble.
    let upgrade_slots = Arc::new(UpgradeSlots::new(args.max_concurrent_rollouts));
    let stores = chroots::Stores::default();
    let deleted_namespaces = DeletedNamespaces::default();
    let mut controllers = Vec::new();
    for Scope { namespace, stopped_pods } in scopes {
        let scope = *namespace;
        let cache = Arc::new(Cache::default());
        let cluster = Cluster::new(client.clone(), nodes.clone(), cache.clone(), upgrade_slots.clone())
            .with_images(args.agent_image.clone(), args.server_image.clone())
            .with_deleted_namespaces(deleted_namespaces.clone())
            .with_stopped_pods(stopped_pods.clone())
            .with_pod_monitors(!args.no_pod_monitors)
            .with_missing_permissions(report.metrics.watches.missing_permissions.clone());
        let shared = Arc::new(ControllerState {
            cluster,
            metrics: report.metrics.clone(),
            ensembles: Mutex::default(),
        });

        let chroots = chroots::run(api(client, scope), scope, (shared.clone(), stores.clone()), stop.clone());
        let ensembles = run_ensemble_controller(client, scope, args.concurrency, shared, cache, stop.clone());
        controllers.push(join(ensembles, chroots));
    }

    tokio::select! {
        _ = join_all(controllers) => {}
        () = node_watch => {}
    }
}

/// Reconciles the ensembles of one scope, until `stop`.
async fn run_ensemble_controller(
    client: &Client,
    namespace: Option<&str>,
    concurrency: u16,
    shared: Arc<ControllerState>,
    cache: Arc<Cache>,
    mut stop: watch::Receiver<bool>,
) {
    let watches = &shared.metrics.watches;
    watches.expect::<GuardedEnsemble>(namespace);

    // The first trigger is a change of an object that belongs to an ensemble, such as a pod. `record_end` notes a pod that was
    // killed before its member had shut down in order. The watch does that, because the pod may be gone at the next reconcile.
    let shared_with_watch = shared.clone();
    let changes = cache.watch(client, namespace, watches, move |pod| shared_with_watch.record_end(pod));

    // The second trigger is a user's edit of the resource.
    let (ensembles, writer) = reflector::store();
    let edits =
        watcher(api::<GuardedEnsemble>(client, namespace), watcher::Config::default().page_size(PAGE_SIZE))
            .default_backoff()
            // The managed fields are larger than the rest of the resource.
            .modify(|object| object.meta_mut().managed_fields = None)
            .reflect(writer)
            .applied_objects()
            .predicate_filter(edit_hash, PredicateConfig::default());

    let all_ensembles = ensembles.clone();
    let first_reconcile = Once::new();
    let results = Controller::for_stream(edits, ensembles)
        .with_config(Config::default().debounce(DEBOUNCE).concurrency(concurrency))
        .reconcile_on(changes.map(|(namespace, name)| ObjectRef::new(&name).within(&namespace)))
        .graceful_shutdown_on(async move {
            // An error means that the sender is gone. The reconciles stop then, too.
            let _ = stop.wait_for(|stop| *stop).await;
        })
        .run(
            move |object, shared| {
                // The first reconcile starts when all ensembles of this scope are known. The upgrades that an earlier process
                // began get their slots before another ensemble of this scope can take one. Other scopes do not wait for that.
                first_reconcile.call_once(|| {
                    shared
                        .cluster
                        .upgrade_slots
                        .learn(all_ensembles.state().iter().filter_map(|object| name_if_upgrading(object)));
                });
                reconcile(object, shared)
            },
            retry_later,
            shared.clone(),
        );

    results
        .for_each(|result| async {
            use kube::runtime::controller::Error::{
                ObjectNotFound, QueueError, ReconcilerFailed, RunnerError,
            };
            match result {
                // `retry_later` has logged a failed reconcile.
                Ok(_) | Err(ReconcilerFailed(..)) => {}
                Err(ObjectNotFound(gone)) => shared.forget(&(gone.namespace.unwrap_or_default(), gone.name)),
                Err(QueueError(error)) => warn!(%error, "a watch failed and is restarted"),
                Err(RunnerError(error)) => error!(%error, "the controller failed"),
            }
        })
        .await;
}

/// Returns the name of the ensemble if an earlier process began to give it a new operator's template.
fn name_if_upgrading(object: &GuardedEnsemble) -> Option<Name> {
    let ensemble = object.0.as_ref().ok()?;
    if !was_upgrading(&Ensemble::from(ensemble)) {
        return None;
    }
    Some((ensemble.namespace().unwrap_or_default(), ensemble.name_any()))
}

/// Returns a value that changes with the spec, the annotations and a deletion, but not when a reconcile writes the status.
fn edit_hash(object: &GuardedEnsemble) -> Option<u64> {
    // Annotations count, because users make requests such as `resync` with them, and they do not raise the generation.
    let metadata = object.meta();
    let mut hasher = DefaultHasher::new();
    (metadata.generation, &metadata.annotations, &metadata.deletion_timestamp.is_some()).hash(&mut hasher);
    Some(hasher.finish())
}

/// Waits until the API server lists ensembles in at least one scope. The other namespaces may have been deleted, and the
/// operator's Roles with them.
async fn wait_for_cluster(client: &Client, namespaces: &[String]) {
    loop {
        for scope in scopes(namespaces) {
            let ensembles = api::<GuardedEnsemble>(client, scope);
            let only_one = ListParams::default().limit(1);
            match tokio::time::timeout(REQUEST_LIMIT, ensembles.list(&only_one)).await {
                Ok(Ok(_)) => return,
                Ok(Err(kube::Error::Api(status))) if status.code == 404 => {
                    warn!("the cluster has no CRD of ZkEnsemble: kubectl apply -f crds/zkensembles.yaml");
                }
                Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
                    warn!(namespace = scope, error = status.message, "the operator has no role here");
                }
                Ok(Err(error)) => warn!(error = api_message(&error), "the cluster cannot be reached"),
                Err(_) => warn!("the cluster does not answer"),
            }
        }
        tokio::time::sleep(REACH_PAUSE).await;
    }
}

/// Returns a flag that becomes true when a signal asks this process to stop.
fn stop_on_signal() -> anyhow::Result<watch::Receiver<bool>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let (sender, receiver) = watch::channel(false);

    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        info!("stopping: reconciles under way are finished first");
        sender.send_replace(true);

        // A second signal ends the process at once.
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        std::process::exit(1);
    });
    Ok(receiver)
}

/// Returns an identity that is unique among all processes that may take the lease.
fn identity() -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    format!("{host}_{:x}_{}", zk_plan::Timestamp::now().as_nanosecond(), std::process::id())
}

/// Returns the scopes to watch: each of the namespaces, or None for the whole cluster.
fn scopes(namespaces: &[String]) -> Vec<Option<&str>> {
    if namespaces.is_empty() {
        vec![None]
    } else {
        namespaces.iter().map(|name| Some(name.as_str())).collect()
    }
}

fn api<K>(client: &Client, scope: Option<&str>) -> Api<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    match scope {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_address_means_ipv4_too() {
        assert!(listen("[::]:0").await.is_ok());
        assert!(listen("192.0.2.1:0").await.is_err(), "no address of this machine");
    }
}
