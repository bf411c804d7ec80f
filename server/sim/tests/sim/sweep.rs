//! The sweep that every change must pass, and the determinism without which no failing seed could be replayed.

use zk_sim::clock::MS;
use zk_sim::disk::Volumes;
use zk_sim::net::Delays;
use zk_sim::options::Options;
use zk_sim::run::{Report, quiet_panics, run};
use zk_sim::sweep::{ADMIN_SEEDS, FILLING_SEEDS, Found, OUTAGE_SEEDS, Sweep};

/// Seeds of the sweep; `SIM_SEEDS` asks for more or less.
const SEEDS: u64 = 2_000;

fn seeds() -> u64 {
    std::env::var("SIM_SEEDS").ok().and_then(|text| text.parse().ok()).unwrap_or(SEEDS)
}

/// A run that keeps its trace is slow, so only a part of the seeds is played that way.
fn traced_seeds() -> u64 {
    (seeds() / 30).clamp(1, 40)
}

fn pass(from: u64) -> Found {
    quiet_panics();
    let found = Sweep { from, keep_going: true, ..Sweep::of(seeds()) }.play();
    println!("{found}");
    let failed: Vec<String> = found
        .failed
        .iter()
        .map(|report| {
            let seed = report.seed;
            let violation = report.violation.as_ref().map(ToString::to_string).unwrap_or_default();
            format!("seed {seed}: {violation}\n  again: cargo run -p zk-sim -- run --seed {seed}")
        })
        .collect();
    // Panics are silent here.
    println!("{}", failed.join("\n"));
    assert_eq!(failed.len(), 0, "seeds fail");
    found
}

#[test]
fn the_administrator_finds_each_guarantee_kept() {
    let counters = pass(ADMIN_SEEDS).counters;
    for count in [counters.refusals, counters.commands, counters.given_up] {
        assert!(count * 20 >= seeds(), "{counters:?}");
    }
}

#[test]
fn no_outage_lasts_longer_than_it_must() {
    let found = pass(OUTAGE_SEEDS);
    assert!(found.counters.snaps >= found.seeds / 2, "{:?}", found.counters);
}

#[test]
fn no_client_fills_a_volume_for_good() {
    let counters = pass(FILLING_SEEDS).counters;
    for count in [counters.refused_writes, counters.snapshots_given_up, counters.checked_snapshots] {
        assert!(count * 2 >= seeds(), "{counters:?}");
    }
}

#[test]
fn the_core_passes_the_sweep() {
    let (seeds, found) = (seeds(), pass(0));
    // A sweep in which nothing happens proves nothing.
    let counters = found.counters;
    for (what, count) in [
        ("transactions", found.committed),
        ("answers", found.answered),
        ("power cuts", counters.power_cuts),
        ("DIFFs", counters.diffs),
        ("TRUNCs", counters.truncs),
        ("SNAPs", counters.snaps),
        ("long logs", counters.long_logs),
        ("snapshots", counters.snapshots),
        ("moved sessions", counters.moves),
        ("damaged files", counters.damages),
        ("wrong trees", counters.wrong_trees),
        ("outages with several damaged disks", counters.outages),
        ("refused loads", counters.refusals),
        ("refills", counters.log_repairs),
        ("expired sessions", counters.expired),
    ] {
        assert!(count * 50 >= seeds, "only {count} {what} in {seeds} seeds");
    }
}

#[test]
fn rare_stories_pass() {
    for (from, fault) in [
        (13_000_623, "a restart loses the key of a new ensemble's first sessions"),
        (14_000_840, "the only member that can lead leaves the old voter a turn of syncLimit"),
        (16_011_970, "two new voters are never in the same round as the candidate that needs both"),
        (14_007_086, "a member whose tree lags behind its log takes its own snapshots for copies"),
        (
            ADMIN_SEEDS + 15_000_733,
            "a member advises `initialize`, which it refuses beside an observer with data",
        ),
        (
            ADMIN_SEEDS + 15_003_949,
            "`trust` applies the logs of a returning volume to a snapshot of another history",
        ),
        (ADMIN_SEEDS + 11_005_579, "a member never joins a leader that has renamed their history"),
        (OUTAGE_SEEDS + 13_000_022, "a report from the first election makes a voter count as restored"),
    ] {
        assert_eq!(Sweep { from, ..Sweep::of(1) }.play().failed.len(), 0, "{fault}");
    }
}

#[test]
fn the_same_seed_gives_the_same_trace_to_the_byte() {
    quiet_panics();
    for seed in 0..traced_seeds() {
        let (one, two) = (run(Options::swarm(seed), true), run(Options::swarm(seed), true));
        assert!(one.trace.len() > 50, "seed {seed} left {} lines", one.trace.len());
        for (number, (a, b)) in one.trace.iter().zip(&two.trace).enumerate() {
            assert_eq!(a, b, "seed {seed} line {number}");
        }
        assert_eq!(one.trace.len(), two.trace.len(), "seed {seed}");
    }
}

#[test]
fn keeping_the_trace_does_not_change_the_run() {
    quiet_panics();
    for seed in 40..40 + traced_seeds() {
        let (kept, bare) = (run(Options::swarm(seed), true), run(Options::swarm(seed), false));
        assert_eq!(
            (kept.steps, kept.committed, kept.counters),
            (bare.steps, bare.committed, bare.counters),
            "seed {seed}"
        );
    }
}

/// Neither `snapCount` nor a periodic purge helps, and a run logs more than its volume holds.
///
/// Faults: with seed 0, a leader's snapshot took the last free bytes before the old files went. With seed 35, each purge of the leader
/// ended a DIFF from its logs, and the learner logged one after the other without a snapshot. With seed 84, all held appends went into
/// the queue of a disk that was still busy with the earlier ones. With seed 127, old logs left no room for the snapshot that would
/// have freed them.
#[test]
fn members_stay_within_small_volumes() {
    for seed in (0..seeds() / 100 + 1).chain([35, 84, 127]) {
        let options = Options {
            volumes: Some(Volumes::nominal(64 << 10)),
            prealloc: 0,
            snap_count: 100_000,
            purge: false,
            faults: Vec::new(),
            admin_actions: Vec::new(),
            // These are faults too, and their quarantines need space of their own.
            damage: false,
            wrong_trees: false,
            // With it, clients send single writes that are a good part of this volume.
            slowness: None,
            delays: Delays { least: MS, most: 2 * MS },
            disk_least: MS,
            disk_most: 3 * MS,
            clients: 4,
            think: 10 * MS,
            // In some runs these clients ask for more than the members can do, and would give up on a queue that moves.
            session_timeout_ms: 2_000,
            safety: 8_000 * MS,
            ..Options::swarm(seed)
        };
        let Report { violation, committed, .. } = run(options, false);
        // Other tests silence panics.
        println!("seed {seed}: {committed} transactions, {violation:?}");
        assert!(violation.is_none() && committed > 500);
    }
}
