//! Summarises an ensemble's status in a few words. The status page and `kubectl zk` show the same ones.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{
    ConditionExt as _, ConditionType, MemberState, MemberStatus, Phase, Reason, RequestKind, RequestState,
    ZkEnsemble, ZkEnsembleStatus,
};
use zk_plain::Plain;

use super::problems;
use super::wording::{age, with_pod_names};

/// Seconds after which the operator writes an unchanged status again.
pub const RENEW_SECONDS: i64 = 180;
/// Seconds after which a status that was not renewed is out of date.
const STALE_SECONDS: i64 = 300;
/// Seconds for which a refused request is news. Its annotation may stay for years.
const REFUSAL_SECONDS: i64 = 7200;

/// How urgent a state is. Where it is shown as a colour, words say the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mood {
    /// All is well.
    Good,
    /// A change is in progress, or the user should take a look.
    Busy,
    /// Clients are affected, or soon will be.
    Bad,
}

/// The state of an ensemble, in a word or two.
#[must_use]
pub fn of(ensemble: &ZkEnsemble, now: Timestamp) -> (Mood, &'static str) {
    let Some(status) = ensemble.status.as_ref().filter(|status| !status.is_unseen()) else {
        return (Mood::Busy, "not looked at yet");
    };
    if status.has_reason(ConditionType::Ready, Reason::Invalid) {
        return (Mood::Bad, "invalid");
    }
    if stale_since(status, now).is_some() {
        return (Mood::Bad, "unknown");
    }
    if status.has_reason(ConditionType::Ready, Reason::Hibernated) {
        return (Mood::Good, "hibernated");
    }
    if status.has_reason(ConditionType::Ready, Reason::Hibernating) {
        return (Mood::Busy, "stopping");
    }
    if status.has_reason(ConditionType::Available, Reason::MembersUnreachable) {
        return (Mood::Bad, "not reachable");
    }
    if !status.is_true(ConditionType::Available) {
        let refused = status.has_reason(ConditionType::Progressing, Reason::NameTaken)
            || status.has_reason(ConditionType::PodsAdmitted, Reason::PodRefused);
        return match status.rollout.phase == Phase::Bootstrapping {
            true if refused => (Mood::Bad, "cannot start"),
            true => (Mood::Busy, "starting"),
            false => (Mood::Bad, "not serving"),
        };
    }
    if status.has_reason(ConditionType::MemoryHealthy, Reason::MemoryFull)
        || status.has_reason(ConditionType::StorageHealthy, Reason::DiskFull)
    {
        return (Mood::Bad, "serving, refuses new data");
    }
    if status.is_true(ConditionType::ReconciliationPaused) {
        return (Mood::Busy, "serving, paused");
    }
    if status.migration.is_some() {
        return (Mood::Busy, "serving, migrating");
    }
    if status.condition(ConditionType::Restored).is_some_and(|restored| restored.holds() == Some(false)) {
        return (Mood::Busy, "serving, not restored");
    }
    match (status.is_true(ConditionType::Degraded), status.is_true(ConditionType::Ready)) {
        (true, _) => (Mood::Busy, "serving, degraded"),
        _ if status.has_reason(ConditionType::StorageHealthy, Reason::DiskPressure) => {
            (Mood::Bad, "serving, short of disk")
        }
        (false, false) => (Mood::Busy, "serving, changing"),
        (false, true) if status.rollout.hold.is_some() => (Mood::Good, "ready, waits for an upgrade"),
        (false, true) => (Mood::Good, "ready"),
    }
}

