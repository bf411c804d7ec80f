//! A learner's synchronization with its leader (upstream `Learner.syncWithLeader`), and the packets that follow it.
//!
//! 1. The leader sends DIFF, TRUNC or SNAP, and then the transactions that the learner lacks.
//! 2. NEWLEADER ends that history. The learner makes it durable, enters the leader's epoch, and acknowledges.
//! 3. UPTODATE says that a quorum has the history. Nothing of it is applied to the served tree earlier (ZOOKEEPER-1549).
//!
//! The order of the disk operations matters: first the truncation and every transaction, then `currentEpoch`. The learner
//! acknowledges NEWLEADER only when the last of these is durable (ZOOKEEPER-3911, 4643, 4646, 4785).
//!
//! A snapshot, the transactions after it and `currentEpoch` are one operation. If they were written one after the other, a
//! crash between them could leave less than this member had logged, and perhaps less than what it had helped to commit. A
//! member that had lost its disk would come back with the leader's history and epoch 0, and vote for a member that lacks
//! committed transactions.
//!
//! Before a truncation or a snapshot removes something that the leader lacks, the learner retains a copy of it.
//! [`crate::zab::own_history`] decides what that copy has. A later resync may delete a quarantine, but not a
//! `kept-*` directory.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::history::HistoryRecord;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::txn::LoggedTxn;
use zk_jute::{Reader, Zxid};

use super::comparison::{LearnerComparison, ask_for_snapshot};
use super::heartbeat_link::HeartbeatConnection;
use super::{Learner, LearnerStage};
use crate::config::Membership;
use crate::effect::{HistoryToKeep, Observation, PersistOp, SyncMode};
use crate::mutants::{mutant, mutate};
use crate::recovery::data_state::Refutation;
use crate::tree::DataTree;
use crate::zab::additions::{LOG_END, LONG_DIFF, OUTVOTED, PROPOSED, read_epochs, read_history};
use crate::zab::member::{Ctx, MemberState, RoleEnd, RoleResult, expired_by};
use crate::zab::own_history::{OutlinedHistory, OwnHistory, is_before};
use crate::zab::packets::bare;

/// How many nodes a slow machine outlines and frees in a millisecond. That time does not count as the leader's silence.
const OUTLINED_PER_MS: u64 = 200;

const LEADER_LACKS_LOG_END: &str = "the leader lacks the end of its log";

