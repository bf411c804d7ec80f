//! Gives the first voter of a new ensemble its data. The operator then lets the others copy it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, bail};
use bytes::Bytes;
use futures::stream;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tracing::{info, warn};
use zk_backup::ports::Clock as _;
use zk_backup::{Archive, ReplayTarget, RestoreError, RestoredTree, TreeSummary, Zxid, restore};
use zk_core::tree::DataTree;
use zk_crd::RecoverySpec;
use zk_plan::agent::{AgentJob, AgentReport, AgentTask, OldVolume};
use zk_probe::backoff::Backoff;
use zk_probe::{AdminPort, Seed};
use zk_store::stream_snapshot;

use super::members::Voters;
use super::volume;
use crate::bucket::Bucket;
use crate::clock::SystemClock;
use crate::destination::{find, target};
use crate::messages::shortened;
use crate::status::describe;
use crate::store::Access;

const RETRY: Backoff = Backoff { first: Duration::from_secs(1), longest: Duration::from_secs(40) };
const FIELD: &str = "spec.bootstrap.backup";

/// Repeats the restore until it works, and reports each failure.
pub(super) async fn run(task: &AgentTask, report: &Mutex<AgentReport>) {
    let (mut failures, mut archive) = (0, None);
    loop {
        let done = match &task.job {
            AgentJob::Restore(spec) => from_backup(task, spec, &mut archive, report).await,
            AgentJob::Adopt { volume, install } => from_volume(task, volume, *install, report).await,
            AgentJob::Backup { .. } => Ok(()),
        };
        let problem = done.err().map(|error| shortened(&format!("{error:#}")));
        report.lock().problem.clone_from(&problem);
        let Some(error) = problem else { return };
        warn!(error, "restore failed");
        tokio::time::sleep(RETRY.pause(failures)).await;
        failures = failures.saturating_add(1);
    }
}

/// `kept` lasts from one attempt to the next, so that an object which never comes counts as unreadable.
async fn from_backup(
    task: &AgentTask,
    spec: &RecoverySpec,
    kept: &mut Option<Archive<Bucket, SystemClock>>,
    report: &Mutex<AgentReport>,
) -> anyhow::Result<()> {
    let target =
        target(spec.time.as_deref(), spec.zxid.as_deref()).map_err(|why| anyhow!("{FIELD}.{why}"))?;
    let archive = match kept.take() {
        Some(archive) => archive,
        None => {
            let bucket = Arc::new(Bucket::new(Access::of_pod(
                "spec.bootstrap.backup.source",
                &spec.source.store,
                &task.root,
            )));
            find(
                &bucket,
                spec.source.server_name.as_deref().unwrap_or(&task.ensemble),
                spec.source.uid.as_deref(),
            )
            .await?
        }
    };
    let archive = kept.insert(archive);
    let RestoredTree { mut tree, summary, highest } =
        restore(archive, target).await.map_err(|refusal| match (&refusal, target) {
            (RestoreError::Store(_), _) => anyhow!("{refusal}"),
            (RestoreError::Empty, _) => anyhow!("{FIELD}.source.destinationPath: {refusal}"),
            (RestoreError::Target(_), ReplayTarget::End) => anyhow!("{FIELD}: {refusal}"),
            (RestoreError::Target(_), ReplayTarget::Time(_)) => anyhow!("{FIELD}.time: {refusal}"),
            (RestoreError::Target(_), ReplayTarget::Zxid(_)) => anyhow!("{FIELD}.zxid: {refusal}"),
        })?;
    report.lock().tree = Some(describe(SystemClock::start().now(), summary));
    // Clients connect to no server that is behind what they have seen.
    tree.advance_to(tree.last_processed().max(zk_jute::Zxid(highest.0)));
    let first = first_voter(task).await?;
    let earlier_restores = if spec.source.read_only { 0 } else { archive.count_restore().await };
    install(&first, tree, Seed { keep_sessions: false, earlier_restores }).await
}

async fn from_volume(
    task: &AgentTask,
    volume: &OldVolume,
    installs: bool,
    report: &Mutex<AgentReport>,
) -> anyhow::Result<()> {
    let (epoch, tree) = volume::read(&task.root, volume)?;
    let summary = TreeSummary {
        zxid: Zxid(tree.last_processed().0),
        digest: tree.digest(),
        nodes: tree.node_count() as u64,
        written: None,
    };
    *report.lock() = AgentReport {
        epoch,
        tree: Some(describe(SystemClock::start().now(), summary)),
        ..AgentReport::default()
    };
    if !installs {
        return Ok(());
    }
    install(&*first_voter(task).await?, tree, Seed { keep_sessions: true, earlier_restores: 0 }).await
}

/// An agent may outlive its task. A member that loses its volume later must not get this data.
async fn first_voter(task: &AgentTask) -> anyhow::Result<Arc<AdminPort>> {
    let voters = Voters::new(task.clone());
    let members = voters.answering().await?;
    if members.len() < task.members.len()
        || members.iter().any(|(_, server_status)| !server_status.no_history)
    {
        bail!("the restore waits until every voter answers and has no data");
    }
    Ok(voters.port(0)?)
}

async fn install(first: &AdminPort, tree: DataTree, seed: Seed) -> anyhow::Result<()> {
    let (sender, mut receiver) = mpsc::channel(4);
    spawn_blocking(move || {
        let mut send =
            |bytes: &[u8]| sender.blocking_send(Ok(Bytes::copy_from_slice(bytes))).map_err(io::Error::other);
        // If this fails, the member refuses the incomplete snapshot.
        let _ = stream_snapshot(&tree, tree.last_processed(), &mut send);
    });
    first
        .seed(stream::poll_fn(move |context| receiver.poll_recv(context)), seed)
        .await
        .map_err(|error| anyhow!("{error}"))?;
    info!(member = first.host, "data restored");
    Ok(())
}
