//! Text for and from people. It reads text files, secrets and JAAS files, escapes what users have written before it reaches a terminal or
//! a log line, and prints tables and the help of the programs. Every program may import this crate.

mod escape;
pub mod file;
pub mod help;
pub mod jaas;
mod log;
pub mod redact;
pub mod table;

pub use escape::{Json, Lines, OneLine, Plain};
pub use log::LogFields;
