//! `kubectl zk status`: shows ensembles and members as a table.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};

use futures::StreamExt as _;
use kube::runtime::watcher::{self, Event};
use serde_json::json;
use zk_crd::ZkEnsemble;
use zk_plan::Timestamp;
use zk_plan::status::text::text;

use super::cli::Output;
use super::cluster::{Cluster, explained};

/// Moves the terminal's cursor to the start and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[J";

fn all<'a>(ensembles: impl Iterator<Item = &'a ZkEnsemble>) -> String {
    let all: Vec<String> = ensembles.map(|ensemble| text(ensemble, Timestamp::now())).collect();
    if all.is_empty() { "no ensembles\n".to_owned() } else { all.join("\n") }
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
    output: Option<Output>,
) -> anyhow::Result<()> {
    let found = match name {
        Some(name) => vec![cluster.get(name).await?],
        None => cluster.list(everywhere).await?,
    };
    match (output, found.as_slice()) {
        (None, found) => show(&all(found.iter()), watch)?,
        (Some(Output::Json), [one]) if name.is_some() => show(&json(one)?, false)?,
        (Some(Output::Json), found) => {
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
    output: Option<Output>,
) -> anyhow::Result<()> {
    let mut config = watcher::Config::default();
    if let Some(name) = name {
        config = config.fields(&format!("metadata.name={name}"));
    }
    let mut events = std::pin::pin!(watcher::watcher(cluster.ensembles(everywhere), config));
    let mut known: BTreeMap<(Option<String>, String), ZkEnsemble> = BTreeMap::new();
    let mut shown = String::new();
    while let Some(event) = events.next().await {
        let key = |ensemble: &ZkEnsemble| (ensemble.metadata.namespace.clone(), ensemble.name().to_owned());
        match event {
            Ok(Event::Init) => {
                known.clear();
                continue;
            }
            Ok(Event::InitApply(ensemble)) => {
                known.insert(key(&ensemble), ensemble);
                continue;
            }
            Ok(Event::Apply(ensemble)) => drop(known.insert(key(&ensemble), ensemble)),
            Ok(Event::Delete(ensemble)) => drop(known.remove(&key(&ensemble))),
            Ok(Event::InitDone) => {}
            // The watch restarts by itself after a temporary error.
            Err(watcher::Error::WatchFailed(_) | watcher::Error::WatchError(_)) => continue,
            Err(watcher::Error::InitialListFailed(error) | watcher::Error::WatchStartFailed(error)) => {
                return Err(explained(error));
            }
            Err(error) => return Err(error.into()),
        }
        let now = match output {
            Some(Output::Json) => json(&known.values().collect::<Vec<_>>())?,
            None => all(known.values()),
        };
        if now != shown {
            show(&now, true)?;
            shown = now;
        }
    }
    Ok(())
}
