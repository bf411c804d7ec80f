//! The oracle for needless waiting. The operator empties a member, and other voters fail before it has the leader's data. The
//! survivors provably have each commit, so writes must return in time, without a user, a deleted volume or an alarm.

use zk_crd::{MOVE, RESYNC, ZkEnsemble};
use zk_member_api::RetainedDataStatus;
use zk_plan::{History, MemberId, Observed, ServerStatus, Timestamp};

use crate::disk::with_volumes;
use crate::fake::{Fake, Mutant, State, TICK};
use crate::planned::{Plan, plan};
use crate::progress::repair_by_status;
use crate::random::Random;
use crate::rollout_mutants::failure;

const SECONDS_TO_SERVE: i64 = 30;
/// Ticks until a healthy ensemble has begun what a user asks for. Its members may first have to settle.
const TICKS_TO_BEGIN: u32 = 40;

/// Gives the operator a reason to empty a member.
type Request = fn(&mut Fake);

/// Volumes may have grown by themselves. The operator rightly moves no member to a volume that is too small for its data.
fn asks_for_enough_space(fake: &mut Fake) {
    if fake.disks.stored > fake.size_in_spec() {
        let sizes = fake.members.keys().map(|id| fake.volumes[id].capacity);
        fake.spec().storage.size = sizes.min().expect("a member").to_string();
    }
}

fn changes_class(fake: &mut Fake) {
    asks_for_enough_space(fake);
    fake.spec().storage.storage_class_name = Some("new".to_owned());
}

fn asks_for_move(fake: &mut Fake) {
    asks_for_enough_space(fake);
    fake.capacity = None;
    fake.annotate(MOVE, &format!("{}@{}", follower(fake), fake.now));
}

fn follower(fake: &Fake) -> MemberId {
    fake.wanted().voters.into_iter().find(|id| Some(*id) != fake.leader).expect("a follower")
}

/// Each member has the harmless old data that a change of leader can leave.
fn deletes_claims(fake: &mut Fake) {
    fn has_cut_writes(server_status: &mut ServerStatus) {
        let name = "cut-100000007".to_owned();
        server_status.set_aside = vec![RetainedDataStatus { name, reason: String::new(), only_copy: true }];
    }

    for (id, member) in &mut fake.members {
        member.lie = Some(has_cut_writes);
        fake.volumes.entry(*id).and_modify(|volume| volume.is_deleted = true);
    }
}

fn asks_for_resync(fake: &mut Fake) {
    fake.annotate(RESYNC, &format!("{}@{}", follower(fake), fake.now));
}

/// The member that takes no part because of the operator, once its old pod is gone.
fn emptied(fake: &Fake) -> Option<MemberId> {
    let (id, _) = fake.members.iter().find(|(_, member)| {
        let is_away = member.store.no_history || member.store.fenced.is_some();
        is_away && !matches!(member.state, State::Terminating(_))
    })?;
    Some(*id)
}

/// Runs until the operator has seen the emptied member once.
fn await_emptied(fake: &mut Fake) -> MemberId {
    for _ in 0..TICKS_TO_BEGIN {
        let id = emptied(fake);
        if let Some(id) = id.filter(|id| fake.members[id].store.fenced.is_some()) {
            // The next reconcile would begin the resync.
            return id;
        }
        fake.pass();
        if let Some(id) = id {
            return id;
        }
        fake.tick();
    }
    panic!("the operator does not begin what a healthy ensemble allows:\n{}", fake.picture());
}

/// Runs until the operator has asked a member to stop for a new volume.
fn await_stop(fake: &mut Fake) -> MemberId {
    for _ in 0..TICKS_TO_BEGIN {
        fake.pass();
        if let Some((id, _)) = fake.members.iter().find(|(_, it)| matches!(it.state, State::Terminating(_))) {
            return *id;
        }
        fake.tick();
    }
    panic!("the operator does not begin what a healthy ensemble allows:\n{}", fake.picture());
}

/// When the other voters fail.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    /// The old pod of the member still exists.
    WhileItStops,
    /// The same, and the scheduler then chooses one of their nodes for its new PVC.
    BeforeItGetsTheirNode,
    /// The operator has seen the emptied member.
    OnceItIsEmpty,
}

