//! Carries steps out on the fake ensemble, and holds each to the planner's promises against the truth. Restarts are in
//! `restarts`.

use zk_crd::{FENCE, RECOVER, REPLACE, RESYNC};
use zk_member_api::LogPosition;
use zk_plan::{MemberId, Membership, MembershipChange, ResyncPhase, Revision, Step, Zxid};

use super::{Fake, State, Store};

impl Fake {
    pub(super) fn carry_out(&mut self, step: &Step) {
        if let Step::Resign { member, .. } = step {
            self.clock.count_handover(*member);
        }
        let on_member = !matches!(step, Step::Record { .. } | Step::Start { .. } | Step::Remove { .. });
        if on_member && self.refusals > 0 {
            self.refusals -= 1;
            return;
        }
        // Each new volume needs this permission, so the adapter does not log it either.
        if !matches!(step, Step::AllowSelfRepair { .. }) {
            self.log.push(step.describe(&super::observe::layout().names("zoo")));
        }
        if self.recorded.is_none() {
            return self.begin(step);
        }
        match step {
            Step::Start { member, revision, .. } => self.start(*member, revision),
            Step::Restart { member, uid, successor, .. } => self.restart(*member, uid, *successor),
            Step::Remove { member, uid, .. } => self.remove(*member, uid),
            Step::Resign { member, successor, .. } => self.resign(*member, *successor),
            Step::Reconfigure { leader, change, version, .. } => self.reconfigure(*leader, change, *version),
            Step::Fence { member, reason } => self.fence(*member, reason),
            Step::Unfence { member, .. } => self.unfence(*member),
            Step::Trust { member, .. } => self.trust(*member),
            Step::Resync { member, .. } => self.resync(*member),
            Step::Initialize { member, beside: Some(beside), .. } => self.initialize(*member, *beside),
            Step::BoundVote { member, bound } => self.bound_vote(*member, *bound),
            Step::Replace { member, uid, .. } => self.replace(*member, uid),
            Step::Move { member, .. } => self.relocate(*member),
            Step::Reschedule { member, node } => {
                let selected = self.disks.selected_nodes.remove(member);
                assert_eq!(
                    selected.map(|node| node.name).as_ref(),
                    Some(node),
                    "its PVC waits for that node"
                );
                self.member(member.0).state = State::Booting(2);
            }
            Step::Record { .. } | Step::Initialize { beside: None, .. } | Step::Promote { .. } => {
                panic!("oracle: {step:?}: the ensemble has begun")
            }
            Step::AllowSelfRepair { member, alone } => {
                let before = std::mem::replace(&mut self.member(member.0).store.heals_alone, *alone);
                assert_ne!(before, *alone, "it knows that already");
            }
            Step::Zone { member, zone } => self.member(member.0).zone = Some(zone.clone()),
            Step::Expand { member, bytes, .. } => self.expand(*member, *bytes),
        }
    }

    fn trust(&mut self, id: MemberId) {
        assert_eq!(self.leader, None, "no tree is trusted beside a leader");
        if self.members[&id].store.is_unverified {
            assert!(self.ensemble.annotation(RECOVER).is_some(), "only a person ends a wait");
            return self.end_wait(id);
        }

        let store = &mut self.member(id.0).store;
        (store.in_doubt, store.trusted) = (false, true);
    }

    fn bound_vote(&mut self, id: MemberId, bound: LogPosition) {
        let acknowledged = self.acknowledged.get(&id).copied().unwrap_or_default();
        assert!(
            bound.zxid.0 >= acknowledged,
            "member {id} may elect a member that lacks a write which it has acknowledged:\n{}",
            self.picture()
        );

        let member = self.member(id.0);
        assert!(member.store.no_history && member.store.resync.is_none(), "only a new volume takes a bound");
        member.vote_bound = Some(bound);
    }

