//! Each key that has an effect, with its type, bounds, default, reload and use in `spec.config`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::key::Spec::{Digest, Like, Plain, Within, Words};
use crate::key::{Key, KeyKind, OnBadValue, Topic, Unit};

/// Upstream reads the key as an `int`, and takes any negative number for "off".
const ANY: i64 = i32::MIN as i64;
const INT: i64 = i32::MAX as i64;
const PORT: i64 = 65_535;
const HOUR: i64 = 3_600_000;
const BILLION: u64 = 999_999_999;
const PEBIBYTE: u64 = 1 << 50;

const STORES: &[&str] = &["PEM", "PKCS12", "JKS"];
/// The names of `SSLContext.getInstance`.
const CONTEXTS: &[&str] = &["TLSv1.3", "TLSv1.2", "TLS", "SSL", "Default"];
const DIGESTS: &[&str] = &[
    "SHA1", "SHA-1", "SHA-224", "SHA-256", "SHA-384", "SHA-512", "SHA224", "SHA256", "SHA384", "SHA512",
    "SHA3-224", "SHA3-256", "SHA3-384", "SHA3-512",
];

const NEW_CONNECTIONS: &str = "new connections";
const NEXT_CONNECT: &str = "each session when its client next connects";
const THROTTLE: &str = "new connections, and the throttle starts again with all its tokens";

const fn flag(name: &'static str) -> Key {
    Key::new(name, KeyKind::Flag)
}

const fn text(name: &'static str) -> Key {
    Key::new(name, KeyKind::Text)
}

const fn fraction(name: &'static str) -> Key {
    Key::new(name, KeyKind::Fraction)
}

const fn decimal(name: &'static str) -> Key {
    Key::new(name, KeyKind::Decimal)
}

