//! The simulated world: members, network, clients, and the loop that handles their events.
//!
//! Everything that happens is an event in one queue; [`World::step`] takes the next. Randomness comes from the seed, one stream a
//! purpose, and nothing reads a clock: the same options give the same run, byte for byte.

mod admin_actions;
mod boot;
mod clients;
mod connections;
mod damage;
mod dns;
mod drive;
mod effects;
mod faults;
mod operator;
mod proxies;
mod session_secret;
mod space;
mod storage;

use zk_core::input::Input;
use zk_core::space::{DiskSpace, Volume};

use self::faults::Step;
pub(crate) use self::operator::reconfig;
use crate::client::SimClient;
use crate::clock::{MS, Nanos, NodeClock};
use crate::disk::SimDisk;
use crate::event::{Event, Repair};
use crate::event_queue::EventQueue;
use crate::history::History;
use crate::net::Network;
use crate::node::Node;
use crate::options::Options;
use crate::oracle::{Oracles, Violation};
use crate::prng::Prng;
use crate::secrets::Secrets;
use crate::storage::{DATA_DIR, INITIALIZE};
use crate::trace::Trace;
use crate::workload::Workload;

/// The world of one run.
pub struct World {
    pub options: Options,
    pub(crate) event_queue: EventQueue<Event>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) net: Network,
    pub(crate) clients: Vec<SimClient>,
    pub(crate) workload: Workload,
    pub oracles: Oracles,
    pub trace: Trace,
    pub history: History,
    /// Lines for a scenario's transcript; none in sweeps.
    pub(crate) transcript: Option<Vec<String>>,
    pub(crate) disk_prng: Prng,
    pub(crate) client_prng: Prng,
    pub(crate) fault_prng: Prng,
    /// Random faults and the workload go on.
    pub(crate) faults_enabled: bool,
    /// Processes that end are started again.
    pub(crate) supervised: bool,
    /// So many of a thousand reads of a purge fail.
    pub(crate) failing_reads: u64,
    /// The first write that has found no space.
    pub(crate) lacks_space: Option<String>,
    pub(crate) counters: Counters,
    /// How long the ensemble took to converge after the faults.
    pub(crate) calmed: Nanos,
    /// Planned faults that wait for a step of the protocol.
    pub(crate) ambush: Option<Step>,
    /// Decides when the durable bytes themselves are read back.
    pub(crate) oracle_prng: Prng,
    /// Packets get lines in the transcript.
    pub(crate) show_packets: bool,
    /// The client through which an operator changes the members.
    pub(crate) operator: Option<usize>,
    /// Decides on the operator's admin actions.
    pub(crate) action_prng: Prng,
    pub(crate) damage_prng: Prng,
    dns: crate::net::Dns,
    secrets: Secrets,
    last_action: u64,
    /// Admin actions that were answered, refusals included.
    pub(crate) answered_actions: u64,
}

/// The counts for the summary of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counters {
    pub boots: u64,
    pub power_cuts: u64,
    pub faults: u64,
    pub snapshots: u64,
    /// Snapshots that a purge has read, and purges that have kept fewer than three.
    pub checked_snapshots: u64,
    pub snapshots_given_up: u64,
    /// Writes that were refused for lack of disk space.
    pub refused_writes: u64,
    pub diffs: u64,
    /// DIFFs for which the leader read its logs.
    pub logged_diffs: u64,
    pub truncs: u64,
    pub snaps: u64,
    /// Loads that applied a part of the log, and loads that had to leave more of it out of the tree.
    pub long_logs: u64,
    pub held_loads: u64,
    pub expired: u64,
    /// Changes of the members that came into force somewhere.
    pub reconfigs: u64,
    /// Admin actions that were done.
    pub admin_actions: u64,
    /// Sessions that a proxy has moved.
    pub moves: u64,
    /// Damaged files; loads that were refused for one; times when several disks were damaged at once.
    pub damages: u64,
    pub refusals: u64,
    /// Members that have completed their logs from those of others.
    pub log_repairs: u64,
    pub outages: u64,
    /// Snapshots that got a wrong tree.
    pub wrong_trees: u64,
    /// Acknowledged writes that the ensemble has given up after a command.
    pub given_up: u64,
    /// Commands that the administrator has taken from a message.
    pub commands: u64,
}

impl std::ops::AddAssign for Counters {
    fn add_assign(&mut self, other: Self) {
        let Self {
            boots,
            power_cuts,
            faults,
            snapshots,
            checked_snapshots,
            snapshots_given_up,
            refused_writes,
            diffs,
            logged_diffs,
            long_logs,
            held_loads,
            truncs,
            snaps,
            expired,
            reconfigs,
            admin_actions,
            moves,
            damages,
            wrong_trees,
            refusals,
            log_repairs,
            outages,
            given_up,
            commands,
        } = other;
        self.boots += boots;
        self.power_cuts += power_cuts;
        self.faults += faults;
        self.snapshots += snapshots;
        self.checked_snapshots += checked_snapshots;
        self.snapshots_given_up += snapshots_given_up;
        self.refused_writes += refused_writes;
        self.diffs += diffs;
        self.logged_diffs += logged_diffs;
        self.long_logs += long_logs;
        self.held_loads += held_loads;
        self.truncs += truncs;
        self.snaps += snaps;
        self.expired += expired;
        self.reconfigs += reconfigs;
        self.admin_actions += admin_actions;
        self.moves += moves;
        self.damages += damages;
        self.wrong_trees += wrong_trees;
        self.refusals += refusals;
        self.log_repairs += log_repairs;
        self.given_up += given_up;
        self.commands += commands;
        self.outages += outages;
    }
}

