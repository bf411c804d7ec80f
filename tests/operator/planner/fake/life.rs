//! How the fake ensemble lives by itself: boots, elections, synchronization, crashes.

use std::time::Duration;

use zk_member_api::{LogPosition, Zxid};
use zk_plan::{
    MemberId, Reloaded, ResyncPhase, Revision, SelectedNode, Timestamp, TransitionLevel, TransitionStage,
};

use super::{Absences, Fake, FakeMember, OVERDUE_TICKS, Quality, State, Store, TICK};

/// The kind of directory to which a resync moves the old data.
const QUARANTINE: &str = "quarantine";
/// Ticks for which a member leaves its repair to the operator.
const SELF_REPAIR_TICKS: u32 = 15;

impl Fake {
    /// Hands leadership to `id`, as an election at once would. Each member that takes part writes both epoch files.
    pub(crate) fn lead(&mut self, id: MemberId) {
        self.leader = Some(id);
        self.epoch += if std::mem::take(&mut self.skips_epochs) { 1_000_000 } else { 1 };
        self.epoch_ends.push(self.zxid);
        self.zxid = self.epoch << 32;
        for member in
            self.members.values_mut().filter(|member| member.state == State::Synced && !member.rotten)
        {
            member.epoch_files_error = None;
        }
    }

    pub(super) fn lose_leader(&mut self) {
        (self.leader, self.leader_lost_at) = (None, self.now);
        self.election = 2;
        for member in self.members.values_mut().filter(|member| member.state == State::Synced) {
            member.state = State::Looking;
        }
    }

    /// Creates a member on the volume it had, or on a new one.
    pub(super) fn create(&mut self, id: MemberId, revision: Revision) {
        let stopped = self.members.contains_key(&id);
        if self.learn_refusal(id, &revision, false, if stopped { 300 } else { 10 }) {
            return self.delete(id);
        }
        self.uids += 1;
        self.remove_pod(id);
        let store = self.shelf.remove(&id).unwrap_or(Store { no_history: true, ..Store::default() });
        let lacks_volume = self.has_missing_class(id) || self.disks.unbound.contains(&id);
        let cannot_start = store.stranded || store.unmountable || lacks_volume;
        let member = FakeMember {
            uid: self.uids,
            boot: self.uids,
            first_voters: self.first_voters(),
            zone: None,
            memory_limit: self.memory_limits.get(&revision).copied(),
            revision,
            state: if cannot_start { State::Dead(u32::MAX) } else { State::Booting(2) },
            restarts: 0,
            oom_killed_at: None,
            created_at: self.now,
            lag: 0,
            node_problem: None,
            node_lost: false,
            unreachable: 0,
            mismatches: 0,
            store,
            config_version: 0,
            epoch_files_error: None,
            rotten: false,
            faults: Vec::new(),
            old_faults: Vec::new(),
            settings: Reloaded::default(),
            refuses: false,
            leaving: false,
            vote_bound: None,
            acked_before: self.acked_at_stop.remove(&id),
            is_on_silent_node: false,
            absences: Absences::default(),
            unusable_ticks: 0,
            lie: None,
        };
        self.members.insert(id, member);
    }

    /// Asks a member's pod to stop.
    pub(super) fn stop(&mut self, id: MemberId) {
        self.drain(id);
        self.member(id.0).state = State::Terminating(2);
    }

    /// A server that runs on intact data leaves its position in the status of its pod.
    fn drain(&mut self, id: MemberId) {
        let Some(FakeMember { state, store, .. }) = self.members.get(&id) else { return };
        let is_intact = store.has_data() && !store.unusable && !store.is_unverified;
        if is_intact && matches!(state, State::Looking | State::Synced) && !self.local {
            let zxid = Zxid(self.acknowledged.get(&id).copied().unwrap_or_default());
            self.acked_at_stop.insert(id, LogPosition { epoch: zxid.epoch(), zxid });
        }
    }

    /// The node of a member fails for `ticks`, and Kubernetes shows the member as ready meanwhile.
    pub(crate) fn silence_node(&mut self, id: MemberId, ticks: u32) {
        self.hang(id, ticks);
        self.member(id.0).is_on_silent_node = true;
    }

    /// The scheduler has sent the new PVC of `id` to the node of `other`, which makes no volume.
    pub(crate) fn select_node_of(&mut self, id: MemberId, other: MemberId) {
        let node = SelectedNode { name: self.node_name(other), is_down: false };
        self.disks.selected_nodes.insert(id, node);
        self.member(id.0).state = State::Dead(u32::MAX);
    }

