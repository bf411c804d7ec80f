//! How the fake ensemble begins: the platform, the agent of a restore, the old ensemble of a migration, and the oracle.
//!
//! Real members ask each other before they begin empty. The fake ones do not, so the oracle judges the planner alone.
//! Each of its messages starts with "oracle".

use std::collections::BTreeSet;

use zk_member_api::{Source, SourceServer, SourceSummary};
use zk_plan::volumes::old_volumes;
use zk_plan::{MemberId, Membership, OldEnsemble, OldPodEnding, Role, ServerStatus, Step, Zxid};

use super::{Fake, FakeMember, OldVoters, Quality, State, Store};
use crate::planned::Plan;

impl Fake {
    /// The volumes of all members, and those without a member.
    pub(crate) fn stores(&self) -> impl Iterator<Item = (MemberId, &Store)> {
        let used = self.members.iter().map(|(id, member)| (*id, &member.store));
        used.chain(self.shelf.iter().map(|(id, store)| (*id, store)))
    }

    /// Before the ensemble has begun, StatefulSets create and remove pods without a step.
    pub(super) fn create_pods(&mut self, planned: &Plan) {
        let unwanted: Vec<_> =
            self.members.keys().copied().filter(|id| planned.objects.member(*id).is_none()).collect();
        unwanted.into_iter().for_each(|id| self.delete(id));
        for member in &planned.objects.members {
            if !self.members.contains_key(&member.id) {
                self.create(member.id, planned.template.clone());
            }
        }
    }

    /// The voters that a starting member finds in its `zoo.cfg`, unless the ensemble has begun or is a migration.
    pub(super) fn first_voters(&self) -> Option<BTreeSet<MemberId>> {
        if self.recorded.is_some() || self.ensemble.spec.old_ensemble().is_some() {
            return None;
        }

        let recorded = self.origin.first_members.clone();
        Some(recorded.unwrap_or_else(|| Membership::wanted(&self.ensemble.spec)).voters)
    }

    /// Carries out a step for an ensemble that has not begun.
    pub(super) fn begin(&mut self, step: &Step) {
        match step {
            Step::Record { members, begun, .. } => self.record(members, *begun),
            Step::Initialize { member, beside, without, .. } => {
                let never_ran = without.iter().all(|id| self.disks.unbound.contains(id));
                assert!(never_ran, "oracle: {step:?}: a voter with a volume is not asked");
                match beside {
                    Some(beside) => {
                        assert!(self.members[beside].store.has_data(), "oracle: {step:?}: it has no data")
                    }
                    None => self.check_nothing_exists(),
                }
                let store = &mut self.member(member.0).store;
                assert!(store.no_history, "oracle: {step:?}: it has a history");
                (store.no_history, store.empty) = (false, true);
                let empty = self.stores().filter(|(_, store)| store.empty).count();
                assert!(
                    beside.is_none() || empty < self.wanted().quorum(),
                    "oracle: a quorum votes without the data"
                );
            }
            Step::Restart { member, .. } => {
                self.member(member.0).state = State::Terminating(2);
                self.check_leader();
            }
            Step::Fence { member, reason } => self.member(member.0).store.fenced = Some(reason.clone()),
            Step::Unfence { member, .. } => self.member(member.0).store.fenced = None,
            Step::Promote { member, members, version } => {
                assert!(
                    matches!(self.origin.old_voters, OldVoters::Stopped | OldVoters::LastLingers),
                    "oracle: {step:?}: the old voters go on"
                );
                self.membership.get_or_insert_with(|| Membership::read(members, *version));
                let store = &mut self.member(member.0).store;
                assert!(store.fenced.is_some(), "oracle: {step:?}: it is not fenced");
                store.promoted = true;
            }
            other => panic!("oracle: {other:?}: the ensemble has not begun"),
        }
    }

    fn record(&mut self, members: &Membership, begun: bool) {
        let on_disk = self.membership.get_or_insert_with(|| members.clone());
        assert_eq!(on_disk.voters, members.voters, "oracle: the record lacks voters of the data");
        if begun {
            assert!(
                self.stores().any(|(_, store)| store.has_data()),
                "oracle: it has begun without a history"
            );
        } else {
            assert!(
                !self.stores().any(|(_, store)| store.has_data()),
                "oracle: members with data count as empty"
            );
        }
        if self.local && !begun {
            self.shelf = members.ids().map(|id| (id, Store { empty: true, ..Store::default() })).collect();
        }
        (self.recorded, self.origin.first_members) =
            if begun || self.local { (Some(members.clone()), None) } else { (None, Some(members.clone())) };
    }

    /// No history is ever replaced by an empty one, and no ensemble that asks for data begins without it.
    fn check_nothing_exists(&self) {
        let exists = self.origin.needed > 0 || self.stores().any(|(_, store)| store.has_data());
        assert!(!exists, "oracle: members begin empty although there is data:\n{}", self.picture());
    }

