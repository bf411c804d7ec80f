//! Summarises an ensemble's status in a few words. The status page and `kubectl zk` show the same ones.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{
    ConditionExt as _, ConditionType, LastRepair, MemberState, MemberStatus, Phase, Problem, Reason,
    RequestKind, RequestState, RequestStatus, ZkEnsemble, ZkEnsembleStatus,
};
use zk_text::Plain;

use super::kinds;
use super::wording::{age, sentence};

/// Seconds after which the operator writes an unchanged status again.
pub const RENEW_SECONDS: i64 = 180;
/// Seconds after which a status that was not renewed is out of date. It is above `RENEW_SECONDS`, so that a renewal may be late.
const STALE_SECONDS: i64 = 300;
/// Seconds from the time in a request for which its refusal is news. Its annotation may stay for years.
const REFUSAL_SECONDS: i64 = 7200;

/// How urgent a state is. Where it is shown as a colour, words say the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// All is well.
    Good,
    /// A change is in progress, or the user should check it.
    Busy,
    /// Clients are affected or at risk, or the operator cannot tell or cannot act.
    Bad,
}

/// The state of an ensemble, in a word or two.
#[must_use]
pub fn of(ensemble: &ZkEnsemble, now: Timestamp) -> (Severity, &'static str) {
    // A status is *unseen* if it exists although no operator has written it. `Invalid` says that the operator cannot read the
    // resource, and so leaves the ensemble alone.
    let Some(status) = ensemble.status.as_ref().filter(|status| !status.is_unseen()) else {
        return (Severity::Busy, "not looked at yet");
    };
    if status.has_reason(ConditionType::Ready, Reason::Invalid) {
        return (Severity::Bad, "invalid");
    }
    if stale_since(status, now).is_some() {
        return (Severity::Bad, "unknown");
    }
    if status.has_reason(ConditionType::Ready, Reason::Hibernated) {
        return (Severity::Good, "hibernated");
    }
    if status.has_reason(ConditionType::Ready, Reason::Hibernating) {
        return (Severity::Busy, "stopping");
    }
    // The operator gets no answer from members that may still serve clients, so "not serving" could be wrong.
    if status.has_reason(ConditionType::Available, Reason::MembersUnreachable) {
        return (Severity::Bad, "not reachable");
    }
    if status.has_reason(ConditionType::Available, Reason::ServerTooOld) {
        return (Severity::Bad, "too old");
    }
    if status.is_true(ConditionType::Available) {
        while_serving(status)
    } else {
        while_not_serving(status, now)
    }
}

fn while_not_serving(status: &ZkEnsembleStatus, now: Timestamp) -> (Severity, &'static str) {
    if status.rollout.phase != Phase::Bootstrapping {
        let is_planned = status.problems.iter().any(|problem| is_planned_election(problem, status, now));
        return (if is_planned { Severity::Busy } else { Severity::Bad }, "not serving");
    }
    // It is normal that a new ensemble does not serve yet. It is stuck if an urgent problem has lasted longer than routine work
    // explains (`is_overdue`), or if a member has been away for more than a moment (`blocks_start`).
    let is_blocked = status.problems.iter().any(|problem| {
        problem.urgent && kinds::is_overdue(problem, now) || kinds::blocks_start(problem, status, now)
    });
    if is_blocked { (Severity::Bad, "cannot start") } else { (Severity::Busy, "starting") }
}

/// Names only the first state that applies. `lines` lists each problem with its own severity.
fn while_serving(status: &ZkEnsembleStatus) -> (Severity, &'static str) {
    let refuses_data = status.has_reason(ConditionType::MemoryHealthy, Reason::MemoryFull)
        || status.has_reason(ConditionType::StorageHealthy, Reason::DiskFull);

    if refuses_data {
        (Severity::Bad, "serving, refuses new data")
    } else if status.is_false(ConditionType::LatencyHealthy) {
        (Severity::Bad, "serving, slow")
    } else if status.is_true(ConditionType::ReconciliationPaused) {
        (Severity::Busy, "serving, paused")
    } else if status.migration.is_some() {
        (Severity::Busy, "serving, migrating")
    } else if status.is_false(ConditionType::Restored) {
        // The spec asks for a restore, but the members already had data, and serve that.
        (Severity::Busy, "serving, not restored")
    } else if status.is_true(ConditionType::Degraded) {
        (Severity::Busy, "serving, degraded")
    } else if status.has_reason(ConditionType::StorageHealthy, Reason::DiskPressure) {
        (Severity::Bad, "serving, short of disk")
    } else if status.has_reason(ConditionType::Ready, Reason::NodeLost) {
        (Severity::Busy, "serving, a node is down")
    } else if !status.is_true(ConditionType::Ready) {
        (Severity::Busy, "serving, changing")
    } else if status.rollout.hold.is_some() {
        // `hold` says why the members still wait for the pod template of a new operator. They work with the old one.
        (Severity::Good, "ready, waits for an upgrade")
    } else {
        (Severity::Good, "ready")
    }
}

