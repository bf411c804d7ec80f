//! Ends the role of an elected leader that can no longer gather a quorum of followers.
//!
//! A leader takes no part in elections, even before a quorum has synchronized with it. Suppose that C is down, B is elected,
//! and the link from A to B breaks. A begins a new election, and needs B's vote. If B waited for its timeout, the ensemble
//! would serve no client for `syncLimit`. So B returns to the election as soon as it sees A's new vote.

use std::collections::BTreeSet;

use zk_jute::ServerId;
use zk_jute::election::{Notification, PeerState};

use super::{Leader, Phase};
use crate::election::Round;
use crate::mutants::mutant;
use crate::zab::base::{Ctx, RoleEnd, RoleResult};

impl Leader {
    /// Notes whether `voter` still supports this leader.
    pub(crate) fn hear_vote(&mut self, voter: ServerId, notification: &Notification) {
        let round = Round::from_wire(notification.election_epoch);
        let names_another = notification.leader != self.vote.leader;

        let has_turned_away = match notification.state {
            // A vote of an earlier round does not show whom its sender supports now.
            PeerState::Looking if round < self.vote.round => return,
            PeerState::Looking => round > self.vote.round || names_another,
            PeerState::Following | PeerState::Leading => names_another,
            PeerState::Observing => return,
        };

        if has_turned_away {
            self.turned_away.insert(voter);
        } else {
            self.turned_away.remove(&voter);
        }
    }

    /// Ends the role if this leader can no longer become established.
    pub(crate) fn require_reachable_quorum(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        if self.phase == Phase::Broadcast || mutant!("leader_waits_for_lost_voters") {
            return Ok(());
        }
        let Some(what) = self.loss_of_quorum(ctx) else { return Ok(()) };

        // The voters may have left because they waited for a snapshot that this leader could not send yet.
        // The leader then loads its log again, so that it can send them a DIFF after the next election.
        self.reload_for_waiting(ctx);
        Err(RoleEnd::without_quorum(format!("the voters for a quorum have {what} in {:?}", self.phase)))
    }

    /// What has become of the voters, if too few of them are left.
    fn loss_of_quorum(&self, ctx: &Ctx<'_>) -> Option<&'static str> {
        let quorum = ctx.base.quorum();
        let connected: BTreeSet<ServerId> = self.introduced().map(|handler| handler.sid).collect();
        let reachable = &quorum.voters() - &ctx.base.unreachable;
        if !quorum.is_quorum(&connected | &reachable) {
            return Some("gone");
        }

        // A voter that looks for a leader joins only one that a quorum confirms. During a reconfiguration, a quorum of
        // either configuration convinces it.
        let supporters = &reachable - &self.turned_away;
        if !quorum.is_quorum_of_any(&connected | &supporters) {
            return Some("turned to another election");
        }

        None
    }
}
