//! Checks, from the votes of the other members, whether an admin action that gives up data is safe.
//!
//! `initialize` lets a member vote with an empty history, and `resync` quarantines its files. Before either,
//! the member polls the other voters. The functions here read the answers from [`VoterReplies`], and change
//! nothing.
//!
//! An answer does not say whether it answers the poll or an earlier vote of the asker, so its sender cannot know that a resync
//! depends on it. Each answer therefore has the flag `Unreliable` (`is_reliable` is false) while no member may give up data
//! because of it: for example, the sender may lack its leader's data, or is about to leave.
//!
//! An answer counts in full only once it is [confirmed](super::voter_replies::MESSAGES_TO_CONFIRM). Until
//! then the voter is *silent*, but its answer can already prevent an `initialize`.

use zk_jute::damage::{LogPosition, covers};
use zk_jute::election::PeerState;
use zk_jute::{Epoch, ServerId, Zxid};

use super::voter_replies::{Candidate, PolledVote, VoterReplies, listed};
use crate::config::QuorumVerifier;
use crate::mutants::{mutant, mutate};

/// What the answers to a poll allow.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum PollVerdict {
    /// More answers may come, and could change the verdict.
    Pending,
    Allowed,
    /// The ensemble has this leader, so no member has to begin with an empty history.
    HasLeader(ServerId),
    /// The text tells the user why, and what to do.
    Refused(String),
}

/// A poll at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VoterPoll<'a> {
    pub me: ServerId,
    pub quorum: &'a QuorumVerifier,
    pub replies: &'a VoterReplies,
    /// The time for answers is over.
    pub has_timed_out: bool,
}

