//! Compares a directory with the record of its promises.
//!
//! Files that contradict the record are damaged, with three exceptions. Another server, which does not know the record,
//! has gone on with the directory. A user has replaced the files with a backup. Or a user has removed the mark that a
//! refusal named.
//!
//! A copy of a running server's directory can have a record from a later moment than its logs. Only other voters can tell that
//! from a lost end of the log.

use std::path::PathBuf;

use zk_jute::damage::{Claim, Damage};
use zk_jute::{Epoch, Zxid};

use crate::aside::quarantine::Resync;
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::{NOT_ON_A_MEMBER, StoreError};
use crate::files::{self, Marker};
use crate::log::chain::{TornTail, Walked};
use crate::log::reader::LogReader;
use crate::mutants;
use crate::names::{ACCEPTED_EPOCH, CLEAN, CURRENT_EPOCH, Layout, Named, RESYNC};
use crate::record::epoch_file::{EpochFile, read_epoch};
use crate::record::promise_files::{self, Found};
use crate::record::promises::{Promises, Stage};
use crate::recovery::log_volume;
use crate::recovery::stop::{is_replaced_since, is_restored};
use crate::repair::Repair;
use crate::store::Store;

/// A record that still holds for its directory.
#[derive(Debug)]
pub(crate) struct Binding {
    /// With the epochs that count.
    pub(crate) promises: Promises,
    /// What `acceptedEpoch` and `currentEpoch` hold.
    pub(crate) epoch_files: [EpochFile; 2],
    /// A user has accepted the loss of transactions, or the data is set aside.
    waived: bool,
    /// No later zxid can have been acknowledged.
    is_exact: bool,
    is_first: bool,
    /// A tool has copied the files of a server that had not stopped in good order.
    is_live_copy: bool,
    /// The copy of the record that is damaged or missing.
    pub(crate) lost: Option<PathBuf>,
    /// The first copy is lost, and no power cut explains that. The record then lacks up to a second of acknowledgements.
    lacks_last_second: bool,
}

impl Binding {
    /// `last` is the end of the history. Returns `None` if the record does not hold any more.
    pub(crate) fn of<D: Disk>(disk: &D, cfg: &StoreConfig, last: Zxid) -> Result<Option<Self>, StoreError> {
        let layout = &Layout::new(cfg);
        let Some(Found { mut promises, path, is_first, is_copied, lost }) = promise_files::read(disk, layout)
        else {
            return Ok(None);
        };
        let epoch_files = [ACCEPTED_EPOCH, CURRENT_EPOCH].map(|name| {
            read_epoch(disk, layout.in_snap_dir(name))
                .unwrap_or_else(|error| EpochFile::Unreadable(error.to_string()))
        });
        let [accepted, current] = epoch_files.each_ref().map(EpochFile::or_zero);
        // One damaged file cannot show either sign.
        let went_on = last.epoch() > promises.accepted || accepted > promises.accepted && current == accepted;
        // A standalone server of another release goes on in the old epoch, and begins a log for that.
        let is_continued = |log: &Named| promises.has_dropped(log.zxid);
        promises.cut &= !files::list_logs(disk, layout)?.iter().any(is_continued);
        let differs = last < promises.durable
            || promises.has_dropped(last)
            || (accepted, current) != (promises.accepted, promises.current);
        let trusts_copy = is_copied && (!cfg.asks_voters || mutants::is_active("copy_voids_record"));
        // A restore in place may have overwritten the record too. A copy of a running server has no mark `clean`.
        if went_on
            || differs
                && (trusts_copy || is_replaced_since(disk, layout, &path)? || is_restored(disk, layout)?)
        {
            return Ok(None);
        }
        // A higher accepted epoch only costs an election. A log with a transaction of an epoch has the history of its leader.
        promises.accepted = promises.accepted.max(accepted);
        if current > promises.current && (current <= last.epoch() || mutants::is_active("epoch_file_trusted"))
        {
            (promises.accepted, promises.current) = (promises.accepted.max(current), current);
        }
        let clean = files::read_marker(disk, layout.in_snap_dir(CLEAN));
        let unmarked = promises.stage == Stage::Stopped && matches!(clean, Ok(Marker::Absent));
        // `log_volume` decides about a new `dataLogDir`.
        let new_volume = layout.split() && !is_first && files::list_logs(disk, layout)?.is_empty();
        let is_aside = promises.stage == Stage::Owing
            && last == Zxid::ZERO
            && files::exists(disk, &layout.data_root.join(RESYNC))?;
        let is_exact = match promises.stage {
            Stage::Running => is_first && disk.boot() == Some(promises.boot),
            Stage::Stopped => matches!(clean, Ok(Marker::At(zxid)) if zxid == promises.durable),
            Stage::Owing => true,
        };
        Ok(Some(Self {
            is_live_copy: is_copied && promises.stage == Stage::Running,
            lacks_last_second: !is_first
                && lost.is_some()
                && !is_copied
                && cfg.asks_voters
                && !mutants::is_active("echo_counts_as_exact")
                && promises.stage == Stage::Running
                && disk.boot() == Some(promises.boot),
            lost,
            promises,
            epoch_files,
            waived: unmarked || new_volume || is_aside,
            is_exact,
            is_first,
        }))
    }

