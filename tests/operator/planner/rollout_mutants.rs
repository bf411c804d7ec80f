//! Shows that the oracles of rollouts can fail. Each mutant is the planner with one wrong decision, and one named check must
//! catch it. A mutant changes only the input or the output of the planner, so no program contains one.
//!
//! A random walk catches the plain mistakes. Walks seldom reach the edge of an exception, so a scenario leads there.

use std::panic::{UnwindSafe, catch_unwind};

use zk_crd::{ResyncPolicy, ZkEnsemble};
use zk_member_api::DataState;
use zk_plan::{
    Ensemble, MemberId, Observed, Process, ResyncPhase, ResyncReport, Revision, Role, ServerStatus, Step,
    Timestamp,
};

use self::Wrong::{Decides, Reads};
use crate::beginnings::all_server_statuses;
use crate::fake::{Fake, Mutant, Quality, State, Store, ensemble, report_problem};
use crate::planned::{Plan, plan};
use crate::walk::{SEEDS, walk};

// The checks, each by a part of its message.
const LEADER_LAST: &str = "the leader goes last";
const HANDOVER: &str = "a leader hands over before it is restarted";
const QUORUM: &str = "our act left";
const SETTLED: &str = "has settled with the new template";
const SETTLED_QUORUM: &str = "other voters have settled";
const UNPROVEN: &str = "members now run a template with which no member joined";
const MAJORITY: &str = "gives up the data of the majority";
const OUTAGE: &str = "s without a leader";

#[derive(Clone, Copy)]
enum Wrong {
    /// The planner misreads each observation, and remembers what it read.
    Reads(fn(&mut Observed)),
    Decides(Mutant),
}

impl Wrong {
    fn put_into(self, fake: &mut Fake) {
        // A wrong planner also writes a wrong status, and that oracle would fail first.
        fake.audits = false;
        match self {
            Reads(misread) => fake.misreading = Some(misread),
            Decides(mutant) => fake.origin.mutant = Some(mutant),
        }
    }
}

/// The message of the check that fails in `play`, without the picture of the ensemble.
pub(crate) fn failure(play: impl FnOnce() + UnwindSafe) -> Option<String> {
    let panic = catch_unwind(play).err()?;
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    Some(text?.lines().next()?.to_owned())
}

fn restart(observed: &Observed, member: MemberId, successor: Option<MemberId>) -> Step {
    let uid = observed.members[&member].uid.clone();
    Step::Restart { member, uid, successor, reason: "a mutant decided it".to_owned() }
}

fn leader(observed: &Observed) -> Option<&ServerStatus> {
    observed
        .members
        .values()
        .filter_map(|member| member.server_status.as_ref())
        .find(|server_status| server_status.leads())
}

/// The plan, with each step for which `change` has another one replaced.
fn changed(mut planned: Plan, change: impl Fn(&Step) -> Option<Step>) -> Plan {
    planned.steps = planned.steps.iter().map(|step| change(step).unwrap_or_else(|| step.clone())).collect();
    planned
}

/// The outdated leader and the follower, if `step` restarts a follower.
fn leader_and_follower(observed: &Observed, step: &Step) -> Option<(MemberId, MemberId)> {
    let Step::Restart { member, reason, .. } = step else { return None };
    let leader = leader(observed)?.my_id;
    let outdated = observed.members[&leader].revision == observed.members[member].revision;
    (outdated && reason.starts_with("a follower")).then_some((leader, *member))
}

fn leader_restarts_first(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    changed(plan(ensemble, observed, now), |step| {
        leader_and_follower(observed, step)
            .map(|(leader, follower)| restart(observed, leader, Some(follower)))
    })
}

fn leader_hands_over_first(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    changed(plan(ensemble, observed, now), |step| {
        let (member, successor) = leader_and_follower(observed, step)?;
        Some(Step::Resign { member, successor, reason: "a mutant decided it".to_owned() })
    })
}

fn leader_does_not_hand_over(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    changed(plan(ensemble, observed, now), |step| match step {
        Step::Resign { member, successor, reason } if reason.starts_with("the leader, last") => {
            Some(restart(observed, *member, Some(*successor)))
        }
        _ => None,
    })
}

/// The plan of a planner that lacks the gate which gives the reason `why`.
fn despite(why: &str, mut planned: Plan, observed: &Observed) -> Plan {
    let waits = planned.summary.strip_prefix("zoo-").and_then(|rest| rest.split_once(" must wait: "));
    let waits = waits.filter(|(_, reason)| reason.split("; ").next().is_some_and(|it| it.contains(why)));
    if let Some(Ok(id)) = waits.map(|(id, _)| id.parse()) {
        planned.steps.push(restart(observed, MemberId(id), None));
    }
    planned
}