/// When the operator last wrote a status that it should have renewed since. None if it is recent, if the resource is invalid, or
/// if the status has no `renewedAt`.
pub(super) fn stale_since(status: &ZkEnsembleStatus, now: Timestamp) -> Option<Timestamp> {
    let renewed = status.renewed_at.as_ref()?.0;
    let is_invalid = status.has_reason(ConditionType::Ready, Reason::Invalid);
    // An operator that runs does not renew the status of a resource that it cannot read.
    let is_stale = !is_invalid && now.duration_since(renewed).as_secs() > STALE_SECONDS;
    is_stale.then_some(renewed)
}

/// How many voters are synced, of those that the ensemble has now. While it is being scaled, that number differs from
/// the one in the spec. None during a migration, because the members do not vote yet.
#[must_use]
pub fn synced(ensemble: &ZkEnsemble) -> Option<String> {
    let status = ensemble.status.clone().unwrap_or_default();
    let voters = status.configuration.map(|members| members.voters.len()).filter(|voters| *voters > 0);
    let voters = voters.unwrap_or_else(|| usize::try_from(ensemble.spec.replicas).unwrap_or_default());
    status.migration.is_none().then(|| format!("{} of {voters}", status.synced))
}

/// Figures about the last repair, the migration from another ensemble, the backups and a restore, each with its name.
#[must_use]
pub fn data(status: &ZkEnsembleStatus) -> Vec<(&'static str, String)> {
    let number = |value: Option<i64>| value.map_or_else(|| "unknown".to_owned(), |value| value.to_string());
    let mut all = Vec::new();

    if let Some(last_repair) = &status.last_repair {
        all.push(("Last repair", repair(last_repair)));
    }

    if let Some(migration) = &status.migration {
        all.push(("Lag behind the old ensemble", number(migration.lag)));
        all.push(("Clients on old servers", number(migration.old_clients)));
        all.push(("Next step", migration.next_step.clone()));
    }

    if let Some(backup) = &status.backup {
        if let (Some(first), Some(last)) =
            (&backup.first_recoverability_point, &backup.last_recoverability_point)
        {
            all.push(("Restorable", format!("{:.0} to {:.0}", first.0, last.0)));
        }
        all.extend(backup.gap.clone().map(|gap| ("Gap before that", gap)));
        all.extend(backup.damage.iter().map(|damage| ("Corrupt backup", damage.clone())));
        if let Some(tree) = &backup.last_verification {
            all.push(("Backup verified", format!("{:.0} at {}", tree.time.0, tree.zxid)));
        }
    }

    if let Some(tree) = status.restore.as_ref().and_then(|restore| restore.tree.as_ref()) {
        let last_write =
            tree.last_write_time.as_ref().map(|time| format!(", last write at {time}")).unwrap_or_default();
        all.push(("Restored", format!("{} znodes at {}{last_write}", tree.nodes, tree.zxid)));
    }
    all
}

/// A sentence about a repair: a fault of a member that has healed.
#[must_use]
pub fn repair(LastRepair { member, cause, time }: &LastRepair) -> String {
    format!("{member} had {cause} at {:.0}", time.0)
}

