//! A new operator renders another template. Tests which ensembles get it, and when.

use zk_crd::{ConditionType, PAUSE, RESTARTED_AT, strict};
use zk_plan::{
    Ensemble, MemberId, Release, Revision, TransitionStage, Upgrade, UpgradeDelay, upgrade, was_upgrading,
};

use crate::fake::{Fake, Quality, ensemble};

/// An ensemble whose members run the template of an earlier operator.
fn earlier() -> (Fake, Revision) {
    let stage = TransitionStage::wanted(&ensemble(3, 1));
    let mut fake = Fake::settled(ensemble(3, 1));
    let release = Release::recorded("0.5.9-0123456789");
    let old = Revision::by(&release, &Ensemble::from(&fake.ensemble), stage);
    fake.members.values_mut().for_each(|member| member.revision = old.clone());
    fake.joined.insert(old.clone());
    fake.target = old.clone();
    let rollout = &mut fake.ensemble.status.as_mut().expect("a status").rollout;
    rollout.revision = old.to_string();
    rollout.last_completed = Some(old.to_string());
    rollout.last_completed_release = Some(release.to_string());
    rollout.joined_revisions = vec![old.to_string()];
    (fake, old)
}

fn after_other() -> Option<UpgradeDelay> {
    Some(UpgradeDelay::After { other: ("default".to_owned(), "other".to_owned()) })
}

#[test]
fn an_ensemble_that_has_to_wait_goes_on_with_the_template_it_has() {
    let (mut fake, old) = earlier();
    fake.upgrade_delay = after_other();
    fake.delete(MemberId(3));
    let planned = fake.run(40);
    assert_eq!(fake.log, [format!("start zoo-3 at revision {old}: it needs to be started")]);
    assert_eq!(planned.objects.revision, old);
    assert!(planned.status.is_true(ConditionType::Ready), "{:#?}", planned.status.conditions);
    let progressing = planned.status.condition(ConditionType::Progressing).expect("a condition");
    assert!(progressing.message.contains("waits until default/other is ready"), "{}", progressing.message);
    let observed = fake.observe();
    assert_eq!(upgrade(&Ensemble::from(&fake.ensemble), &observed), Upgrade::Due);
    assert!(!was_upgrading(&Ensemble::from(&fake.ensemble)));
}

#[test]
fn an_ensemble_whose_turn_it_is_gets_the_new_template_member_by_member() {
    let (mut fake, _) = earlier();
    fake.run(5);
    let observed = fake.observe();
    assert_eq!(upgrade(&Ensemble::from(&fake.ensemble), &observed), Upgrade::Begun);
    assert!(was_upgrading(&Ensemble::from(&fake.ensemble)));
    let planned = fake.run(100);
    assert_eq!(fake.restarted(), [101, 2, 3, 1]);
    assert!(fake.done());
    let rollout = &planned.status.rollout;
    assert_eq!(rollout.last_completed_release, Some(Release::own().to_string()));
    let observed = fake.observe();
    assert_eq!(
        (upgrade(&Ensemble::from(&fake.ensemble), &observed), was_upgrading(&Ensemble::from(&fake.ensemble))),
        (Upgrade::None, false)
    );
}

#[test]
fn a_change_of_the_resource_waits_for_no_other_ensemble() {
    let (mut fake, _) = earlier();
    fake.upgrade_delay = after_other();
    fake.edit(2000, Quality::Good);
    fake.run(100);
    assert_eq!(fake.restarted(), [101, 2, 3, 1]);
    assert!(fake.done());
}

/// Fault: an ensemble whose old image was gone waited for its own health, and named no way out.
#[test]
fn the_wait_of_an_unhealthy_ensemble_names_the_command_that_ends_it() {
    let (mut fake, _) = earlier();
    fake.upgrade_delay = Some(UpgradeDelay::Unhealthy);
    let hold = fake.run(5).status.rollout.hold.expect("a wait");
    assert!(hold.ends_with("run `kubectl zk restart zoo`"), "{hold}");

    fake.annotate(RESTARTED_AT, "2027-01-01T00:00:00Z");
    let planned = fake.run(100);
    assert_eq!(fake.restarted(), [101, 2, 3, 1]);
    assert_eq!(planned.status.rollout.last_completed_release, Some(Release::own().to_string()));
}

/// Fault: a new default changed these revisions too. All ensembles seemed edited and restarted at once, pinned ones included.
#[test]
fn the_revisions_of_0_5_0_stay_the_same() {
    let release = Release::recorded("0.5.0-c866a12961");
    let protected =
        "tls: { client: { secretName: certs }, quorum: { secretName: certs } }, auth: { secretName: users }";
    let tuned = "version: 0.5.0, config: { tickTime: '500' }, resources: { limits: { memory: 1Gi } }, \
                 podTemplate: { labels: { a: b } }, service: { type: NodePort }";
    // As operator 0.5.0 prints them.
    for (spec, revision) in
        [("", "d99046029b-own2-tls3"), (protected, "c82c3abacd-tls3"), (tuned, "f7be6e8569-own2-tls3")]
    {
        let text = format!(
            "apiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nmetadata: {{ name: zoo }}\nspec: {{ {spec} }}"
        );
        let ensemble = strict::read(&text).expect("an ensemble");
        let stage = TransitionStage::of(&Revision::recorded(revision));
        assert_eq!(Revision::by(&release, &Ensemble::from(&ensemble), stage).as_str(), revision, "{spec}");
    }
}

