//! The state that every role of a member shares: configuration, journal, epochs, the disk stream and the clients.
//!
//! [`MemberState`] outlives the roles. A role gets it in a [`Ctx`], together with the time and the sink for effects, and ends
//! by returning a [`RoleEnd`]. This module imports no role.
//!
//! The files of this folder each add one job to those two types. Three of them guard an invariant by being the only code that
//! does something: `apply.rs` applies transactions to the shared tree, `durable.rs` sets the epochs, and `configuration.rs`
//! changes the members.

mod admission;
mod apply;
mod audit;
mod configuration;
mod disk_lag;
mod durable;
mod extensions;
mod history;
mod lineage;
mod load_state;
mod local_sessions;
mod long_txn;
mod parking;
mod session_secret;
mod space;
mod suspected_divergence;
mod tentative;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zk_jute::txn::{LoggedTxn, Txn};
use zk_jute::{Epoch, OpCode, ServerId, SessionId, Zxid};

use self::disk_lag::DiskLag;
use self::lineage::LineageTracker;
use self::load_state::{LoadState, TreePlace};
pub(crate) use self::long_txn::LongTxn;
use super::clients::Clients;
use super::io_stream::IoStream;
use super::journal::{Journal, WindowLimit};
use super::memory::MemoryUse;
use super::pending_audit::PendingAuditEntries;
use super::snapshot_policy::{LogWritten, SnapshotPolicy};
use super::write_space::{FollowerSpace, WriteSpace};
use crate::Shared;
use crate::admin_actions::Marker;
use crate::config::{Configurations, Membership, PeerConfig, QuorumVerifier};
use crate::effect::{Effect, EndCause, Observation, PersistOp, Sink};
use crate::input::LinkId;
use crate::mutants::{mutant, mutate};
use crate::recovery::data_state::{DataState, VotingRule};
use crate::recovery::resync::Resync;
use crate::session::LocalSessions;
use crate::session::secret::FirstSecretVotes;
use crate::shared::Extensions;
use crate::space::DiskReport;
use crate::time::{AwakeClock, Instant, Now};
use crate::tree::{DataTree, first_of_chunk};

/// Why a role ends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RoleEnd {
    pub why: String,
    /// The next leader, if this one has named it. The member then follows it, or leads, without an election.
    pub successor: Option<ServerId>,
    pub cause: EndCause,
}

impl RoleEnd {
    pub(crate) fn because(why: impl Into<String>) -> Self {
        Self::of(EndCause::Other, why)
    }

    pub(crate) fn of(cause: EndCause, why: impl Into<String>) -> Self {
        Self { why: why.into(), successor: None, cause }
    }

    /// A reconfiguration gives this member another role or another leader.
    pub(crate) fn for_successor(successor: ServerId, why: impl Into<String>) -> Self {
        Self { successor: Some(successor), ..Self::of(EndCause::Reconfiguration, why) }
    }

    pub(crate) fn without_quorum(why: impl Into<String>) -> Self {
        Self::of(EndCause::NoQuorum, why)
    }
}

/// Whether the role goes on.
pub(crate) type RoleResult = Result<(), RoleEnd>;

/// The two epochs, as durable on disk (invariant 3): set only when their file is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Epochs {
    pub accepted: Epoch,
    pub current: Epoch,
}

