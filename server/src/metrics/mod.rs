//! The metrics of the process, under the names of upstream (`ServerMetrics`, `ServerStats`).
//!
//! Every series exists from the start and through every change of role, so that none disappears during an election.
//!
//! This folder imports only `clock`, so every other folder may import it.

mod clients;
mod counter;
mod handshakes;
mod longest;
mod queues;
mod sets;
mod summary;
mod transaction_latency;
mod written;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Instant;

use bytes::Bytes;
pub use counter::{BufferStats, Counter};
pub use handshakes::Handshakes;
pub use longest::Longest;
use parking_lot::Mutex;
pub use queues::{CoreQueue, DiskQueue};
pub use sets::{RecentSummaries, SummarySet};
pub use summary::{Histogram, Summary};
use transaction_latency::ServingRole;
pub use transaction_latency::TransactionLatency;
use zk_core::client::CountedOperation;
use zk_core::effect::{Observation, SyncMode};
use zk_core::peer_status::Role;
use zk_core::znode::path::top_of_bytes;
use zk_jute::Zxid;

use crate::clock::millis;

/// Top nodes with a counter of their own. The limit is needed because clients may create any number of them.
pub(crate) const NAMESPACES_MAX: usize = 1000;

/// zxid of the newest commit counted; [`Zxid::NONE`] before the first.
#[derive(Debug)]
struct LastCommit(AtomicI64);

impl Default for LastCommit {
    fn default() -> Self {
        Self(AtomicI64::new(Zxid::NONE.0))
    }
}

/// The start times of the present states of this member.
#[derive(Debug, Default)]
struct Moments {
    looking: Option<Instant>,
    /// Since when this member learns, and whether it is an observer.
    learning: Option<(Instant, bool)>,
    not_serving: Option<Instant>,
    leading: Option<Instant>,
}

/// Everything that is counted. Times are milliseconds, sizes bytes.
#[derive(Debug, Default)]
pub struct Metrics {
    // ServerStats, reset by `srst`.
    pub packets_received: Counter,
    pub packets_sent: Counter,
    pub latency: Summary,
    pub client_response: BufferStats,
    pub fsync_threshold_exceeded: Counter,
    pub longest_step: Longest,
    // Summaries.
    pub fsync_time: Summary,
    pub sync_batch_size: Summary,
    pub snapshot_time: Summary,
    pub restore_time: Summary,
    pub pause_time: Summary,
    pub db_init_time: Summary,
    pub startup_txns_loaded: Summary,
    pub startup_snap_load_time: Summary,
    pub startup_txns_load_time: Summary,
    /// The times that an observer master takes to handle a proposal and a commit of its leader.
    pub om_proposal_time: Summary,
    pub om_commit_time: Summary,
    pub core_queue: CoreQueue,
    pub disk_queue: DiskQueue,
    pub election_time: Summary,
    pub unavailable_time: Summary,
    pub leader_unavailable_time: Summary,
    pub follower_sync_time: Summary,
    pub observer_sync_time: Summary,
    pub transaction_latency: TransactionLatency,
    /// The number of connections that got one watch event, by its kind: created, deleted, data or children changed.
    pub watchers_notified: [Summary; 4],
    pub read_latency: Summary,
    pub update_latency: Summary,
    pub throttle_queue_time: Summary,
    pub token_deficit: Summary,
    // Counters.
    pub looking_count: Counter,
    pub diff_count: Counter,
    pub snap_count: Counter,
    pub commit_count: Counter,
    pub digest_mismatches: Counter,
    pub sessions_expired: Counter,
    pub snapshot_errors: Counter,
    pub snapshots_rate_limited: Counter,
    pub restore_errors: Counter,
    pub restores_rate_limited: Counter,
    pub unrecoverable_errors: Counter,
    pub connection_requests: Counter,
    pub connection_rejected: Counter,
    pub connection_drops: Counter,
    pub connections_expired: Counter,
    pub connections_not_served: Counter,
    pub revalidations: Counter,
    pub watch_bytes: Counter,
    pub throttled_ops: Counter,
    pub throttle_waits: Counter,
    pub stale_requests_dropped: Counter,
    pub large_requests_rejected: Counter,
    pub ensemble_auth_success: Counter,
    pub ensemble_auth_fail: Counter,
    pub ensemble_auth_skip: Counter,
    pub bytes_received: Counter,
    pub response_bytes: Counter,
    /// Answered requests, by [`CountedOperation`].
    operations: [Counter; CountedOperation::ALL.len()],
    pub handshakes: Handshakes,
    /// Client connections without TLS, from other machines and from this one.
    pub plain_remote: Counter,
    pub plain_local: Counter,
    /// Admin connections without TLS, on a port that accepts both.
    pub insecure_admin: Counter,
    pub logged: Counter,
    pub logged_bytes: Counter,
    pub proposal_count: Counter,
    pub learner_proposals: Counter,
    pub learner_commits: Counter,
    /// Transactions committed, in any role.
    pub commits: Counter,
    /// Sessions that learners asked the leader about, because their clients had moved to them.
    pub asked_revalidations: Counter,
    /// Bytes by top node.
    pub read_below: SummarySet,
    pub written_below: SummarySet,
    /// The time until a member has a proposal on its disk, by member.
    pub ack_latency: SummarySet,
    quota_exceeded: Mutex<BTreeMap<String, u64>>,
    /// Sizes of proposals while leading.
    pub proposal_size: BufferStats,
    leading: AtomicBool,
    learning: AtomicBool,
    last_commit: LastCommit,
    moments: Mutex<Moments>,
}

