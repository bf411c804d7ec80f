//! The role of a follower or an observer, from the connection to the leader to broadcast (upstream `Learner`, `Follower`,
//! `Observer`).
//!
//! [`LearnerStage`] lists the steps. This file has the state, the discovery of the epoch, the acknowledgements and the timers.
//! The other files of the folder add to [`Learner`]; `sync.rs` has the synchronization and the broadcast. `crate::peer` drives
//! the role.
//!
//! A learner acknowledges only what is durable (invariant 2), so each acknowledgement waits for [`Learner::completed`], unless
//! the disk has that state already:
//!
//! | packet | is sent when the disk has |
//! |---|---|
//! | ACKEPOCH | the accepted epoch |
//! | ACK of NEWLEADER | the leader's history, and then the current epoch |
//! | ACK of a proposal | that transaction |
//!
//! A recovering voter counts in full only for a leader that [covers](zk_jute::damage::covers) its required
//! position (invariant 26).
//!
//! After UPTODATE, a learner *joins* when it has applied the history.

mod apply;
mod comparison;
mod contact;
mod heartbeat_link;
mod reconfig;
mod requests;
mod resync;
mod sync;
mod tree_snapshot;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::damage::covers;
use zk_jute::quorum::{LEARNER_PROTOCOL_VERSION, LearnerInfo, PacketType, QuorumPacket};
use zk_jute::{Epoch, ServerId, SessionId, Writer, Zxid};

use self::comparison::LearnerComparison;
use self::heartbeat_link::HeartbeatConnection;
use super::additions::{COMPARES, DECIDED, LOGS_RESUMPTIONS, LONG_DIFF, PARKS, REQUIRES_MORE, TAKES_LEASES};
use super::heartbeat::Heartbeat;
use super::io_stream::IoKind;
use super::learner_handler::LearnerHandler;
use super::member::{Ctx, Epochs, MemberState, RoleEnd, RoleResult};
use super::observer_master::ObserverMaster;
use super::own_history::OutlinedHistory;
use super::packets::{bare, with_data};
use crate::config::Membership;
use crate::effect::{Effect, Observation, PersistOp, Port};
use crate::election::Vote;
use crate::input::{LinkEvent, LinkId};
use crate::mutants::mutant;
use crate::plausible;
use crate::recovery::tree_comparison::TreeReport;
use crate::role::EndCause;
use crate::session::LearnerSessions;
use crate::time::Instant;
use crate::tree::DataTree;

pub(crate) const NEWER_HISTORY: &str = "its data is of a newer epoch than the leader's. If that leader serves with a quorum, the \
    member moves its files to kept-TIME, and copies the leader's data";

/// In ACKEPOCH, asks for a snapshot and still counts for the epoch. Leaders, Java's too, answer each negative zxid with
/// SNAP, and leave only -1 out of the quorum.
const SNAPSHOT_WANTED: Zxid = Zxid(-2);

/// The steps from the connection to broadcast.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LearnerStage {
    /// The link is being opened. The code that does the I/O tries as many times as upstream does.
    Connecting,
    /// FOLLOWERINFO or OBSERVERINFO sent.
    AwaitingLeaderInfo,
    /// The accepted epoch is being written.
    AcceptingEpoch,
    /// ACKEPOCH sent; DIFF, TRUNC or SNAP comes next.
    AwaitingSync,
    /// SNAP came; the snapshot with this zxid comes next.
    AwaitingSnapshot(Zxid),
    /// The history is coming, until NEWLEADER.
    Syncing,
    /// Synced transactions and the current epoch are being written.
    EnteringEpoch,
    /// NEWLEADER acknowledged.
    AwaitingUpToDate,
    /// UPTODATE came, and with it a configuration that is being written.
    Activating,
    Broadcast,
}

impl LearnerStage {
    /// True from the first transaction of a synchronization until the broadcast.
    const fn follows_history(self) -> bool {
        matches!(self, Self::Syncing | Self::EnteringEpoch | Self::AwaitingUpToDate | Self::Activating)
    }
}

/// The member that a learner connects to: the leader or, for an observer, maybe the observer master of a follower.
#[derive(Clone, Copy, Debug)]
struct Target {
    server: ServerId,
    port: Port,
}

impl Target {
    fn is_observer_master(self) -> bool {
        self.port == Port::ObserverMaster
    }
}

