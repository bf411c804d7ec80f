//! The election itself, as a state machine over notifications and time (upstream `FastLeaderElection.lookForLeader`).
//!
//! Each voter begins by proposing itself, and broadcasts its *proposal* whenever that changes. It adopts each better vote that
//! it receives: by epoch, then zxid, then id. When a quorum supports the proposal, the *final wait* begins. If no better vote
//! comes in that time, the proposal is elected. Votes count only within one round, and a member that hears of
//! a later round joins it. A member that comes late joins the leader that a quorum of *settled* members,
//! which follow or lead, reports.
//!
//! The election adds these rules to upstream's:
//!
//! - A member without a history has the zxid [`Zxid::NONE`]. It does not vote, and votes for it do not count (invariant 9).
//! - A recovering voter never proposes itself, and supports only a candidate that
//!   [covers](zk_jute::damage::covers) its required position. The one exception is
//!   [`Election::waives_required_position`].
//! - If recovering voters give a quorum only to a shorter log, that candidate *insists*: see [`Election::update_insistence`].
//! - A voter that only a proposed configuration has proposes itself in some rounds only: see [`super::turns`].
//! - A former leader that heard from no quorum, or a member whose tree may be wrong, listens before it proposes itself: see
//!   [`Election::listen_first`].
//! - The final wait is skipped if no better vote can come: see [`Election::all_voters_agree`].
//!
//! The election decides nothing about durability. Its caller starts it only from a zxid that is in the log (invariant 5).

use std::collections::{BTreeMap, BTreeSet};

use zk_jute::damage::covers;
use zk_jute::election::{Notification, PeerState};
use zk_jute::{ServerId, Zxid};

use super::candidacy::Candidacy;
use super::vote::{Round, Vote};
use crate::config::QuorumVerifier;
use crate::mutants::{mutant, mutate};
use crate::recovery::vote_flag::VoteFlag;
use crate::time::Instant;

/// The leader in the vote of a member that may not offer itself and knows no candidate yet (upstream `getInitId`).
const NO_CANDIDATE: ServerId = ServerId(i64::MIN);

/// A candidate waits this many final waits before it [insists](Election::update_insistence). Other voters adopt a better vote
/// within that time.
const INSIST_WAITS: u64 = 3;

/// What the caller must do, in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ElectionAction {
    /// Send every voter its `Election::vote_for`, which as a rule is the current proposal.
    Broadcast,
    /// Send one member its `Election::vote_for`.
    Answer(ServerId),
    /// Send this member's own vote to one with damaged files. Before it gives those up, it asks whether a candidate covers its
    /// required position.
    AnswerDamaged(ServerId, Vote),
    /// Ask one voter for its vote, with a notification of round 0.
    Ask(ServerId),
    /// The election is over.
    Decided(ElectionOutcome),
}

/// Who leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ElectionOutcome {
    pub leader: ServerId,
    /// The vote to report from now on to members that are still looking.
    pub vote: Vote,
}

/// The intervals of the election, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct ElectionIntervals {
    /// The first pause between two broadcasts of the same proposal. It doubles up to `max_ms`.
    pub min_ms: u64,
    pub max_ms: u64,
    /// The length of the final wait.
    pub finalize_ms: u64,
}

/// One election, from the first broadcast to the decision.
#[derive(Debug)]
pub struct Election {
    my_id: ServerId,
    candidacy: Candidacy,
    intervals: ElectionIntervals,
    /// The voters of a configuration that this member has not logged. See [`Self::admit`].
    proposed_voters: Option<QuorumVerifier>,

    round: Round,
    /// True in the round that `start` has begun, and in one that a new voter has begun at the end of its turn. The first round of
    /// a process does not count: each connection is new then, and may bring an old vote. See `all_voters_agree`.
    began_round: bool,
    /// The vote of this member for itself. It names [`NO_CANDIDATE`] while the member does not offer itself. The epoch and zxid
    /// of a recovering voter are its required position.
    own: Vote,
    /// The vote that this member supports.
    proposal: Vote,

    /// The votes of this round, by voter.
    received: BTreeMap<ServerId, Vote>,
    /// The votes of members that follow or lead, whatever their round.
    settled: BTreeMap<ServerId, Vote>,
    /// The recovering voters that have said so, each with the epoch that it requires. Bound: the voters.
    recovering_voters: BTreeMap<ServerId, i64>,
    /// The voters whose last notification had [`VoteFlag::Empty`]: their history has no transaction. Bound: the voters.
    empty_voters: BTreeSet<ServerId>,

