//! One learner as its leader or observer master sees it, and the only code that sends transactions to it (upstream
//! `LearnerHandler`).
//!
//! Every PROPOSAL, COMMIT and INFORM of a learner leaves through this module, during synchronization and after it
//! (invariant 7). There is no second queue that could differ (ZOOKEEPER-5088), and a gap fails an assertion.
//!
//! The handler also finds a learner that is overdue: it is silent, or it does not acknowledge in time. Its owner decides when to
//! synchronize or to drop it. A learner has a *link for data*, which identifies the handler, and may add a [heartbeat
//! link](HeartbeatLink).

use std::sync::Arc;

use zk_jute::quorum::{LearnerInfo, PacketType, QuorumPacket};
use zk_jute::txn::LoggedTxn;
use zk_jute::{Epoch, Reader, ServerId, SessionId, Zxid};

use super::additions::{
    COMPARES, CONTRADICTS_LOG, DIVERGED, HEARTBEATS, LOG_END, LONG_DIFF, SecretReport, add_epochs,
};
use super::heartbeat::PingAnswers;
use super::heartbeat_link::HeartbeatLink;
use super::member::Ctx;
use super::packets::{bare, with_data};
use super::sync_plan::{SyncPlan, plan};
use crate::effect::{Effect, Observation, Sink, SyncMode};
use crate::input::LinkId;
use crate::mutants::{mutant, mutate};
use crate::recovery::tree_comparison::TreeReport;
use crate::time::Instant;

/// How far the conversation with a learner has come. Log lines have the names of these states.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HandlerState {
    /// The link is open, and no packet has come.
    Connected,
    /// FOLLOWERINFO or OBSERVERINFO has come. LEADERINFO waits for the epoch.
    Introduced,
    /// LEADERINFO was sent.
    Informed,
    /// ACKEPOCH has come. The synchronization waits for the epoch to be agreed, or for other learners.
    Agreed,
    /// The transactions that the learner lacks are being read from the logs.
    Reading,
    /// The history and NEWLEADER were sent.
    Syncing,
    /// The learner has acknowledged NEWLEADER. UPTODATE waits for the leader to be established.
    Synced,
    /// The learner has acknowledged NEWLEADER with a different tree than that of the established leader. UPTODATE waits until a
    /// quorum has confirmed the leader's.
    Dissenting,
    /// UPTODATE was sent.
    Serving,
}

/// What the ACKEPOCH of a learner says to a leader that is not established. Each answer says more than the one before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum EpochAgreement {
    /// The learner has no history, or had accepted the epoch before.
    Nothing,
    /// The learner grants this epoch to no other leader.
    Epoch,
    /// The learner also reports an empty history. It may have lost its disk, so it is no proof that a write which a recovering
    /// voter requires was never committed.
    EpochAndEmptyHistory,
    /// The leader also has all that the learner has acknowledged.
    EpochAndHistory,
}

/// Whether a learner gets a *long DIFF*, which an established leader sends in parts from its logs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LongDiff {
    /// The learner would keep all parts in memory, or the writes have outrun its last long DIFF.
    Refused,
    /// The learner has said that it can take one.
    Possible,
    /// Parts of so many bytes were sent.
    Begun(usize),
}

/// The state of one learner.
#[derive(Debug)]
pub(crate) struct LearnerHandler {
    pub link: LinkId,
    pub state: HandlerState,

    // What the learner has said in FOLLOWERINFO or OBSERVERINFO.
    pub sid: ServerId,
    /// True after FOLLOWERINFO. The learner then gets proposals and acknowledges them, even if it is no voter (upstream's
    /// non-voting follower).
    pub follower: bool,
    pub accepted_epoch: Epoch,
    /// It takes leases. Its answers show that too, but only from the first PING on.
    pub(super) takes_leases: bool,
    /// The learner keeps the connections of its clients open during an election, and a SNAP would close them.
    pub(super) parks_connections: bool,
    /// It goes on although others may have more, so the leader begins a branch.
    pub(super) has_decision: bool,
    /// The learner checks each digest of a DIFF before it logs the transaction.
    pub(super) compares: bool,
    /// Each PING renews it. `None` for a server without a keyring.
    pub(super) secret: Option<SecretReport>,

