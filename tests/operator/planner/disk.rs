//! Tests disks that fill up: growth of volumes, and handovers.

use zk_crd::{AutoExpandSpec, ConditionType, LogStorageSpec};
use zk_plan::status::summary;
use zk_plan::status::summary::Severity;
use zk_plan::{DiskShortage, DiskState, MemberId, ServerStatus, Volume};

use crate::fake::{Fake, Quality, ensemble};

pub(crate) const GI: u64 = 1 << 30;

/// Says that 95 of 100 bytes are in use.
fn nearly_full(server_status: &mut ServerStatus) {
    (server_status.disk_free_bytes, server_status.disk_total_bytes) = (5, 100);
    server_status.disk_state = DiskState::Low;
}

/// Says that half of the volume is free, and that the znodes are near the limit.
fn full_of_znodes(server_status: &mut ServerStatus) {
    (server_status.disk_free_bytes, server_status.disk_total_bytes) = (50, 100);
    server_status.disk_state = DiskState::Low;
    let directory = "/data".to_owned();
    server_status.disk_shortage = Some(DiskShortage {
        directory,
        total: 100,
        free: 50,
        snapshots: 40,
        logs: 10,
        retained: 0,
        data_percent: Some(90),
    });
}

/// Three members with volumes of 20 GiB.
pub(crate) fn with_volumes(expandable: Option<bool>) -> Fake {
    let mut fake = Fake::settled(ensemble(3, 0));
    let volume = Volume { requested: 20 * GI, capacity: 20 * GI, expandable, ..Volume::default() };
    fake.volumes = (1..=3).map(|id| (MemberId(id), volume.clone())).collect();
    fake.spec().storage.size = "20Gi".to_owned();
    fake
}

fn sizes(fake: &Fake) -> Vec<u64> {
    fake.volumes.values().map(|volume| volume.requested / GI).collect()
}

fn storage(fake: &mut Fake) -> (String, String) {
    let planned = fake.pass();
    let found = planned.status.condition(ConditionType::StorageHealthy).expect("it is computed");
    (found.reason.clone(), found.message.clone())
}

#[test]
fn a_disk_that_fills_up_is_reported_with_what_takes_its_space_and_left_to_its_member() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).lie = Some(full_of_znodes);
    fake.run(350);
    assert_eq!(fake.admin_actions(), [""; 0]);

    let (reason, message) = storage(&mut fake);
    assert_eq!(reason, "DiskPressure");
    assert!(
        message.contains(
            "On zoo-2, the volume of /data has 40 % snapshots, 10 % logs, and the znodes have 90 %"
        ),
        "{message}"
    );
}

/// A member refuses growth long before its volume is full.
#[test]
fn a_volume_grows_when_the_znodes_near_its_limit() {
    let mut fake = with_volumes(Some(true));
    fake.member(2).lie = Some(full_of_znodes);
    let (step, max) = ("10Gi".to_owned(), "30Gi".to_owned());
    fake.spec().storage.auto_expand = Some(AutoExpandSpec { threshold: 80, step, max });
    fake.run(10);
    assert_eq!(sizes(&fake), [20, 30, 20]);
}

/// Fault of others: growth waited for a healthy ensemble, which the full disk kept from becoming one.
/// Fault: the last reading of a member that was down took its volume to the bound.
#[test]
fn a_volume_grows_once_for_a_reading_and_for_a_member_that_is_down_too() {
    let mut fake = with_volumes(Some(true));
    fake.disks.stored = 19 * GI;
    fake.run(1);
    fake.crash(MemberId(3), 10_000);
    let (step, max) = ("10Gi".to_owned(), "45Gi".to_owned());
    fake.spec().storage.auto_expand = Some(AutoExpandSpec { threshold: 80, step, max });
    fake.disks.measured_every = 20;
    fake.run(50);
    assert_eq!(sizes(&fake), [30, 30, 30]);
    fake.disks.stored = 39 * GI;
    fake.run(50);
    assert_eq!(sizes(&fake), [45, 45, 30]);
}

