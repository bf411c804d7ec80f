//! Settings that members reload reach them without a restart, and by a rollout where that cannot work.

use zk_crd::{ConditionType, Phase, Reason};
use zk_plan::{MemberId, Release, Revision, UpgradeDelay};

use crate::beginnings::all_server_statuses;
use crate::fake::{Fake, Quality, REFUSED, ensemble};

/// An ensemble that has reloaded a limit, and its revision.
fn reloaded() -> (Fake, Revision) {
    let mut fake = Fake::settled(ensemble(3, 1));
    let revision = fake.revision();
    fake.limit_connections("100");
    let status = fake.pass().status;
    assert!(status.has_reason(ConditionType::Ready, Reason::SettingsPending), "{status:?}");
    assert!(fake.run(10).status.is_true(ConditionType::Ready));
    (fake, revision)
}

#[test]
fn a_limit_restarts_no_member_and_one_that_was_away_gets_it_too() {
    let (mut fake, revision) = reloaded();
    fake.delete(MemberId(3));
    fake.member(2).unreachable = 5;
    fake.pass();
    fake.limit_connections("200");
    assert!(fake.run(30).status.is_true(ConditionType::Ready));
    assert_eq!(fake.admin_actions(), [format!("start zoo-3 at revision {revision}")]);
}

#[test]
fn the_status_names_a_member_that_lacks_the_limit() {
    let (mut fake, _) = reloaded();
    fake.member(2).lie =
        Some(|server_status| server_status.reload.settings.values_mut().for_each(String::clear));
    let status = fake.run(10).status;
    let ready = status.condition(ConditionType::Ready).expect("a condition");
    assert_eq!(ready.message, "zoo-2 has yet to reload spec.config");
}

#[test]
fn servers_that_do_not_reload_a_key_get_it_by_a_rollout() {
    let (mut fake, _) = reloaded();
    fake.misreading = Some(|observed| {
        all_server_statuses(observed)
            .for_each(|server_status| drop(server_status.reload.settings.remove("maxClientCnxns")))
    });
    fake.spec().version = Some("0.5.9".to_owned());
    for limit in ["200", "300"] {
        fake.log.clear();
        fake.limit_connections(limit);
        assert!(fake.run(100).status.is_true(ConditionType::Ready));
        assert_eq!(fake.restarted().len(), 4, "{:#?}", fake.log);
    }
}

#[test]
fn a_value_that_members_refuse_stops_one_of_them_and_the_others_can_still_start() {
    let (mut fake, revision) = reloaded();
    fake.limit_connections(REFUSED);
    assert_eq!(fake.run(30).status.rollout.phase, Phase::Stalled);
    fake.delete(MemberId(2));
    fake.run(30);
    assert_eq!((fake.restarted(), fake.synced(), &fake.member(2).revision), (vec![101], 3, &revision));
    fake.limit_connections("200");
    assert!(fake.run(150).status.is_true(ConditionType::Ready));
}

#[test]
fn the_way_back_from_a_broken_template_touches_only_the_broken_member() {
    let (mut fake, revision) = reloaded();
    fake.edit(2000, Quality::Crashes);
    fake.run(30);
    fake.spec().config.remove("snapCount");
    fake.limit_connections("200");
    assert!(fake.run(60).status.is_true(ConditionType::Ready));
    assert_eq!((fake.restarted(), fake.revision()), (vec![101, 101], revision));
}

#[test]
fn an_ensemble_that_waits_for_the_template_of_a_new_operator_reloads_meanwhile() {
    let (mut fake, revision) = reloaded();
    (fake.release, fake.upgrade_delay) =
        (Release::recorded("9.0.0-0123456789"), Some(UpgradeDelay::Starting));
    fake.limit_connections("200");
    let planned = fake.run(30);
    assert!(planned.status.is_true(ConditionType::Ready) && fake.log.is_empty(), "{:#?}", fake.log);
    assert_eq!(planned.objects.revision, revision);
}
