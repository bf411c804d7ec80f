//! What this member knows of its log, in memory: how far it is applied, committed, durable and appended.
//!
//! ```text
//! window_base             applied                durable           appended
//!      |------ window -------|---------------- entries ----------------|
//!                                                   |---- unlogged ----|
//! ```
//!
//! The *window* has the last applied transactions, from which a leader sends a DIFF (upstream's `committedLog`). The *entries*
//! wait to be applied. The disk has not completed the *unlogged* ones yet. `committed` moves independently of `durable`: a
//! quorum of other members can commit what this disk still lacks.
//!
//! The journal guarantees that zxids are contiguous, that `applied <= durable <= appended`, and that `applied <= committed`
//! unless the tree is tentative (invariant 20). For the shared tree, it hands out only what is both committed
//! and logged here (invariant 6). From `replace_history` until `installed` or `reset`, `applied` and
//! `committed` still describe the old tree, and may exceed `durable`.

use std::collections::VecDeque;
use std::sync::Arc;

use zk_jute::Zxid;
use zk_jute::damage::LogGap;
use zk_jute::epochs::EpochTable;
use zk_jute::txn::LoggedTxn;

use super::evicted::Evicted;
use crate::input::LoadedData;
use crate::mutants::{mutant, mutate};
use crate::time::Instant;

/// How many transactions the window keeps while the logs are read for a learner. If more come meanwhile, or they exceed twice the
/// window's weight, the learner gets a snapshot.
const KEPT_MAX: usize = 100_000;

/// An append that is on its way to the disk.
#[derive(Clone, Copy, Debug)]
struct UnloggedAppend {
    zxid: Zxid,
    since: Instant,
    size: TxnSizes,
}

/// What transactions take in the log, and in memory.
#[derive(Clone, Copy, Default, Debug)]
struct TxnSizes {
    bytes: usize,
    weight: usize,
}

impl TxnSizes {
    const fn of(txn: &LoggedTxn) -> Self {
        Self { bytes: txn.bytes.len(), weight: txn.weight() }
    }

    const fn add(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.weight += other.weight;
    }

    const fn remove(&mut self, other: Self) {
        self.bytes -= other.bytes;
        self.weight -= other.weight;
    }
}

/// Bounds of the applied transactions that stay in memory. The last one stays whatever it weighs, unless `txns` is 0.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WindowLimit {
    /// `commitLogCount`.
    pub txns: usize,
    pub weight: usize,
}

/// The *journal*: what the member knows of its log, in memory. [`crate::intake`] bounds its size.
///
/// Its transactions are `applied` to the tree up to one zxid, `appended` up to what was handed to the disk,
/// and `durable` up to the last fsync. Their `bytes` are their size in the log, and their `weight` is their
/// size in memory.
#[derive(Debug)]
pub(crate) struct Journal {
    applied: Zxid,
    committed: Zxid,
    durable: Zxid,
    appended: Zxid,
    /// Transactions after `applied`, up to `appended`.
    entries: VecDeque<Arc<LoggedTxn>>,
    entries_size: TxnSizes,
    /// Those among them that `entries` lacks. See [`Self::evict`].
    evicted: Evicted,
    /// Appends that the disk has not reported yet.
    unlogged: VecDeque<UnloggedAppend>,
    unlogged_size: TxnSizes,
    /// Transactions after `window_base`, up to `applied`, for DIFF.
    window: VecDeque<Arc<LoggedTxn>>,
    window_weight: usize,
    window_base: Zxid,
    /// Where each epoch ends, over all that is appended.
    epochs: EpochTable,
    window_max: WindowLimit,
    /// A learner will need all of `window`, so it may grow to [`KEPT_MAX`] and to twice its weight.
    keeps_window: bool,
    /// True while memory may not equal disk: for example after a failed write or during a synchronization (invariant 10).
    dirty: bool,
}

impl Journal {
    pub(crate) fn new(window_max: WindowLimit) -> Self {
        Self {
            applied: Zxid::ZERO,
            committed: Zxid::ZERO,
            durable: Zxid::ZERO,
            appended: Zxid::ZERO,
            entries: VecDeque::new(),
            entries_size: TxnSizes::default(),
            evicted: Evicted::default(),
            unlogged: VecDeque::new(),
            unlogged_size: TxnSizes::default(),
            window: VecDeque::new(),
            window_weight: 0,
            window_base: Zxid::ZERO,
            epochs: EpochTable::default(),
            window_max,
            keeps_window: false,
            dirty: false,
        }
    }

