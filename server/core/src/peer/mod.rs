//! One member: its role, and the rules for changing it. This folder starts and ends the roles of [`crate::zab`]; only
//! the crate root and the adapters import it.
//!
//! Between two roles the member is in `RoleState::AwaitingDisk`: the disk operations of the old role complete before the
//! member votes (ZOOKEEPER-4541, 4712), and memory that may differ from disk is read again (ZOOKEEPER-5094, 2845).

mod admin_actions;
mod audit;
mod commands;
mod drain;
mod failed_attempts;
mod handover_pause;
mod headroom;
mod log_repair;
mod members;
mod newer_history;
mod offers;
mod peer_status;
mod pending_action;
mod persisted;
mod proposed_members;
mod read_only;
mod restore;
mod rivals;
mod roles;
mod silent_leader;
mod slow_disk;
mod suspected_divergence;
mod unusable;
mod unverified;
mod vote_waits;
mod votes;
mod waiting;
mod watch_guard;

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_jute::damage::{LastAcked, LogPosition};
use zk_jute::election::Notification;
use zk_jute::{ServerId, Zxid};

use crate::config::{Membership, PeerConfig};
use crate::effect::{Effect, HaltReason};
use crate::election::{Election, ElectionOutcome, Round, Vote};
use crate::input::{Diagnosis, LinkEvent, LinkId};
use crate::intake::AcceptedInputs;
use crate::job::{JobProduct, JobResult};
use crate::mutants::{mutant, mutate};
use crate::recovery::history_choice::Standing;
use crate::recovery::vote_wait::VoteWait;
use crate::recovery::voter_replies::VoterReplies;
use crate::recovery::voting::AdminOverride;
use crate::role::EndCause;
use crate::session::LocalSessions;
use crate::time::{Instant, Now};
use crate::zab::leader::Leader;
use crate::zab::learner::Learner;
use crate::zab::log_repair_packets::RepairRequest;
use crate::zab::member::{Ctx, MemberState, RoleResult, is_handover_no_op};
use crate::zab::pending_audit::PendingAuditEntries;
use crate::zab::standalone::Standalone;
use crate::{Input, Shared, Sink};
use failed_attempts::FailedAttempts;
use handover_pause::HandoverPause;
use log_repair::LogRepair;
use pending_action::PendingAction;
use read_only::ReadOnlyService;
use waiting::WaitingLinks;
use watch_guard::WatchGuard;

/// What a peer is doing.
#[derive(Debug)]
enum RoleState {
    /// Reading its disk.
    Loading,
    /// The disk failed a write; waiting before it is read again.
    DiskBackoff(Instant),
    /// Waiting for the old role's disk operations.
    AwaitingDisk,
    /// The last attempts to learn from a leader failed; waiting before the next election.
    Pausing(Instant),
    Looking(Box<Election>),
    Leading(Box<Leader>),
    Learning(Box<Learner>),
    Standalone(Box<Standalone>),
    /// An operator's fence: the member takes part in nothing.
    Fenced,
    Unusable(UnusableData),
    /// The member stops, and writes the file that says how far its log goes.
    Stopping,
    Halted,
}

impl RoleState {
    fn repair(&mut self) -> Option<&mut LogRepair> {
        match self {
            Self::Unusable(unusable) => unusable.repair.as_deref_mut(),
            _ => None,
        }
    }
}

/// Why the data on disk is *unusable*: it is damaged, or it has diverged. See [`unusable`].
#[derive(Debug)]
struct UnusableData {
    why: Diagnosis,
    /// How far the member may have acknowledged transactions: exactly, as a lower bound, or unknown.
    last_acked: LastAcked,
    /// The member knows that the history is committed up to here; see [`zk_jute::damage::Damage::committed`].
    committed: Zxid,
    /// The files are intact, and a comparison with other members has shown their tree to be wrong.
    diverged: bool,
    /// When the member next asks the others whether it may resync. `None` if it waits for an operator.
    resyncs_at: Option<Instant>,
    /// The attempt to fetch the missing transactions from other members. `None` if that cannot help: the member has diverged,
    /// so its logs are complete and wrong, or it does not know what it has acknowledged.
    repair: Option<Box<LogRepair>>,
}

