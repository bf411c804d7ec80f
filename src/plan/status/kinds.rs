//! The table of problems: for each [`Reason`], its condition, its source, its urgency and its grace period.
//!
//! Each reason is documented at [`Reason`]. `kind` matches every reason, so a new one does not compile until it has a row. The
//! order of `status.problems` is that of the enum. The events, the metrics and the log all show that list.
//!
//! A published status has reasons as text, and another version of the operator may have written it. A problem with an unknown
//! reason sorts first, is not urgent, and has no grace period, so its event is a warning at once.
//!
//! Urgency and grace period are independent. Urgency sets the problem's field `urgent`, which decides its severity in the log, in
//! `kubectl zk status` and on the status page. The grace period decides when its event becomes a warning, except in a new
//! ensemble: see `blocks_start`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{ConditionType, Phase, Problem, Reason, ZkEnsembleStatus};

use super::finding::Finding;

/// Seconds for an election or a busy member.
pub(super) const MOMENT: i64 = 20;
/// Seconds for a node to restart, or for a pod to get its volume and its image and to join.
pub(super) const START: i64 = 300;
/// The grace period of a state that never becomes a warning.
pub(super) const FOREVER: i64 = i64::MAX;

/// A row of the table.
#[derive(Clone, Copy)]
pub(super) struct ProblemKind {
    /// The condition that reports the problem. The problem makes it false, or true if it is `Degraded`. The summaries `Ready`,
    /// `Degraded` and `Stalled` may repeat it. `Stalled` has no row here, and like `Degraded` it is healthy when false.
    pub(super) condition: ConditionType,
    pub(super) source: ProblemSource,
    urgency: Urgency,
    /// For how long routine work can cause the problem. After that, its event is a warning. With zero, it is one at once.
    grace_seconds: i64,
}

/// Which code puts a problem into the list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProblemSource {
    /// A check in `checks.rs`, `availability.rs` or `last_copy.rs` finds it. The problem and its condition have the same message.
    Check,
    /// `problems.rs`, `member_problems.rs` or `lost_writes.rs` finds it, with a detail that says what happens next. If a check
    /// reports the same reason, that is only the summary for the condition.
    Detailed,
    /// Like `Detailed`, for a member that is away. A member can go through several of these reasons in one absence: it is
    /// down, and then not synced, and then not ready.
    Absence,
    /// Only an adapter can find it. It hands it in with its `AdapterFindings`.
    Adapter,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Urgency {
    /// Clients or data are affected, or soon will be.
    Urgent,
    Minor,
}

const fn row(
    condition: ConditionType,
    source: ProblemSource,
    urgency: Urgency,
    grace_seconds: i64,
) -> Option<ProblemKind> {
    Some(ProblemKind { condition, source, urgency, grace_seconds })
}