    /// The volume of a member goes with its pod.
    fn replace(&mut self, id: MemberId, uid: &str) {
        let member = &self.members[&id];
        assert_eq!(member.uid.to_string(), uid, "a step names the instance that it is for");
        let recovers = self.leader.is_none() && self.ensemble.annotation(RECOVER).is_some();
        let is_off = self.cut_off().contains_key(&id)
            && (self.ensemble.annotation(RECOVER).is_some() || self.is_named(REPLACE, id));
        let down = matches!(member.state, State::Dead(_)) && !member.node_lost;
        assert!(down || is_off, "only what cannot run any more loses its volume:\n{}", self.picture());
        if recovers {
            let can_run = |other: &&MemberId| {
                !self.cut_off().contains_key(other)
                    && self.members.get(*other).is_some_and(|it| {
                        !it.store.stranded && !it.store.unmountable && it.store.fenced.is_none()
                    })
            };
            let left = self.wanted().voters.iter().filter(can_run).count();
            assert!(
                // Each pod that may still run has to go: see `initialize`.
                left < self.wanted().quorum() || is_off,
                "a recovery deletes a volume that no quorum needs:\n{}",
                self.picture()
            );
            assert!(
                is_off || member.store.stranded || member.store.unmountable,
                "a recovery deletes a volume that a node can use:\n{}",
                self.picture()
            );
        } else {
            let leader = self.leader.expect("there is a leader to copy from");
            assert!(self.synced() >= self.wanted().quorum(), "there is a quorum to copy from");
            self.check_no_member_copies(id);
            self.check_source(id, leader);
        }
        let may_run = is_off && !self.disks.nodes_off.contains(&self.node_name(id));
        self.deleted_by_force.extend(may_run.then_some(self.now));
        self.members.remove(&id);
        self.renew_volume(id);
        self.shelf.insert(id, Store { no_history: true, ..Store::default() });
    }

    /// A healthy member stops, and its volume is deleted.
    fn relocate(&mut self, id: MemberId) {
        let (leader, before) = (self.leader.expect("there is a leader to copy from"), self.sound());
        assert_ne!(leader, id, "a leader hands over before it moves");
        assert_eq!(self.refuses(&self.target, true), None, "no member stops for a pod that is refused");
        self.check_spared(id);
        self.check_source(id, leader);
        self.take_down(id);
        let store = Store { no_history: true, node: Some(90 + id.0), ..Store::default() };
        self.stop(id);
        self.member(id.0).store = store;
        self.renew_volume(id);
        self.check_quorum(before, self.wanted().quorum());
    }

    fn start(&mut self, id: MemberId, revision: &Revision) {
        assert!(!self.members.contains_key(&id), "only a missing member is started");
        self.check_unproven(id, revision);
        self.create(id, revision.clone());
    }

    /// Counts a member that we take down: there is one at a time.
    pub(super) fn take_down(&mut self, id: MemberId) {
        self.down_by_us.insert(id);
        let down = &self.down_by_us;
        assert!(down.len() <= 1, "{down:?} are down because of us:\n{}", self.picture());
    }

    /// The operator's step left a quorum, if there was one.
    pub(super) fn check_quorum(&self, before: usize, quorum: usize) {
        if self.wanted().voters.len() > 1 && before >= quorum {
            let left = self.sound();
            assert!(left >= quorum, "our act left {left} synced of {quorum}:\n{}", self.picture());
        }
    }

    fn remove(&mut self, id: MemberId, uid: &str) {
        let members = self.wanted();
        assert!(!members.contains(id), "a member leaves the configuration before it is stopped");
        let higher = members.ids().any(|other| other > id && other.ordinal().1 == id.ordinal().1);
        assert!(!higher, "a platform that numbers its members cannot remove {id} alone");
        let member = self.member(id.0);
        assert_eq!(member.uid.to_string(), uid, "a step names the instance that it is for");
        (member.state, member.leaving) = (State::Terminating(2), true);
    }

    fn resign(&mut self, id: MemberId, successor: MemberId) {
        assert_eq!(self.leader, Some(id), "only the leader hands over");
        let next = &self.members[&successor];
        assert!(successor != id && next.state == State::Synced && self.wanted().voters.contains(&successor));
        let is_full = |id| self.members[&id].store.disk_low || self.members[&id].store.disk_critical;
        let leaves = !Membership::wanted(&self.ensemble.spec).contains(id);
        let voters = self.wanted().voters;
        let has_capacity = |other: &MemberId| {
            self.members.get(other).is_some_and(|it| it.state == State::Synced) && !is_full(*other)
        };

        // If all disks are full, the leader still has to restart to gain space. A leader that will be removed restarts only if
        // it is outdated, because a rollout comes before a scale-down.
        let may_restart = !leaves || self.members[&id].revision != self.target;
        let restarts_among_full_disks = may_restart && !voters.iter().any(has_capacity);
        let leaves_one_voter = leaves && voters.len() == 2;
        let has_no_choice = restarts_among_full_disks || leaves_one_voter;
        assert!(!is_full(successor) || has_no_choice, "a successor has room:\n{}", self.picture());

        if !self.has_other_cause(id, successor) {
            self.check_leader_last(id);
            self.check_successor(id, successor);
        }
        self.lead(successor);
    }