impl UnusableData {
    /// False if the member does not know what it has acknowledged, and has not diverged. The cause may then be a wrong setting,
    /// so the member does not write a newer configuration into that directory.
    fn is_damaged(&self) -> bool {
        self.diverged || self.last_acked != LastAcked::Unknown
    }

    /// The epoch and zxid that a candidate must have to get this member's vote after a resync. `None` if it cannot know.
    fn required_position(&self) -> Option<LogPosition> {
        // If its own files give only a lower bound, the log repair learns the position from the other voters.
        self.last_acked.exact().or_else(|| self.repair.as_ref()?.learned_last_acked())
    }
}

/// What a member remembers about regaining its vote. It forgets that when it has served.
#[derive(Debug, Default)]
struct VoteRecovery {
    admin_override: AdminOverride,
    /// Since when no candidate has had all that this member has quarantined.
    no_candidate_since: Option<Instant>,
    /// The member has undone a resync, because no voter had its history. That resync was allowed, so the member needs no
    /// operator's permission for the next one.
    has_taken_files_back: bool,
    /// No voter had more than its unverified files, so it goes on with them.
    has_resumed: bool,
    standing: Standing,
    /// See [`crate::recovery::history_summary::Summary::choice`].
    choice: u32,
}

/// A stop under way.
#[derive(Debug)]
struct Drain {
    /// True if the member was an established leader, which hands over. It stays true if the handover fails. The member only
    /// passes it on, in `HaltReason::Drained`.
    resigned: bool,
    /// Until then, a learner or a standalone server waits for the answers to the requests that it has taken.
    answers_until: Option<Instant>,
}

/// One member of the ensemble, all of its protocol state.
#[derive(Debug)]
pub struct Peer {
    member: MemberState,
    role: RoleState,
    /// Round of the last election (upstream `logicalclock`).
    round: Round,
    /// The vote reported to members that are still looking, while this one follows or leads.
    vote: Option<Vote>,
    /// Votes that came while this member held no election, the newest of each voter.
    kept_votes: BTreeMap<ServerId, Notification>,
    /// What the other voters have said about their data and their votes.
    replies: VoterReplies,
    vote_recovery: VoteRecovery,
    /// When [`Self::check_vote`] is due.
    next_vote_check: Instant,
    /// When [`Self::probe_for_rivals`] is due.
    next_rival_probe: Instant,
    /// Why the running election waits, as of the last check.
    vote_wait: Option<VoteWait>,
    /// The newest configuration that came with a vote.
    announced_members: Option<Membership>,
    /// The leader that a reconfiguration named, so that no election is needed.
    designated: Option<ElectionOutcome>,
    /// The leader that this member has left only to ask it for a snapshot.
    snapshot_source: Option<ElectionOutcome>,
    /// The last role was that of a leader that heard from no quorum. It may be able to send and not to receive, so it listens
    /// first in the next election. Otherwise it would win each time, and never lead.
    unheard: bool,
    /// The last role was that of a leader that suspected its tree of divergence. It delays its next candidacy, so that a member
    /// with a right tree wins.
    gave_way: bool,
    /// From a handover until the next election: the successor, and the end of its log.
    successor: Option<(ServerId, Zxid)>,
    /// Serves reads during an election, if `readonlymode.enabled` allows that.
    read_only: ReadOnlyService,
    /// Links of learners that know the outcome of the election before this member does.
    waiting: WaitingLinks,
    drain: Option<Drain>,
    /// The operator's request that has no answer yet.
    running_action: Option<PendingAction>,
    /// Spaces out the handovers of a leader whose disk is nearly full, because all disks may be.
    handover_pause: HandoverPause,
    /// Closes the connection with the most watches when the tree needs their memory.
    watch_guard: WatchGuard,
    /// Disk failures since the last time a role served; each doubles the backoff.
    disk_failures: u32,
    failed_attempts: FailedAttempts,
    /// Times this member began to learn; spreads observers over observer masters.
    learn_attempts: u64,
}