    // What it has said in ACKEPOCH.
    pub agreement: EpochAgreement,
    /// Where its log ends. Each part of a long DIFF moves this.
    pub last_logged: Zxid,

    // Its synchronization.
    pub long_diff: LongDiff,
    /// True if it gets a snapshot, or transactions from the logs.
    large_sync: bool,
    /// When the transfer to it began.
    transfer_began: Option<Instant>,
    /// The tree that NEWLEADER has named to it.
    pub(super) leaders_tree: Option<TreeReport>,
    /// The learner's own tree, from its ACK of NEWLEADER. `None` if it has reported none.
    pub(super) own_tree: Option<TreeReport>,
    /// Its tree has fit the leader's digests up to here. `None` if it does not say.
    pub(super) fits_until: Option<Zxid>,

    // Its stream of transactions.
    /// The last transaction that was put into its queue.
    pub last_queued: Zxid,
    /// The last proposal that it has acknowledged. Acknowledgements are cumulative, because its log is ordered. `synchronize`
    /// sets this to the end of the committed history, before the learner has that.
    pub acked: Zxid,
    /// The oldest proposal that is watched for its acknowledgement.
    unacked: Option<WatchedProposal>,
    /// The proposal to watch next (upstream `SyncLimitCheck`).
    next_unacked: Option<WatchedProposal>,
    /// True if it has acknowledged more since the last progress of a transfer.
    has_advanced: bool,

    // Its signs of life.
    /// When anything last came from it, or a transfer to it last progressed.
    pub last_heard: Instant,
    /// When this member last left the link unread, because it had no capacity for input.
    unread_at: Instant,
    /// The PINGs on its link for data.
    pub(super) answers: PingAnswers,
    pub(super) heartbeat_link: Option<HeartbeatLink>,
}

/// What the learners that have said who they are report about the generated secret.
pub(super) fn secret_reports<'a>(
    handlers: impl Iterator<Item = &'a LearnerHandler>,
) -> impl Iterator<Item = Option<&'a SecretReport>> {
    handlers.filter(|handler| handler.state != HandlerState::Connected).map(|handler| handler.secret.as_ref())
}

/// A proposal whose acknowledgement is timed.
#[derive(Clone, Copy, Debug)]
struct WatchedProposal {
    zxid: Zxid,
    sent: Instant,
    /// The learner's time limit counts from here. It begins again while the delay is not the learner's fault.
    timer_start: Instant,
}

impl LearnerHandler {
    pub(crate) fn new(link: LinkId, now: Instant) -> Self {
        Self {
            link,
            sid: ServerId(0),
            follower: false,
            state: HandlerState::Connected,
            accepted_epoch: Epoch::ZERO,
            agreement: EpochAgreement::Nothing,
            last_logged: Zxid::NONE,
            long_diff: LongDiff::Refused,
            last_queued: Zxid::ZERO,
            acked: Zxid::ZERO,
            last_heard: now,
            unread_at: now,
            answers: PingAnswers::default(),
            heartbeat_link: None,
            takes_leases: false,
            parks_connections: false,
            has_decision: false,
            compares: false,
            secret: None,
            leaders_tree: None,
            own_tree: None,
            fits_until: None,
            large_sync: false,
            transfer_began: None,
            unacked: None,
            next_unacked: None,
            has_advanced: false,
        }
    }

    /// Reads FOLLOWERINFO or OBSERVERINFO. If the packet can be decoded, the handler has the learner's id even after an error, so
    /// that the report of the failure names the learner.
    ///
    /// # Errors
    /// The packet is malformed, or the learner has a newer configuration than `config_version`.
    pub(crate) fn introduced(
        &mut self,
        packet: &QuorumPacket,
        config_version: i64,
    ) -> Result<LearnerInfo, String> {
        let data = packet.data.clone().ok_or("a learner that does not tell its id")?;
        let info =
            LearnerInfo::decode(&mut Reader::new(data)).map_err(|error| format!("learner info: {error}"))?;
        self.sid = info.server_id;

        if info.config_version > config_version {
            return Err("the follower is ahead of the leader (has a later activated configuration)".into());
        }
        Ok(info)
    }

