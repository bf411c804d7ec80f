//! A running ensemble moves from plain connections between its members to TLS, and back, and from one CA to another. At every tick, `fake` asserts that the
//! members can connect to one another while the ensemble has a leader.

use zk_crd::{ConditionType, Phase};
use zk_plan::{Ensemble, MemberId, Revision, TransitionLevel, TransitionStage};

use crate::fake::{Fake, Quality, ensemble, no_tls, quorum_tls};

/// Three voters without TLS.
fn plain(observers: i32) -> Fake {
    let mut zoo = ensemble(3, observers);
    zoo.spec.tls = Some(no_tls());
    Fake::settled(zoo)
}

/// Lets the ensemble go on until all is as asked for, and answers the steps that members were brought to on the way.
fn arrive(fake: &mut Fake) -> Vec<TransitionLevel> {
    let mut steps = Vec::new();
    for _ in 0..600 {
        let planned = fake.pass();
        let step = TransitionStage::of(&planned.objects.revision).tls;
        if steps.last() != Some(&step) {
            steps.push(step);
        }
        let ready = planned.status.is_true(ConditionType::Ready);
        assert_eq!(ready, fake.done(), "halfway is not ready: {}", planned.summary);
        assert!(planned.status.is_true(ConditionType::Available), "{}", planned.summary);
        if ready {
            return steps;
        }
        fake.tick();
    }
    panic!("it does not arrive:\n{}", fake.picture());
}

#[test]
fn members_come_to_tls_and_back_in_three_rolling_restarts_each() {
    let mut fake = plain(1);
    let before = Revision::of(&Ensemble::from(&fake.ensemble));
    fake.spec().tls = Some(quorum_tls("zoo-tls"));
    assert_eq!(arrive(&mut fake), TransitionLevel::ALL[1..]);
    let restarted = fake.restarted();
    assert_eq!(restarted.len(), 12, "{restarted:?}");
    for round in restarted.chunks(4) {
        assert_eq!((round[0], round.iter().sum::<u64>()), (101, 107), "each once a round: {restarted:?}");
    }
    let remembered =
        |fake: &Fake| fake.ensemble.status.as_ref().and_then(|status| status.quorum_secret.clone());
    assert_eq!(remembered(&fake).as_deref(), Some("zoo-tls"));

    // Nothing names the Secret any more, and members need it to the last step.
    fake.spec().tls = Some(no_tls());
    let planned = fake.pass();
    let settings = planned.objects.zoo_cfg(&Ensemble::from(&fake.ensemble), MemberId(1));
    assert!(settings.contains("\nssl.quorum.keyStore.location=/secrets/zoo-tls/tls.crt\n"), "{settings}");
    assert_eq!(
        arrive(&mut fake),
        [TransitionLevel::Preferred, TransitionLevel::Accepted, TransitionLevel::Off]
    );
    fake.run(1);
    assert_eq!((fake.target.clone(), remembered(&fake)), (before, None));
}

#[test]
fn a_new_ensemble_begins_with_tls() {
    let mut fake = Fake::new(ensemble(3, 0));
    fake.run(60);
    assert!(fake.done(), "{}", fake.picture());
    assert_eq!(
        (fake.restarted(), TransitionStage::of(&fake.target).tls),
        (vec![], TransitionLevel::Required)
    );
}

#[test]
fn an_edit_that_is_undone_halfway_leads_back_from_there() {
    let mut fake = plain(0);
    fake.spec().tls = Some(quorum_tls("zoo-tls"));
    while TransitionStage::of(&fake.target).tls != TransitionLevel::Preferred || fake.restarted().len() < 5 {
        fake.pass();
        fake.tick();
    }
    fake.spec().tls = Some(no_tls());
    assert_eq!(arrive(&mut fake), [TransitionLevel::Accepted, TransitionLevel::Off]);
}