    fn reconfigure(&mut self, leader: MemberId, change: &MembershipChange, version: Zxid) {
        assert_eq!(self.leader, Some(leader), "only the leader changes the configuration");
        let before = self.wanted();
        if version != before.version {
            // The leader refuses a change for another version of the configuration.
            return;
        }
        let id = change.member();
        let mut after = before.without(id);
        if let MembershipChange::Join { member, voter, server } = change {
            assert!(server.starts_with(&format!("server.{member}=127.0.0.1:")), "{server}");
            if *voter {
                // A server refuses to make voters of those that cannot acknowledge the change itself.
                let follows = |other: &&MemberId| {
                    self.members.get(*other).is_some_and(|member| member.state == State::Synced)
                        && !before.observers.contains(*other)
                };
                let able = before.voters.iter().chain([&id]).filter(follows).count();
                assert!(
                    able > before.voters.len().div_ceil(2),
                    "{able} can acknowledge that member {id} votes:\n{}",
                    self.picture()
                );
                let newcomer = &self.members[&id];
                assert!(
                    newcomer.state == State::Synced && !newcomer.store.no_history,
                    "only who has caught up votes"
                );
                after.voters.insert(id);
            } else {
                after.observers.insert(id);
            }
        }
        assert!(id != leader || after.voters.contains(&id), "a leader hands over before it loses its vote");
        self.zxid += 1;
        after.version = Zxid(self.zxid);
        self.membership = Some(after.clone());
        self.check_quorum(after.quorum(), after.quorum());
        if !after.contains(id) {
            self.down_by_us.remove(&id);
        }
    }

    fn fence(&mut self, id: MemberId, reason: &str) {
        assert_ne!(self.leader, Some(id), "a leader hands over before it is fenced");
        let (before, quorum) = (self.sound(), self.wanted().quorum());
        // A person may fence as many as a quorum can spare.
        if !self.is_named(FENCE, id) {
            self.check_no_member_copies(id);
            // One that cannot use its data is not taken down by that.
            if !self.members[&id].store.unusable {
                self.check_spared(id);
                self.take_down(id);
            }
        }
        let member = self.member(id.0);
        (member.store.fenced, member.state) = (Some(reason.to_owned()), State::Looking);
        self.check_quorum(before, quorum);
    }

    /// Whether a request names the member, as `2@TIME` or in a list.
    pub(super) fn is_named(&self, annotation: &str, id: MemberId) -> bool {
        let ids = self.ensemble.annotation(annotation).and_then(|value| value.split('@').next());
        ids.is_some_and(|ids| ids.split(['[', ']', ',', ' ']).any(|word| word == id.to_string()))
    }

    /// Whether a person asked for the member's data to be replaced, whatever others hold. A request counts once.
    fn resync_asked(&self, id: MemberId) -> bool {
        self.is_named(RESYNC, id)
            && self.ensemble.annotation(RESYNC).is_some_and(|value| !self.met_resyncs.contains(value))
    }

    /// Checks that only the member that gives up its data is away.
    fn check_spared(&self, id: MemberId) {
        let members = self.wanted();
        let there =
            |other: &MemberId| self.members.get(other).is_some_and(|member| member.state == State::Synced);
        let away: Vec<_> = members.ids().filter(|other| *other != id && !there(other)).collect();
        assert!(away.is_empty(), "member {id} is to copy data while {away:?} are away:\n{}", self.picture());
    }

