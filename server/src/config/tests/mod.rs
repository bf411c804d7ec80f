mod as_saved;
mod guide;
mod other_programs;
mod protection;
mod secure_port;
mod spelling;

use std::path::PathBuf;

use super::jvm_flags::Word;
use super::metrics::Protocol;
use super::properties::{self, PropertyOrigin};
use super::sasl::LoginConfig;
use super::server_line::parse_host_port;
use super::tls::{ClientAuth, RevocationCheck, StoreKind};
use super::{Config, Diagnostic, JvmFlags, ServerLine, Sources, WordList, load};

/// A configuration file in a directory of its own, with `myid` if needed.
struct Files {
    dir: tempfile::TempDir,
}

impl Files {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().expect("temporary directory") }
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::write(&path, text).expect("write");
        path
    }

    fn load(&self, text: &str) -> Result<super::LoadedConfig, Vec<Diagnostic>> {
        let data = format!("dataDir={}\n", self.dir.path().display());
        let file = self.write("zoo.cfg", &format!("{text}\n{data}"));
        load(&Sources { file: Some(file), ..Sources::default() })
    }

    fn config(&self, text: &str) -> Config {
        self.load(text).expect("valid").config
    }

    /// Warnings as text, without the directory.
    fn warnings(&self, text: &str) -> Vec<String> {
        self.texts(self.load(text).expect("valid").warnings)
    }

    /// Errors as text, without the directory.
    fn errors(&self, text: &str) -> Vec<String> {
        self.texts(self.load(text).expect_err("must be refused"))
    }

    fn texts(&self, faults: Vec<Diagnostic>) -> Vec<String> {
        let dir = format!("{}/", self.dir.path().display());
        faults.into_iter().map(|fault| fault.to_string().replace(&dir, "")).collect()
    }
}

const THREE: &str = "tickTime=2000\ninitLimit=10\nsyncLimit=5\nclientPort=2181\nserver.1=a:2888:3888\n\
                     server.2=b:2888:3888\nserver.3=c:2888:3888:observer\n";

#[test]
fn properties_follow_java_in_comments_separators_escapes_and_continuations() {
    let text = "# comment\n! also\n\na=1\nb : 2\nc 3\n  d\\ e = x\\ty \nlong=one,\\\n   two\nunicode=\\u0041\nlast\n";
    let found: Vec<_> =
        properties::parse("f", text).into_iter().map(|p| (p.key, p.value, p.origin.line)).collect();
    let expected = [
        ("a", "1", 4),
        ("b", "2", 5),
        ("c", "3", 6),
        ("d e", "x\ty", 7),
        ("long", "one,two", 8),
        ("unicode", "A", 10),
        ("last", "", 11),
    ];
    let expected: Vec<_> =
        expected.iter().map(|(k, v, line)| ((*k).to_owned(), (*v).to_owned(), *line)).collect();
    assert_eq!(found, expected);
}

#[test]
fn a_minimal_file_gets_the_defaults_of_upstream() {
    let config = Files::new().config("tickTime=2000\nclientPort=2181");
    assert!(config.ensemble.is_none() && config.peer.membership.is_none());
    assert_eq!(
        (config.live.get().min_session_timeout, config.live.get().max_session_timeout),
        (4000, 40_000)
    );
    assert_eq!((config.live.get().max_per_ip, config.client.outstanding_limit), (60, 1000));
    assert_eq!((config.peer.snap_count, config.peer.commit_log_count), (100_000, 500));
    assert_eq!(config.peer.snap_size_limit, 4 << 30);
    assert_eq!(config.storage.prealloc_bytes, 64 << 20);
    assert_eq!(config.storage.max_record, 2 * 0xf_ffff);
    assert_eq!(config.storage.data_log_dir, config.storage.data_dir);
    assert!(config.storage.force_sync && config.storage.db_autocreate && config.admin.enabled);
    assert_eq!(config.admin.address.to_string(), "0.0.0.0:8080");
    assert!(config.metrics.is_none());
    assert!(config.live.get().words.allows("srvr") && !config.live.get().words.allows("ruok"));
}

