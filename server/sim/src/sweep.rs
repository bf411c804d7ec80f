//! Many seeds, on all cores. Each run is alone on its thread; nothing is shared between runs but the next seed's number.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::options::Options;
use crate::run::{Report, run};
use crate::world::Counters;

/// From this seed on, a run is one of [`crate::admin`].
pub const ADMIN_SEEDS: u64 = 1_000_000_000_000;
/// From this seed on, a run is one of [`crate::outage`].
pub const OUTAGE_SEEDS: u64 = 2_000_000_000_000;
/// From this seed on, a run is one of [`crate::filling`].
pub const FILLING_SEEDS: u64 = 3_000_000_000_000;

pub fn play_seed(seed: u64, keep_trace: bool) -> Report {
    match seed {
        ..ADMIN_SEEDS => run(Options::swarm(seed), keep_trace),
        ADMIN_SEEDS..OUTAGE_SEEDS => crate::admin::run(seed, keep_trace),
        OUTAGE_SEEDS..FILLING_SEEDS => crate::outage::run(seed, keep_trace),
        FILLING_SEEDS.. => crate::filling::run(seed, keep_trace),
    }
}

/// The settings of a sweep.
#[derive(Clone, Debug)]
pub struct Sweep {
    pub from: u64,
    /// Seeds at most.
    pub count: u64,
    /// No seed is begun after this.
    pub limit: Duration,
    /// Plays only seeds in which an operator both changes the members and asks for admin actions: a quarter of them.
    pub operated: bool,
    /// Plays only seeds in which clients use proxies: a seventh of them.
    pub proxied: bool,
    /// Plays only seeds with slow snapshots and at least four voters, where a voter can wait for the snapshot of another: one
    /// of twenty-two.
    pub slow_images: bool,
    /// Plays only seeds in which load and narrow links are the only faults: one of twenty.
    pub busy: bool,
    /// Plays only seeds whose steps have one node: one of twelve.
    pub short_steps: bool,
    /// Plays only seeds in which disks damage files: about a quarter.
    pub damage: bool,
    /// Plays only those of them in which snapshots get wrong trees: a third.
    pub wrong_trees: bool,
    /// Plays only those of them in which the logs of all voters are damaged: a third.
    pub all_logs: bool,
    /// Failing seeds do not end the sweep.
    pub keep_going: bool,
    /// A named wrong behaviour of the core, switched on for every run (needs the cargo feature `mutants`).
    pub mutant: Option<String>,
    pub threads: usize,
}

/// The result of a sweep.
#[derive(Clone, Debug, Default)]
pub struct Found {
    pub seeds: u64,
    pub steps: u64,
    pub committed: u64,
    pub answered: u64,
    pub unknown: u64,
    pub counters: Counters,
    /// The longest that an ensemble took to converge after its faults had ended; milliseconds, and the seed.
    pub slowest: (u64, u64),
    pub took: Duration,
    /// In the order of their seeds.
    pub failed: Vec<Report>,
}

impl Sweep {
    /// `count` seeds from 0, on all cores, without a time limit.
    pub fn of(count: u64) -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            from: 0,
            count,
            limit: Duration::MAX,
            operated: false,
            proxied: false,
            slow_images: false,
            busy: false,
            short_steps: false,
            damage: false,
            wrong_trees: false,
            all_logs: false,
            keep_going: false,
            mutant: None,
            threads,
        }
    }

    /// Plays the seeds.
    pub fn play(&self) -> Found {
        let began = Instant::now();
        let next = AtomicU64::new(self.from);
        let over = AtomicBool::new(false);
        let found = Mutex::new(Found::default());
        std::thread::scope(|scope| {
            for _ in 0..self.threads.max(1) {
                scope.spawn(|| self.work(began, &next, &over, &found));
            }
        });
        let mut found = found.into_inner().unwrap_or_default();
        found.took = began.elapsed();
        found.failed.sort_by_key(|report| report.seed);
        found
    }

    fn selects(&self, options: &Options) -> bool {
        let is_operated = !options.admin_actions.is_empty() && options.rules.reconfig_enabled;
        let waits_for_snapshots = options.snapshot_parts.0 > 0 && options.voters >= 4;
        (!self.operated || is_operated)
            && (!self.proxied || options.proxied)
            && (!self.damage || options.damage)
            && (!self.wrong_trees || options.damage && options.wrong_trees)
            && (!self.all_logs || options.damage && options.all_logs)
            && (!self.busy || options.only_busy)
            && (!self.short_steps || options.rules.step_nodes == 1)
            && (!self.slow_images || waits_for_snapshots)
    }

    fn work(&self, began: Instant, next: &AtomicU64, over: &AtomicBool, found: &Mutex<Found>) {
        zk_core::mutants::activate(self.mutant.as_deref());
        while !over.load(Ordering::Relaxed) && began.elapsed() < self.limit {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= self.from.saturating_add(self.count) {
                return;
            }
            let options = Options::swarm(seed);
            if !self.selects(&options) {
                continue;
            }
            let report = play_seed(seed, false);
            let failed = report.violation.is_some();
            if let Ok(mut found) = found.lock() {
                found.add(report);
            }
            if failed && !self.keep_going {
                over.store(true, Ordering::Relaxed);
            }
        }
    }
}

impl Found {
    /// Seeds per second over all threads.
    pub fn rate(&self) -> f64 {
        self.seeds as f64 / self.took.as_secs_f64().max(1e-9)
    }

    fn add(&mut self, report: Report) {
        self.seeds += 1;
        self.steps += report.steps;
        self.committed += report.committed as u64;
        self.answered += report.answered as u64;
        self.unknown += report.unknown as u64;
        self.counters += report.counters;
        self.slowest = self.slowest.max((report.calmed_ms, report.seed));
        if report.violation.is_some() {
            self.failed.push(report);
        }
    }
}

impl std::fmt::Display for Found {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} seeds in {:.1} s ({:.0} a second), {} steps, {} transactions committed, {} requests answered, {} unknown, \
             slowest recovery {} ms (seed {}), {:?}",
            self.seeds,
            self.took.as_secs_f64(),
            self.rate(),
            self.steps,
            self.committed,
            self.answered,
            self.unknown,
            self.slowest.0,
            self.slowest.1,
            self.counters
        )
    }
}
