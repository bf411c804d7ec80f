//! `limits`: what the tenants use of their quotas, and what they and their applications use of their limits.

use serde_json::{Value, json};
use zk_member_api::insight::{AccountLoad, Load, Question, ShareLoad};

use crate::query::{MemberQuery, TimedAnswer};
use crate::show::{self, CommandReport};
use crate::top::rate;

const MEASURED_MS: u64 = 2000;

/// One account at one member. Each member has the whole limit.
struct Row<'a> {
    /// The `ZkNode`, or the namespace of a tenant.
    owner: Option<&'a str>,
    path: &'a str,
    member: String,
    account: &'a AccountLoad,
    load: &'a Load,
}

fn used_of(used: u64, limit: Option<u64>, shown: fn(u64) -> String) -> String {
    limit.map_or_else(|| shown(used), |limit| format!("{} of {}", shown(used), shown(limit)))
}

impl Row<'_> {
    fn delayed_percent(&self) -> u64 {
        self.account.delayed.saturating_mul(100) / self.account.requests.max(1)
    }

    fn json(&self, owner_key: &str) -> Value {
        let AccountLoad { limits, requests, bytes, watches, sessions, .. } = *self.account;
        let used = json!({
            "requests_per_second": rate(requests, self.load), "bytes_per_second": rate(bytes, self.load), "watches": watches,
            "sessions": sessions,
        });
        json!({
            owner_key: self.owner, "path": self.path, "member": self.member, "limits": limits, "used": used,
            "delayed_percent": self.delayed_percent(),
        })
    }

    fn cells(&self) -> [String; 8] {
        let AccountLoad { limits, requests, bytes, watches, sessions, .. } = *self.account;
        [
            show::or_dash(self.owner.map(str::to_owned)),
            self.path.to_owned(),
            self.member.clone(),
            used_of(rate(requests, self.load), limits.requests_per_second, show::count),
            used_of(rate(bytes, self.load), limits.bytes_per_second, show::bytes),
            used_of(watches, limits.watches, show::count),
            used_of(sessions, limits.sessions, show::count),
            format!("{} %", self.delayed_percent()),
        ]
    }
}

/// `keys` name the list and the owner in JSON, and `headings` are those of the owner and the path.
fn accounts(mut rows: Vec<Row<'_>>, keys: [&str; 2], headings: [&str; 2]) -> CommandReport {
    rows.sort_by_key(|row| (row.owner, row.path));
    let items: Vec<_> = rows.iter().map(|row| row.json(keys[1])).collect();
    let mut report = CommandReport::new(json!({ keys[0]: items }));
    if !rows.is_empty() {
        let [owner, path] = headings;
        report.table(
            [owner, path, "MEMBER", "REQUESTS/S", "BYTES/S", "WATCHES", "SESSIONS", "DELAYED"],
            rows.iter().map(Row::cells),
        );
    }
    report
}

/// All members have the same data, so the answer of one is enough.
fn quotas(shares: &[ShareLoad]) -> CommandReport {
    let with_quota =
        || shares.iter().filter(|load| load.share.nodes_max.is_some() || load.share.bytes_max.is_some());
    let item = |ShareLoad { share, nodes, data_bytes, .. }: &ShareLoad| {
        json!({
            "namespace": share.namespace, "path": share.path, "quota": { "nodes": share.nodes_max, "bytes": share.bytes_max },
            "used": { "nodes": nodes, "bytes": data_bytes },
        })
    };
    let mut report = CommandReport::new(json!({ "quotas": with_quota().map(item).collect::<Vec<_>>() }));

    let cells = |ShareLoad { share, nodes, data_bytes, .. }: &ShareLoad| {
        let (nodes, data) = (
            used_of(*nodes, share.nodes_max, show::count),
            used_of(*data_bytes, share.bytes_max, show::bytes),
        );
        [share.namespace.clone(), share.path.clone(), nodes, data]
    };
    if with_quota().next().is_some() {
        report.table(["TENANT", "PATH", "ZNODES", "DATA"], with_quota().map(cells));
    }
    report
}

pub(crate) async fn run(query: &MemberQuery<'_>) -> anyhow::Result<CommandReport> {
    show::progress("measuring");
    let loads = query.ask_all::<Load>(&Question::Load { millis: MEASURED_MS }).await?;

    let (mut tenants, mut applications) = (Vec::new(), Vec::new());
    for TimedAnswer { id, value: load, .. } in &loads {
        let row = |owner, path, account| Row { owner, path, member: query.name(*id), account, load };
        for ShareLoad { share, account, .. } in &load.shares {
            tenants.extend(
                account
                    .as_ref()
                    .map(|account| row(Some(share.namespace.as_str()), share.path.as_str(), account)),
            );
        }
        applications.extend(
            load.applications.iter().map(|one| row(one.zk_node.as_deref(), one.path.as_str(), &one.account)),
        );
    }

    let leader = query.leader().and_then(|leader| loads.iter().find(|load| load.id == leader.id));
    let shares = leader.or(loads.first()).map_or(&[][..], |load| &load.value.shares);
    let mut report = quotas(shares);
    if shares.is_empty() && applications.is_empty() {
        report.line(
            "no application has limits: set spec.limits of its ZkNode, or a quota or limits in spec.tenants",
        );
    }
    report.append(accounts(tenants, ["tenants", "namespace"], ["TENANT", "PATH"]));
    report.append(accounts(applications, ["applications", "zk_node"], ["ZKNODE", "CHROOT"]));
    Ok(report)
}
