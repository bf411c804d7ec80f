//! Text from users: read as editors save it, and printed safely on a terminal or within one line. Every program may import this crate.

pub mod file;
mod log;
pub mod redact;
pub mod table;
mod text;

pub use log::LogFields;
pub use text::{Json, Lines, OneLine, Plain};