    /// True once it gets the stream of transactions.
    /// A `Dissenting` learner gets none, because it leaves after UPTODATE to replace its data.
    pub(crate) const fn is_forwarding(&self) -> bool {
        matches!(self.state, HandlerState::Syncing | HandlerState::Synced | HandlerState::Serving)
    }

    /// True if it has acknowledged NEWLEADER, and is not `Dissenting`.
    pub(crate) const fn is_synced(&self) -> bool {
        matches!(self.state, HandlerState::Synced | HandlerState::Serving)
    }

    /// True if it has acknowledged NEWLEADER with a different tree than its leader's.
    pub(super) fn has_different_tree(&self) -> bool {
        let (Some(own), Some(leaders)) = (self.own_tree, self.leaders_tree) else { return false };
        own.fingerprint != leaders.fingerprint
    }

    pub(crate) fn send(&self, packet: QuorumPacket, out: &mut dyn Sink) {
        out.emit(Effect::Send { link: self.link, packet });
    }

    /// Sends a PING, which renews the leases of the learner if `lease_start` allows that.
    pub(super) fn ping(&mut self, ctx: &mut Ctx<'_>, ping: QuorumPacket) {
        // The PING also has the keyring, and says whether all voters have the ClickHouse Keeper extensions.
        let ping = ctx.member.telling_secret(ping, self.secret.as_ref());
        let ping = self.answers.sending(ctx.member.telling_extensions(ping), self.lease_start(ctx));
        self.answers.start_timer(ctx.member.clock.real_now());
        self.send(ping, ctx.out);
    }

    /// How long a recent PING on its link for data took to be answered.
    pub(crate) const fn round_trip_ms(&self) -> Option<u64> {
        self.answers.round_trip_ms
    }

    /// Adds an invitation to open a heartbeat link to UPTODATE.
    pub(super) fn invite_heartbeat_link(&self, up_to_date: QuorumPacket) -> QuorumPacket {
        if mutant!("leases_wait_behind_data") {
            return up_to_date;
        }

        HEARTBEATS.add(up_to_date, self.link.0)
    }

    pub(super) fn ping_on_heartbeat_link(&mut self, ctx: &mut Ctx<'_>, round: usize) {
        if let Some(link) = &mut self.heartbeat_link {
            link.ping(ctx, round, &self.answers);
        }
    }

    /// The last round that it has answered on either link.
    pub(super) fn answered_round(&self) -> usize {
        let on_heartbeat_link = self.heartbeat_link.as_ref().map_or(0, |link| link.round(&self.answers));
        self.answers.round().max(on_heartbeat_link)
    }

    /// Says on the heartbeat link that the transaction `zxid` ends `session`.
    pub(super) fn announce_expiry(&self, session: SessionId, zxid: Zxid, out: &mut dyn Sink) {
        if let Some(link) = &self.heartbeat_link {
            link.announce_expiry(session, zxid, out);
        }
    }

    /// Call it when the link for data has ended.
    pub(super) fn close_heartbeat_link(&mut self, out: &mut dyn Sink) {
        if let Some(link) = self.heartbeat_link.take() {
            link.close(out);
        }
    }

    /// True if its leases are so old that it should not wait for the next heartbeat.
    pub(super) fn awaits_lease(&self, ctx: &Ctx<'_>) -> bool {
        let usual_age_ms = 2 * ctx.member.config.timing.heartbeat_ms;
        self.lease_start(ctx).is_some_and(|start| self.answers.would_gain(start, usual_age_ms))
    }

    /// The start of this member's leases, if the learner may share them.
    /// That is the last time at which this member is known to have had a quorum behind it.
    fn lease_start(&self, ctx: &Ctx<'_>) -> Option<Instant> {
        // An observer gets the transaction that ends an expired session only after its commit. With a
        // new lease before that, it would answer the expired session.
        let lacks_expiry = self.last_queued < ctx.member.last_expiry;
        if lacks_expiry { None } else { Some(ctx.member.shared.confirmed()) }
    }

