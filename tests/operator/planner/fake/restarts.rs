//! Restarts a member of the fake ensemble, and holds the restart to the promises of `docs/internals/operator.md`. The mutants in
//! `rollout_mutants` show that these checks can fail.

use zk_crd::{FENCE, LEAD, MOVE, RESYNC};
use zk_plan::{MemberId, Membership, Revision};

use super::{Fake, FakeMember, OVERDUE_TICKS, State};

/// Requests to hand over that a leader may ignore before it is restarted as the leader.
const HANDOVERS: u32 = 3;

impl Fake {
    /// Restarts a member and checks the promises against the truth.
    pub(super) fn restart(&mut self, id: MemberId, uid: &str, successor: Option<MemberId>) {
        let membership = self.wanted();
        let (quorum, before) = (membership.quorum(), self.sound());
        let target = self.target.clone();
        let member = self.members.get(&id).expect("only a member that exists is restarted").clone();
        assert_eq!(member.uid.to_string(), uid, "a step names the instance that it is for");
        let grows = self.volumes.get(&id).is_some_and(|volume| volume.awaits_pod.is_some());
        assert!(member.revision != target || grows, "only an outdated member is restarted");
        self.check_keeps_data(id);
        if member.is_tolerated() {
            self.member(id.0).state = State::Terminating(OVERDUE_TICKS);
            return;
        }
        assert!(!matches!(member.state, State::Terminating(_)), "a stopping member is left alone");
        let told = member.store.fenced.is_some() && member.state == State::Looking && member.unreachable == 0;
        assert!(!told, "a fenced member is left alone");
        assert!(
            !self.ensemble.spec.rollout.paused || grows || !membership.contains(id),
            "no member is restarted while the rollout is paused"
        );
        let dead = matches!(member.state, State::Dead(_));
        assert!(dead || self.refuses(&target, true).is_none(), "no member stops for a pod that is refused");
        self.check_unproven(id, &target);
        if self.leader == Some(id) {
            self.check_leader_last(id);
            assert_eq!(
                successor.is_some(),
                membership.voters.len() > 1,
                "the leader has someone to hand over to"
            );
            let ineffective = self.clock.handovers(id) >= HANDOVERS;
            assert!(ineffective || successor.is_none(), "a leader hands over before it is restarted");
        }
        if self.leader.is_none() && membership.contains(id) {
            self.check_outage(id);
        }
        if dead {
            self.create(id, target);
            return;
        }
        let gets_room = grows && member.store.disk_low;
        if !membership.contains(id)
            || gets_room && member.state == State::Looking && member.revision == target
        {
            // It is no member, or it takes no part already and keeps its template.
            self.stop(id);
            return;
        }
        if self.leader.is_some() {
            self.check_health(
                id,
                gets_room || member.state != State::Synced || !membership.voters.contains(&id),
            );
        }
        if member.state == State::Synced {
            assert!(!self.is_tied(id), "no member stops that could not start again");
            self.take_down(id);
        }
        self.stop(id);
        self.check_quorum(before, quorum);
        if self.leader.is_some() {
            self.check_settled(id);
        }
        if self.leader == Some(id) {
            match successor.filter(|_| self.synced() >= quorum) {
                Some(next) => self.lead(next),
                None => self.lose_leader(),
            }
        }
    }

    /// Whether `member` cannot use its data, and waits for a resync of `id` that has lasted for `progressDeadlineSeconds`. Both
    /// are down already, and only another template may let that resync end.
    fn waits_for_stuck_copy(&self, member: &FakeMember, id: MemberId) -> bool {
        let deadline = i64::from(self.ensemble.spec.rollout.progress_deadline_seconds);
        let copies_since = self.members.get(&id).and_then(|member| member.store.copies_since());
        let stuck = copies_since.is_some_and(|since| self.now.duration_since(since).as_secs() >= deadline);
        stuck && member.state == State::Looking && member.store.unusable && member.unreachable == 0
    }

    /// While a leader exists, no step gives a second member an unproven template, with which no member ever joined. Non-members
    /// do not count. If the cluster refuses a member at the proven template, there is no other.
    pub(super) fn check_unproven(&self, id: MemberId, revision: &Revision) {
        let members = self.wanted();
        let unproven = |revision: &Revision| usize::from(!self.joined.contains(revision));
        let counts = |(other, member): (&MemberId, &FakeMember)| match member.state {
            _ if !members.contains(*other) => 0,
            // It comes back at whatever template there is by then.
            State::Terminating(_) if member.node_lost => 0,
            // It runs nowhere.
            _ if member.store.stranded => 0,
            _ if *other != id && self.waits_for_stuck_copy(member, id) => 0,
            State::Terminating(_) => unproven(&self.target),
            // It is down already, and the operator cannot tell its template from an unproven one.
            State::Dead(_) | State::Booting(_) | State::Looking
                if *other == id && !self.clock.has_shown(&member.revision) =>
            {
                1
            }
            _ => unproven(&member.revision),
        };
        let before: usize = self.members.iter().map(counts).sum();
        let own = if members.contains(id) { unproven(revision) } else { 0 };
        let after = before - self.members.get(&id).map_or(0, |member| counts((&id, member))) + own;
        let refuses_member =
            |old| self.known_refusals.get(old).is_some_and(|(it, _)| members.contains(it.member));
        assert!(
            self.leader.is_none() || after <= before.max(1) || self.joined.iter().any(refuses_member),
            "member {id} is given revision {revision}, and {after} members now run a template with which no member joined:\n{}",
            self.picture()
        );
    }

