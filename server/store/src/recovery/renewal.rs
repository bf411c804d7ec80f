//! Writes the verdict of a start into the hard state, and each later change of that verdict. So a restart alone cannot turn an
//! unverified or diverged history into an intact one, except with `forceSync=no`, which keeps no hard state. Restored files do
//! end a divergence.

use zk_jute::damage::{HistoryState, UnverifiedHistory};
use zk_jute::{Epoch, Zxid};

use super::evidence::AcceptedDirectory;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::log::chain::WalkResult;
use crate::names::{CURRENT_EPOCH, LINEAGE, LINEAGE_COPY};
use crate::record::hard_state::{HardState, HardStateStage};
use crate::record::hard_state_files::LatestHardState;
use crate::repair::Repair;
use crate::retained::quarantine::ResyncMarker;
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Writes the hard state of a directory that a start has accepted. Returns the state of the history, which decides how the
    /// member votes.
    ///
    /// `walked` is what the start found in the logs. `resync` is the marker file of a resync, if there is one. `repairs` collects
    /// what the user is to be told.
    pub(crate) fn renew_hard_state(
        &mut self,
        accepted: &AcceptedDirectory,
        walked: &WalkResult,
        resync: Option<&ResyncMarker>,
        repairs: &mut Vec<Repair>,
    ) -> Result<HistoryState, StoreError> {
        let AcceptedDirectory { evidence, record, unverified, .. } = accepted;
        let last = walked.last;
        let mut hard_state = record.as_ref().map(|found| found.hard_state.clone()).unwrap_or_default();

        // What the member has recorded about its history does not hold for files that may be of another one.
        // With `forceSync=no` there never is a valid hard state, so its absence means nothing.
        let is_doubted = unverified.is_some_and(|unverified| {
            let is_described = record.as_ref().is_some_and(|found| describes_files(found, unverified, last));
            evidence.is_replaced || !is_described
        });
        let may_be_another_history = is_doubted || (record.is_none() && self.cfg.force_sync);
        if may_be_another_history {
            self.remove_markers(&[LINEAGE_COPY, LINEAGE])?;
            hard_state.diverged = false;
            hard_state.cut = false;
        }
        if may_be_another_history || unverified.is_some() {
            // Even the logs of a copy may lack the end of an epoch, so the start takes the ends from them again.
            hard_state.epoch_ends.clear();
            // The hard state or the marker file `clean` shows that the member had logged more. The user must learn that.
            if evidence.logged() > last {
                repairs.push(Repair::BackupRestored { logged: evidence.logged(), last });
            }
        }

        // True if the directory is empty, and the member may not vote as a new one.
        let lacks_history = self.check_initialize(resync.is_some(), last)?;
        let history = history_state(lacks_history, *unverified, &hard_state);
        match history {
            // The stage and the acknowledged position stay until the member has a leader's history.
            HistoryState::AwaitsResync(_) => {}
            HistoryState::Unverified(unverified) => {
                hard_state.stage = HardStateStage::Unverified {
                    is_restored: unverified.is_restored,
                    is_exact: unverified.at_most.is_some(),
                };
                // The member may have acknowledged the recorded zxid, so that stays although the log ends before it.
                hard_state.durable = hard_state.durable.max(last);
                hard_state.committed = hard_state.committed.min(last);
            }
            // `run_from` records that the history is intact, and ends at `last`.
            HistoryState::Intact | HistoryState::Blank => hard_state.run_from(last),
        }
        // The hard state also has the last zxid of each recent epoch. A power cut or another server may have left some out.
        for end in &walked.epoch_ends {
            hard_state.add_epoch_end(*end);
        }

        // A resync may have taken the hard state away. If a file from before it comes back, it must not count, so the
        // generations continue from the time of the resync.
        // That time is in milliseconds since 1970, and so far above a count of writes.
        let generation = self.record.hard_state().map_or(0, |earlier| earlier.generation);
        let generation = generation.max(resync.map_or(0, |resync| resync.since_ms));
        self.begin_hard_state(HardState {
            generation,
            accepted: self.epochs.accepted(),
            current: self.epochs.current(),
            ..hard_state
        })?;
        if unverified.is_some() {
            // The marker file `clean` of an orderly stop does not describe these files. The hard state has the verdict instead.
            self.history_markers.drop_clean(&self.disk, &self.layout)?;
        }

        // Report that a lost file of the hard state was written again. On a full disk it is still missing.
        if let Some(file) = record.as_ref().and_then(|found| found.lost.clone())
            && files::exists(&self.disk, &file).is_ok_and(|exists| exists)
        {
            repairs.push(Repair::HardStateRenewed { file });
        }
        Ok(history)
    }

    /// Records that an unverified history counts as intact from here on, with this current epoch.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn confirm_history(&mut self, current: Epoch) -> Result<(), StoreError> {
        self.health.ready()?;
        // `run_from` records that the log is durable up to `last`, so a transaction that is only appended must not count.
        let last = self.end.durable();
        let written = self.update_hard_state(|hard_state| {
            hard_state.run_from(last);
            hard_state.current = current;
        });
        let written = written.and_then(|()| self.write_epoch(CURRENT_EPOCH, current));
        self.fail_on_error(written)?;
        self.epochs.confirm(current);
        Ok(())
    }

    /// Stores that other members have shown this one's tree to be wrong. Each later start refuses the files, until they are
    /// replaced or a person runs `zk-server trust`. With `forceSync=no`, only this process remembers it.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn mark_diverged(&mut self) -> Result<(), StoreError> {
        self.health.ready()?;
        self.health.diverge();
        let written = self.update_hard_state(|hard_state| hard_state.diverged = true);
        self.fail_on_error(written)
    }
}

/// Returns true if nothing speaks against the records beside `found`, although the history, which ends at `last`, is unverified.
fn describes_files(found: &LatestHardState, unverified: UnverifiedHistory, last: Zxid) -> bool {
    let hard_state = &found.hard_state;
    if hard_state.diverged || hard_state.has_dropped(last) {
        return false;
    }

    // Only a copy of the hard state is at fault. The log may lack its last second, but it is that of the recorded history.
    if !unverified.is_restored {
        return true;
    }

    // A copy has brought its own records. It also stays one across restarts, when the stage is all that is left of the verdict.
    let is_whole =
        hard_state.durable == last && matches!(hard_state.stage, HardStateStage::Unverified { .. });
    found.is_copied || is_whole
}

/// Translates the verdict for the election. `lacks_history`: the directory is empty, and may not count as an empty history.
fn history_state(
    lacks_history: bool,
    unverified: Option<UnverifiedHistory>,
    hard_state: &HardState,
) -> HistoryState {
    if !lacks_history {
        return unverified.map_or(HistoryState::Intact, HistoryState::Unverified);
    }

    if unverified.is_none() && hard_state.stage == HardStateStage::AwaitsResync {
        return HistoryState::AwaitsResync(hard_state.last_acked());
    }
    HistoryState::Blank
}