/// Which client or observer waits for a sync.
#[derive(Clone, Copy, Debug)]
enum SyncOrigin {
    Client(SessionId),
    Observer(LinkId),
}

/// What a learner knows of the heartbeat.
#[derive(Debug, Default)]
struct LeaderContact {
    /// The last PING, unless the leader is a Java server.
    heartbeat: Option<Heartbeat>,
    /// The leader grants no leases, as far as UPTODATE or its last PING shows.
    lacks_leases: bool,
    /// When this member last sent a PING.
    reported: Instant,
    /// This member has read its link without a pause since then. Only such time shows that the leader is silent.
    listening_since: Instant,
    /// When [`Learner::require_contact`] is due.
    next_check: Instant,
}

/// The learning role.
#[derive(Debug)]
pub(crate) struct Learner {
    pub vote: Vote,
    pub leader: ServerId,
    target: Target,
    pub observer: bool,
    link: LinkId,
    pub stage: LearnerStage,
    epoch: Epoch,
    /// When the synchronization has stalled. Each event of the link moves it to `initLimit` after that event.
    deadline: Instant,
    last_heard: Instant,
    /// FOLLOWERINFO names at least this epoch. See [`crate::recovery::data_state::DataState::require_epoch_above`].
    epoch_floor: Epoch,
    /// When the member asks on the election port whether the leader runs, unless the link shows that earlier.
    probe_at: Instant,
    /// Those questions since the leader's last sign of life.
    pub unanswered_probes: u64,
    contact: LeaderContact,
    heartbeat_link: HeartbeatConnection,
    /// From UPTODATE: the leader proposes no request of this member's earlier links after this zxid.
    proposed: Option<Zxid>,
    /// Set from UPTODATE until this member joins. It must first apply the history, and at least this zxid.
    joins_at: Option<Zxid>,
    /// From LEADERINFO: the leader logs a transaction when a client resumes its session, which makes it safe to park connections.
    /// An observer master never says so: the leader cannot tell the sessions of its observers apart.
    pub leader_logs_resumptions: bool,
    /// True while this member follows, and takes no clients and no observers because its disk is slow.
    pub sheds_clients: bool,
    /// End of what is known to be committed while synchronizing; becomes `journal.committed()` with UPTODATE.
    sync_committed: Zxid,
    /// End of what was acknowledged before UPTODATE. NEWLEADER's ACK covers the history, and each later proposal gets its own.
    acked_history: Zxid,
    sessions: LearnerSessions,
    /// How many REVALIDATEs of each session are unanswered. Only the last answer is for the connection that waits.
    revalidating: BTreeMap<SessionId, usize>,
    /// Syncs forwarded to the leader, answered in order. Bound: part of the requests outstanding.
    syncs: VecDeque<SyncOrigin>,
    /// Syncs of observers that the leader has answered, and that wait until this member has applied as much.
    settled_syncs: VecDeque<(Zxid, LinkId)>,
    /// Observers that this follower serves.
    master: Option<ObserverMaster>,
    /// The newest configuration known to be committed, which UPTODATE puts in force.
    agreed: Option<Arc<Membership>>,
    /// The next leader for each committed reconfiguration that is not applied or not in force here. With a slow disk
    /// there may be several.
    designated: BTreeMap<Zxid, ServerId>,
    /// The leader's snapshot, until NEWLEADER says that the transactions after it are complete.
    tree_snapshot: Option<Box<DataTree>>,
    /// The history that the snapshot replaces, from SNAP on.
    replaced: Option<OutlinedHistory>,
    /// From SNAP: the leader has no transaction after this one, up to the end of this member's log.
    lacks_after: Option<Zxid>,
    /// From SNAP: where each epoch of the leader's history ends.
    leaders_epochs: zk_jute::epochs::EpochTable,
    comparison: LearnerComparison,
    /// Transactions that were dropped from a full memory are being read back from the log.
    is_reading_back: bool,
    /// From a DIFF with the flag `LONG_DIFF`, which may be larger than this member's memory, until this member joins. Meanwhile
    /// it may drop logged transactions from memory.
    gets_long_diff: bool,
    /// The member knew before this attempt that only a snapshot helps it.
    began_with_snapshot_request: bool,
}

