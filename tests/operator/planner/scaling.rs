//! Tests scaling: the order in which members join and leave.

use zk_crd::ConditionType;
use zk_plan::{Ensemble, History, MemberId, Revision, Zxid};

use crate::disk::{GI, with_volumes};
use crate::fake::{Fake, Quality, State, ensemble};
use crate::planned::Plan;

/// A settled ensemble that is asked to have this many voters and observers instead.
fn resized(from: (i32, i32), to: (i32, i32)) -> Fake {
    let mut fake = Fake::settled(ensemble(from.0, from.1));
    (fake.spec().replicas, fake.spec().observers) = to;
    fake
}

fn scale(planned: &Plan) -> (&str, &str, &str) {
    let condition = planned.status.condition(ConditionType::ScaleAllowed).expect("it is computed");
    (&condition.status, &condition.reason, &condition.message)
}

fn lead_by(fake: &mut Fake, id: u64) {
    fake.lead(MemberId(id));
    fake.run(20);
    fake.log.clear();
}

/// Fault of others: two empty newcomers elect one of themselves, and the data of the one that had it is gone.
#[test]
fn one_becomes_three_by_way_of_observers_and_keeps_its_data() {
    let mut fake = resized((1, 0), (3, 0));
    fake.member(1).store.data = 7;
    fake.run(150);
    let start =
        |id: u64| format!("start zoo-{id} at revision {}", Revision::of(&Ensemble::from(&fake.ensemble)));
    assert_eq!(
        fake.admin_actions(),
        [
            start(2).as_str(),
            start(3).as_str(),
            "make zoo-3 an observer",
            "make zoo-2 a voter",
            "make zoo-3 a voter",
        ]
    );
    assert!(fake.done(), "{}", fake.picture());
    assert!(fake.members.values().all(|member| member.store.data == 7));
}

#[test]
fn no_member_gets_a_vote_before_as_many_can_have_one_as_make_an_odd_number() {
    let mut fake = resized((3, 0), (5, 0));
    while fake.wanted().observers.len() < 2 {
        fake.run(1);
    }
    // Member 4 has caught up, and member 5 loses the leader again and again.
    for _ in 0..60 {
        fake.member(5).state = State::Looking;
        fake.run(1);
    }
    assert_eq!(fake.wanted().voters.len(), 3, "{}", fake.picture());
    let planned = fake.pass();
    assert_eq!(scale(&planned), ("True", "Scaling", "zoo-5 has yet to catch up before it may vote"));
    fake.run(60);
    assert!(fake.done(), "{}", fake.picture());
}

#[test]
fn five_become_three_from_the_highest_id_and_the_leader_goes_last() {
    let mut fake = resized((5, 0), (3, 0));
    fake.run(100);
    assert_eq!(
        fake.admin_actions(),
        [
            "take zoo-5 out of the configuration",
            "take zoo-4 out of the configuration",
            "remove zoo-5",
            "remove zoo-4",
        ]
    );
    assert!(fake.done(), "{}", fake.picture());
    let mut fake = Fake::settled(ensemble(5, 0));
    lead_by(&mut fake, 5);
    fake.spec().replicas = 3;
    fake.run(150);
    let admin_actions = fake.admin_actions();
    assert_eq!(admin_actions[0], "take zoo-4 out of the configuration");
    assert!(admin_actions[1].starts_with("hand over from zoo-5 to zoo-"), "{admin_actions:?}");
    assert_eq!(admin_actions[2..], ["take zoo-5 out of the configuration", "remove zoo-5", "remove zoo-4"]);
    assert!(fake.leader.is_some_and(|id| id.0 <= 3) && fake.done(), "{}", fake.picture());
}

/// Old volumes come back with the members they belong to.
#[test]
fn a_size_that_comes_and_goes_ends_where_it_is_asked_to() {
    let mut fake = Fake::settled(ensemble(3, 0));
    for size in [5, 3, 5, 1, 3, 1, 7, 3] {
        fake.spec().replicas = size;
        for _ in 0..30 {
            if !fake.done() {
                fake.run(10);
            }
        }
        fake.wait(100);
        assert!(fake.done(), "to {size}:\n{}", fake.picture());
    }
}

