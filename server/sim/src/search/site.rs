//! Plays the steps of one story on the simulator's members. A *site* is the hosts of one ensemble, with their lists and directories.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use zk_core::admin_actions::AdminAction;
use zk_core::effect::HaltReason;
use zk_core::input::Input;
use zk_core::peer_status::Role;
use zk_jute::request::Request;

use super::directory::{Directory, Fate, Writes, each, path_of};
use super::hosts::{HOSTS_MAX, HostSet};
use super::list::List;
use super::oracle::{Group, HostView, Ledger, writes_known_to};
use super::step::{Choices, Foreign, Source, Step};
use crate::client::Link;
use crate::clock::{MS, Nanos};
use crate::history::Outcome;
use crate::node::WrittenSettings;
use crate::options::Options;
use crate::oracle::Violation;
use crate::scenario::sessions::create;
use crate::scenario::start::plain;
use crate::world::World;

const TICK: Nanos = 200 * MS;
/// A step is over when no status has changed for so many ticks. That is longer than `syncLimit`.
const QUIET_TICKS: u32 = 7;
/// No election or synchronization takes longer.
const SETTLE_TICKS_MAX: u32 = 60;

/// The foreign directories, for each host.
pub(super) type ForeignDirectories = BTreeMap<(Foreign, i64), Directory>;

#[derive(Clone, Debug)]
pub(super) struct Host {
    pub list: List,
    pub directory: Directory,
    /// Its directory after each change of the writes.
    past: Vec<Arc<Directory>>,
}

/// All of a site but its processes.
#[derive(Clone, Debug)]
pub(super) struct Stored {
    /// A part of the host names, and the `ensemble.id`.
    pub domain: &'static str,
    pub hosts: Vec<Host>,
    pub ledger: Ledger,
    /// Clients write after each step.
    is_busy: bool,
    known_lists: Vec<List>,
    /// The simulated time, which also seeds the next world.
    pub time: Nanos,
}

impl Stored {
    /// Hosts without data, each with its list.
    pub(super) fn new(domain: &'static str, lists: &[List], ledger: Ledger, time: Nanos) -> Self {
        let host = |(id, list): (i64, &List)| Host { list: *list, directory: new_disk(id), past: Vec::new() };
        let hosts = (1..).zip(lists).map(host).collect();
        Self { domain, hosts, ledger, is_busy: false, known_lists: lists.to_vec(), time }
    }

    #[must_use]
    pub(super) fn with_busy_clients(self, is_busy: bool) -> Self {
        Self { is_busy, ..self }
    }
}

/// The files of two disks must not have the same identity, or a copy from one to the other would not show.
fn new_disk(host: i64) -> Directory {
    let directory = Directory::empty();
    (0..10 * host).for_each(|_| directory.disk.copy_files());
    directory
}

/// Some hosts, their servers, and the oracle that watches them.
pub(super) struct Site<'a> {
    pub world: World,
    stored: Stored,
    foreign: &'a ForeignDirectories,
    cut: HostSet,
    /// For each host, see [`HostView::company`].
    company: [HostSet; HOSTS_MAX],
}

impl<'a> Site<'a> {
    pub(super) fn new(stored: &Stored, foreign: &'a ForeignDirectories, keep_trace: bool) -> Self {
        let options =
            Options { seed: stored.time, autocreate: true, prealloc: 512, ..plain(HOSTS_MAX as u64) };
        let mut world = World::new(options, keep_trace);
        world.supervised = false;
        // Those oracles assume one history.
        world.oracles.are_off = true;
        world.event_queue.advance_to(stored.time);

        let mut stored = stored.clone();
        stored.hosts.iter_mut().for_each(|host| host.directory = host.directory.duplicate());
        Self { world, stored, foreign, cut: HostSet::NONE, company: Default::default() }
    }

    /// Stops all servers.
    pub(super) fn into_stored(mut self) -> Stored {
        self.stop(self.running());
        Stored { time: self.world.now() + TICK, ..self.stored }
    }

    fn hosts(&self) -> HostSet {
        HostSet::up_to(self.stored.hosts.len() as i64)
    }

    fn host(&mut self, host: i64) -> &mut Host {
        &mut self.stored.hosts[host as usize - 1]
    }

    pub(super) fn running(&self) -> HostSet {
        self.world.up().into_iter().collect()
    }

