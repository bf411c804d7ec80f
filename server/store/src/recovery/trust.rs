//! `zk-server trust`: a person overrules a refusal, and the member goes on with the intact beginning of its history.
//!
//! This may give up acknowledged writes. So the store copies the files to `kept-TIME` before it cuts any. Only then does it lower
//! the hard state. So after a crash in between, the next start still refuses logs that fall short of the hard
//! state.

use std::path::PathBuf;

use zk_jute::damage::{Consent, TrustedHistory};
use zk_jute::txn::TxnDigest;
use zk_jute::{Epoch, Zxid};

use super::earlier_digest::earlier_digest;
use crate::disk::{Disk, DiskFile};
use crate::error::{REPLACE, StoreError};
use crate::files;
use crate::log::chain::{self, VisitedTxn};
use crate::log::reader::record_len;
use crate::log_repair::damaged::DamagedLogs;
use crate::names::{
    ACCEPTED_EPOCH, CLEAN, COMMITTED, CURRENT_EPOCH, INSTALLING, KEPT, LOGS_ELSEWHERE, RESYNC,
};
use crate::record::epoch_file::promised_epoch;
use crate::record::hard_state::HardState;
use crate::snapshot::reader::{NullSink, load_within};
use crate::store::Store;

/// The first transaction of a new ensemble. If a log begins with it, the missing snapshot is as a rule that of the empty tree.
/// A start does not rely on that, because the ensemble may have begun with restored data.
const FIRST_OF_AN_ENSEMBLE: Zxid = Zxid::new(Epoch::new(1), 1);

/// The longest history that loads.
struct IntactHistory {
    snapshot: Option<Zxid>,
    /// The first transaction, if the history has no snapshot.
    origin: Option<Zxid>,
    last: Zxid,
    /// The log with the last transaction after the snapshot, and where that record ends.
    end: Option<(PathBuf, u64)>,
    /// The files have more, or damage that a start does not cut.
    has_rest: bool,
}

