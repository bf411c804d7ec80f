//! Long work of the store on threads of its own, so that writes do not wait: writing snapshots, and verifying them
//! before a purge. The storage thread then only renames or removes files.
//!
//! These threads keep the priority of the process. They share the lock of the storage queue with the loop. On a busy
//! machine, a thread of low priority can hold a lock for seconds while it waits for a core.

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use tracing::{error, info, warn};
use zk_core::Input;
use zk_core::input::DiskError;
use zk_core::tree::DataTree;
use zk_executor::disk_error;
use zk_jute::Zxid;
use zk_store::{PendingSnapshot, PurgePlan, StoreError};

use super::Storage;
use super::handle::Message;
use super::pace::Paced;
use crate::clock::wall_ms;

impl Storage {
    /// Writes a snapshot on a thread of its own. The core asks for one at a time.
    pub(super) fn start_snapshot(&self, tree_snapshot: Box<DataTree>) {
        let (zxid, began) = (tree_snapshot.last_processed(), Instant::now());
        let writer = match self.store.begin_snapshot() {
            Ok(writer) => writer,
            Err(error) => return self.own.send(Message::Written { zxid, began, result: Err(error) }),
        };
        let is_memory_tight = self.shared.memory.read().may_wait_for_snapshot(tree_snapshot.footprint());
        let (own, tight) = (self.own.clone(), self.monitor.is_tight() || is_memory_tight);
        let (monitor, metrics) = (self.monitor.clone(), self.metrics.clone());
        let write = move || {
            let writes = || (!tight && !monitor.is_tight()).then(|| metrics.logged.get());
            let result = writer.write(&Paced { tree_snapshot: &*tree_snapshot, writes: &writes }, zxid);
            own.send(Message::Written { zxid, began, result });
        };
        let spawned = thread::Builder::new().name("snapshot".to_owned()).spawn(write);
        if let Err(failure) = spawned {
            warn!(error = %failure, "no thread for a snapshot");
            self.driver.input(Input::SnapshotDone { zxid, result: Err(DiskError::Io(failure.to_string())) });
        }
    }

    pub(super) fn publish(
        &mut self,
        zxid: Zxid,
        began: Instant,
        result: Result<PendingSnapshot, StoreError>,
    ) {
        let result = result.and_then(|pending| self.store.publish_snapshot(pending));
        self.metrics.snapshot_time.record_time(began.elapsed());
        let result = match result {
            Ok(published) => {
                if published {
                    *self.status.last_snapshot.lock() = Some((zxid, wall_ms()));
                }
                info!(%zxid, took_ms = began.elapsed().as_millis() as u64, "snapshot written");
                Ok(())
            }
            Err(failure) => {
                self.metrics.snapshot_errors.add(1);
                error!(%zxid, error = %failure, "snapshot failed");
                Err(disk_error(&failure))
            }
        };
        // The appends that wait for space and the next snapshot go on when the core learns of the end. They must not outrun
        // the purge.
        self.make_room();
        let waits = result.is_ok() && self.purging && self.monitor.measure().wants_purge();
        let done = Input::SnapshotDone { zxid, result };
        if waits { self.after_purge = Some(done) } else { self.driver.input(done) }
    }

    /// Removes the oldest files if the space is short, and tells the core how much is free.
    pub(super) fn make_room(&mut self) {
        let is_usable = self.store.expected_files().is_some();
        if is_usable && self.monitor.measure().wants_purge() {
            self.verify_for_purge();
        }
        self.monitor.report();
    }

    pub(super) fn start_purge_timer(&self) {
        let (own, live, mut last) = (self.own.clone(), self.live.clone(), None::<Instant>);
        let tick = move || loop {
            if live
                .get()
                .purge_interval
                .is_some_and(|interval| last.is_none_or(|at| at.elapsed() >= interval))
            {
                last = Some(Instant::now());
                own.send(Message::Purge(None));
            }
            // A reload may change the interval.
            thread::sleep(Duration::from_secs(2));
        };
        if let Err(failure) = thread::Builder::new().name("purge".to_owned()).spawn(tick) {
            error!(error = %failure, "no thread for autopurge");
        }
    }

    /// Starts a purge of all files that `autopurge.snapRetainCount` does not keep.
    pub(super) fn start_purge(&mut self) {
        self.purges_all = true;
        self.verify_for_purge();
    }

    /// Verifies the snapshots that a purge keeps, on a thread of its own if any must be read: reading a large snapshot
    /// takes longer than a write may wait.
    fn verify_for_purge(&mut self) {
        if self.purging {
            return;
        }
        let (space, retain) = (self.monitor.measure(), self.live.get().snap_retain_count);
        let in_way = space.bytes_in_way_of_snapshots(self.shared.snapshot_bytes());
        let check = match self.store.begin_purge_for_snapshot(retain, in_way, space.is_one_volume()) {
            Ok(check) if check.is_quick() => return self.purge(check.verify()),
            Ok(check) => check,
            Err(failure) => return self.purged(Err(failure)),
        };
        let own = self.own.clone();
        let verify = move || own.send(Message::Verified(check.verify()));
        match thread::Builder::new().name("purge-verify".to_owned()).spawn(verify) {
            Ok(_) => self.purging = true,
            Err(failure) => warn!(error = %failure, "no thread for a purge"),
        }
    }

    pub(super) fn purge(&mut self, plan: Result<PurgePlan, StoreError>) {
        let removed = plan.and_then(|plan| {
            for file in plan.corrupt() {
                warn!(file = %file.display(), "a purge found a corrupt snapshot, and does not count it");
            }
            if self.purges_all {
                return self.store.finish_purge(plan);
            }
            let before = self.monitor.measure();
            self.store.finish_purge_until(plan, &|| self.monitor.measure().relieves(&before))
        });
        self.purged(removed);
        self.store.ensure_reserve();
        if self.monitor.measure().wants_purge() {
            self.thin_quarantines();
        }
        self.monitor.wake();
    }

    /// Reports the end of a purge.
    fn purged(&mut self, removed: Result<Vec<PathBuf>, StoreError>) {
        let cause = if std::mem::take(&mut self.purges_all) { "request" } else { "space" };
        for reply in self.purge_replies.drain(..) {
            // The receiver is gone if the caller stopped waiting.
            drop(reply.send(removed.as_ref().map(Clone::clone).map_err(ToString::to_string)));
        }
        match removed {
            Ok(removed) if removed.is_empty() => {}
            Ok(removed) => info!(cause, ?removed, "purge done"),
            Err(failure) => {
                warn!(error = %failure, "purge failed");
                // A failed fsync must end the process, whatever it was for. The core learns of it as of a failed
                // snapshot.
                if let DiskError::SyncFailed(text) = disk_error(&failure) {
                    let zxid = self.store.last_durable();
                    self.driver.input(Input::SnapshotDone { zxid, result: Err(DiskError::SyncFailed(text)) });
                }
            }
        }
    }
}