    /// The member that `candidates` elect. The first leader must have all data that existed before.
    pub(super) fn winner(&mut self, candidates: &[MemberId]) -> MemberId {
        let store = |id: &MemberId| &self.members[id].store;
        let rank = |id: &MemberId| if store(id).empty { 0 } else { store(id).until.unwrap_or(i64::MAX) };
        let best = candidates.iter().map(rank).max().unwrap_or_default();
        if best == 0 {
            assert!(
                !self.origin.led,
                "oracle: members without any data elect each other:\n{}",
                self.picture()
            );
            self.check_nothing_exists();
        }
        assert!(
            self.origin.led || best >= self.origin.needed,
            "oracle: the first leader lacks data:\n{}",
            self.picture()
        );
        let equal: Vec<MemberId> = candidates.iter().copied().filter(|id| rank(id) == best).collect();
        self.origin.led = true;
        equal[usize::try_from(self.epoch).unwrap_or(0) % equal.len()]
    }

    /// The agent gives the first voter its data when all voters are recorded and empty. It leaves out those that the status
    /// names as unprovisioned.
    pub(super) fn restore(&mut self) {
        let Some(mut members) = self.origin.first_members.clone().filter(|_| !self.origin.restored) else {
            return;
        };
        let left_out = self.ensemble.status.iter().flat_map(|status| &status.unprovisioned_voters);
        for id in left_out {
            members.voters.remove(&MemberId(*id));
        }

        let waits =
            |id| self.members.get(id).is_some_and(|m| m.state == State::Looking && m.store.no_history);
        let read = self.origin.sources.iter().map(|zxid| (*zxid, Ok(Some((1, Zxid(*zxid)))))).collect();
        let (Ok(Some(zxid)), Some(first)) = (old_volumes::newest(read), members.voters.first()) else {
            return;
        };
        // The agent needs time to read.
        if members.voters.iter().all(waits) && self.now.as_second() % 10 == 0 {
            self.member(first.0).store = Store { until: Some(zxid), ..Store::default() };
            self.origin.restored = true;
        }
    }

    /// Whether the member belongs to the old ensemble of a migration.
    pub(super) fn follows_old(&self, member: &FakeMember) -> bool {
        self.ensemble.spec.old_ensemble().is_some() && self.recorded.is_none() && !member.store.promoted
    }

    /// Whether it gets the old ensemble's transactions now.
    pub(crate) fn observes_old(&self, member: &FakeMember) -> bool {
        let quality = self.quality.get(&member.revision).copied().unwrap_or_default();
        self.follows_old(member)
            && self.origin.old_voters == OldVoters::Running
            && member.state == State::Looking
            && member.store.fenced.is_none()
            && quality != Quality::Loner
    }

    /// The old ensemble acknowledges writes. One member gets the last of them, and the others are behind.
    pub(super) fn follow_old(&mut self) {
        let ids: Vec<_> =
            self.members.iter().filter(|(_, m)| self.observes_old(m)).map(|(id, _)| id.0).collect();
        if ids.is_empty() {
            return;
        }
        self.origin.needed += 11;
        let last = self.origin.needed;
        for (behind, id) in ids
            .iter()
            .cycle()
            .skip(usize::try_from(last).unwrap_or(0) % ids.len())
            .take(ids.len())
            .enumerate()
        {
            self.member(*id).store = Store { until: Some(last - behind as i64), ..Store::default() };
        }
    }

    /// Turns the server status of a member into that of a member of a migration.
    pub(super) fn migrating(&self, member: &FakeMember, server_status: &mut ServerStatus) {
        server_status.following = self.follows_old(member);
        if self.follows_old(member) {
            (server_status.voters, server_status.observers, server_status.config_version) =
                (Vec::new(), Vec::new(), Zxid(0));
        }
        if self.observes_old(member) && !member.store.no_history {
            (server_status.role, server_status.synced, server_status.leader_id) =
                (Role::Observer, true, Some(MemberId(1)));
        }
    }

    /// What the adapter learns about the old ensemble.
    pub(super) fn old_ensemble(&self) -> OldEnsemble {
        let state = self.origin.old_voters;
        let summary = (state == OldVoters::Running).then(|| SourceSummary {
            version: "Zookeeper version: 3.9.3".to_owned(),
            mode: "leader".to_owned(),
            zxid: Zxid(self.origin.needed),
            clients: 0,
        });
        let answers = |id| state == OldVoters::Running || state == OldVoters::LastLingers && id == 1;
        let server = |id| SourceServer { id, voter: true, answers: answers(id), summary: summary.clone() };
        let report = Source { servers: (1..=3).map(server).collect(), announced_voters: vec![1, 2, 3] };
        let left = match state {
            OldVoters::LastLingers => 1,
            OldVoters::TwoLinger => 2,
            _ => 0,
        };
        let asked = self
            .members
            .iter()
            .filter(|(_, m)| self.follows_old(m) && m.state == State::Looking && m.unreachable == 0);
        OldEnsemble {
            reports: asked.map(|(id, _)| (*id, report.clone())).collect(),
            to_stop: Vec::from_iter(
                matches!(state, OldVoters::Running | OldVoters::Crashed).then(|| "scale it".to_owned()),
            ),
            ending: (1..=left)
                .map(|id| (id, if id == 1 { OldPodEnding::Queued } else { OldPodEnding::Terminating }))
                .collect(),
        }
    }
}