#[test]
fn the_last_synced_copy_is_never_what_leaves() {
    let mut fake = Fake::settled(ensemble(3, 0));
    lead_by(&mut fake, 2);
    fake.spec().replicas = 1;
    fake.crash(MemberId(1), 1000);
    fake.member(1).restarts = 9;
    let planned = fake.run(60);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    let (status, reason, message) = scale(&planned);
    assert_eq!((status, reason), ("False", "GateClosed"));
    assert!(message.contains("zoo-1 takes no full part: it does not run"), "{message}");
    fake.member(1).state = State::Looking;
    fake.run(150);
    assert!(fake.done(), "{}", fake.picture());
}

/// The user can remove members that never came up.
#[test]
fn who_takes_no_part_may_leave_at_once() {
    let mut fake = resized((5, 0), (3, 0));
    for id in [4, 5] {
        fake.crash(MemberId(id), 10_000);
    }
    fake.edit(2000, Quality::Good);
    fake.run(200);
    assert!(fake.done(), "{}", fake.picture());
    assert_eq!(
        fake.admin_actions()[..2],
        ["take zoo-5 out of the configuration", "take zoo-4 out of the configuration"]
    );
}

#[test]
fn a_rollout_comes_first_and_newcomers_start_from_what_it_brought() {
    let mut fake = resized((3, 0), (5, 0));
    let target = fake.edit(2000, Quality::Good);
    let planned = fake.run(3);
    let (status, reason, message) = scale(&planned);
    assert_eq!((status, reason), ("False", "GateClosed"));
    assert!(message.contains("every member is first brought to revision"), "{message}");
    fake.run(300);
    assert!(fake.done(), "{}", fake.picture());
    assert!(fake.log.iter().any(|line| line.starts_with(&format!("start zoo-4 at revision {target}"))));
}

/// Fault of others: a size changed in the middle of a rollout, and members were stopped that still counted.
#[test]
fn a_smaller_size_in_the_middle_of_a_rollout_costs_no_quorum() {
    let mut fake = Fake::settled(ensemble(5, 0));
    fake.edit(2000, Quality::Good);
    fake.run(12);
    fake.spec().replicas = 3;
    fake.run(300);
    assert!(fake.done(), "{}", fake.picture());
}

#[test]
fn a_newcomer_whose_template_does_not_work_is_tried_again_with_the_next_one() {
    let mut fake = resized((3, 0), (5, 0));
    fake.spec().rollout.paused = true;
    fake.run(2);
    fake.member(4).state = State::Booting(100_000);
    let planned = fake.run(10);
    assert_eq!(scale(&planned).1, "Scaling", "{}", planned.summary);
    assert!(planned.summary.contains("zoo-4 was started and has yet to answer"), "{}", planned.summary);
    fake.edit(2000, Quality::Good);
    fake.spec().rollout.paused = false;
    fake.run(300);
    assert!(fake.done(), "{}", fake.picture());
    // Or it is not wanted any more.
    fake.spec().replicas = 7;
    fake.run(2);
    fake.member(6).state = State::Booting(100_000);
    fake.spec().replicas = 5;
    fake.run(20);
    assert!(fake.done(), "{}", fake.picture());
}

#[test]
fn an_even_size_is_refused_although_the_definition_took_it() {
    let mut fake = resized((3, 0), (4, 0));
    let planned = fake.run(10);
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    let (status, reason, message) = scale(&planned);
    assert_eq!((status, reason), ("False", "InvalidSize"));
    assert!(message.contains("spec.replicas is 4 and must be odd"), "{message}");
    let ready = planned.status.condition(ConditionType::Ready).expect("it is computed");
    assert_eq!((ready.status.as_str(), ready.reason.as_str()), ("False", "InvalidSize"));
}

#[test]
fn observers_come_and_go_without_a_vote() {
    let mut fake = resized((3, 0), (3, 2));
    fake.run(150);
    assert!(fake.done(), "{}", fake.picture());
    assert!(fake.log.iter().all(|line| !line.contains("a voter")));
    fake.spec().observers = 1;
    fake.run(30);
    assert!(fake.done(), "{}", fake.picture());
    assert_eq!(fake.admin_actions().last(), Some(&"remove zoo-102"));
}

