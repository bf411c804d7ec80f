//! The operator's metrics, for Prometheus and the status page.
//!
//! The metrics of the controller have the names of controller-runtime, so existing dashboards work. The data of
//! ensembles comes from the last pass and is formatted for each request. So a deleted ensemble leaves no metrics
//! behind.

mod labels;
mod resyncs;

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use zk_crd::{BackupStatus, ConditionExt as _, ZkEnsemble, ZkEnsembleStatus};
use zk_plan::{DiskState, MemberFacts, MemberId, Phase};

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
    /// When the last pass ended.
    last_end: Mutex<Option<Instant>>,
}

/// The results of the last pass over each ensemble.
#[derive(Debug, Default)]
struct Ensembles(Mutex<BTreeMap<Name, Known>>);

/// The result of a pass over one ensemble.
#[derive(Debug)]
pub struct Finding {
    /// The resource with the status of this pass, whether or not that was published.
    pub ensemble: ZkEnsemble,
    /// The facts that members reported.
    pub facts: Vec<(MemberId, Option<MemberFacts>)>,
    /// Kinds of the steps that were carried out.
    pub steps: Vec<&'static str>,
    /// Time until the next pass.
    pub again: Duration,
}

#[derive(Debug)]
struct Known {
    ensemble: ZkEnsemble,
    status: ZkEnsembleStatus,
    facts: BTreeMap<MemberId, MemberFacts>,
    /// When the next pass is due.
    due: Instant,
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
            "Passes over ensembles, by result",
            m.reconciles.clone(),
        );
        registry.register("controller_runtime_reconcile_errors", "Passes that failed", m.errors.clone());
        registry.register(
            "controller_runtime_reconcile_time_seconds",
            "How long passes took",
            m.seconds.clone(),
        );
        registry.register("controller_runtime_active_workers", "Passes under way", m.active.clone());
        registry.register("workqueue_depth", "Ensembles whose next pass is overdue", m.depth.clone());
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

    /// Whether ensembles are waiting for their next pass, and no pass has ended for `limit`, successfully or not.
    #[must_use]
    pub fn stuck(&self, limit: Duration) -> bool {
        let long_ago = |time: Instant| time.elapsed() > limit;
        let late = self.ensembles.0.lock().values().any(|known| long_ago(known.due));
        late && self.last_end.lock().is_none_or(long_ago)
    }

    /// Sets whether this replica leads.
    pub fn leads(&self, leads: bool) {
        self.leading.get_or_create(&vec![("name", "zk-operator".to_owned())]).set(leads.into());
    }

    /// Records the start of a pass. The pass counts as active until the returned value is dropped.
    #[must_use]
    pub fn pass(&self) -> Pass<'_> {
        self.active.get_or_create(&controller()).inc();
        Pass { metrics: self, began: Instant::now() }
    }

    /// Records the result of a pass.
    pub fn found(&self, finding: Finding) {
        let Finding { ensemble, facts, steps, again } = finding;
        let name = (ensemble.metadata.namespace.clone().unwrap_or_default(), ensemble.name().to_owned());
        for step in steps {
            self.steps.get_or_create(&labels(&name, Some(("step", step)))).inc();
        }
        // Prometheus can compute a rate only if it has seen the value zero.
        let _ = self.overruns.get_or_create(&labels(&name, None));
        let status = ensemble.status.clone().unwrap_or_default();
        let facts = facts.into_iter().filter_map(|(id, facts)| Some((id, facts?))).collect();
        self.resyncs.note(&name, &facts);
        self.ensembles.0.lock().insert(name, Known { ensemble, status, facts, due: Instant::now() + again });
    }

    /// How many ensembles have had a pass, in all namespaces.
    pub fn ensemble_count(&self) -> usize {
        self.ensembles.0.lock().len()
    }

    /// All ensembles, with the results of their last pass.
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

/// An active pass.
pub struct Pass<'a> {
    metrics: &'a Metrics,
    began: Instant,
}

impl Pass<'_> {
    /// Records whether the pass was successful.
    pub fn ended(self, well: bool) {
        // The value is that of controller-runtime: every successful pass asks for a next one.
        let result = if well { "requeue_after" } else { "error" };
        let labels = vec![("controller", CONTROLLER.to_owned()), ("result", result.to_owned())];
        self.metrics.reconciles.get_or_create(&labels).inc();
        if !well {
            self.metrics.errors.get_or_create(&controller()).inc();
        }
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        *self.metrics.last_end.lock() = Some(Instant::now());
        self.metrics.active.get_or_create(&controller()).dec();
        self.metrics.seconds.get_or_create(&controller()).observe(self.began.elapsed().as_secs_f64());
    }
}