impl Learner {
    /// Handles the first packet after ACKEPOCH, which is DIFF, TRUNC or SNAP.
    pub(super) fn begin_sync(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> RoleResult {
        ctx.member.begin_synchronization();
        if packet.kind == PacketType::Snap {
            return self.begin_snapshot(ctx, packet);
        }

        // A member needs a snapshot if its data may not fit the leader's history, or if it may not vote with its own log
        // (`Zxid::NONE`) because its files are missing or incomplete. Such a member has named no zxid in ACKEPOCH, so the leader
        // cannot know where its log ends.
        let needs_snapshot =
            ctx.member.data_state.needs_snapshot() || ctx.member.votable_zxid() == Zxid::NONE;
        if needs_snapshot {
            return Err(RoleEnd::because(format!("{:?} where only SNAP would help", packet.kind)));
        }

        // `sync_committed` is how far the leader's history counts as committed once UPTODATE comes. It begins with the part of
        // the own log that the leader shares.
        match packet.kind {
            PacketType::Diff => self.sync_committed = ctx.member.journal.appended(),
            PacketType::Trunc => self.truncate(ctx, packet.zxid)?,
            other => return Err(RoleEnd::because(format!("{other:?} where DIFF, TRUNC or SNAP was due"))),
        }

        self.announce(ctx, packet.kind);
        // A long DIFF comes in parts from the leader's logs, and may be larger than this member's memory.
        self.gets_long_diff = LONG_DIFF.is_set(packet);
        let continues_log = true;
        self.comparison = LearnerComparison::begin(ctx, packet, continues_log);
        self.stage = LearnerStage::Syncing;
        Ok(())
    }

    /// Handles SNAP: finds out what the leader lacks of this member's history, and frees the tree for the one that comes.
    fn begin_snapshot(&mut self, ctx: &mut Ctx<'_>, snap: &QuorumPacket) -> RoleResult {
        self.require_epoch(ctx, snap.zxid)?;
        self.leaders_epochs = read_epochs(snap);

        // The leader may lack the last commit, the end of the log, or the last commit of the data that a resync has
        // quarantined.
        let journal = &ctx.member.journal;
        let last_commit = journal.epochs().point(ctx.member.known_committed());
        let log_end = journal.epochs().point(journal.appended());
        let quarantined_commit = ctx.member.data_state.quarantined().map(|quarantined| quarantined.committed);
        let own_points = [last_commit, log_end].into_iter().chain(quarantined_commit);

        // An observer master may lag, so only the leader's snapshot can show that commits are lost.
        if self.target.is_observer_master()
            && own_points.clone().any(|point| is_before(snap.zxid, point.zxid))
        {
            return Err(RoleEnd::because(format!("the observer master is behind, at {}", snap.zxid)));
        }

        // `lacks_after` is the last zxid that both histories share, if this member has more after it.
        self.lacks_after = own_points.filter_map(|point| self.leaders_epochs.lacks_after(point)).min();

        self.record_leaders_log_end(ctx, snap)?;
        self.stage = LearnerStage::AwaitingSnapshot(snap.zxid);
        self.announce(ctx, snap.kind);
        let continues_log = false;
        self.comparison = LearnerComparison::begin(ctx, snap, continues_log);

        // A snapshot brings no watch events and no answers, so the client connections that have stayed open since the last leader
        // cannot go on.
        if !mutant!("parks_across_snap") {
            ctx.abandon_parking();
        }

        // Two trees may not fit into memory, so only an outline of the old one stays. If the synchronization fails, the
        // member reads its disk again anyway.
        let nodes = ctx.member.applied_tree().node_count() as u64;
        let own = OwnHistory::of(ctx.member);
        ctx.member.release_tree();
        self.replaced = Some(own.outlined());
        self.deadline = self.deadline.plus_ms(nodes / OUTLINED_PER_MS);
        Ok(())
    }

    /// Lets a voter that has lost its data vote again, even if the leader fails before the snapshot is complete.
    ///
    /// Only an established leader names the end of its log. A quorum of other voters has confirmed that leader, so its log
    /// has each commit. Example: C crashes while it sends a snapshot to the emptied B. B elects A at once if A has all of
    /// C's log, and otherwise waits for C.
    fn record_leaders_log_end(&self, ctx: &mut Ctx<'_>, snap: &QuorumPacket) -> RoleResult {
        let Some(log_end) = LOG_END.read(snap) else { return Ok(()) };
        self.require_epoch(ctx, log_end)?;

        let is_voter = !self.observer && ctx.member.quorum().is_voter(ctx.member.my_id());
        mutate!(mutant!("snap_bounds_nothing") => is_voter = false);
        if !is_voter {
            return Ok(());
        }

        // The member may vote for any candidate whose log reaches this position.
        let bound = (self.epoch, log_end);
        mutate!(mutant!("snap_frees_the_vote") => bound = Default::default());
        ctx.member.data_state.bound_acknowledgements(bound);
        Ok(())
    }

    /// Reports the kind of the synchronization. A leader sends no reason, so this member derives it.
    fn announce(&self, ctx: &mut Ctx<'_>, kind: PacketType) {
        let (mode, why) = match kind {
            PacketType::Diff => (SyncMode::Diff, "the leader can continue its log"),
            PacketType::Trunc => (SyncMode::Trunc, LEADER_LACKS_LOG_END),
            _ => (SyncMode::Snap, self.reason_for_snapshot(ctx.member)),
        };
        ctx.observe(Observation::Receiving { link: self.link, mode, why });
    }

    fn reason_for_snapshot(&self, member: &MemberState) -> &'static str {
        let is_empty = member.data_state.no_history() || member.journal.appended() <= Zxid::ZERO;
        if is_empty && member.resync.is_some() {
            "it has set its data aside"
        } else if is_empty {
            "it has no data"
        } else if member.data_state.needs_snapshot() {
            "its data may not fit the leader's history"
        } else if member.votable_zxid() == Zxid::NONE {
            "its files may be incomplete"
        } else if self.lacks_after.is_some() {
            LEADER_LACKS_LOG_END
        } else {
            "its log is too far from the leader's"
        }
    }