    /// Set while this member [only listens](Self::listen_first): the voters that it has heard from.
    heard: Option<BTreeSet<ServerId>>,
    /// How long it goes on listening after it has heard from a quorum.
    listen_delay_ms: u64,
    /// When that delay ends.
    offers_at: Option<Instant>,

    broadcast_interval_ms: u64,
    next_broadcast: Instant,
    /// True if this recovering voter has sent questions in place of its last broadcast.
    has_asked: bool,

    /// Set while a quorum supports the proposal: when the final wait ends.
    finalize_at: Option<Instant>,
    /// See [`Self::skip_final_wait`].
    may_skip_wait_until: Instant,
    /// Set while a quorum supports this member, and none supports its proposal: when it leads although it knows a longer log.
    insists_at: Option<Instant>,
}

impl Election {
    /// Starts the round after `last_round` with what this member has: its last zxid and epoch.
    pub fn start(
        my_id: ServerId,
        candidacy: Candidacy,
        intervals: ElectionIntervals,
        last_round: Round,
        (zxid, peer_epoch): (Zxid, i64),
        now: Instant,
    ) -> Self {
        let round = last_round.next();
        let leader = if candidacy.offers(round) { my_id } else { NO_CANDIDATE };
        // 2 is the present version of upstream's notifications.
        let own = Vote { leader, zxid, peer_epoch, round, state: PeerState::Looking, version: 2 };

        Self {
            my_id,
            candidacy,
            intervals,
            proposed_voters: None,
            round,
            began_round: last_round > Round::NONE,
            own,
            proposal: own,
            received: BTreeMap::new(),
            settled: BTreeMap::new(),
            recovering_voters: BTreeMap::new(),
            empty_voters: BTreeSet::new(),
            heard: None,
            listen_delay_ms: 0,
            offers_at: None,
            broadcast_interval_ms: intervals.min_ms,
            next_broadcast: now.plus_ms(intervals.min_ms),
            has_asked: false,
            finalize_at: None,
            may_skip_wait_until: now.plus_ms(intervals.finalize_ms),
            insists_at: None,
        }
    }

    /// Makes this member offer itself only `delay_ms` after it has heard from a quorum. Call this before [`Self::begin`].
    ///
    /// Otherwise a leader that can send and not receive would win with its longer log, and the others would wait `initLimit` for
    /// it. A member whose tree may be wrong has a delay, so that one with a right tree wins first.
    ///
    /// Meanwhile its vote names no candidate, but keeps its zxid. A member that polls the voters would take
    /// the zxid -1 for that of a member without data.
    pub fn listen_first(&mut self, delay_ms: u64) {
        self.listen_delay_ms = delay_ms;
        self.heard = Some(BTreeSet::new());
        self.own.leader = NO_CANDIDATE;
        self.proposal = self.own;
    }

    /// Proposes the successor of a handover if this member has a history and prefers that vote. The successor then wins even
    /// if its own vote is late. Call this before [`Self::begin`].
    pub fn support(&mut self, (leader, zxid): (ServerId, Zxid), quorum: &QuorumVerifier) {
        let vote = Vote { leader, zxid, ..self.own };
        if self.own.zxid != Zxid::NONE && self.prefers(vote, quorum.weight(leader)) {
            self.proposal = vote;
        }
    }

    /// Counts this member's own vote, and returns the first broadcast.
    pub fn begin(&mut self, quorum: &QuorumVerifier, now: Instant) -> Vec<ElectionAction> {
        self.record_heard(self.my_id, quorum, now);
        self.tally(quorum, now);
        vec![ElectionAction::Broadcast]
    }

    /// Ends the final wait if only voters that are `gone` could still bring a better vote. That makes a change of leader quick.
    /// It works only in the first `finalize_ms` of an election.
    pub fn skip_final_wait(&mut self, gone: &BTreeSet<ServerId>, quorum: &QuorumVerifier, now: Instant) {
        // Later in an election, a voter that was gone may be starting. It takes the final wait and may find a better candidate,
        // so members that skipped the wait would split the votes.
        let is_too_late = now > self.may_skip_wait_until;
        mutate!(mutant!("late_election_skips_the_final_wait") => is_too_late = false);
        if is_too_late {
            return;
        }

        if self.finalize_at.is_some() && self.all_voters_agree(quorum, gone) {
            self.finalize_at = Some(now);
        }
    }