    /// Takes the step, lets the members settle, and judges the result.
    pub(super) fn play(&mut self, step: Step) -> Result<(), Violation> {
        self.world.note(&format!("step: {step}"));
        let advice = if let Step::Obey(host) = step { self.advice_of(host) } else { None };
        self.take(step);
        self.settle();

        // The oracle's verdict on a wait must not depend on the guess that the members have settled.
        if self.stored.ledger.judge_service(&self.views(), &self.groups()).is_err() {
            self.pass(SETTLE_TICKS_MAX);
        }
        self.judge()?;

        if let Step::Obey(host) = step
            && let Some(advice) = self.advice_of(host).filter(|now| Some(now) == advice.as_ref())
        {
            return Err(Violation::new("CommandEndsWait", format!("{host} still says: {advice}")));
        }

        if step == Step::Check {
            self.groups().into_iter().for_each(|group| _ = self.visit(group, None));
        } else if step == Step::Write || self.stored.is_busy {
            self.write();
            // Whether one side of a split could know of the other's write depends on this moment.
            if self.world.leaders().len() > 1 {
                self.judge()?;
            }
        }
        self.remember_waits();
        self.remember_directories();
        self.world.oracles.violation().cloned().map_or(Ok(()), Err)
    }

    fn take(&mut self, step: Step) {
        let running = self.running();
        match step {
            Step::Run(hosts) => {
                self.stop(running - hosts);
                self.start(hosts - running);
            }
            Step::Restart(host) => self.while_stopped(host, |_| {}),
            Step::Kill(host) => self.world.kill(host, 0),
            Step::Cut(host) => {
                self.cut = self.cut | HostSet::of(host);
                for other in (self.hosts() - HostSet::of(host)).iter() {
                    self.world.net.block(host, other);
                    self.world.net.block(other, host);
                }
                self.pass(QUIET_TICKS);
            }
            Step::Heal => {
                self.cut = HostSet::NONE;
                self.world.net.heal(self.world.now());
            }
            Step::Write | Step::Check => {}
            Step::Give { host, source, is_copy } => {
                let directory = self.directory_from(source, host, is_copy);
                self.stored.ledger.forget_consent(host);
                self.while_stopped(host, |host| host.directory = directory);
            }
            Step::List { host, list } => {
                self.stored.known_lists.push(list);
                self.while_stopped(host, |host| host.list = list);
            }
            Step::Obey(host) => self.obey(host),
        }
    }

    fn directory_from(&self, source: Source, host: i64, is_copy: bool) -> Directory {
        let mut directory = match source {
            Source::Nothing => return new_disk(host),
            Source::Foreign(kind) => self.foreign[&(kind, host)].duplicate(),
            Source::Past { host, version } => self.stored.hosts[host as usize - 1].past[version].duplicate(),
        };

        if is_copy {
            directory.disk.copy_files();
        }
        let is_copy = is_copy || directory.fate == Fate::Copied;
        directory.fate = if is_copy { Fate::Copied } else { Fate::Swapped };
        directory
    }

    fn while_stopped(&mut self, host: i64, change: impl FnOnce(&mut Host)) {
        let restarted = self.running() & HostSet::of(host);
        self.stop(restarted);
        change(self.host(host));
        // The last words of a server were about its former files and list.
        self.world.node_mut(host).halted = None;
        self.start(restarted);
    }

    fn start(&mut self, hosts: HostSet) {
        for id in hosts.iter() {
            let domain = self.stored.domain;
            let Host { list, directory, .. } = self.host(id);
            let written = WrittenSettings { members: list.membership(domain), ensemble_id: domain };
            let disk = directory.disk.clone();

            let node = self.world.node_mut(id);
            (node.disk, node.written) = (disk, Some(written));
            self.world.boot(id);
            self.company[id as usize - 1] = HostSet::NONE;
        }

        let running = self.running();
        self.company.iter_mut().for_each(|company| *company = *company | running);
    }

    fn stop(&mut self, hosts: HostSet) {
        hosts.iter().for_each(|host| self.world.input(host, Input::Drain));
        let limit = u64::from(SETTLE_TICKS_MAX) * TICK;
        self.world.pass_until(limit, |world| hosts.iter().all(|host| !world.node(host).is_up()));
    }