/// Samples of one metric: labels in addition to those of the ensemble, and the value.
type Samples = Vec<(Labels, f64)>;

/// A metric of ensembles.
struct Shown {
    name: &'static str,
    help: &'static str,
    samples: fn(&Known) -> Samples,
}

/// The metrics that a hibernating ensemble has.
const HIBERNATING: [&str; 2] = ["zk_ensemble_rollout_phase", "zk_ensemble_writes_lost"];

const SHOWN: &[Shown] = &[
    Shown {
        name: "zk_ensemble_condition",
        help: "Conditions of the resource: 1 true, 0 false, -1 unknown",
        samples: conditions,
    },
    Shown {
        name: "zk_ensemble_voters",
        help: "Voters of the present configuration, running or not",
        samples: |known| one(known.voters()),
    },
    Shown {
        name: "zk_ensemble_synced_voters",
        help: "Voters in sync with the leader, itself included",
        samples: |known| one(known.status.synced),
    },
    Shown {
        name: "zk_ensemble_leaders",
        help: "Members that say they lead",
        samples: |known| one(known.facts.values().filter(|facts| facts.leads()).count()),
    },
    Shown {
        name: "zk_ensemble_divergent_members",
        help: "Members whose data differs from that of a majority",
        samples: |known| one(known.status.divergent),
    },
    Shown {
        name: "zk_ensemble_writes_lost",
        help: "1 from a loss of committed writes until a user acknowledges it",
        samples: |known| one(i32::from(known.status.lost_writes.is_some())),
    },
    Shown { name: "zk_ensemble_rollout_phase", help: "1 for the rollout's present phase", samples: phases },
    Shown { name: "zk_ensemble_member_up", help: "Whether the member answers", samples: ups },
    Shown { name: "zk_ensemble_member_lag_zxids", help: "Transactions behind the leader", samples: lags },
    Shown {
        name: "zk_ensemble_member_disk_free_bytes",
        help: "Free bytes of the data disk",
        samples: |known| known.each(|facts| facts.disk_free_bytes.map(float)),
    },
    Shown {
        name: "zk_ensemble_member_disk_total_bytes",
        help: "Size of the data disk",
        samples: |known| known.each(|facts| facts.disk_total_bytes.map(float)),
    },
    Shown {
        name: "zk_ensemble_member_memory_limit_bytes",
        help: "Memory that the member may use",
        samples: |known| known.each(|facts| Some(float(facts.memory?.limit_bytes))),
    },
    Shown {
        name: "zk_ensemble_member_memory_data_bytes",
        help: "Memory that its znodes and sessions take",
        samples: |known| known.each(|facts| Some(float(facts.memory?.data_bytes))),
    },
    Shown {
        name: "zk_ensemble_member_memory_data_max_bytes",
        help: "Size of the data from which the leader refuses more",
        samples: |known| known.each(|facts| Some(float(facts.memory?.data_max_bytes))),
    },
    Shown {
        name: "zk_ensemble_member_oom_killed_timestamp_seconds",
        help: "When the member last ended, if it was killed for lack of memory",
        samples: |known| times(known, |row| &row.oom_killed_at),
    },
    Shown {
        name: "zk_ensemble_member_diverged_timestamp_seconds",
        help: "When the member was last seen with wrong data",
        samples: |known| times(known, |row| &row.diverged_at),
    },
    Shown {
        name: "zk_ensemble_member_kept_histories",
        help: "Directories with a history that its leader never had",
        samples: |known| known.each(|facts| Some(float(facts.kept_histories.as_ref()?.len() as u64))),
    },
    Shown {
        name: "zk_ensemble_writes_refused",
        help: "1 while the leader refuses writes that add data, by the resource that is full",
        samples: refusals,
    },
    Shown {
        name: "zk_ensemble_member_epoch_files_healthy",
        help: "Whether the epoch files are readable and agree with memory",
        samples: |known| known.each(|facts| Some(f64::from(facts.epoch_trouble().is_none()))),
    },
    Shown {
        name: "zk_ensemble_member_digest_mismatches",
        help: "Digests from a leader that were not the member's own, since its process started",
        samples: |known| known.each(|facts| Some(float(facts.digest_mismatches))),
    },
    Shown {
        name: "zk_ensemble_backup_first_recoverable_timestamp_seconds",
        help: "Start of the time range that can be restored",
        samples: |known| known.backup_time(|backup| backup.first_recoverability_point.as_ref()),
    },
    Shown {
        name: "zk_ensemble_backup_gap_timestamp_seconds",
        help: "When the operator learned of the last gap in the backups",
        samples: |known| known.backup_time(|backup| backup.gap_time.as_ref()),
    },
    Shown {
        name: "zk_ensemble_backup_damaged",
        help: "Kept backups that are damaged or deleted",
        samples: |known| known.backup(|backup| backup.damaged_backups.into()),
    },
    Shown {
        name: "zk_ensemble_backup_retention_failing",
        help: "1 if expired backups cannot be deleted",
        samples: |known| known.backup(|backup| backup.retention_error.is_some().into()),
    },
    Shown {
        name: "zk_ensemble_backup_clock_wrong",
        help: "1 if the clocks of the agent and the leader differ",
        samples: |known| known.backup(|backup| backup.clock_error.is_some().into()),
    },
    Shown {
        name: "zk_ensemble_backup_last_archived_timestamp_seconds",
        help: "When the backup last had all transactions",
        samples: |known| known.backup_time(|backup| backup.last_archived_time.as_ref()),
    },
    Shown {
        name: "zk_ensemble_backup_last_success_timestamp_seconds",
        help: "Time of the newest verified snapshot",
        samples: |known| known.backup_time(|backup| backup.last_successful_backup.as_ref()),
    },
    Shown {
        name: "zk_ensemble_backup_last_verified_timestamp_seconds",
        help: "When a replay last gave the digest of the members",
        samples: |known| known.backup_time(|backup| Some(&backup.last_verification.as_ref()?.time)),
    },
    Shown {
        name: "zk_ensemble_backup_next_timestamp_seconds",
        help: "When the next snapshot is due",
        samples: |known| known.backup_time(|backup| backup.next_schedule_time.as_ref()),
    },
];

