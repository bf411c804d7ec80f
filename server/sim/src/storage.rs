//! The storage thread of one member: it takes disk operations in their order and makes them durable in batches.
//!
//! Neighbouring appends share one fsync. They are written when the batch begins and synced when it ends, so a power cut in between
//! finds them written and not durable; every other operation is carried out as a whole at the end, and a planned power cut can
//! strike between any two of its steps. After an error everything is dropped until the next `Load`, as the core expects.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::path::Path;

use bytes::Bytes;
use zk_core::config::{Membership, OnUnusable};
use zk_core::effect::{IoId, PersistOp};
use zk_core::input::LinkId;
use zk_core::input::{DiskError, Persisted};
use zk_core::replay::{Replay, Replayed};
use zk_core::space::{DiskSpace, Volume};
use zk_core::tree::{DataTree, TreeBuilder};
use zk_executor::{Host, LoadedHistory, PurgeEvent, PurgeProgress, Purger, disk_error};
use zk_jute::Zxid;
use zk_jute::damage::{LogGap, RepairOffer};
use zk_jute::tree_snapshot::{LogSink, SnapshotSource as _, UnappliedTail};
use zk_jute::txn::{LoggedTxn, TxnDigest};
use zk_store::{
    LogPlace, MIN_RETAIN, MemberFiles, PendingSnapshot, ReceivedPart, SnapshotWriter, Store, StoreConfig,
    StoreError,
};

use crate::disk::{LOG_DIR, SimDisk};
use crate::options::Options;
use crate::oracle::ledger::Entry;

/// Where every member keeps its data on its own disk.
pub const DATA_DIR: &str = "/data";
/// The files of the epochs.
pub const ACCEPTED_EPOCH: &str = "/data/version-2/acceptedEpoch";
pub const CURRENT_EPOCH: &str = "/data/version-2/currentEpoch";
/// The marker file of a member that quarantines its data.
pub const RESYNC: &str = "/data/resync";
/// The marker file of a fenced member.
pub const FENCED: &str = "/data/fenced";
/// The marker of a first bootstrap.
pub const INITIALIZE: &str = "/data/initialize";

/// Where every member keeps its configurations: as with a `zoo.cfg` that cannot be written.
pub fn member_files(disk: &SimDisk) -> MemberFiles<SimDisk> {
    MemberFiles::in_data_dir(disk.clone(), Path::new("/conf/zoo.cfg"), Path::new(DATA_DIR))
}

/// The operation that the storage works on.
#[derive(Debug)]
pub enum Running {
    /// Written, not yet synced.
    Appends { entries: Vec<(IoId, Entry)>, failed: Option<(IoId, DiskError)> },
    /// To be carried out when its time is over.
    One(IoId, PersistOp),
}

/// A periodic snapshot in the making.
pub struct Snapshotting {
    pub tree_snapshot: Box<DataTree>,
    pub writer: Result<SnapshotWriter<SimDisk>, DiskError>,
    /// Written out, waiting for the storage to be idle to get its name.
    pub written: Option<Result<PendingSnapshot, DiskError>>,
}

/// Something for the storage thread to do.
#[derive(Debug)]
pub enum Job {
    Op(IoId, PersistOp),
    /// Begin a periodic snapshot, which then goes on beside the stream.
    Snapshot(Box<DataTree>),
}

/// A replay that shows the oracles what it applies.
struct Watched<'a> {
    replay: Replay,
    applied: &'a RefCell<Vec<Entry>>,
}

impl LogSink for Watched<'_> {
    type Database = (DataTree, Replayed);

    fn txn(&mut self, txn: LoggedTxn) {
        self.applied.borrow_mut().push(Entry::new(txn.zxid(), &txn.bytes));
        self.replay.txn(txn);
    }

    fn earlier_digest(&mut self, zxid: Zxid, digest: TxnDigest) {
        self.replay.earlier_digest(zxid, digest);
    }

    fn finish(self, rest: &[LoggedTxn]) -> Result<Self::Database, String> {
        self.replay.finish(rest)
    }
}

/// Queue and store of one process.
pub struct Storage {
    pub store: Store<SimDisk>,
    /// The disk, for reads that bypass the store.
    disk: SimDisk,
    config: StoreConfig,
    /// Where the last part of a DIFF ended. As in the server, it outlives changes of the logs.
    place: Cell<Option<LogPlace>>,
    members: MemberFiles<SimDisk>,
    /// Bound: what the core lets be outstanding.
    queue: VecDeque<Job>,
    pub running: Option<Running>,
    /// An operation failed: nothing but a `Load` is carried out.
    broken: bool,
    /// A scenario stops the disk.
    pub held: bool,
    pub snapshot: Option<Snapshotting>,
    /// Old files are removed after each snapshot.
    purge: bool,
    /// See [`zk_executor::failure`].
    repairs_itself: bool,
    /// Half of the installations find a full volume, unless it has a size of its own.
    is_tight: bool,
    purger: Purger,
    /// The disk has small volumes. Otherwise, a fault that fills it is told to the core, but makes no purge.
    is_small: bool,
    /// The transactions that the last load applied.
    pub replayed: Vec<Entry>,
}

