//! How far a member trusts its own data. That decides whether it may vote, lead, serve or send a snapshot.
//!
//! [`DataState`] answers two questions, which are independent of each other:
//!
//! - **Do the files have all that the member has acknowledged?** The store says that at each load, as a [`HistoryState`]. If they may
//!   not, the member does not vote with its own log: see [`VotingRule`] and [`super::voting`].
//! - **Is the tree the same as that of the others?** If a digest differs, the member suspects divergence. It then still votes, but it
//!   serves no client and writes no snapshot until a leader has compared the trees: see [`super::tree_comparison`].

use std::sync::Arc;

use zk_jute::damage::{HistoryState, LogPosition, QuarantinedData, UnverifiedHistory};
use zk_jute::{Epoch, Zxid};

use super::divergence::SuspectedDivergence;
use crate::input::LoadedData;
use crate::mutants::{mutant, mutate};
use crate::tree::DataTree;

/// What has proven that a leader has another history than this member. It decides which of its files the member keeps when it
/// takes that leader's snapshot. The later variant is the stronger proof.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Refutation {
    /// A TRUNC or the digest of a transaction. The member keeps a copy of its files, unless both histories turn out to end with
    /// the same zxid and digest.
    Log,
    /// The comparison of the trees by their fingerprints. Equal digests do not rule
    /// out such a difference, so the member keeps a copy of its files in any case.
    Fingerprint,
}

/// For whom a member may vote.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum VotingRule {
    /// It votes with its own history, and may lead.
    #[default]
    Own,
    /// It is a *recovering voter*: it has lost data that it may have acknowledged, up to this *required
    /// position*. So it votes only for another member, whose log [covers](zk_jute::damage::covers) that
    /// position.
    Requires(LogPosition),
    /// It does not vote, because it cannot tell what it has acknowledged.
    Abstains,
}

