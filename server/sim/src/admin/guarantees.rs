//! The oracles of the administrator. They see trees, files and alarms, and no state of the core.

use std::collections::BTreeSet;

use zk_core::config::OnUnusable;

use super::files::Change;
use super::plan::{Intent, Plan};
use super::unobservable::UnobservableFault;
use crate::clock::{MS, Nanos};
use crate::oracle::Violation;
use crate::world::World;

/// An election that takes longer has waited.
const ELECTION_TICKS_MAX: u64 = 10;

/// What happened before the administrator ran a command.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The first leader, and when it began to serve.
    pub leader: Option<(i64, Nanos)>,
    /// The acknowledged writes that this leader had.
    pub served: BTreeSet<String>,
    /// The members that ran by then, and their starts.
    pub early: Vec<(i64, Nanos)>,
}

impl Outcome {
    pub(super) fn record_leader(&mut self, world: &World, acked: &BTreeSet<String>) {
        self.leader = world.leaders().first().map(|leader| (*leader, world.now()));
        self.served = self.leader.map(|(leader, _)| served(world, leader, acked)).unwrap_or_default();
        self.early.retain(|(id, _)| world.node(*id).is_up());
    }
}

/// Those of `paths` that the tree of a running member has.
pub(super) fn served(world: &World, id: i64, paths: &BTreeSet<String>) -> BTreeSet<String> {
    let Some(process) = &world.node(id).proc else { return BTreeSet::new() };
    let tree = process.shared.tree.read();
    paths.iter().filter(|path| tree.client_stat(path).is_some()).cloned().collect()
}

/// The plan of a run, and the writes that existed at its stages.
pub(super) struct Timeline<'a> {
    pub plan: &'a Plan,
    /// The acknowledged writes before the backup, and before the last stop.
    pub saved: BTreeSet<String>,
    pub acked: BTreeSet<String>,
    /// Those that each member served at that stop.
    pub held: Vec<BTreeSet<String>>,
}

fn require(holds: bool, oracle: &'static str, text: &str) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation::new(oracle, text.to_owned())) }
}

