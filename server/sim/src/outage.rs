//! The oracle for needless waiting. Members fail in ordinary ways, and some stay down. If those that run are a quorum and
//! provably have each commit, they must commit a new write within `TICKS_TO_SERVE`, whatever `initLimit` and `syncLimit` say.
//!
//! The other runs end with all members up, so they cannot see a wait for an absent one. Here the timing is that of a real
//! `zoo.cfg`, and each failure closes its connections. A machine that only falls silent has the limits of `docs/concepts/failures.md`.
//! The usual oracles check meanwhile that the haste loses no write.

use zk_core::admin_actions::AdminAction;
use zk_core::config::Timing;
use zk_core::effect::HaltReason;
use zk_core::input::Input;
use zk_core::peer_status::Role;
use zk_jute::Zxid;

use crate::clock::{MS, Nanos};
use crate::disk::Tear;
use crate::event::Event;
use crate::net::Delays;
use crate::options::{Options, draw_limit};
use crate::oracle::Violation;
use crate::prng::Prng;
use crate::run::{Report, run_with};
use crate::scenario::start::plain;
use crate::world::World;

const TICK_MS: u64 = 2_000;
const TICK: Nanos = TICK_MS * MS;
/// Less than the smallest `syncLimit`, so no wait for that limit can hide in it.
const TICKS_TO_SERVE: u64 = 3;
const INCIDENTS: usize = 3;

/// Plays one seed.
pub fn run(seed: u64, keep_trace: bool) -> Report {
    run_with(options(seed), keep_trace, |world| {
        let prng = Prng::new(world.options.seed, "outages");
        let result = Outages { world, prng, lagging: Vec::new() }.play();
        world.oracles.are_off = false;
        world.oracles.check(result);
    })
}

fn options(seed: u64) -> Options {
    let prng = &mut Prng::new(seed, "options");
    let voters = *prng.pick(&[3, 3, 3, 4, 5, 5, 7]).unwrap_or(&3);
    let sync_limit = draw_limit(prng);
    Options {
        seed,
        tick_ms: TICK_MS,
        init_limit: draw_limit(prng),
        sync_limit,
        timing: Timing::of(TICK_MS, sync_limit),
        finalize_ms: 200,
        delays: Delays { least: MS, most: prng.between(1, 20) * MS },
        disk_most: prng.between(1, 30) * MS,
        commit_log_count: *prng.pick(&[3, 500]).unwrap_or(&500),
        snapshot_parts: (2, 50 * MS),
        clients: 2,
        think: 50 * MS,
        session_timeout_ms: 30_000,
        ..plain(voters)
    }
}

struct Outages<'a> {
    world: &'a mut World,
    prng: Prng,
    /// The leader and the follower of each link on which the leader's packets wait.
    lagging: Vec<(i64, i64)>,
}

