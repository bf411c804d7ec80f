//! The answers about this member, its sessions and their load.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use zk_core::client::{Account, AccountCounts};
use zk_core::input::DiskHeadroom;
use zk_core::peer_status::{DataProblem, PeerStatus, Resync, Role};
use zk_core::tree::{DataTree, TenantShare, Usage};
use zk_jute::SessionId;
use zk_member_api::Share;
use zk_member_api::insight::{
    AccountLoad, ApplicationLoad, ClientLoad, Coverage, HexSessionId, Load, PublicState, Reply, Sessions,
    ShareLoad, Unanswered,
};

use crate::admin::context::Admin;
use crate::admin::disk_shortage::{disk_shortage, disk_warning};
use crate::admin::member::role;
use crate::admin::operator::chroot_record::{chroot_logins, claimants};
use crate::admin::operator::shares::{account_name, api_limits};
use crate::clock::{millis, wall_ms};
use crate::load::Window;

const WINDOW_MAX: Duration = Duration::from_secs(20);

/// See [`PublicState::obstacle`].
fn obstacle(admin: &Admin, peer_status: &PeerStatus) -> Option<String> {
    // The core knows only who is silent. That member may run, and be kept out by a firewall or a wrong password.
    let silent: BTreeSet<_> = peer_status.awaited_members.iter().chain(&peer_status.absent_voters).collect();
    let contacts = silent.into_iter().filter_map(|id| admin.members.describe_contact(*id));
    Some(contacts.fold(cause(admin, peer_status)?, |text, contact| format!("{text}. {contact}")))
}

/// Why the member does not serve, if it has more to say than that it lacks a quorum.
fn cause(admin: &Admin, peer_status: &PeerStatus) -> Option<String> {
    Some(match (peer_status, admin.record.synchronization()) {
        (PeerStatus { serving: true, .. }, _) => return None,
        (PeerStatus { draining: true, .. }, _) => "is stopping".to_owned(),
        (PeerStatus { fence: Some(why), .. }, _) if why.is_empty() => "is fenced".to_owned(),
        (PeerStatus { fence: Some(why), .. }, _) => format!("is fenced: {why}"),
        (PeerStatus { unusable: Some(DataProblem::Unverified(why)), .. }, _) => format!("waits: {why}"),
        (PeerStatus { unusable: Some(why), absent_voters, .. }, _) if !absent_voters.is_empty() => {
            let absent: Vec<String> = absent_voters.iter().map(ToString::to_string).collect();
            format!("cannot use its data, and has no answer from server {}: {why}", absent.join(", "))
        }
        (PeerStatus { unusable: Some(why), .. }, _) => format!("cannot use its data: {why}"),
        (PeerStatus { suspected_divergence: Some(suspicion), decides_alone: true, .. }, _) => {
            format!("takes no clients: {}", suspicion.advice_when_alone())
        }
        (PeerStatus { suspected_divergence: Some(suspicion), .. }, _) => {
            format!("must compare its data with others: {suspicion}")
        }
        (_, Some(synchronization)) => synchronization,
        (PeerStatus { waits: Some(why), .. } | PeerStatus { others_wait: Some(why), .. }, _) => {
            format!("waits: {why}")
        }
        (PeerStatus { resync: Some(Resync { error: Some(why), .. }), .. }, _) => {
            format!("has failed to resync: {why}")
        }
        (PeerStatus { disk_slow: true, .. }, _) => "has a slow disk".to_owned(),
        (PeerStatus { disk: Some(disk), .. }, _) if disk.by_free_space() == DiskHeadroom::Critical => {
            format!("has a full disk: {}. Free or add space", disk_shortage(admin, peer_status)?)
        }
        (PeerStatus { role: Role::Loading, .. }, _) => "reads its files".to_owned(),
        (PeerStatus { no_history: true, .. }, _) => "has no data yet".to_owned(),
        // Such a member looks as if it only lacked a quorum, until it has set its data aside.
        _ => format!("cannot join its leader: {}", admin.record.newer_than_leader()?),
    })
}

pub(super) async fn state(admin: &Admin) -> PublicState {
    let mut status_sample = admin.status_sample().await;
    if status_sample.peer_status.disk_headroom() != DiskHeadroom::Enough {
        status_sample = admin.status_with_disk().await;
    }
    let (peer_status, id) = (&status_sample.peer_status, admin.config.my_id.0);
    PublicState {
        id,
        role: role(peer_status),
        synced: peer_status.serving
            && !peer_status.read_only
            && !peer_status.disk_slow
            && !peer_status.draining
            && !status_sample.stale,
        takes_clients: admin.shared.is_serving(),
        obstacle: obstacle(admin, peer_status),
        disk_warning: disk_warning(admin, peer_status),
        secret_session_passwords: admin.has_secret_session_passwords(),
        members: admin
            .members
            .committed()
            .map_or(vec![id], |members| members.members.keys().map(|id| id.0).collect()),
        connections: admin.connections.with_session(),
        clock_ms: wall_ms(),
        uptime_ms: admin.clock.uptime_ms(),
        absences: admin.record.absences(usize::MAX),
        latency: admin.latency(),
    }
}

