//! The operator's metrics, for Prometheus and the status page.
//!
//! The metrics of the controller have the names of controller-runtime, so existing dashboards work. The data of
//! ensembles comes from the last reconcile and is formatted for each request. So a deleted ensemble leaves no metrics
//! behind.

mod ensembles;
mod labels;
mod resyncs;

use std::fmt;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use zk_crd::ZkEnsemble;
use zk_plan::{MemberId, ServerStatus};

use self::ensembles::{EnsembleSeries, Ensembles};
pub use self::labels::Name;
use self::labels::{Labels, labels};
use self::resyncs::Resyncs;
use crate::watches::Watches;

/// Label of the controller in its own metrics.
const CONTROLLER: &str = "zkensemble";

/// All metrics of the process.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    reconciles: Family<Labels, Counter>,
    errors: Family<Labels, Counter>,
    seconds: Family<Labels, Histogram>,
    active: Family<Labels, Gauge>,
    depth: Family<Labels, Gauge>,
    leading: Family<Labels, Gauge>,
    steps: Family<Labels, Counter>,
    overruns: Family<Labels, Counter>,
    resyncs: Resyncs,
    ensembles: std::sync::Arc<Ensembles>,
    /// The state of the operator's watches.
    pub watches: std::sync::Arc<Watches>,
    /// When the last reconcile ended.
    last_end: Mutex<Option<Instant>>,
}

/// The result of a reconcile of one ensemble.
#[derive(Debug)]
pub struct ReconcileSummary {
    /// The resource with the status of this reconcile, whether or not that was published.
    pub ensemble: ZkEnsemble,
    /// The server status that each member reported.
    pub server_status: Vec<(MemberId, Option<ServerStatus>)>,
    /// Kinds of the steps that were carried out.
    pub steps: Vec<&'static str>,
    /// Time until the next reconcile.
    pub again: Duration,
}

fn controller() -> Labels {
    vec![("controller", CONTROLLER.to_owned())]
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::default();
        let metrics = Self {
            reconciles: Family::default(),
            errors: Family::default(),
            seconds: Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.005, 2.0, 14))),
            active: Family::default(),
            depth: Family::default(),
            leading: Family::default(),
            steps: Family::default(),
            overruns: Family::default(),
            resyncs: Resyncs::default(),
            ensembles: std::sync::Arc::default(),
            watches: std::sync::Arc::default(),
            last_end: Mutex::default(),
            registry: Registry::default(),
        };
        let m = &metrics;
        registry.register(
            "controller_runtime_reconcile",
            "Reconciles of ensembles, by result",
            m.reconciles.clone(),
        );
        registry.register("controller_runtime_reconcile_errors", "Reconciles that failed", m.errors.clone());
        registry.register(
            "controller_runtime_reconcile_time_seconds",
            "How long reconciles took",
            m.seconds.clone(),
        );
        registry.register("controller_runtime_active_workers", "Reconciles under way", m.active.clone());
        registry.register("workqueue_depth", "Ensembles whose next reconcile is overdue", m.depth.clone());
        registry.register("leader_election_master_status", "1 while this replica leads", m.leading.clone());
        registry.register("zk_ensemble_steps", "Steps carried out, by kind", m.steps.clone());
        registry.register(
            "zk_ensemble_drain_overruns",
            "Members killed before they had drained",
            m.overruns.clone(),
        );
        registry.register(
            "zk_ensemble_resyncs",
            "Times a member gave up its data for the leader's, by how that ended",
            m.resyncs.ended(),
        );
        registry.register_collector(Box::new(m.ensembles.clone()));
        registry.register_collector(Box::new(m.watches.clone()));
        Self { registry, ..metrics }
    }
}

fn lease_labels() -> Vec<(&'static str, String)> {
    vec![("name", "zk-operator".to_owned())]
}

impl Metrics {
    /// All metrics in Prometheus' text format.
    ///
    /// # Errors
    /// Never: writing to a String cannot fail.
    pub fn text(&self) -> Result<String, fmt::Error> {
        let now = Instant::now();
        let late =
            self.ensembles.0.lock().values().filter(|known| known.due + Duration::from_secs(1) < now).count();
        self.depth
            .get_or_create(&vec![("name", CONTROLLER.to_owned())])
            .set(i64::try_from(late).unwrap_or(i64::MAX));
        let mut text = String::new();
        prometheus_text::encode(&mut text, &self.registry)?;
        Ok(text)
    }

