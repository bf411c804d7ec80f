//! What the reports of the members say about the old ensemble.

use std::collections::{BTreeMap, BTreeSet};

use zk_crd::ZkEnsemble;
use zk_member_api::{SourceServer, SourceSummary, Zxid};

use super::observed::OldEnsemble;
use crate::template::old_servers::FIELD;

fn servers(old: &OldEnsemble) -> impl Iterator<Item = &SourceServer> {
    old.reports.values().flat_map(|report| &report.servers)
}

fn summaries(old: &OldEnsemble) -> BTreeMap<i64, &SourceSummary> {
    servers(old).filter_map(|server| Some((server.id, server.summary.as_ref()?))).collect()
}

/// The voters that any member reaches.
pub(crate) fn answering(old: &OldEnsemble) -> Vec<i64> {
    let ids: BTreeSet<i64> =
        servers(old).filter(|server| server.voter && server.answers).map(|server| server.id).collect();
    ids.into_iter().collect()
}

/// None if no server reports its connections.
pub(crate) fn clients(old: &OldEnsemble) -> Option<i64> {
    summaries(old).values().map(|summary| i64::from(summary.clients)).reduce(i64::saturating_add)
}

/// The last transaction that a server has reported, now or earlier. The start of an epoch is no transaction.
pub(crate) fn last_zxid(ensemble: &ZkEnsemble, old: &OldEnsemble) -> Option<Zxid> {
    let before = ensemble
        .status
        .as_ref()
        .and_then(|status| status.migration.as_ref()?.source_zxid.as_ref()?.parse().ok());
    let now = summaries(old)
        .into_values()
        .filter(|summary| unsupported(summary).is_none())
        .map(|summary| summary.zxid);
    now.filter(|zxid| zxid.counter() > 0).chain(before).max()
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

fn unsupported(summary: &SourceSummary) -> Option<&'static str> {
    let Some(version) = summary.version.strip_prefix("Zookeeper version: ") else {
        return Some("is no ZooKeeper server: copy its nodes with a client");
    };
    let numbers: Vec<u32> = version.split('.').map_while(|part| part.parse().ok()).collect();
    if matches!(numbers[..], [3, 0..=4, ..]) {
        return Some("is older than 3.5: upgrade it, or stop it and use spec.bootstrap.volumes");
    }
    (summary.mode == "standalone")
        .then_some("runs standalone and accepts no observer: stop it and use spec.bootstrap.volumes")
}

/// The user's next step while all members follow.
pub(crate) fn advice(ensemble: &ZkEnsemble, old: &OldEnsemble) -> String {
    let name = ensemble.name();
    let step = match (ensemble.wants_promotion(), old.to_stop.is_empty()) {
        (false, _) => format!("run `kubectl zk promote {name}`"),
        (true, true) => "stop all old voters, and keep them from starting again".to_owned(),
        (true, false) => format!("stop the old voters: {}", old.to_stop.join(", ")),
    };
    match clients(old) {
        Some(0) => step,
        _ => format!("move all clients to the Service {name}, then {step}"),
    }
}
