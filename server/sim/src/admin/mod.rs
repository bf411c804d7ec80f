//! The administrator of an ensemble on hosts. It backs members up, stops them, changes their files, and starts them in any order and at any
//! distance. It reads each refusal, and runs the command that the refusal names. `guarantees.rs` has the oracles for that.
//! The usual ones run before the change of the files, and again when all members have settled.

mod files;
mod guarantees;
mod new_list;
mod plan;
mod unobservable;

use std::collections::BTreeSet;

use zk_core::admin_actions::AdminAction;
use zk_core::effect::HaltReason;
use zk_core::input::Input;
use zk_core::peer_status::PeerStatus;
use zk_jute::request::Request;

use self::files::{Backup, Change};
use self::guarantees::{Outcome, Timeline};
use self::plan::{Intent, Plan, Stop};
pub(crate) use self::unobservable::UnobservableFault;
use crate::client::Link;
use crate::clock::{MS, Nanos};
use crate::disk::{Planned, Tear};
use crate::history::Outcome as Answer;
use crate::node::server_line;
use crate::oracle::Violation;
use crate::prng::Prng;
use crate::run::{Report, run_with};
use crate::scenario::sessions::create;
use crate::storage::{INITIALIZE, store_config};
use crate::world::{World, reconfig};

type Step<T = ()> = Result<T, Violation>;

/// No step of a healthy ensemble takes longer.
const TEN_TICKS: Nanos = 2_000 * MS;
/// How long the administrator waits for service before it reads the messages.
const MAX_WAIT: Nanos = 4 * TEN_TICKS;

/// Plays one seed.
pub fn run(seed: u64, keep_trace: bool) -> Report {
    run_with(plan::options(seed), keep_trace, |world| {
        world.supervised = false;
        let mut prng = Prng::new(world.options.seed, "administrator");
        let plan = Plan::draw(&world.options, &mut prng);
        let result = Admin { world, prng, acked: BTreeSet::new(), writes: 0 }.play(&plan);
        world.oracles.are_off = false;
        world
            .oracles
            .check(result.map_err(|found| Violation::new(found.oracle, format!("{}; {plan:?}", found.text))));
    })
}

fn has_leader(world: &World) -> bool {
    !world.leaders().is_empty()
}

struct Admin<'a> {
    world: &'a mut World,
    prng: Prng,
    /// The paths of the creates that a client saw succeed.
    acked: BTreeSet<String>,
    writes: u64,
}