#[test]
fn an_ensemble_is_read_with_roles_and_canonical_texts() {
    let files = Files::new();
    files.write("myid", "2\n");
    let config = files.config(THREE);
    let members = config.ensemble.expect("distributed");
    let texts: Vec<String> = members.members.values().map(|member| member.line.to_string()).collect();
    assert_eq!(texts, ["a:2888:3888:participant", "b:2888:3888:participant", "c:2888:3888:observer"]);
    assert_eq!(config.my_id.0, 2);
    assert_eq!(config.net.learner_connect_limit.as_millis(), 20_000);
}

#[test]
fn one_server_line_runs_standalone_and_with_standalone_off_as_an_ensemble_of_one() {
    let files = Files::new();
    files.write("myid", "1");
    let base = "tickTime=2000\ninitLimit=5\nsyncLimit=2\nclientPort=2181\nserver.1=a:2888:3888\n";
    assert!(files.config(base).ensemble.is_none());
    assert!(files.config(&format!("{base}standaloneEnabled=false")).ensemble.is_some());
}

#[test]
fn every_bad_value_is_reported_with_file_line_and_what_is_allowed() {
    let text = "tickTime=fast\nclientPort=99999\nforceSync=maybe\nquorumListenOnAllIPs=1";
    assert_eq!(
        Files::new().errors(text),
        [
            "zoo.cfg:1: invalid value \"fast\" for tickTime: expected a whole number from 1 to 3600000",
            "zoo.cfg:2: invalid value \"99999\" for clientPort: expected a whole number from 0 to 65535",
            "zoo.cfg:4: invalid value \"1\" for quorumListenOnAllIPs: expected true or false",
        ]
    );
}

#[test]
fn a_missing_required_key_names_the_file() {
    let files = Files::new();
    files.write("myid", "1");
    let text = THREE.replace("initLimit=10\n", "").replace("syncLimit=5\n", "");
    let errors = files.errors(&text);
    assert_eq!(errors[0], "zoo.cfg: initLimit is not set: a whole number from 1");
    assert_eq!(errors[1], "zoo.cfg: syncLimit is not set: a whole number from 1");
}

#[test]
fn an_unknown_key_is_a_warning_with_its_line() {
    let loaded = Files::new().load("tickTime=2000\nclientPort=2181\nsnapsize=5").expect("valid");
    let warnings: Vec<_> = loaded.warnings.iter().map(ToString::to_string).collect();
    assert!(
        warnings.iter().any(|w| w.ends_with("zoo.cfg:3: unknown key snapsize: it has no effect")),
        "{warnings:?}"
    );
}

#[test]
fn sessions_must_not_look_like_ttl_nodes() {
    let text = |id: u8, more: &str| {
        format!("{}\n{more}\nextendedTypesEnabled=true", THREE.replace("server.1=", &format!("server.{id}=")))
    };
    for (id, more, allowed) in [
        (254, "", true),
        (255, "", false),
        (127, "emulate353TTLNodes=true", true),
        (128, "emulate353TTLNodes=true", false),
    ] {
        let files = Files::new();
        files.write("myid", &id.to_string());
        let refused = files.load(&text(id, more)).err().unwrap_or_default();
        let told = refused.iter().any(|fault| fault.message.contains(&format!("this is server {id}")));
        assert_eq!((refused.is_empty(), told), (allowed, !allowed), "{id} {more}: {refused:?}");
    }
}

/// Fault: a bad value of a key that is read in two places was reported twice.
#[test]
fn nothing_is_reported_twice() {
    let errors = Files::new().errors("clientPort=2181\nobserverMasterPort=x\nreconfigEnabled=y");
    assert_eq!(errors.len(), 2, "{errors:?}");
}

#[test]
fn a_server_without_myid_or_absent_from_the_list_is_refused() {
    let files = Files::new();
    assert!(files.errors(THREE)[0].starts_with("myid: cannot be read"));
    files.write("myid", "9");
    assert_eq!(
        files.errors(THREE),
        ["zoo.cfg:5: there is no server.9, and myid says 9: there are server.1, server.2, server.3"]
    );
    files.write("myid", "first");
    assert_eq!(files.errors(THREE)[0], "myid:1: \"first\" is no id for this server: 0 to 255");
    files.write("myid", "1023");
    assert_eq!(files.errors(&THREE.replace("server.1", "server.1023")).len(), 1, "only the id is wrong");
    files.write("myid", "-1");
    assert_eq!(files.errors(THREE)[0], "myid:1: \"-1\" is no id for this server: 0 to 255");
    assert_eq!(files.config("clientPort=2181").my_id.0, 1, "alone it needs none");
}