/// The plan of a planner that waits `less` seconds less for a member to settle.
fn hasty(less: i32, ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut ensemble = ensemble.clone();
    ensemble.spec.rollout.settle_seconds = (ensemble.spec.rollout.settle_seconds - less).max(0);
    plan(&ensemble, observed, now)
}

fn each_reconcile_counts_twice(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut observed = observed.clone();
    observed.update_history(&Ensemble::from(ensemble), now);
    plan(ensemble, &observed, now)
}

fn dead_members_need_no_proof(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    if planned.steps.is_empty() && planned.summary.contains("has yet to show that it joins") {
        let dead = observed.members.iter().find(|(_, member)| {
            matches!(member.process, Process::Failed { .. }) && member.revision != planned.objects.revision
        });
        planned.steps.extend(dead.map(|(id, _)| restart(observed, *id, None)));
    }
    planned
}

fn lost_members_need_no_proof(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let planned = plan(ensemble, observed, now);
    let target = planned.objects.revision.clone();
    changed(planned, |step| {
        let Step::Start { member, reason, .. } = step.clone() else { return None };
        Some(Step::Start { member, revision: target.clone(), reason })
    })
}

/// Of the members that differ from the leader, the first counts as divergent, however many they are.
fn the_leader_is_always_right(observed: &mut Observed) {
    let Some(leader) = leader(observed).cloned() else { return };
    let differing = all_server_statuses(observed).filter(|server_status| {
        server_status.zxid_logged == leader.zxid_logged && server_status.digests != leader.digests
    });
    differing.skip(1).for_each(|server_status| server_status.digests.clone_from(&leader.digests));
}

fn only_the_pod_can_be_ready(observed: &mut Observed) {
    observed.members.values_mut().for_each(|member| member.server_ready = member.unready.is_none());
}

fn silent_means_down(observed: &mut Observed) {
    observed.members.values_mut().for_each(|member| member.server_ready = member.server_status.is_some());
}

/// Each mutant with the check that must catch it, and the seed that caught it last. Only the seeds that the planner itself walks
/// count. If the test has to search among them, it prints the seed. Write it here.
const IN_WALKS: [(&str, Wrong, &str, u64); 11] = [
    ("the leader restarts first", Decides(leader_restarts_first), LEADER_LAST, 1),
    ("the leader hands over first", Decides(leader_hands_over_first), LEADER_LAST, 1),
    ("the leader does not hand over", Decides(leader_does_not_hand_over), HANDOVER, 1),
    ("no settling", Decides(|e, o, now| hasty(i32::MAX, e, o, now)), SETTLED, 0),
    ("the quorum need not settle", Decides(|e, o, now| hasty(i32::MAX, e, o, now)), SETTLED_QUORUM, 2),
    ("one pass settles a member", Decides(each_reconcile_counts_twice), SETTLED, 4),
    (
        "a live member is the second",
        Decides(|e, o, now| despite("not back yet", plan(e, o, now), o)),
        UNPROVEN,
        0,
    ),
    ("a dead member is the second", Decides(dead_members_need_no_proof), UNPROVEN, 1),
    ("a lost member is the second", Decides(lost_members_need_no_proof), UNPROVEN, 1),
    ("a resync of the majority", Reads(the_leader_is_always_right), MAJORITY, 2),
    ("a silent voter is down", Reads(silent_means_down), OUTAGE, 4),
];

#[test]
fn a_walk_catches_each_wrong_decision_with_the_check_for_it() {
    let missed = IN_WALKS.into_iter().filter(|(name, wrong, check, last)| {
        let found = [*last].into_iter().chain(0..SEEDS).find_map(|seed| {
            let message = failure(|| _ = walk(seed, |fake| wrong.put_into(fake)))?;
            message.contains(check).then_some((seed, message))
        });
        println!("mutant: {name}: {found:?}");
        found.is_none()
    });
    assert_eq!(missed.map(|(name, ..)| name).collect::<Vec<_>>(), [""; 0]);
}

/// Leads a settled ensemble of three voters and an observer to the edge of a rule.
type Story = fn(&mut Fake);

/// Reconciles come at even seconds, so an odd time shows a mistake of one second.
fn odd_settle_time(fake: &mut Fake) {
    fake.spec().rollout.settle_seconds = 11;
    fake.edit(2000, Quality::Good);
}

