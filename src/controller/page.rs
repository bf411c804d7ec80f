//! The status page: all ensembles with their members, from the results of the last reconcile.
//!
//! The page loads nothing from other hosts, and works as plain tables without scripts. It shows the status of the
//! resources, so it always agrees with `kubectl`.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use zk_crd::{MemberStatus, ZkEnsemble, ZkEnsembleStatus};
use zk_member_api::latency::shown_ms;
use zk_plan::Role;
use zk_plan::Timestamp;
use zk_plan::status::summary::Severity;
use zk_plan::status::{overview, summary};

const STYLE: &str = include_str!("page/style.css");
const SCRIPT: &str = include_str!("page/live.js");
/// The page may load nothing, and may connect only to the operator itself.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'; img-src data:";
/// The used share of a disk, in percent, from which the page highlights it.
const DISK_HIGH: u8 = 80;
const COLUMNS: [&str; 14] = [
    "Member",
    "Id",
    "Node",
    "Role",
    "State",
    "Epoch",
    "Zxid",
    "Lag",
    "Disk",
    "Write",
    "Fsync",
    "Connections",
    "Revision",
    "Restarts",
];

fn class(severity: Severity) -> &'static str {
    match severity {
        Severity::Good => "good",
        Severity::Busy => "busy",
        Severity::Bad => "bad",
    }
}

/// The page as HTML.
#[must_use]
pub fn render(ensembles: &[ZkEnsemble]) -> String {
    let lines = overview::lines(ensembles, &[], Timestamp::now());
    let troubled = lines.iter().filter(|line| line.severity == Severity::Bad).count();
    let title = if troubled == 0 { "ZkEnsemble".to_owned() } else { format!("({troubled}) ZkEnsemble") };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                title { (title) }
                link rel="icon" href="data:,";
                style { (PreEscaped(STYLE)) }
                noscript { meta http-equiv="refresh" content="5"; }
            }
            body {
                header { h1 { "ZkEnsemble" } span #note { "as of the last reconcile" } }
                main {
                    @if ensembles.is_empty() { section { "There is no ensemble yet." } }
                    @if lines.len() > 1 { section .scroll { (overview(&lines)) } }
                    @for line in &lines { (section(line)) }
                }
                script { (PreEscaped(SCRIPT)) }
            }
        }
    };
    page.into_string()
}

/// The id of an ensemble's section. A namespace has no `/`, so no two are equal.
fn anchor(ensemble: &ZkEnsemble) -> String {
    format!("{}/{}", ensemble.metadata.namespace.as_deref().unwrap_or_default(), ensemble.name())
}

