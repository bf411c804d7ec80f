//! What the reports of the members say about the [`OldEnsemble`].
//!
//! During a migration, the members (the pods of this operator) follow the old servers as observers.
//!
//! Each member reports which old servers it reaches, and a *summary* of those that serve: their version, mode, zxid and clients.
//! `old.ending` has the old voters whose pods Kubernetes is ending for good.

use std::collections::{BTreeMap, BTreeSet};

use zk_crd::ZkEnsemble;
use zk_member_api::{SourceServer, SourceSummary, Zxid};

use super::observed::{OldEnsemble, OldPodEnding};
use crate::planner_memory::Ensemble;
use crate::template::old_servers::FIELD;

/// What each member says about each old server. So a server appears once for each member.
fn servers(old: &OldEnsemble) -> impl Iterator<Item = &SourceServer> {
    old.reports.values().flat_map(|report| &report.servers)
}

/// The ids of the old voters of which some member says something that meets `condition`.
fn voters_where(old: &OldEnsemble, condition: fn(&SourceServer) -> bool) -> BTreeSet<i64> {
    servers(old).filter(|server| server.voter && condition(server)).map(|server| server.id).collect()
}

/// How many voters the old ensemble has. It may have removed voters that the resource still lists, so the lowest count applies.
fn voter_count(old: &OldEnsemble) -> usize {
    // `servers` are those of the resource. `announced_voters` are from the configuration that the old ensemble itself sent to a
    // member. That list is empty before the member's first contact, and then says nothing.
    let listed = voters_where(old, |_| true).len();
    let announced = old.reports.values().map(|report| report.announced_voters.len());
    announced.filter(|count| *count > 0).fold(listed, usize::min)
}

fn summaries(old: &OldEnsemble) -> BTreeMap<i64, &SourceSummary> {
    servers(old).filter_map(|server| Some((server.id, server.summary.as_ref()?))).collect()
}

/// The voters that may still run: a member reaches them, or their pods are `Queued`, which means that Kubernetes first stops
/// other pods and has not told these to stop yet. The promotion waits until none remains, so that two ensembles never take
/// writes.
///
/// Empty if they can never be a quorum again: they are a minority that serves no client, and the platform ends each of them. A
/// StatefulSet that stops one pod after another keeps its last voter for as long as that pod's hooks take.
pub(crate) fn remaining(old: &OldEnsemble) -> Vec<i64> {
    let reached = voters_where(old, |server| server.answers);
    let mut remaining = reached.clone();
    for (id, ending) in &old.ending {
        if *ending == OldPodEnding::Queued {
            remaining.insert(*id);
        }
    }

    // A queued voter runs. If no member reaches it, the network is at fault, so a terminating voter may run unnoticed too. Then
    // every voter whose pod is ending counts.
    let may_run = if remaining == reached { remaining.len() } else { old.ending.len() };
    let is_minority = 2 * may_run < voter_count(old);
    let are_all_ending = remaining.iter().all(|id| old.ending.contains_key(id));
    let serves_no_client = voters_where(old, |server| server.summary.is_some()).is_empty();
    if is_minority && are_all_ending && serves_no_client {
        return Vec::new();
    }
    remaining.into_iter().collect()
}

/// The number of clients on the old servers. None if no server reports its connections.
pub(crate) fn clients(old: &OldEnsemble) -> Option<i64> {
    summaries(old).values().map(|summary| i64::from(summary.clients)).reduce(i64::saturating_add)
}

/// The last transaction that a server has reported, now or earlier. A promotion needs a member that has it. By then the old
/// servers are stopped, so the status keeps the value as `source_zxid`. The start of an epoch (counter 0) is no transaction, and
/// a server that the members cannot follow gives them none.
pub(crate) fn last_zxid(ensemble: &Ensemble, old: &OldEnsemble) -> Option<Zxid> {
    let now = summaries(old)
        .into_values()
        .filter(|summary| unsupported(summary).is_none())
        .map(|summary| summary.zxid);
    now.filter(|zxid| zxid.counter() > 0).chain(ensemble.memory.source_zxid).max()
}

/// Checks that the members can follow these servers, and that the resource lists every voter.
pub(crate) fn check(old: &OldEnsemble) -> Result<(), String> {
    for (id, summary) in summaries(old) {
        if let Some(why) = unsupported(summary) {
            return Err(format!("{FIELD}: server.{id} ({}) {why}", summary.version));
        }
    }

    let mut announced = old.reports.values().flat_map(|report| &report.announced_voters);
    match announced.find(|id| !servers(old).any(|server| server.id == **id && server.voter)) {
        Some(id) => Err(format!("{FIELD}: the old ensemble also has the voter server.{id}: add its line")),
        None => Ok(()),
    }
}

/// Why the members cannot follow the server with this summary.
fn unsupported(summary: &SourceSummary) -> Option<&'static str> {
    let Some(version) = summary.version.strip_prefix("Zookeeper version: ") else {
        return Some("is no ZooKeeper server: copy its nodes with a client");
    };
    let numbers: Vec<u32> = version.split('.').map_while(|part| part.parse().ok()).collect();
    if matches!(numbers[..], [3, 0..=4, ..]) {
        return Some("is older than 3.5: upgrade it, or stop it and use spec.bootstrap.volumes");
    }
    if summary.mode == "standalone" {
        return Some("runs standalone and accepts no observer: stop it and use spec.bootstrap.volumes");
    }
    None
}

/// The user's next step while all members follow.
pub(crate) fn advice(ensemble: &ZkEnsemble, old: &OldEnsemble) -> String {
    let name = ensemble.name();
    // `to_stop` lists what the user must do so that Kubernetes no longer runs the old voters. The operator knows that only after
    // the user has asked for the promotion.
    let step = if !ensemble.wants_promotion() {
        format!("run `{} promote {name}`", ensemble.plugin())
    } else if !old.to_stop.is_empty() {
        format!("stop the old voters: {}", old.to_stop.join(", "))
    } else if !old.ending.is_empty() {
        "wait until Kubernetes has stopped the old voters".to_owned()
    } else {
        "stop all old voters, and keep them from starting again".to_owned()
    };

    // If the number is unknown, clients may remain, so the advice names them too.
    match clients(old) {
        Some(0) => step,
        _ => format!("move all clients to the connection string of {name}, then {step}"),
    }
}