/// Each request with each moment that it has. A resync stops no pod.
const STORIES: [(Request, Moment); 9] = [
    (changes_class, Moment::WhileItStops),
    (changes_class, Moment::BeforeItGetsTheirNode),
    (changes_class, Moment::OnceItIsEmpty),
    (deletes_claims, Moment::WhileItStops),
    (deletes_claims, Moment::BeforeItGetsTheirNode),
    (deletes_claims, Moment::OnceItIsEmpty),
    (asks_for_move, Moment::WhileItStops),
    (asks_for_move, Moment::BeforeItGetsTheirNode),
    (asks_for_resync, Moment::OnceItIsEmpty),
];

/// `fake` must be healthy, and have volumes.
fn play(fake: &mut Fake, (request, moment): (Request, Moment), random: &mut Random) {
    fake.pass();
    request(fake);
    let id = if moment == Moment::OnceItIsEmpty { await_emptied(fake) } else { await_stop(fake) };
    for _ in 0..random.ticks(if moment == Moment::OnceItIsEmpty { 3 } else { 2 }) {
        fake.pass();
        fake.tick();
    }

    // A pod that has a deleted PVC keeps it while its node is away, so these members only stand still.
    let members = fake.wanted();
    let mut others: Vec<MemberId> = members.voters.iter().copied().filter(|other| *other != id).collect();
    others.sort_by_cached_key(|_| random.below(100));
    let ticks = u32::try_from(SECONDS_TO_SERVE / TICK).expect("few ticks");
    others.truncate(members.voters.len() - members.quorum());
    for other in &others {
        fake.silence_node(*other, 2 * ticks);
    }
    let mut failed_host = others.first().filter(|_| moment == Moment::BeforeItGetsTheirNode);
    // The operator may have run on one of their nodes.
    fake.history = History::default();

    let volumes = fake.volumes.clone();
    for _ in 0..ticks {
        if let Some(other) = failed_host.take_if(|_| emptied(fake) == Some(id)) {
            fake.select_node_of(id, *other);
        }
        let status = fake.pass().status;
        let command = fake.next_command().unwrap_or_default();
        assert!(!command.contains("recover") && !command.contains("trust"), "a needless command: {command}");
        assert_eq!(status.lost_writes, None);
        fake.tick();
    }
    assert!(fake.leader.is_some(), "a quorum with each commit does not serve:\n{}", fake.picture());
    assert!(
        volumes.iter().all(|(id, old)| fake.volumes[id].created_at == old.created_at),
        "a volume is gone"
    );

    assert_eq!(repair_by_status(fake), [""; 0]);
}

/// Fault: the operator took a leader that it could not reach for lost, and began the copy without any gate.
#[test]
fn a_fenced_member_does_not_copy_from_a_leader_that_only_its_followers_reach() {
    let mut fake = with_volumes(None);
    asks_for_resync(&mut fake);
    let fenced = await_emptied(&mut fake);

    let leader = fake.leader.expect("a leader");
    fake.member(leader.0).unreachable = 10;
    fake.run(5);
    assert_eq!(fake.members[&fenced].store.resync, None, "{}", fake.picture());
    assert_eq!(repair_by_status(&mut fake), [""; 0]);
}

/// A part of each walk that ends with more than one voter.
pub(crate) fn strikes(fake: &mut Fake, seed: u64) {
    if fake.wanted().voters.len() > 1 {
        let mut random = Random::new(seed.rotate_left(16));
        fake.ensemble.metadata.annotations = None;
        play(fake, random.pick(&STORIES), &mut random);
    }
}

#[test]
fn writes_return_after_a_failure_beside_an_emptied_member() {
    for story in STORIES {
        for seed in 0..4 {
            play(&mut with_volumes(None), story, &mut Random::new(seed));
        }
    }
}

/// Fault: the status offered only `recover`, which deleted the volume of the intact member.
#[test]
fn an_ensemble_that_may_lack_a_commit_is_offered_the_command_that_deletes_nothing() {
    let mut fake = with_volumes(None);
    fake.disks.are_local = true;
    fake.wipe(MemberId(2));
    fake.lose_node(MemberId(1));

    assert_eq!(fake.run(40).status.leader, None);
    let trust = "kubectl exec zoo-2 -c zookeeper -- zk-server trust /etc/zookeeper/zoo.cfg";
    assert_eq!(fake.next_command().as_deref(), Some(trust));

    fake.obey(trust);
    assert_eq!(fake.run(10).status.leader.as_deref(), Some("zoo-3"));
    assert_eq!(fake.admin_actions(), [""; 0]);
}

