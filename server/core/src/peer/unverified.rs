//! Runs the elections of a member that may have acknowledged more than it has, because it is empty or restored.
//!
//! [`decide_vote`] decides from the reports of the other voters whether the member may vote. This file
//! records those reports, and applies each decision to the running election. [`super::vote_waits`] tells the
//! user why the member waits. This file also builds the report with which each member,
//! an intact one too, answers the others.
//!
//! A *bound* is a position that a member without files cannot have acknowledged beyond. It may vote for a log
//! that reaches it.

use zk_jute::damage::{Consent, LogPosition, covers};
use zk_jute::election::{Notification, PeerState};
use zk_jute::epochs::skip_epochs;
use zk_jute::{Epoch, ServerId, Zxid};

use super::{CtxParts, Peer, RoleState};
use crate::admin_actions::Marker;
use crate::effect::PersistOp;
use crate::election::Round;
use crate::mutants::{mutant, mutate};
use crate::recovery::data_state::VotingRule;
use crate::recovery::history_choice::Standing;
use crate::recovery::history_report::{HistoryKind, HistoryReport};
use crate::recovery::history_summary::Relation;
use crate::recovery::voting::{
    AdminOverride, UnverifiedCause, VoteDecision, VoteInput, VoteSettings, VoteStep, decide_vote,
    lacks_candidate,
};

/// What this member knows of its own data.
impl Peer {
    /// Why this member must ask the other voters before it votes. `None` if it need not, or if it has no history or no vote.
    pub(super) fn unverified_cause(&self) -> Option<UnverifiedCause> {
        let doubt = self.doubt_of_files();
        let Standing::Superseded(winners, _) = &self.vote_recovery.standing else { return doubt };

        // A host that has missed a decision has acknowledged nothing since. With a foreign history, it may stand in for one that has.
        // A person's choice asks for no proof.
        let own = self.own_summary().unwrap_or_default();
        let mut summaries = winners.iter().filter_map(|winner| self.replies.summary_of(*winner));
        let is_left_behind =
            summaries.any(|summary| own.relation_to(summary) == Relation::Ancestor || summary.choice > 0);
        let is_accepted = self.vote_recovery.admin_override >= AdminOverride::Trusted;
        (doubt.is_some() || !(is_left_behind || is_accepted)).then_some(UnverifiedCause::Superseded)
    }

    /// Why this member may have acknowledged more than its files have.
    pub(super) fn doubt_of_files(&self) -> Option<UnverifiedCause> {
        let member = &self.member;
        if member.data_state.no_history() || !member.quorum().is_voter(member.my_id()) {
            return None;
        }

        // The store has found that the files may lack acknowledged writes. `is_restored`: a person seems to have put them here.
        if let Some(unverified) = member.data_state.unverified() {
            return Some(if unverified.is_restored {
                UnverifiedCause::Restored
            } else {
                UnverifiedCause::HardStateDamaged
            });
        }
        if member.has_empty_history() {
            return Some(UnverifiedCause::Empty);
        }

        // A person or `resume_with_own_log` has accepted the files as they are.
        if self.vote_recovery.admin_override >= AdminOverride::Trusted || self.vote_recovery.has_resumed {
            return None;
        }

        // A copy of the whole volume looks intact to the store. But A ends at 1/5, and B reports that it has seen A log 1/7.
        let lacks_logged_commit = member.journal.durable() < self.replies.match_zxid();
        mutate!(mutant!("match_zxid_ignored") => lacks_logged_commit = member.journal.durable() < Zxid::ZERO);
        if lacks_logged_commit {
            return Some(UnverifiedCause::Restored);
        }

        let is_new_here = member.is_new_here();
        mutate!(mutant!("new_host_counts_as_intact") => is_new_here = false);
        is_new_here.then_some(UnverifiedCause::NewHere)
    }

    /// The position that the loaded files prove.
    pub(super) fn position_in_files(&self) -> LogPosition {
        let last = self.member.journal.durable();

        // Restored files may lack a part of the history with which their current epoch began. So only the log counts.
        let epoch = if self.doubt_of_files().is_some() { last.epoch() } else { self.member.epochs().current };
        (epoch, last)
    }

