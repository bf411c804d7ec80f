//! Cuts the history back to what the leader has (upstream `FileTxnLog.truncate`, `ZKDatabase.truncateLog`).
//!
//! The *target* is the zxid of the leader's TRUNC. The store first plans the cut, and changes nothing if its files cannot build the
//! history up to exactly there. Then it removes the snapshots after the target, and the logs from the newest backwards, and cuts
//! what older logs have after the target.
//!
//! Each step is durable before the next. So a crash in between leaves a prefix of the old history that still holds the target,
//! never one with a hole. Upstream cuts only logs, and then reloads a newer snapshot with them (ZOOKEEPER-1549).

use std::path::{Path, PathBuf};

use zk_jute::Zxid;

use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log::chain::{self, VisitedTxn};
use crate::log::reader::{LogReader, NextRecord, OpenedLog};
use crate::names::Named;
use crate::snapshot::reader::{NullSink, load_within};
use crate::state::HistoryEnd;
use crate::store::Store;

/// The changes to make, determined before anything is changed.
struct Cut {
    /// Snapshots after the target, newest first.
    snapshots: Vec<Named>,
    /// The logs alone hold everything from an earlier snapshot (or the beginning) to the newest of `snapshots`.
    logs_cover_snapshots: bool,
    /// Logs that begin after the target, newest first.
    logs: Vec<Named>,
    /// Other logs that hold transactions after the target, newest first, and where the first of those is.
    rests: Vec<(PathBuf, u64)>,
}

impl<D: Disk> Store<D> {
    /// Removes everything after `zxid`, which becomes the last durable transaction. The caller must recover the store
    /// to get the tree at that point.
    ///
    /// # Errors
    /// [`StoreError::TruncateImpossible`]: history up to exactly `zxid` cannot be built here; nothing was changed, and
    /// the leader must send a snapshot. After any other error the store must be recovered.
    pub fn truncate(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        self.health.ready()?;
        self.snapshots.history_changes();
        let rolled = self.log.roll();
        self.fail_on_error(rolled)?;
        self.end = HistoryEnd::at(self.end.appended(), None);
        if zxid == self.end.durable() {
            return Ok(());
        }

        let cut = match self.plan_cut(zxid) {
            Err(error @ StoreError::TruncateImpossible { .. }) => return Err(error),
            other => self.fail_on_error(other)?,
        };
        self.end.require(zxid);
        let done = self.cut_and_record(cut, zxid);
        self.fail_on_error(done)?;
        self.end = HistoryEnd::at(zxid, None);
        Ok(())
    }

    /// Lowers the hard state before the cut: after a crash in between, a log that is shorter than it says would count as damaged.
    /// Afterwards it records the cut, so that a start notices a stale log that brings the transactions back.
    fn cut_and_record(&mut self, cut: Cut, zxid: Zxid) -> Result<(), StoreError> {
        self.update_hard_state(|hard_state| hard_state.lower_to(zxid))?;
        self.cut(cut)?;
        self.update_hard_state(|hard_state| hard_state.cut = true)
    }

    fn plan_cut(&self, zxid: Zxid) -> Result<Cut, StoreError> {
        let (after, snapshots) = self.snapshots_around(zxid)?;
        let all = files::list_logs(&self.disk, &self.layout)?;
        let needed = after.map_or(&all[..], |after| chain::needed_after(&all, after));

        // Follow the logs from that snapshot, to see whether they reach the target.
        let mut first = None;
        let mut reached = after;
        let walked = chain::walk(&self.disk, needed, self.cfg.max_record, after, &mut |_, _, visited| {
            if let VisitedTxn::New(txn) = visited {
                first.get_or_insert(txn.zxid());
                if txn.zxid() <= zxid {
                    reached = reached.max(Some(txn.zxid()));
                }
            }
            Ok(())
        });
        // A hole or damage after the target does not matter: it is about to go.
        let end = match walked {
            Ok(walked) => Some(walked.last),
            Err(StoreError::Gap { .. } | StoreError::Corrupt { .. } | StoreError::Unreadable { .. }) => None,
            Err(other) => return Err(other),
        };

        let has_beginning = match (after, first) {
            (None, Some(first)) => self.begins_at(first)?,
            (Some(_), _) | (None, None) => true,
        };
        if !has_beginning || reached.unwrap_or(Zxid::ZERO) != zxid {
            return Err(StoreError::TruncateImpossible { zxid });
        }

        let newest = snapshots.first().map_or(Zxid::ZERO, |snapshot| snapshot.zxid);
        let logs_cover_snapshots = end.is_some_and(|end| end >= newest);
        let (mut older, mut logs): (Vec<_>, Vec<_>) = all.into_iter().partition(|log| log.zxid <= zxid);
        older.reverse();
        logs.reverse();
        let rests = self.rests_after(&older, zxid)?;
        Ok(Cut { snapshots, logs_cover_snapshots, logs, rests })
    }

