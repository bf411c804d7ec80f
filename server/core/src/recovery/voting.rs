//! Decides whether, and for whom, a member may vote if it may have acknowledged more transactions than it has.
//!
//! That is the case with a new disk, with restored or copied files, and with a damaged hard state. Such a
//! member asks the other voters where their logs end, and [`decide_vote`] decides from their reports. It is a
//! pure function: the member calls it again after each report, and each tick. Only evidence
//! or a person ends a wait, and no timer does.
//!
//! # Reports
//! - A [report](super::history_report::HistoryReport) has a voter's position, and one of the four kinds
//!   below. A voter that has found a leader sends no further report. Its last one stays, marked with
//!   `has_leader`.
//! - A report counts in full only once it is [confirmed](super::voter_replies::MESSAGES_TO_CONFIRM). It is
//!   *recent* for `syncLimit` ticks, but at least three. A report that grows old can begin a wait, and never ends one for an
//!   absent voter.
//! - Another voter is *absent* if this member has no report of it that is both recent and confirmed, whether or not it runs.
//!
//! The position in a report is the field `last_acked`. For a voter whose log loads, that is where the log
//! ends, with its `currentEpoch`. A member that cannot rely on its history names the epoch of its last
//! transaction instead. A voter with a damaged log reports how far it had acknowledged according to its hard
//! state, or the end of its intact records if that is later. Example: C acknowledged 1/6 and can read its log
//! only up to 1/3. It reports `CannotLead` with 1/6, or `Unknown` if it cannot tell. A voter that has moved
//! its files away reports the position that it recorded then, or else its last known commit.
//!
//! A Java server sends no report, so this member derives one from its vote: `Restored` if the sender is
//! empty, and otherwise `Intact` with the position of its candidate, which is an upper bound of its own. A vote for this member
//! gives no report, because it may be for the history that this member has lost.
//!
//! A voter was restored (`was_restored`) if any of its reports has had the kind `Restored`, which an empty
//! voter sends too. That stays set if it later reports `Intact`, unless it was empty and has a leader's data now. It is
//! cleared with all reports when this member has served, or when the voter is removed.
//!
//! | [`HistoryKind`] | the voter |
//! |---|---|
//! | `Intact` | has all that it has acknowledged, and may lead |
//! | `Restored` | is empty, or its files look like a backup |
//! | `CannotLead` | has damaged files, has quarantined them, or is fenced |
//! | `Unknown` | cannot tell how much it has, perhaps because it is still reading its disk. It counts as a voter with data |

use zk_jute::damage::{LogPosition, covers};
use zk_jute::{ServerId, Zxid};

use super::data_state::VotingRule;
use super::history_report::HistoryKind;
use super::voter_replies::{AwaitedObserver, ReportedHistory, VoterReplies};
use crate::config::{PeerConfig, QuorumVerifier};
use crate::mutants::{mutant, mutate};
use crate::time::Instant;

/// Why a member cannot rely on its own history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum UnverifiedCause {
    /// It is new, or has lost its disk.
    Empty,
    /// Its files are a copy or look like a restored backup, or its log ends before a commit that another voter has seen it log.
    Restored,
    /// Its log loads, but its hard state is damaged. So it cannot tell whether the log has lost its end.
    HardStateDamaged,
    /// Its files have never served with the listed voters.
    NewHere,
    /// The history of other members counts, and this member has nothing of it.
    Superseded,
}

/// What a person has decided since the member last served. Each value gives up more than the one before.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum AdminOverride {
    #[default]
    None,
    /// `zk-server initialize`, or the file `initialize`: an empty member does not wait for absent voters.
    Initialized,
    /// `zk-server trust`: an empty member does not wait for absent voters, and their old reports stop counting. For a member with
    /// files, the command marks those as intact, so it needs no decision any more.
    Trusted,
    /// `kubectl zk recover` has chosen the data of one survivor: an empty member votes whatever the others report.
    SurvivorChosen,
}

/// The settings that the decision depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VoteSettings {
    pub my_id: ServerId,
    /// An older report counts as none, because its voter may have stopped.
    pub report_max_age_ms: u64,
}

impl VoteSettings {
    pub(crate) fn of(config: &PeerConfig) -> Self {
        Self { my_id: config.my_id, report_max_age_ms: config.sync_limit.max(3) * config.tick_ms }
    }