impl<D: Disk> Store<D> {
    /// Makes the next recovery accept the directory. Call it after a recovery that has refused the files, or has found no intact
    /// history. The inner error says why the store has not done so.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn trust(&mut self, now_ms: i64) -> Result<Result<TrustedHistory, String>, StoreError> {
        // The last start has refused the files for a cause that cannot be damage, such as a wrong setting.
        if let Some(why) = self.health.refusal_without_damage() {
            return Ok(Err(format!("no data is known to be lost, so correct the cause: {why}")));
        }
        // A store with refused files may go on here, but not one whose write has failed.
        self.health.ready_for_markers()?;
        match self.keep_intact(now_ms) {
            // The files are to blame, not the disk. So the person gets a refusal, and the store does not count as failed.
            Err(error) if error.is_about_data() => Ok(Err(error.to_string())),
            done => self.fail_on_error(done).map(Ok),
        }
    }

    fn keep_intact(&mut self, now_ms: i64) -> Result<TrustedHistory, StoreError> {
        // The person means the member's own files, so any attempt to get data from other members ends here: a log repair, which
        // fetches missing transactions, or a resync, which has moved the files away to take a leader's snapshot.
        drop(self.damaged.as_mut().and_then(DamagedLogs::take_log_rewriter));
        files::remove_durably(&self.disk, &self.layout.repair_tmp())?;
        self.undo_resync()?;

        // `highest` is the highest zxid of a snapshot or of an intact record, also behind damage.
        let evidence = self.read_evidence()?;
        let highest = self.last_intact()?;
        let old_state = self.record.hard_state().cloned().unwrap_or_default();
        let mut intact = self.find_intact(&old_state.epoch_ends, highest, evidence.has_old_logs)?;
        // Old logs may have the only copy of a write, even if the history does not need them.
        intact.has_rest |= evidence.has_old_logs;
        let last = intact.last;
        let is_empty = intact.snapshot.is_none() && intact.end.is_none();
        // If there are files and nothing loads, only a member that has other voters (`asks_voters`) and a hard state may go on
        // without data. It can get the data from those voters. A server on its own would serve an empty tree in place of its
        // files.
        let may_start_empty = self.cfg.asks_voters && self.record.hard_state().is_some();
        if is_empty && intact.has_rest && !may_start_empty {
            let what = format!(
                "no snapshot can be loaded, so the server would start empty. To replace the data: {REPLACE}"
            );
            return Err(StoreError::refused(&self.layout.snap_dir, what));
        }

        // Until the end of this function, a recovery must still refuse a history that is shorter than the files were. `require`
        // sets the zxid that the next recovery of this process must find, and `durable` reads it.
        self.end.require(self.end.durable().max(highest));
        let kept = if intact.has_rest { Some(self.free_name(KEPT, now_ms)?) } else { None };
        if let Some(name) = &kept {
            self.keep_as(name, "the files before `zk-server trust` cut them")?;
            self.cut_rest(&intact)?;
        }
        // The marker `origin` lets later starts accept a log that begins with `first` and has no snapshot before it.
        if let Some(first) = intact.origin {
            self.record_origin(first)?;
        }

        // How far the member had got, by its records or by its files. The person gives up what lies between `last` and this.
        let logged = evidence.logged().max(self.end.durable());
        // The current epoch goes back: with the one that it had, the member would outrank a voter that has more. The accepted
        // epoch is a promise to a leader, so it becomes the highest of which any trace is left.
        let current = last.epoch();
        let recorded = self.record.hard_state().map(|hard_state| hard_state.accepted);
        let accepted = promised_epoch(recorded, &evidence.epoch_files).max(logged.epoch());
        // This marker file names the directory that had the logs, which the person has given up.
        self.remove_markers(&[LOGS_ELSEWHERE])?;
        // The person has chosen these files, so they no longer count as replaced.
        self.record_identities(None)?;
        // The consent precedes the hard state. After a crash in between, the member must not vote as if it had lost nothing.
        if self.cfg.asks_voters {
            self.write_consent(Consent::Trust, (current, last))?;
        }
        // The hard state is in two files, and the one with the higher `generation` counts. As after a resync, the count goes on from
        // the time, so that a start knows a log volume from before this decision.
        self.begin_hard_state(HardState {
            generation: old_state.generation.max(now_ms),
            accepted,
            current,
            committed: old_state.committed.min(last),
            durable: last,
            ..HardState::default()
        })?;
        self.write_epoch(ACCEPTED_EPOCH, accepted)?;
        self.write_epoch(CURRENT_EPOCH, current)?;

        // Each of these marker files could contradict the shorter history. They name a leader's snapshot that was being
        // installed, and the last committed and the last logged zxid at an orderly stop.
        self.remove_markers(&[INSTALLING, COMMITTED, CLEAN])?;
        // The file `initialize` lets the member vote with its empty history.
        if is_empty {
            self.write_reserved(&self.layout.initialize(), "")?;
        }
        // With this marker, the next start would go on with the resync.
        files::remove_durably(&self.disk, &self.layout.data_root.join(RESYNC))?;

        // The next recovery needs to find only the shorter history.
        self.end.require(last);
        // The person also overrules a finding that this member's data differs from that of the other members.
        self.health.trust();
        self.damaged = None;
        Ok(TrustedHistory { last, logged, kept })
    }

    /// Finds the newest snapshot that loads and is not rejected, and follows the logs up to the first damage or gap. `highest` is
    /// the highest zxid in any file. `epoch_ends` are the last zxids of recent epochs, from the hard state: only they show that
    /// the end of an epoch is missing. With `has_old_logs`, the logs are from before the last resync or `trust`.
    fn find_intact(
        &self,
        epoch_ends: &[Zxid],
        highest: Zxid,
        has_old_logs: bool,
    ) -> Result<IntactHistory, StoreError> {
        let Self { disk, layout, cfg, .. } = self;
        let mut intact =
            IntactHistory { snapshot: None, origin: None, last: Zxid::ZERO, end: None, has_rest: false };

        let mut digest = None;
        for named in files::list_snapshots(disk, layout)? {
            let usable = match load_within(disk, &named.path, cfg.max_record, &mut NullSink) {
                // The checksums fit, but an earlier start may have found the tree wrong.
                Ok(tail) => (!self.snapshots.is_rejected(&named.path)).then_some(tail),
                Err(error) if self.is_damage(&error) => None,
                Err(error) => return Err(error),
            };
            if let Some(tail) = usable {
                digest = tail.digest.map(|(_, version, tree_digest)| TxnDigest { version, tree_digest });
                intact.snapshot = Some(named.zxid);
                intact.last = named.zxid;
                break;
            }
            intact.has_rest = true;
        }

        let all_logs = files::list_logs(disk, layout)?;
        // A standalone server uses the zxids that it has given up again. So old logs can seem to continue a snapshot of the later
        // history, and only the digests tell.
        if has_old_logs && all_logs.iter().any(|log| log.zxid <= intact.last) {
            let logged = earlier_digest(disk, cfg, &all_logs, intact.last, epoch_ends);
            if logged.is_none_or(|logged| Some(logged.digest) != digest) {
                return Ok(IntactHistory { has_rest: true, ..intact });
            }
        }

        let logs = chain::needed_after(&all_logs, intact.last);
        let after = intact.snapshot;
        let walked = chain::walk(disk, logs, cfg.max_record, after, &mut |file, offset, visited| {
            let VisitedTxn::New(txn) = visited else { return Ok(()) };
            let zxid = txn.zxid();
            let is_first = after.is_none() && intact.end.is_none();
            // Without a snapshot, the log must be the whole history.
            let lacks_beginning = is_first && zxid != FIRST_OF_AN_ENSEMBLE && !self.begins_at(zxid)?;
            let lacks_epoch_end = epoch_ends.iter().any(|end| intact.last < *end && *end < zxid);
            if lacks_beginning || lacks_epoch_end {
                return Err(StoreError::Gap { after: intact.last, found: Some(zxid), file: file.to_owned() });
            }

            if is_first {
                intact.origin = Some(zxid);
            }
            intact.last = zxid;
            intact.end = Some((file.to_owned(), offset + record_len(&txn.bytes)));
            Ok(())
        });

        match walked {
            Ok(_) => intact.has_rest |= highest > intact.last,
            Err(error) if self.is_damage(&error) => intact.has_rest = true,
            Err(error) => return Err(error),
        }
        Ok(intact)
    }

    /// Returns true if `error` ends the intact history, and false if it says nothing about the data.
    fn is_damage(&self, error: &StoreError) -> bool {
        error.may_be_damage() || self.health.is_lasting(error)
    }

    /// Removes all that is beyond the `intact` history, and the older files that no longer lead to it.
    fn cut_rest(&self, intact: &IntactHistory) -> Result<(), StoreError> {
        let snapshots = files::list_snapshots(&self.disk, &self.layout)?;
        let logs = files::list_logs(&self.disk, &self.layout)?;

        // Newest first, up to the log in which the history ends. If no log continues the snapshot, all logs go.
        for log in logs.iter().rev() {
            if intact.end.as_ref().is_some_and(|(last_log, _)| *last_log == log.path) {
                break;
            }
            files::remove_durably(&self.disk, &log.path)?;
        }

        for snapshot in &snapshots {
            let is_later = Some(snapshot.zxid) > intact.snapshot;
            // Without a log, nothing leads from an older snapshot to the intact one.
            let leads_nowhere = Some(snapshot.zxid) < intact.snapshot && intact.end.is_none();
            if is_later || leads_nowhere {
                files::remove_durably(&self.disk, &snapshot.path)?;
            }
        }

        let Some((path, len)) = &intact.end else { return Ok(()) };
        let mut log = self.open_log(path)?;
        log.set_len(*len).map_err(StoreError::io(path, "cut"))?;
        log.sync().map_err(StoreError::sync(path))
    }
}
