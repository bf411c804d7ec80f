//! The keys that protect data and connections, and those that disable a protection.

use zk_core::session::{Derivation, SessionPasswords};

use super::*;

/// Fault: `skipACL=true` disabled all ACLs. Upstream keeps them on.
#[test]
fn only_the_word_that_upstream_takes_gives_protection_up_and_any_other_is_a_warning() {
    let read = |line: &str| {
        let loaded = Files::new().load(&format!("clientPort=2181\n{line}")).expect("valid");
        let config = loaded.config;
        let given_up = (config.peer.rules.skip_acl, !config.storage.force_sync, !config.peer.leader_serves);
        let warnings = loaded.warnings.iter().map(ToString::to_string);
        (given_up, warnings.filter(|text| text.contains("no effect")).collect::<Vec<_>>())
    };
    for (key, word, usual, given_up) in [
        ("skipACL", "yes", "no", (true, false, false)),
        ("forceSync", "no", "yes", (false, true, false)),
        ("leaderServes", "no", "yes", (false, false, true)),
    ] {
        assert_eq!(read(&format!("{key}={word}")), (given_up, vec![]));
        assert_eq!(read(&format!("{key}={usual}")), ((false, false, false), vec![]));
        for other in ["true", "false", "YES", "No", "on"] {
            let (found, warnings) = read(&format!("{key}={other}"));
            assert_eq!(found, (false, false, false), "{key}={other}");
            let warning = format!("zoo.cfg:2: {key}={other} has no effect: only {key}={word} has");
            assert!(warnings[0].ends_with(&warning), "{warnings:?}");
        }
    }
    let (found, warnings) = read("zookeeper.skipACL=yes");
    assert_eq!(found, (false, false, false));
    assert!(warnings[0].ends_with(
        "zoo.cfg:2: zookeeper.skipACL has no effect here, as in a Java server: write skipACL in zoo.cfg"
    ));
}

#[test]
fn whatever_asks_for_protection_that_is_not_built_refuses_to_start() {
    for line in ["ssl.authProvider=own", "ssl.quorum.context.supplier.class=a.Supplier"] {
        let errors = Files::new().errors(&format!("tickTime=2000\nclientPort=2181\n{line}"));
        assert!(errors[0].contains(line) && errors[0].starts_with("zoo.cfg:3"), "{errors:?}");
    }
    let off = "tickTime=2000\nclientPort=2181\nsslQuorum=false\nssl.quorum.keyStore.location=/k";
    let warnings = Files::new().load(off).expect("TLS is off").warnings;
    assert!(warnings[0].to_string().contains("ssl.quorum.keyStore.location has no effect"));
}

/// Fault: with only this key the scheme was not registered, and ACLs with names of certificates were invalid.
#[test]
fn whatever_makes_clients_speak_tls_registers_x509() {
    for key in ["secureClientPort=2281", "client.portUnification=true", "client.forceTls=true"] {
        let text =
            format!("clientPort=2181\n{key}\nssl.keyStore.location=/k.pem\nssl.trustStore.location=/t.pem");
        let loaded = Files::new().load(&text).expect("it is whole");
        assert!(loaded.config.peer.rules.x509 && loaded.warnings.is_empty(), "{key}: {:?}", loaded.warnings);
    }
}

const SECURE: &str =
    "tickTime=2000\nsecureClientPort=2281\nssl.keyStore.location=/k.jks\nssl.trustStore.location=/t.pem\n";

#[test]
fn tls_has_the_defaults_of_upstream_and_its_words() {
    let files = Files::new();
    let client = |extra: &str| files.config(&format!("{SECURE}{extra}")).protection.client.expect("TLS");
    let default = client("");
    assert_eq!((default.client_auth, default.versions.len()), (ClientAuth::Need, 2));
    assert_eq!((default.verify_servers, default.verify_clients, default.reload), (true, false, false));
    assert_eq!(default.detection_limit.as_millis(), 5000);
    assert_eq!(default.key_store.kind, StoreKind::Java);
    let suites = "TLS_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA,SSL_RSA_WITH_3DES_EDE_CBC_SHA,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
    let chosen = client(&format!("ssl.ciphersuites={suites}\nssl.protocol=TLSv1.2\nssl.clientAuth=WANT"));
    assert_eq!(
        (chosen.cipher_suites.len(), chosen.versions.len(), chosen.client_auth),
        (2, 1, ClientAuth::Want)
    );
}

#[test]
fn responders_come_before_lists_of_revoked_certificates() {
    let files = Files::new();
    let check =
        |extra: &str| files.config(&format!("{SECURE}{extra}")).protection.client.expect("TLS").revocation;
    assert_eq!(check("ssl.quorum.crl=true"), RevocationCheck::None);
    assert_eq!(check("ssl.crl=true"), RevocationCheck::Lists);
    assert_eq!(check("ssl.ocsp=true"), RevocationCheck::RespondersThenLists);
    assert_eq!(check("ssl.crl=true\nssl.ocsp=true"), RevocationCheck::RespondersThenLists);
}

#[test]
fn faults_of_tls_are_told_by_their_keys() {
    let files = Files::new();
    for (line, why) in [
        ("ssl.ciphersuites=TLS_NONE", "\"TLS_NONE\" is not known: TLS_AES_256_GCM_SHA384"),
        ("ssl.enabledProtocols=TLSv1.1", "neither TLSv1.2 nor TLSv1.3"),
        ("ssl.clientAuth=maybe", "need or want or none"),
        ("ssl.keyStore.location=/dev/null", "set ssl.keyStore.type to"),
        ("ssl.keyStore.location=/absent.crt", "cannot read /absent.crt"),
        ("clientPort=2281", "they must differ"),
        ("ssl.keyStore.keyLocation=/k.key", "only the key of a PEM store"),
        ("ssl.trustStore.location=", "ssl.trustStore.location is not set"),
    ] {
        let errors = files.errors(&format!("{SECURE}{line}"));
        assert!(errors.iter().any(|error| error.contains(why)), "{line}: {errors:?}");
    }
    assert!(files.errors("secureClientPortAddress=a")[0].contains("secureClientPort is not"));
}

#[test]
fn the_first_secret_gives_passwords_of_sessions_and_the_others_are_accepted() {
    let files = Files::new();
    let read = |text: &str| {
        let path = files.write("secret", text);
        files.load(&format!("clientPort=2181\nsessionSecretFile={}", path.display()))
    };
    let secret = |text: &str| Derivation::Secret(text.as_bytes().to_vec());
    for text in ["0123456789abcdef\nupstream\n", "\u{feff}0123456789abcdef\r\n\r\nupstream\r\n"] {
        let passwords = read(text).expect("valid").config.live.get().session_passwords.clone();
        assert_eq!(
            (passwords.given, passwords.also_accepted),
            (secret("0123456789abcdef"), vec![Derivation::Upstream])
        );
    }
    assert_eq!(
        files.config("clientPort=2181").live.get().session_passwords.clone(),
        SessionPasswords::default()
    );
    for (text, why) in
        [("\n", "holds no secret"), ("upstream\nshort", "has a secret of less than 16 characters in line 2")]
    {
        let errors = read(text).expect_err("must be refused");
        let error = errors[0].to_string();
        assert!(error.contains("zoo.cfg:2: sessionSecretFile: ") && error.ends_with(why), "{error}");
    }
    let errors = files.errors("clientPort=2181\nsessionSecretFile=/absent/secret");
    assert!(
        errors[0].starts_with("zoo.cfg:2: sessionSecretFile: /absent/secret cannot be read"),
        "{errors:?}"
    );
}
