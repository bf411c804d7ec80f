//! One copy: appends the members' new transactions to the head.
//!
//! 1. The writer scans the store for the head and its last transaction, because another agent may have written meanwhile.
//! 2. It fetches what the members have after that transaction, with proof that it is of the same history (`source`).
//! 3. It stores that as a segment. Where two agents write the same segment, the stored one counts.
//! 4. It writes an end marker, which says up to which time the backup has every acknowledged write. The marker also moves on
//!    in a quiet time, in which the leader commits no transaction, so that such a time can be restored too.
//!
//! The kind of an error decides what follows. After `Failed` or `Unreachable`, the next copy tries again. `Broken` and
//! `Unreadable` end the head: the writer's other task, maintenance, begins a new history with a snapshot, unless a later copy
//! catches up first.

use std::time::Duration;

use zk_jute::txn::LoggedTxn;
use zk_member_api::Zxid;
use zk_mutants::mutate;

use super::source::{EnsembleView, NextTransactions, not_continued};
use super::state::{Writer, WriterTask};
use super::tail::{BackupTail, CopyProgress, LogSource, ScannedHead, Stall, clock_set_back};
use crate::archive::ScanDepth;
use crate::catalog::{Backup, Catalog, latest_time};
use crate::format::{EndMarker, TxnStamp};
use crate::mutants::Mutant;
use crate::ports::{BackupError, Clock, Members, Store};
use crate::replay::{BackupReplay, ReplayStop, ReplayTarget};
use crate::time::{STEP_BACK_MAX, Time};

/// When the members have failed for so long to give the next transaction, a new backup begins.
const STALL_MAX: Duration = Duration::from_secs(30);
/// If the leader's clock is so far ahead of both the backups and the agent's clock, it proves no quiet time.
const JUMP_MAX: Duration = Duration::from_secs(3600);
/// A copy that has taken longer scans for the newest backup again before it writes its last segment and the marker. Another agent
/// may have begun a newer one meanwhile, which would hide what this copy appends to the old head.
const SCAN_AGE_MAX: Duration = Duration::from_secs(3);
/// Limits the writes of segments that the store may refuse as conflicts, as when another agent wrote first. It applies to each
/// `store_pending`, and to the full segments of one `fetch` together. Beyond it, the copy fails unless it has caught up.
const CONFLICTS_MAX: u32 = 16;

