//! The leader's role (upstream `Leader`). It guarantees that each commit is in the logs of a quorum, and that all learners get
//! the same transactions in the same order.
//!
//! This file has the state, the timers and the set of learners. The other files of this folder hold parts of [`Leader`]. Read
//! the first three in this order:
//!
//! | file | job |
//! |---|---|
//! | `discovery` | agrees on a new epoch with a quorum |
//! | `synchronization` | brings learners to the leader's history; a quorum of them establishes the leader |
//! | `broadcast` | proposes and commits |
//! | `requests`, `clients` | take in the packets of learners, and the commands of this member's clients |
//! | `logged_history`, `tentative`, `transfers` | special cases of the synchronization |
//! | `comparison`, `confirmation` | compare the leader's tree with those of its learners |
//! | `supporters` | gives up early if the leader cannot become established |
//! | `contact`, `rounds`, `barriers` | prove that a quorum still follows, and hold back the answers that need that proof |
//! | `reconfig`, `reconfig_state` | change the members |
//! | `handover` | transfers the leadership |
//!
//! A method that returns a [`RoleEnd`] ends the role, and the member goes back to the election. Only [`crate::peer`] imports
//! this module.

mod barriers;
mod broadcast;
mod clients;
mod comparison;
mod confirmation;
mod contact;
mod discovery;
mod handover;
mod logged_history;
mod reconfig;
mod reconfig_state;
mod requests;
mod rounds;
mod supporters;
mod synchronization;
mod tentative;
#[cfg(test)]
mod tests;
mod transfers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use zk_jute::txn::LoggedTxn;
use zk_jute::{Epoch, ServerId, SessionId, Zxid};

use self::comparison::LeaderComparison;
use self::reconfig_state::ReconfigState;
use self::rounds::{Barrier, DeferredAnswer, PingRounds};
use super::io_stream::IoKind;
use super::learner_handler::{HandlerState, LearnerHandler, secret_reports};
use super::member::{Ctx, RoleEnd, RoleResult};
use super::primary::Primary;
use crate::effect::{Effect, Observation};
use crate::election::Vote;
use crate::input::LinkId;
use crate::mutants::mutant;
use crate::time::Instant;

/// The phases of a leadership, in their order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LeaderPhase {
    /// Waiting for a quorum's FOLLOWERINFO.
    Discovery,
    /// The new accepted epoch is being written.
    AcceptingEpoch,
    /// LEADERINFO is out; waiting for a quorum's ACKEPOCH.
    Agreeing,
    /// The new current epoch is being written.
    EnteringEpoch,
    /// Waiting for a quorum to acknowledge NEWLEADER.
    Synchronization,
    /// The configuration that is committed with the history is being written.
    Activating,
    /// The leader is *established*: a quorum has its history, and its tree counts. It serves.
    Broadcast,
}

/// The leading role.
#[derive(Debug)]
pub(crate) struct Leader {
    pub phase: LeaderPhase,
    /// The vote that has elected this leader. Members that still look for a leader are told of it.
    pub vote: Vote,
    /// The epoch of this leadership, once it is chosen.
    epoch: Epoch,
    /// The end of the log at the election. This history is committed when the leader becomes established.
    initial_end: Zxid,
    pub handlers: BTreeMap<LinkId, LearnerHandler>,
    /// The epoch in which each voter's history ends, from its notifications while it looked for a leader. Bound: the
    /// voters.
    pub history_epochs: BTreeMap<ServerId, i64>,
    comparison: LeaderComparison,
    /// The learners whose long DIFF was slower than the writes, until their next attempt.
    outrun_learners: BTreeSet<ServerId>,
    /// Until then, members may have parked connections, which wait for a leader and which a SNAP would close. So the
    /// transactions for a DIFF stay in memory.
    parking_ends_at: Instant,

    // These fields matter until the leader is established.
    /// When the leader gives up. `initLimit` begins anew with `AcceptingEpoch` and with `EnteringEpoch`, and a transfer can
    /// extend it.
    phase_deadline: Instant,
    /// When the voters that are connected must be enough to go on.
    voters_due_at: Option<Instant>,
    /// The voters that have turned to another candidate or a later round since the election. Bound: the voters.
    turned_away: BTreeSet<ServerId>,
    /// The voters that wait for a snapshot of a tentative tree, and where their logs end.
    awaiting_snapshot: BTreeMap<ServerId, Zxid>,
    /// When the learners that wait for UPTODATE get a PING. Set once a transfer has extended `phase_deadline`.
    next_early_ping: Option<Instant>,

