//! Durable formats of a ZooKeeper server over one small [`Disk`] trait: transaction log, snapshots, epoch files, recovery,
//! truncation, installation of a leader's snapshot, purge, offline check.
//!
//! Bytes are upstream's, so a Java server and this one can take over each other's directory. What differs is the order of
//! steps: everything that must survive a crash is fsynced together with its name, every multi-step change has one commit
//! point, and a refusal changes nothing. The crate is synchronous and knows neither threads nor clocks; one storage
//! thread drives [`Store`].

pub mod check;
mod compression;
mod config;
pub mod disk;
pub mod disk_suite;
pub mod dump;
mod earlier_digest;
mod epochs;
mod error;
mod fallback;
// On Windows, the plugin for kubectl reads snapshots only from streams.
#[cfg(unix)]
pub mod file_disk;
mod files;
mod footprint;
mod history;
mod initialize;
mod install;
mod keep;
mod log_chain;
mod log_draft;
pub mod log_piece;
mod log_reader;
mod log_replay;
mod log_tail;
mod log_volume;
mod log_writer;
mod marks;
pub mod mem_disk;
mod member_files;
pub mod mend;
mod mutants;
mod names;
mod offer;
mod padding;
mod past;
mod promise_files;
mod promises;
mod purge;
mod quarantine;
mod quarantine_room;
mod read_errors;
mod recovery;
mod recovery_epochs;
mod recovery_logs;
mod recovery_promises;
mod recovery_stop;
mod refill;
mod refiller;
mod repair;
mod salvage;
mod self_check;
mod snapshot_reader;
mod snapshot_writer;
mod store;
mod truncate;
mod utc;
mod zeros;

pub use compression::Compression;
pub use config::{DEFAULT_MAX_RECORD, LONGEST_RECORD, MAX_UNSYNCED, StoreConfig};
pub use disk::{Disk, DiskFile, DiskUsage, is_no_space};
pub use earlier_digest::{EarlierDigest, digest_before};
pub use error::StoreError;
pub use fallback::Fallback;
#[cfg(unix)]
pub use file_disk::FileDisk;
pub use footprint::{Footprint, first_log_and_last_snapshot, footprint};
pub use history::read_history;
pub use keep::{cuts, kept_histories};
pub use mem_disk::MemDisk;
pub use member_files::{MemberFiles, MembersFile, check_members_file, text_before_damage};
pub use offer::read_offer;
pub use past::PastFiles;
pub use promise_files::sync_promises;
pub use purge::{MIN_RETAIN, PurgeCheck, PurgePlan, purge_directories};
pub use quarantine::{Resync, quarantines, remove_quarantine, room_for_resync};
pub use quarantine_room::{SpareFiles, spare_bytes, thin_quarantine};
pub use recovery::{Recovered, without_snapshot};
pub use recovery_epochs::epoch_in;
pub use repair::Repair;
pub use salvage::LogPlace;
pub use self_check::Claims;
pub use snapshot_reader::{NullSink, load_snapshot, read_snapshot};
pub use snapshot_writer::{PendingSnapshot, SnapshotWriter, stream_snapshot};
pub use store::Store;
pub use utc::utc;