fn bad_sidecar(fake: &mut Fake) {
    fake.edit(2000, Quality::BadSidecar);
}

/// No member finds the others, and a new template would help.
fn outage(fake: &mut Fake) {
    fake.quality.insert(Revision::of(&Ensemble::from(&fake.ensemble)), Quality::Loner);
    fake.edit(2000, Quality::Good);
    (1..=3).for_each(|id| fake.hang(MemberId(id), 0));
    fake.pass();
    // One reconcile then comes after 59 s.
    fake.now += std::time::Duration::from_secs(1);
}

fn outage_with_a_voter_about_to_start(fake: &mut Fake) {
    outage(fake);
    fake.crash(MemberId(3), 50);
}

/// All members serve, the operator reaches none, and the template changes.
fn silence(fake: &mut Fake) {
    fake.members.values_mut().for_each(|member| member.unreachable = u32::MAX);
    fake.edit(2000, Quality::Good);
}

fn silence_with_bad_sidecars(fake: &mut Fake) {
    fake.quality.insert(Revision::of(&Ensemble::from(&fake.ensemble)), Quality::BadSidecar);
    silence(fake);
}

/// Fault: the only voter led, was silent, and had a sidecar that was not ready. It got the unproven template of an observer.
fn silent_only_voter(fake: &mut Fake) {
    fake.spec().replicas = 1;
    fake.run_until(|fake| fake.members.len() == 2 && fake.done());
    let old = Revision::of(&Ensemble::from(&fake.ensemble));
    fake.edit(2000, Quality::Loner);
    fake.run_until(|fake| is_new(fake, 101));
    fake.quality.insert(old, Quality::BadSidecar);
    fake.member(1).unreachable = u32::MAX;
}

/// The old template keeps member 3 from ending its resync. The observer has the new template, and cannot use its data.
fn stuck_copy(fake: &mut Fake) {
    fake.spec().rollout.progress_deadline_seconds = 61;
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.quality.insert(Revision::of(&Ensemble::from(&fake.ensemble)), Quality::Loner);
    let (target, resync) = (fake.edit(2000, Quality::Loner), Some((ResyncPhase::Syncing, fake.now)));
    let copies = fake.member(3);
    (copies.state, copies.store) = (State::Looking, Store { no_history: true, resync, ..Store::default() });
    let waits = fake.member(101);
    (waits.revision, waits.state, waits.store.unusable) = (target, State::Looking, true);
}

/// The same, but the observer can use its data. So the new template may be what keeps it from joining.
fn stuck_copy_beside_a_loner(fake: &mut Fake) {
    stuck_copy(fake);
    // Otherwise the rollout stalls at the observer before the resync counts as stuck.
    let later = fake.now + std::time::Duration::from_secs(20);
    let waits = fake.member(101);
    (waits.store.unusable, waits.created_at) = (false, later);
}

/// The same, but member 3 copies nothing. So the observer does not wait for it.
fn no_copy(fake: &mut Fake) {
    stuck_copy(fake);
    fake.member(3).store = Store::default();
}

/// As [`stuck_copy`], and an earlier template has broken a second observer.
fn stuck_copy_beside_an_orphan(fake: &mut Fake) {
    fake.spec().observers = 2;
    fake.run(60);
    let old = fake.spec().clone();
    let broken = fake.edit(1999, Quality::Loner);
    *fake.spec() = old;
    stuck_copy(fake);
    (fake.member(102).revision, fake.member(102).state) = (broken, State::Looking);
}

/// Fault: the broken member waited for the damaged one to prove the template, that one for the copy, and the copy for the first.
#[test]
fn a_broken_member_proves_the_template_that_a_stuck_copy_needs() {
    let mut fake = Fake::settled(ensemble(3, 1));
    stuck_copy_beside_an_orphan(&mut fake);
    fake.quality.insert(Revision::of(&Ensemble::from(&fake.ensemble)), Quality::Good);
    fake.run_until(|fake| fake.members[&MemberId(3)].state == State::Synced);
}

fn resyncs_are_a_second_older(observed: &mut Observed) {
    all_server_statuses(observed)
        .flat_map(|server_status| &mut server_status.resync)
        .for_each(|resync| resync.decided_ms_ago += 1000);
}

fn not_joined_means_unusable(observed: &mut Observed) {
    for server_status in all_server_statuses(observed)
        .filter(|server_status| server_status.role == Role::Looking && server_status.resync.is_none())
    {
        report_problem(server_status, DataState::Damaged, "it has not joined");
    }
}

