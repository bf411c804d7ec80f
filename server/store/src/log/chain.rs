//! A *walk* reads the history across log files, and skips nothing silently (invariant 10).
//!
//! Every transaction must follow the one before it. Repeated records (ZOOKEEPER-4541) are tolerated, contradicting ones are not.
//! What damage means depends on where it is:
//!
//! | damage                                                   | example                 | result                      |
//! |----------------------------------------------------------|-------------------------|-----------------------------|
//! | at the end of the newest log                             | 1/5, damage             | a *torn tail*, may be cut   |
//! | there, but intact records show that it was durable       |                         | an error                    |
//! | in an older log, and the very next zxid follows          | 1/5, damage, 1/6        | tolerated                   |
//! | in an older log, an unfinished append before a new epoch | 1/5, half a record, 2/1 | tolerated                   |
//! | in an older log, before a record that the caller has     |                         | tolerated                   |
//! | any other in an older log                                | 1/5, damage, 2/1        | an error: 1/6 may be lost   |
//!
//! A Java server that was stopped in an append begins a new file, and leaves the old one as it is. The walk does not know how far
//! the member has acknowledged: [`crate::recovery::judge`] decides whether a torn tail may really go.

use std::path::{Path, PathBuf};

use zk_jute::Zxid;
use zk_jute::txn::LoggedTxn;

use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::log::reader::{Damage, IntactRecords, LogPlace, LogReader, NextRecord, OpenedLog, TrailingBytes};
use crate::log::tail::LogTail;
use crate::names::{Named, log_name};
use crate::repair::Repair;

pub(crate) const NO_HEADER: &str = "the file has no header";

/// What a walk hands to its visitor.
pub(crate) enum VisitedTxn {
    /// The next transaction of the history.
    New(LoggedTxn),
    /// A repetition of one that was handed over before.
    Again(LoggedTxn),
}

/// The torn tail of the newest log.
#[derive(Debug)]
pub(crate) struct TornTail {
    pub(crate) file: PathBuf,
    pub(crate) offset: u64,
    pub(crate) size: u64,
    pub(crate) what: String,
}

/// A log with records.
#[derive(Debug)]
pub(crate) struct FilledLog {
    pub(crate) file: PathBuf,
    /// Where its last intact record begins and ends.
    pub(crate) newest: u64,
    pub(crate) end: u64,
}

/// A log without a record.
#[derive(Debug)]
pub(crate) struct EmptyLog {
    pub(crate) file: PathBuf,
    pub(crate) size: u64,
    /// Not even the header is there.
    pub(crate) headless: bool,
}

/// What a walk found besides the transactions.
#[derive(Default, Debug)]
pub(crate) struct WalkResult {
    /// First transaction handed over.
    pub(crate) first: Option<Zxid>,
    /// Last transaction of the history; where the walk started if there was none.
    pub(crate) last: Zxid,
    /// Where the last transaction is, if one was seen.
    pub(crate) tail: Option<LogTail>,
    /// The transactions after which a new epoch begins.
    pub(crate) epoch_ends: Vec<Zxid>,
    /// Logs that were read, oldest first.
    pub(crate) files: Vec<FilledLog>,
    pub(crate) torn: Option<TornTail>,
    /// If `torn` begins at the first record of its log: the damage at the end of the log before it, which may be cut too.
    pub(crate) before_torn: Option<TornTail>,
    /// Logs without a record behind the last one that has any, oldest first.
    pub(crate) empty: Vec<EmptyLog>,
    /// Repetitions and harmless damage, for the report of a start.
    pub(crate) tolerated: Vec<Repair>,
}

/// The logs that can hold something after `after`: the last one that starts at or before it, and all later ones
/// (upstream `FileTxnLog.getLogFiles`).
pub(crate) fn needed_after(logs: &[Named], after: Zxid) -> &[Named] {
    let later = logs.partition_point(|log| log.zxid <= after);
    &logs[later.saturating_sub(1)..]
}

/// The logs before those of [`needed_after`].
pub(crate) fn unneeded_after(logs: &[Named], after: Zxid) -> &[Named] {
    &logs[..logs.len() - needed_after(logs, after).len()]
}

/// Calls `visit` for each transaction after `after` in `logs` (oldest first). With `after` `None` the first record is
/// taken as it is, and the caller judges whether history may begin there. Records longer than `limit` bytes are damage.
///
/// # Errors
/// A gap, damage that may have swallowed transactions, or whatever `visit` returns.
pub(crate) fn walk<D: Disk>(
    disk: &D,
    logs: &[Named],
    limit: usize,
    after: Option<Zxid>,
    visit: &mut dyn FnMut(&Path, u64, VisitedTxn) -> Result<(), StoreError>,
) -> Result<WalkResult, StoreError> {
    walk_from(disk, logs, limit, after, None, visit)
}

