//! Keeps a member from electing, joining or leading one history while it hears of another that must not be lost.
//!
//! Each notification has the sender's [`Summary`]. [`choose`] decides between the summaries, and this file applies that decision:
//!
//! - A member whose history prevails counts no vote for a rival, and takes the rivals for empty members.
//! - A member whose history loses votes as a recovering voter, and gets a snapshot. It keeps its files if they have data.
//! - If the choice is open, no member votes, until a person runs `trust` on one. They still join a quorum that serves.
//! - Members that serve probe the voters that may not know of their leader. A leader ends its role for a rival that prevails or
//!   serves too.

use std::collections::{BTreeMap, BTreeSet};

use zk_jute::election::{Notification, PeerState};
use zk_jute::{ServerId, Zxid};

use super::{CtxParts, Peer, RoleState};
use crate::effect::Effect;
use crate::election::Round;
use crate::mutants::{mutant, mutate};
use crate::recovery::data_state::Refutation;
use crate::recovery::history_choice::{Choice, Standing, Summaries, choose};
use crate::recovery::history_report::{HistoryKind, HistoryReport};
use crate::recovery::history_summary::{ROWS_MAX, Relation, Summary};
use crate::recovery::vote_flag::VoteFlag;
use crate::recovery::voting::{AdminOverride, VoteSettings};
use crate::role::EndCause;
use crate::time::Instant;

/// What this member says.
impl Peer {
    /// `None` while its memory does not show what its files have.
    pub(super) fn own_summary(&self) -> Option<Summary> {
        let member = &self.member;
        let is_unread =
            matches!(self.role, RoleState::Loading | RoleState::DiskBackoff(_) | RoleState::Unusable(_));
        if is_unread || member.journal.is_dirty() {
            return None;
        }
        if member.data_state.no_history() || member.has_empty_history() {
            return Some(Summary::default());
        }

        let is_serving = self.serves() == Some(true);
        let record = member.lineage_tracker.record().clone();
        // The disk of one member may have been cloned for a new one, which must not count as a second holder of that history.
        let has_voted = record.voter_sets.last().is_none_or(|last| last.voters.contains_key(&member.my_id()));
        let is_undoubted = self.doubt_of_files().is_none() && !self.vote_recovery.has_resumed;
        let rows = member.journal.epochs().rows();

        Some(Summary {
            position: self.position_in_files(),
            content: member.content(),
            is_intact: is_serving || (is_undoubted && has_voted && !member.is_new_here()),
            is_serving,
            is_detached: member.lineage_tracker.is_detached(),
            choice: if is_serving { 0 } else { self.vote_recovery.choice },
            match_zxid: Zxid::ZERO,
            birthmark: member.birthmark(),
            epochs: rows[rows.len().saturating_sub(ROWS_MAX)..].iter().copied().collect(),
            record,
        })
    }

    /// The summary in a notification to the member `to`.
    pub(super) fn summary_for(&self, to: ServerId) -> Option<Summary> {
        Some(Summary { match_zxid: self.member.match_zxid_of(to), ..self.own_summary()? })
    }

    /// Once in a tick, a member that serves sends its vote to the voters that may not know of its leader. A voter that serves another
    /// history looks for no leader, so neither would ever hear of the other.
    pub(super) fn probe_for_rivals(&mut self, parts: &mut CtxParts<'_>) {
        if self.serves() != Some(true)
            || parts.now.mono < self.next_rival_probe
            || mutant!("leader_seeks_no_rival")
        {
            return;
        }
        self.next_rival_probe = parts.now.mono.plus_ms(self.member.config.tick_ms);

        let Some((vote, state)) = self.vote_of_role().filter(|(_, state)| *state != PeerState::Observing)
        else {
            return;
        };
        for to in self.member.members().committed.voters().filter(|voter| self.is_unattended(*voter)) {
            let notification = VoteFlag::Probe.add_if(true, self.answer(to, vote, state));
            parts.out.emit(Effect::SendVote { to, notification });
        }
    }

    /// A leader attends to the voters of its list. A follower may have another list, and attends to those that only it has.
    fn is_unattended(&self, voter: ServerId) -> bool {
        let is_attended = if let RoleState::Leading(leader) = &self.role {
            leader.link_of(voter).is_some()
        } else {
            let leaders_voters = self.member.lineage_tracker.record().voter_sets.last();
            leaders_voters.is_none_or(|list| list.voters.contains_key(&voter))
                || mutant!("follower_seeks_no_rival")
        };
        voter != self.member.my_id() && !is_attended
    }
}

