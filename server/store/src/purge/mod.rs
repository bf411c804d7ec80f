//! Removes snapshots and logs (upstream `PurgeTxnLog`). [`plan`] chooses them, and this file carries out its steps.
//!
//! A purge begins without trust in any snapshot, because the disk may have damaged one since it was written or read. It takes
//! a new inventory for each step, so it sees what has changed while it read a snapshot.

mod inventory;
pub(crate) mod plan;

use std::path::PathBuf;

pub use self::inventory::{CheckedSnapshot, SnapshotCheck};
use self::inventory::{Moment, verdict_of};
use self::plan::{Goal, Inventory, Purpose, Removal, Shortfall, Step, Verdict, next_step};
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::footprint::footprint;
use crate::names::Layout;
use crate::store::Store;

/// The least number of snapshots that stay while there is space (upstream's).
pub const MIN_RETAIN: usize = 3;

#[derive(Debug)]
pub enum PurgeStep<D> {
    /// Run it, and pass its result to [`Store::record_verdict`].
    Verify(SnapshotCheck<D>),
    Removed(Removal, Vec<PathBuf>),
    /// The purge is over.
    Done,
}

impl<D: Disk> Store<D> {
    /// Takes the next step towards `goal`.
    ///
    /// # Errors
    /// [`StoreError::OutOfUse`]; [`StoreError::Io`] if a directory cannot be listed or a file cannot be removed. That ends the purge,
    /// and the store stays usable.
    pub fn purge_step(&mut self, goal: &Goal) -> Result<PurgeStep<D>, StoreError> {
        let step = self.take_step(&Goal { retain: goal.retain.max(MIN_RETAIN), ..*goal });
        if matches!(step, Ok(PurgeStep::Done) | Err(_)) {
            self.snapshots.end_purge();
        }
        step
    }

    fn take_step(&mut self, goal: &Goal) -> Result<PurgeStep<D>, StoreError> {
        self.health.ready()?;
        if goal.is_reached() {
            return Ok(PurgeStep::Done);
        }

        let mut inventory = Inventory::of(&self.disk, &self.layout, Purpose::Current)?;
        if goal.quarantines != Shortfall::NONE {
            // Until the leader's snapshot is there, the quarantine may have the only other copy of a record.
            let with_resyncing = goal.is_installation || self.beginning.has_history();
            inventory.add_quarantines(&self.disk, &self.cfg, with_resyncing);
        }
        let verdicts = inventory
            .lengths
            .iter()
            .filter_map(|(path, bytes)| Some((path.clone(), self.snapshots.verdict_of(path, *bytes)?)));
        inventory.verdicts = verdicts.collect();

        Ok(match next_step(&inventory, goal) {
            Step::Wait => PurgeStep::Done,
            Step::Verify(path) => PurgeStep::Verify(SnapshotCheck {
                disk: self.disk.clone(),
                bytes: inventory.lengths[&path],
                path,
                max_record: self.cfg.max_record,
                began: self.moment(),
            }),
            Step::Remove(removal, paths) => {
                self.remove_in_order(removal, &paths)?;
                PurgeStep::Removed(removal, paths)
            }
        })
    }

    /// Drops the verdict if the file may be another by now. The next step then reads it again.
    pub fn record_verdict(&mut self, checked: CheckedSnapshot) {
        let (verdict, now) = (verdict_of(&checked.result), self.moment());
        // A snapshot that was written meanwhile may have replaced a corrupt one of the same name.
        let is_outdated = if verdict == Verdict::Corrupt {
            checked.began != now
        } else {
            checked.began.generation != now.generation
        };
        if is_outdated {
            return;
        }

        if verdict == Verdict::Intact && checked.path.parent() == Some(&self.layout.snap_dir) {
            self.snapshots.accept(checked.path.clone());
        }
        self.snapshots.record_verdict(checked.path, checked.bytes, verdict);
    }

    const fn moment(&self) -> Moment {
        Moment { generation: self.snapshots.generation(), accepted: self.snapshots.accepted() }
    }

