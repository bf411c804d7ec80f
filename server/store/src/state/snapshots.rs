//! Which snapshots can be relied on, and the *generation* of the history: a number that rises with each recovery, cut and
//! installation, so that work of another thread from before that is dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::mutants::is_active;
use crate::names::snapshot_zxid;
use crate::purge::plan::Verdict;

#[derive(Debug, Default)]
pub(crate) struct KnownSnapshots {
    /// This process wrote or read them completely. One that turns out corrupt later stays here, so that the scrub still finds it.
    verified: BTreeSet<PathBuf>,
    /// A recovery could not use them, although their checksums may fit.
    rejected: BTreeSet<PathBuf>,
    /// What purges have found, and the length of the file. A recovery judges each file itself.
    verdicts: BTreeMap<PathBuf, (Verdict, u64)>,
    /// How often a purge has kept fewer snapshots than it should.
    retention_cuts: u64,
    generation: u64,
    accepted: u64,
}

impl KnownSnapshots {
    /// The work of another thread counts only if this number is the same before and after it.
    pub(crate) const fn generation(&self) -> u64 {
        self.generation
    }

    /// Makes the snapshots and purges that are under way worthless.
    pub(crate) const fn history_changes(&mut self) {
        self.generation += 1;
    }

    pub(crate) fn begin_recovery(&mut self) {
        *self = Self { generation: self.generation + 1, ..Self::default() };
    }

    /// Within a generation, this number rises with each snapshot that is written or read completely.
    pub(crate) const fn accepted(&self) -> u64 {
        self.accepted
    }

    /// `None` if the present purge must read the file, which has this length now.
    pub(crate) fn verdict_of(&self, path: &Path, bytes: u64) -> Option<Verdict> {
        let found =
            self.verdicts.get(path).filter(|(_, length)| *length == bytes).map(|(verdict, _)| *verdict);
        self.is_rejected(path).then_some(Verdict::Corrupt).or(found)
    }

    pub(crate) fn record_verdict(&mut self, path: PathBuf, bytes: u64, verdict: Verdict) {
        self.verdicts.insert(path, (verdict, bytes));
    }

    /// A corrupt file stays so. Each other one may have changed by the next purge.
    pub(crate) fn end_purge(&mut self) {
        self.verdicts
            .retain(|_, (verdict, _)| *verdict == Verdict::Corrupt && !is_active("purge_forgets_corruption"));
    }

    pub(crate) const fn cut_retention(&mut self) {
        self.retention_cuts += 1;
    }

    pub(crate) const fn retention_cuts(&self) -> u64 {
        self.retention_cuts
    }

    pub(crate) fn is_rejected(&self, path: &Path) -> bool {
        self.rejected.contains(path)
    }

    pub(crate) fn newest_verified(&self) -> Option<PathBuf> {
        self.verified.iter().max_by_key(|path| snapshot_zxid(path)).cloned()
    }

    /// The file was written or read completely. It may have replaced a bad one of the same name.
    pub(crate) fn accept(&mut self, path: PathBuf) {
        self.rejected.remove(&path);
        self.verdicts.remove(&path);
        self.verified.insert(path);
        self.accepted += 1;
    }

    pub(crate) fn reject(&mut self, path: PathBuf) {
        self.rejected.insert(path);
    }

    /// The file is about to be removed. If it is rejected, it stays so, because the removal can fail.
    pub(crate) fn give_up(&mut self, path: &Path) {
        self.verified.remove(path);
        self.verdicts.remove(path);
    }

    /// The snapshot of a leader has replaced all others, so no bad one is left.
    pub(crate) fn installed(&mut self, path: PathBuf) {
        self.rejected.clear();
        self.verdicts.clear();
        self.verified.insert(path);
    }
}
