//! The steps of a start, which reads back what is really on disk (upstream `FileTxnSnapLog.restore`, `QuorumPeer.loadDataBase`).
//!
//! A start, or recovery, first carries out what a marker file has made final, even if a crash has interrupted
//! it: a resync, or the installation of a leader's snapshot. It also renames a snapshot that a user has put
//! into a directory without a history. Then it has two phases:
//!
//! 1. It reads the history, which is the newest usable snapshot and the logs after it, and asks
//!    [`super::judge`] for the verdict. This phase changes no snapshot and no log, so that after a refusal a
//!    person or the operator finds the evidence.
//! 2. It cuts the torn tail, removes leftovers, and writes the hard state and the epoch files.
//!
//! Nothing counts as logged before it was written and fsynced here: a killed process and a failed fsync both leave bytes in the
//! page cache that a power cut would still take.

use std::time::{Duration, Instant};

use zk_jute::damage::{Consent, HistoryState, QuarantinedData};
use zk_jute::epochs::Lineage;
use zk_jute::snapshot::SnapshotTail;
use zk_jute::tree_snapshot::{LogSink, SnapshotSink, UnappliedTail};
use zk_jute::txn::LoggedTxn;
use zk_jute::{Epoch, Zxid};

use crate::disk::Disk;
use crate::error::{REPLACE, StoreError};
use crate::files::{self, MarkerContent};
use crate::log::chain::WalkResult;
use crate::log::replay::LogReplay;
use crate::names::{self, Layout, Named, ORIGIN};
use crate::record::hard_state_files::{self, HardStateWriter};
use crate::record::lineage;
use crate::recovery::earlier_digest::{changes_nothing, earlier_digest};
use crate::recovery::evidence::AcceptedDirectory;
use crate::recovery::judge::DataFault;
use crate::recovery::log_volume;
use crate::repair::Repair;
use crate::retained::quarantine::ResyncMarker;
use crate::snapshot::reader::{NullSink, load_within};
use crate::state::{HistoryEnd, Synced};
use crate::store::Store;

/// Snapshots that are tried (upstream's number). After these, a start tries the logs alone.
const MAX_SNAPSHOTS_TRIED: usize = 100;

/// What a recovery found.
#[derive(Debug)]
pub struct Recovered<T> {
    /// The newest usable snapshot, or a fresh sink if there is none, and the transactions before `tail`.
    pub tree_snapshot: T,
    /// The snapshot's zxid; `None` if there is none.
    pub snapshot_zxid: Option<Zxid>,
    /// Digest and last processed zxid of the snapshot.
    pub snapshot_tail: SnapshotTail,
    /// The end of the log, without a gap after `tree_snapshot`. It is not applied, because it may not be committed.
    pub tail: Vec<LoggedTxn>,
    /// The end of history: the last of `tail`, or the snapshot. [`Zxid::ZERO`] without either.
    pub last_logged: Zxid,
    /// The last zxid that the member knew to be committed, or [`Zxid::ZERO`]. See [`Store::learn_committed`] and
    /// [`Store::remember_committed`].
    pub committed: Zxid,
    pub accepted: Epoch,
    pub current: Epoch,
    /// Whether the member may vote with these files.
    pub history: HistoryState,
    /// What a person has allowed for this history.
    pub consent: Option<Consent>,
    /// How far the data in the quarantine went. Zero unless a resync is under way.
    pub quarantined: QuarantinedData,
    /// What the member has stored to recognize its history, such as the last zxid of each epoch.
    pub lineage: Lineage,
    /// The logs may have records that [`Store::log_repair`] took from other members.
    pub is_repaired: bool,
    /// The tree came from a leader whose own tree other members had not confirmed. See [`Store::record_copy`].
    pub is_copy: bool,
    /// Why an operator wants this member to take part in nothing, if so.
    pub fence: Option<String>,
    /// A resync has quarantined the old data, and has not ended yet.
    pub resync: Option<ResyncMarker>,
    /// Where the last orderly stop left off; removed at the next change.
    pub clean: Option<Zxid>,
    /// Everything that was not in order.
    pub repairs: Vec<Repair>,
    /// How long it took to read the snapshot, and the log behind it.
    pub snapshot_took: Duration,
    pub log_took: Duration,
}

