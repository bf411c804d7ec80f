//! Ends a role, and begins the next one.
//!
//! The old role closes its links, the disk completes all that the role has asked for, and the member reads the disk again if its
//! memory may differ. Only then does it join an election. So a vote for itself never claims more than is durable, and no late
//! write of an old role follows it. One vote is sent earlier: that of a stopping or fenced leader for its successor, in `end_role`.

use zk_jute::{Epoch, ServerId, Zxid};

use super::{CtxParts, Peer, RoleState, VoteRecovery};
use crate::effect::{Effect, HaltReason, Observation, Sink};
use crate::election::{Candidacy, CandidacyTurns, Election, ElectionIntervals, ElectionOutcome};
use crate::input::DiskHeadroom;
use crate::mutants::{mutant, mutate};
use crate::recovery::data_state::VotingRule;
use crate::recovery::resync::Resync;
use crate::role::{EndCause, Role};
use crate::time::Instant;
use crate::zab::leader::{Leader, LeaderPhase};
use crate::zab::learner::{Learner, LearnerStage, NEWER_HISTORY};
use crate::zab::member::{LongTxn, RoleEnd};
use crate::zab::standalone::Standalone;

/// First backoff after a failed write, ticks; doubles with every failure up to [`BACKOFF_TICKS_MAX`].
const BACKOFF_TICKS: u64 = 2;
/// Unit of the pause after failed attempts, milliseconds. The first pause follows the second failure in a row, and is four times
/// this: 100 ms. It then doubles up to [`PAUSE_MS_MAX`].
const PAUSE_MS: u64 = 25;
/// Longest pause, milliseconds: about what upstream's pause between attempts to connect is.
const PAUSE_MS_MAX: u64 = 1_000;
/// Longest backoff, ticks: a minute with the usual tick.
const BACKOFF_TICKS_MAX: u64 = 30;

const MEMBERS_MISSING: &str = "this server has been a member of an ensemble, and would now run standalone beside the other voters, \
     so that writes would be lost. Put the server.N lines of all members back. If the others are gone for good, leave only the line \
     of this server, and set standaloneEnabled=false (ZOO_STANDALONE_ENABLED in the image). If these files are a copy that will never join them, run `zk-server trust`";

/// The longest turn of the old or the new voters in an election. That is the usual `syncLimit`. A higher one is meant for slow disks,
/// which do not delay a vote, and would only prolong a turn in which no candidate can win.
const TURN_TICKS_MAX: u64 = 5;

impl Peer {
    /// Ends the role. The next one begins when all disk operations are complete.
    pub(super) fn leave(&mut self, parts: &mut CtxParts<'_>, why: &str) {
        self.end_role(parts, EndCause::Other, why);
        self.await_disk(parts);
    }

    /// Closes the links, and parks or closes the clients. Nothing is sent any more when disk operations of this role complete
    /// (invariant 5).
    pub(super) fn end_role(&mut self, parts: &mut CtxParts<'_>, cause: EndCause, why: &str) {
        let cause = self.underlying(cause);
        self.count_attempt();
        // `true` says that the role has ended, so an action that still waits for its change of the members is refused.
        self.action_reconfigured(parts, true);
        self.close_log_repair(parts);
        self.read_only.stop(&mut parts.ctx(&mut self.member));

        let mut successor_vote = None;
        // A Java leader does not log that a session was resumed on another member. After such a leader, this member could not tell
        // that one of its connections is outdated, so it keeps none of them.
        let mut resumptions_logged = true;
        let mut ctx = parts.ctx(&mut self.member);
        match &mut self.role {
            RoleState::Leading(leader) => {
                successor_vote = leader.successor_vote(&ctx);
                leader.close_all(&mut ctx, why);
            }
            RoleState::Learning(learner) => {
                resumptions_logged = learner.leader_logs_resumptions;
                learner.close_all(&mut ctx, why);
            }
            RoleState::Looking(election) => self.round = election.round(),
            RoleState::Standalone(_)
            | RoleState::Loading
            | RoleState::DiskBackoff(_)
            | RoleState::AwaitingDisk
            | RoleState::Fenced
            | RoleState::Unusable(_)
            | RoleState::Pausing(_)
            | RoleState::Stopping
            | RoleState::Halted => {}
        }
        ctx.observe(Observation::LeftRole { why: why.to_owned(), cause });

        if let Some(resync) = &mut self.member.resync {
            resync.interrupted(why);
        }
        self.park_or_close(parts, resumptions_logged);
        // The disk operations that are still open belong to an ended role from here on.
        self.member.io.begin_incarnation();
        // The member forgets what belonged to the role: a large transaction that another thread applies, its vote and its reason
        // not to vote, and the two leaders to which `begin` would go without an election. `conclude` sets those after this
        // function, if the role has ended itself: `designated` if a reconfiguration has named the next leader, and
        // `snapshot_source` if the leader's DIFF or TRUNC did not fit.
        self.member.long_txn = LongTxn::None;
        self.vote = None;
        self.vote_wait = None;
        self.designated = None;
        self.snapshot_source = None;
        self.role = RoleState::AwaitingDisk;

        // A leader that stops or is fenced holds no next election, so it votes for its successor now.
        // That need not wait for the disk. The vote names the successor's log, not this member's, and the successor got the no-op
        // only after it had acknowledged all that this member has appended.
        self.successor = successor_vote;
        let skips_election = self.drain.is_some() || self.member.data_state.fence().is_some();
        if skips_election && let Some(successor_vote) = self.successor.take() {
            self.vote_for_successor(parts, successor_vote);
        }
    }

