//! Decides which file goes next. No other code chooses a snapshot or a log to remove, and this has no I/O.
//!
//! [`next_step`] takes the first row that has something to give:
//!
//! | | files | when |
//! |---|---|---|
//! | 1 | those of a quarantine that is no only copy | [`Goal::quarantines`] |
//! | 2 | those that the retained snapshots do not need | [`Goal::old_files`] |
//! | 3 | those that an only copy does not need for its last state | [`Goal::quarantines`] |
//! | 4 | the oldest retained snapshots with their logs, down to two | only if that ends [`Goal::urgent`] |
//! | 5 | the same, down to one | only if that ends [`Goal::vital`] |
//!
//! Files go only after the snapshots that stay in their place have been read. Nothing is read while nothing can go.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zk_mutants::mutate;

use crate::log::chain;
use crate::mutants::is_active;
use crate::names::Named;

/// The bytes that are missing on the volume of the snapshots, and on that of the logs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Shortfall {
    pub snapshots: u64,
    pub logs: u64,
}

impl Shortfall {
    pub const NONE: Self = Self { snapshots: 0, logs: 0 };
    /// No removal ends it.
    pub const ENDLESS: Self = Self { snapshots: u64::MAX, logs: u64::MAX };

    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { snapshots: self.snapshots.max(other.snapshots), logs: self.logs.max(other.logs) }
    }

    /// True if `rest` is what remains of this shortfall, and it has ended on a volume.
    const fn has_ended_somewhere(self, rest: Self) -> bool {
        (self.snapshots > 0 && rest.snapshots == 0) || (self.logs > 0 && rest.logs == 0)
    }
}

/// What a purge is to free.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Goal {
    /// `autopurge.snapRetainCount`.
    pub retain: usize,
    /// Each file frees space for both snapshots and logs.
    pub is_one_volume: bool,
    pub old_files: Shortfall,
    pub quarantines: Shortfall,
    /// It is worth the retention.
    pub urgent: Shortfall,
    /// It is worth the last snapshot to which a start could fall back.
    pub vital: Shortfall,
    /// The space is for a leader's snapshot, and [`Self::vital`] is the least that it needs. No file goes if that is out of reach.
    pub is_installation: bool,
}

impl Goal {
    /// All files that so many snapshots do not need.
    pub fn retention(retain: usize) -> Self {
        Self { retain, old_files: Shortfall::ENDLESS, ..Self::default() }
    }

    pub fn is_reached(&self) -> bool {
        [self.old_files, self.quarantines, self.urgent, self.vital] == [Shortfall::NONE; 4]
    }
}

/// What reading a snapshot has shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    Intact,
    Corrupt,
    /// The read has failed. That proves no damage, and the next one may succeed.
    Unreadable,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// The history in use.
    Current,
    /// A quarantine whose transactions a leader has had.
    Covered,
    /// A quarantine that may have the only copy of a write. While its resync is under way, the member may still take it back.
    OnlyCopy { is_resyncing: bool },
}

#[derive(Debug)]
pub(crate) struct History {
    pub purpose: Purpose,
    /// Newest first.
    pub snapshots: Vec<Named>,
    /// Oldest first.
    pub logs: Vec<Named>,
}

/// The files from which a purge may choose. Other retained data is not among them, because only a person deletes it.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub histories: Vec<History>,
    pub lengths: BTreeMap<PathBuf, u64>,
    /// A snapshot without one has not been read.
    pub verdicts: BTreeMap<PathBuf, Verdict>,
}

/// The row by which files go.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Removal {
    OldFiles,
    Quarantine,
    RetainedSnapshots,
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Verify(PathBuf),
    /// In this order, so that a crash in between leaves each snapshot with its logs.
    Remove(Removal, Vec<PathBuf>),
    Wait,
}

#[derive(Clone, Copy)]
struct File<'a> {
    /// The newest snapshot that can need the file has this zxid.
    until: i64,
    path: &'a Path,
    is_log: bool,
}

