//! The table of what the other voters have said. Each decision of recovery reads it, and none keeps replies of its own.
//!
//! A member asks with a notification of round 0 that has no zxid. A member that looks for a leader, follows or leads, a Java one
//! too, answers that with its own vote, and does not count the question as a vote. Members of this server add a [`HistoryReport`]
//! while they have no leader. While they follow or lead, their answers are [unreliable](VoteFlag::Unreliable) during a
//! reconfiguration, because they cannot know then which voters the next quorum needs.
//!
//! A voter has one row. The columns are cleared at different times, because each decision needs replies of another age:
//!
//! | column | what it says | since | read by |
//! |---|---|---|---|
//! | [`ReportedHistory`] | where the voter's log ends | this member last served | [`super::voting`] |
//! | the last report, also of an observer | whether an observer has more than the voters | this member last served | [`super::voting`] |
//! | [`Summary`], of any member | which history it has | this member last served, also across a restart | [`super::history_choice`] |
//! | [`PolledVote`] | whom the voter follows or votes for | an admin action began its poll | [`super::action_checks`] |
//! | the last acknowledged position | how much the voter may have acknowledged | this member found its logs damaged | the log repair |
//! | `Candidate` | whom the voter voted for in a poll | the log repair began, or last asked the voter | the log repair |
//!
//! In a *poll*, a member asks all voters before an admin action that gives up data.

use std::collections::{BTreeMap, BTreeSet};

use zk_jute::damage::{LogPosition, covers};
use zk_jute::election::{Notification, PeerState};
use zk_jute::{Epoch, ServerId, Zxid};

use super::history_report::{HistoryKind, HistoryReport};
use super::history_summary::Summary;
use super::vote_flag::VoteFlag;
use crate::config::QuorumVerifier;
use crate::mutants::{mutant, mutate};
use crate::time::Instant;

/// A voter's reply is *confirmed* from this message on. An earlier one can show that data exists, but not that there is no more.
/// A new connection between members may begin with an old message, and a second one may be old too if the connection broke in
/// between.
pub(crate) const MESSAGES_TO_CONFIRM: u32 = 3;

/// Any server can send a notification, so the summaries of further ones are dropped.
const SUMMARIES_MAX: usize = 256;

/// Returns true if `notification` asks for the state of the receiver, and is no vote.
pub(crate) fn is_question(notification: &Notification) -> bool {
    notification.state == PeerState::Looking
        && notification.zxid == Zxid::NONE
        && notification.election_epoch == 0
}

/// Counts the messages of one voter, to tell a present reply from an old one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MessageCount(u32);

impl MessageCount {
    const fn plus_one(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns true if the last message cannot be an old one. Until then, the caller asks the voter again.
    pub(crate) const fn is_confirmed(self) -> bool {
        self.0 >= MESSAGES_TO_CONFIRM
    }
}

/// The last report of a voter about its own data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReportedHistory {
    pub report: HistoryReport,
    pub received_at: Instant,
    pub messages: MessageCount,
    /// One of its reports has had the kind `Restored`: it is empty, or its files look like a backup. It may call itself intact
    /// since, but it has still lost writes.
    pub was_restored: bool,
    /// It has found a leader since the report, and sends no further one meanwhile.
    pub has_leader: bool,
}

impl ReportedHistory {
    const fn unconfirmed(report: HistoryReport, received_at: Instant) -> Self {
        Self { report, received_at, messages: MessageCount(0), was_restored: false, has_leader: false }
    }
}

/// An observer that may have the only copy of a commit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AwaitedObserver {
    /// It has reported more than any voter has.
    Newer(ServerId),
    /// It has sent no confirmed report, or cannot tell how much it has. A Java observer never sends one.
    Silent(ServerId),
}

/// The last vote of a voter in the present poll.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PolledVote {
    pub state: PeerState,
    pub leader: ServerId,
    pub epoch: i64,
    pub zxid: Zxid,
    /// The asker may give up its own data because of this vote. A voter denies that with [`VoteFlag::Unreliable`], for example
    /// while it is still syncing with its leader, or is about to give up its own data.
    pub is_reliable: bool,
    /// The voter has an empty history. It may have lost its disk, so its vote does not show what was committed.
    pub is_empty: bool,
    /// The voter has logged a proposal that takes its vote away. If that is committed, the voter cannot lead.
    pub is_leaving: bool,
    /// The voter has reported data. It may be unable to vote with that, so `zxid` may not show it.
    pub has_data: bool,
    pub messages: MessageCount,
}