    /// Returns the real cause of the end of a role, which does not know why it was told to hand over or to end.
    fn underlying(&self, cause: EndCause) -> EndCause {
        match cause {
            EndCause::HandOver | EndCause::Other if self.drain.is_some() => EndCause::Stopping,
            EndCause::HandOver | EndCause::Other if self.member.data_state.fence().is_some() => {
                EndCause::Fenced
            }
            // A leader also hands over by itself, if its disk lags behind those of a quorum or is nearly full.
            EndCause::HandOver if self.member.disk_lag.is_slow() => EndCause::SlowDisk,
            EndCause::HandOver if self.member.disk_headroom() == DiskHeadroom::Critical => EndCause::FullDisk,
            cause => cause,
        }
    }

    /// A member that will look for a leader parks its connections. They stay parked if an attempt to find one fails.
    fn park_or_close(&mut self, parts: &mut CtxParts<'_>, resumptions_logged: bool) {
        let config = &self.member.config;
        // A standalone server has no `membership`.
        let returns =
            config.membership.is_some() && self.drain.is_none() && self.member.data_state.fence().is_none();
        // A disk that lags behind those of a quorum would keep them waiting, because a member applies only what it has logged.
        let parks = returns && config.hold_connections && !self.member.disk_lag.is_slow();
        let mut ctx = parts.ctx(&mut self.member);
        // Only the end of a role that served clients begins the parking. After a failed attempt, connections that are parked
        // already stay so, with their first deadline. If none are, the member refuses clients until a role serves.
        if parks && ctx.member.shared.is_serving() {
            ctx.begin_parking(resumptions_logged);
        } else if !parks || ctx.member.clients.parked.is_none() {
            ctx.close_clients();
        }
    }

    /// Whether the present role serves. A learner that does has everything that its leader had committed. `None` unless the
    /// member leads, learns or is standalone.
    pub(super) const fn serves(&self) -> Option<bool> {
        match &self.role {
            RoleState::Learning(learner) => Some(matches!(learner.stage, LearnerStage::Broadcast)),
            RoleState::Leading(leader) => Some(matches!(leader.phase, LeaderPhase::Broadcast)),
            RoleState::Standalone(_) => Some(true),
            _ => None,
        }
    }

    /// Counts a role that ended without having served, and resets the count after one that served.
    fn count_attempt(&mut self) {
        let Some(served) = self.serves() else { return };
        if served {
            // The reports and the progress towards voting again were for the election before that role.
            self.replies.forget_reports();
            // So was a late vote of the leader. Its report may say that it is empty.
            self.kept_votes.retain(|_, vote| vote.election_epoch > self.round.to_wire());
            self.vote_recovery = VoteRecovery::default();
        }
        self.failed_attempts.record(&self.member.members().committed, served);
    }

