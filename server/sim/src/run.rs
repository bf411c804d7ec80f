//! One seed from beginning to end: a time with faults, a time without, and then the final checks.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use zk_core::config::EpochSpan;
use zk_core::peer_status::{PeerStatus, Role};
use zk_jute::SessionId;

use crate::clock::{MS, Nanos};
use crate::event::Event;
use crate::history::Outcome;
use crate::options::{FaultKind, Options};
use crate::oracle::Violation;
use crate::storage::DATA_DIR;
use crate::workload::Workload;
use crate::world::{Counters, World};

/// How often convergence is looked for.
const POLL_INTERVAL: Nanos = 50 * MS;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    pub seed: u64,
    pub violation: Option<Violation>,
    pub steps: u64,
    pub committed: usize,
    pub answered: usize,
    pub unknown: usize,
    pub epochs: usize,
    /// How long the ensemble took to converge once the faults had ended; milliseconds.
    pub calmed_ms: u64,
    pub counters: Counters,
    /// Lines of the trace, if they were asked for.
    pub trace: Vec<String>,
}

/// Runs one seed. A panic of the code under test is a violation like any other.
pub fn run(options: Options, keep_trace: bool) -> Report {
    run_with(options, keep_trace, drive)
}

pub(crate) fn run_with(options: Options, keep_trace: bool, drive: fn(&mut World)) -> Report {
    let mut world = World::new(options, keep_trace);
    let outcome = catch_unwind(AssertUnwindSafe(|| drive(&mut world)));
    let violation = match outcome {
        Ok(()) => world.oracles.violation().cloned(),
        Err(payload) => Some(Violation::new("Panic", panic_text(&*payload))),
    };
    let (answered, unknown) = world.history.counts();
    Report {
        seed: world.options.seed,
        violation,
        steps: world.trace.steps(),
        committed: world.oracles.committed.history().len(),
        answered,
        unknown,
        epochs: world.oracles.leadership.epochs(),
        calmed_ms: world.calmed / MS,
        counters: world.counters,
        trace: world.trace.lines().to_vec(),
    }
}