/// State common to all roles.
#[derive(Debug)]
pub(crate) struct MemberState {
    pub config: PeerConfig,
    /// Only [`Self::set_members`] changes this, and only [`Self::renew_quorum`] the next.
    members: Configurations,
    quorum: QuorumVerifier,
    /// See [`Self::waive_former_voters`].
    waives_former_voters: bool,
    pub shared: Arc<Shared>,
    pub journal: Journal,
    epochs: Epochs,
    pub io: IoStream,
    pub clients: Clients,
    /// The clock of the core, which stops while the process does not run.
    pub clock: AwakeClock,
    pub disk_lag: DiskLag,
    /// When the disk last completed an append.
    pub last_logged_at: Instant,
    /// The last transaction that ends an expired session. It is appended, or a heartbeat link has announced it. A learner that
    /// lacks it must get no lease, or it could answer that one (invariant 22).
    pub last_expiry: Zxid,
    /// The [work](LoggedTxn::work) that this step may still apply. The bound keeps a step short, so that heartbeats go on.
    pub step_left: usize,
    pub long_txn: LongTxn,
    last_job: u64,
    /// How often this member was elected since it last served, and no quorum connected. Each time doubles its next wait for a
    /// quorum, because the voters may only be slow.
    pub attempts_without_quorum: u32,
    /// The voters that have sent no vote since `Input::Unreachable` reported them. An election need not wait for them.
    pub unreachable: BTreeSet<ServerId>,
    /// Present with `audit.enable`.
    pub pending_audit: Option<PendingAuditEntries>,
    /// The local sessions, with `localSessionsEnabled` in an ensemble. Present from when a role serves until the member closes
    /// all connections, so they can outlast that role.
    pub local: Option<LocalSessions>,
    snapshots: SnapshotPolicy,
    digest_mismatches: u64,
    /// `digest_mismatches` when the present tree was adopted.
    mismatches_before_tree: u64,
    /// Whether this member may vote, lead and serve with its data.
    pub data_state: DataState,
    /// What this member stores in the file `lineage`.
    pub lineage_tracker: LineageTracker,
    /// The last measurement of the volumes.
    pub disk: Option<DiskReport>,
    /// The bytes of data that writes may still put into the log: the last measurement of the disk, less the transactions that it
    /// did not see. While the disk is short of space, a leader refuses a write that carries more.
    space_for_data: u64,
    /// [`crate::space::DiskSpace::beside_snapshot`], less the appends that the disk has got since.
    space_beside_snapshot: u64,
    /// The estimated size of the last snapshot that has begun.
    begun_snapshot_bytes: u64,
    /// When [`crate::space::DiskSpace::unsettled_bytes`] cease to count.
    unsettled_until: Instant,
    /// While it leads: what the disks of its followers still take.
    pub follower_space: FollowerSpace,
    pub memory: MemoryUse,
    /// Set if a resync has quarantined the data, in this process or before the last start.
    pub resync: Option<Resync>,
    /// What was known to be committed before the disk was read. The journal starts again at the snapshot then.
    committed_before: Zxid,
    /// The last commit that [`Ctx::record_commit`] has sent to the disk.
    recorded_commit: Zxid,
    load: LoadState,
    last_link: u64,
    extended: ExtensionSupport,
    /// This member learns from a Java server, which knows only Java's passwords.
    leader_lacks_keyring: bool,
    /// This member has not served with its files, or gives them up. Its keyring lies beside them, and may be of another history.
    may_have_foreign_key: bool,
    first_secret_votes: FirstSecretVotes,
}

/// One call into a role: the shared state, the time, and where effects go.
pub(crate) struct Ctx<'a> {
    pub member: &'a mut MemberState,
    pub now: Now,
    pub out: &'a mut dyn Sink,
}

/// Which of the other servers have the extensions of ClickHouse Keeper.
#[derive(Debug, Default)]
struct ExtensionSupport {
    /// From FOLLOWERINFO.
    heard: BTreeMap<ServerId, bool>,
    /// The last leader lacked them, or knew of a voter that does.
    suspects_others: bool,
}

