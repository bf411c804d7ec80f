//! Small volumes: members measure them and purge as the server does.
//!
//! The size is not enforced, because quarantines and cuts of a run with faults may exceed it. Without faults, a member
//! must stay clear of the critical state while its volume has the size that the documentation asks for.

use zk_core::input::Input;
use zk_core::space::DiskHeadroom;
use zk_executor::disk_error;
use zk_jute::Zxid;
use zk_store::{MIN_RETAIN, StoreError};

use super::World;
use crate::oracle::Violation;
use crate::storage::measure;

impl World {
    /// Purges if the volume of `id` is short, and tells its peer of the space.
    pub(super) fn measure_space(&mut self, id: i64) {
        let Some(total) = self.options.volume else { return };
        let disk = self.node(id).disk.clone();
        let before = measure(&disk, total);
        let Some(process) = &mut self.node_mut(id).proc else { return };
        let in_way = before.bytes_in_way_of_snapshots(process.shared.snapshot_bytes());
        let store = &mut process.storage.store;
        if before.wants_purge()
            && let Ok(plan) = store
                .begin_purge_for_snapshot(MIN_RETAIN, in_way, before.is_one_volume())
                .and_then(|check| check.verify())
        {
            let purged = store.finish_purge_until(plan, &|| measure(&disk, total).relieves(&before));
            if self.power_cut_if_dark(id) {
                return;
            }
            if let Err(error @ StoreError::SyncFailed { .. }) = purged {
                return self
                    .input(id, Input::SnapshotDone { zxid: Zxid::ZERO, result: Err(disk_error(&error)) });
            }
        }
        let calm = self.options.faults.is_empty() && self.options.admin_actions.is_empty();
        let well_sized = before.newest_snapshot_bytes * 2 * (before.retain + 1) <= total;
        if calm && well_sized && before.headroom(DiskHeadroom::Enough) == DiskHeadroom::Critical {
            self.oracles.check(Err(Violation::new(
                "VolumeHasRoom",
                format!("{id} has filled its volume: {before:?}"),
            )));
        }
        self.input_only(id, Input::Space(Box::new(measure(&disk, total))));
    }
}
