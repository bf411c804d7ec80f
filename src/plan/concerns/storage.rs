//! Keeps disks from filling up: members purge old files, volumes grow, and a leader hands over before its disk is full.
//!
//! Volumes grow without any gate, because a full disk may be the reason why a member is down.

use std::collections::{BTreeMap, BTreeSet};

use zk_crd::{AutoExpandSpec, FileSystemStatus, MemberStatus, Phase, Quantity, VolumesStatus, in_words};
use zk_member_api::DiskState;

use super::gate;
use super::handover::leader_first;
use super::scene::Scene;
use super::turn::Turn;
use crate::membership::MemberId;
use crate::observation::facts::MemberFacts;
use crate::observation::history::Disk;
use crate::observation::observed::{Observed, Volume};
use crate::observation::view::{Seat, Standing};
use crate::step::Step;

/// Seconds between two purges of one member. Files that one purge kept are still needed a moment later.
const PURGE_SECONDS: i64 = 600;
/// Seconds that a volume may take to grow before the status reports it, unless the platform reports a fault earlier.
const SLOW: i64 = 300;
/// Seconds that a file system gets to grow while its pod runs. Most file systems can. A full disk does not wait for that.
const ONLINE: i64 = 120;

/// The steps of every pass, whatever the agenda decides.
pub(crate) fn upkeep(scene: &Scene<'_>) -> Vec<Step> {
    if scene.ensemble.reconciliation_paused() || scene.observed.membership.is_none() {
        return Vec::new();
    }
    let grow = scene.observed.volumes.iter().filter_map(|(id, volume)| expand(scene, *id, volume));
    grow.chain(scene.view.all().filter_map(|seat| purge(scene, seat))).collect()
}

/// The member's row of the last status.
fn row<'a>(scene: &Scene<'a>, id: MemberId) -> Option<&'a MemberStatus> {
    scene.ensemble.status.as_ref()?.members.iter().find(|row| row.id == id.0)
}

