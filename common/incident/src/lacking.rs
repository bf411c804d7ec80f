//! `top --lacking`: the clients that an ensemble would shut out if it required TLS or authentication, or when a previous password
//! expires.
//!
//! The list has each connection that was open during the measurement, and no limit. The command succeeds only if the list is
//! empty and covers all members, so that a script cannot take a gap for an all-clear.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use zk_member_api::insight::{AuthMethod, Client, Coverage, Load, Protection, Question};

use crate::args::{AlsoAccept, Requirement, TopArgs};
use crate::query::{MemberQuery, TimedAnswer};
use crate::show::{self, CommandReport};

/// The connections of one client.
#[derive(Default)]
struct Row {
    open: u64,
    closed: u64,
    members: BTreeSet<String>,
}

/// The requirements of `--lacking` that a client with this protection does not meet.
fn unmet(protection: &Protection, args: &TopArgs, query: &MemberQuery<'_>) -> Vec<&'static str> {
    let also_accept =
        if args.also_accept.is_empty() { &query.ensemble.also_accept } else { &args.also_accept };
    let is_accepted = |method: &AuthMethod| match method {
        AuthMethod::Administrator | AuthMethod::Sasl => true,
        AuthMethod::ZkNode => also_accept.contains(&AlsoAccept::ZkNode),
        AuthMethod::Certificate => also_accept.contains(&AlsoAccept::Certificate),
        AuthMethod::Unverified | AuthMethod::Other => false,
    };

    let mut unmet = Vec::new();
    if args.lacking.contains(&Requirement::Tls) && !protection.tls {
        unmet.push("tls");
    }
    if args.lacking.contains(&Requirement::Auth) && !protection.auth.iter().any(is_accepted) {
        unmet.push("auth");
    }
    if args.lacking.contains(&Requirement::NewPassword)
        && protection.zk_nodes.iter().any(|login| login.is_previous)
    {
        unmet.push("new-password");
    }
    unmet
}

/// The names of the members whose clients the list may lack. It adds a warning for each that has answered.
fn unchecked_members(query: &MemberQuery<'_>, loads: &[TimedAnswer<'_, Load>]) -> Vec<String> {
    let mut unchecked: BTreeSet<i64> = query.ensemble.members.iter().filter_map(|member| member.id).collect();
    for state in &query.states {
        unchecked.extend(state.value.members.iter().chain([&state.id]));
    }

    for load in loads {
        let is_synced = query.states.iter().any(|state| state.id == load.id && state.value.synced);
        let gap = match load.value.coverage {
            Coverage::Cut | Coverage::Unknown => {
                "has left out clients, because too many have come and gone: lower --interval"
            }
            // In an outage, no client is connected.
            Coverage::All if !is_synced => "does not serve, so its clients may be waiting to connect",
            Coverage::All => {
                unchecked.remove(&load.id);
                continue;
            }
        };
        query.warn(format!("{} {gap}", query.name(load.id)));
    }
    unchecked.into_iter().map(|id| query.name(id)).collect()
}

