//! What a start reads, judges and repairs.

pub(crate) mod earlier_digest;
pub(crate) mod epochs;
pub(crate) mod initialize;
pub(crate) mod log_volume;
pub(crate) mod logs;
pub(crate) mod promises;
pub(crate) mod start;
pub(crate) mod stop;
