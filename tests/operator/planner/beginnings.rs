//! The first part of each walk: an ensemble begins empty, on old data, from a restore or by migration, while members
//! fail and users edit it. The oracle is in `fake::begin`, and the mutants here show that it finds wrong decisions.

use std::cmp::Reverse;
use std::panic::catch_unwind;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::SignedDuration;
use serde_json::{from_value, json};
use zk_crd::{ConditionType, RECOVER, ZkEnsemble};
use zk_plan::{
    History, MemberId, Membership, Observed, Process, ServerStatus, Step, Timestamp, Volume, Zxid,
};

use crate::fake::{Fake, Mutant, OldVoters, Quality, Store, ensemble};
use crate::planned::{Plan, plan};
use crate::random::Random;

/// A zxid of an earlier ensemble.
const OLD: i64 = (1 << 32) + 100;
/// Ticks from the last fault until a new ensemble has its first leader. The members may each need a restart first.
const TICKS_TO_BEGIN: u32 = 90;

/// Leaves the volumes of an earlier ensemble with this configuration. Those of `holders` have its data.
pub(crate) fn leave_data(fake: &mut Fake, earlier: Membership, holders: &[MemberId]) {
    fake.shelf = holders.iter().map(|id| (*id, Store { until: Some(OLD), ..Store::default() })).collect();
    fake.volumes = holders.iter().map(|id| (*id, Volume::default())).collect();
    fake.ensemble.metadata.creation_timestamp = Some(Time(fake.now));
    fake.membership = Some(Membership { version: Zxid(1 << 32), ..earlier });
    (fake.origin.needed, fake.epoch) = (OLD, 1);
}

/// Asks for a restore from sources with these last zxids.
pub(crate) fn ask_for_restore(fake: &mut Fake, sources: Vec<i64>) {
    fake.spec().bootstrap = Some(from_value(json!({ "file": true })).expect("a bootstrap"));
    (fake.origin.needed, fake.epoch) = (sources.iter().copied().max().unwrap_or_default(), 1);
    fake.origin.sources = sources;
}

fn on_old_data(fake: &mut Fake, random: &mut Random) {
    if !fake.local && random.one_in(3) {
        ask_for_restore(fake, vec![OLD + 50]);
    }
    let mut earlier = Membership::wanted(&fake.ensemble.spec);
    let mut holders: Vec<MemberId> = earlier.ids().collect();
    if !fake.local && earlier.voters.len() == 3 && random.one_in(3) {
        // The earlier ensemble was larger.
        earlier.voters.extend([MemberId(4), MemberId(5)]);
        holders = earlier.ids().collect();
    } else {
        let (kept, share) = (random.pick(&holders), random.pick(&[1, 2, 100]));
        holders.retain(|id| *id == kept || random.one_in(share));
    }
    leave_data(fake, earlier, &holders);
}

/// Keeps the pods of these voters from starting, before their PVCs have a volume.
pub(crate) fn lose_zone(fake: &mut Fake, voters: &[MemberId]) {
    const SIZE: u64 = 10 << 30;
    fake.ensemble.metadata.creation_timestamp = Some(Time(fake.now));
    fake.disks.unbound = voters.iter().copied().collect();
    for id in fake.wanted().ids() {
        let capacity = if voters.contains(&id) { 0 } else { SIZE };
        fake.volumes
            .insert(id, Volume { requested: SIZE, capacity, created_at: fake.now, ..Volume::default() });
    }
}

/// An ensemble that is to begin in one of the four ways.
pub(crate) fn new_ensemble(random: &mut Random) -> Fake {
    let mut fake = Fake::new(ensemble(random.pick(&[1, 3, 3, 5, 5, 7]), random.pick(&[0, 0, 1, 3])));
    fake.spec().rollout.settle_seconds = random.pick(&[0, 4, 10]);
    fake.spec().rollout.max_lag_zxids = random.pick(&[0, 50, 1000]);
    let way = random.below(4);
    // Local mode neither restores nor migrates.
    fake.local = way < 2 && random.one_in(2);
    match way {
        0 => {}
        1 => on_old_data(&mut fake, random),
        2 => ask_for_restore(&mut fake, (0..3).map(|_| OLD + i64::from(random.ticks(9))).collect()),
        _ => {
            let old =
                json!({ "promote": true, "ensemble": { "servers": ["server.1=old-0.old:2888:3888;2181"] } });
            fake.spec().bootstrap = Some(from_value(old).expect("a bootstrap"));
            (fake.origin.needed, fake.origin.old_voters, fake.epoch) = (OLD, OldVoters::Running, 1);
        }
    }

    let voters = Vec::from_iter(fake.wanted().voters);
    if matches!(way, 0 | 2) && !fake.local && voters.len() > 1 && random.one_in(3) {
        let minority: Vec<MemberId> = (0..voters.len() / 2).map(|_| random.pick(&voters)).collect();
        lose_zone(&mut fake, &minority);
    }
    fake
}