/// History as the first phase found it.
struct ReadHistory<T> {
    tree_snapshot: T,
    snapshot: Option<(Zxid, SnapshotTail)>,
    tail: Vec<LoggedTxn>,
    walked: WalkResult,
    /// Snapshots that could not be used.
    skipped: Vec<SkippedSnapshot>,
    snapshot_took: Duration,
    log_took: Duration,
}

/// A snapshot that a start cannot use.
struct SkippedSnapshot {
    file: Named,
    /// Where its damage begins, or 0 if that is not known.
    offset: u64,
    why: String,
}

/// Where the history passes a skipped snapshot: its last zxid up to that of the snapshot, and its first zxid after it.
#[derive(Clone, Copy)]
struct ZxidsAroundSnapshot {
    before: Zxid,
    next: Option<Zxid>,
}

impl ZxidsAroundSnapshot {
    /// Takes the next zxid of the history into account.
    fn observe(&mut self, zxid: Zxid, snapshot: Zxid) {
        if zxid <= snapshot {
            self.before = zxid;
        } else if self.next.is_none() {
            self.next = Some(zxid);
        }
    }
}

/// A snapshot that takes no transactions.
struct Unchanged<S>(S);

impl<S> LogSink for Unchanged<S> {
    type Database = S;

    fn txn(&mut self, _txn: LoggedTxn) {}

    fn finish(self, _rest: &[LoggedTxn]) -> Result<S, String> {
        Ok(self.0)
    }
}

impl<D: Disk> Store<D> {
    /// As [`Store::recover_as`], but it accepts any snapshot whose checksums fit, and returns the whole log in memory.
    ///
    /// # Errors
    /// As [`Store::recover_as`].
    pub fn recover<S: SnapshotSink>(
        &mut self,
        new_sink: impl FnMut() -> S,
    ) -> Result<Recovered<S>, StoreError> {
        // `Zxid::NONE` is below each zxid, so all transactions stay unapplied.
        let all = UnappliedTail { after: Zxid::NONE, bytes: usize::MAX };
        self.recover_as(Some(all), new_sink, |tree_snapshot, _| Ok(Unchanged(tree_snapshot)))
    }

    /// Reads everything anew, repairs what is provably safe to repair, and makes the store usable. May be called at
    /// any time; whatever was appended and not synced is either durable afterwards or gone.
    ///
    /// `new_sink` makes an empty database; it is called again when a snapshot turns out to be unusable. `open` gets the
    /// database that was read, and zxid and footer of its snapshot (`None`: there is none). The sink that `open` returns gets the
    /// log, except for its end, which becomes [`Recovered::tail`]: the last `StoreConfig::replay_bytes`, and the transactions
    /// that the caller keeps out of the tree with `unapplied`. If `open` or that sink finds the snapshot's tree wrong, an older
    /// snapshot is tried.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`], [`StoreError::Gap`], [`StoreError::Refused`]: the history is incomplete, and stays as it is.
    /// [`StoreError::Config`]: for example, directories are mixed up or a restore is unfinished. [`StoreError::Dead`]: an fsync
    /// failed before. Errors of the disk are passed on.
    pub fn recover_as<S: SnapshotSink, L: LogSink>(
        &mut self,
        unapplied: Option<UnappliedTail>,
        new_sink: impl FnMut() -> S,
        open: impl FnMut(S, Option<(Zxid, SnapshotTail)>) -> Result<L, String>,
    ) -> Result<Recovered<L::Database>, StoreError> {
        // This fails after a failed fsync, because the process then cannot know what is durable.
        self.health.begin_recovery()?;
        self.snapshots.begin_recovery();
        self.log.reset();
        self.record = HardStateWriter::of(None);
        self.damaged = None;

        let recovered = self.recover_closed(unapplied, new_sink, open);
        let recovered = self.health.end_recovery(recovered);
        // If a fault of the disk can explain the refusal, find out what the member may have acknowledged. A resync needs that.
        if recovered.as_ref().is_err_and(StoreError::may_be_damage) {
            self.damaged = self.assess_damage();
        }
        recovered
    }

