//! What the administrator of one seed does.

use zk_core::config::{OnUnusable, Rules};

use super::files::Change;
use crate::clock::{MS, Nanos};
use crate::net::Delays;
use crate::options::{Options, draw_limit};
use crate::prng::Prng;
use crate::scenario::start::plain;

const RESTORES: [Change; 5] = [
    Change::RestoreAll,
    Change::RestoreAll,
    Change::RestoreHistory,
    Change::RestoreByMove,
    Change::RestoreOver,
];
const ACCIDENTS: [Change; 9] = [
    Change::Empty,
    Change::RemoveHistory,
    Change::RemoveLastLog,
    Change::MoveWithoutLastLog,
    Change::ZeroLogAndRecords,
    Change::FlipBit,
    Change::RollBack,
    Change::RestoreAll,
    Change::RestoreHistory,
];

/// The beginning of the name of a disk operation, and a part of its path.
type Operation = (&'static str, &'static str);
/// Any time, a cut, an installation, and a log repair.
const REPAIRS: [Option<Operation>; 5] =
    [None, None, Some(("sync", "/.keeping")), Some(("", "/installing")), Some(("", ".refilling"))];

fn one_of<T: Copy>(prng: &mut Prng, choices: &[T]) -> T {
    choices[prng.below(choices.len() as u64) as usize]
}

