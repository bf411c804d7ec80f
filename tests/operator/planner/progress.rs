//! The oracle of progress: once the faults stop, the ensemble becomes healthy, or the status names a command. That command
//! ends its cause, so the status never names it again. Mutants show that the oracle can fail.

use zk_crd::{ConditionType, Phase, RESYNC, ResyncPolicy, ZkEnsemble};
use zk_plan::{DiskState, MemberId, Observed, Step, Timestamp};

use crate::beginnings::all_server_statuses;
use crate::disk::{GI, with_volumes};
use crate::fake::{Fake, Mutant, Quality, ensemble};
use crate::planned::{Plan, plan};
use crate::rollout_mutants::failure;

/// Ticks for which a user sees a command before giving it.
const GRACE_PERIOD: u32 = 20;

/// These are about the spec, the nodes or the past. Every member can be well beside them.
fn is_advice(problem: &zk_crd::Problem) -> bool {
    ["OutOfMemory", "TooFewNodes", "VotersShareNode", "VotersShareZone"].contains(&&*problem.reason)
}

/// Gives the commands that the status names until the ensemble is healthy, and returns them.
pub(crate) fn repair_by_status(fake: &mut Fake) -> Vec<String> {
    let (mut given, mut named) = (Vec::new(), (None, 0));
    for _ in 0..1500 {
        let status = fake.pass().status;
        let is_well =
            [ConditionType::Ready, ConditionType::MembersConsistent].iter().all(|kind| status.is_true(*kind));
        if is_well
            && fake.done()
            && status.rollout.phase == Phase::Complete
            && status.problems.iter().all(is_advice)
        {
            return given;
        }
        let command = fake.next_command();
        named = (command.clone(), if command == named.0 { named.1 + 1 } else { 0 });
        if let Some(command) = command.filter(|_| named.1 == GRACE_PERIOD) {
            assert!(
                !given.contains(&command),
                "a command did not end its cause: {command}\n{}",
                fake.picture()
            );
            fake.obey(&command);
            given.push(command);
            named = (None, 0);
        }
        fake.tick();
    }
    let planned = fake.pass();
    panic!(
        "the ensemble stays unhealthy after {given:?}: {}\n{}\n{:#?}",
        planned.summary,
        fake.picture(),
        planned.status.problems
    );
}

pub(crate) fn disks_fill(fake: &mut Fake) {
    (fake.disks.stored, fake.disks.grow_offline) = (19 * GI, true);
    fake.tick();
}

pub(crate) fn two_nodes_are_lost(fake: &mut Fake) {
    fake.disks.are_local = true;
    [1, 2].into_iter().for_each(|id| fake.lose_node(MemberId(id)));
}

pub(crate) fn two_volumes_are_damaged(fake: &mut Fake) {
    [1, 2].into_iter().for_each(|id| fake.damage_with_record(MemberId(id), 4));
}

pub(crate) fn all_differ(fake: &mut Fake) {
    for id in 1..=3 {
        fake.crash(MemberId(id), 1);
        fake.member(id).store.in_doubt = true;
    }
}

type Story = fn(&mut Fake);

#[test]
fn each_incident_takes_at_most_one_command() {
    let double = "kubectl zk resize zoo --storage 40Gi";
    let incidents: [(Story, &[&str]); 9] = [
        (Fake::recreate, &[]),
        (disks_fill, &[double]),
        (
            |fake| {
                fake.spec().storage.auto_expand = serde_json::from_str(r#"{"max":"1Ti"}"#).expect("a spec");
                disks_fill(fake);
            },
            &[],
        ),
        (|fake| [1, 2].into_iter().for_each(|id| fake.damage_with_record(MemberId(id), 0)), &[]),
        (two_volumes_are_damaged, &["kubectl zk recover zoo zoo-3"]),
        (two_nodes_are_lost, &["kubectl zk recover zoo zoo-3"]),
        (
            |fake| [1, 2].into_iter().for_each(|id| fake.strand(MemberId(id))),
            &["kubectl zk recover zoo zoo-3"],
        ),
        (
            |fake| [1, 2].into_iter().for_each(|id| fake.lose_node(MemberId(id))),
            &["kubectl taint node node-1 node-2 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"],
        ),
        (
            |fake| {
                fake.disks.are_local = true;
                fake.lose_node(MemberId(2));
            },
            &["kubectl zk replace zoo zoo-2"],
        ),
    ];
    for (story, commands) in incidents {
        let mut fake = with_volumes(None);
        story(&mut fake);
        let mut given = repair_by_status(&mut fake);
        // Files that a recovery has kept stay until a person has looked at them.
        given.retain(|command| !command.contains(" kept-"));
        assert_eq!(given, commands, "{}", fake.picture());
    }
}

/// Fault: the fake cluster had two names for the node of a member that had moved, so a taint on that node had no effect.
#[test]
fn a_taint_frees_members_that_have_moved_to_other_nodes() {
    let mut fake = with_volumes(None);
    for id in [1, 2] {
        fake.member(id).store.node = Some(90 + id);
        fake.lose_node(MemberId(id));
    }

    let taint = "kubectl taint node node-91 node-92 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
    assert_eq!(repair_by_status(&mut fake), [taint], "{}", fake.picture());
}

/// Fault: a pod that was created between the request and the resize never restarted, and its disk stayed full.
#[test]
fn a_pod_from_before_the_resize_is_restarted() {
    let mut fake = with_volumes(None);
    disks_fill(&mut fake);
    (fake.disks.resized_every, fake.spec().storage.size) = (10_000, "40Gi".to_owned());
    fake.run(3);
    fake.delete(MemberId(2));
    fake.run(10);
    fake.disks.resized_every = 1;
    assert_eq!(repair_by_status(&mut fake), [""; 0]);
}

/// Fault: the status promised restarts that a broken template held up, and did not say how to end that.
#[test]
fn restarts_for_full_disks_name_the_member_that_they_wait_for() {
    let mut fake = with_volumes(None);
    fake.edit(2001, Quality::Crashes);
    fake.run(20);
    disks_fill(&mut fake);
    fake.spec().storage.size = "40Gi".to_owned();
    fake.run(80);
    let text = zk_plan::status::text::text(&fake.ensemble, &[], fake.now);
    assert!(text.contains("The next one waits for zoo-2") && text.contains("undo the last change"), "{text}");
}

/// Fault: a request for a resync waited for the resync of a damaged member, and the status did not name that one.
#[test]
fn the_status_names_the_resync_that_a_request_waits_for() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.damage(MemberId(2));
    fake.member(3).store.data = 1;
    fake.annotate(RESYNC, &format!("3@{}", fake.now));
    assert_eq!(repair_by_status(&mut fake), ["kubectl zk resync zoo zoo-2", "kubectl zk resync zoo zoo-3"]);
}

