//! The text of `kubectl zk status`: the state, one line for each problem, the next command, what is open, and a table of the members.
//!
//! Text from a status may come from a member. `Plain` escapes its control characters, so that it can neither add lines nor
//! control the terminal. `summary::lines` and `table::aligned` apply `Plain` themselves.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{MemberStatus, NextCommand, Phase, ZkEnsemble, ZkEnsembleStatus};
use zk_member_api::latency::shown_ms;
use zk_text::{Plain, table};

use super::summary::Severity;
use super::wording::{age, shortened};
use super::{kinds, missed, overview, summary};
use crate::revision::Revision;

/// An operator that does not run, or gets no answers from the API server, cannot say so in the status.
const OUTDATED: &str = "the operator has not processed the last change: if this stays, check that its pod is ready, and read its log";
const MISSED: &str = "The operator has not reported that, so the rest is out of date.";
const CHECK_OPERATOR: &str = "Check that the operator runs:\n    kubectl get pods --all-namespaces -l app.kubernetes.io/name=zk-operator";

const HEADER: [&str; 14] = [
    "MEMBER", "ID", "ROLE", "EPOCH", "ZXID", "LAG", "DISK", "WRITE", "FSYNC", "CONNS", "REVISION",
    "RESTARTS", "NODE", "STATE",
];
/// The most characters of a state in the table. The lines above it have the cause.
const STATE_MAX: usize = 60;
const OVERVIEW_HEADER: [&str; 5] = ["NAMESPACE", "NAME", "STATE", "SYNCED", "CAUSE"];
/// The most characters of a cause in the overview. The ensemble's own text has all of it.
const CAUSE_MAX: usize = 80;

/// The [`text`] of each ensemble, the troubled ones first. Several begin with the [`overview`].
#[must_use]
pub fn texts<'a>(
    ensembles: impl IntoIterator<Item = &'a ZkEnsemble>,
    pods: &[Pod],
    now: Timestamp,
) -> String {
    let lines = overview::lines(ensembles, pods, now);
    if lines.is_empty() {
        return "no ensembles\n".to_owned();
    }

    let rows = std::iter::once(OVERVIEW_HEADER.map(str::to_owned)).chain(lines.iter().map(overview_row));
    let overview = (lines.len() > 1).then(|| table::aligned(rows));
    let details = lines.iter().map(|line| text(line.ensemble, pods, now));
    overview.into_iter().chain(details).collect::<Vec<_>>().join("\n")
}

fn overview_row(line: &overview::Line<'_>) -> [String; 5] {
    [
        line.ensemble.metadata.namespace.clone().unwrap_or_default(),
        line.ensemble.name().to_owned(),
        line.state.to_owned(),
        summary::synced(line.ensemble).unwrap_or_else(|| "-".to_owned()),
        shortened(line.cause.as_deref().unwrap_or_default(), CAUSE_MAX, "..."),
    ]
}

/// The full text about one ensemble. `pods` may lack its pods, and may have others.
#[must_use]
pub fn text(ensemble: &ZkEnsemble, pods: &[Pod], now: Timestamp) -> String {
    let status = ensemble.status.clone().unwrap_or_default();
    let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
    // One line for each pod that has changed since the operator wrote the status, and contradicts it. The operator can fail
    // together with members, as when a zone is down, and its last status then still says that all is well.
    let missed = missed::changes(ensemble, pods, now);
    let mut findings = summary::lines(&status, &ensemble.in_namespace("kubectl"), now);

    let headline = if missed.is_empty() {
        // A *new* ensemble has never had a quorum with data, and follows no old ensemble in a migration. It has no figures that
        // help. So if a problem is urgent or about a member that is away (`explains_unreadiness`), the worst finding takes their
        // place. Each problem has a line in `findings`, worst first, so there is one to remove.
        let is_new = !ensemble.has_begun() && status.migration.is_none();
        let has_cause = status.problems.iter().any(kinds::explains_unreadiness);
        let figures = if is_new && has_cause { findings.remove(0).1 } else { figures(ensemble, &status) };
        let separator = if figures.is_empty() { "" } else { "; " };
        let (_, state) = summary::of(ensemble, now);
        format!("{state}{separator}{}", Plain(&figures))
    } else {
        format!("unknown\n  {}\n  {MISSED} {CHECK_OPERATOR}", Plain(&missed.join(" ")))
    };

    let mut lines = vec![format!("{namespace}/{}: {headline}", ensemble.name())];
    if status.observed_generation < ensemble.metadata.generation {
        lines.push(OUTDATED.to_owned());
    }
    lines.extend(findings.into_iter().map(|(_, line)| line));
    for (name, value) in summary::data(&status) {
        lines.push(format!("{}: {}", name.to_lowercase(), Plain(&value)));
    }
    // The rollout waits until its next step is safe. The last step shows what it has just done to the members.
    if status.rollout.phase == Phase::Waiting
        && let Some(step) = &status.rollout.last_step
    {
        lines.push(format!("last step: {}", Plain(step)));
    }

    // The next command can discard data, so it is not shown if the operator chose it before the pods changed.
    if missed.is_empty()
        && let Some(next) = &status.next_command
    {
        lines.push(command(next));
    }

    // In an incident or a change, these lines would distract, and their command could be taken for the remedy.
    let (severity, _) = summary::of(ensemble, now);
    if missed.is_empty() && severity == Severity::Good {
        lines.extend(open(&status));
    }

    let rows = std::iter::once(HEADER.map(str::to_owned)).chain(status.members.iter().map(row));
    format!("{}\n{}", lines.join("\n  "), table::aligned(rows))
}