    /// The window has this weight from the next transaction on.
    pub(crate) const fn resize_window(&mut self, weight: usize) {
        self.window_max.weight = weight;
    }

    /// Last transaction in the tree.
    pub(crate) const fn applied(&self) -> Zxid {
        self.applied
    }

    /// Last transaction known to be committed.
    pub(crate) const fn committed(&self) -> Zxid {
        self.committed
    }

    /// Last transaction known to be fsynced here.
    pub(crate) const fn durable(&self) -> Zxid {
        self.durable
    }

    /// Last transaction taken into the journal. The disk has it, or will get it.
    pub(crate) const fn appended(&self) -> Zxid {
        self.appended
    }

    /// Everything up to `zxid` is committed. A lower zxid than the known one changes nothing.
    pub(crate) fn commit_to(&mut self, zxid: Zxid) {
        self.committed = self.committed.max(zxid);
    }

    /// True while memory may not equal disk: it must be read again before the next role. Evicted transactions count too, because
    /// only the disk has them.
    pub(crate) fn is_dirty(&self) -> bool {
        self.dirty || self.has_evicted()
    }

    /// Memory may differ from disk from now on. The member then reads its disk again before its next role.
    pub(crate) const fn mark_dirty(&mut self) {
        self.dirty = true;
    }

    /// A synchronization has finished: memory equals disk.
    pub(crate) const fn mark_clean(&mut self) {
        self.dirty = false;
    }

    /// The history ends at `zxid`, and all of it is applied.
    #[cfg(test)]
    pub(crate) fn skip_to(&mut self, zxid: Zxid) {
        self.applied = zxid;
        self.committed = zxid;
        self.durable = zxid;
        self.appended = zxid;
    }

    /// Starts again from what was read from disk.
    pub(crate) fn reset(&mut self, loaded: &mut LoadedData) {
        // If an operator allowed logs without a snapshot, they may begin with any transaction.
        let mut applied = loaded.tree.last_processed();
        if applied == Zxid::ZERO
            && let Some(first) = loaded.tail.first()
            && !first.zxid().follows(Zxid::ZERO)
        {
            // The history then counts as applied up to just before that transaction, so that `push` accepts it.
            applied = Zxid(first.zxid().0 - 1);
        }

        *self = Self::new(self.window_max);
        self.applied = applied;
        self.committed = applied;
        self.window_base = applied;
        self.appended = applied;

        // The file `lineage` has the epochs up to the snapshot, and the log has the later ones. But a log that has neither a
        // snapshot nor the beginning of its first epoch proves nothing about the zxids before it.
        let snapshot_zxid = loaded.replayed.from;
        let replayed = loaded.replayed.epochs.rows();
        // `began_ms` is the time of an epoch's first transaction, so it is unknown if the log lacks that one.
        let lacks_beginning = match replayed.first() {
            Some(first_epoch) => first_epoch.began_ms.is_none(),
            None => applied > snapshot_zxid,
        };
        let is_partial = snapshot_zxid == Zxid::ZERO && lacks_beginning;
        let earlier =
            if is_partial { EpochTable::default() } else { loaded.lineage.epochs.at(snapshot_zxid) };
        self.epochs = earlier.rows().iter().chain(replayed).copied().collect();

        for txn in std::mem::take(&mut loaded.tail) {
            self.push(Arc::new(txn));
        }
        assert_eq!(self.appended, loaded.last_logged, "the recovered tail must end at the last logged zxid");
        self.durable = self.appended;
    }

    /// After [`Self::reset`]: of the transactions that the load has applied, only those up to `committed` are known to be
    /// committed.
    pub(crate) const fn replayed(&mut self, committed: Zxid) {
        self.committed = committed;
    }

    /// The history is replaced by a snapshot that ends at `zxid`. The tree follows when the snapshot is durable.
    pub(crate) fn replace_history(&mut self, zxid: Zxid, epochs: &EpochTable) {
        self.entries.clear();
        self.entries_size = TxnSizes::default();
        self.unlogged.clear();
        self.unlogged_size = TxnSizes::default();
        self.window.clear();
        self.window_weight = 0;

        self.epochs = epochs.at(zxid);
        self.window_base = zxid;
        self.appended = zxid;
        // The snapshot is not on disk yet, so `durable` must not rise before `installed`. Nor may it exceed `appended`.
        self.durable = self.durable.min(zxid);
        self.dirty = true;
    }