    /// Takes all steps of a start, while the store is out of use.
    fn recover_closed<S: SnapshotSink, L: LogSink>(
        &mut self,
        unapplied: Option<UnappliedTail>,
        new_sink: impl FnMut() -> S,
        open: impl FnMut(S, Option<(Zxid, SnapshotTail)>) -> Result<L, String>,
    ) -> Result<Recovered<L::Database>, StoreError> {
        let resync = self.prepare_directories()?;
        self.read_record();
        // Complete the installation of a leader's snapshot that a crash has interrupted. Then give a snapshot that a user has put
        // here (a download) the name with its zxid.
        let mut repairs = self.finish_install()?;
        repairs.extend(self.rename_download()?);

        // The first phase: read and judge. If the files do not load beside a download, a user has not finished a restore.
        // `blame_download` reports that as a wrong setting, so that no automatic repair replaces the files.
        let (history, accepted) =
            self.examine(unapplied, new_sink, open).map_err(|error| self.blame_download(error))?;
        let last_logged = history.walked.last;
        let snapshot_zxid = history.snapshot.map(|(zxid, _)| zxid);
        // A marker beyond the end of the history does not describe these files, as after the restore of older ones.
        let clean = self.read_clean_marker(&mut repairs)?.filter(|clean| *clean <= last_logged);

        // The second phase: repair. The torn end of a log is evidence, so an unverified member records that it is unverified
        // before it cuts that end. Any other member writes its hard state below, when the log is durable.
        self.adopt_epochs(&accepted.epochs);
        let recorded_state = if accepted.unverified.is_some() {
            Some(self.renew_hard_state(&accepted, &history.walked, resync.as_ref(), &mut repairs)?)
        } else {
            None
        };

        self.repair_logs(&history.walked, snapshot_zxid.unwrap_or(Zxid::ZERO), &mut repairs)?;
        self.make_durable(&history.walked, clean)?;
        // `snapshot.trust.empty` is for one start, so the store records the first zxid, which later starts then accept.
        if self.cfg.trust_empty
            && snapshot_zxid.is_none()
            && let Some(first) = history.walked.first
        {
            self.record_origin(first)?;
        }
        self.remove_leftovers(&mut repairs)?;
        // Free the preallocated space at the ends of the logs of earlier runs.
        crate::log::padding::cut_closed(&self.disk, &self.layout)?;
        // From here on, this process does not count the skipped snapshots among the usable ones.
        self.reject_snapshots(history.skipped, &mut repairs);

        let history_state = match recorded_state {
            Some(state) => state,
            None => self.renew_hard_state(&accepted, &history.walked, resync.as_ref(), &mut repairs)?,
        };
        self.repair_epochs(accepted.epochs, &mut repairs)?;
        // The hard state has the verdict now, so the signs of a restore may go.
        self.record_identities(None)?;

        // A consent was for the files as the person saw them, and not for a copy or for later damage.
        let consent = self.read_consent((self.epochs.current(), last_logged))?;
        let consent = consent.filter(|_| history_state == HistoryState::Intact);

        let fence = self.read_fence()?;
        // Remember the marker files `committed` and `origin`, so that the running server can write them again if its check of its
        // own files finds them damaged. Then reserve the space in which a full disk can still take epoch files and marker files.
        self.history_markers.read_texts(&self.disk, &self.layout);
        self.ensure_reserve();
        log_volume::write_markers(&self.disk, &self.layout)?;
        self.end = HistoryEnd::at(last_logged, history.walked.tail);

        Ok(Recovered {
            tree_snapshot: history.tree_snapshot,
            snapshot_zxid,
            snapshot_tail: history.snapshot.map(|(_, tail)| tail).unwrap_or_default(),
            tail: history.tail,
            last_logged,
            committed: self.read_committed(last_logged)?,
            accepted: self.epochs.accepted(),
            current: self.epochs.current(),
            history: history_state,
            consent,
            quarantined: resync.as_ref().map(|resync| self.quarantined(resync)).unwrap_or_default(),
            lineage: lineage::read(&self.disk, &self.layout),
            is_repaired: self.record.hard_state().is_some_and(|hard_state| hard_state.repaired),
            // With `forceSync=no` there is no hard state, so the marker file `copied` takes the place of its flag.
            is_copy: self.record.hard_state().is_some_and(|hard_state| hard_state.copy)
                || files::exists(&self.disk, &self.layout.in_snap_dir(names::COPIED))?,
            fence,
            resync,
            clean,
            repairs,
            snapshot_took: history.snapshot_took,
            log_took: history.log_took,
        })
    }