    /// Whether ensembles are waiting for their next reconcile, and no reconcile has ended for `limit`, successfully or not.
    #[must_use]
    pub fn stuck(&self, limit: Duration) -> bool {
        let long_ago = |time: Instant| time.elapsed() > limit;
        let late = self.ensembles.0.lock().values().any(|known| long_ago(known.due));
        late && self.last_end.lock().is_none_or(long_ago)
    }

    /// Sets whether this replica leads.
    pub fn leads(&self, leads: bool) {
        self.leading.get_or_create(&lease_labels()).set(leads.into());
    }

    /// Whether this process has the lease.
    #[must_use]
    pub fn is_leading(&self) -> bool {
        self.leading.get(&lease_labels()).is_some_and(|gauge| gauge.get() == 1)
    }

    /// Records the start of a reconcile. The reconcile counts as active until the returned value is dropped.
    #[must_use]
    pub fn reconcile(&self) -> ActiveReconcile<'_> {
        self.active.get_or_create(&controller()).inc();
        ActiveReconcile { metrics: self, began: Instant::now() }
    }

    /// Records the result of a reconcile.
    pub fn found(&self, finding: ReconcileSummary) {
        let ReconcileSummary { ensemble, server_status, steps, again } = finding;
        let name = (ensemble.metadata.namespace.clone().unwrap_or_default(), ensemble.name().to_owned());
        for step in steps {
            self.steps.get_or_create(&labels(&name, Some(("step", step)))).inc();
        }
        // Prometheus can compute a rate only if it has seen the value zero.
        let _ = self.overruns.get_or_create(&labels(&name, None));
        let status = ensemble.status.clone().unwrap_or_default();
        let server_status =
            server_status.into_iter().filter_map(|(id, server_status)| Some((id, server_status?))).collect();
        self.resyncs.record(&name, &server_status);
        self.ensembles
            .0
            .lock()
            .insert(name, EnsembleSeries { ensemble, status, server_status, due: Instant::now() + again });
    }

    /// How many ensembles have had a reconcile, in all namespaces.
    pub fn ensemble_count(&self) -> usize {
        self.ensembles.0.lock().len()
    }

    /// All ensembles, with the results of their last reconcile.
    #[must_use]
    pub fn ensembles(&self) -> Vec<ZkEnsemble> {
        self.ensembles.0.lock().values().map(|known| known.ensemble.clone()).collect()
    }

    /// Counts a member of `name` that was killed before its drain had ended.
    pub fn drain_overran(&self, name: &Name) {
        self.overruns.get_or_create(&labels(name, None)).inc();
    }

    /// Forgets a deleted ensemble.
    pub fn forget(&self, name: &Name) {
        self.ensembles.0.lock().remove(name);
        self.overruns.remove(&labels(name, None));
        self.resyncs.forget(name);
    }
}

/// An active reconcile.
pub struct ActiveReconcile<'a> {
    metrics: &'a Metrics,
    began: Instant,
}

impl ActiveReconcile<'_> {
    /// Records whether the reconcile was successful.
    pub fn ended(self, well: bool) {
        // The value is that of controller-runtime: every successful reconcile asks for a next one.
        let result = if well { "requeue_after" } else { "error" };
        let labels = vec![("controller", CONTROLLER.to_owned()), ("result", result.to_owned())];
        self.metrics.reconciles.get_or_create(&labels).inc();
        if !well {
            self.metrics.errors.get_or_create(&controller()).inc();
        }
    }
}