#[test]
fn an_oracle_is_refused_rather_than_ignored() {
    let errors = Files::new().errors("tickTime=2000\nclientPort=2181\noraclePath=/o");
    assert!(errors[0].contains("does not support an oracle"), "{errors:?}");
}

#[test]
fn schemes_that_are_not_available_cannot_be_required() {
    let base = "tickTime=2000\nclientPort=2181\n";
    let files = Files::new();
    let rules = |text: &str| files.config(&format!("{base}{text}")).peer.rules;
    let schemes = |text: &str| -> Vec<String> {
        rules(text).required_schemes.iter().map(ToString::to_string).collect()
    };
    assert_eq!(schemes("enforce.auth.enabled=true\nenforce.auth.schemes=digest, ip"), ["digest", "ip"]);
    assert!(schemes("enforce.auth.schemes=digest").is_empty(), "it is not enabled");
    for text in [
        "enforce.auth.enabled=true",
        "enforce.auth.enabled=true\nenforce.auth.schemes=nosuch",
        "enforce.auth.enabled=true\nenforce.auth.schemes=digest\nDigestAuthenticationProvider.enabled=false",
        "DigestAuthenticationProvider.digestAlg=MD5",
    ] {
        files.errors(&format!("{base}{text}"));
    }
    let provider = "authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider";
    let names = rules(&format!("ensembleAuthName=one, two\n{provider}")).ensemble_names;
    assert_eq!(names.as_deref(), Some(&["one".into(), "two".into()][..]));
    assert_eq!(rules(provider).ensemble_names.as_deref(), Some(&[][..]));
    assert_eq!(rules("ensembleAuthName=one").ensemble_names, None);
}

/// Fault: a custom provider ended the start. Upstream logs a warning and starts.
#[test]
fn an_unknown_authentication_provider_is_a_warning() {
    let files = Files::new();
    let text =
        format!("tickTime=2000\ndataDir={}\nauthProvider.7=com.example.Own", files.dir.path().display());
    let warnings = files.load(&text).expect("it starts").warnings;
    assert!(warnings.iter().any(|warning| warning.message.contains("com.example.Own")), "{warnings:?}");
}

#[test]
fn the_section_for_clients_offers_passwords_or_tickets() {
    let files = Files::new();
    let base = "tickTime=2000\nclientPort=2181\nsessionRequireClientSASLAuth=true\n\
                authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";
    let login = |module: &str, more: &str| {
        let jaas = files.write("jaas.conf", &format!("Server {{ {module}; }};"));
        format!("{base}java.security.auth.login.config={}\n{more}", jaas.display())
    };
    assert!(files.config(base).sasl.clients.is_none(), "clients cannot log in, but the server starts");
    let digest = login("a.DigestLoginModule required user_bob=x", "");
    assert!(matches!(files.config(&digest).sasl.clients, Some(LoginConfig::Digest(_))));
    let kerberos = "a.Krb5LoginModule required useKeyTab=true";
    let tickets = format!("{kerberos} keyTab=\"/keys\" principal=\"zookeeper/host@REALM\"");
    let Some(LoginConfig::Kerberos(found)) = files.config(&login(&tickets, "")).sasl.clients else {
        panic!("no Kerberos");
    };
    assert_eq!((found.principal.as_str(), found.keytab.as_deref()), ("zookeeper/host@REALM", Some("/keys")));
    for (module, more) in [
        ("a.OtherLoginModule required", ""),
        ("a.Krb5LoginModule required principal=\"zookeeper/host\"", ""),
        (kerberos, ""),
        (&tickets, "security.auth_to_local=RULE:[1:$1](a"),
    ] {
        files.errors(&login(module, more));
    }
}