impl VoterPoll<'_> {
    /// Whether this member may begin a new ensemble with an empty history.
    ///
    /// Each other voter must confirm that it has no history, because empty members that are a quorum could outvote one with data.
    /// The voters in `without` may stay silent if the rest is a quorum: the caller vouches for them. If one of them reports data,
    /// that still counts. With `assume_new`, a person vouches for each voter that has not answered by the timeout.
    pub(crate) fn may_initialize(&self, without: &[ServerId], assume_new: bool) -> PollVerdict {
        if let Some(leader) = self.known_leader() {
            return PollVerdict::HasLeader(leader);
        }

        if let Some((sid, PolledVote { zxid, .. })) =
            self.replies.votes().find(|(_, vote)| vote.zxid > Zxid::ZERO)
        {
            return PollVerdict::Refused(format!(
                "server {sid} knows of transactions up to {zxid}: this member must be synchronized, and not begin with an empty history. \
                 If too few members with data are left, run `zk-server trust` here"
            ));
        }

        // A voter that is still loading reports data too, and may turn out to be empty.
        if let Some((sid, _)) = self.replies.votes().find(|(_, vote)| vote.has_data) {
            return self.refuse_after_timeout(format!(
                "server {sid} has data that it does not vote with: do what its log says"
            ));
        }

        // The remaining voters must be a quorum, or the new ensemble could not elect a leader anyway.
        let mut silent = self.silent();
        let remaining = self.quorum.voters().into_iter().filter(|voter| !without.contains(voter));
        if self.quorum.is_quorum(remaining) {
            silent.retain(|voter| !without.contains(voter));
        }

        if silent.is_empty() || (assume_new && self.has_timed_out) {
            return PollVerdict::Allowed;
        }
        self.refuse_after_timeout(format!(
            "no answer from server {}: every voter must confirm that it has no history",
            listed(&silent)
        ))
    }

    /// Whether this member may vote with an empty history, so that `survivor` gets a quorum for its data.
    ///
    /// A majority has lost its data, and a person has chosen the copy of `survivor`. That is refused if another voter has a newer copy.
    /// Voters that are gone for good cannot answer, so the poll ends without them at its timeout.
    pub(crate) fn may_initialize_for_survivor(&self, survivor: ServerId) -> PollVerdict {
        if let Some(leader) = self.known_leader() {
            return PollVerdict::HasLeader(leader);
        }

        // A voter that still loads its files has reported data, but no zxid yet. It may have a newer copy, so the poll waits
        // for it as for a silent one, but no longer.
        let silent = self.silent();
        let may_be_loading = self.replies.votes().any(|(_, vote)| vote.has_data && vote.zxid <= Zxid::ZERO);
        if (!silent.is_empty() || may_be_loading) && !self.has_timed_out {
            return PollVerdict::Pending;
        }

        let kept = self.replies.vote_of(survivor).map_or(Zxid::ZERO, |vote| vote.zxid);
        if kept <= Zxid::ZERO || silent.contains(&survivor) {
            return PollVerdict::Refused(format!(
                "server {survivor}, whose data is to count, has not reported any"
            ));
        }

        if let Some((sid, PolledVote { zxid, .. })) = self.replies.votes().find(|(_, vote)| vote.zxid > kept)
        {
            return PollVerdict::Refused(format!(
                "server {sid} knows of transactions up to {zxid}, server {survivor} only up to {kept}"
            ));
        }
        PollVerdict::Allowed
    }

    /// Whether the ensemble works without this member. A leader must say that it leads, and it must be a quorum together with the
    /// followers that have its data.
    pub(crate) fn may_resync(&self) -> PollVerdict {
        if self.leader_with_quorum().is_some() {
            return PollVerdict::Allowed;
        }

        let silent = self.silent();
        if !silent.is_empty() {
            let absent = listed(&silent);
            return self.refuse_after_timeout(format!(
                "without this member no leader has a quorum: no answer from server {absent}. Start or unfence server {absent}"
            ));
        }

        let answered: Vec<ServerId> = self.replies.votes().map(|(voter, _)| voter).collect();
        PollVerdict::Refused(format!(
            "without this member no leader has a quorum: of the voters that answered ([{}]), too few follow a leader. Try again when the other voters follow one",
            listed(&answered)
        ))
    }

    /// Whether the ensemble serves without this member, in an epoch before `own_epoch`, which is that of its history.
    pub(crate) fn may_yield(&self, own_epoch: Epoch) -> PollVerdict {
        let older_epochs = 0..i64::from(own_epoch.get());
        if self.leader_with_quorum().is_some_and(|leader| older_epochs.contains(&leader.epoch)) {
            return PollVerdict::Allowed;
        }
        self.refuse_after_timeout("no quorum serves in an older epoch".to_owned())
    }

    /// The answer of a leader that is a quorum together with the followers that have its data.
    fn leader_with_quorum(&self) -> Option<PolledVote> {
        let (_, vote) = self.replies.votes().find(|(voter, vote)| {
            let leads = vote.state == PeerState::Leading && vote.is_reliable;
            leads && self.quorum.is_quorum(self.serving_under(*voter))
        })?;
        Some(vote)
    }

    /// Returns true if another member has all that this one has acknowledged: a leader that serves, or a candidate.
    pub(crate) fn finds_log_with(&self, last_acked: LogPosition) -> bool {
        let (epoch, zxid) = last_acked;
        let epoch = i64::from(epoch.get());

        self.replies.votes().any(|(voter, vote)| {
            // A vote for this member rests on this member's own data, so it shows no other copy.
            if !vote.messages.is_confirmed() || !vote.is_reliable || vote.leader == self.me {
                return false;
            }

            // An established leader of this epoch or a later one has each commit.
            if vote.has_leader() {
                return vote.epoch >= epoch;
            }

            // Only the candidate itself knows whether it suspects its data of divergence, so a vote of its supporter does not count.
            let is_own_vote = vote.leader == voter;
            mutate!(mutant!("suspect_candidate_covers") => is_own_vote = true);
            let is_candidate =
                vote.state == PeerState::Looking && is_own_vote && self.quorum.is_voter(vote.leader);
            is_candidate && covers((vote.epoch, vote.zxid), (epoch, zxid))
        })
    }

    /// Returns true if the candidates and their supporters have each commit, and only lack this member's vote.
    ///
    /// Of four voters, D has acknowledged 1/3, and A and B end at 1/2. Each quorum includes A or B, so 1/3 was never committed, and D may
    /// give it up. But this member knows that all up to `committed` is committed, and gives none of that up.
    pub(crate) fn finds_all_commits(&self, committed: Zxid) -> bool {
        let mut supporters = Vec::new();
        let mut highest_zxid = None;
        for (voter, vote) in self.replies.votes() {
            let Some(Candidate { id, position: (_, zxid) }) = vote.candidate() else { continue };

            // An empty voter may have lost its disk, so it does not show what was committed.
            if self.votes_for_itself(id) && !vote.is_empty {
                supporters.push(voter);
                highest_zxid = highest_zxid.max(Some(zxid));
            }
        }

        let Some(highest_zxid) = highest_zxid else { return false };
        // `needs_only_votes`: each quorum includes one of the supporters, so they have each commit. But they are no quorum.
        highest_zxid >= committed && self.quorum.needs_only_votes(supporters, highest_zxid)
    }

    /// Returns true if a candidate has logged its own removal, and so may be unable to lead. A damaged member then first tries to
    /// repair its logs from those of others, which needs no leader, unlike a resync.
    pub(crate) fn finds_leaving_candidate(&self) -> bool {
        self.replies.votes().any(|(voter, vote)| vote.is_leaving && self.votes_for_itself(voter))
    }

    fn votes_for_itself(&self, voter: ServerId) -> bool {
        let candidate = self.replies.vote_of(voter).and_then(|vote| vote.candidate());
        candidate.is_some_and(|candidate| candidate.id == voter)
    }

    /// The voters that have the data of `leader`, and will keep it. The leader counts by its own answer, like the others.
    fn serving_under(&self, leader: ServerId) -> impl Iterator<Item = ServerId> {
        let serving = self.replies.votes().filter(move |(_, vote)| {
            vote.messages.is_confirmed() && vote.is_reliable && vote.has_leader() && vote.leader == leader
        });
        serving.map(|(voter, _)| voter)
    }

    fn known_leader(&self) -> Option<ServerId> {
        let (_, vote) = self.replies.votes().find(|(_, vote)| vote.has_leader())?;
        Some(vote.leader)
    }

    pub(crate) fn silent(&self) -> Vec<ServerId> {
        self.replies.silent_in_poll(self.me, self.quorum)
    }

    fn refuse_after_timeout(&self, why: String) -> PollVerdict {
        if self.has_timed_out { PollVerdict::Refused(why) } else { PollVerdict::Pending }
    }
}