    // These fields are for an established leader.
    /// Turns requests into transactions. Only an established leader has it.
    pub primary: Option<Primary>,
    next_ping: Instant,
    rounds: PingRounds,
    /// The answers that wait for proof that this member still leads. Bound: part of the requests outstanding, and the handshakes.
    barriers: VecDeque<Barrier>,
    /// Answers that wait for the `closeSession` of a large session, whose nodes are deleted in several transactions. Bound: the
    /// handshakes during that close.
    after_close: Vec<(SessionId, DeferredAnswer)>,
    pub reconfig: ReconfigState,
    handover: Option<Handover>,
}

/// A handover under way. The leader takes no new requests meanwhile. `handover.rs` has the steps.
#[derive(Debug)]
struct Handover {
    /// When the leadership ends, even if the successor has not caught up.
    deadline: Instant,
    /// The chosen follower. If it disconnects or is late, another one is chosen.
    successor: Option<ServerId>,
    no_op: Option<SentNoOp>,
}

/// The transaction that makes the successor's log the longest.
#[derive(Debug)]
struct SentNoOp {
    txn: Arc<LoggedTxn>,
    /// The last follower that it was sent to.
    to: ServerId,
}

impl Leader {
    /// Begins to lead after the election of `vote`.
    pub(crate) fn start(ctx: &mut Ctx<'_>, vote: Vote) -> Result<Self, RoleEnd> {
        // The member remembers the zxid of the last expiry of a session, which a truncation may have removed from its log.
        ctx.member.forget_cut_expiry();
        ctx.lead_first_secret();
        ctx.member.forget_old_leader();

        let mut leader = Self {
            phase: LeaderPhase::Discovery,
            vote,
            epoch: Epoch::ZERO,
            initial_end: ctx.member.journal.appended(),
            handlers: BTreeMap::new(),
            history_epochs: BTreeMap::new(),
            comparison: LeaderComparison::of(ctx),
            outrun_learners: BTreeSet::new(),
            parking_ends_at: ctx.member.clients.parked.as_ref().map_or(ctx.now.mono, |parking| parking.until),
            phase_deadline: Self::after_init_limit(ctx),
            voters_due_at: Some(Self::connect_deadline(ctx)),
            turned_away: BTreeSet::new(),
            awaiting_snapshot: BTreeMap::new(),
            next_early_ping: None,
            primary: None,
            next_ping: ctx.now.mono,
            rounds: PingRounds::default(),
            barriers: VecDeque::new(),
            after_close: Vec::new(),
            reconfig: ReconfigState::begin(ctx),
            handover: None,
        };

        // A single voter is a quorum already.
        leader.choose_epoch(ctx)?;
        Ok(leader)
    }

    /// Goes on after a disk operation of this role has become durable.
    pub(crate) fn completed(&mut self, ctx: &mut Ctx<'_>, kind: &IoKind) -> RoleResult {
        match kind {
            IoKind::AcceptedEpoch(_) if self.phase == LeaderPhase::AcceptingEpoch => {
                self.epoch_accepted(ctx);
                self.agree(ctx);
                Ok(())
            }
            IoKind::CurrentEpoch(_) if self.phase == LeaderPhase::EnteringEpoch => self.epoch_entered(ctx),
            // The leader's own log counts towards the quorum.
            IoKind::Append(_) => self.commit(ctx),
            IoKind::Members(members) => self.configured(ctx, members),
            IoKind::AcceptedEpoch(_)
            | IoKind::CurrentEpoch(_)
            | IoKind::Load
            | IoKind::Keep
            | IoKind::RepairLog
            | IoKind::Truncate
            | IoKind::Install { .. }
            | IoKind::RollLog
            | IoKind::SeenMembers
            | IoKind::Marker(_)
            | IoKind::CleanMarker(_) => Ok(()),
        }
    }

    /// Acts on the timers that have expired.
    pub(crate) fn tick(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        self.hand_over(ctx)?;
        if self.phase != LeaderPhase::Broadcast {
            return self.tick_before_broadcast(ctx);
        }

        if self.next_ping <= ctx.now.mono {
            self.heartbeat(ctx)?;
        }

        // A session expires only when a quorum has reported its sessions after the deadline. A round of PINGs asks for that.
        if let Some(expiry) = self.primary.as_ref().and_then(Primary::next_expiry)
            && expiry <= ctx.now.mono
            && self.rounds.none_sent_since(expiry)
        {
            self.ping(ctx);
        }

        if self.is_resigning() {
            return Ok(());
        }
        self.submit_due(ctx)
    }

