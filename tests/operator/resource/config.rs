//! `spec.config` at the bounds of every key: the rules of the CRD and zk-server's own parser agree, and
//! nothing that is accepted is without effect.

use std::path::Path;

use serde_json::json;
use zk_controller::local::validate;
use zk_crd::{ValueKind, ZkEnsemble, config_keys};
use zk_plan::{Ensemble, Layout, MemberId, Membership, TransitionLevel, TransitionStage, zoo_cfg};
use zk_server::config::keys::{Treatment, treatment, with_effect};
use zk_server::config::{Sources, load};

fn with(config: &[(&str, &str)]) -> ZkEnsemble {
    let config: serde_json::Map<String, serde_json::Value> =
        config.iter().map(|(key, value)| ((*key).to_owned(), json!(value))).collect();
    let value = json!({
        "apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "metadata": { "name": "zoo" },
        "spec": { "config": config, "tls": { "client": { "secretName": "a" }, "quorum": { "secretName": "b" } } }
    });
    serde_json::from_value(value).expect("the case has the right types")
}

/// What the server's parser says of member 1 of `ensemble`: its errors and its warnings.
fn server_says(ensemble: &ZkEnsemble, step: TransitionLevel, directory: &Path) -> (Vec<String>, Vec<String>) {
    let root = directory.display().to_string();
    let layout = Layout::Machine { base_port: 2181, secrets: root.clone(), root };
    let membership = Membership::wanted(&ensemble.spec);
    let data = layout.address("zoo", MemberId(1)).data_dir;
    std::fs::create_dir_all(&data).expect("a directory");
    std::fs::write(Path::new(&data).join("myid"), "1\n").expect("myid");
    let file = directory.join("zoo.cfg");
    std::fs::write(
        &file,
        zoo_cfg(&Ensemble::from(ensemble), TransitionStage::tls(step), &membership, &layout, MemberId(1)),
    )
    .expect("zoo.cfg");
    let lines = |list: &[zk_server::config::Diagnostic]| list.iter().map(ToString::to_string).collect();
    match load(&Sources { file: Some(file), namespace: Some("prod".to_owned()), ..Sources::default() }) {
        Ok(loaded) => (Vec::new(), lines(&loaded.warnings)),
        Err(errors) => (lines(&errors), Vec::new()),
    }
}

/// Checks that the rules answer `valid`, and that the server accepts valid settings without a warning.
fn check(config: &[(&str, &str)], valid: bool, directory: &Path) {
    let ensemble = with(config);
    let found = validate(&ensemble, None);
    assert_eq!(found.is_empty(), valid, "{config:?}: {found:?}");
    if valid {
        let (errors, warnings) = server_says(&ensemble, TransitionLevel::Required, directory);
        assert!(errors.is_empty(), "the server refuses {config:?}: {errors:?}");
        // These warnings follow the memory of the machine.
        let warnings: Vec<_> = warnings.iter().filter(|line| !line.contains(": memory.")).collect();
        assert!(warnings.is_empty(), "the server does not do as told by {config:?}: {warnings:?}");
    }
}

/// The settings that `key` depends on.
fn companions(key: &str) -> &'static [(&'static str, &'static str)] {
    match key {
        "maxSessionTimeout" => &[("minSessionTimeout", "1")],
        "minSessionTimeout" => &[("maxSessionTimeout", "999999999")],
        "enforce.auth.enabled" => &[("enforce.auth.schemes", "digest")],
        "enforceChroots" => &[("enforce.auth.enabled", "true"), ("enforce.auth.schemes", "chroot")],
        "throttled_op_wait_time" => &[("request_throttle_max_requests", "1")],
        "ssl.clientHostnameVerification" => &[("ssl.hostnameVerification", "true")],
        _ => &[],
    }
}

/// Values at and around the bounds of a key, and whether they are valid.
fn cases(kind: ValueKind) -> Vec<(String, bool)> {
    let texts: Vec<(&str, bool)> = match kind {
        ValueKind::Number { .. } => vec![("", false), ("1e3", false), ("000000000000000001", false)],
        ValueKind::Bool => vec![("true", true), ("false", true), ("yes", false), ("", false)],
        ValueKind::Fraction => vec![
            ("0", true),
            ("0.25", true),
            ("1.0", true),
            ("1.1", false),
            ("0.", false),
            ("0,5", false),
            ("", false),
        ],
        ValueKind::Text { example } => {
            vec![(example, true), ("", false), (" a", false), ("a\\", false), ("a\nb=c", false)]
        }
        ValueKind::Words => vec![
            ("*", true),
            ("ruok", true),
            ("ruok, stat ,mntr", true),
            ("", false),
            ("ruok,", false),
            ("ruok stat", false),
            ("*,ruok", false),
            ("ru-ok", false),
        ],
        ValueKind::OneOf(words) => words
            .iter()
            .map(|word| (*word, true))
            .chain([("", false), ("lz4", false), ("GZ", false)])
            .collect(),
        ValueKind::Digest => vec![
            ("super:xQJmxLMiHGwaqBvst5y6rkB6HQs=", true),
            ("super:secret", false),
            ("xQJmxLMiHGwaqBvst5y6rkB6HQs=", false),
            ("super:xQJmxLMiHGwaqBvst5y6rkB6HQs=:x", false),
            (":xQJmxLMiHGwaqBvst5y6rkB6HQs=", false),
        ],
    };
    let mut cases: Vec<(String, bool)> =
        texts.into_iter().map(|(text, valid)| (text.to_owned(), valid)).collect();
    if let ValueKind::Number { min, max } = kind {
        let (min, max) = (min.cast_signed(), max.cast_signed());
        let bounds = [(min - 1, false), (min, true), (max, true), (max + 1, false)];
        cases.extend(bounds.map(|(number, valid)| (number.to_string(), valid)));
    }
    cases
}

