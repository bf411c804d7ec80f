//! The answers about this member, its sessions and their load.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use zk_core::client::{Tenant, TenantCounts, TenantLimits};
use zk_core::facts::{Facts, Resync, Role};
use zk_core::input::Room;
use zk_jute::SessionId;
use zk_member_api::Limits;
use zk_member_api::insight::{ClientLoad, Load, Reply, Session, Sessions, State, TenantLoad, Unanswered};

use crate::admin::context::Admin;
use crate::admin::member::role;
use crate::clock::{millis, wall_ms};
use crate::load::Window;

const WINDOW_MAX: Duration = Duration::from_secs(20);

/// See [`State::obstacle`].
fn obstacle(admin: &Admin, facts: &Facts) -> Option<String> {
    Some(match (facts, admin.record.synchronization()) {
        (Facts { serving: true, .. }, _) => return None,
        (Facts { draining: true, .. }, _) => "is stopping".to_owned(),
        (Facts { fence: Some(why), .. }, _) if why.is_empty() => "is fenced".to_owned(),
        (Facts { fence: Some(why), .. }, _) => format!("is fenced: {why}"),
        (Facts { unusable: Some(why), .. }, _) => format!("cannot use its data: {why}"),
        (Facts { doubt: Some(doubt), .. }, _) => format!("must compare its data with others: {doubt}"),
        (_, Some(synchronization)) => synchronization,
        (Facts { waits: Some(why), .. }, _) => format!("waits: {why}"),
        (Facts { resync: Some(Resync { error: Some(why), .. }), .. }, _) => {
            format!("has failed to resync: {why}")
        }
        (Facts { disk_slow: true, .. }, _) => "has a slow disk".to_owned(),
        _ if admin.storage.room() == Room::Critical => "has a full disk".to_owned(),
        (Facts { role: Role::Loading, .. }, _) => "reads its files".to_owned(),
        (Facts { no_history: true, .. }, _) => "has no data yet".to_owned(),
        _ => return None,
    })
}

pub(super) async fn state(admin: &Admin) -> State {
    let picture = admin.picture().await;
    let (facts, id) = (&picture.facts, admin.config.my_id.0);
    State {
        id,
        role: role(facts),
        synced: facts.serving && !facts.read_only && !facts.disk_slow && !facts.draining && !picture.stale,
        takes_clients: admin.shared.is_serving(),
        obstacle: obstacle(admin, facts),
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

pub(super) fn sessions(admin: &Admin, ids: Vec<Session>) -> Sessions {
    let (wanted, tree): (BTreeSet<Session>, _) = (ids.into_iter().collect(), admin.tree());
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
                limits: Limits { requests_per_second, bytes_per_second, watches, sessions },
                requests: after.requests - before.requests,
                bytes: after.bytes - before.bytes,
                delayed: after.delayed - before.delayed,
                watches: admin.shared.watches.lock().count_of_tenant(&tenant.name) as u64,
                sessions: after.sessions,
            }
        };
        Load {
            millis: millis(self.span),
            clients: clients
                .into_iter()
                .map(|(client, load)| ClientLoad { client: Arc::unwrap_or_clone(client), ..load })
                .collect(),
            paths: self.window.paths(),
            tenants: self.tenants.iter().map(tenant).collect(),
        }
    }
}
