//! The storage thread: carries out the ordered stream of disk operations of the core (invariant 1).
//!
//! Neighbouring appends share one fsync: what queues up during an fsync is written and synced together. Threads of
//! their own write snapshots, and read them for a purge. This thread only renames and removes them. The first
//! operation that a failure may concern reports it. Everything after that is dropped until the core asks for a reload (invariant 4).
//!
//! Other threads reach the storage thread through [`handle`], and read [`status`] without waiting for the disk. These
//! two files and [`mod@store_config`] import neither this one nor `monitor`, so other folders may import them. Only
//! `server` imports the rest.

mod applier;
pub mod handle;
mod hard_state;
mod host;
pub(crate) mod loader;
mod monitor;
pub(crate) mod pace;
mod purges;
mod scrub;
mod small_files;
mod snapshots;
pub mod status;
pub mod store_config;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Instant;

use tracing::{error, warn};
use zk_core::admin_actions::Marker;
use zk_core::effect::{HistoryToKeep, IoId, PersistOp};
use zk_core::input::{DiskError, Persisted};
use zk_core::{Input, Shared};
use zk_executor::{PurgeEvent, Purger};
use zk_jute::Zxid;
use zk_member_api::insight::SlowPeriodKind;
use zk_store::{FileDisk, RetainedKind, Store, StoreError, retained_of_kind};

use self::handle::{Message, PurgeReply, StorageHandle};
use self::hard_state::HardStateSyncer;
use self::monitor::DiskMonitor;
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
    shared: Arc<Shared>,
    receiver: Receiver<Message>,
    own: StorageHandle,
    driver: Handle,
    metrics: Arc<Metrics>,
    record: Arc<Record>,
    status: Arc<StorageStatus>,
    monitor: Arc<DiskMonitor>,
    hard_state_syncer: HardStateSyncer,
    group: Group,
    /// When the present operations were queued.
    queued: Instant,
    recent_summaries: RecentSummaries,
    /// An operation failed. Everything up to the next reload is dropped.
    failed: bool,
    /// The directory was loaded once. Before that, nothing may be purged.
    loaded: bool,
    purger: Purger,
    /// Receivers of the result of a requested purge.
    purge_replies: Vec<PurgeReply>,
}

