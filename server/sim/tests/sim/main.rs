//! The simulator's tests: every scenario holds, the sweep finds nothing, and it would find each named wrong behaviour.
//!
//! The last needs the cargo feature `mutants`; `make test` runs all of it.

#[cfg(feature = "mutants")]
mod mutants;
mod patterns;
mod scenarios;
#[cfg(feature = "mutants")]
mod scenarios_mutants;
mod search;
mod sweep;
