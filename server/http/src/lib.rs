//! The HTTP server and client of `zk-server` and `zk-operator`: hyper, with a bound on all that the other side can cost.

mod client;
mod listen;
mod server;
mod slots;
#[cfg(test)]
mod tests;

pub use client::{exchange, transfer};
pub use listen::listen;
pub use server::{Limits, Progress, accept_failed, serve};