    fn is_recent(&self, history: &ReportedHistory, now: Instant) -> bool {
        now.ms_since(history.received_at) <= self.report_max_age_ms
    }
}

/// All that the member knows, apart from the replies of the others.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VoteInput<'a> {
    pub settings: VoteSettings,
    pub cause: UnverifiedCause,
    /// Where the log of this member ends.
    pub own: LogPosition,
    pub admin_override: AdminOverride,
    pub quorum: &'a QuorumVerifier,
    /// False if a `reconfig` has made the list of members.
    pub is_list_written: bool,
    pub observers: &'a [ServerId],
    pub now: Instant,
}

#[derive(Clone, Debug)]
pub(crate) struct VoteDecision {
    pub step: VoteStep,
    /// The voters for which the member waits, because they may have more and have not said how much.
    pub absent: Vec<ServerId>,
    /// A voter that may have more than each candidate, and cannot lead. While it reports that, this member waits, or demands a
    /// position that no candidate has. If the voter is only reading its disk, or can repair its log, the wait ends by itself.
    /// Otherwise a person must act.
    pub blocked_by: Option<ServerId>,
    /// An observer for which the member waits, because it may have commits that no voter has.
    pub awaited_observer: Option<AwaitedObserver>,
    /// The member goes on, although nothing proves that the voters that it has heard have each commit. A disk with more may
    /// return, so the next leader must begin a [branch](zk_jute::history::Branch).
    pub may_lose_commits: bool,
}

/// What the member does next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum VoteStep {
    /// It takes part in the election under this rule. With `Own`, it votes with its own history, and may lead. With `Requires`,
    /// it votes only for another member, whose log covers that position.
    Vote(VotingRule),
    /// No recent report has more, so it marks its files as intact, and is an ordinary voter from then on. The value is the
    /// highest position of all reports and this member. It has this member's zxid, and may have a later epoch.
    ResumeWithOwnLog(LogPosition),
    /// A voter that may have more is absent or cannot say how much it has, or no recent report names the data.
    WaitForVoters,
}

/// Decides how a member takes part in the election, if it cannot rely on its own history.
///
/// # The safety rule
/// **A member supports only a candidate whose log has each committed transaction that the member may have acknowledged.** An
/// intact voter keeps that rule by comparing the candidate with its own log. This member cannot. But a commit was on a quorum, so
/// if it still exists, another voter has it. The highest position of the other voters therefore takes the place of the member's
/// own log.
///
/// # The failure that it prevents
/// A and C commit 1/6, while B lags at 1/5. Then A loses its disk, and C stops. If A now voted for B, as an empty Java server
/// does, the two would be a quorum. B would lead without 1/6, and would remove it from C when C returns. So A waits for the
/// report of C, and then votes only for a candidate that has 1/6.
///
/// # The grounds for a vote
/// A member that waits still joins a leader that the others have elected. It helps to elect one only on these grounds:
///
/// - Each voter has reported. Then no running voter has a commit that the elected log lacks.
/// - Intact voters that intersect every quorum have reported.
/// - It knows an upper bound of what it has acknowledged: from a SNAP, an exact hard state or the operator. It then votes only for
///   a log that covers the bound. The caller applies this with `DataState::voting_rule_while_waiting`, so it is no input here.
/// - A person has allowed it, by an [`AdminOverride`].
///
/// Nothing more is provable. "The survivor was the last leader" is no ground: a paused leader cannot tell whether the others
/// have committed without it.
///
/// # The cases
/// The first row that applies decides. "Allowed" means that the member is empty and has an [`AdminOverride`]. A member whose
/// history is superseded counts as empty, but never offers that history, so rows 1 to 3 and 7 do not apply to it.
///
/// A voter is "known to have data" if it has reported some. A voter that follows or leads counts too, if this member and the
/// voters without a leader are a quorum, because they could elect a second leader. Once a person has trusted the member, only
/// recent reports count for this. The "highest position" is that of this member and of the recent reports with data.
///
/// | | this member | the other voters | step |
/// |---|---|---|---|
/// | 1 | empty, and a person has chosen a survivor | anything | vote as any other |
/// | 2 | empty, not allowed | none is known to have data, but one has never reported | wait |
/// | 3 | empty | none is known to have data | vote as any other: the ensemble is new |
/// | 4 | any | one does not know how much it has | wait |
/// | 5 | not allowed | one is absent, and may have a commit that the others lack | wait |
/// | 6 | empty | one is known to have data, but no recent report names a zxid | wait |
/// | 7 | allowed | all that have data are intact | vote as any other: their longer logs win anyway |
/// | 8 | any | the highest position has this member's last zxid | resume with the own log |
/// | 9 | any | it has another zxid, which a later epoch can make a lower one | vote only for a log that covers that position |
///
/// Unless intact voters have each commit, an observer may have the only copy of one. So if the member is not allowed, each step
/// turns into a wait until all observers have reported, and none has more than the highest position.
///
/// An example of a lower zxid in row 9: this member's log ends at 1/9, and B has entered epoch 2 with a log that ends at 1/6.
/// B's position is the higher one, because the epoch is compared first. The leader of epoch 2 began without 1/7 to 1/9, so
/// those were never committed. This member votes for a log such as B's, and not for its own longer one.
pub(crate) fn decide_vote(replies: &VoterReplies, input: &VoteInput<'_>) -> VoteDecision {
    let decision = decide_among_voters(replies, input);
    if decision.step == VoteStep::WaitForVoters {
        return decision;
    }

    match awaited_observer(replies, input) {
        None => decision,
        Some(AwaitedObserver::Newer(_)) if input.is_allowed() => {
            VoteDecision { may_lose_commits: true, ..decision }
        }
        // A new ensemble must begin in epoch 1. For any other, the decision already says that it may lose commits.
        Some(AwaitedObserver::Silent(_)) if input.is_allowed() => decision,
        awaited_observer => VoteDecision { awaited_observer, ..VoteDecision::WAIT },
    }
}

