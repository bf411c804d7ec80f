//! Writes down the standing that a start has found, and each later change of it.

use zk_jute::Epoch;
use zk_jute::damage::History;

use super::evidence::Accepted;
use crate::aside::quarantine::Resync;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::log::chain::Walked;
use crate::names::{CURRENT_EPOCH, LINEAGE};
use crate::record::promises::{Promises, Stage};
use crate::repair::Repair;
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Writes the record of a directory that a start has accepted.
    pub(crate) fn renew_promises(
        &mut self,
        Accepted { evidence, record, unsure, .. }: &Accepted,
        &Walked { last, ref epoch_ends, .. }: &Walked,
        resync: Option<&Resync>,
        repairs: &mut Vec<Repair>,
    ) -> Result<History, StoreError> {
        let mut promises = record.as_ref().map(|found| found.promises.clone()).unwrap_or_default();
        if unsure.is_some() || record.is_none() && self.cfg.force_sync {
            // The files may be of another history.
            self.remove_marks(&[LINEAGE])?;
            promises = Promises { diverged: false, cut: false, epoch_ends: Vec::new(), ..promises };
            repairs.extend(
                (evidence.logged() > last)
                    .then(|| Repair::BackupRestored { logged: evidence.logged(), last }),
            );
        }
        let history = match (self.check_initialize(resync.is_some())?, *unsure) {
            (true, None) if promises.stage == Stage::Owing => History::Owing(promises.claim()),
            (true, _) => History::Blank,
            (false, Some(unsure)) if self.cfg.asks_voters => History::Unsure(unsure),
            (false, _) => History::Whole,
        };
        match history {
            History::Owing(_) => {}
            History::Unsure(unsure) => {
                promises.stage =
                    Stage::Unsure { is_restored: unsure.is_restored, is_exact: unsure.at_most.is_some() };
                promises.durable = promises.durable.max(last);
                promises.committed = promises.committed.min(last);
            }
            History::Whole | History::Blank => promises.run_from(last),
        }
        // A power cut or another server may have left some out.
        epoch_ends.iter().for_each(|end| promises.add_epoch_end(*end));
        let generation = self.record.promises().map_or(0, |earlier| earlier.generation);
        // A resync may have taken the record away. A first copy from before it must not outrank the new second one.
        let generation = generation.max(resync.map_or(0, |resync| resync.since_ms));
        self.begin_promises(Promises {
            generation,
            accepted: self.epochs.accepted(),
            current: self.epochs.current(),
            ..promises
        })?;
        if unsure.is_some() {
            self.notes.drop_clean(&self.disk, &self.layout)?;
        }
        // A full disk has no room for a missing copy.
        let lost = record.as_ref().and_then(|found| found.lost.clone());
        let renewed = lost.filter(|file| files::exists(&self.disk, file).is_ok_and(|exists| exists));
        repairs.extend(renewed.map(|file| Repair::PromisesRenewed { file }));
        Ok(history)
    }

    /// The history of an unsure member counts as whole from now on, with this current epoch.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn confirm_history(&mut self, current: Epoch) -> Result<(), StoreError> {
        self.health.ready()?;
        let last = self.end.durable();
        let written = self.promise(|promises| {
            promises.run_from(last);
            promises.current = current;
        });
        let written = written.and_then(|()| self.write_epoch(CURRENT_EPOCH, current));
        self.fail_on_error(written).map(|()| self.epochs.confirm(current))
    }

    /// Stores that other members have shown this one's tree to be wrong. Each recovery refuses the files from now on.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn mark_diverged(&mut self) -> Result<(), StoreError> {
        self.health.ready()?;
        self.health.diverge();
        let written = self.promise(|promises| promises.diverged = true);
        self.fail_on_error(written)
    }
}