    /// Refuses a zxid that the leader cannot have: a negative one, or one of a later epoch than its own.
    fn require_epoch(&self, ctx: &mut Ctx<'_>, zxid: Zxid) -> RoleResult {
        if zxid < Zxid::ZERO || zxid.epoch() > self.epoch {
            return Err(self.stream_fault(ctx, format!("{zxid} from the leader of epoch {}", self.epoch)));
        }
        Ok(())
    }

    /// Handles TRUNC: removes the transactions after `zxid`, which the leader lacks.
    fn truncate(&mut self, ctx: &mut Ctx<'_>, zxid: Zxid) -> RoleResult {
        let end = ctx.member.journal.appended();
        if zxid > end || zxid < Zxid::ZERO {
            return Err(RoleEnd::because(format!(
                "TRUNC to {zxid}, which is not within the log up to {end}"
            )));
        }
        require_in_memory(ctx, zxid)?;

        // No leader of this history removes a commit. If this one would, only its snapshot can show what it has.
        let own = OwnHistory::of(ctx.member);
        let to_keep = match own.cut_at(zxid) {
            Ok(to_keep) => to_keep,
            Err(why) => {
                let refuted = own.is_committed_after(zxid).then_some(Refutation::Log);
                return Err(ask_for_snapshot(ctx, refuted, &why));
            }
        };

        // The copy precedes the truncation in the disk stream (invariant 19).
        if let Some(keep) = to_keep {
            ctx.member.io.submit(PersistOp::Keep(keep), ctx.out);
        }
        self.sync_committed = zxid;
        ctx.member.io.submit(PersistOp::Truncate { zxid }, ctx.out);
        ctx.forget_members_after(zxid);
        ctx.member.journal.truncate(zxid);
        Ok(())
    }

    /// Takes the snapshot that SNAP has announced. It stays in memory until NEWLEADER.
    pub(super) fn receive_snapshot(&mut self, ctx: &mut Ctx<'_>, snapshot: Box<DataTree>) -> RoleResult {
        let LearnerStage::AwaitingSnapshot(zxid) = self.stage else {
            return Err(RoleEnd::because(format!("a snapshot while {:?}", self.stage)));
        };
        // The snapshot carries no zxid; the code that read it took that from the SNAP packet.
        assert_eq!(snapshot.last_processed(), zxid, "the snapshot is the one that SNAP announced");

        self.tree_snapshot = Some(snapshot);
        ctx.member.journal.replace_history(zxid, &self.leaders_epochs);
        self.sync_committed = zxid;
        self.stage = LearnerStage::Syncing;
        Ok(())
    }

