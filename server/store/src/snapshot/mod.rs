//! The files of snapshots.

pub(crate) mod reader;
pub(crate) mod received;
pub(crate) mod writer;