fn awaited_observer(replies: &VoterReplies, input: &VoteInput<'_>) -> Option<AwaitedObserver> {
    let reports = RecentReports::of(replies, &input.settings, input.now);
    if intact_voters_have_each_commit(replies, &reports, input) {
        return None;
    }

    replies.awaited_observer(input.observers, reports.highest_position(input.own))
}

fn decide_among_voters(replies: &VoterReplies, input: &VoteInput<'_>) -> VoteDecision {
    if input.cause == UnverifiedCause::Empty {
        // Row 1.
        let has_survivor = input.admin_override == AdminOverride::SurvivorChosen;
        mutate!(mutant!("empty_members_outvote") => has_survivor = true);
        if has_survivor {
            return VoteDecision {
                may_lose_commits: knows_of_data(replies, input),
                ..VoteDecision::ORDINARY_VOTE
            };
        }

        if !knows_of_data(replies, input) {
            return decide_for_new_ensemble(replies, input);
        }
    }

    decide_from_reports(replies, input)
}

impl VoteDecision {
    const ORDINARY_VOTE: Self = Self {
        step: VoteStep::Vote(VotingRule::Own),
        absent: Vec::new(),
        blocked_by: None,
        awaited_observer: None,
        may_lose_commits: false,
    };
    const WAIT: Self = Self {
        step: VoteStep::WaitForVoters,
        absent: Vec::new(),
        blocked_by: None,
        awaited_observer: None,
        may_lose_commits: false,
    };
}

impl VoteInput<'_> {
    fn is_allowed(&self) -> bool {
        self.has_nothing() && self.admin_override != AdminOverride::None
    }

    /// True if the member has no transaction of the history that counts.
    const fn has_nothing(&self) -> bool {
        matches!(self.cause, UnverifiedCause::Empty | UnverifiedCause::Superseded)
    }
}

/// Returns true if an empty member must assume that the ensemble has data.
fn knows_of_data(replies: &VoterReplies, input: &VoteInput<'_>) -> bool {
    // A voter that follows a leader sends no new report, so its entry may show no data. Its data is in danger only if the voters
    // without a leader are a quorum, because they could then elect a second leader. Otherwise this member will simply join the
    // first one.
    let leaderless = replies.histories().filter(|(_, history)| !history.has_leader).map(|(voter, _)| voter);
    let could_elect_second_leader = input.quorum.is_quorum(leaderless.chain([input.settings.my_id]));

    // A voter with data that has stopped answering may only be restarting. So its old report counts, until a person gives it up.
    let old_reports_count = input.admin_override != AdminOverride::Trusted;

    replies.histories().any(|(_, history)| {
        let has_data = history.report.has_data() || (history.has_leader && could_elect_second_leader);
        has_data && (old_reports_count || input.settings.is_recent(&history, input.now))
    })
}

