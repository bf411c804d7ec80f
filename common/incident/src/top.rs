//! `top`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use serde_json::{Value, json};
use zk_member_api::insight::{Client, Load, Protection, Question, RequestCounts};

use crate::args::{By, TopArgs};
use crate::latency;
use crate::query::{MemberQuery, TimedAnswer};
use crate::show::{self, CommandReport};

/// Moves the cursor to the start, and clears the screen.
const CLEAR: &[u8] = b"\x1b[H\x1b[J";

/// The figures of one row, for each second.
#[derive(Default)]
struct TopRow {
    connections: u64,
    watches: u64,
    usage: RequestCounts,
    /// Requests by their kind, or by their client.
    parts: BTreeMap<String, u64>,
}

impl TopRow {
    fn busiest(&self) -> Option<String> {
        self.parts.iter().max_by_key(|(_, requests)| **requests).map(|(part, _)| part.clone())
    }
}

/// Clients with one address and identity get separate rows if their protection differs.
type RowKey = (Client, Option<Protection>);

pub(crate) const fn rate(count: u64, load: &Load) -> u64 {
    count.saturating_mul(1000).div_ceil(if load.millis == 0 { 1 } else { load.millis })
}

fn clients(loads: &[TimedAnswer<'_, Load>], args: &TopArgs) -> CommandReport {
    let key = |client: &Client, protection: Option<&Protection>| {
        let address = if args.by == By::Client { client.address.clone() } else { String::new() };
        (Client { address, identity: client.identity.clone() }, protection.cloned())
    };
    let mut rows: BTreeMap<RowKey, TopRow> = BTreeMap::new();
    for load in loads.iter().map(|answer| &answer.value) {
        for one in &load.clients {
            let (row, RequestCounts { reads, writes, bytes_in, bytes_out }) =
                (rows.entry(key(&one.client, one.protection.as_ref())).or_default(), one.usage);
            let [reads, writes, bytes_in, bytes_out] =
                [reads, writes, bytes_in, bytes_out].map(|count| rate(count, load));
            row.usage += RequestCounts { reads, writes, bytes_in, bytes_out };
            (row.connections, row.watches) = (row.connections + one.connections, row.watches + one.watches);
        }
        for one in &load.paths {
            let kind = format!("{} {}", one.operation, one.path).trim_end().to_owned();
            let row = rows.entry(key(&one.client, one.protection.as_ref())).or_default();
            *row.parts.entry(kind).or_default() += one.requests;
        }
    }
    let mut rows: Vec<_> = rows.into_iter().collect();
    rows.sort_by_key(|(_, row)| {
        Reverse((row.usage.reads + row.usage.writes, row.usage.bytes_out, row.watches))
    });
    rows.truncate(args.limit);
    let item = |((client, protection), row): &(RowKey, TopRow)| {
        let address = Some(&client.address).filter(|_| args.by == By::Client);
        let TopRow { connections, watches, usage, .. } = row;
        json!({ "address": address, "identity": client.identity, "protection": protection, "connections": connections, "watches": watches, "per_second": usage, "busiest": row.busiest() })
    };
    let mut report = CommandReport::new(json!({ "clients": rows.iter().map(item).collect::<Vec<_>>() }));
    let cells = |((client, protection), row): &(RowKey, TopRow)| {
        let [tls, auth] = show::protection(protection.as_ref());
        [
            if args.by == By::Client {
                show::client(client)
            } else {
                show::or_dash(Some(client.identity.clone()))
            },
            tls,
            auth,
            show::count(row.connections),
            show::count(row.usage.reads),
            show::count(row.usage.writes),
            show::bytes(row.usage.bytes_in),
            show::bytes(row.usage.bytes_out),
            show::count(row.watches),
            show::or_dash(row.busiest()),
        ]
    };
    let first = if args.by == By::Client { "CLIENT" } else { "IDENTITY" };
    report.table(
        [first, "TLS", "AUTH", "CONNECTIONS", "READS/S", "WRITES/S", "IN/S", "OUT/S", "WATCHES", "BUSIEST"],
        rows.iter().map(cells),
    );
    report
}

fn paths(loads: &[TimedAnswer<'_, Load>], limit: usize) -> CommandReport {
    let mut rows: BTreeMap<(&str, &str), TopRow> = BTreeMap::new();
    for (load, one) in
        loads.iter().flat_map(|answer| answer.value.paths.iter().map(|one| (&answer.value, one)))
    {
        *rows
            .entry((&one.operation, &one.path))
            .or_default()
            .parts
            .entry(show::client(&one.client))
            .or_default() += rate(one.requests, load);
    }
    let mut rows: Vec<_> = rows
        .into_iter()
        .map(|((op, path), row)| (row.parts.values().sum::<u64>(), op, path, row.busiest()))
        .collect();
    rows.sort_by_key(|(requests, ..)| Reverse(*requests));
    rows.truncate(limit);
    let items = rows.iter().map(|(requests, op, path, client)| json!({ "requests_per_second": requests, "operation": op, "path": path, "busiest": client }));
    let mut report = CommandReport::new(json!({ "paths": items.collect::<Vec<_>>() }));
    let cells = rows.into_iter().map(|(requests, op, path, client)| {
        [show::count(requests), op.to_owned(), show::or_dash(Some(path.to_owned())), show::or_dash(client)]
    });
    report.table(["REQUESTS/S", "OPERATION", "PATH", "BUSIEST CLIENT"], cells);
    report
}

pub(crate) async fn run(mut query: MemberQuery<'_>, args: &TopArgs, as_json: bool) -> anyhow::Result<()> {
    let is_live = !args.once && !as_json && std::io::stdout().is_terminal();
    show::progress(&format!("measuring for {} s", args.interval));
    loop {
        let loads = query.ask_all(&Question::Load { millis: args.interval * 1000 }).await;
        show::progress("");
        if is_live {
            std::io::stdout().write_all(CLEAR).and_then(|()| std::io::stdout().flush())?;
        }
        match loads {
            Ok(loads) => {
                let mut report = latency::report(&query);
                report.append(if args.by == By::Path {
                    paths(&loads, args.limit)
                } else {
                    clients(&loads, args)
                });
                report.print(&query.warnings(), as_json);
            }
            Err(error) => {
                CommandReport::new(Value::Null).print(&query.warnings(), false);
                anyhow::ensure!(is_live, error);
                show::note(&format!("error: {error}"));
                tokio::time::sleep(Duration::from_secs(args.interval)).await;
            }
        }
        if !is_live {
            return Ok(());
        }
        // A member may have come back.
        query = MemberQuery::of(query.ensemble).await;
    }
}
