//! At first the quarantine of a resync counts as an only copy, so the server does not delete it. This
//! module has what becomes of it:
//!
//! - The leader has all its transactions: as a rule it is no longer an only copy, and may go ([`Store::review_quarantine`]).
//! - The leader lacks a commit: it becomes a `kept-*` directory, which only a user deletes ([`Store::keep_quarantine`]).
//! - No leader brings data: the member takes the files back ([`Store::take_back`]) for a log repair.
//!
//! The marker file `resync` names the quarantine, and exists while the resync is under way.

use std::path::{Path, PathBuf};

use zk_jute::Zxid;
use zk_jute::damage::QuarantinedData;
use zk_jute::epochs::{Contains, EpochTable, HistoryPoint};
use zk_mutants::mutate;

use super::list::classify;
use super::manifest::RetainedManifest;
use super::quarantine::{ResyncMarker, read_resync};
use crate::disk::Disk;
use crate::error::StoreError;
use crate::log::dump::dump_log;
use crate::log::reader::LogReader;
use crate::names::{KEPT, Layout, QUARANTINE};
use crate::record::hard_state::HardStateStage;
use crate::record::{hard_state_files, lineage};
use crate::store::Store;
use crate::{files, mutants};

impl<D: Disk> Store<D> {
    /// Returns how far the data in the quarantine of `resync` went, even if the member may not vote with that knowledge.
    pub(crate) fn quarantined(&self, resync: &ResyncMarker) -> QuarantinedData {
        let old = self.layout.in_quarantine(&self.disk, &resync.quarantine);
        let old_state =
            hard_state_files::read(&self.disk, &old).map(|found| found.hard_state).unwrap_or_default();
        // A log repair restores the member's own history, up to the zxid that it has recorded for the resync. It cannot correct a
        // wrong tree (`diverged`), or reach a zxid that the member has only heard of from another voter (`required_epoch`).
        let may_repair_log = old_state.stage == HardStateStage::AwaitsResync
            && !old_state.diverged
            && old_state.required_epoch.is_none();

        // The stage `AwaitsResync` says that a hard state has the position from before the resync. The present one has that only
        // if it was known exactly. Otherwise the old one is the best that there is.
        let hard_state = match self.record.hard_state() {
            Some(present) if present.stage == HardStateStage::AwaitsResync => present,
            _ => &old_state,
        };
        // `point` adds to a zxid the time at which its epoch began, which tells histories with the same zxids apart.
        let epochs = lineage::read(&self.disk, &old).epochs;
        // The member may have logged more after it wrote the marker file. `resync.last` is 0 if the old data had no intact
        // transaction, or if the stored marker lacks that field.
        let last = if resync.last > 0 { hard_state.durable.max(Zxid(resync.last)) } else { Zxid::ZERO };
        QuarantinedData {
            committed: epochs.point(hard_state.committed),
            last: epochs.point(last),
            may_repair_log,
        }
    }

