//! Tests that the status and the events say what is wrong, what waits and what to do, and raise no false alarm.

use zk_crd::{ConditionExt as _, ConditionType, FENCE, PAUSE, Reason, ZkEnsemble, ZkEnsembleStatus};
use zk_plan::status::summary;
use zk_plan::{MemberId, Observed, Timestamp, UpgradeDelay};

use crate::beginnings::all_server_statuses;
use crate::fake::{Fake, Mutant, Quality, ensemble};
use crate::planned::{Plan, plan};
use crate::rollout_mutants::failure;

fn shown(status: &ZkEnsembleStatus) -> String {
    summary::lines(status, "kubectl", Timestamp::UNIX_EPOCH)
        .into_iter()
        .map(|(_, line)| line + "\n")
        .collect()
}

fn warnings(fake: &Fake) -> Vec<&str> {
    fake.events.iter().filter(|event| event.warning).map(|event| event.reason.as_str()).collect()
}

/// Fault: each start wrote the warnings `NoFacts` and `NoLeader`.
#[test]
fn a_start_a_rollout_and_scaling_write_no_warning_and_an_outage_does() {
    for voters in [1, 3] {
        let mut fake = Fake::settled(ensemble(voters, 1));
        fake.edit(2001, Quality::Good);
        fake.run(100);
        fake.spec().replicas = 5;
        fake.run(100);
        assert!(fake.done() && warnings(&fake).is_empty(), "{:?}", fake.events);
        (1..=3).for_each(|id| fake.hang(MemberId(id), 100));
        fake.run(30);
        assert_eq!(warnings(&fake), ["NoLeader"]);
    }
}

/// Fault: if a network policy kept the operator out, the alert `QuorumLost` fired and the runbook led to `recover`.
#[test]
fn members_that_the_operator_cannot_reach_are_no_lost_quorum() {
    for (cut_off, available) in [(&[2, 3][..], Some(true)), (&[1], None), (&[1, 2, 3], None)] {
        let mut fake = Fake::settled(ensemble(3, 0));
        cut_off.iter().for_each(|id| fake.member(*id).unreachable = 100);
        let status = fake.run(60).status;
        assert_eq!(status.condition(ConditionType::Available).expect("it is computed").holds(), available);
        assert!(
            shown(&status).contains("network policies") && !shown(&status).contains("recover"),
            "{}",
            shown(&status)
        );
        assert_eq!(warnings(&fake), ["MembersUnreachable"]);
    }
}

#[test]
fn lost_data_comes_with_the_way_out() {
    for (lost, remedy) in
        [(&[1, 3][..], "kubectl zk recover zoo zoo-2"), (&[1, 2, 3], "kubectl zk backups zoo")]
    {
        let mut fake = Fake::settled(ensemble(3, 0));
        lost.iter().for_each(|id| fake.wipe(MemberId(*id)));
        let status = fake.run(20).status;
        assert_eq!(fake.next_command().as_deref(), Some(remedy));
        assert_eq!(status.members[0].zxid, None);
    }
}

#[test]
fn the_last_end_a_wait_for_the_fleet_and_a_request_of_a_paused_ensemble_are_shown_and_announced() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.crash(MemberId(2), 1);
    fake.run(20);
    fake.upgrade_delay = Some(UpgradeDelay::After { other: ("fleet".to_owned(), "a".to_owned()) });
    fake.annotate(PAUSE, "true");
    fake.annotate(FENCE, "[3]");
    let text = shown(&fake.run(5).status);
    for remedy in ["kubectl logs zoo-2 --previous", "kubectl zk status -n fleet a", "kubectl zk resume zoo"] {
        let events = fake.events.iter().filter(|event| event.note.contains(remedy));
        assert!(text.contains(remedy) && events.count() == 1, "{remedy}\n{text}{:#?}", fake.events);
    }
}

#[test]
fn the_oracle_finds_a_status_that_hides_or_invents_a_cause() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let mut status = fake.pass().status;
    fake.crash(MemberId(2), 5);
    assert!(fake.judge(&status).is_err_and(|fault| fault.contains("names no cause")));
    status = fake.pass().status;
    for reason in [Reason::QuorumLost, Reason::MembersUnreachable, Reason::NodeLost, Reason::PodRefused] {
        status.conditions[0].reason = reason.to_string();
        assert!(fake.judge(&status).is_err_and(|fault| fault.contains("not true")), "{reason}");
    }
}

/// Fault: the first line advised another node, and later named a full disk.
#[test]
fn a_first_install_with_thousandths_of_a_byte_names_the_limit() {
    let mut fake = Fake::new(ensemble(3, 0));
    fake.spec().resources = serde_json::from_str(r#"{"limits":{"memory":"512m"}}"#).expect("resources");
    fake.edit(2001, Quality::Hangs);
    fake.run(20);
    let text = zk_plan::status::text::text(&fake.ensemble, &[], fake.now);
    let first = text.lines().next().unwrap_or_default();
    assert!(first.contains("cannot start") && first.contains("(512m)") && first.contains("512Mi"), "{text}");
}

/// Fault: the status said that no client is served. The operator had not yet seen that the second voter was removed.
#[test]
fn a_silent_voter_may_serve_alone_after_the_removal_of_the_other() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().replicas = 1;
    for _ in 0..200 {
        fake.pass();
        if fake.wanted().voters.len() == 1 {
            break;
        }
        fake.tick();
    }
    fake.member(1).unreachable = 5;
    fake.members.retain(|id, _| id.0 == 1);
    let status = fake.pass().status;
    assert_eq!(status.condition(ConditionType::Available).expect("a condition").holds(), None);
}

/// Fault: the majority had split since the fence, and the member copied the leader without a request.
#[test]
fn a_fenced_member_without_a_majority_waits_for_the_command_that_the_operator_names() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(3).store.data = 1;
    fake.run_until(|fake| fake.admin_actions() == ["fence zoo-3"]);
    fake.member(2).store.data = 2;
    let planned = fake.run(30);
    assert_eq!(fake.admin_actions(), ["fence zoo-3"]);
    assert!(planned.summary.contains("`kubectl zk resync zoo zoo-3`"), "{}", planned.summary);
    fake.obey("kubectl zk resync zoo zoo-3");
    fake.run_until(|fake| fake.done() && fake.members.values().all(|member| member.store.data == 0));
}

fn grants_elections_one_more_tick(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    for absence in all_server_statuses(&mut observed).flat_map(|status| &mut status.absences) {
        absence.ms_ago = absence.ms_ago.saturating_sub(2000);
    }
    plan(ensemble, &observed, now)
}

#[test]
fn an_ensemble_is_available_only_in_the_first_seconds_of_an_election() {
    let play = |mutant: Option<Mutant>| {
        failure(move || {
            let mut fake = Fake::settled(ensemble(3, 0));
            (fake.audits, fake.origin.mutant) = (true, mutant);
            fake.crash(MemberId(1), 100);
            assert!(fake.run(1).status.is_true(ConditionType::Available));
            fake.run(5);
        })
    };

    assert_eq!(play(None), None);
    let message = play(Some(grants_elections_one_more_tick)).expect("the oracle objects");
    assert!(message.contains("Available names QuorumServing"), "{message}");
}