impl Learner {
    /// Starts to connect. `attempt` spreads the observers over the observer masters.
    pub(crate) fn start(
        ctx: &mut Ctx<'_>,
        vote: Vote,
        leader: ServerId,
        attempt: u64,
        epoch_floor: Epoch,
    ) -> Self {
        let observer = ctx.member.is_observer();
        let limit = ctx.member.ticks_ms(ctx.member.config.init_limit);
        let learner = Self {
            vote,
            leader,
            target: choose_target(ctx, leader, observer, attempt),
            observer,
            link: ctx.member.next_link(),
            stage: LearnerStage::Connecting,
            epoch: Epoch::ZERO,
            deadline: ctx.now.mono.plus_ms(limit),
            last_heard: ctx.now.mono,
            epoch_floor,
            probe_at: after_probe_interval(ctx),
            unanswered_probes: 0,
            contact: LeaderContact::default(),
            heartbeat_link: HeartbeatConnection::default(),
            proposed: None,
            joins_at: None,
            leader_logs_resumptions: false,
            sheds_clients: false,
            sync_committed: Zxid::ZERO,
            acked_history: Zxid::ZERO,
            sessions: LearnerSessions::new(ctx.member.my_id(), ctx.now.wall_ms),
            revalidating: BTreeMap::new(),
            syncs: VecDeque::new(),
            settled_syncs: VecDeque::new(),
            master: None,
            agreed: None,
            designated: BTreeMap::new(),
            tree_snapshot: None,
            replaced: None,
            lacks_after: None,
            leaders_epochs: Default::default(),
            comparison: LearnerComparison::default(),
            is_reading_back: false,
            gets_long_diff: false,
            began_with_snapshot_request: ctx.member.data_state.needs_snapshot(),
        };

        let Target { server: to, port } = learner.target;
        ctx.out.emit(Effect::Connect { link: learner.link, to, port });
        learner
    }

    fn send(&self, ctx: &mut Ctx<'_>, packet: QuorumPacket) {
        ctx.out.emit(Effect::Send { link: self.link, packet });
    }

    /// Handles an event of the link to the leader, of the heartbeat link, or of a link from an observer.
    pub(crate) fn link(&mut self, ctx: &mut Ctx<'_>, link: LinkId, event: LinkEvent) -> RoleResult {
        if self.heartbeat_link.link() == Some(link) {
            self.heartbeat_event(ctx, event);
            return Ok(());
        }
        if link != self.link {
            return self.observer_link(ctx, link, event);
        }
        if mutant!("partial_packet_is_silence")
            && matches!(event, LinkEvent::Progress)
            && self.stage == LearnerStage::Broadcast
        {
            return Ok(());
        }

        self.last_heard = ctx.now.mono;
        self.probe_at = after_probe_interval(ctx);
        self.unanswered_probes = 0;
        // As upstream, initLimit applies to each read and not to the whole synchronization, so a large snapshot may
        // take long while the transfer progresses.
        self.deadline = ctx.now.mono.plus_ms(ctx.member.ticks_ms(ctx.member.config.init_limit));
        // A Java leader's PING can wait behind data, so any data from it stands in for a late one. An `Offer` is not from the
        // leader: it has transactions that this member has read back from its own log.
        if !matches!(event, LinkEvent::Closed { .. } | LinkEvent::Offer(_)) {
            self.take_data_for_ping(ctx);
        }

        if self.is_refused_as_newer(ctx, &event) {
            return Err(RoleEnd::of(EndCause::NewerThanLeader, NEWER_HISTORY));
        }

        match event {
            LinkEvent::Connected => {
                self.introduce(ctx);
                Ok(())
            }
            LinkEvent::Packet(packet) => self.packet(ctx, packet),
            LinkEvent::Proposal { txn, is_committed } => {
                self.proposal(ctx, txn, is_committed)?;
                self.require_accepted_epoch(ctx)
            }
            LinkEvent::Commits { first, last } => self.run_of_commits(ctx, first, last),
            LinkEvent::Snapshot(snapshot) => self.receive_snapshot(ctx, snapshot),
            LinkEvent::Closed { reason } => Err(match self.stage {
                // Only a follower accepts observers. The next attempt connects to another member.
                LearnerStage::Connecting if self.target.is_observer_master() => {
                    RoleEnd::because(format!("{} takes no observers: {reason}", self.target.server))
                }
                // The leader may have failed after it was elected, so a new election is needed.
                LearnerStage::Connecting => RoleEnd::because(format!("cannot reach the leader: {reason}")),
                _ => RoleEnd::of(EndCause::LeaderClosed, format!("lost the leader: {reason}")),
            }),
            LinkEvent::Accepted
            | LinkEvent::AcceptedObserver
            | LinkEvent::Progress
            | LinkEvent::History(_) => Ok(()),
            LinkEvent::Offer(offer) => self.restore_evicted(ctx, *offer),
        }
    }

