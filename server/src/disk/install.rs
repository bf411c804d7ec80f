//! The installation of a leader's snapshot, and the room that the new history needs beside the quarantine.
//!
//! Until the new history is durable, the quarantine may have the only other copy of an old record. So it gives up only what the
//! installation needs, and makes room for later snapshots afterwards.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::thread;

use bytes::Bytes;
use tracing::warn;
use zk_core::space::Space;
use zk_core::tree::DataTree;
use zk_jute::{Epoch, Zxid};
use zk_store::{FileDisk, SpareFiles, StoreError, quarantines, stream_snapshot, thin_quarantine};

use super::Storage;
use super::store_config::store_config;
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
        report(&removed);
        Ok(())
    }

    /// Call it if a purge has left the space short. The tree may have grown since the installation.
    pub(super) fn thin_quarantines(&self) {
        let (config, monitor, thinned) =
            (store_config(&self.config), self.monitor.clone(), self.thinned.clone());
        let mut names = quarantines(&FileDisk, &config).unwrap_or_default();
        let Some(done) = thinned.try_lock() else { return };
        names.retain(|name| !done.contains(name));
        drop(done);
        if names.is_empty() {
            return;
        }
        let thin = move || {
            let has_room = || !monitor.measure().wants_purge();
            let Some(mut done) = thinned.try_lock() else { return };
            for name in names {
                match thin_quarantine(&FileDisk, &config, &name, &has_room) {
                    Ok(None) => {}
                    Ok(Some(removed)) if has_room() => report(&removed),
                    Ok(Some(removed)) => {
                        report(&removed);
                        warn!(
                            name,
                            "the space is short, and a quarantine has its last state: delete it, or grow the volume"
                        );
                        done.push(name);
                    }
                    Err(error) => warn!(%error, name, "the quarantine cannot give up files"),
                }
            }
            monitor.wake();
        };
        if let Err(error) = thread::Builder::new().name("quarantine".to_owned()).spawn(thin) {
            warn!(%error, "no thread for the quarantine");
        }
    }
}

fn report(removed: &[PathBuf]) {
    if !removed.is_empty() {
        warn!(
            ?removed,
            "the space is short: removed older files from the quarantine, which keeps its last state"
        );
    }
}
