//! Finds out each tick why an election waits for absent voters, and tells the user. [`VoteWait`] has the words.

use std::collections::BTreeSet;
use std::sync::Arc;

use zk_jute::{ServerId, Zxid};

use super::{CtxParts, Peer, RoleState};
use crate::effect::{Effect, Observation};
use crate::mutants::mutant;
use crate::recovery::data_state::VotingRule;
use crate::recovery::history_choice::Standing;
use crate::recovery::history_report::HistoryKind;
use crate::recovery::vote_wait::{Attendance, VoteWait};
use crate::recovery::voter_replies::AwaitedObserver;
use crate::recovery::voting::UnverifiedCause;
use crate::time::Instant;

impl Peer {
    /// When [`Self::check_vote`] is due: in an election in which this member or another voter cannot rely on its data.
    pub(super) fn vote_check_deadline(&self) -> Option<Instant> {
        if !matches!(self.role, RoleState::Looking(_)) {
            return None;
        }

        let lacks_own_vote = self.member.data_state.voting_rule() != VotingRule::Own;
        let is_needed = lacks_own_vote
            || self.member.quorum().has_former_voters()
            || self.voters_without_own_vote().next().is_some();
        is_needed.then_some(self.next_vote_check)
    }

    /// Decides about this member's vote again, and writes a log line if the reason of the wait has changed.
    pub(super) fn check_vote(&mut self, parts: &mut CtxParts<'_>) {
        self.next_vote_check = parts.now.mono.plus_ms(self.member.config.tick_ms);

        // A summary that has grown old can change the standing.
        if self.renew_standing(parts.now.mono) {
            self.reconsider_vote(parts);
        }
        self.store_summaries(parts);

        let own_wait = if let Some(wait) = self.wait_for_rivals(parts.now.mono) {
            self.ask_all(parts);
            Some(wait)
        } else if self.member.data_state.voting_rule() == VotingRule::Own {
            let awaited = self.awaited_former_voters();
            (!awaited.is_empty()).then(|| VoteWait::for_former_voters(awaited))
        } else if let Some(decision) = self.reconsider_vote(parts) {
            self.ask_all(parts);
            let (last, highest) = (self.member.journal.durable(), self.highest_known_zxid());
            let wait = self
                .unverified_cause()
                .and_then(|cause| VoteWait::for_decision(decision, cause, last, highest));
            match &self.vote_recovery.standing {
                Standing::Superseded(winners, _) => {
                    wait.map(|wait| wait.naming_winners(&Vec::from_iter(winners.iter().copied())))
                }
                _ => wait,
            }
        } else if self.takes_quarantined_files_back(parts) {
            return;
        } else {
            // An observer repeats its report at ever longer intervals, so a voter without data asks for it.
            if self.member.data_state.is_blank() && !self.member.is_observer() {
                self.ask_each(parts, self.member.members().committed.observers());
            }
            self.wait_without_history()
        };

        let wait = own_wait.or_else(|| self.wait_of_others());
        if let Some(wait) = wait.as_ref().filter(|wait| self.vote_wait.as_ref() != Some(wait)) {
            parts.out.emit(Effect::Observe(Observation::LogLine(wait.text.as_str().into())));
        }
        self.vote_wait = wait;
    }

    /// Why the running election waits, for the status.
    pub(super) fn present_wait(&self) -> Option<&VoteWait> {
        self.vote_check_deadline()?;
        self.vote_wait.as_ref()
    }

    /// Why this member cannot vote.
    pub(super) fn own_wait(&self) -> Option<Arc<str>> {
        let wait = self.present_wait().filter(|wait| wait.is_own)?;
        Some(wait.text.as_str().into())
    }

    /// The wait of a voter that has heard of another history, or of a voter that its list leaves out.
    fn wait_for_rivals(&self, now: Instant) -> Option<VoteWait> {
        if let Standing::Superseded(winners, _) = &self.vote_recovery.standing
            && self.unverified_cause().is_none()
        {
            return Some(VoteWait::for_winners(&Vec::from_iter(winners.iter().copied())));
        }
        if !self.is_held_back() {
            return None;
        }

        let Standing::Open(rivals) = &self.vote_recovery.standing else {
            return self.left_out_voter_with_more().map(VoteWait::for_left_out_voter);
        };
        let (me, own) = (self.member.my_id(), self.own_summary()?);
        let summary_of =
            |member: ServerId| if member == me { Some(&own) } else { self.replies.summary_of(member) };
        let summaries: Vec<_> =
            rivals.iter().filter_map(|member| Some((*member, summary_of(*member)?))).collect();
        Some(VoteWait::for_choice(&summaries, &self.gone_rivals(now), me))
    }