    /// Handles consecutive COMMIT packets that came as one input. In the broadcast, the last one applies them all at once.
    fn run_of_commits(&mut self, ctx: &mut Ctx<'_>, first: Zxid, last: Zxid) -> RoleResult {
        for zxid in (first.0..=last.0).map(Zxid) {
            if self.stage == LearnerStage::Broadcast && zxid < last {
                self.learn_commit(ctx, zxid)?;
            } else {
                self.packet(ctx, bare(PacketType::Commit, zxid))?;
            }
        }
        Ok(())
    }

    /// True if `event` ends the attempt, and the history has an epoch that the ensemble of this leader never reached.
    fn is_refused_as_newer(&self, ctx: &Ctx<'_>, event: &LinkEvent) -> bool {
        if self.stage != LearnerStage::AwaitingLeaderInfo {
            return false;
        }

        // A Java leader sends its older epoch, and a leader of ours closes the link.
        let leaders_epoch = match event {
            LinkEvent::Packet(packet) => i64::from(packet.zxid.epoch().get()),
            LinkEvent::Closed { .. } => self.vote.peer_epoch,
            _ => return false,
        };

        // The vote for a leader that a reconfiguration has named has no epoch.
        let is_known = leaders_epoch >= 0;
        is_known && leaders_epoch < i64::from(ctx.member.history_epoch().get())
    }

    /// Sends FOLLOWERINFO or OBSERVERINFO, with the additions that tell the leader what this member can do.
    fn introduce(&mut self, ctx: &mut Ctx<'_>) {
        let info = LearnerInfo {
            server_id: ctx.member.my_id(),
            protocol_version: LEARNER_PROTOCOL_VERSION,
            config_version: ctx.member.members().committed.version,
        };
        let data = Writer::build(|writer| info.encode(writer));
        let kind = if self.observer { PacketType::ObserverInfo } else { PacketType::FollowerInfo };
        let epoch = ctx.member.epochs().accepted.max(self.epoch_floor);
        let mut packet = with_data(kind, Zxid::new(epoch, 0), data);

        // The learner says how much data its memory and its disk take, and whether it has the ClickHouse Keeper extensions.
        packet = ctx.member.memory.reporting(packet);
        packet = ctx.member.reporting_space(packet);
        packet = ctx.member.offering_extensions(packet);
        packet = ctx.offering_secret(packet);
        packet = TAKES_LEASES.add_if(packet, true);
        // It takes a DIFF that is larger than its memory.
        packet = LONG_DIFF.add_if(packet, true);
        // It prefers a DIFF, because a snapshot would close its parked connections.
        packet = PARKS.add_if(packet, ctx.member.clients.parked.is_some());
        packet =
            DECIDED.add_if(packet, self.epoch_floor > Epoch::ZERO && ctx.member.data_state.has_decision());
        packet = COMPARES.add_if(packet, ctx.member.compares_trees());

        self.send(ctx, packet);
        self.stage = LearnerStage::AwaitingLeaderInfo;
    }

    fn packet(&mut self, ctx: &mut Ctx<'_>, packet: QuorumPacket) -> RoleResult {
        match self.stage {
            LearnerStage::AwaitingLeaderInfo => self.leader_info(ctx, &packet),
            LearnerStage::AwaitingSync => self.begin_sync(ctx, &packet),
            LearnerStage::Broadcast => self.broadcast_packet(ctx, packet),
            stage if stage.follows_history() => self.sync_packet(ctx, packet),
            stage => Err(RoleEnd::because(format!("{:?} while {stage:?}", packet.kind))),
        }?;

        // The packet may have given this member a vote.
        self.require_accepted_epoch(ctx)
    }