/// The severity of a member's state.
#[must_use]
pub fn of_member(member: &MemberStatus, status: &ZkEnsembleStatus, now: Timestamp) -> Severity {
    // Its data differs from the majority's, or it takes no clients until other members confirm its data (`InDoubt`).
    if member.state == MemberState::Divergent || member.state == MemberState::InDoubt {
        return Severity::Bad;
    }
    if member.joined && member.state == MemberState::InSync {
        return Severity::Good;
    }
    // It has not joined, or is not in sync. Only a member that answers reports a role, and such a member may yet catch up.
    let answers = !member.role.is_empty();
    if answers || is_away_as_planned(member, status, now) { Severity::Busy } else { Severity::Bad }
}

/// Whether the operator is starting, restarting or stopping the member, and that has not yet taken too long.
fn is_away_as_planned(member: &MemberStatus, status: &ZkEnsembleStatus, now: Timestamp) -> bool {
    let phase = &status.rollout.phase;
    let is_planned = *phase == Phase::Bootstrapping
        || *phase == Phase::Hibernating
        || is_rolling(status) && status.rollout.current == Some(member.id);
    let is_late =
        |problem: &Problem| problem.member.as_ref() == Some(&member.name) && kinds::is_overdue(problem, now);
    is_planned && !status.problems.iter().any(is_late)
}

fn is_rolling(status: &ZkEnsembleStatus) -> bool {
    status.rollout.phase == Phase::Progressing || status.rollout.phase == Phase::Waiting
}

/// Whether the problem passes for the election that follows when a rollout restarts the leader. Any election during a rollout
/// does, until its grace period ends (`is_overdue`).
fn is_planned_election(problem: &Problem, status: &ZkEnsembleStatus, now: Timestamp) -> bool {
    let is_election = matches!(
        Reason::parse(&problem.reason),
        Some(Reason::NoLeader | Reason::QuorumLost | Reason::ManyLeaders)
    );
    is_election && is_rolling(status) && !kinds::is_overdue(problem, now)
}

/// What the user should know of, worst first, with one line for each. `kubectl` is that command with its namespace.
#[must_use]
pub fn lines(status: &ZkEnsembleStatus, kubectl: &str, now: Timestamp) -> Vec<(Severity, String)> {
    let mut lines = Vec::new();
    if let Some(since) = stale_since(status, now) {
        let line = format!(
            "The operator no longer renews this status ({}), so all of it may be out of date. Check that the operator runs.",
            age(since, now)
        );
        lines.push((Severity::Bad, line));
    }
    lines.extend(status.problems.iter().map(|problem| problem_line(problem, status, now)));

    let is_invalid = status.has_reason(ConditionType::Ready, Reason::Invalid);
    let severity = if is_invalid { Severity::Bad } else { Severity::Busy };
    lines.extend(work(status).iter().map(|line| (severity, sentence(line))));

    // `refusal` says why the operator could not carry out a step or apply an object. `rollout.refused` says that the message of
    // `Progressing` quotes it. `work` shows that condition only for a resource that is not invalid.
    let is_refusal_shown =
        status.rollout.refused && !is_invalid && unfinished(status, ConditionType::Progressing).is_some();
    if let Some(refusal) = &status.refusal
        && !is_refusal_shown
    {
        lines.push((Severity::Bad, format!("Refused: {refusal}")));
    }

    let requests = status.requests.iter().filter_map(|request| request_line(request, status, now));
    let ends = status.members.iter().filter_map(|member| last_end(member, kubectl));
    let notes = requests.chain(status.rollout.hold.clone()).chain(ends);
    lines.extend(notes.map(|line| (Severity::Busy, sentence(&line))));

    lines.sort_by_key(|(severity, _)| *severity != Severity::Bad);
    lines.into_iter().map(|(severity, line)| (severity, Plain(&line).to_string())).collect()
}

fn problem_line(problem: &Problem, status: &ZkEnsembleStatus, now: Timestamp) -> (Severity, String) {
    let is_bad = problem.urgent && !is_planned_election(problem, status, now);
    let severity = if is_bad { Severity::Bad } else { Severity::Busy };
    let since = problem.since.as_ref().map(|since| format!(" ({})", age(since.0, now))).unwrap_or_default();
    let line = format!("{}{since}. {}", problem.message, problem.detail);
    (severity, line.trim_end().to_owned())
}

