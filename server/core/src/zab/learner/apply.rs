//! Applies what the leader has committed, and keeps the transactions that wait for that within this member's memory.
//!
//! A Java leader does not know that memory, and a long DIFF can exceed it. The learner can pause its link
//! until its disk has caught up (`awaits_memory`), but not until the commits come,
//! because those are behind the proposals. So it *evicts* logged transactions from memory, and reads them back from its log when
//! they are committed.

use std::sync::Arc;

use zk_jute::damage::RepairOffer;
use zk_jute::txn::LoggedTxn;
use zk_jute::{OpCode, SessionId, Zxid};

use super::{Learner, LearnerStage, answer_observers};
use crate::effect::Effect;
use crate::mutants::{mutant, mutate};
use crate::role::EndCause;
use crate::zab::member::{Ctx, MemberState, RoleEnd, RoleResult};

impl Learner {
    /// Applies the transactions that are committed and logged, sends them to the observers, and answers the syncs that
    /// waited for them.
    pub(crate) fn apply(&mut self, ctx: &mut Ctx<'_>) {
        let applied = ctx.apply_committed();
        for txn in &applied {
            if txn.header.op == OpCode::CloseSession as i32 {
                // The learner reports the sessions that it has heard from to its leader. A closed one needs no report.
                self.sessions.remove(SessionId(txn.header.client_id));
            }
        }

        // The member handles completed disk operations before it reads its link. So the time in which it applies their
        // transactions is no silence of the leader.
        if !applied.is_empty()
            && ctx.now.mono.ms_since(self.last_heard) > ctx.member.config.timing.silence_ms / 2
        {
            self.contact.listening_since = ctx.now.mono;
        }

        self.inform_observers(ctx, &applied);
        // After a resync, the member serves only when a digest has fit the new tree.
        // One of these transactions may have decided that.
        self.conclude_resync(ctx);
        self.read_back(ctx);

        // After UPTODATE, the member begins to serve when it has applied all that is committed, evicted
        // transactions included.
        let Some(joins_at) = self.joins_at else { return };
        let journal = &ctx.member.journal;
        let is_behind = journal.is_behind();
        mutate!(mutant!("joins_before_it_reads_back") => is_behind = journal.has_applicable());
        if joins_at <= journal.applied() && !is_behind {
            self.joins_at = None;
            self.gets_long_diff = false;
            self.join(ctx);
        }
    }

    fn inform_observers(&mut self, ctx: &mut Ctx<'_>, applied: &[Arc<LoggedTxn>]) {
        let Some(master) = &mut self.master else { return };
        for txn in applied {
            let zxid = txn.header.zxid;
            if mutant!("observer_master_skips") && zxid.0 == self.sync_committed.0 + 1 {
                continue;
            }

            // Only a reconfiguration has an entry: the member that leads after it.
            let next_leader = self.designated.get(&zxid).copied();
            master.inform(txn, next_leader, ctx.out);
            answer_observers(&mut self.settled_syncs, zxid, ctx);
        }
    }

    /// True if the leader sends no more than this member has memory for. The flag with which a leader offers to compare trees
    /// serves as the sign of a leader that knows that memory, which a Java server does not.
    const fn leader_respects_memory(&self) -> bool {
        self.comparison.leader_compares() && !self.gets_long_diff
    }

    /// True while the synchronization must pause for lack of memory.
    pub(crate) fn awaits_memory(&self, member: &MemberState) -> bool {
        // A snapshot that is being written holds the old tree.
        if matches!(self.stage, LearnerStage::AwaitingSnapshot(_)) {
            return member.is_writing_snapshot();
        }

        // Appends that wait for disk space go on only after more packets, so the learner must not pause for them.
        // Otherwise the learner pauses while too many transactions wait for its disk.
        !self.leader_respects_memory() && !member.has_headroom_for_appends() && member.io.held_bytes() == 0
    }

    /// Evicts the transaction `zxid`, which has just become durable, if the unapplied ones take too much memory.
    pub(super) fn evict_if_full(&self, ctx: &mut Ctx<'_>, zxid: Zxid) {
        let journal = &ctx.member.journal;
        // The unapplied transactions include those that wait for the disk, which alone may weigh
        // `unlogged_max`.
        let is_full = journal.unapplied_weight() > 2 * ctx.member.memory.unlogged_max()
            || journal.unapplied_bytes() > ctx.member.config.intake.unapplied_bytes;
        if !is_full || self.leader_respects_memory() {
            return;
        }

        // The next transaction to apply stays in memory, or it would be read back at once. So does a reconfiguration, because its
        // commit needs the text.
        let is_next = journal.next_applicable().is_some_and(|next| next.zxid() == zxid);
        if !is_next && journal.get(zxid).is_some_and(|txn| txn.header.op != OpCode::Reconfig as i32) {
            ctx.member.journal.evict(zxid);
        }
    }

    /// Asks the log for the evicted transactions, if the next one to apply is among them.
    fn read_back(&mut self, ctx: &mut Ctx<'_>) {
        if self.is_reading_back {
            return;
        }
        let Some(gap) = ctx.member.journal.lacks() else { return };

        self.is_reading_back = true;
        // This borrows the read with which a member offers a part of its log to repair another's. The result
        // returns as an event of the leader's link, and goes to `restore_evicted`.
        ctx.out.emit(Effect::ReadOffer { link: self.link, gap, most: ctx.member.config.memory.received });
    }

    /// Takes the transactions that were read back. If the log lacks the next one, the role ends, and the next load finds the
    /// damage.
    pub(super) fn restore_evicted(
        &mut self,
        ctx: &mut Ctx<'_>,
        RepairOffer { gap, txns, .. }: RepairOffer,
    ) -> RoleResult {
        self.is_reading_back = false;
        ctx.member.journal.restore(txns);

        if ctx.member.journal.lacks().is_some() {
            let why = format!("cannot read the transaction after {} back from the log", gap.after);
            return Err(RoleEnd::of(EndCause::DiskFault, why));
        }
        self.apply(ctx);
        Ok(())
    }
}
