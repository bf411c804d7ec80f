//! Collects the [`DirectoryEvidence`] of a directory, and turns the verdict of [`judge`] into an acceptance or a refusal. After a
//! refusal, it finds out what the damaged member may have acknowledged. Nothing here writes.

use zk_jute::Zxid;
use zk_jute::damage::{Damage, LastAcked, UnverifiedHistory};
use zk_mutants::mutate;

use super::epochs::DerivedEpochs;
use super::judge::{
    DataFault, DataVerdict, DirectoryEvidence, LoadedHistory, NewestLogEnd, RecordedState, judge,
};
use super::log_volume;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::{self, MarkerContent};
use crate::log::chain::WalkResult;
use crate::log::reader::LogReader;
use crate::log_repair::damaged::DamagedLogs;
use crate::mutants;
use crate::names::{ACCEPTED_EPOCH, CLEAN, CURRENT_EPOCH, LINEAGE, Layout, RESYNC};
use crate::record::epoch_file::{EpochFile, read_epoch};
use crate::record::hard_state::HardStateStage;
use crate::record::hard_state_files::{self, LatestHardState};
use crate::record::identities::{self, Replacement};
use crate::store::Store;

/// Why a start may use a directory.
pub(crate) struct AcceptedDirectory {
    pub(crate) evidence: DirectoryEvidence,
    /// The hard state, unless it is absent or out of date. See [`DirectoryEvidence::valid_hard_state`].
    pub(crate) record: Option<LatestHardState>,
    pub(crate) epochs: DerivedEpochs,
    pub(crate) unverified: Option<UnverifiedHistory>,
}

impl<D: Disk> Store<D> {
    /// Reads all that the verdict needs beside the history. Call it before the logs are read: beside a running server, a hard
    /// state that was read later would be ahead of them.
    pub(crate) fn read_evidence(&self) -> Result<DirectoryEvidence, StoreError> {
        self.read_evidence_in(&self.layout)
    }

    /// As [`Self::read_evidence`], for the files in `layout`, which may be those of a quarantine.
    pub(crate) fn read_evidence_in(&self, layout: &Layout) -> Result<DirectoryEvidence, StoreError> {
        let disk = &self.disk;
        let logs = files::list_logs(disk, layout)?;
        let clean_marker = files::read_marker(disk, layout.in_snap_dir(CLEAN));
        let replacement = identities::replacement(disk, layout)?;
        let epoch_files = [ACCEPTED_EPOCH, CURRENT_EPOCH].map(|name| {
            read_epoch(disk, layout.in_snap_dir(name))
                .unwrap_or_else(|error| EpochFile::Unreadable(error.to_string()))
        });
        // The fields that depend on the hard state are set below.
        let mut evidence = DirectoryEvidence {
            record: RecordedState::Absent,
            epoch_files,
            clean: if let Ok(MarkerContent::At(zxid)) = clean_marker { Some(zxid) } else { None },
            is_same_boot: false,
            has_resync: files::exists(disk, &layout.data_root.join(RESYNC))?,
            has_voters: self.cfg.asks_voters,
            is_replaced: replacement.is_some_and(|replacement| replacement != Replacement::Whole),
            has_old_logs: false,
        };

        let Some(mut found) = hard_state_files::read(disk, layout) else {
            // One file without content is no damage: a crash during the first write of the hard state leaves that. But only this
            // server writes `lineage`, and later, so beside that file the hard state was deleted.
            let [first, second] = hard_state_files::paths(layout);
            let was_deleted = self.cfg.force_sync && files::exists(disk, &layout.in_snap_dir(LINEAGE))?;
            if was_deleted || (files::exists(disk, &first)? && files::exists(disk, &second)?) {
                evidence.record = RecordedState::Unreadable;
            }
            return Ok(evidence);
        };

        // The flag `cut` records a TRUNC, so that a start notices if the truncated transactions come back.
        // But a standalone Java server goes on in the old epoch after a TRUNC, and begins a log for that.
        // Those transactions are new, although they have the zxids of the truncated ones.
        if logs.iter().any(|log| found.hard_state.has_dropped(log.zxid)) {
            found.hard_state.cut = false;
        }

        // Without a reboot since the hard state was written, no power cut can have taken writes from the page cache.
        evidence.is_same_boot = disk.boot() == Some(found.hard_state.boot);

        // A copied hard state has come with the other files, so their new identities do not explain a contradiction with it.
        evidence.is_replaced &= !found.is_copied;
        // Such a hard state usually shows by being in a new file. But `cp *` overwrites the existing file with an earlier content.
        found.is_copied |= match replacement {
            Some(Replacement::Whole) => true,
            // A member that has stopped changes its hard state only after its next start, which renews the list.
            Some(Replacement::PerhapsWhole) => found.hard_state.stage != HardStateStage::Stopped,
            Some(Replacement::HistoryOnly) | None => false,
        };

        evidence.has_old_logs = log_volume::is_from_before_a_reset(disk, layout, &found.hard_state);
        evidence.record = RecordedState::Found(found);
        Ok(evidence)
    }