fn purge(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<Step> {
    let last = row(scene, seat.id).and_then(|row| row.purged_at.as_ref());
    let due = last.is_none_or(|last| scene.now.duration_since(last.0).as_secs() >= PURGE_SECONDS);
    let reason = "its disk is nearly full".to_owned();
    (seat.is_short_of_disk() && due).then_some(Step::Purge { member: seat.id, reason })
}

/// The number of bytes of a size in the resource.
pub(super) fn bytes(size: &str) -> u64 {
    size.parse::<Quantity>().ok().and_then(|size| u64::try_from(size.bytes()).ok()).unwrap_or(u64::MAX)
}

/// The sizes to which the member's last reading of its disk refers.
pub(crate) fn file_system(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<FileSystemStatus> {
    let volume = scene.observed.volumes.get(&seat.id).filter(|volume| volume.capacity > 0)?;
    let told = seat.facts().and_then(|facts| facts.disk_total_bytes);
    Some(match (row(scene, seat.id).and_then(|row| row.file_system), told) {
        (Some(before), Some(bytes)) if bytes != before.bytes => {
            // A file system grows before its claim shows the new capacity.
            let volume_bytes = if bytes > volume.capacity { volume.requested } else { volume.capacity };
            FileSystemStatus { bytes, volume_bytes }
        }
        (Some(before), _) => before,
        (None, _) => FileSystemStatus { bytes: told.unwrap_or_default(), volume_bytes: volume.capacity },
    })
}

/// The used share of the member's present volume in percent. The last reading may be from before the volume grew.
fn used(scene: &Scene<'_>, id: MemberId) -> Option<u64> {
    let seat = scene.view.all().find(|seat| seat.id == id)?;
    let told = seat.facts().and_then(MemberFacts::disk_used_percent);
    let percent = told.or_else(|| row(scene, id)?.disk.as_ref()?.strip_suffix('%')?.parse().ok())?;
    let (then, now) = (file_system(scene, seat)?.volume_bytes, scene.observed.volumes.get(&id)?.capacity);
    Some(percent.saturating_mul(then.min(now)) / now)
}

/// The size that a volume should have: the size in the resource, or more if the volume may grow automatically and is
/// full.
fn wanted(scene: &Scene<'_>, id: MemberId, volume: &Volume) -> u64 {
    let storage = &scene.ensemble.spec.storage;
    let size = bytes(&storage.size);
    let seconds = scene.observed.history.growing_seconds(id, Disk::Data, scene.now);
    let Some(auto) = &storage.auto_expand else { return volume.request(size, size, seconds) };
    let by_itself = volume.capacity.saturating_add(bytes(&auto.step)).min(bytes(&auto.max));
    let base = volume.request(size, size.max(by_itself), seconds);
    // While a volume grows, its used share does not count.
    let full = |auto: &AutoExpandSpec| {
        let threshold = u64::from(auto.threshold.unsigned_abs());
        !volume.grows() && used(scene, id).is_some_and(|used| used >= threshold)
    };
    if !full(auto) {
        return base;
    }
    volume.requested.saturating_add(bytes(&auto.step)).min(bytes(&auto.max)).max(base)
}

fn expand(scene: &Scene<'_>, id: MemberId, volume: &Volume) -> Option<Step> {
    let bytes = wanted(scene, id, volume);
    let reason = match used(scene, id) {
        _ if bytes < volume.requested => {
            format!("it did not get {}, and the resource asks for less", in_words(volume.requested))
        }
        Some(used) => format!("{used} % of its disk are in use"),
        None => "spec.storage.size grew".to_owned(),
    };
    let due = bytes < volume.requested || bytes > volume.requested && volume.expandable != Some(false);
    due.then_some(Step::Expand { member: id, bytes, reason })
}

/// Members whose volumes should grow, but whose storage class does not allow it.
pub(crate) fn stuck(scene: &Scene<'_>) -> BTreeSet<MemberId> {
    let stuck = |id: MemberId, volume: &Volume| {
        volume.expandable == Some(false) && wanted(scene, id, volume) > volume.requested
    };
    let data = scene.observed.volumes.iter().filter(|(id, volume)| stuck(**id, volume));
    let log = scene.ensemble.spec.storage.log.as_ref().map_or(0, |log| bytes(&log.size));
    // The adapter grows log volumes itself, because they all have the same size.
    let logs = scene.observed.log_volumes.iter();
    let logs = logs.filter(|(_, volume)| volume.expandable == Some(false) && log > volume.requested);
    data.chain(logs).map(|(id, _)| *id).collect()
}

/// The size of the largest of `volumes`, in bytes.
fn largest(volumes: &BTreeMap<MemberId, Volume>) -> u64 {
    volumes.values().map(|volume| volume.capacity).max().unwrap_or_default()
}

/// The sizes of the volumes, if the platform has volumes.
pub(crate) fn sizes(observed: &Observed) -> Option<VolumesStatus> {
    let size =
        |volumes: &BTreeMap<MemberId, Volume>| (!volumes.is_empty()).then(|| in_words(largest(volumes)));
    let sizes = VolumesStatus { data: size(&observed.volumes), log: size(&observed.log_volumes) };
    (sizes != VolumesStatus::default()).then_some(sizes)
}

/// A message about volumes that were asked to grow and have not, or that a new ensemble does not get.
///
/// Once the ensemble has begun, only the bound claims of its members count. A claim also stays unbound because its pod finds no
/// node, and it outlives a scale-up that was undone. No disk is full then.
pub(crate) fn late(scene: &Scene<'_>) -> Option<String> {
    let counts = |id: MemberId, volume: &Volume| {
        scene.observed.membership.is_none() || volume.capacity > 0 && scene.view.seat(id).is_some()
    };
    let all = [
        (Disk::Data, &scene.observed.volumes, "spec.storage.size"),
        (Disk::Log, &scene.observed.log_volumes, "spec.storage.log.size"),
    ];
    all.into_iter().find_map(|(disk, volumes, field)| {
        let late = |(id, volume): &(&MemberId, &Volume)| {
            volume.grows()
                && counts(**id, volume)
                && (volume.fault.is_some()
                    || scene.observed.history.growing_seconds(**id, disk, scene.now) >= SLOW)
        };
        let late: Vec<(&MemberId, &Volume)> = volumes.iter().filter(late).collect();
        let ids = late.iter().map(|(id, _)| **id);
        let (_, first) = late.first()?;
        let why = match (&first.fault, first.awaits_pod) {
            (Some(fault), _) => fault.as_str(),
            (None, Some(_)) => "their file systems grow when their pods restart",
            (None, None) => "see the events of their claims",
        };
        let (pods, size) = (scene.pods(ids), in_words(first.requested));
        let least = match largest(volumes) {
            0 => "any size".to_owned(),
            bytes => in_words(bytes),
        };
        Some(format!("the volumes of {pods} do not get {size}: {why}; {field} may be lowered to {least}"))
    })
}

/// The volumes that the member's reading may be of. It reports the file system with less room, and only the size tells which one that is.
fn measured<'a>(scene: &Scene<'a>, seat: &Seat<'_>) -> Vec<(Disk, &'a Volume)> {
    let size = seat.facts().and_then(|facts| facts.disk_total_bytes).unwrap_or_default();
    let all = [(Disk::Data, &scene.observed.volumes), (Disk::Log, &scene.observed.log_volumes)];
    let mut own: Vec<_> =
        all.into_iter().filter_map(|(disk, all)| Some((disk, all.get(&seat.id)?))).collect();
    // A file system is somewhat smaller than its volume.
    let fitting = own.iter().map(|(_, volume)| volume.capacity).filter(|capacity| *capacity >= size).min();
    own.retain(|(_, volume)| fitting.is_none_or(|capacity| volume.capacity == capacity));
    own
}

/// Whether the volume that the member reports is about to get larger without a user.
pub(crate) fn will_grow(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    let grows = |(disk, volume): (Disk, &Volume)| {
        volume.grows() || disk == Disk::Data && expand(scene, seat.id, volume).is_some()
    };
    measured(scene, seat).into_iter().any(grows)
}

/// Whether the member's data may not fit into a new volume. That has the size in the resource, also if the old one has grown.
pub(crate) fn outgrows_new_volume(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    let is_measured = measured(scene, seat).iter().any(|(disk, _)| *disk == Disk::Data);
    let percent = seat.facts().and_then(MemberFacts::disk_used_percent).unwrap_or_default();
    let capacity = scene.observed.volumes.get(&seat.id).map_or(0, |volume| volume.capacity);
    let most = if is_measured { capacity / 100 * percent } else { capacity };
    most > bytes(&scene.ensemble.spec.storage.size)
}

/// Twice the size of the largest volume of this kind, if one is nearly full and nothing but a larger size helps.
pub(crate) fn needed_size(scene: &Scene<'_>, disk: Disk) -> Option<String> {
    let needs = |seat: &Seat<'_>| {
        let can_grow = |(kind, volume): (Disk, &Volume)| kind == disk && volume.expandable != Some(false);
        seat.is_short_of_disk() && measured(scene, seat).into_iter().any(can_grow) && !will_grow(scene, seat)
    };
    let storage = &scene.ensemble.spec.storage;
    let size = match disk {
        Disk::Data => largest(&scene.observed.volumes).max(bytes(&storage.size)),
        Disk::Log => largest(&scene.observed.log_volumes).max(bytes(&storage.log.as_ref()?.size)),
    };
    scene.view.all().any(needs).then(|| in_words(size.saturating_mul(2)))
}