    /// Begins the present round again with another candidacy, and with the zxid and epoch of `offer`.
    pub fn change_candidacy(
        &mut self,
        candidacy: Candidacy,
        offer: (Zxid, i64),
        quorum: &QuorumVerifier,
        now: Instant,
    ) -> Vec<ElectionAction> {
        let (zxid, peer_epoch) = offer;
        self.candidacy = candidacy;
        self.own.zxid = zxid;
        self.own.peer_epoch = peer_epoch;

        self.start_over(self.round, quorum, now)
    }

    /// Accepts the voters of a configuration that this member has not logged as candidates. Their own votes do not count here.
    ///
    /// Another voter's notification has named that configuration. The last commits may be only in the logs of its new voters, and
    /// one of those must then lead.
    pub fn admit(&mut self, proposed: QuorumVerifier) {
        self.proposed_voters = Some(proposed);
    }

    /// True if a vote for `sid` counts at this member.
    pub fn is_candidate(&self, sid: ServerId, quorum: &QuorumVerifier) -> bool {
        let is_admitted = self.proposed_voters.as_ref().is_some_and(|proposed| proposed.is_voter(sid));
        quorum.is_voter(sid) || (is_admitted && sid != self.my_id)
    }

    /// The vote to send to the member `to`.
    pub fn vote_for(&self, to: ServerId) -> Vote {
        // A recovering voter may refuse the proposal and accept this member, whose own vote it may never have heard.
        let required_epoch = self.recovering_voters.get(&to);
        let may_refuse_proposal = required_epoch.is_some_and(|epoch| *epoch > self.proposal.peer_epoch);
        if may_refuse_proposal && self.may_insist() {
            return self.own;
        }

        // A member that polls the voters would take the required zxid for data that this member has.
        if self.is_recovering_without_candidate() {
            return Vote { zxid: Zxid::NONE, ..self.proposal };
        }

        self.proposal
    }

    /// The round, to be handed to the next election.
    pub const fn round(&self) -> Round {
        self.round
    }

    /// When the caller must next call [`Self::tick`].
    pub fn deadline(&self) -> Instant {
        // The end of listening waits while the final wait runs.
        let timers = [self.finalize_at.or(self.offers_at), self.insists_at, self.candidacy.turn_ends()];
        timers.into_iter().flatten().fold(self.next_broadcast, Instant::min)
    }

    /// Acts on the first timer that has expired.
    pub fn tick(&mut self, quorum: &QuorumVerifier, now: Instant) -> Vec<ElectionAction> {
        // The final wait has brought no better vote.
        if self.finalize_at.is_some_and(|at| at <= now) {
            return vec![decided(self.proposal)];
        }

        // The longer log has found no quorum in time, and this member has one.
        let is_time_to_insist = self.insists_at.take_if(|at| *at <= now).is_some();
        if is_time_to_insist && self.may_insist() {
            self.proposal = self.own;
            return vec![ElectionAction::Broadcast, decided(self.own)];
        }

        // This member has listened for long enough, and no other candidate is about to win.
        if self.finalize_at.is_none() && self.offers_at.is_some_and(|at| at <= now) {
            self.offers_at = None;
            self.heard = None;
            return self.start_over(self.round.next(), quorum, now);
        }

        // This round has brought no leader. A new voter offers itself in some rounds, and leaves the others to the old voters,
        // because some members may not know it. So it begins the next round when its turn is over.
        if let Candidacy::NewVoter(turns) = &mut self.candidacy
            && turns.end_if_due(now)
        {
            let actions = self.start_over(self.round.next(), quorum, now);
            self.began_round = true;
            return actions;
        }

        if self.next_broadcast <= now {
            return self.repeat_proposal(quorum, now);
        }
        Vec::new()
    }