    /// A node that returns makes the volumes that still wait for it.
    fn tick_selected_nodes(&mut self) {
        let silent = self.members.iter().filter(|(_, member)| member.is_on_silent_node);
        let silent: Vec<String> = silent.map(|(id, _)| self.node_name(*id)).collect();
        for (id, node) in self.disks.selected_nodes.clone() {
            if !silent.contains(&node.name) {
                self.disks.selected_nodes.remove(&id);
                self.member(id.0).state = State::Booting(2);
            }
        }
    }

    /// Ends a member's process; the keeper starts it again after `ticks`.
    pub(crate) fn crash(&mut self, id: MemberId, ticks: u32) {
        if let Some(member) = self.members.get_mut(&id)
            && !matches!(member.state, State::Terminating(_))
            && !member.store.stranded
            && !self.disks.unbound.contains(&id)
        {
            (member.state, member.oom_killed_at) = (State::Dead(ticks), None);
            member.restarts += 1;
        }
        self.down_by_us.remove(&id);
        self.check_leader();
    }

    /// The same as [`Self::crash`], for lack of memory.
    pub(crate) fn kill_for_memory(&mut self, id: MemberId, ticks: u32) {
        self.crash(id, ticks);
        if let Some(member) = self.members.get_mut(&id) {
            member.oom_killed_at = Some(self.now);
        }
    }

    /// Loses the node of a member. Kubernetes tells the pod to go, and it stays for as long as the node object does.
    pub(crate) fn lose_node(&mut self, id: MemberId) {
        if let Some(member) = self.members.get_mut(&id) {
            (member.node_lost, member.state) = (true, State::Terminating(OVERDUE_TICKS + self.toleration));
        }
        self.acked_at_stop.remove(&id);
        self.down_by_us.remove(&id);
        self.check_leader();
    }

    /// A person deletes the objects of lost nodes, and their pods go with them.
    pub(crate) fn delete_lost_nodes(&mut self) {
        let lost = self.members.iter().filter(|(_, member)| member.node_lost).map(|(id, _)| *id);
        lost.collect::<Vec<_>>().into_iter().for_each(|id| self.delete(id));
    }

    /// Makes a member's process hang for `ticks`: it neither answers nor takes part.
    pub(crate) fn hang(&mut self, id: MemberId, ticks: u32) {
        if let Some(member) = self.members.get_mut(&id)
            && matches!(member.state, State::Looking | State::Synced)
        {
            member.state = State::Booting(ticks);
            self.down_by_us.remove(&id);
            self.check_leader();
        }
    }

    /// Removes a member as if a user had deleted its pod; its volume stays.
    pub(crate) fn delete(&mut self, id: MemberId) {
        self.drain(id);
        self.remove_pod(id);
        self.down_by_us.remove(&id);
        self.check_leader();
    }

    /// A deleted PVC goes with its pod.
    fn remove_pod(&mut self, id: MemberId) {
        let Some(member) = self.members.remove(&id) else { return };
        if self.has_deleted_claim(id) {
            self.renew_volume(id);
        } else {
            self.shelf.insert(id, member.store);
        }
    }

    /// Breaks a member's network disk. The next pod gets a node, and never starts.
    pub(crate) fn lose_disk(&mut self, id: MemberId) {
        self.delete(id);
        self.shelf.entry(id).and_modify(|store| store.unmountable = true);
    }

    /// Loses a member's volume.
    pub(crate) fn wipe(&mut self, id: MemberId) {
        self.crash(id, 1);
        if let Some(member) = self.members.get_mut(&id) {
            if std::mem::take(&mut member.store.stranded) {
                member.state = State::Dead(1);
            }
            member.store = Store { no_history: true, ..Store::default() };
        }
    }

    /// Deletes the node of a member that has its volume on a disk of the node. The next pod finds no place to run.
    pub(crate) fn strand(&mut self, id: MemberId) {
        self.delete(id);
        if let Some(store) = self.shelf.get_mut(&id) {
            store.stranded = true;
        }
    }

    /// Damages what is on a member's volume, so that its next start finds it of no use.
    pub(crate) fn damage(&mut self, id: MemberId) {
        self.crash(id, 1);
        // Where there is nothing, nothing is damaged.
        if let Some(member) = self.members.get_mut(&id).filter(|member| !member.store.no_history) {
            member.store.unusable = true;
        }
    }

    /// The other members have found the data of this one wrong. It leaves them at once.
    pub(crate) fn outvote(&mut self, id: MemberId) {
        self.damage(id);
        if let Some(member) = self.members.get_mut(&id) {
            member.store.diverged = member.store.unusable;
        }
    }