impl Metrics {
    /// Counts an observation of the core.
    pub fn observe(&self, observation: &Observation) {
        match observation {
            Observation::Committed { zxid } => self.committed(*zxid),
            Observation::RoleChanged { role, .. } => self.role_changed(*role),
            Observation::ElectionFinished { .. } => {
                if let Some(began) = self.moments.lock().looking.take() {
                    self.election_time.record(ms_since(began));
                }
            }
            Observation::Synchronizing { mode, .. } => {
                if *mode == SyncMode::Snap { &self.snap_count } else { &self.diff_count }.add(1);
            }
            Observation::Serving { zxid, .. } => {
                // Transactions from the synchronization or from the disk were not committed in this role.
                self.last_commit.0.store(zxid.0, Ordering::Relaxed);
                self.begins_to_serve();
            }
            Observation::DigestMismatch { .. } => self.digest_mismatches.add(1),
            Observation::SessionExpired { .. } => self.sessions_expired.add(1),
            Observation::QuotaExceeded { namespace } => self.quota_exceeded(namespace),
            Observation::Acknowledged { by, zxid } => {
                if let (Some(took), Some(summary)) =
                    (self.transaction_latency.since(*zxid), self.ack_latency.of(&by.to_string()))
                {
                    summary.record(took);
                }
            }
            Observation::LeftRole { .. }
            | Observation::HandOverLogged(_)
            | Observation::EpochAccepted(_)
            | Observation::EpochCurrent(_)
            | Observation::LinkFault { .. }
            | Observation::DiskFault(_)
            | Observation::SlowDisk { .. }
            | Observation::DiskRecovered
            | Observation::SnapshotStarted { .. }
            | Observation::Configured { .. }
            | Observation::Audited(_)
            | Observation::MemoryGuard { .. }
            | Observation::DiskHeadroom(_)
            | Observation::QuorumDiskGuard { .. }
            | Observation::Receiving { .. }
            | Observation::Received
            | Observation::Diverged(_)
            | Observation::LogLine(_) => {}
        }
    }

    fn begins_to_serve(&self) {
        let (leading, learning) =
            (self.leading.load(Ordering::Relaxed), self.learning.load(Ordering::Relaxed));
        let mut moments = self.moments.lock();
        if let Some(began) = moments.not_serving.take() {
            self.unavailable_time.record(ms_since(began));
            if leading {
                self.leader_unavailable_time.record(ms_since(began));
            }
        }
        let (mut role, synced) =
            (if leading { ServingRole::Leader } else { ServingRole::Standalone }, moments.learning.take());
        if let Some((began, observes)) = synced {
            role = if observes { ServingRole::Observer } else { ServingRole::Follower };
            let time = if observes { &self.observer_sync_time } else { &self.follower_sync_time };
            time.record(ms_since(began));
        }
        // A learner may report again that it serves, which does not begin a new role.
        if synced.is_some() || !learning {
            self.transaction_latency.begin(role);
        }
    }