    /// After [`Self::replace_history`]: removes the oldest transactions up to `until`, and at most `max_count` of them. The
    /// caller applies them to the snapshot, to save memory. They need not be logged, because the snapshot will have them. But the
    /// caller must know that `until` is committed for good: no TRUNC can undo a snapshot.
    pub(crate) fn take_from_snapshot_tail(&mut self, until: Zxid, max_count: usize) -> Vec<Arc<LoggedTxn>> {
        let count = self.entries.iter().take(max_count).take_while(|txn| txn.zxid() <= until).count();
        let taken: Vec<_> = self.entries.drain(..count).collect();
        for txn in &taken {
            self.entries_size.remove(TxnSizes::of(txn));
            self.window_base = txn.zxid();
        }
        taken
    }

    /// The snapshot at `zxid` is durable and in memory, and the log that came with it is durable up to `end`.
    pub(crate) fn installed(&mut self, zxid: Zxid, end: Zxid) {
        self.durable = end;
        self.applied = zxid;
        self.committed = zxid;
        self.window.clear();
        self.window_weight = 0;
        self.window_base = zxid;
    }

    /// Takes in one transaction that is being appended.
    ///
    /// # Panics
    /// If it does not follow what is there: a gap must be found by [`Self::accepts`] before.
    pub(crate) fn push(&mut self, txn: Arc<LoggedTxn>) {
        assert!(self.accepts(txn.header.zxid), "{} does not follow {}", txn.header.zxid, self.appended);
        self.appended = txn.header.zxid;
        self.epochs.note(self.appended, txn.header.time);
        self.entries_size.add(TxnSizes::of(&txn));
        self.entries.push_back(txn);
    }

    /// `txn` was handed to the disk at `now`.
    pub(crate) fn handed_over(&mut self, txn: &LoggedTxn, now: Instant) {
        let size = TxnSizes::of(txn);
        self.unlogged_size.add(size);
        self.unlogged.push_back(UnloggedAppend { zxid: txn.header.zxid, since: now, size });
    }

    /// The disk reports everything up to `zxid` as fsynced.
    pub(crate) fn logged(&mut self, zxid: Zxid) {
        self.durable = self.durable.max(zxid).min(self.appended);
        while let Some(logged) = self.unlogged.pop_front_if(|oldest| oldest.zxid <= zxid) {
            self.unlogged_size.remove(logged.size);
        }
    }

    /// Since when the disk has had the oldest append that it has not completed.
    pub(crate) fn unlogged_since(&self) -> Option<Instant> {
        self.unlogged.front().map(|oldest| oldest.since)
    }

    /// Since when the disk has had `zxid`, if it has not completed that append.
    pub(crate) fn handed_over_at(&self, zxid: Zxid) -> Option<Instant> {
        let at = self.unlogged.binary_search_by_key(&zxid, |unlogged| unlogged.zxid).ok()?;
        Some(self.unlogged[at].since)
    }

    /// Appends that the disk has not completed.
    pub(crate) fn unlogged_count(&self) -> usize {
        self.unlogged.len()
    }

    pub(crate) const fn unlogged_bytes(&self) -> usize {
        self.unlogged_size.bytes
    }

    pub(crate) const fn unlogged_weight(&self) -> usize {
        self.unlogged_size.weight
    }

    /// True if `zxid` may be appended next.
    pub(crate) fn accepts(&self, zxid: Zxid) -> bool {
        zxid.follows(self.appended)
    }

    /// Drops everything after `zxid`, which must not be below what is applied.
    pub(crate) fn truncate(&mut self, zxid: Zxid) {
        assert!(zxid >= self.applied, "cannot cut {zxid}, below applied {}", self.applied);

        while let Some(cut) = self.entries.pop_back_if(|newest| newest.header.zxid > zxid) {
            self.entries_size.remove(TxnSizes::of(&cut));
        }
        while let Some(cut) = self.unlogged.pop_back_if(|newest| newest.zxid > zxid) {
            self.unlogged_size.remove(cut.size);
        }

        self.appended = self.entries.back().map_or(self.applied, |txn| txn.header.zxid);
        self.epochs = self.epochs.at(self.appended);
        self.durable = self.durable.min(self.appended);
        self.committed = self.committed.min(self.appended);
        self.dirty = true;
    }