impl Storage {
    /// The thread's state, and a handle to it.
    pub fn new(
        config: StorageConfig,
        live: Live,
        shared: Arc<Shared>,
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
                shared.clone(),
                own.clone(),
                driver.clone(),
                status.clone(),
            ),
            hard_state_syncer: HardStateSyncer::start(store_config(&config)),
            store,
            config,
            live,
            shared,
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
            purger: Purger::default(),
            purge_replies: Vec::new(),
        };
        (storage, own)
    }

    /// Runs for ever.
    pub fn run(mut self) {
        self.status.faults.load(&self.config.data_dir);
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
            Message::Snapshot(tree_snapshot) => self.start_snapshot(tree_snapshot),
            Message::Written { zxid, began, result } => {
                self.commit();
                self.publish(zxid, began, result);
            }
            Message::Purge(reply) => {
                self.commit();
                self.purge_replies.extend(reply);
                self.purge(PurgeEvent::Requested);
            }
            Message::MakeRoom => {
                self.commit();
                self.monitor.has_made_room();
                self.purge(PurgeEvent::Measured);
            }
            Message::Reserve => {
                self.store.ensure_reserve();
            }
            Message::Scrub => {
                self.commit();
                self.scrub_members();
                self.scrub_record();
                self.scrub_markers();
            }
            Message::Diverged => {
                if let Err(error) = self.status.faults.record_divergence(&self.config.data_dir) {
                    warn!(%error, "cannot write the time of the divergence, so a restart forgets it");
                }
            }
            Message::Claims(reply) => {
                // The receiver is gone if the caller stopped waiting.
                drop(reply.try_send(self.store.expected_files()));
            }
            Message::Checked(checked) => {
                self.commit();
                self.purge(PurgeEvent::Checked(checked));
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
        self.failed = false;
        let result = zk_executor::carry_out(self, &op);
        self.record_outcome(&op, &result);
        self.report(io, result);
        if matches!(
            op,
            PersistOp::Load { .. } | PersistOp::WriteCurrentEpoch(_) | PersistOp::InstallSnapshot { .. }
        ) {
            self.monitor.check_again();
        }
        // No operation waits behind a load, and a store that cannot be read accepts only an operator's markers.
        self.failed &= !matches!(op, PersistOp::Load { .. });
    }

    /// Tells the other threads what `op` has changed.
    fn record_outcome(&mut self, op: &PersistOp, result: &Result<Persisted, StoreError>) {
        match op {
            PersistOp::Load { .. } => {
                if result.is_ok() && !std::mem::replace(&mut self.loaded, true) {
                    self.start_purge_timer();
                    self.remind_of_kept();
                }
                self.status.is_damaged.store(self.store.damage().is_some(), Ordering::Relaxed);
                self.monitor.report();
            }
            PersistOp::WriteCurrentEpoch(_) => {
                self.status.snapshot_lacks_headroom.store(false, Ordering::Relaxed)
            }
            PersistOp::InstallSnapshot { tree_snapshot, .. } => {
                self.status
                    .snapshot_lacks_headroom
                    .store(matches!(result, Err(StoreError::NoSpace { .. })), Ordering::Relaxed);
                if result.is_ok() {
                    *self.status.last_snapshot.lock() = Some((tree_snapshot.last_processed(), wall_ms()));
                }
            }
            PersistOp::Keep(HistoryToKeep::Tail { .. }) => {
                self.status.record_last_cut(&store_config(&self.config))
            }
            PersistOp::WriteMembers(members) if result.is_ok() => {
                self.config.members_version = members.version;
                let own_line = self.config.my_id.and_then(|id| members.line(id));
                if let Some(line) = own_line.filter(|line| line.has_client_port()) {
                    self.config.line_with_ports = Some(line.clone());
                }
                self.protect_members();
                self.warn_if_overruled(members);
            }
            PersistOp::Marker(Marker::Committed(_) | Marker::Lineage(_)) => self.hard_state_syncer.changed(),
            _ => {}
        }
    }

    /// The first warning may be in a log that is gone.
    fn remind_of_kept(&self) {
        let config = store_config(&self.config);
        self.status.record_last_cut(&config);
        let directories = retained_of_kind(&FileDisk, &config, RetainedKind::Kept)
            .into_iter()
            .flat_map(|kept| kept.paths)
            .collect::<Vec<_>>();
        if !directories.is_empty() {
            warn!(
                ?directories,
                remedy = zk_executor::KEPT_REMEDY,
                "this member keeps a history that it went on without"
            );
        }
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
            self.record.slow_period_ended(SlowPeriodKind::SlowFsync, took);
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
                self.hard_state_syncer.changed();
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
            self.failed = true;
            let mut failure = zk_executor::failure(&self.store, &error, self.config.heals);
            match (&mut failure, &error) {
                // The disk is not the cause, and the core reports the divergence.
                (DiskError::Damaged(_, damage), _) if damage.diverged => return failure,
                (DiskError::Damaged(..), _) | (_, StoreError::Corrupt { .. } | StoreError::Gap { .. }) => {
                    self.status.count_scrub_fault()
                }
                (DiskError::Corrupt(why), StoreError::Access { file, .. }) => why.cause += &owner(file),
                _ => {}
            }
            error!(%error, "disk operation failed");
            self.metrics.unrecoverable_errors.add(1);
            failure
        });
        self.status.full.store(matches!(result, Err(DiskError::NoSpace(_))), Ordering::Relaxed);
        self.driver.input(Input::Persisted { io, result });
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
