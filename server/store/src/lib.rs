//! Durable formats of a ZooKeeper server over one small [`Disk`] trait: transaction log, snapshots, epoch files, recovery,
//! truncation, installation of a leader's snapshot, purge, offline check.
//!
//! Bytes are upstream's, so a Java server and this one can take over each other's directory. What differs is the order of
//! steps: everything that must survive a crash is fsynced together with its name, every multi-step change has one commit
//! point, and a refusal changes nothing. The crate is synchronous and knows neither threads nor clocks; one storage
//! thread drives [`Store`].
//!
//! # Words
//!
//! Each word is defined on the item that its entry names, and the comments of this crate use it without
//! explanation. Private items come with their file, below `src`.
//!
//! - The store ([`Store`]) owns the files of a member. The core (`zk-core`) has the protocol, and talks to
//!   the other members.
//! - A history is a snapshot and the logged transactions after it. Its position
//!   ([`zk_jute::damage::LogPosition`]) is the current epoch and the last zxid.
//! - A recovery ([`Store::recover_as`]) loads the files, at a start or later. Its verdict
//!   (`recovery/judge/mod.rs`) is that they are intact, unverified or damaged. It refuses damaged files,
//!   until a person trusts them ([`Store::trust`]).
//! - A torn tail (`log/chain.rs`) is damage at the end of the newest log. A hole (`NewestLogEnd` in
//!   `recovery/judge/mod.rs`) has intact records behind it.
//! - The hard state (`HardState` in `record/hard_state.rs`) records how far the member has acknowledged. It
//!   has a stage and a generation, and is in two copies and a mirror (`record/hard_state_files.rs`).
//! - The lineage ([`zk_jute::epochs::Lineage`]) has the tables with which a member recognizes its history.
//! - A marker is a small file that records one fact for the next recovery. `clean` has the last zxid of an
//!   orderly stop, and a fence keeps the member from taking part. `names.rs` lists them.
//! - An installation ([`Store::install_snapshot`]) replaces the history by a leader's snapshot.
//! - A resync ([`ResyncMarker`]) first moves all data into a quarantine. Meanwhile the member requires a
//!   position ([`zk_jute::damage::HistoryState::AwaitsResync`]): it votes only for a candidate that has it.
//! - A log repair ([`zk_jute::damage::RepairProgress`]) fills each [gap](zk_jute::damage::LogGap) in the logs
//!   with an [offer](zk_jute::damage::RepairOffer) of another member.
//! - Retained data ([`RetainedData`]), such as a quarantine, is files that the member no longer uses. A
//!   manifest (`retained/manifest.rs`) says whether they may be the only copy of a write
//!   ([`RetainedData::only_copy`]).
//! - The scrub (`scrub/`) reads the files of a running member again.
//!
//! The zxid 1/5 is transaction 5 of epoch 1. `server/ARCHITECTURE.md` numbers the invariants. The lines with
//! `mutate!` or `mutants::is_active` inject bugs for the simulator to find, and do nothing in a release.

mod compression;
mod config;
pub mod disk;
mod epochs;
mod error;
mod retained;
// On Windows, the plugin for kubectl reads snapshots only from streams.
#[cfg(unix)]
pub mod file_disk;
mod files;
mod footprint;
mod install;
mod log;
mod log_repair;
mod markers;
pub mod mem_disk;
mod member_files;
mod mutants;
mod names;
mod offline;
#[cfg(unix)]
pub mod permissions;
mod purge;
mod record;
mod recovery;
mod repair;
mod scrub;
mod snapshot;
mod state;
mod store;
mod truncate;
mod utc;
mod zeros;

pub use compression::Compression;
pub use config::{DEFAULT_MAX_RECORD, LONGEST_RECORD, MAX_UNSYNCED, StoreConfig};
pub use disk::{Disk, DiskFile, DiskUsage, is_no_space};
pub use error::StoreError;
#[cfg(unix)]
pub use file_disk::FileDisk;
pub use footprint::{Footprint, first_log_and_last_snapshot, footprint};
pub use log::dump;
pub use log::history::read_history;
pub use log::reader::LogPlace;
pub use log::segment as log_segment;
pub use log_repair::offer::read_offer;
pub use mem_disk::MemDisk;
pub use member_files::{MemberFiles, MembersFile, check_members_file, text_before_damage};
pub use offline::past::PastFiles;
pub use offline::{check, repair_frames};
pub use purge::plan::{Goal, Removal, Shortfall};
pub use purge::{
    CheckedSnapshot, MIN_RETAIN, PurgeStep, Purged, SnapshotCheck, purge_directories, spare_bytes,
};
pub use record::epoch_file::epoch_in;
pub use record::hard_state_files::sync_hard_state;
pub use record::lineage::read_lineage;
pub use recovery::earlier_digest::{EarlierDigest, digest_before};
pub use recovery::start::Recovered;
pub use repair::Repair;
pub use retained::list::{
    RetainedData, RetainedKind, discard, discard_older_quarantines, list_retained, retained_of_kind,
};
pub use retained::quarantine::{ResyncMarker, headroom_for_resync};
pub use retained::replaced::{highest_retained_epoch, make_room_for_restore};
pub use scrub::fallback::Fallback;
pub use scrub::self_check::ExpectedFiles;
pub use snapshot::reader::{NullSink, load_snapshot, read_snapshot};
pub use snapshot::received::{ReceivedPart, receive_snapshot};
pub use snapshot::writer::{PendingSnapshot, SnapshotWriter, stream_snapshot};
pub use store::Store;
pub use utc::utc;
