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
    let (first, count) = (number("BACKUP_FIRST_SEED", 0), number("BACKUP_SEEDS", 300));
    let (mut failed, mut restores) = (Vec::new(), [0, 0]);
    for seed in first..first + count {
        match Run::new(seed).play() {
            Ok([given, refused]) => restores = [restores[0] + given, restores[1] + refused],
            Err(why) => failed.push(format!("seed {seed}: {why}")),
        }
    }
    println!("{count} seeds: {} restores were given, {} refused", restores[0], restores[1]);
    assert!(
        failed.is_empty(),
        "{} seeds failed:\n{}",
        failed.len(),
        failed[..failed.len().min(30)].join("\n")
    );
}

#[test]
fn the_oracle_finds_each_mutant() {
    for mutant in [
        Mutant::SecondAgentHidesWrites,
        Mutant::AgentClockDatesSnapshots,
        Mutant::LostManifestHidesBackup,
        Mutant::OtherHistoryIsAppended,
        Mutant::RangeIsUnchecked,
        Mutant::RetentionKeepsNoMinimum,
        Mutant::EndIsUnproven,
    ] {
        let fails = |seed: u64, mutant: Option<Mutant>| {
            ACTIVE.set(mutant);
            Run::new(seed).play().err()
        };
        let found = (0..3000).find_map(|seed| {
            Some((seed, fails(seed, Some(mutant)).filter(|_| fails(seed, None).is_none())?))
        });
        println!("{mutant:?}: {found:?}");
        assert!(found.is_some(), "{mutant:?} was not found");
    }
}
