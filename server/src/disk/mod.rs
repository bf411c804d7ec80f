//! The storage thread: carries out the ordered stream of disk operations of the core (invariant 1).
//!
//! Neighbouring appends share one fsync: what queues up during an fsync is written and synced together. Threads of
//! their own write snapshots (`background`); this thread only renames them. The first operation that a failure may
//! concern reports it. Everything after that is dropped until the core asks for a reload (invariant 4).
//!
//! Other threads reach the storage thread through [`handle`], and read [`status`] without waiting for the disk. These
//! two files and [`mod@store_config`] import neither this one nor `monitor`, so other folders may import them. Only
//! `server` imports the rest.

mod background;
pub mod handle;
mod install;
mod kept;
mod loader;
mod marks;
mod monitor;
pub(crate) mod pace;
mod promises;
mod scrub;
mod small_files;
pub mod status;
pub mod store_config;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Instant;

use tracing::{error, info, warn};
use zk_core::Input;
use zk_core::config::{Membership, MemoryBudget, static_file};
use zk_core::effect::{IoId, PersistOp};
use zk_core::input::{DiskError, Persisted, Recovery};
use zk_core::replay::Replay;
use zk_jute::Zxid;
use zk_jute::image::UnappliedTail;
use zk_jute::snapshot::SnapshotTail;
use zk_member_api::insight::TroubleKind;
use zk_store::{FileDisk, Store, StoreError};

use self::handle::{Message, PurgeReply, StorageHandle};
use self::loader::Loader;
use self::monitor::DiskMonitor;
use self::promises::PromiseSyncer;
use self::status::StorageStatus;
use self::store_config::store_config;
use crate::clock::{millis, wall_ms};
use crate::config::{Live, StorageConfig};
use crate::handle::Handle;
use crate::metrics::{Metrics, RecentSummaries};
use crate::record::Record;

/// Bytes of appends in one fsync. The store may hold 16 MiB unsynced. This is less, so that the first append of a
/// group does not wait long for the last.
const GROUP_BYTES: usize = 4 << 20;

/// Without this warning, the members of a new ensemble look for a leader and name no cause.
const NO_HISTORY: &str = "this member has no data and db.autocreate is false, so it cannot vote until it has copied the data of a \
    leader. If the ensemble is new, start all members and run `zk-server initialize zoo.cfg` on each. Otherwise start the \
    members that have data. On Kubernetes, the operator does both";

/// Takes the place of [`StoreError::remedy`], which is for a server without other voters.
const HEALS: &str = "the other voters can repair this member in a resync or a refill, so change no file while one of them may \
    have its writes";

/// Appends that are written and wait for their fsync.
#[derive(Default)]
struct Group {
    first: Option<IoId>,
    last: IoId,
    zxid: Zxid,
    count: u64,
    bytes: usize,
    /// The time each batch was queued, and its number of appends.
    queued: Vec<(Instant, u64)>,
}

/// The thread's state.
pub struct Storage {
    store: Store<FileDisk>,
    config: StorageConfig,
    live: Live,
    memory: MemoryBudget,
    receiver: Receiver<Message>,
    own: StorageHandle,
    driver: Handle,
    metrics: Arc<Metrics>,
    record: Arc<Record>,
    status: Arc<StorageStatus>,
    monitor: Arc<DiskMonitor>,
    promise_syncer: PromiseSyncer,
    group: Group,
    /// When the present operations were queued.
    queued: Instant,
    recent_summaries: RecentSummaries,
    /// An operation failed. Everything up to the next reload is dropped.
    failed: bool,
    /// The directory was loaded once. Before that, nothing may be purged.
    loaded: bool,
    /// A thread is verifying snapshots for a purge. There is only one at a time.
    purging: bool,
    /// A user or the timer asked for that purge. Otherwise it removes only as much as the space requires.
    purges_all: bool,
    /// Receivers of the result of that purge.
    purge_replies: Vec<PurgeReply>,
    /// The end of a snapshot, which the core learns when that purge has made room.
    after_purge: Option<Input>,
    /// The quarantines that have no more files to give up.
    thinned: Arc<parking_lot::Mutex<Vec<String>>>,
}

