//! The process of an agent: its port, its threads and its end.

mod backup;
mod insight;
mod members;
mod restore;
mod volume;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::routing::get;
use axum::{Json, Router};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio_util::sync::CancellationToken;
use zk_http::{ConnectionTimeouts, listen};
use zk_plan::agent::{AgentJob, AgentReport, AgentTask, SECRETS};
use zk_plan::template::objects::TOKEN_KEY;

use self::backup::Backups;
use crate::args::AgentArgs;

const LIMITS: ConnectionTimeouts = ConnectionTimeouts {
    idle: Duration::from_secs(10),
    lifetime: Duration::from_secs(20),
    protect_handlers: false,
};

/// Works on the task until a signal stops the agent.
///
/// # Errors
/// The task cannot be read or is that of another namespace, or the port cannot be used.
pub async fn run(args: AgentArgs) -> anyhow::Result<()> {
    let task: AgentTask = serde_json::from_str(&args.task)
        .context("the task cannot be read: --agent-image must be the operator's image")?;

    // A tool such as Velero copies the Deployment with its token and its credentials. The copy would read the members of the
    // original, and write and delete its backups.
    ensure!(
        args.namespace == task.namespace,
        "this pod is a copy of an agent in the namespace {}, and does nothing. The operator replaces it if this namespace has the ZkEnsemble {}. \
         Otherwise delete its Deployment",
        task.namespace.as_deref().unwrap_or_default(),
        task.ensemble
    );

    let listener = listen(&args.address).await.with_context(|| format!("{} cannot be used", args.address))?;
    let serve = |router| {
        zk_http::serve("agent port", listener, router, LIMITS, |socket, _, _| async { Ok((socket, ())) })
    };
    let mut stop = signal(SignalKind::terminate())?;
    if let AgentJob::Backup { spec, request, drill } = &task.job {
        let backups = Arc::new(Backups::new(&task, spec, request.clone(), drill.clone()));
        let [reported, listed, copies, maintenance, last] = std::array::from_fn(|_| backups.clone());
        let router = Router::new()
            .route("/report", get(async move || Json(reported.report())))
            .route("/backups", get(async move || Json(listed.listing())))
            .merge(insight::router(backups.clone(), task.root.join(SECRETS).join(TOKEN_KEY)));
        tokio::spawn(serve(router));
        let tasks = CancellationToken::new();
        let (first, second) = (tasks.clone(), tasks.clone());
        tokio::select! {
            ended = on_thread(async move || _ = first.run_until_cancelled(copies.writer.run_copies()).await) => ended?,
            ended = on_thread(async move || _ = second.run_until_cancelled(maintenance.writer.run_maintenance()).await) => ended?,
            () = backups.record_origins() => {}
            _ = stop.recv() => {}
        }
        // A request that hangs must not hold up the last copy.
        tasks.cancel();
        last.finish().await;
        return Ok(());
    }
    let report = Arc::<Mutex<AgentReport>>::default();
    let shown = report.clone();
    tokio::spawn(serve(Router::new().route("/report", get(async move || Json(shown.lock().clone())))));
    let work = on_thread(async move || {
        restore::run(&task, &report).await;
        // The operator reads the result, and then deletes the pod.
        std::future::pending().await
    });
    tokio::select! {
        ended = work => Ok(ended?),
        _ = stop.recv() => Ok(()),
    }
}

/// Gives a task a thread of its own, so that its replays delay nothing else.
fn on_thread(task: impl AsyncFnOnce() + Send + 'static) -> JoinHandle<()> {
    spawn_blocking(|| Handle::current().block_on(task()))
}
