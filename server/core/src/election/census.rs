//! What a member may do in an election if it may have acknowledged more than it has.
//!
//! Each commit that has a copy left is with one of the other voters. So the member first hears them all, and then supports only the
//! longest history.

use std::collections::BTreeMap;

use zk_jute::damage::{Promised, covers};
use zk_jute::{ServerId, Zxid};

use super::report::{Kind, Report};
use crate::config::{PeerConfig, QuorumVerifier};
use crate::mutants::mutant;
use crate::time::Instant;

/// Messages of a voter after which its answer counts. One may be old, or two if the connection broke in between.
pub(crate) const HEARD_AT: u32 = 3;

/// Why a member cannot rely on its own history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cause {
    /// It is new, or has lost its disk.
    Empty,
    /// Its files look restored, or it is below its floor.
    WentBack,
    /// Its record of promises is damaged.
    Unrecorded,
}

/// What a person has decided since the member last served.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum Consent {
    #[default]
    None,
    /// Absent voters and floors do not count.
    Trusted,
    /// Neither does the data of voters that cannot use it.
    Initialized,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part {
    /// The empty member votes as any other.
    Votes,
    /// No voter has more, and this is the highest claim.
    Confirms(Promised),
    Owes(Promised),
    Waits,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Finding {
    pub part: Part,
    /// The voters that may have more, and have not said how much.
    pub absent: Vec<ServerId>,
    /// A voter that cannot lead, and may have more than each candidate.
    pub withholder: Option<ServerId>,
}

#[derive(Debug)]
struct Heard {
    report: Report,
    at: Instant,
    count: u32,
    /// It may have confirmed its history since.
    went_back: bool,
    has_leader: bool,
}

impl Heard {
    const fn first(report: Report, at: Instant) -> Self {
        Self { report, at, count: 0, went_back: false, has_leader: false }
    }

    fn is_recent(&self, config: &PeerConfig, now: Instant) -> bool {
        now.ms_since(self.at) <= config.sync_limit.max(3) * config.tick_ms
    }
}

/// The reports of the other voters since this member last served. Bound: the voters.
#[derive(Debug, Default)]
pub(crate) struct Census {
    heard: BTreeMap<ServerId, Heard>,
    /// Since when a quorum has waited for an absent voter.
    absent_since: Option<Instant>,
    /// Since when this member, as a debtor, has had no candidate.
    lacks_since: Option<Instant>,
    pub consent: Consent,
    /// The member has undone a resync, so it needs no second request for the next one.
    pub has_taken_back: bool,
}

impl Census {
    /// Returns true if the voter must be asked once more.
    pub(crate) fn hear(&mut self, from: ServerId, report: Report, at: Instant) -> bool {
        let heard = self.heard.entry(from).or_insert(Heard::first(report, at));
        let went_back = heard.went_back || report.kind == Kind::WentBack;
        *heard = Heard { report, at, count: heard.count.saturating_add(1), went_back, has_leader: false };
        heard.count < HEARD_AT
    }

    /// The voter serves under a leader, and sends no report meanwhile. Its last one still bounds what this member has lost.
    pub(crate) fn hear_leader(&mut self, from: ServerId, at: Instant) {
        let report = Report { kind: Kind::Whole, claim: Promised::default(), floor: Zxid::ZERO };
        self.heard.entry(from).or_insert(Heard::first(report, at)).has_leader = true;
    }

    /// The most that another voter has seen this member log.
    pub(crate) fn floor(&self) -> Zxid {
        let counts = self.consent == Consent::None && !mutant!("floor_ignored");
        self.heard.values().map(|heard| heard.report.floor).max().filter(|_| counts).unwrap_or_default()
    }

    /// A voter with a leader counts only if the others could elect a second one.
    fn with_data(&self, me: ServerId, quorum: &QuorumVerifier) -> impl Iterator<Item = &Heard> {
        let leaderless = self.heard.iter().filter(|(_, heard)| !heard.has_leader).map(|(voter, _)| *voter);
        let is_outvoted = quorum.is_quorum(leaderless.chain([me]));
        self.heard.values().filter(move |heard| heard.report.has_data() || heard.has_leader && is_outvoted)
    }

    /// True once other voters have had data for `initLimit`, and none of them could lead with all that is `owed`.
    pub(crate) fn lacks_candidate(
        &mut self,
        owed: Promised,
        config: &PeerConfig,
        quorum: &QuorumVerifier,
        now: Instant,
    ) -> bool {
        self.heard.retain(|voter, _| quorum.is_voter(*voter));
        let recent = || self.heard.values().filter(|heard| heard.is_recent(config, now));
        let could_lead = |heard: &Heard| {
            heard.has_leader || heard.report.kind == Kind::Whole && covers(heard.report.claim, owed)
        };
        let lacks = recent().any(|heard| heard.report.has_data()) && !recent().any(could_lead);
        self.lacks_since = lacks.then(|| self.lacks_since.unwrap_or(now));
        self.lacks_since.take_if(|since| now.ms_since(*since) >= config.init_limit * config.tick_ms).is_some()
    }

    /// `own` is what the files of this member show.
    pub(crate) fn judge(
        &mut self,
        cause: Cause,
        own: Promised,
        config: &PeerConfig,
        quorum: &QuorumVerifier,
        now: Instant,
    ) -> Finding {
        self.heard.retain(|voter, _| quorum.is_voter(*voter));
        let (is_empty, is_trusted) = (cause == Cause::Empty, self.consent == Consent::Trusted);
        let is_recent = |heard: &Heard| heard.is_recent(config, now);
        let recent = || self.heard.iter().filter(|(_, heard)| is_recent(heard));
        // A voter with data that stops answering may only be restarting.
        let knows_data = self.with_data(config.my_id, quorum).any(|heard| is_recent(heard) || !is_trusted);
        if is_empty
            && (!knows_data || self.consent == Consent::Initialized || mutant!("empty_members_outvote"))
        {
            return Finding { part: Part::Votes, absent: Vec::new(), withholder: None };
        }
        let with_data =
            || recent().map(|(voter, heard)| (*voter, heard.report)).filter(|(_, report)| report.has_data());
        let most = with_data().map(|(_, report)| report.claim).fold(own, Ord::max);
        let has_candidate = most.1 == own.1
            || with_data().any(|(_, other)| other.kind == Kind::Whole && covers(other.claim, most));
        let unknown = with_data().find(|(_, report)| report.kind == Kind::Unknown);
        let withholder = unknown
            .or(with_data()
                .find(|(_, report)| (report.kind, report.claim) == (Kind::Withheld, most) && !has_candidate))
            .map(|(voter, _)| voter);

        let present = |is_wanted: fn(&Heard) -> bool| {
            recent()
                .filter(move |(_, heard)| heard.count >= HEARD_AT && is_wanted(heard))
                .map(|(voter, _)| *voter)
        };
        let with_me = |is_wanted| present(is_wanted).chain([config.my_id]);
        // Without `db.autocreate`, a person has allowed the empty history.
        let is_allowed = is_empty && (is_trusted || !config.autocreate);
        let has_commits =
            quorum.meets_every_quorum(present(|heard| heard.report.kind == Kind::Whole && !heard.went_back));
        let is_absent =
            |voter: &ServerId| !is_allowed && !has_commits && with_me(|_| true).all(|other| other != *voter);
        let absent: Vec<_> = quorum.voters().into_iter().filter(is_absent).collect();
        // A restore is the act of a quorum.
        let may_go_on = config.autocreate && quorum.is_quorum(with_me(|_| true))
            || quorum.is_quorum(with_me(|heard| heard.went_back));
        let since = (may_go_on && cause != Cause::Unrecorded && !absent.is_empty())
            .then(|| self.absent_since.unwrap_or(now));
        let has_waited = since.is_some_and(|since| now.ms_since(since) >= config.init_limit * config.tick_ms);
        let part = match most {
            _ if unknown.is_some()
                || !absent.is_empty() && !has_waited && !mutant!("absent_voter_ignored") =>
            {
                Part::Waits
            }
            (_, Zxid::ZERO) if is_empty => Part::Waits,
            _ if is_allowed && with_data().all(|(_, report)| report.kind == Kind::Whole) => Part::Votes,
            // The same zxid ends the same history.
            (_, zxid) if zxid == own.1 => Part::Confirms(most),
            (_, zxid) if mutant!("short_copy_owes_its_own_epoch") => Part::Owes((own.0, zxid)),
            _ => Part::Owes(most),
        };
        self.absent_since = since;
        Finding { part, absent, withholder }
    }
}
