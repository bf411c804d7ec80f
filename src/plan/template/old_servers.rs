//! Reads `spec.bootstrap.ensemble.servers`: the `server.N` lines of the old ensemble of a migration. The new members observe
//! those servers until they are promoted to an ensemble of their own.

use std::collections::BTreeMap;

use zk_core::config::Membership;
use zk_crd::{MAX_VOTERS, OldEnsembleSpec, ZkEnsemble};

use super::secrets::{self, Setting};

/// The field, for messages.
pub(crate) const FIELD: &str = "spec.bootstrap.ensemble.servers";

/// The servers of the old ensemble.
///
/// # Errors
/// The members cannot follow these servers. The text has the field, the cause and the remedy.
pub(crate) fn parse(old: &OldEnsembleSpec) -> Result<Membership, String> {
    let servers = Membership::parse(&old.servers.join("\n")).map_err(|why| format!("{FIELD}: {why}"))?;

    // The new members connect to the old servers under their own ids, so no old server may have one of those.
    let first_id = i64::from(old.first_id);
    let new_ids = first_id..first_id + i64::from(MAX_VOTERS);
    if let Some(id) = servers.members.keys().find(|id| new_ids.contains(&id.0)) {
        return Err(format!(
            "{FIELD}: a new member needs the id {id}: delete this ensemble and its volumes, and create it with another firstId"
        ));
    }

    for member in servers.members.values() {
        if member.line.is_wildcard() || member.line.is_local() {
            return Err(format!(
                "{FIELD}: server.{} has an address that works only on that server: write its host name",
                member.id
            ));
        }
    }

    if servers.voters().next().is_none() {
        return Err(format!("{FIELD}: there is no voter: list all servers"));
    }
    Ok(servers)
}

/// The `follow.*` settings, with which members find the old ensemble, without that prefix. Empty if there is no migration, or if
/// [`parse`] refuses the servers.
pub(crate) fn settings(ensemble: &ZkEnsemble) -> Vec<Setting> {
    let Some(old) = ensemble.spec.old_ensemble() else { return Vec::new() };
    let Ok(servers) = parse(old) else { return Vec::new() };

    let mut settings = Vec::new();
    for member in servers.members.values() {
        settings.push((format!("server.{}", member.id), member.line.to_string()));
    }
    settings.extend(secrets::migration_settings(old));
    settings
}

/// The namespace and the name of the pod of each old voter, by its id. It has only voters whose host names look like those of pods.
#[must_use]
pub fn old_pods(ensemble: &ZkEnsemble) -> BTreeMap<i64, (String, String)> {
    let mut pods = BTreeMap::new();
    let Some(old) = ensemble.spec.old_ensemble() else { return pods };
    let Ok(servers) = parse(old) else { return pods };

    for id in servers.voters() {
        if let Some(line) = servers.line(id)
            && let Some(address) = line.election.first()
            && let Some(pod) = pod_at(&address.host, ensemble)
        {
            pods.insert(id.0, pod);
        }
    }
    pods
}

/// The namespace and the name of the pod that a member of `ensemble` reaches at `host`.
fn pod_at(host: &str, ensemble: &ZkEnsemble) -> Option<(String, String)> {
    let labels: Vec<&str> = host.split('.').collect();
    match labels[..] {
        [pod, _service] => Some((ensemble.metadata.namespace.clone()?, pod.to_owned())),
        [pod, _service, namespace] | [pod, _service, namespace, "svc", ..] => {
            Some((namespace.to_owned(), pod.to_owned()))
        }
        _ => None,
    }
}
