//! Keeps disks from filling up: volumes grow, and a leader with a full disk hands over. Members purge old files by themselves.
//!
//! Volumes grow without a gate, because a full disk may be the reason why a member is down.
//!
//! A member's *reading* is what it reports about the size and use of its disk. It is *short of disk* if that disk is full or
//! nearly so. A volume *grows* while it has fewer bytes than its PVC requests. The platform is Kubernetes here, because local
//! processes have no volumes.

use std::collections::{BTreeMap, BTreeSet};

use zk_crd::{FileSystemStatus, Phase, Quantity, VolumesStatus, in_words};
use zk_member_api::DiskState;

use super::context::ReconcileContext;
use super::gate;
use super::handover::hand_over_first;
use super::outcome::ReconcileOutcome;
use crate::membership::MemberId;
use crate::observation::history::Disk;
use crate::observation::observed::{Observed, Volume};
use crate::observation::server_status::ServerStatus;
use crate::observation::view::{MemberHealth, MemberView};
use crate::step::Step;

/// Seconds that a volume may take to grow before the status reports it, unless the platform reports a fault earlier.
const SLOW_GROWTH_SECONDS: i64 = 300;
/// Seconds that a file system gets to grow while its pod runs. Most file systems can. A full disk does not wait for that.
const ONLINE_GROWTH_SECONDS: i64 = 120;

/// The steps that grow volumes, whichever sub-reconciler acts. There are none while the ensemble is paused,
/// or before it has begun.
pub(crate) fn maintenance(context: &ReconcileContext<'_>) -> Vec<Step> {
    if context.ensemble.reconciliation_paused() || context.observed.membership.is_none() {
        return Vec::new();
    }
    context.observed.volumes.iter().filter_map(|(id, volume)| expand(context, *id, volume)).collect()
}

/// The number of bytes of a size in the resource. The API server has checked its form, so only a size beyond `u64` gives
/// `u64::MAX`.
pub(super) fn bytes(size: &str) -> u64 {
    size.parse::<Quantity>().ok().and_then(|size| u64::try_from(size.bytes()).ok()).unwrap_or(u64::MAX)
}

/// The size of the member's file system, and the size that its volume had when the file system got that size. The status keeps
/// both, so that a reading from before a growth can be told from a later one.
pub(crate) fn file_system(
    context: &ReconcileContext<'_>,
    member: &MemberView<'_>,
) -> Option<FileSystemStatus> {
    let volume = context.observed.volumes.get(&member.id).filter(|volume| volume.capacity > 0)?;
    let told = member.server_status().map(|status| status.disk_total_bytes);
    Some(match (context.ensemble.memory.member(member.id).file_system, told) {
        (Some(before), Some(bytes)) if bytes != before.bytes => {
            // A file system grows before its PVC shows the new capacity.
            let volume_bytes = if bytes > volume.capacity { volume.requested } else { volume.capacity };
            FileSystemStatus { bytes, volume_bytes }
        }
        (Some(before), _) => before,
        (None, _) => FileSystemStatus { bytes: told.unwrap_or_default(), volume_bytes: volume.capacity },
    })
}

/// The used share of the member's present volume in percent.
fn used_percent(context: &ReconcileContext<'_>, id: MemberId) -> Option<u64> {
    let member = context.view.member_or_non_member(id)?;
    let reported = member.server_status().and_then(ServerStatus::disk_used_percent);
    let percent = reported.or(context.ensemble.memory.member(id).disk_percent)?;

    // The last reading may be from before the volume grew: 90 % of 10 GiB are 45 % of 20 GiB.
    let bytes_at_reading = file_system(context, member)?.volume_bytes;
    let bytes_now = context.observed.volumes.get(&id)?.capacity;
    Some(percent.saturating_mul(bytes_at_reading.min(bytes_now)) / bytes_now)
}

