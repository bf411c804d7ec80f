//! The operator of ZkEnsemble. It runs ensembles of `zk-server` and never risks their quorum.
//!
//! Dependencies point in one direction. `crd` uses no other module. `plan` is pure and uses only `crd`. `probe` asks
//! one server for the facts that `plan` needs. `kube` carries out plans on a cluster, and `local` does so with child
//! processes on this machine. `agent` runs in pods of its own, and connects the crate `zk-backup` to a store.

pub mod admin;
mod agent;
pub mod args;
mod backoff;
pub mod cli;
pub mod controller;
pub mod crd;
mod exit_codes;
pub mod kube;
pub mod kubectl;
pub mod local;
pub mod metrics;
pub mod page;
pub mod plan;
pub mod probe;
mod redact;
mod retries;
pub mod summary;
pub mod table;
pub mod watches;