impl Timeline<'_> {
    /// The acknowledged writes that a member without any loss had at the stop.
    fn on_whole_disks(&self) -> impl Iterator<Item = (i64, &BTreeSet<String>)> {
        (1..).zip(&self.held).filter(|(id, _)| {
            let is_struck = self.plan.second_strike.is_some_and(|(struck, ..)| struck == *id);
            !is_struck && self.plan.change_of(*id).loses_nothing()
        })
    }

    /// Without a command of a person, each acknowledged write survives as long as one disk has it.
    pub(super) fn judge_first_leader(&self, outcome: &Outcome) -> Result<(), Violation> {
        let is_decided = self.plan.intent == Intent::Initialize;
        if outcome.leader.is_none() || is_decided || UnobservableFault::in_plan(self.plan).is_some() {
            return Ok(());
        }

        for (id, held) in self.on_whole_disks() {
            if let Some(lost) = held.difference(&outcome.served).next() {
                let text = format!("the first leader lacks {lost}, which the disk of {id} has");
                return Err(Violation::new("NoLossWithoutAPerson", text));
            }
        }
        Ok(())
    }

    /// All members serve that are not gone.
    pub(super) fn judge_first_service(&self, world: &World, outcome: &Outcome) -> Result<(), Violation> {
        let (plan, options) = (self.plan, &world.options);
        let has_all = |paths| world.up().iter().all(|id| served(world, *id, paths) == *paths);
        let took_command = world.counters.commands > 0;
        let has_kept = world.nodes.iter().any(|node| has_file(world, node.id, "/kept-"));
        let all_started = plan.gone.is_none() || plan.is_patient;

        match plan.intent {
            Intent::Restart | Intent::Growth => {
                // New members, and those with a copy of their files, rightly wait for all voters.
                let needs_all = plan.intent == Intent::Growth || plan.changes.contains(&Change::Move);
                if needs_all && !all_started {
                    return Ok(());
                }
                let has_waited =
                    !(needs_all && plan.gone.is_some()) && self.has_waited(world, outcome, needs_all);
                require(
                    has_all(&self.acked) && !has_waited && !took_command && !has_kept,
                    "HealthyMembersServe",
                    "a restart has lost a write, waited, or raised an alarm",
                )
            }
            // `cp` over later logs mixes two states.
            Intent::Restore if plan.changes.contains(&Change::RestoreOver) => Ok(()),
            Intent::Restore => {
                require(has_all(&self.saved), "RestoreGivesTheBackup", "a write of the backup is missing")?;
                // Without `db.autocreate`, an emptied member has no vote in the Java server either. A standalone server has no
                // voter to ask about the writes that its hard state names.
                let may_need_command = plan.gone.is_some()
                    || options.standalone
                    || plan.changes.contains(&Change::RestoreByMove)
                    || !options.autocreate && plan.changes.contains(&Change::Empty);
                require(
                    may_need_command || !took_command && !has_kept,
                    "RestoreNeedsNoCommand",
                    "it took a command, or left a kept history",
                )
            }
            // A standalone server has no other copy.
            Intent::Accident if options.standalone => Ok(()),
            Intent::Accident => {
                // The voters that remain remember how far a member has logged, so they do notice one volume that goes back.
                let is_unobservable = match UnobservableFault::in_plan(plan) {
                    Some(UnobservableFault::VolumeGoesBack) => !plan.is_at_rest && plan.gone.is_some(),
                    fault => fault.is_some(),
                };
                let was_told = outcome.leader.is_none() && !all_started;
                require(
                    was_told || is_unobservable || has_all(&self.acked),
                    "OneAccidentLosesNothing",
                    "an acknowledged write is missing",
                )
            }
            Intent::Unmount => {
                // With the other values of `data.unusable`, a person has asked to order each resync. And a mount hides the logs
                // of a member that has healed meanwhile, which a demotion can leave as one of only two voters.
                let may_need_command = options.on_unusable != OnUnusable::Resync || plan.demoted.is_some();
                require(
                    !plan.is_patient || has_all(&self.acked) && (may_need_command || !took_command),
                    "HealthyMembersServe",
                    "a write is missing or a command was needed, although each volume has returned",
                )
            }
            Intent::Initialize => {
                require(!took_command, "HealthyMembersServe", "initialized members have waited")
            }
            Intent::Chaos | Intent::NewList => Ok(()),
        }
    }

    /// True if the first leader came long after a quorum, or with `needs_all` each voter, had started.
    fn has_waited(&self, world: &World, outcome: &Outcome, needs_all: bool) -> bool {
        let Some((_, elected_at)) = outcome.leader else { return true };

        // A change of the members needs a quorum of the old voters, and one of the new ones.
        let quorum_without = |left: Option<i64>| {
            let voters = world.options.voters as usize - usize::from(left.is_some());
            outcome.early.iter().filter(|(id, _)| Some(*id) != left).nth(voters / 2).map_or(0, |(_, at)| *at)
        };
        let last_start = outcome.early.last().filter(|_| needs_all).map_or(0, |(_, at)| *at);
        let could_elect_at = quorum_without(None).max(quorum_without(self.plan.demoted)).max(last_start);
        elected_at >= could_elect_at + ELECTION_TICKS_MAX * world.options.tick_ms * MS
    }

    /// A command gives up only earlier writes. `later` are those that were acknowledged after the last one.
    pub(super) fn judge_later_writes(
        &self,
        world: &World,
        later: &BTreeSet<String>,
    ) -> Result<(), Violation> {
        let has_all = world.up().iter().all(|id| served(world, *id, later) == *later);
        require(
            has_all || UnobservableFault::in_plan(self.plan).is_some(),
            "DecisionHolds",
            "a member that has returned has undone a later write",
        )
    }

    /// In the end, a member without any loss serves each write that it had. Or it lists a copy that only a person deletes, and
    /// raises an alert. Returns the number of such copies.
    pub(super) fn judge_copies(&self, world: &World) -> Result<u64, Violation> {
        let mut given_up = 0;
        for (id, held) in self.on_whole_disks() {
            // The alerts HistoryKept and WritesCut fire for these directories.
            let has_alert = has_file(world, id, "/kept-") || has_file(world, id, "/cut-");
            for lost in held.difference(&served(world, id, held)) {
                require(world.has_kept(id, lost), "NoSilentLoss", &format!("{id} has no copy of {lost}"))?;
                require(has_alert, "NoSilentLoss", &format!("{id} raises no alert for {lost}"))?;
                given_up += 1;
            }
        }
        Ok(given_up)
    }
}

fn has_file(world: &World, id: i64, part: &str) -> bool {
    world.node(id).disk.paths().iter().any(|path| path.contains(part))
}