    /// Reads the hard state from the disk into memory.
    pub(crate) fn read_record(&mut self) {
        let found = hard_state_files::read(&self.disk, &self.layout);
        self.record = HardStateWriter::of(found.map(|found| found.hard_state));
    }

    /// The first phase of a start: reads the history, and refuses it unless the verdict allows its use.
    fn examine<S: SnapshotSink, L: LogSink>(
        &mut self,
        unapplied: Option<UnappliedTail>,
        new_sink: impl FnMut() -> S,
        open: impl FnMut(S, Option<(Zxid, SnapshotTail)>) -> Result<L, String>,
    ) -> Result<(ReadHistory<L::Database>, AcceptedDirectory), StoreError> {
        let evidence = self.read_evidence()?;
        let read = self.read_history(unapplied, new_sink, open)?;
        // A load in a running process must find all that this process has made durable.
        self.check_nothing_lost(read.walked.last)?;
        // `beginning` remembers whether a history exists, which decides later whether the member may vote as a new one.
        self.beginning.files_read(read.snapshot.is_some() || read.walked.first.is_some());

        let snapshot_zxid = read.snapshot.map_or(Zxid::ZERO, |(zxid, _)| zxid);
        let accepted = self.accept(evidence, snapshot_zxid, &read.walked)?;
        Ok((read, accepted))
    }

    /// Returns what the first phase would make of the files, but does not check their digests. It skips the steps before that
    /// phase, so the caller must look for an interrupted installation and for a download itself. It writes nothing if this
    /// `Store` has not been used before.
    pub(crate) fn dry_run(mut self) -> Result<AcceptedDirectory, StoreError> {
        self.read_record();
        let (_, accepted) =
            self.examine(None, || NullSink, |tree_snapshot, _| Ok(Unchanged(tree_snapshot)))?;
        Ok(accepted)
    }

    /// Carries out a resync that is due, and returns the one that is under way.
    fn prepare_directories(&mut self) -> Result<Option<ResyncMarker>, StoreError> {
        // The file `initialize` lets a member vote with an empty history. A Java server can leave it behind.
        // It must go before any refusal, because a user may answer a refusal by deleting the data.
        self.drop_stale_initialize()?;
        let resync = self.quarantine_if_requested()?;
        // This process has found its tree wrong, and no resync has moved the files away since. With `forceSync=no`, no file says so.
        if self.health.has_diverged() {
            return Err(StoreError::incomplete(&self.layout.snap_dir, DataFault::Diverged.to_string()));
        }
        self.check_directories()?;
        Ok(resync)
    }

    fn reject_snapshots(&mut self, skipped: Vec<SkippedSnapshot>, repairs: &mut Vec<Repair>) {
        for SkippedSnapshot { file, why, .. } in skipped {
            self.snapshots.reject(file.path.clone());
            repairs.push(Repair::SnapshotSkipped { file: file.path, why });
        }
    }

