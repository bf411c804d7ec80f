//! The series of each ensemble, from the result of its last reconcile.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Instant;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use zk_crd::{
    BackupStatus, ConditionExt as _, MemberState, MemberStatus, RESTORING, ZkEnsemble, ZkEnsembleStatus,
};
use zk_plan::{MemberId, Phase, ServerStatus};

use super::labels::{Labels, Name};

/// The results of the last reconcile of each ensemble.
#[derive(Debug, Default)]
pub(super) struct Ensembles(pub(super) Mutex<BTreeMap<Name, EnsembleSeries>>);

#[derive(Debug)]
pub(super) struct EnsembleSeries {
    pub(super) ensemble: ZkEnsemble,
    pub(super) status: ZkEnsembleStatus,
    pub(super) server_status: BTreeMap<MemberId, ServerStatus>,
    /// When the next reconcile is due.
    pub(super) due: Instant,
}

/// Samples of one metric: labels in addition to those of the ensemble, and the value.
type Samples = Vec<(Labels, f64)>;

/// A metric of ensembles.
struct EnsembleMetric {
    name: &'static str,
    help: &'static str,
    samples: fn(&EnsembleSeries) -> Samples,
}

/// The metrics that a hibernating ensemble has.
const HIBERNATING: [&str; 2] = ["zk_ensemble_rollout_phase", "zk_ensemble_writes_lost"];

const SHOWN: &[EnsembleMetric] = &[
    EnsembleMetric {
        name: "zk_ensemble_condition",
        help: "Conditions of the resource: 1 true, 0 false, -1 unknown",
        samples: conditions,
    },
    EnsembleMetric {
        name: "zk_ensemble_voters",
        help: "Voters of the present configuration, running or not",
        samples: |known| one(known.voters()),
    },
    EnsembleMetric {
        name: "zk_ensemble_synced_voters",
        help: "Voters in sync with the leader, itself included",
        samples: |known| one(known.status.synced),
    },
    EnsembleMetric {
        name: "zk_ensemble_leaders",
        help: "Members that say they lead",
        samples: |known| {
            one(known.server_status.values().filter(|server_status| server_status.leads()).count())
        },
    },
    EnsembleMetric {
        name: "zk_ensemble_divergent_members",
        help: "Members whose data differs from that of a majority",
        samples: |known| one(known.status.divergent),
    },
    EnsembleMetric {
        name: "zk_ensemble_writes_lost",
        help: "1 from a loss of committed writes until a user acknowledges it",
        samples: |known| one(i32::from(known.status.lost_writes.is_some())),
    },
    EnsembleMetric {
        name: "zk_ensemble_rollout_phase",
        help: "1 for the rollout's present phase",
        samples: phases,
    },
    EnsembleMetric {
        name: "zk_ensemble_problem",
        help: "1 for each reason in status.problems",
        samples: problems,
    },
    EnsembleMetric {
        name: "zk_ensemble_restoring",
        help: "1 while an agent restores data without a fault",
        samples: |known| one(known.status.activity.as_deref() == Some(RESTORING)),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_problem",
        help: "1 for each problem that the member reports",
        samples: member_problems,
    },
    EnsembleMetric { name: "zk_ensemble_member_up", help: "Whether the member answers", samples: ups },
    EnsembleMetric {
        name: "zk_ensemble_member_lag_zxids",
        help: "Transactions behind the leader",
        samples: lags,
    },
    EnsembleMetric {
        name: "zk_ensemble_member_disk_free_bytes",
        help: "Free bytes of the data disk",
        samples: |known| known.each(|server_status| Some(float(server_status.disk_free_bytes))),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_disk_total_bytes",
        help: "Size of the data disk",
        samples: |known| known.each(|server_status| Some(float(server_status.disk_total_bytes))),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_memory_limit_bytes",
        help: "Memory that the member may use",
        samples: |known| known.each(|server_status| Some(float(server_status.memory.limit_bytes))),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_memory_data_bytes",
        help: "Memory that its znodes and sessions take",
        samples: |known| known.each(|server_status| Some(float(server_status.memory.data_bytes))),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_memory_data_max_bytes",
        help: "Size of the data from which the leader refuses more",
        samples: |known| known.each(|server_status| Some(float(server_status.memory.data_max_bytes))),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_oom_killed_timestamp_seconds",
        help: "When the member last ended, if it was killed for lack of memory",
        samples: |known| times(known, |row| &row.oom_killed_at),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_diverged_timestamp_seconds",
        help: "When the member was last seen with wrong data",
        samples: |known| times(known, |row| &row.diverged_at),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_kept_histories",
        help: "Directories with a history that its leader never had",
        samples: |known| {
            known.each(|server_status| Some(float(server_status.kept_histories().count() as u64)))
        },
    },
    EnsembleMetric {
        name: "zk_ensemble_writes_refused",
        help: "1 while the leader refuses writes that add data, by the resource that is full",
        samples: refusals,
    },
    EnsembleMetric {
        name: "zk_ensemble_member_epoch_files_healthy",
        help: "Whether the epoch files are readable and agree with memory",
        samples: |known| known.each(|server_status| Some(f64::from(server_status.epoch_fault().is_none()))),
    },
    EnsembleMetric {
        name: "zk_ensemble_member_digest_mismatches",
        help: "Digests from a leader that were not the member's own, since its process started",
        samples: |known| known.each(|server_status| Some(float(server_status.digest_mismatches))),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_first_recoverable_timestamp_seconds",
        help: "Start of the time range that can be restored",
        samples: |known| known.backup_time(|backup| backup.first_recoverability_point.as_ref()),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_gap_timestamp_seconds",
        help: "When the operator learned of the last gap in the backups",
        samples: |known| known.backup_time(|backup| backup.gap_time.as_ref()),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_damaged",
        help: "Kept backups that are corrupt or deleted",
        samples: |known| known.backup(|backup| backup.damaged_backups.into()),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_retention_failing",
        help: "1 if expired backups cannot be deleted",
        samples: |known| known.backup(|backup| backup.retention_error.is_some().into()),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_clock_wrong",
        help: "1 if the clocks of the agent and the leader differ",
        samples: |known| known.backup(|backup| backup.clock_error.is_some().into()),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_last_archived_timestamp_seconds",
        help: "When the backup last had all transactions",
        samples: |known| known.backup_time(|backup| backup.last_archived_time.as_ref()),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_last_success_timestamp_seconds",
        help: "Time of the newest verified snapshot",
        samples: |known| known.backup_time(|backup| backup.last_successful_backup.as_ref()),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_last_verified_timestamp_seconds",
        help: "When a replay last gave the digest of the members",
        samples: |known| known.backup_time(|backup| Some(&backup.last_verification.as_ref()?.time)),
    },
    EnsembleMetric {
        name: "zk_ensemble_backup_next_timestamp_seconds",
        help: "When the next snapshot is due",
        samples: |known| known.backup_time(|backup| backup.next_schedule_time.as_ref()),
    },
];

