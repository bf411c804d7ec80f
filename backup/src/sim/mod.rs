//! Runs writers and restores against a model of members, a store and clocks, with faults that a seed chooses.
//!
//! `BACKUP_SEEDS=N` sets the number of seeds, and `BACKUP_FIRST_SEED=N` the first. With `BACKUP_TRACE=1`, a run prints what happens.

mod ensemble;
mod faults;
mod oracle;
mod ports;
mod run;
mod stories;
mod world;

use self::run::Run;
use crate::mutants::{ACTIVE, Mutant};

fn number(name: &str, default: u64) -> u64 {
    std::env::var_os(name).and_then(|text| text.to_str()?.parse().ok()).unwrap_or(default)
}

#[test]
fn every_restore_is_true_and_every_promise_is_kept() {
    let (first, count) = (number("BACKUP_FIRST_SEED", 0), number("BACKUP_SEEDS", 100));
    let (mut failed, mut restores) = (Vec::new(), [0, 0]);
    for seed in first..first + count {
        match Run::new(seed).play() {
            Ok([given, refused]) => restores = [restores[0] + given, restores[1] + refused],
            Err(why) => {
                println!("seed {seed}: {why}");
                failed.push(seed);
            }
        }
    }
    println!("{count} seeds: {} restores were given, {} refused", restores[0], restores[1]);
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

#[test]
fn the_oracle_finds_each_mutant() {
    for (mutant, symptom) in [
        (Mutant::SecondAgentHidesWrites, "a restore of all lacks"),
        (Mutant::AgentClockDatesSnapshots, "is wrong"),
        (Mutant::LostManifestHidesBackup, "a restore of all lacks"),
        (Mutant::OtherHistoryIsAppended, "was promised, and is refused"),
        (Mutant::RangeIsUnchecked, "was promised, and is refused"),
        (Mutant::RetentionKeepsNoMinimum, "retention left"),
        (Mutant::EndIsUnproven, "a restore of all lacks"),
    ] {
        let fails = |seed: u64, mutant: Option<Mutant>| {
            ACTIVE.set(mutant);
            Run::new(seed).play().err()
        };
        let shows = |seed: &u64| fails(*seed, Some(mutant)).is_some_and(|why| why.contains(symptom));
        let found = (0..1000).find(|seed| shows(seed) && fails(*seed, None).is_none());
        assert!(found.is_some(), "{mutant:?} was not found");
    }
}