    pub(super) fn report_for(&self, to: ServerId) -> HistoryReport {
        let (kind, last_acked) =
            self.reported_history().unwrap_or((HistoryKind::Unknown, LogPosition::default()));
        HistoryReport { kind, last_acked, match_zxid: self.member.match_zxid_of(to) }
    }

    /// Returns `None` if this member does not know how much it has.
    fn reported_history(&self) -> Option<(HistoryKind, LogPosition)> {
        if let Some(unusable) = self.unusable() {
            return Some((HistoryKind::CannotLead, unusable.last_acked.known()?));
        }

        // Before its first election, the member may never have read its disk.
        let awaits_disk = matches!(self.role, RoleState::Loading | RoleState::DiskBackoff(_));
        if awaits_disk && self.round == Round::NONE {
            return None;
        }

        // The member has no files. It names the position that it recorded for its resync, or else the last commit that it knew.
        if let Some(quarantined) = self.member.data_state.quarantined() {
            let committed = quarantined.committed.zxid;
            let last_acked =
                self.member.data_state.recorded_requirement().unwrap_or((committed.epoch(), committed));
            return Some((HistoryKind::CannotLead, last_acked));
        }

        if awaits_disk || matches!(self.role, RoleState::Fenced) {
            return Some((HistoryKind::CannotLead, self.position_in_files()));
        }

        let kind = match self.unverified_cause() {
            None => HistoryKind::Intact,
            Some(UnverifiedCause::HardStateDamaged) => HistoryKind::CannotLead,
            Some(_) => HistoryKind::Restored,
        };
        Some((kind, self.position_in_files()))
    }
}

/// What it hears from the others.
impl Peer {
    /// Records what a notification says about the data of a voter. Call it before the election gets the notification, because the
    /// report may take this member's vote away.
    pub(super) fn hear_report(
        &mut self,
        parts: &mut CtxParts<'_>,
        from: ServerId,
        notification: &Notification,
        sent_report: Option<HistoryReport>,
    ) {
        let has_leader = matches!(notification.state, PeerState::Leading | PeerState::Following);
        // The vote has the leader's new epoch once a quorum has synchronized with it. With epoch 0, the voters have only elected
        // an empty candidate, which does not show that any data exists.
        if has_leader && notification.peer_epoch != 0 {
            self.replies.record_has_leader(from, parts.now.mono);
            self.reconsider_vote(parts);
        }

        // A Java server sends no report, so `of_vote` derives one: that server has no more than the candidate that it votes for.
        let Some(report) = sent_report.or_else(|| HistoryReport::of_vote(notification, self.member.my_id()))
        else {
            return;
        };
        // An intact member begins its checks now. It says nothing for a tick, in which most elections end.
        if self.vote_check_deadline().is_none() {
            self.next_vote_check = parts.now.mono.plus_ms(self.member.config.tick_ms);
        }
        let messages = self.replies.record_report(from, report, parts.now.mono);

        match self.role {
            RoleState::Looking(_) => {
                self.reconsider_vote(parts);

                let depends_on_reports = self.unverified_cause().is_some()
                    && self.member.data_state.voting_rule() != VotingRule::Own;
                // The first messages of a connection may be old ones, so a report is confirmed only by the third.
                if depends_on_reports && !messages.is_confirmed() {
                    self.ask(parts, from);
                }
            }

            // This member sends no votes. If it stayed silent, two empty voters would take the ensemble for a new one.
            RoleState::Unusable(_) | RoleState::Fenced | RoleState::Loading | RoleState::DiskBackoff(_) => {
                // An intact voter needs the report only to tell a person why it finds no quorum.
                let is_damaged = self.unusable().is_some();
                let sender_needs_report = notification.state == PeerState::Looking
                    && sent_report.is_some_and(|report| is_damaged || report.kind != HistoryKind::Intact);
                mutate!(mutant!("unusable_data_is_silent") => sender_needs_report = false);
                if sender_needs_report {
                    self.tell_report(parts, from);
                }
            }
            _ => {}
        }
    }

    /// Decides again after a notification of an observer, whose report the caller has recorded.
    pub(super) fn hear_observer(&mut self, parts: &mut CtxParts<'_>, from: ServerId) {
        if self.unverified_cause().is_none() || self.reconsider_vote(parts).is_none() {
            return;
        }

        let is_unconfirmed =
            self.replies.last_report_of(from).is_some_and(|(_, messages)| !messages.is_confirmed());
        if is_unconfirmed {
            self.ask(parts, from);
        }
    }

