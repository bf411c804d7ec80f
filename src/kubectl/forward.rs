//! Reaches a port of a pod through `kubectl port-forward`. Kubernetes encrypts the connection.
//!
//! The API server's proxy is no alternative: in many private clusters, the API server has no route to pods.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use hyper::body::Bytes;
use hyper::header::HOST;
use k8s_openapi::api::core::v1::Secret;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};
use zk_plan::template::objects::{TOKEN_KEY, token_secret_name};

use super::cli::Scope;
use super::cluster::Cluster;

pub(super) const START_LIMIT: Duration = Duration::from_secs(30);
/// Bytes of kubectl's errors that are kept.
const COMPLAINT_MAX: u64 = 4096;
/// Longest wait in [`read`]. The forward to a lost node never starts.
const READ_LIMIT: Duration = Duration::from_secs(15);
/// Longest answer in [`read`], in bytes. Metrics grow with the number of chroots.
const ANSWER_MAX: usize = 16 << 20;

/// A running `kubectl port-forward`. It ends when this is dropped.
pub(super) struct Forward {
    process: Child,
    stage: Stage,
    deadline: Instant,
    complaint: JoinHandle<String>,
}

enum Stage {
    Starting(Lines<BufReader<ChildStdout>>),
    Listening(u16),
}

impl Forward {
    /// Starts a forward to `port` of `object`. `flags` name the cluster and the namespace.
    pub(super) fn start(flags: &[OsString], object: &str, port: u16) -> anyhow::Result<Self> {
        let mut process = Command::new("kubectl")
            .args(flags)
            .args(["port-forward", "--address=127.0.0.1", object, &format!(":{port}")])
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("kubectl cannot be run")?;
        let (output, errors) =
            process.stdout.take().zip(process.stderr.take()).context("kubectl has no output")?;
        Ok(Self {
            process,
            stage: Stage::Starting(BufReader::new(output).lines()),
            deadline: Instant::now() + START_LIMIT,
            complaint: tokio::spawn(drain(errors)),
        })
    }

    /// Waits for the local port. If the caller stops waiting, the start goes on. After an error, drop the forward.
    pub(super) async fn port(&mut self) -> anyhow::Result<u16> {
        let output = match &mut self.stage {
            Stage::Listening(port) => return Ok(*port),
            Stage::Starting(output) => output,
        };
        let late = "kubectl port-forward does not start";
        let line = timeout_at(self.deadline, output.next_line()).await.context(late)??.unwrap_or_default();
        let port = line.split_whitespace().find_map(|word| word.strip_prefix("127.0.0.1:")?.parse().ok());
        let Some(port) = port else {
            let complaint = timeout_at(self.deadline, &mut self.complaint).await.context(late)??;
            let why = complaint.lines().last().unwrap_or_default();
            bail!("kubectl port-forward failed: {}", why.trim_start_matches("error: "));
        };
        if let Stage::Starting(output) = std::mem::replace(&mut self.stage, Stage::Listening(port)) {
            tokio::spawn(drain(output.into_inner()));
        }
        Ok(port)
    }

    /// True if kubectl listened and has ended since, as it does when the pod goes.
    pub(super) fn is_lost(&mut self) -> bool {
        matches!(self.stage, Stage::Listening(_)) && !matches!(self.process.try_wait(), Ok(None))
    }
}

/// Reads a pipe to its end, and returns its beginning. kubectl writes a line for each connection, and a full pipe stops it.
async fn drain(mut pipe: impl AsyncRead + Unpin) -> String {
    let mut kept = Vec::new();
    // After an error of the pipe, there is nothing more to read.
    let _ = (&mut pipe).take(COMPLAINT_MAX).read_to_end(&mut kept).await;
    let _ = tokio::io::copy(&mut pipe, &mut tokio::io::sink()).await;
    String::from_utf8_lossy(&kept).into_owned()
}

/// A local port that leads to `port` of `object`, for as long as the returned forward is kept.
pub(super) async fn forward(
    cluster: &Cluster,
    scope: &Scope,
    object: &str,
    port: u16,
) -> anyhow::Result<(Forward, u16)> {
    let mut forward = Forward::start(&scope.flags(cluster.namespace()), object, port)?;
    let port = forward.port().await?;
    Ok((forward, port))
}

/// Reads a `path` that needs no token from `port` of `pod`.
pub(super) async fn read(
    cluster: &Cluster,
    scope: &Scope,
    pod: &str,
    port: u16,
    path: &str,
) -> anyhow::Result<String> {
    let answer = async {
        let (_forward, port) = forward(cluster, scope, &format!("pod/{pod}"), port).await?;
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        let request = hyper::Request::get(path).header(HOST, pod).body(Bytes::new())?;
        let (answer, ()) = zk_http::exchange(stream, request, ANSWER_MAX, async {}).await?;
        ensure!(answer.status().is_success(), "it answered {}", answer.status());
        Ok(String::from_utf8_lossy(answer.body()).into_owned())
    };
    timeout(READ_LIMIT, answer)
        .await
        .with_context(|| format!("no answer within {} s", READ_LIMIT.as_secs()))?
}

/// The token that the admin ports of the ensemble `name` ask for.
pub(super) async fn token(cluster: &Cluster, name: &str) -> anyhow::Result<String> {
    let secret = token_secret_name(name);
    let found = cluster.api::<Secret>().get(&secret).await;
    let found = found.with_context(|| format!("this command needs the Secret {secret}"))?;
    let token = found.data.unwrap_or_default().remove(TOKEN_KEY).unwrap_or_default();
    Ok(String::from_utf8(token.0)?.trim().to_owned())
}