    /// Without a leader, a member restarts only after a long outage. A dead member need not wait if the template is proven, or
    /// if it is killed for lack of memory again and again.
    fn check_outage(&self, id: MemberId) {
        let member = &self.members[&id];
        let starves = member.oom_killed_at.is_some() && member.restarts > 1;
        let urgent =
            matches!(member.state, State::Dead(_)) && (starves || self.joined.contains(&self.target));
        assert!(
            urgent || self.clock.long_outage(),
            "member {id} is restarted after only {} s without a leader:\n{}",
            self.clock.outage_seconds(),
            self.picture()
        );
        let stops = |(other, member): (&MemberId, &FakeMember)| {
            self.wanted().contains(*other)
                && matches!(member.state, State::Terminating(_))
                && !member.node_lost
        };
        let is_dead = matches!(member.state, State::Dead(_));
        assert!(
            is_dead || !self.members.iter().any(stops),
            "members restart one by one:\n{}",
            self.picture()
        );
    }

    /// Before a live member restarts, each member with the new template has settled, and so has a quorum of the other voters.
    fn check_settled(&self, id: MemberId) {
        let (members, seconds) = (self.wanted(), self.ensemble.spec.rollout.settle_seconds.into());
        let others = self.members.iter().filter(|(other, _)| **other != id && members.contains(**other));
        for (other, member) in others.filter(|(_, member)| member.revision == self.target) {
            // A member that never worked with its template has nothing to lose, and can prove the one that the copy needs.
            let mut copies = members
                .ids()
                .filter(|copy| *copy == id || !self.clock.has_shown(&self.members[&id].revision));
            let down = member.node_lost
                || member.store.stranded
                || copies.any(|copy| self.waits_for_stuck_copy(member, copy));
            assert!(
                down || self.clock.served(*other, seconds),
                "member {id} is restarted before member {other} has settled with the new template:\n{}",
                self.picture()
            );
        }
        let settled = |other: &&MemberId| **other != id && self.clock.settled(**other, seconds);
        let left = members.voters.iter().filter(settled).count();
        assert!(
            left >= members.quorum() || members.voters.iter().eq([&id]),
            "member {id} is restarted while only {left} other voters have settled:\n{}",
            self.picture()
        );
    }

    /// Whether anything but a rollout can be the cause of a handover from `id` to `successor`.
    pub(super) fn has_other_cause(&self, id: MemberId, successor: MemberId) -> bool {
        let leader = &self.members[&id];
        let is_asked = self.is_named(LEAD, successor)
            || [FENCE, RESYNC, MOVE].iter().any(|request| self.is_named(request, id));
        let needs_room = leader.store.disk_low
            || leader.store.disk_critical
            || [&self.volumes, &self.log_volumes]
                .iter()
                .any(|all| all.get(&id).is_some_and(|volume| volume.awaits_pod.is_some()));
        let needs_repair = !leader.faults.is_empty()
            || self
                .members
                .values()
                .any(|other| other.epoch_files_error.is_some() || other.store.data != leader.store.data);
        let leaves = leader.node_problem.is_some()
            || self.has_other_class(id)
            || self.has_deleted_claim(id)
            || self.ensemble.spec.hibernate && successor.ordinal().0 == 0
            || !Membership::wanted(&self.ensemble.spec).voters.contains(&id)
            || self.wanted().voters.len().is_multiple_of(2);
        is_asked || needs_room || needs_repair || leaves
    }

    /// The follower with the longest log has the least to catch up on.
    pub(super) fn check_successor(&self, id: MemberId, successor: MemberId) {
        let lag = self.members[&successor].lag;
        let is_better = |other: &MemberId| {
            let heard = self.members.get(other).filter(|it| it.unreachable == 0 && it.lie.is_none());
            *other != id && heard.is_some_and(|it| it.state == State::Synced && it.lag < lag)
        };
        assert!(
            !self.wanted().voters.iter().any(is_better),
            "the successor has the longest log:\n{}",
            self.picture()
        );
    }

    pub(super) fn check_leader_last(&self, id: MemberId) {
        let target = self.target.clone();
        let members = self.wanted();
        let others = self.members.iter().filter(|(other, _)| **other != id && members.contains(**other));
        let due = |m: &FakeMember| m.revision != target && !m.node_lost && !m.store.stranded;
        let outdated: Vec<_> = others.filter(|(_, m)| due(m)).map(|(id, _)| id.0).collect();
        assert!(
            outdated.is_empty(),
            "the leader goes last, and {outdated:?} are still to go:\n{}",
            self.picture()
        );
    }

    /// No live member is restarted while those that stay differ, or the quorum among them rests on a full disk. A member
    /// `is_exempt` from that if it gains space on its own full disk, or if it adds nothing to the quorum.
    fn check_health(&self, id: MemberId, is_exempt: bool) {
        let members = self.wanted();
        let heard = |m: &&FakeMember| {
            let sound = m.unreachable == 0 && m.lag == 0 && m.epoch_files_error.is_none();
            m.state == State::Synced && m.lie.is_none() && sound
        };
        let all = self.members.iter().filter(|(id, _)| members.contains(**id));
        let all: Vec<&FakeMember> = all.map(|(_, member)| member).filter(heard).collect();
        let same = |key: fn(&FakeMember) -> u64| all.windows(2).all(|pair| key(pair[0]) == key(pair[1]));
        assert!(same(|m| m.store.data), "member {id} is restarted while members hold different data");
        assert!(
            same(|m| m.config_version.unsigned_abs()),
            "member {id} is restarted while configuration versions differ"
        );
        let mut others =
            members.voters.iter().filter(|other| **other != id).filter_map(|id| self.members.get(id));
        assert!(
            is_exempt || !others.any(|m| heard(&m) && m.store.disk_low),
            "member {id} is restarted while the quorum rests on a disk that is nearly full:\n{}",
            self.picture()
        );
    }
}
