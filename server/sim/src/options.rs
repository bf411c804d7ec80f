//! What one run is made of, all of it drawn from the seed ("swarm": each run turns different faults on and off, because a run with
//! every fault at once hides what a few of them do together).

use zk_core::config::{EpochSpan, MemoryBudget, OnUnusable, Rules, Timing};
use zk_core::intake::IntakeLimits;

use crate::clock::{MS, Nanos};
use crate::disk::Volumes;
use crate::net::Delays;
use crate::prng::Prng;

/// One kind of fault.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FaultKind {
    /// The process ends at once; the page cache survives.
    Kill,
    /// The machine loses power; what was not synced is lost or torn.
    PowerCut,
    /// The power goes in the middle of a later disk operation.
    PowerCutInOperation,
    /// The whole ensemble loses power at once.
    Blackout,
    /// The process stands still for a while.
    Pause,
    /// All processes stand still together. It is the only fault of its runs, so nothing may come of it.
    Freeze,
    /// The members split into two sides.
    Partition,
    /// One direction between two members stalls.
    OneWay,
    /// One link breaks.
    BreakLink,
    /// An operator stops a member in good order.
    Drain,
    /// The disk fills up, and has free space again later.
    DiskFull,
    /// One later disk operation fails.
    IoError,
    /// One later fsync fails.
    FsyncError,
    /// The disk becomes slow for a while.
    SlowDisk,
    /// An operator empties the directory of one member, which must resync.
    Wipe,
    /// The leader is cut off from all others, and may lose power before that ends, with proposals that no other
    /// member has.
    IsolateLeader,
    /// A fault at a member right after the next step of some kind (a sync, an epoch, a role): where upstream's faults live.
    Ambush,
    /// A client loses its connection.
    BreakClient,
    /// A client stands still past its session's timeout.
    StallClient,
    /// The name servers are slow or down, or give old answers, for a while.
    Dns,
    /// An administrator sends a client away, as `rebalance` does.
    Shed,
}

/// Links and processors whose speed has a limit.
#[derive(Clone, Copy, Debug)]
pub struct Slowness {
    /// Of each link, in each direction.
    pub bytes_a_second: u64,
    /// The time of the core for one node of a transaction.
    pub node_time: Nanos,
}

/// Something that an operator may ask of a member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ActionKind {
    /// Stay out of the ensemble for a while.
    Fence,
    /// Begin with an empty history. No member may do so here, and one that has lost its history must refuse.
    Initialize,
    /// Give up leading.
    Resign,
    /// Quarantine the data, and take a leader's.
    Resync,
}

/// Every kind, in the order in which a seed decides on them.
pub const ACTION_KINDS: [ActionKind; 4] =
    [ActionKind::Fence, ActionKind::Initialize, ActionKind::Resign, ActionKind::Resync];

/// The kinds that a seed combines, in the order in which it decides on them.
pub const FAULT_KINDS: [FaultKind; 18] = [
    FaultKind::Kill,
    FaultKind::PowerCut,
    FaultKind::PowerCutInOperation,
    FaultKind::Blackout,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::OneWay,
    FaultKind::BreakLink,
    FaultKind::Drain,
    FaultKind::DiskFull,
    FaultKind::IoError,
    FaultKind::FsyncError,
    FaultKind::SlowDisk,
    FaultKind::Wipe,
    FaultKind::IsolateLeader,
    FaultKind::Ambush,
    FaultKind::BreakClient,
    FaultKind::StallClient,
];

