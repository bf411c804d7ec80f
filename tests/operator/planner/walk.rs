//! Walks random ensembles through random failures and random edits, and holds the planner to its promises at every
//! step. `beginnings` has the first part of each walk. The promises are asserted where steps are carried out, in `fake`.
//! `rollout_mutants` shows that those assertions can fail.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use zk_crd::{AutoExpandSpec, FENCE, LEAD, MOVE, REPLACE, RESYNC, ResyncPolicy};
use zk_plan::{Ensemble, History, MemberId, Membership, Revision, Volume};

use crate::beginnings::{begin, new_ensemble};
use crate::careless;
use crate::fake::{Fake, FakeMember, Quality, REFUSED, no_tls, quorum_tls};
use crate::neighbours::Neighbours;
use crate::progress::repair_by_status;
use crate::random::Random;
use crate::second_failure;

/// Ensembles walked in one run; `PLANNER_WALK_SEEDS` asks for more, from `PLANNER_WALK_FROM` on.
pub(crate) const SEEDS: u64 = 10;

fn fail(fake: &mut Fake, random: &mut Random) {
    let wanted = Membership::wanted(&fake.ensemble.spec);
    let ids: Vec<MemberId> = wanted.ids().chain(fake.members.keys().copied()).collect();
    let id = random.pick(&ids);
    if random.one_in(10) {
        let ticks = random.ticks(30);
        if ticks.is_multiple_of(3) { fake.kill_for_memory(id, ticks) } else { fake.crash(id, ticks) }
    }
    if random.one_in(60) {
        fake.delete(id);
    }
    if !fake.local && random.one_in(120) {
        fake.lose_node(id);
    }
    if let Some(member) = fake.members.get_mut(&id).filter(|_| random.one_in(40)) {
        member.node_problem = random.pick(&[None, Some("is cordoned")]);
    }
    if random.one_in(30) {
        fake.delete_lost_nodes();
    }
    // One volume is lost at a time, or there might be no copy left.
    let whole = |member: &FakeMember| {
        let store = &member.store;
        !store.no_history && !store.unusable && !store.stranded
    };
    if random.one_in(100) && fake.members.values().all(whole) && fake.synced() > 1 {
        fake.wipe(id);
    }
    // A quorum keeps data that it can use.
    let voters = fake.wanted().voters;
    let kept = |other: &&MemberId| **other != id && fake.members.get(*other).is_some_and(whole);
    let spared = voters.iter().filter(kept).count() >= fake.wanted().quorum();
    if spared && random.one_in(60) {
        if fake.zxid % 2 == 0 { fake.damage(id) } else { fake.outvote(id) }
    } else if spared && !fake.local && !fake.volumes.is_empty() && random.one_in(60) {
        fake.strand(id);
    }
    if random.one_in(12) {
        let (id, ticks) = (random.pick(&ids), random.ticks(60));
        // On one machine no network can hide a member that serves: silence is its own.
        match fake.members.get_mut(&id) {
            Some(_) if fake.local => fake.hang(id, ticks),
            Some(member) => member.unreachable = ticks,
            None => {}
        }
    }
    if random.one_in(12)
        && let Some(member) = fake.members.get_mut(&random.pick(&ids))
        && Some(id) != fake.leader
    {
        member.lag = 40 * i64::from(random.ticks(60));
    }
    if random.one_in(40) {
        // The operator restarts and forgets.
        fake.history = History::default();
    }
}

/// Faults that a gate must see, and what members are told to do about: other data, a disk nearly full, another configuration,
/// epoch files that cannot be read, files of one's own that are damaged.
fn sicken(fake: &mut Fake, random: &mut Random) {
    if random.one_in(20) {
        heal(fake);
    }
    let ids: Vec<MemberId> = fake.members.keys().copied().collect();
    if ids.is_empty() || !random.one_in(40) {
        return;
    }
    let member = fake.members.get_mut(&random.pick(&ids)).expect("it exists");
    match random.below(8) {
        0 | 1 => member.store.data = 1 + random.below(2),
        2 => member.mismatches += 1,
        3 => member.store.disk_low = true,
        4 => member.store.disk_critical = true,
        5 => member.config_version = -1,
        6 => member.faults = vec!["log.300000001: no end".to_owned()],
        _ => {
            member.epoch_files_error = Some("currentEpoch: empty".to_owned());
            member.rotten = random.one_in(3);
        }
    }
}

