//! How a member of the fake ensemble waits for absent voters, if it is empty or its files are a copy. No timer ends that wait.

use zk_member_api::DataState;
use zk_plan::{MemberId, Role, ServerStatus};

use super::life::understand;
use super::{Fake, FakeMember, Quality, State, report_problem};

impl Fake {
    /// Restarts a member on a copy of its files, as after a restore by Velero.
    pub(crate) fn copy_files(&mut self, id: MemberId) {
        self.crash(id, 1);
        if let Some(member) = self.members.get_mut(&id) {
            member.store.is_unverified = member.store.has_data();
        }
    }

    /// Whether the two members exchange reports.
    fn hears(&self, member: &FakeMember, other: &FakeMember) -> bool {
        let takes_calls = |it: &FakeMember| {
            matches!(it.state, State::Looking | State::Synced)
                && self.quality.get(&it.revision) != Some(&Quality::Loner)
        };
        takes_calls(member) && takes_calls(other) && understand(&member.revision, &other.revision)
    }

    /// The members that have not reported to this one or withhold their data, if one of them may have a commit that the others lack.
    fn awaited_by(&self, id: MemberId) -> Vec<MemberId> {
        let (member, members) = (&self.members[&id], self.wanted());
        let reporter = |other: &MemberId| self.members.get(other).filter(|it| self.hears(member, it));
        let others = || members.voters.iter().copied().filter(|other| *other != id);

        let is_intact =
            |it: &FakeMember| it.store.has_data() && !it.store.unusable && !it.store.is_unverified;
        let intact = others().filter(|other| reporter(other).is_some_and(is_intact)).count();
        let meets_every_quorum = intact > members.voters.len() - members.quorum();
        let hears_leader = self.leader.is_some_and(|leader| reporter(&leader).is_some());
        if meets_every_quorum || hears_leader {
            return Vec::new();
        }

        // A fenced voter reports what it has, and cannot lead with it.
        let has_candidate = others()
            .filter_map(|other| reporter(&other))
            .any(|it| is_intact(it) && it.store.fenced.is_none());
        let is_older_copy = member.store.is_unverified && member.store.until.is_some();
        let withholds_more = |it: &FakeMember| {
            is_older_copy && !has_candidate && it.store.fenced.is_some() && it.store.until.is_none()
        };
        let voters: Vec<MemberId> =
            others().filter(|other| reporter(other).is_none_or(withholds_more)).collect();
        if !voters.is_empty() || !member.store.is_unverified {
            return voters;
        }

        let is_older = |voter: &MemberId| self.members[voter].store.until.is_some();
        let has_more = |it: &FakeMember| {
            it.store.has_data() && it.store.until.is_none() && members.voters.iter().all(is_older)
        };
        members
            .observers
            .iter()
            .copied()
            .find(|observer| reporter(observer).is_none_or(has_more))
            .into_iter()
            .collect()
    }

    /// Members with copied files become ordinary voters once no voter is awaited.
    pub(super) fn verify_copies(&mut self) {
        let is_verified = |(id, member): &(&MemberId, &FakeMember)| {
            member.store.is_unverified && member.state == State::Looking && self.awaited_by(**id).is_empty()
        };
        let verified: Vec<MemberId> = self.members.iter().filter(is_verified).map(|(id, _)| *id).collect();
        for id in verified {
            self.member(id.0).store.is_unverified = false;
        }
    }

    /// Puts the member's wait into its server status.
    pub(super) fn tell_wait(&self, member: &FakeMember, status: &mut ServerStatus) {
        let store = &member.store;
        let is_in_election = member.state == State::Looking && store.fenced.is_none() && !store.unusable;
        let is_voter = status.voters.contains(&status.my_id);
        if !is_in_election || !is_voter || !(store.is_unverified || store.no_history) {
            return;
        }

        status.awaited_members = self.awaited_by(status.my_id).iter().map(|id| id.0.cast_signed()).collect();
        if store.is_unverified && !status.awaited_members.is_empty() {
            status.role = Role::Unusable;
            report_problem(status, DataState::Unverified, "the files of this member are a copy, so it waits");
        }
    }

    /// Does what `zk-server trust` does to a member that waits.
    pub(super) fn end_wait(&mut self, id: MemberId) {
        let member = self.member(id.0);
        let store = &mut member.store;
        assert!(store.no_history || store.is_unverified, "only a member that waits needs `trust`");

        // A member in a resync takes its old files back.
        if store.no_history {
            store.empty = store.resync.take().is_none();
        }
        (store.no_history, store.is_unverified) = (false, false);
        (store.promised, member.vote_bound) = (None, None);
        self.skips_epochs = true;
    }
}