#[cfg(test)]
mod tests {
    use zk_jute::election::Notification;

    use super::*;
    use crate::config::Membership;
    use crate::recovery::history_report::{HistoryKind, HistoryReport};
    use crate::recovery::vote_flag::VoteFlag;
    use crate::recovery::voter_replies::MESSAGES_TO_CONFIRM;

    const SURVIVOR: ServerId = ServerId(1);
    const ME: ServerId = ServerId(2);
    const THIRD: ServerId = ServerId(3);

    fn vote(state: PeerState, leader: ServerId, zxid: i64) -> Notification {
        let config = Some("version=0".into());
        Notification { state, leader, zxid: Zxid(zxid), election_epoch: 1, peer_epoch: 0, version: 2, config }
    }

    fn looks_with(voter: ServerId, zxid: i64) -> (ServerId, Notification) {
        (voter, vote(PeerState::Looking, voter, zxid))
    }

    /// The verdicts before and after the timeout, when each of `answers` has come often enough.
    fn verdicts(
        answers: &[(ServerId, Notification)],
        check: impl Fn(&VoterPoll<'_>) -> PollVerdict,
    ) -> [&'static str; 2] {
        let lines = "server.1=a:1:2;3\nserver.2=b:1:2;3\nserver.3=c:1:2;3";
        let quorum = QuorumVerifier::new(&Membership::parse(lines).expect("three voters"));
        let mut replies = VoterReplies::default();
        for (voter, notification) in answers {
            for _ in 0..MESSAGES_TO_CONFIRM {
                replies.record_vote(*voter, notification);
            }
        }

        [false, true].map(|has_timed_out| {
            match check(&VoterPoll { me: ME, quorum: &quorum, replies: &replies, has_timed_out }) {
                PollVerdict::Pending => "pending",
                PollVerdict::Allowed => "allowed",
                PollVerdict::HasLeader(_) => "has a leader",
                PollVerdict::Refused(_) => "refused",
            }
        })
    }

    fn for_survivor(answers: &[(ServerId, Notification)]) -> [&'static str; 2] {
        verdicts(answers, |poll| poll.may_initialize_for_survivor(SURVIVOR))
    }

    /// Fault: if a majority had lost its data, there was no way to begin again with the copy that was left.
    #[test]
    fn a_member_begins_empty_for_the_chosen_copy_unless_a_newer_one_exists() {
        assert_eq!(for_survivor(&[looks_with(SURVIVOR, 7), looks_with(THIRD, -1)]), ["allowed"; 2]);
        assert_eq!(
            for_survivor(&[looks_with(SURVIVOR, 7), looks_with(THIRD, 8)]),
            ["refused"; 2],
            "a newer copy"
        );
        assert_eq!(
            for_survivor(&[looks_with(SURVIVOR, 7)]),
            ["pending", "allowed"],
            "the third voter is gone"
        );
        assert_eq!(for_survivor(&[looks_with(THIRD, -1)]), ["pending", "refused"], "no copy");
    }

    /// Fault: a voter that was still loading counted as one without data.
    #[test]
    fn a_member_waits_for_the_zxid_of_a_voter_that_loads() {
        let report = HistoryReport::of(HistoryKind::Unknown, LogPosition::default());
        let loads = |voter| (voter, report.add_to(vote(PeerState::Looking, voter, -1)));

        assert_eq!(for_survivor(&[loads(SURVIVOR), looks_with(THIRD, -1)]), ["pending", "refused"]);
        assert_eq!(for_survivor(&[looks_with(SURVIVOR, 7), loads(THIRD)]), ["pending", "allowed"]);
    }

    /// Fault: a member quarantined its data because of a follower that had none yet, and the others were no quorum.
    #[test]
    fn a_member_gives_its_data_up_only_while_a_quorum_of_others_has_it() {
        let may_resync = |is_unreliable| {
            let follower =
                VoteFlag::Unreliable.add_if(is_unreliable, vote(PeerState::Following, SURVIVOR, 7));
            verdicts(&[(SURVIVOR, vote(PeerState::Leading, SURVIVOR, 7)), (THIRD, follower)], |poll| {
                poll.may_resync()
            })
        };

        assert_eq!(may_resync(false), ["allowed"; 2]);
        assert_eq!(may_resync(true), ["refused"; 2], "the follower has yet to get the data");
    }
}