    /// Queues one transaction, as PROPOSAL or INFORM.
    pub(crate) fn queue_txn(&mut self, kind: PacketType, txn: &LoggedTxn, out: &mut dyn Sink) {
        let zxid = txn.header.zxid;
        if mutant!("forward_gap") && zxid.counter() % 7 == 3 {
            self.last_queued = zxid;
            return;
        }

        let is_next = zxid.follows(self.last_queued);
        mutate!(mutant!("observer_master_skips") => is_next = true);
        assert!(is_next, "gap in the queue of {}: {zxid} after {}", self.sid, self.last_queued);

        self.last_queued = zxid;
        self.send(with_data(kind, zxid, txn.bytes.clone()), out);
    }

    /// Announces that a reconfiguration is committed, and which member leads from now on: COMMITANDACTIVATE, or
    /// INFORMANDACTIVATE with the transaction.
    pub(crate) fn queue_activation(&mut self, txn: &LoggedTxn, leader: ServerId, out: &mut dyn Sink) {
        let zxid = txn.header.zxid;
        let mut data = Vec::from(leader.0.to_be_bytes());
        if self.follower {
            return self.send(with_data(PacketType::CommitAndActivate, zxid, data.into()), out);
        }

        assert!(zxid.follows(self.last_queued), "gap in the queue of {}: {zxid}", self.sid);
        self.last_queued = zxid;
        data.extend_from_slice(&txn.bytes);
        self.send(with_data(PacketType::InformAndActivate, zxid, data.into()), out);
    }

    /// Sends everything up to `committed` that the learner lacks, then NEWLEADER, then (to followers) the transactions
    /// that are only proposed. From here on the learner gets every new transaction. Both happen in this one call, so no
    /// transaction can be missed in between.
    ///
    /// `logged` has the transactions from the logs that come before the history in memory. Only an established leader
    /// gives a `log_end`.
    pub(crate) fn synchronize(
        &mut self,
        ctx: &mut Ctx<'_>,
        committed: Zxid,
        new_leader: QuorumPacket,
        mut logged: Vec<LoggedTxn>,
        log_end: Option<Zxid>,
    ) {
        self.leaders_tree = TreeReport::read(&new_leader);
        let plan = self.plan(ctx, committed);
        self.large_sync = plan.is_large();

        // The transactions from the logs help only if they reach the history in memory.
        let uses_logs = plan == SyncPlan::Log && reaches_memory(ctx, &logged);
        if !uses_logs {
            logged.clear();
        }

        // A long DIFF has sent its first packet with its first part.
        let from = if matches!(self.long_diff, LongDiff::Begun(_)) {
            self.last_logged
        } else {
            self.send_first_packet(ctx, plan, uses_logs, committed, log_end)
        };
        self.last_queued = from;

        let memory_from = logged.last().map_or(from, LoggedTxn::zxid);
        let in_memory = ctx.member.journal.history(memory_from, committed).cloned();
        let history: Vec<Arc<LoggedTxn>> = logged.into_iter().map(Arc::new).chain(in_memory).collect();
        for txn in history {
            self.queue_committed(&txn, ctx.out);
        }

        // NEWLEADER comes before what is proposed, because it names the configuration that UPTODATE puts in force. A
        // configuration in a later proposal is not committed yet.
        self.acked = committed;
        self.state = HandlerState::Syncing;
        self.send(new_leader, ctx.out);

        if self.follower {
            let journal = &ctx.member.journal;
            let proposed: Vec<_> = journal.history(committed, journal.appended()).cloned().collect();
            for txn in proposed {
                self.queue_txn(PacketType::Proposal, &txn, ctx.out);
            }
        }
    }

