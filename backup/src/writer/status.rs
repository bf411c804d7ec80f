//! What a writer tells about the backups.

use std::time::Duration;

use zk_member_api::Zxid;

use super::Writer;
use crate::catalog::{Backup, Order};
use crate::coverage::{Coverage, coverage};
use crate::format::{Name, Rank, Summary};
use crate::ports::{Clock, Members, Store};
use crate::time::Time;

/// The last check that compared a backup with the members.
#[derive(Clone, Copy)]
pub(super) struct Confirmed {
    pub(super) name: Name,
    /// By the monotonic clock.
    pub(super) at: Duration,
    time: Time,
    tree: Summary,
}

/// What the duties of a writer tell each other.
#[derive(Default)]
pub(super) struct Known {
    pub(super) surveyed: bool,
    /// The last error of each duty.
    pub(super) problems: [Option<String>; 3],
    pub(super) retention_error: Option<String>,
    pub(super) clock_error: Option<String>,
    pub(super) leader: Option<usize>,
    /// The leader's clock, and the monotonic clock at that moment.
    pub(super) clock: Option<(Time, Duration)>,
    /// When the copy last had all transactions, by the monotonic clock.
    pub(super) copied_at: Option<Duration>,
    /// The newest backup cannot go on.
    pub(super) ended: bool,
    /// The rank of a newest backup that has vanished together with its index object.
    pub(super) lost: Option<Rank>,
    /// A backup that has lost an object since it was last listed.
    pub(super) suspect: Option<Name>,
    /// Retention deletes the backups before this one.
    pub(super) kept: Option<Order>,
    /// Whether the requests of the settings were carried out. Another agent may have other requests.
    pub(super) requested: bool,
    pub(super) drilled: bool,
    pub(super) confirmed: Option<Confirmed>,
    status: Status,
    /// The last coverage that no due check put in doubt, and its history.
    coverage: Option<(u64, Coverage)>,
}

impl Known {
    pub(super) const fn confirm(&mut self, name: Name, at: Duration, time: Time, tree: Summary) {
        self.confirmed = Some(Confirmed { name, at, time, tree });
    }
}

/// The state of the backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// False until the writer knows what can be restored.
    pub settled: bool,
    /// A restore gives every time from `first` to `last`. Both are whole seconds.
    pub first: Option<Time>,
    pub last: Option<Time>,
    pub last_zxid: Option<Zxid>,
    /// Why the range does not begin earlier.
    pub gap: Option<String>,
    /// The time up to which the store has all transactions, and how long ago a copy last had all.
    pub archived: Option<Time>,
    pub copy_age: Option<Duration>,
    /// The time of the newest verified snapshot, and of the next one.
    pub snapshot: Option<Time>,
    pub next_snapshot: Option<Time>,
    /// The requests that were carried out.
    pub request: Option<String>,
    pub drill: Option<String>,
    /// The last replay that gave the digest of the members.
    pub verification: Option<(Time, Summary)>,
    /// What is wrong with each backup that is damaged or deleted, the newest first.
    pub damaged: Vec<String>,
    /// Backups of format 1 that have yet to be verified. The range leaves them out.
    pub unverified: usize,
    /// Why backups are not written or verified.
    pub problem: Option<String>,
    pub retention_error: Option<String>,
    pub clock_error: Option<String>,
}

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    pub fn status(&self) -> Status {
        let known = self.known.lock();
        Status {
            copy_age: known.copied_at.map(|at| self.elapsed().saturating_sub(at)),
            problem: known.problems.iter().flatten().next().or(known.status.problem.as_ref()).cloned(),
            retention_error: known.retention_error.clone(),
            clock_error: known.clock_error.clone(),
            ..known.status.clone()
        }
    }

    /// Computes the status from the catalog.
    pub(super) fn settle(&self) {
        let (mut known, catalog) = (self.known.lock(), self.archive.catalog());
        let (head, history) = (catalog.head(), catalog.histories().next_back().unwrap_or_default());
        known.kept = known.kept.filter(|kept| Some(*kept) <= head.map(Backup::order));
        let number = head.map_or(0, |head| head.rank.history);
        let vanished = known.lost > head.map(|head| head.rank) || catalog.hidden_end().is_some();
        let doubted = head.is_some_and(|head| known.suspect == Some(head.name) && head.damage().is_none());
        let found = if vanished {
            Some(Coverage::default())
        } else {
            coverage(&catalog, known.kept).filter(|_| !doubted)
        };
        let sure = found.is_some();
        known.coverage =
            found.map(|found| (number, found)).or(known.coverage.take().filter(|(of, _)| *of == number));
        let range = known.coverage.as_ref().map(|(_, found)| found.clone());
        let marks = || history.iter().flat_map(|backup| backup.marks.iter().chain(&backup.last_write));
        let archived = marks().map(|mark| mark.until).max();
        let first = range.as_ref().and_then(|range| range.first).map(Time::ceil);
        let (first, last) =
            first.zip(archived.map(Time::floor)).filter(|(first, last)| first <= last).unzip();
        let kept = catalog.backups.iter().rev().take_while(|backup| Some(backup.order()) >= known.kept);
        let before = &known.status;
        let confirmed =
            known.confirmed.filter(|_| sure).and_then(|last| head.filter(|head| head.name == last.name));
        let snapshot = confirmed.map(Backup::taken).or(before.snapshot);
        known.status = Status {
            settled: known.surveyed && range.is_some() && (snapshot.is_some() || first.is_none()),
            first: first.filter(|_| snapshot.is_some()),
            last: last.filter(|_| snapshot.is_some()),
            last_zxid: marks().map(|mark| mark.zxid).max(),
            gap: range.as_ref().and_then(|range| range.gap.clone()).filter(|_| snapshot.is_some()),
            archived,
            snapshot,
            next_snapshot: match snapshot == before.snapshot {
                true => before.next_snapshot,
                false => snapshot.and_then(|taken| self.settings.schedule.after(taken)),
            },
            request: match confirmed {
                Some(head) if known.requested || head.request() == self.settings.request.as_deref() => {
                    self.settings.request.clone().or_else(|| head.request().map(str::to_owned))
                }
                _ => before.request.clone(),
            },
            drill: self.settings.drill.clone().filter(|_| known.drilled),
            verification: known.confirmed.map(|last| (last.time, last.tree)),
            damaged: kept.filter_map(Backup::damage).chain(catalog.foreign.values().cloned()).collect(),
            unverified: range.map_or(0, |range| range.unchecked),
            problem: head.and_then(Backup::damage).or_else(|| catalog.hidden_end().cloned()),
            ..Status::default()
        };
    }
}