/// What the operator does, or waits for.
fn work(status: &ZkEnsembleStatus) -> Vec<String> {
    let mut conditions = Vec::new();

    // One explanation of why the ensemble is not ready is enough. So `Ready` gets a line only if the resource is invalid, or if
    // there is no rollout, no urgent problem and no member that is away (`explains_unreadiness`).
    if status.has_reason(ConditionType::Ready, Reason::Invalid) {
        conditions.push(status.condition(ConditionType::Ready));
    } else if let Some(rollout) = unfinished(status, ConditionType::Progressing) {
        conditions.push(Some(rollout));
    } else if !status.problems.iter().any(kinds::explains_unreadiness) {
        conditions.push(unfinished(status, ConditionType::Ready));
    }
    conditions.push(unfinished(status, ConditionType::ScaleAllowed));

    let conditions: Vec<&Condition> = conditions.into_iter().flatten().collect();
    let mut lines = Vec::new();
    for condition in &conditions {
        if !repeats_problem(condition, status) && !repeats_condition(condition, &conditions) {
            lines.push(condition.message.clone());
        }
    }

    // A backup that fails is among the problems. The wait for the first one is no problem, so only the condition has it.
    if let Some(backup) = unfinished(status, ConditionType::BackupHealthy)
        && backup.because(Reason::BackupPending)
    {
        lines.push(format!("the backup is pending: {}", backup.message));
    }
    lines
}

/// Whether a problem already says what `condition` does.
fn repeats_problem(condition: &Condition, status: &ZkEnsembleStatus) -> bool {
    let is_listed = |reason: &String| status.problems.iter().any(|problem| problem.reason == *reason);
    // `blocked_by` is the reason of the problem that holds up the rollout, if `Progressing` only repeats its message.
    let is_blocked = status.rollout.blocked_by.as_ref().is_some_and(is_listed);
    is_listed(&condition.reason) || condition.is(ConditionType::Progressing) && is_blocked
}

/// Whether another of the `shown` conditions already says what `condition` does.
fn repeats_condition(condition: &Condition, shown: &[&Condition]) -> bool {
    // A pause of the operator stops both scaling and the rollout. The line about the rollout stands for both.
    if condition.because(Reason::PausedByAnnotation) {
        return shown.iter().any(|other| other.because(Reason::RolloutPaused));
    }

    // `Ready` passes on the reason and the message of a condition that comes after it.
    let is_summary = condition.is(ConditionType::Ready);
    let last_with_reason = shown.iter().rfind(|other| other.reason == condition.reason);
    is_summary && last_with_reason.is_some_and(|last| last.type_ != condition.type_)
}

/// The condition, unless it says that nothing is left to do. In a migration, [`data`] has the next step instead.
fn unfinished(status: &ZkEnsembleStatus, kind: ConditionType) -> Option<&Condition> {
    const FINISHED: [Reason; 3] = [Reason::RolloutComplete, Reason::Hibernated, Reason::AsExpected];

    if status.migration.is_some() {
        return None;
    }
    status.condition(kind).filter(|condition| !FINISHED.into_iter().any(|reason| condition.because(reason)))
}

/// How the member last ended, and where to look.
pub(super) fn last_end(member: &MemberStatus, kubectl: &str) -> Option<String> {
    let name = &member.name;
    let end = member.last_end.as_ref()?;
    Some(format!("{name} {end}: see `{kubectl} logs {name} --previous`"))
}

/// A line if the request is open, or is refused and not older than `REFUSAL_SECONDS`. A refused request without a time has a line
/// for as long as the status lists it.
fn request_line(request: &RequestStatus, status: &ZkEnsembleStatus, now: Timestamp) -> Option<String> {
    // `recover` asks for a leader after a majority has lost its data. It stays in its annotation after the recovery, and expires
    // there, which would show as a refusal.
    if request.name == RequestKind::Recover && status.leader.is_some() {
        return None;
    }

    // A request about one member has the value ID@TIME.
    let id_and_time = request.value.split_once('@');
    let id = id_and_time.and_then(|(id, _)| id.parse::<u64>().ok());
    let time = id_and_time.and_then(|(_, time)| time.parse::<Timestamp>().ok());

    let is_old = time.is_some_and(|time| now.duration_since(time).as_secs() > REFUSAL_SECONDS);
    let state = match request.state {
        RequestState::Done => return None,
        RequestState::Refused if is_old => return None,
        RequestState::Waiting => "waits",
        RequestState::UnderWay => "is under way",
        RequestState::Refused => "was refused",
    };

    let target = match status.members.iter().find(|member| Some(member.id) == id) {
        Some(member) => format!(" {}", member.name),
        None => format!("={}", request.value),
    };
    let colon = if request.message.is_empty() { "" } else { ": " };
    Some(format!("the request {}{target} {state}{colon}{}", request.name, request.message))
}

