//! Begins a new backup: uploads a snapshot, verifies it, and links it to the backup before it.
//!
//! A [`Draft`] has no manifest, so no restore uses it. The writer adds the manifest only after it has read
//! the snapshot back from the store, and a replay from it has given the digests of most members that it could be compared with.
//! The new backup joins the present history only if the last backup has reached the snapshot. If the last backup has ended, it
//! begins a new history.

use std::time::Duration;

use tracing::info;
use zk_member_api::Zxid;

use super::copy::CopyOutcome;
use super::state::Writer;
use super::tail::BackupTail;
use crate::archive::ScanDepth;
use crate::catalog::{Backup, Catalog, latest_time};
use crate::format::{BackupManifest, BackupRank, FORMAT, FolderName, TreeSummary, TxnStamp};
use crate::ports::{BackupError, Clock, Members, Store};
use crate::replay::BackupReplay;
use crate::time::{STEP_BACK_MAX, Time};

/// A snapshot in the store that has no manifest yet.
#[derive(Clone, Copy)]
pub(super) struct Draft {
    pub(super) name: FolderName,
    /// The newest backup when the snapshot began.
    previous_head: Option<FolderName>,
    /// The last transaction of the snapshot, if the member still had it in its log.
    last_txn: Option<TxnStamp>,
    /// When the snapshot was taken, by the leader's clock.
    taken: Time,
    /// The same by the agent's clock.
    agent_time: Time,
    /// Whether an existing backup has times that are clearly later than the leader's clock showed.
    is_clock_set_back: bool,
    /// When the upload began, by the monotonic clock.
    pub(super) began: Duration,
}

impl Draft {
    /// Whether the draft needs no manifest any more: it is a backup already, or another agent has made one that is as recent.
    fn is_superseded(&self, catalog: &Catalog) -> bool {
        let has_recent_head = catalog.head().is_some_and(|head| {
            Some(head.name) != self.previous_head && !head.is_deleted() && head.taken() >= self.taken.floor()
        });
        has_recent_head || catalog.get(self.name).is_some()
    }