impl MemberState {
    pub(crate) fn new(config: PeerConfig, shared: Arc<Shared>, now: Instant) -> Self {
        let members =
            config.membership.clone().unwrap_or_else(|| Configurations::only(Membership::default()));
        *shared.memory.write() = config.memory;
        let log_limit = LogWritten { txns: config.snap_count, bytes: config.snap_size_limit };
        Self {
            quorum: QuorumVerifier::of(&members),
            members,
            waives_former_voters: false,
            journal: Journal::new(WindowLimit {
                txns: config.commit_log_count,
                weight: config.memory.window,
            }),
            epochs: Epochs::default(),
            io: IoStream::default(),
            clients: Clients::default(),
            clock: AwakeClock::new(now),
            disk_lag: DiskLag::default(),
            last_logged_at: now,
            last_expiry: Zxid::ZERO,
            step_left: 0,
            long_txn: LongTxn::None,
            last_job: 0,
            attempts_without_quorum: 0,
            unreachable: BTreeSet::new(),
            pending_audit: config.rules.audit.then(PendingAuditEntries::default),
            local: None,
            snapshots: SnapshotPolicy::new(config.seed, log_limit, config.snapshots_by_cost),
            digest_mismatches: 0,
            mismatches_before_tree: 0,
            data_state: DataState::default(),
            lineage_tracker: LineageTracker::default(),
            disk: None,
            space_for_data: u64::MAX,
            space_beside_snapshot: u64::MAX,
            begun_snapshot_bytes: 0,
            unsettled_until: Instant::default(),
            follower_space: FollowerSpace::default(),
            memory: MemoryUse::new(config.memory),
            resync: None,
            committed_before: Zxid::ZERO,
            recorded_commit: Zxid::ZERO,
            load: LoadState::default(),
            last_link: 0,
            extended: ExtensionSupport::default(),
            leader_lacks_keyring: false,
            may_have_foreign_key: false,
            first_secret_votes: FirstSecretVotes::default(),
            shared,
            config,
        }
    }

    /// The configurations that this member knows.
    pub(crate) const fn members(&self) -> &Configurations {
        &self.members
    }

    /// The quorums of [`Self::members`].
    pub(crate) const fn quorum(&self) -> &QuorumVerifier {
        &self.quorum
    }

    /// The two epochs, as durable on disk.
    pub(crate) const fn epochs(&self) -> Epochs {
        self.epochs
    }

    /// How many transactions left the tree with another digest than the leader's.
    pub(crate) const fn digest_mismatches(&self) -> u64 {
        self.digest_mismatches
    }

    /// True if the tree did not fit a digest in this member's own log.
    pub(crate) const fn has_diverged(&self) -> bool {
        self.digest_mismatches > self.mismatches_before_tree
    }

    /// The last transaction of the log that is known to be committed.
    pub(crate) fn known_committed(&self) -> Zxid {
        // A quorum can commit a transaction before this member's disk has it.
        self.committed_before.max(self.journal.committed().min(self.journal.durable()))
    }

    /// A synchronization begins. Memory may differ from disk from now on, and may be read again.
    pub(crate) fn begin_synchronization(&mut self) {
        self.committed_before = self.known_committed();
        self.journal.mark_dirty();
    }

    /// A synchronization is complete: memory equals disk, and this member has the leader's history.
    pub(crate) const fn synchronized(&mut self) {
        self.journal.mark_clean();
        self.data_state.become_intact();
    }

    /// The last commit that `voter` is known to have logged. If its log ends earlier, it learns from this that it has lost data.
    pub(crate) fn match_zxid_of(&self, voter: ServerId) -> Zxid {
        self.lineage_tracker.match_zxid_of(voter, self.journal.durable())
    }

    pub(crate) fn record_match_zxids(&mut self, match_zxids: impl IntoIterator<Item = (ServerId, Zxid)>) {
        self.lineage_tracker.record_match_zxids(match_zxids, &self.quorum);
    }

    /// Forgets an expiry beyond the end of the log. A role calls it when it begins, because a truncation may have removed one.
    pub(crate) fn forget_cut_expiry(&mut self) {
        self.last_expiry = self.last_expiry.min(self.journal.appended());
    }

    pub(crate) const fn is_writing_snapshot(&self) -> bool {
        self.snapshots.is_in_flight()
    }

    /// A periodic snapshot was written, or failed.
    pub(crate) fn snapshot_ended(&mut self, now: Instant) {
        self.snapshots.ended(now);
    }

    /// The number of the next link that this member opens.
    pub(crate) fn next_link(&mut self) -> LinkId {
        self.last_link += 1;
        LinkId(self.last_link)
    }

    pub(crate) const fn my_id(&self) -> ServerId {
        self.config.my_id
    }

    /// `ticks` in milliseconds.
    pub(crate) const fn ticks_ms(&self, ticks: u64) -> u64 {
        ticks.saturating_mul(self.config.tick_ms)
    }

