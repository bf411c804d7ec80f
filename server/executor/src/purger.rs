//! Runs the purges of a member beside its writes. The host reads each snapshot on another thread, and calls again with the result.

use std::path::PathBuf;

use tracing::{info, warn};
use zk_core::input::{DiskError, Input};
use zk_core::space::DiskSpace;
use zk_store::{
    CheckedSnapshot, Disk, Goal, PurgeStep, Removal, Shortfall, SnapshotCheck, Store, StoreError,
};

use crate::errors::disk_error;
use crate::purge_goal::{goal_for_data, goal_for_log};

/// After each failed read or removal in a row, one more measurement begins no purge, up to so many. That is 2 s while space is low.
const PAUSE_MAX: u32 = 10;

/// Why a purge may have something to do.
#[derive(Debug)]
pub enum PurgeEvent {
    Measured,
    /// A user or the timer asks for all files beyond the retention.
    Requested,
    /// The [`Input::SnapshotDone`] of a snapshot that has just ended.
    SnapshotEnded(Input),
    Checked(CheckedSnapshot),
}

/// What the host does next, in the order of the fields.
#[derive(Debug)]
pub struct PurgeProgress<D> {
    /// The core needs a new measurement.
    pub has_news: bool,
    pub inputs: Vec<Input>,
    /// The requested purge is over, and has removed these files.
    pub answer: Option<Result<Vec<PathBuf>, String>>,
    pub check: Option<SnapshotCheck<D>>,
}

#[derive(Debug, Default)]
pub struct Purger {
    /// The host reads a snapshot. There is only one such read at a time.
    is_checking: bool,
    /// The files that have gone since a purge was requested.
    requested: Option<Vec<PathBuf>>,
    /// Held appends and the next snapshot go on when the core learns that a snapshot has ended. They must not outrun the purge.
    ended_snapshot: Option<Input>,
    /// A read or a removal has failed in the present purge.
    has_failed: bool,
    /// The purges in a row in which that has happened.
    failures: u32,
    pause: u32,
}

impl Purger {
    /// For [`DiskSpace::is_purging`].
    pub const fn is_purging(&self) -> bool {
        self.is_checking
    }

    /// `space` measures the volumes. `data_bytes` is [`zk_core::Shared::snapshot_bytes`].
    pub fn advance<D: Disk>(
        &mut self,
        event: PurgeEvent,
        store: &mut Store<D>,
        space: &dyn Fn() -> DiskSpace,
        data_bytes: Option<u64>,
    ) -> PurgeProgress<D> {
        let mut progress = PurgeProgress { has_news: false, inputs: Vec::new(), answer: None, check: None };
        let was_purging = self.is_checking;
        match event {
            PurgeEvent::Measured if self.is_checking || self.pause > 0 => {
                self.pause = self.pause.saturating_sub(1);
                return progress;
            }
            PurgeEvent::Measured => {}
            PurgeEvent::Requested => _ = self.requested.get_or_insert_default(),
            PurgeEvent::SnapshotEnded(input) => self.ended_snapshot = Some(input),
            PurgeEvent::Checked(checked) => self.take_verdict(store, checked),
        }

        let goal = || {
            let space = space();
            let is_stale = zk_core::mutants::is_active("purge_reckons_with_the_last_snapshot");
            match data_bytes {
                Some(bytes) => {
                    goal_for_data(&space, if is_stale { space.newest_snapshot_bytes } else { bytes })
                }
                // The load has done what only it can judge.
                None => {
                    Goal { vital: Shortfall::NONE, ..goal_for_log(&space, space.newest_snapshot_bytes, true) }
                }
            }
        };
        if !self.is_checking {
            let ended = self.step_until_check(store, &goal, &mut progress);
            self.is_checking = progress.check.is_some();
            if !self.is_checking {
                self.end(store, ended, &mut progress);
                self.pause = if self.has_failed { self.failures } else { 0 };
                self.failures =
                    if std::mem::take(&mut self.has_failed) { PAUSE_MAX.min(self.failures + 1) } else { 0 };
            }
        }
        progress.has_news |= self.is_checking != was_purging;

        // Writes do not wait for a requested purge while there is space.
        if let Some(input) = self.ended_snapshot.take_if(|_| !self.is_checking || goal().is_reached()) {
            progress.has_news = true;
            progress.inputs.push(input);
        }
        progress
    }

    fn take_verdict<D: Disk>(&mut self, store: &mut Store<D>, checked: CheckedSnapshot) {
        match checked.error() {
            None => {}
            Some(error @ StoreError::Corrupt { .. }) => {
                warn!(%error, "a purge found a corrupt snapshot, and does not count it")
            }
            Some(error) => {
                warn!(%error, "a purge cannot read a snapshot, and tries again later");
                self.has_failed = true;
            }
        }
        store.record_verdict(checked);
        self.is_checking = false;
    }

    /// Bound: each turn removes a file.
    fn step_until_check<D: Disk>(
        &mut self,
        store: &mut Store<D>,
        goal: &dyn Fn() -> Goal,
        progress: &mut PurgeProgress<D>,
    ) -> Result<(), StoreError> {
        loop {
            let mut goal = goal();
            if self.requested.is_some() {
                goal.old_files = Shortfall::ENDLESS;
            }

            match store.purge_step(&goal)? {
                PurgeStep::Removed(removal, files) => {
                    log_removal(removal, &files);
                    progress.has_news = true;
                    self.requested.iter_mut().for_each(|removed| removed.extend_from_slice(&files));
                }
                PurgeStep::Verify(check) => {
                    progress.check = Some(check);
                    return Ok(());
                }
                PurgeStep::Done => return Ok(()),
            }
        }
    }

    fn end<D: Disk>(
        &mut self,
        store: &Store<D>,
        ended: Result<(), StoreError>,
        progress: &mut PurgeProgress<D>,
    ) {
        progress.answer = self
            .requested
            .take()
            .map(|removed| ended.as_ref().map(|()| removed).map_err(ToString::to_string));

        // The member reads its disk again, and a purge follows that.
        let Some(error) = ended.err().filter(|error| !matches!(error, StoreError::OutOfUse { .. })) else {
            return;
        };
        warn!(%error, "purge failed");
        self.has_failed = true;

        // A failed fsync must end the process, whatever it was for. The core learns of it as of a failed snapshot.
        if let failure @ DiskError::SyncFailed(_) = disk_error(&error) {
            progress.inputs.push(Input::SnapshotDone { zxid: store.last_durable(), result: Err(failure) });
        }
    }
}

/// Purges on the storage thread, before a write that would otherwise fail. Only a failed fsync is an error.
pub(crate) fn purge_at_once<D: Disk>(
    store: &mut Store<D>,
    goal: impl Fn() -> Goal,
) -> Result<(), StoreError> {
    match store.purge_for(goal) {
        Ok(removed) => removed.iter().for_each(|(removal, files)| log_removal(*removal, files)),
        Err(error @ StoreError::SyncFailed { .. }) => return Err(error),
        Err(error) => warn!(%error, "purge failed"),
    }
    Ok(())
}

fn log_removal(removal: Removal, removed: &[PathBuf]) {
    match removal {
        Removal::OldFiles => info!(?removed, "purge done"),
        Removal::Quarantine => {
            warn!(
                ?removed,
                "the space is short: removed files from the quarantine. A later file or the leader has their writes"
            );
        }
        Removal::RetainedSnapshots => {
            info!(?removed, "the space is short: keeping fewer snapshots than autopurge.snapRetainCount")
        }
    }
}