    /// One transaction goes to the log: a proposal of this leader, or one that a learner received.
    pub fn appended(&self, transaction: &Bytes) {
        let bytes = transaction.len();
        self.logged.add(1);
        self.logged_bytes.add(bytes as u64);
        if let Some((header, _)) = written::header(transaction) {
            self.transaction_latency.logged(header.zxid, header.time);
        }
        if self.leading.load(Ordering::Relaxed) {
            self.proposal_count.add(1);
            self.proposal_size.set(bytes);
        } else if self.learning.load(Ordering::Relaxed) {
            self.learner_proposals.add(1);
        }
    }

    /// The core takes `count` requests of clients, which waited for `waited_ms`.
    pub fn requests_taken(&self, count: usize, waited_ms: u64) {
        self.core_queue.leave(count, waited_ms, self.learning.load(Ordering::Relaxed));
    }

    /// A transaction is written to the log. `recent_summaries` belongs to the writing thread.
    pub fn written(&self, transaction: &Bytes, recent_summaries: &mut RecentSummaries) {
        let mut each = |path: &[u8], data: usize| {
            if !path.starts_with(b"/") {
                return;
            }
            let Some(namespace) = top_of_bytes(path) else { return };
            if let Some(summary) = recent_summaries.of(&self.written_below, namespace) {
                summary.record((path.len() + data) as u64);
            }
        };
        // Bytes that are not a transaction are refused elsewhere.
        let _ = written::written(transaction, &mut each);
    }