/// What it hears.
impl Peer {
    /// Records the summary in a notification. Returns false if the notification must go no further, because it has ended the role.
    pub(super) fn hear_summary(
        &mut self,
        parts: &mut CtxParts<'_>,
        from: ServerId,
        notification: &Notification,
        report: Option<HistoryReport>,
    ) -> bool {
        // A member that reads its disk or synchronizes sends neither, and its last summary stays.
        let stand_in = report.or_else(|| HistoryReport::of_vote(notification, self.member.my_id()));
        let stand_in =
            stand_in.filter(|it| it.kind != HistoryKind::Unknown).map(|it| Summary::unknown(it.last_acked));
        let Some(summary) = Summary::read(notification).or(stand_in) else { return true };
        let is_rival = self.own_summary().is_some_and(|own| own.is_rival_of(&summary));
        self.replies.record_summary(from, summary, parts.now.mono);

        if is_rival && VoteFlag::Probe.is_in(notification) {
            self.tell_settled_vote(parts, from);
        }

        let must_leave = match (&self.role, self.serves()) {
            (RoleState::Leading(_), Some(true)) => is_rival && self.must_stop_serving(from),
            (RoleState::Leading(_), _) => {
                self.renew_standing(parts.now.mono);
                !matches!(self.vote_recovery.standing, Standing::Unopposed | Standing::Prevails)
            }
            (RoleState::Looking(_), _) => {
                // `hear_report` decides on the vote after the report of a voter.
                self.renew_standing(parts.now.mono);
                if report.is_none() || !self.member.quorum().is_voter(from) {
                    self.reconsider_vote(parts);
                }
                false
            }
            _ => false,
        };
        if !must_leave {
            return true;
        }

        // The end of a role that has served forgets all summaries, but the next election must not go on without this one.
        let heard = self.replies.summary_of(from).cloned();
        self.end_role(
            parts,
            EndCause::Other,
            &format!("server {from} has another history, which must not be lost"),
        );
        heard.into_iter().for_each(|summary| self.replies.record_summary(from, summary, parts.now.mono));
        self.await_disk(parts);
        false
    }

    /// Stores the summaries for which this member withholds its vote. Their members may be down when it starts again.
    pub(super) fn store_summaries(&mut self, parts: &mut CtxParts<'_>) {
        let Some(own) = self.own_summary().filter(|own| own.last_zxid() > Zxid::ZERO) else { return };
        let left_out = self.left_out_voter_with_more();
        let matters = |member: ServerId, summary: &Summary| {
            summary.is_rival_of(&own) || summary.match_zxid > own.last_zxid() || Some(member) == left_out
        };

        self.member
            .lineage_tracker
            .set_heard(self.replies.summaries().filter(|(member, summary)| matters(*member, summary)));
        parts.ctx(&mut self.member).store_history_record();
    }

    /// Call it after a load. Only the first one of a process finds summaries that memory may lack.
    pub(super) fn recall_summaries(&mut self) {
        if self.round != Round::NONE || mutant!("restart_forgets_rivals") {
            return;
        }

        // The files may be a copy of another member's.
        let me = self.member.my_id();
        for (member, summary) in self.member.lineage_tracker.heard().filter(|(member, _)| *member != me) {
            self.replies.recall_summary(member, summary);
        }
    }

    /// Decides for an established leader that has heard the summary of `rival`.
    ///
    /// If the choice is open and the rival only looks for a leader, the quorum goes on. It began to serve when it could not know of
    /// that rival, so one of the two histories loses writes in any case. The rival joins, and keeps its files.
    fn must_stop_serving(&self, rival: ServerId) -> bool {
        let RoleState::Leading(leader) = &self.role else { return false };
        let (Some(own), Some(summary)) = (self.own_summary(), self.replies.summary_of(rival)) else {
            return false;
        };
        // The notification of a member that has connected since is an old one.
        if !self.has_a_say(rival, summary, &own) || leader.link_of(rival).is_some() {
            return false;
        }

        let is_with_us = |member: ServerId| member == self.member.my_id() || leader.link_of(member).is_some();
        let holders = self.member.quorum().voters().into_iter().filter(|voter| is_with_us(*voter));
        let all = holders.map(|holder| (holder, &own)).chain([(rival, summary)]).collect();
        match choose(&Summaries { all, quorum: self.member.quorum(), place: &self.member.place() }) {
            Choice::Agreed => false,
            Choice::Made { winners, .. } => winners.contains(&rival),
            Choice::Open(_) => summary.is_serving || !own.has_data(),
        }
    }