#[test]
fn metrics_have_a_port_of_their_own_with_or_without_tls() {
    let files = Files::new();
    let provider =
        "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
    let stores =
        "metricsProvider.ssl.keyStore.location=/k.pem\nmetricsProvider.ssl.trustStore.location=/t.pem";
    let read = |ports: &str| {
        let config = files.config(&format!("clientPort=2181\n{provider}\n{stores}\n{ports}"));
        let metrics = config.metrics.expect("the provider");
        let ports: Vec<_> =
            metrics.ports.into_iter().map(|(address, speaks)| (address.port, speaks)).collect();
        (ports, metrics.tls.map(|tls| tls.client_auth))
    };
    let (need, none) = (Some(ClientAuth::Need), Some(ClientAuth::None));
    let key = |name: &str| format!("metricsProvider.{name}");
    assert_eq!(read(""), (vec![(7000, Protocol::Http)], None));
    assert_eq!(read(&key("httpsPort=7443")), (vec![(7443, Protocol::Https)], need));
    let both = [key("httpPort=7000"), key("httpsPort=7443"), key("ssl.need.client.auth=false")].join("\n");
    let both = read(&format!("{both}\n{}", key("ssl.want.client.auth=false")));
    assert_eq!(both, (vec![(7000, Protocol::Http), (7443, Protocol::Https)], none));
    let one = read(&[key("httpPort=7443"), key("httpsPort=7443")].join("\n"));
    assert_eq!(one, (vec![(7443, Protocol::Both)], need));
    files.errors(&format!("{provider}\nmetricsProvider.httpsPort=7443"));
}

#[test]
fn defines_and_environment_are_read_and_the_file_wins() {
    let files = Files::new();
    let file = files
        .write("zoo.cfg", &format!("tickTime=2000\nsnapCount=7\ndataDir={}", files.dir.path().display()));
    let sources = Sources {
        file: Some(file),
        defines: vec!["zookeeper.snapCount=9".to_owned(), "jute.maxbuffer=4096".to_owned()],
        env_properties: Some(
            "zookeeper.4lw.commands.whitelist=*\nzookeeper.commitLogCount=900\nzookeeper.skipACL=yes"
                .to_owned(),
        ),
        env_flags: words("-Xmx1g -Dzookeeper.admin.serverPort=9090 -Dfile.encoding=x"),
        ..Sources::default()
    };
    let loaded = load(&sources).expect("valid");
    assert_eq!((loaded.config.peer.snap_count, loaded.config.client.max_buffer), (7, 4096));
    assert_eq!(loaded.config.live.get().words, WordList::All);
    assert!(loaded.config.peer.rules.skip_acl, "only in the file it has another name");
    assert_eq!((loaded.config.peer.commit_log_count, loaded.config.admin.address.port), (900, 9090));
    assert!(loaded.warnings.iter().any(|w| w.message.contains("snapCount is also set at -D (to \"9\")")));
}

/// Fault: properties for clients in `JVMFLAGS` were read as members without a number (`SaslKerberosAuthOverSSLTest`).
#[test]
fn properties_for_clients_are_no_members() {
    let files = Files::new();
    let file = files.write("zoo.cfg", &format!("clientPort=2181\ndataDir={}", files.dir.path().display()));
    let flags = "-Dzookeeper.server.principal=zookeeper/host@REALM -Dzookeeper.server.realm=REALM".to_owned();
    let sources = Sources { file: Some(file), env_flags: words(&flags), ..Sources::default() };
    assert!(load(&sources).expect("valid").config.peer.membership.is_none());
}

#[test]
fn a_dynamic_file_gives_the_members_and_its_name_the_version() {
    let files = Files::new();
    files.write("myid", "1");
    let dynamic = files
        .write("zoo.cfg.dynamic.100000002", "server.1=a:2888:3888;2181\nserver.2=b:2888:3888;[::1]:2182");
    let base = format!("tickTime=2000\ninitLimit=5\nsyncLimit=2\ndynamicConfigFile={}", dynamic.display());
    let config = files.config(&base);
    let membership = config.ensemble.expect("distributed");
    assert_eq!(membership.version, 0x1_0000_0002);
    assert_eq!(config.client.address.expect("from the line").to_string(), "0.0.0.0:2181");
    let second = membership.line(zk_jute::ServerId(2)).expect("a member");
    assert_eq!(second.to_string(), "b:2888:3888:participant;[::1]:2182");
    let errors = files.errors(&format!("{base}\nserver.3=c:1:2"));
    assert!(errors[0].contains("server.3 must be in the dynamic configuration file"), "{errors:?}");
}

/// Fault: a file without `tickTime` was refused. Upstream uses 3000 ms.
#[test]
fn an_unset_tick_time_is_upstreams_default() {
    let config = Files::new().config("clientPort=2181");
    assert_eq!(config.peer.tick_ms, 3000);
    assert_eq!(
        (config.live.get().min_session_timeout, config.live.get().max_session_timeout),
        (6000, 60_000)
    );
}