/// Fault: each restart waited for the full disks of the other members, also during a rollout.
#[test]
fn full_disks_do_not_hold_up_the_restarts_that_grow_them() {
    for (full, edits) in [(&[1, 2, 3][..], false), (&[1, 2, 3], true), (&[1], true), (&[3], true)] {
        let mut fake = with_volumes(None);
        for (id, volume) in &mut fake.volumes {
            let size = if full.contains(&id.0) { 20 * GI } else { 40 * GI };
            (volume.requested, volume.capacity) = (size, size);
        }
        (fake.disks.stored, fake.disks.grow_offline) = (19 * GI, true);
        fake.run(2);
        if edits {
            fake.edit(2000, Quality::Good);
        }
        fake.spec().storage.size = "40Gi".to_owned();
        fake.run(150);
        assert!(fake.done() && storage(&mut fake).0 == "AsExpected", "{full:?}\n{}", fake.picture());
        assert_eq!(
            fake.restarted().len(),
            3.min(full.len() + 2 * usize::from(edits)),
            "{:?}",
            fake.admin_actions()
        );
    }
}

/// Fault: a leader that restarted for more disk space handed over to a full follower, although another had free space.
#[test]
fn a_leader_that_restarts_to_grow_its_disk_hands_over_to_a_follower_with_free_space() {
    let mut fake = with_volumes(None);
    fake.edit(2000, Quality::Good);
    fake.run_until(|fake| fake.restarted() == [2, 3]);
    let roomy = fake.volumes.get_mut(&MemberId(2)).expect("a volume");
    (roomy.requested, roomy.capacity) = (40 * GI, 40 * GI);
    fake.volumes.get_mut(&MemberId(3)).expect("a volume").expandable = Some(false);
    (fake.disks.stored, fake.disks.grow_offline) = (19 * GI, true);
    fake.spec().storage.size = "40Gi".to_owned();
    fake.run_until(|fake| fake.leader != Some(MemberId(1)));
    let handover = "hand over from zoo-1 to zoo-2: the leader, last";
    assert!(fake.log.iter().any(|line| line.starts_with(handover)), "{:#?}", fake.log);
}

/// A rollout comes before a scale-down, so a leader that will be removed still restarts. Its own disk is as full as its
/// successor's, and a wait would hold back the restarts that grow the others' disks.
#[test]
fn an_outdated_leader_that_will_be_removed_hands_over_although_all_disks_are_full() {
    let mut fake = Fake::settled(ensemble(5, 0));
    let volume = Volume { requested: 20 * GI, capacity: 20 * GI, ..Volume::default() };
    fake.volumes = (1..=5).map(|id| (MemberId(id), volume.clone())).collect();
    fake.spec().storage.size = "20Gi".to_owned();
    fake.lead(MemberId(5));
    fake.edit(2000, Quality::Good);
    fake.run_until(|fake| fake.restarted().len() == 4);

    (fake.disks.stored, fake.disks.grow_offline) = (19 * GI, true);
    fake.spec().storage.size = "40Gi".to_owned();
    fake.spec().replicas = 3;
    fake.run(400);

    let handover =
        |line: &String| line.starts_with("hand over from zoo-5") && line.contains("the leader, last");
    assert!(fake.log.iter().any(handover), "{:#?}", fake.log);
    assert!(fake.done() && storage(&mut fake).0 == "AsExpected", "{}", fake.picture());
    assert_eq!(fake.members.len(), 3);
}

/// Fault: the full disk of the only voter held up an observer, so the voter tried the new template first.
#[test]
fn an_observer_restarts_before_an_only_voter_with_a_full_disk() {
    for voters in [1, 3] {
        let mut fake = Fake::settled(ensemble(voters, 1));
        fake.spec().replicas = 1;
        fake.run_until(Fake::done);
        fake.member(1).lie = Some(nearly_full);
        fake.edit(2000, Quality::Good);
        fake.run(40);
        assert_eq!(fake.restarted(), [101, 1], "{}", fake.picture());
    }
}

