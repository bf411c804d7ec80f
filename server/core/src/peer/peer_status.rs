//! Builds the status of this member for the code around the core: the admin commands, the metrics and the simulator.

use std::sync::Arc;

use zk_jute::{ServerId, Zxid};

use super::{Peer, RoleState};
use crate::config::Membership;
use crate::peer_status::{DataProblem, LearnerStatus, PeerStatus, Role, SessionExpiries};
use crate::session::{Expiries, LocalSessions};
use crate::shared::Service;
use crate::zab::leader::LeaderPhase;
use crate::zab::learner::LearnerStage;
use crate::zab::learner_handler::{HandlerState, LearnerHandler};
use crate::zab::primary::Primary;

impl Peer {
    /// A consistent view of this peer.
    pub fn peer_status(&self) -> PeerStatus {
        let member = &self.member;
        // Why the member does not vote with its own log in the running election, if so.
        let waits = self.own_wait();
        // A member that has lost its files (`no_history`), or has never logged anything (`has_empty_history`), waits too, but has
        // no data that could be unverified.
        let has_data = !member.data_state.no_history() && !member.has_empty_history();
        let unverified = waits.clone().filter(|_| has_data).map(DataProblem::Unverified);
        PeerStatus {
            role: if unverified.is_some() { Role::Unusable } else { self.public_role() },
            waits,
            others_wait: self
                .present_wait()
                .filter(|wait| !wait.is_own)
                .map(|wait| wait.text.as_str().into()),
            awaited_members: self.awaited_members(),
            epochs: member.journal.epochs().clone(),
            serving: member.shared.is_serving() || self.leads_only(),
            read_only: member.shared.service() == Service::ReadOnly,
            leader: self.leader(),
            accepted_epoch: member.epochs().accepted,
            current_epoch: member.epochs().current,
            zxid_appended: member.journal.appended(),
            // `appended` was handed to the disk, and `durable` has had its fsync.
            zxid_logged: if member.data_state.no_history() { Zxid::NONE } else { member.journal.durable() },
            zxid_committed: member.journal.committed(),
            // A start may apply transactions that are not known to be committed. No client sees those, so they do not count.
            zxid_applied: member.journal.applied().min(member.journal.committed()),
            sync_queue_depth: member.io.depth(),
            learners: self.learners(),
            config_version: member.members().committed.version,
            members: member.config.membership.is_some().then(|| Arc::clone(&member.members().committed)),
            draining: self.drain.is_some(),
            digest_mismatches: member.digest_mismatches(),
            outstanding: member.clients.outstanding(),
            sessions: self.session_count(),
            local_sessions: member.local.as_ref().map_or(0, LocalSessions::count),
            no_history: member.data_state.no_history(),
            fence: member.data_state.fence().cloned(),
            resync: member.resync.clone(),
            absent_voters: self.unusable().map(|_| self.absent_voters()).unwrap_or_default(),
            unusable: self.fault_of_data().or(unverified),
            suspected_divergence: member.data_state.suspected_divergence(),
            decides_alone: member.decides_alone(),
            // A person has said that its data counts in spite of that suspicion.
            trusted: member.data_state.is_trusted(),
            // What it had acknowledged before its data was damaged. It is set until the member has a leader's data.
            last_acked: self
                .unusable()
                .map_or(member.data_state.required_position(), super::UnusableData::required_position),
            // The size up to which the tree may grow. The member that orders the writes must stay within the memory of the
            // smallest voter.
            data_max: if self.primary().is_some() {
                member.memory.headroom_of_all()
            } else {
                member.memory.headroom()
            },
            memory_full: self.primary().is_some_and(|primary| primary.is_memory_full(member)),
            quorum_disk_full: member.follower_space.of_quorum().is_full,
            refuses_for_disk: matches!(self.role, RoleState::Leading(_) | RoleState::Standalone(_))
                && member.write_space().is_full,
            disk: member.disk.map(Box::new),
            // A follower with a slow disk takes no clients. The flag gives that reason, so a member that serves omits it.
            disk_slow: member.disk_lag.is_slow() && !member.shared.is_serving(),
        }
    }