/// Restarts a member whose file system grows only in a new pod, if no other restart is due or full disks hold it up.
pub(crate) fn restart(scene: &Scene<'_>) -> Turn {
    const WHAT: &str = "to be restarted, so that its file system grows";
    // A full disk may be the reason why the member takes no part.
    let is_out = |seat: &Seat<'_>| {
        let has_no_leader = || scene.observed.history.leaderless_for_long(scene.view, scene.now);
        let stops = scene.view.seats.iter().any(|other| other.standing == Standing::Terminating);
        let is_apart = seat.is_short_of_disk()
            && !seat.outdated
            && !seat.is_fenced_or_resyncing()
            && !scene.view.counted(seat.id);
        is_apart && !stops && (scene.view.leader().is_some() || has_no_leader())
    };
    // A member that an earlier template broke tries the new one first.
    let has_strays = scene.view.has_strays();
    let has_turn = |seat: &&Seat<'_>| {
        scene.rollout.phase == Phase::Complete
            || is_out(seat)
            || scene.rollout.waits_for_disk && seat.is_short_of_disk() && (!seat.outdated || !has_strays)
    };
    let due = |seat: &&Seat<'_>| {
        let is_free = !seat.stops() && seat.loss.is_none() && !seat.is_fenced_or_resyncing();
        let is_full = seat.facts().is_some_and(|facts| facts.disk() == DiskState::Critical);
        let growing = scene.observed.volumes_of(seat.id).filter(|volume| volume.grows());
        // One restart for each request. If it does not help, another one would not either.
        let is_due = growing.filter_map(|volume| volume.awaits_pod).any(|awaits| {
            seat.observed.is_some_and(|member| member.created_at < awaits)
                && (is_full || scene.now.duration_since(awaits).as_secs() >= ONLINE)
        });
        is_free && is_due && gate::keeps_data(scene.view, scene.observed, seat).is_ok()
    };
    let order =
        |seat: &&Seat<'_>| (!is_out(seat), !seat.is_short_of_disk(), seat.leads(), seat.voter, seat.id);
    let due = scene.view.seats.iter().filter(has_turn).filter(due).min_by_key(order);
    let Some((seat, uid)) = due.and_then(|seat| Some((seat, seat.observed?.uid.clone()))) else {
        return Turn::Idle;
    };
    if seat.standing != Standing::Dead && !is_out(seat) {
        if let Err(closed) = gate::in_place(scene.ensemble, scene.view, scene.observed, seat.id, scene.now) {
            return scene.closed(seat.id, WHAT, &closed);
        }
        if seat.leads() && scene.view.membership.voters.len() > 1 {
            return leader_first(scene, seat.id, WHAT, |_| true);
        }
    }
    let reason = "its file system grows in a new pod".to_owned();
    Step::Restart { member: seat.id, uid, successor: None, reason }.into()
}

/// Asks the leader to hand over if its disk is nearly full and another voter has room, so that writes continue.
pub(crate) fn full_leader(scene: &Scene<'_>) -> Turn {
    match scene.view.leader() {
        Some(leader) if leader.disk() == DiskState::Critical && scene.view.membership.voters.len() > 1 => {
            leader_first(scene, leader.my_id, "about to run out of disk", |_| true)
        }
        _ => Turn::Idle,
    }
}