/// One run.
#[derive(Clone, Debug)]
pub struct Options {
    pub seed: u64,
    /// 1 to 7.
    pub voters: u64,
    /// 0 to 2.
    pub observers: u64,
    /// Machines that are no members at first; with [`Rules::reconfig_enabled`] an operator may add them.
    pub spares: u64,
    /// A server without election and quorum; one voter only.
    pub standalone: bool,
    /// Followers serve observers.
    pub observer_master: bool,
    pub on_unusable: OnUnusable,
    /// `db.autocreate`. Without it, only the marker of the first bootstrap lets an empty directory vote.
    pub autocreate: bool,
    /// The logs have a directory of their own. Only [`crate::admin`] sets it.
    pub split: bool,
    pub finalize_ms: u64,
    /// Disks damage files that were durable.
    pub damage: bool,
    /// Most of that damage is a snapshot with a wrong tree and valid checksums.
    pub wrong_trees: bool,
    /// That damage strikes the logs of all voters at once.
    pub all_logs: bool,
    /// As a Java server, this machine neither compares trees nor takes part in log repairs.
    pub java_like: Option<i64>,
    pub tick_ms: u64,
    pub init_limit: u64,
    pub sync_limit: u64,
    pub timing: Timing,
    pub hold_connections: bool,
    /// Small, so that snapshots, DIFF, TRUNC and SNAP all occur within a short run.
    pub snap_count: u64,
    pub commit_log_count: usize,
    /// Part of a snapshot that learners get from the logs instead; much more than upstream's, for snapshots are small here.
    pub log_sync_factor: f64,
    /// A learner writes a snapshot while it arrives, and does not encode its tree again.
    pub streams_snapshots: bool,
    /// Synchronizations of one kind from which on an observer waits.
    pub concurrent_syncs: usize,
    /// Old snapshots and logs are removed after each new snapshot.
    pub purge: bool,
    /// The volumes of each member, if they are so small that the space decides about snapshots and purges.
    pub volumes: Option<Volumes>,
    /// The run is one of [`crate::filling`].
    pub fills_volumes: bool,
    /// `preAllocSize` in bytes.
    pub prealloc: u64,
    pub delays: Delays,
    /// Latency of one disk batch; nanoseconds.
    pub disk_least: Nanos,
    pub disk_most: Nanos,
    /// Transactions that the storage takes into one fsync.
    pub batch_max: usize,
    pub clients: usize,
    /// Paths that the clients share.
    pub keys: u64,
    /// Mean time between two requests of one client; nanoseconds.
    pub think: Nanos,
    pub session_timeout_ms: i32,
    /// Faults that may happen, each with its weight.
    pub faults: Vec<(FaultKind, u64)>,
    /// Mean time between two faults; nanoseconds.
    pub fault_every: Nanos,
    /// Admin actions that an operator may ask for.
    pub admin_actions: Vec<ActionKind>,
    /// Mean time between two of them; nanoseconds.
    pub action_every: Nanos,
    /// Sector size of torn writes.
    pub sector: usize,
    /// Clocks run wrong by up to this much.
    pub drift_ppm: u64,
    /// Length of the phase with faults; nanoseconds.
    pub safety: Nanos,
    /// Limit of the phase in which the ensemble must recover; nanoseconds.
    pub liveness: Nanos,
    /// Inputs of peers after which a run is stuck in a loop.
    pub steps_max: u64,
    /// Clients use every kind of node: containers, times to live, ACLs, persistent watches.
    pub more: bool,
    /// Parts in which a snapshot travels before its end, and the time between two.
    pub snapshot_parts: (u64, Nanos),
    /// Transactions of an epoch.
    pub epoch_span: EpochSpan,
    /// How much input members accept while earlier work is pending.
    pub intake: IntakeLimits,
    /// Bytes of the log that a load leaves out of the tree.
    pub replay_bytes: usize,
    /// The data soon fills the memory, and the buffers are tiny.
    pub little_memory: bool,
    /// Clients reach the members through a proxy.
    pub proxied: bool,
    /// Clients ask for the extensions of ClickHouse Keeper, and use them.
    pub keeper: bool,
    /// The machine that runs with `keeper.extensions=false`.
    pub plain_member: Option<i64>,
    /// The members have the generated secret for the passwords of sessions.
    pub session_secret: bool,
    /// Some clients send large values then, and have large sessions.
    pub slowness: Option<Slowness>,
    /// The slowness is the only fault, so no role and no connection may end.
    pub only_busy: bool,
    /// False is a fault: the heartbeat link of a learner never opens.
    pub heartbeat_links: bool,
    pub leader_serves: bool,
    pub rules: Rules,
}

/// Draws `initLimit` or `syncLimit` from values that public configurations have. ClickHouse's manual has 300 and 10, and
/// an earlier one had an `initLimit` of 30,000.
pub(crate) fn draw_limit(prng: &mut Prng) -> u64 {
    *prng.pick(&[5, 5, 10, 10, 20, 60, 300, 2_000, 30_000]).unwrap_or(&10)
}

/// The numbers of voters and observers, whether the run has no faults, and whether its server is standalone.
fn choose_ensemble(prng: &mut Prng) -> (u64, u64, bool, bool) {
    let voters = *prng.pick(&[1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 7]).unwrap_or(&3);
    let observers = *prng.pick(&[0, 0, 1, 1, 2]).unwrap_or(&0);
    (voters, observers, prng.chance(30), voters + observers == 1 && prng.chance(500))
}

/// These seeds have no other damage, so they displace none.
const fn damages_all_logs(seed: u64) -> bool {
    matches!(seed % 30, 11 | 16 | 18)
}