fn disturb(fake: &mut Fake, random: &mut Random) {
    let id = random.pick(&fake.wanted().ids().collect::<Vec<_>>());
    let ticks = random.ticks(12);
    // The first leader may have acknowledged writes before the operator has seen it.
    if fake.origin.led && fake.recorded.is_none() && random.one_in(3) {
        for id in fake.wanted().ids() {
            if has_another_copy(fake, id) {
                fake.wipe(id);
            }
        }
    }
    match random.below(60) {
        0..4 => fake.crash(id, ticks),
        4..6 => fake.delete(id),
        6..10 if fake.local => fake.hang(id, ticks),
        6..10 => fake.members.get_mut(&id).into_iter().for_each(|member| member.unreachable = ticks),
        10..13 if has_another_copy(fake, id) => fake.wipe(id),
        13..15 => fake.history = History::default(),
        15..18 => fake.refusals = ticks / 3,
        18 => {
            drop(fake.edit(
                2000 + ticks % 3,
                [Quality::Crashes, Quality::Hangs, Quality::Loner][ticks as usize % 3],
            ))
        }
        19..23 => drop(fake.edit(2005, Quality::Good)),
        23 if fake.origin.first_members.is_some() => fake.spec().replicas = random.pick(&[1, 3, 5]),
        24..32 if migrates(fake) => {
            fake.origin.old_voters = random.pick(&[
                OldVoters::Running,
                OldVoters::Crashed,
                OldVoters::Stopped,
                OldVoters::TwoLinger,
            ]);
        }
        _ => {}
    }
}

/// Whether the old ensemble of a migration still counts: no member was promoted.
fn migrates(fake: &Fake) -> bool {
    fake.ensemble.spec.old_ensemble().is_some() && fake.membership.is_none()
}

/// Whether all data outlasts the loss of the member's volume.
fn has_another_copy(fake: &Fake, id: MemberId) -> bool {
    let last = |store: &Store| store.has_data().then(|| store.until.unwrap_or(i64::MAX));
    let own = fake.stores().find(|(other, _)| *other == id).and_then(|(_, store)| last(store));
    let mut voters = fake.wanted().voters;
    // A PVC of an earlier, larger ensemble has no pod. Beside empty PVCs, it looks like one that scaling has left.
    voters.retain(|other| {
        fake.recorded.is_some()
            || fake.local
            || fake.origin.first_members.is_some()
            || Membership::wanted(&fake.ensemble.spec).contains(*other)
    });
    // In local mode, a member that loses its marker never gets another one.
    let first_election = fake.local && !fake.origin.led;
    !first_election
        && fake.stores().any(|(other, store)| other != id && voters.contains(&other) && last(store) >= own)
}

/// Recovers the ensemble as a user would after a majority has lost its data.
fn recover(fake: &mut Fake) {
    let voters = fake.wanted().voters;
    let holders = fake.members.iter().filter(|(id, member)| {
        let store = &member.store;
        let whole = !store.no_history && !store.empty && !store.unusable;
        voters.contains(id) && whole && store.fenced.is_none()
    });
    let best = holders
        .min_by_key(|(_, member)| (Reverse(member.store.until.unwrap_or(i64::MAX)), member.lag))
        .map(|(id, _)| *id);
    if let Some(id) = best.filter(|_| fake.leader.is_none()) {
        let expiry = fake.now.checked_add(std::time::Duration::from_secs(3600)).expect("a time");
        fake.annotate(RECOVER, &format!("{id}@{expiry}"));
    }
}

/// Does what the status asks of a user whose ensemble does not begin.
fn help(fake: &mut Fake) {
    let voters = fake.wanted().voters;
    let is_copy = |(id, store): (MemberId, &Store)| voters.contains(&id) && store.has_data();
    if migrates(fake) {
        fake.origin.old_voters = OldVoters::Running;
    } else if fake.origin.led || !fake.local && fake.stores().any(is_copy) {
        recover(fake);
    } else if fake.stores().any(|(_, store)| store.has_data()) {
        for id in voters {
            fake.delete(id);
            fake.shelf.insert(id, Store { until: Some(OLD), ..Store::default() });
        }
    }
}

