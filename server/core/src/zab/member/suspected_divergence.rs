//! What a member does while it suspects that its tree is wrong (invariant 13).
//!
//! The suspicion begins if the tree contradicts a digest in the member's own log, if a loaded snapshot does not have the
//! fingerprint with which it was written, or if another member has another tree. `suspects_mismatch_at` and `examine_tree` have
//! the exceptions. The member then serves no client and writes no snapshot, but still reports its tree to other members. The
//! suspicion ends by a comparison with other members, or when the member gives that tree up; see `zab/learner/comparison.rs`.
//! A member that is a quorum by itself needs no comparison to lead, so it waits for a person.

use zk_jute::Zxid;
use zk_jute::epochs::Fingerprint;

use super::{Ctx, MemberState};
use crate::admin_actions::Marker;
use crate::effect::{Observation, PersistOp};
use crate::mutants::{mutant, mutate};
use crate::recovery::divergence::SuspectedDivergence;
use crate::recovery::tree_comparison::TreeReport;
use crate::tree::{DataTree, DigestMismatch};
use crate::watch::WatchManager;

impl MemberState {
    /// False with `digest.enabled=false`. A standalone server compares its tree only with its own files.
    pub(crate) const fn compares_trees(&self) -> bool {
        self.config.rules.digest_enabled
    }

    /// True for a standalone server, and for a voter that needs no other one to lead.
    pub(crate) fn decides_alone(&self) -> bool {
        self.config.membership.is_none() || self.quorum.is_quorum([self.my_id()])
    }

    /// True if the own files contradict the tree, no comparison would stop it, and no person has accepted it yet.
    pub(crate) fn awaits_trust(&self) -> bool {
        self.data_state.contradicts_log() && !self.data_state.is_trusted() && self.decides_alone()
    }

    /// Returns a copy of the tree with the log up to `zxid` applied, or all of a log that ends earlier. Returns `None` if trees
    /// are not compared, the tree is beyond `zxid`, or memory lacks that log.
    pub(crate) fn tree_at(&self, zxid: Zxid) -> Option<DataTree> {
        let applied = self.journal.applied();
        let lacks_log = applied < zxid && self.journal.has_evicted();
        if !self.compares_trees() || applied > zxid || lacks_log {
            return None;
        }

        let mut tree = self.applied_tree();
        let mut watches = WatchManager::default();
        for txn in self.journal.history(applied, zxid) {
            tree.apply(txn, &mut watches);
        }
        Some(tree)
    }

    /// Returns the tree at `end`, if `tree_at` has it, it fits the log, and the applied one is or may be wrong. Only this tree
    /// may go to a learner then.
    ///
    /// A later transaction can delete or overwrite a wrong node. Example: C's snapshot lacks `/b`, and its log deletes `/b`.
    ///
    /// The simulator's scenario `wrong_snapshot_that_the_log_repairs` shows that case.
    pub(crate) fn repaired_tree(&self, end: Zxid) -> Option<DataTree> {
        let applied = self.applied_tree();
        // `may_be_wrong`: the tree comes from a snapshot that has changed on disk, and the log that was found with it is not
        // applied to its end yet.
        let is_wrong =
            applied.contradiction().is_some() || self.lineage_tracker.may_be_wrong(applied.last_processed());
        mutate!(mutant!("repaired_snapshot_sent") => is_wrong = false);
        if !is_wrong {
            return None;
        }
        self.tree_at(end).filter(|tree| tree.contradiction().is_none())
    }

    /// What this member tells others of its tree at `zxid`.
    pub(crate) fn report_at(&self, zxid: Zxid) -> Option<TreeReport> {
        self.report_of(&self.tree_at(zxid)?, zxid)
    }

    /// Returns the report for `tree`, which is this member's at `zxid`. `None` for the tree of a fuzzy snapshot, which no other
    /// member has.
    pub(crate) fn report_of(&self, tree: &DataTree, zxid: Zxid) -> Option<TreeReport> {
        Some(TreeReport {
            zxid,
            fingerprint: tree.fingerprint()?,
            fits_log: self.data_state.objection_to(tree).is_none(),
            // A person has said with `zk-server trust` that this tree counts.
            trusted: self.data_state.is_trusted(),
            is_copy: self.data_state.is_copy(),
        })
    }