    /// No other member is copying data when `id` is about to begin. One that does not answer may do so in secret.
    fn check_no_member_copies(&self, id: MemberId) {
        let copies = |other: &MemberId| {
            let heard = self.members.get(other).filter(|m| m.state == State::Looking && m.unreachable == 0);
            *other != id && heard.is_some_and(|member| member.store.copies_since().is_some())
        };
        let others = self.wanted().ids().filter(copies).count();
        assert_eq!(others, 0, "one copies data at a time:\n{}", self.picture());
    }

    /// The data that `id` is to copy is that of a majority, unless a person said otherwise. One that is no member yet copies the
    /// leader's whatever it is: a quorum does without what it brings.
    fn check_source(&self, id: MemberId, leader: MemberId) {
        let members = self.wanted();
        if !members.ids().any(|member| member == id) {
            return;
        }
        let right = self.members[&leader].store.data;
        let holders = |data: u64| {
            let holds = |store: &Store| store.data == data && !store.no_history && !store.unusable;
            let voters = members.voters.iter().copied();
            voters
                .filter(|other| self.members.get(other).is_some_and(|m| holds(&m.store)))
                .collect::<Vec<_>>()
        };
        if self.resync_asked(id) {
            return;
        }
        let (own, quorum) = (self.members[&id].store.data, members.quorum());
        let alike = holders(own);
        assert!(
            own == right || !alike.contains(&id) || alike.len() < quorum,
            "member {id} gives up the data of the majority:\n{}",
            self.picture()
        );
        let agree = holders(right).into_iter().filter(|other| *other != id).count();
        assert!(agree >= quorum, "member {id} is to copy what {agree} voters hold:\n{}", self.picture());
    }

    fn unfence(&mut self, id: MemberId) {
        let right = self.leader.map(|leader| self.members[&leader].store.data);
        let member = self.member(id.0);
        let reason = member.store.fenced.take().expect("only a fenced member is unfenced");
        let served = !member.store.no_history && right.is_some_and(|right| right != member.store.data);
        assert!(!served || reason.starts_with("asked for"), "member {id} serves what it was fenced for");
    }

    fn resync(&mut self, id: MemberId) {
        let store = &self.members[&id].store;
        if let Some(leader) = self.leader {
            assert_ne!(leader, id, "a leader never gives its data up");
            assert!(self.synced() >= self.wanted().quorum(), "there is a quorum to copy from");
            // A resync that is tried again has given up its data already.
            if matches!(store.resync, None | Some((ResyncPhase::Done, _))) {
                self.check_source(id, leader);
            }
        } else {
            let is_covered = if store.unusable {
                store.promised.is_some_and(|promised| self.covers(promised))
            } else {
                store.fenced.is_some()
            };
            let has_holder =
                self.members.iter().any(|(other, m)| *other != id && m.store.has_data() && !m.store.unusable);
            assert!(
                is_covered && has_holder,
                "member {id} gives up the only copy of a write:\n{}",
                self.picture()
            );
        }
        if self.is_named(RESYNC, id) {
            self.met_resyncs.extend(self.ensemble.annotation(RESYNC).map(str::to_owned));
        }
        let now = self.now;
        self.member(id.0).store.resync = Some((ResyncPhase::MovingAside, now));
    }

    fn initialize(&mut self, id: MemberId, beside: MemberId) {
        assert_eq!(self.leader, None, "no member begins empty beside a leader");
        let may_return = self.cut_off().into_keys().any(|other| self.wanted().voters.contains(&other));
        assert!(!may_return, "a voter on a lost node could return to a second quorum:\n{}", self.picture());
        let in_dns = self.deleted_by_force.iter().filter(|at| self.now.duration_since(**at).as_secs() < 30);
        assert!(
            in_dns.count() < self.wanted().quorum(),
            "DNS leads clients to a second quorum:\n{}",
            self.picture()
        );
        let kept = &self.members[&beside].store;
        assert!(!kept.no_history && !kept.empty, "the survivor has data");
        assert!(!kept.is_unverified, "the survivor votes");
        let now = self.now;
        let store = &mut self.member(id.0).store;
        if store.unusable || store.no_history && store.copies_since().is_some() {
            return store.set_data_aside("kept", now);
        }
        assert!(store.no_history, "only who lost all data begins empty");
        (store.no_history, store.empty) = (false, true);
        self.skips_epochs = true;
    }
}