impl Options {
    /// The options for `seed`.
    pub fn swarm(seed: u64) -> Self {
        let mut prng = Prng::new(seed, "options");
        let (voters, observers, calm, standalone) = choose_ensemble(&mut prng);
        let max_buffer = if prng.chance(200) { 700 } else { zk_jute::consts::JUTE_MAX_BUFFER };
        let (least, disk_least) = (prng.between(MS / 10, 2 * MS), prng.between(MS / 10, 4 * MS));
        let (spares, mut rules) = members_change(seed, standalone, max_buffer);
        let (admin_actions, action_every) = choose_actions(seed, calm);
        let ((volume, prealloc), (sync_limit, timing)) = (choose_space(seed), choose_timing(seed));
        Self {
            seed,
            voters,
            observers,
            spares,
            standalone,
            observer_master: prng.chance(700),
            on_unusable: OnUnusable::Resync,
            autocreate: false,
            split: false,
            finalize_ms: 50,
            damage: (seed % 5 == 2 || damages_all_logs(seed)) && voters >= 3 && !calm,
            wrong_trees: seed % 10 == 7,
            all_logs: damages_all_logs(seed),
            java_like: (seed % 30 == 22 && !standalone).then_some(1 + (seed / 30 % voters) as i64),
            tick_ms: 100,
            init_limit: 10,
            sync_limit,
            timing,
            hold_connections: Prng::new(seed, "holds").chance(850),
            snap_count: *prng.pick(&[6, 12, 30, 100]).unwrap_or(&30),
            commit_log_count: *prng.pick(&[1, 3, 10, 50, 500]).unwrap_or(&10) as usize,
            streams_snapshots: Prng::new(seed, "streams").chance(600),
            log_sync_factor: if Prng::new(seed, "logs").chance(500) { 3.0 } else { -1.0 },
            concurrent_syncs: if Prng::new(seed, "syncs").chance(300) { 1 } else { 10 },
            purge: prng.chance(700),
            volumes: volume.map(Volumes::nominal),
            fills_volumes: false,
            prealloc,
            delays: Delays { least, most: least + prng.between(0, 10 * MS) },
            disk_least,
            disk_most: disk_least + prng.between(0, 20 * MS),
            batch_max: prng.between(1, 16) as usize,
            clients: prng.between(1, 4) as usize,
            keys: prng.between(2, 6),
            think: prng.between(10, 100) * MS,
            session_timeout_ms: *prng.pick(&[300, 600, 1500]).unwrap_or(&600),
            faults: if calm { choose_freezes(seed) } else { choose_faults(&mut prng, voters) },
            fault_every: prng.between(100, 600) * MS,
            admin_actions,
            action_every,
            sector: *prng.pick(&[1, 16, 512]).unwrap_or(&512) as usize,
            drift_ppm: *prng.pick(&[0, 0, 1_000, 50_000]).unwrap_or(&0),
            safety: prng.between(1_500, 6_000) * MS,
            liveness: recovery_limit(voters + observers + spares),
            steps_max: 400_000,
            more: choose_more(seed, &mut rules),
            snapshot_parts: choose_snapshot_parts(seed),
            epoch_span: choose_epoch_span(seed),
            intake: choose_intake(seed),
            replay_bytes: choose_replay_bytes(seed),
            little_memory: seed % 16 == 1,
            proxied: seed % 8 == 7 || seed % 64 == 49,
            keeper: seed % 7 == 3,
            plain_member: (seed % 21 == 3 && !standalone).then_some(1 + (seed / 21 % voters) as i64),
            session_secret: seed % 4 == 3,
            slowness: None,
            only_busy: false,
            heartbeat_links: true,
            leader_serves: true,
            rules,
        }
        .completed(calm)
    }

    /// Adds what depends on the faults.
    fn completed(mut self, calm: bool) -> Self {
        if self.proxied && !calm {
            self.faults.extend([(FaultKind::Drain, 5), (FaultKind::Shed, 3)]);
        }
        // Without a fault no client may leave its member, also if a slow disk and a small intake delay its requests.
        if calm || self.faults.is_empty() {
            self.session_timeout_ms = 1500;
        }
        self.damage &= !self.faults.is_empty();

        // The time for the recovery stays the same, so no wait in it may depend on these limits.
        let mut prng = Prng::new(self.seed, "limits");
        if prng.chance(300) {
            self.init_limit = self.init_limit.max(draw_limit(&mut prng));
            self.sync_limit = self.sync_limit.max(draw_limit(&mut prng));
        }
        self.slowed()
    }