    /// Returns the report for the applied tree, if this member serves in a role that has compared it with others.
    pub(crate) fn confirmed_report(&self) -> Option<TreeReport> {
        self.data_state.compared().and_then(|_| self.report_at(self.journal.applied()))
    }

    /// True if a mismatch at `zxid` begins a suspicion. A resync has a comparison of its own. `compared()` is the zxid at which the
    /// member last compared its tree, which has settled each mismatch up to there. It is `None` if the role compares no trees, and
    /// the member then only reports a mismatch.
    pub(super) fn suspects_mismatch_at(&self, zxid: Zxid) -> bool {
        self.data_state.compared().is_some_and(|compared| compared < zxid) && !self.is_proving_resync()
    }

    /// True from the snapshot of a resync until the member has accepted that data, normally because a digest of the leader has
    /// fit it.
    pub(crate) fn is_proving_resync(&self) -> bool {
        self.resync.as_ref().is_some_and(super::Resync::unproven)
    }
}

impl Ctx<'_> {
    /// Checks for a divergence after the disk was read. The load began with the snapshot at `snapshot_zxid`, which had the
    /// fingerprint `loaded`. The last transactions of the log are not applied yet. A member that compares no trees begins no
    /// suspicion.
    ///
    /// The simulator's scenario `changed_snapshot_of_a_leader_never_leads` shows a change that no digest
    /// covers.
    pub(super) fn examine_tree(&mut self, snapshot_zxid: Zxid, loaded: Option<Fingerprint>) {
        let end = self.member.journal.appended();

        let written = self.member.lineage_tracker.snapshot_at(snapshot_zxid);
        let changed = written.zip(loaded).filter(|(written, loaded)| written != loaded);
        if changed.is_some() && !mutant!("changed_snapshot_sent") {
            // Only the tree at the end of the log can be right then, if the log has replaced the wrong nodes.
            self.member.lineage_tracker.record_changed_snapshot(end);
        }

        let Some(tree) = self.member.tree_at(end) else { return };
        if let Some(first @ DigestMismatch { zxid, expected, actual }) = tree.contradiction() {
            self.member.digest_mismatches += 1;
            self.observe(Observation::DigestMismatch { zxid, expected, actual });
            self.begin_suspicion(SuspectedDivergence::ContradictsLog(first));
            return;
        }

        // The log fits. That clears a changed snapshot only if the digest covers the change, and later transactions have
        // changed the nodes. Example: no digest covers an ACL, so C stays suspected if one has changed in its snapshot.
        let Some((written, loaded)) = changed else { return };
        // In the first case, the digest does not cover the change. In the second, the log has changed no node since the snapshot.
        let escapes_digests = loaded.digest == written.digest || loaded.digest == tree.digest();
        mutate!(mutant!("fingerprint_ignored") => escapes_digests = false);
        if escapes_digests {
            self.begin_suspicion(SuspectedDivergence::SnapshotChanged(snapshot_zxid));
        }
    }

    /// Records whether this member's tree is a copy of a leader's tree that no quorum has confirmed. Such a copy is no second
    /// opinion on that tree. See [`Marker::Copy`].
    pub(crate) fn record_copy(&mut self, is_copy: bool) {
        if mutant!("copy_counts_as_independent") {
            return;
        }

        let has_changed = self.member.data_state.set_copy(is_copy);
        if has_changed {
            self.member.io.submit(PersistOp::Marker(Marker::Copy(is_copy)), self.out);
        }
    }

    /// Stops the service. The connections close, and no proxy gets their watches to take to another member, because those may
    /// have missed events.
    pub(crate) fn begin_suspicion(&mut self, suspected_divergence: SuspectedDivergence) {
        // This records the reason, and returns false if the member was suspected already, and so has stopped its service.
        if !self.member.data_state.suspect_divergence(suspected_divergence) {
            return;
        }

        self.member.shared.interrupt_events();
        self.member.shared.set_serving(false);
        self.forget_clients();

        let text = if self.member.decides_alone() {
            format!("this server takes no clients: {}", suspected_divergence.advice_when_alone())
        } else {
            format!(
                "this member takes no clients until it has compared its data with others: {suspected_divergence}. Start all voters. If \
                 they cannot decide, run `zk-server trust` on the member with the right data"
            )
        };
        self.observe(Observation::LogLine(text.into()));
    }
}
