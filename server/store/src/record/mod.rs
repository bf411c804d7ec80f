//! What a member writes down beside its logs and snapshots:
//!
//! - The [hard state](hard_state::HardState) says how far it has logged, so that a start notices a loss.
//! - The file [`identities`] lists its snapshots and logs, so that a start notices a restore.
//! - The two epoch files are upstream's `acceptedEpoch` and `currentEpoch`.
//! - The [lineage](zk_jute::epochs::Lineage) has tables with which it recognizes its history.

pub(crate) mod epoch_file;
pub(crate) mod hard_state;
pub(crate) mod hard_state_files;
pub(crate) mod identities;
pub(crate) mod lineage;
mod steps;