    /// Once the disk has nothing left to do: read it again if memory may differ, or look for a leader, or stop.
    pub(super) fn await_disk(&mut self, parts: &mut CtxParts<'_>) {
        if !matches!(self.role, RoleState::AwaitingDisk) || !self.member.io.is_drained() {
            return;
        }

        let memory_may_differ = self.member.journal.is_dirty();
        mutate!(mutant!("keep_memory_after_failed_sync") => memory_may_differ = false);
        if memory_may_differ {
            self.load(parts);
        } else {
            self.begin(parts);
        }
    }

    /// Starts an election, after a pause if the last attempts to lead or to learn have ended without serving. Without the pause,
    /// a learner that is refused at once would try again as fast as the network allows.
    fn start_election_or_pause(&mut self, parts: &mut CtxParts<'_>) {
        match self.pause_ms() {
            0 => self.start_election(parts),
            pause_ms => self.role = RoleState::Pausing(parts.now.mono.plus_ms(pause_ms)),
        }
    }

    /// The pause before the next election. It grows with the attempts in a row that have ended without serving.
    pub(super) fn pause_ms(&self) -> u64 {
        match self.failed_attempts.among(&self.member.members().committed) {
            0 | 1 => 0,
            count => (PAUSE_MS << count.min(8)).min(PAUSE_MS_MAX),
        }
    }

    /// A write failed. The member backs off, so that a member with a working disk can lead, and then reads its disk again.
    pub(super) fn back_off(&mut self, parts: &mut CtxParts<'_>) {
        let ticks = (BACKOFF_TICKS << self.disk_failures.min(8)).min(BACKOFF_TICKS_MAX);
        self.disk_failures = self.disk_failures.saturating_add(1);
        self.waiting.refuse_all(parts.out);
        self.role = RoleState::DiskBackoff(parts.now.mono.plus_ms(self.member.ticks_ms(ticks)));
    }

    /// Memory equals disk: begins the next role. A standalone server never looks for a leader.
    pub(super) fn begin(&mut self, parts: &mut CtxParts<'_>) {
        let snapshot_source = self.take_snapshot_source();

        if self.drain.is_some() {
            // This last write of a drain tells the next start that the process stopped in good order, and where its log ends.
            self.write_clean_marker(parts);
        } else if self.member.data_state.fence().is_some() {
            self.enter_fenced(parts);
        } else if self.member.awaits_trust() {
            // The member stays between two roles, and `trust` begins the next one.
            self.role = RoleState::AwaitingDisk;
        } else if self.member.config.membership.is_none() {
            // The server was a member when a resync moved its files away, and must not serve an empty tree in their place.
            if self.member.resync.as_ref().is_some_and(Resync::lacks_data) {
                let text = "the data was set aside, and a standalone server has no leader that would replace it. Start it as a member, \
                     or run `zk-server trust` to take the data back";
                return self.halt(parts, HaltReason::CorruptData(text.to_owned()));
            }
            // The other voters may go on meanwhile. Then either their writes or those of this server would be lost.
            if self.member.lineage_tracker.has_other_voters() {
                return self.halt(parts, HaltReason::Misconfigured(MEMBERS_MISSING.to_owned()));
            }
            let mut ctx = parts.ctx(&mut self.member);
            let standalone = Standalone::start(&mut ctx);
            self.role = RoleState::Standalone(Box::new(standalone));
            self.role_changed(parts.out, Role::Standalone, self.member.epochs().current);
            // So a standalone server always gets the shortest backoff after a failed write. A member of an ensemble resets the
            // count only when a write has succeeded in a role that serves.
            self.disk_failures = 0;
        } else if self.adopt_announced_members(parts) {
            // Another member's vote has announced a newer configuration, which is being written. The next role begins when that
            // is in force, so that the election counts the right voters.
        } else if let Some(outcome) = self.designated.take().or(snapshot_source) {
            // No election is needed: a reconfiguration has named the leader (`designated`), or the member returns to its last one.
            self.go_with(parts, outcome);
        } else {
            self.start_election_or_pause(parts);
        }
        // An action that came while the disk was read has waited until here.
        self.begin_action(parts);
    }

