//! Decides when to run a pass over which `ZkNode`.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};
use kube::core::DeserializeGuard;
use kube::runtime::controller::{Action, Config, Controller};
use kube::runtime::reflector::Store;
use kube::runtime::watcher;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};
use zk_crd::ZkNode;

use super::shared::Shared;
use crate::kube::PAGE_SIZE;

/// The operator watches neither Secrets nor znodes. It notices their changes after this time.
const STEADY: Duration = Duration::from_secs(10);
/// With many resources, the time is this much for each, so that the API server gets a bounded rate of requests.
const PER_RESOURCE: Duration = Duration::from_millis(250);
const CHANGING: Duration = Duration::from_secs(5);
const PASS_LIMIT: Duration = Duration::from_secs(60);
const WORKERS: u16 = 4;

type Guarded = DeserializeGuard<ZkNode>;

/// Runs passes until `stop`. A pass can be cancelled at any moment.
pub(super) async fn run(api: Api<Guarded>, shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    let passes = async {
        wait_for_definition(&api).await;
        let controller = Controller::new(api, watcher::Config::default().page_size(PAGE_SIZE));
        let context = Arc::new((shared, controller.store()));
        let passes = controller.with_config(Config::default().concurrency(WORKERS)).run(
            pass,
            |_, never, _| match *never {},
            context,
        );
        passes.for_each(|_| async {}).await;
    };
    tokio::select! {
        () = passes => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

/// Ensembles need neither the definition of `ZkNode` nor the right to read it.
async fn wait_for_definition(api: &Api<Guarded>) {
    let mut told = false;
    while !matches!(timeout(PASS_LIMIT, api.list(&ListParams::default().limit(1))).await, Ok(Ok(_))) {
        if !std::mem::replace(&mut told, true) {
            info!(
                "ZkNode resources cannot be listed, and have no effect until they can: upgrade the chart, or apply crds/zknodes.yaml"
            );
        }
        sleep(PASS_LIMIT).await;
    }
}

async fn pass(
    object: Arc<Guarded>,
    context: Arc<(Arc<Shared>, Store<Guarded>)>,
) -> Result<Action, Infallible> {
    if let Some(pause) = context.0.metrics.watches.retry_after() {
        return Ok(Action::requeue(pause));
    }
    let all = context.1.state();
    let others: Vec<&ZkNode> = all.iter().filter_map(|other| other.0.as_ref().ok()).collect();
    let passed = async {
        let node = object.0.as_ref().map_err(|invalid| anyhow::anyhow!("{invalid}"))?;
        anyhow::Ok(timeout(PASS_LIMIT, context.0.cluster.pass_node(node, &others)).await??)
    };
    let done = passed.await.unwrap_or_else(|error| {
        warn!(namespace = object.namespace(), zknode = object.name_any(), %error, "pass failed");
        false
    });
    let shared = PER_RESOURCE.saturating_mul(u32::try_from(all.len()).unwrap_or(u32::MAX));
    Ok(Action::requeue(if done { STEADY.max(shared) } else { CHANGING }))
}