/// Fault: `jute.maxbuffer` was accepted up to 999999999, where the server stops at 536870911 and never starts; the
/// API server took `snapCount: "0"`, which local mode refuses.
#[test]
fn every_key_is_accepted_at_its_bounds_and_refused_beyond_by_all_that_check_it() {
    let directory = tempfile::tempdir().expect("a directory");
    for key in config_keys() {
        for (value, valid) in cases(key.kind) {
            let config: Vec<(&str, &str)> = [(key.name, value.as_str())]
                .into_iter()
                .chain(companions(key.name).iter().copied())
                .collect();
            check(&config, valid, directory.path());
        }
    }
}

/// Fault: timeouts that contradict each other were accepted, and every member of the first bootstrap ended with
/// exit code 2 for ever.
#[test]
fn session_timeouts_that_contradict_each_other_are_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let cases: [(&[(&str, &str)], bool); 9] = [
        (&[("minSessionTimeout", "5000"), ("maxSessionTimeout", "4999")], false),
        (&[("minSessionTimeout", "5000"), ("maxSessionTimeout", "5000")], true),
        (&[("maxSessionTimeout", "3999")], false),
        (&[("maxSessionTimeout", "4000")], true),
        (&[("tickTime", "500"), ("maxSessionTimeout", "3999")], true),
        (&[("tickTime", "500"), ("maxSessionTimeout", "999")], false),
        (&[("minSessionTimeout", "40001")], false),
        (&[("minSessionTimeout", "40000")], true),
        (&[("tickTime", "500"), ("minSessionTimeout", "10001")], false),
    ];
    for (config, valid) in cases {
        check(config, valid, directory.path());
        let (errors, _) = server_says(&with(config), TransitionLevel::Off, directory.path());
        assert_eq!(errors.is_empty(), valid, "the server on {config:?}: {errors:?}");
    }
}

/// Fault: keys were accepted that did nothing. One that would leave members without clients is not taken either.
#[test]
fn no_key_is_accepted_that_the_server_does_not_use() {
    for key in config_keys() {
        assert!(
            matches!(treatment(key.name), Some(Treatment::Used | Treatment::TlsDetail(_))),
            "{}",
            key.name
        );
    }
    assert!(!validate(&with(&[("leaderServes", "false")]), None).is_empty());
}

/// Fault: the API server said that some key may not be set, but neither which one nor why.
#[test]
fn each_setting_of_the_server_may_be_set_or_the_refusal_names_it_and_the_reason() {
    let refusal = |key: &str| {
        let ensemble = with(&[("tickTime", "500"), (key, "1")]);
        let message = validate(&ensemble, None).pop().expect("a refusal").message;
        message.strip_prefix(key).expect(&message).to_owned()
    };
    let unknown = refusal("snapCont");
    for key in with_effect().filter(|key| config_keys().all(|allowed| allowed.name != key)) {
        assert_ne!(refusal(&key), unknown, "{key} needs a reason, or a `spec` in the table");
    }
    assert!(refusal("server.4").contains("spec.replicas"));
}

/// The server knows all settings that the operator writes for TLS and logins, at every step.
#[test]
fn the_server_takes_all_settings_of_tls_and_of_logins_without_a_word() {
    let directory = tempfile::tempdir().expect("a directory");
    let users = directory.path().join("users");
    std::fs::create_dir(&users).expect("a directory");
    let login =
        r#"Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_ann="secret"; };"#;
    std::fs::write(users.join("jaas.conf"), login).expect("a login configuration");
    for (auth, plaintext) in [("Need", true), ("Want", false), ("None", true)] {
        let mut ensemble = with(&[]);
        let tls = json!({
            "client": { "secretName": "a", "clientAuth": auth, "plaintext": plaintext }, "quorum": { "secretName": "b" }
        });
        ensemble.spec.tls = serde_json::from_value(tls).expect("a TlsSpec");
        let also_accept = if auth == "Want" { &["ZkNode", "Certificate"][..] } else { &[] };
        let users = json!({ "secretName": "users", "required": true, "alsoAccept": also_accept });
        ensemble.spec.auth = serde_json::from_value(users).expect("an AuthSpec");
        for step in TransitionLevel::ALL {
            let (errors, warnings) = server_says(&ensemble, step, directory.path());
            assert_eq!((errors, warnings), (Vec::new(), Vec::new()), "{auth} at {step:?}");
        }
    }
}

/// Fault: it was rolled out to every member, and none knew a user any more.
#[test]
fn a_login_configuration_without_users_is_an_error_of_the_first_member() {
    let directory = tempfile::tempdir().expect("a directory");
    let users = directory.path().join("users");
    std::fs::create_dir(&users).expect("a directory");
    std::fs::write(users.join("jaas.conf"), "Client { a.Module required; };").expect("a login configuration");
    let mut ensemble = with(&[]);
    ensemble.spec.auth = serde_json::from_value(json!({ "secretName": "users" })).expect("an AuthSpec");
    let (errors, _) = server_says(&ensemble, TransitionLevel::Off, directory.path());
    assert!(errors.len() == 1 && errors[0].contains("Server"), "{errors:?}");
}