/// Rows 2 and 3: decides for an empty member that has heard of no data.
///
/// A standalone server C grows to three voters, and the new A and B start first. If they voted at once, they would elect an empty
/// leader, whose tree would replace that of C.
fn decide_for_new_ensemble(replies: &VoterReplies, input: &VoteInput<'_>) -> VoteDecision {
    // An old report is enough here. A voter that had no data after this member's start has none that this member has acknowledged.
    let confirmed = replies.histories().filter(|(_, history)| history.messages.is_confirmed());
    let absent = other_voters_except(confirmed.map(|(voter, _)| voter), input);

    let is_new = absent.is_empty() || input.is_allowed();
    mutate!(mutant!("empty_members_vote_at_once") => is_new = true);
    if is_new {
        return VoteDecision::ORDINARY_VOTE;
    }
    VoteDecision { absent, ..VoteDecision::WAIT }
}

/// Rows 4 to 9: decides for a member that has data itself, or has heard of some.
fn decide_from_reports(replies: &VoterReplies, input: &VoteInput<'_>) -> VoteDecision {
    let reports = RecentReports::of(replies, &input.settings, input.now);
    let highest = reports.highest_position(input.own);
    let blocked_by = blocking_voter(&reports, input.own, highest);
    let has_each_commit = intact_voters_have_each_commit(replies, &reports, input);

    // Row 5. It has the same step as row 4, so their order does not matter.
    let absent = other_voters_except(reports.confirmed().map(|(voter, _)| voter), input);
    let awaits_absent_voter = !absent.is_empty() && !has_each_commit && !input.is_allowed();
    mutate!(mutant!("absent_voter_ignored") => awaits_absent_voter = false);
    mutate!(mutant!("waits_for_each_voter") => awaits_absent_voter = !absent.is_empty() && !input.is_allowed());
    if awaits_absent_voter {
        return VoteDecision { absent, blocked_by, ..VoteDecision::WAIT };
    }

    let step = step_for_present_voters(&reports, input, highest);
    let may_lose_commits = step != VoteStep::WaitForVoters && !has_each_commit;
    VoteDecision { step, blocked_by, may_lose_commits, ..VoteDecision::WAIT }
}

/// Rows 4 and 6 to 9: the step of a member that waits for no absent voter.
fn step_for_present_voters(reports: &RecentReports, input: &VoteInput<'_>, highest: LogPosition) -> VoteStep {
    let (_, highest_zxid) = highest;
    let (own_epoch, own_zxid) = input.own;

    // Row 4.
    if reports.voter_with_unknown_log_end().is_some() {
        return VoteStep::WaitForVoters;
    }

    // Row 6. This member knows of data, or it would be in row 2 or 3. But it has no position to demand of a candidate.
    if input.has_nothing() && highest_zxid == Zxid::ZERO {
        return VoteStep::WaitForVoters;
    }

    // Row 7.
    let all_data_is_intact =
        reports.with_data().all(|(_, history)| history.report.kind == HistoryKind::Intact);
    if input.cause == UnverifiedCause::Empty && input.is_allowed() && all_data_is_intact {
        return VoteStep::Vote(VotingRule::Own);
    }

    // Row 8. The same zxid ends the same history, even if the other voter has entered a later epoch since.
    if highest_zxid == own_zxid {
        return VoteStep::ResumeWithOwnLog(highest);
    }

    // Row 9.
    mutate!(mutant!("short_copy_requires_its_own_epoch") => highest = (own_epoch, highest_zxid));
    VoteStep::Vote(VotingRule::Requires(highest))
}