#[test]
fn a_setting_that_goes_back_to_its_first_default_reaches_the_members() {
    let mut edited = ensemble(3, 0);
    let words = "conf,cons,crst,dirs,dump,envi,gtmk,isro,mntr,ruok,srst,srvr,stat,wchs";
    edited.spec.config.insert("4lw.commands.whitelist".to_owned(), words.to_owned());
    assert_ne!(Revision::of(&Ensemble::from(&edited)), Revision::of(&Ensemble::from(&ensemble(3, 0))));
}

#[test]
fn a_pinned_or_paused_ensemble_keeps_its_template() {
    let (mut fake, _) = earlier();
    fake.upgrade_delay = Some(UpgradeDelay::Pinned);
    fake.run(40);
    assert_eq!(fake.log, Vec::<String>::new());
    fake.annotate(PAUSE, "true");
    fake.upgrade_delay = None;
    fake.run(5);
    assert_eq!(fake.log, Vec::<String>::new(), "a paused ensemble is left alone");
}

/// Starts the operator again with `--server-image`, and returns how far the ensemble is.
fn set_server_image(fake: &mut Fake, image: &str) -> Upgrade {
    fake.release = Release::with(image.parse().expect("an image"));
    let observed = fake.observe();
    upgrade(&Ensemble::from(&fake.ensemble), &observed)
}

#[test]
fn another_repository_waits_for_its_turn_even_if_the_resource_names_a_version() {
    for version in [None, Some("0.5.0")] {
        let mut zoo = ensemble(3, 0);
        zoo.spec.version = version.map(str::to_owned);
        let mut fake = Fake::settled(zoo);
        for image in ["my-host:5000/zk-server:1.0-rc.1", "other/zk-server", "ghcr.io/zkensemble/zk-server"] {
            fake.log.clear();
            assert_eq!(set_server_image(&mut fake, image), Upgrade::Due, "{image}");
            fake.upgrade_delay = after_other();
            fake.run(40);
            assert_eq!(fake.log, Vec::<String>::new(), "{image}");
            fake.upgrade_delay = None;
            fake.run(100);
            assert!(fake.done() && fake.restarted().len() == 3, "{image}: {:?}", fake.log);
            assert_eq!(set_server_image(&mut fake, image), Upgrade::None);
        }
    }
}

#[test]
fn a_server_image_that_the_resource_overrides_restarts_no_member() {
    for (image, version, new) in
        [(Some("own/zk:1"), None, "my-host/zk:2"), (None, Some("0.5.0"), "ghcr.io/zkensemble/zk-server:2")]
    {
        let mut zoo = ensemble(3, 0);
        (zoo.spec.image, zoo.spec.version) = (image.map(str::to_owned), version.map(str::to_owned));
        let mut fake = Fake::settled(zoo);
        assert_eq!(set_server_image(&mut fake, new), Upgrade::None);
        fake.run(40);
        assert_eq!(fake.log, Vec::<String>::new());
    }
}

#[test]
fn a_pinned_ensemble_of_an_earlier_operator_moves_only_if_its_image_changes() {
    let (mut fake, _) = earlier();
    fake.spec().version = Some("0.5.9".to_owned());
    assert_eq!(set_server_image(&mut fake, "ghcr.io/zkensemble/zk-server"), Upgrade::Pinned);
    assert_eq!(set_server_image(&mut fake, "my-host/zk-server"), Upgrade::Due);
    fake.spec().image = Some("ghcr.io/zkensemble/zk-server:0.5.9".to_owned());
    assert_eq!(set_server_image(&mut fake, "my-host/zk-server"), Upgrade::Pinned);
}

#[test]
fn an_image_that_cannot_be_pulled_stops_one_member_until_the_value_is_corrected() {
    let mut fake = Fake::settled(ensemble(3, 0));
    set_server_image(&mut fake, "typo/zk-server");
    fake.quality.insert(fake.revision(), Quality::Crashes);
    fake.run(60);
    assert_eq!((fake.restarted().len(), fake.synced()), (1, 2));
    set_server_image(&mut fake, "my-host/zk-server");
    assert!(was_upgrading(&Ensemble::from(&fake.ensemble)), "it keeps its turn, although it is not healthy");
    fake.run(100);
    assert!(fake.done(), "{:?}", fake.log);
}

/// That is the way back to an operator without `--server-image`.
#[test]
fn naming_the_present_image_in_the_resource_restarts_no_member() {
    let mut fake = Fake::settled(ensemble(3, 0));
    set_server_image(&mut fake, "my-host:5000/zk-server:1");
    fake.run(100);
    fake.log.clear();
    fake.spec().image = Some("my-host:5000/zk-server:1".to_owned());
    fake.release = Release::own().clone();
    fake.run(40);
    assert_eq!(fake.log, Vec::<String>::new());
}
