//! The Secrets of `spec.tls` come from cert-manager. Tests what waits for them, and what the status says.

use serde_json::{from_value, json};
use zk_crd::ConditionType;
use zk_plan::{Certificate, CertificateFault, Ensemble, MemberId, Revision};

use crate::fake::{Fake, Quality, ensemble};
use crate::planned::Plan;

const MEMBERS: &str = "*.zoo-headless.n.svc.cluster.local";

/// A settled ensemble whose resource has just got an issuer for clients.
fn asking(client_auth: &str) -> Fake {
    let mut zoo = ensemble(3, 0);
    zoo.metadata.namespace = Some("n".to_owned());
    let mut fake = Fake::settled(zoo);
    let client = json!({ "secretName": "tls", "issuerRef": { "name": "ca" }, "clientAuth": client_auth });
    fake.spec().tls = from_value(json!({ "client": client })).expect("TLS");
    fake
}

fn issue(fake: &mut Fake, names: &[&str]) {
    let names = Some(names.iter().map(|name| (*name).to_owned()).collect());
    fake.missing_secrets.clear();
    fake.certificates.insert("tls".to_owned(), Certificate { names, ..Certificate::default() });
}

fn certificate(fake: &mut Fake) -> &mut Certificate {
    fake.certificates.entry("tls".to_owned()).or_default()
}

fn assert_degraded(planned: &Plan, part: &str) {
    let degraded = planned.status.condition(ConditionType::Degraded).expect("a condition");
    assert!(degraded.reason == "CertificateNotReady" && degraded.message.contains(part), "{degraded:?}");
}

#[test]
fn no_member_restarts_before_the_certificate_is_issued_and_the_status_has_the_remedy() {
    let mut fake = asking("Need");
    fake.missing_secrets = vec!["tls".to_owned()];
    for (fault, remedy) in [
        (CertificateFault::NotInstalled, "no cert-manager: install it"),
        (CertificateFault::Forbidden("no".to_owned()), "give it the RBAC permissions"),
        (CertificateFault::Unanswered, "check that cert-manager runs"),
        (
            CertificateFault::NotReady("no issuer".to_owned()),
            "(no issuer): if this stays, check that the issuer",
        ),
    ] {
        certificate(&mut fake).fault = Some(fault);
        let planned = fake.run(10);
        assert_degraded(&planned, remedy);
        assert!(planned.summary.contains(remedy), "{}", planned.summary);
    }
    issue(&mut fake, &["another.example.com"]);
    assert_degraded(&fake.run(10), &format!("lacks the name {MEMBERS}"));
    assert_eq!(fake.admin_actions(), Vec::<&str>::new());
    issue(&mut fake, &[MEMBERS]);
    assert!(!fake.run(100).status.is_true(ConditionType::Degraded) && fake.done());
}

#[test]
fn a_secret_without_the_authority_holds_only_members_that_check_certificates() {
    for (client_auth, restarts) in [("Need", 0), ("Want", 0), ("None", 3)] {
        let mut fake = asking(client_auth);
        certificate(&mut fake).lacks_authority = true;
        let planned = fake.run(100);
        assert_eq!(fake.restarted().len(), restarts, "{client_auth}");
        if restarts == 0 {
            assert_degraded(&planned, "has no ca.crt");
        }
    }
}

#[test]
fn a_failing_issuer_is_reported_and_holds_nothing_up_while_the_secret_fits() {
    let mut fake = asking("Need");
    issue(&mut fake, &[MEMBERS]);
    certificate(&mut fake).fault = Some(CertificateFault::NotReady("denied".to_owned()));
    fake.edit(2000, Quality::Good);
    fake.spec().replicas = 5;
    assert_degraded(&fake.run(200), "denied");
    assert!(fake.done(), "{}", fake.picture());
}

#[test]
fn a_new_member_starts_only_when_the_certificate_has_the_name_of_its_service() {
    let mut fake = asking("Need");
    fake.spec().service.per_member = from_value(json!({ "type": "NodePort" })).expect("Services");
    issue(&mut fake, &[MEMBERS]);
    fake.run(100);
    fake.spec().replicas = 5;
    let planned = fake.run(30);
    assert!(!fake.members.contains_key(&MemberId(4)));
    let scale = planned.status.condition(ConditionType::ScaleAllowed).expect("a condition");
    assert!(scale.message.contains("lacks the name zoo-member-4"), "{scale:?}");
    issue(&mut fake, &[MEMBERS, "zoo-member-4", "zoo-member-5"]);
    fake.run(200);
    assert!(fake.done(), "{}", fake.picture());
}

#[test]
fn an_issuer_for_a_secret_in_use_is_the_same_template() {
    let with = asking("Need").ensemble;
    let mut without = with.clone();
    without.spec.tls = from_value(json!({ "client": { "secretName": "tls" } })).expect("TLS");
    assert_eq!(Revision::of(&Ensemble::from(&with)), Revision::of(&Ensemble::from(&without)));
}