impl PolledVote {
    pub(crate) const fn has_leader(&self) -> bool {
        matches!(self.state, PeerState::Leading | PeerState::Following)
    }

    /// The candidate of a voter that looks for a leader, if the asker may rely on the vote.
    pub(crate) fn candidate(&self) -> Option<Candidate> {
        let counts = self.messages.is_confirmed() && self.state == PeerState::Looking && self.is_reliable;
        if !counts {
            return None;
        }

        let epoch = Epoch::try_from(self.epoch).ok()?;
        Some(Candidate { id: self.leader, position: (epoch, self.zxid) })
    }
}

/// The member that a voter votes for. The voter has acknowledged no commit beyond its position.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate {
    pub id: ServerId,
    pub position: LogPosition,
}

/// All that one member has said.
#[derive(Debug, Default)]
struct Reply {
    history: Option<ReportedHistory>,
    last_report: Option<(HistoryReport, MessageCount)>,
    vote: Option<PolledVote>,
    last_acked: Option<LogPosition>,
    /// Its candidate since the log repair last asked it. A Java server does not answer the question of a log repair, so its vote
    /// stands in.
    candidate_for_repair: Option<Candidate>,
}

impl Reply {
    const fn is_empty(&self) -> bool {
        self.history.is_none()
            && self.last_report.is_none()
            && self.vote.is_none()
            && self.last_acked.is_none()
            && self.candidate_for_repair.is_none()
    }
}

/// The replies of the other members, in the order of their ids. Bound: one row for each member that has replied.
#[derive(Debug, Default)]
pub(crate) struct VoterReplies {
    rows: BTreeMap<ServerId, Reply>,
    /// The last summary of each member, and when it came. `None`: before this process has started.
    summaries: BTreeMap<ServerId, (Summary, Option<Instant>)>,
    /// The members whose history does not count. They have nothing of the one that does, so their reports read as those of empty members.
    set_aside: BTreeSet<ServerId>,
}

impl VoterReplies {
    fn clear(&mut self, clear_column: impl Fn(ServerId, &mut Reply)) {
        self.rows.retain(|voter, reply| {
            clear_column(*voter, reply);
            !reply.is_empty()
        });
    }
}

/// The summaries, for the choice between histories.
impl VoterReplies {
    pub(crate) fn record_summary(&mut self, from: ServerId, mut summary: Summary, now: Instant) {
        // The sender's volume may have gone back too, which takes back nothing that it has seen.
        if let Some(earlier) = self.summary_of(from).filter(|earlier| !earlier.is_rival_of(&summary)) {
            summary.match_zxid = summary.match_zxid.max(earlier.match_zxid);
        }
        if self.summaries.len() < SUMMARIES_MAX || self.summaries.contains_key(&from) {
            self.summaries.insert(from, (summary, Some(now)));
        }
    }

    /// Takes a summary that this member had stored, unless it has a newer one.
    pub(crate) fn recall_summary(&mut self, from: ServerId, summary: Summary) {
        self.summaries.entry(from).or_insert((summary, None));
    }

    pub(crate) fn summaries(&self) -> impl Iterator<Item = (ServerId, &Summary)> {
        self.summaries.iter().map(|(member, (summary, _))| (*member, summary))
    }

    pub(crate) fn summary_of(&self, member: ServerId) -> Option<&Summary> {
        self.summaries.get(&member).map(|(summary, _)| summary)
    }

    pub(crate) fn summary_received_at(&self, member: ServerId) -> Option<Instant> {
        self.summaries.get(&member)?.1
    }

    /// A member has a person's choice only in memory, so the choice ends when the member falls silent.
    pub(crate) fn expire_choices(&mut self, now: Instant, max_age_ms: u64) {
        let silent =
            self.summaries.values_mut().filter(|(_, at)| at.is_none_or(|at| now.ms_since(at) > max_age_ms));
        silent.for_each(|(summary, _)| summary.choice = 0);
    }

    pub(crate) fn forget_summary_of(&mut self, member: ServerId) {
        self.summaries.remove(&member);
        self.rows.remove(&member);
    }

    /// Returns true if that is a change.
    pub(crate) fn set_aside(&mut self, members: BTreeSet<ServerId>) -> bool {
        let before = std::mem::replace(&mut self.set_aside, members);
        before != self.set_aside
    }

    pub(crate) fn is_set_aside(&self, member: ServerId) -> bool {
        self.set_aside.contains(&member)
    }

