//! Scaling: changes the membership by one member at a time, through dynamic reconfiguration.
//!
//! New members start and join as observers. Those that are to vote get their vote when they have caught up. The second
//! voter of an ensemble joins in another way: see `pair`. A member leaves the configuration before it is stopped. The
//! highest id leaves first and the leader last, after it has handed over. An even number of voters survives no more
//! failures than one voter fewer. So the step from an odd to an even number waits until all members have settled and
//! the next step is ready too, and the step to the next odd number follows at once.
//!
//! Only one new member starts at a time, because each copies all data. The next one starts when that member has joined.

use std::collections::BTreeSet;

use zk_crd::{MAX_VOTERS, ODD_MESSAGE, Phase};

use super::gate::{self, Closed};
use super::handover::hand_to;
use super::reconfigure::{change_part, reconfigure};
use super::rollout::for_lost;
use super::scene::Scene;
use super::turn::Turn;
use super::{deleted_claims, resync};
use crate::membership::{MemberId, Membership};
use crate::observation::facts::MemberFacts;
use crate::observation::observed::Process;
use crate::observation::view::{Seat, Standing};
use crate::step::{Change, Step};

/// Why an ensemble cannot have the size that the resource asks for. The API server refuses such a size, but an older
/// resource definition may accept it.
pub(crate) fn invalid(scene: &Scene<'_>) -> Option<String> {
    let replicas = scene.ensemble.spec.replicas;
    if replicas % 2 == 0 {
        return Some(format!("spec.replicas is {replicas} and {ODD_MESSAGE}"));
    }
    (!(1..=MAX_VOTERS).contains(&replicas)).then(|| format!("spec.replicas must be from 1 to {MAX_VOTERS}"))
}

/// Whether the members differ from those that the resource asks for.
pub(crate) fn due(scene: &Scene<'_>) -> bool {
    let wanted = Membership::wanted(&scene.ensemble.spec);
    scene.observed.membership.is_some()
        && (!wanted.agrees_with(&scene.view.membership)
            || scene.view.guests.iter().any(|guest| !wanted.contains(guest.id)))
}

/// Whether a voter is to be removed. Only then may scaling ask the leader to hand over.
pub(crate) fn removes_voter(scene: &Scene<'_>) -> bool {
    let wanted = Membership::wanted(&scene.ensemble.spec);
    scene.view.membership.voters.iter().any(|id| !wanted.contains(*id))
}

/// The next step of scaling, while the number of voters is even.
pub(crate) fn half_done(scene: &Scene<'_>) -> Turn {
    if odd(&scene.view.membership) { Turn::Idle } else { decide(scene) }
}

fn odd(members: &Membership) -> bool {
    members.voters.len() % 2 == 1
}

/// The next step towards the members that the resource asks for.
pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    if !due(scene) {
        return Turn::Idle;
    }
    if let Some(why) = invalid(scene) {
        return Turn::Wait(why);
    }
    let wanted = Membership::wanted(&scene.ensemble.spec);
    let rolling = matches!(scene.rollout.phase, Phase::Progressing | Phase::Waiting)
        && scene.view.seats.iter().any(|seat| seat.outdated);
    // The rollout may be waiting for a member that takes no part and is to be removed.
    let idler = |seat: &Seat<'_>| seat.standing != Standing::Joined && !wanted.contains(seat.id);
    // Or for other voters, if the only one has a deleted claim.
    let is_awaited = scene.view.seats.iter().any(idler) || deleted_claims::has_only_voter(scene);
    if rolling && odd(&scene.view.membership) && !is_awaited {
        return Turn::Wait(format!("every member is first brought to revision {}", scene.view.target));
    }
    if odd(&scene.view.membership) && removes_voter(scene) && !deleted_claims::members(scene).is_empty() {
        return Turn::Wait("the members with deleted claims first get new ones".to_owned());
    }
    let Some(leader) = scene.view.leader() else {
        return Turn::Wait("the members cannot be changed: no member that answers leads".to_owned());
    };
    let plan = Scaling { scene, leader, wanted };
    // The configuration comes first. A removed member does no harm while it waits to be stopped.
    match plan.change() {
        Turn::Act(steps) => Turn::Act(steps),
        waits => match plan.clear_away() {
            Turn::Idle => waits,
            turn => turn,
        },
    }
}

