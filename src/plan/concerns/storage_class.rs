//! Moves the members to volumes of a new storage class, one at a time and the leader last.
//!
//! Only a change of the spec starts that. Users may have given members claims of another class on purpose.

use std::collections::BTreeMap;

use zk_crd::StorageClassesStatus;

use super::relocation::{self, Purpose};
use super::scene::Scene;
use super::turn::Turn;
use crate::membership::MemberId;
use crate::observation::observed::Volume;
use crate::observation::view::Seat;

pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    relocation::in_turn(scene, outdated(scene), Purpose::Class)
}

fn wanted(scene: &Scene<'_>) -> (Option<String>, Option<String>) {
    let storage = &scene.ensemble.spec.storage;
    (storage.storage_class_name.clone(), storage.log.as_ref().and_then(|log| log.storage_class_name.clone()))
}

fn is_changing(scene: &Scene<'_>) -> bool {
    let (data, log) = wanted(scene);
    let before = scene.ensemble.status.as_ref().and_then(|status| status.storage_classes.as_ref());
    before.is_some_and(|before| before.changing || before.data != data || before.log != log)
}

/// The members that have yet to move. The operator cannot read which class is the default, so only a named one counts.
pub(crate) fn outdated<'a>(scene: &Scene<'a>) -> Vec<&'a Seat<'a>> {
    if !is_changing(scene) {
        return Vec::new();
    }
    let (data, log) = wanted(scene);
    let differs = |volumes: &BTreeMap<MemberId, Volume>, class: &Option<String>, id| {
        class.is_some() && volumes.get(&id).is_some_and(|volume| volume.class != *class)
    };
    let is_due = |seat: &&Seat<'_>| {
        differs(&scene.observed.volumes, &data, seat.id)
            || differs(&scene.observed.log_volumes, &log, seat.id)
    };
    scene.view.seats.iter().filter(is_due).collect()
}

/// The hint for the next pass. None on a platform without volumes.
pub(crate) fn remember(scene: &Scene<'_>) -> Option<StorageClassesStatus> {
    // A claim of a class that gives no volume has to go, also if the spec no longer names a class.
    let is_unbound = scene
        .observed
        .volumes
        .values()
        .chain(scene.observed.log_volumes.values())
        .any(|volume| volume.capacity == 0);
    let ((data, log), changing) =
        (wanted(scene), !outdated(scene).is_empty() || is_unbound && is_changing(scene));
    let had = scene.ensemble.status.as_ref().is_some_and(|status| status.storage_classes.is_some());
    (had || !scene.observed.volumes.is_empty()).then_some(StorageClassesStatus { data, log, changing })
}