    /// Sends DIFF, TRUNC or SNAP. Returns the zxid at which the learner's history ends after that packet.
    fn send_first_packet(
        &self,
        ctx: &mut Ctx<'_>,
        plan: SyncPlan,
        uses_logs: bool,
        committed: Zxid,
        log_end: Option<Zxid>,
    ) -> Zxid {
        let (mode, from) = match plan {
            SyncPlan::Diff { from } => {
                self.send(first_packet(ctx, PacketType::Diff, committed, self.leaders_tree), ctx.out);
                (SyncMode::Diff, from)
            }
            SyncPlan::Trunc { to } => {
                self.send(first_packet(ctx, PacketType::Trunc, to, self.leaders_tree), ctx.out);
                (SyncMode::Trunc, to)
            }
            SyncPlan::Log if uses_logs => {
                self.send(first_packet(ctx, PacketType::Diff, committed, self.leaders_tree), ctx.out);
                (SyncMode::DiffFromLogs, self.last_logged)
            }
            SyncPlan::Log | SyncPlan::Snap => (SyncMode::Snap, self.send_snapshot(ctx, committed, log_end)),
        };

        ctx.observe(Observation::Synchronizing { peer: self.sid, mode, from, to: committed });
        from
    }

    /// Sends SNAP and the tree, and returns the zxid of that tree.
    fn send_snapshot(&self, ctx: &mut Ctx<'_>, committed: Zxid, log_end: Option<Zxid>) -> Zxid {
        // What is logged and not applied follows as proposals (invariants 6, 20). The caller has made sure that this learner may
        // get the tree if it is not known to be committed (`leader/tentative.rs`). If the applied tree is wrong and the log up to
        // `committed` mends it, for example by deleting the wrong node, only the mended tree may spread.
        let tree = ctx.member.repaired_tree(committed).unwrap_or_else(|| ctx.member.applied_tree());
        let zxid = tree.last_processed();

        let snap = first_packet(ctx, PacketType::Snap, zxid, self.leaders_tree);
        // The table of epochs tells the learner whether it loses transactions.
        let snap = add_epochs(snap, ctx.member.journal.epochs());
        // The log of an established leader has each commit. So its end tells a voter that gives up its data for this snapshot how
        // much it can have acknowledged.
        self.send(LOG_END.add_some(snap, log_end), ctx.out);
        ctx.out.emit(Effect::SendSnapshot { link: self.link, tree_snapshot: Box::new(tree) });
        zxid
    }

    /// Sends a part of a long DIFF, and returns the bytes of all parts so far. [`Self::synchronize`] sends the last one.
    pub(super) fn send_part(
        &mut self,
        ctx: &mut Ctx<'_>,
        tree: Option<TreeReport>,
        part: &[LoggedTxn],
    ) -> usize {
        let mut sent_bytes = part.iter().map(|txn| txn.bytes.len()).sum();
        if let LongDiff::Begun(earlier_bytes) = self.long_diff {
            sent_bytes += earlier_bytes;
        } else {
            self.begin_long_diff(ctx, tree);
        }

        for txn in part {
            self.queue_committed(txn, ctx.out);
        }

        self.long_diff = LongDiff::Begun(sent_bytes);
        self.last_logged = self.last_queued;
        self.transfer_progressed(ctx.now.mono);
        sent_bytes
    }

    fn begin_long_diff(&mut self, ctx: &mut Ctx<'_>, tree: Option<TreeReport>) {
        let from = self.last_logged;
        let to = ctx.member.journal.committed();
        let diff = first_packet(ctx, PacketType::Diff, to, tree);

        ctx.observe(Observation::Synchronizing { peer: self.sid, mode: SyncMode::DiffFromLogs, from, to });
        self.send(LONG_DIFF.add_if(diff, true), ctx.out);
        self.last_queued = from;
    }

    fn queue_committed(&mut self, txn: &LoggedTxn, out: &mut dyn Sink) {
        self.queue_txn(PacketType::Proposal, txn, out);
        self.send(bare(PacketType::Commit, txn.header.zxid), out);
        // A long history takes long to queue. This lets the I/O code repeat the PINGs meanwhile, so that the leader is not
        // silent.
        out.working();
    }