    /// The zxid of the first transaction that is logged or being logged and not yet committed.
    pub(crate) fn next_uncommitted_zxid(&self) -> Option<Zxid> {
        let in_memory = self.next_uncommitted_in_memory().map(|txn| txn.zxid());
        in_memory.into_iter().chain(self.evicted.between(self.committed, self.appended).next()).min()
    }

    /// That transaction, unless it is evicted.
    pub(crate) fn next_uncommitted(&self) -> Option<&Arc<LoggedTxn>> {
        let in_memory = self.next_uncommitted_in_memory()?;
        self.evicted.between(self.committed, in_memory.zxid()).next().is_none().then_some(in_memory)
    }

    fn next_uncommitted_in_memory(&self) -> Option<&Arc<LoggedTxn>> {
        let first = self.entries.front()?.header.zxid;
        // Within one epoch, zxids have no gaps, so the index needs no search.
        let at = if first.epoch() == self.appended.epoch() && self.evicted.is_empty() {
            usize::try_from(self.committed.0.saturating_sub(first.0) + 1).unwrap_or(0)
        } else {
            self.entries.partition_point(|txn| txn.header.zxid <= self.committed)
        };
        self.entries.get(at)
    }

    /// Returns the transaction `zxid`, if it is appended and not applied.
    pub(crate) fn get(&self, zxid: Zxid) -> Option<&Arc<LoggedTxn>> {
        let at = self.entries.partition_point(|txn| txn.header.zxid < zxid);
        self.entries.get(at).filter(|txn| txn.header.zxid == zxid)
    }

    /// Drops the durable transaction `zxid` from memory. It is not applicable until [`Self::restore`]. Calls come in the order of the log.
    ///
    /// A learner does that if its leader sends more than fits into memory before the commit, as a Java leader or a long DIFF may.
    pub(crate) fn evict(&mut self, zxid: Zxid) {
        assert!(zxid <= self.durable, "{zxid} must be in the log to leave memory");
        let Ok(at) = self.entries.binary_search_by_key(&zxid, |txn| txn.zxid()) else { return };
        let Some(txn) = self.entries.remove(at) else { return };
        self.entries_size.remove(TxnSizes::of(&txn));
        self.evicted.push(zxid);
    }

    /// Takes the oldest evicted transactions back from `logged`, which is a part of the log.
    pub(crate) fn restore(&mut self, logged: Vec<LoggedTxn>) {
        for txn in logged.into_iter().filter(|txn| self.evicted.take_first(txn.zxid())) {
            self.entries_size.add(TxnSizes::of(&txn));
            self.entries.push_back(Arc::new(txn));
        }
        // This merges two sorted runs, in linear time.
        self.entries.make_contiguous().sort_by_key(|txn| txn.zxid());
    }

    pub(crate) fn has_evicted(&self) -> bool {
        !self.evicted.is_empty()
    }

    /// Returns what must be read back from the log if the next transaction to apply was evicted: all up to the last committed
    /// and evicted one of its epoch.
    pub(crate) fn lacks(&self) -> Option<LogGap> {
        let first = self.evicted.first().filter(|first| self.next_due() == Some(*first))?;
        let after = Zxid(first.0 - 1);

        // Zxids are consecutive only within an epoch, so only there does a range say exactly which transactions are wanted.
        let end_of_epoch = Zxid::new(first.epoch(), u32::MAX);
        let until = self.evicted.between(after, self.committed.min(end_of_epoch)).next_back()?;
        Some(LogGap { after, until })
    }

    /// True if a transaction is both committed and durable here, and not applied.
    pub(crate) fn is_behind(&self) -> bool {
        self.next_due().is_some()
    }

    /// True if the oldest of those transactions is in memory.
    pub(crate) fn has_applicable(&self) -> bool {
        self.next_applicable().is_some()
    }

    /// Returns the next transaction to apply, unless it is evicted.
    pub(crate) fn next_applicable(&self) -> Option<&Arc<LoggedTxn>> {
        self.entries.front().filter(|txn| self.next_due() == Some(txn.zxid()))
    }

