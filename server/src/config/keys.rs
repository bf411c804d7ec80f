//! Every key of upstream 3.9, and how this server treats it. A key that is in no table is unknown and gives a
//! warning.

use super::tls_side::Side;

/// How this server treats a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Treatment {
    /// Read into [`super::Config`].
    Used,
    /// Tunes a part that this server does not have (a thread pool, a cache, the JVM). Accepted without a message.
    NotNeeded,
    /// Upstream supports it and this server does not yet. Accepted with a warning, unless its value is the default.
    NotYet { default: &'static str },
    /// Asks for a protection that this server does not have. Refused, unless its value asks for none.
    Protection { harmless: &'static str },
    /// Names a class that authenticates clients. Gives a warning unless the class is built in.
    Provider,
    /// Changes how the members reach a majority. Refused, because members that disagree on that can lose data.
    Refused { why: &'static str },
    /// A detail of TLS that has no effect while the ports of its side do not use TLS.
    TlsDetail(Side),
}

use Treatment::{NotNeeded, NotYet, Protection, Provider, Refused, TlsDetail, Used};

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
    "ensembleAuthName",
    "extendedTypesEnabled",
    "fastleader.maxNotificationInterval",
    "fastleader.minNotificationInterval",
    "fips-mode",
    "forceSync",
    "fsync.warningthresholdms",
    "globalOutstandingLimit",
    "initLimit",
    "java.security.auth.login.config",
    "java.security.krb5.conf",
    "jute.maxbuffer",
    "jute.maxbuffer.extrasize",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
    "largeRequestMaxBytes",
    "largeRequestThreshold",
    "leader.maxTimeToWaitForEpoch",
    "leaderServes",
    "letAnySaslUserDoX",
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "maxClientCnxns",
    "maxCnxns",
    "maxSessionTimeout",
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

const NOT_NEEDED: &[&str] = &[
    "admin.httpVersion",
    "bitHashCacheSize",
    "flushDelay",
    "follower.nodelay",
    "IPAuthenticationProvider.usexforwardedfor",
    "leaderConnectDelayDuringRetryMs",
    "leader.closeSocketAsync",
    "leader.maxConcurrentDiffSyncs",
    "leader.maxConcurrentSnapSyncs",
    "leader.nodelay",
    "learner.asyncSending",
    "learner.closeSocketAsync",
    "maxBatchSize",
    "maxGetChildrenResponseCacheSize",
    "maxResponseCacheSize",
    "maxWriteQueuePollTime",
    "multiAddress.reachabilityCheckEnabled",
    "multiAddress.reachabilityCheckTimeoutMs",
    "observer.reconnectDelayMs",
    "observer.electionDelayMs",
    "observer.syncEnabled",
    "observerMaster.sizeLimit",
    "quorum.cnxn.threads.size",
    "quorumCnxnTimeoutMs",
    "request_stale_connection_check",
    "request_throttle_stall_time",
    "request_throttler.shutdownTimeout",
    "serverCnxnFactory",
    "skipTxnZxidCheck",
    "snapsync.enabled",
    "syncEnabled",
    "watchManagerName",
    "watcherCleanIntervalInSeconds",
    "watcherCleanThreadsNum",
    "watcherCleanThreshold",
    "maxInProcessingDeadWatchers",
];

/// Families of [`Treatment::NotNeeded`].
const NOT_NEEDED_PREFIXES: &[&str] = &[
    "commitProcessor.",
    "jvm.pause.",
    "leader.ackLoggingFrequency",
    "metricsProvider.exportJvmInfo",
    "metricsProvider.maxQueueSize",
    "metricsProvider.numWorkerThreads",
    "metricsProvider.workerShutdownTimeoutMs",
    "netty.",
    "nio.",
    "log.",
    "log4j.",
    "messageTracker.",
    "pathStats.",
];

const NOT_YET: &[(&str, &str)] = &[("audit.impl.class", ""), ("forceSnapshotSync", "false")];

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
        "client.certReload" | "ssl.sslProvider" | "X509AuthenticationProvider.superUser" => {
            Some(Side::Client)
        }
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
    let starts = |prefixes: &[&str]| prefixes.iter().any(|prefix| key.starts_with(prefix));
    if USED.contains(&key)
        || ["server.", "group.", "weight.", "superUser."].iter().any(|family| key.starts_with(family))
    {
        Some(Used)
    } else if let Some(why) = value_of(REFUSED) {
        Some(Refused { why })
    } else if let Some(harmless) = value_of(PROTECTION) {
        Some(Protection { harmless })
    } else if key.starts_with("authProvider.") {
        Some(Provider)
    } else if let Some(default) = value_of(NOT_YET) {
        Some(NotYet { default })
    } else if let Some(side) = tls_detail(key) {
        Some(TlsDetail(side))
    } else if NOT_NEEDED.contains(&key) || starts(NOT_NEEDED_PREFIXES) {
        Some(NotNeeded)
    } else {
        None
    }
}