    /// A stranger that has this member's address by mistake must not stop the ensemble. An observer counts until a person has let
    /// the voters go on.
    fn has_a_say(&self, member: ServerId, summary: &Summary, own: &Summary) -> bool {
        let is_observer = self.member.members().committed.line(member).is_some();
        let has_consent = self.vote_recovery.admin_override != AdminOverride::None;
        let is_listed = self.member.quorum().is_voter(member) || (is_observer && !has_consent);
        is_listed || matches!(summary.relation_to(own), Relation::Descendant(_) | Relation::Sibling)
    }

    /// Chooses again from all summaries. Returns true if that has changed anything.
    pub(super) fn renew_standing(&mut self, now: Instant) -> bool {
        let Some(own) = self.own_summary() else { return false };
        let me = self.member.my_id();
        self.replies.expire_choices(now, VoteSettings::of(&self.member.config).report_max_age_ms);

        let heard =
            self.replies.summaries().filter(|(member, summary)| self.has_a_say(*member, summary, &own));
        let heard: BTreeMap<ServerId, &Summary> = heard.chain([(me, &own)]).collect();
        let summaries: Vec<&Summary> = heard.values().copied().collect();
        let named: BTreeMap<ServerId, _> =
            heard.iter().map(|(member, summary)| (*member, summary.named_by(&summaries))).collect();

        let all: Vec<(ServerId, &Summary)> =
            named.iter().map(|(member, summary)| (*member, &**summary)).collect();
        let own_rivals = all
            .iter()
            .filter(|(_, summary)| summary.is_rival_of(&named[&me]))
            .map(|(member, _)| *member)
            .collect();

        let (standing, set_aside) =
            match choose(&Summaries { all, quorum: self.member.quorum(), place: &self.member.place() }) {
                Choice::Agreed => (Standing::Unopposed, BTreeSet::new()),
                // A member without a vote joins any leader that has heard its summary, and still leads.
                _ if !self.member.quorum().is_voter(me) => (Standing::Unopposed, BTreeSet::new()),
                Choice::Made { losers, .. } if !losers.contains(&me) => (Standing::Prevails, losers),
                Choice::Made { winners, losers, highest }
                    if winners.iter().any(|it| self.may_be_elected(*it, now)) =>
                {
                    (Standing::Superseded(winners, highest), losers)
                }
                // The history that prevails cannot lead these members, so a person must bring it back or give it up.
                Choice::Made { winners, losers, .. } => (Standing::Open(&winners | &losers), own_rivals),
                Choice::Open(members) => (Standing::Open(members), own_rivals),
            };

        let has_changed = self.replies.set_aside(set_aside) || standing != self.vote_recovery.standing;
        self.vote_recovery.standing = standing;
        has_changed
    }

    fn may_be_elected(&self, member: ServerId, now: Instant) -> bool {
        let is_looking = self.replies.summary_of(member).is_some_and(|summary| !summary.is_serving);
        is_looking && self.member.quorum().weight(member) > 0 && self.is_summary_recent(member, now)
    }

    fn is_summary_recent(&self, member: ServerId, now: Instant) -> bool {
        let max_age_ms = VoteSettings::of(&self.member.config).report_max_age_ms;
        self.replies.summary_received_at(member).is_some_and(|at| now.ms_since(at) <= max_age_ms)
    }

    /// False if the election must not count `notification`, because it is a vote for a rival.
    pub(super) fn admits(&self, from: ServerId, notification: &Notification) -> bool {
        let is_vote = self.member.quorum().is_voter(from) && notification.zxid != Zxid::NONE;
        let is_set_aside = self.replies.is_set_aside(notification.leader);
        if notification.state != PeerState::Looking {
            // Unless its own history prevails, a member joins any quorum that serves.
            return !is_set_aside || self.vote_recovery.standing != Standing::Prevails;
        }

        // A rival that votes for a member without a summary may have heard of a third history.
        let is_unheard = notification.leader != self.member.my_id()
            && self.replies.summary_of(notification.leader).is_none();
        !is_vote || !(is_set_aside || (is_unheard && self.replies.is_set_aside(from)))
    }

