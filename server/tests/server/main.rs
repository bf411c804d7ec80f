//! Tests real `zk-server` processes through their ports, signals and commands: standalone, as ensembles, and on data
//! directories.

mod acts;
mod admin_golden;
mod admin_http;
mod admin_transfer;
mod backpressure;
mod chroots;
mod common;
mod damaged_files;
mod ensemble;
mod full_disk;
mod fuzzy_snapshot;
mod joining;
mod lifecycle;
mod limits;
mod odd_clients;
mod offline_check;
mod offline_dump;
mod offline_support;
mod offline_tools;
mod reconfig;
mod released;
mod standalone;
mod tls;
mod unusable_data;