    pub(super) fn ask_all(&self, parts: &mut CtxParts<'_>) {
        let mut members = self.member.quorum().voters();
        if self.unverified_cause().is_some() || self.vote_recovery.standing != Standing::Unopposed {
            members.extend(self.member.members().committed.observers());
        }

        self.ask_each(parts, members);
    }

    pub(super) fn ask_each(&self, parts: &mut CtxParts<'_>, members: impl IntoIterator<Item = ServerId>) {
        for member in members.into_iter().filter(|member| *member != self.member.my_id()) {
            self.ask(parts, member);
        }
    }
}

/// What it does about that.
impl Peer {
    /// Gives this member the voting rule that the reports allow. Returns the decision, if its vote depends on the reports.
    pub(super) fn update_voting_rule(&mut self, parts: &mut CtxParts<'_>) -> Option<VoteDecision> {
        if self.is_held_back() {
            self.member.data_state.restrict(VotingRule::Abstains);
            return None;
        }

        let Some(cause) = self.unverified_cause() else {
            let data_state = &mut self.member.data_state;
            // A blank member has neither files nor a hard state, but a leader or the operator may have given it a bound.
            if data_state.is_blank() {
                data_state.restrict(data_state.voting_rule_while_waiting());
            } else if let Standing::Superseded(_, highest) = self.vote_recovery.standing {
                data_state.restrict(VotingRule::Requires(highest));
            } else if !data_state.no_history() && data_state.unverified().is_none() {
                data_state.restrict(VotingRule::Own);
            }
            return None;
        };

        let own = if cause == UnverifiedCause::Superseded {
            LogPosition::default()
        } else {
            self.position_in_files()
        };
        self.replies.forget_reports_of_former_voters(self.member.quorum());
        let observers: Vec<ServerId> = self.member.members().committed.observers().collect();
        let input = VoteInput {
            settings: VoteSettings::of(&self.member.config),
            cause,
            own,
            admin_override: self.vote_recovery.admin_override,
            quorum: self.member.quorum(),
            is_list_written: !self.member.members().committed.is_from_reconfig(),
            observers: &observers,
            now: parts.now.mono,
        };
        let decision = decide_vote(&self.replies, &input);

        // An exact hard state or a SNAP can prove what the reports alone do not.
        let highest = self.replies.highest_position(own);
        let is_bound_reached = matches!(
            self.member.data_state.voting_rule_while_waiting(),
            VotingRule::Requires(bound) if covers(highest, bound)
        );
        if decision.may_lose_commits && !is_bound_reached {
            self.skip_epochs();
        }

        // A member that resumes with its own log gets its vote only when the marker for that is durable.
        // Until then, and while it waits, it abstains, unless it knows an upper bound of what it has acknowledged.
        let data_state = &mut self.member.data_state;
        let rule = if let VoteStep::Vote(rule) = decision.step {
            rule
        } else {
            data_state.voting_rule_while_waiting()
        };
        data_state.restrict(rule);
        Some(decision)
    }

    /// True if this member must not vote, whatever its files have. A member in a resync keeps the rule of its hard state.
    pub(super) fn is_held_back(&self) -> bool {
        let is_open = matches!(self.vote_recovery.standing, Standing::Open(_));
        let has_vote =
            self.member.quorum().is_voter(self.member.my_id()) && !self.member.data_state.awaits_resync();
        has_vote && (is_open || self.left_out_voter_with_more().is_some())
    }

    /// Makes the next leader that needs this member's vote begin a branch, far beyond the epochs that this member knows of.
    pub(super) fn skip_epochs(&mut self) {
        let summarized =
            self.replies.summaries().map(|(_, summary)| summary.position.0).max().unwrap_or_default();
        let (reported, _) = self.replies.highest_position(self.position_in_files());
        let floor = skip_epochs(summarized.max(reported).max(self.member.epochs().accepted));
        mutate!(mutant!("forced_vote_takes_the_next_epoch") => floor = Epoch::ZERO);
        self.member.data_state.require_epoch_above(floor);
    }

