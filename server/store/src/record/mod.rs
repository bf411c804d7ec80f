//! What a member writes down beside its logs and snapshots.

pub(crate) mod epoch_file;
pub(crate) mod lineage;
pub(crate) mod promise_files;
pub(crate) mod promises;
mod steps;