/// An untrusted certificate takes one member out, and no further one.
#[test]
fn a_certificate_of_no_use_stops_the_way_at_the_first_member() {
    let mut fake = plain(0);
    fake.spec().tls = Some(quorum_tls("zoo-tls"));
    let dials =
        Revision::at(&Ensemble::from(&fake.ensemble), TransitionStage::tls(TransitionLevel::Preferred));
    fake.quality.insert(dials.clone(), Quality::Loner);
    fake.spec().rollout.progress_deadline_seconds = 60;
    let planned = fake.run(200);
    assert_eq!(planned.status.rollout.phase, Phase::Stalled, "{}", planned.summary);
    assert_eq!(fake.members.values().filter(|member| member.revision == dials).count(), 1);
    assert_eq!(fake.synced(), 2);
    // Another one that is lost comes back as it was.
    let lost = fake.members.iter().find(|(_, member)| member.revision != dials).map(|(id, _)| *id);
    fake.delete(lost.unwrap_or(MemberId(1)));
    fake.run(30);
    assert_eq!(fake.synced(), 2, "{}", fake.picture());
    // The Secret was corrected, and members reload its files.
    fake.quality.clear();
    fake.run(1);
    arrive(&mut fake);
}

/// A pod that waits for a Secret would be one member less for nothing.
#[test]
fn no_member_is_restarted_for_a_secret_that_does_not_exist() {
    let mut fake = Fake::new(ensemble(3, 0));
    fake.missing_secrets = vec!["zoo-tls".to_owned()];
    fake.spec().tls = Some(quorum_tls("zoo-tls"));
    assert_eq!(
        (fake.run(30).steps.len(), fake.admin_actions()),
        (0, vec![]),
        "an ensemble is not begun without it"
    );
    fake.missing_secrets.clear();
    fake.run(60);
    fake.missing_secrets = vec!["new".to_owned()];
    fake.spec().tls = Some(quorum_tls("new"));
    let planned = fake.run(30);
    assert!(fake.restarted().is_empty());
    assert!(planned.summary.contains("there is no Secret new"), "{}", planned.summary);
    fake.missing_secrets.clear();
    arrive(&mut fake);
}

/// An ensemble whose members speak TLS with each other by the Secret `a`.
fn protected() -> Fake {
    let mut fake = plain(0);
    fake.spec().tls = Some(quorum_tls("a"));
    arrive(&mut fake);
    fake
}

/// One upgrade of a chart takes `spec.tls` out and its Secret with it, and members need that on the way back.
#[test]
fn no_member_is_restarted_on_the_way_back_without_the_secret_it_still_needs() {
    let mut fake = protected();
    let before = fake.restarted();
    fake.missing_secrets = vec!["a".to_owned()];
    fake.spec().tls = Some(no_tls());
    let planned = fake.run(30);
    assert_eq!(fake.restarted(), before);
    assert!(planned.summary.contains("there is no Secret a"), "{}", planned.summary);
    fake.missing_secrets.clear();
    while TransitionStage::of(&fake.target).tls != TransitionLevel::Off {
        fake.pass();
        fake.tick();
    }
    // Only the last step does not need the Secret.
    fake.missing_secrets = vec!["a".to_owned()];
    assert_eq!(arrive(&mut fake), [TransitionLevel::Off]);
}

/// Members go back with the certificate they have, not with one that the resource named for a while.
#[test]
fn a_secret_that_no_member_took_part_with_is_not_the_way_back() {
    for missing in [true, false] {
        let mut fake = protected();
        fake.spec().tls = Some(quorum_tls("b"));
        if missing {
            fake.missing_secrets = vec!["b".to_owned()];
        }
        fake.quality.insert(Revision::of(&Ensemble::from(&fake.ensemble)), Quality::Loner);
        fake.run(40);
        assert_eq!(fake.synced(), if missing { 3 } else { 2 });
        fake.spec().tls = Some(no_tls());
        let settings = fake.pass().objects.zoo_cfg(&Ensemble::from(&fake.ensemble), MemberId(1));
        assert!(settings.contains("\nssl.quorum.keyStore.location=/secrets/a/tls.crt\n"), "{settings}");
        assert_eq!(
            arrive(&mut fake),
            [TransitionLevel::Preferred, TransitionLevel::Accepted, TransitionLevel::Off]
        );
    }
}

/// No step that still dials with TLS would help members whose certificate has expired.
#[test]
fn who_takes_tls_out_rescues_an_ensemble_that_it_broke() {
    let mut fake = protected();
    for step in [TransitionLevel::Preferred, TransitionLevel::Required] {
        fake.quality.insert(
            Revision::at(&Ensemble::from(&fake.ensemble), TransitionStage::tls(step)),
            Quality::Loner,
        );
    }
    for id in [1, 2, 3] {
        fake.crash(MemberId(id), 1);
    }
    fake.run(60);
    assert_eq!(fake.synced(), 0, "{}", fake.picture());
    fake.spec().tls = Some(no_tls());
    fake.run(200);
    assert!(fake.done(), "{}", fake.picture());
}

