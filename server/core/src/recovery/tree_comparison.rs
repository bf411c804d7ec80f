//! Decides whether a new leader may serve its tree, given the trees that its learners report.
//!
//! A tree can be wrong although each checksum fits, and a leader with a wrong tree would spread it. So NEWLEADER and its ACK
//! carry the [`Fingerprint`] of the sender's tree. Then the leader counts the evidence for each tree:
//!
//! - Each independent replica counts.
//! - A copy has the snapshot of a leader whose tree was not proven ([`TreeReport::is_copy`]). If A copies a
//!   wrong ACL from C, the two must not outvote B. So copies count as one, and only if no independent replica
//!   reports their tree.
//! - A tree may [fit the log](TreeReport::fits_log). An earlier leader computed the last digest there, so it
//!   counts like one more replica, once for each tree.
//! - Some learners report no tree: Java servers, and learners that have just received a snapshot. They count
//!   for a quorum of followers, but for no tree.
//!
//! A *rival* is a reported tree that differs from the leader's. [`ReportedTrees::verdict`] has the rules in their order, and
//! `zab/leader/confirmation.rs` acts on the result. In the examples, C is the leader.

use std::cmp::Ordering;

use zk_jute::epochs::Fingerprint;
use zk_jute::{ServerId, Zxid};

use crate::config::QuorumVerifier;
use crate::mutants::mutant;

/// What a member says about its tree at `zxid`. NEWLEADER, its ACK, and one PING of a leader in each tick carry a report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TreeReport {
    pub zxid: Zxid,
    pub fingerprint: Fingerprint,
    /// The tree *fits its log*: it has the last digest in the sender's log, and does not come from a snapshot
    /// that has changed on disk. Otherwise it *contradicts* its log.
    pub fits_log: bool,
    /// A user has declared this tree right, with the admin action `trust`.
    pub trusted: bool,
    /// The tree is a *copy*: it comes from the snapshot of a leader whose tree was not proven. Any other
    /// member that reports a tree is an *independent replica*. See [`crate::admin_actions::Marker::Copy`].
    pub is_copy: bool,
}

/// What the leader does after a comparison.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ComparisonVerdict {
    /// It leads, and learners with a different tree replace their data.
    Lead,
    /// It leads, but its quorum needs members that are no independent replicas. So learners with a different tree are not
    /// proven wrong.
    LeadUnproven,
    /// It waits for the reports of more voters. After a tie, that can be the verdict even with `has_waited`.
    Wait,
    /// It ends its role, so that another member can lead.
    GiveWay,
}

/// The reports that a leader has collected.
pub(crate) struct ReportedTrees<'a> {
    pub(crate) leader: ServerId,
    pub(crate) leaders_tree: TreeReport,
    /// The voters that have acknowledged NEWLEADER, each with its tree if it has reported one.
    pub(crate) learners: Vec<(ServerId, Option<TreeReport>)>,
    pub(crate) quorum: &'a QuorumVerifier,
}

