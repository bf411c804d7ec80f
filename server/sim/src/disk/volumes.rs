//! The volumes into which a simulated disk can be divided.

/// `dataLogDir`, if that is a directory of its own.
pub const LOG_DIR: &str = "/logs";

/// The sizes of a member's volumes, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Volumes {
    pub data: u64,
    /// `None` if the logs are on the first volume.
    pub logs: Option<u64>,
    /// A write beyond the size fails.
    pub are_enforced: bool,
}

impl Volumes {
    /// One volume that only reports its size. The retained data of a run with faults may exceed any size, and only a person deletes it.
    pub const fn nominal(data: u64) -> Self {
        Self { data, logs: None, are_enforced: false }
    }
}