    /// The sets of summaries, by name.
    pub fn sets(&self) -> [(&'static str, &SummarySet); 3] {
        [
            ("ack_latency", &self.ack_latency),
            ("read_per_namespace", &self.read_below),
            ("write_per_namespace", &self.written_below),
        ]
    }

    /// Frees the series of top nodes that no longer exist. Does not return.
    pub async fn forget_deleted_names(self: Arc<Self>, shared: Arc<zk_core::Shared>) {
        loop {
            tokio::time::sleep(std::time::Duration::from_secs(30)).await;
            let tree = shared.tree.read().clone();
            let stays = |name: &str| !shared.is_serving() || tree.node(&format!("/{name}")).is_some();
            [&self.read_below, &self.written_below].into_iter().for_each(|set| set.retain(stays));
            self.quota_exceeded.lock().retain(|name, _| stays(name));
        }
    }

    fn quota_exceeded(&self, namespace: &str) {
        let mut found = self.quota_exceeded.lock();
        if let Some(count) = found.get_mut(namespace) {
            *count += 1;
        } else if found.len() < NAMESPACES_MAX {
            found.insert(namespace.to_owned(), 1);
        }
    }

    /// Writes refused because of a quota, by the first element of their paths.
    pub fn over_quota(&self) -> BTreeMap<String, u64> {
        self.quota_exceeded.lock().clone()
    }

    /// Counts commits. The core reports only the last zxid of a batch. Within an epoch, the difference of the
    /// counters is the number of commits.
    fn committed(&self, zxid: Zxid) {
        let previous = Zxid(self.last_commit.0.swap(zxid.0, Ordering::Relaxed));
        self.transaction_latency.committed(zxid);
        let counter = u64::from(zxid.counter());
        let count = if previous == Zxid::NONE {
            // The first commit of this process: the number before it is unknown.
            1
        } else if previous.epoch() == zxid.epoch() {
            counter.saturating_sub(u64::from(previous.counter()))
        } else {
            counter
        };
        self.commits.add(count);
        // As upstream, a leader counts the transactions that it commits (`Leader.commit`), and a learner the commits
        // that it receives.
        if self.leading.load(Ordering::Relaxed) {
            self.commit_count.add(count);
        } else if self.learning.load(Ordering::Relaxed) {
            self.learner_commits.add(count);
        }
    }

    fn role_changed(&self, role: Role) {
        let now = Instant::now();
        let learning = role == Role::Following || role == Role::Observing;
        self.leading.store(role == Role::Leading, Ordering::Relaxed);
        self.learning.store(learning, Ordering::Relaxed);
        let mut moments = self.moments.lock();
        moments.leading = (role == Role::Leading).then_some(now);
        moments.learning = learning.then_some((now, role == Role::Observing));
        // A standalone server reports that it serves before it reports its role.
        if role != Role::Standalone {
            self.transaction_latency.begin(ServingRole::NotServing);
        }
        if role == Role::Looking {
            self.looking_count.add(1);
            moments.looking.get_or_insert(now);
            moments.not_serving.get_or_insert(now);
        }
    }

    /// Milliseconds since this member became the leader; 0 if it is not.
    pub fn leader_uptime_ms(&self) -> u64 {
        self.moments.lock().leading.map_or(0, ms_since)
    }

    /// Resets what upstream's `ServerStats.reset` resets for `srst`. That includes all counters and summaries of
    /// `mntr`, unless they are `scraped`: the Prometheus provider of upstream does not reset them.
    pub fn reset_server_stats(&self, scraped: bool) {
        if !scraped {
            self.registered().into_iter().for_each(|(_, counter)| counter.reset());
            self.summaries().into_iter().for_each(|(_, summary)| summary.reset());
            self.sets().into_iter().for_each(|(_, set)| set.reset());
            self.quota_exceeded.lock().clear();
        }
        self.packets_received.reset();
        self.packets_sent.reset();
        self.latency.reset();
        self.client_response.reset();
        self.proposal_size.reset();
        self.longest_step.reset();
    }

    /// Summaries with quantiles, by name.
    pub fn summaries(&self) -> [(&'static str, &Summary); 37] {
        let [created, deleted, changed, children] = &self.watchers_notified;
        [
            ("node_created_watch_count", created),
            ("node_deleted_watch_count", deleted),
            ("node_changed_watch_count", changed),
            ("node_children_watch_count", children),
            ("proposal_latency", &self.transaction_latency.proposal),
            ("quorum_ack_latency", &self.transaction_latency.quorum_ack),
            ("commit_propagation_latency", &self.transaction_latency.commit),
            ("propagation_latency", &self.transaction_latency.applied),
            ("leader_unavailable_time", &self.leader_unavailable_time),
            ("follower_sync_time", &self.follower_sync_time),
            ("observer_sync_time", &self.observer_sync_time),
            ("fsynctime", &self.fsync_time),
            ("sync_processor_batch_size", &self.sync_batch_size),
            ("snapshottime", &self.snapshot_time),
            ("restore_time", &self.restore_time),
            ("jvm_pause_time_ms", &self.pause_time),
            ("dbinittime", &self.db_init_time),
            ("startup_txns_loaded", &self.startup_txns_loaded),
            ("startup_snap_load_time", &self.startup_snap_load_time),
            ("startup_txns_load_time", &self.startup_txns_load_time),
            ("om_proposal_process_time_ms", &self.om_proposal_time),
            ("om_commit_process_time_ms", &self.om_commit_time),
            ("prep_processor_queue_size", &self.core_queue.size),
            ("prep_processor_queue_time_ms", &self.core_queue.time),
            ("learner_request_processor_queue_size", &self.core_queue.learner_size),
            ("sync_processor_queue_size", &self.disk_queue.size),
            ("sync_processor_queue_time_ms", &self.disk_queue.time),
            ("sync_process_time", &self.disk_queue.process),
            ("sync_processor_queue_flush_time_ms", &self.disk_queue.flush),
            ("sync_processor_queue_and_flush_time_ms", &self.disk_queue.whole),
            ("proposal_ack_creation_latency", &self.transaction_latency.durable),
            ("election_time", &self.election_time),
            ("unavailable_time", &self.unavailable_time),
            ("readlatency", &self.read_latency),
            ("updatelatency", &self.update_latency),
            ("request_throttle_queue_time_ms", &self.throttle_queue_time),
            ("connection_token_deficit", &self.token_deficit),
        ]
    }

    /// Counters by name.
    pub fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
        // Upstream has this counter in `ServerStats`, and never resets it.
        let own = [("fsync_threshold_exceed_count", &self.fsync_threshold_exceeded)];
        self.registered().into_iter().chain(own).map(|(name, counter)| (name, counter.get()))
    }

    /// Upstream's series `op_count_*`: the answered requests of each operation, and their total.
    pub fn operation_counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let each =
            CountedOperation::ALL.map(|(operation, name)| (name, self.operations[operation as usize].get()));
        let total = each.iter().map(|(_, count)| count).sum();
        each.into_iter().chain([("op_count_total", total)])
    }

