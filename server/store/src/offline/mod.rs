//! Tools that read the files without a server.

pub mod check;
pub mod mend;
pub(crate) mod past;