/// The size that a volume should have: the size in the resource, or one `step` more than its request, up to `max`, if it may grow
/// automatically and its use has reached the threshold.
fn wanted(context: &ReconcileContext<'_>, id: MemberId, volume: &Volume) -> u64 {
    let storage = &context.ensemble.spec.storage;
    let size = bytes(&storage.size);
    let seconds = context.observed.history.growing_seconds(id, Disk::Data, context.now);
    // `request` gives the larger of `size` and the present request. But if the present one exceeds the second argument and stays
    // unfulfilled for a minute, it is lowered, so that a user can take back a size that the platform cannot give.
    let Some(auto) = &storage.auto_expand else { return volume.request(size, size, seconds) };

    let step = bytes(&auto.step);
    let max = bytes(&auto.max);
    let next_automatic_size = volume.capacity.saturating_add(step).min(max);
    let request = volume.request(size, size.max(next_automatic_size), seconds);

    // While a volume grows, its used share does not count: it would stay high, and each reconcile would add another step.
    let threshold = u64::from(auto.threshold.unsigned_abs());
    let is_full = !volume.grows() && used_percent(context, id).is_some_and(|used| used >= threshold);
    if !is_full {
        return request;
    }
    volume.requested.saturating_add(step).min(max).max(request)
}

/// The step that changes the request of a volume. It lowers a request that the platform has not fulfilled.
fn expand(context: &ReconcileContext<'_>, id: MemberId, volume: &Volume) -> Option<Step> {
    let bytes = wanted(context, id, volume);
    if bytes < volume.requested {
        let reason = format!("it did not get {}, and the resource asks for less", in_words(volume.requested));
        return Some(Step::Expand { member: id, bytes, reason });
    }
    if bytes == volume.requested || volume.expandable == Some(false) {
        return None;
    }

    let reason = match used_percent(context, id) {
        Some(used) => format!("{used} % of its disk are in use"),
        None => "spec.storage.size grew".to_owned(),
    };
    Some(Step::Expand { member: id, bytes, reason })
}

/// Members whose volumes should grow, but whose storage class does not allow it.
pub(crate) fn stuck(context: &ReconcileContext<'_>) -> BTreeSet<MemberId> {
    let stuck = |id: MemberId, volume: &Volume| {
        volume.expandable == Some(false) && wanted(context, id, volume) > volume.requested
    };
    let data = context.observed.volumes.iter().filter(|(id, volume)| stuck(**id, volume));
    let log = context.ensemble.spec.storage.log.as_ref().map_or(0, |log| bytes(&log.size));
    // The adapter, which carries out the plan, grows log volumes without a step, because they all have the same size.
    let logs = context.observed.log_volumes.iter();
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
pub(crate) fn late(context: &ReconcileContext<'_>) -> Option<String> {
    late_volumes(context, Disk::Data).or_else(|| late_volumes(context, Disk::Log))
}

fn late_volumes(context: &ReconcileContext<'_>, disk: Disk) -> Option<String> {
    let (volumes, field) = match disk {
        Disk::Data => (&context.observed.volumes, "spec.storage.size"),
        Disk::Log => (&context.observed.log_volumes, "spec.storage.log.size"),
    };
    let late: Vec<MemberId> = volumes
        .iter()
        .filter(|(id, volume)| is_late(context, **id, disk, volume))
        .map(|(id, _)| *id)
        .collect();
    let first = volumes.get(late.first()?)?;

    let why = match (&first.fault, first.awaits_pod) {
        (Some(fault), _) => fault.as_str(),
        (None, Some(_)) => "their file systems grow when their pods restart",
        (None, None) => "see the events of their PVCs",
    };
    let pods = context.pods(late);
    let size = in_words(first.requested);
    let least = match largest(volumes) {
        0 => "any size".to_owned(),
        bytes => in_words(bytes),
    };
    Some(format!("the volumes of {pods} do not get {size}: {why}; {field} may be lowered to {least}"))
}

fn is_late(context: &ReconcileContext<'_>, id: MemberId, disk: Disk, volume: &Volume) -> bool {
    // Once the ensemble has begun, only the bound PVCs of its members count. A PVC also stays unbound because its pod finds no
    // node, and it outlives a scale-up that was undone. Neither case is about a full disk. An unbound PVC has the capacity 0.
    let is_in_use = volume.capacity > 0 && context.view.member(id).is_some();
    if context.observed.membership.is_some() && !is_in_use {
        return false;
    }

    let is_slow = context.observed.history.growing_seconds(id, disk, context.now) >= SLOW_GROWTH_SECONDS;
    volume.grows() && (volume.fault.is_some() || is_slow)
}

/// The volumes that the member's reading may be of. It reports the file system with less free space, and only the size tells
/// which one that is. Both volumes remain if they have the same size, or if neither is large enough. Without a reading, the
/// smaller one counts.
fn measured<'a>(context: &ReconcileContext<'a>, member: &MemberView<'_>) -> Vec<(Disk, &'a Volume)> {
    let size = member.server_status().map(|status| status.disk_total_bytes).unwrap_or_default();
    let all = [(Disk::Data, &context.observed.volumes), (Disk::Log, &context.observed.log_volumes)];
    let mut own: Vec<_> =
        all.into_iter().filter_map(|(disk, all)| Some((disk, all.get(&member.id)?))).collect();
    // A file system is somewhat smaller than its volume.
    let fitting = own.iter().map(|(_, volume)| volume.capacity).filter(|capacity| *capacity >= size).min();
    own.retain(|(_, volume)| fitting.is_none_or(|capacity| volume.capacity == capacity));
    own
}