impl Storage {
    /// The thread's state, and a handle to it.
    pub fn new(
        config: StorageConfig,
        live: Live,
        memory: MemoryBudget,
        driver: Handle,
        metrics: Arc<Metrics>,
        record: Arc<Record>,
        status: Arc<StorageStatus>,
    ) -> (Self, StorageHandle) {
        let (own, receiver) = StorageHandle::new(metrics.clone());
        let store = Store::open(FileDisk, store_config(&config));
        let group = Group::default();
        let storage = Self {
            monitor: DiskMonitor::new(
                config.clone(),
                live.clone(),
                own.clone(),
                driver.clone(),
                status.clone(),
            ),
            promise_syncer: PromiseSyncer::start(store_config(&config)),
            store,
            config,
            live,
            memory,
            receiver,
            own: own.clone(),
            driver,
            metrics,
            record,
            status,
            group,
            queued: Instant::now(),
            recent_summaries: RecentSummaries::default(),
            failed: false,
            loaded: false,
            purging: false,
            purges_all: false,
            purge_replies: Vec::new(),
            after_purge: None,
            thinned: Arc::default(),
        };
        (storage, own)
    }

    /// Runs for ever.
    pub fn run(mut self) {
        self.protect_members();
        self.monitor.start();
        loop {
            let message = if self.group.count == 0 {
                self.receiver.recv().ok()
            } else {
                match self.receiver.try_recv() {
                    Ok(message) => Some(message),
                    Err(TryRecvError::Empty) => {
                        self.commit();
                        continue;
                    }
                    Err(TryRecvError::Disconnected) => None,
                }
            };
            // The thread holds a sender itself, so there is always another message.
            let Some(message) = message else { return };
            self.message(message);
        }
    }

    fn message(&mut self, message: Message) {
        match message {
            Message::Ops { queued, ops } => {
                self.metrics.disk_queue.leave(ops.len(), queued);
                self.queued = queued;
                let began = Instant::now();
                ops.into_iter().for_each(|(io, op)| self.op(io, op));
                self.metrics.disk_queue.processed(began.elapsed());
            }
            Message::Snapshot(image) => self.start_snapshot(image),
            Message::Written { zxid, began, result } => {
                self.commit();
                self.publish(zxid, began, result);
            }
            Message::Purge(reply) => {
                self.commit();
                self.purge_replies.extend(reply);
                self.start_purge();
            }
            Message::MakeRoom => {
                self.commit();
                self.make_room();
            }
            Message::Reserve => {
                self.store.ensure_reserve();
            }
            Message::Scrub => {
                self.commit();
                self.scrub_members();
                self.scrub_record();
                self.scrub_marks();
            }
            Message::Claims(reply) => {
                // The receiver is gone if the caller stopped waiting.
                drop(reply.try_send(self.store.claims()));
            }
            Message::Verified(plan) => {
                self.commit();
                self.purging = false;
                self.purge(plan);
                if let Some(done) = self.after_purge.take() {
                    self.monitor.report();
                    self.driver.input(done);
                }
            }
        }
    }

    fn op(&mut self, io: IoId, op: PersistOp) {
        if self.failed && !matches!(op, PersistOp::Load { .. }) {
            return;
        }
        if let PersistOp::Append { zxid, bytes, committed } = op {
            self.store.learn_committed(committed);
            return self.append(io, zxid, &bytes);
        }
        self.commit();
        if self.failed && !matches!(op, PersistOp::Load { .. }) {
            return;
        }
        let load = matches!(op, PersistOp::Load { .. });
        let repairs =
            load || matches!(op, PersistOp::WriteCurrentEpoch(_) | PersistOp::InstallSnapshot { .. });
        let result = match op {
            PersistOp::Load { unapplied, readers } => {
                self.failed = false;
                let loaded =
                    self.load(unapplied, readers).map(|recovery| Persisted::Loaded(Box::new(recovery)));
                if loaded.is_ok() && !std::mem::replace(&mut self.loaded, true) {
                    self.start_purge_timer();
                    self.remind_of_kept();
                }
                self.status.is_damaged.store(self.store.damage().is_some(), Ordering::Relaxed);
                self.make_room();
                loaded
            }
            PersistOp::Append { .. } => unreachable!("appends are grouped"),
            PersistOp::WriteAcceptedEpoch(epoch) => {
                self.store.write_accepted_epoch(epoch).map(|()| Persisted::Done)
            }
            PersistOp::WriteCurrentEpoch(epoch) => {
                self.status.snapshot_lacks_room.store(false, Ordering::Relaxed);
                self.store.write_current_epoch(epoch).map(|()| Persisted::Done)
            }
            PersistOp::Keep(keep) => self.keep(&keep).map(|()| Persisted::Done),
            PersistOp::Truncate { zxid } => self.store.truncate(zxid).map(|_| Persisted::Done),
            PersistOp::InstallSnapshot { image, current, tail } => {
                self.install(&image, &tail, current).map(|()| Persisted::Done)
            }
            PersistOp::Refill(offer) => self.store.refill(offer.as_deref()).map(Persisted::Refill),
            PersistOp::RollLog => self.store.roll().map(|()| Persisted::Done),
            PersistOp::WriteMembers(members) => self.write_members(&members).map(|()| Persisted::Done),
            PersistOp::WriteSeenMembers(seen) => {
                let text = seen.map(|seen| seen.to_file(true));
                let files = self.config.member_files.as_ref();
                files.map_or(Ok(()), |files| files.write_seen(text.as_deref())).map(|()| Persisted::Done)
            }
            PersistOp::Mark(mark) => self.mark(&mark).map(|()| Persisted::Done),
            PersistOp::WriteCleanMarker { zxid, committed } => {
                let clean = self.store.write_clean_marker(zxid);
                clean.and_then(|()| self.store.note_committed(committed)).map(|()| Persisted::Done)
            }
        };
        self.report(io, result);
        if repairs {
            self.monitor.check_again();
        }
        // No operation waits behind a load, and a store that cannot be read accepts only the marks of an operator.
        self.failed &= !load;
    }