    /// Refuses a history that has diverged, or lacks transactions which were durable. It begins after the snapshot `from`, ends
    /// at `last`, and goes on in a new epoch after each of `epoch_ends`.
    pub(crate) fn check(
        &self,
        layout: &Layout,
        (from, last): (Zxid, Zxid),
        epoch_ends: &[Zxid],
    ) -> Result<(), StoreError> {
        if self.promises.diverged {
            return Err(refusal_of_diverged(layout));
        }
        let durable = self.promises.durable;
        let is_lost = |end: &&Zxid| (from..last).contains(end) && !epoch_ends.contains(end);
        let cause = if self.is_live_copy {
            "so a log is damaged or missing, or the files were copied while the server ran. Start all other voters: the member asks them"
        } else {
            "so a log is damaged or missing. Put it back"
        };
        let found = match self.promises.epoch_ends.iter().find(is_lost) {
            _ if self.waived || mutants::is_active("promises_ignored") => return Ok(()),
            Some(end) if !mutants::is_active("epoch_ends_ignored") => {
                format!("the logs go on in a new epoch, but not after {end} as they were written, {cause}")
            }
            _ if last < durable => {
                format!("the history ends at {last}, and this member has logged {durable}, {cause}")
            }
            _ if self.promises.has_dropped(last) && !mutants::is_active("cut_log_returns") => {
                format!(
                    "the history ends at {last}, and this member has cut it at {durable}, so an older copy has replaced a log"
                )
            }
            // With these files, the member would vote with an epoch whose history it may lack.
            _ if self.promises.stage == Stage::Owing && self.promises.owed_epoch.is_some() => {
                "another voter has more than these files, so the member has begun a resync".to_owned()
            }
            _ => return Ok(()),
        };
        let [first, second] = promise_files::paths(layout);
        let what = format!(
            "{found}. Only a standalone server may start with these files as they are: remove {} and {}. \
             {NOT_ON_A_MEMBER}",
            first.display(),
            second.display()
        );
        Err(StoreError::refused(&layout.log_dir, what))
    }

    /// Refuses a `torn` end of the log that the record cannot tell from damage.
    pub(crate) fn check_torn_end(&self, torn: &TornTail) -> Result<(), StoreError> {
        let Some(lost) = self.lost.as_ref().filter(|_| self.lacks_last_second && !self.waived) else {
            return Ok(());
        };
        let what = format!(
            "{}, and {} is damaged or missing too, so this member may have acknowledged what the log has lost. Start all other \
             voters: the member asks them",
            torn.what,
            lost.display()
        );
        Err(StoreError::corrupt(&torn.file, torn.offset, what))
    }

    /// The record after a recovery that has found the history up to `last`.
    fn recovered(mut self, last: Zxid) -> Promises {
        if self.waived {
            self.promises.epoch_ends.clear();
        }
        self.promises.lower_to(last);
        Promises { stage: Stage::Running, durable: last, ..self.promises }
    }
}

pub(crate) fn refusal_of_diverged(layout: &Layout) -> StoreError {
    let [first, second] = promise_files::paths(layout);
    let what = format!(
        "this member has diverged: the other voters have other data, or its refilled log does not fit its digests, so it needs a resync. Only if no other copy is \
         left, remove {} and {}",
        first.display(),
        second.display()
    );
    StoreError::refused(&layout.snap_dir, what)
}

