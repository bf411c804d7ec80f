//! The operator of ZkEnsemble. It runs ensembles of `zk-server` and never risks their quorum.
//!
//! The crate `zk-plan` decides. `kube` carries out its plans on a cluster, and `local` does so with child processes on this
//! machine. `manager` starts the reconciles of `kube`.

// The unit tests reuse the generic code that the library has compiled.
#[cfg(test)]
extern crate zk_controller as _;

pub mod admin;
pub mod args;
pub mod cli;
mod exit_codes;
mod help;
pub mod kube;
pub mod local;
pub mod manager;
pub mod metrics;
mod own_ca;
pub mod page;
mod permissions;
mod retries;
pub mod watches;
