//! Random faults: which one strikes next, and when it ends.

use zk_core::input::Input;

use super::World;
use crate::clock::{MS, Nanos};
use crate::disk::{Planned, Tear, Volumes};
use crate::event::{Event, Repair};
use crate::history::Outcome;
use crate::options::FaultKind;

/// Operations of a disk that can be made to fail, apart from syncs.
const FAILING: [&str; 6] = ["write", "create", "rename", "resize", "allocate", "remove"];
/// Operations in front of which the power may go.
const CUTTABLE: [&str; 7] = ["write", "create", "rename", "resize", "remove", "sync", "syncdir"];

/// A step of the protocol that a planned fault can wait for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    RoleChanged,
    EpochAccepted,
    EpochCurrent,
    Synchronizing,
    Serving,
    SnapshotStarted,
    Configured,
}

/// The last one only where members change.
const STEPS: [Step; 7] = [
    Step::RoleChanged,
    Step::EpochAccepted,
    Step::EpochCurrent,
    Step::Synchronizing,
    Step::Serving,
    Step::SnapshotStarted,
    Step::Configured,
];

const GROWTH: u64 = 16;

impl World {
    /// Begins the phase with faults.
    pub fn begin_faults(&mut self) {
        self.faults_enabled = true;
        self.next_fault();
        if self.options.rules.reconfig_enabled {
            self.next_reconfig();
        }
        self.next_action();
        self.next_damage();
    }

    /// Every fault ends, and everything that is down starts.
    pub fn calm(&mut self) {
        let now = self.event_queue.now();
        self.faults_enabled = false;
        self.ambush = None;
        self.net.heal(now);
        self.damage_many();
        for id in self.options.machines() {
            // Retained data can leave a small volume no room for more znodes, and a person then grows it.
            let grown = self.options.volumes.map(|volumes| Volumes::nominal(GROWTH * volumes.data));
            let node = self.node_mut(id);
            node.disk.set_volumes(grown);
            node.disk.limit(None);
            node.disk.clear_plan();
            node.disk_slowness = 1;
            node.stopped = false;
            if let Some(until) = node.paused_until {
                self.event_queue.at(until, Event::Resume { node: id });
            }
            self.event_queue.after(MS, Event::Boot { node: id });
            self.event_queue.after(2 * MS, Event::Repair(Repair::Unfence(id)));
        }
    }

    fn next_fault(&mut self) {
        let mean = self.options.fault_every / MS;
        let delay = self.fault_prng.between(mean / 4, 2 * mean) * MS;
        self.event_queue.after(delay, Event::Fault);
    }

    pub(super) fn random_fault(&mut self) {
        if !self.faults_enabled {
            return;
        }
        let total: u64 = self.options.faults.iter().map(|(_, weight)| weight).sum();
        let mut drawn = self.fault_prng.below(total);
        let chosen = self.options.faults.iter().find(|(_, weight)| {
            let hit = drawn < *weight;
            drawn = drawn.saturating_sub(*weight);
            hit
        });
        if let Some((kind, _)) = chosen.copied() {
            self.counters.faults += 1;
            self.strike(kind);
        }
        self.next_fault();
    }

    fn strike(&mut self, kind: FaultKind) {
        let node = self.any_member();
        self.note(&format!("fault {kind:?} {node}"));
        self.strike_at(kind, node);
    }

