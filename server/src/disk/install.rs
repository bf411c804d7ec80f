//! The installation of a leader's snapshot, and the room that it needs.
//!
//! Until the new history is durable, the quarantine may have the only other copy of an old record. So it gives up only what the
//! installation needs, and makes room for later snapshots afterwards.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use tracing::warn;
use zk_core::space::Space;
use zk_core::tree::DataTree;
use zk_jute::{Epoch, Zxid};
use zk_store::{SpareFiles, StoreError, stream_snapshot};

use super::Storage;
use crate::clock::wall_ms;

impl Storage {
    /// Replaces the history by `image` and the transactions after it.
    pub(super) fn install(
        &mut self,
        image: &DataTree,
        tail: &[(Zxid, Bytes)],
        current: Epoch,
    ) -> Result<(), StoreError> {
        let zxid = image.last_processed();
        let spare = self.store.spare_files();
        let mut bytes = 0;
        if let Some(spare) = &spare {
            bytes = stream_snapshot(image, zxid, &mut |_| Ok(()))?;
            let log = tail.iter().map(|(_, body)| body.len() as u64).sum();
            self.free(spare, bytes, |space| space.has_room_to_install(bytes, log))?;
        }
        let installed = self.store.install_snapshot(image, zxid, tail, current);
        let lacks_room = matches!(installed, Err(StoreError::NoSpace { .. }));
        self.status.snapshot_lacks_room.store(lacks_room, Ordering::Relaxed);
        installed?;
        *self.status.last_snapshot.lock() = Some((zxid, wall_ms()));
        spare.map_or(Ok(()), |spare| self.free(&spare, 0, |space| space.has_room_for_history(bytes)))
    }

    fn free(
        &mut self,
        spare: &SpareFiles,
        needed: u64,
        is_enough: impl Fn(Space) -> bool,
    ) -> Result<(), StoreError> {
        let removed = self.store.remove_spare_files(spare, needed, &|| is_enough(self.monitor.measure()))?;
        if !removed.is_empty() {
            warn!(
                ?removed,
                "the space is short: removed older files from the quarantine, which keeps its last state"
            );
        }
        Ok(())
    }
}
