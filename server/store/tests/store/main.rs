//! The store on real files: formats, recovery, damage, crashes at every step.

mod common;
mod crash;
mod damaged_logs;
mod deleted_files;
mod disk;
mod disk_suite;
mod durable_directories;
mod earlier_digest;
mod golden;
mod initialize;
mod keep;
mod log_piece;
mod member_files;
mod operations;
mod promises;
mod quarantine_room;
mod recovery;
mod refill;
mod resync;
mod second_faults;
mod self_check;
mod space;
mod trust;
mod unusable;