    /// Refuses the history that was `walked` after the snapshot `from`, unless a start may use it.
    pub(crate) fn accept(
        &self,
        evidence: DirectoryEvidence,
        from: Zxid,
        walked: &WalkResult,
    ) -> Result<AcceptedDirectory, StoreError> {
        let last = walked.last;
        let record = evidence.valid_hard_state(last);
        let epochs =
            self.judge_epochs(last, record.as_ref().map(|found| &found.hard_state), &evidence.epoch_files)?;
        // A wrong `dataLogDir` hides nothing if the history ends where an orderly stop left off.
        if evidence.clean != Some(last) {
            // This refuses a `dataLogDir` without logs that is not the directory of the last start.
            log_volume::check(&self.disk, &self.layout)?;
        }

        let end = if walked.torn.is_some() { NewestLogEnd::Torn } else { NewestLogEnd::Clean };
        let mut loaded = LoadedHistory { from, last, epoch_ends: &walked.epoch_ends, end };
        // Only other voters can fill a hole, and a history that has all that the member acknowledged
        // (`Intact`) needs none filled. The search for it reads the log again, so that condition comes last.
        if end == NewestLogEnd::Torn
            && self.cfg.asks_voters
            && judge(&evidence, &loaded) != DataVerdict::Intact
            && self.last_intact()? > last
        {
            loaded.end = NewestLogEnd::Holed;
        }

        let unverified = match judge(&evidence, &loaded) {
            DataVerdict::Intact => None,
            DataVerdict::Unverified(fault, unverified) => {
                // A server without other voters cannot poll any. Signs of a restore are guesses, so only a person may say that the
                // missing writes can go.
                if !self.cfg.asks_voters {
                    return Err(self.refusal_for(fault, walked));
                }
                Some(unverified)
            }
            DataVerdict::Damaged(fault) => return Err(self.refusal_for(fault, walked)),
        };
        Ok(AcceptedDirectory { evidence, record, epochs, unverified })
    }

    /// Returns the error for `fault`, with the file that has most likely caused it.
    fn refusal_for(&self, fault: DataFault, walked: &WalkResult) -> StoreError {
        // A log that has lost even its header is the first to blame.
        if let Some(emptied) = walked.empty.iter().find(|log| log.headless) {
            return StoreError::corrupt(&emptied.file, 0, fault.to_string());
        }
        match &walked.torn {
            Some(torn) => StoreError::corrupt(&torn.file, torn.offset, fault.to_string()),
            None => StoreError::incomplete(&self.layout.log_dir, fault.to_string()),
        }
    }

    /// What is known of the damage after a recovery was refused. `None` if the cause may be a wrong setting, and in the other
    /// cases of `assess_damage`.
    pub fn damage(&self) -> Option<Damage> {
        self.damaged.as_ref().map(|damaged| damaged.damage().clone())
    }

    /// Returns the damage, and the hard state that the member keeps during a resync or a log repair. `None` if `dataLogDir` may
    /// be wrong on a server without other voters, if the evidence or the fence cannot be read, or if the hard state is absent
    /// or out of date and the member has not diverged.
    pub(crate) fn assess_damage(&self) -> Option<DamagedLogs<D>> {
        // A wrong `dataLogDir` looks like a lost volume. For a member with other voters that mistake costs only the transfer of
        // a snapshot, because a resync keeps the old files, and begins only if the others have the writes.
        let is_volume_absent = log_volume::check(&self.disk, &self.layout).is_err();
        if is_volume_absent && !self.cfg.asks_voters {
            return None;
        }

        let evidence = self.read_evidence().ok()?;
        // The reason why an operator has told the member to take no part, if one has.
        let fence = self.read_fence().ok()?.map(Into::into);
        // The member's tree has differed from that of others since this process began.
        let has_diverged = self.health.has_diverged();

        // `last_acked` is exact or a lower bound. Without a valid hard state, the member knows neither.
        let has_old_logs = evidence.has_old_logs;
        if let Some((mut last_acked, hard_state)) = evidence.required_position(self.last_intact().ok()) {
            // Others take a lower bound for the end of all intact records. That holds for a damaged log, and not for one that is
            // merely elsewhere.
            let are_logs_elsewhere = is_volume_absent || has_old_logs;
            mutate!(mutants::is_active("absent_volume_is_damage") => are_logs_elsewhere = false);
            if are_logs_elsewhere && last_acked.exact().is_none() {
                last_acked = LastAcked::Unknown;
            }

            let diverged = has_diverged || hard_state.diverged;
            let damage =
                Damage { last_acked, committed: hard_state.committed, fence, diverged, has_old_logs };
            return Some(DamagedLogs::new(damage, Some(hard_state)));
        }

        // Without a trace of a hard state, nothing shows that this server ever found the directory in order.
        if !has_diverged && !matches!(evidence.record, RecordedState::Unreadable) {
            return None;
        }
        let damage = Damage { fence, diverged: has_diverged, ..Damage::default() };
        Some(DamagedLogs::new(damage, None))
    }

    /// The highest zxid of an intact record, also behind damage, or in the name of a snapshot, whether or not that loads.
    pub(crate) fn last_intact(&self) -> Result<Zxid, StoreError> {
        let snapshots = files::list_snapshots(&self.disk, &self.layout)?;
        let mut last = Zxid::ZERO;
        for log in files::list_logs(&self.disk, &self.layout)?.iter().rev() {
            let (mut reader, _) = LogReader::open_damaged(&self.disk, &log.path, self.cfg.max_record)?;
            last = reader.last_intact()?;
            if last != Zxid::ZERO {
                break;
            }
        }
        Ok(snapshots.first().map_or(last, |newest| newest.zxid.max(last)))
    }
}