    /// The report of `member`, as far as it is about the history that counts.
    fn counted(&self, member: ServerId, report: HistoryReport) -> HistoryReport {
        let empty = HistoryReport::of(HistoryKind::Restored, LogPosition::default());
        if self.is_set_aside(member) { empty } else { report }
    }
}

/// The reports, for the decision about a vote.
impl VoterReplies {
    pub(crate) fn record_report(
        &mut self,
        from: ServerId,
        report: HistoryReport,
        now: Instant,
    ) -> MessageCount {
        let row = self.rows.entry(from).or_default();
        let earlier = row.history.unwrap_or(ReportedHistory::unconfirmed(report, now));

        let messages = earlier.messages.plus_one();
        // Only a leader gives an empty voter data. The report without data may be as old as the first election of the ensemble.
        let has_synced =
            !earlier.report.has_data() && report.has_data() && report.kind == HistoryKind::Intact;
        let was_restored = (earlier.was_restored && !has_synced) || report.kind == HistoryKind::Restored;
        row.history =
            Some(ReportedHistory { report, received_at: now, messages, was_restored, has_leader: false });
        messages
    }

    /// Call it for voters too, because this member may not know yet that the sender has become an observer.
    pub(crate) fn record_last_report(&mut self, from: ServerId, report: HistoryReport) {
        let row = self.rows.entry(from).or_default();
        let messages = row.last_report.map(|(_, earlier)| earlier).unwrap_or_default().plus_one();
        row.last_report = Some((report, messages));
    }

    pub(crate) fn last_report_of(&self, member: ServerId) -> Option<(HistoryReport, MessageCount)> {
        let (report, messages) = self.rows.get(&member)?.last_report?;
        Some((self.counted(member, report), messages))
    }

    /// The first of `observers` that may have a commit beyond `highest`. Its report counts at any age, because it may only be
    /// restarting.
    pub(crate) fn awaited_observer(
        &self,
        observers: &[ServerId],
        highest: LogPosition,
    ) -> Option<AwaitedObserver> {
        let is_newer = |observer: &ServerId| {
            let last = self.last_report_of(*observer);
            last.is_some_and(|(report, _)| {
                report.last_acked.1 > Zxid::ZERO && !covers(highest, report.last_acked)
            })
        };
        let newer = observers.iter().copied().find(is_newer);
        mutate!(mutant!("observer_with_more_ignored") => newer = None);

        let has_told = |observer: &ServerId| {
            let last = self.last_report_of(*observer);
            last.is_some_and(|(report, messages)| {
                messages.is_confirmed() && report.kind != HistoryKind::Unknown
            })
        };
        let silent = observers.iter().copied().find(|observer| !has_told(observer));
        mutate!(mutant!("absent_observer_ignored") => silent = None);

        newer.map(AwaitedObserver::Newer).or(silent.map(AwaitedObserver::Silent))
    }

    /// Records that a voter serves under a leader. Its last report stays, because that still bounds what this member has lost.
    pub(crate) fn record_has_leader(&mut self, from: ServerId, now: Instant) {
        // A voter without an earlier report gets one that names no data. This call counts no message, so that stand-in is
        // unconfirmed, and never shows that the voter has no more.
        let no_report = HistoryReport::of(HistoryKind::Intact, LogPosition::default());
        let row = self.rows.entry(from).or_default();
        row.history.get_or_insert(ReportedHistory::unconfirmed(no_report, now)).has_leader = true;
    }

    pub(crate) fn histories(&self) -> impl Iterator<Item = (ServerId, ReportedHistory)> {
        self.rows.keys().filter_map(|voter| Some((*voter, self.history_of(*voter)?)))
    }

    pub(crate) fn history_of(&self, voter: ServerId) -> Option<ReportedHistory> {
        let history = self.rows.get(&voter)?.history?;
        Some(ReportedHistory { report: self.counted(voter, history.report), ..history })
    }

    /// The highest commit that another voter has seen this member log. No leader removes a commit, so if this member's log ends
    /// earlier, its files have gone back to an older state.
    pub(crate) fn match_zxid(&self) -> Zxid {
        let summarized = self
            .summaries()
            .filter(|(member, _)| !self.is_set_aside(*member))
            .map(|(_, summary)| summary.match_zxid);
        self.histories()
            .map(|(_, history)| history.report.match_zxid)
            .chain(summarized)
            .max()
            .unwrap_or_default()
    }

    /// The highest position of `own` and of all reports, whatever their age.
    pub(crate) fn highest_position(&self, own: LogPosition) -> LogPosition {
        self.histories().map(|(_, history)| history.report.last_acked).fold(own, Ord::max)
    }

