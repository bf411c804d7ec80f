//! Reads each intact record of the logs, also behind damage, and tells whether a transaction may be missing before it.

use zk_jute::Zxid;
use zk_jute::txn::LoggedTxn;

use crate::disk::Disk;
use crate::error::StoreError;
use crate::log::reader::{LogPlace, LogReader, NextRecord, TrailingBytes};
use crate::mutants;
use crate::names::Named;

/// An intact record.
pub(crate) struct Salvaged {
    pub(crate) txn: LoggedTxn,
    /// The zxid in the name of its log.
    pub(crate) log: Zxid,
    pub(crate) place: LogPlace,
    /// Damaged bytes since the previous intact record. `None` if that number is not known, as after damage at the end of a log.
    /// There, only zeros and an append that was cut short count as no bytes, and only if they could be read.
    pub(crate) skipped: Option<u64>,
}

impl Salvaged {
    /// True if the files prove that this transaction comes right after `last`. `filled` is the size of the records that
    /// other members have supplied since the previous intact one, up to `last`. `epoch_ends` are the last zxids of recent epochs,
    /// from the hard state.
    ///
    /// The zxids alone prove it only within an epoch: the first transaction of an epoch can follow any other.
    pub(crate) fn is_next(&self, last: Zxid, filled: u64, epoch_ends: &[Zxid]) -> bool {
        let zxid = self.txn.zxid();
        if !zxid.follows(last) {
            return false;
        }
        if zxid.epoch() == last.epoch() {
            return true;
        }
        if mutants::is_active("any_epoch_may_follow") {
            return true;
        }

        // This is 2/1, and `last` is 1/3. Did epoch 1 go on? It did if the hard state has a later end.
        if epoch_ends.iter().any(|end| last < *end && *end < zxid) {
            return false;
        }
        // It did not if the damage has no space for another record, or if the hard state says that it ended there.
        self.skipped == Some(filled) || epoch_ends.contains(&last)
    }
}

/// A cursor over some logs.
pub(crate) struct Salvage<D: Disk> {
    disk: D,
    /// Longer records are damage.
    limit: usize,
    unread: std::vec::IntoIter<Named>,
    /// The zxid in the name of the present log, and its reader.
    open: Option<(Zxid, LogReader<D::File>)>,
    /// The last intact record.
    last: Zxid,
    /// See [`Salvaged::skipped`].
    skipped: Option<u64>,
    /// Where an earlier scan ended. If the first log still has that record there, the cursor begins behind it.
    pub(crate) start: Option<LogPlace>,
    /// The logs in which the cursor has passed damage.
    pub(crate) damaged: Vec<Zxid>,
}

impl<D: Disk> Salvage<D> {
    /// `logs` are in their order. Records longer than `limit` bytes are damage.
    pub(crate) fn new(disk: &D, logs: Vec<Named>, limit: usize) -> Self {
        Self {
            disk: disk.clone(),
            limit,
            unread: logs.into_iter(),
            open: None,
            last: Zxid::ZERO,
            skipped: Some(0),
            start: None,
            damaged: Vec::new(),
        }
    }

    /// The next record with a higher zxid.
    pub(crate) fn next(&mut self) -> Result<Option<Salvaged>, StoreError> {
        loop {
            let Some((log, reader)) = &mut self.open else {
                let Some(log) = self.unread.next() else { return Ok(None) };
                self.enter(&log)?;
                continue;
            };
            let log = *log;

            let end = match reader.next()? {
                NextRecord::Txn { offset, txn } => {
                    // A Java server logs a request that it cannot decode under the previous zxid or the start of the epoch. That
                    // record borrows its zxid, and is no transaction.
                    let is_repetition = txn.zxid() <= self.last || txn.borrows_zxid(Some(self.last));
                    if is_repetition {
                        continue;
                    }
                    self.last = txn.zxid();
                    let skipped = self.skipped.replace(0);
                    let place = LogPlace { zxid: self.last, offset };
                    return Ok(Some(Salvaged { txn, log, place, skipped }));
                }
                NextRecord::End(end) => end,
            };

            // Look for an intact record behind damage. Its zxid must be above `before`. The previous log may be missing, so the
            // name of this log may give a higher bound than the last record does.
            let before = self.last.max(Zxid(log.0.max(1) - 1));
            if let Some(bytes) = reader.skip_damage(before)? {
                self.skipped = self.skipped.map(|earlier| earlier + bytes);
                self.record_damage(log);
                continue;
            }

            // The log has no more records.
            let rest = reader.rest(end, before)?;
            // A sector that cannot be read appears as zeros, which do not prove that the log ends here. One that lies before the
            // cursor is counted already, and one behind a readable end has only padding.
            if reader.is_end_unreadable()? {
                self.skipped = None;
            }
            if let TrailingBytes::Damaged(damage) = rest {
                // An append that never ended was never acknowledged. Any other damage hides an unknown number of records.
                if !damage.cut_short {
                    self.skipped = None;
                }
                self.record_damage(log);
            } else if reader.has_unreadable() {
                // A start cannot read this log, even if the sector has only padding.
                self.record_damage(log);
            }
            self.open = None;
        }
    }

    fn enter(&mut self, log: &Named) -> Result<(), StoreError> {
        let (mut reader, has_header) = LogReader::open_damaged(&self.disk, &log.path, self.limit)?;
        if !has_header {
            // Only zeros are left, which look like a clean end. Nothing shows how many records the log had.
            if reader.is_blank()? {
                self.skipped = None;
            }
            self.record_damage(log.zxid);
        }

        if let Some(place) = self.start.take()
            && reader.go_to(place)?
        {
            reader.next()?;
            self.last = place.zxid;
            self.skipped = Some(0);
        }
        self.open = Some((log.zxid, reader));
        Ok(())
    }

    fn record_damage(&mut self, log: Zxid) {
        if self.damaged.last() != Some(&log) {
            self.damaged.push(log);
        }
    }
}
