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

/// Appends `numbers` to `bytes` in big-endian order, and then a CRC-32 of all, also in 64 bits.
fn with_checksum(mut bytes: Vec<u8>, numbers: impl IntoIterator<Item = i64>) -> Vec<u8> {
    bytes.extend(numbers.into_iter().flat_map(i64::to_be_bytes));
    bytes.extend(u64::from(crc32fast::hash(&bytes)).to_be_bytes());
    bytes
}
