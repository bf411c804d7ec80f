//! Repairs a member whose files are faulty.
//!
//! A member that cannot use its data waits, and a resync gives it the leader's. A member that works has the right state
//! in memory, because memory only ever follows the disk (invariant 3), but its next start would read the faulty files.
//! In a new epoch every voter writes both epoch files durably before it takes part. So a change of leader repairs the
//! epoch files of a voter. A resync repairs them if that does not help, and it repairs faulty logs and snapshots.

use super::handover::{Handover, hand_over};
use super::scene::Scene;
use super::turn::Turn;
use super::{gate, resync};
use crate::observation::facts::MemberFacts;
use crate::observation::history::Trouble;
use crate::observation::view::Seat;

/// Seconds for which the member's own check must have reported a fault. That is at least two checks, because the member
/// checks its files every minute.
const TWO_CHECKS: i64 = 150;

/// Handles the first member that has had such trouble for some time.
pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    let mut seats: Vec<&Seat<'_>> =
        scene.view.seats.iter().filter(|seat| !seat.is_fenced_or_resyncing()).collect();
    // A member that needs another template first may wait for a restart, which in turn waits for the others. So it
    // comes last.
    seats.sort_by_key(|seat| {
        (!resync::keeps_its_vote(scene, seat), seat.unusable() && scene.view.stray(seat))
    });
    for seat in seats {
        if seat.unusable() {
            match scene.confirmed(seat.id, Trouble::Unusable) {
                true => return resync::automatic(scene, seat.id),
                false => continue,
            }
        }
        if scene.confirmed(seat.id, Trouble::EpochFiles) {
            return epoch_files(scene, seat);
        }
        if scene.observed.history.confirmed(seat.id, Trouble::SelfCheck, TWO_CHECKS, scene.now) {
            return resync::automatic(scene, seat.id);
        }
    }
    Turn::Idle
}

fn epoch_files(scene: &Scene<'_>, seat: &Seat<'_>) -> Turn {
    const WHAT: &str = "to write its epoch files again";
    let id = seat.id;
    let Some(leader) = scene.view.leader() else {
        return scene.closed(id, WHAT, &gate::Closed::NoLeader);
    };
    let since = scene.observed.history.trouble_epoch(id, Trouble::EpochFiles);
    // Its files are all that keeps it from joining, and a new epoch writes them.
    let repairable = |seat: &Seat<'_>| {
        let follows = |facts: &MemberFacts| facts.synced && facts.current_epoch == leader.current_epoch;
        seat.voter && seat.facts().is_some_and(|facts| follows(facts) && facts.epoch_trouble().is_some())
    };
    if !repairable(seat) || since != Some(leader.current_epoch) {
        return resync::automatic(scene, id);
    }
    if let Err(closed) = gate::whole(scene, |other| scene.view.seat(other).is_some_and(repairable), true) {
        return scene.closed(id, WHAT, &closed);
    }
    let fits = |other: &&Seat<'_>| {
        let roomy = other.facts().is_some_and(|facts| !facts.disk_pressure());
        repairable(other) && other.id != leader.my_id && roomy && !scene.found.divergent.contains(&other.id)
    };
    let repairable_follower = || scene.view.seats.iter().find(fits).map(|other| other.id);
    let Some(successor) = scene.successor(|_| true).or_else(repairable_follower) else {
        return scene.wait(id, WHAT, "that needs a new leader, and no other voter is ready to take over");
    };
    let reason = format!("in a new epoch {} writes its epoch files again", scene.pod(id));
    match hand_over(scene.ensemble, leader.my_id, successor, &reason, scene.now) {
        Handover::Ask(step) => step.into(),
        Handover::Asked => Turn::Await(format!("{} hands over: {reason}", scene.pod(leader.my_id))),
        Handover::Vain => resync::automatic(scene, id),
    }
}
