//! `kubectl zk status`: shows ensembles and members as a table.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{IsTerminal as _, Write as _};

use futures::StreamExt as _;
use kube::runtime::watcher::{self, Event};
use serde_json::json;
use zk_crd::{MemberStatus, ZkEnsemble};
use zk_plain::{Plain, table};
use zk_plan::status::summary;

use super::cli::Output;
use super::cluster::{Cluster, explained};

/// Moves the terminal's cursor to the start and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[J";

/// An operator that does not run, or gets no answers from the API server, cannot say so in the status.
const OUTDATED: &str = "the operator has not processed the last change: if this stays, check that its pod is ready, and read its log";

const HEADER: [&str; 10] =
    ["MEMBER", "ID", "ROLE", "EPOCH", "ZXID", "LAG", "DISK", "REVISION", "RESTARTS", "STATE"];

/// The full text about one ensemble.
fn text(ensemble: &ZkEnsemble) -> String {
    let status = ensemble.status.clone().unwrap_or_default();
    let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
    let mut figures = Vec::from_iter(summary::synced(ensemble).map(|count| format!("{count} voters synced")));
    let named = [
        ("leader", status.leader.clone()),
        ("version", status.version.clone()),
        ("fullest disk", status.disk.clone()),
        ("memory for data", status.memory.clone()),
    ];
    figures.extend(named.into_iter().filter_map(|(name, value)| Some(format!("{name} {}", value?))));
    let mut text = String::new();
    // Writing to a String cannot fail.
    let _ = writeln!(
        text,
        "{namespace}/{}: {}{}{}",
        ensemble.name(),
        summary::of(ensemble).1,
        if figures.is_empty() { "" } else { "; " },
        Plain(&figures.join(", "))
    );
    if status.observed_generation < ensemble.metadata.generation {
        let _ = writeln!(text, "  {OUTDATED}");
    }
    for (_, concern) in summary::concerns(&status) {
        let _ = writeln!(text, "  {concern}");
    }
    for (name, value) in summary::data(&status) {
        let _ = writeln!(text, "  {}: {}", name.to_lowercase(), Plain(&value));
    }
    let rollout = &status.rollout;
    if let Some(step) = &rollout.last_step {
        let _ = writeln!(text, "  last step: {}", Plain(step));
    }
    let rows = status.members.iter().map(row);
    text + &table::aligned(std::iter::once(HEADER.map(str::to_owned)).chain(rows))
}

fn row(member: &MemberStatus) -> [String; 10] {
    fn shown<T: ToString>(value: Option<T>) -> String {
        value.map_or_else(|| "-".to_owned(), |value| value.to_string())
    }
    [
        member.name.clone(),
        member.id.to_string(),
        shown(Some(&member.role).filter(|role| !role.is_empty())),
        shown(member.epoch),
        shown(member.zxid.as_ref()),
        shown(member.lag),
        shown(member.disk.as_ref()),
        member.revision.clone(),
        member.restarts.to_string(),
        member.state.to_string(),
    ]
}

fn all<'a>(ensembles: impl Iterator<Item = &'a ZkEnsemble>) -> String {
    let all: Vec<String> = ensembles.map(text).collect();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_that_is_older_than_the_spec_points_to_the_operator() {
        let shown = |observed: i64| {
            let resource = serde_json::json!({ "metadata": { "generation": 2 }, "spec": {}, "status": { "observedGeneration": observed } });
            text(&serde_json::from_value(resource).expect("an ensemble")).contains(OUTDATED)
        };
        assert!(shown(1) && !shown(2));
    }

    #[test]
    fn an_ensemble_is_told_in_a_sentence_what_is_wrong_and_a_table() {
        let zoo = zk_crd::strict::sample(
            "{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: { name: zoo, namespace: prod }, spec: {}, status: {
                synced: 2, leader: zoo-2, version: 0.1.0, disk: 41%, memory: 7%, rollout: { phase: Complete, lastStep: restart member 3 },
                conditions: [
                  { type: Available, status: 'True', reason: R, message: '', lastTransitionTime: 2026-01-01T00:00:00Z },
                  { type: QuorumSynced, status: 'False', reason: R, message: 'voters [1] are not synced', lastTransitionTime: 2026-01-01T00:00:00Z }],
                members: [
                  { id: 1, name: zoo-0, state: not answering, revision: abc, restarts: 12 },
                  { id: 3, name: zoo-2, role: leader, joined: true, state: in sync, revision: abc, epoch: 4, zxid: '0x400000001', lag: 0, disk: 41% }] } }",
        )
        .expect("an ensemble");
        let expected = "\
prod/zoo: serving, changing; 2 of 3 voters synced, leader zoo-2, version 0.1.0, fullest disk 41%, memory for data 7%
  QuorumSynced is false: voters [1] are not synced
  last step: restart member 3
MEMBER  ID  ROLE    EPOCH  ZXID         LAG  DISK  REVISION  RESTARTS  STATE
zoo-0   1   -       -      -            -    -     abc       12        not answering
zoo-2   3   leader  4      0x400000001  0    41%   abc       0         in sync
";
        assert_eq!(text(&zoo), expected);
        // Fault: text from a member could add lines and control the terminal.
        let mut forged = zoo;
        let status = forged.status.as_mut().expect("a status");
        let bad = "x\x1b[2J\nzoo-9  9  leader";
        (status.leader, status.rollout.last_step) = (Some(bad.to_owned()), Some(bad.to_owned()));
        (status.members[0].state, status.conditions[1].message) = (bad.to_owned().into(), bad.to_owned());
        let shown = text(&forged);
        assert_eq!(shown.lines().count(), expected.lines().count(), "{shown}");
        assert!(!shown.contains('\x1b') && shown.matches("x\\u{1b}[2J\\nzoo-9").count() == 4, "{shown}");
    }
}