impl Peer {
    /// Starts a peer: emits [`crate::effect::PersistOp::Load`] and waits for its answer.
    pub fn new(config: PeerConfig, shared: Arc<Shared>, now: Now, out: &mut dyn Sink) -> Self {
        shared.watches.lock().set_rules(config.rules.clone());
        let mut peer = Self {
            member: MemberState::new(config, shared, now.mono),
            role: RoleState::Loading,
            round: Round::NONE,
            vote: None,
            kept_votes: BTreeMap::new(),
            replies: VoterReplies::default(),
            vote_recovery: VoteRecovery::default(),
            next_vote_check: now.mono,
            next_rival_probe: now.mono,
            vote_wait: None,
            announced_members: None,
            designated: None,
            snapshot_source: None,
            unheard: false,
            gave_way: false,
            successor: None,
            read_only: ReadOnlyService::default(),
            waiting: WaitingLinks::default(),
            drain: None,
            running_action: None,
            handover_pause: HandoverPause::default(),
            watch_guard: WatchGuard::default(),
            disk_failures: 0,
            failed_attempts: FailedAttempts::default(),
            learn_attempts: 0,
        };
        peer.load(&mut CtxParts { now, out });
        peer
    }

    /// Handles one input, which is one *step* of the core. Everything that it causes goes to `out`.
    pub fn handle(&mut self, now: Now, input: Input, out: &mut dyn Sink) {
        // Time in which the process did not run must expire no session and no learner. So while the member serves, its clock
        // skips long gaps.
        let gap_max_ms = self.pulse_ms().map_or(u64::MAX, |ms| 2 * ms);
        mutate!(mutant!("pauses_count") => gap_max_ms = u64::MAX);
        let now = Now { mono: self.member.clock.advance(now.mono, gap_max_ms), ..now };
        let parts = &mut CtxParts { now, out };
        if matches!(self.role, RoleState::Halted) {
            return;
        }

        // One step applies only so many nodes, so that a burst of commits does not hold up the other inputs.
        self.member.step_left = self.member.config.rules.step_nodes;
        match input {
            Input::Persisted { io, result } => self.persisted(parts, io, result),
            Input::SnapshotDone { zxid, result } => self.snapshot_done(parts, zxid, result),
            Input::Worked(result) => self.worked(parts, result),
            Input::Client { conn, command } => self.client(parts, conn, command),
            Input::Vote { from, notification } => {
                self.member.unreachable.remove(&from);
                self.notified(parts, from, &notification);
            }
            Input::Unreachable(member) => {
                if self.member.quorum().is_voter(member) {
                    self.member.unreachable.insert(member);
                }
            }
            Input::Link { link, event } => self.link(parts, link, event),
            // A leader does this with its heartbeat.
            Input::Tick if matches!(self.role, RoleState::Standalone(_)) => {
                parts.ctx(&mut self.member).lead_secret([])
            }
            Input::Tick => {}
            Input::Drain => self.begin_drain(parts),
            Input::Action { id, action } => self.accept_action(parts, id, action),
            Input::Resident(bytes) => {
                self.member.resident_measured(bytes);
                self.watch_guard.check(&mut parts.ctx(&mut self.member));
            }
            Input::Resized(budget) => self.member.resize(*budget),
            Input::Space(space) => self.space_measured(parts, &space),
        }

        // Any input can have made one of these due.
        self.apply_remaining_commits(parts);
        self.drop_needless_yield();
        // A member that suspects its tree ends its role, because members compare their trees when they synchronize.
        self.leave_if_suspect(parts);
        // The role gets the client commands for which it had no room earlier.
        self.take_deferred(parts);
        self.excuse_unreachable(parts);
        self.tick(parts);
        self.probe_for_rivals(parts);
        // A follower with a slow disk sends its clients away, and a leader hands over.
        self.watch_disk(parts);
        self.hand_over_if_full(parts);
        // A member that stops ends its role once it has answered its requests.
        self.leave_if_answered(parts);
        // Appends wait in memory while the disk lacks space for a longer log.
        self.release_appends(parts);
        self.audit_role(parts);
    }