    /// Each removal is durable before the next. Otherwise a power cut could bring back an older log without the one after it. A load
    /// can miss such a gap, because the first transaction of an epoch may follow any other.
    fn remove_in_order(&mut self, removal: Removal, paths: &[PathBuf]) -> Result<(), StoreError> {
        if removal == Removal::RetainedSnapshots {
            self.snapshots.cut_retention();
        }
        for path in paths {
            self.snapshots.give_up(path);
            match files::remove_durably(&self.disk, path) {
                Err(error @ StoreError::SyncFailed { .. }) => return self.fail_on_error(Err(error)),
                other => other?,
            };
        }
        self.ensure_reserve();
        Ok(())
    }

    /// Runs a whole purge on this thread, and returns the removed files. `goal` is asked before each step.
    ///
    /// # Errors
    /// As [`Self::purge_step`].
    pub fn purge_for(&mut self, goal: impl Fn() -> Goal) -> Result<Vec<(Removal, Vec<PathBuf>)>, StoreError> {
        let mut removed = Vec::new();
        loop {
            match self.purge_step(&goal())? {
                PurgeStep::Verify(check) => self.record_verdict(check.run()),
                PurgeStep::Removed(removal, paths) => removed.push((removal, paths)),
                PurgeStep::Done => return Ok(removed),
            }
        }
    }

    /// Removes all files that `retain` intact snapshots do not need, and returns them.
    ///
    /// # Errors
    /// As [`Self::purge_step`].
    pub fn purge(&mut self, retain: usize) -> Result<Vec<PathBuf>, StoreError> {
        Ok(self.purge_for(|| Goal::retention(retain))?.into_iter().flat_map(|(_, paths)| paths).collect())
    }
}

/// What [`purge_directories`] has done.
#[derive(Debug, Default)]
pub struct Purged {
    pub removed: Vec<PathBuf>,
    /// Why snapshots have not counted.
    pub faults: Vec<StoreError>,
}

/// Purges directories from outside, as upstream's `zkCleanup.sh` does. It writes no file.
///
/// # Errors
/// A directory cannot be listed, or a file cannot be removed.
pub fn purge_directories<D: Disk>(disk: &D, cfg: &StoreConfig, retain: usize) -> Result<Purged, StoreError> {
    let mut inventory = Inventory::of(disk, &Layout::new(cfg), Purpose::Current)?;
    let retain = retain.max(MIN_RETAIN);

    // A person should hear of a corrupt snapshot even if no file can go.
    let mut faults = Vec::new();
    for snapshot in inventory.histories.iter().flat_map(|history| &history.snapshots) {
        if inventory.verdicts.len() - faults.len() == retain {
            break;
        }
        let read = inventory::read(disk, &snapshot.path, cfg.max_record);
        inventory.verdicts.insert(snapshot.path.clone(), verdict_of(&read));
        faults.extend(read.err());
    }

    let purged =
        Purged { removed: first_removal(disk, cfg, &mut inventory, &Goal::retention(retain)), faults };
    for path in &purged.removed {
        files::remove_durably(disk, path)?;
    }
    Ok(purged)
}

/// The bytes on the volume of the snapshots that the files in use could give up if a resync moved them into a quarantine. It reads
/// snapshots, and may run on any thread.
#[must_use]
pub fn spare_bytes<D: Disk>(disk: &D, cfg: &StoreConfig) -> u64 {
    let Ok(mut inventory) = Inventory::of(disk, &Layout::new(cfg), Purpose::OnlyCopy { is_resyncing: true })
    else {
        return 0;
    };
    let goal = Goal {
        is_one_volume: footprint(disk, cfg).is_one_volume(),
        quarantines: Shortfall { logs: 0, ..Shortfall::ENDLESS },
        ..Goal::default()
    };

    let spare = first_removal(disk, cfg, &mut inventory, &goal);
    let snap_dir = Layout::new(cfg).snap_dir;
    spare
        .iter()
        .filter(|path| goal.is_one_volume || path.starts_with(&snap_dir))
        .map(|path| inventory.lengths[path])
        .sum()
}

/// Reads the snapshots that the plan asks for, and returns the first files that it chooses. It removes nothing.
fn first_removal<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    inventory: &mut Inventory,
    goal: &Goal,
) -> Vec<PathBuf> {
    loop {
        match next_step(inventory, goal) {
            Step::Verify(path) => {
                let verdict = verdict_of(&inventory::read(disk, &path, cfg.max_record));
                inventory.verdicts.insert(path, verdict);
            }
            Step::Remove(_, files) => return files,
            Step::Wait => return Vec::new(),
        }
    }
}
