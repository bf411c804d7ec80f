//! Configuration files as editors save them and as people type them.

use zk_core::session::Derivation;

use super::*;
use crate::config::{LoadedConfig, client, written_value};

/// `text` with each line end: in UTF-8 with and without a byte order mark, and in UTF-16 with one.
fn forms(text: &str) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for end in ["\n", "\r\n", "\r"] {
        let plain = text.replace('\n', end);
        let marked = format!("\u{feff}{plain}");
        all.extend(
            [u16::to_le_bytes, u16::to_be_bytes].map(|order| marked.encode_utf16().flat_map(order).collect()),
        );
        all.extend([plain.into_bytes(), marked.into_bytes()]);
    }
    all
}

/// Loads a standalone server with these further lines, of which the first is line 3, and this file beside it.
fn load_bytes(
    files: &Files,
    lines: &[u8],
    (name, content): (&str, &[u8]),
) -> Result<LoadedConfig, Vec<String>> {
    let dir = files.dir.path();
    std::fs::write(dir.join(name), content).expect("write");
    let head = format!("dataDir={}\nclientPort=1\n", dir.display());
    let file = dir.join("zoo.cfg");
    std::fs::write(&file, [head.as_bytes(), lines].concat()).expect("write");
    load(&Sources { file: Some(file), ..Sources::default() }).map_err(|faults| files.texts(faults))
}

#[test]
fn a_comment_in_latin_1_is_harmless_and_a_value_is_refused_with_its_line() {
    let files = Files::new();
    let login = format!("java.security.auth.login.config={}/jaas.conf", files.dir.path().display());
    let read = |line: &[u8], password: &[u8]| {
        let jaas = [b"// f\xfcr\nServer { a.DigestLoginModule required\n user_bob=\"", password, b"\";\n};"]
            .concat();
        let lines = [b"# f\xfcr\n", login.as_bytes(), b"\n", line].concat();
        load_bytes(&files, &lines, ("jaas.conf", &jaas)).map(|loaded| loaded.config.sasl.clients.is_some())
    };
    assert_eq!(read(b"", "für".as_bytes()), Ok(true));

    for line in [&b"dataLogDir=/f\xfcr"[..], b"dataLogDir=/log\x1a"] {
        let errors = read(line, b"x").expect_err("a garbled path");
        assert_eq!(errors, [format!("zoo.cfg:5: dataLogDir {}", zk_text::file::GARBLED)]);

        // The scripts create the directory that `zk-server setting` prints.
        let sources = Sources { file: Some(files.dir.path().join("zoo.cfg")), ..Sources::default() };
        assert_eq!(written_value(&sources, "dataLogDir").map_err(|faults| files.texts(faults)), Err(errors));
    }
    let errors = read(b"", b"f\xfcr").expect_err("a garbled password");
    assert!(errors[0].contains("jaas.conf:3: has a byte"), "{errors:?}");
}

/// The last release derives passwords from each of these files. With any other secret, this member would end the sessions of its clients.
#[test]
fn a_session_secret_is_that_of_the_release_or_is_refused() {
    let files = Files::new();
    let line = format!("sessionSecretFile={}/secret", files.dir.path().display());
    let read = |content: &[u8]| {
        let loaded = load_bytes(&files, line.as_bytes(), ("secret", content))?;
        Ok::<_, Vec<String>>(loaded.config.live.get().session_passwords.given.clone())
    };
    let secret = "0123456789abcdefü";
    for form in forms(&format!("\u{feff}{secret} \nupstream\n")) {
        assert_eq!(read(&form), Ok(Derivation::Secret(secret.into())), "{form:?}");
    }

    let unmarked: Vec<u8> = secret.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (content, line) in [
        (&b"upstream\n0123456789abcdef\xfc"[..], 2),
        (b"0123456789abcdef\x1a", 1),
        (b"0123456789abcdef\0", 1),
        (&unmarked, 1),
    ] {
        let errors = read(content).expect_err("another secret");
        assert!(errors[0].contains(&format!("secret cannot be read: line {line} has a ")), "{errors:?}");
        assert!(errors[0].contains("rotate it"), "{errors:?}");
    }
}

/// Fault: the server said nothing, and refused the right token in an incident.
#[test]
fn a_token_that_is_no_text_is_named_at_the_start() {
    let files = Files::new();
    let line = format!("admin.actsTokenFile={}/token", files.dir.path().display());
    let is_named = |token: &[u8]| {
        let loaded = load_bytes(&files, line.as_bytes(), ("token", token)).expect("it starts");
        files.texts(loaded.warnings).iter().any(|text| text.contains("token line 1 has a byte"))
    };
    assert_eq!([is_named(b"f\xfcr"), is_named("für".as_bytes())], [true, false]);
}

#[test]
fn each_file_of_a_server_is_read_like_the_clean_one() {
    let files = Files::new();
    let dir = files.dir.path().display();
    let zoo = format!(
        "snapCount=7\n# ü\ndataDir={dir}\ninitLimit=5\nsyncLimit=2\ndynamicConfigFile={dir}/members\n\
         java.security.auth.login.config={dir}/jaas.conf\n"
    );
    let all = [
        ("zoo.cfg", zoo.as_str()),
        ("myid", "2\n"),
        ("members", "server.1=a:1:2;3\nserver.2=b:1:2;3\nserver.3=c:1:2;3\n"),
        ("jaas.conf", "Server { // users\n a.DigestLoginModule required\n user_bob=\"x\";\n};\n"),
    ];
    let paths = all.map(|(name, text)| files.write(name, text));
    let read = || {
        let loaded = load(&Sources { file: Some(paths[0].clone()), ..Sources::default() }).expect("valid");
        let config = loaded.config;
        (
            loaded.warnings,
            config.live.get().properties.clone(),
            config.my_id,
            config.ensemble,
            config.sasl.clients.is_some(),
        )
    };
    let clean = read();
    assert!(clean.4);
    for (path, (_, text)) in paths.iter().zip(all) {
        for form in forms(text) {
            std::fs::write(path, &form).expect("write");
            assert_eq!(read(), clean, "{form:?}");
        }
    }
}

