//! Measures the [`Latency`] of this member. It reads counters that the requests keep anyway, so it costs them nothing until writes
//! are slow.

mod slow_run;
mod throttling;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};
use zk_member_api::latency::Latency;

use self::slow_run::SlowRun;
use self::throttling::Throttling;
use super::context::Admin;
use super::insight::clients;
use crate::clock::millis;
use crate::metrics::Histogram;

/// The figures are renewed after each *period*.
const PERIOD: Duration = Duration::from_secs(10);
const PROBES_PER_PERIOD: u32 = 10;
/// The periods that the figures cover.
const PERIODS: usize = 3;

/// The counters at the end of a period.
struct Totals {
    at: Instant,
    writes: Histogram,
    fsyncs: Histogram,
    log_bytes: u64,
    throttling: Throttling,
}

impl Totals {
    fn read(admin: &Admin) -> Self {
        Self {
            at: Instant::now(),
            writes: admin.metrics.update_latency.histogram(),
            fsyncs: admin.metrics.fsync_time.histogram(),
            log_bytes: admin.metrics.logged_bytes.get(),
            throttling: Throttling::read(),
        }
    }
}

/// One question to the core.
struct Probe {
    reaction_ms: u64,
    round_trips_ms: Vec<(i64, u64)>,
}

/// The probes of one period.
async fn probe(admin: &Admin) -> Vec<Probe> {
    let mut probes = Vec::new();
    for _ in 0..PROBES_PER_PERIOD {
        // The time counts from here, so it includes the wait of this thread for a CPU.
        let due = Instant::now() + PERIOD / PROBES_PER_PERIOD;
        sleep_until(due).await;
        let learners = admin.status_sample().await.peer_status.learners;

        let synced = learners.iter().filter(|learner| learner.synced);
        let round_trips_ms =
            synced.filter_map(|learner| Some((learner.sid.0, learner.round_trip_ms?))).collect();
        probes.push(Probe { reaction_ms: millis(due.elapsed()), round_trips_ms });
    }
    probes
}

/// Watches the load for one period.
async fn is_flooded(admin: &Arc<Admin>) -> bool {
    let Ok(counted) = clients::count(admin, PERIOD).await else { return false };
    let admin = admin.clone();
    spawn_blocking(move || counted.load(&admin).flooding_client().is_some()).await.unwrap_or(false)
}

fn median(mut values: Vec<u64>) -> u64 {
    values.sort_unstable();
    values.get(values.len() / 2).copied().unwrap_or(0)
}

/// The figures for the time from `first` to `last`, in which the `probes` were made.
fn figures(first: &Totals, last: &Totals, probes: &VecDeque<Vec<Probe>>) -> Latency {
    let span = last.at - first.at;
    let mut round_trips: BTreeMap<i64, Vec<u64>> = BTreeMap::new();
    for (learner, ms) in probes.iter().flatten().flat_map(|probe| &probe.round_trips_ms) {
        round_trips.entry(*learner).or_default().push(*ms);
    }
    // A member that has lost the leadership must not speak for its former learners.
    let newest = probes.iter().flatten().next_back().map_or(&[][..], |probe| &probe.round_trips_ms);
    round_trips.retain(|id, _| newest.iter().any(|(learner, _)| learner == id));

    Latency {
        write_ms: last.writes.since(&first.writes).quantile(0.5),
        fsync_ms: last.fsyncs.since(&first.fsyncs).quantile(0.5),
        reaction_ms: median(probes.iter().flatten().map(|probe| probe.reaction_ms).collect()),
        throttled_percent: last.throttling.percent_since(first.throttling, span),
        log_bytes_per_second: (last.log_bytes - first.log_bytes) / span.as_secs().max(1),
        round_trip_ms: round_trips.into_iter().map(|(id, all)| (id, median(all))).collect(),
        ..Latency::default()
    }
}

/// Renews [`Admin::latency`]. Does not return.
pub(crate) async fn measure(admin: Arc<Admin>) {
    let mut run = SlowRun::default();
    let (mut starts, mut probes) = (VecDeque::from([Totals::read(&admin)]), VecDeque::new());
    loop {
        let flood = async { run.has_begun() && is_flooded(&admin).await };
        let (new_probes, is_flooded) = tokio::join!(probe(&admin), flood);
        probes.push_back(new_probes);
        if probes.len() > PERIODS {
            probes.pop_front();
            starts.pop_front();
        }

        let end = Totals::read(&admin);
        run.add(end.writes.since(&starts[starts.len() - 1].writes).quantile(0.5));
        *admin.recent_latency.lock() =
            Latency { is_slow: run.has_lasted(), is_flooded, ..figures(&starts[0], &end, &probes) };
        starts.push_back(end);
    }
}