    /// Compares the quarantine of the resync that is under way with the table of epochs of a leader. `last` is its highest
    /// zxid. Returns the kept directories, if it has become one.
    ///
    /// One zxid proves a history only if the files are one history, and those of a damaged member need not be: its log volume may be
    /// from before `zk-server trust`. So the leader must also have the end of each epoch in the logs.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn review_quarantine(
        &mut self,
        leaders: &EpochTable,
        last: HistoryPoint,
    ) -> Result<Vec<PathBuf>, StoreError> {
        let Ok(Some(resync)) = read_resync(&self.disk, &self.layout) else { return Ok(Vec::new()) };
        let ends = self.logged_epoch_ends(&self.layout.in_quarantine(&self.disk, &resync.quarantine));
        mutate!(mutants::is_active("last_zxid_covers_quarantine") => ends = Some(Vec::new()));
        let Some(ends) = ends else { return Ok(Vec::new()) };

        // The very last transactions may never have been committed, so their loss alone raises no alarm. But old logs are those
        // that a person or a resync has given up.
        let has_all =
            |points: &[HistoryPoint]| points.iter().all(|point| leaders.contains(*point) == Contains::Yes);
        let lacks_earlier_end =
            ends.iter().any(|end| end.zxid < last.zxid && leaders.lacks_after(*end).is_some());
        if lacks_earlier_end || (resync.has_old_logs && !has_all(&ends)) {
            return self.keep_quarantine();
        }

        if has_all(&ends) && has_all(&[last]) {
            self.cover_quarantine()?;
        }
        Ok(Vec::new())
    }

    /// Returns the last intact transaction of each epoch in the logs of `old`, also behind damage. `None` if they cannot be read.
    fn logged_epoch_ends(&self, old: &Layout) -> Option<Vec<HistoryPoint>> {
        let mut logs = files::list_logs(&self.disk, old).ok()?;
        logs.sort_by_key(|log| log.zxid);

        // A log in the middle of an epoch tells nothing new, and a member without purges may have gigabytes of them. But a crash
        // can leave the last log without a record, and the one before it has the end of the epoch then.
        let mut telling = Vec::new();
        let mut ended_epoch = None;
        for log in logs.iter().rev() {
            if ended_epoch == Some(log.zxid.epoch()) && log.zxid.counter() != 1 {
                continue;
            }

            let (mut reader, _) = LogReader::open_damaged(&self.disk, &log.path, self.cfg.max_record).ok()?;
            let last_intact = reader.last_intact().ok()?;
            if last_intact != Zxid::ZERO {
                ended_epoch = Some(log.zxid.epoch());
            }
            telling.push((log, HistoryPoint { zxid: last_intact, began_ms: None }));
        }

        let mut logged = EpochTable::default();
        for (log, last_intact) in telling.into_iter().rev() {
            // Damage ends this walk, while `last_intact` is from behind it.
            let _ = dump_log(&self.disk, &log.path, &mut |_, txn| logged.note(txn.zxid(), txn.header.time));
            logged = logged.rows().iter().copied().chain([last_intact]).collect();
        }

        // The first transaction of an epoch may be purged. The file `lineage` has its time then.
        let recorded = lineage::read(&self.disk, old).epochs;
        let ends = logged.rows().iter().filter(|end| end.zxid.counter() != 0);
        Some(ends.map(|end| if end.began_ms.is_some() { *end } else { recorded.point(end.zxid) }).collect())
    }

    /// Records that a leader has all transactions of the quarantine of the resync that is under way. Until then, the quarantine
    /// counts as an only copy. It stays one if its tree differed from that of the others, or if it contains another only copy.
    ///
    /// # Errors
    /// Only [`StoreError::SyncFailed`].
    pub fn cover_quarantine(&mut self) -> Result<(), StoreError> {
        let Ok(Some(resync)) = read_resync(&self.disk, &self.layout) else { return Ok(()) };
        let old = self.layout.in_quarantine(&self.disk, &resync.quarantine);

        // The same transactions gave this member another tree, and it may be the right one.
        if resync.diverged {
            return Ok(());
        }
        // Stored data can have truncated transactions in files `cut.*` beside the logs, so those have moved
        // into the quarantine too. If they cannot be listed, the quarantine stays an only copy.
        let Ok(names) = self.disk.list(&old.log_dir) else { return Ok(()) };
        if names.iter().any(|name| classify(name).is_some_and(|class| class.only_copy)) {
            return Ok(());
        }

        let reason = "the data before a resync; the leader had all its transactions";
        let covered = RetainedManifest {
            only_copy: false,
            ..RetainedManifest::new(&resync.quarantine, reason, Zxid(resync.last))
        };
        let written = covered.write(&self.disk, &old.snap_dir);
        self.fail_on_error(written)
    }

    /// Renames the quarantine of the resync that is under way to a kept directory. Returns the new names.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn keep_quarantine(&mut self) -> Result<Vec<PathBuf>, StoreError> {
        self.health.ready()?;
        let kept = self.rename_quarantine();
        self.fail_on_error(kept)
    }

    fn rename_quarantine(&self) -> Result<Vec<PathBuf>, StoreError> {
        let Some(resync) = read_resync(&self.disk, &self.layout)? else { return Ok(Vec::new()) };
        let name = resync.quarantine.replacen(QUARANTINE, KEPT, 1);

        let mut kept = Vec::new();
        for dir in self.layout.in_quarantine(&self.disk, &resync.quarantine).data_dirs() {
            if files::exists(&self.disk, &dir)? {
                let renamed = dir.with_file_name(&name);
                files::sync_dir(&self.disk, &dir)?;
                files::rename(&self.disk, &dir, &renamed)?;
                kept.push(renamed);
            }
            files::sync_dir(&self.disk, dir.parent().unwrap_or(Path::new("")))?;
        }

        let reason = "the data before a resync; the ensemble went on without its last writes";
        RetainedManifest::new(&name, reason, Zxid(resync.last))
            .write(&self.disk, &self.layout.in_quarantine(&self.disk, &name).snap_dir)?;
        Ok(kept)
    }
}