    /// Enters the leader's epoch on disk. After a SNAP, the same operation installs the snapshot and the transactions after it.
    fn persist_epoch(&mut self, ctx: &mut Ctx<'_>, new_leader: &QuorumPacket) -> RoleResult {
        let record = self.leaders_record(ctx.member, new_leader);
        ctx.member.set_history_record(record);

        let Some((snapshot, own)) = self.tree_snapshot.take().zip(self.replaced.take()) else {
            ctx.store_history_record();
            ctx.member.io.submit(PersistOp::WriteCurrentEpoch(self.epoch), ctx.out);
            return Ok(());
        };

        let journal = &ctx.member.journal;
        let snapshot_zxid = snapshot.last_processed();
        let tail = journal
            .history(snapshot_zxid, journal.appended())
            .map(|txn| (txn.header.zxid, txn.bytes.clone()))
            .collect();

        // The copies of what the leader lacks precede the installation in the disk stream (invariant 19).
        let received = journal.history(snapshot_zxid, journal.appended());
        let to_keep = own.replaced_by(&snapshot, received, self.lacks_after, &self.leaders_epochs);
        if let Some(keep) = to_keep {
            self.keep_replaced(ctx, own, keep, OUTVOTED.is_set(new_leader))?;
        }
        self.review_quarantine(ctx);

        // The lineage file stores the table of epochs, which no log can give back once the snapshot is the whole history.
        let lineage = ctx.member.lineage_tracker.for_installation(&snapshot, ctx.member.journal.epochs());
        let current = self.epoch;
        mutate!(mutant!("epoch_after_snapshot") => current = ctx.member.epochs().current);
        let link = Some(self.link);
        let install = PersistOp::InstallSnapshot { link, tree_snapshot: snapshot, current, tail, lineage };
        ctx.member.io.submit(install, ctx.out);
        if mutant!("epoch_after_snapshot") {
            ctx.member.io.submit(PersistOp::WriteCurrentEpoch(self.epoch), ctx.out);
        }
        Ok(())
    }

    /// A Java leader sends no record. Its DIFF continues the history of this member, but its snapshot may be of any.
    fn leaders_record(&self, member: &MemberState, new_leader: &QuorumPacket) -> HistoryRecord {
        read_history(new_leader).unwrap_or_else(|| {
            let own = member.lineage_tracker.record();
            let mut record =
                if self.tree_snapshot.is_none() { own.clone() } else { HistoryRecord::default() };
            record.add_voters(self.agreed.as_ref().unwrap_or(&member.members().committed).voter_set());
            record
        })
    }

    /// Tells the store how the data that a resync has quarantined relates to the leader's history. If the leader lacks one of its
    /// commits, the quarantine becomes a kept directory. Otherwise the store compares its logs with the leader's
    /// table of epochs.
    fn review_quarantine(&self, ctx: &mut Ctx<'_>) {
        let Some(quarantined) = ctx.member.data_state.quarantined() else { return };
        let last_commit = quarantined.committed.zxid;

        if self.lacks_after.is_some_and(|last_shared| last_shared < last_commit) {
            ctx.member.io.submit(PersistOp::Keep(HistoryToKeep::Quarantine(last_commit)), ctx.out);
        } else {
            let review = HistoryToKeep::Review {
                leaders: ctx.member.journal.epochs().clone(),
                last: quarantined.last,
            };
            ctx.member.io.submit(PersistOp::Keep(review), ctx.out);
        }
    }

    /// Stores `keep` before a snapshot replaces the history `own`. `leader_has_quorum` says that a quorum of independent
    /// replicas has the leader's tree.
    fn keep_replaced(
        &self,
        ctx: &mut Ctx<'_>,
        own: OutlinedHistory,
        mut keep: HistoryToKeep,
        leader_has_quorum: bool,
    ) -> RoleResult {
        if let HistoryToKeep::History { differs_at, outvoted_ms, .. } = &mut keep {
            // With a tentative tree, the difference may be only an uncommitted end, which another load would leave out. A
            // member that has refuted the leader's history keeps its own in any case.
            let refuted = ctx.member.data_state.refuted();
            if refuted.is_none() {
                require_in_memory(ctx, self.lacks_after.unwrap_or(ctx.member.known_committed()))?;
            }

            // The member has diverged if the same transactions have given it another tree. `is_disproved`: its tree does not fit
            // its own files, and the leader's does. That, and a refutation by the trees' fingerprints, were reported when they
            // were found.
            let differs = differs_at.is_some() || refuted.is_some() || self.comparison.is_disproved();
            let has_diverged = differs && own.is_part_of(ctx.member.journal.epochs(), self.lacks_after);
            let is_reported = refuted == Some(Refutation::Fingerprint) || self.comparison.is_disproved();
            if has_diverged && !is_reported {
                ctx.observe(Observation::Diverged(
                    "the leader has another tree from the same zxids".to_owned(),
                ));
            }

            // If a quorum has outvoted that tree, no write is lost, so the copy is only a quarantine. The uncommitted
            // transactions that the leader lacks are then kept separately. The exception is `may_have_forked`: a standalone
            // server may have run on these files, and left writes that only they have under zxids that the ensemble uses too.
            if has_diverged && leader_has_quorum && !own.may_have_forked {
                *outvoted_ms = Some(ctx.now.wall_ms);
                if self.lacks_after.is_some()
                    && let Some(tail) = own.uncommitted
                {
                    ctx.member.io.submit(PersistOp::Keep(tail), ctx.out);
                }
            }
        }

        ctx.member.io.submit(PersistOp::Keep(keep), ctx.out);
        Ok(())
    }

