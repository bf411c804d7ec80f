//! ZAB 1.0, the protocol of the ensemble: discovery, synchronization and broadcast, for every role.
//!
//! `member` has the state that all roles share. `leader`, `learner` and `standalone` are the roles. Only [`crate::peer`] starts
//! them. The other modules are their parts, and import no role.
//!
//! Three invariants follow from the shape of this module:
//!
//! - An acknowledgement leaves only after the disk has completed the operation that it vouches for (`io_stream`).
//! - All transactions for a learner leave through its `learner_handler`.
//! - Only `member/apply.rs` applies transactions to the tree that clients read.

mod additions;
pub(crate) mod clients;
mod evicted;
mod handler_links;
mod heartbeat;
mod heartbeat_link;
pub(crate) mod io_stream;
pub(crate) mod journal;
pub(crate) mod leader;
pub(crate) mod learner;
pub(crate) mod learner_handler;
pub(crate) mod log_repair_packets;
pub(crate) mod member;
mod memory;
mod observer_master;
mod open_closes;
mod own_history;
mod packets;
pub(crate) mod pending_audit;
pub(crate) mod primary;
mod snapshot_policy;
pub(crate) mod standalone;
mod sync_plan;
mod write_space;

pub use heartbeat::{belongs_on_heartbeat_link, opens_heartbeat_link, repeated_ping};
pub use packets::{is_forwarded_sync, without_payload};