impl Known {
    /// No sample without `spec.backup`.
    fn backup(&self, value: impl Fn(&BackupStatus) -> i64) -> Samples {
        self.status.backup.iter().flat_map(|backup| one(value(backup))).collect()
    }

    /// 0 for what has never happened.
    fn backup_time(&self, time: fn(&BackupStatus) -> Option<&Time>) -> Samples {
        self.backup(|backup| time(backup).map_or(0, |time| time.0.as_second()))
    }

    /// The number of voters that members report. While no member answers, the number in the resource.
    fn voters(&self) -> usize {
        let told = self.facts.values().map(|facts| facts.voters.len()).max().filter(|count| *count > 0);
        told.unwrap_or_else(|| usize::try_from(self.ensemble.spec.replicas).unwrap_or_default())
    }

    fn each(&self, value: impl Fn(&MemberFacts) -> Option<f64>) -> Samples {
        self.facts.iter().filter_map(|(id, facts)| Some((member(*id), value(facts)?))).collect()
    }
}

/// The values are far below 2^53, up to which a float is exact.
#[expect(clippy::cast_precision_loss, reason = "a sample is a float")]
fn float(value: u64) -> f64 {
    value as f64
}

fn one<N: TryInto<u64>>(value: N) -> Samples {
    vec![(Labels::new(), float(value.try_into().unwrap_or_default()))]
}

fn member(id: MemberId) -> Labels {
    vec![("member", id.to_string())]
}

fn conditions(known: &Known) -> Samples {
    let value = |holds: Option<bool>| holds.map_or(-1.0, f64::from);
    let conditions = known.status.conditions.iter();
    conditions.map(|condition| (vec![("type", condition.type_.clone())], value(condition.holds()))).collect()
}

fn phases(known: &Known) -> Samples {
    let present = &known.status.rollout.phase;
    Phase::ALL.map(|phase| (vec![("phase", phase.to_string())], f64::from(*present == phase))).into()
}

/// One sample for each member that should exist. A member without a pod counts as one that does not answer.
fn ups(known: &Known) -> Samples {
    let up = |id: MemberId| f64::from(known.facts.contains_key(&id));
    known.status.members.iter().map(|row| (member(MemberId(row.id)), up(MemberId(row.id)))).collect()
}

fn lags(known: &Known) -> Samples {
    let members = known.status.members.iter();
    members.filter_map(|row| Some((member(MemberId(row.id)), float(row.lag?.try_into().ok()?)))).collect()
}

fn times(known: &Known, time: fn(&zk_crd::MemberStatus) -> &Option<Time>) -> Samples {
    let members = known.status.members.iter();
    let times = members.filter_map(|row| Some((row.id, time(row).as_ref()?.0.as_second().try_into().ok()?)));
    times.map(|(id, seconds)| (member(MemberId(id)), float(seconds))).collect()
}