/// When the operator last wrote a status that it should have renewed since. An earlier operator does not record that.
fn stale_since(status: &ZkEnsembleStatus, now: Timestamp) -> Option<Timestamp> {
    let renewed =
        status.renewed_at.as_ref().filter(|_| !status.has_reason(ConditionType::Ready, Reason::Invalid))?;
    (now.duration_since(renewed.0).as_secs() > STALE_SECONDS).then_some(renewed.0)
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

/// Figures about the migration and the backups, each with its name.
#[must_use]
pub fn data(status: &ZkEnsembleStatus) -> Vec<(&'static str, String)> {
    let number = |value: Option<i64>| value.map_or_else(|| "unknown".to_owned(), |value| value.to_string());
    let mut all = Vec::new();
    if let Some(migration) = &status.migration {
        all.push(("Lag behind the old ensemble", number(migration.lag)));
        all.push(("Clients on old servers", number(migration.old_clients)));
        all.push(("Next step", migration.next_step.clone()));
    }
    if let Some(backup) = &status.backup {
        let range = backup.first_recoverability_point.as_ref().zip(backup.last_recoverability_point.as_ref());
        all.extend(range.map(|(first, last)| ("Restorable", format!("{:.0} to {:.0}", first.0, last.0))));
        all.extend(backup.gap.clone().map(|gap| ("Gap before that", gap)));
        all.extend(backup.damage.iter().map(|damage| ("Damaged backup", damage.clone())));
        all.extend(
            backup
                .last_verification
                .as_ref()
                .map(|tree| ("Backup verified", format!("{:.0} at {}", tree.time.0, tree.zxid))),
        );
    }
    if let Some(tree) = status.restore.as_ref().and_then(|restore| restore.tree.as_ref()) {
        let written = tree.last_write_time.as_ref().map(|time| format!(", last write at {time}"));
        all.push((
            "Restored",
            format!("{} znodes at {}{}", tree.nodes, tree.zxid, written.unwrap_or_default()),
        ));
    }
    all
}

/// The state of a member.
#[must_use]
pub fn of_member(member: &MemberStatus) -> Mood {
    match member.joined {
        _ if member.state == MemberState::Divergent || member.state == MemberState::InDoubt => Mood::Bad,
        true if member.state == MemberState::InSync => Mood::Good,
        _ if member.role.is_empty() => Mood::Bad,
        _ => Mood::Busy,
    }
}

/// What the user should know of, worst first, with one line for each. `kubectl` is that command with its namespace.
#[must_use]
pub fn concerns(status: &ZkEnsembleStatus, kubectl: &str, now: Timestamp) -> Vec<(Mood, String)> {
    let stale = stale_since(status, now).map(|since| {
        let text = "The operator no longer renews this status";
        (
            Mood::Bad,
            format!(
                "{text} ({}), so all of it may be out of date. Check that the operator runs.",
                age(since, now)
            ),
        )
    });
    let problems = status.problems.iter().map(|problem| {
        let since =
            problem.since.as_ref().map(|since| format!(" ({})", age(since.0, now))).unwrap_or_default();
        let line = format!("{}{since}. {}", problem.message, problem.detail);
        (if problem.urgent { Mood::Bad } else { Mood::Busy }, line.trim_end().to_owned())
    });
    let ends = status.members.iter().filter_map(|member| Some((Mood::Busy, last_end(member, kubectl)?)));
    let all = stale.into_iter().chain(problems).chain(of_conditions(status, now)).chain(ends);
    let mut all: Vec<_> =
        all.map(|(mood, line)| (mood, Plain(&with_pod_names(&line, status)).to_string())).collect();
    all.sort_by_key(|(mood, _)| *mood != Mood::Bad);
    all
}

/// The conditions that no problem repeats, and the requests.
fn of_conditions(status: &ZkEnsembleStatus, now: Timestamp) -> Vec<(Mood, String)> {
    let is_news = |(_, condition): &(Mood, &Condition)| {
        let is_told = !status.problems.is_empty() && problems::covers(&condition.reason);
        !is_told && !condition.because(Reason::Hibernated)
    };
    // `data` shows the next step.
    let mut said: Vec<&str> = status.migration.iter().map(|migration| migration.next_step.as_str()).collect();
    let specific = status
        .conditions
        .iter()
        .filter_map(|condition| Some((concern(condition)?, condition)))
        .filter(is_news);
    let mut shown = Vec::new();
    for (mood, condition) in specific {
        // Several conditions may have the same cause.
        if condition.message.is_empty() || !said.contains(&&*condition.message) {
            said.push(&condition.message);
            shown.push((mood, condition));
        }
    }
    // A summary appears only with a cause that no other line has.
    for (mood, summary) in summaries(status).filter(is_news) {
        if !said.iter().any(|line| line.contains(&summary.message)) {
            said.push(&summary.message);
            shown.insert(0, (mood, summary));
        }
    }
    let line = |(mood, condition): (Mood, &Condition)| {
        let why = if condition.message.is_empty() { &condition.reason } else { &condition.message };
        let since = age(condition.last_transition_time.0, now);
        (mood, format!("{} is {}: {why} ({since})", condition.type_, condition.status.to_lowercase()))
    };
    let refusal = status.refusal.iter().filter(|refusal| !said.iter().any(|line| line.contains(*refusal)));
    let others = refusal
        .map(|refusal| (Mood::Bad, format!("refused: {refusal}")))
        .chain(status.rollout.hold.iter().map(|hold| (Mood::Busy, hold.clone())));
    shown.into_iter().map(line).chain(requests(status, now)).chain(others).collect()
}

/// How the member last ended, and where to look.
pub(super) fn last_end(member: &MemberStatus, kubectl: &str) -> Option<String> {
    let (name, end) = (&member.name, member.last_end.as_ref()?);
    Some(format!("{name} {end}: see `{kubectl} logs {name} --previous`"))
}

/// The requests that are open or were refused.
fn requests(status: &ZkEnsembleStatus, now: Timestamp) -> impl Iterator<Item = (Mood, String)> {
    // A request to recover stays in its annotation after the recovery, and expires there.
    let relevant = status
        .requests
        .iter()
        .filter(|request| request.name != RequestKind::Recover || status.leader.is_none());
    relevant.filter_map(move |request| {
        let time = request.value.split_once('@').and_then(|(_, time)| time.parse::<Timestamp>().ok());
        let is_old = time.is_some_and(|time| now.duration_since(time).as_secs() > REFUSAL_SECONDS);
        let (mood, state) = match request.state {
            RequestState::Done => return None,
            RequestState::Refused if is_old => return None,
            RequestState::Waiting => (Mood::Busy, "waits"),
            RequestState::UnderWay => (Mood::Busy, "is under way"),
            RequestState::Refused => (Mood::Busy, "was refused"),
        };
        let colon = if request.message.is_empty() { "" } else { ": " };
        let line =
            format!("the request {}={} {state}{colon}{}", request.name, request.value, request.message);
        Some((mood, line))
    })
}

/// `Degraded` and `Ready`, if they report a cause. The table of the members shows which are down or outdated.
fn summaries(status: &ZkEnsembleStatus) -> impl Iterator<Item = (Mood, &Condition)> {
    let degraded =
        status.condition(ConditionType::Degraded).filter(|degraded| degraded.holds() == Some(true));
    let ready = status.condition(ConditionType::Ready).filter(|ready| ready.holds() != Some(true));
    let ready =
        ready.map(|ready| (if ready.because(Reason::Invalid) { Mood::Bad } else { Mood::Busy }, ready));
    let in_table = [Reason::MemberDown, Reason::MembersOutdated];
    let all = degraded.map(|degraded| (Mood::Bad, degraded)).into_iter().chain(ready);
    all.filter(move |(_, summary)| !in_table.iter().any(|reason| summary.because(*reason)))
}

/// How urgent a condition is. None if there is nothing to report, or if it is one of the [`summaries`].
fn concern(condition: &Condition) -> Option<Mood> {
    let holds = condition.holds();
    let repeats = [ConditionType::Ready, ConditionType::Degraded, ConditionType::Stalled];
    if repeats.into_iter().any(|kind| condition.is(kind)) {
        return None;
    }
    if condition.is(ConditionType::Progressing) {
        return (holds == Some(true) || !condition.because(Reason::RolloutComplete)).then_some(Mood::Busy);
    }
    if condition.is(ConditionType::ReconciliationPaused) {
        return (holds == Some(true)).then_some(Mood::Busy);
    }
    match holds {
        Some(true) => None,
        Some(false) => Some(Mood::Bad),
        None => Some(Mood::Busy),
    }
}

#[cfg(test)]
mod tests {
    use zk_crd::ConfigurationStatus;

    use super::*;

    fn now() -> Timestamp {
        "2026-01-01T00:00:05Z".parse().expect("a time")
    }

    fn of(ensemble: &ZkEnsemble) -> (Mood, &'static str) {
        super::of(ensemble, now())
    }

    fn concerns(status: &ZkEnsembleStatus) -> Vec<(Mood, String)> {
        super::concerns(status, "kubectl", now())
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
        assert_eq!(word("Bootstrapping", &[]), (Mood::Busy, "starting"));
        assert_eq!(
            word("Complete", &[("Available", "False"), ("Ready", "True")]),
            (Mood::Bad, "not serving")
        );
        let serves = |kind| word("Complete", &[("Available", "True"), (kind, "True")]);
        assert_eq!(serves("Degraded"), (Mood::Busy, "serving, degraded"));
        assert_eq!(serves("Progressing"), (Mood::Busy, "serving, changing"));
        assert_eq!(serves("Ready"), (Mood::Good, "ready"));
        let paused = [("Available", "True"), ("Ready", "True"), ("ReconciliationPaused", "True")];
        assert_eq!(word("Complete", &paused), (Mood::Busy, "serving, paused"));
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
        status.conditions[1].reason = "Invalid".to_owned();
        assert_eq!(concerns(status), [(Mood::Bad, "Ready is false: Invalid (5 s)".to_owned())]);
        assert_eq!(of(&ensemble), (Mood::Bad, "invalid"));
    }

    /// Fault: `kubectl zk status` and the page lacked the remedy for a lost node, which only the summaries have.
    #[test]
    fn a_cause_that_only_the_summaries_know_is_shown_once() {
        let shown = |reason: &str, conditions: &[_]| {
            let mut status = ensemble("", conditions).status.expect("a status");
            for condition in &mut status.conditions {
                (condition.reason, condition.message) = (reason.to_owned(), "do this".to_owned());
            }
            concerns(&status).into_iter().map(|(_, line)| line).collect::<Vec<_>>()
        };
        let (ready, degraded) = (("Ready", "False"), ("Degraded", "True"));
        assert_eq!(shown("NodeLost", &[ready, degraded]), ["Degraded is true: do this (5 s)"]);
        assert_eq!(shown("MemberNotReady", &[ready]), ["Ready is false: do this (5 s)"]);
        assert_eq!(
            shown("MemberNotReady", &[ready, ("Available", "False")]),
            ["Available is false: do this (5 s)"]
        );
        assert_eq!(shown("MemberDown", &[ready, degraded]), [""; 0]);
        for reason in ["ResyncFailed", "SecretMissing", "AReasonOfALaterOperator"] {
            assert_eq!(shown(reason, &[degraded]), ["Degraded is true: do this (5 s)"]);
        }
    }

    /// Fault: a request for a new volume waited, and neither `kubectl zk status` nor the page showed it.
    #[test]
    fn a_request_is_shown_until_it_is_done() {
        let status = "{ leader: zoo-0, requests: [{ name: replace, value: 2@T, state: Refused, message: it expired }, \
                      { name: fence, state: Done }, { name: recover, state: Refused }] }";
        let shown = concerns(&zk_crd::strict::sample(status).expect("a status"));
        assert_eq!(shown, [(Mood::Busy, "the request replace=2@T was refused: it expired".to_owned())]);
    }

    #[test]
    fn what_is_as_it_should_be_is_no_concern() {
        let told = |kind, status| concerns(&ensemble("", &[(kind, status)]).status.expect("a status"));
        assert_eq!(told("StorageHealthy", "True"), []);
        assert_eq!(told("ReconciliationPaused", "False"), []);
        assert_eq!(told("Degraded", "False"), []);
        assert_eq!(
            told("StorageHealthy", "False"),
            [(Mood::Bad, "StorageHealthy is false: R (5 s)".to_owned())]
        );
        assert_eq!(
            told("EpochFilesHealthy", "Unknown"),
            [(Mood::Busy, "EpochFilesHealthy is unknown: R (5 s)".to_owned())]
        );
    }
}