fn heal(fake: &mut Fake) {
    for member in fake.members.values_mut() {
        (member.store.data, member.mismatches, member.config_version) = (0, 0, 0);
        (member.store.disk_low, member.store.disk_critical) = (false, false);
        (member.epoch_files_error, member.rotten, member.faults) = (None, false, Vec::new());
    }
    for store in fake.shelf.values_mut() {
        (store.data, store.disk_low, store.disk_critical) = (0, false, false);
    }
}

/// Makes a request other than a new template.
fn ask(fake: &mut Fake, random: &mut Random) {
    let offset = fake.ensemble.spec.id_offset();
    if random.one_in(60) {
        fake.spec().replicas = random.pick(&[1, 3, 3, 5, 5, 7]);
    }
    if random.one_in(80) {
        fake.spec().observers = random.pick(&[0, 1, 2]);
    }
    if random.one_in(60) {
        let list = random.pick(&["[]", "[]", "[2]", "[1]", "[1, 3]", "[101]", "2"]);
        fake.annotate(FENCE, list);
    }
    if random.one_in(80) {
        let request = format!("{}@{}", offset + 1 + random.below(5), fake.now);
        fake.annotate(RESYNC, &request);
    }
    if random.one_in(80) {
        let request = format!("{}@{}", offset + 1 + random.below(5), fake.now);
        fake.annotate(REPLACE, &request);
    }
    if random.one_in(30) {
        let request = format!("{}@{}", offset + 1 + random.below(5), fake.now);
        fake.annotate(random.pick(&[MOVE, LEAD]), &request);
    }
    if random.one_in(100) {
        fake.spec().resync.policy = random.pick(&[ResyncPolicy::Automatic, ResyncPolicy::Manual]);
    }
    if random.one_in(40) {
        fake.refusals = random.ticks(8);
    }
}

fn edit(fake: &mut Fake, random: &mut Random) {
    if random.one_in(25) {
        // Few values, so that edits also go back to a template that was there before; its quality stays what it was.
        let snap_count = 1000 + random.ticks(12);
        let quality = match snap_count % 6 {
            1 => Quality::Crashes,
            2 => Quality::Hangs,
            3 => Quality::Loner,
            4 => Quality::BadSidecar,
            _ => Quality::Good,
        };
        fake.edit(snap_count, quality);
    }
    if random.one_in(30) {
        fake.limit_connections(random.pick(&["100", "100", "200", "200", "300", REFUSED]));
    }
    if random.one_in(80) {
        let rule = if random.one_in(2) { &mut fake.forbidden } else { &mut fake.over_quota };
        *rule = random.one_in(2).then(|| Revision::of(&Ensemble::from(&fake.ensemble))).into_iter().collect();
    }
    if random.one_in(80) {
        fake.spec().tls = match random.pick(&["default", "off", "a", "b"]) {
            "default" => None,
            "off" => Some(no_tls()),
            secret => Some(quorum_tls(secret)),
        };
    }
    if random.one_in(120) {
        fake.spec().secret_session_passwords ^= true;
    }
    if random.one_in(50) {
        let paused = random.one_in(3);
        fake.spec().rollout.paused = paused;
    }
}

/// Creates the volumes of all possible members. Some have a class that allows no growth.
fn give_volumes(fake: &mut Fake, random: &mut Random) {
    const SIZE: u64 = 10 << 30;
    let expandable = random.pick(&[None, Some(true), Some(false)]);
    let volume = Volume { requested: SIZE, capacity: SIZE, expandable, ..Volume::default() };
    let offset = fake.ensemble.spec.id_offset();
    fake.volumes = (1..=7).chain(101..=103).map(|id| (MemberId(offset + id), volume.clone())).collect();
    fake.spec().storage.auto_expand =
        Some(AutoExpandSpec { threshold: 80, step: "10Gi".to_owned(), max: "45Gi".to_owned() });
}

