//! Notifications in and out, whatever the role (upstream `FastLeaderElection.WorkerReceiver`).
//!
//! A *question* is a notification that asks for the vote of its receiver, and is no vote itself. A member
//! asks while it cannot vouch for its files, and before it quarantines its data.
//!
//! `version: 2` is upstream's format of a notification that carries the configuration.

use zk_jute::election::{Notification, PeerState};
use zk_jute::{ServerId, Zxid};

use super::pending_action::PendingAction;
use super::{CtxParts, Peer, RoleState, UnusableData};
use crate::effect::{Effect, Observation};
use crate::election::{ElectionAction, Round, Vote};
use crate::mutants::{mutant, mutate};
use crate::plausible;
use crate::recovery::history_report::HistoryReport;
use crate::recovery::vote_flag::VoteFlag;
use crate::recovery::voter_replies::is_question;

impl Peer {
    /// A notification came. The election gets it if there is one. A member with a leader answers senders that look for
    /// one with its vote. Between two roles the vote is kept for the next election, because the sender repeats it at ever longer
    /// intervals. A member in another state, as when it is fenced or has unusable data, sends no vote. `hear_report` may send its
    /// report.
    pub(super) fn notified(&mut self, parts: &mut CtxParts<'_>, from: ServerId, notification: &Notification) {
        // A member that is stopping (`drain`) takes no part in the next election.
        if self.drain.is_some() || from == self.member.my_id() {
            return;
        }

        let round = if let RoleState::Looking(election) = &self.role { election.round() } else { self.round };
        // An epoch or a round that is far ahead is refused, because the member would adopt it.
        if let Err(why) = plausible::notification(notification, self.member.epochs().accepted, round) {
            parts.out.emit(Effect::Observe(Observation::LinkFault { peer: from, why }));
            return;
        }

        if notification.state == PeerState::Looking {
            self.member.heard_of_first_secret(from, VoteFlag::WantsSecret.is_in(notification));
        }

        let report = HistoryReport::read(notification);
        if let Some(report) = report
            && self.member.members().committed.line(from).is_some()
        {
            self.replies.record_last_report(from, report);
        }
        if !self.hear_summary(parts, from, notification, report) {
            return;
        }

        // The notification has brought a newer configuration, which has ended the election or the leadership.
        if self.members_announced(parts, from, notification) {
            return;
        }

        if let RoleState::Learning(learner) = &mut self.role {
            learner.heard_vote_of(from);
        }

        // Recovery hears the notification first, because it may take away the vote of this member.
        let is_voter = self.member.quorum().is_voter(from);
        if is_voter {
            self.hear_report(parts, from, notification, report);
            // An admin action that polls the voters takes the notification as an answer.
            self.action_heard(parts, from, notification);
        } else {
            self.hear_observer(parts, from);
        }
        if notification.state == PeerState::Looking {
            // Only members without a leader send transactions for damaged logs, so this sender is worth asking soon.
            self.hurry_log_repair(parts);
        }
        // The vote may be for a new voter of a proposed configuration that this member does not know.
        self.learn_candidates(parts, from, notification);

        let is_admitted = self.admits(from, notification);
        if let RoleState::Looking(election) = &mut self.role {
            if !is_admitted {
                return;
            }
            let actions = election.receive(from, notification, self.member.quorum(), parts.now.mono);
            return self.perform(parts, actions);
        }
        self.notified_outside_election(parts, from, is_voter, notification);
    }

    fn notified_outside_election(
        &mut self,
        parts: &mut CtxParts<'_>,
        from: ServerId,
        is_voter: bool,
        notification: &Notification,
    ) {
        // The asker may give up its data because of the answer, so for a while no reconfiguration may rely on that data. While
        // one is pending, the answer is unreliable, and allows nothing.
        if let RoleState::Leading(leader) = &mut self.role
            && is_question(notification)
            && !VoteFlag::KeepsData.is_in(notification)
            && self.member.members().seen.is_none()
        {
            leader.reconfig.record_resync_poll(from, parts.now.mono);
        }

        if let RoleState::Leading(leader) = &mut self.role
            && is_voter
            && !is_question(notification)
        {
            // The leader records whether this voter still supports it, or has turned to another candidate.
            leader.hear_vote(from, notification);

            // The leader also records in which epoch the voter's history ends. It later refuses a voter whose history is
            // newer than its own epoch: that one would win another election, and the writes of this epoch would be lost.
            //
            // A member that has quarantined its history keeps its epochs, so without a zxid its epoch means nothing. That
            // holds also for a recovering voter, which names no candidate. A member that only asks a question still has its
            // history, and does not name it.
            let has_no_history = notification.zxid == Zxid::NONE;
            if notification.state == PeerState::Looking && (notification.leader == from || has_no_history) {
                leader.history_epochs.insert(from, if has_no_history { 0 } else { notification.peer_epoch });
            }
        }

        if matches!(
            self.role,
            RoleState::Loading | RoleState::DiskBackoff(_) | RoleState::AwaitingDisk | RoleState::Pausing(_)
        ) {
            return self.keep(from, notification);
        }

        // If the leader looks for a leader, it has stopped leading. Its notification may come before its links close.
        if notification.state == PeerState::Looking
            && matches!(&self.role, RoleState::Learning(learner) if learner.leader == from)
        {
            self.keep(from, notification);
            self.join_round_of_candidate(notification);
        }

        // Only senders that look for a leader get an answer: two members that have one would answer each other for
        // ever.
        if notification.state == PeerState::Looking {
            self.tell_settled_vote(parts, from);
        }
    }

