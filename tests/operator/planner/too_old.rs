//! Servers and stored statuses from before 0.5.0.

use zk_crd::{ConditionType, Reason, ZkEnsembleStatus};
use zk_plan::{Ensemble, ObservedMember, PlannerMemory, Revision};

use crate::fake::{Fake, Quality, ensemble};

/// What an adapter sees of a member whose server is 0.4.0.
fn make_old(member: &mut ObservedMember) {
    member.too_old = member.server_status.take().map(|_| "0.4.0".to_owned());
}

fn problems(status: &ZkEnsembleStatus) -> Vec<String> {
    status.problems.iter().map(|problem| format!("{}: {}", problem.reason, problem.message)).collect()
}

#[test]
fn an_ensemble_of_old_servers_gets_no_step_and_has_one_problem() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.misreading = Some(|observed| observed.members.values_mut().for_each(make_old));
    fake.edit(2000, Quality::Good);

    let planned = fake.wait(400);

    assert_eq!(fake.log, [""; 0]);
    assert!(planned.is_on_hold);
    let status = &planned.status;
    assert_eq!(
        problems(status),
        [
            "ServerTooOld: zoo-1, zoo-2 and zoo-3 run zk-server 0.4.0, which is too old for this operator: upgrade to 0.5.0 first: \
          install operator 0.5.0, and let its rollout finish. The members keep running, but this operator cannot see whether they serve"
        ]
    );
    assert!(status.has_reason(ConditionType::Ready, Reason::ServerTooOld));
    assert!(
        status.has_reason(ConditionType::Available, Reason::ServerTooOld)
            && !status.is_false(ConditionType::Available)
    );
    assert_eq!(status.version.as_deref(), Some("0.4.0"));
}

#[test]
fn an_old_version_in_the_spec_restarts_no_member_unless_an_image_overrides_it() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().version = Some("0.4.0".to_owned());

    let planned = fake.run(40);
    assert_eq!(fake.log, [""; 0]);
    assert_eq!(
        problems(&planned.status),
        [
            "ServerTooOld: spec.version is 0.4.0, and this operator needs 0.5.0 or later: raise or remove that field"
        ]
    );
    assert!(planned.is_on_hold && planned.status.is_true(ConditionType::Available));

    fake.spec().image = Some("own/zk-server:1".to_owned());
    assert!(fake.run(100).status.is_true(ConditionType::Ready));
}

#[test]
fn an_old_image_reaches_one_member_and_can_be_taken_back() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.misreading = Some(|observed| {
        let working = Revision::of(&Ensemble::from(&ensemble(3, 0)));
        observed.members.values_mut().filter(|member| member.revision != working).for_each(make_old);
    });

    fake.spec().image = Some("own/zk-server:old".to_owned());
    let planned = fake.run(60);
    assert_eq!(fake.restarted(), [2]);
    assert!(planned.status.has_reason(ConditionType::Ready, Reason::ServerTooOld));

    fake.spec().image = None;
    assert!(fake.run(60).status.is_true(ConditionType::Ready));
    assert_eq!(fake.restarted(), [2, 2]);
}

#[test]
fn a_stored_status_loses_only_a_template_that_this_operator_cannot_use() {
    let completed = Fake::settled(ensemble(3, 0)).pass().status;
    for (release, is_kept) in [
        (None, false),
        (Some("0.1.0-287d86daca"), false),
        (Some("0.2.0-8636129579"), false),
        (Some("latest-8636129579"), false),
        (Some("0.4.0-391768c4b9"), false),
        (Some("latest-391768c4b9"), false),
        (Some("host:5000/zk-server:0.4.0-c866a12961"), false),
        (Some("0.5.0-c866a12961"), true),
    ] {
        let mut stored = completed.clone();
        stored.rollout.last_completed_release = release.map(str::to_owned);

        let read = PlannerMemory::read(&stored).rollout;

        assert_eq!(read.completed.is_some(), is_kept, "{release:?}");
        assert_eq!(read.completed_base.is_some(), is_kept, "{release:?}");
        assert_eq!(read.joined.is_empty(), !is_kept, "{release:?}");
    }
}