impl Outages<'_> {
    fn play(&mut self) -> Result<(), Violation> {
        self.world.supervised = false;
        self.world.faults_enabled = true;
        self.world.boot_all();
        for _ in 0..self.world.options.clients {
            let client = self.world.add_client();
            self.world.event_queue.after(MS, Event::Client { client });
        }

        for _ in 0..INCIDENTS {
            self.start_all()?;
            match self.prng.below(6) {
                0 => self.minority_stops()?,
                1 | 2 => self.quorum_returns()?,
                3 => self.snapshot_is_interrupted()?,
                4 => self.resync_is_interrupted()?,
                _ => self.operator_replaces_a_volume()?,
            }
        }
        self.start_all()?;

        if self.prng.chance(300) {
            self.new_disk_beside_absent_voters()
        } else {
            self.voters_stop_during_a_move()
        }
    }

    /// As many voters stop as a quorum can spare. The links between two others may break during their election.
    fn minority_stops(&mut self) -> Result<(), Violation> {
        self.stop_all_but_a_quorum(None);

        if self.prng.chance(500) {
            self.pause(300);
            let survivors = self.shuffled(self.world.up());
            self.world.break_links(survivors[0], survivors[1]);
        }
        self.require_service(TICKS_TO_SERVE, "a minority has stopped")
    }

    /// A majority stops. Later, enough of them for a quorum start nearly together, as after the restart of a node.
    fn quorum_returns(&mut self) -> Result<(), Violation> {
        let quorum = self.quorum();
        let mut stopped = self.shuffled(self.world.up());
        stopped.truncate(stopped.len() - self.prng.below(quorum as u64) as usize);
        for id in &stopped {
            self.stop(*id);
            self.pause(100);
        }
        self.pause(3_000);

        let needed = quorum - self.world.up().len();
        let returning = self.prng.between(needed as u64, stopped.len() as u64) as usize;
        for id in self.shuffled(stopped).into_iter().take(returning) {
            self.pause(150);
            self.world.boot(id);
        }
        self.require_service(TICKS_TO_SERVE, "a quorum has returned")
    }

    /// A follower loses its disk. Other voters stop after the leader has begun to send it a snapshot.
    fn snapshot_is_interrupted(&mut self) -> Result<(), Violation> {
        let (leader, emptied) = self.empty_a_follower();
        self.pause(300);
        self.world.boot(emptied);

        let has_begun =
            |world: &World| world.node(emptied).proc.as_ref().is_some_and(|it| !it.snap_zxid.is_empty());
        self.require(TICKS_TO_SERVE, "an emptied member gets no snapshot", has_begun)?;
        let bound = self.log_end(leader);

        self.pause(100);
        self.stop_all_but_a_quorum(Some(emptied));
        self.require_service_if_covered(emptied, bound, "voters have stopped during a snapshot")
    }

    /// An intact follower resyncs, and other voters stop meanwhile. The operator fences a member before its resync, so in some
    /// runs the voters stop between these two steps.
    fn resync_is_interrupted(&mut self) -> Result<(), Violation> {
        let (_, member) = self.leader_and_follower();
        let is_fenced = self.prng.chance(300);
        let first = if is_fenced { AdminAction::Fence { reason: "for a resync".into() } } else { resync() };
        // The member goes on logging until it has carried the request out, and forgets its log at once after that.
        let (answered, done) = (self.world.answered_actions, self.world.counters.admin_actions);
        let mut bound = self.log_end(member);
        self.world.ask(member, first);
        self.world.settle_network();
        self.world.run_until(self.world.now() + TICKS_TO_SERVE * TICK, |world| {
            bound = bound.max(world.peer_status(member).unwrap_or_default().zxid_appended);
            world.answered_actions > answered
        });
        if self.world.counters.admin_actions == done {
            return Err(needless("a follower of a healthy ensemble refuses a request"));
        }

        self.pause(200);
        self.stop_all_but_a_quorum(Some(member));
        if is_fenced && !self.is_covered(member, bound) {
            self.ask(member, AdminAction::Unfence);
        } else if is_fenced {
            // The survivors must have noticed the loss of their leader.
            self.pass(500 * MS);
            if !self.ask(member, resync()) {
                return Err(needless(
                    "a fenced member refuses its resync beside a voter that has all its writes",
                ));
            }
        }
        self.require_service_if_covered(member, bound, "voters have stopped during a resync")
    }

    /// The operator records the end of the leader's log when a follower has lost its volume. Other voters stop before the
    /// follower has started again.
    fn operator_replaces_a_volume(&mut self) -> Result<(), Violation> {
        let (leader, emptied) = self.empty_a_follower();
        self.pause(100);
        let peer_status = self.world.peer_status(leader).unwrap_or_default();

        self.pause(200);
        self.stop_all_but_a_quorum(Some(emptied));
        self.world.boot(emptied);
        self.ask(emptied, AdminAction::BoundVote((peer_status.current_epoch, peer_status.zxid_appended)));
        self.require_service_if_covered(
            emptied,
            peer_status.zxid_appended,
            "voters have stopped beside a new volume",
        )
    }

    /// The operator stops a follower for a new volume, and other voters stop before it has seen the new pod. The bound is what
    /// the follower has named at its stop.
    fn voters_stop_during_a_move(&mut self) -> Result<(), Violation> {
        let (leader, moved) = self.leader_and_follower();
        self.let_some_lag(leader, moved);
        self.world.input(moved, Input::Drain);
        self.pause(5);
        self.stop_all_but_a_quorum(Some(moved));
        self.world.pass_until(TICKS_TO_SERVE * TICK, |world| !world.node(moved).is_up());
        let Some(HaltReason::Drained { last_acked: Some(bound), .. }) = self.world.node(moved).halted else {
            return Ok(());
        };

        self.world.wipe(moved);
        self.world.boot(moved);
        self.ask(moved, AdminAction::BoundVote(bound));
        self.require_service_if_covered(moved, bound.1, "voters have stopped during a move")
    }

    /// An emptied member has no bound here. So it rightly waits, but only until intact voters run that intersect every quorum.
    /// The usual oracles allow no vote of an emptied member, so this incident comes last.
    fn new_disk_beside_absent_voters(&mut self) -> Result<(), Violation> {
        self.world.options.autocreate = true;
        self.world.oracles.are_off = true;
        let (_, emptied) = self.leader_and_follower();
        self.world.kill(emptied, 0);
        self.world.wipe(emptied);
        self.stop_all_but_a_quorum(Some(emptied));
        self.world.boot(emptied);

        let intact = self.world.up().len() - 1;
        if intact + self.quorum() <= self.world.options.voters as usize {
            self.pause(30_000);
            let absent = self.world.options.machines().find(|id| !self.world.node(*id).is_up());
            absent.into_iter().for_each(|id| self.world.boot(id));
        }
        self.require_service(TICKS_TO_SERVE, "a disk is new beside absent voters")
    }

    /// Starts the members that are down, and lets the ensemble work for a while.
    fn start_all(&mut self) -> Result<(), Violation> {
        for id in self.world.options.machines() {
            if !self.world.node(id).is_up() {
                self.world.boot(id);
            }
        }
        self.require_service(TICKS_TO_SERVE, "all members run")?;

        // A leader that the others have left still serves for a moment.
        let all_serve = |world: &World| {
            world.leaders().len() == 1
                && world.up().into_iter().all(|id| world.peer_status(id).is_some_and(|it| it.serving))
        };
        self.require(TICKS_TO_SERVE, "a member does not join", all_serve)?;
        self.pass(300 * MS);
        self.require(TICKS_TO_SERVE, "a member does not stay", all_serve)
    }

    /// Kills a follower, and deletes its data. Returns the leader and that follower.
    fn empty_a_follower(&mut self) -> (i64, i64) {
        let (leader, emptied) = self.leader_and_follower();
        self.let_some_lag(leader, emptied);
        self.world.kill(emptied, 0);
        self.world.wipe(emptied);
        (leader, emptied)
    }

    /// In some runs, holds back the leader's proposals to as many followers as a quorum can spare. The leader then commits only
    /// with the help of `needed`. If `needed` loses its data and later votes for one of those followers, a write is lost.
    fn let_some_lag(&mut self, leader: i64, needed: i64) {
        if !self.prng.chance(300) {
            return;
        }

        let others = self.world.options.machines().filter(|id| ![leader, needed].contains(id)).collect();
        let count = self.world.options.voters as usize - self.quorum();
        self.lagging = self.shuffled(others).into_iter().take(count).map(|id| (leader, id)).collect();
        for (leader, follower) in &self.lagging {
            self.world.net.hold(*leader, *follower);
        }
        self.pass(200 * MS);
    }

    /// Leaves exactly a quorum. `spared` belongs to it, also if it is down.
    fn stop_all_but_a_quorum(&mut self, spared: Option<i64>) {
        let others = self.world.options.machines().filter(|id| Some(*id) != spared).collect();
        let count = self.world.options.voters as usize - self.quorum();
        for id in self.shuffled(others).into_iter().take(count) {
            self.stop(id);
            self.pause(20);
        }

        for (leader, follower) in std::mem::take(&mut self.lagging) {
            self.world.break_links(leader, follower);
            self.world.net.release(self.world.now(), leader, follower);
        }
    }

    fn stop(&mut self, id: i64) {
        self.world.note(&format!("outage: {id} stops"));
        match self.prng.below(3) {
            0 => self.world.kill(id, 0),
            1 => {
                // What the member has sent last never arrives.
                for other in self.world.up() {
                    self.world.break_links(id, other);
                }
                self.world.power_cut(id, 0, Tear::Sectors(512));
            }
            _ => {
                self.world.input(id, Input::Drain);
                self.world.pass_until(TICK, |world| !world.node(id).is_up());
                self.world.kill(id, 0);
            }
        }
    }

    /// Whether a voter other than `member` runs, and has logged `bound`.
    fn is_covered(&self, member: i64, bound: Zxid) -> bool {
        self.world.up().into_iter().any(|id| id != member && self.log_end(id) >= bound)
    }

    /// `member` has acknowledged at most `bound`. If no survivor has that much, the ensemble rightly waits.
    fn require_service_if_covered(
        &mut self,
        member: i64,
        bound: Zxid,
        incident: &str,
    ) -> Result<(), Violation> {
        if self.is_covered(member, bound) {
            return self.require_service(TICKS_TO_SERVE, incident);
        }

        // This is the time in which a wrong vote would lose a write.
        self.pass(TICK);
        Ok(())
    }

    /// A leader must commit a transaction that no member has yet.
    fn require_service(&mut self, ticks: u64, incident: &str) -> Result<(), Violation> {
        let known = self.world.up().into_iter().map(|id| self.log_end(id)).max().unwrap_or_default();
        let has_committed = |world: &World| {
            world.up().into_iter().filter_map(|id| world.peer_status(id)).any(|peer_status| {
                peer_status.role == Role::Leading && peer_status.serving && peer_status.zxid_committed > known
            })
        };
        self.require(ticks, &format!("{incident}, and no write is committed"), has_committed)
    }

    fn require(&mut self, ticks: u64, fault: &str, holds: impl Fn(&World) -> bool) -> Result<(), Violation> {
        if self.world.pass_until(ticks * TICK, holds) {
            return Ok(());
        }

        let Options { init_limit, sync_limit, .. } = self.world.options;
        let roles: Vec<_> = self
            .world
            .up()
            .into_iter()
            .map(|id| (id, self.world.peer_status(id).map(|it| it.role)))
            .collect();
        Err(needless(&format!(
            "{fault} in {ticks} ticks, with initLimit={init_limit} syncLimit={sync_limit}: {roles:?}"
        )))
    }

    /// Returns true if the member has carried the admin action out.
    fn ask(&mut self, id: i64, action: AdminAction) -> bool {
        let (answered, done) = (self.world.answered_actions, self.world.counters.admin_actions);
        self.world.ask(id, action);
        self.world.pass_until(TICKS_TO_SERVE * TICK, |world| world.answered_actions > answered);
        self.world.counters.admin_actions > done
    }

    fn pass(&mut self, time: Nanos) {
        self.world.pass_until(time, |_| false);
    }

    /// Lets a random time pass, so that the seeds try the events in different orders.
    fn pause(&mut self, most_ms: u64) {
        let time = self.prng.below(most_ms) * MS;
        self.pass(time);
    }

    fn leader_and_follower(&mut self) -> (i64, i64) {
        let leader = self.world.leaders().first().copied().unwrap_or(1);
        let followers = self.world.options.machines().filter(|id| *id != leader).collect();
        (leader, self.shuffled(followers)[0])
    }

    fn log_end(&self, id: i64) -> Zxid {
        self.world.peer_status(id).unwrap_or_default().zxid_appended
    }

    const fn quorum(&self) -> usize {
        self.world.options.voters as usize / 2 + 1
    }

    fn shuffled(&mut self, mut ids: Vec<i64>) -> Vec<i64> {
        ids.sort_by_cached_key(|_| self.prng.below(1_000));
        ids
    }
}

fn resync() -> AdminAction {
    AdminAction::Resync { reason: "a user asked for it".into() }
}

fn needless(text: &str) -> Violation {
    Violation::new("NoNeedlessWait", text)
}