/// Fault: the status advised doubling the volumes for data, again and again.
#[test]
fn the_command_for_a_full_volume_of_logs_grows_that_one() {
    let mut fake = with_volumes(None);
    fake.spec().storage.log = Some(LogStorageSpec { size: "1Gi".to_owned(), storage_class_name: None });
    fake.log_volumes = [(MemberId(2), Volume { requested: GI, capacity: GI, ..Volume::default() })].into();
    fake.member(2).lie = Some(nearly_full);
    fake.pass();
    let command = fake.next_command().expect("a command");
    assert!(command.ends_with("resize zoo --log-storage 2Gi"), "{command}");
}

/// Fault: the restart waited for the member itself to join.
#[test]
fn a_member_that_its_full_disk_keeps_out_is_restarted_to_grow_it() {
    let mut fake = with_volumes(None);
    let volume = fake.volumes.get_mut(&MemberId(2)).expect("a volume");
    (volume.capacity, fake.disks.stored, fake.disks.grow_offline) = (10 * GI, 10 * GI, true);
    fake.crash(MemberId(2), 1);
    fake.run(100);
    assert!(fake.done() && fake.restarted() == [2], "{}", fake.picture());
}

#[test]
fn a_larger_size_is_given_to_every_volume_and_one_that_cannot_grow_is_told_of() {
    let mut fake = with_volumes(None);
    fake.spec().storage.size = "25Gi".to_owned();
    fake.run(3);
    assert_eq!(sizes(&fake), [25, 25, 25]);
    let mut fake = with_volumes(Some(false));
    assert_eq!(storage(&mut fake).0, "AsExpected");
    fake.spec().storage.size = "25Gi".to_owned();
    fake.run(3);
    assert_eq!(sizes(&fake), [20, 20, 20]);
    let (reason, message) = storage(&mut fake);
    assert_eq!(reason, "ExpansionNotSupported");
    assert!(message.contains("the volumes of zoo-1, zoo-2 and zoo-3 should grow"), "{message}");
}

#[test]
fn a_leader_about_to_run_out_of_disk_hands_over_to_one_that_has_free_space() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(1).store.disk_critical = true;
    fake.member(3).store.disk_critical = true;
    fake.run(10);
    assert_eq!(fake.leader, Some(MemberId(2)), "{:?}", fake.admin_actions());
    // If no member has free space, a change of leader would only cost time.
    let mut fake = Fake::settled(ensemble(3, 0));
    (1..=3).for_each(|id| fake.member(id).store.disk_critical = true);
    let planned = fake.run(30);
    assert_eq!(fake.leader, Some(MemberId(1)), "{:?}", fake.admin_actions());
    assert!(planned.summary.contains("no other voter is ready to take over"), "{}", planned.summary);
}

#[test]
fn only_a_full_disk_that_writes_need_is_reported_as_a_refusal() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(2).store.disk_critical = true;
    assert_eq!(storage(&mut fake).0, "DiskPressure");
    fake.member(3).store.disk_critical = true;
    let (reason, message) = storage(&mut fake);
    assert!(
        reason == "DiskFull" && message.starts_with("The disks of zoo-2 and zoo-3 are full"),
        "{message}"
    );
    fake.member(1).store.disk_critical = true;
    let expected = "The disks of zoo-1, zoo-2 and zoo-3 are full, so the leader refuses new data. Delete znodes, or raise the size of the volumes";
    assert_eq!(storage(&mut fake), ("DiskFull".to_owned(), expected.to_owned()));
    assert_eq!(summary::of(&fake.ensemble, fake.now), (Severity::Bad, "serving, refuses new data"));
    (1..=3).for_each(|id| fake.member(id).store.disk_critical = false);
    assert_eq!(storage(&mut fake).0, "AsExpected");
}

/// Fault: only an event told that volumes for logs could not grow, and an event is gone in an hour.
#[test]
fn volumes_for_logs_that_cannot_grow_are_told_of_too() {
    let mut fake = with_volumes(None);
    let log = LogStorageSpec { size: "2Gi".to_owned(), storage_class_name: None };
    fake.spec().storage.log = Some(log);
    let volume = |expandable| Volume { requested: GI, capacity: GI, expandable, ..Volume::default() };
    fake.log_volumes = [(MemberId(1), volume(None)), (MemberId(2), volume(Some(false)))].into();
    let (reason, message) = storage(&mut fake);
    assert_eq!(reason, "ExpansionNotSupported");
    assert!(message.contains("zoo-2 should grow"), "{message}");
}