/// Fault: the members were those of the bootstrap for ever.
#[test]
fn the_configuration_is_the_members_own_and_outlives_their_silence() {
    let mut fake = resized((3, 0), (5, 0));
    let planned = fake.run(200);
    assert_eq!(planned.membership.voters.len(), 5);
    assert!(planned.membership.version > Zxid(0));
    // An operator that starts anew with the first record, and sees one follower only.
    fake.recorded = fake.recorded.take().map(|_| zk_plan::Membership::wanted(&ensemble(3, 0).spec));
    fake.ensemble.status = None;
    for id in [1, 3, 4, 5] {
        fake.member(id).unreachable = 2;
    }
    assert_eq!(fake.pass().membership, planned.membership);
    // An operator that sees no member uses the last record.
    fake.members.values_mut().for_each(|member| member.unreachable = 9);
    assert_eq!(fake.pass().membership, planned.membership);
}

#[test]
fn plans_hold_newcomers_until_they_are_members_and_leavers_until_they_are_stopped() {
    let mut fake = resized((3, 0), (5, 0));
    let planned = fake.pass();
    let ids = |planned: &Plan| planned.objects.members.iter().map(|member| member.id.0).collect::<Vec<_>>();
    assert_eq!(ids(&planned), [1, 2, 3, 4]);
    let [newcomer, old] =
        [4, 3].map(|id| planned.objects.zoo_cfg(&Ensemble::from(&fake.ensemble), MemberId(id)));
    assert!(newcomer.contains("\nserver.4=127.0.0.1:2384:2484:observer;127.0.0.1:2184\n"));
    assert!(!old.contains("server.4="), "no other member knows of it yet: {old}");
    fake.run(200);
    fake.spec().replicas = 3;
    let planned = fake.pass();
    assert_eq!(ids(&planned), [1, 2, 3, 4, 5]);
    assert_eq!(ids(&fake.run(60)), [1, 2, 3]);
    assert_eq!(planned.objects.revision, Revision::of(&Ensemble::from(&fake.ensemble)));
}

/// Fault: all other voters left while the member that stays was an observer, and a single voter cannot promote one.
#[test]
fn two_voters_stay_until_the_member_that_remains_has_its_vote() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.lead(MemberId(2));
    let members = fake.membership.as_mut().expect("it has begun");
    members.voters.remove(&MemberId(1));
    members.observers.insert(MemberId(1));
    members.version.0 += 1;
    fake.member(1).lag = 2000;
    fake.history = History::default();
    fake.spec().replicas = 1;
    fake.run(300);
    assert!(fake.done(), "{}", fake.picture());
    assert_eq!(fake.admin_actions()[0], "make zoo-1 a voter");
}

/// Fault: the leader of two voters with full disks never left.
#[test]
fn the_leader_of_two_voters_leaves_although_the_other_disk_is_full() {
    let mut fake = with_volumes(None);
    fake.disks.stored = 19 * GI;
    lead_by(&mut fake, 3);
    fake.spec().replicas = 1;
    fake.run(30);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: two voters stayed for five minutes after three refused handovers.
#[test]
fn the_leader_of_two_voters_is_soon_asked_again_to_hand_over() {
    let mut fake = Fake::settled(ensemble(3, 0));
    lead_by(&mut fake, 3);
    fake.spec().replicas = 1;
    fake.run_until(|fake| fake.wanted().voters.len() == 2);
    fake.refusals = 3;
    fake.run_until(|fake| fake.refusals == 0);
    assert_eq!(fake.leader, Some(MemberId(3)));
    fake.run(25);
    assert!(fake.done(), "{}", fake.picture());
}

/// Fault: a member with faulty epoch files became the second voter.
#[test]
fn a_member_with_faulty_epoch_files_does_not_become_the_second_voter() {
    let mut fake = resized((1, 0), (3, 0));
    fake.run_until(|fake| fake.members.contains_key(&MemberId(2)));
    fake.member(2).epoch_files_error = Some("currentEpoch: empty".to_owned());
    fake.run(40);
    assert_eq!(fake.wanted().voters.len(), 1, "{:?}", fake.admin_actions());
    fake.member(2).epoch_files_error = None;
    fake.run_until(Fake::done);
}

/// Fault: the status said "it does not run", and only a cut table cell had the cause.
#[test]
fn the_wait_for_a_new_member_quotes_why_it_does_not_run() {
    let mut fake = resized((3, 0), (5, 0));
    fake.run(2);
    fake.member(4).state = State::Dead(100_000);

    let summary = fake.run(10).summary.clone();

    assert!(summary.contains("has yet to answer: it does not run: exited with 1"), "{summary}");
}
