//! Enumerates the inputs of the decision about a vote, for voter 1 of three.

use std::collections::BTreeMap;

use zk_jute::damage::{LogPosition, covers};
use zk_jute::{Epoch, ServerId, Zxid};

use super::data_state::VotingRule;
use super::history_report::{HistoryKind, HistoryReport};
use super::voter_replies::{MESSAGES_TO_CONFIRM, VoterReplies};
use super::voting::{
    AdminOverride, UnverifiedCause, VoteDecision, VoteInput, VoteSettings, VoteStep, decide_vote,
};
use crate::config::{Membership, QuorumVerifier};
use crate::time::Instant;

const ME: ServerId = ServerId(1);
const OTHERS: [ServerId; 2] = [ServerId(2), ServerId(3)];
const REPORT_MAX_AGE_MS: u64 = 500;
/// The time of the decision.
const NOW_MS: u64 = 10 * REPORT_MAX_AGE_MS;

/// What another voter does.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Voter {
    Silent,
    /// It serves under a leader, and has sent no report.
    Follows,
    Reports(HistoryKind, LogPosition, Delivery),
}

/// How the report of a voter arrives.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Delivery {
    /// Often enough to count.
    Repeated,
    /// Only once, so it may be an old message.
    Once,
    /// Often enough, but long ago.
    LongAgo,
    /// As `Repeated`, after a report that the voter was restored.
    AfterRestore,
    /// As `Repeated`, and then the voter finds a leader.
    BeforeFollowing,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    cause: UnverifiedCause,
    own: LogPosition,
    admin_override: AdminOverride,
    others: [Voter; 2],
}

/// What a caller can see of a decision.
#[derive(Debug)]
struct Decided {
    verdict: &'static str,
    position: Option<LogPosition>,
    absent: Vec<ServerId>,
    blocked_by: Option<ServerId>,
    may_lose_commits: bool,
}

fn at(epoch: u32, counter: u32) -> LogPosition {
    (Epoch::new(epoch), Zxid::new(Epoch::new(epoch), counter))
}

fn all_voters() -> Vec<Voter> {
    use Delivery::{AfterRestore, BeforeFollowing, LongAgo, Once, Repeated};
    use HistoryKind::{CannotLead, Intact, Restored, Unknown};

    // The last one has entered epoch 2, and has logged nothing in it.
    let positions = [at(0, 0), at(1, 3), at(1, 5), at(2, 1), (Epoch::new(2), at(1, 5).1)];
    let mut voters = vec![Voter::Silent, Voter::Follows];
    for delivery in [Repeated, Once, LongAgo, AfterRestore, BeforeFollowing] {
        voters.push(Voter::Reports(Unknown, at(0, 0), delivery));
        for kind in [Intact, Restored, CannotLead] {
            voters.extend(positions.map(|position| Voter::Reports(kind, position, delivery)));
        }
    }
    voters
}

fn all_cases() -> Vec<Case> {
    use AdminOverride::{Initialized, None, SurvivorChosen, Trusted};
    use UnverifiedCause::{Empty, HardStateDamaged, Restored};

    let voters = all_voters();
    let mut cases = Vec::new();
    for (cause, own) in [(Empty, at(0, 0)), (Restored, at(1, 5)), (HardStateDamaged, at(1, 5))] {
        for admin_override in [None, Initialized, Trusted, SurvivorChosen] {
            for second in &voters {
                let case = |third: &Voter| Case { cause, own, admin_override, others: [*second, *third] };
                cases.extend(voters.iter().map(case));
            }
        }
    }
    cases
}

/// Gives `replies` what `voter` has sent until `now_ms`.
fn deliver(replies: &mut VoterReplies, from: ServerId, voter: Voter, now_ms: u64) {
    let now = Instant::default().plus_ms(now_ms);
    let Voter::Reports(kind, last_acked, delivery) = voter else {
        if voter == Voter::Follows {
            replies.record_has_leader(from, now);
        }
        return;
    };

    let report = HistoryReport::of(kind, last_acked);
    if delivery == Delivery::AfterRestore {
        replies.record_report(from, HistoryReport { kind: HistoryKind::Restored, ..report }, now);
    }

    let count = if delivery == Delivery::Once { 1 } else { MESSAGES_TO_CONFIRM };
    let sent_at = if delivery == Delivery::LongAgo { Instant::default() } else { now };
    for _ in 0..count {
        replies.record_report(from, report, sent_at);
    }

    if delivery == Delivery::BeforeFollowing {
        replies.record_has_leader(from, now);
    }
}