/// Fault: negative values were refused, which upstream reads as "off", "unlimited" or the default. Client port 0 was
/// read as "any port".
#[test]
fn negative_values_mean_what_they_mean_upstream() {
    let files = Files::new();
    files.write("myid", "1");
    let loaded = files
        .load(&format!(
            "{}autopurge.purgeInterval=-1\nautopurge.snapRetainCount=-1\nmaxClientCnxns=-1\nmaxCnxns=-1\n\
             observerMasterPort=-1\nclientPortListenBacklog=-2\nelectionPortBindRetry=-1\nclientPort=0\n\
             preAllocSize=-1\ntxnLogSizeLimitInKb=-2\nsnapSizeLimitInKb=-2",
            THREE.replace("clientPort=2181\n", "")
        ))
        .expect("valid");
    let config = loaded.config;
    assert_eq!((config.live.get().purge_interval, config.live.get().snap_retain_count), (None, 3));
    assert_eq!((config.live.get().max_per_ip, config.live.get().max_total), (0, 0));
    assert_eq!((config.client.address, config.client.backlog), (None, None));
    assert_eq!((config.net.observer_master_port, config.net.bind_retries), (None, Some(3)));
    assert!(!config.peer.observer_master);
    assert_eq!((config.storage.prealloc_bytes, config.storage.log_size_limit), (0, None));
    assert_eq!(config.peer.snap_size_limit, u64::MAX);
    let warned = |text: &str| loaded.warnings.iter().any(|warning| warning.message.contains(text));
    assert!(warned("snapRetainCount=-1 is too low") && warned("electionPortBindRetry=-1"));
}

/// Fault: `-Djute.maxbuffer=0x9fffff`, as many guides write it, was refused.
#[test]
fn numbers_are_read_in_hexadecimal_too_and_a_buffer_beyond_all_bounds_is_cut() {
    let base = "clientPort=2181\njute.maxbuffer=";
    assert_eq!(Files::new().config(&format!("{base}0x9fffff")).client.max_buffer, 0x9f_ffff);
    assert_eq!(Files::new().config(&format!("{base}2147483647")).client.max_buffer, 0x1fff_ffff);
    for bad in ["0x", "0x-5", "#+5", "0xfg"] {
        assert!(Files::new().warnings(&format!("{base}{bad}")).concat().contains("invalid value"), "{bad}");
    }
}

/// Fault: a line `version=`, as upstream writes it into `zoo.cfg.dynamic.next`, was refused, and a version in the
/// name of a file was only found after `.dynamic.`.
#[test]
fn the_version_of_a_dynamic_file_is_in_its_name_or_else_in_its_line() {
    let files = Files::new();
    files.write("myid", "1");
    let lines = "server.1=a:2888:3888;2181\nserver.2=b:2888:3888\n";
    let load = |name: &str, version: &str| {
        let dynamic = files.write(name, &format!("{lines}{version}"));
        let text = format!("initLimit=5\nsyncLimit=2\ndynamicConfigFile={}", dynamic.display());
        files.load(&text).map(|loaded| {
            let warned = loaded.warnings.iter().any(|warning| warning.message.contains("which wins"));
            (loaded.config.ensemble.expect("distributed").version, warned)
        })
    };
    assert_eq!(load("zoo.cfg.dynamic.next", "version=1a00000003"), Ok((0x1a_0000_0003, false)));
    assert_eq!(load("zoo.cfg.dynamic", ""), Ok((0, false)));
    assert_eq!(load("members.b", ""), Ok((0xb, false)));
    assert_eq!(load("zoo.cfg.dynamic.5", "version=5"), Ok((5, false)));
    assert_eq!(load("zoo.cfg.dynamic.5", "version=6"), Ok((5, true)));
    let errors = load("zoo.cfg.dynamic", "version=new").expect_err("no number");
    assert!(
        errors[0].to_string().contains("zoo.cfg.dynamic:3: invalid value \"new\" for version"),
        "{errors:?}"
    );
}