    /// Returns the oldest unapplied transaction, if it is both committed and durable here (invariant 6).
    fn next_due(&self) -> Option<Zxid> {
        let limit = self.committed.min(self.durable);
        mutate!(mutant!("commit_unlogged") => limit = self.committed);
        let in_memory = self.entries.front().map(|txn| txn.zxid());
        in_memory.into_iter().chain(self.evicted.first()).min().filter(|oldest| *oldest <= limit)
    }

    /// Moves the next applicable transaction into the window, and returns it. The caller must apply it.
    pub(crate) fn take_applicable(&mut self) -> Option<Arc<LoggedTxn>> {
        self.next_applicable()?;
        let txn = self.entries.pop_front()?;
        self.applied = txn.header.zxid;
        self.entries_size.remove(TxnSizes::of(&txn));

        self.window_weight += txn.weight();
        self.window.push_back(Arc::clone(&txn));
        self.trim_window();
        Some(txn)
    }

    /// Drops the oldest transactions until the window is within its limits.
    fn trim_window(&mut self) {
        let mut limit = self.window_max;
        if self.keeps_window {
            limit.txns = limit.txns.max(KEPT_MAX);
            limit.weight *= 2;
        }

        while (self.window.len() > limit.txns || (self.window.len() > 1 && self.window_weight > limit.weight))
            && let Some(oldest) = self.window.pop_front()
        {
            self.window_weight -= oldest.weight();
            self.window_base = oldest.header.zxid;
        }
    }

    pub(crate) const fn epochs(&self) -> &EpochTable {
        &self.epochs
    }

    /// Sets whether a learner will need the transactions that are in memory now.
    pub(crate) const fn keep_window(&mut self, keeps: bool) {
        self.keeps_window = keeps;
    }

    /// The zxid after which the history in memory has no gap. With an empty window that is the last applied zxid, and
    /// never a placeholder such as 0, which would promise a DIFF from any zxid (ZOOKEEPER-3526, 4352).
    pub(crate) fn history_base(&self) -> Zxid {
        if mutant!("placeholder_range") {
            return Zxid::ZERO;
        }
        self.window_base
    }

    /// Transactions after `after` up to and including `until`, oldest first. Those up to `history_base` are missing, and so
    /// are the evicted ones.
    pub(crate) fn history(&self, after: Zxid, until: Zxid) -> impl Iterator<Item = &Arc<LoggedTxn>> {
        let window_at = self.window.partition_point(|txn| txn.header.zxid <= after);
        let entries_at = self.entries.partition_point(|txn| txn.header.zxid <= after);
        self.window
            .range(window_at..)
            .chain(self.entries.range(entries_at..))
            .take_while(move |txn| txn.header.zxid <= until)
    }

    /// The [`Self::history`] that the tree lacks.
    pub(crate) fn unapplied(&self) -> impl Iterator<Item = &Arc<LoggedTxn>> {
        self.history(self.applied(), self.appended())
    }

    /// The zxids of [`Self::history`], with those of the evicted transactions.
    pub(crate) fn zxids(&self, after: Zxid, until: Zxid) -> Vec<Zxid> {
        let in_memory = self.history(after, until).map(|txn| txn.zxid());
        let mut zxids: Vec<Zxid> = in_memory.chain(self.evicted.between(after, until)).collect();
        zxids.sort();
        zxids
    }

    /// The last zxid of the history in memory that is not after `zxid`: one of a transaction, or else `history_base`, even if
    /// that is after `zxid`.
    pub(crate) fn last_not_after(&self, zxid: Zxid) -> Zxid {
        let at = self.entries.partition_point(|txn| txn.header.zxid <= zxid);
        if at > 0 {
            return self.entries[at - 1].header.zxid;
        }
        let at = self.window.partition_point(|txn| txn.header.zxid <= zxid);
        if at > 0 { self.window[at - 1].header.zxid } else { self.window_base }
    }

    /// True if a transaction is appended and not yet applied.
    pub(crate) fn has_unapplied(&self) -> bool {
        !self.entries.is_empty() || self.has_evicted()
    }

    /// Bytes of the transactions that are appended and not applied.
    pub(crate) const fn unapplied_bytes(&self) -> usize {
        self.entries_size.bytes
    }

    pub(crate) const fn unapplied_weight(&self) -> usize {
        self.entries_size.weight
    }
}
