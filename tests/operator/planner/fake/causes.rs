//! The oracle for the status: if anything is not as the resource says, or a request is open, the status names a cause. Each
//! cause that it names is true in the fake world.

use zk_crd::{
    ConditionExt as _, ConditionType, MemberState, MemberStatus, Phase, Reason, RequestState,
    ZkEnsembleStatus,
};
use zk_plan::status::summary;
use zk_plan::{MemberId, Membership, Observed, Revision, Timestamp};

use super::{Fake, FakeMember, State};
use crate::planned::Plan;

/// For so long after the loss of its leader, a member lets the requests of its clients wait.
const ELECTION_GRACE_SECONDS: i64 = 3;

/// The status reports each refusal of the one leader and each recent kill, and nothing else.
pub(super) fn check_memory(observed: &Observed, planned: &Plan, now: Timestamp) {
    let leader = planned.status.members.iter().find(|row| Some(&row.name) == planned.status.leader.as_ref());
    let memory =
        leader.and_then(|row| Some(observed.members.get(&MemberId(row.id))?.server_status.as_ref()?.memory));
    let mut kills = observed.members.values().filter_map(|member| member.oom_killed_at);
    let due =
        memory.is_some_and(|memory| memory.full) || kills.any(|at| now.duration_since(at).as_secs() < 3600);
    if planned.status.rollout.phase == Phase::Hibernating {
        return;
    }
    let told = planned.status.condition(ConditionType::MemoryHealthy).expect("it is computed");
    assert_eq!(told.status == "False", due, "{told:?}");
}

impl Fake {
    pub(crate) fn check_causes(&self, status: &ZkEnsembleStatus) {
        if let Err(fault) = self.judge(status) {
            panic!("oracle: {fault}\n{}", self.picture());
        }
    }

    /// The first fault of `status`.
    pub(crate) fn judge(&self, status: &ZkEnsembleStatus) -> Result<(), String> {
        let is_well =
            |row: &MemberStatus| row.state == MemberState::InSync && row.revision == status.rollout.revision;
        let target = Revision::recorded(&status.rollout.revision);
        let sleeps =
            self.ensemble.spec.hibernate && self.members.values().all(|m| m.node_lost || m.store.stranded);
        let as_asked = sleeps
            || self.wanted().agrees_with(&Membership::wanted(&self.ensemble.spec))
                && self.wanted().ids().all(|id| {
                    self.members.get(&id).is_some_and(|m| m.state == State::Synced && m.revision == target)
                });
        let is_silent = || summary::lines(status, "kubectl", self.now).is_empty();
        if !as_asked
            && (status.is_true(ConditionType::Ready) || status.members.iter().all(is_well) && is_silent())
        {
            return Err("the ensemble is not as its resource says, and the status names no cause".to_owned());
        }
        for request in status.requests.iter().filter(|request| request.state != RequestState::Done) {
            if request.message.is_empty() {
                return Err(format!("the status does not say why {request:?} is open"));
            }
        }
        // The members of a migration serve without a leader of their own.
        let conditions = status.conditions.iter().filter(|_| status.migration.is_none());
        let untrue = self
            .causes(&target)
            .into_iter()
            .filter(|(_, holds)| !holds)
            .map(|(reason, _)| (reason, reason.to_string()));
        let untrue: Vec<_> = untrue.collect();
        // Other conditions are unknown with the reason `NoFacts`.
        for condition in
            conditions.filter(|condition| condition.holds().is_some() || !condition.because(Reason::NoFacts))
        {
            if condition.message == "the leader changes" && self.has_just_lost_leader() {
                continue;
            }
            if let Some((reason, _)) = untrue.iter().find(|(_, name)| condition.reason == *name) {
                return Err(format!("{} names {reason}, which is not true", condition.type_));
            }
        }
        let row = status.members.iter().find(|row| {
            let member = self.members.get(&MemberId(row.id));
            row.joined && member.is_none_or(|member| member.state != State::Synced)
        });
        row.map_or(Ok(()), |row| Err(format!("member {} has not joined", row.id)))
    }

    /// Whether the members still keep the connections of their clients open.
    fn has_just_lost_leader(&self) -> bool {
        self.now.duration_since(self.leader_lost_at).as_secs() < ELECTION_GRACE_SECONDS
    }

    /// Reasons of conditions, and whether each is true.
    fn causes(&self, target: &Revision) -> [(Reason, bool); 15] {
        let any = |is: &dyn Fn(&FakeMember) -> bool| self.members.values().any(is);
        let absent = self.wanted().ids().any(|id| !self.members.contains_key(&id));
        let away = absent
            || any(&|m| {
                m.state != State::Synced || m.unreachable > 0 || m.lag > 0 || m.epoch_files_error.is_some()
            });
        let differ = any(&|m| m.store.data != 0);
        let no_quorum = self.leader.is_none();
        [
            (Reason::QuorumServing, self.leader.is_some()),
            (Reason::QuorumLost, no_quorum),
            (Reason::NoLeader, no_quorum),
            (Reason::NoFacts, no_quorum),
            (Reason::MembersUnreachable, any(&|m| m.unreachable > 0 || m.is_on_silent_node)),
            (Reason::MemberDown, away),
            (Reason::NodeLost, any(&|m| m.node_lost || m.store.stranded || m.store.unmountable)),
            (Reason::ClaimDeleted, self.members.keys().any(|id| self.has_deleted_claim(*id))),
            (Reason::MemberNotReady, any(&|m| self.sidecar_fault(m).is_some())),
            (Reason::MembersOutdated, any(&|m| m.revision != *target)),
            (Reason::MembersDivergent, differ || any(&|m| m.store.diverged)),
            (Reason::NoMajority, differ),
            (Reason::DataUnusable, any(&|m| m.store.unusable)),
            (Reason::DiskFull, any(&|m| m.store.disk_critical)),
            (Reason::PodRefused, !self.known_refusals.is_empty()),
        ]
    }
}