    fn plan(&self, ctx: &Ctx<'_>, committed: Zxid) -> SyncPlan {
        // A learner writes no snapshot while it synchronizes, so a DIFF must not fill its disk. One that is larger than both a
        // snapshot and what the learner's log should take is replaced by SNAP.
        if ctx.member.overfills(self.sid, self.last_logged, committed) {
            return SyncPlan::Snap;
        }
        plan(&ctx.member.journal, self.last_logged, committed, self.parks_connections)
    }

    /// True if the transactions that it lacks are not in memory, but may be in the logs.
    pub(crate) fn needs_logs(&self, ctx: &Ctx<'_>, committed: Zxid) -> bool {
        self.plan(ctx, committed) == SyncPlan::Log
    }

    /// True if only a snapshot helps it. `logged` is what the logs had for it.
    pub(crate) fn needs_snapshot(&self, ctx: &Ctx<'_>, committed: Zxid, logged: &[LoggedTxn]) -> bool {
        match self.plan(ctx, committed) {
            SyncPlan::Snap => true,
            SyncPlan::Log => !reaches_memory(ctx, logged),
            SyncPlan::Diff { .. } | SyncPlan::Trunc { .. } => false,
        }
    }

    /// True if it is an observer, and too many of `all` are being synchronized in the way that it needs.
    pub(crate) fn must_wait<'a>(
        &self,
        ctx: &Ctx<'_>,
        committed: Zxid,
        all: impl Iterator<Item = &'a Self>,
    ) -> bool {
        // As upstream, only observers are throttled: the quorum may need a follower.
        if self.follower {
            return false;
        }

        let is_large = self.plan(ctx, committed).is_large();
        let under_way = all.filter(|other| match other.state {
            HandlerState::Reading => is_large,
            HandlerState::Syncing => other.large_sync == is_large,
            _ => false,
        });

        let limits = ctx.member.config.sync_limits;
        let limit = if is_large { limits.snapshots } else { limits.diffs };
        under_way.count() >= limit
    }

    /// Records that a large transfer to it has progressed.
    pub(crate) fn transfer_progressed(&mut self, now: Instant) {
        self.transfer_began.get_or_insert(now);
        self.last_heard = now;

        // A learner whose acknowledgements advance waits for the link, and not for its disk. So its time begins again. The memory
        // for its queue bounds that lag.
        if std::mem::take(&mut self.has_advanced) {
            for proposal in self.watched_proposals() {
                proposal.timer_start = now;
            }
        }
    }

    fn watched_proposals(&mut self) -> impl Iterator<Item = &mut WatchedProposal> {
        [&mut self.unacked, &mut self.next_unacked].into_iter().flatten()
    }

    /// How long it may be silent, or leave a proposal unacknowledged.
    pub(super) fn time_limit_ms(&self, ctx: &Ctx<'_>) -> u64 {
        let config = &ctx.member.config;
        let is_serving = self.state == HandlerState::Serving;
        // As upstream, a learner that still synchronizes gets both limits.
        let ticks = if is_serving { config.sync_limit } else { config.init_limit + config.sync_limit };
        ctx.member.ticks_ms(ticks)
    }

    /// Milliseconds that are added to its time limit until it is synced: writing a snapshot may take as long as the transfer did.
    pub(crate) fn extra_time_ms(&self) -> u64 {
        self.transfer_began.map_or(0, |since| self.last_heard.ms_since(since))
    }

    /// The reason to drop it, if it has been silent for `limit_ms` and its extra time, or has not acknowledged a proposal for
    /// `limit_ms`.
    pub(crate) fn overdue(&self, now: Instant, limit_ms: u64) -> Option<&'static str> {
        let extra_ms = if self.is_synced() { 0 } else { self.extra_time_ms() };
        let silent_ms = now.ms_since(self.last_heard.max(self.unread_at));
        if silent_ms > limit_ms + extra_ms {
            return Some("silent for too long");
        }

        if self.unacked.is_some_and(|proposal| now.ms_since(proposal.timer_start) > limit_ms) {
            return Some("it has not acknowledged a proposal in time");
        }

        None
    }

    /// Restarts its time for silence, because this member does not read its links. Only a learner with a heartbeat link gets
    /// that, because it leaves by itself if the wait is too long.
    pub(crate) const fn excuse_silence(&mut self, now: Instant) {
        if self.heartbeat_link.is_some() {
            self.unread_at = now;
        }
    }

    /// Restarts its time for acknowledgements whose delay is not its fault.
    pub(crate) fn excuse_delays(&mut self, committed: Zxid, now: Instant) {
        // Only a follower with leases gets this grace period, because it leaves by itself if its link is silent or its disk
        // hangs.
        let has_leases = self.answers.has_leases() || self.takes_leases;
        if !has_leases {
            return;
        }

        let logged = self.heartbeat_link.as_ref().map_or(Zxid::ZERO, |link| link.logged);
        for proposal in self.watched_proposals() {
            let quorum_lacks_it_too = proposal.zxid > committed;
            // Its heartbeats show that it has logged the proposal, so the acknowledgement waits behind its requests.
            let ack_is_on_its_way = proposal.zxid <= logged;
            if quorum_lacks_it_too || ack_is_on_its_way {
                proposal.timer_start = now;
            }
        }
    }

    /// For how many milliseconds the oldest watched proposal has not been acknowledged.
    pub(crate) fn ack_delay_ms(&self, now: Instant) -> u64 {
        self.unacked.map_or(0, |watched| now.ms_since(watched.sent))
    }

    /// Records that it was sent a proposal that it has to acknowledge. Two are watched at a time, so that a learner is noticed
    /// that acknowledges steadily but falls behind.
    pub(crate) fn expect_ack(&mut self, zxid: Zxid, now: Instant) {
        let proposal = WatchedProposal { zxid, sent: now, timer_start: now };
        if self.unacked.is_none() {
            self.unacked = Some(proposal);
        } else {
            self.next_unacked = Some(proposal);
        }
    }

    /// Takes an acknowledgement in.
    ///
    /// # Errors
    /// It names a transaction that was never sent. If it were accepted, it would count for every later proposal.
    pub(crate) fn acknowledge(&mut self, zxid: Zxid) -> Result<(), String> {
        if zxid > self.last_queued {
            return Err(format!("ACK {zxid}, but {} was the last that it was sent", self.last_queued));
        }

        if zxid > self.acked {
            self.acked = zxid;
            self.has_advanced = true;
        }

        if self.unacked.is_some_and(|watched| watched.zxid <= self.acked) {
            self.unacked = self.next_unacked.take().filter(|next| next.zxid > self.acked);
        }
        Ok(())
    }
}

