//! What this member writes to the file `lineage`.
//!
//! The file has five things that the logs and snapshots cannot show:
//!
//! - The name of the history, and the voters with which it has served: see [`super::history`].
//! - The summaries for which the member has withheld its vote. A restart must not end that wait.
//! - The table of epochs says whether the history contains a transaction, also one from before the snapshot
//!   with which a load begins.
//! - No crash puts a voter below its match zxid, so one with less was restored to an older state. A restore
//!   sets that voter's own file back too. It learns of its loss from the files of the other members, which
//!   tell it its match zxid in an election.
//! - A load compares the fingerprints of the last snapshots to find one that has changed on disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_jute::epochs::{EpochTable, Fingerprint, Lineage};
use zk_jute::history::{HistoryRecord, Place, VoterSet};
use zk_jute::{ServerId, Zxid};

use crate::config::QuorumVerifier;
use crate::recovery::history_summary::Summary;
use crate::time::Instant;
use crate::tree::DataTree;

/// The file has the fingerprints of three snapshots, which is the least that a purge keeps.
const SNAPSHOTS_MAX: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct LineageTracker {
    /// See [`Lineage::match_zxids`].
    match_zxids: BTreeMap<ServerId, Zxid>,
    /// See [`Lineage::has_other_voters`].
    has_other_voters: bool,
    /// See [`Lineage::is_detached`].
    is_detached: bool,
    record: HistoryRecord,
    /// See [`Lineage::heard`].
    heard: BTreeMap<ServerId, Vec<i64>>,
    snapshots: BTreeMap<Zxid, Fingerprint>,
    /// See [`Self::record_changed_snapshot`].
    wrong_before: Zxid,
    /// What was last loaded or handed out by `take_due`, which compares with it. It is empty after `forget_history`, whatever the
    /// file has, so the next `take_due` that is due writes the file again.
    written: Arc<Lineage>,
    next_write: Instant,
}

impl LineageTracker {
    /// `listed` are the voters with which the member has started.
    pub(super) fn loaded(&mut self, lineage: &Lineage, listed: VoterSet) {
        self.record = lineage.record.clone();
        if lineage.is_detached {
            (self.record.voter_sets, self.record.place) = (Vec::new(), Place::default());
        } else if self.record.voter_sets.is_empty() && !lineage.match_zxids.is_empty() {
            // A file without a record still has the ids of the last voters, but not their weights.
            let voters = lineage.match_zxids.keys();
            let is_same = voters.clone().eq(listed.voters.keys());
            self.record.add_voters(if is_same { listed } else { VoterSet::majority_of(voters.copied()) });
        }

        self.heard = lineage.heard.clone();
        self.match_zxids = lineage.match_zxids.clone();
        self.has_other_voters = lineage.has_other_voters;
        self.is_detached = lineage.is_detached;
        self.snapshots = lineage.snapshots.clone();
        self.written = Arc::new(lineage.clone());
        self.wrong_before = Zxid::ZERO;
    }

    /// Call it when the installation of a snapshot is durable, which has replaced the file and removed all other snapshots.
    /// Either `record_snapshot` with the installed tree or `loaded` must follow, or the next write drops that tree's fingerprint.
    /// The match zxids stay, because they are about the voters' logs.
    pub(super) fn forget_history(&mut self) {
        self.written = Arc::default();
        self.snapshots.clear();
        self.wrong_before = Zxid::ZERO;
    }

    /// Records that the loaded snapshot does not have its stored fingerprint. Only the tree at `log_end` can be right then, if
    /// the log has replaced the wrong nodes.
    pub(super) const fn record_changed_snapshot(&mut self, log_end: Zxid) {
        self.wrong_before = log_end;
    }

    /// True if the tree at the zxid `applied` may still have wrong nodes from a changed snapshot. The member keeps that tree. But
    /// if its log gives a later tree that fits the logged digests, a learner that needs a snapshot gets that one instead, once it
    /// is committed (`repaired_tree`).
    pub(super) fn may_be_wrong(&self, applied: Zxid) -> bool {
        applied < self.wrong_before
    }

    /// Returns the content of the file for the installation of a leader's `tree_snapshot`, which writes both. It changes nothing
    /// here, because the installation may fail. The installation removes the old logs, so only this file will have the `epochs`
    /// up to the snapshot.
    pub(crate) fn for_installation(&self, tree_snapshot: &DataTree, epochs: &EpochTable) -> Arc<Lineage> {
        let mut installed = Self::default();
        installed.record_snapshot(tree_snapshot);
        let epochs = epochs.at(tree_snapshot.last_processed());
        Arc::new(Lineage { snapshots: installed.snapshots, ..self.lineage(epochs) })
    }

    fn lineage(&self, epochs: EpochTable) -> Lineage {
        let (match_zxids, snapshots) = (self.match_zxids.clone(), self.snapshots.clone());
        Lineage {
            epochs,
            match_zxids,
            snapshots,
            has_other_voters: self.has_other_voters,
            is_detached: self.is_detached,
            record: self.record.clone(),
            heard: self.heard.clone(),
        }
    }