    fn fault_of_data(&self) -> Option<DataProblem> {
        let unusable = self.unusable()?;
        let why = unusable.why.clone();
        Some(if unusable.diverged { DataProblem::Diverged(why) } else { DataProblem::Damaged(why) })
    }

    fn awaited_members(&self) -> Vec<ServerId> {
        self.present_wait().map(|wait| wait.awaited.clone()).unwrap_or_default()
    }

    /// True for a leader that serves no clients because of `leaderServes=no`.
    pub(super) fn leads_only(&self) -> bool {
        let leads =
            matches!(&self.role, RoleState::Leading(leader) if leader.phase == LeaderPhase::Broadcast);
        leads && !self.member.config.leader_serves
    }

    fn public_role(&self) -> Role {
        match &self.role {
            RoleState::Halted => Role::Halted,
            _ if self.drain.is_some() => Role::Draining,
            RoleState::Loading | RoleState::DiskBackoff(_) => Role::Loading,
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
        // The core's clock stops while the process does not run. `real` converts its times to those of the caller.
        let real =
            |all: Expiries| all.into_iter().map(|(at, due)| (self.member.clock.real(at), due)).collect();
        let global = self.primary().map(Primary::session_expiries).map(real);
        SessionExpiries { global, local: self.member.local.as_ref().map(LocalSessions::expiries).map(real) }
    }

    /// Present while this member orders the writes.
    pub(super) const fn primary(&self) -> Option<&Primary> {
        match &self.role {
            RoleState::Leading(leader) => leader.primary.as_ref(),
            RoleState::Standalone(standalone) => Some(&standalone.primary),
            _ => None,
        }
    }

    /// The leader, from the end of the synchronization (`Broadcast`) on. Until then, the attempt may still fail.
    pub(super) fn leader(&self) -> Option<ServerId> {
        match &self.role {
            RoleState::Leading(leader) => {
                (leader.phase == LeaderPhase::Broadcast).then_some(self.member.my_id())
            }
            RoleState::Learning(learner) => {
                (learner.stage == LearnerStage::Broadcast).then_some(learner.leader)
            }
            _ => None,
        }
    }

    /// A leader lists its learners and itself. A follower lists the observers whose observer master it is.
    fn learners(&self) -> Vec<LearnerStatus> {
        match &self.role {
            RoleState::Leading(leader) => {
                let own = LearnerStatus {
                    follower: true,
                    sid: self.member.my_id(),
                    voter: self.member.members().committed.is_voter(self.member.my_id()),
                    synced: leader.phase == LeaderPhase::Broadcast,
                    last_zxid: self.member.journal.durable(),
                    round_trip_ms: None,
                };
                let voters = &self.member.members().committed;
                let learners = leader.handlers.values().filter_map(|handler| learner_status(handler, voters));
                learners.chain([own]).collect()
            }
            RoleState::Learning(learner) => {
                let voters = &self.member.members().committed;
                learner.observer_handlers().filter_map(|handler| learner_status(handler, voters)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// A member that expires the sessions counts those that it tracks. A leader that is not established yet tracks none, and
    /// reports 0. Any other member counts the sessions in its tree.
    fn session_count(&self) -> u64 {
        match &self.role {
            RoleState::Leading(leader) => {
                leader.primary.as_ref().map_or(0, |primary| primary.session_count())
            }
            RoleState::Standalone(standalone) => standalone.session_count(),
            _ => self.member.shared.tree.read().sessions().len() as u64,
        }
    }
}

fn learner_status(handler: &LearnerHandler, members: &Membership) -> Option<LearnerStatus> {
    // A learner that has only connected has not said its id yet.
    (handler.state != HandlerState::Connected).then(|| LearnerStatus {
        sid: handler.sid,
        voter: members.is_voter(handler.sid),
        follower: handler.follower,
        synced: handler.state == HandlerState::Serving,
        // `is_forwarding`: its synchronization has begun, and it gets the stream of transactions.
        last_zxid: if handler.is_forwarding() { handler.acked.max(observed(handler)) } else { Zxid::ZERO },
        round_trip_ms: handler.round_trip_ms(),
    })
}

/// Observers acknowledge nothing, so the last transaction that they were sent counts.
const fn observed(handler: &LearnerHandler) -> Zxid {
    if handler.follower { Zxid::ZERO } else { handler.last_queued }
}
