//! What a doubt about its tree means for the role of a member and for its elections. `zab/base/doubt.rs` has the doubt.

use super::{CtxParts, Peer, RoleState};
use crate::acts::Mark;
use crate::effect::PersistOp;
use crate::role::EndCause;
use crate::zab::base::RoleEnd;

/// How long a member that gave way as leader leaves the election to others, at least.
const GIVE_WAY_TICKS: u64 = 2;

impl Peer {
    /// Members compare their trees when they synchronize, so a role that serves ends with the doubt.
    pub(super) fn leave_if_in_doubt(&mut self, parts: &mut CtxParts<'_>) {
        if let Some(doubt) = self.base.standing.doubt().filter(|_| self.serves() == Some(true)) {
            self.conclude(parts, Err(RoleEnd::of(EndCause::WrongData, doubt.to_string())));
        }
    }

    /// A refilled log that contradicts its digests may have the wrong record of another member. That member and its copy would
    /// outvote the right one, so this member counts as diverged before it votes. Returns true if so.
    pub(super) fn rejects_refill(&mut self, parts: &mut CtxParts<'_>) -> bool {
        let contradicts = self.base.standing.contradicts_log();
        if contradicts {
            self.base.io.submit(PersistOp::Mark(Mark::Diverged), parts.out);
            self.base.journal.mark_dirty();
            self.role = RoleState::AwaitingDisk;
        }
        contradicts
    }

    /// For how long after it has heard a quorum this member does not offer itself. It must do so in the end, because others
    /// may need its log, and members that are all in doubt need a leader to compare their trees.
    pub(super) fn candidacy_delay_ms(&self) -> u64 {
        if self.base.standing.is_trusted() {
            return 0;
        }

        // A member that has lost a comparison may have logged the winner's DIFF, and would then beat it by its id alone.
        let may_be_wrong = self.base.standing.contradicts_log() || self.base.standing.refuted().is_some();
        let behind_sound_members = if may_be_wrong { 2 * self.base.config.election_finalize_ms } else { 0 };

        // The others pause between their attempts too, and with a short tick they would always come too late.
        let give_way_ms = self.base.ticks_ms(GIVE_WAY_TICKS).max(2 * self.pause_ms());
        behind_sound_members + if self.gave_way { give_way_ms } else { 0 }
    }
}