    /// Takes the match zxids that a leader names. A voter that it does not name keeps its earlier one, or gets zero. A member
    /// that is no voter in `quorum` has none.
    pub(super) fn record_match_zxids(
        &mut self,
        match_zxids: impl IntoIterator<Item = (ServerId, Zxid)>,
        quorum: &QuorumVerifier,
    ) {
        self.match_zxids.extend(match_zxids);
        let known = |voter| self.match_zxids.get(&voter).copied().unwrap_or(Zxid::ZERO);
        self.match_zxids = quorum.voters().into_iter().map(|voter| (voter, known(voter))).collect();
    }

    pub(crate) const fn record(&self) -> &HistoryRecord {
        &self.record
    }

    /// The member `me` has this record from a leader, or as a leader.
    pub(super) fn set_record(&mut self, record: HistoryRecord, me: ServerId) {
        self.has_other_voters =
            record.voter_sets.iter().flat_map(|it| it.voters.keys()).any(|voter| *voter != me);
        self.is_detached = false;
        self.record = record;
    }

    pub(crate) fn heard(&self) -> impl Iterator<Item = (ServerId, Summary)> {
        self.heard
            .iter()
            .filter_map(|(member, numbers)| Some((*member, Summary::from_numbers(numbers.iter().copied())?)))
    }

    pub(crate) fn set_heard<'a>(&mut self, summaries: impl IntoIterator<Item = (ServerId, &'a Summary)>) {
        self.heard = summaries.into_iter().map(|(member, summary)| (member, summary.to_numbers())).collect();
    }

    /// Takes the name from the record of a member with the same history, and the voters too if it knows none.
    pub(crate) fn take_name(&mut self, other: &HistoryRecord) {
        (self.record.branches, self.record.is_pending) = (other.branches.clone(), other.is_pending);
        if self.record.voter_sets.is_empty() {
            self.record.voter_sets.clone_from(&other.voter_sets);
        }
    }

    /// A standalone server begins a branch, which serves at once.
    pub(super) fn branch_alone(&mut self, id: u64, last: Zxid) {
        self.heard.clear();
        self.record.branch(id, last);
        self.record.serves();
    }

    /// Returns the content of the file with the present record, unless the file has that. The tables stay as they are, because the
    /// member does not know between two roles how much of its log is committed.
    pub(super) fn take_changed_record(&mut self) -> Option<Arc<Lineage>> {
        if !self.has_unwritten_record() {
            return None;
        }
        self.written = Arc::new(self.lineage(self.written.epochs.clone()));
        Some(Arc::clone(&self.written))
    }

    pub(super) fn has_unwritten_record(&self) -> bool {
        self.record != self.written.record || self.heard != self.written.heard
    }

    pub(crate) const fn is_detached(&self) -> bool {
        self.is_detached
    }

    pub(crate) const fn has_other_voters(&self) -> bool {
        self.has_other_voters
    }

    /// Returns the match zxid of `voter`, or zero. It is capped at `own_log_end`, so that a voter which has all that this member
    /// has is never below it.
    pub(crate) fn match_zxid_of(&self, voter: ServerId, own_log_end: Zxid) -> Zxid {
        let Some(&match_zxid) = self.match_zxids.get(&voter) else { return Zxid::ZERO };
        let capped = own_log_end.min(match_zxid);

        // A zxid with the counter 0 names the start of an epoch, and no transaction that the voter's log would have to contain.
        if capped.counter() == 0 { Zxid::ZERO } else { capped }
    }

    /// Records the fingerprint of a snapshot that this member writes.
    pub(super) fn record_snapshot(&mut self, snapshot: &DataTree) {
        // A new server writes an empty `snapshot.0`, and users restore a backup by copying it to that name. With a fingerprint
        // for the zxid 0, such a file could be taken for a changed snapshot.
        let zxid = snapshot.last_processed();
        if let Some(fingerprint) = snapshot.fingerprint()
            && zxid > Zxid::ZERO
        {
            self.snapshots.insert(zxid, fingerprint);
        }

        while self.snapshots.len() > SNAPSHOTS_MAX {
            self.snapshots.pop_first();
        }
    }

    pub(super) fn snapshot_at(&self, zxid: Zxid) -> Option<Fingerprint> {
        self.snapshots.get(&zxid).copied()
    }

    /// Returns the new content of the file, which the caller must write. `None` if nothing has changed, or no write is due.
    ///
    /// The last zxid and the match zxids move with each commit, so they are written at most once in a tick. A new epoch or
    /// snapshot does not wait for that. A load replays nothing from before its snapshot, so the file must have those epochs by
    /// the time that the snapshot exists.
    pub(super) fn take_due(
        &mut self,
        epochs: EpochTable,
        now: Instant,
        tick_ms: u64,
    ) -> Option<Arc<Lineage>> {
        let lineage = self.lineage(epochs);
        let is_urgent = last_epoch_began(&lineage) != last_epoch_began(&self.written)
            || lineage.snapshots != self.written.snapshots
            || self.has_unwritten_record();
        let is_due = is_urgent || self.next_write <= now;
        if !is_due || lineage == *self.written {
            return None;
        }

        self.written = Arc::new(lineage);
        self.next_write = now.plus_ms(tick_ms);
        Some(Arc::clone(&self.written))
    }
}

/// The time of the first transaction of the last epoch. Unlike the last zxid, it stays the same during an epoch, so a change
/// shows a new one. `None` if the epoch has no transaction yet, or the member got its beginning only within a snapshot.
fn last_epoch_began(lineage: &Lineage) -> Option<i64> {
    lineage.epochs.rows().last()?.began_ms
}