/// Fault: with CR as line end the file was one comment, and the client connected without TLS.
#[test]
fn a_client_that_is_told_to_use_tls_never_goes_without() {
    let files = Files::new();
    let path = files.write("client.properties", "");
    let read = |bytes: &[u8]| {
        std::fs::write(&path, bytes).expect("write");
        client::load(Some(path.clone()), Vec::new())
    };
    let text = "# TLS\nzookeeper.client.secure=true\nzookeeper.ssl.trustStore.location=/t.pem\n";
    for form in forms(text) {
        assert!(read(&form).expect("valid").tls.is_some(), "{form:?}");
    }
    for typed in [
        text.to_uppercase(),
        text.replace("zoo", "Zoo"),
        text.replace("zoo", "-Dzoo"),
        text.replace("true", "yes"),
    ] {
        assert!(
            read(typed.as_bytes()).expect_err(&typed).iter().any(|fault| fault.origin.line == 2),
            "{typed}"
        );
    }
    let garbled = [text.as_bytes(), b"zookeeper.ssl.trustStore.password=f\xfcr"].concat();
    assert_eq!(read(&garbled).expect_err("Latin-1")[0].origin.line, 4);
    let utf32: Vec<u8> = text.chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
    assert!(read(&utf32).expect_err("UTF-32")[0].message.ends_with("save the whole file as UTF-8"));
}

#[test]
fn a_key_in_another_spelling_is_named() {
    let files = Files::new();
    for (written, key) in [
        ("datalogdir", "dataLogDir"),
        ("Server.1", "server.1"),
        ("maxConcurrentSnapSyncs", "leader.maxConcurrentSnapSyncs"),
    ] {
        assert_eq!(
            files.warnings(&format!("clientPort=1\n{written}=1")),
            [format!("zoo.cfg:2: {written} has no effect: write {key}")]
        );
    }
    let file = files.write("zoo.cfg", "ClientPort=1\nDataDir=/d");
    let faults = load(&Sources { file: Some(file), ..Sources::default() }).expect_err("no dataDir");
    assert_eq!(files.texts(faults), ["zoo.cfg:2: dataDir is not set: write dataDir, not DataDir"]);
}

/// Fault: the key began to work without a warning when this server replaced a Java server.
#[test]
fn a_key_with_the_prefix_of_system_properties_gives_a_warning() {
    let files = Files::new();
    let loaded = files.load("clientPort=1\nzookeeper.snapCount=7").expect("valid");
    assert_eq!(loaded.config.peer.snap_count, 7);
    assert_eq!(
        files.texts(loaded.warnings),
        [
            "zoo.cfg:2: zookeeper.snapCount is read as snapCount, and a Java server ignores it here: write snapCount in zoo.cfg, or remove it"
        ]
    );
    let password = "SASLAuthenticationProvider.superPassword";
    assert!(
        !files
            .config(&format!("clientPort=1\nzookeeper.{password}=x"))
            .live
            .get()
            .properties
            .contains_key(password)
    );
}

/// Fault: a standalone server, which Java starts, was refused for a JAAS file that it does not need.
#[test]
fn only_members_of_an_ensemble_need_logins_for_each_other() {
    let (files, line) = (Files::new(), "quorum.auth.enableSasl=true");
    files.write("myid", "1");
    assert_eq!(
        files.warnings(&format!("clientPort=1\n{line}\nserver.1=a:2:3")),
        [
            "zoo.cfg:3: only one server is configured: it runs standalone",
            "zoo.cfg:2: quorum.auth.enableSasl has no effect: the server runs standalone"
        ]
    );
    let errors = files.errors(&format!("{THREE}{line}"));
    assert!(errors[0].ends_with("is not set: name a JAAS file with the section QuorumServer"), "{errors:?}");
    let file = files.write("quorum.conf", "");
    let errors = files.errors(&format!("{THREE}{line}\nquorum.auth.loginConfig={}", file.display()));
    assert!(errors[0].ends_with("of quorum.auth.loginConfig has no section QuorumServer"), "{errors:?}");
}

#[test]
fn a_refused_port_is_not_also_reported_as_missing() {
    let errors = Files::new().errors("clientPort=21810000\nclientPortAddress=localhost");
    assert!(matches!(&errors[..], [only] if only.contains("invalid value")), "{errors:?}");
}

#[test]
fn quotes_around_a_value_give_a_warning() {
    let warnings = Files::new().warnings("clientPort=1\n4lw.commands.whitelist=\"ruok\"");
    assert_eq!(warnings, ["zoo.cfg:2: 4lw.commands.whitelist: the quotes are part of the value"]);
}

#[test]
fn a_comment_of_another_format_and_a_store_ask_for_no_protection() {
    for line in [";sslQuorum=true", "//secureClientPort=2281", "ssl.keystore.type=JKS"] {
        assert_eq!(Files::new().warnings(&format!("clientPort=1\n{line}")).len(), 1, "{line}");
    }
}

#[test]
fn a_protection_that_would_not_work_as_written_stops_the_start() {
    for line in [
        "SslQuorum=true",
        "sessionrequireclientsaslauth=true",
        "enforce.auth.enabled=yes",
        "admin.forceHttps=true # now",
    ] {
        assert!(
            Files::new().errors(&format!("clientPort=1\n{line}"))[0].starts_with("zoo.cfg:2: "),
            "{line}"
        );
    }
}
