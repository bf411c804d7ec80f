//! What a member does about a disk that fills up.
//!
//! The member takes snapshots so that a purge can remove logs. If its appends outrun the snapshots, they are
//! held in memory until a snapshot has freed space: see `zab/member/space.rs`. The adapter measures the free space.
//!
//! A leader with hardly any headroom (`DiskHeadroom::Critical`) hands over if the followers with ample space are a quorum. As long
//! as such a member leads, or each quorum needs one (`zab/write_space.rs`), the leader refuses writes that add data. Writes that
//! replace data go on until half of the critical space is left. The rest is for deletes and sessions.

use super::handover_pause::HandoverPause;
use super::{CtxParts, Peer, RoleState};
use crate::effect::{Effect, Observation};
use crate::mutants::mutant;
use crate::space::{DiskHeadroom, DiskSpace};
use crate::zab::leader::LeaderPhase;
use crate::zab::learner::LearnerStage;

impl Peer {
    /// The adapter has measured the volumes. It does so before it reports a snapshot, and often while space is low.
    pub(super) fn space_measured(&mut self, parts: &mut CtxParts<'_>, space: &DiskSpace) {
        let (before, headroom_before) = (self.member.disk, self.member.disk_headroom());
        let report = self.member.space_measured(space, parts.now.mono);
        if report.headroom() != headroom_before {
            parts.out.emit(Effect::Observe(Observation::DiskHeadroom(Box::new(report))));
        }
        if headroom_before == DiskHeadroom::Critical && report.headroom() != DiskHeadroom::Critical {
            // The next shortage leads to a handover at once.
            self.handover_pause = HandoverPause::default();
        }

        // The member may be backing off because its disk was full.
        let has_gained = before.is_some_and(|before| report.by_free_space() < before.by_free_space());
        if has_gained && matches!(self.role, RoleState::DiskBackoff(_)) {
            self.load(parts);
        }

        if self.serves() == Some(true) {
            self.member.shared.set_snapshot_bytes(report.data_bytes);
            parts.ctx(&mut self.member).snapshot_if_due();
        }
        // Old files can go only after another snapshot, and that needs a new transaction. A tick makes one. A leader ticks often
        // enough by itself.
        if self.member.needs_transaction_for_space()
            && let RoleState::Standalone(standalone) = &mut self.role
        {
            let flow = standalone.tick(&mut parts.ctx(&mut self.member));
            self.conclude(parts, flow);
        }
    }

    /// Runs after each input. Hands held appends to the disk, or starts the snapshot that they wait for.
    pub(super) fn release_appends(&mut self, parts: &mut CtxParts<'_>) {
        if self.member.io.held_since().is_none() || matches!(self.role, RoleState::Halted) {
            return;
        }
        // A member that stops writes the held appends at once, unless they are more than one log file may
        // take on this disk.
        let waits = self.drain.is_none() || self.member.has_long_backlog();
        // The role has ended, and the member has acknowledged none of the held appends. So it drops a long backlog, for which no
        // snapshot could free enough space, and goes on to the next role.
        // A member that does not stop then reads its disk again, because its memory still has the dropped transactions.
        if matches!(self.role, RoleState::AwaitingDisk)
            && waits
            && self.member.drop_long_backlog(self.drain.is_some())
        {
            return self.await_disk(parts);
        }
        let serves = self.serves() == Some(true) && waits;
        if serves {
            parts.ctx(&mut self.member).snapshot_if_due();
        }
        // These are the stages between NEWLEADER and serving. All writes of a long synchronization follow its NEWLEADER at once,
        // and could fill the disk. UPTODATE needs none of them on disk, so they can wait for the snapshots of the
        // serving learner.
        let joins = matches!(&self.role, RoleState::Learning(learner)
            if matches!(learner.stage, LearnerStage::EnteringEpoch | LearnerStage::AwaitingUpToDate | LearnerStage::Activating))
            && !mutant!("logs_backlog_at_once");
        // The appends stay held only if a snapshot can end the wait. A new one needs commits, which come over the links.
        let reads_links = self.accepted_inputs().links;
        parts.ctx(&mut self.member).release_appends(serves || joins, reads_links);
    }

    /// Hands over if this member leads, its disk is nearly full, and the others could go on without it. A member that stops, or whose
    /// ensemble changes its members, does not.
    pub(super) fn hand_over_if_full(&mut self, parts: &mut CtxParts<'_>) {
        // While the members change (`seen` is the proposed configuration), new voters may still need this leader's data.
        if self.member.disk_headroom() != DiskHeadroom::Critical
            || self.drain.is_some()
            || self.member.members().seen.is_some()
        {
            return;
        }
        let now = parts.now.mono;
        let mut ctx = parts.ctx(&mut self.member);
        let RoleState::Leading(leader) = &mut self.role else { return };
        // Only an established leader hands over. It pauses ever longer between two handovers, because a Java follower does not
        // report a full disk, and the leadership must not change all the time.
        if leader.phase != LeaderPhase::Broadcast
            || leader.is_resigning()
            || !self.handover_pause.is_over(now)
        {
            return;
        }
        // If writes need this disk, no other leader could accept them. A Java successor would try, and fill it to the last byte.
        if !ctx.member.follower_space.suffices_alone(ctx.member.quorum()) {
            return;
        }
        // This fails if no other voter is synced. The next input tries again.
        // `None` leaves the choice of the successor to the leader.
        let Ok(successor) = leader.successor(&ctx, None) else { return };
        let flow = leader.resign(&mut ctx, Some(successor));
        self.handover_pause.begin(now);
        self.conclude(parts, flow);
    }
}
