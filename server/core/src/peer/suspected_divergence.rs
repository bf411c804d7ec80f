//! What a member does with its role and in elections if it suspects that its tree has diverged. It suspects that if the tree does
//! not fit the digests in its own log, or if another member has another tree.
//!
//! It stops serving. If its own files or a leader have shown its tree to be wrong, or if it was the leader, it also lets others
//! lead first. The next leader then compares the trees: see `recovery/tree_comparison.rs`.

use super::{CtxParts, Peer, RoleState};
use crate::admin_actions::Marker;
use crate::effect::PersistOp;
use crate::role::EndCause;
use crate::zab::member::RoleEnd;

/// How long a member that gave way as leader leaves the election to others, at least.
const GIVE_WAY_TICKS: u64 = 2;

impl Peer {
    /// Members compare their trees when they synchronize, so a role that serves ends with the suspicion.
    pub(super) fn leave_if_suspect(&mut self, parts: &mut CtxParts<'_>) {
        let Some(reason) = self.member.data_state.suspected_divergence() else { return };
        if self.serves() != Some(true) {
            // A member that decides alone waits between two roles. This input may have been `trust`, or a request to stop.
            return self.await_disk(parts);
        }

        // No leader will send this member another tree. But if only its memory is wrong, its files have the right one.
        if self.member.decides_alone() {
            self.member.journal.mark_dirty();
        }
        self.conclude(parts, Err(RoleEnd::of(EndCause::WrongData, reason.to_string())));
    }

    /// Checks logs whose gaps were filled with transactions of another member. If they contradict their digests, that member may
    /// have sent a wrong transaction, and the two would outvote a third with the right tree. So this member marks its data as
    /// diverged before it votes, which makes the data unusable. Returns true if it does.
    pub(super) fn rejects_log_repair(&mut self, parts: &mut CtxParts<'_>) -> bool {
        let contradicts = self.member.data_state.contradicts_log();
        if contradicts {
            self.member.io.submit(PersistOp::Marker(Marker::Diverged), parts.out);
            // The disk is read again after the marker is written, and that load refuses the files.
            self.member.journal.mark_dirty();
            self.role = RoleState::AwaitingDisk;
        }
        contradicts
    }

    /// For how long after it has heard a quorum this member does not offer itself. It must do so in the end, because others
    /// may need its log, and members that all suspect their trees need a leader to compare their trees.
    pub(super) fn candidacy_delay_ms(&self) -> u64 {
        // A person has said with `zk-server trust` that this tree counts.
        if self.member.data_state.is_trusted() {
            return 0;
        }

        // In a comparison, the member whose tree loses is `refuted`. It may have logged the winner's DIFF, and would then beat
        // the winner by its id alone.
        let may_be_wrong =
            self.member.data_state.contradicts_log() || self.member.data_state.refuted().is_some();
        // An election among the others ends one `election_finalize_ms` after they agree, so this delay outlasts it.
        let behind_intact_members =
            if may_be_wrong { 2 * self.member.config.election_finalize_ms } else { 0 };

        // The others pause between two attempts too, and with a short tick they would always come too late.
        let give_way_ms = self.member.ticks_ms(GIVE_WAY_TICKS).max(2 * self.pause_ms());
        // `gave_way`: the member has just ended its leadership because of the suspicion.
        behind_intact_members + if self.gave_way { give_way_ms } else { 0 }
    }
}