    /// Writes `members` as the committed configuration, and updates `zoo.cfg`.
    fn write_members(&mut self, members: &Membership) -> Result<(), StoreError> {
        // Without reconfigEnabled the core never asks for it.
        let Some(files) = &self.config.member_files else { return Ok(()) };
        let client_in_line =
            self.config.my_id.and_then(|id| members.line(id)).is_some_and(|line| line.client.is_some());
        files.write_committed(
            members.version,
            &members.to_file(false),
            |text, pointer| static_file::with_pointer(text, pointer, client_in_line),
            |seen| Membership::version_of(seen.as_bytes()) <= members.version,
        )?;
        self.config.members_version = members.version;
        self.protect_members();
        Ok(())
    }

    fn append(&mut self, io: IoId, zxid: Zxid, bytes: &bytes::Bytes) {
        self.group.first.get_or_insert(io);
        self.group.last = io;
        self.group.count += 1;
        self.group.bytes += bytes.len();
        self.group.zxid = zxid;
        match self.group.queued.last_mut() {
            Some((queued, count)) if *queued == self.queued => *count += 1,
            _ => self.group.queued.push((self.queued, 1)),
        }
        self.metrics.written(bytes, &mut self.recent_summaries);
        if let Err(error) = self.store.append(zxid, bytes) {
            // No write since the last fsync is reliable, so the whole group has failed.
            let group = std::mem::take(&mut self.group);
            return self.report(group.first.unwrap_or(io), Err(error));
        }
        if self.group.bytes >= GROUP_BYTES {
            self.commit();
        }
    }

    /// Syncs what was appended and reports it.
    fn commit(&mut self) {
        let group = std::mem::take(&mut self.group);
        let Some(first) = group.first else { return };
        let began = Instant::now();
        let result = self.store.sync();
        let took = began.elapsed();
        self.metrics.fsync_time.record(millis(took));
        self.metrics.sync_batch_size.record(group.count);
        if took >= self.config.fsync_warning {
            self.metrics.fsync_threshold_exceeded.add(1);
            self.record.trouble(TroubleKind::SlowFsync, took);
            warn!(
                took_ms = took.as_millis() as u64,
                "fsync of the transaction log was slow; see fsync.warningthresholdms"
            );
        }
        match result {
            Ok(()) => {
                self.metrics.disk_queue.flushed(took, &group.queued);
                self.metrics.transaction_latency.flushed(group.zxid);
                self.report(group.last, Ok(Persisted::Done));
                self.promise_syncer.changed();
                if let Some(log) = self.store.take_rewritten_log() {
                    warn!(file = %log.display(), "another program deleted the current log, so the server wrote it again");
                }
                self.roll_if_large();
                if self.store.take_log_extended() {
                    self.monitor.wake();
                }
            }
            Err(error) => self.report(first, Err(error)),
        }
    }

    /// `txnLogSizeLimitInKb`.
    fn roll_if_large(&mut self) {
        let Some(limit) = self.config.log_size_limit else { return };
        if self.store.log_bytes_since_roll() >= limit
            && let Err(error) = self.store.roll()
        {
            // The store refuses further operations now, and the next one reports that.
            warn!(%error, "the log could not be rolled");
        }
    }

    fn report(&mut self, io: IoId, result: Result<Persisted, StoreError>) {
        let result = result.map_err(|error| {
            error!(%error, "disk operation failed");
            self.failed = true;
            let (damage, fault) = (self.store.damage(), error.to_string());
            match (disk_error(error), damage) {
                (DiskError::Corrupt(text), Some(damage)) => {
                    if !damage.diverged {
                        self.status.count_scrub_fault();
                    }
                    DiskError::Damaged(
                        if self.config.asks_voters { format!("{HEALS}. Cause: {fault}") } else { text },
                        damage,
                    )
                }
                (error, _) => error,
            }
        });
        self.status.full.store(matches!(result, Err(DiskError::NoSpace(_))), Ordering::Relaxed);
        if result.is_err() {
            self.metrics.unrecoverable_errors.add(1);
        }
        self.driver.input(Input::Persisted { io, result });
    }

