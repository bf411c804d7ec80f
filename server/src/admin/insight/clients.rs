//! The answers about this member, its sessions and their load.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use zk_core::client::{Tenant, TenantCounts, TenantLimits};
use zk_core::input::DiskHeadroom;
use zk_core::peer_status::{PeerStatus, Resync, Role};
use zk_jute::SessionId;
use zk_member_api::ApplicationLimits;
use zk_member_api::insight::{
    ClientLoad, Coverage, HexSessionId, Load, PublicState, Reply, Sessions, TenantLoad, Unanswered,
};

use crate::admin::context::Admin;
use crate::admin::member::role;
use crate::admin::operator::chroot_record::chroot_logins;
use crate::clock::{millis, wall_ms};
use crate::load::Window;

const WINDOW_MAX: Duration = Duration::from_secs(20);

/// See [`PublicState::obstacle`].
fn obstacle(admin: &Admin, peer_status: &PeerStatus) -> Option<String> {
    Some(match (peer_status, admin.record.synchronization()) {
        (PeerStatus { serving: true, .. }, _) => return None,
        (PeerStatus { draining: true, .. }, _) => "is stopping".to_owned(),
        (PeerStatus { fence: Some(why), .. }, _) if why.is_empty() => "is fenced".to_owned(),
        (PeerStatus { fence: Some(why), .. }, _) => format!("is fenced: {why}"),
        // Files that only wait for other voters count as unusable too.
        (PeerStatus { unusable: Some(_), waits: Some(why), .. }, _) => format!("waits: {why}"),
        (PeerStatus { unusable: Some(why), absent_voters, .. }, _) if !absent_voters.is_empty() => {
            let absent: Vec<String> = absent_voters.iter().map(ToString::to_string).collect();
            format!("cannot use its data, and has no answer from server {}: {why}", absent.join(", "))
        }
        (PeerStatus { unusable: Some(why), .. }, _) => format!("cannot use its data: {why}"),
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
        _ if admin.storage.headroom() == DiskHeadroom::Critical => "has a full disk".to_owned(),
        (PeerStatus { role: Role::Loading, .. }, _) => "reads its files".to_owned(),
        (PeerStatus { no_history: true, .. }, _) => "has no data yet".to_owned(),
        // Such a member looks as if it only lacked a quorum, until it has set its data aside.
        _ => format!("cannot join its leader: {}", admin.record.newer_than_leader()?),
    })
}

pub(super) async fn state(admin: &Admin) -> PublicState {
    let status_sample = admin.status_sample().await;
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
        secret_session_passwords: Some(admin.has_secret_session_passwords()),
        members: admin
            .members
            .committed()
            .map_or(vec![id], |members| members.members.keys().map(|id| id.0).collect()),
        connections: admin
            .connections
            .all()
            .iter()
            .filter(|view| view.was_accepted() && !view.is_shed())
            .count() as u64,
        clock_ms: wall_ms(),
        uptime_ms: admin.clock.uptime_ms(),
        absences: admin.record.absences(usize::MAX),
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
pub(super) struct Counted {
    span: Duration,
    window: Window,
    /// With their counts at its begin and at its end.
    tenants: Vec<(Arc<Tenant>, TenantCounts, TenantCounts)>,
}

pub(super) async fn count(admin: &Admin, span: Duration) -> Reply<Counted> {
    let before: Vec<_> =
        admin.limits.tenants.all().into_values().map(|tenant| (tenant.counts(), tenant)).collect();
    let began = Instant::now();
    let window = admin.viewers.watch(span.min(WINDOW_MAX)).await;
    let window = window.ok_or_else(|| Unanswered::NotHere("too many users watch its load".to_owned()))?;
    let tenants =
        before.into_iter().map(|(before, tenant)| (tenant.clone(), before, tenant.counts())).collect();
    Ok(Counted { span: began.elapsed(), window, tenants })
}

impl Counted {
    /// Adds the connections and the watches as they are now.
    pub(super) fn load(self, admin: &Admin) -> Load {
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
        let tenant = |(tenant, before, after): &(Arc<Tenant>, TenantCounts, TenantCounts)| {
            let TenantLimits { requests_per_second, bytes_per_second, watches, sessions } = tenant.limits();
            TenantLoad {
                path: tenant.name.to_string(),
                limits: ApplicationLimits { requests_per_second, bytes_per_second, watches, sessions },
                requests: after.requests - before.requests,
                bytes: after.bytes - before.bytes,
                delayed: after.delayed - before.delayed,
                watches: admin.shared.watches.lock().count_of_tenant(&tenant.name) as u64,
                sessions: after.sessions,
            }
        };
        let logins = chroot_logins(&admin.tree());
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
            tenants: self.tenants.iter().map(tenant).collect(),
        }
    }
}