/// Each commit is on a quorum. So if each quorum includes an intact voter that has reported, those voters have all commits. With
/// five voters, a member needs three such reports, and need not wait for the fifth voter.
///
/// After a person has written a new list, the quorums that matter are those with which the longest history has served. Three voters
/// grow to five, and two of the three are enough. But an absent voter that is new to that history may have another one.
fn intact_voters_have_each_commit(
    replies: &VoterReplies,
    reports: &RecentReports,
    input: &VoteInput<'_>,
) -> bool {
    // A voter that was restored does not count. It calls itself intact once it has resumed with its own log, but it may still
    // lack commits that it had acknowledged.
    let is_intact =
        |history: &ReportedHistory| history.report.kind == HistoryKind::Intact && !history.was_restored;
    let intact: Vec<ServerId> =
        reports.confirmed().filter(|(_, history)| is_intact(history)).map(|(voter, _)| voter).collect();
    let meet_listed_quorums = input.quorum.meets_every_quorum(intact.iter().copied());

    let longest =
        intact.iter().filter_map(|voter| replies.summary_of(*voter)).max_by_key(|summary| summary.position);
    let former =
        longest.filter(|_| input.is_list_written).map_or(&[][..], |summary| &summary.record.voter_sets);
    if former.is_empty() {
        return meet_listed_quorums;
    }

    let absent = other_voters_except(reports.confirmed().map(|(voter, _)| voter), input);
    let are_absent_known = absent.iter().all(|voter| former.iter().any(|it| it.voters.contains_key(voter)));
    mutate!(mutant!("new_voters_wait_for_a_new_quorum") => are_absent_known = false);
    former.iter().all(|voters| voters.meets_every_quorum(&intact))
        && (meet_listed_quorums || are_absent_known)
}

fn other_voters_except(heard: impl Iterator<Item = ServerId>, input: &VoteInput<'_>) -> Vec<ServerId> {
    let mut others = input.quorum.voters();
    others.remove(&input.settings.my_id);
    for voter in heard {
        others.remove(&voter);
    }
    others.into_iter().collect()
}

/// The voter that keeps each candidate from satisfying this member, if it reports `Unknown` or `CannotLead`. The message for the
/// user names it.
fn blocking_voter(reports: &RecentReports, own: LogPosition, highest: LogPosition) -> Option<ServerId> {
    if let Some(voter) = reports.voter_with_unknown_log_end() {
        return Some(voter);
    }

    let has_candidate =
        covers(own, highest) || reports.with_data().any(|(_, history)| can_lead_with(history, highest));
    if has_candidate {
        return None;
    }

    // For example, only C has 1/6, and C is fenced or damaged.
    let (voter, _) = reports.with_data().find(|(_, history)| {
        history.report.kind == HistoryKind::CannotLead && history.report.last_acked == highest
    })?;
    Some(voter)
}

fn can_lead_with(history: &ReportedHistory, required: LogPosition) -> bool {
    history.report.kind == HistoryKind::Intact && covers(history.report.last_acked, required)
}

/// Returns true if other voters have data, but none has a leader or could lead with a log that covers `required`. Only recent
/// reports count.
///
/// A member that has moved its damaged files away, to replace them by a leader's snapshot, then waits without end. It may do
/// better by taking them back.
pub(crate) fn lacks_candidate(
    replies: &VoterReplies,
    required: LogPosition,
    settings: &VoteSettings,
    now: Instant,
) -> bool {
    let reports = RecentReports::of(replies, settings, now);
    let has_candidate =
        reports.0.iter().any(|(_, history)| history.has_leader || can_lead_with(history, required));
    reports.with_data().next().is_some() && !has_candidate
}

/// The reports that are not too old to count, in the order of the voters' ids.
struct RecentReports(Vec<(ServerId, ReportedHistory)>);

impl RecentReports {
    fn of(replies: &VoterReplies, settings: &VoteSettings, now: Instant) -> Self {
        Self(replies.histories().filter(|(_, history)| settings.is_recent(history, now)).collect())
    }

    /// A single message is enough to show that data exists.
    fn with_data(&self) -> impl Iterator<Item = (ServerId, &ReportedHistory)> {
        self.0
            .iter()
            .map(|(voter, history)| (*voter, history))
            .filter(|(_, history)| history.report.has_data())
    }

    /// Only several messages show that a voter has no more, because the first ones may be old.
    fn confirmed(&self) -> impl Iterator<Item = (ServerId, &ReportedHistory)> {
        self.0
            .iter()
            .map(|(voter, history)| (*voter, history))
            .filter(|(_, history)| history.messages.is_confirmed())
    }

    fn highest_position(&self, own: LogPosition) -> LogPosition {
        self.with_data().map(|(_, history)| history.report.last_acked).fold(own, Ord::max)
    }

    fn voter_with_unknown_log_end(&self) -> Option<ServerId> {
        let (voter, _) = self.with_data().find(|(_, history)| history.report.kind == HistoryKind::Unknown)?;
        Some(voter)
    }
}