    /// Broadcasts the proposal again, at growing intervals.
    fn repeat_proposal(&mut self, quorum: &QuorumVerifier, now: Instant) -> Vec<ElectionAction> {
        self.broadcast_interval_ms = (self.broadcast_interval_ms * 2).min(self.intervals.max_ms);
        self.next_broadcast = now.plus_ms(self.broadcast_interval_ms);

        // A Java server ignores a vote without a candidate, and does not repeat its own while any message comes. So every other
        // time, a recovering voter asks for the votes that it lacks.
        let mut questions = Vec::new();
        if self.is_recovering_without_candidate() && !self.has_asked {
            for voter in quorum.voters() {
                if voter != self.my_id && !self.received.contains_key(&voter) {
                    questions.push(ElectionAction::Ask(voter));
                }
            }
        }

        self.has_asked = !questions.is_empty();
        if self.has_asked { questions } else { vec![ElectionAction::Broadcast] }
    }

    /// Takes in a notification from another member.
    pub fn receive(
        &mut self,
        from: ServerId,
        notification: &Notification,
        quorum: &QuorumVerifier,
        now: Instant,
    ) -> Vec<ElectionAction> {
        let has_new_proposal = self.record_heard(from, quorum, now);
        let mut actions = self.receive_notification(from, notification, quorum, now);

        if has_new_proposal && !actions.contains(&ElectionAction::Broadcast) {
            actions.insert(0, ElectionAction::Broadcast);
        }
        actions
    }

    /// Records that a member that [only listens](Self::listen_first) has heard from `from`. Returns true if that has changed its
    /// proposal.
    fn record_heard(&mut self, from: ServerId, quorum: &QuorumVerifier, now: Instant) -> bool {
        let Some(heard) = &mut self.heard else { return false };
        if !quorum.is_voter(from) {
            return false;
        }

        heard.insert(from);
        if !quorum.is_quorum_of_any(heard.iter().copied().chain([self.my_id])) {
            return false;
        }

        if self.listen_delay_ms > 0 {
            self.offers_at.get_or_insert(now.plus_ms(self.listen_delay_ms));
            return false;
        }

        self.heard = None;
        self.own.leader = self.own_candidate();

        // A candidate that it supports already has as long a log, and may have ended its election because of that vote.
        if self.proposal.leader != NO_CANDIDATE {
            return false;
        }

        self.proposal = self.own;
        self.finalize_at = None;
        true
    }

    /// Sorts a notification by its sender, its candidate and its state.
    fn receive_notification(
        &mut self,
        from: ServerId,
        notification: &Notification,
        quorum: &QuorumVerifier,
        now: Instant,
    ) -> Vec<ElectionAction> {
        if !quorum.is_voter(from) {
            // Two members without a vote would answer each other for ever. So would an observer that has found its leader: it
            // answers every member that still looks for one.
            let answers = quorum.is_voter(self.my_id) && notification.state == PeerState::Looking;
            return if answers { vec![ElectionAction::Answer(from)] } else { Vec::new() };
        }

        if VoteFlag::Empty.is_in(notification) {
            self.empty_voters.insert(from);
        } else {
            self.empty_voters.remove(&from);
        }

        if !self.is_candidate(notification.leader, quorum) {
            return self.receive_without_candidate(from, notification, quorum, now);
        }

        let vote = Vote {
            leader: notification.leader,
            zxid: notification.zxid,
            peer_epoch: notification.peer_epoch,
            round: Round::from_wire(notification.election_epoch),
            state: notification.state,
            version: notification.version,
        };
        match notification.state {
            PeerState::Looking => self.receive_looking(from, vote, quorum, now),
            PeerState::Following | PeerState::Leading => self.receive_settled(from, vote, quorum),
            PeerState::Observing => Vec::new(),
        }
    }

    /// Takes in the notification of a voter that names no candidate, or one that this member does not accept. Upstream's members
    /// ignore it, so that such a voter never takes part.
    fn receive_without_candidate(
        &mut self,
        from: ServerId,
        notification: &Notification,
        quorum: &QuorumVerifier,
        now: Instant,
    ) -> Vec<ElectionAction> {
        if !self.has_vote() || notification.state != PeerState::Looking {
            return Vec::new();
        }

        let earlier_answer = self.vote_for(from);
        let is_recovering = notification.leader == NO_CANDIDATE && notification.zxid == Zxid::NONE;
        if is_recovering {
            self.recovering_voters.insert(from, notification.peer_epoch);
        }

        // The sender does not count votes of older rounds, so this member joins its round.
        let round = Round::from_wire(notification.election_epoch);
        if round > self.round {
            return self.start_over(round, quorum, now);
        }

        // The epoch that the sender requires may call for this member's own vote in place of its proposal.
        if self.vote_for(from) != earlier_answer {
            return vec![ElectionAction::Answer(from)];
        }
        Vec::new()
    }