    fn tick_before_broadcast(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        if self.phase_deadline <= ctx.now.mono {
            // If the quorum has failed for voters that wait for a snapshot of a tentative tree, the member reads its disk again
            // and applies less. Its next attempt can then send the end of the log as a DIFF.
            self.reload_for_waiting(ctx);
            return Err(RoleEnd::without_quorum(format!("no quorum in {:?} within initLimit", self.phase)));
        }

        self.require_enough_voters(ctx)?;
        self.ping_waiting_learners(ctx);

        // A leader that waits for more learners to compare their trees with its own decides again at `retry_at`, even if none has
        // come.
        let is_comparison_due = self.comparison.retry_at.take_if(|at| *at <= ctx.now.mono).is_some();
        if is_comparison_due {
            self.establish(ctx)?;
        }
        Ok(())
    }

    /// The periodic work of an established leader: it checks its disk, its learners and its quorum, and sends PINGs.
    fn heartbeat(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        self.next_ping = ctx.now.mono.plus_ms(ctx.member.config.timing.heartbeat_ms);

        // Followers can commit without this disk, but the clients of this member would wait for it for ever.
        ctx.require_disk()?;
        self.reconfig.require_disk(ctx)?;
        // Each append tells the disk what is committed, but none follows the last write.
        ctx.record_commit();

        // While this member is too far behind to read its links, the silence of a learner says nothing.
        self.excuse_unread_links(ctx);
        self.drop_overdue(ctx);
        self.release_window(ctx);
        self.synchronize_waiting(ctx);

        self.require_contact(ctx)?;
        // A learner with another tree waits for UPTODATE until it is shown that its tree is the wrong one.
        self.admit_outvoted_learners(ctx);
        ctx.lead_secret(secret_reports(self.handlers.values()));

        self.ping(ctx);
        let round = self.rounds.last_sent();
        for handler in self.handlers.values_mut() {
            handler.ping_on_heartbeat_link(ctx, round);
        }
        Ok(())
    }

    /// When the caller must next call [`Self::tick`].
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let phase_timer = if self.phase == LeaderPhase::Broadcast {
            self.next_ping
        } else {
            let timers = [self.voters_due_at, self.next_early_ping, self.comparison.retry_at];
            timers.into_iter().flatten().fold(self.phase_deadline, Instant::min)
        };
        let handover = self.handover.as_ref().map(|handover| handover.deadline);

