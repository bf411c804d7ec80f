//! Synchronization: the leader brings each learner to its history, and becomes established when a quorum has
//! it.
//!
//! A learner gets DIFF, TRUNC or SNAP, the transactions that it lacks, and NEWLEADER. It acknowledges NEWLEADER when all that is
//! durable. The acknowledgements of a quorum commit the leader's whole log, and the learners then get UPTODATE. A learner that
//! connects later takes the same steps.
//!
//! This file decides when a learner is synchronized. [`LearnerHandler::synchronize`] sends the packets.
//!
//! A tree can be wrong although each checksum fits, so NEWLEADER and its ACK also carry a fingerprint of the sender's tree. The
//! leader becomes established only if no voter reports another tree, or if the evidence favours its own. That evidence is how
//! many members have built each tree themselves, and whether the tree has the last digest in its member's log. If A leads with a
//! wrong ACL, and B and C agree on another one, A ends its role. If only B has reported so far, A waits for C. A learner whose
//! tree loses the comparison replaces its data. `confirmation.rs` carries this out.

use zk_jute::Zxid;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::txn::LoggedTxn;

use super::{Leader, LeaderPhase};
use crate::input::LinkId;
use crate::mutants::{mutant, mutate};
use crate::recovery::tree_comparison::TreeReport;
use crate::zab::additions::{OUTVOTED, PROPOSED, PROVEN, add_history};
use crate::zab::learner_handler::{HandlerState, LearnerHandler};
use crate::zab::member::{Ctx, RoleResult};
use crate::zab::packets::{bare, with_data};
use crate::zab::primary::Primary;

impl Leader {
    /// Tries to synchronize each learner that has sent ACKEPOCH and still waits.
    pub(super) fn synchronize_waiting(&mut self, ctx: &mut Ctx<'_>) {
        for link in self.links_in(HandlerState::Agreed) {
            self.synchronize(ctx, link);
        }
    }

    /// Synchronizes one learner, unless it must wait. Transactions that it lacks and that have left the memory are read from the
    /// logs first.
    pub(super) fn synchronize(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        // A quorum has logged a reconfiguration that is not committed here yet. A learner that synchronized now would have to
        // remove it from its log, and it would lose its quorum.
        if self.reconfig.blocks_synchronization() {
            return;
        }

        if let Some(handler) = self.handlers.get(&link) {
            let committed = self.history_end(ctx);
            // `must_wait` limits how many observers are synchronized at once.
            if self.would_spread_divergence(handler)
                || handler.must_wait(ctx, committed, self.handlers.values())
            {
                return;
            }
            // The limit is how many bytes a learner may get from the logs in place of a snapshot. 0 turns that off.
            if ctx.log_sync_limit() > 0 && handler.needs_logs(ctx, committed) {
                return self.read_history(ctx, link);
            }
        }

        self.synchronize_with(ctx, link, Vec::new());
    }

    /// True if `learner` lacks a transaction that contradicts this leader's tree, and would log it without checking its digest.
    fn would_spread_divergence(&self, learner: &LearnerHandler) -> bool {
        // Only a leader that is not established has such a suspicion: the first logged digest that does not fit its tree. The
        // transaction may be the wrong one of the two, and must then not reach other logs.
        let Some(contradiction) = self.suspected_since() else { return false };
        let checks_digests = learner.compares;
        learner.last_logged < contradiction && !checks_digests
    }

    /// Synchronizes one learner. `logged` has the transactions that were read from the logs for it.
    pub(super) fn synchronize_with(&mut self, ctx: &mut Ctx<'_>, link: LinkId, logged: Vec<LoggedTxn>) {
        let committed = self.history_end(ctx);
        let new_leader = self.new_leader_packet(ctx, committed);
        // A learner cannot take back a snapshot. So the leader withholds one while its tree contradicts its log, and sends a tree
        // with transactions that may be uncommitted only to a learner that completes the quorum. That learner's
        // installation commits them. Any other learner waits in `Agreed`.
        let must_wait = self.reconfig.blocks_synchronization() || self.withholds_snapshot(ctx, link, &logged);

        // Only the log of an established leader is known to have each commit. Its end then bounds what a learner that has lost
        // its data may have acknowledged.
        let is_established = self.phase == LeaderPhase::Broadcast;
        let log_end = is_established.then_some(ctx.member.journal.appended());

        if let Some(handler) = self.handlers.get_mut(&link) {
            if must_wait {
                handler.state = HandlerState::Agreed;
            } else {
                handler.transfer_progressed(ctx.now.mono);
                handler.synchronize(ctx, committed, new_leader, logged, log_end);
            }
        }

        self.release_window(ctx);
    }

