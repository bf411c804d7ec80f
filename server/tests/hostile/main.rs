//! Invalid input: everything that reads external bytes gets damaged ones, and a running server gets thousands of
//! connections that send them. [`ports`] sends damaged conversations to each port of an ensemble.
//!
//! The in-process targets of [`targets`] start from the output of the encoders of upstream, and from the files in
//! `corpus/TARGET/`, which contain each input that ever caused a fault. Rounds and seed are fixed, so `make test`
//! needs a few seconds for them and gives the same result each time. `ZK_FUZZ_ROUNDS` and `ZK_FUZZ_SEED` change them.

mod burst;
#[path = "../server/common/mod.rs"]
mod common;
mod flood;
mod loop_permits;
mod mutator;
mod ports;
mod targets;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Serializes the tests with processes, because they measure the memory of the server while it must keep up.
fn turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}
