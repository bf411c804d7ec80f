//! The installation of a leader's snapshot, and the room that it needs.
//!
//! Until the new history is durable, the quarantine may have the only other copy of a write. So it gives up only what the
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
    /// Writes transactions for the next installation.
    pub(super) fn stage(&mut self, txns: &[(Zxid, Bytes)]) -> Result<(), StoreError> {
        if let Some(spare) = self.spare_files(Vec::new(), txns) {
            let bytes = log_bytes(txns);
            self.free(&spare, bytes, |space| space.has_room_to_install(0, bytes))?;
        }
        let staged = self.store.stage_log(txns);
        self.note_room(staged)
    }

    /// Replaces the history by `image` and the transactions after it. The history also has the zxids `known`.
    pub(super) fn install(
        &mut self,
        image: &DataTree,
        tail: &[(Zxid, Bytes)],
        current: Epoch,
        known: Vec<Zxid>,
    ) -> Result<(), StoreError> {
        let zxid = image.last_processed();
        let spare = self.spare_files([known, vec![zxid]].concat(), tail);
        let mut bytes = 0;
        if let Some(spare) = &spare {
            bytes = stream_snapshot(image, zxid, &mut |_| Ok(()))?;
            self.free(spare, bytes, |space| space.has_room_to_install(bytes, log_bytes(tail)))?;
        }
        let installed = self.store.install_snapshot(image, zxid, tail, current);
        self.note_room(installed)?;
        *self.status.last_snapshot.lock() = Some((zxid, wall_ms()));
        spare.map_or(Ok(()), |spare| self.free(&spare, 0, |space| space.has_room_for_history(bytes)))
    }

    fn spare_files(&self, mut known: Vec<Zxid>, txns: &[(Zxid, Bytes)]) -> Option<SpareFiles> {
        known.extend(txns.iter().map(|(zxid, _)| *zxid));
        // The installation does not need the quarantine, which a user may have deleted.
        self.store.spare_files(&known).ok()?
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
                "the space is short: removed files from the quarantine whose writes the leader has"
            );
        }
        Ok(())
    }

    fn note_room(&self, result: Result<(), StoreError>) -> Result<(), StoreError> {
        let lacks_room = matches!(result, Err(StoreError::NoSpace { .. }));
        self.status.snapshot_lacks_room.store(lacks_room, Ordering::Relaxed);
        result
    }
}

/// A draft of a log keeps up to 1 MiB in memory, which it writes with these transactions.
fn log_bytes(txns: &[(Zxid, Bytes)]) -> u64 {
    txns.iter().map(|(_, body)| body.len() as u64 + RECORD_FRAME).sum::<u64>() + (1 << 20)
}

/// The checksum, the length and the end mark of a record.
const RECORD_FRAME: u64 = 13;