    /// Returns the first time that a restore may take from the snapshot, if it continues `head`, which ends at `tail`.
    ///
    /// Within a history, the snapshot is valid from its last transaction on, although it may have been taken much later.
    fn valid_from(&self, head: &Backup, tail: &BackupTail) -> Time {
        let last_write = match self.last_txn {
            Some(last) => last.time,
            // The head has nothing after the snapshot, so its last write is the snapshot's.
            None if tail.zxid <= self.name.zxid => tail.time.unwrap_or_default(),
            None => return self.taken,
        };

        // A restore chooses a backup by this time, so it must not lie before that of the head. If either that or the last write
        // is unknown, only `taken` is certain.
        match head.manifest() {
            Some(previous) => last_write.min(self.taken).max(previous.from),
            None => self.taken,
        }
    }
}

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    /// Streams a snapshot from a member to the store. `attempt` cycles through the members that qualify, because the tree of the
    /// last one may be wrong.
    pub(super) async fn upload(&self, catalog: &Catalog, attempt: u32) -> Result<Draft, BackupError> {
        let began = self.elapsed();
        let view = self.view().await?;

        // A new history must not begin behind the end of the last one. So if the head has ended or is damaged, the member needs
        // the highest zxid. Otherwise it needs the end of the head, as far as any member has it. So `candidates` is never empty.
        // The leader qualifies with any zxid: `complete` refuses a snapshot that is too old.
        let needed_zxid = match catalog.head() {
            Some(head) if head.damage().is_none() && !self.known.lock().has_head_ended => {
                head.end().min(view.highest_zxid)
            }
            _ => view.highest_zxid,
        };
        let candidates: Vec<_> =
            view.members.iter().filter(|member| member.zxid >= needed_zxid || member.leads).collect();
        let member = candidates[attempt as usize % candidates.len()].index;
        let (zxid, parts) = self.members.snapshot(member).await?;

        // The clock is read after the snapshot has its zxid, so that the snapshot has no later write.
        let Some(clock) = self.view().await?.clock else {
            return Err(BackupError::NO_LEADER);
        };
        let last_txn = self.read_stamp(member, zxid).await?;
        let agent_time = self.archive.clock.now();

        // The clock may be rounded down, or be a little behind that of the previous leader. A transaction that is later by more
        // than `STEP_BACK_MAX` shows a clock that was set back, and its time does not count.
        let taken = match last_txn {
            Some(last) if last.time <= clock + STEP_BACK_MAX => last.time.max(clock),
            _ => clock,
        };
        let is_clock_set_back =
            catalog.backups.iter().filter_map(latest_time).max() > Some(clock + STEP_BACK_MAX);

        // `ceil` rounds up to a whole second. This time only makes the name unique and readable: the manifest has the exact one.
        let name = unique_name(catalog, FolderName { time: taken.ceil(), zxid });
        self.archive.write_snapshot(name, parts).await?;
        info!(backup = %name, seconds = self.elapsed().saturating_sub(began).as_secs_f32(), "snapshot written");

        let previous_head = catalog.head().map(|head| head.name);
        Ok(Draft { name, previous_head, last_txn, taken, agent_time, is_clock_set_back, began })
    }

    /// Verifies the draft and writes its manifest, unless another agent has made a backup that is as recent.
    ///
    /// # Errors
    /// With [`BackupError::Broken`], the draft is of no use. After another error, a later attempt may succeed.
    pub(super) async fn complete(&self, draft: &Draft) -> Result<(), BackupError> {
        // The copy must come before the verification. If the last backup reaches the snapshot, and the members still have the
        // snapshot's history afterwards, then the two are of one history.
        let outcome = self.copy().await?;
        if draft.is_superseded(&self.archive.catalog()) {
            return Ok(());
        }
        let (summary, highest_zxid) = self.verify(draft).await?;

        // An outage of the store can look like the end of the last backup. The store has just given an object, so another copy
        // shows whether that end is real.
        if matches!(outcome, CopyOutcome::Ended(Some(_)))
            && matches!(self.copy().await?, CopyOutcome::CaughtUp(..))
        {
            return Err(BackupError::Failed("the last backup goes on again".to_owned()));
        }

        let catalog = self.archive.scan(ScanDepth::Newest).await?;
        if draft.is_superseded(&catalog) {
            return Ok(());
        }

        // A restore to the latest state takes the newest history. That must not lack a write which both an older history and the
        // members have. If the old history ends at 1/9 and the members have 1/9, a new one must not begin with a snapshot at 1/7.
        let last_history = catalog.histories().next_back().unwrap_or_default();
        let stored_end = last_history.iter().map(Backup::end).max();
        let lacks_stored_writes = stored_end.is_some_and(|end| draft.name.zxid < end && end <= highest_zxid);
        if matches!(outcome, CopyOutcome::Ended(_)) && lacks_stored_writes {
            return Err(BackupError::Broken(
                "the snapshot is older than the end of the last backup".to_owned(),
            ));
        }

        let manifest = self.manifest(draft, summary, &catalog, outcome)?;
        if self.archive.write_manifest(draft.name, &manifest).await? {
            return Ok(());
        }

        // The store reports a conflict both if the manifest exists, and if another request for it is under way.
        let catalog = self.archive.refresh(draft.name).await?;
        if catalog.get(draft.name).is_none() {
            return Err(BackupError::Failed(
                "the backup destination refuses the manifest as a conflict".to_owned(),
            ));
        }
        Ok(())
    }

    /// Reads the snapshot from the store, and compares it with the members. Also returns their highest zxid.
    async fn verify(&self, draft: &Draft) -> Result<(TreeSummary, Zxid), BackupError> {
        let _tree_guard = self.tree_lock.lock().await;
        let replay = BackupReplay::new(self.archive.snapshot(draft.name).await?, draft.last_txn);
        let summary = replay.summary();

        let view = self.view().await?;
        // If a whole quorum is behind the snapshot, the ensemble has dropped writes since.
        if view.has_quorum && view.highest_zxid < draft.name.zxid {
            return Err(history_lost(draft.name));
        }
        // The members' later transactions must lead from the snapshot to their digests.
        self.confirm(draft.name, replay, &view).await?;

        // A digest does not cover sessions, so it does not prove the last transaction. The first member that has it decides. If
        // none gives it, the digests have to do.
        if let Some(last_txn) = draft.last_txn {
            for member in view.members.iter().filter(|member| member.zxid >= draft.name.zxid) {
                match self.read_stamp(member.index, draft.name.zxid).await {
                    Ok(Some(stamp)) if stamp == last_txn => break,
                    Ok(Some(_)) => return Err(history_lost(draft.name)),
                    Ok(None) | Err(_) => {}
                }
            }
        }
        Ok((summary, view.highest_zxid))
    }

    /// Builds the manifest. `outcome` is that of the copy before the verification, and decides whether a new history begins.
    fn manifest(
        &self,
        draft: &Draft,
        summary: TreeSummary,
        catalog: &Catalog,
        outcome: CopyOutcome,
    ) -> Result<BackupManifest, BackupError> {
        let head = catalog.head();
        // The rank orders the backups. The new one ranks after the head, and also after a newer backup that has vanished.
        let previous_rank = head.map(|head| head.rank).max(self.known.lock().lost_rank).unwrap_or_default();
        let mut rank =
            BackupRank { history: previous_rank.history, number: previous_rank.number.saturating_add(1) };

        let (from, gap) = match outcome {
            CopyOutcome::CaughtUp(tail, view) => {
                let head = match head {
                    Some(head) if head.name == tail.name && view.highest_zxid >= draft.name.zxid => head,
                    _ => {
                        return Err(BackupError::Failed(
                            "the last backup has not reached the snapshot".to_owned(),
                        ));
                    }
                };
                if draft.name.zxid < head.name.zxid {
                    return Err(BackupError::Broken(
                        "the member that gave the snapshot is behind the last backup".to_owned(),
                    ));
                }
                (draft.valid_from(head, &tail), None)
            }
            CopyOutcome::Ended(why) => {
                // The copy found no backup at all, and there is one by now.
                if why.is_none() && head.is_some() {
                    return Err(BackupError::Failed("another agent has begun a backup".to_owned()));
                }
                rank.history = rank.history.saturating_add(1);
                (draft.taken, why)
            }
        };
        let continued_head = if rank.history == previous_rank.history { head } else { None };

        Ok(BackupManifest {
            format: FORMAT,
            uid: self.archive.uid.clone(),
            rank,
            previous: head.map(|head| head.name),
            previous_end: continued_head.map(Backup::end),
            gap,
            // This warns a restore that older histories may have the same times. It holds for the whole history, so it is passed
            // on.
            set_back: draft.is_clock_set_back || continued_head.is_some_and(Backup::may_be_set_back),
            // The user's last request for a snapshot is passed on too, so that it still counts as done when its backup is
            // deleted.
            request: self
                .settings
                .request
                .clone()
                .or_else(|| head.and_then(Backup::request).map(str::to_owned)),
            digest: summary.digest,
            nodes: summary.nodes,
            last: draft.last_txn,
            from,
            taken: draft.taken,
            agent_time: draft.agent_time,
        })
    }
}

/// Returns `name`, or a later one if other folders have a time within the minute from `name` on. So the name sorts after the
/// backups and drafts of that minute. A folder from a clock that was far ahead does not drag the name along.
fn unique_name(catalog: &Catalog, name: FolderName) -> FolderName {
    let next_minute = name.time..name.time + Duration::from_secs(60);
    let backups = catalog.backups.iter().map(|backup| backup.name.time);
    let drafts = catalog.drafts.iter().map(|draft| draft.time);

    match backups.chain(drafts).filter(|time| next_minute.contains(time)).max() {
        Some(latest) => FolderName { time: latest + Duration::from_secs(1), ..name },
        None => name,
    }
}

fn history_lost(name: FolderName) -> BackupError {
    BackupError::Broken(format!("the members no longer have the history of backup {name}"))
}
