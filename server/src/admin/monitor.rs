//! The numbers behind `mntr`, `/commands/monitor` and `/metrics`: gauges that are read now, and everything in
//! [`crate::metrics`], under upstream's names (`ServerMetrics`, `registerMetrics` of each `ZooKeeperServer`).
//!
//! Unlike in upstream, all gauges stay while a member looks for a leader: an alert about elections needs its series
//! during an election.

use zk_core::client::ConnectionThrottle;
use zk_core::peer_status::{PeerStatus, ResyncPhase, Role};
use zk_core::tree::TtlCounts;

use super::catalog::{ADVANCED_SUMMARIES, BASIC_SUMMARIES, COUNTERS, OWN_COUNTERS};
use super::context::Admin;
use super::java_text::{FULL_VERSION, java_double, peer_state};
use super::quota;
use crate::metrics::Summary;

/// A number, printed as Java prints it.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Number {
    Whole(i64),
    Fraction(f64),
}

impl Number {
    /// A whole number. Values above the range become the highest one.
    pub(super) fn of(value: impl TryInto<i64>) -> Self {
        Self::Whole(value.try_into().unwrap_or(i64::MAX))
    }

    /// As `mntr` and the exposition format show it.
    pub(super) fn text(self) -> String {
        match self {
            Self::Whole(value) => value.to_string(),
            Self::Fraction(value) => java_double(value),
        }
    }

    /// As JSON shows it.
    pub(super) fn json(self) -> serde_json::Value {
        match self {
            Self::Whole(value) => value.into(),
            Self::Fraction(value) => value.into(),
        }
    }
}

/// The only set of summaries with high quantiles.
pub(super) const ADVANCED_SET: &str = "ack_latency";

/// A distribution with the detail that upstream gives it.
pub(super) struct NamedSummary<'a> {
    pub name: &'static str,
    /// High quantiles are shown.
    pub advanced: bool,
    /// `None`: this server does not measure it.
    pub summary: Option<&'a Summary>,
}

/// The values that are texts, not numbers (upstream `dumpMonitorValues`).
pub(super) fn texts(admin: &Admin, peer_status: &PeerStatus) -> Vec<(&'static str, serde_json::Value)> {
    let mut found =
        vec![("version", FULL_VERSION.into()), ("server_state", admin.server_state(peer_status).into())];
    if let Some(state) = peer_state(peer_status) {
        found.push(("peer_state", state.into()));
    }
    if peer_status.role == Role::Observing {
        found.push(("observer_master_id", peer_status.leader.map_or(-1, |id| id.0).into()));
    }
    found
}

/// Gauges of every role, then those of a member of an ensemble.
pub(super) fn gauges(admin: &Admin, peer_status: &PeerStatus) -> Vec<(&'static str, Number)> {
    let mut found = Vec::new();
    server_gauges(admin, peer_status, &mut found);
    tree_gauges(admin, &mut found);
    tls_gauges(admin, &mut found);
    if let Some(members) = admin.members.committed() {
        found.push(("quorum_size", Number::of(members.voters().count())));
        learner_gauges(admin, peer_status, &mut found);
    }
    found
}

