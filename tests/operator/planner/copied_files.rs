//! Members that start on restored or copied files, and wait for an absent voter.

use zk_crd::{ConditionType, FENCE, RECOVER};
use zk_plan::status::text::text;
use zk_plan::{MemberId, ResyncPhase};

use crate::disk::with_volumes;
use crate::fake::{Fake, Quality, ensemble};
use crate::progress::repair_by_status;

fn trust(pods: &[&str]) -> String {
    let command = |pod| format!("kubectl exec {pod} -c zookeeper -- zk-server trust /etc/zookeeper/zoo.cfg");
    pods.iter().map(command).collect::<Vec<_>>().join(" && ")
}

/// Restarts these members on copies of their files, while the last voter stays down.
fn without_last_voter(voters: i32, copied: &[u64]) -> Fake {
    let mut fake = Fake::settled(ensemble(voters, 0));
    fake.audits = true;
    fake.crash(MemberId(voters.unsigned_abs().into()), 10_000);
    fake.crash(MemberId(voters.unsigned_abs().into()), 10_000);
    copied.iter().for_each(|id| fake.copy_files(MemberId(*id)));
    fake
}

#[test]
fn a_copy_of_all_volumes_needs_no_person_and_raises_no_alarm() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.audits = true;
    (1..=3).for_each(|id| fake.copy_files(MemberId(id)));
    fake.crash(MemberId(3), 10);

    for _ in 0..30 {
        assert!(!fake.run(1).status.is_true(ConditionType::Degraded), "{}", fake.picture());
        assert_eq!(fake.next_command(), None);
    }
    assert!(fake.done() && fake.admin_actions().is_empty(), "{}", fake.picture());
}

/// Fault: the status called such files unusable, did not name the absent voter, and advised a backup or `recover`.
#[test]
fn the_status_names_the_absent_voter_what_may_be_lost_and_the_command() {
    let mut fake = without_last_voter(3, &[1, 2]);
    let status = fake.run(60).status;

    let wait =
        "zoo-1 and zoo-2 do not vote until zoo-3 is back, which may have the only copy of the last writes";
    let shown = text(&fake.ensemble, &[], fake.now);
    let available = &status.condition(ConditionType::Available).expect("it is computed").message;
    assert!(shown.contains(wait) && !shown.contains("cannot use") && !shown.contains("cannot be"), "{shown}");
    assert!(available.contains(wait) && available.contains(&trust(&["zoo-1", "zoo-2"])), "{available}");

    fake.obey(&trust(&["zoo-1", "zoo-2"]));
    assert!(fake.run(10).status.leader.is_some());
    assert_eq!(fake.admin_actions(), [""; 0]);
}

#[test]
fn the_status_names_an_absent_observer_for_which_copied_voters_wait() {
    let mut fake = Fake::settled(ensemble(3, 1));
    fake.crash(MemberId(101), 10_000);
    (1..=3).for_each(|id| fake.copy_files(MemberId(id)));
    fake.run(60);

    let shown = text(&fake.ensemble, &[], fake.now);
    assert!(shown.contains("do not vote until zoo-101 is back"), "{shown}");
    assert_eq!(fake.next_command(), Some(trust(&["zoo-1", "zoo-2"])));
    fake.obey(&trust(&["zoo-1", "zoo-2"]));
    assert!(fake.run(10).status.leader.is_some());
}

/// Fault: the status named neither the cause nor a way out.
#[test]
fn the_status_names_both_ways_if_an_observer_has_more_than_restored_voters() {
    let mut fake = Fake::settled(ensemble(3, 1));
    for id in 1..=3 {
        fake.copy_files(MemberId(id));
        fake.member(id).store.until = Some(1);
    }
    fake.run(60);

    let shown = text(&fake.ensemble, &[], fake.now);
    assert!(shown.contains("the observer zoo-101 has writes that no voter has. To keep them"), "{shown}");
    assert_eq!(fake.next_command(), Some(trust(&["zoo-1", "zoo-2"])));
}

#[test]
fn the_command_names_as_many_members_as_a_quorum_needs_and_the_newest_first() {
    let mut fake = without_last_voter(3, &[1]);
    fake.run(60);
    assert_eq!(fake.next_command(), Some(trust(&["zoo-1"])));

    let mut fake = without_last_voter(3, &[2]);
    fake.wipe(MemberId(1));
    fake.run(60);
    assert_eq!(fake.next_command(), Some(trust(&["zoo-2", "zoo-1"])));

    let mut fake = without_last_voter(5, &[1, 2, 3, 4]);
    (1..=3).for_each(|id| fake.member(id).store.until = Some(77));
    fake.run(60);
    assert_eq!(fake.next_command(), Some(trust(&["zoo-4", "zoo-1", "zoo-2"])));
}