/// Files that can go, unless the verdict on one of the snapshots `to_read` changes that.
#[derive(Default)]
struct Spare<'a> {
    files: Vec<File<'a>>,
    to_read: Vec<&'a Named>,
}

pub(crate) fn next_step(inventory: &Inventory, goal: &Goal) -> Step {
    let planner = Planner { inventory, goal };
    if goal.is_installation && planner.rest_of(goal.vital, &planner.all_that_can_go()) != Shortfall::NONE {
        return Step::Wait;
    }

    let Some((removal, spare)) = planner.rows().find(|(_, spare)| !spare.files.is_empty()) else {
        return Step::Wait;
    };
    let unread = spare.to_read.iter().find(|it| !inventory.verdicts.contains_key(&it.path));
    mutate!(is_active("purge_trusts_unread_snapshots") => unread = None);
    match unread {
        Some(snapshot) => Step::Verify(snapshot.path.clone()),
        None => Step::Remove(removal, spare.files.iter().map(|file| file.path.to_owned()).collect()),
    }
}

struct Planner<'a> {
    inventory: &'a Inventory,
    goal: &'a Goal,
}

impl<'a> Planner<'a> {
    fn rows(&self) -> impl Iterator<Item = (Removal, Spare<'a>)> {
        let goal = self.goal;
        let histories = |is_wanted: fn(Purpose) -> bool| {
            self.inventory.histories.iter().filter(move |it| is_wanted(it.purpose))
        };
        let current = || histories(|purpose| purpose == Purpose::Current);
        let thinned = move |history| {
            (Removal::Quarantine, self.up_to(goal.quarantines, self.beside_last_state(history)))
        };
        let old_files =
            move |history| (Removal::OldFiles, self.up_to(goal.old_files, self.beside(history, goal.retain)));
        let down_to = move |fewest, shortfall| {
            move |history| (Removal::RetainedSnapshots, self.fewer_snapshots(history, fewest, shortfall))
        };

        histories(|purpose| purpose == Purpose::Covered)
            .map(thinned)
            .chain(current().map(old_files))
            .chain(histories(|purpose| matches!(purpose, Purpose::OnlyCopy { .. })).map(thinned))
            .chain(current().map(down_to(2, goal.urgent)))
            .chain(current().map(down_to(1, goal.vital)))
    }