impl World {
    /// A world in which no process runs yet.
    pub fn new(options: Options, keep_trace: bool) -> Self {
        let seed = options.seed;
        let voters: Vec<i64> = options.machines().filter(|node| options.is_voter(*node)).collect();
        let mut clock_prng = Prng::new(seed, "clock");
        let nodes = options.machines().map(|id| machine(&options, id, &mut clock_prng)).collect();
        let mut net = Network::new(Prng::new(seed, "net"), options.delays);
        net.bytes_a_second = options.slowness.map(|slowness| slowness.bytes_a_second);
        Self {
            event_queue: EventQueue::default(),
            nodes,
            net,
            clients: Vec::new(),
            workload: Workload::new(Prng::new(seed, "workload"), options.keys, options.more),
            oracles: Oracles::new(voters),
            trace: Trace::new(keep_trace),
            history: History::default(),
            transcript: None,
            disk_prng: Prng::new(seed, "disk"),
            client_prng: Prng::new(seed, "clients"),
            fault_prng: Prng::new(seed, "faults"),
            faults_enabled: false,
            supervised: true,
            failing_reads: 0,
            lacks_space: None,
            counters: Counters::default(),
            calmed: 0,
            ambush: None,
            oracle_prng: Prng::new(seed, "oracle"),
            show_packets: false,
            operator: None,
            action_prng: Prng::new(seed, "acts"),
            damage_prng: Prng::new(seed, "damage"),
            dns: crate::net::Dns::Up,
            secrets: Secrets::default(),
            last_action: 0,
            answered_actions: 0,
            options,
        }
    }

    /// True time.
    pub const fn now(&self) -> Nanos {
        self.event_queue.now()
    }

    /// Carries the next event out. False if there is none.
    pub fn step(&mut self) -> bool {
        let Some(event) = self.event_queue.pop() else { return false };
        self.dispatch(event);
        self.settle_network();
        true
    }

    /// Adds the pending events of the network to the event queue.
    pub(crate) fn settle_network(&mut self) {
        for (time, event) in std::mem::take(&mut self.net.due) {
            self.event_queue.at(time, Event::Net(event));
        }
    }

    /// Lets at most `time` pass, or less after a violation. Returns true as soon as `done` is.
    pub(crate) fn pass_until(&mut self, time: Nanos, done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now() + time;
        self.settle_network();
        while !done(self) && self.now() < end && self.oracles.violation().is_none() {
            self.run_until(end.min(self.now() + 10 * MS), |_| false);
        }
        done(self)
    }

    /// Goes on until `time`, a violation, or `done`.
    pub fn run_until(&mut self, time: Nanos, mut done: impl FnMut(&Self) -> bool) {
        while self.oracles.violation().is_none() && !done(self) {
            if self.trace.steps() > self.options.steps_max {
                let text = format!("{} inputs without an end", self.options.steps_max);
                self.oracles.check(Err(Violation::new("StepBound", text)));
                return;
            }
            if self.event_queue.next_time().is_none_or(|next| next > time) {
                self.event_queue.advance_to(time);
                return;
            }
            self.step();
        }
    }

    /// The member with this id.
    ///
    /// # Panics
    /// If there is none: ids are 1 to the number of members.
    pub fn node(&self, id: i64) -> &Node {
        &self.nodes[usize::try_from(id - 1).expect("ids begin with 1")]
    }

    pub(crate) fn node_mut(&mut self, id: i64) -> &mut Node {
        &mut self.nodes[usize::try_from(id - 1).expect("ids begin with 1")]
    }

    /// Adds a line to the trace and, in a scenario, to the transcript.
    pub(crate) fn note(&mut self, text: &str) {
        let now = self.event_queue.now();
        self.trace.note(now, text);
        self.say(text);
    }

    /// Adds a line to a scenario's transcript.
    pub(crate) fn say(&mut self, text: &str) {
        if let Some(lines) = &mut self.transcript {
            lines.push(text.to_owned());
        }
    }