pub(super) fn options(seed: u64) -> Options {
    let prng = &mut Prng::new(seed, "options");
    let intent = Intent::of(seed);
    let needs_three = matches!(intent, Intent::Growth | Intent::NewList | Intent::Initialize);
    let voters = one_of(prng, &[1, 3, 3, 3, 3, 3, 3, 3, 4, 5]).max(if needs_three { 3 } else { 1 });
    let is_dynamic =
        intent == Intent::NewList || (voters > 1 && intent != Intent::Growth && prng.chance(300));
    Options {
        seed,
        rules: Rules {
            reconfig_enabled: is_dynamic,
            standalone_enabled: !is_dynamic,
            skip_acl: is_dynamic,
            ..Rules::default()
        },
        standalone: voters == 1,
        autocreate: prng.chance(650) || voters == 1 || intent == Intent::Growth,
        split: prng.chance(300) || intent == Intent::Unmount,
        on_unusable: one_of(
            prng,
            &[OnUnusable::Resync, OnUnusable::Resync, OnUnusable::Resync, OnUnusable::Wait, OnUnusable::Exit],
        ),
        snap_count: one_of(prng, &[8, 30, 100_000]),
        purge: prng.chance(300),
        replay_bytes: one_of(prng, &[300, usize::MAX]),
        delays: Delays { least: MS, most: prng.between(1, 5) * MS },
        disk_most: prng.between(1, 10) * MS,
        finalize_ms: one_of(prng, &[50, 200]),
        prealloc: 1024,
        init_limit: draw_limit(prng).max(10),
        sync_limit: draw_limit(prng),
        ..plain(voters)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stop {
    Orderly,
    Kill,
    PowerCut,
}

impl Stop {
    pub(super) fn draw(prng: &mut Prng) -> Self {
        one_of(prng, &[Self::Orderly, Self::Kill, Self::PowerCut])
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Intent {
    /// No member loses anything.
    Restart,
    /// The ensemble is restored from the backup. Members that do not get it are emptied or gone.
    Restore,
    /// One member loses data.
    Accident,
    /// Anything happens to each member.
    Chaos,
    /// Members start without the volume of their logs.
    Unmount,
    /// Member 1 has run standalone, and the others are new.
    Growth,
    /// A person writes a shorter list of members for the data of an ensemble that has had a `reconfig`.
    NewList,
    /// A person initializes all members anew, but for one that is gone.
    Initialize,
}

impl Intent {
    /// The options depend on the intent, so it has a generator of its own.
    fn of(seed: u64) -> Self {
        use Intent::{Accident, Chaos, Growth, NewList, Restart, Restore, Unmount};
        let weighted =
            [(Restart, 2), (Restore, 4), (Accident, 4), (Chaos, 4), (Unmount, 3), (Growth, 1), (NewList, 1)];
        let all: Vec<Self> = weighted.into_iter().flat_map(|(intent, weight)| vec![intent; weight]).collect();
        let prng = &mut Prng::new(seed, "intent");
        match one_of(prng, &all) {
            Chaos if prng.chance(100) => Self::Initialize,
            intent => intent,
        }
    }
}

#[derive(Debug)]
pub(super) struct Plan {
    pub intent: Intent,
    /// The member of the backup, and whether it runs meanwhile.
    pub source: i64,
    pub is_live: bool,
    /// The backup is of the leader instead, and ends with a write that is never committed.
    pub has_open_end: bool,
    /// It misses the last writes.
    pub laggard: Option<i64>,
    /// No write is from the last second before the stop.
    pub is_at_rest: bool,
    pub stop: Stop,
    /// One for each member.
    pub changes: Vec<Change>,
    /// The members in the order of their starts, each with the pause after it.
    pub starts: Vec<(i64, Nanos)>,
    /// It starts only when the others serve again, or have waited for long.
    pub gone: Option<i64>,
    /// Before the administrator runs a command, it starts the member that is gone, and mounts the volumes.
    pub is_patient: bool,
    /// Before that member returns, the others are restored from a snapshot of their own.
    pub restores_again: bool,
    /// All members restart when it returns, so it takes part in their election.
    pub returns_to_election: bool,
    /// A voter that is becoming an observer at the stop.
    pub demoted: Option<i64>,
    /// A power cut and another change during the repair, at any time or at this disk operation.
    pub second_strike: Option<(i64, Change, Option<Operation>)>,
    pub resyncs: bool,
}

impl Plan {
    pub(super) fn draw(options: &Options, prng: &mut Prng) -> Self {
        let mut ids: Vec<i64> = options.machines().collect();
        let intent = Intent::of(options.seed);
        let mut maybe_one = |chance| (ids.len() > 1 && prng.chance(chance)).then(|| one_of(prng, &ids));
        let (laggard, gone) =
            (maybe_one(500), maybe_one(if intent == Intent::Initialize { 1_000 } else { 400 }));
        ids.retain(|id| Some(*id) != gone);
        ids.sort_by_cached_key(|_| prng.below(1_000));
        let (chosen, restore, accident) =
            (one_of(prng, &ids), one_of(prng, &RESTORES), one_of(prng, &ACCIDENTS));
        let is_uniform = prng.chance(400);
        let mut change = |id| match intent {
            Intent::Restore | Intent::Initialize if Some(id) == gone => Change::Nothing,
            Intent::Initialize => Change::Initialize,
            Intent::Restore if id == chosen || is_uniform || prng.chance(300) => restore,
            Intent::Restore => Change::Empty,
            Intent::Accident if id == chosen => accident,
            Intent::Unmount if Some(id) != laggard && (id == chosen || prng.chance(700)) => Change::Unmount,
            Intent::Unmount | Intent::Growth | Intent::NewList => Change::Nothing,
            Intent::Chaos if is_uniform => accident,
            Intent::Chaos if prng.chance(700) => one_of(prng, &[&ACCIDENTS[..], &RESTORES].concat()),
            Intent::Restart | Intent::Accident | Intent::Chaos => {
                one_of(prng, &[Change::Nothing, Change::Nothing, Change::Move])
            }
        };
        Self {
            changes: options.machines().map(&mut change).collect(),
            starts: ids.iter().map(|id| (*id, one_of(prng, &[0, 0, 70, 300, 1_000, 5_000]) * MS)).collect(),
            second_strike: (intent == Intent::Chaos && prng.chance(400))
                .then(|| (chosen, one_of(prng, &ACCIDENTS[..6]), one_of(prng, &REPAIRS))),
            demoted: (options.rules.reconfig_enabled
                && !matches!(intent, Intent::Restore | Intent::NewList)
                && laggard.or(gone).is_none())
            .then(|| one_of(prng, &ids)),
            has_open_end: !options.standalone && prng.chance(200),
            source: one_of(prng, &ids),
            is_live: prng.chance(700),
            is_at_rest: prng.chance(if intent == Intent::Unmount { 400 } else { 750 }),
            is_patient: prng.chance(300),
            restores_again: gone.is_some() && intent != Intent::Unmount && prng.chance(300),
            returns_to_election: prng.chance(500),
            stop: Stop::draw(prng),
            resyncs: prng.chance(300),
            intent,
            laggard,
            gone,
        }
    }

    pub(super) fn change_of(&self, id: i64) -> Change {
        self.changes[id as usize - 1]
    }
}