    fn strike_at(&mut self, kind: FaultKind, node: i64) {
        match kind {
            FaultKind::Kill => self.kill(node, 0),
            FaultKind::PowerCut => {
                let (silence, tear) = (self.silence(), self.tear());
                self.power_cut(node, silence, tear);
            }
            FaultKind::PowerCutInOperation => self.plan_power_cut(node),
            FaultKind::Blackout => {
                for node in self.options.machines() {
                    let tear = self.tear();
                    self.power_cut(node, 0, tear);
                }
            }
            FaultKind::Pause => self.pause(node),
            FaultKind::Freeze => {
                let until = self.event_queue.now() + self.fault_prng.between(200, 4_000) * MS;
                // Members that do not serve yet count all time.
                if self
                    .options
                    .machines()
                    .all(|id| self.peer_status(id).is_some_and(|peer_status| peer_status.serving))
                {
                    self.options.machines().for_each(|id| self.pause_until(id, until));
                }
            }
            FaultKind::Partition => self.partition(),
            FaultKind::OneWay => self.one_way(node),
            FaultKind::BreakLink => self.break_some_link(),
            FaultKind::Drain => self.input(node, Input::Drain),
            FaultKind::DiskFull => self.fill_disk(node),
            FaultKind::IoError => self.plan_failure(node),
            FaultKind::FsyncError => {
                let after = self.fault_prng.below(6);
                let disk = &self.node(node).disk;
                disk.plan(Planned::Fail { what: "sync".to_owned(), path: String::new(), after });
            }
            FaultKind::SlowDisk => self.slow_disk(node),
            FaultKind::Wipe => self.wipe_one(node),
            FaultKind::IsolateLeader => self.isolate_leader(),
            FaultKind::Ambush => {
                let known = if self.options.rules.reconfig_enabled { STEPS.len() } else { STEPS.len() - 1 };
                let step = *self.fault_prng.pick(&STEPS[..known]).unwrap_or(&Step::Synchronizing);
                self.ambush = Some(step);
            }
            FaultKind::BreakClient => {
                if let Some(client) = self.any_client() {
                    match self.fault_prng.below(600) {
                        late @ ..300 => self.client_abandons(client, late * MS),
                        _ => self.client_hangs_up(client),
                    }
                }
            }
            FaultKind::StallClient => self.stall_client(),
            FaultKind::Dns => self.break_dns(),
            FaultKind::Shed => self.shed(node),
        }
    }

    /// True if this member was established as a leader, and does not know of an end.
    pub(super) fn leads(&self, id: i64) -> bool {
        self.node(id).proc.as_ref().is_some_and(|process| process.leading.is_some())
    }

    fn isolate_leader(&mut self) {
        let Some(leader) = self.options.machines().find(|id| self.leads(*id)) else { return };
        // If only the followers see their links reset, the leader goes on beside its successor.
        let deposed = self.fault_prng.chance(400);
        for other in self.options.machines().filter(|other| *other != leader) {
            self.net.block(other, leader);
            if deposed {
                self.break_links(leader, other);
            } else {
                self.net.block(leader, other);
            }
        }
        let delay = self.fault_prng.between(30, 1_500) * MS;
        self.event_queue.after(delay, Event::Repair(Repair::Network));
        if self.fault_prng.chance(500) {
            let delay = self.fault_prng.below(delay / MS) * MS;
            self.event_queue.after(delay, Event::Ambush { node: leader });
        }
    }

    /// `id` has taken a step, perhaps with `peer`. A planned fault may wait for that.
    pub(super) fn step_taken(&mut self, step: Step, id: i64, peer: Option<i64>) {
        if self.ambush != Some(step) || !self.faults_enabled {
            return;
        }
        self.ambush = None;
        let node = peer.filter(|_| self.fault_prng.chance(500)).unwrap_or(id);
        let delay =
            self.fault_prng.below(4 * (self.options.delays.most + self.options.disk_most) / MS + 1) * MS;
        self.event_queue.after(delay, Event::Ambush { node });
    }

    pub(super) fn ambushed(&mut self, node: i64) {
        if !self.faults_enabled {
            return;
        }
        let kind = *self
            .fault_prng
            .pick(&[
                FaultKind::PowerCut,
                FaultKind::PowerCut,
                FaultKind::Kill,
                FaultKind::BreakLink,
                FaultKind::Pause,
            ])
            .unwrap_or(&FaultKind::PowerCut);
        self.note(&format!("ambush {kind:?} {node}"));
        self.strike_at(kind, node);
    }

    fn any_member(&mut self) -> i64 {
        self.fault_prng.between(1, self.nodes.len() as u64) as i64
    }

    fn any_client(&mut self) -> Option<usize> {
        let count = self.clients.len() as u64;
        (count > 0).then(|| self.fault_prng.below(count) as usize)
    }

    /// How long the others take to notice: a machine without power sends no RST.
    fn silence(&mut self) -> Nanos {
        if self.fault_prng.chance(500) { 0 } else { self.fault_prng.between(10, 2_000) * MS }
    }

    fn tear(&mut self) -> Tear {
        if self.fault_prng.chance(300) { Tear::Lose } else { Tear::Sectors(self.options.sector) }
    }

    fn plan_power_cut(&mut self, node: i64) {
        let what = (*self.fault_prng.pick(&CUTTABLE).unwrap_or(&"write")).to_owned();
        let after = self.fault_prng.below(8);
        self.node(node).disk.plan(Planned::PowerCut { what, path: String::new(), after });
    }

    fn plan_failure(&mut self, node: i64) {
        let what = (*self.fault_prng.pick(&FAILING).unwrap_or(&"write")).to_owned();
        let after = self.fault_prng.below(8);
        self.node(node).disk.plan(Planned::Fail { what, path: String::new(), after });
    }

