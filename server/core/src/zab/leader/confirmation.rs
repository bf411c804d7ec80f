//! Acts on the comparison of trees, so that a tree that is suspected of divergence is neither served nor handed out
//! (invariant 13).
//!
//! NEWLEADER names the leader's tree, and its ACK that of the learner. UPTODATE is the verdict: it says that the leader's tree
//! counts, so a learner with a different tree then replaces its data. The leader therefore holds UPTODATE back from such a
//! learner, in the state [`HandlerState::Dissenting`], until it has evidence that the learner is the wrong one.
//!
//! [`crate::recovery::tree_comparison`] has the rules by which a new leader weighs the trees.
//!
//! The verdict `Lead` is evidence against the different trees of the learners that have synchronized by then,
//! even if the leader's is not proven. `LeadUnproven` lets it lead without such evidence.

use std::collections::BTreeSet;

use zk_jute::{ServerId, Zxid};

use super::{Leader, LeaderPhase};
use crate::input::LinkId;
use crate::mutants::mutant;
use crate::recovery::divergence::SuspectedDivergence;
use crate::recovery::tree_comparison::{ComparisonVerdict, ReportedTrees, TreeReport};
use crate::role::EndCause;
use crate::zab::learner_handler::{HandlerState, LearnerHandler};
use crate::zab::member::{Ctx, RoleEnd};

impl Leader {
    /// The tree that NEWLEADER names, for a history that ends at `end`.
    pub(super) fn tree_report(&self, ctx: &Ctx<'_>, end: Zxid) -> Option<TreeReport> {
        // Until the leader is established (`Broadcast`), its history does not change, so the report from its election holds.
        if self.phase == LeaderPhase::Broadcast { ctx.member.report_at(end) } else { self.comparison.own }
    }

    /// The first transaction that contradicts this leader's tree, until the leader is established.
    ///
    /// The leader sends no snapshot meanwhile. Only a learner that checks each digest before it logs gets the transactions up to
    /// that one.
    pub(super) fn suspected_since(&self) -> Option<Zxid> {
        if mutant!("suspect_history_sent") {
            return None;
        }

        if self.phase == LeaderPhase::Broadcast { None } else { self.comparison.contradicted_at }
    }

    /// Compares the trees of the synchronized voters. Returns true if this leader's counts, and false if it has to wait.
    ///
    /// # Errors
    /// Another member should lead.
    pub(super) fn confirm_own_tree(&mut self, ctx: &mut Ctx<'_>) -> Result<bool, RoleEnd> {
        // A leader has no report if it compares no trees, as with `digest.enabled=false`.
        let Some(own) = self.comparison.own else { return Ok(true) };
        if mutant!("wrong_tree_leads") {
            return Ok(true);
        }

        let has_waited = self.has_waited_for_reports(ctx, own);
        let verdict = self.reported_trees(ctx, own).verdict(has_waited);
        self.comparison.verdict = verdict;

        // The leader compares again when the wait ends. If it then still expects a report, it looks again after each heartbeat.
        self.comparison.retry_at = if verdict == ComparisonVerdict::Wait && !has_waited {
            let next_heartbeat = ctx.now.mono.plus_ms(ctx.member.config.timing.heartbeat_ms);
            Some(self.comparison.waits_until.max(next_heartbeat))
        } else {
            None
        };

        if matches!(verdict, ComparisonVerdict::Lead | ComparisonVerdict::LeadUnproven) {
            return Ok(true);
        }

        // Another voter has another tree, so the leader suspects its own. A tree that contradicts its log is suspected already.
        if own.fits_log {
            ctx.begin_suspicion(SuspectedDivergence::Disputed(own.zxid));
        }
        if verdict == ComparisonVerdict::GiveWay {
            return Err(RoleEnd::of(EndCause::WrongData, "the other voters do not confirm our tree"));
        }
        Ok(false)
    }

    /// True if the leader expects no further report soon.
    fn has_waited_for_reports(&self, ctx: &Ctx<'_>, own: TreeReport) -> bool {
        if ctx.now.mono < self.comparison.waits_until {
            return false;
        }

        // A leader whose tree contradicts its log sends no snapshot. So each synchronization that is under way will bring the
        // report of an independent replica. One is under way while the leader reads its logs for it, or waits for the ACK of
        // NEWLEADER.
        let is_report_coming = self.handlers.values().any(|handler| {
            ctx.member.quorum().is_voter(handler.sid)
                && matches!(handler.state, HandlerState::Reading | HandlerState::Syncing)
        });
        own.fits_log || !is_report_coming
    }

