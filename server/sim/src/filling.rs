//! The oracle for volumes that fill up. Their sizes are enforced. An application leaks znodes until it is refused, overwrites and
//! deletes them, while members restart, snapshots turn corrupt, reads fail and the files of other programs come and go.
//!
//! [`crate::oracle::space`] judges each removal. This file demands:
//!
//! | name | demands |
//! |---|---|
//! | `OwnFilesFillNoVolume` | No write of a member fails for lack of space, unless other files have taken it. |
//! | `WayBack` | Each delete succeeds. Once the data has shrunk and the other files are gone, creates succeed too. |
//! | `SizingRuleHolds` | No write is refused while each volume has eight times the size of a snapshot. |
//! | `IdlePurgeReadsNothing` | Members that have nothing to remove read no snapshot. |

use bytes::Bytes;
use zk_core::input::Input;
use zk_jute::ErrorCode;
use zk_jute::request::{CreateRequest, Request};
use zk_store::Disk as _;

use crate::client::Link;
use crate::clock::{MS, Nanos};
use crate::disk::{LOG_DIR, Volumes};
use crate::event::Event;
use crate::history::Outcome;
use crate::options::Options;
use crate::oracle::Violation;
use crate::oracle::space::{CORRUPTION, ONLY_COPY, critical_space, files_in, intact_snapshots};
use crate::prng::Prng;
use crate::run::{Report, run_with};
use crate::scenario::sessions::create;
use crate::scenario::start::plain;
use crate::storage::DATA_DIR;
use crate::world::World;

const STEPS: usize = 8;
/// An election, a purge or a member's pause after a full disk takes less.
const PATIENCE: Nanos = 90_000 * MS;
/// By the manual, a snapshot takes this for each znode beside its path and data.
const STORED_NODE: u64 = 80;
/// The znodes of the server, and the sessions.
const EMPTY_SNAPSHOT: u64 = 1_000;
const REFUSED: i32 = ErrorCode::SystemError as i32;

/// Plays one seed.
pub fn run(seed: u64, keep_trace: bool) -> Report {
    run_with(options(seed), keep_trace, |world| {
        let mut prng = Prng::new(world.options.seed, "filling");
        let volumes = world.options.volumes.expect("these runs have volumes");
        let largest = volumes.data / prng.between(60, 400);
        let burst = prng.between(1, 6) as usize;

        let client = world.add_client();
        world.clients[client].scripted = true;
        world.event_queue.after(MS, Event::Client { client });
        let mut filling = Filling {
            world,
            prng,
            volumes,
            client,
            largest,
            burst,
            nodes: Vec::new(),
            created: 0,
            is_shared: false,
        };
        let result = filling.play();
        world.oracles.check(result);
    })
}

fn options(seed: u64) -> Options {
    let prng = &mut Prng::new(seed, "options");
    let data = prng.between(96, 256) << 10;
    let logs = *prng.pick(&[None, None, Some(data), Some(data / 2)]).unwrap_or(&None);
    let standalone = prng.chance(400);
    Options {
        seed,
        standalone,
        volumes: Some(Volumes { data, logs, are_enforced: true }),
        fills_volumes: true,
        split: logs.is_some() || prng.chance(200),
        prealloc: *prng.pick(&[0, 256]).unwrap_or(&0),
        snap_count: *prng.pick(&[100_000, 100_000, 60]).unwrap_or(&60),
        disk_most: prng.between(1, 10) * MS,
        ..plain(if standalone { 1 } else { 3 })
    }
}

struct Filling<'a> {
    world: &'a mut World,
    prng: Prng,
    volumes: Volumes,
    client: usize,
    /// The most bytes of data in a znode.
    largest: u64,
    /// The client has so many requests under way.
    burst: usize,
    /// The path and the length of the data of each znode.
    nodes: Vec<(String, u64)>,
    created: u64,
    /// An only copy takes a part of a volume.
    is_shared: bool,
}

