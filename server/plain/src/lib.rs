//! Text from users, safe to print on a terminal or within one line of output. Every program may import this crate.

mod log;
pub mod redact;
pub mod table;
mod text;

pub use log::LogFields;
pub use text::{Json, Lines, OneLine, Plain};
