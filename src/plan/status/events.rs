//! Decides which changes of the status become events, and which of those are warnings.
//!
//! A start and a rollout pass through states that are bad only if they last. Such a state is a normal event first, and a
//! warning after some time.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{ConditionExt as _, ConditionType, Phase, Reason, RequestState, ZkEnsembleStatus};

/// Seconds for an election or a busy member.
const MOMENT: i64 = 20;
/// Seconds for a pod to get its volume and its image, and to start.
const START: i64 = 300;
/// Seconds for which an election is news. An operator that starts later does not report it again.
const RECENT: i64 = 120;

/// The conditions that have events. The others only repeat these.
const TOLD: [ConditionType; 14] = [
    ConditionType::Restored,
    ConditionType::BackupHealthy,
    ConditionType::Available,
    ConditionType::Progressing,
    ConditionType::MembersConsistent,
    ConditionType::StorageHealthy,
    ConditionType::MemoryHealthy,
    ConditionType::EpochFilesHealthy,
    ConditionType::ScaleAllowed,
    ConditionType::MembersReachable,
    ConditionType::VotersSpread,
    ConditionType::PodsAdmitted,
    ConditionType::SettingsEffective,
    ConditionType::KeeperFlags,
];

/// The content of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// Whether the user may have to act.
    pub warning: bool,
    /// The reason, in PascalCase.
    pub reason: String,
    pub note: String,
    /// Tells it from an earlier notice with the same reason.
    instance: String,
    /// It reports that all is well, so it is of use only after another notice.
    good: bool,
}

/// The last notice about each condition, request, member and election.
#[derive(Debug, Default)]
pub struct Announced(BTreeMap<String, Notice>);

impl Announced {
    /// The notices that `status` adds.
    pub fn news(&mut self, status: &ZkEnsembleStatus, now: Timestamp) -> Vec<Notice> {
        let mut before = std::mem::take(&mut self.0);
        let mut news = Vec::new();
        for (subject, notice) in notices(status, now) {
            let known = before.remove(&subject);
            let same = |notice: &Notice, known: &Notice| {
                (known.warning, &known.reason, &known.instance)
                    == (notice.warning, &notice.reason, &notice.instance)
            };
            news.extend(
                notice
                    .clone()
                    .filter(|notice| known.as_ref().map_or(!notice.good, |known| !same(notice, known))),
            );
            self.0.extend(notice.or(known).map(|last| (subject, last)));
        }
        news
    }
}

/// The notice for each subject. None while its state is unknown.
fn notices(status: &ZkEnsembleStatus, now: Timestamp) -> Vec<(String, Option<Notice>)> {
    let notice = |warning, reason: &str, note: String, instance: &str| {
        Some(Notice { warning, reason: reason.to_owned(), note, instance: instance.to_owned(), good: false })
    };
    let conditions = TOLD.into_iter().filter_map(|kind| status.condition(kind));
    let mut all: Vec<_> =
        conditions.map(|found| (found.type_.clone(), of_condition(found, status, now))).collect();
    let loss = |found: &&Condition| found.because(Reason::HistoryKept) || found.because(Reason::WritesLost);
    if let Some(found) = status.condition(ConditionType::Degraded).filter(loss) {
        all.push((found.type_.clone(), notice(true, &found.reason, found.message.clone(), &found.message)));
    }
    for request in &status.requests {
        let (warning, reason) = match request.state {
            RequestState::Waiting | RequestState::UnderWay => (false, "RequestOpen"),
            RequestState::Done => (false, "RequestDone"),
            RequestState::Refused => (true, "RequestRefused"),
        };
        let note = format!("{}={} {}", request.name, request.value, request.message).trim_end().to_owned();
        all.push((request.name.to_string(), notice(warning, reason, note, &request.value)));
    }
    // `MemoryHealthy` reports a kill for lack of memory.
    for member in status.members.iter().filter(|member| member.oom_killed_at.is_none()) {
        let ended = member
            .last_end
            .as_ref()
            .and_then(|end| notice(true, "MemberEnded", super::summary::last_end(member, "kubectl")?, end));
        all.push((member.name.clone(), ended));
    }
    for election in status.elections.iter().filter(|one| now.duration_since(one.time.0).as_secs() <= RECENT) {
        let note = format!("{} leads epoch {}: {}", election.leader, election.epoch, election.cause);
        all.push((format!("epoch {}", election.epoch), notice(false, "LeaderElected", note, "")));
    }
    all.extend(
        status
            .rollout
            .hold
            .iter()
            .map(|hold| ("hold".to_owned(), notice(false, "UpgradeWaits", hold.clone(), hold))),
    );
    all
}

fn of_condition(condition: &Condition, status: &ZkEnsembleStatus, now: Timestamp) -> Option<Notice> {
    let holds = condition.holds()?;
    let stuck =
        [Reason::RolloutStalled, Reason::NameTaken].into_iter().any(|reason| condition.because(reason));
    let good = holds || condition.is(ConditionType::Progressing) && !stuck;
    let lasted = now.duration_since(condition.last_transition_time.0).as_secs();
    let kills = status.members.iter().filter_map(|member| Some(member.oom_killed_at.as_ref()?.0));
    let kill = kills.max().filter(|_| !holds && condition.is(ConditionType::MemoryHealthy));
    let reason = if condition.because(Reason::AsExpected) { &condition.type_ } else { &condition.reason };
    Some(Notice {
        warning: !good && lasted >= patience(condition, status),
        reason: reason.clone(),
        note: if condition.message.is_empty() { reason } else { &condition.message }.clone(),
        instance: format!("{holds} {kill:?}"),
        good,
    })
}

/// Seconds for which a false condition is normal.
fn patience(condition: &Condition, status: &ZkEnsembleStatus) -> i64 {
    let alone = status.replicas == 1 && status.rollout.phase != Phase::Complete;
    let starts = status.rollout.last_completed.is_none() && status.migration.is_none() || alone;
    if [Reason::TooFewNodes, Reason::Hibernating, Reason::Hibernated]
        .into_iter()
        .any(|reason| condition.because(reason))
    {
        // Too few nodes are usual in a cluster for development, and the alert reports them.
        i64::MAX
    } else if condition.because(Reason::GateClosed) || condition.is(ConditionType::Available) && starts {
        START
    } else if condition.is(ConditionType::Available) || condition.is(ConditionType::MembersReachable) {
        MOMENT
    } else {
        0
    }
}
