//! Jute: the serialization of Apache ZooKeeper, and every record that it carries.
//!
//! One crate knows how bytes look on the client wire, on the quorum wire, in the transaction log and in
//! snapshots, so that the server, the simulator and the operator's probe can never disagree about them.
//! It does no I/O, keeps no state and never panics on input: bad bytes are a [`DecodeError`] with an offset.
//!
//! # Words
//!
//! The core and the store share these words, which are defined here:
//!
//! - A [position](damage::LogPosition) is an epoch and a zxid, and one [covers](damage::covers) another.
//! - A [log repair](damage::RepairProgress) fills a [gap](damage::LogGap) with an
//!   [offer](damage::RepairOffer).
//! - The [lineage](epochs::Lineage) has the [table of epochs](epochs::EpochTable), the match zxids, and the
//!   [fingerprints](epochs::Fingerprint) of snapshots.

pub mod codec;
pub mod consts;
pub mod damage;
pub mod election;
pub mod epochs;
pub mod history;
pub mod ids;
pub mod keeper;
pub mod proxy;
pub mod quorum;
pub mod records;
pub mod request;
mod session;
pub mod snapshot;
pub mod tree_snapshot;
pub mod txn;

pub use codec::{DecodeError, DecodeErrorKind, Reader, Writer};
pub use consts::{ErrorCode, OpCode};
pub use ids::{Epoch, ServerId, SessionId, Zxid};
pub use session::session_password;