    /// Ends the role if this member must not follow a leader whose epoch is older than its accepted epoch.
    ///
    /// A member that accepts an epoch promises to count in no quorum of an older one. A member without a vote keeps that
    /// promise even under an older leader. It could not force an election either, so a refusal would keep it out. It
    /// refuses only if its history is newer than the leader's epoch too.
    fn require_accepted_epoch(&self, ctx: &Ctx<'_>) -> RoleResult {
        let member = &*ctx.member;
        let Epochs { accepted, current } = member.epochs();
        if self.epoch >= accepted {
            return Ok(());
        }

        let is_voter = member.quorum().is_voter(member.my_id());
        let has_newer_history = self.epoch < current.max(member.journal.durable().epoch());
        if !is_voter && !has_newer_history {
            return Ok(());
        }

        let why = format!("the leader's epoch {} is less than accepted {accepted}", self.epoch);
        if is_voter {
            return Err(RoleEnd::because(why));
        }
        // A leader holds another election only for a voter, so this member can join only without its epochs.
        Err(RoleEnd::of(EndCause::NewerThanLeader, format!("{why}: {NEWER_HISTORY}")))
    }

    /// Handles LEADERINFO. The learner writes a newer epoch to disk before it acknowledges it.
    fn leader_info(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> RoleResult {
        if packet.kind != PacketType::LeaderInfo {
            return Err(RoleEnd::because(format!("{:?} where LEADERINFO was due", packet.kind)));
        }
        self.leader_logs_resumptions = LOGS_RESUMPTIONS.is_set(packet);
        ctx.member.follow_extensions(packet);
        ctx.begin_following_secret(packet);

        let accepted = ctx.member.epochs().accepted;
        // An epoch that is implausibly far ahead is refused before it reaches the disk, because no member takes an accepted one
        // back.
        self.epoch = plausible::epoch(packet.zxid, accepted)
            .map_err(|why| self.stream_fault(ctx, format!("LEADERINFO: {why}")))?;
        self.require_accepted_epoch(ctx)?;

        if self.epoch > accepted {
            self.stage = LearnerStage::AcceptingEpoch;
            ctx.member.io.submit(PersistOp::WriteAcceptedEpoch(self.epoch), ctx.out);
        } else {
            // This member has accepted this epoch or a newer one before. As upstream, -1 says that its agreement does not
            // count again.
            self.acknowledge_epoch(ctx, -1);
        }
        if mutant!("current_epoch_first") {
            ctx.member.io.submit(PersistOp::WriteCurrentEpoch(self.epoch), ctx.out);
        }
        Ok(())
    }

    /// Sends ACKEPOCH, which tells the leader the current epoch and the last zxid of this member.
    fn acknowledge_epoch(&mut self, ctx: &mut Ctx<'_>, mut current_epoch: i32) {
        let mut last_zxid = self.ack_epoch_zxid(ctx);

        // The leader may lack what this recovering voter has acknowledged, but has each commit that the voter knows of. The
        // voter then counts for the epoch, and the leader checks that the other voters meet every quorum.
        let is_recovering = ctx.member.data_state.required_position().is_some();
        let requires_more = is_recovering
            && last_zxid == Zxid::NONE
            && self.vote.zxid >= ctx.member.data_state.required_commit();

        // A recovering voter may support a leader of an earlier epoch, which must not refuse it for being ahead.
        let supports_leader = requires_more || (is_recovering && last_zxid == SNAPSHOT_WANTED);
        if supports_leader && let Ok(leaders_epoch) = i32::try_from(self.vote.peer_epoch) {
            // A vote without an epoch has a negative one, and -1 in ACKEPOCH would say that the epoch was accepted before.
            current_epoch = current_epoch.min(leaders_epoch.max(0));
        }

        // A Java leader does not know `REQUIRES_MORE`, and leaves the zxid -1 out of its quorum. With an
        // even number of voters it may count this one in full, because the rest of its quorum has each commit.
        if requires_more && !self.observer && ctx.member.quorum().is_even() {
            last_zxid = SNAPSHOT_WANTED;
        }

        let data = Bytes::copy_from_slice(&current_epoch.to_be_bytes());
        let ack = REQUIRES_MORE.add_if(with_data(PacketType::AckEpoch, last_zxid, data), requires_more);
        self.send(ctx, ack);
        self.stage = LearnerStage::AwaitingSync;
    }

    /// Returns the zxid for ACKEPOCH, which is normally the end of the durable log.
    ///
    /// A member that needs a snapshot hides the end of its log, so the leader cannot refuse it for being ahead. The member
    /// makes that check itself, with the leader's vote. If it is ahead, it sends -1, and stays out of the leader's quorum.
    fn ack_epoch_zxid(&self, ctx: &Ctx<'_>) -> Zxid {
        // This is -1 for a member without a vote of its own, for example one without a history.
        let last_zxid = ctx.member.votable_zxid();
        let leaders_position = (self.vote.peer_epoch, self.vote.zxid);

        let is_ahead = if let Some((epoch, zxid)) = ctx.member.data_state.required_position() {
            !covers(leaders_position, (epoch.get().into(), zxid))
        } else if ctx.member.data_state.needs_snapshot() && last_zxid != Zxid::NONE {
            (i64::from(ctx.member.epochs().current.get()), last_zxid) > leaders_position
        } else {
            return last_zxid;
        };

        // An observer counts in no quorum, and -1 brings it a snapshot too.
        if is_ahead || self.observer { Zxid::NONE } else { SNAPSHOT_WANTED }
    }

    /// Handles a disk operation of this role that has become durable. It sends the acknowledgements that have waited for the
    /// disk.
    pub(crate) fn completed(&mut self, ctx: &mut Ctx<'_>, kind: &IoKind) -> RoleResult {
        match kind {
            IoKind::AcceptedEpoch(_) if self.stage == LearnerStage::AcceptingEpoch => {
                self.acknowledge_epoch(ctx, ctx.member.epochs().current.get().cast_signed());
            }
            IoKind::CurrentEpoch(current) | IoKind::Install { current, .. }
                if self.stage == LearnerStage::EnteringEpoch && *current == self.epoch =>
            {
                self.new_leader_durable(ctx);
            }
            IoKind::Append(zxid) if self.stage == LearnerStage::Broadcast => {
                if !mutant!("ack_before_sync") {
                    self.acknowledge(ctx, *zxid);
                }
                self.apply(ctx);
            }
            IoKind::Append(_)
                if matches!(self.stage, LearnerStage::AwaitingUpToDate | LearnerStage::Activating) =>
            {
                // On a narrow link, UPTODATE can be more than syncLimit behind the proposals, so their ACKs do not wait for it.
                self.acknowledge_early(ctx)
            }
            IoKind::Members(_) => return self.configured(ctx),
            IoKind::AcceptedEpoch(_)
            | IoKind::CurrentEpoch(_)
            | IoKind::Append(_)
            | IoKind::Load
            | IoKind::Keep
            | IoKind::RepairLog
            | IoKind::Truncate
            | IoKind::Install { .. }
            | IoKind::RollLog
            | IoKind::SeenMembers
            | IoKind::Marker(_)
            | IoKind::CleanMarker(_) => {}
        }

        if let IoKind::Append(zxid) = kind {
            self.evict_if_full(ctx, *zxid);
        }
        Ok(())
    }

    /// Acknowledges NEWLEADER, with the fingerprint of this member's tree if it has compared one.
    fn new_leader_durable(&mut self, ctx: &mut Ctx<'_>) {
        self.stage = LearnerStage::AwaitingUpToDate;
        // The time that the own disk took is no silence of the leader.
        self.deadline = ctx.now.mono.plus_ms(ctx.member.ticks_ms(ctx.member.config.init_limit));
        let ack = bare(PacketType::Ack, Zxid::new(self.epoch, 0));
        self.send(ctx, TreeReport::add_some(ack, self.comparison.report()));
    }

    /// Acknowledges one proposal. Observers acknowledge none, and the ACK of NEWLEADER covers the history.
    fn acknowledge(&self, ctx: &mut Ctx<'_>, zxid: Zxid) {
        if !self.observer && zxid > self.acked_history {
            self.send(ctx, bare(PacketType::Ack, zxid));
        }
    }

    /// Handles UPTODATE: a quorum has committed the history, and so the configuration that NEWLEADER named. If that must
    /// be written first, [`Self::configured`] comes back here.
    fn up_to_date(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        if let Some(agreed) = self.agreed.take()
            && ctx.commit_members(agreed)
        {
            self.stage = LearnerStage::Activating;
            return Ok(());
        }
        self.serve(ctx)
    }

    /// Ends the synchronization, and begins to apply the history. [`Self::join`] follows when that is done.
    fn serve(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        assert!(
            ctx.member.journal.durable() >= self.acked_history,
            "NEWLEADER was acknowledged before its history"
        );

        self.stage = LearnerStage::Broadcast;
        // Members that look for a leader get this vote, and learn the epoch from it.
        self.vote.peer_epoch = i64::from(self.epoch.get());
        // As upstream, the learner acknowledges UPTODATE with the zxid of NEWLEADER.
        self.send(ctx, bare(PacketType::Ack, Zxid::new(self.epoch, 0)));
        ctx.member.synchronized();
        // A TRUNC may have removed the last expiry of a session that this member had noted.
        ctx.member.forget_cut_expiry();

        // A leader that has sent none of these additions is taken for a Java server, which grants no leases.
        let has_additions =
            self.comparison.leader_compares() || self.leader_logs_resumptions || self.proposed.is_some();
        if !has_additions {
            self.confirm_without_leases(ctx);
        }

        // The leader's tree counts, so an earlier suspicion that this member's tree is wrong ends.
        self.comparison.end(ctx);
        ctx.member.journal.commit_to(self.sync_committed);
        if ctx.member.config.observer_master && !self.observer {
            self.master = Some(ObserverMaster::new(self.epoch, ctx.now.mono));
        }

        self.acknowledge_durable(ctx);
        // The same leader may still commit writes that parked connections have sent over the last link. The member applies those
        // before it joins, so that it repeats none of them.
        self.joins_at = Some(ctx.member.clients.settle(self.epoch, self.proposed));
        self.apply(ctx);
        Ok(())
    }

    /// Begins to serve after the history is applied, unless the tree is suspected of divergence.
    fn join(&mut self, ctx: &mut Ctx<'_>) {
        ctx.observe(Observation::Received);
        ctx.member.publish_configuration(ctx.now);
        // A tree that does not fit the last digest in the log begins such a suspicion.
        self.comparison.require_fit(ctx);
        if ctx.member.data_state.suspected_divergence().is_none() {
            // A member that has just replaced its data with a snapshot in a resync first waits until a digest of the leader fits
            // it.
            self.serve_if_proven(ctx);
        }
    }

    /// Ends the role if the synchronization has stalled, or if, in the broadcast, the leader is silent or the disk hangs.
    pub(crate) fn tick(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        if self.stage != LearnerStage::Broadcast {
            if self.deadline <= ctx.now.mono && !self.waits_for_disk() {
                let why = format!("not synchronized within initLimit ({:?})", self.stage);
                return Err(RoleEnd::because(why));
            }
            return Ok(());
        }

        self.require_contact(ctx)?;
        self.heartbeat_link.keep_open(ctx, self.target.server, self.target.port, self.last_heard);

        // No leader watches the disk of an observer, and the clients of a follower would read an old tree.
        ctx.require_disk()?;
        // Each append tells the disk what is committed, but none follows the last write.
        ctx.record_commit();

        if let Some(master) = &mut self.master {
            master.tick(ctx);
        }
        Ok(())
    }

    /// Returns when [`Self::tick`] is due.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        if self.stage == LearnerStage::Broadcast {
            let masters_deadline = self.master.iter().map(ObserverMaster::next_deadline);
            return masters_deadline.chain([self.contact.next_check]).min();
        }
        if self.waits_for_disk() { None } else { Some(self.deadline) }
    }

    /// When [`Self::probe`] is due. In the broadcast, heartbeats show whether the leader runs.
    pub(crate) fn next_probe(&self) -> Option<Instant> {
        (self.stage != LearnerStage::Broadcast && !self.waits_for_disk()).then_some(self.probe_at)
    }

    /// Counts a question on the election port, and returns the member to which the caller sends it.
    pub(crate) fn probe(&mut self, ctx: &Ctx<'_>) -> ServerId {
        self.probe_at = after_probe_interval(ctx);
        self.unanswered_probes += 1;
        self.target.server
    }

    /// Any notification shows that its sender runs.
    pub(crate) fn heard_vote_of(&mut self, from: ServerId) {
        if from == self.target.server {
            self.unanswered_probes = 0;
        }
    }

    /// True while this member waits for its own disk. The leader limits how long that may take.
    const fn waits_for_disk(&self) -> bool {
        matches!(
            self.stage,
            LearnerStage::AcceptingEpoch | LearnerStage::EnteringEpoch | LearnerStage::Activating
        )
    }

    /// Begins to serve. With a slow disk it takes no clients yet.
    fn start_serving(&mut self, ctx: &mut Ctx<'_>) {
        // The leader cannot tell the sessions of an observer master and of its observers apart, so it logs no move between
        // them. A parked connection could belong to a session that has moved.
        if self.target.is_observer_master() {
            ctx.abandon_parking();
        }

        self.sheds_clients = !self.observer && ctx.member.disk_lag.is_slow();
        ctx.start_serving(self.epoch, !self.sheds_clients);
    }

    /// Sends clients and observers away, or takes them again. The member goes on logging, so the quorum keeps its copy.
    pub(crate) fn shed_clients(&mut self, ctx: &mut Ctx<'_>, is_slow: bool) {
        self.sheds_clients = is_slow;
        if !is_slow {
            ctx.member.shared.set_serving(true);
            return;
        }

        // A proxy gets the watches of its sessions, so that it can move them. Its connection must have that message before it
        // sees the end of the service.
        ctx.member.clients.send_handoff(ctx.out);
        ctx.member.shared.set_serving(false);
        ctx.out.emit(Effect::CloseAllClients);
        if let Some(master) = &mut self.master {
            master.close_all(ctx, "the disk is slow");
        }
    }

    /// The role ends: closes all its links.
    pub(crate) fn close_all(&mut self, ctx: &mut Ctx<'_>, why: &str) {
        if let Some(master) = &mut self.master {
            master.close_all(ctx, why);
        }
        for link in [self.link].into_iter().chain(self.heartbeat_link.link()) {
            ctx.out.emit(Effect::Close { link, reason: why.to_owned() });
        }
    }

    /// True if this attempt has shown that the member needs a snapshot of its leader. The member then connects to that leader
    /// again without an election, and asks for one.
    pub(crate) const fn has_found_need_for_snapshot(&self, member: &MemberState) -> bool {
        member.data_state.needs_snapshot() && !self.began_with_snapshot_request
    }

    /// Observers that this follower serves.
    pub(crate) fn observer_handlers(&self) -> impl Iterator<Item = &LearnerHandler> {
        self.master.iter().flat_map(ObserverMaster::handlers)
    }

    /// Reports a packet that is wrong at this point. The role ends, and the member synchronizes again.
    fn stream_fault(&self, ctx: &mut Ctx<'_>, why: String) -> RoleEnd {
        ctx.observe(Observation::LinkFault { peer: self.leader, why: why.clone() });
        RoleEnd::because(why)
    }
}