/// Fault: the recovery waited 30 s for DNS, although only one old pod could still run.
#[test]
fn a_recovery_does_not_wait_for_the_old_pod_of_a_member_that_was_moved() {
    let mut fake = with_volumes(None);
    fake.disks.are_local = true;
    fake.pass();
    changes_class(&mut fake);
    let emptied = await_emptied(&mut fake);
    let leader = fake.leader.expect("a leader");
    let survivor = (1..=3).map(MemberId).find(|id| ![emptied, leader].contains(id)).expect("a voter");
    fake.lose_node(leader);
    // The survivor lags behind the bound, so the emptied member does not elect it.
    fake.ensemble.status.as_mut().expect("a status").vote_bounds[0].zxid = "0xffff00000000".to_owned();
    assert_eq!(fake.run(3).status.leader, None);

    fake.obey(&format!("kubectl zk recover zoo zoo-{survivor}"));
    let began = fake.now;
    fake.run_until(|fake| fake.leader.is_some());

    assert!(fake.now.duration_since(began).as_secs() < 20, "{}", fake.picture());
}

/// The member joins, acknowledges writes, and loses its volume, all while the operator is away.
fn second_process_is_empty(fake: &mut Fake) {
    fake.delete(MemberId(2));
    fake.run(1);
    (0..10).for_each(|_| fake.tick());
    fake.wipe(MemberId(2));
    fake.hang(MemberId(1), 100);
    fake.run(15);
}

#[test]
fn a_bound_holds_only_for_the_process_that_it_was_recorded_for() {
    let mut fake = with_volumes(None);
    second_process_is_empty(&mut fake);
    assert_eq!(fake.leader, None);
}

fn sends_no_bound(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    planned.steps.retain(|step| !matches!(step, zk_plan::Step::BoundVote { .. }));
    planned
}

fn reads_no_termination_message(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    observed.members.values_mut().for_each(|member| member.acked_before = None);
    plan(ensemble, &observed, now)
}

fn waits_for_kubernetes(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    observed.volume_limits.selected_nodes.retain(|_, node| node.is_down);
    plan(ensemble, &observed, now)
}

fn resyncs_only_with_a_leader(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    if planned.status.leader.is_none() {
        planned.steps.retain(|step| !matches!(step, zk_plan::Step::Resync { .. }));
    }
    planned
}

fn sees_no_restart(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    observed.members.values_mut().for_each(|member| member.restarts = 0);
    plan(ensemble, &observed, now)
}

fn any_old_data_stops_a_rescue(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    let has_old_data = |id| {
        observed.members[&id]
            .server_status
            .as_ref()
            .is_some_and(|server_status| !server_status.set_aside.is_empty())
    };
    planned.steps.retain(|step| !matches!(step, zk_plan::Step::Move { member, .. } if has_old_data(*member)));
    planned
}

#[test]
fn the_oracles_catch_a_planner_that_waits_too_long_or_too_little() {
    use Moment::{BeforeItGetsTheirNode, OnceItIsEmpty, WhileItStops};
    fn once(fake: &mut Fake, request: Request, moment: Moment) {
        play(fake, (request, moment), &mut Random::new(0));
    }

    let mutants: [(Mutant, Request, &str); 6] = [
        (sends_no_bound, |fake| once(fake, changes_class, OnceItIsEmpty), "does not serve"),
        (reads_no_termination_message, |fake| once(fake, changes_class, WhileItStops), "does not serve"),
        (waits_for_kubernetes, |fake| once(fake, changes_class, BeforeItGetsTheirNode), "does not serve"),
        (resyncs_only_with_a_leader, |fake| once(fake, asks_for_resync, OnceItIsEmpty), "does not serve"),
        (any_old_data_stops_a_rescue, |fake| once(fake, deletes_claims, OnceItIsEmpty), "does not begin"),
        (sees_no_restart, second_process_is_empty, "lacks a write which it has acknowledged"),
    ];
    for (mutant, story, check) in mutants {
        let message = failure(move || {
            let mut fake = with_volumes(None);
            fake.origin.mutant = Some(mutant);
            story(&mut fake);
        });
        assert!(message.as_ref().is_some_and(|message| message.contains(check)), "{check}: {message:?}");
    }
}
