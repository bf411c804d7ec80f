//! The `zk-server` process: network, disk, admin port and configuration around the core of `zk-core`, which has no
//! I/O.
//!
//! One thread, the loop, runs the core ([`driver`]), the links to other members and the connections that write. One owns the disk
//! ([`disk`]), one answers operators ([`admin`]), and a small pool serves the other connections ([`ports`]). The protocol is decided in the core alone.
//!
//! Imports between the files and between the folders form no cycle. [`server`] puts the parts together, so no other folder imports it.

// The unit tests reuse the generic code that the library has compiled.
#[cfg(test)]
extern crate zk_server as _;

pub mod admin;
pub mod admin_actions;
mod audit;
mod cgroup;
pub mod cli;
pub mod clock;
pub mod config;
pub mod disk;
pub mod driver;
mod ensemble_id;
mod faults;
mod flock;
pub mod handle;
mod help;
pub mod huge_pages;
pub mod incident;
pub mod lifecycle;
mod load;
pub mod log;
pub mod login;
pub mod mailbox;
pub mod members;
pub mod metrics;
pub mod net;
pub mod offline;
pub mod ports;
pub mod proxy;
mod record;
pub mod server;
mod session_secret;
pub mod status;
mod synchronization;
pub mod tls;
mod user;