    /// True if the running election has adopted a vote before this member knew that it is for a rival.
    pub(super) fn proposes_rival(&self) -> bool {
        let RoleState::Looking(election) = &self.role else { return false };
        let candidate = election.vote_for(self.member.my_id()).leader;
        candidate != self.member.my_id() && self.replies.is_set_aside(candidate)
    }

    /// A former voter that the list leaves out, and that runs with a leader or with writes that the listed voters lack. A person who
    /// leaves voters out means that they are gone, so the list gives up nothing of such a member.
    pub(super) fn left_out_voter_with_more(&self) -> Option<ServerId> {
        let quorum = self.member.quorum();
        let leaves_out = quorum.leaves_a_quorum_out();
        mutate!(mutant!("list_gives_up_running_voters") => leaves_out = false);
        let own = self.own_summary().filter(|own| leaves_out && own.last_zxid() > Zxid::ZERO)?;

        let kin =
            || self.replies.summaries().filter(|(_, summary)| summary.relation_to(&own) != Relation::Foreign);
        let listed = kin().filter(|(member, _)| quorum.weight(*member) > 0);
        let highest = listed.map(|(_, summary)| summary.last_zxid()).fold(own.last_zxid(), Ord::max);

        let (member, _) = kin().find(|(member, summary)| {
            quorum.weight(*member) == 0 && (summary.is_serving || summary.last_zxid() > highest)
        })?;
        Some(member)
    }
}

/// What it does about that.
impl Peer {
    /// A person ends an open choice: the history of this member counts, and those of the rivals that are gone are given up. Returns
    /// false if that decides nothing.
    pub(super) fn choose_own_history(&mut self, now: Instant) -> bool {
        let Standing::Open(rivals) = &self.vote_recovery.standing else { return false };
        let (is_rival, gone) = (rivals.contains(&self.member.my_id()), self.gone_rivals(now));
        if !is_rival && gone.is_empty() {
            return false;
        }

        if is_rival {
            let latest = self.replies.summaries().map(|(_, summary)| summary.choice).max().unwrap_or(0);
            self.vote_recovery.choice = latest.saturating_add(1);
        }
        self.skip_epochs();
        gone.into_iter().for_each(|member| self.replies.forget_summary_of(member));
        true
    }

    /// The members of an open choice that have not been heard of lately.
    pub(super) fn gone_rivals(&self, now: Instant) -> Vec<ServerId> {
        let Standing::Open(rivals) = &self.vote_recovery.standing else { return Vec::new() };
        rivals
            .iter()
            .copied()
            .filter(|rival| *rival != self.member.my_id() && !self.is_summary_recent(*rival, now))
            .collect()
    }

    /// Prepares for learning from `leader`. A rival may have the same zxids for other writes, so only its snapshot will do.
    pub(super) fn prepare_to_follow(&mut self, leader: ServerId) {
        let relation =
            self.own_summary().zip(self.replies.summary_of(leader)).map(|(own, its)| own.relation_to(its));
        let has_own_files = self.doubt_of_files().is_none() && !self.vote_recovery.has_resumed;
        self.member.set_may_have_foreign_key(!has_own_files || relation == Some(Relation::Foreign));

        match relation {
            None | Some(Relation::Same) => {}
            // The leader may have all of this history, so the tables of epochs decide whether the files are kept.
            Some(Relation::Ancestor) => self.member.data_state.require_snapshot(None),
            Some(_) => self.member.data_state.require_snapshot(Some(Refutation::Log)),
        }
    }

    /// Prepares for leading.
    pub(super) fn prepare_to_lead(&mut self) {
        let Some(own) = self.own_summary() else { return };

        // A rival without data could otherwise join only by moving its files away, which raises the alert for lost writes.
        let without_data = self
            .replies
            .summaries()
            .filter(|(member, summary)| self.replies.is_set_aside(*member) && !summary.has_data());
        if let Some(epoch) = without_data.map(|(_, summary)| summary.position.0).max() {
            self.member.data_state.raise_epoch_floor(epoch);
        }

        // This member may have lost the name, or have synchronized with a leader that knows none.
        let named = self.replies.summaries().filter(|(member, summary)| {
            let is_named_member =
                !summary.record.branches.is_empty() && !summary.record.voter_sets.is_empty();
            self.member.quorum().is_voter(*member) && is_named_member && !summary.is_rival_of(&own)
        });
        if let Some((_, summary)) =
            named.max_by_key(|(_, summary)| summary.position).filter(|_| own.name().is_empty())
        {
            self.member.lineage_tracker.take_name(&summary.record);
        }
    }
}