    /// Makes one run in ten slow, with the limits that fit its load.
    fn slowed(mut self) -> Self {
        self.heartbeat_links = Prng::new(self.seed, "heartbeat links").chance(950);
        if self.seed % 10 != 4 {
            return self;
        }
        self.slowness = Some(Slowness { bytes_a_second: 100_000, node_time: 2 * MS });
        self.only_busy = self.seed % 20 == 14;
        self.faults.push((FaultKind::Dns, 2));
        (self.rules.max_buffer, self.rules.step_nodes) = (Rules::default().max_buffer, 5);
        (self.session_timeout_ms, self.snap_count, self.liveness) = (1_500, 100, 2 * self.liveness);
        if self.only_busy {
            (self.faults, self.admin_actions) = (vec![(FaultKind::Dns, 1)], Vec::new());
            (self.rules.reconfig_enabled, self.spares, self.epoch_span) = (false, 0, EpochSpan::default());
            (self.clients, self.heartbeat_links) = (self.clients.max(3), true);
        }
        self
    }

    /// The requests that a client sends at once. One run in seven has deep pipelines, as ClickHouse does.
    pub const fn burst(&self) -> usize {
        if self.seed % 7 == 4 { 6 } else { 1 }
    }

    /// The requests that a client sends without waiting for an answer.
    pub const fn pipeline(&self) -> usize {
        3 * self.burst()
    }

    /// Ids of all machines: voters first, then observers, then those that are no members yet.
    pub fn machines(&self) -> impl Iterator<Item = i64> + use<> {
        1..=(self.voters + self.observers + self.spares) as i64
    }

    /// The budget of `node`. With little memory, members have capacity for five to nine znodes beside their sessions.
    pub fn memory(&self, node: i64) -> MemoryBudget {
        // Every second member remembers so few changes that it has to refuse some moves.
        let recent_changes = if self.proxied && node % 2 == 0 { 200 } else { 1 << 20 };
        let budget = MemoryBudget { recent_changes, ..MemoryBudget::default() };
        if !self.little_memory {
            return budget;
        }
        let data = 8_000 + 1_200 * ((self.seed / 16 + node as u64) % 3) as usize;
        MemoryBudget { data, window: 3_000, tree_snapshot: 2_000, ..budget }
    }

    /// True if each write of an older connection of a session comes before the answer to a newer connection's handshake.
    /// The leader takes the observers of an observer master for that follower.
    pub const fn orders_connections(&self) -> bool {
        let relayed = self.observer_master && (self.observers > 0 || self.rules.reconfig_enabled);
        self.hold_connections && !self.standalone && !relayed
    }

    /// True if `node` votes at first.
    pub const fn is_voter(&self, node: i64) -> bool {
        node <= self.voters as i64
    }

    /// True if `node` is a member at first.
    pub const fn is_member(&self, node: i64) -> bool {
        node <= (self.voters + self.observers) as i64
    }
}

/// In half of the runs an operator changes the members. A separate generator decides, so the other runs do not change.
fn members_change(seed: u64, standalone: bool, max_buffer: usize) -> (u64, Rules) {
    let mut prng = Prng::new(seed, "members");
    let step_nodes = if seed % 11 == 5 { 1 } else { Rules::default().step_nodes };
    let rules = Rules { max_buffer, step_nodes, ..Rules::default() };
    if standalone || prng.chance(500) {
        return (0, rules);
    }
    let rules = Rules { reconfig_enabled: true, standalone_enabled: false, skip_acl: true, ..rules };
    (prng.below(3), rules)
}

/// One run in four has sessions that their member keeps to itself; a standalone server has none all the same.
fn choose_local_sessions(seed: u64, rules: &mut Rules) {
    let mut prng = Prng::new(seed, "local sessions");
    rules.local_sessions = prng.chance(250);
    rules.local_sessions_upgrading = prng.chance(850);
}

/// In one run of three, clients use every kind of node, and those that end by themselves do so within the run.
fn choose_more(seed: u64, rules: &mut Rules) -> bool {
    choose_local_sessions(seed, rules);
    let more = Prng::new(seed, "kinds of nodes").chance(333);
    if more {
        rules.extended_types = true;
        rules.container_check_ms = 150;
        rules.container_max_per_minute = 60_000;
    }
    more
}