    /// The leader to which this member returns without an election, to ask for a snapshot.
    ///
    /// A leads with 100 writes, and B and C both find that its DIFF does not fit their few. If they held an election, A
    /// would take no part in it, and they would elect one of themselves.
    fn take_snapshot_source(&mut self) -> Option<ElectionOutcome> {
        let source = self.snapshot_source.take()?;

        // The leader may have ended its role while this member read its disk. Its vote for a new election
        // would then be among the kept ones.
        let is_looking = self.kept_votes.contains_key(&source.leader);
        if is_looking || self.member.unreachable.contains(&source.leader) {
            return None;
        }

        // The votes that were kept are for an election that this member skips.
        self.kept_votes.clear();
        Some(source)
    }

    /// Starts an election from what is durable.
    pub(super) fn start_election(&mut self, parts: &mut CtxParts<'_>) {
        let config = &self.member.config;
        let intervals = ElectionIntervals {
            min_ms: config.election_min_ms,
            max_ms: config.election_max_ms,
            finalize_ms: config.election_finalize_ms,
        };

        // The voters that the list leaves out may have gone on meanwhile.
        if self.member.quorum().leaves_a_quorum_out() {
            self.skip_epochs();
        }
        self.renew_standing(parts.now.mono);

        // A member that may have lost acknowledged writes abstains, or votes only for a log with its required position. The first
        // vote and the candidacy below depend on that rule.
        self.update_voting_rule(parts);
        let first_vote = self.first_vote();
        let now = parts.now.mono;
        self.next_vote_check = now.plus_ms(self.member.config.tick_ms);
        // With `readonlymode.enabled`, the member serves reads if this election takes long.
        self.read_only.expect(&self.member, now);
        let candidacy = self.candidacy(now);
        let mut election =
            Election::start(self.member.my_id(), candidacy, intervals, self.round, first_vote, now);

        // With `listen_first`, the member offers itself only `delay_ms` after it has heard a quorum. There is a delay if its tree
        // may be wrong, so that a member with a right one wins. `unheard` marks a leader that heard no quorum: it may be able to
        // send and not to receive, and would then win each election again, and never lead.
        let delay_ms = self.candidacy_delay_ms() + self.delay_for_left_out_voters_ms();
        let may_be_deaf = self.unheard;
        mutate!(mutant!("deaf_leader_stands") => may_be_deaf = false);
        if delay_ms > 0 || may_be_deaf {
            election.listen_first(delay_ms);
        }
        if let Some(successor) = self.successor.take() {
            election.support(successor, self.member.quorum());
        }

        let actions = election.begin(self.member.quorum(), now);
        self.round = election.round();
        self.role = RoleState::Looking(Box::new(election));
        self.role_changed(parts.out, Role::Looking, self.member.epochs().current);

        // An empty member, or one whose files may lack acknowledged writes, needs to know where the logs of the other voters end,
        // and asks at once.
        if self.unverified_cause().is_some() && self.member.data_state.voting_rule() != VotingRule::Own {
            self.ask_all(parts);
        }
        self.perform(parts, actions);
        self.replay_kept_votes(parts);
    }

    /// The time in which a voter that the list leaves out calls this member, if it still runs. A leader does so once in a tick, and
    /// any other member repeats its vote twice in a second.
    fn delay_for_left_out_voters_ms(&self) -> u64 {
        if self.member.quorum().leaves_a_quorum_out() { 2 * self.member.config.tick_ms.max(500) } else { 0 }
    }

    /// The zxid and the epoch of this member's first vote. A recovering voter names its required position. An observer sends the
    /// smallest numbers, as upstream.
    pub(super) fn first_vote(&self) -> (Zxid, i64) {
        if self.member.is_observer() {
            return (Zxid(i64::MIN), i64::MIN);
        }

        let own_position = (self.member.epochs().current, self.member.votable_zxid());
        let (epoch, zxid) = self.member.data_state.required_position().unwrap_or(own_position);
        (zxid, i64::from(epoch.get()))
    }

    pub(super) fn decided(&mut self, parts: &mut CtxParts<'_>, outcome: ElectionOutcome) {
        if let RoleState::Looking(election) = &self.role {
            self.round = election.round();
        }
        let zxid = outcome.vote.zxid;
        parts.out.emit(Effect::Observe(Observation::ElectionFinished { leader: outcome.leader, zxid }));

        if self.is_newer_than_settled_leader(outcome) {
            return self.conclude(parts, Err(RoleEnd::of(EndCause::NewerThanLeader, NEWER_HISTORY)));
        }
        self.go_with(parts, outcome);
    }