/// Runs the ensemble until it has begun and has a leader.
pub(crate) fn begin(mut fake: Fake, random: &mut Random) -> Fake {
    let rough = random.ticks(80);
    for tick in 0..1000 {
        if tick < rough {
            disturb(&mut fake, random);
            // The operator is slow or away.
            if random.one_in(4) {
                fake.tick();
                continue;
            }
        } else {
            if tick == rough {
                fake.edit(2005, Quality::Good);
            }
            if migrates(&fake)
                && fake.members.values().all(|member| fake.observes_old(member) && member.store.has_data())
            {
                fake.origin.old_voters = random.pick(&[OldVoters::Stopped, OldVoters::LastLingers]);
            }
            if (tick - rough) % 50 == 49 {
                help(&mut fake);
            }
        }
        let begun = fake.recorded.is_some();
        let planned = fake.pass();
        if begun && fake.leader.is_some() && fake.stores().all(|(_, store)| !store.empty) {
            let told = planned.status.condition(ConditionType::Restored).is_some();
            let unrestored = fake.ensemble.spec.restores() && !fake.origin.restored;
            assert_eq!(told, unrestored, "oracle: the status is wrong about the restore");
            fake.ensemble.metadata.annotations = None;
            for id in std::mem::take(&mut fake.disks.unbound) {
                fake.delete(id);
            }
            return fake;
        }

        // Only the loss of data can make a user necessary here.
        let needs_nobody = !fake.origin.led && !fake.disks.unbound.is_empty();
        assert!(
            !needs_nobody || tick < rough + TICKS_TO_BEGIN,
            "oracle: a quorum waits for voters that never had a volume: {}\n{}",
            planned.summary,
            fake.picture()
        );
        fake.tick();
    }
    panic!("the ensemble does not begin: {}\n{:?}\n{}", fake.pass().summary, fake.origin, fake.picture());
}

/// The walk has more seeds. A beginning alone is cheaper, so `PLANNER_BEGIN_SEEDS` can ask for many.
#[test]
fn every_ensemble_begins_with_all_data_that_it_had_or_asked_for() {
    let seeds = std::env::var("PLANNER_BEGIN_SEEDS").ok().and_then(|text| text.parse().ok()).unwrap_or(40);
    for seed in (1000..).take(seeds) {
        // Shown with a failure only.
        println!("seed {seed}");
        let mut random = Random::new(seed);
        begin(new_ensemble(&mut random), &mut random);
    }
}

/// The plan of a planner that misreads what the adapter saw.
fn misread(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp, change: fn(&mut Observed)) -> Plan {
    let mut observed = observed.clone();
    if observed.membership.is_none() {
        change(&mut observed);
    }
    plan(ensemble, &observed, now)
}

fn silent_means_empty(observed: &mut Observed) {
    for (id, member) in observed.members.iter_mut().filter(|(_, member)| member.process == Process::Running) {
        member.server_status.get_or_insert(ServerStatus {
            my_id: *id,
            no_history: true,
            ..ServerStatus::default()
        });
    }
}

pub(crate) fn all_server_statuses(observed: &mut Observed) -> impl Iterator<Item = &mut ServerStatus> {
    observed.members.values_mut().filter_map(|member| member.server_status.as_mut())
}

/// Gives every voter its vote when the plan gives it to some.
fn all_voters_vote(ensemble: &ZkEnsemble, observed: &Observed, now: Timestamp) -> Plan {
    let mut planned = plan(ensemble, observed, now);
    if let Some(Step::Initialize { beside: Some(first), reason, .. }) = planned.steps.first().cloned() {
        let empty = |id: &MemberId| {
            observed.members.get(id).and_then(|m| m.server_status.as_ref()).is_some_and(|f| f.no_history)
        };
        let step = |member| Step::Initialize {
            member,
            beside: Some(first),
            without: Vec::new(),
            reason: reason.clone(),
        };
        planned.steps = planned.membership.voters.iter().copied().filter(empty).map(step).collect();
    }
    planned
}

fn restores(fake: &Fake) -> bool {
    fake.ensemble.spec.restores() && fake.shelf.is_empty()
}

fn one_copy(fake: &Fake) -> bool {
    fake.shelf.len() == 1 && fake.ensemble.spec.replicas > 1
}

/// Whether a new ensemble can show a wrong decision.
type Shows = fn(&Fake) -> bool;