    /// Creates missing directories, and makes the names of their files durable. The first recovery of a process does the same for
    /// the directories' own names: a process that was killed, or another server, may have made them without an fsync. Fails if
    /// logs or snapshots are in each other's directory.
    fn check_directories(&mut self) -> Result<(), StoreError> {
        let snaps = (&self.layout.snap_dir, &self.cfg.data_dir);
        let logs = self.layout.split().then_some((&self.layout.log_dir, &self.layout.log_root));
        for (dir, parent) in [snaps].into_iter().chain(logs) {
            self.disk.create_dir_all(dir).map_err(StoreError::io(dir, "create"))?;
            files::sync_dir(&self.disk, dir)?;
            if !self.inherited.has(Synced::Directories) {
                files::sync_dir(&self.disk, parent)?;
            }
        }
        self.inherited.reach(Synced::Directories);

        if self.layout.split() {
            check_not_mixed(&self.disk, &self.layout)?;
        }
        Ok(())
    }

    /// Loads the newest snapshot that can be used, and the logs after it. Without such a snapshot, the logs must have it all.
    fn read_history<S: SnapshotSink, L: LogSink>(
        &mut self,
        unapplied: Option<UnappliedTail>,
        mut new_sink: impl FnMut() -> S,
        mut open: impl FnMut(S, Option<(Zxid, SnapshotTail)>) -> Result<L, String>,
    ) -> Result<ReadHistory<L::Database>, StoreError> {
        let logs = files::list_logs(&self.disk, &self.layout)?;
        let snapshots = files::list_snapshots(&self.disk, &self.layout)?;

        let mut skipped: Vec<SkippedSnapshot> = Vec::new();
        for file in snapshots.into_iter().take(MAX_SNAPSHOTS_TRIED) {
            let mut sink = new_sink();
            let began = Instant::now();
            let footer = match load_within(&self.disk, &file.path, self.cfg.max_record, &mut sink) {
                Ok(footer) => footer,
                Err(StoreError::Corrupt { offset, what, .. }) => {
                    skipped.push(SkippedSnapshot { file, offset, why: what });
                    continue;
                }
                // Several attempts have failed to read this file, so it counts as damaged. Until then, the error is returned.
                Err(error) if self.health.is_lasting(&error) => {
                    skipped.push(SkippedSnapshot { file, offset: 0, why: error.to_string() });
                    continue;
                }
                Err(error) => return Err(error),
            };
            let snapshot = Some((file.zxid, footer));
            let snapshot_took = began.elapsed();

            // The checksums fit. The caller may still find the tree wrong, before or after it has applied the log.
            let began = Instant::now();
            let replayed = match open(sink, snapshot) {
                Ok(mut sink) => {
                    let (tail, walked) =
                        self.read_tail(Some(file.zxid), &logs, &skipped, unapplied, &mut sink)?;
                    sink.finish(&tail).map(|tree_snapshot| (tree_snapshot, tail, walked))
                }
                Err(why) => Err(why),
            };
            match replayed {
                Ok((tree_snapshot, tail, walked)) => {
                    self.snapshots.accept(file.path);
                    let log_took = began.elapsed();
                    return Ok(ReadHistory {
                        tree_snapshot,
                        snapshot,
                        tail,
                        walked,
                        skipped,
                        snapshot_took,
                        log_took,
                    });
                }
                Err(why) => {
                    self.snapshots.reject(file.path.clone());
                    skipped.push(SkippedSnapshot { file, offset: 0, why });
                }
            }
        }

        let began = Instant::now();
        let unusable = |why| StoreError::corrupt(&self.layout.snap_dir, 0, why);
        let mut sink = open(new_sink(), None).map_err(unusable)?;
        let (tail, walked) = self.read_tail(None, &logs, &skipped, unapplied, &mut sink)?;
        let tree_snapshot = sink.finish(&tail).map_err(unusable)?;
        Ok(ReadHistory {
            tree_snapshot,
            snapshot: None,
            tail,
            walked,
            skipped,
            snapshot_took: Duration::ZERO,
            log_took: began.elapsed(),
        })
    }

