//! Which sets of members are quorums (upstream `QuorumMaj`, `QuorumHierarchical`, `SyncedLearnerTracker`).

use std::collections::BTreeSet;

use smallvec::SmallVec;
use zk_jute::history::VoterSet;
use zk_jute::{ServerId, Zxid};

use crate::config::{Configurations, Membership};
use crate::mutants::mutant;

/// Decides about quorums. While a change of the members is under way, a quorum is one of the old and of the new ones.
///
/// A person can also write another list without a `reconfig`. Five voters shrink to 1, 2 and 3, and 1 and 2 restart first. They are a
/// quorum of their list, while 3, 4 and 5 still serve under the old one. So until a leader has served under a written list, its
/// quorum must meet each quorum of the *former* voters. If the list leaves too many of those out, the quorum needs all that it has
/// kept, and gives up only what the others have.
#[derive(Clone, Debug)]
pub struct QuorumVerifier {
    /// One, or the committed and the proposed one.
    views: Vec<VoterSet>,
    /// The transaction that has proposed the second one.
    proposed_at: Zxid,
    former: Vec<VoterSet>,
}

impl QuorumVerifier {
    /// The verifier of one configuration.
    pub fn new(membership: &Membership) -> Self {
        Self { views: vec![membership.voter_set()], proposed_at: Zxid::ZERO, former: Vec::new() }
    }

    /// The verifier of what a member knows.
    pub fn of(configurations: &Configurations) -> Self {
        let committed = configurations.committed.voter_set();
        let seen = configurations.seen.as_ref().filter(|_| !mutant!("reconfig_by_old_quorum"));
        let proposed_at = Zxid(seen.map_or(0, |seen| seen.version));
        Self {
            views: [committed].into_iter().chain(seen.map(|seen| seen.voter_set())).collect(),
            proposed_at,
            former: Vec::new(),
        }
    }

    /// The same for members that have last served with `former`.
    #[must_use]
    pub(crate) fn after(self, former: &[VoterSet]) -> Self {
        let former = former.iter().filter(|voters| Some(*voters) != self.views.first()).cloned().collect();
        Self { former, ..self }
    }

    pub(crate) const fn has_former_voters(&self) -> bool {
        !self.former.is_empty()
    }

    /// The former voters that still count for a quorum.
    fn kept_of(&self, former: &VoterSet) -> Vec<ServerId> {
        former.weighted().filter(|voter| self.weight(*voter) > 0).collect()
    }

    /// True if former voters that count no more could be a quorum by themselves.
    pub(crate) fn leaves_a_quorum_out(&self) -> bool {
        self.former.iter().any(|former| !former.meets_every_quorum(&self.kept_of(former)))
    }

    /// The former voters without which `members` may miss a commit.
    pub(crate) fn awaited_former_voters(&self, members: &[ServerId]) -> impl Iterator<Item = ServerId> {
        let unmet = self.former.iter().filter(|former| !former.meets_every_quorum(members));
        unmet.flat_map(|former| self.kept_of(former)).filter(|voter| !members.contains(voter))
    }

    /// True if `sid` takes part in quorums.
    pub fn is_voter(&self, sid: ServerId) -> bool {
        self.views.iter().any(|view| view.voters.contains_key(&sid))
    }

    /// All voters, in the order of their ids.
    pub fn voters(&self) -> BTreeSet<ServerId> {
        self.views.iter().flat_map(|view| view.voters.keys().copied()).collect()
    }

    /// Weight of a voter, 0 for any other member.
    pub fn weight(&self, sid: ServerId) -> u32 {
        let weights = self.views.iter().filter_map(|view| view.voters.get(&sid));
        weights.map(|(weight, _)| *weight).max().unwrap_or(0)
    }

    /// True if `members` holds a quorum of one configuration: enough to believe that there is a leader, for a leader is
    /// established by the old members while it waits for the new ones, of which the one that asks may be one.
    pub fn is_quorum_of_any(&self, members: impl IntoIterator<Item = ServerId>) -> bool {
        let members: SmallVec<[ServerId; 8]> = members.into_iter().collect();
        self.views.iter().any(|view| view.is_quorum(&members))
    }

    /// True if `members` holds a quorum of the committed configuration.
    pub fn is_quorum_of_committed(&self, members: impl IntoIterator<Item = ServerId>) -> bool {
        let members: SmallVec<[ServerId; 8]> = members.into_iter().collect();
        self.views.first().is_some_and(|committed| committed.is_quorum(&members))
    }

    /// True if `members` holds a quorum of every configuration that counts.
    pub fn is_quorum(&self, members: impl IntoIterator<Item = ServerId>) -> bool {
        let members: SmallVec<[ServerId; 8]> = members.into_iter().collect();
        self.views.iter().all(|view| view.is_quorum(&members))
            && self.awaited_former_voters(&members).next().is_none()
    }

    /// True if each quorum has one of `members`, so that each commit has reached one of them. Half of the voters are enough.
    pub fn meets_every_quorum(&self, members: impl IntoIterator<Item = ServerId>) -> bool {
        let members: SmallVec<[ServerId; 8]> = members.into_iter().collect();
        self.views.iter().all(|view| view.meets_every_quorum(&members))
    }