/// Gives one voter of a healthy ensemble other data, which it must give up. The failures of a walk seldom leave all members
/// joined for as long as such a resync takes.
fn diverge(fake: &mut Fake, seed: u64) {
    let voters = Vec::from_iter(fake.wanted().voters);
    let Some(leader) = fake.leader.filter(|_| voters.len() > 1) else { return };
    // A request for a resync comes first, and excuses any source.
    fake.ensemble.metadata.annotations = None;
    let id = if seed.is_multiple_of(2) { leader } else { Random::new(seed).pick(&voters) };
    fake.member(id.0).store.data = 1;
    let repaired = (0..100).any(|_| {
        fake.pass();
        fake.tick();
        fake.done() && fake.members.values().all(|member| member.store.data == 0)
    });
    assert!(repaired, "zoo-{id} keeps other data than the majority:\n{}", fake.picture());
}

/// `prepare` may change the fake after the ensemble has begun. Returns the number of steps.
pub(crate) fn walk(seed: u64, prepare: impl FnOnce(&mut Fake)) -> usize {
    let mut random = Random::new(seed);
    let mut fake = begin(new_ensemble(&mut random), &mut random);
    fake.volumes.clear();
    fake.audits = true;
    if random.one_in(2) {
        give_volumes(&mut fake, &mut random);
    }
    // The data fills the memory now and then, and may stay full: that must not keep a walk from ending.
    if seed.is_multiple_of(2) {
        fake.limit_memory(256 << 20);
    }
    prepare(&mut fake);
    // The tests of mutants turn the audits off, and rely on what happens in their few seeds.
    let mut neighbours = (fake.audits && !seed.is_multiple_of(3)).then(|| Neighbours::new(seed, &mut fake));
    for tick in 0..300 {
        fake.data_bytes = (seed + tick) % 100 * (2 << 20);
        edit(&mut fake, &mut random);
        ask(&mut fake, &mut random);
        fail(&mut fake, &mut random);
        sicken(&mut fake, &mut random);
        neighbours.iter_mut().for_each(|neighbours| neighbours.action(&mut fake));
        fake.pass();
        fake.tick();
    }
    // Failures stop, and the template is one that works. The status must name all else that a user has to do.
    heal(&mut fake);
    fake.refusals = 0;
    fake.forbidden.clear();
    fake.over_quota.clear();
    fake.spec().hibernate = false;
    if fake.spec().replicas == 1 {
        fake.spec().storage.storage_class_name = None;
    }
    fake.spec().replace_lost_members_after = random.one_in(2).then(|| "1m".to_owned());
    fake.limit_connections("100");
    fake.edit(5000, Quality::Good);
    repair_by_status(&mut fake);
    fake.spec().resync.policy = ResyncPolicy::Automatic;
    diverge(&mut fake, seed);
    if fake.audits && !fake.local {
        if fake.volumes.is_empty() {
            give_volumes(&mut fake, &mut random);
        }
        fake.limit_memory(256 << 20);
        repair_by_status(&mut fake);
        second_failure::strikes(&mut fake, seed);
        careless::errs(&mut fake, seed);
    }
    fake.log.len()
}

#[test]
fn no_walk_breaks_a_promise_and_every_walk_ends() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let (from, seeds) =
        (number("PLANNER_WALK_FROM").unwrap_or(0), number("PLANNER_WALK_SEEDS").unwrap_or(SEEDS));
    let next = AtomicU64::new(from);
    let failed = Mutex::new(BTreeSet::new());
    let play = || {
        let mut steps = 0;
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= from + seeds {
                return steps;
            }
            match std::panic::catch_unwind(|| walk(seed, |_| {})) {
                Ok(taken) => steps += taken,
                Err(_) => {
                    println!("seed {seed} failed");
                    failed.lock().expect("no panic holds it").insert(seed);
                }
            }
        }
    };
    let steps: usize = std::thread::scope(|scope| {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let playing: Vec<_> = (0..threads).map(|_| scope.spawn(play)).collect();
        playing.into_iter().map(|thread| thread.join().expect("a walk that ends")).sum()
    });
    let failed = failed.into_inner().expect("no panic holds it");
    assert!(
        failed.is_empty(),
        "seeds {failed:?} fail; PLANNER_WALK_FROM=SEED PLANNER_WALK_SEEDS=1 plays one"
    );
    assert!(
        steps > 10 * usize::try_from(seeds).expect("few seeds"),
        "the walks did next to nothing: {steps} steps"
    );
}