    /// Takes in the vote of a voter that looks for a leader too.
    fn receive_looking(
        &mut self,
        from: ServerId,
        vote: Vote,
        quorum: &QuorumVerifier,
        now: Instant,
    ) -> Vec<ElectionAction> {
        // A damaged member asks whether a candidate covers its required position. Only a candidate's own vote proves that.
        // The question has no zxid and no round, like each question of a poll. But it has the required epoch in place of 0.
        let is_damaged = vote.zxid == Zxid::NONE && vote.round == Round::NONE && vote.peer_epoch > 0;
        mutate!(mutant!("damaged_member_hears_only_the_proposal") => is_damaged = false);
        if is_damaged && self.own.leader == self.my_id {
            return vec![ElectionAction::AnswerDamaged(from, self.own)];
        }

        // A member without history takes no part in choosing a leader, and votes for one without history do not count:
        // two wiped members must never elect one of themselves (invariant 9).
        if !self.has_vote() || vote.zxid == Zxid::NONE {
            return self.answer_if_behind(from, vote, quorum);
        }

        // A offered 1/7 before its log was truncated or lost, and ends at 1/5. B still proposes A with 1/7. A must not support
        // that vote, and if it ignored the vote, the others could elect it all the same. Only a new round helps: all members
        // forget the votes, and start with their own again.
        let weight = self.weight_of(vote.leader, quorum);
        let overstates_own_log = vote.leader == self.my_id && vote.beats(&self.own, weight);
        if overstates_own_log && vote.round >= self.round {
            return self.start_over(vote.round.next(), quorum, now);
        }

        // No recovering voter votes for itself, so the sender has recovered. Two such members that went on sending each other
        // only their own votes would never agree.
        if vote.leader == from {
            self.recovering_voters.remove(&from);
        }

        if vote.round < self.round {
            return self.receive_earlier_round(from, vote, weight, quorum);
        }

        let mut actions = Vec::new();
        if vote.round > self.round {
            self.enter_round(vote.round, now);
            if self.prefers(vote, weight) {
                self.adopt(vote);
            }
            actions.push(ElectionAction::Broadcast);
        } else if self.prefers(vote, weight) {
            self.adopt(vote);
            self.finalize_at = None;
            actions.push(ElectionAction::Broadcast);
        } else if !self.received.contains_key(&from) {
            // The sender may have had a leader when the proposal came, and would wait for the next broadcast.
            actions.push(ElectionAction::Answer(from));
        }
        self.received.insert(from, vote);

        if self.waives_required_position(vote, weight, quorum) {
            self.adopt(vote);
            self.finalize_at = None;
            actions = vec![ElectionAction::Broadcast];
        }

        self.tally(quorum, now);
        actions
    }

    /// Takes in a vote of an earlier round. It does not count, but its sender must learn of this round.
    fn receive_earlier_round(
        &mut self,
        from: ServerId,
        vote: Vote,
        weight: u32,
        quorum: &QuorumVerifier,
    ) -> Vec<ElectionAction> {
        // A Java server joins the round of a recovering voter only if that names a candidate.
        if self.is_recovering_without_candidate() && vote.leader == from && self.prefers(vote, weight) {
            self.adopt(vote);
            return vec![ElectionAction::Broadcast];
        }

        self.answer_if_behind(from, vote, quorum)
    }

    /// Tells the sender of `vote` of this round, if it is in an earlier one.
    fn answer_if_behind(&self, from: ServerId, vote: Vote, quorum: &QuorumVerifier) -> Vec<ElectionAction> {
        // Only a voter answers, because members ignore the round of others. A member that got such an answer would answer it,
        // and so on for ever.
        if vote.round < self.round && quorum.is_voter(self.my_id) {
            return vec![ElectionAction::Answer(from)];
        }
        Vec::new()
    }

    /// Takes in the vote of a voter that follows or leads. This member joins a leader that is confirmed.
    fn receive_settled(
        &mut self,
        from: ServerId,
        vote: Vote,
        quorum: &QuorumVerifier,
    ) -> Vec<ElectionAction> {
        // The sender has ended this very round, so the votes of those that still look count together with it.
        if vote.round == self.round {
            // Upstream keeps these without their version, so that only the leader's id is compared.
            self.received.insert(from, Vote { version: 0, ..vote });
            if self.is_leader_confirmed(&self.received, vote, quorum) {
                return vec![decided(vote)];
            }
        }

        self.settled.insert(from, vote);
        if self.is_leader_confirmed(&self.settled, vote, quorum) {
            self.round = vote.round;
            return vec![decided(vote)];
        }
        Vec::new()
    }

