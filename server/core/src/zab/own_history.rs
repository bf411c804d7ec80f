//! Decides what a learner keeps of its own history when a leader truncates or replaces it (invariant 19).
//!
//! ZAB compares only zxids, so it takes the history of a standalone server or of another ensemble for an old state of the
//! leader's, and would delete it. The learner therefore also compares trees, and uses what the leader's zxids prove:
//!
//! | the leader lacks | the learner keeps |
//! |---|---|
//! | something that was committed here, or its table of epochs cannot tell | a copy of all its files ([`HistoryToKeep::History`]) |
//! | only transactions that are not known to be committed | those transactions ([`HistoryToKeep::Tail`]) |
//! | nothing | nothing |
//!
//! Two things are not worth keeping: a history without data that a SNAP replaces, and a tail without a write. [`OwnHistory`]
//! decides for a TRUNC, and refuses one that would remove a commit. For a SNAP, the old tree must leave memory before the new one
//! arrives, so [`OutlinedHistory`] decides with an [outline](crate::tree::TreeOutline) of it, which has only
//! what the comparison needs.
//!
//! The transactions of a tentative tree count as committed here, because they cannot be taken out of it. That
//! can only keep more.

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_jute::epochs::{Contains, EpochTable, HistoryPoint};
use zk_jute::txn::{LoggedTxn, Txn};
use zk_jute::{Epoch, OpCode, Zxid};

use super::member::MemberState;
use crate::effect::HistoryToKeep;
use crate::mutants::{mutant, mutate};
use crate::recovery::data_state::Refutation;
use crate::tree::{DataTree, TreeOutline};
use crate::watch::WatchManager;

/// The history of this member before a leader changes it.
#[derive(Debug)]
pub(crate) struct OwnHistory {
    tree: DataTree,
    /// The transactions that are logged, and not in `tree`.
    tail: Vec<Arc<LoggedTxn>>,
    /// Everything up to here is proven to be committed, or in a tentative tree.
    committed: Zxid,
    tentative: bool,
    /// What has shown in an earlier attempt that the leader has another history.
    refuted: Option<Refutation>,
    epochs: EpochTable,
    /// A standalone server may have continued these files with zxids that the ensemble uses too. They may then have writes that
    /// no other member has, so the caller never reduces their copy to a quarantine, which the server may delete.
    may_have_forked: bool,
}

impl OwnHistory {
    pub(crate) fn of(member: &MemberState) -> Self {
        let journal = &member.journal;
        let tail: Vec<_> = journal.history(journal.applied(), journal.appended()).cloned().collect();
        let proven_by_log = committed_in(&tail, member.config.rules.local_sessions);
        Self {
            tree: member.applied_tree(),
            committed: member.known_committed().max(proven_by_log).max(journal.applied()),
            tentative: member.is_tentative(),
            tail,
            refuted: member.data_state.refuted(),
            epochs: journal.epochs().clone(),
            may_have_forked: member.data_state.may_have_forked(),
        }
    }

    /// True if a transaction after `zxid` is committed here.
    pub(crate) fn is_committed_after(&self, zxid: Zxid) -> bool {
        is_before(zxid, self.committed)
    }

    /// Returns what to keep before a TRUNC to `zxid`.
    ///
    /// # Errors
    /// Why the leader may have another history. Only its snapshot can tell.
    pub(crate) fn cut_at(&self, zxid: Zxid) -> Result<Option<HistoryToKeep>, String> {
        if zxid < self.committed {
            return Err(format!(
                "TRUNC to {zxid} would remove committed transactions up to {}",
                self.committed
            ));
        }

        // Normally the digest of the leader's next transaction shows another history. But all trees without data have the
        // same digest, so a truncation that removes all data keeps everything.
        if !self.tree_at(zxid).has_data() {
            let at_end = self.tree_at(self.end());
            if at_end.has_data() {
                return Ok(Some(all_of(at_end.last_processed(), at_end.digest(), None)));
            }
        }

        Ok(self.tail_after(zxid))
    }