fn command(next: &NextCommand) -> String {
    format!("{}:\n    {}", Plain(&next.purpose), Plain(&next.command))
}

/// One line with all that is not protected, and the command that closes the client ports.
fn open(status: &ZkEnsembleStatus) -> Vec<String> {
    let mut lines = Vec::new();
    if !status.open.is_empty() {
        lines.push(format!("open: {}", Plain(&status.open.join(", "))));
    }
    lines.extend(status.close_command.as_ref().map(command));
    lines
}

/// The figures in the first line, as in `3 of 3 voters synced, leader zoo-2`.
fn figures(ensemble: &ZkEnsemble, status: &ZkEnsembleStatus) -> String {
    let synced = summary::synced(ensemble).map(|count| format!("{count} voters synced"));
    let named = [
        ("leader", &status.leader),
        ("version", &status.version),
        ("fullest disk", &status.disk),
        ("memory for data", &status.memory),
    ];
    let named = named.into_iter().filter_map(|(name, value)| Some(format!("{name} {}", value.as_ref()?)));
    synced.into_iter().chain(named).collect::<Vec<_>>().join(", ")
}

/// Why no user should act on the status of `ensemble`, with the remedy. None if the status is current as far as `pods` show.
#[must_use]
pub fn out_of_date(ensemble: &ZkEnsemble, pods: &[Pod], now: Timestamp) -> Option<String> {
    let missed = missed::changes(ensemble, pods, now);
    if !missed.is_empty() {
        return Some(format!("{}\n  {MISSED} {CHECK_OPERATOR}", Plain(&missed.join(" "))));
    }

    let renewed = summary::stale_since(ensemble.status.as_ref()?, now)?;
    Some(format!("The operator no longer renews it ({}). {CHECK_OPERATOR}", age(renewed, now)))
}