    /// Handles a packet between the start of the synchronization and UPTODATE.
    pub(super) fn sync_packet(&mut self, ctx: &mut Ctx<'_>, packet: QuorumPacket) -> RoleResult {
        // A member with another tree than the leader's only waits for the verdict. Its log must stay the evidence for its
        // own tree.
        if self.comparison.differs() && packet.kind != PacketType::UpToDate {
            return Ok(());
        }

        match packet.kind {
            PacketType::Proposal | PacketType::Inform => self.proposal_packet(ctx, packet),
            PacketType::Commit => self.sync_commit(ctx, packet.zxid),
            PacketType::CommitAndActivate | PacketType::InformAndActivate => {
                self.sync_activation(ctx, &packet)
            }
            PacketType::NewLeader if self.stage == LearnerStage::Syncing => self.new_leader(ctx, &packet),
            PacketType::UpToDate if self.stage == LearnerStage::AwaitingUpToDate => {
                self.comparison.accept_verdict(ctx, &packet)?;
                // The leader may invite a heartbeat link. `PROPOSED` is the zxid after which it proposes no
                // request of this member's earlier links, so from there on the member may repeat unanswered writes.
                self.heartbeat_link = HeartbeatConnection::invited_by(&packet);
                self.proposed = PROPOSED.read(&packet);
                self.expect_heartbeats();
                self.up_to_date(ctx)
            }
            // The leader keeps this member waiting during a long transfer to another one, and expects no answer.
            PacketType::Ping => Ok(()),
            other => Err(self.stream_fault(ctx, format!("{other:?} while {:?}", self.stage))),
        }
    }

    /// Handles PROPOSAL, or INFORM, which also commits its transaction.
    fn proposal_packet(&mut self, ctx: &mut Ctx<'_>, packet: QuorumPacket) -> RoleResult {
        let txn = self.decode(ctx, packet.zxid, packet.data.unwrap_or_default())?;
        self.proposal(ctx, txn, packet.kind == PacketType::Inform)
    }

    /// Decodes the transaction of a packet, which must have the packet's `zxid`.
    pub(super) fn decode(
        &self,
        ctx: &mut Ctx<'_>,
        zxid: Zxid,
        bytes: Bytes,
    ) -> Result<Arc<LoggedTxn>, RoleEnd> {
        match LoggedTxn::decode(bytes) {
            Ok(txn) if txn.zxid() == zxid => Ok(Arc::new(txn)),
            Ok(txn) => {
                Err(self.stream_fault(ctx, format!("proposal {zxid} has the transaction {}", txn.zxid())))
            }
            Err(error) => Err(self.stream_fault(ctx, format!("proposal {zxid}: {error}"))),
        }
    }