impl EnsembleSeries {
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
        let told = self
            .server_status
            .values()
            .map(|server_status| server_status.voters.len())
            .max()
            .filter(|count| *count > 0);
        told.unwrap_or_else(|| usize::try_from(self.ensemble.spec.replicas).unwrap_or_default())
    }

    fn each(&self, value: impl Fn(&ServerStatus) -> Option<f64>) -> Samples {
        self.rows(|row| value(self.server_status.get(&MemberId(row.id))?))
    }

    fn rows(&self, value: impl Fn(&MemberStatus) -> Option<f64>) -> Samples {
        self.status.members.iter().filter_map(|row| Some((member(row), value(row)?))).collect()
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

fn member(row: &MemberStatus) -> Labels {
    vec![("member", row.id.to_string()), ("pod", row.name.clone())]
}

fn problems(known: &EnsembleSeries) -> Samples {
    let reasons: BTreeSet<_> = known.status.problems.iter().map(|problem| &problem.reason).collect();
    reasons.into_iter().map(|reason| (vec![("reason", reason.clone())], 1.0)).collect()
}

fn member_problems(known: &EnsembleSeries) -> Samples {
    let mut all = Samples::new();
    for row in &known.status.members {
        for (reason, holds) in
            known.server_status.get(&MemberId(row.id)).into_iter().flat_map(ServerStatus::problems)
        {
            // The operator's comparison may show a difference before the member knows of it.
            if holds || reason == "MembersDivergent" && row.state == MemberState::Divergent {
                all.push(([member(row), vec![("reason", reason.to_owned())]].concat(), 1.0));
            }
        }
    }
    all
}

fn conditions(known: &EnsembleSeries) -> Samples {
    let value = |holds: Option<bool>| holds.map_or(-1.0, f64::from);
    let conditions = known.status.conditions.iter();
    conditions.map(|condition| (vec![("type", condition.type_.clone())], value(condition.holds()))).collect()
}

fn phases(known: &EnsembleSeries) -> Samples {
    let present = &known.status.rollout.phase;
    Phase::ALL.map(|phase| (vec![("phase", phase.to_string())], f64::from(*present == phase))).into()
}

/// One sample for each member that should exist. A member without a pod counts as one that does not answer.
fn ups(known: &EnsembleSeries) -> Samples {
    known.rows(|row| Some(known.server_status.contains_key(&MemberId(row.id)).into()))
}

fn lags(known: &EnsembleSeries) -> Samples {
    known.rows(|row| Some(float(row.lag?.try_into().ok()?)))
}

fn times(known: &EnsembleSeries, time: fn(&MemberStatus) -> &Option<Time>) -> Samples {
    known.rows(|row| Some(float(time(row).as_ref()?.0.as_second().try_into().ok()?)))
}

fn refusals(known: &EnsembleSeries) -> Samples {
    let leaders = || known.server_status.values().filter(|server_status| server_status.leads());
    let all = [
        ("memory", leaders().any(|server_status| server_status.memory.full)),
        ("disk", leaders().any(|server_status| server_status.refuses_for_full_disk())),
    ];
    all.map(|(resource, full)| (vec![("resource", resource.to_owned())], f64::from(full))).into()
}

impl Collector for Ensembles {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let all = self.0.lock();
        for shown in SHOWN {
            let mut metric = encoder.encode_descriptor(shown.name, shown.help, None, MetricType::Gauge)?;
            // The members of such an ensemble are down on purpose, and no alert may fire for that.
            let is_shown = |known: &EnsembleSeries| {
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