/// The decision at `now_ms`, from what the voters have sent until `NOW_MS`.
fn decide(case: &Case, quorum: &QuorumVerifier, now_ms: u64) -> Decided {
    let Case { cause, own, admin_override, others } = *case;
    let mut replies = VoterReplies::default();
    for (id, voter) in OTHERS.into_iter().zip(others) {
        deliver(&mut replies, id, voter, NOW_MS);
    }

    let settings = VoteSettings { my_id: ME, report_max_age_ms: REPORT_MAX_AGE_MS };
    let now = Instant::default().plus_ms(now_ms);
    let input = VoteInput {
        settings,
        cause,
        own,
        admin_override,
        quorum,
        is_list_written: true,
        observers: &[],
        now,
    };
    let decision = decide_vote(&replies, &input);

    let (verdict, position) = match decision.step {
        VoteStep::Vote(VotingRule::Own) => ("votes", None),
        VoteStep::Vote(VotingRule::Requires(position)) => ("requires", Some(position)),
        VoteStep::Vote(VotingRule::Abstains) => panic!("a member that may not vote waits: {case:?}"),
        VoteStep::ResumeWithOwnLog(position) => ("resumes", Some(position)),
        VoteStep::WaitForVoters => ("waits", None),
    };
    let VoteDecision { absent, blocked_by, may_lose_commits, .. } = decision;
    Decided { verdict, position, absent, blocked_by, may_lose_commits }
}

fn cases_without_a_person() -> impl Iterator<Item = Case> {
    let has_consent =
        |case: &Case| case.cause == UnverifiedCause::Empty && case.admin_override != AdminOverride::None;
    all_cases().into_iter().filter(move |case| !has_consent(case))
}

fn three_voters() -> QuorumVerifier {
    QuorumVerifier::new(&Membership::parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2").expect("voters"))
}

/// The positions of the reports that are not too old to count.
fn recent_positions(case: &Case) -> Vec<LogPosition> {
    let mut positions = Vec::new();
    for voter in case.others {
        if let Voter::Reports(_, position, delivery) = voter
            && delivery != Delivery::LongAgo
            && position.1 > Zxid::ZERO
        {
            positions.push(position);
        }
    }
    positions
}

#[test]
fn without_a_person_no_vote_gives_up_what_a_voter_has_reported() {
    let quorum = three_voters();
    for case in cases_without_a_person() {
        let decided = decide(&case, &quorum, NOW_MS);
        let accepted_log = match decided.verdict {
            "requires" | "resumes" => decided.position.expect("a position"),
            "votes" => case.own,
            _ => continue,
        };
        let has_all = recent_positions(&case).into_iter().all(|other| covers(accepted_log, other));
        assert!(has_all, "{case:?}: {decided:?}");
        assert!(decided.verdict != "resumes" || accepted_log.1 == case.own.1, "{case:?}: {decided:?}");
    }
}

/// Fault: after ten ticks, an emptied member elected a lagging one, and the writes of the absent voter were lost.
#[test]
fn without_a_person_no_time_ends_the_wait_for_a_voter() {
    const YEAR_MS: u64 = 365 * 24 * 3_600_000;
    let has_reported =
        |voter: &Voter| matches!(voter, Voter::Reports(.., delivery) if *delivery != Delivery::Once);

    let quorum = three_voters();
    for case in cases_without_a_person().filter(|case| !case.others.iter().all(has_reported)) {
        for now_ms in [NOW_MS, YEAR_MS] {
            let decided = decide(&case, &quorum, now_ms);
            assert!(decided.verdict == "waits" && !decided.absent.is_empty(), "{case:?}: {decided:?}");
        }
    }
}

/// If you change a rule on purpose, check that the counts move as you expect, and then write the new checksum here.
#[test]
fn the_decision_changes_on_purpose_only() {
    let quorum = three_voters();
    let mut counts = BTreeMap::new();
    let mut checksum = crc32fast::Hasher::new();
    for case in all_cases() {
        let Decided { verdict, position, absent, blocked_by, may_lose_commits } =
            decide(&case, &quorum, NOW_MS);
        *counts.entry(verdict).or_insert(0) += 1;
        let position = position.map(|(epoch, zxid)| (epoch.get(), zxid.0));
        let absent: Vec<i64> = absent.iter().map(|voter| voter.0).collect();
        let blocked_by = blocked_by.map(|voter| voter.0);
        checksum.update(
            format!("{verdict} {position:?} {absent:?} {blocked_by:?} {may_lose_commits}").as_bytes(),
        );
    }

    let expected = [("requires", 15_712), ("resumes", 10_368), ("votes", 10_139), ("waits", 44_469)];
    assert_eq!((counts, checksum.finalize()), (BTreeMap::from(expected), 2_193_040_848));
}
