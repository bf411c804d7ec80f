//! A user who makes a mistake with a healthy ensemble, and two oracles. No step of the operator makes the mistake worse: it costs
//! no member if the harm is known in advance, and one otherwise. And the operator saves all data that can still be saved.

use zk_crd::{APPROVE, ConditionType, Phase, RESTARTED_AT, ZkEnsemble};
use zk_plan::{History, MemberId, Observed, Timestamp};

use crate::beginnings::all_server_statuses;
use crate::disk::with_volumes;
use crate::fake::{Fake, Mutant, Quality, State, ensemble, quorum_tls};
use crate::planned::{Plan, plan};
use crate::progress::repair_by_status;
use crate::random::Random;
use crate::rollout_mutants::failure;

const MI: u64 = 1 << 20;
/// Ticks until the user looks at the status.
const UNNOTICED: u32 = 40;

/// Makes a mistake. Returns how many members may be down for it at a time.
type Mistake = fn(&mut Fake, &mut Random) -> usize;

const MISTAKES: [Mistake; 10] = [
    deletes_claims,
    deletes_claims_and_goes_on,
    deletes_pods_and_the_record,
    lowers_memory,
    types_thousandths,
    names_a_missing_class,
    names_a_missing_image,
    names_a_missing_secret,
    loses_disks,
    loses_nodes,
];

fn some_members(fake: &Fake, random: &mut Random) -> Vec<MemberId> {
    let all = Vec::from_iter(fake.members.keys().copied());
    if random.one_in(2) { all } else { vec![random.pick(&all)] }
}

/// One voter, or as many as end the quorum. One voter keeps its data.
fn some_voters(fake: &Fake, random: &mut Random) -> Vec<MemberId> {
    let (voters, quorum) = (Vec::from_iter(fake.wanted().voters), fake.wanted().quorum());
    let count = random.pick(&[1, quorum]).min(voters.len() - 1);
    voters.iter().cycle().skip(random.ticks(7) as usize).take(count).copied().collect()
}

fn deletes_claims(fake: &mut Fake, random: &mut Random) -> usize {
    for id in some_members(fake, random) {
        fake.volumes.entry(id).and_modify(|volume| volume.is_deleted = true);
    }
    1
}

fn deletes_claims_and_goes_on(fake: &mut Fake, random: &mut Random) -> usize {
    deletes_claims(fake, random);
    match random.below(5) {
        0 => fake.annotate(RESTARTED_AT, &fake.now.to_string()),
        1 => drop(fake.edit(6001, Quality::Crashes)),
        2 => fake.delete_record(),
        3 => fake.spec().replicas = 1,
        _ => fake.spec().hibernate = true,
    }
    if fake.ensemble.spec.hibernate || fake.ensemble.spec.replicas == 1 { usize::MAX } else { 1 }
}

fn deletes_pods_and_the_record(fake: &mut Fake, random: &mut Random) -> usize {
    some_members(fake, random).into_iter().for_each(|id| fake.delete(id));
    fake.delete_record();
    usize::MAX
}

fn lowers_memory(fake: &mut Fake, _: &mut Random) -> usize {
    fake.limit_memory(64 * MI);
    0
}

