//! `kubectl zk export` and `restore`: move a snapshot between a file and a member.

use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::TryStreamExt as _;
use k8s_openapi::api::core::v1::Secret;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio_util::io::ReaderStream;
use zk_crd::MemberState;
use zk_plain::Plain;
use zk_plan::template::objects::{TOKEN_KEY, token_secret_name};
use zk_plan::{POD_ADMIN_PORT, Role};
use zk_probe::{AdminPort, Seed};
use zk_store::{NullSink, read_snapshot};

use super::cli::Scope;
use super::cluster::Cluster;

const FORWARD_LIMIT: Duration = Duration::from_secs(30);
/// Seconds that `restore` waits for the empty members.
const START_SECONDS: u32 = 300;

/// The file appears only when it is whole. Only its owner may read it.
pub(super) async fn export(cluster: &Cluster, scope: &Scope, name: &str, file: &Path) -> anyhow::Result<()> {
    ensure!(!file.exists(), "{} exists: name a new file", file.display());
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut draft = tempfile::NamedTempFile::new_in(folder)
        .with_context(|| format!("cannot write {}", file.display()))?;
    let members = cluster.get(name).await?.status.unwrap_or_default().members;
    // Only the leader has every write that was acknowledged before this command.
    let leader =
        members.iter().find(|member| member.role == Role::Leader && member.state != MemberState::Divergent);
    let leader =
        leader.with_context(|| format!("{name} has no sound leader: see `kubectl zk status {name}`"))?;
    let (_forward, port) = connect(cluster, scope, name, &leader.name).await?;
    let (zxid, mut parts) = port.snapshot().await?;
    while let Some(part) = parts.try_next().await.context("the snapshot broke off")? {
        draft.write_all(&part).with_context(|| format!("cannot write {}", file.display()))?;
    }
    read_snapshot(draft.reopen()?, file, &mut NullSink)?;
    draft.as_file().sync_all()?;
    draft.persist_noclobber(file)?;
    println!("{} has the data of {} at {zxid}", file.display(), Plain(name));
    Ok(())
}

pub(super) async fn restore(cluster: &Cluster, scope: &Scope, name: &str, file: &Path) -> anyhow::Result<()> {
    let open = || std::fs::File::open(file).with_context(|| format!("cannot read {}", file.display()));
    read_snapshot(open()?, file, &mut NullSink)
        .context("this is no whole, uncompressed snapshot: use a file of `kubectl zk export`")?;
    for left in (0..START_SECONDS).rev() {
        let ensemble =
            cluster.get(name).await.context("first create the ensemble with spec.bootstrap.file: true")?;
        let waits =
            !ensemble.has_begun() && ensemble.spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.file);
        ensure!(waits, "{name} waits for no file: create a new ensemble with spec.bootstrap.file: true");
        if ensemble.status.is_some_and(|status| status.restore.is_some()) {
            break;
        }
        ensure!(left > 0, "the members of {name} have not started: see `kubectl zk status {name}`");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let (_forward, port) = connect(cluster, scope, name, &format!("{name}-0")).await?;
    port.seed(ReaderStream::with_capacity(tokio::fs::File::from_std(open()?), 256 << 10), Seed::default())
        .await?;
    println!(
        "{0} has the data; to wait for all members, run: kubectl wait --for=condition=Ready zke/{0}",
        Plain(name)
    );
    Ok(())
}

/// The admin port of `pod`, for as long as the returned process is kept. Kubernetes encrypts the connection.
async fn connect(
    cluster: &Cluster,
    scope: &Scope,
    name: &str,
    pod: &str,
) -> anyhow::Result<(Child, AdminPort)> {
    let secret = token_secret_name(name);
    let found = cluster
        .api::<Secret>()
        .get(&secret)
        .await
        .with_context(|| format!("this command needs the Secret {secret}"))?;
    let token = String::from_utf8(found.data.unwrap_or_default().remove(TOKEN_KEY).unwrap_or_default().0)?
        .trim()
        .to_owned();
    let (forward, port) = forward(cluster, scope, &format!("pod/{pod}"), POD_ADMIN_PORT).await?;
    Ok((forward, AdminPort { host: "127.0.0.1".to_owned(), port, tls: None, token }))
}

/// A local port that leads to `port` of `object`, for as long as the returned process is kept.
pub(super) async fn forward(
    cluster: &Cluster,
    scope: &Scope,
    object: &str,
    port: u16,
) -> anyhow::Result<(Child, u16)> {
    let mut forward = Command::new("kubectl")
        .args(scope.flags(cluster.namespace()))
        .args(["port-forward", "--address=127.0.0.1", object, &format!(":{port}")])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("kubectl cannot be run")?;
    let (mut output, mut line) =
        (BufReader::new(forward.stdout.as_mut().context("kubectl has no output")?), String::new());
    tokio::time::timeout(FORWARD_LIMIT, output.read_line(&mut line))
        .await
        .context("kubectl port-forward does not start")??;
    let port = line.split_whitespace().find_map(|word| word.strip_prefix("127.0.0.1:")?.parse().ok());
    Ok((forward, port.context("kubectl port-forward failed")?))
}
