//! Finds out each tick why an election waits for absent voters, and tells the user. [`VoteWait`] has the words.

use std::sync::Arc;

use zk_jute::{ServerId, Zxid};

use super::{CtxParts, Peer, RoleState};
use crate::effect::{Effect, Observation};
use crate::recovery::data_state::VotingRule;
use crate::recovery::history_report::HistoryKind;
use crate::recovery::vote_wait::{Attendance, VoteWait};
use crate::recovery::voter_replies::AwaitedObserver;
use crate::time::Instant;

impl Peer {
    /// When [`Self::check_vote`] is due: in an election in which this member or another voter cannot rely on its data.
    pub(super) fn vote_check_deadline(&self) -> Option<Instant> {
        if !matches!(self.role, RoleState::Looking(_)) {
            return None;
        }

        let lacks_own_vote = self.member.data_state.voting_rule() != VotingRule::Own;
        let ignores_voters = !self.vote_recovery.earlier_voters.is_empty();
        let is_needed = lacks_own_vote || ignores_voters || self.voters_without_own_vote().next().is_some();
        is_needed.then_some(self.next_vote_check)
    }

    /// Decides about this member's vote again, and writes a log line if the reason of the wait has changed.
    pub(super) fn check_vote(&mut self, parts: &mut CtxParts<'_>) {
        self.next_vote_check = parts.now.mono.plus_ms(self.member.config.tick_ms);

        let own_wait = if self.member.data_state.voting_rule() == VotingRule::Own {
            None
        } else if let Some(decision) = self.reconsider_vote(parts) {
            self.ask_all(parts);
            let (last, highest) = (self.member.journal.durable(), self.highest_known_zxid());
            self.unverified_cause().and_then(|cause| VoteWait::for_decision(decision, cause, last, highest))
        } else if self.takes_quarantined_files_back(parts) {
            return;
        } else {
            // An observer repeats its report at ever longer intervals, so a voter without data asks for it.
            if self.member.data_state.is_blank() && !self.member.is_observer() {
                self.ask_each(parts, self.member.members().committed.observers());
            }
            self.wait_without_history()
        };

        // The ordinary texts would call an ignored voter absent, although it runs.
        let earlier: Vec<ServerId> = self.vote_recovery.earlier_voters.iter().copied().collect();
        let wait = if earlier.is_empty() || self.member.is_observer() {
            own_wait.or_else(|| self.wait_of_others())
        } else {
            Some(VoteWait::beside_earlier_ensemble(&earlier, own_wait.is_some()))
        };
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

        let has_data = self.member.data_state.unverified().is_some()
            || self.member.data_state.required_position().is_some()
            || self.replies.histories().any(|(_, history)| history.report.has_data() || history.has_leader)
            || matches!(self.observer_beyond_voters(), Some(AwaitedObserver::Newer(_)));
        (has_data || highest > Zxid::ZERO).then_some(highest)
    }
}