const fn one_of(name: &'static str, words: &'static [&'static str]) -> Key {
    Key::new(name, KeyKind::OneOf(words))
}

const fn number(name: &'static str, min: i64, max: i64) -> Key {
    Key::new(name, KeyKind::Number { min, max, raises: false, unit: Unit::None })
}

const fn at_least(name: &'static str, min: i64, max: i64) -> Key {
    Key::new(name, KeyKind::Number { min, max, raises: true, unit: Unit::None })
}

const fn bytes(name: &'static str, min: i64, max: i64) -> Key {
    Key::new(name, KeyKind::Number { min, max, raises: false, unit: Unit::Bytes })
}

const fn millis(name: &'static str, min: i64, max: i64) -> Key {
    Key::new(name, KeyKind::Number { min, max, raises: false, unit: Unit::Milliseconds })
}

const fn hours(name: &'static str, min: i64, max: i64) -> Key {
    Key::new(name, KeyKind::Number { min, max, raises: false, unit: Unit::Hours })
}

/// An own key has `if_bad` if a release started in spite of a bad value.
#[rustfmt::skip]
pub(crate) const TABLE: &[(Topic, &[Key])] = &[
    (Topic::Ensemble, &[
        number("cnxTimeout", 1, INT).or("5000").spec(Within(1, 600_000)),
        at_least("commitLogCount", 500, 10_000_000).or("500").spec(Within(500, 10_000_000)),
        number("connectToLearnerMasterLimit", ANY, 1_000_000).or("0").parsed().spec(Within(1, 10_000)),
        text("dynamicConfigFile").parsed(),
        one_of("electionAlg", &["3"]).or("3").parsed(),
        number("electionPortBindRetry", ANY, INT).or("3").spec(Within(0, BILLION)),
        text("ensemble.id")
            .own("The [id of the ensemble](server.md#the-id-of-an-ensemble). Members with different ids refuse each other. While you change the id, list the old and the new one with a comma between them"),
        number("fastleader.maxNotificationInterval", 1, HOUR).or_computed("500, or 400 for an observer").spec(Within(1, 3_600_000)),
        number("fastleader.minNotificationInterval", 1, HOUR).or("200").spec(Within(1, 3_600_000)),
        flag("holdConnections").or("true").spec(Plain)
            .own("With `true`, a member [keeps its client connections open](../concepts/failures.md#held-connections) while the ensemble elects a new leader. With `false`, it closes them when it loses its leader"),
        number("initLimit", 0, 1_000_000).or_computed("required in an ensemble").parsed().spec(Within(1, 10_000)),
        number("leader.maxConcurrentDiffSyncs", 1, INT).or("100").spec(Within(1, 10_000)),
        number("leader.maxConcurrentSnapSyncs", 1, INT).or("10").spec(Within(1, 10_000)),
        number("leader.maxTimeToWaitForEpoch", -1, INT).or("-1").spec(Within(1, 3_600_000)),
        one_of("leaderServes", &["yes", "no"]).or("yes"),
        flag("multiAddress.enabled").or("false").parsed(),
        number("observerMasterPort", ANY, PORT).or("0").parsed(),
        one_of("peerType", &["participant", "observer"]).or_computed("the role in the member's `server.N` line").parsed(),
        flag("quorumListenOnAllIPs").or("false").parsed(),
        flag("reconfigEnabled").or("false").parsed(),
        flag("standaloneEnabled").or("true").parsed(),
        number("syncLimit", 0, 1_000_000).or_computed("required in an ensemble").parsed().spec(Within(1, 10_000)),
        flag("tcpKeepAlive").or("false").spec(Plain),
        number("tickTime", 1, HOUR).or("3000").parsed().spec(Within(50, 600_000)),
        text("version"),
    ]),
    (Topic::Clients, &[
        flag("announceClientAddresses").or("true").if_bad(OnBadValue::Lenient).spec(Plain)
            .own("With `false`, reading `/zookeeper/config` gives the members without their client addresses, so that Curator does not replace its connection string with them. Do not build a `reconfig` from that answer"),
        number("clientPort", 0, PORT).parsed(),
        text("clientPortAddress").or("0.0.0.0").parsed(),
        number("clientPortListenBacklog", ANY, INT).or("-1").parsed().spec(Within(1, 65_535)),
        flag("autoSessionSecret").or("true").spec(Plain)
            .own("With `false` on any member, the ensemble gives out the [session passwords](server.md#session-passwords) of Java ZooKeeper, and still accepts its own. Set it before a rollback to Java"),
        flag("clientTcpKeepAlive").or("false").spec(Plain),
        flag("emulate353TTLNodes").or("false").spec(Plain),
        flag("enforceQuota").or("false").spec(Plain),
        flag("extendedTypesEnabled").or("false").spec(Plain),
        number("jute.maxbuffer", 1024, INT).or("1048575").bare().spec(Within(1024, 536_870_911)),
        number("jute.maxbuffer.extrasize", 0, INT).or_computed("the value of `jute.maxbuffer`"),
        text("keeper.availabilityZone")
            .own("The availability zone that the member reports to ClickHouse in [`/keeper/availability_zone`](keeper.md#the-extensions), until the operator tells it another zone"),
        flag("keeper.extensions").or("true").spec(Plain)
            .own("With `false`, the member turns off the [extensions of ClickHouse Keeper](keeper.md#the-extensions), including Keeper's 64-bit request ids (xids) and its four-letter words"),
        flag("localSessionsEnabled").or("false").parsed().spec(Plain),
        flag("localSessionsUpgradingEnabled").or("true").parsed().spec(Plain),
        number("maxClientCnxns", ANY, INT).or("60").parsed().reloads(NEW_CONNECTIONS).spec(Within(0, 10_000_000)),
        number("maxCnxns", ANY, INT).or("0").reloads(NEW_CONNECTIONS).spec(Within(0, 10_000_000)),
        number("maxSessionTimeout", -1, INT).or_computed("20 ticks").parsed().reloads(NEXT_CONNECT).spec(Within(1, BILLION)),
        number("minSessionTimeout", -1, INT).or_computed("2 ticks").parsed().reloads(NEXT_CONNECT).spec(Within(1, BILLION)),
        number("nio.sessionlessCnxnTimeout", 1, INT).or("10000").spec(Within(1, BILLION)),
        flag("readonlymode.enabled").or("false").bare().spec(Plain),
        text("sessionSecretFile").protects().reloads(NEW_CONNECTIONS)
            .own("A file with a secret of your own for [session passwords](server.md#session-passwords), in place of the one that the members generate. The server also reloads the content of this file"),
        number("znode.container.checkIntervalMs", 1, 86_400_000).or("60000").bare().spec(Within(1, 86_400_000)),
        number("znode.container.maxNeverUsedIntervalMs", 0, INT).or("0").bare().spec(Within(0, BILLION)),
        number("znode.container.maxPerMinute", 1, 60_000_000).or("10000").bare().spec(Within(1, 60_000_000)),
    ]),
    (Topic::Storage, &[
        hours("autopurge.purgeInterval", ANY, INT).or("0").parsed().reloads("the next purge. If the change turns purging on, a purge begins at once").spec(Within(0, 8760)),
        at_least("autopurge.snapRetainCount", 3, INT).or("3").parsed().reloads("the next purge").spec(Within(3, 10_000)),
        flag("closeSessionTxn.enabled").or("true").spec(Plain),
        text("data.restoreId")
            .own("The operator sets it for a [restore in place](../tasks/restore.md#restore-in-place). At its first start with this value, the member moves its files into the [retained data](data-directory.md#retained-data) `replaced-VALUE`, and begins without data"),
        one_of("data.unusable", &["resync", "wait", "exit"]).or("resync")
            .own("What a member does if its data is unusable, or belongs to another member. With `resync`, it [repairs corrupt files](../concepts/corruption-and-repair.md#corrupt-files) from the other members, and exits for other causes. With `wait`, which the operator sets, it stays out of the ensemble until it is told to resync, and gives the reason in `/commands/member`. With `exit`, it exits with code 3"),
        text("dataDir").or_computed("required").parsed(),
        flag("datadir.autocreate").or("true"),
        text("dataLogDir").or_computed("the value of `dataDir`").parsed(),
        flag("db.autocreate").or("true"),
        flag("digest.enabled").or("true").if_bad(OnBadValue::AsMeant).spec(Plain),
        bytes("disk.lowBytes", 0, 1 << 60).or_computed("10 % of the volume, up to 2 GiB")
            .own("The free disk space below which the member warns. Well before that, it [deletes old snapshots and logs](server.md#disk-space), even with `autopurge.purgeInterval=0`. To prevent that, set both this key and `disk.criticalBytes` to 0"),
        bytes("disk.criticalBytes", 0, 1 << 60).or_computed("2.5 % of the volume, up to 256 MiB")
            .own("The free disk space below which the member refuses writes that add data. A leader also [hands over](server.md#disk-space) if the members with ample space are a quorum"),
        one_of("forceSync", &["yes", "no"]).or("yes"),
        number("fsync.warningthresholdms", 0, INT).or("1000").spec(Within(1, BILLION)),
        bytes("memory.dataMaxBytes", 1, 1 << 50).or_computed("70 % of the memory limit, minus 48 MiB").if_bad(OnBadValue::Lenient).spec(Within(1 << 20, PEBIBYTE / 2))
            .own("The most memory that the data may take, as the server counts it. At this size, the leader refuses writes that add data. With a value above the default, the server can be killed for lack of memory"),
        bytes("memory.limitBytes", 16 << 20, 1 << 50).or_computed("the limit of the container or the machine").if_bad(OnBadValue::Lenient).spec(Within(64 << 20, PEBIBYTE / 2))
            .own("The [memory](server.md#memory) that the process may use. It takes effect only if it is less than the limit of the container or the machine"),
        number("preAllocSize", ANY, 1 << 22).or("65536").spec(Within(64, 1_048_576)),
        millis("selfCheck.intervalMs", ANY, INT).or("60000").spec(Within(1000, 86_400_000))
            .own("How often a member checks that its [memory is intact](../concepts/corruption-and-repair.md#corrupt-memory), and that its files match its memory. After every 30 checks, it also [reads its newest snapshot and logs](../concepts/corruption-and-repair.md#the-scrub) to find corruption. With 0, it checks its memory only when it writes a snapshot"),
        flag("serializeLastProcessedZxid.enabled").or("true"),
        at_least("snapCount", 2, INT).or("100000").spec(Within(2, BILLION)),
        one_of("snapshot.compression.method", &["gz", "snappy"]).spec(Plain),
        flag("snapshot.trust.empty").or("false"),
        decimal("snapshotSizeFactor").or("0.33").spec(Plain),
        number("snapSizeLimitInKb", ANY, 1 << 40).or("4194304").spec(Within(0, BILLION)),
        number("txnLogSizeLimitInKb", ANY, 1 << 40).or("-1").spec(Within(0, BILLION)),
    ]),
    (Topic::Throttling, &[
        fraction("connection_throttle_decrease_ratio").or("0").reloads(THROTTLE).spec(Plain),
        fraction("connection_throttle_drop_decrease").or("0.002").reloads(THROTTLE).spec(Plain),
        fraction("connection_throttle_drop_increase").or("0.02").reloads(THROTTLE).spec(Plain),
        number("connection_throttle_fill_count", 1, INT).or("1").reloads(THROTTLE).spec(Within(1, BILLION)),
        number("connection_throttle_fill_time", 1, INT).or("1").reloads(THROTTLE).spec(Within(1, BILLION)),
        number("connection_throttle_freeze_time", -1, INT).or("-1").reloads(THROTTLE).spec(Within(0, BILLION)),
        number("connection_throttle_global_session_weight", 1, INT).or("3").reloads(THROTTLE).spec(Within(1, BILLION)),
        number("connection_throttle_local_session_weight", 1, INT).or("1").reloads(THROTTLE).spec(Within(1, BILLION)),
        number("connection_throttle_renew_session_weight", 1, INT).or("2").reloads(THROTTLE).spec(Within(1, BILLION)),
        number("connection_throttle_tokens", 0, INT).or("0").reloads(THROTTLE).spec(Within(0, BILLION)),
        flag("connection_throttle_weight_enabled").or("false").reloads(THROTTLE).spec(Plain),
        at_least("globalOutstandingLimit", 1, INT).or("1000").spec(Within(1, 10_000_000)),
        number("largeRequestMaxBytes", 1, INT).or("104857600").spec(Within(1, BILLION)),
        number("largeRequestThreshold", ANY, INT).or("-1").spec(Within(0, BILLION)),
        flag("request_stale_latency_check").or("false").spec(Plain),
        flag("request_throttle_drop_stale").or("true").spec(Plain),
        number("request_throttle_max_requests", ANY, INT).or("0").spec(Within(0, BILLION)),
        number("throttled_op_wait_time", ANY, INT).or("0").spec(Within(0, BILLION)),
    ]),
    (Topic::Authentication, &[
        flag("allowSaslFailedClients").or("false").spec(Plain),
        one_of("DigestAuthenticationProvider.digestAlg", DIGESTS).or("SHA1"),
        flag("DigestAuthenticationProvider.enabled").or("true").spec(Plain),
        text("DigestAuthenticationProvider.superDigest").spec(Digest),
        text("DigestAuthenticationProvider.superPasswordFile")
            .own("A file with the password of the [administrator](server.md#the-administrator), the `digest` user `super`. A change of the file needs no restart"),
        flag("enableEagerACLCheck").or("false").spec(Plain),
        flag("enforce.auth.enabled").or("false").protects().spec(Plain),
        text("enforce.auth.schemes").protects().spec(Like("digest,ip")),
        flag("enforceChroots").or("false").protects().spec(Plain)
            .own("With `true`, a client that authenticates with the password of a chroot can [use only that chroot](../tasks/chroots.md#confine-applications)"),
        text("ensembleAuthName"),
        flag("IPAuthenticationProvider.usexforwardedfor").or("false"),
        text("java.security.auth.login.config").bare().protects(),
        text("java.security.krb5.conf").bare().spec(Like("/etc/krb5/krb5.conf")),
        flag("kerberos.removeHostFromPrincipal").or("false").spec(Plain),
        flag("kerberos.removeRealmFromPrincipal").or("false").spec(Plain),
        text("letAnySaslUserDoX").spec(Like("anyone")),
        flag("quorum.auth.enableSasl").or("false").parsed().protects(),
        text("quorum.auth.kerberos.servicePrincipal").or("zkquorum/localhost").parsed().protects(),
        text("quorum.auth.learner.saslLoginContext").or("QuorumLearner").parsed().protects(),
        flag("quorum.auth.learnerRequireSasl").or("false").parsed().protects(),
        text("quorum.auth.loginConfig").protects()
            .own("A second JAAS file, which has the sections for authentication between members"),
        text("quorum.auth.server.saslLoginContext").or("QuorumServer").parsed().protects(),
        flag("quorum.auth.serverRequireSasl").or("false").parsed().protects(),
        text("sasl.serverconfig").or("Server"),
        text("SASLAuthenticationProvider.superPassword"),
        text("security.auth_to_local").or("DEFAULT").spec(Like("DEFAULT")),
        flag("sessionRequireClientSASLAuth").or("false").protects(),
        one_of("skipACL", &["yes", "no"]).or("no"),
        text("superUser").spec(Like("admin")),
        text("X509AuthenticationProvider.superUser").spec(Like("CN=admin")),
    ]),
    (Topic::Tls, &[
        flag("client.certReload").or("false"),
        flag("client.forceTls").or("false").protects()
            .own("With `true`, `clientPort` accepts only TLS connections"),
        flag("client.portUnification").or("false"),
        flag("com.sun.net.ssl.checkRevocation").or("false").bare().protects(),
        flag("fips-mode").or("true"),
        number("netty.server.outstandingHandshake.limit", ANY, INT).or("0").reloads(NEW_CONNECTIONS).spec(Within(0, 10_000_000)),
        flag("portUnification").or("false").parsed(),
        number("secureClientPort", 0, PORT).parsed().protects(),
        text("secureClientPortAddress").or("0.0.0.0").parsed(),
        flag("sslQuorum").or("false").parsed().protects(),
        flag("sslQuorumReloadCertFiles").or("false").parsed(),
        flag("ssl.allowReverseDnsLookup").or("false").protects().spec(Plain),
        text("ssl.ciphersuites").or_computed("all suites that the server supports").protects().spec(Like("TLS_AES_256_GCM_SHA384")),
        text("ssl.client.keyStore.keyLocation").protects()
            .own("The file with the private key, if the key store is a PEM file that does not contain the key"),
        text("ssl.client.keyStore.location").or_computed("the store `ssl.keyStore`").protects(),
        text("ssl.client.keyStore.password").protects(),
        text("ssl.client.keyStore.passwordPath").protects(),
        one_of("ssl.client.keyStore.type", STORES).or_computed("detected from the name or the content of the file").protects(),
        one_of("ssl.clientAuth", &["need", "want", "none"]).or("need").protects(),
        flag("ssl.clientHostnameVerification").or("false").protects().spec(Plain),
        flag("ssl.crl").or_computed("the value of `com.sun.net.ssl.checkRevocation`").protects().spec(Plain),
        text("ssl.enabledProtocols").or_computed("derived from `ssl.protocol`").protects().spec(Like("TLSv1.2,TLSv1.3")),
        number("ssl.handshakeDetectionTimeoutMillis", ANY, INT).or("5000").protects().spec(Within(1, 600_000)),
        flag("ssl.hostnameVerification").or("true").protects().spec(Plain),
        text("ssl.keyStore.keyLocation").protects()
            .own("The file with the private key, if the key store is a PEM file that does not contain the key"),
        text("ssl.keyStore.location").protects(),
        text("ssl.keyStore.password").protects(),
        text("ssl.keyStore.passwordPath").protects(),
        one_of("ssl.keyStore.type", STORES).or_computed("detected from the name or the content of the file").protects(),
        flag("ssl.ocsp").or("false").protects().spec(Plain),
        one_of("ssl.protocol", CONTEXTS).or("TLSv1.3").protects(),
        text("ssl.server.trustStore.location").or_computed("the store `ssl.trustStore`").protects(),
        text("ssl.server.trustStore.password").protects(),
        text("ssl.server.trustStore.passwordPath").protects(),
        one_of("ssl.server.trustStore.type", STORES).or_computed("detected from the name or the content of the file").protects(),
        text("ssl.trustStore.location").protects(),
        text("ssl.trustStore.password").protects(),
        text("ssl.trustStore.passwordPath").protects(),
        one_of("ssl.trustStore.type", STORES).or_computed("detected from the name or the content of the file").protects(),
        flag("ssl.quorum.allowReverseDnsLookup").or("true").protects(),
        text("ssl.quorum.ciphersuites").or_computed("all suites that the server supports").protects().spec(Like("TLS_AES_256_GCM_SHA384")),
        text("ssl.quorum.client.keyStore.keyLocation").protects()
            .own("The file with the private key, if the key store is a PEM file that does not contain the key"),
        text("ssl.quorum.client.keyStore.location").or_computed("the store `ssl.quorum.keyStore`").protects(),
        text("ssl.quorum.client.keyStore.password").protects(),
        text("ssl.quorum.client.keyStore.passwordPath").protects(),
        one_of("ssl.quorum.client.keyStore.type", STORES).or_computed("detected from the name or the content of the file").protects(),
        one_of("ssl.quorum.clientAuth", &["need", "want", "none"]).or("need").protects(),
        flag("ssl.quorum.clientHostnameVerification").or("true").protects(),
        flag("ssl.quorum.crl").or_computed("the value of `com.sun.net.ssl.checkRevocation`").protects().spec(Plain),
        text("ssl.quorum.enabledProtocols").or_computed("derived from `ssl.quorum.protocol`").protects().spec(Like("TLSv1.2,TLSv1.3")),
        number("ssl.quorum.handshakeDetectionTimeoutMillis", ANY, INT).or("5000").protects().spec(Within(1, 600_000)),
        flag("ssl.quorum.hostnameVerification").or_computed("`false`, or `true` if `fips-mode=false`").protects(),
        text("ssl.quorum.keyStore.keyLocation").protects()
            .own("The file with the private key, if the key store is a PEM file that does not contain the key"),
        text("ssl.quorum.keyStore.location").protects(),
        text("ssl.quorum.keyStore.password").protects(),
        text("ssl.quorum.keyStore.passwordPath").protects(),
        one_of("ssl.quorum.keyStore.type", STORES).or_computed("detected from the name or the content of the file").protects(),
        flag("ssl.quorum.ocsp").or("false").protects().spec(Plain),
        one_of("ssl.quorum.protocol", CONTEXTS).or("TLSv1.3").protects(),
        text("ssl.quorum.server.trustStore.location").or_computed("the store `ssl.quorum.trustStore`").protects(),
        text("ssl.quorum.server.trustStore.password").protects(),
        text("ssl.quorum.server.trustStore.passwordPath").protects(),
        one_of("ssl.quorum.server.trustStore.type", STORES).or_computed("detected from the name or the content of the file").protects(),
        text("ssl.quorum.trustStore.location").protects(),
        text("ssl.quorum.trustStore.password").protects(),
        text("ssl.quorum.trustStore.passwordPath").protects(),
        one_of("ssl.quorum.trustStore.type", STORES).or_computed("detected from the name or the content of the file").protects(),
    ]),
    (Topic::Monitoring, &[
        text("4lw.commands.whitelist").or_computed("`srvr`").reloads("the next four-letter word").spec(Words),
        text("admin.actsTokenFile")
            .own("A file with the token that authorizes [admin actions](server.md#admin-actions) and [snapshots](../concepts/backups.md#admin-commands-in-pods) on the admin port. Callers send it as `Authorization: Bearer TOKEN`"),
        text("admin.commandURL").or("/commands"),
        flag("admin.enableServer").or("true").if_bad(OnBadValue::AsMeant),
        flag("admin.forceHttps").or("false").protects(),
        number("admin.idleTimeout", 1, HOUR).or("30000"),
        flag("admin.needClientAuth").or("false").protects(),
        flag("admin.portUnification").or_computed("`true` if the member [has a key store](server.md#tls-on-the-admin-port)"),
        number("admin.rateLimiterIntervalInMS", 0, INT).or("300000").spec(Within(0, BILLION)),
        flag("admin.restore.enabled").or_computed("on, for callers whom the ACL of each znode allows it. With `admin.actsTokenFile`, [only the token counts](../concepts/backups.md#admin-commands-in-pods)"),
        one_of("admin.restore.sessions", &["end", "keep"]).or("end")
            .own("What the admin command `restore` does with the sessions in the snapshot. `end` ends them, and `keep` lets them go on, as the Java server does"),
        text("admin.serverAddress").or("0.0.0.0"),
        number("admin.serverPort", 0, PORT).or("8080"),
        flag("admin.snapshot.enabled").or_computed("on, for callers whom the ACL of each znode allows it. With `admin.actsTokenFile`, [only the token counts](../concepts/backups.md#admin-commands-in-pods)").spec(Plain),
        flag("audit.enable").or("false").if_bad(OnBadValue::AsMeant).spec(Plain),
        at_least("jvm.pause.info-threshold.ms", 1, i64::MAX).or("1000").spec(Within(1, BILLION)),
        flag("jvm.pause.monitor").or("true").spec(Plain),
        at_least("jvm.pause.sleep.time.ms", 1, i64::MAX).or("500").spec(Within(1, BILLION)),
        at_least("jvm.pause.warn-threshold.ms", 1, i64::MAX).or("10000").spec(Within(1, BILLION)),
        text("metricsProvider.className").parsed(),
        text("metricsProvider.httpHost").or("0.0.0.0").parsed(),
        number("metricsProvider.httpPort", -1, PORT).or_computed("7000, unless you set `metricsProvider.httpsPort`").parsed(),
        number("metricsProvider.httpsPort", -1, PORT).parsed(),
        flag("metricsProvider.ssl.need.client.auth").or("true").parsed(),
        flag("metricsProvider.ssl.want.client.auth").or("true").parsed(),
    ]),
    (Topic::ClientPrograms, &[
        flag("client.secure").or("false").protects(),
        flag("sasl.client").or("true").protects(),
        flag("sasl.client.canonicalize.hostname").or("true"),
        text("sasl.clientconfig").or("Client"),
        text("sasl.user").own("The user from the file `sasl.users` as whom the client authenticates"),
        text("sasl.users").own("The JAAS file of a server. If the client has no section `Client`, it takes the password from the section `Server` of this file"),
    ]),
];

static BY_NAME: LazyLock<BTreeMap<&str, (Topic, &Key)>> = LazyLock::new(|| {
    TABLE.iter().flat_map(|(topic, keys)| keys.iter().map(|key| (key.name, (*topic, key)))).collect()
});

/// All keys, in the order of their names.
pub fn keys() -> impl Iterator<Item = (Topic, &'static Key)> {
    BY_NAME.values().copied()
}

#[must_use]
pub fn find(name: &str) -> Option<(Topic, &'static Key)> {
    BY_NAME.get(name).copied()
}

/// The keys that a running server reads again, in the order of their names.
pub fn reloaded() -> impl Iterator<Item = &'static Key> {
    keys().map(|(_, key)| key).filter(|key| key.reload.is_some())
}

#[must_use]
pub fn reloads(name: &str) -> bool {
    find(name).is_some_and(|(_, key)| key.reload.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::Preset;

    #[test]
    fn each_key_stands_once_and_allows_its_default_and_the_values_of_the_spec() {
        assert_eq!(keys().count(), TABLE.iter().map(|(_, keys)| keys.len()).sum::<usize>());
        for (_, key) in keys() {
            if let (KeyKind::Number { min, max, .. }, Some(Within(least, most))) = (key.kind, key.spec) {
                assert!(min <= least.cast_signed() && most.cast_signed() <= max, "{}", key.name);
            }
            let Preset::Value(value) = key.default else { continue };
            let is_allowed = match key.kind {
                KeyKind::Flag => value.parse::<bool>().is_ok(),
                KeyKind::Number { min, max, .. } => {
                    value.parse().is_ok_and(|value| (min..=max).contains(&value))
                }
                KeyKind::Fraction | KeyKind::Decimal => value.parse::<f64>().is_ok(),
                KeyKind::OneOf(words) => words.contains(&value),
                KeyKind::Text => true,
            };
            assert!(is_allowed, "{}", key.name);
        }
    }
}