fn refusals(known: &Known) -> Samples {
    let leaders = || known.facts.values().filter(|facts| facts.leads());
    let all = [
        ("memory", leaders().any(|facts| facts.memory.is_some_and(|memory| memory.full))),
        ("disk", leaders().any(|facts| facts.disk() == DiskState::Critical)),
    ];
    all.map(|(resource, full)| (vec![("resource", resource.to_owned())], f64::from(full))).into()
}

impl Collector for Ensembles {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let all = self.0.lock();
        for shown in SHOWN {
            let mut metric = encoder.encode_descriptor(shown.name, shown.help, None, MetricType::Gauge)?;
            // The members of such an ensemble are down on purpose, and no alert may fire for that.
            let is_shown = |known: &Known| {
                known.status.rollout.phase != Phase::Hibernating || HIBERNATING.contains(&shown.name)
            };
            for ((namespace, name), known) in all.iter().filter(|(_, known)| is_shown(known)) {
                for (labels, value) in (shown.samples)(known) {
                    let mut all = vec![("namespace", namespace.clone()), ("ensemble", name.clone())];
                    all.extend(labels);
                    metric.encode_family(&all)?.encode_gauge(&value)?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use zk_plan::{MemoryFacts, Role};

    use super::*;

    /// An ensemble of three members. One answers, and one has no pod.
    fn finding() -> Finding {
        let text = "{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: { name: zoo, namespace: n }, spec: {},
            status: { replicas: 2, synced: 2, members: [{ id: 1, lag: 0 }, { id: 2, oomKilledAt: 1970-01-01T00:01:00Z }, { id: 3 }],
                conditions: [{ type: Ready, status: 'False', reason: R, message: '', lastTransitionTime: 2026-01-01T00:00:00Z }] } }";
        let facts = MemberFacts {
            role: Role::Leader,
            disk_free_bytes: Some(1),
            disk_total_bytes: Some(2),
            memory: Some(MemoryFacts { limit_bytes: 9, data_bytes: 4, data_max_bytes: 5, full: true }),
            ..MemberFacts::default()
        };
        Finding {
            ensemble: zk_crd::strict::sample(text).expect("an ensemble"),
            facts: vec![(MemberId(1), Some(facts)), (MemberId(2), None)],
            steps: vec!["restart"],
            again: Duration::ZERO,
        }
    }

    #[test]
    fn an_ensemble_is_told_of_by_the_names_agreed_on_until_it_is_gone() {
        let metrics = Metrics::default();
        metrics.found(finding());
        metrics.pass().ended(false);
        let text = metrics.text().expect("text");
        for line in [
            "zk_ensemble_voters{namespace=\"n\",ensemble=\"zoo\"} 3",
            "zk_ensemble_synced_voters{namespace=\"n\",ensemble=\"zoo\"} 2",
            "zk_ensemble_member_up{namespace=\"n\",ensemble=\"zoo\",member=\"1\"} 1",
            "zk_ensemble_member_up{namespace=\"n\",ensemble=\"zoo\",member=\"3\"} 0",
            "zk_ensemble_member_memory_limit_bytes{namespace=\"n\",ensemble=\"zoo\",member=\"1\"} 9",
            "zk_ensemble_member_memory_data_bytes{namespace=\"n\",ensemble=\"zoo\",member=\"1\"} 4",
            "zk_ensemble_member_memory_data_max_bytes{namespace=\"n\",ensemble=\"zoo\",member=\"1\"} 5",
            "zk_ensemble_member_oom_killed_timestamp_seconds{namespace=\"n\",ensemble=\"zoo\",member=\"2\"} 60",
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
        metrics.pass().ended(false);
        let text = metrics.text().expect("text");
        let rows = include_str!("../../docs/metrics.md");
        let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
        let missing: Vec<_> = types.filter(|name| !rows.contains(&format!("`{name}`"))).collect();
        assert!(missing.is_empty(), "{missing:?} have no row in docs/metrics.md");
    }

    #[test]
    fn alerts_and_the_dashboard_name_only_what_is_exported() {
        let metrics = Metrics::default();
        metrics.leads(true);
        metrics.found(finding());
        metrics.pass().ended(false);
        let text = metrics.text().expect("text");
        let exported = named(&text);
        for file in [
            include_str!("../../charts/zk-operator/files/alerts.yaml"),
            include_str!("../../charts/zk-operator/files/dashboard.json"),
        ] {
            let missing: Vec<_> = named(file).into_iter().filter(|name| !exported.contains(name)).collect();
            assert!(missing.is_empty(), "{missing:?} are not in\n{text}");
        }
    }
}