fn after_probe_interval(ctx: &Ctx<'_>) -> Instant {
    ctx.now.mono.plus_ms(ctx.member.config.tick_ms.div_ceil(2))
}

/// Sends SYNC to each observer whose sync waited for a transaction up to `applied`, right after the INFORM of that one.
fn answer_observers(settled: &mut VecDeque<(Zxid, LinkId)>, applied: Zxid, ctx: &mut Ctx<'_>) {
    while let Some((_, link)) = settled.pop_front_if(|(needed, _)| *needed <= applied) {
        ctx.out.emit(Effect::Send { link, packet: bare(PacketType::Sync, Zxid::ZERO) });
    }
}

/// Chooses the member that a learner connects to.
///
/// Observers can connect to followers, which saves the leader's bandwidth. The attempts go round the other voters and the leader.
/// The observer's id decides where they begin, which spreads the observers.
fn choose_target(ctx: &Ctx<'_>, leader: ServerId, observer: bool, attempt: u64) -> Target {
    let the_leader = Target { server: leader, port: Port::Quorum };
    if !observer || !ctx.member.config.observer_master {
        return the_leader;
    }

    let followers: Vec<ServerId> =
        ctx.member.members().committed.voters().filter(|sid| *sid != leader).collect();
    let choices = followers.len() as u64 + 1;
    let choice = attempt.wrapping_add(ctx.member.my_id().0.unsigned_abs()) % choices;
    match followers.get(usize::try_from(choice).unwrap_or(usize::MAX)) {
        Some(&follower) => Target { server: follower, port: Port::ObserverMaster },
        None => the_leader,
    }
}