#[test]
fn groups_and_weights_make_a_hierarchy_and_must_cover_every_voter() {
    let files = Files::new();
    files.write("myid", "1");
    let config = files.config(&format!("{THREE}group.1=1:3\ngroup.2=2\nweight.2=0"));
    let members = config.ensemble.expect("distributed").members;
    assert_eq!((members[&zk_jute::ServerId(2)].group, members[&zk_jute::ServerId(2)].weight), (Some(2), 0));
    assert!(files.errors(&format!("{THREE}group.1=1"))[0].contains("server.2 is in no group.N"));
}

/// Fault: `30m`, which upstream takes since 3.10, stopped the start.
#[test]
fn the_purge_interval_counts_hours_unless_it_has_a_unit() {
    let seconds = |value: &str| {
        let config = Files::new().config(&format!("clientPort=2181\nautopurge.purgeInterval={value}"));
        config.live.get().purge_interval.map(|interval| interval.as_secs())
    };
    assert_eq!(
        ["2", "2h", "30m", "30M", "1d", "90s", "5000ms"].map(seconds),
        [7200, 7200, 1800, 1800, 86_400, 90, 5].map(Some)
    );
    assert_eq!(["0", "-1", "0s", "-5m"].map(seconds), [None; 4]);

    for wrong in ["1y", "h", "1.5", "soon"] {
        let errors = Files::new().errors(&format!("clientPort=2181\nautopurge.purgeInterval={wrong}"));
        assert!(
            errors[0].starts_with("zoo.cfg:2") && errors[0].ends_with("such a duration as 30m"),
            "{errors:?}"
        );
    }
}

#[test]
fn server_lines_are_read_in_every_form_and_written_canonically() {
    for (text, canonical) in [
        ("h:1:2", "h:1:2:participant"),
        ("h:1:2;", "h:1:2:participant"),
        ("h:1:2:observer", "h:1:2:observer"),
        ("h:1:2:PARTICIPANT;2181", "h:1:2:participant;0.0.0.0:2181"),
        ("[::1]:1:2;[::]:2181", "[::1]:1:2:participant;[::]:2181"),
        ("h:1:2;2181;2281", "h:1:2:participant;0.0.0.0:2181;0.0.0.0:2281"),
        ("h:1:2;;2281", "h:1:2:participant;;0.0.0.0:2281"),
        ("h:1:2; ; [::1]:2281;", "h:1:2:participant;;[::1]:2281"),
        ("b:1:2|a:3:4:observer", "a:3:4|b:1:2:observer"),
    ] {
        let line = ServerLine::parse(text, true).expect(text);
        assert_eq!(line.to_string(), canonical);
        assert_eq!(ServerLine::parse(canonical, true).expect(canonical).to_string(), canonical);
    }
    for bad in [
        "h",
        "h:1",
        "h:1:1",
        "h:0:2",
        "h:1:2:king",
        "h:1:2:3:4",
        "::1:1:2",
        "h:1:2;x:y",
        "h:1:2;2181;2181",
        "h:1:2;2181;2281;2381",
        "h:1:2;;;2281",
        ":1:2",
        "a:1:2:observer|b:1:2:participant",
    ] {
        assert!(ServerLine::parse(bad, true).is_err(), "{bad} must be refused");
    }
    assert!(ServerLine::parse("a:1:2|b:1:2", false).is_err());
    assert_eq!(parse_host_port("[fe80::1]:3888").expect("v6").host, "fe80::1");
}

#[test]
fn origins_without_lines_are_just_names() {
    assert_eq!(PropertyOrigin::whole("-D").to_string(), "-D");
}

#[test]
fn the_example_files_are_accepted_without_a_warning() {
    let examples = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
    let mut seen = 0;
    for entry in std::fs::read_dir(examples).expect("examples") {
        let path = entry.expect("entry").path();
        if path.extension().is_none_or(|extension| extension != "cfg") {
            continue;
        }
        seen += 1;
        let files = Files::new();
        files.write("myid", "1");
        let text = std::fs::read_to_string(&path).expect("text");
        let text = text.replace("/var/lib/zookeeper", &files.dir.path().display().to_string());
        let file = files.write("zoo.cfg", &text);
        let loaded = load(&Sources { file: Some(file), ..Sources::default() });
        let warnings = loaded.expect("accepted").warnings;
        assert!(warnings.is_empty(), "{}: {warnings:?}", path.display());
    }
    assert!(seen >= 2, "{seen} examples");
}