    fn pause(&mut self, id: i64) {
        let until = self.event_queue.now() + self.fault_prng.between(20, 2_500) * MS;
        self.pause_until(id, until);
    }

    /// The process of `id` stands still until `until`.
    pub(crate) fn pause_until(&mut self, id: i64, until: Nanos) {
        let node = self.node_mut(id);
        if node.is_up() && node.paused_until.is_none() {
            node.paused_until = Some(until);
            self.event_queue.at(until, Event::Resume { node: id });
        }
    }

    fn partition(&mut self) {
        let sides: Vec<(i64, bool)> = self
            .options
            .machines()
            .collect::<Vec<_>>()
            .into_iter()
            .map(|node| (node, self.fault_prng.chance(500)))
            .collect();
        for (one, side) in &sides {
            for (other, _) in sides.iter().filter(|(_, there)| there != side) {
                self.net.block(*one, *other);
            }
        }
        self.heal_later();
    }

    fn one_way(&mut self, from: i64) {
        let to = self.any_member();
        if from != to {
            self.net.block(from, to);
            self.heal_later();
        }
    }

    fn heal_later(&mut self) {
        let delay = self.fault_prng.between(50, 3_000) * MS;
        self.event_queue.after(delay, Event::Repair(Repair::Network));
    }

    /// Breaks every link that stands between two members.
    pub(crate) fn break_links(&mut self, one: i64, other: i64) -> usize {
        let now = self.event_queue.now();
        let links: Vec<u64> = self
            .net
            .open_links()
            .into_iter()
            .filter(|(_, a, b)| (*a, *b) == (one, other) || (*a, *b) == (other, one))
            .map(|(link, ..)| link)
            .collect();
        for link in &links {
            self.net.break_link(now, *link);
        }
        links.len()
    }

    fn break_some_link(&mut self) {
        let now = self.event_queue.now();
        if let Some((link, ..)) = self.fault_prng.pick(&self.net.open_links()) {
            self.net.break_link(now, *link);
        }
    }

    fn fill_disk(&mut self, node: i64) {
        let headroom = self.fault_prng.below(1_500) as usize;
        let delay = self.fault_prng.between(100, 4_000) * MS;
        let disk = &self.node(node).disk;
        disk.limit(Some(disk.used() + headroom));
        self.event_queue.after(delay, Event::Repair(Repair::FreeDisk(node)));
        // Half of the time the member is told in time.
        if delay.is_multiple_of(2 * MS) {
            self.report_space(node);
            self.settle(node);
        }
    }

    fn slow_disk(&mut self, node: i64) {
        self.node_mut(node).disk_slowness = self.fault_prng.between(5, 60);
        let delay = self.fault_prng.between(200, 3_000) * MS;
        self.event_queue.after(delay, Event::Repair(Repair::QuickDisk(node)));
    }

    fn wipe_one(&mut self, node: i64) {
        if self.may_lose_a_copy() {
            self.kill(node, 0);
            self.wipe(node);
        }
    }

    /// One member at a time loses its data: the next only after the last one has everything again.
    pub(super) fn may_lose_a_copy(&self) -> bool {
        let votes = |other: i64| self.options.rules.reconfig_enabled || self.options.is_voter(other);
        let unsynced =
            self.nodes.iter().any(|other| (other.lacks_data() || other.may_resync) && votes(other.id));
        // A lone voter that loses its disk has lost the history: nothing could be asserted.
        let few = self.oracles.committed.fewest_voters() < 3;
        // A joining member may have no data yet. It counts as a lost copy until it takes part.
        // A request that the operator has abandoned may still wait at a leader that stands still.
        let last = self.history.operations().iter().rfind(|asked| Some(asked.client) == self.operator);
        let asked = last.is_some_and(|asked| !matches!(asked.outcome, Outcome::Answered { .. }));
        let changing = asked || self.oracles.committed.is_changing();
        let new = self.oracles.committed.voters().iter().any(|voter| !self.node(*voter).has_served);
        !(unsynced || few || changing || new || self.oracles.committed.last() == zk_jute::Zxid::ZERO)
    }

    fn stall_client(&mut self) {
        let now = self.event_queue.now();
        let factor = self.fault_prng.between(5, 25);
        if let Some(client) = self.any_client() {
            let client = &mut self.clients[client];
            client.stalled_until = now + client.timeout_ms as u64 * MS * factor / 10;
        }
    }
}