struct Scaling<'a> {
    scene: &'a Scene<'a>,
    leader: &'a MemberFacts,
    wanted: Membership,
}

impl Scaling<'_> {
    fn now(&self) -> &Membership {
        &self.scene.view.membership
    }

    fn odd(&self) -> bool {
        odd(self.now())
    }

    /// Changes the configuration, or prepares the members that it will have. It gives votes before it takes others,
    /// because a member that stays may be an observer during a resync.
    fn change(&self) -> Turn {
        if let Some(first) = self.second_voter() {
            return self.pair(first);
        }
        let promoted = self.promote();
        if let Turn::Act(_) = promoted {
            return promoted;
        }
        let leaving: Vec<MemberId> = self.now().ids().filter(|id| !self.wanted.contains(*id)).collect();
        if !leaving.is_empty() {
            return self.leave(&leaving);
        }
        let missing = self.wanted.ids().find(|id| !self.now().contains(*id));
        missing.map_or(promoted, |id| self.join(id))
    }

    /// The first new voter, if the ensemble has only one voter.
    fn second_voter(&self) -> Option<MemberId> {
        let alone = self.now().voters.len() == 1;
        let mut newcomers = self.wanted.voters.iter().filter(|id| !self.now().contains(**id));
        newcomers.next().copied().filter(|_| alone)
    }

    /// Turns one voter into two. Both have to follow the leader at that moment, and observers do not count as
    /// followers. So `first` follows the leader without being a member, and gets its vote when the next member is ready
    /// too.
    fn pair(&self, first: MemberId) -> Turn {
        const WHAT: &str = "for its vote";
        let scene = self.scene;
        let guest = scene.view.guests.iter().find(|guest| guest.id == first);
        let Some((guest, facts)) = guest.and_then(|guest| Some((guest, guest.facts()?))) else {
            return self.join(first);
        };
        let missing = |id: &MemberId| *id != first && !self.now().contains(*id);
        if let Some(next) = self.wanted.ids().find(missing) {
            return self.join(next);
        }
        if let Some(step) = resync::newcomer(guest) {
            return step.into();
        }
        let near = guest.lag.is_some_and(|lag| lag <= scene.ensemble.spec.rollout.max_lag_zxids);
        let follows = facts.synced && facts.leader_id == Some(self.leader.my_id) && near;
        // The guest's template may keep it from reaching the leader.
        let deadline = i64::from(scene.ensemble.spec.rollout.progress_deadline_seconds);
        if guest.is_fenced_or_resyncing() && !(guest.outdated && guest.stuck(deadline)) {
            return scene.closed(first, WHAT, &Closed::Held(first));
        }
        // The rollout restarts members only, so scaling restarts this guest.
        if !follows && let Some(step) = try_again(scene, guest) {
            return step.into();
        }
        if !follows || facts.epoch_files_error.is_some() || resync::suspect(scene, guest) {
            return Turn::Await(format!("{} has yet to catch up before it may vote", scene.pod(first)));
        }
        match gate::whole(scene, |_| false, true).and_then(|()| gate::consistent(scene.found)) {
            Ok(()) => {
                change_part(scene, self.leader, first, true, "it has caught up, and so has the next one")
                    .into()
            }
            Err(closed) => scene.closed(first, WHAT, &closed),
        }
    }

    /// Starts a new member, and makes it an observer when it answers.
    fn join(&self, id: MemberId) -> Turn {
        const WHAT: &str = "to join";
        let scene = self.scene;
        let open = gate::whole(scene, |_| false, false).and_then(|()| gate::consistent(scene.found));
        let Some(guest) = scene.view.guests.iter().find(|guest| guest.id == id) else {
            if let Err(closed) = open {
                return scene.closed(id, WHAT, &closed);
            }
            if let Some(why) = scene.observed.certificate_obstacle(scene.ensemble, id) {
                return Turn::Wait(format!("{} waits for its certificate: {why}", scene.pod(id)));
            }
            let revision = for_lost(scene.ensemble, scene.view, scene.observed, scene.now).1.clone();
            if let Some(refusal) = scene.observed.refusals.get(&revision) {
                return scene.closed(id, WHAT, &Closed::Refused(refusal.clone()));
            }
            return Step::Start { member: id, revision, reason: "the resource asks for it".to_owned() }
                .into();
        };
        if let Some(step) = resync::newcomer(guest) {
            return step.into();
        }
        if guest.facts().is_some() {
            return match open {
                Ok(()) => {
                    change_part(scene, self.leader, id, false, "it gets the data before it gets a vote")
                        .into()
                }
                Err(closed) => scene.closed(id, WHAT, &closed),
            };
        }
        if let Some(step) = try_again(scene, guest) {
            return step.into();
        }

        let cause = match guest.observed.map(|member| &member.process) {
            Some(Process::Failed { detail }) => format!(": it does not run: {detail}"),
            _ if guest.standing == Standing::Silent => String::new(),
            _ => guest.lacks().map(|cause| format!(": {cause}")).unwrap_or_default(),
        };
        Turn::Await(format!("{} was started and has yet to answer{cause}", scene.pod(id)))
    }

    /// Gives votes to the observers that should vote.
    fn promote(&self) -> Turn {
        const WHAT: &str = "for its vote";
        let scene = self.scene;
        let observers: Vec<&Seat<'_>> = scene
            .view
            .seats
            .iter()
            .filter(|seat| !seat.voter && self.wanted.voters.contains(&seat.id))
            .collect();
        let ready = |seat: &&&Seat<'_>| {
            seat.standing == Standing::Joined && scene.settled(seat.id) && !resync::suspect(scene, seat)
        };
        let able: Vec<MemberId> = observers.iter().filter(ready).map(|seat| seat.id).collect();
        let Some(first) = observers.first() else { return Turn::Idle };
        let coming = self.wanted.voters.difference(&self.now().voters).count();
        let needed = coming.min(if self.odd() { 2 } else { 1 });
        let Some(id) = able.first().copied().filter(|_| able.len() >= needed) else {
            let late = observers.iter().find(|seat| !able.contains(&seat.id)).unwrap_or(first);
            return Turn::Await(format!("{late} has yet to catch up before it may vote"));
        };
        let open =
            gate::whole(scene, |other| other == id, self.odd()).and_then(|()| gate::consistent(scene.found));
        match open {
            Ok(()) => change_part(scene, self.leader, id, true, "it has caught up").into(),
            Err(closed) => scene.closed(id, WHAT, &closed),
        }
    }

    /// Removes one of `leaving` from the configuration.
    fn leave(&self, leaving: &[MemberId]) -> Turn {
        const WHAT: &str = "to leave";
        let scene = self.scene;
        // The member that is needed least comes first: members that take no part, then observers, then voters from the
        // highest id, and the leader last.
        let turn = |id: &&MemberId| {
            let voter = self.now().voters.contains(*id);
            let seat = scene.view.seat(**id);
            let joined = seat.is_some_and(|seat| seat.standing == Standing::Joined);
            (**id == self.leader.my_id, joined, voter, std::cmp::Reverse(**id))
        };
        let Some(id) = leaving.iter().min_by_key(turn).copied() else { return Turn::Idle };
        // All members that stay must have joined, so that the last copy of the data cannot leave.
        let rest = self.now().without(id);
        // A single voter cannot give a vote to an observer: see `pair`.
        let alone = rest.voters.len() == 1 && self.now().voters.contains(&id);
        if let Some(observer) = self.wanted.voters.intersection(&rest.observers).next().filter(|_| alone) {
            return Turn::Await(format!("{} has yet to catch up before it may vote", scene.pod(*observer)));
        }
        let open = gate::whole(scene, |other| leaving.contains(&other), self.odd())
            .and_then(|()| gate::quorum_stands(scene, id, rest.quorum()))
            .and_then(|()| gate::consistent(scene.found));
        if let Err(closed) = open {
            return scene.closed(id, WHAT, &closed);
        }
        if id == self.leader.my_id {
            let stays = |seat: &Seat<'_>| self.wanted.contains(seat.id);
            // Of two voters, neither can restart for more room. So a full disk of the other one does not keep the leader.
            let successor = if alone { scene.any_successor(stays) } else { scene.successor(stays) };
            return hand_to(scene, id, WHAT, successor);
        }
        let change = Change::Leave { member: id };
        reconfigure(scene, self.leader, change, "the resource asks for fewer members").into()
    }

    /// Stops a guest that is no longer a member. The highest id comes first, because platforms that number their
    /// members need that order.
    fn clear_away(&self) -> Turn {
        let guests = self.scene.view.guests.iter().filter(|guest| !self.wanted.contains(guest.id));
        let last = guests.filter(|guest| !blocked(guest.id, self.now())).max_by_key(|guest| guest.id);
        let Some(guest) = last else { return Turn::Idle };
        let Some(member) = guest.observed else { return Turn::Idle };
        if let Some(lost) = guest.lost(self.scene.ensemble).filter(|_| guest.stops()) {
            return Turn::Await(lost);
        }
        if guest.standing == Standing::Terminating {
            return Turn::Await(format!("{guest} is stopping"));
        }
        let reason = "it is no longer a member".to_owned();
        Step::Remove { member: guest.id, uid: member.uid.clone(), reason }.into()
    }
}

