//! Every key of upstream 3.9, and how this server treats it. A key that is in no table is unknown and gives a
//! warning.

use super::tls_side::Side;

/// How this server treats a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Treatment {
    /// Read into [`super::Config`].
    Used,
    /// Gives a warning with the reason.
    NoEffect { why: &'static str },
    /// Asks for a protection that this server does not have. Refused, unless its value asks for none.
    Protection { harmless: &'static str },
    /// Names a class that authenticates clients. Gives a warning unless the class is built in.
    Provider,
    /// Changes how the members reach a majority. Refused, because members that disagree on that can lose data.
    Refused { why: &'static str },
    /// A detail of TLS that has no effect while the ports of its side do not use TLS.
    TlsDetail(Side),
}

use Treatment::{NoEffect, Protection, Provider, Refused, TlsDetail, Used};

const USED: &[&str] = &[
    "4lw.commands.whitelist",
    "admin.actsTokenFile",
    "admin.commandURL",
    "admin.enableServer",
    "admin.forceHttps",
    "admin.idleTimeout",
    "admin.needClientAuth",
    "admin.portUnification",
    "admin.rateLimiterIntervalInMS",
    "admin.restore.enabled",
    "admin.restore.sessions",
    "admin.serverAddress",
    "admin.serverPort",
    "admin.snapshot.enabled",
    "announceClientAddresses",
    "audit.enable",
    "allowSaslFailedClients",
    "autopurge.purgeInterval",
    "autopurge.snapRetainCount",
    "client.forceTls",
    "client.portUnification",
    "clientPort",
    "clientPortAddress",
    "clientPortListenBacklog",
    "clientTcpKeepAlive",
    "closeSessionTxn.enabled",
    "cnxTimeout",
    "commitLogCount",
    "connectToLearnerMasterLimit",
    "connection_throttle_decrease_ratio",
    "connection_throttle_drop_decrease",
    "connection_throttle_drop_increase",
    "connection_throttle_fill_count",
    "connection_throttle_fill_time",
    "connection_throttle_freeze_time",
    "connection_throttle_global_session_weight",
    "connection_throttle_local_session_weight",
    "connection_throttle_renew_session_weight",
    "connection_throttle_tokens",
    "connection_throttle_weight_enabled",
    "dataDir",
    "data.unusable",
    "dataLogDir",
    "datadir.autocreate",
    "db.autocreate",
    "DigestAuthenticationProvider.digestAlg",
    "DigestAuthenticationProvider.enabled",
    "DigestAuthenticationProvider.superDigest",
    "digest.enabled",
    "disk.criticalBytes",
    "disk.lowBytes",
    "dynamicConfigFile",
    "electionAlg",
    "electionPortBindRetry",
    "emulate353TTLNodes",
    "enableEagerACLCheck",
    "enforce.auth.enabled",
    "enforce.auth.schemes",
    "enforceQuota",
    "ensemble.id",
    "ensembleAuthName",
    "extendedTypesEnabled",
    "fastleader.maxNotificationInterval",
    "fastleader.minNotificationInterval",
    "fips-mode",
    "forceSync",
    "fsync.warningthresholdms",
    "globalOutstandingLimit",
    "holdConnections",
    "initLimit",
    "IPAuthenticationProvider.usexforwardedfor",
    "java.security.auth.login.config",
    "java.security.krb5.conf",
    "jute.maxbuffer",
    "jute.maxbuffer.extrasize",
    "jvm.pause.info-threshold.ms",
    "jvm.pause.monitor",
    "jvm.pause.sleep.time.ms",
    "jvm.pause.warn-threshold.ms",
    "keeper.availabilityZone",
    "keeper.extensions",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
    "largeRequestMaxBytes",
    "largeRequestThreshold",
    "leader.maxConcurrentDiffSyncs",
    "leader.maxConcurrentSnapSyncs",
    "leader.maxTimeToWaitForEpoch",
    "leaderServes",
    "letAnySaslUserDoX",
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "maxClientCnxns",
    "maxCnxns",
    "maxSessionTimeout",
    "memory.dataMaxBytes",
    "memory.limitBytes",
    "metricsProvider.className",
    "metricsProvider.httpHost",
    "metricsProvider.httpPort",
    "metricsProvider.httpsPort",
    "minSessionTimeout",
    "multiAddress.enabled",
    "netty.server.outstandingHandshake.limit",
    "nio.sessionlessCnxnTimeout",
    "observerMasterPort",
    "peerType",
    "portUnification",
    "preAllocSize",
    "quorum.auth.enableSasl",
    "quorum.auth.kerberos.servicePrincipal",
    "quorum.auth.learner.saslLoginContext",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.loginConfig",
    "quorum.auth.server.saslLoginContext",
    "quorum.auth.serverRequireSasl",
    "quorumListenOnAllIPs",
    "readonlymode.enabled",
    "reconfigEnabled",
    "SASLAuthenticationProvider.superPassword",
    "sasl.serverconfig",
    "request_stale_latency_check",
    "request_throttle_drop_stale",
    "request_throttle_max_requests",
    "secureClientPort",
    "secureClientPortAddress",
    "security.auth_to_local",
    "selfCheck.intervalMs",
    "serializeLastProcessedZxid.enabled",
    "sessionRequireClientSASLAuth",
    "sessionSecretFile",
    "skipACL",
    "snapCount",
    "snapSizeLimitInKb",
    "snapshot.compression.method",
    "snapshot.trust.empty",
    "snapshotSizeFactor",
    "sslQuorum",
    "standaloneEnabled",
    "superUser",
    "syncLimit",
    "tcpKeepAlive",
    "throttled_op_wait_time",
    "tickTime",
    "txnLogSizeLimitInKb",
    "version",
    "znode.container.checkIntervalMs",
    "znode.container.maxNeverUsedIntervalMs",
    "znode.container.maxPerMinute",
];

/// Why keys have no effect. A key that ends with a dot stands for all that begin with it.
pub(super) const NO_EFFECT: &[(&str, &[&str])] = &[
    (
        "this server has no Java thread pools or request processors",
        &[
            "commitProcessor.",
            "follower.skipLearnerRequestToNextProcessor",
            "forward_learner_requests_to_commit_processor_disabled",
            "metricsProvider.maxQueueSize",
            "metricsProvider.numWorkerThreads",
            "metricsProvider.workerShutdownTimeoutMs",
            "quorum.cnxn.threads.size",
            "request_throttle_stall_time",
            "request_throttler.shutdownTimeout",
        ],
    ),
    (
        "this server has one network stack, which supports TLS and never blocks",
        &[
            "admin.httpVersion",
            "clientCnxnSocket",
            "follower.nodelay",
            "leader.closeSocketAsync",
            "leader.nodelay",
            "learner.asyncSending",
            "learner.closeSocketAsync",
            "netty.",
            "nio.",
            "serverCnxnFactory",
            "ssl.sslProvider",
        ],
    ),
    (
        "the server syncs all waiting transactions as soon as the disk is free",
        &["flushDelay", "maxBatchSize", "maxWriteQueuePollTime"],
    ),
    ("this server does not cache answers", &["maxGetChildrenResponseCacheSize", "maxResponseCacheSize"]),
    (
        "watches and requests end together with their connection",
        &[
            "bitHashCacheSize",
            "maxInProcessingDeadWatchers",
            "request_stale_connection_check",
            "watchManagerName",
            "watcherCleanIntervalInSeconds",
            "watcherCleanThreadsNum",
            "watcherCleanThreshold",
        ],
    ),
    (
        "a member tries each address in turn, within cnxTimeout and connectToLearnerMasterLimit",
        &[
            "leaderConnectDelayDuringRetryMs",
            "multiAddress.reachabilityCheckEnabled",
            "multiAddress.reachabilityCheckTimeoutMs",
            "quorumCnxnTimeoutMs",
        ],
    ),
    (
        "observers reconnect at once; leader.maxConcurrentSnapSyncs limits their load on the leader",
        &["observer.election.DelayMs", "observer.reconnectDelayMs"],
    ),
    ("observers always write transactions to their disk", &["observer.syncEnabled", "syncEnabled"]),
    (
        "commitLogCount and snapshotSizeFactor decide which history a learner gets",
        &["forceSnapshotSync", "observerMaster.sizeLimit", "snapsync.enabled"],
    ),
    ("the server always checks the order of transactions", &["skipTxnZxidCheck"]),
    (
        "members use the host names of the server lines in principals; write canonical names there",
        &["kerberos.canonicalizeHostNames"],
    ),
    (
        "the server logs to standard error, and RUST_LOG sets the level",
        &[
            "audit.impl.class",
            "leader.ackLoggingFrequency",
            "log.",
            "log4j.",
            "messageTracker.",
            "pathStats.",
            "root.logger",
        ],
    ),
    (
        "there is no JVM; docs/metrics.md names the series that replace those of JVM and JMX",
        &["jmx.", "metricsProvider.exportJvmInfo"],
    ),
];

/// Headings of the administrator's guide that look like keys, with the keys that they describe.
const HEADINGS: &[(&str, &str)] = &[
    ("advancedFlowControlEnabled", "netty.advancedFlowControl.enabled"),
    ("connectionDecreaseRatio", "connection_throttle_decrease_ratio"),
    ("connectionDropDecrease", "connection_throttle_drop_decrease"),
    ("connectionDropIncrease", "connection_throttle_drop_increase"),
    ("connectionFreezeTime", "connection_throttle_freeze_time"),
    ("connectionMaxTokens", "connection_throttle_tokens"),
    ("connectionTokenFillCount", "connection_throttle_fill_count"),
    ("connectionTokenFillTime", "connection_throttle_fill_time"),
    ("maxConcurrentDiffSyncs", "leader.maxConcurrentDiffSyncs"),
    ("maxConcurrentSnapSyncs", "leader.maxConcurrentSnapSyncs"),
    ("maxTimeToWaitForEpoch", "leader.maxTimeToWaitForEpoch"),
    ("outstandingHandshake.limit", "netty.server.outstandingHandshake.limit"),
    ("requestStaleConnectionCheck", "request_stale_connection_check"),
    ("requestStaleLatencyCheck", "request_stale_latency_check"),
    ("requestThrottleDropStale", "request_throttle_drop_stale"),
    ("requestThrottleLimit", "request_throttle_max_requests"),
    ("requestThrottleStallTime", "request_throttle_stall_time"),
    ("throttledOpWaitTime", "throttled_op_wait_time"),
];

/// Keys with an effect that are in no other table: those of clients, and some details of TLS.
const OTHERS: &[&str] = &[
    "client.certReload",
    "client.secure",
    "sasl.client",
    "sasl.clientconfig",
    "sslQuorumReloadCertFiles",
    "X509AuthenticationProvider.superUser",
];

/// Keys that are followed by a number.
const FAMILIES: &[&str] = &["server.", "group.", "weight.", "superUser."];

const REFUSED: &[(&str, &str)] = &[(
    "oraclePath",
    "this server does not support an oracle, so one of two members could never lead alone; run three members, or remove the key",
)];

const PROTECTION: &[(&str, &str)] = &[
    ("ssl.authProvider", "x509"),
    ("ssl.context.supplier.class", ""),
    ("ssl.quorum.context.supplier.class", ""),
];

/// Keys of [`Treatment::TlsDetail`] that exist for clients (`ssl.`), for members (`ssl.quorum.`) and, some of them,
/// for metrics.
const TLS_DETAILS: &[&str] = &[
    "allowReverseDnsLookup",
    "ciphersuites",
    "clientAuth",
    "clientHostnameVerification",
    "crl",
    "enabledProtocols",
    "handshakeDetectionTimeoutMillis",
    "hostnameVerification",
    "keyStore.keyLocation",
    "keyStore.location",
    "keyStore.password",
    "keyStore.passwordPath",
    "keyStore.type",
    "ocsp",
    "protocol",
    "trustStore.location",
    "trustStore.password",
    "trustStore.passwordPath",
    "trustStore.type",
];

/// The side of a key that is a detail of TLS.
fn tls_detail(key: &str) -> Option<Side> {
    match key {
        "client.certReload" | "X509AuthenticationProvider.superUser" => Some(Side::Client),
        "sslQuorumReloadCertFiles" => Some(Side::Quorum),
        "metricsProvider.ssl.need.client.auth" | "metricsProvider.ssl.want.client.auth" => {
            Some(Side::Metrics)
        }
        _ => [Side::Quorum, Side::Metrics, Side::Client]
            .into_iter()
            .find(|side| key.strip_prefix(side.prefix()).is_some_and(|detail| TLS_DETAILS.contains(&detail))),
    }
}

/// The keys that have an effect, without numbered families and the details of TLS for metrics.
pub fn with_effect() -> impl Iterator<Item = String> {
    let details = |side: Side| TLS_DETAILS.iter().map(move |detail| format!("{}{detail}", side.prefix()));
    USED.iter().map(|key| (*key).to_owned()).chain([Side::Client, Side::Quorum].into_iter().flat_map(details))
}

/// How this server treats `key` (without the prefix `zookeeper.`), or `None` if upstream 3.9 does not know it either.
pub fn treatment(key: &str) -> Option<Treatment> {
    let value_of = |table: &[(&'static str, &'static str)]| {
        table.iter().find(|(known, _)| *known == key).map(|(_, default)| *default)
    };
    if USED.contains(&key) || is_listed(FAMILIES, key) {
        Some(Used)
    } else if let Some(why) = value_of(REFUSED) {
        Some(Refused { why })
    } else if let Some(harmless) = value_of(PROTECTION) {
        Some(Protection { harmless })
    } else if key.starts_with("authProvider.") {
        Some(Provider)
    } else if let Some(side) = tls_detail(key) {
        Some(TlsDetail(side))
    } else {
        NO_EFFECT.iter().find(|(_, keys)| is_listed(keys, key)).map(|(why, _)| NoEffect { why })
    }
}

/// True if `key` is in `list`. An entry that ends with a dot stands for all keys that begin with it.
pub(super) fn is_listed(list: &[&str], key: &str) -> bool {
    list.iter().any(|entry| if entry.ends_with('.') { key.starts_with(entry) } else { key == *entry })
}

/// The key that was meant, if `written` has another letter case, is quoted, or is a heading of the guide.
pub(super) fn intended(written: &str) -> Option<String> {
    let lower = written.trim_matches(['"', '\'', '-']).to_ascii_lowercase();
    let bare =
        ["zookeeper.", "dzookeeper."].iter().find_map(|prefix| lower.strip_prefix(prefix)).unwrap_or(&lower);
    let numbered = FAMILIES.iter().chain(&["authProvider."]).find_map(|family| {
        let number = bare.strip_prefix(&family.to_ascii_lowercase())?;
        Some(format!("{family}{number}"))
    });
    let heading = HEADINGS.iter().find(|(heading, _)| heading.eq_ignore_ascii_case(bare));
    let others = OTHERS.iter().chain(PROTECTION.iter().map(|(key, _)| key));
    let known =
        with_effect().chain(others.map(|key| (*key).to_owned())).find(|key| key.eq_ignore_ascii_case(bare));
    known.or(heading.map(|(_, key)| (*key).to_owned())).or(numbered).filter(|key| key != written)
}