    /// Gives `sink` what was logged after the snapshot at `after`, and returns the end of the log that stays unapplied. The logs
    /// must replace all that the `skipped` snapshots had.
    fn read_tail(
        &self,
        after: Option<Zxid>,
        logs: &[Named],
        skipped: &[SkippedSnapshot],
        unapplied: Option<UnappliedTail>,
        sink: &mut impl LogSink,
    ) -> Result<(Vec<LoggedTxn>, WalkResult), StoreError> {
        let mut around =
            vec![ZxidsAroundSnapshot { before: after.unwrap_or(Zxid::ZERO), next: None }; skipped.len()];
        let mut observe = |zxid: Zxid| {
            for (around, snapshot) in around.iter_mut().zip(skipped) {
                around.observe(zxid, snapshot.file.zxid);
            }
        };
        let replay = LogReplay { disk: &self.disk, cfg: &self.cfg, logs, after, unapplied };
        let mut has_changed = false;
        let read = replay.run(&mut observe, &mut |txn| {
            has_changed |= !changes_nothing(&txn);
            sink.txn(txn);
        });

        // Without a later change, no logged digest has checked the snapshot's tree. So the sink gets the last one before it.
        let epoch_ends = self.record.epoch_ends();
        if read.is_ok()
            && !has_changed
            && let Some(snapshot) = after
            && let Some(earlier) = earlier_digest(&self.disk, &self.cfg, logs, snapshot, epoch_ends)
        {
            sink.earlier_digest(earlier.zxid, earlier.digest);
        }

        // Without a snapshot, the logs must begin where the history does.
        let read = read.and_then(|(tail, walked)| {
            if after.is_none()
                && let Some(first) = walked.first
                && !self.begins_at(first)?
            {
                return Err(StoreError::Gap {
                    after: Zxid::ZERO,
                    found: Some(first),
                    file: self.layout.log(first),
                });
            }
            Ok((tail, walked))
        });

        let Some(newest_skipped) = skipped.first() else {
            return read.map_err(|error| match error {
                StoreError::Gap { after: Zxid::ZERO, found: Some(first), .. } if after.is_none() => {
                    StoreError::refused(&self.layout.snap_dir, without_snapshot(first))
                }
                other => other,
            });
        };
        match read {
            Ok((tail, walked)) => {
                let is_history_empty = after.is_none() && walked.first.is_none();
                self.check_skipped(is_history_empty, skipped, &around)?;
                Ok((tail, walked))
            }
            // The start needs these logs only because it has skipped a snapshot, so the error names that snapshot.
            Err(error @ (StoreError::Gap { .. } | StoreError::Corrupt { .. })) => {
                let SkippedSnapshot { file, offset, why } = newest_skipped;
                let what = format!("{why}; without it history is incomplete: {error}");
                Err(self.unusable_snapshot(file, *offset, what))
            }
            Err(error) => Err(error),
        }
    }

    /// A snapshot that cannot be used still proves that there was history up to it, and the logs may never have held it: a
    /// leader's snapshot replaces what is missing in them. So the history without it must pass exactly through its zxid. Logs
    /// that go from 1/5 to 2/1 cannot replace the snapshot at 1/9.
    fn check_skipped(
        &self,
        is_history_empty: bool,
        skipped: &[SkippedSnapshot],
        around: &[ZxidsAroundSnapshot],
    ) -> Result<(), StoreError> {
        for (snapshot, ZxidsAroundSnapshot { before, next }) in skipped.iter().zip(around) {
            let SkippedSnapshot { file, offset, why } = snapshot;
            // In an empty history `before` is zero, like the zxid of `snapshot.0`. But no log replaces that snapshot then.
            if *before == file.zxid && !is_history_empty {
                continue;
            }
            let what = match next {
                None => format!("{why}; without it history ends at {before}"),
                Some(next) => {
                    format!(
                        "{why}; without it history goes from {before} to {next}, and nothing proves that this is all"
                    )
                }
            };
            return Err(self.unusable_snapshot(file, *offset, what));
        }
        Ok(())
    }