    fn dispatch(&mut self, event: Event) {
        if let Some(until) = self.paused(&event) {
            // A stopped process: everything waits, in its order, until it goes on.
            self.event_queue.at(until, event);
            return;
        }
        match event {
            Event::Tick { node, boot } => self.tick(node, boot),
            Event::Net(event) => self.arrive(event),
            Event::Storage { node, boot } if self.runs(node, boot) => self.storage_done(node),
            Event::Snapshot { node, boot } if self.runs(node, boot) => self.snapshot_written(node),
            Event::Measure { node, boot } if self.runs(node, boot) => {
                self.watch_space(node);
                self.settle(node);
            }
            Event::Check { node, boot, check } if self.runs(node, boot) => self.check_snapshot(node, check),
            Event::History { node, boot, link, read } if self.runs(node, boot) => {
                self.input(node, Input::Link { link, event: read.into() });
            }
            Event::Worked { node, boot, result } if self.runs(node, boot) => {
                self.input(node, Input::Worked(result))
            }
            Event::Free { node, boot } if self.runs(node, boot) => {
                self.take_waiting(node);
                self.settle(node);
            }
            Event::Free { .. }
            | Event::Storage { .. }
            | Event::Snapshot { .. }
            | Event::Measure { .. }
            | Event::Check { .. }
            | Event::History { .. }
            | Event::Worked { .. } => {}
            Event::Boot { node } => self.boot_if_wanted(node),
            Event::Resume { node } => self.resume(node),
            Event::Fault => self.random_fault(),
            Event::Damage => self.random_damage(),
            Event::Operator => self.operator_actions(),
            Event::Action => self.random_action(),
            Event::Ambush { node } => self.ambushed(node),
            Event::Repair(repair) => self.repair(repair),
            Event::Client { client } => self.step_client(client),
            Event::Proxy { client } => self.proxy_ticks(client),
            Event::ToServer { client, connection, bytes } => self.reaches_server(client, connection, bytes),
            Event::ToClient { client, connection, bytes } => self.reaches_client(client, connection, bytes),
        }
    }

    /// Until when the process that `event` is for stands still.
    fn paused(&self, event: &Event) -> Option<Nanos> {
        let node = match event {
            Event::Tick { node, .. }
            | Event::Free { node, .. }
            | Event::Storage { node, .. }
            | Event::Snapshot { node, .. }
            | Event::Measure { node, .. }
            | Event::Check { node, .. }
            | Event::Worked { node, .. }
            | Event::History { node, .. } => *node,
            Event::Net(event) => self.net.target(*event)?,
            Event::ToServer { client, .. } => self.clients.get(*client)?.node,
            _ => return None,
        };
        self.node(node).paused_until
    }

    pub(crate) fn runs(&self, node: i64, boot: u64) -> bool {
        let node = self.node(node);
        node.proc.is_some() && node.boot == boot
    }

    /// The pause ends, unless it is another one that began after a restart.
    fn resume(&mut self, id: i64) {
        let now = self.event_queue.now();
        let node = self.node_mut(id);
        if node.paused_until.is_some_and(|until| until <= now) {
            node.paused_until = None;
        }
    }

    fn repair(&mut self, repair: Repair) {
        let now = self.event_queue.now();
        match repair {
            Repair::Network => self.net.heal(now),
            Repair::Dns => self.repair_dns(),
            Repair::FreeDisk(node) => {
                self.node(node).disk.limit(None);
                self.input(node, Input::Space(Box::new(DiskSpace::on(Volume::UNKNOWN))));
            }
            Repair::QuickDisk(node) => self.node_mut(node).disk_slowness = 1,
            Repair::Unfence(node) => self.unfence(node),
        }
    }

    fn tick(&mut self, id: i64, boot: u64) {
        if !self.runs(id, boot) {
            return;
        }
        let now = self.event_queue.now();
        let node = self.node_mut(id);
        let local = node.clock.at(now);
        let Some(process) = &mut node.proc else { return };
        process.tick_at = None;
        let due = process.busy_until <= now
            && process.peer.next_deadline().is_some_and(|deadline| deadline <= local.mono);
        for (conn, server) in &mut process.conns {
            if server.conn.next_deadline().is_some_and(|deadline| deadline <= local.mono) {
                server.conn.on_tick(local);
                process.waken.insert(*conn);
            }
        }
        if due {
            self.input(id, Input::Tick);
        } else {
            self.settle(id);
        }
    }
}

/// A machine with an empty disk that is marked for a first bootstrap.
fn machine(options: &Options, id: i64, clock_prng: &mut Prng) -> Node {
    let disk = SimDisk::new(Prng::new(options.seed, &format!("disk {id}")));
    disk.make_dirs(DATA_DIR);
    disk.set_volumes(options.volumes);
    // The files of two machines must not have the same identity, or a copy from one to the other would not show.
    (0..100 * id).for_each(|_| disk.copy_files());
    if options.is_member(id) {
        disk.place(INITIALIZE, b"");
    }
    let drift = clock_prng.below(2 * options.drift_ppm + 1) as i64 - options.drift_ppm as i64;
    let offset = if options.drift_ppm == 0 { 0 } else { clock_prng.below(5_000) * MS };
    let skew = drift / 10;
    Node::new(id, disk, NodeClock::new(offset, drift, skew))
}
