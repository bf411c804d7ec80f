//! `zk-operator agent`: writes, verifies and restores the backups of one ensemble, as a `Task` says.
//!
//! The crate `zk-backup` makes the decisions. This folder connects it to a store, the members and the clocks. An agent keeps
//! no state, and does not connect to the API server: the operator reads its `/report`.

// On Windows, the plugin for kubectl only reads destinations.
#![cfg_attr(windows, allow(dead_code))]

// The unit tests reuse the generic code that the library has compiled.
#[cfg(test)]
extern crate zk_agent as _;

pub mod args;
mod bucket;
mod cause;
mod clock;
pub mod destination;
mod messages;
#[cfg(unix)]
mod process;
mod status;
mod store;

#[cfg(unix)]
pub use process::run;