fn row(member: &MemberStatus) -> [String; 14] {
    fn shown<T: ToString>(value: Option<T>) -> String {
        value.map_or_else(|| "-".to_owned(), |value| value.to_string())
    }
    [
        member.name.clone(),
        member.id.to_string(),
        shown(Some(&member.role).filter(|role| !role.is_empty())),
        shown(member.epoch),
        shown(member.zxid.as_ref()),
        shown(member.lag),
        shown(member.disk.as_ref()),
        shown(member.write_latency_ms.map(shown_ms)),
        shown(member.fsync_ms.map(shown_ms)),
        shown(member.connections),
        Revision::recorded(&member.revision).hash_text().to_owned(),
        member.restarts.to_string(),
        shown(member.node.as_ref()),
        shortened(&member.state.to_string(), STATE_MAX, "..."),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(ensemble: &ZkEnsemble) -> String {
        super::text(ensemble, &[], "2026-01-01T00:02:00Z".parse().expect("a time"))
    }

    #[test]
    fn several_ensembles_begin_with_one_line_each_and_the_troubled_ones_come_first() {
        let ensemble = |name: &str, available: &str, problems: &str| -> ZkEnsemble {
            let condition = |kind: &str| {
                format!(
                    "{{ type: {kind}, status: '{available}', reason: R, message: '', lastTransitionTime: 2026-01-01T00:00:00Z }}"
                )
            };
            zk_crd::strict::sample(&format!(
                "{{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: {{ name: {name}, namespace: prod }}, spec: {{}},
                   status: {{ synced: 3, rollout: {{ phase: Complete }}, conditions: [{}, {}], problems: [{problems}] }} }}",
                condition("Available"),
                condition("Ready"),
            ))
            .expect("an ensemble")
        };
        let all = [
            ensemble("a", "True", ""),
            ensemble("c", "False", r#"{ urgent: true, message: "No\nleader." }"#),
            ensemble("b", "True", "{ urgent: true, message: The backup fails. }"),
        ];
        let now = "2026-01-01T00:02:00Z".parse().expect("a time");

        let shown = texts(&all, &[], now);
        let (overview, details) = shown.split_once("\n\n").expect("two parts");
        let names: Vec<_> = overview.lines().filter_map(|line| line.split_whitespace().nth(1)).collect();
        assert_eq!(names, ["NAME", "b", "c", "a"], "{shown}");
        assert!(overview.contains("ready        3 of 3  The backup fails."), "{shown}");
        assert!(details.starts_with("prod/b: ready") && details.contains("prod/a: ready"), "{shown}");

        assert_eq!(texts(&all[..1], &[], now), text(&all[0]));
    }

    #[test]
    fn a_status_that_is_older_than_the_spec_points_to_the_operator() {
        let shown = |observed: i64| {
            let resource = serde_json::json!({ "metadata": { "generation": 2 }, "spec": {}, "status": { "observedGeneration": observed } });
            text(&serde_json::from_value(resource).expect("an ensemble")).contains(OUTDATED)
        };
        assert!(shown(1) && !shown(2));
    }

    #[test]
    fn a_status_that_has_missed_a_failure_advises_no_command() {
        let zoo = zk_crd::strict::sample(
            "{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: { name: zoo }, spec: {}, status: {
                renewedAt: 2026-01-01T00:00:00Z, members: [{ name: zoo-0, joined: true }],
                nextCommand: { purpose: To repair it, command: kubectl zk resync zoo 2 } } }",
        )
        .expect("an ensemble");
        let pod = serde_json::json!({ "metadata": { "name": "zoo-0", "creationTimestamp": "2026-01-01T00:01:00Z" } });
        let pods = [serde_json::from_value(pod).expect("a pod")];
        let at = |time: &str| format!("2026-01-01T{time}Z").parse().expect("a time");
        assert!(
            out_of_date(&zoo, &pods, at("00:02:00")).is_some_and(|why| why.contains("zoo-0 is not ready"))
        );
        assert_eq!(out_of_date(&zoo, &[], at("00:02:00")), None);
        assert!(out_of_date(&zoo, &[], at("00:06:00")).is_some_and(|why| why.contains("no longer renews")));
        let shown = super::text(&zoo, &pods, "2026-01-01T00:02:00Z".parse().expect("a time"));
        assert!(shown.contains(MISSED) && !shown.contains("resync"), "{shown}");
        assert!(text(&zoo).contains("kubectl zk resync zoo 2"));
    }

    #[test]
    fn what_is_open_has_one_line_unless_the_ensemble_needs_attention() {
        let shown = |ready: &str| {
            let condition = |kind: &str, status: &str| {
                serde_json::json!({
                    "type": kind, "status": status, "reason": "R", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
                })
            };
            let status = serde_json::json!({
                "open": ["a", "b"], "closeCommand": { "purpose": "To close", "command": "kubectl patch" },
                "conditions": [condition("Available", "True"), condition("Ready", ready)],
            });
            let resource = serde_json::json!({ "metadata": {}, "spec": {}, "status": status });
            text(&serde_json::from_value(resource).expect("an ensemble"))
        };
        assert!(
            shown("True").contains("\n  open: a, b\n  To close:\n    kubectl patch\n"),
            "{}",
            shown("True")
        );
        assert!(!shown("False").contains("open:") && !shown("False").contains("patch"));
    }

    #[test]
    fn an_ensemble_is_told_in_a_sentence_what_is_wrong_and_a_table() {
        let zoo = zk_crd::strict::sample(
            "{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: { name: zoo, namespace: prod }, spec: {}, status: {
                synced: 2, leader: zoo-2, version: 0.1.0, disk: 41%, memory: 7%, rollout: { phase: Waiting, lastStep: restart zoo-2 },
                conditions: [
                  { type: Available, status: 'True', reason: R, message: '', lastTransitionTime: 2026-01-01T00:00:00Z },
                  { type: Progressing, status: 'True', reason: R, message: 'zoo-0 is not back yet', lastTransitionTime: 2026-01-01T00:00:00Z }],
                members: [
                  { id: 1, name: zoo-0, state: not answering, revision: abc, restarts: 12 },
                  { id: 3, name: zoo-2, role: leader, joined: true, state: in sync, revision: abc, epoch: 4, zxid: '0x400000001', lag: 0, disk: 41%,
                    writeLatencyMs: 2700, fsyncMs: 0, connections: 12 }] } }",
        )
        .expect("an ensemble");
        let expected = "\
prod/zoo: serving, changing; 2 of 3 voters synced, leader zoo-2, version 0.1.0, fullest disk 41%, memory for data 7%
  zoo-0 is not back yet
  last step: restart zoo-2
MEMBER  ID  ROLE    EPOCH  ZXID         LAG  DISK  WRITE  FSYNC  CONNS  REVISION  RESTARTS  NODE  STATE
zoo-0   1   -       -      -            -    -     -      -      -      abc       12        -     not answering
zoo-2   3   leader  4      0x400000001  0    41%   2.7s   <1ms   12     abc       0         -     in sync
";
        assert_eq!(text(&zoo), expected);
        // Fault: text from a member could add lines and control the terminal.
        let mut forged = zoo;
        let status = forged.status.as_mut().expect("a status");
        let bad = "x\x1b[2J\nzoo-9  9  leader";
        (status.leader, status.rollout.last_step) = (Some(bad.to_owned()), Some(bad.to_owned()));
        (status.members[0].state, status.conditions[1].message) = (bad.to_owned().into(), bad.to_owned());
        let shown = text(&forged);
        assert_eq!(shown.lines().count(), expected.lines().count(), "{shown}");
        assert!(!shown.contains('\x1b') && shown.matches("x\\u{1b}[2J\\nzoo-9").count() == 4, "{shown}");
    }
}
