//! Scenarios about how an ensemble begins.

use zk_crd::ConditionType;
use zk_plan::status::summary;
use zk_plan::volumes::old_volumes::newest;
use zk_plan::{FreeVolume, History, MemberId, Membership, Zxid};

use crate::beginnings::{ask_for_restore, leave_data, lose_zone};
use crate::fake::{Fake, Quality, ensemble};
use crate::planned::Plan;

/// A new resource over the volumes of an earlier one with `voters`, of which `holders` are left.
fn over_old_volumes(mut fake: Fake, voters: i32, holders: &[u64]) -> Fake {
    let earlier = Membership::wanted(&ensemble(voters, fake.ensemble.spec.observers).spec);
    leave_data(&mut fake, earlier, &holders.iter().copied().map(MemberId).collect::<Vec<_>>());
    fake
}

fn restoring() -> Fake {
    let mut fake = Fake::new(ensemble(3, 0));
    ask_for_restore(&mut fake, vec![77]);
    fake
}

fn restored(planned: &Plan) -> Option<(&str, &str, &str)> {
    let found = planned.status.condition(ConditionType::Restored)?;
    Some((&found.status, &found.reason, &found.message))
}

/// Fault: a resource with 5 members was deleted and created again with 3. The operator took the 3 for all members, but a
/// quorum of 3 need not have what 5 had acknowledged.
#[test]
fn the_members_on_disk_count_and_not_those_of_a_new_resource() {
    let mut fake = over_old_volumes(Fake::new(ensemble(3, 0)), 5, &[1, 2, 3, 4, 5]);
    fake.run(4);
    assert_eq!(fake.recorded.as_ref().map(|members| members.voters.len()), Some(5));
    fake.run(200);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: only voters were asked, so they began empty while an observer had the last copy.
#[test]
fn no_member_begins_empty_while_any_member_has_data() {
    for (holder, wait) in
        [(2, "only the volumes of zoo-2 have data"), (101, "the observer zoo-101 has the only data")]
    {
        let mut fake = over_old_volumes(Fake::new(ensemble(3, 1)), 3, &[holder]);
        fake.pass();
        fake.member(holder).unreachable = 20;
        assert_eq!(fake.run(10).summary, format!("zoo-{holder} has yet to answer"));
        let waits = fake.run(50).summary.clone();
        assert!(waits.starts_with(wait), "{waits}");
        assert_eq!(fake.admin_actions(), [""; 0]);
    }
}

/// Fault: the first voter kept a template that could not find the others, because it had the restored data.
#[test]
fn a_template_that_is_mended_reaches_all_members_of_a_restore() {
    let mut fake = restoring();
    fake.edit(2001, Quality::Loner);
    fake.run(30);
    assert!(fake.origin.restored);
    fake.edit(2002, Quality::Good);
    fake.run(100);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: a restore under the old name found the old volumes, restored nothing, and reported only Ready.
#[test]
fn a_restore_that_finds_old_data_says_so_until_the_user_accepts_that_data() {
    let mut fake = over_old_volumes(restoring(), 3, &[1, 2, 3]);
    fake.run(50);
    (fake.history, fake.ensemble.status) = (History::default(), None);
    let planned = fake.run(10);
    let message = "the PVCs data-zoo-1, data-zoo-2, data-zoo-3 have data, and the status shows no restore. Either they already had \
                   data and nothing was restored, or the resource lost its status after the restore. Clients may depend on this \
                   data. To keep it, remove spec.bootstrap. To restore, create an ensemble with another name";
    assert_eq!(restored(&planned), Some(("False", "OldDataFound", message)));
    assert_eq!(summary::of(&fake.ensemble, fake.now).1, "serving, not restored");
    fake.spec().bootstrap = None;
    assert_eq!(restored(&fake.pass()), None);
    let planned = over_old_volumes(restoring(), 3, &[2]).run(20);
    assert!(
        restored(&planned).is_some_and(|(.., message)| message.contains("the PVCs data-zoo-2 have data"))
    );
}

/// Fault: the message told the user to delete the PVCs of a restored ensemble that served clients.
#[test]
fn a_restored_ensemble_that_lost_its_status_gets_no_advice_to_delete() {
    let mut fake = restoring();
    fake.run(100);
    assert!(fake.origin.restored && fake.done(), "{}", fake.picture());
    (fake.history, fake.ensemble.status) = (History::default(), None);
    let planned = fake.pass();
    let (.., message) = restored(&planned).expect("the condition");
    assert!(message.contains("lost its status") && !message.contains("delete"), "{message}");
}

#[test]
fn a_restore_into_empty_volumes_never_reports_old_data() {
    let mut fake = restoring();
    for _ in 0..60 {
        assert_eq!(restored(&fake.pass()), None);
        fake.tick();
    }
    assert!(fake.done() && fake.origin.restored);
    // A user deletes the ConfigMap with the record.
    fake.recorded = None;
    assert_eq!((restored(&fake.pass()), restored(&fake.run(5))), (None, None));
}

#[test]
fn the_old_volume_that_would_win_an_election_is_chosen_when_all_were_read() {
    let read = |epoch, zxid| Ok(Some((epoch, Zxid(zxid))));
    assert_eq!(newest(vec![("a", read(1, 9)), ("b", read(2, 7)), ("c", read(2, 5))]), Ok(Some("b")));
    assert_eq!(newest(vec![("a", Ok(None)), ("b", read(1, 9))]), Ok(None));
    assert_eq!(newest(vec![("a", Ok(None)), ("b", Err("damaged".to_owned()))]), Err("damaged".to_owned()));
}

/// Fault: the pods kept the list of five voters while the operator counted three, so no leader was ever elected.
#[test]
fn members_take_the_new_list_of_voters_if_replicas_are_lowered_before_the_beginning() {
    for (before, stuck, after) in [(5, 4, 3), (3, 3, 1)] {
        let mut fake = Fake::new(ensemble(before, 0));
        fake.pass();
        fake.member(stuck).unreachable = 1000;
        assert!(fake.run(10).summary.ends_with("has yet to answer"), "{}", fake.picture());

        fake.spec().replicas = after;
        fake.run(60);

        assert!(fake.done(), "{}", fake.picture());
        for member in fake.members.values() {
            assert_eq!(member.first_voters, Some(fake.wanted().voters), "{}", fake.picture());
        }
    }
}

/// Fault: the status said only that the member had yet to answer.
#[test]
fn the_wait_for_an_unbound_pvc_of_a_user_names_its_cause() {
    let mut fake = Fake::new(ensemble(3, 0));
    lose_zone(&mut fake, &[MemberId(3)]);
    let before_the_resource = fake.now - std::time::Duration::from_secs(60);
    fake.volumes.get_mut(&MemberId(3)).expect("a claim").created_at = before_the_resource;

    let summary = fake.run(60).summary.clone();

    assert!(summary.contains("its PVC is older than this resource"), "{summary}");
    assert_eq!(fake.admin_actions(), [""; 0]);
}

/// Fault: the PVC was of the same second as the resource, so the ensemble began empty after 30 s.
#[test]
fn an_unbound_pvc_that_names_its_volume_is_awaited() {
    let mut fake = Fake::new(ensemble(3, 0));
    lose_zone(&mut fake, &[MemberId(3)]);
    fake.volumes.get_mut(&MemberId(3)).expect("a claim").names_source = true;

    let summary = fake.run(60).summary.clone();

    assert!(summary.contains("may get a volume with data"), "{summary}");
    assert_eq!(fake.admin_actions(), [""; 0]);
}

/// Fault: the ensemble began empty after 30 s, and the PVC later got a local volume with the only copy of the old data.
#[test]
fn an_unbound_pvc_that_may_get_an_existing_volume_is_awaited() {
    let named = FreeVolume::Named("local-7".to_owned());
    for (member, volume, cause) in [
        (3, named.clone(), "the PersistentVolume local-7"),
        (3, FreeVolume::Forbidden, "may not list the PersistentVolumes"),
        (3, FreeVolume::Unknown, "has failed to list them, and tries again"),
        (101, named, "kubectl delete pv local-7"),
    ] {
        let mut fake = Fake::new(ensemble(3, 1));
        lose_zone(&mut fake, &[MemberId(member)]);
        fake.disks.free_volumes.insert(MemberId(member), volume);

        let summary = fake.run(60).summary.clone();
        assert!(summary.contains(cause), "{summary}");
        assert_eq!(fake.admin_actions(), [""; 0]);

        fake.disks.free_volumes.clear();
        assert!(fake.run(30).status.is_true(ConditionType::Available), "{}", fake.picture());
    }
}

/// The PVCs of `ids` do not bind, and the operator may not list the PersistentVolumes.
fn with_only_a_role(mut fake: Fake, ids: &[u64]) -> Fake {
    let ids: Vec<MemberId> = ids.iter().copied().map(MemberId).collect();
    lose_zone(&mut fake, &ids);
    fake.disks.free_volumes = ids.into_iter().map(|id| (id, FreeVolume::Forbidden)).collect();
    fake
}

/// Fault: with `watchNamespaces`, only a start of the pod ended the wait, also for a restore after the loss of a zone.
#[test]
fn the_command_in_the_status_ends_the_wait_for_volumes_that_the_operator_may_not_list() {
    for (fake, unbound) in [
        (Fake::new(ensemble(3, 0)), &[3][..]),
        (Fake::new(ensemble(3, 1)), &[101]),
        (Fake::new(ensemble(5, 1)), &[1, 4, 101]),
        (restoring(), &[1]),
    ] {
        let mut fake = with_only_a_role(fake, unbound);
        let summary = fake.run(60).summary.clone();
        assert_eq!(fake.admin_actions(), [""; 0]);

        let command = fake.next_command().expect("a command");
        assert!(summary.contains(&format!("run `{command}`")), "{summary}");
        fake.obey(&command);

        assert!(fake.run(60).status.is_true(ConditionType::Available), "{}", fake.picture());
        assert_eq!(fake.origin.restored, fake.ensemble.spec.restores());
        assert_ne!(fake.next_command(), Some(command));
    }
}

#[test]
fn the_status_names_no_command_that_would_leave_the_wait_as_it_is() {
    let without_quorum = with_only_a_role(Fake::new(ensemble(3, 0)), &[2, 3]);
    let mut with_source = with_only_a_role(Fake::new(ensemble(3, 0)), &[3]);
    with_source.volumes.get_mut(&MemberId(3)).expect("a claim").names_source = true;

    for mut fake in [without_quorum, with_source] {
        let summary = fake.run(60).summary.clone();
        assert!(summary.contains("has yet to answer") && !summary.contains("annotate"), "{summary}");
        assert_eq!(fake.next_command(), None);
    }
}

#[test]
fn new_volumes_are_assumed_neither_for_a_later_resource_nor_against_a_list() {
    let named = FreeVolume::Named("local-7".to_owned());
    for (age, volume) in [(1, FreeVolume::Forbidden), (0, named), (0, FreeVolume::Unknown)] {
        let mut fake = with_only_a_role(Fake::new(ensemble(3, 0)), &[3]);
        fake.disks.free_volumes.insert(MemberId(3), volume);
        fake.annotate(
            zk_crd::ASSUME_NEW_VOLUMES,
            &(fake.now - std::time::Duration::from_secs(age)).to_string(),
        );

        fake.run(60);
        assert_eq!(fake.admin_actions(), [""; 0]);
    }
}

/// Fault: the surplus pods stayed, and kept the places on which the voters had to run.
#[test]
fn surplus_pods_without_data_go_if_replicas_are_lowered_before_the_beginning() {
    for (holders, kept) in [(&[][..], 3), (&[4], 4), (&[5], 5)] {
        let mut fake = Fake::new(ensemble(5, 0));
        if !holders.is_empty() {
            fake = over_old_volumes(fake, 5, holders);
        }
        fake.pass();
        fake.member(2).unreachable = 1000;
        fake.run(10);

        fake.spec().replicas = 3;
        let summary = fake.run(20).summary.clone();

        assert!(summary.ends_with("has yet to answer"), "{summary}");
        assert_eq!(Vec::from_iter(fake.members.keys().map(|id| id.0)), Vec::from_iter(1..=kept));
    }
}

/// Fault: the status offered `recover` for the volume of another server. It failed, and no deletion of that volume helped any more.
#[test]
fn old_files_that_a_member_cannot_use_are_no_data_to_recover_from() {
    let mut fake = over_old_volumes(Fake::new(ensemble(3, 0)), 3, &[2]);
    fake.pass();
    fake.member(2).store.unusable = true;

    let summary = fake.run(30).summary.clone();
    assert!(summary.contains("delete the volumes of zoo-2") && !summary.contains("recover"), "{summary}");

    fake.annotate(zk_crd::RECOVER, &format!("2@{}", fake.now + std::time::Duration::from_secs(3600)));
    assert!(fake.run(30).summary.contains("delete the volumes of zoo-2"), "{}", fake.picture());
}

fn is_ready(fake: &mut Fake) -> bool {
    fake.run(60).status.is_true(ConditionType::Ready)
}

/// Fault: `kubectl wait` succeeded, although the ensemble served its old data.
#[test]
fn a_skipped_restore_serves_and_is_not_ready_until_the_user_accepts_the_old_data() {
    let mut fake = over_old_volumes(restoring(), 3, &[1, 2, 3]);
    for _ in 0..60 {
        assert!(!fake.run(1).status.is_true(ConditionType::Ready));
    }
    let status = fake.pass().status;
    assert!(status.is_true(ConditionType::Available));
    assert_eq!(status.condition(ConditionType::Ready).expect("it is computed").reason, "OldDataFound");

    fake.recreate();
    assert!(!is_ready(&mut fake));
    let accept = r#"kubectl patch zke zoo --type merge -p '{"spec":{"bootstrap":null}}'"#;
    assert_eq!(crate::progress::repair_by_status(&mut fake), [accept]);
}

#[test]
fn a_restored_ensemble_stays_ready_with_its_bootstrap() {
    let mut fake = restoring();
    assert!(is_ready(&mut fake));
    fake.recreate();
    assert!(is_ready(&mut fake));
}

/// It may have been restored, and then created again over its PVCs.
#[test]
fn an_ensemble_that_was_ready_with_old_data_stays_ready_after_an_upgrade_of_the_operator() {
    let mut fake = over_old_volumes(restoring(), 3, &[1, 2, 3]);
    fake.run(60);
    let mut stored = serde_json::json!(fake.ensemble.status);
    stored.as_object_mut().expect("a status").remove("restoreSkipped");
    fake.ensemble.status = serde_json::from_value(stored).expect("a status");

    assert!(is_ready(&mut fake));
    assert!(restored(&fake.pass()).is_some());
}