impl Admin<'_> {
    fn play(&mut self, plan: &Plan) -> Step {
        if plan.intent == Intent::NewList {
            return self.play_new_list(plan);
        }

        let all: Vec<i64> = self.world.options.machines().collect();
        let (timeline, backup, volumes) = if plan.intent == Intent::Growth {
            self.run_standalone(plan)?
        } else {
            self.live_and_strike(plan, &all)?
        };

        let mut outcome = self.start_again(plan, &backup);
        if plan.is_patient {
            self.bring_back(plan, &volumes, false)?;
            if outcome.leader.is_none() && self.world.pass_until(MAX_WAIT, has_leader) {
                outcome.record_leader(self.world, &self.acked);
            }
        }
        timeline.judge_first_leader(&outcome)?;
        let started: Vec<i64> =
            all.iter().copied().filter(|id| plan.is_patient || Some(*id) != plan.gone).collect();
        self.follow_advice(&started)?;
        timeline.judge_first_service(self.world, &outcome)?;

        if plan.restores_again && !plan.is_patient {
            self.restore_from_own_snapshot(&started)?;
        }
        // The restored ensemble passes the zxids that it has lost.
        let (earlier, commands) = (self.acked.clone(), self.world.counters.commands);
        self.live()?;
        if !plan.is_patient {
            self.bring_back(plan, &volumes, true)?;
        }
        self.follow_advice(&all)?;
        if self.world.counters.commands == commands {
            timeline.judge_later_writes(self.world, &self.acked.difference(&earlier).cloned().collect())?;
        }

        // From here on there is one history again.
        self.resume_oracles();
        self.live()?;

        // A resync deletes the earlier quarantines that the server takes for spare, so each member gets two.
        for id in all.iter().chain(&all).filter(|_| plan.resyncs) {
            self.world.ask(*id, AdminAction::Resync { reason: "routine".into() });
            self.world.pass_until(500 * MS, |_| false);
            self.follow_advice(&all)?;
        }
        self.world.counters.given_up += timeline.judge_copies(self.world)?;
        Ok(())
    }

    /// Runs the ensemble, backs it up, stops it, and changes its files. Also returns the backup, and each member's files at the stop.
    fn live_and_strike<'p>(
        &mut self,
        plan: &'p Plan,
        all: &[i64],
    ) -> Step<(Timeline<'p>, Backup, Vec<Backup>)> {
        let volumes_of = |world: &World| -> Vec<Backup> {
            all.iter().map(|id| Backup::of_volume(&world.node(*id).disk)).collect()
        };
        self.world.boot_all();
        self.live()?;
        let (saved, backup) = (self.acked.clone(), self.back_up(plan)?);
        let old_volumes = volumes_of(self.world);
        self.live()?;

        if let Some(laggard) = plan.laggard {
            self.stop(&[laggard], plan.stop);
            if plan.is_at_rest || plan.intent != Intent::Unmount {
                self.live()?;
            }
        }
        self.write()?;
        if plan.is_at_rest {
            self.rest();
        }
        let held = all.iter().map(|id| guarantees::served(self.world, *id, &self.acked)).collect();
        if let Some(voter) = plan.demoted {
            self.begin_demotion(voter);
        }
        self.stop(all, plan.stop);

        self.world.oracles.are_off = true;
        let volumes = volumes_of(self.world);
        for ((id, change), volume) in all.iter().zip(&plan.changes).zip(&old_volumes) {
            self.change(*id, *change, if *change == Change::RollBack { volume } else { &backup });
        }
        Ok((Timeline { plan, saved, acked: self.acked.clone(), held }, backup, volumes))
    }

    /// Runs member 1 alone, and then gives each member the list of all. The others have never been initialized.
    fn run_standalone<'p>(&mut self, plan: &'p Plan) -> Step<(Timeline<'p>, Backup, Vec<Backup>)> {
        self.world.oracles.are_off = true;
        self.world.nodes.iter().for_each(|node| node.disk.wipe(INITIALIZE));

        self.world.options.standalone = true;
        self.world.boot(1);
        self.live()?;
        self.stop(&[1], plan.stop);
        self.world.options.standalone = false;

        let (acked, held) = (self.acked.clone(), vec![self.acked.clone()]);
        Ok((Timeline { plan, saved: BTreeSet::new(), acked, held }, Backup::default(), Vec::new()))
    }

    /// Starts the member that is gone, and mounts the absent volumes. If the ensemble `serves`, one member is down at a time.
    fn bring_back(&mut self, plan: &Plan, volumes: &[Backup], serves: bool) -> Step {
        let mount = |world: &World, id: i64| volumes[id as usize - 1].mount_logs(&world.node(id).disk);
        let is_unmounted = |id: &i64| plan.change_of(*id) == Change::Unmount;

        if let Some(gone) = plan.gone {
            let restarted = if serves && plan.returns_to_election { self.world.up() } else { Vec::new() };
            self.stop(&restarted, Stop::Orderly);
            if is_unmounted(&gone) {
                mount(self.world, gone);
            }
            restarted.into_iter().chain([gone]).for_each(|id| self.world.boot(id));
        }

        let all: Vec<i64> = self.world.options.machines().collect();
        // An election after the leader's restart does not end that care.
        let mut has_served = serves;
        for id in plan.starts.iter().map(|(id, _)| *id).filter(is_unmounted) {
            has_served |= has_leader(self.world);
            if has_served {
                self.follow_advice(&all)?;
            }
            let how = Stop::draw(&mut self.prng);
            self.stop(&[id], how);
            mount(self.world, id);
            self.world.boot(id);
        }
        Ok(())
    }

    /// Restores `members` from a download, which has no table of epochs.
    fn restore_from_own_snapshot(&mut self, members: &[i64]) -> Step {
        // Short-lived children change the root as the deletion of a lost znode would, so the trees show no loss.
        let client = self.connect();
        for _ in 0..12 {
            for request in [create("/lock", 0), Request::Delete { path: "/lock".into(), version: -1 }] {
                self.world.client_requests(client, request);
                self.world.pass_until(TEN_TICKS, |world| world.clients[client].pending.is_empty());
            }
        }
        self.settle()?;

        let leader = self.world.leaders()[0];
        self.world.ask(leader, AdminAction::Snapshot);
        self.rest();
        let download = Backup::of_newest_snapshot(&self.world.node(leader).disk);
        self.stop(members, Stop::Orderly);
        for id in members {
            self.change(*id, Change::RestoreAll, &download);
            self.world.boot(*id);
        }
        self.follow_advice(members)
    }

    fn resume_oracles(&mut self) {
        let is_idle = |peer_status: PeerStatus| peer_status.zxid_appended == peer_status.zxid_logged;
        self.world.pass_until(MAX_WAIT, |world| {
            world.settled().is_ok()
                && world.up().into_iter().filter_map(|id| world.peer_status(id)).all(is_idle)
        });

        let leader = self.world.leaders().first().and_then(|id| self.world.node(*id).proc.as_ref());
        let Some(leader) = leader else { return };
        let peer_status = leader.peer.peer_status();
        let sessions = leader.shared.tree.read().sessions().map(|(session, _)| session).collect();

        let members = self.world.up();
        self.world.oracles.begin_anew(&members, &peer_status, sessions);
    }

    fn change(&mut self, id: i64, change: Change, backup: &Backup) {
        self.world.note(&format!("administrator: {change:?} at {id}"));
        change.apply(&self.world.node(id).disk, backup, &mut self.prng);
    }

    fn settle(&mut self) -> Step {
        self.world.pass_until(MAX_WAIT, |world| world.settled().is_ok());
        self.world.settled().map_err(|why| Violation::new("HealthyMembersServe", why))
    }

    /// A client of the leader. It has a session, unless that takes longer than ten ticks.
    fn connect(&mut self) -> usize {
        let client = self.world.add_client();
        self.world.clients[client].scripted = true;
        self.world.client_connects(client, self.world.leaders().first().copied());
        self.world.pass_until(TEN_TICKS, |world| world.clients[client].link == Link::Up);
        client
    }

    /// Returns at any step of the change.
    fn begin_demotion(&mut self, voter: i64) {
        let client = self.connect();
        self.world.client_requests(client, reconfig(Some(server_line(voter, false)), None, None));
        let delay = self.prng.below(40) * MS;
        self.world.pass_until(delay, |_| false);
    }

    /// Leaves a write in the log of the leader that no other member gets.
    fn copy_of_cut_off_leader(&mut self) -> Step<Backup> {
        let (client, leader, all) = (self.connect(), self.world.leaders()[0], self.world.up());
        all.iter().filter(|id| **id != leader).for_each(|id| self.world.net.block(leader, *id));
        self.world.client_requests(client, create("/never-committed", 0));
        self.world.pass_until(50 * MS, |_| false);
        let backup = Backup::of_volume(&self.world.node(leader).disk);
        self.stop(&[leader], Stop::Kill);
        self.world.net.heal(self.world.now());
        self.settle()?;
        self.world.boot(leader);
        self.settle().map(|()| backup)
    }

    fn write(&mut self) -> Step {
        self.settle()?;
        let client = self.connect();
        for _ in 0..self.prng.between(1, 4) {
            if self.world.pass_until(TEN_TICKS, |world| world.clients[client].link == Link::Up) {
                self.writes += 1;
                let (path, number) =
                    (format!("/write-{}-", self.writes), self.world.history.operations().len());
                self.world.client_requests(client, create(&path, 0));
                let succeeded = |world: &World| {
                    matches!(world.history.operations()[number].outcome, Answer::Answered { err: 0, .. })
                };
                if self.world.pass_until(TEN_TICKS, succeeded) {
                    self.acked.insert(path);
                }
            }
        }
        self.settle()
    }

    /// Ordinary life: writes, and restarts that begin new logs and epochs.
    fn live(&mut self) -> Step {
        for _ in 0..self.prng.below(3) {
            self.write()?;
            let some: Vec<i64> = self.world.up().into_iter().filter(|_| self.prng.chance(600)).collect();
            let how = Stop::draw(&mut self.prng);
            self.stop(&some, how);
            some.into_iter().for_each(|id| self.world.boot(id));
        }
        self.write().map(|()| self.rest())
    }

    /// The members store what they know of each other, and the kernel writes it back.
    fn rest(&mut self) {
        self.world.pass_until(4 * self.world.options.tick_ms * MS, |_| false);
        for node in &self.world.nodes {
            zk_store::sync_hard_state(&node.disk, &store_config(&self.world.options))
                .expect("no fault is planned");
            node.disk.write_back();
        }
    }

    fn stop(&mut self, ids: &[i64], how: Stop) {
        for id in ids {
            match how {
                Stop::Orderly => self.world.input(*id, Input::Drain),
                Stop::Kill => self.world.kill(*id, 0),
                Stop::PowerCut => self.world.power_cut(*id, 0, Tear::Sectors(512)),
            }
        }
        self.world.pass_until(MAX_WAIT, |world| ids.iter().all(|id| !world.node(*id).is_up()));
    }

    /// Lists the files once, as rsync and `cp` do. If a purge takes one meanwhile, the tool fails, and the administrator repeats it.
    fn back_up(&mut self, plan: &Plan) -> Step<Backup> {
        if plan.has_open_end {
            return self.copy_of_cut_off_leader();
        }
        let disk = self.world.node(plan.source).disk.clone();
        if !plan.is_live {
            self.stop(&[plan.source], Stop::Orderly);
        }
        let mut backup = Backup::default();
        for path in files::in_any_order(&disk, &mut self.prng) {
            if !backup.add(&disk, &path) {
                backup = Backup::of_volume(&disk);
                break;
            }
            if plan.is_live && self.prng.chance(300) {
                self.write()?;
            }
        }
        if !plan.is_live {
            self.world.boot(plan.source);
        }
        self.settle().map(|()| backup)
    }

    fn start_again(&mut self, plan: &Plan, backup: &Backup) -> Outcome {
        let mut outcome = Outcome::default();
        for (id, pause) in &plan.starts {
            self.world.boot(*id);
            if let Some((_, _, Some((what, path)))) = plan.second_strike.filter(|(struck, ..)| struck == id) {
                let (what, path, after) = (what.to_owned(), path.to_owned(), self.prng.below(3));
                self.world.node(*id).disk.plan(Planned::PowerCut { what, path, after });
            }
            let (is_early, end) = (outcome.leader.is_none(), self.world.now() + pause);
            outcome.early.extend(is_early.then_some((*id, self.world.now())));
            if self.world.pass_until(*pause, has_leader) && is_early {
                outcome.record_leader(self.world, &self.acked);
            }
            self.world.pass_until(end.saturating_sub(self.world.now()), |_| false);
        }
        if let Some((id, change, during)) = plan.second_strike {
            let delay = during.map_or(self.prng.below(400) * MS, |_| MAX_WAIT);
            self.world.pass_until(delay, |world| !world.node(id).is_up());
            self.world.node(id).disk.clear_plan();
            self.stop(&[id], Stop::PowerCut);
            self.change(id, change, backup);
            self.world.boot(id);
        }
        if outcome.leader.is_none() && self.world.pass_until(MAX_WAIT, has_leader) {
            outcome.record_leader(self.world, &self.acked);
        }
        outcome
    }

    /// Runs the commands that `members` name, until they all serve. Each member gets each message's command once.
    fn follow_advice(&mut self, members: &[i64]) -> Step {
        let mut followed = BTreeSet::new();
        while !self
            .world
            .pass_until(MAX_WAIT, |world| world.up().len() == members.len() && world.settled().is_ok())
        {
            let mut said: Vec<_> =
                members.iter().filter_map(|id| Some((*id, self.message_of(*id)?))).collect();
            said.sort_by_key(|(id, text)| {
                (text.contains("Do what "), std::cmp::Reverse(files::last_zxid(self.world, *id)))
            });
            let Some((id, text)) =
                said.first().filter(|message| followed.insert((*message).clone()) && followed.len() < 20)
            else {
                return Err(Violation::new("EachRefusalHasAWayOut", format!("the members say {said:?}")));
            };
            self.world.counters.commands += 1;
            self.world.note(&format!("administrator reads at {id}: {text}"));
            self.run_command(*id, text);
        }
        Ok(())
    }

    fn message_of(&self, id: i64) -> Option<String> {
        let (node, Some(peer_status)) = (self.world.node(id), self.world.peer_status(id)) else {
            let Some(HaltReason::CorruptData(text)) = &self.world.node(id).halted else { return None };
            return Some(text.clone());
        };
        let suspicion =
            peer_status.suspected_divergence.map(|suspicion| format!("{suspicion}: `zk-server trust`"));
        peer_status
            .unusable
            .map(|problem| problem.to_string())
            .or(peer_status.waits.map(|text| text.to_string()))
            .or(suspicion)
            .or(node.advice.clone())
    }

    fn run_command(&mut self, id: i64, text: &str) {
        let (is_up, names_trust) = (self.world.node(id).is_up(), text.contains("`zk-server trust`"));
        let leaders = self.world.leaders();
        if self.world.node_mut(id).advice.take_if(|advice| advice == text).is_some() {
            let resign = |leader| self.world.ask(leader, AdminAction::Resign { successor: None });
            return leaders.into_iter().for_each(resign);
        }
        if is_up && text.contains("`zk-server resync`") {
            let done = self.world.counters.admin_actions;
            self.world.ask(id, AdminAction::Resync { reason: "as the message says".into() });
            if self.world.pass_until(TEN_TICKS, |world| world.counters.admin_actions > done) {
                return;
            }
        }
        if is_up {
            if names_trust {
                self.world.ask(id, AdminAction::Trust);
            } else if text.contains("`zk-server initialize`") {
                self.world.ask(id, AdminAction::Initialize { without: Vec::new(), assume_new: true });
            }
            return;
        }
        let answer = if names_trust { self.world.trust_stopped(id) } else { Err(text.to_owned()) };
        if answer.is_err_and(|text| text.contains("move version-2 away")) {
            self.change(id, Change::Empty, &Backup::default());
        }
        self.world.boot(id);
    }
}
