//! `kubectl zk aside`, `discard` and `resync --direct`. They ask the members, and need no operator.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use futures::future::join_all;
use zk_plan::{POD_ADMIN_PORT, ServerStatus};
use zk_probe::{AdminAction, ProbeError};
use zk_text::Plain;

use super::cli::Scope;
use super::cluster::Cluster;
use super::edits::{cancel, hint, member};
use super::forward::{Forward, forward, token};

const HOST: &str = "127.0.0.1";
/// An answer takes longer through a forward than within the cluster.
const LIMIT: Duration = Duration::from_secs(10);

/// The exit code is 1 if a member does not answer, because the list then proves nothing about its volume.
pub(super) async fn list(cluster: &Cluster, scope: &Scope, name: &str) -> anyhow::Result<ExitCode> {
    let members = cluster.get(name).await?.status.unwrap_or_default().members;
    ensure!(!members.is_empty(), "the status of {name} lists no members yet: wait for the operator");
    let answers = join_all(members.iter().map(|member| ask(cluster, scope, &member.name))).await;
    let mut all = BTreeMap::new();
    for (member, answer) in members.iter().zip(answers) {
        match answer {
            Ok((.., server_status)) => all.extend([(&member.name, server_status.set_aside)]),
            Err(error) => eprintln!("{}", Plain(&format!("{} does not answer: {error:#}", member.name))),
        }
    }
    if scope.output.is_some() {
        println!("{}", serde_json::to_string_pretty(&all)?);
    } else {
        for (pod, items) in &all {
            println!("{}:{}", Plain(pod), if items.is_empty() { " nothing" } else { "" });
            for item in items {
                let risk = if item.only_copy { " (may be the only copy of a write)" } else { "" };
                println!("  {}  {}{risk}", Plain(&item.name), Plain(&item.reason));
            }
        }
    }
    Ok(if all.len() == members.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub(super) async fn discard(
    cluster: &Cluster,
    scope: &Scope,
    name: &str,
    word: &str,
    item: &str,
) -> anyhow::Result<()> {
    let ensemble = cluster.get(name).await?;
    let pod = &member(&ensemble, word)?.name;
    let token = token(cluster, name).await?;
    let (_forward, port, server_status) = ask(cluster, scope, pod).await?;
    let is_listed = server_status.set_aside.iter().any(|one| one.name == item);
    ensure!(is_listed, "{pod} has no {item}: {} lists its retained data", hint(&ensemble, "aside"));

    let action = AdminAction::Discard { name: item.to_owned() };
    let answer = send(port, &token, &action).await.map_err(|why| anyhow!("{pod}: {why}"))?;
    match scope.output {
        Some(_) => println!("{answer}"),
        None => println!("{} has deleted {}", Plain(pod), Plain(item)),
    }
    Ok(())
}

/// Only the operator knows whether the quorum can spare a member that takes part, so this refuses such a member.
pub(super) async fn resync(
    cluster: &Cluster,
    scope: &Scope,
    name: &str,
    word: &str,
    seconds: u32,
) -> anyhow::Result<String> {
    let ensemble = cluster.get(name).await?;
    let (pod, token) = (&member(&ensemble, word)?.name, token(cluster, name).await?);
    let (_forward, port, server_status) = ask(cluster, scope, pod).await?;
    ensure!(
        server_status.data().is_unusable(),
        "{pod} reports no fault of its data, and a status that says otherwise is out of date. Without --direct, the operator resyncs it all the same"
    );
    let action = AdminAction::Resync { reason: "a user asked for it".to_owned() };
    send(port, &token, &action).await.map_err(|why| anyhow!("{pod}: {why}"))?;
    // After its return, the operator would resync the member again, and that deletes the old files.
    if ensemble
        .annotation(zk_crd::RESYNC)
        .is_some_and(|value| value.starts_with(&format!("{}@", server_status.my_id)))
    {
        cluster.change(name, |ensemble| cancel(ensemble, zk_crd::RESYNC)).await?;
    }
    eprintln!("{} takes over the leader's data", Plain(pod));
    for _ in 0..=seconds {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let server_status: ServerStatus = zk_probe::get(HOST, port, zk_probe::PATH, LIMIT).await?;
        if server_status.synced && !server_status.resyncing() {
            return Ok(format!("{pod} is in sync. The status shows that when the operator runs"));
        }
        if server_status.problems().contains(&("ResyncFailed", true)) {
            break;
        }
    }
    Err(anyhow!("{pod} is not in sync yet: see `{} logs {pod}`", ensemble.in_namespace("kubectl")))
}

/// The error has the words of the member, without the address of the forward.
async fn send(port: u16, token: &str, action: &AdminAction) -> Result<serde_json::Value, String> {
    zk_probe::action(HOST, port, None, token, action).await.map_err(|error| match error {
        ProbeError::Status { detail, .. } => detail,
        other => other.to_string(),
    })
}

/// The server status of `pod`, and a local port that leads to it for as long as the forward is kept.
async fn ask(cluster: &Cluster, scope: &Scope, pod: &str) -> anyhow::Result<(Forward, u16, ServerStatus)> {
    let (forward, port) = forward(cluster, scope, &format!("pod/{pod}"), POD_ADMIN_PORT).await?;
    Ok((forward, port, zk_probe::get(HOST, port, zk_probe::PATH, LIMIT).await?))
}
