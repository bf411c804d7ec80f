//! Connects the commands for incidents to an ensemble on Kubernetes.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use anyhow::ensure;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hyper::body::Bytes;
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};
use zk_crd::{AuthSpec, ElectionStatus, Login};
use zk_incident::{AlsoAccept, Ensemble, Incident, KeptElection, Member};
use zk_plan::POD_ADMIN_PORT;
use zk_plan::agent::{PORT, backup_deployment};

use super::cli::{Named, Scope};
use super::cluster::Cluster;
use super::forward::{Forward, START_LIMIT, token};

/// How long the other forwards may take after the first one listens. That to a lost node never does.
const STRAGGLER_LIMIT: Duration = Duration::from_secs(1);

/// The way to the port of one member, or to that of the backup agent.
struct Route {
    flags: Vec<OsString>,
    object: String,
    port: u16,
    token: Option<String>,
    /// Empty before the first use, and after a failure.
    forward: Mutex<Option<Forward>>,
}

impl Route {
    fn new(cluster: &Cluster, scope: &Scope, object: String, port: u16, token: Option<String>) -> Rc<Self> {
        Rc::new(Self {
            flags: scope.flags(cluster.namespace()),
            object,
            port,
            token,
            forward: Mutex::default(),
        })
    }

    fn member(self: Rc<Self>, name: String, id: Option<i64>) -> Member {
        Member::new(name, id, async move |asked| self.ask(asked).await)
    }

    /// The local port of the forward in `slot`. Starts one if there is none.
    async fn open(&self, slot: &mut Option<Forward>) -> anyhow::Result<u16> {
        slot.take_if(Forward::is_lost);
        let forward = match slot {
            Some(forward) => forward,
            None => slot.insert(Forward::start(&self.flags, &self.object, self.port)?),
        };
        forward.port().await.inspect_err(|_| *slot = None)
    }

    async fn ask(&self, question: Bytes) -> anyhow::Result<Bytes> {
        let mut slot = self.forward.lock().await;
        let port = self.open(&mut slot).await?;
        // If the question fails or the caller stops waiting, this drops the forward.
        let used = slot.take();
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        stream.set_nodelay(true)?;
        let host = self.object.rsplit('/').next().unwrap_or_default();
        let answer = zk_incident::post(stream, host, self.token.as_deref(), question).await?;
        *slot = used;
        Ok(answer)
    }
}

/// Runs the command, and prints its result.
pub(super) async fn run(
    cluster: &Cluster,
    scope: &Scope,
    command: &Incident<Named>,
) -> anyhow::Result<ExitCode> {
    let name = &command.target().name;
    let resource = cluster.get(name).await?;
    let status = resource.status.unwrap_or_default();
    ensure!(
        !status.members.is_empty(),
        "the status of {name} lists no members yet: wait until the operator has looked at it"
    );
    let token = if command.needs_token() { Some(token(cluster, name).await?) } else { None };
    let mut ensemble = Ensemble::new("kubectl zk", arguments(scope, name));
    ensemble.elections = status.elections.into_iter().map(kept).collect();
    ensemble.also_accept = accepted_logins(resource.spec.auth.as_ref());
    let mut routes = Vec::new();
    for known in status.members {
        let route = Route::new(cluster, scope, format!("pod/{}", known.name), POD_ADMIN_PORT, token.clone());
        ensemble.members.push(route.clone().member(known.name.clone(), i64::try_from(known.id).ok()));
        ensemble.last_ends.extend(known.last_end.map(|end| (known.name, end)));
        routes.push(route);
    }
    if resource.spec.backup.is_some() {
        ensemble.backups = Some(backup_agent(cluster, scope, name, token));
    }
    open_all(&routes).await;
    Ok(if command.run(ensemble, scope.output.is_some()).await? {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// The backup agent of the ensemble `name`.
pub(super) fn backup_agent(cluster: &Cluster, scope: &Scope, name: &str, token: Option<String>) -> Member {
    let agent = backup_deployment(name);
    Route::new(cluster, scope, format!("deployment/{agent}"), PORT, token).member(agent, None)
}

/// Each command begins with a question to all members, which have a few seconds for it. A login of kubectl may take longer.
/// That question also reports the errors.
async fn open_all(routes: &[Rc<Route>]) {
    let open = async |route: &Rc<Route>| route.open(&mut *route.forward.lock().await).await;
    let mut opening: FuturesUnordered<_> = routes.iter().map(open).collect();
    let mut deadline = Instant::now() + START_LIMIT;
    while let Ok(Some(opened)) = timeout_at(deadline, opening.next()).await {
        if opened.is_ok() {
            deadline = deadline.min(Instant::now() + STRAGGLER_LIMIT);
        }
    }
}

/// What counts beside SASL once the ensemble requires authentication.
fn accepted_logins(auth: Option<&AuthSpec>) -> Vec<AlsoAccept> {
    let Some(auth) = auth else { return vec![AlsoAccept::ZkNode] };
    let logins = [(Login::ZkNode, AlsoAccept::ZkNode), (Login::Certificate, AlsoAccept::Certificate)];
    logins.into_iter().filter(|(login, _)| auth.accepts(*login)).map(|(_, method)| method).collect()
}

fn kept(election: ElectionStatus) -> KeptElection {
    let ElectionStatus { epoch, time, leader, previous_leader, cause, first_hand } = election;
    let (leader, previous_leader) = (Some(leader), Some(previous_leader));
    KeptElection { epoch, time_ms: time.0.as_millisecond(), previous_leader, leader, cause, first_hand }
}

/// The arguments with which the user named the ensemble.
fn arguments(scope: &Scope, name: &str) -> Vec<String> {
    let flags = scope.given_flags().into_iter().map(|word| word.to_string_lossy().into_owned());
    [name.to_owned()].into_iter().chain(flags).collect()
}