    fn all_that_can_go(&self) -> Vec<File<'a>> {
        self.inventory.histories.iter().flat_map(|history| self.beside_last_state(history).files).collect()
    }

    fn verdict_of(&self, snapshot: &Named) -> Option<Verdict> {
        self.inventory.verdicts.get(&snapshot.path).copied()
    }

    fn is_corrupt(&self, snapshot: &Named) -> bool {
        self.verdict_of(snapshot) == Some(Verdict::Corrupt)
    }

    /// The snapshots that are intact or unread, newest first.
    fn candidates(&self, history: &'a History) -> impl Iterator<Item = &'a Named> {
        history
            .snapshots
            .iter()
            .filter(|snapshot| self.verdict_of(snapshot).is_none_or(|it| it == Verdict::Intact))
    }

    /// What can go if so many snapshots stay. Nothing, if there are fewer.
    fn beside(&self, history: &'a History, count: usize) -> Spare<'a> {
        let kept: Vec<&Named> = self.candidates(history).take(count).collect();
        let (Some(newest), Some(oldest)) = (kept.first(), kept.last().filter(|_| kept.len() == count)) else {
            return Spare::default();
        };

        // A corrupt snapshot that is newer than each intact one proves how far the history went, which only a start needs to know.
        let keeps_proof = history.purpose != Purpose::OnlyCopy { is_resyncing: false };
        let goes = |snapshot: &&Named| {
            snapshot.zxid < oldest.zxid
                || (self.is_corrupt(snapshot) && (snapshot.zxid < newest.zxid || !keeps_proof))
        };
        let files = oldest_first(
            history.snapshots.iter().filter(goes),
            &history.logs,
            chain::unneeded_after(&history.logs, oldest.zxid).len(),
        );
        Spare { files, to_read: kept }
    }

    /// What can go if the last state must stay loadable, unless a leader has had it.
    fn beside_last_state(&self, history: &'a History) -> Spare<'a> {
        let History { purpose, snapshots, logs } = history;
        let unread_oldest = snapshots.last().filter(|oldest| self.verdict_of(oldest).is_none());
        let may_all_be_corrupt =
            snapshots.iter().all(|snapshot| self.is_corrupt(snapshot) || Some(snapshot) == unread_oldest);

        match purpose {
            Purpose::Covered => {
                Spare { files: oldest_first(snapshots, logs, logs.len()), to_read: Vec::new() }
            }
            // If no load can succeed, a person would salvage the newest snapshot and the logs.
            Purpose::OnlyCopy { .. } if may_all_be_corrupt && snapshots.len() > 1 => Spare {
                files: oldest_first(&snapshots[1..], logs, 0),
                to_read: Vec::from_iter(unread_oldest),
            },
            Purpose::OnlyCopy { .. } | Purpose::Current => self.beside(history, 1),
        }
    }

    /// Keeps as many snapshots as can stay if `shortfall` is to end, and `fewest` at least.
    fn fewer_snapshots(&self, history: &'a History, fewest: usize, shortfall: Shortfall) -> Spare<'a> {
        let helps = |count: &usize| {
            let rest = self.rest_of(shortfall, &self.beside(history, *count).files);
            shortfall.has_ended_somewhere(rest)
                || (is_active("snapshot_goes_for_nothing") && rest != Shortfall::NONE)
        };
        let counts: Vec<usize> = (fewest..=self.candidates(history).take(self.goal.retain).count()).collect();
        counts[..counts.partition_point(helps)]
            .last()
            .map(|count| self.beside(history, *count))
            .unwrap_or_default()
    }

    /// Cuts `spare` after the last file that `shortfall` needs.
    fn up_to(&self, mut shortfall: Shortfall, mut spare: Spare<'a>) -> Spare<'a> {
        let mut needed = 0;
        for (count, file) in (1..).zip(&spare.files) {
            let rest = self.rest_of(shortfall, &[*file]);
            // An empty file frees nothing, but must not outlast the purges.
            if rest != shortfall || shortfall.snapshots.min(shortfall.logs) > 0 {
                (needed, shortfall) = (count, rest);
            }
        }
        spare.files.truncate(needed);
        spare
    }

    /// What is left of `shortfall` when `files` are gone.
    fn rest_of(&self, shortfall: Shortfall, files: &[File<'_>]) -> Shortfall {
        let freed = |is_log: bool| -> u64 {
            let on_volume = files.iter().filter(|file| self.goal.is_one_volume || file.is_log == is_log);
            on_volume.filter_map(|file| self.inventory.lengths.get(file.path)).sum()
        };
        Shortfall {
            snapshots: shortfall.snapshots.saturating_sub(freed(false)),
            logs: shortfall.logs.saturating_sub(freed(true)),
        }
    }
}

/// `snapshots` and the first `log_count` of `logs`, in the order of their removal.
fn oldest_first<'a>(
    snapshots: impl IntoIterator<Item = &'a Named>,
    logs: &'a [Named],
    log_count: usize,
) -> Vec<File<'a>> {
    let snapshots = snapshots.into_iter().map(|snapshot| File {
        until: snapshot.zxid.0,
        path: &snapshot.path,
        is_log: false,
    });
    let ends = logs.iter().skip(1).map(|next| next.zxid.0.saturating_sub(1)).chain([i64::MAX]);
    let logs = logs.iter().zip(ends).take(log_count).map(|(log, until)| File {
        until,
        path: &log.path,
        is_log: true,
    });

    // The sort is stable, so a snapshot goes before the last log that it needs.
    let mut files: Vec<File<'_>> = snapshots.chain(logs).collect();
    files.sort_by_key(|file| file.until);
    files
}