/// Whether a volume that the member may report was asked to grow, or will be without a user. Whether that succeeds is for `late`
/// to say.
pub(crate) fn will_grow(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let grows = |(disk, volume): (Disk, &Volume)| {
        volume.grows() || disk == Disk::Data && expand(context, member.id, volume).is_some()
    };
    measured(context, member).into_iter().any(grows)
}

/// Whether the member's data may not fit into a new volume. That has the size in the resource, also if the old one has grown. A
/// missing reading counts as 0 %, so the result is reliable only for a member that answers.
pub(crate) fn outgrows_new_volume(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let is_measured = measured(context, member).iter().any(|(disk, _)| *disk == Disk::Data);
    let percent = member.server_status().and_then(ServerStatus::disk_used_percent).unwrap_or_default();
    let capacity = context.observed.volumes.get(&member.id).map_or(0, |volume| volume.capacity);
    // If the reading is of the log volume, it says nothing about the data, which may fill its whole volume.
    let most = if is_measured { capacity / 100 * percent } else { capacity };
    most > bytes(&context.ensemble.spec.storage.size)
}

/// Twice the size of the largest volume of this kind, or of the size in the resource if that is larger. It is only advice for the
/// user. None unless such a volume is nearly full, may be able to grow, and will not by itself.
pub(crate) fn needed_size(context: &ReconcileContext<'_>, disk: Disk) -> Option<String> {
    let needs = |member: &MemberView<'_>| {
        let can_grow = |(kind, volume): (Disk, &Volume)| kind == disk && volume.expandable != Some(false);
        member.is_short_of_disk()
            && measured(context, member).into_iter().any(can_grow)
            && !will_grow(context, member)
    };
    let storage = &context.ensemble.spec.storage;
    let size = match disk {
        Disk::Data => largest(&context.observed.volumes).max(bytes(&storage.size)),
        Disk::Log => largest(&context.observed.log_volumes).max(bytes(&storage.log.as_ref()?.size)),
    };
    context.view.all().any(needs).then(|| in_words(size.saturating_mul(2)))
}