impl Storage {
    /// The storage of a new process.
    pub fn open(disk: &SimDisk, options: &Options) -> Self {
        let config = store_config(options);
        Self {
            store: Store::open(disk.clone(), config.clone()),
            disk: disk.clone(),
            config,
            place: Cell::default(),
            members: member_files(disk),
            queue: VecDeque::new(),
            running: None,
            broken: false,
            held: false,
            snapshot: None,
            purge: options.purge,
            repairs_itself: !options.standalone && options.on_unusable != OnUnusable::Exit,
            is_tight: false,
            purger: Purger::default(),
            is_small: options.volumes.is_some(),
            replayed: Vec::new(),
        }
    }

    /// Reads a part of the history for a learner; `None` if the logs do not have it.
    pub fn read_history(
        &self,
        from: Zxid,
        until: Zxid,
        most: usize,
        part: Option<usize>,
    ) -> Option<Vec<LoggedTxn>> {
        // The logs of a run are too short for parts of the real size.
        let part = part.map(|part| part.min(400));
        let mut place = self.place.get();
        let read = zk_store::read_history(&self.disk, &self.config, from, until, most, part, &mut place);
        self.place.set(place);
        read.ok().flatten()
    }

    /// Reads a part of `gap` for a damaged member. Logs are small here, and so is an offer.
    pub fn read_offer(&self, gap: LogGap) -> RepairOffer {
        zk_store::read_offer(&self.disk, &self.config, gap, 300, &mut None).unwrap_or(RepairOffer::empty(gap))
    }

    /// Adds an operation; dropped if an earlier one failed.
    pub fn push(&mut self, io: IoId, op: PersistOp) {
        if self.broken && !matches!(op, PersistOp::Load { .. }) {
            return;
        }
        self.broken = false;
        self.queue.push_back(Job::Op(io, op));
    }

    /// Adds a periodic snapshot behind the operations before it.
    pub fn push_snapshot(&mut self, tree_snapshot: Box<DataTree>) {
        self.queue.push_back(Job::Snapshot(tree_snapshot));
    }

    /// Operations that wait or are being carried out.
    pub fn depth(&self) -> usize {
        self.queue.len() + usize::from(self.running.is_some())
    }

    /// Takes a snapshot that is next in the queue; true if there was one.
    pub fn begin_snapshot(&mut self) -> bool {
        if self.held || self.running.is_some() {
            return false;
        }
        let Some(Job::Snapshot(tree_snapshot)) =
            self.queue.pop_front_if(|job| matches!(job, Job::Snapshot(_)))
        else {
            return false;
        };
        let writer = self.store.begin_snapshot().map_err(|error| disk_error(&error));
        self.snapshot = Some(Snapshotting { tree_snapshot, writer, written: None });
        true
    }

    /// Takes the next batch of at most `batch_max` appends, or one other operation. Returns true if there is one.
    pub fn begin(&mut self, batch_max: usize) -> bool {
        if self.held || self.running.is_some() {
            return false;
        }
        let Some(Job::Op(io, op)) = self.queue.pop_front_if(|job| matches!(job, Job::Op(..))) else {
            return false;
        };
        self.running = Some(match op {
            PersistOp::Append { zxid, bytes, committed } => {
                self.store.learn_committed(committed);
                self.begin_appends(io, Entry::new(zxid, &bytes), batch_max)
            }
            other => Running::One(io, other),
        });
        true
    }

    fn begin_appends(&mut self, io: IoId, first: Entry, batch_max: usize) -> Running {
        let mut entries = Vec::new();
        let mut next = Some((io, first));
        while let Some((io, entry)) = next.take() {
            if let Err(error) = self.store.append(entry.zxid, &entry.bytes) {
                self.fail();
                return Running::Appends { entries, failed: Some((io, disk_error(&error))) };
            }
            entries.push((io, entry));
            let more = |job: &mut Job| {
                matches!(job, Job::Op(_, PersistOp::Append { .. })) && entries.len() < batch_max
            };
            if let Some(Job::Op(io, PersistOp::Append { zxid, bytes, committed })) =
                self.queue.pop_front_if(more)
            {
                self.store.learn_committed(committed);
                next = Some((io, Entry::new(zxid, &bytes)));
            }
        }
        Running::Appends { entries, failed: None }
    }

    /// Syncs what [`Storage::begin`] appended.
    pub fn finish_appends(&mut self) -> Result<(), DiskError> {
        self.store.sync().map_err(|error| {
            self.fail();
            disk_error(&error)
        })
    }

    /// Writes the `stream` of a SNAP as it came.
    pub fn receive(&self, link: LinkId, stream: &Bytes, tree: &DataTree) {
        let database = stream.slice(..stream.len() - 4 - zk_jute::quorum::SNAP_SIGNATURE.len());
        let parts = [ReceivedPart::Bytes(database), ReceivedPart::End(tree.tail())].into_iter();
        let transfer = (link.0, tree.last_processed());
        zk_store::receive_snapshot(&self.disk, &self.config, transfer, parts);
    }