impl VotingRule {
    /// The rule that the files alone allow.
    fn before_replies(history: HistoryState) -> Self {
        match history {
            HistoryState::Intact => Self::Own,
            // The files are quarantined, but the member knows what it had acknowledged.
            HistoryState::AwaitsResync(last_acked) => {
                let rule = Self::Requires(last_acked);
                mutate!(mutant!("damaged_members_do_not_vote") => rule = Self::Abstains);
                mutate!(mutant!("damaged_members_vote_for_any") => rule = Self::Requires(LogPosition::default()));
                rule
            }
            // The files may lack acknowledged writes, or there are none.
            HistoryState::Unverified(_) | HistoryState::Blank => Self::Abstains,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct DataState {
    history: HistoryState,
    /// At first, what `history` allows. `crate::peer` changes it when the other voters have said how much data they have.
    voting_rule: VotingRule,
    /// See [`Self::bound_acknowledgements`].
    acknowledged_at_most: Option<LogPosition>,
    /// See [`Self::require_epoch_above`].
    decided_floor: Option<Epoch>,
    /// See [`Self::raise_epoch_floor`].
    heard_floor: Epoch,
    quarantined: QuarantinedData,
    fence: Option<Arc<str>>,
    suspected_divergence: Option<SuspectedDivergence>,
    /// A person has said that this tree counts: see [`crate::admin_actions::AdminAction::Trust`].
    trusted: bool,
    /// The tree came from a leader whose own tree was unproven, so it is no second opinion on that tree.
    is_copy: bool,
    /// The zxid at which the tree was last compared with others: see [`Self::clear_suspicion`].
    compared: Option<Zxid>,
    /// This process has had a role that compared its tree with others.
    was_compared: bool,
    needs_snapshot: bool,
    refuted: Option<Refutation>,
}

impl DataState {
    /// Takes over what the store has found on disk.
    pub(crate) fn loaded(&mut self, loaded: &mut LoadedData) {
        self.history = loaded.history;
        self.quarantined = loaded.quarantined;
        self.is_copy = loaded.is_copy;
        self.voting_rule = VotingRule::before_replies(loaded.history);

        let fence = loaded.fence.take();
        mutate!(mutant!("fence_forgotten") => fence = None);
        self.fence = fence;

        // The load finds a contradiction with the own files again. But a dispute with another member is on no disk, so it stays until
        // a comparison ends it, or the member has no files left to suspect.
        if self.no_history() || self.contradicts_log() {
            self.suspected_divergence = None;
        }
        self.compared = None;
    }

    /// The member has a leader's history, or knows that no voter has more than its own.
    pub(crate) const fn become_intact(&mut self) {
        self.history = HistoryState::Intact;
        self.voting_rule = VotingRule::Own;
    }

    pub(crate) const fn voting_rule(&self) -> VotingRule {
        self.voting_rule
    }

    /// Sets the rule. Panics if that gives `Own` to a history that is not intact.
    pub(crate) fn restrict(&mut self, voting_rule: VotingRule) {
        assert!(
            voting_rule != VotingRule::Own || self.history == HistoryState::Intact,
            "{:?} may not vote",
            self.history
        );
        self.voting_rule = voting_rule;
    }

    /// Records the epoch and the last logged zxid of an established leader that has begun to send its snapshot.
    ///
    /// A member that has lost its data does not know what it has acknowledged. But a quorum of other voters has confirmed
    /// this leader, so the leader's log has each committed transaction. If the transfer breaks off, the member can therefore
    /// vote for any candidate that has this much. The bound is only in memory: after a restart, the member waits again.
    pub(crate) fn bound_acknowledgements(&mut self, leaders_log: LogPosition) {
        self.acknowledged_at_most = self.acknowledged_at_most.max(Some(leaders_log));
    }

    /// Takes a bound from the operator, for a member with a new disk. The operator has seen that the member acknowledged nothing
    /// later on its old disk. The bound of an interrupted snapshot holds too, so the lower one counts.
    pub(crate) fn lower_acknowledgement_bound(&mut self, bound: LogPosition) {
        self.acknowledged_at_most = Some(self.acknowledged_at_most.map_or(bound, |known| known.min(bound)));
    }

    /// Records a [decision](zk_jute::history::Branch): the member asks for a branch and for an epoch above `floor`, as a leader and in
    /// FOLLOWERINFO. The first floor stays, so that the
    /// attempts of one recovery do not raise it again and again.
    ///
    /// The floor is no accepted epoch. A Java leader that serves without this member holds no new election for it, so the member
    /// could never join if it had promised that epoch.
    pub(crate) fn require_epoch_above(&mut self, floor: Epoch) {
        self.decided_floor.get_or_insert(floor);
    }

    /// Makes the member ask for an epoch above one that another voter has named.
    pub(crate) fn raise_epoch_floor(&mut self, floor: Epoch) {
        self.heard_floor = self.heard_floor.max(floor);
    }

    pub(crate) fn epoch_floor(&self) -> Epoch {
        self.heard_floor.max(self.decided_floor.unwrap_or_default())
    }

    pub(crate) const fn has_decision(&self) -> bool {
        self.decided_floor.is_some()
    }

    /// The member has entered an epoch. It acknowledges new transactions now, so its bound no longer holds.
    pub(crate) const fn epoch_entered(&mut self) {
        self.acknowledged_at_most = None;
        self.decided_floor = None;
        self.heard_floor = Epoch::ZERO;
    }

    /// The rule of a member that may have acknowledged more than it has, until it has heard enough voters.
    pub(crate) fn voting_rule_while_waiting(&self) -> VotingRule {
        let recorded = self.unverified().and_then(|unverified| unverified.at_most);
        recorded.or(self.acknowledged_at_most).map_or(VotingRule::Abstains, VotingRule::Requires)
    }

    /// True if the member has neither files nor a record of what it has acknowledged.
    pub(crate) const fn is_blank(&self) -> bool {
        matches!(self.history, HistoryState::Blank)
    }

    pub(crate) const fn awaits_resync(&self) -> bool {
        matches!(self.history, HistoryState::AwaitsResync(_))
    }

    /// The position that a member without files requires by its own hard state. A bound from a leader says nothing about the lost
    /// files, so other members must not take it for data that this member has. Call it only if `no_history` holds: with
    /// unverified files, it could return such a bound.
    pub(crate) const fn recorded_requirement(&self) -> Option<LogPosition> {
        if self.is_blank() { None } else { self.required_position() }
    }

    /// True if the member has no files to vote with, not even an empty history.
    pub(crate) const fn no_history(&self) -> bool {
        self.history.is_missing()
    }

    pub(crate) const fn unverified(&self) -> Option<UnverifiedHistory> {
        if let HistoryState::Unverified(unverified) = self.history { Some(unverified) } else { None }
    }

    /// The position that a candidate must have, if the member votes under [`VotingRule::Requires`].
    pub(crate) const fn required_position(&self) -> Option<LogPosition> {
        if let VotingRule::Requires(position) = self.voting_rule { Some(position) } else { None }
    }

    /// The part of the required position that is known to be committed. The member gives up the rest if half of an even number of
    /// voters lack it: each quorum has one of them, so no quorum has logged it. A member that still has its files gives up
    /// nothing, and returns the whole required zxid.
    pub(crate) fn required_commit(&self) -> Zxid {
        let Some(quarantined) = self.quarantined() else {
            let (_, required_zxid) = self.required_position().unwrap_or_default();
            return required_zxid;
        };

        let committed = quarantined.committed.zxid;
        mutate!(mutant!("recovering_voter_forgets_its_commits") => committed = Zxid::ZERO);
        committed
    }

    /// What the last load has said about quarantined files. `Some` for each member without a history, also if it has quarantined
    /// nothing.
    pub(crate) fn quarantined(&self) -> Option<QuarantinedData> {
        self.no_history().then_some(self.quarantined)
    }

    /// The reason of an operator's fence, as durable on disk.
    pub(crate) const fn fence(&self) -> Option<&Arc<str>> {
        self.fence.as_ref()
    }

    pub(crate) fn found_fence(&mut self, fence: Option<Arc<str>>) {
        self.fence = fence;
    }

    /// A member that suspects divergence serves no client, and writes no snapshot.
    pub(crate) const fn suspected_divergence(&self) -> Option<SuspectedDivergence> {
        self.suspected_divergence
    }

    /// Returns true if the member had no suspicion before.
    pub(crate) const fn suspect_divergence(&mut self, suspected_divergence: SuspectedDivergence) -> bool {
        self.suspected_divergence.replace(suspected_divergence).is_none()
    }

    /// True if the tree lacks the last digest in the own log, or the fingerprint of the own snapshot.
    pub(crate) const fn contradicts_log(&self) -> bool {
        matches!(
            self.suspected_divergence,
            Some(SuspectedDivergence::ContradictsLog(_) | SuspectedDivergence::SnapshotChanged(_))
        )
    }

    /// The *objection* of the own files to `tree`: it lacks the last digest in the log, or the snapshot that
    /// it was loaded from no longer has the fingerprint with which it was written. A later digest that fits
    /// clears a wrong earlier one. It does not clear a changed snapshot, because digests do not cover ACLs.
    pub(crate) fn objection_to(&self, tree: &DataTree) -> Option<SuspectedDivergence> {
        let changed = self
            .suspected_divergence
            .filter(|reason| matches!(reason, SuspectedDivergence::SnapshotChanged(_)));
        changed.or(tree.contradiction().map(SuspectedDivergence::ContradictsLog))
    }

    /// The comparison is over, and this member may serve. If its role compares trees, a mismatch after the zxid in
    /// `compared` raises a new suspicion. Otherwise the member only reports a mismatch.
    pub(crate) const fn clear_suspicion(&mut self, compared: Option<Zxid>) {
        self.suspected_divergence = None;
        self.compared = compared;
        self.was_compared |= compared.is_some();
    }

    /// True if this member's files may have writes of their own under zxids that the ensemble uses too. A standalone server that
    /// has run on them leaves such a tree, which fits its log and fails its first comparison. So it is ruled out once this
    /// process has passed a comparison, or if the tree contradicts its log.
    pub(crate) const fn may_have_forked(&self) -> bool {
        !self.was_compared && !self.contradicts_log()
    }

    pub(crate) const fn compared(&self) -> Option<Zxid> {
        self.compared
    }

    /// A person says that this member's tree counts. Returns false if the member has no suspicion to overrule.
    pub(crate) const fn trust(&mut self) -> bool {
        self.trusted |= self.suspected_divergence.is_some();
        self.suspected_divergence.is_some()
    }

    pub(crate) const fn is_trusted(&self) -> bool {
        self.trusted
    }

    /// Records that the tree fits the digest of `zxid`. If that transaction is later than the last comparison, it confirms the
    /// tree, and a person's trust ends.
    pub(crate) fn digest_fits(&mut self, zxid: Zxid) {
        self.trusted &= self.compared.is_none_or(|compared| compared >= zxid);
    }

    /// The member has given up the tree that it had.
    pub(crate) const fn forget_tree(&mut self) {
        self.trusted = false;
        self.clear_suspicion(None);
    }

    pub(crate) const fn is_copy(&self) -> bool {
        self.is_copy
    }

    /// Returns true if that is a change.
    pub(crate) const fn set_copy(&mut self, is_copy: bool) -> bool {
        std::mem::replace(&mut self.is_copy, is_copy) != is_copy
    }

    /// True if only a whole snapshot helps: this log cannot be cut as a leader asked (invariant 10), or the leader may
    /// have another history (invariant 19).
    pub(crate) const fn needs_snapshot(&self) -> bool {
        self.needs_snapshot
    }

    /// A leader had another history than this member. That holds until the member has a snapshot, or serves.
    pub(crate) const fn refuted(&self) -> Option<Refutation> {
        self.refuted
    }

    pub(crate) fn require_snapshot(&mut self, refuted: Option<Refutation>) {
        self.needs_snapshot = true;
        self.refuted = self.refuted.max(refuted);
    }

    /// The member has installed a leader's snapshot, or a quorum has its history.
    pub(crate) const fn need_no_snapshot(&mut self) {
        self.needs_snapshot = false;
        self.refuted = None;
    }
}
