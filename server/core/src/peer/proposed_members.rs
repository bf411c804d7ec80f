//! Lets a voter that has not logged a proposed configuration vote for one of its new voters.
//!
//! A [new voter](crate::election::CandidacyTurns) may be the only member with the last writes, and may need
//! the vote of an old voter that does not know it. So a vote for a new voter has the proposed configuration as comments. The
//! receiver takes the candidates and their addresses from them. Its quorums do not change.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::ServerId;
use zk_jute::election::Notification;

use super::{CtxParts, Peer, RoleState};
use crate::config::{Configurations, Membership, QuorumVerifier};
use crate::effect::Effect;

/// Begins each line. Java members skip comments.
const PROPOSED: &str = "#proposed ";

impl Peer {
    /// The text of the configuration in a vote for `leader`.
    pub(super) fn members_for_vote(&self, leader: ServerId) -> Bytes {
        let Configurations { committed, seen } = self.member.members();
        let seen = seen.as_ref().filter(|seen| seen.is_voter(leader) && !committed.is_voter(leader));
        let proposed = seen.map(|seen| seen.to_text()).unwrap_or_default();
        let comments: String = proposed.lines().flat_map(|line| [PROPOSED, line, "\n"]).collect();
        (comments + &committed.to_text()).into()
    }

    /// Call it before the election gets a notification.
    pub(super) fn learn_candidates(
        &mut self,
        parts: &mut CtxParts<'_>,
        from: ServerId,
        notification: &Notification,
    ) {
        // A member that has logged a proposed configuration itself takes its candidates from that.
        let (RoleState::Looking(election), Configurations { committed, seen: None }) =
            (&mut self.role, self.member.members())
        else {
            return;
        };
        // Only a voter can bring a candidate, and only one that the election does not accept yet is of interest.
        let is_news =
            committed.is_voter(from) && !election.is_candidate(notification.leader, self.member.quorum());
        // Without `reconfigEnabled`, a member keeps to the configuration that it was started with.
        if !is_news || !self.member.follows_reconfig() {
            return;
        }
        let text = String::from_utf8_lossy(notification.config.as_deref().unwrap_or_default());
        let lines: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix(PROPOSED)).collect();
        let Ok(proposed) = Membership::parse(&lines.join("\n")) else { return };
        // A proposal that is no newer has been committed or replaced since.
        if proposed.version > committed.version {
            // The election accepts votes for the new voters, and the effect gives their addresses to the code that does the I/O.
            election.admit(QuorumVerifier::new(&proposed));
            let known = Configurations { committed: Arc::clone(committed), seen: Some(Arc::new(proposed)) };
            parts.out.emit(Effect::Members(known));
        }
    }
}