        [Some(phase_timer), self.next_own_request(), handover, self.reconfig.deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// When the server next has a request of its own to submit, or must ask the learners before a session expires.
    fn next_own_request(&self) -> Option<Instant> {
        // A leader that resigns submits nothing, so requests that are due need no tick.
        if self.is_resigning() {
            return None;
        }
        let primary = self.primary.as_ref()?;

        // While the round of PINGs for an expiry is under way, a tick could do nothing for it.
        let expiry = primary
            .next_expiry()
            .filter(|at| *at <= self.rounds.heard_until() || self.rounds.none_sent_since(*at));
        expiry.into_iter().chain(primary.next_cleanup()).min()
    }

    fn after_init_limit(ctx: &Ctx<'_>) -> Instant {
        ctx.now.mono.plus_ms(ctx.member.ticks_ms(ctx.member.config.init_limit))
    }

    /// The zxid of this leadership's NEWLEADER.
    const fn new_leader_zxid(&self) -> Zxid {
        Zxid::new(self.epoch, 0)
    }

    /// Drops the learners that are silent, or that do not acknowledge in time.
    fn drop_overdue(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now.mono;
        // A follower is not to blame for a missing ACK if no quorum has logged that proposal either, or if its heartbeats show
        // that the ACK is on its way.
        if !mutant!("slow_quorum_is_dropped") {
            let committed = ctx.member.journal.committed();
            for handler in self.handlers.values_mut() {
                handler.excuse_delays(committed, now);
            }
        }

        let mut overdue = Vec::new();
        for handler in self.handlers.values() {
            if let Some(why) = handler.overdue(now, handler.time_limit_ms(ctx)) {
                overdue.push((handler.link, why));
            }
        }

        for (link, why) in overdue {
            self.drop_learner(ctx, link, why);
        }
    }

    /// Closes the link to a learner, which connects again and is synchronized.
    fn drop_learner(&mut self, ctx: &mut Ctx<'_>, link: LinkId, why: &str) {
        if let Some(handler) = self.remove_learner(ctx, link) {
            ctx.observe(Observation::LinkFault { peer: handler.sid, why: why.to_owned() });
            ctx.out.emit(Effect::Close { link, reason: why.to_owned() });
        }
    }

    /// Forgets the learner of `link`, and returns its handler.
    fn remove_learner(&mut self, ctx: &mut Ctx<'_>, link: LinkId) -> Option<LearnerHandler> {
        if let Some(primary) = &mut self.primary {
            primary.link_ended(ctx, link);
        }

        let mut removed = self.handlers.remove(&link);
        if let Some(handler) = &mut removed {
            handler.close_heartbeat_link(ctx.out);
        }

        // A leader that is not established may have needed this learner.
        self.voters_due_at.get_or_insert(Self::connect_deadline(ctx));
        // The window may have been kept only for its DIFF.
        self.release_window(ctx);

        let handler = removed?;
        // The leader limits the data to the memory of the smallest voter. A learner without a link has no clients, so its watches
        // no longer count against that.
        ctx.member.lost_learner(handler.sid);
        Some(handler)
    }

    /// Closes every link at the end of the role. Packets that are queued are still sent.
    pub(crate) fn close_all(&mut self, ctx: &mut Ctx<'_>, why: &str) {
        // No learner needs a DIFF any more, so the journal may drop old transactions.
        ctx.member.journal.keep_window(false);

        for (link, mut handler) in std::mem::take(&mut self.handlers) {
            handler.close_heartbeat_link(ctx.out);
            ctx.member.lost_learner(handler.sid);
            ctx.out.emit(Effect::Close { link, reason: why.to_owned() });
        }
    }

    fn links_in(&self, state: HandlerState) -> Vec<LinkId> {
        self.handlers.values().filter(|handler| handler.state == state).map(|handler| handler.link).collect()
    }

    /// The link of a member, if it is connected.
    pub(crate) fn link_of(&self, sid: ServerId) -> Option<LinkId> {
        self.handler_of(sid).map(|handler| handler.link)
    }

    fn handler_of(&self, sid: ServerId) -> Option<&LearnerHandler> {
        self.introduced().find(|handler| handler.sid == sid)
    }

    /// The learners that have said who they are.
    fn introduced(&self) -> impl Iterator<Item = &LearnerHandler> {
        self.handlers.values().filter(|handler| handler.state != HandlerState::Connected)
    }

    /// The followers that have acknowledged NEWLEADER. Only their ACKs of proposals and their answers to PINGs count for a
    /// quorum.
    fn synced_followers(&self) -> impl Iterator<Item = &LearnerHandler> {
        self.handlers.values().filter(|handler| handler.follower && handler.is_synced())
    }

    /// The learners that have got UPTODATE.
    fn serving(&self) -> impl Iterator<Item = &LearnerHandler> {
        self.handlers.values().filter(|handler| handler.state == HandlerState::Serving)
    }

    /// This member, and the synced followers that pass `test`.
    fn self_and_followers(
        &self,
        ctx: &Ctx<'_>,
        test: impl Fn(&LearnerHandler) -> bool,
    ) -> impl Iterator<Item = ServerId> {
        let followers = self.synced_followers().filter(move |handler| test(handler));
        followers.map(|handler| handler.sid).chain([ctx.member.my_id()])
    }

    /// True if this leader and the learners that have said who they are form a quorum.
    fn has_connected_quorum(&self, ctx: &Ctx<'_>) -> bool {
        let connected = self.introduced().map(|handler| handler.sid);
        ctx.member.quorum().is_quorum(connected.chain([ctx.member.my_id()]))
    }

    /// True if this leader, the learners that have acknowledged NEWLEADER, and `others` form a quorum.
    fn is_synced_quorum_with(&self, ctx: &Ctx<'_>, others: impl IntoIterator<Item = ServerId>) -> bool {
        let synced = self.handlers.values().filter(|handler| handler.is_synced()).map(|handler| handler.sid);
        ctx.member.quorum().is_quorum(synced.chain(others).chain([ctx.member.my_id()]))
    }
}
