//! The installation of a leader's snapshot, and the room that it needs.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use tracing::warn;
use zk_core::tree::DataTree;
use zk_jute::{Epoch, Zxid};
use zk_store::{StoreError, stream_snapshot};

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
        self.make_room_in_quarantine(image, tail.last().map_or(zxid, |(last, _)| *last))?;
        let installed = self.store.install_snapshot(image, zxid, tail, current);
        let lacks_room = matches!(installed, Err(StoreError::NoSpace { .. }));
        self.status.snapshot_lacks_room.store(lacks_room, Ordering::Relaxed);
        installed.map(|()| *self.status.last_snapshot.lock() = Some((zxid, wall_ms())))
    }

    fn make_room_in_quarantine(&mut self, image: &DataTree, end: Zxid) -> Result<(), StoreError> {
        // The installation does not need the quarantine, which a user may have deleted.
        let Ok(Some(spare)) = self.store.spare_files(end) else { return Ok(()) };
        let bytes = stream_snapshot(image, image.last_processed(), &mut |_| Ok(()))?;
        let has_room = || self.monitor.measure().has_room_for_history(bytes);
        let removed = self.store.remove_spare_files(&spare, bytes, &has_room)?;
        if !removed.is_empty() {
            warn!(
                ?removed,
                "the space is short: removed files from the quarantine whose writes the leader has"
            );
        }
        Ok(())
    }
}