/// Fault: a size with a typing error stayed in the PVCs for ever, and every condition was true.
#[test]
fn a_size_that_no_volume_got_is_told_of_and_taken_back() {
    let mut fake = with_volumes(None);
    fake.volume_limit = 20 * GI;
    fake.spec().storage.size = "100000Ti".to_owned();
    fake.run(10);
    assert_eq!(storage(&mut fake).0, "AsExpected", "volumes may take a while to grow");
    fake.run(150);
    let expected = "the volumes of zoo-1, zoo-2 and zoo-3 do not get 100000Ti: see the events of their PVCs; spec.storage.size may be \
                    lowered to 20Gi";
    assert_eq!(storage(&mut fake), ("VolumeNotGrown".to_owned(), expected.to_owned()));
    fake.volumes.get_mut(&MemberId(2)).expect("a volume").fault = Some("the disk array is full".to_owned());
    assert!(storage(&mut fake).1.contains("zoo-1, zoo-2 and zoo-3"));
    fake.spec().storage.size = "20Gi".to_owned();
    fake.volume_limit = u64::MAX;
    fake.volumes.values_mut().for_each(|volume| volume.fault = None);
    fake.run(5);
    // Kubernetes takes no request that is as small as the volume.
    assert!(
        fake.volumes.values().all(|volume| volume.requested == 20 * GI + (1 << 20)),
        "{:?}",
        fake.volumes
    );
    assert_eq!(storage(&mut fake).0, "AsExpected");
}

/// A person may grow a volume by hand.
#[test]
fn a_request_of_others_has_its_time() {
    let mut fake = with_volumes(None);
    fake.volumes.get_mut(&MemberId(1)).expect("a volume").requested = 30 * GI;
    fake.run(5);
    assert_eq!(sizes(&fake), [30, 20, 20]);
}

/// Fault: on some storage classes a file system grows only in a new pod, and no member was restarted for it.
#[test]
fn a_member_whose_file_system_grows_in_a_new_pod_is_restarted_once_and_the_leader_last() {
    let mut fake = with_volumes(None);
    fake.volume_limit = 20 * GI;
    fake.spec().storage.size = "25Gi".to_owned();
    fake.run(2);
    let now = fake.now;
    let leader = fake.leader.expect("a leader");
    fake.volumes.values_mut().for_each(|volume| volume.awaits_pod = Some(now));
    fake.log.clear();
    fake.run(50);
    assert!(fake.log.is_empty(), "it may still grow by itself: {:?}", fake.admin_actions());
    fake.run(200);
    let restarts: Vec<&str> =
        fake.admin_actions().into_iter().filter(|action| action.starts_with("restart")).collect();
    assert_eq!(restarts.len(), 3, "{:?}", fake.admin_actions());
    assert_eq!(restarts[2], format!("restart zoo-{leader}"));
}

/// Fault: the leader refused writes for two minutes, in which the operator waited for the file systems to grow in place.
#[test]
fn a_full_disk_gets_its_new_pod_at_once() {
    for (is_full, restarts) in [(false, 0), (true, 1)] {
        let mut fake = with_volumes(None);
        crate::progress::disks_fill(&mut fake);
        fake.members.values_mut().for_each(|member| member.store.disk_critical = is_full);
        fake.spec().storage.size = "40Gi".to_owned();
        fake.run(3);
        assert_eq!(fake.restarted().len(), restarts, "{}", fake.picture());
    }
}

/// Fault: after a scale-up that found no node was undone, the critical alert for a full disk fired.
#[test]
fn the_unbound_pvc_of_a_former_member_is_no_disk_pressure() {
    let mut fake = with_volumes(None);
    fake.disks.unbound.insert(MemberId(4));
    fake.volumes.insert(MemberId(4), Volume { requested: GI, created_at: fake.now, ..Volume::default() });

    let status = fake.run(600).status;

    assert_eq!(fake.volumes[&MemberId(4)].capacity, 0);
    assert!(status.is_true(ConditionType::StorageHealthy), "{:?}", status.problems);
}