impl Drop for ActiveReconcile<'_> {
    fn drop(&mut self) {
        *self.metrics.last_end.lock() = Some(Instant::now());
        self.metrics.active.get_or_create(&controller()).dec();
        self.metrics.seconds.get_or_create(&controller()).observe(self.began.elapsed().as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use zk_plan::{MemoryStatus, Role};

    use super::*;

    /// An ensemble of three members. One answers, and one has no pod.
    fn finding() -> ReconcileSummary {
        let text = "{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: { name: zoo, namespace: n }, spec: {},
            status: { replicas: 2, synced: 2, members: [{ id: 1, name: zoo-0, lag: 0 }, { id: 2, name: zoo-1, oomKilledAt: 1970-01-01T00:01:00Z }, { id: 3, name: zoo-2 }],
                conditions: [{ type: Ready, status: 'False', reason: R, message: '', lastTransitionTime: 2026-01-01T00:00:00Z }] } }";
        let server_status = ServerStatus {
            role: Role::Leader,
            disk_free_bytes: 1,
            disk_total_bytes: 2,
            memory: MemoryStatus { limit_bytes: 9, data_bytes: 4, data_max_bytes: 5, full: true },
            ..ServerStatus::default()
        };
        ReconcileSummary {
            ensemble: zk_crd::strict::sample(text).expect("an ensemble"),
            server_status: vec![(MemberId(1), Some(server_status)), (MemberId(2), None)],
            steps: vec!["restart"],
            again: Duration::ZERO,
        }
    }

    #[test]
    fn an_ensemble_is_told_of_by_the_names_agreed_on_until_it_is_gone() {
        let metrics = Metrics::default();
        metrics.found(finding());
        metrics.reconcile().ended(false);
        let text = metrics.text().expect("text");
        for line in [
            "zk_ensemble_voters{namespace=\"n\",ensemble=\"zoo\"} 3",
            "zk_ensemble_synced_voters{namespace=\"n\",ensemble=\"zoo\"} 2",
            "zk_ensemble_member_up{namespace=\"n\",ensemble=\"zoo\",member=\"1\",pod=\"zoo-0\"} 1",
            "zk_ensemble_member_up{namespace=\"n\",ensemble=\"zoo\",member=\"3\",pod=\"zoo-2\"} 0",
            "zk_ensemble_member_memory_limit_bytes{namespace=\"n\",ensemble=\"zoo\",member=\"1\",pod=\"zoo-0\"} 9",
            "zk_ensemble_member_memory_data_bytes{namespace=\"n\",ensemble=\"zoo\",member=\"1\",pod=\"zoo-0\"} 4",
            "zk_ensemble_member_memory_data_max_bytes{namespace=\"n\",ensemble=\"zoo\",member=\"1\",pod=\"zoo-0\"} 5",
            "zk_ensemble_member_oom_killed_timestamp_seconds{namespace=\"n\",ensemble=\"zoo\",member=\"2\",pod=\"zoo-1\"} 60",
            "zk_ensemble_writes_refused{namespace=\"n\",ensemble=\"zoo\",resource=\"memory\"} 1",
            "zk_ensemble_writes_refused{namespace=\"n\",ensemble=\"zoo\",resource=\"disk\"} 0",
            "zk_ensemble_steps_total{namespace=\"n\",ensemble=\"zoo\",step=\"restart\"} 1",
            "controller_runtime_reconcile_total{controller=\"zkensemble\",result=\"error\"} 1",
            "controller_runtime_reconcile_errors_total{controller=\"zkensemble\"} 1",
        ] {
            assert!(text.lines().any(|found| found.starts_with(line)), "{line} is not in\n{text}");
        }
        metrics.forget(&("n".to_owned(), "zoo".to_owned()));
        let text = metrics.text().expect("text");
        assert!(!text.contains("zk_ensemble_voters{"), "{text}");
    }

    /// The words in `text` that begin like a metric of the operator.
    fn named(text: &str) -> BTreeSet<&str> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let ours = ["zk_ensemble_", "controller_runtime_", "workqueue_", "leader_election_", "zk_operator_"];
        words
            .filter(|word| ours.iter().any(|start| word.len() > start.len() && word.starts_with(start)))
            .collect()
    }

    #[test]
    fn each_metric_has_its_row_in_the_documentation() {
        let metrics = Metrics::default();
        metrics.leads(true);
        metrics.found(finding());
        metrics.reconcile().ended(false);
        let text = metrics.text().expect("text");
        let rows = include_str!("../../../docs/reference/metrics.md");
        let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
        let missing: Vec<_> = types.filter(|name| !rows.contains(&format!("`{name}`"))).collect();
        assert!(missing.is_empty(), "{missing:?} have no row in docs/reference/metrics.md");
    }

    #[test]
    fn alerts_and_the_dashboard_name_only_what_is_exported() {
        let metrics = Metrics::default();
        metrics.leads(true);
        metrics.found(finding());
        metrics.reconcile().ended(false);
        let text = metrics.text().expect("text");
        let exported = named(&text);
        for file in [
            include_str!("../../../charts/zk-operator/files/alerts.yaml"),
            include_str!("../../../charts/zk-operator/files/dashboard.json"),
        ] {
            let missing: Vec<_> = named(file).into_iter().filter(|name| !exported.contains(name)).collect();
            assert!(missing.is_empty(), "{missing:?} are not in\n{text}");
        }
    }
}