/// The result of a copy that did not fail.
pub(super) enum CopyOutcome {
    /// The newest backup has all that the members of the view had.
    CaughtUp(BackupTail, EnsembleView),
    /// There is no backup to append to. The text says what ended the last one, if there was one.
    Ended(Option<String>),
}

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    /// Copies all that the members have now, and updates the status.
    pub(super) async fn copy(&self) -> Result<CopyOutcome, BackupError> {
        let mut progress = self.progress.lock().await;
        let may_repeat = true;
        let outcome = match self.extend_head(&mut progress, may_repeat).await {
            Err(BackupError::Broken(why) | BackupError::Unreadable(why)) => Ok(CopyOutcome::Ended(Some(why))),
            other => other,
        };

        let problem = match &outcome {
            Ok(CopyOutcome::CaughtUp(..)) => None,
            Ok(CopyOutcome::Ended(why)) => why.clone().map(BackupError::Broken),
            Err(fault) => Some(fault.clone()),
        };
        self.record_result(WriterTask::Copy, problem.as_ref());

        match &outcome {
            Ok(CopyOutcome::CaughtUp(_, view)) => {
                let mut known = self.known.lock();
                known.has_head_ended = false;
                // Without a quorum, members that did not answer may have more.
                if view.has_quorum && view.clock.is_some() {
                    known.copied_at = Some(self.elapsed());
                }
            }
            Ok(CopyOutcome::Ended(_)) => {
                self.known.lock().has_head_ended = true;
                // There is no head to which the writer could append the log of its source.
                progress.source = None;
            }
            Err(_) => {}
        }

        self.update_status();
        outcome
    }

    /// Does the steps of a copy. With `may_repeat`, it begins again if a newer backup has appeared meanwhile.
    async fn extend_head(
        &self,
        progress: &mut CopyProgress,
        may_repeat: bool,
    ) -> Result<CopyOutcome, BackupError> {
        let began = self.elapsed();
        let catalog = self.archive.scan(ScanDepth::Newest).await?;
        self.known.lock().has_scanned = true;

        // The poll of the members comes after the scan, so that the view is not older than what another agent has stored.
        let head = self.find_tail(progress, &catalog).await;
        let view = self.view().await;
        let Some(head) = head? else { return view.map(|_| CopyOutcome::Ended(None)) };

        // A failure does not end the copy here. What is pending must still be stored, because the members may be gone for good.
        let history = catalog.locate(head.name).map_or(&[][..], |(history, _)| history);
        let fetched = match view {
            Ok(view) => self.fetch(progress, head, history, &view).await.map(|()| view),
            Err(fault) => Err(fault),
        };

        let is_scan_old = self.elapsed() > began + SCAN_AGE_MAX;
        if is_scan_old && self.is_replaced(head).await? {
            if may_repeat {
                let may_repeat_again = false;
                return Box::pin(self.extend_head(progress, may_repeat_again)).await;
            }
            return Err(BackupError::Failed("another agent has begun a newer backup".to_owned()));
        }

        self.store_and_mark(progress, head, history, fetched).await
    }

    /// Whether another backup has become the newest one.
    async fn is_replaced(&self, head: &Backup) -> Result<bool, BackupError> {
        let catalog = self.archive.scan(ScanDepth::Newest).await?;
        if Mutant::SecondAgentHidesWrites.is_on() {
            return Ok(false);
        }
        Ok(catalog.head().is_some_and(|newest| newest.name != head.name))
    }

    /// Returns the newest backup, and moves `progress` to its last transaction. None if there is no backup.
    async fn find_tail<'a>(
        &self,
        progress: &mut CopyProgress,
        catalog: &'a Catalog,
    ) -> Result<Option<&'a Backup>, BackupError> {
        let head = catalog.head();
        mutate!(Mutant::SecondAgentHidesWrites.is_on() => head = progress.tail.and_then(|tail| catalog.get(tail.name)).or(head));

        // The head of the last copy was newer than any that is left. The store may have no trace of it, so this writer remembers
        // its rank, and the next backup sorts after it.
        if let Some(before) = progress.head
            && Some(before.order) > head.map(Backup::order)
        {
            let (rank, _, name) = before.order;
            if catalog.get(name).is_none_or(Backup::is_deleted) {
                self.known.lock().lost_rank = Some(rank);
                return Err(BackupError::Broken(format!("backup {name} was deleted")));
            }
        }
        let Some(head) = head else { return Ok(None) };

        // A backup only grows. If it has lost an object since the last copy, it needs a check.
        let before = progress.head.replace(ScannedHead { order: head.order(), extent: head.extent() });
        if before.is_some_and(|before| before.order == head.order() && !head.still_has(before.extent)) {
            self.known.lock().suspect = Some(head.name);
        }
        if head.is_deleted() {
            return Err(BackupError::Broken(head.damage().unwrap_or_default()));
        }

        // The index object of a backup is an empty object outside its folder. If the folder is deleted, the
        // index object still shows that the backup existed.
        if head.indexed.is_none() {
            self.archive.write_index(head).await?;
        }

        // The tail in memory is valid unless the head or its last segment is another one.
        let tail = match progress.tail {
            Some(tail) if tail.name == head.name && tail.segment == head.last_segment() => tail,
            _ => self.read_tail(head).await?,
        };
        // The backup claims to reach further than its segments do.
        if tail.zxid < head.end() {
            self.known.lock().suspect = Some(head.name);
            return Err(missing_after(head, tail.zxid));
        }

        progress.move_to(tail);
        Ok(Some(head))
    }

    /// Reads the end of `head` from its last segment. Without a segment, the snapshot is the end. Its time is at most `taken`,
    /// because a later one is from before the leader's clock was set back.
    async fn read_tail(&self, head: &Backup) -> Result<BackupTail, BackupError> {
        let stamp = head.manifest().and_then(|manifest| manifest.last);
        let mut tail = BackupTail {
            name: head.name,
            segment: None,
            zxid: head.name.zxid,
            stamp,
            time: stamp.map(|stamp| stamp.time.min(head.taken())),
            digest: head.digest(),
        };

        if let Some(first) = head.last_segment() {
            let segment = self.archive.segment(head.name, first).await?;
            if let Some(damage) = segment.damage {
                return Err(damage);
            }
            tail.advance(&segment.txns);
        }
        Ok(tail)
    }

    /// Takes the transactions up to the highest zxid of the view, each from the first member that has it.
    async fn fetch(
        &self,
        progress: &mut CopyProgress,
        head: &Backup,
        history: &[Backup],
        view: &EnsembleView,
    ) -> Result<(), BackupError> {
        // If the leader's clock was set back, a time would no longer name one state. So the history ends.
        if let (Some(clock), Some(latest)) = (view.clock, latest_time_of(history))
            && clock + STEP_BACK_MAX < latest
        {
            return Err(clock_set_back(latest));
        }

        // `append` ends the history at a transaction that is much older than this time, because that too shows a clock that was
        // set back.
        let marked_until = head.markers.iter().map(|marker| marker.until).max();
        let mut last_failure = None;
        let mut has_diverged = false;
        let mut conflicts = 0;
        for member in &view.members {
            // Each round takes one answer of this member. `break` goes on to the next member.
            loop {
                // The pending transactions fill a segment.
                if progress.is_full() {
                    conflicts += self.store_pending(progress).await?;
                }

                let end = progress.end().unwrap_or_default();
                let is_member_ahead = member.zxid > end.zxid;
                let txns = match self.read_next(member.index, end, is_member_ahead).await {
                    Ok(NextTransactions::Proven(txns)) => txns,
                    Ok(NextTransactions::Unproven(txns)) => {
                        // The proof replays the stored backup, so all must be stored first. Another agent may have stored more.
                        self.store_pending(progress).await?;
                        if progress.end() != Some(end) {
                            continue;
                        }
                        self.prove(progress, &txns, view).await?;
                        txns
                    }
                    Ok(NextTransactions::Diverged) => {
                        has_diverged = true;
                        break;
                    }
                    Ok(NextTransactions::Unavailable) => break,
                    Err(fault) => {
                        last_failure = Some(fault);
                        break;
                    }
                };
                let has_no_more = txns.is_empty();
                progress.append(txns, marked_until)?;

                // The highest zxid may be the start of an epoch, such as 2/0, which no transaction reaches.
                let has_reached_highest = progress.end().is_some_and(|end| end.zxid >= view.highest_zxid);
                let is_at_epoch_start = member.zxid == view.highest_zxid && member.zxid.counter() == 0;
                if has_reached_highest || (has_no_more && is_at_epoch_start) {
                    progress.source = Some(LogSource { member: member.index, reached: view.highest_zxid });
                    progress.stall = None;
                    return Ok(());
                }

                if has_no_more || conflicts > CONFLICTS_MAX {
                    last_failure = Some(BackupError::Failed(
                        "the members that have the next transactions are behind".to_owned(),
                    ));
                    break;
                }
            }
        }

        Err(self.record_stall(progress, view, has_diverged, last_failure))
    }

    /// Records that no member has given all transactions, and returns the error, whose kind decides whether the head ends.
    fn record_stall(
        &self,
        progress: &mut CopyProgress,
        view: &EnsembleView,
        has_diverged: bool,
        last_failure: Option<BackupError>,
    ) -> BackupError {
        let zxid = progress.end().unwrap_or_default().zxid;
        let now = self.elapsed();
        let since = match progress.stall {
            Some(stall) if stall.after == zxid => stall.since,
            _ => now,
        };
        progress.stall = Some(Stall { after: zxid, since });

        // The leader may have what the others lack, so the head does not end without its answer.
        if !view.members.iter().any(|member| member.leads) {
            return BackupError::NO_LEADER;
        }
        if has_diverged {
            return other_transaction(zxid);
        }

        // A failure ends the head only if it lasts. Without any failure, each member has said that it lacks the transactions.
        match last_failure {
            Some(failure) if now >= since + STALL_MAX => BackupError::Unreadable(failure.to_string()),
            Some(failure) => failure,
            None => BackupError::Broken(format!("no member had the transactions after {zxid} any more")),
        }
    }

    /// Proves by digests that `txns` continue the backup, when the member's log cannot show that.
    async fn prove(
        &self,
        progress: &mut CopyProgress,
        txns: &[LoggedTxn],
        view: &EnsembleView,
    ) -> Result<(), BackupError> {
        let Some(tail) = &mut progress.tail else { return Ok(()) };
        if Mutant::OtherHistoryIsAppended.is_on() {
            return Ok(());
        }

        // The cheap proof: there is nothing to append, and a member with the highest zxid has the digest of the backup.
        let has_same_tree = view
            .members
            .iter()
            .any(|member| Some(member.digest) == tail.digest && member.zxid == view.highest_zxid);
        if txns.is_empty() && has_same_tree {
            return Ok(());
        }

        // Each other proof needs the tree at the end of the backup.
        let _tree_guard = self.tree_lock.lock().await;
        let catalog = self.archive.refresh(tail.name).await?;
        let Some(head) = catalog.get(tail.name) else {
            return Err(BackupError::Broken(format!("backup {} was deleted", tail.name)));
        };
        let mut replay = BackupReplay::load(&self.archive, head).await?;
        if replay.read(&self.archive, head, ReplayTarget::Zxid(tail.zxid), &[]).await? != ReplayStop::Target {
            return Err(missing_after(head, replay.zxid()));
        }
        let digest = replay.tree.digest();
        tail.digest = Some(digest);

        // Later writes may overwrite a difference between the trees. So if members are at this very zxid, one of them must have the
        // backup's digest.
        let digests_at_tail: Vec<i64> = view
            .members
            .iter()
            .filter(|member| member.zxid == tail.zxid)
            .map(|member| member.digest)
            .collect();
        if !digests_at_tail.is_empty() && !digests_at_tail.contains(&digest) {
            return Err(other_transaction(tail.zxid));
        }

        // If the log has digests, the first new transaction says which tree it must give.
        if let Some(first) = txns.first()
            && first.digest.is_some()
        {
            return replay.step(first).map_err(|why| not_continued(tail.name, &why));
        }

        // Otherwise the replay goes on to the members' present trees. It reads the log again, and must find the same one.
        let present = self.view().await?;
        let first = self.confirm(tail.name, replay, &present).await?;
        if !txns.is_empty() && first != txns.first().map(TxnStamp::of) {
            return Err(BackupError::Failed("the history of the members changed during a copy".to_owned()));
        }
        Ok(())
    }

    /// Stores the pending transactions, and writes the end marker. `fetched` is the view that the copy has caught up with, or
    /// the reason why it has not.
    async fn store_and_mark(
        &self,
        progress: &mut CopyProgress,
        head: &Backup,
        history: &[Backup],
        fetched: Result<EnsembleView, BackupError>,
    ) -> Result<CopyOutcome, BackupError> {
        let stored_before = progress.tail.map(|tail| tail.zxid);
        let fetched_end = progress.end();
        self.store_pending(progress).await?;
        let Some(tail) = progress.tail else {
            return Err(BackupError::Failed("the newest backup is unknown".to_owned()));
        };

        // An earlier backup of this history has 1/9, but the head has caught up with a quorum at 1/7. So the members have
        // dropped writes that were copied, and the history ends. `known_end` includes what a manifest says about the backup
        // before it. An end such as 2/0 is the start of an epoch and no write.
        let dropped =
            history.iter().map(Backup::known_end).find(|end| *end > tail.zxid && end.counter() != 0);
        mutate!(Mutant::SecondAgentHidesWrites.is_on() => dropped = None);
        let fetched = match (fetched, dropped) {
            (Ok(view), Some(end)) if view.has_quorum => {
                Err(BackupError::Broken(format!("the members no longer have {end}, which a backup has")))
            }
            (fetched, _) => fetched,
        };

        // The leader's clock proves a quiet time only for what this copy has fetched from a quorum. The segment of another agent
        // may go further, with transactions that these members no longer have.
        let mut quiet_until = match &fetched {
            Ok(view) if view.has_quorum && progress.end() == fetched_end => view.clock,
            _ => None,
        };

        // If that clock has jumped ahead and is corrected later, new writes would get times that a marker has declared quiet.
        if let Some(stored_time) = latest_time_of(history).max(tail.time) {
            let latest_plausible = stored_time.max(self.archive.clock.now()) + JUMP_MAX;
            quiet_until = quiet_until.filter(|clock| *clock <= latest_plausible);
        }

        // Without a proven quiet time, the marker has the time of the last transaction.
        let has_grown = stored_before != Some(tail.zxid);
        if (fetched.is_ok() || has_grown)
            && let Some(until) = quiet_until.max(tail.time)
        {
            self.archive.write_marker(head, EndMarker { zxid: tail.zxid, until }).await?;
        }
        fetched.map(|view| CopyOutcome::CaughtUp(tail, view))
    }

    /// Writes the pending transactions as a segment. Returns how many writes the store has refused as conflicts.
    async fn store_pending(&self, progress: &mut CopyProgress) -> Result<u32, BackupError> {
        for conflicts in 0..CONFLICTS_MAX {
            let (Some(mut tail), Some(first)) = (progress.tail, progress.pending.first()) else {
                return Ok(conflicts);
            };
            let first = Zxid(first.zxid().0);

            let is_written = self.archive.write_segment(tail.name, tail.zxid, &progress.pending).await?;
            if is_written {
                tail.advance(&progress.pending);
                progress.move_to(tail);
                return Ok(conflicts);
            }

            // A store may refuse a write because of a concurrent request that fails too. Then there is no segment.
            let stored = self.archive.segment(tail.name, first).await?;
            if stored.txns.is_empty() {
                continue;
            }
            if let Some(damage) = stored.damage {
                return Err(damage);
            }

            // The other agent's segment counts. If it has 1/5 and 1/6, and 1/5 to 1/8 are pending, the next round writes from
            // 1/7.
            if stored.txns.iter().zip(&progress.pending).any(|(theirs, ours)| theirs.bytes != ours.bytes) {
                return Err(BackupError::Broken(format!(
                    "another agent has stored other transactions from {first} on"
                )));
            }
            tail.advance(&stored.txns);
            progress.move_to(tail);
        }

        if !progress.pending.is_empty() {
            return Err(BackupError::Failed(
                "the backup destination refuses the next log segment as a conflict".to_owned(),
            ));
        }
        Ok(CONFLICTS_MAX)
    }
}

/// Returns the latest time that the leader's clock showed during `history`.
fn latest_time_of(history: &[Backup]) -> Option<Time> {
    history.iter().filter_map(latest_time).max()
}

fn other_transaction(zxid: Zxid) -> BackupError {
    BackupError::Broken(format!("the members have another transaction {zxid} than the backup"))
}

fn missing_after(backup: &Backup, zxid: Zxid) -> BackupError {
    BackupError::Broken(format!("backup {}: the transactions after {zxid} are missing", backup.name))
}