/// Gauges that upstream does not have. `mntr` leaves them out, because its readers expect the names of upstream.
pub(super) fn own_gauges(admin: &Admin, peer_status: &PeerStatus) -> [(&'static str, Number); 18] {
    let resyncing = peer_status.resync.as_ref().is_some_and(|resync| resync.phase != ResyncPhase::Done);
    let faults = admin.storage.self_check().map_or(0, |check| check.faults.len());
    let memory = super::member::memory(admin, peer_status);
    let counter = admin.tree().high_counters().map(|(_, counter)| counter).max().unwrap_or(0);
    let watches = admin.shared.watches.lock();
    [
        ("member_serving", Number::Whole(admin.shared.is_serving().into())),
        ("sequence_counter_max", Number::Whole(counter.into())),
        ("member_fenced", Number::Whole(peer_status.fence.is_some().into())),
        ("member_no_history", Number::Whole(peer_status.no_history.into())),
        ("member_resyncing", Number::Whole(resyncing.into())),
        // 0: enough, 1: low, 2: critical.
        ("disk_room_state", Number::Whole(peer_status.disk_headroom() as i64)),
        ("disk_slow", Number::Whole(peer_status.disk_slow.into())),
        ("self_check_faults", Number::of(faults)),
        ("scrub_faults", Number::of(admin.storage.scrub_faults())),
        ("last_cut_timestamp_seconds", Number::of(admin.storage.last_cut_seconds())),
        ("memory_limit_bytes", Number::of(memory.limit_bytes)),
        ("memory_data_bytes", Number::of(memory.data_bytes)),
        ("memory_data_max_bytes", Number::of(memory.data_max_bytes)),
        ("memory_full", Number::Whole(memory.full.into())),
        ("memory_backlog_bytes", Number::of(admin.shared.backlog.bytes())),
        ("memory_watch_bytes", Number::of(watches.footprint())),
        ("longest_step_seconds", Number::Fraction(admin.metrics.longest_step.seconds())),
        ("watches_refused", Number::of(watches.refused())),
    ]
}

fn server_gauges(admin: &Admin, peer_status: &PeerStatus, found: &mut Vec<(&'static str, Number)>) {
    let metrics = &admin.metrics;
    let (last, min, max) = metrics.client_response.get();
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    let throttle = admin.limits.connections.read().clone();
    let open = std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count);
    found.extend([
        ("avg_latency", Number::Fraction(metrics.latency.avg())),
        ("max_latency", Number::of(metrics.latency.max())),
        ("min_latency", Number::of(metrics.latency.min())),
        ("packets_received", Number::of(metrics.packets_received.get())),
        ("packets_sent", Number::of(metrics.packets_sent.get())),
        ("num_alive_connections", Number::of(admin.connections.count())),
        ("outstanding_requests", Number::of(peer_status.outstanding)),
        ("uptime", Number::of(admin.clock.uptime_ms())),
        ("global_sessions", Number::of(peer_status.sessions)),
        ("local_sessions", Number::of(peer_status.local_sessions)),
        (
            "connection_drop_probability",
            Number::Fraction(throttle.as_deref().map_or(0.0, ConnectionThrottle::drop_probability)),
        ),
        ("open_file_descriptor_count", Number::of(open)),
        ("max_file_descriptor_count", Number::of(limit.unwrap_or(u64::MAX))),
        ("last_client_response_size", Number::Whole(last)),
        ("max_client_response_size", Number::Whole(max)),
        ("min_client_response_size", Number::Whole(min)),
    ]);
}

fn tree_gauges(admin: &Admin, found: &mut Vec<(&'static str, Number)>) {
    let tree = admin.tree();
    let watches = admin.shared.watches.lock().count();
    found.extend([
        ("znode_count", Number::of(tree.node_count())),
        ("ephemerals_count", Number::of(tree.ephemerals_count())),
        ("approximate_data_size", Number::of(tree.approximate_data_size())),
        ("watch_count", Number::of(watches)),
    ]);
}

fn tls_gauges(admin: &Admin, found: &mut Vec<(&'static str, Number)>) {
    let metrics = &admin.metrics;
    found.extend([
        ("outstanding_tls_handshake", Number::of(metrics.handshakes.under_way())),
        // Upstream counts only failures of TLS here.
        ("auth_failed_count", Number::of(metrics.handshakes.failed.get())),
        ("non_mtls_remote_conn_count", Number::of(metrics.plain_remote.get())),
        ("non_mtls_local_conn_count", Number::of(metrics.plain_local.get())),
    ]);
}

fn learner_gauges(admin: &Admin, peer_status: &PeerStatus, found: &mut Vec<(&'static str, Number)>) {
    let others = || peer_status.learners.iter().filter(|learner| learner.sid != admin.config.my_id);
    let synced =
        |follower: bool| others().filter(move |learner| learner.synced && learner.follower == follower);
    if peer_status.role == Role::Leading {
        let (last, min, max) = admin.metrics.proposal_size.get();
        found.extend([
            ("learners", Number::of(others().count())),
            ("synced_followers", Number::of(synced(true).count())),
            (
                "synced_non_voting_followers",
                Number::of(synced(true).filter(|learner| !learner.voter).count()),
            ),
            ("pending_syncs", Number::of(others().filter(|learner| !learner.synced).count())),
            ("leader_uptime", Number::of(admin.metrics.leader_uptime_ms())),
            ("last_proposal_size", Number::Whole(last)),
            ("max_proposal_size", Number::Whole(max)),
            ("min_proposal_size", Number::Whole(min)),
        ]);
    }
    let observer_master =
        peer_status.role == Role::Following && admin.config.net.observer_master_port.is_some();
    if peer_status.role == Role::Leading || observer_master {
        found.push(("synced_observers", Number::of(synced(false).count())));
    }
}

/// Every counter of upstream.
pub(super) fn counters(admin: &Admin) -> Vec<(&'static str, u64)> {
    let mut counters = listed(admin, COUNTERS);
    counters.extend(admin.metrics.operation_counts());
    let TtlCounts { created, deleted } = admin.tree().ttl_counts();
    counters.extend([("ttl_node_created_count", created), ("ttl_node_deleted_count", deleted)]);
    counters
}

/// Counters that upstream does not have there. `mntr` leaves them out, as those of [`own_gauges`].
pub(super) fn own_counters(admin: &Admin) -> Vec<(&'static str, u64)> {
    listed(admin, OWN_COUNTERS)
}

fn listed(admin: &Admin, names: &[&'static str]) -> Vec<(&'static str, u64)> {
    let measured: Vec<_> = admin.metrics.counters().collect();
    let value = |name: &str| measured.iter().find(|(known, _)| *known == name).map_or(0, |(_, value)| *value);
    names.iter().map(|name| (*name, value(name))).collect()
}

/// Every summary of upstream, in the order of the catalog.
pub(super) fn summaries(admin: &Admin) -> Vec<NamedSummary<'_>> {
    let measured = admin.metrics.summaries();
    let named = |name: &'static str, advanced: bool| {
        let summary = measured.iter().find(|(known, _)| *known == name).map(|(_, summary)| *summary);
        NamedSummary { name, advanced, summary }
    };
    let basic = BASIC_SUMMARIES.iter().map(|name| named(name, false));
    basic.chain(ADVANCED_SUMMARIES.iter().map(|name| named(name, true))).collect()
}

/// A summary as upstream's default provider names its parts.
fn parts(name: &str, named: &NamedSummary<'_>, found: &mut Vec<(String, Number)>) {
    let summary = named.summary;
    let whole = |value: Option<u64>| Number::of(value.unwrap_or(0));
    let quantile = |q: f64| whole(summary.map(|summary| summary.quantile(q)));
    found.extend([
        (format!("avg_{name}"), Number::Fraction(summary.map_or(0.0, Summary::avg))),
        (format!("min_{name}"), Number::Whole(summary.map_or(0, Summary::min))),
        (format!("max_{name}"), whole(summary.map(Summary::max))),
        (format!("cnt_{name}"), whole(summary.map(Summary::count))),
        (format!("sum_{name}"), whole(summary.map(Summary::sum))),
    ]);
    if named.advanced {
        found.extend([
            (format!("p50_{name}"), quantile(0.5)),
            (format!("p95_{name}"), quantile(0.95)),
            (format!("p99_{name}"), quantile(0.99)),
            (format!("p999_{name}"), quantile(0.999)),
        ]);
    }
}

/// Every number by name, as `mntr` lists it.
pub(super) fn all(admin: &Admin, peer_status: &PeerStatus) -> Vec<(String, Number)> {
    let mut found: Vec<(String, Number)> =
        gauges(admin, peer_status).into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    for (name, values) in quota::by_namespace(&admin.tree()).sets() {
        found.extend(
            values.iter().map(|(namespace, value)| (format!("{namespace}_{name}"), Number::Whole(*value))),
        );
    }
    let exceeded = admin.metrics.over_quota().into_iter();
    found.extend(
        exceeded.map(|(namespace, count)| (format!("{namespace}_{}", quota::EXCEEDED), Number::of(count))),
    );
    found.extend(counters(admin).into_iter().map(|(name, value)| (name.to_owned(), Number::of(value))));
    for summary in summaries(admin) {
        parts(summary.name, &summary, &mut found);
    }
    for (name, set) in admin.metrics.sets() {
        for (key, summary) in set.all() {
            let named = NamedSummary { name, advanced: name == ADVANCED_SET, summary: Some(&summary) };
            parts(&format!("{key}_{name}"), &named, &mut found);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Metrics;

    #[test]
    fn everything_that_is_measured_has_a_place_in_the_catalog() {
        let metrics = Metrics::default();
        for (name, _) in metrics.counters() {
            assert!(COUNTERS.contains(&name) || OWN_COUNTERS.contains(&name), "{name} would never be shown");
        }
        for (name, _) in metrics.summaries() {
            assert!(
                BASIC_SUMMARIES.contains(&name) || ADVANCED_SUMMARIES.contains(&name),
                "{name} would never be shown"
            );
        }
    }

    #[test]
    fn what_is_always_0_is_listed_with_its_reason() {
        let (_, listed) = include_str!("../../../docs/reference/metrics.md")
            .split_once("\n## Always 0\n")
            .expect("the section");
        let metrics = Metrics::default();
        let measured: Vec<&str> = metrics
            .counters()
            .map(|(name, _)| name)
            .chain(metrics.summaries().into_iter().map(|(name, _)| name))
            .collect();
        for name in [COUNTERS, BASIC_SUMMARIES, ADVANCED_SUMMARIES].into_iter().flatten() {
            let reasoned = listed.lines().any(|line| {
                let Some((series, _)) = line.strip_prefix("| ").and_then(|row| row.split_once(" | ")) else {
                    return false;
                };
                series.split(", ").any(|series| series.trim_matches('`') == *name)
            });
            assert_ne!(reasoned, measured.contains(name), "{name}");
        }
    }

    #[test]
    fn a_basic_summary_has_five_parts_and_an_advanced_one_nine() {
        let (summary, mut found) = (Summary::default(), Vec::new());
        summary.record(7);
        let named = |name, advanced, summary| NamedSummary { name, advanced, summary };
        parts("fsynctime", &named("fsynctime", false, Some(&summary)), &mut found);
        assert_eq!((found.len(), &found[0]), (5, &("avg_fsynctime".to_owned(), Number::Fraction(7.0))));
        parts("readlatency", &named("readlatency", true, None), &mut found);
        assert_eq!((found.len(), &found[13]), (14, &("p999_readlatency".to_owned(), Number::Whole(0))));
    }
}