/// Members that run need no Secret, and the next one that is moved to another node does.
#[test]
fn a_secret_that_vanishes_is_told_of_before_a_member_needs_it() {
    let mut fake = protected();
    fake.missing_secrets = vec!["a".to_owned()];
    let planned = fake.run(1);
    assert_eq!(planned.status.rollout.phase, Phase::Complete);
    let degraded = planned.status.condition(ConditionType::Degraded).expect("it is told");
    assert_eq!((degraded.status.as_str(), degraded.reason.as_str()), ("True", "SecretMissing"));
    assert!(degraded.message.contains("there is no Secret a"), "{}", degraded.message);
}

/// An only voter that has left TLS in one step after a long outage. Its sidecar fails, so the last completed template still
/// requires TLS. The nodes of the observers were lost before the outage.
fn rescued(observers: i32) -> Fake {
    let mut zoo = ensemble(1, observers);
    zoo.spec.tls = Some(quorum_tls("a"));
    let mut fake = Fake::settled(zoo);
    fake.wanted().observers.into_iter().for_each(|id| fake.lose_node(id));
    let broken = Revision::of(&Ensemble::from(&fake.ensemble));
    fake.quality.insert(broken.clone(), Quality::Loner);
    fake.crash(MemberId(1), 1);
    fake.run(40);
    fake.spec().tls = Some(no_tls());
    fake.quality.insert(Revision::of(&Ensemble::from(&fake.ensemble)), Quality::BadSidecar);
    fake.run_until(|fake| fake.leader.is_some());
    let completed = fake.run(2).status.rollout.last_completed;
    assert_eq!((level(&fake, 1), completed.as_deref()), (TransitionLevel::Off, Some(broken.as_str())));
    fake.quality.remove(&broken);
    fake.log.clear();
    fake
}

fn level(fake: &Fake, id: u64) -> TransitionLevel {
    TransitionStage::of(&fake.members[&MemberId(id)].revision).tls
}

/// Fault: a new member got the last completed template, with TLS, after an outage had ended TLS.
#[test]
fn a_new_member_gets_no_tls_after_an_outage_has_ended_it() {
    let mut fake = rescued(0);
    fake.spec().replicas = 3;
    fake.run_until(|fake| fake.members.contains_key(&MemberId(2)));
    assert_eq!(level(&fake, 2), TransitionLevel::Off);
}

/// Fault: a missing voter got TLS beside a new member without it.
#[test]
fn a_missing_voter_gets_no_tls_beside_a_new_member_without_it() {
    let mut fake = rescued(0);
    fake.spec().replicas = 3;
    fake.run_until(|fake| fake.members.contains_key(&MemberId(2)));
    fake.delete(MemberId(1));
    fake.pass();
    assert_eq!(level(&fake, 1), TransitionLevel::Off);
}

/// Fault: the only voter skipped a stage of TLS while it restarted.
#[test]
fn the_only_voter_skips_no_stage_on_its_way_back_to_tls() {
    let mut fake = rescued(0);
    fake.spec().tls = Some(quorum_tls("a"));
    for stages in TransitionLevel::ALL.windows(2) {
        fake.run_until(|fake| level(fake, 1) != stages[0]);
        assert_eq!(level(&fake, 1), stages[1]);
    }
}

/// Fault: a member that could not run changed the stage with each restart of the only voter, which restarted without end.
#[test]
fn a_lost_observer_does_not_change_the_stage_while_the_only_voter_restarts() {
    let mut fake = rescued(1);
    fake.edit(2000, Quality::Good);
    fake.run(40);
    assert_eq!((fake.restarted(), level(&fake, 1)), (vec![1], TransitionLevel::Off), "{}", fake.picture());
}