impl<D: Disk> Store<D> {
    /// Stores that other members have shown this one's tree to be wrong. Each recovery refuses the files from now on.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn mark_diverged(&mut self) -> Result<(), StoreError> {
        self.ready()?;
        self.diverged = true;
        let written = self.promise(|promises| promises.diverged = true);
        self.fail_on_error(written)
    }

    /// What is known of the damage after a recovery was refused. `None` if the cause may be a wrong setting.
    pub fn damage(&self) -> Option<Damage> {
        self.damage.as_ref().map(|(damage, _)| damage.clone())
    }

    /// Writes the record of a directory that is recovered. Returns what the member owes if it has no history.
    pub(crate) fn renew_promises(
        &mut self,
        binding: Option<Binding>,
        Walked { last, epoch_ends, .. }: &Walked,
        (no_history, resync): (bool, Option<&Resync>),
        repairs: &mut Vec<Repair>,
    ) -> Result<Option<(Epoch, Zxid)>, StoreError> {
        let lost = binding.as_ref().and_then(|binding| binding.lost.clone());
        let mut promises = match binding {
            Some(binding) if binding.promises.stage == Stage::Owing && no_history => binding.promises,
            Some(binding) => binding.recovered(*last),
            None => Promises { durable: *last, ..Promises::default() },
        };
        // A power cut or another server may have left some out.
        epoch_ends.iter().for_each(|end| promises.add_epoch_end(*end));
        let generation = self.record.promises.as_ref().map_or(0, |earlier| earlier.generation);
        // A resync may have taken the record away. A first copy from before it must not outrank the new second one.
        let generation = generation.max(resync.map_or(0, |resync| resync.since_ms));
        let promises = Promises { generation, accepted: self.accepted, current: self.current, ..promises };
        let owed = (promises.stage == Stage::Owing).then(|| promises.claim());
        self.begin_promises(promises)?;
        // A full disk has no room for a missing copy.
        let renewed = lost.filter(|file| files::exists(&self.disk, file).is_ok_and(|exists| exists));
        repairs.extend(renewed.map(|file| Repair::PromisesRenewed { file }));
        Ok(owed)
    }

    /// Returns the damage, and the record that the member keeps when it sets its data aside or refills it.
    pub(crate) fn assess_damage(&self) -> Option<(Damage, Option<Promises>)> {
        log_volume::check(&self.disk, &self.layout).ok()?;
        let seen = self.last_intact().ok();
        let fence = self.read_fence().ok()?.map(Into::into);
        let Some(binding) = Binding::of(&self.disk, &self.cfg, seen.unwrap_or_default()).ok()? else {
            let (claim, committed) = (Claim::Unknown, Zxid::ZERO);
            let damage = Damage { claim, committed, fence, diverged: true, short_copy: None };
            return self.diverged.then_some((damage, None));
        };
        let Binding { mut promises, is_exact, is_first, is_live_copy, .. } = binding;
        let short_copy = seen.filter(|seen| is_live_copy && *seen < promises.durable);
        // If the log reaches the record, its end is as certain as that of an intact log.
        let is_known = short_copy.is_none() && (is_exact || is_first && seen >= Some(promises.durable));
        short_copy.into_iter().for_each(|seen| promises.lower_to(seen));
        let seen = seen.filter(|seen| !promises.has_dropped(*seen));
        promises.durable = promises.durable.max(seen.unwrap_or_default());
        promises.owed_epoch.take_if(|_| promises.stage != Stage::Owing);
        promises.stage = Stage::Owing;
        let diverged = self.diverged || promises.diverged;
        // A short copy may lack a part of the history with which its epoch began. With that epoch it would outrank a member that has it.
        let shown = short_copy.map_or(promises.current, |seen| seen.epoch().max(Epoch::new(1)));
        let promised = promises.claim().min((shown, promises.durable));
        let short_copy = short_copy.map(|_| promises.current);
        let claim = if is_known { Claim::Exactly(promised) } else { Claim::AtLeast(promised) };
        Some((Damage { claim, committed: promises.committed, fence, diverged, short_copy }, Some(promises)))
    }

    /// The highest zxid of a snapshot or of an intact record, also behind damage.
    fn last_intact(&self) -> Result<Zxid, StoreError> {
        let snapshots = files::list_snapshots(&self.disk, &self.layout)?;
        let mut last = Zxid::ZERO;
        for log in files::list_logs(&self.disk, &self.layout)?.iter().rev() {
            if last == Zxid::ZERO {
                last =
                    LogReader::open_damaged(&self.disk, &log.path, self.cfg.max_record)?.0.last_intact()?;
            }
        }
        Ok(snapshots.first().map_or(last, |newest| newest.zxid.max(last)))
    }
}