    /// Takes over what a person has allowed, as a load has found it on disk.
    pub(super) fn found_consent(&mut self, consent: Option<Consent>) {
        let admin_override = match consent {
            None => return,
            Some(Consent::Initialize) => AdminOverride::Initialized,
            Some(Consent::Trust) => {
                self.skip_epochs();
                self.member.waive_former_voters();
                AdminOverride::Trusted
            }
        };
        self.vote_recovery.admin_override = self.vote_recovery.admin_override.max(admin_override);
    }

    /// Decides again during an election, and changes the member's vote if the rule has changed. Returns `None` outside of an
    /// election, if the vote does not depend on the reports, or if the member leaves the election to resume with its own log.
    pub(super) fn reconsider_vote(&mut self, parts: &mut CtxParts<'_>) -> Option<VoteDecision> {
        if !matches!(self.role, RoleState::Looking(_)) {
            return None;
        }

        let rule_before = self.member.data_state.voting_rule();
        let decision = self.update_voting_rule(parts);
        if let Some(VoteDecision { step: VoteStep::ResumeWithOwnLog((highest_epoch, _)), .. }) = decision {
            self.resume_with_own_log(parts, highest_epoch);
            return None;
        }
        if self.member.data_state.voting_rule() == rule_before && !self.proposes_rival() {
            return decision;
        }

        let now = parts.now.mono;
        let candidacy = self.candidacy(now);
        let first_vote = self.first_vote();
        let RoleState::Looking(election) = &mut self.role else { return decision };
        let actions = election.change_candidacy(candidacy, first_vote, self.member.quorum(), now);

        self.vote_wait = None;
        self.next_vote_check = now.plus_ms(self.member.config.tick_ms);
        self.ask_all(parts);
        self.perform(parts, actions);
        decision
    }

    /// Marks the files as intact, and leaves the election. The next one finds an ordinary voter.
    fn resume_with_own_log(&mut self, parts: &mut CtxParts<'_>, highest_epoch: Epoch) {
        // A member without any transaction must not outrank the others by an epoch that its files do not prove.
        let current = self.member.epochs().current;
        let keeps_epoch = self.member.journal.durable() > Zxid::ZERO;
        let epoch = if keeps_epoch { current } else { current.min(highest_epoch) };

        self.member.io.submit(PersistOp::Marker(Marker::Confirmed(epoch)), parts.out);
        self.vote_recovery.has_resumed = true;
        self.leave(
            parts,
            "no voter that it has heard has more than these files, so this member goes on with them",
        );
    }

    /// Undoes a resync that cannot finish. Returns true if the member leaves the election for that.
    ///
    /// Damaged B has quarantined its files, because C had all that B has acknowledged. Then C loses its disk. B can now get its history
    /// back only by repairing those files with the transactions of A.
    pub(super) fn takes_quarantined_files_back(&mut self, parts: &mut CtxParts<'_>) -> bool {
        let data_state = &self.member.data_state;
        let Some(required) = data_state.recorded_requirement() else { return false };
        // A log repair cannot correct a wrong tree, or reach a position that the member has only heard of from another voter.
        let is_repairable = data_state.quarantined().is_some_and(|quarantined| quarantined.may_repair_log);
        if !is_repairable || self.running_action.is_some() {
            return false;
        }

        let now = parts.now.mono;
        let settings = VoteSettings::of(&self.member.config);
        self.ask_all(parts);
        self.replies.forget_reports_of_former_voters(self.member.quorum());
        // `lacks_candidate`: other voters have data, but none has a leader, or could lead with a log that reaches `required`.
        if !lacks_candidate(&self.replies, required, &settings, now) {
            self.vote_recovery.no_candidate_since = None;
            return false;
        }

        // The candidate may only be restarting, so it gets some time. Taking the files back gives up no data.
        let since = *self.vote_recovery.no_candidate_since.get_or_insert(now);
        if now.ms_since(since) < self.member.config.restart_allowance_ms() {
            return false;
        }

        self.vote_recovery.no_candidate_since = None;
        self.vote_recovery.has_taken_files_back = true;
        // The store moves the files back, and the dirty journal makes the member read them before its next role.
        self.member.io.submit(PersistOp::Marker(Marker::TakeBack), parts.out);
        self.member.journal.mark_dirty();
        self.leave(parts, "no voter has its history any more, so this member takes its corrupt files back");
        true
    }
}
