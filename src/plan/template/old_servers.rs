//! Reads `spec.bootstrap.ensemble.servers`.

use std::collections::BTreeMap;

use zk_core::config::Membership;
use zk_crd::{MAX_VOTERS, OldEnsembleSpec, ZkEnsemble};

use super::secrets;

pub(crate) const FIELD: &str = "spec.bootstrap.ensemble.servers";

/// The servers of the old ensemble.
///
/// # Errors
/// The field, the cause and the remedy.
pub(crate) fn parse(old: &OldEnsembleSpec) -> Result<Membership, String> {
    let wrong = |why: String| format!("{FIELD}: {why}");
    let servers = Membership::parse(&old.servers.join("\n")).map_err(wrong)?;
    let new_ids = i64::from(old.first_id)..i64::from(old.first_id) + i64::from(MAX_VOTERS);
    if let Some(id) = servers.members.keys().find(|id| new_ids.contains(&id.0)) {
        return Err(wrong(format!(
            "a new member needs the id {id}: delete this ensemble and its volumes, and create it with another firstId"
        )));
    }
    if let Some(member) =
        servers.members.values().find(|member| member.line.is_wildcard() || member.line.is_local())
    {
        return Err(wrong(format!(
            "server.{} has an address that works only on that server: write its host name",
            member.id
        )));
    }
    if servers.voters().next().is_none() {
        return Err(wrong("there is no voter: list all servers".to_owned()));
    }
    Ok(servers)
}

/// The `follow.*` settings of the members, without that prefix. None if the servers are wrong.
pub(crate) fn settings(ensemble: &ZkEnsemble) -> Vec<(String, String)> {
    let Some((old, Ok(servers))) = ensemble.spec.old_ensemble().map(|old| (old, parse(old))) else {
        return Vec::new();
    };
    let lines =
        servers.members.values().map(|member| (format!("server.{}", member.id), member.line.to_string()));
    lines.chain(secrets::migration_settings(old)).collect()
}

/// By id, namespace and name of each old voter whose host name has the form that pods have.
#[must_use]
pub fn old_pods(ensemble: &ZkEnsemble) -> BTreeMap<i64, (String, String)> {
    let servers = ensemble.spec.old_ensemble().and_then(|old| parse(old).ok()).unwrap_or_default();
    let pod = |id| {
        let host = &servers.line(id)?.election.first()?.host;
        match host.split('.').collect::<Vec<_>>()[..] {
            [pod, _] => Some((ensemble.metadata.namespace.clone()?, pod.to_owned())),
            [pod, _, namespace] | [pod, _, namespace, "svc", ..] => {
                Some((namespace.to_owned(), pod.to_owned()))
            }
            _ => None,
        }
    };
    servers.voters().filter_map(|id| Some((id.0, pod(id)?))).collect()
}
