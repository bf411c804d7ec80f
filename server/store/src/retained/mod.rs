//! The directories of [retained data](list::RetainedData).
//!
//! | directory         | content                                     | made by                    |
//! |-------------------|---------------------------------------------|----------------------------|
//! | `quarantine-TIME` | the data before a resync, or outvoted data  | `quarantine.rs`, `keep.rs` |
//! | `kept-*`          | a history that the ensemble went on without | `keep.rs`, `resync_end.rs` |
//! | `cut-ZXID`        | the end of a log that a leader lacked       | `keep.rs`                  |
//! | `damaged-ZXID`    | a damaged log that a repair has replaced    | `damaged.rs`               |
//! | `replaced-ID`     | the data before a restore in place          | `replaced.rs`              |
//!
//! If `version-2` is a link or a mount point, quarantines and kept histories are inside it, so that they stay on its disk
//! (`relocate.rs`).
//!
//! Data is *outvoted* if a quorum has built another tree from the same transactions.
//!
//! A retained directory may be the only copy of a write. Only a user can tell whether that is needed, so the
//! server never deletes an only copy. But if space is short, it may reduce a quarantine to its last state
//! (`purge/plan.rs`). It may delete a directory that is known to be no only copy.

pub(crate) mod damaged;
mod keep;
pub(crate) mod list;
pub(crate) mod manifest;
pub(crate) mod quarantine;
mod relocate;
pub(crate) mod replaced;
mod resync_end;
mod take_back;