/// As [`walk`]. If the first log has the record of `start`, the walk begins there. `after` must cover all before it.
pub(crate) fn walk_from<D: Disk>(
    disk: &D,
    logs: &[Named],
    limit: usize,
    after: Option<Zxid>,
    start: Option<LogPlace>,
    visit: &mut dyn FnMut(&Path, u64, VisitedTxn) -> Result<(), StoreError>,
) -> Result<WalkResult, StoreError> {
    let walked = WalkResult { last: after.unwrap_or(Zxid::ZERO), ..WalkResult::default() };
    let mut walk = Walk { limit, after, start, unproven: None, previous: None, walked, visit };
    for log in logs {
        walk.read_file(disk, &log.path)?;
    }
    walk.finish()
}

/// Returns true if the damage between `last` and the next record, `zxid`, has swallowed nothing.
fn nothing_lost(last: Zxid, zxid: Zxid, cut_short: bool) -> bool {
    let is_very_next = last.0.checked_add(1) == Some(zxid.0);
    // The first zxid of a new epoch proves nothing about the end of the old one. But a record that was never complete was never
    // acknowledged either.
    let is_unfinished_append = cut_short && zxid.epoch() > last.epoch();
    is_very_next || is_unfinished_append
}

/// Damage that the next record must prove harmless.
struct UnprovenDamage {
    end: TornTail,
    /// No complete record was ever there.
    cut_short: bool,
    /// Intact records behind it show that it was durable.
    was_durable: bool,
}

/// A file with something in it, and what is behind its last record.
struct EndedFile {
    file: PathBuf,
    offset: u64,
    size: u64,
    rest: TrailingBytes,
}

struct Walk<'a> {
    limit: usize,
    /// Transactions up to here are known to the caller.
    after: Option<Zxid>,
    start: Option<LogPlace>,
    /// Damage since the last record, of which the next record must prove that it swallowed nothing.
    unproven: Option<UnprovenDamage>,
    /// The last file with content. Whether its damage is a torn tail depends on whether another one follows.
    previous: Option<EndedFile>,
    walked: WalkResult,
    visit: &'a mut dyn FnMut(&Path, u64, VisitedTxn) -> Result<(), StoreError>,
}