fn not_joined_means_stuck(observed: &mut Observed) {
    for server_status in all_server_statuses(observed)
        .filter(|server_status| server_status.role == Role::Looking && server_status.data_error.is_none())
    {
        let (phase, decided_ms_ago) = (ResyncPhase::Syncing, 3_600_000);
        server_status.resync = Some(ResyncReport { phase, decided_ms_ago, ..ResyncReport::default() });
    }
}

fn no_voter_is_about_to_start(observed: &mut Observed) {
    observed.members.values_mut().for_each(|member| member.restarts = 0);
}

fn a_second_later(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    plan(ensemble, observed, now + std::time::Duration::from_secs(1))
}

fn new_template(fake: &mut Fake) {
    fake.edit(2000, Quality::Good);
}

/// Reconciles go on until `is_reached`.
fn roll_until(fake: &mut Fake, is_reached: impl Fn(&Fake) -> bool) {
    new_template(fake);
    fake.run_until(is_reached);
}

fn is_new(fake: &Fake, id: u64) -> bool {
    fake.members.get(&MemberId(id)).is_some_and(|member| member.revision == fake.target)
}

/// Only the leader is outdated, and the follower with the higher id is behind.
fn follower_lags_at_the_handover(fake: &mut Fake) {
    roll_until(fake, |fake| is_new(fake, 2) && is_new(fake, 3));
    fake.member(3).lag = 900;
}

/// The observer is back with the new template, and far behind.
fn new_member_lags(fake: &mut Fake) {
    fake.zxid += 10_000;
    roll_until(fake, |fake| is_new(fake, 101));
    fake.member(101).lag = fake.spec().rollout.max_lag_zxids + 400;
}

/// No restart helps member 3, so the quorum needs both other voters.
fn voter_is_stranded(fake: &mut Fake) {
    roll_until(fake, |fake| is_new(fake, 101));
    fake.strand(MemberId(3));
}

fn paused(fake: &mut Fake) {
    fake.spec().rollout.paused = true;
    new_template(fake);
}

fn observer_differs(fake: &mut Fake) {
    fake.spec().resync.policy = ResyncPolicy::Manual;
    fake.member(101).store.data = 1;
    new_template(fake);
}

fn configurations_differ(fake: &mut Fake) {
    fake.member(2).config_version = -1;
    new_template(fake);
}

fn voter_has_little_free_space(fake: &mut Fake) {
    fake.member(2).store.disk_low = true;
    new_template(fake);
}

fn no_member_lags(observed: &mut Observed) {
    all_server_statuses(observed)
        .for_each(|server_status| server_status.zxid_logged = server_status.zxid_committed);
}

fn no_member_differs(observed: &mut Observed) {
    all_server_statuses(observed).for_each(|server_status| server_status.digests.clear());
}

fn one_configuration(observed: &mut Observed) {
    let version = leader(observed).map(|leader| leader.config_version).unwrap_or_default();
    all_server_statuses(observed).for_each(|server_status| server_status.config_version = version);
}

fn no_disk_is_low(observed: &mut Observed) {
    all_server_statuses(observed)
        .for_each(|server_status| server_status.disk_free_bytes = server_status.disk_total_bytes);
}

fn pause_is_ignored(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut ensemble = ensemble.clone();
    ensemble.spec.rollout.paused = false;
    plan(&ensemble, observed, now)
}

fn all_restart_at_once(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    if matches!(planned.steps[..], [Step::Restart { .. }]) {
        planned.steps = observed.members.keys().map(|id| restart(observed, *id, None)).collect();
    }
    planned
}

/// The observer is down, so no other member may stop. The reason says that a user asked.
fn fence_without_a_request(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let steps = vec![Step::Fence { member: MemberId(2), reason: "asked for by a user".to_owned() }];
    plan(ensemble, observed, now).with_steps(steps)
}

fn only_member_2_has_room(fake: &mut Fake) {
    [1, 3].into_iter().for_each(|id| fake.member(id).store.disk_critical = true);
}

/// The leader needs no restart, so it can wait until a voter that stays has free space.
fn leader_is_removed_while_all_disks_are_low(fake: &mut Fake) {
    fake.lead(MemberId(3));
    [1, 2, 3].into_iter().for_each(|id| fake.member(id).store.disk_low = true);
    fake.spec().replicas = 1;
}