    /// The former voters for which this member waits, although the voters that do not serve are a quorum of its list.
    pub(super) fn awaited_former_voters(&self) -> Vec<ServerId> {
        let (quorum, absent) = (self.member.quorum(), self.absent_voters());
        // A voter that a person has trusted already may have elected this member, and still needs it.
        let serves = |voter| {
            let has_leader = self.replies.history_of(voter).is_some_and(|history| history.has_leader);
            let is_serving = self.replies.summary_of(voter).is_some_and(|summary| summary.is_serving);
            has_leader && (is_serving || mutant!("trusted_voter_hides_the_wait"))
        };
        let looking: Vec<ServerId> =
            quorum.voters().into_iter().filter(|voter| !absent.contains(voter) && !serves(*voter)).collect();

        let votes_with_own_log = self.votes_with_own_log() && quorum.is_voter(self.member.my_id());
        if !votes_with_own_log || !quorum.is_quorum_of_committed(looking.iter().copied()) {
            return Vec::new();
        }
        quorum.awaited_former_voters(&looking).collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn wait_without_history(&self) -> Option<VoteWait> {
        let member = &self.member;
        if !member.data_state.no_history() || member.is_observer() {
            return None;
        }

        let attendance = self.attendance();
        if member.resync.is_some() {
            return Some(VoteWait::in_resync(attendance));
        }
        if member.data_state.required_position().is_some() {
            return Some(VoteWait::with_bound(attendance));
        }

        // An absent voter may have as much as an observer, and its return gives up nothing.
        let observer = self.observer_beyond_voters().filter(|_| attendance.absent.is_empty());
        Some(VoteWait::without_data(attendance, observer))
    }

    pub(super) fn observer_beyond_voters(&self) -> Option<AwaitedObserver> {
        let observers: Vec<ServerId> = self.member.members().committed.observers().collect();
        self.replies.awaited_observer(&observers, self.replies.highest_position(self.position_in_files()))
    }

    /// The wait of the other voters, if the running ones would be a quorum with their votes.
    fn wait_of_others(&self) -> Option<VoteWait> {
        if self.member.data_state.voting_rule() != VotingRule::Own || self.member.is_observer() {
            return None;
        }

        // If too few voters run, only a start of the others helps, and `zk-server status` says so already.
        let attendance = self.attendance();
        let quorum = self.member.quorum();
        let running = || quorum.voters().into_iter().filter(|voter| !attendance.absent.contains(voter));
        if !quorum.is_quorum(running()) {
            return None;
        }

        let withholding: Vec<ServerId> = self.voters_without_own_vote().collect();
        let voting = running().filter(|voter| !withholding.contains(voter));
        (!quorum.is_quorum(voting)).then(|| VoteWait::of_others(&withholding, &attendance))
    }

    /// The other voters that run, and have said that they cannot rely on their data.
    fn voters_without_own_vote(&self) -> impl Iterator<Item = ServerId> {
        let reports = self.replies.histories().filter(|(voter, history)| {
            let lacks_own_vote =
                matches!(history.report.kind, HistoryKind::Restored | HistoryKind::CannotLead);
            lacks_own_vote && !history.has_leader && !self.member.unreachable.contains(voter)
        });
        reports.map(|(voter, _)| voter)
    }

    /// The other voters that have not answered since this member last served, or have gone since. An intact voter repeats its
    /// vote at ever longer intervals, so the age of its report says nothing here.
    pub(super) fn absent_voters(&self) -> Vec<ServerId> {
        let mut absent = self.member.quorum().voters();
        absent.remove(&self.member.my_id());
        absent.retain(|voter| {
            self.replies.history_of(*voter).is_none() || self.member.unreachable.contains(voter)
        });
        absent.into_iter().collect()
    }

    fn attendance(&self) -> Attendance {
        Attendance { absent: self.absent_voters(), highest: self.highest_known_zxid() }
    }

    /// Where the longest history ends that this member or a running voter has. `None` if no member is known to have had data.
    fn highest_known_zxid(&self) -> Option<Zxid> {
        let running = self.replies.histories().filter(|(voter, _)| !self.member.unreachable.contains(voter));
        let highest = running
            .map(|(_, history)| history.report.last_acked.1)
            .fold(self.member.journal.durable(), Ord::max);

        let has_data = self.doubt_of_files().is_some_and(|cause| cause != UnverifiedCause::Empty)
            || self.member.data_state.required_position().is_some()
            || self.replies.histories().any(|(_, history)| history.report.has_data() || history.has_leader)
            || matches!(self.observer_beyond_voters(), Some(AwaitedObserver::Newer(_)));
        (has_data || highest > Zxid::ZERO).then_some(highest)
    }
}