fn names_no_command(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    planned.status.next_command = None;
    planned
}

fn ignores_resyncs(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut ensemble = ensemble.clone();
    ensemble.metadata.annotations = None;
    plan(&ensemble, observed, now)
}

fn waits_for_full_disks(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    planned.steps.retain(|step| !matches!(step, Step::Restart { .. }));
    planned
}

fn forgets_requests(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    planned.status.last_requests.clear();
    planned
}

fn takes_each_reading_for_new(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    planned.status.members.iter_mut().for_each(|row| row.file_system = None);
    planned
}

fn all_disks_have_free_space(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    all_server_statuses(&mut observed).for_each(|server_status| {
        (server_status.disk_state, server_status.disk_total_bytes) = (DiskState::Unknown, 0)
    });
    plan(ensemble, &observed, now)
}

/// Just beyond the exception for the leader of two voters: it leaves three.
fn all_voters_that_stay_are_full(fake: &mut Fake) {
    fake.spec().replicas = 5;
    fake.run(40);
    fake.lead(MemberId(5));
    (fake.disks.stored, fake.spec().replicas) = (19 * GI, 3);
    fake.tick();
}

/// Just beyond the exception for a restart that gains space: the volumes grow, and only the disk of another member is full.
fn only_another_disk_is_full(fake: &mut Fake) {
    fake.volumes
        .values_mut()
        .take(2)
        .for_each(|volume| (volume.requested, volume.capacity) = (30 * GI, 30 * GI));
    disks_fill(fake);
    fake.spec().storage.size = "40Gi".to_owned();
    fake.run(80);
}

fn damage_with_manual_policy(fake: &mut Fake) {
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.damage(MemberId(2));
}

fn an_old_resync_is_applied_again(fake: &mut Fake) {
    let request = format!("2@{}", fake.now);
    fake.annotate(RESYNC, &request);
    fake.run(30);
    fake.ensemble.metadata.annotations = None;
    fake.run(1);
    fake.annotate(RESYNC, &request);
}

fn readings_are_old(fake: &mut Fake) {
    fake.spec().storage.auto_expand = serde_json::from_str(r#"{"max":"1Ti"}"#).expect("a spec");
    (fake.disks.stored, fake.disks.measured_every) = (19 * GI, 50);
    fake.run(10);
}

#[test]
fn the_oracles_catch_a_planner_that_makes_no_progress_or_repeats_itself() {
    let mutants: [(Mutant, Story, &str); 7] = [
        (all_disks_have_free_space, all_voters_that_stay_are_full, "a successor has room"),
        (all_disks_have_free_space, only_another_disk_is_full, "rests on a disk that is nearly full"),
        (names_no_command, two_nodes_are_lost, "stays unhealthy"),
        (waits_for_full_disks, disks_fill, "stays unhealthy"),
        (ignores_resyncs, damage_with_manual_policy, "did not end its cause"),
        (forgets_requests, an_old_resync_is_applied_again, "a finished request runs again"),
        (takes_each_reading_for_new, readings_are_old, "by an old reading"),
    ];
    for (mutant, story, check) in mutants {
        let play = |mutant| {
            failure(move || {
                let mut fake = with_volumes(None);
                fake.origin.mutant = mutant;
                story(&mut fake);
                repair_by_status(&mut fake);
            })
        };
        assert_eq!(play(None), None, "{check}");
        let message = play(Some(mutant));
        assert!(message.as_ref().is_some_and(|message| message.contains(check)), "{check}: {message:?}");
    }
}