    /// Reduces this history to what the comparison with a leader's snapshot needs, and frees its tree. The caller gives up
    /// its own tree first, or each transaction of the tail copies the nodes that it changes.
    pub(crate) fn outlined(self) -> OutlinedHistory {
        let uncommitted = self.tail_after(self.committed);
        let end = self.end();
        let Self { tree, tail, committed: committed_zxid, tentative, refuted, epochs, may_have_forked } =
            self;

        let tree = replayed(tree, tail.iter().take_while(|txn| txn.zxid() <= committed_zxid));
        let at_commit = Arc::new(tree.outline());
        let at_end = if tree.last_processed() == end {
            Arc::clone(&at_commit)
        } else {
            Arc::new(replayed(tree, tail.iter()).outline())
        };

        OutlinedHistory {
            at_commit,
            at_end,
            committed_zxid,
            uncommitted,
            tentative,
            refuted,
            epochs,
            may_have_forked,
        }
    }

    fn end(&self) -> Zxid {
        self.tail.last().map_or(self.tree.last_processed(), |txn| txn.zxid())
    }

    fn tree_at(&self, zxid: Zxid) -> DataTree {
        replayed(self.tree.clone(), self.tail.iter().take_while(|txn| txn.zxid() <= zxid))
    }

    /// Returns the transactions after `zxid`, if a write is among them.
    fn tail_after(&self, zxid: Zxid) -> Option<HistoryToKeep> {
        let after = self.tail.iter().filter(|txn| txn.zxid() > zxid);

        // The transaction of a handover is no write, and neither is a failed request.
        let has_write = after.clone().any(|txn| !matches!(txn.txn, Txn::Error { .. }));
        if !has_write {
            return None;
        }

        let txns = after.map(|txn| (txn.zxid(), txn.bytes.clone())).collect();
        Some(HistoryToKeep::Tail { after: zxid, txns })
    }
}

/// The history of this member while a snapshot replaces it. [`OwnHistory`] explains the fields that both have.
#[derive(Debug)]
pub(crate) struct OutlinedHistory {
    /// The tree at `committed_zxid`.
    at_commit: Arc<TreeOutline>,
    /// The tree at the end of the log.
    at_end: Arc<TreeOutline>,
    committed_zxid: Zxid,
    /// The transactions after `committed_zxid`, if a write is among them.
    pub(crate) uncommitted: Option<HistoryToKeep>,
    tentative: bool,
    refuted: Option<Refutation>,
    epochs: EpochTable,
    pub(crate) may_have_forked: bool,
}

impl OutlinedHistory {
    /// True if the epochs of a leader prove that it has this history, apart from an end that is not known to be committed.
    /// `lacks_after` is set if the leader has none of this member's transactions after that zxid. If the trees differ all the
    /// same, this member's tree has diverged, and its history is no other one.
    pub(crate) fn is_part_of(&self, leaders: &EpochTable, lacks_after: Option<Zxid>) -> bool {
        let Some((last, earlier)) = self.epochs.rows().split_last() else { return false };
        let last_shared = lacks_after.unwrap_or(last.zxid);

        let lacks_only_uncommitted_end =
            last_shared >= self.committed_zxid && last_shared.epoch() == last.zxid.epoch();
        lacks_only_uncommitted_end
            && leaders.contains(HistoryPoint { zxid: last_shared, ..*last }) == Contains::Yes
            && earlier.iter().all(|epoch_end| leaders.lacks_after(*epoch_end).is_none())
    }

