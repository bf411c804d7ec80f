//! `kubectl zk status`: shows ensembles and members as a table.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use kube::runtime::watcher::{self, Event};
use serde_json::json;
use tokio::time::{Instant, timeout, timeout_at};
use zk_crd::ZkEnsemble;
use zk_plan::Timestamp;
use zk_plan::status::text::texts;
use zk_plan::template::objects::{INSTANCE, MANAGED_BY, MANAGER};

use super::cli::OutputFormat;
use super::cluster::{Cluster, explained};

/// Moves the terminal's cursor to the start and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[J";
/// How often a watch reads the pods. While the operator is down, no ensemble changes.
const PODS_EVERY: Duration = Duration::from_secs(10);
/// Longest wait for the list of the pods.
const PODS_LIMIT: Duration = Duration::from_secs(5);

/// The pods of the ensembles. The list is empty after an error, because a user may have rights only for ensembles.
pub(super) async fn read_pods(cluster: &Cluster, name: Option<&str>, everywhere: bool) -> Vec<Pod> {
    let api: Api<Pod> = if everywhere { Api::all(cluster.client.clone()) } else { cluster.api() };
    let instance = name.map(|name| format!(",{INSTANCE}={name}")).unwrap_or_default();
    let ours = ListParams::default().labels(&format!("{MANAGED_BY}={MANAGER}{instance}")).match_any();
    let listed = timeout(PODS_LIMIT, api.list(&ours)).await;
    listed.ok().and_then(Result::ok).map(|list| list.items).unwrap_or_default()
}

/// Shows `name` or all ensembles, once or after each change.
///
/// # Errors
/// The API server refused, or there is no such ensemble.
pub(super) async fn run(
    cluster: &Cluster,
    name: Option<&str>,
    everywhere: bool,
    watch: bool,
    output: Option<OutputFormat>,
) -> anyhow::Result<()> {
    let found = match name {
        Some(name) => vec![cluster.get(name).await?],
        None => cluster.list(everywhere).await?,
    };
    match (output, found.as_slice()) {
        // The watch begins with the same text.
        (None, _) if watch => {}
        (None, found) => {
            let pods = read_pods(cluster, name, everywhere).await;
            show(&texts(found, &pods, Timestamp::now()), false)?;
        }
        (Some(OutputFormat::Json), [one]) if name.is_some() => show(&json(one)?, false)?,
        (Some(OutputFormat::Json), found) => {
            let list = json!({ "apiVersion": "v1", "kind": "List", "metadata": {}, "items": found });
            show(&json(&list)?, false)?;
        }
    }
    if watch { follow(cluster, name, everywhere, output).await } else { Ok(()) }
}

fn json<T: serde::Serialize>(value: &T) -> anyhow::Result<String> {
    Ok(serde_json::to_string_pretty(value)? + "\n")
}

/// Prints the text. While the user watches, it replaces the previous text.
fn show(text: &str, anew: bool) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    if anew && out.is_terminal() {
        out.write_all(CLEAR.as_bytes())?;
    }
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// Shows the text after each change, until the output is closed.
async fn follow(
    cluster: &Cluster,
    name: Option<&str>,
    everywhere: bool,
    output: Option<OutputFormat>,
) -> anyhow::Result<()> {
    let mut config = watcher::Config::default();
    if let Some(name) = name {
        config = config.fields(&format!("metadata.name={name}"));
    }
    let mut events = std::pin::pin!(watcher::watcher(cluster.ensembles(everywhere), config));
    let mut known = WatchedStatus::default();
    let (mut pods, mut due) = (Vec::new(), Instant::now());
    let mut shown = String::new();
    loop {
        match timeout_at(due, events.next()).await {
            Ok(Some(event)) => known.take(event)?,
            Ok(None) => return Ok(()),
            Err(_) => {}
        }
        if Instant::now() >= due {
            if output.is_none() {
                pods = read_pods(cluster, name, everywhere).await;
            }
            due = Instant::now() + PODS_EVERY;
        }
        if !known.is_complete {
            continue;
        }
        let now = match output {
            Some(OutputFormat::Json) => json(&known.ensembles.values().collect::<Vec<_>>())?,
            None => texts(known.ensembles.values(), &pods, Timestamp::now()),
        };
        if now != shown {
            show(&now, true)?;
            shown = now;
        }
    }
}

/// What a watch has told so far.
#[derive(Default)]
struct WatchedStatus {
    ensembles: BTreeMap<(Option<String>, String), ZkEnsemble>,
    /// False while the watch lists the ensembles.
    is_complete: bool,
}

impl WatchedStatus {
    fn take(&mut self, event: watcher::Result<Event<ZkEnsemble>>) -> anyhow::Result<()> {
        let key = |ensemble: &ZkEnsemble| (ensemble.metadata.namespace.clone(), ensemble.name().to_owned());
        match event {
            Ok(Event::Init) => *self = Self::default(),
            Ok(Event::InitApply(ensemble) | Event::Apply(ensemble)) => {
                self.ensembles.insert(key(&ensemble), ensemble);
            }
            Ok(Event::Delete(ensemble)) => drop(self.ensembles.remove(&key(&ensemble))),
            Ok(Event::InitDone) => self.is_complete = true,
            // The watch restarts by itself after a temporary error.
            Err(watcher::Error::WatchFailed(_) | watcher::Error::WatchError(_)) => {}
            Err(watcher::Error::InitialListFailed(error) | watcher::Error::WatchStartFailed(error)) => {
                return Err(explained(error));
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}
