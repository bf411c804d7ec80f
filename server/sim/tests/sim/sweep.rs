//! The sweep that every change must pass, and the determinism without which no failing seed could be replayed.

use zk_sim::clock::MS;
use zk_sim::net::Delays;
use zk_sim::options::Options;
use zk_sim::run::{Report, quiet_panics, run};
use zk_sim::sweep::{ADMIN_SEEDS, Found, Sweep};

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
fn the_administrator_finds_the_promise_kept() {
    let counters = pass(ADMIN_SEEDS).counters;
    for count in [counters.refusals, counters.commands, counters.unconfirmed] {
        assert!(count * 20 >= seeds(), "{counters:?}");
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
        ("refills", counters.refills),
        ("expired sessions", counters.expired),
    ] {
        assert!(count * 50 >= seeds, "only {count} {what} in {seeds} seeds");
    }
}

/// Fault: two members with wrong trees dropped a finished snapshot, and led in turn.
#[test]
fn two_wrong_trees_do_not_lead_in_turn() {
    assert!(run(Options::swarm(5_014_557), false).violation.is_none());
}

/// Fault: with a short tick, the intact members always came too late for the time that a leader in doubt left them.
#[test]
fn a_leader_in_doubt_gives_way_until_the_others_have_met() {
    assert!(run(Options::swarm(13_073_617), false).violation.is_none());
}

/// Fault: a damaged member adopted an older configuration while it wrote a newer one.
#[test]
fn the_configuration_of_a_damaged_member_never_goes_back() {
    assert!(run(Options::swarm(15_032_142), false).violation.is_none());
}

/// Faults: a power cut tore the only copy of the record with the last zxid. A member whose mark of a resync had failed cut its
/// damaged log, or forgot the ends of its epochs. A start wrote an epoch file from a record whose fsync had failed.
#[test]
fn a_resync_that_is_interrupted_keeps_the_promise() {
    for seed in [902, 7_992, 12_092_602, 12_009_189] {
        assert!(run(Options::swarm(seed), false).violation.is_none(), "{seed}");
    }
}

/// Fault: the mark of a resync failed, and the member then refilled its log up to the claim of another voter.
#[test]
fn a_refill_brings_back_only_the_own_history() {
    assert!(run(Options::swarm(337_518), false).violation.is_none());
}

/// Faults: after an old log was deleted, a member compared its tree with a digest from before that log. An unreadable sector in an
/// old log ended a member that had to keep its history.
#[test]
fn damage_to_an_old_log_stops_no_member() {
    for (seed, all_logs) in [(5_003_177, false), (5_006_822, true)] {
        assert!(run(Options { all_logs, ..Options::swarm(seed) }, false).violation.is_none(), "{seed}");
    }
}

/// Faults: a resumption overtook a forwarded write of the session's earlier connection. A standalone server called a session
/// expired before its end was on disk.
#[test]
fn a_resumption_waits_for_earlier_writes() {
    for seed in [7_000_019, 7_007_267] {
        assert!(run(Options::swarm(seed), false).violation.is_none(), "{seed}");
    }
}

/// Faults: a member without data took from an old vote that it is the only voter. And after a reconfiguration, a member whose
/// link was closed said that its data is newer than the leader's.
#[test]
fn old_votes_and_named_leaders_mislead_no_member() {
    let report = run(Options::swarm(8_098_979), true);
    assert!(report.violation.is_none() && !report.trace.iter().any(|line| line.contains("stop this member")));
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

/// Neither `snapCount` nor a periodic purge helps, and each run logs more than its volume holds.
#[test]
fn members_stay_within_small_volumes() {
    for seed in 0..4 {
        let options = Options {
            volume: Some(64 << 10),
            prealloc: 0,
            snap_count: 100_000,
            purge: false,
            faults: Vec::new(),
            acts: Vec::new(),
            delays: Delays { least: MS, most: 2 * MS },
            disk_least: MS,
            disk_most: 3 * MS,
            clients: 4,
            think: 10 * MS,
            safety: 8_000 * MS,
            ..Options::swarm(seed)
        };
        let Report { violation, committed, .. } = run(options, false);
        // Other tests silence panics.
        println!("seed {seed}: {committed} transactions, {violation:?}");
        assert!(violation.is_none() && committed > 1_000);
    }
}

/// Fault of the oracle: a leader committed a write and a reconfiguration, and no member applied them before the new voters took a snapshot.
#[test]
fn a_snapshot_may_end_before_the_reconfiguration_that_its_quorum_relies_on() {
    assert!(run(Options::swarm(31_013_864), false).violation.is_none());
}
