//! Writes each snapshot on a thread of its own, so that writes do not wait. The storage thread then only renames it.
//!
//! That thread keeps the priority of the process. It shares the lock of the storage queue with the loop. On a busy
//! machine, a thread of low priority can hold a lock for seconds while it waits for a core.

use std::thread;
use std::time::Instant;

use tracing::{error, info, warn};
use zk_core::Input;
use zk_core::input::DiskError;
use zk_core::tree::DataTree;
use zk_executor::{PurgeEvent, disk_error};
use zk_jute::Zxid;
use zk_store::{PendingSnapshot, StoreError};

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
        self.purge(PurgeEvent::SnapshotEnded(Input::SnapshotDone { zxid, result }));
    }
}