    /// The zxid that this member votes with. That is the end of its durable log (invariant 5), or [`Zxid::NONE`] if it has no
    /// vote of its own (invariant 9).
    pub(crate) fn votable_zxid(&self) -> Zxid {
        let has_own_vote = self.data_state.voting_rule() == VotingRule::Own;
        mutate!(mutant!("empty_voter_votes") => has_own_vote = true);
        mutate!(mutant!("resyncing_votes") && self.resync.is_some() => has_own_vote = true);
        if has_own_vote { self.journal.durable() } else { Zxid::NONE }
    }

    /// The epoch with which the history of this member would stand in an election.
    pub(crate) fn history_epoch(&self) -> Epoch {
        let logged = self.journal.durable().epoch();
        // A member without its own vote may lack the history with which its current epoch began.
        if self.votable_zxid() == Zxid::NONE { logged } else { logged.max(self.epochs.current) }
    }

    /// True if this member has a history, and that is empty: it has neither logged anything nor synchronized with a leader.
    /// A member that has lost its data has no history at all.
    pub(crate) fn has_empty_history(&self) -> bool {
        self.epochs.current == Epoch::ZERO
            && self.journal.durable() == Zxid::ZERO
            && !self.data_state.no_history()
    }

    /// Makes `tree` the database.
    pub(crate) fn adopt_tree(&mut self, tree: DataTree, now: Now) {
        // `Absent` says that the connections serve none of ClickHouse Keeper's operations. If the last leader is the reason for
        // that (`suspects_others`), it must stay so.
        if self.shared.extensions() == Extensions::Absent && !self.extended.suspects_others {
            // A member in read-only mode may never have had a leader.
            self.publish_extensions();
        }

        // The new tree comes without watch events, so this member cannot replay the changes before it to a watcher.
        self.shared.watches.lock().recent.begin(tree.last_processed(), self.config.memory.recent_changes);
        self.shared.interrupt_events();

        // Readers of the new tree do not wait while the old one is freed.
        let old = std::mem::replace(&mut *self.shared.tree.write(), tree);
        drop(old);

        self.load.tree = TreePlace::Shared;
        self.long_txn = LongTxn::None;
        self.mismatches_before_tree = self.digest_mismatches;
        self.publish_configuration(now);
        self.count_memory();
    }
}