    /// NEWLEADER for a history that ends at `end`. It names the configuration, this leader's tree, and the proof of that tree.
    fn new_leader_packet(&self, ctx: &Ctx<'_>, end: Zxid) -> QuorumPacket {
        let packet = with_data(PacketType::NewLeader, self.new_leader_zxid(), self.configuration(ctx));
        let packet = add_history(packet, ctx.member.lineage_tracker.record());
        let packet = TreeReport::add_some(packet, self.tree_report(ctx, end));

        // A learner that installs a snapshot without PROVEN records that its tree is only
        // a copy, so that it adds no evidence to a later comparison.
        let packet = PROVEN.add_if(packet, self.comparison.is_proven());
        // OUTVOTED is about the learner: if its tree differs, a quorum is against it, and it keeps its old files only for a while.
        OUTVOTED.add_if(packet, self.comparison.has_quorum)
    }

    /// Where the history ends that a learner gets as committed. Until the leader is established, that is all of its log.
    fn history_end(&self, ctx: &Ctx<'_>) -> Zxid {
        if self.phase == LeaderPhase::Broadcast { ctx.member.journal.committed() } else { self.initial_end }
    }

    /// Lets the journal drop old transactions from memory again, unless a learner may still need them for a DIFF.
    pub(super) fn release_window(&self, ctx: &mut Ctx<'_>) {
        let is_reading = self.handlers.values().any(|handler| handler.state == HandlerState::Reading);
        // Learners may have kept their client connections open through the election, and a SNAP would close those.
        let may_have_parked_connections = ctx.now.mono < self.parking_ends_at;
        ctx.member.journal.keep_window(is_reading || may_have_parked_connections);
    }

    /// Establishes this leader if a quorum has acknowledged NEWLEADER, and the comparison of trees lets it lead.
    ///
    /// # Errors
    /// The leader has lost the comparison, and ends its role so that another member can lead.
    pub(super) fn establish(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        if self.phase != LeaderPhase::Synchronization {
            return Ok(());
        }

        let is_tree_confirmed = self.confirm_own_tree(ctx)?;
        let has_quorum = self.is_synced_quorum_with(ctx, []);
        if !is_tree_confirmed || !has_quorum {
            // A voter whose snapshot was withheld may complete the quorum by now.
            self.offer_snapshot_again(ctx);
            return Ok(());
        }

        assert!(
            ctx.member.journal.durable() >= self.initial_end,
            "a leader starts with its whole log on disk"
        );

        // A configuration that is committed with the history must be on disk before service begins (invariant 15). If there is
        // one, `activate_seen` begins to write it, and `configured` calls `begin_broadcast` afterwards.
        let awaits_configuration = self.activate_seen(ctx);
        if !awaits_configuration {
            self.begin_broadcast(ctx);
        }
        Ok(())
    }

    /// Commits the initial history, and begins to serve.
    pub(super) fn begin_broadcast(&mut self, ctx: &mut Ctx<'_>) {
        self.phase = LeaderPhase::Broadcast;
        // Members that look for a leader get this vote, and learn the epoch from it.
        self.vote.peer_epoch = i64::from(self.epoch.get());

        // The comparison has accepted the tree up to `initial_end`. Only a digest after that raises a new suspicion.
        let compared_at = ctx.member.compares_trees().then_some(self.initial_end);
        ctx.member.data_state.clear_suspicion(compared_at);

        // A quorum has the whole log, so its tail may enter the tree (invariant 6).
        ctx.member.journal.commit_to(self.initial_end);
        ctx.apply_all();
        ctx.member.publish_configuration(ctx.now);

        self.primary = Some(Primary::new(ctx, self.new_leader_zxid()));
        ctx.start_serving(self.epoch, ctx.member.config.leader_serves);

        self.next_ping = ctx.now.mono.plus_ms(ctx.member.config.timing.heartbeat_ms);
        self.admit_first_learners(ctx);
        self.ping(ctx);
    }

    /// Sends UPTODATE. A learner with a different tree then leaves, to replace its data.
    pub(super) fn admit(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(handler) = self.handlers.get_mut(&link) else { return };
        handler.state = HandlerState::Serving;

        // The learner sends nothing while it waits for the others, so its silence until now does not count.
        handler.last_heard = ctx.now.mono;
        // The time limit for the proposals that came during the synchronization begins here.
        if handler.follower && handler.acked < handler.last_queued {
            handler.expect_ack(handler.last_queued, ctx.now.mono);
        }

        let differs = handler.has_different_tree();
        let up_to_date = bare(PacketType::UpToDate, Zxid(-1));
        // A learner with another tree replaces its data in any case. Without OUTVOTED, it keeps a lasting copy of its old files.
        let up_to_date = OUTVOTED.add_if(up_to_date, differs && self.comparison.has_quorum);
        // The learner repeats the unanswered writes of its earlier link only when it has applied this much, so none happens
        // twice.
        let up_to_date = PROPOSED.add(up_to_date, ctx.member.journal.appended());
        handler.send(handler.invite_heartbeat_link(up_to_date), ctx.out);

        mutate!(mutant!("outvoted_member_serves") => differs = false);
        if differs {
            self.drop_learner(ctx, link, "its tree differs from ours");
        }
    }
}
