//! The maintenance task of the backup agent keeps the backups recent, verified and limited in number. It does three kinds of
//! work, each with its own backoff, so that a failure of one does not stop the others:
//!
//! 1. Retention deletes expired backups. Of this ensemble's, it deletes only those older than a backup that it has recently
//!    checked. On request, it also deletes those of *earlier ensembles*, which had the same name and another UID.
//! 2. A snapshot begins a new backup. Until it is verified and has its manifest, it is a draft (`draft`).
//! 3. A check replays one backup from the store, and records the result there. The head is also compared with
//!    the members while the copy works. A drill checks every backup.
//!
//! Checks also run in *rounds*, by default one an hour, because a stored object can be damaged at any time. In each round but the
//! first, once no other check is due, the older backup whose last check is longest ago has its turn. That is the *rotation*.

use std::time::Duration;

use tracing::{info, warn};

use super::copy::CopyOutcome;
use super::draft::Draft;
use super::known::LastComparison;
use super::state::{RETRY_MAX, Writer, WriterTask, backoff};
use crate::archive::{Archive, ScanDepth};
use crate::catalog::{Backup, BackupOrder, Catalog};
use crate::check::{check, is_checked};
use crate::format::{FolderDescription, FolderName};
use crate::ports::{BackupError, Clock, Members, Store};
use crate::retention::Retention;
use crate::time::{STEP_BACK_MAX, Time};

const SECOND: Duration = Duration::from_secs(1);
/// Each copy lists the newest folder. To keep that cheap, a snapshot is due when the folder has this many segments and markers.
const OBJECTS_MAX: usize = 5000;
/// So many snapshots in a row may turn out wrong before the pauses between them exceed [`RETRY_MAX`].
const WRONG_SNAPSHOTS: u32 = 6;
/// The longest extra pause between wrong snapshots, and the longest wait of an unreadable draft. It is long, because each
/// snapshot costs a member time, and the store space.
const WRONG_SNAPSHOT_PAUSE_MAX: Duration = Duration::from_secs(1800);
/// After a new backup, a routine snapshot, one for the schedule or for a long log, waits for up to this many
/// checks. The status shows the backup only after two: its own and its predecessor's. The third lets a drill
/// or the rotation advance, even if a backup takes longer than the schedule's interval.
const CHECKS_BETWEEN_SNAPSHOTS: u32 = 3;
/// The first and the longest pause between the checks of a backup that cannot be read.
const UNREADABLE_PAUSE_MIN: Duration = Duration::from_secs(30);
const UNREADABLE_PAUSE_MAX: Duration = Duration::from_secs(86_400);

/// Failures in a row, and the earliest time of the next attempt.
#[derive(Default)]
struct RetryBackoff {
    failures: u32,
    next_attempt: Duration,
}

impl RetryBackoff {
    fn record(&mut self, has_failed: bool, now: Duration) {
        if has_failed {
            self.next_attempt = now + backoff(self.failures, SECOND, RETRY_MAX);
            self.failures = self.failures.saturating_add(1);
        } else {
            self.next_attempt = now;
            self.failures = 0;
        }
    }
}

/// What the maintenance task remembers. Its `Duration`s are times of the monotonic clock.
#[derive(Default)]
pub(super) struct Maintenance {
    retention: RetryBackoff,
    snapshot: RetryBackoff,
    check: RetryBackoff,
    /// An uploaded snapshot whose completion has failed, and is tried again.
    draft: Option<Draft>,
    /// Snapshots uploaded since a check last found the head intact and not ended. Until then, each counts as *wrong*.
    uploads: u32,
    /// How many more checks the next routine snapshot waits for. It stops waiting when a check fails, or none is due.
    checks_before_snapshot: u32,
    /// The start of the present round. The first poll for due checks begins the first round.
    round_began: Option<Duration>,
    /// Whether this round has yet to check the older backup whose turn it is.
    is_rotation_due: bool,
    /// Whether this round has dealt with the backups of earlier ensembles.
    are_earlier_ensembles_done: bool,
    /// The last backup that was checked for retention, and when.
    retention_check: Option<(FolderName, Duration)>,
}

/// What decides whether the check of a backup is due.
struct CheckCriteria<'a> {
    head: FolderName,
    /// Whether the head has to be compared with the members.
    must_compare_head: bool,
    /// The request for a drill, while that drill has not ended.
    drill: Option<&'a str>,
    /// A backup that has lost an object since it was last listed.
    suspect: Option<FolderName>,
    /// Retention deletes the backups before this one.
    oldest_kept: Option<BackupOrder>,
    /// The present time, by the clock that dates the checks.
    time: Time,
}