/// In half of the runs, members are as much quicker than syncLimit as the delays of network and disks allow.
/// In one of eight, they are more patient than the sessions, which only the leases protect then.
fn choose_timing(seed: u64) -> (u64, Timing) {
    match Prng::new(seed, "timing").below(8) {
        0..4 => (5, Timing { heartbeat_ms: 30, silence_ms: 180 }),
        4 => (12, Timing { heartbeat_ms: 30, silence_ms: 1_200 }),
        _ => (5, Timing::of(100, 5)),
    }
}

fn choose_freezes(seed: u64) -> Vec<(FaultKind, u64)> {
    if Prng::new(seed, "freezes").chance(400) { vec![(FaultKind::Freeze, 1)] } else { Vec::new() }
}

/// One run in sixteen has small volumes. Another has so much padding that closed logs give it back.
const fn choose_space(seed: u64) -> (Option<u64>, u64) {
    match seed % 16 {
        9 => (Some(32 << 10), 0),
        10 => (None, 12 << 10),
        _ => (None, 4096),
    }
}

/// In one run of eight, a snapshot takes longer than `initLimit`.
fn choose_snapshot_parts(seed: u64) -> (u64, Nanos) {
    if Prng::new(seed, "image").chance(125) { (6, 250 * MS) } else { (0, 0) }
}

/// A leader may send one slow snapshot at a time, and a learner that has waited too long backs off for a second.
fn recovery_limit(members: u64) -> Nanos {
    (2_000 * members).max(8_000) * MS
}

/// In one run of four, epochs end after some dozens of transactions.
fn choose_epoch_span(seed: u64) -> EpochSpan {
    let mut prng = Prng::new(seed, "epochs");
    if prng.chance(750) {
        return EpochSpan::default();
    }
    let resign_after = prng.between(20, 60) as u32;
    EpochSpan { resign_after, last: resign_after + 60 }
}

/// In one run of four, members take in so little that clients have to wait for each other.
fn choose_intake(seed: u64) -> IntakeLimits {
    let mut prng = Prng::new(seed, "intake");
    if prng.chance(750) {
        return IntakeLimits::default();
    }
    IntakeLimits {
        requests: prng.between(1, 4),
        unapplied_bytes: prng.between(100, 1_000) as usize,
        unlogged: prng.between(1, 8) as usize,
        unlogged_bytes: prng.between(100, 2_000) as usize,
    }
}

/// In half of the runs, a load applies all but the last one to five transactions.
fn choose_replay_bytes(seed: u64) -> usize {
    *Prng::new(seed, "end of the log").pick(&[0, 0, 3_000, usize::MAX, usize::MAX, usize::MAX]).unwrap_or(&0)
}

/// Each fault is on in one run of three, with a weight.
fn choose_faults(prng: &mut Prng, voters: u64) -> Vec<(FaultKind, u64)> {
    let mut faults = Vec::new();
    for kind in FAULT_KINDS {
        let on = prng.chance(340);
        let weight = prng.between(1, 5);
        // A lone voter that loses its disk has lost the history: nothing could be asserted.
        let possible = kind != FaultKind::Wipe || voters >= 3;
        if on && possible {
            faults.push((kind, weight));
        }
    }
    faults
}

/// In half of the runs with faults, an operator asks for some kinds of admin actions. A separate generator decides, so a recorded
/// seed keeps its schedule of faults.
fn choose_actions(seed: u64, calm: bool) -> (Vec<ActionKind>, Nanos) {
    let mut prng = Prng::new(seed, "acts of the run");
    let operated = prng.chance(500) && !calm;
    let admin_actions = ACTION_KINDS.into_iter().filter(|_| prng.chance(500) && operated).collect();
    (admin_actions, prng.between(200, 1_200) * MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_swarm_covers_every_size_and_every_fault() {
        let runs: Vec<Options> = (0..400).map(Options::swarm).collect();
        for voters in [1, 2, 3, 4, 5, 7] {
            assert!(runs.iter().any(|run| run.voters == voters), "no run with {voters} voters");
        }
        for kind in FAULT_KINDS {
            let with = runs.iter().filter(|run| run.faults.iter().any(|(on, _)| *on == kind)).count();
            assert!((40..260).contains(&with), "{kind:?} is on in {with} of 400 runs");
        }
        assert!(runs.iter().any(|run| run.observers == 2 && run.observer_master));
        let changing = runs.iter().filter(|run| run.rules.reconfig_enabled).count();
        assert!((120..280).contains(&changing), "members change in {changing} of 400 runs");
        assert!(runs.iter().any(|run| run.voters == 1 && run.spares == 2));
        let local = runs.iter().filter(|run| run.rules.local_sessions).count();
        assert!((60..140).contains(&local), "sessions are local in {local} of 400 runs");
    }
}
