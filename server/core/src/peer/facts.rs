//! The state of a peer, for the adapters.

use std::sync::Arc;

use zk_jute::{ServerId, Zxid};

use super::{Peer, RoleState};
use crate::config::Membership;
use crate::facts::{Facts, LearnerFacts, Role, SessionExpiries};
use crate::session::{Expiries, LocalSessions};
use crate::shared::Service;
use crate::zab::leader::Phase;
use crate::zab::learner::Stage;
use crate::zab::learner_handler::{HandlerState, LearnerHandler};
use crate::zab::primary::Primary;

impl Peer {
    /// A consistent view of this peer.
    pub fn facts(&self) -> Facts {
        let base = &self.base;
        let waits = self.present_wait();
        // To an operator, files that wait for other voters are data that the member cannot use.
        let unsure = waits.clone().filter(|_| !base.standing.no_history() && !base.has_empty_history());
        Facts {
            role: if unsure.is_some() { Role::Unusable } else { self.public_role() },
            waits,
            epochs: base.journal.epochs().clone(),
            serving: base.shared.is_serving() || self.leads_only(),
            read_only: base.shared.service() == Service::ReadOnly,
            leader: self.leader(),
            accepted_epoch: base.epochs().accepted,
            current_epoch: base.epochs().current,
            zxid_appended: base.journal.appended(),
            zxid_logged: if base.standing.no_history() { Zxid::NONE } else { base.journal.durable() },
            zxid_committed: base.journal.committed(),
            zxid_applied: base.journal.applied().min(base.journal.committed()),
            sync_queue_depth: base.io.depth(),
            learners: self.learners(),
            config_version: base.members().committed.version,
            members: base.config.membership.is_some().then(|| Arc::clone(&base.members().committed)),
            draining: self.drain.is_some(),
            digest_mismatches: base.digest_mismatches(),
            outstanding: base.clients.outstanding(),
            sessions: self.session_count(),
            local_sessions: base.local.as_ref().map_or(0, LocalSessions::count),
            no_history: base.standing.no_history(),
            fence: base.standing.fence().cloned(),
            resync: base.resync.clone(),
            unusable: self.unusable().map(|unusable| Arc::clone(&unusable.why)).or(unsure),
            diverged: self.unusable().is_some_and(|unusable| unusable.diverged),
            doubt: base.standing.doubt(),
            trusted: base.standing.is_trusted(),
            promised: self.unusable().map_or(base.standing.owed(), super::Unusable::promised),
            data_max: if self.primary().is_some() { base.memory.room_of_all() } else { base.memory.room() },
            memory_full: self.primary().is_some_and(|primary| primary.is_memory_full(base)),
            disk_slow: base.disk_lag.is_slow() && !base.shared.is_serving(),
        }
    }

    /// True for a leader that serves no clients because of `leaderServes=no`.
    pub(super) fn leads_only(&self) -> bool {
        let leads = matches!(&self.role, RoleState::Leading(leader) if leader.phase == Phase::Broadcast);
        leads && !self.base.config.leader_serves
    }

    fn public_role(&self) -> Role {
        match &self.role {
            RoleState::Halted => Role::Halted,
            _ if self.drain.is_some() => Role::Draining,
            RoleState::Loading | RoleState::Resting(_) => Role::Loading,
            RoleState::AwaitingDisk | RoleState::Pausing(_) | RoleState::Looking(_) | RoleState::Stopping => {
                Role::Looking
            }
            RoleState::Leading(_) => Role::Leading,
            RoleState::Learning(learner) if learner.observer => Role::Observing,
            RoleState::Learning(_) => Role::Following,
            RoleState::Standalone(_) => Role::Standalone,
            RoleState::Fenced => Role::Fenced,
            RoleState::Unusable(_) => Role::Unusable,
        }
    }

    /// When sessions expire, as far as this member decides that.
    pub fn expiries(&self) -> SessionExpiries {
        let real = |all: Expiries| all.into_iter().map(|(at, due)| (self.base.clock.real(at), due)).collect();
        let global = self.primary().map(Primary::session_expiries).map(real);
        SessionExpiries { global, local: self.base.local.as_ref().map(LocalSessions::expiries).map(real) }
    }

    /// Present while this member orders the writes.
    pub(super) const fn primary(&self) -> Option<&Primary> {
        match &self.role {
            RoleState::Leading(leader) => leader.primary.as_ref(),
            RoleState::Standalone(standalone) => Some(&standalone.primary),
            _ => None,
        }
    }

    pub(super) fn leader(&self) -> Option<ServerId> {
        match &self.role {
            RoleState::Leading(leader) => (leader.phase == Phase::Broadcast).then_some(self.base.my_id()),
            RoleState::Learning(learner) => (learner.stage == Stage::Broadcast).then_some(learner.leader),
            _ => None,
        }
    }

    fn learners(&self) -> Vec<LearnerFacts> {
        match &self.role {
            RoleState::Leading(leader) => {
                let own = LearnerFacts {
                    follower: true,
                    sid: self.base.my_id(),
                    voter: self.base.members().committed.is_voter(self.base.my_id()),
                    synced: leader.phase == Phase::Broadcast,
                    last_zxid: self.base.journal.durable(),
                };
                let voters = &self.base.members().committed;
                let learners = leader.handlers.values().filter_map(|handler| learner_facts(handler, voters));
                learners.chain([own]).collect()
            }
            RoleState::Learning(learner) => {
                let voters = &self.base.members().committed;
                learner.observer_handlers().filter_map(|handler| learner_facts(handler, voters)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn session_count(&self) -> u64 {
        match &self.role {
            RoleState::Leading(leader) => {
                leader.primary.as_ref().map_or(0, |primary| primary.session_count())
            }
            RoleState::Standalone(standalone) => standalone.session_count(),
            _ => self.base.shared.tree.read().sessions().len() as u64,
        }
    }
}

fn learner_facts(handler: &LearnerHandler, members: &Membership) -> Option<LearnerFacts> {
    (handler.state != HandlerState::Connected).then(|| LearnerFacts {
        sid: handler.sid,
        voter: members.is_voter(handler.sid),
        follower: handler.follower,
        synced: handler.state == HandlerState::Serving,
        last_zxid: if handler.is_forwarding() { handler.acked.max(observed(handler)) } else { Zxid::ZERO },
    })
}

/// Observers acknowledge nothing, so the last transaction that they were sent counts.
const fn observed(handler: &LearnerHandler) -> Zxid {
    if handler.follower { Zxid::ZERO } else { handler.last_queued }
}