    /// Returns true if the voters that follow or lead are a quorum, so that their leader does not need this member.
    pub(crate) fn has_quorum_with_leader(&self, quorum: &QuorumVerifier) -> bool {
        quorum.is_quorum(self.histories().filter(|(_, history)| history.has_leader).map(|(voter, _)| voter))
    }

    pub(crate) fn forget_reports(&mut self) {
        self.summaries.clear();
        self.set_aside.clear();
        self.clear(|_, reply| {
            reply.history = None;
            reply.last_report = None;
        });
    }

    pub(crate) fn forget_reports_of_former_voters(&mut self, quorum: &QuorumVerifier) {
        self.clear(|voter, reply| {
            if !quorum.is_voter(voter) {
                reply.history = None;
            }
        });
    }
}

/// The votes, for the checks of an admin action.
impl VoterReplies {
    /// An action may rely only on votes that were sent after it began.
    pub(crate) fn begin_poll(&mut self) {
        self.clear(|_, reply| reply.vote = None);
    }

    /// Any notification of a voter is an answer to the poll.
    pub(crate) fn record_vote(&mut self, from: ServerId, notification: &Notification) -> MessageCount {
        let row = self.rows.entry(from).or_default();
        let messages = row.vote.map(|earlier| earlier.messages).unwrap_or_default().plus_one();

        row.vote = Some(PolledVote {
            state: notification.state,
            leader: notification.leader,
            epoch: notification.peer_epoch,
            zxid: notification.zxid,
            // A vote without a zxid shows no data to rely on.
            is_reliable: notification.zxid != Zxid::NONE && !VoteFlag::Unreliable.is_in(notification),
            is_empty: VoteFlag::Empty.is_in(notification),
            is_leaving: VoteFlag::Leaving.is_in(notification),
            has_data: HistoryReport::read(notification).is_some_and(|report| report.has_data()),
            messages,
        });
        messages
    }

    pub(crate) fn votes(&self) -> impl Iterator<Item = (ServerId, PolledVote)> {
        self.rows.iter().filter_map(|(voter, reply)| Some((*voter, reply.vote?)))
    }

    pub(crate) fn vote_of(&self, voter: ServerId) -> Option<PolledVote> {
        self.rows.get(&voter)?.vote
    }

    /// The other voters whose answer to the poll does not count yet.
    pub(crate) fn silent_in_poll(&self, me: ServerId, quorum: &QuorumVerifier) -> Vec<ServerId> {
        let mut silent = Vec::new();
        for voter in quorum.voters() {
            let has_answered = self.vote_of(voter).is_some_and(|vote| vote.messages.is_confirmed());
            if voter != me && !has_answered {
                silent.push(voter);
            }
        }
        silent
    }
}

/// The last acknowledged positions, for the repair of damaged logs.
impl VoterReplies {
    pub(crate) fn begin_log_repair(&mut self) {
        self.clear(|_, reply| {
            reply.last_acked = None;
            reply.candidate_for_repair = None;
        });
    }

    pub(crate) fn record_last_acked(&mut self, from: ServerId, last_acked: LogPosition) {
        self.rows.entry(from).or_default().last_acked = Some(last_acked);
    }

    pub(crate) fn last_acked_of(&self, member: ServerId) -> Option<LogPosition> {
        self.rows.get(&member)?.last_acked
    }

    /// The highest position of all other voters and `own`. Returns `None` while one of them has not said its own, because that
    /// voter may be the only other one with a commit that this member has acknowledged.
    pub(crate) fn highest_last_acked(
        &self,
        me: ServerId,
        own: LogPosition,
        quorum: &QuorumVerifier,
    ) -> Option<LogPosition> {
        let mut highest = own;
        for voter in quorum.voters() {
            if voter != me {
                highest = highest.max(self.last_acked_of(voter)?);
            }
        }
        Some(highest)
    }

    /// Keeps the candidates of the present poll for the log repair, which outlives that poll.
    pub(crate) fn keep_candidates_for_repair(&mut self) {
        for reply in self.rows.values_mut() {
            if let Some(candidate) = reply.vote.and_then(|vote| vote.candidate()) {
                reply.candidate_for_repair = Some(candidate);
            }
        }
    }

    pub(crate) fn take_candidate_for_repair(&mut self, member: ServerId) -> Option<Candidate> {
        self.rows.get_mut(&member)?.candidate_for_repair.take()
    }
}

/// The ids with commas between them, for a message.
pub(crate) fn listed(ids: &[ServerId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