    /// Sends the vote of a member that leads or learns.
    pub(super) fn tell_settled_vote(&self, parts: &mut CtxParts<'_>, to: ServerId) {
        let Some((vote, state)) = self.vote_of_role() else { return };
        parts.out.emit(Effect::SendVote { to, notification: self.answer(to, vote, state) });
    }

    /// The vote with which this member has found its leader, and the state that it tells with it.
    pub(super) fn vote_of_role(&self) -> Option<(Vote, PeerState)> {
        match &self.role {
            RoleState::Leading(leader) => Some((leader.vote, PeerState::Leading)),
            RoleState::Learning(learner) if learner.observer => Some((learner.vote, PeerState::Observing)),
            RoleState::Learning(learner) => Some((learner.vote, PeerState::Following)),
            _ => None,
        }
    }

    /// Repeats this member's vote in a later round, if the one that it has elected still offers itself with the same history.
    ///
    /// A member outside the committed voters elects as soon as those agree. But the candidate may need it for the quorum of a
    /// proposed configuration. Two such members could each begin a round just after the other has left the election, for ever.
    fn join_round_of_candidate(&mut self, offer: &Notification) {
        let is_outsider = !self.member.members().committed.is_voter(self.member.my_id());
        let has_served = self.serves() == Some(true);
        let RoleState::Learning(learner) = &mut self.role else { return };

        let (vote, round) = (&mut learner.vote, Round::from_wire(offer.election_epoch));
        let is_same =
            (vote.leader, vote.zxid, vote.peer_epoch) == (offer.leader, offer.zxid, offer.peer_epoch);
        if is_outsider && !has_served && is_same && round > vote.round {
            vote.round = round;
            self.round = round;
        }
    }

    /// Ends the waits for voters that have gone.
    pub(super) fn excuse_unreachable(&mut self, parts: &mut CtxParts<'_>) {
        match &mut self.role {
            // The election skips its wait for a better vote if only unreachable voters could bring one.
            RoleState::Looking(election) => {
                election.skip_final_wait(&self.member.unreachable, self.member.quorum(), parts.now.mono)
            }
            // A leader that is not established yet ends its role if it can no longer get a quorum.
            RoleState::Leading(leader) => {
                let flow = leader.require_reachable_quorum(&mut parts.ctx(&mut self.member));
                self.conclude(parts, flow);
            }
            _ => {}
        }
    }

    /// See [`PendingAction::withdraws`].
    fn withdraws(&self) -> bool {
        self.running_action.as_ref().is_some_and(PendingAction::withdraws)
    }

    pub(super) fn answer(&self, to: ServerId, mut vote: Vote, state: PeerState) -> Notification {
        // If this member lacks the leader's data, is about to leave or knows of a reconfiguration, the asker must not
        // quarantine its own data because of it.
        let unreliable =
            self.withdraws() || self.serves() != Some(true) || self.member.members().seen.is_some();

        // This member took its vote from an answer without a zxid, which would make this one unreliable too.
        if !unreliable && vote.zxid == Zxid::NONE {
            vote.zxid = self.member.journal.applied();
        }
        VoteFlag::Unreliable.add_if(unreliable, self.notification(to, vote, state))
    }

    /// Keeps the newest vote of a voter that looks for a leader. Votes of members with a leader may be wrong by the
    /// time this member looks for one, and they answer its broadcast anyway. Bound: the voters.
    fn keep(&mut self, from: ServerId, notification: &Notification) {
        if !self.member.quorum().is_voter(from) {
            return;
        }
        if notification.state == PeerState::Looking {
            self.kept_votes.insert(from, notification.clone());
        } else {
            self.kept_votes.remove(&from);
        }
    }

    /// Gives the kept votes to the election that has just begun (upstream's `recvqueue`).
    pub(super) fn replay_kept_votes(&mut self, parts: &mut CtxParts<'_>) {
        for (from, notification) in std::mem::take(&mut self.kept_votes) {
            self.notified(parts, from, &notification);
        }
    }

    /// The vote of the current role. Its epoch is the leader's new one once the leader is established, so that a member
    /// that looks later finds the same vote everywhere (ZOOKEEPER-1732).
    pub(super) fn settled_vote(&self) -> Option<Vote> {
        self.vote_of_role().map(|(vote, _)| vote).or(self.vote)
    }