const MUTANTS: [(&str, Shows, Mutant); 13] = [
    (
        "a claim without a volume may have data",
        |f| !f.disks.unbound.is_empty(),
        |e, o, now| misread(e, o, now, |o| o.volumes.values_mut().for_each(|volume| volume.capacity = 1)),
    ),
    (
        "no claim has had a volume",
        |f| !f.disks.unbound.is_empty() && f.ensemble.spec.replicas > 3 && f.disks.unbound.len() == 1,
        |e, o, now| misread(e, o, now, |o| o.volumes.values_mut().for_each(|volume| volume.capacity = 0)),
    ),
    (
        "a silent member counts as empty",
        |f| one_copy(f) && !f.local,
        |e, o, now| misread(e, o, now, silent_means_empty),
    ),
    (
        "the data of an observer does not count",
        |f| one_copy(f) && f.shelf.contains_key(&MemberId(101)) && !f.local,
        |e, o, now| {
            misread(e, o, now, |o| {
                all_server_statuses(o).filter(|f| f.my_id.ordinal().1).for_each(|f| f.no_history = true)
            })
        },
    ),
    (
        "data that appears after the record does not count",
        |f| f.origin.needed == 0 && !f.local,
        |e, o, now| {
            misread(e, o, now, |o| {
                let recorded = o.first_members.is_some();
                all_server_statuses(o)
                    .filter(|f| recorded && !f.no_history)
                    .for_each(|f| f.zxid_logged = Zxid(0));
            })
        },
    ),
    (
        "a single directory with data does not count",
        |f| one_copy(f) && f.local,
        |e, o, now| {
            misread(e, o, now, |o| {
                o.stored.iter_mut().filter(|all| all.len() == 1).for_each(|all| all.clear())
            })
        },
    ),
    (
        "the configuration on disk does not count",
        |f| f.wanted().voters.len() == 5 && f.ensemble.spec.replicas == 3,
        |e, o, now| misread(e, o, now, |o| all_server_statuses(o).for_each(|f| f.voters.clear())),
    ),
    ("a restore begins empty", restores, |e, o, now| {
        let mut ensemble = e.clone();
        ensemble.spec.bootstrap.take_if(|bootstrap| bootstrap.file);
        plan(&ensemble, o, now)
    }),
    ("all voters begin beside the restored one", restores, all_voters_vote),
    ("a finished restore is forgotten", restores, |e, o, now| {
        let mut planned = plan(e, o, now);
        planned.status.restore = None;
        planned
    }),
    ("old voters that crashed count as stopped", migrates, |e, o, now| {
        misread(e, o, now, |o| o.old.to_stop.clear())
    }),
    ("pods that wait for their end count as stopped", migrates, |e, o, now| {
        misread(e, o, now, |o| o.old.ending.clear())
    }),
    ("any promoted members form the first quorum", migrates, |e, o, now| {
        misread(e, o, now, |o| {
            all_server_statuses(o)
                .filter(|f| !f.following && f.fenced)
                .for_each(|f| f.zxid_logged = Zxid(OLD));
        })
    }),
];

#[test]
fn the_oracle_finds_each_wrong_decision() {
    let missed = MUTANTS.into_iter().filter(|(name, shows, mutant)| {
        let finds = |seed: &u64| {
            let failure = catch_unwind(|| {
                let mut random = Random::new(*seed);
                let mut fake = new_ensemble(&mut random);
                fake.origin.mutant = Some(*mutant);
                begin(fake, &mut random);
            });
            let Err(failure) = failure else { return false };
            let text = failure
                .downcast_ref::<String>()
                .map(String::as_str)
                .or(failure.downcast_ref::<&str>().copied());
            text.is_some_and(|text| text.contains("oracle"))
        };
        let seeds = (0..100_000).filter(|seed| shows(&new_ensemble(&mut Random::new(*seed))));
        let seed = seeds.take(60).find(finds);
        println!("mutant: {name}: seed {seed:?}");
        seed.is_none()
    });
    assert_eq!(missed.map(|(name, ..)| name).collect::<Vec<_>>(), [""; 0]);
}

/// Fault: the operator took the request for one of an earlier resource, so the user had to give it twice.
#[test]
fn one_request_recovers_a_new_resource_on_a_minority_of_old_volumes() {
    let mut fake = Fake::new(ensemble(3, 0));
    let earlier = Membership::wanted(&fake.ensemble.spec);
    leave_data(&mut fake, earlier, &[MemberId(1)]);
    assert_eq!(fake.run(20).status.leader, None);
    fake.annotate(RECOVER, &format!("1@{}", fake.now + SignedDuration::from_hours(1)));
    assert!(fake.run(100).status.leader.is_some());
}