    /// True if an earlier step has left transactions for the next ones.
    fn has_unapplied_commits(&self) -> bool {
        // The transactions behind one that a job applies must wait for it.
        self.member.journal.has_applicable()
            && self.serves() == Some(true)
            && !self.member.long_txn.is_running()
    }

    fn worked(&mut self, parts: &mut CtxParts<'_>, JobResult(job, product): JobResult) {
        let mut ctx = parts.ctx(&mut self.member);
        let flow = match (product, &mut self.role) {
            (JobProduct::Applied(copy), _) => return ctx.member.long_txn.worked(job, copy),
            (JobProduct::Prepared(made), RoleState::Leading(leader)) => leader.prepared(&mut ctx, job, *made),
            (JobProduct::Prepared(made), RoleState::Standalone(alone)) => {
                alone.prepared(&mut ctx, job, *made)
            }
            // The role that began to turn this request into a transaction has ended.
            (JobProduct::Prepared(_), _) => Ok(()),
        };
        self.conclude(parts, flow);
    }

    fn apply_remaining_commits(&mut self, parts: &mut CtxParts<'_>) {
        if self.member.step_left == 0 || !self.has_unapplied_commits() {
            return;
        }

        let mut ctx = parts.ctx(&mut self.member);
        let flow = match &mut self.role {
            RoleState::Leading(leader) => leader.commit(&mut ctx),
            RoleState::Learning(learner) => {
                learner.apply(&mut ctx);
                Ok(())
            }
            // For a standalone server, what is durable is committed.
            RoleState::Standalone(standalone) => standalone.durable(&mut ctx),
            _ => Ok(()),
        };
        self.conclude(parts, flow);
    }

    /// Which kinds of input the member accepts now. The others have to wait at the adapter, each kind in its order.
    pub fn accepted_inputs(&self) -> AcceptedInputs {
        if self.serves() != Some(true) {
            // A synchronization that lacks memory for more of the leader's data pauses by not reading its link.
            let waits =
                matches!(&self.role, RoleState::Learning(learner) if learner.awaits_memory(&self.member));
            return AcceptedInputs { requests: true, links: !waits };
        }
        // The limits depend on whether this member orders the writes (`primary`). A leader that resigns reads its links in any
        // case, because the handover needs the ACKs.
        let accepted = self.member.accepted_inputs(self.primary().is_some());
        let resigns = matches!(&self.role, RoleState::Leading(leader) if leader.is_resigning());
        AcceptedInputs {
            links: accepted.links || resigns,
            // While a job prepares a very large request, a further one would force the core to do that work itself.
            requests: accepted.requests && !self.has_long_request(),
        }
    }

    /// Bytes that may wait for one learner. Beyond that, the adapter holds requests back for it or closes its link. Transactions
    /// in flight are in memory anyway, so their weight is added to the limit.
    pub fn lag_max(&self) -> usize {
        self.member.memory.lag_max() + self.member.journal.unapplied_weight()
    }

    /// True if memory has room for the old nodes of a snapshot that a learner has not taken yet. Otherwise the adapter closes
    /// that learner's link.
    pub fn has_headroom_for(&self, tree_snapshot: crate::config::TreeAge) -> bool {
        self.member.memory.has_headroom_for(tree_snapshot)
    }

    /// True if [`Input::Resident`] is wanted now. The adapter also sends it now and then.
    pub const fn wants_resident(&self) -> bool {
        self.member.memory.wants_measurement()
    }