    pub(super) fn perform(&mut self, parts: &mut CtxParts<'_>, actions: Vec<ElectionAction>) {
        for action in actions {
            match action {
                ElectionAction::Broadcast => self.broadcast_proposal(parts),
                ElectionAction::Answer(to) => {
                    if let RoleState::Looking(election) = &self.role {
                        self.send_vote(parts, to, election.vote_for(to), PeerState::Looking);
                    }
                }
                // A damaged voter asks whether a candidate reaches its required position. Only a candidate's own vote
                // proves that.
                ElectionAction::AnswerDamaged(to, own) => self.send_vote(parts, to, own, PeerState::Looking),
                ElectionAction::Ask(to) => self.ask(parts, to),
                ElectionAction::Decided(outcome) => self.decided(parts, outcome),
            }
        }
    }

    pub(super) fn broadcast_proposal(&self, parts: &mut CtxParts<'_>) {
        let RoleState::Looking(election) = &self.role else { return };
        for to in self.member.quorum().voters().into_iter().filter(|sid| *sid != self.member.my_id()) {
            self.send_vote(parts, to, election.vote_for(to), PeerState::Looking);
        }
    }

    /// A leader that stops takes no part in the next election, but votes for its successor. So every voter has voted,
    /// and the others do not wait for a better vote.
    pub(super) fn vote_for_successor(&self, parts: &mut CtxParts<'_>, (leader, zxid): (ServerId, Zxid)) {
        let peer_epoch = i64::from(self.member.epochs().current.get());
        let state = PeerState::Looking;
        let vote = Vote { leader, zxid, peer_epoch, round: self.round.next(), state, version: 2 };
        for to in self.member.quorum().voters().into_iter().filter(|sid| *sid != self.member.my_id()) {
            self.send_vote(parts, to, vote, state);
        }
    }

    /// Asks a voter for its state; see [`crate::recovery::voter_replies`].
    pub(super) fn ask(&self, parts: &mut CtxParts<'_>, to: ServerId) {
        self.send_without_vote(parts, to, PeerState::Looking);
    }

    /// Tells a voter of data that this member cannot vote with. The notification has the state `Observing`, which no election
    /// answers or counts from a voter.
    ///
    /// The simulator's scenario `empty_members_wait_beside_unusable_data` shows why empty members must hear
    /// of that data.
    pub(super) fn tell_report(&self, parts: &mut CtxParts<'_>, to: ServerId) {
        self.send_without_vote(parts, to, PeerState::Observing);
    }

    fn send_without_vote(&self, parts: &mut CtxParts<'_>, to: ServerId, state: PeerState) {
        let leader = self.member.my_id();
        // A damaged member names the epoch that it requires. A candidate recognizes it by that, and answers with its own vote.
        let required = self.unusable().and_then(UnusableData::required_position);
        let peer_epoch = required.map_or(0, |(epoch, _)| i64::from(epoch.get()));
        let question = Vote { leader, zxid: Zxid::NONE, peer_epoch, round: Round::NONE, state, version: 2 };
        self.send_vote(parts, to, question, state);
    }

    fn send_vote(&self, parts: &mut CtxParts<'_>, to: ServerId, vote: Vote, state: PeerState) {
        // A member that quarantined its files for this candidate could lose the only right copy.
        // `contradicts_log`: the tree does not fit the digests in the own files. `is_trusted`: a person has said that it counts.
        let is_suspect = self.member.data_state.contradicts_log() && !self.member.data_state.is_trusted();
        let warns = is_suspect && vote.leader == self.member.my_id();
        mutate!(mutant!("suspect_candidate_covers") => warns = false);

        // This member has logged its own removal from the voters, so it may be unable to lead. A damaged voter takes that into
        // account before it quarantines its data.
        let leaves =
            self.member.members().seen.as_ref().is_some_and(|seen| !seen.is_voter(self.member.my_id()));

        let notification = self.notification(to, vote, state);
        // A member that follows or leads adds no report, because its history still grows.
        let notification =
            if self.serves().is_some() { notification } else { self.report_for(to).add_to(notification) };
        let keeps_data = is_question(&notification) && !self.withdraws();
        let notification = VoteFlag::KeepsData.add_if(keeps_data, notification);
        let notification = VoteFlag::Leaving.add_if(leaves, notification);
        let notification = VoteFlag::Unreliable.add_if(warns, notification);
        parts.out.emit(Effect::SendVote { to, notification });
    }

    fn notification(&self, to: ServerId, vote: Vote, state: PeerState) -> Notification {
        let notification = Notification {
            state,
            leader: vote.leader,
            zxid: vote.zxid,
            election_epoch: vote.round.to_wire(),
            peer_epoch: vote.peer_epoch,
            version: 2,
            config: Some(self.members_for_vote(vote.leader)),
        };
        let notification = self
            .summary_for(to)
            .iter()
            .fold(notification, |notification, summary| summary.add_to(notification));
        let notification = VoteFlag::WantsSecret.add_if(self.member.wants_first_secret(), notification);

        // A sender with an empty history may have lost its disk, so the flag warns that its vote does not show what
        // was committed. A vote for an empty history shows that by itself.
        VoteFlag::Empty.add_if(self.member.has_empty_history() && vote.zxid > Zxid::ZERO, notification)
    }
}
