//! Every decision about backups: what to copy, verify, delete, promise and restore.
//!
//! This crate has no I/O, clock, thread or randomness. It reaches the store, the members and the time only through the traits
//! of [`ports`]. `zk-operator agent` implements them with real ones, and `sim` with a seeded model. `ARCHITECTURE.md` beside
//! the manifest has the rules.
//!
//! # Words
//!
//! Each word is defined on the item that its entry names, and the comments of this crate use it without
//! explanation. Private items come with their file, below `src`.
//!
//! - The store ([`ports::Store`]) is the object store. The catalog (`Catalog` in `catalog.rs`) lists its
//!   backups.
//! - A backup (`Backup` in `catalog.rs`) is a folder with a snapshot, a manifest and segments, which are log
//!   files. Its end marker says how far it is complete. `format.rs` has all objects.
//! - A history is a run of backups that continue each other. Their rank (`BackupRank` in `format.rs`) orders
//!   them, and the newest is the head (`Catalog::head`). It has ended if nothing can continue it.
//! - A draft (`Draft` in `writer/draft.rs`) is a snapshot that is no backup yet.
//! - A writer ([`Writer`]) backs up one ensemble. It runs in an agent, a process that the operator starts in
//!   a pod of its own. Several may run at once.
//! - A copy (`writer/copy.rs`) appends the pending transactions to the tail of the head (`writer/tail.rs`).
//! - A check (`check.rs`) replays one backup. A drill ([`WriterSettings::drill`]) checks all of them.
//! - A view (`EnsembleView` in `writer/source.rs`) is one poll of the members.
//! - A stamp (`TxnStamp` in `format.rs`) identifies a transaction beyond its zxid.
//!
//! Times in backups are by the leader's clock. The zxid 1/5 is transaction 5 of epoch 1. The lines with
//! `mutate!` or `Mutant` inject bugs for the simulation to find, and do nothing in a release.

mod archive;
mod catalog;
mod check;
mod coverage;
mod format;
mod history;
mod listing;
mod mutants;
mod origin;
pub mod ports;
mod replay;
mod restore;
mod retention;
mod schedule;
#[cfg(test)]
mod sim;
mod time;
mod writer;

pub use archive::Archive;
pub use format::{FORMAT, TreeSummary};
pub use listing::{BackupListing, BackupRow, drill, ensembles, list};
pub use ports::BackupError;
pub use replay::{ReplayTarget, apply, read_tree};
pub use restore::{RestoreError, RestoredTree, restore};
pub use retention::Retention;
pub use schedule::Schedule;
pub use time::Time;
pub use writer::{LogEntry, TaskIntervals, Writer, WriterSettings, WriterStatus};
pub use zk_member_api::Zxid;