    /// Leads, or learns from the leader.
    fn go_with(&mut self, parts: &mut CtxParts<'_>, outcome: ElectionOutcome) {
        self.read_only.stop(&mut parts.ctx(&mut self.member));
        self.vote = Some(outcome.vote);
        // These two held back the candidacy of a leader that had heard no quorum, or had given way because its tree may be wrong.
        // They count for one election only.
        self.unheard = false;
        self.gave_way = false;

        // The action `resign` is answered with the winner.
        self.action_elected(parts, outcome.leader);
        if outcome.leader == self.member.my_id() {
            self.prepare_to_lead();
            self.lead(parts, outcome);
        } else {
            self.prepare_to_follow(outcome.leader);
            self.learn(parts, outcome.leader, outcome);
        }
    }

    fn lead(&mut self, parts: &mut CtxParts<'_>, outcome: ElectionOutcome) {
        self.role_changed(parts.out, Role::Leading, self.member.epochs().current);
        let mut ctx = parts.ctx(&mut self.member);
        match Leader::start(&mut ctx, outcome.vote) {
            Ok(leader) => self.role = RoleState::Leading(Box::new(leader)),
            Err(end) => return self.leave(parts, &end.why),
        }
        // These learners connected before this member knew that it had won.
        for (link, event) in self.waiting.take() {
            self.link(parts, link, event);
        }
    }

    fn learn(&mut self, parts: &mut CtxParts<'_>, leader: ServerId, outcome: ElectionOutcome) {
        let role = if self.member.is_observer() { Role::Observing } else { Role::Following };
        self.role_changed(parts.out, role, self.member.epochs().current);
        self.waiting.refuse_all(parts.out);
        // The count makes an observer try another observer master each time.
        self.learn_attempts += 1;

        // A leader that has a quorum without this member loses nothing by its vote, so it need not skip epochs.
        let is_needed = !self.replies.has_quorum_with_leader(self.member.quorum());
        let epoch_floor = if is_needed { self.member.data_state.epoch_floor() } else { Epoch::ZERO };

        let mut ctx = parts.ctx(&mut self.member);
        let learner = Learner::start(&mut ctx, outcome.vote, leader, self.learn_attempts, epoch_floor);
        self.role = RoleState::Learning(Box::new(learner));
    }

    pub(super) fn role_changed(&self, out: &mut dyn Sink, role: Role, epoch: Epoch) {
        let leader = self.vote.map(|vote| vote.leader);
        out.emit(Effect::Observe(Observation::RoleChanged { role, epoch, leader }));
    }

    /// Whether this member offers itself in the election that begins now, also during a reconfiguration.
    pub(super) fn candidacy(&self, now: Instant) -> Candidacy {
        let my_id = self.member.my_id();
        if self.member.data_state.required_position().is_some() && !self.member.is_observer() {
            // It votes only for others.
            return Candidacy::Recovering(self.member.data_state.required_commit());
        }
        if self.member.members().committed.is_voter(my_id) {
            return Candidacy::Candidate;
        }
        // With reconfig, this member may be a voter of a proposed configuration that it does not know yet. So it votes for others
        // (`VoteOnly`), and members that know that configuration count its vote.
        if !self.member.quorum().is_voter(my_id) {
            return if self.member.follows_reconfig() { Candidacy::VoteOnly } else { Candidacy::NonVoter };
        }
        if mutant!("new_voters_insist") {
            return Candidacy::Candidate;
        }
        // Only the proposed configuration has this voter, so it lets the old voters try first. But if the last role ended without
        // serving, the old members may not be able to lead.
        // After that, old and new voters take turns: this one offers itself in some rounds of the election,
        // each of at most `TURN_TICKS_MAX`, and not in others. Members that lack the proposal can elect only an old
        // voter, but the last commits may be only on new ones, so both need their chance.
        let defers = self.failed_attempts.among(&self.member.members().committed) == 0;
        Candidacy::NewVoter(CandidacyTurns::new(
            defers,
            self.member.ticks_ms(self.member.config.sync_limit.min(TURN_TICKS_MAX)),
            now,
        ))
    }
}