/// The row of `reason`, or None if that reason is no problem.
pub(super) const fn kind(reason: Reason) -> Option<ProblemKind> {
    use ConditionType::*;
    use ProblemSource::{Absence, Adapter, Check, Detailed};
    use Urgency::{Minor, Urgent};

    match reason {
        Reason::NameTaken => row(Ready, Adapter, Urgent, 0),
        Reason::ServerTooOld => row(Ready, Detailed, Urgent, 0),
        // During an ordinary election, the operator may see no leader, or an old one beside the new one.
        Reason::NoLeader => row(Available, Detailed, Urgent, MOMENT),
        Reason::QuorumLost => row(Available, Check, Urgent, MOMENT),
        Reason::ManyLeaders => row(Available, Check, Urgent, MOMENT),
        Reason::ForeignLeader => row(Available, Check, Urgent, MOMENT),
        Reason::NoMajority => row(MembersConsistent, Detailed, Urgent, 0),
        Reason::ClaimDeleted => row(Ready, Detailed, Urgent, 0),
        Reason::DiskFull => row(StorageHealthy, Detailed, Urgent, 0),
        Reason::MemoryFull => row(MemoryHealthy, Check, Urgent, 0),
        Reason::WritesLost => row(Degraded, Detailed, Urgent, 0),
        Reason::HistoryKept => row(Degraded, Detailed, Urgent, 0),
        Reason::MembersDivergent => row(MembersConsistent, Detailed, Urgent, 0),
        // The condition covers all files of a member, and not only the epoch files. It keeps its name, because a release has
        // published it.
        Reason::DataUnusable => row(EpochFilesHealthy, Detailed, Urgent, 0),
        Reason::DataInDoubt => row(MembersConsistent, Detailed, Urgent, 0),
        Reason::MismatchSeen => row(MembersConsistent, Check, Urgent, 0),
        Reason::ResyncFailed => row(Degraded, Detailed, Urgent, 0),
        Reason::EpochFileUnhealthy => row(EpochFilesHealthy, Check, Urgent, 0),
        Reason::SelfCheckFailed => row(EpochFilesHealthy, Check, Urgent, 0),
        // Unlike the other absences, this one is no step of a restart: the node does not answer, or no node can use the volume.
        Reason::NodeLost => row(Ready, Absence, Urgent, 0),
        Reason::DiskPressure => row(StorageHealthy, Detailed, Urgent, 0),
        Reason::HandshakeFailed => row(Degraded, Detailed, Urgent, 0),
        // The member has waited for a minute, which no restart or snapshot explains.
        Reason::WritesSlow => row(LatencyHealthy, Check, Urgent, 0),
        Reason::SecretMissing => row(Degraded, Detailed, Urgent, 0),
        Reason::SecretInvalid => row(Degraded, Detailed, Urgent, 0),
        // This is also the routine state between the operator's request for a certificate and cert-manager's answer.
        Reason::CertificateNotReady => row(Degraded, Detailed, Urgent, MOMENT),
        Reason::PodRefused => row(PodsAdmitted, Check, Urgent, 0),
        Reason::InvalidSize => row(ScaleAllowed, Check, Urgent, 0),
        // The rollout has already waited for its deadline, or a member fails with the new template.
        Reason::RolloutStalled => row(Progressing, Check, Minor, 0),
        // Each rollout or drain of a node takes a member through the absences below, so they get the time of a start.
        Reason::MemberDown => row(Ready, Absence, Minor, START),
        Reason::MembersUnreachable => row(MembersReachable, Check, Minor, MOMENT),
        Reason::Resyncing => row(MembersConsistent, Absence, Minor, START),
        Reason::VotersNotSynced => row(QuorumSynced, Absence, Minor, START),
        Reason::MemberNotReady => row(Ready, Absence, Minor, START),
        Reason::OutOfMemory => row(MemoryHealthy, Check, Minor, 0),
        Reason::ExpansionNotSupported => row(StorageHealthy, Check, Minor, 0),
        Reason::VolumeNotGrown => row(StorageHealthy, Check, Minor, 0),
        Reason::OldDataFound => row(Restored, Check, Minor, 0),
        Reason::BackupDamaged => row(BackupHealthy, Adapter, Minor, 0),
        Reason::BackupFailed => row(BackupHealthy, Adapter, Minor, 0),
        Reason::BackupStale => row(BackupHealthy, Adapter, Minor, 0),
        Reason::LastCopyMissed => row(BackupHealthy, Check, Minor, 0),
        Reason::ClockWrong => row(BackupHealthy, Adapter, Minor, 0),
        Reason::RetentionFailed => row(BackupHealthy, Adapter, Minor, 0),
        Reason::VotersShareNode => row(VotersSpread, Check, Minor, 0),
        Reason::VotersShareZone => row(VotersSpread, Check, Minor, 0),
        // A cluster for development usually has fewer nodes than voters, so this problem never becomes a warning event.
        Reason::TooFewNodes => row(VotersSpread, Check, Minor, FOREVER),
        // After a restore, the user applies the `ZkNode`s once the ensemble is ready.
        Reason::ChrootOrphaned => row(ChrootsManaged, Adapter, Minor, START),
        Reason::SettingsConflict => row(SettingsEffective, Check, Minor, 0),
        Reason::FlagsOff => row(KeeperFlags, Check, Minor, 0),

        Reason::ApprovalNeeded
        | Reason::AsExpected
        | Reason::BackupPending
        | Reason::Bootstrapping
        | Reason::GateClosed
        | Reason::Hibernated
        | Reason::Hibernating
        | Reason::Invalid
        | Reason::MembersOutdated
        | Reason::Migrating
        | Reason::NoFacts
        | Reason::NotPaused
        | Reason::PausedByAnnotation
        | Reason::QuorumServing
        | Reason::RollingOut
        | Reason::RolloutComplete
        | Reason::RolloutPaused
        | Reason::Scaling
        | Reason::SettingsPending
        | Reason::VolumesOutdated => None,
    }
}

