//! What an operator asks of members, in scenarios and at random.

use zk_core::acts::{Act, ActId, Done, Refusal};
use zk_core::input::Input;
use zk_jute::ServerId;

use super::World;
use crate::clock::MS;
use crate::event::{Event, Repair};
use crate::node::Node;
use crate::options::ActKind;
use crate::storage::{FENCED, RESYNC};

impl World {
    /// Asks a running member for something; the answer comes to [`World::acted`].
    pub(crate) fn ask(&mut self, id: i64, act: Act) {
        if !self.node(id).is_up() {
            return;
        }
        self.node_mut(id).vouched_for = matches!(act, Act::InitializeBeside(_));
        self.node_mut(id).may_resync |= matches!(act, Act::Resync { .. });
        self.last_act += 1;
        self.input(id, Input::Act { id: ActId(self.last_act), act });
    }

    pub(super) fn acted(&mut self, id: i64, result: Result<Done, Refusal>) {
        self.answered_acts += 1;
        // The refusal of a second act says nothing about the one that is under way.
        self.node_mut(id).may_resync &= matches!(result, Err(Refusal::Busy));
        self.counters.acts += u64::from(result.is_ok());
        match &result {
            Ok(Done::Fenced) => {
                self.oracles.fences.raised(id);
                // On a slow disk the act may be done only after the faults have ended.
                if self.supervised && !self.troubled {
                    self.agenda.after(MS, Event::Repair(Repair::Unfence(id)));
                }
            }
            // The fenced data moves into the quarantine.
            Ok(Done::Resyncing) => {
                self.oracles.fences.lifted(id);
                self.node_mut(id).wiped = true;
            }
            // A person has declared its data lost. The second request gives the vote.
            Ok(Done::GaveUp) => {
                self.oracles.fences.lifted(id);
                self.oracles.wiped(id);
                self.node_mut(id).vouched_for = false;
            }
            Err(_) => self.node_mut(id).vouched_for = false,
            _ => {}
        }
        self.note(&match result {
            Ok(done) => format!("{id} act done: {done:?}"),
            Err(refusal) => format!("{id} act refused: {refusal}"),
        });
    }

    /// A new process finds the fence that an earlier one was given.
    pub(super) fn finds_its_fence(&mut self, id: i64) {
        let disk = &self.node(id).disk;
        if disk.has(FENCED) && !disk.has(RESYNC) {
            self.oracles.fences.raised(id);
            // A fence that was refused because of a stop may be on the disk nevertheless, and no client waits for its
            // answer now.
            if self.supervised && !self.troubled {
                self.agenda.after(MS, Event::Repair(Repair::Unfence(id)));
            }
        } else {
            self.oracles.fences.lifted(id);
        }
    }

    /// The next random act of an operator, unless this run has none.
    pub(super) fn next_act(&mut self) {
        if !self.options.acts.is_empty() {
            let mean = self.options.act_every / MS;
            let delay = self.act_prng.between(mean / 4, 2 * mean) * MS;
            self.agenda.after(delay, Event::Act);
        }
    }

    pub(super) fn random_act(&mut self) {
        if !self.troubled {
            return;
        }
        let id = self.act_prng.between(1, self.nodes.len() as u64) as i64;
        if let Some(kind) = self.act_prng.pick(&self.options.acts).copied() {
            self.note(&format!("act {kind:?} {id}"));
            match kind {
                ActKind::Fence => {
                    self.ask(id, Act::Fence { reason: "a whim".into() });
                    let delay = self.act_prng.between(50, 3_000) * MS;
                    self.agenda.after(delay, Event::Repair(Repair::Unfence(id)));
                }
                ActKind::Initialize => self.ask(id, Act::Initialize { without: Vec::new() }),
                ActKind::Resign if self.options.keeper => self.ask(id, Act::Lead),
                ActKind::Resign => {
                    let successor = self.act_prng.chance(500).then(|| self.act_prng.between(1, 3) as i64);
                    let leader = self.options.machines().find(|id| self.leads(*id)).unwrap_or(id);
                    self.ask(leader, Act::Resign { successor: successor.map(ServerId) });
                }
                // A member without history has no vote. So none resyncs while another has lost its data.
                ActKind::Resync if self.nodes.iter().any(Node::lacks_data) => {}
                ActKind::Resync => self.ask(id, Act::Resync { reason: "a whim".into() }),
            }
        }
        self.next_act();
    }

    /// Repeats the act until a process takes it: one that is down or busy with another act takes it later.
    pub(super) fn unfence(&mut self, id: i64) {
        // A member that drains gives up the act, and may still write its mark.
        let fenced = self.facts(id).is_none_or(|facts| facts.fence.is_some() || facts.draining);
        if fenced || self.node(id).disk.has(FENCED) {
            self.ask(id, Act::Unfence);
            self.agenda.after(100 * MS, Event::Repair(Repair::Unfence(id)));
        }
    }
}