#[test]
fn an_empty_member_beside_a_voter_that_stays_down_gets_the_command_too() {
    let mut fake = without_last_voter(3, &[]);
    fake.wipe(MemberId(2));
    fake.run(10);
    assert_eq!(fake.next_command(), None, "the voter may only be restarting");

    fake.run(50);
    assert!(text(&fake.ensemble, &[], fake.now).contains("zoo-2 does not vote until zoo-3 is back"));
    assert_eq!(fake.next_command(), Some(trust(&["zoo-2"])));
}

/// Fault: the status called the waiting members corrupt, and its conditions advised `recover` and `trust`.
#[test]
fn members_that_wait_for_a_fenced_voter_need_only_its_unfencing() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.annotate(FENCE, "[3]");
    fake.run(10);
    for id in [1, 2] {
        fake.copy_files(MemberId(id));
        fake.member(id).store.until = Some(77);
    }

    let status = fake.run(60).status;
    let available = &status.condition(ConditionType::Available).expect("it is computed").message;
    assert!(available.contains("until zoo-3 is back") && available.contains("unfence zoo"), "{available}");
    let shown = text(&fake.ensemble, &[], fake.now);
    assert!(!shown.contains("cannot use") && !available.contains("trust"), "{shown}\n{available}");
    assert_eq!(fake.next_command().as_deref(), Some("kubectl zk unfence zoo"));
}

/// Fault: the status advised a backup, and never named the observer.
#[test]
fn the_status_names_an_observer_that_has_the_only_copy() {
    let mut fake = Fake::settled(ensemble(3, 1));
    (1..=3).for_each(|id| fake.wipe(MemberId(id)));

    fake.run(60);

    let shown = text(&fake.ensemble, &[], fake.now);
    assert!(shown.contains("Only an observer has the data") && !shown.contains("backups"), "{shown}");
}

#[test]
fn the_wait_ends_when_the_voter_returns() {
    let mut fake = without_last_voter(3, &[1, 2]);
    assert_eq!(fake.wait(1000).status.leader, None);
    fake.crash(MemberId(3), 1);
    fake.run(10);
    assert_eq!(repair_by_status(&mut fake), [""; 0]);
    assert_eq!(fake.admin_actions(), [""; 0]);
}

/// Fault: the operator took the wait for damage, and had the member quarantine its files.
#[test]
fn a_member_that_waits_because_it_reaches_no_other_keeps_its_files() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.edit(2001, Quality::Loner);
    fake.run(3);
    fake.copy_files(MemberId(2));
    fake.run(100);
    assert_eq!(fake.admin_actions(), ["restart zoo-2"]);
}

/// Fault: no member got the corrected template, because none was in the role `Looking`.
#[test]
fn a_corrected_template_reaches_members_that_wait() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let broken = fake.edit(2001, Quality::Loner);
    for id in 1..=3 {
        fake.member(id).revision = broken.clone();
        fake.copy_files(MemberId(id));
    }
    fake.damage(MemberId(3));
    fake.run(10);

    fake.edit(2002, Quality::Good);
    assert_eq!(repair_by_status(&mut fake), [""; 0]);
}

/// Fault: the others waited for a member in a resync, which kept a template with which it could not reach them.
#[test]
fn a_corrected_template_reaches_a_stuck_resync_that_the_others_wait_for() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.member(3).revision = fake.edit(2001, Quality::Loner);
    fake.member(3).store.resync = Some((ResyncPhase::MovingAside, fake.now));
    fake.crash(MemberId(3), 1);
    [1, 2].into_iter().for_each(|id| fake.copy_files(MemberId(id)));

    fake.edit(2002, Quality::Good);
    assert_eq!(repair_by_status(&mut fake), [""; 0]);
}

/// Fault: the only member with data counted as lost, so the status advised a backup, and `recover` refused that member.
#[test]
fn a_recovery_goes_on_from_copied_files() {
    let mut fake = with_volumes(None);
    [1, 2].into_iter().for_each(|id| fake.strand(MemberId(id)));
    fake.copy_files(MemberId(3));
    assert_eq!(repair_by_status(&mut fake), ["kubectl zk recover zoo zoo-3"]);
}

#[test]
fn a_recovery_lets_members_vote_with_their_copied_files() {
    let mut fake = without_last_voter(3, &[1, 2]);
    fake.run(60);
    fake.annotate(RECOVER, &format!("2@{}", fake.now + std::time::Duration::from_secs(3600)));
    assert!(fake.run(10).status.leader.is_some(), "{}", fake.picture());
    assert_eq!(fake.admin_actions(), ["trust zoo-2", "trust zoo-1"]);
}