/// The row of a reason in a published status.
fn kind_of(reason: &str) -> Option<ProblemKind> {
    Reason::parse(reason).and_then(kind)
}

/// Whether the problem is about a member that is away.
pub(super) fn is_absence(problem: &Problem) -> bool {
    kind_of(&problem.reason).is_some_and(|kind| kind.source == ProblemSource::Absence)
}

/// Whether the problem is one that can explain why an ensemble is not ready. `kubectl zk status` then shows it in place of the
/// message of `Ready`. The other problems, such as a stale backup, are too mild to stand for that message.
pub(super) fn explains_unreadiness(problem: &Problem) -> bool {
    problem.urgent || is_absence(problem)
}

/// Seconds since the problem began.
pub(super) fn lasted(problem: &Problem, now: Timestamp) -> i64 {
    problem.since.as_ref().map_or(0, |since| now.duration_since(since.0).as_secs())
}

/// Whether the problem has outlasted its grace period.
pub(super) fn is_overdue(problem: &Problem, now: Timestamp) -> bool {
    let grace_seconds = kind_of(&problem.reason).map_or(0, |kind| kind.grace_seconds);
    lasted(problem, now) >= grace_seconds
}

/// Whether `new`, of this status, continues `old`, of the last one, and so keeps its start. If a member is away in both, that
/// counts as one absence even if the reason differs. A return between two reconciles goes unnoticed.
pub(super) fn continues(old: &Problem, new: &Problem) -> bool {
    old.member == new.member && (old.reason == new.reason || is_absence(old) && is_absence(new))
}

/// Whether a member of a new ensemble has been absent, for whatever reason, for more than a moment. The event is then a warning
/// before the grace period ends, and the summary says "cannot start": no restart explains the absence, and no client is served
/// yet.
pub(super) fn blocks_start(problem: &Problem, status: &ZkEnsembleStatus, now: Timestamp) -> bool {
    status.rollout.phase == Phase::Bootstrapping && is_absence(problem) && lasted(problem, now) >= MOMENT
}

/// `status.problems`: worst first, each with its urgency and its start. `before` is the last status.
pub(super) fn problems(
    mut findings: Vec<Finding>,
    before: Option<&ZkEnsembleStatus>,
    now: Timestamp,
) -> Vec<Problem> {
    findings.sort_by_key(|finding| finding.reason);

    let old_problems = before.map_or(&[][..], |before| &before.problems);
    let complete = |finding: &Finding| {
        let problem = finding.to_problem();
        let old = old_problems.iter().find(|old| continues(old, &problem));
        Problem {
            since: old.and_then(|old| old.since.clone()).or(Some(Time(now))),
            urgent: kind(finding.reason).is_some_and(|kind| kind.urgency == Urgency::Urgent),
            ..problem
        }
    };
    findings.iter().map(complete).collect()
}