    /// Takes the decoded transaction of a PROPOSAL or an INFORM.
    pub(super) fn proposal(
        &mut self,
        ctx: &mut Ctx<'_>,
        txn: Arc<LoggedTxn>,
        is_committed: bool,
    ) -> RoleResult {
        let zxid = txn.zxid();
        let is_broadcast = self.stage == LearnerStage::Broadcast;
        if !is_broadcast && !self.stage.follows_history() {
            return Err(RoleEnd::because(format!("proposal {zxid} while {:?}", self.stage)));
        }
        // As in `sync_packet`, the log must stay the evidence for this member's own tree.
        if !is_broadcast && self.comparison.differs() {
            return Ok(());
        }

        self.take_txn(ctx, txn)?;
        if !is_committed {
            return Ok(());
        }
        if is_broadcast { self.commit(ctx, zxid) } else { self.sync_commit(ctx, zxid) }
    }

    /// Adds one transaction to journal and log. If there is a gap before it, the role ends (ZOOKEEPER-4925).
    pub(super) fn take_txn(&mut self, ctx: &mut Ctx<'_>, txn: Arc<LoggedTxn>) -> RoleResult {
        // A reconfiguration whose text cannot be read must not be logged, because it could not be committed.
        if let Err(error) = Membership::proposed_by(&txn) {
            return Err(self.stream_fault(ctx, format!("proposal {}: {error}", txn.zxid())));
        }
        let zxid = txn.header.zxid;
        self.require_epoch(ctx, zxid)?;

        // A Java leader chooses the zxid of the snapshot after it has begun to send new transactions, so some in the
        // snapshot may come again.
        if self.tree_snapshot.as_ref().is_some_and(|snapshot| zxid <= snapshot.last_processed()) {
            return Ok(());
        }

        let after = ctx.member.journal.appended();
        if !ctx.member.journal.accepts(zxid) {
            return Err(self.stream_fault(ctx, format!("gap: proposal {zxid} after {after}")));
        }
        self.comparison.check(ctx, &txn)?;

        if self.stage == LearnerStage::Broadcast {
            // An observer master tells its observers of an expiry at once. They get the transaction only after its commit, and
            // must not go on answering that session meanwhile.
            if let Some(master) = &self.master
                && let Some(session) = expired_by(&txn)
            {
                master.announce_expiry(session, zxid, ctx.out);
            }
            ctx.append(txn);
        } else if self.tree_snapshot.is_some() {
            // The snapshot is not on disk yet. The transactions after it are written together with it.
            ctx.member.journal.push(txn);
            self.fold_into_snapshot(ctx)?;
        } else {
            ctx.append(txn);
        }

        if mutant!("ack_before_sync") && self.stage == LearnerStage::Broadcast {
            self.acknowledge(ctx, zxid);
        }
        Ok(())
    }

    /// Handles a COMMIT before UPTODATE. The journal learns of it only with UPTODATE, because a leader that is not established
    /// may send it for a transaction that a later leader drops. To save memory, `fold_into_snapshot` may apply what is provably
    /// committed to a received snapshot earlier.
    pub(super) fn sync_commit(&mut self, ctx: &mut Ctx<'_>, zxid: Zxid) -> RoleResult {
        if zxid > ctx.member.journal.appended() {
            return Err(self.stream_fault(ctx, format!("COMMIT {zxid}, which was never proposed here")));
        }
        self.sync_committed = self.sync_committed.max(zxid);
        self.fold_into_snapshot(ctx)
    }