/// Restarts a guest that has not joined, if its template has changed. A guest has no vote, so no gate applies.
fn try_again(scene: &Scene<'_>, guest: &Seat<'_>) -> Option<Step> {
    let uid = guest.observed?.uid.clone();
    let reason = "it has not joined, and its template has changed".to_owned();
    let due = guest.outdated && !guest.stops() && !scene.observed.refusals.contains_key(&scene.view.target);
    due.then_some(Step::Restart { member: guest.id, uid, successor: None, reason })
}

/// Whether a member of the same kind with a higher id stays.
fn blocked(id: MemberId, members: &Membership) -> bool {
    members.ids().any(|other| other > id && other.ordinal().1 == id.ordinal().1)
}

/// The guests that should exist: new members from their first step on, and removed members until they are stopped.
pub(crate) fn guests(scene: &Scene<'_>, steps: &[Step]) -> BTreeSet<MemberId> {
    let wanted = Membership::wanted(&scene.ensemble.spec);
    let members = &scene.view.membership;
    let removed = |id| steps.iter().any(|step| matches!(step, Step::Remove { member, .. } if *member == id));
    let stays = |guest: &&Seat<'_>| {
        let stopping = guest.stops() || removed(guest.id);
        wanted.contains(guest.id) || !stopping || blocked(guest.id, members)
    };
    let there = scene.view.guests.iter().filter(stays).map(|guest| guest.id);
    let started = steps.iter().filter_map(|step| match step {
        Step::Start { member, .. } if !members.contains(*member) => Some(*member),
        _ => None,
    });
    there.chain(started).chain(refused_newcomer(scene, &wanted)).collect()
}

/// The next new member, if it was started and the platform refuses it. An adapter tries only the members that should exist.
/// Without this one, the refusal would expire and come back every few seconds.
fn refused_newcomer(scene: &Scene<'_>, wanted: &Membership) -> Option<MemberId> {
    let revision = for_lost(scene.ensemble, scene.view, scene.observed, scene.now).1;
    let refused = scene.observed.refusals.get(revision)?.member;
    wanted.ids().find(|id| scene.view.all().all(|seat| seat.id != *id)).filter(|next| *next == refused)
}