    /// True if `votes` show that the candidate of `vote` is the leader.
    fn is_leader_confirmed(
        &self,
        votes: &BTreeMap<ServerId, Vote>,
        vote: Vote,
        quorum: &QuorumVerifier,
    ) -> bool {
        let supporters = supporters_of(vote, votes);

        if vote.leader == self.my_id {
            // Stale votes of the others never make a member without history the leader.
            let has_history = self.own.zxid != Zxid::NONE && !self.candidacy.is_recovering();
            return quorum.is_quorum(supporters) && vote.round == self.round && has_history;
        }

        // The leader itself must have said that it leads. Otherwise members would elect a crashed leader over and over.
        let says_it_leads = votes.get(&vote.leader).is_some_and(|leader| leader.state == PeerState::Leading);
        // During a reconfiguration, `is_quorum` needs a quorum of both configurations. To join a leader, one is enough: the old
        // voters establish it while it waits for the new ones, and this member may be one of those.
        quorum.is_quorum_of_any(supporters) && says_it_leads
    }

    /// Joins `round` with this member's own vote.
    fn start_over(&mut self, round: Round, quorum: &QuorumVerifier, now: Instant) -> Vec<ElectionAction> {
        self.enter_round(round, now);
        self.tally(quorum, now);
        vec![ElectionAction::Broadcast]
    }

    /// Forgets the votes of the last round, and proposes what this member offers in the new one.
    fn enter_round(&mut self, round: Round, now: Instant) {
        if let Candidacy::NewVoter(turns) = &mut self.candidacy {
            turns.begin_round(now);
        }
        self.round = round;
        self.began_round = false;

        self.own.round = round;
        self.own.leader = self.own_candidate();
        self.proposal = self.own;

        self.received.clear();
        self.finalize_at = None;
        self.insists_at = None;
    }

    /// This member's first vote in the present round. It names the member itself, or no candidate.
    fn own_candidate(&self) -> ServerId {
        let only_listens = self.heard.is_some();
        if !only_listens && self.candidacy.offers(self.round) { self.my_id } else { NO_CANDIDATE }
    }

    /// Makes the candidate of `vote` this member's proposal in the present round.
    fn adopt(&mut self, vote: Vote) {
        self.proposal = Vote { round: self.round, state: PeerState::Looking, version: 2, ..vote };
    }

    /// True if `vote` replaces the proposal. `weight` is that of its candidate.
    fn prefers(&self, vote: Vote, weight: u32) -> bool {
        if !self.candidacy.is_recovering() {
            return vote.beats(&self.proposal, weight);
        }

        // A has lost its data after it acknowledged 1/6, and B ends at 1/5. A and C may have committed 1/6, so A refuses B.
        let required = (self.own.peer_epoch, self.own.zxid);
        self.is_better_for_recovering(vote, weight) && covers((vote.peer_epoch, vote.zxid), required)
    }

    /// Orders votes for a recovering voter. It never supports itself, and any other candidate is better than none.
    fn is_better_for_recovering(&self, vote: Vote, weight: u32) -> bool {
        let is_first_candidate = self.proposal.leader == NO_CANDIDATE && weight > 0;
        vote.leader != self.my_id && (is_first_candidate || vote.beats(&self.proposal, weight))
    }

    /// True if this recovering voter supports `vote` even if that does not cover its required position.
    ///
    /// Of four voters, D requires 1/3, and A and B end at 1/2. Each quorum has A or B, so 1/3 was never committed, and D may
    /// support B. Votes can be old, so the leader checks that again.
    ///
    /// The simulator's scenario `emptied_member_cannot_deny_a_commit` shows why an empty voter does not count
    /// for that.
    fn waives_required_position(&self, vote: Vote, weight: u32, quorum: &QuorumVerifier) -> bool {
        // The member knows that its lost history was committed up to this zxid, so it never waives that part.
        let Candidacy::Recovering(known_committed) = self.candidacy else { return false };
        if !self.is_better_for_recovering(vote, weight) || vote.zxid < known_committed {
            return false;
        }

        // An empty history proves nothing, because `db.autocreate` can hide a lost disk.
        let supporters = supporters_of(vote, &self.received).filter(|sid| !self.empty_voters.contains(sid));
        // This holds if each quorum has one of the supporters, so that they have each commit, and they are no quorum by
        // themselves.
        quorum.needs_only_votes(supporters, vote.zxid)
    }