    /// When [`Input::Tick`] is wanted next, in the adapter's time. The deadlines are in the time of the member's clock, which
    /// skips pauses of the process, so `clock.real` converts them.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.has_unapplied_commits() || self.has_deferred_due() {
            return Some(self.member.clock.real_now());
        }
        let audit = self.member.pending_audit.as_ref().and_then(PendingAuditEntries::deadline);
        // Some parked connections are sent away at `long_at`, and the parking ends at `until`.
        let hold = self.member.clients.parked.as_ref().map(|hold| hold.long_at.unwrap_or(hold.until));
        let answers = self.drain.as_ref().and_then(|drain| drain.answers_until);
        [
            self.role_deadline(),
            self.action_deadline(),
            self.vote_check_deadline(),
            self.leader_probe_deadline(),
            self.local_deadline(),
            self.member.held_append_deadline(),
            audit,
            hold,
            answers,
        ]
        .into_iter()
        .flatten()
        .map(|deadline| self.member.clock.real(deadline))
        .chain(self.pulse_ms().map(|ms| self.member.clock.real_now().plus_ms(ms)))
        .min()
    }

    /// A member that serves asks for a tick this often. A much longer time without an input shows that it did not run.
    fn pulse_ms(&self) -> Option<u64> {
        (self.serves() == Some(true)).then_some(self.member.config.timing.heartbeat_ms)
    }

    /// No local session expires while the connections are parked, because their touches are dropped meanwhile.
    fn local_deadline(&self) -> Option<Instant> {
        self.member
            .local
            .as_ref()
            .filter(|_| self.member.clients.parked.is_none())
            .and_then(LocalSessions::next_deadline)
    }

    fn role_deadline(&self) -> Option<Instant> {
        match &self.role {
            RoleState::DiskBackoff(until) | RoleState::Pausing(until) => Some(*until),
            RoleState::Looking(election) => {
                self.read_only.deadline().into_iter().chain([election.deadline()]).min()
            }
            RoleState::Leading(leader) => leader.next_deadline(),
            RoleState::Learning(learner) => learner.next_deadline(),
            RoleState::Standalone(standalone) => standalone.next_deadline(),
            RoleState::Unusable(_) => self.unusable_deadline(),
            RoleState::Loading
            | RoleState::AwaitingDisk
            | RoleState::Fenced
            | RoleState::Stopping
            | RoleState::Halted => None,
        }
    }

    fn tick(&mut self, parts: &mut CtxParts<'_>) {
        let now = parts.now.mono;
        if self.action_deadline().is_some_and(|at| at <= now) {
            self.action_tick(parts);
        }
        if self.vote_check_deadline().is_some_and(|at| at <= now) {
            self.check_vote(parts);
        }
        if self.leader_probe_deadline().is_some_and(|at| at <= now) {
            self.probe_leader(parts);
        }
        if self.local_deadline().is_some_and(|at| at <= now) {
            parts.ctx(&mut self.member).expire_local_sessions();
        }
        if self.role_deadline().is_none_or(|at| at > now) {
            return;
        }
        if matches!(self.role, RoleState::Looking(_)) {
            self.read_only.begin_if_due(&mut parts.ctx(&mut self.member));
        }
        let mut ctx = parts.ctx(&mut self.member);
        let flow = match &mut self.role {
            RoleState::Leading(leader) => leader.tick(&mut ctx),
            RoleState::Learning(learner) => {
                // Learners that have waited too long for this member to lead go back to the election, which may need their votes.
                self.waiting.refuse_overdue(now, ctx.out);
                learner.tick(&mut ctx)
            }
            RoleState::Standalone(standalone) => standalone.tick(&mut ctx),
            RoleState::Looking(election) => {
                let actions = election.tick(self.member.quorum(), now);
                if !actions.is_empty() {
                    self.waiting.refuse_overdue(now, parts.out);
                }
                self.perform(parts, actions);
                return;
            }
            RoleState::DiskBackoff(_) => {
                self.load(parts);
                return;
            }
            RoleState::Pausing(_) => {
                // A vote that came during the pause may have brought a newer configuration.
                if !self.adopt_announced_members(parts) {
                    self.start_election(parts);
                }
                return;
            }
            RoleState::Unusable(_) => return self.unusable_tick(parts),
            RoleState::Loading
            | RoleState::AwaitingDisk
            | RoleState::Fenced
            | RoleState::Stopping
            | RoleState::Halted => return,
        };
        self.conclude(parts, flow);
    }

    fn load(&mut self, parts: &mut CtxParts<'_>) {
        self.role = RoleState::Loading;
        parts.ctx(&mut self.member).begin_load();
    }

    fn link(&mut self, parts: &mut CtxParts<'_>, link: LinkId, event: LinkEvent) {
        // During its own log repair, a member offers the others what it has.
        let offers = self.offers_its_logs();
        // After a handover, the others can elect this member and connect to it before it has noticed the end of the old leader.
        let is_early = self.waiting.has(link) || matches!(event, LinkEvent::Accepted) && self.is_successor();
        let mut ctx = parts.ctx(&mut self.member);
        let flow = match &mut self.role {
            // The link asks for transactions for a log repair. A leader does not answer, because its log still changes.
            RoleState::Leading(leader) if RepairRequest::is_in(&event) => {
                let reason = "a member with corrupt data gets a resync from a leader".to_owned();
                ctx.out.emit(Effect::Close { link, reason: reason.clone() });
                leader.link(&mut ctx, link, LinkEvent::Closed { reason })
            }
            RoleState::Leading(leader) => leader.link(&mut ctx, link, event),
            RoleState::Learning(_) if is_early => return self.leaderless_link(parts, link, event),
            RoleState::Learning(learner) => learner.link(&mut ctx, link, event),
            // This member has opened the link for its own log repair.
            RoleState::Unusable(UnusableData { repair: Some(repair), .. }) if repair.has_link(link) => {
                return repair.link(&mut ctx, &mut self.replies, link, &event);
            }
            RoleState::Unusable(_) if offers => return self.leaderless_link(parts, link, event),
            RoleState::Loading | RoleState::AwaitingDisk | RoleState::Pausing(_) | RoleState::Looking(_) => {
                return self.leaderless_link(parts, link, event);
            }
            RoleState::DiskBackoff(_)
            | RoleState::Standalone(_)
            | RoleState::Fenced
            | RoleState::Unusable(_)
            | RoleState::Stopping
            | RoleState::Halted => {
                if !matches!(event, LinkEvent::Closed { .. }) {
                    ctx.out.emit(Effect::Close { link, reason: "not leading".into() });
                }
                Ok(())
            }
        };
        self.conclude(parts, flow);
    }

    /// True if the leader that this member serves with is handing over to it.
    fn is_successor(&self) -> bool {
        // The leader sends the no-op of a handover only to its successor, and never commits it.
        let next = self.member.journal.next_uncommitted();
        self.serves() == Some(true) && next.is_some_and(|txn| is_handover_no_op(txn))
    }

    /// Ends the role if it said so.
    fn conclude(&mut self, parts: &mut CtxParts<'_>, flow: RoleResult) {
        let Err(end) = flow else { return };
        // `end_role` clears `designated` and `snapshot_source` and drops the role, so these are read before it, and set after it.
        let designated = end.successor.map(|leader| self.designated(leader));
        self.gave_way = end.cause == EndCause::WrongData && matches!(self.role, RoleState::Leading(_));
        let snapshot_source = match &self.role {
            // The leader's DIFF or TRUNC did not fit this member's history, so it connects again and asks for a snapshot.
            RoleState::Learning(learner) if learner.has_found_need_for_snapshot(&self.member) => {
                Some(ElectionOutcome { leader: learner.leader, vote: learner.vote })
            }
            _ => None,
        };

        self.end_role(parts, end.cause, &end.why);
        self.designated = designated;
        self.snapshot_source = snapshot_source;
        self.unheard = end.cause == EndCause::NoQuorum;
        if end.cause == EndCause::NewerThanLeader {
            self.request_to_yield();
        }
        self.await_disk(parts);
    }

    fn halt(&mut self, parts: &mut CtxParts<'_>, reason: HaltReason) {
        self.member.shared.set_serving(false);
        self.role = RoleState::Halted;
        if let Some(pending_audit) = self.member.pending_audit.take() {
            pending_audit.end(parts.out);
        }
        parts.out.emit(Effect::Halt(reason));
    }
}

/// The caller's half of a [`Ctx`]; the other half is borrowed where it is needed.
struct CtxParts<'a> {
    now: Now,
    out: &'a mut dyn Sink,
}

impl CtxParts<'_> {
    fn ctx<'b>(&'b mut self, member: &'b mut MemberState) -> Ctx<'b> {
        Ctx { member, now: self.now, out: &mut *self.out }
    }
}