impl CheckCriteria<'_> {
    /// Returns the newest backup whose check is due.
    fn newest_due<'c>(&self, catalog: &'c Catalog) -> Option<&'c Backup> {
        for history in catalog.histories().rev() {
            if let Some(place) = (0..history.len()).rfind(|place| self.is_due(history, *place)) {
                return Some(&history[place]);
            }
        }
        None
    }

    /// Returns the backup before the head whose last check is longest ago. A check with a time in the future counts as none, so
    /// its backup comes first.
    fn next_in_rotation<'c>(&self, catalog: &'c Catalog) -> Option<&'c Backup> {
        let older = catalog.backups.iter().rev().skip(1).filter(|backup| self.is_checkable(backup));
        older.min_by_key(|backup| {
            backup.check.as_ref().map(|check| check.time).filter(|checked| *checked <= self.time)
        })
    }

    /// Whether the backup exists, and retention is not about to delete it.
    fn is_checkable(&self, backup: &Backup) -> bool {
        !backup.is_deleted() && Some(backup.order()) >= self.oldest_kept
    }

    fn is_due(&self, history: &[Backup], place: usize) -> bool {
        let backup = &history[place];
        if !self.is_checkable(backup) {
            return false;
        }
        let Some(last_check) = &backup.check else { return true };

        if self.drill.is_some() && last_check.request.as_deref() != self.drill {
            return true;
        }

        // An object that could not be read may come back. If the last check has a time in the future, a clock was wrong, and the
        // pause cannot be measured.
        if last_check.unreadable > 0 {
            // `unreadable` counts such checks in a row, and `backoff` doubles for each. So half the minimum gives the minimum at
            // first.
            let retry_at = last_check.time
                + backoff(last_check.unreadable, UNREADABLE_PAUSE_MIN / 2, UNREADABLE_PAUSE_MAX);
            if retry_at <= self.time || last_check.time > self.time + STEP_BACK_MAX {
                return true;
            }
        }

        let is_head = backup.name == self.head;
        // A backup that is known to be damaged needs no check to confirm a suspicion.
        let is_suspect = self.suspect == Some(backup.name) && backup.damage().is_none();
        is_suspect || (is_head && self.must_compare_head) || !is_checked(history, place, is_head)
    }
}

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    /// Does what is due. Returns whether more may be due at once.
    pub(super) async fn maintain(&self, maintenance: &mut Maintenance) -> bool {
        // Nothing can be decided before the first copy has scanned the store. That takes only a moment, unless it fails.
        if !self.known.lock().has_scanned {
            self.archive.clock.sleep(Duration::from_millis(20)).await;
            // Ask again at once, unless a task has failed: then the scan may take long.
            return self.known.lock().problems.iter().all(Option::is_none);
        }

        // Retention comes first, because the rest may need its space.
        if let Some(retention) = self.settings.retention
            && maintenance.retention.next_attempt <= self.elapsed()
        {
            let fault = self.delete_expired(retention, maintenance).await.err();
            maintenance.retention.record(fault.is_some(), self.elapsed());

            let error = fault.map(|fault| fault.to_string());
            if error.is_some() && error != self.known.lock().retention_error {
                warn!(error, "old backups stay");
            }
            self.known.lock().retention_error = error;
        }

        if maintenance.snapshot.next_attempt <= self.elapsed() {
            let uploads_before = maintenance.uploads;
            let fault = self.snapshot_if_due(maintenance).await.err();
            maintenance.snapshot.record(fault.is_some(), self.elapsed());

            // If snapshot after snapshot turns out wrong, the pause before the next upload grows further.
            let has_finished_upload = maintenance.uploads > uploads_before && maintenance.draft.is_none();
            if has_finished_upload && let Some(excess) = maintenance.uploads.checked_sub(WRONG_SNAPSHOTS) {
                maintenance.snapshot.next_attempt += backoff(excess, RETRY_MAX, WRONG_SNAPSHOT_PAUSE_MAX);
            }
            self.record_result(WriterTask::Snapshot, fault.as_ref());
        }

        if maintenance.check.next_attempt > self.elapsed() {
            return false;
        }
        let has_checked = self.check_if_due(maintenance).await;
        maintenance.check.record(has_checked.is_err(), self.elapsed());
        self.record_result(WriterTask::Check, has_checked.as_ref().err());
        self.update_status();

        // A routine snapshot waits only for checks that advance. Otherwise a check that keeps failing would stop new backups.
        let has_checked = has_checked == Ok(true);
        maintenance.checks_before_snapshot =
            if has_checked { maintenance.checks_before_snapshot.saturating_sub(1) } else { 0 };
        has_checked
    }

    /// Returns the present time by the leader's clock: its last reading, plus the time since.
    fn leader_time(&self) -> Option<Time> {
        self.known.lock().clock.map(|(time, read_at)| time + self.elapsed().saturating_sub(read_at))
    }

    /// Returns the present time for the record of a check. The agent's clock counts only until the leader's is known.
    fn check_time(&self) -> Time {
        self.leader_time().unwrap_or_else(|| self.archive.clock.now())
    }

    /// Makes a new backup if one is due, or goes on with the draft of an earlier attempt.
    async fn snapshot_if_due(&self, maintenance: &mut Maintenance) -> Result<(), BackupError> {
        if maintenance.draft.is_none() && !self.is_snapshot_due(&self.archive.catalog(), maintenance) {
            return Ok(());
        }

        // Another agent may have taken the snapshot since the last scan.
        let catalog = self.archive.scan(ScanDepth::Newest).await?;
        if maintenance.draft.is_none() && !self.is_snapshot_due(&catalog, maintenance) {
            return Ok(());
        }

        let completed = self.try_snapshot(&catalog, maintenance).await;

        // The drafts that the scan has found count as abandoned, except the one that will be tried again. If another agent is
        // just completing one, its backup loses the snapshot, and an older snapshot can stand in. After a success, this attempt's
        // own draft goes too, because another agent's backup may have made it needless: `delete_draft` spares a folder that has
        // become a backup. A draft that this attempt has both uploaded and given up stays until the next attempt.
        let retried = maintenance.draft.map(|draft| draft.name);
        for &name in catalog.drafts.iter().chain(completed.as_ref().ok()) {
            if Some(name) != retried
                && let Err(error) = self.archive.delete_draft(name).await
            {
                warn!(%error, "an incomplete backup stays until the next snapshot");
            }
        }
        completed?;
        maintenance.checks_before_snapshot = CHECKS_BETWEEN_SNAPSHOTS;

        // The copy moves on to the new backup. It reports a failure itself.
        let _ = self.copy().await;
        Ok(())
    }

    /// Whether a new backup should begin. It also records whether a backup has answered the user's request.
    fn is_snapshot_due(&self, catalog: &Catalog, maintenance: &Maintenance) -> bool {
        let now = self.leader_time();
        let mut known = self.known.lock();
        let Some(head) = catalog.head() else { return true };
        if known.has_head_ended {
            return true;
        }

        let request = self.settings.request.as_deref();
        known.is_request_done |=
            request.is_none() || catalog.backups.iter().any(|backup| backup.request() == request);

        let snapshot_bytes = head.snapshot.as_ref().map_or(0, |snapshot| snapshot.bytes);
        let log_bytes = head.extent().bytes - snapshot_bytes;
        // A long log makes a restore slow. But a new snapshot saves nothing while the log is smaller than the snapshot.
        let is_large = log_bytes > self.settings.log_bytes_max.max(snapshot_bytes)
            || head.segments.len() + head.markers.len() >= OBJECTS_MAX;

        let is_scheduled = now.is_some_and(|now| {
            // If a clock was ahead when the head was taken, the schedule would wait for a time in the far future.
            let is_from_future = head.taken() > now + STEP_BACK_MAX + RETRY_MAX;
            is_from_future || self.settings.schedule.after(head.taken()).is_some_and(|next| next <= now)
        });

        // A restore refuses while the newest folder is foreign: of another ensemble, or of a later format. A new backup helps
        // as soon as its name would sort after that folder's.
        let is_hidden = catalog.foreign.keys().any(|name| *name > head.name && Some(name.time) < now);

        // A routine snapshot can wait for the checks, because the copy goes on meanwhile.
        let is_routine_due = (is_scheduled || is_large) && maintenance.checks_before_snapshot == 0;
        is_routine_due || !known.is_request_done || is_hidden || head.damage().is_some()
    }

    /// Uploads a snapshot unless there is a draft, and completes the draft. Returns its name.
    async fn try_snapshot(
        &self,
        catalog: &Catalog,
        maintenance: &mut Maintenance,
    ) -> Result<FolderName, BackupError> {
        let draft = match maintenance.draft {
            Some(draft) => draft,
            None => {
                // This number chooses the member. It rises after each wrong snapshot and each failure, so that another member is
                // tried.
                let attempt = maintenance.uploads.wrapping_add(maintenance.snapshot.failures);
                let draft = self.upload(catalog, attempt).await?;
                maintenance.uploads = maintenance.uploads.saturating_add(1);
                maintenance.draft = Some(draft);
                draft
            }
        };
        let completed = self.complete(&draft).await;

        // If one snapshot after another cannot be read back, the agent probably lacks the permission to read. Another upload would
        // not help, so the last draft waits for that permission, for a limited time.
        let awaits_permission =
            maintenance.uploads >= WRONG_SNAPSHOTS && self.elapsed() < draft.began + WRONG_SNAPSHOT_PAUSE_MAX;
        let keeps_draft = match &completed {
            Ok(()) | Err(BackupError::Broken(_)) => false,
            Err(BackupError::Unreadable(_)) => awaits_permission,
            Err(BackupError::Unreachable(_) | BackupError::Failed(_)) => true,
        };
        if !keeps_draft {
            maintenance.draft = None;
        }
        completed.map(|()| draft.name)
    }

    /// Checks at most one backup. Returns whether it did.
    async fn check_if_due(&self, maintenance: &mut Maintenance) -> Result<bool, BackupError> {
        let now = self.elapsed();
        let round_began = *maintenance.round_began.get_or_insert(now);
        if now >= round_began + self.settings.pace.verify {
            self.archive.scan(ScanDepth::All).await?;
            maintenance.round_began = Some(now);
            maintenance.is_rotation_due = true;
            maintenance.are_earlier_ensembles_done = false;
        }

        let catalog = self.archive.catalog();
        let Some(head) = catalog.head() else { return Ok(false) };
        let criteria = self.check_criteria(head, now);

        // When no check is due, a drill has reached every backup, and there is time for the rotation.
        let due = criteria.newest_due(&catalog);
        self.known.lock().is_drill_done |= due.is_none();
        let chosen = if due.is_none() && maintenance.is_rotation_due {
            criteria.next_in_rotation(&catalog)
        } else {
            due
        };
        let Some(backup) = chosen else { return Ok(false) };

        let is_head = backup.name == head.name;
        let is_intact = self.check(backup.name, is_head).await?;
        if is_intact && is_head && !self.known.lock().has_head_ended {
            // Only a head that is intact and can be continued ends a series of wrong snapshots.
            maintenance.uploads = 0;
        }
        if due.is_none() {
            maintenance.is_rotation_due = false;
        }
        Ok(true)
    }

    fn check_criteria(&self, head: &Backup, now: Duration) -> CheckCriteria<'_> {
        let time = self.check_time();
        let known = self.known.lock();

        // A comparison with the members needs a copy that works.
        let is_copy_working = known.problems[WriterTask::Copy as usize].is_none();
        let is_recently_compared = known
            .last_comparison
            .is_some_and(|last| last.name == head.name && now < last.at + self.settings.pace.verify);

        CheckCriteria {
            head: head.name,
            must_compare_head: is_copy_working && !is_recently_compared && head.damage().is_none(),
            drill: if known.is_drill_done { None } else { self.settings.drill.as_deref() },
            suspect: known.suspect,
            oldest_kept: known.oldest_kept,
            time,
        }
    }

    /// Replays a backup and records the result. Returns whether the backup is intact.
    async fn check(&self, name: FolderName, is_head: bool) -> Result<bool, BackupError> {
        let began = self.elapsed();

        // The status shows the restorable times in whole seconds. So a first backup must span a second before they can appear.
        if is_head && self.status().first.is_none() {
            self.archive.clock.sleep(SECOND).await;
        }

        // After a copy, the head has all that the members had when the copy polled them. So the replay must give their
        // digests.
        let mut members = Vec::new();
        if is_head
            && let Ok(CopyOutcome::CaughtUp(tail, view)) = self.copy().await
            && tail.name == name
        {
            members = view.members;
        }

        let _tree_guard = self.tree_lock.lock().await;
        self.known.lock().suspect.take_if(|suspect| *suspect == name);
        let catalog = self.archive.refresh(name).await?;
        let Some((history, place)) = catalog.locate(name) else { return Ok(false) };
        let time = self.check_time();
        let mut result = check(&self.archive, (history, place), &members, time).await?;
        result.request.clone_from(&self.settings.drill);

        // A listing during a copy or a deletion may lack objects. So damage counts only if a second listing agrees.
        if result.damage.is_some() {
            let second = self.archive.refresh(name).await?;
            if !second.get(name).is_some_and(|backup| backup.still_has(result.extent)) {
                return Err(BackupError::Failed(format!("backup {name} changed during its verification")));
            }
        }

        let seconds = self.elapsed().saturating_sub(began).as_secs_f32();
        let intact_tree = if result.damage.is_none() { result.end } else { None };
        match (intact_tree, &result.damage) {
            (Some(tree), _) => info!(backup = %name, zxid = %tree.zxid, seconds, "backup verified"),
            (None, damage) => warn!(backup = %name, damage, "backup corrupt"),
        }
        self.archive.write_check(&history[place], result).await;

        if !members.is_empty()
            && let Some(tree) = intact_tree
        {
            self.known.lock().last_comparison = Some(LastComparison { name, at: self.elapsed(), time, tree });
        }
        Ok(intact_tree.is_some())
    }

    /// Deletes the backups that `retention` no longer needs.
    async fn delete_expired(
        &self,
        retention: Retention,
        maintenance: &mut Maintenance,
    ) -> Result<(), BackupError> {
        // The *horizon* is the earliest time that must stay restorable. Both the leader's clock and the agent's must call a backup
        // old, so that one clock that is ahead deletes nothing.
        let Some(leader_time) = self.leader_time() else { return Ok(()) };
        let horizon = retention.horizon(leader_time, self.archive.clock.now());

        if oldest_to_keep(&retention, &self.archive.catalog(), horizon).is_some() {
            // What is deleted can no longer stand in for a damaged backup. So the scan must be new, and the check of
            // the oldest backup that stays must not be older than one round.
            let scanned = self.archive.scan(ScanDepth::All).await?;
            let Some(name) = oldest_to_keep(&retention, &scanned, horizon) else { return Ok(()) };
            let is_recently_checked = maintenance.retention_check.is_some_and(|(checked, at)| {
                checked == name && self.elapsed() <= at + self.settings.pace.verify
            });
            if !is_recently_checked {
                // Retention only needs to know that the backup can be restored, so it is not compared with the members.
                let is_head = false;
                self.check(name, is_head).await?;
                maintenance.retention_check = Some((name, self.elapsed()));
            }

            // If the check has found damage, retention chooses another backup, and this attempt deletes nothing.
            let catalog = self.archive.catalog();
            let Some(kept) = catalog.get(name) else { return Ok(()) };
            if oldest_to_keep(&retention, &catalog, horizon) != Some(name) {
                return Ok(());
            }

            // The status gives up these backups before they go, so that it never promises a time that is deleted.
            self.known.lock().oldest_kept = Some(kept.order());
            self.update_status();
            for backup in catalog.backups.iter().take_while(|backup| backup.name != name) {
                self.archive.delete(backup.name, backup.indexed).await?;
                info!(backup = %backup.name, "expired backup deleted");
            }
        }

        if retention.earlier_ensembles && !maintenance.are_earlier_ensembles_done {
            maintenance.are_earlier_ensembles_done =
                self.delete_earlier_ensembles(retention, horizon).await?;
        }
        Ok(())
    }

    /// Deletes the backups of each other ensemble of this name when all of them have expired. Returns false if this ensemble has
    /// too few verified backups yet. The caller then tries again in the same round.
    async fn delete_earlier_ensembles(
        &self,
        retention: Retention,
        horizon: Time,
    ) -> Result<bool, BackupError> {
        let Archive { store, clock, ensemble, uid: own_uid, .. } = &self.archive;

        // With an empty catalog, this tests only the conditions on this ensemble's own backups, such as their minimum number.
        if !retention.has_expired(&self.archive.catalog(), &Catalog::default(), horizon) {
            return Ok(false);
        }

        for uid in store.list(ensemble).await?.folders.iter().filter(|uid| *uid != own_uid) {
            let other = Archive::new(store.clone(), clock.clone(), ensemble, uid);
            let catalog = other.scan(ScanDepth::All).await?;

            // Only a manifest shows that the folder holds backups, and not other files that a user keeps in the bucket. `Old` is
            // a manifest of the earlier format.
            let has_manifest = catalog.backups.iter().any(|backup| {
                matches!(backup.description, FolderDescription::Current(_) | FolderDescription::Old(_))
            });
            if has_manifest
                && retention.has_expired(&self.archive.catalog(), &catalog, horizon)
                && self.archive.may_succeed(&other).await?
            {
                store.delete_folder(&other.root()).await?;
                info!(uid, "expired backups of an earlier ensemble deleted");
            }
        }
        Ok(true)
    }
}

/// Returns the oldest backup to keep, if there are backups before it that may be deleted.
fn oldest_to_keep(retention: &Retention, catalog: &Catalog, horizon: Time) -> Option<FolderName> {
    let place = retention.oldest_kept(catalog, horizon)?;
    Some(catalog.backups[place].name)
}