    fn obey(&mut self, host: i64) {
        let Some(advice) = self.advice_of(host) else { return };
        if !self.running().has(host) {
            // The command for a server that has exited makes its files a copy, which is no decision about the ensemble.
            let _answer = self.world.trust_stopped(host);
            return self.start(HostSet::of(host));
        }

        self.stored.ledger.record_consent(host);
        let action = if advice.contains(TRUST) {
            AdminAction::Trust
        } else {
            AdminAction::Initialize { without: Vec::new(), assume_new: true }
        };
        self.world.ask(host, action);
    }

    fn pass(&mut self, ticks: u32) {
        self.world.settle_network();
        self.world.run_until(self.world.now() + u64::from(ticks) * TICK, |_| false);
    }

    fn settle(&mut self) {
        let (mut before, mut quiet_ticks) = (None, 0);
        for _ in 0..SETTLE_TICKS_MAX {
            if self.running().is_empty() || quiet_ticks >= QUIET_TICKS {
                return;
            }
            self.pass(1);

            let statuses: Vec<_> = self.running().iter().map(|host| self.status_of(host)).collect();
            let all_serve = statuses.iter().all(|(serves, ..)| *serves);
            if all_serve && self.world.leaders().len() == 1 {
                return;
            }
            quiet_ticks = if before.as_ref() == Some(&statuses) { quiet_ticks + 1 } else { 0 };
            before = Some(statuses);
        }
    }

    /// Whether the member serves, its role, and why it waits.
    fn status_of(&self, host: i64) -> (bool, Role, Option<Arc<str>>) {
        let status = self.world.peer_status(host).unwrap_or_default();
        (
            status.serving,
            status.role,
            status.waits.or(status.unusable.map(|problem| problem.to_string().into())),
        )
    }

    /// The status of a running server or the last words of another, if they name a command.
    fn advice_of(&self, host: i64) -> Option<Arc<str>> {
        let text = match &self.world.node(host).halted {
            Some(HaltReason::CorruptData(text) | HaltReason::Misconfigured(text)) => text.as_str().into(),
            _ => self.status_of(host).2?,
        };
        (text.contains(TRUST) || text.contains(INITIALIZE)).then_some(text)
    }

    /// Each leader with the members that serve under it.
    fn groups(&self) -> Vec<Group> {
        let group = |leader: i64| {
            let follows = |host| {
                let status = self.world.peer_status(host).unwrap_or_default();
                status.serving && status.leader.is_some_and(|its| its.0 == leader)
            };
            let members = self.running().filter(follows) | HostSet::of(leader);
            Group { leader, members, list: self.stored.hosts[leader as usize - 1].list }
        };
        self.world.leaders().into_iter().map(group).collect()
    }

    fn views(&self) -> Vec<HostView> {
        let view = |(id, host): (i64, &Host)| {
            let mut directory = host.directory.clone();
            directory.read();
            HostView {
                list: host.list,
                is_running: self.world.node(id).is_up(),
                company: self.company[id as usize - 1],
                is_cut_off: self.cut.has(id),
                served: self.served_by(id),
                names_command: self.advice_of(id).is_some(),
                before: (host.directory.history, host.directory.anywhere),
                directory,
            }
        };
        (1..).zip(&self.stored.hosts).map(view).collect()
    }

    fn served_by(&self, host: i64) -> Writes {
        let Some(process) = &self.world.node(host).proc else { return 0 };
        let tree = process.shared.tree.read();
        let served =
            each(self.stored.ledger.all()).filter(|write| tree.client_stat(&path_of(*write)).is_some());
        served.map(|write| 1 << write).sum()
    }

    fn judge(&mut self) -> Result<(), Violation> {
        let (views, groups) = (self.views(), self.groups());
        self.stored.ledger.judge(&views, &groups).map_err(|violation| {
            let said = self.running().iter().map(|host| format!("\n  {host}: {:?}", self.status_of(host)));
            Violation::new(violation.oracle, violation.text + &said.collect::<String>())
        })?;

        for group in groups {
            for member in group.members.iter() {
                let directory = &mut self.host(member).directory;
                let is_of_others = directory.fate != Fate::Untouched
                    || directory
                        .served_with
                        .is_some_and(|list| list.members() - HostSet::of(member) != HostSet::NONE);
                directory.is_detached =
                    group.list == List::STANDALONE && (directory.is_detached || is_of_others);
                (directory.served_with, directory.fate) = (Some(group.list), Fate::Untouched);
                (directory.is_of_java, directory.awaited) = (false, 0);
            }
        }
        Ok(())
    }