fn types_thousandths(fake: &mut Fake, _: &mut Random) -> usize {
    fake.spec().resources = serde_json::from_str(r#"{"limits":{"memory":"512m"}}"#).expect("resources");
    0
}

fn names_a_missing_class(fake: &mut Fake, _: &mut Random) -> usize {
    fake.disks.missing_class = Some("tpyo".to_owned());
    fake.spec().storage.storage_class_name = fake.disks.missing_class.clone();
    1
}

fn names_a_missing_image(fake: &mut Fake, _: &mut Random) -> usize {
    fake.edit(6002, Quality::Hangs);
    1
}

fn names_a_missing_secret(fake: &mut Fake, _: &mut Random) -> usize {
    fake.missing_secrets.push("tpyo".to_owned());
    fake.spec().tls = Some(quorum_tls("tpyo"));
    0
}

fn loses_disks(fake: &mut Fake, random: &mut Random) -> usize {
    some_voters(fake, random).into_iter().for_each(|id| fake.lose_disk(id));
    usize::MAX
}

fn loses_nodes(fake: &mut Fake, random: &mut Random) -> usize {
    (fake.disks.are_local, fake.toleration) = (true, 150);
    fake.members.values_mut().for_each(|member| member.node_problem = None);
    some_voters(fake, random).into_iter().for_each(|id| fake.lose_node(id));
    usize::MAX
}

/// Plays one mistake, and then its correction. `fake` must be healthy, and have volumes and a memory limit of 256 MiB.
fn play(fake: &mut Fake, mistake: Mistake, random: &mut Random) -> Vec<String> {
    fake.data_bytes = 40 * MI;
    let before = fake.ensemble.spec.clone();
    let (cost, members) = (mistake(fake, random), fake.wanted());
    let (claims, zxid) = (fake.volumes.clone(), fake.zxid);
    let has_lost_disks = fake.stores().any(|(_, store)| store.unmountable) || fake.disks.are_local;
    for _ in 0..UNNOTICED {
        if random.one_in(40) {
            fake.history = History::default();
        }
        fake.pass();
        let is_down = |id: &MemberId| fake.members.get(id).is_none_or(|member| member.state != State::Synced);
        let down = members.ids().filter(is_down).count();
        assert!(down <= cost, "the mistake costs {down} members:\n{}", fake.picture());
        fake.tick();
    }
    assert!(
        !has_lost_disks || claims.iter().all(|(id, old)| fake.volumes[id].created_at == old.created_at),
        "a volume goes without a request"
    );
    let resources = fake.ensemble.spec.resources.clone();
    // The status names the limit that the data needs.
    fake.ensemble.spec = zk_crd::ZkEnsembleSpec { resources, ..before };
    let given = repair_by_status(fake);
    let has_lost_writes = fake.zxid <= zxid || given.iter().any(|command| command.contains("recover"));
    assert!(has_lost_disks || !has_lost_writes, "data is lost that could be saved: {given:?}");
    given
}

/// The last part of a walk.
pub(crate) fn errs(fake: &mut Fake, seed: u64) {
    let mut random = Random::new(seed.rotate_left(32));
    fake.ensemble.metadata.annotations = None;
    play(fake, random.pick(&MISTAKES), &mut random);
}

fn limited() -> Fake {
    let mut fake = with_volumes(None);
    fake.limit_memory(256 * MI);
    repair_by_status(&mut fake);
    fake.log.clear();
    fake
}

#[test]
fn each_mistake_takes_at_most_one_command() {
    for (number, mistake) in MISTAKES.into_iter().enumerate() {
        for seed in 0..2 {
            let given = play(&mut limited(), mistake, &mut Random::new(seed));
            assert!(given.len() <= 1, "mistake {number}: {given:?}");
        }
    }
}

fn deletes_all_claims_and_hibernates(fake: &mut Fake, _: &mut Random) -> usize {
    fake.volumes.values_mut().for_each(|volume| volume.is_deleted = true);
    fake.spec().hibernate = true;
    usize::MAX
}

/// Fault: the status said `ready`, and the hibernation deleted all volumes.
#[test]
fn deleted_pvcs_are_replaced_before_a_hibernation() {
    let mut fake = limited();
    fake.lead(MemberId(1));
    deletes_all_claims_and_hibernates(&mut fake, &mut Random::new(0));
    let status = fake.pass().status;
    assert!(
        status.has_reason(ConditionType::Ready, zk_crd::Reason::ClaimDeleted) && status.problems[0].urgent
    );
    assert_eq!(fake.run(80).status.rollout.phase, Phase::Hibernating);
    assert_eq!(
        fake.stores().filter(|(_, store)| store.has_data()).count(),
        3,
        "the last member copies first"
    );
    let moves: Vec<&str> =
        fake.admin_actions().into_iter().filter(|action| action.starts_with("move")).collect();
    assert_eq!(moves, [2, 3, 1].map(|id| format!("move zoo-{id} to a new volume")));
    fake.spec().hibernate = false;
    assert_eq!(repair_by_status(&mut fake), [""; 0]);
}

/// Fault: the status said that the operator replaces the PVC, while that waited for the user.
#[test]
fn a_deleted_pvc_names_the_approval_that_its_replacement_waits_for() {
    let mut fake = limited();
    fake.lead(MemberId(1));
    fake.spec().rollout.supervised = true;
    let revision = fake.edit(2000, Quality::Good);
    assert_eq!(fake.run(100).status.rollout.phase, Phase::AwaitingApproval);

    fake.volumes.get_mut(&MemberId(2)).unwrap().is_deleted = true;
    let status = fake.run(20).status;
    let detail = &status.problems[0].detail;
    assert!(detail.contains("when you approve the rest of the rollout"), "{detail}");

    fake.annotate(APPROVE, revision.as_str());
    fake.run(80);
    assert!(fake.volumes.values().all(|volume| !volume.is_deleted));
}

#[test]
fn a_hibernation_says_that_it_waits_for_a_new_volume_and_does_not_wait_for_ever() {
    let mut fake = limited();
    fake.hang(MemberId(2), 1000);
    fake.volumes.values_mut().for_each(|volume| volume.created_at = fake.now);
    fake.spec().hibernate = true;
    assert!(fake.run(10).status.problems[0].detail.contains("The hibernation waits"));
    assert_eq!(fake.wait(150).status.rollout.phase, Phase::Hibernating);
}

#[test]
fn the_only_voter_keeps_its_deleted_pvc_until_there_are_more() {
    let mut fake = Fake::settled(ensemble(1, 0));
    fake.volumes = with_volumes(None).volumes;
    fake.spec().storage.size = "20Gi".to_owned();
    fake.volumes.values_mut().take(1).for_each(|volume| volume.is_deleted = true);
    fake.edit(2000, Quality::Good);
    assert!(fake.run(30).summary.contains("its PVC is deleted") && fake.log.is_empty(), "{}", fake.picture());
    let command = "kubectl zk resize zoo --replicas 3";
    assert_eq!(fake.next_command().as_deref(), Some(command));
    fake.obey(command);
    // Fault: the rollout waited for the new voters, and they for the rollout.
    fake.run_until(|fake| fake.done() && !fake.volumes[&MemberId(1)].is_deleted);
}

/// Fault: the first member with the lower limit stopped all creates, and the rollout went on.
#[test]
fn a_limit_below_the_data_is_refused_with_its_cause() {
    let cases: [(Mistake, &str, &str); 2] = [
        (lowers_memory, "is enough for only 16 MiB of data", "256Mi"),
        (types_thousandths, "so write Mi", "512Mi"),
    ];
    for (mistake, cause, advice) in cases {
        let mut fake = limited();
        fake.data_bytes = 40 * MI;
        mistake(&mut fake, &mut Random::new(0));
        let planned = fake.run(5);
        assert!(
            planned.status.is_true(ConditionType::Stalled) && planned.summary.contains(cause),
            "{}",
            planned.summary
        );
        assert!(fake.next_command().is_some_and(|command| command.contains(advice)));
        assert_eq!(planned.template, fake.member(1).revision, "a lost member keeps its limit");
    }
    let mut fake = limited();
    fake.data_bytes = 15 * MI;
    fake.limit_memory(64 * MI);
    assert_eq!((repair_by_status(&mut fake).len(), fake.restarted().len()), (0, 3), "data that fits");
}

fn sees_no_deletion(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    observed.volumes.values_mut().for_each(|volume| volume.is_deleted = false);
    plan(ensemble, &observed, now)
}

fn sees_no_data(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    all_server_statuses(&mut observed).for_each(|server_status| server_status.memory.data_bytes = 0);
    plan(ensemble, &observed, now)
}

fn takes_a_mount_for_lost(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let (mut ensemble, id) = (ensemble.clone(), observed.volume_limits.unmounted.first());
    let request = id.map(|id| (zk_crd::REPLACE.to_owned(), format!("{id}@{now}")));
    ensemble.metadata.annotations = Some(request.into_iter().collect());
    plan(&ensemble, observed, now)
}

fn waits_for_no_dns(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    observed.volumes.values_mut().for_each(|volume| volume.created_at = Timestamp::UNIX_EPOCH);
    plan(ensemble, &observed, now)
}

fn takes_lost_nodes_for_off(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    let lost = ensemble.status.iter().flat_map(|status| &status.lost_pods);
    observed.nodes_off = lost.map(|pod| pod.node.clone()).collect();
    plan(ensemble, &observed, now)
}

#[test]
fn the_oracles_catch_a_planner_that_makes_a_mistake_worse() {
    let loses_a_disk: Mistake = |fake, _| {
        fake.lose_disk(MemberId(2));
        1
    };
    let loses_two_nodes: Mistake = |fake, _| {
        crate::lost_nodes::two_pods_are_recorded_as_lost(fake);
        usize::MAX
    };
    let mutants: [(Mutant, Mistake, &str); 5] = [
        (takes_lost_nodes_for_off, loses_two_nodes, "DNS leads clients to a second quorum"),
        (waits_for_no_dns, loses_two_nodes, "DNS leads clients to a second quorum"),
        (sees_no_deletion, deletes_all_claims_and_hibernates, "ends the pod that keeps"),
        (sees_no_data, lowers_memory, "the mistake costs 1 members"),
        (takes_a_mount_for_lost, loses_a_disk, "without a request"),
    ];
    for (mutant, mistake, check) in mutants {
        let message = failure(move || {
            let mut fake = limited();
            fake.origin.mutant = Some(mutant);
            play(&mut fake, mistake, &mut Random::new(0));
        });
        assert!(message.as_ref().is_some_and(|message| message.contains(check)), "{check}: {message:?}");
    }
}
