//! What a start reads, judges and repairs.
//!
//! `start` has the steps in their order. `evidence` collects what the directory shows, and `judge` decides from that whether the
//! files still have all that the member has acknowledged: read it first. `logs`, `epochs` and `renewal` repair the files that a
//! start has accepted. `trust` lets a person overrule a refusal.

mod consent;
mod download;
mod durable;
pub(crate) mod earlier_digest;
pub(crate) mod epochs;
pub(crate) mod evidence;
mod history_markers;
pub(crate) mod initialize;
pub(crate) mod judge;
pub(crate) mod log_volume;
pub(crate) mod logs;
mod renewal;
pub(crate) mod start;
mod trust;