    /// As [`Self::damage`], and the member knows that it has acknowledged `ahead` transactions more than the others have.
    pub(crate) fn damage_with_record(&mut self, id: MemberId, ahead: i64) {
        let promised = LogPosition { epoch: self.epoch, zxid: Zxid(self.zxid + ahead) };
        self.damage(id);
        self.member(id.0).store.promised = Some(promised);
    }

    pub(super) fn check_leader(&mut self) {
        let lost =
            self.leader.is_some_and(|id| self.members.get(&id).is_none_or(|m| m.state != State::Synced));
        if lost || (self.leader.is_some() && self.synced() < self.wanted().quorum()) {
            self.lose_leader();
        }
    }

    /// Lets the ensemble live for [`TICK`] seconds.
    pub(crate) fn tick(&mut self) {
        self.record_absences();
        self.now = self.now.checked_add(Duration::from_secs(TICK.unsigned_abs())).expect("a time");
        let ids: Vec<MemberId> = self.members.keys().copied().collect();
        for id in ids {
            self.tick_member(id);
        }
        self.tick_selected_nodes();
        self.tick_disks();
        self.last_copy = self.last_copy.saturating_sub(1);
        self.restore();
        self.follow_old();
        self.check_leader();
        self.verify_copies();
        self.elect();
        self.record_absences();
        self.check_odd();
        self.check_understanding();
        let synced = self.members.values().filter(|member| member.state == State::Synced);
        self.joined.extend(synced.map(|member| member.revision.clone()));
        if self.leader.is_some() {
            self.zxid += 3;
            let synced = self.members.iter().filter(|(_, member)| member.state == State::Synced);
            self.acknowledged.extend(synced.map(|(id, _)| (*id, self.zxid)));
        }
    }

    fn tick_member(&mut self, id: MemberId) {
        let refuses = self.read_settings(id);
        let follows_old = self.members.get(&id).is_some_and(|member| self.follows_old(member));
        let leader = self.leader.filter(|_| !follows_old).and_then(|id| self.members.get(&id));
        let leader = leader.map(|leader| (leader.store.data, leader.revision.clone()));
        let leader = leader.filter(|_| !self.is_full(id));
        let Some(member) = self.members.get_mut(&id) else { return };
        member.await_resync(leader.is_some(), self.now);
        let leaders_data =
            leader.filter(|(_, revision)| understand(revision, &member.revision)).map(|(data, _)| data);
        member.unreachable = member.unreachable.saturating_sub(1);
        member.lag = (member.lag - 10).max(0);
        let quality = self.quality.get(&member.revision).copied().unwrap_or_default();
        if let Some((ResyncPhase::MovingAside, decided)) = member.store.resync
            && member.state == State::Looking
        {
            // The fence goes with the data that it was for.
            let resync = Some((ResyncPhase::Syncing, decided));
            let keeps_claim = member.store.has_data() && !member.store.unusable;
            let zxid = Zxid(self.acknowledged.get(&id).copied().unwrap_or_default());
            let claim = LogPosition { epoch: zxid.epoch(), zxid };
            let promised = member.store.promised.or(keeps_claim.then_some(claim));
            member.store.set_data_aside(QUARANTINE, self.now);
            (member.store.resync, member.store.promised) = (resync, promised);
            (member.epoch_files_error, member.rotten) = (None, false);
            member.old_faults = std::mem::take(&mut member.faults);
            return;
        }
        match (member.state, quality) {
            (State::Booting(_), Quality::Hangs) => {}
            (State::Booting(0), _) if refuses || quality == Quality::Crashes => {
                member.restarts += 1;
                member.state = State::Dead(5);
            }
            (State::Booting(0), _) => (member.state, member.is_on_silent_node) = (State::Looking, false),
            (State::Booting(left), _) => member.state = State::Booting(left - 1),
            (State::Looking, Quality::Good | Quality::BadSidecar) => {
                if let Some(data) =
                    leaders_data.filter(|_| member.store.fenced.is_none() && !member.store.unusable)
                {
                    member.synchronize(data);
                    self.down_by_us.remove(&id);
                }
            }
            (State::Looking | State::Synced, _) => {}
            (State::Terminating(0), _) if member.node_lost => {}
            (State::Terminating(0), _) if member.leaving => self.delete(id),
            (State::Terminating(0), _) => self.create(id, self.target.clone()),
            (State::Terminating(left), _) => member.state = State::Terminating(left - 1),
            (State::Dead(0), _) => {
                self.uids += 1;
                member.boot = self.uids;
                member.vote_bound = None;
                member.state = State::Booting(2);
            }
            (State::Dead(left), _) => member.state = State::Dead(left - 1),
        }
    }