/// True if the transactions from the logs go on to the history in memory without a gap.
fn reaches_memory(ctx: &Ctx<'_>, logged: &[LoggedTxn]) -> bool {
    logged.last().is_some_and(|last| last.zxid() >= ctx.member.journal.history_base())
}

/// DIFF, TRUNC or SNAP, with what a learner must know of this member's data. `tree` is the one that NEWLEADER names.
fn first_packet(ctx: &Ctx<'_>, kind: PacketType, zxid: Zxid, tree: Option<TreeReport>) -> QuorumPacket {
    // DIVERGED says that this member's tree has not fit a digest in its log. Without this flag, a healthy learner would take that
    // digest for the sign of another history, and replace its data.
    let has_diverged = ctx.member.has_diverged();
    mutate!(mutant!("divergence_not_admitted") => has_diverged = false);

    // CONTRADICTS_LOG adds that it is still open whether the tree or the log is wrong, so the learner logs only what fits its own
    // tree. A person who trusts this member has settled that: its tree counts.
    let data_state = &ctx.member.data_state;
    let is_suspected = data_state.suspected_divergence().is_some() && !data_state.is_trusted();
    mutate!(mutant!("suspect_history_sent") => is_suspected = false);
    let contradicts_log = is_suspected && tree.is_some_and(|tree| !tree.fits_log);

    let packet = COMPARES.add_if(bare(kind, zxid), tree.is_some());
    let packet = DIVERGED.add_if(packet, has_diverged);
    CONTRADICTS_LOG.add_if(packet, contradicts_log)
}
