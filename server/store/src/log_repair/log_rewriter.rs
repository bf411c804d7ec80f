//! Repairs damaged logs. It copies each log after a snapshot, record by record, and stops at each gap until
//! another member has sent an offer for it.
//!
//! A copy replaces its log in one step, when it is known to be complete. So a crash leaves each gap closed or as visible as it
//! was. If 1/4 and 1/5 are missing before 2/1, a log with only 1/4 would look complete. The damaged log stays in `damaged-ZXID`.

use zk_jute::Zxid;
use zk_jute::damage::{LogGap, RepairOffer};
use zk_jute::txn::LoggedTxn;

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::log::chain::needed_after;
use crate::log::draft::LogDraft;
use crate::log::reader::record_len;
use crate::log_repair::salvage::{Salvage, Salvaged};
use crate::names::Layout;
use crate::retained::damaged::keep_damaged;

/// A log repair that is under way. *Own* records are those from the member's logs, not from an offer.
pub(crate) struct LogRewriter<D: Disk> {
    disk: D,
    layout: Layout,
    salvage: Salvage<D>,
    /// The names of the logs whose copy has not begun, newest first.
    uncopied: Vec<Zxid>,
    /// The snapshot with which the history begins.
    snapshot: Zxid,
    /// The history must reach this zxid. Own records after it are copied too.
    until: Zxid,
    /// The last zxid of each recent epoch, from the hard state.
    epoch_ends: Vec<Zxid>,
    /// The history is complete up to here.
    last: Zxid,
    /// Bytes of the records of other members since the last own one. If they equal `skipped` of the next own record, which is the
    /// number of damaged bytes before it, no other transaction can have been there.
    filled: u64,
    /// The own record behind the gap.
    ahead: Option<Salvaged>,
    copy: Option<LogCopy<D::File>>,
    /// At least one copy has replaced its log. Without that, another load would find the same damage.
    pub(crate) has_replaced: bool,
}

/// The copy of one log, under a temporary name.
struct LogCopy<F> {
    /// The zxid in the name of the log.
    log: Zxid,
    draft: LogDraft<F>,
    /// It has a transaction of another member.
    is_filled: bool,
}

impl<D: Disk> LogRewriter<D> {
    /// Begins after the snapshot at `snapshot`. The history must reach `until`.
    pub(crate) fn new(
        disk: &D,
        cfg: &StoreConfig,
        snapshot: Zxid,
        until: Zxid,
        epoch_ends: Vec<Zxid>,
    ) -> Result<Self, StoreError> {
        let layout = Layout::new(cfg);
        let logs = needed_after(&files::list_logs(disk, &layout)?, snapshot).to_vec();
        Ok(Self {
            disk: disk.clone(),
            layout,
            uncopied: logs.iter().rev().map(|log| log.zxid).collect(),
            salvage: Salvage::new(disk, logs, cfg.max_record),
            snapshot,
            until,
            epoch_ends,
            last: snapshot,
            filled: 0,
            ahead: None,
            copy: None,
            has_replaced: false,
        })
    }

    /// Copies own records up to the next gap. Returns `None` at the end of the history.
    pub(crate) fn advance(&mut self) -> Result<Option<LogGap>, StoreError> {
        while let Some(own) = self.next_own()? {
            let zxid = own.txn.zxid();
            if zxid <= self.snapshot {
                self.copy_covered(&own)?;
            } else if zxid > self.last {
                // Within an epoch, the zxids prove that a record is the next one. For the first of an epoch, `filled` or the hard
                // state must prove that the previous epoch has ended.
                if !own.is_next(self.last, self.filled, &self.epoch_ends) {
                    self.ahead = Some(own);
                    return Ok(Some(self.gap()));
                }
                self.add(&own.txn, Some(own.log))?;
            }
            // Otherwise an offer has brought this transaction already.
            self.filled = 0;
        }

        // The end of the last log is missing.
        if self.last < self.until {
            return Ok(Some(self.gap()));
        }

        // The remaining logs have no record of the history. They get their turn too, so that a damaged one is replaced.
        self.advance_to_log_of(Zxid(i64::MAX))?;
        self.replace_log()?;
        Ok(None)
    }

    fn next_own(&mut self) -> Result<Option<Salvaged>, StoreError> {
        match self.ahead.take() {
            Some(own) => Ok(Some(own)),
            None => self.salvage.next(),
        }
    }

    /// Returns the gap after the complete part of the history. It ends at the next own record, or earlier with its epoch: a member
    /// that never saw the next epoch can fill that too.
    fn gap(&self) -> LogGap {
        let next = self.ahead.as_ref().map_or(self.until, |own| own.txn.zxid());
        let end = self.epoch_ends.iter().copied().find(|end| self.last < *end && *end < next);
        LogGap { after: self.last, until: end.unwrap_or(next) }
    }