    /// Returns the newest intact snapshot at or before `zxid` (`None`: the logs must do), and the snapshots after `zxid`.
    fn snapshots_around(&self, zxid: Zxid) -> Result<(Option<Zxid>, Vec<Named>), StoreError> {
        let mut later = Vec::new();
        for snapshot in files::list_snapshots(&self.disk, &self.layout)? {
            if snapshot.zxid > zxid {
                later.push(snapshot);
                continue;
            }
            if self.snapshots.is_rejected(&snapshot.path) {
                continue;
            }
            match load_within(&self.disk, &snapshot.path, self.cfg.max_record, &mut NullSink) {
                Ok(_) => return Ok((Some(snapshot.zxid), later)),
                Err(error) if error.is_corrupt() => {}
                Err(error) => return Err(error),
            }
        }
        Ok((None, later))
    }

    /// Finds [`Cut::rests`]. It searches all logs, not only the one with the target: records may be repeated across files
    /// (ZOOKEEPER-4541), and a repetition must not bring back what is cut.
    fn rests_after(&self, logs: &[Named], zxid: Zxid) -> Result<Vec<(PathBuf, u64)>, StoreError> {
        let mut rests = Vec::new();
        for log in logs {
            if let Some(offset) = first_after(&self.disk, &log.path, self.cfg.max_record, zxid)? {
                rests.push((log.path.clone(), offset));
            }
        }
        Ok(rests)
    }

    fn cut(&mut self, cut: Cut) -> Result<(), StoreError> {
        self.history_markers.drop_clean(&self.disk, &self.layout)?;

        if cut.logs_cover_snapshots {
            self.cut_snapshots(&cut.snapshots)?;
            self.cut_logs(&cut)
        } else {
            // The logs have a hole that only a snapshot bridges: it goes when nothing behind the hole is left.
            self.cut_logs(&cut)?;
            self.cut_snapshots(&cut.snapshots)
        }
    }

    fn cut_snapshots(&mut self, snapshots: &[Named]) -> Result<(), StoreError> {
        for snapshot in snapshots {
            self.snapshots.give_up(&snapshot.path);
            files::remove_durably(&self.disk, &snapshot.path)?;
        }
        Ok(())
    }

    fn cut_logs(&self, cut: &Cut) -> Result<(), StoreError> {
        for log in &cut.logs {
            files::remove_durably(&self.disk, &log.path)?;
        }
        for (path, end) in &cut.rests {
            let mut file = self.open_log(path)?;
            file.set_len(*end).map_err(StoreError::io(path, "cut"))?;
            file.sync().map_err(StoreError::sync(path))?;
        }
        Ok(())
    }
}

/// Offset of the first transaction after `zxid` in one log.
fn first_after<D: Disk>(disk: &D, path: &Path, limit: usize, zxid: Zxid) -> Result<Option<u64>, StoreError> {
    let OpenedLog::Log(mut reader) = LogReader::open(disk, path, limit)? else { return Ok(None) };
    loop {
        match reader.next()? {
            NextRecord::Txn { offset, txn } if txn.zxid() > zxid => return Ok(Some(offset)),
            NextRecord::Txn { .. } => {}
            NextRecord::End(_) => return Ok(None),
        }
    }
}
