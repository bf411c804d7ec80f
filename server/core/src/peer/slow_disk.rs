//! What a member does if a quorum of the others has logged a transaction long before its own disk.
//!
//! It applies only what its own disk has, so its clients would wait and read old data. A leader hands over once the lag reaches
//! `silence_ms`, which is usually an eighth of `syncLimit`. A follower sends its clients away until the disk keeps up again. If
//! all disks are slow, none is behind a quorum, and nothing happens.

use super::{CtxParts, Peer, RoleState};
use crate::effect::Observation;
use crate::mutants::mutant;

impl Peer {
    /// Runs after each input.
    pub(super) fn watch_disk(&mut self, parts: &mut CtxParts<'_>) {
        // An observer logs only after the commit, so it cannot tell whether the other disks are faster.
        let observes = matches!(&self.role, RoleState::Learning(learner) if learner.observer);
        if self.serves() != Some(true) || observes || mutant!("slow_disk_serves") {
            return self.member.disk_lag.suspend(parts.now.mono);
        }
        let (member, now) = (&mut self.member, parts.now.mono);
        // A wait for free space on the disk does not count as lag.
        let lag_ms = member.disk_lag.measure(
            &member.journal,
            member.io.held_since().is_some(),
            member.config.timing,
            now,
        );
        let mut ctx = parts.ctx(&mut self.member);
        // A disk is slow once its lag reaches `silence_ms`, and stays so for a while after that, so that clients do not come and
        // go. A leader also needs a lag at present before it hands over.
        let slow = ctx.member.disk_lag.is_slow();
        match &mut self.role {
            // `shed_clients` sends the clients away, or lets them in again. The member stays a follower, and goes on acknowledging.
            RoleState::Learning(learner) if slow && ctx.member.shared.is_serving() => {
                ctx.observe(Observation::SlowDisk { lag_ms });
                let is_slow = true;
                learner.shed_clients(&mut ctx, is_slow);
            }
            RoleState::Learning(learner) if !slow && learner.sheds_clients => {
                ctx.observe(Observation::DiskRecovered);
                let is_slow = false;
                learner.shed_clients(&mut ctx, is_slow);
            }
            // While the members change (`seen` is the proposed configuration), new voters may still need this leader's data.
            RoleState::Leading(leader)
                if slow
                    && lag_ms >= ctx.member.config.timing.silence_ms
                    && !leader.is_resigning()
                    && ctx.member.members().seen.is_none() =>
            {
                // `None` asks for the best follower. This fails if no other voter is synced, and the next input tries again.
                let Ok(successor) = leader.successor(&ctx, None) else { return };
                ctx.observe(Observation::SlowDisk { lag_ms });
                let flow = leader.resign(&mut ctx, Some(successor));
                self.conclude(parts, flow);
            }
            _ => {}
        }
    }
}