/// Restarts a member whose file system grows only in a new pod, if `rollout_allows` it.
pub(crate) fn restart(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    const WHAT: &str = "to be restarted, so that its file system grows";
    let ReconcileContext { ensemble, view, observed, now, .. } = *context;

    // Members that their disks keep out come first, then the others that are short of disk. Among equals, observers come before
    // voters, because no quorum needs them, and the leader is last.
    let members = view.members.iter();
    let next = members
        .filter(|member| rollout_allows(context, member) && needs_new_pod(context, member))
        .min_by_key(|member| {
            (
                !is_kept_out_by_disk(context, member),
                !member.is_short_of_disk(),
                member.leads(),
                member.voter,
                member.id,
            )
        });
    let Some(member) = next else { return ReconcileOutcome::Idle };
    let Some(pod) = member.observed else { return ReconcileOutcome::Idle };

    // A member whose process does not run, or that its disk keeps out, takes no part, and so needs no gate.
    let is_down = member.health == MemberHealth::Dead || is_kept_out_by_disk(context, member);
    if !is_down {
        if let Err(closed) = gate::may_restart_in_place(ensemble, view, observed, member.id, now) {
            return context.closed(member.id, WHAT, &closed);
        }
        if member.leads() && view.membership.voters.len() > 1 {
            // Any healthy voter with free space may succeed it.
            return hand_over_first(context, member.id, WHAT, |_| true);
        }
    }

    let reason = "its file system grows in a new pod".to_owned();
    Step::Restart { member: member.id, uid: pod.uid.clone(), successor: None, reason }.into()
}

/// Whether the member may restart for its disk in the present state of the rollout. One that its disk keeps out always may: it
/// takes no part, and the rollout may be waiting for it.
fn rollout_allows(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    if context.rollout.phase == Phase::Complete || is_kept_out_by_disk(context, member) {
        return true;
    }

    // An unfinished rollout orders the restarts itself, unless only a nearly full disk holds it up (`waits_for_disk`). The
    // restart would give an outdated member the new template. An orphan tries that first, so that a second bad template breaks no
    // further member.
    let would_precede_orphan = member.outdated && context.view.has_orphans();
    context.rollout.waits_for_disk && member.is_short_of_disk() && !would_precede_orphan
}

/// Whether a full disk may be the reason why the member takes no part, and no member is stopping.
fn is_kept_out_by_disk(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let view = context.view;
    // An old template, a fence or a resync can keep a member out too. A member that the leader has `counted` as synced takes
    // part.
    let has_other_cause = member.outdated || member.is_fenced_or_resyncing();
    if !member.is_short_of_disk() || has_other_cause || view.counted(member.id) {
        return false;
    }
    if view.members.iter().any(|other| other.health == MemberHealth::Terminating) {
        return false;
    }

    // During an election no member is counted, and a restart would only prolong it. So the operator waits longer than one takes.
    view.leader().is_some() || context.observed.history.leaderless_for_long(view, context.now)
}

/// Whether a file system of the member waits for a new pod, and the member can get one without losing data.
fn needs_new_pod(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let Some(pod) = member.observed else { return false };
    // `loss` says that its node or its volume is gone.
    if member.stops() || member.loss.is_some() || member.is_fenced_or_resyncing() {
        return false;
    }

    // `Critical` means that the member refuses writes. `awaits_pod` is the time since which the platform has said that the file
    // system waits for a new pod.
    let is_full = member.server_status().is_some_and(|status| status.disk() == DiskState::Critical);
    let growing = context.observed.volumes_of(member.id).filter(|volume| volume.grows());
    let is_due = growing.filter_map(|volume| volume.awaits_pod).any(|since| {
        // There is one restart for each request. If it does not help, another one would not either.
        let was_restarted = pod.created_at >= since;
        !was_restarted && (is_full || context.now.duration_since(since).as_secs() >= ONLINE_GROWTH_SECONDS)
    });
    // A PVC that was deleted lasts only as long as its pod, so the restart could take data with it.
    is_due && gate::keeps_data(context.view, context.observed, member).is_ok()
}

/// Asks the leader to hand over if its disk is so full that it refuses writes (`Critical`) and another voter has free space, so
/// that writes continue.
pub(crate) fn full_leader(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    match context.view.leader() {
        Some(leader) if leader.disk() == DiskState::Critical && context.view.membership.voters.len() > 1 => {
            // `hand_over_first` itself accepts only healthy voters with free space, so no further condition is needed.
            hand_over_first(context, leader.my_id, "about to run out of disk", |_| true)
        }
        _ => ReconcileOutcome::Idle,
    }
}