fn leader_resigns_at_once(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let reason = "a mutant decided it".to_owned();
    let steps = vec![Step::Resign { member: MemberId(3), successor: MemberId(1), reason }];
    plan(ensemble, observed, now).with_steps(steps)
}

fn member_3_takes_over(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    changed(plan(ensemble, observed, now), |step| {
        let Step::Resign { member, reason, .. } = step.clone() else { return None };
        Some(Step::Resign { member, successor: MemberId(3), reason })
    })
}

fn local_volume_on_a_cordoned_node(fake: &mut Fake) {
    (fake.disks.are_local, fake.member(2).node_problem) = (true, Some("is cordoned"));
    new_template(fake);
}

/// Each mutant goes just beyond what a rule allows.
const AT_EDGES: [(&str, Wrong, &str, Story); 23] = [
    (
        "no quorum gate",
        Decides(|e, o, now| despite("a quorum is", plan(e, o, now), o)),
        QUORUM,
        voter_is_stranded,
    ),
    ("a full voter takes over", Decides(member_3_takes_over), "a successor has room", only_member_2_has_room),
    (
        "a leader that is only removed hands over to a full voter",
        Decides(leader_resigns_at_once),
        "a successor has room",
        leader_is_removed_while_all_disks_are_low,
    ),
    (
        "each pod finds a node",
        Reads(|o| o.volume_limits.tied.clear()),
        "could not start again",
        local_volume_on_a_cordoned_node,
    ),
    ("any follower takes over", Reads(no_member_lags), "has the longest log", follower_lags_at_the_handover),
    ("a member that lags settles", Reads(no_member_lags), SETTLED, new_member_lags),
    ("a pause is ignored", Decides(pause_is_ignored), "the rollout is paused", paused),
    ("all members restart in an outage", Decides(all_restart_at_once), "one by one", outage),
    ("a fence claims a request", Decides(fence_without_a_request), "are away", |fake| {
        fake.crash(MemberId(101), 50)
    }),
    ("different data stops no rollout", Reads(no_member_differs), "hold different data", observer_differs),
    ("nor do different configurations", Reads(one_configuration), "versions differ", configurations_differ),
    (
        "nor does a disk that is nearly full",
        Reads(no_disk_is_low),
        "nearly full",
        voter_has_little_free_space,
    ),
    ("settling ends a second early", Decides(|e, o, now| hasty(1, e, o, now)), SETTLED, odd_settle_time),
    (
        "no wait for readiness",
        Decides(|e, o, now| despite("not ready yet", plan(e, o, now), o)),
        SETTLED,
        bad_sidecar,
    ),
    ("an outage is long a second early", Decides(a_second_later), "after only 59 s", outage),
    (
        "no wait for a voter to start",
        Reads(no_voter_is_about_to_start),
        OUTAGE,
        outage_with_a_voter_about_to_start,
    ),
    ("a silent leader is down", Reads(silent_means_down), LEADER_LAST, silence),
    (
        "a silent leader with a bad sidecar is down",
        Reads(only_the_pod_can_be_ready),
        LEADER_LAST,
        silence_with_bad_sidecars,
    ),
    ("a sidecar hides the leader", Reads(only_the_pod_can_be_ready), UNPROVEN, silent_only_voter),
    ("a copy is stuck a second early", Reads(resyncs_are_a_second_older), UNPROVEN, stuck_copy),
    (
        "any member waits for a stuck copy",
        Reads(not_joined_means_unusable),
        UNPROVEN,
        stuck_copy_beside_a_loner,
    ),
    (
        "a stray passes a copy a second early",
        Reads(resyncs_are_a_second_older),
        SETTLED,
        stuck_copy_beside_an_orphan,
    ),
    ("any member is a stuck copy", Reads(not_joined_means_stuck), UNPROVEN, no_copy),
];

#[test]
fn a_step_just_beyond_a_rule_fails_the_check_that_the_planner_passes() {
    for (name, wrong, check, story) in AT_EDGES {
        let play = |wrong: Option<Wrong>| {
            failure(move || {
                let mut fake = Fake::settled(ensemble(3, 1));
                wrong.into_iter().for_each(|wrong| wrong.put_into(&mut fake));
                story(&mut fake);
                fake.run(40);
            })
        };
        assert_eq!(play(None), None, "the planner fails the story of: {name}");
        let message = play(Some(wrong));
        println!("mutant: {name}: {message:?}");
        assert!(message.is_some_and(|message| message.contains(check)), "{check:?} does not catch: {name}");
    }
}