pub(crate) async fn run(query: &MemberQuery<'_>, args: &TopArgs) -> anyhow::Result<CommandReport> {
    show::progress(&format!("measuring for {} s", args.interval));
    let loads = query.ask_all::<Load>(&Question::Load { millis: args.interval * 1000 }).await?;

    let mut rows: BTreeMap<(&Client, &Protection), Row> = BTreeMap::new();
    for load in &loads {
        for one in &load.value.clients {
            let Some(protection) = &one.protection else { continue };
            // An entry without a connection has the requests that a client sent before its login was complete.
            if (one.connections, one.closed) == (0, 0) || unmet(protection, args, query).is_empty() {
                continue;
            }

            let row = rows.entry((&one.client, protection)).or_default();
            row.open = row.open.saturating_add(one.connections);
            row.closed = row.closed.saturating_add(one.closed);
            row.members.insert(query.name(load.id));
        }
    }

    let unchecked = unchecked_members(query, &loads);
    // A warning can be about an address whose member has no known id.
    let is_complete = unchecked.is_empty() && query.warnings().is_empty();
    let items = rows.iter().map(|((client, protection), row)| {
        json!({
            "address": client.address, "identity": client.identity, "protection": protection, "lacks": unmet(protection, args, query),
            "connections": row.open, "closed": row.closed, "members": row.members,
        })
    });
    let items: Vec<_> = items.collect();
    let mut report =
        CommandReport::new(json!({ "clients": items, "complete": is_complete, "unchecked": unchecked }));
    report.is_success = is_complete && rows.is_empty();

    if !rows.is_empty() {
        let cells = rows.iter().map(|((client, protection), row)| {
            let [tls, auth] = show::protection(Some(protection));
            let (lacks, members) =
                (unmet(protection, args, query), Vec::from_iter(row.members.iter().cloned()));
            [
                show::client(client),
                tls,
                auth,
                lacks.join(","),
                show::count(row.open),
                show::count(row.closed),
                members.join(","),
            ]
        });
        report.table(["CLIENT", "TLS", "AUTH", "LACKS", "CONNECTIONS", "CLOSED", "MEMBERS"], cells);
    }

    let found = show::counted(rows.len() as u64, "client");
    report.line(&if is_complete {
        format!("{found} would be shut out, of those that were connected during the last {} s", args.interval)
    } else if unchecked.is_empty() {
        "the list is incomplete: see the warnings".to_owned()
    } else {
        format!("the list is incomplete: it may lack clients of {}", unchecked.join(", "))
    });
    Ok(report)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use clap::{Args as _, Command, FromArgMatches as _};
    use serde_json::Value;

    use super::*;
    use crate::ensemble::{Ensemble, Member};

    /// The JSON and the warnings for a member without clients, which knows of `members`.
    fn check(members: &[i64], synced: bool, coverage: &str) -> (Value, Vec<String>) {
        // Both answers ignore the fields of the other one.
        let answer = json!({ "Ok": {
            "id": 1, "role": "follower", "synced": synced, "takes_clients": synced, "members": members, "connections": 0, "clock_ms": 0,
            "uptime_ms": 0, "absences": [], "millis": 1, "clients": [], "paths": [], "tenants": [], "shares": [], "coverage": coverage,
            "secret_session_passwords": true, "latency": zk_member_api::latency::Latency::default(),
        }});
        let member =
            Member::new("zoo-0".to_owned(), Some(1), async move |_| Ok(Bytes::from(answer.to_string())));
        let ensemble = Ensemble { members: vec![member], ..Ensemble::new("kubectl zk", Vec::new()) };
        let matches =
            TopArgs::augment_args(Command::new("top")).get_matches_from(["top", "--lacking", "tls"]);
        let args = TopArgs::from_arg_matches(&matches).unwrap();

        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
            let query = MemberQuery::of(&ensemble).await;
            let report = run(&query, &args).await.unwrap();
            assert_eq!(report.json["complete"], report.is_success);
            (report.json, query.warnings())
        })
    }

    #[test]
    fn an_empty_list_is_an_all_clear_only_if_it_covers_all_members() {
        assert_eq!(check(&[1], true, "all").0["complete"], true);

        for (members, synced, coverage, unchecked, warning) in [
            (&[1][..], true, "cut", "zoo-0", "zoo-0 has left out clients"),
            (&[1], false, "all", "zoo-0", "zoo-0 does not serve"),
            (&[1, 101], true, "all", "server.101", "the ensemble has 2 members"),
        ] {
            let (json, warnings) = check(members, synced, coverage);
            assert_eq!((&json["complete"], &json["unchecked"]), (&json!(false), &json!([unchecked])));
            assert!(warnings[0].starts_with(warning), "{warnings:?}");
        }
    }
}