/// The files of a member after a reconfiguration: `zoo.cfg` with three members, and the files beside it or in the
/// data directory.
fn reconfigured(files: &Files, my_id: &str) -> String {
    files.write("myid", my_id);
    format!("{THREE}clientPort=2181\nreconfigEnabled=true\n")
}

#[test]
fn a_proposed_configuration_is_found_beside_zoo_cfg_and_counts_only_if_it_is_newer() {
    let files = Files::new();
    let text = reconfigured(&files, "1");
    let next = "server.1=a:2888:3888\nserver.4=d:2888:3888\nversion=100000005";
    files.write("zoo.cfg.dynamic.next", next);
    let members = files.config(&text).peer.membership.expect("distributed");
    assert_eq!(members.committed.version, 0);
    assert_eq!(members.seen.expect("newer").to_text(), next.replace("3888", "3888:participant"));
    files.write("zoo.cfg.dynamic.next", "server.1=a:2888:3888\nversion=0");
    assert_eq!(files.config(&text).peer.membership.expect("distributed").seen, None);
    let disabled = text.replace("reconfigEnabled=true", "reconfigEnabled=false");
    files.write("zoo.cfg.dynamic.next", next);
    assert_eq!(files.config(&disabled).peer.membership.expect("distributed").seen, None);
}

/// A volume that was moved to another pod must make neither two members with one id, nor one member with two
/// histories.
#[test]
fn an_id_the_platform_gives_must_agree_with_myid() {
    let files = Files::new();
    let file = files.write("zoo.cfg", &format!("{THREE}dataDir={}\n", files.dir.path().display()));
    let load_as = |id| {
        load(&Sources { file: Some(file.clone()), my_id: Some(zk_jute::ServerId(id)), ..Sources::default() })
    };
    assert_eq!(load_as(2).expect("without myid").config.my_id.0, 2);
    files.write("myid", "2\n");
    assert_eq!(load_as(2).expect("equal").config.my_id.0, 2);
    let faults = load_as(3).expect_err("another one's data");
    assert!(
        faults[0].to_string().ends_with("this is the data of server 2, but this host must be server 3"),
        "{}",
        faults[0]
    );
    // With data.unusable=wait the store reports this.
    let text = format!("{THREE}dataDir={}\ndata.unusable=wait\n", files.dir.path().display());
    let file = files.write("zoo.cfg", &text);
    let load_as = |id| {
        load(&Sources { file: Some(file.clone()), my_id: Some(zk_jute::ServerId(id)), ..Sources::default() })
    };
    let config = load_as(3).expect("the store refuses it").config;
    assert_eq!((config.my_id.0, config.storage.my_id), (3, Some(zk_jute::ServerId(3))));
    assert_eq!(config.peer.on_unusable, zk_core::config::OnUnusable::Wait);
}

fn words(flags: &str) -> JvmFlags {
    let word = |text: &str| Word { variable: "JVMFLAGS", text: text.to_owned(), has_quoted_value: false };
    let words = flags.split(' ').map(word).collect();
    JvmFlags { words, ..JvmFlags::default() }
}

/// Fault: with `jute.maxbuffer` in the file, this server took writes that its Java peers could not read, and gave no warning.
#[test]
fn each_key_that_java_ignores_in_its_source_gets_a_warning() {
    for (line, flag, expected) in [
        ("jute.maxbuffer=4000000", "", "ignores it here: write -Djute.maxbuffer in JVMFLAGS"),
        ("", "-Dzookeeper.jute.maxbuffer=4000000", "ignores it here: write -Djute.maxbuffer in JVMFLAGS"),
        ("", "-Dzookeeper.maxClientCnxns=5", "ignores it here: write maxClientCnxns in zoo.cfg"),
        ("", "-DsnapCount=5", "no effect here, as in a Java server: write -Dzookeeper.snapCount"),
        ("maxClientCnxns=5", "-Djute.maxbuffer=4000000 -Dzookeeper.snapCount=5", ""),
    ] {
        let sources = Sources { file: Some("zoo.cfg".into()), env_flags: words(flag), ..Sources::default() };
        let settings = super::build::settings_of(&sources, super::build::properties_with(&sources, line));
        let told: String = settings.warnings.iter().map(ToString::to_string).collect();
        assert!(told.contains(expected) && told.is_empty() == expected.is_empty(), "{line} {flag}: {told}");
    }
}