    /// Carries one operation out.
    pub fn carry_out(&mut self, op: &PersistOp) -> Result<Persisted, DiskError> {
        self.is_tight = !self.is_small
            && matches!(op, PersistOp::InstallSnapshot { tree_snapshot, .. } if tree_snapshot.last_processed().counter() % 2 == 0);
        let done = zk_executor::carry_out(self, op).map_err(|error| {
            self.fail();
            zk_executor::failure(&self.store, &error, self.repairs_itself)
        });
        // Nothing waits behind a load, and a store that cannot be read only writes the marker files of admin actions.
        self.broken &= !matches!(op, PersistOp::Load { .. });
        done
    }

    /// Writes the snapshot out under a temporary name.
    pub fn write_snapshot(&mut self) {
        if let Some(Snapshotting { tree_snapshot, writer, written }) = &mut self.snapshot {
            let zxid = tree_snapshot.last_processed();
            *written = Some(match writer {
                Ok(writer) => writer.write(&**tree_snapshot, zxid).map_err(|error| disk_error(&error)),
                Err(error) => Err(error.clone()),
            });
        }
    }

    /// Gives a written snapshot its name, between two batches as the storage thread does.
    pub fn publish_snapshot(&mut self) -> Option<(Zxid, Result<(), DiskError>)> {
        if self.running.is_some() || self.snapshot.as_ref()?.written.is_none() {
            return None;
        }
        let snapshot = self.snapshot.take()?;
        let zxid = snapshot.tree_snapshot.last_processed();
        let result = snapshot.written?.and_then(|pending| {
            self.store.publish_snapshot(pending).map(drop).map_err(|error| disk_error(&error))
        });
        if self.purge && result.is_ok() {
            // A purge that cannot remove something costs space only; a failed fsync ends the process wherever it happens.
            if let Err(error @ StoreError::SyncFailed { .. }) = self.store.purge(MIN_RETAIN) {
                return Some((zxid, Err(disk_error(&error))));
            }
        }
        Some((zxid, result))
    }

    pub fn measure(&self) -> DiskSpace {
        DiskSpace { is_purging: self.purger.is_purging(), ..zk_executor::measure(&self.disk, &self.config) }
    }

    pub fn purge(&mut self, event: PurgeEvent, data_bytes: Option<u64>) -> PurgeProgress<SimDisk> {
        let space = || zk_executor::measure(&self.disk, &self.config);
        self.purger.advance(event, &mut self.store, &space, data_bytes)
    }

    /// Drops all operations up to the next Load.
    fn fail(&mut self) {
        let load = self.queue.iter().position(|job| matches!(job, Job::Op(_, PersistOp::Load { .. })));
        let dropped = load.unwrap_or(self.queue.len());
        let mut at = 0;
        self.queue.retain(|job| {
            at += 1;
            at > dropped || matches!(job, Job::Snapshot(_))
        });
        self.broken = load.is_none();
    }
}

impl Host for Storage {
    type Disk = SimDisk;

    fn store(&mut self) -> &mut Store<SimDisk> {
        &mut self.store
    }

    fn member_files(&self) -> Option<&MemberFiles<SimDisk>> {
        Some(&self.members)
    }

    fn point_to(&self, _: &Membership, _: &str, _: &str) -> String {
        unreachable!("zoo.cfg cannot be written here")
    }

    fn recover(
        &mut self,
        unapplied: Option<UnappliedTail>,
        readers: bool,
    ) -> Result<LoadedHistory, StoreError> {
        let applied = RefCell::new(Vec::new());
        let found = self.store.recover_as(unapplied, TreeBuilder::new, |tree_snapshot, at| {
            applied.take();
            Ok(Watched { replay: Replay::new(tree_snapshot, at, readers)?, applied: &applied })
        });
        self.replayed = applied.take();
        found
    }

    fn gauge(&self) -> Box<dyn Fn() -> DiskSpace> {
        let (disk, config, is_small) = (self.disk.clone(), self.config.clone(), self.is_small);
        let volume =
            if self.is_tight { Volume { total: disk.used() as u64, free: 0 } } else { Volume::UNKNOWN };
        Box::new(move || if is_small { zk_executor::measure(&disk, &config) } else { DiskSpace::on(volume) })
    }

    fn spawn(&self, work: impl FnOnce() + Send + 'static) {
        work();
    }
}

/// The settings of each member's store.
pub fn store_config(options: &Options) -> StoreConfig {
    StoreConfig {
        log_dir: if options.split { LOG_DIR } else { DATA_DIR }.into(),
        prealloc_bytes: options.prealloc,
        autocreate: options.autocreate,
        reserve_bytes: 512,
        replay_bytes: options.replay_bytes,
        asks_voters: !options.standalone,
        ..StoreConfig::new(DATA_DIR)
    }
}
