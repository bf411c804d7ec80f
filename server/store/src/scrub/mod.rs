//! Checks of the files of a running member.

pub(crate) mod fallback;
pub(crate) mod self_check;