    fn write(&mut self) {
        for group in self.groups() {
            let (served, write) = (self.served_by(group.leader), self.stored.ledger.next_write());
            if self.visit(group, Some(create(&path_of(write), 0))) {
                let is_copy = self.host(group.leader).directory.is_detached;
                self.stored.ledger.acknowledged(write, served, is_copy);
            }
        }
    }

    /// A client opens a session, sends `request`, and closes the session. Returns true if the request has succeeded.
    fn visit(&mut self, group: Group, request: Option<Request>) -> bool {
        let world = &mut self.world;
        let client = world.add_client();
        world.clients[client].scripted = true;
        world.client_connects(client, group.members.iter().next());
        if !world.pass_until(2 * TICK, |world| world.clients[client].link == Link::Up) {
            return false;
        }

        let first = world.history.operations().len();
        request.into_iter().chain([Request::CloseSession]).for_each(|it| world.client_requests(client, it));
        // In that time the members also store what they know of each other.
        self.pass(2);
        matches!(self.world.history.operations()[first].outcome, Outcome::Answered { err: 0, .. })
    }

    fn remember_waits(&mut self) {
        let waiting = self.running().filter(|host| self.advice_of(host).is_some());
        if waiting.is_empty() {
            return;
        }

        // An empty member has no file for what it hears.
        let views = self.views();
        for host in waiting.filter(|host| views[host as usize - 1].directory.history != 0).iter() {
            self.host(host).directory.awaited |= writes_known_to(&views, host);
        }
    }

    fn remember_directories(&mut self) {
        for host in &mut self.stored.hosts {
            host.directory.read();
            let history = host.directory.history;
            if history != 0 && host.past.iter().all(|past| past.history != history) {
                host.past.push(Arc::new(host.directory.duplicate()));
            }
        }
    }

    pub(super) fn choices(&self) -> Choices {
        Choices {
            hosts: self.hosts(),
            running: self.running(),
            cut: self.cut,
            advised: self.hosts().filter(|host| {
                self.advice_of(host).is_some_and(|text| !STOP_FIRST.iter().any(|words| text.contains(words)))
            }),
            takes_writes: !self.stored.is_busy && !self.world.leaders().is_empty(),
            lists: self.stored.hosts.iter().map(|host| host.list).collect(),
            versions: self.stored.hosts.iter().map(|host| host.past.len()).collect(),
            known_lists: self.stored.known_lists.clone(),
        }
    }

    /// Two stories with the same key count as one state. The key has who has which writes, but not how many, and the order of the
    /// epochs, but not their numbers.
    pub(super) fn key(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        let hosts = &self.stored.hosts;
        self.stored.ledger.hash_with(hosts.iter().map(|host| host.directory.history), &mut hasher);

        let config = crate::storage::store_config(&self.world.options);
        let epochs: Vec<_> = hosts
            .iter()
            .map(|host| zk_store::read_lineage(&host.directory.disk, &config).epochs.rows().last().copied())
            .map(|last| last.map(|point| point.zxid))
            .collect();
        for ((id, host), own) in (1..).zip(hosts).zip(&epochs) {
            let (serves, role, waits) = self.status_of(id);
            let words = waits.map(|text| text.replace(|letter: char| letter.is_ascii_hexdigit(), ""));
            let rank = epochs.iter().filter(|other| *other < own).count();
            let names_command = self.advice_of(id).is_some();
            (serves, role as u8, words, names_command, rank, own.is_some(), host.list).hash(&mut hasher);

            let Directory { served_with, fate, is_detached, is_of_java, awaited, .. } = host.directory;
            (served_with, fate, is_detached, is_of_java, awaited != 0).hash(&mut hasher);
        }
        (self.running(), self.cut).hash(&mut hasher);
        hasher.finish()
    }
}

/// Other steps stop that member, and the status then names the command alone.
const STOP_FIRST: [&str; 2] = ["stop it and run", "first, and run"];
const TRUST: &str = "`zk-server trust`";
const INITIALIZE: &str = "`zk-server initialize`";