impl Walk<'_> {
    fn read_file<D: Disk>(&mut self, disk: &D, path: &Path) -> Result<(), StoreError> {
        let mut reader = match LogReader::open(disk, path, self.limit)? {
            OpenedLog::Log(reader) => reader,
            OpenedLog::Headless => {
                let size = disk.open(path, false).and_then(|mut file| file.size());
                let size = size.map_err(StoreError::io(path, "measure"))?;
                self.walked.empty.push(EmptyLog { file: path.to_owned(), size, headless: true });
                return Ok(());
            }
        };
        if let Some(place) = self.start.take() {
            reader.go_to(place)?;
        }

        let start = reader.offset();
        // How many records repeat earlier ones, and the first of them.
        let mut repeated: Option<(u64, Zxid)> = None;
        // Where this file has the last transaction of the history.
        let mut newest = None;
        let mut last_offset = start;
        let end = loop {
            let (offset, txn) = match reader.next()? {
                NextRecord::Txn { offset, txn } => (offset, txn),
                NextRecord::End(end) => break end,
            };
            if offset == start {
                self.begin_file();
            }
            last_offset = offset;

            let zxid = txn.zxid();
            let is_repetition = self.take_txn(path, offset, txn)?;
            if is_repetition {
                let (count, first) = repeated.unwrap_or((0, zxid));
                repeated = Some((count + 1, first));
            }
            if zxid == self.walked.last {
                newest = Some((offset, zxid));
            }

            // The caller has the transactions up to `after`, so they need not be decoded.
            if let Some(after) = self.after
                && zxid < after
                && self.unproven.is_none()
            {
                last_offset = reader.skip_before(after)?.unwrap_or(last_offset);
            }
        };

        if let Some((count, first)) = repeated {
            self.walked.tolerated.push(Repair::DuplicatesSkipped { file: path.to_owned(), count, first });
        }
        if let Some((offset, zxid)) = newest {
            self.walked.tail = Some(LogTail { file: path.into(), offset, zxid });
        }

        let rest = reader.rest(end, self.walked.last)?;
        let file = path.to_owned();
        let offset = reader.offset();
        let size = reader.size();
        let has_no_record = offset == start;
        if has_no_record {
            if rest == TrailingBytes::Nothing {
                self.walked.empty.push(EmptyLog { file, size, headless: false });
                return Ok(());
            }
            // Damage is content too.
            self.begin_file();
        }
        self.walked.files.push(FilledLog { file: file.clone(), newest: last_offset, end: offset });
        self.previous = Some(EndedFile { file, offset, size, rest });
        Ok(())
    }

    /// A file with content begins: the one before it is not the newest, so its damage is no torn tail.
    fn begin_file(&mut self) {
        if let Some(EndedFile { file, offset, size, rest: TrailingBytes::Damaged(damage) }) =
            self.previous.take()
        {
            let was_durable = damage.durable.is_some();
            let Damage { what, cut_short, .. } = damage;
            self.unproven.get_or_insert(UnprovenDamage {
                end: TornTail { file, offset, size, what },
                cut_short,
                was_durable,
            });
        }

        // A log without a record is no damage if its header is intact: nothing was ever appended to it.
        for empty in self.walked.empty.drain(..).filter(|empty| empty.headless) {
            let what = NO_HEADER.to_owned();
            let end = TornTail { file: empty.file, offset: 0, size: empty.size, what };
            self.unproven.get_or_insert(UnprovenDamage { end, cut_short: false, was_durable: false });
        }
    }

    /// Checks one record, and gives it to the visitor unless the caller has it. Returns true if it repeats an earlier one.
    fn take_txn(&mut self, path: &Path, offset: u64, txn: LoggedTxn) -> Result<bool, StoreError> {
        let zxid = txn.zxid();
        let last = self.walked.last;
        // Without a snapshot, nothing comes before the first record.
        let has_predecessor = self.after.is_some() || self.walked.first.is_some();
        if txn.borrows_zxid(has_predecessor.then_some(last)) {
            return Ok(true);
        }

        if has_predecessor && zxid <= last {
            if self.after.is_some_and(|after| zxid <= after) {
                // Whatever was damaged before this record is older still, and so known to the caller.
                if let Some(UnprovenDamage { end: TornTail { file, offset, what, .. }, .. }) =
                    self.unproven.take()
                {
                    self.walked.tolerated.push(Repair::DamageTolerated { file, offset, what });
                }
                return Ok(false);
            }
            (self.visit)(path, offset, VisitedTxn::Again(txn))?;
            return Ok(true);
        }

        if let Some(TornTail { file, offset, what, .. }) = self.prove_harmless(zxid)? {
            self.walked.tolerated.push(Repair::DamageTolerated { file, offset, what });
        }
        if has_predecessor && !zxid.follows(last) {
            return Err(StoreError::Gap { after: last, found: Some(zxid), file: path.to_owned() });
        }

        if last.counter() != 0 && zxid.epoch() > last.epoch() {
            self.walked.epoch_ends.push(last);
        }
        self.walked.first.get_or_insert(zxid);
        self.walked.last = zxid;
        (self.visit)(path, offset, VisitedTxn::New(txn))?;
        Ok(false)
    }

    /// The record `zxid` comes behind whatever was damaged after the last one. Returns that damage if it is harmless, and an error
    /// if it may have swallowed a transaction.
    fn prove_harmless(&mut self, zxid: Zxid) -> Result<Option<TornTail>, StoreError> {
        let Some(UnprovenDamage { end, cut_short, .. }) = self.unproven.take() else { return Ok(None) };
        let last = self.walked.last;
        if !nothing_lost(last, zxid, cut_short) {
            let TornTail { file, offset, what, .. } = end;
            let what = format!("{what}; the logs continue with {zxid}, and what came after {last} is lost");
            return Err(StoreError::Corrupt { file, offset, what });
        }
        Ok(Some(end))
    }

    /// Judges the damage at the end of the newest log, if there is any.
    fn finish(mut self) -> Result<WalkResult, StoreError> {
        let Some(EndedFile { file, offset, size, rest: TrailingBytes::Damaged(damage) }) =
            self.previous.take()
        else {
            return Ok(self.walked);
        };
        let Damage { what, durable, .. } = damage;
        if let Some(IntactRecords { count, end, .. }) = durable {
            let what =
                format!("{what}; {count} intact records follow, up to byte {end}, so this was no torn write");
            return Err(StoreError::Corrupt { file, offset, what });
        }

        // Earlier damage is still unproven only if this log has no intact record. Within an epoch, the log's name shows what is
        // lost. Before a new epoch, that damage counts as it would in the newest log.
        let was_durable = self.unproven.as_ref().is_some_and(|unproven| unproven.was_durable);
        self.walked.before_torn = match log_name(&file) {
            Some(first) if was_durable || first.epoch() == self.walked.last.epoch() => {
                self.prove_harmless(first)?
            }
            _ => self.unproven.take().map(|unproven| unproven.end),
        };
        self.walked.torn = Some(TornTail { file, offset, size, what });
        Ok(self.walked)
    }
}