#[cfg(test)]
mod tests {
    use zk_crd::ConfigurationStatus;

    use super::*;

    fn now() -> Timestamp {
        "2026-01-01T00:00:05Z".parse().expect("a time")
    }

    fn of(ensemble: &ZkEnsemble) -> (Severity, &'static str) {
        super::of(ensemble, now())
    }

    fn lines(status: &ZkEnsembleStatus) -> Vec<(Severity, String)> {
        super::lines(status, "kubectl", now())
    }

    fn ensemble(phase: &str, conditions: &[(&str, &str)]) -> ZkEnsemble {
        let conditions = conditions.iter().map(|(kind, status)| {
            serde_json::json!({
                "type": kind, "status": status, "reason": "R", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        });
        let conditions: Vec<_> = conditions.collect();
        let resource = serde_json::json!({
            "apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "metadata": { "name": "zoo" }, "spec": {},
            "status": { "conditions": conditions, "rollout": { "phase": phase } },
        });
        serde_json::from_value(resource).expect("an ensemble")
    }

    #[test]
    fn serving_comes_before_everything_else() {
        let word = |phase, conditions: &[_]| of(&ensemble(phase, conditions));
        assert_eq!(word("Bootstrapping", &[]), (Severity::Busy, "starting"));
        assert_eq!(
            word("Complete", &[("Available", "False"), ("Ready", "True")]),
            (Severity::Bad, "not serving")
        );
        let serves = |kind| word("Complete", &[("Available", "True"), (kind, "True")]);
        assert_eq!(serves("Degraded"), (Severity::Busy, "serving, degraded"));
        assert_eq!(serves("Progressing"), (Severity::Busy, "serving, changing"));
        assert_eq!(serves("Ready"), (Severity::Good, "ready"));
        let paused = [("Available", "True"), ("Ready", "True"), ("ReconciliationPaused", "True")];
        assert_eq!(word("Complete", &paused), (Severity::Busy, "serving, paused"));
    }

    /// Fault: "5 of 3 voters synced" while the ensemble was being scaled from five members to three.
    #[test]
    fn synced_voters_are_counted_among_those_there_are() {
        let mut shrinking = ensemble("Complete", &[]);
        let status = shrinking.status.as_mut().expect("a status");
        status.synced = 5;
        status.configuration =
            Some(ConfigurationStatus { voters: vec![1, 2, 3, 4, 5], ..ConfigurationStatus::default() });
        assert_eq!(synced(&shrinking).as_deref(), Some("5 of 5"));
        assert_eq!(synced(&ensemble("Bootstrapping", &[])).as_deref(), Some("0 of 3"));
        shrinking.status.as_mut().expect("a status").migration = Some(Default::default());
        assert_eq!(synced(&shrinking), None);
    }

    #[test]
    fn a_resource_that_cannot_be_read_is_told_of_whatever_its_other_conditions_say() {
        let mut ensemble = ensemble("Complete", &[("Available", "True"), ("Ready", "False")]);
        let status = ensemble.status.as_mut().expect("a status");
        (status.conditions[1].reason, status.conditions[1].message) =
            ("Invalid".into(), "spec.x is new".into());
        assert_eq!(lines(status), [(Severity::Bad, "spec.x is new".to_owned())]);
        assert_eq!(of(&ensemble), (Severity::Bad, "invalid"));
    }

    /// Fault: a request for a new volume waited, and neither `kubectl zk status` nor the page showed it.
    #[test]
    fn a_request_is_shown_until_it_is_done() {
        let status = "{ leader: zoo-0, requests: [{ name: replace, value: 2@T, state: Refused, message: it expired }, \
                      { name: fence, state: Done }, { name: recover, state: Refused }] }";
        let shown = lines(&zk_crd::strict::sample(status).expect("a status"));
        assert_eq!(shown, [(Severity::Busy, "The request replace=2@T was refused: it expired".to_owned())]);
    }
}
