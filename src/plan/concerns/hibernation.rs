//! Stops all members while `spec.hibernate` is true: after the last copy of the backup agent, the observers, then the
//! followers, and then the leader.
//!
//! The platform removes the voters from the highest id down. So the first voter takes the lead before the others stop.

use super::handover::{Handover, hand_over};
use super::scene::Scene;
use super::turn::Turn;
use crate::observation::view::{Seat, Standing};
use crate::template::objects::{Awake, Component};

pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    progress(scene).1
}

/// The members that may still run.
pub(crate) fn awake(scene: &Scene<'_>) -> Awake {
    progress(scene).0
}

fn progress(scene: &Scene<'_>) -> (Awake, Turn) {
    if !scene.observed.hibernates(scene.ensemble) {
        return (Awake::All, Turn::Idle);
    }
    let first = Component::Voter.first_id(scene.ensemble.spec.id_offset());
    let runs = |seat: &&Seat<'_>| seat.observed.is_some() && seat.standing != Standing::Lost;
    let running: Vec<&Seat<'_>> = scene.view.all().filter(runs).collect();
    let waits = |awake, what: &str| (awake, Turn::Await(what.to_owned()));
    if running.is_empty() {
        return (Awake::None, Turn::Idle);
    }
    if scene.observed.agent_runs {
        return waits(Awake::All, "the backup agent makes its last copy");
    }
    if running.iter().any(|seat| Component::of(seat.id) == Component::Observer) {
        return waits(Awake::Voters, "the observers stop");
    }
    if running.iter().all(|seat| seat.id == first) {
        return waits(Awake::None, "the last member stops");
    }
    let leader = scene.view.leader().map(|leader| leader.my_id);
    if let Some(leader) = leader.filter(|_| scene.successor(|seat| seat.id == first).is_some()) {
        match hand_over(scene.ensemble, leader, first, "it stops last for the hibernation", scene.now) {
            Handover::Ask(step) => return (Awake::Voters, step.into()),
            Handover::Asked => return waits(Awake::Voters, "the leader hands over to the first voter"),
            Handover::Vain => {}
        }
    }
    waits(Awake::First, "the followers stop")
}
