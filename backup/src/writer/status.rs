//! Computes the status of the backups from the catalog.
//!
//! The status promises a range of times that a restore delivers. The range begins with the
//! [coverage](crate::coverage::Coverage): the oldest backup from which the checks lead to the end. It ends at
//! the last end marker. The status shows no range before this writer has compared a backup with the members.

use super::known::{WriterKnowledge, WriterStatus};
use super::state::Writer;
use crate::catalog::{Backup, Catalog};
use crate::coverage::{Coverage, coverage};
use crate::format::EndMarker;
use crate::ports::{BackupError, Clock, Members, Store};
use crate::time::Time;

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    /// Returns the last status, with the present errors, the first problem of the tasks, and the time since the backup last
    /// had all transactions.
    pub fn status(&self) -> WriterStatus {
        let known = self.known.lock();
        let task_problem = known.problems.iter().flatten().next();
        WriterStatus {
            copy_age: known.copied_at.map(|at| self.elapsed().saturating_sub(at)),
            problem: task_problem.map(ToString::to_string).or_else(|| known.status.problem.clone()),
            is_unreachable: matches!(task_problem, Some(BackupError::Unreachable(_))),
            retention_error: known.retention_error.clone(),
            clock_error: known.clock_error.clone(),
            ..known.status.clone()
        }
    }

    /// Computes the status anew. The tasks call this after they have changed the catalog.
    pub(super) fn update_status(&self) {
        let mut known = self.known.lock();
        let catalog = self.archive.catalog();

        // Retention deletes the backups before `oldest_kept`. If that backup is beyond the head, it has vanished from the store,
        // so the older ones count again.
        if known.oldest_kept > catalog.head().map(Backup::order) {
            known.oldest_kept = None;
        }

        let is_coverage_current = update_coverage(&mut known, &catalog);
        let status = self.compute_status(&known, &catalog, is_coverage_current);
        known.status = status;
    }

    fn compute_status(
        &self,
        known: &WriterKnowledge,
        catalog: &Catalog,
        is_coverage_current: bool,
    ) -> WriterStatus {
        let head = catalog.head();
        let history = catalog.histories().next_back().unwrap_or_default();
        let before = &known.status;

        // The range is rounded inwards to whole seconds, so that it promises nothing more.
        let coverage = known.coverage.as_ref().map(|(_, coverage)| coverage);
        let archived = end_markers(history).map(|marker| marker.until).max();
        let first = coverage.and_then(|coverage| coverage.first).map(Time::ceil);
        let last = archived.map(Time::floor);
        let range = first.zip(last).filter(|(first, last)| first <= last);

        // A snapshot, and the request that caused it, appear only after the head was compared with the members.
        let compared_head = match known.last_comparison {
            Some(comparison) if is_coverage_current => head.filter(|head| head.name == comparison.name),
            _ => None,
        };
        let snapshot = compared_head.map(Backup::taken).or(before.snapshot);
        let next_snapshot = if snapshot == before.snapshot {
            before.next_snapshot
        } else {
            snapshot.and_then(|taken| self.settings.schedule.after(taken))
        };
        // A request is a value with which a user asks for a snapshot. It is done if this writer has taken
        // that snapshot, or if the head records the value, as it does after a restart. If the settings have
        // none, the status shows the head's.
        let request = match compared_head {
            Some(head) if known.is_request_done || head.request() == self.settings.request.as_deref() => {
                self.settings.request.clone().or_else(|| head.request().map(str::to_owned))
            }
            _ => before.request.clone(),
        };

        // `damaged` has the foreign folders, and the damage of only those backups that retention keeps.
        let kept =
            catalog.backups.iter().rev().take_while(|backup| Some(backup.order()) >= known.oldest_kept);
        let mut status = WriterStatus {
            // `settled`: the writer knows what can be restored. A range that only waits for its first comparison is hidden below.
            // That must not pass for "nothing to restore".
            settled: known.has_scanned && coverage.is_some() && (snapshot.is_some() || range.is_none()),
            last_zxid: end_markers(history).map(|marker| marker.zxid).max(),
            archived,
            snapshot,
            next_snapshot,
            request,
            drill: if known.is_drill_done { self.settings.drill.clone() } else { None },
            verification: known.last_comparison.map(|comparison| (comparison.time, comparison.tree)),
            damaged: kept.filter_map(Backup::damage).chain(catalog.foreign.values().cloned()).collect(),
            unverified: coverage.map_or(0, |coverage| coverage.unchecked),
            problem: head.and_then(Backup::damage).or_else(|| catalog.hidden_end().cloned()),
            ..WriterStatus::default()
        };

        if snapshot.is_some() {
            status.first = range.map(|(first, _)| first);
            status.last = range.map(|(_, last)| last);
            status.gap = coverage.and_then(|coverage| coverage.gap.clone());
        }
        status
    }
}

/// Updates `known.coverage`. Returns false while a check is due that may shorten the range. The last coverage then stays, if it
/// is of the same history.
fn update_coverage(known: &mut WriterKnowledge, catalog: &Catalog) -> bool {
    let head = catalog.head();
    let history = head.map_or(0, |head| head.rank.history);

    // The status promises nothing if the newest backup has vanished, or if the newest folder is foreign.
    let is_end_lost = known.lost_rank > head.map(|head| head.rank) || catalog.hidden_end().is_some();
    if is_end_lost {
        known.coverage = Some((history, Coverage::default()));
        return true;
    }

    // A suspect backup has lost an object since it was last listed, and waits for its check. Once its damage is known, the
    // coverage takes that into account.
    let is_head_suspect =
        head.is_some_and(|head| known.suspect == Some(head.name) && head.damage().is_none());
    if !is_head_suspect && let Some(current) = coverage(catalog, known.oldest_kept) {
        known.coverage = Some((history, current));
        return true;
    }

    known.coverage.take_if(|(covered_history, _)| *covered_history != history);
    false
}

/// Returns the end markers of `history`. In a folder without a manifest of the present format, the last write counts as one.
fn end_markers(history: &[Backup]) -> impl Iterator<Item = &EndMarker> {
    history.iter().flat_map(|backup| backup.markers.iter().chain(&backup.last_write))
}