    fn reported_trees<'a>(&self, ctx: &'a Ctx<'_>, own: TreeReport) -> ReportedTrees<'a> {
        let quorum = ctx.member.quorum();
        let voters =
            self.handlers.values().filter(|handler| quorum.is_voter(handler.sid) && handler.is_synced());
        let learners = voters.map(|handler| (handler.sid, handler.own_tree)).collect();

        ReportedTrees { leader: ctx.member.my_id(), leaders_tree: own, learners, quorum }
    }

    /// Checks whether the synced followers prove this leader's tree. The leader calls this when it becomes established, and when
    /// a learner acknowledges NEWLEADER after that.
    pub(super) fn update_proof(&mut self, ctx: &mut Ctx<'_>) {
        let quorum = ctx.member.quorum();
        let my_id = ctx.member.my_id();

        let is_copy = self.comparison.own.is_some_and(|own| own.is_copy);
        let independent_replicas = self
            .self_and_followers(ctx, |handler| {
                handler.own_tree.is_some_and(|tree| !tree.is_copy) && !handler.has_different_tree()
            })
            .filter(|sid| *sid != my_id || !is_copy);

        // If each voter has this tree, no other one is left that could be right. A synced voter that reports no tree, such as a
        // Java server, counts as having it.
        let agreeing: BTreeSet<ServerId> =
            self.self_and_followers(ctx, |handler| !handler.has_different_tree()).collect();

        if quorum.is_quorum(independent_replicas) || quorum.voters().is_subset(&agreeing) {
            self.comparison.has_quorum = true;
        }

        // A proven tree counts as independent, wherever it came from.
        if self.comparison.is_proven() {
            let is_copy = false;
            ctx.record_copy(is_copy);
        }
    }

    /// Sends UPTODATE to the learners that have waited for this leader, except those that differ if the verdict is
    /// `LeadUnproven`.
    pub(super) fn admit_first_learners(&mut self, ctx: &mut Ctx<'_>) {
        self.update_proof(ctx);

        let is_unproven = self.comparison.verdict == ComparisonVerdict::LeadUnproven;
        for link in self.links_in(HandlerState::Synced) {
            let Some(handler) = self.handlers.get_mut(&link) else { continue };
            if is_unproven && handler.has_different_tree() {
                handler.state = HandlerState::Dissenting;
            } else {
                self.admit(ctx, link);
            }
        }
    }

    /// Sends UPTODATE to each waiting learner whose different tree has been shown to be the wrong one.
    pub(super) fn admit_outvoted_learners(&mut self, ctx: &mut Ctx<'_>) {
        let outvoted = self.handlers.values().filter(|handler| self.is_outvoted(ctx, handler));
        let links: Vec<LinkId> = outvoted.map(|handler| handler.link).collect();

        for link in links {
            self.admit(ctx, link);
        }
    }

    /// True if `learner` waits with a different tree, and a quorum has come as far as it without a mismatch. If this leader is
    /// the wrong one, its followers find a mismatch and leave instead.
    fn is_outvoted(&self, ctx: &Ctx<'_>, learner: &LearnerHandler) -> bool {
        if learner.state != HandlerState::Dissenting {
            return false;
        }
        let (Some(learners_tree), Some(leaders_tree)) = (learner.own_tree, learner.leaders_tree) else {
            return false;
        };
        if mutant!("first_reported_tree_decides") {
            return true;
        }

        // Followers check the digest of each transaction, which says nothing about the rest of a fingerprint, such as the ACLs.
        // If only that rest differs, the leader's tree must be proven.
        let digests_differ = learners_tree.fingerprint.digest != leaders_tree.fingerprint.digest;
        if !digests_differ && !self.comparison.is_proven() {
            return false;
        }

        // A follower reports up to which zxid its tree has fit the leader's digests (`fits_until`). A Java follower only logs its
        // mismatches, so its acknowledgements have to do.
        let backers = self.self_and_followers(ctx, |follower| {
            follower.fits_until.unwrap_or(follower.acked) >= learners_tree.zxid
        });
        ctx.member.quorum().is_quorum(backers)
    }
}