impl ReportedTrees<'_> {
    /// Applies the first rule that fits. `has_waited` is true if the leader expects no further report soon.
    pub(crate) fn verdict(&self, has_waited: bool) -> ComparisonVerdict {
        let own = self.leaders_tree;

        // A quorum beats all other evidence. That includes the digests in the logs, which can be wrong too.
        if self.has_quorum(own) {
            return ComparisonVerdict::Lead;
        }
        if self.rivals().any(|rival| self.has_quorum(rival)) {
            return ComparisonVerdict::GiveWay;
        }

        // Without a quorum, a user decides. If A, B and C all differ and a user has trusted A, C gives way.
        if own.trusted {
            return ComparisonVerdict::Lead;
        }
        if self.rivals().any(|rival| rival.trusted) {
            return ComparisonVerdict::GiveWay;
        }

        // C has lost a znode, so its own log contradicts its tree. Only a quorum could still confirm that tree.
        if !own.fits_log {
            return if has_waited { ComparisonVerdict::GiveWay } else { ComparisonVerdict::Wait };
        }

        // No tree differs, and none is proven: A and B may be Java servers.
        let Some(strongest_rival) = self.rivals().map(|rival| self.evidence_for(rival)).max() else {
            return ComparisonVerdict::LeadUnproven;
        };

        if mutant!("first_reported_tree_decides") {
            return ComparisonVerdict::Lead;
        }

        // B differs from C, and A has not reported yet. A may agree with either.
        if !self.has_all_voters() && !has_waited {
            return ComparisonVerdict::Wait;
        }

        match self.evidence_for(own).cmp(&strongest_rival) {
            Ordering::Greater => ComparisonVerdict::Lead,
            Ordering::Less => ComparisonVerdict::GiveWay,
            Ordering::Equal => self.break_tie(),
        }
    }

    /// Decides if the leader's tree and its strongest rival have the same evidence.
    fn break_tie(&self) -> ComparisonVerdict {
        // A, B and C all differ, and each fits its log. No more evidence can come, so waiting would not help, and C's tree wins.
        let independent_replicas = self.reports().filter(|(_, tree)| !tree.is_copy).count();
        // The count includes the leader, so it exceeds the number of learners only if each learner and the leader are in it.
        let all_are_independent = independent_replicas > self.learners.len();
        if self.has_all_voters() && all_are_independent {
            return ComparisonVerdict::Lead;
        }

        // B differs from C, and A reports no tree. C can lead with A, and B keeps its data.
        let without_report = self.learners.iter().filter(|(_, tree)| tree.is_none()).map(|(sid, _)| *sid);
        if self.quorum.is_quorum(self.members_with(self.leaders_tree).chain(without_report)) {
            return ComparisonVerdict::LeadUnproven;
        }

        // B differs from C, and A is a copy of B. C has no quorum, but B can lead with A.
        if self.rivals().any(|rival| self.quorum.is_quorum(self.members_with(rival))) {
            return ComparisonVerdict::GiveWay;
        }

        // B differs from C, and A is down. Only A or a user can tell which is right.
        ComparisonVerdict::Wait
    }

    /// True if a quorum of independent replicas has `tree`. If all voters have it, copies count too, because no other tree is
    /// left that could be right.
    fn has_quorum(&self, tree: TreeReport) -> bool {
        self.quorum.is_quorum(self.independent_replicas_with(tree))
            || self.members_with(tree).count() >= self.quorum.voters().len()
    }

    /// How many independent sources confirm `tree`.
    fn evidence_for(&self, tree: TreeReport) -> usize {
        // If only copies have reported the tree, they stand for their absent original.
        let replicas = self.independent_replicas_with(tree).count().max(1);
        let fits_a_log = self.reports_of(tree).any(|(_, report)| report.fits_log);
        replicas + usize::from(fits_a_log)
    }

    /// True if each voter but the leader has acknowledged NEWLEADER.
    fn has_all_voters(&self) -> bool {
        self.learners.len() + 1 >= self.quorum.voters().len()
    }

    fn rivals(&self) -> impl Iterator<Item = TreeReport> {
        self.reports().map(|(_, tree)| tree).filter(|tree| tree.fingerprint != self.leaders_tree.fingerprint)
    }

    fn independent_replicas_with(&self, tree: TreeReport) -> impl Iterator<Item = ServerId> {
        self.reports_of(tree).filter(|(_, report)| !report.is_copy).map(|(sid, _)| sid)
    }

    fn members_with(&self, tree: TreeReport) -> impl Iterator<Item = ServerId> {
        self.reports_of(tree).map(|(sid, _)| sid)
    }

    /// The reports that have the fingerprint of `tree`.
    fn reports_of(&self, tree: TreeReport) -> impl Iterator<Item = (ServerId, TreeReport)> {
        self.reports().filter(move |(_, report)| report.fingerprint == tree.fingerprint)
    }

    /// All reports, including the leader's.
    fn reports(&self) -> impl Iterator<Item = (ServerId, TreeReport)> {
        let learners = self.learners.iter().filter_map(|&(sid, report)| Some((sid, report?)));
        learners.chain([(self.leader, self.leaders_tree)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Membership;

    /// One letter for each voter, the leader first. Equal letters are equal trees, and a capital one fits its log. `t` is
    /// trusted, `X` is a copy of `A`, `Y` one of `B`, `?` reports no tree, and `-` is absent.
    fn verdicts(voters: &str) -> [ComparisonVerdict; 2] {
        let lines: String = (1..=voters.len()).map(|id| format!("server.{id}=h{id}:1:2\n")).collect();
        let quorum = QuorumVerifier::new(&Membership::parse(&lines).expect("voters"));
        let original = |letter: u8| if b"XYxy".contains(&letter) { letter - (b'X' - b'A') } else { letter };
        let report = |letter: u8| TreeReport {
            zxid: Zxid(1),
            fingerprint: Fingerprint { digest: original(letter).to_ascii_lowercase().into(), rest: 0 },
            fits_log: letter.is_ascii_uppercase(),
            trusted: letter == b't',
            is_copy: original(letter) != letter,
        };
        let present = (1..).map(ServerId).zip(voters.bytes()).filter(|(_, letter)| *letter != b'-');
        let learners = present.skip(1).map(|(sid, letter)| (sid, (letter != b'?').then(|| report(letter))));
        let trees = ReportedTrees {
            leader: ServerId(1),
            leaders_tree: report(voters.as_bytes()[0]),
            learners: learners.collect(),
            quorum: &quorum,
        };

        [false, true].map(|has_waited| trees.verdict(has_waited))
    }

    #[test]
    fn each_rule_at_once_and_after_the_wait() {
        use ComparisonVerdict::{GiveWay, Lead, LeadUnproven, Wait};
        for (voters, expected) in [
            ("AA-", [Lead, Lead]),
            ("A?-", [LeadUnproven, LeadUnproven]),
            ("a", [Lead, Lead]),
            ("aa-", [Lead, Lead]),
            ("ABB", [GiveWay, GiveWay]),
            ("Abb", [GiveWay, GiveWay]),
            ("aB-", [Wait, GiveWay]),
            ("a?-", [Wait, GiveWay]),
            ("a--", [Wait, GiveWay]),
            ("abc", [Wait, GiveWay]),
            ("Ab-", [Wait, Lead]),
            ("Abc", [Lead, Lead]),
            ("AB-", [Wait, Wait]),
            ("tB-", [Lead, Lead]),
            ("At-", [GiveWay, GiveWay]),
            ("tBB", [GiveWay, GiveWay]),
            ("AB?", [LeadUnproven, LeadUnproven]),
            ("ABC", [Lead, Lead]),
            ("AAB--", [Wait, Lead]),
            ("ABB--", [Wait, GiveWay]),
            ("AB??-", [Wait, LeadUnproven]),
            ("AB?--", [Wait, Wait]),
            ("AX-", [LeadUnproven, LeadUnproven]),
            ("XA-", [LeadUnproven, LeadUnproven]),
            ("axx", [Lead, Lead]),
            ("AXB", [LeadUnproven, LeadUnproven]),
            ("ABY", [GiveWay, GiveWay]),
            ("Aby", [Lead, Lead]),
            ("XB-", [Wait, Wait]),
            ("AXXBB", [GiveWay, GiveWay]),
        ] {
            assert_eq!(verdicts(voters), expected, "{voters}");
        }
    }
}