    /// The counters that upstream has in its registry (`ServerMetrics`).
    fn registered(&self) -> [(&'static str, &Counter); 37] {
        [
            ("unsuccessful_handshake", &self.handshakes.failed),
            ("tls_handshake_exceeded", &self.handshakes.exceeded),
            ("insecure_admin_count", &self.insecure_admin),
            ("prep_processor_request_queued", &self.core_queue.queued),
            ("sync_processor_request_queued", &self.logged),
            ("request_commit_queued", &self.commits),
            ("revalidate_count", &self.asked_revalidations),
            ("looking_count", &self.looking_count),
            ("diff_count", &self.diff_count),
            ("snap_count", &self.snap_count),
            ("commit_count", &self.commit_count),
            ("digest_mismatches_count", &self.digest_mismatches),
            ("stale_sessions_expired", &self.sessions_expired),
            ("snapshot_error_count", &self.snapshot_errors),
            ("snapshot_rate_limited_count", &self.snapshots_rate_limited),
            ("restore_error_count", &self.restore_errors),
            ("restore_rate_limited_count", &self.restores_rate_limited),
            ("unrecoverable_error_count", &self.unrecoverable_errors),
            ("connection_request_count", &self.connection_requests),
            ("connection_rejected", &self.connection_rejected),
            ("connection_drop_count", &self.connection_drops),
            ("sessionless_connections_expired", &self.connections_expired),
            ("cnxn_closed_without_zk_server_running", &self.connections_not_served),
            ("connection_revalidate_count", &self.revalidations),
            ("watch_bytes", &self.watch_bytes),
            ("throttled_ops", &self.throttled_ops),
            ("request_throttle_wait_count", &self.throttle_waits),
            ("stale_requests_dropped", &self.stale_requests_dropped),
            ("large_requests_rejected", &self.large_requests_rejected),
            ("ensemble_auth_success", &self.ensemble_auth_success),
            ("ensemble_auth_fail", &self.ensemble_auth_fail),
            ("ensemble_auth_skip", &self.ensemble_auth_skip),
            ("bytes_received_count", &self.bytes_received),
            ("response_bytes", &self.response_bytes),
            ("proposal_count", &self.proposal_count),
            ("learner_proposal_received_count", &self.learner_proposals),
            ("learner_commit_received_count", &self.learner_commits),
        ]
    }
}

fn ms_since(began: Instant) -> u64 {
    millis(began.elapsed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commits_reported_by_batch_are_counted_one_by_one_also_across_epochs() {
        let metrics = Metrics::default();
        let commit = |raw| metrics.observe(&Observation::Committed { zxid: Zxid(raw) });
        let role = |role| {
            metrics.observe(&Observation::RoleChanged { role, epoch: zk_jute::Epoch::new(1), leader: None })
        };
        let serving =
            |raw| metrics.observe(&Observation::Serving { epoch: zk_jute::Epoch::new(1), zxid: Zxid(raw) });
        role(Role::Leading);
        serving(0x1_0000_0900);
        commit(0x1_0000_0903);
        commit(0x1_0000_0904);
        commit(0x2_0000_0005);
        assert_eq!((metrics.commit_count.get(), metrics.learner_commits.get()), (9, 0));
        role(Role::Following);
        commit(0x2_0000_0007);
        assert_eq!((metrics.commit_count.get(), metrics.learner_commits.get()), (9, 2));
        role(Role::Standalone);
        commit(0x2_0000_0009);
        assert_eq!((metrics.commit_count.get(), metrics.learner_commits.get()), (9, 2));
    }

    #[test]
    fn what_is_appended_is_a_proposal_of_the_leader_or_one_received_by_a_learner() {
        let metrics = Metrics::default();
        let role = |role| {
            metrics.observe(&Observation::RoleChanged { role, epoch: zk_jute::Epoch::new(1), leader: None })
        };
        let appended = |bytes: usize| metrics.appended(&vec![0; bytes].into());
        appended(10);
        role(Role::Leading);
        appended(30);
        appended(20);
        role(Role::Observing);
        appended(40);
        assert_eq!((metrics.proposal_count.get(), metrics.learner_proposals.get()), (2, 1));
        assert_eq!(metrics.proposal_size.get(), (20, 20, 30));
    }
}