thread_local! {
    static PANIC_PLACE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Keeps panics of runs off the terminal; [`run`] reports them.
pub fn quiet_panics() {
    std::panic::set_hook(Box::new(|info| {
        let place = info.location().map(ToString::to_string).unwrap_or_default();
        PANIC_PLACE.with(|slot| *slot.borrow_mut() = place);
    }));
}

pub(crate) fn panic_text(payload: &(dyn std::any::Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().cloned();
    let text = text.or_else(|| payload.downcast_ref::<&str>().map(|text| (*text).to_owned()));
    let place = PANIC_PLACE.with(|slot| slot.borrow().clone());
    format!("{} at {place}", text.unwrap_or_default())
}

fn drive(world: &mut World) {
    world.boot_all();
    for number in 0..world.options.clients {
        let client = world.add_client();
        world.event_queue.after((50 + 10 * number as u64) * MS, Event::Client { client });
    }
    world.begin_faults();
    world.run_until(world.options.safety, |_| false);
    world.note("calm");
    world.calm();
    settle(world);
}

/// Liveness: the ensemble must elect, converge and serve a write within the limit.
fn settle(world: &mut World) {
    let began = world.now();
    // A single voter can commit faster than a narrow link carries its writes to an observer.
    let limit = began.max(world.net.drained_at()) + world.options.liveness;
    // The same holds for a synchronization that begins after the faults. That extends the limit only once.
    await_convergence(world, limit);
    let is_carrying = world.now() >= limit && world.net.drained_at() > world.now() + POLL_INTERVAL;
    let limit = if is_carrying && world.options.slowness.is_some() {
        world.net.drained_at() + world.options.liveness
    } else {
        limit
    };
    if !converge(world, limit) {
        return;
    }
    world.calmed = world.now() - began;
    let probe = world.add_client();
    world.clients[probe].scripted = true;
    let mut asked = None;
    while world.oracles.violation().is_none() {
        if world.now() >= limit {
            let text = "the calm ensemble converged, but served no write".to_owned();
            return world.oracles.check(Err(Violation::new("Liveness", text)));
        }
        match asked {
            None if world.clients[probe].link == crate::client::Link::Up => {
                asked = Some(world.history.operations().len());
                // Each attempt uses a new request, because an unanswered one may have been carried out.
                world.client_requests(probe, Workload::probe(world.history.operations().len() as u64));
            }
            None if world.clients[probe].link == crate::client::Link::Down => {
                world.client_connects(probe, None)
            }
            None => {}
            Some(number) => match world.history.operations()[number].outcome {
                Outcome::Answered { err: 0, .. } => break,
                // The refusal of the guard is a committed transaction too.
                Outcome::Answered { err, .. }
                    if world.options.little_memory && err == zk_jute::ErrorCode::SystemError as i32 =>
                {
                    break;
                }
                Outcome::Open => {}
                Outcome::Answered { .. } | Outcome::Unknown { .. } => asked = None,
            },
        }
        let next = world.now() + POLL_INTERVAL;
        world.run_until(next, |_| false);
    }
    // The probe sends no pings, so its session would expire.
    if world.options.only_busy {
        world.client_requests(probe, zk_jute::request::Request::CloseSession);
    }
    if converge(world, limit) {
        judge(world);
        judge_quiet(world);
        judge_disks(world);
    }
}

/// Goes on until every member serves the same state, an oracle fails, or the limit comes.
fn await_convergence(world: &mut World, limit: Nanos) {
    while world.now() < limit && world.oracles.violation().is_none() && converged(world).is_err() {
        let next = world.now() + POLL_INTERVAL;
        world.run_until(next, |_| false);
    }
}

/// It is a violation if the members have not converged at the limit.
fn converge(world: &mut World, limit: Nanos) -> bool {
    await_convergence(world, limit);
    if let (None, Err(lacking)) = (world.oracles.violation(), converged(world)) {
        let seconds = world.options.liveness / (1000 * MS);
        let text = format!("not converged {seconds} s after the faults ended: {lacking}");
        world.oracles.check(Err(Violation::new("Liveness", text)));
    }
    world.oracles.violation().is_none()
}

/// Checks for one leader, all members serving, and equal epochs, zxids and digests. Otherwise returns what is
/// missing.
pub fn converged(world: &World) -> Result<(), String> {
    let peer_status: Vec<(i64, PeerStatus)> =
        world.options.machines().map(|id| (id, world.peer_status(id).unwrap_or_default())).collect();
    let leaders: Vec<i64> =
        peer_status.iter().filter(|(_, peer_status)| is_leader(peer_status)).map(|(id, _)| *id).collect();
    let [leader] = leaders[..] else { return Err(format!("leaders {leaders:?}")) };
    let (_, led) = peer_status.iter().find(|(id, _)| *id == leader).ok_or("no leader")?;
    for (id, peer_status) in &peer_status {
        let same = peer_status.serving
            && peer_status.current_epoch == led.current_epoch
            && peer_status.zxid_applied == led.zxid_applied
            && peer_status.zxid_logged == led.zxid_logged
            && peer_status.config_version == led.config_version
            && digest(world, *id) == digest(world, leader);
        if !same {
            return Err(format!(
                "{id} is {:?} serving {} epoch {} applied {} logged {} members {:x}, the leader {leader} epoch {} applied {} logged {} members {:x}",
                peer_status.role,
                peer_status.serving,
                peer_status.current_epoch,
                peer_status.zxid_applied,
                peer_status.zxid_logged,
                peer_status.config_version,
                led.current_epoch,
                led.zxid_applied,
                led.zxid_logged,
                led.config_version
            ));
        }
    }
    Ok(())
}

fn is_leader(peer_status: &PeerStatus) -> bool {
    matches!(peer_status.role, Role::Leading | Role::Standalone) && peer_status.serving
}

fn digest(world: &World, id: i64) -> Option<i64> {
    Some(world.node(id).proc.as_ref()?.shared.tree.read().digest())
}

/// Without any fault nothing may go wrong: no session expires, no answer is missing. Members may close connections when
/// the members change and when an operator acts. At the end of a full epoch, the leader hands over.
fn judge_quiet(world: &mut World) {
    let options = &world.options;
    let hands_over = options.epoch_span != EpochSpan::default();
    // A member that is far behind gets a snapshot. With the short parking of quick runs, a slow election outlasts it.
    // The upgrade of a local session can be lost with its leader.
    let holds = options.orders_connections()
        && options.commit_log_count >= 50
        && !options.little_memory
        && !options.rules.local_sessions
        && options.timing.parking_ms() > 500;
    let freezes = !options.faults.is_empty();
    let hangs_up = options.rules.reconfig_enabled
        || !options.admin_actions.is_empty()
        || hands_over && (!holds || freezes);
    if options.faults == [(FaultKind::Freeze, 1)] && !hangs_up {
        let (lost, epochs) = (world.oracles.sessions.lost(), world.oracles.leadership.epochs());
        if lost > 0 || epochs > 1 {
            let text = format!(
                "{lost} sessions were lost and {epochs} leaders elected, because all members stood still"
            );
            world.oracles.check(Err(Violation::new("Quiet", text)));
        }
        return;
    }
    if !options.faults.is_empty() || hangs_up {
        return;
    }
    let (_, unknown) = world.history.counts();
    if world.counters.expired > 0 || unknown > 0 {
        let text = format!(
            "{} sessions expired and {unknown} answers are missing without any fault",
            world.counters.expired
        );
        world.oracles.check(Err(Violation::new("Quiet", text)));
    }
}

/// The offline check finds every data directory in order, also that of a member which was repaired. Damage in a file that no
/// start reads is left to the scrub, which does not run here.
fn judge_disks(world: &mut World) {
    let mut config = zk_store::StoreConfig::new(DATA_DIR);
    config.autocreate = false;
    for id in world.options.machines() {
        let damage = &world.node(id).damage;
        if damage.struck && !damage.was_found {
            continue;
        }

        let fault = match zk_store::check::check_dir(&world.node(id).disk, &config) {
            Ok(report) if report.is_usable() => continue,
            Ok(report) => format!("{:?}", report.problems),
            // The member has loaded its files since, so the unreadable sector is in a log that it no longer needs.
            Err(zk_store::StoreError::Io { .. }) if damage.is_loaded => continue,
            Err(error) => error.to_string(),
        };
        world.oracles.check(Err(Violation::new("OfflineCheck", format!("{id}: {fault}"))));
    }
}

/// The trees, compared with the history: nothing more, nothing less, ephemerals exactly as long as their sessions.
fn judge(world: &mut World) {
    world.oracles.check(world.oracles.sessions.judge(&world.oracles.model));
    let members: Vec<i64> = world.options.machines().collect();
    for id in members {
        let result = judge_tree(world, id);
        world.oracles.check(result);
    }
}

pub(crate) fn judge_tree(world: &World, id: i64) -> Result<(), Violation> {
    let Some(process) = &world.node(id).proc else { return Ok(()) };
    let tree = process.shared.tree.read();
    let violation = |text: String| Err(Violation::new("FinalTree", format!("{id}: {text}")));
    let mut expected = 0;
    for (path, node) in world.oracles.model.live() {
        expected += 1;
        let Some(stat) = tree.client_stat(path) else { return violation(format!("{path} is missing")) };
        let agrees = (stat.version, stat.czxid, stat.mzxid) == (node.version, node.czxid.0, node.mzxid.0);
        if !agrees || stat.ephemeral_owner != node.owner {
            return violation(format!("{path} is {stat:?}, the history says {node:?}"));
        }
    }
    // "/", "/zookeeper", "/zookeeper/quota" and "/zookeeper/config" come with an empty tree; the root counts twice.
    let found = tree.node_count() - 5;
    if found != expected {
        return violation(format!("{found} nodes, the history says {expected}"));
    }
    let open: Vec<SessionId> = tree.sessions().map(|(session, _)| session).collect();
    if !open.iter().eq(world.oracles.model.sessions().iter()) {
        return violation(format!(
            "open sessions {open:?}, the history says {:?}",
            world.oracles.model.sessions()
        ));
    }
    if let Some((session, path)) = tree.orphan_ephemerals().next() {
        return violation(format!("{path} outlived its session {session}"));
    }
    Ok(())
}
