//! What a member does if its history is of a later epoch than the leader's.
//!
//! That happens only if the files are of another history, or if Java servers have lost their data and gone on. No member may follow
//! an older epoch than it has logged, and beside Java members it would win the next election, and undo all writes since. So it
//! *yields*: it moves its files to `kept-*`, which raises the alert for lost writes, and copies the leader's data.
//!
//! The votes of one election may be old messages. So the member first polls the voters, as before a resync.

use zk_jute::Epoch;

use super::Peer;
use super::pending_action::{ActionStep, PendingAction};
use crate::admin_actions::AdminAction;
use crate::election::ElectionOutcome;
use crate::mutants::mutant;

impl Peer {
    /// Returns true if the others have a quorum for a leader whose epoch is older than the last transaction of this member.
    ///
    /// The member must not connect then. If it does not vote with its log, the leader knows nothing of that history, and would hold
    /// a new election because of the accepted epoch.
    pub(super) fn is_newer_than_settled_leader(&self, outcome: ElectionOutcome) -> bool {
        let logged_epoch = i64::from(self.member.journal.durable().epoch().get());
        // The vote for a leader that a reconfiguration has named has no epoch.
        let is_newer = (0..logged_epoch).contains(&outcome.vote.peer_epoch);
        is_newer && self.replies.has_quorum_with_leader(self.member.quorum())
    }

    /// The member yields only to a leader of an earlier epoch than this one.
    pub(super) fn epoch_to_yield(&self) -> Epoch {
        // No leader holds a new election for a member without a vote, so its current epoch keeps it out even after a resync.
        let is_voter = self.member.quorum().is_voter(self.member.my_id());
        let current = if is_voter { Epoch::ZERO } else { self.member.epochs().current };
        self.member.history_epoch().max(current)
    }

    /// A member that serves was misled by an old vote. Until its poll ends, it would tell others not to rely on its data.
    pub(super) fn drop_needless_yield(&mut self) {
        let is_yielding =
            matches!(self.running_action, Some(PendingAction { action: AdminAction::Yield { .. }, .. }));
        if is_yielding && self.serves() == Some(true) && !mutant!("yield_outlives_its_cause") {
            self.drop_own_action();
        }
    }

    /// The action begins with the next role. If it is refused, the next attempt to join requests it again.
    pub(super) fn request_to_yield(&mut self) {
        if self.running_action.is_none() && !mutant!("newer_member_keeps_its_vote") {
            let action = AdminAction::Yield { own_epoch: self.epoch_to_yield() };
            self.running_action = Some(PendingAction { id: None, action, step: ActionStep::Waiting });
        }
    }
}