    /// Handles NEWLEADER, which ends the leader's history. [`Self::completed`] acknowledges it when the epoch is durable.
    fn new_leader(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> RoleResult {
        let expected = Zxid::new(self.epoch, 0);
        if packet.zxid != expected {
            return Err(self.stream_fault(ctx, format!("NEWLEADER {} where {expected} was due", packet.zxid)));
        }
        // NEWLEADER also names the leader's configuration.
        self.members_named(ctx, packet)?;

        self.comparison.new_leader(ctx, packet);
        if self.tree_snapshot.is_some() {
            // If no quorum has proven the leader's tree yet, this records that the member is no independent replica.
            self.comparison.takes_copy(ctx, packet);
        }

        // The ACK of NEWLEADER covers this much. Each later proposal gets an ACK of its own.
        self.acked_history = self.sync_committed;
        self.stage = LearnerStage::EnteringEpoch;
        if mutant!("newleader_ack_early") {
            self.new_leader_durable(ctx);
        }
        self.persist_epoch(ctx, packet)
    }

    /// Acknowledges proposals before the broadcast begins. On a narrow link, UPTODATE can be more than syncLimit behind them.
    pub(super) fn acknowledge_early(&mut self, ctx: &mut Ctx<'_>) {
        self.acknowledge_durable(ctx);
        // An observer has no other sign of life. Each leader ignores this zxid.
        if self.observer {
            self.send(ctx, bare(PacketType::Ack, Zxid::new(self.epoch, 0)));
        }
    }

    /// Acknowledges each durable proposal that came during the synchronization. A Java leader needs an ACK for each.
    pub(super) fn acknowledge_durable(&mut self, ctx: &mut Ctx<'_>) {
        let durable = ctx.member.journal.durable();
        for zxid in ctx.member.journal.zxids(self.acked_history, durable) {
            self.acknowledge(ctx, zxid);
            self.acked_history = zxid;
        }
    }

    /// Handles a packet of the broadcast phase.
    pub(super) fn broadcast_packet(&mut self, ctx: &mut Ctx<'_>, packet: QuorumPacket) -> RoleResult {
        match packet.kind {
            PacketType::Proposal | PacketType::Inform => self.proposal_packet(ctx, packet),
            PacketType::Commit => self.commit(ctx, packet.zxid),
            PacketType::CommitAndActivate | PacketType::InformAndActivate => self.activation(ctx, &packet),
            PacketType::Ping => {
                self.pinged(ctx, &packet);
                Ok(())
            }
            PacketType::Revalidate => self.revalidated(ctx, &packet),
            PacketType::Sync => {
                self.sync_settled(ctx);
                Ok(())
            }
            PacketType::UpToDate => Ok(()),
            other => Err(self.stream_fault(ctx, format!("{other:?} in broadcast"))),
        }
    }

    /// Handles a COMMIT of the broadcast phase, and applies what is ready.
    pub(super) fn commit(&mut self, ctx: &mut Ctx<'_>, zxid: Zxid) -> RoleResult {
        self.learn_commit(ctx, zxid)?;
        self.apply(ctx);
        Ok(())
    }

    /// Records the commit of `zxid`, which must be the first uncommitted transaction here. The caller applies it.
    pub(super) fn learn_commit(&mut self, ctx: &mut Ctx<'_>, zxid: Zxid) -> RoleResult {
        let next = ctx.member.journal.next_uncommitted_zxid();
        if next != Some(zxid) {
            return Err(self.stream_fault(ctx, format!("COMMIT {zxid} where {next:?} was due")));
        }
        ctx.member.journal.commit_to(zxid);
        Ok(())
    }

    /// Handles the leader's answer to REVALIDATE.
    fn revalidated(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> RoleResult {
        let data = packet.data.clone().unwrap_or_default();
        let mut reader = Reader::new(data);
        let decoded = reader.i64().and_then(|session| Ok((session, reader.bool()?)));
        match decoded {
            Ok((session, valid)) => {
                self.session_revalidated(ctx, zk_jute::SessionId(session), valid, packet);
                Ok(())
            }
            Err(error) => Err(self.stream_fault(ctx, format!("REVALIDATE: {error}"))),
        }
    }
}

/// Ends the role if a tentative tree has transactions after `zxid`, which the leader may lack. A transaction cannot be taken
/// out of a tree. So the member reads its disk again and leaves them unapplied, as many as a running member can have without a
/// commit. The role goes on if that would not help: one of them is known to be committed, or the last load has tried it.
fn require_in_memory(ctx: &mut Ctx<'_>, zxid: Zxid) -> RoleResult {
    let max_bytes = ctx.member.config.intake.unapplied_bytes.min(ctx.member.memory.unlogged_max());
    if ctx.member.reload_after(zxid, max_bytes) {
        return Err(RoleEnd::because(format!(
            "the leader may lack the log after {zxid}, so this member reads its disk again"
        )));
    }
    Ok(())
}