    fn load(&mut self, unapplied: Option<UnappliedTail>, readers: bool) -> Result<Recovery, StoreError> {
        let began = Instant::now();
        let compare = self.config.digest_enabled;
        let recovered = self.store.recover_as(unapplied, Loader::new, |image, at| {
            let at = at.map(|(zxid, tail)| (zxid, if compare { tail } else { undigested(tail) }));
            Replay::new(image.finish()?, at, readers)
        })?;
        for repair in &recovered.repairs {
            warn!(%repair, "recovery repaired the data directory");
        }
        // A resync empties the directory on request, and a later load would only repeat the warning.
        if self.config.in_ensemble && recovered.no_history && recovered.resync.is_none() && !self.loaded {
            warn!("{NO_HISTORY}");
        }
        if let Some(zxid) = recovered.snapshot_zxid {
            *self.status.last_snapshot.lock() = Some((zxid, wall_ms()));
        }
        let (tree, replayed) = recovered.image;
        let transactions = replayed.count + recovered.tail.len() as u64;
        if recovered.snapshot_zxid.is_none() && recovered.tail.is_empty() && !recovered.no_history {
            // Upstream writes this file for a new database. Without it, a Java server could not start on this
            // directory.
            self.store.write_snapshot(&tree, Zxid::ZERO)?;
        }
        let took = began.elapsed();
        self.metrics.db_init_time.record(millis(took));
        self.metrics.startup_txns_loaded.record(transactions);
        self.metrics.startup_snap_load_time.record(millis(recovered.snapshot_took));
        self.metrics.startup_txns_load_time.record(millis(recovered.log_took));
        info!(
            nodes = tree.node_count(),
            snapshot_zxid = %replayed.from,
            transactions,
            zxid = %recovered.last_logged,
            took_ms = took.as_millis() as u64,
            "data loaded"
        );
        Ok(Recovery {
            tree,
            replayed,
            tail: recovered.tail,
            last_logged: recovered.last_logged,
            committed: recovered.committed,
            accepted: recovered.accepted,
            current: recovered.current,
            no_history: recovered.no_history,
            owed: recovered.owed,
            owed_commit: recovered.owed_commit,
            epoch_ends: recovered.epoch_ends,
            is_refilled: recovered.is_refilled,
            is_copy: recovered.is_copy,
            fence: recovered.fence.map(Into::into),
            resync: recovered.resync.map(|resync| (resync.quarantine.into(), resync.since_ms)),
        })
    }
}

/// The footer of a snapshot without its digest, so that the nodes are loaded without a comparison.
fn undigested(tail: SnapshotTail) -> SnapshotTail {
    SnapshotTail { digest: None, ..tail }
}

fn disk_error(error: StoreError) -> DiskError {
    let text = error.to_string();
    let remedy = error.remedy().map(|remedy| format!(". {remedy}")).unwrap_or_default();
    match error {
        StoreError::Access { file, .. } => DiskError::Corrupt(format!("{text}{}{remedy}", owner(&file))),
        StoreError::NoSpace { .. } => DiskError::NoSpace(text),
        StoreError::SyncFailed { .. } | StoreError::Dead { .. } => DiskError::SyncFailed(text),
        StoreError::Io { .. } | StoreError::OutOfUse { .. } => DiskError::Io(text),
        StoreError::Corrupt { .. }
        | StoreError::Unreadable { .. }
        | StoreError::Refused { .. }
        | StoreError::Gap { .. }
        | StoreError::TruncateImpossible { .. }
        | StoreError::Config { .. } => DiskError::Corrupt(text + &remedy),
    }
}

/// The owner of a file that could not be used, or of the nearest directory above it that can be read.
pub(crate) fn owner(file: &Path) -> String {
    use std::os::unix::fs::MetadataExt;
    let mine = rustix::process::geteuid().as_raw();
    let found = file.ancestors().find_map(|path| Some((path, std::fs::symlink_metadata(path).ok()?)));
    found.map_or_else(String::new, |(path, there)| {
        let (path, mode) = (path.display(), there.mode() & 0o7777);
        format!(
            " ({path} belongs to user {} with mode {mode:04o}, and this process is user {mine})",
            there.uid()
        )
    })
}