    /// The error for a snapshot that is needed and cannot be used. If its checksums fit, it is not corrupt.
    fn unusable_snapshot(&self, named: &Named, offset: u64, what: String) -> StoreError {
        // `is_rejected`: this or an earlier load has ruled the snapshot out, as a rule because it has found its tree wrong.
        if !self.snapshots.is_rejected(&named.path) {
            return StoreError::corrupt(&named.path, offset, what);
        }
        let remedy = "A snapshot that a Java server wrote during writes needs the log after it: put that into dataLogDir";
        StoreError::refused(&named.path, format!("{what}. {remedy}. To replace the data: {REPLACE}"))
    }

    /// True if a log that starts with `first` is the whole history: nothing can precede the first transaction of epoch
    /// 0, or the marker file `origin` says that this member logged `first` into an empty directory, or the configuration vouches
    /// for it.
    pub(crate) fn begins_at(&self, first: Zxid) -> Result<bool, StoreError> {
        if first == Zxid::new(Epoch::ZERO, 1) || self.cfg.trust_empty {
            return Ok(true);
        }
        let origin = files::read_marker(&self.disk, self.layout.in_snap_dir(ORIGIN))?;
        Ok(matches!(origin, MarkerContent::At(zxid) if zxid == first))
    }

    /// Removes the temporary files of operations that a crash has interrupted.
    fn remove_leftovers(&self, repairs: &mut Vec<Repair>) -> Result<(), StoreError> {
        let Layout { snap_dir, log_dir, data_root, log_root } = &self.layout;
        for dir in [snap_dir, log_dir, data_root, log_root] {
            let before = repairs.len();
            for name in files::list(&self.disk, dir)?.iter().filter(|name| names::is_leftover(name)) {
                let file = dir.join(name);
                files::remove(&self.disk, &file)?;
                repairs.push(Repair::LeftoverRemoved { file });
            }
            if repairs.len() > before {
                files::sync_dir(&self.disk, dir)?;
            }
        }
        Ok(())
    }
}

/// With split directories each kind of file belongs into one of them (upstream's `LogDirContentCheckException`,
/// `SnapDirContentCheckException`; ZOOKEEPER-2967).
pub(crate) fn check_not_mixed<D: Disk>(disk: &D, layout: &Layout) -> Result<(), StoreError> {
    for name in files::list(disk, &layout.log_dir)? {
        if name.starts_with("snapshot.") {
            let what = format!(
                "{name} is in the log directory {}. Move the snapshot.* files to {}. If dataDir and dataLogDir are \
                 swapped, swap them back",
                layout.log_dir.display(),
                layout.snap_dir.display()
            );
            return Err(StoreError::Config { what });
        }
    }
    for name in files::list(disk, &layout.snap_dir)? {
        if name.starts_with("log.") {
            let what = format!(
                "{name} is in the snapshot directory {}, and dataLogDir is another directory. Move the log.* files to {}, \
                 or remove the setting dataLogDir",
                layout.snap_dir.display(),
                layout.log_dir.display()
            );
            return Err(StoreError::Config { what });
        }
    }
    Ok(())
}

/// The refusal of logs that begin with `first` and have no snapshot before them.
fn without_snapshot(first: Zxid) -> String {
    // Only the first transaction of an epoch can be the first of a history.
    let trust = match first.counter() {
        1 => {
            "If the logs have the whole history, as those of ZooKeeper 3.4 may, set snapshot.trust.empty=true for one start"
        }
        _ => {
            "The earlier transactions are not in the logs, so snapshot.trust.empty=true would start without them"
        }
    };
    format!(
        "history begins with {first}: there is no intact snapshot of what came before. {trust}. If there were \
         snapshots, set dataDir to the directory that has them, or mount its volume. If they are lost: {REPLACE}"
    )
}
