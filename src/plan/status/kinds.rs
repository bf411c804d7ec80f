//! The order and the weight of problems. The status, the events, the metrics and the log all show `status.problems`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{Phase, Problem, Reason, ZkEnsembleStatus};

use super::wording::sentence;

/// Seconds for an election or a busy member.
pub(super) const MOMENT: i64 = 20;
/// Seconds for a node to restart, or for a pod to get its volume and its image and to join.
pub(super) const START: i64 = 300;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// `problems.rs` finds it.
    Own,
    /// The same, for a member that is away. A member passes through several of these, and keeps its time.
    Absence,
    /// A condition has it. The problem has the same words.
    Condition,
}

/// The kinds of problems, worst first: whether each is urgent, and for how many seconds it is normal.
const KINDS: [(Reason, Source, bool, i64); 46] = [
    (Reason::NameTaken, Source::Condition, true, 0),
    (Reason::NoLeader, Source::Own, true, MOMENT),
    (Reason::QuorumLost, Source::Condition, true, MOMENT),
    (Reason::ManyLeaders, Source::Condition, true, MOMENT),
    (Reason::ForeignLeader, Source::Condition, true, MOMENT),
    (Reason::NoMajority, Source::Own, true, 0),
    (Reason::ClaimDeleted, Source::Own, true, 0),
    (Reason::DiskFull, Source::Own, true, 0),
    (Reason::MemoryFull, Source::Condition, true, 0),
    (Reason::WritesLost, Source::Own, true, 0),
    (Reason::HistoryKept, Source::Own, true, 0),
    (Reason::MembersDivergent, Source::Own, true, 0),
    (Reason::DataUnusable, Source::Own, true, 0),
    (Reason::DataInDoubt, Source::Own, true, 0),
    (Reason::MismatchSeen, Source::Condition, true, 0),
    (Reason::ResyncFailed, Source::Own, true, 0),
    (Reason::EpochFileUnhealthy, Source::Condition, true, 0),
    (Reason::SelfCheckFailed, Source::Condition, true, 0),
    (Reason::NodeLost, Source::Absence, true, 0),
    (Reason::DiskPressure, Source::Own, true, 0),
    (Reason::HandshakeFailed, Source::Own, true, 0),
    (Reason::SecretMissing, Source::Own, true, 0),
    (Reason::CertificateNotReady, Source::Own, true, MOMENT),
    (Reason::PodRefused, Source::Condition, true, 0),
    (Reason::InvalidSize, Source::Condition, true, 0),
    (Reason::RolloutStalled, Source::Condition, false, 0),
    (Reason::MemberDown, Source::Absence, false, START),
    (Reason::MembersUnreachable, Source::Condition, false, MOMENT),
    (Reason::Resyncing, Source::Absence, false, START),
    (Reason::VotersNotSynced, Source::Absence, false, START),
    (Reason::MemberNotReady, Source::Absence, false, START),
    (Reason::OutOfMemory, Source::Condition, false, 0),
    (Reason::ExpansionNotSupported, Source::Condition, false, 0),
    (Reason::VolumeNotGrown, Source::Condition, false, 0),
    (Reason::OldDataFound, Source::Condition, false, 0),
    (Reason::BackupDamaged, Source::Condition, false, 0),
    (Reason::BackupFailed, Source::Condition, false, 0),
    (Reason::BackupStale, Source::Condition, false, 0),
    (Reason::LastCopyMissed, Source::Condition, false, 0),
    (Reason::ClockWrong, Source::Condition, false, 0),
    (Reason::RetentionFailed, Source::Condition, false, 0),
    (Reason::VotersShareNode, Source::Condition, false, 0),
    (Reason::VotersShareZone, Source::Condition, false, 0),
    // That is usual in a cluster for development, and the alert reports it.
    (Reason::TooFewNodes, Source::Condition, false, i64::MAX),
    (Reason::SettingsConflict, Source::Condition, false, 0),
    (Reason::FlagsOff, Source::Condition, false, 0),
];

fn rank(reason: &str) -> Option<usize> {
    static NAMES: std::sync::LazyLock<Vec<String>> =
        std::sync::LazyLock::new(|| KINDS.iter().map(|kind| kind.0.to_string()).collect());
    NAMES.iter().position(|name| name == reason)
}

fn is_from(reason: &str, source: Source) -> bool {
    rank(reason).is_some_and(|rank| KINDS[rank].1 == source)
}

/// Seconds since the problem began.
pub(super) fn lasted(problem: &Problem, now: Timestamp) -> i64 {
    problem.since.as_ref().map_or(0, |since| now.duration_since(since.0).as_secs())
}

/// Whether the problem has lasted longer than routine work causes it.
pub(super) fn is_overdue(problem: &Problem, now: Timestamp) -> bool {
    lasted(problem, now) >= rank(&problem.reason).map_or(0, |rank| KINDS[rank].3)
}

pub(super) fn is_absence(problem: &Problem) -> bool {
    is_from(&problem.reason, Source::Absence)
}

/// A member that is away for another cause now has not come back.
pub(super) fn goes_on(old: &Problem, new: &Problem) -> bool {
    old.member == new.member && (old.reason == new.reason || is_absence(old) && is_absence(new))
}

pub(super) fn blocks_start(problem: &Problem, status: &ZkEnsembleStatus, now: Timestamp) -> bool {
    status.rollout.phase == Phase::Bootstrapping && is_absence(problem) && lasted(problem, now) >= MOMENT
}

/// Adds the problems that only conditions have, and gives each problem its place, its weight and its time. An adapter calls it
/// again after it has changed a condition.
pub fn complete(status: &mut ZkEnsembleStatus, before: Option<&ZkEnsembleStatus>, now: Timestamp) {
    let ZkEnsembleStatus { problems, conditions, .. } = status;
    problems.retain(|problem| !is_from(&problem.reason, Source::Condition));
    // The summaries come first, and the later conditions say more.
    for condition in conditions.iter().rev().filter(|it| is_from(&it.reason, Source::Condition)) {
        let (reason, message) = (condition.reason.clone(), sentence(&condition.message));
        if problems.iter().all(|problem| problem.reason != reason && problem.message != message) {
            problems.push(Problem { reason, message, ..Problem::default() });
        }
    }
    problems.sort_by_key(|problem| rank(&problem.reason));
    for new in problems {
        let old = before.and_then(|before| before.problems.iter().find(|old| goes_on(old, new)));
        new.since = old.and_then(|old| old.since.clone()).or(Some(Time(now)));
        new.urgent = rank(&new.reason).is_some_and(|rank| KINDS[rank].2);
    }
}