    /// Whether the members with data have all that a damaged one has acknowledged.
    pub(super) fn covers(&self, promised: LogPosition) -> bool {
        promised.zxid == Zxid(self.zxid)
            || promised <= LogPosition { epoch: self.epoch, zxid: Zxid(self.zxid) }
    }

    fn elect(&mut self) {
        if self.leader.is_some() || self.election > 0 {
            self.election = self.election.saturating_sub(1);
            return;
        }
        let membership = self.wanted();
        let able = |id: &&MemberId| {
            self.members.get(*id).is_some_and(|m| {
                let is_sure = !m.store.in_doubt && !m.store.is_unverified;
                let votes = m.store.fenced.is_none() && !m.store.no_history && !m.store.unusable && is_sure;
                let quality = self.quality.get(&m.revision).copied().unwrap_or_default();
                let finds = matches!(quality, Quality::Good | Quality::BadSidecar);
                m.state == State::Looking && votes && finds && !self.follows_old(m)
            })
        };
        let able: Vec<MemberId> = membership.voters.iter().filter(able).copied().collect();
        // Members that can connect to each other elect one of them.
        let circles = able.iter().map(|first| {
            let mut circle = vec![*first];
            for id in able.iter().filter(|id| *id != first) {
                if circle
                    .iter()
                    .all(|other| understand(&self.members[id].revision, &self.members[other].revision))
                {
                    circle.push(*id);
                }
            }
            circle.sort();
            circle
        });
        let candidates = circles.max_by_key(Vec::len).unwrap_or_default();
        let owes = |id: &&MemberId| {
            let member = self.members.get(*id).filter(|m| m.state == State::Looking && m.store.no_history);
            member
                .and_then(|m| m.store.promised.or(m.vote_bound))
                .is_some_and(|promised| self.covers(promised))
        };
        let debtors: Vec<MemberId> = membership.voters.iter().filter(owes).copied().collect();
        if candidates.is_empty() || candidates.len() + debtors.len() < membership.quorum() {
            return;
        }
        let leader = self.winner(&candidates);
        let data = self.members[&leader].store.data;
        for id in candidates.into_iter().chain(debtors) {
            self.members.get_mut(&id).expect("a candidate exists").synchronize(data);
            self.down_by_us.remove(&id);
        }
        self.lead(leader);
    }
}

/// Whether members of these revisions can speak with each other.
pub(super) fn understand(one: &Revision, other: &Revision) -> bool {
    let (one, other) = (TransitionStage::of(one), TransitionStage::of(other));
    let have_certificates = one.tls.min(other.tls) > TransitionLevel::Off;
    let trust_each_other = (one.own_ca as u8).abs_diff(other.own_ca as u8) <= 1;
    (one.tls as u8).abs_diff(other.tls as u8) <= 1 && (trust_each_other || !have_certificates)
}

impl FakeMember {
    /// Whether its node is lost, and Kubernetes still shows the pod as running.
    pub(super) fn is_tolerated(&self) -> bool {
        self.node_lost && matches!(self.state, State::Terminating(left) if left > OVERDUE_TICKS)
    }

    /// A member that cannot use its data begins its resync itself, if that is allowed and no request comes in time.
    fn await_resync(&mut self, has_leader: bool, now: Timestamp) {
        let store = &mut self.store;
        let waits = self.state == State::Looking && store.unusable;
        self.unusable_ticks = if waits { self.unusable_ticks + 1 } else { 0 };

        let may_heal = store.heals_alone && has_leader && store.fenced.is_none();
        if may_heal && self.unusable_ticks > SELF_REPAIR_TICKS {
            store.resync = Some((ResyncPhase::MovingAside, now));
        }
    }

    /// The member takes part from now on. Without data it gets the leader's. With data it keeps that, right or wrong.
    fn synchronize(&mut self, data: u64) {
        (self.state, self.store.until, self.store.promised) = (State::Synced, None, None);
        (self.vote_bound, self.store.trusted, self.store.is_unverified) = (None, false, false);
        if self.store.no_history || self.store.empty {
            (self.store.data, self.store.no_history, self.store.empty) = (data, false, false);
            self.lag = 30;
        }
        if let Some((phase @ ResyncPhase::Syncing, _)) = &mut self.store.resync {
            *phase = ResyncPhase::Done;
            for item in self.store.set_aside.iter_mut().filter(|item| item.name.starts_with(QUARANTINE)) {
                item.only_copy = false;
            }
        }
    }
}