impl Filling<'_> {
    fn play(&mut self) -> Result<(), Violation> {
        self.world.supervised = false;
        self.world.failing_reads = *self.prng.pick(&[0, 0, 100]).unwrap_or(&0);
        self.world.boot_all();

        for _ in 0..STEPS {
            match self.prng.below(10) {
                0..=2 => self.leak(u64::MAX)?,
                3 => self.leak(self.volumes.data / 8)?,
                4 => self.overwrite()?,
                5 => self.delete_some()?,
                6 => self.restart_or_stop_a_member(),
                7 => self.corrupt_a_snapshot()?,
                8 => self.leave_an_only_copy()?,
                _ => self.other_files_come_and_go()?,
            }
            self.require_space_for_each_write()?;
        }

        self.delete_down_to(0)?;
        self.require_create()?;
        self.require_space_for_each_write()
    }

    fn snapshot_bytes(&self) -> u64 {
        EMPTY_SNAPSHOT
            + self.nodes.iter().map(|(path, bytes)| STORED_NODE + path.len() as u64 + bytes).sum::<u64>()
    }

    /// Creates znodes until one is refused, or a snapshot has `bytes_max`.
    fn leak(&mut self, bytes_max: u64) -> Result<(), Violation> {
        while self.snapshot_bytes() + self.burst as u64 * (self.largest + 2 * STORED_NODE) < bytes_max {
            let nodes: Vec<(String, u64)> = (0..self.burst).map(|_| self.new_node()).collect();
            let errors = self.ask(nodes.iter().map(|(path, bytes)| create_with(path, *bytes)).collect())?;

            self.nodes.extend(
                nodes.into_iter().zip(&errors).filter(|(_, error)| **error != REFUSED).map(|(node, _)| node),
            );
            if errors.contains(&REFUSED) {
                return self.require_cause_of_refusal();
            }
            self.require_space_for_each_write()?;
        }
        Ok(())
    }

    fn new_node(&mut self) -> (String, u64) {
        self.created += 1;
        (format!("/leak-{}", self.created), self.prng.between(0, self.largest))
    }

    /// Logs more than half of a volume.
    fn overwrite(&mut self) -> Result<(), Violation> {
        let Some((path, bytes)) = self.nodes.iter().max_by_key(|(_, bytes)| *bytes).cloned() else {
            return Ok(());
        };
        let set = Request::SetData { path: path.into(), data: Some(value(bytes)), version: -1 };
        for _ in 0..(self.volumes.data / 2 / (bytes + STORED_NODE)).div_ceil(self.burst as u64) {
            if self.ask(vec![set.clone(); self.burst])?.contains(&REFUSED) {
                self.require_cause_of_refusal()?;
            }
        }
        Ok(())
    }

    fn delete_some(&mut self) -> Result<(), Violation> {
        let count = self.prng.below(self.nodes.len() as u64 / 2 + 1) as usize;
        self.delete_down_to(count)?;
        if self.is_shared { Ok(()) } else { self.require_create() }
    }

    fn delete_down_to(&mut self, count: usize) -> Result<(), Violation> {
        while self.nodes.len() > count {
            let nodes = self.nodes.split_off(self.nodes.len().saturating_sub(self.burst).max(count));
            let errors = self.ask(
                nodes
                    .into_iter()
                    .map(|(path, _)| Request::Delete { path: path.into(), version: -1 })
                    .collect(),
            )?;
            // A delete that was sent again may find its work done.
            if let Some(error) = errors.iter().find(|error| ![0, ErrorCode::NoNode as i32].contains(error)) {
                return Err(Violation::new("WayBack", format!("a delete has failed with {error}")));
            }
        }
        Ok(())
    }

    /// At most one member of three is down.
    fn restart_or_stop_a_member(&mut self) {
        let machines: Vec<i64> = self.world.options.machines().collect();
        if let Some(down) = machines.iter().find(|id| !self.world.node(**id).is_up()) {
            return self.world.boot(*down);
        }

        self.world.pass_until(PATIENCE, |world| world.settled().is_ok());
        let id = self.any_member();
        if self.prng.chance(500) {
            self.world.input(id, Input::Drain);
            self.world.pass_until(PATIENCE, |world| !world.node(id).is_up());
        }
        self.world.kill(id, 0);
        if machines.len() == 1 || self.prng.chance(500) {
            self.world.boot(id);
        }
    }

    /// Leaves a snapshot with which the member can start.
    fn corrupt_a_snapshot(&mut self) -> Result<(), Violation> {
        self.rest()?;
        let id = self.any_member();
        let disk = self.world.node(id).disk.clone();
        let intact = intact_snapshots(&disk, "version-2");
        let is_first_fault = intact.len() == files_in(&disk, "version-2", "snapshot").len();
        if let Some((_, path)) = self.prng.pick(&intact).filter(|_| is_first_fault && intact.len() > 1) {
            let mut bytes = disk.read(path).unwrap_or_default();
            let middle = bytes.len() / 2;
            bytes[middle..middle + CORRUPTION.len()].copy_from_slice(CORRUPTION);
            disk.overwrite(path, &bytes);
        }
        Ok(())
    }

    /// As a resync does, if the copy takes no more than a quarter of a volume.
    fn leave_an_only_copy(&mut self) -> Result<(), Violation> {
        self.rest()?;
        let id = self.any_member();
        let disk = self.world.node(id).disk.clone();
        let files = ["snapshot", "log"].map(|kind| files_in(&disk, "version-2", kind)).concat();
        let copies: Vec<(String, Vec<u8>)> = files
            .iter()
            .filter_map(|(_, path)| Some((path.replace("version-2", ONLY_COPY), disk.read(path)?)))
            .collect();

        let bytes: u64 = copies.iter().map(|(_, bytes)| bytes.len() as u64).sum();
        if self.is_shared || 4 * bytes > self.volumes.data.min(self.volumes.logs.unwrap_or(u64::MAX)) {
            return Ok(());
        }
        self.is_shared = true;
        for root in [DATA_DIR].into_iter().chain(self.world.options.split.then_some(LOG_DIR)) {
            disk.make_dirs(&format!("{root}/{ONLY_COPY}"));
        }
        copies.iter().for_each(|(path, bytes)| disk.place(path, bytes));
        Ok(())
    }

    /// Another program takes most of a volume of one member for a while. A member may fail meanwhile, but must come back by itself.
    fn other_files_come_and_go(&mut self) -> Result<(), Violation> {
        self.rest()?;
        let id = self.any_member();
        let disk = self.world.node(id).disk.clone();
        let root = if self.world.options.split && self.prng.chance(300) { LOG_DIR } else { DATA_DIR };
        let usage = disk.usage(root.as_ref()).expect("a simulated disk has a size");
        let left = *self.prng.pick(&[0, critical_space(usage.total), self.snapshot_bytes()]).unwrap_or(&0);
        let left = self.prng.between(0, left);

        let path = format!("{root}/of-another-program");
        disk.place(&path, &vec![0; usage.free.saturating_sub(left) as usize]);
        self.rest()?;
        disk.delete(&path);

        // The member notices that at its next measurement, and its leader with the next heartbeat.
        self.pass(1_000 * MS);
        if !self.world.pass_until(PATIENCE, |world| world.settled().is_ok()) {
            return Err(Violation::new(
                "WayBack",
                format!("{id} does not return: {:?}", self.world.settled()),
            ));
        }
        self.world.lacks_space = None;
        Ok(())
    }

    /// Lets the purges end. Only a failed read is repeated after that.
    fn rest(&mut self) -> Result<(), Violation> {
        let failing_reads = std::mem::take(&mut self.world.failing_reads);
        self.pass(200 * MS);
        self.world.failing_reads = if self.prng.chance(500) { failing_reads * 5 } else { 0 };
        self.pass(1_000 * MS);
        self.world.failing_reads = 0;
        self.pass(5_000 * MS);

        let before = (self.world.counters.checked_snapshots, self.world.counters.snapshots);
        self.pass(1_000 * MS);
        self.world.failing_reads = failing_reads;
        if self.world.counters.checked_snapshots > before.0 && self.world.counters.snapshots == before.1 {
            return Err(Violation::new(
                "IdlePurgeReadsNothing",
                "a member still reads its snapshots".to_owned(),
            ));
        }
        Ok(())
    }

    fn pass(&mut self, time: Nanos) {
        self.world.pass_until(time, |_| false);
    }

    fn any_member(&mut self) -> i64 {
        *self.prng.pick(&self.world.up()).expect("a member runs")
    }

    fn require_space_for_each_write(&self) -> Result<(), Violation> {
        self.world
            .lacks_space
            .clone()
            .map_or(Ok(()), |text| Err(Violation::new("OwnFilesFillNoVolume", text)))
    }

    fn require_cause_of_refusal(&mut self) -> Result<(), Violation> {
        self.world.counters.refused_writes += 1;
        let bytes = self.snapshot_bytes();
        if self.is_shared || 8 * bytes > self.volumes.data.min(self.volumes.logs.unwrap_or(u64::MAX)) {
            return Ok(());
        }
        Err(Violation::new(
            "SizingRuleHolds",
            format!("a write was refused beside a snapshot of {bytes} bytes"),
        ))
    }

    fn require_create(&mut self) -> Result<(), Violation> {
        let (path, bytes) = self.new_node();
        for _ in 0..20 {
            self.pass(500 * MS);
            if self.ask(vec![create_with(&path, bytes)])? != [REFUSED] {
                self.nodes.push((path, bytes));
                return Ok(());
            }
        }
        Err(Violation::new(
            "WayBack",
            format!("creates stay refused beside a snapshot of {} bytes", self.snapshot_bytes()),
        ))
    }

    /// Sends the requests together, and returns the error of each. As an application does, it sends them again after a lost connection.
    fn ask(&mut self, requests: Vec<Request>) -> Result<Vec<i32>, Violation> {
        let (client, end) = (self.client, self.world.now() + PATIENCE);
        let mut errors = Vec::new();
        while errors.len() < requests.len() {
            if self.world.now() > end || self.world.oracles.violation().is_some() {
                self.require_space_for_each_write()?;
                return Err(Violation::new(
                    "WayBack",
                    format!("no member answers: {:?}", self.world.settled()),
                ));
            }
            if self.world.clients[client].link != Link::Up {
                self.connect();
                continue;
            }

            let first = self.world.history.operations().len();
            requests[errors.len()..]
                .iter()
                .for_each(|request| self.world.client_requests(client, request.clone()));
            self.world.settle_network();
            self.world.run_until(end, |world| world.clients[client].pending.is_empty());
            errors.extend(self.world.history.operations()[first..].iter().map_while(|operation| {
                match operation.outcome {
                    Outcome::Answered { err, .. } if err != ErrorCode::SessionExpired as i32 => Some(err),
                    _ => None,
                }
            }));
        }
        Ok(errors)
    }

    fn connect(&mut self) {
        let client = self.client;
        if self.world.clients[client].link == Link::Down {
            let member = self.any_member();
            self.world.client_connects(client, Some(member));
        }
        self.world.pass_until(200 * MS, |world| world.clients[client].link == Link::Up);
    }
}

fn value(bytes: u64) -> Bytes {
    vec![b'v'; bytes as usize].into()
}

fn create_with(path: &str, bytes: u64) -> Request {
    let Request::Create(request) = create(path, 0) else { unreachable!("it is a create") };
    Request::Create(CreateRequest { data: Some(value(bytes)), ..request })
}
