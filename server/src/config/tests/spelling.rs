//! Keys with a wrong, missing, doubled or swapped letter.

use super::*;
use crate::config::spelling::nearest_key;

#[test]
fn a_slip_in_a_key_for_tls_or_authentication_stops_the_start_and_names_the_key() {
    for (line, meant) in [
        ("enforce.auth.enable=true", "enforce.auth.enabled"),
        ("sslQuorom=true", "sslQuorum"),
        ("ssl.quorum=true", "sslQuorum"),
        ("secureClinetPort=2281", "secureClientPort"),
        ("quorum.auth.serverRequiresSASL=true", "quorum.auth.serverRequireSasl"),
        ("zookeper.ssl.crl=true", "ssl.crl"),
        ("client.portUnifcation=true", "client.portUnification"),
        ("admin.actTokenFile=/token", "admin.actsTokenFile"),
        ("authProvder.sasl=a.SASLAuthenticationProvider", "authProvider.sasl"),
        ("metricsProvider.ssl.cipherSuite=a", "metricsProvider.ssl.ciphersuites"),
        ("DigestAuthenticationProvider.enable=false", "DigestAuthenticationProvider.enabled"),
    ] {
        let errors = Files::new().errors(&format!("clientPort=1\n{line}"));
        assert!(errors[0].starts_with("zoo.cfg:2: "), "{errors:?}");
        assert!(errors[0].contains(&format!("write {meant},")), "{errors:?}");
    }
}

#[test]
fn a_slip_that_costs_no_protection_gives_a_warning() {
    for (lines, meant) in [
        ("snapCont=5", "snapCount"),
        ("sslQuorom=false", "sslQuorum"),
        ("skipACLs=yes", "skipACL"),
        ("enforceChroot=true\nenforceChroots=false", "enforceChroots"),
    ] {
        let warnings = Files::new().warnings(&format!("clientPort=1\n{lines}"));
        assert!(warnings[0].contains(&format!("write {meant},")), "{warnings:?}");
    }
}

#[test]
fn no_key_of_the_guide_or_the_table_is_taken_for_a_slip() {
    let of_table = zk_settings::keys().map(|(_, key)| key.name);
    let of_guide = include_str!("guide_keys.txt").lines();

    // The headings of the guide are no keys, and have their own message.
    for key in of_table.chain(of_guide.filter(|key| crate::config::keys::intended(key).is_none())) {
        assert_eq!(nearest_key(key), None, "{key}");
    }
}

/// Java's clients, its older releases and other programs have these keys, and many published files copy them.
#[test]
fn keys_of_other_programs_do_not_stop_the_start() {
    for key in [
        "client.secure",
        "jaasLoginRenew",
        "kerberos.canonicalizeHostNames",
        "quorum.auth.learner.loginContext",
        "quorum.auth.server.loginContext",
        "requireClientAuthScheme",
        "sasl.client",
        "sasl.client.username",
        "sasl.clientconfig",
        "skipAcl",
        "ssl.ca",
        "ssl.client.enable",
        "ssl.endpoint.identification.algorithm",
        "ssl.keystore.location",
        "superuser",
    ] {
        let loaded = Files::new().load(&format!("clientPort=1\n{key}=true"));
        assert!(loaded.is_ok(), "{key}: {loaded:?}");
    }
}