    /// Returns what to keep before `snapshot` and the transactions `after` it replace this history. `lacks_after` is set if
    /// the leader has none of this member's transactions after that zxid, and `leaders_epochs` is the table in its SNAP.
    pub(crate) fn replaced_by<'a>(
        &self,
        snapshot: &DataTree,
        after: impl Iterator<Item = &'a Arc<LoggedTxn>>,
        lacks_after: Option<Zxid>,
        leaders_epochs: &EpochTable,
    ) -> Option<HistoryToKeep> {
        let Self { at_commit, at_end, .. } = self;
        if !at_commit.has_data && !at_end.has_data {
            return None;
        }
        let leaders = replayed(snapshot.clone(), after);

        // The leader's tree is no later state of the committed one: no transactions lead from one of its nodes to the leader's,
        // or the trees have no node and no session in common that would show a common beginning.
        let contradiction = at_commit.contradiction(&leaders);
        if contradiction.is_some() || (!at_end.shares_origin(&leaders) && !at_commit.shares_origin(&leaders))
        {
            return Some(self.keep_all(contradiction.map(Arc::from)));
        }

        // The leader's zxids show that it lacks a commit. Trees cannot show each loss: short-lived children change a parent
        // as a deletion does.
        if lacks_after.is_some_and(|zxid| is_before(zxid, self.committed_zxid)) {
            return Some(self.keep_all(Some(self.committed_zxid.to_string().into())));
        }

        // An earlier attempt has shown a difference. Equal digests rule out one in the log, but not one in the fingerprint,
        // which covers more than the digest does.
        let is_equal = at_end.last_processed == leaders.last_processed() && at_end.digest == leaders.digest();
        if self.refuted == Some(Refutation::Fingerprint) || (self.refuted.is_some() && !is_equal) {
            return Some(self.keep_all(None));
        }

        // Trees that fit each other prove nothing, so the files may be the only copy of a write.
        let is_unproven = !is_equal && self.is_beyond_proof(leaders_epochs);
        mutate!(mutant!("unknown_counts_as_contained") => is_unproven = false);
        if is_unproven {
            return Some(self.keep_all(None));
        }

        // The leader has each commit. It may still lack the end of the log.
        let uncommitted = self.uncommitted.as_ref()?;
        if lacks_after.is_some() || at_end.contradiction(&leaders).is_some() {
            return Some(uncommitted.clone());
        }
        None
    }

    /// True if a leader's table of epochs cannot say whether it has the last commit, as after a restore from a snapshot.
    fn is_beyond_proof(&self, leaders: &EpochTable) -> bool {
        // A Java leader sends no table. Each of its snapshots would cost a directory and an alert, so only the trees count there.
        if leaders.rows().is_empty() {
            return false;
        }

        // A zxid with the counter 0 is the start of an epoch. The last commit is then the end of an earlier one.
        let committed = self.epochs.at(self.committed_zxid);
        let last_commit = committed.rows().iter().rfind(|row| row.zxid.counter() != 0);
        last_commit.is_none_or(|point| leaders.contains(*point) == Contains::Unknown)
    }

    /// Keeps all files. `differs_at` is the node or the committed zxid that proves the difference. With such a proof, the caller
    /// takes this member for diverged if `is_part_of` holds.
    fn keep_all(&self, differs_at: Option<Arc<str>>) -> HistoryToKeep {
        // A leader may lack a part of a tentative tree and still have the same history, so that is no proof.
        let proof = if self.tentative { None } else { differs_at };
        all_of(self.at_end.last_processed, self.at_end.digest, proof)
    }
}

/// True if `later` is a transaction after `zxid`. A zxid with counter 0 names no transaction.
pub(crate) fn is_before(zxid: Zxid, later: Zxid) -> bool {
    zxid < later && later.counter() != 0
}

/// Keeps the history that ends at `zxid` with `digest`.
pub(crate) fn all_of(zxid: Zxid, digest: i64, differs_at: Option<Arc<str>>) -> HistoryToKeep {
    // A caller sets `outvoted_ms` if a quorum has another tree from the same transactions. This copy claims no such thing.
    HistoryToKeep::History { name: format!("{:x}-{digest:x}", zxid.0), differs_at, outvoted_ms: None }
}

/// Returns `tree` with those of `txns` applied that it lacks.
fn replayed<'a>(mut tree: DataTree, txns: impl Iterator<Item = &'a Arc<LoggedTxn>>) -> DataTree {
    let mut watches = WatchManager::default();
    for txn in txns {
        if txn.zxid() > tree.last_processed() {
            tree.apply(txn, &mut watches);
        }
    }
    tree
}

/// Returns the last transaction of a log that the log itself proves to be committed.
fn committed_in(log: &[Arc<LoggedTxn>], local_sessions: bool) -> Zxid {
    let last_epoch = log.last().map_or(Epoch::ZERO, |txn| txn.zxid().epoch());
    let mut committed = Zxid::ZERO;
    let mut opened = BTreeMap::new();

    for txn in log {
        let zxid = txn.zxid();
        let session = txn.header.client_id;
        // Only a standalone server writes in epoch 0. A leader commits the earlier epochs before it proposes anything.
        if zxid.epoch() == Epoch::ZERO || zxid.epoch() < last_epoch {
            committed = zxid;
        } else if txn.header.op == OpCode::CreateSession as i32 {
            opened.insert(session, zxid);
        } else if txn.header.op != OpCode::CloseSession as i32 && !local_sessions {
            // A client writes only after its session is committed. The upgrade of a local session does not wait, and a
            // `closeSession` may be an expiry, which no client has sent.
            committed = committed.max(opened.get(&session).copied().unwrap_or(Zxid::ZERO));
        }
    }
    committed
}
