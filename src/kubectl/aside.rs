//! `kubectl zk aside` and `discard`: list and delete the old data that members have set aside.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::future::join_all;
use zk_plain::Plain;
use zk_plan::{MemberFacts, POD_ADMIN_PORT, discard_command, set_aside};
use zk_probe::Act;

use super::cli::Scope;
use super::cluster::Cluster;
use super::edits::{hint, member};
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
            Ok((.., facts)) => all.extend([(&member.name, set_aside(&facts))]),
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
    let (_forward, port, facts) = ask(cluster, scope, pod).await?;
    let is_old = facts.set_aside.is_none();
    ensure!(
        !is_old || set_aside(&facts).iter().all(|kept| kept.name != item),
        "the server of {pod} is too old to discard a history: run `{}`",
        discard_command(&ensemble, pod, &facts, item)
    );
    let act = if is_old {
        Act::Purge { quarantine: Some(item.to_owned()) }
    } else {
        Act::Discard { name: item.to_owned() }
    };
    let answer = zk_probe::act(HOST, port, None, &token, &act).await;
    let answer = answer
        .with_context(|| format!("cannot discard {item}; {} lists what is left", hint(&ensemble, "aside")))?;
    match scope.output {
        Some(_) => println!("{answer}"),
        None => println!("{} has deleted {}", Plain(pod), Plain(item)),
    }
    Ok(())
}

/// The facts of `pod`, and a local port that leads to it for as long as the forward is kept.
async fn ask(cluster: &Cluster, scope: &Scope, pod: &str) -> anyhow::Result<(Forward, u16, MemberFacts)> {
    let (forward, port) = forward(cluster, scope, &format!("pod/{pod}"), POD_ADMIN_PORT).await?;
    Ok((forward, port, zk_probe::get(HOST, port, zk_probe::PATH, LIMIT).await?))
}