    /// Adds the transactions of `offer`, if they are the next ones.
    pub(crate) fn take(&mut self, offer: &RepairOffer) -> Result<(), StoreError> {
        if !self.fits(offer) {
            return Ok(());
        }
        for txn in &offer.txns {
            self.add(txn, None)?;
            self.filled += record_len(&txn.bytes);
        }
        Ok(())
    }

    /// Returns true if `offer` provably continues this history. An offer may be late, or come from a member of another history.
    fn fits(&self, offer: &RepairOffer) -> bool {
        let RepairOffer { gap, txns, .. } = offer;
        let mut last = self.last;
        for txn in txns {
            if !txn.zxid().follows(last) {
                return false;
            }
            last = txn.zxid();
        }
        if *gap != self.gap() || last > gap.until {
            return false;
        }

        // The zxids do not show whether something comes before the first transaction of an epoch. The sender's files may prove
        // that nothing does. So does the hard state, if it says that the previous epoch ended here.
        let begins_epoch = self.epoch_ends.contains(&self.last)
            && txns.iter().all(|txn| txn.zxid().epoch() == gap.until.epoch());
        let is_next = offer.is_next || begins_epoch;
        let Some(own) = &self.ahead else { return is_next };

        // The third proof: if the transactions take exactly the damaged bytes, no other one was there.
        let (missing, overlap) = txns.split_at(txns.partition_point(|txn| txn.zxid() < own.txn.zxid()));
        let bytes = missing.iter().map(|txn| record_len(&txn.bytes)).sum::<u64>() + self.filled;
        let fills_damage = own.skipped == Some(bytes);

        // If the offer reaches the own record behind the gap, it must have the same one.
        let agrees = overlap.iter().all(|txn| txn.bytes == own.txn.bytes);
        (is_next || fills_damage) && agrees
    }

    /// Copies a record whose transaction the snapshot has too. The repair fetches nothing for gaps among those records.
    ///
    /// A start cannot read across a gap within a log, so the copy begins anew after each damage. It then leaves out a first
    /// transaction of an epoch, such as 2/1. That may follow any zxid, and would hide the gap from a start with an older snapshot.
    fn copy_covered(&mut self, own: &Salvaged) -> Result<(), StoreError> {
        self.advance_to_log_of(own.log)?;
        let Some(copy) = &mut self.copy else { return Ok(()) };

        // `None` is an unknown number of damaged bytes, which counts as damage.
        let follows_damage = own.skipped != Some(0);
        if follows_damage {
            copy.draft = LogDraft::create(&self.disk, &self.layout.repair_tmp())?;
            if own.txn.zxid().counter() == 1 {
                return Ok(());
            }
        }
        copy.draft.add(&own.txn.bytes)
    }

    /// Adds the next transaction. `source` is the own log that has it, or `None` if it comes from an offer.
    fn add(&mut self, txn: &LoggedTxn, source: Option<Zxid>) -> Result<(), StoreError> {
        let zxid = txn.zxid();
        self.advance_to_log_of(zxid)?;
        // No own log begins this early, so the transaction begins a new one.
        if self.copy.is_none() {
            self.begin_copy(zxid)?;
        }

        // An own record must stay in its log. If the names of the logs put it into another, the repair refuses these files.
        let Some(copy) = self.copy.as_mut().filter(|copy| source.is_none_or(|log| log == copy.log)) else {
            return Err(StoreError::refused(&self.layout.log_dir, format!("{zxid} is in the wrong log")));
        };
        copy.is_filled |= source.is_none();
        self.last = zxid;
        copy.draft.add(&txn.bytes)
    }

    /// Ends copies and begins new ones, up to the log that must have `zxid` by its name.
    fn advance_to_log_of(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        while let Some(log) = self.uncopied.pop_if(|log| *log <= zxid) {
            self.begin_copy(log)?;
        }
        Ok(())
    }

    fn begin_copy(&mut self, log: Zxid) -> Result<(), StoreError> {
        self.replace_log()?;
        let draft = LogDraft::create(&self.disk, &self.layout.repair_tmp())?;
        self.copy = Some(LogCopy { log, draft, is_filled: false });
        Ok(())
    }

    /// Ends the present copy. It replaces its log only if that is damaged or lacks transactions.
    fn replace_log(&mut self) -> Result<(), StoreError> {
        let Some(LogCopy { log, draft, is_filled }) = self.copy.take() else { return Ok(()) };
        let Self { disk, layout, .. } = &*self;
        if !is_filled && !self.salvage.damaged.contains(&log) {
            return files::remove(disk, &layout.repair_tmp());
        }

        draft.finish()?;
        if files::exists(disk, &layout.log(log))? {
            keep_damaged(disk, layout, log, &layout.repair_tmp())?;
        }
        files::rename(disk, &layout.repair_tmp(), &layout.log(log))?;
        self.has_replaced = true;
        files::sync_dir(&self.disk, &self.layout.log_dir)
    }
}