impl Ctx<'_> {
    /// How many bytes of transactions a learner may get from the logs instead of a snapshot; 0 for none.
    pub(crate) fn log_sync_limit(&self) -> usize {
        let by_setting = (self.member.snapshot_bytes() as f64 * self.member.config.log_sync_factor) as u64;
        by_setting.min(self.member.diff_bytes_max(WriteSpace::AMPLE)) as usize
    }

    pub(crate) fn observe(&mut self, observation: Observation) {
        self.out.emit(Effect::Observe(observation));
    }

    /// Appends one transaction to journal and disk. If it proposes a configuration, that becomes durable first.
    pub(crate) fn append(&mut self, txn: Arc<LoggedTxn>) {
        if let Ok(Some(seen)) = Membership::proposed_by(&txn) {
            self.see_proposal(seen);
        }

        let zxid = txn.header.zxid;
        if let Some(session) = expired_by(&txn) {
            // The connection closes at the append (invariant 22). Other members may apply the expiry before this one does,
            // and give the locks of the session to another client.
            self.member.last_expiry = self.member.last_expiry.max(zxid);
            self.member.clients.expiring(session, txn.header.cxid, self.out);
        }
        if is_handover_no_op(&txn) {
            self.observe(Observation::HandOverLogged(zxid.epoch()));
        }

        let bytes = txn.bytes.clone();
        // The journal records the time, from which the member measures the lag of its disk. If the log has outrun its budget,
        // `append_or_hold` keeps the transaction back until a snapshot has freed space.
        self.member.journal.handed_over(&txn, self.now.mono);
        self.member.journal.push(txn);
        self.append_or_hold(zxid, bytes);
    }

    /// Ends the role if appends wait, and the disk has completed none within syncLimit: the other members go on without this
    /// log, and the tree here does not change any more. Upstream's `SyncRequestProcessor` waits for ever.
    pub(crate) fn require_disk(&self) -> RoleResult {
        let Some(unlogged_since) = self.member.journal.unlogged_since() else { return Ok(()) };

        let stalled_ms = self.now.mono.ms_since(unlogged_since.max(self.member.last_logged_at));
        if stalled_ms < self.member.ticks_ms(self.member.config.sync_limit) {
            return Ok(());
        }
        Err(RoleEnd::of(EndCause::SlowDisk, "our own disk has not logged a transaction within syncLimit"))
    }

    /// Starts a periodic snapshot of what is applied, if the policy asks for one.
    pub(crate) fn snapshot_if_due(&mut self) {
        if self.member.snapshots.is_due(self.now.mono) {
            self.snapshot_now();
        }
    }

    /// Starts a snapshot whether it is due or not, and returns its zxid. Returns `None` if another one is being written, if
    /// it would not fit on the disk, or if the tree is released, tentative or suspected of divergence.
    pub(crate) fn snapshot_now(&mut self) -> Option<Zxid> {
        let is_suspect = self.member.data_state.suspected_divergence().is_some();
        if self.member.snapshots.is_in_flight() || is_suspect || !self.member.has_room_for_snapshot() {
            return None;
        }
        let TreePlace::Shared = self.member.load.tree else { return None };

        let tree_snapshot = Box::new(self.member.shared.tree.read().clone());
        self.member.begun_snapshot_bytes = tree_snapshot.snapshot_bytes();
        self.member.snapshots.began(self.now.mono);
        self.member.memory.snapshot_began();

        // The new log file then has what comes after the snapshot, and a purge can remove the older files.
        self.member.io.submit(PersistOp::RollLog, self.out);
        let zxid = tree_snapshot.last_processed();
        self.observe(Observation::SnapshotStarted { zxid });

        // A load replays nothing from before the snapshot, so `lineage` must have those epochs by then.
        self.member.lineage_tracker.record_snapshot(&tree_snapshot);
        if !mutant!("lineage_after_snapshot") {
            self.record_lineage();
        }
        self.out.emit(Effect::Snapshot { tree_snapshot });
        Some(zxid)
    }

    /// The role begins to serve in `epoch`. `takes_clients` is false for a follower with a slow disk, and for a leader with
    /// `leaderServes=no`.
    pub(crate) fn start_serving(&mut self, epoch: Epoch, takes_clients: bool) {
        // A resync ends here. A learner has compared its digest with the leader's by now, and a leader's own
        // data counts as right.
        if self.member.is_proving_resync() {
            self.member.io.submit(PersistOp::Marker(Marker::Resynced), self.out);
        }
        // A quorum has the history of this member, so it needs no snapshot.
        self.member.data_state.need_no_snapshot();
        // An earlier attempt may have told the loads to leave the end of the log out of the tree. This role no longer needs that.
        self.member.load.unapplied = None;
        self.member.attempts_without_quorum = 0;

        self.history_serves();

        self.end_parking(epoch, takes_clients);
        self.begin_local_sessions();
        self.member.shared.set_serving(takes_clients);
        let zxid = self.member.journal.applied();
        self.observe(Observation::Serving { epoch, zxid });

        // A start may still owe a snapshot. Upstream's servers always leave one, and people copy the newest as their backup.
        if self.member.snapshots.is_lacking() {
            self.snapshot_now();
        }
    }
}

/// Returns the session that `txn` ends although its client may still be connected. That is an expiry, or the first chunk of
/// a session that is too large to end in one transaction.
pub(crate) fn expired_by(txn: &LoggedTxn) -> Option<SessionId> {
    (is_expiry(txn) || first_of_chunk(txn).is_some()).then_some(SessionId(txn.header.client_id))
}

/// True for the extra transaction of a handover. Until the next epoch, only a follower that was chosen as the successor has it.
pub(crate) const fn is_handover_no_op(txn: &LoggedTxn) -> bool {
    txn.header.client_id == 0 && matches!(txn.txn, Txn::Error { err: 0 })
}

/// True for a `closeSession` that no client has sent.
const fn is_expiry(txn: &LoggedTxn) -> bool {
    txn.header.op == OpCode::CloseSession as i32 && txn.header.cxid == 0
}