    /// Counts the votes of this round, and sets the timers that end the election.
    fn tally(&mut self, quorum: &QuorumVerifier, now: Instant) {
        if !self.has_vote() {
            return;
        }

        self.received.insert(self.my_id, self.proposal);
        self.update_final_wait(quorum, now);
        self.update_insistence(quorum, now);
    }

    /// Starts the final wait when a quorum supports the proposal, and cancels it when the quorum is gone.
    fn update_final_wait(&mut self, quorum: &QuorumVerifier, now: Instant) {
        let has_quorum = quorum.is_quorum(supporters_of(self.proposal, &self.received));

        if !has_quorum || self.proposal.leader == NO_CANDIDATE {
            self.finalize_at = None;
        } else if self.all_voters_agree(quorum, &BTreeSet::new()) {
            self.finalize_at = Some(now);
        } else if self.finalize_at.is_none() {
            self.finalize_at = Some(now.plus_ms(self.intervals.finalize_ms));
        }
    }

    /// True if the votes are fresh, and every voter supports the proposal or is gone, so that no better vote can come. Upstream
    /// waits even then.
    fn all_voters_agree(&self, quorum: &QuorumVerifier, gone: &BTreeSet<ServerId>) -> bool {
        // A new connection between members begins with the last message of an earlier one. In a round that this member did not
        // begin, that may be an old vote.
        let voters = quorum.voters();
        let votes_are_fresh = self.began_round || voters.len() == 1;
        if !votes_are_fresh {
            return false;
        }

        voters.iter().all(|voter| {
            let agrees = self.received.get(voter).is_some_and(|vote| self.proposal.supports(vote));
            agrees || gone.contains(voter)
        })
    }

    /// Starts or cancels the timer after which this member leads although it knows a longer log.
    ///
    /// In epoch 1, A ends at 1/5 and B at 1/6. C is recovering, and requires 1/5 in epoch 2, so it supports only A. If the longer
    /// log cannot get a quorum without such voters, it never wins, and A must lead. That loses no commit, because a commit of
    /// 1/6 would have needed A or C.
    fn update_insistence(&mut self, quorum: &QuorumVerifier, now: Instant) {
        let own_supporters = supporters_of(self.own, &self.received).chain([self.my_id]);
        let insists = self.may_insist() && quorum.is_quorum(own_supporters);

        if !insists {
            self.insists_at = None;
        } else if self.insists_at.is_none() {
            self.insists_at = Some(now.plus_ms(INSIST_WAITS * self.intervals.finalize_ms));
        }
    }

    /// True if this member is a candidate, and supports another one that has no quorum.
    fn may_insist(&self) -> bool {
        if mutant!("required_candidate_gives_way") {
            return false;
        }

        self.own.leader == self.my_id && self.proposal.leader != self.my_id && self.finalize_at.is_none()
    }

    /// False for a member that only waits until the others have a leader.
    fn has_vote(&self) -> bool {
        self.own.zxid != Zxid::NONE && self.candidacy != Candidacy::NonVoter
    }

    fn is_recovering_without_candidate(&self) -> bool {
        self.candidacy.is_recovering() && self.proposal.leader == NO_CANDIDATE
    }

    /// The highest weight that `candidate` has in a configuration that this member knows.
    fn weight_of(&self, candidate: ServerId, quorum: &QuorumVerifier) -> u32 {
        let proposed_weight = self.proposed_voters.as_ref().map_or(0, |proposed| proposed.weight(candidate));
        proposed_weight.max(quorum.weight(candidate))
    }
}

/// The voters whose entry in `votes` supports the same outcome as `vote`.
fn supporters_of(vote: Vote, votes: &BTreeMap<ServerId, Vote>) -> impl Iterator<Item = ServerId> {
    votes.iter().filter(move |(_, other)| vote.supports(other)).map(|(sid, _)| *sid)
}

fn decided(vote: Vote) -> ElectionAction {
    ElectionAction::Decided(ElectionOutcome { leader: vote.leader, vote })
}
