//! Configurations that come with votes, changes that the operator asks for, and leaders that a reconfiguration names
//! (upstream `FastLeaderElection.WorkerReceiver`, `QuorumPeer.updateVote`).

use std::sync::Arc;

use zk_jute::election::{Notification, PeerState};
use zk_jute::{ErrorCode, ServerId, Zxid};

use super::{CtxParts, Peer, RoleState, UnusableData};
use crate::admin_actions::{ActionRefusal, MembersChange};
use crate::config::{Membership, reconfig};
use crate::effect::{Effect, Observation};
use crate::election::{ElectionOutcome, Round, Vote};
use crate::zab::leader::LeaderPhase;
use crate::zab::member::RoleEnd;

impl Peer {
    /// A vote carries its sender's committed configuration. If it is newer than this member's, it ends an election, and a
    /// leadership that is not established, because both count the wrong members. Returns true if it has ended either. In other
    /// roles, the configuration normally waits in `announced_members` until the next role begins.
    pub(super) fn members_announced(
        &mut self,
        parts: &mut CtxParts<'_>,
        from: ServerId,
        notification: &Notification,
    ) -> bool {
        // A configuration that is still being written, or that an earlier vote has announced, is no news.
        let written = self.member.io.members_on_their_way().unwrap_or(&self.member.members().committed);
        let known = self.announced_members.as_ref().map_or(0, |told| told.version).max(written.version);
        let text = notification.config.as_deref().unwrap_or_default();
        // Without `reconfigEnabled`, a member keeps the configuration that it was started with.
        if !self.member.follows_reconfig() || Membership::version_of(text) <= known {
            return false;
        }
        let Ok(told) = Membership::from_bytes(text) else { return false };
        if self.would_strand(&told) {
            return false;
        }
        // Only the notification of a voter that looks for a leader is a vote for a candidate.
        let votes = told.is_voter(from) && notification.state == PeerState::Looking;
        self.announced_members = Some(told);
        let ends = match &mut self.role {
            RoleState::Looking(election) => {
                // The next election counts its round on from this one.
                self.round = election.round();
                true
            }
            RoleState::Leading(leader) => leader.phase != LeaderPhase::Broadcast,
            // The pause after failed attempts ends at once, and its end adopts the configuration.
            RoleState::Pausing(until) => {
                *until = parts.now.mono;
                false
            }
            _ => false,
        };
        // Either the serving members were restored from a backup, or the sender belongs to another ensemble. A person decides.
        // With a `seen` configuration, the sender may only have got its commit first. `Observing` counts because an observer
        // announces its configuration before it looks for a leader, and the leader refuses it too.
        if self.serves() == Some(true)
            && self.member.members().seen.is_none()
            && matches!(notification.state, PeerState::Looking | PeerState::Observing)
        {
            let text = format!(
                "server {from} has a later configuration than this member, and all members take it at the next election. If \
                 that server cannot join, run `zk-server resign` on the leader"
            );
            parts.out.emit(Effect::Observe(Observation::LogLine(text.into())));
        }
        self.adopt_members_if_damaged(parts);
        if ends {
            // The next election gets this vote, so it need not wait until the sender repeats it.
            if votes {
                self.kept_votes.insert(from, notification.clone());
            }
            self.conclude(parts, Err(RoleEnd::because(format!("server {from} knows a newer configuration"))));
        }
        ends
    }

    /// True if this member has no data, and is the only voter of `told`. It could then never get a leader. The vote that has
    /// brought such a configuration may be an old one, so the member ignores it.
    fn would_strand(&self, told: &Membership) -> bool {
        self.member.data_state.no_history() && told.voters().eq([self.member.my_id()])
    }

    /// Proposes a change of the members if this member leads. Returns the version of the new configuration.
    pub(super) fn reconfigure(
        &mut self,
        parts: &mut CtxParts<'_>,
        change: &MembersChange,
    ) -> Result<Zxid, ActionRefusal> {
        if !self.member.follows_reconfig() {
            let why = "reconfigEnabled is not set, or this is a standalone server".to_owned();
            return Err(ActionRefusal::Members(reconfig::ReconfigRefusal {
                code: ErrorCode::ReconfigDisabled,
                why,
            }));
        }
        let leads_now = self.leader();
        let mut ctx = parts.ctx(&mut self.member);
        let proposed = match &mut self.role {
            RoleState::Leading(leader)
                if leader.phase == LeaderPhase::Broadcast && !leader.is_resigning() =>
            {
                let change = reconfig::ReconfigRequest {
                    joining: change.joining.as_deref(),
                    leaving: change.leaving.as_deref(),
                    new_members: change.new_members.as_deref(),
                    version: change.version,
                };
                leader.reconfigure(&mut ctx, &change)
            }
            _ => {
                let why = leads_now.map_or_else(
                    || "this server does not lead, and it knows no leader".to_owned(),
                    |id| format!("this server does not lead: server {id} does"),
                );
                return Err(ActionRefusal::State(why));
            }
        };
        // The inner result is the leader's verdict on the change. The outer error ends its role.
        match proposed {
            Ok(judged) => judged.map_err(ActionRefusal::Members),
            Err(end) => {
                let why = end.why.clone();
                self.conclude(parts, Err(end));
                Err(ActionRefusal::State(why))
            }
        }
    }

    /// Puts a newer configuration in force that came with a vote. False if there is none, or if it would strand this member.
    pub(super) fn adopt_announced_members(&mut self, parts: &mut CtxParts<'_>) -> bool {
        let Some(told) = self.announced_members.take().filter(|told| !self.would_strand(told)) else {
            return false;
        };
        // `commit_members` begins to write the configuration, and returns false if it is not newer. A leader that the old one has
        // named (`designated`) no longer counts.
        let begun = parts.ctx(&mut self.member).commit_members(Arc::new(told));
        if begun {
            self.designated = None;
            self.role = RoleState::AwaitingDisk;
        }
        begun
    }

    /// A damaged member begins no role, so it adopts a newer configuration here. It must ask the present voters before it
    /// replaces its data by a leader's. A directory that a wrong setting has made unusable stays as it is.
    ///
    /// The simulator's scenario `damaged_member_learns_the_new_voters` shows a member whose old voters are
    /// gone.
    pub(super) fn adopt_members_if_damaged(&mut self, parts: &mut CtxParts<'_>) {
        if self.unusable().is_some_and(UnusableData::is_damaged)
            && let Some(told) = self.announced_members.take()
        {
            parts.ctx(&mut self.member).commit_members(Arc::new(told));
            // If the member is polling the old voters for a resync, this refuses that request.
            self.decide_from_answers(parts);
        }
    }

    /// The outcome without an election, because a reconfiguration has named `leader`. As upstream, its vote has no
    /// epoch and no round until the leader is established.
    pub(super) fn designated(&self, leader: ServerId) -> ElectionOutcome {
        // A reconfiguration that only changes this member's role names the same leader, and the vote for it stays.
        let kept = self.settled_vote().filter(|vote| vote.leader == leader);
        let vote = kept.unwrap_or(Vote {
            leader,
            zxid: self.member.journal.committed(),
            peer_epoch: -1,
            round: Round::from_wire(-1),
            state: PeerState::Looking,
            version: 0,
        });
        ElectionOutcome { leader, vote }
    }
}