/// Fault: the last completed template was two stages back, so the others went on and left a member that was down behind.
#[test]
fn an_old_completed_template_lets_no_stage_leave_a_member_behind() {
    let mut fake = plain(1);
    let plain = fake.revision().to_string();
    fake.spec().tls = Some(quorum_tls("a"));
    fake.run_until(|fake| level(fake, 101) == TransitionLevel::Accepted);
    let accepts = fake.member(101).revision.clone();
    fake.run_until(|fake| (1..=3).all(|id| level(fake, id) == TransitionLevel::Preferred));
    fake.member(101).revision = accepts;
    fake.crash(MemberId(101), 5);
    fake.ensemble.status.as_mut().expect("a status").rollout.last_completed = Some(plain);
    assert_eq!(arrive(&mut fake), [TransitionLevel::Preferred, TransitionLevel::Required]);
}

/// Fault: the status stayed ready, and each member that restarted crashed.
#[test]
fn invalid_users_are_named_and_no_member_restarts_with_them() {
    let auth = |secret| serde_json::from_value(serde_json::json!({ "secretName": secret })).expect("a spec");
    let mut fake = Fake::new(ensemble(3, 0));
    fake.spec().auth = auth("users");
    fake.run(60);

    fake.users_fault = zk_plan::users::fault(|_| Some(&b"Server { A required user_a=\"hunter2\" }"[..]));
    let planned = fake.run(1);
    let degraded = planned.status.condition(ConditionType::Degraded).expect("it is told");
    assert_eq!(degraded.reason, "SecretInvalid");
    assert!(
        degraded.message.contains("Secret users is invalid (line 1 of jaas.conf"),
        "{}",
        degraded.message
    );
    assert!(!degraded.message.contains("hunter2"));

    fake.spec().auth = auth("other");
    fake.run(30);
    assert!(fake.restarted().is_empty());
    fake.users_fault =
        zk_plan::users::fault(|_| Some(&b"Server { A required user_a=\"${of.member}\"; };"[..]));
    fake.run(200);
    assert_eq!(fake.restarted().len(), 3);
}

/// Fault: a member restarted with such a Secret, and stayed away until a person had found the cause.
#[test]
fn a_tls_secret_that_cannot_work_is_named_and_no_member_restarts_with_it() {
    let mut fake = Fake::new(ensemble(3, 0));
    fake.run(60);
    fake.spec().tls = Some(quorum_tls("theirs"));
    let planned = Ensemble::from(&fake.ensemble);
    let fault = |lacking: &str, content: &'static str, host: &str| {
        let file = |key: &str| (key != lacking).then_some(content.as_bytes());
        let facts =
            zk_plan::tls_files::CertificateFacts { hosts: vec![host.to_owned()], is_for_another_key: false };
        zk_plan::tls_files::fault(&planned, "theirs", file, &facts).unwrap_or_default()
    };

    let pem = "-----BEGIN CERTIFICATE-----\n-----BEGIN EC PRIVATE KEY-----";
    let wrong_host = fault("", pem, "*.other-headless.default.svc.cluster.local");
    let wildcard = wrong_host.strip_prefix("its certificate lacks the host name ").expect(&wrong_host);
    assert_eq!(fault("", pem, wildcard), "");
    assert_eq!(fault("", pem, &wildcard.replace('*', "ZOO-0").to_uppercase()), "");
    assert_eq!(fault("ca.crt", pem, wildcard), "it has no key ca.crt");
    assert_eq!(fault("", "-----BEGIN CERTIFICATE-----", wildcard), "tls.key has no private key in PEM");

    fake.tls_faults.insert("theirs".to_owned(), wrong_host);
    let status = fake.run(60).status;
    let degraded = status.condition(ConditionType::Degraded).expect("it is told");
    assert!(degraded.message.contains("Secret theirs is invalid (its certificate lacks"), "{degraded:?}");
    assert!(fake.restarted().is_empty());

    fake.tls_faults.clear();
    fake.run(200);
    assert!(fake.restarted().len() >= 3);
}

/// The lines of the members' `zoo.cfg` that name the certificate and the trusted CAs.
fn stores(fake: &mut Fake) -> [String; 2] {
    let settings = fake.pass().objects.zoo_cfg(&Ensemble::from(&fake.ensemble), MemberId(1));
    ["ssl.quorum.keyStore.location=", "ssl.quorum.trustStore.location="]
        .map(|key| settings.lines().find_map(|line| line.strip_prefix(key)).expect(key).to_owned())
}