fn overview(lines: &[overview::Line<'_>]) -> Markup {
    html! {
        table {
            thead {
                tr { @for name in ["Ensemble", "Namespace", "State", "Synced voters", "Cause"] { th scope="col" { (name) } } }
            }
            tbody {
                @for line in lines {
                    tr {
                        th scope="row" { a href={ "#" (anchor(line.ensemble)) } { (line.ensemble.name()) } }
                        td { (shown(line.ensemble.metadata.namespace.as_ref())) }
                        td { span .pill .(class(line.severity)) { (line.state) } }
                        td { (shown(summary::synced(line.ensemble))) }
                        td .cause { @if let Some(cause) = &line.cause { (cause) } }
                    }
                }
            }
        }
    }
}

fn section(&overview::Line { ensemble, severity, state, .. }: &overview::Line<'_>) -> Markup {
    let status = ensemble.status.clone().unwrap_or_default();
    html! {
        section id=(anchor(ensemble)) {
            h2 {
                (ensemble.name())
                @if let Some(namespace) = &ensemble.metadata.namespace { small { (namespace) } }
                span .pill .(class(severity)) { (state) }
            }
            (figures(ensemble, &status))
            (problems(ensemble, &status))
            @if !status.members.is_empty() { .scroll { (members(&status)) } }
            @if !status.elections.is_empty() { .scroll { (elections(&status)) } }
        }
    }
}

fn figures(ensemble: &ZkEnsemble, status: &ZkEnsembleStatus) -> Markup {
    let rollout = &status.rollout;
    let figures = [
        ("Synced voters", summary::synced(ensemble)),
        ("Leader", status.leader.clone()),
        ("Epoch", status.epoch.map(|epoch| epoch.to_string())),
        ("Zxid", status.zxid.clone()),
        ("Version", status.version.clone()),
        ("Fullest disk", status.disk.clone()),
        ("Memory for data", status.memory.clone()),
        ("Divergent", Some(status.divergent.to_string())),
        ("Rollout", Some(format!("{} {}", rollout.phase, rollout.updated))),
        ("Last step", rollout.last_step.clone().filter(|_| rollout.phase != zk_crd::Phase::Complete)),
    ];
    html! {
        dl {
            @for (name, value) in figures {
                @if let Some(value) = value { div { dt { (name) } dd { (value) } } }
            }
            @for (name, value) in summary::data(status) { div { dt { (name) } dd { (value) } } }
        }
    }
}

/// What is wrong or in progress, and the next command.
fn problems(ensemble: &ZkEnsemble, status: &ZkEnsembleStatus) -> Markup {
    let found = summary::lines(status, &ensemble.in_namespace("kubectl"), Timestamp::now());
    html! { @if !found.is_empty() { ul { @for (severity, text) in found { li .(class(severity)) { (text) } } } }
        @if let Some(next) = &status.next_command { p { (next.purpose) ": " code { (next.command) } } }
    }
}

fn members(status: &ZkEnsembleStatus) -> Markup {
    html! {
        table {
            thead {
                tr {
                    @for name in COLUMNS {
                        th scope="col" { (name) }
                    }
                }
            }
            tbody { @for member in &status.members { (row(member, status)) } }
        }
    }
}

fn row(member: &MemberStatus, status: &ZkEnsembleStatus) -> Markup {
    let severity = summary::of_member(member, status, Timestamp::now());
    let is_old = !member.revision.is_empty() && member.revision != status.rollout.revision;
    let role = shown(Some(&member.role).filter(|role| !role.is_empty()));
    html! {
        tr {
            th scope="row" { (member.name) }
            td { (member.id) }
            td { (shown(member.node.as_ref())) }
            td { @if member.role == Role::Leader { b { (role) } } @else { (role) } }
            td .state .(class(severity)) { (member.state) }
            td { (shown(member.epoch)) }
            td { (shown(member.zxid.as_ref())) }
            td { (shown(member.lag)) }
            td { (disk(member.disk.as_deref())) }
            td { (shown(member.write_latency_ms.map(shown_ms))) }
            td { (shown(member.fsync_ms.map(shown_ms))) }
            td { (shown(member.connections)) }
            td { (member.revision) @if is_old { " (old)" } }
            td { (member.restarts) }
        }
    }
}

/// The newest first.
fn elections(status: &ZkEnsembleStatus) -> Markup {
    html! {
        table .elections {
            caption { "Last elections" }
            thead {
                tr { @for name in ["Time", "Epoch", "Previous leader", "Leader", "Cause"] { th scope="col" { (name) } } }
            }
            tbody {
                @for election in status.elections.iter().rev() {
                    tr {
                        td { (election.time.0) }
                        td { (election.epoch) }
                        td { (election.previous_leader) }
                        td { (election.leader) }
                        td .cause { (election.cause) }
                    }
                }
            }
        }
    }
}

fn shown<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "–".to_owned(), |value| value.to_string())
}