pub(super) fn sessions(admin: &Admin, ids: Vec<HexSessionId>) -> Sessions {
    let (wanted, tree): (BTreeSet<HexSessionId>, _) = (ids.into_iter().collect(), admin.tree());
    let alive = wanted
        .iter()
        .copied()
        .filter(|session| tree.session_timeout(SessionId(session.0)).is_some())
        .collect();
    Sessions { alive, ..admin.record.sessions(&wanted, &admin.connections.all()) }
}

/// The counts of one window.
pub(in crate::admin) struct Counted {
    span: Duration,
    window: Window,
    /// With their counts at its begin and at its end.
    accounts: HashMap<Arc<str>, (Arc<Account>, AccountCounts, AccountCounts)>,
}

pub(in crate::admin) async fn count(admin: &Admin, span: Duration) -> Reply<Counted> {
    let accounts = admin.limits.applications.accounts().into_values();
    let before: Vec<_> = accounts.map(|account| (account.counts(), account)).collect();
    let began = Instant::now();
    let window = admin.viewers.watch(span.min(WINDOW_MAX)).await;
    let window = window.ok_or_else(|| Unanswered::NotHere("too many users watch its load".to_owned()))?;
    let at_end = |(before, account): (_, Arc<Account>)| {
        (account.name.clone(), (account.clone(), before, account.counts()))
    };
    Ok(Counted { span: began.elapsed(), window, accounts: before.into_iter().map(at_end).collect() })
}

impl Counted {
    /// Adds the connections and the watches as they are now.
    pub(in crate::admin) fn load(self, admin: &Admin) -> Load {
        let mut clients: HashMap<_, ClientLoad> = HashMap::new();
        for (client, usage) in &self.window.clients {
            clients.entry(client.clone()).or_default().usage = *usage;
        }
        for (client, closed) in &self.window.closed {
            clients.entry(client.clone()).or_default().closed = *closed;
        }
        for view in admin.connections.all().iter().filter(|view| view.was_accepted()) {
            let load = clients.entry(view.client()).or_default();
            load.connections += 1;
            load.watches +=
                view.info().map_or(0, |info| admin.shared.watches.lock().count_of(info.conn)) as u64;
        }

        let tree = admin.tree();
        let (applications, shares) = (self.applications(admin, &tree), self.shares(admin, &tree));
        let logins = chroot_logins(&tree);
        Load {
            millis: millis(self.span),
            clients: clients
                .into_iter()
                .map(|(known, load)| ClientLoad {
                    client: known.client.clone(),
                    protection: known.protection(&logins),
                    ..load
                })
                .collect(),
            paths: self.window.paths(&logins),
            coverage: if self.window.is_cut { Coverage::Cut } else { Coverage::All },
            applications,
            shares,
        }
    }

    fn account(&self, admin: &Admin, name: &str) -> Option<AccountLoad> {
        let (account, before, after) = self.accounts.get(name)?;
        Some(AccountLoad {
            limits: api_limits(account.limits()),
            requests: after.requests - before.requests,
            bytes: after.bytes - before.bytes,
            delayed: after.delayed - before.delayed,
            watches: admin.shared.watches.lock().count_of_account(name) as u64,
            sessions: after.sessions,
        })
    }

    fn applications(&self, admin: &Admin, tree: &DataTree) -> Vec<ApplicationLoad> {
        let load = |(path, zk_node): (String, _)| {
            Some(ApplicationLoad { account: self.account(admin, &path)?, path, zk_node })
        };
        claimants(tree).into_iter().filter_map(load).collect()
    }

    fn shares(&self, admin: &Admin, tree: &DataTree) -> Vec<ShareLoad> {
        let load = |(share, used): (&TenantShare, Usage)| {
            let TenantShare { namespace, path, nodes_max, bytes_max, limits, .. } = share.clone();
            ShareLoad {
                share: Share { namespace, path, nodes_max, bytes_max, limits: api_limits(limits) },
                nodes: used.nodes.unsigned_abs(),
                data_bytes: used.bytes.unsigned_abs(),
                account: self.account(admin, &account_name(share)),
            }
        };
        tree.shares().map(load).collect()
    }
}