#[test]
fn members_change_to_the_ca_of_a_user_and_back_in_two_rolling_restarts_each() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let own = stores(&mut fake);
    assert_eq!(own, ["/zoo/zoo.tls-acts/tls.crt", "/zoo/zoo.tls-acts/ca.crt"]);

    fake.spec().tls = Some(quorum_tls("a"));
    fake.untrusted_secret = Some("a".to_owned());
    let planned = fake.run(30);
    assert!(
        fake.restarted().is_empty() && planned.summary.contains("trust the CA of Secret a"),
        "{}",
        planned.summary
    );

    fake.untrusted_secret = None;
    assert_eq!(stores(&mut fake), ["/secrets/a/tls.crt", "/zoo/zoo.tls-acts/ca.crt"]);
    assert_eq!(arrive(&mut fake), [TransitionLevel::Required], "no member accepts plain text on the way");
    assert_eq!(
        (stores(&mut fake), fake.restarted().len()),
        (["/secrets/a/tls.crt", "/secrets/a/ca.crt"].map(String::from), 6)
    );

    fake.spec().tls = None;
    assert_eq!(stores(&mut fake), ["/secrets/a/tls.crt", "/zoo/zoo.tls-acts/ca.crt"]);
    assert_eq!(arrive(&mut fake), [TransitionLevel::Required]);
    fake.missing_secrets = vec!["a".to_owned()];
    fake.run(2);
    assert_eq!((stores(&mut fake), fake.restarted().len()), (own, 12));
    assert!(!fake.pass().status.is_true(ConditionType::Degraded), "the user's Secret may go");
}

fn ca_level(fake: &Fake, id: u64) -> TransitionLevel {
    TransitionStage::of(&fake.members[&MemberId(id)].revision).own_ca
}

/// Fault: if the user then removed its name, a member got the operator's certificate, which the others no longer trusted.
#[test]
fn a_secret_that_members_get_in_an_outage_is_recorded_before_they_join() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.quality.insert(fake.revision(), Quality::Loner);
    (1..=3).for_each(|id| fake.crash(MemberId(id), 1));
    fake.run(60);

    fake.spec().tls = Some(quorum_tls("a"));
    assert_eq!(fake.pass().status.quorum_secret.as_deref(), Some("a"));
}

/// Fault: it was enough that one member trusted the operator's CA, although the voters did not.
#[test]
fn a_missing_member_gets_no_earlier_template_that_only_some_members_trust() {
    let mut fake = Fake::settled(ensemble(3, 1));
    let with_own_ca = fake.revision().to_string();
    fake.spec().tls = Some(quorum_tls("a"));
    fake.run_until(|fake| ca_level(fake, 101) == TransitionLevel::Accepted);
    let trusts_both = fake.member(101).revision.clone();
    arrive(&mut fake);

    fake.member(101).revision = trusts_both;
    fake.ensemble.status.as_mut().expect("a status").rollout.last_completed = Some(with_own_ca);
    fake.spec().rollout.paused = true;
    fake.delete(MemberId(1));
    fake.run(10);
    assert_eq!((ca_level(&fake, 1), fake.synced()), (TransitionLevel::Off, 3), "{}", fake.picture());
}

#[test]
fn a_useless_certificate_of_a_user_costs_one_member_until_its_name_is_removed() {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.spec().tls = Some(quorum_tls("a"));
    let both =
        TransitionStage { own_ca: TransitionLevel::Accepted, ..TransitionStage::wanted(&fake.ensemble) };
    fake.quality.insert(Revision::at(&Ensemble::from(&fake.ensemble), both), Quality::Loner);
    fake.run(100);
    assert_eq!((fake.restarted().len(), fake.synced()), (1, 2));

    fake.spec().tls = None;
    arrive(&mut fake);
    assert_eq!(fake.restarted().len(), 2);
}

#[test]
fn removing_an_expired_certificate_ends_the_outage_with_the_operators() {
    let mut fake = protected();
    fake.quality.insert(fake.revision(), Quality::Loner);
    for id in [1, 2, 3] {
        fake.crash(MemberId(id), 1);
    }
    fake.run(60);
    assert_eq!(fake.synced(), 0, "{}", fake.picture());

    fake.spec().tls = None;
    let both =
        TransitionStage { own_ca: TransitionLevel::Accepted, ..TransitionStage::wanted(&fake.ensemble) };
    fake.quality.insert(Revision::at(&Ensemble::from(&fake.ensemble), both), Quality::Loner);
    fake.run(200);
    assert!(fake.done(), "{}", fake.picture());
}