fn disk(used: Option<&str>) -> Markup {
    let share = used.and_then(|used| used.strip_suffix('%')?.parse::<u8>().ok());
    html! {
        @if let Some(share) = share { meter max="100" high=(DISK_HIGH) optimum="0" value=(share) {} }
        (shown(used))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble(status: &str) -> ZkEnsemble {
        let text = format!(
            "{{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: {{ name: zoo, namespace: prod }}, spec: {{}}, status: {status} }}"
        );
        zk_crd::strict::sample(&text).expect("an ensemble")
    }

    fn condition(kind: &str, status: &str, message: &str) -> String {
        format!(
            "{{ type: {kind}, status: '{status}', reason: R, message: '{message}', lastTransitionTime: 2026-01-01T00:00:00Z }}"
        )
    }

    #[test]
    fn an_ensemble_is_shown_with_its_members_and_what_is_wrong() {
        let conditions = [
            condition("Available", "True", ""),
            condition("Degraded", "True", ""),
            condition("MembersConsistent", "False", "zoo-1 has wrong data"),
        ];
        let page = render(&[ensemble(&format!(
            "{{ synced: 2, leader: zoo-0, memory: 7%, conditions: [{}], rollout: {{ revision: new }}, members: [
                {{ id: 1, name: zoo-0, role: leader, joined: true, state: in sync, revision: new, disk: 41%, node: worker-7,
                   writeLatencyMs: 2700, fsyncMs: 0, connections: 12 }},
                {{ id: 2, name: zoo-1, role: follower, state: divergent, revision: old }} ], problems: [{{ urgent: true, message: zoo-1 has wrong data }}] }}",
            conditions.join(", ")
        ))]);
        for part in [
            "serving, degraded",
            "2 of 3",
            "<dt>Memory for data</dt><dd>7%</dd>",
            "zoo-1 has wrong data",
            "<td class=\"state good\">in sync</td>",
            "<td class=\"state bad\">divergent</td>",
            "value=\"41\"",
            "<td>1</td><td>worker-7</td>",
            "old (old)",
            "<td>2.7s</td><td>&lt;1ms</td><td>12</td>",
        ] {
            assert!(page.contains(part), "{part} is not in\n{page}");
        }
    }

    #[test]
    fn a_member_that_is_away_is_red_unless_the_rollout_has_just_restarted_it() {
        let is_red = |rollout: &str, since: Timestamp| {
            let status = format!(
                "{{ conditions: [{}], rollout: {rollout}, members: [{{ id: 1, name: zoo-0, state: missing }}],
                    problems: [{{ reason: MemberDown, member: zoo-0, message: zoo-0 does not run, since: '{since}' }}] }}",
                condition("Available", "True", "")
            );
            render(&[ensemble(&status)]).contains("bad\">")
        };
        assert!(!is_red("{ phase: Waiting, current: 1 }", Timestamp::now()));
        assert!(is_red("{ phase: Waiting, current: 1 }", Timestamp::UNIX_EPOCH));
        assert!(is_red("{ phase: Waiting, current: 2 }", Timestamp::now()));
        assert!(is_red("{ phase: Stalled, current: 1 }", Timestamp::now()));
        assert!(is_red("{ phase: Complete }", Timestamp::now()));
    }

    #[test]
    fn the_title_counts_what_does_not_serve() {
        let down = format!("{{ conditions: [{}] }}", condition("Available", "False", "no leader"));
        assert!(render(&[ensemble(&down)]).contains("<title>(1) ZkEnsemble</title>"));
        assert!(render(&[ensemble("{ rollout: { phase: Bootstrapping } }")]).contains("starting"));
    }

    #[test]
    fn several_ensembles_begin_with_links_to_their_sections_and_the_troubled_ones_come_first() {
        let mut starting = ensemble("{ rollout: { phase: Bootstrapping } }");
        starting.metadata.name = Some("new".to_owned());
        let down = ensemble(&format!("{{ conditions: [{}] }}", condition("Available", "False", "no leader")));

        let page = render(&[starting, down.clone()]);
        let parts = ["href=\"#prod/zoo\"", "href=\"#prod/new\"", "id=\"prod/zoo\"", "id=\"prod/new\""];
        assert!(parts.map(|part| page.find(part).expect(part)).is_sorted(), "{page}");
        assert!(!render(&[down]).contains("<a "));
    }

    /// Every user who may write a pod's status may choose some of this text.
    #[test]
    fn words_from_the_cluster_are_text_and_never_markup() {
        let page = render(&[ensemble(
            "{ members: [{ id: 1, name: '<script>x</script>', state: '\"><img src=x>' }] }",
        )]);
        assert!(!page.contains("<script>x") && !page.contains("<img"), "{page}");
    }

    #[test]
    fn elections_are_shown_newest_first_with_their_causes_as_text() {
        let election = |epoch: u8, cause: &str| {
            format!(
                "{{ epoch: {epoch}, time: 2026-01-01T00:00:0{epoch}Z, leader: a, previousLeader: b, cause: '{cause}', firstHand: true }}"
            )
        };
        let all = format!(
            "{{ elections: [{}, {}] }}",
            election(2, "b was fenced"),
            election(3, "b gave up: <img>")
        );
        let page = render(&[ensemble(&all)]);
        let newest = "<td>2026-01-01T00:00:03Z</td><td>3</td><td>b</td><td>a</td><td class=\"cause\">b gave up: &lt;img&gt;</td>";
        assert!(page.split_once(newest).is_some_and(|(_, older)| older.contains("b was fenced")), "{page}");
    }

    #[test]
    fn nothing_is_loaded_from_outside() {
        let page = render(&[]);
        assert!(!page.contains("http:") && !page.contains("https:") && !page.contains("src=\""), "{page}");
    }
}