    /// True if `members`, whose histories end at or before `last`, have each commit and need another member for a quorum. If they
    /// lack the proposed configuration, that was never in force.
    pub fn needs_only_votes(&self, members: impl IntoIterator<Item = ServerId>, last: Zxid) -> bool {
        let members: SmallVec<[ServerId; 8]> = members.into_iter().collect();
        let views = &self.views[..if last < self.proposed_at { 1 } else { self.views.len() }];
        views.iter().all(|view| view.is_majority() && view.meets_every_quorum(&members))
            && !views.iter().all(|view| view.is_quorum(&members))
            && !mutant!("half_of_the_voters_wait")
    }

    /// True if a quorum of the committed configuration meets every quorum also without one of its members.
    pub fn is_even(&self) -> bool {
        self.views.first().is_some_and(|view| view.is_majority() && view.voters.len().is_multiple_of(2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership(text: &str) -> Membership {
        Membership::parse(text).expect("valid")
    }

    fn ids(ids: &[i64]) -> Vec<ServerId> {
        ids.iter().map(|id| ServerId(*id)).collect()
    }

    #[test]
    fn a_majority_counts_voters_only() {
        let text = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2:observer";
        let quorum = QuorumVerifier::new(&membership(text));
        assert!(quorum.is_quorum(ids(&[1, 3])));
        assert!(!quorum.is_quorum(ids(&[1, 4])));
        assert!(!quorum.is_quorum(ids(&[1, 1])));
    }

    #[test]
    fn only_half_of_an_even_number_has_each_commit_without_being_a_quorum() {
        for voters in 1..=7 {
            let servers: String = (1..=voters).map(|id| format!("server.{id}=h{id}:1:2\n")).collect();
            let quorum = QuorumVerifier::new(&membership(&servers));
            for some in 0..=voters {
                assert_eq!(quorum.needs_only_votes((1..=some).map(ServerId), Zxid::ZERO), 2 * some == voters);
            }
        }
    }

    /// Fault: only the damaged leader had logged the removal of a voter, and the ensemble waited for a quorum of the new ones.
    #[test]
    fn a_proposal_that_half_of_the_voters_lack_does_not_count() {
        let committed = membership("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2").into();
        let seen = Some(membership("server.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2\nversion=7").into());
        let quorum = QuorumVerifier::of(&Configurations { committed, seen });
        assert_eq!([6, 7].map(|last| quorum.needs_only_votes(ids(&[1, 2]), Zxid(last))), [true, false]);
    }

    #[test]
    fn a_written_list_needs_the_former_voters_that_it_has_kept() {
        let after = |former: &[i64], listed: &[i64]| {
            let servers: String = listed.iter().map(|id| format!("server.{id}=h{id}:1:2\n")).collect();
            QuorumVerifier::new(&membership(&servers)).after(&[VoterSet::majority_of(ids(former))])
        };

        let shrunk = after(&[1, 2, 3, 4, 5], &[1, 2, 3]);
        assert!(!shrunk.is_quorum(ids(&[1, 2])) && shrunk.is_quorum(ids(&[1, 2, 3])));
        let grown = after(&[1, 2, 3], &[1, 2, 3, 4, 5]);
        assert!(!grown.is_quorum(ids(&[3, 4, 5])) && grown.is_quorum(ids(&[2, 3, 4])));
        assert!(!shrunk.leaves_a_quorum_out() && !grown.leaves_a_quorum_out());

        let survivor = after(&[1, 2, 3], &[1]);
        assert!(survivor.is_quorum(ids(&[1])) && survivor.leaves_a_quorum_out());
    }

    #[test]
    fn a_hierarchy_needs_most_weight_in_most_groups() {
        let servers: String = (1..=6).map(|id| format!("server.{id}=h{id}:1:2\n")).collect();
        let text = format!("{servers}group.1=1:2:3\ngroup.2=4:5\ngroup.3=6\nweight.5=3\nweight.6=0");
        let quorum = QuorumVerifier::new(&membership(&text));
        assert!(quorum.is_quorum(ids(&[1, 2, 5])));
        assert!(!quorum.is_quorum(ids(&[1, 2, 4])), "4 has a quarter of group 2");
        assert!(!quorum.is_quorum(ids(&[1, 2, 3])), "one group of two");
    }

    #[test]
    fn while_members_change_a_quorum_is_one_of_the_old_and_of_the_new_ones() {
        let committed = membership("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2");
        let seen = membership("server.3=c:1:2\nserver.4=d:1:2\nserver.5=e:1:2\nversion=7");
        let both = Configurations { committed: committed.into(), seen: Some(seen.into()) };
        let quorum = QuorumVerifier::of(&both);
        assert!(!quorum.is_quorum(ids(&[1, 2])));
        assert!(!quorum.is_quorum(ids(&[4, 5])));
        assert!(quorum.is_quorum(ids(&[2, 3, 4])));
        assert_eq!(quorum.voters().len(), 5);
        assert!(!quorum.meets_every_quorum(ids(&[1, 2])), "3 and 4 may have committed more");
    }
}
